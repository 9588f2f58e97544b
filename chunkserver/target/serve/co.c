/* Implements the coroutines of a target (co.h) with tasks (common/net/task.h), which provide the
 * stacks and switch between them.
 *
 * Each wait has the same form. The coroutine starts an operation, and yields until is_answered is
 * set. The operation's callback only stores its result and calls co_answer. The coroutine then
 * continues at the end of the loop's iteration, so it never runs inside a callback. A cancel wakes
 * it, too, but ends only a sleep early.
 *
 * A struct co_queue limits how many coroutines of one kind run. Each that ends begins the oldest
 * one that waits. The *core* is the replication state machine in chunkserver/chain. */
#include "chunkserver/target/serve/co.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    SPARE_STACKS = 16,
    /* Above the sum of the limits of all jobs. A job without a limit exceeds it in a test. */
    STACKS_MAX = 400,
};

/* ---- life ---- */

static void begin(struct co *co);

static void run(void *arg)
{
    struct co *co = arg;
    struct co_queue *queue = co->queue;
    co->task = task_self(co->dt->cos.tasks);
    co->fn(co, co->arg);
    CHECK(!co->is_answered);
    list_remove(&co->node);
    buf_unref(co->reply.payload);
    bytes_release(&co->body);
    free(co);
    if (!queue)
        return;
    queue->running_count--;
    if (!list_empty(&queue->waiting))
        begin(CONTAINER_OF(queue->waiting.next, struct co, node));
}

static void begin(struct co *co)
{
    if (co->queue)
        co->queue->running_count++;
    list_remove(&co->node);
    list_append(&co->dt->cos.running, &co->node);
    task_start(co->dt->cos.tasks, run, co);
}

static struct co *co_create(struct disk_target *dt, struct co_queue *queue, co_fn *fn, void *arg)
{
    struct co *co = xmalloc(sizeof *co);
    *co = (struct co){.dt = dt, .queue = queue, .fn = fn, .arg = arg};
    list_init(&co->node);
    return co;
}

struct co *co_start(struct disk_target *dt, co_fn *fn, void *arg)
{
    struct co *co = co_create(dt, NULL, fn, arg);
    begin(co);
    return co;
}

void co_start_queued(struct disk_target *dt, struct co_queue *queue, co_fn *fn, void *arg)
{
    struct co *co = co_create(dt, queue, fn, arg);
    if (queue->running_count < queue->running_max)
        begin(co);
    else
        list_append(&queue->waiting, &co->node);
}

void co_cancel(struct co *co, int status)
{
    CHECK(status < 0);
    if (co->cancel_status == 0)
        co->cancel_status = status;
    if (co->task)
        task_wake(co->task);
}

int co_status(const struct co *co)
{
    if (co->dt->closing)
        return -ERR_CLOSED;
    return co->defers_cancel ? 0 : co->cancel_status;
}

int co_result(const struct co *co, int status)
{
    return co_status(co) != 0 ? co_status(co) : status;
}

void cos_create(struct disk_target *dt)
{
    struct coroutines *all = &dt->cos;
    all->tasks = tasks_create(dt->loop, 0);
    all->core_jobs.running_max = CO_CORE_JOBS_MAX;
    all->checks.running_max = CO_CHECKS_MAX;
    all->comparisons.running_max = CO_COMPARISONS_MAX;
    all->benches.running_max = 1;
    all->late_acks.running_max = CO_LATE_ACKS_MAX;
    list_init(&all->running);
    list_init(&all->core_jobs.waiting);
    list_init(&all->checks.waiting);
    list_init(&all->comparisons.waiting);
    list_init(&all->benches.waiting);
    list_init(&all->late_acks.waiting);
}

void cos_trim(struct disk_target *dt)
{
    tasks_trim(dt->cos.tasks, SPARE_STACKS);
}

void cos_close(struct disk_target *dt)
{
    CHECK(dt->closing);
    LIST_EACH_OF(struct co, co, &dt->cos.running, node)
        co_cancel(co, -ERR_CLOSED);
}

void cos_destroy(struct disk_target *dt)
{
    tasks_finish(dt->cos.tasks);
    tasks_destroy(dt->cos.tasks);
}

static void queue_assert(const struct disk_target *dt, const struct co_queue *queue)
{
    unsigned running_count = 0;
    LIST_EACH_OF(const struct co, co, &dt->cos.running, node)
        running_count += co->queue == queue;
    CHECK(running_count == queue->running_count && running_count <= queue->running_max);
    CHECK(running_count == queue->running_max || list_empty(&queue->waiting));
}

void cos_assert(const struct disk_target *dt)
{
    queue_assert(dt, &dt->cos.core_jobs);
    queue_assert(dt, &dt->cos.checks);
    queue_assert(dt, &dt->cos.comparisons);
    queue_assert(dt, &dt->cos.benches);
    queue_assert(dt, &dt->cos.late_acks);
    CHECK(tasks_stack_count(dt->cos.tasks) <= STACKS_MAX);
}

/* ---- waiting ---- */

void co_answer(struct co *co)
{
    CHECK(!co->is_answered);
    co->is_answered = true;
    task_wake(co->task);
}

static void yield(const struct co *co)
{
    CHECK(task_self(co->dt->cos.tasks) == co->task && !co->dt->driver.running);
    task_wait(co->dt->cos.tasks);
}

int co_wait(struct co *co)
{
    while (!co->is_answered)
        yield(co);
    co->is_answered = false;
    return co_status(co);
}

static void on_timer(void *arg)
{
    co_answer(arg);
}

int co_sleep_ms(struct co *co, uint64_t ms)
{
    struct loop_timer timer;
    loop_timer_init(&timer, co->dt->loop, on_timer, co);
    loop_timer_start_ms(&timer, ms);
    while (!co->is_answered && co_status(co) == 0)
        yield(co);
    loop_timer_stop(&timer);
    co->is_answered = false;
    return co_status(co);
}

int co_throttle(struct co *co, struct bucket *bucket, uint32_t bytes)
{
    while (bucket && co_status(co) == 0) {
        bucket_refill(bucket, (int64_t)loop_now_ms());
        if (bucket_allows(bucket)) {
            bucket_take(bucket, bytes);
            break;
        }
        (void)co_sleep_ms(co, TICK_MS);
    }
    return co_status(co);
}

/* ---- workers ---- */

/* One function that a worker runs for a coroutine. It lives on the coroutine's stack. */
struct errand {
    struct work work;
    struct co *co;
    task_block_fn *fn;
    void *arg;
};

static void errand_run(struct work *work)
{
    struct errand *e = CONTAINER_OF(work, struct errand, work);
    work->status = e->fn(e->arg);
}

static void errand_done(struct work *work)
{
    co_answer(CONTAINER_OF(work, struct errand, work)->co);
}

/* Runs fn(arg) on a worker, and waits for it. Unless `id` is NULL, it runs in order with the
 * changes of that chunk. */
static int run_on_worker(struct co *co, struct work_pool *pool, const struct chunk_id *id,
                         task_block_fn *fn, void *arg)
{
    struct errand e = {{.run = errand_run, .done = errand_done}, co, fn, arg};
    if (co_status(co) != 0)
        return co_status(co);
    if ((id ? work_submit_ordered(pool, chunk_strand(id), &e.work) : work_submit(pool, &e.work)))
        return -ERR_BUSY;
    (void)co_wait(co);
    if (!co->dt->closing)
        store_status_note(co->dt, e.work.status);
    return co_result(co, e.work.status);
}

int co_work(struct co *co, struct work_pool *pool, task_block_fn *fn, void *arg)
{
    return run_on_worker(co, pool, NULL, fn, arg);
}

int co_work_on_chunk(struct co *co, const struct chunk_id *id, task_block_fn *fn, void *arg)
{
    return run_on_worker(co, co->dt->pool, id, fn, arg);
}

static int abort_import(void *arg)
{
    struct store_import **import = arg;
    store_import_abort(*import);
    *import = NULL;
    return 0;
}

void co_abort_import(struct co *co, struct work_pool *pool, struct store_import *take_import)
{
    co->defers_cancel = true;
    if (take_import)
        (void)co_work(co, pool, abort_import, &take_import);
    co->defers_cancel = false;
    store_import_drop(take_import); /* a closing target starts no work */
}

/* ---- calls ---- */

/* Keeps the reply beyond this callback: copies its body, and takes over its payload. */
static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct co *co = arg;
    bytes_append(&co->body, reply->body.data, reply->body.size);
    co->reply = *reply;
    co->reply.body = bytes_slice(&co->body);
    co->reply.detail = co->reply.leader = "";
    reply->payload = NULL;
    co_answer(co);
}

/* Encodes the request into dt->body, and forgets the last reply. */
static void prepare_call(struct co *co, struct wire_message m, struct rpc_call_options *options)
{
    bytes_clear(&co->dt->body);
    message_encode(&co->dt->body, m);
    options->code = m.code;
    options->body = bytes_slice(&co->dt->body);
    buf_unref(co->reply.payload);
    bytes_clear(&co->body);
    co->reply = (struct rpc_reply){.status = -ERR_UNREACHABLE, .detail = "", .leader = ""};
}

static int call_peer(struct co *co, peers_call_fn *call, uint32_t target, struct wire_message m,
                     struct rpc_call_options options)
{
    prepare_call(co, m, &options);
    if (co_status(co) == 0 && call(co->dt, target, options, on_reply, co))
        (void)co_wait(co);
    if (co_status(co) == 0 && co->reply.table_version > co->dt->table.version)
        target_table_refresh(co->dt);
    return co_result(co, co->reply.status);
}

int co_call(struct co *co, uint32_t target, struct wire_message m)
{
    return call_peer(co, peers_call, target, m, (struct rpc_call_options){0});
}

int co_call_with(struct co *co, uint32_t target, struct wire_message m,
                 struct rpc_call_options options)
{
    return call_peer(co, peers_call, target, m, options);
}

int co_call_untimed(struct co *co, uint32_t target, struct wire_message m)
{
    return call_peer(co, peers_call_untimed, target, m, (struct rpc_call_options){0});
}

int co_call_leader(struct co *co, struct wire_message m, struct rpc_call_options options)
{
    prepare_call(co, m, &options);
    if (co_status(co) != 0)
        return co_status(co);
    (void)rpc_leader_call(co->dt->leader, &options, on_reply, co);
    (void)co_wait(co);
    return co_result(co, co->reply.status);
}

void co_reply(const struct co *co, struct rpc_request *take_request, int status,
              struct wire_message reply)
{
    if (co->dt->closing)
        rpc_request_drop(take_request);
    else if (status != 0)
        rpc_reply_error(take_request, status, NULL, NULL);
    else
        rpc_answer(take_request, reply);
}

/* ---- reads ---- */

void co_on_read(void *arg, int status, const struct store_action *result)
{
    struct co_read *got = arg;
    got->status = status;
    if (result) {
        size_t size = result->read_crcs ? result->read.size / BLOCK_SIZE * sizeof *got->crcs : 0;
        got->has_result = true;
        got->read = result->read;
        got->fault = result->fault;
        got->data = result->data ? buf_ref(result->data) : NULL;
        got->crcs = xmalloc(size + 1);
        if (size > 0)
            memcpy(got->crcs, result->read_crcs, size);
    }
    co_answer(got->co);
}

/* Waits for a request to this target's own core. A closing target does not answer such requests, so
 * the wait also ends when the target closes. */
static int await_read(struct co *co, const struct co_read *got)
{
    while (!co->is_answered && !co->dt->closing)
        yield(co);
    co->is_answered = false;
    return co_result(co, got->status);
}

int co_read(struct co *co, const struct msg_chunk_read *m, struct co_read *got)
{
    *got = (struct co_read){.co = co};
    if (co_status(co) != 0)
        return co_status(co);
    pending_read(co->dt, m, co_on_read, got);
    return await_read(co, got);
}

int co_look(struct co *co, const struct chunk_id *id, const struct wire_shardref *shard,
            struct co_read *got)
{
    struct co_read unused = {0};
    got = got ? got : &unused;
    *got = (struct co_read){.co = co};
    if (co_status(co) != 0)
        return co_status(co);
    pending_look(co->dt, id, shard, co_on_read, got);
    int status = await_read(co, got);
    co_read_release(got);
    return status;
}

int co_delete(struct co *co, const struct rec_chunk_ref *chunk)
{
    struct co_read got = {.co = co};
    struct chain_event e = {
        .kind = CHAIN_EVENT_DELETE,
        .u.delete = {.id = chunk->id, .layout = chunk->layout, .shard = chunk->shard}};
    if (co_status(co) != 0)
        return co_status(co);
    struct pending *own = pending_create(co->dt, NULL);
    own->done = co_on_read;
    own->arg = &got;
    pending_submit(own, &e);
    int status = await_read(co, &got);
    co_read_release(&got);
    return status;
}

void co_read_release(struct co_read *got)
{
    buf_unref(got->data);
    free(got->crcs);
    got->data = NULL;
    got->crcs = NULL;
}
