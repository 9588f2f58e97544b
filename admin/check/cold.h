/* Compares cold chunks with what the members of their shards hold. One thread. */
#ifndef CAIRN_ADMIN_CHECK_COLD_H
#define CAIRN_ADMIN_CHECK_COLD_H

#include "common/base/map.h"
#include "admin/check/disks.h"

struct chunk_report;

/* Maps the id of each cold chunk of this shard number to 1 + the bytes that it surely has: its
 * length if it has k parts without a flaw, as the disks' indexes tell, and else none. Errors are
 * those of disks_ask. */
int cold_measure_shard(struct disks *d, uint32_t shard, struct map *good_ends);
/* These plan its first requests (disks_plan). The second needs the answers to the first. */
void cold_plan_rows(struct disks *d, uint32_t shard);
void cold_plan_parts(struct disks *d, uint32_t shard);

/* Fills in the report of a cold chunk: each part, and as its one copy what a reader gets. With
 * fewer than k flawless parts a member reads all of it. Errors are those of disks_ask. */
int cold_examine(struct disks *d, struct chunk_report *c);

#endif
