/* Copies a chunk into a new one. The target reads the old chunk piece by piece, verifies it, and
 * writes it to the head of the new chain as a client would. Then it syncs the new chunk, and
 * finishes it. copy_chunk, at the end of this file, has that order.
 *
 * The old chunk may be deleted as soon as the copy has succeeded. So success must mean:
 *   - The copy is exact. Each block is verified before it gets its new CRC, holes stay holes, and
 *     the length is that of the old chunk: a longer copy would turn a lost end into zeros (D8).
 *   - It is durable. If the new shard changes its epoch, its members may have lost unsynced writes
 *     in a power cut, and the sync would not notice. The copy then starts over.
 *   - No write of it is still on its way, to land on a client's data later (D12, F1). So only one
 *     request is under way at a time, and one without a reply ends the copy.
 *   - It has a lost block only if no server can supply that block (F6).
 * Until it is finished, the new chunk is a *draft*: its version tells a restore not to use it
 * (F7).
 *
 * A *lost* block is one of which no good copy was found. It normally fails the copy. But a damaged
 * chunk must remain writable, so a client's last try sets keeps_damage. Lost blocks are then marked
 * as lost in the new chunk, and a short chunk stays short. That makes the loss final, so prove_lost
 * and prove_longest first ask all servers that could undo it.
 *
 * Two positive results control the loops: TRY_AGAIN repeats the read of a piece, and START_OVER
 * repeats the whole draft. */
#include "chunkserver/target/copy/copier.h"

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/copy/draft.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/banned.h"

enum {
    PIECE_SIZE = COPIER_PIECE_SIZE,
    READ_PATIENCE_MS = 5000, /* then another member is asked */
};

struct copier {
    struct co *co;
    struct disk_target *dt;
    const struct copier_order *ask;
    struct draft to;
    uint32_t hole_end;         /* the length to set if the chunk ends in a hole; else 0 */
    struct block_map reserved; /* the reserved blocks of the old chunk */
    /* with keeps_damage */
    struct block_map lost; /* blocks that are to be marked as lost in the new chunk */
    bool is_short;         /* the old chunk is missing here, or has lost its end */
    uint32_t own_length;   /* its length at the last read */
    unsigned asked_count;  /* members that have no more of it, */
    uint64_t asked_epoch;  /* in this epoch of the old shard */
};

struct piece {
    struct copier *copier;
    uint32_t at, size;  /* bytes of the chunk */
    struct co_read got; /* its CRCs are as stored; then those of the new chunk. 0 for a hole */
    uint32_t bad_block, lost_count;
    bool is_last;
};

static bool is_cold(const struct copier *c)
{
    return c->ask->cold.layout != 0;
}

static struct wire_shardref old_shard(const struct copier *c)
{
    const struct copier_order *ask = c->ask;
    return table_shard_of_chunk(c->dt, &ask->id, is_cold(c) ? ask->cold.layout : ask->layout);
}

static uint32_t block_end(uint32_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

/* The length of the old chunk, if the stored chunk has `stored` bytes. For a packed chunk the
 * stored one is its bundle, in which it begins at `base`. */
static uint32_t length_of(const struct copier *c, uint32_t stored)
{
    uint32_t rest = stored > c->ask->base ? stored - c->ask->base : 0;
    return c->ask->packed_length != 0 && c->ask->packed_length < rest ? c->ask->packed_length
                                                                      : rest;
}

/* ---- with keeps_damage: proving that a loss cannot be undone ---- */

/* True if no absent server can have bytes of the old chunk. */
static bool are_all_present(const struct copier *c)
{
    return table_lacks_no_source(c->dt, old_shard(c));
}

/* Has a repair ask all targets for the piece's lost blocks. The store's mark alone proves too
 * little: it covers a group of blocks, and a peer may have returned since.
 *
 * Returns 0 if exactly these blocks stay lost, and TRY_AGAIN if the repair has found otherwise. */
static int prove_lost(const struct copier *c, const struct piece *p)
{
    struct wire_shardref shard = old_shard(c);
    struct repaired r;
    CHECK(c->ask->keeps_damage && p->lost_count > 0);
    if (is_cold(c)) /* its read has asked all parts */
        return are_all_present(c) ? 0 : -ERR_UNAVAILABLE;
    int status = repair_range(c->co, &c->ask->id, &shard, c->ask->base + p->at, block_end(p->size),
                              REPAIR_FROM_ALL, &r);
    if ((status != 0 && status != -ERR_CORRUPT) || (r.lost > 0 && !are_all_present(c)))
        return -ERR_UNAVAILABLE;
    return r.repaired > 0 || r.lost != p->lost_count ? TRY_AGAIN : 0;
}

/* Returns 0 if no member has more than this short copy. A member may have a longer one, although
 * the client has tried it in vain, because a single bad block fails a copy. This runs after each
 * piece, so asked_count keeps it from asking a member twice in one epoch. */
static int prove_longest(struct copier *c)
{
    for (; are_all_present(c); c->asked_count++) {
        struct wire_shardref shard = old_shard(c);
        struct chain_view chain = shard_table_chain(&c->dt->table, shard.layout, shard.shard);
        struct msg_chunk_read_r r = {0};
        if (c->asked_epoch != shard.epoch)
            c->asked_count = 0;
        c->asked_epoch = shard.epoch;
        if (c->asked_count >= chain.member_count)
            return 0;
        if (chain.member[c->asked_count] == c->dt->target)
            continue;
        int status = co_call(
            c->co, chain.member[c->asked_count],
            MESSAGE(repair_read, .id = c->ask->id, .shard = shard, .sender = c->dt->target));
        if (status == 0)
            status = decode_chunk_read_r(c->co->reply.body, &r);
        if (status != 0 && status != -ERR_LOST_CHUNK)
            return -ERR_UNAVAILABLE;
        if (length_of(c, r.chunk_length) > c->own_length)
            return -ERR_LOST_CHUNK;
    }
    return -ERR_UNAVAILABLE;
}

/* ---- reading ---- */

/* On a worker: a block has failed its check. Returns 0 if the new chunk is to lose it, too. */
static int note_bad_block(struct piece *p, uint32_t block)
{
    struct copier *c = p->copier;
    bool is_lost = is_cold(c); /* its read has asked all parts */
    p->bad_block = c->ask->base / BLOCK_SIZE + block;
    int status = is_lost ? 0 : store_lost_block(c->dt->store, &c->ask->id, p->bad_block, &is_lost);
    if (status != 0)
        return status;
    if (!is_lost || !c->ask->keeps_damage)
        return is_lost ? -ERR_LOST_CHUNK : -ERR_CORRUPT;
    block_map_set(&c->lost, block, block + 1, true);
    p->lost_count++;
    return 0;
}

/* On a worker: verifies the piece against its stored CRCs, and replaces them with those of the new
 * chunk. A block's CRC depends on the chunk's id. Also reads the chunk's reserved blocks. */
static int convert_crcs(void *arg)
{
    struct piece *p = arg;
    struct copier *c = p->copier;
    uint32_t first = p->at / BLOCK_SIZE, *crcs = p->got.crcs;
    int status = 0;
    if (c->ask->packed_length == 0)
        (void)store_reserved(c->dt->store, &c->ask->id, &c->reserved);
    p->lost_count = 0;
    block_map_set(&c->lost, first, CHUNK_BLOCK_COUNT, false); /* of an earlier read */
    for (uint32_t i = 0; status == 0 && i * BLOCK_SIZE < p->size; i++) {
        const uint8_t *block = p->got.data->data + (size_t)i * BLOCK_SIZE;
        uint32_t left = p->size - i * BLOCK_SIZE;
        if (crcs[i] == 0)
            continue;
        if (chunk_block_crc(&c->ask->id, c->ask->base / BLOCK_SIZE + first + i, block) != crcs[i]) {
            status = note_bad_block(p, first + i);
            crcs[i] = 0;
            continue;
        }
        crcs[i] = chunk_block_crc_padded(&c->ask->new_id, first + i, block,
                                         left < BLOCK_SIZE ? left : BLOCK_SIZE);
    }
    return status;
}

/* Verifies the piece, and starts the repair of a bad block. TRY_AGAIN: a repair has changed the
 * piece. */
static int verify_piece(struct copier *c, struct piece *p)
{
    int status = co_work(c->co, c->dt->pool, convert_crcs, p);
    struct wire_shardref shard = old_shard(c);
    if (status != 0 && co_status(c->co) == 0 && !is_cold(c))
        repair_block(c->dt, &c->ask->id, &shard, p->bad_block);
    return status == 0 && p->lost_count > 0 ? prove_lost(c, p) : status;
}

static int read_stored(const struct copier *c, struct piece *p, uint32_t size)
{
    const struct copier_order *ask = c->ask;
    struct msg_chunk_read warm = {
        .id = ask->id, .shard = old_shard(c), .offset = ask->base + p->at, .length = size};
    struct msg_cold_read cold = {
        .id = ask->id, .cold = ask->cold, .offset = ask->base + p->at, .length = size};
    co_read_release(&p->got);
    if (!is_cold(c))
        return co_read(c->co, &warm, &p->got);
    int status =
        cold_read(c->co, &cold, ask->keeps_damage ? COLD_ALL_DISKS : COLD_MEMBERS, &p->got);
    /* The lost blocks of such a result fail their CRCs. */
    return co_result(c->co, p->got.has_result && ask->keeps_damage ? 0 : status);
}

/* True if a retry here is useless. The next try may choose another member. */
static bool is_final_read_error(int status)
{
    return err_retry(status) == RETRY_NEVER || status == -ERR_LOST_CHUNK ||
           status == -ERR_CORRUPT || status == -ERR_NOT_SYNCED || status == -ERR_TARGET_FAILED;
}

/* One attempt to read and verify the piece at p->at. Sets p->size and p->is_last. */
static int read_piece(struct copier *c, struct piece *p, uint32_t size, struct retries *retries)
{
    const struct copier_order *ask = c->ask;
    int status = read_stored(c, p, size);
    /* The chunk is missing here, and the client accepts damage. If only its file or header is gone,
     * the chain will restore it or give it up, and the client tries again. If no earlier piece was
     * read, it counts as a short chunk of no bytes. */
    bool keeps = status == -ERR_LOST_CHUNK && ask->keeps_damage && p->got.has_result;
    if (keeps && p->got.fault.header)
        return -ERR_CORRUPT;
    if (keeps && c->own_length == 0) {
        c->is_short = p->is_last = true;
        p->size = 0;
        return 0;
    }
    if (status != 0)
        return is_final_read_error(status) ? status : retries_pause(c->co, retries, status);
    c->own_length = length_of(c, p->got.read.length);
    /* A cold chunk is never short, because a short replica would not have been encoded. */
    c->is_short = c->own_length < ask->known_length && !is_cold(c);
    if (c->is_short && !ask->keeps_damage)
        return -ERR_LOST_CHUNK;
    uint32_t length = c->own_length < ask->length ? c->own_length : ask->length;
    uint32_t left = length > p->at ? length - p->at : 0, got = p->got.read.size;
    p->is_last = got < PIECE_SIZE || left <= PIECE_SIZE;
    p->size = got < left ? got : left;
    status = verify_piece(c, p);
    return status == TRY_AGAIN ? retries_pause(c->co, retries, -ERR_CORRUPT) : status;
}

/* ---- writing ---- */

/* A write without bytes. It creates the new chunk if there was no data to copy: the metadata names
 * the chunk, so a missing one would count as lost (D8). It also reserves the old chunk's reserved
 * blocks, if there is space. */
static int send_reservation(struct copier *c)
{
    struct msg_chunk_write m = {.flags = CHUNK_WRITE_CREATE | CHUNK_WRITE_RESERVE,
                                .crcs = slice_of(&c->reserved, sizeof c->reserved)};
    return draft_write(&c->to, m, NULL);
}

/* Writes each run of data blocks. Skips holes and lost blocks, which have the CRC 0 here. */
static int write_piece(struct copier *c, const struct piece *p)
{
    const uint32_t *crcs = p->got.crcs, count = block_end(p->size) / BLOCK_SIZE;
    int status = 0;
    CHECK(p->size == 0 || p->at + p->size <= c->own_length); /* not longer than the old one */
    CHECK(p->at + p->size <= c->ask->length);
    for (uint32_t first = 0, end; status == 0 && first < count; first = end + 1) {
        for (end = first; end < count && crcs[end] != 0;)
            end++;
        if (end == first)
            continue;
        uint32_t at = first * BLOCK_SIZE, size = (end < count ? end * BLOCK_SIZE : p->size) - at;
        struct msg_chunk_write m = {.offset = p->at + at,
                                    .length = size,
                                    .flags = CHUNK_WRITE_CREATE,
                                    .crcs = slice_of(crcs + first, (end - first) * sizeof *crcs)};
        status = draft_write(&c->to, m, &(struct net_slice){p->got.data, at, size});
    }
    if (count > 0)
        c->hole_end = crcs[count - 1] == 0 ? p->at + p->size : 0;
    return status;
}

/* ---- the copy ---- */

static int copy_piece(struct copier *c, struct piece *p)
{
    struct retries retries = {.patience_ms = READ_PATIENCE_MS};
    uint32_t end = c->ask->packed_length != 0 && c->ask->packed_length < c->ask->length
                       ? c->ask->packed_length
                       : c->ask->length;
    CHECK(p->at < end);
    uint32_t left = end - p->at;
    uint32_t size = left < PIECE_SIZE ? block_end(left) : PIECE_SIZE;
    uint64_t bytes_before = c->to.bytes;
    int status = co_throttle(c->co, c->ask->bucket, size);
    if (status != 0)
        return status;
    do
        status = read_piece(c, p, size, &retries);
    while (status == TRY_AGAIN);
    if (status == 0)
        status = write_piece(c, p);
    /* The rate limit was charged for the whole piece. Refund what was not written. */
    if (status == 0 && c->ask->bucket)
        bucket_take(c->ask->bucket,
                    (int64_t)block_end((uint32_t)(c->to.bytes - bytes_before)) - size);
    co_read_release(&p->got);
    return status;
}

/* Writes and syncs all of the new chunk. START_OVER comes only between two requests, so no write is
 * in flight then that could land after the new ones. */
static int make_draft(struct copier *c)
{
    struct piece p = {.copier = c};
    int status = 0;
    c->to.epoch = 0; /* 0 until the first write is acknowledged */
    for (; status == 0 && !p.is_last && p.at < c->ask->length; p.at += PIECE_SIZE) {
        status = draft_may_be_lost(&c->to) ? START_OVER : copy_piece(c, &p);
        if (status == 0 && c->is_short)
            status = prove_longest(c);
    }
    CHECK(status != 0 || c->ask->keeps_damage || (!c->is_short && block_map_is_empty(&c->lost)));
    CHECK(c->hole_end <= c->ask->length);
    CHECK(status != 0 || p.at >= c->own_length || p.at >= c->ask->length || p.size < PIECE_SIZE);
    /* After the data come the reservations, the length if the chunk ends in a hole, and the
     * losses. */
    if (status == 0 && (c->to.epoch == 0 || !block_map_is_empty(&c->reserved)))
        status = send_reservation(c);
    if (status == 0 && c->hole_end != 0)
        status = draft_change(&c->to, CHANGE_TRUNCATE, 0, c->hole_end);
    for (uint32_t first, end = 0; status == 0 && block_map_next_run(&c->lost, end, &first, &end);)
        status = draft_change(&c->to, CHANGE_LOSE, first * BLOCK_SIZE, (end - first) * BLOCK_SIZE);
    return status != 0 ? status : draft_sync(&c->to);
}

/* True if the copy may use the disks' reserve, because the space comes back (E45). The parts of a
 * large cold chunk are smaller than its replicas. */
static bool gives_space_back(const struct copier_order *order)
{
    if (order->packed_length != 0)
        return !chunk_id_is_single(&order->id) || order->cold.layout == 0;
    return order->frees_source && order->cold.layout == 0;
}

int copy_chunk(struct co *co, const struct copier_order *order, uint64_t *bytes)
{
    struct draft to = {.co = co,
                       .id = order->new_id,
                       .layout = order->new_layout,
                       .is_cow = order->is_cow,
                       .unpacks = order->is_cow && gives_space_back(order)};
    struct copier c = {.co = co, .dt = co->dt, .ask = order, .to = to};
    CHECK(order->length <= CHUNK_SIZE && order->known_length <= order->length);
    int status = c.dt->life == LIFE_SERVING ? START_OVER : -ERR_UNAVAILABLE;
    while (status == START_OVER)
        status = make_draft(&c);
    if (status == 0)
        status = draft_finish(&c.to);
    CHECK(status <= 0);
    *bytes += c.to.bytes;
    return co_result(co, status);
}
