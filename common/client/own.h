/* What this mount made, and nobody else has asked for since: it is changed here first, and the
 * leader is told behind (docs/internals/coherence.md, "What is answered first"). Only the plain
 * cases: each of these functions answers the caller and returns true, or does nothing. Then the
 * leader is asked, as for everything else. */
#ifndef CAIRN_CLIENT_OWN_H
#define CAIRN_CLIENT_OWN_H

#include "common/client/meta_op.h"

/* It may be changed here first. */
bool own_has(const struct client *c, uint64_t inode);
/* For an inode that the leader makes in `parent`, so that it is our own; 0 = it chooses one. */
uint64_t own_number(struct client *c, uint64_t parent);
/* An answer tells of this inode, and something of it may have been changed here since: what we know
 * is right. */
bool own_is_newer(const struct meta_op *op, uint64_t inode);

bool own_create(struct client *c, const struct client_caller *who, uint64_t parent,
                struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done, void *arg);
bool own_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
               struct slice name, uint32_t mode, client_attr_fn *done, void *arg);
bool own_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                 struct slice name, struct slice link_target, client_attr_fn *done, void *arg);
/* A file's name, or that of an empty directory. */
bool own_remove(struct client *c, const struct client_caller *who, uint64_t parent,
                struct slice name, bool is_dir, client_attr_fn *done, void *arg);
bool own_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                struct slice name, uint64_t new_parent, struct slice new_name, client_attr_fn *done,
                void *arg);
bool own_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                 const struct client_setattr *set, client_attr_fn *done, void *arg);
/* As client_set_xattr, for an ACL that says no more than a mode: `cp -a` sets one on each file.
 * True: it is done, and the caller answers. */
bool own_set_acl(struct client *c, const struct client_caller *who, uint64_t inode,
                 struct slice name, struct slice value, uint32_t flags);
/* close: what was written goes out behind it. Nobody waits. */
bool own_close(struct client_handle *h);

/* ---- the session ---- */

/* The leader has answered a keep-alive: numbers are asked for when there are none. */
void own_heard(struct client *c, bool has_room);
/* Somebody else wants to see what is ours: it is told, and given up with the next keep-alive. */
void own_recalled(struct client *c);
/* For the keep-alive: smaller numbers are not our own any more. */
uint64_t own_say_from(struct client *c);
/* Somebody waits to hear that. */
bool own_is_awaited(const struct client *c);
/* The session has ended. */
void own_lost(struct client *c);

#endif
