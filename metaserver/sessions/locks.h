/* File locks at the leader: the requests that wait for one, in order of arrival. The locks
 * themselves are in the replicated state. Only on a ready leader; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_LOCKS_H
#define CAIRN_METASERVER_SESSIONS_LOCKS_H

#include "metaserver/node/metaserver.h"

/* Proposes a lock request, or refuses it with -ERR_LOCKED if it conflicts. */
void locks_on_lock(struct metaserver *m, struct rpc_request *take_request);
/* Proposes the grant of a lock delegation, unless that would pass a waiter. */
void locks_on_take(struct metaserver *m, struct rpc_request *take_request);
/* Handles meta_lock_find. If that wants to wait, replies when no lock conflicts. */
void locks_on_find(struct metaserver *m, struct rpc_request *take_request);
/* A lock of the inode was released, so its waiters are checked again. 0 = of any inode. */
void locks_freed(struct metaserver *m, uint64_t inode);
/* Replies to waiters whose lock is free. See sessions_go_on. */
void locks_go_on(struct metaserver *m);
/* Call it every META_TICK_MS. */
void locks_tick(struct metaserver *m);
void locks_session_ended(struct metaserver *m, uint64_t session);

#endif
