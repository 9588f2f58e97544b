/* Adoption (CHAIN_WORK_STORE_ADOPT; docs/internals/authority.md). After all members of a shard were
 * down, the first to return is the *authority*. Its disk may have lost writes that the other
 * members, its *witnesses*, still have. So before the *core* (the state machine in
 * chunkserver/chain) uses a chunk, the coroutine `adopt` takes these steps:
 *
 *   1. It looks at the local copy, and asks each witness to describe its copy.
 *   2. If a witness has a better copy (chain_copy_is_better), that witness is the *winner*. Its
 *      copy is fetched in *pieces* of up to 1 MiB. The witness's side of this is adopt_export.
 *   3. Otherwise the local copy stays. But if this disk *went back* to an older image, it keeps
 *      only a copy that a witness *vouches* for, by having the chunk in a version that is not
 *      higher.
 *
 * This is safe for these reasons:
 *   - Every witness must answer, or the adoption fails: a silent one may have the newest copy.
 *   - The core lets nothing change the chunk here meanwhile. Each piece must come with the version
 *     and the length that won, so the result is no mix of two states.
 *   - The copy is a store import. It replaces the local one durably and at once, or not at all.
 *
 * The witness names long holes instead of sending them, since a write may wait for the copy.
 *
 * This file also keeps dt->lacking, a sample of the chunks that a disk came back without.
 * Heartbeats report it to the leader, so that health can name that disk. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/serve/co.h"
#include "common/base/check.h"
#include "common/base/clamp.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    PIECE_BLOCKS = 256,
    PIECE_BLOCKS_MIN = 8,
    HOLE_BLOCKS_MIN = 16, /* a shorter hole is sent as zeros: skipping it costs a round trip */
};

struct adoption {
    struct driver_action action;
    struct disk_target *dt;
    struct chunk_id id;
    struct wire_shardref shard;
    uint32_t witnesses[COPIES_MAX];
    struct chain_copy own;
    bool is_relied_on; /* for `own` */
    bool is_unvouched; /* our disk went back, and no witness has vouched for `own` yet */
    uint32_t winner;   /* 0 = our own copy is the best so far */
    struct store_copy best;
    struct block_map reserved; /* at the winner */
    struct store_import *import;
    /* The piece that has come. */
    struct store_blocks blocks;
    uint32_t hole_count; /* never-written blocks behind it */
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

/* Notes an unusable copy on this disk, unless it is a suspect at a member that is not in sync. A
 * resync flushes its copies at its end. So an unclean stop before that may leave a copy without a
 * header, however old the chunk is. That is no fault of the disk. */
void lacking_note_own(struct disk_target *dt, const struct chain_work *w, bool is_suspect)
{
    const struct shard *s = shard_table_shard(&dt->table, w->layout, w->shard);
    if (!is_suspect || (s && shard_has_in_sync(s, w->layout, dt->target)))
        lacking_note(dt, dt->target, &w->chunk);
}

/* Drops the rows that the leader has acknowledged. Rows are numbered since the start: l->first is
 * the number of rows[0], and `end` that of the first row which the heartbeat did not have. */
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

/* Ends `blocks` before the first run of at least HOLE_BLOCKS_MIN holes. Sets a->hole_count to the
 * number of holes (CRC 0) that directly follow the blocks. That count holds for `*ret_version`. */
static int cut_at_hole(struct store_action *a, struct store_blocks *blocks,
                       struct chunk_version *ret_version)
{
    uint32_t *crcs = xmalloc(CHUNK_BLOCK_COUNT * sizeof *crcs), end = 0, holes = 0;
    int status = store_crcs(a->dt->store, &a->item.chunk, crcs, &end, ret_version);
    for (uint32_t count = 0; status == 0 && count <= blocks->count; count++) {
        uint32_t at = blocks->first + count;
        for (holes = 0; at + holes < end && crcs[at + holes] == 0;)
            holes++;
        if (holes >= HOLE_BLOCKS_MIN)
            blocks->count = count;
    }
    a->hole_count = holes;
    free(crcs);
    return status;
}

/* Serves witness_read, on a worker: describes the local copy, and reads the blocks that were asked
 * for. An absent copy is no error, and leaves a->copy zero. A copy in another shard counts as
 * absent. */
int adopt_export(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    struct store_copy copy;
    a->data = buf_create(w->length);
    a->read_crcs = xmalloc((w->length / BLOCK_SIZE + 1) * sizeof *a->read_crcs);
    a->states = xmalloc(w->length / BLOCK_SIZE + 1);
    struct store_blocks blocks = {w->offset / BLOCK_SIZE, w->length / BLOCK_SIZE, a->data->data,
                                  a->read_crcs, a->states};
    struct chunk_version version = {0};
    bool skips = w->skips_holes && blocks.count > 0 && cut_at_hole(a, &blocks, &version) == 0;
    int status = store_export(a->dt->store, &w->chunk, &blocks, &copy);
    if (status == 0 && skips && chunk_version_compare(&copy.version, &version) != 0)
        return -ERR_BUSY; /* it has changed in between */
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

/* Opens the file, because the index alone would not know that it is gone. */
static int describe_own_copy(struct adoption *a, struct chain_copy *ret_copy)
{
    struct store_copy copy;
    int status = store_export(a->dt->store, &a->id, &(struct store_blocks){0}, &copy);
    bool exists = status == 0 && copy.layout == a->shard.layout && copy.shard == a->shard.shard;
    *ret_copy = exists ? copy_of(&copy) : (struct chain_copy){0};
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* Sets the result for the core: the copy that this target has now. */
static void set_loaded(struct adoption *a, const struct chain_copy *copy)
{
    struct chain_done *done = &a->action.done;
    done->exists = copy->exists;
    done->damaged = copy->damaged;
    done->lost = copy->lost;
    done->version = copy->version;
    /* An adopted copy with lost blocks counts as a suspect. The core then has it repaired from all
     * witnesses, of which another may have those blocks (H7). */
    done->suspect = copy->suspect || (a->winner && copy->lost);
}

/* The first block behind the piece and its holes. */
static uint32_t next_block(const struct adoption *a)
{
    return a->blocks.first + a->blocks.count + a->hole_count;
}

static bool is_last_piece(const struct adoption *a)
{
    return (uint64_t)next_block(a) * BLOCK_SIZE >= a->best.length;
}

/* Stores the piece. The first piece begins the import, and the last one completes it. */
static int put_piece(void *arg)
{
    struct adoption *a = arg;
    struct store *store = a->dt->store;
    struct chain_copy now;
    CHECK((a->import == NULL) == (a->blocks.first == 0));
    int status = a->import ? 0 : store_import_begin(store, &a->id, &a->best, &a->import);
    if (status == 0)
        status = store_import_put(a->import, &a->blocks);
    if (status != 0 || !is_last_piece(a))
        return status;
    CHECK(next_block(a) == (a->best.length + BLOCK_SIZE - 1) / BLOCK_SIZE);
    status = store_import_end(a->import);
    a->import = NULL;
    if (status == 0 && !block_map_is_empty(&a->reserved)) /* best effort: the copy matters more */
        (void)store_reserve(store, &a->id, &a->reserved);
    if (status == 0)
        status = describe_own_copy(a, &now);
    if (status == 0)
        set_loaded(a, &now);
    return status;
}

static int look_at_own(void *arg)
{
    struct adoption *a = arg;
    int status = describe_own_copy(a, &a->own);
    a->own.is_relied_on = a->is_relied_on;
    return status;
}

/* Drops a copy that no witness vouches for: the chunk was deleted, or the witnesses have lost it.
 * An error is better than old bytes (H3). */
static int drop_own(void *arg)
{
    struct adoption *a = arg;
    CHECK(a->is_unvouched && a->winner == 0);
    return store_delete(a->dt->store, &a->id, true);
}

/* ---- on the loop ---- */

static void log_adoption(struct adoption *a, int status)
{
    char chunk[CHUNK_ID_TEXT_SIZE];
    struct chain_copy theirs = copy_of(&a->best);
    chunk_id_format(&a->id, chunk);
    if (status == -ERR_NO_SPACE)
        log_error("chunk.not_adopted",
                  "chunk=%s from=%u: this disk has no space for a more complete replica, which "
                  "blocks recovery of the shard; free some space on the disk",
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

/* Asks a witness to describe its copy, and for `block_count` blocks from a->blocks.first on. The
 * results borrow from co->reply. */
static int ask_witness(struct co *co, const struct adoption *a, uint32_t target,
                       uint32_t block_count, struct msg_witness_read_r *ret_r,
                       struct store_copy *ret_copy)
{
    struct msg_witness_read m = {.id = a->id,
                                 .shard = a->shard,
                                 .sender = a->dt->target,
                                 .offset = a->blocks.first * BLOCK_SIZE,
                                 .length = block_count * BLOCK_SIZE,
                                 .skips_holes = block_count > 0};
    uint32_t left = a->best.length - m.offset;
    struct rpc_call_options options = {.bulk_bytes = m.length < left ? m.length : left};
    int status = co_call_with(co, target, MESSAGE_OF(witness_read, &m), options);
    if (status != 0)
        return status;
    if (co->reply.code != MSG_witness_read_r || decode_witness_read_r(co->reply.body, ret_r) != 0)
        return -ERR_PROTOCOL;
    *ret_copy = (struct store_copy){.version = {ret_r->version_epoch, ret_r->version_seq},
                                    .length = ret_r->chunk_length,
                                    .shard = a->shard.shard,
                                    .layout = a->shard.layout,
                                    .damaged = ret_r->damaged != 0,
                                    .suspect = ret_r->suspect != 0,
                                    .has_lost = ret_r->has_lost != 0};
    return 0;
}

static int compare_witness(struct co *co, struct adoption *a, uint32_t witness)
{
    struct msg_witness_read_r r;
    struct store_copy copy;
    int status = ask_witness(co, a, witness, 0, &r, &copy);
    if (status != 0)
        return status;
    struct chain_copy theirs = copy_of(&copy), best = a->winner ? copy_of(&a->best) : a->own;
    if (chain_copy_is_better(&theirs, &a->own) && chain_copy_is_better(&theirs, &best)) {
        a->winner = witness;
        a->best = copy;
    }
    a->is_unvouched = a->is_unvouched && !chain_copy_is_vouched(&theirs, &a->own);
    return 0;
}

/* Each request asks for twice the blocks that the last one has brought. The connection's flow
 * control counts what is asked for (B20), and a piece of a sparse chunk is much shorter than
 * PIECE_BLOCKS. */
static uint32_t blocks_to_ask(const struct adoption *a)
{
    uint32_t count = next_block(a) == 0 ? PIECE_BLOCKS : 2 * a->blocks.count;
    return (uint32_t)clamp_u64(count, PIECE_BLOCKS_MIN, PIECE_BLOCKS);
}

/* Fetches the piece behind the last one into a->blocks, which borrows from co->reply. */
static int fetch_piece(struct co *co, struct adoption *a)
{
    struct msg_witness_read_r r;
    struct store_copy copy;
    uint32_t asked_count = blocks_to_ask(a);
    a->blocks.first = next_block(a);
    int status = ask_witness(co, a, a->winner, asked_count, &r, &copy);
    if (status != 0)
        return status;
    if (chunk_version_compare(&copy.version, &a->best.version) != 0 ||
        copy.length != a->best.length || copy.damaged)
        return -ERR_BUSY; /* deleted meanwhile */
    size_t count = r.states.size;
    if (count > asked_count || r.crcs.size != count * sizeof *a->crcs ||
        co->reply.payload_size != count * BLOCK_SIZE)
        return -ERR_PROTOCOL;
    uint64_t end = a->blocks.first + count + (uint64_t)r.hole_count;
    if (end > ((uint64_t)copy.length + BLOCK_SIZE - 1) / BLOCK_SIZE ||
        (end == a->blocks.first && copy.length > 0))
        return -ERR_PROTOCOL;
    if (r.reserved.size == sizeof a->reserved)
        memcpy(&a->reserved, r.reserved.data, sizeof a->reserved);
    if (count > 0) {
        memcpy(a->crcs, r.crcs.data, r.crcs.size);
        memcpy(a->states, r.states.data, count);
        a->blocks.data = co->reply.payload->data;
    }
    a->blocks.count = (uint32_t)count;
    a->hole_count = r.hole_count;
    return 0;
}

static int import_best(struct co *co, struct adoption *a)
{
    struct chain_copy best = copy_of(&a->best);
    int status;
    CHECK(chain_copy_is_better(&best, &a->own));
    do {
        status = fetch_piece(co, a);
        if (status == 0)
            status = co_work_on_chunk(co, &a->id, put_piece, a);
    } while (status == 0 && !is_last_piece(a));
    CHECK(status != 0 || !a->import);
    co_abort_import(co, a->dt->pool, a->import);
    log_adoption(a, status);
    return status;
}

static int adopt(struct co *co, struct adoption *a)
{
    int status = co_work_on_chunk(co, &a->id, look_at_own, a);
    for (unsigned i = 0; status == 0 && i < COPIES_MAX && a->witnesses[i] != 0; i++)
        status = compare_witness(co, a, a->witnesses[i]);
    if (status != 0)
        return status;
    if (a->winner)
        return import_best(co, a);
    if (a->is_unvouched && a->own.exists)
        return co_work_on_chunk(co, &a->id, drop_own, a);
    set_loaded(a, &a->own);
    return 0;
}

static void run_adoption(struct co *co, void *arg)
{
    struct adoption *a = arg;
    a->action.done.status = adopt(co, a);
    driver_done(a->dt, &a->action);
}

static void adoption_free(struct driver_action *take_action)
{
    free(CONTAINER_OF(take_action, struct adoption, action));
}

void adopt_start(struct disk_target *dt, const struct chain_work *item)
{
    struct adoption *a = xcalloc(1, sizeof *a);
    list_init(&a->action.node);
    a->action.done.id = item->id;
    a->action.release = adoption_free;
    a->dt = dt;
    a->is_relied_on = item->is_relied_on;
    a->is_unvouched = item->went_back;
    a->id = item->chunk;
    a->shard = (struct wire_shardref){item->layout, item->shard, item->epoch};
    a->blocks = (struct store_blocks){.crcs = a->crcs, .states = a->states};
    memcpy(a->witnesses, item->witnesses, sizeof a->witnesses);
    co_start_queued(dt, &dt->cos.core_jobs, run_adoption, a);
}
