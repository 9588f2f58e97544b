/* struct chain_op, one request in the core: its memory, its reply, and its form as a work item.
 * An op is answered at most once. It is freed only at the start of the next step, because the
 * work items of this step may borrow its payload and CRCs. */
#include "chunkserver/chain/chain_internal.h"
#include "common/base/xalloc.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/banned.h"

struct chain_op *op_create(struct chain *c, uint8_t kind, const struct chain_event *event)
{
    struct chain_op *op = xcalloc(1, sizeof *op);
    list_init(&op->node);
    list_init(&op->permit_node);
    op->serial = chain_next_id(c);
    op->kind = kind;
    op->request = event->request;
    op->space_ok = event->space_ok;
    op->payload = event->payload ? buf_ref(event->payload) : NULL;
    op->payload_size = event->payload_size;
    c->op_count++;
    return op;
}

void op_set_shard(struct chain_op *op, const struct wire_shardref *ref)
{
    op->layout = ref->layout;
    op->shard = ref->shard;
    op->epoch = ref->epoch;
}

void op_set_crcs(struct chain_op *op, struct slice crcs)
{
    if (crcs.size == 0)
        return;
    op->crcs = xmalloc(crcs.size);
    memcpy(op->crcs, crcs.data, crcs.size);
    op->crcs_size = crcs.size;
}

void op_destroy(struct chain *c, struct chain_op *take_op)
{
    CHECK(c->op_count > 0);
    c->op_count--;
    list_remove(&take_op->node);
    list_remove(&take_op->permit_node);
    list_append(&c->graveyard, &take_op->node);
}

void graveyard_empty(struct chain *c)
{
    LIST_EACH_OF(struct chain_op, op, &c->graveyard, node) {
        list_remove(&op->node);
        buf_unref(op->payload);
        free(op->crcs);
        free(op);
    }
}

void op_answer(struct chain *c, struct chain_op *op, int status)
{
    if (op->request == 0)
        return;
    work_reply(c, op->request, status);
    c->work->items[c->work->count - 1].version = op->version;
    c->work->items[c->work->count - 1].blocks = op->blocks;
    c->work->items[c->work->count - 1].reserved = op->reserved && op->reserved_behind;
    op->request = 0;
}

void work_set_op(struct chain_work *w, const struct chain_op *op)
{
    w->op_kind = (enum chain_kind)op->kind;
    w->session = op->session;
    w->op = op->op;
    w->version = op->version;
    w->previous = op->previous;
    w->lost_version = op->lost_version;
    w->offset = op->offset;
    w->length = op->length;
    w->chunk_length = op->chunk_length;
    w->flags = op->flags;
    w->create = (op->flags & CHUNK_WRITE_CREATE) != 0;
    w->sync = (op->flags & CHUNK_WRITE_SYNC) != 0;
    w->absent = op->absent;
    w->lost = op->lost;
    w->payload = op->payload;
    w->payload_size = op->payload_size;
    w->crcs = slice_of(op->crcs, op->crcs_size);
}
