/* Heartbeats and leases of chunkservers, as the leader gives them; and what it has heard, for
 * whoever plans with it. On the loop. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_TARGETS_H
#define CAIRN_METASERVER_CHUNKSERVERS_TARGETS_H

#include "metaserver/cluster/plan.h"
#include "metaserver/node/metaserver.h"

void targets_start(struct metaserver *m);
void targets_stop(struct metaserver *m);
void targets_tick(struct metaserver *m);
void targets_excuse(struct metaserver *m, uint64_t ms); /* as sessions_excuse */
void targets_on_heartbeat(struct metaserver *m, struct rpc_request *take_request);
/* False when the registration has to wait (it was answered). */
bool targets_may_register(struct metaserver *m, struct rpc_request *request);
/* What was heard of a target; NULL when nothing was in this term. */
struct target_heard {
    uint32_t target;
    uint64_t incarnation, heard_ms, up_since_ms;
    uint64_t deleted_batch;
    struct wire_figures figures;
    struct wire_latency disk_latency;
    int64_t skew_ms; /* its wall clock minus ours */
    struct program_info program;
    uint64_t table_version; /* of the shard table that these figures are by */
    uint64_t index_seen;    /* it knows the sessions that lived at this entry */
    /* As slow.h has found it: when it was last back in time, until when a slow one is left alone,
     * the last pause of that kind, and since when it is aside. */
    enum target_pace pace;
    uint64_t quick_ms, again_ms, pause_ms, aside_ms;
    uint32_t disk_ms;      /* of the last heartbeat; 0 = nothing was done */
    bool lacks_space;      /* of the last heartbeat */
    uint32_t silent_ms;    /* of the last heartbeat: its disk had completed nothing for so long */
    char relays[256];      /* of the last heartbeat, too */
    uint64_t disk_slow_ms; /* since when its disk is much slower than others; 0 = it is not */
    /* For returns.h. */
    uint64_t flushed_index; /* of its label */
    uint64_t
        kept_index;  /* it came back with all that was written before this entry; 0 = not known */
    bool lacked;     /* DISK_LACKED is to be logged */
    bool rotted;     /* the same for DISK_ROTTED */
    bool has_waited; /* none of its slots has SLOT_EARLY */
    bool is_told;    /* this process sent a heartbeat: the figures are its own */
    bool failed;
    enum stray_worth stray_worth; /* of the last heartbeat */
};
const struct target_heard *targets_heard(const struct metaserver *m, uint32_t target);
/* For the log; "?" if there is no such target. Valid until the table changes. */
const char *targets_name(const struct metaserver *m, uint32_t target);
/* It is up, and was heard a moment ago; one that has just died is up until its lease is over. */
bool targets_is_heard(const struct metaserver *m, const struct target *t);
/* The heads that are up count chunks with lost blocks. */
bool targets_have_losses(const struct metaserver *m);
/* While there are losses: whether the target may have their bytes although it has no slot (D32).
 * One that is up says so itself. One that is down may, unless it was last heard with nothing. */
bool targets_may_have_lost(const struct metaserver *m, const struct target *t);
/* All that the planners of metaserver/cluster look at, as it is now. Borrows the shard table. */
struct leader_view {
    struct cluster_view view;
    struct target_view *targets; /* owned, as the next one is */
    struct drain_view *drains;
};
void targets_look(const struct metaserver *m, struct leader_view *ret_look);
void targets_look_end(struct leader_view *look);
/* -ERR_REFUSED: too few servers for so many copies. A table that is there may be used although
 * servers are away; a new one needs them all. */
int targets_suffice(const struct metaserver *m, unsigned copies, struct err_text *why);

#endif
