/* The leader's part of unflushed tails and unflushed snapshots (metaserver/fs/chunks/unflushed.h).
 * It ends them when the chunkservers have flushed, and cuts files whose ends a power cut has taken.
 * A new leader finds all in the state. Only on a ready leader; runs on the loop. */
#ifndef CAIRN_METASERVER_BACKGROUND_UNFLUSHED_TAILS_H
#define CAIRN_METASERVER_BACKGROUND_UNFLUSHED_TAILS_H

#include "metaserver/node/metaserver.h"

void unflushed_tails_start(struct metaserver *m); /* the leader has become ready */
/* Call it every META_TICK_MS. */
void unflushed_tails_tick(struct metaserver *m);

#endif
