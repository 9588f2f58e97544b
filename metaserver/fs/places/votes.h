/* The votes of one pass of the reconciler on shared chunks (docs/internals/cold.md, "The
 * reconciler"). Each file that has the chunk votes for the form that it wants. Pure; one
 * thread. */
#ifndef CAIRN_METASERVER_FS_PLACES_VOTES_H
#define CAIRN_METASERVER_FS_PLACES_VOTES_H

#include "common/base/chunk.h"
#include "common/base/map.h"

/* 100 bytes each. If there are more chunks, the passes take turns among them. */
enum { VOTES_CHUNKS_MAX = 1 << 19 };

struct votes {
    struct map ballots;   /* by chunk id */
    uint32_t turns, turn; /* it counts one chunk in `turns` */
};

/* A layout, warm or cold, and its compression, as one number. 0 abstains. */
static inline uint16_t vote_for(uint8_t layout, bool compresses)
{
    return (uint16_t)(layout | compresses << 8);
}
enum { VOTE_VETO = UINT16_MAX, VOTE_FORMS_MAX = 3 }; /* further forms count as a veto */

struct ballot {
    uint64_t slots; /* that had the chunk at each vote; 0 = no result */
    uint64_t cast, abstained;
    bool has_veto;
    uint16_t forms[VOTE_FORMS_MAX]; /* that have got a vote; 0 = unused */
};

/* `before` is the last complete pass, or NULL. */
void votes_init(struct votes *v, uint64_t seed, const struct votes *before);
void votes_release(struct votes *v); /* leaves it empty and usable */
/* `slots` is the number of files that have the chunk now. If it changes, there is no result. */
void votes_add(struct votes *v, const struct chunk_id *id, uint64_t slots, uint16_t form);
struct ballot votes_count(const struct votes *v, const struct chunk_id *id);

#endif
