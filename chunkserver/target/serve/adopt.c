/* CHAIN_WORK_STORE_ADOPT: the authority asks its witnesses for their copy of one chunk, and fetches
 * the best one if it is better than its own (docs/internals/authority.md). This file also keeps the
 * sample of missing chunks that heartbeats report to the leader. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { PIECE_BLOCKS = 256 };

struct adoption {
    struct driver_action action;
    struct work work;
    struct disk_target *dt;
    struct chunk_id id;
    struct wire_shardref shard;
    uint32_t witnesses[COPIES_MAX];
    unsigned asked;
    struct chain_copy own;
    bool is_unvouched; /* our disk went back, and no witness has vouched for `own` yet */
    uint32_t winner;   /* 0 = our own copy is the best so far */
    struct store_copy best;
    struct block_map reserved; /* at the winner */
    struct store_import *import;
    /* The piece that has come. */
    struct store_blocks blocks;
    struct buf *data;
    uint32_t crcs[PIECE_BLOCKS];
    uint8_t states[PIECE_BLOCKS];
};

/* ---- what the leader is told ---- */

void lacking_note(struct disk_target *dt, uint32_t target, const struct chunk_id *id)
{
    struct lacking *l = &dt->lacking;
    if (l->count < LACKING_MAX)
        l->rows[l->count++] = (struct rec_chunk_lacking){.target = target, .id = *id};
}

/* A resync flushes its copies at its end. So an unclean stop before that may leave one without a
 * header, however old the chunk is. That is no fault of the disk. */
void lacking_note_own(struct disk_target *dt, const struct chain_work *w, bool is_suspect)
{
    const struct shard *s = shard_table_shard(&dt->table, w->layout, w->shard);
    if (!is_suspect || (s && shard_has_in_sync(s, w->layout, dt->target)))
        lacking_note(dt, dt->target, &w->chunk);
}

void lacking_told(struct disk_target *dt, uint64_t end)
{
    struct lacking *l = &dt->lacking;
    if (end <= l->first)
        return;
    uint32_t count = (uint32_t)(end - l->first);
    CHECK(count <= l->count);
    l->count -= count;
    l->first = end;
    memmove(l->rows, l->rows + count, l->count * sizeof *l->rows);
}

/* ---- at a witness ---- */

/* A copy in another shard counts as absent. */
int adopt_export(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    struct store_copy copy;
    a->data = buf_create(w->length);
    a->read_crcs = xmalloc((w->length / BLOCK_SIZE + 1) * sizeof *a->read_crcs);
    a->states = xmalloc(w->length / BLOCK_SIZE + 1);
    struct store_blocks blocks = {w->offset / BLOCK_SIZE, w->length / BLOCK_SIZE, a->data->data,
                                  a->read_crcs, a->states};
    int status = store_export(a->dt->store, &w->chunk, &blocks, &copy);
    if (status == 0 && copy.layout == w->layout && copy.shard == w->shard) {
        a->copy = copy;
        a->read.size = blocks.count * BLOCK_SIZE;
    }
    if (status == 0 && store_reserved(a->dt->store, &w->chunk, NULL)) {
        a->reserved = xcalloc(1, sizeof *a->reserved);
        (void)store_reserved(a->dt->store, &w->chunk, a->reserved);
    }
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* ---- on a worker ---- */

static struct chain_copy copy_of(const struct store_copy *copy)
{
    return (struct chain_copy){.exists = true,
                               .suspect = copy->suspect,
                               .damaged = copy->damaged,
                               .lost = copy->has_lost,
                               .version = copy->version};
}

/* The file is opened: the index alone would not know that it is gone. */
static int look(struct adoption *a, struct chain_copy *ret_copy)
{
    struct store_copy copy;
    int status = store_export(a->dt->store, &a->id, &(struct store_blocks){0}, &copy);
    bool exists = status == 0 && copy.layout == a->shard.layout && copy.shard == a->shard.shard;
    *ret_copy = exists ? copy_of(&copy) : (struct chain_copy){0};
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

static void set_loaded(struct adoption *a, const struct chain_copy *copy)
{
    struct chain_done *done = &a->action.done;
    done->exists = copy->exists;
    done->damaged = copy->damaged;
    done->lost = copy->lost;
    done->version = copy->version;
    /* Another witness may have what was bad at the winner: resolving asks them all (H7). */
    done->suspect = copy->suspect || (a->winner && copy->lost);
}

static bool is_last_piece(const struct adoption *a)
{
    return (uint64_t)(a->blocks.first + a->blocks.count) * BLOCK_SIZE >= a->best.length;
}

static int put_piece(struct adoption *a)
{
    struct store *store = a->dt->store;
    struct chain_copy now;
    int status = a->import ? 0 : store_import_begin(store, &a->id, &a->best, &a->import);
    if (status == 0)
        status = store_import_put(a->import, &a->blocks);
    if (status != 0 || !is_last_piece(a))
        return status;
    status = store_import_end(a->import);
    a->import = NULL;
    if (status == 0 && !block_map_is_empty(&a->reserved)) /* best effort: the copy matters more */
        (void)store_reserve(store, &a->id, &a->reserved);
    if (status == 0)
        status = look(a, &now);
    if (status == 0)
        set_loaded(a, &now);
    return status;
}

static void look_run(struct work *work)
{
    struct adoption *a = CONTAINER_OF(work, struct adoption, work);
    work->status = look(a, &a->own);
}

static void put_run(struct work *work)
{
    work->status = put_piece(CONTAINER_OF(work, struct adoption, work));
}

/* Drops a copy that no witness vouches for: the chunk was deleted, or the witnesses have lost it.
 * An error is better than old bytes (H3). */
static void drop_run(struct work *work)
{
    struct adoption *a = CONTAINER_OF(work, struct adoption, work);
    work->status = store_delete(a->dt->store, &a->id, true);
}

static void abort_run(struct work *work)
{
    struct adoption *a = CONTAINER_OF(work, struct adoption, work);
    store_import_abort(a->import);
    a->import = NULL;
}

/* ---- on the loop ---- */

static void adoption_free(struct driver_action *take_action)
{
    struct adoption *a = CONTAINER_OF(take_action, struct adoption, action);
    store_import_drop(a->import);
    buf_unref(a->data);
    free(a);
}

static void tell(struct adoption *a, int status)
{
    char chunk[CHUNK_ID_TEXT_SIZE];
    struct chain_copy theirs = copy_of(&a->best);
    chunk_id_format(&a->id, chunk);
    if (status == -ERR_NO_SPACE)
        log_error("chunk.not_adopted",
                  "chunk=%s from=%u: this disk has no space for the better copy, and the shard "
                  "waits for that; free some space on it",
                  chunk, a->winner);
    if (status != 0)
        return;
    log_info("chunk.adopted", "chunk=%s shard=%u-%x from=%u version=%llu/%llu had=%llu/%llu", chunk,
             a->shard.layout, a->shard.shard, a->winner, (unsigned long long)theirs.version.epoch,
             (unsigned long long)theirs.version.seq, (unsigned long long)a->own.version.epoch,
             (unsigned long long)a->own.version.seq);
    if (chain_copy_is_lacking(&theirs, &a->own))
        lacking_note(a->dt, a->dt->target, &a->id);
}

static void abort_done(struct work *work)
{
    struct adoption *a = CONTAINER_OF(work, struct adoption, work);
    driver_done(a->dt, &a->action);
}

static void end(struct adoption *a, int status)
{
    if (!a->dt->closing)
        store_status_note(a->dt, status);
    if (!a->dt->closing && a->winner)
        tell(a, status);
    a->action.done.status = status;
    a->work = (struct work){.run = abort_run, .done = abort_done};
    if (!a->import || a->dt->closing || work_submit(a->dt->pool, &a->work) != 0)
        driver_done(a->dt, &a->action);
}

static void drop_done(struct work *work)
{
    end(CONTAINER_OF(work, struct adoption, work), work->status);
}

static void submit(struct adoption *a, void (*run)(struct work *), void (*done)(struct work *))
{
    a->work = (struct work){.run = run, .done = done};
    if (work_submit_ordered(a->dt->pool, chunk_strand(&a->id), &a->work) != 0)
        end(a, -ERR_BUSY);
}

static void ask(struct adoption *a, uint32_t target, uint32_t block_count, rpc_reply_fn *fn)
{
    struct disk_target *dt = a->dt;
    struct msg_witness_read m = {.id = a->id,
                                 .shard = a->shard,
                                 .sender = dt->target,
                                 .offset = a->blocks.first * BLOCK_SIZE,
                                 .length = block_count * BLOCK_SIZE};
    bytes_clear(&dt->body);
    encode_witness_read(&dt->body, &m);
    uint32_t left = a->best.length - m.offset;
    struct rpc_call_options options = {.code = MSG_witness_read,
                                       .bulk_bytes = m.length < left ? m.length : left};
    if (!peers_call_with(dt, target, options, fn, a))
        end(a, -ERR_UNREACHABLE);
}

static int read_answer(const struct adoption *a, const struct rpc_reply *reply,
                       struct msg_witness_read_r *ret_m, struct store_copy *ret_copy)
{
    if (a->dt->closing || reply->status != 0)
        return a->dt->closing ? -ERR_CLOSED : reply->status;
    if (reply->code != MSG_witness_read_r || decode_witness_read_r(reply->body, ret_m) != 0)
        return -ERR_PROTOCOL;
    *ret_copy = (struct store_copy){.version = {ret_m->version_epoch, ret_m->version_seq},
                                    .length = ret_m->chunk_length,
                                    .shard = a->shard.shard,
                                    .layout = a->shard.layout,
                                    .damaged = ret_m->damaged != 0,
                                    .suspect = ret_m->suspect != 0,
                                    .has_lost = ret_m->has_lost != 0};
    return 0;
}

static int take_piece(struct adoption *a, struct rpc_reply *reply)
{
    struct msg_witness_read_r m;
    struct store_copy copy;
    int status = read_answer(a, reply, &m, &copy);
    if (status != 0)
        return status;
    if (chunk_version_compare(&copy.version, &a->best.version) != 0 ||
        copy.length != a->best.length || copy.damaged)
        return -ERR_BUSY; /* deleted meanwhile */
    size_t count = m.states.size;
    if (count > PIECE_BLOCKS || m.crcs.size != count * sizeof *a->crcs ||
        reply->payload_size != count * BLOCK_SIZE || (count == 0 && copy.length > 0))
        return -ERR_PROTOCOL;
    if (m.reserved.size == sizeof a->reserved)
        memcpy(&a->reserved, m.reserved.data, sizeof a->reserved);
    if (count > 0) {
        memcpy(a->crcs, m.crcs.data, m.crcs.size);
        memcpy(a->states, m.states.data, count);
        a->data = reply->payload;
        reply->payload = NULL;
        a->blocks.data = a->data->data;
    }
    a->blocks.count = (uint32_t)count;
    return 0;
}

static void put_done(struct work *work);

static void on_piece(void *arg, struct rpc_reply *reply)
{
    struct adoption *a = arg;
    int status = take_piece(a, reply);
    if (status == 0)
        submit(a, put_run, put_done);
    else
        end(a, status);
}

static void put_done(struct work *work)
{
    struct adoption *a = CONTAINER_OF(work, struct adoption, work);
    buf_unref(a->data);
    a->data = NULL;
    if (a->dt->closing || work->status != 0 || is_last_piece(a)) {
        end(a, a->dt->closing ? -ERR_CLOSED : work->status);
        return;
    }
    a->blocks.first += a->blocks.count;
    ask(a, a->winner, PIECE_BLOCKS, on_piece);
}

static void ask_next(struct adoption *a);

static void on_version(void *arg, struct rpc_reply *reply)
{
    struct adoption *a = arg;
    struct msg_witness_read_r m;
    struct store_copy copy;
    int status = read_answer(a, reply, &m, &copy);
    if (status != 0) {
        end(a, status);
        return;
    }
    struct chain_copy theirs = copy_of(&copy), best = a->winner ? copy_of(&a->best) : a->own;
    if (chain_copy_is_better(&theirs, &best)) {
        a->winner = a->witnesses[a->asked];
        a->best = copy;
    }
    a->is_unvouched = a->is_unvouched && !chain_copy_is_vouched(&theirs, &a->own);
    a->asked++;
    ask_next(a);
}

static void ask_next(struct adoption *a)
{
    if (a->asked < COPIES_MAX && a->witnesses[a->asked] != 0) {
        ask(a, a->witnesses[a->asked], 0, on_version);
    } else if (a->winner) {
        ask(a, a->winner, PIECE_BLOCKS, on_piece);
    } else if (a->is_unvouched && a->own.exists) {
        submit(a, drop_run, drop_done);
    } else {
        set_loaded(a, &a->own);
        end(a, 0);
    }
}

static void look_done(struct work *work)
{
    struct adoption *a = CONTAINER_OF(work, struct adoption, work);
    if (a->dt->closing || work->status != 0)
        end(a, a->dt->closing ? -ERR_CLOSED : work->status);
    else
        ask_next(a);
}

void adopt_start(struct disk_target *dt, const struct chain_work *item)
{
    struct adoption *a = xcalloc(1, sizeof *a);
    list_init(&a->action.node);
    a->action.done.id = item->id;
    a->action.release = adoption_free;
    a->dt = dt;
    a->is_unvouched = item->went_back;
    a->id = item->chunk;
    a->shard = (struct wire_shardref){item->layout, item->shard, item->epoch};
    a->blocks = (struct store_blocks){.crcs = a->crcs, .states = a->states};
    memcpy(a->witnesses, item->witnesses, sizeof a->witnesses);
    submit(a, look_run, look_done);
}
