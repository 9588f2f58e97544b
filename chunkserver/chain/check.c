/* chain_check: the invariants of the core's state, as they hold between two steps. The
 * simulators call it; it reads all shards and chunks, so a daemon does not.
 *
 * Each function returns a text that names the first broken invariant, or NULL. A chunk's *pending*
 * ops are accepted but not acknowledged, and its *arrivals* are not yet accepted. A job is the
 * resync of one member. The texts call that member "complete" once writes wait for its acks
 * (is_awaited), which is from the job's final flush on. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

static const char *chunk_check(const struct chain_chunk *k)
{
    if (k->magic != CHUNK_MAGIC)
        return "a chunk is no chunk";
    unsigned count = 0;
    bool stored_end = false;
    struct chunk_version last = {0};
    LIST_EACH_OF(const struct chain_op, op, &k->pending, node) {
        count++;
        if (version_compare(op->version, last) <= 0)
            return "pending operations are out of order";
        if (op->stored && stored_end)
            return "an operation was stored before the one it follows";
        stored_end = stored_end || !op->stored;
        last = op->version;
    }
    if (count != k->pending_count)
        return "the count of pending operations is wrong";
    if (count && !k->reload && !version_equal(last, k->latest))
        return "the last pending operation is not the latest version";
    unsigned locked = 0;
    LIST_EACH(copy_node, &k->copies) {
        locked += CONTAINER_OF(copy_node, struct chunk_copy, node)->locked;
    }
    if (locked != k->locked)
        return "a chunk is locked but has no lock holder";
    /* A chunk is on the list for eviction exactly while it is idle. */
    if ((k->lru_node.next != &k->lru_node) != chunk_is_idle(k))
        return "the list of idle chunks is wrong";
    /* A change at the front of the queue must have been accepted, unless something blocks the
     * chunk. */
    if (k->load == CHUNK_READY && !k->reload && !k->exclusive && !k->locked &&
        !list_empty(&k->arrivals) &&
        CONTAINER_OF(k->arrivals.next, struct chain_op, node)->kind <= CHAIN_DELETE)
        return "a request waits for nothing";
    return NULL;
}

static const char *job_check(const struct chain_shard *s, unsigned i)
{
    const struct resync *job = s->members[i].job;
    if (!job)
        return s->members[i].is_awaited ? "complete without a job" : NULL;
    if (job->own && (job->state == RESYNC_WAITING || job->state == RESYNC_REPORTED))
        return "a resync that waits keeps its lists";
    if (!shard_is_last(s))
        return "a resync without being its source";
    if (s->members[i].is_awaited != (job->state >= RESYNC_FLUSHING))
        return "complete in the wrong state";
    LIST_EACH_OF(const struct chain_chunk, k, &s->chunks, shard_node) {
        if ((k->forwards_to & member_bit(i)) && map_get_bytes(&job->redo_map, chunk_key(&k->id)))
            return "a chunk is forwarded and to be copied";
        if (s->members[i].is_awaited && !(k->forwards_to & member_bit(i)))
            return "a chunk is not forwarded to a complete member";
    }
    return NULL;
}

static const char *shard_check(const struct chain_shard *s)
{
    unsigned pending = 0;
    if (list_empty(&s->awake_node) && !shard_is_quiet(s))
        return "a shard has something to wait for, and gets no ticks";
    LIST_EACH_OF(const struct chain_chunk, k, &s->chunks, shard_node) {
        const char *broken = chunk_check(k);
        if (broken)
            return broken;
        pending += k->pending_count;
        LIST_EACH(sync, &k->syncs) {
            pending++;
        }
    }
    if (pending != s->pending_count)
        return "the shard's count of pending operations is wrong";
    for (unsigned i = 0; i < s->member_count; i++) {
        const char *broken = job_check(s, i);
        if (broken)
            return broken;
    }
    return NULL;
}

const char *chain_check(const struct chain *c)
{
    CHECK_OBJ(c, CHAIN_MAGIC);
    if (c->chunks.count > c->options.chunks_max)
        return "too many chunks in memory";
    unsigned watched = 0;
    MAP_EACH(e, &c->shards) {
        const struct chain_shard *s = e->value;
        const char *broken = shard_check(s);
        if (broken)
            return broken;
        watched += s->watch.count;
    }
    return watched == c->watch.count ? NULL : "the count of what the store does is wrong";
}
