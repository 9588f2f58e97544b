/* cairn ls, stat, cat, mkdir, mv: they talk to the cluster directly, not through a mount.
 *
 * All but mv continue with the next path after a failure, so their functions return exit codes. A
 * listing has no limit, so it keeps no scratch memory. */
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/requests/temporary.h"
#include "admin/text/json.h"
#include "common/base/xalloc.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "admin/text/date.h"

enum { PIECE_SIZE = 4 << 20 };

/* The directory that holds the last name of `path`. */
static int parent_of(struct blocking_client *b, const char *path, char dir[PATH_MAX],
                     const char **ret_name, struct wire_attr *ret_parent)
{
    int status = place_split(path, dir, ret_name);
    return status != 0 ? status : blocking_resolve(b, caller_self(), dir, ret_parent);
}

/* ---- ls ---- */

struct names {
    struct entry {
        char *name;
        struct wire_attr attr;
    } * items;
    size_t count, capacity;
};

static void take_name(void *arg, const struct client_dirent *d)
{
    struct names *n = arg;
    char *name = xstrndup((const char *)d->name.data, d->name.size);
    if (temporary_is(name)) { /* a copy that is not complete */
        free(name);
        return;
    }
    if (n->count == n->capacity) {
        n->capacity = n->capacity ? n->capacity * 2 : 64;
        n->items = xrealloc(n->items, n->capacity * sizeof *n->items);
    }
    n->items[n->count].name = name;
    n->items[n->count++].attr = d->attr;
}

static int compare_names(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return strcmp(x->name, y->name);
}

static void names_release(struct names *n)
{
    for (size_t i = 0; i < n->count; i++)
        free(n->items[i].name);
    free(n->items);
}

static int read_names(struct blocking_client *b, uint64_t inode, struct names *n)
{
    uint64_t cursor = 0;
    bool end = false;
    int status = 0;
    while (status == 0 && !end)
        status = blocking_readdir(b, caller_self(), inode, &cursor, take_name, n, &end);
    if (n->count)
        qsort(n->items, n->count, sizeof *n->items, compare_names);
    return status;
}

static void mode_text(uint32_t mode, char ret[11])
{
    static const char letters[] = "?pc?d?b?-?l?s???";
    static const char rwx[] = "rwxrwxrwx";
    ret[0] = letters[mode >> 12 & 15];
    for (int i = 0; i < 9; i++)
        ret[1 + i] = mode & 0400u >> i ? rwx[i] : '-';
    if (mode & 04000)
        ret[3] = mode & 0100 ? 's' : 'S';
    if (mode & 02000)
        ret[6] = mode & 0010 ? 's' : 'S';
    if (mode & 01000)
        ret[9] = mode & 0001 ? 't' : 'T';
    ret[10] = '\0';
}

static json_t *attr_json(const char *path, const struct wire_attr *t)
{
    return json_pack("{s:o s:o s:o s:i s:i s:I s:I s:I s:I s:I s:i s:s}", "path",
                     json_of_text(path), "inode", json_of_inode(t->inode), "inode_text",
                     json_of_inode_text(t->inode), "mode", (int)t->mode, "nlink", (int)t->nlink,
                     "uid", (json_int_t)t->uid, "gid", (json_int_t)t->gid, "size",
                     (json_int_t)t->size, "mtime_ns", (json_int_t)t->mtime_ns, "ctime_ns",
                     (json_int_t)t->ctime_ns, "replicas", layout_copies(t->layout), "disks",
                     disk_class_name(layout_class(t->layout)));
}

/* As ls(1): a program that reads the output gets names as they are. */
static void print_name(const char *name, const char *end)
{
    static int is_terminal = -1;
    if (is_terminal < 0)
        is_terminal = isatty(STDOUT_FILENO);
    (void)(is_terminal ? text_print_name(stdout, name) : fputs(name, stdout));
    (void)fputs(end, stdout);
}

static void print_entry(const struct arguments *a, const char *dir, const char *name,
                        const struct wire_attr *attr)
{
    char mode[11], when[TEXT_SIZE];
    if (a->is_json) { /* an object on each line: a tree may be larger than the memory */
        size_t mark = scratch_mark();
        bool slash = *dir && dir[strlen(dir) - 1] != '/';
        json_print_line(attr_json(fmt("%s%s%s", dir, slash ? "/" : "", name), attr));
        scratch_release_to(mark);
        return;
    }
    if (!option_given(a, "long")) {
        print_name(name, "\n");
        return;
    }
    mode_text(attr->mode, mode);
    (void)date_text(attr->mtime_ns, when);
    (void)printf("%s %3u %5u %5u %12llu %s ", mode, attr->nlink, attr->uid, attr->gid,
                 (unsigned long long)attr->size, when);
    print_name(name, "\n");
}

/* A directory that is still to be listed; a tree may be deeper than any path may be long. */
struct dir {
    struct dir *next;
    uint64_t inode;
    char path[];
};

static void add_dir(struct dir **first, const char *above, const char *name, uint64_t inode)
{
    size_t size = strlen(above), more = strlen(name);
    struct dir *dir = xmalloc(sizeof *dir + size + more + 2);
    bool slash = size > 0 && *name && above[size - 1] != '/';
    (void)snprintf(dir->path, size + more + 2, "%s%s%s", above, slash ? "/" : "", name);
    dir->inode = inode;
    dir->next = *first;
    *first = dir;
}

/* With --recursive, it adds the subdirectories to the front of `pending`. */
static int list_dir(struct blocking_client *b, const struct arguments *a, const struct dir *dir,
                    struct dir **pending)
{
    struct names n = {0};
    int status = read_names(b, dir->inode, &n);
    int code = status == 0 ? EXIT_GOOD : complain(status, "cannot list %s", dir->path);
    for (size_t i = 0; i < n.count; i++)
        print_entry(a, dir->path, n.items[i].name, &n.items[i].attr);
    for (size_t i = n.count; option_given(a, "recursive") && i-- > 0;)
        if (S_ISDIR(n.items[i].attr.mode))
            add_dir(pending, dir->path, n.items[i].name, n.items[i].attr.inode);
    names_release(&n);
    return code;
}

static int list_tree(struct blocking_client *b, const struct arguments *a, const char *path,
                     uint64_t inode)
{
    struct dir *pending = NULL;
    int last_failure = EXIT_GOOD;
    add_dir(&pending, path, "", inode);
    for (bool is_first = true; pending; is_first = false) {
        struct dir *dir = pending;
        pending = dir->next;
        if (!is_first && !a->is_json) {
            (void)putchar('\n');
            print_name(dir->path, ":\n");
        }
        int code = list_dir(b, a, dir, &pending);
        if (code != EXIT_GOOD)
            last_failure = code;
        free(dir);
    }
    return last_failure;
}

static int list_one(void *arguments, struct blocking_client *b, const char *path)
{
    const struct arguments *a = arguments;
    struct wire_attr attr;
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status != 0)
        return complain(status, "%s", path);
    if (!S_ISDIR(attr.mode)) {
        print_entry(a, "", path, &attr);
        return EXIT_GOOD;
    }
    if (a->word_count > 1 && !a->is_json)
        print_name(path, ":\n");
    return list_tree(b, a, path, attr.inode);
}

static int run_ls(const struct arguments *a)
{
    struct arguments copy = *a; /* the argument of a place_fn is not const */
    return places_each(a, 0, list_one, &copy);
}

const struct command command_ls = {
    .name = "ls",
    .run = run_ls,
    .usage = "[-l] [-R] PATH... [-o json]",
    .summary = "list directory entries, bypassing the mount",
    .examples = "cairn ls -l cairn:/proj\ncairn ls /mnt/cairn/proj",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"long", 'l', OPTION_SWITCH, NULL, "show mode, owner, size and time"},
                {"recursive", 'R', OPTION_SWITCH, NULL, "list subdirectories recursively"}},
};

/* ---- stat ---- */

static int stat_one(void *is_json, struct blocking_client *b, const char *path)
{
    struct wire_attr t;
    char mode[11], when[TEXT_SIZE];
    int status = blocking_resolve(b, caller_self(), path, &t);
    if (status != 0)
        return complain(status, "%s", path);
    if (*(bool *)is_json) {
        json_print_line(attr_json(path, &t));
        return EXIT_GOOD;
    }
    mode_text(t.mode, mode);
    (void)date_text(t.mtime_ns, when);
    text_print_line(stdout, "  File: %s", path);
    (void)printf("  Size: %llu   Inode: %llu   Links: %u   Replicas: %u%s\nAccess: "
                 "(%04o/%s)   Uid: %u   Gid: %u\nModify: %s\n",
                 (unsigned long long)t.size, (unsigned long long)t.inode, t.nlink,
                 layout_copies(t.layout), disk_class_suffix(layout_class(t.layout)).text,
                 t.mode & 07777, mode, t.uid, t.gid, when);
    return EXIT_GOOD;
}

static int run_stat(const struct arguments *a)
{
    bool is_json = a->is_json;
    return places_each(a, 0, stat_one, &is_json);
}

const struct command command_stat = {
    .name = "stat",
    .run = run_stat,
    .usage = "PATH... [-o json]",
    .summary = "show the attributes of files",
    .examples = "cairn stat /mnt/cairn/a",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

/* ---- cat ---- */

static int write_all(const uint8_t *data, size_t size)
{
    while (size > 0) {
        ssize_t written = write(STDOUT_FILENO, data, size);
        if (written < 0 && errno != EINTR)
            return err_from_errno(errno);
        if (written > 0) {
            data += written;
            size -= (size_t)written;
        }
    }
    return 0;
}

static int cat_one(void *unused, struct blocking_client *b, const char *path)
{
    struct wire_attr attr;
    struct client_opened opened;
    (void)unused;
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status == 0)
        status = S_ISDIR(attr.mode)
                     ? -ERR_IS_DIR
                     : blocking_open(b, caller_self(), attr.inode, OPEN_READ, &opened);
    if (status != 0)
        return complain(status, "%s", path);
    uint8_t *data = xmalloc(PIECE_SIZE);
    size_t size = 1;
    for (uint64_t at = 0; status == 0 && size > 0; at += size) {
        status = blocking_read(b, opened.handle, at, data, PIECE_SIZE, &size);
        if (status == 0)
            status = write_all(data, size);
    }
    free(data);
    (void)blocking_release(b, opened.handle);
    return status == 0 ? EXIT_GOOD : complain(status, "%s", path);
}

static int run_cat(const struct arguments *a)
{
    return places_read(a, cat_one);
}

const struct command command_cat = {
    .name = "cat",
    .run = run_cat,
    .usage = "PATH...",
    .summary = "write the contents of files to standard output",
    .examples = "cairn cat cairn:/a",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER},
};

/* ---- mkdir ---- */

static int mkdir_one(void *makes_parents, struct blocking_client *b, const char *path)
{
    char dir[PATH_MAX];
    const char *name;
    struct wire_attr parent, there;
    bool parents = *(bool *)makes_parents;
    if (parents && blocking_resolve(b, caller_self(), path, &there) == 0 && S_ISDIR(there.mode))
        return EXIT_GOOD;
    int status = parent_of(b, path, dir, &name, &parent);
    if (status == -ERR_NO_ENTRY && parents) {
        int code = mkdir_one(makes_parents, b, *dir ? dir : "/");
        if (code != EXIT_GOOD)
            return code;
        status = parent_of(b, path, dir, &name, &parent);
    }
    if (status == 0)
        status = blocking_mkdir(b, caller_self(), parent.inode, slice_str(name), 0777, NULL);
    if (status != 0)
        return complain(status, "cannot create %s", path);
    command_note_change();
    return EXIT_GOOD;
}

static int run_mkdir(const struct arguments *a)
{
    const char *cluster;
    const struct place *places = command_places(a, &cluster);
    for (unsigned i = 0; i < a->word_count; i++)
        exit_if_failed(place_check_writable(&places[i], a->words[i]));
    return places_each(a, 0, mkdir_one, &(bool){option_given(a, "parents")});
}

const struct command command_mkdir = {
    .name = "mkdir",
    .run = run_mkdir,
    .usage = "[-p] PATH...",
    .summary = "create directories",
    .examples = "cairn mkdir -p cairn:/a/b",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                {"parents", 'p', OPTION_SWITCH, NULL,
                 "create missing parents; no error if the directory exists"}},
};

/* ---- mv ---- */

/* Dies if `from` is the file `to`, or a link to it. The rename would do nothing, or destroy it. */
static void check_two_files(struct blocking_client *b, const char *cluster, const char *from,
                            const char *to)
{
    char real[PATH_MAX];
    struct wire_attr old, moved;
    if (blocking_resolve(b, caller_self(), to, &old) == 0 &&
        place_follow(b, cluster, from, real, &moved) == 0 && moved.inode == old.inode)
        die(EXIT_REFUSED, "%s and %s are the same file", from, to);
}

static int move(struct blocking_client *b, const char *cluster, const char *from, const char *to,
                bool wants_dir)
{
    char from_dir[PATH_MAX], to_dir[PATH_MAX], inside[PATH_MAX], real[PATH_MAX];
    const char *from_name, *to_name;
    struct wire_attr from_parent, to_parent, moved, there;
    int status = parent_of(b, from, from_dir, &from_name, &from_parent);
    if (status != 0)
        return status;
    int followed = place_follow(b, cluster, to, real, &there);
    if (followed == -ERR_ACCESS)
        return followed;
    if (followed == 0 && S_ISDIR(there.mode)) {
        status = place_join(real, from_name, inside);
        to = inside;
    } else if (wants_dir) { /* else one file after the other would be moved onto this name */
        status = blocking_lookup(b, caller_self(), from_parent.inode, slice_str(from_name), &moved);
        if (status == 0 && !S_ISDIR(moved.mode))
            status = -ERR_NOT_DIR;
    }
    if (status == 0)
        status = parent_of(b, to, to_dir, &to_name, &to_parent);
    if (status == 0)
        check_two_files(b, cluster, from, to);
    if (status == 0)
        status = blocking_rename(b, caller_self(), from_parent.inode, slice_str(from_name),
                                 to_parent.inode, slice_str(to_name), 0, NULL);
    return status;
}

static int run_mv(const struct arguments *a)
{
    const char *cluster, *from = a->words[0], *to = a->words[1];
    const struct place *places = command_places(a, &cluster);
    if (!places[0].is_remote || !places[1].is_remote)
        die(EXIT_USAGE, "both paths must be in the cluster\n"
                        "  to copy files into or out of the cluster, use: cairn cp");
    if (place_is_mount_point(from))
        die(EXIT_REFUSED, "refusing to move %s, which is a mount point", from);
    exit_if_failed(place_check_writable(&places[0], from));
    exit_if_failed(place_check_writable(&places[1], to));
    bool wants_dir = place_wants_dir(to);
    int status = move(open_session(cluster), cluster, places[0].path, places[1].path, wants_dir);
    if (status == -ERR_NOT_DIR && wants_dir)
        die(EXIT_ERROR, "%s is not a directory\n  to create it: cairn mkdir %s", to, to);
    if (status != 0)
        die_of(status, "cannot move %s to %s", from, to);
    return EXIT_GOOD;
}

const struct command command_mv = {
    .name = "mv",
    .run = run_mv,
    .usage = "FROM TO",
    .summary = "rename or move a file or directory",
    .examples = "cairn mv cairn:/a cairn:/b",
    .words_min = 2,
    .words_max = 2,
    .options = {OPTION_CLUSTER},
};
