/* Reads a cold (erasure-coded) chunk. The chunk is cut into k *pieces*, and part i holds piece i
 * behind a *head*, which has the CRCs of all blocks of the chunk. Any target can serve a read:
 *
 *   1. read_start fetches the CRCs of the range from the head of any part, and on_head keeps them.
 *   2. fetch_next_piece fetches the blocks that lie in one piece, and on_piece keeps them. That is
 *      repeated for each piece that the range touches. fetch.c decodes where that is needed.
 *   3. reading_end calls `done`.
 *
 * The reader checks the blocks against these CRCs, which the chunk's writer has computed, so a
 * wrong decoding cannot go unnoticed. A CRC of 0 stands for a hole. A cold chunk never changes, so
 * a read needs no order with writes.
 *
 * A block is reported as lost only if no absent member can return with it. Otherwise the error is
 * -ERR_UNAVAILABLE, and the reader tries again.
 *
 * The *reach* says whom to ask: COLD_MEMBERS; COLD_HOLDER_LAST, because the member with the first
 * block has just failed; or COLD_ALL_DISKS, which includes strays, because the caller will make a
 * loss final. This file serves the clients' cold_read, the tools' chunk_check, and this target's
 * own copies. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/xalloc.h"

enum { CRCS_IN_BLOCK = BLOCK_SIZE / CRC_SIZE };

struct reading {
    struct disk_target *dt;
    struct msg_cold_read ask;
    enum cold_reach reach;
    struct rpc_request *request; /* of a client, which hears of the progress; or NULL */
    pending_fn *done;
    void *arg;
    uint32_t first, count; /* blocks of the chunk, up to its end */
    uint32_t got;          /* of these */
    uint32_t *crcs;
    struct buf *data;
    int loss; /* the error, if a block is bad */
};

static const struct shard *shard_of(const struct disk_target *dt, const struct chunk_id *id,
                                    uint8_t layout)
{
    return shard_table_shard(&dt->table, layout, cold_shard_number(dt, id));
}

/* The part that this target shall have; -1 = none. */
static int own_part(const struct disk_target *dt, const struct chunk_id *id, uint8_t layout)
{
    const struct shard *s = shard_of(dt, id, layout);
    int slot = s ? shard_cold_slot(s, layout, dt->target) : -1;
    return slot < 0 ? -1 : (int)stripe_part_at(id, layout, (unsigned)slot);
}

/* With status 0 the caller gets a result. Its status is then r->loss, which is not 0 if a block of
 * the result is lost. */
static void reading_end(struct reading *r, int status)
{
    struct store_action result = {.data = r->data,
                                  .read = {.version = cold_version(&r->ask.cold),
                                           .length = r->ask.cold.length,
                                           .size = r->count * BLOCK_SIZE},
                                  .read_crcs = r->crcs};
    r->done(r->arg, status != 0 ? status : r->loss, status != 0 ? NULL : &result);
    buf_unref(r->data);
    free(r->crcs);
    free(r);
}

/* The error for a block that no source has supplied. f->lacking counts the in-sync members that
 * have no part of the chunk, and has_any says that some target has one.
 *   - -ERR_LOST_CHUNK: more than m members lack their parts, or some do and no target has any. The
 *     chunk was probably deleted, and its reader has an old chunk map (E4). So this comes first.
 *   - -ERR_UNAVAILABLE: a member was silent or is not in sync, and may return with the block.
 *   - -ERR_CORRUPT: the block is lost. */
static int error_of_bad_block(const struct reading *r, const struct fetched *f)
{
    uint8_t layout = r->ask.cold.layout;
    const struct shard *s = shard_of(r->dt, &r->ask.id, layout);
    if (f->lacking > layout_parity(layout) || (f->lacking > 0 && !f->has_any))
        return -ERR_LOST_CHUNK;
    bool may_return = !s || f->has_silent;
    for (unsigned i = 0; !may_return && i < layout_copies(layout); i++)
        may_return = s->slot[i].state != SLOT_INSYNC &&
                     shard_table_target(&r->dt->table, s->slot[i].target)->state != TARGET_OUT;
    return !may_return ? -ERR_CORRUPT : -ERR_UNAVAILABLE;
}

/* Records a bad block. Returns true if the read continues, to give a result with that block marked
 * as bad. A copy-on-write may make the losses of a result final. So in two cases the read ends
 * without a result, and this returns false: an absent or silent member may undo the loss; or, with
 * COLD_ALL_DISKS, no disk knows the chunk, which a client may then have made up (E17). */
static bool note_loss(struct reading *r, const struct fetched *f)
{
    r->loss = error_of_bad_block(r, f);
    if (r->loss != -ERR_UNAVAILABLE && !f->has_silent && (f->has_any || r->reach != COLD_ALL_DISKS))
        return true;
    reading_end(r, r->loss);
    return false;
}

/* Tells the client that a slow read is moving. Otherwise it would ask the next target, too, and
 * both would reply (B21). */
static void on_progress(void *arg)
{
    const struct reading *r = arg;
    if (r->request && !r->dt->closing) /* a closing target drops all pending requests */
        rpc_request_progress(r->request);
}

static fetch_fn on_piece;

static void fetch_next_piece(struct reading *r)
{
    const struct cold *cold = &r->ask.cold;
    uint32_t block = r->first + r->got, piece = cold_piece_blocks(cold);
    uint32_t left = r->count - r->got, rest = piece - block % piece;
    if (left == 0 || (r->ask.flags & CHUNK_READ_CRCS))
        reading_end(r, 0);
    else
        fetch_start(r->dt, &(struct fetch_order){.id = r->ask.id,
                                                 .cold = *cold,
                                                 .part = block / piece,
                                                 .first = cold_head_blocks(cold) + block % piece,
                                                 .count = left < rest ? left : rest,
                                                 .avoids_holder =
                                                     r->reach == COLD_HOLDER_LAST && r->got == 0,
                                                 .is_repair = r->reach == COLD_ALL_DISKS,
                                                 .needs_all = r->reach == COLD_ALL_DISKS,
                                                 .done = on_piece,
                                                 .progress = on_progress,
                                                 .arg = r});
}

/* Fills a hole or a lost block with zeros. The reader must see that a lost block fails its CRC. So
 * if that happens to be the CRC of zeros, one byte is changed. */
static void fill_missing_block(const struct reading *r, uint32_t i, uint8_t block[BLOCK_SIZE])
{
    memset(block, 0, BLOCK_SIZE);
    if (r->crcs[i] != 0 && r->crcs[i] == chunk_block_crc(&r->ask.id, r->first + i, block))
        block[0] = 1;
}

static void on_piece(void *arg, int status, struct fetched *f)
{
    struct reading *r = arg;
    uint32_t piece = cold_piece_blocks(&r->ask.cold), left = r->count - r->got;
    uint32_t rest = piece - (r->first + r->got) % piece, count = left < rest ? left : rest;
    if (status != 0) {
        reading_end(r, -ERR_UNAVAILABLE);
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (f->good[i])
            continue;
        fill_missing_block(r, r->got + i, f->data->data + (size_t)i * BLOCK_SIZE);
        if (r->crcs[r->got + i] != 0 && !note_loss(r, f)) /* a hole needs no bytes */
            return;
    }
    if (count == r->count) {
        r->data = buf_ref(f->data);
    } else {
        r->data = r->data ? r->data : buf_create((size_t)r->count * BLOCK_SIZE);
        memcpy(r->data->data + (size_t)r->got * BLOCK_SIZE, f->data->data,
               (size_t)count * BLOCK_SIZE);
    }
    r->got += count;
    fetch_next_piece(r);
}

static void on_head(void *arg, int status, struct fetched *f)
{
    struct reading *r = arg;
    if (status != 0) {
        reading_end(r, -ERR_UNAVAILABLE);
        return;
    }
    if (f->bad_count > 0 && !note_loss(r, f))
        return;
    /* A CRC in a lost block of the head is given as UINT32_MAX. */
    for (uint32_t i = 0, at = r->first % CRCS_IN_BLOCK; i < r->count; i++, at++)
        r->crcs[i] = f->good[at / CRCS_IN_BLOCK] ? load_u32(f->data->data + (size_t)at * CRC_SIZE)
                                                 : UINT32_MAX;
    fetch_next_piece(r);
}

/* `done` is called once, never from this call, and also while the target closes. */
static void read_start(struct disk_target *dt, const struct msg_cold_read *m, enum cold_reach reach,
                       struct rpc_request *request, pending_fn *done, void *arg)
{
    struct reading *r = xmalloc(sizeof *r);
    uint32_t blocks = cold_blocks(&m->cold), first = m->offset / BLOCK_SIZE;
    uint32_t left = first < blocks ? blocks - first : 0, asked = m->length / BLOCK_SIZE;
    uint32_t count = asked < left ? asked : left;
    int part = own_part(dt, &m->id, m->cold.layout);
    *r = (struct reading){.dt = dt,
                          .ask = *m,
                          .reach = reach,
                          .request = request,
                          .done = done,
                          .arg = arg,
                          .first = count > 0 ? first : 0,
                          .count = count,
                          .crcs = xcalloc(count + 1, sizeof *r->crcs)};
    uint32_t head = r->first / CRCS_IN_BLOCK;
    fetch_start(dt, &(struct fetch_order){
                        .id = m->id,
                        .cold = m->cold,
                        .part = part < 0 ? 0 : (unsigned)part,
                        .first = head,
                        .count = count > 0 ? (first + count - 1) / CRCS_IN_BLOCK - head + 1 : 1,
                        .is_repair = reach == COLD_ALL_DISKS,
                        .needs_all = reach == COLD_ALL_DISKS,
                        .done = on_head,
                        .progress = on_progress,
                        .arg = r});
}

/* Reads for a coroutine of this target, and waits for the result. */
int cold_read(struct co *co, const struct msg_cold_read *m, enum cold_reach reach,
              struct co_read *got)
{
    *got = (struct co_read){.co = co};
    if (co_status(co) != 0)
        return co_status(co);
    read_start(co->dt, m, reach, NULL, co_on_read, got);
    (void)co_wait(co);
    return co_result(co, got->status);
}

/* ---- cold_read ---- */

static void on_read(void *arg, int status, const struct store_action *result)
{
    struct pending *p = arg;
    if (!p->dt->closing) /* a closing target drops all pending requests */
        pending_reply(p, status, (struct chunk_version){0}, result);
}

/* The reader's table may be older than this target's. It must not be newer, or this target might
 * not know a member that has the bytes. */
static int check_shard(const struct disk_target *dt, const struct chunk_id *id,
                       const struct cold *cold, uint64_t epoch)
{
    if (!cold_is_valid(cold) || chunk_id_is_part(id))
        return -ERR_INVALID;
    if (!target_has_lease(dt))
        return -ERR_NO_LEASE;
    const struct shard *s = shard_of(dt, id, cold->layout);
    return s && s->epoch >= epoch ? 0 : -ERR_STALE;
}

static int check_read(const struct disk_target *dt, const struct msg_cold_read *m)
{
    uint32_t most = m->flags & CHUNK_READ_CRCS ? CHUNK_SIZE : WINDOW_BLOCKS * BLOCK_SIZE;
    if (m->offset % BLOCK_SIZE != 0 || m->length % BLOCK_SIZE != 0 || m->length > most)
        return -ERR_INVALID;
    if (work_pool_pending(dt->pool) > WORKS_CLIENT_MAX)
        return -ERR_BUSY;
    return check_shard(dt, &m->id, &m->cold, m->shard.epoch);
}

/* Serves cold_read. A client first asks the member that has the first block. So if this target is
 * another one, that member has failed, and this one will probably decode. Decoding reads k parts,
 * so it counts k times against the client's budget of memory (E17). */
void cold_on_read(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_cold_read m;
    int status = decode_cold_read(take_request->body, &m);
    if (status == 0)
        status = check_read(dt, &m);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    int part = (int)(m.offset / BLOCK_SIZE / cold_piece_blocks(&m.cold));
    bool decodes = part != own_part(dt, &m.id, m.cold.layout);
    uint32_t bytes = m.flags & CHUNK_READ_CRCS ? HEAD_BLOCKS_MAX * BLOCK_SIZE : m.length;
    rpc_request_expect(take_request, bytes * (decodes ? layout_needed(m.cold.layout) : 1u));
    struct pending *p = pending_create(dt, take_request);
    p->reply = reply_read;
    read_start(dt, &m, decodes ? COLD_HOLDER_LAST : COLD_MEMBERS, p->rpc, on_read, p);
}

/* ---- chunk_check ---- */

/* Reads the whole chunk as a client would. */
static int find_bad_blocks(struct co *co, const struct msg_chunk_check *m,
                           struct msg_chunk_check_r *reply, struct block_map *bad)
{
    struct msg_cold_read ask = {.id = m->id, .cold = m->cold, .length = WINDOW_BLOCKS * BLOCK_SIZE};
    for (; ask.offset < m->cold.length; ask.offset += ask.length) {
        struct co_read got;
        reply->has_lost |= cold_read(co, &ask, COLD_MEMBERS, &got) != 0;
        if (!got.has_result)
            return -ERR_UNAVAILABLE;
        for (uint32_t i = 0, block = ask.offset / BLOCK_SIZE; i < got.read.size / BLOCK_SIZE;
             i++, block++) {
            const uint8_t *data = got.data->data + (size_t)i * BLOCK_SIZE;
            block_map_set(bad, block, block + 1,
                          got.crcs[i] != 0 && got.crcs[i] != chunk_block_crc(&m->id, block, data));
        }
        co_read_release(&got);
    }
    return co_status(co);
}

struct part_stat {
    struct store *store;
    struct chunk_id id;
    struct store_copy copy;
};

static int stat_part(void *arg)
{
    struct part_stat *s = arg;
    return store_export(s->store, &s->id, &(struct store_blocks){0}, &s->copy);
}

/* Reads only the header of this target's part. A part that is not usable is made again. */
static int check_part(struct co *co, const struct msg_chunk_check *m, unsigned part,
                      struct msg_chunk_check_r *reply)
{
    struct part_stat s = {.store = co->dt->store, .id = part_id(&m->id, m->cold.layout, part)};
    struct chunk_version version = cold_version(&m->cold);
    int status = co_work(co, co->dt->behind, stat_part, &s);
    if (status != 0 || s.copy.damaged || chunk_version_compare(&s.copy.version, &version) != 0)
        reply->state = status == 0 ? COPY_UNUSABLE : COPY_ABSENT;
    else
        reply->has_lost = s.copy.has_lost;
    if (co_status(co) == 0 && reply->state != COPY_PRESENT)
        backfills_tell(co->dt, m->cold.layout, &s.id, PART_MISSED);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* Serves chunk_check: with `verify` for all data of the chunk, and else for this target's part. */
int cold_check_chunk(struct co *co, const struct msg_chunk_check *m,
                     struct msg_chunk_check_r *reply, struct block_map *bad)
{
    int status = check_shard(co->dt, &m->id, &m->cold, m->shard.epoch);
    int part = status == 0 ? own_part(co->dt, &m->id, m->cold.layout) : -1;
    if (part < 0)
        return status != 0 ? status : -ERR_STALE;
    *reply = (struct msg_chunk_check_r){
        .state = COPY_PRESENT, .version_seq = m->cold.seq, .length = m->cold.length};
    return m->verify ? find_bad_blocks(co, m, reply, bad)
                     : check_part(co, m, (unsigned)part, reply);
}
