#include "config.h"
#include "tests/sim/cluster/story.h"

#include "tests/sim/cluster/last_act.h"
#include "tests/sim/cluster/links.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/policies.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/workload.h"

#define WARM_UP_US   (20 * SECOND)
#define SCENE_US_MAX HOUR /* a scene that writes takes seconds */

/* ---- a storm ---- */

static void storm(uint64_t length_us)
{
    era_begin();
    workloads_start();
    site.is_calm = false;
    rows_begin(true);
    world_sleep_us(length_us);
    rows_end();
    count_faulty_us(length_us);
}

void story_storm(void *arg)
{
    const struct story *story = arg;
    site_found(false);
    links_saturate();
    if (!world_one_in(4))
        insist(GOOD, "config set pack_after 3s");
    rows_draw();
    uint64_t eras = world_one_in(2) && rows_has_any(disasters) ? world_between(2, 3) : 1;
    for (uint64_t n = 1; n <= eras; n++) {
        storm(story->length_us / eras);
        if (n < eras && rows_play_one(disasters))
            continue;
        verdict_on_era();
        if (n == eras) {
            verdict_on_policies();
            last_act();
        }
        verdict_clear_era();
    }
    if (world_one_in(4))
        verdict_space_returns();
    site_stop();
}

/* ---- aimed power cuts ---- */

static struct {
    struct story *story;
    unsigned calls;
    struct drive *hit;
    struct list waiter;
} aim;

/* The scene goes on in the parent as if nothing had happened. So CUT= replays a child exactly. */
static void on_disk_call(struct drive *drive, const struct disk_call *call)
{
    struct story *story = aim.story;
    aim.calls++;
    if (story->cut == 0 && (aim.calls + story->seed) % story->stride == 0) {
        story->cut = aim.calls;
        if (story_fork())
            story->cut = 0;
    }
    if (aim.calls != story->cut && aim.calls < SCENE_CALLS)
        return;
    world_note("the scene ends at call %u, of kind %d, to %s", aim.calls, call->kind, call->path);
    site.on_disk_call = NULL;
    aim.hit = aim.calls == story->cut ? drive : NULL;
    world_wake_all(&aim.waiter);
    world_sleep_us(MS);
}

/* Mostly of all servers: only then does a torn page matter. */
static void cut_power(void)
{
    struct machine *victims[SERVERS_MAX];
    unsigned count = 0;
    bool is_blackout = !world_one_in(4);
    for (unsigned i = 0; i < site.server_count; i++)
        if (is_blackout || site.servers[i] == aim.hit->machine)
            machine_cut_power(victims[count++] = site.servers[i]);
    while (count > 0) {
        struct machine **next = &victims[world_below(count)];
        world_sleep_us(world_below(SECOND));
        machine_return_power(*next);
        *next = victims[--count];
    }
}

void story_aim(void *arg)
{
    aim.story = arg;
    site_found(true);
    rows_draw();
    era_begin();
    workloads_start();
    rows_begin(false);
    world_sleep_us(WARM_UP_US + world_below(WARM_UP_US));
    site.on_disk_call = on_disk_call;
    if (!world_wait(&aim.waiter, world_now_us() + SCENE_US_MAX))
        world_fail("the scene has only %u of %d calls to the disks", aim.calls, SCENE_CALLS);
    if (!aim.hit)
        return;
    count_row("aimed_cut");
    cut_power();
    rows_end();
    verdict_on_era();
}
