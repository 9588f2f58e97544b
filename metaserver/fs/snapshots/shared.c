/* Counts the references to chunks that clones and snapshots share, and queues a chunk for deletion
 * when its last reference goes (F4). A reference is a chunk slot of a file, or a saved row
 * (history.c).
 *
 * Most chunks have one reference, the slot of the file that wrote them, and need no SHARED row. The
 * second reference creates the row. The row is removed when no reference is left, or only that of
 * the original file.
 *
 * A chunk that only saved rows refer to is *held*: removing snapshots would free its space. Its
 * bytes count for its `holder`, the newest snapshot that shows it. Each change of a row first
 * subtracts the old row from the totals, and then adds the new one.
 *
 * *Garbage* is a row in TABLE_DELETED, which makes the leader tell the targets to delete a
 * chunk. */
#include "metaserver/fs/snapshots/shared.h"

#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/base/banned.h"

enum { SHARED_SIZE = 37 };

static struct row_key key_of_shared(struct chunk_id id)
{
    return key_of_pair(TABLE_SHARED, id.inode, (uint64_t)id.index << 32 | id.generation);
}

int shared_unpack(struct slice value, struct shared *ret)
{
    const uint8_t *p = value.data;
    if (value.size != SHARED_SIZE || !layout_is_table(p[36]))
        return -ERR_CORRUPT;
    *ret = (struct shared){.slots = load_u64(p),
                           .saved = load_u64(p + 8),
                           .since = load_u64(p + 16),
                           .holder = load_u64(p + 24),
                           .blocks = load_u32(p + 32),
                           .layout = p[36]};
    return 0;
}

bool shared_get(struct fs_view *v, struct chunk_id id, struct shared *ret)
{
    struct slice value;
    int status = row_get(v, key_of_shared(id), &value);
    if (status == 0)
        status = shared_unpack(value, ret);
    view_fail(v, status);
    return status == 0;
}

/* Also returns true after a read error, so that an error never deletes a chunk. */
bool shared_exists(struct fs_view *v, struct chunk_id id)
{
    struct slice value;
    return row_get(v, key_of_shared(id), &value) != -ERR_NO_ENTRY;
}

bool shared_or_behind_cutoff(struct fs_view *v, struct chunk_id id)
{
    struct rec_chunk_slot slot;
    struct slice value;
    return shared_exists(v, id) ||
           (id.index != 0 && row_get(v, key_of_chunk(id.inode, id.index), &value) == 0 &&
            slot_unpack(value, &slot) == 0 && slot.origin == 0 && slot.generation == id.generation);
}

uint64_t shared_held_bytes(const struct shared *z)
{
    unsigned copies = layout_is_cold(z->layout) ? 1 : layout_copies(z->layout);
    return z->slots == 0 ? (uint64_t)z->blocks * BLOCK_SIZE * copies : 0;
}

/* Adds the row to the totals (`by` is 1), or subtracts it (-1). It counts as a user of its shard
 * table, so that the table is not removed (F5). It also counts in its snapshot's held bytes. */
static void adjust_totals(struct fs *fs, const struct shared *z, int by)
{
    layout_count_garbage(fs, z->layout, by);
    int64_t held = (int64_t)shared_held_bytes(z);
    snapshot_count_held(fs, z->holder, by * held);
}

/* Reads the row, and subtracts it from the totals. Returns false if there is no row. */
static bool get_and_uncount(struct fs *fs, struct chunk_id id, struct shared *ret)
{
    if (!shared_get(&fs->writer, id, ret))
        return false;
    adjust_totals(fs, ret, -1);
    return true;
}

static void put_and_count(struct fs *fs, struct chunk_id id, const struct shared *z)
{
    uint8_t row[SHARED_SIZE];
    store_u64(row, z->slots);
    store_u64(row + 8, z->saved);
    store_u64(row + 16, z->since);
    store_u64(row + 24, z->holder);
    store_u32(row + 32, z->blocks);
    row[36] = z->layout;
    row_put(fs, key_of_shared(id), slice_of(row, sizeof row));
    adjust_totals(fs, z, 1);
}

bool shared_any_of(struct fs_view *v, uint64_t inode)
{
    struct slice key, value;
    return row_first_of(v, TABLE_SHARED, inode, &key, &value) != -ERR_NO_ENTRY;
}

/* If the chunk has parts or a single of its own, sets z->layout and z->blocks by that place, and no
 * longer by the replicas of its file. A member of a larger bundle keeps its values. */
static void follow_cold(struct fs *fs, struct chunk_id id, struct shared *z)
{
    struct sealed s;
    if (!fs_stored(&fs->writer, &id, &s) || !sealed_is_alone(&s))
        return;
    if (s.cold.layout != 0) {
        z->layout = s.cold.layout;
        z->blocks = (uint32_t)blocks_of(sealed_part_bytes(&s));
    } else if (s.packed.layout != 0) {
        z->layout = s.packed.layout;
        z->blocks = s.data_blocks != 0 ? s.data_blocks : member_blocks(s.packed.length);
    }
}

void shared_follow_cold(struct fs *fs, struct chunk_id id)
{
    struct shared z;
    if (!get_and_uncount(fs, id, &z))
        return;
    follow_cold(fs, id, &z);
    put_and_count(fs, id, &z);
}

void shared_add(struct fs *fs, struct chunk_id id, uint8_t layout, uint32_t blocks, uint64_t holder)
{
    struct shared z = {
        .slots = 1, .since = fs->state.applied_index, .blocks = blocks, .layout = layout};
    (void)get_and_uncount(fs, id, &z);
    follow_cold(fs, id, &z);
    z.slots += holder == 0;
    z.saved += holder != 0;
    z.holder = holder > z.holder ? holder : z.holder;
    put_and_count(fs, id, &z);
}

/* True if the file that wrote the chunk still refers to it. */
static bool is_in_own_slot(struct fs_view *v, struct chunk_id id)
{
    struct inode i;
    struct rec_chunk_slot slot;
    return inode_get(v, id.inode, &i) == 0 && chunk_get(v, &i, id.index, &slot) == 0 &&
           slot.origin == 0 && slot.generation == id.generation;
}

void shared_drop(struct fs *fs, struct chunk_id id, uint8_t layout, uint32_t blocks, uint64_t inode)
{
    struct shared z;
    if (!get_and_uncount(fs, id, &z)) {
        garbage_add_removed(fs, id, layout, blocks);
        return;
    }
    z.slots -= inode != 0;
    z.saved -= inode == 0;
    /* The row is no longer needed if the only slot left is that of the file that wrote the chunk.
     * That cannot be so if this very file drops its reference, although its rows may still show the
     * slot. */
    bool is_own_again = z.slots == 1 && inode != id.inode && is_in_own_slot(&fs->writer, id);
    if (z.saved > 0 || (z.slots > 0 && !is_own_again)) {
        put_and_count(fs, id, &z);
        return;
    }
    row_remove(fs, key_of_shared(id));
    if (z.slots == 0)
        garbage_add_removed(fs, id, z.layout, z.blocks);
}

void shared_pass_on(struct fs *fs, struct chunk_id id, uint64_t snapshot)
{
    struct shared z;
    struct fs_snapshot holder;
    if (!shared_get(&fs->writer, id, &z) || z.holder == snapshot ||
        (z.holder > snapshot && snapshot_get(&fs->writer, z.holder, &holder) == 0))
        return;
    adjust_totals(fs, &z, -1);
    z.holder = snapshot;
    put_and_count(fs, id, &z);
}

/* A packed chunk has nothing of its own to delete, so it only leaves its bundle. */
void garbage_add(struct fs *fs, struct chunk_id id, uint8_t layout)
{
    if (shared_exists(&fs->writer, id) || member_forget(fs, &id))
        return;
    uint8_t cold_layout = chunk_forget_cold(fs, &id);
    garbage_put(fs, id, cold_layout != 0 ? cold_layout : layout);
}

/* A member frees nothing before its bundle goes. Each replica has a header of about one block. */
void garbage_add_removed(struct fs *fs, struct chunk_id id, uint8_t layout, uint32_t blocks)
{
    struct sealed s;
    (void)fs_sealed(&fs->writer, &id, &s);
    if (s.packed.bundle == 0 && s.cold.layout != 0)
        fs->freed.deleted[layout_class(s.cold.layout)] += sealed_part_bytes(&s);
    else if (s.packed.bundle == 0 && blocks > 0)
        fs->freed.deleted[layout_class(layout)] +=
            ((uint64_t)blocks + 1) * BLOCK_SIZE * layout_copies(layout);
    garbage_add(fs, id, layout);
}

void garbage_put(struct fs *fs, struct chunk_id id, uint8_t layout)
{
    uint8_t value[GARBAGE_SIZE];
    store_u64(value, id.inode);
    store_u32(value + 8, id.index);
    store_u32(value + 12, id.generation);
    value[16] = layout;
    row_put(fs, key_of_u64(TABLE_DELETED, fs->state.garbage_next++), slice_of(value, sizeof value));
    fs->state.garbage_count++;
    fs->freed.garbage_rows[table_index(layout)]++;
    layout_count_garbage(fs, layout, 1);
}
