/* The resync of one syncing member, driven by its *source*, the last in-sync member. The source
 * lists the chunks of both sides in batches, in the order of their ids, and hands each that differs
 * to resync_copy.c. Then it has the member flush the whole shard, and reports it to the leader as
 * synced. The same walk compares a witness after a full restart (proof.c).
 *
 * Clients keep writing meanwhile. No write is missed, because each chunk is always in one of four
 * states: the walk has yet to reach it; it is being copied; it is on the *redo* list; or it is
 * *forwarded*, which means that the member receives each new change. The final flush begins only
 * when all chunks are forwarded. From then on, writes wait for the member's ack as if it were in
 * sync.
 *
 * A chunk is skipped only if both sides have the same version, and neither is suspect. A move
 * compares such a chunk all the same, because a good copy is about to be deleted. A failure
 * puts the chunk on the redo list or restarts the resync. A restart gives the job a new serial
 * number, so that the replies to its earlier requests are ignored.
 *
 * A *job* (struct resync) has these states:
 *   1. RESYNC_WAITING: for one of resync_jobs_max *places*, or for the time of its retry.
 *   2. RESYNC_LISTING: for the next batch of both inventories, `own` and `peer`.
 *   3. RESYNC_COPYING: it merges both lists up to the id `window`, and copies those chunks and the
 *      ones on the redo list. Then `cursor` moves to `window`, and step 2 follows again, until the
 *      whole shard is `walked`.
 *   4. RESYNC_FLUSHING: it waits for the member's flush, and for the `outstanding` forwards.
 *   5. RESYNC_REPORTED: it waits for the next epoch.
 *
 * For example, if the batches are {1, 4, 9} and {1, 5}, and both inventories continue, the window
 * is 5. Chunks 1, 4 and 5 are examined, and both next batches begin after 5.
 *
 * The walk with a witness (`compares`) only loads the chunks that may be better there. It sends
 * nothing, and ends after step 3. A chunk's `forwards_to` has a bit for each member to which it is
 * forwarded. */
#include "chunkserver/chain/chain_internal.h"
#include "common/base/xalloc.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/banned.h"

enum { STEP_OWN, STEP_PEER, STEP_FLUSH };
enum { BATCH_MAX = 1024 };

bool resync_is_active(const struct resync *job)
{
    return job && job->state != RESYNC_WAITING;
}

static bool is_copying(const struct resync *job, const struct chunk_id *id)
{
    for (unsigned i = 0; i < job->copy_count; i++)
        if (chunk_id_equal(&job->copies[i]->chunk->id, id))
            return true;
    return false;
}

/* True if the job is done with this chunk, so that its changes must be forwarded. `cursor` is valid
 * only once `started` is set. */
bool resync_covers(const struct resync *job, const struct chunk_id *id)
{
    if (!resync_is_active(job) || job->compares || map_get_bytes(&job->redo_map, chunk_key(id)) ||
        is_copying(job, id))
        return false;
    return job->walked || (job->started && chunk_id_compare(id, &job->cursor) <= 0);
}

static void redo_drop(struct resync *job, struct redo *r)
{
    const struct redo *removed = map_remove_bytes(&job->redo_map, chunk_key(&r->id));
    CHECK(removed == r);
    list_remove(&r->node);
    free(r);
}

static void redo_clear(struct resync *job)
{
    while (!list_empty(&job->redo))
        redo_drop(job, CONTAINER_OF(job->redo.next, struct redo, node));
}

/* Frees the job's place among resync_jobs_max, and its lists. Thousands of jobs may wait for a
 * retry or for the leader, and their lists would take too much memory. */
static void job_leave_place(struct chain *c, struct resync *job)
{
    CHECK(c->job_count > 0);
    c->job_count--;
    free(job->own);
    free(job->peer);
    job->own = job->peer = NULL;
}

static void job_reset(struct chain *c, struct resync *job)
{
    while (job->copy_count)
        chunk_copy_destroy(c, job->copies[job->copy_count - 1]);
    redo_clear(job);
    if (job->state != RESYNC_WAITING && job->state != RESYNC_REPORTED)
        job_leave_place(c, job);
    c->pace.yielding -= job->flush_gives_way;
    job->flush_gives_way = false;
    job->state = RESYNC_WAITING;
    job->serial = 0;
    job->outstanding = 0;
    job->walked = job->started = job->flushed = false;
    job->shard->members[job->member].is_awaited = false;
    LIST_EACH(node, &job->shard->chunks) {
        CONTAINER_OF(node, struct chain_chunk, shard_node)->forwards_to &=
            (uint16_t)~member_bit(job->member);
    }
}

void resync_restart(struct chain *c, struct resync *job)
{
    if (job->state == RESYNC_WAITING)
        return;
    CHECK(job->state != RESYNC_REPORTED);
    job_reset(c, job);
    job->retry_at_ms = c->now_ms + c->options.retry_ms;
    c->counters.resync_restarts++;
}

void resync_stop_jobs(struct chain *c, struct chain_shard *s)
{
    for (unsigned i = 0; i < s->member_count; i++) {
        struct resync *job = s->members[i].job;
        if (!job)
            continue;
        job_reset(c, job);
        list_remove(&job->queue_node);
        map_release(&job->redo_map);
        free(job);
        s->members[i].job = NULL;
    }
}

/* After a new view, the source starts a job for each syncing member. While the authority has
 * witnesses to compare, only those get a job. */
void resync_start_jobs(struct chain *c, struct chain_shard *s)
{
    if (!shard_is_last(s) || s->proof.waits)
        return;
    for (unsigned i = s->insync_count; i < s->member_count; i++) {
        if (proof_asks(s) && !s->members[i].is_witness)
            continue;
        struct resync *job = xcalloc(1, sizeof *job);
        job->shard = s;
        job->member = i;
        job->compares = proof_asks(s);
        job->retry_at_ms = c->now_ms;
        list_init(&job->queue_node);
        list_init(&job->redo);
        map_init(&job->redo_map, c->options.incarnation);
        s->members[i].job = job;
        resync_run(c, job);
    }
}

/* Has the job examine the chunk again after `delay_ms`. A job that is in its final flush, or whose
 * redo list is full, restarts instead. If the member is already reported as synced, it is now
 * reported out of sync. */
void resync_redo(struct chain *c, struct resync *job, const struct chunk_id *id, int64_t delay_ms)
{
    if (!resync_is_active(job))
        return;
    struct chain_chunk *k = chunk_find(c, job->shard->layout, id);
    if (job->state == RESYNC_REPORTED) {
        member_accuse(c, job->shard, job->member, -ERR_STALE);
        return;
    }
    if (k)
        k->forwards_to &= (uint16_t)~member_bit(job->member);
    if (map_get_bytes(&job->redo_map, chunk_key(id)))
        return;
    if (job->state == RESYNC_FLUSHING || job->redo_map.count >= c->options.resync_redo_max) {
        resync_restart(c, job);
        return;
    }
    struct redo *r = xcalloc(1, sizeof *r);
    r->id = *id;
    r->not_before_ms = c->now_ms + delay_ms;
    list_append(&job->redo, &r->node);
    (void)map_put_bytes(&job->redo_map, chunk_key(id), r);
}

/* True if the listing that covers this chunk has been requested already, so that it may lack a
 * change that is made now. */
static bool walk_may_miss(const struct resync *job, const struct chunk_id *id)
{
    if (job->walked || job->state == RESYNC_LISTING)
        return true;
    if (job->started && chunk_id_compare(id, &job->cursor) <= 0)
        return true;
    return job->window_end || chunk_id_compare(id, &job->window) <= 0;
}

/* A change of the chunk was accepted. Makes sure that each syncing member gets it: through a
 * running copy, by forwarding, by the redo list, or because the walk has yet to list the chunk. A
 * chunk that this change `creates` is forwarded from its first write on. */
void resync_touch(struct chain *c, struct chain_chunk *k, const struct chain_op *op, bool creates)
{
    struct chain_shard *s = k->shard;
    LIST_EACH(node, &k->copies) {
        copy_mark(CONTAINER_OF(node, struct chunk_copy, node), op);
    }
    for (unsigned i = 0; i < s->member_count; i++) {
        struct resync *job = s->members[i].job;
        if (!resync_is_active(job) || job->compares || (k->forwards_to & member_bit(i)) ||
            is_copying(job, &k->id))
            continue;
        if (creates && !map_get_bytes(&job->redo_map, chunk_key(&k->id)))
            k->forwards_to |= member_bit(i);
        else if (walk_may_miss(job, &k->id))
            resync_redo(c, job, &k->id, 0);
    }
}

/* The chunk is deleted locally, which is not forwarded. So each job that may have passed the chunk
 * examines it again. A queued delete needs no such help: its row stays in the leader's queue until
 * the receiver has made it, too. That frees the space, while a resync would fill trash/. */
void resync_touch_deleted(struct chain *c, struct chain_chunk *k, bool is_queued)
{
    struct chain_shard *s = k->shard;
    LIST_EACH(node, &k->copies) {
        copy_abandon(c, CONTAINER_OF(node, struct chunk_copy, node), 0);
    }
    for (unsigned i = 0; !is_queued && i < s->member_count; i++) {
        struct resync *job = s->members[i].job;
        if (resync_is_active(job) &&
            ((k->forwards_to & member_bit(i)) || walk_may_miss(job, &k->id)))
            resync_redo(c, job, &k->id, 0);
    }
}

/* A listing may miss changes that are under way when it starts. Their chunks go on the redo
 * list. */
static void redo_busy_chunks(struct chain *c, struct resync *job)
{
    LIST_EACH_OF(struct chain_chunk, k, &job->shard->chunks, shard_node) {
        if (!chunk_is_idle(k) && !(k->forwards_to & member_bit(job->member)))
            resync_redo(c, job, &k->id, 0);
        if (job->state != RESYNC_LISTING)
            return;
    }
}

static struct chain_work *job_call(struct chain *c, struct resync *job, enum chain_work_kind kind,
                                   unsigned step)
{
    struct chain_action *a = action_create(c, ACTION_JOB, job->shard, NULL);
    a->serial = job->serial;
    a->member = job->member;
    a->step = step;
    struct chain_work *w = work_action(c, kind, job->shard, a);
    w->target = job->shard->members[job->member].target;
    w->job = job->serial;
    if (job->started)
        w->after = job->cursor;
    w->count_max = c->options.resync_batch < BATCH_MAX ? c->options.resync_batch : BATCH_MAX;
    return w;
}

static void list_next(struct chain *c, struct resync *job)
{
    job->state = RESYNC_LISTING;
    job->own_listed = job->peer_listed = false;
    job->own_next = job->peer_next = 0;
    if (!job->compares)
        redo_busy_chunks(c, job);
    if (job->state != RESYNC_LISTING)
        return;
    (void)job_call(c, job, CHAIN_WORK_STORE_LIST, STEP_OWN);
    (void)job_call(c, job, CHAIN_WORK_RESYNC_INVENTORY, STEP_PEER);
}

/* Starts a waiting job, or queues it for a place. A walk with a witness needs no free place if
 * writes are waiting for it. */
static void job_begin(struct chain *c, struct resync *job)
{
    bool has_place = c->job_count < c->options.resync_jobs_max || proof_is_urgent(job->shard);
    if (c->now_ms < job->retry_at_ms || job->is_compared)
        return;
    if (!has_place) {
        if (list_empty(&job->queue_node))
            list_append(&c->queued_jobs, &job->queue_node);
        return;
    }
    list_remove(&job->queue_node);
    CHECK(job->state == RESYNC_WAITING && !job->walked && !job->started && !job->flushed);
    CHECK(job->copy_count == 0 && list_empty(&job->redo));
    job->own = xmalloc(BATCH_MAX * sizeof *job->own);
    job->peer = xmalloc(BATCH_MAX * sizeof *job->peer);
    c->job_count++;
    job->serial = chain_next_id(c);
    list_next(c, job);
}

void resync_begin_queued(struct chain *c)
{
    while (c->job_count < c->options.resync_jobs_max && !list_empty(&c->queued_jobs)) {
        struct resync *job = CONTAINER_OF(c->queued_jobs.next, struct resync, queue_node);
        list_remove(&job->queue_node);
        shard_wake(c, job->shard);
        job_begin(c, job);
    }
}

/* Sets the window: the highest id up to which both lists are complete. */
static void window_set(struct resync *job)
{
    job->window_end = job->own_end && job->peer_end;
    const struct chunk_id *own = job->own_count ? &job->own[job->own_count - 1].id : NULL;
    const struct chunk_id *peer = job->peer_count ? &job->peer[job->peer_count - 1].id : NULL;
    if (job->window_end)
        return;
    CHECK(job->own_end || own != NULL);
    CHECK(job->peer_end || peer != NULL);
    if (job->own_end)
        job->window = *peer; // NOLINT(clang-analyzer-core.NullDereference) not both have ended
    else if (job->peer_end)
        job->window = *own;
    else
        job->window = chunk_id_compare(own, peer) < 0 ? *own : *peer;
}

static const struct chain_inventory *entry_at(const struct resync *job,
                                              const struct chain_inventory *list, uint32_t count,
                                              uint32_t next)
{
    if (next >= count || (!job->window_end && chunk_id_compare(&list[next].id, &job->window) > 0))
        return NULL;
    return &list[next];
}

/* True if a copy of the member's must be read although its version is right. The receiver of a move
 * may have it from earlier times, as a stray, which no scrub has read since (D31). */
static bool must_verify(const struct resync *job, const struct chunk_id *id)
{
    return !shard_lacks_copies(job->shard) && chunk_id_compare(id, &job->verified) > 0;
}

/* Finds the next chunk of the batch that must be examined; false at the end. `ret_new_length` is
 * the chunk's length if the member lacks it and it is not suspect here, and 0 otherwise. A short
 * new chunk can be sent in one message. */
static bool walk_next(struct chain *c, struct resync *job, struct chunk_id *ret_id,
                      uint32_t *ret_new_length)
{
    for (;;) {
        const struct chain_inventory *own = entry_at(job, job->own, job->own_count, job->own_next);
        const struct chain_inventory *peer =
            entry_at(job, job->peer, job->peer_count, job->peer_next);
        if (!own && !peer)
            return false;
        int order; /* a list that has ended sorts last */
        if (!own)
            order = 1;
        else if (!peer)
            order = -1;
        else
            order = chunk_id_compare(&own->id, &peer->id);
        job->own_next += order <= 0;
        job->peer_next += order >= 0;
        *ret_id = order <= 0 ? own->id : peer->id;
        *ret_new_length = order < 0 && !own->suspect ? own->length : 0;
        if (job->compares) {
            if (proof_look(c, job, order <= 0 ? own : NULL, order >= 0 ? peer : NULL))
                return true;
            continue;
        }
        bool equal = order == 0 && version_equal(own->version, peer->version) && !own->suspect &&
                     !peer->suspect;
        if (!equal || must_verify(job, ret_id))
            return true;
        c->counters.resync_chunks_skipped++;
    }
}

static bool redo_next(struct chain *c, struct resync *job, struct chunk_id *ret_id)
{
    LIST_EACH_OF(struct redo, r, &job->redo, node) {
        if (r->not_before_ms > c->now_ms || is_copying(job, &r->id))
            continue;
        *ret_id = r->id;
        redo_drop(job, r);
        return true;
    }
    return false;
}

static void forward_covered(struct resync *job)
{
    LIST_EACH_OF(struct chain_chunk, k, &job->shard->chunks, shard_node) {
        if (resync_covers(job, &k->id))
            k->forwards_to |= member_bit(job->member);
    }
}

static void begin_flush(struct chain *c, struct resync *job)
{
    CHECK(job->walked && job->copy_count == 0 && list_empty(&job->redo) && !job->compares);
    job->state = RESYNC_FLUSHING;
    struct chain_peer *m = &job->shard->members[job->member];
    m->is_awaited = true;
    m->progress_ms = c->now_ms;
    /* Pending ops that a copy has carried over were never forwarded. Now they need an ack. */
    shard_resend(c, job->shard, job->member);
    (void)job_call(c, job, CHAIN_WORK_RESYNC_FLUSH, STEP_FLUSH);
    /* The flush loads the member's disk, so it counts in the window of a resync that yields. */
    job->flush_gives_way = resync_gives_way(c, job);
    c->pace.yielding += job->flush_gives_way;
}

static void batch_end(struct chain *c, struct resync *job)
{
    /* The cursor passes no chunk that was not examined. */
    CHECK(!entry_at(job, job->own, job->own_count, job->own_next));
    CHECK(!entry_at(job, job->peer, job->peer_count, job->peer_next));
    if (job->window_end)
        job->walked = true;
    else {
        job->cursor = job->window;
        job->started = true;
        if (chunk_id_compare(&job->cursor, &job->verified) > 0)
            job->verified = job->cursor;
    }
    forward_covered(job);
    if (!job->walked) {
        list_next(c, job);
    } else if (list_empty(&job->redo) && job->compares) {
        job_reset(c, job);
        proof_walked(c, job);
    } else if (list_empty(&job->redo)) {
        begin_flush(c, job);
    }
}

/* A resync yields if its slot merely moves, and a client has recently sent a request. */
bool resync_gives_way(const struct chain *c, const struct resync *job)
{
    return !c->pace.hurry && !shard_lacks_copies(job->shard) && c->client_ms > 0 &&
           c->now_ms - c->client_ms < GENTLE_MS;
}

/* Starts copies up to the limit, from the redo list first, and then from the walk. Ends the batch
 * when no copy is left. */
static void copy_some(struct chain *c, struct resync *job)
{
    struct chunk_id id;
    uint64_t serial = job->serial;
    unsigned most = c->options.resync_chunks_max;
    if (resync_gives_way(c, job) && c->pace.window < most)
        most = c->pace.window;
    while (job->copy_count < most) {
        bool walked = false;
        uint32_t new_length = 0;
        if (!redo_next(c, job, &id)) {
            walked = walk_next(c, job, &id, &new_length);
            if (!walked)
                break;
        }
        if (is_copying(job, &id) || (walked && map_get_bytes(&job->redo_map, chunk_key(&id))))
            continue;
        if (!copy_start(c, job, &id, new_length))
            resync_redo(c, job, &id, (int64_t)c->options.retry_ms);
        /* The calls above may have restarted the job. */
        if (job->serial != serial)
            return;
    }
    if (job->copy_count == 0 && job->state == RESYNC_COPYING)
        batch_end(c, job);
}

void resync_run(struct chain *c, struct resync *job)
{
    switch (job->state) {
    case RESYNC_WAITING:
        job_begin(c, job);
        break;
    case RESYNC_COPYING:
        copy_some(c, job);
        break;
    case RESYNC_FLUSHING:
        if (!job->flushed || job->outstanding)
            break;
        CHECK(job->walked && job->copy_count == 0 && job->redo_map.count == 0);
        CHECK(shard_is_last(job->shard) && job->shard->members[job->member].is_awaited);
        job->state = RESYNC_REPORTED;
        job_leave_place(c, job);
        c->counters.resync_shards++;
        member_report(c, job->shard, job->member, REPORT_SYNCED);
        break;
    case RESYNC_LISTING:
    case RESYNC_REPORTED:
        break;
    }
}

/* Copies a batch of an inventory. False if it is too long, not sorted, or empty before the end. */
static bool list_take(struct chain_inventory *to, uint32_t *ret_count, const struct chain_done *d)
{
    if (d->entry_count > BATCH_MAX || (d->entry_count == 0 && !d->end))
        return false;
    for (uint32_t i = 1; i < d->entry_count; i++)
        if (chunk_id_compare(&d->entries[i - 1].id, &d->entries[i].id) >= 0)
            return false;
    if (d->entry_count)
        memcpy(to, d->entries, d->entry_count * sizeof *to);
    *ret_count = d->entry_count;
    return true;
}

void resync_done(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chain_shard *s = a->shard;
    if (a->epoch != s->epoch || a->member >= s->member_count)
        return;
    struct resync *job = s->members[a->member].job;
    if (!job || job->serial != a->serial || job->state == RESYNC_REPORTED)
        return;
    CHECK(job->state == (a->step == STEP_FLUSH ? RESYNC_FLUSHING : RESYNC_LISTING));
    bool usable = done->status == 0;
    if (a->step == STEP_FLUSH && job->flush_gives_way) {
        job->flush_gives_way = false;
        pace_end_run(c, a, done);
    }
    if (done->status == -ERR_STALE)
        work_refresh(c);
    if (usable && a->step == STEP_OWN) {
        usable = list_take(job->own, &job->own_count, done);
        job->own_listed = true;
        job->own_end = done->end;
    } else if (usable && a->step == STEP_PEER) {
        usable = list_take(job->peer, &job->peer_count, done);
        job->peer_listed = true;
        job->peer_end = done->end;
    } else if (usable)
        job->flushed = true;
    if (!usable) {
        resync_restart(c, job);
        return;
    }
    if (job->state == RESYNC_LISTING && job->own_listed && job->peer_listed) {
        window_set(job);
        job->state = RESYNC_COPYING;
    }
    resync_run(c, job);
}

void resync_tick(struct chain *c, struct chain_shard *s)
{
    for (unsigned i = 0; i < s->member_count; i++) {
        struct resync *job = s->members[i].job;
        if (!job)
            continue;
        resync_copies_tick(c, job);
        if (job->state == RESYNC_WAITING || job->state == RESYNC_COPYING)
            resync_run(c, job);
    }
}

void resync_run_all(struct chain *c, struct chain_shard *s)
{
    for (unsigned i = 0; i < s->member_count; i++)
        if (s->members[i].job)
            resync_run(c, s->members[i].job);
}
