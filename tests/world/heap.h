/* The blocks that one process has allocated. The world frees them when the process ends. */
#ifndef CAIRN_TESTS_WORLD_HEAP_H
#define CAIRN_TESTS_WORLD_HEAP_H

#include "common/base/map.h"

struct heap {
    struct map blocks; /* address -> size + 1 */
    size_t bytes;
};

void heap_init(struct heap *h);
/* Frees all blocks. */
void heap_release(struct heap *h);
/* Notes a block from malloc, and returns it. NULL is allowed. */
void *heap_add(struct heap *h, void *block, size_t size);
/* Forgets a block, and returns its size. One that a library has allocated is unknown: 0. */
size_t heap_remove(struct heap *h, void *block);
/* Returns the bytes of the blocks that no pointer in the roots leads to, directly or through other
 * blocks. With AddressSanitizer it prints where the first of them were allocated. */
size_t heap_leaked_bytes(const struct heap *h, const struct slice *roots, unsigned root_count);

#endif
