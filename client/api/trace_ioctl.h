/* How `cairn trace` reads the operations of a mount: by an ioctl on one of its directories. The
 * first call starts the trace, and each call takes the operations that have ended since. The trace
 * stops by itself when the calls stop.
 *
 * Errors: EPERM unless the caller is root or the mount's owner, or if it is in a container that has
 * only a part of the mount; EBUSY while another thread traces. */
#ifndef CAIRN_CLIENT_API_TRACE_IOCTL_H
#define CAIRN_CLIENT_API_TRACE_IOCTL_H

#include <stdint.h>
#include <sys/ioctl.h>

enum { TRACE_NAME_SIZE = 16, TRACE_PATH_SIZE = 512, TRACE_RECORDS_SIZE = 16000 };

/* Its path follows it: path_size bytes, less than TRACE_PATH_SIZE, without a NUL. */
struct trace_record {
    int64_t ended_ns; /* by the wall clock */
    uint64_t duration_us;
    uint32_t pid, uid;
    uint32_t bytes; /* read or written */
    int32_t error;  /* an errno value, or 0 */
    char operation[TRACE_NAME_SIZE], program[TRACE_NAME_SIZE];
    uint64_t path_size;
};

struct trace_ioctl {
    uint64_t min_us;  /* in: shorter operations are left out */
    uint64_t dropped; /* out: operations that did not fit into the mount's buffer */
    uint32_t is_new;  /* out: this call has started the trace */
    uint32_t size;    /* out: bytes of `records`, which are not aligned */
    uint8_t records[TRACE_RECORDS_SIZE];
};
#define TRACE_IOCTL _IOWR(0xca, 5, struct trace_ioctl)

#endif
