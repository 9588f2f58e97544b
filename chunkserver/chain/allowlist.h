/* The allowlist: the live sessions and their rights, as the metaservers reported them. It arrives
 * in heartbeat replies, and is applied before the target lease that they grant. So a target with a
 * lease knows of every session that had ended when the lease was granted. The chain (chain.h)
 * borrows the list, and checks it again when it orders a write. One thread. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_ALLOWLIST_H
#define CAIRN_CHUNKSERVER_CHAIN_ALLOWLIST_H

#include "common/base/err.h"
#include "common/base/map.h"
#include "common/wire/codec.h"

/* Sessions from this number on belong to chunkservers that write as clients do. No client gets
 * one. */
#define ALLOWLIST_SERVERS ((uint64_t)1 << 62)
/* From this one on, they write drafts (chunk_seq_is_draft). */
#define ALLOWLIST_DRAFTS (ALLOWLIST_SERVERS | (uint64_t)1 << 61)

/* All zero until the first list arrives: every client is refused. */
struct allowlist {
    struct map by_session; /* -> struct rec_allowed, owned */
    uint64_t term, index;  /* the sending leader's term; the log index of the list */
    uint64_t end;          /* sessions from this number on are not known yet */
};
void allowlist_release(struct allowlist *g);

/* Takes the list, or its changes, from a heartbeat reply, unless that is older than the list. */
void allowlist_take(struct allowlist *g, const struct msg_heartbeat_r *m);
bool allowlist_have(const struct allowlist *g, uint64_t session);
/* True if the client has a session. Scans the whole list. */
bool allowlist_has_client(const struct allowlist *g, const struct uuid *client);
/* The same for a session in which a standby receives. */
bool allowlist_has_receiver(const struct allowlist *g, const struct uuid *client);
/* Checks only that the session is live and belongs to `client`, with the errors named below. */
int allowlist_check_session(const struct allowlist *g, uint64_t session, const struct uuid *client);
/* Checks whether `client` may read or write the file under this session. Returns 0 if so.
 * -ERR_BUSY: the session is newer than the list. -ERR_NO_SESSION: it has ended, or belongs to
 * another client. -ERR_REFUSED: the file is outside the client's export. -ERR_READ_ONLY: the client
 * cannot write. */
int allowlist_check(const struct allowlist *g, uint64_t session, const struct uuid *client,
                    uint64_t inode, bool writes);

#endif
