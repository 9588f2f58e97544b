/* Keeps and drops the tails of files. */
#include "client/core/tail.h"

#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static size_t bytes_of(const struct tail *t)
{
    return sizeof *t + sizeof *t->buf + (size_t)(t->end - t->offset);
}

static void drop(struct client *c, struct tail *take_tail)
{
    if (!take_tail)
        return;
    c->inodes.tail_bytes -= bytes_of(take_tail);
    take_tail->owner->tail = NULL;
    list_remove(&take_tail->node);
    buf_unref(take_tail->buf);
    free(take_tail);
}

void tail_drop(struct client *c, uint64_t inode)
{
    const struct client_inode *owner = client_inode_find(c, inode);
    drop(c, owner ? owner->tail : NULL);
}

/* The kernel has dropped the file's pages, and the tail stands for one of them. */
void client_pages_dropped(struct client *c, uint64_t inode)
{
    tail_drop(c, inode);
}

/* Builds the tail after a write: the partial block in which the write ends. If the write begins
 * inside that block, the `kept` bytes before it come from the old tail. Returns NULL if the old
 * tail lacks them, or if the write ends at a block boundary. */
static struct tail *make(struct client_inode *owner, uint64_t offset, struct slice data)
{
    const struct tail *old = owner->tail;
    uint64_t end = offset + data.size, block = end - end % BLOCK_SIZE;
    size_t kept = offset > block ? (size_t)(offset - block) : 0, size = (size_t)(end - block);
    if (size == 0 || (kept > 0 && (!old || old->offset != block || old->end < offset)))
        return NULL;
    struct tail *t = xmalloc(sizeof *t);
    *t = (struct tail){.owner = owner, .offset = block, .end = end, .buf = buf_create(size)};
    if (kept > 0)
        memcpy(t->buf->data, old->buf->data, kept);
    memcpy(t->buf->data + kept, data.data + data.size - (size - kept), size - kept);
    return t;
}

/* Replaces the file's tail, and drops the oldest tails if all together are too large. `take_t` may
 * be NULL. */
static void replace(struct client_file *f, struct tail *take_t)
{
    struct client_inodes *all = &f->c->inodes;
    struct client_inode *owner = f->owner;
    drop(f->c, owner->tail);
    if (!take_t)
        return;
    owner->tail = take_t;
    list_append(&all->tails, &take_t->node);
    all->tail_bytes += bytes_of(take_t);
    LIST_EACH_OF(struct tail, oldest, &all->tails, node) {
        if (all->tail_bytes <= f->c->read_ahead_bytes)
            break;
        drop(f->c, oldest);
    }
}

/* A write that ends before the tail leaves it alone. A write that reaches the end of the file makes
 * a new tail. Any other write drops the tail. */
void tail_write(struct client_file *f, uint64_t size, uint64_t offset, struct slice data)
{
    struct client_inode *owner = f->owner;
    uint64_t end = offset + data.size;
    if (owner->deleg && !(owner->tail && end <= owner->tail->offset))
        replace(f, end >= size ? make(owner, offset, data) : NULL);
}

void tail_fetched(struct client_file *f, struct slice data)
{
    struct tail *t = xmalloc(sizeof *t);
    CHECK(f->owner->deleg);
    *t = (struct tail){
        .owner = f->owner, .end = data.size, .buf = buf_create(data.size), .is_fetched = true};
    memcpy(t->buf->data, data.data, data.size);
    replace(f, t);
}

bool tail_is_fetched(const struct client *c, uint64_t inode)
{
    const struct client_inode *owner = client_inode_find(c, inode);
    return owner && owner->tail && owner->tail->is_fetched;
}
