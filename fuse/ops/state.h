/* The state of one mount, which the handlers of requests share. fuse/mount.c creates and owns it.
 * On the loop. */
#ifndef CAIRN_FUSE_OPS_STATE_H
#define CAIRN_FUSE_OPS_STATE_H

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "client/api/client.h"
#include "fuse/kernel/bulk_replies.h"
#include "fuse/kernel/estale.h"
#include "fuse/kernel/protocol.h"
#include "fuse/kernel/replies.h"
#include "fuse/ops/kept.h"

struct lock_filter;
struct handover;
struct invalidations;
struct namer;
struct removers;
struct side_replies;
struct trace;

struct mount {
    struct loop *loop;
    struct client *client;
    struct ledger *ledger; /* borrowed */
    struct fuse_session *session;
    const char *mount_point; /* borrowed */
    uint32_t device[2];      /* major and minor; unique while /dev/fuse is open */
    struct invalidations *invalidations;
    struct side_replies *side_replies;
    struct bulk_replies bulk_replies;
    struct kernel_traits kernel;
    struct barriers barriers; /* write_backs.c */
    struct loop_timer barrier_timer;
    unsigned mappable_count; /* of open files that can be mapped for writing */
    unsigned slots;          /* for background requests, as the connection had them at the start */
    unsigned slot_waits;     /* direct calls that wait for an invalidation or a barrier */
    bool lacks_slots;        /* one of them has had to give up its slot, and most still wait */
    struct loop_watch watch;
    struct buf *block;      /* requests are read into it; a WRITE takes it over */
    const uint8_t *request; /* the one being handled, and its size */
    size_t request_size;
    struct buf *request_block; /* which contains it */
    bool is_block_taken;       /* it has a reference to that */
    bool is_refusing;          /* it is a WRITE that must fail */
    struct lock_filter *lock_filter;
    struct removers *removers;
    struct namer *namer;
    struct {
        pid_t thread;
        uint64_t until_ms;
        bool is_nfs_server;
    } last_root; /* a cache for request_mark_nfs_user */
    bool ready, ended;
    bool has_mounted;             /* and not taken over the connection of a predecessor */
    unsigned long flags;          /* MS_RDONLY and so on; a remount changes them */
    const char *options_text;     /* borrowed */
    bool live_inodes;             /* st_ino has no prefix of a snapshot */
    bool shows_subdirectory;      /* programs see only a bind mount of one directory */
    unsigned sizes_under_way;     /* to the kernel: request_tell_size */
    struct list held_reads;       /* held_reads.c */
    struct list appends;          /* struct request: request_hide_append */
    uint32_t *groups;             /* GROUPS_MAX slots: the groups of the last caller examined */
    struct map handles;           /* the kernel's number -> struct open_file or struct directory */
    struct map calls;             /* requests without a reply: timing.h */
    struct map claimed;           /* fuse_req_t -> its entry of `calls`: respond.h */
    struct timed_call *unclaimed; /* of the request that libfuse is about to pass to a handler */
    struct trace *trace;          /* NULL unless `cairn trace` runs */
    struct map names;             /* of directories: moved.h */
    unsigned renames;             /* under way */
    uint64_t renamed_ms;          /* when the last one ended */
    uint64_t looked_up_in;        /* the directory of the last lookup, until it is read again */
    struct estale estale;
    struct replies replies;
    struct list directories; /* struct directory: those that are open */
    struct list files; /* struct open_file: the kernel releases none once the mount has ended */
    loop_fn *on_ready, *on_remount, *on_end;
    void *arg;            /* of these */
    uint32_t survived_as; /* after a crash: options_digest; else 0 */
    pid_t dying;          /* the last thread that got an early reply because it was killed */
    pid_t watched;        /* a process; 0 once it has sent a request */
    /* Takes a REPLACE_IOCTL, and replies to it; or NULL. */
    void (*on_replace)(struct handover *handover, fuse_req_t req);
    struct handover *handover;
};

#endif
