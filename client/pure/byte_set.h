/* A set of byte offsets: those that one owner has locked in a file. Pure; one thread. Ranges are
 * inclusive, and end at LOCK_END at most. A zeroed struct is empty. The leader bounds the number of
 * ranges, because it bounds an owner's locks. */
#ifndef CAIRN_CLIENT_PURE_BYTE_SET_H
#define CAIRN_CLIENT_PURE_BYTE_SET_H

#include <stdint.h>

struct byte_range {
    uint64_t first, last;
};

struct byte_set {
    struct byte_range *ranges; /* in no order; no two overlap or touch */
    unsigned count;
};

void byte_set_add(struct byte_set *set, struct byte_range range);
void byte_set_remove(struct byte_set *set, struct byte_range range);
/* True if the set has no byte outside of `range`. */
bool byte_set_is_within(const struct byte_set *set, struct byte_range range);
void byte_set_release(struct byte_set *set);

#endif
