/* A *conversion* takes one chunk to the form that its policy asks for. On the loop. */
#ifndef CAIRN_METASERVER_JOBS_CONVERSION_H
#define CAIRN_METASERVER_JOBS_CONVERSION_H

#include "metaserver/fs/cold/policy.h"
#include "metaserver/jobs/layout_run.h"

enum { CONVERSIONS_MAX = 256 }; /* of one job; a shard that is not whole holds up its own */

/* The conversions of one job or of the packer, and what paces them. */
struct conversions {
    struct layout_job_run *run; /* the packer's has the job 0 */
    uint64_t dir;               /* of its rule */
    struct bundlings *small;    /* takes the copies that are to be packed */
    struct list all;
    unsigned count;
    unsigned trying, window;        /* tries under way, and how many may be */
    uint64_t rest_end_ms, rest_ms;  /* no try begins until then, because a disk was full */
    uint32_t full_target;           /* that disk, until the next commit; else 0 */
    uint64_t given_ms, given_bytes; /* what the last try writes */
    uint64_t moved_ms;              /* when the last one succeeded, or the job began */
    uint64_t refused, lost;         /* chunks that were given up: as blocked, and as damaged */
    int64_t looks;                  /* left in this call of conversions_tend */
    bool is_stuck;                  /* the job should end, because nothing moves */
};

void conversions_init(struct conversions *all, struct layout_job_run *run, uint64_t dir,
                      struct bundlings *small);
/* Takes a chunk in hand. The verdict has an action. */
void conversions_add(struct metaserver *m, struct conversions *all, const struct verdict *v);
/* Advances each conversion as far as it can go now. */
void conversions_tend(struct metaserver *m, struct conversions *all);
/* Abandons all, and discards what they have written. */
void conversions_drop(struct metaserver *m, struct conversions *all);
/* Adds each conversion to `blocked`, by its reason. Returns how many are being tried. */
uint32_t conversions_count(const struct metaserver *m, const struct conversions *all,
                           uint32_t blocked[JOB_REASONS_END]);

/* A task has ended, or its target is gone. False: the task is of a moving file. */
bool conversion_on_result(struct metaserver *m, uint32_t target, const struct copy_task *task,
                          const struct rec_copy_result *result);
bool conversion_on_lost_task(struct metaserver *m, uint64_t key);

#endif
