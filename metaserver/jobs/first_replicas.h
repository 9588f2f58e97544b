/* Gives a new cluster three replicas once three servers have disks, unless a user has chosen a
 * number (docs/internals/replicas.md, "The default"). For a ready leader, on the loop. */
#ifndef CAIRN_METASERVER_JOBS_FIRST_REPLICAS_H
#define CAIRN_METASERVER_JOBS_FIRST_REPLICAS_H

#include "metaserver/node/metaserver.h"

void first_replicas_tick(struct metaserver *m);
/* A meta_set_copies with this number of replicas was applied. 0: it has named only a class. */
void first_replicas_on_set(struct metaserver *m, uint8_t replicas);

#endif
