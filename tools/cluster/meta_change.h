/* Members of the metadata service, added and removed by asking the leader. One thread. */
#ifndef CAIRN_TOOLS_CLUSTER_META_CHANGE_H
#define CAIRN_TOOLS_CLUSTER_META_CHANGE_H

#include <stdint.h>

#include "common/base/err.h"

enum { REMOVE_WAIT_S = 30 };

/* The member at this address; if there is none, and fewer than count_max members, it becomes one
 * without a vote and gets a number above `used`. 0: it is no member. Several may ask at once. */
int meta_enlist(const char *cluster, const char *address, unsigned count_max, uint32_t used,
                uint32_t *ret_node, struct err_text *why);

/* These print what happens, return an exit code, and may be run again after any failure. */

/* A vote for each that has none, one after the other. */
int meta_promote_all(const char *cluster, unsigned wait_s);

/* Learner, wait until it caught up, voter. */
int meta_add(const char *cluster, uint32_t node, const char *address, unsigned wait_s);
int meta_remove(const char *cluster, uint32_t node, unsigned wait_s);

#endif
