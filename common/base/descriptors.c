/* How many files and connections the process may have open. */
#include "common/base/descriptors.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/resource.h>

#include "common/base/log.h"
#include "common/base/banned.h"

enum { UNKNOWN = 1024 };

unsigned descriptors_raise(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return UNKNOWN;
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
        log_warn("limit.descriptors", "cannot raise the limit on open files: %s", strerror(errno));
        limit.rlim_cur = before;
    }
    return limit.rlim_cur < UINT_MAX ? (unsigned)limit.rlim_cur : UINT_MAX;
}
