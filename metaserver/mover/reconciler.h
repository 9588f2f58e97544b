/* The reconciler: the leader's loop that compares all chunks with their policies, starts a job
 * for each rule that has work, and finds that of the packer (docs/internals/cold.md, "The
 * reconciler"). On the loop. */
#ifndef CAIRN_METASERVER_MOVER_RECONCILER_H
#define CAIRN_METASERVER_MOVER_RECONCILER_H

#include "common/base/tolerance.h"
#include "metaserver/fs/places/policy.h"
#include "metaserver/node/metaserver.h"

enum { CLASS_SHORT_PERCENT = 85 }; /* a class with a disk that is so full is short of space */

/* Where one pass has found work for a job or for the packer. Its owner judges these files again, at
 * its own pace. All zero: none. */
struct worklist {
    struct bytes ranges;       /* of inodes, ascending */
    struct rec_cold_total due; /* in all of them */
    size_t at;                 /* the byte of the present range */
    struct policy_cursor cursor;
};
/* As policy_scan. True: the list is used up. */
bool worklist_scan(struct worklist *w, struct policy_context *c, policy_visit_fn *each, void *arg);
void worklist_release(struct worklist *w); /* leaves it empty */

struct reconciler *reconciler_create(void);
void reconciler_destroy(struct reconciler *take_reconciler);
/* Forgets all passes, for a new term. */
void reconciler_start(struct reconciler *r);
/* Continues the pass, or begins one if it is due. */
void reconciler_tick(struct metaserver *m);

/* Asks for another pass soon, and returns the number that it will have. */
uint64_t reconciler_wake(struct reconciler *r);
/* The number of the last complete pass; 0 = none in this term. */
uint64_t reconciler_passed(const struct reconciler *r);
/* Replaces *w by the work of that pass for the rule of this directory; for 0, the packer's. */
void reconciler_get_work(const struct reconciler *r, uint64_t dir, struct worklist *w);

/* The context for verdicts on the present state. Release it before the state changes. */
struct policy_context reconciler_context(struct metaserver *m, int64_t looks);

/* What the rules that are not forced ask of each code: to survive a server, and what the replicas
 * of their directories and of their cold files would survive. All zero for other layouts. */
void reconciler_find_wanted(struct metaserver *m, struct tolerance ret_wanted[LAYOUT_END]);

/* Sets the fields that count the bytes of cold files, and of those that are due. */
void reconciler_report(struct metaserver *m, struct msg_status_r *status);
/* Serve cold_report and cold_examine. */
void reconciler_on_report(struct metaserver *m, struct rpc_request *take_request);
void reconciler_on_examine(struct metaserver *m, struct rpc_request *take_request);

#endif
