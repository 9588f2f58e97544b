/* Jobs and the policy of the cluster: what operators asked for, in the replicated state, so that a
 * change of the leader neither loses nor miscounts it.
 *
 * A job of copies gives a file, or a directory and all in it, another layout. The leader
 * walks the tree (layout_job_walk.h), has chunks copied and proposes what changes the files, each
 * checked where it is applied (op_layout_job.c).
 *
 * A drain makes its targets DRAINING; the planner moves their slots away; the state machine counts
 * what has left them, each slot once, in the command by which it left (op_job.c). The leader
 * proposes job_end, which is checked again where it is applied (D18).
 *
 * One thread, as for all calls with `struct fs *` alone. */
#ifndef CAIRN_METASERVER_FS_SERVERS_JOB_H
#define CAIRN_METASERVER_FS_SERVERS_JOB_H

#include "metaserver/fs/fs.h"

enum {
    JOB_TARGETS_MAX = 64,
    JOB_TEXT_MAX = 64,  /* with its 0 */
    JOB_PATH_MAX = 256, /* likewise */
    JOBS_ENDED_KEPT = 64,
    JOBS_OF_ADMIN_MAX = 16, /* drains, and jobs of copies that root asked for */
    JOBS_OF_USERS_MAX = 16,
    JOBS_RUNNING_MAX = JOBS_OF_ADMIN_MAX + JOBS_OF_USERS_MAX, /* paused ones count */
    JOBS_MAX = JOBS_RUNNING_MAX + JOBS_ENDED_KEPT,
    CONFIG_NAME_MAX = 23, /* it is part of a key */
    CONFIG_TEXT_MAX = 32, /* with its 0; of a value */
};

struct job {
    uint32_t number; /* from 1, never reused */
    enum job_kind kind;
    enum job_state state;
    unsigned target_count;
    uint32_t
        targets[JOB_TARGETS_MAX]; /* ascending; one that was removed since is not in the table */
    uint64_t drained_before; /* bit i: targets[i] was DRAINING before, and stays so on cancel */
    uint64_t rate_max;       /* bytes a second; 0 = no limit of its own */
    char by[JOB_TEXT_MAX];
    int64_t started_ns, ended_ns; /* wall clock of the leader, for people; ended_ns 0 = running */
    uint32_t slots_done;          /* these three only grow; of JOB_COPIES: files */
    uint64_t chunks_done, bytes_done;
    struct job_copies { /* of JOB_COPIES */
        uint64_t inode;
        struct layout_request request;
        uint8_t goal; /* enum job_goal */
        bool is_recursive;
        uint32_t uid;     /* the job changes only this user's inodes; 0 = all */
        uint64_t refused; /* other users' inodes skipped; set at the end, like `lost` */
        uint64_t lost;    /* files left unchanged because they have lost bytes */
        char path[JOB_PATH_MAX];
    } of_copies;
};

/* RUNNING or PAUSED. */
static inline bool job_is_running(const struct job *j)
{
    return j->state == JOB_RUNNING || j->state == JOB_PAUSED;
}

static inline bool job_cools(const struct job *j)
{
    return j->of_copies.goal == GOAL_COOL || j->of_copies.goal == GOAL_RECONCILE;
}

/* The jobs as of the last applied entry, ascending numbers; held in memory like the shard table.
 * Valid until the next change. */
const struct job *fs_jobs(const struct fs *fs, unsigned *ret_count);
/* NULL when there is none, or it ended long ago. */
const struct job *fs_job(const struct fs *fs, uint32_t number);
/* The running drain of a target; NULL. At most one. */
const struct job *fs_job_draining(const struct fs *fs, uint32_t target);
/* Whether a running drain has nothing left to do: what job_end asks for (D18). No table has a slot
 * or a move of its targets, and no slot that was theirs still waits for its data elsewhere. */
bool fs_job_is_empty(const struct fs *fs, const struct job *job);

/* Returns a running job that wants another number of replicas for some of the same files, or NULL.
 * The two would undo each other's work for ever. A file does not record its directory, so a
 * conflict between the jobs of a file and of its directory is not detected. The directory's job
 * then wins. */
struct fs_view;
const struct job *fs_job_at_odds(const struct fs *fs, struct fs_view *view,
                                 const struct job_copies *wanted);
/* Returns a running job with GOAL_WARM that converts the files of this directory, or NULL. */
const struct job *fs_job_warming(const struct fs *fs, struct fs_view *view, uint64_t dir);
/* The bytes that moving a file adds to its job's progress: the size, but at most what its chunks
 * can hold. */
uint64_t fs_copied_bytes(uint64_t size, uint32_t chunk_total);

enum { DOWN_OUT_MAX_MS = 7 * 86400 * 1000 };

enum config_key {
#define X(name, kind, since, fallback, min, max, range, help) CONFIG_##name,
#include "metaserver/fs/servers/config.tbl"
#undef X
    CONFIG_COUNT
};

/* As of the last applied entry: what was set, or else the default. Bytes, milliseconds or a number.
 */
uint64_t fs_config(const struct fs *fs, enum config_key key);
/* down_out has no fixed default: the leader proposes its option. config_get shows this text as the
 * default from now on. It is copied. */
void fs_config_show_first(struct fs *fs, const char *down_out);
/* For the leader, before it proposes a value. -ERR_CONFIG or -ERR_RANGE; `why` has the range. */
int fs_config_check(const struct msg_config_set *m, struct err_text *why);

#endif
