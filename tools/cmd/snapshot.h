/* What snapshot.c shares with snapshot_restore.c. The functions die after an error, unless they
 * return an exit code (tools/cli/scratch.h). */
#ifndef CAIRN_TOOLS_CMD_SNAPSHOT_H
#define CAIRN_TOOLS_CMD_SNAPSHOT_H

#include "admin/requests/path.h"

/* What a snapshot command works on: the path in its first word, and that path's cluster. */
struct subject {
    char cluster[CLUSTER_TEXT_MAX];
    char path[PATH_MAX];       /* without "." and needless slashes; "" = none was given */
    const struct place *place; /* of that path, as it was named; or NULL */
    struct blocking_client *admin;
};

/* Parses the path, and connects as an admin. The result is scratch memory. */
const struct subject *subject_open(const struct arguments *a);
/* Fetches the list of all snapshots of the cluster into scratch memory. */
struct msg_snapshot_list_r subject_fetch_snapshots(const struct subject *s);
/* Takes a snapshot, and waits until it is on the disks. Prints why that has failed, and returns an
 * exit code. After EXIT_PARTIAL the snapshot exists, but a power cut may still remove it. */
int subject_take_snapshot(const struct subject *s, const struct msg_snapshot_create *m,
                          struct msg_paused_r *ret);

#endif
