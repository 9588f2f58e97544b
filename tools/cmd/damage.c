/* cairn damage ls: checks all files, and lists the damaged ones. cairn damage truncate: cuts off
 * their lost ends. Both record the result of their check for cairn health. */
#include <stdio.h>
#include <string.h>

#include "admin/check/damage.h"
#include "admin/report/health.h"
#include "admin/text/json.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

enum { PATH_COLUMN = 30 };

static void die_if_unchecked(const struct disks *d, int status)
{
    if (status != 0)
        die_saying(status, "the files were not checked: %s",
                   d->why.text[0] ? d->why.text : err_text(status));
}

/* `status` is that of damage_tell. */
static void die_if_unrecorded(const struct disks *d, int status)
{
    if (status != 0)
        die_of(status, "cannot record the result for cairn health (%s)", d->why.text);
}

static void release_damage(void *found)
{
    damage_release(found);
}

static struct damage *check_all_files(struct disks *d)
{
    struct damage *found = scratch(sizeof *found);
    scratch_defer(release_damage, found);
    die_if_unchecked(d, damage_find(d, found));
    return found;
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

/* The list has no limit, so a line takes no scratch memory. */
static void print_name(const struct damaged_name *name)
{
    const struct file_report *f = name->file;
    char lost[TEXT_SIZE], at[TEXT_SIZE], changed[TEXT_SIZE];
    (void)date_text(f->mtime_ns, changed);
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
    (void)printf("   changed %s%s", changed, f->may_return ? "   (may be recoverable)" : "");
    if (name->is_removed)
        (void)fputs("   (in the trash)", stdout);
    else if (is_snapped(name))
        (void)fputs("   (in a snapshot)", stdout);
    (void)putchar('\n');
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

/* Growth copies a frozen chunk up to the file's end, and the second truncate trims any other. */
static void print_overlong(const struct bytes *paths)
{
    for (size_t at = 0; at < paths->size; at += strlen((const char *)paths->data + at) + 1) {
        (void)text_print_name(stderr, (const char *)paths->data + at);
        (void)fprintf(stderr, " is intact, but LOST counts a block behind its end; to drop that "
                              "block: truncate -s +4K FILE && truncate -s -4K FILE\n");
    }
}

/* Prints the totals and advice on standard error. Returns the exit code. */
static int summarize(const struct damage *found)
{
    bool may_return = false, has_removed = false, has_snapped = false;
    for (size_t i = 0; i < found->name_count; i++) {
        may_return = may_return || found->names[i].file->may_return;
        has_snapped = has_snapped || is_snapped(&found->names[i]);
        has_removed = has_removed || found->names[i].is_removed;
    }
    (void)fflush(stdout);
    (void)fprintf(stderr, "%s %s, %s damaged\n", fmt_count(found->file_count),
                  text_plural(found->file_count, "file", "files"),
                  fmt_count(found->damaged_count + found->differing_count));
    print_overlong(&found->overlong);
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
                             fmt_count(found->unchecked_count),
                             text_plural(found->unchecked_count, "file was", "files were"));
    return found->name_count > 0 ? EXIT_ERROR : EXIT_GOOD;
}

static void print_names(const struct damage *found, bool is_for_xargs)
{
    for (size_t i = 0; i < found->name_count; i++) {
        const struct damaged_name *name = &found->names[i];
        if (!is_for_xargs)
            print_name(name);
        else if (!name->is_removed && !is_snapped(name))
            (void)printf("%s%c", name->path, 0);
    }
}

/* While shards are unavailable the check would be incomplete, and so be repeated each time. */
static bool is_due(struct disks *d)
{
    struct msg_status_r s;
    die_if_unchecked(d, status_fetch(d->admin, scratch_bytes(), &s, &d->why));
    return s.shards_unavailable == 0 && health_check_is_due(&s, CHECK_EVERY_MS);
}

static int run_damage_ls(const struct arguments *a)
{
    struct disks *d = open_disks(command_cluster(a));
    if (option_given(a, "if-due") && !is_due(d))
        return EXIT_GOOD;
    struct damage *found = check_all_files(d);
    int status = damage_tell(d, found); /* before a reader of the output can end this process */
    if (a->is_json)
        print_json(found);
    else
        print_names(found, option_given(a, "null"));
    int code = summarize(found);
    die_if_unrecorded(d, status);
    return code;
}

const struct command command_damage_ls = {
    .name = "ls",
    .run = run_damage_ls,
    .usage = "[-0] [--if-due] [-o json]",
    .conflicts = {{"output", "null"}},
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
 * operator's answer. A failure is printed, and the command continues with the next file. */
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

/* A check makes the cluster deal with unusable copies, which takes a moment. This waits for that,
 * and updates the report of each file whose data might have returned. */
static void check_again_after_repair(struct disks *d, struct damage *found)
{
    for (size_t i = 0; i < found->name_count; i++) {
        struct file_report *f = found->names[i].file, now;
        if (!f->may_return || is_snapped(&found->names[i]))
            continue;
        int status = examine_file(d, f->inode, &(struct examine_options){.waits = true}, &now);
        if (status != -ERR_NO_ENTRY)
            die_if_unchecked(d, status);
        if (status == 0 && now.lost_bytes > 0)
            *f = now;
    }
}

static int run_damage_truncate(const struct arguments *a)
{
    struct disks *d = open_disks(command_cluster(a));
    struct damage *found = check_all_files(d);
    check_again_after_repair(d, found);
    uint64_t before = found->damaged_count;
    size_t cuts = 0;
    for (size_t i = 0; i < found->name_count; i++) {
        print_cut(&found->names[i]);
        cuts += !obstacle_of(&found->names[i]);
    }
    (void)fflush(stdout);
    const char *harm = fmt("%s %s would be truncated permanently.", fmt_count(cuts),
                           text_plural(cuts, "file", "files"));
    enum verdict verdict = confirm_verdict(consent_of(a), cuts > 0 ? harm : NULL);
    if (verdict == VERDICT_DRY_RUN)
        return EXIT_GOOD;
    for (size_t i = 0; verdict == VERDICT_PROCEED && i < found->name_count; i++)
        if (found->names[i].file->lost_bytes > 0 && !obstacle_of(&found->names[i]))
            (void)cut(d, &found->names[i], found);
    die_if_unrecorded(d, damage_tell(d, found)); /* also if the operator has said no */
    if (verdict == VERDICT_REFUSED)
        return EXIT_REFUSED;
    (void)printf("%llu %s truncated\n", (unsigned long long)(before - found->damaged_count),
                 text_plural(before - found->damaged_count, "file was", "files were"));
    uint64_t left = found->damaged_count + found->differing_count;
    if (left + found->unchecked_count == 0)
        return EXIT_GOOD;
    (void)fflush(stdout);
    return complain_text(EXIT_PARTIAL, "files still damaged: %llu; files not checked: %llu",
                         (unsigned long long)left, (unsigned long long)found->unchecked_count);
}

const struct command command_damage_truncate = {
    .name = "truncate",
    .run = run_damage_truncate,
    .usage = "[--yes]",
    .summary = "truncate each file whose end is lost to its last good byte",
    .harm = "cut off the ends of files",
    .examples = "sudo cairn damage truncate\n",
    .options = {OPTION_CLUSTER, OPTIONS_HARM},
};
