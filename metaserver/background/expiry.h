/* The leader purges the names of the trash after the policy trash_keep, and evicts files when
 * space is short (metaserver/cluster/trash_plan.h). On the loop. */
#ifndef CAIRN_METASERVER_BACKGROUND_EXPIRY_H
#define CAIRN_METASERVER_BACKGROUND_EXPIRY_H

#include "metaserver/node/metaserver.h"

struct expiry *expiry_create(struct metaserver *m);
void expiry_destroy(struct expiry *e);  /* NULL is allowed */
void expiry_tick(struct metaserver *m); /* of a leader that is ready */
/* True while a write that finds no space in this class of disks shall wait for a purge. */
bool expiry_frees_space(const struct metaserver *m, unsigned disk_class);

#endif
