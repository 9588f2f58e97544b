/* What a client needs only beside programs of the previous release. The release after this one
 * deletes this file, and its uses. */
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

/* In the ledger of such a mount, the tail of a KEPT_INODE record has one of these for each chunk
 * that it has written and not synced. The bytes are gone, so a successor can only sync them.
 *
 * Only such a mount leaves unflushed tails. must_see_cut and on_told_synced in flush.c serve them.
 */
struct previous_release_chunk {
    uint64_t epoch;
    uint32_t index;
    uint16_t layout, is_forgotten;
};

#endif
