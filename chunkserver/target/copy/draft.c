/* Writes a new chunk to the head of its chain, as a client would (draft.h). The caller sends its
 * writes and changes, then draft_sync, and then draft_finish.
 *
 * The session number of a request tells the head what it is. Under ALLOWLIST_DRAFTS the chunk gets
 * the versions of a draft. Only the final write uses ALLOWLIST_SERVERS, and so gives it an ordinary
 * version. A retry of a write or a change keeps its operation id, so the head applies it once. */
#include "chunkserver/target/copy/draft.h"

#include "common/base/check.h"
#include "common/base/banned.h"

enum {
    RETRY_MS_MIN = 5, /* enough to fetch a table; each retry doubles it */
    RETRY_MS_MAX = 200,
    PATIENCE_MS = 30000, /* a dead head is replaced within a lease or two */
};

int retries_pause(struct co *co, struct retries *r, int status)
{
    if (r->deadline_ms == 0)
        r->deadline_ms = loop_now_ms() + r->patience_ms;
    if (loop_now_ms() >= r->deadline_ms)
        return status;
    r->pause_ms = r->pause_ms == 0 ? RETRY_MS_MIN : 2 * r->pause_ms;
    r->pause_ms = r->pause_ms < RETRY_MS_MAX ? r->pause_ms : RETRY_MS_MAX;
    (void)co_sleep_ms(co, r->pause_ms);
    return co_result(co, co->dt->life == LIFE_SERVING ? TRY_AGAIN : -ERR_UNAVAILABLE);
}

static struct wire_shardref shard_of(const struct draft *d)
{
    return table_shard_of_chunk(d->co->dt, &d->id, d->layout);
}

bool draft_may_be_lost(const struct draft *d)
{
    return d->epoch != 0 && shard_of(d).epoch != d->epoch;
}

/* One attempt to send `m` to the head of the new chain. `data` may be NULL. Returns TRY_AGAIN if
 * the caller is to repeat it.
 *
 * A write or a change that was sent and got no reply is never repeated, because it may still be on
 * its way. If a retry completed the copy, the first attempt could later land on a client's writes:
 * the head remembers only the last operation ids (D12, F1). */
static int send(const struct draft *d, struct wire_message m, const struct net_slice *data,
                bool is_sync, struct retries *retries)
{
    struct wire_shardref shard = shard_of(d);
    struct chain_view chain = shard_table_chain(&d->co->dt->table, shard.layout, shard.shard);
    if (co_status(d->co) != 0)
        return co_status(d->co);
    if (chain.insync_count == 0 || !peers_can_call(d->co->dt, chain.member[0])) {
        target_table_refresh(d->co->dt);
        return retries_pause(d->co, retries, -ERR_UNAVAILABLE);
    }
    struct rpc_call_options options = {
        .payload = data, .payload_count = data ? 1 : 0, .bulk_bytes = data ? data->size : 0};
    int status = co_call_with(d->co, chain.member[0], m, options);
    if (status == 0)
        return 0;
    bool is_remote = d->co->reply.is_remote;
    bool may_come_late = !is_remote && status != -ERR_UNREACHABLE && !is_sync;
    bool is_final = is_remote && (err_retry(status) == RETRY_NEVER || status == -ERR_LOST_CHUNK);
    if (d->is_cow && status != -ERR_NO_SPACE)
        status = -ERR_UNAVAILABLE; /* the client must not blame the old chunk */
    return is_final || may_come_late ? status : retries_pause(d->co, retries, status);
}

int draft_write(struct draft *d, struct msg_chunk_write m, const struct net_slice *data)
{
    struct retries retries = {.patience_ms = PATIENCE_MS};
    int status = TRY_AGAIN;
    CHECK(m.length == (data ? data->size : 0) && m.offset + (uint64_t)m.length <= CHUNK_SIZE);
    d->is_synced = d->is_synced && (m.flags & CHUNK_WRITE_SYNC);
    m.id = d->id;
    m.flags |= d->unpacks ? CHUNK_WRITE_UNPACKS : 0u;
    m.session =
        (m.flags & CHUNK_WRITE_SYNC ? ALLOWLIST_SERVERS : ALLOWLIST_DRAFTS) | d->co->dt->target;
    m.op = ++d->co->dt->copying->last_op;
    while (status == TRY_AGAIN) {
        m.shard = shard_of(d);
        status = send(d, MESSAGE_OF(chunk_write, &m), data, false, &retries);
    }
    if (status == 0 && d->epoch == 0)
        d->epoch = m.shard.epoch;
    d->bytes += status == 0 ? m.length : 0;
    return status;
}

int draft_begin(struct draft *d)
{
    struct wire_shardref shard = shard_of(d);
    CHECK(d->epoch == 0 && d->bytes == 0);
    if (shard_table_chain(&d->co->dt->table, shard.layout, shard.shard).insync_count >=
        layout_copies(d->layout))
        return 0;
    int status = draft_write(d, (struct msg_chunk_write){.flags = CHUNK_WRITE_CREATE}, NULL);
    d->epoch = 0; /* it had no bytes to lose */
    return status;
}

int draft_change(struct draft *d, enum chunk_change_kind kind, uint32_t offset, uint32_t length)
{
    struct retries retries = {.patience_ms = PATIENCE_MS};
    struct msg_chunk_change m = {.id = d->id,
                                 .session = ALLOWLIST_DRAFTS | d->co->dt->target,
                                 .op = ++d->co->dt->copying->last_op,
                                 .kind = (uint8_t)kind,
                                 .offset = offset,
                                 .length = length};
    int status = draft_may_be_lost(d) ? START_OVER : TRY_AGAIN;
    CHECK(offset + (uint64_t)length <= CHUNK_SIZE);
    d->is_synced = false;
    while (status == TRY_AGAIN) {
        m.shard = shard_of(d);
        status = send(d, MESSAGE_OF(chunk_change, &m), NULL, false, &retries);
    }
    return status;
}

/* A sync counts only in the epoch of the first write. It changes no content, so it may be repeated
 * even if it got no reply. */
int draft_sync(struct draft *d)
{
    struct retries retries = {.patience_ms = PATIENCE_MS};
    int status = TRY_AGAIN;
    CHECK(d->epoch != 0);
    while (status == TRY_AGAIN && !draft_may_be_lost(d))
        status = send(d,
                      MESSAGE(chunk_change, .id = d->id, .shard = shard_of(d),
                              .session = ALLOWLIST_DRAFTS | d->co->dt->target,
                              .op = ++d->co->dt->copying->last_op, .kind = CHANGE_SYNC),
                      NULL, true, &retries);
    d->is_synced = status == 0;
    return status == TRY_AGAIN ? START_OVER : status;
}

/* The final write is a synced write without bytes. It cannot be part of the sync, because a flush
 * may write the header before the blocks. */
int draft_finish(struct draft *d)
{
    CHECK(d->is_synced); /* a restore trusts a finished chunk (F7) */
    return draft_write(d, (struct msg_chunk_write){.flags = CHUNK_WRITE_SYNC}, NULL);
}
