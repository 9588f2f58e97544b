/* The leader's rules for each *rewrite*: a copy of untouched data, after which its old replicas are
 * deleted (docs/internals/rewrites.md). The mover and the layout job issue their
 * tasks only through this file. On the loop of the leader. */
#ifndef CAIRN_METASERVER_MOVER_REWRITE_H
#define CAIRN_METASERVER_MOVER_REWRITE_H

#include "metaserver/mover/layout_run.h"

/* The replicas or parts of the chunk's shard that are not in sync; all if there is no such table.
 */
unsigned rewrite_absent_count(const struct metaserver *m, uint8_t layout,
                              const struct chunk_id *id);

/* Rule 1 (E42): 0 if the task's new chunks get all their replicas, but for task->absent_max. Ask
 * again before the commit. -ERR_UNAVAILABLE: a shard has none. -ERR_NOT_SYNCED: it has too few. */
int rewrite_check(const struct metaserver *m, const struct copy_task *task);
/* The same for all chunks of a file below the index `end`. It may also count shards of holes. */
bool rewrite_is_whole(const struct metaserver *m, uint8_t layout, uint64_t inode, uint32_t end);

/* As copy_tasks_give and copy_tasks_give_parts, but under both rules. -ERR_NOT_SYNCED also means
 * that a replica of the source is expected back, and must be compared (E41). */
int rewrite_give(struct metaserver *m, struct copy_task *task, uint64_t rate);
int rewrite_give_parts(struct metaserver *m, struct copy_task *task, unsigned turn, uint64_t rate);

#endif
