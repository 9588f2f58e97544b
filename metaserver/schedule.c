/* The leader takes and removes scheduled snapshots, one at a time, and reports on snapshots.
 * cluster/retention.h decides. A new leader finds all that it needs in the state. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/cluster/retention.h"
#include "metaserver/cluster/summary.h"
#include "metaserver/daemon.h"
#include "metaserver/fs/job.h"
#include "metaserver/fs/young.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/freezing.h"
#include "metaserver/sessions/obstacles.h"

enum {
    LOOK_MS = 1000,          /* between two looks at a lane */
    AGAIN_MS = 60000,        /* after a failure: each try may hold all writers */
    BUSY_TRIES = 30,         /* before -ERR_BUSY counts as one */
    FORCE_AFTER_MS = 240000, /* then the clients in the way lose their sessions (F24), */
    FORCE_EVERY_MS = 30000,  /* but not more often */
    STANDSTILL_MS = 1800000, /* the time of log entries waits for a clock that was set back (R25) */
};

struct schedules {
    bool is_working;
    unsigned lane; /* that was looked at last */
    struct lane_state {
        uint64_t look_ms;
        uint64_t force_ms; /* 0 = no snapshot is due */
        bool is_forced;
        unsigned busy_count;
        struct err_text failure; /* of the snapshot that is due; "" = none */
    } lanes[SNAPSHOT_LANES];
};

struct schedules *schedules_create(void)
{
    return xcalloc(1, sizeof(struct schedules));
}

static void on_taken(struct metaserver *m, void *arg, const struct paused_result *result)
{
    struct lane_state *state = arg;
    m->schedules->is_working = false;
    if (result->status == 0 || result->status == -ERR_NOT_LEADER ||
        (result->status == -ERR_BUSY && ++state->busy_count < BUSY_TRIES))
        return;
    state->look_ms = loop_now_ms() + AGAIN_MS;
    (void)err_set(ERR_REFUSED, &state->failure, "%s",
                  result->why[0] ? result->why : err_text(result->status));
    log_warn("snapshot.late", "why=\"%s\": the leader tries again in a minute",
             state->failure.text);
}

/* While shards are unavailable, honest clients cannot send what they have. */
static void force_if_late(struct metaserver *m, const struct fs_lane *l, struct lane_state *state)
{
    uint64_t now_ms = loop_now_ms();
    if (state->force_ms == 0)
        state->force_ms = now_ms + FORCE_AFTER_MS;
    if (now_ms < state->force_ms)
        return;
    state->force_ms = now_ms + FORCE_EVERY_MS;
    if (cluster_summarize(fs_shard_table(m->fs), fs_copies_unused(m->fs)).unavailable > 0)
        return;
    state->is_forced = true;
    obstacles_remove(m, l->dir);
}

static void take(struct metaserver *m, struct fs_lane *l, struct lane_state *state)
{
    char name[SNAPSHOT_NAME_MAX];
    struct tm calendar;
    time_t now = (time_t)(meta_time_ns(m) / 1000000000);
    size_t size = strftime(name, sizeof name, SCHEDULED_NAME, gmtime_r(&now, &calendar));
    m->schedules->is_working = true;
    freezing_snapshot(m,
                      &(struct msg_snapshot_create){
                          .dir = l->dir, .name = slice_of(name, size), .path = slice_str(l->path)},
                      on_taken, state);
}

static void on_removed(struct metaserver *m, void *arg, int status)
{
    (void)arg, (void)status; /* the next look tries again */
    m->schedules->is_working = false;
}

/* Such a snapshot goes if its servers have lost power. So would all that follow it. */
static bool has_stuck_snapshot(struct metaserver *m)
{
    struct fs_snapshot s;
    return fs_oldest_young_snapshot(m->fs, meta_view(m), &s) == 0 &&
           meta_time_ns(m) - s.time_ns > (int64_t)AGAIN_MS * 1000000;
}

static void look(struct metaserver *m, unsigned lane, struct fs_lane *l)
{
    struct lane_state *state = &m->schedules->lanes[lane];
    int64_t times_ns[SNAPSHOTS_MAX];
    uint64_t numbers[SNAPSHOTS_MAX];
    unsigned count = 0;
    struct fs_snapshot s = {.number = UINT64_MAX};
    while (count < SNAPSHOTS_MAX && fs_lane_older(meta_view(m), lane, s.number, &s) == 0) {
        times_ns[count] = s.time_ns;
        numbers[count] = s.number;
        count += s.token == 0;
    }
    unsigned surplus = retention_surplus(l, times_ns, count);
    state->look_ms = loop_now_ms() + LOOK_MS;
    if (surplus < count && fs_young_snapshot(m->fs) == 0) { /* a power cut would remove that */
        m->schedules->is_working = true;
        changes_propose(m, MESSAGE(snapshot_remove, .number = numbers[surplus]), on_removed, NULL);
    } else if (wall_skew_ms(meta_time_ns(m)) > STANDSTILL_MS) {
        (void)err_set(
            ERR_REFUSED, &state->failure,
            "the leader's clock was set back, and its time stands still; restart that metaserver");
    } else if (has_stuck_snapshot(m)) {
        (void)err_set(ERR_REFUSED, &state->failure,
                      "the last snapshot is not on the disks, because servers are down or slow");
    } else if (retention_is_due(l, times_ns, count, meta_time_ns(m))) {
        force_if_late(m, l, state);
        take(m, l, state);
    } else if (fs_young_snapshot(m->fs) == 0) {
        if (state->is_forced)
            obstacles_forgive(m);
        *state = (struct lane_state){.look_ms = state->look_ms};
    }
}

/* F8: while deletes are held, the operator may still go to another backup. */
void schedules_tick(struct metaserver *m)
{
    struct schedules *all = m->schedules;
    struct fs_lane l;
    if (!meta_is_ready(m) || all->is_working || fs_config(m->fs, CONFIG_hold_deletes))
        return;
    for (unsigned n = 0; n < SNAPSHOT_LANES; n++) {
        all->lane = (all->lane + 1) % SNAPSHOT_LANES;
        if (fs_get_lane(meta_view(m), all->lane, &l) != 0 || !lane_has_schedule(&l)) {
            all->lanes[all->lane] = (struct lane_state){0};
        } else if (loop_now_ms() >= all->lanes[all->lane].look_ms) {
            look(m, all->lane, &l);
            return;
        }
    }
}

/* ---- status ---- */

static struct slice path_of(struct metaserver *m, unsigned lane, struct fs_lane *ret)
{
    if (fs_get_lane(meta_view(m), lane, ret) == 0)
        fs_lane_find_path(meta_view(m), ret);
    return slice_str(ret->path);
}

static void report_holder(struct metaserver *m, struct snapshot_texts *texts,
                          struct msg_status_r *r)
{
    uint64_t held[SNAPSHOT_LANES] = {0}, oldest[SNAPSHOT_LANES] = {0};
    unsigned most = 0;
    for (struct fs_snapshot s = {0}; fs_next_snapshot(meta_view(m), s.number, &s) == 0;) {
        held[s.lane] += s.held_bytes;
        oldest[s.lane] = oldest[s.lane] ? oldest[s.lane] : s.number;
        most = oldest[most] == 0 || held[s.lane] > held[most] ? s.lane : most;
    }
    if (oldest[most] == 0 || fs_next_snapshot(meta_view(m), oldest[most] - 1, &texts->oldest) != 0)
        return;
    r->snapshot_oldest = slice_str(texts->oldest.name);
    r->snapshot_path = path_of(m, most, &texts->holder);
}

void schedules_report(struct metaserver *m, struct snapshot_texts *texts, struct msg_status_r *r)
{
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++) {
        const char *failure = m->schedules->lanes[lane].failure.text;
        if (failure[0] == '\0' || r->schedules_late++ > 0 || !texts)
            continue;
        r->late_path = path_of(m, lane, &texts->late);
        r->late_why = slice_str(failure);
    }
    if (texts)
        report_holder(m, texts, r);
}
