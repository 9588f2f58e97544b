/* Schedules *store actions*, and reports their end; store_work.c says what each does. A store
 * action is a disk operation that the *core*, the replication state machine in chunkserver/chain,
 * has asked for. It runs at once if memory has its answer, and otherwise on a worker. Resync work
 * has its own pool of workers (dt->behind), so that clients never queue behind it. Either way
 * action_end then logs any fault, and tells the core.
 *
 * The core never has two changes of one chunk under way. But a repair works beside the core. So
 * changes and the steps of a repair are submitted in the chunk's *strand*: a key, of whose works
 * the pool runs one at a time, in order. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

uint64_t chunk_strand(const struct chunk_id *id)
{
    uint64_t h = id->inode * 0x9e3779b97f4a7c15ull + id->index;
    return (h ^ h >> 29) * 0xbf58476d1ce4e5b9ull + id->generation;
}

/* False for the kinds in that range which call a peer first; other files handle those. */
bool store_action_is_ours(enum chain_work_kind kind)
{
    return kind >= CHAIN_WORK_STORE_WRITE && kind <= CHAIN_WORK_RESYNC_COPY &&
           kind != CHAIN_WORK_STORE_RESOLVE && kind != CHAIN_WORK_STORE_REPAIR &&
           kind != CHAIN_WORK_STORE_ADOPT && kind != CHAIN_WORK_RESYNC_COMPARE &&
           kind != CHAIN_WORK_FORWARD && kind != CHAIN_WORK_RESYNC_INVENTORY &&
           kind != CHAIN_WORK_RESYNC_CRCS;
}

static void action_free(struct driver_action *take_action)
{
    struct store_action *a = CONTAINER_OF(take_action, struct store_action, action);
    buf_unref(a->item.payload);
    buf_unref(a->data);
    free(a->crcs);
    free(a->read_crcs);
    free(a->entries);
    free(a->states);
    free(a->reserved);
    free(a);
}

/* Logs a copy whose file or header is gone, and notes it for the leader. The core meets such a copy
 * again and again until it is rebuilt, so a repeat in the same epoch is skipped. */
static void log_damaged(struct disk_target *dt, const struct store_action *a)
{
    const struct chain_work *w = &a->item;
    char chunk[CHUNK_ID_TEXT_SIZE];
    if (dt->damaged_epoch == w->epoch && chunk_id_equal(&dt->damaged, &w->chunk))
        return;
    dt->damaged_epoch = w->epoch;
    dt->damaged = w->chunk;
    lacking_note_own(dt, w, a->was_suspect || a->action.done.suspect);
    chunk_id_format(&w->chunk, chunk);
    log_warn("chunk.damaged",
             "chunk=%s shard=%u-%x: the chunk file or its header is missing on this disk", chunk,
             w->layout, w->shard);
}

static bool changes_chunk(enum chain_work_kind kind)
{
    return kind == CHAIN_WORK_STORE_WRITE || kind == CHAIN_WORK_STORE_TRUNCATE ||
           kind == CHAIN_WORK_STORE_ZERO || kind == CHAIN_WORK_STORE_DELETE;
}

/* True for a failed change or sync that needs a log line. A full or failed disk has its own. */
static bool is_odd_failure(enum chain_work_kind kind, int status)
{
    return (changes_chunk(kind) || kind == CHAIN_WORK_STORE_SYNC) && status != 0 &&
           status != -ERR_NO_SPACE && status != -ERR_TARGET_FAILED;
}

static void log_fault(struct disk_target *dt, const struct store_action *a, int status)
{
    char chunk[CHUNK_ID_TEXT_SIZE];
    chunk_id_format(&a->item.chunk, chunk);
    if (a->action.done.damaged || a->was_damaged)
        log_damaged(dt, a);
    else if (a->put_away)
        log_warn(
            "chunk.put_away",
            "chunk=%s shard=%u-%x: another copy of the lost data is preserved in trash/ as kept.*",
            chunk, a->item.layout, a->item.shard);
    else if (status == -ERR_STALE_HANDLE)
        log_warn("chunk.refused",
                 "chunk=%s shard=%u-%x: a chunk of another shard table has the same ID", chunk,
                 a->item.layout, a->item.shard);
    else if (status == -ERR_CORRUPT && a->item.kind != CHAIN_WORK_RESYNC_COPY && !a->item.verify)
        log_warn("chunk.corrupt", "chunk=%s block=%u suspect=%d header=%d", chunk, a->fault.block,
                 a->fault.suspect, a->fault.header);
    else if (is_odd_failure(a->item.kind, status))
        log_warn("chunk.not_stored", "chunk=%s shard=%u-%x error=%s", chunk, a->item.layout,
                 a->item.shard, err_name(status));
}

/* A change has failed because it covers part of a bad block. The only in-sync member starts a
 * repair, so that the retry meets a good or a lost block. Any other member reports itself and is
 * resynced: its peers may have the change already, and so no longer have the missing block. */
static void repair_blocking_block(struct disk_target *dt, const struct store_action *a, int status)
{
    const struct chain_work *w = &a->item;
    struct wire_shardref shard = {w->layout, w->shard, w->epoch};
    if (status != -ERR_CORRUPT || !changes_chunk(w->kind) || a->fault.header)
        return;
    struct chain_view chain = shard_table_chain(&dt->table, w->layout, w->shard);
    if (chain.insync_count == 1 && chain.member[0] == dt->target)
        repair_block(dt, &w->chunk, &shard, a->fault.block);
}

static void action_end(struct store_action *a, int status)
{
    struct disk_target *dt = a->dt;
    a->action.done.status = status;
    store_status_note(dt, status);
    if (dt->closing) {
        action_free(&a->action);
        return;
    }
    if (a->item.kind == CHAIN_WORK_STORE_READ && status != 0)
        a->action.done.damaged = a->fault.header;
    if (a->lacks_space)
        dt->heartbeat.lacks_space = true;
    if (a->lacks_space || status == -ERR_NO_SPACE)
        (void)housekeeping_make_room(dt);
    if (a->item.kind == CHAIN_WORK_STORE_DELETE && a->item.absent)
        atomic_store(&dt->housekeeping.has_copies, true);
    housekeeping_sync_if_urgent(dt);
    log_fault(dt, a, status);
    repair_blocking_block(dt, a, status);
    /* The blocks of a resync are now read. That action ends only when the receiver has replied. */
    if (a->item.kind == CHAIN_WORK_RESYNC_COPY && status == 0)
        peers_send_blocks(a);
    else
        driver_done(dt, &a->action);
}

/* Work of a resync, at its source and at its target. The core lets none of it run beside a change
 * of the same chunk, so the two pools need no common order. */
static bool is_resync_work(enum chain_work_kind kind)
{
    return kind == CHAIN_WORK_RESYNC_COPY || kind == CHAIN_WORK_STORE_LIST ||
           kind == CHAIN_WORK_STORE_CRCS || kind == CHAIN_WORK_STORE_RESYNC_WRITE ||
           kind == CHAIN_WORK_STORE_RESYNC_FINISH || kind == CHAIN_WORK_STORE_SYNC_SHARD;
}

static void on_worker(struct work *work)
{
    struct store_action *a = CONTAINER_OF(work, struct store_action, work);
    uint64_t began_us = loop_now_us();
    work->status = store_work_run(a);
    if (!is_resync_work(a->item.kind))
        housekeeping_worked(a->dt, began_us);
    if (work->status == 0 && changes_chunk(a->item.kind))
        a->action.done.blocks = store_placed_blocks(a->dt->store, &a->item.chunk);
}

static void on_loop(struct work *work)
{
    action_end(CONTAINER_OF(work, struct store_action, work), work->status);
}

/* Copies or references all that a worker needs, because `item` is only borrowed, and a worker must
 * not read the shard table. `verify` marks a read for a peer's repair. */
struct store_action *store_action_create(struct disk_target *dt, const struct chain_work *item)
{
    struct store_action *a = xcalloc(1, sizeof *a);
    list_init(&a->action.node);
    a->dt = dt;
    a->item = *item;
    a->shard_count = dt->table.shard_count;
    const struct shard *s =
        item->verify ? shard_table_shard(&dt->table, item->layout, item->shard) : NULL;
    a->forgot_epoch = s ? s->forgot_epoch : 0;
    a->item.payload = item->payload ? buf_ref(item->payload) : NULL;
    a->item.crcs = (struct slice){0};
    a->crc_count = (uint32_t)(item->crcs.size / sizeof *a->crcs);
    if (a->crc_count) {
        a->crcs = xmalloc(a->crc_count * sizeof *a->crcs);
        memcpy(a->crcs, item->crcs.data, a->crc_count * sizeof *a->crcs);
    }
    if (item->kind == CHAIN_WORK_STORE_WRITE && item->payload)
        a->checked = map_get(&dt->driver.checked, (uint64_t)(uintptr_t)item->payload) != NULL;
    a->action.done.id = item->id;
    a->action.keep = item->keep;
    a->action.release = action_free;
    a->work = (struct work){.run = on_worker, .done = on_loop};
    late_flush_arrange(a);
    return a;
}

static int submit(struct disk_target *dt, struct store_action *a)
{
    const struct chain_work *item = &a->item;
    if (is_resync_work(item->kind))
        return work_submit(dt->behind, &a->work);
    return changes_chunk(item->kind)
               ? work_submit_ordered(dt->pool, chunk_strand(&item->chunk), &a->work)
               : work_submit(dt->pool, &a->work);
}

void store_action_start(struct disk_target *dt, const struct chain_work *item)
{
    struct store_action *a = store_action_create(dt, item);
    bool is_short = item->length <= NOWAIT_SIZE_MAX || item->crcs_only;
    if (item->kind == CHAIN_WORK_STORE_READ && !item->verify && is_short) {
        int status = store_work_try_read(a);
        if (status != -ERR_BUSY) {
            action_end(a, status);
            return;
        }
    }
    /* A load looks the chunk up in the index. If a resync has just listed it, the entry is probably
     * in memory, and a worker would take ten times as long. A chunk that the store knows to be
     * absent needs no lookup. */
    if (item->kind == CHAIN_WORK_STORE_LOAD && item->listed)
        action_end(a, store_work_run(a));
    else if (item->kind == CHAIN_WORK_STORE_LOAD && store_is_new(dt->store, &item->chunk))
        action_end(a, 0);
    else if (submit(dt, a) != 0)
        action_end(a, -ERR_BUSY);
}
