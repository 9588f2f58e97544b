/* The leader's table of delegations and open files (docs/internals/coherence.md). Any number of
 * sessions may hold a read delegation on a file, or one session the write delegation. Pure. A table
 * belongs to one term of one leader.
 *
 * A mount keeps its delegation after close, and reopens the file without a message. So a holder
 * counts as having the file open, until a recall makes it report otherwise.
 *
 * After each event the caller polls deleg_table_next_answer for requests to reply to, and
 * deleg_table_next_recall for recalls to send. `now_ms` is monotonic, and never 0. */
#ifndef CAIRN_METASERVER_LEASES_DELEG_TABLE_H
#define CAIRN_METASERVER_LEASES_DELEG_TABLE_H

#include <stdint.h>

#include "common/base/list.h"
#include "common/wire/types.h"

struct deleg_table;

enum {
    HOLDER_SILENT_MS = 5000, /* a mount stops trusting its delegations after 4 s */
    HOLDER_SLOW_MS = 30000,
    HOLDER_LONGEST_MS = 600000, /* progress is the client's word, so it has an end (S30) */
};

struct deleg_table *deleg_table_create(uint64_t seed);
/* NULL is allowed. The caller frees the requests that still wait. */
void deleg_table_destroy(struct deleg_table *c);
/* Aborts unless these invariants hold. A file has one write delegation, or only read
 * delegations. A file is in the table only while it is open, delegated or wanted. Each
 * session's count is right. For tests: it reads everything. */
void deleg_table_assert(const struct deleg_table *c);

/* The session may hold delegations of the last leader. Until deleg_table_drop, no other session
 * gets one that could conflict: of a file in its export, or of any if `export_id` is 0. A session
 * that only reads holds up only writers (S31). HOLDER_FORMER stands for sessions that have ended.
 */
#define HOLDER_FORMER UINT64_MAX
void deleg_table_add_unknown(struct deleg_table *c, uint64_t session, uint16_t export_id,
                             bool only_reads);
/* The session has no delegation besides those in the table. */
void deleg_table_remove_unknown(struct deleg_table *c, uint64_t session, uint64_t now_ms);

/* ---- delegations ---- */

/* A request for a delegation. It returns whatever its session holds of the file, and names the
 * wanted mode. With DELEG_MODE_NONE it only returns. */
struct deleg_claim {
    uint64_t session, inode;
    uint8_t mode; /* enum deleg_mode: wanted; in the reply: granted */
    bool is_open; /* the session still has the file open */
    struct list node, all;
};
/* Queues a request. The table borrows it until deleg_table_next_answer yields it. Requests for one
 * file are granted in order of arrival, so none starves (L6). A session's second request takes the
 * place of its first, which gets DELEG_MODE_NONE. */
void deleg_table_add(struct deleg_table *c, struct deleg_claim *claim, uint64_t now_ms);
struct deleg_claim *deleg_table_next_answer(struct deleg_table *c); /* NULL = none */

/* True if a reply or a recall is pending. */
bool deleg_table_has_news(const struct deleg_table *c);
/* Yields a recall that has not been sent yet. The session must report on the file with a request,
 * because the file is wanted or deleg_table_ask_all was called. Session 0: see deleg_table_pin. */
bool deleg_table_next_recall(struct deleg_table *c, uint64_t *ret_session, uint64_t *ret_inode);

/* ---- open files ---- */

/* Records an open. Grants `mode` at once if no other session conflicts or may do
 * so, and no request waits. Never lowers the session's mode. Returns the mode that it has
 * now. */
uint8_t deleg_table_take(struct deleg_table *c, uint64_t session, uint64_t inode, uint8_t mode);
/* Records that the session has created the file, and has held the write delegation since. An
 * earlier leader cannot have granted the file, so unknown sessions do not matter. Returns
 * the session's mode, which is lower if another session has already requested this inode number. */
uint8_t deleg_table_made(struct deleg_table *c, uint64_t session, uint64_t inode);
/* Records an open and grants nothing. `writes`: the session may write without a delegation. */
void deleg_table_opened(struct deleg_table *c, uint64_t session, uint64_t inode, bool writes);
/* The number of files that the session has open or holds. */
uint32_t deleg_table_count(const struct deleg_table *c, uint64_t session);
bool deleg_table_may_have_open(const struct deleg_table *c, uint64_t session, uint64_t inode);
/* True if no other session, nor the leader, has the file open, holds it, waits for it or may. */
bool deleg_table_is_alone(const struct deleg_table *c, uint64_t session, uint64_t inode);
/* True if `matches` is true of a file that the session may write. It must not change the table. */
bool deleg_table_any_written(const struct deleg_table *c, uint64_t session,
                             bool (*matches)(void *arg, uint64_t inode), void *arg);
/* Asks all sessions except `session` whether they have the file open. That starts no deadline. */
void deleg_table_ask_all(struct deleg_table *c, uint64_t inode, uint64_t session, uint64_t now_ms);
/* The same for all files of which `matches` is true. Returns their number. It looks at every file.
 */
uint64_t deleg_table_ask_each(struct deleg_table *c, bool (*matches)(void *arg, uint64_t inode),
                              void *arg, uint64_t now_ms);

/* ---- the leader as a holder ---- */

/* Gives the leader, as session 0, a read delegation while the file's chunks are copied. Returns 0,
 * also if the leader has it already. -ERR_BUSY: a mount may be writing, and its delegation is
 * recalled; or a request waits; or an unknown session may be writing. -ERR_FILE_OPEN: a client that
 * takes no delegations has the file open for writing. */
int deleg_table_pin(struct deleg_table *c, uint64_t inode, uint64_t now_ms);
/* True if a session that may be writing is in the way of deleg_table_pin. */
bool deleg_table_has_writer(const struct deleg_table *c, uint64_t inode);
/* When the file's write delegation was recalled; 0 if there is none, or it was not recalled. */
uint64_t deleg_table_writer_recalled_ms(const struct deleg_table *c, uint64_t inode);
void deleg_table_unpin(struct deleg_table *c, uint64_t inode, uint64_t now_ms);
/* Lets requests to write the file wait. They neither keep the leader from its pin nor recall it.
 * The bar lasts until deleg_table_unbar, or deleg_table_end_bars at `until_ms` or later. */
void deleg_table_bar(struct deleg_table *c, uint64_t inode, uint64_t until_ms);
void deleg_table_unbar(struct deleg_table *c, uint64_t inode, uint64_t now_ms);
void deleg_table_end_bars(struct deleg_table *c, uint64_t now_ms);

/* ---- revoking ---- */

/* Drops the session's delegations and open files. Its pending requests get DELEG_MODE_NONE. Call it
 * when the session reports its open files again, or when it has ended and no chunkserver accepts
 * its writes any more (L16). */
void deleg_table_drop(struct deleg_table *c, uint64_t session, uint64_t now_ms);
struct deleg_held {
    uint64_t inode;
    uint8_t mode;
};
/* The same, but the session is still returning these delegations. They keep their deadlines. Only
 * an unknown session is believed if the table lacks one. False, and nothing has changed: such a
 * delegation conflicts with that of another session. */
bool deleg_table_drop_but(struct deleg_table *c, uint64_t session, const struct deleg_held *held,
                          uint32_t count, uint64_t now_ms);

/* What the leader knows of a session's progress. Each is the last such moment; 0 = never. */
struct holder_progress {
    uint64_t heard_ms;   /* a message came */
    uint64_t moved_ms;   /* its writes made progress, by its own word */
    uint64_t blocked_ms; /* the leader had no room for its commits, or was stalled */
};
/* Checks whether others have waited too long for this session. True: the caller must end the
 * session, and then call deleg_table_drop.
 *
 * A silent session no longer trusts its cache, so this call revokes its read delegations. Its
 * writes may still be in flight, so a wanted write delegation makes it end. A session that is heard
 * is working, perhaps over a slow link (L18). It gets HOLDER_SLOW_MS from the recall, and from
 * `moved_ms`; but HOLDER_LONGEST_MS at most. Both times begin anew at `blocked_ms`: a mount cannot
 * return a file that it cannot commit, and would lose its changes with the session (L44).
 *
 * The first request for a delegation counts, even if it was withdrawn. But a session ends only
 * while one waits (L75). */
bool deleg_table_must_end(struct deleg_table *c, uint64_t session, struct holder_progress progress,
                          uint64_t now_ms);
/* These rules alone, for other things that a client has wanted of a session since `since_ms`. */
bool deleg_table_is_too_silent(struct holder_progress progress, uint64_t now_ms);
bool deleg_table_is_stuck(uint64_t since_ms, struct holder_progress progress, uint64_t now_ms);
/* The file is gone. Drops its delegations, unless a request waits for it. */
void deleg_table_forget(struct deleg_table *c, uint64_t inode);
/* Since when a request waits for a delegation of this session; 0 = none does. */
uint64_t deleg_table_wanted_since(const struct deleg_table *c, uint64_t session);
/* True if a request waits because this session is unknown. */
bool deleg_table_awaits_unknown(const struct deleg_table *c, uint64_t session);

#endif
