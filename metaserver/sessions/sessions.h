/* The leader's side of its clients. The log has each session's row, locks and orphans. This room
 * keeps the rest: leases, delegations, private inodes, open files, and the requests that wait for
 * them. That state lasts for one term; a new leader rebuilds it from keep-alives.
 *
 *   changes.h  from a request to its log entry    answers.h         replies to queries
 *   leasing.h  metadata leases                    delegs.h          delegations and pins
 *   locks.h    waiters for file locks             private_inodes.h  metadata write-behind
 *   pausing.h  one entry while no file grows      quotas.h          credit, and `quota set`
 *
 * All functions run on the loop. Except for the first three and sessions_disconnected, they need a
 * ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_SESSIONS_H
#define CAIRN_METASERVER_SESSIONS_SESSIONS_H

#include "metaserver/node/metaserver.h"

/* This node has become a ready leader. Sets m->sessions and m->on_applied. */
void sessions_start(struct metaserver *m);
/* The term has ended, or none has begun. Refuses all requests that wait, so it needs m->driver. */
void sessions_stop(struct metaserver *m);
/* Aborts if an invariant of struct sessions does not hold. For tests: it reads everything. */
void sessions_assert(const struct metaserver *m);
/* Expires sessions, releases orphans, and answers keep-alives that were held long enough. */
void sessions_tick(struct metaserver *m);
size_t sessions_count(const struct metaserver *m);
/* What all sessions have done in this term. */
struct wire_load sessions_load(const struct metaserver *m);
/* The leader was stalled for `ms`. That time does not count as silence of any session. After a long
 * stall, each session gets its whole time for an open recall again. */
void sessions_excuse(struct metaserver *m, uint64_t ms);
/* Shards are unavailable, and a mount cannot return a file before its writes are synced. So this
 * counts as progress of all: a stuck one would lose its locks and its queue (L18). */
void sessions_await_shards(struct metaserver *m);
/* The client at the other end has closed this connection. */
void sessions_disconnected(struct metaserver *m, uint64_t connection);
/* During a key change: the number of sessions whose client key is still the old one. */
unsigned sessions_behind(const struct metaserver *m);
/* Handles a keep-alive. Holds it for up to a second, and replies earlier if there is a recall. */
void sessions_on_alive(struct metaserver *m, struct rpc_request *take_request);
/* True if no other session has the file open or delegated, and none may have. */
bool sessions_is_alone_with(const struct metaserver *m, uint64_t session, uint64_t inode);
/* True if a session that may write this file has not told this leader what it has open. */
bool sessions_may_write_unreported(const struct metaserver *m, uint64_t inode);
/* False if the request names a session of another client (S9). An unknown session passes: the
 * operation itself deals with that. */
bool sessions_may_use(const struct metaserver *m, const struct rpc_request *request);
/* Fills in what the keep-alives of `info->session` have reported. The texts are borrowed from the
 * session. */
void sessions_describe(const struct metaserver *m, struct rec_session_info *info);
/* Fills in the client whose clock is farthest from ours, and the one that others have waited for
 * longest. */
void sessions_report_worst(const struct metaserver *m, struct msg_status_r *status);
/* These handle session_open, session_close and session_progress. */
void sessions_on_open(struct metaserver *m, struct rpc_request *take_request);
void sessions_on_close(struct metaserver *m, struct rpc_request *take_request);
void sessions_on_progress(struct metaserver *m, struct rpc_request *take_request);
/* Remembers the newest change of each session. Call it for each request, before anything alters its
 * body. */
void sessions_note_change(struct metaserver *m, const struct rpc_request *request);
/* The rights and export root of the session that the request names. False: no such session. */
bool sessions_rights(const struct metaserver *m, const struct rpc_request *request,
                     uint8_t *ret_rights, uint64_t *ret_root);
/* False if the session's client has too many files open or delegated. The leader then asks that
 * client's largest session to return what it only caches, and ends it if the number keeps
 * growing. */
bool sessions_may_open_more(struct metaserver *m, uint64_t session);

/* -ERR_REFUSED, with their names, if clients have a session that are not known to reach this level.
 */
int sessions_name_older(struct metaserver *m, unsigned level, struct err_text *why);

#endif
