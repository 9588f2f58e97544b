/* A mount's turn with one file. */
#include "common/client/turn.h"

#include "common/base/check.h"

#include "common/base/banned.h"

static void enter(struct turn *t, enum turn_phase phase, uint64_t now_ms)
{
    t->phase = (uint8_t)phase;
    t->since_ms = now_ms;
    t->has_ended = false;
}

/* ---- calls ---- */

bool turn_may_run(const struct turn *t, const struct turn_call *call)
{
    bool holds_up_nobody = call->kind == TURN_WRITEBACK || call->kind == TURN_SIZE;
    if (t->hold < call->needs)
        return false;
    return holds_up_nobody || t->phase == TURN_STEADY || t->phase == TURN_LINGERING;
}

/* Joins ranges that touch. The last place takes all for which there is no other one. */
static void note_cached(struct turn *t, uint64_t from, uint64_t end)
{
    if (from >= end)
        return;
    for (unsigned i = 0; i < t->cached_count; i++) {
        struct turn_range *r = &t->cached[i];
        bool is_last = i == TURN_RANGES - 1;
        if (!is_last && (from > r->end || end < r->from))
            continue;
        r->from = from < r->from ? from : r->from;
        r->end = end > r->end ? end : r->end;
        return;
    }
    t->cached[t->cached_count++] = (struct turn_range){from, end};
}

bool turn_may_be_cached(const struct turn *t, uint64_t from, uint64_t end)
{
    for (unsigned i = 0; i < t->cached_count; i++)
        if (from < t->cached[i].end && t->cached[i].from < end)
            return true;
    return t->phase == TURN_SWEEPING; /* it may still have what was forgotten here */
}

void turn_ran(struct turn *t, const struct turn_call *call, uint64_t now_ms)
{
    const uint64_t page = TURN_PAGE;
    t->served_ms = now_ms;
    if (call->kind == TURN_READ)
        note_cached(t, call->offset / page * page, (call->end + page - 1) / page * page);
    else if (call->kind == TURN_WRITE) /* of a part of a page the kernel believes nothing */
        note_cached(t, (call->offset + page - 1) / page * page, call->end / page * page);
}

/* ---- events ---- */

void turn_granted(struct turn *t, uint8_t hold, uint64_t now_ms)
{
    CHECK(t->phase == TURN_CLAIMING);
    t->hold = hold;
    t->served_ms = now_ms;
    enter(t, TURN_STEADY, now_ms);
}

void turn_shortened(struct turn *t, uint64_t now_ms)
{
    t->cut_ms = now_ms;
}

void turn_opened(struct turn *t, uint8_t hold)
{
    bool is_ours = t->phase == TURN_STEADY || t->phase == TURN_LINGERING;
    if (is_ours && hold > t->hold)
        t->hold = hold;
}

/* What the leader said before it had our claim is about what we had before: L3. */
void turn_asked_back(struct turn *t)
{
    t->is_asked_back = t->phase != TURN_CLAIMING;
}

void turn_swept(struct turn *t)
{
    t->has_ended = t->has_ended || t->phase == TURN_SWEEPING;
}

void turn_written(struct turn *t)
{
    t->has_ended = t->has_ended || t->phase == TURN_WRITING;
}

/* ---- what next ---- */

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t cut_end(const struct turn *t)
{
    return t->cut_ms != 0 ? t->cut_ms + TURN_CUT_MS : 0;
}

static uint64_t linger_end(const struct turn *t)
{
    return later(earlier(t->served_ms + TURN_QUIET_MS, t->asked_ms + TURN_MOST_MS),
                 earlier(cut_end(t), t->asked_ms + TURN_CUT_MS));
}

static uint64_t pause_end(const struct turn *t)
{
    return later(t->since_ms + TURN_PAUSE_MS, cut_end(t));
}

static enum turn_duty claim(struct turn *t, uint8_t needs, uint64_t now_ms)
{
    t->hold = HOLD_NONE;
    t->hold_claimed = needs;
    t->is_asked_back = false;
    enter(t, TURN_CLAIMING, now_ms);
    return TURN_CLAIM;
}

static enum turn_duty steady(struct turn *t, uint8_t needs, uint64_t now_ms)
{
    if (t->hold == HOLD_NONE && (needs != HOLD_NONE || t->is_asked_back))
        return claim(t, needs, now_ms);
    t->asked_ms = now_ms;
    if (needs > t->hold) /* nobody may write here yet, so no page is locked by a write */
        enter(t, TURN_PAUSING, now_ms);
    else if (t->is_asked_back)
        enter(t, TURN_LINGERING, now_ms);
    return TURN_NOTHING;
}

/* What ran since the last sweep began has left pages behind it. */
static enum turn_duty sweep_or_write(struct turn *t, uint64_t now_ms)
{
    bool is_clean = t->cached_count == 0 && !t->is_told;
    enter(t, is_clean ? TURN_WRITING : TURN_SWEEPING, now_ms);
    return is_clean ? TURN_WRITE_OUT : TURN_SWEEP;
}

static enum turn_duty sweeping(struct turn *t, uint64_t now_ms)
{
    if (t->has_ended && t->cached_count == 0)
        return sweep_or_write(t, now_ms);
    if (t->has_ended) {
        enter(t, TURN_PAUSING, now_ms);
    } else if (now_ms >= t->since_ms + TURN_BLOCKED_MS) {
        t->since_ms = now_ms;
        return TURN_RUN;
    }
    return TURN_NOTHING;
}

enum turn_duty turn_next(struct turn *t, uint8_t needs, uint64_t now_ms)
{
    switch (t->phase) {
    case TURN_STEADY:
        return steady(t, needs, now_ms);
    case TURN_LINGERING:
        if (now_ms >= linger_end(t))
            enter(t, TURN_PAUSING, now_ms);
        return TURN_NOTHING;
    case TURN_PAUSING:
        return now_ms >= pause_end(t) ? sweep_or_write(t, now_ms) : TURN_NOTHING;
    case TURN_SWEEPING:
        return sweeping(t, now_ms);
    case TURN_WRITING:
        if (t->has_ended && t->cached_count == 0)
            return claim(t, needs, now_ms);
        if (t->has_ended) /* the kernel was shown the end of the file */
            enter(t, TURN_PAUSING, now_ms);
        return TURN_NOTHING;
    default:
        return TURN_NOTHING;
    }
}

uint64_t turn_wake_ms(const struct turn *t)
{
    switch (t->phase) {
    case TURN_LINGERING:
        return linger_end(t);
    case TURN_PAUSING:
        return pause_end(t);
    case TURN_SWEEPING:
        return t->since_ms + TURN_BLOCKED_MS;
    default:
        return 0;
    }
}

/* ---- sweeps ---- */

static void sort(struct turn_range *ranges, unsigned count)
{
    for (unsigned i = 1; i < count; i++)
        for (unsigned j = i; j > 0 && ranges[j].from < ranges[j - 1].from; j--) {
            struct turn_range r = ranges[j];
            ranges[j] = ranges[j - 1];
            ranges[j - 1] = r;
        }
}

unsigned turn_ranges(struct turn *t, const struct turn_range *waiting, unsigned count,
                     struct turn_range *ret_ranges)
{
    const uint64_t page = TURN_PAGE;
    unsigned written = 0, at = 0;
    uint64_t from = 0;
    sort(t->cached, t->cached_count);
    for (unsigned i = 0; i < t->cached_count; i++) {
        const struct turn_range *r = &t->cached[i];
        from = from > r->from ? from : r->from;
        while (at < count && waiting[at].end <= from)
            at++;
        while (at < count && waiting[at].from < r->end && from < r->end) {
            uint64_t end = waiting[at].from / page * page;
            uint64_t next = (waiting[at].end + page - 1) / page * page;
            if (end > from)
                ret_ranges[written++] = (struct turn_range){from, end};
            from = next > from ? next : from;
            at += next <= r->end;
        }
        if (from < r->end)
            ret_ranges[written++] = (struct turn_range){from, r->end};
    }
    t->cached_count = 0;
    t->is_told = false;
    return written;
}
