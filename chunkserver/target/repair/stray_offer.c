/* Asks the members of a shard whether they still need this target's strays: the chunks that it has
 * kept after leaving the shard. A stray may be the only good copy of a block (D31). So this target
 * offers each stray shard to its members, once in each epoch. They repair their lost blocks from
 * it, and reply with the chunks that stay lost (losses.c).
 *
 * The strays count as *spare*, which lets stray.c delete them, only if every member has replied
 * with a complete list, and no stray may have more than that member. Any doubt means "needed".
 *
 * A *round* offers the shard to each member in turn. The first REPAIR_ROUNDS successful rounds of
 * an epoch ask the members to repair, and later ones only to list their losses. Rounds are
 * repeated, with a pause that doubles, until the shard is spare. Heartbeats report the result, its
 * `worth`. */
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
    unsigned member_count;
    struct bytes lost; /* struct rec_chunk_inventory, of all members */
    bool is_needed;
};

static void start_due(struct disk_target *dt);

/* Records the result of a round, and when to offer again. A spare shard is not offered again until
 * its epoch changes or stray.c asks for it. Any other counts as needed once the result is *final*:
 * the repair rounds are over, or a member still fails after the longest pause. */
static void note_result(const struct offer *o, int status)
{
    struct stray_shard *ls =
        map_get(&o->dt->repair->stray.shards, shard_key(o->ask.layout, o->ask.shard));
    if (!ls || ls->offer != o) /* the shard was forgotten meanwhile */
        return;
    CHECK((o->ask.repairs != 0) == (ls->rounds < REPAIR_ROUNDS)); /* no new epoch has reset it */
    ls->offer = NULL;
    ls->rounds += status == 0 && ls->rounds < REPAIR_ROUNDS;
    ls->spare_ms = status == 0 && !o->is_needed ? loop_now_ms() : 0;
    bool is_final = status == 0 ? ls->rounds == REPAIR_ROUNDS
                                : ls->pause_ms == PAUSE_MAX_MS && status != -ERR_BUSY;
    if (ls->spare_ms == 0 && is_final && ls->worth != STRAYS_NEEDED && status == 0)
        log_warn("shard.kept",
                 "shard=%u-%x: the current replicas have lost blocks, so the old copies on this "
                 "disk are kept",
                 ls->layout, ls->shard);
    if (ls->spare_ms)
        ls->worth = STRAYS_SPARE;
    else if (is_final)
        ls->worth = STRAYS_NEEDED;
    ls->offer_due_ms = ls->spare_ms ? UINT64_MAX : loop_now_ms() + ls->pause_ms;
    ls->pause_ms = ls->pause_ms < PAUSE_MAX_MS / 2 ? 2 * ls->pause_ms : PAUSE_MAX_MS;
}

/* True if the stray may have blocks of a chunk that a member lists as lost. It has none if it has
 * the same version and losses of its own, because the member has then taken all that it has. */
static bool may_have_more(const struct store_entry *own, const struct rec_chunk_inventory *lost)
{
    struct chunk_version version = {lost->version_epoch, lost->version_seq};
    return !(own->flags & STORE_ENTRY_LOST) || chunk_version_compare(&own->version, &version) != 0;
}

/* On a worker. A stray that cannot be examined counts as needed. */
static int compare_with_strays(void *arg)
{
    struct offer *o = arg;
    struct slice at = bytes_slice(&o->lost);
    struct rec_chunk_inventory lost;
    struct store_entry own;
    while (!o->is_needed && rec_chunk_inventory_next(&at, &lost)) {
        int status = store_stat(o->dt->store, &lost.id, &own);
        o->is_needed = status == 0 ? may_have_more(&own, &lost) : status != -ERR_LOST_CHUNK;
    }
    return 0;
}

/* The call has no time limit, because the member repairs before it replies. */
static int ask_member(struct co *co, struct offer *o, uint32_t member)
{
    const struct target *t = shard_table_target(&o->dt->table, member);
    struct msg_resync_inventory_r r;
    if (!t || t->state != TARGET_UP)
        return -ERR_UNREACHABLE;
    int status = co_call_untimed(co, member, MESSAGE_OF(stray_offer, &o->ask));
    if (status == 0)
        status = decode_resync_inventory_r(co->reply.body, &r);
    if (status != 0)
        return status;
    bytes_append(&o->lost, r.chunks.raw.data, r.chunks.raw.size);
    o->is_needed = o->is_needed || !r.end;
    return 0;
}

/* One round. It cannot succeed without any reply, because a formed shard always has an in-sync
 * member, also while all are down (shard_table.h). Of a cold shard all slots are asked, because
 * each has different parts (E16). */
static void run_offer(struct co *co, void *arg)
{
    struct offer *o = arg;
    int status = co_status(co);
    for (unsigned i = 0; status == 0 && i < o->member_count; i++)
        status = ask_member(co, o, o->members[i]);
    if (status == 0 && o->lost.size > 0)
        status = co_work(co, o->dt->behind, compare_with_strays, o);
    note_result(o, status);
    CHECK(co->dt->repair->stray.offer_count > 0);
    co->dt->repair->stray.offer_count--;
    bytes_release(&o->lost);
    free(o);
    if (co_status(co) == 0)
        start_due(co->dt);
}

static void offer_start(struct disk_target *dt, struct stray_shard *ls)
{
    CHECK(!ls->offer && dt->repair->stray.offer_count < OFFERS_MAX);
    /* The replies will count for offer_epoch, so they must come from its members. */
    CHECK(ls->offer_epoch == shard_table_shard(&dt->table, ls->layout, ls->shard)->epoch);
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
    (void)co_start(dt, run_offer, o);
}

/* Continues the pass over the stray shards, and starts the offers that are due. A new epoch voids
 * all earlier results. */
static void start_due(struct disk_target *dt)
{
    struct stray *l = &dt->repair->stray;
    struct map_entry *e;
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
}

void stray_offer_tick(struct disk_target *dt)
{
    if (dt->repair->stray.offer_count < OFFERS_MAX) /* so the last pass has reached the end */
        dt->repair->stray.offer_cursor = 0;
    start_due(dt);
}
