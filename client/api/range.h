/* A range of bytes in a file. */
#ifndef CAIRN_CLIENT_API_RANGE_H
#define CAIRN_CLIENT_API_RANGE_H

#include <stdint.h>

struct deleg_range {
    uint64_t from, end; /* `end` is exclusive */
};

/* The bytes that a push of `size` (more than 0) names. The kernel locks the page of the first byte,
 * and leaves it unread in the page cache. That page splits a later read-ahead, so it is the last
 * whole page, not the one with the end (docs/internals/coherence.md, "When another mount truncates
 * a file"). */
static inline struct deleg_range range_of_size_push(uint64_t size, uint64_t page_size)
{
    return (struct deleg_range){size < page_size ? 0 : size / page_size * page_size - 1, size};
}

#endif
