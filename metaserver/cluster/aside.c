/* The planner: puts a server *aside* that is alive but much slower than the others, and takes it
 * back when it is fast again. A target that is aside counts as down in each shard that has another
 * copy in sync, so writes no longer wait for it. The leader's probes supply each target's *pace*.
 *
 * Only one server goes aside at a time, and never more than half of the targets. If several servers
 * are slow, load is the likely cause, and the rest would get even more of it (B3). But a zone whose
 * servers are all slow goes aside as one, because its link to the leader may be cut (B24). */
#include "metaserver/cluster/plan_private.h"

#include "common/base/zone.h"
#include "common/base/banned.h"

/* Without a new result of a probe, a target that is aside still counts as slow. */
static enum target_pace pace_of(const struct planning *p, const struct target *t)
{
    const struct target_view *seen = plan_view_of(p->view, t->id);
    enum target_pace pace = seen ? seen->pace : PACE_UNKNOWN;
    return pace == PACE_UNKNOWN && t->aside ? PACE_SLOW : pace;
}

static void add_to_plan(const struct planning *p, const struct target *t)
{
    p->plan->aside[p->plan->aside_count++] = t->id;
}

/* True if the slow targets are exactly those of this one's zone, and others are up. */
static bool is_whole_zone(const struct planning *p, const struct target *slow)
{
    const struct shard_table *table = p->view->table;
    struct slice zone = zone_of_host(slice_str(slow->host));
    bool has_others = false;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        bool is_in_zone = slice_equal(zone_of_host(slice_str(t->host)), zone);
        if (t->state == TARGET_UP && is_in_zone != (pace_of(p, t) == PACE_SLOW))
            return false;
        has_others |= t->state == TARGET_UP && !is_in_zone;
    }
    return zone.size > 0 && has_others;
}

/* Fills plan->aside. The list becomes one command, which either takes targets back (aside_is_over)
 * or puts targets aside. Taking back has priority. */
void plan_aside(const struct planning *p)
{
    const struct shard_table *table = p->view->table;
    const struct target *first = NULL;
    unsigned up = 0, slow = 0;
    bool is_one_place = true, is_quiet = true;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        up += t->state == TARGET_UP;
        /* Nothing goes aside while a target is silent. That target may be dead, and the slow one
         * may then have the last copy (B4). */
        is_quiet = is_quiet && p->standings[i].standing != STANDING_SUSPECT &&
                   p->standings[i].standing != STANDING_EXPIRED;
        if (t->state == TARGET_UP && pace_of(p, t) == PACE_SLOW) {
            is_one_place = is_one_place && (!first || target_is_same_place(first, t));
            first = t;
            slow++;
        } else if (t->aside && pace_of(p, t) == PACE_QUICK) {
            add_to_plan(p, t);
        }
    }
    p->plan->aside_is_over = p->plan->aside_count > 0;
    bool is_alone = (is_one_place && slow * 2 <= up) || (first && is_whole_zone(p, first));
    if (p->plan->aside_is_over || !is_alone || !is_quiet)
        return;
    for (unsigned i = 0; i < table->target_count; i++)
        if (!table->targets[i].aside && p->standings[i].standing == STANDING_WELL &&
            pace_of(p, &table->targets[i]) == PACE_SLOW)
            add_to_plan(p, &table->targets[i]);
}
