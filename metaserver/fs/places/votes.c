/* Counts the votes on shared chunks (votes.h).
 *
 * A *pass* is one scan of all files by the leader. Each file that shares a chunk votes for the form
 * that it wants, and the votes on one chunk are its *ballot*. The next pass reads the ballots.
 *
 * Memory is bounded, so a pass may count only every `turns`-th chunk, and the next pass the
 * following ones. `turns` doubles after a pass that was full. It halves when a cycle of turns ends
 * with a pass that has used less than a quarter of the space. */
#include "metaserver/fs/places/votes.h"

#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { TURNS_MAX = 1024 };

void votes_init(struct votes *v, uint64_t seed, const struct votes *before)
{
    map_init(&v->ballots, seed);
    v->turns = before ? before->turns : 1;
    v->turn = before ? before->turn + 1 : 0;
    if (before && before->ballots.count >= VOTES_CHUNKS_MAX && v->turns < TURNS_MAX)
        v->turns *= 2;
    else if (before && before->ballots.count < VOTES_CHUNKS_MAX / 4 && v->turns > 1 &&
             v->turn % v->turns == 0)
        v->turns /= 2;
}

void votes_release(struct votes *v)
{
    map_release_and_free(&v->ballots);
}

/* If the chunk has gained or lost a file between two votes, `slots` becomes 0, which voids the
 * ballot. */
void votes_add(struct votes *v, const struct chunk_id *id, uint64_t slots, uint16_t form)
{
    struct ballot *b = map_get_bytes(&v->ballots, slice_of(id, sizeof *id));
    if (!b &&
        (v->ballots.count >= VOTES_CHUNKS_MAX || (id->inode + id->index + v->turn) % v->turns != 0))
        return;
    if (!b) {
        b = xcalloc(1, sizeof *b);
        b->slots = slots;
        (void)map_put_bytes(&v->ballots, slice_of(id, sizeof *id), b);
    }
    if (b->slots != slots)
        b->slots = 0;
    b->cast++;
    b->abstained += form == 0;
    if (form == 0)
        return;
    unsigned at = 0;
    while (at < VOTE_FORMS_MAX && b->forms[at] != form && b->forms[at] != 0)
        at++;
    if (form == VOTE_VETO || at == VOTE_FORMS_MAX)
        b->has_veto = true;
    else
        b->forms[at] = form;
}

struct ballot votes_count(const struct votes *v, const struct chunk_id *id)
{
    const struct ballot *b = map_get_bytes(&v->ballots, slice_of(id, sizeof *id));
    return b ? *b : (struct ballot){.slots = 0};
}
