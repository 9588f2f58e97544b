/* The leader's side of delegations (docs/internals/coherence.md). metaserver/leases/deleg_table.h
 * decides which request is granted next. This module feeds it the meta_claim requests, and sends
 * its recalls in keep-alive replies. Runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_DELEGS_H
#define CAIRN_METASERVER_SESSIONS_DELEGS_H

#include "common/net/rpc_server.h"
#include "metaserver/fs/fs.h"
#include "metaserver/leases/deleg_table.h"

struct metaserver;
struct session_state;

/* These handle meta_create and meta_claim. */
void delegs_on_create(struct metaserver *m, struct rpc_request *take_request);
void delegs_on_claim(struct metaserver *m, struct rpc_request *take_request);
/* Records that the session has the inode open. Call it just before the reply to an open or create.
 * Sets request->deleg_mode to the session's delegation mode. */
void delegs_on_open(struct metaserver *m, struct rpc_request *request, uint64_t inode,
                    bool may_write);
/* Records a file that the request has created under one of its session's reserved numbers. The
 * session has held the write delegation since. Lowers request->deleg_mode to the weakest mode that
 * the session has on any of these files. */
void delegs_on_made(struct metaserver *m, struct rpc_request *request, uint64_t inode);
/* False if the inode is gone or was never made. A private one may be on its way. */
bool delegs_may_exist(struct metaserver *m, uint64_t inode);
/* The leader has changed the file's contents. All holders must return their delegations. */
void delegs_recall_file(struct metaserver *m, uint64_t inode);
/* The session holds no delegation any more, because it has ended. */
void delegs_dropped(struct metaserver *m, uint64_t session);

/* The session has expired, and may have writes in flight. Its delegations are dropped once no
 * chunkserver accepts these writes. By then each chunkserver has the new allowlist, or has lost its
 * target lease (L16). They also stay until the client has stopped trusting them (L53). */
void delegs_expired(struct metaserver *m, const struct session_state *s);
/* A new leader has loaded the sessions. Grants wait for any that may have ended just before. */
void delegs_began(struct metaserver *m);
/* Names a lost session whose writes to the scope can be in flight; NULL if there is none. The text
 * is borrowed until the next tick. */
const char *delegs_find_unfenced(struct metaserver *m, struct fs_scope scope);
/* True if the mount of a lost session may not know that yet, and may still use a lease on the
 * inode. The table of leases has forgotten it. */
bool delegs_lost_may_cache(const struct metaserver *m, uint64_t inode);
/* True if no chunkserver accepts the writes of this ended session any more. */
bool delegs_is_fenced(const struct metaserver *m, uint64_t session);
void delegs_tick(struct metaserver *m);

/* Sends the replies and recalls that are due. See sessions_go_on. */
void delegs_go_on(struct metaserver *m);

/* ---- pins: read delegations of the leader itself ----
 *
 * No client may write to a file while a change of replicas copies its chunks, or while a restore
 * counts it for a quota. The log does not show uncommitted writes, so the leader pins the file. A
 * client that wants to write ends the pin, and the copy is discarded. That client waits only while
 * a command about the file is on its way through the log, or while writers are barred. */

/* True if the file has no pin and no known writer, and is not private. */
bool delegs_is_unused(const struct metaserver *m, uint64_t inode);
/* Pins the file for one command. No client writes to it until delegs_unpin. -ERR_BUSY: a mount may
 * be writing, or waits to; try again. -ERR_FILE_OPEN: a tool has the file open for writing. */
int delegs_pin(struct metaserver *m, uint64_t inode);
/* The same for a client's request, which comes again after -ERR_BUSY. A busy writer does not get
 * the file back between two tries. */
int delegs_pin_ahead_of_writers(struct metaserver *m, uint64_t inode);
/* That command has ended. Do not call it for a pin of an earlier term. */
void delegs_unpin(struct metaserver *m, uint64_t inode);
/* Keeps a pin beyond delegs_unpin, while the file's chunks are copied. It lasts until
 * delegs_drop_pin, or until a client wants to write. */
void delegs_keep_pin(struct metaserver *m, uint64_t inode);
void delegs_drop_pin(struct metaserver *m, uint64_t inode);
/* Mounts that ask to write the file wait, until `until_ms` at most, and so do requests behind
 * theirs. So a file that is written all the time can be pinned, and stays so. */
void delegs_bar_writers(struct metaserver *m, uint64_t inode, uint64_t until_ms);
void delegs_unbar_writers(struct metaserver *m, uint64_t inode);
/* True if the pin is kept, and no client has wanted to write since it was taken. */
bool delegs_is_pin_kept(const struct metaserver *m, uint64_t inode);
/* True between delegs_pin and delegs_unpin. */
bool delegs_is_pin_in_use(const struct metaserver *m, uint64_t inode);
/* A client wants to write. Gives up the pin as soon as no command uses it. */
void delegs_recall_pin(struct metaserver *m, uint64_t inode);

#endif
