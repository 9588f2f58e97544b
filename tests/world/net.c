#include "tests/world/net.h"

#include "common/base/check.h"

enum {
    DELAY_US_MIN = 30,
    DELAY_US_MAX = 300,
    LATE_ONE_IN = 200, /* so that messages of different connections overtake each other */
    LATE_US_MAX = 20000,
    BYTES_PER_US = 1000,
};

static unsigned cuts[HOSTS_MAX][HOSTS_MAX];

void net_cut(const struct host *from, const struct host *to)
{
    cuts[from->index][to->index]++;
}

void net_mend(const struct host *from, const struct host *to)
{
    CHECK(cuts[from->index][to->index]-- > 0);
}

bool net_delivers(const struct host *from, const struct host *to)
{
    if (!to || !to->is_on || !from->is_on)
        return false;
    unsigned loss_percent = from->loss_percent + to->loss_percent;
    return from == to || (cuts[from->index][to->index] == 0 &&
                          (loss_percent == 0 || world_below(100) >= loss_percent));
}

uint64_t net_delay_us(const struct host *from, const struct host *to, size_t size)
{
    uint64_t wire_us = size / BYTES_PER_US;
    if (from == to || !to)
        return wire_us + world_between(1, DELAY_US_MIN);
    return wire_us + from->delay_us + to->delay_us +
           world_between(DELAY_US_MIN, world_one_in(LATE_ONE_IN) ? LATE_US_MAX : DELAY_US_MAX);
}
