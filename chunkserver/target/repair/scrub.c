/* The scrub: this target reads all its blocks from the disk, round after round, and verifies their
 * CRCs. One member of each shard also compares them with the other replicas (differences.c;
 * docs/internals/scrub.md). The coroutine run_steps works in short *steps*:
 *
 *   1. plan_step sets a budget of bytes.
 *   2. read_step, on a worker, reads *pieces* of 1 MiB until the budget is spent or a piece fails.
 *   3. compare_pieces has the good pieces compared with the other replicas.
 *   4. repair_fault deals with a failed piece. If it cannot, try_later has the piece read again,
 *      until PATIENCE_MS have passed.
 *
 * The steps are paced by a *credit* of bytes, which grows with time and pays for each step. So a
 * round takes nine tenths of the configured interval. A round that `cairn scrub` has begun is
 * *hurried*, and needs no credit.
 *
 * The scrub itself changes no chunk. It hands each fault to the code that would get it from a
 * client. A copy without a file or header goes to the *core*, the replication state machine in
 * chunkserver/chain. A bad block goes to repair.c, and a bad part to the *backfill* that rebuilds
 * the parts of its shard. So the scrub needs no safety rules of its own. It must only be thorough:
 *   - It drops a chunk from the page cache before it reads it, or it would verify the cache.
 *   - Its *place* is saved on the disk, and never passes a chunk that it has not dealt with. So a
 *     restart repeats some work, but skips none.
 *   - A fault that cannot be repaired is logged and counted, and does not stop the round. */
#include <stdlib.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    PIECES_MAX = 64,               /* of one step */
    PIECE_SIZE = HASHED_BYTES_MAX, /* a writer of the chunk waits for one such read at most */
    ROWS_MAX = 256,
    SAVE_EVERY_MS = 60000, /* a restart repeats at most this much work */
    RETRY_MS = 100,
    PATIENCE_MS = 60000, /* then the round goes on without the chunk */
    LATE_SPEED = 4,      /* times the usual pace, while the round is late */
};
#define ROUND_SHARE 0.9 /* of scrub_every; the rest is for restarts and repairs */

/* The worker owns it during a step, and the loop between two steps. */
struct walk {
    struct store_scrub place; /* its cursor is the last chunk that is done */
    struct store_entry rows[ROWS_MAX];
    uint32_t row_count, row_next;
    uint32_t at;            /* bytes of rows[row_next] that are done */
    uint64_t counted;       /* that chunk's part of place.bytes */
    uint64_t budget, spent; /* bytes of this step */
    uint64_t now_s;
    bool saves;      /* this step first writes `place` to the disk */
    bool has_peeked; /* peek_at_headers has checked these rows */
    bool is_at_end;  /* this step has ended the round */
    bool is_faulty;  /* the step's error is about rows[row_next] */
    struct store_fault fault;
    struct scrubbed_piece pieces[PIECES_MAX]; /* that this step has read, to be compared */
    uint32_t piece_count;
    uint8_t data[PIECE_SIZE];
    uint32_t crcs[PIECE_SIZE / BLOCK_SIZE];
};

struct scrub {
    struct disk_target *dt;
    struct walk walk;
    bool is_busy;             /* its coroutine runs */
    enum scrub_action wanted; /* by a tool, for the next step; SCRUB_ASK = nothing */
    struct store_scrub shown; /* walk.place after the last step */
    struct msg_scrub_r found; /* since a tool began a round */
    uint64_t every_ms;        /* the interval; 0 until the leader has told it */
    uint64_t held_bytes;      /* of all chunks on the disk */
    double credit_bytes;
    uint64_t credit_ms, due_ms, save_ms; /* last credit; earliest next step; next save */
    uint64_t give_up_ms;                 /* for the present fault; 0 = there is none */
    uint64_t hopeless; /* the last shard that exceeded PATIENCE_MS, or 0; it gets no retries */
};

static uint64_t wall_s(void)
{
    return (uint64_t)(wall_cluster_ns() / 1000000000);
}

/* ---- the walk ---- */

static void next_chunk(struct walk *w)
{
    CHECK(w->row_next < w->row_count);
    const struct store_entry *e = &w->rows[w->row_next++];
    w->place.cursor = (struct store_cursor){e->id, e->shard, e->layout, true};
    w->at = 0;
    w->counted = 0;
}

/* Moves past one piece of a chunk of `length` bytes, and counts the progress. The unit is space on
 * the disk, as in held_bytes: holes cost nothing, and a header costs a block. A chunk's space is
 * spread evenly over its length. */
static void next_piece(struct walk *w, uint32_t length)
{
    CHECK(w->row_next < w->row_count && w->at % PIECE_SIZE == 0);
    uint64_t all = (uint64_t)w->rows[w->row_next].blocks * BLOCK_SIZE;
    w->at += PIECE_SIZE;
    uint64_t share = w->at < length ? all * w->at / length : all;
    uint64_t more = share > w->counted ? share - w->counted : 0;
    w->counted += more;
    w->place.bytes += more;
    w->spent += more;
    if (w->at >= length)
        next_chunk(w);
}

static void begin_round(struct walk *w, bool is_hurried)
{
    w->place = (struct store_scrub){
        .began_s = w->now_s, .ended_s = w->place.ended_s, .is_hurried = is_hurried};
    w->row_count = w->row_next = w->at = 0;
    w->counted = 0;
    w->saves = true;
}

/* ---- on a worker ---- */

/* Lists the next chunks behind the place: of the same shard, or else of the next one that has
 * any. */
static int list_more(struct store *store, struct walk *w)
{
    struct store_cursor cursor = w->place.cursor;
    struct store_shard at = {.layout = cursor.layout, .shard = cursor.shard};
    int status = 0;
    CHECK(w->row_next == w->row_count && w->at == 0); /* no listed chunk is skipped */
    w->row_count = w->row_next = 0;
    w->has_peeked = false;
    if (cursor.started)
        status = store_list(store, at.layout, at.shard, &cursor, w->rows, ROWS_MAX, &w->row_count);
    while (status == 0 && w->row_count == 0 && store_next_shard(store, &at)) {
        cursor = (struct store_cursor){.started = false};
        status = store_list(store, at.layout, at.shard, &cursor, w->rows, ROWS_MAX, &w->row_count);
    }
    w->is_at_end = status == 0 && w->row_count == 0;
    return status;
}

/* Checks the headers of the next chunks, because damaged chunks come in groups. The coming resync
 * then replaces them all: it only sees damage that the store knows of. */
static void peek_at_headers(struct store *store, struct walk *w)
{
    struct store_read read;
    for (uint32_t i = w->row_next + 1; !w->has_peeked && i < w->row_count; i++) {
        store_forget(store, &w->rows[i]);
        (void)store_read(store, &w->rows[i].id, 0, 0, 0, NULL, NULL, &read, NULL);
    }
    w->has_peeked = true;
}

/* Keeps the hash of a good piece for compare_pieces, if the chunk has other replicas. */
static void note_piece(struct walk *w, const struct store_entry *e, const struct store_read *read)
{
    if (layout_is_cold(e->layout) || layout_copies(e->layout) == 1)
        return;
    CHECK(w->piece_count < PIECES_MAX);
    w->pieces[w->piece_count++] = (struct scrubbed_piece){
        .id = e->id,
        .layout = e->layout,
        .shard = e->shard,
        .offset = w->at,
        .chunk_length = read->length,
        .version = read->version,
        .hash = hash_piece(&e->id, w->at / BLOCK_SIZE, read->size / BLOCK_SIZE, w->data, w->crcs)};
}

static int read_piece(struct store *store, struct walk *w)
{
    const struct store_entry *e = &w->rows[w->row_next];
    struct store_read read;
    w->fault = (struct store_fault){0};
    if (w->at == 0)
        store_forget(store, e); /* the cache would hide rot on the disk */
    int status = store_read(store, &e->id, w->at, PIECE_SIZE, STORE_READ_VERIFY, w->data, w->crcs,
                            &read, &w->fault);
    if (status == -ERR_LOST_CHUNK && !w->fault.header) { /* deleted since the listing */
        next_chunk(w);
        return 0;
    }
    if (w->fault.header)
        peek_at_headers(store, w);
    w->is_faulty = status != 0;
    if (status != 0)
        return status;
    note_piece(w, e, &read);
    next_piece(w, read.length);
    if (w->at == 0)
        store_forget(store, e); /* leave the cache to the clients */
    return 0;
}

/* Reads until the step's budget is spent, the round ends, or a piece fails. The pieces are compared
 * only afterwards, and the saved place must not pass them before that. So the place is saved before
 * they are read, and a step with pieces ends no round. */
static int read_step(void *arg)
{
    struct scrub *s = arg;
    struct store *store = s->dt->store;
    struct walk *w = &s->walk;
    int status = w->saves ? store_set_scrub(store, &w->place) : 0;
    while (status == 0 && !w->is_at_end && w->spent < w->budget && w->piece_count < PIECES_MAX)
        status = w->row_next < w->row_count ? read_piece(store, w) : list_more(store, w);
    w->is_at_end = w->is_at_end && w->piece_count == 0;
    if (!w->is_at_end)
        return status;
    CHECK(status == 0 && !w->is_faulty && w->row_count == 0); /* the round has left nothing out */
    w->place.ended_s = w->now_s;
    begin_round(w, false);
    return store_set_scrub(store, &w->place);
}

static void compare_pieces(struct co *co, struct scrub *s)
{
    const struct walk *w = &s->walk;
    for (uint32_t i = 0; i < w->piece_count && co_status(co) == 0; i++) {
        enum likeness likeness = differences_check(co, &w->pieces[i]);
        s->found.pieces_differing += likeness == LIKENESS_DIFFERENT;
        s->found.pieces_uncompared += likeness == LIKENESS_UNASKED || likeness == LIKENESS_WRITTEN;
    }
}

/* ---- a fault ---- */

static const struct store_entry *faulty_chunk(const struct scrub *s)
{
    CHECK(s->walk.is_faulty && s->walk.row_next < s->walk.row_count);
    return &s->walk.rows[s->walk.row_next];
}

/* The fault is not repaired yet, so the next step reads the same piece again. But a shard that does
 * not heal must not stop the round. After PATIENCE_MS the chunk is skipped, and so are further
 * faulty chunks of that shard, without a wait. */
static void try_later(struct scrub *s, int status)
{
    const struct store_entry *e = faulty_chunk(s);
    uint64_t now_ms = loop_now_ms(), shard = (uint64_t)e->layout << 32 | e->shard;
    char chunk[CHUNK_ID_TEXT_SIZE];
    if (s->give_up_ms == 0)
        s->give_up_ms = now_ms + PATIENCE_MS;
    if (now_ms < s->give_up_ms && shard != s->hopeless) {
        s->due_ms = now_ms + RETRY_MS;
        return;
    }
    chunk_id_format(&e->id, chunk);
    log_error("scrub.left",
              "name=%s chunk=%s shard=%u-%x error=%s: the chunk could not be repaired",
              s->dt->config.name, chunk, e->layout, e->shard, err_name(status));
    s->hopeless = shard;
    s->give_up_ms = 0;
    s->found.chunks_left++;
    /* Health must show each new fault, whatever the error. */
    s->dt->rot.found += !s->walk.fault.suspect && !s->walk.fault.was_lost;
    next_chunk(&s->walk);
}

static struct wire_shardref shard_of(const struct scrub *s)
{
    const struct store_entry *e = faulty_chunk(s);
    return (struct wire_shardref){e->layout, e->shard,
                                  shard_table_chain(&s->dt->table, e->layout, e->shard).epoch};
}

/* Has the backfill verify the part, and make it again. Only a hurried round waits for that, to
 * report the result, and only for a newly found bad block. */
static void repair_part(struct co *co, struct scrub *s)
{
    const struct store_entry *e = faulty_chunk(s);
    const struct store_fault *fault = &s->walk.fault;
    uint64_t shard = (uint64_t)e->layout << 32 | e->shard;
    struct made made;
    if (fault->header || fault->was_lost || !s->walk.place.is_hurried) {
        backfills_tell(s->dt, e->layout, &e->id, PART_UNVERIFIED);
        s->found.chunks_unusable += fault->header && !fault->was_lost;
        s->found.blocks_lost += fault->was_lost;
    } else if (backfills_repair(co, e->layout, &e->id, shard == s->hopeless ? 0 : PATIENCE_MS,
                                &made) == 0) {
        s->found.blocks_repaired += made.gained_blocks;
        s->found.blocks_lost += made.lost_blocks;
    } else {
        s->hopeless = shard;
        s->found.chunks_left++;
    }
}

/* Leaves the fault to others, and returns true, if it is in a stray or in a part. */
static bool pass_fault_on(struct co *co, struct scrub *s)
{
    const struct store_entry *e = faulty_chunk(s);
    const struct shard *shard = shard_table_shard(&s->dt->table, e->layout, e->shard);
    enum slot_state state;
    bool is_stray = !shard || !shard_has_member(shard, e->layout, s->dt->target, &state);
    if (!is_stray && layout_is_cold(e->layout))
        repair_part(co, s);
    return is_stray || layout_is_cold(e->layout);
}

/* Deals with the piece that has failed with `status`. 0: the walk has moved past it.
 *
 * The core sees the chunk first. It refuses a copy that is not in sync, takes a better one after a
 * full restart, and resolves a suspect, whose torn blocks repair.c would take for lost. */
static int repair_fault(struct co *co, struct scrub *s, int status)
{
    const struct store_entry *e = faulty_chunk(s);
    const struct store_fault *fault = &s->walk.fault;
    struct wire_shardref shard = shard_of(s);
    struct repaired r;
    if (pass_fault_on(co, s)) {
        next_chunk(&s->walk);
        return 0;
    }
    if (fault->header && s->give_up_ms == 0) {
        s->found.chunks_unusable++;
        s->dt->rot.found += !fault->suspect;
    }
    if (!fault->header && status != -ERR_CORRUPT)
        return status;
    status = co_look(co, &e->id, &shard, NULL);
    if (status != 0 || fault->header) /* the core replaces an unusable copy; read it again then */
        return status != 0 ? status : -ERR_CORRUPT;
    shard = shard_of(s);
    status = repair_range(co, &e->id, &shard, s->walk.at, PIECE_SIZE, REPAIR_FROM_PEERS, &r);
    s->found.blocks_repaired += r.repaired;
    if (status != 0 && !(status == -ERR_CORRUPT && r.lost > 0))
        return status;
    s->found.blocks_lost += r.lost;
    next_piece(&s->walk, e->length);
    return 0;
}

/* ---- the pace ---- */

/* A small disk takes small steps, or its round would be a single one. */
static uint64_t step_bytes(const struct scrub *s)
{
    uint64_t part = s->held_bytes / 64 + 1;
    return part < PIECE_SIZE ? part : PIECE_SIZE;
}

/* Adds the credit for the time since the last call. It is capped at one step plus one second. A
 * round is *late* if its age exceeds its progress by more than 5 % of a round and a second. For
 * example, a round that has read 40 % of the bytes is late once 45 % of its time has passed. The
 * wall clock only chooses between two paces, so a wrong one does no harm. */
static void earn_credit(struct scrub *s, uint64_t now_ms)
{
    double round_ms = (double)s->every_ms * ROUND_SHARE, held = (double)s->held_bytes;
    double age_ms = ((double)wall_s() - (double)s->shown.began_s) * 1000;
    bool is_late = s->shown.began_s != 0 &&
                   age_ms > ((double)s->shown.bytes / (held + 1) + 0.05) * round_ms + 1000;
    double per_ms = held / round_ms * (is_late ? LATE_SPEED : 1);
    double most = (double)step_bytes(s) + per_ms * 1000;
    s->credit_bytes += per_ms * (double)(now_ms - s->credit_ms);
    s->credit_bytes = s->credit_bytes < most ? s->credit_bytes : most;
    /* The debt never exceeds one round, which matters after a drain has emptied the disk. */
    s->credit_bytes = s->credit_bytes > -held ? s->credit_bytes : -held;
    s->credit_ms = now_ms;
}

/* Does what a tool has asked for: START begins a hurried round, and SLOW returns to the usual
 * pace. */
static void apply_request(struct scrub *s)
{
    struct walk *w = &s->walk;
    if (s->wanted == SCRUB_START) {
        begin_round(w, true);
        s->found = (struct msg_scrub_r){0};
        s->give_up_ms = s->hopeless = 0;
    } else if (s->wanted == SCRUB_SLOW) {
        w->place.is_hurried = false;
        w->saves = true;
    }
    if (w->place.began_s == 0)
        w->place.began_s = w->now_s;
    s->wanted = SCRUB_ASK;
    s->shown = w->place;
}

static bool is_step_due(struct scrub *s)
{
    uint64_t now_ms = loop_now_ms();
    if (now_ms < s->due_ms || s->every_ms == 0 || s->dt->life != LIFE_SERVING ||
        !target_has_lease(s->dt))
        return false;
    earn_credit(s, now_ms);
    bool is_urgent = s->wanted != SCRUB_ASK || s->walk.place.is_hurried || s->give_up_ms != 0;
    return is_urgent || s->credit_bytes >= (double)step_bytes(s);
}

/* ---- the steps ---- */

static void plan_step(struct scrub *s)
{
    struct walk *w = &s->walk;
    w->now_s = wall_s();
    apply_request(s);
    if (loop_now_ms() >= s->save_ms) {
        w->saves = true;
        s->save_ms = loop_now_ms() + SAVE_EVERY_MS;
    }
    w->budget = w->place.is_hurried ? 4 * PIECE_SIZE : step_bytes(s);
    w->spent = w->piece_count = 0;
    w->is_at_end = w->is_faulty = false;
}

/* Pays for the step. The end of a round costs a whole budget, so that an empty disk is paced,
 * too. */
static void count_step(struct scrub *s)
{
    struct walk *w = &s->walk;
    if (w->is_at_end) {
        log_info("scrub.done", "name=%s", s->dt->config.name);
        s->hopeless = 0;
    }
    if (!s->shown.is_hurried)
        s->credit_bytes -= (double)w->spent + (w->is_at_end ? (double)w->budget : 0);
    s->shown = w->place;
    w->saves = false;
    if (w->spent > 0)
        s->give_up_ms = 0;
}

/* Runs while steps are due. The tick starts it again. */
static void run_steps(struct co *co, void *arg)
{
    struct scrub *s = arg;
    do {
        plan_step(s);
        int status = co_work(co, s->dt->behind, read_step, s);
        compare_pieces(co, s);
        count_step(s);
        if (s->walk.is_faulty && co_status(co) == 0)
            status = repair_fault(co, s, status);
        if (co_status(co) != 0)
            break;
        if (status != 0 && s->walk.is_faulty) {
            try_later(s, status);
            continue;
        }
        s->give_up_ms = 0;
        if (status != 0)
            s->due_ms = loop_now_ms() + RETRY_MS;
    } while (is_step_due(s));
    s->is_busy = false;
}

void scrub_tick(struct disk_target *dt)
{
    struct scrub *s = dt->repair->scrub;
    if (s->is_busy || !is_step_due(s))
        return;
    s->is_busy = true;
    (void)co_start(dt, run_steps, s);
}

/* ---- the leader and the tools ---- */

/* Adds the scrub's progress to a heartbeat's figures, and learns held_bytes from them. */
void scrub_tell(struct disk_target *dt, struct wire_figures *figures)
{
    struct scrub *s = dt->repair->scrub;
    s->held_bytes = figures->chunk_bytes + figures->stray_bytes;
    figures->scrub_bytes = s->shown.bytes < s->held_bytes ? s->shown.bytes : s->held_bytes;
    figures->scrub_ended_s = s->shown.ended_s;
}

void scrub_set_every(struct disk_target *dt, uint64_t every_ms)
{
    dt->repair->scrub->every_ms = every_ms;
}

/* Carries out the message `scrub`, and appends its reply. */
static int answer_request(struct disk_target *dt, struct slice body, struct bytes *out)
{
    struct scrub *s = dt->repair->scrub;
    struct msg_scrub m;
    int status = decode_scrub(body, &m);
    if (status != 0 || m.action > SCRUB_SLOW)
        return status ? status : -ERR_INVALID;
    if (m.action != SCRUB_ASK)
        s->wanted = (enum scrub_action)m.action;
    struct msg_scrub_r r = s->found;
    r.incarnation = dt->info.incarnation;
    r.is_hurried = s->wanted == SCRUB_START || s->shown.is_hurried;
    r.bytes_done = s->wanted == SCRUB_START ? 0 : s->shown.bytes;
    encode_scrub_r(out, &r);
    return 0;
}

void scrub_on_request(struct disk_target *dt, struct rpc_request *take_request)
{
    bytes_clear(&dt->body);
    int status = answer_request(dt, take_request->body, &dt->body);
    if (status != 0)
        rpc_reply_error(take_request, status, NULL, NULL);
    else
        rpc_reply(take_request, MSG_scrub_r, bytes_slice(&dt->body), NULL, 0);
}

void scrub_start(struct disk_target *dt)
{
    struct scrub *s = dt->repair->scrub = xcalloc(1, sizeof *s);
    s->dt = dt;
    s->shown = s->walk.place = dt->info.scrub;
    s->credit_ms = loop_now_ms();
}
