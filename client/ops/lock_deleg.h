/* The judge of a file's locks. That is the leader, or this mount while it has the file's lock
 * delegation (docs/internals/coherence.md, "Lock delegations"). lock.c need not know which. On the
 * client's loop. */
#ifndef CAIRN_CLIENT_OPS_LOCK_DELEG_H
#define CAIRN_CLIENT_OPS_LOCK_DELEG_H

#include "client/core/state.h"

struct lock_verdict {
    int status;
    bool is_final;         /* of an error: the change has not happened, and will not */
    uint64_t session;      /* in which it was judged */
    uint64_t index;        /* of a change in the log; 0 = it follows all earlier verdicts */
    struct rec_lock found; /* of a query: a conflicting lock, or one of type LOCK_NONE */
};

struct lock_question {
    struct rec_lock lock;
    bool is_query; /* only looks for a conflict */
    uint64_t deadline_ms;
    void (*done)(void *arg, const struct lock_verdict *verdict);
    void *arg;
};

/* Has a lock taken, released or looked for. `done` runs once, never from inside this call. The
 * caller keeps a reference to the file until then. */
void lock_judge(struct client_file *f, struct lock_question question);
/* The request that asks the leader for a lock in the way of this one. */
struct msg_meta_lock_find lock_find_message(const struct client_file *f,
                                            const struct rec_lock *lock);

/* Starts to return the file's lock delegation, if the mount has it. Takes none for a while. */
void lock_deleg_return(struct client_file *f);
/* Drops the delegation, whose session has ended or is closing. Waiting questions go to the leader.
 */
void lock_deleg_forget(struct client_file *f);

#endif
