/* Times the kernel's requests from their arrival to their reply, for `cairn top` and `cairn trace`.
 * It reads the raw messages, so no operation has to count itself. On the loop, unless said
 * otherwise. */
#ifndef CAIRN_FUSE_KERNEL_TIMING_H
#define CAIRN_FUSE_KERNEL_TIMING_H

#include <sys/uio.h>

#include "client/api/client.h"
#include "common/base/map.h"
#include "fuse/kernel/barrier.h"

struct timed_call {
    struct client_call call;
    struct barrier_request barrier;
    uint64_t began_us;
    uint32_t opcode, pid;
    bool is_direct_read;
    char name[]; /* of the entry in the directory call.inode; "" if there is none, or it is not kept
                  */
};

/* `calls` has an entry for each request that awaits its reply. The kernel bounds their number.
 * Returns the new entry; NULL if the request gets no reply. */
const struct timed_call *timing_begin(struct map *calls, const uint8_t *request, size_t size,
                                      bool keeps_name);
/* True if the request awaits its reply. */
bool timing_is_running(const struct map *calls, const uint8_t *request, size_t size);
/* The call to which `message` is the reply, or NULL; the caller frees it. Any thread may pass a
 * notification: it is no reply. */
struct timed_call *timing_end(struct map *calls, const struct iovec *message, int count);
void timing_release(struct map *calls);

#endif
