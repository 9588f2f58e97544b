/* Tries to recover lost blocks, and remembers the holders: the targets with strays of a shard,
 * which repair.c asks besides the members.
 *
 * A *walk* repairs each chunk of one shard that has lost blocks, and lists those that stay lost. It
 * starts when a holder offers its strays, and then first looks for files that are gone: the index
 * alone is no proof that a stray is spare (E23). It also starts when a shard is whole again after a
 * change: a returning member may have given the blocks only to the source of its resync. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    ROWS_MAX = 256,
    WALKS_MAX = 32, /* at a time; beyond: -ERR_BUSY */
    TOLD_MAX = 1024 /* lost chunks in one answer; beyond: it has no `end` */
};

struct loss_walk {
    struct list node; /* losses.walks */
    struct disk_target *dt;
    struct pending *pending; /* the offer to answer; NULL: none */
    uint8_t layout;
    uint32_t shard;
    bool repairs;
    uint32_t missing_count; /* files that it has found gone */
    struct work work;
    struct store_cursor cursor;
    struct store_entry rows[ROWS_MAX];
    uint32_t row_count, row_next;
    struct bytes lost; /* struct rec_chunk_inventory */
    uint32_t lost_count;
    bool has_more;
};

/* ---- holders ---- */

struct holders losses_holders(const struct disk_target *dt, uint8_t layout, uint32_t shard)
{
    const struct holders *h = map_get(&dt->repair->losses.holders, shard_key(layout, shard));
    return h ? *h : (struct holders){{0}};
}

static void holder_note(struct disk_target *dt, const struct msg_stray_offer *m)
{
    struct holders *h = map_get(&dt->repair->losses.holders, shard_key(m->layout, m->shard));
    if (!h) {
        h = xcalloc(1, sizeof *h);
        (void)map_put(&dt->repair->losses.holders, shard_key(m->layout, m->shard), h);
    }
    unsigned at = 0;
    while (at < HOLDERS_MAX - 1 && h->targets[at] != m->sender)
        at++;
    memmove(h->targets + 1, h->targets, at * sizeof *h->targets);
    h->targets[0] = m->sender;
}

/* ---- a walk ---- */

static void answer(struct disk_target *dt, struct rpc_request *take_request,
                   const struct msg_resync_inventory_r *r)
{
    bytes_clear(&dt->body);
    encode_resync_inventory_r(&dt->body, r);
    rpc_reply(take_request, MSG_resync_inventory_r, bytes_slice(&dt->body), NULL, 0);
}

static void walk_free(struct loss_walk *w)
{
    w->dt->repair->losses.walk_count--;
    list_remove(&w->node);
    bytes_release(&w->lost);
    free(w);
}

static void walk_end(struct loss_walk *w, int status)
{
    struct msg_resync_inventory_r r = {
        .chunks = {.count = w->lost_count, .raw = bytes_slice(&w->lost)}, .end = !w->has_more};
    if (w->pending && status != 0) {
        pending_reply(w->pending, status, (struct chunk_version){0}, NULL);
    } else if (w->pending) {
        answer(w->dt, w->pending->rpc, &r);
        w->pending->rpc = NULL;
        pending_drop(w->pending);
    }
    walk_free(w);
}

static void stays_lost(struct loss_walk *w, const struct store_entry *e)
{
    w->has_more = w->lost_count == TOLD_MAX;
    if (w->has_more)
        return;
    put_rec_chunk_inventory(&w->lost,
                            &(struct rec_chunk_inventory){.id = e->id,
                                                          .version_epoch = e->version.epoch,
                                                          .version_seq = e->version.seq,
                                                          .length = e->length,
                                                          .suspect = 1});
    w->lost_count++;
}

static struct wire_shardref shard_of(const struct loss_walk *w)
{
    return (struct wire_shardref){w->layout, w->shard,
                                  shard_table_chain(&w->dt->table, w->layout, w->shard).epoch};
}

static void go_on(struct loss_walk *w);

static void on_repaired(void *arg, int status, uint32_t repaired, uint32_t lost)
{
    struct loss_walk *w = arg;
    (void)repaired;
    if (w->dt->closing)
        return;
    if (status != 0 && !(status == -ERR_CORRUPT && lost > 0)) {
        walk_end(w, status);
        return;
    }
    if (lost > 0)
        stays_lost(w, &w->rows[w->row_next]);
    w->row_next++;
    go_on(w);
}

/* The core has loaded the chunk first, for the reasons given at repair_fault in scrub.c. */
static void on_looked(void *arg, int status, const struct store_action *result)
{
    struct loss_walk *w = arg;
    (void)result;
    if (w->dt->closing)
        return;
    struct wire_shardref shard = shard_of(w);
    if (status != 0)
        walk_end(w, status);
    else
        repair_range(w->dt, &w->rows[w->row_next].id, &shard, 0, CHUNK_SIZE, REPAIR_FROM_PEERS,
                     on_repaired, w);
}

static void list_run(struct work *work)
{
    struct loss_walk *w = CONTAINER_OF(work, struct loss_walk, work);
    struct store *store = w->dt->store;
    w->row_next = 0;
    work->status = w->pending && !w->cursor.started
                       ? store_find_missing(store, w->layout, w->shard, &w->missing_count)
                       : 0;
    if (work->status == 0 && !layout_is_cold(w->layout))
        work->status =
            store_list(store, w->layout, w->shard, &w->cursor, w->rows, ROWS_MAX, &w->row_count);
}

static void list_done(struct work *work)
{
    struct loss_walk *w = CONTAINER_OF(work, struct loss_walk, work);
    if (w->dt->closing)
        return;
    struct msg_stray_offer offer = {.layout = w->layout, .shard = w->shard, .repairs = w->repairs};
    if (work->status == 0 && layout_is_cold(w->layout)) /* its backfill does the repairs */
        walk_end(w, backfills_judge_offer(w->dt, &offer, w->missing_count > 0, &w->has_more));
    else if (work->status != 0 || w->row_count == 0)
        walk_end(w, work->status);
    else
        go_on(w);
}

static void go_on(struct loss_walk *w)
{
    for (; w->row_next < w->row_count; w->row_next++) {
        const struct store_entry *e = &w->rows[w->row_next];
        if (!(e->flags & (STORE_ENTRY_LOST | STORE_ENTRY_DAMAGED)))
            continue;
        if (w->repairs || (e->flags & STORE_ENTRY_DAMAGED)) {
            struct wire_shardref shard = shard_of(w);
            pending_look(w->dt, &e->id, &shard, on_looked, w);
            return;
        }
        stays_lost(w, e);
    }
    w->work = (struct work){.run = list_run, .done = list_done};
    if (work_submit(w->dt->behind, &w->work) != 0)
        walk_end(w, -ERR_BUSY);
}

static void walk_start(struct disk_target *dt, uint8_t layout, uint32_t shard, bool repairs,
                       struct pending *take_pending)
{
    struct loss_walk *w = xcalloc(1, sizeof *w);
    w->dt = dt;
    w->pending = take_pending;
    w->layout = layout;
    w->shard = shard;
    w->repairs = repairs;
    list_append(&dt->repair->losses.walks, &w->node);
    dt->repair->losses.walk_count++;
    go_on(w);
}

/* ---- what starts a walk ---- */

static const struct shard *shard_in_sync(const struct disk_target *dt, uint8_t layout,
                                         uint32_t shard)
{
    const struct shard *s = shard_table_shard(&dt->table, layout, shard);
    return s && shard_has_in_sync(s, layout, dt->target) ? s : NULL;
}

/* Only the walk that finds a part missing tells the backfill, so no second one may overtake it. */
static bool must_wait(const struct losses *l, const struct msg_stray_offer *m)
{
    LIST_EACH_OF(const struct loss_walk, w, &l->walks, node)
        if (layout_is_cold(m->layout) && w->layout == m->layout && w->shard == m->shard)
            return true;
    return l->walk_count >= WALKS_MAX;
}

void losses_on_offer(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_stray_offer m;
    int status = decode_stray_offer(take_request->body, &m);
    if (status == 0 && !shard_in_sync(dt, m.layout, m.shard))
        status = -ERR_NOT_SYNCED;
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    const struct target *holder = shard_table_target(&dt->table, m.sender);
    struct store_size size = store_shard_size(dt->store, m.layout, m.shard);
    holder_note(dt, &m);
    if (size.chunks == 0 && !layout_is_cold(m.layout))
        answer(dt, take_request, &(struct msg_resync_inventory_r){.end = 1});
    else if (size.lost > 0 &&
             (!holder || holder->state != TARGET_UP)) /* the table is old; repairs would skip it */
        rpc_reply_error(take_request, -ERR_UNAVAILABLE, NULL, NULL);
    else if (must_wait(&dt->repair->losses, &m))
        rpc_reply_error(take_request, -ERR_BUSY, NULL, NULL);
    else
        walk_start(dt, m.layout, m.shard, m.repairs != 0, pending_create(dt, take_request));
}

static bool has_own_walk(const struct losses *l)
{
    LIST_EACH_OF(const struct loss_walk, w, &l->walks, node)
        if (!w->pending)
            return true;
    return false;
}

/* One shard at a time. What a walk fails to repair is left to readers and to the scrub. */
void losses_tick(struct disk_target *dt)
{
    struct losses *l = &dt->repair->losses;
    if (dt->life != LIFE_SERVING || has_own_walk(l) || !target_has_lease(dt) ||
        l->walked_version == dt->table.version)
        return;
    if (l->at.layout == 0)
        l->walking_version = dt->table.version;
    while (store_next_shard(dt->store, &l->at)) {
        const struct store_shard *at = &l->at;
        const struct shard *s = at->size.lost ? shard_in_sync(dt, at->layout, at->shard) : NULL;
        if (s && s->changed_version > l->walked_version && layout_copies(at->layout) > 1 &&
            !layout_is_cold(at->layout) && table_shard_is_whole(dt, s, at->layout)) {
            walk_start(dt, at->layout, at->shard, true, NULL);
            return;
        }
    }
    l->at = (struct store_shard){.layout = 0};
    l->walked_version = l->walking_version;
}

void losses_release(struct disk_target *dt)
{
    map_release_and_free(&dt->repair->losses.holders);
    LIST_EACH(node, &dt->repair->losses.walks) {
        walk_free(CONTAINER_OF(node, struct loss_walk, node));
    }
}

void losses_assert(const struct disk_target *dt)
{
    unsigned walks = 0;
    LIST_EACH(node, &dt->repair->losses.walks)
        walks++;
    CHECK(walks == dt->repair->losses.walk_count);
}
