/* Finds replicas that have the same version and different bytes (docs/internals/scrub.md). Only a
 * defect causes that, and nothing can tell which is right. So this file changes no chunk. It keeps
 * a durable *list* of such chunks, which health and `cairn damage ls` show. All members list the
 * chunk, so the entry outlives the loss of a disk.
 *
 * Replicas are compared by the SHA-256 of a *piece* of up to 1 MiB. A version stands for one
 * content, so two hashes can be compared whenever their versions are equal, whatever is written
 * meanwhile. The outcome is an enum likeness, here from the best to the worst:
 *
 *   EQUAL      Versions and hashes are equal.
 *   UNKNOWN    A copy is missing, bad or a suspect; or another member does the comparing.
 *   WRITTEN    The versions differ, because the chunk is being written.
 *   UNASKED    A replica is out of sync, or does not answer.
 *   DIFFERENT  The versions are equal, and the hashes or lengths are not.
 *
 * Four jobs use the list, all in coroutines:
 *   1. The scrub compares each piece that it has read (differences_check).
 *   2. A *rewrite* by the leader, such as packing, copies one replica and then deletes all. That
 *      would destroy both the right bytes and the entry. So it first calls differences_rule_out.
 *   3. A copy-on-write cannot be refused, so it lists its new chunk (differences_pass_on). If that
 *      has equal replicas, no scrub would find it again. Such an entry has version zero.
 *   4. The *review* examines each entry every few seconds. It passes the entry on to new members,
 *      and drops it when its chunk is gone (may_drop_entry).
 *
 * No write ends an entry, even if the replicas are equal afterwards. A resync or a repair may have
 * copied the wrong bytes, or a program may have read them and written them back. */
#include <stdlib.h>

#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/level.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum {
    LISTED_MAX = 4096, /* further ones are only logged, and found again by a later round */
    REVIEW_EVERY_MS = 5000,
    REVIEW_REST_MS = 200, /* between two chunks */
    LOCK_POLL_MS = 10,
    RETRY_MS = 20,
    TRIES_WRITTEN = 5, /* for a chunk that is being written */
    SYNC_WAIT_MS = 60000,
    ASK_AGAIN_MS = 200,
    ASK_WAIT_MS = 15000,  /* for a member that does not reply; by then the table shows it as down */
    ASK_REST_MS = 600000, /* after that was in vain, each piece gets one try for so long */
};

static const struct small_file file = {"differences", "differences.new",
                                       UINT64_C(0x4649444e52494143)}; /* "CAIRNDIF" */

struct difference {
    struct chunk_id id;
    uint8_t layout;
    uint32_t offset;              /* of the MiB in which it was seen */
    struct chunk_version version; /* of the replicas at that time; or zero, see above */
    /* The epoch of the shard whose in-sync members have all been told by the review. It is not
     * saved, so it is 0 after a restart. */
    uint64_t told_epoch;
};

static struct slice key_of(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

static void put_entry(struct differences *all, struct difference d)
{
    struct difference *kept = xmalloc(sizeof *kept);
    *kept = d;
    free(map_put_bytes(&all->by_chunk, key_of(&d.id), kept));
}

bool differences_has(const struct disk_target *dt, const struct chunk_id *id)
{
    return map_get_bytes(&dt->repair->differences.by_chunk, key_of(id)) != NULL;
}

/* ---- the file ---- */

struct filing {
    int dir;
    struct bytes contents;
};

/* These two run on a worker. */

static int read_file(void *arg)
{
    struct filing *f = arg;
    small_file_read(f->dir, &file, &f->contents);
    return 0;
}

static int write_file(void *arg)
{
    const struct filing *f = arg;
    return small_file_write(f->dir, &file, bytes_slice(&f->contents));
}

static void encode(const struct differences *all, struct bytes *out)
{
    MAP_EACH(e, &all->by_chunk) {
        const struct difference *d = e->value;
        put_chunk(out, d->id);
        put_u8(out, d->layout);
        put_u32(out, d->offset);
        put_u64(out, d->version.epoch);
        put_u64(out, d->version.seq);
    }
}

static bool decode_next(struct wire_in *in, struct difference *d)
{
    return get_chunk(in, &d->id) && get_u8(in, &d->layout) && get_u32(in, &d->offset) &&
           get_u64(in, &d->version.epoch) && get_u64(in, &d->version.seq);
}

static void run_load(struct co *co, void *arg)
{
    struct differences *all = arg;
    struct filing f = {.dir = co->dt->data_fd};
    struct difference d = {.told_epoch = 0};
    (void)co_work(co, co->dt->behind, read_file, &f);
    for (struct wire_in in = wire_in_of(bytes_slice(&f.contents)); decode_next(&in, &d);)
        put_entry(all, d);
    CHECK(all->is_file_busy); /* so no save has replaced the file with a shorter list */
    bytes_release(&f.contents);
    all->is_file_busy = false;
}

/* Writes the list, and returns true if the present entries are on the disk. After a failure the
 * next review tries again. is_file_busy is a lock between the coroutines that read or write the
 * file. */
static bool save(struct co *co)
{
    struct differences *all = &co->dt->repair->differences;
    struct filing f = {.dir = co->dt->data_fd};
    while (all->is_file_busy)
        if (co_sleep_ms(co, LOCK_POLL_MS) != 0)
            return false;
    all->is_file_busy = true;
    all->is_unsaved = false; /* a change that comes meanwhile sets it again */
    encode(all, &f.contents);
    bool is_saved = co_work(co, co->dt->behind, write_file, &f) == 0;
    all->is_unsaved = all->is_unsaved || !is_saved;
    CHECK(all->is_file_busy);
    all->is_file_busy = false;
    bytes_release(&f.contents);
    return is_saved;
}

/* ---- comparing ---- */

static struct chain_view chain_of(const struct disk_target *dt, uint8_t layout,
                                  const struct chunk_id *id)
{
    uint32_t shard = ring_shard_of_chunk(id->inode, id->index, dt->table.shard_count);
    return shard_table_chain(&dt->table, layout, shard);
}

/* True if this target is the one member that compares the shard's replicas in a scrub. That is the
 * member with the lowest hash of its id and the shard. Unlike the head, it stays the same after a
 * restart. */
static bool is_comparer(const struct disk_target *dt, const struct chain_view *chain,
                        uint32_t shard)
{
    uint64_t least = UINT64_MAX;
    uint32_t chosen = 0;
    for (unsigned i = 0; i < chain->insync_count; i++) {
        uint64_t weight = chunk_strand(&(struct chunk_id){chain->member[i], shard, 0});
        if (weight <= least) {
            least = weight;
            chosen = chain->member[i];
        }
    }
    return chosen == dt->target;
}

static struct msg_chunk_hashes ask_for(const struct difference *at)
{
    return (struct msg_chunk_hashes){.id = at->id,
                                     .layout = at->layout,
                                     .offset = at->offset,
                                     .length = HASHED_BYTES_MAX,
                                     .piece_length = HASHED_BYTES_MAX};
}

/* Compares two replicas of one piece. A suspect copy has version zero, and a piece with a bad block
 * has no hash. */
static enum likeness judge(const struct hashes *a, const struct hashes *b)
{
    if (a->version.epoch == 0 || b->version.epoch == 0 || !piece_hash_exists(a->pieces) ||
        !piece_hash_exists(b->pieces))
        return LIKENESS_UNKNOWN;
    if (chunk_version_compare(&a->version, &b->version) != 0)
        return LIKENESS_WRITTEN;
    return a->chunk_length == b->chunk_length && piece_hashes_match(a->pieces, b->pieces)
               ? LIKENESS_EQUAL
               : LIKENESS_DIFFERENT;
}

/* Compares `own` with each other in-sync member. Returns the worst outcome. */
static enum likeness compare_with_peers(struct co *co, const struct msg_chunk_hashes *ask,
                                        const struct hashes *own)
{
    struct chain_view chain = chain_of(co->dt, ask->layout, &ask->id);
    enum likeness worst =
        chain.insync_count < layout_copies(ask->layout) ? LIKENESS_UNASKED : LIKENESS_EQUAL;
    for (unsigned i = 0; i < chain.insync_count; i++) {
        struct hashes theirs;
        if (chain.member[i] == co->dt->target)
            continue;
        int status = co_hashes(co, chain.member[i], ask, &theirs);
        bool is_bad_there = status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT;
        enum likeness its = LIKENESS_UNASKED;
        if (status == 0)
            its = judge(own, &theirs);
        else if (is_bad_there)
            its = LIKENESS_UNKNOWN;
        worst = its > worst ? its : worst;
    }
    return worst;
}

/* Hashes the local piece afresh, and compares it with the other members. `ret_own` gets the local
 * hashes, which must not be used after LIKENESS_UNKNOWN. */
static enum likeness compare_at(struct co *co, const struct difference *at, struct hashes *ret_own)
{
    struct msg_chunk_hashes ask = ask_for(at);
    if (co_hashes(co, co->dt->target, &ask, ret_own) != 0)
        return LIKENESS_UNKNOWN;
    return compare_with_peers(co, &ask, ret_own);
}

static int tell_member(struct co *co, uint32_t target, const struct difference *d)
{
    return co_call(co, target,
                   MESSAGE(chunk_differs, .id = d->id, .layout = d->layout, .offset = d->offset,
                           .version_epoch = d->version.epoch, .version_seq = d->version.seq));
}

/* Adds the entry to this target's list. True if it is on this disk then. Entries with version zero
 * get more room, because no scrub would find them again. */
static bool list_here(struct co *co, const struct difference *d)
{
    struct differences *all = &co->dt->repair->differences;
    size_t room = d->version.epoch != 0 ? LISTED_MAX : 2 * LISTED_MAX;
    if (!differences_has(co->dt, &d->id)) {
        if (all->by_chunk.count >= room)
            return false;
        put_entry(all, *d);
        all->is_unsaved = true;
    }
    return (!all->is_unsaved && !all->is_file_busy) || save(co);
}

/* Has all in-sync members list the chunk. True if at least one has the entry on its disk. */
static bool list_at_members(struct co *co, const struct difference *d)
{
    bool is_kept = false;
    char chunk[CHUNK_ID_TEXT_SIZE];
    chunk_id_format(&d->id, chunk);
    if (!differences_has(co->dt, &d->id))
        log_error("scrub.differs",
                  "name=%s chunk=%s inode=%llu offset=%u: the replicas of this chunk differ; none "
                  "was changed. To find the file, run: cairn damage ls",
                  co->dt->config.name, chunk, (unsigned long long)d->id.inode, d->offset);
    /* A member that misses this is told again by the review. */
    struct chain_view chain = chain_of(co->dt, d->layout, &d->id);
    for (unsigned i = 0; i < chain.insync_count; i++) {
        bool is_own = chain.member[i] == co->dt->target;
        is_kept |= is_own ? list_here(co, d) : tell_member(co, chain.member[i], d) == 0;
    }
    return is_kept;
}

/* Waits while the shard lacks a replica that is being resynced, because the scrub's own findings
 * often cause a short resync. After a wait of SYNC_WAIT_MS in vain, has_waited turns the waiting
 * off, until a piece is met whose shard is not being resynced. */
static void await_resync(struct co *co, const struct scrubbed_piece *piece)
{
    struct differences *all = &co->dt->repair->differences;
    for (uint64_t end_ms = loop_now_ms() + SYNC_WAIT_MS;;) {
        struct chain_view chain = chain_of(co->dt, piece->layout, &piece->id);
        bool is_syncing = chain.member_count > chain.insync_count &&
                          chain.insync_count < layout_copies(piece->layout);
        all->has_waited = is_syncing && (all->has_waited || loop_now_ms() >= end_ms);
        if (!is_syncing || all->has_waited || co_sleep_ms(co, RETRY_MS) != 0)
            return;
    }
}

/* True if the shard has all its replicas, so that another try may succeed. Always false until
 * patient_from_ms, which compare_patiently sets when its retries were in vain. */
static bool is_worth_a_retry(struct co *co, const struct scrubbed_piece *piece)
{
    const struct disk_target *dt = co->dt;
    if (loop_now_ms() < dt->repair->differences.patient_from_ms)
        return false;
    await_resync(co, piece);
    return chain_of(dt, piece->layout, &piece->id).insync_count >= layout_copies(piece->layout);
}

/* Repeats the comparison for up to ASK_WAIT_MS while a member does not answer. A call can fail
 * although all replicas are in sync, for example if its connection breaks, or the member has just
 * been restarted. */
static enum likeness compare_patiently(struct co *co, const struct scrubbed_piece *piece,
                                       const struct msg_chunk_hashes *ask, const struct hashes *own)
{
    for (uint64_t end_ms = loop_now_ms() + ASK_WAIT_MS;;) {
        enum likeness likeness = compare_with_peers(co, ask, own);
        if (likeness != LIKENESS_UNASKED || !is_worth_a_retry(co, piece))
            return likeness;
        if (loop_now_ms() >= end_ms) /* after one last try */
            co->dt->repair->differences.patient_from_ms = loop_now_ms() + ASK_REST_MS;
        if (co_sleep_ms(co, ASK_AGAIN_MS) != 0)
            return likeness;
    }
}

/* Compares a piece that the scrub has read, and lists its chunk if the replicas differ. The scrub's
 * hash may be that of a suspect copy, so a difference is first confirmed with a fresh hash. */
enum likeness differences_check(struct co *co, const struct scrubbed_piece *piece)
{
    struct difference at = {piece->id, piece->layout, piece->offset, piece->version, 0};
    struct hashes own = {piece->version, piece->chunk_length, .pieces = {piece->hash}};
    struct msg_chunk_hashes ask = ask_for(&at);
    CHECK(layout_is_valid(piece->layout) && layout_copies(piece->layout) > 1);
    await_resync(co, piece);
    struct chain_view chain = chain_of(co->dt, at.layout, &at.id);
    if (!is_comparer(co->dt, &chain, piece->shard))
        return LIKENESS_UNKNOWN;
    ask.is_scrub = true;
    enum likeness likeness = compare_patiently(co, piece, &ask, &own);
    if (likeness == LIKENESS_DIFFERENT) /* this copy may have been a suspect */
        likeness = compare_at(co, &at, &own);
    for (unsigned tries = 0;
         likeness == LIKENESS_WRITTEN && tries < TRIES_WRITTEN && co_sleep_ms(co, RETRY_MS) == 0;
         tries++)
        likeness = compare_at(co, &at, &own);
    at.version = own.version;
    if (likeness == LIKENESS_DIFFERENT)
        (void)list_at_members(co, &at);
    return likeness;
}

/* Serves chunk_differs: another member asks this one to list a chunk. */
static void run_told(struct co *co, void *arg)
{
    struct rpc_request *request = arg;
    struct msg_chunk_differs m;
    int status = co_result(co, decode_chunk_differs(request->body, &m));
    if (status == 0 &&
        (!layout_is_valid(m.layout) || m.offset >= CHUNK_SIZE || m.offset % HASHED_BYTES_MAX != 0))
        status = -ERR_INVALID;
    if (status == 0 &&
        !list_here(co, &(struct difference){
                           m.id, m.layout, m.offset, {m.version_epoch, m.version_seq}, 0}))
        status = -ERR_BUSY;
    co_reply(co, request, status, MESSAGE(done_r));
}

void differences_on_told(struct disk_target *dt, struct rpc_request *take_request)
{
    co_start_queued(dt, &dt->cos.checks, run_told, take_request);
}

static void run_hashes(struct co *co, void *arg)
{
    hashes_serve(co, arg, differences_has);
}

void differences_on_hashes(struct disk_target *dt, struct rpc_request *take_request)
{
    co_start_queued(dt, &dt->cos.checks, run_hashes, take_request);
}

/* ---- before a rewrite ---- */

struct comparison {
    const struct replica_range *range;
    struct chain_view chain;
    uint32_t longest;   /* of the replicas so far */
    unsigned bad_count; /* replicas with a bad block in the last piece */
};

/* The hashes differ, but so do the versions, or a copy is a suspect. That proves nothing. A read
 * makes each member resolve a suspect copy, so the caller's next try can tell. */
static int resolve_versions(struct co *co, const struct comparison *a)
{
    const struct replica_range *r = a->range;
    for (unsigned i = 0; i < a->chain.reader_count; i++)
        (void)co_call(co, a->chain.reader[i],
                      MESSAGE(chunk_read, .id = r->id,
                              .shard = table_shard_of_chunk(co->dt, &r->id, r->layout),
                              .length = BLOCK_SIZE, .flags = CHUNK_READ_CRCS));
    return -ERR_UNAVAILABLE;
}

/* Compares one piece of all readable replicas, and returns as differences_rule_out does. A replica
 * that is missing or bad is ignored, because the rewrite checks the CRCs of what it reads. */
static int compare_piece(struct co *co, struct comparison *a, uint32_t offset, uint32_t length)
{
    const struct replica_range *r = a->range;
    struct msg_chunk_hashes ask = {.id = r->id,
                                   .layout = r->layout,
                                   .offset = offset,
                                   .length = length,
                                   .piece_length = length};
    struct hashes first = {.chunk_length = 0}, its;
    CHECK(offset % BLOCK_SIZE == 0 && length > 0 &&
          offset % HASHED_BYTES_MAX + length <= HASHED_BYTES_MAX);
    a->bad_count = 0;
    for (unsigned i = 0; i < a->chain.reader_count; i++) {
        int status = co_hashes(co, a->chain.reader[i], &ask, &its);
        if (status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT)
            continue;
        if (status != 0 || its.is_listed)
            return status != 0 ? -ERR_UNAVAILABLE : -ERR_LOST_CHUNK;
        a->longest = its.chunk_length > a->longest ? its.chunk_length : a->longest;
        if (!piece_hash_exists(its.pieces)) {
            a->bad_count++;
        } else if (!piece_hash_exists(first.pieces)) {
            first = its;
        } else if (!piece_hashes_match(first.pieces, its.pieces)) {
            if (judge(&first, &its) != LIKENESS_DIFFERENT)
                return resolve_versions(co, a);
            (void)list_at_members(co, &(struct difference){r->id, r->layout,
                                                           offset - offset % HASHED_BYTES_MAX,
                                                           its.version, 0});
            return -ERR_LOST_CHUNK;
        }
    }
    return 0;
}

/* One bad block leaves a piece without a hash, so its blocks are then compared one by one. */
static int compare_blocks(struct co *co, struct comparison *a, uint32_t offset, uint32_t end)
{
    int status = compare_piece(co, a, offset, end - offset);
    bool has_bad = a->bad_count > 0 && end - offset > BLOCK_SIZE;
    for (; has_bad && status == 0 && offset < end && offset < a->longest; offset += BLOCK_SIZE)
        status = compare_piece(co, a, offset, BLOCK_SIZE);
    return status;
}

/* Compares a range of a chunk that nobody writes. This target need not have a replica. Returns:
 *   0                 No two replicas have different good blocks there.
 *   -ERR_LOST_CHUNK   They do, and the chunk is listed now; or it was listed before.
 *   -ERR_UNAVAILABLE  A replica cannot be compared now.
 * With a single replica, or an empty range, one block is still asked for, because the reply says
 * whether the chunk is listed. */
int differences_rule_out(struct co *co, const struct replica_range *range)
{
    struct comparison a = {.range = range, .chain = chain_of(co->dt, range->layout, &range->id)};
    uint32_t length = a.chain.reader_count > 1 && range->length > 0 ? range->length : BLOCK_SIZE;
    uint32_t at = range->offset, end = at + (length + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    int status = 0;
    CHECK(at % BLOCK_SIZE == 0 && at < end && end <= CHUNK_SIZE);
    if (differences_has(co->dt, &range->id))
        return co_result(co, -ERR_LOST_CHUNK);
    if (a.chain.reader_count == 0 ||
        (range->needs_all && a.chain.insync_count < layout_copies(range->layout)))
        return co_result(co, -ERR_UNAVAILABLE);
    do {
        uint32_t next = at - at % HASHED_BYTES_MAX + HASHED_BYTES_MAX;
        status = compare_blocks(co, &a, at, next < end ? next : end);
        at = next;
    } while (status == 0 && at < end && at < a.longest);
    return co_result(co, status);
}

/* ---- after a copy-on-write ---- */

/* Sets `ret_is_listed` if another in-sync member lists the chunk. This one may have joined the
 * shard since the last review. While any chunk is listed, the leader holds deletes, so at other
 * times a copy-on-write asks nobody. */
static int ask_for_entry(struct co *co, const struct difference *d, bool *ret_is_listed)
{
    struct chain_view chain = chain_of(co->dt, d->layout, &d->id);
    struct msg_chunk_hashes ask = {
        .id = d->id, .layout = d->layout, .length = BLOCK_SIZE, .piece_length = BLOCK_SIZE};
    bool is_listed = false;
    for (unsigned i = 0; !co->dt->may_delete && !is_listed && i < chain.insync_count; i++) {
        struct hashes its;
        if (chain.member[i] == co->dt->target)
            continue;
        int status = co_hashes(co, chain.member[i], &ask, &its);
        if (status != 0 && status != -ERR_LOST_CHUNK && status != -ERR_CORRUPT)
            return -ERR_UNAVAILABLE;
        is_listed = status == 0 && its.is_listed;
    }
    *ret_is_listed = is_listed;
    return 0;
}

/* If the old chunk is listed, lists the new one, too. If no member could list it, the copy-on-write
 * fails, unless the new replicas differ, which the scrub will find again. */
int differences_pass_on(struct co *co, const struct chunk_id *old_id, uint8_t old_layout,
                        const struct chunk_id *new_id, uint8_t layout)
{
    struct difference old = {.id = *old_id, .layout = old_layout};
    const struct difference *entry =
        map_get_bytes(&co->dt->repair->differences.by_chunk, key_of(old_id));
    struct hashes own;
    bool is_listed = entry != NULL;
    int status = 0;
    if (entry)
        old = *entry;
    else if (!layout_is_cold(old_layout))
        status = ask_for_entry(co, &old, &is_listed);
    if (status != 0 || !is_listed)
        return co_result(co, status);
    /* A member of a bundle of small files lies in the first MiB of its new chunk. */
    bool has_same_offsets = !chunk_id_is_bundle(old_id) || chunk_id_is_single(old_id);
    struct difference d = {
        .id = *new_id, .layout = layout, .offset = has_same_offsets ? old.offset : 0};
    if (compare_at(co, &d, &own) == LIKENESS_DIFFERENT) /* each member has cloned its own */
        d.version = own.version;
    return co_result(co, list_at_members(co, &d) || d.version.epoch != 0 ? 0 : -ERR_UNAVAILABLE);
}

/* ---- the review of the list ---- */

struct presence {
    struct store *store;
    struct chunk_id id;
};

static int stat_chunk(void *arg)
{
    const struct presence *p = arg;
    return store_stat(p->store, &p->id, &(struct store_entry){.length = 0});
}

/* Tells all other in-sync members once in each epoch, because some may be new. */
static void tell_new_members(struct co *co, struct difference *d, const struct chain_view *chain)
{
    bool have_all = true;
    for (unsigned i = 0; d->told_epoch != chain->epoch && i < chain->insync_count; i++)
        if (chain->member[i] != co->dt->target && tell_member(co, chain->member[i], d) != 0)
            have_all = false;
    if (have_all)
        d->told_epoch = chain->epoch;
}

/* True if the entry may be dropped. Otherwise it may update `*d`. An entry goes in two cases:
 *   - The chunk is no longer on this disk.
 *   - This target has left the shard, and a member has taken the entry, or there is none. */
static bool may_drop_entry(struct co *co, struct difference *d)
{
    struct disk_target *dt = co->dt;
    if (co_work(co, dt->behind, stat_chunk, &(struct presence){dt->store, d->id}) ==
        -ERR_LOST_CHUNK)
        return true;
    struct chain_view chain = chain_of(dt, d->layout, &d->id);
    if (stray_is(dt, d->layout,
                 ring_shard_of_chunk(d->id.inode, d->id.index, dt->table.shard_count)))
        return chain.insync_count == 0 || tell_member(co, chain.member[0], d) == 0;
    tell_new_members(co, d, &chain);
    return false;
}

/* Works on a copy of the list, because entries may be added while it waits. */
static void run_review(struct co *co, void *arg)
{
    struct differences *all = arg;
    struct bytes listed = {0};
    struct difference d;
    CHECK(all->review_due_ms == UINT64_MAX); /* the only review, so nothing else removes entries */
    encode(all, &listed);
    for (struct wire_in in = wire_in_of(bytes_slice(&listed));
         decode_next(&in, &d) && co_sleep_ms(co, REVIEW_REST_MS) == 0;) {
        d = *(const struct difference *)map_get_bytes(&all->by_chunk, key_of(&d.id));
        if (may_drop_entry(co, &d)) {
            CHECK(differences_has(co->dt, &d.id));
            free(map_remove_bytes(&all->by_chunk, key_of(&d.id)));
            all->is_unsaved = true;
        } else {
            put_entry(all, d);
        }
    }
    bytes_release(&listed);
    if (all->is_unsaved)
        (void)save(co);
    all->review_due_ms = loop_now_ms() + REVIEW_EVERY_MS;
}

void differences_tick(struct disk_target *dt)
{
    struct differences *all = &dt->repair->differences;
    if ((all->by_chunk.count == 0 && !all->is_unsaved) || loop_now_ms() < all->review_due_ms ||
        dt->life != LIFE_SERVING || !target_has_lease(dt))
        return;
    all->review_due_ms = UINT64_MAX; /* until this review has ended */
    (void)co_start(dt, run_review, all);
}

void differences_start(struct disk_target *dt)
{
    dt->repair->differences.is_file_busy = true;
    (void)co_start(dt, run_load, &dt->repair->differences);
}
