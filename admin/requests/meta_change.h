/* Adds and removes metaservers, by requests to the leader. One thread. */
#ifndef CAIRN_ADMIN_REQUESTS_META_CHANGE_H
#define CAIRN_ADMIN_REQUESTS_META_CHANGE_H

#include <stdint.h>

#include "common/base/err.h"

enum { REMOVE_WAIT_S = 30 };

/* Finds the member at `address`. If there is none, and fewer than count_max members, adds it as a
 * learner with a number above `used`. *ret_node is 0 if it is not a member. Several hosts may call
 * this at once. */
int meta_enlist(const char *cluster, const char *address, unsigned count_max, uint32_t used,
                uint32_t *ret_node, struct err_text *why);

/* These print what happens, return an exit code, and may be run again after any failure. */

/* Who starts and stops the daemon. Only the operator is told to. */
enum meta_keeper { KEPT_BY_OPERATOR, KEPT_BY_COMMAND };

/* Makes each learner a voter, one at a time. */
int meta_promote_all(const char *cluster, unsigned wait_s);

/* Adds a learner, waits until it has caught up, and makes it a voter. */
int meta_add(const char *cluster, uint32_t node, const char *address, unsigned wait_s,
             enum meta_keeper keeper);
/* Removes a member, and waits until the leader no longer lists it. The leader refuses if fewer than
 * `voters_min` would then vote. */
int meta_remove(const char *cluster, uint32_t node, unsigned voters_min, unsigned wait_s,
                enum meta_keeper keeper);

#endif
