/* Records, clears and cuts unflushed tails (unflushed.h, docs/internals/power-cuts.md).
 *
 * A commit without an fsync lists the chunks that have grown. Each gets a row, keyed by inode,
 * chunk and log index. The row has the lengths to go back to, and the epoch of the chunk's shard at
 * the oldest write. It ends in one of three ways:
 * - An fsync removes it, by its commit or by meta_synced.
 * - The leader learns that all targets have flushed the chunk, and proposes unflushed_clear.
 * - The shard loses its page caches, and sets its forgot_epoch to a new epoch. Rows of earlier
 *   epochs are then *lost*, and the leader proposes unflushed_cut, which shortens their files.
 *
 * For example, a file has 10,000 synced bytes, and its shard is in epoch 7. A program appends 3,000
 * bytes and closes the file, which writes the row (epoch 7, length 10,000). The power fails, and
 * the shard returns with forgot_epoch 8. The cut takes the file back to 10,000 bytes.
 *
 * A snapshot is unflushed too, until the leader has cleared it. If it may show a tail that is cut,
 * it is removed. */
#include "metaserver/fs/chunks/unflushed.h"

#include "common/base/check.h"
#include "metaserver/fs/leftover.h"

#include "common/base/banned.h"

enum {
    KEY_SIZE = 25,
    INODE_PREFIX = 9,
    ROW_SIZE = 26,
    /* The most rows that one commit makes, and the most chunks that one look at a file examines, so
     * that neither takes too long (S35). That is 256 GiB of unsynced growth. */
    CHUNKS_MAX = 4096,
};

enum row_flags { WAS_HOLE = 1, EXTENDS = 2 };

/* ---- rows ---- */

static struct row_key key_of(uint64_t inode, uint64_t chunk, uint64_t index)
{
    struct row_key key = key_of_pair(TABLE_UNFLUSHED, inode, chunk);
    key_add_u64(&key, index);
    return key;
}

static struct row_key key_of_ref(const struct rec_unflushed_ref *ref)
{
    return key_of(ref->inode, ref->chunk, ref->index);
}

int unflushed_unpack(struct slice key, struct slice value, struct fs_unflushed *ret)
{
    const uint8_t *p = value.data;
    if (key.size != KEY_SIZE || value.size != ROW_SIZE || key_u64(key, 9) >= FILE_CHUNKS_MAX)
        return -ERR_CORRUPT;
    *ret = (struct fs_unflushed){
        .ref = {.inode = key_u64(key, 1),
                .chunk = (uint32_t)key_u64(key, 9),
                .index = key_u64(key, 17)},
        .layout = p[0],
        .shard = load_u32(p + 1),
        .epoch = load_u64(p + 5),
        .size = load_u64(p + 13),
        .length = load_u32(p + 21),
        .was_hole = (p[25] & WAS_HOLE) != 0,
        .extends = (p[25] & EXTENDS) != 0,
    };
    return !layout_is_valid(ret->layout) || ret->length > CHUNK_SIZE ? -ERR_CORRUPT : 0;
}

static int tail_get(struct fs_view *v, const struct rec_unflushed_ref *ref,
                    struct fs_unflushed *ret)
{
    struct row_key key = key_of_ref(ref);
    struct slice value;
    int status = row_get(v, key, &value);
    *ret = (struct fs_unflushed){0};
    return status ? status : view_fail(v, unflushed_unpack(key_slice(&key), value, ret));
}

/* A write-behind batch (o->block != 0) may commit a chunk twice under one log index. One row then
 * covers both commits, with the earlier epoch and the smaller lengths. */
static void tail_put(struct op *o, struct fs_unflushed y)
{
    uint8_t row[ROW_SIZE];
    struct fs_unflushed first;
    if (o->block == 0 || tail_get(o->view, &y.ref, &first) != 0)
        first = y;
    row[0] = y.layout;
    store_u32(row + 1, y.shard);
    store_u64(row + 5, first.epoch);
    store_u64(row + 13, first.size < y.size ? first.size : y.size);
    store_u32(row + 21, first.length < y.length ? first.length : y.length);
    row[25] = (uint8_t)((first.was_hole || y.was_hole ? WAS_HOLE : 0) |
                        (first.extends || y.extends ? EXTENDS : 0));
    row_put(o->fs, key_of_ref(&y.ref), slice_of(row, sizeof row));
}

static int tail_seek(struct fs_view *v, struct row_key from, size_t prefix_size,
                     struct fs_unflushed *ret)
{
    struct slice key, value;
    int status = row_seek(v, from, prefix_size, &key, &value);
    *ret = (struct fs_unflushed){0};
    return status ? status : view_fail(v, unflushed_unpack(key, value, ret));
}

int fs_next_unflushed(struct fs_view *v, const struct rec_unflushed_ref *after,
                      struct fs_unflushed *ret)
{
    return tail_seek(v, key_of(after->inode, after->chunk, after->index + 1), 1, ret);
}

/* The file's oldest row of the first chunk from this one on. */
static bool find_oldest(struct fs_view *v, uint64_t inode, uint64_t chunk, struct fs_unflushed *ret)
{
    return tail_seek(v, key_of(inode, chunk, 0), INODE_PREFIX, ret) == 0;
}

/* Reads the shard's row, because helper threads must not read the cache. */
static bool is_lost(struct fs_view *v, const struct fs_unflushed *y)
{
    struct shard s;
    return shard_get(v, y->layout, y->shard, &s) == 0 && unflushed_is_lost(y, &s);
}

enum unflushed_state unflushed_state_of(struct fs_view *v, uint64_t inode)
{
    struct fs_unflushed y;
    unsigned count = 0;
    for (uint64_t chunk = 0;
         v->as_of == 0 && count < CHUNKS_MAX && find_oldest(v, inode, chunk, &y);
         chunk = y.ref.chunk + UINT64_C(1), count++)
        if (is_lost(v, &y))
            return UNFLUSHED_LOST;
    return count > 0 ? UNFLUSHED_SOME : UNFLUSHED_NONE;
}

/* ---- commits ---- */

static struct fs_unflushed tail_of_growth(const struct op *o, const struct inode *i,
                                          const struct rec_growth *g)
{
    return (struct fs_unflushed){
        .ref = {.inode = i->number, .chunk = g->index, .index = o->index},
        .layout = i->layout,
        .shard = ring_shard_of_chunk(i->number, g->index, o->fs->state.shard_count),
        .epoch = g->epoch};
}

/* -ERR_FORGOTTEN if the file has a lost tail, or was cut after the client fetched its chunk map.
 * `generation` is that of the map; 0 = unknown. */
static int check_file(struct op *o, const struct inode *i, uint32_t generation)
{
    bool was_cut = generation != 0 && generation < i->cut_generation;
    return was_cut || unflushed_state_of(o->view, i->number) == UNFLUSHED_LOST ? -ERR_FORGOTTEN : 0;
}

/* A write-behind batch is never refused, because its changes were acknowledged (L8). That is safe,
 * because the cut of a private file waits for its batches. A commit of growth that is already lost
 * is taken, and then cut like any other, unless it is of an fsync. */
int unflushed_check_commit(struct op *o, const struct inode *i, const struct msg_meta_commit *m)
{
    struct rec_growth g;
    if (m->unsynced.count > m->added.count + m->touched.count)
        return -ERR_INVALID;
    if (o->block != 0)
        return 0;
    for (struct slice at = m->unsynced.raw; m->is_synced && rec_growth_next(&at, &g);) {
        struct fs_unflushed y = tail_of_growth(o, i, &g);
        if (is_lost(o->view, &y))
            return -ERR_FORGOTTEN;
    }
    return check_file(o, i, m->generation);
}

/* Removes the rows of a range of chunks up to this log index. At a newer row it skips to the next
 * chunk. -ERR_BUSY: the entry has no time for the rest. */
static int drop_tails(struct op *o, uint64_t inode, uint64_t chunk, uint64_t last_chunk,
                      uint64_t index)
{
    struct fs_unflushed y;
    CHECK(!o->check_only && chunk <= last_chunk);
    while (o->view->failure == 0 && find_oldest(o->view, inode, chunk, &y) &&
           y.ref.chunk <= last_chunk) {
        if (!leftover_spend(o, LEFTOVER_COMMIT_ROWS))
            return -ERR_BUSY;
        chunk = y.ref.chunk + (uint64_t)(y.ref.index > index);
        if (y.ref.index <= index)
            row_remove(o->fs, key_of_ref(&y.ref));
    }
    return o->view->failure;
}

/* Handles one slot of a commit. `g` is its unsynced growth, or NULL if all of the chunk is synced,
 * and `size` is the least file size that a cut must leave. A sync flushes a whole chunk. So if the
 * synced length exceeds the old length, the chunk's earlier rows are obsolete. */
static void add_tail(struct op *o, const struct inode *i, uint64_t size,
                     const struct rec_chunk_slot *slot, const struct rec_growth *g)
{
    struct rec_chunk_slot old = {0};
    bool is_hole = chunk_get(o->view, i, slot->index, &old) != 0;
    uint32_t synced = g ? g->synced_length : slot->length;
    CHECK(!g || g->index == slot->index);
    if (synced > old.length)
        (void)drop_tails(o, i->number, slot->index, slot->index, UINT64_MAX);
    if (!g || slot->index >= FILE_CHUNKS_MAX || synced > CHUNK_SIZE)
        return;
    struct fs_unflushed y = tail_of_growth(o, i, g);
    y.was_hole = is_hole && synced == 0;
    y.length = synced > old.length ? synced : old.length;
    y.size = size;
    y.extends = slot->length > y.length && (uint64_t)slot->index * CHUNK_SIZE + slot->length > size;
    tail_put(o, y);
    o->result->has_lost_ends |=
        unflushed_is_lost(&y, shard_table_shard(&o->fs->table, y.layout, y.shard));
}

/* m->unsynced is in the order of the added and touched slots, so one pass over them matches each
 * growth with its slot. */
void unflushed_add(struct op *o, const struct inode *i, uint64_t old_size,
                   const struct msg_meta_commit *m)
{
    struct rec_chunk_slot slot;
    struct rec_growth g;
    struct slice added = m->added.raw, touched = m->touched.raw, unsynced = m->unsynced.raw;
    bool has_growth = rec_growth_next(&unsynced, &g);
    unsigned rows = 0;
    if (m->is_synced && !has_growth)
        return;
    while (rec_chunk_slot_next(&added, &slot) || rec_chunk_slot_next(&touched, &slot)) {
        bool is_unflushed = has_growth && g.index == slot.index;
        if (!is_unflushed || rows++ < CHUNKS_MAX)
            add_tail(o, i, m->is_synced ? i->size : old_size, &slot, is_unflushed ? &g : NULL);
        if (is_unflushed)
            has_growth = rec_growth_next(&unsynced, &g);
    }
}

/* ---- tails that have reached the disks ---- */

int unflushed_drop(struct op *o, uint64_t inode, uint64_t index)
{
    return drop_tails(o, inode, 0, UINT32_MAX, index);
}

/* An fsync that had nothing to commit. The commits up to m->version are on the disks, so their rows
 * must go, or a later cut would take synced bytes (D44). */
int op_meta_synced(struct op *o, const struct msg_meta_synced *m)
{
    struct inode i;
    int status = inode_get(o->view, m->inode, &i);
    if (status == -ERR_NO_ENTRY)
        return reply_done(o);
    if (status == 0)
        status = check_file(o, &i, m->generation);
    if (status == 0 && !o->check_only)
        status = unflushed_drop(o, m->inode, m->version);
    return status ? status : reply_done(o);
}

int op_unflushed_clear(struct op *o, const struct msg_unflushed_clear *m)
{
    struct history_state *h = &o->fs->state.history;
    struct fs_snapshot s;
    struct rec_unflushed_ref ref;
    struct fs_unflushed y;
    if (o->check_only)
        return 0;
    for (struct slice at = m->ends.raw; rec_unflushed_ref_next(&at, &ref);)
        if (tail_get(o->view, &ref, &y) == 0)
            row_remove(o->fs, key_of_ref(&ref));
    if (!m->is_alone) {
        h->flushed = m->snapshot > h->flushed ? m->snapshot : h->flushed;
    } else if (snapshot_get(o->view, m->snapshot, &s) == 0) {
        s.is_flushed_alone = 1;
        snapshot_put(o->fs, &s);
    }
    return reply_done(o);
}

uint64_t fs_unflushed_snapshot(const struct fs *fs)
{
    const struct history_state *h = &fs->state.history;
    return h->epoch > h->flushed ? h->epoch : 0;
}

bool fs_snapshot_is_unflushed(const struct fs *fs, const struct fs_snapshot *s)
{
    return s->number > fs->state.history.flushed && !s->is_flushed_alone;
}

int fs_next_unflushed_snapshot(const struct fs *fs, struct fs_view *v, uint64_t after,
                               struct fs_snapshot *ret)
{
    uint64_t flushed = fs->state.history.flushed;
    if (fs_unflushed_snapshot(fs) == 0)
        return -ERR_NO_ENTRY;
    int status = fs_next_snapshot(v, after > flushed ? after : flushed, ret);
    while (status == 0 && ret->is_flushed_alone)
        status = fs_next_snapshot(v, ret->number, ret);
    return status;
}

void unflushed_forget_all(struct op *o)
{
    struct fs_unflushed y;
    while (o->view->failure == 0 && tail_seek(o->view, key_of_table(TABLE_UNFLUSHED), 1, &y) == 0)
        row_remove(o->fs, key_of_ref(&y.ref));
    o->fs->state.history.flushed = o->index;
}

/* ---- the cut ---- */

/* Takes the chunk back to the row's length, or makes it a hole again. Returns whether it has
 * changed. Its block count falls only if it ends the file, and has no blocks reserved by
 * fallocate. */
static bool cut_chunk(struct op *o, struct inode *i, const struct fs_unflushed *y)
{
    struct rec_chunk_slot slot;
    if (chunk_get(o->view, i, y->ref.chunk, &slot) != 0 ||
        (slot.length <= y->length && !y->was_hole))
        return false;
    CHECK(y->was_hole || y->length < slot.length); /* a cut never exposes bytes */
    bool is_last = y->extends && slot.blocks <= blocks_of(slot.length);
    if (y->was_hole)
        slot_remove(o, i, &slot);
    else
        slot_shorten(o, i, &slot, y->length,
                     is_last ? (uint32_t)blocks_of(y->length) : slot.blocks);
    return true;
}

/* Undoes the growth of one lost row, and returns whether the file has changed.
 * - If the growth has extended the file, the file ends where that growth began. Later growth goes
 *   too, so a log keeps a prefix of its lines.
 * - Growth inside the old size has filled a hole, and the hole returns.
 * - If the cut is in the file's last chunk, the chunks that fallocate has reserved behind it stay.
 * The mtime stays, or `rsync --update` would take the short file for the newer one. */
static bool cut_file(struct op *o, struct inode *i, const struct fs_unflushed *y)
{
    uint64_t start = (uint64_t)y->ref.chunk * CHUNK_SIZE;
    uint64_t size = start + y->length > y->size ? start + y->length : y->size;
    bool shrinks = y->extends && i->size > size;
    CHECK(y->ref.inode == i->number && !o->check_only);
    if (!cut_chunk(o, i, y) && !shrinks)
        return false;
    if (shrinks && i->size > start + CHUNK_SIZE)
        file_resize(o, i, size);
    else if (shrinks)
        inode_set_size(o, i, size);
    CHECK(!shrinks || i->size == size);
    inode_renew(o, i);
    inode_changed(o, i);
    i->cut_generation = i->chunk_generation;
    inode_put(o->fs, i);
    return true;
}

/* Cuts the files of those listed rows that are lost. An unflushed snapshot from after a row's
 * commit shows the lost bytes, so it is removed. */
int op_unflushed_cut(struct op *o, const struct msg_unflushed_cut *m)
{
    struct rec_unflushed_ref ref;
    struct fs_unflushed y;
    struct inode i;
    if (o->check_only)
        return 0;
    for (struct slice at = m->ends.raw; rec_unflushed_ref_next(&at, &ref);) {
        if (tail_get(o->view, &ref, &y) != 0 || !is_lost(o->view, &y))
            continue;
        row_remove(o->fs, key_of_ref(&ref));
        if (inode_get(o->view, ref.inode, &i) == 0 && cut_file(o, &i, &y) &&
            ref.index < fs_unflushed_snapshot(o->fs))
            snapshots_remove_unflushed(o, &i, ref.index);
    }
    return reply_done(o);
}
