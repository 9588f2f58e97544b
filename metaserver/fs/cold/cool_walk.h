/* The leader's cursor for a job that cools: it finds the warm chunks that a rule wants cold. It is
 * in memory only, like the layout_job_walk that it is built on. One thread. */
#ifndef CAIRN_METASERVER_FS_COLD_COOL_WALK_H
#define CAIRN_METASERVER_FS_COLD_COOL_WALK_H

#include "metaserver/fs/chunks/layout_job_walk.h"
#include "metaserver/fs/cold/cold.h"

/* One warm chunk, as its file names it. */
struct coolable {
    uint64_t inode, data_version;
    struct chunk_id id;
    uint32_t length; /* of its slot */
    uint8_t layout;
    bool is_frozen;
};

struct cool_walk {
    uint64_t rule_next, rule_last; /* the directories whose rules are left */
    struct fs_cold_rule rule;      /* of the chunk that was found last */
    struct layout_job_walk tree;
    uint64_t file;       /* 0 = between two files */
    bool is_file_recent; /* by its rule */
    uint32_t index_next;
    int64_t now_ns; /* ages count up to here */
    /* Chunks that it has passed: cold ones that differ from their rule, and warm ones whose
     * replicas are safer than the code of a rule that was not forced. */
    uint64_t refused;
    bool is_daily; /* it does not look into recently changed files */
    bool is_over;
};

void cool_walk_begin(struct cool_walk *w, const struct job *job);
void cool_walk_release(struct cool_walk *w);

/* Continues the walk. Visits at most *looks names and slots, and subtracts them. False: the looks
 * are used up, or the walk is over. What cannot be read is left to the next job. */
bool cool_walk_next(struct cool_walk *w, struct fs_view *view, unsigned *looks,
                    struct coolable *ret);

/* Leaves the rest of the present rule to the next job. */
void cool_walk_skip_rule(struct cool_walk *w);
/* Reads the present state of one slot. False: it has no chunk that may cool, or a cold one. */
bool cool_look(struct fs_view *view, uint64_t inode, uint32_t index, struct coolable *ret);
/* True if the chunk's replicas survive more lost disks than the code of a rule without force. */
bool cool_keeps_replicas(const struct fs_cold_rule *rule, const struct coolable *chunk);

#endif
