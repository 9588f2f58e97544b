/* Internal to the planner (plan.h): the state of one run, and the functions that its files
 * share. */
#ifndef CAIRN_METASERVER_CLUSTER_PLAN_PRIVATE_H
#define CAIRN_METASERVER_CLUSTER_PLAN_PRIVATE_H

#include "common/ring/ring.h"
#include "metaserver/cluster/plan.h"

enum { PERCENT_FULL = 90 }; /* a fuller disk receives no slots; its reserve counts as used */

enum standing {
    STANDING_WELL,
    STANDING_SUSPECT, /* silent for suspect_ms, or not heard since this leader took over */
    STANDING_EXPIRED, /* up in the table; its lease has surely run out */
    STANDING_DOWN,
    STANDING_FAILED,
};

/* The health and load of one target in this run. */
struct standing_of {
    uint32_t target;
    enum standing standing;
    uint64_t silent_since_ms;
    uint32_t receptions;          /* resyncs under way, as the table or the target itself tells */
    uint32_t sends;               /* resyncs it is the source of */
    bool is_drained;              /* by an operator: its slots shall go */
    bool is_aside;                /* slow: DOWN, but for the shards whose last good copy it has */
    bool is_maintained;           /* it will be back: its slots stay, and none is added */
    struct drain_of *drain;       /* the job that drains it; NULL */
    const struct slot_pace *pace; /* of its class */
    uint32_t slots;               /* that it has */
    uint32_t in_sync;             /* of these, and of those on their way to it */
    uint64_t bytes_free;          /* above the reserve; UINT64_MAX = not known */
    bool wait;                    /* expired, but better declared dead together with a suspect */
};

/* One running drain. */
struct drain_of {
    uint32_t job;
    bool is_paused;
    uint64_t rate_max;
    uint32_t moves;     /* being filled */
    uint32_t held_back; /* slots that wait because a drained target can send no more now */
};

/* The most resyncs that one target takes part in at a time. */
struct resync_limits {
    uint32_t receptions, sends;
};

/* What follows from the size of a slot, which differs between the classes of disks. */
struct slot_pace {
    uint64_t slot_bytes; /* a slot holds so much on average; UINT64_MAX = not known */
    uint64_t room_bytes; /* the space that receiving one slot may need; not 0 */
    struct resync_limits moves_max, repairs_max;
};

struct planning {
    const struct cluster_view *view;
    const struct plan_options *options;
    struct standing_of *standings; /* by the table's order of targets */
    struct planner *planner;
    struct plan *plan;
    struct drain_of *drains;
    struct slot_pace paces[CLASS_COUNT];
    unsigned too_near[CLASS_COUNT]; /* of plan.too_near: those that a balance can part */
};

struct balance;

/* The progress of a full disk that still has slots to receive. */
struct filling {
    uint32_t target, in_sync;
    uint64_t since_ms; /* when in_sync last rose, or this record was made */
};

/* Which shards of a table stand too near. It holds while the ring and its three inputs stay. */
enum spread { SPREAD_GOOD, SPREAD_TOO_NEAR, SPREAD_SHARES_HOST, SPREAD_END };
struct spreads {
    uint8_t *of_shard; /* enum spread; NULL = not computed */
    uint32_t shard_count, counts[SPREAD_END];
    uint64_t version; /* of the shard table */
    uint64_t least_nearness;
    bool lacks_hosts, is_wide;
};

struct planner {
    struct ring *rings[CLASS_COUNT];
    struct ring *views[CLASS_COUNT][PARITY_MAX + 1]; /* of these, by layout_parity */
    uint64_t ring_digest;
    struct spreads spreads[LAYOUT_END];
    struct balance *balances[CLASS_COUNT]; /* NULL while no target of the class needs one */
    uint64_t unused_since_ms[LAYOUT_END];  /* 0 = it is used */
    struct filling *fillings;
    unsigned filling_count;
};

/* True if the target can be the source of a resync. */
bool plan_is_there(const struct planning *p, uint32_t target);
/* The target that fills the shard's new members. NULL for a cold shard, where each backfills
 * itself. */
struct standing_of *plan_source(const struct planning *p, unsigned layout, uint32_t shard);

/* The target is one of the table's. Valid for the length of the run. */
__attribute__((returns_nonnull)) struct standing_of *standing_of(const struct planning *p,
                                                                 uint32_t target);
/* NULL when nothing is known of it. */
const struct target_view *plan_view_of(const struct cluster_view *view, uint32_t target);
/* True if a drain must move the slots of this table. An unused table is removed instead. */
static inline bool plan_counts_table(const struct cluster_view *view, unsigned layout)
{
    return view->table->shards[layout] && !layout_set_has(view->unused, layout);
}
/* Chooses new targets for slots whose own are gone. */
void plan_replacements(struct planning *p);

/* ---- aside.c ---- */
void plan_aside(const struct planning *p);

/* ---- blocked.c ---- */
void plan_note_blocked(const struct planning *p, uint32_t target, enum job_reason reason,
                       uint32_t waits_for, uint32_t slots);
/* Records all slots of drains that are not paused as blocked for `reason`. */
void plan_block_drains(const struct planning *p, enum job_reason reason);
/* Why the slot of a drained target cannot begin to move, the target being well or not: 0 when it
 * can, or has begun. */
enum job_reason plan_reason_of(const struct planning *p, const struct shard *s, unsigned layout,
                               unsigned slot, uint32_t *ret_waits_for);

/* ---- distance.c ---- */
void plan_release_rings(struct planner *planner); /* and the spreads */
/* Makes planner->rings fit the table. Call it before the others. */
void plan_update_ring(const struct planning *p);
static inline const struct ring *plan_ring(const struct planning *p, unsigned layout)
{
    bool is_wide = layout_set_has(p->view->wide, layout); /* like replicas */
    return p->planner->views[layout_class(layout)][is_wide ? 0 : layout_parity(layout)];
}
/* placement_nearness of the shard's slots, with `incoming` in place of `outgoing` (0 = as is). */
uint64_t plan_nearness(const struct planning *p, const struct shard *s, unsigned layout,
                       uint32_t outgoing, uint32_t incoming);
bool plan_brings_nearer(const struct planning *p, const struct shard *s, unsigned layout,
                        uint32_t outgoing, uint32_t incoming);
/* False if the shard table would refuse this change of a cold shard (E15). */
bool plan_admits(const struct planning *p, const struct shard *s, unsigned layout,
                 uint32_t outgoing, uint32_t incoming);
/* Sets plan->too_near. */
void plan_count_too_near(struct planning *p);

/* ---- limits.c ---- */
/* Sets the limits on concurrent resyncs: higher for small slots, and higher for repairs. */
void plan_set_pace(struct planning *p);
/* Whether the target keeps the reserve free with one slot more than it is receiving (D21). */
bool plan_has_room(const struct planning *p, const struct standing_of *s);
/* Whether a move from this target may begin now, at its drain's rate. */
bool plan_may_drain(const struct planning *p, const struct standing_of *drained);

/* ---- full_disk.c ---- */
/* True if the target is well, and has almost no space above its reserve. */
bool plan_is_full(const struct planning *p, uint32_t target);
/* True if the target is full, and none of its incoming slots has got in sync for stuck_ms. Those
 * resyncs then count for no limit, and nothing waits for them. Being full is not enough: a target
 * that has just returned may already have the data. */
bool plan_is_stuck(const struct planning *p, uint32_t target);
/* `syncing`: slots that each target is to receive, by the table's order of targets. */
void plan_note_fillings(const struct planning *p, const uint32_t *syncing);

#endif
