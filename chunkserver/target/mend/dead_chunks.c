/* Finds and deletes dead chunks, which belong to no file. The target sends the ids of its in-sync
 * chunks to the leader, in batches. A round takes an hour, or longer if the leader says so. A chunk
 * that the leader calls dead twice, some time apart, goes to trash/ through the core. The other
 * members of its shard are told to delete it, too.
 *
 * A verdict counts only while the target has a lease, and only from a leader that is not behind
 * this disk: restored metadata would call newer files dead (D4). The shard must be whole, so that
 * no resync brings the chunk back. First verdicts ("doubts") are kept only in memory. */
#include <stdlib.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/mend/mend.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    BATCH_MAX = 1024,
    DOUBTS_MAX = 65536, /* more wait for the next round */
    EVERY_DEFAULT_MS = 3600000,
    DOUBT_DEFAULT_MS = 600000,
    DEADLINE_MS = 10000,
    RETRY_MS = 5000,
};

struct doubt {
    struct chunk_id id;
    uint64_t since_ms;
    uint32_t round; /* of the latest verdict */
};

static uint64_t every_ms(const struct chunkserver *cs)
{
    uint64_t own_ms = cs->config.inventory_ms ? cs->config.inventory_ms : EVERY_DEFAULT_MS;
    return cs->mend->dead_chunks.round_ms > own_ms ? cs->mend->dead_chunks.round_ms : own_ms;
}

/* True if this target is in sync in the shard, and the shard is whole. */
static bool is_settled(const struct chunkserver *cs, uint8_t layout, uint32_t shard)
{
    const struct shard *s = shard_table_shard(&cs->table, layout, shard);
    enum slot_state state;
    return s && s->epoch != 0 && shard_has_member(s, layout, cs->target, &state) &&
           state == SLOT_INSYNC && table_shard_is_whole(cs, s, layout);
}

static struct slice id_key(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

static void doubt_drop(struct dead_chunks *v, struct doubt *d)
{
    (void)map_remove_bytes(&v->doubts, id_key(&d->id));
    free(d);
}

/* ---- an answer ---- */

/* Since the verdict, this target may have got the part's slot. */
static void on_part_deleted(struct chunkserver *cs, const struct rec_chunk_ref *part)
{
    backfills_tell(cs, part->layout, &part->id, PART_MISSED);
}

static void delete_chunk(struct chunkserver *cs, const struct rec_chunk_ref *row)
{
    struct chain_event e = {.kind = CHAIN_EVENT_DELETE,
                            .u.delete = {row->id, row->layout, row->shard, true}};
    if (layout_is_cold(row->layout))
        deletes_dead_part(cs, row, on_part_deleted);
    else
        driver_event(cs, &e);
}

/* Errors do not matter: the member then finds the chunk in its own round. */
static void on_told(void *arg, struct rpc_reply *reply)
{
    (void)arg, (void)reply;
}

/* Has the other members delete the chunk now (S37). The rounds of two members are up to an hour
 * apart. A client's write to a chunk that only one of them has looks like a lost copy, and would
 * take a member out of the shard. */
static void tell_members(struct chunkserver *cs, const struct rec_chunk_ref *row,
                         const struct msg_inventory_check_r *verdict)
{
    struct chain_view chain = shard_table_chain(&cs->table, row->layout, row->shard);
    struct msg_chunk_dead m = {.id = row->id,
                               .layout = row->layout,
                               .shard = row->shard,
                               .term = verdict->term,
                               .index = verdict->index};
    bytes_clear(&cs->body);
    encode_chunk_dead(&cs->body, &m);
    for (unsigned i = 0; i < chain.insync_count; i++)
        if (chain.member[i] != cs->target)
            (void)peers_call(cs, chain.member[i], MSG_chunk_dead, NULL, on_told, NULL);
}

static bool is_believed(const struct chunkserver *cs, uint64_t term, uint64_t index)
{
    return target_has_lease(cs) &&
           stray_position_is_good(cs, (struct store_position){.term = term, .index = index});
}

void dead_chunks_on_told(struct chunkserver *cs, struct rpc_request *take_request)
{
    struct msg_chunk_dead m;
    int status = decode_chunk_dead(take_request->body, &m);
    if (status == 0 && !(is_believed(cs, m.term, m.index) && is_settled(cs, m.layout, m.shard)))
        status = -ERR_STALE;
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    delete_chunk(cs, &(struct rec_chunk_ref){.id = m.id, .layout = m.layout, .shard = m.shard});
    bytes_clear(&cs->body);
    encode_done_r(&cs->body, &(struct msg_done_r){0});
    rpc_reply(take_request, MSG_done_r, bytes_slice(&cs->body), NULL, 0);
}

/* Records a "dead" verdict. True if the chunk's first one came long enough ago. */
static bool doubt_again(struct chunkserver *cs, const struct rec_chunk_ref *row)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    uint64_t apart_ms = cs->config.doubt_ms ? cs->config.doubt_ms : DOUBT_DEFAULT_MS;
    struct doubt *d = map_get_bytes(&v->doubts, id_key(&row->id));
    if (!d && v->doubts.count >= DOUBTS_MAX)
        return false;
    if (!d) {
        d = xcalloc(1, sizeof *d);
        d->id = row->id;
        d->since_ms = loop_now_ms();
        (void)map_put_bytes(&v->doubts, id_key(&row->id), d);
    }
    d->round = v->round;
    if (loop_now_ms() - d->since_ms < apart_ms)
        return false;
    doubt_drop(v, d);
    return true;
}

/* The reply must list a subset of the request, in the same order. Other rows are not believed. */
static void take_answer(struct chunkserver *cs, const struct msg_inventory_check_r *r)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    struct rec_chunk_ref dead;
    struct slice at = r->dead.raw;
    bool more = rec_chunk_ref_next(&at, &dead);
    uint32_t said = 0, deleted = 0;
    for (uint32_t i = 0; i < v->asked_count; i++) {
        const struct rec_chunk_ref *row = &v->asked[i];
        struct doubt *d = map_get_bytes(&v->doubts, id_key(&row->id));
        bool is_dead = more && chunk_id_equal(&dead.id, &row->id);
        if (is_dead)
            more = rec_chunk_ref_next(&at, &dead);
        if (!is_dead && d)
            doubt_drop(v, d); /* the leader no longer calls it dead */
        if (!is_dead || !is_settled(cs, row->layout, row->shard))
            continue;
        said++;
        if (!doubt_again(cs, row))
            continue;
        deleted++;
        tell_members(cs, row, r);
        delete_chunk(cs, row);
    }
    if (said > 0)
        log_info("inventory.dead", "asked=%u dead=%u quarantined=%u", v->asked_count, said,
                 deleted);
}

static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct chunkserver *cs = arg;
    struct dead_chunks *v = &cs->mend->dead_chunks;
    struct msg_inventory_check_r r = {0};
    v->asking = false;
    if (cs->closing)
        return;
    int status = reply->status;
    if (status == 0)
        status = decode_inventory_check_r(reply->body, &r);
    if (status == 0)
        v->round_ms = r.round_ms;
    if (status == 0 && is_believed(cs, r.term, r.index))
        take_answer(cs, &r);
    else if (status != 0)
        log_debug("inventory.failed", "error=%s", err_name(status));
}

/* ---- a question ---- */

static void ask(struct chunkserver *cs)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    struct bytes body = {0};
    struct msg_inventory_check m = {.target = cs->target,
                                    .incarnation = cs->info.incarnation,
                                    .chunks = {.count = v->asked_count, .items = v->asked}};
    encode_inventory_check(&body, &m);
    struct rpc_call_options options = {.code = MSG_inventory_check,
                                       .body = bytes_slice(&body),
                                       .deadline_ms = loop_now_ms() + DEADLINE_MS};
    v->asking = true;
    (void)rpc_leader_call(cs->leader, &options, on_answer, cs);
    bytes_release(&body);
}

static void list_run(struct work *work)
{
    struct dead_chunks *v = CONTAINER_OF(work, struct dead_chunks, work);
    struct chunkserver *cs = CONTAINER_OF(v, struct mend, dead_chunks)->cs;
    work->status = store_list_all(cs->store, &v->cursor, v->rows, BATCH_MAX, &v->row_count);
}

/* Ends a round. Drops the doubts that this round has not confirmed. */
static void round_end(struct chunkserver *cs)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    size_t cursor = 0;
    for (struct map_entry *e; (e = map_next(&v->doubts, &cursor));) {
        struct doubt *d = e->value;
        if (d->round != v->round)
            doubt_drop(v, d);
    }
    v->cursor = (struct store_cursor){.started = false};
    v->round++;
}

static void list_done(struct work *work)
{
    struct dead_chunks *v = CONTAINER_OF(work, struct dead_chunks, work);
    struct chunkserver *cs = CONTAINER_OF(v, struct mend, dead_chunks)->cs;
    v->listing = false;
    if (cs->closing)
        return;
    store_status_note(cs, work->status);
    if (work->status != 0)
        return;
    v->asked_count = 0;
    for (uint32_t i = 0; i < v->row_count; i++) {
        const struct store_entry *e = &v->rows[i];
        if (is_settled(cs, e->layout, e->shard))
            v->asked[v->asked_count++] =
                (struct rec_chunk_ref){.id = e->id, .layout = e->layout, .shard = e->shard};
    }
    if (v->row_count < BATCH_MAX)
        round_end(cs);
    if (v->asked_count > 0)
        ask(cs);
}

/* Spreads the batches evenly over the round. */
void dead_chunks_tick(struct chunkserver *cs)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    uint64_t now_ms = loop_now_ms();
    if (v->listing || v->asking || now_ms < v->due_ms || cs->life != LIFE_SERVING)
        return;
    if (!target_has_lease(cs) || cs->table.version < cs->mend->stray.heard_table) {
        v->due_ms = now_ms + (every_ms(cs) < RETRY_MS ? every_ms(cs) : RETRY_MS);
        return;
    }
    uint64_t batches = cs->housekeeping.space.chunk_count / BATCH_MAX + 1;
    v->due_ms = now_ms + every_ms(cs) / batches;
    v->work = (struct work){.run = list_run, .done = list_done};
    v->listing = work_submit(cs->pool, &v->work) == 0;
}

/* The random delay keeps servers that start together from asking together. */
void dead_chunks_start(struct chunkserver *cs)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    v->rows = xcalloc(BATCH_MAX, sizeof *v->rows);
    v->asked = xcalloc(BATCH_MAX, sizeof *v->asked);
    v->due_ms = loop_now_ms() + random_u64() % every_ms(cs);
}

void dead_chunks_release(struct chunkserver *cs)
{
    struct dead_chunks *v = &cs->mend->dead_chunks;
    map_release_and_free(&v->doubts);
    free(v->rows);
    free(v->asked);
}
