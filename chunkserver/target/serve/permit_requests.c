/* Lets a change of a chunk wait until the leader has permitted it (chain/permits.h). Permits keep
 * snapshots immutable even if a client misbehaves: the leader gives none for a chunk that a
 * snapshot or a clone shares.
 *
 * One request to the leader is under way at a time, for the oldest changes that wait. The changes
 * of a chunk continue in the order in which they came. If the leader does not answer, they fail,
 * and their clients try again; no change passes without its permit. */
#include <stdlib.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { DEADLINE_MS = LEASE_DEFAULT_MS };

struct waiter {
    struct list node; /* permit_requests.waiting */
    struct rpc_request *rpc;
    struct rec_permit_request request;
    uint32_t asked; /* 1 + its place in the request that is under way; 0 = it is not in that */
};

/* False for a request that changes no chunk. */
static bool read_permit_request(const struct rpc_request *q, struct rec_permit_request *ret)
{
    struct msg_chunk_write w;
    struct msg_chunk_change c;
    if (q->code == MSG_chunk_write && decode_chunk_write(q->body, &w) == 0)
        *ret =
            (struct rec_permit_request){.id = w.id, .layout = w.shard.layout, .session = w.session};
    else if (q->code == MSG_chunk_change && decode_chunk_change(q->body, &c) == 0 &&
             c.kind != CHANGE_SYNC)
        *ret =
            (struct rec_permit_request){.id = c.id, .layout = c.shard.layout, .session = c.session};
    else
        return false;
    return true;
}

static bool are_equal(const struct rec_permit_request *a, const struct rec_permit_request *b)
{
    return chunk_id_equal(&a->id, &b->id) && a->layout == b->layout && a->session == b->session;
}

static rpc_reply_fn on_answer;

/* Asks for the permits of the oldest waiters. Neighbours that need the same permit share one
 * row. */
static void ask_leader(struct disk_target *dt)
{
    struct permit_requests *all = &dt->permit_requests;
    uint32_t count = 0;
    if (all->is_asking || list_empty(&all->waiting))
        return;
    LIST_EACH_OF(struct waiter, w, &all->waiting, node) {
        if (count == 0 || !are_equal(&all->asked[count - 1], &w->request)) {
            if (count == PERMIT_REQUESTS_MAX)
                break;
            all->asked[count++] = w->request;
        }
        w->asked = count;
    }
    all->asked_count = count;
    all->is_asking = true;
    bytes_clear(&dt->body);
    encode_permit_get(&dt->body,
                      &(struct msg_permit_get){.requests = {.count = count, .items = all->asked}});
    struct rpc_call_options options = {.code = MSG_permit_get,
                                       .body = bytes_slice(&dt->body),
                                       .deadline_ms = loop_now_ms() + DEADLINE_MS};
    (void)rpc_leader_call(dt->leader, &options, on_answer, dt);
}

/* One line a second, or a client could fill the log's disk. */
static void note_refusal(struct disk_target *dt, const struct waiter *w)
{
    char chunk[CHUNK_ID_TEXT_SIZE];
    if (loop_now_ms() < dt->permit_requests.logged_ms + 1000)
        return;
    dt->permit_requests.logged_ms = loop_now_ms();
    chunk_id_format(&w->request.id, chunk);
    log_warn("write.refused",
             "chunk=%s session=%llu from=%s: the chunk belongs to a snapshot or a clone", chunk,
             (unsigned long long)w->request.session, w->rpc->remote->address);
}

/* True if the request names an earlier epoch of its shard. Its client may since have repeated it
 * elsewhere, before a snapshot was taken. So the refusal of its permit is no sign of an attack. */
static bool is_late(const struct disk_target *dt, const struct rpc_request *q)
{
    struct msg_chunk_write w = {0};
    struct msg_chunk_change c = {0};
    int status = q->code == MSG_chunk_write ? decode_chunk_write(q->body, &w)
                                            : decode_chunk_change(q->body, &c);
    const struct wire_shardref *ref = q->code == MSG_chunk_write ? &w.shard : &c.shard;
    const struct shard *s = shard_table_shard(&dt->table, ref->layout, ref->shard);
    return status == 0 && s && ref->epoch < s->epoch;
}

static void end_wait(struct disk_target *dt, struct waiter *take_waiter, int status)
{
    list_remove(&take_waiter->node);
    if (status == -ERR_READ_ONLY && is_late(dt, take_waiter->rpc))
        status = -ERR_STALE;
    if (status == -ERR_READ_ONLY)
        note_refusal(dt, take_waiter);
    if (status != 0)
        rpc_reply_error(take_waiter->rpc, status, NULL, NULL);
    else
        requests_dispatch(dt, take_waiter->rpc);
    free(take_waiter);
}

/* Returns the log index of the permits; 0 = the leader has given none. */
static uint64_t read_permits(const struct permit_requests *all, const struct rpc_reply *reply,
                             struct rec_permit ret[PERMIT_REQUESTS_MAX])
{
    struct msg_permit_get_r r;
    if (reply->status != 0 || decode_permit_get_r(reply->body, &r) != 0 ||
        r.permits.count != all->asked_count)
        return 0;
    for (uint32_t i = 0; i < all->asked_count; i++)
        (void)rec_permit_next(&r.permits.raw, &ret[i]);
    return r.index;
}

/* Ends the wait of all waiters, in order. Each is refused, or dispatched again. A waiter that was
 * not in this request then finds its permit in the cache, or comes back to the queue.
 *
 * Each permit goes into the cache just before its change is dispatched, so that no other permit of
 * the reply evicts it. */
static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct disk_target *dt = arg;
    struct permit_requests *all = &dt->permit_requests;
    struct rec_permit permits[PERMIT_REQUESTS_MAX];
    struct list round;
    if (dt->closing)
        return;
    CHECK(all->is_asking);
    uint64_t index = read_permits(all, reply, permits);
    list_take_all(&round, &all->waiting);
    LIST_EACH_OF(struct waiter, w, &round, node) {
        CHECK(w->asked <= all->asked_count);
        const struct rec_permit *permit = w->asked && index != 0 ? &permits[w->asked - 1] : NULL;
        int status = index == 0 ? -ERR_NO_LEASE : 0;
        if (permit) {
            permits_take(&all->permits, index, &w->request, permit);
            status = -(int)permit->error;
        }
        end_wait(dt, w, status);
    }
    all->is_asking = false;
    ask_leader(dt);
}

/* True if the request may be served now. False: it was refused, or waits for its permit. */
bool permit_requests_admit(struct disk_target *dt, struct rpc_request *q)
{
    struct rec_permit_request request;
    if (!read_permit_request(q, &request) || permits_allow(&dt->permit_requests.permits, &request))
        return true;
    if (!target_has_lease(dt)) {
        rpc_reply_error(q, -ERR_NO_LEASE, NULL, NULL);
        return false;
    }
    struct waiter *w = xmalloc(sizeof *w);
    *w = (struct waiter){.rpc = q, .request = request};
    list_append(&dt->permit_requests.waiting, &w->node);
    ask_leader(dt);
    return false;
}

void permit_requests_release(struct disk_target *dt)
{
    LIST_EACH_OF(struct waiter, w, &dt->permit_requests.waiting, node) {
        rpc_request_drop(w->rpc);
        list_remove(&w->node);
        free(w);
    }
    permits_release(&dt->permit_requests.permits);
}
