/* Makes the core's view of a shard from the shard table (views.h), and decides whether it needs
 * a fence.
 *
 * A *fence* is a time in which the members acknowledge no write, because a former member may still
 * serve old data. A *move* hands a slot from one target to another, which is `incoming` until the
 * move ends. An *incarnation* identifies one process of a target. */
#include "chunkserver/chain/views.h"

#include <string.h>

#include "common/base/banned.h"

static uint64_t incarnation_of(const struct shard_table *table, uint32_t target)
{
    const struct target *t = shard_table_target(table, target);
    return t ? t->incarnation : 0;
}

void view_remember(const struct shard_table *table, uint8_t layout, uint32_t number,
                   struct view_before *ret_before)
{
    const struct shard *s = shard_table_shard(table, layout, number);
    *ret_before = (struct view_before){.layout = layout, .number = number};
    if (!s)
        return;
    ret_before->shard = *s;
    for (unsigned i = 0; i < layout_copies(layout) && s->epoch != 0; i++)
        ret_before->incarnation[i] = incarnation_of(table, s->slot[i].target);
    ret_before->incarnation[COPIES_MAX] = incarnation_of(table, s->move.incoming);
}

/* True if the target has left the in-sync set, and its process may still serve reads. It cannot if
 * it is down or has restarted, or if it is the `outgoing` target of a finished move, which has
 * reported that it stopped reading. */
static bool may_still_read(const struct shard_table *table, const struct shard *now,
                           const struct view_before *before, uint32_t target, uint64_t incarnation)
{
    if (!shard_has_in_sync(&before->shard, before->layout, target) ||
        shard_has_in_sync(now, before->layout, target) ||
        (now->move.incoming == 0 && now->move.outgoing == target))
        return false;
    const struct target *t = shard_table_target(table, target);
    return !t || (t->state == TARGET_UP && t->incarnation == incarnation); /* NULL: removed since */
}

static bool needs_fence(const struct shard_table *table, const struct shard *now,
                        const struct view_before *before, uint32_t self)
{
    const struct shard *then = &before->shard;
    for (unsigned i = 0; i < layout_copies(before->layout) && then->epoch != 0; i++)
        if (then->slot[i].target != self &&
            may_still_read(table, now, before, then->slot[i].target, before->incarnation[i]))
            return true;
    return then->move.incoming != 0 && then->move.incoming != self &&
           may_still_read(table, now, before, then->move.incoming, before->incarnation[COPIES_MAX]);
}

static bool is_witness(const struct shard *s, uint32_t target)
{
    for (unsigned i = 0; i < COPIES_MAX; i++)
        if (s->slot[i].target == target)
            return (s->slot[i].marks & SLOT_WITNESS) != 0;
    return false;
}

/* The empty view of a shard whose table is gone. Its epoch is one above the shard's last, and below
 * the first of a later table (shard_table_unform). */
static bool view_of_nobody(const struct target *self, const struct view_before *before,
                           struct chain_shard_view *ret_view)
{
    enum slot_state state;
    if (!self || before->shard.epoch == 0 ||
        !shard_has_member(&before->shard, before->layout, self->id, &state))
        return false;
    *ret_view = (struct chain_shard_view){.layout = before->layout,
                                          .shard = before->number,
                                          .epoch = before->shard.epoch + 1,
                                          .incarnation = self->incarnation};
    return true;
}

bool view_make(const struct shard_table *table, uint32_t target, const struct view_before *before,
               uint32_t fence_ms, struct chain_shard_view *ret_view)
{
    const struct shard *s = shard_table_shard(table, before->layout, before->number);
    const struct target *self = shard_table_target(table, target);
    enum slot_state state;
    if (shard_table_is_gone(table, before->layout))
        return view_of_nobody(self, before, ret_view);
    if (!s || s->epoch == 0 || !self ||
        (!shard_has_member(s, before->layout, target, &state) &&
         !shard_has_member(&before->shard, before->layout, target, &state)))
        return false;
    struct chain_view chain = shard_table_chain(table, before->layout, before->number);
    struct chain_shard_view view = {
        .layout = before->layout,
        .shard = before->number,
        .epoch = s->epoch,
        .incarnation = self->incarnation,
        .fence_ms = needs_fence(table, s, before, target) ? fence_ms : 0,
        .proof = shard_proof(s),
        .member_count = chain.member_count,
    };
    for (unsigned i = 0; i < chain.member_count; i++) {
        uint8_t member_state = SLOT_INSYNC;
        if (i >= chain.insync_count)
            member_state = SLOT_SYNCING;
        else if (chain.member[i] == chain.leaving)
            member_state = SLOT_LEAVING;
        view.members[i] =
            (struct chain_member){chain.member[i], member_state, is_witness(s, chain.member[i])};
    }
    *ret_view = view;
    return true;
}
