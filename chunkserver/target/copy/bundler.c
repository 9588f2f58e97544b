/* Copies small chunks into a bundle, and writes its table of contents (docs/internals/bundles.md).
 *
 * The members' old copies are deleted once the bundle is committed. So success must mean:
 *   - Each member that the table of contents lists is exact and whole. Its blocks have matched
 *     their CRCs, its replicas agree (E41), it is at least as long as the leader knows it, and no
 *     member of its shard could still bring newer bytes (E22). Otherwise it is left out.
 *   - Both chunks are durable and finished, the bundle first. So a restore that finds a finished
 *     table of contents may use it.
 * Nothing is written twice: after a change of the shard's epoch the task fails, and the leader
 * begins another bundle.
 *
 * bundler_run, at the end of this file, reads each member in turn, and appends it to the bundle at
 * the next block. A member comes from a chunk of its own, or, if m->bundle is not 0, from an older
 * bundle. That bundle is cold if m->cold.layout is not 0. The *table of contents* is a second
 * chunk, with the id, length and version of each member. Both are written as drafts (draft.h), and
 * a draft is *finished* when a last write has given it an ordinary version. */
#include "chunkserver/target/copy/bundler.h"

#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/copy/draft.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum {
    PIECE_BLOCKS = MEMBER_BYTES_MAX / BLOCK_SIZE,
    READ_PATIENCE_MS = 5000, /* for all members together */
};

/* A draft that grows at its end, a piece at a time. */
struct output {
    struct draft draft;
    struct buf *piece;        /* NULL if it is empty */
    uint32_t written, filled; /* blocks: before the piece, and in it */
    uint32_t crcs[PIECE_BLOCKS];
};

struct bundler {
    struct co *co;
    struct output out;
    struct retries retries;
    /* A member counts only if all its replicas are in sync, and can be compared. */
    bool compares_all;
};

/* ---- writing ---- */

static int send_piece(struct output *o)
{
    if (o->filled == 0)
        return 0;
    uint32_t size = o->filled * BLOCK_SIZE;
    struct msg_chunk_write m = {.offset = o->written * BLOCK_SIZE,
                                .length = size,
                                .flags = CHUNK_WRITE_CREATE,
                                .crcs = slice_of(o->crcs, o->filled * sizeof *o->crcs)};
    int status = o->written == 0 ? draft_begin(&o->draft) : 0;
    if (status == 0)
        status = draft_write(&o->draft, m, &(struct net_slice){o->piece, 0, size});
    buf_unref(o->piece);
    o->piece = NULL;
    o->written += o->filled;
    o->filled = 0;
    return status;
}

/* Pads the last block with zeros. */
static int append(struct output *o, struct slice data)
{
    int status = 0;
    for (size_t at = 0; status == 0 && at < data.size; at += BLOCK_SIZE) {
        size_t size = data.size - at < BLOCK_SIZE ? data.size - at : BLOCK_SIZE;
        CHECK(o->filled < PIECE_BLOCKS && o->written + o->filled < CHUNK_BLOCK_COUNT);
        o->piece = o->piece ? o->piece : buf_create(MEMBER_BYTES_MAX);
        uint8_t *block = o->piece->data + (size_t)o->filled * BLOCK_SIZE;
        memcpy(block, data.data + at, size);
        memset(block + size, 0, BLOCK_SIZE - size);
        o->crcs[o->filled] = chunk_block_crc(&o->draft.id, o->written + o->filled, block);
        status = ++o->filled == PIECE_BLOCKS ? send_piece(o) : 0;
    }
    return status;
}

/* Writes the rest, syncs the draft, and finishes it. START_OVER says that the epoch has changed. */
static int finish_output(struct output *o)
{
    int status = send_piece(o);
    CHECK(status != 0 || o->draft.bytes == (uint64_t)o->written * BLOCK_SIZE);
    if (status == 0)
        status = draft_sync(&o->draft);
    if (status == 0)
        status = draft_finish(&o->draft);
    return status == START_OVER ? -ERR_STALE : status;
}

/* ---- reading ---- */

/* Where a member is, and what was read of it. */
struct source {
    struct chunk_id id;
    uint32_t first, size; /* blocks, and bytes to ask for */
    struct co_read got;
};

/* Checks the member's blocks against their CRCs. Zeroes the holes, which have the CRC 0. */
static int verify_member(const struct source *s, uint32_t length)
{
    for (uint32_t i = 0; i < member_blocks(length); i++) {
        uint8_t *block = s->got.data->data + (size_t)i * BLOCK_SIZE;
        uint32_t left = s->got.read.size - i * BLOCK_SIZE,
                 size = left < BLOCK_SIZE ? left : BLOCK_SIZE;
        if (s->got.crcs[i] == 0)
            memset(block, 0, size);
        else if (chunk_block_crc_padded(&s->id, s->first + i, block, size) != s->got.crcs[i])
            return -ERR_CORRUPT;
    }
    return 0;
}

/* Sets m->length and m->seq to what the bundle gets. A chunk of its own is taken whole, because a
 * snapshot may have more of it than the file. */
static int accept_member(const struct source *s, struct rec_member *m)
{
    const struct store_read *r = &s->got.read;
    uint32_t length = m->bundle != 0 ? m->length : r->length;
    if (length > MEMBER_BYTES_MAX)
        return -ERR_FILE_TOO_BIG;
    if (length < m->length || r->size < length || length == 0)
        return -ERR_LOST_CHUNK;
    int status = verify_member(s, length);
    if (status != 0)
        return status;
    m->length = length;
    m->seq = m->bundle != 0 ? m->seq : r->version.seq;
    return 0;
}

static int read_replica(struct co *co, struct source *s, uint32_t target, uint8_t layout,
                        uint32_t expected)
{
    struct msg_chunk_read_r r;
    int status = co_call_with(co, target,
                              MESSAGE(chunk_read, .id = s->id,
                                      .shard = table_shard_of_chunk(co->dt, &s->id, layout),
                                      .offset = s->first * BLOCK_SIZE, .length = s->size,
                                      .session = ALLOWLIST_SERVERS | co->dt->target),
                              (struct rpc_call_options){.bulk_bytes = expected});
    if (status == 0)
        status = decode_chunk_read_r(co->reply.body, &r);
    if (status != 0)
        return status;
    uint32_t size = co->reply.payload ? co->reply.payload_size : 0;
    if (r.crcs.size < member_blocks(size) * sizeof(uint32_t))
        return -ERR_PROTOCOL;
    s->got = (struct co_read){.read = {.version = {r.version_epoch, r.version_seq},
                                       .length = r.chunk_length,
                                       .size = size},
                              .data = co->reply.payload,
                              .crcs = xmalloc(r.crcs.size + 1)};
    co->reply.payload = NULL;
    if (r.crcs.size > 0)
        memcpy(s->got.crcs, r.crcs.data, r.crcs.size);
    return 0;
}

/* Asks each in-sync replica in turn, this target's own first. If all fail, a transient error is
 * returned in preference to a permanent one, so that the caller tries again. A chunk of its own is
 * not read while a witness of a full restart may still bring newer bytes (E22). */
static int read_warm(struct co *co, struct source *s, struct rec_member *m, uint8_t layout)
{
    struct wire_shardref shard = table_shard_of_chunk(co->dt, &s->id, layout);
    struct chain_view chain = shard_table_chain(&co->dt->table, layout, shard.shard);
    int status = -ERR_UNAVAILABLE, worst = 0;
    unsigned own = 0;
    if (chain.reader_count == 0 || (m->bundle == 0 && shard_may_get_newer_bytes(shard_table_shard(
                                                          &co->dt->table, layout, shard.shard))))
        return status;
    while (own < chain.reader_count && chain.reader[own] != co->dt->target)
        own++;
    for (unsigned i = 0; i < chain.reader_count && status != 0; i++) {
        co_read_release(&s->got);
        status =
            read_replica(co, s, chain.reader[(own + i) % chain.reader_count], layout, m->length);
        status = status == 0 ? accept_member(s, m) : status;
        worst = worst == 0 || err_retry(status) != RETRY_NEVER ? status : worst;
    }
    return status == 0 ? 0 : worst;
}

/* Reads a member with replicas, unless they differ from each other. */
static int read_compared(const struct bundler *b, struct source *s, struct rec_member *m)
{
    uint8_t layout = b->out.draft.layout;
    int status =
        differences_rule_out(b->co, &(struct replica_range){s->id, layout, s->first * BLOCK_SIZE,
                                                            s->size, b->compares_all});
    return status == 0 ? read_warm(b->co, s, m, layout) : status;
}

static int read_cold(struct co *co, struct source *s, struct rec_member *m)
{
    struct msg_cold_read ask = {
        .id = s->id, .cold = m->cold, .offset = s->first * BLOCK_SIZE, .length = s->size};
    co_read_release(&s->got);
    int status = cold_read(co, &ask, COLD_MEMBERS, &s->got);
    return status == 0 ? accept_member(s, m) : status;
}

static bool is_damage(int status)
{
    return status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT || err_retry(status) == RETRY_NEVER;
}

/* Reads one member, with retries, and appends it. A member that cannot be read or does not fit is
 * left out: m->length becomes 0. m->is_left_out is set only if the member itself is too long for
 * such a bundle. An error is returned only if the whole bundle fails. */
static int copy_member(struct bundler *b, struct rec_member *m)
{
    bool is_packed = m->bundle != 0;
    struct source s = {.id = is_packed ? (struct chunk_id){m->bundle, m->bundle_index, 0} : m->id,
                       .first = is_packed ? m->bundle_block : 0,
                       .size =
                           is_packed ? member_blocks(m->length) * BLOCK_SIZE : MEMBER_BYTES_MAX};
    int status = TRY_AGAIN;
    while (status == TRY_AGAIN) {
        status = m->cold.layout != 0 ? read_cold(b->co, &s, m) : read_compared(b, &s, m);
        if (status != 0 && !is_damage(status))
            status = retries_pause(b->co, &b->retries, status);
    }
    m->is_left_out = status == -ERR_FILE_TOO_BIG;
    if (status != 0 ||
        b->out.written + b->out.filled + member_blocks(m->length) > CHUNK_BLOCK_COUNT)
        m->length = 0;
    CHECK(m->length == 0 || s.got.data != NULL);
    CHECK(m->length <= s.got.read.size && m->length <= MEMBER_BYTES_MAX);
    status = m->length != 0 ? append(&b->out, slice_of(s.got.data->data, m->length)) : 0;
    co_read_release(&s.got);
    return co_result(b->co, status);
}

/* ---- the bundle ---- */

bool bundler_is_valid(const struct rec_copy_task *ask)
{
    struct rec_member m;
    struct slice at = ask->members;
    for (unsigned count = 0; at.size > 0; count++) {
        if (count == BUNDLE_MEMBERS_MAX || !rec_member_next(&at, &m) || m.length > MEMBER_BYTES_MAX)
            return false;
        struct packed p = {m.bundle, m.bundle_index, m.bundle_block, m.length, 0};
        if ((m.bundle != 0 && (!packed_is_valid(&p) || packed_is_single(&p))) ||
            (m.cold.layout != 0 && (m.bundle == 0 || !cold_is_valid(&m.cold))))
            return false;
    }
    return chunk_id_is_bundle(&ask->id) && ask->id.index == BUNDLE_OF_SERVER &&
           layout_is_valid(ask->new_layout) && layout_is_valid(ask->contents_layout);
}

static int write_members(struct bundler *b, struct slice members, struct bucket *bucket,
                         struct bytes *contents)
{
    struct rec_member m;
    int status = 0;
    while (status == 0 && rec_member_next(&members, &m)) {
        status = co_throttle(b->co, bucket, member_blocks(m.length) * BLOCK_SIZE);
        if (status == 0)
            status = copy_member(b, &m);
        put_rec_member(contents, &(struct rec_member){.id = m.id,
                                                      .length = m.length,
                                                      .seq = m.seq,
                                                      .is_left_out = m.is_left_out});
    }
    return status == 0 && b->out.written + b->out.filled > 0 ? finish_output(&b->out) : status;
}

/* The size of the records stands before them, because the last block is padded. */
int bundler_write_contents(struct co *co, uint64_t bundle, uint8_t layout, struct slice contents)
{
    struct output *o = xcalloc(1, sizeof *o);
    struct bytes all = {0};
    o->draft = (struct draft){.co = co, .id = bundle_contents_id(bundle), .layout = layout};
    put_u32(&all, (uint32_t)contents.size);
    bytes_append(&all, contents.data, contents.size);
    int status = append(o, bytes_slice(&all));
    if (status == 0)
        status = finish_output(o);
    bytes_release(&all);
    buf_unref(o->piece);
    free(o);
    return co_result(co, status);
}

int bundler_run(struct co *co, const struct rec_copy_task *ask, struct bucket *bucket,
                struct bytes *ret_contents, uint64_t *ret_bytes)
{
    struct bundler *b = xcalloc(1, sizeof *b);
    CHECK(bundler_is_valid(ask) && ret_contents->size == 0);
    b->co = co;
    b->compares_all = ask->compares_all != 0;
    b->out.draft = (struct draft){.co = co, .id = ask->id, .layout = ask->new_layout};
    b->retries.patience_ms = READ_PATIENCE_MS;
    int status = write_members(b, ask->members, bucket, ret_contents);
    *ret_bytes = b->out.draft.bytes;
    CHECK(status != 0 || *ret_bytes == 0 || b->out.draft.is_synced); /* before its contents */
    buf_unref(b->out.piece);
    free(b);
    if (status == 0 && *ret_bytes > 0)
        status = bundler_write_contents(co, ask->id.inode, ask->contents_layout,
                                        bytes_slice(ret_contents));
    if (status != 0)
        bytes_release(ret_contents);
    return co_result(co, status);
}
