/* Counts the rounds that writers have awaited in vain (trash_writers.h). */
#include "metaserver/cluster/trash_writers.h"

#include "common/base/banned.h"

enum {
    /* The first vain round keeps a small trash, because deletes that are under way may be enough.
     * After the last one, the disks are full of other data, and the writers must be told. */
    VAIN_ROUNDS_MAX = 3,
    QUIET_MS = 10000,           /* after this time without a refusal, the count starts again */
    NEW_TRASH_BYTES = 16 << 20, /* this much new trash is worth more rounds */
    ROUNDS_FOR_NEW_TRASH = 2,
};

void trash_writers_observe(struct trash_writers *w, uint64_t now_ms, uint64_t trash_bytes,
                           bool has_refusal)
{
    if (has_refusal)
        w->refused_ms = now_ms;
    if (trash_bytes < w->trash_low)
        w->trash_low = trash_bytes;
    if (now_ms >= w->refused_ms + QUIET_MS)
        w->vain_rounds = 0;
    bool has_new_trash = trash_bytes >= w->trash_low + NEW_TRASH_BYTES;
    if (has_new_trash && !trash_writers_may_wait(w))
        w->vain_rounds = VAIN_ROUNDS_MAX - ROUNDS_FOR_NEW_TRASH;
}

void trash_writers_begin_round(struct trash_writers *w, uint64_t trash_bytes)
{
    w->trash_low = trash_bytes;
}

void trash_writers_end_round(struct trash_writers *w, bool suffices, bool may_help)
{
    if (suffices)
        w->vain_rounds = 0;
    else if (may_help)
        w->vain_rounds++;
    else
        w->vain_rounds = VAIN_ROUNDS_MAX;
}

bool trash_writers_may_wait(const struct trash_writers *w)
{
    return w->vain_rounds < VAIN_ROUNDS_MAX;
}

bool trash_writers_have_waited(const struct trash_writers *w)
{
    return w->vain_rounds > 0;
}
