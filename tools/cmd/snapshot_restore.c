/* cairn snapshot restore, diff. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/snapshot.h"
#include "admin/report/snapshots.h"
#include "tools/snapshot/put_back.h"

#include "common/base/banned.h"

#define UNDO_PREFIX "before-restore-"

static int tell_where(const struct order *o, struct msg_snapshot_list_r list, const char *name)
{
    struct rec_snapshot_info s;
    struct rec_snapshot_dir d;
    while (rec_snapshot_info_next(&list.snapshots.raw, &s))
        for (struct slice at = list.dirs.raw; rec_snapshot_dir_next(&at, &d);)
            if (d.dir == s.dir && slice_equal(s.name, slice_str(name)))
                return complain_text(EXIT_NOT_FOUND,
                                     "%s has no snapshot named %s, but %.*s has one\n"
                                     "  if that directory was moved, move it back first",
                                     o->path, name, (int)d.path.size, (const char *)d.path.data);
    return complain_text(EXIT_NOT_FOUND,
                         "%s has no snapshot named %s\n"
                         "  see: cairn snapshot ls",
                         o->path, name);
}

/* Finds the nearest directory at or above the path that has a snapshot of this name. */
static int find_named(struct order *o, char ret_dir[PATH_MAX], struct put_back *p)
{
    struct msg_snapshot_list_r list;
    struct blocking_client *files = NULL;
    struct rec_snapshot_info s;
    struct wire_attr attr;
    int status = snapshots_fetch(o->admin, &o->reply, &list, &o->why);
    int code = status ? order_fail(o, status) : connect_to(o->cluster, &files);
    if (code != EXIT_GOOD)
        return code;
    for (size_t size = strlen(o->path) + 1; p->snapshot == 0 && status == 0 && size-- > 0;) {
        if ((o->path[size] != '/' && o->path[size] != '\0') || (size == 1 && !o->path[1]))
            continue;
        (void)snprintf(ret_dir, PATH_MAX, "%.*s", (int)size, o->path);
        p->below = o->path[1] ? o->path + size : "";
        status = blocking_resolve(files, caller_self(), ret_dir, &attr);
        for (struct slice at = list.snapshots.raw; status == 0 && rec_snapshot_info_next(&at, &s);)
            if (s.dir == attr.inode && slice_equal(s.name, slice_str(o->a->words[1])))
                p->snapshot = s.number, p->dir = s.dir;
        status = status == -ERR_NO_ENTRY || status == -ERR_NOT_DIR ? 0 : status;
    }
    (void)blocking_stop(files);
    return status        ? complain(status, "%s", ret_dir)
           : p->snapshot ? EXIT_GOOD
                         : tell_where(o, list, o->a->words[1]);
}

static int check_path(const struct order *o, struct put_back *p)
{
    int status = put_back_check(p);
    switch (-status) {
    case 0:
        return EXIT_GOOD;
    case ERR_NO_ENTRY:
        return complain_text(EXIT_NOT_FOUND,
                             "%s is not in that snapshot\n  see: cairn snapshot ls cairn:%s",
                             o->path, o->path);
    case ERR_NOT_DIR:
        return complain_text(
            EXIT_ERROR,
            "%s: a component of the path is not a directory (symbolic links are not followed)\n"
            "  specify the real path, or restore the parent directory",
            o->path);
    case ERR_CROSS_DEVICE:
        return complain_text(EXIT_NOT_FOUND,
                             "%s is in an export, which that snapshot does not include", o->path);
    default:
        return complain_text((enum exit_code)exit_of(status), "%s: %s", o->path, p->why.text);
    }
}

/* Its pause also brings what mounts have not sent yet, so the comparison sees all. */
static int take_undo(struct order *o, const struct put_back *p, char ret_name[SNAPSHOT_NAME_MAX])
{
    struct msg_paused_r r;
    time_t now = time(NULL);
    struct tm tm;
    size_t size =
        strftime(ret_name, SNAPSHOT_NAME_MAX, UNDO_PREFIX "%Y.%m.%d-%H.%M.%S", gmtime_r(&now, &tm));
    (void)snprintf(ret_name + size, SNAPSHOT_NAME_MAX - size, "-%04x",
                   (unsigned)random_u64() & 0xffff);
    int code = order_take(o,
                          &(struct msg_snapshot_create){
                              .dir = p->dir, .name = slice_str(ret_name), .token = SNAPSHOT_UNDO},
                          &r);
    if (code != EXIT_GOOD)
        text_print_line(stderr, "cairn: nothing was restored, because the snapshot of the current "
                                "state, which is needed for undo, failed");
    return code == EXIT_PARTIAL ? EXIT_ERROR : code; /* the snapshot exists, so it is no refusal */
}

/* Users choose the names, and root pastes the line into a shell. */
static void tell_undo(const char *path, const char *name)
{
    struct bytes word = {0};
    for (const char *c = path; *c; c++) {
        if (!isalnum((uint8_t)*c) && (uint8_t)*c < 0x80 && !strchr("/._-+", *c))
            bytes_append(&word, "\\", 1);
        bytes_append(&word, c, 1);
    }
    text_print_line(stdout,
                    "to undo this restore within %d days: cairn snapshot restore cairn:%.*s %s",
                    UNDO_KEPT_DAYS, (int)word.size, (const char *)word.data, name);
    bytes_release(&word);
}

static int tell_end(const struct order *o, const struct put_back *p, int status, const char *undo)
{
    if (p->changes) {
        text_print_line(stdout, "%s: %llu reverted, %llu recreated, %llu removed", o->path,
                        (unsigned long long)p->changed, (unsigned long long)p->removed,
                        (unsigned long long)p->added);
        tell_undo(o->path, undo);
        (void)fflush(stdout);
    }
    if (status != 0)
        return complain_text(p->changes ? EXIT_PARTIAL : (enum exit_code)exit_of(status),
                             "%s: not finished: %s\n  run the command again", o->path, p->why.text);
    if (p->failed != 0)
        return complain_text(EXIT_PARTIAL, "%s: %llu of its entries %s; see the errors above",
                             o->path, (unsigned long long)p->failed,
                             p->changes ? "could not be restored" : "cannot be restored");
    return EXIT_GOOD;
}

static int compare(struct order *o, bool changes)
{
    char dir[PATH_MAX], undo[SNAPSHOT_NAME_MAX];
    struct put_back p = {.admin = o->admin,
                         .dir_path = dir,
                         .changes = changes,
                         .is_undo = strncmp(o->a->words[1], UNDO_PREFIX, strlen(UNDO_PREFIX)) == 0,
                         .wants_dir = place_wants_dir(o->a->words[0]),
                         .lists = !changes || option_given(o->a, "verbose")};
    int code = find_named(o, dir, &p);
    if (code == EXIT_GOOD)
        code = check_path(o, &p);
    if (code == EXIT_GOOD && changes && isatty(STDIN_FILENO))
        code = confirm_or_refuse(
            option_given(o->a, "yes"),
            "Revert all changes since the snapshot, and remove the files that were added?");
    if (code == EXIT_GOOD && changes)
        code = take_undo(o, &p, undo);
    return code != EXIT_GOOD ? code : tell_end(o, &p, put_back_run(&p), undo);
}

static int restore(struct order *o)
{
    return compare(o, true);
}

static int run_restore(const struct arguments *a)
{
    return order_run(a, restore);
}

const struct command command_snapshot_restore = {
    .name = "restore",
    .run = run_restore,
    .usage = "PATH NAME [-v] [--yes]",
    .summary = "roll a directory tree or a file back to a snapshot",
    .examples = "sudo cairn snapshot restore cairn:/home/bob before-upgrade\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER,
                {"verbose", 'v', OPTION_SWITCH, NULL, "list each name, as diff does"},
                {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};

static int diff(struct order *o)
{
    return compare(o, false);
}

static int run_diff(const struct arguments *a)
{
    return order_run(a, diff);
}

const struct command command_snapshot_diff = {
    .name = "diff",
    .run = run_diff,
    .usage = "PATH NAME",
    .summary = "list what was added, removed or changed since a snapshot",
    .examples = "sudo cairn snapshot diff cairn:/home/bob before-upgrade\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER},
};
