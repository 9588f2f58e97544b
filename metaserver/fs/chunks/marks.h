/* Marks (docs/internals/time.md). A *mark* says that a session may have synced writes to a file
 * that are newer than its mtime. To *stamp* a file is to set its mtime and ctime to the present. */
#ifndef CAIRN_METASERVER_FS_CHUNKS_MARKS_H
#define CAIRN_METASERVER_FS_CHUNKS_MARKS_H

#include "metaserver/fs/fs.h"

/* Of one session (P8). One log entry stamps them all, in about a millisecond. */
enum { MARKS_MAX = 256 };

struct op;

/* Gives the caller's session a mark on the file. False if it has MARKS_MAX others. */
bool mark_put(struct op *o, const struct wire_caller *caller, uint64_t inode);

/* Finds the first session above `after` that has ended, and still has a mark. -ERR_NO_ENTRY if
 * there is none. */
int fs_next_ended_marker(struct fs_view *v, uint64_t after, uint64_t *ret_session);
/* Lists the files that the session has marked, and returns their number. */
unsigned fs_marked_files(struct fs_view *v, uint64_t session, struct rec_inode_ref ret[MARKS_MAX]);

#endif
