/* The files of a cluster, by their inode numbers. The cluster's side of a copy (side.h) is built on
 * this; the mirror and its simulator use it directly, because they know no paths. The rules of
 * side.h apply, and each function does what the member of struct side_ops with its name does. */
#ifndef CAIRN_TRANSFER_INODES_H
#define CAIRN_TRANSFER_INODES_H

#include "transfer/side.h"

/* ---- cluster.c ---- */

/* The attributes of any inode. -ERR_NO_ENTRY if it is gone. */
int inodes_stat(struct side *side, uint64_t inode, struct entry *ret_entry);
int inodes_look(struct side *side, uint64_t dir, const char *name, struct entry *ret_entry);
int inodes_list(struct side *side, uint64_t dir, struct names *ret_names);
int inodes_make(struct side *side, uint64_t dir, const char *name, const struct entry *like,
                struct slice text, struct entry *ret_made);
int inodes_link(struct side *side, uint64_t dir, const char *name, uint64_t inode);
/* `flags`: enum rename_flags. */
int inodes_rename(struct side *side, uint64_t dir, const char *name, uint64_t new_dir,
                  const char *new_name, uint32_t flags);
int inodes_remove(struct side *side, uint64_t dir, const char *name, bool is_dir);
int inodes_read_link(struct side *side, uint64_t inode, struct bytes *text);
/* `entry` is the inode's, before and after. */
int inodes_set(struct side *side, uint64_t inode, struct entry *entry, const struct entry *as,
               unsigned what);
int inodes_xattrs(struct side *side, uint64_t inode, struct xattrs *ret_xattrs);
int inodes_set_xattr(struct side *side, uint64_t inode, const char *name, struct slice value);

/* ---- cluster_file.c. The attributes of an open file are in its field `opened` ---- */

int inodes_open(struct side *side, uint64_t inode, struct side_file **ret_file);
int inodes_edit(struct side *side, uint64_t inode, struct side_file **ret_file);
int inodes_create(struct side *side, uint64_t dir, const char *name, uint8_t layout,
                  struct side_file **ret_file);
/* `layout`: of the file that it replaces; 0 = none. */
int inodes_put(struct side *side, uint64_t dir, const char *name, uint8_t layout,
               const struct entry *like, struct buf *data, struct entry *ret_made);
int inodes_room(struct side *side, uint64_t dir, struct side_room *ret_room);
/* Lets the empty file `to` share as many chunks of `from` as the cluster allows; to->end says how
 * far. Both are of one side. */
void inodes_clone(struct side_file *from, struct side_file *to);

#endif
