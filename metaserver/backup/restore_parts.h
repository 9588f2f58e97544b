/* The parts that a restore finds on the disks, and the chunks that they stand for. Pure. */
#ifndef CAIRN_METASERVER_BACKUP_RESTORE_PARTS_H
#define CAIRN_METASERVER_BACKUP_RESTORE_PARTS_H

#include "common/base/stripe.h"

struct found_part {
    struct chunk_id chunk;
    struct cold cold;
    uint8_t number;
    bool is_flawed; /* it has lost blocks, or may have */
};

/* The best stripe of a chunk. Tries that failed may have left parts of others. */
struct folded {
    struct cold cold;
    bool is_whole; /* k flawless parts are there */
    int missing;
};

void parts_sort(struct found_part *parts, size_t count);
/* Folds the first chunk of a sorted list that is not empty. Returns the number of its parts.
 * `known` is the chunk as the backup has it. Its stripe wins a tie, and *ret_known_count is the
 * number of its parts. */
size_t parts_fold(const struct found_part *parts, size_t count, const struct cold *known,
                  struct folded *ret, unsigned *ret_known_count);

#endif
