/* Fetches the entries of the trash, chooses those that a command asks for, and builds their
 * paths (listing.h).
 *
 * The *top* is the existing directory through which the trash is asked, and top->rest is the
 * wanted path below it. The leader filters by the first name of that path; `choose` checks the
 * remainder.
 *
 * An entry has only its own name and the inode of its directory. So paths are built by walking
 * up through `dirs`, which maps the inode of a directory to its parent and name. It has the
 * removed directories of the listing, and fetch_node asks the leader for any other. */
#include "tools/trash/listing.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* A directory on the way to entries. */
struct node {
    uint64_t parent;
    struct trash_item *item; /* NULL: it is not in the listing */
    char name[];
};

static struct slice first_name(const struct trash_top *top)
{
    return slice_of(top->rest, strcspn(top->rest, "/"));
}

/* ---- paths ---- */

static struct node *add_node(struct trash_listing *l, uint64_t dir, uint64_t parent,
                             struct slice name)
{
    struct node *n = xcalloc(1, sizeof *n + name.size + 1);
    n->parent = parent;
    memcpy(n->name, name.data, name.size);
    free(map_put(&l->dirs, dir, n));
    return n;
}

/* Asks the leader for the parent and the name of a directory. After an error the directory
 * appears as "?" directly below the top. */
static const struct node *fetch_node(struct trash_listing *l, uint64_t dir)
{
    struct msg_trash_dir_r r = {.cookie = 0};
    struct bytes out = {0};
    int status;
    do {
        status = trash_ask(
            l->top, MESSAGE(trash_dir, .top = l->top->inode, .dir = dir, .cookie = r.cookie), &out);
        if (status == 0)
            status = decode_trash_dir_r(bytes_slice(&out), &r);
    } while (status == 0 && r.cookie != 0);
    if (status != 0)
        r = (struct msg_trash_dir_r){.parent = l->top_inode};
    else if (r.parent == l->top_inode && l->top->rest[0])
        r.name = first_name(l->top);
    const struct node *n = add_node(l, dir, r.parent, r.name.size ? r.name : slice_str("?"));
    bytes_release(&out);
    return n;
}

/* Puts the path of `dir` into l->path. The walk up is limited, because directories may move
 * between two requests, and so seem to form a ring. */
static void set_dir_path(struct trash_listing *l, uint64_t dir)
{
    const struct node **way = NULL;
    size_t count = 0;
    for (uint64_t at = dir; at != l->top_inode && count <= l->dirs.count; count++) {
        const struct node *n = map_get(&l->dirs, at);
        way = xrealloc(way, (count / 64 + 1) * 64 * sizeof(const struct node *));
        way[count] = n ? n : fetch_node(l, at);
        at = way[count]->parent;
    }
    bytes_clear(&l->path);
    while (count-- > 0) {
        bytes_append(&l->path, "/", 1);
        bytes_append(&l->path, way[count]->name, strlen(way[count]->name));
    }
    l->path_dir = dir;
    l->path_size = l->path.size;
    free(way);
}

const char *trash_listing_path(struct trash_listing *l, const struct trash_item *item)
{
    if (l->path_dir != item->entry.dir)
        set_dir_path(l, item->entry.dir);
    l->path.size = l->path_size;
    bytes_append(&l->path, "/", 1);
    bytes_append(&l->path, item->entry.name.data, item->entry.name.size);
    bytes_append(&l->path, "", 1);
    return (const char *)l->path.data;
}

/* ---- fetching ---- */

const char *trash_removal_id(const struct trash_removal *removal, char ret_text[REMOVAL_ID_SIZE])
{
    if (removal->id == 0)
        (void)snprintf(ret_text, REMOVAL_ID_SIZE, "u%u", removal->uid);
    else
        (void)snprintf(ret_text, REMOVAL_ID_SIZE, "r%010llx",
                       (unsigned long long)(removal->id & 0xffffffffffu));
    return ret_text;
}

static void keep_text(char *ret_text, size_t size, struct slice text)
{
    if (text.size > 0)
        (void)snprintf(ret_text, size, "%.*s", (int)text.size, (const char *)text.data);
}

static struct trash_removal *removal_of(struct trash_listing *l, const struct rec_trash_entry *e)
{
    const uint64_t key[] = {e->removal, e->removed_by};
    struct trash_removal *r = map_get_bytes(&l->removals, slice_of(key, sizeof key));
    if (!r) {
        r = xcalloc(1, sizeof *r);
        r->id = e->removal;
        r->uid = e->removed_by;
        r->names = e->names;
        keep_text(r->program, sizeof r->program, e->program);
        keep_text(r->host, sizeof r->host, e->host);
        (void)map_put_bytes(&l->removals, slice_of(key, sizeof key), r);
    }
    r->gone = e->gone > r->gone ? e->gone : r->gone;
    return r;
}

static void add_item(struct trash_listing *l, struct rec_trash_entry entry)
{
    if (l->count == l->capacity) {
        l->capacity = l->capacity * 2 + 64;
        l->items = xrealloc(l->items, l->capacity * sizeof *l->items);
    }
    entry.name.data = memcpy(xcalloc(1, entry.name.size + 1), entry.name.data, entry.name.size);
    l->items[l->count++] = (struct trash_item){.entry = entry, .removal = removal_of(l, &entry)};
}

static int fetch_items(struct trash_listing *l, int64_t since_ns)
{
    struct msg_trash_list ask = {
        .top = l->top->inode, .name = first_name(l->top), .since_ns = since_ns};
    struct msg_trash_list_r r = {.last = 0};
    struct rec_trash_entry entry;
    struct bytes out = {0};
    int status;
    do {
        ask.after = r.last;
        status = trash_ask(l->top, MESSAGE_OF(trash_list, &ask), &out);
        if (status == 0)
            status = decode_trash_list_r(bytes_slice(&out), &r);
        while (status == 0 && rec_trash_entry_next(&r.entries.raw, &entry))
            add_item(l, entry);
    } while (status == 0 && r.last != 0);
    l->top_inode = r.top;
    l->is_off = r.is_off != 0;
    bytes_release(&out);
    return status;
}

/* True if the item is at top->rest, or below it. The leader has already compared the first name. */
static bool is_within_wanted_path(struct trash_listing *l, const struct trash_item *item)
{
    size_t size = strlen(l->top->rest);
    if (!strchr(l->top->rest, '/'))
        return true;
    const char *path = trash_listing_path(l, item) + 1;
    return strncmp(path, l->top->rest, size) == 0 && (path[size] == '\0' || path[size] == '/');
}

static bool is_of(const struct trash_item *item, const char *removal)
{
    char id[REMOVAL_ID_SIZE];
    return !removal || strcmp(trash_removal_id(item->removal, id), removal) == 0;
}

/* Sets `above` and `is_chosen` of each item. It takes the newest first, so a directory is judged
 * before its contents, which are chosen with it. */
static void choose(struct trash_listing *l, const struct trash_filter *filter)
{
    for (size_t i = l->count; i-- > 0;) {
        struct trash_item *item = &l->items[i];
        const struct rec_trash_entry *e = &item->entry;
        const struct node *dir = map_get(&l->dirs, e->dir);
        item->above = dir ? dir->item : NULL;
        if (S_ISDIR(e->mode))
            add_node(l, e->inode, e->dir, e->name)->item = item;
        item->is_chosen =
            (item->above && item->above->is_chosen) ||
            ((filter->row == 0 || filter->row == e->row) && is_within_wanted_path(l, item));
        item->is_chosen = item->is_chosen && is_of(item, filter->removal);
        l->chosen_count += item->is_chosen;
    }
}

int trash_listing_fetch(struct trash_listing *l, const struct trash_top *top,
                        const struct trash_filter *filter)
{
    *l = (struct trash_listing){.top = top};
    map_init(&l->dirs, random_u64());
    map_init(&l->removals, random_u64());
    int status = fetch_items(l, filter->since_ns);
    if (status == 0)
        choose(l, filter);
    return status;
}

void trash_listing_release(struct trash_listing *l)
{
    map_release_and_free(&l->dirs);
    map_release_and_free(&l->removals);
    for (size_t i = 0; i < l->count; i++)
        free((void *)(uintptr_t)l->items[i].entry.name.data);
    free(l->items);
    bytes_release(&l->path);
}
