/* Whether mounts may acknowledge data before the disks have it (D21). On the loop. */
#ifndef CAIRN_METASERVER_TARGETS_AMPLE_H
#define CAIRN_METASERVER_TARGETS_AMPLE_H

#include "metaserver/node/metaserver.h"

/* True if no target that is up is full, and each has space for all data that so many mounts may
 * have acknowledged and not written, with a margin for other writes. */
bool targets_have_ample_space(const struct metaserver *m, size_t session_count);

#endif
