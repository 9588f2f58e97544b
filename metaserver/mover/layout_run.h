/* The state that layout_job.c, layout_job_file.c and cooling.c share. A *run* is one layout job at
 * this leader. A run has a file *in hand* while the file has a struct moving. */
#ifndef CAIRN_METASERVER_MOVER_LAYOUT_RUN_H
#define CAIRN_METASERVER_MOVER_LAYOUT_RUN_H

#include "metaserver/fs/chunks/layout_job_walk.h"
#include "metaserver/mover/copy_tasks.h"
#include "metaserver/node/metaserver.h"

enum { COPIES_CHANGES_MAX = 1024 }; /* inodes in one log entry */

/* A file waits until `due_ms`. Then layout_job_begin is proposed, its chunks are copied, and
 * layout_job_end is proposed. After a failure it waits again. */
enum moving_state { MOVING_WAITING, MOVING_BEGINNING, MOVING_COPYING, MOVING_ENDING };

/* The runs that have given up a file because it has lost bytes. Void once the file has another
 * data_version. */
struct given_up {
    uint64_t data_version;
    uint64_t runs; /* one bit for each run */
};

/* A file in hand: its chunks are being copied, or it waits for another try. */
struct moving {
    struct list node; /* in layout_jobs.files */
    unsigned run;
    uint64_t inode, term;
    enum moving_state state;
    bool is_proposed; /* its layout_job_begin or layout_job_end is pending */
    bool is_dropped;  /* that command's callback must free this struct */
    bool was_asked;   /* the last try has recalled a delegation; the next comes soon */
    uint8_t reason;   /* enum job_reason: why it is blocked; 0 = none */
    uint64_t due_ms, pause_ms, begun_ms;
    uint64_t bar_at_ms;    /* a try from then on bars the writers; 0 = none has disturbed a try */
    uint64_t bar_until_ms; /* 0 = they are not barred */
    uint64_t bar_pause_ms; /* since the last bar */
    struct layout_job_item item;
    uint32_t generation; /* of its new chunks */
    uint8_t layout;      /* likewise */
    uint32_t next_index; /* chunks from this index on have no task yet */
    uint32_t given, copied;
    uint32_t cold_count;      /* chunks below next_index that stay cold, and so have no task */
    uint64_t cold_marks;      /* the sum of their slot_mark */
    unsigned lost_tries;      /* tries that have failed with -ERR_LOST_CHUNK */
    struct given_up given_up; /* by this run, and by those that had it before */
};

/* True after as many tries as a shard can have members. The job then ends without the file. */
static inline bool moving_is_lost(const struct moving *f)
{
    return f->lost_tries >= COPIES_MAX;
}

/* The lists of files in hand. HUNGRY: some chunks have no task yet. LOST: given up. There may be
 * very many of these, so their list is seldom scanned. */
enum moving_list { MOVING_ALL_ELSE, MOVING_HUNGRY, MOVING_LOST, MOVING_LISTS };

/* A batch of directories, and of files without chunks. One log entry changes them all. */
struct inode_changes {
    struct layout_job_run *run;
    uint64_t term;
    unsigned count, files;
    bool is_proposed;
    struct rec_inode_ref inodes[COPIES_CHANGES_MAX];
    bool is_pinned[COPIES_CHANGES_MAX]; /* true for files */
};

struct layout_job_left {
    uint64_t files, chunks, bytes;
};

struct layout_job_run {
    uint32_t job; /* 0 = free */
    bool is_running, is_ending;
    struct cooling *cooling; /* of a job that cools, which uses no walk and has no files in hand */
    struct layout_job_walk walk;
    struct layout_job_walk count; /* a second walk, ahead of the first, that counts the work */
    bool has_found;               /* this walk has found work, so another must follow */
    bool is_passed_over; /* this walk skipped a file: too many wait, or another job has it */
    uint64_t again_ms;
    struct layout_job_left counted; /* by the current count, or the last one */
    struct layout_job_left left;    /* by the last complete count, less what is done */
    bool is_counted;                /* a count was completed in this term */
    unsigned in_hand, copying;      /* files in hand; those of them that do not wait */
    unsigned lost;                  /* files in hand that are given up */
    unsigned others;                /* in this walk: files that another job has in hand */
    unsigned lost_seen;             /* in this walk: files that it gave up */
};

struct layout_jobs {
    struct loop_timer soon;
    struct layout_job_run runs[JOBS_RUNNING_MAX];
    struct copy_tasks tasks;
    struct map by_inode; /* inode -> struct moving */
    struct reconciler *reconciler;
    struct map bundlings; /* of bundling.c, by the bundle's number: the `file` of their tasks */
    struct map overlong;  /* as in policy_context. Bundlings find them; it is only a hint */
    struct packer *packer;
    struct list files[MOVING_LISTS];
    uint64_t look_at_lost_ms;
    uint64_t barred_bytes, barred_until_ms; /* of the files whose writers may be barred now */
    unsigned waiting;                       /* files in MOVING_WAITING */
    unsigned lost;                          /* files in hand that are given up */
    struct inode_changes changes;
    unsigned running; /* jobs that are not paused */
    unsigned turn;    /* rotates the run that goes first, so that none starves */
};

/* Advances the files in hand within a few ms, without waiting for the next tick. */
void layout_job_hurry(struct layout_jobs *c);
bool layout_job_is_of_this_term(const struct metaserver *m, uint64_t term);
/* Subtracts finished work from the run's counts. */
void layout_job_less_left(struct layout_job_run *run, const struct layout_job_left *done);

#endif
