/* The leader's part of removing leftovers. On the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_SWEEP_H
#define CAIRN_METASERVER_SESSIONS_SWEEP_H

#include "metaserver/node/metaserver.h"

/* Proposes the next step of sweeping leftovers, of the count after an upgrade, and of shrinking the
 * audit log, if there is any. */
void sweep_tick(struct metaserver *m);

#endif
