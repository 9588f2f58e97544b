/* Gets a *window*, a run of blocks, of one part of an erasure-coded chunk, and then calls
 * order.done.
 *
 * A chunk is cut into k *pieces*, and m pieces of parity follow. A part is one piece behind a
 * *head*, which has the chunk's CRCs and is the same in all parts. Block r of all pieces is *row*
 * r, and any k blocks of a row give the others. The *holder* of a part is the member that should
 * have it.
 *
 *   1. list_sources ranks the *sources*, each of which is a target and a part.
 *   2. `advance` starts an *ask*, the read of one source, for as many as are needed. That is one
 *      while the wanted part itself is being read, and else as many as the worst row lacks.
 *   3. Each ask passes through a worker, which reads the local part or verifies the reply. ask_end
 *      adds its good blocks to the window, and calls `advance` again.
 *   4. If blocks of the wanted part are still missing at the end, `solve` decodes them.
 *
 * For example, the code is 4+2, and part 1 is wanted. Its holder sends all rows but row 7. Four
 * other parts are then asked, and row 7 is decoded from them.
 *
 * When a chunk is first encoded, order.replica is set, and no part exists yet. The sources are then
 * ranges of the old chunk: one piece for a part with data, and all k for parity. They are read from
 * that replica, or from the parts of the chunk's old code (order.source).
 *
 * Each block is verified against its CRC before it is used, so a bad source costs time but gives no
 * wrong bytes. The result says which blocks are good, and whether a source was silent. The caller
 * decides from that whether a block is lost or only unavailable.
 *
 * Several sources are asked in parallel, so this is no coroutine. An ask is *late* after HEDGE_MS
 * without progress, and further sources are then asked in its place. So a disk that hangs delays a
 * read only once. An ask that makes progress on a slow link is not late: asking others would
 * multiply the load (B21). */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "common/base/xalloc.h"

enum { HEDGE_MS = 1000, ANY_PART = SLOTS_MAX };

struct source {
    uint32_t target;
    uint8_t part; /* ANY_PART: it is no member, and may have a stray */
    bool is_in_sync;
};

struct fetch {
    struct disk_target *dt;
    struct fetch_order order;
    bool is_head;         /* the window is in the head, so any part can supply it */
    struct bytes sources; /* struct source, the best first */
    size_t source_next;
    struct list asks;
    struct loop_timer hedge;
    struct window window;
    struct buf *bufs[SLOTS_MAX]; /* of window.data */
    uint32_t own_count;          /* good blocks of the part on this disk */
    struct fetched result;
    struct work work;
};

/* One source that is being read. It may outlive its fetch. */
struct ask {
    struct list node;
    struct fetch *fetch; /* NULL: no longer wanted */
    struct disk_target *dt;
    struct source source;
    struct cold cold;
    bool is_own, is_late; /* the first: it reads a part on this disk */
    uint64_t moved_ms;    /* when it last made progress; 0 = never */
    enum part_need need;  /* of an own part */
    int status;
    struct work work;
    struct buf *data;
    struct part_blocks blocks; /* of a replica they have the source's id, and may be fewer */
    uint32_t crcs[WINDOW_BLOCKS];
    bool good[WINDOW_BLOCKS];
};

static void advance(struct fetch *f);

static void submit(const struct fetch *f, struct work *work)
{
    CHECK(work_submit(f->order.is_repair ? f->dt->behind : f->dt->pool, work) == 0);
}

/* ---- the sources ---- */

/* Skips a source that is listed already, or whose target is down. */
static void add_source(struct fetch *f, uint32_t target, unsigned part, bool is_in_sync)
{
    const struct target *t = shard_table_target(&f->dt->table, target);
    const struct source *all = (const void *)f->sources.data;
    for (size_t i = 0; part != ANY_PART && i < f->sources.size / sizeof *all; i++)
        if (all[i].target == target && all[i].part == part)
            return;
    if (target == f->dt->target || (t && t->state == TARGET_UP))
        bytes_append(&f->sources, &(struct source){target, (uint8_t)part, is_in_sync}, sizeof *all);
}

static void add_member_with_part(struct fetch *f, const struct shard *s, unsigned part)
{
    const struct slot *slot = &s->slot[stripe_slot_of(&f->order.id, f->order.cold.layout, part)];
    add_source(f, slot->target, part, slot->state == SLOT_INSYNC);
}

/* Adds the holders of the other parts: first this disk, then those in sync, and then the rest. */
static void add_others(struct fetch *f, const struct shard *s)
{
    uint8_t layout = f->order.cold.layout;
    for (unsigned rank = 0; rank < 3; rank++)
        for (unsigned part = 0; part < layout_copies(layout); part++) {
            const struct slot *slot = &s->slot[stripe_slot_of(&f->order.id, layout, part)];
            unsigned its = slot->target == f->dt->target ? 0 : slot->state == SLOT_INSYNC ? 1 : 2;
            if (its == rank && part != f->order.part)
                add_member_with_part(f, s, part);
        }
}

/* The order is: for a repair, the old part on this disk; the holder of the wanted part; the holders
 * of the other parts; and for a repair, all disks of the class, which may have strays. With
 * avoids_holder, the holder comes after the others, because it has just failed the client. */
static void list_sources(struct fetch *f)
{
    const struct fetch_order *o = &f->order;
    const struct shard_table *t = &f->dt->table;
    const struct shard *s = shard_table_shard(t, o->cold.layout, cold_shard_number(f->dt, &o->id));
    if (o->replica != 0) {
        for (unsigned part = 0; part < layout_needed(o->cold.layout); part++)
            if (part == o->part || o->part >= layout_needed(o->cold.layout))
                add_source(f, o->replica, part, true);
        f->result.has_silent = f->sources.size == 0;
        return;
    }
    if (o->is_repair)
        add_source(f, f->dt->target, o->part, false);
    if (s && !o->avoids_holder)
        add_member_with_part(f, s, o->part);
    if (s) {
        add_others(f, s);
        add_member_with_part(f, s, o->part);
    }
    for (unsigned i = 0; o->is_repair && i < t->target_count; i++)
        if (t->targets[i].disk_class == layout_class(o->cold.layout))
            add_source(f, t->targets[i].id, ANY_PART, false);
}

/* ---- the end ---- */

static void abandon_asks(struct fetch *f)
{
    loop_timer_stop(&f->hedge);
    LIST_EACH_OF(struct ask, a, &f->asks, node) {
        list_remove(&a->node);
        a->fetch = NULL;
    }
}

/* Reports the result, and frees the fetch. `gained` counts the good blocks that this disk
 * lacked. */
static void finish(struct fetch *f, int status)
{
    struct fetched *r = &f->result;
    abandon_asks(f);
    for (uint32_t row = 0; row < f->window.count; row++) {
        r->good[row] = window_has(&f->window, row);
        r->bad_count += !r->good[row];
    }
    r->gained = f->window.count - r->bad_count - f->own_count;
    r->data = f->bufs[f->order.part];
    f->order.done(f->order.arg, f->dt->closing ? -ERR_CLOSED : status, r);
    for (unsigned part = 0; part < SLOTS_MAX; part++)
        buf_unref(f->bufs[part]);
    bytes_release(&f->sources);
    free(f);
}

static void solve_run(struct work *work)
{
    work->status = window_solve(&CONTAINER_OF(work, struct fetch, work)->window);
}

static void solve_done(struct work *work)
{
    finish(CONTAINER_OF(work, struct fetch, work), work->status);
}

static void solve(struct fetch *f)
{
    unsigned part = f->order.part;
    abandon_asks(f);
    if (!f->bufs[part]) {
        f->bufs[part] = buf_create((size_t)f->window.count * BLOCK_SIZE);
        f->window.data[part] = f->bufs[part]->data;
    }
    f->work = (struct work){.run = solve_run, .done = solve_done};
    submit(f, &f->work);
}

/* ---- one source ---- */

/* Adds the good blocks of an ask to the window. window.good has, for each row, a bit for each part.
 * The first ask of a part supplies its buffer, and later ones fill the gaps. */
static void take_blocks(struct fetch *f, struct ask *a)
{
    struct window *w = &f->window;
    unsigned part = f->is_head ? w->wanted : a->source.part;
    bool is_first = !f->bufs[part];
    if (is_first) {
        f->bufs[part] = buf_ref(a->data);
        w->data[part] = a->data->data;
    }
    const bool *bad = f->order.replica != 0 ? memchr(a->good, 0, a->blocks.count) : NULL;
    if (bad) {
        f->result.has_suspect = true;
        f->result.suspect = a->blocks.first + (uint32_t)(bad - a->good);
    }
    for (uint32_t row = 0; row < w->count; row++) {
        size_t at = (size_t)row * BLOCK_SIZE;
        if (!a->good[row] || (w->good[row] >> part & 1))
            continue;
        if (!is_first)
            memcpy(w->data[part] + at, a->data->data + at, BLOCK_SIZE);
        w->good[row] |= (uint16_t)(1u << part);
        f->own_count += a->is_own && a->source.part == w->wanted;
    }
    f->result.has_any = true;
}

/* An in-sync member has its own part rebuilt if that is missing or bad. A failed ask
 * counts in the result: as `lacking` if an in-sync member has no such part, and as has_silent after
 * any other error. Silence of a non-member counts only with needs_all. A block that the old code
 * cannot decode is lost, and no silence. */
static void ask_end(struct ask *a, int status)
{
    struct fetch *f = a->fetch;
    struct disk_target *dt = a->dt;
    if (a->is_own && !dt->closing) {
        store_status_note(dt, status);
        if (a->source.is_in_sync)
            backfills_tell(dt, a->cold.layout, &a->blocks.id, a->need);
    }
    if (f) {
        bool is_lost = status == -ERR_CORRUPT && f->order.source.layout != 0;
        list_remove(&a->node);
        if (status == 0)
            take_blocks(f, a);
        else if (status == -ERR_LOST_CHUNK)
            f->result.lacking += a->source.is_in_sync;
        else if (!is_lost && (a->source.part != ANY_PART || f->order.needs_all))
            f->result.has_silent = true;
    }
    buf_unref(a->data);
    free(a);
    if (f)
        advance(f);
}

static void ask_run(struct work *work)
{
    struct ask *a = CONTAINER_OF(work, struct ask, work);
    if (a->is_own) {
        a->status = part_load(a->dt->store, &a->cold, &a->blocks);
        a->need = part_need_of(a->dt->store, &a->cold, &a->blocks, a->status);
    } else if (a->status == 0) {
        (void)blocks_verify(&a->blocks);
    }
}

static void ask_done(struct work *work)
{
    struct ask *a = CONTAINER_OF(work, struct ask, work);
    ask_end(a, a->status);
}

/* Makes the ask's buffer a whole window. Behind the chunk's end a piece has zeros. */
static int take_payload(struct ask *a, struct rpc_reply *reply, struct slice crcs)
{
    size_t size = (size_t)a->blocks.count * BLOCK_SIZE;
    size_t whole = (size_t)a->fetch->window.count * BLOCK_SIZE;
    if (reply->payload_size != size || crcs.size != a->blocks.count * sizeof *a->crcs)
        return -ERR_PROTOCOL;
    memcpy(a->crcs, crcs.data, crcs.size);
    a->data = size == whole ? buf_ref(reply->payload) : buf_create(whole);
    if (size < whole) {
        memcpy(a->data->data, reply->payload->data, size);
        memset(a->data->data + size, 0, whole - size);
    }
    a->blocks.data = a->data->data;
    return 0;
}

static int take_reply(struct ask *a, struct rpc_reply *reply)
{
    const struct fetch_order *o = &a->fetch->order;
    struct msg_part_read_r part;
    struct msg_chunk_read_r read;
    if (o->replica != 0) {
        if (decode_chunk_read_r(reply->body, &read) != 0 || read.version_seq != o->version.seq ||
            read.version_epoch != o->version.epoch)
            return -ERR_STALE;
        return take_payload(a, reply, read.crcs);
    }
    if (decode_part_read_r(reply->body, &part) != 0 || part.part >= layout_copies(o->cold.layout))
        return -ERR_PROTOCOL;
    a->source.part = part.part;
    a->blocks.id = part_id(&o->id, o->cold.layout, part.part);
    return take_payload(a, reply, part.crcs);
}

/* Even an error passes through a worker, because the shard table may be in the middle of an update
 * while this callback runs. */
static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct ask *a = arg;
    if (!a->fetch || a->dt->closing) {
        ask_end(a, -ERR_CLOSED);
        return;
    }
    a->status = reply->status != 0 ? reply->status : take_reply(a, reply);
    submit(a->fetch, &a->work);
}

static void on_progress(void *arg)
{
    struct ask *a = arg;
    a->moved_ms = loop_now_ms();
    if (a->fetch && a->fetch->order.progress)
        a->fetch->order.progress(a->fetch->order.arg);
}

static bool call_source(struct ask *a, uint16_t code)
{
    struct rpc_call_options options = {
        .code = code, .progress = on_progress, .bulk_bytes = a->blocks.count * BLOCK_SIZE};
    return peers_call(a->dt, a->source.target, options, on_reply, a);
}

/* Asks a target for its part. A non-member may send any part of which the window still lacks a
 * block. False if no call was made. */
static bool call_member(struct fetch *f, struct ask *a)
{
    struct msg_part_read m = {
        .id = f->order.id, .cold = f->order.cold, .first = f->order.first, .count = f->order.count};
    uint16_t known = UINT16_MAX;
    for (uint32_t row = 0; row < f->window.count; row++)
        known &= f->window.good[row];
    m.parts = (uint16_t)(a->source.part == ANY_PART
                             ? ((1u << layout_copies(m.cold.layout)) - 1) & ~(unsigned)known
                             : 1u << a->source.part);
    if (m.parts == 0)
        return false;
    bytes_clear(&f->dt->body);
    encode_part_read(&f->dt->body, &m);
    return call_source(a, MSG_part_read);
}

/* Reads blocks of a chunk that gets another code. The member that has the first of them need not
 * decode, so it is asked if it is up. */
static bool call_old_parts(struct fetch *f, struct ask *a)
{
    const struct fetch_order *o = &f->order;
    struct msg_cold_read m = {.id = o->source_id,
                              .shard = table_shard_of_chunk(f->dt, &o->source_id, o->source.layout),
                              .cold = o->source,
                              .offset = a->blocks.first * BLOCK_SIZE,
                              .length = a->blocks.count * BLOCK_SIZE};
    const struct shard *s = shard_table_shard(&f->dt->table, o->source.layout, m.shard.shard);
    unsigned part = a->blocks.first / cold_piece_blocks(&o->source);
    uint32_t holder = s ? s->slot[stripe_slot_of(&o->source_id, o->source.layout, part)].target : 0;
    const struct target *t = shard_table_target(&f->dt->table, holder);
    if (t && t->state == TARGET_UP && !t->aside)
        a->source.target = holder;
    bytes_clear(&f->dt->body);
    encode_cold_read(&f->dt->body, &m);
    return call_source(a, MSG_cold_read);
}

/* Reads the range of the old chunk that corresponds to the window of this piece. False if no call
 * was made: the target is unknown, or the window lies behind the chunk's end, and so is all
 * zeros. */
static bool call_replica(struct fetch *f, struct ask *a)
{
    const struct fetch_order *o = &f->order;
    uint32_t blocks = cold_blocks(&o->cold);
    uint32_t first =
        a->source.part * cold_piece_blocks(&o->cold) + o->first - cold_head_blocks(&o->cold);
    uint32_t left = first < blocks ? blocks - first : 0;
    a->blocks.id = o->source_id;
    a->blocks.first = first;
    a->blocks.count = left < o->count ? left : o->count;
    memset(a->good, true, sizeof a->good);
    if (left == 0) {
        a->data = buf_create((size_t)o->count * BLOCK_SIZE);
        memset(a->data->data, 0, (size_t)o->count * BLOCK_SIZE);
        a->status = 0;
        return false;
    }
    if (o->source.layout != 0)
        return call_old_parts(f, a);
    struct msg_chunk_read m = {.id = o->source_id,
                               .shard =
                                   table_shard_of_chunk(f->dt, &o->source_id, o->cold.warm_layout),
                               .offset = first * BLOCK_SIZE,
                               .length = a->blocks.count * BLOCK_SIZE};
    bytes_clear(&f->dt->body);
    encode_chunk_read(&f->dt->body, &m);
    return call_source(a, MSG_chunk_read);
}

static void ask_start(struct fetch *f, struct source source)
{
    const struct fetch_order *o = &f->order;
    struct ask *a = xcalloc(1, sizeof *a);
    a->fetch = f;
    a->dt = f->dt;
    a->source = source;
    a->cold = o->cold;
    a->is_own = source.target == f->dt->target && source.part != ANY_PART && o->replica == 0;
    a->blocks = (struct part_blocks){
        part_id(&o->id, o->cold.layout, source.part), o->first, o->count, NULL, a->crcs, a->good};
    a->work = (struct work){.run = ask_run, .done = ask_done};
    a->status = -ERR_UNREACHABLE;
    list_append(&f->asks, &a->node);
    if (a->is_own) {
        a->data = buf_create((size_t)o->count * BLOCK_SIZE);
        a->blocks.data = a->data->data;
    }
    if (a->is_own || !(o->replica != 0 ? call_replica(f, a) : call_member(f, a)))
        submit(f, &a->work);
    loop_timer_start_ms(&f->hedge, HEDGE_MS);
}

/* ---- which to ask ---- */

static bool is_complete(const struct window *w)
{
    for (uint32_t row = 0; row < w->count; row++)
        if (!window_has(w, row))
            return false;
    return true;
}

/* How many more sources are needed, if the asks that are not late answer well. One ask for the
 * wanted part, or for a head, is enough. Each other ask supplies one of the parts that the worst
 * row lacks. */
static unsigned count_needed(const struct fetch *f)
{
    unsigned lacks = window_lacks(&f->window);
    LIST_EACH_OF(const struct ask, a, &f->asks, node) {
        if (a->is_late)
            continue;
        if (f->is_head || a->source.part == f->order.part || lacks == 0)
            return 0;
        lacks--;
    }
    return lacks;
}

static void advance(struct fetch *f)
{
    const struct source *sources = (const void *)f->sources.data;
    if (f->dt->closing || is_complete(&f->window)) {
        finish(f, 0);
        return;
    }
    while (f->source_next < f->sources.size / sizeof *sources && count_needed(f) > 0)
        ask_start(f, sources[f->source_next++]);
    if (list_empty(&f->asks) || window_lacks(&f->window) == 0)
        solve(f);
}

static void on_hedge(void *arg)
{
    struct fetch *f = arg;
    LIST_EACH_OF(struct ask, a, &f->asks, node) {
        a->is_late = a->is_late || loop_now_ms() >= a->moved_ms + HEDGE_MS;
        if (!a->is_late)
            loop_timer_start_ms(&f->hedge, HEDGE_MS);
    }
    advance(f);
}

void fetch_start(struct disk_target *dt, const struct fetch_order *order)
{
    struct fetch *f = xcalloc(1, sizeof *f);
    CHECK(!dt->closing && order->count > 0 && order->count <= WINDOW_BLOCKS);
    f->dt = dt;
    f->order = *order;
    f->is_head = order->first < cold_head_blocks(&order->cold);
    f->window.layout = order->cold.layout;
    f->window.wanted = order->part;
    f->window.count = order->count;
    list_init(&f->asks);
    loop_timer_init(&f->hedge, dt->loop, on_hedge, f);
    list_sources(f);
    advance(f);
}
