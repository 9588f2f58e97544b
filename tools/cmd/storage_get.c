/* cairn storage get: the storage policy of files and directories, and where their data is. Without
 * a key it asks the mount, which tells only the replicas and the class. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "admin/text/json.h"
#include "admin/requests/path.h"
#include "tools/cli/scratch.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/storage.h"

struct tree {
    const char *path;
    struct cold_totals totals;
};

/* The output. It is collected first, because the widths of the table depend on all paths. */
struct view {
    bool is_recursive, is_keyless;
    json_t *list; /* NULL: text, in the fields below */
    struct text_table *table;
    const char **notes; /* lines about what is cold, for below the table */
    struct tree *trees; /* of -r, for below the notes */
    unsigned note_count, tree_count;
};

/* Finds the highest ancestor from which the layout can be inherited: all names from it down to
 * `path` have the same one. */
static int find_origin(struct blocking_client *b, const char *path, uint8_t layout,
                       const char **ret_origin)
{
    struct wire_attr attr = {.layout = 0};
    int status = blocking_getattr(b, caller_self(), ROOT_INODE, &attr);
    /* The length of the origin's path, or SIZE_MAX while the layout differs. */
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
    *ret_origin = origin == 0 ? "/" : fmt("%.*s", (int)origin, path);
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

static void add_row(struct view *v, const char *path, const char *origin,
                    const struct client_places *p)
{
    unsigned copies = layout_copies(p->layout);
    uint8_t disk_class = layout_class(p->layout);
    bool has_replicas = p->chunk_count > p->cold_count;
    char servers[TABLE_CELL_MAX] = "-";
    size_t used = 0;
    for (unsigned i = 0; i < p->server_count && used < sizeof servers; i++)
        used += (size_t)snprintf(servers + used, sizeof servers - used, "%s%s", i ? " " : "",
                                 p->servers[i]);
    const char *on_class = disk_class ? fmt(" on %s", disk_class_name(disk_class)) : "";
    const char *in_sync = has_replicas ? fmt("%u of %u", p->copies_now, copies) : "-";
    TABLE_ROW(v->table, {"PATH", path}, {"REPLICAS", fmt("%u%s", copies, on_class)},
              {"FROM", origin}, {v->is_keyless ? NULL : "IN-SYNC", in_sync},
              {v->is_keyless ? NULL : "SERVERS", servers});
}

/* How many more disks a file with cold chunks may lose. Its weakest chunk may be a warm one. */
static int spare_of(const struct client_places *p)
{
    int warm = (int)p->copies_now - 1;
    return p->chunk_count > p->cold_count && warm < p->cold_spare ? warm : p->cold_spare;
}

static const char *cold_note(const char *path, const struct msg_cold_rule_r *rule,
                             const struct client_places *p)
{
    if (p->cold_count == 0)
        return fmt("%s: cold rule %s", path, cold_rule_text(rule));
    const char *verdict = "but too few disks are up to read the file";
    if (spare_of(p) >= 0)
        verdict = fmt("and the file survives the loss of %d %s", spare_of(p),
                      text_plural(spare_of(p), "disk", "disks"));
    return fmt("%s: %u of %u chunks are cold, %s, %s; cold rule %s", path, p->cold_count,
               p->chunk_count, layout_text(p->cold_layout).text, verdict, cold_rule_text(rule));
}

/* Appends an object with the fields that a mount can tell, too. The list owns the result. */
static json_t *add_object(struct view *v, const char *path, const char *origin, uint8_t layout)
{
    json_t *object = json_pack("{s:o s:i s:s s:o}", "path", json_of_text(path), "replicas",
                               layout_copies(layout), "disks",
                               disk_class_name(layout_class(layout)), "from", json_of_text(origin));
    (void)json_array_append_new(v->list, object);
    return object;
}

static void set_places_fields(json_t *object, const struct client_places *p)
{
    json_t *servers = json_array();
    for (unsigned i = 0; i < p->server_count; i++)
        (void)json_array_append_new(servers, json_of_text(p->servers[i]));
    (void)json_object_set_new(object, "replicas_now",
                              p->chunk_count > p->cold_count ? json_integer(p->copies_now)
                                                             : json_null());
    (void)json_object_set_new(object, "chunks", json_integer((int)p->chunk_count));
    (void)json_object_set_new(object, "servers", servers);
}

static void set_cold_fields(json_t *object, const struct msg_cold_rule_r *rule,
                            const struct client_places *p)
{
    (void)json_object_set_new(object, "cold_rule", json_string(cold_rule_text(rule)));
    (void)json_object_set_new(object, "cold_chunks", json_integer(p->cold_count));
    (void)json_object_set_new(object, "cold_spare",
                              p->cold_count ? json_integer(spare_of(p)) : json_null());
}

/* For -r. `object` is that of the path, or NULL for text. */
static int add_tree(struct view *v, json_t *object, struct blocking_client *b, const char *path,
                    const struct wire_attr *attr)
{
    struct cold_totals totals;
    if (inode_is_snapped(attr->inode))
        return complain_text(EXIT_USAGE, "%s is in a snapshot, and -r examines only live files",
                             path);
    int code = cold_examine_tree(b, path, attr, &totals);
    if (code != EXIT_GOOD && code != EXIT_PARTIAL)
        return code;
    if (object) {
        (void)json_object_set_new(object, "states", cold_totals_json(&totals));
        (void)json_object_set_new(object, "files_with_fewer_replicas",
                                  json_of_number(totals.weaker_files));
    } else {
        v->trees[v->tree_count++] = (struct tree){fmt("%s", path), totals};
    }
    return code;
}

static int get_each(void *arg, struct blocking_client *b, const char *path)
{
    struct view *v = arg;
    struct wire_attr attr;
    struct client_places places;
    const char *origin = NULL;
    int status = blocking_resolve(b, caller_self(), path, &attr);
    if (status == 0)
        status = storage_fetch_places(b, &attr, &places);
    if (status == 0)
        status = find_origin(b, path, attr.layout, &origin);
    if (status != 0)
        return complain(status, "%s", path);
    struct msg_cold_rule_r rule = storage_fetch_rule(b, attr.inode);
    bool is_cold = rule.layout != 0 || places.cold_count > 0;
    json_t *object = NULL;
    if (v->list) {
        object = add_object(v, path, origin, places.layout);
        set_places_fields(object, &places);
        if (is_cold)
            set_cold_fields(object, &rule, &places);
    } else {
        add_row(v, path, origin, &places);
        if (is_cold)
            v->notes[v->note_count++] = cold_note(path, &rule, &places);
    }
    return v->is_recursive ? add_tree(v, object, b, path, &attr) : EXIT_GOOD;
}

/* ---- get through a mount, which tells only the layout ---- */

static int get_in_mount(struct view *v, const char *word)
{
    char origin[PATH_MAX];
    uint8_t layout = realpath(word, origin) ? storage_layout_in_mount(origin) : 0;
    if (layout == 0)
        return complain(err_from_errno(errno), "%s", word);
    /* Goes up while the parent has the same layout. */
    for (char *slash; (slash = strrchr(origin, '/'));) {
        *slash = '\0';
        if (storage_layout_in_mount(origin) != layout) {
            *slash = '/';
            break;
        }
    }
    if (v->list)
        (void)add_object(v, word, origin, layout);
    else
        add_row(v, word, origin, &(struct client_places){.layout = layout});
    return EXIT_GOOD;
}

/* ---- the command ---- */

static void print_view(const struct view *v)
{
    if (v->list) {
        (void)json_dumpf(v->list, stdout, 0);
        (void)putchar('\n');
    }
    if (v->table->rows > 0)
        text_table_print(v->table);
    for (unsigned i = 0; i < v->note_count; i++)
        text_print_line(stdout, "%s", v->notes[i]);
    for (unsigned i = 0; i < v->tree_count; i++)
        cold_totals_print(v->trees[i].path, &v->trees[i].totals);
}

static int run_storage_get(const struct arguments *a)
{
    struct view v = {.is_recursive = option_given(a, "recursive"),
                     .is_keyless = storage_lacks_key(a->words[0]),
                     .table = scratch_table(NULL),
                     .notes = scratch(a->word_count * sizeof *v.notes),
                     .trees = scratch(a->word_count * sizeof *v.trees)};
    if (v.is_keyless && v.is_recursive)
        die(EXIT_NOT_ALLOWED, "-r needs this host's key, so run the command with sudo");
    v.list = a->is_json ? json_array() : NULL;
    int code = v.is_keyless ? EXIT_GOOD : places_each(a, 0, get_each, &v);
    for (unsigned i = 0; v.is_keyless && i < a->word_count; i++) {
        int path_code = get_in_mount(&v, a->words[i]);
        if (path_code != EXIT_GOOD)
            code = path_code;
    }
    print_view(&v);
    json_decref(v.list);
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
