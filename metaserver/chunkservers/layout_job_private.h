/* The state that layout_job.c and layout_job_file.c share. A *run* is one layout job at this
 * leader. A run has a file *in hand* while the file has a struct moving. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_LAYOUT_JOB_PRIVATE_H
#define CAIRN_METASERVER_CHUNKSERVERS_LAYOUT_JOB_PRIVATE_H

#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "metaserver/chunkservers/layout_job.h"
#include "metaserver/chunkservers/jobs.h"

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
    struct map stripes;  /* of cooling.c, by the key that their tasks have as `file` */
    uint64_t last_stripe, look_at_rules_ms;
    struct list files[MOVING_LISTS];
    uint64_t look_at_lost_ms;
    uint64_t barred_bytes, barred_until_ms; /* of the files whose writers may be barred now */
    unsigned waiting;                       /* files in MOVING_WAITING */
    unsigned lost;                          /* files in hand that are given up */
    struct inode_changes changes;
    unsigned running; /* jobs that are not paused */
    unsigned turn;    /* rotates the run that goes first, so that none starves */
};

/* ---- layout_job_file.c ---- */

/* Puts a file into the run's hand, in the state MOVING_WAITING. */
struct moving *moving_add(struct layout_jobs *c, struct layout_job_run *run, uint64_t inode);
/* Removes a file that is finished or no longer wanted, with its pin, tasks and unused new
 * chunks. The caller must not use `f` afterwards. */
void moving_drop(struct metaserver *m, struct moving *f);
/* Abandons this try because of `status`, and schedules the next. The file keeps its old chunks.
 * Drops `f` instead if the file is removed, or the error says that the job no longer applies to
 * it. */
void moving_put_off(struct metaserver *m, struct moving *f, int status);
/* Call it before a try. Bars the writers of a small file that they have kept busy for a while. */
void moving_insist(struct metaserver *m, struct moving *f, const struct layout_job_item *item);
/* Proposes layout_job_begin. The caller has taken the file's pin, and `f` owns it from now on. */
void moving_begin(struct metaserver *m, struct moving *f, const struct layout_job_item *item);
/* Proposes layout_job_end, which switches the file to its new chunks. Call it when all tasks are
 * done. May put the file off instead. */
void moving_end(struct metaserver *m, struct moving *f);
/* Issues tasks for the hungry files, as far as targets have room. */
void moving_feed(struct metaserver *m);
/* ---- cooling.c ---- */

struct cooling *cooling_create(struct layout_job_run *run, const struct job *job);
void cooling_destroy(struct metaserver *m, struct cooling *take_cooling); /* NULL is allowed */
/* Counts the work, and takes further chunks in hand. True if nothing is left; `end` has the counts.
 */
bool cooling_go_on(struct metaserver *m, struct cooling *c, unsigned looks,
                   struct msg_job_end *end);
/* Advances the chunks in hand. */
void cooling_tend(struct metaserver *m, struct cooling *c);
/* A task has ended, or its target is gone. False: the task is of a moving file. */
bool cooling_on_result(struct metaserver *m, const struct copy_task *task,
                       const struct rec_copy_result *result);
bool cooling_on_lost_task(struct metaserver *m, uint64_t key);
/* Adds the chunks in hand to `blocked`, by their reason. Returns how many are being made. */
uint32_t cooling_count(const struct metaserver *m, const struct cooling *c,
                       uint32_t blocked[JOB_REASONS_END]);
/* Starts the job for all rules, once a day. */
void cooling_start_daily(struct metaserver *m);

/* layout_job.c. Advances the files in hand within a few ms, without waiting for the next tick. */
void layout_job_hurry(struct layout_jobs *c);
bool layout_job_is_of_this_term(const struct metaserver *m, uint64_t term);
/* layout_job.c. Subtracts finished work from the run's counts. */
void layout_job_less_left(struct layout_job_run *run, const struct layout_job_left *done);

#endif
