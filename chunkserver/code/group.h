/* How a part lies in its file (docs/reference/disk-formats.md, "A part"). Pure; any thread.
 *
 * Behind its head, a part is stored in *groups* of GROUP_BLOCKS blocks; the last may be shorter.
 * A *packed* group has a zlib stream in its first blocks, and then holes. A plain one never ends in
 * a hole, unless it has nothing else. So each group keeps its place, and needs no directory. */
#ifndef CAIRN_CHUNKSERVER_CODE_GROUP_H
#define CAIRN_CHUNKSERVER_CODE_GROUP_H

#include "common/base/chunk.h"

enum { GROUP_BLOCKS = 64 };

/* Consecutive blocks of a part's file. The caller owns the arrays. */
struct part_blocks {
    struct chunk_id id; /* of the part */
    uint32_t first, count;
    uint8_t *data;
    uint32_t *crcs; /* 0 = a hole */
    bool *good;
};

/* Sets `good` by the CRCs, and clears the holes. Returns the number of bad blocks. */
uint32_t blocks_verify(const struct part_blocks *b);
/* Sets the CRCs by `good`. Zeros become a hole. A bad block is cleared, and gets a wrong CRC. */
void blocks_seal(const struct part_blocks *b);

enum group_form { GROUP_PLAIN, GROUP_PACKED, GROUP_UNKNOWN /* its last CRC is lost */ };
enum group_form group_form_of(const uint32_t *crcs, uint32_t count);

/* Turns one group into its stored form, in place, and sets the CRCs. With `compresses` it is packed
 * if all blocks are good, and that saves one. */
void group_pack(const struct part_blocks *group, bool compresses);
/* The reverse, for a packed group as it was read. Afterwards all blocks are good, or none. */
void group_unpack(const struct part_blocks *group);

#endif
