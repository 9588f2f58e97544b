/* The state machine of a mount's delegation of one file. deleg.h describes the four steps of a
 * return. They are these phases:
 *
 *   STEADY -> LINGERING (1) -> PAUSING (2) -> INVALIDATING (3) -> AT_BARRIER (3) -> WRITING (4)
 *          -> REQUESTING -> STEADY
 *
 * A mount that holds nothing goes from STEADY straight to REQUESTING, and one that needs a higher
 * mode skips LINGERING. INVALIDATING and AT_BARRIER are skipped if they have nothing to do.
 * `has_ended` says that the driver has finished the duty of the present phase.
 *
 * The rule is that the delegation goes back only when the kernel has no page of the file, and can
 * send no further write-back. So `cached` records the pages of each call that runs, and `barrier`
 * whether a program may have changed a page. If a call leaves a new page during steps 3 or 4, the
 * return goes back to PAUSING.
 *
 * A *size push* tells the kernel the file's size, by a store that locks one page. */
#include "client/pure/deleg.h"

#include "common/base/check.h"

#include "common/base/banned.h"

static void enter(struct deleg *t, enum deleg_phase phase, uint64_t now_ms)
{
    t->phase = (uint8_t)phase;
    t->since_ms = now_ms;
    t->has_ended = false;
}

/* ---- calls ---- */

/* Write-backs and size queries run in every phase in which the mode allows them, because the return
 * may depend on them. */
bool deleg_may_run(const struct deleg *t, const struct deleg_call *call)
{
    bool holds_up_nobody = call->kind == DELEG_WRITEBACK || call->kind == DELEG_SIZE;
    if (t->mode < call->needs)
        return false;
    return holds_up_nobody || t->phase == DELEG_STEADY || t->phase == DELEG_LINGERING;
}

/* Adds a cached range, and merges it with one that it touches. The last slot takes the overflow. */
static void note_cached(struct deleg *t, uint64_t from, uint64_t end)
{
    if (from >= end)
        return;
    t->drop_count = 0;
    t->is_refilled = true;
    for (unsigned i = 0; i < t->cached_count; i++) {
        struct deleg_range *r = &t->cached[i];
        bool is_last = i == DELEG_RANGES - 1;
        if (!is_last && (from > r->end || end < r->from))
            continue;
        r->from = from < r->from ? from : r->from;
        r->end = end > r->end ? end : r->end;
        return;
    }
    CHECK(t->cached_count < DELEG_RANGES);
    t->cached[t->cached_count++] = (struct deleg_range){from, end};
}

bool deleg_may_be_cached(const struct deleg *t, uint64_t from, uint64_t end)
{
    for (unsigned i = 0; i < t->cached_count; i++)
        if (from < t->cached[i].end && t->cached[i].from < end)
            return true;
    /* The kernel may still have the ranges being invalidated. */
    return t->phase == DELEG_INVALIDATING;
}

/* After a truncate, a refused read-ahead leaves unread pages beyond the end. Each later read of the
 * last bytes fetches one of them, and holds the pages before it meanwhile. If the file grew during
 * that wait, the read would return the zeros in those pages, although they were invalidated. So the
 * fetch must not wait for the next delegation. */
bool deleg_awaits_end_read(const struct deleg *t, const struct deleg_call *call, uint64_t now_ms)
{
    return t->phase == DELEG_PAUSING && t->truncated_ms != 0 &&
           now_ms < t->asked_ms + DELEG_END_READS_MS &&
           deleg_may_be_cached(t, call->offset, call->end);
}

/* A write-back is late if its page was not cached under this delegation. The kernel sends no read
 * for a page while it holds a copy to write back, so a late page is never in `cached`. The test
 * works only until an invalidation begins, which empties `cached`. */
bool deleg_is_late(const struct deleg *t, const struct deleg_call *call)
{
    bool knows_pages =
        t->phase == DELEG_STEADY || t->phase == DELEG_LINGERING || t->phase == DELEG_REQUESTING;
    return call->kind == DELEG_WRITEBACK && t->may_lag && knows_pages &&
           !deleg_may_be_cached(t, call->offset, call->end);
}

bool deleg_begin_clearing(struct deleg *t, struct deleg_range *range)
{
    if (t->phase != DELEG_STEADY || t->is_clearing ||
        ++t->drop_count < (unsigned)DELEG_DROPS << t->clearings)
        return false;
    for (const struct deleg_range *r = t->cached; r < t->cached + t->cached_count; r++) {
        range->from = r->from < range->from ? r->from : range->from;
        range->end = r->end > range->end ? r->end : range->end;
    }
    t->clearings += t->clearings < DELEG_DOUBLINGS;
    t->is_clearing = true;
    t->is_refilled = false;
    return true;
}

void deleg_cleared(struct deleg *t)
{
    if (t->is_clearing && !t->is_refilled)
        t->cached_count = 0;
    t->may_lag = t->may_lag && t->cached_count != 0;
    t->is_clearing = false;
}

/* A program may change a page through a mapping, so the return needs a barrier. */
static void note_changeable(struct deleg *t, const struct deleg_call *call)
{
    /* A write-back needs no new barrier, because a running barrier sees it. But one that comes in
     * step 4 shows that the barrier has ended too soon. */
    if (call->kind != DELEG_WRITEBACK || t->phase == DELEG_WRITING)
        t->barrier = DELEG_BARRIER_DUE;
    /* A write has the inode's lock, so no thread blocks write-backs any more. */
    if (call->kind == DELEG_WRITE)
        t->may_lag = false;
}

void deleg_ran(struct deleg *t, const struct deleg_call *call, uint64_t now_ms)
{
    const uint64_t page = DELEG_PAGE;
    t->served_ms = now_ms;
    if (call->kind == DELEG_WRITEBACK)
        t->written_back_ms = now_ms;
    if (call->kind == DELEG_READ || call->kind == DELEG_SIZE_PUSH)
        note_cached(t, call->offset / page * page, (call->end + page - 1) / page * page);
    else if (call->kind == DELEG_WRITE) /* the kernel does not cache a partly written page */
        note_cached(t, (call->offset + page - 1) / page * page, call->end / page * page);
    if (call->kind == DELEG_READ || call->kind == DELEG_WRITE || call->kind == DELEG_WRITEBACK)
        note_changeable(t, call);
}

/* ---- events ---- */

void deleg_granted(struct deleg *t, uint8_t mode, uint64_t now_ms)
{
    CHECK(t->phase == DELEG_REQUESTING);
    t->mode = mode;
    t->served_ms = now_ms;
    enter(t, DELEG_STEADY, now_ms);
}

void deleg_shortened(struct deleg *t, uint64_t now_ms)
{
    t->truncated_ms = now_ms;
}

void deleg_opened(struct deleg *t, uint8_t mode)
{
    bool is_ours = t->phase == DELEG_STEADY || t->phase == DELEG_LINGERING;
    if (is_ours && mode > t->mode)
        t->mode = mode;
}

/* A recall that arrives during a request is about the previous delegation, which that request
 * returns (L3). */
void deleg_recalled(struct deleg *t)
{
    t->is_recalled = t->phase != DELEG_REQUESTING;
}

void deleg_buffer_is_full(struct deleg *t, uint64_t now_ms)
{
    if (t->phase == DELEG_INVALIDATING && t->written_back_ms >= t->asked_ms)
        t->written_back_ms = now_ms;
}

void deleg_invalidated(struct deleg *t)
{
    t->has_ended = t->has_ended || t->phase == DELEG_INVALIDATING;
}

void deleg_passed_barrier(struct deleg *t, bool may_lag)
{
    if (t->barrier != DELEG_BARRIER_RUNNING)
        return;
    t->barrier = DELEG_BARRIER_NONE;
    t->may_lag = may_lag;
}

void deleg_written(struct deleg *t)
{
    t->has_ended = t->has_ended || t->phase == DELEG_WRITING;
}

/* ---- duties ---- */

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t truncate_wait_end(const struct deleg *t)
{
    return t->truncated_ms != 0 ? t->truncated_ms + DELEG_TRUNCATE_MS : 0;
}

/* Step 1 ends when calls have stopped or its time is up, but not while the kernel may still be
 * learning of a truncate. */
static uint64_t linger_end(const struct deleg *t)
{
    return later(earlier(t->served_ms + DELEG_QUIET_MS, t->asked_ms + DELEG_MOST_MS),
                 earlier(truncate_wait_end(t), t->asked_ms + DELEG_TRUNCATE_MS));
}

/* Step 2 gives programs time to stop in a call. No program can make a call on a closed file. */
static uint64_t pause_end(const struct deleg *t)
{
    return later(t->since_ms + (t->is_closed ? 0 : DELEG_PAUSE_MS), truncate_wait_end(t));
}

/* The time from which an invalidation counts as blocked by a page that a waiting call has locked.
 * Write-backs show that it is making progress, and postpone that time. */
static uint64_t blocked_from(const struct deleg *t)
{
    return later(t->since_ms + DELEG_BLOCKED_MS, earlier(t->written_back_ms + DELEG_WRITING_BACK_MS,
                                                         t->since_ms + DELEG_WRITING_BACK_MOST_MS));
}

static enum deleg_duty request(struct deleg *t, uint8_t needs, uint64_t now_ms)
{
    CHECK(t->phase == DELEG_STEADY ? t->mode == DELEG_MODE_NONE
                                   : t->phase == DELEG_WRITING && t->has_ended &&
                                         t->cached_count == 0 && t->barrier == DELEG_BARRIER_NONE);
    t->mode = DELEG_MODE_NONE;
    t->mode_requested = needs;
    t->is_recalled = false;
    enter(t, DELEG_REQUESTING, now_ms);
    return DELEG_REQUEST;
}

static enum deleg_duty steady(struct deleg *t, uint8_t needs, uint64_t now_ms)
{
    if (t->mode == DELEG_MODE_NONE && (needs != DELEG_MODE_NONE || t->is_recalled))
        return request(t, needs, now_ms);
    t->asked_ms = now_ms;
    if (needs > t->mode) /* without WRITE, no write has locked a page */
        enter(t, DELEG_PAUSING, now_ms);
    else if (t->is_recalled)
        enter(t, DELEG_LINGERING, now_ms);
    return DELEG_NOTHING;
}

/* Invalidates again if calls since the last invalidation have left pages or attributes in the
 * kernel. Otherwise passes the barrier, and then writes out. */
static enum deleg_duty inval_or_write(struct deleg *t, uint64_t now_ms)
{
    CHECK(t->phase >= DELEG_PAUSING && t->phase <= DELEG_AT_BARRIER);
    if (t->cached_count != 0 || t->is_told) {
        enter(t, DELEG_INVALIDATING, now_ms);
        return DELEG_INVAL;
    }
    if (t->barrier == DELEG_BARRIER_NONE) {
        enter(t, DELEG_WRITING, now_ms);
        return DELEG_WRITE_OUT;
    }
    bool is_due = t->barrier == DELEG_BARRIER_DUE;
    t->barrier = DELEG_BARRIER_RUNNING;
    enter(t, DELEG_AT_BARRIER, now_ms);
    return is_due ? DELEG_BARRIER : DELEG_NOTHING;
}

/* If the invalidation is blocked, the waiting calls run, which unlocks their pages. They cache new
 * pages, so steps 2 and 3 follow again. */
static enum deleg_duty invalidating(struct deleg *t, uint64_t now_ms)
{
    if (t->has_ended && t->cached_count == 0)
        return inval_or_write(t, now_ms);
    if (t->has_ended) {
        enter(t, DELEG_PAUSING, now_ms);
    } else if (now_ms >= blocked_from(t)) {
        t->since_ms = now_ms;
        return DELEG_RUN;
    }
    return DELEG_NOTHING;
}

enum deleg_duty deleg_next(struct deleg *t, uint8_t needs, uint64_t now_ms)
{
    CHECK(needs <= DELEG_MODE_WRITE);
    CHECK(t->phase != DELEG_REQUESTING || t->mode == DELEG_MODE_NONE);
    switch (t->phase) {
    case DELEG_STEADY:
        return steady(t, needs, now_ms);
    case DELEG_LINGERING:
        if (now_ms >= linger_end(t))
            enter(t, DELEG_PAUSING, now_ms);
        return DELEG_NOTHING;
    case DELEG_PAUSING:
        return now_ms >= pause_end(t) ? inval_or_write(t, now_ms) : DELEG_NOTHING;
    case DELEG_INVALIDATING:
        return invalidating(t, now_ms);
    case DELEG_AT_BARRIER:
        if (t->cached_count == 0)
            return inval_or_write(t, now_ms);
        enter(t, DELEG_PAUSING, now_ms); /* the page of a size push may wait for a held read */
        return DELEG_NOTHING;
    case DELEG_WRITING:
        if (t->has_ended && t->cached_count == 0 && t->barrier == DELEG_BARRIER_NONE)
            return request(t, needs, now_ms);
        if (t->has_ended) /* a size push has touched a page, or a write-back has come */
            enter(t, DELEG_PAUSING, now_ms);
        return DELEG_NOTHING;
    default:
        return DELEG_NOTHING;
    }
}

uint64_t deleg_wake_ms(const struct deleg *t, uint8_t needs)
{
    switch (t->phase) {
    case DELEG_LINGERING:
        return linger_end(t);
    case DELEG_PAUSING:
        return pause_end(t);
    case DELEG_INVALIDATING: /* no timer unless a call waits that could block it (L37) */
        return needs != DELEG_MODE_NONE ? blocked_from(t) : 0;
    default:
        return 0;
    }
}

/* ---- invalidations ---- */

static void sort(struct deleg_range *ranges, unsigned count)
{
    for (unsigned i = 1; i < count; i++)
        for (unsigned j = i; j > 0 && ranges[j].from < ranges[j - 1].from; j--) {
            struct deleg_range r = ranges[j];
            ranges[j] = ranges[j - 1];
            ranges[j - 1] = r;
        }
}

/* Subtracts the waiting reads, rounded out to pages, from the cached ranges. Example: pages 0 to 9
 * are cached, and a read of pages 4 and 5 waits. The result is pages 0 to 3 and 6 to 9. `from` is
 * the offset up to which all is handled, and `at` is the first read that may reach beyond it. */
unsigned deleg_ranges(struct deleg *t, const struct deleg_range *waiting, unsigned count,
                      struct deleg_range *ret_ranges)
{
    const uint64_t page = DELEG_PAGE;
    unsigned written = 0, at = 0;
    uint64_t from = 0;
    for (unsigned i = 1; i < count; i++)
        CHECK(waiting[i - 1].from <= waiting[i].from);
    sort(t->cached, t->cached_count);
    for (unsigned i = 0; i < t->cached_count; i++) {
        const struct deleg_range *r = &t->cached[i];
        from = from > r->from ? from : r->from;
        while (at < count && waiting[at].end <= from)
            at++;
        while (at < count && waiting[at].from < r->end && from < r->end) {
            uint64_t end = waiting[at].from / page * page;
            uint64_t next = (waiting[at].end + page - 1) / page * page;
            if (end > from)
                ret_ranges[written++] = (struct deleg_range){from, end};
            from = next > from ? next : from;
            at += next <= r->end;
        }
        if (from < r->end)
            ret_ranges[written++] = (struct deleg_range){from, r->end};
    }
    CHECK(written <= DELEG_RANGES + count);
    t->cached_count = 0;
    t->is_told = false;
    return written;
}
