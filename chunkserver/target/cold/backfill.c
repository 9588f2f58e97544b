/* A *backfill* gives this target a good part of each cold chunk of one shard. One *pass* asks the
 * leader for these chunks, and makes each part that is missing, of another version, or unverified.
 * It deletes nothing. A target that is SYNCING then reports the shard (docs/internals/cold.md,
 * "Repair"). */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"

enum {
    PASSES_MAX =
        64, /* more than the planner starts: a pass that finds all must not queue behind them */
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
    uint32_t row_count, row_next;
    struct chunk_id after;
    bool is_last, has_failed, waits_for_part_build, has_seen_files;
    struct map unverified, hopeless; /* those of the backfill, at its start */
    struct work work;
    struct part_build *part_build;
};

struct backfill {
    struct disk_target *dt;
    uint8_t layout;
    uint32_t shard;
    bool is_due;
    uint64_t due_ms, pause_ms, report_ms;
    uint64_t backfilled_epoch; /* of the last pass without a failure */
    struct map unverified;     /* chunk id -> the backfill: its part must be read, not only found */
    /* The same: its sources have lacked bytes. They may have been deleted, so it is stored as lost
     * only if a later list still has it. */
    struct map hopeless;
    struct pass *pass; /* under way */
};

static void pass_on(struct backfill *f);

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

static struct backfill *backfill_get(struct disk_target *dt, uint8_t layout, uint32_t shard)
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

static void pass_free(struct backfill *f)
{
    struct pass *p = f->pass;
    part_build_destroy(p->part_build);
    map_release(&p->unverified);
    map_release(&p->hopeless);
    free(p->rows);
    free(p);
    f->pass = NULL;
    f->dt->parts->passes--;
}

static void pass_end(struct backfill *f, bool has_failed)
{
    f->is_due = f->is_due || has_failed;
    f->backfilled_epoch = has_failed ? f->backfilled_epoch : f->pass->epoch;
    f->due_ms = loop_now_ms() + f->pause_ms;
    if (f->is_due)
        f->pause_ms = f->pause_ms * 2 < PAUSE_MAX_MS ? f->pause_ms * 2 : PAUSE_MAX_MS;
    f->report_ms = 0;
    pass_free(f);
}

/* The pass has not looked at all chunks, so the next one inherits what it knew. */
static void pass_break_off(struct backfill *f)
{
    MAP_EACH(e, &f->pass->unverified)
        (void)map_put_bytes(&f->unverified, slice_of(e->bytes, e->key), f);
    MAP_EACH(e, &f->pass->hopeless)
        (void)map_put_bytes(&f->hopeless, slice_of(e->bytes, e->key), f);
    pass_end(f, true);
}

static void sift_run(struct work *work)
{
    struct pass *p = CONTAINER_OF(work, struct pass, work);
    const struct backfill *f = p->backfill;
    uint32_t kept = 0, missing;
    work->status = p->has_seen_files || p->row_count == 0
                       ? 0
                       : store_find_missing(f->dt->store, f->layout, f->shard, &missing);
    p->has_seen_files = true;
    for (uint32_t i = 0; work->status == 0 && i < p->row_count; i++) {
        const struct rec_cold_chunk *row = &p->rows[i];
        struct chunk_id id =
            part_id(&row->id, f->layout, stripe_part_at(&row->id, f->layout, p->slot));
        struct chunk_version version = cold_version(&row->cold);
        struct store_entry e;
        int status = store_stat(f->dt->store, &id, &e);
        if (status != 0 || e.flags != 0 || e.layout != f->layout ||
            chunk_version_compare(&e.version, &version) != 0 ||
            map_get_bytes(&p->unverified, id_key(&row->id)))
            p->rows[kept++] = *row;
        work->status = status == -ERR_LOST_CHUNK ? 0 : status;
    }
    p->row_count = kept;
}

static void sift_done(struct work *work)
{
    struct backfill *f = CONTAINER_OF(work, struct pass, work)->backfill;
    if (f->dt->closing)
        return;
    store_status_note(f->dt, work->status);
    if (work->status != 0)
        pass_break_off(f);
    else
        pass_on(f);
}

static int take_rows(struct backfill *f, const struct rpc_reply *reply)
{
    struct pass *p = f->pass;
    struct msg_cold_list_r r;
    int status = reply->status != 0 ? reply->status : decode_cold_list_r(reply->body, &r);
    if (status != 0)
        return status;
    p->rows = xrealloc(p->rows, (r.chunks.count + 1) * sizeof *p->rows);
    p->row_count = p->row_next = 0;
    p->is_last = r.end != 0;
    for (; rec_cold_chunk_next(&r.chunks.raw, &p->rows[p->row_count]); p->row_count++) {
        const struct rec_cold_chunk *row = &p->rows[p->row_count];
        if (!cold_is_valid(&row->cold) || row->cold.layout != f->layout)
            return -ERR_PROTOCOL;
        p->after = row->id;
    }
    return 0;
}

static void on_rows(void *arg, struct rpc_reply *reply)
{
    struct backfill *f = arg;
    if (f->dt->closing)
        return;
    if (take_rows(f, reply) != 0) {
        pass_break_off(f);
        return;
    }
    f->pass->work = (struct work){.run = sift_run, .done = sift_done};
    CHECK(work_submit(f->dt->behind, &f->pass->work) == 0);
}

static void ask_rows(struct backfill *f)
{
    struct bytes body = {0};
    encode_cold_list(&body, &(struct msg_cold_list){
                                .layout = f->layout, .shard = f->shard, .after = f->pass->after});
    struct rpc_call_options options = {.code = MSG_cold_list,
                                       .body = bytes_slice(&body),
                                       .deadline_ms = loop_now_ms() + LIST_MS,
                                       .is_patient = true};
    (void)rpc_leader_call(f->dt->leader, &options, on_rows, f);
    bytes_release(&body);
}

static void on_made(void *arg, int status, const struct made *made)
{
    struct backfill *f = arg;
    struct pass *p = f->pass;
    struct parts *all = f->dt->parts;
    const struct chunk_id *id = &p->rows[p->row_next++].id;
    all->part_builds--;
    all->backfilled_bytes += made->bytes;
    all->backfilled_count += made->bytes > 0;
    if (status != 0) {
        char chunk[CHUNK_ID_TEXT_SIZE];
        chunk_id_format(id, chunk);
        log_debug("part.not_made", "chunk=%s shard=%u-%x error=%s", chunk, f->layout, f->shard,
                  err_name(status));
        p->has_failed = true;
        (void)map_put_bytes(&f->unverified, id_key(id), f);
    }
    if (status == -ERR_LOST_CHUNK ||
        (status == 0 ? made->has_lost : map_get_bytes(&p->hopeless, id_key(id)) != NULL))
        (void)map_put_bytes(&f->hopeless, id_key(id), f);
    part_build_destroy(p->part_build);
    p->part_build = NULL;
    pass_on(f);
}

/* With fewer than k in sync, a member that is away is worth the wait. With k it is not: what they
 * lack is rot, and the shard must become whole for all its other chunks. */
static bool may_keep_losses(const struct disk_target *dt, const struct shard *s, uint8_t layout)
{
    bool is_any_away = false;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        enum target_state state = shard_table_target(&dt->table, s->slot[i].target)->state;
        is_any_away = is_any_away || (state != TARGET_UP && state != TARGET_OUT);
    }
    return !is_any_away || shard_cold_in_sync(s, layout) >= layout_needed(layout);
}

static void make_next(struct backfill *f, const struct shard *s)
{
    struct pass *p = f->pass;
    const struct rec_cold_chunk *row = &p->rows[p->row_next];
    p->waits_for_part_build = f->dt->parts->part_builds == PART_BUILDS_MAX;
    if (p->waits_for_part_build)
        return;
    f->dt->parts->part_builds++;
    p->part_build = part_build_create(
        f->dt,
        &(struct part_build_order){.id = row->id,
                                   .cold = row->cold,
                                   .part = stripe_part_at(&row->id, f->layout, p->slot),
                                   .compresses = row->compresses != 0,
                                   .keeps_losses = map_get_bytes(&p->hopeless, id_key(&row->id)) &&
                                                   may_keep_losses(f->dt, s, f->layout),
                                   .bucket = &f->dt->parts->bucket,
                                   .done = on_made,
                                   .arg = f});
}

static void pass_on(struct backfill *f)
{
    struct pass *p = f->pass;
    const struct shard *s = own_shard(f->dt, f->layout, f->shard);
    if (!s || shard_cold_slot(s, f->layout, f->dt->target) != (int)p->slot ||
        f->dt->life != LIFE_SERVING)
        pass_break_off(f);
    else if (p->row_next < p->row_count)
        make_next(f, s);
    else if (!p->is_last)
        ask_rows(f);
    else
        pass_end(f, p->has_failed);
}

static void pass_start(struct backfill *f, const struct shard *s)
{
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
    ask_rows(f);
}

/* ---- all backfills ---- */

static void backfill_free(struct backfill *f)
{
    if (f->pass)
        pass_free(f);
    (void)map_remove(&f->dt->parts->backfills, key_of(f->layout, f->shard));
    map_release(&f->unverified);
    map_release(&f->hopeless);
    free(f);
}

static void report(struct backfill *f)
{
    struct disk_target *dt = f->dt;
    struct store_size size = store_shard_size(dt->store, f->layout, f->shard);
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

/* A backfill is kept until its pause is over, so that readers of a lost block start few passes. */
static void backfill_tick(struct backfill *f, uint64_t now_ms)
{
    const struct shard *s = own_shard(f->dt, f->layout, f->shard);
    bool is_new = is_syncing(f->dt, s, f->layout);
    if (f->pass) {
        if (f->pass->part_build)
            part_build_resume(f->pass->part_build);
        else if (f->pass->waits_for_part_build)
            pass_on(f);
    } else if (!s || (!is_new && !f->is_due && now_ms >= f->due_ms + PAUSE_MAX_MS)) {
        backfill_free(f);
    } else if (is_new && f->backfilled_epoch == s->epoch) {
        if (now_ms >= f->report_ms)
            report(f);
    } else if ((f->is_due ? now_ms >= f->due_ms : is_new) && f->dt->parts->passes < PASSES_MAX) {
        pass_start(f, s);
    }
}

/* A part with losses is tried again when its shard changes: a member may have returned. */
static void follow_table(struct disk_target *dt)
{
    TABLE_EACH(layout)
        for (uint32_t n = 0;
             layout_is_cold(layout) && dt->table.shards[layout] && n < dt->table.shard_count; n++) {
            const struct shard *s = &dt->table.shards[layout][n];
            if (s->changed_version <= dt->parts->table_version || !own_shard(dt, layout, n))
                continue;
            if (is_syncing(dt, s, layout))
                backfill_get(dt, layout, n)->due_ms = 0;
            else if (store_shard_size(dt->store, layout, n).lost > 0)
                backfill_get(dt, layout, n)->is_due = true;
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
    bucket_refill(&dt->parts->bucket, (int64_t)now_ms);
    MAP_EACH(e, &dt->parts->backfills)
        backfill_tick(e->value, now_ms);
}

void backfills_set_rate(struct disk_target *dt, uint64_t rate)
{
    if (rate != dt->parts->bucket.rate)
        bucket_set(&dt->parts->bucket, rate, (int64_t)loop_now_ms());
}

void backfills_tell(struct disk_target *dt, uint8_t layout, const struct chunk_id *part,
                    enum part_need need)
{
    struct chunk_id id = part_chunk(part);
    if (need == PART_FINE || dt->table.shard_count == 0 ||
        !own_shard(dt, layout, cold_shard_number(dt, &id)))
        return;
    struct backfill *f = backfill_get(dt, layout, cold_shard_number(dt, &id));
    f->is_due = true;
    if (need == PART_UNVERIFIED && f->unverified.count < UNVERIFIED_MAX)
        (void)map_put_bytes(&f->unverified, id_key(&id), f);
}

/* E8: any part of a stray may help. So the strays are needed while anything is lost or
 * unverified. */
int backfills_judge_offer(struct disk_target *dt, const struct msg_stray_offer *m, bool has_missed,
                          bool *ret_is_needed)
{
    if (has_missed)
        backfill_get(dt, m->layout, m->shard)->is_due = true;
    const struct shard *s = own_shard(dt, m->layout, m->shard);
    const struct backfill *f = map_get(&dt->parts->backfills, key_of(m->layout, m->shard));
    bool has_lost = store_shard_size(dt->store, m->layout, m->shard).lost > 0;
    if (!s || !shard_has_in_sync(s, m->layout, dt->target) ||
        (!has_lost && f && (f->pass || f->is_due)))
        return -ERR_NOT_SYNCED;
    if (has_lost && m->repairs)
        backfill_get(dt, m->layout, m->shard)->is_due = true;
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
    map_release(&dt->parts->backfills);
    map_release(&dt->parts->making);
    free(dt->parts);
}
