/* What the leader of sim-behind calls in its simulator, for test_private_inodes.c. */
#include <stdarg.h>
#include <stdio.h>

#include "tests/sim/behind_sim.h"
#include "tests/unit/metaserver/daemon_fixture.h"

/* The mounts of this test have no client. */
void mounts_check(void)
{
}

bool refusals_happen(void)
{
    return false;
}

bool locks_happen(void)
{
    return false;
}

bool pauses_happen(void)
{
    return false;
}

void fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    CU_ASSERT(false);
}

void trace(const char *format, ...)
{
    (void)format;
}
