/* The requests of tools about jobs (job_requests.h): plans, starts and lists jobs, and removes
 * targets.
 *
 * These handlers make the checks that need the targets' reports, such as whether the other disks
 * have enough space for a drain. The state machine cannot make them, because reports are not
 * replicated. A request that passes goes through the log like any other change, where the checks of
 * the replicated state follow.
 *
 * A new leader has no reports at first. So a request that needs them gets -ERR_BUSY until each
 * target that is up was heard, and the tool repeats it. */
#include "metaserver/jobs/job_requests.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/cluster/code_plan.h"
#include "metaserver/mover/job_rates.h"
#include "metaserver/jobs/jobs_text.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/jobs/layout_job_set.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

/* ---- job_plan, job_start ---- */

struct asked {
    uint8_t kind;
    uint32_t targets[JOB_TARGETS_MAX];
    unsigned count;
};

/* Reads and checks the targets of a drain. The result is sorted, without duplicates. */
static int read_targets(const struct metaserver *m, const struct wire_list *list, uint8_t kind,
                        struct asked *ret, struct err_text *why)
{
    struct rec_target_ref ref;
    struct slice cursor = list->raw;
    *ret = (struct asked){.kind = kind};
    if (kind != JOB_DRAIN)
        return err_set(ERR_INVALID, why, "this type of job does not operate on disks");
    if (list->count == 0 || list->count > JOB_TARGETS_MAX)
        return err_set(ERR_INVALID, why, "a drain needs 1 to %u disks", JOB_TARGETS_MAX);
    while (rec_target_ref_next(&cursor, &ref)) {
        unsigned at = ret->count;
        bool is_known = false;
        const struct target *t = shard_table_target(fs_shard_table(m->fs), ref.target);
        if (!t || t->state == TARGET_OUT)
            return err_set(ERR_NO_ENTRY, why, "there is no disk with ID %u", ref.target);
        for (unsigned i = 0; i < ret->count; i++)
            is_known = is_known || ret->targets[i] == ref.target;
        if (is_known)
            continue;
        for (; at > 0 && ret->targets[at - 1] > ref.target; at--)
            ret->targets[at] = ret->targets[at - 1];
        ret->targets[at] = ref.target;
        ret->count++;
    }
    return 0;
}

/* -ERR_BUSY until each target that is up has reported its figures, which a plan needs. The wait is
 * short: a silent target soon goes offline. */
static int check_targets_heard(const struct metaserver *m, struct err_text *why)
{
    const struct target *t = targets_first_unheard(m);
    return t ? err_set(ERR_BUSY, why, "the newly elected leader has not heard from %s yet", t->name)
             : 0;
}

static void make_plan(struct metaserver *m, const struct asked *asked, struct drain_plan *ret_plan)
{
    struct fs_status counts;
    struct leader_view look;
    fs_get_status(m->fs, &counts);
    targets_look(m, &look);
    drain_plan_make(&look.view, asked->targets, asked->count, counts.layout, ret_plan);
    targets_look_end(&look);
}

void jobs_on_plan(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_job_plan ask;
    struct asked asked;
    struct drain_plan plan;
    struct err_text why = {""};
    int status = decode_job_plan(take_request->body, &ask);
    if (status == 0)
        status = read_targets(m, &ask.targets, ask.kind, &asked, &why);
    if (status == 0)
        status = check_targets_heard(m, &why);
    if (status != 0) {
        rpc_reply_error(take_request, status, why.text, NULL);
        return;
    }
    make_plan(m, &asked, &plan);
    struct msg_job_plan_r r = {.is_good = plan.is_good,
                               .slots = plan.load.slots,
                               .chunks = plan.load.chunks,
                               .bytes = plan.load.bytes,
                               .checks = {.count = plan.check_count, .items = plan.checks}};
    rpc_answer(take_request, MESSAGE_OF(job_plan_r, &r));
}

/* True if a drain of exactly these targets runs. A repeated start then skips the checks. */
static bool runs_already(const struct metaserver *m, const struct asked *asked)
{
    const struct job *j = fs_job_draining(m->fs, asked->targets[0]);
    return j && j->target_count == asked->count &&
           memcmp(j->targets, asked->targets, asked->count * sizeof asked->targets[0]) == 0;
}

static int may_start_drain(struct metaserver *m, const struct msg_job_start *ask,
                           struct err_text *why)
{
    struct asked asked;
    struct drain_plan plan;
    int status = read_targets(m, &ask->targets, ask->kind, &asked, why);
    if (status != 0 || runs_already(m, &asked))
        return status;
    for (unsigned i = 0; i < asked.count; i++) {
        const struct job *other = fs_job_draining(m->fs, asked.targets[i]);
        if (other)
            return err_set(
                ERR_REFUSED, why,
                "%s is already being drained by job %u; cancel that job, or specify the same disks",
                shard_table_target(fs_shard_table(m->fs), asked.targets[i])->name, other->number);
    }
    if (ask->force)
        return 0;
    status = check_targets_heard(m, why);
    if (status != 0)
        return status;
    make_plan(m, &asked, &plan);
    if (plan.is_good)
        return 0;
    jobs_explain(fs_shard_table(m->fs), &plan, why);
    return -ERR_REFUSED;
}

static struct msg_code_plan_r plan_code(struct metaserver *m, const struct msg_code_plan *ask)
{
    struct leader_view look;
    targets_look(m, &look);
    struct msg_code_plan_r plan = code_plan_make(&look.view, m->tolerances, ask);
    targets_look_end(&look);
    return plan;
}

static bool is_valid_code_plan(const struct msg_code_plan *ask)
{
    return layout_is_cold(ask->layout) && ask->copies >= 1 && ask->copies <= COPIES_MAX &&
           (ask->warm_layout == 0 || layout_is_valid(ask->warm_layout)) &&
           (ask->present_layout == 0 || layout_is_cold(ask->present_layout));
}

void jobs_on_code_plan(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_code_plan ask;
    struct err_text why = {""};
    int status = decode_code_plan(take_request->body, &ask);
    if (status == 0)
        status = is_valid_code_plan(&ask) ? check_targets_heard(m, &why) : -ERR_INVALID;
    if (status != 0) {
        rpc_reply_error(take_request, status, why.text, NULL);
        return;
    }
    struct msg_code_plan_r plan = plan_code(m, &ask);
    rpc_answer(take_request, MESSAGE_OF(code_plan_r, &plan));
}

/* A new cold rule needs enough disks for its code. Unless it is forced, the code must also survive
 * the loss of a server. A job that warms does not look at the rule again, so it would undo what a
 * new or an inherited code has done. */
static int may_start_cold(struct metaserver *m, const struct msg_job_start *ask,
                          struct err_text *why)
{
    const struct job *warming = fs_job_warming(m->fs, meta_view(m), ask->inode);
    if (warming && (ask->cold_layout != 0 || ask->removes_rule))
        return err_set(ERR_REFUSED, why,
                       "job %u is still converting these files to replicas; wait for it, or "
                       "cancel it",
                       warming->number);
    if (!layout_is_cold(ask->cold_layout))
        return 0;
    int status = check_targets_heard(m, why);
    if (status == 0)
        status = targets_suffice(m, ask->cold_layout, why);
    if (status != 0 || ask->force ||
        plan_code(m, &(struct msg_code_plan){.layout = ask->cold_layout, .copies = 1})
            .survives_server)
        return status;
    return err_set(ERR_REFUSED, why, "%s would not survive the loss of a server",
                   layout_text(ask->cold_layout).text);
}

/* A job of the kind JOB_COPIES either changes a layout (GOAL_LAYOUT), or applies a cold rule. */
static int may_start_copies(struct metaserver *m, const struct msg_job_start *ask,
                            struct err_text *why)
{
    struct job_copies wanted = {.inode = ask->inode,
                                .request = {ask->copies, ask->disks},
                                .is_recursive = ask->recursive != 0,
                                .uid = ask->uid};
    if (ask->goal != GOAL_LAYOUT)
        return may_start_cold(m, ask, why);
    int status = layout_job_check_jobs(m, &wanted, why);
    return status == 0 ? layout_job_check_request(m, ask->inode, wanted.request, why) : status;
}

void jobs_on_start(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_job_start ask;
    struct err_text why = {""};
    int status = decode_job_start(take_request->body, &ask);
    if (status == 0)
        status = ask.kind == JOB_COPIES ? may_start_copies(m, &ask, &why)
                                        : may_start_drain(m, &ask, &why);
    if (status != 0)
        rpc_reply_error(take_request, status, why.text, NULL);
    else
        changes_on_request(m, take_request);
}

/* ---- target_remove ---- */

/* Refuses a removal that would leave a shard without a disk of its class. A shard needs one even if
 * all its data is lost. */
static int check_remaining_disks(const struct metaserver *m, const struct msg_target_remove *ask,
                                 struct err_text *why)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    uint32_t targets[JOB_TARGETS_MAX];
    struct rec_target_ref ref;
    for (unsigned i = 0; i < CLASS_COUNT; i++) {
        struct shard_removal r = {.targets = targets, .data_loss = ask->data_loss != 0};
        for (struct slice at = ask->targets.raw;
             r.count < JOB_TARGETS_MAX && rec_target_ref_next(&at, &ref);) {
            const struct target *t = shard_table_target(table, ref.target);
            if (t && t->state != TARGET_OUT && t->disk_class == i)
                targets[r.count++] = t->id;
        }
        if (r.count > 0 && shard_table_check_removal(table, &r) == -ERR_NO_SPACE)
            return err_set(
                ERR_REFUSED, why,
                "no other disk%s is up to take over the data; add one first with cairn disk add, "
                "or "
                "remove all files, directories and snapshots of that class, and purge the trash",
                disk_class_suffix(i).text);
    }
    return 0;
}

/* D32: the target's strays may have the only good copy of a lost block. Only heartbeats tell of
 * losses, so a new leader must hear the targets before it can say that there are none. */
static int check_strays(const struct metaserver *m, const struct target *t, struct err_text *why)
{
    if (!targets_may_have_lost(m, t))
        return 0;
    if (!targets_may_have_losses(m))
        return check_targets_heard(m, why);
    return err_set(ERR_REFUSED, why,
                   "%s may still have data that the cluster has lost; keep it running until cairn "
                   "damage ls lists no files, or forget it with --data-loss",
                   t->name);
}

void jobs_on_remove(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_target_remove ask;
    struct rec_target_ref ref;
    struct err_text why = {""};
    int status = decode_target_remove(take_request->body, &ask);
    struct slice cursor = status == 0 ? ask.targets.raw : slice_of("", 0);
    while (status == 0 && rec_target_ref_next(&cursor, &ref)) {
        const struct job *j = fs_job_draining(m->fs, ref.target);
        status = jobs_may_remove(fs_shard_table(m->fs), ref.target, ask.data_loss != 0, &why);
        if (status == 0 && j && !ask.data_loss)
            status = err_set(ERR_REFUSED, &why, "job %u is draining it and %s", j->number,
                             j->state == JOB_PAUSED ? "is paused; resume the job"
                                                    : "is still running; wait for it to finish");
        const struct target *t = shard_table_target(fs_shard_table(m->fs), ref.target);
        if (status == 0 && t && t->state != TARGET_OUT && !ask.data_loss)
            status = check_strays(m, t, &why);
    }
    if (status == 0)
        status = check_remaining_disks(m, &ask, &why);
    if (status != 0)
        rpc_reply_error(take_request, status, why.text, NULL);
    else
        changes_on_request(m, take_request);
}

/* ---- job_list ---- */

static void fill_job(const struct metaserver *m, const struct cluster_view *view,
                     const struct job *j, struct bytes *targets, struct rec_job_info *ret)
{
    int64_t end_ns = j->ended_ns ? j->ended_ns : wall_cluster_ns();
    size_t at = targets->size;
    for (unsigned i = 0; i < j->target_count; i++)
        put_u32(targets, j->targets[i]);
    *ret = (struct rec_job_info){
        .job = j->number,
        .kind = (uint8_t)j->kind,
        .state = (uint8_t)j->state,
        .targets = slice_of(targets->data + at, targets->size - at),
        .rate_max = j->rate_max,
        .by = slice_str(j->by),
        .started_ns = j->started_ns,
        .ended_ns = j->ended_ns,
        .age_ms = end_ns > j->started_ns ? (uint64_t)(end_ns - j->started_ns) / 1000000 : 0,
        .slots_done = j->slots_done,
        .chunks_done = j->chunks_done,
        .bytes_done = j->bytes_done,
        .copies = j->of_copies.request.copies,
        .disks = j->of_copies.request.disks,
        .goal = j->of_copies.goal,
        .path = slice_str(j->of_copies.path),
        .refused = j->of_copies.refused,
        .lost = j->of_copies.lost,
    };
    if (!job_is_running(j))
        return;
    ret->rate = pace_rate(m->pace, j->number, loop_now_ms());
    if (j->kind == JOB_COPIES) {
        layout_job_info(m, j->number, ret);
        return;
    }
    struct drain_load load;
    drain_load(view, j->targets, j->target_count, &load);
    ret->slots_left = load.slots;
    ret->chunks_left = load.slots ? load.chunks : 0;
    ret->bytes_left = load.slots ? load.bytes : 0;
    ret->slots_moving = load.moving;
}

/* Rows of the plan for the job's targets, added up by reason. */
static unsigned fill_blocked(const struct metaserver *m, const struct job *j,
                             struct rec_job_blocked *rows, unsigned count, uint32_t *ret_slots)
{
    unsigned first = count;
    for (unsigned i = 0; job_is_running(j) && i < m->plan->blocked_count; i++) {
        const struct plan_blocked *b = &m->plan->blocked[i];
        const struct job *of = fs_job_draining(m->fs, b->target);
        unsigned at = first;
        if (!of || of->number != j->number)
            continue;
        while (at < count && (rows[at].reason != b->reason || rows[at].target != b->waits_for))
            at++;
        if (at == count)
            rows[count++] = (struct rec_job_blocked){
                .job = j->number, .reason = (uint8_t)b->reason, .target = b->waits_for};
        rows[at].slots += b->slots;
        *ret_slots += b->slots;
    }
    return count;
}

/* A client in an export sees only the jobs in it. A revoked key does not get here. */
static bool may_see(const struct fs_client *key, const struct job *j)
{
    return key->root == 0 ||
           (j->kind == JOB_COPIES && export_of(j->of_copies.inode) == export_of(key->root));
}

void jobs_on_list(struct metaserver *m, struct rpc_request *take_request)
{
    struct rec_job_info infos[JOBS_MAX];
    struct bytes targets = {0};
    struct leader_view look;
    struct fs_client key = {.root = 0};
    unsigned count, listed = 0, blocked = 0;
    /* A deposed leader could show an older state than its successor has shown. */
    if (!raft_driver_may_read(m->driver)) {
        meta_refuse(m, take_request);
        return;
    }
    if (take_request->remote->has_client_key)
        (void)fs_find_client(meta_view(m), &take_request->remote->identity.client, &key);
    const struct job *jobs = fs_jobs(m->fs, &count);
    struct rec_job_blocked *rows =
        xcalloc(PLAN_BLOCKED_MAX + JOBS_RUNNING_MAX * JOB_REASONS_END, sizeof *rows);
    targets_look(m, &look);
    /* The infos point into `targets`, so that buffer must not move. */
    bytes_reserve(&targets, (size_t)JOBS_MAX * JOB_TARGETS_MAX * sizeof(uint32_t));
    for (unsigned i = 0; i < count; i++) {
        const struct job *j = &jobs[count - 1 - i];
        if (!may_see(&key, j))
            continue;
        struct rec_job_info *info = &infos[listed++];
        fill_job(m, &look.view, j, &targets, info);
        if (j->kind == JOB_COPIES)
            blocked = layout_job_blocked(m, j->number, rows, blocked, &info->slots_blocked);
        else
            blocked = fill_blocked(m, j, rows, blocked, &info->slots_blocked);
    }
    targets_look_end(&look);
    struct msg_job_list_r r = {.jobs = {.count = listed, .items = infos},
                               .blocked = {.count = blocked, .items = rows}};
    rpc_answer(take_request, MESSAGE_OF(job_list_r, &r));
    bytes_release(&targets);
    free(rows);
}
