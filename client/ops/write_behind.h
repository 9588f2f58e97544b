/* What this mount made, and nobody else has asked for since: it is changed here first, and the
 * leader is told behind (docs/internals/coherence.md, "Metadata write-behind"). Only the plain
 * cases: each of these functions answers the caller and returns true, or does nothing. Then the
 * leader is asked, as for everything else. */
#ifndef CAIRN_CLIENT_OPS_WRITE_BEHIND_H
#define CAIRN_CLIENT_OPS_WRITE_BEHIND_H

#include "client/core/meta_op.h"

/* For an inode that the leader makes in `parent`, so that it is our own; 0 = it chooses one. */
uint64_t write_behind_number(struct client *c, uint64_t parent);
/* An answer tells of this inode, and something of it may have been changed here since: what we know
 * is right. */
bool write_behind_is_newer(const struct meta_op *op, uint64_t inode);

bool write_behind_create(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done,
                         void *arg);
bool write_behind_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, client_attr_fn *done, void *arg);
bool write_behind_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                          struct slice name, struct slice link_target, client_attr_fn *done,
                          void *arg);
/* A file's name, or that of an empty directory. */
bool write_behind_remove(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, bool is_dir, client_attr_fn *done, void *arg);
bool write_behind_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                         struct slice name, uint64_t new_parent, struct slice new_name,
                         client_attr_fn *done, void *arg);
bool write_behind_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                          const struct client_setattr *set, client_attr_fn *done, void *arg);
/* As client_set_xattr, for an ACL that says no more than a mode: `cp -a` sets one on each file.
 * True: it is done, and the caller answers. */
bool write_behind_set_acl(struct client *c, const struct client_caller *who, uint64_t inode,
                          struct slice name, struct slice value, uint32_t flags);

/* ---- the session ---- */

/* The leader has answered a keep-alive: numbers are asked for when there are none. */
void write_behind_heard(struct client *c, bool has_room);
/* Somebody else wants to see what is ours: it is told, and given up with the next keep-alive. */
void write_behind_recalled(struct client *c);
/* For the keep-alive: smaller numbers are not our own any more. */
uint64_t write_behind_say_from(struct client *c);
/* Somebody waits to hear that. */
bool write_behind_is_awaited(const struct client *c);
/* The session has ended. */
void write_behind_lost(struct client *c);

#endif
