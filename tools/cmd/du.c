/* cairn du: the sums that the metaservers keep for each directory. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "tools/cli/json.h"
#include "tools/cli/text.h"
#include "tools/cluster/path.h"
#include "tools/cmd/commands.h"
#include "tools/trash/top.h"

#define IN_SNAPSHOT (-ERR_REFUSED) /* a snapshot has no sums */

struct listing {
    json_t *list; /* NULL: lines of text */
    bool has_head;
};

/* The path comes last, so that it is never cut. */
static void print_line(struct listing *l, const char *path, const struct client_usage *u)
{
    char bytes[TEXT_SIZE], files[TEXT_SIZE], dirs[TEXT_SIZE];
    if (!l->has_head)
        (void)printf("%10s  %13s  %11s  %s\n", "SIZE", "FILES", "DIRECTORIES", "PATH");
    l->has_head = true;
    text_print_line(stdout, "%10s  %13s  %11s  %s", text_bytes(u->bytes, bytes),
                    text_count(u->files, files), text_count(u->dirs, dirs), path);
}

static int show(struct listing *l, const char *path, int status, struct client_usage u)
{
    if (status == IN_SNAPSHOT)
        return place_refuse_snapped(path);
    if (status != 0)
        return complain(status, "%s", path);
    if (l->list)
        (void)json_array_append_new(
            l->list, json_pack("{s:o s:o s:o s:o}", "path", json_of_text(path), "bytes",
                               json_of_number(u.bytes), "files", json_of_number(u.files),
                               "directories", json_of_number(u.dirs)));
    else
        print_line(l, path, &u);
    return EXIT_GOOD;
}

static int du_each(void *arg, struct blocking_client *b, const char *path)
{
    struct wire_attr attr;
    struct client_usage u = {.bytes = 0};
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status == 0)
        status = inode_is_snapped(attr.inode) ? IN_SNAPSHOT
                                              : blocking_usage(b, caller_self(), attr.inode, &u);
    return show(arg, path, status, u);
}

/* ---- through a mount, which needs no key ---- */

/* -ERR_CROSS_DEVICE: no mount tells it. */
static int ask_mount(const char *word, struct client_usage *ret)
{
    struct trash_top top;
    struct bytes out = {0};
    struct msg_meta_usage_r r;
    int status = trash_top_in_mount(word, &top);
    if (status != 0)
        return status;
    status = inode_is_snapped(top.inode)
                 ? IN_SNAPSHOT
                 : trash_ask(&top, MESSAGE(meta_usage, .inode = top.inode), &out);
    if (status == 0 && (status = decode_meta_usage_r(bytes_slice(&out), &r)) == 0)
        *ret = (struct client_usage){.bytes = r.bytes, .files = r.files, .dirs = r.dirs};
    bytes_release(&out);
    trash_top_close(&top);
    return status;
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
        m.usage.bytes = S_ISREG(st.st_mode) ? (uint64_t)st.st_size : 0;
    return m;
}

/* False: some word needs a key, and nothing was printed. */
static bool du_in_mounts(const struct arguments *a, struct listing *l, int *code)
{
    struct measured *all = xcalloc(a->word_count, sizeof *all);
    struct place place;
    unsigned count = 0;
    while (count < a->word_count &&
           (all[count] = measure(a->words[count])).status != -ERR_CROSS_DEVICE)
        count++;
    for (unsigned i = 0; count == a->word_count && i < count; i++) {
        const char *path = place_parse(a->words[i], &place) == 0 ? place.path : a->words[i];
        int its = show(l, path, all[i].status, all[i].usage);
        *code = its > *code ? its : *code;
    }
    free(all);
    return count == a->word_count;
}

static int run_du(const struct arguments *a)
{
    struct listing l = {.list = a->is_json ? json_array() : NULL};
    int code = EXIT_GOOD;
    if (!du_in_mounts(a, &l, &code))
        code = places_each(a, 0, du_each, &l);
    if (l.list)
        json_print(l.list);
    return code;
}

const struct command command_du = {
    .name = "du",
    .run = run_du,
    .usage = "PATH... [-o json]",
    .summary = "show the size and file count of a directory tree, without scanning it",
    .examples = "cairn du /mnt/cairn/home/*\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
