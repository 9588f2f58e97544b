/* Heartbeats and leases of chunkservers; carries out what the planner proposes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/chunkservers/allowlist.h"
#include "metaserver/chunkservers/layout_job.h"
#include "metaserver/chunkservers/jobs.h"
#include "metaserver/cluster/summary.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/chunkservers/expiry.h"
#include "metaserver/chunkservers/exports.h"
#include "metaserver/chunkservers/file_check.h"
#include "metaserver/chunkservers/garbage.h"
#include "metaserver/chunkservers/returns.h"
#include "metaserver/chunkservers/slow.h"
#include "metaserver/chunkservers/targets.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sessions.h"

enum {
    PLAN_EVERY_MS = 1000,
    PLAN_RETRY_MS = 100,
    PLAN_REST_TIMES = 9, /* so plans take a tenth of the loop's time */
    REGISTER_PATIENCE_MS = 3000,
    BEAT_SOON_MS = 100,
    SILENT_MS = 2000, /* four heartbeats */
    AMPLE_BYTES = 1 << 30,
    BEHIND_BYTES = 16 << 20,    /* what one mount's 4 MiB of closed short files take on disk */
    BYTES_PER_INODE = 16 << 10, /* as many inodes as mkfs.ext4 makes for these bytes */
    MOVING_MS = 2000            /* heartbeats stay fast this long after slots have moved */
};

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
    return cluster_summarize(table, fs_layouts_unused(m->fs)).unavailable > 0;
}

bool targets_may_have_lost(const struct metaserver *m, const struct target *t)
{
    const struct target_report *h = targets_report(m, t->id);
    return !h || !h->has_figures || h->stray_worth != STRAYS_SPARE || t->state != TARGET_UP;
}

static struct target_report *report_of(struct metaserver *m, uint32_t target)
{
    struct target_report *h = map_get(&m->target_reports, target);
    if (!h) {
        h = xcalloc(1, sizeof *h);
        h->target = target;
        (void)map_put(&m->target_reports, target, h);
    }
    return h;
}

void targets_start(struct metaserver *m)
{
    m->plan_at_ms = 0;
    m->is_data_ample = false; /* until all targets have reported */
}

void targets_stop(struct metaserver *m)
{
    slow_stop(m);
    allowlist_stop(m);
    map_release_and_free(&m->target_reports);
}

static bool all_others_are_known(const struct metaserver *m, uint32_t target)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    for (unsigned i = 0; i < t->target_count; i++)
        if (t->targets[i].id != target && t->targets[i].state == TARGET_UP &&
            !targets_report(m, t->targets[i].id))
            return false;
    return true;
}

/* True if the target has a lease at another address. Of two servers with copies of one disk, the
 * first keeps the target: the other lacks the later writes. The disk of a dead process may move to
 * another address once its lease has expired. Its readers rely on that wait, too. */
static bool is_served_elsewhere(const struct metaserver *m, const struct target *known,
                                const struct msg_target_register *ask)
{
    if (!known || known->state != TARGET_UP || slice_equal(slice_str(known->address), ask->address))
        return false;
    const struct target_report *h = targets_report(m, known->id);
    uint64_t since_ms = h && h->heard_ms ? h->heard_ms : m->leader_ready_ms;
    return loop_now_ms() < since_ms + m->options.lease + LEASE_MARGIN_MS;
}

/* A restarted target loses its in-sync state to members that are up. A new leader does not know yet
 * which are, and could prefer one that died in the same power cut. So the registration waits for
 * one lease, unless the leader has heard all other targets. */
static bool may_register(struct metaserver *m, struct rpc_request *request)
{
    struct msg_target_register ask;
    int status = decode_target_register(request->body, &ask);
    if (status == 0 && ask.incarnation == 0)
        status = -ERR_INVALID;
    if (status != 0) {
        rpc_reply_error(request, status, NULL, NULL);
        return false;
    }
    const struct target *known = shard_table_target_by_uuid(fs_shard_table(m->fs), &ask.uuid);
    if (is_served_elsewhere(m, known, &ask)) {
        rpc_reply_error(request, -ERR_BUSY,
                        "another server serves this target: is its disk a copy of that one's?",
                        NULL);
        return false;
    }
    if (known && ask.flushed_index < known->flushed_index)
        log_warn("target.went_back",
                 "target=%u name=%s flushed_index=%llu was=%llu: its disk was rolled back to an "
                 "older state",
                 known->id, known->name, (unsigned long long)ask.flushed_index,
                 (unsigned long long)known->flushed_index);
    bool is_new_process = known && known->incarnation != ask.incarnation;
    /* After one lease the planner takes all silent targets offline together, which ends the wait.
     * If it cannot, this time limit does. */
    bool is_overdue = loop_now_ms() >= m->leader_ready_ms + m->options.lease + LEASE_MARGIN_MS +
                                           REGISTER_PATIENCE_MS;
    bool offline_pending = known && known->state == TARGET_UP && !targets_report(m, known->id);
    if (is_new_process && offline_pending && !is_overdue && !all_others_are_known(m, known->id)) {
        rpc_reply_error(request, -ERR_BUSY,
                        "a new leader waits one lease before it takes back a target", NULL);
        return false;
    }
    return true;
}

static void on_registered(struct metaserver *m, struct rpc_request *request, struct slice reply)
{
    struct msg_target_register ask;
    struct msg_target_register_r done;
    if (decode_target_register_r(reply, &done) != 0 ||
        decode_target_register(request->body, &ask) != 0)
        return;
    struct target_report *h = report_of(m, done.target);
    h->has_figures = h->has_figures && h->incarnation == ask.incarnation;
    h->incarnation = ask.incarnation;
    h->heard_ms = h->up_since_ms = loop_now_ms();
    h->figures.bytes_total = ask.bytes_total;
    h->figures.bytes_used = ask.bytes_used;
    h->figures.bytes_reserve = ask.bytes_reserve;
    h->failed = h->has_waited = false;
    h->flushed_index = h->clean_index = 0;
    h->silent_ms = 0;
    /* A machine that lost power may lack what it had not flushed. */
    h->kept_index = ask.memory_since == ask.incarnation ? ask.flushed_index : UINT64_MAX;
    h->deleted_batch = 0;
    m->plan_at_ms = 0;
}

void targets_on_register(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.applied = on_registered};
    if (may_register(m, take_request))
        changes_submit(m, take_request, &steps);
}

/* The time until the next heartbeat in ms; 0 = the usual. It is short while data moves. A moving
 * slot waits for two new tables to arrive, and a busy file must be copied between two writes. */
static uint32_t next_beat(const struct metaserver *m)
{
    bool soon = layout_job_any_running(m) || loop_now_ms() < m->moving_until_ms;
    return soon ? BEAT_SOON_MS + (uint32_t)m->target_reports.count : 0;
}

static void keep_text(char *ret_text, size_t size, struct slice text)
{
    (void)snprintf(ret_text, size, "%.*s", (int)text.size,
                   text.size ? (const char *)text.data : "");
}

static void take_figures(struct metaserver *m, struct target_report *h,
                         const struct msg_heartbeat *ask)
{
    if (h->has_figures && h->incarnation == ask->incarnation &&
        ask->figures.resync_bytes > h->figures.resync_bytes) {
        jobs_sent(m, h->target, ask->figures.resync_bytes - h->figures.resync_bytes);
        m->moving_until_ms = loop_now_ms() + MOVING_MS;
    }
    if (!h->has_figures)
        m->returns.news_at_ms = 0; /* its place may be news */
    h->has_figures = true;
    h->incarnation = ask->incarnation;
    h->heard_ms = loop_now_ms();
    h->figures = ask->figures;
    h->disk_latency = ask->disk_latency;
    h->skew_ms = wall_skew_ms(ask->wall_ns);
    h->deleted_batch = ask->deleted_batch;
    h->disk_ms = ask->disk_ms;
    h->silent_ms = ask->silent_ms;
    h->lacks_space = ask->lacks_space != 0;
    /* An index above index_seen is from before a rollback of the metadata. The target's next
     * checkpoint replaces it. */
    h->flushed_index = ask->flushed_index <= ask->index_seen ? ask->flushed_index : 0;
    h->clean_index = ask->clean_index <= ask->index_seen ? ask->clean_index : 0;
    keep_text(h->relays, sizeof h->relays, ask->relays);
    keep_text(h->place.directory, sizeof h->place.directory, ask->directory);
    keep_text(h->place.device, sizeof h->place.device, ask->device);
    h->table_version = ask->table_version;
    h->index_seen = ask->index_seen;
    h->failed = ask->failed != 0;
    h->stray_worth = ask->stray_worth < STRAYS_NEEDED ? ask->stray_worth : STRAYS_NEEDED;
}

/* No new lease while the command that ends the old one is on its way through the log. */
static bool is_going_offline(const struct metaserver *m, uint32_t target)
{
    for (unsigned i = 0; m->commands_under_way > 0 && i < m->plan->offline_count; i++)
        if (m->plan->offline[i].target == target)
            return true;
    return false;
}

/* F21: each snapshot ends all write permits. So does each term, which may follow a restore. */
static uint64_t permits_from(const struct metaserver *m)
{
    uint64_t epoch = fs_snapshot_epoch(m->fs);
    if (fs_level(m->fs) < LEVEL_YOUNG)
        return 0;
    return epoch > m->leader_ready_index ? epoch : m->leader_ready_index;
}

void targets_on_heartbeat(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_heartbeat ask;
    struct msg_heartbeat_r r = {0};
    struct rec_copy_task tasks[COPY_TASKS_MAX];
    int status = decode_heartbeat(take_request->body, &ask);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    /* Only a leader that is sure to lead grants leases. A successor waits just one lease from the
     * moment when it took over. */
    if (!raft_driver_may_read(m->driver)) {
        meta_refuse(m, take_request);
        return;
    }
    if (!meta_has_been_at(m, ask.term_seen, ask.index_seen)) {
        rpc_reply_error(take_request, -ERR_OTHER_HISTORY, NULL, NULL);
        return;
    }
    const struct shard_table *t = fs_shard_table(m->fs);
    const struct target *target = shard_table_target(t, ask.target);
    allowlist_fill(m, &ask, &r);
    r.term = m->leader_term;
    r.index = meta_applied(m);
    r.index_term = raft_driver_term_at(m->driver, r.index);
    r.table_version = t->version;
    r.level = fs_level(m->fs);
    r.client_level = fs_client_level(m->fs);
    r.clean_wanted = fs_unflushed_snapshot(m->fs);
    r.permits_from = permits_from(m);
    r.holds_deletes = fs_config(m->fs, CONFIG_hold_deletes) != 0 || file_check_suspects_loss(m);
    if (target && target->incarnation == ask.incarnation) {
        struct target_report *h = report_of(m, ask.target);
        /* A lower flushed_index means that the machine was rolled back with its process. It gets no
         * lease, so it must register again, and is then treated as a returning target (H8). */
        if (target->state == TARGET_UP && !ask.failed && !is_going_offline(m, ask.target) &&
            ask.flushed_index >= target->flushed_index) {
            r.lease_ms = (uint32_t)m->options.lease;
            h->program = take_request->remote->program;
            take_figures(m, h, &ask);
            returns_on_heartbeat(m, &ask);
            exports_on_heartbeat(m, &ask, &r);
            layout_job_on_heartbeat(m, &ask);
            garbage_fill(m, h, &r);
            layout_job_fill(m, &ask, &r, tasks);
            jobs_fill_rates(m, ask.target, &r);
            r.frees_space = expiry_frees_space(m, target->disk_class);
            r.beat_ms = next_beat(m);
            r.scrub_every_ms = fs_config(m->fs, CONFIG_scrub_every);
        }
        if (ask.failed && !h->failed) {
            h->failed = true;
            m->plan_at_ms = 0;
        }
    }
    rpc_answer(take_request, MESSAGE_OF(heartbeat_r, &r));
}

/* ---- the planner ---- */

static struct plan_options plan_options_of(const struct metaserver *m)
{
    struct plan_options o = plan_options_for(fs_shard_table(m->fs)->shard_count);
    struct fs_status counts;
    fs_get_status(m->fs, &counts);
    o.lease_ms = (uint32_t)m->options.lease;
    o.margin_ms = LEASE_MARGIN_MS;
    o.suspect_ms = SUSPECT_MS;
    if (fs_config(m->fs, CONFIG_down_out) != 0) /* else it is about to get its first value */
        o.down_out_ms = (uint32_t)fs_config(m->fs, CONFIG_down_out);
    o.receptions_max = (uint32_t)fs_config(m->fs, CONFIG_receptions_max);
    o.sends_max = (uint32_t)fs_config(m->fs, CONFIG_sends_max);
    o.initial_targets = counts.initial_targets;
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

static void command(struct metaserver *m, struct wire_message message)
{
    m->commands_under_way++;
    changes_propose(m, message, on_planned, NULL);
}

const char *targets_name(const struct metaserver *m, uint32_t target)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), target);
    return t ? t->name : "?";
}

static void log_offline(const struct metaserver *m, uint32_t target)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), target);
    if (t && t->admin == TARGET_MAINTENANCE)
        log_info("target.offline", "target=%u name=%s: it is in maintenance", target, t->name);
    else
        log_warn("target.offline", "target=%u name=%s: no heartbeat within its lease", target,
                 targets_name(m, target));
}

static void log_weight(const struct metaserver *m, const struct rec_target_weight *w)
{
    log_info("target.weight", "target=%u name=%s weight=%u %s%s", w->target,
             targets_name(m, w->target), w->weight,
             w->rebalance ? "its load shall change" : "its load fits",
             w->full ? "; full: new files begin elsewhere" : "");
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
            log_info("target.back", "target=%u name=%s: it is as quick as the others again", t->id,
                     t->name);
        else if (t)
            log_warn("target.aside", "target=%u name=%s: others do its work, where they can", t->id,
                     t->name);
    }
    m->moving_until_ms = loop_now_ms() + MOVING_MS;
    command(m, MESSAGE_OF(target_aside, &aside));
}

/* `seen`: the applied index that the plan was made from. */
static void carry_out(struct metaserver *m, struct plan *plan, uint64_t seen)
{
    for (unsigned i = 0; i < plan->failed_count; i++) {
        struct msg_target_failed failed = {.target = plan->failed[i]};
        log_error("target.failed",
                  "target=%u name=%s: its disk has failed, its copies are rebuilt elsewhere",
                  plan->failed[i], targets_name(m, plan->failed[i]));
        command(m, MESSAGE_OF(target_failed, &failed));
    }
    if (plan->offline_count) {
        struct msg_target_offline offline = {
            .targets = {.count = plan->offline_count, .items = plan->offline}};
        for (unsigned i = 0; i < plan->offline_count; i++)
            log_offline(m, plan->offline[i].target);
        command(m, MESSAGE_OF(target_offline, &offline));
    }
    if (plan->aside_count)
        put_aside(m, plan);
    if (plan->weight_count) {
        struct msg_target_weights weights = {
            .targets = {.count = plan->weight_count, .items = plan->weights}};
        for (unsigned i = 0; i < plan->weight_count; i++)
            log_weight(m, &plan->weights[i]);
        command(m, MESSAGE_OF(target_weights, &weights));
    }
    if (plan->unform_layout) {
        struct msg_shards_unform unform = {.layout = (uint8_t)plan->unform_layout, .index = seen};
        log_info(
            "shards.unform", "replicas=%u class=%s: no file or directory uses this layout any more",
            layout_copies(plan->unform_layout), disk_class_name(layout_class(plan->unform_layout)));
        command(m, MESSAGE_OF(shards_unform, &unform));
    }
    if (plan->form_layout) {
        struct msg_shards_form form = {.layout = (uint8_t)plan->form_layout};
        log_info("shards.form", "replicas=%u class=%s", layout_copies(plan->form_layout),
                 disk_class_name(layout_class(plan->form_layout)));
        command(m, MESSAGE_OF(shards_form, &form));
    }
    if (plan->replacement_count) {
        struct msg_shard_change replace = {
            .changes = {.count = plan->replacement_count, .items = plan->replacements}};
        log_info("slots.replace", "count=%u", plan->replacement_count);
        m->moving_until_ms = loop_now_ms() + MOVING_MS;
        command(m, MESSAGE_OF(shard_change, &replace));
    }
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
    *ret_look =
        (struct leader_view){.targets = views,
                             .view = {.table = fs_shard_table(m->fs),
                                      .targets = views,
                                      .target_count = count,
                                      .unused = fs_layouts_unused(m->fs),
                                      .wanted = fs_layouts_wanted(m->fs),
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

bool targets_is_heard(const struct metaserver *m, const struct target *t)
{
    const struct target_report *h = targets_report(m, t->id);
    uint64_t since_ms = h && h->heard_ms ? h->heard_ms : m->leader_ready_ms;
    return t->state == TARGET_UP && loop_now_ms() < since_ms + SILENT_MS;
}

/* This extends no lease. The leader only waits longer before it calls a target dead, which is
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

/* True if no target that is up is full, and each has room for all data that mounts may have
 * acknowledged and not written, with a margin for other writes. */
static bool have_ample_room(const struct metaserver *m)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    uint64_t wanted = AMPLE_BYTES + sessions_count(m) * BEHIND_BYTES;
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        if (t->targets[i].state == TARGET_UP &&
            (!h || !h->has_figures || t->targets[i].full ||
             figures_inodes_free(&h->figures) < wanted / BYTES_PER_INODE ||
             h->figures.bytes_total < h->figures.bytes_used + h->figures.bytes_reserve + wanted))
            return false;
    }
    return t->target_count > 0;
}

void targets_tick(struct metaserver *m)
{
    uint64_t now = loop_now_ms(), seen = meta_applied(m);
    struct leader_view look;
    returns_tick(m);
    m->is_data_ample = have_ample_room(m);
    if (m->commands_under_way > 0 || now < m->plan_at_ms || now < m->plan_rests_until_ms)
        return;
    struct plan_options options = plan_options_of(m);
    targets_look(m, &look);
    planner_run(m->planner, &look.view, &options, m->plan);
    targets_look_end(&look);
    /* A plan looks at every shard. On a starved machine, plans in a row would hold up Raft's
     * heartbeats. */
    uint64_t rest_ms = PLAN_REST_TIMES * (loop_now_ms() - now);
    m->plan_rests_until_ms = loop_now_ms() + (rest_ms < PLAN_EVERY_MS ? rest_ms : PLAN_EVERY_MS);
    m->plan_at_ms =
        m->plan->wake_at_ms < now + PLAN_EVERY_MS ? m->plan->wake_at_ms : now + PLAN_EVERY_MS;
    if (m->plan_at_ms < now + PLAN_RETRY_MS)
        m->plan_at_ms = now + PLAN_RETRY_MS;
    /* The planner will decide soon. Fast heartbeats spread the new table at once. */
    if (m->plan->wake_at_ms < now + PLAN_EVERY_MS)
        m->moving_until_ms = now + MOVING_MS;
    carry_out(m, m->plan, seen);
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
                       "too many combinations of replicas and disks are in use for %u shards; "
                       "choose one of those",
                       t->shard_count);
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++)
        count += x->disk_class == layout_class(layout) && targets_is_heard(m, x) &&
                 target_ring_weight(x) > 0;
    if (shard_table_class_lacks_hosts(t, layout))
        return err_set(
            ERR_REFUSED, why,
            "%u replicas need disks of class %s on as many servers, which are up and stay",
            layout_copies(layout), disk_class_name(layout_class(layout)));
    if (count >= layout_copies(layout))
        return 0;
    if (layout_is_cold(layout))
        return err_set(ERR_REFUSED, why, "%s needs %u disks that are up and stay; there are %u",
                       layout_text(layout).text, layout_copies(layout), count);
    return err_set(ERR_REFUSED, why,
                   "%u replicas need as many %s%s that are up and stay; there are %u",
                   layout_copies(layout), layout_class(layout) ? "disks" : "chunkservers",
                   disk_class_suffix(layout_class(layout)).text, count);
}
