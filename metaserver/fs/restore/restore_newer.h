/* Files with chunks that are newer than a backup. For restore.c. */
#ifndef CAIRN_METASERVER_FS_RESTORE_RESTORE_NEWER_H
#define CAIRN_METASERVER_FS_RESTORE_RESTORE_NEWER_H

#include "metaserver/fs/restore/restore.h"
#include "metaserver/fs/state.h"

/* Sorts seen->newer, and uses up those with `is_origin`. Returns how many are left. */
size_t restore_sort_newer(struct fs_view *v, const struct fs_seen *seen);
/* Updates the file of chunks[0] to match its newer chunks, and counts it in `restored`. `chunks` is
 * sorted and not empty. Returns how many of them belong to that file, and uses these up. */
size_t restore_follow_file(struct op *o, struct fs_found *chunks, size_t count,
                           struct fs_restored *restored);
/* restore_packed.c. Gives a chunk that the state names its place, and the state its bundle. */
void restore_follow_member(struct op *o, const struct fs_seen *seen,
                           const struct fs_found_packed *m);

#endif
