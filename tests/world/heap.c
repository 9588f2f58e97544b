/* LeakSanitizer cannot tell the processes of the world apart. So this file finds leaks as it does:
 * it marks all that the roots may point to (Boehm, Weiser 1988). */
#include "tests/world/heap.h"

#include "common/base/xalloc.h"
#include "tests/world/sanitizer.h"

enum { DESCRIBED_MAX = 3 };

void heap_init(struct heap *h)
{
    map_init(&h->blocks, 0);
    h->bytes = 0;
}

void heap_release(struct heap *h)
{
    MAP_EACH(entry, &h->blocks)
        free((void *)(uintptr_t)entry->key);
    map_release(&h->blocks);
}

void *heap_add(struct heap *h, void *block, size_t size)
{
    if (block) {
        (void)map_put(&h->blocks, (uintptr_t)block, (void *)(size + 1));
        h->bytes += size;
    }
    return block;
}

size_t heap_remove(struct heap *h, void *block)
{
    size_t value = block ? (size_t)map_remove(&h->blocks, (uintptr_t)block) : 0;
    size_t size = value > 0 ? value - 1 : 0;
    h->bytes -= size;
    return size;
}

/* ---- leaks ---- */

struct block {
    uintptr_t at;
    size_t size;
    bool is_reached;
    struct block *next; /* of those that are reached, and not yet scanned */
};

struct marking {
    struct block *blocks, *to_scan; /* sorted by address */
    size_t count;
};

static int by_address(const void *a, const void *b)
{
    const struct block *x = a, *y = b;
    return (x->at > y->at) - (x->at < y->at);
}

static int by_containing(const void *key, const void *item)
{
    uintptr_t at = *(const uintptr_t *)key;
    const struct block *b = item;
    return at < b->at ? -1 : at > b->at && at >= b->at + b->size;
}

static void reach(struct marking *m, uintptr_t at)
{
    struct block *b = bsearch(&at, m->blocks, m->count, sizeof *b, by_containing);
    if (!b || b->is_reached)
        return;
    b->is_reached = true;
    b->next = m->to_scan;
    m->to_scan = b;
}

UNSANITIZED static void scan(struct marking *m, const void *memory, size_t size)
{
    const uintptr_t *words = memory;
    for (size_t i = 0; i < size / sizeof *words; i++)
        if (words[i] >= m->blocks[0].at)
            reach(m, words[i]);
}

size_t heap_leaked_bytes(const struct heap *h, const struct slice *roots, unsigned root_count)
{
    struct marking m = {.blocks = xcalloc(h->blocks.count + 1, sizeof *m.blocks)};
    size_t leaked = 0, described = 0;
    MAP_EACH(entry, &h->blocks)
        m.blocks[m.count++] = (struct block){.at = entry->key, .size = (size_t)entry->value - 1};
    qsort(m.blocks, m.count, sizeof *m.blocks, by_address);
    for (unsigned i = 0; i < root_count; i++)
        scan(&m, roots[i].data, roots[i].size);
    for (const struct block *b; (b = m.to_scan) != NULL;) {
        m.to_scan = b->next;
        scan(&m, (const void *)b->at, b->size);
    }
    for (size_t i = 0; i < m.count; i++) {
        if (m.blocks[i].is_reached)
            continue;
        leaked += m.blocks[i].size;
        if (described++ < DESCRIBED_MAX)
            sanitizer_describe((void *)m.blocks[i].at);
    }
    free(m.blocks);
    return leaked;
}
