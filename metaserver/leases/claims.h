/* Who has which file open, and who may read and write its contents (docs/internals/coherence.md).
 * Files take turns: any number of sessions hold a file for reading, or one for writing. Pure; it
 * belongs to one term of one leader.
 *
 * A mount keeps what it holds when it closes the file, and opens it again without asking. So who
 * holds a file counts as having it open, until it is asked and says otherwise.
 *
 * After any event the owner asks claims_next_answer for claims to be answered, and
 * claims_next_recall for what is to be asked back. */
#ifndef CAIRN_METASERVER_LEASES_CLAIMS_H
#define CAIRN_METASERVER_LEASES_CLAIMS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/wire/types.h"

struct claims;

enum {
    CLAIMS_SILENT_MS = 5000, /* a mount stops to believe after 4 s */
    CLAIMS_SLOW_MS = 30000,
};

struct claims *claims_create(uint64_t seed);
void claims_destroy(struct claims *c); /* NULL is allowed; claims that wait are the owner's */

/* A new leader knows nothing of what the last one granted: 0 = nobody is granted anything yet; a
 * session = only that one, because all others have told; CLAIMS_ALL = the normal state, and the
 * first. */
#define CLAIMS_ALL UINT64_MAX
void claims_open(struct claims *c, uint64_t session, uint64_t now_ms);

/* ---- turns ---- */

/* A claim says that its session holds no contents of the file any more, and what it wants: with
 * DELEG_MODE_NONE only the first. */
struct claim {
    uint64_t session, inode;
    uint8_t hold; /* enum deleg_mode; in the answer: what it has now */
    bool is_open; /* it has the file open all the same */
    struct list node, all;
};
/* The claim belongs to the room until claims_next_answer gives it back. Claims of one file are
 * granted in the order in which they come, so none waits for ever (L6). One that its session asks
 * again takes the place of the older one, which is answered with DELEG_MODE_NONE. */
void claims_add(struct claims *c, struct claim *claim, uint64_t now_ms);
struct claim *claims_next_answer(struct claims *c); /* NULL = none */

/* There is something to be answered or asked back. */
bool claims_has_news(const struct claims *c);
/* The session is to say with a claim what it has of the file: somebody waits for it, or
 * claims_ask_all was called. It was not told yet. Session 0: see claims_reserve. */
bool claims_next_recall(struct claims *c, uint64_t *ret_session, uint64_t *ret_inode);

/* ---- open files ---- */

/* An open. Gives what nobody else holds or waits for, at once, besides what the session has.
 * Returns what it has now. */
uint8_t claims_take(struct claims *c, uint64_t session, uint64_t inode, uint8_t hold);
/* The session has made the file, and holds it for writing since. Nobody can have anything of it
 * from before, so it does not matter whether claims_open bars others. Returns what it has now: less
 * when somebody has claimed the number before. */
uint8_t claims_made(struct claims *c, uint64_t session, uint64_t inode);
/* The session has it open, and is granted nothing. `writes`: it takes no turns, and may write. */
void claims_opened(struct claims *c, uint64_t session, uint64_t inode, bool writes);
bool claims_may_have_open(const struct claims *c, uint64_t session, uint64_t inode);
/* Its last name is gone: all but `session` are asked whether they have it open. */
void claims_ask_all(struct claims *c, uint64_t inode, uint64_t session, uint64_t now_ms);

/* ---- the leader's own ---- */

/* The leader holds the file for reading, as session 0, while its chunks are copied. 0, also when it
 * does already. -ERR_BUSY: a mount may be writing, and is asked to give it back; -ERR_FILE_OPEN:
 * somebody writes who takes no turns. */
int claims_reserve(struct claims *c, uint64_t inode, uint64_t now_ms);
void claims_release(struct claims *c, uint64_t inode, uint64_t now_ms);

/* ---- the end ---- */

/* The session has nothing any more, and what it claims is answered with DELEG_MODE_NONE: it tells
 * anew what it has open, or it has ended and no chunkserver takes its writes any more (L16). */
void claims_drop(struct claims *c, uint64_t session, uint64_t now_ms);
/* Looks whether others wait too long for this session. Who is silent has stopped to believe what it
 * read, so that is taken back here; but what it has written may still be on its way. True: it must
 * end first, then claims_drop. Who is heard is at work, perhaps over a slow link (L18): it has
 * CLAIMS_SLOW_MS since it was asked, and since `moved_ms`, when its writes last made progress. */
bool claims_must_end(struct claims *c, uint64_t session, uint64_t heard_ms, uint64_t moved_ms,
                     uint64_t now_ms);
/* That rule alone, for other things that a session was asked for at `since_ms`. */
bool claims_is_stuck(uint64_t since_ms, uint64_t moved_ms, uint64_t now_ms);
/* The file is gone, and with it what is held of it. */
void claims_forget(struct claims *c, uint64_t inode);
/* Somebody waits for anything. */
bool claims_is_wanted(const struct claims *c);

#endif
