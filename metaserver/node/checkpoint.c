/* Writes checkpoints, and trims the log after each. A worker streams the state from a read
 * snapshot, so the loop never blocks.
 *
 * 1. checkpointer_tick finds that a checkpoint is due: by time (`next_ms`), by the growth of the
 *    log (beyond `kept_bytes`), on request, or because the newest one is damaged. After a
 *    failure, only the retry timer and requests count.
 * 2. The checkpoint may have to wait for a *comparison*, in which the metaservers check that the
 *    hashes of their states agree (awaits_comparison).
 * 3. The worker writes the file (`run`). Its snapshot is a *walk*, during which the database
 *    reuses no page, and so grows.
 * 4. `done` trims the log up to the older of the two checkpoints that are kept, and answers the
 *    requests.
 *
 * checkpointer_create decides when the first checkpoint after a start is due. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "metaserver/node/checkpoint_due.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/node/outdated.h"

enum {
    RETRY_MIN_MS = 5000, /* after a failure; doubled with each further one */
    RETRY_MAX_MS = 300000,
    PART_SIZE = 256 << 10,
    WAITING_MAX = 16,
    CHECKPOINT_NICE = 10,
    COMPARISON_MS = 5000, /* an urgent checkpoint waits so long; a comparison takes four ticks */
};

struct checkpointer {
    struct metaserver *m;
    struct work_pool *pool;
    struct work work;
    bool is_running;
    bool is_forced;         /* the newest one was found damaged */
    unsigned waiting_count; /* requests that wait for a checkpoint */
    struct {
        struct rpc_request *request;
        uint64_t index; /* what was applied when it came */
    } waiting[WAITING_MAX];
    atomic_bool is_cancelled; /* its result is of no use any more */
    uint64_t kept_bytes;      /* log still in memory after the last one */
    struct meta_walk walk;
    struct fs_stream *snapshot;
    struct checkpoint_id id;
    struct raft_config config; /* at `id` */
    struct err_text why;
    char error[300];   /* of the last one; "" = it succeeded */
    uint32_t retry_ms; /* 0 = the last one succeeded */
    uint64_t begun_ms, next_ms;
    uint64_t held_ms;    /* since when the next one waits for a comparison; 0 = it does not */
    uint64_t free_bytes; /* when the last one began */
    bool has_one;        /* a good one is on the disk */
    int64_t done_ms; /* on the clock of loop_now_ms; below 0 when the machine was booted since */
    /* Since when the log has had entries that no checkpoint covers, on the same clock.
     * `current_ms` is when `current_index` became the newest checkpoint, or when that checkpoint
     * last covered the whole log. A start sets it to done_ms, or restarts would hide that no
     * checkpoint succeeds. */
    int64_t current_ms;
    uint64_t current_index;
    uint32_t took_ms;
    uint64_t size_bytes; /* of the newest one */
};

static int produce(void *arg, struct checkpoint_writer *writer)
{
    struct checkpointer *c = arg;
    struct bytes part = {0};
    bool more;
    int status;
    do {
        bytes_clear(&part);
        status = fs_stream_next(c->snapshot, PART_SIZE, &part);
        if (status == -ERR_CORRUPT)
            meta_end_by_damage(); /* now, while a good checkpoint and its log remain */
        more = status > 0;
        if (atomic_load(&c->is_cancelled))
            status = -ERR_CANCELLED;
        if (status >= 0)
            status = checkpoint_put(writer, part.data, part.size);
    } while (status == 0 && more);
    bytes_release(&part);
    return status;
}

static void run(struct work *work)
{
    struct checkpointer *c = CONTAINER_OF(work, struct checkpointer, work);
    /* Requests come first where both want a core. On Linux this is of the calling thread alone. */
    if (getpriority(PRIO_PROCESS, 0) < CHECKPOINT_NICE)
        (void)setpriority(PRIO_PROCESS, 0, CHECKPOINT_NICE);
    work->status = checkpoint_store_write(c->m->checkpoints, c->id, produce, c, &c->why);
    fs_stream_end(
        c->snapshot); /* early: it keeps old pages of the database from being used again */
    c->snapshot = NULL;
    if (work->status == 0)
        meta_store_members(c->m, c->id, &c->config);
}

/* ---- requests for a checkpoint ---- */

static void reply_written(struct metaserver *m, struct rpc_request *take_request, bool is_written)
{
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    int count = checkpoint_store_list(m->checkpoints, infos);
    struct msg_meta_checkpoint_r r = {.node = (uint32_t)m->options.id,
                                      .index = m->checkpoint.index,
                                      .term = m->checkpoint.term,
                                      .bytes = count > 0 ? infos[0].size_bytes : 0,
                                      .ms = m->checkpointer->took_ms,
                                      .is_written = is_written};
    rpc_answer(take_request, MESSAGE_OF(meta_checkpoint_r, &r));
}

/* With status 0, replies to the requests that the newest checkpoint covers. Else fails all. */
static void answer_waiting(struct checkpointer *c, int status, const char *why)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < c->waiting_count; i++) {
        struct rpc_request *request = c->waiting[i].request;
        if (status != 0)
            rpc_reply_error(request, status, why, NULL);
        else if (c->waiting[i].index <= c->m->checkpoint.index)
            reply_written(c->m, request, true);
        else
            c->waiting[kept++] = c->waiting[i];
    }
    c->waiting_count = kept;
}

/* Replies when a checkpoint covers all entries that are applied now. */
void checkpointer_on_request(struct metaserver *m, struct rpc_request *take_request)
{
    struct checkpointer *c = m->checkpointer;
    uint64_t applied = meta_applied(m);
    if (applied == 0)
        rpc_reply_error(take_request, -ERR_UNAVAILABLE,
                        "no log entries have been applied yet; try again", NULL);
    else if (applied == m->checkpoint.index && !c->is_forced)
        reply_written(m, take_request, false);
    else if (c->waiting_count == WAITING_MAX)
        rpc_reply_error(take_request, -ERR_BUSY,
                        "too many requests are already waiting for a checkpoint", NULL);
    else {
        c->waiting[c->waiting_count].request = take_request;
        c->waiting[c->waiting_count++].index = applied;
    }
}

/* ---- the end of a checkpoint ---- */

static void done(struct work *work)
{
    struct checkpointer *c = CONTAINER_OF(work, struct checkpointer, work);
    struct metaserver *m = c->m;
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    fs_stream_end(c->snapshot);
    meta_walk_end(m, &c->walk);
    c->is_running = false;
    if (atomic_load(&c->is_cancelled))
        return;
    c->took_ms = (uint32_t)(loop_now_ms() - c->begun_ms);
    if (work->status != 0 && work->status != -ERR_EXISTS) {
        (void)snprintf(c->error, sizeof c->error, "%s: %s", err_text(work->status), c->why.text);
        if (c->retry_ms == 0)
            c->retry_ms = RETRY_MIN_MS;
        else if (c->retry_ms > RETRY_MAX_MS / 2)
            c->retry_ms = RETRY_MAX_MS;
        else
            c->retry_ms = c->retry_ms * 2;
        c->next_ms = loop_now_ms() + c->retry_ms;
        log_error("checkpoint.failed",
                  "index=%llu error=%s why=\"%s\" again_ms=%u: the log will grow until a "
                  "checkpoint succeeds",
                  (unsigned long long)c->id.index, err_name(work->status), c->why.text,
                  c->retry_ms);
        answer_waiting(c, work->status, c->why.text);
        return;
    }
    c->error[0] = '\0';
    c->retry_ms = 0;
    c->is_forced = false;
    c->has_one = true;
    m->lacks_checkpoint = false;
    c->done_ms = (int64_t)loop_now_ms();
    c->next_ms = loop_now_ms() + checkpoint_due_ms(m->options.checkpoint_every, c->took_ms);
    m->checkpoint = c->id;
    int count = checkpoint_store_list(m->checkpoints, infos);
    c->size_bytes = count > 0 ? infos[0].size_bytes : 0;
    /* Two checkpoints are kept. The older one is of use only with all the log after it. */
    uint64_t trim = count >= 2 ? infos[1].id.index : 0;
    log_info("checkpoint.done", "index=%llu ms=%u bytes=%llu", (unsigned long long)c->id.index,
             c->took_ms, (unsigned long long)c->size_bytes);
    raft_driver_compact(m->driver, c->id, trim);
    struct raft_status status;
    raft_driver_status(m->driver, &status);
    /* What remains in memory is kept for slow followers, and is no reason for another
     * checkpoint. */
    c->kept_bytes = status.log_bytes;
    answer_waiting(c, 0, "");
}

/* Finds size and age of the newest checkpoint of an earlier process. The interval goes on from
 * there, or a metaserver that restarts often would never write one. Without a checkpoint it goes on
 * from the last write of the member file. */
static void find_written(struct checkpointer *c)
{
    const struct metaserver_options *o = &c->m->options;
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    c->has_one = checkpoint_store_list(c->m->checkpoints, infos) > 0;
    c->size_bytes = c->has_one ? infos[0].size_bytes : 0;
    int64_t since_s = c->has_one ? infos[0].written_s : member_file_written_s(o->data);
    int64_t age_ms = ((int64_t)time(NULL) - since_s) * 1000;
    c->done_ms = (int64_t)loop_now_ms() - (age_ms > 0 ? age_ms : 0);
    c->current_ms = c->done_ms;
    c->current_index = c->m->checkpoint.index;
    if (c->m->recovery.last_index <= c->current_index)
        c->current_ms = (int64_t)loop_now_ms();
    c->next_ms = loop_now_ms() + checkpoint_due_left_ms(o->checkpoint_every, age_ms);
}

struct checkpointer *checkpointer_create(struct metaserver *m)
{
    struct checkpointer *c = xcalloc(1, sizeof *c);
    c->m = m;
    c->pool = work_pool_create(m->loop, 1, 2);
    c->work = (struct work){.run = run, .done = done};
    find_written(c);
    /* The last process has crashed or met damage, perhaps in a checkpoint. An immediate
     * checkpoint could end this process in the same way. */
    if (m->follows_fault)
        c->next_ms = loop_now_ms() + m->options.checkpoint_every;
    /* The checkpoint may be outdated, and a power cut would make it necessary (R29). */
    if (outdated_last_raise(m) > m->checkpoint.index)
        c->next_ms = loop_now_ms();
    if (m->lacks_checkpoint) /* a power cut would now destroy the only copy of the state */
        c->next_ms = loop_now_ms();
    /* The last process died in a checkpoint, perhaps killed for lack of memory. This one serves for
     * an interval first, even during an upgrade, and the log so far does not count as growth. */
    if (checkpoint_store_had_unfinished(m->checkpoints)) {
        c->next_ms = loop_now_ms() + m->options.checkpoint_every;
        c->kept_bytes = UINT64_MAX; /* the first tick lowers it to the size of the log */
    }
    return c;
}

void checkpointer_destroy(struct checkpointer *c)
{
    if (!c)
        return;
    atomic_store(&c->is_cancelled, true);
    work_pool_destroy(c->pool);
    answer_waiting(c, -ERR_CLOSED, "this metaserver is stopping");
    free(c);
}

/* Cancels a running checkpoint, and waits until the worker has released the database. */
void checkpointer_cancel(struct metaserver *m)
{
    struct checkpointer *c = m->checkpointer;
    if (!c->is_running)
        return;
    atomic_store(&c->is_cancelled, true);
    work_pool_drain(c->pool);
    atomic_store(&c->is_cancelled, false);
}

/* The newest checkpoint was damaged and is removed, so another one is due. */
void checkpointer_force(struct metaserver *m)
{
    m->checkpointer->is_forced = true;
}

/* For a process that ends because its state has diverged. Removes the newest checkpoint, if the
 * state can be rebuilt without it: from a verified older checkpoint and the log, or from a
 * complete log. The worker may finish another checkpoint meanwhile. The log reaches that one,
 * too. */
void checkpointer_drop_newest(const struct metaserver *m)
{
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    struct log_range log;
    int count = checkpoint_store_list(m->checkpoints, infos);
    log_store_range(m->log, &log);
    if (count < 1 || log.durable_index < infos[0].id.index)
        return;
    bool is_replaceable = count >= 2
                              ? infos[1].id.index + 1 >= log.first_index &&
                                    checkpoint_store_verify(m->checkpoints, infos[1].id, NULL) == 0
                              : log.first_index <= 1 && m->member.first.count > 0;
    if (is_replaceable && checkpoint_store_remove(m->checkpoints, infos[0].id) == 0)
        log_warn("checkpoint.bad",
                 "index=%llu: removed, because it may hold the diverged state; the next start "
                 "replays the log from an earlier point",
                 (unsigned long long)infos[0].id.index);
}

/* There is free space again, so a failed checkpoint is retried at the next tick. */
void checkpointer_hurry(struct metaserver *m)
{
    struct checkpointer *c = m->checkpointer;
    /* The removal of the failed file frees space, too, but no more than that attempt had. */
    if (c->error[0] && space_left_for_database(m) > c->free_bytes)
        c->next_ms = loop_now_ms();
}

static void note_lag(struct checkpointer *c, uint64_t last_index)
{
    uint64_t index = c->m->checkpoint.index;
    if (index != c->current_index || last_index <= index)
        c->current_ms = (int64_t)loop_now_ms();
    c->current_index = index;
}

/* True if the checkpoint must wait until a quorum has agreed on a hash of the state after the
 * newest checkpoint (`hash_agreed`). A new checkpoint replaces the older of the two. The newer
 * one is then the only way back from a diverged state, so it must be known to be right (R28). An
 * urgent checkpoint waits for COMPARISON_MS at most. */
static bool awaits_comparison(struct checkpointer *c, bool is_urgent)
{
    struct metaserver *m = c->m;
    if (m->checkpoint.index == 0 || m->checkpoint.index < m->hash_agreed || c->is_forced ||
        m->lacks_checkpoint || fs_level(m->fs) == 0 ||
        raft_config_voters(raft_driver_config(m->driver)) < 2)
        return false;
    if (c->held_ms == 0)
        c->held_ms = loop_now_ms();
    return !is_urgent || loop_now_ms() < c->held_ms + COMPARISON_MS;
}

void checkpointer_tick(struct metaserver *m)
{
    struct checkpointer *c = m->checkpointer;
    struct raft_status status;
    uint8_t config[RAFT_CONFIG_BYTES_MAX];
    int config_size;
    m->wants_comparison = false;
    if (c->is_running)
        return;
    raft_driver_status(m->driver, &status);
    note_lag(c, status.last_index);
    if (status.log_bytes < c->kept_bytes)
        c->kept_bytes = status.log_bytes;
    bool is_full = status.log_bytes - c->kept_bytes >=
                   checkpoint_due_bytes(m->options.checkpoint_log, c->size_bytes);
    bool is_due = loop_now_ms() >= c->next_ms || c->waiting_count > 0;
    /* After a failure, a full log or a forced checkpoint must wait for the retry time, too. */
    if (c->error[0] ? !is_due : !is_full && !is_due && !c->is_forced)
        return;
    bool is_new = meta_applied(m) > m->checkpoint.index ||
                  (c->is_forced && meta_applied(m) == m->checkpoint.index && meta_applied(m) > 0);
    if (!is_new || status.installing) { /* it stays due */
        answer_waiting(c, status.installing ? -ERR_BUSY : 0,
                       "this metaserver is resyncing from another metaserver; try again later");
        return;
    }
    /* The checkpoint needs the members as of its index: a later change may still be truncated
     * (R13). A new node may not have applied any configuration yet. */
    config_size = raft_driver_config_at(m->driver, meta_applied(m), config);
    if (config_size < 0) {
        answer_waiting(c, -ERR_BUSY,
                       "this metaserver is syncing from another metaserver; try again later");
        return;
    }
    m->wants_comparison =
        awaits_comparison(c, is_full || c->waiting_count > 0 || !space_is_ample(m));
    if (m->wants_comparison)
        return;
    c->held_ms = 0;
    c->begun_ms = loop_now_ms();
    c->free_bytes = space_left_for_database(m);
    c->why.text[0] = '\0';
    if (meta_walk_begin(m, &c->walk) != 0)
        return;
    if (fs_stream_begin(c->walk.view, slice_of(config, (size_t)config_size), &c->snapshot) != 0) {
        meta_walk_end(m, &c->walk);
        return;
    }
    fs_stream_position(c->snapshot, &c->id.index, &c->id.term);
    CHECK(raft_config_decode(slice_of(config, (size_t)config_size), &c->config) == 0);
    c->is_running = true;
    CHECK(work_submit(c->pool, &c->work) == 0);
}

void checkpointer_figures(const struct metaserver *m, struct checkpoint_figures *ret_figures)
{
    const struct checkpointer *c = m->checkpointer;
    *ret_figures = (struct checkpoint_figures){
        .index = m->checkpoint.index,
        .age_ms = c->has_one ? (uint64_t)((int64_t)loop_now_ms() - c->done_ms) : UINT64_MAX,
        .lag_ms = (uint64_t)((int64_t)loop_now_ms() - c->current_ms) + 1,
        .took_ms = c->took_ms,
        .error = c->error};
}
