/* The shard table: look-ups and invariants.
 *
 * shard_table_check at the end of the file states the invariants. It uses the *rank* of a target:
 * up, put aside because it is slow, or down. slot_is_good means that a slot is INSYNC or LEAVING,
 * and so has every acknowledged write. */
#include "common/ring/shard_private.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/banned.h"

void shard_table_init(struct shard_table *t, uint32_t shard_count)
{
    *t = (struct shard_table){.shard_count = shard_count};
}

void shard_table_release(struct shard_table *t)
{
    TABLE_EACH(layout)
        free(t->shards[layout]);
    free(t->targets);
    *t = (struct shard_table){.shard_count = t->shard_count};
}

const struct target *shard_table_target(const struct shard_table *t, uint32_t id)
{
    unsigned low = 0, high = t->target_count;
    if (id - 1 < high && t->targets[id - 1].id == id) /* no lower id is missing, as is usual */
        return &t->targets[id - 1];
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (t->targets[middle].id == id)
            return &t->targets[middle];
        if (t->targets[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

uint32_t target_ring_weight(const struct target *target)
{
    return target->admin == TARGET_DRAINING || target->state == TARGET_OUT ? 0 : target->weight;
}

const struct target *shard_table_target_by_uuid(const struct shard_table *t,
                                                const struct uuid *uuid)
{
    for (unsigned i = 0; i < t->target_count; i++)
        if (t->targets[i].state != TARGET_OUT &&
            memcmp(t->targets[i].uuid.bytes, uuid->bytes, UUID_SIZE) == 0)
            return &t->targets[i];
    return NULL;
}

bool shard_table_has_class(const struct shard_table *t, unsigned disk_class)
{
    for (unsigned i = 0; i < t->target_count; i++)
        if (t->targets[i].disk_class == disk_class)
            return true;
    return false;
}

/* Counts up to COPIES_MAX. CLASS_COUNT stands for all classes. */
static unsigned count_hosts(const struct shard_table *t, unsigned disk_class)
{
    const char *hosts[COPIES_MAX];
    unsigned count = 0;
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++) {
        bool is_new = count < COPIES_MAX && x->state == TARGET_UP && target_ring_weight(x) > 0 &&
                      (disk_class == CLASS_COUNT || x->disk_class == disk_class);
        for (unsigned i = 0; is_new && i < count; i++)
            is_new = strcmp(hosts[i], x->host) != 0;
        if (is_new)
            hosts[count++] = x->host;
    }
    return count;
}

bool shard_table_class_lacks_hosts(const struct shard_table *t, unsigned layout)
{
    return !layout_is_cold(layout) &&
           count_hosts(t, layout_class(layout)) < layout_copies(layout) &&
           count_hosts(t, CLASS_COUNT) >= layout_copies(layout);
}

const struct shard *shard_table_shard(const struct shard_table *t, unsigned layout, uint32_t shard)
{
    if (!layout_is_table(layout) || shard >= t->shard_count || !t->shards[layout])
        return NULL;
    return &t->shards[layout][shard];
}

uint32_t shard_table_next_changed(const struct shard_table *t, unsigned layout, uint32_t from,
                                  uint64_t since)
{
    for (uint32_t n = from; t->shards[layout] && n < t->shard_count;) {
        if (t->group_versions[n / SHARD_GROUP] <= since)
            n += SHARD_GROUP - n % SHARD_GROUP;
        else if (t->shards[layout][n].changed_version <= since)
            n++;
        else
            return n;
    }
    return t->shard_count;
}

void shard_set_version(struct shard_table *t, struct shard *s, unsigned layout, uint64_t version)
{
    size_t number = (size_t)(s - t->shards[layout]);
    CHECK(number < t->shard_count && number < SHARD_COUNT_MAX);
    s->changed_version = version;
    if (t->group_versions[number / SHARD_GROUP] < version)
        t->group_versions[number / SHARD_GROUP] = version;
}

bool shard_table_is_gone(const struct shard_table *t, unsigned layout)
{
    return layout_is_table(layout) && !t->shards[layout] && t->unformed[layout] != 0;
}

bool target_is_same_place(const struct target *a, const struct target *b)
{
    const char *end = a ? strrchr(a->address, ':') : NULL;
    size_t size = end ? (size_t)(end - a->address) + 1 : 0;
    return a && (a->id == b->id || (size != 0 && strncmp(a->address, b->address, size) == 0));
}

unsigned shard_table_others(const struct shard_table *t, uint32_t target, uint32_t self,
                            const struct target **ret_others, unsigned max)
{
    const struct target *to = shard_table_target(t, target), *from = shard_table_target(t, self);
    unsigned count = 0;
    for (unsigned i = 0; i < t->target_count && count < max; i++) {
        const struct target *other = &t->targets[(target + self + i) % t->target_count];
        bool is_free = target_is_up(t, other->id) && !target_is_same_place(to, other) &&
                       !target_is_same_place(from, other);
        for (unsigned k = 0; k < count; k++)
            is_free = is_free && !target_is_same_place(ret_others[k], other);
        if (is_free)
            ret_others[count++] = other;
    }
    return count;
}

struct chain_view shard_table_chain(const struct shard_table *t, unsigned layout, uint32_t shard)
{
    struct chain_view view = {0};
    const struct shard *s = shard_table_shard(t, layout, shard);
    if (!s || s->epoch == 0 || layout_is_cold(layout))
        return view;
    view.epoch = s->epoch;
    view.forgot_epoch = s->forgot_epoch;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        if (s->slot[i].state == SLOT_LEAVING)
            view.leaving = s->slot[i].target;
        if (s->slot[i].state == SLOT_INSYNC || s->slot[i].state == SLOT_LEAVING)
            view.member[view.member_count++] = s->slot[i].target;
    }
    if (s->move.incoming && s->move.state == SLOT_INSYNC)
        view.member[view.member_count++] = s->move.incoming;
    view.insync_count = view.member_count;
    for (unsigned i = 0; i < view.insync_count; i++)
        if (view.member[i] != view.leaving)
            view.reader[view.reader_count++] = view.member[i];
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (s->slot[i].state == SLOT_SYNCING)
            view.member[view.member_count++] = s->slot[i].target;
    if (s->move.incoming && s->move.state == SLOT_SYNCING)
        view.member[view.member_count++] = s->move.incoming;
    return view;
}

bool shard_has_member(const struct shard *s, unsigned layout, uint32_t target,
                      enum slot_state *ret_state)
{
    if (s->epoch == 0 || target == 0)
        return false;
    if (s->move.incoming == target) {
        *ret_state = s->move.state;
        return true;
    }
    for (unsigned i = 0; i < layout_copies(layout); i++)
        if (s->slot[i].target == target) {
            *ret_state = s->slot[i].state;
            return true;
        }
    return false;
}

/* A binary search in ascending ids. 0 is never found. */
static bool has_id(const uint32_t *targets, unsigned count, uint32_t id)
{
    unsigned low = 0, high = count;
    while (id && low < high) {
        unsigned middle = (low + high) / 2;
        if (targets[middle] == id)
            return true;
        if (targets[middle] < id)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

static bool holds(const struct shard *s, unsigned layout, const uint32_t *targets, unsigned count)
{
    bool any = has_id(targets, count, s->move.incoming);
    for (unsigned i = 0; i < layout_copies(layout); i++)
        any = any || has_id(targets, count, s->slot[i].target);
    return any;
}

static bool owes(const struct shard *s, unsigned layout, const uint32_t *targets, unsigned count)
{
    bool any = false;
    for (unsigned i = 0; i < layout_copies(layout); i++)
        any = any || has_id(targets, count, s->slot[i].instead_of);
    return any;
}

static bool any_shard(const struct shard_table *t, const uint32_t *targets, unsigned count,
                      bool (*is)(const struct shard *, unsigned, const uint32_t *, unsigned))
{
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            if (is(&t->shards[layout][i], layout, targets, count))
                return true;
    return false;
}

bool shard_table_holds(const struct shard_table *t, const uint32_t *targets, unsigned count)
{
    return any_shard(t, targets, count, holds);
}

bool shard_table_owes(const struct shard_table *t, const uint32_t *targets, unsigned count)
{
    return any_shard(t, targets, count, owes);
}

bool shard_has_in_sync(const struct shard *s, unsigned layout, uint32_t target)
{
    enum slot_state state;
    return shard_has_member(s, layout, target, &state) &&
           (state == SLOT_INSYNC || state == SLOT_LEAVING);
}

/* The outgoing slot is INSYNC while the incoming target is filled, and LEAVING afterwards. */
static int check_move(const struct shard_table *t, unsigned layout, uint32_t number,
                      struct err_text *why)
{
    const struct shard *s = &t->shards[layout][number];
    enum slot_state wanted = s->move.state == SLOT_INSYNC ? SLOT_LEAVING : SLOT_INSYNC;
    bool has_slot = false, leaving = false;
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        leaving = leaving || s->slot[i].state == SLOT_LEAVING;
        if (s->move.incoming && s->slot[i].target == s->move.incoming)
            return err_set(ERR_CORRUPT, why, "shard %u-%x: target %u twice", layout, number,
                           s->move.incoming);
        has_slot =
            has_slot || (s->slot[i].target == s->move.outgoing && s->slot[i].state == wanted);
    }
    if (s->move.incoming == 0)
        return leaving ? err_set(ERR_CORRUPT, why,
                                 "shard %u-%x: a slot leaves without a replacement", layout, number)
                       : 0;
    if (!has_slot || s->move.state == SLOT_OFFLINE || !shard_table_target(t, s->move.incoming))
        return err_set(ERR_CORRUPT, why, "shard %u-%x: its move fits no slot", layout, number);
    if (s->move.state == SLOT_SYNCING && !target_is_up(t, s->move.incoming))
        return err_set(ERR_CORRUPT, why, "shard %u-%x: moves to a target that is down", layout,
                       number);
    return 0;
}

/* Checks each slot: its target is known and unique; only a slot that is not in sync has a former
 * target or an old epoch; its marks fit its state; and a slot that is not in sync is SYNCING
 * exactly while its target is up. For a witness, a target that is put aside counts as up. */
static int check_slots(const struct shard_table *t, unsigned layout, uint32_t number,
                       struct err_text *why)
{
    const struct shard *s = &t->shards[layout][number];
    for (unsigned i = 0; i < layout_copies(layout); i++) {
        const struct target *target = shard_table_target(t, s->slot[i].target);
        if (!target || target->disk_class != layout_class(layout))
            return err_set(ERR_CORRUPT, why, "shard %u-%x: slot %u has no target of its class",
                           layout, number, i);
        for (unsigned j = 0; j < i; j++)
            if (s->slot[i].target == s->slot[j].target)
                return err_set(ERR_CORRUPT, why, "shard %u-%x: target %u twice", layout, number,
                               s->slot[i].target);
        bool up =
            target_rank(t, target->id) >= (s->slot[i].marks & SLOT_WITNESS ? RANK_ASIDE : RANK_UP);
        if (slot_is_good(&s->slot[i]) && (s->slot[i].instead_of || s->slot[i].held_epoch))
            return err_set(ERR_CORRUPT, why, "shard %u-%x: slot %u is in sync and waits", layout,
                           number, i);
        unsigned allowed = SLOT_COMPLETE | SLOT_FORGOT;
        if (slot_is_good(&s->slot[i]))
            allowed = SLOT_EARLY | SLOT_WENT_BACK;
        else if (!s->slot[i].instead_of)
            allowed |= SLOT_WITNESS;
        if (s->slot[i].marks & ~allowed)
            return err_set(ERR_CORRUPT, why, "shard %u-%x: slot %u has marks that do not fit it",
                           layout, number, i);
        if (slot_is_good(&s->slot[i]) && target->state == TARGET_OUT)
            return err_set(ERR_CORRUPT, why, "shard %u-%x: in sync on target %u, which was removed",
                           layout, number, target->id);
        if (s->slot[i].held_epoch >= s->epoch || s->slot[i].left_epoch >= s->epoch ||
            s->slot[i].instead_of == s->slot[i].target)
            return err_set(ERR_CORRUPT, why, "shard %u-%x: slot %u has no such past", layout,
                           number, i);
        if (!slot_is_good(&s->slot[i]) && up != (s->slot[i].state == SLOT_SYNCING))
            return err_set(ERR_CORRUPT, why, "shard %u-%x: slot %u does not fit its target", layout,
                           number, i);
    }
    return 0;
}

static int check_shard(const struct shard_table *t, unsigned layout, uint32_t number,
                       struct err_text *why)
{
    const struct shard *s = &t->shards[layout][number];
    if (s->epoch == 0)
        return 0;
    if (layout_is_cold(layout))
        return cold_check(t, layout, number, why);
    int status = check_slots(t, layout, number, why);
    if (status == 0)
        status = check_move(t, layout, number, why);
    if (status != 0)
        return status;
    struct chain_view chain = shard_table_chain(t, layout, number);
    /* All in-sync members have the same rank. */
    for (unsigned i = 0; i < chain.insync_count; i++)
        if (target_rank(t, chain.member[i]) != shard_best_other(t, s, layout, 0))
            return err_set(ERR_CORRUPT, why, "shard %u-%x: waits for target %u, which is down",
                           layout, number, chain.member[i]);
    if (chain.insync_count == 0)
        return err_set(ERR_CORRUPT, why, "shard %u-%x: no slot in sync", layout, number);
    if (s->changed_version > t->version)
        return err_set(ERR_CORRUPT, why, "shard %u-%x: newer than its table", layout, number);
    return 0;
}

int shard_table_check(const struct shard_table *t, struct err_text *why)
{
    for (unsigned i = 1; i < t->target_count; i++)
        if (t->targets[i - 1].id >= t->targets[i].id)
            return err_set(ERR_CORRUPT, why, "targets are not in order");
    TABLE_EACH(layout) {
        for (uint32_t shard = 0; t->shards[layout] && shard < t->shard_count; shard++) {
            int status = check_shard(t, layout, shard, why);
            if (status != 0)
                return status;
        }
    }
    return 0;
}
