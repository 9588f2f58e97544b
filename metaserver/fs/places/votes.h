/* The votes of one pass of the reconciler on shared chunks (docs/internals/cold.md, "The
 * reconciler"). Each file that has the chunk votes for the form that it wants. Pure; one
 * thread. */
#ifndef CAIRN_METASERVER_FS_PLACES_VOTES_H
#define CAIRN_METASERVER_FS_PLACES_VOTES_H

#include "common/base/bytes.h"
#include "common/base/chunk.h"
#include "common/base/map.h"

/* 100 bytes each. If there are more chunks, the passes take turns among them. */
enum { VOTES_CHUNKS_MAX = 1 << 19 };
/* The same for consents, of 16 bytes each. */
enum { VOTES_CONSENTS_MAX = 1 << 21 };

/* A vote for a less durable form. It names its file, so that a job can ask that file again. */
struct consent {
    uint64_t inode;
    uint32_t next; /* of the same ballot, for votes_consent; 0 = none */
    uint16_t form;
};

struct votes {
    struct map ballots;    /* by chunk id */
    struct bytes consents; /* an array */
    uint32_t turns, turn;  /* it counts one chunk in `turns` */
};

/* A layout, warm or cold, and its compression, as one number. 0 abstains. */
static inline uint16_t vote_for(uint8_t layout, bool compresses)
{
    return (uint16_t)(layout | compresses << 8);
}
enum { VOTE_VETO = UINT16_MAX, VOTE_FORMS_MAX = 3 }; /* further forms count as a veto */

/* What one file says about a chunk. */
struct vote {
    uint16_t form;
    bool weakens;    /* that form is less durable than the present one */
    bool uses_class; /* the file has a name, and its replicas belong in the chunk's present class */
};

struct ballot {
    uint64_t slots; /* that had the chunk at each vote; 0 = no result */
    uint64_t cast, abstained;
    uint32_t consent; /* the first, for votes_consent; 0 = none */
    bool has_veto;
    bool is_class_used;             /* by any voter */
    uint16_t forms[VOTE_FORMS_MAX]; /* that have got a vote; 0 = unused */
};

/* `before` is the last complete pass, or NULL. */
void votes_init(struct votes *v, uint64_t seed, const struct votes *before);
void votes_release(struct votes *v); /* leaves it empty and usable */
/* `slots` is the number of files that have the chunk now. If it changes, there is no result. */
void votes_add(struct votes *v, const struct chunk_id *id, uint64_t slots, uint64_t inode,
               struct vote vote);
struct ballot votes_count(const struct votes *v, const struct chunk_id *id);
/* `number` is from a ballot or a consent, and not 0. */
struct consent votes_consent(const struct votes *v, uint32_t number);

#endif
