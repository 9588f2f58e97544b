/* Gives committed entries to the state machine, in log order. A leader applies them at once,
 * because clients are waiting. A follower collects them briefly, to make larger transactions.
 *
 * A *backlog* arises at a start, and during a stall. It is applied in one batch for each iteration
 * of the loop, so that the node keeps answering its peers. New entries never add to it: a slow node
 * would otherwise accept more of them than it can apply, without a limit.
 *
 * If the database has no free space, the driver *stalls*: the entries stay in the log, and a timer
 * retries them. No entry is skipped, because applied_index advances only after a success.
 *
 * The entries between `applied_index` and `apply_wanted` are waiting. `backlog_max` is how many
 * of them may be left for later iterations. It is set at a start and at a stall, and otherwise
 * only shrinks. `answered_index` is the last entry whose outcome was reported to its proposer. */
#include "common/base/check.h"
#include "common/base/log.h"
#include "metaserver/driver/raft_driver_private.h"

/* Applies one batch, and completes its proposals. Their callbacks must not step Raft, or entries
 * would move. They may propose: that waits for the end of the iteration. */
static int apply_some(struct raft_driver *d, uint64_t first, uint64_t last)
{
    uint64_t terms[RAFT_DRIVER_APPLY_MAX];
    for (uint64_t i = first; i <= last; i++) {
        const struct raft_entry *entry = raft_driver_entry(d, i);
        CHECK(entry != NULL);
        terms[i - first] = entry->term;
    }
    int status = d->options.ops->apply(d->options.arg, first, last);
    if (status != 0)
        return status;
    d->applied_index = last; /* first: completions may look at it */
    if (last > d->answered_index)
        d->answered_index = last;
    for (uint64_t i = first; i <= last; i++)
        raft_driver_complete(d, i, terms[i - first]);
    return 0;
}

/* The database has no space. The committed entries stay in the log, and a timer retries them. The
 * ballast is released to make room; space.c restores it later. */
static void stall(struct raft_driver *d)
{
    if (!d->is_stalled)
        log_error(
            "meta.database_full",
            "applied=%llu committed=%llu: no disk space for the database; waiting for free space",
            (unsigned long long)d->applied_index, (unsigned long long)d->apply_wanted);
    d->is_stalled = true;
    d->backlog_max = d->apply_wanted - d->applied_index;
    (void)log_store_ballast_release(d->options.log);
    loop_timer_start_ms(&d->apply_timer, SPACE_RETRY_MS);
}

static int apply_batch(struct raft_driver *d)
{
    uint64_t count = d->apply_wanted - d->applied_index;
    count = count < RAFT_DRIVER_APPLY_MAX ? count : RAFT_DRIVER_APPLY_MAX;
    return count == 0 ? 0 : apply_some(d, d->applied_index + 1, d->applied_index + count);
}

/* Applies one batch, and then as many more as bring the waiting entries down to backlog_max. */
void raft_driver_apply_wanted(struct raft_driver *d)
{
    uint64_t before = d->applied_index;
    int status = apply_batch(d);
    if (status == 0) {
        uint64_t done = d->applied_index - before;
        d->backlog_max -= done < d->backlog_max ? done : d->backlog_max;
    }
    while (status == 0 && d->apply_wanted - d->applied_index > d->backlog_max)
        status = apply_batch(d);
    if (status != 0) {
        stall(d);
        return;
    }
    if (d->is_stalled)
        log_info("meta.database_room", "applied=%llu: database writes have resumed",
                 (unsigned long long)d->applied_index);
    d->is_stalled = false;
    d->is_replaying = d->applied_index < d->apply_wanted;
    if (d->is_replaying)
        loop_timer_start_ms(&d->apply_timer, 0);
    else
        loop_timer_stop(&d->apply_timer);
}

void raft_driver_on_apply_timer(void *arg)
{
    struct raft_driver *d = arg;
    raft_driver_apply_wanted(d);
    raft_driver_serve_reads(d);
}

enum { FOLLOWER_APPLY_MAX = 256, FOLLOWER_APPLY_MS = 20 };

/* No client waits for what a follower applies, so it gathers entries into larger transactions. A
 * node that stops being a follower applies the rest first, except for a backlog. */
void raft_driver_apply(struct raft_driver *d, uint64_t upto)
{
    if (upto > d->apply_wanted)
        d->apply_wanted = upto;
    if (d->is_stalled || d->is_replaying || d->apply_wanted == d->applied_index)
        return; /* the timer continues, or nothing is to do */
    if (d->role != RAFT_FOLLOWER || d->apply_wanted >= d->applied_index + FOLLOWER_APPLY_MAX)
        raft_driver_apply_wanted(d);
    else if (!loop_timer_is_running(&d->apply_timer))
        loop_timer_start_ms(&d->apply_timer, FOLLOWER_APPLY_MS);
}

/* The database has rolled back to `index` for lack of space, so the later entries are applied
 * again. */
void raft_driver_take_back(struct raft_driver *d, uint64_t index)
{
    d->applied_index = index;
    stall(d);
}

/* The state machine was opened or replaced, and has applied `index`. */
void raft_driver_set_applied(struct raft_driver *d, uint64_t index)
{
    d->applied_index = d->apply_wanted = index;
    d->backlog_max = 0;
    d->is_stalled = d->is_replaying = false;
    loop_timer_stop(&d->apply_timer);
}

bool raft_driver_is_behind_answers(const struct raft_driver *d)
{
    return d->applied_index < d->answered_index;
}

bool raft_driver_is_stalled(const struct raft_driver *d)
{
    return d->is_stalled;
}
