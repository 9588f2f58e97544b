/* Assigns the chunks of layout jobs to the targets that copy them (copy_tasks.h). A task stays in
 * its target's list, and so in each heartbeat reply, until its result arrives or its file is given
 * up.
 *
 * A task is never reassigned or run twice. Otherwise a target that was cut off could write late,
 * over what clients have written to the new chunk since (D12). After a failure the file is copied
 * again under a new generation, so a late write hits a chunk that no file has.
 *
 * Invariants:
 * - A task's number contains the term, and is issued once. So the result of an earlier leader's
 *   task, or a repeated result, matches nothing.
 * - All tasks of a target belong to one incarnation, and are shown to no other.
 * - A target has 1 to COPY_TASKS_MAX tasks in ascending order, or no list at all. */
#include "metaserver/mover/copy_tasks.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/ring.h"

void copy_tasks_begin(struct copy_tasks *t, uint64_t term)
{
    copy_tasks_release(t);
    t->last = term << 32;
}

void copy_tasks_release(struct copy_tasks *t)
{
    map_release_and_free(&t->copiers);
    memset(t->copiers_of, 0, sizeof t->copiers_of);
}

/* NULL also if the target has restarted. Its old tasks stay until the next tick finds them lost,
 * and the new process must not run them a second time (D12). */
static struct copier *copier_of(const struct copy_tasks *t, uint32_t target, uint64_t incarnation)
{
    struct copier *c = map_get(&t->copiers, target);
    return c && c->incarnation == incarnation ? c : NULL;
}

const struct copier *copy_tasks_of(const struct copy_tasks *t, uint32_t target,
                                   uint64_t incarnation)
{
    return copier_of(t, target, incarnation);
}

/* ---- assigning tasks ---- */

/* True if the target may get another task. Under a low rate, its tasks hold only COPY_AHEAD_S of
 * work. An idle target always gets one. */
static bool has_room(const struct copier *c, uint32_t length, uint64_t rate)
{
    bool is_slow = rate != 0 && rate < COPY_TASK_BYTES_MAX / COPY_AHEAD_S;
    uint64_t most = is_slow ? rate * COPY_AHEAD_S : COPY_TASK_BYTES_MAX;
    return !c || c->count == 0 || (c->count < COPY_TASKS_MAX && c->bytes + length <= most);
}

/* The targets that can read the chunk. Any member can read a cold one. */
static unsigned list_readers(const struct shard_table *table, const struct rec_copy_task *ask,
                             uint32_t shard, uint32_t ret[SLOTS_MAX])
{
    struct chain_view chain = shard_table_chain(table, ask->layout, shard);
    const struct shard *cold = shard_table_shard(table, ask->cold.layout, shard);
    unsigned count = cold ? layout_copies(ask->cold.layout) : chain.reader_count;
    for (unsigned i = 0; i < count; i++)
        ret[i] = cold ? cold->slot[i].target : chain.reader[i];
    return count;
}

/* Chooses the reader with the least work. `turn` decides a tie, and differs for each retry, so that
 * a retry does not read the same bad copy again. It comes from the new generation, which each retry
 * raises by 1 or by FS_MOVE_STEP. */
static int choose_reader(const struct copy_tasks *t, const struct shard_table *table,
                         const struct copy_task *task, uint64_t rate, const struct target **ret)
{
    const struct rec_copy_task *ask = &task->ask;
    uint32_t shard = ring_shard_of_chunk(ask->id.inode, ask->id.index, table->shard_count);
    uint32_t readers[SLOTS_MAX];
    unsigned count = list_readers(table, ask, shard, readers);
    uint32_t turn = ask->new_generation / FS_MOVE_STEP + ask->new_generation % FS_MOVE_STEP;
    if (copy_task_makes_single(ask)) /* each try has another number */
        turn = (uint32_t)ask->new_inode;
    uint64_t least = UINT64_MAX;
    bool is_any_up = false;
    for (unsigned i = 0; i < count; i++) {
        uint32_t id = readers[(i + turn) % count];
        const struct target *target = shard_table_target(table, id);
        const struct copier *c = map_get(&t->copiers, id);
        if (!target || target->state != TARGET_UP)
            continue;
        is_any_up = true;
        uint64_t load = c ? c->bytes + c->count * (uint64_t)BLOCK_SIZE : 0;
        if (load < least && has_room(c, ask->length, rate)) {
            least = load;
            *ret = target;
        }
    }
    return least != UINT64_MAX ? 0 : is_any_up ? -ERR_BUSY : -ERR_UNAVAILABLE;
}

/* True if the target has restarted. Its old tasks must be dropped first. */
static bool has_old_tasks(const struct copy_tasks *t, const struct target *target)
{
    const struct copier *c = map_get(&t->copiers, target->id);
    return c && c->incarnation != target->incarnation;
}

static void assign(struct copy_tasks *t, const struct target *target, struct copy_task *task)
{
    struct copier *c = map_get(&t->copiers, target->id);
    if (!c) {
        c = xcalloc(1, sizeof *c);
        c->target = target->id;
        c->incarnation = target->incarnation;
        (void)map_put(&t->copiers, target->id, c);
    }
    CHECK(c->incarnation == target->incarnation && c->count < COPY_TASKS_MAX);
    CHECK(c->count == 0 || c->tasks[c->count - 1].ask.task <= t->last);
    task->ask.task = ++t->last;
    c->tasks[c->count++] = *task;
    c->bytes += task->ask.length;
    t->copiers_of[task->run] += c->by_run[task->run]++ == 0;
}

int copy_tasks_give(struct copy_tasks *t, const struct shard_table *table, struct copy_task *task,
                    uint64_t rate)
{
    const struct target *target = NULL;
    int status = choose_reader(t, table, task, rate, &target);
    if (status != 0 || has_old_tasks(t, target))
        return status != 0 ? status : -ERR_BUSY;
    assign(t, target, task);
    return 0;
}

/* The target that the part builders read from. 0 if too few readers are up, or if a member that
 * returns after a full restart may still bring newer bytes (E22). */
static uint32_t source_of_parts(const struct shard_table *table, const struct rec_copy_task *ask,
                                uint32_t shard, unsigned turn)
{
    uint32_t readers[SLOTS_MAX];
    unsigned count = list_readers(table, ask, shard, readers), up = 0;
    for (unsigned i = 0; i < count; i++)
        if (shard_table_target(table, readers[i])->state == TARGET_UP)
            readers[up++] = readers[i];
    if (up == 0 || up < layout_needed(ask->cold.layout) ||
        (ask->cold.layout == 0 &&
         shard_may_get_newer_bytes(shard_table_shard(table, ask->layout, shard))))
        return 0;
    return readers[(turn + ask->id.index) % up];
}

int copy_tasks_give_parts(struct copy_tasks *t, const struct shard_table *table,
                          const struct copy_task *task, unsigned turn, uint64_t rate)
{
    struct copy_task one = *task;
    const struct rec_copy_task *ask = &task->ask;
    uint32_t shard = ring_shard_of_chunk(ask->id.inode, ask->id.index, table->shard_count);
    struct chunk_id new_id = copy_task_new_id(ask);
    const struct shard *to =
        shard_table_shard(table, ask->new_layout,
                          ring_shard_of_chunk(new_id.inode, new_id.index, table->shard_count));
    if (!shard_cold_is_whole(to, ask->new_layout))
        return -ERR_NOT_SYNCED;
    one.ask.replica = source_of_parts(table, ask, shard, turn);
    if (one.ask.replica == 0)
        return -ERR_UNAVAILABLE;
    for (unsigned i = 0; i < layout_copies(ask->new_layout); i++) {
        const struct target *target = shard_table_target(table, to->slot[i].target);
        if (has_old_tasks(t, target) ||
            !has_room(map_get(&t->copiers, target->id), ask->length, rate))
            return -ERR_BUSY;
    }
    for (unsigned i = 0; i < layout_copies(ask->new_layout); i++) {
        one.ask.part = (uint8_t)stripe_part_at(&new_id, ask->new_layout, i);
        assign(t, shard_table_target(table, to->slot[i].target), &one);
    }
    return 0;
}

/* ---- removing tasks ---- */

static void remove_at(struct copy_tasks *t, struct copier *c, unsigned at)
{
    const struct copy_task *task = &c->tasks[at];
    CHECK(at < c->count && c->by_run[task->run] > 0 && c->bytes >= task->ask.length);
    c->bytes -= task->ask.length;
    t->copiers_of[task->run] -= --c->by_run[task->run] == 0;
    c->count--;
    memmove(&c->tasks[at], &c->tasks[at + 1], (c->count - at) * sizeof c->tasks[0]);
}

static void free_empty(struct copy_tasks *t, struct copier *c)
{
    if (c->count > 0)
        return;
    CHECK(c->bytes == 0);
    (void)map_remove(&t->copiers, c->target);
    free(c);
}

bool copy_tasks_take(struct copy_tasks *t, uint32_t target, uint64_t incarnation, uint64_t number,
                     struct copy_task *ret_task)
{
    struct copier *c = copier_of(t, target, incarnation);
    unsigned at = 0;
    while (c && at < c->count && c->tasks[at].ask.task != number)
        at++;
    if (!c || at == c->count)
        return false;
    *ret_task = c->tasks[at];
    remove_at(t, c, at);
    free_empty(t, c);
    return true;
}

void copy_tasks_drop(struct copy_tasks *t, uint64_t file)
{
    MAP_EACH(e, &t->copiers) {
        struct copier *c = e->value;
        for (unsigned i = c->count; i > 0; i--)
            if (c->tasks[i - 1].file == file)
                remove_at(t, c, i - 1);
        free_empty(t, c);
    }
}

unsigned copy_tasks_count(const struct copy_tasks *t, uint64_t file)
{
    unsigned count = 0;
    MAP_EACH(e, &t->copiers) {
        const struct copier *c = e->value;
        for (unsigned i = 0; i < c->count; i++)
            count += c->tasks[i].file == file;
    }
    return count;
}

uint64_t copy_tasks_find_lost(const struct copy_tasks *t, const struct shard_table *table)
{
    MAP_EACH(e, &t->copiers) {
        const struct copier *c = e->value;
        const struct target *target = shard_table_target(table, c->target);
        if (!target || target->state != TARGET_UP || target->incarnation != c->incarnation)
            return c->tasks[0].file;
    }
    return 0;
}

uint64_t copy_tasks_rate(const struct copy_tasks *t, uint32_t target,
                         const uint64_t rates[RUNS_END])
{
    const struct copier *c = map_get(&t->copiers, target);
    uint64_t sum = 0;
    for (unsigned r = 0; c && r < RUNS_END; r++) {
        if (c->by_run[r] == 0)
            continue;
        if (rates[r] == 0)
            return 0;
        sum += rates[r] / t->copiers_of[r] + (rates[r] < t->copiers_of[r]);
    }
    return sum;
}
