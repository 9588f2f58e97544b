/* The rounds in which the trash yields (trash_plan.h). A round goes through these phases:
 *
 *   IDLE       until a disk is short of space, or the trash has too many names
 *   TALLYING   the caller walks the trash, and the round adds up what each account takes
 *   CHOOSING   the caller walks it again, and evicts the entries that the round chooses
 *   DELETING   until the targets have deleted the chunks, or make no progress
 *   MEASURING  until heartbeats show the new free space
 *
 * The last two phases keep one shortage from costing the trash twice (T8). A writer that finds no
 * space waits for these rounds. A round is *vain* if it cannot free enough for that writer, and
 * after VAIN_ROUNDS_MAX of them the writer gets its error. */
#include "metaserver/cluster/trash_plan.h"

#include "common/base/banned.h"

enum {
    /* The first of them keeps a small trash: deletes that are under way may be enough. After the
     * last the disks are full of other things, and writers must hear it. */
    VAIN_ROUNDS_MAX = 3,
    QUIET_MS = 10000,        /* without a refusal for so long, their count begins anew */
    NEW_BYTES = 16 << 20,    /* so much more trash, or less, is worth another wait */
    LARGE_PURGE_PARTS = 100, /* of the disks: ten such waits free as much as a round would */
    REST_FACTOR = 10,        /* walks that find nothing take a tenth of the leader's time at most */
};

static bool has_refusal(const struct trash_sight *s)
{
    for (unsigned i = 0; i < s->disk_count; i++)
        if (s->disks[i].has_refused)
            return true;
    return false;
}

static bool add_disks(struct trash_round *r, const struct trash_sight *s)
{
    bool is_short = false;
    for (unsigned i = 0; i < s->disk_count && s->bytes > 0; i++)
        is_short |= trash_round_add_disk(r, &s->disks[i], s->is_blocked);
    return is_short;
}

static void await_deletes(struct trash_plan *p)
{
    p->phase = TRASH_DELETING;
    p->awaits_sweeps = true;
    p->garbage_done = UINT64_MAX;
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

/* T8: the deletes of a purge may end the shortage. But steady purges must not stop the rounds, so
 * each further wait needs a smaller trash, and progress. A writer or a repair needs much of it. */
static bool is_purge_worth_a_wait(const struct trash_plan *p)
{
    const struct trash_usage *now = &p->usage, *then = &p->usage_awaited;
    if (!p->has_awaited_purge)
        return now->trash + NEW_BYTES <= p->bytes_peak;
    if (now->trash + NEW_BYTES > then->trash)
        return false;
    bool is_large = then->trash - now->trash >= now->total / LARGE_PURGE_PARTS;
    return is_large || (!now->is_urgent && now->used + NEW_BYTES <= then->used);
}

/* True if it has replaced the round by that wait. */
static bool await_purge(struct trash_plan *p)
{
    if (p->was_for_names || !is_purge_worth_a_wait(p))
        return false;
    p->has_awaited_purge = true;
    p->usage_awaited = p->usage;
    trash_round_release(&p->round);
    await_deletes(p);
    return true;
}

/* Names and disks take turns. A writer that waits goes first, and ends a rest. */
static void look(struct trash_plan *p, const struct trash_sight *s)
{
    p->is_for_writer = has_refusal(s) && s->bytes > 0;
    if (s->now_ms < p->until_ms && !(p->is_for_writer && p->vain_rounds < VAIN_ROUNDS_MAX))
        return;
    p->was_for_names =
        !p->was_for_names && !p->is_for_writer && trash_round_add_names(&p->round, s->names);
    if (!p->was_for_names && !add_disks(&p->round, s)) {
        p->has_awaited_purge = false;
        return;
    }
    if (await_purge(p))
        return;
    p->phase = TRASH_TALLYING;
    p->begun_ms = s->now_ms;
    p->bytes_seen = s->bytes;
    p->had_garbage = s->garbage_done < s->garbage_made || s->has_leftovers;
}

static void end_round(struct trash_plan *p, uint64_t now_ms)
{
    bool may_help = p->round.helps || p->had_garbage;
    p->has_awaited_purge = p->has_awaited_purge && p->was_for_names;
    if (p->is_for_writer)
        p->vain_rounds = p->round.suffices ? 0 : may_help ? p->vain_rounds + 1 : VAIN_ROUNDS_MAX;
    trash_round_release(&p->round);
    if (p->phase == TRASH_CHOOSING || (p->is_for_writer && p->vain_rounds < VAIN_ROUNDS_MAX)) {
        await_deletes(p);
    } else {
        p->phase = TRASH_IDLE;
        p->until_ms = now_ms + TRASH_MEASURE_MS + REST_FACTOR * (now_ms - p->begun_ms);
    }
}

void trash_plan_walked(struct trash_plan *p, uint64_t now_ms)
{
    if (p->phase == TRASH_TALLYING && await_purge(p)) /* one has begun during the walk */
        return;
    enum trash_verdict verdict = p->phase == TRASH_TALLYING
                                     ? trash_round_decide(&p->round, p->vain_rounds > 0)
                                     : TRASH_KEEP_ALL;
    if (verdict == TRASH_CHOOSE)
        p->phase = TRASH_CHOOSING;
    else if (verdict == TRASH_KEEP_ALL)
        end_round(p, now_ms);
}

/* T8: a round that did not wait for the deletes would purge for the same shortage again. */
static void go_on(struct trash_plan *p, const struct trash_sight *s)
{
    if (p->phase == TRASH_DELETING && p->awaits_sweeps) {
        p->awaits_sweeps = s->has_leftovers;
        p->bytes_peak = s->bytes;
        p->garbage_end = s->has_leftovers ? UINT64_MAX : s->garbage_made;
    }
    if (p->phase == TRASH_DELETING && s->garbage_done != p->garbage_done) {
        p->garbage_done = s->garbage_done;
        p->until_ms = s->now_ms + TRASH_STALL_MS;
    }
    if (p->phase == TRASH_DELETING &&
        (s->garbage_done >= p->garbage_end || s->now_ms >= p->until_ms)) {
        p->phase = TRASH_MEASURING;
        p->until_ms = s->now_ms + TRASH_MEASURE_MS;
    }
    if (p->phase == TRASH_MEASURING && s->now_ms >= p->until_ms)
        p->phase = TRASH_IDLE;
}

/* T12: a purge gives no space back to a metaserver's disk. It frees pages inside the database, so
 * it helps exactly when the database would grow. */
static void cap_names(struct trash_plan *p, const struct trash_sight *s)
{
    bool has_grown = p->meta_bytes_seen != 0 && s->meta_bytes > p->meta_bytes_seen;
    p->meta_bytes_seen = s->meta_bytes;
    p->is_capped = p->is_capped && s->is_meta_tight;
    if (!s->is_meta_tight || !has_grown ||
        (p->is_capped && s->now_ms < p->capped_ms + TRASH_MEASURE_MS))
        return;
    uint64_t names = p->is_capped && p->cap < s->names ? p->cap : s->names;
    p->cap = names - names / 10;
    p->capped_ms = s->now_ms;
    p->is_capped = true;
}

void trash_plan_step(struct trash_plan *p, const struct trash_sight *s)
{
    if (has_refusal(s))
        p->refused_ms = s->now_ms;
    p->usage = usage_of(s);
    p->bytes_seen = s->bytes < p->bytes_seen ? s->bytes : p->bytes_seen;
    p->bytes_peak = s->bytes > p->bytes_peak ? s->bytes : p->bytes_peak;
    if (s->now_ms >= p->refused_ms + QUIET_MS)
        p->vain_rounds = 0;
    if (p->vain_rounds >= VAIN_ROUNDS_MAX && s->bytes >= p->bytes_seen + NEW_BYTES)
        p->vain_rounds = VAIN_ROUNDS_MAX - 2;
    go_on(p, s);
    if (p->phase == TRASH_IDLE)
        look(p, s);
    cap_names(p, s);
    p->names_max = p->is_capped && p->cap < TRASH_NAMES_MAX ? p->cap : TRASH_NAMES_MAX;
    p->frees_space = p->vain_rounds < VAIN_ROUNDS_MAX && (p->phase != TRASH_IDLE || s->bytes > 0);
}
