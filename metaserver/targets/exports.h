/* The space that the chunks of each export take, and its limit (docs/internals/quotas.md). A quota
 * counts what clients commit. This counts what targets store, so it also binds a forged client. On
 * the leader's loop. */
#ifndef CAIRN_METASERVER_TARGETS_EXPORTS_H
#define CAIRN_METASERVER_TARGETS_EXPORTS_H

#include "metaserver/node/metaserver.h"

void exports_init(struct metaserver *m);
void exports_release(struct metaserver *m); /* also without exports_init */

/* Takes the target's sums, and fills in r->rooms. That borrows until the next call. */
void exports_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *ask,
                          struct msg_heartbeat_r *r);
/* Bytes with all copies, on the targets that are up. */
uint64_t exports_used(const struct metaserver *m, uint16_t export_id);
/* True if the export has reached its limit, so that the targets refuse its writes. */
bool exports_is_full(const struct metaserver *m, uint16_t export_id);
/* Fills in the full exports. `r` borrows until the next heartbeat. */
void exports_report(const struct metaserver *m, struct msg_status_r *r);

#endif
