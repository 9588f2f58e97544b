/* The holders of each inode's leases (keepers.h). A value of the map is one keeper with the lowest
 * bit set, or the address of a list of several.
 *
 * Removal is lazy. A keeper is *forgotten* when it leaves the map `living`. Its entries are then
 * *dead*: lookups skip them, and keepers_note and keepers_clean remove them when they meet them. */
#include "metaserver/leases/keepers.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct several {
    unsigned count, capacity;
    uint32_t keepers[];
};

enum { SEVERAL_MIN = 4 };

static bool is_one(const void *value)
{
    return ((uintptr_t)value & 1) != 0;
}

static uint32_t one_of(const void *value)
{
    return (uint32_t)((uintptr_t)value >> 1);
}

static void *pack(uint32_t keeper)
{
    return (void *)((uintptr_t)keeper << 1 | 1);
}

void keepers_init(struct keepers *k, uint64_t seed)
{
    *k = (struct keepers){.count = 0};
    map_init(&k->inodes, seed);
    map_init(&k->living, seed);
}

void keepers_release(struct keepers *k)
{
    MAP_EACH(e, &k->inodes)
        if (!is_one(e->value))
            free(e->value);
    map_release(&k->inodes);
    map_release(&k->living);
    k->count = k->dead = 0;
}

void keepers_add(struct keepers *k, uint32_t keeper, void *object)
{
    CHECK(keeper != 0 && map_put(&k->living, keeper, object) == NULL);
}

void keepers_forget(struct keepers *k, uint32_t keeper, uint64_t count)
{
    (void)map_remove(&k->living, keeper);
    k->dead += count;
}

static void count_less(struct keepers *k, unsigned removed, bool is_dead)
{
    k->count -= removed;
    if (is_dead)
        k->dead -= removed < k->dead ? removed : k->dead;
}

/* Removes forgotten keepers from the list. */
static void sift(struct keepers *k, struct several *s)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < s->count; i++)
        if (map_get(&k->living, s->keepers[i]))
            s->keepers[kept++] = s->keepers[i];
    count_less(k, s->count - kept, true);
    s->count = kept;
}

static struct several *grow(struct several *s, unsigned capacity)
{
    struct several *larger = xrealloc(s, sizeof *s + capacity * sizeof s->keepers[0]);
    larger->capacity = capacity;
    return larger;
}

static bool has(const struct several *s, uint32_t keeper)
{
    for (unsigned i = 0; i < s->count; i++)
        if (s->keepers[i] == keeper)
            return true;
    return false;
}

/* A full list first drops its dead entries. It doubles if it is still more than half full. */
static bool note_in(struct keepers *k, uint64_t inode, struct several *s, uint32_t keeper)
{
    if (has(s, keeper))
        return false;
    bool is_full = s->count == s->capacity;
    if (is_full)
        sift(k, s);
    if (is_full && s->count > s->capacity / 2) {
        s = grow(s, s->capacity * 2);
        (void)map_put(&k->inodes, inode, s);
    }
    s->keepers[s->count++] = keeper;
    k->count++;
    return true;
}

bool keepers_note(struct keepers *k, uint64_t inode, uint32_t keeper)
{
    void *value = map_get(&k->inodes, inode);
    if (value && !is_one(value))
        return note_in(k, inode, value, keeper);
    if (value && one_of(value) == keeper)
        return false;
    if (value && map_get(&k->living, one_of(value))) {
        struct several *s = grow(NULL, SEVERAL_MIN);
        s->count = 2;
        s->keepers[0] = one_of(value);
        s->keepers[1] = keeper;
        (void)map_put(&k->inodes, inode, s);
        k->count++;
        return true;
    }
    (void)map_put(&k->inodes, inode, pack(keeper));
    if (value)
        count_less(k, 1, true);
    k->count++;
    return true;
}

bool keepers_drop(struct keepers *k, uint64_t inode, uint32_t keeper)
{
    void *value = map_get(&k->inodes, inode);
    if (!value || (is_one(value) && one_of(value) != keeper))
        return false;
    if (is_one(value)) {
        (void)map_remove(&k->inodes, inode);
        count_less(k, 1, false);
        return true;
    }
    struct several *s = value;
    for (unsigned i = 0; i < s->count; i++) {
        if (s->keepers[i] != keeper)
            continue;
        s->keepers[i] = s->keepers[--s->count];
        count_less(k, 1, false);
        if (s->count == 0) {
            (void)map_remove(&k->inodes, inode);
            free(s);
        }
        return true;
    }
    return false;
}

void *keepers_next(struct keepers *k, uint64_t inode, uint32_t own, unsigned *place)
{
    const void *value = map_get(&k->inodes, inode);
    if (!value)
        return NULL;
    if (is_one(value))
        return (*place)++ == 0 && one_of(value) != own ? map_get(&k->living, one_of(value)) : NULL;
    const struct several *s = value;
    while (*place < s->count) {
        uint32_t keeper = s->keepers[(*place)++];
        void *object = keeper != own ? map_get(&k->living, keeper) : NULL;
        if (object)
            return object;
    }
    return NULL;
}

/* Removes forgotten keepers from a map value. True if none is left; a list is then freed. */
static bool clean_one(struct keepers *k, void *value)
{
    if (!is_one(value)) {
        struct several *s = value;
        sift(k, s);
        if (s->count > 0)
            return false;
        free(s);
        return true;
    }
    if (map_get(&k->living, one_of(value)))
        return false;
    count_less(k, 1, true);
    return true;
}

/* The map may have grown since the last call: then some places are seen twice, others in the next
 * round. */
void keepers_clean(struct keepers *k, unsigned places)
{
    for (unsigned i = 0; i < places && k->dead > 0; i++) {
        struct map_entry *e = map_next(&k->inodes, &k->cursor);
        if (!e) {
            k->cursor = 0;
            return;
        }
        if (clean_one(k, e->value))
            (void)map_remove(&k->inodes, e->key);
    }
}
