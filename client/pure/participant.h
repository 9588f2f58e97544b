/* A client's part in a pause (docs/internals/quotas.md, "The pause"); metaserver/leases/pause.h is
 * the coordinator. Pure, and without a clock: a prepared participant never decides by itself. Only
 * a leader's reply or the end of the session frees it (Q1). One thread. */
#ifndef CAIRN_CLIENT_PURE_PARTICIPANT_H
#define CAIRN_CLIENT_PURE_PARTICIPANT_H

#include <stdint.h>

#include "common/wire/types.h"

struct participant {
    struct pause_word heard; /* in the last reply */
    uint8_t voted;           /* the last phase of that pause in which it has voted */
    bool has_voted_but;      /* in its prepare phase, for all but some files; the driver sets it */
    uint64_t epoch;          /* the log index of the last pause that was committed */
    uint64_t snapshot_epoch; /* the same for snapshots; the driver sets it, and the next */
    bool holds_writes;       /* the pause is for a snapshot */
};

/* What the client has acknowledged and the leader does not have. */
enum backlog { BACKLOG_LARGE, BACKLOG_SMALL, BACKLOG_NONE };

/* Handles the reply to a keep-alive. For a new session or a lost one, `word` is all zero. */
void participant_hear(struct participant *p, struct pause_word word, uint64_t epoch);
/* Returns what the next keep-alive says. */
struct pause_word participant_vote(struct participant *p, enum backlog backlog);

/* True while the client must keep its backlog small. */
static inline bool participant_is_in_pause(const struct participant *p)
{
    return p->heard.phase != PAUSE_NONE;
}

/* True while the client must not acknowledge a new inode or a larger size. */
static inline bool participant_is_blocked(const struct participant *p)
{
    return p->heard.phase == PAUSE_PREPARE;
}

/* True while it must not begin any change of contents. */
static inline bool participant_holds_writes(const struct participant *p)
{
    return participant_is_blocked(p) && p->holds_writes;
}

/* True if a quota or credit that the leader has told in this epoch still holds. */
static inline bool participant_trusts(const struct participant *p, uint64_t epoch)
{
    return epoch >= p->epoch;
}

#endif
