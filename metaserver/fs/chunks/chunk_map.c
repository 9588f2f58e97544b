/* A file's chunk map: for each chunk index a *slot*, which has the chunk's generation, length and
 * number of blocks with data. An index without a slot is a hole. A slot with an `origin` names the
 * chunk of that other inode, from which it was cloned.
 *
 * The slot of chunk 0 is in the inode, so a small file needs no CHUNKS row. chunk_get, chunk_put
 * and slot_walk_next hide that from the operations. Since any change of a slot may thus change the
 * inode, the caller must put the inode afterwards. The inode also counts its slots and their
 * blocks.
 *
 * Two more things affect what a reader sees. Rows from the file's *cutoff* on were dropped by a
 * truncate, and only await their removal (leftover.h). And a view in a snapshot also yields the
 * rows that were added later, as holes with generation 0.
 *
 * Each slot holds a reference to its chunk. A slot that is replaced or removed drops that
 * reference, and the last one queues the chunk for deletion (shared.c). */
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/chunks/layout_job_walk.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

enum { CHUNK_PREFIX = 9, SLOT_FULL_SIZE = 4, SLOT_SIZE = 10, ORIGIN_SIZE = 8 };

uint64_t blocks_of(uint64_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

/* The bytes of this chunk that lie before the end of the file. */
uint32_t chunk_part(const struct inode *i, uint32_t index)
{
    uint64_t start = (uint64_t)index * CHUNK_SIZE, rest = i->size > start ? i->size - start : 0;
    return rest < CHUNK_SIZE ? (uint32_t)rest : CHUNK_SIZE;
}

/* A row has the generation; then the blocks and the length, unless the chunk is full; then the
 * origin, if there is one. Its size tells which. The caller sets the index. */
int slot_unpack(struct slice value, struct rec_chunk_slot *ret)
{
    ret->origin = 0;
    if (value.size > SLOT_SIZE) {
        value.size -= ORIGIN_SIZE;
        ret->origin = load_u64(value.data + value.size);
    }
    if (value.size != SLOT_FULL_SIZE && value.size != SLOT_SIZE)
        return -ERR_CORRUPT;
    ret->generation = load_u32(value.data);
    ret->blocks = value.size == SLOT_SIZE ? load_u16(value.data + 4) : CHUNK_BLOCK_COUNT;
    ret->length = value.size == SLOT_SIZE ? load_u32(value.data + 6) : CHUNK_SIZE;
    return 0;
}

void slot_put(struct fs *fs, uint64_t inode, const struct rec_chunk_slot *slot)
{
    uint8_t value[SLOT_SIZE + ORIGIN_SIZE];
    store_u32(value, slot->generation);
    store_u16(value + 4, (uint16_t)slot->blocks);
    store_u32(value + 6, slot->length);
    bool is_full = slot->blocks >= CHUNK_BLOCK_COUNT && slot->length == CHUNK_SIZE;
    size_t size = is_full ? SLOT_FULL_SIZE : SLOT_SIZE;
    store_u64(value + size, slot->origin);
    size += slot->origin ? ORIGIN_SIZE : 0;
    row_put(fs, key_of_chunk(inode, slot->index), slice_of(value, size));
}

/* Reads the file's first CHUNKS row from this key on. With `has_cursor` that is the cursor's next
 * row. In a snapshot it may be a hole, with generation 0. */
static int slot_read(struct fs_view *v, struct row_key from, bool has_cursor,
                     struct rec_chunk_slot *ret)
{
    struct slice key, value;
    int status = has_cursor ? row_next(v, from, CHUNK_PREFIX, &key, &value)
                            : row_seek(v, from, CHUNK_PREFIX, &key, &value);
    *ret = (struct rec_chunk_slot){0};
    if (status == 0 && !row_is_absent(v, value))
        status = slot_unpack(value, ret);
    if (status == 0)
        ret->index = (uint32_t)key_u64(key, 5);
    return status;
}

/* The first CHUNKS row with an index of at least `from`, even if it is behind the cutoff. */
int slot_seek(struct fs_view *v, uint64_t inode, uint32_t from, struct rec_chunk_slot *ret)
{
    return view_fail(v, slot_read(v, key_of_chunk(inode, from), false, ret));
}

/* Reads the slot of one chunk. -ERR_NO_ENTRY: it is a hole, or behind the cutoff. */
int chunk_get(struct fs_view *v, const struct inode *i, uint32_t index, struct rec_chunk_slot *ret)
{
    struct slice value;
    struct rec_chunk_slot slot = {.index = index};
    int status;
    if (index == 0) {
        slot = i->first;
        status = slot.generation ? 0 : -ERR_NO_ENTRY;
    } else {
        status = row_get(v, key_of_chunk(i->number, index), &value);
        if (status == 0)
            status = index < cutoff_index(v, i->number) ? slot_unpack(value, &slot) : -ERR_NO_ENTRY;
    }
    if (status == 0)
        *ret = slot;
    return status;
}

static void chunk_put(struct op *o, struct inode *i, const struct rec_chunk_slot *slot)
{
    if (slot->index == 0)
        i->first = *slot;
    else
        slot_put(o->fs, i->number, slot);
}

/* An iterator over a file's slots by rising index, also those behind its cutoff. It uses the view's
 * cursor. */
struct slot_walk {
    struct fs_view *view;
    const struct inode *inode;
    uint64_t next;     /* the lowest index that may come */
    bool changes_rows; /* the caller writes between steps, so each step must seek anew */
    bool has_cursor;   /* it stands at the previous slot */
};

/* False if the file has no CHUNKS row, which saves a small file the search. */
static bool has_slot_rows(const struct inode *i)
{
    return i->chunk_total > (i->first.generation ? 1u : 0u);
}

/* -ERR_NO_ENTRY after the last slot. */
static int slot_walk_next(struct slot_walk *w, struct rec_chunk_slot *ret)
{
    if (w->next == 0) {
        w->next = 1;
        if (chunk_get(w->view, w->inode, 0, ret) == 0)
            return 0;
    }
    if (!has_slot_rows(w->inode) || w->next > UINT32_MAX)
        return -ERR_NO_ENTRY;
    int status =
        slot_read(w->view, key_of_chunk(w->inode->number, (uint32_t)w->next), w->has_cursor, ret);
    if (w->changes_rows) /* the batch must not commit half a change */
        view_fail(w->view, status);
    if (status != 0)
        return status;
    w->has_cursor = !w->changes_rows;
    w->next = ret->index + UINT64_C(1);
    return 0;
}

/* The first slot from this index on that lies before the file's end and cutoff. Its `origin` is
 * always set, to the inode in the chunk's id. */
int slot_from(struct fs_view *v, const struct inode *i, uint32_t index, struct rec_chunk_slot *ret)
{
    struct slot_walk walk = {.view = v, .inode = i, .next = index, .changes_rows = true};
    int status = slot_walk_next(&walk, ret);
    if (status == 0 && (chunk_part(i, ret->index) == 0 ||
                        (ret->index > 0 && ret->index >= cutoff_index(v, i->number))))
        return -ERR_NO_ENTRY;
    if (status == 0)
        ret->origin = slot_chunk(i->number, ret).inode;
    return status;
}

/* Records the length and the blocks that a writer reports for a chunk. It fills a hole only with
 * `may_add`, and only with a chunk of the file's present generation. It ignores a report about
 * another generation than the slot has. */
void chunk_commit_slot(struct op *o, struct inode *i, const struct rec_chunk_slot *slot,
                       bool may_add)
{
    struct rec_chunk_slot now, old = {0};
    int status = chunk_get(o->view, i, slot->index, &old);
    bool is_new = status == -ERR_NO_ENTRY;
    bool is_unreadable = status != 0 && !is_new;
    if (is_unreadable || (is_new && !may_add) || slot->index == UINT32_MAX)
        return;
    if (slot->generation != (is_new ? i->chunk_generation : old.generation))
        return;
    now = *slot;
    now.origin = old.origin;
    now.blocks = slot->blocks < CHUNK_BLOCK_COUNT ? slot->blocks : CHUNK_BLOCK_COUNT;
    /* Only a truncate lowers the length. It stops at the file's end, because a move copies no bytes
     * beyond that. */
    uint32_t part = chunk_part(i, slot->index);
    now.length = slot->length > old.length ? slot->length : old.length;
    now.length = now.length < part ? now.length : part;
    if (!is_new && now.blocks == old.blocks && now.length == old.length)
        return;
    i->chunk_total += is_new;
    i->blocks += now.blocks;
    i->blocks -= old.blocks;
    chunk_put(o, i, &now);
}

/* A chunk is frozen if it was cloned from another file, or is older than the file's last freeze. */
bool slot_is_frozen(const struct inode *i, const struct rec_chunk_slot *slot)
{
    return slot->origin != 0 || slot->generation < i->history.frozen_below;
}

/* Fills a hole. */
void slot_add(struct op *o, struct inode *i, const struct rec_chunk_slot *slot)
{
    i->chunk_total++;
    i->blocks += slot->blocks;
    chunk_put(o, i, slot);
}

/* Drops the slot's reference to its chunk. If a snapshot shows the slot, the row is saved first, so
 * that the snapshot has its own reference before the chunk could be deleted (F4). */
static void slot_release(struct op *o, const struct inode *i, const struct rec_chunk_slot *slot)
{
    struct row_key key = slot->index == 0 ? key_of_u64(TABLE_INODES, i->number)
                                          : key_of_chunk(i->number, slot->index);
    history_keep(o->fs, &key);
    shared_drop(o->fs, slot_chunk(i->number, slot), i->layout, slot->blocks, i->number);
}

/* Makes the slot name the file's own chunk of this generation, in place of its present one. */
void slot_replace(struct op *o, struct inode *i, struct rec_chunk_slot *slot, uint32_t generation)
{
    slot_release(o, i, slot);
    slot->origin = 0;
    slot->generation = generation;
    chunk_put(o, i, slot);
}

/* True if a snapshot may contain the file, or a clone or a snapshot has one of its first
 * FS_OPEN_CHUNKS_MAX chunks. */
bool chunks_may_be_shared(struct fs_view *v, const struct history_state *h, const struct inode *i)
{
    struct slot_walk walk = {.view = v, .inode = i};
    struct rec_chunk_slot slot;
    struct shared z;
    if (i->chunk_total == 0)
        return false;
    for (unsigned n = 0; n < FS_OPEN_CHUNKS_MAX && slot_walk_next(&walk, &slot) == 0; n++)
        if (slot_is_frozen(i, &slot) && shared_get(v, slot_chunk(i->number, &slot), &z) &&
            z.slots + z.saved > 1)
            return true;
    return cover_reader(v, h, cover_of(v, h, i)) != 0;
}

/* Removes a CHUNKS row and its reference. The caller updates the counts in the inode. */
void slot_discard(struct op *o, const struct inode *i, const struct rec_chunk_slot *slot)
{
    row_remove(o->fs, key_of_chunk(i->number, slot->index));
    slot_release(o, i, slot);
}

/* Makes the chunk a hole. */
void slot_remove(struct op *o, struct inode *i, const struct rec_chunk_slot *slot)
{
    i->blocks -= slot->blocks;
    i->chunk_total--;
    if (slot->index > 0) {
        slot_discard(o, i, slot);
    } else {
        slot_release(o, i, slot);
        i->first = (struct rec_chunk_slot){0};
    }
}

void slot_shorten(struct op *o, struct inode *i, struct rec_chunk_slot *slot, uint32_t length,
                  uint32_t blocks_max)
{
    uint32_t blocks = slot->blocks < blocks_max ? slot->blocks : blocks_max;
    i->blocks -= slot->blocks - blocks;
    slot->blocks = blocks;
    slot->length = length;
    chunk_put(o, i, slot);
}

/* Drops all slots from `first` on. False if there were none. */
bool chunks_drop(struct op *o, struct inode *i, uint32_t first)
{
    bool drops_first = first == 0 && i->first.generation;
    if (drops_first)
        slot_remove(o, i, &i->first);
    return cutoff_drop(o, i, first) || drops_first;
}

/* A shard's forgot_epoch says when it last lost unsynced writes, and an fsync compares it to notice
 * such a loss. A copy of the chunk in another shard would hide the loss. So the inode keeps the
 * highest forgot_epoch of the shards that its chunks have left (D42). */
static void keep_forgot_epoch(const struct op *o, struct inode *i,
                              const struct rec_chunk_slot *slot)
{
    uint32_t number = ring_shard_of_chunk(slot_chunk(i->number, slot).inode, slot->index,
                                          o->fs->state.shard_count);
    const struct shard *s = shard_table_shard(&o->fs->table, i->layout, number);
    if (s && s->forgot_epoch > i->forgot_epoch)
        i->forgot_epoch = s->forgot_epoch;
}

/* slot_replace for a copy that the servers have made by themselves, without a writer. */
void slot_relocate(struct op *o, struct inode *i, struct rec_chunk_slot *slot, uint32_t generation)
{
    keep_forgot_epoch(o, i, slot);
    slot_replace(o, i, slot, generation);
}

/* Ends a change of layout: each slot gets the chunk of this generation. With `keeps_cold`, the
 * slots of cold chunks stay, because those were not copied. */
void chunks_replace(struct op *o, struct inode *i, uint32_t generation, bool keeps_cold)
{
    struct slot_walk walk = {.view = o->view, .inode = i, .changes_rows = true};
    struct rec_chunk_slot slot;
    while (slot_walk_next(&walk, &slot) == 0) {
        if (keeps_cold)
            slot_find_cold(o->view, i, &slot);
        if (!keeps_cold || slot.cold.layout == 0) {
            slot_relocate(o, i, &slot, generation);
            continue;
        }
        keep_forgot_epoch(o, i, &slot);
        shared_follow_cold(o->fs,
                           /* A shared chunk must count in the table of its parts, or it would keep
                            * the file's old table. */
                           slot_chunk(i->number, &slot));
    }
}

/* Counts the file's cold slots. The sum of their slot_mark is a hash of which slots those are. */
struct slot_count chunks_count_cold(struct fs_view *v, const struct inode *i)
{
    struct slot_walk walk = {.view = v, .inode = i};
    struct rec_chunk_slot slot;
    struct slot_count cold = {.count = 0};
    while (view_fail(v, slot_walk_next(&walk, &slot)) == 0) {
        slot_find_cold(v, i, &slot);
        if (slot.cold.layout == 0)
            continue;
        cold.count++;
        cold.bytes += chunk_part(i, slot.index);
        cold.marks += slot_mark(slot.index);
    }
    return cold;
}

/* Abandons a change of layout: queues for deletion the copies that it may have made, under
 * `generation` in the table `layout`, for the slots below `end`. If the entry has no time for all,
 * the inventories of the targets find the rest. */
void chunks_forget(struct op *o, const struct inode *i, uint32_t end, uint8_t layout,
                   uint32_t generation)
{
    struct slot_walk walk = {.view = o->view, .inode = i, .changes_rows = true};
    struct rec_chunk_slot slot;
    while (slot_walk_next(&walk, &slot) == 0 && slot.index < end &&
           leftover_spend(o, LEFTOVER_COMMIT_ROWS))
        if (slot.generation != generation)
            garbage_add(o->fs, (struct chunk_id){i->number, slot.index, generation}, layout);
}

/* Builds a reply with up to `count_max` slots from `first` on, in `list`. In a snapshot it also
 * stops after so many holes, and `resume` then says where to continue. A client names a file in a
 * snapshot by another number, so each slot there gets the inode of its chunk's id as `origin`. */
int chunks_list(struct fs_view *v, const struct inode *i, uint32_t first, uint32_t count_max,
                struct bytes *list, struct msg_meta_chunks_r *ret)
{
    struct slot_walk walk = {.view = v, .inode = i, .next = first};
    struct rec_chunk_slot slot;
    uint32_t holes = 0, cutoff = has_slot_rows(i) ? cutoff_index(v, i->number) : UINT32_MAX;
    int status;
    *ret = (struct msg_meta_chunks_r){
        .end = true, .layout = i->layout, .generation = i->chunk_generation};
    while ((status = slot_walk_next(&walk, &slot)) == 0) {
        if (slot.index >= cutoff)
            break;
        if (v->as_of != 0 && chunk_part(i, slot.index) == 0)
            break;
        if (ret->chunks.count == count_max || holes == count_max) {
            ret->end = false;
            ret->resume = holes > 0 ? slot.index : 0;
            break;
        }
        holes += slot.generation == 0;
        if (slot.generation == 0)
            continue;
        if (v->as_of != 0)
            slot.origin = slot_chunk(i->number, &slot).inode;
        slot_find_place(v, i, &slot);
        put_rec_chunk_slot(list, &slot);
        ret->chunks.count++;
    }
    ret->chunks.raw = bytes_slice(list);
    return status == -ERR_NO_ENTRY || status == 0 ? v->failure : status;
}

int fs_get_extent(struct fs_view *view, uint64_t inode, struct fs_extent *ret)
{
    struct inode i;
    int status = inode_get(view, inode, &i);
    if (status == 0)
        *ret = (struct fs_extent){i.size, i.chunk_total, cutoff_index(view, inode) != UINT32_MAX};
    return status;
}

int fs_next_chunk(struct fs_view *view, uint64_t inode, uint32_t from, struct chunk_id *ret)
{
    struct inode i;
    struct slot_walk walk = {.view = view, .inode = &i, .next = from};
    struct rec_chunk_slot slot;
    int status = inode_get(view, inode, &i);
    if (status == 0)
        status = slot_walk_next(&walk, &slot);
    if (status == 0 && slot.index >= cutoff_index(view, inode))
        status = -ERR_NO_ENTRY;
    if (status == 0)
        *ret = slot_chunk(inode, &slot);
    return status;
}

static uint32_t chunks_of(uint64_t size)
{
    return (uint32_t)((size + CHUNK_SIZE - 1) / CHUNK_SIZE);
}

/* Truncates or extends a file. It is a *cut* unless the file only grows, and drops no chunk. A file
 * that a new snapshot may show is frozen first, which raises its generation, too. */
void file_resize(struct op *o, struct inode *i, uint64_t size)
{
    bool is_cut = size <= i->size;
    if (size < i->size || i->chunk_total > 0)
        is_cut |= chunks_drop(o, i, chunks_of(size));
    /* The new generation keeps out late writes to dropped chunks (D12), and new chunks that a
     * writer never committed. A client also knows by it that an older chunk may have bytes beyond
     * the file's end (D9). */
    if (inode_is_due(o->view, &o->fs->state.history, i))
        inode_freeze(o, i);
    else if (is_cut)
        generation_raise(i, 1);
    inode_set_size(o, i, size);
    /* The chunk in which the file now ends keeps only the blocks before that end. */
    struct rec_chunk_slot last;
    uint32_t left = (uint32_t)blocks_of(size % CHUNK_SIZE);
    if (is_cut && left > 0 && chunk_get(o->view, i, (uint32_t)(size / CHUNK_SIZE), &last) == 0) {
        last.blocks = last.blocks < left ? last.blocks : left;
        chunk_commit_slot(o, i, &last, false);
    }
}
