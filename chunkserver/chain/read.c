/* Serves reads at any in-sync member, not only at the tail of the chain. Reads are still
 * linearizable, because of three rules:
 *   - A read first waits until each change that was accepted here before it is stored. A member
 *     behind this one may have shown that change to another reader already.
 *   - Its reply waits until every in-sync member has the version that it shows. So no later read
 *     can return older data, wherever it is served.
 *   - The lease and the membership are checked again just before the reply (D13). A member that has
 *     been removed from the chain meanwhile may have missed writes.
 *
 * The steps: chain_read_start admits a read. read_place *parks* it while the first rule makes it
 * wait, and read_emit hands it to the store. read_done replies, or keeps the result in the chunk's
 * `reads` list while the second rule makes it wait. A chunk's `pending` list has the changes that
 * are accepted but not acknowledged. A chunk without state in memory (k is NULL) has none. */
#include "chunkserver/chain/chain_internal.h"
#include "common/base/xalloc.h"

#include <stdlib.h>

#include "common/base/banned.h"

static int serve_check(const struct chain *c, const struct chain_shard *s)
{
    bool may_serve = shard_is_insync(s) && !shard_is_leaving(s);
    if (!may_serve)
        return -ERR_NOT_SYNCED;
    return chain_has_lease(c) ? 0 : -ERR_NO_LEASE;
}

static void read_emit(struct chain *c, struct chain_shard *s, struct chain_chunk *k,
                      struct chain_op *take_op)
{
    struct chain_action *a = action_create(c, ACTION_READ, s, k);
    a->chunk_id = take_op->id;
    a->request = take_op->request;
    struct chain_work *w = work_action(c, CHAIN_WORK_STORE_READ, s, a);
    w->offset = take_op->offset;
    w->length = take_op->length;
    w->crcs_only = take_op->crcs_only;
    w->keep = true;
    take_op->request = 0;
    op_destroy(c, take_op);
}

/* Some op accepted up to `version` is not stored yet. */
static bool is_behind(const struct chain_chunk *k, struct chunk_version version)
{
    LIST_EACH_OF(const struct chain_op, op, &k->pending, node) {
        if (!op->stored)
            return version_compare(op->version, version) <= 0;
    }
    return false;
}

void read_place(struct chain *c, struct chain_shard *s, struct chain_chunk *k,
                struct chain_op *take_op)
{
    c->read_count++;
    c->counters.reads++;
    bool park = k && is_behind(k, k->latest);
    if (!park) {
        read_emit(c, s, k, take_op);
        return;
    }
    take_op->version = k->latest;
    list_append(&k->parked, &take_op->node);
}

void reads_unpark(struct chain *c, struct chain_chunk *k)
{
    LIST_EACH_OF(struct chain_op, op, &k->parked, node) {
        if (is_behind(k, op->version))
            break;
        list_remove(&op->node);
        read_emit(c, k->shard, k, op);
    }
}

void chain_read_start(struct chain *c, struct chain_shard *s, struct chain_op *take_op)
{
    int error = serve_check(c, s);
    if (!error && c->read_count >= c->options.reads_max)
        error = -ERR_BUSY;
    struct chain_chunk *k = chunk_find(c, s->layout, &take_op->id);
    /* Usually a read needs no state of the chunk. But a suspect chunk must first be repaired, and
     * an authority must first ask its witnesses. Loading the chunk does both, so the read then goes
     * through the chunk's queue, which calls read_place. */
    bool loads = c->options.has_suspects || proof_asks(s) || (k && k->load == CHUNK_RESOLVING);
    if (!error && loads) {
        k = chain_chunk_get(c, s, &take_op->id);
        if (!k || k->arrival_count >= c->options.chunk_pending_max)
            error = -ERR_BUSY;
    }
    if (error) {
        op_answer(c, take_op, error);
        op_destroy(c, take_op);
    } else if (loads) {
        k->arrival_count++;
        list_append(&k->arrivals, &take_op->node);
        chunk_run(c, k);
    } else
        read_place(c, s, k && k->shard == s ? k : NULL, take_op);
}

/* `result` is the id of the store action whose data the driver sends, or drops on an error. */
static void reply(struct chain *c, const struct chain_shard *s, uint64_t request, uint64_t result,
                  int status)
{
    CHECK(c->read_count > 0);
    c->read_count--;
    /* "No such chunk" is a result, too. A member that has left the chain cannot know it. */
    if ((status == 0 || status == -ERR_LOST_CHUNK) && serve_check(c, s) != 0)
        status = serve_check(c, s);
    work_reply(c, request, status);
    c->work->items[c->work->count - 1].result = result;
}

static bool is_acknowledged(const struct chain_chunk *k, struct chunk_version version)
{
    if (!k || list_empty(&k->pending))
        return true;
    const struct chain_op *first = CONTAINER_OF(k->pending.next, struct chain_op, node);
    return version_compare(version, first->version) < 0;
}

void read_done(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chain_chunk *k = a->chunk ? a->chunk : chunk_find(c, a->shard->layout, &a->chunk_id);
    int status = done->status;
    /* The chunk's file or header is gone. A new load has it repaired, or reports this target. */
    if (status && done->damaged && shard_is_insync(a->shard)) {
        k = k ? k : chain_chunk_get(c, a->shard, &a->chunk_id);
        if (k && k->shard == a->shard)
            chunk_look(c, k);
        /* If this is the only in-sync member, the client has no other copy to read. It must retry,
         * because a syncing member may have the data. */
        if (a->shard->insync_count == 1 && a->shard->member_count > 1)
            status = -ERR_UNAVAILABLE;
    }
    if (status || is_acknowledged(k, done->version)) {
        reply(c, a->shard, a->request, a->id, status);
        return;
    }
    struct read *r = xcalloc(1, sizeof *r);
    *r = (struct read){.request = a->request, .result = a->id, .version = done->version};
    list_append(&k->reads, &r->node);
    c->counters.reads_waited++;
}

void reads_settle(struct chain *c, struct chain_chunk *k)
{
    LIST_EACH_OF(struct read, r, &k->reads, node) {
        if (!is_acknowledged(k, r->version))
            continue;
        list_remove(&r->node);
        reply(c, k->shard, r->request, r->result, 0);
        free(r);
    }
}

void reads_fail(struct chain *c, struct chain_chunk *k, int status)
{
    LIST_EACH_OF(struct chain_op, op, &k->parked, node) {
        CHECK(c->read_count > 0);
        c->read_count--;
        op->version = (struct chunk_version){0};
        op_answer(c, op, status);
        op_destroy(c, op);
    }
    LIST_EACH_OF(struct read, r, &k->reads, node) {
        list_remove(&r->node);
        reply(c, k->shard, r->request, r->result, status);
        free(r);
    }
}
