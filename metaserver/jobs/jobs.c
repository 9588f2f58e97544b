/* Ends drains and maintenances, and sets the rate limits in heartbeat replies (jobs.h).
 *
 * A drain moves no data here: the planner moves the slots of each draining target. This file only
 * proposes job_end when none is left, and the state machine checks that again.
 *
 * A maintenance has a duration, but the log has no clock to measure it by. So each leader counts
 * from when it first saw the maintenance. A change of leader can only make it last longer. */
#include "metaserver/jobs/jobs.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/mover/job_rates.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

enum {
    LOOK_EVERY_MS = 1000,
    LOOK_SOON_MS = 100, /* while a drain waits for heartbeats only */
};

/* When this leader first saw a target's maintenance. A new leader starts the time again. */
struct maintenance {
    uint32_t target;
    uint64_t version, since_ms;
};

struct jobs {
    uint64_t look_at_ms, table_version; /* of the last look */
    unsigned under_way;                 /* proposals that are pending */
    uint32_t empty_job; /* a drain with no slot left, and the table version at that time */
    uint64_t empty_version;
    struct maintenance *maintenances; /* by the table's order of targets */
    unsigned maintenance_count;
};

void jobs_init(struct metaserver *m)
{
    m->jobs = xcalloc(1, sizeof *m->jobs);
    m->pace = xcalloc(1, sizeof *m->pace);
}

void jobs_begin(struct metaserver *m)
{
    struct jobs *j = m->jobs;
    pace_release(m->pace);
    free(j->maintenances);
    j->maintenances = NULL;
    j->maintenance_count = 0;
    j->empty_job = 0;
    j->look_at_ms = 0;
}

void jobs_release(struct metaserver *m)
{
    if (!m->jobs)
        return;
    pace_release(m->pace);
    free(m->pace);
    free(m->jobs->maintenances);
    free(m->jobs);
}

/* ---- what the leader proposes ---- */

static void on_proposed(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    CHECK(m->jobs->under_way > 0);
    m->jobs->under_way--;
    if (status == 0)
        m->jobs->look_at_ms = 0;
}

/* True if an empty drain may end. Each target that is up must have reported its figures for a table
 * in which the drained targets have no slot. Only the head of a shard reports its lost chunks.
 * Until the new head has done so, the tool's final report could miss them. If there are losses,
 * each drained target must also have learned whether its strays are needed. */
static bool is_drain_known_to_all(struct metaserver *m, const struct job *empty)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct jobs *j = m->jobs;
    if (j->empty_job != empty->number) {
        j->empty_job = empty->number;
        j->empty_version = t->version;
    }
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        if (t->targets[i].state == TARGET_UP && (!h || h->table_version < j->empty_version))
            return false;
    }
    for (unsigned i = 0; i < empty->target_count && targets_may_have_losses(m); i++) {
        const struct target *drained = shard_table_target(t, empty->targets[i]);
        if (drained && drained->state == TARGET_UP &&
            targets_report(m, drained->id)->stray_worth == STRAYS_UNASKED)
            return false;
    }
    return true;
}

static void end_jobs(struct metaserver *m)
{
    unsigned count;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (unsigned i = 0; i < count; i++) {
        struct msg_job_end end = {.job = jobs[i].number};
        if (jobs[i].kind != JOB_DRAIN || !job_is_running(&jobs[i]))
            continue;
        if (!fs_job_is_empty(m->fs, &jobs[i])) {
            if (m->jobs->empty_job == jobs[i].number)
                m->jobs->empty_job = 0;
            continue;
        }
        if (!is_drain_known_to_all(m, &jobs[i])) {
            m->jobs->look_at_ms = loop_now_ms() + LOOK_SOON_MS;
            return;
        }
        log_info("job.end", "job=%u slots=%u bytes=%llu: finished", jobs[i].number,
                 jobs[i].slots_done, (unsigned long long)jobs[i].bytes_done);
        m->jobs->under_way++;
        changes_propose(m, MESSAGE_OF(job_end, &end), on_proposed, NULL);
        return; /* proposing may apply it at once, and `jobs` is gone */
    }
}

static const struct maintenance *maintenance_of(const struct jobs *j, uint32_t target)
{
    for (unsigned i = 0; i < j->maintenance_count; i++)
        if (j->maintenances[i].target == target)
            return &j->maintenances[i];
    return NULL;
}

static void note_maintenances(struct metaserver *m, uint64_t now_ms)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct jobs *j = m->jobs;
    struct maintenance *list = calloc(t->target_count + 1, sizeof *list);
    unsigned count = 0;
    CHECK(list != NULL);
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *target = &t->targets[i];
        const struct maintenance *old = maintenance_of(j, target->id);
        if (target->admin != TARGET_MAINTENANCE)
            continue;
        bool is_same = old && old->version == target->maintenance_version;
        list[count++] = (struct maintenance){.target = target->id,
                                             .version = target->maintenance_version,
                                             .since_ms = is_same ? old->since_ms : now_ms};
    }
    free(j->maintenances);
    j->maintenances = list;
    j->maintenance_count = count;
}

uint64_t jobs_maintenance_left_ms(const struct metaserver *m, uint32_t target)
{
    const struct target *t = shard_table_target(fs_shard_table(m->fs), target);
    const struct maintenance *seen = maintenance_of(m->jobs, target);
    if (!t || t->admin != TARGET_MAINTENANCE || t->maintenance_ms == 0)
        return 0;
    if (!seen || seen->version != t->maintenance_version)
        return t->maintenance_ms;
    uint64_t passed = loop_now_ms() - seen->since_ms;
    return passed < t->maintenance_ms ? t->maintenance_ms - passed : 1; /* 1 = it has expired */
}

static void end_maintenances(struct metaserver *m)
{
    struct rec_target_ref over[TARGET_COUNT_MAX];
    const struct jobs *j = m->jobs;
    unsigned count = 0;
    for (unsigned i = 0; i < j->maintenance_count; i++)
        /* An expired maintenance has 1 ms left, because 0 stands for one without an end. */
        if (jobs_maintenance_left_ms(m, j->maintenances[i].target) == 1)
            over[count++] = (struct rec_target_ref){.target = j->maintenances[i].target};
    if (count == 0)
        return;
    for (unsigned i = 0; i < count; i++)
        log_info("maintenance.end", "target=%u name=%s: the maintenance window has expired",
                 over[i].target, targets_name(m, over[i].target));
    struct msg_target_admin active = {.targets = {.count = count, .items = over},
                                      .admin = TARGET_ACTIVE};
    m->jobs->under_way++;
    changes_propose(m, MESSAGE_OF(target_admin, &active), on_proposed, NULL);
}

void jobs_tick(struct metaserver *m)
{
    struct jobs *j = m->jobs;
    uint64_t now = loop_now_ms(), version = fs_shard_table(m->fs)->version;
    if (j->under_way > 0 || (now < j->look_at_ms && version == j->table_version))
        return;
    j->look_at_ms = now + LOOK_EVERY_MS;
    j->table_version = version;
    pace_look(m->pace, m->fs, now);
    note_maintenances(m, now);
    end_maintenances(m);
    end_jobs(m);
}

/* ---- heartbeats ---- */

void jobs_fill_rates(struct metaserver *m, uint32_t target, struct msg_heartbeat_r *r)
{
    struct pace *p = m->pace;
    pace_look(p, m->fs, loop_now_ms());
    r->copy_rate = pace_allowed_copies(p, m->fs, target, r->copies.count > 0, r->copy_rate);
    r->background_rate = pace_allowed(p, m->fs, target);
    r->hurry = fs_config(m->fs, CONFIG_clients_first) == 0;
}
