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

/* Keeps the epoch of the oldest unsynced change. Epochs of different layouts cannot be compared, so
 * a new layout starts afresh. `is_forgotten` lasts only until a sync has cleared `unsynced`. */
void chunk_state_unsynced(struct chunk_state *state, uint8_t layout, uint64_t epoch)
{
    if (!state->unsynced || layout != state->unsynced_layout || epoch < state->unsynced_epoch)
        state->unsynced_epoch = epoch;
    state->unsynced_layout = layout;
    state->is_forgotten = state->unsynced && state->is_forgotten;
    state->unsynced = true;
}

void chunk_states_close(struct chunk_states *states)
{
    uint32_t count = 0;
    CHUNK_STATES_EACH(state, states) {
        if (!state->unsynced) {
            free(state);
            continue;
        }
        struct chunk_state rest = {.index = state->index};
        chunk_state_unsynced(&rest, state->unsynced_layout, state->unsynced_epoch);
        rest.is_forgotten = state->is_forgotten;
        *state = rest;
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

void chunk_states_assert(const struct chunk_states *states, bool is_closed)
{
    CHECK(states->count <= states->capacity);
    for (uint32_t i = 0; i < states->count; i++) {
        const struct chunk_state *state = states->items[i];
        CHECK(i == 0 || states->items[i - 1]->index < state->index);
        CHECK(!is_closed || (state->unsynced && !state->made && !state->blocks_new &&
                             !state->is_growing && state->flying == 0 && state->creating == 0));
    }
}
