/* *Copy tasks*: the work that the leader gives this target for the mover, and for changes of layout
 * (docs/internals/mover.md, replicas.md). Each task is a coroutine. The fields of its order (`ask`)
 * tell its kind:
 *
 *   `members` is not empty  Pack small chunks into a bundle (bundler_run).
 *   `replica` is not 0      Make one part of a cold chunk, read from that target (make_part).
 *   `member` is not zero    Copy a chunk into a single with replicas (make_warm_single).
 *   otherwise               Copy a chunk into the table of another layout (make_copy).
 *
 * The source is cold if ask.cold.layout is not 0, and lies in a bundle if packed_length is not 0.
 *
 * Each heartbeat reply lists all of this target's tasks whose result the leader lacks. A task
 * waits, runs, and ends. Heartbeats then repeat its result until the leader no longer lists it. A
 * task that leaves the list earlier is cancelled.
 *
 * A process starts a task only once. When a late reply arrives, the file may already use the new
 * chunk, and a second copy would overwrite newer writes. Task numbers ascend within a term, and
 * all->last is the highest seen in the newest term. So a task that was dropped and is listed again
 * is recognized, and fails with -ERR_CANCELLED. */
#include <stdlib.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/copy/bundler.h"
#include "chunkserver/target/copy/copier.h"
#include "chunkserver/target/copy/copy.h"
#include "chunkserver/target/copy/draft.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

enum {
    RUNNING_MAX = 8, /* tasks at a time; the others wait */
    REPORT_EVERY_MS = 50,
    COMPARE_PATIENCE_MS = 5000,
};

/* One task: a chunk that the leader has asked this target to copy. */
struct taken_task {
    struct list node;
    struct disk_target *dt;
    struct rec_copy_task ask;
    struct co *co;                  /* NULL unless it runs */
    struct cold cold;               /* of the part that was made */
    struct bytes members, contents; /* of a bundle: `ask` borrows the first */
    bool has_ended;
    bool is_unasked; /* the leader no longer lists it; freed when its coroutine ends */
    int status;
    uint64_t bytes; /* written to the new chunk */
};

static void task_free(struct taken_task *c)
{
    CHECK(!c->co);
    list_remove(&c->node);
    bytes_release(&c->members);
    bytes_release(&c->contents);
    free(c);
}

/* The next tick, which comes at once, reports the result and starts other tasks. */
static void task_end(struct taken_task *c, int status)
{
    struct target_copy_tasks *all = &c->dt->copying->tasks;
    char chunk[CHUNK_ID_TEXT_SIZE];
    CHECK(!c->has_ended && !c->co);
    c->has_ended = true;
    c->status = status;
    all->has_news = true;
    chunk_id_format(&c->ask.id, chunk);
    if (status != 0)
        log_info("copy.failed", "chunk=%s to=\"%s\" error=%s: the leader will restart the copy",
                 chunk, layout_text(c->ask.new_layout).text, err_name(status));
    loop_timer_start_ms(&c->dt->tick, 1);
}

/* Describes the cold chunk that the task makes a part of, as far as that is known before the
 * build. */
static struct cold cold_of(const struct rec_copy_task *ask)
{
    uint8_t warm_layout = ask->cold.layout != 0 ? ask->cold.warm_layout : ask->layout;
    return (struct cold){
        .layout = ask->new_layout, .warm_layout = warm_layout, .length = ask->length};
}

/* Fails if the replicas of the source differ. The leader deletes them all once the task has
 * succeeded, and the copy might have the wrong bytes (E41). A cold source has no replicas to
 * compare. */
static int compare_source(struct co *co, const struct rec_copy_task *ask, uint32_t length)
{
    struct replica_range range = {ask->id, ask->layout, ask->base, length, ask->compares_all != 0};
    struct retries retries = {.patience_ms = COMPARE_PATIENCE_MS};
    int status = ask->cold.layout == 0 ? TRY_AGAIN : 0;
    while (status == TRY_AGAIN) {
        status = differences_rule_out(co, &range);
        if (status == -ERR_UNAVAILABLE)
            status = retries_pause(co, &retries, status);
    }
    return status;
}

/* The leader commits only when all parts exist, so it is enough that part 0 compares the
 * replicas. */
static int make_part(struct co *co, struct taken_task *c)
{
    struct part_build_order order = {.id = copy_task_new_id(&c->ask),
                                     .member = c->ask.member,
                                     .source_id = c->ask.id,
                                     .packed_length = c->ask.packed_length,
                                     .member_seq = c->ask.member_seq,
                                     .cold = cold_of(&c->ask),
                                     .part = c->ask.part,
                                     .replica = c->ask.replica,
                                     .source = c->ask.cold,
                                     .compresses = c->ask.compresses != 0,
                                     .may_use_reserve = c->ask.may_use_reserve,
                                     .bucket = &c->dt->copying->tasks.bucket};
    struct chunk_id part = part_id(&order.id, order.cold.layout, order.part);
    struct made made;
    int status = order.part == 0 ? compare_source(co, &c->ask, CHUNK_SIZE) : 0;
    if (status != 0)
        return status;
    dead_chunks_forget(co->dt, &part);
    status = part_build(co, &order, &made);
    c->cold = made.cold;
    c->bytes = made.bytes;
    return status;
}

static int make_copy(struct co *co, struct taken_task *c)
{
    bool is_packed = c->ask.packed_length != 0;
    struct copier_order order = {
        .id = c->ask.id,
        .new_id = copy_task_new_id(&c->ask),
        .layout = c->ask.layout,
        .new_layout = c->ask.new_layout,
        .cold = c->ask.cold,
        .base = c->ask.base,
        .packed_length = c->ask.packed_length,
        .length = c->ask.length,
        .known_length = c->ask.packed_length < c->ask.length ? c->ask.packed_length : c->ask.length,
        .bucket = &c->dt->copying->tasks.bucket};
    int status = compare_source(co, &c->ask, is_packed ? order.known_length : order.length);
    return status == 0 ? copy_chunk(co, &order, &c->bytes) : status;
}

/* Copies the chunk, and writes a table of contents with that one member. The source is cold or
 * packed, so the leader knows the member's length and version. */
static int make_warm_single(struct co *co, struct taken_task *c)
{
    struct bytes contents = {0};
    int status = make_copy(co, c);
    put_rec_member(&contents, &(struct rec_member){.id = c->ask.member,
                                                   .length = c->ask.length,
                                                   .seq = c->ask.member_seq});
    if (status == 0)
        status = bundler_write_contents(co, c->ask.new_inode, c->ask.contents_layout,
                                        bytes_slice(&contents));
    bytes_release(&contents);
    return status;
}

static int do_task(struct co *co, struct taken_task *c)
{
    if (c->ask.members.size > 0)
        return bundler_run(co, &c->ask, &c->dt->copying->tasks.bucket, &c->contents, &c->bytes);
    if (c->ask.replica != 0)
        return make_part(co, c);
    return copy_task_makes_single(&c->ask) ? make_warm_single(co, c) : make_copy(co, c);
}

static void run_task(struct co *co, void *arg)
{
    struct taken_task *c = arg;
    CHECK(c->co == co && !c->has_ended && c->bytes == 0); /* D12: a task runs once */
    CHECK(c->is_unasked || c->ask.task <= c->dt->copying->tasks.last);
    int status = do_task(co, c);
    c->co = NULL;
    c->dt->copying->tasks.running--;
    if (c->is_unasked || c->dt->closing)
        task_free(c);
    else
        task_end(c, status);
}

/* Starts waiting tasks, and sends an early heartbeat if there are new results. */
void copy_tasks_tick(struct disk_target *dt)
{
    struct target_copy_tasks *all = &dt->copying->tasks;
    uint64_t now = loop_now_ms();
    if (dt->life != LIFE_SERVING || list_empty(&all->tasks))
        return;
    LIST_EACH_OF(struct taken_task, c, &all->tasks, node) {
        if (c->co || c->has_ended || all->running == RUNNING_MAX)
            continue;
        all->running++;
        c->co = co_start(dt, run_task, c);
    }
    if (all->has_news && (all->running == 0 || now >= all->reported_ms + REPORT_EVERY_MS)) {
        all->has_news = false;
        all->reported_ms = now;
        heartbeat_now(dt);
    }
}

/* ---- the leader ---- */

static struct taken_task *task_find(const struct target_copy_tasks *all, uint64_t task)
{
    LIST_EACH_OF(struct taken_task, c, &all->tasks, node) {
        if (c->ask.task == task)
            return c;
    }
    return NULL;
}

static bool is_valid(const struct rec_copy_task *ask)
{
    struct cold cold = cold_of(ask);
    if (chunk_id_is_part(&ask->id) || (ask->cold.layout != 0 && !cold_is_valid(&ask->cold)))
        return false;
    if (ask->members.size > 0)
        return bundler_is_valid(ask);
    if (ask->replica != 0)
        return cold_is_valid(&cold) && ask->part < layout_copies(cold.layout) && ask->base == 0 &&
               (ask->packed_length == 0 || ask->packed_length == ask->length);
    if (copy_task_makes_single(ask) && !layout_is_valid(ask->contents_layout))
        return false;
    return ask->length <= CHUNK_SIZE && layout_is_valid(ask->layout) &&
           layout_is_valid(ask->new_layout) &&
           copier_source_is_valid(&ask->id, ask->base, ask->packed_length);
}

static void task_add(struct disk_target *dt, const struct rec_copy_task *ask)
{
    struct target_copy_tasks *all = &dt->copying->tasks;
    struct taken_task *c = xcalloc(1, sizeof *c);
    c->dt = dt;
    c->ask = *ask;
    bytes_append(&c->members, ask->members.data, ask->members.size);
    c->ask.members = bytes_slice(&c->members);
    list_append(&all->tasks, &c->node);
    /* The upper half has only 32 bits of the term, so it falls if a clock has shown the year 2106.
     * No reply of an older term gets here (heartbeat.c), so another upper half is a newer term. */
    if (ask->task >> 32 != all->last >> 32)
        all->last = 0;
    bool is_old = ask->task <= all->last;
    if (is_old)
        task_end(c, -ERR_CANCELLED);
    else if (!is_valid(ask))
        task_end(c, -ERR_INVALID);
    all->last = ask->task > all->last ? ask->task : all->last;
}

/* Takes the full list from a heartbeat reply: adds the new tasks, and drops those that are
 * missing. */
void copy_tasks_on_heartbeat(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    struct target_copy_tasks *all = &dt->copying->tasks;
    struct rec_copy_task ask;
    struct slice at = m->copies.raw;
    if (m->copies.count > COPY_TASKS_LISTED_MAX)
        return;
    if (m->copy_rate != all->bucket.rate) {
        all->bucket.burst = COPIER_PIECE_SIZE;
        bucket_set(&all->bucket, m->copy_rate, (int64_t)loop_now_ms());
    }
    LIST_EACH(node, &all->tasks)
        CONTAINER_OF(node, struct taken_task, node)->is_unasked = true;
    while (rec_copy_task_next(&at, &ask)) {
        struct taken_task *c = task_find(all, ask.task);
        if (c)
            c->is_unasked = false;
        else
            task_add(dt, &ask);
    }
    LIST_EACH_OF(struct taken_task, c, &all->tasks, node) {
        if (c->is_unasked && c->co)
            co_cancel(c->co, -ERR_CANCELLED);
        else if (c->is_unasked)
            task_free(c);
    }
    if (!list_empty(&all->tasks))
        loop_timer_start_ms(&dt->tick, 1);
}

uint32_t copy_tasks_report(struct disk_target *dt,
                           struct rec_copy_result list[COPY_TASKS_LISTED_MAX])
{
    uint32_t count = 0;
    LIST_EACH_OF(const struct taken_task, c, &dt->copying->tasks.tasks, node) {
        if (c->has_ended && count < COPY_TASKS_LISTED_MAX)
            list[count++] = (struct rec_copy_result){.task = c->ask.task,
                                                     .error = (uint32_t)-c->status,
                                                     .bytes = c->bytes,
                                                     .cold = c->cold,
                                                     .members = bytes_slice(&c->contents)};
    }
    return count;
}

void copy_tasks_drop_all(struct disk_target *dt)
{
    LIST_EACH(node, &dt->copying->tasks.tasks)
        task_free(CONTAINER_OF(node, struct taken_task, node));
}

void copy_tasks_assert(const struct disk_target *dt)
{
    unsigned running = 0;
    LIST_EACH_OF(const struct taken_task, c, &dt->copying->tasks.tasks, node)
        running += c->co != NULL;
    CHECK(running == dt->copying->tasks.running && running <= RUNNING_MAX);
}
