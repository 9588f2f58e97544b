/* The leader stamps the files that ended sessions have left marked (metaserver/fs/chunks/marks.h).
 * Runs on the loop of a ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_STAMPING_H
#define CAIRN_METASERVER_SESSIONS_STAMPING_H

#include <stdint.h>

struct metaserver;

/* Proposes the stamps that are due. */
void stamping_tick(struct metaserver *m);
/* True if this ended session has left a file that is not stamped yet. */
bool stamping_is_owed(struct metaserver *m, uint64_t session);

#endif
