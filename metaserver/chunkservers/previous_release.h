/* What the leader needs only for chunkservers of release 0.9.0. The release after this one deletes
 * this file, and its uses. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_PREVIOUS_RELEASE_H
#define CAIRN_METASERVER_CHUNKSERVERS_PREVIOUS_RELEASE_H

#include <string.h>

#include "common/base/level.h"
#include "common/wire/codec.h"

/* True if the chunkserver may raise the index in its label when it stops. If it were told to reopen
 * a reverted disk, that would hide the revert. */
static inline bool previous_release_hides_reverts(const struct program_info *chunkserver)
{
    return strcmp(chunkserver->release, "0.9.0") == 0;
}

/* Without this field, such a chunkserver lets no copy-on-write of a packed file use the reserve. */
static inline void previous_release_fill_heartbeat_reply(struct msg_heartbeat_r *r)
{
    r->all_know_unpacks = 1;
}

#endif
