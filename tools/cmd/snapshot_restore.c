/* cairn snapshot restore and diff. Both find the named snapshot at or above a path, and let
 * tools/snapshot compare. A restore first takes another snapshot, with which it can be undone. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "tools/cli/confirm.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/snapshot.h"
#include "admin/report/snapshots.h"
#include "tools/snapshot/put_back.h"
#include "tools/cmd/storage.h"

#include "common/base/banned.h"

#define UNDO_PREFIX "before-restore-"

[[noreturn]] static void die_not_found(const char *path, const char *name,
                                       const struct msg_snapshot_list_r *list)
{
    struct rec_snapshot_info one;
    struct rec_snapshot_dir d;
    for (struct slice all = list->snapshots.raw; rec_snapshot_info_next(&all, &one);)
        for (struct slice at = list->dirs.raw; rec_snapshot_dir_next(&at, &d);)
            if (d.dir == one.dir && slice_equal(one.name, slice_str(name)))
                die(EXIT_NOT_FOUND,
                    "%s has no snapshot named %s, but %.*s has one\n"
                    "  if that directory was moved, move it back first",
                    path, name, (int)d.path.size, (const char *)d.path.data);
    die(EXIT_NOT_FOUND, "%s has no snapshot named %s\n  see: cairn snapshot ls", path, name);
}

/* Finds the nearest directory at or above the path that has a snapshot of this name. Sets
 * `snapshot`, `dir`, `dir_path` and `below` of *p. */
static void find_snapshot(const struct subject *s, const char *name, struct put_back *p)
{
    struct msg_snapshot_list_r list = subject_fetch_snapshots(s);
    struct rec_snapshot_info one;
    struct wire_attr attr;
    const char *path = s->path[1] ? s->path : ""; /* the root has no name */
    char *dir = scratch(PATH_MAX);
    size_t mark = scratch_mark();
    struct blocking_client *files = open_session(s->cluster);
    for (size_t size = strlen(path) + 1; p->snapshot == 0 && size-- > 0;) {
        if (path[size] != '/' && path[size] != '\0')
            continue;
        (void)snprintf(dir, PATH_MAX, "%.*s", (int)size, path);
        p->dir_path = dir;
        p->below = path + size;
        int status = blocking_resolve(files, caller_self(), dir, &attr);
        if (status == -ERR_NO_ENTRY || status == -ERR_NOT_DIR)
            continue;
        if (status != 0)
            die_of(status, "%s", dir);
        for (struct slice at = list.snapshots.raw; rec_snapshot_info_next(&at, &one);)
            if (one.dir == attr.inode && slice_equal(one.name, slice_str(name))) {
                p->snapshot = one.number;
                p->dir = one.dir;
            }
    }
    scratch_release_to(mark); /* ends the session */
    if (p->snapshot == 0)
        die_not_found(s->path, name, &list);
}

static void check_path(const char *path, struct put_back *p)
{
    int status = put_back_check(p);
    if (status == -ERR_NO_ENTRY)
        die(EXIT_NOT_FOUND, "%s is not in that snapshot\n  see: cairn snapshot ls cairn:%s", path,
            path);
    if (status == -ERR_NOT_DIR)
        die(EXIT_ERROR,
            "%s: a component of the path is not a directory (symbolic links are not followed)\n"
            "  specify the real path, or restore the parent directory",
            path);
    if (status == -ERR_CROSS_DEVICE)
        die(EXIT_NOT_FOUND, "%s is in an export, which that snapshot does not include", path);
    if (status != 0)
        die(exit_of(status), "%s: %s", path, p->why.text);
}

/* The comparison of the path in the first word with the snapshot that the second word names. */
static struct put_back prepare(const struct arguments *a, const struct subject *s, bool changes)
{
    struct put_back p = {.admin = s->admin,
                         .changes = changes,
                         .is_json = a->is_json,
                         .is_undo = strncmp(a->words[1], UNDO_PREFIX, strlen(UNDO_PREFIX)) == 0,
                         .wants_dir = place_wants_dir(a->words[0]),
                         .lists = !changes || option_given(a, "verbose")};
    find_snapshot(s, a->words[1], &p);
    check_path(s->path, &p);
    return p;
}

/* Takes the snapshot for an undo, and returns its name. Its pause also brings what mounts have not
 * sent yet, so the comparison sees all. */
static const char *take_undo(const struct subject *s, uint64_t dir)
{
    char date[TEXT_SIZE];
    struct msg_paused_r reply;
    time_t now = time(NULL);
    struct tm tm;
    (void)strftime(date, sizeof date, "%Y.%m.%d-%H.%M.%S", gmtime_r(&now, &tm));
    const char *name = fmt(UNDO_PREFIX "%s-%04x", date, (unsigned)random_u64() & 0xffff);
    struct msg_snapshot_create m = {.dir = dir, .name = slice_str(name), .token = SNAPSHOT_UNDO};
    int code = subject_take_snapshot(s, &m, &reply);
    if (code != EXIT_GOOD)
        text_print_line(stderr, "cairn: nothing was restored, because the snapshot of the current "
                                "state, which is needed for undo, failed");
    /* After EXIT_PARTIAL the snapshot exists, so it is no refusal. */
    exit_if_failed(code == EXIT_PARTIAL ? EXIT_ERROR : code);
    return name;
}

/* Users choose the names, and root pastes the line into a shell. */
static const char *shell_escaped(const char *path)
{
    char *word = scratch(2 * strlen(path) + 1), *end = word;
    for (const char *c = path; *c; c++) {
        if (!isalnum((uint8_t)*c) && (uint8_t)*c < 0x80 && !strchr("/._-+", *c))
            *end++ = '\\';
        *end++ = *c;
    }
    return word;
}

static void die_if_incomplete(const char *path, const struct put_back *p, int status)
{
    if (status != 0)
        die(p->changes ? EXIT_PARTIAL : exit_of(status),
            "%s: not finished: %s\n  run the command again", path, p->why.text);
    if (p->failed != 0)
        die(EXIT_PARTIAL, "%s: %llu of its entries %s; see the errors above", path,
            (unsigned long long)p->failed,
            p->changes ? "could not be restored" : "cannot be restored");
}

/* A user who cannot use sudo reaches the same snapshots through the mount. */
static void require_key(const struct arguments *a, const char *program)
{
    if (geteuid() != 0 && !option_given(a, "cluster") && storage_lacks_key(a->words[0]))
        die(EXIT_NOT_ALLOWED,
            "this command is for administrators, because it needs this host's key\n"
            "  to find the earlier versions of your file: cairn snapshot ls %s\n"
            "  they are ordinary files below " SNAP_DIR ", on which you can use %s",
            shell_escaped(a->words[0]), program);
}

static int run_diff(const struct arguments *a)
{
    require_key(a, "diff -r");
    const struct subject *s = subject_open(a);
    struct put_back p = prepare(a, s, false);
    die_if_incomplete(s->path, &p, put_back_run(&p));
    return EXIT_GOOD;
}

/* A restore can be undone, so it asks only at a terminal. */
static int run_restore(const struct arguments *a)
{
    if (option_given(a, "dry-run"))
        return run_diff(a);
    require_key(a, "cp -a");
    const struct subject *s = subject_open(a);
    exit_if_failed(place_check_writable(s->place, a->words[0]));
    struct put_back p = prepare(a, s, true);
    if (!option_given(a, "yes") && isatty(STDIN_FILENO) &&
        !confirm_on_terminal(
            "Revert all changes since the snapshot, and remove the files that were added?"))
        die(EXIT_REFUSED, "nothing was changed: not confirmed");
    const char *undo = take_undo(s, p.dir);
    int status = put_back_run(&p);
    text_print_line(stdout, "%s: %llu reverted, %llu recreated, %llu removed", s->path,
                    (unsigned long long)p.changed, (unsigned long long)p.removed,
                    (unsigned long long)p.added);
    if (p.weakened > 0)
        text_print_line(stderr,
                        "cairn: files and directories that now have fewer replicas than before: "
                        "%llu, as in the snapshot; to raise them again: cairn replicas set N -r",
                        (unsigned long long)p.weakened);
    text_print_line(stdout,
                    "to undo this restore within %d days: cairn snapshot restore cairn:%s %s",
                    UNDO_KEPT_DAYS, shell_escaped(s->path), undo);
    (void)fflush(stdout);
    die_if_incomplete(s->path, &p, status);
    return EXIT_GOOD;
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
                {"dry-run", 'n', OPTION_SWITCH, NULL, "only list the differences, as diff does"},
                {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};

const struct command command_snapshot_diff = {
    .name = "diff",
    .run = run_diff,
    .usage = "PATH NAME [-o json]",
    .summary = "list what was added, removed or changed since a snapshot",
    .examples = "sudo cairn snapshot diff cairn:/home/bob before-upgrade\n",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
