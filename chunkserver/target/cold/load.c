/* Reads blocks of the erasure-coded parts on this disk, for this target and for its peers
 * (part_read).
 *
 * A part begins with a *head*, which has the CRCs of the whole chunk. Its *piece* of data or parity
 * follows, in *groups* of GROUP_BLOCKS blocks. A group is *plain*, or *packed*: compressed, with
 * holes behind the compressed bytes. The group's CRCs tell its form (chunkserver/code/group.h).
 * This file decompresses packed groups, so callers see only plain blocks.
 *
 * The caller names the version that it wants (struct cold), and a part of any other version counts
 * as missing. So parts of different versions are never decoded together. A block that fails its CRC
 * is marked as bad in the result. That is not an error, because other parts can replace the block.
 *
 * This file changes no part. It tells the *backfill*, which rebuilds parts, about those that need
 * repair. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/xalloc.h"

/* ---- on a worker ---- */

/* Reads blocks as they are stored, or only their CRCs if b->data is NULL. Returns -ERR_LOST_CHUNK
 * if the part is missing, damaged, too short, or of another version. */
static int read_stored(struct store *store, const struct cold *cold, const struct part_blocks *b)
{
    struct chunk_version version = cold_version(cold);
    struct store_read read;
    int status = store_read(store, &b->id, b->first * BLOCK_SIZE, b->count * BLOCK_SIZE, 0, b->data,
                            b->crcs, &read, NULL);
    if (status == -ERR_CORRUPT || (status == 0 && (read.size != b->count * BLOCK_SIZE ||
                                                   chunk_version_compare(&read.version, &version))))
        return -ERR_LOST_CHUNK;
    return status;
}

static int load_plain(struct store *store, const struct cold *cold, const struct part_blocks *b)
{
    int status = read_stored(store, cold, b);
    if (status == 0)
        (void)blocks_verify(b);
    return status;
}

/* Reads and decompresses the whole group, and copies out the blocks that `into` asks for. */
static int load_packed(struct store *store, const struct cold *cold, struct part_blocks group,
                       const struct part_blocks *into)
{
    uint32_t skipped = into->first - group.first;
    group.data = xmalloc((size_t)group.count * BLOCK_SIZE);
    int status = read_stored(store, cold, &group);
    if (status == 0) {
        group_unpack(&group);
        memcpy(into->data, group.data + (size_t)skipped * BLOCK_SIZE,
               (size_t)into->count * BLOCK_SIZE);
        memcpy(into->crcs, group.crcs + skipped, into->count * sizeof *into->crcs);
        memcpy(into->good, group.good + skipped, into->count);
    }
    free(group.data);
    return status;
}

/* For a group whose last CRC reads as lost. One block in 2^32 really has that CRC. If the block
 * matches it, the block is no hole, and so the group is plain. */
static bool last_block_is_good(struct store *store, const struct cold *cold,
                               const struct part_blocks *group)
{
    uint8_t data[BLOCK_SIZE];
    struct part_blocks last = {group->id,  group->first + group->count - 1, 1, data, group->crcs,
                               group->good};
    return load_plain(store, cold, &last) == 0 && last.good[0];
}

/* Loads `into`, which lies within `group`. It reads the group's CRCs to learn its form, then the
 * data, and then the CRCs again. A part builder may replace the file in between, and store the
 * group in the other form. The CRCs then differ, and the result is -ERR_BUSY. */
static int load_in_group(struct store *store, const struct cold *cold, struct part_blocks group,
                         const struct part_blocks *into)
{
    uint32_t before[GROUP_BLOCKS], crcs[GROUP_BLOCKS];
    bool good[GROUP_BLOCKS];
    group.crcs = before;
    int status = read_stored(store, cold, &group);
    if (status != 0)
        return status;
    enum group_form form = group_form_of(before, group.count);
    group.crcs = crcs;
    group.good = good;
    if (form == GROUP_UNKNOWN && !last_block_is_good(store, cold, &group)) {
        memset(into->good, false, into->count); /* without the form, no block can be trusted */
        blocks_checksum(into);
        return 0;
    }
    status = form == GROUP_PACKED ? load_packed(store, cold, group, into)
                                  : load_plain(store, cold, into);
    if (status == 0)
        status = read_stored(store, cold, &group);
    return status == 0 && memcmp(before, crcs, group.count * sizeof *crcs) != 0 ? -ERR_BUSY
                                                                                : status;
}

/* Reads and verifies blocks that lie either all in the head or all behind it, group by group. */
int part_load(struct store *store, const struct cold *cold, const struct part_blocks *into)
{
    uint32_t head = cold_head_blocks(cold), end = head + cold_piece_blocks(cold);
    int status = 0;
    if (into->first < head)
        return load_plain(store, cold, into); /* the head is never compressed */
    for (uint32_t done = 0; status == 0 && done < into->count;) {
        /* `first` and `count` describe the group that contains block `at`. */
        uint32_t at = into->first + done, first = at - (at - head) % GROUP_BLOCKS;
        uint32_t count = end - first < GROUP_BLOCKS ? end - first : GROUP_BLOCKS;
        uint32_t left = into->count - done, rest = first + count - at;
        struct part_blocks portion = {into->id,
                                      at,
                                      left < rest ? left : rest,
                                      into->data + (size_t)done * BLOCK_SIZE,
                                      into->crcs + done,
                                      into->good + done};
        status = load_in_group(store, cold,
                               (struct part_blocks){.id = into->id, .first = first, .count = count},
                               &portion);
        done += portion.count;
    }
    return status;
}

/* Says what the result of part_load calls for: PART_MISSED if the part is not here in that version,
 * PART_UNVERIFIED if it may be damaged, and else PART_FINE. */
enum part_need part_need_of(struct store *store, const struct cold *cold,
                            const struct part_blocks *loaded, int status)
{
    struct chunk_version version = cold_version(cold);
    struct store_entry e;
    /* If the store lists the part in this version and yet could not read it, it may be damaged. */
    if (status == -ERR_LOST_CHUNK)
        return store_stat(store, &loaded->id, &e) == 0 &&
                       chunk_version_compare(&e.version, &version) == 0
                   ? PART_UNVERIFIED
                   : PART_MISSED;
    /* A bad block needs attention unless the store has already recorded it as lost. */
    bool is_known = true;
    for (uint32_t i = 0; status == 0 && is_known && i < loaded->count; i++)
        if (!loaded->good[i] &&
            store_lost_block(store, &loaded->id, loaded->first + i, &is_known) != 0)
            is_known = false;
    return is_known ? PART_FINE : PART_UNVERIFIED;
}

/* ---- part_read ---- */

/* One part_read request, while a worker serves it. */
struct serving {
    struct work work;
    struct pending *pending;
    struct store *store;
    struct msg_part_read ask;
    enum part_need need;
    struct buf *data;
    struct part_blocks blocks;
    uint32_t crcs[WINDOW_BLOCKS];
    bool good[WINDOW_BLOCKS];
};

/* True if the request names existing part numbers, and at most WINDOW_BLOCKS blocks that lie either
 * all in the head or all after it. */
static bool is_valid_request(const struct msg_part_read *m)
{
    if (!cold_is_valid(&m->cold) || chunk_id_is_part(&m->id) || m->parts == 0 ||
        m->parts >> layout_copies(m->cold.layout) != 0 || m->count == 0 || m->count > WINDOW_BLOCKS)
        return false;
    uint32_t head = cold_head_blocks(&m->cold);
    uint32_t end = m->first < head ? head : head + cold_piece_blocks(&m->cold);
    return m->first < end && m->count <= end - m->first;
}

static int serve_part(struct serving *s, unsigned part)
{
    const struct msg_part_read *m = &s->ask;
    s->blocks = (struct part_blocks){
        part_id(&m->id, m->cold.layout, part), m->first, m->count, s->data->data, s->crcs, s->good};
    return part_load(s->store, &m->cold, &s->blocks);
}

/* Runs on a worker. The request may accept any of several parts. This serves the first of them that
 * is here and has no bad block in the range. Failing that, it reads again the last one that had bad
 * blocks. Any error other than a missing part ends the search. */
static void serve_run(struct work *work)
{
    struct serving *s = CONTAINER_OF(work, struct serving, work);
    bool is_single_part = __builtin_popcount(s->ask.parts) == 1, is_done = false;
    unsigned damaged_part = SLOTS_MAX;
    work->status = -ERR_LOST_CHUNK;
    for (unsigned part = 0; !is_done && part < SLOTS_MAX; part++) {
        if (!(s->ask.parts >> part & 1))
            continue;
        work->status = serve_part(s, part);
        damaged_part = work->status == 0 && memchr(s->good, 0, s->ask.count) ? part : damaged_part;
        is_done = is_single_part || (work->status != -ERR_LOST_CHUNK && damaged_part != part);
    }
    if (!is_done && damaged_part != SLOTS_MAX)
        work->status = serve_part(s, damaged_part);
    if (is_single_part || work->status == 0)
        s->need = part_need_of(s->store, &s->ask.cold, &s->blocks, work->status);
}

static void reply_part(struct pending *p, struct chunk_version version,
                       const struct store_action *a)
{
    (void)version, (void)a;
    const struct serving *s = p->arg;
    struct net_slice blocks = {s->data, 0, s->blocks.count * BLOCK_SIZE};
    bytes_clear(&p->dt->body);
    encode_part_read_r(
        &p->dt->body,
        &(struct msg_part_read_r){.part = (uint8_t)part_number(&s->blocks.id),
                                  .crcs = slice_of(s->crcs, s->blocks.count * sizeof *s->crcs)});
    rpc_reply(p->rpc, MSG_part_read_r, bytes_slice(&p->dt->body), &blocks, 1);
}

static void serve_done(struct work *work)
{
    struct serving *s = CONTAINER_OF(work, struct serving, work);
    struct disk_target *dt = s->pending->dt;

    if (!dt->closing) { /* a closing target drops all pending requests */
        store_status_note(dt, work->status);
        backfills_tell(dt, s->ask.cold.layout, &s->blocks.id, s->need);
        pending_reply(s->pending, work->status, (struct chunk_version){0}, NULL);
    }
    buf_unref(s->data);
    free(s);
}

void parts_on_read(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_part_read m;
    if (decode_part_read(take_request->body, &m) != 0 || !is_valid_request(&m)) {
        rpc_reply_error(take_request, -ERR_INVALID, NULL, NULL);
        return;
    }
    struct serving *s = xcalloc(1, sizeof *s);
    s->ask = m;
    s->store = dt->store;
    s->data = buf_create((size_t)m.count * BLOCK_SIZE);
    s->pending = pending_create(dt, take_request);
    s->pending->reply = reply_part;
    s->pending->arg = s;
    s->work = (struct work){.run = serve_run, .done = serve_done};
    CHECK(work_submit(dt->pool, &s->work) == 0);
}
