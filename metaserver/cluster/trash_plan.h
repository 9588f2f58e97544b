/* Decides when the trash is purged early because space is short (docs/internals/trash.md, "Space").
 * Pure; one thread.
 *
 * Disks show free space only some time after an eviction. So the plan works in rounds: evict what
 * is missing (trash_round.h), wait until the chunks are deleted, and look at new figures. */
#ifndef CAIRN_METASERVER_CLUSTER_TRASH_PLAN_H
#define CAIRN_METASERVER_CLUSTER_TRASH_PLAN_H

#include "metaserver/cluster/trash_purge_wait.h"
#include "metaserver/cluster/trash_round.h"
#include "metaserver/cluster/trash_writers.h"

enum {
    TRASH_NAME_BYTES = 300,  /* of metadata, with its inode */
    TRASH_MEASURE_MS = 2000, /* a target measures its disk, and its heartbeat arrives */
    TRASH_STALL_MS = 5000,   /* without progress of the deletes, a round does not wait for them */
};

/* What the leader sees. */
struct trash_sight {
    uint64_t now_ms;
    uint64_t names, bytes;               /* in the trash; bytes with all copies */
    uint64_t garbage_made, garbage_done; /* rows since the cluster began */
    bool has_leftovers;                  /* sweeps or compaction will make more of them */
    bool is_blocked;                     /* a repair or a drain finds no room */
    bool is_meta_tight;  /* the metaservers will refuse new files if their database grows much */
    uint64_t meta_bytes; /* its size, which never falls */
    const struct trash_disk *disks; /* borrowed */
    unsigned disk_count;
};

/* Start with zeros, and end with trash_round_release of `round`. */
struct trash_plan {
    /* The results of trash_plan_step. */
    uint64_t names_max; /* the caller purges the oldest entries above this */
    bool frees_space;   /* a write that finds no space shall wait for it */
    bool is_capped;     /* the metaservers' space limits the names */
    /* TALLYING, CHOOSING: the caller walks the trash, and shows each entry to `round`. */
    enum { TRASH_IDLE, TRASH_TALLYING, TRASH_CHOOSING, TRASH_DELETING, TRASH_MEASURING } phase;
    struct trash_round round;

    /* The other fields are private. */
    /* IDLE: the end of the rest. DELETING: when the deletes count as stalled. MEASURING: when the
     * figures are new. */
    uint64_t deadline_ms;
    struct { /* how the present or last round began */
        uint64_t at_ms;
        bool is_for_names;  /* otherwise it is for disks */
        bool is_for_writer; /* a disk had refused a write */
        bool had_garbage;   /* deletes were under way */
    } start;
    struct {               /* DELETING; both numbers count garbage rows, as in struct trash_sight */
        uint64_t done;     /* at the last step */
        uint64_t goal;     /* the wait ends here */
        bool is_goal_open; /* sweeps may still make more rows */
    } deletes;
    struct { /* the limit on names, while is_capped */
        uint64_t names, lowered_ms;
        uint64_t meta_bytes; /* the size of the database at the last step */
    } cap;
    struct trash_writers writers;
    struct trash_purge_wait purge_wait;
};

/* The caller has carried out all that `round` has chosen so far. */
void trash_plan_step(struct trash_plan *plan, const struct trash_sight *sight);
/* A walk has reached the end of the trash, or `round` is content. */
void trash_plan_walked(struct trash_plan *plan, uint64_t now_ms);

#endif
