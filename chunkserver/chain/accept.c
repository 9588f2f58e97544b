/* Accepts an operation into a chunk's history, when it has reached the front of the chunk's queue
 * (order.c). The head gives each change the next version. Every other member accepts a change only
 * if it names that member's latest version as its predecessor, and otherwise reports a gap. So all
 * members apply the same changes in the same order, and equal versions mean equal content.
 *
 *   - Versions only rise along a chunk's history.
 *   - A repeated request is not applied twice. The head recognizes it by its operation id, as long
 *     as it remembers that (chunk.c), and the other members by its version.
 *   - The head checks the session and the write permit again here, because either may have ended
 *     while the request was queued.
 *   - A replica that a resync has left incomplete accepts no forwarded change. Nor does a syncing
 *     member's replica that an unclean stop may have torn.
 *
 * An accepted change is *pending* until it is acknowledged. op_accept distinguishes four kinds of
 * request: a read (read.c), a client's change at the head (accept_client), a forwarded change
 * (accept_peer), and an *exclusive* request. The last is a request of a resync or a local delete.
 * It has no place in the history, is never forwarded, and has the chunk to itself while the store
 * runs it. A sync gets no version of its own: its `version` is the latest change that it must
 * flush. */
#include "chunkserver/chain/chain_internal.h"
#include "chunkserver/chain/allowlist.h"
#include "chunkserver/chain/permits.h"

#include "common/base/banned.h"

static void answer_and_destroy(struct chain *c, struct chain_op *op, int status)
{
    op_answer(c, op, status);
    op_destroy(c, op);
}

static struct chain_op *pending_find(struct chain_chunk *k, struct chunk_version version)
{
    LIST_EACH_OF(struct chain_op, op, &k->pending, node) {
        if (version_equal(op->version, version))
            return op;
    }
    return NULL;
}

/* `again` repeats the pending `op`. The reply goes to the newer request. */
static void attach(struct chain *c, struct chain_op *op, struct chain_op *again)
{
    op_answer(c, op, -ERR_CANCELLED);
    op->request = again->request;
    op->from_client = again->from_client;
    again->request = 0;
    op_destroy(c, again);
}

/* Claims the chunk's id for this table; false if another table has it. The store holds only one
 * chunk per id, and the first table keeps it (S29). The write must be refused before it is
 * forwarded, or the successors would keep a chunk that this member lacks. */
static bool claim_id(struct chain *c, const struct chain_chunk *k)
{
    struct chain_chunk *others[COPIES_MAX];
    unsigned count = 0;
    LAYOUT_EACH_OF(layout_class(k->shard->layout), layout) { /* a target is in one class */
        struct chain_chunk *other =
            layout == k->shard->layout ? NULL : chunk_find(c, layout, &k->id);
        if (k->is_taken || (other && other->exists))
            return false;
        if (other)
            others[count++] = other;
    }
    while (count > 0)
        others[--count]->is_taken = true;
    return true;
}

/* Appends a change to the chunk's history, and forwards it. order.c stores it. */
static void enqueue(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    CHECK(version_equal(op->previous, k->latest) && version_compare(op->version, k->latest) > 0);
    /* A late write must not create a deleted chunk again (D12). */
    CHECK(op->kind == CHAIN_DELETE || !tombstone_has(c, k));
    bool creates = !k->exists && op->kind == CHAIN_WRITE;
    if (creates && !claim_id(c, k)) {
        answer_and_destroy(c, op, -ERR_STALE_HANDLE);
        return;
    }
    k->latest = op->version;
    k->exists = op->kind != CHAIN_DELETE;
    if (op->kind == CHAIN_DELETE)
        tombstone_add(c, k->shard->layout, &k->id);
    list_append(&k->pending, &op->node);
    k->pending_count++;
    if (k->shard->pending_count++ == 0)
        for (unsigned i = 0; i < k->shard->member_count; i++)
            k->shard->members[i].progress_ms = c->now_ms;
    memory_add(k, op);
    c->counters.ops++;
    resync_touch(c, k, op, creates);
    op_forward(c, k, op);
}

static void enqueue_sync(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    CHECK(k->exists && version_compare(op->version, k->latest) <= 0);
    list_append(&k->syncs, &op->node);
    if (k->shard->pending_count++ == 0)
        for (unsigned i = 0; i < k->shard->member_count; i++)
            k->shard->members[i].progress_ms = c->now_ms;
    c->counters.ops++;
    op_forward(c, k, op);
}

/* If the op repeats an earlier one, answers it from memory or attaches it to the pending op, and
 * returns true. */
static bool handle_repeat(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    const struct op_id *known = memory_find(k, op->session, op->op);
    if (!known)
        return false;
    c->counters.ops_repeated++;
    struct chain_op *pending = pending_find(k, known->version);
    if (pending) {
        attach(c, pending, op);
        return true;
    }
    /* This member may have got the op while it was syncing, so the id does not prove an earlier
     * acknowledgement. The reply must obey the same hold as any other acknowledgement. */
    if (proof_holds_acks(c, k->shard)) {
        answer_and_destroy(c, op, -ERR_STALE);
        return true;
    }
    op->version = known->version;
    op->blocks = k->blocks;
    answer_and_destroy(c, op, 0);
    return true;
}

/* The reason to refuse a client's change or sync, or 0. */
static int client_error(struct chain *c, struct chain_chunk *k, const struct chain_op *op)
{
    /* The session may have ended while the request waited. Its write must not land on newer data
     * (S12). */
    if (c->options.allowlist && !allowlist_have(c->options.allowlist, op->session))
        return -ERR_NO_SESSION;
    /* A snapshot that was taken meanwhile has voided the permit, and the write must not change that
     * snapshot (F21). The client's next try waits for a new permit. */
    if (c->options.permits && op->kind != CHAIN_SYNC &&
        !permits_allow(c->options.permits, &(struct rec_permit_request){.id = op->id,
                                                                        .layout = op->layout,
                                                                        .session = op->session}))
        return -ERR_BUSY;
    if (op->kind == CHAIN_DELETE)
        return 0;
    if (tombstone_has(c, k))
        return -ERR_STALE_HANDLE;
    bool creates = op->kind == CHAIN_WRITE && (op->flags & CHUNK_WRITE_CREATE);
    /* "No such chunk" is a read result. A leaving head may be behind, and must not give one. */
    if (!k->exists && !creates)
        return shard_is_leaving(k->shard) ? -ERR_STALE : -ERR_LOST_CHUNK;
    /* A client may make its change conditional, by naming in `previous` the version that it
     * expects. */
    if (!version_is_zero(op->previous) && !version_equal(op->previous, k->latest))
        return -ERR_REFUSED; /* a late trim would remove a newer write (D9) */
    if (op->kind == CHAIN_WRITE && !op->space_ok)
        return -ERR_NO_SPACE;
    return 0;
}

static void accept_client(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    CHECK(k->shard->self == 0 && shard_is_insync(k->shard));
    CHECK(!k->shard->proof.waits);
    if (op->kind != CHAIN_SYNC && handle_repeat(c, k, op))
        return;
    int error = client_error(c, k, op);
    if (!error && k->pending_count >= c->options.chunk_pending_max)
        error = -ERR_BUSY;
    if (error) {
        answer_and_destroy(c, op, error);
        return;
    }
    op->previous = k->latest;
    /* While the shard has witnesses, a chunk's first sync in an epoch must give it a new version,
     * so that the synced copy wins over theirs (D37). */
    if (op->kind == CHAIN_SYNC && proof_versions_sync(k)) {
        op->kind = CHAIN_WRITE; /* without bytes */
        op->flags = CHUNK_WRITE_SYNC;
        op->offset = op->length = 0;
    }
    if (op->kind == CHAIN_SYNC) {
        op->version = k->latest;
        enqueue_sync(c, k, op);
        return;
    }
    /* A client's version is at least seq_min, which follows the leader's log, so that a restore can
     * tell later writes. Sessions that write drafts are exempt, which marks their chunks as
     * drafts. */
    op->version = chunk_next_version(k, op->session >= ALLOWLIST_DRAFTS ? 0 : c->seq_min);
    if (c->options.permits) {
        op->permits_from = c->options.permits->from;
        list_append(&c->permitted, &op->permit_node);
    }
    enqueue(c, k, op);
}

/* True while a change is under way whose permit has become void. The oldest change is the first in
 * the list, and has the oldest permit. */
bool chain_has_void_changes(const struct chain *c)
{
    return !list_empty(&c->permitted) &&
           CONTAINER_OF(c->permitted.next, struct chain_op, permit_node)->permits_from <
               c->options.permits->from;
}

/* A chunk left incomplete by a resync (version 0) or torn by an unclean stop follows nothing. */
static bool is_incomplete_or_torn(const struct chain_chunk *k)
{
    if (k->exists && version_is_zero(k->latest))
        return true;
    return k->suspect && shard_is_syncing(k->shard);
}

static void accept_peer_sync(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    if (!k->exists)
        answer_and_destroy(c, op, -ERR_LOST_CHUNK);
    else if (is_incomplete_or_torn(k) || version_compare(op->version, k->latest) > 0)
        answer_and_destroy(c, op, -ERR_GAP);
    else
        enqueue_sync(c, k, op);
}

static void accept_peer(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    CHECK(k->shard->self > 0 && op->sender == shard_predecessor(k->shard));
    if (op->kind != CHAIN_DELETE && tombstone_has(c, k) && !pending_find(k, op->version)) {
        answer_and_destroy(c, op, -ERR_STALE_HANDLE);
        return;
    }
    if (op->kind == CHAIN_SYNC) {
        accept_peer_sync(c, k, op);
        return;
    }
    struct chain_op *pending = pending_find(k, op->version);
    if (pending) {
        attach(c, pending, op);
        return;
    }
    /* A delete of a chunk that is already absent needs no predecessor. */
    bool is_gone =
        op->kind == CHAIN_DELETE && !k->exists && !version_equal(op->previous, k->latest);
    if (is_gone || (!is_incomplete_or_torn(k) && version_compare(op->version, k->latest) <= 0)) {
        answer_and_destroy(c, op, 0); /* had it already */
        return;
    }
    if (is_incomplete_or_torn(k) || !version_equal(op->previous, k->latest)) {
        c->counters.gaps++;
        answer_and_destroy(c, op, -ERR_GAP);
        return;
    }
    enqueue(c, k, op);
}

/* A resync overwrites and deletes without regard to versions. What admitted its request must still
 * hold after the wait in the queue. */
static void resync_op_assert(const struct chain_shard *s, const struct chain_op *op)
{
    CHECK(shard_is_syncing(s) && op->sender == shard_predecessor(s));
    CHECK(op->job == s->source_job);
}

static void accept_exclusive(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    struct chain_action *a;
    struct chain_work *w;
    CHECK(chunk_store_is_idle(k));
    if (op->kind == OP_DELETE_LOCAL)
        CHECK(list_empty(&k->pending) && list_empty(&k->syncs));
    else
        resync_op_assert(k->shard, op);
    k->exclusive = op;
    a = action_create(c, ACTION_EXCLUSIVE, k->shard, k);
    a->serial = op->serial;
    switch (op->kind) {
    case OP_RESYNC_WRITE:
        w = work_action(c, CHAIN_WORK_STORE_RESYNC_WRITE, k->shard, a);
        work_set_op(w, op);
        w->gently = !c->pace.hurry && !shard_lacks_copies(k->shard) && chain_has_clients(c);
        break;
    case OP_RESYNC_FINISH:
        w = work_action(c, op->absent ? CHAIN_WORK_STORE_DELETE : CHAIN_WORK_STORE_RESYNC_FINISH,
                        k->shard, a);
        work_set_op(w, op);
        break;
    case OP_RESYNC_CRCS:
        w = work_action(c, CHAIN_WORK_STORE_CRCS, k->shard, a);
        w->keep = true;
        break;
    case OP_DELETE_LOCAL:
        w = work_action(c, CHAIN_WORK_STORE_DELETE, k->shard, a);
        w->absent = op->absent;
        break;
    default:
        UNREACHABLE("op kind %u", op->kind);
    }
}

void op_accept(struct chain *c, struct chain_chunk *k, struct chain_op *take_op)
{
    CHECK(!k->exclusive && !k->locked && !k->reload);
    CHECK(take_op->epoch == k->shard->epoch || take_op->kind == OP_DELETE_LOCAL);
    /* Only a resync write that replaces the whole chunk may come before the chunk is loaded. */
    CHECK(k->load == CHUNK_READY || take_op->kind == OP_RESYNC_WRITE);
    /* Apart from reads, the kinds above CHAIN_DELETE are the exclusive requests. */
    if (take_op->kind == OP_READ)
        read_place(c, k->shard, k, take_op);
    else if (take_op->kind > CHAIN_DELETE) {
        bool dead = take_op->kind != OP_DELETE_LOCAL && !take_op->absent && tombstone_has(c, k);
        if (dead)
            answer_and_destroy(c, take_op, -ERR_STALE_HANDLE);
        else
            accept_exclusive(c, k, take_op);
    } else if (take_op->from_client)
        accept_client(c, k, take_op);
    else
        accept_peer(c, k, take_op);
}
