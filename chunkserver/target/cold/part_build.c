/* Makes one erasure-coded part on this disk. A part begins with its *head*, the CRCs of all blocks
 * of the chunk, which this file keeps in `table`. One *piece* of the chunk's data or parity
 * follows. The order (`ask`) is of one of two kinds:
 *   - An *encoding* (ask.replica names a target) makes the part of a new cold chunk. Its *source*
 *     is the chunk source_id: a replica on that target, or, if ask.source is set, parts of another
 *     code.
 *   - A *repair* (ask.replica is 0) copies the part from another disk, or decodes it from k others.
 *     Drains and the scrub use that, too.
 *
 * The coroutine part_build, at the end of this file, takes these steps:
 *   1. An encoding reads the source's CRCs, which become the head (describe_source).
 *   2. A repair verifies the part that is here already, and ends if it is good (look_at_old).
 *   3. write_part fetches and stores one *window* of blocks after the other, the head first.
 *
 * It is safe to try this at any time, also for a part that exists:
 *   - The new part is a store import. It replaces the old one only when it is whole and flushed.
 *   - The head must match the digest in the metadata, and each block of data the CRC that its
 *     writer has computed (E6). Only where the head itself is lost is there nothing to compare.
 *   - A block is stored as lost only if the caller allows it, and no source was silent. A part with
 *     known losses is replaced only by one that has gained a block.
 *   - Only one build of a part runs at a time (parts.making). No encoding starts while a delete of
 *     an earlier try is under way (E25). */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"

struct part_build {
    struct co *co;
    struct disk_target *dt;
    struct part_build_order ask;
    struct chunk_id part;
    uint32_t shard;
    struct chunk_version replica_version;
    uint32_t *table; /* the head: the CRCs of the chunk */
    bool table_good[HEAD_BLOCKS_MAX];
    struct store_entry old; /* the part that was here; layout 0 = none of this version */
    bool is_old_good;
    struct store_import *import;
    uint32_t at; /* the next block of the part */
    struct fetched window;
    int fetch_status;
    bool has_no_source;    /* no disk has any part, so nobody is asked again */
    uint32_t gained, lost; /* blocks: good ones that the old part lacked, and those that stay bad */
    uint64_t bytes;
};

static uint32_t part_blocks(const struct part_build *k)
{
    return cold_part_bytes(&k->ask.cold) / BLOCK_SIZE;
}

static uint32_t window_count(const struct part_build *k)
{
    uint32_t left = part_blocks(k) - k->at;
    if (k->at == 0)
        return cold_head_blocks(&k->ask.cold);
    return left < WINDOW_BLOCKS ? left : WINDOW_BLOCKS;
}

/* ---- on a worker ---- */

static int verify_old(struct part_build *k)
{
    uint32_t crcs[WINDOW_BLOCKS];
    struct part_blocks b = {k->part,       0, 0, xmalloc((size_t)WINDOW_BLOCKS * BLOCK_SIZE), crcs,
                            k->window.good};
    int status = 0;
    for (k->is_old_good = true; k->is_old_good && k->at < part_blocks(k); k->at += b.count) {
        b.first = k->at;
        b.count = window_count(k);
        status = part_load(k->dt->store, &k->ask.cold, &b);
        k->is_old_good = status == 0 && !memchr(b.good, 0, b.count);
    }
    k->at = 0;
    free(b.data);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* Finds and verifies the part that is here already. */
static int look_at_old(void *arg)
{
    struct part_build *k = arg;
    struct chunk_version version = cold_version(&k->ask.cold);
    int status = store_stat(k->dt->store, &k->part, &k->old);
    if (status != 0 || chunk_version_compare(&k->old.version, &version) != 0 ||
        k->old.layout != k->ask.cold.layout) {
        k->old = (struct store_entry){0};
    } else if (k->ask.replica == 0) { /* else it is written anew: its compression may differ */
        store_forget(k->dt->store, &k->old); /* the cache would hide rot on the disk */
        status = verify_old(k);
    }
    if (status == 0 && k->is_old_good && (k->old.flags & STORE_ENTRY_SUSPECT))
        status = store_clear_suspect(k->dt->store, &k->part);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* True if block `row` of the piece matches the CRC that its writer has computed (E6). A hole, and a
 * block behind the chunk's end, must be zeros. Parity has no such CRC, and neither has a block
 * whose CRC lies in a lost block of the head, so these always pass. */
static bool fits_table(const struct part_build *k, uint32_t row, const uint8_t *data)
{
    static const uint8_t zeros[BLOCK_SIZE];
    const struct cold *cold = &k->ask.cold;
    uint32_t block = k->ask.part * cold_piece_blocks(cold) + row;
    bool is_inside = block < cold_blocks(cold);
    if (k->ask.part >= layout_needed(cold->layout) ||
        (is_inside && !k->table_good[block * CRC_SIZE / BLOCK_SIZE]))
        return true;
    if (!is_inside || k->table[block] == 0)
        return memcmp(data, zeros, BLOCK_SIZE) == 0;
    return chunk_block_crc(&k->ask.id, block, data) == k->table[block];
}

/* Keeps the head in k->table, checks it against the digest, and begins the import. */
static int prepare_head(struct part_build *k, const struct part_blocks *b)
{
    const struct cold *cold = &k->ask.cold;
    CHECK(!k->import && b->count <= HEAD_BLOCKS_MAX);
    memcpy(k->table, b->data, (size_t)b->count * BLOCK_SIZE);
    memcpy(k->table_good, b->good, b->count);
    blocks_checksum(b);
    if (!memchr(b->good, 0, b->count) && cold_digest(k->table, cold->length) != cold->digest)
        return -ERR_CORRUPT;
    struct store_copy copy = {.version = cold_version(cold),
                              .length = cold_part_bytes(cold),
                              .shard = k->shard,
                              .layout = cold->layout,
                              .label = k->ask.member};
    CHECK(chunk_id_is_single(&k->part) == (copy.label.generation != 0)); /* a restore needs it */
    return store_import_begin(k->dt->store, &k->part, &copy, &k->import);
}

/* Checks a window of the piece, and turns it into its stored form, which may be compressed. */
static int prepare_body(const struct part_build *k, const struct part_blocks *b)
{
    uint32_t row = b->first - cold_head_blocks(&k->ask.cold);
    for (uint32_t i = 0; i < b->count; i++)
        if (b->good[i] && !fits_table(k, row + i, b->data + (size_t)i * BLOCK_SIZE))
            return -ERR_CORRUPT;
    for (uint32_t i = 0; i < b->count; i += GROUP_BLOCKS) {
        uint32_t count = b->count - i < GROUP_BLOCKS ? b->count - i : GROUP_BLOCKS;
        struct part_blocks group = {
            b->id, b->first + i, count, b->data + (size_t)i * BLOCK_SIZE, b->crcs + i, b->good + i};
        group_pack(&group, k->ask.compresses);
    }
    return 0;
}

static int store_window(void *arg)
{
    struct part_build *k = arg;
    uint32_t crcs[WINDOW_BLOCKS];
    uint8_t states[WINDOW_BLOCKS];
    struct part_blocks b = {k->part, k->at,         window_count(k), k->window.data->data,
                            crcs,    k->window.good};
    int status = k->at == 0 ? prepare_head(k, &b) : prepare_body(k, &b);
    if (status != 0)
        return status;
    for (uint32_t i = 0; i < b.count; i++) {
        states[i] = b.good[i] ? STORE_BLOCK_GOOD : STORE_BLOCK_BAD;
        k->bytes += b.good[i] && crcs[i] != 0 ? BLOCK_SIZE : 0;
    }
    CHECK(b.first + b.count <= part_blocks(k));
    k->at += b.count;
    return store_import_put(k->import,
                            &(struct store_blocks){b.first, b.count, b.data, crcs, states});
}

static int end_import(void *arg)
{
    struct part_build *k = arg;
    CHECK(k->at == part_blocks(k));
    CHECK(!k->is_old_good && (k->lost == 0 || k->ask.keeps_losses));
    int status = store_import_end(k->import);
    k->import = NULL;
    return status;
}

/* ---- the source of an encoding ---- */

static struct wire_shardref source_shard(const struct part_build *k)
{
    uint8_t code = k->ask.source.layout;
    return table_shard_of_chunk(k->dt, &k->ask.source_id,
                                code != 0 ? code : k->ask.cold.warm_layout);
}

/* `flags` as in chunk_read. The result borrows from co->reply. */
static int read_source(const struct part_build *k, uint32_t target, uint32_t offset,
                       uint32_t length, uint8_t flags, struct msg_chunk_read_r *r)
{
    struct msg_chunk_read warm = {.id = k->ask.source_id,
                                  .shard = source_shard(k),
                                  .offset = offset,
                                  .length = length,
                                  .flags = flags};
    struct msg_cold_read cold = {.id = warm.id,
                                 .shard = warm.shard,
                                 .cold = k->ask.source,
                                 .offset = offset,
                                 .length = length,
                                 .flags = flags};
    int status = co_call(k->co, target,
                         k->ask.source.layout != 0 ? MESSAGE_OF(cold_read, &cold)
                                                   : MESSAGE_OF(chunk_read, &warm));
    return status != 0 ? status : decode_chunk_read_r(k->co->reply.body, r);
}

/* Raises cold.length, which the source must have at least, to the length of the longest other
 * replica. A file that shares the chunk may need more of it than the file that is being cooled. So
 * a source that has lost its end must not pass, even if it is long enough for this file (E24). */
static int learn_longest(struct part_build *k)
{
    for (unsigned i = 0;; i++) {
        struct wire_shardref shard = source_shard(k);
        struct chain_view chain = shard_table_chain(&k->dt->table, shard.layout, shard.shard);
        struct msg_chunk_read_r r = {0};
        if (i >= chain.reader_count)
            return 0;
        if (chain.reader[i] == k->ask.replica)
            continue;
        int status = read_source(k, chain.reader[i], 0, BLOCK_SIZE, CHUNK_READ_CRCS, &r);
        if (status != 0 && status != -ERR_LOST_CHUNK && status != -ERR_CORRUPT)
            return -ERR_UNAVAILABLE;
        if (r.chunk_length > k->ask.cold.length && r.chunk_length <= CHUNK_SIZE)
            k->ask.cold.length = r.chunk_length;
    }
}

/* Converts the CRCs of one window from its bytes. */
static int convert_by_reading(struct part_build *k, uint32_t first, uint32_t count)
{
    struct msg_chunk_read_r r;
    int status = read_source(k, k->ask.replica, first * BLOCK_SIZE, count * BLOCK_SIZE, 0, &r);
    if (status != 0)
        return status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT ? status : -ERR_UNAVAILABLE;
    if (k->co->reply.payload_size != count * BLOCK_SIZE)
        return -ERR_PROTOCOL;
    for (uint32_t block = first; block < first + count; block++) {
        const uint8_t *data = k->co->reply.payload->data + (size_t)(block - first) * BLOCK_SIZE;
        if (k->table[block] == 0)
            continue;
        if (chunk_block_crc(&k->ask.source_id, block, data) != k->table[block])
            return -ERR_CORRUPT;
        k->table[block] = chunk_block_crc(&k->ask.id, block, data);
    }
    return 0;
}

/* Converts the writer's CRCs to the id of the new chunk, because a block's CRC depends on that id.
 * This needs no bytes, except for the value CRC_AMBIGUOUS, which also stands in for a true CRC of
 * 0. */
static int convert_table(struct part_build *k)
{
    uint32_t blocks = cold_blocks(&k->ask.cold);
    int status = 0;
    for (uint32_t first = 0, count; status == 0 && first < blocks; first += count) {
        bool is_ambiguous = false;
        count = blocks - first < WINDOW_BLOCKS ? blocks - first : WINDOW_BLOCKS;
        for (uint32_t i = 0; i < count; i++)
            is_ambiguous |= k->table[first + i] == CRC_AMBIGUOUS;
        if (is_ambiguous)
            status = convert_by_reading(k, first, count);
        else
            chunk_convert_crcs(&k->ask.source_id, &k->ask.id, k->table + first, count);
    }
    return status;
}

/* Reads the source's CRCs. They become the head, and complete the new struct cold. */
static int describe_source(struct part_build *k)
{
    struct cold *cold = &k->ask.cold;
    const struct cold *source = &k->ask.source;
    struct msg_chunk_read_r r;
    int status = read_source(k, k->ask.replica, 0, CHUNK_SIZE, CHUNK_READ_CRCS, &r);
    if (status != 0)
        return status == -ERR_LOST_CHUNK || (status == -ERR_CORRUPT && source->layout != 0)
                   ? status
                   : -ERR_UNAVAILABLE;
    if (r.chunk_length > CHUNK_SIZE ||
        r.crcs.size != (size_t)member_blocks(r.chunk_length) * CRC_SIZE)
        return -ERR_PROTOCOL;
    if (r.chunk_length < cold->length)
        return -ERR_LOST_CHUNK; /* it has lost its end (D8) */
    memcpy(k->table, r.crcs.data, r.crcs.size);
    if (source->layout != 0 && cold_digest(k->table, r.chunk_length) != source->digest)
        return -ERR_CORRUPT;
    k->replica_version = (struct chunk_version){r.version_epoch, r.version_seq};
    /* With packed_length, the source is a single, of which only so many bytes are kept. */
    cold->length = k->ask.packed_length != 0 ? k->ask.packed_length : r.chunk_length;
    cold->seq = k->ask.packed_length != 0 ? k->ask.member_seq : r.version_seq;
    memset(k->table + cold_blocks(cold), 0, r.crcs.size - (size_t)cold_blocks(cold) * CRC_SIZE);
    status = chunk_id_equal(&k->ask.source_id, &k->ask.id) ? 0 : convert_table(k);
    cold->digest = cold_digest(k->table, cold->length);
    return status;
}

/* ---- the windows ---- */

static void on_fetched(void *arg, int status, struct fetched *f)
{
    struct part_build *k = arg;
    k->fetch_status = status;
    k->window = *f;
    k->window.data = status == 0 ? buf_ref(f->data) : NULL;
    co_answer(k->co);
}

static int fetch_window(struct part_build *k, uint32_t count)
{
    const struct fetched *f = &k->window;
    fetch_start(k->dt, &(struct fetch_order){.id = k->ask.id,
                                             .cold = k->ask.cold,
                                             .part = k->ask.part,
                                             .first = k->at,
                                             .count = count,
                                             .replica = k->ask.replica,
                                             .version = k->replica_version,
                                             .source_id = k->ask.source_id,
                                             .source = k->ask.source,
                                             .is_repair = true,
                                             .done = on_fetched,
                                             .arg = k});
    if (co_wait(k->co) != 0 || k->fetch_status != 0)
        return co_result(k->co, k->fetch_status);
    if (f->has_suspect && k->ask.source.layout == 0) /* so that a later try finds it repaired */
        (void)co_call(k->co, k->ask.replica,
                      MESSAGE(chunk_suspect, .id = k->ask.source_id, .shard = source_shard(k),
                              .block = f->suspect, .session = ALLOWLIST_SERVERS | k->dt->target));
    if (f->bad_count > 0 && (f->has_silent || !k->ask.keeps_losses))
        return f->has_silent ? -ERR_UNAVAILABLE : -ERR_LOST_CHUNK;
    k->has_no_source = !f->has_any;
    k->gained += f->gained;
    k->lost += f->bad_count;
    return 0;
}

/* Makes a window that needs no fetch. With `is_known` it is the head of an encoding, from k->table.
 * Otherwise all its blocks are lost. */
static void make_window(struct part_build *k, uint32_t count, bool is_known)
{
    k->window.data = buf_create((size_t)count * BLOCK_SIZE);
    memset(k->window.good, is_known, count);
    if (is_known)
        memcpy(k->window.data->data, k->table, (size_t)count * BLOCK_SIZE);
    k->gained += is_known;
}

static int copy_window(struct part_build *k)
{
    uint32_t count = window_count(k);
    bool is_known = k->at == 0 && k->ask.replica != 0;
    int status = co_throttle(k->co, k->ask.bucket, count * BLOCK_SIZE);
    if (status == 0 && (is_known || k->has_no_source))
        make_window(k, count, is_known);
    else if (status == 0)
        status = fetch_window(k, count);
    if (status == 0)
        status = co_work(k->co, k->dt->behind, store_window, k);
    buf_unref(k->window.data);
    k->window.data = NULL;
    return status;
}

/* ---- the part ---- */

/* True if the part fits. A new part leaves the disk's reserve free (E19). With may_use_reserve 1 it
 * leaves half, because the part replaces something larger. With 2 it leaves an eighth, because that
 * larger thing is on a full disk (E30). The repair of a part that is here may use all. */
static bool has_space(const struct part_build *k, uint32_t bytes)
{
    const struct store_space *space = &k->dt->housekeeping.space;
    uint8_t use = k->ask.may_use_reserve;
    uint64_t kept = space->bytes_reserve / (use == 0 ? 1 : use == 1 ? 2 : 8);
    uint64_t needed = space->bytes_used + k->dt->parts->making_bytes + bytes + kept;
    bool has_inode = space->inodes_total == 0 || space->inodes_free > 0;
    return (k->old.layout != 0 && k->ask.replica == 0) ||
           (needed <= space->bytes_total && has_inode);
}

/* Also counts bit rot, if the old part was bad although the store knew of no loss. */
static void log_repair(const struct part_build *k)
{
    char part[CHUNK_ID_TEXT_SIZE];
    bool was_flawless = k->old.layout != 0 && !(k->old.flags & STORE_ENTRY_LOST);
    chunk_id_format(&k->part, part);
    k->dt->rot.found += was_flawless;
    if (k->lost > 0 && !(k->old.flags & STORE_ENTRY_LOST))
        log_error("part.lost",
                  "part=%s shard=%u-%x: too few disks have the blocks that are needed to rebuild "
                  "this part",
                  part, k->ask.cold.layout, k->shard);
    else if (k->old.layout != 0 && k->gained > 0)
        log_warn("part.repaired", "part=%s shard=%u-%x blocks=%u", part, k->ask.cold.layout,
                 k->shard, k->gained);
}

static int write_part(struct part_build *k)
{
    uint32_t bytes = cold_part_bytes(&k->ask.cold);
    int status = 0;
    if (!has_space(k, bytes)) {
        k->dt->heartbeat.lacks_space = true;
        return -ERR_NO_SPACE;
    }
    CHECK(k->at == 0 &&
          map_get_bytes(&k->dt->parts->making, slice_of(&k->part, sizeof k->part)) == k);
    k->dt->parts->making_bytes += bytes;
    while (status == 0 && k->at < part_blocks(k))
        status = copy_window(k);
    if (status == 0 && (k->gained > 0 || !(k->old.flags & STORE_ENTRY_LOST)))
        status = co_work(k->co, k->dt->behind, end_import, k);
    /* The new part was not kept: the build has failed, or has gained nothing. */
    if (k->import)
        k->bytes = 0;
    co_abort_import(k->co, k->dt->behind, k->import);
    CHECK(k->dt->parts->making_bytes >= bytes);
    k->dt->parts->making_bytes -= bytes;
    struct store_space *space = &k->dt->housekeeping.space; /* until it is measured again */
    if (k->old.layout == 0) {
        space->bytes_used += k->bytes;
        space->bytes_free -= k->bytes < space->bytes_free ? k->bytes : space->bytes_free;
    }
    if (status == 0 && k->ask.replica == 0)
        log_repair(k);
    return status;
}

int part_build(struct co *co, const struct part_build_order *order, struct made *made)
{
    struct disk_target *dt = co->dt;
    struct part_build k = {.co = co,
                           .dt = dt,
                           .ask = *order,
                           .part = part_id(&order->id, order->cold.layout, order->part),
                           .shard = cold_shard_number(dt, &order->id)};
    struct slice key = slice_of(&k.part, sizeof k.part);
    int status = 0;
    CHECK(cold_is_valid(&order->cold) && order->part < layout_copies(order->cold.layout));
    *made = (struct made){.cold = order->cold};
    if (map_get_bytes(&dt->parts->making, key) ||
        (order->replica != 0 && deletes_may_hit(dt, &order->id, order->cold.layout)))
        return -ERR_BUSY;
    (void)map_put_bytes(&dt->parts->making, key, &k);
    k.table = xcalloc(HEAD_BLOCKS_MAX, BLOCK_SIZE);

    /* Only an encoding from a chunk's own replicas compares lengths. The leader needs all parts,
     * so it is enough that part 0 does. */
    if (order->replica != 0 && order->source.layout == 0 && order->packed_length == 0 &&
        order->part == 0)
        status = learn_longest(&k);
    if (status == 0 && order->replica != 0)
        status = describe_source(&k);
    if (status == 0)
        status = co_work(co, dt->behind, look_at_old, &k);
    if (status == 0 && !k.is_old_good)
        status = write_part(&k);

    /* The leader deletes the source if such a build succeeds. */
    CHECK(status != 0 || order->replica == 0 || (k.at == part_blocks(&k) && k.gained > 0));
    CHECK(k.ask.cold.length >= order->cold.length); /* no lost end is hidden (D8) */
    free(k.table);
    (void)map_remove_bytes(&dt->parts->making, key);
    *made = (struct made){k.ask.cold, k.lost > 0, k.bytes, k.gained, k.lost};
    return co_result(co, status);
}
