/* A *backfill* gives this target a good part of each cold chunk of one shard
 * (docs/internals/cold.md, "Repair"). It runs when the target joins the shard, and when a reader or
 * the scrub finds a part missing or bad. It works in *passes*, one at a time. A pass is a coroutine
 * (run_pass), which repeats three steps until it has seen the whole shard:
 *
 *   1. list_chunks fetches the next chunks of the shard from the leader.
 *   2. sift_rows keeps those whose part is missing, flawed, of another version, or unverified.
 *   3. make_part builds each of these parts from other disks.
 *
 * Each pass leaves two sets of chunk ids for the next. A part is *unverified* if a reader or the
 * scrub suspects damage, or its last build has failed. The next pass then reads it, although the
 * store's index shows no flaw. A chunk is *hopeless* if its sources have lacked bytes.
 *
 *   - A backfill deletes nothing.
 *   - A new member reports the shard as synced only after a pass without any failure, and only for
 *     the epoch in which that pass began. The leader relies on that when it deletes replicas (E2).
 *   - A pass does not trust the store's index alone. It first looks for files that are gone (E23).
 *   - If the sources lack bytes of a chunk, it may just have been deleted. So these bytes are
 *     stored as lost only if the chunk is hopeless already, and the leader still lists it. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"

enum {
    /* Of all shards. It is above the number of repairs that the planner starts, so that a quick
     * pass, which finds all parts present, need not queue behind those. */
    PASSES_MAX = 64,
    PART_BUILDS_MAX = 4,
    UNVERIFIED_MAX = 1024, /* of one shard; readers and the scrub repeat the others */
    LIST_MS = 10000,
    REPORT_EVERY_MS = 1000,
    PAUSE_FIRST_MS = 250, /* between two passes over one shard; it doubles while they find work */
    PAUSE_MAX_MS = 16000,
};

struct pass {
    struct backfill *backfill;
    uint64_t epoch; /* of the shard at its start */
    unsigned slot;
    struct rec_cold_chunk *rows; /* of the last reply; then those whose part is to be made */
    uint32_t row_count;
    struct chunk_id after; /* the last chunk that the leader has listed */
    bool is_last, has_failed, has_seen_files;
    struct map unverified, hopeless; /* those of the backfill, at its start */
};

struct backfill {
    struct disk_target *dt;
    uint8_t layout;
    uint32_t shard;
    bool is_due; /* a pass has been asked for; it starts at due_ms or later */
    uint64_t due_ms, pause_ms, report_ms;
    uint64_t backfilled_epoch; /* of the last pass without a failure */
    struct map unverified;     /* a set of chunk ids; the values mean nothing */
    struct map hopeless;       /* likewise */
    struct pass *pass;         /* under way */
};

/* The one part for whose repair the scrub waits (backfills_repair). */
struct awaited_part {
    struct chunk_id chunk;
    uint8_t layout;
    bool is_made;
    struct made made;
};

static struct slice id_key(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

static uint64_t key_of(uint8_t layout, uint32_t shard)
{
    return (uint64_t)layout << 32 | shard;
}

/* NULL if this target is no member. */
static const struct shard *own_shard(const struct disk_target *dt, uint8_t layout, uint32_t number)
{
    const struct shard *s = shard_table_shard(&dt->table, layout, number);
    return s && s->epoch != 0 && shard_cold_slot(s, layout, dt->target) >= 0 ? s : NULL;
}

static bool is_syncing(const struct disk_target *dt, const struct shard *s, uint8_t layout)
{
    enum slot_state state;
    return s && shard_has_member(s, layout, dt->target, &state) && state == SLOT_SYNCING;
}

static struct backfill *backfill_find_or_add(struct disk_target *dt, uint8_t layout, uint32_t shard)
{
    struct backfill *f = map_get(&dt->parts->backfills, key_of(layout, shard));
    if (!f) {
        f = xmalloc(sizeof *f);
        *f = (struct backfill){
            .dt = dt, .layout = layout, .shard = shard, .pause_ms = PAUSE_FIRST_MS};
        (void)map_put(&dt->parts->backfills, key_of(layout, shard), f);
    }
    return f;
}

/* ---- one pass ---- */

/* Fetches the next chunks of the shard from the leader. */
static int list_chunks(struct co *co, struct pass *p)
{
    const struct backfill *f = p->backfill;
    struct rpc_call_options options = {.deadline_ms = loop_now_ms() + LIST_MS, .is_patient = true};
    struct msg_cold_list_r r;
    int status = co_call_leader(
        co, MESSAGE(cold_list, .layout = f->layout, .shard = f->shard, .after = p->after), options);
    if (status == 0)
        status = decode_cold_list_r(co->reply.body, &r);
    if (status != 0)
        return status;
    p->rows = xrealloc(p->rows, (r.chunks.count + 1) * sizeof *p->rows);
    p->row_count = 0;
    p->is_last = r.end != 0;
    for (; rec_cold_chunk_next(&r.chunks.raw, &p->rows[p->row_count]); p->row_count++) {
        const struct rec_cold_chunk *row = &p->rows[p->row_count];
        if (!cold_is_valid(&row->cold) || row->cold.layout != f->layout)
            return -ERR_PROTOCOL;
        p->after = row->id;
    }
    return 0;
}

/* On a worker: keeps only the rows whose part is to be made. */
static int sift_rows(void *arg)
{
    struct pass *p = arg;
    const struct backfill *f = p->backfill;
    uint32_t kept = 0, missing;
    int status = p->has_seen_files || p->row_count == 0
                     ? 0
                     : store_find_missing(f->dt->store, f->layout, f->shard, &missing);
    p->has_seen_files = true;
    for (uint32_t i = 0; status == 0 && i < p->row_count; i++) {
        const struct rec_cold_chunk *row = &p->rows[i];
        struct chunk_id id =
            part_id(&row->id, f->layout, stripe_part_at(&row->id, f->layout, p->slot));
        struct chunk_version version = cold_version(&row->cold);
        struct store_entry e;
        status = store_stat(f->dt->store, &id, &e);
        if (status != 0 || e.flags != 0 || e.layout != f->layout ||
            chunk_version_compare(&e.version, &version) != 0 ||
            map_get_bytes(&p->unverified, id_key(&row->id)))
            p->rows[kept++] = *row;
        status = status == -ERR_LOST_CHUNK ? 0 : status;
    }
    p->row_count = kept;
    return status;
}

/* True if blocks that no source has may be stored as lost. With fewer than k members in sync, the
 * backfill waits instead for a member that is away. With k it does not: what they lack is bit rot,
 * and the shard must become whole for all its other chunks. */
static bool may_keep_losses(const struct disk_target *dt, const struct shard *s, uint8_t layout)
{
    bool is_any_away = false;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        enum target_state state = shard_table_target(&dt->table, s->slot[i].target)->state;
        is_any_away = is_any_away || (state != TARGET_UP && state != TARGET_OUT);
    }
    return !is_any_away || shard_cold_in_sync(s, layout) >= layout_needed(layout);
}

/* 0 while the pass may continue: this target serves, and still has the same slot of the shard. */
static int check_slot(const struct co *co, const struct pass *p)
{
    const struct backfill *f = p->backfill;
    const struct shard *s = own_shard(f->dt, f->layout, f->shard);
    bool has_slot = s && shard_cold_slot(s, f->layout, f->dt->target) == (int)p->slot;
    return co_result(co, has_slot && f->dt->life == LIFE_SERVING ? 0 : -ERR_STALE);
}

/* Waits until fewer than PART_BUILDS_MAX parts are being made for backfills. */
static int wait_for_turn(struct co *co, const struct pass *p)
{
    while (check_slot(co, p) == 0 && co->dt->parts->part_builds == PART_BUILDS_MAX)
        (void)co_sleep_ms(co, TICK_MS);
    return check_slot(co, p);
}

/* Builds one part. A failure does not end the pass, but leaves the part unverified for the next
 * one. */
static void make_part(struct co *co, struct pass *p, const struct rec_cold_chunk *row)
{
    struct backfill *f = p->backfill;
    struct parts *all = f->dt->parts;
    bool was_hopeless = map_get_bytes(&p->hopeless, id_key(&row->id)) != NULL;
    struct part_build_order order = {
        .id = row->id,
        .cold = row->cold,
        .member = row->member,
        .part = stripe_part_at(&row->id, f->layout, p->slot),
        .compresses = row->compresses != 0,
        .keeps_losses = was_hopeless &&
                        may_keep_losses(f->dt, own_shard(f->dt, f->layout, f->shard), f->layout),
        .bucket = &all->bucket};
    struct made made;
    CHECK(shard_cold_slot(own_shard(f->dt, f->layout, f->shard), f->layout, f->dt->target) ==
          (int)p->slot);
    CHECK(all->part_builds < PART_BUILDS_MAX);
    all->part_builds++;
    int status = part_build(co, &order, &made);
    all->part_builds--;
    all->backfilled_bytes += made.bytes;
    all->backfilled_count += made.bytes > 0;
    if (status == 0 && all->awaited && all->awaited->layout == f->layout &&
        chunk_id_equal(&all->awaited->chunk, &row->id))
        *all->awaited = (struct awaited_part){row->id, all->awaited->layout, true, made};
    if (status != 0) {
        char chunk[CHUNK_ID_TEXT_SIZE];
        chunk_id_format(&row->id, chunk);
        log_debug("part.not_made", "chunk=%s shard=%u-%x error=%s", chunk, f->layout, f->shard,
                  err_name(status));
        p->has_failed = true;
        (void)map_put_bytes(&f->unverified, id_key(&row->id), f);
    }
    /* The chunk is hopeless if this build has lacked bytes. Another error leaves that as it was. */
    if (status == -ERR_LOST_CHUNK || (status == 0 ? made.has_lost : was_hopeless))
        (void)map_put_bytes(&f->hopeless, id_key(&row->id), f);
}

/* 0: the pass has looked at all chunks of the shard. */
static int visit_chunks(struct co *co, struct pass *p)
{
    int status = 0;
    while (status == 0 && !p->is_last) {
        status = list_chunks(co, p);
        if (status == 0)
            status = co_work(co, co->dt->behind, sift_rows, p);
        for (uint32_t i = 0; status == 0 && i < p->row_count; i++) {
            status = wait_for_turn(co, p);
            if (status == 0)
                make_part(co, p, &p->rows[i]);
        }
        if (status == 0)
            status = check_slot(co, p);
    }
    return status;
}

static void run_pass(struct co *co, void *arg)
{
    struct pass *p = arg;
    struct backfill *f = p->backfill;
    if (visit_chunks(co, p) != 0) { /* the next pass inherits what this one knew */
        p->has_failed = true;
        MAP_EACH(e, &p->unverified)
            (void)map_put_bytes(&f->unverified, slice_of(e->bytes, e->key), f);
        MAP_EACH(e, &p->hopeless)
            (void)map_put_bytes(&f->hopeless, slice_of(e->bytes, e->key), f);
    }
    CHECK(f->pass == p && f->dt->parts->passes > 0);
    CHECK(p->has_failed || (p->is_last && p->has_seen_files)); /* it has left nothing out */
    if (p->has_failed)
        f->is_due = true;
    else
        f->backfilled_epoch = p->epoch;
    /* The wait for a part that this pass was to verify ends now. If it was not built, the leader
     * has not listed its chunk, so the part is garbage and needs no repair. */
    struct awaited_part *awaited = f->dt->parts->awaited;
    if (!p->has_failed && awaited && awaited->layout == f->layout &&
        map_get_bytes(&p->unverified, id_key(&awaited->chunk)))
        awaited->is_made = true;
    f->due_ms = loop_now_ms() + f->pause_ms;
    if (f->is_due)
        f->pause_ms = f->pause_ms * 2 < PAUSE_MAX_MS ? f->pause_ms * 2 : PAUSE_MAX_MS;
    f->report_ms = 0;
    f->pass = NULL;
    f->dt->parts->passes--;
    map_release(&p->unverified);
    map_release(&p->hopeless);
    free(p->rows);
    free(p);
}

/* The pass takes over both sets. The backfill collects new ones for the next pass. */
static void pass_start(struct backfill *f, const struct shard *s)
{
    CHECK(!f->pass && f->dt->parts->passes < PASSES_MAX);
    f->pass = xmalloc(sizeof *f->pass);
    *f->pass = (struct pass){.backfill = f,
                             .epoch = s->epoch,
                             .slot = (unsigned)shard_cold_slot(s, f->layout, f->dt->target),
                             .unverified = f->unverified,
                             .hopeless = f->hopeless};
    map_init(&f->unverified, 0);
    map_init(&f->hopeless, 0);
    f->is_due = false;
    f->dt->parts->passes++;
    (void)co_start(f->dt, run_pass, f->pass);
}

/* ---- all backfills ---- */

static void backfill_free(struct backfill *f)
{
    CHECK(!f->pass);
    (void)map_remove(&f->dt->parts->backfills, key_of(f->layout, f->shard));
    map_release(&f->unverified);
    map_release(&f->hopeless);
    free(f);
}

static void report_synced(struct backfill *f)
{
    struct disk_target *dt = f->dt;
    struct store_size size = store_shard_size(dt->store, f->layout, f->shard);
    CHECK(!f->pass && f->backfilled_epoch != 0); /* E2: a pass has ended without a failure */
    f->report_ms = loop_now_ms() + REPORT_EVERY_MS;
    report_send(dt, &(struct rec_shard_report){.layout = f->layout,
                                               .shard = f->shard,
                                               .epoch = f->backfilled_epoch,
                                               .target = dt->target,
                                               .kind = REPORT_SYNCED,
                                               .reporter = dt->target,
                                               .chunks = size.chunks,
                                               .bytes = size.bytes});
}

/* Does one of three things, unless a pass is under way:
 *   - Frees the backfill if this target has left the shard, or has long had nothing to do. Until
 *     then it keeps its pause, so that readers of a lost block start few passes.
 *   - Repeats the report of a new member whose pass has succeeded, until the table shows it in
 *     sync.
 *   - Starts a pass: one that was asked for, after the pause; or else that of a new member, at
 *     once. */
static void backfill_tick(struct backfill *f, uint64_t now_ms)
{
    const struct shard *s = own_shard(f->dt, f->layout, f->shard);
    bool is_new = is_syncing(f->dt, s, f->layout);
    if (f->pass)
        return;
    if (!s || (!is_new && !f->is_due && now_ms >= f->due_ms + PAUSE_MAX_MS)) {
        CHECK(!s || f->unverified.count == 0); /* no suspected part is forgotten */
        backfill_free(f);
    } else if (is_new && f->backfilled_epoch == s->epoch) {
        if (now_ms >= f->report_ms)
            report_synced(f);
    } else if ((f->is_due ? now_ms >= f->due_ms : is_new) && f->dt->parts->passes < PASSES_MAX) {
        pass_start(f, s);
    }
}

/* Looks at the cold shards that have changed. A new member gets a backfill. Parts with losses are
 * tried again, because a member may have returned. */
static void follow_table(struct disk_target *dt)
{
    TABLE_EACH(layout)
        SHARD_EACH_CHANGED(n, &dt->table, layout, dt->parts->table_version) {
            const struct shard *s = &dt->table.shards[layout][n];
            if (!layout_is_cold(layout) || !own_shard(dt, layout, n))
                continue;
            if (is_syncing(dt, s, layout))
                backfill_find_or_add(dt, layout, n)->due_ms = 0;
            else if (store_shard_size(dt->store, layout, n).lost > 0)
                backfill_find_or_add(dt, layout, n)->is_due = true;
        }
    dt->parts->table_version = dt->table.version;
}

void backfills_tick(struct disk_target *dt)
{
    if (dt->life != LIFE_SERVING || !target_has_lease(dt))
        return;
    if (dt->parts->table_version != dt->table.version)
        follow_table(dt);
    if (dt->parts->backfills.count == 0)
        return;
    uint64_t now_ms = loop_now_ms();
    MAP_EACH(e, &dt->parts->backfills)
        backfill_tick(e->value, now_ms);
}

void backfills_set_rate(struct disk_target *dt, uint64_t rate)
{
    if (rate != dt->parts->bucket.rate)
        bucket_set(&dt->parts->bucket, rate, (int64_t)loop_now_ms());
}

/* Asks for a pass, because the part is missing here (PART_MISSED) or may be damaged
 * (PART_UNVERIFIED). Does nothing unless this target is a member of the part's shard. */
void backfills_tell(struct disk_target *dt, uint8_t layout, const struct chunk_id *part,
                    enum part_need need)
{
    struct chunk_id id = part_chunk(part);
    if (need == PART_FINE || dt->table.shard_count == 0 ||
        !own_shard(dt, layout, cold_shard_number(dt, &id)))
        return;
    struct backfill *f = backfill_find_or_add(dt, layout, cold_shard_number(dt, &id));
    f->is_due = true;
    if (need == PART_UNVERIFIED && f->unverified.count < UNVERIFIED_MAX)
        (void)map_put_bytes(&f->unverified, id_key(&id), f);
}

/* Has a part verified and rebuilt, and waits for that, but for `patience_ms` at most. */
int backfills_repair(struct co *co, uint8_t layout, const struct chunk_id *part,
                     uint64_t patience_ms, struct made *ret_made)
{
    struct awaited_part awaited = {.chunk = part_chunk(part), .layout = layout};
    uint64_t end_ms = loop_now_ms() + patience_ms;
    CHECK(!co->dt->parts->awaited);
    co->dt->parts->awaited = &awaited;
    backfills_tell(co->dt, layout, part, PART_UNVERIFIED);
    while (!awaited.is_made && co_status(co) == 0 && loop_now_ms() < end_ms)
        (void)co_sleep_ms(co, TICK_MS);
    co->dt->parts->awaited = NULL;
    if (awaited.is_made)
        *ret_made = awaited.made;
    return co_result(co, awaited.is_made ? 0 : -ERR_TIMEOUT);
}

/* A former member offers its strays of this shard, and deletes them unless they are needed. Any
 * part among them may help (E8), so they are needed while any part here has lost blocks.
 * -ERR_NOT_SYNCED: this target does not know yet, because it is not in sync, or a pass is due or
 * under way. `has_missed`: the store has just found parts missing. */
int backfills_judge_offer(struct disk_target *dt, const struct msg_stray_offer *m, bool has_missed,
                          bool *ret_is_needed)
{
    if (has_missed)
        backfill_find_or_add(dt, m->layout, m->shard)->is_due = true;
    const struct shard *s = own_shard(dt, m->layout, m->shard);
    const struct backfill *f = map_get(&dt->parts->backfills, key_of(m->layout, m->shard));
    bool has_lost = store_shard_size(dt->store, m->layout, m->shard).lost > 0;
    if (!s || !shard_has_in_sync(s, m->layout, dt->target) ||
        (!has_lost && f && (f->pass || f->is_due)))
        return -ERR_NOT_SYNCED;
    if (has_lost && m->repairs)
        backfill_find_or_add(dt, m->layout, m->shard)->is_due = true;
    CHECK(has_lost || (!has_missed && (!f || f->unverified.count == 0)));
    *ret_is_needed = has_lost;
    return 0;
}

void parts_create(struct disk_target *dt)
{
    dt->parts = xcalloc(1, sizeof *dt->parts);
    dt->parts->bucket.burst = (uint64_t)WINDOW_BLOCKS * BLOCK_SIZE;
}

void parts_destroy(struct disk_target *dt)
{
    MAP_EACH(e, &dt->parts->backfills)
        backfill_free(e->value);
    CHECK(dt->parts->making.count == 0 && dt->parts->making_bytes == 0);
    map_release(&dt->parts->backfills);
    map_release(&dt->parts->making);
    free(dt->parts);
}
