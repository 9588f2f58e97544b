/* The client's clocks. */
#include "client/core/clock.h"

#include <time.h>

#include "common/base/banned.h"

#define LATE_NS_MAX ((int64_t)10 * 1000000000) /* longer than a reply takes */

static int64_t clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

static int64_t monotonic_ns(void)
{
    return clock_ns(CLOCK_MONOTONIC);
}

uint64_t client_lease_ms(void)
{
    return (uint64_t)clock_ns(CLOCK_BOOTTIME) / 1000000;
}

const struct wire_attr *client_known_attr(struct client *c, uint64_t inode)
{
    return attr_cache_get(&c->cache, inode, client_lease_ms());
}

void client_heard_time(struct client *c, int64_t leader_ns)
{
    c->clock_ns = leader_ns - monotonic_ns();
}

void client_heard_change(struct client *c, int64_t ctime_ns)
{
    /* Further ahead it comes from a clock that was wrong once. */
    if (ctime_ns > c->newest_ns && ctime_ns < monotonic_ns() + c->clock_ns + LATE_NS_MAX)
        c->newest_ns = ctime_ns;
}

int64_t client_time_ns(struct client *c)
{
    int64_t now = monotonic_ns() + c->clock_ns;
    if (now > c->newest_ns)
        c->newest_ns = now;
    return c->newest_ns;
}

uint64_t client_deadline(const struct client *c)
{
    return loop_now_ms() + c->deadline_ms;
}
