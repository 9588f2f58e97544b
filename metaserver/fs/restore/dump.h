/* The namespace as records, for dumps: names, extended attributes, chunks, links, inodes, in
 * this order and within each by key. Not in it: sessions and what only they hold (orphans), the
 * trash unless it is asked for, deleted chunks, the shard table, and the versions of inodes, which
 * are indexes of this cluster's log. */
#ifndef CAIRN_METASERVER_FS_RESTORE_DUMP_H
#define CAIRN_METASERVER_FS_RESTORE_DUMP_H

#include "metaserver/fs/fs.h"

/* Lists of records, encoded one behind the other. */
struct fs_dump_rows {
    /* Set by the caller: also dump the names in the trash, after the links, and their inodes; and
     * first of all the slots that snapshots have saved. */
    bool with_trash;
    struct fs_view *view; /* private: only set while fs_dump_next runs */
    struct bytes names, xattrs, chunks, links, inodes;
    uint32_t name_count, xattr_count, chunk_count, link_count, inode_count;
};
void fs_dump_rows_clear(struct fs_dump_rows *rows);
void fs_dump_rows_release(struct fs_dump_rows *rows);

struct fs_dump_head {
    struct uuid cluster;
    uint64_t index, term, inode_next;
    uint8_t copies;
};
/* -ERR_NO_ENTRY: nothing was applied yet. */
int fs_dump_get_head(struct fs_view *view, struct fs_dump_head *ret);
/* The same from the row of TABLE_COUNTERS. */
int fs_dump_read_head(struct slice value, struct fs_dump_head *ret);

/* Appends a row of the store: 1 = done, 0 = not part of a dump (another table, an orphaned inode),
 * -ERR_CORRUPT. Chunks and links of orphans are the caller's business. */
int fs_dump_add_row(struct slice key, struct slice value, struct fs_dump_rows *rows);
/* The inode that the row belongs to, when it is one of attributes, a chunk, a link or an inode;
 * otherwise 0. */
uint64_t fs_dump_owner(struct slice key);
/* Of the row of a cutoff (leftover.h): the index from which the chunks of *ret_inode are dropped.
 * The caller leaves them out. 0 for other rows. */
uint32_t fs_dump_cutoff(struct slice key, struct slice value, uint64_t *ret_inode);
uint32_t fs_dump_chunk_index(struct slice key); /* 0: the row is no chunk */

/* The rows behind the key `after` (at first of size 0), at most some megabytes, and perhaps none.
 * *ret_last is the `after` of the next piece. 0 or a negated err. */
int fs_dump_next(struct fs_view *view, struct slice after, struct fs_dump_rows *rows,
                 struct bytes *ret_last, bool *ret_end);

#endif
