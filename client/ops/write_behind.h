/* Metadata write-behind (docs/internals/coherence.md, "Metadata write-behind"). The mount changes
 * its private inodes in memory and tells the leader later. Only simple cases qualify. Each
 * operation either runs the callback and returns true, or does nothing and returns false. The
 * caller then sends the request to the leader. */
#ifndef CAIRN_CLIENT_OPS_WRITE_BEHIND_H
#define CAIRN_CLIENT_OPS_WRITE_BEHIND_H

#include "client/core/meta_op.h"

/* Returns a number for an inode that the leader creates in `parent`, so that it is private; 0 = the
 * leader chooses. */
uint64_t write_behind_number(struct client *c, uint64_t parent);
/* True if the mount may take inodes now, under behind.from. */
bool write_behind_prepare_dir_deleg(struct client *c);
/* True if write-behind could change the entries of this directory, were it private. */
bool write_behind_suits(struct client *c, const struct client_caller *who, uint64_t dir);
/* True if this client may have changed the inode since the op's request. The cache is then newer
 * than the reply. */
bool write_behind_is_newer(const struct meta_op *op, uint64_t inode);

bool write_behind_create(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done,
                         void *arg);
bool write_behind_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, client_attr_fn *done, void *arg);
bool write_behind_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                          struct slice name, struct slice link_target, client_attr_fn *done,
                          void *arg);
bool write_behind_link(struct client *c, const struct client_caller *who, uint64_t inode,
                       uint64_t parent, struct slice name, client_attr_fn *done, void *arg);
/* A file's name, or that of an empty directory. */
bool write_behind_remove(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, bool is_dir, client_attr_fn *done, void *arg);
bool write_behind_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint64_t new_parent, struct slice new_name,
                         client_attr_fn *done, void *arg);
/* A queue_take_back_fn for a rename over a file: the old file stays, and the new one is removed. */
uint16_t write_behind_take_back_rename(struct client *c, struct bytes *body);
bool write_behind_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                          const struct client_setattr *set, client_attr_fn *done, void *arg);
/* Like client_set_xattr, for an ACL that equals a mode: `cp -a` sets one on each file. True if it
 * is done; the caller then runs the callback. */
bool write_behind_set_acl(struct client *c, const struct client_caller *who, uint64_t inode,
                          struct slice name, struct slice value, uint32_t flags);

/* The same for a small attribute in user.: Samba gives one to each file. */
bool write_behind_set_xattr(struct client *c, const struct client_caller *who, uint64_t inode,
                            struct slice name, struct slice value, uint32_t flags);

/* ---- the session ---- */

/* Call it for each keep-alive reply. Requests inode numbers if none are left. */
void write_behind_heard(struct client *c, bool has_room);
/* The leader recalls the private inodes. The mount sends its queue, and gives them up with the next
 * keep-alive. */
void write_behind_recalled(struct client *c);
/* Returns `private_from` for the keep-alive: smaller numbers are no longer private. */
uint64_t write_behind_say_from(struct client *c);
/* True if another client waits for a new `private_from`. */
bool write_behind_is_awaited(const struct client *c);
/* The session has ended. */
void write_behind_lost(struct client *c);

#endif
