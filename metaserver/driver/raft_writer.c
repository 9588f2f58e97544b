/* The log writer: one worker writes what raft asked for, many entries per fdatasync.
 *
 * While one batch is being synced the next one gathers. Without free space the batch waits and is
 * tried again by a timer, never on the loop: reads, votes and stepping down go on (R21).
 *
 * The batch `gathering` becomes `writing` when the previous write has ended. `is_writing` stays
 * true until that batch is durable, also while it waits for space. `is_write_running` is true
 * only while the worker has it. write_done then tells Raft.
 *
 * A second worker keeps a *spare* segment ready: the preallocated file into which the log
 * continues. The file also measures the median time of the last flushes, so that status can
 * report a slow disk. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/driver/raft_driver_private.h"

/* Ends the process after a disk failure. A repeated fsync could seem to succeed with the data
 * lost (R19). */
void raft_driver_die(const struct raft_driver *d, const char *what, int status)
{
    int first = log_store_failure(d->options.log);
    int cause = first != 0 ? first : status;
    log_error(
        "meta.disk_failed",
        "what=\"%s\" error=%s directory=%s: exiting, so that no unwritten change is acknowledged",
        what, err_name(cause), log_store_dir(d->options.log));
    d->options.ops->disk_failed(d->options.arg, cause);
    _exit(3); /* at once: no handler may write any more */
}

/* ---- batches ---- */

static void batch_add(struct persist_batch *b, const struct raft_update *u)
{
    if (b->count == b->capacity) {
        b->capacity = b->capacity ? b->capacity * 2 : 16;
        b->items = xrealloc(b->items, b->capacity * sizeof *b->items);
    }
    struct persist_item *item = &b->items[b->count++];
    *item = (struct persist_item){.term = u->persist.term,
                                  .index_last = u->persist.index_last,
                                  .index_first = u->persist.index_last + 1,
                                  .entry_count = u->persist.entry_count};
    if (item->entry_count == 0)
        return;
    item->entries = xmalloc(item->entry_count * sizeof *item->entries);
    memcpy(item->entries, u->persist.entries, item->entry_count * sizeof *item->entries);
    item->index_first = item->entries[0].index;
    for (unsigned i = 0; i < item->entry_count; i++)
        if (item->entries[i].buf)
            (void)buf_ref(item->entries[i].buf);
}

static void batch_clear(struct persist_batch *b)
{
    for (size_t i = 0; i < b->count; i++)
        raft_driver_release_entries(b->items[i].entries, b->items[i].entry_count);
    b->count = 0;
}

static int append_item(struct log_store *log, const struct persist_item *item)
{
    struct log_entry *entries = xcalloc(item->entry_count + 1, sizeof *entries);
    for (unsigned i = 0; i < item->entry_count; i++)
        entries[i] = (struct log_entry){.index = item->entries[i].index,
                                        .term = item->entries[i].term,
                                        .kind = (uint8_t)item->entries[i].kind,
                                        .data = item->entries[i].payload};
    int status = log_store_append(log, item->index_first, entries, item->entry_count);
    free(entries);
    return status;
}

/* ---- the spare segment ---- */

static void spare_run(struct work *work)
{
    struct raft_driver *d = CONTAINER_OF(work, struct raft_driver, spare_work);
    work->status = log_store_prepare_spare(d->options.log);
}

static void spare_done(struct work *work)
{
    struct raft_driver *d = CONTAINER_OF(work, struct raft_driver, spare_work);
    d->spare_running = false;
    /* A failed sync is final, because the kernel reports it only once. Lack of space shows in
     * log_store_space_low. Any other error is retried, and ends the process only if the segment
     * still cannot be made when the log needs it. */
    if (log_store_failure(d->options.log) != 0)
        raft_driver_die(d, "log, a new segment", log_store_failure(d->options.log));
    if (work->status != 0 && work->status != -ERR_NO_SPACE && !d->is_stopping) {
        log_warn("log.spare_failed", "error=%s directory=%s: will retry", err_name(work->status),
                 log_store_dir(d->options.log));
        d->spare_at_ms = loop_now_ms() + SPACE_RETRY_MS;
    }
    /* Nothing is proposed while space is low, so no write would ever look again. */
    if (!d->is_stopping && log_store_space_low(d->options.log))
        loop_timer_start_ms(&d->space_timer, SPACE_RETRY_MS);
}

static void prepare_spare(struct raft_driver *d)
{
    struct log_status status;
    if (d->spare_running || loop_now_ms() < d->spare_at_ms)
        return;
    log_store_status(d->options.log, &status);
    if (status.spare_count > 0)
        return;
    d->spare_running = work_submit(d->slow, &d->spare_work) == 0;
}

/* ---- writing ---- */

static void write_run(struct work *work)
{
    struct raft_driver *d = CONTAINER_OF(work, struct raft_driver, write_work);
    int status = 0;
    for (size_t i = 0; status == 0 && i < d->writing.count; i++)
        status = append_item(d->options.log, &d->writing.items[i]);
    d->write_status = status == 0 ? log_store_sync(d->options.log) : status;
    if (d->write_status == -ERR_NO_SPACE)
        (void)log_store_ballast_release(d->options.log); /* makes room for the next try */
}

static void write_submit(struct raft_driver *d)
{
    CHECK(!d->is_write_running);
    d->is_write_running = true;
    d->flushes.begun_ms = loop_now_ms();
    CHECK(work_submit(d->writer, &d->write_work) == 0);
}

static void write_next(struct raft_driver *d)
{
    if (d->is_writing || d->gathering.count == 0)
        return;
    struct persist_batch empty = d->writing;
    d->writing = d->gathering;
    d->gathering = empty;
    d->is_writing = true;
    write_submit(d);
}

/* Retries the same batch until there is free space. Appending it again replaces any part that was
 * written. A leader steps down meanwhile. */
static void wait_for_room(struct raft_driver *d)
{
    struct raft_event event = raft_driver_event(RAFT_EV_STEP_DOWN);
    if (!d->is_waiting_for_room)
        log_warn("meta.log_full", "no disk space for the log; waiting for free space");
    d->is_waiting_for_room = true;
    loop_timer_start_ms(&d->space_timer, SPACE_RETRY_MS);
    if (d->role == RAFT_LEADER)
        (void)raft_driver_step(d, &event);
}

static void on_space_timer(void *arg)
{
    struct raft_driver *d = arg;
    if (!d->is_waiting_for_room)
        prepare_spare(d);
    else if (!d->is_write_running) /* the spare segment starts this timer, too */
        write_submit(d);
}

/* Of the last flushes; 0 while they are too few. */
static uint32_t median_ms(const struct flush_times *f)
{
    for (unsigned i = 0; i < FLUSHES_KEPT; i++) {
        unsigned below = 0, above = 0;
        for (unsigned k = 0; k < FLUSHES_KEPT; k++) {
            below += f->recent_ms[k] < f->recent_ms[i];
            above += f->recent_ms[k] > f->recent_ms[i];
        }
        if (below <= FLUSHES_KEPT / 2 && above <= FLUSHES_KEPT / 2)
            return f->recent_ms[i];
    }
    UNREACHABLE("an odd number of values has a median");
}

static void note_flush(struct flush_times *f)
{
    uint64_t now_ms = loop_now_ms();
    f->recent_ms[f->count++ % FLUSHES_KEPT] = (uint32_t)(now_ms - f->begun_ms) + 1;
    if (median_ms(f) < RAFT_SLOW_FLUSH_MS)
        f->slow_since_ms = 0;
    else if (f->slow_since_ms == 0)
        f->slow_since_ms = now_ms;
    f->has_lasted = f->slow_since_ms != 0 && now_ms >= f->slow_since_ms + SLOW_FOR_MS;
}

uint32_t raft_driver_flush_ms(const struct raft_driver *d)
{
    uint32_t ms = median_ms(&d->flushes);
    return ms < RAFT_SLOW_FLUSH_MS || d->flushes.has_lasted ? ms : 0;
}

static void write_done(struct work *work)
{
    struct raft_driver *d = CONTAINER_OF(work, struct raft_driver, write_work);
    struct raft_event event = raft_driver_event(RAFT_EV_PERSISTED);
    d->is_write_running = false;
    if (d->is_resetting || d->is_stopping) { /* Raft no longer needs the result */
        batch_clear(&d->writing);
        d->is_writing = false;
        return;
    }
    if (d->write_status == -ERR_NO_SPACE) {
        wait_for_room(d);
        return;
    }
    if (d->write_status != 0)
        raft_driver_die(d, "log", d->write_status);
    if (d->is_waiting_for_room)
        log_info("meta.log_room", "log writes have resumed");
    d->is_waiting_for_room = false;
    note_flush(&d->flushes);
    event.persisted.term = d->writing.items[d->writing.count - 1].term;
    event.persisted.index = d->writing.items[d->writing.count - 1].index_last;
    batch_clear(&d->writing);
    d->is_writing = false;
    write_next(d);
    prepare_spare(d);
    (void)raft_driver_step(d, &event);
}

void raft_writer_add(struct raft_driver *d, const struct raft_update *u)
{
    batch_add(&d->gathering, u);
    write_next(d);
}

/* Waits for the write under way. */
static void drain(struct raft_driver *d)
{
    loop_timer_stop(&d->space_timer);
    work_pool_drain(d->writer); /* runs write_done */
    if (d->is_writing) {        /* it waited for space: no work was under way */
        batch_clear(&d->writing);
        d->is_writing = false;
    }
    d->is_waiting_for_room = false;
    batch_clear(&d->gathering);
}

/* Empties the log after a checkpoint was installed. Waits for the running write, and drops the
 * queued ones. */
void raft_writer_reset(struct raft_driver *d, uint64_t index, uint64_t term)
{
    d->is_resetting = true;
    drain(d);
    d->is_resetting = false;
    int status = log_store_reset(d->options.log, index, term);
    if (status == -ERR_NO_SPACE && log_store_ballast_release(d->options.log) == 0)
        status = log_store_reset(d->options.log, index, term);
    if (status != 0)
        raft_driver_die(d, "log reset", status);
}

void raft_writer_retry_space(struct raft_driver *d)
{
    if (!loop_timer_is_running(&d->space_timer))
        loop_timer_start_ms(&d->space_timer, SPACE_RETRY_MS);
}

void raft_writer_start(struct raft_driver *d)
{
    d->writer = work_pool_create(d->options.loop, 1, 8);
    d->write_work = (struct work){.run = write_run, .done = write_done};
    d->spare_work = (struct work){.run = spare_run, .done = spare_done};
    loop_timer_init(&d->space_timer, d->options.loop, on_space_timer, d);
}

void raft_writer_stop(struct raft_driver *d)
{
    CHECK(d->is_stopping);
    drain(d);
    work_pool_destroy(d->writer);
    free(d->gathering.items);
    free(d->writing.items);
}
