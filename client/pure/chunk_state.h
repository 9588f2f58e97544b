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
    bool unsynced;     /* written since its last sync */
    uint64_t unsynced_epoch;      /* unsynced: the shard's epoch of the oldest such write */
    uint8_t unsynced_layout;      /* and whose table that epoch is of */
    struct chunk_version written; /* the highest of this client's acknowledged writes */
    bool is_forgotten;   /* unsynced: a power cut has taken such a write. This outlasts the table */
    uint32_t blocks;     /* that have data, as its server said last */
    bool blocks_new;     /* the metadata does not know: until a commit succeeds */
    bool reserved_new;   /* it was made by a reservation that has not ended */
    bool is_growing;     /* unsynced writes have made it longer, and no commit has said so */
    uint32_t grown_from; /* is_growing: its length before them */
    uint64_t grown_epoch; /* and the shard's epoch of the first */
    /* The same three for what a commit must report as unsynced (client/file/sync/unflushed.c). They
     * last until a sync or the commit has succeeded. */
    bool is_unflushed;
    uint32_t unflushed_from;
    uint64_t unflushed_epoch;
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

/* Finds or adds it. The pointer is valid until chunk_states_close or chunk_states_release. */
struct chunk_state *chunk_state_get(struct chunk_states *states, uint32_t index);
/* A change awaits a sync. It took effect in that epoch of the chunk's shard, in the table of so
 * many copies. */
void chunk_state_unsynced(struct chunk_state *state, uint8_t layout, uint64_t epoch);
/* The file is closed. Keeps only what a later sync needs: another mount may change all else. */
void chunk_states_close(struct chunk_states *states);
void chunk_states_release(struct chunk_states *states);
/* Ends the process if the order is broken, or if closed states have more than a sync needs. */
void chunk_states_assert(const struct chunk_states *states, bool is_closed);

#endif
