/* Admits requests to the core. Checks their form, their epoch and this target's role in the chain,
 * and then queues them at their chunk (order.c).
 *
 * This is what fences senders with an old shard table. A request is admitted only in the shard's
 * current epoch: one of an older epoch is refused, and one of a newer epoch waits briefly for the
 * table. A client's change is admitted only at the head, and only while the head has a lease. A
 * forwarded change is admitted only from this member's predecessor. Offsets and sizes are checked
 * here, so the rest of the core may rely on them. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

static bool range_is_sane(uint32_t offset, uint32_t length)
{
    return offset <= CHUNK_SIZE && length <= CHUNK_SIZE - offset;
}

/* A write brings its bytes, and one CRC for each block that it touches. A write without bytes uses
 * the field of the CRCs for something else: a struct chunk_clone, a map of blocks to reserve, or
 * nothing. */
static bool write_is_sane(const struct chain *c, const struct chain_op *op)
{
    if (!range_is_sane(op->offset, op->length))
        return false;
    if (c->options.simulated)
        return true;
    uint32_t first = op->offset / BLOCK_SIZE;
    uint32_t end = (op->offset + op->length + BLOCK_SIZE - 1) / BLOCK_SIZE;
    if (op->flags & CHUNK_WRITE_CLONE)
        return op->length == 0 && op->payload_size == 0 &&
               op->crcs_size == sizeof(struct chunk_clone);
    if (op->length == 0)
        return op->payload_size == 0 && op_has_map_or_none(op);
    return op->payload_size == op->length && op->payload &&
           op->crcs_size == (end - first) * sizeof(uint32_t);
}

static void op_refuse(struct chain *c, struct chain_op *take_op, int status)
{
    op_answer(c, take_op, status);
    op_destroy(c, take_op);
}

/* A client's write, or another change. CHANGE_LOSE marks a range as lost, and travels down the
 * chain as a flagged CHAIN_ZERO. */
void entry_client(struct chain *c, const struct chain_event *event)
{
    static const uint8_t kinds[] = {[CHANGE_TRUNCATE] = CHAIN_TRUNCATE,
                                    [CHANGE_ZERO] = CHAIN_ZERO,
                                    [CHANGE_SYNC] = CHAIN_SYNC,
                                    [CHANGE_DELETE] = CHAIN_DELETE,
                                    [CHANGE_LOSE] = CHAIN_ZERO};
    struct chain_op *op = op_create(c, CHAIN_WRITE, event);
    op->from_client = true;
    bool sane;
    if (event->kind == CHAIN_EVENT_WRITE) {
        const struct msg_chunk_write *m = event->u.write;
        op_set_shard(op, &m->shard);
        op->id = m->id;
        op->session = m->session;
        op->op = m->op;
        op->offset = m->offset;
        op->length = m->length;
        op->flags = m->flags & (CHUNK_WRITE_CREATE | CHUNK_WRITE_SYNC | CHUNK_WRITE_RESERVE |
                                CHUNK_WRITE_CLONE | CHUNK_WRITE_UNPACKS);
        op_set_crcs(op, m->crcs);
        sane = write_is_sane(c, op);
    } else {
        const struct msg_chunk_change *m = event->u.change;
        sane = m->kind >= CHANGE_TRUNCATE && m->kind <= CHANGE_LOSE &&
               range_is_sane(m->offset, m->length);
        op_set_shard(op, &m->shard);
        op->kind = sane ? kinds[m->kind] : CHAIN_SYNC;
        op->flags = m->kind == CHANGE_LOSE ? CHAIN_ZERO_LOSES : 0;
        op->id = m->id;
        op->session = m->session;
        op->op = m->op;
        op->offset = m->offset;
        op->length = m->length;
        op->previous = (struct chunk_version){m->if_epoch, m->if_seq};
    }
    if (sane)
        entry_op(c, op);
    else
        op_refuse(c, op, -ERR_INVALID);
}

/* A change that the predecessor has forwarded, with the version that the head gave it. */
void entry_chain_op(struct chain *c, const struct chain_event *event)
{
    const struct msg_chain_op *m = event->u.chain_op;
    struct chain_op *op = op_create(c, m->kind, event);
    op_set_shard(op, &m->shard);
    op->sender = m->sender;
    op->id = m->id;
    op->session = m->session;
    op->op = m->op;
    op->version = (struct chunk_version){m->version_epoch, m->version_seq};
    op->previous = (struct chunk_version){m->previous_epoch, m->previous_seq};
    op->offset = m->offset;
    op->length = m->length;
    op->flags = m->flags;
    op_set_crcs(op, m->crcs);
    bool sane = m->kind >= CHAIN_WRITE && m->kind <= CHAIN_DELETE && !version_is_zero(op->version);
    if (sane && m->kind == CHAIN_WRITE)
        sane = write_is_sane(c, op);
    if (sane && range_is_sane(m->offset, m->length))
        entry_op(c, op);
    else
        op_refuse(c, op, -ERR_INVALID);
}

void entry_read(struct chain *c, const struct chain_event *event)
{
    const struct msg_chunk_read *m = event->u.read;
    struct chain_op *op = op_create(c, OP_READ, event);
    op_set_shard(op, &m->shard);
    op->from_client = true;
    op->id = m->id;
    op->offset = m->offset;
    op->length = m->length;
    op->crcs_only = (m->flags & CHUNK_READ_CRCS) != 0;
    if (range_is_sane(m->offset, m->length) && m->offset % BLOCK_SIZE == 0 &&
        m->length % BLOCK_SIZE == 0)
        entry_op(c, op);
    else
        op_refuse(c, op, -ERR_INVALID);
}

/* The leader has declared a chunk dead. Each member gets its own order, so this delete is local,
 * and needs no epoch. `absent` makes the store keep the file in trash/. */
void entry_delete(struct chain *c, const struct chain_event *event)
{
    struct chain_op *op = op_create(c, OP_DELETE_LOCAL, event);
    op->id = event->u.delete.id;
    op->absent = event->u.delete.quarantine;
    struct chain_shard *s = shard_find_and_wake(c, event->u.delete.layout, event->u.delete.shard);
    struct chain_chunk *k = chunk_find(c, event->u.delete.layout, &op->id);
    if (k && s && k->shard != s) {
        op_refuse(c, op, 0); /* the chunk with this id is in another shard, and stays */
        return;
    }
    tombstone_add(c, event->u.delete.layout, &op->id);
    k = s ? chain_chunk_get(c, s, &op->id) : NULL;
    if (!k) {
        op_refuse(c, op, s ? -ERR_BUSY : -ERR_STALE);
        return;
    }
    chunk_delete_local(c, k, op);
    chunk_run(c, k);
}

/* The sender's table is newer than this target's. Holds the request until that table arrives. */
static void op_hold(struct chain *c, struct chain_shard *s, struct chain_op *op)
{
    work_refresh(c);
    if (!s || c->held_count >= c->options.held_max) {
        op_refuse(c, op, -ERR_STALE);
        return;
    }
    c->held_count++;
    op->held_until_ms = c->now_ms + c->options.held_ms;
    list_append(&s->held, &op->node);
}

static int client_check(const struct chain *c, const struct chain_shard *s)
{
    if (!shard_is_insync(s))
        return -ERR_NOT_SYNCED;
    if (s->self != 0)
        return -ERR_STALE;
    return chain_has_lease(c) ? 0 : -ERR_NO_LEASE;
}

static int peer_check(const struct chain_shard *s, const struct chain_op *op)
{
    if (s->self < 0)
        return -ERR_STALE;
    return op->sender != 0 && op->sender == shard_predecessor(s) ? 0 : -ERR_STALE;
}

/* Checks the epoch and this target's role, and queues the op at its chunk. A held op comes here
 * again when a new epoch arrives. */
void entry_op(struct chain *c, struct chain_op *take_op)
{
    struct chain_op *op = take_op;
    struct chain_shard *s = shard_find_and_wake(c, op->layout, op->shard);
    if (!s || op->epoch > s->epoch) {
        op_hold(c, s, op);
        return;
    }
    if (op->epoch < s->epoch) {
        op_refuse(c, op, -ERR_STALE);
        return;
    }
    /* After a full restart, the shard serves nothing while its authority waits for a witness. */
    if (s->proof.waits) {
        op_refuse(c, op, -ERR_UNAVAILABLE);
        return;
    }
    if (op->kind == OP_READ) {
        chain_read_start(c, s, op);
        return;
    }
    int error = op->from_client ? client_check(c, s) : peer_check(s, op);
    if (error) {
        op_refuse(c, op, error);
        return;
    }
    struct chain_chunk *k = chain_chunk_get(c, s, &op->id);
    if (!k || k->arrival_count >= c->options.chunk_pending_max) {
        op_refuse(c, op, -ERR_BUSY);
        return;
    }
    k->arrival_count++;
    list_append(&k->arrivals, &op->node);
    chunk_run(c, k);
}
