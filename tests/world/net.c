#include "tests/world/net.h"

#include "common/base/check.h"

enum {
    DELAY_US_MIN = 30,
    DELAY_US_MAX = 300,
    LATE_ONE_IN = 200, /* so that messages of different connections overtake each other */
    LATE_US_MAX = 20000,
    BYTES_PER_US = 1000,
    SEGMENT_BYTES_PER_MBIT = 1600, /* 13 ms, and a record of TLS at 10 Mbit/s */
};

static unsigned cuts[HOSTS_MAX][HOSTS_MAX];

void net_cut(const struct host *from, const struct host *to)
{
    cuts[from->index][to->index]++;
}

void net_repair(const struct host *from, const struct host *to)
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

size_t net_segment_bytes(const struct host *from, const struct host *to)
{
    unsigned mbit = from->link_mbit;
    if (mbit == 0 || (to->link_mbit != 0 && to->link_mbit < mbit))
        mbit = to->link_mbit;
    return from == to || mbit == 0 ? SIZE_MAX : (size_t)mbit * SEGMENT_BYTES_PER_MBIT;
}

static uint64_t occupy(uint64_t *until_us, unsigned mbit, size_t size)
{
    if (*until_us < world_now_us())
        *until_us = world_now_us();
    return *until_us += mbit != 0 ? size * 8 / mbit : 0;
}

uint64_t net_occupy(struct host *from, struct host *to, size_t size)
{
    if (from == to)
        return world_now_us();
    from->sent_bytes += size;
    to->received_bytes += size;
    uint64_t sent_us = occupy(&from->sends_until_us, from->link_mbit, size);
    uint64_t received_us = occupy(&to->receives_until_us, to->link_mbit, size);
    return sent_us > received_us ? sent_us : received_us;
}
