/* The planner: limits on concurrent resyncs, by the size of a slot, by free space, and by the rate
 * of a drain.
 *
 * Few large shards are copied at a time, so that clients keep their bandwidth (D25). But even an
 * empty shard takes a heartbeat or two, and at two at a time a drain of 256 of them would take
 * minutes. So the limit rises for small shards. With the defaults, a target receives 2 slots of 32
 * MiB or more at a time, 8 slots of 8 MiB, and never more than 16. Each class of disks has its own
 * limits (struct slot_pace).
 *
 * A `slot_bytes` of UINT64_MAX means that the size of a slot is not known. */
#include "metaserver/cluster/plan_private.h"

#include "common/base/check.h"
#include "common/base/banned.h"

enum {
    /* A rate-limited drain has this many seconds of work under way: enough to keep up the rate
     * between moves, and little enough that a lower rate soon takes effect. */
    RATE_WINDOW_S = 10,
    /* Repairs are urgent, so this many times more small slots are repaired at a time. A slot of 16
     * MiB spends much of its time in flushes and in waiting for the next. With a factor of 4 the
     * disk did little more, and clients waited twice as long. */
    REPAIR_FACTOR = 2,
};

/* Raises the limit `most` in proportion as slots are smaller than `small_bytes`, up to small_max.
 */
static uint32_t at_a_time(const struct planning *p, uint32_t most, uint64_t small_bytes,
                          uint64_t slot_bytes)
{
    uint64_t slots = p->options->small_max;
    if (slot_bytes == UINT64_MAX)
        return most;
    if (slot_bytes > 0)
        slots = most * small_bytes / slot_bytes;
    if (slots > p->options->small_max)
        slots = p->options->small_max;
    return slots > most ? (uint32_t)slots : most;
}

static struct resync_limits limits_for(const struct planning *p, uint64_t small_bytes,
                                       uint64_t slot_bytes)
{
    return (struct resync_limits){at_a_time(p, p->options->receptions_max, small_bytes, slot_bytes),
                                  at_a_time(p, p->options->sends_max, small_bytes, slot_bytes)};
}

/* The space that one slot may need, given the mean `slot_bytes` over all tables. Targets report
 * only one sum, so at worst all data is in the table with the fewest slots. The result is a
 * divisor, and so never 0. */
static uint64_t most_of_a_slot(const struct planning *p, unsigned disk_class, uint64_t slot_bytes)
{
    uint64_t copies_total = 0, copies_least = 0;
    TABLE_EACH_OF(disk_class, layout)
        if (p->view->table->shards[layout]) {
            unsigned copies = layout_copies(layout);
            copies_total += copies;
            copies_least = copies_least == 0 || copies < copies_least ? copies : copies_least;
        }
    if (slot_bytes == UINT64_MAX || slot_bytes == 0 || copies_least == 0)
        return 1;
    return slot_bytes * copies_total / copies_least;
}

/* True if the target's reserve stays free with one more slot than it is receiving now (D21). */
bool plan_has_room(const struct planning *p, const struct standing_of *s)
{
    return !plan_is_full(p, s->target) && s->bytes_free / s->pace->room_bytes > s->receptions;
}

/* Sets each target's bytes_free (UINT64_MAX = not known), and the limits of each class. */
void plan_set_pace(struct planning *p)
{
    const struct shard_table *table = p->view->table;
    uint64_t bytes[CLASS_COUNT] = {0}, slots[CLASS_COUNT] = {0},
             small_bytes = p->options->slot_bytes;
    for (unsigned i = 0; i < table->target_count; i++) {
        struct standing_of *s = &p->standings[i];
        const struct target_view *seen = plan_view_of(p->view, s->target);
        s->bytes_free = UINT64_MAX;
        if (seen && seen->has_figures && seen->figures.bytes_total > 0)
            s->bytes_free = target_view_free(seen);
        if (!seen || !seen->has_figures || s->slots == 0)
            continue;
        bytes[table->targets[i].disk_class] += seen->figures.chunk_bytes;
        slots[table->targets[i].disk_class] += s->slots;
    }
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        uint64_t slot_bytes = slots[i] ? bytes[i] / slots[i] : UINT64_MAX;
        p->paces[i] = (struct slot_pace){
            .slot_bytes = slot_bytes,
            .room_bytes = most_of_a_slot(p, i, slot_bytes),
            .moves_max = limits_for(p, small_bytes, slot_bytes),
            .repairs_max = limits_for(p, REPAIR_FACTOR * small_bytes, slot_bytes)};
    }
}

/* True if the drain's rate allows another move. A drain may have as many moves under way as its
 * rate copies in RATE_WINDOW_S, but at least one. */
bool plan_may_drain(const struct planning *p, const struct standing_of *drained)
{
    const struct drain_of *drain = drained->drain;
    if (!drain || drain->rate_max == 0 || drain->moves == 0)
        return true;
    uint64_t slot = drained->pace->slot_bytes == UINT64_MAX ? p->options->slot_bytes
                                                            : drained->pace->slot_bytes;
    return slot == 0 || drain->moves < drain->rate_max / slot * RATE_WINDOW_S +
                                           drain->rate_max % slot * RATE_WINDOW_S / slot;
}
