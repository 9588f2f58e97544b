/* Paces the resyncs that this target sends. A *copy* is the resync of one chunk, and a *run* is a
 * range of its blocks in one message. There are two limits.
 *
 * Clients first: a resync *yields* (resync_gives_way) if it merely moves a slot, and clients are
 * active. The yielding resyncs share a window of runs in flight, which `yielding` counts. A run
 * that ends widens the window by one, once in WIDEN_MS. The window is halved instead while this
 * target or the receiver is *strained*: work for clients takes twice its usual time there. At a
 * window of one, the resyncs rest after each run for as long as it took, up to REST_MS_MAX. A final
 * flush, which makes the copied chunks durable, counts as a run.
 *
 * Rate limit: the leader may set bytes a second, which a token bucket enforces. A run is never
 * split.
 *
 * A copy that either limit stops joins the `waiting` list. At the end of each step, pace_serve lets
 * waiting copies send one run each (`granted`). They then queue again, so that a small chunk does
 * not wait for all of a large one. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

enum {
    WINDOW_MAX = 8, /* runs: a client finds at most 2 MiB before it at a disk */
    REST_MS_MAX = 100,
    WIDEN_MS = 200, /* a client needs some calls to show strain; runs end much faster */
    /* A mean follows about so many actions. The usual time hardly moves during a resync, or the
     * delays that it causes would soon count as usual. */
    RECENT_COUNT = 4,
    USUAL_COUNT = 64,
    USUAL_COUNT_IN_RESYNC = 65536,
    TICK_NS = 1000000, /* of the clock; a smaller delay cannot be seen */
    STRAIN_MS = 500,   /* how long an action or a resync's message tells of the present */
};

/* ---- strain ---- */

static struct client_delay *delay_of(struct chain *c, enum action_kind kind)
{
    static const enum action_kind kinds[DELAY_KINDS] = {ACTION_READ, ACTION_STORE_OP,
                                                        ACTION_STORE_SYNC, ACTION_FORWARD};
    for (unsigned i = 0; i < DELAY_KINDS; i++)
        if (kinds[i] == kind)
            return &c->pace.delays[i];
    return NULL;
}

/* Updates two moving means of the time that this kind of action takes: the recent and the usual
 * one. `count` is the number of samples in the usual mean, up to USUAL_COUNT. The recent mean is
 * valid until `until_ms`. */
void pace_measure(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct client_delay *d = delay_of(c, a->kind);
    if (!d)
        return;
    int64_t took_ns = (c->now_ms - a->begun_ms) * TICK_NS / (1 + done->joined);
    bool is_in_resync = c->job_count > 0 || c->now_ms < c->pace.received_ms + STRAIN_MS;
    bool learns = !is_in_resync || d->count < RECENT_COUNT;
    d->count += learns && d->count < USUAL_COUNT;
    d->usual_ns += (took_ns - d->usual_ns) / (learns ? d->count : USUAL_COUNT_IN_RESYNC);
    d->recent_ns += (took_ns - d->recent_ns) / RECENT_COUNT;
    d->until_ms = c->now_ms + STRAIN_MS;
}

/* True if any kind of work for clients has recently taken twice its usual time. A kind with too few
 * samples counts as strained, so that its usual time is learned while the window is narrow. */
bool chain_is_strained(const struct chain *c)
{
    for (const struct client_delay *d = c->pace.delays; d < c->pace.delays + DELAY_KINDS; d++)
        if (c->now_ms < d->until_ms &&
            (d->count < RECENT_COUNT || d->recent_ns > 2 * d->usual_ns + TICK_NS))
            return true;
    return false;
}

/* True if an action for a client has ended within GENTLE_MS. It ended at until_ms - STRAIN_MS. */
bool chain_has_clients(const struct chain *c)
{
    for (const struct client_delay *d = c->pace.delays; d < c->pace.delays + DELAY_KINDS; d++)
        if (d->count > 0 && c->now_ms < d->until_ms - STRAIN_MS + GENTLE_MS)
            return true;
    return false;
}

/* ---- turns ---- */

void pace_set(struct chain *c, uint64_t rate)
{
    c->pace.bucket.burst = c->options.resync_burst;
    bucket_set(&c->pace.bucket, rate, c->now_ms);
}

/* True if both limits allow this copy a run now. */
static bool may_go(const struct chain *c, const struct chunk_copy *copy)
{
    const struct resync_pace *p = &c->pace;
    bool rests = p->yielding >= p->window || c->now_ms < p->rests_until_ms;
    if (rests && resync_gives_way(c, copy->job))
        return false;
    return bucket_allows(&p->bucket);
}

/* True if the copy may send a run now. Otherwise it waits, and pace_serve runs it again. */
bool pace_grants(struct chain *c, struct chunk_copy *copy)
{
    struct resync_pace *p = &c->pace;
    if (copy->granted) {
        copy->granted = false;
        return true;
    }
    bucket_refill(&c->pace.bucket, c->now_ms);
    bool needs_turn = p->bucket.rate != 0 || resync_gives_way(c, copy->job);
    if (!needs_turn || (may_go(c, copy) && list_empty(&p->waiting)))
        return true;
    if (list_empty(&copy->pace_node)) /* a waiting copy keeps its place */
        list_append(&p->waiting, &copy->pace_node);
    return false;
}

void pace_take(struct chain *c, uint32_t bytes)
{
    bucket_take(&c->pace.bucket, bytes);
}

/* A yielding run has ended: adjusts the window, or starts a rest. */
void pace_end_run(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct resync_pace *p = &c->pace;
    int64_t took_ms = c->now_ms - a->begun_ms;
    p->yielding--;
    bool is_calm = done->status == 0 && !done->is_strained && !chain_is_strained(c);
    if (is_calm && c->now_ms < p->widens_ms)
        return;
    p->widens_ms = c->now_ms + WIDEN_MS;
    if (is_calm)
        p->window += p->window < WINDOW_MAX;
    else if (p->window > 1)
        p->window /= 2;
    else
        p->rests_until_ms = c->now_ms + (took_ms < REST_MS_MAX ? took_ms : REST_MS_MAX);
}

int64_t chain_rests_until_ms(const struct chain *c)
{
    const struct resync_pace *p = &c->pace;
    return list_empty(&p->waiting) || p->rests_until_ms <= c->now_ms ? 0 : p->rests_until_ms;
}

static struct chunk_copy *next_turn(const struct chain *c)
{
    LIST_EACH_OF(struct chunk_copy, copy, &c->pace.waiting, pace_node) {
        if (may_go(c, copy))
            return copy;
    }
    return NULL;
}

void pace_serve(struct chain *c)
{
    struct chunk_copy *copy;
    if (list_empty(&c->pace.waiting))
        return;
    bucket_refill(&c->pace.bucket, c->now_ms);
    while ((copy = next_turn(c))) {
        list_remove(&copy->pace_node);
        copy->granted = true;
        chunk_run(c, copy->chunk);
    }
}
