/* After a start of all metaservers, their directories may be old copies. Only a disk that was up
 * during the lost history can show that, so the leader moves no chunks until it has heard the disks
 * (D4). This file decides when that wait ends. On the loop. */
#ifndef CAIRN_METASERVER_TARGETS_ROLLBACK_WAIT_H
#define CAIRN_METASERVER_TARGETS_ROLLBACK_WAIT_H

#include "metaserver/node/metaserver.h"

/* True if this ready leader has heard all disks that matter, or has waited long enough for the
 * others. */
bool rollback_wait_is_over(struct metaserver *m);

#endif
