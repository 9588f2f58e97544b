/* The target's RPC server: decodes and checks requests, gives them to the core as events, and sends
 * the core's replies. */
#include <stdlib.h>

#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { PENDING_MAGIC = 0x70656e64, CRC_SIZE = 4 };

uint64_t server_table_version(void *arg)
{
    const struct chunkserver *cs = arg;
    return cs->table.version;
}

void server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                  int status, const char *why)
{
    if (event == RPC_SERVER_CONNECTED && remote->identity.role == ROLE_CHUNK)
        peers_doubt(arg, remote->identity.node, remote->address);
    if (event == RPC_SERVER_REJECTED)
        log_warn("connection.rejected", "from=%s error=%s why=\"%s\"", remote->address,
                 err_name(status), why ? why : "");
    if (event == RPC_SERVER_KEYS)
        log_info("key.given", "peer=%s answer=%s %s", remote->address,
                 status ? err_name(status) : "taken", why);
}

/* ---- requests under way ---- */

struct pending *pending_create(struct chunkserver *cs, struct rpc_request *take_request)
{
    struct pending *p = xcalloc(1, sizeof *p);
    p->magic = PENDING_MAGIC;
    p->cs = cs;
    p->rpc = take_request;
    list_append(&cs->pendings, &p->node);
    if (take_request && take_request->payload) {
        p->payload = buf_ref(take_request->payload);
        p->payload_size = p->space_bytes = take_request->payload_size;
        cs->space_bytes_pending += p->space_bytes;
    }
    return p;
}

static void pending_free(struct pending *p)
{
    CHECK_OBJ(p, PENDING_MAGIC);
    p->magic = 0;
    p->cs->space_bytes_pending -= p->space_bytes;
    if (p->payload)
        (void)map_remove(&p->cs->driver.checked, (uint64_t)(uintptr_t)p->payload);
    buf_unref(p->payload);
    list_remove(&p->node);
    free(p);
}

void pending_drop(struct pending *take_pending)
{
    CHECK_OBJ(take_pending, PENDING_MAGIC);
    if (take_pending->rpc)
        rpc_request_drop(take_pending->rpc);
    pending_free(take_pending);
}

/* ---- replies ---- */

static void reply_read(struct pending *p, const struct store_action *a)
{
    struct chunkserver *cs = p->cs;
    const struct store_read *r = &a->read;
    struct msg_chunk_read_r m = {
        .version_epoch = r->version.epoch,
        .version_seq = r->version.seq,
        .chunk_length = r->length,
        .crcs = slice_of(a->read_crcs, (size_t)r->size / BLOCK_SIZE * CRC_SIZE)};
    struct net_slice part = {a->data, 0, a->data ? r->size : 0};
    bytes_clear(&cs->body);
    encode_chunk_read_r(&cs->body, &m);
    if (p->rpc->code == MSG_chunk_read)
        metric_add(&cs->metrics.read_bytes, part.size);
    rpc_reply(p->rpc, MSG_chunk_read_r, bytes_slice(&cs->body), &part, part.size ? 1 : 0);
}

static void reply_witness(struct pending *p, const struct store_action *a)
{
    size_t count = a->read.size / BLOCK_SIZE;
    struct msg_witness_read_r m = {.version_epoch = a->copy.version.epoch,
                                   .version_seq = a->copy.version.seq,
                                   .chunk_length = a->copy.length,
                                   .reserved =
                                       slice_of(a->reserved, a->reserved ? sizeof *a->reserved : 0),
                                   .suspect = a->copy.suspect,
                                   .damaged = a->copy.damaged,
                                   .has_lost = a->copy.has_lost,
                                   .crcs = slice_of(a->read_crcs, count * CRC_SIZE),
                                   .states = slice_of(a->states, count)};
    struct net_slice part = {a->data, 0, a->read.size};
    bytes_clear(&p->cs->body);
    encode_witness_read_r(&p->cs->body, &m);
    rpc_reply(p->rpc, MSG_witness_read_r, bytes_slice(&p->cs->body), &part, part.size ? 1 : 0);
}

static void reply_inventory(struct pending *p, const struct store_action *a)
{
    uint32_t count = a->action.done.entry_count;
    struct rec_chunk_inventory *rows = xcalloc(count + 1, sizeof *rows);
    for (uint32_t i = 0; i < count; i++)
        rows[i] = (struct rec_chunk_inventory){.id = a->entries[i].id,
                                               .version_epoch = a->entries[i].version.epoch,
                                               .version_seq = a->entries[i].version.seq,
                                               .length = a->entries[i].length,
                                               .suspect = a->entries[i].suspect};
    struct msg_resync_inventory_r m = {.chunks = {.count = count, .items = rows},
                                       .end = a->action.done.end};
    bytes_clear(&p->cs->body);
    encode_resync_inventory_r(&p->cs->body, &m);
    rpc_reply(p->rpc, MSG_resync_inventory_r, bytes_slice(&p->cs->body), NULL, 0);
    free(rows);
}

static void reply_crcs(struct pending *p, const struct store_action *a)
{
    const struct chain_done *d = &a->action.done;
    struct msg_resync_crcs_r m = {.version_epoch = d->version.epoch,
                                  .version_seq = d->version.seq,
                                  .length = a->read.length,
                                  .crcs = slice_of(d->crcs, (size_t)d->crc_count * CRC_SIZE)};
    bytes_clear(&p->cs->body);
    encode_resync_crcs_r(&p->cs->body, &m);
    rpc_reply(p->rpc, MSG_resync_crcs_r, bytes_slice(&p->cs->body), NULL, 0);
}

static void reply_plain(struct pending *p, struct chunk_version version)
{
    struct bytes *body = &p->cs->body;
    bytes_clear(body);
    switch (p->rpc->code) {
    case MSG_chunk_write:
    case MSG_chunk_change:
    case MSG_chain_op: {
        struct msg_chunk_write_r m = {.version_epoch = version.epoch,
                                      .version_seq = version.seq,
                                      .blocks = p->data_blocks,
                                      .reserved = p->reserved,
                                      .frees_space = p->cs->heartbeat.frees_space};
        metric_add(&p->cs->metrics.write_bytes, p->payload_size);
        encode_chunk_write_r(body, &m);
        rpc_reply(p->rpc, MSG_chunk_write_r, bytes_slice(body), NULL, 0);
        break;
    }
    default: {
        struct msg_done_r m = {.is_strained = chain_is_strained(p->cs->driver.chain)};
        encode_done_r(body, &m);
        rpc_reply(p->rpc, MSG_done_r, bytes_slice(body), NULL, 0);
    }
    }
}

void pending_reply(struct pending *take_pending, int status, struct chunk_version version,
                   const struct store_action *result)
{
    struct pending *p = take_pending;
    CHECK_OBJ(p, PENDING_MAGIC);
    if (status == -ERR_NO_SPACE && p->over_limit != 0) {
        status = p->over_limit; /* it must not cost the others their trash */
    } else if (status == -ERR_NO_SPACE && p->rpc && p->rpc->code == MSG_chunk_write) {
        p->cs->heartbeat.lacks_space = true;
        if (p->cs->heartbeat.frees_space)
            status = -ERR_BUSY; /* T9: the client tries again while the leader purges the trash */
    }
    if (!p->rpc)
        p->done(p->arg, status, result);
    else if (status != 0)
        rpc_reply_error(p->rpc, status, NULL, NULL);
    else if (!result)
        reply_plain(p, version);
    else if (p->rpc->code == MSG_chunk_read || p->rpc->code == MSG_repair_read)
        reply_read(p, result);
    else if (p->rpc->code == MSG_witness_read)
        reply_witness(p, result);
    else if (p->rpc->code == MSG_resync_inventory)
        reply_inventory(p, result);
    else
        reply_crcs(p, result);
    pending_free(p);
}

/* ---- requests to events ---- */

union request {
    struct msg_chunk_write write;
    struct msg_chunk_change change;
    struct msg_chunk_read read;
    struct msg_chain_op chain_op;
    struct msg_resync_inventory inventory;
    struct msg_resync_crcs crcs;
    struct msg_resync_write resync_write;
    struct msg_resync_finish finish;
    struct msg_resync_seal seal;
    struct msg_repair_read repair_read;
    struct msg_witness_read witness_read;
};

/* The event points into `m`, which points into the request's body. */
static int event_decode(const struct rpc_request *q, union request *m, struct chain_event *e)
{
#define CASE(message, member, event_kind) \
    case MSG_##message:                   \
        e->kind = event_kind;             \
        e->u.member = &m->member;         \
        return decode_##message(q->body, &m->member)
    switch (q->code) {
        CASE(chunk_write, write, CHAIN_EVENT_WRITE);
        CASE(chunk_change, change, CHAIN_EVENT_CHANGE);
        CASE(chunk_read, read, CHAIN_EVENT_READ);
        CASE(chain_op, chain_op, CHAIN_EVENT_CHAIN_OP);
        CASE(resync_inventory, inventory, CHAIN_EVENT_RESYNC_INVENTORY);
        CASE(resync_crcs, crcs, CHAIN_EVENT_RESYNC_CRCS);
        CASE(resync_write, resync_write, CHAIN_EVENT_RESYNC_WRITE);
        CASE(resync_finish, finish, CHAIN_EVENT_RESYNC_FINISH);
        CASE(resync_seal, seal, CHAIN_EVENT_RESYNC_SEAL);
        CASE(repair_read, repair_read, CHAIN_EVENT_REPAIR_READ);
        CASE(witness_read, witness_read, CHAIN_EVENT_WITNESS_READ);
    default:
        return -ERR_NOT_SUPPORTED;
    }
#undef CASE
}

static bool are_blocks(uint32_t offset, uint32_t length)
{
    return length <= READ_SIZE_MAX && length % BLOCK_SIZE == 0 && offset % BLOCK_SIZE == 0;
}

/* Limits of this daemon; what concerns chunks and chains is checked by the core. */
static int limits_check(const struct chunkserver *cs, const struct chain_event *e)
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
    if (client && work_pool_pending(cs->pool) > WORKS_CLIENT_MAX)
        return -ERR_BUSY;
    return 0;
}

static void submit(struct pending *p, struct chain_event *e)
{
    struct chunkserver *cs = p->cs;
    e->request = (uint64_t)(uintptr_t)p;
    e->payload = p->payload;
    e->payload_size = p->payload_size;
    e->space_ok = !p->lacks_room;
    driver_event(cs, e);
}

void pending_look(struct chunkserver *cs, const struct chunk_id *id,
                  const struct wire_shardref *shard, pending_fn *done, void *arg)
{
    struct msg_chunk_read read = {
        .id = *id, .shard = *shard, .length = BLOCK_SIZE, .flags = CHUNK_READ_CRCS};
    struct pending *own = pending_create(cs, NULL);
    own->done = done;
    own->arg = arg;
    submit(own, &(struct chain_event){.kind = CHAIN_EVENT_READ, .u.read = &read});
}

/* D8: the copy has lost its end, and the write would turn that into a hole. */
static bool hides_loss(const struct msg_chunk_write *m, uint32_t length)
{
    return m->length > 0 && length < m->known_length && length < m->offset;
}

/* 0 when the store cannot say. */
static uint32_t stored_length(struct store *store, const struct chunk_id *id, unsigned flags)
{
    struct store_read read = {0};
    (void)store_read(store, id, 0, 0, flags, NULL, NULL, &read, NULL);
    return read.length;
}

static int pending_check(struct pending *p)
{
    struct msg_chunk_write m;
    int status = decode_chunk_write(p->rpc->body, &m);
    if (status != 0)
        return status;
    uint32_t count = (uint32_t)(m.crcs.size / CRC_SIZE);
    if (m.crcs.size % CRC_SIZE != 0 || m.length != p->payload_size)
        return -ERR_INVALID;
    uint32_t *crcs = xmalloc(m.crcs.size + CRC_SIZE);
    if (m.crcs.size)
        memcpy(crcs, m.crcs.data, m.crcs.size);
    struct slice data = slice_of(p->payload ? p->payload->data : NULL, p->payload_size);
    status = write_crcs_check(&m.id, m.offset, data, crcs, count);
    free(crcs);
    if (status == 0 && p->meets_loss)
        status = store_merge_check(p->cs->store, &m.id, m.offset, m.length);
    if (status == 0 && p->may_hide_loss)
        p->may_hide_loss = hides_loss(&m, stored_length(p->cs->store, &m.id, 0));
    bool is_growth =
        (m.flags & CHUNK_WRITE_CLONE) || (p->over_limit && (m.flags & CHUNK_WRITE_RESERVE));
    if (status == 0 && p->lacks_room && !is_growth)
        p->lacks_room = !store_has_place(p->cs->store, &m.id, m.offset, m.length);
    if (status == 0 && p->counts_inodes && !p->lacks_room)
        p->lacks_room = !store_has_inode(p->cs->store, &m.id);
    return status;
}

/* True if this target is the head, and the shard has lost blocks. No member can store a write or a
 * change that covers part of a lost block. So the head must refuse it, or the members would leave
 * the chain one after the other. */
static bool may_meet_loss(const struct chunkserver *cs, const struct wire_shardref *shard)
{
    if (shard->copies > COPIES_MAX ||
        store_shard_size(cs->store, shard->copies, shard->shard).lost == 0)
        return false;
    struct chain_view chain = shard_table_chain(&cs->table, shard->copies, shard->shard);
    return chain.epoch == shard->epoch && chain.insync_count > 0 && chain.member[0] == cs->target &&
           chunkserver_has_lease(cs);
}

/* One line a second, or a client could fill the log's disk. */
static void note_damaged(struct chunkserver *cs, const struct rpc_request *q)
{
    metric_add(&cs->metrics.damaged_requests, 1);
    if (loop_now_ms() < cs->damaged_write_ms + 1000)
        return;
    cs->damaged_write_ms = loop_now_ms();
    log_warn("write.damaged", "from=%s", q->remote->address);
}

/* Ends the checks of a client's write or change: refuses it with `status`, or gives it to the core.
 */
static void checked(struct pending *p, int status)
{
    struct chunkserver *cs = p->cs;
    union request m;
    struct chain_event e = {0};
    if (status == 0)
        status = event_decode(p->rpc, &m, &e);
    if (status != 0) {
        if (status == -ERR_CORRUPT)
            note_damaged(cs, p->rpc);
        pending_reply(p, status, (struct chunk_version){0}, NULL);
        return;
    }
    if (p->payload)
        (void)map_put(&cs->driver.checked, (uint64_t)(uintptr_t)p->payload, p->payload);
    submit(p, &e);
}

static void on_length(void *arg, int status, const struct store_action *result)
{
    struct pending *p = arg;
    struct msg_chunk_write m;
    if (p->cs->closing)
        return; /* the closing target drops all pending requests */
    CHECK(decode_chunk_write(p->rpc->body, &m) == 0);
    if (status == 0 && hides_loss(&m, result->read.length))
        status = -ERR_LOST_CHUNK;
    else if (status == -ERR_LOST_CHUNK && result && result->fault.header)
        status =
            -ERR_CORRUPT; /* only this copy is gone: the read has told the core, so try again */
    if (status != 0) {
        pending_reply(p, status, (struct chunk_version){0}, NULL);
        return;
    }
    p->may_hide_loss = false;
    if (work_submit(p->cs->pool, &p->check) != 0) /* not from inside a step of the core */
        pending_reply(p, -ERR_BUSY, (struct chunk_version){0}, NULL);
}

/* Reads the chunk's length through the core. The store's length proves nothing: the local copy may
 * be out of sync, or a witness may have a better one. */
static void ask_length(struct pending *p)
{
    struct msg_chunk_write m;
    CHECK(decode_chunk_write(p->rpc->body, &m) == 0);
    pending_look(p->cs, &m.id, &m.shard, on_length, p);
}

static void check_run(struct work *work)
{
    work->status = pending_check(CONTAINER_OF(work, struct pending, check));
}

static void check_done(struct work *work)
{
    struct pending *p = CONTAINER_OF(work, struct pending, check);
    if (p->cs->closing)
        pending_drop(p);
    else if (work->status == 0 && p->may_hide_loss)
        ask_length(p);
    else
        checked(p, work->status);
}

static void check_start(struct pending *p, void (*run)(struct work *))
{
    p->check = (struct work){.run = run, .done = check_done};
    if (work_submit(p->cs->pool, &p->check) != 0)
        pending_reply(p, -ERR_BUSY, (struct chunk_version){0}, NULL);
}

static void write_start(struct pending *p, const struct msg_chunk_write *m)
{
    enum { INODES_FEW = 16384 }; /* more than are used between two space measurements */
    const struct store_space *space = &p->cs->housekeeping.space;
    p->may_hide_loss =
        hides_loss(m, 0) && hides_loss(m, stored_length(p->cs->store, &m->id, STORE_READ_NOWAIT));
    p->meets_loss = may_meet_loss(p->cs, &m->shard);
    p->counts_inodes = space->inodes_total > 0 && space->inodes_free < INODES_FEW;
    /* This write is among the pending bytes already. */
    p->lacks_room = space->bytes_free <= p->cs->space_bytes_pending;
    p->over_limit = ceilings_check(p->cs, m->id.inode);
    p->lacks_room = p->lacks_room || p->over_limit != 0;
    if (p->payload_size <= CHECK_INLINE_MAX && !p->meets_loss && !p->lacks_room &&
        !p->may_hide_loss && !p->counts_inodes) {
        checked(p, pending_check(p));
        return;
    }
    check_start(p, check_run);
}

static void clear_check_run(struct work *work)
{
    struct pending *p = CONTAINER_OF(work, struct pending, check);
    struct msg_chunk_change m;
    CHECK(decode_chunk_change(p->rpc->body, &m) == 0);
    uint32_t offset = m.kind == CHANGE_ZERO ? m.offset : m.length;
    uint32_t size = m.kind == CHANGE_ZERO ? m.length : CHUNK_SIZE - m.length;
    work->status = p->meets_loss ? store_clear_check(p->cs->store, &m.id, offset, size) : 0;
    if (work->status == 0 && !store_has_room_to_clear(p->cs->store, &m.id, offset, size))
        work->status = -ERR_NO_SPACE;
}

/* True if the change may cover part of a lost block, or of a shared one on a full disk. */
static bool needs_clear_check(struct pending *p, const struct msg_chunk_change *m)
{
    const struct store_space *space = &p->cs->housekeeping.space;
    if (m->kind != CHANGE_ZERO && m->kind != CHANGE_TRUNCATE)
        return false;
    p->meets_loss = may_meet_loss(p->cs, &m->shard);
    return p->meets_loss || (space->shares_blocks && space->bytes_free == 0);
}

void server_dispatch(void *arg, struct rpc_request *take_request)
{
    struct chunkserver *cs = arg;
    struct rpc_request *q = take_request;
    union request m;
    struct chain_event e = {0};
    CHECK_OBJ(cs, CHUNKSERVER_MAGIC);
    if (q->code == MSG_restore_survey) {
        kept_table_on_survey(cs, q);
        return;
    }
    if (q->code == MSG_chunk_list && cs->life != LIFE_ENDED && survey_dispatch(cs, q))
        return; /* a restore asks for it, too, when there is no leader to register with */
    if (q->table_version > cs->table.version)
        table_refresh(cs);
    if (!cs->driver.chain || cs->life == LIFE_ENDED) {
        rpc_reply_error(q, -ERR_NO_LEASE, "not registered", NULL);
        return;
    }
    if (!strangers_admit(cs, q) || !wishes_admit(cs, q) || survey_dispatch(cs, q))
        return;
    if (q->code == MSG_chunk_suspect) {
        repair_suspect(cs, q);
        return;
    }
    if (q->code == MSG_chunk_thaw) {
        thaws_on_request(cs, q);
        return;
    }
    if (q->code == MSG_stray_offer) {
        losses_on_offer(cs, q);
        return;
    }
    if (q->code == MSG_chunk_dead) {
        dead_chunks_on_told(cs, q);
        return;
    }
    int status = event_decode(q, &m, &e);
    if (status == 0)
        status = limits_check(cs, &e);
    if (status != 0) {
        rpc_reply_error(q, status, NULL, NULL);
        return;
    }
    if (e.kind == CHAIN_EVENT_READ) /* a read of CRCs alone may name a longer range */
        rpc_request_expect(q, m.read.length < READ_SIZE_MAX ? m.read.length : READ_SIZE_MAX);
    struct pending *p = pending_create(cs, q);
    if (e.kind == CHAIN_EVENT_WRITE)
        write_start(p, &m.write);
    else if (e.kind == CHAIN_EVENT_CHANGE && needs_clear_check(p, &m.change))
        check_start(p, clear_check_run);
    else if (e.kind == CHAIN_EVENT_REPAIR_READ &&
             stray_is(cs, m.repair_read.shard.copies, m.repair_read.shard.shard))
        survey_read_stray(p, &m.repair_read);
    else
        submit(p, &e);
}
