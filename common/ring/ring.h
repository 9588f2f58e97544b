/* The consistent-hash ring: where a shard looks for targets. Pure; any thread.
 *
 * Each target puts round(256 x weight) points on the ring, SHA-1("<uuid>:<i>") cut to 8 bytes;
 * shard i stands at SHA-1("shard:<i>"). From there its walk goes clockwise (Karger et al. 1997;
 * fixed shards as in Dynamo, SOSP 2007, 6.2). placement.h says which targets on the walk are
 * chosen. */
#ifndef CAIRN_RING_RING_H
#define CAIRN_RING_RING_H

#include <stdint.h>

#include "common/base/checksum.h"

enum { RING_WEIGHT_MEAN = 1000, RING_POINTS_PER_WEIGHT = 256 };

struct ring_target {
    uint32_t id;
    struct uuid uuid;
    const char *host; /* failure domain; borrowed until ring_create returns, like the next two */
    uint32_t weight;  /* RING_WEIGHT_MEAN = mean capacity; 0 takes nothing */
    const char *rack; /* within its zone; NULL: all without one stand in one rack */
    const char *zone; /* NULL: all without one stand in one zone */
};

struct ring;

/* Aborts when memory is exhausted. Targets may come in any order; the result is the same. */
struct ring *ring_create(const struct ring_target *targets, unsigned target_count);
void ring_destroy(struct ring *r);

/* The ring as the shards of this layout see it: for a cold one, m slots on a host are not near each
 * other, unless the table `is_wide`. It borrows from `r`, and the caller destroys it first. */
struct ring *ring_view(const struct ring *r, unsigned layout, bool is_wide);

/* Special results of the callback `pending` below. Any other is the number of slots that the target
 * is receiving. */
enum {
    RING_BUSY = UINT32_MAX - 1, /* may take it later */
    RING_CLOSED = UINT32_MAX,   /* down, failed, full */
};

/* Chooses a new target for one slot. Candidates are the next 8 on the shard's walk that are not
 * closed, and are as far from `taken` as possible: by host, then zone, then rack. The candidate
 * with the lowest pending(arg, id) wins. The plain successor would load the hottest of 1,000
 * targets with 12 times the mean. -ERR_BUSY if all targets at that distance are busy: a nearer
 * choice would stay near. -ERR_NO_ENTRY if there is no candidate. */
int ring_replacement(const struct ring *r, uint32_t shard, const uint32_t *taken,
                     unsigned taken_count, uint32_t (*pending)(const void *arg, uint32_t id),
                     const void *arg, uint32_t *ret_id);

/* The shard of a chunk: the top bits of SHA-1(inode, index). shard_count is a power of two. */
uint32_t ring_shard_of_chunk(uint64_t inode, uint32_t index, uint32_t shard_count);

#endif
