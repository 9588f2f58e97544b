/* The rounds in which the trash is purged early (trash_plan.h). A round goes through these phases:
 *
 *   IDLE       until a disk is short of space, or the trash has too many names
 *   TALLYING   the caller walks the trash, and the round adds up what each account takes
 *   CHOOSING   the caller walks it again, and evicts the entries that the round chooses
 *   DELETING   until the targets have deleted the chunks, or make no progress
 *   MEASURING  until heartbeats show the new free space
 *
 * The rule is that one shortage must not cost the trash twice (T8). So after a round has evicted
 * files, the next round begins only when the figures of the disks show the result.
 *
 * For example, a disk of 1,000 GiB has 100 GiB free. The round evicts 30 GiB, to reach 13 %. The
 * deletes take 30 s, and the heartbeats show too little free space during much of that time. The
 * plan ignores them until the deletes are done and 2 s more have passed. It then sees 130 GiB, and
 * stays IDLE.
 *
 * A round that finds nothing to evict skips CHOOSING. If a writer waits for it, it still awaits the
 * deletes that are under way. Otherwise it returns to IDLE, and rests.
 *
 * Three decisions have their own state, and can be read separately:
 * - trash_purge_wait.h: whether to skip from IDLE or TALLYING to DELETING, because a purge is
 *   already freeing space.
 * - trash_writers.h: how many rounds a writer waits for, before it gets ENOSPC.
 * - update_cap, below: how many names the trash may keep while the metaservers lack space. */
#include "metaserver/cluster/trash_plan.h"

#include "common/base/check.h"

#include "common/base/banned.h"

enum {
    REST_FACTOR = 10, /* walks that find nothing take a tenth of the leader's time at most */
    CAP_PARTS = 10,   /* the cap on names falls by a tenth at a time */
};

static bool has_refusal(const struct trash_sight *s)
{
    for (unsigned i = 0; i < s->disk_count; i++)
        if (s->disks[i].has_refused)
            return true;
    return false;
}

static struct trash_usage usage_of(const struct trash_sight *s)
{
    struct trash_usage u = {.trash = s->bytes, .is_urgent = s->is_blocked || has_refusal(s)};
    for (unsigned i = 0; i < s->disk_count; i++) {
        u.used += s->disks[i].figures.bytes_used;
        u.total += s->disks[i].figures.bytes_total;
    }
    return u;
}

static bool is_walking(const struct trash_plan *p)
{
    return p->phase == TRASH_TALLYING || p->phase == TRASH_CHOOSING;
}

static bool has_waiting_writer(const struct trash_plan *p)
{
    return p->start.is_for_writer && trash_writers_may_wait(&p->writers);
}

/* ---- DELETING and MEASURING ---- */

static void begin_deleting(struct trash_plan *p)
{
    p->phase = TRASH_DELETING;
    p->deletes.is_goal_open = true;
    p->deletes.done = UINT64_MAX; /* so that the next step sees progress, and sets the deadline */
}

/* Evicted files become garbage rows only gradually, so the goal is known when no sweep is left. */
static void step_deleting(struct trash_plan *p, const struct trash_sight *s)
{
    if (p->deletes.is_goal_open) {
        p->deletes.is_goal_open = s->has_leftovers;
        p->deletes.goal = s->has_leftovers ? UINT64_MAX : s->garbage_made;
        trash_purge_wait_reset_peak(&p->purge_wait);
    }
    if (s->garbage_done != p->deletes.done) {
        p->deletes.done = s->garbage_done;
        p->deadline_ms = s->now_ms + TRASH_STALL_MS;
    }
    bool is_stalled = s->now_ms >= p->deadline_ms;
    if (s->garbage_done >= p->deletes.goal || is_stalled) {
        p->phase = TRASH_MEASURING;
        p->deadline_ms = s->now_ms + TRASH_MEASURE_MS;
    }
}

/* Drops a round for disks, if the deletes of a purge may end its shortage. True if it has. */
static bool await_purge_instead(struct trash_plan *p)
{
    CHECK(p->phase == TRASH_IDLE || p->phase == TRASH_TALLYING); /* nothing is evicted yet */
    if (p->start.is_for_names || !trash_purge_wait_begin(&p->purge_wait))
        return false;
    trash_round_release(&p->round);
    begin_deleting(p);
    return true;
}

/* ---- IDLE ---- */

/* Tells the round which disks are short of space. False if none is, or if the trash is empty. */
static bool add_short_disks(struct trash_round *r, const struct trash_sight *s)
{
    bool is_short = false;
    for (unsigned i = 0; i < s->disk_count && s->bytes > 0; i++)
        is_short |= trash_round_add_disk(r, &s->disks[i], s->is_blocked);
    return is_short;
}

/* Begins a round if there is a shortage. Rounds for names and for disks take turns. But a refused
 * writer goes first, and it ends a rest as long as it may wait. */
static void step_idle(struct trash_plan *p, const struct trash_sight *s)
{
    p->start.is_for_writer = has_refusal(s) && s->bytes > 0;
    bool is_resting = s->now_ms < p->deadline_ms;
    if (is_resting && !has_waiting_writer(p))
        return;
    bool is_turn_of_names = !p->start.is_for_names && !p->start.is_for_writer;
    p->start.is_for_names = is_turn_of_names && trash_round_add_names(&p->round, s->names);
    if (!p->start.is_for_names && !add_short_disks(&p->round, s)) {
        trash_purge_wait_forget(&p->purge_wait);
        return;
    }
    if (await_purge_instead(p))
        return;
    p->phase = TRASH_TALLYING;
    p->start.at_ms = s->now_ms;
    p->start.had_garbage = s->garbage_done < s->garbage_made || s->has_leftovers;
    trash_writers_begin_round(&p->writers, s->bytes);
}

/* ---- TALLYING and CHOOSING ---- */

static void end_round(struct trash_plan *p, uint64_t now_ms)
{
    bool has_evicted = p->phase == TRASH_CHOOSING;
    CHECK(!(p->start.is_for_names && p->start.is_for_writer));
    if (!p->start.is_for_names)
        trash_purge_wait_forget(&p->purge_wait);
    if (p->start.is_for_writer) {
        bool may_help = p->round.helps || p->start.had_garbage;
        trash_writers_end_round(&p->writers, p->round.suffices, may_help);
    }
    trash_round_release(&p->round);
    if (has_evicted || has_waiting_writer(p)) {
        begin_deleting(p);
        return;
    }
    p->phase = TRASH_IDLE;
    p->deadline_ms = now_ms + TRASH_MEASURE_MS + REST_FACTOR * (now_ms - p->start.at_ms);
}

static void end_tally(struct trash_plan *p, uint64_t now_ms)
{
    if (await_purge_instead(p)) /* a purge has begun during the walk */
        return;
    bool takes_all = trash_writers_have_waited(&p->writers);
    switch (trash_round_decide(&p->round, takes_all)) {
    case TRASH_TALLY_AGAIN:
        break;
    case TRASH_CHOOSE:
        p->phase = TRASH_CHOOSING;
        break;
    case TRASH_KEEP_ALL:
        end_round(p, now_ms);
        break;
    }
}

void trash_plan_walked(struct trash_plan *p, uint64_t now_ms)
{
    CHECK(is_walking(p));
    if (p->phase == TRASH_TALLYING)
        end_tally(p, now_ms);
    else
        end_round(p, now_ms);
}

/* ---- the cap on names ---- */

/* T12: a purge gives no space back to a metaserver's disk. It frees pages inside the database, so
 * it helps exactly when the database would grow. While the metaservers lack space, each growth of
 * the database therefore lowers the cap by a tenth, at most once in TRASH_MEASURE_MS. */
static void update_cap(struct trash_plan *p, const struct trash_sight *s)
{
    bool has_grown = p->cap.meta_bytes != 0 && s->meta_bytes > p->cap.meta_bytes;
    p->cap.meta_bytes = s->meta_bytes;
    if (!s->is_meta_tight) {
        p->is_capped = false;
        return;
    }
    bool was_just_lowered = p->is_capped && s->now_ms < p->cap.lowered_ms + TRASH_MEASURE_MS;
    if (!has_grown || was_just_lowered)
        return;
    uint64_t names = s->names;
    if (p->is_capped && p->cap.names < names)
        names = p->cap.names;
    p->cap.names = names - names / CAP_PARTS;
    p->cap.lowered_ms = s->now_ms;
    p->is_capped = true;
}

/* ---- a step ---- */

/* One step can pass through several phases. Only trash_plan_walked ends TALLYING and CHOOSING. */
void trash_plan_step(struct trash_plan *p, const struct trash_sight *s)
{
    trash_writers_observe(&p->writers, s->now_ms, s->bytes, has_refusal(s));
    trash_purge_wait_observe(&p->purge_wait, usage_of(s));

    if (p->phase == TRASH_DELETING)
        step_deleting(p, s);
    if (p->phase == TRASH_MEASURING && s->now_ms >= p->deadline_ms)
        p->phase = TRASH_IDLE;
    if (p->phase == TRASH_IDLE)
        step_idle(p, s);

    update_cap(p, s);
    p->names_max = TRASH_NAMES_MAX;
    if (p->is_capped && p->cap.names < TRASH_NAMES_MAX)
        p->names_max = p->cap.names;
    bool has_space_to_give = p->phase != TRASH_IDLE || s->bytes > 0;
    p->frees_space = has_space_to_give && trash_writers_may_wait(&p->writers);
}
