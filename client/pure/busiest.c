/* Which key has had the most weight lately. */
#include "client/pure/busiest.h"

#include "common/base/banned.h"

void busiest_add(struct busiest *b, uint64_t key, uint64_t weight)
{
    struct busiest_slot *slot = &b->slots[0];
    for (unsigned i = 1; i < BUSIEST_SLOTS && slot->key != key; i++)
        if (b->slots[i].key == key || b->slots[i].most < slot->most)
            slot = &b->slots[i];
    if (slot->key != key) /* it takes the lightest slot, and may have had as much as that before */
        *slot = (struct busiest_slot){.key = key, .most = slot->most};
    slot->most += weight;
    slot->least += weight;
}

void busiest_fade(struct busiest *b, uint64_t halvings)
{
    for (unsigned i = 0; i < BUSIEST_SLOTS; i++) {
        b->slots[i].most = halvings < 64 ? b->slots[i].most >> halvings : 0;
        b->slots[i].least = halvings < 64 ? b->slots[i].least >> halvings : 0;
    }
}

bool busiest_find(const struct busiest *b, uint64_t *ret_key)
{
    const struct busiest_slot *best = &b->slots[0];
    for (unsigned i = 1; i < BUSIEST_SLOTS; i++)
        if (b->slots[i].least > best->least)
            best = &b->slots[i];
    if (best->least > 0)
        *ret_key = best->key;
    return best->least > 0;
}
