/* What this client has done to the chunks of one file and has not finished: it is not committed, or
 * not stable yet. This is no part of the chunk map. The leader's replies replace that map, and a
 * chunk has a state before it exists and after the map was dropped.
 *
 * Pure. One thread. No function fails. */
#ifndef CAIRN_CLIENT_PURE_CHUNK_STATE_H
#define CAIRN_CLIENT_PURE_CHUNK_STATE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/chunk.h"

struct chunk_state {
    uint32_t index, generation;
    unsigned flying;   /* write requests under way */
    unsigned creating; /* those that carry CREATE */
    bool made;         /* it exists, the metadata does not know yet: until a commit succeeds */
    /* The shard's epoch at the oldest write that no sync has begun to cover, and at the oldest that
     * the sync under way covers. 0 = there is none. */
    uint64_t unsynced_epoch, syncing_epoch;
    struct chunk_version written; /* the highest of this client's acknowledged writes */
    uint32_t blocks;              /* that have data, as its server said last */
    bool blocks_new;              /* the metadata does not know: until a commit succeeds */
    bool reserved_new;            /* it was made by a reservation that has not ended */
    bool has_grown;               /* beyond synced_length, which is all that a commit may name */
    bool is_unkept;               /* no buffer has the unsynced bytes (previous_release.h) */
    uint32_t synced_length;
};

/* Owns its states: at most one for each chunk, sorted by index. All zero is empty. */
struct chunk_states {
    struct chunk_state **items;
    uint32_t count, capacity;
};

/* The body must not add a state. The outer `for` only declares the position, so `break` works. */
#define CHUNK_STATES_EACH(state, states)                                            \
    for (uint32_t state##_at = 0, state##_once = 1; state##_once; state##_once = 0) \
        for (struct chunk_state * state;                                            \
             state##_at < (states)->count && ((state) = (states)->items[state##_at++], true);)

/* Finds or adds it. The pointer is valid until chunk_states_tidy or chunk_states_release. */
struct chunk_state *chunk_state_get(struct chunk_states *states, uint32_t index);
/* A change awaits a sync. It took effect in that epoch of the chunk's shard. */
void chunk_state_unsynced(struct chunk_state *state, uint64_t epoch);
/* A write makes the chunk longer than `length`. */
void chunk_state_grows(struct chunk_state *state, uint32_t length);
/* The first `synced` bytes of a chunk with this `length` are on the disks. */
void chunk_state_synced(struct chunk_state *state, uint32_t synced, uint32_t length);
/* True if a power cut may have taken a change: its shard has forgotten the epochs below this. */
bool chunk_state_is_forgotten(const struct chunk_state *state, uint64_t forgot_epoch);
/* Forgets all but the requests in flight. */
void chunk_state_reset(struct chunk_state *state);
/* Frees the states that have nothing unfinished. */
void chunk_states_tidy(struct chunk_states *states);
void chunk_states_release(struct chunk_states *states);

#endif
