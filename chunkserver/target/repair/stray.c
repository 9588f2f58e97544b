/* Strays: the chunks of shards that this target has left. Counts them, and moves them to the disk's
 * directory trash/, a *batch* at a time on a worker. They are not deleted at once, because a stray
 * may turn out to be the last good copy of a block (losses.c). stray_offer.c therefore *offers*
 * each stray shard to its members. The shard is *spare* once all have said that they need none of
 * it.
 *
 * A shard's files go only when all of these hold (docs/internals/placement.md, "What is left
 * behind"):
 *   - This target has a lease, and a table as new as the leader's. The leader's log position is not
 *     behind the highest that this disk has seen, so its metadata is no old backup
 *     (table_is_current; D4).
 *   - The leader holds no deletes (dt->may_delete).
 *   - The copy of the table on this disk (kept_table) also shows that the shard has left, so a
 *     restore would not look for it here (may_remove).
 *   - All copies of the shard are in sync and up, and no slot of it moves (may_remove).
 *   - The shard was found spare in its present epoch, within the last SPARE_FOR_MS (next_due; D31).
 *   - It has been gone for a grace period, unless space is short (next_due).
 *
 * If the shard's whole table was removed, it has no members, and the two rules about them do not
 * apply. When a shard comes back, the new table waits until the removal has stopped: what a resync
 * finds here must not vanish afterwards (stray_holds_table). */
#include <stdlib.h>

#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    LOOK_EVERY_MS = 1000,
    BATCH_CHUNKS = 16, /* in BATCH_EVERY_MS: more would hold up clients' flushes */
    BATCH_EVERY_MS = 100,
    HURRIED_BATCH_CHUNKS = 256,
    GRACE_DEFAULT_MS = 60000,
    RETRY_MS = 10000,     /* after an error of the disk */
    SPARE_FOR_MS = 10000, /* then the members are asked again before a batch */
    ASKED_AHEAD_MAX = 16, /* shards, so that no batch waits for their answer */
};

/* A shard that the table has not formed yet is no stray: it may still belong to this target. */
bool stray_is(const struct disk_target *dt, unsigned layout, uint32_t shard)
{
    const struct shard *s = shard_table_shard(&dt->table, layout, shard);
    enum slot_state state;
    if (!s)
        return shard_table_is_gone(&dt->table, layout);
    return s->epoch != 0 && !shard_has_member(s, layout, dt->target, &state);
}

/* True if this target reports the shard's losses. Of a replicated shard only the head does, so that
 * the leader counts each chunk once. Of a cold shard each member reports its own parts. */
static bool is_head(const struct disk_target *dt, const struct store_shard *at)
{
    struct chain_view chain = shard_table_chain(&dt->table, at->layout, at->shard);
    return layout_is_cold(at->layout) || (chain.insync_count > 0 && chain.member[0] == dt->target);
}

/* Whether the members need these strays: SPARE, UNASKED or NEEDED, in ascending order. */
static enum stray_worth worth_of(const struct disk_target *dt, const struct store_shard *at)
{
    const struct stray_shard *ls =
        map_get(&dt->repair->stray.shards, shard_key(at->layout, at->shard));
    if (shard_table_is_gone(&dt->table, at->layout))
        return STRAYS_SPARE;
    return ls ? ls->worth : STRAYS_UNASKED;
}

/* Adds a shard of this target to the sums of its layout. The shards come in the order of their
 * layouts, so only the last sum can be the right one. */
static void add_to_table(struct held *held, const struct store_shard *at)
{
    if (!layout_is_table(at->layout))
        return;
    if (held->table_count == 0 || held->tables[held->table_count - 1].layout != at->layout)
        held->tables[held->table_count++].layout = at->layout;
    held->tables[held->table_count - 1].bytes += at->size.bytes;
    if (layout_is_cold(at->layout) && at->size.lost > 0 && held->lost_count < LOST_SHARDS_MAX)
        held->lost[held->lost_count++] = (struct rec_lost_parts){
            .layout = at->layout, .shard = at->shard, .count = (uint32_t)at->size.lost};
}

/* Adds up what the disk holds, for a heartbeat: of this target's own shards, and of strays. */
struct held stray_held(const struct disk_target *dt)
{
    struct held held = {0};
    struct store_shard at = {.layout = 0};
    while (store_next_shard(dt->store, &at)) {
        struct store_size *of = stray_is(dt, at.layout, at.shard) ? &held.stray : &held.ours;
        of->chunks += at.size.chunks;
        of->bytes += at.size.bytes;
        if (at.size.lost > 0 && is_head(dt, &at))
            of->lost += at.size.lost - dead_chunks_among_lost(dt, &at);
        if (of == &held.ours)
            add_to_table(&held, &at);
        enum stray_worth worth = of == &held.stray ? worth_of(dt, &at) : STRAYS_SPARE;
        held.worth = worth > held.worth ? worth : held.worth;
    }
    return held;
}

/* ---- the rules ---- */

/* Records a heartbeat reply, whose term is durable on this disk. */
void stray_heard(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    dt->repair->stray.heard = (struct store_position){.term = m->term, .index = m->index};
    dt->repair->stray.heard_table = m->table_version;
    dt->may_delete = !m->holds_deletes;
}

/* True if a position in the Raft log is of the current term, and not behind what this disk has
 * seen. */
bool stray_position_is_good(const struct disk_target *dt, struct store_position heard)
{
    struct store_position seen = store_position(dt->store);
    return heard.term == dt->heartbeat.term && heard.term >= seen.term && heard.index >= seen.index;
}

/* True if the table is as new as the leader's, and the leader is not behind this disk. Restored
 * metadata must not cause deletes (D4). */
static bool table_is_current(const struct disk_target *dt)
{
    const struct stray *l = &dt->repair->stray;
    return target_has_lease(dt) && l->heard.term != 0 && dt->table.version >= l->heard_table &&
           stray_position_is_good(dt, l->heard);
}

/* The rules that concern one shard. spare_ms is when it was last found spare, or 0. That finding
 * counts only for the epoch offer_epoch, and not while another offer is under way. */
static bool may_remove(const struct disk_target *dt, const struct stray_shard *ls)
{
    const struct shard *s = shard_table_shard(&dt->table, ls->layout, ls->shard);
    bool is_kept = dt->repair->kept_table.version >= (s ? s->changed_version : dt->table.version);
    bool is_spare = !s || (ls->spare_ms != 0 && ls->offer_epoch == s->epoch && !ls->offer);
    return is_kept && is_spare && stray_is(dt, ls->layout, ls->shard) &&
           (!s || table_shard_is_whole(dt, s, ls->layout)); /* NULL: its table is gone */
}

static uint32_t grace_ms(const struct disk_target *dt)
{
    return dt->config.stray_grace_ms ? dt->config.stray_grace_ms : GRACE_DEFAULT_MS;
}

static bool is_hurried(const struct disk_target *dt)
{
    return housekeeping_is_crowded(dt) && grace_ms(dt) != CHUNKSERVER_GRACE_ENDLESS;
}

/* ---- one batch ---- */

static struct disk_target *target_of(struct stray *l)
{
    return CONTAINER_OF(l, struct repair_state, stray)->dt;
}

/* Makes the leader's log position durable first, so that this disk never obeys an older leader. */
static void batch_run(struct work *work)
{
    struct stray *l = CONTAINER_OF(work, struct stray, work);
    struct store *store = target_of(l)->store;
    work->status = store_see_position(store, l->position);
    if (work->status == 0)
        work->status =
            store_remove_some(store, l->layout, l->shard, l->count_max, &l->stop, &l->count);
}

static void batch_done(struct work *work)
{
    struct stray *l = CONTAINER_OF(work, struct stray, work);
    struct disk_target *dt = target_of(l);
    CHECK(l->running && l->count <= l->count_max);
    l->running = false;
    if (dt->closing)
        return;
    store_status_note(dt, work->status);
    struct stray_shard *ls = map_get(&l->shards, shard_key(l->layout, l->shard));
    if (ls) {
        ls->removed += l->count;
        if (work->status != 0)
            ls->retry_ms = loop_now_ms() + RETRY_MS;
    }
    if (work->status != 0)
        log_warn("shard.not_removed", "shard=%u-%x error=%s", l->layout, l->shard,
                 err_name(work->status));
    if (l->table_waits) {
        l->table_waits = false;
        target_table_refresh(dt);
    }
}

/* The assertions restate the rules at the top of this file. */
static void batch_start(struct disk_target *dt, const struct stray_shard *ls)
{
    struct stray *l = &dt->repair->stray;
    const struct shard *s = shard_table_shard(&dt->table, ls->layout, ls->shard);
    CHECK(!l->running && dt->may_delete && stray_is(dt, ls->layout, ls->shard));
    CHECK(l->heard.term == dt->heartbeat.term && dt->table.version >= l->heard_table);
    if (s) {
        CHECK(dt->repair->kept_table.version >= s->changed_version);     /* for a restore */
        CHECK(ls->worth == STRAYS_SPARE && ls->offer_epoch == s->epoch); /* no member needs it */
        CHECK(s->move.incoming == 0);
        for (unsigned i = 0; i < layout_copies(ls->layout); i++)
            CHECK(s->slot[i].state == SLOT_INSYNC);
    }
    if (ls->removed == 0)
        log_debug("shard.remove", "shard=%u-%x chunks=%llu", ls->layout, ls->shard,
                  (unsigned long long)store_shard_size(dt->store, ls->layout, ls->shard).chunks);
    l->layout = ls->layout;
    l->shard = ls->shard;
    l->position = l->heard;
    l->count = 0;
    l->batch_due_ms = loop_now_ms() + BATCH_EVERY_MS;
    l->count_max = is_hurried(dt) ? HURRIED_BATCH_CHUNKS : BATCH_CHUNKS;
    atomic_store(&l->stop, false);
    l->work = (struct work){.run = batch_run, .done = batch_done};
    l->running = work_submit(dt->pool, &l->work) == 0;
}

/* True if the new table `m` changes the shard that is being removed, and must not be applied yet.
 * The batch is told to stop, and batch_done fetches the table again. */
bool stray_holds_table(struct disk_target *dt, const struct msg_shard_table_r *m)
{
    struct stray *l = &dt->repair->stray;
    struct rec_shard_slots row;
    struct slice at = m->shards.raw;
    if (!l->running)
        return false;
    for (uint32_t i = 0; i < m->shards.count && rec_shard_slots_next(&at, &row); i++) {
        if (row.layout != l->layout || row.shard != l->shard)
            continue;
        atomic_store(&l->stop, true);
        l->table_waits = true;
        return true;
    }
    return false;
}

/* ---- what is to be done ---- */

/* Records new stray shards, and forgets those that are empty or belong to this target again. */
static void update_shard_list(struct disk_target *dt)
{
    struct stray *l = &dt->repair->stray;
    struct store_shard at = {.layout = 0};
    uint64_t now_ms = loop_now_ms();
    while (store_next_shard(dt->store, &at)) {
        uint64_t key = shard_key(at.layout, at.shard);
        if (!stray_is(dt, at.layout, at.shard) || map_get(&l->shards, key))
            continue;
        struct stray_shard *ls = xcalloc(1, sizeof *ls);
        *ls = (struct stray_shard){.layout = at.layout,
                                   .shard = at.shard,
                                   .due_ms = now_ms + grace_ms(dt),
                                   .worth = STRAYS_UNASKED};
        (void)map_put(&l->shards, key, ls);
    }
    MAP_EACH(e, &l->shards) {
        struct stray_shard *ls = e->value;
        bool is_empty = store_shard_size(dt->store, ls->layout, ls->shard).chunks == 0;
        if (!is_empty && stray_is(dt, ls->layout, ls->shard))
            continue;
        if (is_empty && ls->removed > 0)
            log_info("shard.removed", "shard=%u-%x chunks=%llu", ls->layout, ls->shard,
                     (unsigned long long)ls->removed);
        (void)map_remove(&l->shards, shard_key(ls->layout, ls->shard));
        free(ls);
    }
}

/* Returns a shard of which a batch may be removed now, or NULL. A shard whose finding of "spare" is
 * too old is offered again instead. */
static const struct stray_shard *next_due(struct disk_target *dt)
{
    bool hurry = is_hurried(dt);
    uint64_t now_ms = loop_now_ms();
    size_t cursor = 0;
    unsigned asked = 0;
    for (struct map_entry *e;
         asked < ASKED_AHEAD_MAX && (e = map_next(&dt->repair->stray.shards, &cursor));) {
        struct stray_shard *ls = e->value;
        if ((!hurry && now_ms < ls->due_ms) || now_ms < ls->retry_ms || !may_remove(dt, ls) ||
            store_shard_size(dt->store, ls->layout, ls->shard).chunks == 0)
            continue;
        if (now_ms < ls->spare_ms + SPARE_FOR_MS || shard_table_is_gone(&dt->table, ls->layout))
            return ls;
        ls->offer_due_ms = 0;
        asked++;
    }
    return NULL;
}

void stray_tick(struct disk_target *dt)
{
    struct stray *l = &dt->repair->stray;
    if (dt->life != LIFE_SERVING || l->running)
        return;
    if (loop_now_ms() >= l->look_due_ms) {
        l->look_due_ms = loop_now_ms() + LOOK_EVERY_MS;
        update_shard_list(dt);
    }
    if (table_is_current(dt))
        stray_offer_tick(dt);
    bool waits = loop_now_ms() < l->batch_due_ms && !is_hurried(dt);
    if (l->shards.count == 0 || waits || !dt->may_delete || !table_is_current(dt))
        return;
    const struct stray_shard *ls = next_due(dt);
    if (ls)
        batch_start(dt, ls);
}

void stray_stop(struct disk_target *dt)
{
    atomic_store(&dt->repair->stray.stop, true);
}

void stray_release(struct disk_target *dt)
{
    map_release_and_free(&dt->repair->stray.shards);
}
