/* What snapshot.c shares with snapshot_restore.c. Each function prints its errors, and returns an
 * exit code. */
#ifndef CAIRN_TOOLS_CMD_SNAPSHOT_H
#define CAIRN_TOOLS_CMD_SNAPSHOT_H

#include "admin/requests/path.h"

/* One run of a command. */
struct order {
    const struct arguments *a;
    char cluster[CLUSTER_TEXT_MAX];
    char path[PATH_MAX]; /* without "." and needless slashes; "" = none was given */
    struct blocking_client *admin;
    struct bytes reply; /* the last one */
    struct err_text why;
};
typedef int order_fn(struct order *o); /* returns an exit code */

/* Parses the path, connects as an admin, and calls `then`. */
int order_run(const struct arguments *a, order_fn *then);
/* Prints o->why. */
int order_fail(const struct order *o, int status);
/* Takes a snapshot, and waits until it is on the disks. */
int order_take(struct order *o, const struct msg_snapshot_create *m, struct msg_paused_r *ret);

#endif
