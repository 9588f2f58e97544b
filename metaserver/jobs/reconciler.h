/* The reconciler: the leader's loop that compares all chunks with their policies, and starts a job
 * for each rule that has work (docs/internals/cold.md, "The reconciler"). On the loop. */
#ifndef CAIRN_METASERVER_JOBS_RECONCILER_H
#define CAIRN_METASERVER_JOBS_RECONCILER_H

#include "common/base/tolerance.h"
#include "metaserver/fs/cold/policy.h"
#include "metaserver/node/metaserver.h"

enum { CLASS_SHORT_PERCENT = 85 }; /* a class with a disk that is so full is short of space */

/* The files that one pass has found for a job: those of its rule that do not meet their policy. The
 * job owns the struct. */
struct feed {
    struct list node;
    enum { FEED_WANTED, FEED_FILLING, FEED_READY } state;
    uint64_t dir;       /* of the rule */
    uint64_t last;      /* the last inode in `files`, or in those of the pass before; 0 = none */
    struct bytes files; /* u64 inodes, ascending */
    bool has_more;      /* it was full, so another pass must continue */
    struct rec_cold_total due; /* from the first of these files on, also beyond the last */
};

struct reconciler *reconciler_create(void);
void reconciler_destroy(struct reconciler *take_reconciler); /* after all feeds have left */
/* Forgets all passes, for a new term. */
void reconciler_start(struct reconciler *r);
/* Continues the pass, or begins one if it is due. */
void reconciler_tick(struct metaserver *m);

/* Has the next pass fill the feed with the files above f->last. It may have joined before. */
void reconciler_fill(struct reconciler *r, struct feed *f);
/* Forgets the feed and frees its files. */
void reconciler_leave(struct feed *f);

/* Asks for another pass soon, because a job has changed files. */
void reconciler_wake(struct reconciler *r);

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
