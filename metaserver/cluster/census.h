/* A cache that lets the leader skip the shards in which nothing happens. Pure; one thread at a
 * time.
 *
 * A shard is *stable* if all its slots are in sync on targets that are up, none has a mark, and
 * none moves. All others are *busy*. Stable shards are only counted, so the planner and `cairn
 * status` read just the busy ones. An update reads the shards that have changed, or all of them if
 * a target has joined, left or changed its state.
 *
 * One census follows one history of the table. Targets are named by their place in the table. */
#ifndef CAIRN_METASERVER_CLUSTER_CENSUS_H
#define CAIRN_METASERVER_CLUSTER_CENSUS_H

#include "common/ring/shard_table.h"

struct census;

struct census *census_create(void);
void census_destroy(struct census *c); /* NULL is allowed */
/* Call it before the other functions, if the table may have changed. */
void census_update(struct census *c, const struct shard_table *table);

/* Both are 0 for a table that is not formed. */
uint32_t census_stable_shards(const struct census *c, unsigned layout);
uint32_t census_stable_slots(const struct census *c, unsigned layout, unsigned place);

/* The first busy shard from `from` on; UINT32_MAX = none. */
uint32_t census_next_busy(const struct census *c, unsigned layout, uint32_t from);
#define CENSUS_EACH_BUSY(n, c, layout) \
    for (uint32_t n = 0; (n = census_next_busy(c, layout, n)) != UINT32_MAX; n++)
/* The table must be formed, as for the next. */
bool census_is_busy(const struct census *c, unsigned layout, uint32_t shard);
/* True if the shard is stable, and has a slot on a target for which `is_wanted` is set. */
bool census_has_any(const struct census *c, unsigned layout, uint32_t shard, const bool *is_wanted);

#endif
