/* The chunks that this target copies for a change of replicas. All calls are made on the loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_TASKS_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_TASKS_H

#include "chunkserver/target/chunkserver.h"
#include "common/base/bucket.h"
#include "common/base/list.h"
#include "common/wire/codec.h"

struct target_copy_tasks {
    struct list tasks; /* struct taken_task, in the order of their numbers */
    uint64_t last;     /* highest task number taken; no task up to it is started again */
    unsigned running;
    bool has_news; /* a task has ended, so an early heartbeat is due */
    uint64_t reported_ms;
    struct bucket bucket;
};

enum { COPY_TASKS_LISTED_MAX = 256 }; /* tasks that are taken from one answer */
/* Takes the full task list from a heartbeat reply: adds new tasks, and drops unlisted ones. */
void copy_tasks_take(struct chunkserver *cs, const struct msg_heartbeat_r *m);
/* Lists the results of ended tasks for a heartbeat. Returns their number. */
uint32_t copy_tasks_report(struct chunkserver *cs,
                           struct rec_copy_result list[COPY_TASKS_LISTED_MAX]);
void copy_tasks_tick(struct chunkserver *cs);
void copy_tasks_release(struct chunkserver *cs);

#endif
