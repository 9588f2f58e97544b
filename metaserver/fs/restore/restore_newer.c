/* Decides which chunks a file of a restored backup takes, if the disks have newer ones than the
 * backup names (docs/internals/backup.md, "Files with newer chunks").
 *
 * A slot's *old* chunk is the one that the backup names. Three things can have happened to it:
 * - It was written in place. It keeps its id, and has the new bytes.
 * - A *move*, which is a change of the file's layout, has copied all chunks into another shard
 *   table, under one new generation. Only then has it deleted the old ones.
 * - A copy-on-write has copied this one chunk under a newer generation.
 * A *successor* is a finished chunk that may be such a copy, and is long enough for the slot.
 *
 * The work has three steps:
 * 1. fs_keep_newer runs for each shard number. It keeps only the chunks that matter (sift_slot).
 * 2. restore_sort_newer sorts them, and looks for the old chunks that lie in other shards.
 * 3. restore_follow_file runs for each file. The file takes the chunks of its last complete move.
 *    Without one, each slot takes its newest successor, unless the file is *intact*, which means
 *    that its old chunks are all there and unchanged. A file that has newer chunks and takes none
 *    is *reverted*. In each case the file keeps the size and the slots of the backup.
 *
 * A move raises the file's generation by FS_MOVE_STEP (1,024) at its beginning, and again at its
 * end. For example, the backup has a file of generation 100 with two slots. A move raises that to
 * 1,124, and writes its chunks under 1,123. If the disks have both of those, and lack an old chunk,
 * the file takes both, and their layout. If the disks have only one, the move was not finished and
 * has deleted nothing, so the file keeps its old chunks. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/restore/restore.h"
#include "metaserver/fs/restore/restore_newer.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))
/* A client can give a chunk any id, and a file's generation must not wrap. This is well above what
 * restore.c raises honest files to. */
#define FORGED_FROM (UINT32_MAX / 8 * 7)

static int by_inode(const void *left, const void *right)
{
    const struct fs_found *a = left, *b = right;
    return ORDER(a->id.inode, b->id.inode);
}

static int by_slot(const void *left, const void *right)
{
    const struct fs_found *a = left, *b = right;
    return a->id.inode != b->id.inode ? ORDER(a->id.inode, b->id.inode)
                                      : ORDER(a->id.index, b->id.index);
}

/* Groups the chunks by file and move. A file's last move comes first. */
static int by_move(const void *left, const void *right)
{
    const struct fs_found *a = left, *b = right;
    if (a->id.inode != b->id.inode)
        return ORDER(a->id.inode, b->id.inode);
    return a->id.generation != b->id.generation ? ORDER(b->id.generation, a->id.generation)
                                                : ORDER(a->layout, b->layout);
}

static int by_chunk(const void *left, const void *right)
{
    return by_move(left, right) != 0 ? by_move(left, right) : by_slot(left, right);
}

/* The number of chunks from `first` on that compare equal to it. */
static size_t run_length(const struct fs_found *first, size_t count,
                         int (*compare)(const void *, const void *))
{
    CHECK(count > 0);
    size_t n = 1;
    while (n < count && compare(first, first + n) == 0)
        n++;
    return n;
}

/* ---- which chunks matter ---- */

/* True if chunks of this generation are those of a move, and only moves have raised the file's
 * generation since the backup. FS_MOVE_STEP truncates give the same result as a move. */
static bool is_of_a_move(const struct inode *i, uint32_t generation)
{
    uint64_t begun = generation + 1ull; /* the file's generation while it moved */
    if (begun == i->chunk_generation)
        return i->moving_layout != 0;
    return begun > i->chunk_generation && (begun - i->chunk_generation) % FS_MOVE_STEP == 0;
}

/* True if a move may have made the chunk. A freeze or a copy-on-write before the move shifts its
 * generation, so that is_of_a_move fails. Then only the other shard table shows the move. */
static bool may_be_moved(const struct fs_found *chunk, const struct inode *i)
{
    return is_of_a_move(i, chunk->id.generation) ||
           (chunk->layout != i->layout && chunk->id.generation > i->chunk_generation);
}

/* True if this is the old chunk of the slot. */
static bool is_slot_chunk(const struct fs_found *chunk, const struct inode *i,
                          const struct rec_chunk_slot *slot)
{
    struct chunk_id id = slot_chunk(i->number, slot);
    return chunk_id_equal(&chunk->id, &id) && (chunk->layout == i->layout || chunk->is_cold);
}

/* True if a file with this layout can take the chunk. A cold successor is in no table of replicas,
 * so it fits any layout (E27). */
static bool fits_table(const struct fs_found *chunk, uint8_t layout)
{
    return chunk->layout == layout || (chunk->is_cold && !chunk->is_in_backup);
}

/* True if a copy-on-write may have made the chunk (F7). A truncate and a rewrite leave the same
 * kind of chunk, so the restore treats both alike. */
static bool may_be_cow(const struct fs_found *chunk, const struct inode *i)
{
    return !chunk->is_in_backup && fits_table(chunk, i->layout) &&
           chunk->id.generation >= i->chunk_generation;
}

static bool is_successor(const struct fs_found *chunk, const struct inode *i,
                         const struct rec_chunk_slot *slot)
{
    return (may_be_moved(chunk, i) || may_be_cow(chunk, i)) && chunk->length >= slot->length &&
           !chunk->is_draft && chunk->id.generation < FORGED_FROM;
}

/* Reads the inode and the slot to which the chunk's id points. The slot's generation is 0 if the
 * backup has no such slot. */
static int slot_in_backup(struct fs_view *v, const struct chunk_id *id, struct inode *ret_inode,
                          struct rec_chunk_slot *ret)
{
    *ret = (struct rec_chunk_slot){0};
    int status = inode_get(v, id->inode, ret_inode);
    if (status == 0 && S_ISREG(ret_inode->mode))
        status = chunk_get(v, ret_inode, id->index, ret);
    return status == -ERR_NO_ENTRY ? 0 : status;
}

/* Sets the flags of the chunks of one slot, and appends those that matter to `kept`:
 * - *news*: the old chunk if it was written since the backup, and each successor. A cold chunk with
 *   too few parts is no news if a later successor can be read.
 * - an *origin*: any other shared chunk. Step 2 looks for it on behalf of the file's clones.
 * - a *trace*: any other newer chunk of a file. No slot takes it, but it shows a later write.
 * The old chunk counts as missing if it has too few parts (E11), or if it was trimmed below the
 * slot's length. `kept` may be the same memory as `chunks`, or lie before it. */
static int sift_slot(struct fs_view *v, const struct fs_found *chunks, size_t count,
                     struct fs_found *kept, size_t *kept_count)
{
    struct inode i = {0};
    struct rec_chunk_slot slot;
    int status = slot_in_backup(v, &chunks->id, &i, &slot);
    bool has_old = false, has_successor = false;
    uint32_t whole = 0; /* the newest successor that can be read */
    for (size_t n = 0; n < count; n++) {
        CHECK(by_slot(chunks, &chunks[n]) == 0);
        bool is_trimmed = chunks[n].is_member && chunks[n].length < slot.length;
        has_old |= is_slot_chunk(&chunks[n], &i, &slot) && !chunks[n].is_partial && !is_trimmed;
        has_successor |= !chunks[n].is_after_restore && is_successor(&chunks[n], &i, &slot);
        if (!chunks[n].is_partial && is_successor(&chunks[n], &i, &slot) &&
            chunks[n].id.generation > whole)
            whole = chunks[n].id.generation;
    }
    CHECK(kept + *kept_count <= chunks); /* no chunk is overwritten before it is read */
    for (size_t n = 0; status == 0 && n < count; n++) {
        struct fs_found one = chunks[n];
        one.has_old = has_old;
        one.has_successor = has_successor;
        one.is_in_backup = is_slot_chunk(&one, &i, &slot);
        bool is_leftover = one.is_partial && one.id.generation < whole;
        bool is_news = slot.generation != 0 && !is_leftover &&
                       (one.is_in_backup ? one.is_newer : is_successor(&one, &i, &slot));
        one.is_origin = !is_news && shared_exists(v, one.id);
        one.is_trace = !is_news && !one.is_origin && one.is_newer && S_ISREG(i.mode);
        if (is_news || one.is_origin || one.is_trace)
            kept[(*kept_count)++] = one;
    }
    return status;
}

int fs_keep_newer(struct fs_view *v, struct fs_found *chunks, size_t *count)
{
    size_t kept = 0;
    int status = 0;
    if (*count > 0)
        qsort(chunks, *count, sizeof *chunks, by_slot);
    for (size_t at = 0, n; status == 0 && at < *count; at += n) {
        n = run_length(chunks + at, *count - at, by_slot);
        status = sift_slot(v, chunks + at, n, chunks, &kept);
    }
    *count = kept;
    return status;
}

/* ---- which files take them ---- */

/* True if the move has a chunk for each slot, and an old chunk is missing. An unfinished move has
 * deleted no old chunk, so a file never takes its partial copies (D4). */
static bool move_replaces_old(const struct inode *i, const struct fs_found *chunks, size_t count)
{
    bool is_needed = false;
    for (size_t n = 0; n < count; n++)
        is_needed |= !chunks[n].has_old;
    return is_needed && count == i->chunk_total;
}

/* Step 2. Sorts the chunks by file, with the newest generation first, and corrects `has_old`.
 * sift_slot has seen only the slot's own shard. But the old chunk lies in another shard if it is
 * packed, or if it was cloned from another file, the slot's `origin`. Then it removes the chunks
 * that were kept only for this search, and returns the number of the others. */
size_t restore_sort_newer(struct fs_view *v, const struct fs_seen *seen)
{
    struct fs_found *chunks = seen->newer;
    size_t count = seen->newer_count;
    struct inode i;
    struct rec_chunk_slot slot;
    size_t kept = 0;
    if (count > 0)
        qsort(chunks, count, sizeof *chunks, by_chunk);
    for (size_t n = 0; n < count; n++) {
        if (view_fail(v, slot_in_backup(v, &chunks[n].id, &i, &slot)) != 0 || slot.generation == 0)
            continue;
        struct fs_found old = {.id = slot_chunk(i.number, &slot), .layout = i.layout};
        bool is_packed = fs_is_in_found_bundle(v, seen, &old.id, slot.length);
        chunks[n].has_old |= is_packed;
        if (is_packed || slot.origin == 0)
            continue;
        struct cold cold = fs_chunk_cold(v, &old.id);
        old.layout = cold.layout != 0 ? cold.warm_layout : old.layout;
        const struct fs_found *found = bsearch(&old, chunks, count, sizeof *chunks, by_chunk);
        bool is_trimmed = found && found->is_member && found->length < slot.length;
        chunks[n].has_old = found && !found->is_partial && !is_trimmed;
    }
    for (size_t n = 0; n < count; n++)
        if (!chunks[n].is_origin)
            chunks[kept++] = chunks[n];
    return kept;
}

/* The file takes the chunks of its last whole move, if there is one. */
static bool follow_move(struct op *o, struct inode *i, const struct fs_found *chunks, size_t count)
{
    for (size_t at = 0, n; at < count; at += n) {
        const struct fs_found *first = chunks + at;
        n = run_length(first, count - at, by_move);
        if (first->is_in_backup || !may_be_moved(first, i) || !move_replaces_old(i, first, n))
            continue;
        CHECK(n == i->chunk_total && first->id.inode == i->number); /* one for each slot */
        CHECK(first->id.generation < FORGED_FROM &&
              first->id.generation + 1 >= i->chunk_generation);
        for (size_t k = 0; k < n; k++)
            CHECK(first[k].is_in_backup || !first[k].is_draft); /* F7 */
        chunks_replace(o, i, first->id.generation, false);
        inode_set_layout(o->fs, i, first->layout);
        i->chunk_generation = first->id.generation + 1;
        i->data_version = o->index;
        inode_changed(o, i); /* nothing proves that it was not written, too */
        return true;
    }
    return false;
}

/* True if a move may have skipped the slot: its chunk is cold, or was so and is in a single now. */
static bool has_own_table(struct fs_view *v, const struct inode *i,
                          const struct rec_chunk_slot *slot)
{
    struct chunk_id id = slot_chunk(i->number, slot);
    struct sealed s;
    return slot->generation != 0 && fs_sealed(v, &id, &s) &&
           (s.cold.layout != 0 || packed_is_single(&s.packed));
}

static uint32_t count_own_tables(struct fs_view *v, const struct inode *i)
{
    struct rec_chunk_slot slot;
    uint32_t count = 0;
    for (uint32_t from = 0; from < FILE_CHUNKS_MAX && slot_from(v, i, from, &slot) == 0;
         from = slot.index + (slot.index < UINT32_MAX))
        count += has_own_table(v, i, &slot);
    return count;
}

/* True if the file has moved into the table `layout`. That needs three things:
 * - Each slot has a chunk that fits the table, or is one of the `cold_count` slots that a move does
 *   not copy.
 * - Each slot whose old chunk is missing, and that has successors, has one that fits.
 * - At least one slot needs such a chunk, because its old chunk is missing.
 * `chunks` are sorted by slot. */
static bool is_whole_in(struct fs_view *v, const struct inode *i, uint8_t layout,
                        const struct fs_found *chunks, size_t count, uint32_t cold_count)
{
    bool is_needed = false;
    uint64_t slots = cold_count;
    for (size_t at = 0, n; at < count; at += n) {
        struct rec_chunk_slot slot = {0};
        bool has_fit = false;
        n = run_length(chunks + at, count - at, by_slot);
        for (size_t k = at; k < at + n; k++)
            has_fit |= fits_table(&chunks[k], layout);
        (void)chunk_get(v, i, chunks[at].id.index, &slot);
        if (!has_fit && !chunks[at].has_old)
            return false;
        slots += has_fit && !has_own_table(v, i, &slot);
        is_needed |= has_fit && !chunks[at].has_old;
    }
    return is_needed && slots == i->chunk_total;
}

/* Returns the layout that the file had last. It serves the moves that follow_move misses because no
 * single generation has a chunk for each slot: those after which chunks were copied on write, and
 * those that have skipped cold chunks. It tries each table once, the newest chunk's first. */
static uint8_t present_table(struct fs_view *v, const struct inode *i,
                             const struct fs_found *chunks, size_t count)
{
    struct fs_found *sorted = xcalloc(count + 1, sizeof *sorted);
    uint32_t cold_count = count_own_tables(v, i);
    bool has_cold = cold_count > 0;
    uint8_t found = i->layout;
    struct layout_set tried = {0};
    for (size_t n = 0; n < count; n++) {
        sorted[n] = chunks[n];
        has_cold |= chunks[n].is_cold;
    }
    qsort(sorted, count, sizeof *sorted, by_slot);
    layout_set_add(&tried, i->layout);
    for (const struct fs_found *next = chunks; next < chunks + count && found == i->layout;
         next++) {
        if (layout_set_has(tried, next->layout) || next->is_cold ||
            (!has_cold && is_of_a_move(i, next->id.generation)))
            continue;
        layout_set_add(&tried, next->layout);
        if (is_whole_in(v, i, next->layout, sorted, count, cold_count))
            found = next->layout;
    }
    free(sorted);
    return found;
}

/* True if the file can have the bytes of the backup: none of its chunks was written in place, or
 * deleted after a copy-on-write. */
static bool is_intact(const struct inode *i, const struct fs_found *chunks, size_t count)
{
    for (const struct fs_found *chunk = chunks; chunk < chunks + count; chunk++)
        if (chunk->is_in_backup || (may_be_cow(chunk, i) && !chunk->has_old))
            return false;
    return true;
}

/* Unless the file is intact and in its old table, each slot takes its newest successor. A slot does
 * so even if a snapshot has kept its old chunk, because the file would otherwise mix old and new
 * contents. The newest chunks come first, so the slot then ignores the older ones. It also ignores
 * the chunks of an abandoned move, if the old chunk is there. True if any slot has changed. */
static bool follow_cow(struct op *o, struct inode *i, const struct fs_found *chunks, size_t count)
{
    uint32_t highest = 0;
    uint8_t layout = present_table(o->view, i, chunks, count);
    struct rec_chunk_slot slot;
    if (layout == i->layout && is_intact(i, chunks, count))
        return false;
    for (const struct fs_found *chunk = chunks; chunk < chunks + count; chunk++) {
        bool is_copy = layout == i->layout ? may_be_cow(chunk, i) : fits_table(chunk, layout);
        bool is_abandoned =
            layout == i->layout && chunk->has_old && is_of_a_move(i, chunk->id.generation);
        if (!is_copy || is_abandoned || chunk_get(o->view, i, chunk->id.index, &slot) != 0 ||
            (slot.origin == 0 && slot.generation >= chunk->id.generation))
            continue;
        CHECK(chunk->id.inode == i->number && !chunk->is_trace && !chunk->is_origin);
        CHECK(chunk->is_in_backup || (!chunk->is_draft && chunk->id.generation < FORGED_FROM));
        slot_replace(o, i, &slot, chunk->id.generation);
        highest = slot.generation > highest ? slot.generation : highest;
    }
    if (highest == 0)
        return false;
    inode_set_layout(o->fs, i, layout);
    i->chunk_generation = highest;
    return true;
}

/* Moves the chunks that the file may take to the front, in order. Returns their number.
 *
 * The disks may have chunks that were written after another restore. That restore may have used an
 * older backup, so such a chunk may have older bytes than this backup (F8). The file therefore
 * takes them only if one of its slots has no other chunk. It never takes a trace. */
static size_t keep_candidates(struct fs_found *chunks, size_t count)
{
    size_t kept = 0;
    bool takes_any = false;
    for (const struct fs_found *c = chunks; c < chunks + count; c++)
        takes_any |= c->is_after_restore && !c->is_trace &&
                     (c->is_in_backup || !(c->has_old || c->has_successor));
    for (size_t n = 0; n < count; n++)
        if (!chunks[n].is_trace && (takes_any || !chunks[n].is_after_restore))
            chunks[kept++] = chunks[n];
    return kept;
}

void restore_mark_written(struct op *o, struct inode *i)
{
    inode_contents_changed(o, i);
    i->mode &= ~set_id_rights(i, &(struct wire_caller){.uid = 0});
}

/* Step 3, for the file of chunks[0]. The file counts as *written* if it may have other bytes than
 * in the backup, as *moved* if only moves have changed it, and otherwise as reverted. Each gets a
 * new ctime. Returns the number of its chunks. */
size_t restore_follow_file(struct op *o, struct fs_found *chunks, size_t count,
                           struct fs_restored *restored)
{
    struct inode i;
    size_t used = run_length(chunks, count, by_inode);
    bool is_written = false;
    if (inode_get(o->view, chunks->id.inode, &i) != 0)
        return used;
    size_t n = keep_candidates(chunks, used);
    restored->changed_ns = i.ctime_ns > restored->changed_ns ? i.ctime_ns : restored->changed_ns;
    for (size_t k = 0; k < n; k++)
        is_written |= chunks[k].is_in_backup;
    const struct inode before = i;
    bool has_moved = follow_move(o, &i, chunks, n);
    is_written |= has_moved && !is_of_a_move(&before, i.chunk_generation - 1);
    is_written |= !has_moved && follow_cow(o, &i, chunks, n);
    if (is_written)
        restore_mark_written(o, &i);
    bool is_reverted = !is_written && !has_moved;
    if (is_reverted)
        inode_changed(o, &i); /* so that the operator finds it */
    restored->written_count += is_written;
    restored->moved_count += has_moved && !is_written;
    restored->reverted_count += is_reverted;
    CHECK(i.size == before.size && i.chunk_total == before.chunk_total); /* those of the backup */
    CHECK(!is_reverted ||
          (i.layout == before.layout && i.chunk_generation == before.chunk_generation));
    inode_put(o->fs, &i);
    return used;
}
