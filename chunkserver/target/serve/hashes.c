/* Hashes of a chunk's pieces (hashes.h). The sections of this file serve three kinds of users:
 *   - The scrub and the mover compare replicas with co_hashes. The hashes are computed on the
 *     background workers, straight from the store. Version and bytes come from one read, so they
 *     belong together.
 *   - A client, such as the mirror, reads the hashes of a *span* of up to SPAN_BYTES instead of its
 *     bytes. An ordinary read fetches the bytes, and its reply is then replaced. These hashes have
 *     a form of their own (span_hash).
 *   - A resync asks which blocks the receiver has already, so that it need not send them.
 *
 * In an array of CRCs, 0 stands for a hole. */
#include "chunkserver/target/serve/hashes.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/span.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum { RESYNC_PIECE_BYTES = 16 << 10 }; /* a page of InnoDB; its hash is 0.2 % of it */
static_assert(CHAIN_COMPARE_BLOCKS_MAX * BLOCK_SIZE <= HASHED_PIECES_MAX * RESYNC_PIECE_BYTES, "");

/* Hashes the number and the bytes of each block that is not all zeros. A block that fails its CRC
 * gives the zero hash, which means "none". */
struct piece_hash hash_piece(const struct chunk_id *id, uint32_t first, uint32_t count,
                             const uint8_t *data, const uint32_t *crcs)
{
    static const uint8_t zeros[BLOCK_SIZE];
    enum { BLOCKS_MAX = HASHED_BYTES_MAX / BLOCK_SIZE };
    uint8_t numbers[BLOCKS_MAX][sizeof first];
    struct slice parts[2 * BLOCKS_MAX];
    struct piece_hash hash = {{0}};
    size_t part_count = 0;
    CHECK(count <= BLOCKS_MAX);
    for (uint32_t i = 0; i < count; i++, data += BLOCK_SIZE) {
        if (crcs[i] != 0 && chunk_block_crc(id, first + i, data) != crcs[i])
            return hash;
        if (crcs[i] == 0 || memcmp(data, zeros, BLOCK_SIZE) == 0)
            continue;
        store_u32(numbers[i], first + i);
        parts[part_count++] = slice_of(numbers[i], sizeof numbers[i]);
        parts[part_count++] = slice_of(data, BLOCK_SIZE);
    }
    checksum_sha256(parts, part_count, hash.bytes);
    return hash;
}

bool piece_hash_exists(const struct piece_hash *h)
{
    return memcmp(h, &(struct piece_hash){{0}}, sizeof *h) != 0;
}

bool piece_hashes_match(const struct piece_hash *a, const struct piece_hash *b)
{
    return piece_hash_exists(a) && memcmp(a, b, sizeof *a) == 0;
}

/* ---- of this target ---- */

static uint32_t piece_count(const struct msg_chunk_hashes *ask)
{
    return (ask->length + ask->piece_length - 1) / ask->piece_length;
}

static bool is_sane(const struct msg_chunk_hashes *ask)
{
    return ask->length <= HASHED_BYTES_MAX && ask->piece_length <= HASHED_BYTES_MAX &&
           ask->piece_length > 0 && ask->piece_length % BLOCK_SIZE == 0 &&
           piece_count(ask) <= HASHED_PIECES_MAX;
}

struct hashing {
    struct store *store;
    const struct msg_chunk_hashes *ask;
    struct hashes *result;
};

static void hash_pieces(const struct hashing *h, uint32_t size, const uint8_t *data,
                        const uint32_t *crcs)
{
    const struct msg_chunk_hashes *ask = h->ask;
    for (uint32_t i = 0; i < piece_count(ask); i++) {
        uint32_t at = i * ask->piece_length, left = size > at ? size - at : 0;
        uint32_t count = (left < ask->piece_length ? left : ask->piece_length) / BLOCK_SIZE;
        h->result->pieces[i] = hash_piece(&ask->id, (ask->offset + at) / BLOCK_SIZE, count,
                                          data + at, crcs + at / BLOCK_SIZE);
    }
}

/* On a worker. A suspect copy gets no version, because its header may be newer or older than its
 * blocks. */
static int read_hashes(void *arg)
{
    const struct hashing *h = arg;
    const struct msg_chunk_hashes *ask = h->ask;
    uint32_t crcs[HASHED_BYTES_MAX / BLOCK_SIZE];
    struct store_entry entry;
    struct store_read read;
    int status = store_stat(h->store, &ask->id, &entry);
    if (status != 0 || entry.layout != ask->layout)
        return status != 0 ? status : -ERR_LOST_CHUNK;
    uint8_t *data = xmalloc(ask->length + 1);
    status = store_read(h->store, &ask->id, ask->offset, ask->length,
                        ask->is_scrub ? 0 : STORE_READ_AHEAD, data, crcs, &read, NULL);
    if (status == 0) {
        *h->result = (struct hashes){.chunk_length = read.length};
        if (!(entry.flags & STORE_ENTRY_SUSPECT))
            h->result->version = read.version;
        hash_pieces(h, read.size, data, crcs);
        if (ask->is_scrub && ask->offset + ask->length >= read.length)
            store_forget(h->store, &entry); /* leave the cache to the clients */
    }
    free(data);
    return status;
}

int co_hashes(struct co *co, uint32_t target, const struct msg_chunk_hashes *ask,
              struct hashes *ret_hashes)
{
    struct disk_target *dt = co->dt;
    struct msg_chunk_hashes_r r;
    CHECK(is_sane(ask));
    if (target == dt->target)
        return co_work(co, dt->behind, read_hashes, &(struct hashing){dt->store, ask, ret_hashes});
    int status = co_call(co, target, MESSAGE_OF(chunk_hashes, ask));
    if (status != 0)
        return status;
    if (decode_chunk_hashes_r(co->reply.body, &r) != 0 ||
        r.hashes.size != piece_count(ask) * sizeof(struct piece_hash))
        return -ERR_PROTOCOL;
    *ret_hashes = (struct hashes){.version = {r.version_epoch, r.version_seq},
                                  .chunk_length = r.chunk_length,
                                  .is_strained = r.is_strained != 0,
                                  .is_listed = r.is_listed != 0};
    memcpy(ret_hashes->pieces, r.hashes.data, r.hashes.size);
    return 0;
}

void hashes_serve(struct co *co, struct rpc_request *take_request,
                  bool (*is_listed)(const struct disk_target *dt, const struct chunk_id *id))
{
    struct msg_chunk_hashes ask;
    struct msg_chunk_hashes_r r = {0};
    struct hashes own;
    int status = co_result(co, decode_chunk_hashes(take_request->body, &ask));
    if (status == 0)
        status = is_sane(&ask) ? co_hashes(co, co->dt->target, &ask, &own) : -ERR_INVALID;
    if (status == 0)
        r = (struct msg_chunk_hashes_r){
            .version_epoch = own.version.epoch,
            .version_seq = own.version.seq,
            .chunk_length = own.chunk_length,
            .is_strained = chain_is_strained(co->dt->driver.chain),
            .is_listed = is_listed(co->dt, &ask.id),
            .hashes = slice_of(own.pieces, piece_count(&ask) * sizeof *own.pieces)};
    co_reply(co, take_request, status, MESSAGE_OF(chunk_hashes_r, &r));
}

/* ---- for a client ---- */

struct span_read {
    struct rpc_request *request;
    struct chunk_id id;
    uint32_t first; /* block */
    struct store_read read;
    struct buf *data;
    uint32_t crcs[SPAN_BLOCKS];
    struct span_hashes hashes;
};

/* On a worker. A piece with a block that fails its CRC is marked as unknown. */
static int hash_span(void *arg)
{
    struct span_read *s = arg;
    bool has_data[SPAN_BLOCKS] = {false};
    uint32_t count = s->read.size / BLOCK_SIZE;
    for (uint32_t i = 0; i < count; i++)
        has_data[i] = s->crcs[i] != 0;
    span_hash(count > 0 ? s->data->data : NULL, has_data, count, &s->hashes);
    for (uint32_t i = 0; i < count; i++)
        if (has_data[i] && s->crcs[i] != chunk_block_crc(&s->id, s->first + i,
                                                         s->data->data + (size_t)i * BLOCK_SIZE))
            s->hashes.pieces[i / SPAN_PIECE_BLOCKS].is_unknown = 1;
    return 0;
}

static void run_span(struct co *co, void *arg)
{
    struct span_read *s = arg;
    int status = co_work(co, co->dt->pool, hash_span, s);
    co_reply(co, s->request, status,
             MESSAGE(chunk_read_r, .version_epoch = s->read.version.epoch,
                     .version_seq = s->read.version.seq, .chunk_length = s->read.length,
                     .crcs = slice_of(&s->hashes, sizeof s->hashes)));
    buf_unref(s->data);
    free(s);
}

bool hashes_reply_to_read(struct disk_target *dt, struct rpc_request *request,
                          const struct store_action *read)
{
    struct msg_chunk_read warm = {.flags = 0};
    struct msg_cold_read cold;
    if (request->code == MSG_cold_read && decode_cold_read(request->body, &cold) == 0)
        warm = (struct msg_chunk_read){.id = cold.id, .offset = cold.offset, .flags = cold.flags};
    else if (request->code == MSG_chunk_read)
        (void)decode_chunk_read(request->body, &warm);
    if (warm.flags != CHUNK_READ_HASHES || read->read.size > SPAN_BYTES)
        return false;
    struct span_read *s = xcalloc(1, sizeof *s);
    s->request = request;
    s->id = warm.id;
    s->first = warm.offset / BLOCK_SIZE;
    s->read = read->read;
    s->read.size = read->data ? read->read.size : 0;
    s->data = read->data ? buf_ref(read->data) : NULL;
    if (s->read.size > 0)
        memcpy(s->crcs, read->read_crcs, s->read.size / BLOCK_SIZE * sizeof *s->crcs);
    co_start_queued(dt, &dt->cos.checks, run_span, s);
    return true;
}

/* ---- for a resync ---- */

struct comparison {
    struct driver_action action;
    struct msg_chunk_hashes ask;
    struct wire_shardref shard;
    uint32_t peer;
};

/* Sets bit i of equal_blocks if block i of the range is in a piece that is equal at both ends. */
static void run_comparison(struct co *co, void *arg)
{
    struct comparison *c = arg;
    struct chain_done *done = &c->action.done;
    struct hashes own, theirs = {.is_strained = false};
    /* A comparison from an earlier epoch may be for a member that has been removed. It fails at
     * once, so that it does not hold up the queue. */
    bool is_stale =
        shard_table_chain(&co->dt->table, c->shard.layout, c->shard.shard).epoch != c->shard.epoch;
    done->status = is_stale ? -ERR_STALE : co_hashes(co, co->dt->target, &c->ask, &own);
    if (done->status == 0)
        done->status = co_hashes(co, c->peer, &c->ask, &theirs);
    for (uint32_t i = 0; done->status == 0 && i < c->ask.length / BLOCK_SIZE; i++) {
        uint32_t piece = i * BLOCK_SIZE / RESYNC_PIECE_BYTES;
        if (piece_hashes_match(&own.pieces[piece], &theirs.pieces[piece]))
            done->equal_blocks |= 1ull << i;
    }
    done->is_strained = done->status == 0 && theirs.is_strained;
    driver_done(co->dt, &c->action);
}

static void comparison_free(struct driver_action *take_action)
{
    free(CONTAINER_OF(take_action, struct comparison, action));
}

void hashes_start_compare(struct disk_target *dt, const struct chain_work *item)
{
    struct comparison *c = xcalloc(1, sizeof *c);
    list_init(&c->action.node);
    c->action.done.id = item->id;
    c->action.release = comparison_free;
    c->shard = (struct wire_shardref){item->layout, item->shard, item->epoch};
    c->peer = item->target;
    c->ask = (struct msg_chunk_hashes){.id = item->chunk,
                                       .layout = item->layout,
                                       .offset = item->offset,
                                       .length = item->length,
                                       .piece_length = RESYNC_PIECE_BYTES};
    co_start_queued(dt, &dt->cos.comparisons, run_comparison, c);
}
