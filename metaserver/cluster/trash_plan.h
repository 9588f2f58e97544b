/* How much of the trash must go because space is short (docs/internals/trash.md, "Space"). Pure;
 * one thread.
 *
 * Disks show free space only some time after a purge. So the plan works in rounds: purge what is
 * missing, wait until the chunks are deleted, and look at new figures. */
#ifndef CAIRN_METASERVER_CLUSTER_TRASH_PLAN_H
#define CAIRN_METASERVER_CLUSTER_TRASH_PLAN_H

#include <stdbool.h>

#include "common/wire/types.h"

enum {
    TRASH_NAMES_MAX = 10000000, /* about 3 GB of metadata */
    TRASH_NAME_BYTES = 300,     /* of metadata, with its inode */
    TRASH_MEASURE_MS = 2000,    /* a target measures its disk, and its heartbeat arrives */
    TRASH_STALL_MS = 5000, /* without progress of the deletes, a round does not wait for them */
};

/* What the leader sees. Start with zeros, and add each target that is up. */
struct trash_sight {
    uint64_t now_ms;
    uint64_t names, bytes;               /* in the trash; bytes with all copies */
    uint64_t garbage_made, garbage_done; /* rows since the cluster began */
    bool has_leftovers;                  /* sweeps will make more of them */
    bool is_refused;     /* a write or a repair found no space, whatever the figures say */
    bool is_meta_tight;  /* the metaservers will refuse new files if their database grows much */
    uint64_t meta_bytes; /* its size, which never falls */
    /* Of trash_sight_add: the sums, and the largest share that a disk lacks. */
    uint64_t capacity_bytes, capacity_chunks;
    double lack_of_bytes, lack_of_chunks;
};
void trash_sight_add(struct trash_sight *sight, const struct wire_figures *target);

/* Start with zeros. */
struct trash_plan {
    /* The results of trash_plan_step. */
    uint64_t names_max, bytes_max;
    bool frees_space; /* a write that finds no space shall wait for it */
    bool is_capped;   /* the metaservers' space limits the names */
    enum { TRASH_IDLE, TRASH_PURGING, TRASH_DELETING, TRASH_MEASURING } phase;
    /* private */
    bool awaits_sweeps; /* garbage_end is not final yet */
    uint64_t until_ms, garbage_end, garbage_done, bytes_seen, names_seen;
    uint64_t cap, capped_ms, meta_bytes_seen;
    bool was_emptied, is_spent;
};
/* Between two steps the caller purges towards the limits. */
void trash_plan_step(struct trash_plan *plan, const struct trash_sight *sight);

#endif
