/* The leader's cursor for a job that changes layouts. It finds the inodes of a tree whose layout is
 * not yet the wanted one. The cursor is in memory only: a new leader walks again,
 * and skips what is done.
 *
 * A job that warms stays out of the directories that have a code of their own.
 *
 * The walk is depth first, and keeps its position in each directory on the current path. One
 * thread. */
#ifndef CAIRN_METASERVER_FS_CHUNKS_LAYOUT_JOB_WALK_H
#define CAIRN_METASERVER_FS_CHUNKS_LAYOUT_JOB_WALK_H

#include "metaserver/fs/fs.h"
#include "metaserver/fs/servers/job.h"

struct layout_job_item {
    struct wire_attr attr;
    uint32_t chunk_total; /* of a file; 0: it changes without copying anything */
};

struct layout_job_walk {
    struct job_copies wanted;
    struct layout_job_level {
        uint64_t inode, cookie; /* a directory, and the last entry visited in it */
    } * levels;
    unsigned depth, capacity;
    bool is_begun, is_over;
    bool is_disturbed; /* inodes may have been missed: a directory moved, or a read failed */
    uint64_t refused;  /* other users' inodes, directories with a rule, files in cold bundles */
};

void layout_job_walk_begin(struct layout_job_walk *w, const struct job_copies *wanted);
void layout_job_walk_release(struct layout_job_walk *w);
/* Continues the walk. Visits at most *looks entries, and subtracts them. Returns 1 if *ret needs
 * the change, 0 if the looks are used up or the walk is over, or an error of the store. A directory
 * comes before its entries, so that new files in it inherit the wanted number. */
int layout_job_walk_next(struct layout_job_walk *w, struct fs_view *view, unsigned *looks,
                         struct layout_job_item *ret);

/* Sums of these tell two sets of slots apart. */
static inline uint64_t slot_mark(uint32_t index)
{
    uint64_t mixed = (index + UINT64_C(1)) * 0x9e3779b97f4a7c15u;
    return (mixed ^ mixed >> 31) * 0xbf58476d1ce4e5b9u;
}

/* True if the job has to change this inode. For GOAL_WARM that reads all its slots. */
bool layout_job_is_needed(struct fs_view *view, const struct job_copies *wanted, uint64_t inode,
                          uint8_t layout);

/* E44: true if a move would cost the file its erasure code, so the job must leave it. A member of a
 * bundle cannot get another layout without a copy. */
bool layout_job_would_warm(struct fs_view *view, const struct job_copies *wanted, uint64_t inode);

/* Reads the current state of one inode; -ERR_NO_ENTRY. */
int layout_job_look(struct fs_view *view, uint64_t inode, struct layout_job_item *ret);

#endif
