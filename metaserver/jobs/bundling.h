/* A *bundling* takes some small chunks into one new bundle (docs/internals/bundles.md, "Packing").
 * The packer and each job of a cold rule have their own set of bundlings. On the loop. */
#ifndef CAIRN_METASERVER_JOBS_BUNDLING_H
#define CAIRN_METASERVER_JOBS_BUNDLING_H

#include "metaserver/fs/bundles/bundles.h"
#include "metaserver/fs/cold/policy.h"
#include "metaserver/jobs/layout_run.h"

struct bundlings {
    /* The owner sets these, and zeroes the rest. */
    struct layout_job_run *run; /* NULL for the packer */
    uint64_t dir;               /* of the job's rule */
    unsigned members_min;       /* fewer are not worth a bundle */
    bool frees_space;           /* its parts may use most of the disks' reserve */

    struct list all;
    unsigned closed_count; /* those that take no further member */
    uint64_t refused;      /* chunks that were given up */
    struct bytes overlong; /* uint64_t: files that need a copy first. The job takes them out */
    uint64_t made_ms;      /* when the last bundle was committed */
    uint64_t rest_end_ms;  /* no bundle begins until then, because a disk was full */
};

void bundlings_init(struct bundlings *set);
/* True if the owner may add more. */
bool bundlings_have_room(const struct metaserver *m, const struct bundlings *set);
/* Adds a chunk of at least `length` bytes. `inode` is the file whose first chunk it is; it may be 0
 * if the chunk is packed. Add chunks export by export. */
void bundlings_add(struct metaserver *m, struct bundlings *set, struct bundle_form form,
                   const struct chunk_id *id, uint64_t inode, uint32_t length);
/* The same for a chunk whose verdict is POLICY_PACK. */
static inline void bundlings_add_due(struct metaserver *m, struct bundlings *set,
                                     const struct verdict *v)
{
    bundlings_add(m, set, (struct bundle_form){v->layout, v->rule.layout, v->rule.compresses, 0},
                  &v->chunk.id, v->inode, v->length);
}
/* Starts the bundles that are not full. */
void bundlings_close(struct metaserver *m, struct bundlings *set);
/* Advances each as far as it can go now. */
void bundlings_tend(struct metaserver *m, struct bundlings *set);
/* Abandons all, and discards what they have written. */
void bundlings_drop(struct metaserver *m, struct bundlings *set);
/* Adds their chunks to `blocked`, by their reason. Returns how many are being written. */
uint32_t bundlings_count(const struct metaserver *m, const struct bundlings *set,
                         uint32_t blocked[JOB_REASONS_END]);

/* True if this leader is writing the bundle. */
bool bundling_is_under_way(const struct metaserver *m, uint64_t bundle);
/* A task has ended, or its target is gone. False: the task is not of a bundle. */
bool bundling_on_result(struct metaserver *m, const struct copy_task *task,
                        const struct rec_copy_result *result);
bool bundling_on_lost_task(struct metaserver *m, uint64_t key);

#endif
