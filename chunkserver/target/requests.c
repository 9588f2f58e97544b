/* The way of each request into a target: finds its row in requests.tbl, admits the sender, and
 * calls its handler. A request that needs a registered target passes two gates first: a client's
 * session must be on the allowlist (serve/session_check.c), and a change needs a write permit
 * (serve/permit_requests.c). A request that has waited at a gate passes both again.
 *
 * A row has one of two forms. REQUEST names a handler. CHAIN is a request for the *core*, the
 * replication state machine in chunkserver/chain. Its macro generates the handler, which decodes
 * the message into an event, and makes a struct pending that stands for the request until its
 * reply. */
#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/private.h"
#include "chunkserver/target/serve/hashes.h"
#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/banned.h"

/* ---- requests for the core ---- */

static bool are_blocks(uint32_t offset, uint32_t length)
{
    return length <= READ_SIZE_MAX && length % BLOCK_SIZE == 0 && offset % BLOCK_SIZE == 0;
}

/* Limits of this daemon; what concerns chunks and chains is checked by the core. */
static int limits_check(const struct disk_target *dt, const struct chain_event *e)
{
    if (e->kind == CHAIN_EVENT_READ && e->u.read->length > READ_SIZE_MAX &&
        !(e->u.read->flags & CHUNK_READ_CRCS))
        return -ERR_INVALID;
    if ((e->kind == CHAIN_EVENT_REPAIR_READ &&
         !are_blocks(e->u.repair_read->offset, e->u.repair_read->length)) ||
        (e->kind == CHAIN_EVENT_WITNESS_READ &&
         !are_blocks(e->u.witness_read->offset, e->u.witness_read->length)))
        return -ERR_INVALID;
    bool client = e->kind == CHAIN_EVENT_WRITE || e->kind == CHAIN_EVENT_CHANGE ||
                  e->kind == CHAIN_EVENT_READ;
    if (client && work_pool_pending(dt->pool) > WORKS_CLIENT_MAX)
        return -ERR_BUSY;
    /* The table of metadata that was rolled back may name an outdated replica as the source of a
     * resync. So no resync changes a chunk until a leader has denied that (D4). */
    bool is_resync = e->kind == CHAIN_EVENT_RESYNC_CRCS || e->kind == CHAIN_EVENT_RESYNC_WRITE ||
                     e->kind == CHAIN_EVENT_RESYNC_FINISH;
    return is_resync && !dt->heartbeat.may_keep_table ? -ERR_BUSY : 0;
}

static void start_read(struct pending *p, struct chain_event *e)
{
    uint32_t length = e->u.read->length; /* a read of CRCs alone may name a longer range */
    rpc_request_expect(p->rpc, length < READ_SIZE_MAX ? length : READ_SIZE_MAX);
    pending_submit(p, e);
}

/* The core knows only the shards that this target is a member of, so it cannot read a stray. */
static void start_repair_read(struct pending *p, struct chain_event *e)
{
    const struct msg_repair_read *m = e->u.repair_read;
    if (stray_is(p->dt, m->shard.layout, m->shard.shard))
        survey_read_stray(p, m);
    else
        pending_submit(p, e);
}

/* `status` is that of the decoding. NULL: the request is refused. */
static struct pending *begin_core_request(struct disk_target *dt, struct rpc_request *take_request,
                                          int status, const struct chain_event *e,
                                          pending_reply_fn *reply)
{
    if (status == 0)
        status = limits_check(dt, e);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return NULL;
    }
    struct pending *p = pending_create(dt, take_request);
    p->reply = reply;
    return p;
}

/* The operator shuts down the whole cluster. */
static void on_stop(struct disk_target *dt, struct rpc_request *take_request)
{
    log_info("stop.asked", "from=%s: the whole cluster stops", take_request->remote->address);
    rpc_answer(take_request, MESSAGE(done_r, .is_strained = 0));
    dt->stops_daemon = true;
    disk_target_stop(dt);
}

/* ---- the table ---- */

struct request_row {
    /* What the target must be: anything; not ended; or also registered with the leader. */
    enum { STATE_ANY, STATE_OPEN, STATE_REGISTERED } state;
    /* Whose key may send it: any; that of a server, or of the mirror service at a standby, which
     * checks for damaged files; or only that of a server. */
    enum { KEY_ANY, KEY_CHECKER, KEY_SERVER } key;
    void (*handler)(struct disk_target *dt, struct rpc_request *take_request);
};

#define REQUEST(name, state, key, handler) \
    static const struct request_row row_##name = {STATE_##state, KEY_##key, handler};
#define CHAIN(name, event, member, start, reply)                                              \
    static void on_##name(struct disk_target *dt, struct rpc_request *q)                      \
    {                                                                                         \
        struct msg_##name m;                                                                  \
        struct chain_event e = {.kind = CHAIN_EVENT_##event, .u.member = &m};                 \
        struct pending *p = begin_core_request(dt, q, decode_##name(q->body, &m), &e, reply); \
        if (p)                                                                                \
            start(p, &e);                                                                     \
    }                                                                                         \
    REQUEST(name, REGISTERED, ANY, on_##name)
#include "chunkserver/target/requests.tbl"

/* Returns NULL for a message that no target serves. messages.tbl generates a case for each message
 * that chunkservers serve, so a missing row does not compile. */
static const struct request_row *row_of(uint16_t code)
{
    switch (code) {
#define CASE_CHUNK(name) \
    case MSG_##name:     \
        return &row_##name;
#define CASE_ANY(name)
#define CASE_META(name)
#define CASE_RAFT(name)
#define CASE_REPLY(name)
#define CASE_LOG(name)
#define MSG(code, name, served_by, ...) CASE_##served_by(name)
#define RECORD(...)
#define FIELD(...)
#define LIST(...)
#define END(...)
#include "common/wire/messages.tbl"
    default:
        return NULL;
    }
}

/* ---- dispatch ---- */

/* False: the request was refused, or waits and comes again. */
static bool admit(struct disk_target *dt, const struct request_row *row, struct rpc_request *q)
{
    bool is_open = dt->life != LIFE_ENDED;
    if (row->state == STATE_ANY || (row->state == STATE_OPEN && is_open))
        return true;
    if (q->table_version > dt->table.version)
        target_table_refresh(dt);
    if (!dt->driver.chain || !is_open) {
        rpc_reply_error(q, -ERR_NO_LEASE, "not registered", NULL);
        return false;
    }
    return session_check_admit(dt, q) && permit_requests_admit(dt, q);
}

static bool has_key(const struct disk_target *dt, const struct request_row *row,
                    const struct rpc_remote *remote)
{
    return row->key == KEY_ANY || !remote->has_client_key ||
           (row->key == KEY_CHECKER &&
            allowlist_has_receiver(&dt->allowlist, &remote->identity.client));
}

void requests_dispatch(void *arg, struct rpc_request *take_request)
{
    struct disk_target *dt = arg;
    struct rpc_request *q = take_request;
    const struct request_row *row = row_of(q->code);
    CHECK_OBJ(dt, DISK_TARGET_MAGIC);
    if (!row)
        rpc_reply_error(q, -ERR_NOT_SUPPORTED, "not a request for a chunkserver", NULL);
    else if (!has_key(dt, row, q->remote))
        rpc_reply_error(q, -ERR_REFUSED, "this command needs the cluster key; run it on a server",
                        NULL);
    else if (admit(dt, row, q))
        row->handler(dt, q);
}
