/* The client's clocks. The cluster time is this machine's uptime plus `clock_ns`, an offset that
 * the leader's replies set. `newest_ns` is the latest time of a change that this client has made or
 * seen, and the next timestamp lies after it. */
#include "client/core/clock.h"

#include "client/api/cluster_time.h"
#include "common/base/wall.h"

#include "common/base/banned.h"

uint64_t client_lease_ms(void)
{
    return (uint64_t)wall_uptime_ns() / 1000000;
}

const struct wire_attr *client_known_attr(struct client *c, uint64_t inode)
{
    return attr_cache_get(&c->cache, inode, client_lease_ms());
}

void client_heard_time(struct client *c, int64_t leader_ns)
{
    c->clock_ns = leader_ns - wall_uptime_ns();
    if (c->newest_ns - WALL_STEP_NS > leader_ns) /* it came from a clock that was wrong */
        c->newest_ns = leader_ns;
}

int64_t client_cluster_ns(const struct client *c)
{
    return wall_uptime_ns() + c->clock_ns;
}

void client_heard_change(struct client *c, int64_t ctime_ns)
{
    /* A time more than WALL_STEP_NS ahead comes from a clock that was wrong once, and is
     * ignored. */
    if (ctime_ns > c->newest_ns && ctime_ns < client_cluster_ns(c) + WALL_STEP_NS)
        c->newest_ns = ctime_ns;
}

int64_t client_time_ns(struct client *c)
{
    int64_t now = client_cluster_ns(c);
    c->newest_ns = now > c->newest_ns ? now : c->newest_ns + 1;
    return c->newest_ns;
}

uint64_t client_deadline(const struct client *c)
{
    return loop_now_ms() + c->deadline_ms;
}
