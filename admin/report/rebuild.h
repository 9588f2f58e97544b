/* The progress of a rebuild, from one status of the leader. A rebuild runs while shards are
 * degraded and the leader has given up a disk. It is not a job: it has no number, and cannot be
 * paused or cancelled. Pure, except for rebuild_print. */
#ifndef CAIRN_ADMIN_REPORT_REBUILD_H
#define CAIRN_ADMIN_REPORT_REBUILD_H

#include <jansson.h>

#include "admin/requests/targets.h"

struct rebuild_view {
    char disks[TARGETS_TEXT_MAX]; /* those that were given up: "n3 n4.1" */
    const char *state;            /* "running", or "blocked" if no disk can take what is left */
    unsigned percent;             /* of the shards, since the last failure or change of leader */
    uint32_t blocked;             /* copies that no disk can take */
    uint64_t eta_ms;              /* for the other copies; PROGRESS_NO_ETA = unknown */
};

/* True if the leader no longer waits for this disk to return. */
bool rebuild_is_given_up(const struct rec_target_status *t);
/* False if nothing is being rebuilt. */
bool rebuild_find(const struct msg_status_r *s, struct rebuild_view *ret);
/* The line of `cairn status`, if there is a rebuild. */
void rebuild_print(const struct msg_status_r *s);
/* {disks, state, percent, blocked, eta_ms}, or null. The caller owns the result. */
json_t *rebuild_status_json(const struct msg_status_r *s);

#endif
