/* The leader's table of delegations and open files (docs/internals/coherence.md). Any number of
 * sessions may hold a read delegation on a file, or one session the write delegation. Pure. A table
 * belongs to one term of one leader.
 *
 * A mount keeps its delegation after close, and reopens the file without a message. So a holder
 * counts as having the file open, until a recall makes it report otherwise.
 *
 * After each event the caller polls claims_next_answer for requests to reply to, and
 * claims_next_recall for recalls to send. */
#ifndef CAIRN_METASERVER_LEASES_CLAIMS_H
#define CAIRN_METASERVER_LEASES_CLAIMS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/wire/types.h"

struct claims;

enum {
    CLAIMS_SILENT_MS = 5000, /* a mount stops trusting its delegations after 4 s */
    CLAIMS_SLOW_MS = 30000,
    CLAIMS_LONGEST_MS = 600000, /* progress is the client's word, so it has an end (S30) */
};

struct claims *claims_create(uint64_t seed);
void claims_destroy(struct claims *c); /* NULL is allowed; the caller frees waiting requests */

/* The session may hold delegations of the last leader. Until claims_drop, no other session gets one
 * that could conflict: of a file in its export, or of any if `export_id` is 0. A session that only
 * reads holds up only writers (S31). CLAIMS_FORMER stands for sessions that have ended. */
#define CLAIMS_FORMER UINT64_MAX
void claims_add_unknown(struct claims *c, uint64_t session, uint16_t export_id, bool only_reads);

/* ---- delegations ---- */

/* A request for a delegation. It returns whatever its session holds of the file, and names the
 * wanted mode. With DELEG_MODE_NONE it only returns. */
struct claim {
    uint64_t session, inode;
    uint8_t hold; /* enum deleg_mode: wanted; in the reply: granted */
    bool is_open; /* the session still has the file open */
    struct list node, all;
};
/* Queues a request. The table borrows it until claims_next_answer yields it. Requests for one file
 * are granted in order of arrival, so none starves (L6). A session's second request takes the place
 * of its first, which gets DELEG_MODE_NONE. */
void claims_add(struct claims *c, struct claim *claim, uint64_t now_ms);
struct claim *claims_next_answer(struct claims *c); /* NULL = none */

/* True if a reply or a recall is pending. */
bool claims_has_news(const struct claims *c);
/* Yields a recall that has not been sent yet. The session must report on the file with a request,
 * because the file is wanted or claims_ask_all was called. Session 0: see claims_reserve. */
bool claims_next_recall(struct claims *c, uint64_t *ret_session, uint64_t *ret_inode);

/* ---- open files ---- */

/* Records an open. Grants the mode `hold` at once if no other session conflicts or may do
 * so, and no request waits. Never lowers the session's mode. Returns the mode that it has
 * now. */
uint8_t claims_take(struct claims *c, uint64_t session, uint64_t inode, uint8_t hold);
/* Records that the session has created the file, and has held the write delegation since. An
 * earlier leader cannot have granted the file, so unknown sessions do not matter. Returns
 * the session's mode, which is lower if another session has already requested this inode number. */
uint8_t claims_made(struct claims *c, uint64_t session, uint64_t inode);
/* Records an open and grants nothing. `writes`: the session may write without a delegation. */
void claims_opened(struct claims *c, uint64_t session, uint64_t inode, bool writes);
/* The number of files that the session has open or holds. */
uint32_t claims_count(const struct claims *c, uint64_t session);
bool claims_may_have_open(const struct claims *c, uint64_t session, uint64_t inode);
/* True if `matches` is true of a file that the session may write. It must not change the table. */
bool claims_any_written(const struct claims *c, uint64_t session,
                        bool (*matches)(void *arg, uint64_t inode), void *arg);
/* The file has lost its last name. Asks all sessions except `session` whether they have it open. */
void claims_ask_all(struct claims *c, uint64_t inode, uint64_t session, uint64_t now_ms);

/* ---- the leader as a holder ---- */

/* Gives the leader, as session 0, a read delegation while the file's chunks are copied. Returns 0,
 * also if the leader has it already. -ERR_BUSY: a mount may be writing, and its delegation is
 * recalled; or a request waits; or an unknown session may be writing. -ERR_FILE_OPEN: a client that
 * takes no delegations has the file open for writing. */
int claims_reserve(struct claims *c, uint64_t inode, uint64_t now_ms);
/* True if a session that may be writing is in the way of claims_reserve. */
bool claims_has_writer(const struct claims *c, uint64_t inode);
void claims_release(struct claims *c, uint64_t inode, uint64_t now_ms);

/* ---- revoking ---- */

/* Drops the session's delegations and open files. Its pending requests get DELEG_MODE_NONE. Call it
 * when the session reports its open files again, or when it has ended and no chunkserver accepts
 * its writes any more (L16). */
void claims_drop(struct claims *c, uint64_t session, uint64_t now_ms);

/* What the leader knows of a session's progress. Each is the last such moment; 0 = never. */
struct claims_progress {
    uint64_t heard_ms;   /* a message came */
    uint64_t moved_ms;   /* its writes made progress, by its own word */
    uint64_t blocked_ms; /* the leader had no room for its commits */
};
/* Checks whether others have waited too long for this session. True: the caller must end the
 * session, and then call claims_drop.
 *
 * A silent session no longer trusts its cache, so this call revokes its read delegations. Its
 * writes may still be in flight, so a wanted write delegation makes it end. A session that is heard
 * is working, perhaps over a slow link (L18). It gets CLAIMS_SLOW_MS from the recall, and from
 * `moved_ms`; but CLAIMS_LONGEST_MS at most. Both times begin anew at `blocked_ms`: a mount cannot
 * return a file that it cannot commit, and would lose its changes with the session (L44). */
bool claims_must_end(struct claims *c, uint64_t session, struct claims_progress progress,
                     uint64_t now_ms);
/* That rule alone, for other things that the leader asked of a session at `since_ms`. */
bool claims_is_stuck(uint64_t since_ms, struct claims_progress progress, uint64_t now_ms);
/* The file is gone. Drops its delegations, unless a request waits for it. */
void claims_forget(struct claims *c, uint64_t inode);
/* Since when a request waits for a delegation of this session; 0 = none does. */
uint64_t claims_wanted_since(const struct claims *c, uint64_t session);
/* True if a request waits because this session is unknown. */
bool claims_awaits_unknown(const struct claims *c, uint64_t session);

#endif
