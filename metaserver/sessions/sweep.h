/* The leader's part of removing leftovers. On the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_SWEEP_H
#define CAIRN_METASERVER_SESSIONS_SWEEP_H

#include "metaserver/node/metaserver.h"

/* Proposes the next step of sweeping leftovers, if there are any. */
void sweep_tick(struct metaserver *m);

#endif
