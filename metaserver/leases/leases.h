/* The leader's table of metadata leases, and the changes that wait for their recall
 * (docs/internals/coherence.md). Pure: it takes events with their time and says what to do. A table
 * belongs to one term of one leader.
 *
 * After each event the caller polls leases_next_ready for changes that may proceed, and
 * leases_next_asked for sessions whose keep-alive needs a reply.
 *
 * The table does not depend on a client's cooperation. A client without a valid keep-alive for
 * LEASES_SILENT_MS loses all its leases. By then it has stopped using its cache. */
#ifndef CAIRN_METASERVER_LEASES_LEASES_H
#define CAIRN_METASERVER_LEASES_LEASES_H

#include <stdint.h>

#include "common/base/list.h"
#include "common/wire/codec.h"

enum {
    LEASES_SILENT_MS = 5000,  /* a client trusts its cache for 4 s */
    LEASES_QUIET_MS = 50,     /* L6: after a recall, others get no lease on the inode this long */
    LEASES_WANTED_MS = 10000, /* no session takes an inode this long after a conflict over it */
    LEASES_MAX = 8 << 20,     /* L10: entries; 32 to 64 bytes each */
};

struct leases;

/* `number`: all lease numbers will be above it. It must exceed all those of earlier leaders. `max`:
 * LEASES_MAX, or less in tests. */
struct leases *leases_create(uint64_t number, uint64_t max);
void leases_destroy(struct leases *l); /* NULL is allowed; the caller frees waiting changes */

/* ---- sessions ---- */

/* `is_known`: the session began in this term, so it has no leases. An older session may have any
 * lease from an earlier leader (L2). */
void leases_session_began(struct leases *l, uint64_t session, bool is_known, uint64_t now_ms);
void leases_session_ended(struct leases *l, uint64_t session);
void leases_tick(struct leases *l, uint64_t now_ms);

/* Handles a keep-alive. True: reply at once. False: reply with the next recall, or after a while.
 * Only a leader that is sure to lead may call this (L1). */
bool leases_on_alive(struct leases *l, const struct msg_session_alive *alive, uint64_t connection,
                     uint64_t now_ms);
/* Fills in `leased` and the recalls of a reply that leaves now. The recalls are borrowed until the
 * next call. */
void leases_answer(struct leases *l, uint64_t session, struct msg_session_alive_r *ret);
/* The lease number that the client has echoed on this connection; 0 = none. */
uint64_t leases_echoed(const struct leases *l, uint64_t session, uint64_t connection);
/* Queues a recall of the session's delegation on `inode`; with inode 0, of its private inodes. */
void leases_recall_contents(struct leases *l, uint64_t session, uint64_t inode);
/* The same for a file that the session itself has removed. It may keep the delegation if it has
 * got that reply. */
void leases_recall_removed(struct leases *l, uint64_t session, uint64_t inode);
/* Offers the session a new lease number, so that it gives up all that it caches. */
void leases_renumber(struct leases *l, uint64_t session);
/* A session whose keep-alive needs a reply now; 0 = none. */
uint64_t leases_next_asked(struct leases *l);

/* ---- changes ---- */

enum { LEASES_NAMES = 2 };

struct leases_change {
    uint64_t session;             /* the requester; 0 = the leader */
    uint64_t names[LEASES_NAMES]; /* leases_name of each name it makes, moves or removes; or 0 */
    const uint64_t *inodes;       /* the inodes it changes; borrowed until leases_end */
    unsigned count;
    /* Bit i: the recall of inodes[i] is narrow. That and `new_name` are as in struct rec_recall. */
    uint32_t narrow;
    uint64_t new_name;
    /* private to leases.c */
    unsigned waits; /* recalls and changes that it waits for */
    bool was_recalled;
    bool is_queued;                           /* it counts in its session's `queued` */
    struct leases_change *next[LEASES_NAMES]; /* the next change of each name */
    struct list node;
};

/* Hashes a directory entry. Collisions are possible but rare. Never 0. */
uint64_t leases_name(uint64_t parent, struct slice name);

/* Serializes the changes of each name, so that the leader knows which inode the name means before
 * the change is in the log. True: this change is first in line. False: leases_next_ready yields it
 * when it is. Reads only `session` and `names`. */
bool leases_queue(struct leases *l, struct leases_change *change);

/* Starts a change that is first in line and whose inodes are known. Stops leasing these inodes, and
 * recalls the leases of all other sessions. True: propose the change at once. False:
 * leases_next_ready yields it later. */
bool leases_begin(struct leases *l, struct leases_change *change);
/* Ends a change that was applied or refused. True: other changes are ready now. */
bool leases_end(struct leases *l, struct leases_change *change, uint64_t now_ms);
struct leases_change *leases_next_ready(struct leases *l); /* NULL = none */

/* Records that a request waits because the inode is private to another session. */
void leases_wanted(struct leases *l, uint64_t inode, uint64_t now_ms);
/* True if the session must not take the inode (meta_dir_deleg): a change of another session has
 * begun (L55), or it was wanted lately. May be true without a reason, but rarely. */
bool leases_is_contended(const struct leases *l, uint64_t session, uint64_t inode, uint64_t now_ms);

/* ---- granting ---- */

/* Call this when a query arrives, and pass the result as `since` of its reply. 0: the reply will
 * carry no lease, as while a change of the session is queued and has not begun. */
uint64_t leases_asked(const struct leases *l, uint64_t session, uint64_t connection);

struct leases_answer {
    uint64_t session, connection; /* the requester, and where the reply goes */
    const uint64_t *inodes;       /* the inodes that the reply describes */
    unsigned count;
    uint64_t
        since; /* L15: of a query, from leases_asked; of a change, LEASES_IN_ORDER (log order) */
};
#define LEASES_IN_ORDER UINT64_MAX

/* Call this just before a reply leaves. True: the reply carries a lease, which is now recorded. */
bool leases_grant(struct leases *l, const struct leases_answer *answer, uint64_t now_ms);

/* The session that has echoed its lease number on this connection; 0 = none. Scans all sessions. */
uint64_t leases_session_at(const struct leases *l, uint64_t connection);
/* The number of leases: one per inode and session. */
uint64_t leases_count(const struct leases *l);

#endif
