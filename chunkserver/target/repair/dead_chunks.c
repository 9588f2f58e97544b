/* Finds and deletes dead chunks, which belong to no file. The target sends the ids of its in-sync
 * chunks to the leader, in batches. A round takes an hour, or longer if the leader says so. A chunk
 * that the leader calls dead twice, some time apart, goes to trash/ through the core. The other
 * members of its shard are told to delete it, too.
 *
 * A verdict counts only while the target has a lease, and only from a leader that is not behind
 * this disk: restored metadata would call newer files dead (D4). The shard must be whole, so that
 * no resync brings the chunk back. First verdicts are kept only in memory.
 *
 * A power cut often damages chunks that were never committed. So the head of a shard asks about
 * its chunks with lost blocks at once, and does not report the dead ones as losses.
 *
 * A *verdict* is one answer of the leader that a chunk is dead. A shard is *whole* if all its slots
 * are in sync and up, and none moves. The *core* is the replication state machine in
 * chunkserver/chain, and trash/ is the disk's own directory for quarantined files. */
#include <stdlib.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    BATCH_MAX = 1024,
    FIRST_VERDICTS_MAX = 65536, /* more wait for the next round */
    EVERY_DEFAULT_MS = 3600000,
    VERDICT_GAP_DEFAULT_MS = 600000,
    DEADLINE_MS = 10000,
    RETRY_MS = 5000,
    LOSSES_MS = 15000, /* between two questions about a shard's new losses, */
    LOSSES_TRIES = 12, /* for as long as a dead writer's session and generation may take to end */
    REST_TIMES = 20,   /* a batch that had to read a disk, here or at the leader, slows the round */
};

struct first_verdict {
    struct chunk_id id;
    uint64_t since_ms;
    uint32_t round; /* of the latest verdict */
};

/* A replicated shard that this target is the head of, and that has chunks with lost blocks. It is
 * forgotten as soon as their number or the term changes, so that it hides no other loss. */
struct lossy_shard {
    struct store_shard at;
    uint64_t term;
    uint64_t dead_count; /* of at.size.lost */
    unsigned tries;
    uint64_t due_ms;
};

/* The chunks of one question to the leader. */
struct batch {
    struct disk_target *dt;
    struct store_shard at; /* of a question about losses */
    struct store_entry rows[BATCH_MAX];
    struct rec_chunk_ref asked[BATCH_MAX]; /* those of the rows that are sent, in order */
    uint32_t row_count, asked_count;
};

static uint64_t every_ms(const struct disk_target *dt)
{
    uint64_t own_ms = dt->config.inventory_ms ? dt->config.inventory_ms : EVERY_DEFAULT_MS;
    return dt->repair->dead_chunks.round_ms > own_ms ? dt->repair->dead_chunks.round_ms : own_ms;
}

/* True if this target is in sync in the shard, and the shard is whole. */
static bool is_settled(const struct disk_target *dt, uint8_t layout, uint32_t shard)
{
    const struct shard *s = shard_table_shard(&dt->table, layout, shard);
    enum slot_state state;
    return s && s->epoch != 0 && shard_has_member(s, layout, dt->target, &state) &&
           state == SLOT_INSYNC && table_shard_is_whole(dt, s, layout);
}

static struct slice id_key(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

static void first_verdict_drop(struct dead_chunks *v, struct first_verdict *d)
{
    const struct first_verdict *removed = map_remove_bytes(&v->first_verdicts, id_key(&d->id));
    CHECK(removed == d);
    free(d);
}

/* Voids the first verdict on a part that is about to be built again (E25). */
void dead_chunks_forget(struct disk_target *dt, const struct chunk_id *part)
{
    free(map_remove_bytes(&dt->repair->dead_chunks.first_verdicts, id_key(part)));
}

/* ---- an answer ---- */

/* Since the verdict, this target may have got the part's slot. Its backfill then rebuilds the
 * part. */
static void on_part_deleted(struct disk_target *dt, const struct rec_chunk_ref *part)
{
    backfills_tell(dt, part->layout, &part->id, PART_MISSED);
}

static void delete_chunk(struct disk_target *dt, const struct rec_chunk_ref *row)
{
    struct chain_event e = {.kind = CHAIN_EVENT_DELETE,
                            /* True: to trash/. */
                            .u.delete = {row->id, row->layout, row->shard, true}};
    const struct shard *s = shard_table_shard(&dt->table, row->layout, row->shard);
    /* D14: no resync may bring the chunk back. */
    CHECK(s && shard_has_in_sync(s, row->layout, dt->target) && s->move.incoming == 0);
    if (layout_is_cold(row->layout))
        deletes_dead_part(dt, row, on_part_deleted);
    else
        driver_event(dt, &e);
}

/* Errors do not matter: the member then finds the chunk in its own round. */
static void on_told(void *arg, struct rpc_reply *reply)
{
    (void)arg, (void)reply;
}

/* Has the other members delete the chunk now (S37). The rounds of two members are up to an hour
 * apart. A client's write to a chunk that only one of them has looks like a lost copy, and would
 * take a member out of the shard. */
static void tell_members(struct disk_target *dt, const struct rec_chunk_ref *row,
                         const struct msg_inventory_check_r *verdict)
{
    struct chain_view chain = shard_table_chain(&dt->table, row->layout, row->shard);
    struct msg_chunk_dead m = {.id = row->id,
                               .layout = row->layout,
                               .shard = row->shard,
                               .term = verdict->term,
                               .index = verdict->index};
    struct rpc_call_options options = {.code = MSG_chunk_dead};
    bytes_clear(&dt->body);
    encode_chunk_dead(&dt->body, &m);
    for (unsigned i = 0; i < chain.insync_count; i++)
        if (chain.member[i] != dt->target)
            (void)peers_call(dt, chain.member[i], options, on_told, NULL);
}

/* True if a verdict from this position of the Raft log counts: see the top of this file. */
static bool is_believed(const struct disk_target *dt, uint64_t term, uint64_t index)
{
    return target_has_lease(dt) &&
           stray_position_is_good(dt, (struct store_position){.term = term, .index = index});
}

/* Serves chunk_dead, in which another member passes on a second verdict. */
void dead_chunks_on_told(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_chunk_dead m;
    int status = decode_chunk_dead(take_request->body, &m);
    if (status == 0 && !(is_believed(dt, m.term, m.index) && is_settled(dt, m.layout, m.shard)))
        status = -ERR_STALE;
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    delete_chunk(dt, &(struct rec_chunk_ref){.id = m.id, .layout = m.layout, .shard = m.shard});
    rpc_answer(take_request, MESSAGE(done_r, .is_strained = 0));
}

/* Records a "dead" verdict. True if the chunk's first one came long enough ago. */
static bool is_dead_again(struct disk_target *dt, const struct rec_chunk_ref *row)
{
    struct dead_chunks *v = &dt->repair->dead_chunks;
    uint64_t apart_ms =
        dt->config.verdict_gap_ms ? dt->config.verdict_gap_ms : VERDICT_GAP_DEFAULT_MS;
    struct first_verdict *d = map_get_bytes(&v->first_verdicts, id_key(&row->id));
    if (!d && v->first_verdicts.count >= FIRST_VERDICTS_MAX)
        return false;
    if (!d) {
        d = xcalloc(1, sizeof *d);
        d->id = row->id;
        d->since_ms = loop_now_ms();
        (void)map_put_bytes(&v->first_verdicts, id_key(&row->id), d);
    }
    d->round = v->round;
    if (loop_now_ms() - d->since_ms < apart_ms)
        return false;
    first_verdict_drop(v, d);
    return true;
}

/* The reply must list a subset of the request, in the same order. Other rows are not believed. */
static void take_answer(const struct batch *b, const struct msg_inventory_check_r *r)
{
    struct disk_target *dt = b->dt;
    struct dead_chunks *v = &dt->repair->dead_chunks;
    struct rec_chunk_ref dead;
    struct slice at = r->dead.raw;
    bool more = rec_chunk_ref_next(&at, &dead);
    uint32_t said = 0, deleted = 0;
    CHECK(r->term == dt->heartbeat.term); /* no leader with old metadata deletes (D4) */
    for (uint32_t i = 0; i < b->asked_count; i++) {
        const struct rec_chunk_ref *row = &b->asked[i];
        struct first_verdict *d = map_get_bytes(&v->first_verdicts, id_key(&row->id));
        bool is_dead = more && chunk_id_equal(&dead.id, &row->id);
        if (is_dead)
            more = rec_chunk_ref_next(&at, &dead);
        if (!is_dead && d)
            first_verdict_drop(v, d); /* the leader no longer calls it dead */
        if (!is_dead || !is_settled(dt, row->layout, row->shard))
            continue;
        said++;
        if (!is_dead_again(dt, row))
            continue;
        deleted++;
        tell_members(dt, row, r);
        delete_chunk(dt, row);
    }
    if (said > 0)
        log_info("inventory.dead", "asked=%u dead=%u quarantined=%u", b->asked_count, said,
                 deleted);
}

/* ---- a batch ---- */

/* True if the answer was taken. */
static bool ask_leader(struct co *co, const struct batch *b)
{
    struct disk_target *dt = b->dt;
    struct msg_inventory_check m = {.target = dt->target,
                                    .incarnation = dt->info.incarnation,
                                    .chunks = {.count = b->asked_count, .items = b->asked}};
    struct rpc_call_options options = {.deadline_ms = loop_now_ms() + DEADLINE_MS};
    struct msg_inventory_check_r r;
    int status = co_call_leader(co, MESSAGE_OF(inventory_check, &m), options);
    if (status == 0)
        status = decode_inventory_check_r(co->reply.body, &r);
    if (status != 0) {
        log_debug("inventory.failed", "error=%s", err_name(status));
        return false;
    }
    dt->repair->dead_chunks.round_ms = r.round_ms;
    if (!is_believed(dt, r.term, r.index))
        return false;
    take_answer(b, &r);
    return true;
}

/* On a worker. */
static int list_rows(void *arg)
{
    struct batch *b = arg;
    return store_list_all(b->dt->store, &b->dt->repair->dead_chunks.cursor, b->rows, BATCH_MAX,
                          &b->row_count);
}

/* Ends a round. Drops the first verdicts that this round has not confirmed. */
static void round_end(struct disk_target *dt)
{
    struct dead_chunks *v = &dt->repair->dead_chunks;
    size_t cursor = 0;
    for (struct map_entry *e; (e = map_next(&v->first_verdicts, &cursor));) {
        struct first_verdict *d = e->value;
        if (d->round != v->round)
            first_verdict_drop(v, d);
    }
    CHECK(v->is_running); /* so no other batch has the cursor on a worker */
    v->cursor = (struct store_cursor){.started = false};
    v->round++;
}

/* Lists the next chunks of the index, and asks about those in settled shards. Then rests for
 * REST_TIMES as long as that has taken, but for one round at most. */
static void run_batch(struct co *co, void *arg)
{
    struct disk_target *dt = arg;
    struct batch *b = xcalloc(1, sizeof *b);
    b->dt = dt;
    uint64_t begun_ms = loop_now_ms();
    int status = co_work(co, dt->pool, list_rows, b);
    for (uint32_t i = 0; status == 0 && i < b->row_count; i++) {
        const struct store_entry *e = &b->rows[i];
        if (is_settled(dt, e->layout, e->shard))
            b->asked[b->asked_count++] =
                (struct rec_chunk_ref){.id = e->id,
                                       .layout = e->layout,
                                       .shard = e->shard,
                                       .has_lost = (e->flags & STORE_ENTRY_LOST) != 0};
    }
    if (status == 0 && b->row_count < BATCH_MAX)
        round_end(dt);
    if (b->asked_count > 0)
        (void)ask_leader(co, b);
    free(b);
    struct dead_chunks *v = &dt->repair->dead_chunks;
    uint64_t now_ms = loop_now_ms(), rest_ms = REST_TIMES * (now_ms - begun_ms);
    uint64_t rested_ms = now_ms + (rest_ms < every_ms(dt) ? rest_ms : every_ms(dt));
    v->due_ms = rested_ms > v->due_ms ? rested_ms : v->due_ms;
    v->is_running = false;
}

/* ---- chunks with lost blocks ---- */

static bool is_current(const struct disk_target *dt, const struct lossy_shard *l)
{
    return l->term == dt->heartbeat.term &&
           l->at.size.lost == store_shard_size(dt->store, l->at.layout, l->at.shard).lost;
}

uint64_t dead_chunks_among_lost(const struct disk_target *dt, const struct store_shard *at)
{
    const struct lossy_shard *l =
        map_get(&dt->repair->dead_chunks.lossy, shard_key(at->layout, at->shard));
    return l && l->term == dt->heartbeat.term && l->at.size.lost == at->size.lost ? l->dead_count
                                                                                  : 0;
}

/* On a worker. Any beyond BATCH_MAX go on counting as losses. */
static int list_lost(void *arg)
{
    struct batch *b = arg;
    struct store_cursor cursor = {.started = false};
    int status;
    do {
        status = store_list(b->dt->store, b->at.layout, b->at.shard, &cursor, b->rows, BATCH_MAX,
                            &b->row_count);
        for (uint32_t i = 0; status == 0 && i < b->row_count && b->asked_count < BATCH_MAX; i++)
            if (b->rows[i].flags & STORE_ENTRY_LOST)
                b->asked[b->asked_count++] = (struct rec_chunk_ref){.id = b->rows[i].id,
                                                                    .layout = b->at.layout,
                                                                    .shard = b->at.shard,
                                                                    .has_lost = 1};
    } while (status == 0 && b->row_count > 0 && b->asked_count < BATCH_MAX);
    return status;
}

/* Asks about the losses of one shard, if that is due. After LOSSES_TRIES it asks once a round. */
static void judge_losses_of(struct co *co, const struct store_shard *at)
{
    struct disk_target *dt = co->dt;
    struct dead_chunks *v = &dt->repair->dead_chunks;
    uint64_t key = shard_key(at->layout, at->shard);
    struct lossy_shard *l = map_get(&v->lossy, key);
    if (l && loop_now_ms() < l->due_ms)
        return;
    if (!l) {
        l = xmalloc(sizeof *l);
        *l = (struct lossy_shard){.at = *at, .term = dt->heartbeat.term};
        (void)map_put(&v->lossy, key, l);
    }
    l->due_ms = ++l->tries < LOSSES_TRIES ? 0 : loop_now_ms() + every_ms(dt);
    struct batch *b = xcalloc(1, sizeof *b);
    b->dt = dt;
    b->at = *at;
    bool is_answered = co_work(co, dt->behind, list_lost, b) == 0 && ask_leader(co, b);
    l = map_get(&v->lossy, key); /* it may have been forgotten meanwhile */
    if (l && is_answered && is_current(dt, l) && b->asked_count <= l->at.size.lost) {
        l->dead_count = 0;
        for (uint32_t i = 0; i < b->asked_count; i++)
            l->dead_count += map_get_bytes(&v->first_verdicts, id_key(&b->asked[i].id)) != NULL;
    }
    free(b);
}

static void judge_losses(struct co *co, void *arg)
{
    struct disk_target *dt = arg;
    struct store_shard at = {.layout = 0};
    while (co_status(co) == 0 && store_next_shard(dt->store, &at))
        if (at.size.lost > 0 && !layout_is_cold(at.layout) && is_settled(dt, at.layout, at.shard) &&
            shard_table_chain(&dt->table, at.layout, at.shard).member[0] == dt->target)
            judge_losses_of(co, &at);
    dt->repair->dead_chunks.losses_due_ms = loop_now_ms() + LOSSES_MS;
    dt->repair->dead_chunks.is_judging_losses = false;
}

static void tend_losses(struct disk_target *dt)
{
    struct dead_chunks *v = &dt->repair->dead_chunks;
    MAP_EACH(e, &v->lossy)
        if (!is_current(dt, e->value))
            free(map_remove(&v->lossy, e->key));
    if (v->is_judging_losses || loop_now_ms() < v->losses_due_ms || !target_has_lease(dt))
        return;
    v->is_judging_losses = true;
    (void)co_start(dt, judge_losses, dt);
}

/* ---- life ---- */

/* Spreads the batches evenly over the round. */
void dead_chunks_tick(struct disk_target *dt)
{
    struct dead_chunks *v = &dt->repair->dead_chunks;
    uint64_t now_ms = loop_now_ms();
    if (dt->life != LIFE_SERVING)
        return;
    tend_losses(dt);
    if (v->is_running || now_ms < v->due_ms)
        return;
    if (!target_has_lease(dt) || dt->table.version < dt->repair->stray.heard_table) {
        v->due_ms = now_ms + (every_ms(dt) < RETRY_MS ? every_ms(dt) : RETRY_MS);
        return;
    }
    uint64_t batches = dt->housekeeping.space.chunk_count / BATCH_MAX + 1;
    v->due_ms = now_ms + every_ms(dt) / batches;
    v->is_running = true;
    (void)co_start(dt, run_batch, dt);
}

/* The random delay keeps servers that start together from asking together. */
void dead_chunks_start(struct disk_target *dt)
{
    dt->repair->dead_chunks.due_ms = loop_now_ms() + random_u64() % every_ms(dt);
    dt->repair->dead_chunks.losses_due_ms = loop_now_ms() + LOSSES_MS;
}

void dead_chunks_release(struct disk_target *dt)
{
    map_release_and_free(&dt->repair->dead_chunks.first_verdicts);
    map_release_and_free(&dt->repair->dead_chunks.lossy);
}
