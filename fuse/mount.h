/* One mount: the FUSE session on the client's loop.
 *
 * Everything runs on the loop's thread. Another process sends the invalidations to the kernel
 * (notifier.h): they wait for locks that only the loop's replies release. */
#ifndef CAIRN_FUSE_MOUNT_H
#define CAIRN_FUSE_MOUNT_H

#include "fuse/ops/state.h"
#include "fuse/process/anchor.h"

struct mount_options {
    const char *mount_point;     /* must outlive the mount */
    const char *mount_flags;     /* for libfuse: "nosuid,nodev,..." */
    const char *options_text;    /* for OPTIONS_XATTR; must outlive the mount; or NULL */
    unsigned long flags;         /* the same as MS_ flags, with those that libfuse does not know */
    bool live_inodes;            /* st_ino has no prefix of a snapshot */
    bool shows_subdirectory;     /* programs see only a bind mount of one directory */
    struct ledger *ledger;       /* borrowed */
    const struct anchor *anchor; /* borrowed; or NULL */
    int served;        /* a clone of an existing connection, which the mount takes; 0 = it mounts */
    bool is_patient;   /* it stays in place while its notifier cannot start */
    loop_fn *on_ready; /* the kernel has taken the reply to INIT; may be NULL */
    loop_fn *on_end;   /* once: the kernel let go of the mount */
    loop_fn *on_remount; /* mount->flags have changed; may be NULL */
    void *arg;           /* of these */
};

/* Mounts. The client is borrowed and must
 * outlive the mount. -ERR_IO with the reason. */
int mount_create(struct client *client, const struct mount_options *options,
                 struct mount **ret_mount, struct err_text *why);
/* Handles a request that a predecessor has read and translated. */
void mount_replay(struct mount *m, struct slice request);
/* No more requests are read; on_end runs unless it has run already. Before client_close. */
void mount_stop(struct mount *m);
/* Whether the mount point still leads to this mount: it may have been detached, and another one be
 * there since. Asks no file system, so neither this loop nor another one. Any thread. */
bool mount_is_in_place(const struct mount *m);
/* Call it after on_end, when the client is closed and all requests have their replies. Detaches the
 * mount if it is still in place. */
void mount_destroy(struct mount *m);

#endif
