/* Admits the requests of clients. The *allowlist* is the list of live sessions, with their owners,
 * rights and exports, which the leader sends in its replies to heartbeats. A request whose session
 * is newer than the list (-ERR_BUSY) waits for the next list, which an early heartbeat fetches
 * (S12). It waits only once.
 *
 * A request is also refused if it does what only a server may do, or if it does not name its
 * chunk's true shard: a misplaced chunk could force a member out of its chain (S28). */
#include "chunkserver/target/serve/serve.h"
#include "common/ring/ring.h"
#include "common/base/banned.h"

/* What each request of a client names. */
struct named {
    uint64_t session;
    struct chunk_id id;
    uint32_t shard;
    bool writes;
};

static int read_named(const struct rpc_request *q, struct named *ret)
{
#define CASE(message, is_change)                                              \
    case MSG_##message: {                                                     \
        struct msg_##message m;                                               \
        int status = decode_##message(q->body, &m);                           \
        if (status == 0)                                                      \
            *ret = (struct named){m.session, m.id, m.shard.shard, is_change}; \
        return status;                                                        \
    }
    switch (q->code) {
        CASE(chunk_write, true)
        CASE(chunk_change, true)
        CASE(chunk_cow, true)
        CASE(chunk_read, false)
        CASE(cold_read, false)
        CASE(chunk_suspect, false)
    default:
        return -ERR_NOT_SUPPORTED;
    }
#undef CASE
}

bool session_check_is_misplaced(const struct disk_target *dt, uint32_t shard_count,
                                const struct chunk_id *id, uint32_t shard)
{
    return !dt->config.takes_any_shard &&
           shard != ring_shard_of_chunk(id->inode, id->index, shard_count);
}

/* True for a change that marks blocks as lost, which only a server may send when it copies a
 * damaged chunk. A client's partial write could race with its own mark, and no member could store
 * that write. */
static bool marks_loss(const struct rpc_request *q)
{
    struct msg_chunk_change m;
    return q->code == MSG_chunk_change && decode_chunk_change(q->body, &m) == 0 &&
           m.kind == CHANGE_LOSE;
}

/* True for a write with a flag that only a server's copy-on-write may set. CLONE: a client could
 * commit a clone without its pieces, which would put members out of sync (F29). UNPACKS: the write
 * may use the disk's reserve of free space. */
static bool has_server_flag(const struct rpc_request *q)
{
    struct msg_chunk_write m;
    return q->code == MSG_chunk_write && decode_chunk_write(q->body, &m) == 0 &&
           (m.flags & (CHUNK_WRITE_CLONE | CHUNK_WRITE_UNPACKS));
}

/* The only request of a client that names no chunk. */
static int check_bench(const struct disk_target *dt, const struct rpc_request *q)
{
    struct msg_bench_client m;
    int status = decode_bench_client(q->body, &m);
    return status != 0
               ? status
               : allowlist_check_session(&dt->allowlist, m.session, &q->remote->identity.client);
}

static int check_request(const struct disk_target *dt, const struct rpc_request *q)
{
    struct named n;
    if (q->code == MSG_bench_client)
        return check_bench(dt, q);
    int status = marks_loss(q) || has_server_flag(q) ? -ERR_INVALID : read_named(q, &n);
    if (status == 0)
        status = allowlist_check(&dt->allowlist, n.session, &q->remote->identity.client, n.id.inode,
                                 n.writes);
    if (status == 0 && dt->table.shard_count == 0)
        return -ERR_STALE;
    /* A client may not change a bundle that servers have written (E39); a copy-on-write only reads
     * it. Nor may a client name a part of a cold chunk directly (E17). */
    bool changes_bundle =
        status == 0 && n.writes && q->code != MSG_chunk_cow && chunk_id_is_servers(&n.id);
    if (status == 0 && (changes_bundle || chunk_id_is_part(&n.id) ||
                        session_check_is_misplaced(dt, dt->table.shard_count, &n.id, n.shard)))
        return -ERR_INVALID;
    return status;
}

bool session_check_knows(void *arg, const struct uuid *client)
{
    const struct disk_target *dt = arg;
    return allowlist_has_client(&dt->allowlist, client);
}

static void refuse(struct rpc_request *take_request, int status)
{
    rpc_reply_error(
        take_request, status,
        status == -ERR_NO_SESSION ? "this session has ended, or belongs to another client" : NULL,
        NULL);
}

/* True if the request may be served now. False: it was refused, or waits for a newer allowlist. */
bool session_check_admit(struct disk_target *dt, struct rpc_request *q)
{
    int status = q->remote->identity.role == ROLE_CLIENT ? check_request(dt, q) : 0;
    if (status == -ERR_BUSY && target_has_lease(dt)) {
        rpc_request_expect(q, READ_SIZE_MAX); /* count its reply now: all waiters run at once */
        q->user = dt->allowlist_waiters;
        dt->allowlist_waiters = q;
        heartbeat_soon(dt);
    } else if (status != 0)
        refuse(q, status == -ERR_BUSY ? -ERR_NO_LEASE : status);
    return status == 0;
}

/* Serves or refuses the waiting requests, after a heartbeat has ended or the lease has expired. */
void session_check_resume(struct disk_target *dt)
{
    struct rpc_request *next, *q = dt->allowlist_waiters;
    dt->allowlist_waiters = NULL;
    for (; q; q = next) {
        next = q->user;
        q->user = NULL;
        int status = check_request(dt, q);
        if (status == 0)
            requests_dispatch(dt, q);
        else
            refuse(q, status);
    }
}

void session_check_drop(struct disk_target *dt)
{
    for (struct rpc_request *next, *q = dt->allowlist_waiters; q; q = next) {
        next = q->user;
        rpc_request_drop(q);
    }
    dt->allowlist_waiters = NULL;
}
