/* What the schedule of a directory does next. Pure; any thread.
 *
 * A schedule keeps the first snapshot of each of its last hours, days and weeks, in UTC. Only
 * periods that have a snapshot count. So neither a long outage nor a wrong clock costs more than
 * one snapshot of each kind. */
#ifndef CAIRN_METASERVER_CLUSTER_RETENTION_H
#define CAIRN_METASERVER_CLUSTER_RETENTION_H

#include "metaserver/fs/snapshots.h"

/* `times_ns`: of the scheduled snapshots, the last one taken first. True if the present period of
 * the shortest kind has none. */
bool retention_is_due(const struct fs_lane *l, const int64_t *times_ns, unsigned count,
                      int64_t now_ns);
/* The position of the oldest snapshot that no period keeps; `count` if there is none. */
unsigned retention_surplus(const struct fs_lane *l, const int64_t *times_ns, unsigned count);

#endif
