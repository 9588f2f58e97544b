/* Makes one part on this disk, window by window: from a replica, from the same part elsewhere, or
 * from k others. Cooling, repairs, drains and the scrub all come here. The store's import makes the
 * part whole and flushed, or leaves the old one. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"

/* NAME reads the replica's CRCs, which give the chunk's struct cold. LOOK verifies the part that is
 * here already. COPY fetches and stores a window. CLOSE completes or aborts the import. */
enum step { MAKE_NAME, MAKE_LOOK, MAKE_COPY, MAKE_CLOSE, MAKE_ENDED };

struct part_build {
    struct disk_target *dt;
    struct part_build_order ask;
    struct chunk_id part;
    uint32_t shard;
    enum step step;
    struct loop_timer timer; /* for the start and the end */
    struct work work;
    bool is_listed, is_throttled;
    uint32_t reserved_bytes;
    int status;
    unsigned asked_count; /* readers of the warm shard that have told their length */
    struct chunk_version replica_version;
    uint32_t *table; /* the head: the CRCs of the chunk */
    bool table_good[HEAD_BLOCKS_MAX];
    struct store_entry old; /* the part that was here; zero if none of this version was */
    bool is_old_good;
    struct store_import *import;
    uint32_t at; /* the next block of the part */
    struct fetched window;
    bool has_no_source; /* no disk has any part, so nobody is asked again */
    uint32_t gained, lost;
    uint64_t bytes;
};

static void go_on(struct part_build *k);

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

static void work_done(struct work *work)
{
    struct part_build *k = CONTAINER_OF(work, struct part_build, work);
    buf_unref(k->window.data);
    k->window.data = NULL;
    if (k->dt->closing)
        return;
    store_status_note(k->dt, work->status);
    k->status = k->status != 0 ? k->status : work->status;
    go_on(k);
}

static void submit(struct part_build *k, void (*run)(struct work *))
{
    k->work = (struct work){.run = run, .done = work_done};
    CHECK(work_submit(k->dt->behind, &k->work) == 0);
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

static void look_run(struct work *work)
{
    struct part_build *k = CONTAINER_OF(work, struct part_build, work);
    struct chunk_version version = cold_version(&k->ask.cold);
    int status = store_stat(k->dt->store, &k->part, &k->old);
    if (status != 0 || chunk_version_compare(&k->old.version, &version) != 0 ||
        k->old.layout != k->ask.cold.layout) {
        k->old = (struct store_entry){0};
    } else {
        store_forget(k->dt->store, &k->old); /* the cache would hide rot on the disk */
        status = verify_old(k);
    }
    if (status == 0 && k->is_old_good && (k->old.flags & STORE_ENTRY_SUSPECT))
        status = store_clear_suspect(k->dt->store, &k->part);
    work->status = status == -ERR_LOST_CHUNK ? 0 : status;
    k->step = k->is_old_good ? MAKE_ENDED : MAKE_COPY;
}

/* E6: each block of data must match the CRC that its writer has computed. */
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

static int prepare_head(struct part_build *k, const struct part_blocks *b)
{
    const struct cold *cold = &k->ask.cold;
    memcpy(k->table, b->data, (size_t)b->count * BLOCK_SIZE);
    memcpy(k->table_good, b->good, b->count);
    blocks_seal(b);
    if (!memchr(b->good, 0, b->count) && cold_digest(k->table, cold->length) != cold->digest)
        return -ERR_CORRUPT;
    struct store_copy copy = {.version = cold_version(cold),
                              .length = cold_part_bytes(cold),
                              .shard = k->shard,
                              .layout = cold->layout};
    return store_import_begin(k->dt->store, &k->part, &copy, &k->import);
}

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

static void store_run(struct work *work)
{
    struct part_build *k = CONTAINER_OF(work, struct part_build, work);
    uint32_t crcs[WINDOW_BLOCKS];
    uint8_t states[WINDOW_BLOCKS];
    struct part_blocks b = {k->part, k->at,         window_count(k), k->window.data->data,
                            crcs,    k->window.good};
    work->status = k->at == 0 ? prepare_head(k, &b) : prepare_body(k, &b);
    if (work->status != 0)
        return;
    for (uint32_t i = 0; i < b.count; i++) {
        states[i] = b.good[i] ? STORE_BLOCK_GOOD : STORE_BLOCK_BAD;
        k->bytes += b.good[i] && crcs[i] != 0 ? BLOCK_SIZE : 0;
    }
    work->status =
        store_import_put(k->import, &(struct store_blocks){b.first, b.count, b.data, crcs, states});
    k->at += b.count;
}

static void end_run(struct work *work)
{
    struct part_build *k = CONTAINER_OF(work, struct part_build, work);
    work->status = store_import_end(k->import);
    k->import = NULL;
}

static void abort_run(struct work *work)
{
    struct part_build *k = CONTAINER_OF(work, struct part_build, work);
    store_import_abort(k->import);
    k->import = NULL;
    k->bytes = 0;
}

/* ---- the sources ---- */

static void fail(struct part_build *k, int status)
{
    k->status = k->status != 0 ? k->status : status;
    go_on(k);
}

static void on_window(void *arg, int status, struct fetched *f)
{
    struct part_build *k = arg;
    if (k->dt->closing)
        return;
    if (status == 0 && f->bad_count > 0 && (f->has_silent || !k->ask.keeps_losses))
        status = f->has_silent ? -ERR_UNAVAILABLE : -ERR_LOST_CHUNK;
    if (status != 0) {
        fail(k, status);
        return;
    }
    k->window = *f;
    k->window.data = buf_ref(f->data);
    k->has_no_source = !f->has_any;
    k->gained += f->gained;
    k->lost += f->bad_count;
    submit(k, store_run);
}

static void copy_window(struct part_build *k)
{
    uint32_t count = window_count(k);
    bool is_known = k->at == 0 && k->ask.replica != 0;
    bucket_take(k->ask.bucket, (int64_t)count * BLOCK_SIZE);
    if (!is_known && !k->has_no_source) {
        fetch_start(k->dt, &(struct fetch_order){.id = k->ask.id,
                                                 .cold = k->ask.cold,
                                                 .part = k->ask.part,
                                                 .first = k->at,
                                                 .count = count,
                                                 .replica = k->ask.replica,
                                                 .version = k->replica_version,
                                                 .is_repair = true,
                                                 .done = on_window,
                                                 .arg = k});
        return;
    }
    k->window.data = buf_create((size_t)count * BLOCK_SIZE);
    memset(k->window.good, is_known, count);
    if (is_known)
        memcpy(k->window.data->data, k->table, (size_t)count * BLOCK_SIZE);
    k->gained += is_known;
    submit(k, store_run);
}

/* A copy that is shorter than its slot has lost its end (D8). */
static int take_name(struct part_build *k, const struct rpc_reply *reply)
{
    struct cold *cold = &k->ask.cold;
    struct msg_chunk_read_r r;
    if (reply->status != 0)
        return reply->status == -ERR_LOST_CHUNK ? reply->status : -ERR_UNAVAILABLE;
    if (decode_chunk_read_r(reply->body, &r) != 0 || r.chunk_length > CHUNK_SIZE)
        return -ERR_PROTOCOL;
    if (r.chunk_length < cold->length)
        return -ERR_LOST_CHUNK;
    cold->length = r.chunk_length;
    cold->seq = r.version_seq;
    if (r.crcs.size != (size_t)cold_blocks(cold) * CRC_SIZE)
        return -ERR_PROTOCOL;
    memcpy(k->table, r.crcs.data, r.crcs.size);
    cold->digest = cold_digest(k->table, cold->length);
    k->replica_version = (struct chunk_version){r.version_epoch, r.version_seq};
    k->step = MAKE_LOOK;
    return 0;
}

static void on_name(void *arg, struct rpc_reply *reply)
{
    struct part_build *k = arg;
    if (k->dt->closing)
        return;
    int status = take_name(k, reply);
    k->status = k->status != 0 ? k->status : status;
    loop_timer_start_ms(&k->timer, 0);
}

static void on_other_length(void *arg, struct rpc_reply *reply)
{
    struct part_build *k = arg;
    struct msg_chunk_read_r r = {0};
    if (k->dt->closing)
        return;
    int status = reply->status != 0 ? reply->status : decode_chunk_read_r(reply->body, &r);
    if (status != 0 && status != -ERR_LOST_CHUNK && status != -ERR_CORRUPT)
        k->status = k->status != 0 ? k->status : -ERR_UNAVAILABLE;
    else if (r.chunk_length > k->ask.cold.length && r.chunk_length <= CHUNK_SIZE)
        k->ask.cold.length = r.chunk_length;
    loop_timer_start_ms(&k->timer, 0);
}

/* E24: a file that shares the chunk may need more of it than the slot that cools. So the builder of
 * the first part asks the other replicas first: the source must be as long as each. */
static void ask_name(struct part_build *k)
{
    struct wire_shardref shard = table_shard_of_chunk(k->dt, &k->ask.id, k->ask.cold.warm_layout);
    struct chain_view chain = shard_table_chain(&k->dt->table, shard.layout, shard.shard);
    uint32_t target = k->ask.replica;
    while (k->ask.part == 0 && target == k->ask.replica && k->asked_count < chain.reader_count)
        target = chain.reader[k->asked_count++];
    bool is_source = target == k->ask.replica;
    bytes_clear(&k->dt->body);
    encode_chunk_read(&k->dt->body,
                      &(struct msg_chunk_read){.id = k->ask.id,
                                               .shard = shard,
                                               .length = is_source ? CHUNK_SIZE : BLOCK_SIZE,
                                               .flags = CHUNK_READ_CRCS});
    if (!peers_call(k->dt, target, MSG_chunk_read, NULL, is_source ? on_name : on_other_length, k))
        fail(k, -ERR_UNAVAILABLE);
}

/* ---- steps ---- */

/* E19: a new part leaves the reserve free. The repair of one that is here may use it. */
static int reserve(struct part_build *k)
{
    struct parts *all = k->dt->parts;
    const struct store_space *space = &k->dt->housekeeping.space;
    uint32_t bytes = cold_part_bytes(&k->ask.cold);
    bool has_inode = space->inodes_total == 0 || space->inodes_free > 0;
    if (k->old.layout == 0 && (space->bytes_free < all->making_bytes + bytes || !has_inode)) {
        k->dt->heartbeat.lacks_space = true;
        return -ERR_NO_SPACE;
    }
    k->reserved_bytes = bytes;
    all->making_bytes += bytes;
    return 0;
}

static void tell(const struct part_build *k)
{
    char part[CHUNK_ID_TEXT_SIZE];
    bool was_flawless = k->old.layout != 0 && !(k->old.flags & STORE_ENTRY_LOST);
    if (k->status != 0 || k->is_old_good)
        return;
    chunk_id_format(&k->part, part);
    k->dt->rot.found += was_flawless;
    if (k->lost > 0 && !(k->old.flags & STORE_ENTRY_LOST))
        log_error("part.lost", "part=%s shard=%u-%x: too few disks have its blocks", part,
                  k->ask.cold.layout, k->shard);
    else if (k->old.layout != 0 && k->gained > 0)
        log_warn("part.repaired", "part=%s shard=%u-%x blocks=%u", part, k->ask.cold.layout,
                 k->shard, k->gained);
}

/* Starts the next action. Nothing of the part builder is under way. */
static void go_on(struct part_build *k)
{
    k->is_throttled = false;
    if (k->step == MAKE_COPY && k->status == 0 && k->reserved_bytes == 0)
        k->status = reserve(k);
    if (k->step != MAKE_ENDED && (k->status != 0 || (k->import && k->at == part_blocks(k))))
        k->step = k->import ? MAKE_CLOSE : MAKE_ENDED;
    switch (k->step) {
    case MAKE_NAME:
        ask_name(k);
        break;
    case MAKE_LOOK:
        submit(k, look_run);
        break;
    case MAKE_COPY:
        k->is_throttled = !bucket_allows(k->ask.bucket);
        if (!k->is_throttled)
            copy_window(k);
        break;
    case MAKE_CLOSE: /* a part whose losses are known is replaced only by a better one */
        k->step = MAKE_ENDED;
        submit(k, k->status == 0 && (k->gained > 0 || !(k->old.flags & STORE_ENTRY_LOST))
                      ? end_run
                      : abort_run);
        break;
    case MAKE_ENDED:
        loop_timer_start_ms(&k->timer, 0);
        break;
    }
}

static void on_timer(void *arg)
{
    struct part_build *k = arg;
    if (k->dt->closing)
        return;
    if (k->step != MAKE_ENDED) {
        go_on(k);
        return;
    }
    tell(k);
    k->ask.done(k->ask.arg, k->status, &(struct made){k->ask.cold, k->lost > 0, k->bytes});
}

static struct slice key_of(const struct part_build *k)
{
    return slice_of(&k->part, sizeof k->part);
}

struct part_build *part_build_create(struct disk_target *dt, const struct part_build_order *order)
{
    struct part_build *k = xcalloc(1, sizeof *k);
    k->dt = dt;
    k->ask = *order;
    k->part = part_id(&order->id, order->cold.layout, order->part);
    k->shard = cold_shard_number(dt, &order->id);
    k->table = xcalloc(HEAD_BLOCKS_MAX, BLOCK_SIZE);
    k->step = order->replica != 0 ? MAKE_NAME : MAKE_LOOK;
    k->is_listed = !map_get_bytes(&dt->parts->making, key_of(k));
    if (k->is_listed)
        (void)map_put_bytes(&dt->parts->making, key_of(k), k);
    else
        k->status = -ERR_BUSY;
    loop_timer_init(&k->timer, dt->loop, on_timer, k);
    loop_timer_start_ms(&k->timer, 0);
    return k;
}

void part_build_destroy(struct part_build *take_part_build)
{
    struct part_build *k = take_part_build;
    if (!k)
        return;
    loop_timer_stop(&k->timer);
    if (k->is_listed)
        (void)map_remove_bytes(&k->dt->parts->making, key_of(k));
    k->dt->parts->making_bytes -= k->reserved_bytes;
    uint64_t *free_bytes = &k->dt->housekeeping.space.bytes_free; /* until it is measured again */
    if (k->old.layout == 0)
        *free_bytes -= k->bytes < *free_bytes ? k->bytes : *free_bytes;
    store_import_drop(k->import); /* only a closing target has one here */
    free(k->table);
    free(k);
}

void part_build_cancel(struct part_build *k, int status)
{
    k->status = k->status != 0 ? k->status : status;
    part_build_resume(k);
}

void part_build_resume(struct part_build *k)
{
    if (k->is_throttled)
        go_on(k);
}
