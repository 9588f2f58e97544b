/* The leader's part of young ends and young snapshots (metaserver/fs/chunks/young.h). It ends them
 * when the chunkservers have flushed, and cuts files whose ends a power cut has taken. A new leader
 * finds all in the state. Only on a ready leader; runs on the loop. */
#ifndef CAIRN_METASERVER_CHUNKSERVERS_YOUNG_ENDS_H
#define CAIRN_METASERVER_CHUNKSERVERS_YOUNG_ENDS_H

#include "metaserver/node/metaserver.h"

void young_ends_start(struct metaserver *m); /* the leader has become ready */
/* Call it every META_TICK_MS. */
void young_ends_tick(struct metaserver *m);

#endif
