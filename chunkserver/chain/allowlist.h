/* The allowlist: the sessions that live, as the metaservers told them, and what each may do. It
 * comes with the answers to heartbeats, before the lease that follows from them: who holds a lease
 * knows of every session that had ended when it was given. Borrowed by the chain (chain.h), which
 * looks again when a write gets its place. One thread. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_ALLOWLIST_H
#define CAIRN_CHUNKSERVER_CHAIN_ALLOWLIST_H

#include "common/base/err.h"
#include "common/base/map.h"
#include "common/wire/codec.h"

/* Sessions from here on are of chunkservers that write as clients do; no client gets one. */
#define ALLOWLIST_SERVERS ((uint64_t)1 << 62)

/* All zero before the first list: nobody may do anything. */
struct allowlist {
    struct map by_session; /* -> struct rec_allowed in `rows` */
    struct rec_allowed *rows;
    uint64_t term, index; /* of the leader that told it, and of the entry it is from */
    uint64_t end;         /* sessions from here on are not known yet */
};
void allowlist_release(struct allowlist *g);

/* Takes what an answer brings, unless it is older than what is here. */
void allowlist_take(struct allowlist *g, const struct msg_heartbeat_r *m);
bool allowlist_have(const struct allowlist *g, uint64_t session);
/* May `client` do this with a file by its session? 0; -ERR_BUSY: the session is newer than the
 * list; -ERR_NO_SESSION: it has ended, or is another client's; -ERR_REFUSED: the file is outside of
 * its one directory; -ERR_READ_ONLY. */
int allowlist_check(const struct allowlist *g, uint64_t session, const struct uuid *client,
                    uint64_t inode, bool writes);

#endif
