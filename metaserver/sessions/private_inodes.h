/* Private inodes at the leader (docs/internals/coherence.md). An inode that a client has created in
 * its block of numbers, or has taken, is private: the client may change it and tell the leader
 * later. So the leader neither shows it to another client nor lets one change it, until the owner
 * has sent its queue and given the inode up. This module keeps the requests that wait for that.
 * Leader only; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_PRIVATE_INODES_H
#define CAIRN_METASERVER_SESSIONS_PRIVATE_INODES_H

#include "metaserver/node/metaserver.h"

struct leasing_change;

/* The private inodes of one session. Part of the session's state. */
struct private_block {
    uint64_t block; /* of inode numbers; 0 = none */
    uint64_t from;  /* the first private number; 0 = the client has not reported it yet */
    /* The time of the last recall, and the start of the current unbroken series of recalls. */
    uint64_t asked_ms, since_ms;
    uint64_t hurried_ms; /* the last recall that has started no deadline */
    bool is_asked;       /* recalled, and `from` has not advanced since */
    struct bytes taken;  /* inodes, as u64 each. They are private until `from` passes: */
    uint64_t dir_deleg_from;
    struct bytes dir_deleg_dirs; /* those of them that may be directories */
};

/* Gives the session this block in place of its previous one. `from`: see struct private_block. */
void private_given(struct metaserver *m, uint64_t session, uint64_t block, uint64_t from);
void private_ended(struct metaserver *m, uint64_t session, struct private_block *block);
/* A term begins: counts all that the sessions may have taken as private. */
void private_start(struct metaserver *m);
/* Handles a keep-alive, which says that numbers below `from` are no longer private. True: a request
 * waits for the remaining ones, so the next keep-alive should come soon. */
bool private_on_alive(struct metaserver *m, uint64_t session, uint64_t from);
/* Asks a live session to give up its private inodes. */
void private_recall(struct metaserver *m, uint64_t session);
/* Since when others wait for the session's private inodes; 0 = none does. */
uint64_t private_wanted_since(const struct metaserver *m, uint64_t session);
/* The session's `from` (struct private_block). While it is 0 the leader accepts no queued changes,
 * because the last leader may have shown these inodes to other clients. */
uint64_t private_from(const struct metaserver *m, uint64_t session);
/* The session whose block contains the inode number; 0 = none. */
uint64_t private_session(const struct metaserver *m, uint64_t inode);
/* The session to which the inode is private; 0 = none. */
uint64_t private_owner(const struct metaserver *m, uint64_t inode);
/* True if the inode is private to this session by its number. It need not exist yet. */
bool private_is_of(const struct metaserver *m, uint64_t session, uint64_t inode);

/* Checks the inodes that a reply describes (fs_described). True: one is private to another session.
 * Then this module recalls it, keeps the request, and later passes it to `ask` to run again. A
 * prefetched listing (`is_guess`) is refused instead. */
bool private_holds_up_query(struct metaserver *m, struct rpc_request *request,
                            struct slice described, meta_request_fn *ask);
/* True if a query names a private number of another session that the log has not seen yet. Its
 * inode may be in the owner's queue, so this recalls it. The query must then fail. */
bool private_is_early(struct metaserver *m, const struct rpc_request *request);
/* The error for an early request: -ERR_BUSY, except for the trash. */
int private_early_error(const struct rpc_request *request);
/* As private_holds_up_query, for a change whose inodes are known. It resumes in leasing_take_turn.
 * An early one goes to its `propose` at once, with `is_early` set. */
bool private_holds_up_change(struct metaserver *m, struct leasing_change *c);

/* True if a job must try this inode later, because it is private. This recalls it. False also if
 * its owner has been silent for too long (F34): the job's command then ends that session. */
bool private_puts_off_job(struct metaserver *m, uint64_t inode);

/* For a request that concerns all below a directory, as those about the trash do. Recalls the
 * sessions that have taken a directory there, once. Then passes the request to `then`. */
void private_recall_below(struct metaserver *m, struct rpc_request *take_request, uint64_t dir,
                          meta_request_fn *then);

/* Handles meta_many. */
void private_on_batch(struct metaserver *m, struct rpc_request *take_request);
/* Handles meta_dir_deleg. */
void private_on_dir_deleg(struct metaserver *m, struct rpc_request *take_request);
/* Handles meta_put. A session that puts gives up all its private inodes. */
void private_on_put(struct metaserver *m, struct rpc_request *take_request);
void private_go_on(struct metaserver *m); /* See sessions_go_on */

#endif
