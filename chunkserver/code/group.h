/* The stored form of a *part*, which is one of the k + m fragments of an erasure-coded chunk
 * (docs/reference/disk-formats.md, "A part"). Pure; any thread.
 *
 * A part begins with a *head*, which holds the CRCs of the chunk. The rest is stored in *groups* of
 * GROUP_BLOCKS blocks; the last group may be shorter. A group is either *plain* or *packed*. A
 * packed group has a zlib stream in its first blocks, and holes after that. So each group keeps its
 * offset in the file, and no index is needed.
 *
 * The CRCs tell the two forms apart. A packed group begins with data and ends in a hole. A plain
 * group ends in a hole only if all its blocks are holes. */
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
    bool *good;     /* for each block: its contents are valid */
};

/* Sets `good` by the CRCs, and clears the holes. Returns the number of bad blocks. */
uint32_t blocks_verify(const struct part_blocks *b);
/* Computes the CRCs. A good block of zeros becomes a hole. A block that is not `good` is zeroed and
 * gets a wrong CRC, so that each reader sees that it is bad. */
void blocks_checksum(const struct part_blocks *b);

enum group_form { GROUP_PLAIN, GROUP_PACKED, GROUP_UNKNOWN /* its last CRC is lost */ };
enum group_form group_form_of(const uint32_t *crcs, uint32_t count);

/* Turns one group into its stored form, in place, and sets the CRCs. With `compresses` the group is
 * packed if all its blocks are good, and packing saves at least one block. */
void group_pack(const struct part_blocks *group, bool compresses);
/* Decompresses a packed group in place, and sets `good` and the CRCs. Afterwards either all blocks
 * are good, or none is. */
void group_unpack(const struct part_blocks *group);

#endif
