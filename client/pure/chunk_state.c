/* The unfinished work on the chunks of one file, as a sorted array of pointers. */
#include "client/pure/chunk_state.h"

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static void set_capacity(struct chunk_states *states, uint32_t capacity)
{
    states->items = xrealloc(states->items, capacity * sizeof(struct chunk_state *));
    states->capacity = capacity;
}

struct chunk_state *chunk_state_get(struct chunk_states *states, uint32_t index)
{
    uint32_t low = 0, high = states->count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (states->items[middle]->index == index)
            return states->items[middle];
        if (states->items[middle]->index < index)
            low = middle + 1;
        else
            high = middle;
    }
    if (states->count == states->capacity)
        set_capacity(states, states->capacity != 0 ? 2 * states->capacity : 1);
    struct chunk_state **at = states->items + low;
    memmove(at + 1, at, (states->count - low) * sizeof(struct chunk_state *));
    states->count++;
    *at = xcalloc(1, sizeof **at);
    (*at)->index = index;
    return *at;
}

void chunk_state_unsynced(struct chunk_state *state, uint64_t epoch)
{
    if (state->unsynced_epoch == 0 || epoch < state->unsynced_epoch)
        state->unsynced_epoch = epoch;
}

void chunk_state_grows(struct chunk_state *state, uint32_t length)
{
    if (!state->has_grown)
        state->synced_length = length;
    state->has_grown = true;
}

void chunk_state_synced(struct chunk_state *state, uint32_t synced, uint32_t length)
{
    if (!state->has_grown || synced < state->synced_length)
        return;
    state->synced_length = synced;
    state->has_grown = length > synced;
}

bool chunk_state_is_forgotten(const struct chunk_state *state, uint64_t forgot_epoch)
{
    return (state->unsynced_epoch != 0 && state->unsynced_epoch < forgot_epoch) ||
           (state->syncing_epoch != 0 && state->syncing_epoch < forgot_epoch);
}

void chunk_state_reset(struct chunk_state *state)
{
    *state = (struct chunk_state){.index = state->index,
                                  .generation = state->generation,
                                  .flying = state->flying,
                                  .creating = state->creating};
}

static bool is_finished(const struct chunk_state *state)
{
    return state->flying == 0 && state->unsynced_epoch == 0 && state->syncing_epoch == 0 &&
           !state->made && !state->blocks_new && !state->has_grown;
}

void chunk_states_tidy(struct chunk_states *states)
{
    uint32_t count = 0;
    CHUNK_STATES_EACH(state, states) {
        if (is_finished(state))
            free(state);
        else
            states->items[count++] = state;
    }
    states->count = count;
}

void chunk_states_release(struct chunk_states *states)
{
    CHUNK_STATES_EACH(state, states)
        free(state);
    free(states->items);
    *states = (struct chunk_states){0};
}
