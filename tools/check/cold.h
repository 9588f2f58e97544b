/* Compares cold chunks with what the members of their shards hold. One thread. */
#ifndef CAIRN_TOOLS_CHECK_COLD_H
#define CAIRN_TOOLS_CHECK_COLD_H

#include "common/base/map.h"
#include "tools/check/disks.h"

struct chunk_report;

/* Adds to `sound`, by their ids, the cold chunks of this shard number that have k parts without a
 * flaw, as the disks' indexes tell. Errors are those of disks_ask. */
int cold_find_sound(struct disks *d, uint32_t shard, struct map *sound);

/* Fills in the report of a cold chunk: each part, and as its one copy what a reader gets. With
 * fewer than k flawless parts a member reads all of it. Errors are those of disks_ask. */
int cold_examine(struct disks *d, struct chunk_report *c);

#endif
