/* `cairn snapshot ls FILE`: the versions of a file, as any user finds them through SNAP_DIR. One
 * thread. */
#ifndef CAIRN_TOOLS_SNAPSHOT_VERSIONS_H
#define CAIRN_TOOLS_SNAPSHOT_VERSIONS_H

#include "admin/requests/connect.h"

/* With `files` NULL the path is one of this machine, in these two. */
/* True for a directory that has snapshots or a schedule itself. */
bool versions_has_own(struct blocking_client *files, const char *path);
/* Prints each version once, the newest first. The file need not exist any more. With an error it
 * has printed nothing. -ERR_NO_ENTRY: there is no version. */
int versions_print(struct blocking_client *files, const char *path, bool is_json);

#endif
