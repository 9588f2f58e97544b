/* Finds the snapshots and clones of a backup whose chunks have changed since (F27).
 *
 * A full cluster overwrites a frozen chunk in place if nothing shares it any more. The backup may
 * still have a snapshot or a clone that did, and which would now show the new bytes. Such a chunk
 * is *overwritten*. No row leads from a chunk to those who share it, so this reads all slots, live
 * and saved. It does so only if a chunk is overwritten, which is rare. */
#include "common/base/map.h"
#include "metaserver/fs/restore/restore_newer.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/base/banned.h"

static struct slice key_of(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

/* True if the chunk was written although the backup has it frozen, or in a snapshot. */
static bool is_overwritten(struct op *o, const struct fs_found *c)
{
    struct inode i;
    if (!c->is_newer || !c->is_in_backup)
        return c->is_newer && c->is_origin;
    return view_fail(o->view, inode_get(o->view, c->id.inode, &i)) == 0 &&
           (c->id.generation < i.history.frozen_below ||
            inode_is_surely_due(o->view, &o->fs->state.history, &i));
}

void restore_find_overwritten(struct op *o, const struct fs_seen *seen, struct map *overwritten)
{
    for (size_t n = 0; n < seen->newer_count; n++)
        if (is_overwritten(o, &seen->newer[n]))
            (void)map_put_bytes(overwritten, key_of(&seen->newer[n].id), overwritten);
}

struct search {
    struct op *o;
    const struct map *overwritten;
    struct map *clones, *snapshots;
};

static bool shows_chunk(struct fs_view *v, uint64_t snapshot, uint64_t inode,
                        const struct chunk_id *id)
{
    struct inode i;
    struct rec_chunk_slot slot;
    v->as_of = snapshot;
    bool has_slot = view_fail(v, inode_get(v, inode, &i)) == 0 &&
                    view_fail(v, chunk_get(v, &i, id->index, &slot)) == 0;
    v->as_of = 0;
    if (!has_slot)
        return false;
    struct chunk_id shown = slot_chunk(inode, &slot);
    return chunk_id_equal(&shown, id);
}

/* Notes the snapshots of the cover in which this file has the chunk. */
static void note_snapshots(struct search *s, struct fs_view *v, struct cover cover, uint64_t inode,
                           const struct chunk_id *id)
{
    struct fs_snapshot one = {.number = cover.since};
    while (view_fail(v, fs_next_snapshot(v, one.number, &one)) == 0 && one.number <= cover.newest)
        if ((cover.lanes >> one.lane & 1) && export_of(one.dir) == export_of(inode) &&
            !map_get(s->snapshots, one.number) && shows_chunk(v, one.number, inode, id))
            (void)map_put(s->snapshots, one.number, s->snapshots);
}

/* Looks at a slot of a saved row, or with NULL at a live one. Leaves the cursor alone. */
static void look_at_slot(struct search *s, uint64_t inode, const struct rec_chunk_slot *slot,
                         const struct saved *saved)
{
    struct chunk_id id = slot_chunk(inode, slot);
    struct inode i;
    if (slot->generation == 0 || !map_get_bytes(s->overwritten, key_of(&id)))
        return;
    struct fs_view v = view_beside(s->o->view);
    if (saved) {
        note_snapshots(s, &v, saved->cover, inode, &id);
    } else if (view_fail(&v, inode_get(&v, inode, &i)) == 0) {
        note_snapshots(s, &v, cover_of(&v, &s->o->fs->state.history, &i), inode, &id);
        if (slot->origin != 0)
            (void)map_put(s->clones, inode, s->clones);
    }
    (void)view_rejoin(s->o->view, &v);
}

static int look_at_inode(struct search *s, struct slice key, struct slice value)
{
    struct inode i;
    int status = inode_unpack(key_u64(key, 1), value, &i);
    if (status == 0 && S_ISREG(i.mode))
        look_at_slot(s, i.number, &i.first, NULL);
    return status;
}

static int look_at_chunk(struct search *s, struct slice key, struct slice value)
{
    struct rec_chunk_slot slot = {.index = (uint32_t)key_u64(key, 5)};
    int status = slot_unpack(value, &slot);
    if (status == 0)
        look_at_slot(s, key_u64(key, 1), &slot, NULL);
    return status;
}

static int look_at_saved(struct search *s, struct slice key, struct slice value)
{
    struct saved saved;
    struct rec_chunk_slot slot;
    int status = saved_unpack(key, value, &saved);
    if (status == 0 && saved_slot(key, &saved, &slot))
        look_at_slot(s, saved_inode(key), &slot, &saved);
    return status;
}

static void search_table(struct search *s, enum table table,
                         int (*look)(struct search *, struct slice key, struct slice value))
{
    struct fs_view *v = s->o->view;
    struct row_key from = key_of_table(table);
    struct slice key, value;
    int status = row_seek(v, from, 1, &key, &value);
    while (status == 0 && (status = look(s, key, value)) == 0)
        status = row_next(v, from, 1, &key, &value);
    (void)view_fail(v, status);
}

void restore_find_sharers(struct op *o, const struct map *overwritten, struct map *clones,
                          struct map *snapshots)
{
    struct search s = {o, overwritten, clones, snapshots};
    if (overwritten->count == 0)
        return;
    search_table(&s, TABLE_INODES, look_at_inode);
    search_table(&s, TABLE_CHUNKS, look_at_chunk);
    search_table(&s, TABLE_SAVED, look_at_saved);
}
