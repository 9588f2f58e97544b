/* Counts the votes on shared chunks (votes.h).
 *
 * A *pass* is one scan of all files by the leader. Each file that shares a chunk votes for the form
 * that it wants, and the votes on one chunk are its *ballot*. The next pass reads the ballots.
 *
 * Memory is bounded, so a pass may count only every `turns`-th chunk, and the next pass the
 * following ones. `turns` doubles after a pass that was full. It halves when a cycle of turns ends
 * with a pass that has used less than a quarter of the space. */
#include "metaserver/fs/places/votes.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { TURNS_MAX = 1024 };

static uint32_t consent_count(const struct votes *v)
{
    return (uint32_t)(v->consents.size / sizeof(struct consent));
}

/* True if the pass has used at least one of so many parts of its memory. */
static bool has_used(const struct votes *v, unsigned parts)
{
    return v->ballots.count >= VOTES_CHUNKS_MAX / parts ||
           consent_count(v) >= VOTES_CONSENTS_MAX / parts;
}

void votes_init(struct votes *v, uint64_t seed, const struct votes *before)
{
    map_init(&v->ballots, seed);
    v->consents = (struct bytes){0};
    v->turns = before ? before->turns : 1;
    v->turn = before ? before->turn + 1 : 0;
    if (before && has_used(before, 1) && v->turns < TURNS_MAX)
        v->turns *= 2;
    else if (before && !has_used(before, 4) && v->turns > 1 && v->turn % v->turns == 0)
        v->turns /= 2;
}

void votes_release(struct votes *v)
{
    map_release_and_free(&v->ballots);
    bytes_release(&v->consents);
}

/* If the chunk has gained or lost a file between two votes, `slots` becomes 0, which voids the
 * ballot. So does a consent that finds no memory. */
void votes_add(struct votes *v, const struct chunk_id *id, uint64_t slots, uint64_t inode,
               struct vote vote)
{
    uint16_t form = vote.form;
    struct ballot *b = map_get_bytes(&v->ballots, slice_of(id, sizeof *id));
    if (!b && (has_used(v, 1) || (id->inode + id->index + v->turn) % v->turns != 0))
        return;
    if (!b) {
        b = xcalloc(1, sizeof *b);
        b->slots = slots;
        (void)map_put_bytes(&v->ballots, slice_of(id, sizeof *id), b);
    }
    if (b->slots != slots || (vote.weakens && consent_count(v) >= VOTES_CONSENTS_MAX))
        b->slots = 0;
    if (vote.weakens && b->slots != 0) {
        struct consent consent = {inode, b->consent, form};
        bytes_append(&v->consents, &consent, sizeof consent);
        b->consent = consent_count(v);
    }
    b->is_class_used |= vote.uses_class;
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

struct consent votes_consent(const struct votes *v, uint32_t number)
{
    struct consent consent;
    CHECK(number != 0 && number <= consent_count(v));
    memcpy(&consent, v->consents.data + (number - 1) * sizeof consent, sizeof consent);
    return consent;
}
