/* Strays may be the only good copies (D31). So this target offers each stray shard to its in-sync
 * members, once in each epoch. They repair their lost blocks from it, and ask it from then on. They
 * answer with the chunks that stay lost; stray.c keeps the shard while it has one of these. */
#include <stdlib.h>

#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    OFFERS_MAX = 16, /* under way; others wait */
    PAUSE_MIN_MS = 250,
    PAUSE_MAX_MS = 8000,
    /* Two rounds: a member without a header may need the blocks from another member, which gets
     * them in the first. */
    REPAIR_ROUNDS = 2,
};

/* One round: one member after the other. */
struct offer {
    struct disk_target *dt;
    struct msg_stray_offer ask;
    uint32_t members[SLOTS_MAX];
    unsigned member_count, next;
    struct bytes lost; /* struct rec_chunk_inventory, of all members */
    bool is_needed;
    struct work work;
};

static void start_due(struct disk_target *dt);

static void offer_end(struct offer *o, int status)
{
    struct disk_target *dt = o->dt;
    struct stray_shard *ls =
        map_get(&dt->repair->stray.shards, shard_key(o->ask.layout, o->ask.shard));
    dt->repair->stray.offer_count--;
    if (ls && ls->offer == o) {
        ls->offer = NULL;
        ls->rounds += status == 0 && ls->rounds < REPAIR_ROUNDS;
        ls->spare_ms = status == 0 && !o->is_needed ? loop_now_ms() : 0;
        bool is_final = status == 0 ? ls->rounds == REPAIR_ROUNDS
                                    : ls->pause_ms == PAUSE_MAX_MS && status != -ERR_BUSY;
        if (ls->spare_ms == 0 && is_final && ls->worth != STRAYS_NEEDED && status == 0)
            log_warn("shard.kept", "shard=%u-%x: its copies have lost blocks, so its strays stay",
                     ls->layout, ls->shard);
        ls->worth = ls->spare_ms ? STRAYS_SPARE : is_final ? STRAYS_NEEDED : ls->worth;
        ls->offer_due_ms = ls->spare_ms ? UINT64_MAX : loop_now_ms() + ls->pause_ms;
        ls->pause_ms = ls->pause_ms < PAUSE_MAX_MS / 2 ? 2 * ls->pause_ms : PAUSE_MAX_MS;
    }
    bytes_release(&o->lost);
    free(o);
    if (!dt->closing)
        start_due(dt);
}

/* False if the stray has the same version and losses of its own: the member has taken all it
 * has. */
static bool may_have_more(const struct store_entry *own, const struct rec_chunk_inventory *lost)
{
    struct chunk_version version = {lost->version_epoch, lost->version_seq};
    return !(own->flags & STORE_ENTRY_LOST) || chunk_version_compare(&own->version, &version) != 0;
}

static void compare_run(struct work *work)
{
    struct offer *o = CONTAINER_OF(work, struct offer, work);
    struct slice at = bytes_slice(&o->lost);
    struct rec_chunk_inventory lost;
    struct store_entry own;
    while (!o->is_needed && rec_chunk_inventory_next(&at, &lost)) {
        int status = store_stat(o->dt->store, &lost.id, &own);
        o->is_needed = status == 0 ? may_have_more(&own, &lost) : status != -ERR_LOST_CHUNK;
    }
}

static void compare_done(struct work *work)
{
    offer_end(CONTAINER_OF(work, struct offer, work), 0);
}

static void ask_next(struct offer *o);

static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct offer *o = arg;
    struct msg_resync_inventory_r r;
    int status = o->dt->closing ? -ERR_CLOSED : reply->status;
    if (status == 0)
        status = decode_resync_inventory_r(reply->body, &r);
    if (status != 0) {
        offer_end(o, status);
        return;
    }
    bytes_append(&o->lost, r.chunks.raw.data, r.chunks.raw.size);
    o->is_needed = o->is_needed || !r.end;
    ask_next(o);
}

/* No offer succeeds without a reply: a formed shard always has an in-sync member, also while all
 * are down (shard_table.h). Of a cold shard all slots are asked (E16). */
static void ask_next(struct offer *o)
{
    struct disk_target *dt = o->dt;
    if (o->next < o->member_count) {
        if (!peers_offer(dt, o->members[o->next++], &o->ask, on_answer, o))
            offer_end(o, -ERR_UNREACHABLE);
    } else if (o->lost.size == 0) {
        offer_end(o, 0);
    } else {
        o->work = (struct work){.run = compare_run, .done = compare_done};
        if (work_submit(dt->behind, &o->work) != 0)
            offer_end(o, -ERR_BUSY);
    }
}

static void offer_start(struct disk_target *dt, struct stray_shard *ls)
{
    struct offer *o = ls->offer = xcalloc(1, sizeof *o);
    dt->repair->stray.offer_count++;
    o->dt = dt;
    o->ask = (struct msg_stray_offer){.layout = ls->layout,
                                      .shard = ls->shard,
                                      .sender = dt->target,
                                      .repairs = ls->rounds < REPAIR_ROUNDS};
    struct chain_view chain = shard_table_chain(&dt->table, ls->layout, ls->shard);
    bool is_cold = layout_is_cold(ls->layout);
    o->member_count = is_cold ? layout_copies(ls->layout) : chain.insync_count;
    for (unsigned i = 0; i < o->member_count; i++)
        o->members[i] =
            is_cold ? dt->table.shards[ls->layout][ls->shard].slot[i].target : chain.member[i];
    ask_next(o);
}

static void start_due(struct disk_target *dt)
{
    struct stray *l = &dt->repair->stray;
    struct map_entry *e;
    if (l->is_offering)
        return; /* an offer has ended at once */
    l->is_offering = true;
    while (l->offer_count < OFFERS_MAX && (e = map_next(&l->shards, &l->offer_cursor))) {
        struct stray_shard *ls = e->value;
        const struct shard *s = shard_table_shard(&dt->table, ls->layout, ls->shard);
        if (!s || ls->offer)
            continue;
        if (s->epoch != ls->offer_epoch) {
            ls->offer_epoch = s->epoch;
            ls->offer_due_ms = ls->spare_ms = ls->rounds = 0;
            ls->pause_ms = PAUSE_MIN_MS;
        }
        if (loop_now_ms() >= ls->offer_due_ms)
            offer_start(dt, ls);
    }
    l->is_offering = false;
}

void stray_offer_tick(struct disk_target *dt)
{
    if (dt->repair->stray.offer_count < OFFERS_MAX) /* so the last pass has reached the end */
        dt->repair->stray.offer_cursor = 0;
    start_due(dt);
}
