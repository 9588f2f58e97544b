/* A directory delegation makes a directory that exists, and the files in it, private again
 * (docs/internals/coherence.md, "Directory delegations"). A directory delegation costs about as
 * much as one change that waits for the leader. This module decides when it pays. On the client's
 * loop. */
#ifndef CAIRN_CLIENT_OPS_DIR_DELEG_H
#define CAIRN_CLIENT_OPS_DIR_DELEG_H

#include "client/core/state.h"

/* The arguments of a call that write-behind has declined. */
struct change {
    uint16_t code; /* of the message that it would send */
    uint64_t parent;
    struct slice name;
    uint64_t new_parent;
    struct slice new_name; /* or the target of a symbolic link */
    uint32_t mode, flags;
    bool if_synced;
    uint64_t inode; /* of a setattr */
    struct client_setattr set;
    client_attr_fn *done;
    client_open_fn *opened; /* of a create, in place of `done` */
    void *arg;
};

/* True: a directory delegation may let write-behind do the change. This module then keeps a copy,
 * and makes the call again when the request for it has ended, or after a second. False: send the
 * change to the leader. */
bool dir_deleg_first(struct client *c, const struct client_caller *who,
                     const struct change *change);

void dir_delegs_init(struct client *c);
void dir_delegs_release(struct client *c); /* after all calls to the leader have ended */

#endif
