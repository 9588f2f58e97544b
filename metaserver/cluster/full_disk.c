/* The planner: finds disks that have become full while they were to receive copies (D21). Such a
 * resync would never end, so its slot must go elsewhere.
 *
 * Being full is not enough for that, because a target that has just returned may already have the
 * data. So the planner keeps a record (struct filling) for each full target that has slots to
 * receive. The target is *stuck* when none of these slots has got in sync for stuck_ms. */
#include <stdlib.h>

#include "metaserver/cluster/plan_private.h"

#include "common/base/check.h"
#include "common/base/chunk.h"
#include "common/base/banned.h"

/* A disk is full with less free space than this, or than a hundredth of its size if that is
 * smaller. */
enum { FULL_BYTES = 4 * CHUNK_SIZE };

/* True if the target is well, and has almost no space above its reserve. */
bool plan_is_full(const struct planning *p, uint32_t target)
{
    const struct target_view *seen = plan_view_of(p->view, target);
    if (standing_of(p, target)->standing != STANDING_WELL || !seen || !seen->has_figures ||
        seen->figures.bytes_total == 0)
        return false;
    uint64_t least = seen->figures.bytes_total / 100;
    return target_view_free(seen) < (least < FULL_BYTES ? least : FULL_BYTES);
}

static const struct filling *filling_of(const struct planner *planner, uint32_t target)
{
    for (unsigned i = 0; i < planner->filling_count; i++)
        if (planner->fillings[i].target == target)
            return &planner->fillings[i];
    return NULL;
}

bool plan_is_stuck(const struct planning *p, uint32_t target)
{
    const struct filling *f = filling_of(p->planner, target);
    return f && p->view->now_ms >= f->since_ms + p->options->stuck_ms && plan_is_full(p, target);
}

/* Renews the records, once in each run. `syncing` has the number of slots that each target is to
 * receive, in the table's order. A record's clock restarts whenever the target has more slots in
 * sync than in the last run. */
void plan_note_fillings(const struct planning *p, const uint32_t *syncing)
{
    struct planner *planner = p->planner;
    unsigned count = 0, full = 0;
    for (unsigned i = 0; i < p->view->table->target_count; i++)
        full += syncing[i] > 0 && plan_is_full(p, p->standings[i].target);
    struct filling *fillings = full ? calloc(full, sizeof *fillings) : NULL;
    CHECK(fillings != NULL || full == 0);
    for (unsigned i = 0; count < full; i++) {
        uint32_t target = p->standings[i].target;
        if (syncing[i] == 0 || !plan_is_full(p, target))
            continue;
        const struct filling *before = filling_of(planner, target);
        bool goes_on = !before || p->standings[i].in_sync > before->in_sync;
        fillings[count++] = (struct filling){
            .target = target,
            .in_sync = p->standings[i].in_sync,
            .since_ms = goes_on ? p->view->now_ms : before->since_ms,
        };
    }
    free(planner->fillings);
    planner->fillings = fillings;
    planner->filling_count = count;
}
