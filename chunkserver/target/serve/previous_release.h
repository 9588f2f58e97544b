/* What a chunkserver needs only beside servers of release 0.9.0. The release after this one deletes
 * this file, and its uses. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_PREVIOUS_RELEASE_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_PREVIOUS_RELEASE_H

#include "common/wire/codec.h"

/* Without this field, such a leader lets no copy-on-write of a packed file use the reserve. */
static inline void previous_release_fill_heartbeat(struct msg_heartbeat *m)
{
    m->knows_unpacks = 1;
}

/* Without this field, such a source of a resync sends all blocks, instead of comparing them. */
static inline void previous_release_fill_crcs(struct msg_resync_crcs_r *m)
{
    m->has_hashes = 1;
}

#endif
