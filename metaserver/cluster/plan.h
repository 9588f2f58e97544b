/* The planner decides what the leader should propose next for the shard table: form tables, declare
 * targets dead, give slots to other targets. A pure function of the replicated table, of what the
 * leader has heard and of the time; the leader runs it once a second, at wake_at_ms and after each
 * change of the table.
 *
 * One thread at a time. Times are milliseconds of the leader's monotonic clock. */
#ifndef CAIRN_METASERVER_CLUSTER_PLAN_H
#define CAIRN_METASERVER_CLUSTER_PLAN_H

#include "common/ring/shard_table.h"
#include "metaserver/cluster/census.h"

/* What this leader knows of one target. A heartbeat counts, and renews the lease, only if the table
 * has the target as up with the same incarnation. A registration counts, too. */
struct target_view {
    uint32_t target;
    bool heard;          /* since this leader took over */
    uint64_t heard_ms;   /* when the last heartbeat that counts was received */
    uint32_t receptions; /* shards it says it is still receiving */
    bool failed;         /* its last heartbeat said that its disk has failed */
    bool has_figures;    /* `figures` is valid: this incarnation has reported them */
    struct wire_figures figures;
    uint64_t up_since_ms;  /* when it registered with this leader; 0: before that */
    enum target_pace pace; /* result of the leader's probe; UNKNOWN = no change */
    uint64_t aside_ms;     /* since when this leader sees it put aside; 0: it is not */
    uint64_t starting_ms;  /* when it last reported progress with opening its disk; or 0 */
};

/* Free bytes above the reserve; 0 if the disk has no free inodes. */
uint64_t target_view_free(const struct target_view *v);
/* For a target that is heard: true if it may lack the mark `full`, and gets it when it fills up. */
bool target_may_be_marked_full(const struct target *t, const struct wire_figures *figures);

/* What a running job wants of the moves of a target that it drains. A target that is DRAINING
 * without one is emptied as fast as the limits allow. */
struct drain_view {
    uint32_t target;
    uint32_t job;      /* the targets of a job share its rate */
    bool is_paused;    /* no new moves */
    uint64_t rate_max; /* bytes a second; 0 = no limit */
};

struct cluster_view {
    const struct shard_table *table;
    struct census *census;             /* of that table; whoever reads it updates it first */
    const struct target_view *targets; /* ascending ids; a target that is not there was not heard */
    unsigned target_count;
    const struct drain_view *drains; /* ascending targets */
    unsigned drain_count;
    struct layout_set unused; /* nothing needs these tables, and they may go */
    struct layout_set wanted; /* files or directories have them, or had; perhaps not formed yet */
    struct layout_set wide;   /* codes whose parts are kept on as many servers as possible */
    /* E13: after a restore; a cold slot then moves only if its target is gone. */
    bool holds_deletes;
    uint64_t now_ms;
    uint64_t leader_since_ms; /* when this leader had applied all entries of earlier terms */
};

struct plan_options {
    uint32_t lease_ms;
    uint32_t margin_ms;        /* for clocks that run at different speeds and late processing */
    uint32_t suspect_ms;       /* silent for this long: likely dead, but its lease still counts */
    uint32_t down_out_ms;      /* a slot is given away after its target was down for this long */
    uint32_t receptions_max;   /* resyncs a target receives at a time */
    uint32_t sends_max;        /* of which a target is the source; not counted for a last copy */
    uint32_t small_max;        /* both limits rise up to this for small shards */
    uint64_t slot_bytes;       /* a shard is small if it holds less than this */
    uint32_t replacements_max; /* started by one plan; at most PLAN_REPLACEMENTS_MAX */
    uint32_t settle_ms;        /* a target that joined is filled after it was up for this long */
    uint32_t stuck_ms; /* copies for a full disk go elsewhere after this long without progress */
    uint32_t initial_targets;         /* the first table is formed when so many are up */
    struct layout_set layouts_wanted; /* their tables shall be formed */
    uint32_t unused_ms;               /* a table goes that was not used for this long */
    bool ignore_storm; /* an operator says that those that vanished will not return */
};

enum { PLAN_REPLACEMENTS_MAX = 1024, PLAN_BLOCKED_MAX = 1024 };

/* 3 s lease, 500 ms margin, 10 min until a slot is given away, a table with 2 copies; 2 shards at a
 * time, up to 16 when together they hold no more than 64 MiB. */
struct plan_options plan_options_default(void);
/* The same, but with more shards each is smaller, and more of them go at a time. */
struct plan_options plan_options_for(uint32_t shard_count);

/* Slots that must move, but cannot now. Slots that only wait in the queue, or whose job is paused,
 * are not blocked. The list is incomplete if the plan has reached replacements_max or declares
 * targets dead. */
struct plan_blocked {
    uint32_t target; /* the drained or lost target that has them */
    enum job_reason reason;
    uint32_t waits_for; /* a target; 0 = none in particular */
    uint32_t slots;
};

/* Large (210 KiB): keep it on the heap. Each part is one Raft command, in this order. */
struct plan {
    unsigned failed_count; /* target_failed each */
    uint32_t failed[TARGET_COUNT_MAX];
    unsigned offline_count; /* one target_offline for all */
    struct rec_target_life offline[TARGET_COUNT_MAX];
    unsigned aside_count; /* one target_aside */
    bool aside_is_over;   /* it takes the targets back */
    uint32_t aside[TARGET_COUNT_MAX];
    unsigned weight_count; /* one target_weights */
    struct rec_target_weight weights[TARGET_COUNT_MAX];
    unsigned unform_layout;     /* shards_unform; 0 = nothing to give up */
    unsigned form_layout;       /* shards_form; 0 = nothing to form */
    unsigned replacement_count; /* one shard_change */
    struct rec_slot_change replacements[PLAN_REPLACEMENTS_MAX];
    unsigned blocked_count; /* nothing to propose */
    struct plan_blocked blocked[PLAN_BLOCKED_MAX];
    unsigned waiting;      /* slots that must go and wait for their turn */
    unsigned balance_left; /* slots that shall move so that loads fit weights */
    unsigned too_near; /* shards whose copies could stand further apart on targets that are up */
    unsigned too_near_in[TABLE_COUNT]; /* the same, by table_index */
    bool storm;          /* more than a third of the targets vanished: nothing is replaced (D26) */
    unsigned vanished;   /* targets with slots that are away, have not failed, and were not
                          * announced (TARGET_MAINTENANCE) */
    uint64_t wake_at_ms; /* when a lease, or down_out, may run out; UINT64_MAX = never */
};

/* The planner's cache between runs: the hash ring, and the placement plan of a balance. They take
 * tens of ms to build for 1,000 targets. The plan is followed while it fits the table. A new leader
 * plans the rest again, which moves no more than was left (docs/internals/placement.md,
 * "Balance"). */
struct planner;

struct planner *planner_create(void);
void planner_destroy(struct planner *p);

/* Fills *ret_plan. Nothing in it is proposed twice once the table has changed accordingly; while
 * the commands are under way the caller does not run it again. */
void planner_run(struct planner *p, const struct cluster_view *view,
                 const struct plan_options *options, struct plan *ret_plan);

#endif
