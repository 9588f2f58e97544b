/* Serves four requests that only read:
 *   - chunk_list: an operator's tool lists the chunks of a shard.
 *   - bundle_contents: a restore asks which members a bundle has.
 *   - chunk_check: a tool checks one copy of a chunk.
 *   - repair_read of a stray: a member fetches blocks from a target that has left the shard.
 *
 * They use the background workers, so that they do not delay clients. Three are a struct survey:
 * one function on a worker, after which survey_done replies.
 *
 * chunk_check is a coroutine instead, because it must see what a client's read would see. So for a
 * replica it first has the *core* (the state machine in chunkserver/chain) load the chunk, which
 * may repair it. For a cold chunk's data it makes an ordinary cold read, on the clients'
 * workers. */
#include <stdlib.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    LIST_MAX = 4096,    /* rows of one answer */
    VERIFY_BLOCKS = 256 /* a writer of the chunk waits for so many at most */
};

/* A request on a worker. */
struct survey {
    struct work work;
    struct pending *pending;
    struct store *store;
    struct msg_chunk_list list;
    struct msg_repair_read read;
    struct msg_bundle_contents contents;
    uint16_t code;
    struct store_entry *rows; /* of a listing */
    uint32_t row_count;
    struct bytes answer;
    struct net_slice payload;
};

/* A row is marked as `suspect` for any flaw: a flag in the index, or replicas that differ. */
static void encode_list(struct survey *v)
{
    struct bytes list = {0};
    /* No stop can tear a part: it is on the disk before it has a name. */
    unsigned harmless = layout_is_cold(v->list.layout) ? STORE_ENTRY_SUSPECT : 0;
    for (const struct store_entry *e = v->rows; e < v->rows + v->row_count; e++)
        put_rec_chunk_inventory(&list, &(struct rec_chunk_inventory){
                                           .id = e->id,
                                           .version_epoch = e->version.epoch,
                                           .version_seq = e->version.seq,
                                           .length = e->length,
                                           .suspect = (e->flags & ~harmless) != 0 ||
                                                      differences_has(v->pending->dt, &e->id)});
    v->code = MSG_resync_inventory_r;
    encode_resync_inventory_r(&v->answer,
                              &(struct msg_resync_inventory_r){
                                  .chunks = {.count = v->row_count, .raw = bytes_slice(&list)},
                                  .end = v->row_count == 0});
    bytes_release(&list);
}

static void survey_done(struct work *work)
{
    struct survey *v = CONTAINER_OF(work, struct survey, work);
    struct pending *p = v->pending;
    if (!p->dt->closing) {
        if (v->rows)
            encode_list(v);
        if (work->status != 0)
            rpc_reply_error(p->rpc, work->status, NULL, NULL);
        else
            rpc_reply(p->rpc, v->code, bytes_slice(&v->answer), &v->payload,
                      v->payload.size ? 1 : 0);
        p->rpc = NULL;
    }
    pending_drop(p);
    bytes_release(&v->answer);
    free(v->rows);
    buf_unref(v->payload.buf);
    free(v);
}

static void survey_submit(struct survey *take_survey, struct pending *take_pending,
                          void (*run)(struct work *))
{
    struct survey *v = take_survey;
    v->pending = take_pending;
    v->store = take_pending->dt->store;
    v->work = (struct work){.run = run, .done = survey_done, .status = -ERR_BUSY};
    if (work_submit(take_pending->dt->behind, &v->work) != 0)
        survey_done(&v->work);
}

/* ---- the chunks of a shard, by the index ---- */

/* Lists until it has at least one row, because an empty reply means the end. */
static void list_run(struct work *work)
{
    struct survey *v = CONTAINER_OF(work, struct survey, work);
    const struct msg_chunk_list *m = &v->list;
    struct store_cursor cursor = {m->after, m->shard, m->layout, m->after.inode != 0};
    v->rows = xmalloc(LIST_MAX * sizeof *v->rows);
    for (uint32_t count = 1; count > 0 && v->row_count == 0;) {
        work->status =
            store_list(v->store, m->layout, m->shard, &cursor, v->rows, LIST_MAX, &count);
        count = work->status == 0 ? count : 0;
        for (uint32_t i = 0; i < count; i++)
            if (!m->only_bundles || chunk_id_is_bundle(&v->rows[i].id))
                v->rows[v->row_count++] = v->rows[i];
    }
}

void survey_on_list(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_chunk_list m;
    int status = decode_chunk_list(take_request->body, &m);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    struct survey *v = xcalloc(1, sizeof *v);
    v->list = m;
    survey_submit(v, pending_create(dt, take_request), list_run);
}

/* ---- the table of contents of a bundle ---- */

/* Reads the chunk that lists a bundle's members: a size of 4 bytes, and then the records. It has no
 * holes, so a CRC of 0 is damage. -ERR_LOST_CHUNK: it is not here, or was never finished. */
static int read_contents(struct store *store, uint64_t bundle, struct bytes *ret_members)
{
    struct chunk_id id = bundle_contents_id(bundle);
    struct store_read read;
    uint8_t *data = xmalloc(MEMBER_BYTES_MAX);
    uint32_t crcs[MEMBER_BYTES_MAX / BLOCK_SIZE];
    int status =
        store_read(store, &id, 0, MEMBER_BYTES_MAX, STORE_READ_VERIFY, data, crcs, &read, NULL);
    if (status == 0 && chunk_seq_is_draft(read.version.seq))
        status = -ERR_LOST_CHUNK;
    if (status == 0 && (read.size < 4 || load_u32(data) > read.size - 4))
        status = -ERR_CORRUPT;
    for (uint32_t i = 0; status == 0 && i < member_blocks(read.size); i++)
        status = crcs[i] == 0 ? -ERR_CORRUPT : 0;
    if (status == 0)
        bytes_append(ret_members, data + 4, load_u32(data));
    free(data);
    return status;
}

/* A cold single has no table of contents. Instead, the header of each part has the member's id, as
 * its *label*, and the part's version encodes the member's length and seq. */
static int read_label(struct store *store, const struct chunk_id *part, struct bytes *ret_members)
{
    struct store_entry e;
    struct rec_member member = {.length = 0};
    int status = store_stat(store, part, &e);
    if (status == 0)
        status = store_label(store, part, &member.id);
    if (status != 0)
        return status;
    struct cold cold = cold_of_version(e.layout, e.version);
    member.length = cold.length;
    member.seq = cold.seq;
    put_rec_member(ret_members, &member);
    return cold_is_valid(&cold) && member.id.generation != 0 ? 0 : -ERR_CORRUPT;
}

static void contents_run(struct work *work)
{
    struct survey *v = CONTAINER_OF(work, struct survey, work);
    struct bytes members = {0};
    work->status = v->contents.part.inode != 0
                       ? read_label(v->store, &v->contents.part, &members)
                       : read_contents(v->store, v->contents.bundle, &members);
    v->code = MSG_bundle_contents_r;
    encode_bundle_contents_r(&v->answer,
                             &(struct msg_bundle_contents_r){.members = bytes_slice(&members)});
    bytes_release(&members);
}

void survey_on_contents(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_bundle_contents m;
    int status = decode_bundle_contents(take_request->body, &m);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    struct survey *v = xcalloc(1, sizeof *v);
    v->contents = m;
    survey_submit(v, pending_create(dt, take_request), contents_run);
}

/* ---- one copy, as a reader would find it ---- */

static int find_bad_blocks(struct store *store, const struct chunk_id *id,
                           struct block_map *ret_bad)
{
    uint32_t crcs[VERIFY_BLOCKS];
    uint8_t states[VERIFY_BLOCKS];
    struct store_copy copy;
    struct store_blocks blocks = {.count = VERIFY_BLOCKS,
                                  .data = xmalloc((size_t)VERIFY_BLOCKS * BLOCK_SIZE),
                                  .crcs = crcs,
                                  .states = states};
    int status = 0;
    for (; status == 0 && blocks.count == VERIFY_BLOCKS; blocks.first += VERIFY_BLOCKS) {
        status = store_export(store, id, &blocks, &copy);
        for (uint32_t i = 0; status == 0 && i < blocks.count; i++)
            block_map_set(ret_bad, blocks.first + i, blocks.first + i + 1,
                          states[i] != STORE_BLOCK_GOOD);
    }
    free(blocks.data);
    return status;
}

struct check {
    struct store *store;
    struct msg_chunk_check ask;
    struct msg_chunk_check_r reply;
    struct block_map bad;
};

/* On a worker. */
static int check_present(void *arg)
{
    struct check *c = arg;
    struct store_entry e = {0};
    int status = store_stat(c->store, &c->ask.id, &e);
    c->reply.has_lost = (e.flags & STORE_ENTRY_LOST) != 0;
    return status == 0 && c->ask.verify ? find_bad_blocks(c->store, &c->ask.id, &c->bad) : status;
}

static int check_replica(struct co *co, struct check *c)
{
    struct co_read got;
    int status = co_look(co, &c->ask.id, &c->ask.shard, &got);
    if (status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT) {
        bool is_absent = status == -ERR_LOST_CHUNK && !got.fault.header;
        c->reply.state = is_absent ? COPY_ABSENT : COPY_UNUSABLE;
        return 0;
    }
    c->reply = (struct msg_chunk_check_r){.state = COPY_PRESENT,
                                          .version_epoch = got.read.version.epoch,
                                          .version_seq = got.read.version.seq,
                                          .length = got.read.length,
                                          .differs = differences_has(co->dt, &c->ask.id)};
    return status != 0 ? status : co_work(co, co->dt->behind, check_present, c);
}

static void run_check(struct co *co, void *arg)
{
    struct rpc_request *request = arg;
    struct check c = {.store = co->dt->store};
    int status = co_result(co, decode_chunk_check(request->body, &c.ask));
    if (status == 0 && c.ask.cold.layout != 0)
        status = cold_check_chunk(co, &c.ask, &c.reply, &c.bad);
    else if (status == 0)
        status = check_replica(co, &c);
    c.reply.bad = slice_of(&c.bad, block_map_is_empty(&c.bad) ? 0 : sizeof c.bad);
    co_reply(co, request, status, MESSAGE_OF(chunk_check_r, &c.reply));
}

void survey_on_check(struct disk_target *dt, struct rpc_request *take_request)
{
    co_start_queued(dt, &dt->cos.checks, run_check, take_request);
}

/* ---- blocks of a stray ---- */

/* Sends version 0, which proves nothing, if a power cut may have left the header newer than the
 * blocks.
 *
 * A copy-on-write that cannot prove these blocks copies their loss into a new chunk. When the old
 * chunk is deleted, no member needs this stray any more, but an operator still does (D31). */
static void stray_run(struct work *work)
{
    struct survey *v = CONTAINER_OF(work, struct survey, work);
    const struct msg_repair_read *m = &v->read;
    uint32_t crcs[READ_SIZE_MAX / BLOCK_SIZE];
    struct store_fault fault = {0};
    struct store_read read = {0};
    v->payload.buf = buf_create(m->length);
    work->status = store_read(v->store, &m->id, m->offset, m->length, STORE_READ_VERIFY,
                              v->payload.buf->data, crcs, &read, &fault);
    if (fault.header)
        work->status = -ERR_LOST_CHUNK;
    if (work->status == 0 && m->is_last_chance)
        work->status = store_keep(v->store, &m->id);
    if (read.may_be_old)
        read.version = (struct chunk_version){0};
    v->payload.size = read.size;
    v->code = MSG_chunk_read_r;
    encode_chunk_read_r(
        &v->answer,
        &(struct msg_chunk_read_r){.version_epoch = read.version.epoch,
                                   .version_seq = read.version.seq,
                                   .chunk_length = read.length,
                                   .crcs = slice_of(crcs, read.size / BLOCK_SIZE * sizeof *crcs)});
}

void survey_read_stray(struct pending *take_pending, const struct msg_repair_read *m)
{
    struct survey *v = xcalloc(1, sizeof *v);
    v->read = *m;
    survey_submit(v, take_pending, stray_run);
}
