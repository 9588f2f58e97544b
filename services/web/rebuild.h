/* The progress of the rebuild after a disk has failed. The leader counts only shards, so this
 * adds up the bytes and their rate, from the first look that saw the rebuild. One thread. */
#ifndef CAIRN_SERVICES_WEB_REBUILD_H
#define CAIRN_SERVICES_WEB_REBUILD_H

#include "admin/report/progress.h"
#include "services/web/look.h"

/* Zeroed by the owner. */
struct rebuild {
    uint32_t shards_most; /* that were degraded at once; 0 = nothing is being rebuilt */
    struct progress progress;
};

/* `before` may be NULL. */
void rebuild_see(struct rebuild *r, const struct look *now, const struct look *before);
/* JSON's null if nothing is being rebuilt. The caller owns the result. */
json_t *rebuild_json(const struct rebuild *r, const struct look *now);

#endif
