/* A client's part in a pause. */
#include "client/pure/participant.h"

#include "common/base/banned.h"

void participant_hear(struct participant *p, struct pause_word word, uint64_t epoch)
{
    if (word.id != p->heard.id) {
        p->voted = PAUSE_NONE;
        p->has_voted_but = false;
    }
    p->heard = word;
    if (epoch > p->epoch)
        p->epoch = epoch;
}

/* enum backlog rises as the backlog shrinks. The prepare phase needs an empty backlog for a vote,
 * and the phase before it only a small one. */
struct pause_word participant_vote(struct participant *p, enum backlog backlog)
{
    if (backlog >= (participant_is_blocked(p) ? BACKLOG_NONE : BACKLOG_SMALL))
        p->voted = p->heard.phase;
    return (struct pause_word){p->heard.id, p->voted};
}
