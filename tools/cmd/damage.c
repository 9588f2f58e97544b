/* cairn damage ls, cairn damage truncate. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "admin/check/damage.h"
#include "tools/cli/confirm.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/path.h"
#include "tools/cmd/commands.h"
#include "admin/report/health.h"

#include "common/base/banned.h"

enum { PATH_COLUMN = 30 };

static int complain_of_check(const struct disks *d, int status)
{
    return complain_text((enum exit_code)exit_of(status), "the files were not checked: %s",
                         d->why.text[0] ? d->why.text : err_text(status));
}

static void print_path(const char *path)
{
    int width = text_print_name(stdout, path);
    (void)printf("%*s  ", width < PATH_COLUMN ? PATH_COLUMN - width : 0, "");
}

static bool is_snapped(const struct damaged_name *name)
{
    return inode_is_snapped(name->file->inode);
}

/* ---- ls ---- */

static void print_name(const struct damaged_name *name)
{
    const struct file_report *f = name->file;
    char lost[TEXT_SIZE], at[TEXT_SIZE], changed[TEXT_SIZE] = "?";
    time_t seconds = (time_t)(f->mtime_ns / 1000000000);
    struct tm tm;
    if (localtime_r(&seconds, &tm))
        (void)strftime(changed, sizeof changed, "%Y-%m-%d %H:%M:%S", &tm);
    print_path(name->path);
    (void)text_bytes(f->lost_bytes, lost);
    if (f->lost_bytes == 0)
        (void)printf("its replicas differ");
    else if (f->lost_bytes == f->size)
        (void)printf("lost all of %s", lost);
    else if (f->first_lost == f->good_size)
        (void)printf("lost the last %s of %s", lost, text_bytes(f->size, at));
    else
        (void)printf("lost %s, first at %s", lost, text_bytes(f->first_lost, at));
    (void)printf("   changed %s%s%s\n", changed, f->may_return ? "   (may be recoverable)" : "",
                 name->is_removed   ? "   (in the trash)"
                 : is_snapped(name) ? "   (in a snapshot)"
                                    : "");
}

static void print_json(const struct damage *found)
{
    json_t *list = json_array();
    for (size_t i = 0; i < found->name_count; i++) {
        const struct file_report *f = found->names[i].file;
        json_array_append_new(
            list,
            json_pack("{s:o s:o s:o s:o s:o s:o s:o s:I s:b s:b s:b s:b}", "path",
                      json_of_text(found->names[i].path), "inode", json_of_inode(f->inode),
                      "inode_text", json_of_inode_text(f->inode), "size", json_of_number(f->size),
                      "lost_bytes", json_of_number(f->lost_bytes), "first_lost",
                      json_of_number(f->first_lost), "good_size", json_of_number(f->good_size),
                      "mtime_ns", (json_int_t)f->mtime_ns, "final", !f->may_return, "copies_differ",
                      f->differs, "in_trash", found->names[i].is_removed, "in_snapshot",
                      is_snapped(&found->names[i])));
    }
    json_print(json_pack("{s:i s:o s:o s:o}", "version", 1, "files",
                         json_of_number(found->file_count), "unchecked",
                         json_of_number(found->unchecked_count), "damaged", list));
}

static int summarize(const struct damage *found)
{
    char all[TEXT_SIZE], some[TEXT_SIZE];
    bool may_return = false, has_removed = false, has_snapped = false;
    for (size_t i = 0; i < found->name_count; i++) {
        may_return = may_return || found->names[i].file->may_return;
        has_snapped = has_snapped || is_snapped(&found->names[i]);
        has_removed = has_removed || found->names[i].is_removed;
    }
    (void)fflush(stdout);
    (void)fprintf(stderr, "%s %s, %s damaged\n", text_count(found->file_count, all),
                  text_plural(found->file_count, "file", "files"),
                  text_count(found->damaged_count + found->differing_count, some));
    if (may_return)
        (void)fprintf(stderr, "some data may be recoverable from a server that is down or still "
                              "rebuilding; start all servers, then check again\n");
    if (has_removed)
        (void)fprintf(stderr, "a damaged file in the trash is reported until it is purged; to "
                              "purge it: cairn trash purge cairn:/PATH\n");
    if (has_snapped)
        (void)fprintf(stderr, "a damaged file is reported for each snapshot that contains it; to "
                              "delete a snapshot: cairn snapshot remove cairn:/DIRECTORY NAME\n");
    if (found->differing_count > 0)
        (void)fprintf(stderr, "replicas should never differ, so Cairn keeps all of them; see "
                              "\"Replicas differ\" in the guide, and report the bug\n");
    if (found->unchecked_count > 0)
        return complain_text(EXIT_PARTIAL,
                             "%s %s not checked, because servers do not respond; see: cairn health",
                             text_count(found->unchecked_count, some),
                             text_plural(found->unchecked_count, "file was", "files were"));
    return found->name_count > 0 ? EXIT_ERROR : EXIT_GOOD;
}

static int list_damage(struct disks *d, const struct arguments *a)
{
    struct damage found;
    int status = damage_find(d, &found);
    int code = status == 0 ? EXIT_GOOD : complain_of_check(d, status);
    if (status == 0) {
        status = damage_tell(d, &found); /* before a reader of the output can end this process */
        for (size_t i = 0; !a->is_json && i < found.name_count; i++)
            if (!option_given(a, "null"))
                print_name(&found.names[i]);
            else if (!found.names[i].is_removed && !is_snapped(&found.names[i]))
                (void)printf("%s%c", found.names[i].path, 0);
        if (a->is_json)
            print_json(&found);
        code = summarize(&found);
        if (status != 0)
            code = complain(status, "cannot record the result for cairn health (%s)", d->why.text);
    }
    damage_release(&found);
    return code;
}

/* While shards are unavailable the check would be incomplete, and so be repeated each time. */
static int is_due(struct disks *d, bool *ret_is_due)
{
    struct bytes bytes = {0};
    struct msg_status_r s;
    int status = status_fetch(d->admin, &bytes, &s, &d->why);
    if (status == 0)
        *ret_is_due = s.shards_unavailable == 0 && health_check_is_due(&s, CHECK_EVERY_MS);
    bytes_release(&bytes);
    return status;
}

static int open_cluster(const struct arguments *a, struct disks *d)
{
    char cluster[CLUSTER_TEXT_MAX];
    int code = cluster_of(a, cluster);
    return code == EXIT_GOOD ? disks_open(cluster, d) : code;
}

static int run_damage_ls(const struct arguments *a)
{
    struct disks d;
    bool runs = true;
    int code = open_cluster(a, &d);
    if (code != EXIT_GOOD)
        return code;
    int status = option_given(a, "if-due") ? is_due(&d, &runs) : 0;
    if (status != 0)
        code = complain_of_check(&d, status);
    else if (runs)
        code = list_damage(&d, a);
    disks_close(&d);
    return code;
}

const struct command command_damage_ls = {
    .name = "ls",
    .run = run_damage_ls,
    .usage = "[-0] [--if-due] [-o json]",
    .summary = "check all files and list the damaged ones; exit 1 if there are any",
    .examples = "cairn damage ls\n"
                "cairn damage ls -0 | xargs -0 -I{} cp /backup{} /mnt/cairn{}\n",
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"null", '0', OPTION_SWITCH, NULL,
                 "only the paths of live files, each ended by a zero byte"},
                {"if-due", 0, OPTION_SWITCH, NULL,
                 "only if the last check is a week old, or data may have been lost since"}},
};

/* ---- truncate ---- */

/* Why the file must not be cut; NULL if it may be. */
static const char *obstacle_of(const struct damaged_name *name)
{
    if (is_snapped(name))
        return "snapshots are read-only; to delete the snapshot: cairn snapshot remove";
    return name->is_removed ? "it is in the trash; restore or purge it"
                            : file_cut_obstacle(name->file);
}

static void print_cut(const struct damaged_name *name)
{
    const struct file_report *f = name->file;
    const char *why_not = obstacle_of(name);
    print_path(name->path);
    if (why_not)
        (void)printf("skipped (first lost byte: %llu): %s\n", (unsigned long long)f->first_lost,
                     why_not);
    else
        (void)printf("from %llu to %llu bytes\n", (unsigned long long)f->size,
                     (unsigned long long)f->good_size);
}

/* Checks the file again, and cuts it. A user may have restored it while the command waited for the
 * operator's answer. */
static int cut(struct disks *d, const struct damaged_name *name, struct damage *found)
{
    struct file_report *shown = name->file, now;
    int status = examine_file(d, shown->inode, &(struct examine_options){.waits = true}, &now);
    if (status == 0 && (file_cut_obstacle(&now) || now.lost_bytes == 0 || now.size != shown->size ||
                        now.good_size != shown->good_size || now.mtime_ns != shown->mtime_ns))
        return complain_text(EXIT_PARTIAL,
                             "%s was not truncated, because it has changed since the check",
                             name->path);
    struct client_setattr set = {.valid = SETATTR_SIZE, .size = shown->good_size};
    if (status == 0)
        status = blocking_setattr(d->files, caller_self(), shown->inode, NULL, &set, NULL);
    if (status != 0 && status != -ERR_NO_ENTRY)
        return complain(status, "%s was not truncated", name->path);
    command_note_change();
    shown->lost_bytes = 0; /* for its other names */
    found->damaged_count--;
    return EXIT_GOOD;
}

/* A check makes the cluster deal with unusable copies, which takes a moment. */
static int settle(struct disks *d, struct damage *found)
{
    for (size_t i = 0; i < found->name_count; i++) {
        struct file_report *f = found->names[i].file, now;
        if (!f->may_return || is_snapped(&found->names[i]))
            continue;
        int status = examine_file(d, f->inode, &(struct examine_options){.waits = true}, &now);
        if (status != 0 && status != -ERR_NO_ENTRY)
            return status;
        if (status == 0 && now.lost_bytes > 0)
            *f = now;
    }
    return 0;
}

static int cut_all(struct disks *d, struct damage *found, bool is_agreed)
{
    uint64_t before = found->damaged_count;
    bool has_some = false;
    for (size_t i = 0; i < found->name_count; i++) {
        print_cut(&found->names[i]);
        has_some = has_some || !obstacle_of(&found->names[i]);
    }
    (void)fflush(stdout);
    int code = has_some ? confirm_or_refuse(is_agreed, "Truncate these files?") : EXIT_GOOD;
    for (size_t i = 0; code == EXIT_GOOD && i < found->name_count; i++)
        if (found->names[i].file->lost_bytes > 0 && !obstacle_of(&found->names[i]))
            (void)cut(d, &found->names[i], found);
    int status = damage_tell(d, found);
    if (status != 0)
        return complain(status, "cannot record the result for cairn health (%s)", d->why.text);
    if (code != EXIT_GOOD)
        return code;
    (void)printf("%llu %s truncated\n", (unsigned long long)(before - found->damaged_count),
                 text_plural(before - found->damaged_count, "file was", "files were"));
    uint64_t left = found->damaged_count + found->differing_count;
    if (left + found->unchecked_count == 0)
        return EXIT_GOOD;
    (void)fflush(stdout);
    return complain_text(EXIT_PARTIAL, "files still damaged: %llu; files not checked: %llu",
                         (unsigned long long)left, (unsigned long long)found->unchecked_count);
}

static int run_damage_truncate(const struct arguments *a)
{
    struct disks d;
    struct damage found;
    int code = open_cluster(a, &d);
    if (code != EXIT_GOOD)
        return code;
    int status = damage_find(&d, &found);
    if (status == 0)
        status = settle(&d, &found);
    code = status ? complain_of_check(&d, status) : cut_all(&d, &found, option_given(a, "yes"));
    damage_release(&found);
    disks_close(&d);
    return code;
}

const struct command command_damage_truncate = {
    .name = "truncate",
    .run = run_damage_truncate,
    .usage = "[--yes]",
    .summary = "truncate each file whose end is lost to its last good byte",
    .examples = "sudo cairn damage truncate\n",
    .options = {OPTION_CLUSTER, {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};
