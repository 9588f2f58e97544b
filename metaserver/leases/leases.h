/* What the leader has leased to clients, and which changes wait until it is given back
 * (docs/internals/coherence.md). Pure: it gets events with their time and says what to do. All of
 * it belongs to one term of one leader.
 *
 * After any event the owner asks leases_next_ready for changes that may go on now, and
 * leases_next_asked for sessions whose keep-alive is to be answered.
 *
 * Nothing here waits for a client's good will: who does not say what it has to within
 * LEASES_SILENT_MS keeps nothing any more, and has stopped to believe it by then. */
#ifndef CAIRN_METASERVER_LEASES_LEASES_H
#define CAIRN_METASERVER_LEASES_LEASES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/wire/codec.h"

enum {
    LEASES_SILENT_MS = 5000, /* a client believes what it keeps for 4 s */
    LEASES_QUIET_MS = 50,    /* L6: after a recall an inode is leased to nobody else for so long */
    LEASES_MAX = 2 << 20,    /* L10: entries; 32 to 64 bytes each */
};

struct leases;

/* `number`: those that sessions get are above it; of a later leader above all of an earlier one.
 * `max`: LEASES_MAX, or less in tests. */
struct leases *leases_create(uint64_t number, uint64_t max);
void leases_destroy(struct leases *l); /* NULL is allowed; changes that wait are the owner's */

/* ---- sessions ---- */

/* `is_known`: it began in this term, so it keeps nothing. Of others nobody knows (L2). */
void leases_session_began(struct leases *l, uint64_t session, bool is_known, uint64_t now_ms);
void leases_session_ended(struct leases *l, uint64_t session);
void leases_tick(struct leases *l, uint64_t now_ms);

/* A keep-alive came. True: it is to be answered at once; else with the next recall, or after a
 * while. Only a leader that is sure to lead calls this (L1). */
bool leases_on_alive(struct leases *l, const struct msg_session_alive *alive, uint64_t connection,
                     uint64_t now_ms);
/* What the answer that leaves now says: `leased` and the recalls, borrowed until the next call. */
void leases_answer(struct leases *l, uint64_t session, struct msg_session_alive_r *ret);
/* The number that the client has said on this connection; 0 = none. */
uint64_t leases_said(const struct leases *l, uint64_t session, uint64_t connection);
/* Another one waits for the contents of a file that this session has: tells it. */
void leases_recall_contents(struct leases *l, uint64_t session, uint64_t inode);
/* A session that should get its answer now; 0 = none. */
uint64_t leases_next_asked(struct leases *l);

/* ---- changes ---- */

enum { LEASES_NAMES = 2 };

struct leases_change {
    uint64_t session;             /* who asked for it; 0 = the leader itself */
    uint64_t names[LEASES_NAMES]; /* leases_name of those that it makes, moves or removes; or 0 */
    const uint64_t *inodes;       /* that it changes; borrowed until leases_end */
    unsigned count;
    /* the room's own */
    unsigned waits; /* for so many clients and changes */
    bool was_recalled;
    struct leases_change *next[LEASES_NAMES]; /* waits for this one's end */
    struct list node;
};

/* Two names may have the same number, rarely. Never 0. */
uint64_t leases_name(uint64_t parent, struct slice name);

/* Changes of one name take turns: so it can be said which inode the name means, before the change
 * is in the log. True: it is this one's turn. Else leases_next_ready says when. Only `session` and
 * `names` are looked at. */
bool leases_queue(struct leases *l, struct leases_change *change);

/* It is its turn, and its inodes are known. From now on nothing is leased of them, and all others
 * give them back. True: it may be proposed at once. Else leases_next_ready says when. */
bool leases_begin(struct leases *l, struct leases_change *change);
/* It is applied, or was refused. True: others may go on now. */
bool leases_end(struct leases *l, struct leases_change *change, uint64_t now_ms);
struct leases_change *leases_next_ready(struct leases *l); /* NULL = none */

/* ---- granting ---- */

/* To be remembered when a question comes: `since` of its answer. 0: who asks is leased nothing. */
uint64_t leases_asked(const struct leases *l, uint64_t session, uint64_t connection);

struct leases_answer {
    uint64_t session, connection; /* who asked, and where the answer goes */
    const uint64_t *inodes;       /* that it tells of */
    unsigned count;
    uint64_t since; /* L15: a question's; of a change, whose answer is in order, LEASES_IN_ORDER */
};
#define LEASES_IN_ORDER UINT64_MAX

/* An answer is about to leave. True: it may be kept, and that is noted. */
bool leases_grant(struct leases *l, const struct leases_answer *answer, uint64_t now_ms);

/* Whose connection it is; 0 = nobody's who keeps anything. Looks at all sessions. */
uint64_t leases_session_at(const struct leases *l, uint64_t connection);
/* Inodes that are kept, each once for each session. */
uint64_t leases_count(const struct leases *l);

#endif
