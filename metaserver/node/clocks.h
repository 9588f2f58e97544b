/* The clocks of the servers, and the cluster time that follows from them (docs/internals/time.md).
 * Each metaserver hears the other metaservers; the leader also hears the chunkservers. On the loop.
 */
#ifndef CAIRN_METASERVER_NODE_CLOCKS_H
#define CAIRN_METASERVER_NODE_CLOCKS_H

#include "metaserver/node/metaserver.h"

#define CLOCKS_AGREE_NS INT64_C(3600000000000)

struct clocks *clocks_create(void);
void clocks_destroy(struct clocks *c); /* NULL is allowed */

/* Note the wall clock in a message that has just arrived. An impossible time is ignored. `machine`
 * is the sender's host name. */
void clocks_hear_metaserver(struct metaserver *m, uint32_t node, const char *machine,
                            int64_t wall_ns);
void clocks_hear_target(struct metaserver *m, const struct target *t, int64_t wall_ns);

/* Makes this process follow the median of the clocks. The cluster time jumps only in this call. */
void clocks_tick(struct metaserver *m);
/* True if the clocks of most machines, counting those that are silent, are within CLOCKS_AGREE_NS
 * of the cluster time. Nothing may be deleted for its age unless they are. */
bool clocks_agree(const struct metaserver *m);
/* On a ready leader: for how long they have not agreed in this term; 0 = they do. */
uint64_t clocks_unsure_ms(const struct metaserver *m);
/* True in the first seconds of a term, if too few clocks are heard and the date does not fit the
 * log. Clients must wait then, or their changes might get a wrong date. */
bool clocks_are_awaited(struct metaserver *m);

#endif
