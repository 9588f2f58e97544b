/* Chunks that the leader wants in the table of another number of copies
 * (docs/internals/replicas.md). This target has one of them in sync: it reads its own copy through
 * the core, and writes it as a client would to the head of the new chain, under the new generation;
 * then it is synced on every copy.
 *
 * The leader's answers name all that is to be done here, until it was told the end. A task is begun
 * once in the life of this process: a file may have been switched to the new chunks, and written,
 * when an old answer arrives. So one that was given up, or whose end was lost, has failed. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/private.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum {
    RUNNING_MAX = 8, /* at a time: a piece of memory each */
    PIECE_SIZE = 1 << 20,
    RETRY_MS = 200,
    PATIENCE_MS = 30000,     /* a dead head is replaced within a lease or two */
    READ_PATIENCE_MS = 5000, /* then the leader asks another member */
    TELL_EVERY_MS = 50,
};

enum step { COPY_WAITS, COPY_READ, COPY_WRITE, COPY_LENGTH, COPY_SYNC, COPY_ENDED };

/* A chunk that this target copies, as the leader asked. */
struct taken_task {
    struct list node;
    struct chunkserver *cs;
    struct rec_copy_task ask;
    enum step step;
    bool is_busy;    /* a read, a work or a call is under way */
    bool is_unasked; /* nobody wants it any more: freed when it is not busy */
    int status;
    uint64_t bytes;            /* that were written */
    uint64_t due_ms;           /* not before */
    uint64_t deadline_ms;      /* of this step, once it has failed */
    uint32_t at;               /* what lies before it is copied */
    bool exists;               /* at the new chain, */
    uint64_t epoch;            /* since this one of its shard */
    uint32_t hole_end;         /* the chunk ends there, in a hole, and the new one not yet; or 0 */
    uint64_t sent_epoch;       /* of the write under way */
    uint64_t op;               /* of the write under way: the same when it is sent again */
    struct block_map reserved; /* these have their place here, written or not; */
    bool has_reserved;         /* the new chain was asked for them */
    /* the piece in hand */
    uint32_t size;
    struct buf *data;
    uint32_t *crcs;            /* as stored; then those of the new chunk. 0 for a hole */
    uint32_t run_at, run_size; /* bytes of it between two holes, which one write takes */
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

/* From anywhere: the rest is done by the next tick, which comes at once. */
static void end(struct taken_task *c, int status)
{
    struct copy_tasks *all = &c->cs->copy_tasks;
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

/* The action under way has come back. False: the copy is gone. */
static bool is_back(struct taken_task *c)
{
    c->is_busy = false;
    if (!c->is_unasked || c->cs->closing)
        return !c->cs->closing;
    copy_free(c);
    return false;
}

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

/* On a worker: the stored CRCs hold for the bytes, and the new chunk gets its own. */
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

/* Holes stay holes: only the blocks that have a CRC are written. */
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

/* Another member may have it, or has it better: the leader's next try may ask that one. */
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
    /* D8: the new chunk is exactly as long. A shorter one has lost bytes, a longer one hides that.
     */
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
    c->paid = size; /* what is not written is given back */
    bucket_take(&c->cs->copy_tasks.bucket, size);
    driver_event(c->cs, &e);
}

/* ---- writing ---- */

static uint64_t session_of(const struct chunkserver *cs)
{
    return ALLOWLIST_SERVERS | cs->target;
}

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

/* A write without bytes. A chunk of zeros, or one behind the end of the file, exists all the same:
 * its slot does (D8). And what was reserved in the old one is so in the new one, if there is free
 * space. */
static void make_bare(struct taken_task *c)
{
    c->size = c->run_at = c->run_size = 0;
    c->is_last = c->has_reserved = true;
    c->op = ++c->cs->copy_tasks.next_op;
}

/* ---- steps ---- */

/* Nothing of it is on the disks before the sync. Members that came back as new processes have
 * raised the epoch, and may have lost what was written before (a power cut): the sync would not
 * tell. */
static bool may_be_lost(const struct taken_task *c)
{
    uint32_t head;
    return c->exists && shard_of(c, c->ask.new_copies, &head).epoch != c->epoch;
}

/* Not from inside a step of the core. */
static void go_on(struct taken_task *c)
{
    const struct copy_tasks *all = &c->cs->copy_tasks;
    /* No write is under way in these steps: none of before comes behind those that follow. */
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

void copy_tasks_tick(struct chunkserver *cs)
{
    struct copy_tasks *all = &cs->copy_tasks;
    uint64_t now = loop_now_ms();
    if (cs->life != LIFE_SERVING || list_empty(&all->tasks))
        return;
    bucket_refill(&all->bucket, (int64_t)loop_now_ms());
    LIST_EACH(node, &all->tasks)
    {
        struct taken_task *c = CONTAINER_OF(node, struct taken_task, node);
        if (c->step == COPY_WAITS && all->running < RUNNING_MAX) {
            all->running++;
            next_step(c, COPY_READ);
        }
        if (!c->is_busy && now >= c->due_ms)
            go_on(c);
    }
    if (all->has_news && (all->running == 0 || now >= all->told_ms + TELL_EVERY_MS)) {
        all->has_news = false;
        all->told_ms = now;
        heartbeat_now(cs);
    }
}

/* ---- the leader ---- */

static struct taken_task *find(const struct copy_tasks *all, uint64_t task)
{
    LIST_EACH(node, &all->tasks)
    {
        struct taken_task *c = CONTAINER_OF(node, struct taken_task, node);
        if (c->ask.task == task)
            return c;
    }
    return NULL;
}

static void add(struct chunkserver *cs, const struct rec_copy_task *ask)
{
    struct copy_tasks *all = &cs->copy_tasks;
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

void copy_tasks_take(struct chunkserver *cs, const struct msg_heartbeat_r *m)
{
    struct copy_tasks *all = &cs->copy_tasks;
    struct rec_copy_task ask;
    struct slice at = m->copies.raw;
    if (m->copies.count > COPY_TASKS_TOLD_MAX)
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
    LIST_EACH(node, &all->tasks)
    {
        struct taken_task *c = CONTAINER_OF(node, struct taken_task, node);
        if (c->is_unasked && !c->is_busy)
            copy_free(c);
    }
    if (!list_empty(&all->tasks))
        loop_timer_start_ms(&cs->tick, 1);
}

uint32_t copy_tasks_tell(struct chunkserver *cs, struct rec_copy_result list[COPY_TASKS_TOLD_MAX])
{
    uint32_t count = 0;
    LIST_EACH(node, &cs->copy_tasks.tasks)
    {
        const struct taken_task *c = CONTAINER_OF(node, struct taken_task, node);
        if (c->step == COPY_ENDED && count < COPY_TASKS_TOLD_MAX)
            list[count++] = (struct rec_copy_result){
                .task = c->ask.task, .error = (uint32_t)-c->status, .bytes = c->bytes};
    }
    return count;
}

void copy_tasks_release(struct chunkserver *cs)
{
    LIST_EACH(node, &cs->copy_tasks.tasks)
    copy_free(CONTAINER_OF(node, struct taken_task, node));
}
