/* The packer: the leader's loop that packs small files at rest, trims truncated ones, and compacts
 * bundles (docs/internals/bundles.md). On the loop. */
#ifndef CAIRN_METASERVER_MOVER_PACKER_H
#define CAIRN_METASERVER_MOVER_PACKER_H

#include "metaserver/node/metaserver.h"

struct packer *packer_create(void);
void packer_destroy(struct metaserver *m, struct packer *take_packer);
/* Forgets all that it was doing, for a new term. */
void packer_start(struct metaserver *m);
/* Continues its scans, or begins them if they are due. */
void packer_tick(struct metaserver *m);
/* Advances the bundles in hand. */
void packer_tend(struct metaserver *m);

/* True if it has a bundle in hand. */
bool packer_is_busy(const struct metaserver *m);
/* True if the trash should wait: the class is short of space, no writer is refused, and compaction
 * may soon free what was removed. */
bool packer_frees_space(const struct metaserver *m, unsigned disk_class);
/* What compaction can free on the disk, as of its last scan. It does so when a writer is refused.
 */
uint64_t packer_dead_bytes_on(const struct metaserver *m, uint32_t target);
/* True if a writer that the disk refuses should wait for that. */
bool packer_serves_writers(const struct metaserver *m, uint32_t target);
/* Sets the fields that count bundles, as of its last scan. */
void packer_report(struct metaserver *m, struct msg_status_r *status);

#endif
