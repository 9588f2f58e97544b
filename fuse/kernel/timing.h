/* Times the kernel's requests from their arrival to their reply, for `cairn top`. It reads the raw
 * messages, so no operation has to count itself. On the loop, unless said otherwise. */
#ifndef CAIRN_FUSE_KERNEL_TIMING_H
#define CAIRN_FUSE_KERNEL_TIMING_H

#include <sys/uio.h>

#include "client/api/client.h"
#include "common/base/map.h"

/* `calls` has an entry for each request that awaits its reply. The kernel bounds their number. */
void timing_begin(struct map *calls, const uint8_t *request, size_t size);
/* True if the request awaits its reply. */
bool timing_is_running(const struct map *calls, const uint8_t *request, size_t size);
/* True if `message` is the reply to a call. Any thread may pass a notification: it is none. */
bool timing_end(struct map *calls, const struct iovec *message, int count,
                struct client_call *ret_call);
void timing_release(struct map *calls);

#endif
