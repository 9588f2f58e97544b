/* A restore lists the chunks on the disks, and finds those that are newer than the backup, or
 * stored elsewhere than it says (docs/internals/backup.md, "Files with newer chunks"). Since the
 * backup, a chunk may have been written, erasure-coded or packed, and its old copies deleted.
 *
 * All shards are listed twice (restore_list_chunks):
 * 1. The first listing takes only bundles, and judges how complete each is. restore_bundles.c then
 *    reads which members the new ones hold.
 * 2. The second listing takes the chunks of files. Each member of a new bundle counts as a further
 *    copy of its chunk.
 *
 * A chunk slot has the same shard number in every table, so one shard number at a time is enough. A
 * *lister* asks each target that has this shard in any table (advance, ask, on_list, note_row).
 * end_shard then judges what was found:
 * - fold_parts combines the parts of each cold chunk into one copy.
 * - add_members adds the members of new bundles, and decides which place each gets.
 * - The copy with the highest version stands for its chunk. The copies from the first two steps get
 *   the highest epoch, so that they beat replicas.
 *
 * A disk is *silent* if it does not reply, and the operator has allowed that with --allow-silent. A
 * *failed try* is a bundle or a set of parts that was written, but never committed. It has the
 * right bytes, but may be incomplete. A chunk's `seq` begins at the log index of its last write,
 * which shows whether it is newer than the backup. */
#include <limits.h>
#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/net/rpc_client.h"
#include "metaserver/backup/backup.h"
#include "metaserver/backup/restore_bundles.h"
#include "metaserver/backup/restore_parts.h"
#include "metaserver/fs/places/bundles.h"

enum { LISTERS = 32, LIST_MS = 60000 };

/* One copy of a chunk: a replica, all its parts together, or its place in a new bundle. */
struct copy {
    struct fs_found chunk;
    struct chunk_version version;
    struct cold cold; /* if chunk.is_cold */
    unsigned missing; /* if chunk.is_cold: parts that were not found */
};

/* One of LISTERS parallel series of requests. It lists one shard number after the other. */
struct lister {
    struct listing *listing;
    struct msg_chunk_list ask;
    const struct target *target;
    unsigned member_next; /* in the chain of `ask` */
    struct bytes found;   /* struct copy */
    struct bytes parts;   /* struct found_part */
};

struct listing {
    struct metaserver *m;
    const struct shard_table *table;
    struct rpc_peer *const *peers;
    struct bytes newer;  /* struct fs_found */
    struct bytes cold;   /* struct fs_found_cold */
    struct bytes packed; /* struct fs_found_packed */
    struct bundle_search bundles;
    bool only_bundles, is_rolled_back;
    struct map queued; /* with is_rolled_back: the numbers of the bundles whose delete is queued */
    struct fs_seen *seen;
    uint64_t seq_of_backup;
    /* A higher seq was written after another restore since this backup. A restore steps
     * FS_RESTORE_STEP above the index that the disks have recorded, which may lie before this
     * backup. So the bound is half a step. */
    uint64_t seq_of_restore;
    uint32_t shard_next;
    unsigned under_way;
    int status;
    const struct target *failed; /* whose reply has set `status`; or NULL */
    struct err_text *why;
};

static struct rpc_peer *peer_of(const struct listing *l, const struct target *target)
{
    return l->peers[target - l->table->targets];
}

/* Lists the targets that may have the shard's chunks: all of a cold shard, and the in-sync ones of
 * a warm shard. The last in-sync target keeps that state when it dies, so it is listed, too. */
static unsigned list_shard_targets(const struct listing *l, uint8_t layout, uint32_t shard,
                                   uint32_t ret[SLOTS_MAX + 1])
{
    const struct shard *s = shard_table_shard(l->table, layout, shard);
    unsigned count = 0;
    for (unsigned i = 0; s && i <= layout_copies(layout); i++) {
        uint32_t id = i < layout_copies(layout) ? s->slot[i].target : s->move.incoming;
        if (id != 0 && (layout_is_cold(layout) || shard_has_in_sync(s, layout, id)))
            ret[count++] = id;
    }
    return count;
}

/* The next member that has replied. NULL: there is no such table, or no further member. */
static const struct target *next_member(struct lister *lister)
{
    const struct listing *l = lister->listing;
    uint32_t members[SLOTS_MAX + 1];
    unsigned count = list_shard_targets(l, lister->ask.layout, lister->ask.shard, members);
    while (lister->member_next < count) {
        const struct target *target = shard_table_target(l->table, members[lister->member_next++]);
        if (target && peer_of(l, target))
            return target;
    }
    return NULL;
}

static unsigned count_silent(const struct listing *l, uint8_t layout, uint32_t shard)
{
    uint32_t members[SLOTS_MAX + 1];
    unsigned count = 0;
    for (unsigned i = list_shard_targets(l, layout, shard, members); i-- > 0;)
        count += !peer_of(l, shard_table_target(l->table, members[i]));
    return count;
}

static int by_chunk(const struct copy *a, const struct copy *b)
{
    return a->chunk.layout != b->chunk.layout ? a->chunk.layout - b->chunk.layout
                                              : chunk_id_compare(&a->chunk.id, &b->chunk.id);
}

static int newest_first(const void *left, const void *right)
{
    const struct copy *a = left, *b = right;
    int order = by_chunk(a, b);
    if (order == 0)
        order = chunk_version_compare(&b->version, &a->version);
    return order != 0 ? order : a->chunk.is_partial - b->chunk.is_partial;
}

static struct copy copy_of(const struct listing *l, uint8_t layout,
                           const struct rec_chunk_inventory *row);

static int compare_chunks(const void *left, const void *right)
{
    return by_chunk(left, right);
}

/* The parts that a copy needs to have k. A part with lost blocks counts as there. */
static uint8_t parts_lacking(const struct copy *c)
{
    unsigned spare = layout_parity(c->cold.layout);
    return c->missing > spare ? (uint8_t)(c->missing - spare) : 0;
}

/* The chunk's newest replicas, in a sorted list. Parts under its own id count as one. */
struct replicas {
    unsigned count;
    uint64_t seq;
    uint32_t length;
    uint8_t lacking; /* as parts_lacking; UINT8_MAX if nothing was found */
};

static struct replicas find_replicas(const struct copy *all, size_t count, const struct copy *of)
{
    const struct copy *at = count ? bsearch(of, all, count, sizeof *all, compare_chunks) : NULL;
    while (at && at > all && by_chunk(at - 1, of) == 0)
        at--;
    if (!at)
        return (struct replicas){.lacking = UINT8_MAX};
    struct replicas r = {0, at->version.seq, at->chunk.length, parts_lacking(at)};
    for (; at < all + count && by_chunk(at, of) == 0 && at->version.seq == r.seq; at++)
        r.count += !at->chunk.is_partial;
    return r;
}

/* True if a chunk of which parts were found is to count as cold (E11). `r` are its replicas.
 * - Without replicas it is cold if k parts are there, or if no silent disk can have a replica.
 * - With replicas it needs k flawless parts, which must not be older than the replicas.
 * - If both have the same bytes, it is cold unless a part is missing and no replica is. Such parts
 *   are rather those of a failed try, which no repair has completed. */
static bool is_cold(const struct listing *l, uint32_t shard, const struct folded *parts,
                    struct replicas r)
{
    uint32_t members[SLOTS_MAX + 1];
    uint8_t warm = parts->cold.warm_layout;
    if (r.count == 0)
        return parts->missing <= layout_parity(parts->cold.layout) ||
               count_silent(l, warm, shard) == 0;
    if (!parts->is_whole || parts->cold.seq != r.seq)
        return parts->is_whole && parts->cold.seq > r.seq;
    return parts->missing == 0 || r.count < list_shard_targets(l, warm, shard, members);
}

/* True if the chunk is better off in another code than the backup has (E25): that code has k
 * flawless parts, or the backup's code lacks k parts even with those of the silent disks. */
static bool leaves_code(const struct listing *l, uint32_t shard, const struct cold *known,
                        unsigned known_count, const struct folded *best)
{
    return !cold_equal(&best->cold, known) &&
           (best->is_whole ||
            known_count + count_silent(l, known->layout, shard) < layout_needed(known->layout));
}

/* Adds a copy for each chunk that its parts show to be cold. A single and a chunk that the backup
 * has cold always are. Also lists in l->cold each chunk with parts, unless it keeps the code that
 * the backup has. */
static void fold_parts(struct lister *lister)
{
    struct listing *l = lister->listing;
    struct found_part *parts = (void *)lister->parts.data;
    size_t count = lister->parts.size / sizeof *parts,
           replica_count = lister->found.size / sizeof(struct copy);
    parts_sort(parts, count);
    if (count > 0 && replica_count > 0)
        qsort(lister->found.data, replica_count, sizeof(struct copy), newest_first);
    for (size_t at = 0, used; at < count; at += used) {
        struct folded best;
        struct cold known = fs_chunk_cold(l->m->view, &parts[at].chunk);
        unsigned known_count;
        used = parts_fold(parts + at, count - at, &known, &best, &known_count);
        struct rec_chunk_inventory row = {.id = parts[at].chunk,
                                          .version_epoch = UINT64_MAX,
                                          .version_seq = best.cold.seq,
                                          .length = best.cold.length};
        struct copy one = copy_of(l, best.cold.warm_layout, &row);
        bool has_cooled = chunk_id_is_single(&row.id) ||
                          is_cold(l, lister->ask.shard, &best,
                                  find_replicas((void *)lister->found.data, replica_count, &one));
        bool is_news = !l->table->shards[known.layout] ||
                       leaves_code(l, lister->ask.shard, &known, known_count, &best);
        has_cooled = has_cooled || known.layout != 0;
        struct fs_found_cold found = {row.id, has_cooled ? best.cold : (struct cold){0}};
        one.chunk.is_cold = true;
        one.chunk.is_partial = !best.is_whole;
        one.cold = best.cold;
        one.missing = best.missing;
        if (has_cooled)
            bytes_append(&lister->found, &one, sizeof one);
        if (is_news && !l->only_bundles)
            bytes_append(&l->cold, &found, sizeof found);
    }
    bytes_clear(&lister->parts);
}

/* True if silent disks may have the chunk where the backup expects it. `warm`: its table if it is
 * loose there. */
static bool may_be_on_silent(const struct listing *l, const struct sealed *old, uint8_t warm)
{
    struct chunk_id id = old->packed.bundle != 0 ? packed_bundle(&old->packed) : old->id;
    uint8_t layout = old->packed.layout != 0 ? old->packed.layout : warm;
    if (old->cold.layout != 0)
        layout = old->cold.layout;
    return count_silent(l, layout, ring_shard_of_chunk(id.inode, id.index, l->table->shard_count)) >
           0;
}

/* True if the chunk is better off in the new bundle than where the backup has it. `r` are the
 * replicas under its own id.
 * - If these replicas, or the backup's bundle, are there too, the new bundle wins only if it is
 *   complete and has all bytes. An incomplete one may be that of a failed try.
 * - Otherwise it wins if it can be read, or has k parts, even if one of them is flawed. These are
 *   preferred to an old place that only silent disks may have. The operator has declared those
 *   disks lost with --allow-silent, and can repeat the restore if one returns.
 * - With fewer parts it is the last resort. It loses to an old place that lacks no more parts, and
 *   a single also to one that a silent disk may have. */
static bool prefers_bundle(const struct listing *l, const struct found_member *m, struct replicas r)
{
    struct sealed old;
    (void)fs_stored(l->m->view, &m->chunk.id, &old);
    bool has_other = (r.count > 0 && r.seq == m->chunk.seq) ||
                     fs_is_in_found_bundle(l->m->view, l->seen, &m->chunk.id, 0);
    bool is_trimmed =
        m->chunk.packed.length < old.packed.length || m->chunk.packed.length < r.length;
    if (has_other)
        return m->bundle->state == BUNDLE_COMPLETE && !is_trimmed;
    if (m->bundle->lacking == 0)
        return true;
    /* Each part of a single names its member, even in a failed try. So a few parts do not prove
     * that the single was committed. One lost block makes each try fail, and the old place then
     * still has all other blocks. */
    const struct fs_found_bundle *before = fs_found_bundle(l->seen, &old.packed);
    if ((before ? before->lacking : r.lacking) <= m->bundle->lacking)
        return false;
    return !packed_is_single(&m->chunk.packed) || !may_be_on_silent(l, &old, m->bundle->layout);
}

/* Adds a copy for each chunk in a new bundle, and decides its place. */
static void add_members(struct lister *lister)
{
    struct listing *l = lister->listing;
    size_t count, replica_count = lister->found.size / sizeof(struct copy);
    const struct found_member *all = bundle_search_members(&l->bundles, lister->ask.shard, &count);
    if (count > 0 && replica_count > 0)
        qsort(lister->found.data, replica_count, sizeof(struct copy), newest_first);
    for (size_t n = 0; n < count; n++) {
        struct fs_found_packed found = all[n].chunk;
        const struct fs_found_bundle *b = all[n].bundle;
        struct copy one = copy_of(l, b->layout,
                                  &(struct rec_chunk_inventory){.id = found.id,
                                                                .version_epoch = UINT64_MAX,
                                                                .version_seq = found.seq,
                                                                .length = found.packed.length});
        struct copy own = one;
        struct cold cold = fs_chunk_cold(l->m->view, &found.id);
        own.chunk.layout = cold.layout != 0 ? cold.warm_layout : b->layout;
        struct replicas r = find_replicas((void *)lister->found.data, replica_count, &own);
        /* The replicas were written after an earlier restore that has not seen the bundle. */
        if (r.seq > found.seq)
            continue;
        one.chunk.is_member = true;
        one.chunk.is_cold = packed_is_single(&found.packed);
        one.chunk.is_partial = b->state <= BUNDLE_UNREADABLE;
        if (prefers_bundle(l, &all[n], r))
            bytes_append(&lister->found, &one, sizeof one);
        else
            /* It keeps its place, and is only sealed. */
            found.packed = (struct packed){0};
        bytes_append(&l->packed, &found, sizeof found);
    }
}

/* Judges the state of a bundle, and passes it to the search. `best` is its first copy in a sorted
 * list. A cold bundle with fewer than k flawless parts is UNREADABLE if it has k parts together
 * with those that silent disks may have, and else LOST. */
static void add_bundle(struct lister *lister, const struct copy *best, const struct copy *end)
{
    struct listing *l = lister->listing;
    struct fs_found_bundle b = {.id = best->chunk.id,
                                .cold = best->cold,
                                .length = best->chunk.length,
                                .layout = best->chunk.layout,
                                .is_new = fs_bundle_is_new(l->m->view, &best->chunk)};
    uint32_t members[SLOTS_MAX + 1], shard = lister->ask.shard;
    unsigned replicas = find_replicas(best, (size_t)(end - best), best).count;
    if (best->chunk.is_partial) {
        unsigned spare = layout_parity(b.cold.layout) + count_silent(l, b.cold.layout, shard);
        b.lacking = parts_lacking(best);
        b.state = best->missing <= spare ? BUNDLE_UNREADABLE : BUNDLE_LOST;
    } else if (best->chunk.is_cold) {
        b.state = best->missing == 0 ? BUNDLE_COMPLETE : BUNDLE_DEGRADED;
    } else {
        b.state = replicas >= list_shard_targets(l, b.layout, shard, members) ? BUNDLE_COMPLETE
                                                                              : BUNDLE_DEGRADED;
    }
    /* A cold single that the backup seems to have discarded is kept as a last resort. An earlier
     * restore may have given out its number again, and its version, which is that of its member,
     * does not show that. The queued delete spares it (E25). A state that was rolled back may have
     * given out the number of any bundle again, so it keeps all whose delete it has not queued. */
    bool is_spared =
        (chunk_id_is_single(&b.id) && best->chunk.is_cold) ||
        (l->is_rolled_back && chunk_id_is_servers(&b.id) && !map_get(&l->queued, b.id.inode));
    if (!b.is_new && is_spared && !bundle_exists(l->m->view, &b.id)) {
        b.is_new = true;
        b.state = b.state == BUNDLE_COMPLETE ? BUNDLE_DEGRADED : b.state;
    }
    if (best->chunk.is_cold || !best->chunk.is_draft) /* no part is ever a draft */
        bundle_search_add(&l->bundles, &b);
}

/* Judges all that was found for one shard number. The newest copy stands for its chunk, because any
 * one target may have lost its own (F7). */
static void end_shard(struct lister *lister)
{
    struct listing *l = lister->listing;
    fold_parts(lister);
    add_members(lister);
    struct copy *all = (void *)lister->found.data;
    size_t total = lister->found.size / sizeof *all, count = 0;
    if (total == 0)
        return;
    qsort(all, total, sizeof *all, newest_first);
    struct fs_found *chunks = xcalloc(total, sizeof *chunks);
    for (size_t n = 0; n < total; n++) {
        if (n > 0 && by_chunk(&all[n - 1], &all[n]) == 0)
            continue;
        if (l->only_bundles)
            add_bundle(lister, &all[n], all + total);
        else
            chunks[count++] = all[n].chunk;
    }
    int status = fs_keep_newer(l->m->view, chunks, &count);
    if (status != 0)
        l->status = err_set((enum err) - status, l->why, "cannot read the new database: %s",
                            err_text(status));
    bytes_append(&l->newer, chunks, count * sizeof *chunks);
    bytes_clear(&lister->found);
    free(chunks);
}

/* Goes on to the next member, table or shard number. False: there is none. */
static bool advance(struct lister *lister)
{
    struct listing *l = lister->listing;
    lister->ask.after = (struct chunk_id){0};
    while (!(lister->target = next_member(lister))) {
        if (table_next(lister->ask.layout) == 0) {
            end_shard(lister);
            if (l->shard_next == l->table->shard_count)
                return false;
            lister->ask =
                (struct msg_chunk_list){.shard = l->shard_next++, .only_bundles = l->only_bundles};
        }
        lister->ask.layout = table_next(lister->ask.layout);
        lister->member_next = 0;
    }
    return true;
}

/* A copy with a bad header has no version and no length. It counts as whole, as it does once its
 * server has given it up. So its file reads an error there, and not an older chunk. */
static struct copy copy_of(const struct listing *l, uint8_t layout,
                           const struct rec_chunk_inventory *row)
{
    bool is_bad = row->version_epoch == 0;
    return (struct copy){.chunk = {.id = row->id,
                                   .length = is_bad ? CHUNK_SIZE : row->length,
                                   .layout = layout,
                                   .is_newer = row->version_seq > l->seq_of_backup,
                                   .is_after_restore = row->version_seq > l->seq_of_restore,
                                   .is_draft = !is_bad && chunk_seq_is_draft(row->version_seq)},
                         .version = {row->version_epoch, row->version_seq}};
}

/* Files one row of a listing as a part, as a source of a bundle's contents, or as a replica. A part
 * without a valid header is ignored. So are the replicas of a chunk that the backup has cold, and
 * all copies of one that it has packed: no reader would ask them, and their delete may be queued
 * (E11). */
static void note_row(struct lister *lister, const struct rec_chunk_inventory *row)
{
    struct copy one = copy_of(lister->listing, lister->ask.layout, row);
    struct found_part part = {.chunk = part_chunk(&row->id),
                              .cold = cold_of_version(lister->ask.layout, one.version),
                              .number = (uint8_t)part_number(&row->id),
                              .is_flawed = row->suspect != 0};
    bool is_part = layout_is_cold(lister->ask.layout);
    struct listing *l = lister->listing;
    struct sealed s;
    struct bundle b;
    struct bundle_holder holder = {.bundle = row->id.inode, .peer = peer_of(l, lister->target)};
    if (chunk_id_is_bundle(&row->id) != l->only_bundles)
        return;
    (void)fs_sealed(l->m->view, is_part ? &part.chunk : &row->id, &s);
    if (s.packed.bundle != 0 || (is_part ? !cold_is_valid(&part.cold) : s.cold.layout != 0))
        return;
    if (is_part) {
        bytes_append(&lister->parts, &part, sizeof part);
        holder.part = row->id;
        holder.cold = part.cold;
        if (chunk_id_is_single(&row->id) &&
            !(fs_bundle(l->m->view, &part.chunk, &b) && b.members > 0))
            bundle_search_add_holder(&l->bundles, &holder);
    } else if (l->only_bundles && row->id.index == BUNDLE_CONTENTS) {
        holder.layout = lister->ask.layout;
        if (!one.chunk.is_draft)
            bundle_search_add_holder(&l->bundles, &holder);
    } else {
        bytes_append(&lister->found, &one, sizeof one);
    }
}

static void ask(struct lister *lister);

static void on_list(void *arg, struct rpc_reply *reply)
{
    struct lister *lister = arg;
    struct listing *l = lister->listing;
    struct msg_resync_inventory_r r = {.end = 0};
    struct rec_chunk_inventory row;
    int status = reply->status ? reply->status : decode_resync_inventory_r(reply->body, &r);
    while (status == 0 && rec_chunk_inventory_next(&r.chunks.raw, &row)) {
        note_row(lister, &row);
        lister->ask.after = row.id;
    }
    if (status != 0 && l->status == 0) {
        l->status =
            err_set((enum err) - status, l->why,
                    "cannot list the chunks of %.80s (%s); check its log, and try again. If "
                    "the disk is permanently lost, add --allow-silent",
                    lister->target->name, err_text(status));
        l->failed = lister->target;
    }
    if (l->status == 0 && (!r.end || advance(lister)))
        ask(lister);
    if (--l->under_way == 0)
        loop_stop(l->m->loop);
}

static void ask(struct lister *lister)
{
    struct bytes body = {0};
    encode_chunk_list(&body, &lister->ask);
    struct rpc_call_options call = {
        .code = MSG_chunk_list, .body = bytes_slice(&body), .deadline_ms = loop_now_ms() + LIST_MS};
    lister->listing->under_way++;
    (void)rpc_call(peer_of(lister->listing, lister->target), &call, on_list, lister);
    bytes_release(&body);
}

/* Lists all shards. */
static void list_all(struct listing *l, bool only_bundles)
{
    struct lister listers[LISTERS];
    l->only_bundles = only_bundles;
    l->shard_next = 0;
    for (unsigned i = 0; i < LISTERS; i++) {
        /* Each lister starts behind the last member of the last table, so that `advance` gives it a
         * shard. */
        listers[i] = (struct lister){
            .listing = l,
            .ask = {.shard = UINT32_MAX,
                    .layout = layout_of_code(CLASS_COUNT - 1, DATA_PARTS_MAX, PARITY_MAX)},
            .member_next = UINT_MAX};
        if (advance(&listers[i]))
            ask(&listers[i]);
    }
    if (l->under_way > 0)
        loop_run(l->m->loop);
    if (l->under_way > 0) /* a signal */
        exit(1);
    for (unsigned i = 0; i < LISTERS; i++) {
        bytes_release(&listers[i].found);
        bytes_release(&listers[i].parts);
    }
}

static void find_queued_bundles(struct listing *l)
{
    for (struct fs_garbage g = {.seq = 0}; fs_next_garbage(l->m->view, g.seq, &g) == 0;)
        if (chunk_id_is_bundle(&g.id))
            (void)map_put(&l->queued, g.id.inode, l);
}

int restore_list_chunks(struct metaserver *m, const struct shard_table *table,
                        struct rpc_peer *const *peers, struct fs_seen *seen,
                        const struct target **failed, struct err_text *why)
{
    struct fs_status backup;
    fs_get_status(m->fs, &backup);
    struct listing l = {.m = m,
                        .table = table,
                        .peers = peers,
                        .bundles = {.m = m, .shard_count = table->shard_count},
                        .is_rolled_back = fs_is_rolled_back(m->fs, m->view),
                        .seen = seen,
                        .seq_of_backup = chunk_seq_at(backup.applied_index),
                        .seq_of_restore = chunk_seq_at(backup.applied_index + FS_RESTORE_STEP / 2),
                        .why = why};
    map_init(&l.queued, 0);
    if (l.is_rolled_back)
        find_queued_bundles(&l);
    list_all(&l, true);
    map_release(&l.queued);
    if (l.status == 0) {
        bundle_search_read(&l.bundles);
        seen->bundles = (void *)l.bundles.bundles.data;
        seen->bundle_count = l.bundles.bundles.size / sizeof *seen->bundles;
        if (l.bundles.generation > seen->generation)
            seen->generation = l.bundles.generation;
        list_all(&l, false);
    }
    bundle_search_release(&l.bundles);
    if (l.status != 0) {
        bytes_release(&l.newer);
        bytes_release(&l.cold);
        bytes_release(&l.packed);
        bytes_release(&l.bundles.bundles);
        seen->bundles = NULL;
        seen->bundle_count = 0;
    }
    *failed = l.failed;
    seen->cold = (void *)l.cold.data;
    seen->cold_count = l.cold.size / sizeof *seen->cold;
    seen->packed = (void *)l.packed.data;
    seen->packed_count = l.packed.size / sizeof *seen->packed;
    seen->newer = (void *)l.newer.data;
    seen->newer_count = l.newer.size / sizeof *seen->newer;
    return l.status;
}
