/* The mover. A *bundling* takes some chunks into one new bundle (docs/internals/mover.md). The
 * packer and each job of a cold rule have their own sets of bundlings. On the loop. */
#ifndef CAIRN_METASERVER_MOVER_MOVER_H
#define CAIRN_METASERVER_MOVER_MOVER_H

#include "metaserver/fs/places/policy.h"
#include "metaserver/mover/layout_run.h"

struct bundlings {
    /* The owner sets these, and zeroes the rest. */
    struct layout_job_run *run; /* NULL for the packer */
    uint64_t dir;               /* of the job's rule */
    unsigned members_min;       /* fewer are not worth a bundle */
    bool frees_space;           /* its parts may use most of the disks' reserve */

    /* The owner may read these. */
    struct list all;
    uint64_t refused, lost; /* chunks that were given up: as blocked, and as damaged */
    uint64_t made_ms;       /* when the last bundle was committed, or the set began */
    bool is_stuck;          /* a job of the reconciler should end, because nothing moves */

    struct map in_hand;                  /* chunk id -> anything but NULL */
    unsigned closed_count, single_count; /* bundlings that take no further member; and singles */
    unsigned writing_count, window;      /* singles that are being written, and how many may be */
    uint64_t given_ms, given_bytes;      /* when the last of them began, and what it writes */
    uint64_t rest_end_ms, rest_ms;       /* nothing begins until then, because a disk was full */
    int64_t looks;                       /* rows that the verdicts of this tick may still read */
    uint32_t full_target;                /* that disk, until the next commit; else 0 */
};

/* A chunk that is to move. */
struct bundling_order {
    struct chunk_id id;
    struct bundle_form form;
    uint64_t inode;  /* a file that has it; may be 0 if it is sealed, and keeps its length */
    uint32_t length; /* it has at least so many bytes */
    uint32_t trimmed_length; /* as in struct verdict */
    bool takes_space;        /* its parts take more of their class than the move frees there */
};
static inline struct bundling_order bundling_order_of(const struct verdict *v)
{
    return (struct bundling_order){.id = v->chunk.id,
                                   .form = v->form,
                                   .inode = v->inode,
                                   .length = v->length,
                                   .trimmed_length = v->trimmed_length,
                                   .takes_space = !policy_frees_space(v)};
}

/* ---- bundlings.c ---- */

void bundlings_init(struct bundlings *set);
/* True if the owner may add more. */
bool bundlings_have_room(const struct metaserver *m, const struct bundlings *set);
/* Does nothing if the set has the chunk already. Add chunks export by export. */
void bundlings_add(struct metaserver *m, struct bundlings *set, struct bundling_order order);
/* Starts the bundles that are not full. */
void bundlings_close(struct metaserver *m, struct bundlings *set);
/* Advances each as far as it can go now. */
void bundlings_tend(struct metaserver *m, struct bundlings *set);
/* Abandons all, and discards what they have written. The set stays usable, and holds no memory. */
void bundlings_drop(struct metaserver *m, struct bundlings *set);
/* Adds their chunks to `blocked`, by their reason. Returns how many are being written. */
uint32_t bundlings_count(const struct metaserver *m, const struct bundlings *set,
                         uint32_t blocked[JOB_REASONS_END]);

/* ---- bundling.c ---- */

/* True if this leader is writing the bundle. */
bool bundling_is_under_way(const struct metaserver *m, uint64_t bundle);
/* A task has ended, or its target is gone. False: the task is not of a bundle. */
bool bundling_on_result(struct metaserver *m, uint32_t target, const struct copy_task *task,
                        const struct rec_copy_result *result);
bool bundling_on_lost_task(struct metaserver *m, uint64_t key);

#endif
