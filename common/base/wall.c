/* The wall clock, and the cluster time that this process follows. */
#include "common/base/wall.h"

#include <stdckdint.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/check.h"

#include "common/base/banned.h"

/* The cluster time at which this host booted; 0 = not known. */
static _Atomic int64_t booted_ns;

static int64_t read_ns(clockid_t clock)
{
    struct timespec now;
    CHECK(clock_gettime(clock, &now) == 0);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

int64_t wall_now_ns(void)
{
    return read_ns(CLOCK_REALTIME);
}

int64_t wall_uptime_ns(void)
{
    return read_ns(CLOCK_BOOTTIME);
}

void wall_follow(int64_t cluster_ns)
{
    if (cluster_ns > 0)
        atomic_store(&booted_ns, cluster_ns - wall_uptime_ns());
}

int64_t wall_cluster_ns(void)
{
    int64_t own_ns = wall_now_ns(), base_ns = atomic_load(&booted_ns), cluster_ns;
    if (base_ns == 0 || ckd_add(&cluster_ns, base_ns, wall_uptime_ns()))
        return own_ns;
    return llabs(own_ns - cluster_ns) <= WALL_NEAR_NS ? own_ns : cluster_ns;
}

int64_t wall_skew_ms(int64_t other_ns)
{
    return other_ns ? other_ns / 1000000 - wall_cluster_ns() / 1000000 : 0;
}

uint64_t wall_age_ms(int64_t then_ns, int64_t now_ns)
{
    if (then_ns <= now_ns)
        return ((uint64_t)now_ns - (uint64_t)then_ns) / 1000000;
    uint64_t ahead_ns = (uint64_t)then_ns - (uint64_t)now_ns;
    return ahead_ns > WALL_STEP_NS ? ahead_ns / 1000000 : 0;
}
