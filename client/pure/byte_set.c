/* A set of byte offsets. */
#include "client/pure/byte_set.h"

#include <stdlib.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static void append(struct byte_set *set, struct byte_range range)
{
    set->ranges = xrealloc(set->ranges, (set->count + 1) * sizeof *set->ranges);
    set->ranges[set->count++] = range;
}

void byte_set_add(struct byte_set *set, struct byte_range range)
{
    for (unsigned i = set->count; i-- > 0;) {
        struct byte_range old = set->ranges[i];
        if (old.first > range.last + 1 || range.first > old.last + 1)
            continue;
        range.first = old.first < range.first ? old.first : range.first;
        range.last = old.last > range.last ? old.last : range.last;
        set->ranges[i] = set->ranges[--set->count];
    }
    append(set, range);
}

void byte_set_remove(struct byte_set *set, struct byte_range range)
{
    for (unsigned i = set->count; i-- > 0;) {
        struct byte_range old = set->ranges[i];
        if (old.first > range.last || range.first > old.last)
            continue;
        set->ranges[i] = set->ranges[--set->count];
        if (old.first < range.first)
            append(set, (struct byte_range){old.first, range.first - 1});
        if (old.last > range.last)
            append(set, (struct byte_range){range.last + 1, old.last});
    }
}

bool byte_set_is_within(const struct byte_set *set, struct byte_range range)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->ranges[i].first < range.first || set->ranges[i].last > range.last)
            return false;
    return true;
}

void byte_set_release(struct byte_set *set)
{
    free(set->ranges);
    *set = (struct byte_set){0};
}
