/* A cloner does the copy-on-write of a chunk whose copy lies in the same shard. Each member fills
 * the new chunk from its own copy, so no bytes cross the network. All calls are made on the
 * loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_CLONER_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_CLONER_H

#include "chunkserver/target/copy/copier.h"

/* A status: the new chunk is absent or empty, and no change is on its way. A copier may begin. */
enum { CLONER_DECLINED = 1 };

struct cloner;

/* Starts a copy-on-write, or returns NULL if the order needs a copier. Ends as a copier does: with
 * 0, CLONER_DECLINED, -ERR_UNAVAILABLE, or the status of a cancel. */
struct cloner *cloner_create(struct disk_target *dt, const struct copier_order *order);
/* These two are like the copier's. */
void cloner_destroy(struct cloner *take_cloner);
void cloner_cancel(struct cloner *c, int status);

#endif
