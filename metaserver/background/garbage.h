/* The leader tells chunkservers to delete the chunks that the state has queued as garbage. On the
 * loop. */
#ifndef CAIRN_METASERVER_BACKGROUND_GARBAGE_H
#define CAIRN_METASERVER_BACKGROUND_GARBAGE_H

#include "metaserver/node/metaserver.h"
#include "metaserver/targets/targets.h"

struct garbage *garbage_create(void);
void garbage_destroy(struct garbage *c); /* NULL is allowed */
void garbage_tick(struct metaserver *m);
/* Puts the target's pending batch of deletes into its heartbeat reply. */
void garbage_fill(struct metaserver *m, const struct target_report *heard,
                  struct msg_heartbeat_r *r);

#endif
