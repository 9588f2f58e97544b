/* Faults at each call that a metaserver makes in its data directory (R17, R19 to R21).
 *
 * A *point* is one call with one harm: a kill before it, a kill in the middle of a long write, or
 * an error. At each chosen point the process forks. The child suffers the harm, and plays the drill
 * to its end. The parent goes on as if nothing had happened, so CUT= replays a child exactly.
 *
 * After a kill the site restarts the daemon, and every second time that start is killed, too. An
 * error is drawn by lot, and hits one call, or all calls of that kind for some seconds. The daemon
 * may then go on, or exit with a message that names its directory. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_POINTS_H
#define CAIRN_TESTS_SIM_CLUSTER_POINTS_H

#include "tests/sim/cluster/site.h"
#include "tests/sim/cluster/story.h"

/* The story says which points are chosen. Without a stride that is a sample. */
void points_init(struct story *story);
/* The calls of this server's metaserver are points from now on, also those of a recovery. */
void points_begin(struct machine *server);
/* No further harm begins. Fails the seed if no point was chosen. */
void points_end(void);

/* True in a child. */
bool points_have_struck(void);
/* True until an error is over, and the daemon's reaction to it has been judged. */
bool points_error_lasts(void);

#endif
