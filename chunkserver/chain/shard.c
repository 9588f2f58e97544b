/* Shards in the core: this target's role in each chain, and what a new epoch does to the work under
 * way. The leader raises a shard's epoch with each change of its members. A *view* is the chain of
 * one epoch. Its members are in write order: first the in-sync ones, and then the *syncing* ones,
 * which a resync is filling. `self` is this target's index among them, or -1. A *leaving* member
 * still takes part in writes, but serves no reads.
 *
 * shard_set_view applies a view by these rules:
 *   - A shard's epoch only rises, and views that were made for an earlier process of this target
 *     are ignored.
 *   - Requests that are queued at a chunk but not yet accepted (*arrivals*) fail with -ERR_STALE;
 *     their senders repeat them.
 *   - A member that is in sync in the new epoch keeps its accepted (*pending*) operations, and
 *     sends them down the new chain, because a reader may have seen them. Any other member drops
 *     them, and loads its chunks from the store again. So does an authority that has witnesses to
 *     ask.
 *   - A member that was removed may serve reads until its lease ends. The view then has a *fence*:
 *     no write is acknowledged until that time has passed.
 *   - All resyncs start again.
 *   - *Held* requests are admitted again. They named an epoch that this target did not have yet,
 *     and fail if that epoch does not arrive in time.
 *
 * A target may be in thousands of shards, so only the *awake* ones get ticks. Each use of a shard
 * wakes it, and it stays awake until a tick finds it *quiet*: with nothing to wait for. */
#include "chunkserver/chain/chain_internal.h"
#include "common/base/xalloc.h"

#include <stdlib.h>

#include "common/base/banned.h"

static uint64_t shard_key(uint8_t layout, uint32_t number)
{
    return (uint64_t)layout << 32 | number;
}

/* Adds the shard to those that get ticks. Call it before anything is done with the shard. */
void shard_wake(struct chain *c, struct chain_shard *s)
{
    if (!list_empty(&s->awake_node))
        return;
    list_append(&c->awake, &s->awake_node);
    for (unsigned i = 0; i < s->member_count; i++) /* a quiet shard waited for no ack */
        s->members[i].progress_ms = c->now_ms;
}

/* True if a tick would do nothing. No member has a report to repeat, a forward to retry, or a
 * resync that needs ticks (one that is queued for its turn needs none). The shard has no fence to
 * lift, no failed change to store again, no REPORT_WRITES to repeat, no held request, no
 * unacknowledged operation, and no work in the store. */
bool shard_is_quiet(const struct chain_shard *s)
{
    for (unsigned i = 0; i < s->member_count; i++) {
        const struct chain_peer *m = &s->members[i];
        if (m->report || m->held_off || (m->job && list_empty(&m->job->queue_node)))
            return false;
    }
    return !s->fenced && !s->store_retry && !s->wants_writes && list_empty(&s->held) &&
           s->pending_count == 0 && s->watch.count == 0;
}

struct chain_shard *shard_find_and_wake(struct chain *c, uint8_t layout, uint32_t number)
{
    struct chain_shard *s = map_get(&c->shards, shard_key(layout, number));
    if (s)
        shard_wake(c, s);
    return s;
}

bool shard_is_insync(const struct chain_shard *s)
{
    return s->self >= 0 && (unsigned)s->self < s->insync_count;
}

bool shard_is_leaving(const struct chain_shard *s)
{
    return s->self >= 0 && s->members[s->self].state == SLOT_LEAVING;
}

/* True for the last in-sync member, which is the source of resyncs. */
bool shard_is_last(const struct chain_shard *s)
{
    return shard_is_insync(s) && (unsigned)s->self + 1 == s->insync_count;
}

bool shard_is_syncing(const struct chain_shard *s)
{
    return s->self >= 0 && (unsigned)s->self >= s->insync_count;
}

/* True if too few members are in sync. False if a resync merely moves a slot. */
bool shard_lacks_copies(const struct chain_shard *s)
{
    return s->insync_count < layout_copies(s->layout);
}

/* The target from which this member accepts changes; 0 = none. For all syncing members, that is the
 * last in-sync member. */
uint32_t shard_predecessor(const struct chain_shard *s)
{
    if (s->self < 0 || s->self == 0)
        return 0;
    unsigned self = (unsigned)s->self;
    if (self < s->insync_count)
        return s->members[self - 1].target;
    return s->insync_count ? s->members[s->insync_count - 1].target : 0;
}

void shard_free(struct chain *c, struct chain_shard *s)
{
    resync_stop_jobs(c, s);
    LIST_EACH(held, &s->held) {
        op_destroy(c, CONTAINER_OF(held, struct chain_op, node));
    }
    LIST_EACH_OF(struct chain_chunk, k, &s->chunks, shard_node) {
        chunk_fail_arrivals(c, k, -ERR_CLOSED);
        chunk_fail_pending(c, k, -ERR_CLOSED);
        reads_fail(c, k, -ERR_CLOSED);
        if (k->exclusive)
            op_destroy(c, k->exclusive);
        chunk_free(c, k);
    }
    list_remove(&s->awake_node);
    free(s);
}

static struct chain_shard *shard_create(struct chain *c, const struct chain_shard_view *view)
{
    struct chain_shard *s = xcalloc(1, sizeof *s);
    s->layout = view->layout;
    s->number = view->shard;
    s->self = -1;
    s->first_epoch = view->epoch;
    list_init(&s->chunks);
    list_init(&s->held);
    list_append(&c->awake, &s->awake_node);
    (void)map_put(&c->shards, shard_key(view->layout, view->shard), s);
    return s;
}

/* Fails all of the shard's requests, and has its chunks loaded from the store again. The remembered
 * operation ids go, too: they may not be in the history that the shard continues with. */
void shard_lose_place(struct chain *c, struct chain_shard *s)
{
    resync_stop_jobs(c, s);
    LIST_EACH_OF(struct chain_chunk, k, &s->chunks, shard_node) {
        chunk_fail_arrivals(c, k, -ERR_STALE);
        chunk_fail_pending(c, k, -ERR_STALE);
        reads_fail(c, k, -ERR_NOT_SYNCED);
        memory_forget(k);
        k->forwards_to = 0;
        chunk_note_idle(c, k);
    }
    CHECK(s->pending_count == 0);
}

static void members_set(struct chain *c, struct chain_shard *s, const struct chain_shard_view *view)
{
    s->self = -1;
    s->insync_count = 0;
    s->member_count = view->member_count;
    for (unsigned i = 0; i < view->member_count; i++) {
        CHECK(!s->members[i].job); /* a resync ends with its epoch */
        s->members[i] = (struct chain_peer){.target = view->members[i].target,
                                            .state = view->members[i].state,
                                            .is_witness = view->members[i].is_witness,
                                            .progress_ms = c->now_ms};
        if (s->members[i].target == c->options.target)
            s->self = (int)i;
        if (s->members[i].state != SLOT_SYNCING)
            s->insync_count++;
    }
}

/* Sends the pending operations down the new chain. Acks of the old chain no longer count. */
static void shard_continue(struct chain *c, struct chain_shard *s)
{
    LIST_EACH_OF(struct chain_chunk, k, &s->chunks, shard_node) {
        k->forwards_to = 0;
        k->gap_count = 0;
        /* Load the chunk again if that was due anyway, if a resync request or a local delete is
         * changing it in the store (`exclusive`), or if a resync has left it incomplete (version
         * 0). An in-sync member must not use an incomplete copy, and the load treats it as
         * damaged. */
        k->reload = k->reload || k->exclusive || (k->exists && version_is_zero(k->latest));
        LIST_EACH(pending, &k->pending) {
            CONTAINER_OF(pending, struct chain_op, node)->acked = 0;
        }
        LIST_EACH(sync, &k->syncs) {
            CONTAINER_OF(sync, struct chain_op, node)->acked = 0;
        }
    }
    if ((unsigned)s->self + 1 < s->insync_count)
        shard_resend(c, s, (unsigned)s->self + 1);
}

/* True if the view has no offline member, and all syncing members come last. */
static bool view_is_sane(const struct chain_shard_view *view)
{
    if (view->member_count > CHAIN_MEMBERS_MAX)
        return false;
    bool syncing = false;
    for (unsigned i = 0; i < view->member_count; i++) {
        if (view->members[i].state == SLOT_SYNCING)
            syncing = true;
        else if (syncing || view->members[i].state == SLOT_OFFLINE)
            return false;
    }
    return true;
}

static void shard_run_all(struct chain *c, struct chain_shard *s)
{
    LIST_EACH(node, &s->chunks) {
        chunk_run(c, CONTAINER_OF(node, struct chain_chunk, shard_node));
    }
}

/* Admits the held requests again. Takes them off the list first, because entry_op holds those again
 * whose epoch is still too new. */
static void held_replay(struct chain *c, struct chain_shard *s)
{
    struct list take;
    list_init(&take);
    LIST_EACH(node, &s->held) {
        list_remove(node);
        list_append(&take, node);
        c->held_count--;
    }
    LIST_EACH(again, &take) {
        list_remove(again);
        entry_op(c, CONTAINER_OF(again, struct chain_op, node));
    }
}

void shard_set_view(struct chain *c, const struct chain_shard_view *view)
{
    struct chain_shard *s = shard_find_and_wake(c, view->layout, view->shard);
    if (view->incarnation != c->options.incarnation || !view_is_sane(view))
        return;
    if (s && view->epoch <= s->epoch)
        return;
    if (!s)
        s = shard_create(c, view);
    bool was_member = s->self >= 0, has_waited = s->proof.waits;
    resync_stop_jobs(c, s);
    members_set(c, s, view);
    s->epoch = view->epoch;
    s->source_job = 0;
    proof_set(s, view->proof);
    int64_t fence_ms = c->now_ms + view->fence_ms;
    if (fence_ms > s->fence_until_ms)
        s->fence_until_ms = fence_ms;
    s->fenced = s->fence_until_ms > c->now_ms;
    LIST_EACH(node, &s->chunks) {
        chunk_fail_arrivals(c, CONTAINER_OF(node, struct chain_chunk, shard_node), -ERR_STALE);
    }
    /* An authority must compare each chunk with the witnesses of this view, and does that when it
     * loads the chunk. So it drops what is in memory if it has witnesses to ask, or if the shard
     * waits or has waited for one. */
    bool loads_anew = has_waited || s->proof.waits || proof_asks(s);
    if (was_member && shard_is_insync(s) && !loads_anew)
        shard_continue(c, s);
    else
        shard_lose_place(c, s);
    /* A leaving member begins no more reads. It reports that, so that its removal needs no
     * fence. */
    if (shard_is_leaving(s))
        member_report(c, s, (unsigned)s->self, REPORT_LEFT);
    resync_start_jobs(c, s);
    shard_run_all(c, s);
    held_replay(c, s);
}

void shard_fence_lift(struct chain *c, struct chain_shard *s)
{
    if (!s->fenced || c->now_ms < s->fence_until_ms)
        return;
    s->fenced = false;
    shard_run_all(c, s);
}

void shard_tick(struct chain *c, struct chain_shard *s)
{
    shard_fence_lift(c, s);
    if (s->store_retry) {
        s->store_retry = false;
        shard_run_all(c, s);
    }
    LIST_EACH_OF(struct chain_op, op, &s->held, node) {
        if (op->held_until_ms > c->now_ms)
            break;
        op_answer(c, op, -ERR_STALE);
        c->held_count--;
        op_destroy(c, op);
    }
    members_tick(c, s);
    proof_tick(c, s);
    resync_tick(c, s);
}
