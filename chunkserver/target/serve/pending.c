/* The requests that are under way in a target (struct pending), and the encoding of their replies.
 * A request comes from the network (p->rpc), or from the target itself, which then gets the
 * callback p->done. Each is answered once, or dropped when the target closes.
 *
 * pending_submit gives a request to the *core*, the replication state machine in chunkserver/chain.
 * The core later ends it through pending_reply. On success, that calls p->reply, one of the reply_
 * functions below, with the store action that has the data.
 *
 * Two records in the target follow the requests, and pendings_assert checks both.
 * space_bytes_pending is the sum of their payloads, which the checks of free space count as used.
 * driver.checked is the set of payloads whose CRCs were verified on arrival. */
#include <stdlib.h>

#include "chunkserver/target/serve/hashes.h"
#include "chunkserver/target/serve/previous_release.h"
#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/details.h"
#include "common/base/banned.h"

enum { PENDING_MAGIC = 0x70656e64 };

struct pending *pending_create(struct disk_target *dt, struct rpc_request *take_request)
{
    struct pending *p = xcalloc(1, sizeof *p);
    p->magic = PENDING_MAGIC;
    p->dt = dt;
    p->rpc = take_request;
    p->reply = reply_empty;
    list_append(&dt->pendings, &p->node);
    if (take_request && take_request->payload) {
        p->payload = buf_ref(take_request->payload);
        p->payload_size = p->space_bytes = take_request->payload_size;
        dt->space_bytes_pending += p->space_bytes;
    }
    return p;
}

static void pending_free(struct pending *p)
{
    CHECK_OBJ(p, PENDING_MAGIC);
    CHECK(p->dt->space_bytes_pending >= p->space_bytes);
    p->magic = 0;
    p->dt->space_bytes_pending -= p->space_bytes;
    if (p->payload)
        (void)map_remove(&p->dt->driver.checked, (uint64_t)(uintptr_t)p->payload);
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

void pending_submit(struct pending *p, struct chain_event *e)
{
    struct disk_target *dt = p->dt;
    e->request = (uint64_t)(uintptr_t)p;
    e->payload = p->payload;
    e->payload_size = p->payload_size;
    e->space_ok = !p->lacks_room;
    driver_event(dt, e);
}

/* Reads through the core, as a client would. */
void pending_read(struct disk_target *dt, const struct msg_chunk_read *read, pending_fn *done,
                  void *arg)
{
    struct pending *own = pending_create(dt, NULL);
    own->done = done;
    own->arg = arg;
    pending_submit(own, &(struct chain_event){.kind = CHAIN_EVENT_READ, .u.read = read});
}

/* Reads only the first CRC, which makes the core load the chunk, and gives its version and
 * length. */
void pending_look(struct disk_target *dt, const struct chunk_id *id,
                  const struct wire_shardref *shard, pending_fn *done, void *arg)
{
    struct msg_chunk_read read = {
        .id = *id, .shard = *shard, .length = BLOCK_SIZE, .flags = CHUNK_READ_CRCS};
    pending_read(dt, &read, done, arg);
}

void pendings_assert(const struct disk_target *dt)
{
    uint64_t bytes = 0;
    size_t checked = 0;
    LIST_EACH_OF(const struct pending, p, &dt->pendings, node) {
        bytes += p->space_bytes;
        checked += p->payload && map_get(&dt->driver.checked, (uint64_t)(uintptr_t)p->payload);
    }
    CHECK(bytes == dt->space_bytes_pending);
    /* Else a later payload at the same address would be stored without a check of its CRCs. */
    CHECK(checked == dt->driver.checked.count);
}

/* ---- replies ---- */

void reply_read(struct pending *p, struct chunk_version version, const struct store_action *a)
{
    (void)version;
    struct disk_target *dt = p->dt;
    const struct store_read *r = &a->read;
    if (hashes_reply_to_read(dt, p->rpc, a))
        return;
    struct msg_chunk_read_r m = {
        .version_epoch = r->version.epoch,
        .version_seq = r->version.seq,
        .chunk_length = r->length,
        .crcs = slice_of(a->read_crcs, (size_t)r->size / BLOCK_SIZE * CRC_SIZE)};
    struct net_slice part = {a->data, 0, a->data ? r->size : 0};
    bytes_clear(&dt->body);
    encode_chunk_read_r(&dt->body, &m);
    if (p->rpc->code == MSG_chunk_read || p->rpc->code == MSG_cold_read)
        metric_add(&dt->metrics.read_bytes, part.size);
    rpc_reply(p->rpc, MSG_chunk_read_r, bytes_slice(&dt->body), &part, part.size ? 1 : 0);
}

/* Describes this target's copy to the authority of a full restart. */
void reply_witness(struct pending *p, struct chunk_version version, const struct store_action *a)
{
    (void)version;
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
                                   .states = slice_of(a->states, count),
                                   .hole_count = a->hole_count};
    struct net_slice part = {a->data, 0, a->read.size};
    bytes_clear(&p->dt->body);
    encode_witness_read_r(&p->dt->body, &m);
    rpc_reply(p->rpc, MSG_witness_read_r, bytes_slice(&p->dt->body), &part, part.size ? 1 : 0);
}

void reply_inventory(struct pending *p, struct chunk_version version, const struct store_action *a)
{
    (void)version;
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
    bytes_clear(&p->dt->body);
    encode_resync_inventory_r(&p->dt->body, &m);
    rpc_reply(p->rpc, MSG_resync_inventory_r, bytes_slice(&p->dt->body), NULL, 0);
    free(rows);
}

void reply_crcs(struct pending *p, struct chunk_version version, const struct store_action *a)
{
    (void)version;
    const struct chain_done *d = &a->action.done;
    struct msg_resync_crcs_r m = {.version_epoch = d->version.epoch,
                                  .version_seq = d->version.seq,
                                  .length = a->read.length,
                                  .crcs = slice_of(d->crcs, (size_t)d->crc_count * CRC_SIZE)};
    previous_release_fill_crcs(&m);
    bytes_clear(&p->dt->body);
    encode_resync_crcs_r(&p->dt->body, &m);
    rpc_reply(p->rpc, MSG_resync_crcs_r, bytes_slice(&p->dt->body), NULL, 0);
}

void reply_write(struct pending *p, struct chunk_version version, const struct store_action *a)
{
    bool makes_room = p->dt->housekeeping.was_refused || p->dt->housekeeping.yields;
    (void)a;
    struct msg_chunk_write_r m = {.version_epoch = version.epoch,
                                  .version_seq = version.seq,
                                  .blocks = p->data_blocks,
                                  .reserved = p->reserved,
                                  .frees_space = makes_room || p->dt->heartbeat.frees_space};
    metric_add(&p->dt->metrics.write_bytes, p->payload_size);
    if (checks_delay_ack(p, &m))
        return;
    bytes_clear(&p->dt->body);
    encode_chunk_write_r(&p->dt->body, &m);
    rpc_reply(p->rpc, MSG_chunk_write_r, bytes_slice(&p->dt->body), NULL, 0);
}

void reply_empty(struct pending *p, struct chunk_version version, const struct store_action *a)
{
    (void)version;
    (void)a;
    struct msg_done_r m = {.is_strained = chain_is_strained(p->dt->driver.chain)};
    bytes_clear(&p->dt->body);
    encode_done_r(&p->dt->body, &m);
    rpc_reply(p->rpc, MSG_done_r, bytes_slice(&p->dt->body), NULL, 0);
}

/* Answers and frees the request. A refusal for lack of space is also noted for the next heartbeat,
 * where an export is given as 1 + its id, and 0 means none. There are two cases:
 *   - p->over_limit is set, usually because the export has reached its limit. The client gets that
 *     error. lacks_space stays unset, because the leader would purge the trash of other exports.
 *   - The disk is full. If the leader has said that it can free space (frees_space), or if
 *     trash/ yields, the client gets -ERR_BUSY, and tries again meanwhile (T9). */
void pending_reply(struct pending *take_pending, int status, struct chunk_version version,
                   const struct store_action *result)
{
    struct pending *p = take_pending;
    const char *detail = NULL;
    CHECK_OBJ(p, PENDING_MAGIC);
    if (status == -ERR_NO_SPACE && p->over_limit != 0) {
        status = p->over_limit;
        if (status == -ERR_NO_SPACE && p->export_id != 0)
            p->dt->heartbeat.limited_export = 1u + p->export_id;
    } else if (status == -ERR_NO_SPACE && p->rpc && p->rpc->code == MSG_chunk_write) {
        p->dt->heartbeat.lacks_space = true;
        if (!p->reserves)
            p->dt->heartbeat.refused_export = 1u + p->export_id;
        if (housekeeping_make_room(p->dt) || p->dt->heartbeat.frees_space) {
            status = -ERR_BUSY;
            detail = DETAIL_AWAITS_SPACE;
        }
    }
    if (p->rpc && status != 0)
        rpc_reply_error(p->rpc, status, detail, NULL);
    else if (p->rpc)
        p->reply(p, version, result);
    else if (!p->dt->closing) /* `arg` may be on the stack of a coroutine that has ended */
        p->done(p->arg, status, result);
    pending_free(p);
}
