/* Finds the shards in which an unflushed snapshot has chunks (shard_walk.h).
 *
 * A snapshot is reported as taken once its data is on the disks. Usually the leader just waits
 * until all shards have flushed. But a shard that is down cannot flush, and must hold up only the
 * snapshots that have a chunk in it (F23). No index leads from a snapshot to its shards, so this
 * file reads the snapshot's tree.
 *
 * A tree may be huge, so the walk is depth first with a stack of its own, and stops after any step.
 * A step pops one position, and reads one directory entry or one chunk slot. It then pushes the
 * position after that one, and for a directory entry also the start of the child. So the stack is
 * only as deep as the tree.
 *
 * The walk can continue many log entries later, because it reads the rows as of the snapshot, and
 * those never change.
 *
 * Invariant: when shard_walk_on returns true, `shards` has every shard in which the snapshot has an
 * unsealed chunk. */
#include "metaserver/fs/snapshots/shard_walk.h"

#include "common/base/check.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/places/cold.h"

#include "common/base/banned.h"

/* Where to go on in an inode: `next` is the cookie of a directory entry, or the index of a
 * chunk. */
struct position {
    uint64_t inode, next;
};

void shard_walk_release(struct shard_walk *w)
{
    bytes_release(&w->todo);
    map_release(&w->shards);
    *w = (struct shard_walk){.snapshot = 0};
}

bool shard_walk_has(const struct shard_walk *w, unsigned layout, uint32_t shard)
{
    return map_get(&w->shards, (uint64_t)layout << 32 | shard) != NULL;
}

static void push(struct shard_walk *w, uint64_t inode, uint64_t next)
{
    bytes_append(&w->todo, &(struct position){inode, next}, sizeof(struct position));
}

/* One step in a directory. A seek in a snapshot also yields names that the snapshot does not have,
 * and each costs a step. A snapshot does not reach into other exports. */
static int next_entry(struct shard_walk *w, struct fs_view *v, struct position at)
{
    struct slice key, value;
    struct dentry d;
    int status = row_seek_of(v, TABLE_NAMES, at.inode, at.next, &key, &value);
    if (status != 0)
        return status;
    push(w, at.inode, key_u64(key, 9) + 1);
    if (!row_is_absent(v, value) && (status = dentry_unpack(key, value, &d)) == 0 &&
        export_of(d.inode) == export_of(at.inode))
        push(w, d.inode, 0);
    return status;
}

/* The slot of chunk 0 is in the inode. A shared chunk lies in the shard of the file that made
 * it. A sealed chunk is flushed already, and may have left that shard. */
static int next_chunk(struct shard_walk *w, const struct fs *fs, struct fs_view *v,
                      const struct inode *i, uint32_t index)
{
    struct rec_chunk_slot slot = i->first;
    int status = index > 0 ? slot_seek(v, i->number, index, &slot) : 0;
    if (status != 0 || chunk_part(i, slot.index) == 0)
        return status;
    struct chunk_id id = slot_chunk(i->number, &slot);
    uint32_t shard = ring_shard_of_chunk(id.inode, slot.index, fs->state.shard_count);
    if (slot.generation != 0 && !chunk_is_sealed(v, &id))
        (void)map_put(&w->shards, (uint64_t)i->layout << 32 | shard, w);
    if (i->size > (slot.index + UINT64_C(1)) * CHUNK_SIZE)
        push(w, i->number, slot.index + 1);
    return 0;
}

static int step(struct shard_walk *w, const struct fs *fs, struct fs_view *v)
{
    struct position at;
    struct inode i;
    CHECK(w->todo.size >= sizeof at && w->snapshot != 0);
    w->todo.size -= sizeof at;
    memcpy(&at, w->todo.data + w->todo.size, sizeof at);
    v->as_of = w->snapshot;
    int status = inode_get(v, at.inode, &i);
    if (status == 0 && S_ISDIR(i.mode))
        status = next_entry(w, v, at);
    else if (status == 0 && S_ISREG(i.mode))
        status = next_chunk(w, fs, v, &i, (uint32_t)at.next);
    view_leave(v);
    return status == -ERR_NO_ENTRY ? 0 : status;
}

bool shard_walk_on(struct shard_walk *w, const struct fs *fs, struct fs_view *v,
                   const struct fs_snapshot *s, unsigned rows)
{
    int status = 0;
    if (w->snapshot != s->number) {
        shard_walk_release(w);
        w->snapshot = s->number;
        push(w, s->dir, 0);
    }
    for (; status == 0 && rows > 0 && w->todo.size > 0; rows--)
        status = step(w, fs, v);
    if (status != 0)
        shard_walk_release(w);
    return status == 0 && w->todo.size == 0;
}
