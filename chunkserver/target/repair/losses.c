/* Recovers lost blocks when a new source for them appears.
 *
 * A block is *lost* if it fails its CRC and no peer could supply it. The store marks it, and a read
 * of it fails. But a good copy may still turn up, in two ways:
 *   - A target that has left the shard keeps its old replicas for a while, as *strays*. This
 *     *holder* offers them to each member (stray_offer.c). The member remembers the holder, so that
 *     repair.c asks it besides the members.
 *   - A member returns. It may give its blocks only to the source of its resync. So the other
 *     members ask again as soon as the shard is whole.
 * Both start a *walk* over the shard, which tries to repair each chunk that has lost blocks.
 *
 * The reply to an offer lists the chunks that stay lost, and the holder deletes its strays if it
 * has none of them. So the reply must never be too short (D31):
 *   - Only an in-sync member replies, and any failure of the walk is an error, not a partial list.
 *   - A list that was cut short has no `end`. The holder then keeps everything.
 *   - The walk first looks for files that are gone, of which the index does not know (E23).
 * A cold shard has no list. Its backfill does the repairs, and says whether strays are needed.
 *
 * In a replicated shard, a walk also has the chain replace each *damaged* chunk, whose file or
 * header is gone. A *backfill* is the job that rebuilds the parts of a cold shard. Each walk is a
 * coroutine. */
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
    struct rpc_request *offer; /* to be answered; NULL: none */
    uint8_t layout;
    uint32_t shard;
    /* False: it only lists the chunks with lost blocks, and repairs only damaged ones. */
    bool repairs;
    uint32_t missing_count; /* files that it has found gone */
    struct store_cursor cursor;
    struct store_entry rows[ROWS_MAX];
    uint32_t row_count;
    struct bytes lost; /* struct rec_chunk_inventory */
    uint32_t lost_count;
    bool has_more; /* `lost` was cut short; or, of a cold shard, the strays are needed */
};

/* ---- holders ---- */

struct holders losses_holders(const struct disk_target *dt, uint8_t layout, uint32_t shard)
{
    const struct holders *h = map_get(&dt->repair->losses.holders, shard_key(layout, shard));
    return h ? *h : (struct holders){{0}};
}

/* Moves the sender to the front of the shard's holders. If they are too many, the last one goes. */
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

static void stays_lost(struct loss_walk *w, const struct store_entry *e)
{
    CHECK(!w->has_more || w->lost_count == TOLD_MAX); /* a list that was cut short stays so */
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

/* On a worker. */
static int find_missing(void *arg)
{
    struct loss_walk *w = arg;
    return store_find_missing(w->dt->store, w->layout, w->shard, &w->missing_count);
}

/* On a worker: the next rows of the shard's index; none at its end. */
static int list_rows(void *arg)
{
    struct loss_walk *w = arg;
    return store_list(w->dt->store, w->layout, w->shard, &w->cursor, w->rows, ROWS_MAX,
                      &w->row_count);
}

/* Repairs one chunk if it has losses, and lists it if some remain. co_look first has the chain load
 * the chunk. The chain refuses a copy that is not in sync, takes a better one after a full restart,
 * and resolves a suspect, whose torn blocks a repair would take for lost. */
static int visit_chunk(struct co *co, struct loss_walk *w, const struct store_entry *e)
{
    struct wire_shardref shard = shard_of(w);
    struct repaired r;
    if (!(e->flags & (STORE_ENTRY_LOST | STORE_ENTRY_DAMAGED)))
        return 0;
    if (!w->repairs && !(e->flags & STORE_ENTRY_DAMAGED)) {
        stays_lost(w, e);
        return 0;
    }
    int status = co_look(co, &e->id, &shard, NULL);
    if (status != 0)
        return status;
    shard = shard_of(w);
    status = repair_range(co, &e->id, &shard, 0, CHUNK_SIZE, REPAIR_FROM_PEERS, &r);
    if (r.lost > 0)
        stays_lost(w, e);
    return status == -ERR_CORRUPT && r.lost > 0 ? 0 : status;
}

static int walk(struct co *co, struct loss_walk *w)
{
    struct msg_stray_offer offer = {.layout = w->layout, .shard = w->shard, .repairs = w->repairs};
    int status = w->offer ? co_work(co, w->dt->behind, find_missing, w) : 0;
    if (status == 0 && layout_is_cold(w->layout))
        return backfills_judge_offer(w->dt, &offer, w->missing_count > 0, &w->has_more);
    while (status == 0) {
        status = co_work(co, w->dt->behind, list_rows, w);
        if (w->row_count == 0)
            break;
        for (uint32_t i = 0; status == 0 && i < w->row_count; i++)
            status = visit_chunk(co, w, &w->rows[i]);
    }
    return status;
}

/* The caller has made sure that a cold shard has no other walk (must_wait). */
static struct loss_walk *walk_create(struct disk_target *dt, uint8_t layout, uint32_t shard)
{
    LIST_EACH_OF(const struct loss_walk, other, &dt->repair->losses.walks, node)
        CHECK(!layout_is_cold(layout) || other->layout != layout || other->shard != shard);
    struct loss_walk *w = xcalloc(1, sizeof *w);
    w->dt = dt;
    w->layout = layout;
    w->shard = shard;
    list_append(&dt->repair->losses.walks, &w->node);
    dt->repair->losses.walk_count++;
    return w;
}

static void walk_destroy(struct loss_walk *w)
{
    w->dt->repair->losses.walk_count--;
    list_remove(&w->node);
    bytes_release(&w->lost);
    free(w);
}

static void run_walk(struct co *co, void *arg)
{
    struct loss_walk *w = arg;
    int status = walk(co, w);
    /* D31: the holder deletes its strays on the strength of this list. */
    CHECK(status != 0 || w->row_count == 0);
    CHECK((w->lost_count == 0) == (w->lost.size == 0));
    struct msg_resync_inventory_r r = {
        .chunks = {.count = w->lost_count, .raw = bytes_slice(&w->lost)}, .end = !w->has_more};
    if (w->offer)
        co_reply(co, w->offer, status, MESSAGE_OF(resync_inventory_r, &r));
    walk_destroy(w);
}

static void walk_start(struct disk_target *dt, uint8_t layout, uint32_t shard, bool repairs,
                       struct rpc_request *take_offer)
{
    struct loss_walk *w = walk_create(dt, layout, shard);
    w->offer = take_offer;
    w->repairs = repairs;
    (void)co_start(dt, run_walk, w);
}

/* ---- what starts a walk ---- */

static const struct shard *shard_in_sync(const struct disk_target *dt, uint8_t layout,
                                         uint32_t shard)
{
    const struct shard *s = shard_table_shard(&dt->table, layout, shard);
    return s && shard_has_in_sync(s, layout, dt->target) ? s : NULL;
}

/* True if no further walk may start. A cold shard has one at a time: only the walk that finds a
 * part missing tells the backfill, so a second one could reply before that, and call the strays
 * spare. */
static bool must_wait(const struct losses *l, uint8_t layout, uint32_t shard)
{
    LIST_EACH_OF(const struct loss_walk, w, &l->walks, node)
        if (layout_is_cold(layout) && w->layout == layout && w->shard == shard)
            return true;
    return l->walk_count >= WALKS_MAX;
}

/* Serves stray_offer. A replicated shard without chunks needs no walk. */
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
        rpc_answer(take_request, MESSAGE(resync_inventory_r, .end = 1));
    else if (size.lost > 0 &&
             (!holder || holder->state != TARGET_UP)) /* the table is old; repairs would skip it */
        rpc_reply_error(take_request, -ERR_UNAVAILABLE, NULL, NULL);
    else if (must_wait(&dt->repair->losses, m.layout, m.shard))
        rpc_reply_error(take_request, -ERR_BUSY, NULL, NULL);
    else
        walk_start(dt, m.layout, m.shard, m.repairs != 0, take_request);
}

/* Looks for chunks of the shard whose files are gone, and has them replaced. After an error the
 * caller tries again later. A cold shard that is not in sync needs nothing, because its backfill
 * looks for itself. */
int losses_look_for_missing(struct co *co, uint8_t layout, uint32_t shard)
{
    struct disk_target *dt = co->dt;
    if (!target_has_lease(dt) || must_wait(&dt->repair->losses, layout, shard))
        return -ERR_BUSY;
    if (!shard_in_sync(dt, layout, shard))
        return layout_is_cold(layout) || stray_is(dt, layout, shard) ? 0 : -ERR_NOT_SYNCED;
    struct loss_walk *w = walk_create(dt, layout, shard);
    int status = co_work(co, dt->behind, find_missing, w);
    if (status == 0 && (w->missing_count > 0 || !layout_is_cold(layout)))
        status = walk(co, w);
    walk_destroy(w);
    return status;
}

/* True if a walk that losses_tick has started is under way. */
static bool has_own_walk(const struct losses *l)
{
    LIST_EACH_OF(const struct loss_walk, w, &l->walks, node)
        if (!w->offer && w->repairs)
            return true;
    return false;
}

/* After each change of the table, walks the replicated shards that have lost blocks, have changed,
 * and are whole again; one at a time. What a walk fails to repair is left to readers and to the
 * scrub.
 *
 * l->at is the cursor of this pass over the shards, and has layout 0 between passes. The last
 * complete pass has covered all changes up to the table version walked_version. */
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
    CHECK(list_empty(&dt->repair->losses.walks));
}

void losses_assert(const struct disk_target *dt)
{
    unsigned walks = 0;
    LIST_EACH(node, &dt->repair->losses.walks)
        walks++;
    CHECK(walks == dt->repair->losses.walk_count && walks <= WALKS_MAX + 1); /* one is its own */
}
