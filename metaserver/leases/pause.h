/* The coordinator of a pause: an atomic commit of one log entry over all clients that may write
 * (docs/internals/quotas.md, "The pause"). client/pure/participant.h is the other side. Pure: the
 * time is an argument. One thread.
 *
 *   can-commit  each participant shrinks its buffers, and votes. No writer is blocked
 *   prepare     each stops acknowledging growth, sends what it has, and votes. It is blocked now
 *   commit      the driver proposes the entry; or abort, when a vote is late
 *
 * The first round is that of three-phase commit (Skeen, Nonblocking Commit Protocols, 1981). The
 * rest is two-phase commit (Gray, Notes on Data Base Operating Systems, 1978) with presumed abort
 * (Mohan, Lindsay and Obermarck, 1986): the coordinator stores nothing but the entry, and a
 * coordinator that knows of no pause ends it.
 *
 * The driver reports events, then calls pause_next. */
#ifndef CAIRN_METASERVER_LEASES_PAUSE_H
#define CAIRN_METASERVER_LEASES_PAUSE_H

#include "common/base/map.h"
#include "common/wire/types.h"

enum {
    PAUSE_CAN_COMMIT_MS = 7000, /* time to write out a large buffer; no writer is blocked */
    PAUSE_PREPARE_MS = 2000,    /* the longest that writers wait for each other (Q3) */
};

struct pause {
    uint64_t id; /* of the present or last one */
    enum pause_phase phase;
    bool is_proposed;
    uint64_t until_ms;
    struct map participants; /* session -> whether it has voted in this phase */
    size_t missing;          /* votes */
};

enum pause_duty {
    PAUSE_WAIT,
    PAUSE_ANNOUNCE, /* tell all participants the new phase */
    PAUSE_COMMIT,   /* propose the entry; call pause_end when its outcome is known */
    PAUSE_ABORT,    /* a vote is late: call pause_end, or pause_excuse */
};

/* Ids of pauses lie above `id`. No two coordinators may use the same one. */
void pause_init(struct pause *p, uint64_t id);
void pause_release(struct pause *p);
/* Sessions come and go at any time. One that joins a running pause must vote, too. */
void pause_join(struct pause *p, uint64_t session);
void pause_leave(struct pause *p, uint64_t session);

/* Starts a pause; none may be running. The driver must announce the first phase. */
void pause_begin(struct pause *p, uint64_t now_ms);
/* Takes the vote of a keep-alive. True if the reply should leave at once: the participant has not
 * heard the present phase, or has not voted in it. */
bool pause_hear(struct pause *p, uint64_t session, struct pause_word vote);
/* What the reply to a keep-alive of this session says. All zero = no pause: go on. */
struct pause_word pause_tell(const struct pause *p, uint64_t session);
/* Passes over a participant that has not voted, until it is heard again or the pause ends. The
 * driver vouches that it has no stake in the entry, and gets none meanwhile. */
void pause_excuse(struct pause *p, uint64_t session);
/* What the driver must do now. Call it until it returns PAUSE_WAIT. */
enum pause_duty pause_next(struct pause *p, uint64_t now_ms);
/* Ends the pause. The driver must announce that. */
void pause_end(struct pause *p);
/* All participants leave. */
void pause_dismiss(struct pause *p);

/* Walks the participants in no order: start with *cursor = 0; 0 at the end. */
uint64_t pause_each(const struct pause *p, size_t *cursor);
bool pause_has_voted(const struct pause *p, uint64_t session); /* or is excused */

#endif
