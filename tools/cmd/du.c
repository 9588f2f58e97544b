/* cairn du: the sums that the metaservers keep for each directory, user and group. It asks through
 * the mount if all paths lie in one, so that any user can run it. Otherwise it needs a key.
 *
 * The number of lines has no limit, so a line takes no scratch memory. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "admin/report/owners.h"
#include "admin/text/json.h"
#include "common/base/xalloc.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/trash/top.h"

#define IN_SNAPSHOT (-ERR_REFUSED) /* a snapshot has no sums */

enum { DEPTH_MAX = 64 };

/* ---- the lines ---- */

struct line {
    char *path; /* owned */
    struct client_usage usage;
    uint64_t rank; /* for --sort: the highest comes first */
};

struct listing {
    struct bytes lines; /* struct line each */
    unsigned depth;
    int code; /* the worst so far */
};

static void note_failure(struct listing *l, const char *path, int status)
{
    int code = status == IN_SNAPSHOT ? place_refuse_snapped(path) : complain(status, "%s", path);
    l->code = code > l->code ? code : l->code;
}

/* Adds a line, unless `status` is an error. Returns whether it has. */
static bool add_line(struct listing *l, const char *path, int status, struct client_usage u)
{
    if (status != 0)
        note_failure(l, path, status);
    else
        bytes_append(&l->lines, &(struct line){xstrdup(path), u, 0}, sizeof(struct line));
    return status == 0;
}

static int compare_lines(const void *first, const void *second)
{
    const struct line *a = first, *b = second;
    if (a->rank != b->rank)
        return a->rank > b->rank ? -1 : 1;
    return strcmp(a->path, b->path);
}

static uint64_t rank_of(const struct client_usage *u, const char *sort)
{
    if (strcmp(sort, "size") == 0)
        return u->bytes;
    if (strcmp(sort, "disk") == 0)
        return u->stored_bytes;
    return strcmp(sort, "files") == 0 ? u->files + u->dirs : 0;
}

/* The path comes last, so that it is never cut. */
static void print_line(const struct line *line)
{
    char bytes[TEXT_SIZE], stored[TEXT_SIZE], files[TEXT_SIZE], dirs[TEXT_SIZE];
    const struct client_usage *u = &line->usage;
    text_print_line(stdout, "%10s  %10s  %13s  %11s  %s", text_bytes(u->bytes, bytes),
                    u->has_stored ? text_bytes(u->stored_bytes, stored) : "-",
                    text_count(u->files, files), text_count(u->dirs, dirs), line->path);
}

static json_t *line_json(const struct line *line)
{
    const struct client_usage *u = &line->usage;
    return json_pack("{s:o s:o s:o s:o s:o}", "path", json_of_text(line->path), "bytes",
                     json_of_number(u->bytes), "disk_bytes",
                     u->has_stored ? json_of_number(u->stored_bytes) : json_null(), "files",
                     json_of_number(u->files), "directories", json_of_number(u->dirs));
}

/* `sort` NULL: in the order of the arguments. */
static void print_and_release(struct listing *l, const char *sort, bool is_json)
{
    struct line *lines = (struct line *)(void *)l->lines.data;
    size_t count = l->lines.size / sizeof *lines;
    json_t *list = is_json ? json_array() : NULL;
    for (size_t i = 0; sort && i < count; i++)
        lines[i].rank = rank_of(&lines[i].usage, sort);
    if (sort && count > 0)
        qsort(lines, count, sizeof *lines, compare_lines);
    if (!is_json && count > 0)
        (void)printf("%10s  %10s  %13s  %11s  %s\n", "SIZE", "ON DISKS", "FILES", "DIRECTORIES",
                     "PATH");
    for (size_t i = 0; i < count; i++) {
        if (is_json)
            (void)json_array_append_new(list, line_json(&lines[i]));
        else
            print_line(&lines[i]);
        free(lines[i].path);
    }
    if (is_json)
        json_print(list);
    bytes_release(&l->lines);
}

/* ---- with a key ---- */

struct subdirectory {
    uint64_t inode;
    char name[NAME_LENGTH_MAX + 1];
};

static void take_subdirectory(void *list, const struct client_dirent *entry)
{
    struct subdirectory sub = {.inode = entry->attr.inode};
    if (!S_ISDIR(entry->attr.mode) || entry->name.size >= sizeof sub.name)
        return;
    memcpy(sub.name, entry->name.data, entry->name.size);
    bytes_append(list, &sub, sizeof sub);
}

static void add_tree(struct listing *l, struct blocking_client *b, const char *path, uint64_t inode,
                     unsigned depth)
{
    struct client_usage u = {.bytes = 0};
    struct bytes list = {0};
    int status = blocking_usage(b, caller_self(), inode, &u);
    if (status == -ERR_NO_ENTRY && depth > 0) /* removed meanwhile */
        return;
    bool is_done = !add_line(l, path, status, u) || depth == l->depth || u.dirs == 0;
    for (uint64_t cursor = 0; !is_done;) {
        status =
            blocking_readdir(b, caller_self(), inode, &cursor, take_subdirectory, &list, &is_done);
        if (status != 0)
            note_failure(l, path, status);
        is_done |= status != 0;
    }
    const struct subdirectory *subs = (const struct subdirectory *)(const void *)list.data;
    for (size_t i = 0; i < list.size / sizeof *subs; i++) {
        char below[PATH_MAX];
        if (place_join(path, subs[i].name, below) == 0)
            add_tree(l, b, below, subs[i].inode, depth + 1);
        else
            note_failure(l, path, -ERR_NAME_TOO_LONG);
    }
    bytes_release(&list);
}

static int du_each(void *arg, struct blocking_client *b, const char *path)
{
    struct listing *l = arg;
    struct wire_attr attr;
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status == 0 && !inode_is_snapped(attr.inode))
        add_tree(l, b, path, attr.inode, 0);
    else
        note_failure(l, path, status != 0 ? status : IN_SNAPSHOT);
    return l->code;
}

/* ---- through a mount, which needs no key ---- */

/* Closes `top`. */
static int ask_and_close(struct trash_top *top, struct client_usage *ret)
{
    struct bytes out = {0};
    struct msg_meta_usage_r r;
    int status = inode_is_snapped(top->inode)
                     ? IN_SNAPSHOT
                     : trash_ask(top, MESSAGE(meta_usage, .inode = top->inode), &out);
    if (status == 0 && (status = decode_meta_usage_r(bytes_slice(&out), &r)) == 0)
        *ret = (struct client_usage){r.bytes, r.files, r.dirs, r.has_stored != 0, r.stored_bytes};
    bytes_release(&out);
    trash_top_close(top);
    return status;
}

/* -ERR_CROSS_DEVICE: no mount tells it. */
static int ask_mount(const char *word, struct client_usage *ret)
{
    struct trash_top top;
    int status = trash_top_in_mount(word, &top);
    return status != 0 ? status : ask_and_close(&top, ret);
}

/* The space on the disks stays unknown if the user cannot read the file, or it is in a snapshot. */
static struct client_usage usage_of_file(const char *word, const struct stat *st)
{
    struct client_usage told = {.has_stored = !S_ISREG(st->st_mode)};
    struct trash_top file = {.fd = -1, .inode = st->st_ino};
    if (S_ISREG(st->st_mode))
        file.fd = open(word, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (file.fd >= 0)
        (void)ask_and_close(&file, &told);
    return (struct client_usage){.bytes = S_ISREG(st->st_mode) ? (uint64_t)st->st_size : 0,
                                 .files = 1,
                                 .has_stored = told.has_stored,
                                 .stored_bytes = told.stored_bytes};
}

struct measured {
    int status;
    struct client_usage usage;
};

static struct measured measure(const char *word)
{
    struct measured m = {.usage = {.files = 1}};
    struct place place;
    struct stat st;
    if (lstat(word, &st) != 0 || S_ISDIR(st.st_mode))
        m.status = ask_mount(word, &m.usage);
    else if (place_parse(word, &place) == 0 && !place.cluster[0])
        m.status = -ERR_CROSS_DEVICE;
    else
        m.usage = usage_of_file(word, &st);
    return m;
}

/* `word` leads to the directory on this host, and `path` is what the listing calls it. */
static void add_tree_in_mount(struct listing *l, const char *word, const char *path,
                              struct measured m, unsigned depth)
{
    if (depth > 0 && (m.status == -ERR_NO_ENTRY || m.status == -ERR_CROSS_DEVICE))
        return; /* removed meanwhile, or another file system is mounted there */
    if (!add_line(l, path, m.status, m.usage) || depth == l->depth || m.usage.dirs == 0)
        return;
    struct dirent **entries;
    int count = scandir(word, &entries, NULL, NULL);
    if (count < 0) {
        note_failure(l, path, err_from_errno(errno));
        return;
    }
    for (int i = 0; i < count; free(entries[i++])) {
        char its_word[PATH_MAX], its_path[PATH_MAX];
        const char *name = entries[i]->d_name;
        if (entries[i]->d_type != DT_DIR || place_is_dots(name))
            continue;
        if (place_join(word, name, its_word) == 0 && place_join(path, name, its_path) == 0)
            add_tree_in_mount(l, its_word, its_path, measure(its_word), depth + 1);
        else
            note_failure(l, path, -ERR_NAME_TOO_LONG);
    }
    free(entries);
}

/* False: some word needs a key, and nothing was done. */
static bool du_in_mounts(const struct arguments *a, struct listing *l)
{
    struct measured *all = scratch(a->word_count * sizeof *all);
    struct place place;
    for (unsigned i = 0; i < a->word_count; i++) {
        all[i] = measure(a->words[i]);
        if (all[i].status == -ERR_CROSS_DEVICE)
            return false;
    }
    for (unsigned i = 0; i < a->word_count; i++) {
        const char *path = place_parse(a->words[i], &place) == 0 ? place.path : a->words[i];
        add_tree_in_mount(l, a->words[i], path, all[i], 0);
    }
    return true;
}

/* ---- users and groups ---- */

static int du_owners(const struct arguments *a, enum owner_kind kind)
{
    struct owner_list list = {.count = 0};
    struct err_text why = {""};
    if (a->word_count > 0 || option_given(a, "depth") || option_given(a, "sort") ||
        (option_given(a, "users") && option_given(a, "groups")))
        die(EXIT_USAGE, "--users and --groups show the whole cluster, largest first; give "
                        "one of them alone\n  try: cairn du --users");
    die_if_error(owners_fetch(command_admin(a), SIZE_MAX, &list, &why), &why);
    owners_sort_by_usage(&list);
    owners_print(&list, kind, owner_is_used, a->is_json);
    if (!list.is_complete)
        die(EXIT_PARTIAL, "these figures are incomplete: the cluster counts its files in the "
                          "background after cairn upgrade finish; try again later");
    owners_release(&list);
    return EXIT_GOOD;
}

/* ---- the command ---- */

static int run_du(const struct arguments *a)
{
    struct listing l = {.code = EXIT_GOOD};
    const char *sort = option_text(a, "sort");
    if (option_given(a, "users") || option_given(a, "groups"))
        return du_owners(a, option_given(a, "users") ? OWNER_USER : OWNER_GROUP);
    if (a->word_count == 0)
        die(EXIT_USAGE,
            "specify a path, or --users or --groups\n  try: cairn du cairn:/ --depth 1");
    l.depth = option_number_or_die(a, "depth", 0, 0, DEPTH_MAX);
    if (sort && strcmp(sort, "size") != 0 && strcmp(sort, "disk") != 0 &&
        strcmp(sort, "files") != 0 && strcmp(sort, "name") != 0)
        die(EXIT_USAGE, "--sort takes size, disk, files or name");
    if (!sort && l.depth > 0)
        sort = "name";
    const char *cluster;
    if (option_given(a, "cluster")) /* refuses a mount of another cluster */
        (void)command_places(a, &cluster);
    int code = du_in_mounts(a, &l) ? l.code : places_each(a, 0, du_each, &l);
    print_and_release(&l, sort, a->is_json);
    return code;
}

const struct command command_du = {
    .name = "du",
    .run = run_du,
    .usage = "PATH... [--depth N] [--sort KEY] | --users | --groups",
    .summary = "show the space that directories, users or groups take, without a scan",
    .examples = "cairn du /mnt/cairn/home --depth 1 --sort disk\n"
                "sudo cairn du --users\n",
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"depth", 'd', OPTION_VALUE, "N", "also show N levels of subdirectories"},
                {"sort", 0, OPTION_VALUE, "KEY", "size, disk or files (largest first), or name"},
                {"users", 0, OPTION_SWITCH, NULL, "show each user's usage in the whole cluster"},
                {"groups", 0, OPTION_SWITCH, NULL, "show each group's usage in the whole cluster"}},
};
