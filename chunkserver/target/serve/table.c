/* The target's copy of the shard table, which says which targets hold each shard. This file fetches
 * the changes from the leader and applies them. For each replicated shard whose epoch has changed,
 * it gives a new *view* (the members and their states) to the replication state machine in
 * chunkserver/chain.
 *
 * The table's version never decreases, and at most one fetch is in flight. A target lease may
 * depend on a newer table than the target has. Such a lease takes effect only after the chain has
 * all views of that table, so the target never serves under it with an outdated view. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/serve/serve.h"
#include "chunkserver/chain/views.h"
#include "common/base/asan.h"
#include "common/base/xalloc.h"
#include "common/base/lease_margin.h"
#include "common/base/banned.h"
#include "common/ring/ring.h"

enum { FETCH_DEADLINE_MS = 2000, FETCH_GAP_MS = 20 };

struct wire_shardref table_shard_of_chunk(const struct disk_target *dt, const struct chunk_id *id,
                                          uint8_t layout)
{
    uint32_t shard = ring_shard_of_chunk(id->inode, id->index, dt->table.shard_count);
    return (struct wire_shardref){layout, shard,
                                  shard_table_chain(&dt->table, layout, shard).epoch};
}

/* True if all slots are in sync and up, no slot moves, and the shard's authority is not a disk that
 * went back to an older state. */
bool table_shard_is_whole(const struct disk_target *dt, const struct shard *s, unsigned layout)
{
    if (s->move.incoming != 0 || shard_proof(s).went_back)
        return false;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        const struct target *target = shard_table_target(&dt->table, s->slot[i].target);
        if (s->slot[i].state != SLOT_INSYNC || !target || target->state != TARGET_UP)
            return false;
    }
    return true;
}

/* True if no absent server can have bytes of the shard, so that a block which no target supplies is
 * really lost. All targets of the cluster must be up, because any of them may hold a stray (D31).
 *
 * Targets that are TARGET_OUT are ignored. Such a target never returns, but it keeps its slots
 * until other targets can take them. */
bool table_lacks_no_source(const struct disk_target *dt, struct wire_shardref shard)
{
    const struct shard_table *t = &dt->table;
    const struct shard *s = shard_table_shard(t, shard.layout, shard.shard);
    for (unsigned i = 0; i < t->target_count; i++)
        if (t->targets[i].state != TARGET_UP && t->targets[i].state != TARGET_OUT)
            return false;
    for (unsigned i = 0; s && i < layout_copies(shard.layout); i++)
        if (s->slot[i].state != SLOT_INSYNC &&
            shard_table_target(t, s->slot[i].target)->state != TARGET_OUT)
            return false;
    return s && s->move.incoming == 0 && !shard_proof(s).went_back;
}

void target_table_log(struct disk_target *dt)
{
    if (dt->table_fetch.changed == 0)
        return;
    unsigned count[SLOT_LEAVING + 1] = {0};
    TABLE_EACH(layout) {
        for (uint32_t n = 0; dt->table.shards[layout] && n < dt->table.shard_count; n++) {
            enum slot_state state;
            if (shard_has_member(&dt->table.shards[layout][n], layout, dt->target, &state))
                count[state]++;
        }
    }
    log_info("table.update",
             "version=%llu shards_changed=%u fenced=%u insync=%u syncing=%u offline=%u leaving=%u",
             (unsigned long long)dt->table.version, dt->table_fetch.changed, dt->table_fetch.fenced,
             count[SLOT_INSYNC], count[SLOT_SYNCING], count[SLOT_OFFLINE], count[SLOT_LEAVING]);
    dt->table_fetch.changed = dt->table_fetch.fenced = 0;
}

/* Gives the chain the new view of one shard, if this target is or was a member.
 *
 * If a member was removed, it may still serve reads until its lease ends. The view then has a
 * *fence*: for fence_ms the chain acknowledges no newer write. */
static void send_view_to_chain(struct disk_target *dt, const struct view_before *before)
{
    struct chain_event e = {.kind = CHAIN_EVENT_VIEW};
    uint32_t fence_ms = dt->heartbeat.lease_ms + lease_margin_ms(dt->heartbeat.lease_ms);
    if (!view_make(&dt->table, dt->target, before, fence_ms, &e.u.view))
        return;
    const struct chain_shard_view *v = &e.u.view;
    for (unsigned i = 1; i < v->member_count; i++)
        if (v->members[i].state == SLOT_SYNCING && v->members[i - 1].state != SLOT_SYNCING &&
            v->members[i - 1].target == dt->target)
            log_debug("resync.start", "shard=%u-%x target=%u epoch=%llu", v->layout, v->shard,
                      v->members[i].target, (unsigned long long)v->epoch);
    dt->table_fetch.fenced += v->fence_ms != 0;
    if (v->fence_ms)
        log_debug("shard.fence", "shard=%u-%x epoch=%llu ms=%u", v->layout, v->shard,
                  (unsigned long long)v->epoch, v->fence_ms);
    driver_event(dt, &e);
}

/* Each layout has its own set of shards. Counts the shards of the layouts that this reply drops. */
static uint32_t count_dropped_shards(const struct disk_target *dt,
                                     const struct msg_shard_table_r *m)
{
    uint32_t count = 0;
    LAYOUT_EACH(layout)
        count += shard_table_says_gone(m, layout) && dt->table.shards[layout]
                     ? dt->table.shard_count
                     : 0;
    return count;
}

/* Records the present state of each shard that count_dropped_shards counts. */
static void remember_dropped_shards(const struct disk_target *dt, const struct msg_shard_table_r *m,
                                    struct view_before *ret_before)
{
    LAYOUT_EACH(layout)
        for (uint32_t n = 0; shard_table_says_gone(m, layout) && dt->table.shards[layout] &&
                             n < dt->table.shard_count;
             n++)
            view_remember(&dt->table, (uint8_t)layout, n, ret_before++);
}

/* Under AddressSanitizer, gives the shards a new address, as each update does with the targets. A
 * coroutine that has kept a pointer to one across a wait is then reported. */
static void reallocate_shards_for_asan(struct shard_table *t)
{
    TABLE_EACH(layout) {
        if (!HAS_ASAN || !t->shards[layout])
            continue;
        size_t size = t->shard_count * sizeof *t->shards[layout];
        struct shard *moved = memcpy(xmalloc(size), t->shards[layout], size);
        free(t->shards[layout]);
        t->shards[layout] = moved;
    }
}

/* Applies a reply of the leader. A reply that changes a shard whose strays are being removed is
 * ignored. That removal stops, and the table is then fetched again.
 *
 * A target that was denied a lease, or has lost its connection to the leader, takes no table until
 * its next lease. It may have been reverted (H8), and with a new view it would overwrite newer
 * replicas, or answer as a witness. */
int target_table_take(struct disk_target *dt, const struct msg_shard_table_r *m)
{
    struct rec_shard_slots row;
    struct slice at = m->shards.raw;
    uint32_t count = 0, changed = 0;
    if (m->version < dt->table.version || dt->heartbeat.may_be_reverted || stray_holds_table(dt, m))
        return 0;
    /* Record the old state of each affected shard, because a view depends on what has changed. */
    uint32_t dropped = count_dropped_shards(dt, m);
    struct view_before *before = xcalloc((size_t)m->shards.count + dropped + 1, sizeof *before);
    while (count < m->shards.count && rec_shard_slots_next(&at, &row))
        if (!layout_is_cold(row.layout)) /* erasure-coded shards have no chain */
            view_remember(&dt->table, row.layout, row.shard, &before[count++]);
    remember_dropped_shards(dt, m, &before[count]);
    count += dropped;
    /* Apply the changes, send the views, and only then activate a lease that was waiting. */
    int status = shard_table_update(&dt->table, m);
    if (status == 0) {
        reallocate_shards_for_asan(&dt->table);
        peers_table_changed(dt);
        for (uint32_t i = 0; i < count; i++) {
            const struct shard *s =
                shard_table_shard(&dt->table, before[i].layout, before[i].number);
            if ((s ? s->epoch : 0) == before[i].shard.epoch)
                continue;
            changed++;
            send_view_to_chain(dt, &before[i]);
        }
        dt->table_fetch.changed += changed;
        heartbeat_table_taken(dt);
    }
    free(before);
    return status;
}

static void on_table(void *arg, struct rpc_reply *reply)
{
    struct disk_target *dt = arg;
    struct table_fetch *f = &dt->table_fetch;
    struct msg_shard_table_r m;
    f->fetching = false;
    if (dt->closing)
        return;
    int status = reply->status;
    if (status == 0)
        status = decode_shard_table_r(reply->body, &m);
    if (status == 0)
        status = target_table_take(dt, &m);
    if (status != 0)
        log_warn("table.failed", "error=%s detail=\"%s\"", err_name(status), reply->detail);
    if (f->again || status != 0)
        loop_timer_start_ms(&f->again_timer, status == 0 ? FETCH_GAP_MS : HEARTBEAT_MS);
    f->again = false;
}

void target_table_refresh(struct disk_target *dt)
{
    struct table_fetch *f = &dt->table_fetch;
    if (f->fetching || loop_timer_is_running(&f->again_timer)) {
        f->again = true; /* a reply in flight may predate the change that the caller needs */
        return;
    }
    struct bytes body = {0};
    struct msg_shard_table m = {.since = dt->table.version};
    encode_shard_table(&body, &m);
    struct rpc_call_options options = {.code = MSG_shard_table,
                                       .body = bytes_slice(&body),
                                       .deadline_ms = loop_now_ms() + FETCH_DEADLINE_MS,
                                       .is_patient = true};
    f->fetching = true;
    (void)rpc_leader_call(dt->leader, &options, on_table, dt);
    bytes_release(&body);
}

static void on_refetch_timer(void *arg)
{
    struct disk_target *dt = arg;
    dt->table_fetch.again = false;
    target_table_refresh(dt);
}

void target_table_start(struct disk_target *dt)
{
    loop_timer_init(&dt->table_fetch.again_timer, dt->loop, on_refetch_timer, dt);
}

void target_table_stop(struct disk_target *dt)
{
    loop_timer_stop(&dt->table_fetch.again_timer);
}
