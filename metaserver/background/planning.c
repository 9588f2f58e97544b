/* Runs the planner on the shard table and the targets' reports, and proposes each part of its plan
 * as one command (planning.h).
 *
 * A plan may be out of date when its commands are applied. So target_offline names the target's
 * incarnation, and shard_change names each shard's epoch. A command that fails is not sent again.
 * The next plan finds what is still to do, and so does the first plan of a new leader.
 *
 * Invariant: no plan is made while a command of the last one is pending. So nothing is proposed
 * twice, and planning_takes_offline can read the pending command from m->plan. */
#include "metaserver/background/planning.h"

#include "common/base/check.h"
#include "common/base/log.h"
#include "metaserver/fs/servers/default_replicas.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

#include "common/base/lease_margin.h"
#include "common/base/banned.h"

enum {
    PLAN_EVERY_MS = 1000,
    PLAN_RETRY_MS = 100,
    PLAN_REST_TIMES = 9, /* a plan is followed by so many times its duration of rest */
};

static struct plan_options plan_options_of(const struct metaserver *m)
{
    struct plan_options o = plan_options_for(fs_shard_table(m->fs)->shard_count);
    struct fs_status counts;
    fs_get_status(m->fs, &counts);
    o.lease_ms = (uint32_t)m->options.lease;
    o.margin_ms = lease_margin_ms(m->options.lease);
    o.suspect_ms = SUSPECT_MS;
    if (fs_config(m->fs, CONFIG_down_out) != 0) /* else it is about to get its first value */
        o.down_out_ms = (uint32_t)fs_config(m->fs, CONFIG_down_out);
    o.receptions_max = (uint32_t)fs_config(m->fs, CONFIG_receptions_max);
    o.sends_max = (uint32_t)fs_config(m->fs, CONFIG_sends_max);
    o.initial_targets = counts.initial_targets;
    if (o.initial_targets == INITIAL_TARGETS_UNCHOSEN)
        o.initial_targets = (uint32_t)m->options.initial_targets;
    o.layouts_wanted = fs_layouts_wanted(m->fs);
    return o;
}

/* One command of the plan ended: the next plan is made from the table as it is then. */
static void on_planned(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    CHECK(m->commands_under_way > 0);
    m->commands_under_way--;
    if (status != 0)
        m->plan_at_ms = loop_now_ms() + PLAN_RETRY_MS;
    else if (m->commands_under_way == 0)
        m->plan_at_ms = 0;
}

static void propose_part(struct metaserver *m, struct wire_message message)
{
    m->commands_under_way++;
    changes_propose(m, message, on_planned, NULL);
}

static void log_offline(const struct metaserver *m, uint32_t target)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), target);
    if (t && t->admin == TARGET_MAINTENANCE)
        log_info("target.offline", "target=%u name=%s: the disk is in maintenance", target,
                 t->name);
    else
        log_warn("target.offline", "target=%u name=%s: no heartbeat before its lease expired",
                 target, targets_name(m, target));
}

static void log_weight(const struct metaserver *m, const struct rec_target_weight *w)
{
    log_info("target.weight", "target=%u name=%s weight=%u %s%s", w->target,
             targets_name(m, w->target), w->weight,
             w->rebalance ? "rebalancing is needed" : "no rebalancing is needed",
             w->full ? "; full: new files are placed on other disks" : "");
}

static void put_aside(struct metaserver *m, const struct plan *plan)
{
    struct rec_target_ref list[TARGET_COUNT_MAX];
    struct msg_target_aside aside = {.targets = {.count = plan->aside_count, .items = list},
                                     .aside = !plan->aside_is_over};
    for (unsigned i = 0; i < plan->aside_count; i++) {
        const struct target *t = shard_table_target(fs_shard_table(m->fs), plan->aside[i]);
        list[i].target = plan->aside[i];
        if (t && plan->aside_is_over)
            log_info("target.back", "target=%u name=%s: the disk is no longer slow", t->id,
                     t->name);
        else if (t)
            log_warn("target.aside",
                     "target=%u name=%s: the disk is slow; other disks are used where possible",
                     t->id, t->name);
    }
    m->moving_until_ms = loop_now_ms() + TARGETS_MOVING_MS;
    propose_part(m, MESSAGE_OF(target_aside, &aside));
}

/* `seen`: the applied index that the plan was made from. */
static void carry_out(struct metaserver *m, struct plan *plan, uint64_t seen)
{
    for (unsigned i = 0; i < plan->failed_count; i++) {
        struct msg_target_failed failed = {.target = plan->failed[i]};
        log_error("target.failed",
                  "target=%u name=%s: the disk has failed; rebuilding its data on other disks",
                  plan->failed[i], targets_name(m, plan->failed[i]));
        propose_part(m, MESSAGE_OF(target_failed, &failed));
    }
    if (plan->offline_count) {
        struct msg_target_offline offline = {
            .targets = {.count = plan->offline_count, .items = plan->offline}};
        for (unsigned i = 0; i < plan->offline_count; i++)
            log_offline(m, plan->offline[i].target);
        propose_part(m, MESSAGE_OF(target_offline, &offline));
    }
    if (plan->aside_count)
        put_aside(m, plan);
    if (plan->weight_count) {
        struct msg_target_weights weights = {
            .targets = {.count = plan->weight_count, .items = plan->weights}};
        for (unsigned i = 0; i < plan->weight_count; i++)
            log_weight(m, &plan->weights[i]);
        propose_part(m, MESSAGE_OF(target_weights, &weights));
    }
    if (plan->unform_layout) {
        struct msg_shards_unform unform = {.layout = (uint8_t)plan->unform_layout, .index = seen};
        log_info(
            "shards.unform", "replicas=%u class=%s: no file or directory uses this layout any more",
            layout_copies(plan->unform_layout), disk_class_name(layout_class(plan->unform_layout)));
        propose_part(m, MESSAGE_OF(shards_unform, &unform));
    }
    if (plan->form_layout) {
        struct msg_shards_form form = {.layout = (uint8_t)plan->form_layout};
        log_info("shards.form", "replicas=%u class=%s", layout_copies(plan->form_layout),
                 disk_class_name(layout_class(plan->form_layout)));
        propose_part(m, MESSAGE_OF(shards_form, &form));
    }
    if (plan->replacement_count) {
        struct msg_shard_change replace = {
            .changes = {.count = plan->replacement_count, .items = plan->replacements}};
        log_info("slots.replace", "count=%u", plan->replacement_count);
        m->moving_until_ms = loop_now_ms() + TARGETS_MOVING_MS;
        propose_part(m, MESSAGE_OF(shard_change, &replace));
    }
}

void planning_tick(struct metaserver *m)
{
    uint64_t now = loop_now_ms(), seen = meta_applied(m);
    struct leader_view look;
    if (m->commands_under_way > 0 || now < m->plan_at_ms || now < m->plan_rests_until_ms)
        return;
    struct plan_options options = plan_options_of(m);
    targets_look(m, &look);
    planner_run(m->planner, &look.view, &options, m->plan);
    targets_look_end(&look);
    /* A plan for a drain or a balance takes milliseconds. On a starved machine, plans in a row
     * would hold up Raft's heartbeats. */
    uint64_t rest_ms = PLAN_REST_TIMES * (loop_now_ms() - now);
    m->plan_rests_until_ms = loop_now_ms() + (rest_ms < PLAN_EVERY_MS ? rest_ms : PLAN_EVERY_MS);
    m->plan_at_ms =
        m->plan->wake_at_ms < now + PLAN_EVERY_MS ? m->plan->wake_at_ms : now + PLAN_EVERY_MS;
    if (m->plan_at_ms < now + PLAN_RETRY_MS)
        m->plan_at_ms = now + PLAN_RETRY_MS;
    /* A lease or a down_out is about to end, so the table may change. Until moving_until_ms, the
     * targets send heartbeats faster, and so get the new table at once. */
    if (m->plan->wake_at_ms < now + PLAN_EVERY_MS)
        m->moving_until_ms = now + TARGETS_MOVING_MS;
    carry_out(m, m->plan, seen);
}

bool planning_takes_offline(const struct metaserver *m, uint32_t target)
{
    for (unsigned i = 0; m->commands_under_way > 0 && i < m->plan->offline_count; i++)
        if (m->plan->offline[i].target == target)
            return true;
    return false;
}
