/* The receiving end of a resync. Also serves the reads of a repairing member and of the authority.
 *
 * A resync overwrites and deletes chunks, so its requests are fenced twice. They must come from the
 * source of the current epoch, to a member that is syncing. And they must belong to the latest job
 * of that source: a late block of an abandoned job could overwrite a newer one. The member lists
 * its chunks only when no change of an earlier job is still on its way to the disk.
 *
 * The *source* is the last in-sync member, and a *job* is one attempt of its resync. Job numbers
 * rise, and a request for the inventory makes its job the latest (`source_job`). For each chunk
 * that differs, the source then asks for the CRCs, writes blocks, and finishes with the version.
 * Those three requests go through the chunk's queue (on_change). A flush of the shard ends the
 * job. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

/* INSYNC_LEAST: the fewest in-sync members with which a hung disk is reported. */
enum { INVENTORY_MAX = 1024, INSYNC_LEAST = 2 };

static int source_check(struct chain *c, const struct chain_shard *s,
                        const struct wire_shardref *ref, uint32_t sender)
{
    if (!s || ref->epoch > s->epoch) {
        work_refresh(c);
        return -ERR_STALE;
    }
    if (ref->epoch < s->epoch || !shard_is_syncing(s) || sender != shard_predecessor(s))
        return -ERR_STALE;
    return 0;
}

/* Refuses requests of an abandoned resync. They may arrive after the next one has begun, and would
 * overwrite newer blocks. */
static int job_check(const struct chain_shard *s, uint64_t job)
{
    return job == s->source_job ? 0 : -ERR_STALE;
}

/* Hands a request directly to the store, whose result is the reply. `keep`: the reply carries
 * data. */
static struct chain_work *pass_to_store(struct chain *c, struct chain_shard *s, uint64_t request,
                                        enum chain_work_kind kind, bool keep)
{
    struct chain_action *a = action_create(c, ACTION_PASS, s, NULL);
    a->request = request;
    a->step = keep;
    struct chain_work *w = work_action(c, kind, s, a);
    w->keep = keep;
    return w;
}

/* True if a change of an earlier source or an abandoned resync is not stored yet. A listing would
 * then show a state that is about to change. Before a resync's first listing, every write counts:
 * it was sent for an earlier resync, and its chunk may have been deleted since. */
static bool has_earlier_changes(const struct chain_shard *s, bool is_first)
{
    LIST_EACH_OF(const struct chain_chunk, k, &s->chunks, shard_node) {
        /* `exclusive` is a resync's request or a delete in the store. A busy store with `reload` is
         * storing a change that has already been failed. */
        if (k->exclusive || (k->store_busy && (k->reload || is_first)) ||
            (is_first && !list_empty(&k->arrivals)))
            return true;
    }
    return false;
}

/* False if the local disk hangs. A resync in which all chunks are equal would not notice that, and
 * would make this target in sync. */
static bool store_answers(const struct chain *c)
{
    return !own_store_hangs(c, &c->watch, INSYNC_LEAST);
}

static void on_inventory(struct chain *c, const struct chain_event *event)
{
    const struct msg_resync_inventory *m = event->u.inventory;
    struct chain_shard *s = shard_find_and_wake(c, m->shard.layout, m->shard.shard);
    int error = source_check(c, s, &m->shard, m->sender);
    if (!error && m->job < s->source_job)
        error = -ERR_STALE;
    if (!error && (has_earlier_changes(s, m->job != s->source_job) || !store_answers(c)))
        error = -ERR_BUSY;
    if (error) {
        work_reply(c, event->request, error);
        return;
    }
    s->source_job = m->job;
    struct chain_work *w = pass_to_store(c, s, event->request, CHAIN_WORK_STORE_LIST, true);
    w->after = m->after;
    w->count_max = m->count_max < INVENTORY_MAX ? m->count_max : INVENTORY_MAX;
}

static void on_flush(struct chain *c, const struct chain_event *event)
{
    const struct msg_resync_flush *m = event->u.flush;
    struct chain_shard *s = shard_find_and_wake(c, m->shard.layout, m->shard.shard);
    int error = source_check(c, s, &m->shard, m->sender);
    if (!error)
        error = job_check(s, m->job);
    if (!error && !store_answers(c))
        error = -ERR_BUSY;
    if (error)
        work_reply(c, event->request, error);
    else
        (void)pass_to_store(c, s, event->request, CHAIN_WORK_STORE_SYNC_SHARD, false);
}

/* Verified blocks for a member whose own are bad; it checks their version and CRCs. */
static void on_repair_read(struct chain *c, const struct chain_event *event)
{
    const struct msg_repair_read *m = event->u.repair_read;
    struct chain_shard *s = shard_find_and_wake(c, m->shard.layout, m->shard.shard);
    bool member = false;
    for (unsigned i = 0; s && i < s->member_count; i++)
        member = member || s->members[i].target == m->sender;
    if (!member || s->self < 0) {
        work_reply(c, event->request, -ERR_STALE);
        return;
    }
    struct chain_work *w = pass_to_store(c, s, event->request, CHAIN_WORK_STORE_READ, true);
    w->chunk = m->id;
    w->offset = m->offset;
    w->length = m->length;
    w->verify = true;
}

/* The authority asks what is here. A change that an earlier source began must have ended. */
static void on_witness_read(struct chain *c, const struct chain_event *event)
{
    const struct msg_witness_read *m = event->u.witness_read;
    struct chain_shard *s = shard_find_and_wake(c, m->shard.layout, m->shard.shard);
    const struct chain_chunk *k = chunk_find(c, m->shard.layout, &m->id);
    int error = source_check(c, s, &m->shard, m->sender);
    if (!error && k && !chunk_store_is_idle(k))
        error = -ERR_BUSY;
    if (error) {
        work_reply(c, event->request, error);
        return;
    }
    struct chain_work *w = pass_to_store(c, s, event->request, CHAIN_WORK_STORE_EXPORT, true);
    w->skips_holes = m->skips_holes != 0;
    w->chunk = m->id;
    w->offset = m->offset;
    w->length = m->length;
}

static struct chain_op *change_op(struct chain *c, const struct chain_event *event)
{
    struct chain_op *op;
    if (event->kind == CHAIN_EVENT_RESYNC_CRCS) {
        op = op_create(c, OP_RESYNC_CRCS, event);
        op->id = event->u.crcs->id;
        op->sender = event->u.crcs->sender;
        op->job = event->u.crcs->job;
        op_set_shard(op, &event->u.crcs->shard);
    } else if (event->kind == CHAIN_EVENT_RESYNC_WRITE) {
        const struct msg_resync_write *m = event->u.resync_write;
        op = op_create(c, OP_RESYNC_WRITE, event);
        op->id = m->id;
        op->sender = m->sender;
        op->job = m->job;
        op_set_shard(op, &m->shard);
        op->offset = m->offset;
        op->length = m->length;
        op_set_crcs(op, m->crcs);
        op->lost = m->lost != 0;
        op->version = (struct chunk_version){m->version_epoch, m->version_seq};
        op->chunk_length = m->chunk_length;
    } else {
        const struct msg_resync_finish *m = event->u.finish;
        op = op_create(c, OP_RESYNC_FINISH, event);
        op->id = m->id;
        op->sender = m->sender;
        op->job = m->job;
        op_set_shard(op, &m->shard);
        op->absent = m->absent != 0;
        op->length = m->length;
        op_set_crcs(op, m->reserved);
        op->lost_version = (struct chunk_version){m->lost_epoch, m->lost_seq};
        op->version = (struct chunk_version){m->version_epoch, m->version_seq};
    }
    return op;
}

/* Checks the ranges and sizes. A write with a version carries the whole chunk. */
static bool change_is_sane(const struct chain *c, const struct chain_op *op)
{
    if (op->kind == OP_RESYNC_FINISH)
        return op->length <= CHUNK_SIZE && op_has_map_or_none(op) &&
               (op->absent || !version_is_zero(op->version));
    if (op->kind != OP_RESYNC_WRITE)
        return true;
    if (op->offset % BLOCK_SIZE || op->length % BLOCK_SIZE || op->offset > CHUNK_SIZE ||
        op->length > CHUNK_SIZE - op->offset)
        return false;
    if (!version_is_zero(op->version) && (op->offset != 0 || op->chunk_length > op->length))
        return false;
    return c->options.simulated || op->crcs_size == op->length / BLOCK_SIZE * sizeof(uint32_t);
}

static void on_change(struct chain *c, const struct chain_event *event)
{
    struct chain_op *op = change_op(c, event);
    struct chain_shard *s = shard_find_and_wake(c, op->layout, op->shard);
    struct wire_shardref ref = {op->layout, op->shard, op->epoch};
    int error = source_check(c, s, &ref, op->sender);
    if (!error)
        error = job_check(s, op->job);
    if (!error && !change_is_sane(c, op))
        error = -ERR_INVALID;
    struct chain_chunk *k = error ? NULL : chain_chunk_get(c, s, &op->id);
    if (!error && (!k || k->arrival_count >= c->options.chunk_pending_max))
        error = -ERR_BUSY;
    if (error) {
        op_answer(c, op, error);
        op_destroy(c, op);
        return;
    }
    k->arrival_count++;
    c->pace.received_ms = c->now_ms;
    list_append(&k->arrivals, &op->node);
    chunk_run(c, k);
}

void target_request(struct chain *c, const struct chain_event *event)
{
    switch (event->kind) {
    case CHAIN_EVENT_RESYNC_INVENTORY:
        on_inventory(c, event);
        break;
    case CHAIN_EVENT_RESYNC_FLUSH:
        on_flush(c, event);
        break;
    case CHAIN_EVENT_REPAIR_READ:
        on_repair_read(c, event);
        break;
    case CHAIN_EVENT_WITNESS_READ:
        on_witness_read(c, event);
        break;
    default:
        on_change(c, event);
    }
}
