/* Paces the resyncs that this target sends. There are two limits.
 *
 * Clients first: while clients are active, the resyncs of slots that merely move send one run of
 * blocks at a time. So a request finds at most one more job at the disk. After each run they rest
 * for as long as it took, up to REST_MS_MAX, because the disk still has to write it out. A seal,
 * which makes the copied chunks durable, counts as a run.
 *
 * Rate limit: the leader may set bytes a second. A run is never split. Waiting copies rotate, so
 * that a small chunk does not wait for all of a large one. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

enum {
    GIVING_WAY_MAX = 1, /* runs in flight, of all resyncs that give way to clients */
    REST_MS_MAX = 100,
};

void pace_set(struct chain *c, uint64_t rate)
{
    c->pace.bucket.burst = c->options.resync_burst;
    bucket_set(&c->pace.bucket, rate, c->now_ms);
}

/* True if both limits allow this copy a run now. */
static bool may_go(const struct chain *c, const struct chunk_copy *copy)
{
    const struct resync_pace *p = &c->pace;
    bool rests = p->giving_way >= GIVING_WAY_MAX || c->now_ms < p->rests_until_ms;
    if (rests && resync_gives_way(c, copy->job))
        return false;
    return bucket_allows(&p->bucket);
}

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

void pace_rest(struct chain *c, int64_t begun_ms)
{
    int64_t took_ms = c->now_ms - begun_ms;
    c->pace.giving_way--;
    c->pace.rests_until_ms = c->now_ms + (took_ms < REST_MS_MAX ? took_ms : REST_MS_MAX);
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
