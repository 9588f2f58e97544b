/* Collects the directories of a dump, and finds their paths; see directories.h. */
#include "admin/report/directories.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "admin/requests/admin.h"

#include "common/base/banned.h"

struct directory *directories_get(struct directories *all, uint64_t inode)
{
    struct directory *d = map_get(&all->by_inode, inode);
    if (!d) {
        d = xcalloc(1, sizeof *d);
        d->inode = inode;
        (void)map_put(&all->by_inode, inode, d);
    }
    return d;
}

static char *copy_of(struct slice text)
{
    char *copy = xcalloc(text.size + 1, 1);
    return text.size > 0 ? memcpy(copy, text.data, text.size) : copy;
}

static int take_piece(void *arg, const struct msg_meta_dump_r *piece, struct err_text *why)
{
    struct rec_dump_name name;
    struct rec_dump_inode inode;
    (void)why;
    for (struct slice at = piece->names.raw; rec_dump_name_next(&at, &name);)
        if (name.type == INODE_DIRECTORY) {
            struct directory *d = directories_get(arg, name.inode);
            free(d->name);
            d->name = copy_of(name.name);
            d->parent = name.parent;
        }
    for (struct slice at = piece->inodes.raw; rec_dump_inode_next(&at, &inode);)
        if (S_ISDIR(inode.mode)) {
            struct directory *d = directories_get(arg, inode.number);
            d->layout = inode.layout;
            d->trash_setting = inode.trash_setting;
        }
    return 0;
}

static int fetch_cold_rules(struct blocking_client *b, struct directories *all,
                            struct err_text *why)
{
    struct bytes out = {0};
    struct msg_cold_rules_r r = {.rules.count = 1}; /* an empty page ends the list */
    struct rec_cold_rule_info rule = {.dir = 0};
    int status = 0;
    while (status == 0 && r.rules.count > 0) {
        bytes_clear(&out);
        status = admin_ask(b, MESSAGE(cold_rules, .after = rule.dir), MSG_cold_rules_r, &out, why);
        if (status == 0)
            status = decode_cold_rules_r(bytes_slice(&out), &r);
        while (status == 0 && rec_cold_rule_info_next(&r.rules.raw, &rule))
            directories_get(all, rule.dir)->cold = rule;
    }
    bytes_release(&out);
    return status;
}

int directories_fetch(struct blocking_client *b, struct directories *all, struct err_text *why)
{
    int status = fetch_cold_rules(b, all, why);
    return status != 0 ? status : admin_dump(b, false, take_piece, all, why);
}

void directories_release(struct directories *all)
{
    MAP_EACH(e, &all->by_inode) {
        struct directory *d = e->value;
        free(d->name);
        free(d->path);
    }
    map_release_and_free(&all->by_inode);
}

/* ---- paths ---- */

/* Builds the path backwards, from the directory up to the root. Leaves it NULL if the directory
 * has been removed, or if the path exceeds PATH_MAX. */
static void find_path(struct directories *all, struct directory *d)
{
    char path[PATH_MAX];
    size_t at = sizeof path;
    for (const struct directory *up = d; up->inode != ROOT_INODE;) {
        size_t size = up->name ? strlen(up->name) : 0;
        if (size == 0 || size + 2 > at) {
            all->left_out += size > 0;
            return;
        }
        at -= size;
        memcpy(path + at, up->name, size);
        path[--at] = '/';
        up = map_get(&all->by_inode, up->parent);
        if (!up)
            return;
    }
    d->path = copy_of(at < sizeof path ? slice_of(path + at, sizeof path - at) : slice_str("/"));
}

bool directories_has_own_layout(const struct directories *all, const struct directory *d)
{
    const struct directory *parent = map_get(&all->by_inode, d->parent);
    return d->layout != 0 && (!parent || parent->layout != d->layout);
}

static int compare_paths(const void *a, const void *b)
{
    return strcmp((*(struct directory *const *)a)->path, (*(struct directory *const *)b)->path);
}

struct directory **directories_with_settings(struct directories *all, size_t *ret_count)
{
    size_t count = 0;
    struct directory **chosen = xcalloc(all->by_inode.count + 1, sizeof(struct directory *));
    MAP_EACH(e, &all->by_inode) {
        struct directory *d = e->value;
        if (d->is_named || d->cold.dir != 0 || d->trash_setting != TRASH_INHERIT ||
            directories_has_own_layout(all, d))
            find_path(all, d);
        if (d->path)
            chosen[count++] = d;
    }
    qsort(chosen, count, sizeof(struct directory *), compare_paths);
    *ret_count = count;
    return chosen;
}
