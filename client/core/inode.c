/* The table of inodes: their life, their unreported errors, and their invariants. An inode exists
 * while it has a *part*: a file in use, a delegation, or an error.
 *
 * An error stays until an fsync takes it. When INODES_ERRORS_MAX inodes have one, further errors
 * become *loss bits*, which need little memory and are reported as -ERR_IO. keep_inode copies an
 * inode to the ledger, for a successor. */
#include "client/core/inode.h"

#include "client/core/kept.h"
#include "client/core/loss_bits.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

void client_inodes_init(struct client *c)
{
    map_init(&c->inodes.table, prng_next(&c->prng));
    list_init(&c->inodes.files);
    list_init(&c->inodes.tails);
    loss_bits_init(c);
}

void client_inodes_release(struct client *c)
{
    MAP_EACH(e, &c->inodes.table) {
        struct client_inode *inode = e->value;
        inode->error = 0;
        client_inode_tidy(c, inode);
    }
    CHECK(c->inodes.table.count == 0);
    map_release(&c->inodes.table);
    loss_bits_release(c);
}

struct client_inode *client_inode_find(const struct client *c, uint64_t number)
{
    return map_get(&c->inodes.table, number);
}

struct client_inode *client_inode_get(struct client *c, uint64_t number)
{
    struct client_inode *inode = client_inode_find(c, number);
    if (inode)
        return inode;
    inode = xcalloc(1, sizeof *inode);
    inode->number = number;
    (void)map_put(&c->inodes.table, number, inode);
    return inode;
}

static bool has_part(const struct client_inode *inode)
{
    return inode->file || inode->deleg || inode->error != 0;
}

void client_inode_tidy(struct client *c, struct client_inode *inode)
{
    uint64_t number = inode->number;
    if (!has_part(inode)) {
        CHECK(inode->map.state == CHUNK_MAP_UNKNOWN);
        CHECK(map_remove(&c->inodes.table, number) == inode);
        free(inode);
    }
    keep_inode(c, number);
}

/* ---- errors ---- */

void client_inode_keep_error(struct client *c, uint64_t number, int status)
{
    CHECK(status < 0);
    if (c->inodes.error_count >= INODES_ERRORS_MAX) {
        loss_bits_lose(c, number);
        return;
    }
    struct client_inode *inode = client_inode_get(c, number);
    c->inodes.error_count += inode->error == 0;
    inode->error = status;
}

int client_inode_error(const struct client *c, uint64_t number)
{
    const struct client_inode *inode = client_inode_find(c, number);
    if (inode && inode->error != 0)
        return inode->error;
    return loss_bits_is_lost(c, number) ? -ERR_IO : 0;
}

int client_inode_take_error(struct client_file *f)
{
    int error = client_inode_error(f->c, f->inode);
    (void)loss_bits_take(f->c, f->inode);
    f->c->inodes.error_count -= f->owner->error != 0;
    f->owner->error = 0;
    if (error != 0)
        keep_inode(f->c, f->inode);
    return error;
}

int client_inodes_any_error(const struct client *c)
{
    MAP_EACH(e, &c->inodes.table) {
        const struct client_inode *inode = e->value;
        if (inode->error != 0)
            return inode->error;
    }
    return 0;
}

/* ---- invariants ---- */

static void check_inode(const struct client_inode *inode)
{
    const struct client_file *f = inode->file;
    const struct chunk_map *map = &inode->map;
    CHECK(has_part(inode));
    if (f) {
        CHECK_OBJ(f, CLIENT_FILE_MAGIC);
        CHECK(f->references > 0 && f->owner == inode && f->inode == inode->number);
        CHECK(!list_empty(&f->node));
        CHECK(chunk_map_is_loaded(map) || (list_empty(&f->handles) && !f->dirty));
    }
    chunk_map_assert(map);
    CHECK(map->state != CHUNK_MAP_LOADED || f);
    CHECK(map->state != CHUNK_MAP_PARKED || inode->deleg);
    CHECK(!inode->tail || inode->deleg);
    CHECK(map->state != CHUNK_MAP_UNKNOWN || !map->slots);
}

static size_t length_of(const struct list *list)
{
    size_t length = 0;
    LIST_EACH(node, list)
        length++;
    return length;
}

void client_inodes_assert(const struct client *c)
{
    const struct client_inodes *all = &c->inodes;
    size_t files = 0, delegs = 0, errors = 0;
    MAP_EACH(e, &all->table) {
        const struct client_inode *inode = e->value;
        CHECK(inode->number == e->key);
        check_inode(inode);
        files += inode->file != NULL;
        delegs += inode->deleg != NULL;
        errors += inode->error != 0;
    }
    CHECK(files == all->file_count && files == length_of(&all->files));
    CHECK(delegs == all->deleg_count);
    CHECK(errors == all->error_count);
    CHECK(errors <= INODES_ERRORS_MAX);
}
