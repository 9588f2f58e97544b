/* What the leader knows of each target (targets.h): one report for each, which registration.c and
 * heartbeat.c fill, and which all background work reads.
 *
 * The shard table says what the metaservers have agreed on, such as which targets are up. The
 * reports say what this leader has heard since. They are dropped when the term ends, so a target
 * that is up has no report for a moment after each change of leader. That does not mean that it is
 * dead: its silence counts only from when this leader became ready. Code that needs the figures
 * must check has_figures, because a registration alone makes a report, too. */
#include "metaserver/targets/targets.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/cluster/summary.h"
#include "metaserver/cluster/tolerances.h"
#include "metaserver/fs/servers/job.h"

#include "common/base/banned.h"

enum { SILENT_MS = 2000 }; /* four heartbeats */

const char *targets_name(const struct metaserver *m, uint32_t target)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), target);
    return t ? t->name : "?";
}

const struct target_report *targets_report(const struct metaserver *m, uint32_t target)
{
    return map_get(&m->target_reports, target);
}

bool targets_may_have_losses(const struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target_report *h = targets_report(m, table->targets[i].id);
        if (table->targets[i].state == TARGET_UP && h && h->figures.lost_chunks > 0)
            return true;
    }
    return cluster_summarize(m->census, table, fs_layouts_unused(m->fs)).unavailable > 0;
}

const struct target *targets_first_unheard(const struct metaserver *m)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target_report *h = targets_report(m, table->targets[i].id);
        if (table->targets[i].state == TARGET_UP && (!h || !h->has_figures))
            return &table->targets[i];
    }
    return NULL;
}

bool targets_may_have_lost(const struct metaserver *m, const struct target *t)
{
    const struct target_report *h = targets_report(m, t->id);
    return !h || !h->has_figures || h->stray_worth != STRAYS_SPARE || t->state != TARGET_UP;
}

struct target_report *targets_report_to_fill(struct metaserver *m, uint32_t target)
{
    struct target_report *h = map_get(&m->target_reports, target);
    if (!h) {
        h = xcalloc(1, sizeof *h);
        h->target = target;
        (void)map_put(&m->target_reports, target, h);
    }
    return h;
}

static int compare_views(const void *a, const void *b)
{
    const struct target_view *x = a, *y = b;
    return x->target < y->target ? -1 : x->target > y->target;
}

static struct target_view view_of(const struct target_report *h)
{
    return (struct target_view){
        .target = h->target,
        .heard = h->heard_ms != 0,
        .heard_ms = h->heard_ms,
        .failed = h->failed,
        .has_figures = h->has_figures,
        .up_since_ms = h->up_since_ms,
        .pace = h->pace,
        .aside_ms = h->aside_ms,
        .starting_ms = h->starting_ms,
        .figures = h->figures,
    };
}

static void look_at_drains(const struct metaserver *m, struct leader_view *look)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    look->drains = xcalloc(t->target_count + 1, sizeof *look->drains);
    look->view.drains = look->drains;
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct job *j = fs_job_draining(m->fs, t->targets[i].id);
        if (j)
            look->drains[look->view.drain_count++] =
                (struct drain_view){.target = t->targets[i].id,
                                    .job = j->number,
                                    .is_paused = j->state == JOB_PAUSED,
                                    .rate_max = j->rate_max};
    }
}

void targets_look(const struct metaserver *m, struct leader_view *ret_look)
{
    struct target_view *views = calloc(m->target_reports.count + 1, sizeof *views);
    unsigned count = 0;
    CHECK(views != NULL);
    MAP_EACH(e, &m->target_reports)
        views[count++] = view_of(e->value);
    qsort(views, count, sizeof *views, compare_views);
    *ret_look = (struct leader_view){
        .targets = views,
        .view = {.table = fs_shard_table(m->fs),
                 .census = m->census,
                 .targets = views,
                 .target_count = count,
                 .unused = fs_layouts_unused(m->fs),
                 .wanted = fs_layouts_wanted(m->fs),
                 .wide = tolerances_wide_tables(m->tolerances, fs_shard_table(m->fs)),
                 .holds_deletes = fs_config(m->fs, CONFIG_hold_deletes) != 0,
                 .now_ms = loop_now_ms(),
                 .leader_since_ms = m->leader_ready_ms}};
    look_at_drains(m, ret_look);
}

void targets_look_end(struct leader_view *look)
{
    free(look->targets);
    free(look->drains);
}

/* The wait, down_out, counts from when a slow target was put aside. For a target that is down it
 * counts from the last sign of life: a heartbeat, or the progress of a long start. */
uint32_t targets_rebuild_in_ms(const struct metaserver *m, const struct target *t)
{
    const struct target_report *h = targets_report(m, t->id);
    uint64_t now_ms = loop_now_ms();
    uint64_t since_ms = h && h->heard_ms > m->leader_ready_ms ? h->heard_ms : m->leader_ready_ms;
    if (t->state == TARGET_UP && t->aside)
        since_ms = h && h->aside_ms ? h->aside_ms : now_ms;
    else if (t->state != TARGET_DOWN)
        return 0;
    else if (h && h->starting_ms > since_ms)
        since_ms = h->starting_ms;
    uint64_t end_ms = since_ms + fs_config(m->fs, CONFIG_down_out);
    return t->admin == TARGET_ACTIVE && end_ms > now_ms ? (uint32_t)(end_ms - now_ms) : 0;
}

bool targets_is_heard(const struct metaserver *m, const struct target *t)
{
    const struct target_report *h = targets_report(m, t->id);
    uint64_t since_ms = h && h->heard_ms ? h->heard_ms : m->leader_ready_ms;
    return t->state == TARGET_UP && loop_now_ms() < since_ms + SILENT_MS;
}

/* The leader itself was stalled for `ms`, so that time does not count as silence of any target.
 * This extends no lease. The leader only waits longer before it calls a target dead, which is
 * safe. */
void targets_excuse(struct metaserver *m, uint64_t ms)
{
    uint64_t now = loop_now_ms();
    m->leader_ready_ms = m->leader_ready_ms + ms < now ? m->leader_ready_ms + ms : now;
    MAP_EACH(e, &m->target_reports) {
        struct target_report *h = e->value;
        if (h->heard_ms != 0)
            h->heard_ms = h->heard_ms + ms < now ? h->heard_ms + ms : now;
    }
}

bool targets_lack_shards(const struct metaserver *m)
{
    return cluster_summarize(m->census, fs_shard_table(m->fs), fs_layouts_empty(m->fs))
               .unavailable > 0;
}

int targets_suffice(const struct metaserver *m, unsigned layout, struct err_text *why)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct layout_set wanted = fs_layouts_wanted(m->fs);
    unsigned count = 0;
    if (!layout_is_table(layout) || t->shards[layout])
        return 0;
    layout_set_add(&wanted, (uint8_t)layout);
    if (!shard_table_fits(t, wanted))
        return err_set(ERR_REFUSED, why,
                       "too many combinations of replica count and disk class are in use for %u "
                       "shards; choose one that is already in use",
                       t->shard_count);
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++)
        count += x->disk_class == layout_class(layout) && targets_is_heard(m, x) &&
                 target_ring_weight(x) > 0;
    if (shard_table_class_lacks_hosts(t, layout))
        return err_set(ERR_REFUSED, why,
                       "%u replicas need disks of class %s on as many servers that are up and not "
                       "being drained",
                       layout_copies(layout), disk_class_name(layout_class(layout)));
    if (count >= layout_copies(layout))
        return 0;
    if (layout_is_cold(layout))
        return err_set(ERR_REFUSED, why,
                       "%s needs %u disks that are up and not being drained; there are %u",
                       layout_text(layout).text, layout_copies(layout), count);
    return err_set(ERR_REFUSED, why,
                   "%u replicas need as many %s%s that are up and not being drained; there are %u",
                   layout_copies(layout), layout_class(layout) ? "disks" : "chunkservers",
                   disk_class_suffix(layout_class(layout)).text, count);
}
