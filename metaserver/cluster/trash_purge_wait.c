/* Tells whether a purge makes enough progress to be worth a wait (trash_purge_wait.h). */
#include "metaserver/cluster/trash_purge_wait.h"

#include "common/base/banned.h"

enum {
    PROGRESS_BYTES = 16 << 20, /* a smaller change is not worth a wait */
    LARGE_PURGE_PARTS = 100,   /* of the disks: ten such waits free as much as a round would */
};

static bool has_fallen(uint64_t before, uint64_t now)
{
    return now + PROGRESS_BYTES <= before;
}

static bool is_worth_a_wait(const struct trash_purge_wait *w)
{
    const struct trash_usage *now = &w->now, *then = &w->at_last_wait;
    if (!w->has_waited)
        return has_fallen(w->trash_peak, now->trash);
    if (!has_fallen(then->trash, now->trash))
        return false;
    bool is_large = then->trash - now->trash >= now->total / LARGE_PURGE_PARTS;
    return is_large || (!now->is_urgent && has_fallen(then->used, now->used));
}

void trash_purge_wait_observe(struct trash_purge_wait *w, struct trash_usage now)
{
    w->now = now;
    if (now.trash > w->trash_peak)
        w->trash_peak = now.trash;
}

bool trash_purge_wait_begin(struct trash_purge_wait *w)
{
    if (!is_worth_a_wait(w))
        return false;
    w->has_waited = true;
    w->at_last_wait = w->now;
    return true;
}

void trash_purge_wait_reset_peak(struct trash_purge_wait *w)
{
    w->trash_peak = w->now.trash;
}

void trash_purge_wait_forget(struct trash_purge_wait *w)
{
    w->has_waited = false;
}
