/* Measures the fault tolerance of shards and tables (common/base/tolerance.h). Nothing else counts
 * what data survives. Pure; one thread at a time.
 *
 * The planner may put m parts of a stripe on one server, so that unequal servers can all be filled.
 * Such a table survives one server. A *wide* table has its parts on as many servers as possible. */
#ifndef CAIRN_METASERVER_CLUSTER_TOLERANCES_H
#define CAIRN_METASERVER_CLUSTER_TOLERANCES_H

#include "common/base/tolerance.h"
#include "common/ring/shard_table.h"

/* ---- some disks of a cluster ---- */

/* The failure domains of all targets, and which of the targets count for a plan. */
struct domains;

/* `counts` has the order of the table's targets; NULL = all that stay and have not failed, up or
 * down. The result borrows the table, and is valid until one of its targets changes. */
struct domains *domains_create(const struct shard_table *table, const bool *counts);
void domains_destroy(struct domains *d); /* NULL is allowed */
/* How many domains of this kind have a target that counts. CLASS_COUNT: of any class. */
unsigned domains_count(const struct domains *d, unsigned disk_class, enum domain_kind kind);

/* The measure itself: of a shard whose replicas or parts are on these targets, at most
 * SLOTS_MAX + 1. */
struct tolerance tolerance_of_shard(const struct domains *d, unsigned layout,
                                    const uint32_t *targets, unsigned count);
/* Of the weakest shard that the planner could make on the targets that count. Below 0 if they are
 * fewer than a reader needs. */
struct tolerance tolerance_planned(struct domains *d, unsigned layout, bool is_wide);
/* True if this is a code that survives `goal` with a wide table, and surely only then. */
bool tolerance_takes_width(struct domains *d, unsigned layout, struct tolerance goal);

/* What each code must survive, unless its rule is forced. */
#define TOLERANCE_OF_A_SERVER ((struct tolerance){{1, 1, 0, 0}})

/* ---- the tables of a cluster ---- */

/* A cache. It follows one history of the table, and reads only the shards that have changed, or all
 * of them if a target has changed. */
struct tolerances;

struct tolerances *tolerances_create(void);
void tolerances_destroy(struct tolerances *c); /* NULL is allowed */

/* Of the table's weakest shard, from its slots that have the data and are up. It must be formed. */
struct tolerance tolerance_now(struct tolerances *c, const struct shard_table *table,
                               unsigned layout);
/* The same with all slots, as if all disks were up. For a table that is not formed, the plan. */
struct tolerance tolerance_placed(struct tolerances *c, const struct shard_table *table,
                                  unsigned layout);
/* What other data must survive to be as safe as this layout: the higher of placed and planned. So
 * it does not fall while repairs have put copies nearer together. */
struct tolerance tolerance_promised(struct tolerances *c, const struct shard_table *table,
                                    unsigned layout);

/* Notes what the cold rules ask of each layout. Nothing is asked at first. */
void tolerances_set_wanted(struct tolerances *c, const struct tolerance wanted[LAYOUT_END]);
/* As tolerance_takes_width, for the targets that stay. */
bool tolerances_take_width(struct tolerances *c, const struct shard_table *table, unsigned layout,
                           struct tolerance goal);
/* E29: the codes that must be wide, to survive what is wanted, or what they survive now. */
struct layout_set tolerances_wide_tables(struct tolerances *c, const struct shard_table *table);
/* As placed, or as wanted if the planner is widening the table for that. */
struct tolerance tolerance_intended(struct tolerances *c, const struct shard_table *table,
                                    unsigned layout);
/* True if data that moves from one layout to the other survives fewer losses of some kind, once the
 * latter is as intended. */
bool tolerance_falls(struct tolerances *c, const struct shard_table *table, unsigned from,
                     unsigned to);
/* Valid until the table changes. */
const struct domains *tolerances_domains(struct tolerances *c, const struct shard_table *table);

#endif
