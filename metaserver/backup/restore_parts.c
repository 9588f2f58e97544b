/* Folds the parts that the disks have into the chunks that they were (docs/internals/cold.md,
 * "Restore"). The rest of a restore then judges a cold chunk as it would its replicas.
 *
 * The parts of one chunk with the same code and version form a *stripe*. Failed tries and changes
 * of the code may have left several stripes of a chunk, and only the best one counts. */
#include <stdlib.h>

#include "metaserver/backup/restore_parts.h"

static int by_chunk_and_stripe(const void *left, const void *right)
{
    const struct found_part *a = left, *b = right;
    int order = chunk_id_compare(&a->chunk, &b->chunk);
    if (order != 0 || a->cold.layout != b->cold.layout)
        return order != 0 ? order : a->cold.layout - b->cold.layout;
    struct chunk_version x = cold_version(&a->cold), y = cold_version(&b->cold);
    return chunk_version_compare(&x, &y);
}

void parts_sort(struct found_part *parts, size_t count)
{
    if (count > 0)
        qsort(parts, count, sizeof *parts, by_chunk_and_stripe);
}

/* A stripe with k flawless parts is best. Then come the newer bytes, and then the fewer missing
 * parts. */
static bool is_better(const struct folded *a, const struct folded *b)
{
    if (a->is_whole != b->is_whole)
        return a->is_whole;
    return a->cold.seq != b->cold.seq ? a->cold.seq > b->cold.seq : a->missing < b->missing;
}

size_t parts_fold(const struct found_part *parts, size_t count, const struct cold *known,
                  struct folded *ret, unsigned *ret_known_count)
{
    size_t at = 0;
    *ret_known_count = 0;
    while (at < count && chunk_id_equal(&parts[at].chunk, &parts->chunk)) {
        const struct found_part *first = &parts[at];
        /* One bit for each part, because several disks may have the same one. */
        unsigned found = 0, flawless = 0;
        for (; at < count && by_chunk_and_stripe(first, &parts[at]) == 0; at++) {
            found |= 1u << parts[at].number;
            flawless |= parts[at].is_flawed ? 0 : 1u << parts[at].number;
        }
        struct folded one = {
            .cold = first->cold,
            .is_whole = __builtin_popcount(flawless) >= layout_needed(first->cold.layout),
            .missing = layout_copies(first->cold.layout) - __builtin_popcount(found)};
        bool is_known = cold_equal(&one.cold, known);
        if (is_known)
            *ret_known_count = (unsigned)__builtin_popcount(found);
        if (first == parts || (is_known ? !is_better(ret, &one) : is_better(&one, ret)))
            *ret = one;
    }
    return at;
}
