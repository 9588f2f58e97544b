/* One chunk's queue. chunk_run moves each request as far as it can: the chunk's state is loaded
 * from the store, the request is accepted (accept.c), stored here while it travels down the chain,
 * and then acknowledged.
 *
 *   - The store has at most one batch of changes of a chunk at a time, in version order. A sync
 *     starts only when all changes before it are stored.
 *   - A change is acknowledged only when it is stored here and the members behind this one have
 *     acknowledged it, and never before an earlier change. So the head's reply means that every
 *     in-sync member has it.
 *   - An in-sync member acknowledges nothing while a former member may still serve reads under its
 *     lease (the *fence*, shard.c), or while proof.c holds the acknowledgements back.
 *   - A member whose store fails a change reports itself out of sync. Only the last remaining
 *     in-sync member fails the change instead, and it never uses that version again.
 *
 * The state of a chunk:
 *   - `arrivals` are the requests that are not accepted yet. `pending` are the accepted changes
 *     that are not acknowledged yet, and `syncs` the same for syncs.
 *   - `exclusive` is a request of a resync or a local delete. It starts only when the store is
 *     idle, and blocks all arrivals until it ends. So does a resync that has `locked` the chunk.
 *   - `load` goes from CHUNK_UNKNOWN through CHUNK_LOADING to CHUNK_READY. The only in-sync member
 *     *resolves* a suspect or damaged copy in between: it repairs what it can, under a new version.
 *   - `reload` means that memory may differ from the store, so the state must be loaded again.
 *     `look` asks for that load although no request waits.
 *   - Version 0 of an existing chunk marks a copy that a resync has not completed.
 *
 * Each syncing member has a resync (`job`), of which `copies` are the parts that are copying this
 * chunk. Once a job has reported its member SYNCED, the leader may have made that member in sync,
 * so nothing that the member has stored can be taken back in this epoch. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

enum { JOINED_BYTES_MAX = 64 << 10 }; /* of a write; a longer one is worth its own action */

bool chunk_store_is_idle(const struct chain_chunk *k)
{
    if (k->store_busy || k->exclusive)
        return false;
    /* Ops are stored in order, so only the last one needs a check. */
    return list_empty(&k->pending) ||
           CONTAINER_OF(k->pending.previous, struct chain_op, node)->stored;
}

/* Fails the requests that are not accepted yet. Local deletes do not depend on the chain, so they
 * stay queued if the cause is a new epoch or another delete. */
void chunk_fail_arrivals(struct chain *c, struct chain_chunk *k, int status)
{
    CHECK(status != 0);
    bool keep_deletes = status == -ERR_STALE || status == -ERR_STALE_HANDLE;
    LIST_EACH_OF(struct chain_op, op, &k->arrivals, node) {
        if (keep_deletes && op->kind == OP_DELETE_LOCAL)
            continue;
        CHECK(k->arrival_count > 0);
        k->arrival_count--;
        op_answer(c, op, status);
        op_destroy(c, op);
    }
}

/* Asserts what an acknowledgement promises. For an in-sync member, that includes that no former
 * member is still marked as having all writes, or its old copy could count after a full restart
 * (H3). */
static void ack_assert(const struct chain *c, const struct chain_chunk *k,
                       const struct chain_op *op)
{
    const struct chain_shard *s = k->shard;
    CHECK(op->stored && !op->storing);
    CHECK(op->kind == CHAIN_SYNC || op->node.previous == &k->pending);
    if (!shard_is_insync(s))
        return;
    CHECK(shard_is_last(s) || (op->acked & member_bit((unsigned)s->self + 1)));
    CHECK(c->now_ms >= s->fence_until_ms);
    CHECK(!s->proof.has_complete);
}

static void pending_remove(struct chain *c, struct chain_chunk *k, struct chain_op *op, int status)
{
    if (status == 0)
        ack_assert(c, k, op);
    op->blocks = k->blocks;
    op->reserved_behind = op->reserved_behind || shard_is_last(k->shard);
    op_answer(c, op, status);
    if (op->kind != CHAIN_SYNC) {
        CHECK(k->pending_count > 0);
        k->pending_count--;
    }
    CHECK(k->shard->pending_count > 0);
    k->shard->pending_count--;
    op_destroy(c, op);
}

void chunk_fail_pending(struct chain *c, struct chain_chunk *k, int status)
{
    struct list *lists[] = {&k->pending, &k->syncs};
    CHECK(status != 0);
    for (unsigned i = 0; i < 2; i++)
        LIST_EACH_OF(struct chain_op, op, lists[i], node) {
            c->counters.ops_stale++;
            pending_remove(c, k, op, status);
        }
    k->gap_count = 0;
    k->reload = true;
}

/* Fails the chunk's queued and pending operations, and queues the delete of the local copy. */
void chunk_delete_local(struct chain *c, struct chain_chunk *k, struct chain_op *take_op)
{
    chunk_fail_arrivals(c, k, -ERR_STALE_HANDLE);
    chunk_fail_pending(c, k, -ERR_STALE_HANDLE);
    resync_touch_deleted(c, k, !take_op->absent);
    k->arrival_count++;
    list_append(&k->arrivals, &take_op->node);
}

/* Deletes the local copy after -ERR_STALE_HANDLE from a peer or from the store. That error means
 * that the chunk was deleted, or that a chunk of another table has its id (S29). A peer's word is
 * enough, because ids are never reused. `absent` keeps the copy in trash/ for a day. */
void chunk_bury(struct chain *c, struct chain_chunk *k)
{
    struct chain_event none = {0};
    struct chain_op *op = op_create(c, OP_DELETE_LOCAL, &none);
    op->id = k->id;
    op->absent = true;
    tombstone_add(c, k->shard->layout, &k->id);
    chunk_delete_local(c, k, op);
}

/* True if the next request replaces the whole chunk, which then needs no load. */
static bool next_replaces_chunk(const struct chain_chunk *k)
{
    if (k->load != CHUNK_UNKNOWN || list_empty(&k->arrivals))
        return false;
    const struct chain_op *op = CONTAINER_OF(k->arrivals.next, struct chain_op, node);
    return op->kind == OP_RESYNC_WRITE && !version_is_zero(op->version);
}

static bool arrivals_are_blocked(const struct chain_chunk *k)
{
    if (list_empty(&k->arrivals) || k->reload || k->exclusive || k->locked ||
        (k->load != CHUNK_READY && !next_replaces_chunk(k)))
        return true;
    const struct chain_op *op = CONTAINER_OF(k->arrivals.next, struct chain_op, node);
    /* An exclusive request waits until the store is idle. */
    return op->kind > CHAIN_DELETE && op->kind != OP_READ && !chunk_store_is_idle(k);
}

static bool syncs_are_idle(const struct chain_chunk *k)
{
    LIST_EACH(node, &k->syncs) {
        if (CONTAINER_OF(node, struct chain_op, node)->storing)
            return false;
    }
    return true;
}

/* Starts a load if the state is unknown, the store is not working on the chunk, and a request, a
 * resync or `look` needs the state. An authority also asks its witnesses. */
static void load_if_needed(struct chain *c, struct chain_chunk *k)
{
    if (k->reload && !k->store_busy && !k->exclusive && k->load == CHUNK_READY) {
        k->load = CHUNK_UNKNOWN;
        k->reload = false;
    }
    if (k->load != CHUNK_UNKNOWN || k->store_busy || k->exclusive || !syncs_are_idle(k))
        return;
    if (list_empty(&k->arrivals) && list_empty(&k->copies) && !k->look)
        return;
    /* A request that can proceed in this state replaces the whole chunk, and needs no load. */
    if (!arrivals_are_blocked(k))
        return;
    k->reload = k->look = false;
    k->load = CHUNK_LOADING;
    if (proof_asks(k->shard) && !tombstone_has(c, k)) {
        proof_load(c, k);
        return;
    }
    struct chain_action *a = action_create(c, ACTION_LOAD, k->shard, k);
    work_action(c, CHAIN_WORK_STORE_LOAD, k->shard, a)->listed = !list_empty(&k->copies);
}

/* After an unexpected error: has the chunk loaded again at the end of this step, unless a load or a
 * change is under way. */
void chunk_look(struct chain *c, struct chain_chunk *k)
{
    if (k->load == CHUNK_LOADING || k->load == CHUNK_RESOLVING || !list_empty(&k->pending))
        return;
    k->reload = k->look = true;
    list_remove(&k->rerun_node);
    list_append(&c->rerun, &k->rerun_node);
}

/* A shard's *floor* is the highest seq that has failed here, and that a syncing member may have
 * stored. New versions lie above it. The low seqs of drafts have a floor of their own. */
static uint64_t *floor_of(struct chain_shard *s, uint64_t seq)
{
    return chunk_seq_is_draft(seq) ? &s->draft_floor : &s->seq_floor;
}

/* Seqs from chunk_seq_at(1) on mark a chunk as finished. The floor of drafts stops at half of that
 * value, or a new draft would soon count as finished, and a restore would trust it (F7). */
static void raise_floor(struct chain_shard *s, uint64_t seq)
{
    if (chunk_seq_is_draft(seq) && seq > chunk_seq_at(1) / 2)
        seq = chunk_seq_at(1) / 2;
    if (seq > *floor_of(s, seq))
        *floor_of(s, seq) = seq;
}

struct chunk_version chunk_next_version(const struct chain_chunk *k, uint64_t seq_min)
{
    uint64_t seq = k->latest.seq > seq_min ? k->latest.seq : seq_min;
    uint64_t floor = *floor_of(k->shard, seq);
    return (struct chunk_version){k->shard->epoch, (seq > floor ? seq : floor) + 1};
}

static void load_failed(struct chain *c, struct chain_chunk *k, int status)
{
    k->load = CHUNK_UNKNOWN;
    chunk_fail_arrivals(c, k, status);
    LIST_EACH(node, &k->copies) {
        copy_abandon(c, CONTAINER_OF(node, struct chunk_copy, node), 1000);
    }
}

/* The only in-sync member has a suspect or damaged copy. Has it repaired as far as possible. The
 * result gets a new version, so that equal versions still mean equal content (D5). */
static void resolve(struct chain *c, struct chain_chunk *k)
{
    struct chain_shard *s = k->shard;
    CHECK(shard_is_insync(s) && s->insync_count == 1 && !s->proof.waits);
    CHECK(k->exists && !k->reload);
    /* An offline member that is marked as having all writes may become the authority later. It
     * would then replace its good copy by this one, which gets a higher version. So unless the
     * shard has witnesses, the leader must first clear that mark (H11), which proof_holds_acks
     * requests. */
    if (s->proof.has_heir && s->proof.present + s->proof.away == 0 && proof_holds_acks(c, s)) {
        load_failed(c, k, -ERR_UNAVAILABLE);
        return;
    }
    k->load = CHUNK_RESOLVING;
    /* A chunk of unknown version may have been finished, so it must not become a draft (F7). */
    k->latest = chunk_next_version(k, version_is_zero(k->latest) ? chunk_seq_at(1) : 0);
    struct chain_action *a = action_create(c, ACTION_RESOLVE, s, k);
    struct chain_work *w = work_action(c, CHAIN_WORK_STORE_RESOLVE, s, a);
    w->version = k->latest;
    w->target = s->member_count > 1 ? s->members[1].target : 0;
}

static bool is_being_copied(const struct chain_chunk *k, const struct resync *job)
{
    LIST_EACH(node, &k->copies) {
        if (CONTAINER_OF(node, struct chunk_copy, node)->job == job)
            return true;
    }
    return false;
}

/* Makes all resyncs examine this chunk again, since they may have passed it. False: a member was
 * already reported SYNCED, and may be in sync by now. The next epoch decides. */
static bool redo_in_all_resyncs(struct chain *c, struct chain_chunk *k)
{
    struct chain_shard *s = k->shard;
    for (unsigned i = 0; i < s->member_count; i++)
        if (s->members[i].job && s->members[i].job->state == RESYNC_REPORTED)
            return false;
    LIST_EACH_OF(struct chunk_copy, copy, &k->copies, node) {
        if (copy->state != COPY_LOADING)
            copy_abandon(c, copy, 0);
    }
    for (unsigned i = 0; i < s->member_count; i++)
        if (s->members[i].job && !is_being_copied(k, s->members[i].job))
            resync_redo(c, s->members[i].job, &k->id, 0);
    return true;
}

/* The local copy is unusable. If other members are in sync, this target reports itself. The only
 * in-sync member resolves the chunk. A member that is not in sync gets a new copy by resync. */
static void loaded_damaged(struct chain *c, struct chain_chunk *k)
{
    struct chain_shard *s = k->shard;
    if (k->reload || !shard_is_insync(s) || s->proof.waits || tombstone_has(c, k)) {
        k->latest = (struct chunk_version){0};
        return;
    }
    /* A loss would get a new version, and win over the copy of a witness that is merely late. */
    if (s->proof.away > 0 && list_empty(&k->copies)) {
        load_failed(c, k, -ERR_CORRUPT);
        return;
    }
    if (s->insync_count == 1 && redo_in_all_resyncs(c, k)) {
        resolve(c, k);
        return;
    }
    if (s->insync_count > 1)
        member_accuse(c, s, (unsigned)s->self, -ERR_CORRUPT);
    load_failed(c, k, s->insync_count > 1 ? -ERR_CORRUPT : -ERR_UNAVAILABLE);
}

void chunk_load_done(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chain_chunk *k = a->chunk;
    CHECK(k->load == (a->kind == ACTION_RESOLVE ? CHUNK_RESOLVING : CHUNK_LOADING));
    CHECK(!k->store_busy && !k->exclusive); /* or the result could be out of date */
    /* Even a failed adoption may have left a suspect chunk in the store. */
    if (a->kind == ACTION_ADOPT && (done->status || done->suspect))
        c->options.has_suspects = true;
    if (done->status) {
        load_failed(c, k, a->kind == ACTION_ADOPT ? -ERR_UNAVAILABLE : done->status);
        return;
    }
    if (a->kind == ACTION_RESOLVE) {
        c->counters.suspects_resolved++;
        k->suspect = false;
        k->lost = done->lost;
        k->load = CHUNK_READY;
        return;
    }
    k->exists = done->exists;
    k->is_taken = done->is_taken;
    k->suspect = done->exists && done->suspect;
    k->lost = done->exists && done->lost;
    k->latest = done->exists ? done->version : (struct chunk_version){0};
    k->load = CHUNK_READY;
    /* A copy with version 0 counts as damaged. A resync leaves one if its shard table is removed,
     * and this member may be in sync when that table is formed again. */
    if (done->exists && (done->damaged || version_is_zero(done->version))) {
        loaded_damaged(c, k);
        return;
    }
    if (k->suspect && !k->reload && shard_is_insync(k->shard) && k->shard->insync_count == 1 &&
        !k->shard->proof.waits)
        resolve(c, k);
}

static bool is_plain_write(const struct chain_op *op)
{
    return op->kind == CHAIN_WRITE && (op->flags & ~(uint32_t)CHUNK_WRITE_CREATE) == 0 &&
           op->length > 0 && op->length <= JOINED_BYTES_MAX;
}

static struct chain_op *next_pending(const struct chain_chunk *k, const struct chain_op *op)
{
    return op->node.next == &k->pending ? NULL : CONTAINER_OF(op->node.next, struct chain_op, node);
}

/* True if the op behind this one may be stored in the same action. A sync between them would have
 * to wait for a later write. */
static bool next_joins(const struct chain_chunk *k, const struct chain_op *op)
{
    const struct chain_op *next = next_pending(k, op);
    if (!next || !is_plain_write(op) || !is_plain_write(next))
        return false;
    LIST_EACH_OF(const struct chain_op, sync, &k->syncs, node) {
        if (version_equal(sync->version, op->version))
            return false;
    }
    return true;
}

/* Adds the writes that wait behind `op` to its action, which is the last work item. */
static void store_join(struct chain *c, struct chain_action *a, struct chain_op *op)
{
    size_t first = c->work->count - 1;
    while (a->joined < CHAIN_JOINED_MAX && next_joins(a->chunk, op)) {
        op = next_pending(a->chunk, op);
        CHECK(!op->storing && !op->stored);
        op->storing = true;
        struct chain_work *w = work_add(c, CHAIN_WORK_JOINED, a->shard);
        w->chunk = a->chunk_id;
        work_set_op(w, op);
        a->joined++;
    }
    c->work->items[first].joined = a->joined;
}

static void store_emit(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    static const enum chain_work_kind kinds[] = {[CHAIN_WRITE] = CHAIN_WORK_STORE_WRITE,
                                                 [CHAIN_TRUNCATE] = CHAIN_WORK_STORE_TRUNCATE,
                                                 [CHAIN_ZERO] = CHAIN_WORK_STORE_ZERO,
                                                 [CHAIN_SYNC] = CHAIN_WORK_STORE_SYNC,
                                                 [CHAIN_DELETE] = CHAIN_WORK_STORE_DELETE};
    CHECK(!op->storing && !op->stored);
    op->storing = true;
    struct chain_action *a =
        action_create(c, op->kind == CHAIN_SYNC ? ACTION_STORE_SYNC : ACTION_STORE_OP, k->shard, k);
    a->serial = op->serial;
    a->step = op->kind;
    work_set_op(work_action(c, kinds[op->kind], k->shard, a), op);
    if (op->kind == CHAIN_WRITE)
        store_join(c, a, op);
}

/* Syncs run beside the changes that follow them. One that a delete overtakes would fail, and this
 * member would report itself out of sync (S33). */
static bool waits_for_sync(const struct chain_chunk *k, const struct chain_op *change)
{
    if (change->kind != CHAIN_DELETE)
        return false;
    LIST_EACH_OF(const struct chain_op, sync, &k->syncs, node) {
        if (!sync->stored && version_compare(sync->version, change->version) < 0)
            return true;
    }
    return false;
}

/* Hands the first unstored change to the store, and each sync whose earlier changes are all
 * stored. */
static void store_next(struct chain *c, struct chain_chunk *k)
{
    if (k->load != CHUNK_READY || k->reload || k->exclusive)
        return;
    if (c->now_ms < k->store_retry_ms) {
        k->shard->store_retry = true;
        return;
    }
    struct chain_op *first = NULL; /* not yet stored */
    LIST_EACH_OF(struct chain_op, op, &k->pending, node) {
        if (!op->stored) {
            first = op;
            break;
        }
    }
    if (first && !k->store_busy && !waits_for_sync(k, first)) {
        k->store_busy = true;
        store_emit(c, k, first);
    }
    LIST_EACH_OF(struct chain_op, op, &k->syncs, node) {
        if (!op->storing && !op->stored &&
            (!first || version_compare(op->version, first->version) < 0))
            store_emit(c, k, op);
    }
}

/* Acknowledges the changes at the front of the queue, and the syncs, that are stored here and at
 * the successors. True if there were any. */
static bool acknowledge_finished(struct chain *c, struct chain_chunk *k)
{
    bool progress = false;
    if (k->shard->fenced && shard_is_insync(k->shard))
        return false;
    if ((!list_empty(&k->pending) || !list_empty(&k->syncs)) && proof_holds_acks(c, k->shard))
        return false;
    while (!list_empty(&k->pending)) {
        struct chain_op *op = CONTAINER_OF(k->pending.next, struct chain_op, node);
        if (!op->stored || !op_remote_is_done(k->shard, op))
            break;
        /* If a delete is the last pending change, the chunk's history ends with it. */
        if (op->kind == CHAIN_DELETE && k->pending.next == k->pending.previous && !k->exists)
            k->latest = (struct chunk_version){0};
        pending_remove(c, k, op, 0);
        progress = true;
    }
    LIST_EACH_OF(struct chain_op, op, &k->syncs, node) {
        if (op->stored && op_remote_is_done(k->shard, op)) {
            pending_remove(c, k, op, 0);
            progress = true;
        }
    }
    return progress;
}

void chunk_run(struct chain *c, struct chain_chunk *k)
{
    CHECK_OBJ(k, CHUNK_MAGIC);
    if (k->running)
        return;
    k->running = true;
    k->pins++;
    list_remove(&k->lru_node);
    do {
        load_if_needed(c, k);
        while (!arrivals_are_blocked(k)) {
            struct chain_op *op = CONTAINER_OF(k->arrivals.next, struct chain_op, node);
            list_remove(&op->node);
            CHECK(k->arrival_count > 0);
            k->arrival_count--;
            op_accept(c, k, op);
        }
        store_next(c, k);
        while (acknowledge_finished(c, k))
            ;
        reads_unpark(c, k);
        reads_settle(c, k);
        copies_run(c, k);
    } while (!arrivals_are_blocked(k));
    load_if_needed(c, k);
    k->pins--;
    k->running = false;
    chunk_note_idle(c, k);
}

/* An operation has failed here, but syncing members may have stored it. Their resyncs must examine
 * the chunk again. False: a member was already reported SYNCED, and may be in sync by now. */
static bool take_back_forwarded(struct chain *c, struct chain_chunk *k)
{
    struct chain_shard *s = k->shard;
    for (unsigned i = 0; i < s->member_count; i++) {
        struct resync *job = s->members[i].job;
        if (!job || !(k->forwards_to & member_bit(i)))
            continue;
        if (job->state == RESYNC_REPORTED) {
            member_accuse(c, s, i, -ERR_STALE);
            return false;
        }
        resync_redo(c, job, &k->id, 0);
    }
    return true;
}

/* The store has failed a change. If other members are in sync, this target reports itself (D1,
 * D21). It keeps the operation until the next epoch decides, because a successor may have shown it
 * to a reader. The only in-sync member fails the operation, and does not reuse its version. */
static void store_failed(struct chain *c, struct chain_chunk *k, int status)
{
    struct chain_shard *s = k->shard;
    if (shard_is_insync(s)) {
        bool alone = s->insync_count == 1;
        if (!alone)
            member_accuse(c, s, (unsigned)s->self, status);
        if (!alone || !take_back_forwarded(c, k)) {
            k->store_retry_ms = c->now_ms + c->options.retry_ms;
            s->store_retry = true;
            return;
        }
        LIST_EACH_OF(const struct chain_op, op, &k->pending, node)
            raise_floor(s, op->version.seq);
        raise_floor(s, k->latest.seq);
        LIST_EACH(node, &k->copies) {
            copy_abandon(c, CONTAINER_OF(node, struct chunk_copy, node), 0);
        }
    }
    /* No other in-sync member can have shown these operations to a reader. */
    CHECK(!shard_is_insync(s) || (s->self == 0 && shard_is_last(s)));
    memory_forget(k);
    chunk_fail_pending(c, k, status);
}

static struct chain_op *op_by_serial(struct list *list, uint64_t serial)
{
    LIST_EACH_OF(struct chain_op, op, list, node) {
        if (op->serial == serial)
            return op;
    }
    return NULL;
}

static void op_stored(struct chain_chunk *k, struct chain_op *op, const struct chain_done *done)
{
    op->stored = true;
    op->reserved = done->reserved;
    if (op->kind == CHAIN_SYNC)
        return;
    CHECK(op->node.previous == &k->pending ||
          /* A change counts as stored only after the one before it (D48). */
          CONTAINER_OF(op->node.previous, struct chain_op, node)->stored);
    k->blocks = done->blocks;
    LIST_EACH(node, &k->copies) {
        copy_mark(CONTAINER_OF(node, struct chunk_copy, node), op);
    }
}

void chunk_store_done(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chain_chunk *k = a->chunk;
    bool is_sync = a->step == CHAIN_SYNC;
    CHECK(done->joined <= a->joined);
    CHECK(is_sync || (k->store_busy && !k->exclusive));
    if (!is_sync)
        k->store_busy = false;
    struct chain_op *op = op_by_serial(is_sync ? &k->syncs : &k->pending, a->serial);
    if (!op)
        return; /* it has failed meanwhile, and so have all behind it */
    /* The action had 1 + a->joined writes, and the store has begun 1 + done->joined of them. The
     * status is that of the last one begun. The writes behind it must not count as stored (D48). */
    uint32_t stored_count = done->joined + (done->status == 0);
    for (uint32_t i = 0; i <= a->joined; i++) {
        op = i == 0 ? op : next_pending(k, op);
        CHECK(op && op->storing);
        op->storing = false;
        if (i < stored_count)
            op_stored(k, op, done);
    }
    if (done->status == -ERR_STALE_HANDLE) { /* another table has the id; blame no member (S29) */
        chunk_bury(c, k);
    } else if (done->status) {
        if (stored_count > 0)
            /* Acknowledge the stored writes first if possible, so that they do not get the
             * error. */
            (void)acknowledge_finished(c, k);
        store_failed(c, k, done->status);
    }
}

/* Answers an exclusive request. Unless it only listed CRCs, it has changed or deleted the local
 * copy, and the state in memory follows. A resync's request has a version only if it completes the
 * copy. */
void chunk_exclusive_done(struct chain *c, const struct chain_action *a,
                          const struct chain_done *done)
{
    struct chain_chunk *k = a->chunk;
    struct chain_op *op = k->exclusive;
    CHECK(op && op->serial == a->serial);
    CHECK(!k->store_busy);
    k->exclusive = NULL;
    if (op->kind == OP_RESYNC_CRCS) {
        if (op->request) {
            work_reply(c, op->request, done->status);
            c->work->items[c->work->count - 1].result = done->id;
            op->request = 0;
        }
    } else {
        /* The remembered operation ids may not be in the source's history. */
        memory_forget(k);
        k->exists = op->kind != OP_DELETE_LOCAL && !op->absent;
        bool is_complete = op->kind != OP_DELETE_LOCAL && !version_is_zero(op->version);
        k->latest = is_complete && k->exists ? op->version : (struct chunk_version){0};
        k->suspect = k->suspect && op->kind == OP_RESYNC_WRITE && !is_complete;
        k->reload = k->reload || done->status != 0;
        if (k->load == CHUNK_UNKNOWN && !k->reload)
            k->load = CHUNK_READY;
        op_answer(c, op, done->status);
    }
    op_destroy(c, op);
}
