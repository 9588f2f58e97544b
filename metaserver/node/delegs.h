/* The leader's side of the turns that mounts take with the contents of files
 * (docs/internals/coherence.md). metaserver/leases/claims.h decides who is next; here claims are
 * requests, and recalls go with the keep-alives. Loop. */
#ifndef CAIRN_METASERVER_NODE_DELEGS_H
#define CAIRN_METASERVER_NODE_DELEGS_H

#include "common/net/rpc_server.h"
#include "metaserver/leases/claims.h"

struct metaserver;

void delegs_on_claim(struct metaserver *m, struct rpc_request *take_request);
/* An open or create of the inode is about to be answered: its session has it open from now on. Sets
 * request->hold. */
void delegs_on_open(struct metaserver *m, struct rpc_request *request, uint64_t inode,
                    bool may_write);
/* One of the files that a request has made under numbers of its session, which holds them for
 * writing since. request->hold becomes the least that it has of any. */
void delegs_on_made(struct metaserver *m, struct rpc_request *request, uint64_t inode);
/* The session holds nothing any more: it has said so, or has ended. */
void delegs_dropped(struct metaserver *m, uint64_t session);

/* The session has ended by itself, and may have writes on their way. Others go on when no
 * chunkserver takes them any more: each has heard the new allowlist by then, or has lost its lease
 * (L16). `may_hold`: things that another leader granted. */
void delegs_expired(struct metaserver *m, uint64_t session, bool may_hold);
/* The sessions are known; some may have ended a moment ago. */
void delegs_began(struct metaserver *m);
void delegs_tick(struct metaserver *m);

/* Answers and recalls what is due; with the other work of leasing.c. */
void delegs_go_on(struct metaserver *m);
void delegs_start(struct metaserver *m); /* a new term as leader */
void delegs_stop(struct metaserver *m);

#endif
