/* The leader's side of the chunkservers: it answers their requests, and drives all background work.
 * On the loop.
 *
 *   term.c           begins, ticks and ends the work of one term
 *   registration.c   admits the process of a target
 *   heartbeat.c      grants target leases, and carries the results and orders of background work
 *   allowlist.c      tells targets which sessions live
 *   shard_reports.c  logs what targets report on their shards
 *
 * The work itself is in three lower rooms, which never call this one:
 *
 *   metaserver/jobs        what an operator starts: drains, changes of layout, cooling
 *   metaserver/background  what always runs: the planner, deletes, the trash, unflushed tails
 *   metaserver/targets     what the leader knows of each target. The other two read it
 *
 * A change of leader is safe for all four rooms because of these rules:
 *
 * - Nothing in them is replicated. A new leader starts its work again from the replicated state and
 *   from heartbeats.
 * - They decide only on a *ready* leader, which has applied all log entries of earlier terms.
 * - They change the state only by proposing a command. The state may change before the command is
 *   applied, and a later leader may commit it. So a command that could do harm then names what it
 *   was decided on, such as a shard's epoch, a target's incarnation (its process) or a file's
 *   data_version, and has no effect if that is out of date.
 * - The callback of a proposal runs once: perhaps before changes_propose returns, and perhaps after
 *   the term has ended. So the flags and counters of pending commands are never reset by a new
 *   term. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_CHUNKSERVERS_H
#define CAIRN_METASERVER_CHUNKSERVERS_CHUNKSERVERS_H

#include "metaserver/node/metaserver.h"

void chunkservers_start(struct metaserver *m); /* the leader has become ready */
void chunkservers_stop(struct metaserver *m);  /* the term has ended; may be repeated */
void chunkservers_tick(struct metaserver *m);  /* every META_TICK_MS, on a ready leader */

/* The handlers need a ready leader. */

/* Notes that a target which is down is opening its disk. */
void chunkservers_on_starting(struct metaserver *m, struct rpc_request *take_request);
/* Proposes the registration, or refuses it. */
void chunkservers_on_register(struct metaserver *m, struct rpc_request *take_request);
/* Replies with the allowlist, and to a target that is up with its lease, deletes and tasks. */
void chunkservers_on_heartbeat(struct metaserver *m, struct rpc_request *take_request);
/* Proposes those shard_reports that can still change the shard table. */
void chunkservers_on_reports(struct metaserver *m, struct rpc_request *take_request);

#endif
