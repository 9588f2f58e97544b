/* The rounds in which the trash gives way. */
#include "metaserver/cluster/trash_plan.h"

#include "common/base/banned.h"

/* Shares of what Cairn can use of a disk. With the usual reserve, a disk of its own is short at
 * 85 % full: just before the planner stops giving it slots (capacity.c). */
#define FREE_MIN     0.11
#define FREE_WANTED  0.13
#define REFUSED_STEP 0.10 /* the figures do not say how much a refused write needs */

/* ---- figures ---- */

/* What others keep on the disk is no part of its capacity: no purge frees that. */
static void add_disk(uint64_t used, uint64_t left, uint64_t *capacity, double *lack)
{
    double share = used > 0 ? (double)left / (double)(used + left) : 1;
    *capacity += used + left;
    if (share < FREE_MIN && FREE_WANTED - share > *lack)
        *lack = FREE_WANTED - share;
}

void trash_sight_add(struct trash_sight *s, const struct wire_figures *f)
{
    uint64_t taken = f->bytes_used + f->bytes_reserve;
    if (f->bytes_total > 0)
        add_disk(f->chunk_bytes + f->stray_bytes,
                 taken < f->bytes_total ? f->bytes_total - taken : 0, &s->capacity_bytes,
                 &s->lack_of_bytes);
    if (f->inodes_total > 0)
        add_disk(f->chunks + f->stray_chunks, f->inodes_free, &s->capacity_chunks,
                 &s->lack_of_chunks);
}

/* ---- rounds ---- */

/* Chunks are spread evenly, so the whole cluster must free the share that one disk lacks. */
static uint64_t less_by(uint64_t now, double share, uint64_t capacity)
{
    double wanted = share * (double)capacity + 1;
    return share <= 0 ? UINT64_MAX : wanted < (double)now ? now - (uint64_t)wanted : 0;
}

static void look(struct trash_plan *p, const struct trash_sight *s)
{
    double lack =
        s->is_refused && s->lack_of_bytes < REFUSED_STEP ? REFUSED_STEP : s->lack_of_bytes;
    if (lack <= 0 && s->lack_of_chunks <= 0) {
        p->was_emptied = p->is_spent = false;
        return;
    }
    p->bytes_max = less_by(s->bytes, lack, s->capacity_bytes);
    p->names_max = less_by(s->names, s->lack_of_chunks, s->capacity_chunks);
    bool empties = p->bytes_max == 0 || p->names_max == 0;
    /* Twice all of it was not enough: the disks are full of other things, and writers must hear. */
    p->is_spent = empties && p->was_emptied;
    p->was_emptied = empties;
    if (s->bytes > 0)
        p->phase = TRASH_PURGING;
}

/* With steady removals the trash may never be seen within its limits. Then it stops shrinking. */
static bool has_purged(const struct trash_plan *p, const struct trash_sight *s)
{
    return (s->bytes <= p->bytes_max && s->names <= p->names_max) ||
           (s->bytes >= p->bytes_seen && s->names >= p->names_seen);
}

/* T8: a round that did not wait for the deletes would purge for the same shortage again. */
static void go_on(struct trash_plan *p, const struct trash_sight *s)
{
    if (p->phase == TRASH_PURGING && has_purged(p, s)) {
        p->phase = TRASH_DELETING;
        p->awaits_sweeps = true;
        p->garbage_done = UINT64_MAX;
    }
    if (p->phase == TRASH_DELETING && p->awaits_sweeps) {
        p->awaits_sweeps = s->has_leftovers;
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
    go_on(p, s);
    if (p->phase == TRASH_IDLE)
        look(p, s);
    p->bytes_seen = s->bytes;
    p->names_seen = s->names;
    if (p->phase != TRASH_PURGING)
        p->bytes_max = p->names_max = UINT64_MAX;
    cap_names(p, s);
    uint64_t names_max = p->is_capped && p->cap < TRASH_NAMES_MAX ? p->cap : TRASH_NAMES_MAX;
    p->names_max = p->names_max < names_max ? p->names_max : names_max;
    p->frees_space = !p->is_spent && (p->phase != TRASH_IDLE || s->bytes > 0);
}
