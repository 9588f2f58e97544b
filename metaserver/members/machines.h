/* Moves the leadership away from metadata-only machines and from slow disks, and logs which
 * machines are metadata-only. On the loop. */
#ifndef CAIRN_METASERVER_MEMBERS_MACHINES_H
#define CAIRN_METASERVER_MEMBERS_MACHINES_H

#include "metaserver/node/metaserver.h"

/* Leader. The metaserver that is best fit to lead next, and is not metadata-only; 0 = none. */
uint32_t machines_successor(struct metaserver *m);
/* Leader. Logs changes of these machines. On such a machine it gives the leadership away, so call
 * it last. */
void machines_tick(struct metaserver *m);

#endif
