/* Writing the page cache of a file out to the disk. */
#define _GNU_SOURCE /* sync_file_range */
#include "common/base/write_out.h"

#include <errno.h>
#include <fcntl.h>

#include "common/base/banned.h"

int write_out(int fd, uint64_t offset, uint64_t size, bool wait)
{
    const unsigned waits = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (sync_file_range(fd, (off_t)offset, (off_t)size,
                        SYNC_FILE_RANGE_WRITE | (wait ? waits : 0u)) == 0)
        return 0;
    bool is_unsupported = errno == ENOSYS || errno == EINVAL || errno == ESPIPE ||
                          errno == EOPNOTSUPP || errno == EPERM;
    return is_unsupported ? 0 : errno;
}
