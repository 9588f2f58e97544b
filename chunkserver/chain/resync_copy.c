/* Copies one chunk from the source of a resync (this target) to a syncing member (the *peer*),
 * while clients keep writing. Like a live migration, it sends dirty blocks until few are left. It
 * then locks the chunk against new requests, sends the rest, and gives the peer the chunk's
 * version. resync_copy_run takes the next step, and copy_done records the result of each I/O. A
 * *run* is a range of consecutive blocks in one message. The states:
 *
 *   1. COPY_LOADING: waits for the chunk's state. A short chunk that the peer lacks (`whole_blocks`
 *      is not 0) is then sent in one message, and continues at step 5. A chunk that does not exist
 *      here continues at step 4, which makes the peer delete it.
 *   2. COPY_LISTING: waits for the CRC lists of both sides.
 *   3. COPY_HEALING: at most once, repairs bad local blocks from the peer, and returns to step 1.
 *   4. COPY_RUNNING: sends runs of the *due* blocks, which are dirty and not in flight.
 *   5. COPY_FINISHING: waits until the peer has stored the version. If the lock has timed out
 *      meanwhile, the copy returns to step 4.
 *
 * The copies are equal at the end, because each block starts dirty unless it is a hole on both
 * sides, each write makes its blocks dirty again, and the version is sent only while the chunk is
 * locked and no block is dirty or in flight. The CRC lists serve only to find holes. Equal CRCs
 * prove nothing: a record that ends with its own CRC-32 never changes that of its block (D59).
 *
 * A block that both sides have written is *comparable*: it is first compared by a strong hash, and
 * is sent only if that differs. A comparison stands in for a send: the block is in flight
 * meanwhile, and a write makes it dirty again. Nothing but this copy changes the peer's chunk.
 *
 * A copy that fails is *abandoned*: the resync of the shard (`job`) copies the chunk again later.
 * The calls that it leaves in flight count as the chunk's `late_sends`, and no new copy starts
 * before they have ended. A resync *yields* to clients (resync_gives_way) if it merely moves a
 * slot; pace.c then limits its runs. */
#include "chunkserver/chain/chain_internal.h"
#include "common/base/xalloc.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/banned.h"

enum {
    STEP_HEAL,      /* repair all bad local blocks before the first run */
    STEP_OWN_CRCS,  /* list the local CRCs */
    STEP_PEER_CRCS, /* fetch the peer's CRCs and version */
    STEP_COMPARE,   /* find the blocks of a run that the peer has already */
    STEP_COPY,      /* send a run */
    STEP_REPAIR,    /* repair the local blocks of a run that failed its CRCs */
    STEP_LOST,      /* send a run whose bad blocks are beyond repair, marked as lost */
    STEP_WHOLE,     /* send a short chunk and its version in one message */
    STEP_FINISH     /* send the length and the version */
};
enum {
    FAILED_DELAY_MS = 1000,
    LOCK_DOUBLINGS_MAX = 4, /* 1.6 s by default: a predecessor reports a member after 4 s */
};

static void unlock(struct chunk_copy *copy)
{
    if (!copy->locked)
        return;
    CHECK(copy->chunk->locked > 0);
    copy->chunk->locked--;
    copy->locked = false;
}

static void rerun(struct chain *c, struct chain_chunk *k)
{
    list_remove(&k->rerun_node);
    list_append(&c->rerun, &k->rerun_node);
}

void chunk_copy_destroy(struct chain *c, struct chunk_copy *copy)
{
    struct resync *job = copy->job;
    struct chain_chunk *k = copy->chunk;
    unlock(copy);
    k->late_sends += copy->inflight;
    c->pace.yielding -= copy->yielding; /* a silent target must not block other copies */
    list_remove(&copy->node);
    list_remove(&copy->pace_node);
    unsigned at = 0;
    while (at < job->copy_count && job->copies[at] != copy)
        at++;
    CHECK(at < job->copy_count);
    job->copies[at] = job->copies[--job->copy_count];
    free(copy->own_crcs);
    free(copy->peer_crcs);
    free(copy);
    chunk_note_idle(c, k);
    rerun(c, k);
}

void copy_abandon(struct chain *c, struct chunk_copy *copy, int64_t delay_ms)
{
    struct resync *job = copy->job;
    struct chunk_id id = copy->chunk->id;
    chunk_copy_destroy(c, copy);
    resync_redo(c, job, &id, delay_ms);
}

/* Starts to copy a chunk. `new_length` is its length if the peer lacks it, and 0 otherwise. False
 * if that is not possible now; the caller retries later. */
bool copy_start(struct chain *c, struct resync *job, const struct chunk_id *id, uint32_t new_length)
{
    uint32_t blocks = (new_length + BLOCK_SIZE - 1) / BLOCK_SIZE;
    /* Writes wait while a chunk is sent in one message, so its size is limited: to a single run
     * while the resync yields to clients. */
    uint32_t blocks_max =
        resync_gives_way(c, job) ? c->options.resync_run_blocks : c->options.resync_lock_blocks;
    struct chain_chunk *k = chain_chunk_get(c, job->shard, id);
    if (k && k->late_sends > 0)
        return false; /* writes of an abandoned copy could overwrite the new blocks */
    if (!k)
        return false;
    struct chunk_copy *copy = xcalloc(1, sizeof *copy);
    CHECK(job->state == RESYNC_COPYING && job->copy_count < RESYNC_CHUNKS_MAX);
    copy->job = job;
    copy->chunk = k;
    copy->serial = chain_next_id(c);
    copy->truncated_block = CHUNK_BLOCK_COUNT;
    copy->whole_blocks = blocks <= blocks_max ? blocks : 0;
    list_init(&copy->pace_node);
    list_append(&k->copies, &copy->node);
    job->copies[job->copy_count++] = copy;
    k->forwards_to &= (uint16_t)~member_bit(job->member);
    chunk_run(c, k);
    return true;
}

static struct chain_work *copy_call(struct chain *c, struct chunk_copy *copy,
                                    enum chain_work_kind kind, unsigned step)
{
    struct chain_shard *s = copy->job->shard;
    CHECK(shard_is_last(s) && !s->proof.waits && !proof_asks(s)); /* the source is proven */
    CHECK(!(copy->chunk->forwards_to & member_bit(copy->job->member)));
    struct chain_action *a = action_create(c, ACTION_COPY, s, copy->chunk);
    a->serial = copy->serial;
    a->member = copy->job->member;
    a->step = step;
    struct chain_work *w = work_action(c, kind, s, a);
    w->target = s->members[a->member].target;
    w->job = copy->job->serial;
    return w;
}

static void start_run(struct chain *c, struct chunk_copy *copy, enum chain_work_kind kind,
                      unsigned step, uint32_t offset, uint32_t length)
{
    CHECK(copy->state == (step == STEP_WHOLE ? COPY_FINISHING : COPY_RUNNING));
    struct chain_work *w = copy_call(c, copy, kind, step);
    w->offset = offset;
    w->length = length;
    w->lost = step == STEP_LOST;
    struct chain_action *a = map_get(&c->actions, w->id);
    a->offset = offset;
    a->length = length;
    a->yields = resync_gives_way(c, copy->job);
    copy->yielding += a->yields;
    c->pace.yielding += a->yields;
    copy_set_sending(copy, offset, length, true);
    copy->inflight++;
}

/* Compares or sends one run: up to resync_run_blocks consecutive due blocks from `first` on. */
static void send_run(struct chain *c, struct chunk_copy *copy, uint32_t first)
{
    bool compares = copy_is_comparable(copy, first);
    uint32_t blocks_max = c->options.resync_run_blocks;
    if (compares && blocks_max > CHAIN_COMPARE_BLOCKS_MAX)
        blocks_max = CHAIN_COMPARE_BLOCKS_MAX;
    uint32_t length = (copy_take_run(copy, first, blocks_max) - first) * BLOCK_SIZE;
    if (compares) {
        start_run(c, copy, CHAIN_WORK_RESYNC_COMPARE, STEP_COMPARE, first * BLOCK_SIZE, length);
        return;
    }
    pace_take(c, length);
    start_run(c, copy, CHAIN_WORK_RESYNC_COPY, STEP_COPY, first * BLOCK_SIZE, length);
}

/* Marks the blocks that differ as dirty again, so that they are sent. After an error that is all of
 * them: the send then meets the same error, and handles it. The equal blocks count for the rate
 * limit, because that also protects the disks. */
static void end_comparison(struct chain *c, struct chunk_copy *copy, const struct chain_action *a,
                           const struct chain_done *done)
{
    uint32_t first = a->offset / BLOCK_SIZE;
    CHECK(a->length / BLOCK_SIZE <= CHAIN_COMPARE_BLOCKS_MAX);
    for (uint32_t i = 0; i < a->length / BLOCK_SIZE; i++)
        if (done->status == 0 && (done->equal_blocks >> i & 1))
            pace_take(c, BLOCK_SIZE);
        else
            copy_mark_dirty(copy, first + i, first + i + 1);
}

static void finish(struct chain *c, struct chunk_copy *copy)
{
    struct chain_chunk *k = copy->chunk;
    CHECK(copy->locked && copy->dirty_count == 0 && chunk_store_is_idle(k));
    CHECK(copy->own_known && copy->peer_known && copy->comparable_count == 0);
    copy->state = COPY_FINISHING;
    struct chain_work *w = copy_call(c, copy, CHAIN_WORK_RESYNC_FINISH, STEP_FINISH);
    copy->inflight++;
    w->version = k->latest;
    w->absent = !k->exists;
}

static void lock(struct chain *c, struct chunk_copy *copy)
{
    CHECK(!copy->locked && copy->inflight == 0);
    copy->locked = true;
    copy->locked_at_ms = c->now_ms;
    copy->chunk->locked++;
}

/* Sends a short chunk that the peer lacks in one message, without listing CRCs. Most chunks of a
 * new replica go this way. */
static void send_whole(struct chain *c, struct chunk_copy *copy)
{
    if (!copy->locked && !pace_grants(c, copy))
        return;
    if (!copy->locked)
        lock(c, copy);
    if (!chunk_store_is_idle(copy->chunk))
        return;
    pace_take(c, copy->whole_blocks * BLOCK_SIZE);
    copy->state = COPY_FINISHING;
    start_run(c, copy, CHAIN_WORK_RESYNC_COPY, STEP_WHOLE, 0, copy->whole_blocks * BLOCK_SIZE);
    c->work->items[c->work->count - 1].version = copy->chunk->latest;
}

/* The most dirty blocks with which the chunk may be locked; these bypass the rate limit. While the
 * resync yields to clients, that is one run, unless writers may never let the count fall so low. */
static uint32_t locked_blocks_max(const struct chain *c, const struct chunk_copy *copy)
{
    uint32_t run = c->options.resync_run_blocks, most = c->options.resync_lock_blocks;
    bool is_quiet = copy->written_blocks <= run;
    return is_quiet && run < most && resync_gives_way(c, copy->job) ? run : most;
}

/* Locks the chunk if few blocks are dirty, sends runs, and finishes when none is left. */
static void advance_running(struct chain *c, struct chunk_copy *copy)
{
    struct chain_chunk *k = copy->chunk;
    uint32_t lock_blocks = locked_blocks_max(c, copy);
    if (!k->exists)
        copy_clear_dirty(copy);
    /* The lock is due when few blocks are dirty, none waits for a comparison, and the pause after a
     * lock that timed out has ended (relock_ms is 0). */
    if (!copy->locked && copy->dirty_count <= lock_blocks && copy->comparable_count == 0 &&
        copy->relock_ms == 0) {
        /* Wait for the runs in flight, and start no more. A steady writer would otherwise always
         * keep one in flight. */
        if (copy->inflight > 0 || (copy->dirty_count > 0 && !pace_grants(c, copy)))
            return;
        lock(c, copy);
    }
    if (copy->locked && !chunk_store_is_idle(k))
        return;
    /* Writes that were accepted before the lock may have dirtied too many blocks. */
    if (copy->locked && copy->dirty_count > lock_blocks)
        unlock(copy);
    /* Ask the rate limiter for a grant only when a run is due. A locked copy needs no grant,
     * because writes are waiting for it. */
    uint32_t first;
    while (copy->inflight < c->options.resync_runs_max && copy_has_due(copy, &first) &&
           (copy->locked || pace_grants(c, copy)))
        send_run(c, copy, first);
    if (copy->locked && copy->inflight == 0)
        finish(c, copy);
}

/* True if the peer may have a good copy of a block that is bad here. Only the peer's version can
 * prove that, and the first run erases that version. So the repair must come first. */
static bool must_heal(const struct chunk_copy *copy)
{
    const struct chain_chunk *k = copy->chunk;
    return !copy->healed && (k->lost || version_compare(copy->peer_version, k->latest) >= 0);
}

/* Repairs bad local blocks from the peer, before the resync overwrites its copy. The peer has sent
 * its CRCs, so no earlier operation is under way there. Both sides are listed again afterwards. */
static void heal(struct chain *c, struct chunk_copy *copy)
{
    CHECK(copy->state == COPY_LISTING && copy->inflight == 0);
    free(copy->own_crcs);
    free(copy->peer_crcs);
    copy->own_crcs = copy->peer_crcs = NULL;
    copy->own_known = copy->peer_known = false;
    copy->state = COPY_HEALING;
    struct chain_work *w = copy_call(c, copy, CHAIN_WORK_STORE_REPAIR, STEP_HEAL);
    w->length = CHUNK_SIZE;
}

void resync_copy_run(struct chain *c, struct chunk_copy *copy)
{
    struct chain_chunk *k = copy->chunk;
    if (k->load != CHUNK_READY || k->reload || k->exclusive)
        return;
    switch (copy->state) {
    case COPY_LOADING:
        if (copy->job->compares) { /* the job only needed the chunk loaded (proof.c) */
            chunk_copy_destroy(c, copy);
            break;
        }
        if (!k->exists) {
            copy->own_known = copy->peer_known = true;
            copy->state = COPY_RUNNING;
            advance_running(c, copy);
            break;
        }
        if (copy->whole_blocks && !k->lost && !k->suspect) {
            send_whole(c, copy);
            break;
        }
        unlock(copy);
        copy->whole_blocks = 0;
        copy->state = COPY_LISTING;
        (void)copy_call(c, copy, CHAIN_WORK_STORE_CRCS, STEP_OWN_CRCS);
        (void)copy_call(c, copy, CHAIN_WORK_RESYNC_CRCS, STEP_PEER_CRCS);
        /* The CRC list may miss writes that are accepted but not stored yet. */
        LIST_EACH(node, &k->pending) {
            copy_mark(copy, CONTAINER_OF(node, struct chain_op, node));
        }
        break;
    case COPY_LISTING:
        if (!copy->own_known || !copy->peer_known)
            break;
        if (must_heal(copy)) {
            heal(c, copy);
            break;
        }
        copy_mark_written(copy);
        copy->state = COPY_RUNNING;
        advance_running(c, copy);
        break;
    case COPY_RUNNING:
        advance_running(c, copy);
        break;
    case COPY_HEALING:
    case COPY_FINISHING:
        break;
    }
}

void copies_run(struct chain *c, struct chain_chunk *k)
{
    LIST_EACH(node, &k->copies) {
        resync_copy_run(c, CONTAINER_OF(node, struct chunk_copy, node));
    }
}

static void store_crc_list(struct chunk_copy *copy, bool own, const struct chain_done *done)
{
    CHECK(copy->state == COPY_LISTING && !(own ? copy->own_known : copy->peer_known));
    uint32_t count = done->crc_count <= CHUNK_BLOCK_COUNT ? done->crc_count : CHUNK_BLOCK_COUNT;
    uint32_t *crcs = count ? malloc(count * sizeof *crcs) : NULL;
    if (count) {
        CHECK(crcs != NULL);
        memcpy(crcs, done->crcs, count * sizeof *crcs);
    }
    if (own) {
        copy->own_crcs = crcs;
        copy->own_count = count;
        copy->own_known = true;
    } else {
        copy->peer_crcs = crcs;
        copy->peer_count = count;
        copy->peer_version = done->version;
        copy->peer_known = true;
    }
}

/* The peer is up to date. New changes are forwarded to it, unless the chunk is to be copied
 * again. */
static void complete_copy(struct chain *c, struct chunk_copy *copy)
{
    struct resync *job = copy->job;
    struct chain_chunk *k = copy->chunk;
    CHECK(copy->state == COPY_FINISHING && copy->locked);
    CHECK(copy->dirty_count == 0 && copy->inflight == 0);
    chunk_copy_destroy(c, copy);
    if (!map_get_bytes(&job->redo_map, chunk_key(&k->id)))
        k->forwards_to |= member_bit(job->member);
    c->counters.resync_chunks++;
    resync_run(c, job);
}

/* Falls back from one message to runs of blocks: the chunk has grown, has reservations, or is bad
 * on one side. */
static void send_in_runs(struct chunk_copy *copy)
{
    copy->whole_blocks = 0;
    copy->state = COPY_LOADING;
    unlock(copy);
}

/* Handles a failed step, by the first remedy that applies: send in runs, repair a local block, send
 * it as lost, delete a chunk that the peer knows to be dead, restart the whole resync after a
 * broken connection or a new epoch, or abandon this copy. */
static void on_error(struct chain *c, struct chunk_copy *copy, const struct chain_action *a,
                     int status)
{
    struct resync *job = copy->job;
    if (a->step == STEP_WHOLE &&
        (status == -ERR_LIMIT || status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK)) {
        send_in_runs(copy);
        return;
    }
    /* A local block is probably bad: repair it. The limit ends the loop if the fault is at the
     * peer, where no local repair helps. */
    bool repair = a->step == STEP_COPY && status == -ERR_CORRUPT && !copy->healed;
    if (repair && copy->repaired_blocks <= 2 * copy_blocks_known(copy)) {
        copy->repaired_blocks += a->length / BLOCK_SIZE;
        start_run(c, copy, CHAIN_WORK_STORE_REPAIR, STEP_REPAIR, a->offset, a->length);
        return;
    }
    /* No peer has the block. Send the run with its bad blocks marked as lost. */
    if (status == -ERR_CORRUPT &&
        (a->step == STEP_REPAIR || (a->step == STEP_COPY && copy->healed))) {
        c->counters.resync_losses++;
        start_run(c, copy, CHAIN_WORK_RESYNC_COPY, STEP_LOST, a->offset, a->length);
        return;
    }
    bool is_remote = a->step != STEP_HEAL && a->step != STEP_OWN_CRCS && a->step != STEP_REPAIR;
    if (a->step == STEP_OWN_CRCS && status == -ERR_CORRUPT)
        chunk_look(c, copy->chunk);
    if (is_remote && status == -ERR_STALE_HANDLE) {
        chunk_bury(c, copy->chunk);
        return;
    }
    if (status == -ERR_STALE)
        work_refresh(c);
    if (is_remote && (status == -ERR_CLOSED || status == -ERR_UNREACHABLE ||
                      status == -ERR_TIMEOUT || status == -ERR_STALE))
        resync_restart(c, job);
    else
        copy_abandon(c, copy, FAILED_DELAY_MS);
    resync_run(c, job);
}

static bool is_counted_in_flight(const struct chain_action *a)
{
    return a->step == STEP_COMPARE || a->step == STEP_COPY || a->step == STEP_REPAIR ||
           a->step == STEP_LOST || a->step == STEP_WHOLE || a->step == STEP_FINISH;
}

void copy_done(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chunk_copy *copy = NULL;
    LIST_EACH_OF(struct chunk_copy, at, &a->chunk->copies, node) {
        if (at->serial == a->serial)
            copy = at;
    }
    if (is_counted_in_flight(a)) {
        unsigned *count = copy ? &copy->inflight : &a->chunk->late_sends;
        CHECK(*count > 0);
        (*count)--;
    }
    if (copy && a->yields) {
        copy->yielding--;
        pace_end_run(c, a, done);
    }
    if (!copy || a->epoch != a->shard->epoch)
        return;
    if (is_counted_in_flight(a))
        copy_set_sending(copy, a->offset, a->length, false);
    if (a->step == STEP_HEAL && (done->status == 0 || done->status == -ERR_CORRUPT)) {
        copy->chunk->lost = done->status != 0;
        copy->healed = true;
        copy->state = COPY_LOADING;
        return;
    }
    if (a->step == STEP_COMPARE) {
        end_comparison(c, copy, a, done);
        return;
    }
    if (done->status) {
        on_error(c, copy, a, done->status);
        return;
    }
    switch (a->step) {
    case STEP_OWN_CRCS:
    case STEP_PEER_CRCS:
        store_crc_list(copy, a->step == STEP_OWN_CRCS, done);
        break;
    case STEP_COPY:
    case STEP_LOST:
        c->counters.resync_bytes += a->length;
        break;
    case STEP_REPAIR:
        c->counters.blocks_repaired++;
        copy_mark_dirty(copy, a->offset / BLOCK_SIZE, (a->offset + a->length) / BLOCK_SIZE);
        break;
    case STEP_WHOLE:
        c->counters.resync_bytes += copy->whole_blocks * BLOCK_SIZE;
        complete_copy(c, copy);
        break;
    default: /* STEP_FINISH. If the lock was released meanwhile, the peer lacks newer writes. */
        if (copy->locked)
            complete_copy(c, copy);
        else
            copy->state = COPY_RUNNING;
    }
}

/* Releases a lock that has delayed requests for too long. The copy keeps its progress: a busy chunk
 * would never finish if each attempt sent all of it. Each further lock may last twice as long,
 * since a slow link or disk may never finish within the first limit. A copy of one message starts
 * again. */
void resync_copies_tick(struct chain *c, struct resync *job)
{
    for (unsigned i = 0; i < job->copy_count; i++) {
        struct chunk_copy *copy = job->copies[i];
        struct chain_chunk *k = copy->chunk;
        if (copy->relock_ms != 0 && c->now_ms >= copy->relock_ms) {
            copy->relock_ms = 0;
            rerun(c, k);
        }
        int64_t limit_ms = (int64_t)c->options.resync_lock_ms << copy->lock_doublings;
        if (!copy->locked || c->now_ms - copy->locked_at_ms < limit_ms || list_empty(&k->arrivals))
            continue;
        if (copy->whole_blocks || !k->exists) {
            copy_abandon(c, copy, (int64_t)c->options.retry_ms);
            return;
        }
        unlock(copy);
        copy->relock_ms = c->now_ms + c->options.retry_ms;
        /* The limit of the next lock doubles, up to LOCK_DOUBLINGS_MAX times. */
        copy->lock_doublings += copy->lock_doublings < LOCK_DOUBLINGS_MAX;
        rerun(c, k);
    }
}
