/* What takes the space: the largest entries of the directories that the page has asked for. This is
 * the only work in the cluster that a request causes. One directory is listed at a time, and each
 * at most once a minute. On the loop's thread. It lasts as long as the process. */
#ifndef CAIRN_SERVICES_WEB_USAGE_H
#define CAIRN_SERVICES_WEB_USAGE_H

#include <jansson.h>

#include "common/net/work.h"
#include "admin/report/probe.h"

struct usage;
/* Borrows both. The pool has one thread, which alone uses the probe, and room for one more work. */
struct usage *usage_create(struct work_pool *pool, const struct probe *probe);

/* The last listing of the directory with this inode; 0 is the root. It is {"state": "waiting"}
 * until there is one. Never blocks. The caller owns the result. */
json_t *usage_json(struct usage *u, uint64_t dir);

#endif
