/* cairn storage get: the storage policy of files and directories, and where their data is. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/path.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/storage.h"

struct tree {
    char *path; /* owned */
    struct cold_totals totals;
};

struct view {
    struct text_table table;
    json_t *list;       /* NULL: the table */
    struct bytes notes; /* lines about what is cold, for below the table */
    bool is_recursive;
    struct bytes trees; /* struct tree, for below the notes */
};

/* Finds the highest ancestor from which the layout can be inherited: all names from it down to
 * `path` have the same one. */
static int find_origin(struct blocking_client *b, const char *path, uint8_t layout,
                       char ret_origin[PATH_MAX])
{
    struct wire_attr attr = {.layout = 0};
    int status = blocking_getattr(b, caller_self(), ROOT_INODE, &attr);
    size_t at = 0, origin = attr.layout == layout ? 0 : SIZE_MAX;
    while (status == 0) {
        at += strspn(path + at, "/");
        size_t size = strcspn(path + at, "/");
        if (size == 0)
            break;
        status = blocking_lookup(b, caller_self(), attr.inode, slice_of(path + at, size), &attr);
        at += size;
        if (attr.layout != layout)
            origin = SIZE_MAX;
        else if (origin == SIZE_MAX)
            origin = at;
    }
    if (origin == SIZE_MAX)
        origin = at;
    (void)snprintf(ret_origin, PATH_MAX, "%.*s", origin ? (int)origin : 1, origin ? path : "/");
    return status;
}

int storage_fetch_places(struct blocking_client *b, const struct wire_attr *attr,
                         struct client_places *ret)
{
    struct client_opened opened;
    *ret = (struct client_places){.layout = attr->layout};
    if (!S_ISREG(attr->mode))
        return 0;
    int status = blocking_open(b, caller_self(), attr->inode, OPEN_READ, &opened);
    if (status != 0)
        return status;
    status = blocking_places(b, opened.handle, ret);
    (void)blocking_release(b, opened.handle);
    return status;
}

static void add_table(struct view *v, const char *path, const char *origin,
                      const struct client_places *p)
{
    char copies[TEXT_SIZE], now[TEXT_SIZE] = "-", servers[TABLE_CELL_MAX] = "-";
    size_t used = 0;
    uint8_t disk_class = layout_class(p->layout);
    (void)snprintf(copies, sizeof copies, "%u%s%s", layout_copies(p->layout),
                   disk_class ? " on " : "", disk_class ? disk_class_name(disk_class) : "");
    if (p->chunk_count > p->cold_count)
        (void)snprintf(now, sizeof now, "%u of %u", p->copies_now, layout_copies(p->layout));
    for (unsigned i = 0; i < p->server_count && used < sizeof servers; i++)
        used += (size_t)snprintf(servers + used, sizeof servers - used, "%s%s", i ? " " : "",
                                 p->servers[i]);
    text_table_row(&v->table, (const char *const[]){path, copies, origin, now, servers});
}

static void add_json(struct view *v, const char *path, const char *origin,
                     const struct client_places *p)
{
    json_t *servers = json_array();
    for (unsigned i = 0; i < p->server_count; i++)
        (void)json_array_append_new(servers, json_of_text(p->servers[i]));
    json_t *row =
        json_pack("{s:o s:i s:s s:o s:o s:i s:o}", "path", json_of_text(path), "replicas",
                  layout_copies(p->layout), "disks", disk_class_name(layout_class(p->layout)),
                  "from", json_of_text(origin), "replicas_now",
                  p->chunk_count > p->cold_count ? json_integer(p->copies_now) : json_null(),
                  "chunks", (int)p->chunk_count, "servers", servers);
    (void)json_array_append_new(v->list, row);
}

/* How many more disks a file with cold chunks may lose. Its weakest chunk may be a warm one. */
static int spare_of(const struct client_places *p)
{
    int warm = (int)p->copies_now - 1;
    return p->chunk_count > p->cold_count && warm < p->cold_spare ? warm : p->cold_spare;
}

/* Call it after add_json or add_table. */
static void add_cold(struct view *v, const char *path, const struct msg_cold_rule_r *rule,
                     const struct client_places *p)
{
    char text[COLD_RULE_TEXT_SIZE], cold[192] = "", line[PATH_MAX + 384];
    json_t *row = v->list ? json_array_get(v->list, json_array_size(v->list) - 1) : NULL;
    if (rule->layout == 0 && p->cold_count == 0)
        return;
    if (row) {
        (void)json_object_set_new(row, "cold_rule", json_string(cold_rule_text(rule, text)));
        (void)json_object_set_new(row, "cold_chunks", json_integer(p->cold_count));
        (void)json_object_set_new(row, "cold_spare",
                                  p->cold_count ? json_integer(spare_of(p)) : json_null());
        return;
    }
    char spare[64] = "but too few disks are up to read the file";
    if (spare_of(p) >= 0)
        (void)snprintf(spare, sizeof spare, "and the file survives the loss of %d %s", spare_of(p),
                       text_plural(spare_of(p), "disk", "disks"));
    if (p->cold_count > 0)
        (void)snprintf(cold, sizeof cold, "%u of %u chunks are cold, %s, %s; ", p->cold_count,
                       p->chunk_count, layout_text(p->cold_layout).text, spare);
    (void)snprintf(line, sizeof line, "%s: %scold rule %s", path, cold, cold_rule_text(rule, text));
    bytes_append(&v->notes, line, strlen(line) + 1);
}

/* Likewise. */
static int add_tree(struct view *v, struct blocking_client *b, const char *path,
                    const struct wire_attr *attr)
{
    struct tree t;
    if (inode_is_snapped(attr->inode))
        return complain_text(EXIT_USAGE, "%s is in a snapshot, and -r examines only live files",
                             path);
    int code = cold_examine_tree(b, path, attr, &t.totals);
    if (code != EXIT_GOOD && code != EXIT_PARTIAL)
        return code;
    if (v->list) {
        (void)json_object_set_new(json_array_get(v->list, json_array_size(v->list) - 1), "states",
                                  cold_totals_json(&t.totals));
        return code;
    }
    t.path = xstrdup(path);
    bytes_append(&v->trees, &t, sizeof t);
    return code;
}

static int get_each(void *arg, struct blocking_client *b, const char *path)
{
    struct view *v = arg;
    struct wire_attr attr;
    char origin[PATH_MAX];
    struct client_places *p = xmalloc(sizeof *p);
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status == 0)
        status = storage_fetch_places(b, &attr, p);
    if (status == 0)
        status = find_origin(b, path, attr.layout, origin);
    if (status == 0 && v->list)
        add_json(v, path, origin, p);
    else if (status == 0)
        add_table(v, path, origin, p);
    if (status == 0) {
        struct msg_cold_rule_r rule = storage_fetch_rule(b, attr.inode);
        add_cold(v, path, &rule, p);
    }
    free(p);
    if (status != 0)
        return complain(status, "%s", path);
    return v->is_recursive ? add_tree(v, b, path, &attr) : EXIT_GOOD;
}

/* ---- get through a mount, which tells only the layout ---- */

static int get_in_mount(struct view *v, const char *word)
{
    char origin[PATH_MAX];
    struct client_places *p = xcalloc(1, sizeof *p);
    p->layout = realpath(word, origin) ? storage_layout_in_mount(origin) : 0;
    int code = p->layout ? EXIT_GOOD : complain(err_from_errno(errno), "%s", word);
    for (char *slash; p->layout && (slash = strrchr(origin, '/'));) {
        *slash = '\0';
        if (storage_layout_in_mount(origin) != p->layout) {
            *slash = '/';
            break;
        }
    }
    if (p->layout && v->list)
        (void)json_array_append_new(v->list,
                                    json_pack("{s:o s:i s:s s:o}", "path", json_of_text(word),
                                              "replicas", layout_copies(p->layout), "disks",
                                              disk_class_name(layout_class(p->layout)), "from",
                                              json_of_text(origin)));
    else if (p->layout)
        add_table(v, word, origin, p);
    free(p);
    return code;
}

static int run_storage_get(const struct arguments *a)
{
    struct view v = {.is_recursive = option_given(a, "recursive")};
    bool json = a->is_json;
    bool is_keyless = storage_lacks_key(a->words[0]);
    if (is_keyless && v.is_recursive)
        return complain_text(EXIT_NOT_ALLOWED,
                             "-r needs this host's key, so run the command with sudo");
    v.list = json ? json_array() : NULL;
    text_table_init(&v.table, is_keyless ? 3 : 5);
    text_table_row(&v.table,
                   (const char *const[]){"PATH", "REPLICAS", "FROM", "IN-SYNC", "SERVERS"});
    int code = is_keyless ? EXIT_GOOD : places_each(a, 0, get_each, &v);
    for (unsigned i = 0; is_keyless && i < a->word_count; i++) {
        int its = get_in_mount(&v, a->words[i]);
        code = its ? its : code;
    }
    if (json) {
        (void)json_dumpf(v.list, stdout, 0);
        (void)putchar('\n');
        json_decref(v.list);
    } else if (v.table.rows > 1) {
        text_table_print(&v.table);
    }
    for (size_t at = 0; at < v.notes.size; at += strlen((char *)v.notes.data + at) + 1)
        text_print_line(stdout, "%s", (char *)v.notes.data + at);
    for (size_t at = 0; at < v.trees.size; at += sizeof(struct tree)) {
        struct tree *t = (void *)(v.trees.data + at);
        cold_totals_print(t->path, &t->totals);
        free(t->path);
    }
    bytes_release(&v.trees);
    bytes_release(&v.notes);
    text_table_release(&v.table);
    return code;
}

const struct command command_storage_get = {
    .name = "get",
    .run = run_storage_get,
    .usage = "PATH... [-r] [-o json]",
    .summary = "show the storage policy of a path, and the servers that hold its data",
    .examples = "cairn storage get /mnt/cairn/db/a.bin\n"
                "sudo cairn storage get -r /mnt/cairn/archive\n"
                "cairn file locate /mnt/cairn/db/a.bin    # also finds lost blocks\n",
    .words_min = 1,
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"recursive", 'r', OPTION_SWITCH, NULL,
                 "also show how much of the tree is erasure-coded, and why the rest is not"}},
};
