/* One mount: the FUSE session on the client's loop.
 *
 * Everything runs on the loop's thread. Another process sends the invalidations to the kernel
 * (notifier.h): they wait for locks that only the loop's replies release. */
#ifndef CAIRN_FUSE_MOUNT_H
#define CAIRN_FUSE_MOUNT_H

#ifndef FUSE_USE_VERSION
#define FUSE_USE_VERSION 312
#endif
#include <fuse3/fuse_lowlevel.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "client/api/client.h"
#include "fuse/estale.h"

enum {
    MOUNT_WRITE_MAX = 1 << 20,
    /* Requests are read so far behind the start of a block that the data of a WRITE, behind its 80
     * bytes of headers, begins on a page. */
    MOUNT_READ_AT = 4096 - 80,
    MOUNT_BLOCK_SIZE = 4096 + MOUNT_WRITE_MAX + 4096,
    MOUNT_REQUESTS_PER_WAKE = 32, /* then the loop flushes what they asked for */
};

struct fence;
struct notify;
struct removers;

struct mount {
    struct loop *loop;
    struct client *client;
    struct fuse_session *session;
    const char *mount_point; /* borrowed */
    uint32_t device[2];      /* major and minor; unique while /dev/fuse is open */
    struct notify *notify;
    struct loop_watch watch;
    struct buf *block;      /* requests are read into it; a WRITE takes it over */
    const uint8_t *request; /* the one being handled, and its size */
    size_t request_size;
    struct buf *request_block; /* which contains it */
    bool is_block_taken;       /* it has a reference to that */
    bool is_refusing;          /* it is a WRITE that must fail */
    struct fence *fence;
    struct removers *removers;
    bool init_done, ready, ended;
    bool has_failed;          /* it has ended because it had no notifier */
    unsigned long flags;      /* MS_RDONLY and so on; a remount changes them */
    unsigned sizes_under_way; /* to the kernel: request_tell_size */
    uint32_t *groups;         /* GROUPS_MAX slots: the groups of the last caller examined */
    bool hears_kill_sgid;     /* the kernel says whether an ACL takes the set-gid bit away */
    struct map acls;          /* inodes of which the kernel has cached an ACL */
    struct map calls;         /* requests without a reply: timing.h */
    struct map names;         /* of directories: moved.h */
    struct list drops;        /* struct drop (ops_meta.c): old entries to invalidate */
    unsigned renames;         /* under way */
    uint64_t renamed_ms;      /* when the last one ended */
    struct estale estale;
    struct list directories; /* struct directory: those that are open */
    struct list invals;      /* invalidations that the notifier is working on */
    struct list refusals;    /* of refusal.c */
    struct list files; /* struct open_file: the kernel releases none once the mount has ended */
    loop_fn *on_ready, *on_remount, *on_end;
    void *arg; /* of these */
};

struct mount_options {
    const char *mount_point; /* must outlive the mount */
    const char *mount_flags; /* for libfuse: "nosuid,nodev,..." */
    unsigned long flags;     /* the same as MS_ flags, with those that libfuse does not know */
    bool is_successor;   /* of another mount: it stays in place while its notifier cannot start */
    loop_fn *on_ready;   /* the kernel has taken the reply to INIT; may be NULL */
    loop_fn *on_end;     /* once: the kernel let go of the mount, or it has failed */
    loop_fn *on_remount; /* mount->flags have changed; may be NULL */
    void *arg;           /* of these */
};

/* Mounts. The client is borrowed and must
 * outlive the mount. -ERR_IO with the reason. */
int mount_create(struct client *client, const struct mount_options *options,
                 struct mount **ret_mount, struct err_text *why);
/* No more requests are read; on_end runs unless it has run already. Before client_close. */
void mount_stop(struct mount *m);
/* Whether the mount point still leads to this mount: it may have been detached, and another one be
 * there since. Asks no file system, so neither this loop nor another one. Any thread. */
bool mount_is_in_place(const struct mount *m);
/* Call it after on_end, when the client is closed and all requests have their replies. Detaches the
 * mount if it is still in place. */
void mount_destroy(struct mount *m);

/* For fence.c, never from inside another request. */
/* Carries out a request that lies in `block`. A WRITE may take a reference to that. */
void mount_process(struct mount *m, struct buf *block, const uint8_t *request, size_t size);
/* Fails such a request, because its process has lost a lock. */
void mount_refuse(struct mount *m, struct buf *block, const uint8_t *request, size_t size);

/* ops_*.c */
extern const struct fuse_lowlevel_ops mount_ops;

#endif
