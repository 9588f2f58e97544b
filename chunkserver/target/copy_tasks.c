/* Copy tasks: this target's part in a change of a file's replicas (docs/internals/replicas.md). A
 * task copies one chunk, which is in sync here, into the table of the new number of replicas. The
 * target reads its copy through the core, piece by piece. It writes each piece to the head of the
 * new chain as a client would, under the new generation. Then it syncs the new chunk.
 *
 * Each heartbeat reply lists all of this target's tasks whose result the leader lacks. A process
 * starts a task only once. When a late reply arrives, the file may already use the new chunk, and a
 * second copy would overwrite newer writes. So a task that was dropped and is listed again fails
 * with -ERR_CANCELLED. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/private.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum {
    RUNNING_MAX = 8, /* tasks at a time; each holds one piece in memory */
    PIECE_SIZE = 1 << 20,
    RETRY_MS = 200,
    PATIENCE_MS = 30000,     /* a dead head is replaced within a lease or two */
    READ_PATIENCE_MS = 5000, /* then the leader asks another member */
    REPORT_EVERY_MS = 50,
};

/* READ and WRITE alternate until all is copied. LENGTH extends a chunk that ends in a hole. */
enum step { COPY_WAITS, COPY_READ, COPY_WRITE, COPY_LENGTH, COPY_SYNC, COPY_ENDED };

/* One task: a chunk that the leader has asked this target to copy. */
struct taken_task {
    struct list node;
    struct chunkserver *cs;
    struct rec_copy_task ask;
    enum step step;
    bool is_busy;    /* a read, a work or a call is under way */
    bool is_unasked; /* the leader no longer lists it; freed when not busy */
    int status;
    uint64_t bytes;            /* written to the new chunk */
    uint64_t due_ms;           /* the time of the next retry */
    uint64_t deadline_ms;      /* when the retries of this step end; 0 = it has not failed */
    uint32_t at;               /* the offset of the current piece; all before it is copied */
    bool exists;               /* the new chain has acknowledged a write */
    uint64_t epoch;            /* of the new shard, at that first write */
    uint32_t hole_end;         /* the length to set if the chunk ends in a hole; else 0 */
    uint64_t sent_epoch;       /* of the write under way */
    uint64_t op;               /* the operation id of the current change; a retry keeps it */
    struct block_map reserved; /* the reserved blocks of the old chunk */
    bool has_reserved;         /* the new chain was asked to reserve them, too */
    /* the current piece */
    uint32_t size;
    struct buf *data;
    uint32_t *crcs;            /* as stored; then those of the new chunk. 0 for a hole */
    uint32_t run_at, run_size; /* the current write: bytes of the piece between two holes */
    uint32_t bad_block, paid;
    bool is_last;
    struct work work;
};

static void drop_piece(struct taken_task *c)
{
    buf_unref(c->data);
    free(c->crcs);
    c->data = NULL;
    c->crcs = NULL;
}

static void copy_free(struct taken_task *c)
{
    c->cs->copy_tasks.running -= c->step != COPY_WAITS && c->step != COPY_ENDED;
    drop_piece(c);
    list_remove(&c->node);
    free(c);
}

/* Ends the task with `status`. Safe inside a step of the core: the next tick, which comes at once,
 * reports the result and starts other tasks. */
static void end(struct taken_task *c, int status)
{
    struct target_copy_tasks *all = &c->cs->copy_tasks;
    char chunk[CHUNK_ID_TEXT_SIZE];
    all->running -= c->step != COPY_WAITS;
    c->step = COPY_ENDED;
    c->status = status;
    drop_piece(c);
    all->has_news = true;
    chunk_id_format(&c->ask.id, chunk);
    if (status != 0)
        log_info("copy.failed", "chunk=%s replicas=%u error=%s: the leader starts the copy again",
                 chunk, c->ask.new_copies, err_name(status));
    loop_timer_start_ms(&c->cs->tick, 1);
}

/* Each callback calls this first. False: the task has been freed, or the target is closing. */
static bool is_back(struct taken_task *c)
{
    c->is_busy = false;
    if (!c->is_unasked || c->cs->closing)
        return !c->cs->closing;
    copy_free(c);
    return false;
}

/* Schedules a retry of the current step, or ends the task if the step has failed for too long. */
static void again(struct taken_task *c, int status)
{
    uint64_t now = loop_now_ms();
    if (c->deadline_ms == 0)
        c->deadline_ms = now + (c->step == COPY_READ ? READ_PATIENCE_MS : PATIENCE_MS);
    if (now >= c->deadline_ms)
        end(c, status);
    else
        c->due_ms = now + RETRY_MS;
}

static void next_step(struct taken_task *c, enum step step)
{
    c->step = step;
    c->due_ms = c->deadline_ms = 0;
}

static void go_on(struct taken_task *c);

/* ---- reading ---- */

/* The chunk's shard in the table of `copies`. `ret_head` is 0 if no member is in sync. */
static struct wire_shardref shard_of(const struct taken_task *c, uint8_t copies, uint32_t *ret_head)
{
    const struct shard_table *t = &c->cs->table;
    uint32_t shard = ring_shard_of_chunk(c->ask.id.inode, c->ask.id.index, t->shard_count);
    struct chain_view chain = shard_table_chain(t, copies, shard);
    *ret_head = chain.insync_count > 0 ? chain.member[0] : 0;
    return (struct wire_shardref){.copies = copies, .shard = shard, .epoch = chain.epoch};
}

static struct chunk_id new_id(const struct taken_task *c)
{
    struct chunk_id id = c->ask.id;
    id.generation = c->ask.new_generation;
    return id;
}

/* On a worker: verifies the piece against its stored CRCs, and replaces them with those of the new
 * chunk. A block's CRC depends on the chunk's id. Also reads the chunk's reserved blocks. */
static void check_run(struct work *work)
{
    struct taken_task *c = CONTAINER_OF(work, struct taken_task, work);
    const struct chunk_id id = new_id(c);
    uint32_t first = c->at / BLOCK_SIZE;
    (void)store_reserved(c->cs->store, &c->ask.id, &c->reserved);
    work->status = 0;
    for (uint32_t i = 0; i * BLOCK_SIZE < c->size; i++) {
        uint8_t *block = c->data->data + (size_t)i * BLOCK_SIZE;
        uint32_t left = c->size - i * BLOCK_SIZE;
        if (c->crcs[i] == 0)
            continue;
        if (chunk_block_crc(&c->ask.id, first + i, block) != c->crcs[i]) {
            bool is_lost = false;
            c->bad_block = first + i;
            work->status = store_lost_block(c->cs->store, &c->ask.id, first + i, &is_lost);
            if (work->status == 0)
                work->status = is_lost ? -ERR_LOST_CHUNK : -ERR_CORRUPT;
            return;
        }
        c->crcs[i] =
            chunk_block_crc_padded(&id, first + i, block, left < BLOCK_SIZE ? left : BLOCK_SIZE);
    }
}

static void piece_done(struct taken_task *c)
{
    bucket_take(&c->cs->copy_tasks.bucket, -(int64_t)c->paid);
    c->paid = 0;
    c->at = c->is_last ? c->ask.length : c->at + PIECE_SIZE;
    drop_piece(c);
    next_step(c, COPY_READ);
    go_on(c);
}

/* Writes the next run of data blocks, or ends the piece. Skips holes (CRC 0), so they stay
 * holes. */
static void next_run(struct taken_task *c)
{
    uint32_t at = c->run_at + c->run_size;
    while (at < c->size && c->crcs[at / BLOCK_SIZE] == 0)
        at += BLOCK_SIZE;
    if (at >= c->size) {
        piece_done(c);
        return;
    }
    uint32_t behind = at;
    while (behind < c->size && c->crcs[behind / BLOCK_SIZE] != 0)
        behind += BLOCK_SIZE;
    c->paid -= behind - at;
    c->run_at = at;
    c->run_size = (behind < c->size ? behind : c->size) - at;
    c->op = ++c->cs->copy_tasks.next_op;
    next_step(c, COPY_WRITE);
    go_on(c);
}

static void check_done(struct work *work)
{
    struct taken_task *c = CONTAINER_OF(work, struct taken_task, work);
    uint32_t head;
    if (!is_back(c))
        return;
    if (work->status != 0) {
        struct wire_shardref shard = shard_of(c, c->ask.copies, &head);
        repair_block(c->cs, &c->ask.id, &shard, c->bad_block);
        end(c, work->status);
    } else {
        c->run_at = c->run_size = 0;
        next_run(c);
    }
}

/* True if a retry here is useless. The leader's next try may choose another member. */
static bool is_final_read(int status)
{
    return err_retry(status) == RETRY_NEVER || status == -ERR_LOST_CHUNK ||
           status == -ERR_CORRUPT || status == -ERR_NOT_SYNCED || status == -ERR_TARGET_FAILED;
}

static void on_read(void *arg, int status, const struct store_action *result)
{
    struct taken_task *c = arg;
    if (!is_back(c))
        return;
    if (status != 0) {
        if (is_final_read(status))
            end(c, status);
        else
            again(c, status);
        return;
    }
    /* The new chunk must be exactly as long as the old one. If that has lost its end, a longer copy
     * would turn the loss into zeros (D8). */
    uint32_t length = result->read.length < c->ask.length ? result->read.length : c->ask.length;
    uint32_t left = length > c->at ? length - c->at : 0, got = result->read.size;
    c->is_last = got < PIECE_SIZE || left <= PIECE_SIZE;
    c->size = got < left ? got : left;
    bool ends_in_hole =
        c->is_last && c->size > 0 && result->read_crcs[(c->size - 1) / BLOCK_SIZE] == 0;
    c->hole_end = ends_in_hole ? length : 0;
    c->data = result->data ? buf_ref(result->data) : NULL;
    c->crcs = xmalloc(got / BLOCK_SIZE * sizeof *c->crcs + 1);
    memcpy(c->crcs, result->read_crcs, got / BLOCK_SIZE * sizeof *c->crcs);
    c->work = (struct work){.run = check_run, .done = check_done};
    if (work_submit(c->cs->pool, &c->work) == 0) {
        c->is_busy = true;
        return;
    }
    drop_piece(c);
    again(c, -ERR_BUSY);
}

static void read_piece(struct taken_task *c)
{
    uint32_t head, left = c->ask.length - c->at;
    uint32_t size =
        left < PIECE_SIZE ? (left + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE : PIECE_SIZE;
    struct msg_chunk_read m = {.id = c->ask.id,
                               .shard = shard_of(c, c->ask.copies, &head),
                               .offset = c->at,
                               .length = size};
    struct pending *p = pending_create(c->cs, NULL);
    p->done = on_read;
    p->arg = c;
    struct chain_event e = {
        .kind = CHAIN_EVENT_READ, .request = (uint64_t)(uintptr_t)p, .u.read = &m};
    c->is_busy = true;
    c->paid = size; /* piece_done refunds the bytes that were not written */
    bucket_take(&c->cs->copy_tasks.bucket, size);
    driver_event(c->cs, &e);
}

/* ---- writing ---- */

static uint64_t session_of(const struct chunkserver *cs)
{
    return ALLOWLIST_SERVERS | cs->target;
}

/* Handles the head's reply to a write, a truncate or the sync. */
static void on_written(void *arg, struct rpc_reply *reply)
{
    struct taken_task *c = arg;
    int status = reply->status;
    if (!is_back(c))
        return;
    if (reply->table_version > c->cs->table.version)
        table_refresh(c->cs);
    if (status != 0) {
        bool is_final =
            reply->is_remote && (err_retry(status) == RETRY_NEVER || status == -ERR_LOST_CHUNK);
        if (is_final)
            end(c, status);
        else
            again(c, status);
        return;
    }
    if (c->step == COPY_LENGTH) {
        c->hole_end = 0;
        next_step(c, COPY_SYNC);
        go_on(c);
        return;
    }
    if (c->step == COPY_SYNC) {
        end(c, 0);
        return;
    }
    if (!c->exists)
        c->epoch = c->sent_epoch;
    c->exists = true;
    c->bytes += c->run_size;
    next_run(c);
}

static void send(struct taken_task *c, uint32_t head, uint16_t code,
                 const struct net_slice *payload)
{
    c->is_busy = head != 0 && peers_call(c->cs, head, code, payload, on_written, c);
    if (c->is_busy)
        return;
    table_refresh(c->cs);
    again(c, -ERR_UNAVAILABLE);
}

static void write_piece(struct taken_task *c)
{
    struct chunkserver *cs = c->cs;
    uint32_t head;
    struct net_slice data = {.buf = c->data, .offset = c->run_at, .size = c->run_size};
    bool is_bare = c->size == 0;
    uint32_t crc_count = (c->run_size + BLOCK_SIZE - 1) / BLOCK_SIZE;
    struct msg_chunk_write m = {
        .id = new_id(c),
        .shard = shard_of(c, c->ask.new_copies, &head),
        .session = session_of(cs),
        .op = c->op,
        .offset = is_bare ? 0 : c->at + c->run_at,
        .length = c->run_size,
        .flags = CHUNK_WRITE_CREATE | (is_bare ? CHUNK_WRITE_RESERVE : 0u),
        .crcs = is_bare ? slice_of(&c->reserved, sizeof c->reserved)
                        : slice_of(c->crcs + c->run_at / BLOCK_SIZE, crc_count * sizeof *c->crcs)};
    c->sent_epoch = m.shard.epoch;
    bytes_clear(&cs->body);
    encode_chunk_write(&cs->body, &m);
    send(c, head, MSG_chunk_write, is_bare ? NULL : &data);
}

static void change_chunk(struct taken_task *c, enum chunk_change_kind kind, uint64_t op)
{
    struct chunkserver *cs = c->cs;
    uint32_t head;
    struct msg_chunk_change m = {.id = new_id(c),
                                 .shard = shard_of(c, c->ask.new_copies, &head),
                                 .session = session_of(cs),
                                 .op = op,
                                 .kind = (uint8_t)kind,
                                 .length = c->hole_end};
    bytes_clear(&cs->body);
    encode_chunk_change(&cs->body, &m);
    send(c, head, MSG_chunk_change, NULL);
}

/* Prepares a write without bytes. It creates the new chunk if there was no data to copy: the
 * metadata names the chunk, so a missing one would count as lost (D8). It also reserves the old
 * chunk's reserved blocks, if there is space. */
static void make_bare(struct taken_task *c)
{
    c->size = c->run_at = c->run_size = 0;
    c->is_last = c->has_reserved = true;
    c->op = ++c->cs->copy_tasks.next_op;
}

/* ---- steps ---- */

/* True if the new shard's epoch has changed since the first write. Its members may have lost the
 * unsynced writes in a power cut, and the final sync would still succeed. */
static bool may_be_lost(const struct taken_task *c)
{
    uint32_t head;
    return c->exists && shard_of(c, c->ask.new_copies, &head).epoch != c->epoch;
}

/* Starts the task's next action. Must not be called from inside a step of the core. */
static void go_on(struct taken_task *c)
{
    const struct target_copy_tasks *all = &c->cs->copy_tasks;
    /* Start over only in these steps. No write is in flight then that could land after the new
     * ones. */
    if ((c->step == COPY_READ || c->step == COPY_SYNC) && may_be_lost(c)) {
        c->at = 0;
        c->exists = c->has_reserved = false;
        next_step(c, COPY_READ);
    }
    if (c->step == COPY_READ && c->at >= c->ask.length) {
        bool is_whole = c->exists && (c->has_reserved || block_map_is_empty(&c->reserved));
        if (!is_whole)
            make_bare(c);
        next_step(c, is_whole ? COPY_SYNC : COPY_WRITE);
    }
    if (c->step == COPY_SYNC && c->hole_end != 0) {
        c->op = ++c->cs->copy_tasks.next_op;
        next_step(c, COPY_LENGTH);
    }
    if (c->step == COPY_READ && bucket_allows(&all->bucket))
        read_piece(c);
    else if (c->step == COPY_WRITE)
        write_piece(c);
    else if (c->step == COPY_LENGTH)
        change_chunk(c, CHANGE_TRUNCATE, c->op);
    else if (c->step == COPY_SYNC)
        change_chunk(c, CHANGE_SYNC, ++c->cs->copy_tasks.next_op);
}

void copier_tick(struct chunkserver *cs)
{
    struct target_copy_tasks *all = &cs->copy_tasks;
    uint64_t now = loop_now_ms();
    if (cs->life != LIFE_SERVING || list_empty(&all->tasks))
        return;
    bucket_refill(&all->bucket, (int64_t)loop_now_ms());
    LIST_EACH_OF(struct taken_task, c, &all->tasks, node) {
        if (c->step == COPY_WAITS && all->running < RUNNING_MAX) {
            all->running++;
            next_step(c, COPY_READ);
        }
        if (!c->is_busy && now >= c->due_ms)
            go_on(c);
    }
    if (all->has_news && (all->running == 0 || now >= all->reported_ms + REPORT_EVERY_MS)) {
        all->has_news = false;
        all->reported_ms = now;
        heartbeat_now(cs);
    }
}

/* ---- the leader ---- */

static struct taken_task *find(const struct target_copy_tasks *all, uint64_t task)
{
    LIST_EACH_OF(struct taken_task, c, &all->tasks, node) {
        if (c->ask.task == task)
            return c;
    }
    return NULL;
}

static void add(struct chunkserver *cs, const struct rec_copy_task *ask)
{
    struct target_copy_tasks *all = &cs->copy_tasks;
    struct taken_task *c = xcalloc(1, sizeof *c);
    c->cs = cs;
    c->ask = *ask;
    c->step = COPY_WAITS;
    list_append(&all->tasks, &c->node);
    bool is_old = ask->task <= all->last;
    if (is_old)
        end(c, -ERR_CANCELLED);
    else if (ask->length > CHUNK_SIZE || ask->copies < 1 || ask->copies > COPIES_MAX ||
             ask->new_copies < 1 || ask->new_copies > COPIES_MAX)
        end(c, -ERR_INVALID);
    all->last = ask->task > all->last ? ask->task : all->last;
}

void copier_take(struct chunkserver *cs, const struct msg_heartbeat_r *m)
{
    struct target_copy_tasks *all = &cs->copy_tasks;
    struct rec_copy_task ask;
    struct slice at = m->copies.raw;
    if (m->copies.count > COPY_TASKS_LISTED_MAX)
        return;
    if (m->copy_rate != all->bucket.rate) {
        all->bucket.burst = PIECE_SIZE;
        bucket_set(&all->bucket, m->copy_rate, (int64_t)loop_now_ms());
    }
    LIST_EACH(node, &all->tasks)
        CONTAINER_OF(node, struct taken_task, node)->is_unasked = true;
    while (rec_copy_task_next(&at, &ask)) {
        struct taken_task *c = find(all, ask.task);
        if (c)
            c->is_unasked = false;
        else
            add(cs, &ask);
    }
    LIST_EACH_OF(struct taken_task, c, &all->tasks, node) {
        if (c->is_unasked && !c->is_busy)
            copy_free(c);
    }
    if (!list_empty(&all->tasks))
        loop_timer_start_ms(&cs->tick, 1);
}

uint32_t copier_report(struct chunkserver *cs, struct rec_copy_result list[COPY_TASKS_LISTED_MAX])
{
    uint32_t count = 0;
    LIST_EACH_OF(const struct taken_task, c, &cs->copy_tasks.tasks, node) {
        if (c->step == COPY_ENDED && count < COPY_TASKS_LISTED_MAX)
            list[count++] = (struct rec_copy_result){
                .task = c->ask.task, .error = (uint32_t)-c->status, .bytes = c->bytes};
    }
    return count;
}

void copier_release(struct chunkserver *cs)
{
    LIST_EACH(node, &cs->copy_tasks.tasks)
        copy_free(CONTAINER_OF(node, struct taken_task, node));
}
