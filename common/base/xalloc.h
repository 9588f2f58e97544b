/* Allocations that cannot fail: the process ends when memory is exhausted.
 *
 * Each does what the C function without the x does. The caller owns the result and calls free().
 * Compare a size that comes from the network or a disk with its limit first. Any thread. */
#ifndef CAIRN_BASE_XALLOC_H
#define CAIRN_BASE_XALLOC_H

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

static inline void *xmalloc(size_t size)
{
    void *memory = malloc(size);
    CHECK(memory != NULL);
    return memory;
}

static inline void *xcalloc(size_t count, size_t size)
{
    void *memory = calloc(count, size);
    CHECK(memory != NULL);
    return memory;
}

static inline void *xrealloc(void *take_old, size_t size)
{
    void *memory = realloc(take_old, size);
    CHECK(memory != NULL);
    return memory;
}

static inline char *xstrdup(const char *text)
{
    char *copy = strdup(text);
    CHECK(copy != NULL);
    return copy;
}

static inline char *xstrndup(const char *text, size_t size)
{
    char *copy = strndup(text, size);
    CHECK(copy != NULL);
    return copy;
}

#endif
