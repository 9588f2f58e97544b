/* Copies a chunk. The target reads its copy through the core, piece by piece. It writes each piece
 * to the head of the new chain as a client would. Then it syncs the new chunk, and seals it. */
#include "chunkserver/target/copy/copier.h"

#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "common/base/banned.h"

enum {
    PIECE_SIZE = COPIER_PIECE_SIZE,
    RETRY_MS_MIN = 5, /* enough to fetch a table; each retry doubles it */
    RETRY_MS_MAX = 200,
    PATIENCE_MS = 30000,     /* a dead head is replaced within a lease or two */
    READ_PATIENCE_MS = 5000, /* then another member is asked */
};

/* READ and WRITE alternate until all is copied. LENGTH extends a chunk that ends in a hole. Lost
 * blocks are holes until LOSE marks them. The copy is a draft until SEAL, a synced write without
 * bytes (F7). That cannot be part of SYNC: a flush may write the header before the blocks. */
enum step { COPY_READ, COPY_WRITE, COPY_LENGTH, COPY_LOSE, COPY_SYNC, COPY_SEAL, COPY_ENDED };

struct copier {
    struct disk_target *dt;
    struct copier_order ask;
    enum step step;
    struct loop_timer timer;   /* for the start, a retry or the end; never runs while it is busy */
    bool is_busy;              /* a read, a work, a repair or a call is under way */
    bool is_throttled;         /* it waits for copier_resume */
    int status;                /* of its end; a cancel sets it earlier */
    uint64_t bytes;            /* written to the new chunk */
    uint64_t retry_ms;         /* the pause before the next retry */
    uint64_t deadline_ms;      /* when the retries of this step end; 0 = it has not failed */
    uint32_t at;               /* the offset of the current piece; all before it is copied */
    bool exists;               /* the new chain has acknowledged a write */
    uint64_t epoch;            /* of the new shard, at that first write */
    uint32_t hole_end;         /* the length to set if the chunk ends in a hole; else 0 */
    uint64_t sent_epoch;       /* of the write under way */
    uint64_t op;               /* the operation id of the current change; a retry keeps it */
    struct block_map reserved; /* the reserved blocks of the old chunk */
    bool has_reserved;         /* the new chain was asked to reserve them, too */
    /* with keeps_damage */
    struct block_map lost; /* blocks that are still to be marked in the new chunk */
    bool is_short;         /* the old chunk is missing here, or has lost its end */
    uint32_t own_length;   /* its length at the last read */
    unsigned asked_count;  /* members that have no more of it, */
    uint64_t asked_epoch;  /* in this epoch of the old shard */
    /* the current piece */
    uint32_t size;
    struct buf *data;
    uint32_t *crcs;            /* as stored; then those of the new chunk. 0 for a hole */
    uint32_t run_at, run_size; /* the current write: bytes of the piece between two holes */
    uint32_t bad_block, lost_count, paid;
    bool is_last;
    struct work work;
};

static void drop_piece(struct copier *c)
{
    buf_unref(c->data);
    free(c->crcs);
    c->data = NULL;
    c->crcs = NULL;
}

/* Ends the copy with `status`. Safe inside a step of the core: the timer tells the owner. */
static void end(struct copier *c, int status)
{
    c->step = COPY_ENDED;
    c->status = status;
    loop_timer_start_ms(&c->timer, 0);
}

/* Each callback calls this first. False: the copy was cancelled, or the target is closing. */
static bool is_back(struct copier *c)
{
    c->is_busy = false;
    if (c->status != 0 && !c->dt->closing)
        end(c, c->status);
    return c->status == 0 && !c->dt->closing;
}

/* Schedules a retry of the current step, or ends the copy if the step has failed for too long. */
static void again(struct copier *c, int status)
{
    uint64_t now = loop_now_ms();
    if (c->deadline_ms == 0)
        c->deadline_ms = now + (c->step == COPY_READ ? READ_PATIENCE_MS : PATIENCE_MS);
    if (now >= c->deadline_ms)
        end(c, status);
    else
        loop_timer_start_ms(&c->timer, c->retry_ms);
    c->retry_ms = 2 * c->retry_ms < RETRY_MS_MAX ? 2 * c->retry_ms : RETRY_MS_MAX;
}

static void next_step(struct copier *c, enum step step)
{
    c->step = step;
    c->deadline_ms = 0;
    c->retry_ms = RETRY_MS_MIN;
}

static void go_on(struct copier *c);
static void next_run(struct copier *c);

static bool is_cold(const struct copier *c)
{
    return c->ask.cold.layout != 0;
}

static struct wire_shardref old_shard(const struct copier *c)
{
    return table_shard_of_chunk(c->dt, &c->ask.id, is_cold(c) ? c->ask.cold.layout : c->ask.layout);
}

static struct wire_shardref new_shard(const struct copier *c)
{
    return table_shard_of_chunk(c->dt, &c->ask.new_id, c->ask.new_layout);
}

static uint32_t block_end(uint32_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

/* ---- losses (F6). The old chunk may be deleted next, so a loss that is copied is final ---- */

static bool are_all_present(const struct copier *c)
{
    return table_lacks_no_source(c->dt, old_shard(c));
}

/* A repair has asked all targets for the piece's lost blocks. The mark alone proves too little: it
 * covers a group of blocks, and a peer may have returned since. */
static void on_repaired(void *arg, int status, uint32_t repaired, uint32_t lost)
{
    struct copier *c = arg;
    if (!is_back(c))
        return;
    if ((status != 0 && status != -ERR_CORRUPT) || (lost > 0 && !are_all_present(c))) {
        end(c, -ERR_UNAVAILABLE);
    } else if (repaired > 0 || lost != c->lost_count) {
        drop_piece(c);
        again(c, -ERR_CORRUPT);
    } else {
        next_run(c);
    }
}

static void on_member_length(void *arg, struct rpc_reply *reply)
{
    struct copier *c = arg;
    struct msg_chunk_read_r m = {0};
    if (!is_back(c))
        return;
    int status = reply->status == 0 ? decode_chunk_read_r(reply->body, &m) : reply->status;
    if (status != 0 && status != -ERR_LOST_CHUNK) {
        end(c, -ERR_UNAVAILABLE);
    } else if (m.chunk_length > c->own_length) {
        end(c, -ERR_LOST_CHUNK);
    } else {
        c->asked_count++;
        go_on(c);
    }
}

/* True if no member has more than this short copy. Else it asks the next one, or ends the copy. A
 * member with a longer copy may have failed the client for a single block. */
static bool prove_longest(struct copier *c)
{
    struct wire_shardref shard = old_shard(c);
    struct chain_view chain = shard_table_chain(&c->dt->table, shard.layout, shard.shard);
    if (c->asked_epoch != shard.epoch)
        c->asked_count = 0;
    c->asked_epoch = shard.epoch;
    if (c->asked_count < chain.member_count && chain.member[c->asked_count] == c->dt->target)
        c->asked_count++;
    if (are_all_present(c)) {
        if (c->asked_count == chain.member_count)
            return true;
        c->is_busy = peers_repair_read(c->dt, chain.member[c->asked_count], &c->ask.id, &shard, 0,
                                       0, on_member_length, c);
    }
    if (!c->is_busy)
        end(c, -ERR_UNAVAILABLE);
    return false;
}

/* Takes the first run out of `lost`, if any. run_at then counts from the chunk's start. */
static bool take_lost_run(struct copier *c)
{
    uint32_t first, behind;
    if (!block_map_next_run(&c->lost, 0, &first, &behind))
        return false;
    block_map_set(&c->lost, first, behind, false);
    c->run_at = first * BLOCK_SIZE;
    c->run_size = (behind - first) * BLOCK_SIZE;
    return true;
}

/* ---- reading ---- */

/* On a worker: a block has failed its check. Returns 0 if the new chunk is to lose it, too. */
static int note_bad_block(struct copier *c, uint32_t block)
{
    bool is_lost = is_cold(c); /* its read has asked all parts */
    c->bad_block = block;
    int status = is_lost ? 0 : store_lost_block(c->dt->store, &c->ask.id, block, &is_lost);
    if (status != 0)
        return status;
    if (!is_lost || !c->ask.keeps_damage)
        return is_lost ? -ERR_LOST_CHUNK : -ERR_CORRUPT;
    block_map_set(&c->lost, block, block + 1, true);
    c->lost_count++;
    return 0;
}

/* On a worker: verifies the piece against its stored CRCs, and replaces them with those of the new
 * chunk. A block's CRC depends on the chunk's id. Also reads the chunk's reserved blocks. */
static void check_run(struct work *work)
{
    struct copier *c = CONTAINER_OF(work, struct copier, work);
    const struct chunk_id id = c->ask.new_id;
    uint32_t first = c->at / BLOCK_SIZE;
    (void)store_reserved(c->dt->store, &c->ask.id, &c->reserved);
    work->status = 0;
    c->lost_count = 0;
    block_map_set(&c->lost, first, CHUNK_BLOCK_COUNT, false); /* of an earlier read */
    for (uint32_t i = 0; work->status == 0 && i * BLOCK_SIZE < c->size; i++) {
        uint8_t *block = c->data->data + (size_t)i * BLOCK_SIZE;
        uint32_t left = c->size - i * BLOCK_SIZE;
        if (c->crcs[i] == 0)
            continue;
        if (chunk_block_crc(&c->ask.id, first + i, block) != c->crcs[i]) {
            work->status = note_bad_block(c, first + i);
            c->crcs[i] = 0;
            continue;
        }
        c->crcs[i] =
            chunk_block_crc_padded(&id, first + i, block, left < BLOCK_SIZE ? left : BLOCK_SIZE);
    }
}

static void piece_done(struct copier *c)
{
    if (c->ask.bucket)
        bucket_take(c->ask.bucket, -(int64_t)c->paid);
    c->paid = 0;
    if (c->size > 0) /* not a bare write */
        c->hole_end = c->crcs[(c->size - 1) / BLOCK_SIZE] == 0 ? c->at + c->size : 0;
    c->at = c->is_last ? c->ask.length : c->at + PIECE_SIZE;
    drop_piece(c);
    next_step(c, COPY_READ);
    go_on(c);
}

/* Writes the next run of data blocks, or ends the piece. Skips holes (CRC 0), so they stay
 * holes. */
static void next_run(struct copier *c)
{
    uint32_t at = c->run_at + c->run_size;
    while (at < c->size && c->crcs[at / BLOCK_SIZE] == 0)
        at += BLOCK_SIZE;
    if (at >= c->size) {
        piece_done(c);
        return;
    }
    uint32_t behind = at;
    while (behind < c->size && c->crcs[behind / BLOCK_SIZE] != 0)
        behind += BLOCK_SIZE;
    c->paid -= behind - at;
    c->run_at = at;
    c->run_size = (behind < c->size ? behind : c->size) - at;
    c->op = ++c->dt->copying->last_op;
    next_step(c, COPY_WRITE);
    go_on(c);
}

static void check_done(struct work *work)
{
    struct copier *c = CONTAINER_OF(work, struct copier, work);
    if (!is_back(c))
        return;
    struct wire_shardref shard = old_shard(c);
    c->run_at = c->run_size = 0;
    if (is_cold(c) && (work->status != 0 || (c->lost_count > 0 && !are_all_present(c)))) {
        end(c, work->status != 0 ? work->status : -ERR_UNAVAILABLE);
    } else if (work->status != 0) {
        repair_block(c->dt, &c->ask.id, &shard, c->bad_block);
        end(c, work->status);
    } else if (c->lost_count > 0 && !is_cold(c)) {
        c->is_busy = true;
        repair_range(c->dt, &c->ask.id, &shard, c->at, block_end(c->size), REPAIR_FROM_ALL,
                     on_repaired, c);
    } else {
        next_run(c);
    }
}

/* True if a retry here is useless. The next try may choose another member. */
static bool is_final_read(int status)
{
    return err_retry(status) == RETRY_NEVER || status == -ERR_LOST_CHUNK ||
           status == -ERR_CORRUPT || status == -ERR_NOT_SYNCED || status == -ERR_TARGET_FAILED;
}

static void read_failed(struct copier *c, int status, const struct store_action *result)
{
    bool keeps = status == -ERR_LOST_CHUNK && c->ask.keeps_damage && result;
    if (keeps && result->fault.header) {
        end(c, -ERR_CORRUPT); /* only its file is gone: the core restores it, or gives it up */
    } else if (keeps && c->own_length == 0) {
        c->is_short = true;
        c->at = c->ask.length;
        loop_timer_start_ms(&c->timer, 0);
    } else if (is_final_read(status)) {
        end(c, status);
    } else {
        again(c, status);
    }
}

static void on_read(void *arg, int status, const struct store_action *result)
{
    struct copier *c = arg;
    if (!is_back(c))
        return;
    if (status != 0 && !(is_cold(c) && result && c->ask.keeps_damage)) {
        read_failed(c, status, result);
        return;
    }
    c->own_length = result->read.length;
    c->is_short = c->own_length < c->ask.known_length && !is_cold(c); /* or it had stayed warm */
    if (c->is_short && !c->ask.keeps_damage) {
        end(c, -ERR_LOST_CHUNK);
        return;
    }
    /* The new chunk must be exactly as long as the old one. If that has lost its end, a longer copy
     * would turn the loss into zeros (D8). */
    uint32_t length = result->read.length < c->ask.length ? result->read.length : c->ask.length;
    uint32_t left = length > c->at ? length - c->at : 0, got = result->read.size;
    c->is_last = got < PIECE_SIZE || left <= PIECE_SIZE;
    c->size = got < left ? got : left;
    c->data = result->data ? buf_ref(result->data) : NULL;
    c->crcs = xmalloc(got / BLOCK_SIZE * sizeof *c->crcs + 1);
    memcpy(c->crcs, result->read_crcs, got / BLOCK_SIZE * sizeof *c->crcs);
    c->work = (struct work){.run = check_run, .done = check_done};
    if (work_submit(c->dt->pool, &c->work) == 0) {
        c->is_busy = true;
        return;
    }
    drop_piece(c);
    again(c, -ERR_BUSY);
}

static void read_piece(struct copier *c)
{
    uint32_t left = c->ask.length - c->at;
    uint32_t size = left < PIECE_SIZE ? block_end(left) : PIECE_SIZE;
    struct msg_chunk_read m = {
        .id = c->ask.id, .shard = old_shard(c), .offset = c->at, .length = size};
    c->is_busy = true;
    c->paid = size; /* piece_done refunds the bytes that were not written */
    if (c->ask.bucket)
        bucket_take(c->ask.bucket, size);
    if (is_cold(c))
        cold_read_start(c->dt,
                        &(struct msg_cold_read){
                            .id = m.id, .cold = c->ask.cold, .offset = m.offset, .length = size},
                        c->ask.keeps_damage ? COLD_ALL_DISKS : COLD_MEMBERS, on_read, c);
    else
        pending_read(c->dt, &m, on_read, c);
}

/* ---- writing ---- */

static uint64_t session_of(const struct copier *c)
{
    return (c->step == COPY_SEAL ? ALLOWLIST_SERVERS : ALLOWLIST_DRAFTS) | c->dt->target;
}

/* D12, F1: a change without a reply may still be on its way. If a retry completed the copy, that
 * change could land on a client's writes: the head remembers only the last operation ids. */
static void write_failed(struct copier *c, int status, bool is_remote)
{
    bool may_come_late = !is_remote && status != -ERR_UNREACHABLE && c->step != COPY_SYNC;
    bool is_final = is_remote && (err_retry(status) == RETRY_NEVER || status == -ERR_LOST_CHUNK);
    if (c->ask.is_cow && status != -ERR_NO_SPACE)
        status = -ERR_UNAVAILABLE; /* the client must not blame the old chunk */
    if (is_final || may_come_late)
        end(c, status);
    else
        again(c, status);
}

/* Handles the head's reply to any change or the sync. */
static void on_written(void *arg, struct rpc_reply *reply)
{
    struct copier *c = arg;
    int status = reply->status;
    if (!is_back(c))
        return;
    if (reply->table_version > c->dt->table.version)
        table_refresh(c->dt);
    if (status != 0) {
        write_failed(c, status, reply->is_remote);
        return;
    }
    if (c->step == COPY_LENGTH || c->step == COPY_LOSE) {
        c->hole_end = 0;
        next_step(c, COPY_SYNC);
        go_on(c);
        return;
    }
    if (c->step == COPY_SYNC) {
        c->size = c->run_at = c->run_size = 0;
        c->op = ++c->dt->copying->last_op;
        next_step(c, COPY_SEAL);
        go_on(c);
        return;
    }
    if (c->step == COPY_SEAL) {
        end(c, 0);
        return;
    }
    if (!c->exists)
        c->epoch = c->sent_epoch;
    c->exists = true;
    c->bytes += c->run_size;
    next_run(c);
}

static void send(struct copier *c, uint16_t code, const struct net_slice *payload)
{
    struct chain_view chain =
        shard_table_chain(&c->dt->table, c->ask.new_layout, new_shard(c).shard);
    c->is_busy =
        chain.insync_count > 0 && peers_call(c->dt, chain.member[0], code, payload, on_written, c);
    if (c->is_busy)
        return;
    table_refresh(c->dt);
    again(c, -ERR_UNAVAILABLE);
}

static void write_piece(struct copier *c)
{
    struct disk_target *dt = c->dt;
    struct net_slice data = {.buf = c->data, .offset = c->run_at, .size = c->run_size};
    bool is_bare = c->size == 0;
    uint32_t crc_count = (c->run_size + BLOCK_SIZE - 1) / BLOCK_SIZE;
    struct msg_chunk_write m = {
        .id = c->ask.new_id,
        .shard = new_shard(c),
        .session = session_of(c),
        .op = c->op,
        .offset = is_bare ? 0 : c->at + c->run_at,
        .length = c->run_size,
        .flags = CHUNK_WRITE_CREATE | (is_bare ? CHUNK_WRITE_RESERVE : 0u),
        .crcs = is_bare ? slice_of(&c->reserved, sizeof c->reserved)
                        : slice_of(c->crcs + c->run_at / BLOCK_SIZE, crc_count * sizeof *c->crcs)};
    if (c->step == COPY_SEAL) {
        m.flags = CHUNK_WRITE_SYNC;
        m.crcs = slice_of(NULL, 0);
    }
    c->sent_epoch = m.shard.epoch;
    bytes_clear(&dt->body);
    encode_chunk_write(&dt->body, &m);
    send(c, MSG_chunk_write, is_bare ? NULL : &data);
}

static void change_chunk(struct copier *c, enum chunk_change_kind kind, uint64_t op)
{
    struct disk_target *dt = c->dt;
    struct msg_chunk_change m = {.id = c->ask.new_id,
                                 .shard = new_shard(c),
                                 .session = session_of(c),
                                 .op = op,
                                 .kind = (uint8_t)kind,
                                 .offset = kind == CHANGE_LOSE ? c->run_at : 0,
                                 .length = kind == CHANGE_LOSE ? c->run_size : c->hole_end};
    bytes_clear(&dt->body);
    encode_chunk_change(&dt->body, &m);
    send(c, MSG_chunk_change, NULL);
}

/* Prepares a write without bytes. It creates the new chunk if there was no data to copy: the
 * metadata names the chunk, so a missing one would count as lost (D8). It also reserves the old
 * chunk's reserved blocks, if there is space. */
static void make_bare(struct copier *c)
{
    c->size = c->run_at = c->run_size = 0;
    c->is_last = c->has_reserved = true;
    c->op = ++c->dt->copying->last_op;
}

/* ---- steps ---- */

/* True if the new shard's epoch has changed since the first write. Its members may have lost the
 * unsynced writes in a power cut, and the final sync would still succeed. */
static bool may_be_lost(const struct copier *c)
{
    return c->exists && new_shard(c).epoch != c->epoch;
}

/* Starts the copier's next action. Must not be called from inside a step of the core. */
static void go_on(struct copier *c)
{
    /* Start over only in these steps. No write is in flight then that could land after the new
     * ones. */
    if ((c->step == COPY_READ || c->step == COPY_SYNC) && may_be_lost(c)) {
        c->at = 0;
        c->exists = c->has_reserved = false;
        next_step(c, COPY_READ);
    }
    if (c->step == COPY_READ && c->is_short && !prove_longest(c))
        return;
    if (c->step == COPY_READ && c->at >= c->ask.length) {
        bool is_whole = c->exists && (c->has_reserved || block_map_is_empty(&c->reserved));
        if (!is_whole)
            make_bare(c);
        next_step(c, is_whole ? COPY_SYNC : COPY_WRITE);
    }
    if (c->step == COPY_SYNC && c->hole_end != 0) {
        c->op = ++c->dt->copying->last_op;
        next_step(c, COPY_LENGTH);
    }
    if (c->step == COPY_SYNC && take_lost_run(c)) {
        c->op = ++c->dt->copying->last_op;
        next_step(c, COPY_LOSE);
    }
    c->is_throttled = c->step == COPY_READ && c->ask.bucket && !bucket_allows(c->ask.bucket);
    if (c->step == COPY_READ && !c->is_throttled)
        read_piece(c);
    else if (c->step == COPY_WRITE || c->step == COPY_SEAL)
        write_piece(c);
    else if (c->step == COPY_LENGTH)
        change_chunk(c, CHANGE_TRUNCATE, c->op);
    else if (c->step == COPY_LOSE)
        change_chunk(c, CHANGE_LOSE, c->op);
    else if (c->step == COPY_SYNC)
        change_chunk(c, CHANGE_SYNC, ++c->dt->copying->last_op);
}

static void on_timer(void *arg)
{
    struct copier *c = arg;
    if (c->dt->closing)
        return;
    if (c->step == COPY_ENDED)
        c->ask.done(c->ask.arg, c->status, c->bytes);
    else if (c->dt->life != LIFE_SERVING)
        end(c, -ERR_UNAVAILABLE);
    else
        go_on(c);
}

struct copier *copier_create(struct disk_target *dt, const struct copier_order *order)
{
    struct copier *c = xcalloc(1, sizeof *c);
    c->dt = dt;
    c->ask = *order;
    next_step(c, COPY_READ);
    loop_timer_init(&c->timer, dt->loop, on_timer, c);
    loop_timer_start_ms(&c->timer, 0);
    return c;
}

void copier_destroy(struct copier *take_copier)
{
    if (!take_copier)
        return;
    loop_timer_stop(&take_copier->timer);
    drop_piece(take_copier);
    free(take_copier);
}

void copier_cancel(struct copier *c, int status)
{
    if (c->is_busy)
        c->status = status;
    else if (c->step != COPY_ENDED)
        end(c, status);
}

void copier_resume(struct copier *c)
{
    if (c->is_throttled && c->step == COPY_READ)
        go_on(c);
}
