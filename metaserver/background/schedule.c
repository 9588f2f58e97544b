/* The leader takes and removes scheduled snapshots, one at a time, and reports on snapshots
 * (schedule.h). common/base/retention.h decides when one is due, and which is surplus. A new leader
 * finds all that it needs in the state.
 *
 * Each lane gets a *look* once a second. The look removes a snapshot that has expired, or else
 * takes one that is due. A snapshot's *token* says who has taken it, and so when it expires:
 * - 0: this cluster's schedule. It expires by the lane's retention.
 * - SNAPSHOT_RECEIVED: a round of a mirror. It expires by the mirror's retention.
 * - SNAPSHOT_UNDO: a restore from a snapshot, which saves the state before it. It expires after
 *   UNDO_KEPT_DAYS.
 * - A standby's token: it goes when no standby will use it again.
 *
 * A snapshot needs a pause of the writers, which a client can obstruct. If a due snapshot has
 * failed for FORCE_AFTER_MS, the leader *forces* it: it ends the sessions that are in the way
 * (F24).
 *
 * The looks also search for *gaps*, which are exports below a scheduled directory that have no
 * schedule of their own. Health reports them. */
#include "metaserver/background/schedule.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/background/time_jumps.h"
#include "metaserver/cluster/summary.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/node/clocks.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/freezing.h"
#include "metaserver/sessions/obstacles.h"

enum {
    LOOK_MS = 1000,          /* between two looks at a lane */
    AGAIN_MS = 60000,        /* after a failure: each try may hold all writers */
    SOON_MS = 5000,          /* after a failure that has held none */
    BUSY_TRIES = 30,         /* before -ERR_BUSY counts as a failure */
    FORCE_AFTER_MS = 240000, /* then the clients in the way lose their sessions (F24), */
    FORCE_EVERY_MS = 30000,  /* but not more often */
    DAY_MS = 86400000,
};

struct schedules {
    bool is_working;
    unsigned lane;      /* that was looked at last */
    uint64_t excuse_ms; /* the next look at the shards */
    struct lane_state {
        uint64_t look_ms;
        uint64_t force_ms; /* when the due snapshot is forced; 0 = none is due */
        bool is_forced;
        unsigned busy_count;
        struct err_text failure; /* of the snapshot that is due; "" = none */
    } lanes[SNAPSHOT_LANES];
    /* The exports below a lane that have no schedule: of the last search, and of the running one.
     */
    struct gaps {
        struct gap {
            uint64_t first;
            uint32_t count;
        } known, found;
        uint64_t at;
    } gaps[SNAPSHOT_LANES];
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
        result->status == -ERR_NO_ENTRY ||
        (result->status == -ERR_BUSY && ++state->busy_count < BUSY_TRIES))
        return;
    /* If only silent mounts that may still return are at fault (F34), do not force the snapshot
     * yet. The next ordinary tries come first, even if the time of those mounts is over. */
    if (result->is_for_spared && state->force_ms != 0 &&
        state->force_ms < loop_now_ms() + FORCE_EVERY_MS)
        state->force_ms = loop_now_ms() + FORCE_EVERY_MS;
    bool is_news = !result->is_for_silence || state->failure.text[0] == '\0';
    state->look_ms = loop_now_ms() + (result->is_for_silence ? SOON_MS : AGAIN_MS);
    (void)err_set(ERR_REFUSED, &state->failure, "%s",
                  result->why[0] ? result->why : err_text(result->status));
    if (is_news)
        log_warn("snapshot.late", "why=\"%s\": the leader will retry", state->failure.text);
}

/* While shards are unavailable, honest clients cannot write out their data for a pause. So the time
 * until a snapshot is forced begins anew when the shards return. */
static void excuse_clients(struct metaserver *m)
{
    struct schedules *all = m->schedules;
    if (loop_now_ms() < all->excuse_ms)
        return;
    all->excuse_ms = loop_now_ms() + LOOK_MS;
    if (!obstacles_exist(m) ||
        cluster_summarize(m->census, fs_shard_table(m->fs), fs_layouts_empty(m->fs)).unavailable ==
            0)
        return;
    obstacles_excuse(m);
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++)
        all->lanes[lane].force_ms = 0;
}

static void force_if_late(struct metaserver *m, const struct fs_lane *l, struct lane_state *state)
{
    uint64_t now_ms = loop_now_ms();
    if (state->force_ms == 0)
        state->force_ms = now_ms + FORCE_AFTER_MS;
    if (now_ms < state->force_ms)
        return;
    state->force_ms = now_ms + FORCE_EVERY_MS;
    state->is_forced = true;
    obstacles_remove(m, l->dir);
}

static void take_snapshot(struct metaserver *m, struct fs_lane *l, struct lane_state *state)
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

/* Finds the lane's oldest snapshot that is unflushed. */
static bool find_unflushed(struct metaserver *m, unsigned lane, struct fs_snapshot *ret)
{
    bool is_found = false;
    struct fs_snapshot s = {.number = UINT64_MAX};
    while (fs_unflushed_snapshot(m->fs) != 0 &&
           fs_lane_older(meta_view(m), lane, s.number, &s) == 0) {
        if (fs_snapshot_is_unflushed(m->fs, &s)) {
            *ret = s;
            is_found = true;
        }
    }
    return is_found;
}

static bool has_unflushed(struct metaserver *m, unsigned lane)
{
    return find_unflushed(m, lane, &(struct fs_snapshot){0});
}

/* True if a snapshot of the lane has been unflushed for a minute. It would be removed if its
 * servers have lost power, and later ones would need the same servers. So the lane's schedule takes
 * no more until it is flushed. */
static bool has_stuck_snapshot(struct metaserver *m, unsigned lane)
{
    struct fs_snapshot s = {.number = 0};
    return find_unflushed(m, lane, &s) && wall_age_ms(s.time_ns, meta_time_ns(m)) > AGAIN_MS;
}

/* ---- exports that no schedule covers ---- */

static bool has_schedule_in(struct metaserver *m, uint16_t export_id)
{
    struct fs_lane l;
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++)
        if (fs_get_lane(meta_view(m), lane, &l) == 0 && export_of(l.dir) == export_id &&
            lane_has_schedule(&l))
            return true;
    return false;
}

/* Continues the search for the exports below `dir` that have no schedule. g->at is its cursor,
 * which is 0 again at the end. */
static void look_for_gaps(struct metaserver *m, struct gaps *g, uint64_t dir)
{
    enum { STEPS_MAX = 32 };
    for (unsigned step = 0; step < STEPS_MAX; step++) {
        uint64_t root = fs_find_export(meta_view(m), dir, &g->at);
        if (root != 0 && !has_schedule_in(m, export_of(root)) && g->found.count++ == 0)
            g->found.first = root;
        if (g->at == 0)
            *g = (struct gaps){.known = g->found};
        if (g->at == 0 || root == 0)
            return;
    }
}

/* ---- one look at a lane ---- */

struct kept {
    int64_t times_ns[SNAPSHOTS_MAX]; /* of the snapshots with one token, the newest first */
    uint64_t numbers[SNAPSHOTS_MAX];
    unsigned count;
    unsigned latest;   /* the place of the one that was taken last */
    uint64_t old_undo; /* an expired undo snapshot, or a standby's unused one; 0 = none */
    bool is_restoring; /* an undo snapshot is under a day old, so its restore may still run */
};

/* Inserts a snapshot by its time, so that one from a clock that was behind displaces no newer one.
 * The caller adds the latest snapshot first, and k->latest follows its position. */
static void add_kept(struct kept *k, const struct fs_snapshot *s)
{
    unsigned at = k->count++;
    for (; at > 0 && k->times_ns[at - 1] < s->time_ns; at--) {
        k->times_ns[at] = k->times_ns[at - 1];
        k->numbers[at] = k->numbers[at - 1];
    }
    k->latest = k->count == 1 ? 0 : k->latest + (at <= k->latest);
    k->times_ns[at] = s->time_ns;
    k->numbers[at] = s->number;
}

/* Lists the lane's snapshots with this token that may expire. One that a mirror still needs is left
 * out. So is one from the future, which thus stays and displaces none: either its clock was wrong,
 * or today's is. */
static void list_kept(struct metaserver *m, unsigned lane, uint64_t token, struct kept *k)
{
    const int64_t day_ns = DAY_MS * INT64_C(1000000), now_ns = meta_time_ns(m);
    struct fs_snapshot s = {.number = UINT64_MAX};
    k->count = k->latest = 0;
    k->old_undo = 0;
    k->is_restoring = false;
    while (k->count < SNAPSHOTS_MAX && fs_lane_older(meta_view(m), lane, s.number, &s) == 0) {
        if (s.token == token && !fs_mirror_needs(meta_view(m), &s) &&
            s.time_ns - CLOCKS_AGREE_NS < now_ns)
            add_kept(k, &s);
        k->is_restoring |= s.token == SNAPSHOT_UNDO && wall_age_ms(s.time_ns, now_ns) < DAY_MS;
        bool is_old =
            s.token == SNAPSHOT_UNDO && time_age_ns(m, s.time_ns) > UNDO_KEPT_DAYS * day_ns;
        if ((is_old && time_may_expire(m)) || fs_mirror_has_left(meta_view(m), &s))
            k->old_undo = s.number;
    }
}

/* The oldest snapshot that the retention does not keep; 0 = none. Never the one that was taken
 * last, which has the newest contents. It can look surplus if a snapshot from a wrong clock has its
 * period. */
static uint64_t find_surplus(struct retention r, const struct kept *k)
{
    unsigned at = retention_surplus(r, k->times_ns, k->count);
    return at < k->count && at != k->latest ? k->numbers[at] : 0;
}

/* The same for the snapshots that this cluster has received as a standby. A primary receives no
 * more, so its retention for them shrinks with time. When nothing is left of it, the oldest
 * goes. */
static uint64_t find_received_surplus(struct metaserver *m, unsigned lane, const struct fs_lane *l)
{
    struct rec_site site = fs_site(meta_view(m));
    int64_t elapsed_s = time_age_ns(m, site.role_ns) / 1000000000;
    struct kept k;
    if (site.work == 0) /* it has never been a standby */
        return 0;
    struct retention r = fs_mirror_retention(meta_view(m), l);
    list_kept(m, lane, SNAPSHOT_RECEIVED, &k);
    if (site.role == SITE_PRIMARY && elapsed_s > 0)
        r = retention_after(r, (uint64_t)elapsed_s);
    return retention_total(r) == 0 && k.count > 0 ? k.numbers[k.count - 1] : find_surplus(r, &k);
}

/* The snapshot to remove now; 0 = none. Nothing goes while the operator holds the lane, or while a
 * restore may need its source. Nor does anything go while the newer snapshots may be worthless: a
 * power cut would remove an unflushed one, and a scheduled directory that has moved may be an empty
 * shell. */
static uint64_t choose_removal(struct metaserver *m, unsigned lane, const struct fs_lane *l,
                               const struct kept *k)
{
    uint64_t number = find_surplus(RETENTION_OF(*l), k);
    if (number == 0)
        number = find_received_surplus(m, lane, l);
    if (number == 0 || !time_may_expire(m))
        number = k->old_undo;
    bool must_keep = number == 0 || l->is_held || k->is_restoring || has_unflushed(m, lane) ||
                     (lane_has_schedule(l) && fs_lane_has_moved(meta_view(m), l));
    return must_keep ? 0 : number;
}

static void look_at_lane(struct metaserver *m, unsigned lane, struct fs_lane *l)
{
    struct lane_state *state = &m->schedules->lanes[lane];
    struct kept kept;
    list_kept(m, lane, 0, &kept);
    uint64_t surplus = choose_removal(m, lane, l, &kept);
    state->look_ms = loop_now_ms() + LOOK_MS;
    if (lane_has_schedule(l))
        look_for_gaps(m, &m->schedules->gaps[lane], l->dir);
    if (surplus != 0) {
        m->schedules->is_working = true;
        changes_propose(m, MESSAGE(snapshot_remove, .number = surplus), on_removed, NULL);
    } else if (!lane_has_schedule(l) || fs_site(meta_view(m)).role != SITE_PRIMARY) {
        *state = (struct lane_state){.look_ms = state->look_ms};
    } else if (!clocks_agree(m) && loop_now_ms() < m->leader_ready_ms + AGAIN_MS) {
        return; /* the clocks that are still to be heard may change the date */
    } else if (has_stuck_snapshot(m, lane)) {
        (void)err_set(
            ERR_REFUSED, &state->failure,
            "the previous snapshot has not been flushed to disk, because servers are down or slow");
    } else if (retention_is_due(RETENTION_OF(*l), kept.times_ns + kept.latest, kept.count > 0,
                                meta_time_ns(m))) {
        force_if_late(m, l, state);
        take_snapshot(m, l, state);
    } else if (!has_unflushed(m, lane)) {
        if (state->is_forced)
            obstacles_forgive(m);
        *state = (struct lane_state){.look_ms = state->look_ms};
    }
}

/* Looks at the next lane that is due. Nothing is taken or removed while deletes are held, because
 * the operator may still restore another backup (F8). */
void schedules_tick(struct metaserver *m)
{
    struct schedules *all = m->schedules;
    struct fs_lane l;
    if (!meta_is_ready(m))
        return;
    excuse_clients(m);
    if (all->is_working || fs_config(m->fs, CONFIG_hold_deletes))
        return;
    for (unsigned n = 0; n < SNAPSHOT_LANES; n++) {
        all->lane = (all->lane + 1) % SNAPSHOT_LANES;
        if (fs_get_lane(meta_view(m), all->lane, &l) != 0) {
            all->lanes[all->lane] = (struct lane_state){0};
            all->gaps[all->lane] = (struct gaps){.at = 0};
        } else if (loop_now_ms() >= all->lanes[all->lane].look_ms) {
            look_at_lane(m, all->lane, &l);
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

/* Names the lane whose snapshots hold the most bytes, and its oldest snapshot. */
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

static void add_flaw(struct rec_flaw flaw, struct bytes *list, struct msg_status_r *r)
{
    put_rec_flaw(list, &flaw);
    r->flaws = (struct wire_list){.count = r->flaws.count + 1, .raw = bytes_slice(list)};
}

static void report_flaws(struct metaserver *m, unsigned lane, struct bytes *list,
                         struct msg_status_r *r)
{
    const struct gap *gap = &m->schedules->gaps[lane].known;
    struct fs_lane l, now;
    if (fs_get_lane(meta_view(m), lane, &l) != 0 || (!lane_has_schedule(&l) && !l.is_held))
        return;
    struct slice path = path_of(m, lane, &now);
    if (l.is_held)
        add_flaw((struct rec_flaw){.kind = SCHEDULE_HELD, .path = path}, list, r);
    if (lane_has_schedule(&l) && fs_lane_has_moved(meta_view(m), &l))
        add_flaw(
            (struct rec_flaw){
                .kind = SCHEDULE_MOVED, .path = path, .other = slice_str(l.path), .count = 0},
            list, r);
    if (lane_has_schedule(&l) && gap->count > 0) {
        struct fs_quota first = {.dir = gap->first};
        (void)fs_quota_find_path(meta_view(m), &first, &(unsigned){0});
        add_flaw((struct rec_flaw){.kind = SCHEDULE_GAP,
                                   .path = path,
                                   .other = slice_str(first.path),
                                   .count = gap->count},
                 list, r);
    }
}

void schedules_report(struct metaserver *m, struct snapshot_texts *texts, struct msg_status_r *r)
{
    for (unsigned lane = 0; lane < SNAPSHOT_LANES; lane++) {
        const char *failure = m->schedules->lanes[lane].failure.text;
        if (texts)
            report_flaws(m, lane, &texts->flaws, r);
        if (failure[0] == '\0' || r->schedules_late++ > 0 || !texts)
            continue;
        r->late_path = path_of(m, lane, &texts->late);
        r->late_why = slice_str(failure);
    }
    if (texts && r->schedules_late == 0 && pausing_find_awaited(m, &texts->awaited))
        r->late_why = slice_str(texts->awaited.text);
    if (texts)
        report_holder(m, texts, r);
}
