/* The wall clock, to compare it with those of other hosts. */
#include "common/base/wall.h"

#include <time.h>

#include "common/base/check.h"

#include "common/base/banned.h"

int64_t wall_now_ns(void)
{
    struct timespec now;
    CHECK(clock_gettime(CLOCK_REALTIME, &now) == 0);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

int64_t wall_skew_ms(int64_t other_ns)
{
    return other_ns ? other_ns / 1000000 - wall_now_ns() / 1000000 : 0;
}
