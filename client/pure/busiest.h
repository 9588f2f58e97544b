/* Which of any number of keys has had the most weight lately, in constant space. Pure. One thread.
 *
 * This is the Space-Saving algorithm of Metwally, Agrawal and El Abbadi. A key with more than
 * 1/BUSIEST_SLOTS of all weight always has a slot. Zero the struct to begin. */
#ifndef CAIRN_CLIENT_PURE_BUSIEST_H
#define CAIRN_CLIENT_PURE_BUSIEST_H

#include <stdint.h>

enum { BUSIEST_SLOTS = 8 };

struct busiest {
    struct busiest_slot {
        uint64_t key;
        uint64_t most, least; /* the bounds of the key's weight */
    } slots[BUSIEST_SLOTS];
};

void busiest_add(struct busiest *b, uint64_t key, uint64_t weight);
/* Halves all weights so many times. */
void busiest_fade(struct busiest *b, uint64_t halvings);
/* The key with the most weight that is certain. False if no key has any. */
bool busiest_find(const struct busiest *b, uint64_t *ret_key);

#endif
