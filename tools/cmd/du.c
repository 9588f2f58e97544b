/* cairn du: the sums that the metaservers keep for each directory. */
#include <stdio.h>

#include "tools/cli/json.h"
#include "tools/cli/text.h"
#include "tools/cluster/path.h"
#include "tools/cmd/commands.h"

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

static int du_each(void *arg, struct blocking_client *b, const char *path)
{
    struct listing *l = arg;
    struct wire_attr attr;
    struct client_usage u;
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status == 0)
        status = blocking_usage(b, caller_self(), attr.inode, &u);
    if (status == -ERR_NOT_SUPPORTED || (status == 0 && !u.is_complete))
        return complain_text(EXIT_REFUSED,
                             "%s: the cluster has no sums yet; it counts its files in the "
                             "background after: cairn upgrade finish",
                             path);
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

static int run_du(const struct arguments *a)
{
    struct listing l = {.list = a->is_json ? json_array() : NULL};
    int code = places_each(a, 0, du_each, &l);
    if (l.list)
        json_print(l.list);
    return code;
}

const struct command command_du = {
    .name = "du",
    .run = run_du,
    .usage = "PATH... [-o json]",
    .summary = "show the size and the number of files below a directory, at once",
    .examples = "cairn du /mnt/cairn/home/*\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
