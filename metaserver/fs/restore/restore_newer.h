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
/* Gives a file that has newer bytes a new mtime and ctime. The writer is unknown, so set-id bits
 * and capabilities go. The caller must call inode_put. */
void restore_mark_written(struct op *o, struct inode *i);
/* restore_shared.c. Adds to a set the ids of the chunks that were written in place, although a
 * snapshot or a clone of the backup may share them. Call it before restore_sort_newer. */
void restore_find_overwritten(struct op *o, const struct fs_seen *seen, struct map *overwritten);
/* Adds the numbers of the clones and of the snapshots that have such a chunk to these two sets. */
void restore_find_sharers(struct op *o, const struct map *overwritten, struct map *clones,
                          struct map *snapshots);
/* restore_packed.c. Gives a chunk that the state names its place, and the state its bundle. */
void restore_follow_member(struct op *o, const struct fs_seen *seen,
                           const struct fs_found_packed *m);

#endif
