/* Times the kernel's requests from their arrival to their reply, for `cairn top` and `cairn trace`.
 * It reads the raw messages, so no operation has to count itself. On the loop. */
#ifndef CAIRN_FUSE_KERNEL_TIMING_H
#define CAIRN_FUSE_KERNEL_TIMING_H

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
/* The entry of the request if it awaits its reply; else NULL. */
struct timed_call *timing_find(const struct map *calls, const uint8_t *request, size_t size);
/* Takes `t` out of `calls`; the caller frees it. `error` is an errno value or 0, and `bytes` is
 * what a read or a write has moved. */
void timing_end(struct map *calls, struct timed_call *t, int error, size_t bytes);
void timing_release(struct map *calls);

#endif
