/* What a client needs only beside servers of release 0.9.0. The release after this one deletes this
 * file, and its uses. */
#ifndef CAIRN_CLIENT_CORE_PREVIOUS_RELEASE_H
#define CAIRN_CLIENT_CORE_PREVIOUS_RELEASE_H

#include "common/base/err.h"
#include "common/wire/codec.h"

/* True if this reply to the request `code` means -ERR_UNAVAILABLE. Such a leader answers a statfs
 * with a final error while it does not know the free space yet. */
static inline bool previous_release_means_unavailable(uint16_t code, int status)
{
    return code == MSG_meta_statfs && status == -ERR_IO;
}

#endif
