/* Decides whether a round should wait for the deletes of a purge, instead of evicting files (T8). A
 * part of the plan in trash_plan.h. Pure; one thread.
 *
 * When a user purges the trash, or old entries expire, the disks look full until the chunks are
 * deleted. A round would then evict other files for a shortage that is about to end. But a steady
 * trickle of purges must not put off the rounds forever. So the rules are:
 * - The first wait needs a trash that is 16 MiB below its peak.
 * - Each further wait needs a trash that has shrunk by 16 MiB since the last wait. In addition,
 *   either it has shrunk by 1 % of the capacity, or the disks have gained 16 MiB of free space and
 *   no writer or repair waits.
 *
 * For example, the disks have 1,000 GiB, and a writer waits. A user begins to purge 300 GiB, so the
 * plan waits. At its next look, the trash is 40 GiB smaller, so it waits again. If the trash were
 * only 1 GiB smaller, the plan would begin a round. */
#ifndef CAIRN_METASERVER_CLUSTER_TRASH_PURGE_WAIT_H
#define CAIRN_METASERVER_CLUSTER_TRASH_PURGE_WAIT_H

#include <stdint.h>

/* The trash and the disks at one moment, in bytes. */
struct trash_usage {
    uint64_t trash, used, total;
    bool is_urgent; /* a writer or a repair waits for space */
};

/* Start with zeros. */
struct trash_purge_wait {
    struct trash_usage now;
    uint64_t trash_peak;             /* since the deletes that were last awaited */
    bool has_waited;                 /* since the last round for disks */
    struct trash_usage at_last_wait; /* valid with has_waited */
};

/* Call it at each step. */
void trash_purge_wait_observe(struct trash_purge_wait *w, struct trash_usage now);
/* True if the plan shall wait. That wait is then recorded. */
bool trash_purge_wait_begin(struct trash_purge_wait *w);
/* The plan awaits the deletes of all that has left the trash so far. So these bytes justify no
 * other wait. */
void trash_purge_wait_reset_peak(struct trash_purge_wait *w);
/* A round for disks has ended, or no disk is short. The next wait counts as a first one. */
void trash_purge_wait_forget(struct trash_purge_wait *w);

#endif
