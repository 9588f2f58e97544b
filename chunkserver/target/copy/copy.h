/* How a target copies a chunk into a new one: for a change of replicas, and for a copy-on-write. On
 * the target's loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_COPY_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_COPY_H

#include "chunkserver/target/serve/co.h"

/* The chunks that this target copies for the leader (copy_tasks.c). */
struct target_copy_tasks {
    struct list tasks; /* struct taken_task, in the order of their numbers */
    uint64_t last;     /* highest task number taken; no task up to it is started again */
    unsigned running;
    bool has_news; /* a task has ended, so an early heartbeat is due */
    uint64_t reported_ms;
    struct bucket bucket;
};

/* The clients' requests to copy a frozen chunk (cow.c). */
struct cow_queue {
    struct list running, waiting; /* struct cow, the oldest first */
};

struct copying {
    struct target_copy_tasks tasks;
    struct cow_queue cow_queue;
    uint64_t last_op; /* the last operation id of any copier */
};

/* ---- copy.c ---- */

void copying_create(struct disk_target *dt);  /* sets dt->copying */
void copying_destroy(struct disk_target *dt); /* after the coroutines have ended */

/* ---- copy_tasks.c ---- */

enum { COPY_TASKS_LISTED_MAX = 256 }; /* tasks that are taken from one answer */
/* Takes the full task list from a heartbeat reply: adds new tasks, and drops unlisted ones. */
void copy_tasks_on_heartbeat(struct disk_target *dt, const struct msg_heartbeat_r *m);
/* Lists the results of ended tasks for a heartbeat. Returns their number. */
uint32_t copy_tasks_report(struct disk_target *dt,
                           struct rec_copy_result list[COPY_TASKS_LISTED_MAX]);
void copy_tasks_tick(struct disk_target *dt);
void copy_tasks_assert(const struct disk_target *dt); /* part of disk_target_assert */
void copy_tasks_drop_all(struct disk_target *dt);

/* ---- cow.c ---- */

/* Serves an admitted chunk_cow. Replies when the copy has ended. */
void cow_on_request(struct disk_target *dt, struct rpc_request *take_request);
/* Stops the copy-on-write operations of sessions that have left the allowlist. */
void cow_look_again(struct disk_target *dt);
void cow_release(struct disk_target *dt); /* without replies; after the coroutines have ended */

#endif
