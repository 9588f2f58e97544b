/* The packer: the leader's loop that packs small files at rest, and compacts bundles
 * (docs/internals/bundles.md). On the loop. */
#ifndef CAIRN_METASERVER_JOBS_PACKER_H
#define CAIRN_METASERVER_JOBS_PACKER_H

#include "metaserver/node/metaserver.h"

struct packer *packer_create(void);
void packer_destroy(struct metaserver *m, struct packer *take_packer);
/* Forgets all that it was doing, for a new term. */
void packer_start(struct metaserver *m);
/* Continues its scans, or begins them if they are due. */
void packer_tick(struct metaserver *m);
/* Advances the bundles in hand. */
void packer_tend(struct metaserver *m);

/* True if it has a bundle or a copy in hand. */
bool packer_is_busy(const struct metaserver *m);
/* True if the class is short of space, and compaction may soon free what was removed. */
bool packer_frees_space(const struct metaserver *m, unsigned disk_class);
/* Sets the fields that count bundles, as of its last scan. */
void packer_report(const struct metaserver *m, struct msg_status_r *status);

#endif
