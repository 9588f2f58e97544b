/* Calls to other targets: turns the core's forwards and resync requests into messages, and their
 * replies into events.
 *
 * There is one connection to each target, at the address that the shard table gives. So forwards
 * arrive in the order in which the core has made them, as the chain requires. The core's calls have
 * no time limit. They end with their reply or with their connection, which is closed when the table
 * shows the target as down, gone, or at another address.
 *
 * The *core* is the replication state machine in chunkserver/chain. A resync makes these calls to
 * its receiver: resync_inventory lists the chunks; then, for each chunk, resync_crcs asks what is
 * there, resync_write sends blocks, and resync_finish sets length and version; resync_flush at last
 * makes the shard durable.
 *
 * Repairs and other background jobs use the same connections, through peers_call. If a direct route
 * breaks, the RPC layer relays the connection through a third server, which this file helps to
 * find. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { INVENTORY_MAX = 1024 };

struct peer {
    struct disk_target *dt;
    uint32_t target;
    char address[TARGET_TEXT_MAX];
    struct rpc_peer *rpc;
};

static void on_state(void *arg, struct rpc_peer *rpc, bool is_up, const char *why)
{
    struct peer *peer = arg;
    struct disk_target *dt = peer->dt;
    (void)rpc;
    if (dt->closing)
        return;
    log_debug(is_up ? "peer.up" : "peer.down", "target=%u address=%s why=\"%s\"", peer->target,
              peer->address, why ? why : "");
    if (!is_up) /* it may have said goodbye: do not wait for the next heartbeat to hear of it */
        target_table_refresh(dt);
    else if (!dt->driver.running) {
        struct chain_event e = {.kind = CHAIN_EVENT_LINK_UP, .u.target = peer->target};
        driver_event(dt, &e);
    }
}

/* Names other servers that could relay the connection to this peer. */
static unsigned list_relays(void *arg, struct rpc_peer *rpc,
                            char ret_addresses[ROUTE_HELPERS_MAX][SOCK_TEXT_SIZE])
{
    const struct peer *peer = arg;
    const struct target *others[ROUTE_HELPERS_MAX];
    unsigned count = shard_table_others(&peer->dt->table, peer->target, peer->dt->target, others,
                                        ROUTE_HELPERS_MAX);
    (void)rpc;
    for (unsigned i = 0; i < count; i++)
        (void)snprintf(ret_addresses[i], SOCK_TEXT_SIZE, "%s", others[i]->address);
    return count;
}

static void on_route(void *arg, struct rpc_peer *rpc, enum rpc_route_event event, const char *via)
{
    const struct peer *peer = arg;
    (void)rpc;
    if (event == RPC_ROUTE_RELAYED)
        log_warn("peer.relayed",
                 "target=%u address=%s via=%s: the disk is not directly reachable; relaying "
                 "through another server",
                 peer->target, peer->address, via);
    else if (event == RPC_ROUTE_DIRECT)
        log_info("peer.direct", "target=%u address=%s: the disk is directly reachable again",
                 peer->target, peer->address);
}

/* `target` has connected to this one. If `from` is not its host, it may have needed a relay, so the
 * route back to it is tested. */
void peers_suspect_route(struct disk_target *dt, uint32_t target, const char *from)
{
    const struct peer *peer = map_get(&dt->peers.by_target, target);
    const char *end = strrchr(from, ':');
    if (peer && end && strncmp(peer->address, from, (size_t)(end - from) + 1) != 0)
        rpc_peer_suspect_route(peer->rpc);
}

/* For this server as a relay: finds the address of the target that a caller wants to reach. */
int peers_find(void *arg, uint32_t node, char ret_address[SOCK_TEXT_SIZE])
{
    const struct disk_target *dt = arg;
    const struct target *t = shard_table_target(&dt->table, node);
    if (!t || t->state != TARGET_UP || node == dt->target)
        return -ERR_NO_ENTRY;
    (void)snprintf(ret_address, SOCK_TEXT_SIZE, "%s", t->address);
    return 0;
}

static uint64_t table_version(void *arg)
{
    const struct peer *peer = arg;
    return peer->dt->table.version;
}

static void peer_destroy(struct peer *peer)
{
    (void)map_remove(&peer->dt->peers.by_target, peer->target);
    rpc_peer_destroy(peer->rpc);
    free(peer);
}

/* The limit of a peer's send queue, in bytes. After a reconnect all admitted requests, of clients
 * and of servers, may go to one peer at once. They are in memory anyway. One more share is for
 * resyncs. */
static uint64_t queue_max(const struct disk_target *dt)
{
    uint64_t admitted = dt->config.request_bytes_max;
    return (COPIES_MAX + 1) * (admitted ? admitted : RPC_REQUEST_BYTES);
}

/* NULL when the table does not know the target. */
static struct peer *peer_get(struct disk_target *dt, uint32_t target)
{
    struct peer *peer = map_get(&dt->peers.by_target, target);
    const struct target *t = shard_table_target(&dt->table, target);
    if (peer || !t || t->address[0] == '\0')
        return peer;
    peer = xcalloc(1, sizeof *peer);
    peer->dt = dt;
    peer->target = target;
    memcpy(peer->address, t->address, sizeof peer->address);
    struct rpc_peer_options options = {.address = peer->address,
                                       .identity = &dt->identity,
                                       .role = ROLE_CHUNK,
                                       .node = target,
                                       .helpers = list_relays,
                                       .route = on_route,
                                       .state = on_state,
                                       .table_version = table_version,
                                       .arg = peer,
                                       .queued_bytes_max = queue_max(dt)};
    peer->rpc = rpc_peer_create(dt->loop, &options);
    (void)map_put(&dt->peers.by_target, target, peer);
    return peer;
}

void peers_table_changed(struct disk_target *dt)
{
    MAP_EACH(e, &dt->peers.by_target) {
        struct peer *peer = e->value;
        const struct target *t = shard_table_target(&dt->table, peer->target);
        if (!t || strcmp(t->address, peer->address) != 0)
            peer_destroy(peer);
        else if (t->state != TARGET_UP) /* ends its calls, which may have no time limit */
            rpc_peer_reset(peer->rpc, "the disk is marked down");
    }
}

void peers_release(struct disk_target *dt)
{
    MAP_EACH(e, &dt->peers.by_target)
        peer_destroy(e->value);
    map_release(&dt->peers.by_target);
}

/* ---- calls of the core ---- */

static void call_free(struct driver_action *take_action)
{
    struct call *call = CONTAINER_OF(take_action, struct call, action);
    free(call->entries);
    free(call->crcs);
    free(call);
}

static int take_inventory(struct call *call, const struct rpc_reply *reply)
{
    struct msg_resync_inventory_r m;
    struct rec_chunk_inventory row;
    int status = decode_resync_inventory_r(reply->body, &m);
    if (status != 0 || m.chunks.count > INVENTORY_MAX)
        return -ERR_PROTOCOL;
    call->entries = xcalloc(m.chunks.count + 1, sizeof *call->entries);
    struct slice at = m.chunks.raw;
    uint32_t count = 0;
    while (count < m.chunks.count && rec_chunk_inventory_next(&at, &row))
        call->entries[count++] =
            (struct chain_inventory){.id = row.id,
                                     .version = {row.version_epoch, row.version_seq},
                                     .suspect = row.suspect != 0};
    call->action.done.entries = call->entries;
    call->action.done.entry_count = count;
    call->action.done.end = m.end != 0;
    return 0;
}

static int take_crcs(struct call *call, const struct rpc_reply *reply)
{
    struct msg_resync_crcs_r m;
    int status = decode_resync_crcs_r(reply->body, &m);
    if (status != 0 || m.crcs.size % sizeof(uint32_t) ||
        m.crcs.size > CHUNK_BLOCK_COUNT * sizeof(uint32_t))
        return -ERR_PROTOCOL;
    call->crcs = xmalloc(m.crcs.size + 1);
    if (m.crcs.size)
        memcpy(call->crcs, m.crcs.data, m.crcs.size);
    call->action.done.version = (struct chunk_version){m.version_epoch, m.version_seq};
    call->action.done.crcs = call->crcs;
    call->action.done.crc_count = (uint32_t)(m.crcs.size / sizeof(uint32_t));
    return 0;
}

static int take_ack(struct call *call, const struct rpc_reply *reply)
{
    struct msg_chunk_write_r m;
    if (decode_chunk_write_r(reply->body, &m) != 0)
        return -ERR_PROTOCOL;
    call->action.done.reserved = m.reserved != 0;
    return 0;
}

/* The receiver of a resync says whether its clients are being slowed down. The core then copies
 * more slowly. */
static int take_strain(struct call *call, const struct rpc_reply *reply)
{
    struct msg_done_r m;
    if (decode_done_r(reply->body, &m) != 0)
        return -ERR_PROTOCOL;
    call->action.done.is_strained = m.is_strained != 0;
    return 0;
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct call *call = arg;
    struct disk_target *dt = call->dt;
    /* The core knows of no cancelling: a peer whose address changed is a broken connection. */
    int status = reply->status == -ERR_CANCELLED && !reply->is_remote ? -ERR_CLOSED : reply->status;
    if (status == 0 && call->code == MSG_resync_inventory)
        status = take_inventory(call, reply);
    else if (status == 0 && call->code == MSG_resync_crcs)
        status = take_crcs(call, reply);
    else if (status == 0 && call->code == MSG_chain_op)
        status = take_ack(call, reply);
    else if (status == 0)
        status = take_strain(call, reply);
    if (reply->table_version > dt->table.version && !dt->closing)
        target_table_refresh(dt);
    call->action.done.status = status;
    driver_done(dt, &call->action);
}

static void on_progress(void *arg)
{
    const struct call *call = arg;
    chain_note_progress(call->dt->driver.chain, call->action.done.id);
}

/* dt->body holds the request. Forwards keep their order, and overtake the blocks of resyncs. */
static void call_send(struct disk_target *dt, const struct chain_work *w, uint16_t code,
                      struct buf *payload, uint32_t payload_size)
{
    struct call *call = xcalloc(1, sizeof *call);
    list_init(&call->action.node);
    call->action.done.id = w->id;
    call->action.release = call_free;
    call->dt = dt;
    call->target = w->target;
    call->code = code;
    struct peer *peer = peer_get(dt, w->target);
    if (!peer) {
        target_table_refresh(dt);
        call->action.done.status = -ERR_UNREACHABLE;
        driver_done(dt, &call->action);
        return;
    }
    struct net_slice part = {payload, 0, payload_size};
    struct rpc_call_options options = {.code = code,
                                       .body = bytes_slice(&dt->body),
                                       .payload = &part,
                                       .payload_count = payload && payload_size ? 1 : 0,
                                       .progress = on_progress,
                                       .bulk_bytes = code == MSG_resync_write ? payload_size : 0};
    (void)rpc_call(peer->rpc, &options, on_reply, call);
}

static struct wire_shardref shard_of(const struct chain_work *w)
{
    return (struct wire_shardref){.layout = w->layout, .shard = w->shard, .epoch = w->epoch};
}

static void forward(struct disk_target *dt, const struct chain_work *w)
{
    struct msg_chain_op m = {.id = w->chunk,
                             .shard = shard_of(w),
                             .sender = dt->target,
                             .kind = (uint8_t)w->op_kind,
                             .session = w->session,
                             .op = w->op,
                             .version_epoch = w->version.epoch,
                             .version_seq = w->version.seq,
                             .previous_epoch = w->previous.epoch,
                             .previous_seq = w->previous.seq,
                             .offset = w->offset,
                             .length = w->length,
                             .flags = w->flags,
                             .crcs = w->crcs};
    bytes_clear(&dt->body);
    encode_chain_op(&dt->body, &m);
    call_send(dt, w, MSG_chain_op, w->payload, w->payload_size);
}

/* The fields of resync_finish that only the store knows. A worker reads them. */
struct finish {
    struct work work;
    struct disk_target *dt;
    struct chain_work item;
    uint32_t length;
    struct chunk_version lost_version;
    bool has_reserved;
    struct block_map reserved;
};

static void finish_send(const struct finish *f)
{
    const struct chain_work *w = &f->item;
    struct disk_target *dt = f->dt;
    struct msg_resync_finish m = {
        .id = w->chunk,
        .shard = shard_of(w),
        .sender = dt->target,
        .job = w->job,
        .absent = w->absent,
        .length = f->length,
        .version_epoch = w->version.epoch,
        .version_seq = w->version.seq,
        .reserved = slice_of(&f->reserved, f->has_reserved ? sizeof f->reserved : 0),
        .lost_epoch = f->lost_version.epoch,
        .lost_seq = f->lost_version.seq};
    bytes_clear(&dt->body);
    encode_resync_finish(&dt->body, &m);
    call_send(dt, w, MSG_resync_finish, NULL, 0);
}

static void finish_run(struct work *work)
{
    struct finish *f = CONTAINER_OF(work, struct finish, work);
    struct store_entry e;
    work->status = store_stat(f->dt->store, &f->item.chunk, &e);
    f->length = work->status == 0 ? e.length : 0;
    f->has_reserved = store_reserved(f->dt->store, &f->item.chunk, &f->reserved);
    if (work->status == 0)
        work->status = store_lost_version(f->dt->store, &f->item.chunk, &f->lost_version);
}

static void finish_done(struct work *work)
{
    struct finish *f = CONTAINER_OF(work, struct finish, work);
    struct disk_target *dt = f->dt;
    if (!dt->closing && work->status == 0)
        finish_send(f);
    else if (!dt->closing) {
        struct call *call = xcalloc(1, sizeof *call);
        call->action.done = (struct chain_done){.id = f->item.id, .status = work->status};
        call->action.release = call_free;
        driver_done(dt, &call->action);
    }
    free(f);
}

/* Reads the chunk's length and reservations on a worker, and then sends resync_finish. The core has
 * locked the chunk, so they cannot change in between. `absent` says that the source has no such
 * chunk. */
static void finish_start(struct disk_target *dt, const struct chain_work *w)
{
    if (w->absent) {
        finish_send(&(struct finish){.dt = dt, .item = *w});
        return;
    }
    struct finish *f = xcalloc(1, sizeof *f);
    f->dt = dt;
    f->item = *w;
    f->item.payload = NULL;
    f->work = (struct work){.run = finish_run, .done = finish_done};
    if (work_submit(dt->pool, &f->work) != 0) {
        f->work.status = -ERR_BUSY;
        finish_done(&f->work);
    }
}

/* Makes the call that a work item of the core asks for. */
void peers_start(struct disk_target *dt, const struct chain_work *item)
{
    const struct chain_work *w = item;
    bytes_clear(&dt->body);
    switch (w->kind) {
    case CHAIN_WORK_FORWARD:
        forward(dt, w);
        break;
    case CHAIN_WORK_RESYNC_INVENTORY: {
        struct msg_resync_inventory m = {.shard = shard_of(w),
                                         .sender = dt->target,
                                         .job = w->job,
                                         .after = w->after,
                                         .count_max = w->count_max};
        encode_resync_inventory(&dt->body, &m);
        call_send(dt, w, MSG_resync_inventory, NULL, 0);
        break;
    }
    case CHAIN_WORK_RESYNC_CRCS: {
        struct msg_resync_crcs m = {
            .id = w->chunk, .shard = shard_of(w), .sender = dt->target, .job = w->job};
        encode_resync_crcs(&dt->body, &m);
        call_send(dt, w, MSG_resync_crcs, NULL, 0);
        break;
    }
    case CHAIN_WORK_RESYNC_FLUSH: {
        struct msg_resync_flush m = {.shard = shard_of(w), .sender = dt->target, .job = w->job};
        encode_resync_flush(&dt->body, &m);
        call_send(dt, w, MSG_resync_flush, NULL, 0);
        break;
    }
    case CHAIN_WORK_RESYNC_FINISH:
        finish_start(dt, w);
        break;
    default:
        UNREACHABLE("call %d", (int)w->kind);
    }
}

/* A worker has read blocks for a resync. Sends them, and frees the store action. The reply to this
 * call ends the action for the core. */
void peers_send_blocks(struct store_action *take_action)
{
    struct store_action *a = take_action;
    struct disk_target *dt = a->dt;
    const struct chain_work *w = &a->item;
    struct msg_resync_write m = {
        .id = w->chunk,
        .shard = shard_of(w),
        .sender = dt->target,
        .job = w->job,
        .offset = w->offset,
        .length = w->length,
        .crcs = slice_of(a->read_crcs, (size_t)w->length / BLOCK_SIZE * sizeof(uint32_t)),
        .lost = w->lost,
        .version_epoch = w->version.epoch,
        .version_seq = w->version.seq,
        .chunk_length = w->chunk_length};
    bytes_clear(&dt->body);
    encode_resync_write(&dt->body, &m);
    call_send(dt, w, MSG_resync_write, a->data, w->length);
    a->action.release(&a->action);
}

bool peers_can_call(struct disk_target *dt, uint32_t target)
{
    return peer_get(dt, target) != NULL;
}

/* Sends the request in dt->body. False: the table has no address of the target, and `fn` is not
 * called. */
bool peers_call_untimed(struct disk_target *dt, uint32_t target, struct rpc_call_options options,
                        rpc_reply_fn *fn, void *arg)
{
    struct peer *peer = peer_get(dt, target);
    options.body = bytes_slice(&dt->body);
    if (peer)
        (void)rpc_call(peer->rpc, &options, fn, arg);
    return peer != NULL;
}

/* The same, but the call fails after REPAIR_MS without progress. */
bool peers_call(struct disk_target *dt, uint32_t target, struct rpc_call_options options,
                rpc_reply_fn *fn, void *arg)
{
    options.deadline_ms = loop_now_ms() + REPAIR_MS;
    options.is_patient = true;
    return peers_call_untimed(dt, target, options, fn, arg);
}
