/* A barrier waits until the kernel holds no more write-backs of a file (L66).
 *
 * Before Linux 6.16, the kernel copies a dirty mapped page, calls the page clean, and sends the
 * copy later. Neither an invalidation nor munmap waits for such a copy. It can be in four places:
 *
 *   1. At the mount, without a reply. The barrier waits for the reply.
 *   2. In the device. That is a FIFO, so the barrier sends a *marker* through it.
 *   3. In the kernel's queue for background requests, while all their *slots* are taken. A request
 *      that had a slot when the marker entered the device was at the mount, or ahead of the marker.
 *      So if these are fewer than the slots, that queue was empty. Otherwise it tries again. A deep
 *      queue of reads or writes gives another proof: the kernel admits such a request only while
 *      that queue is empty. Of BARRIER_STREAK that one thread has in flight behind the marker, one
 *      may be synchronous, and two may have been admitted before. So the last one proves it.
 *   4. At the inode, while a thread blocks its write-backs. A truncate does that until its reply.
 *      fsync and close do it until the earlier write-backs have their replies. The thread releases
 *      the copies when it next runs, and no request shows that. So the barrier lasts a while longer
 *      than such a reply. The client refuses a copy that comes even later (deleg_is_late).
 *
 * Reads that wait for another host may have all slots, while that host's barrier waits for reads of
 * this file (L72). After BARRIER_DEADLOCK_MS a return goes on without a proof, and the client again
 * refuses a late copy. Otherwise both hosts would lose their sessions, with all unsent data.
 *
 * Only a file that is open for reading and writing can be mapped for writing. Each copy keeps its
 * handle open, so other files need no barrier.
 *
 * Pure: the time is an argument, and sim-deleg runs this file. One thread. */
#ifndef CAIRN_FUSE_KERNEL_BARRIER_H
#define CAIRN_FUSE_KERNEL_BARRIER_H

#include <stdint.h>

#include "common/base/list.h"
#include "common/base/map.h"

enum {
    BARRIER_STEP_MS = 2,      /* between two calls of barriers_step */
    BARRIER_RELEASE_MS = 100, /* enough for a busy machine, as DELEG_TRUNCATE_MS is */
    /* The same after an invalidation's own write-back, if that was answered at once. It is part of
     * each return of a changed mapping, and a thread has had almost no time to block behind it. */
    BARRIER_RELEASE_SOON_MS = 10,
    BARRIER_AGAIN_MS = 10,    /* between two markers, while all slots are taken */
    BARRIER_RESEND_MS = 1000, /* the kernel drops a marker if it has no memory for it */
    BARRIER_STREAK = 4,
    BARRIER_THREADS = 64,        /* whose streaks are counted; a collision begins a new one */
    BARRIER_STALL_MS = 1000,     /* of taken slots; after that, waiting alone may never end */
    BARRIER_DEADLOCK_MS = 15000, /* the same: half of what the leader waits for a return */
};

enum barrier_kind {
    BARRIER_OTHER,
    BARRIER_BACKGROUND, /* may have a slot: any other READ or WRITE, RELEASE and RELEASEDIR */
    BARRIER_WRITE_BACK,
    BARRIER_TRUNCATE,
    BARRIER_FSYNC,
};

struct barrier_request {
    enum barrier_kind kind;
    uint64_t inode, unique; /* the kernel's numbers */
    uint32_t thread;        /* of a READ or WRITE; else 0 */
};

enum barrier_duty {
    BARRIER_MARK,         /* have the kernel queue this marker, and pass it to barriers_on_marker */
    BARRIER_RUN_TRUNCATE, /* run the file's waiting truncate, and no other call */
    BARRIER_RUN_CALLS,    /* run all its waiting calls, because they may have the slots */
    BARRIER_RECALL,       /* return this other file's delegation, which stops its writers */
    BARRIER_DONE,         /* the barrier of barriers_begin has ended */
};

/* It may call any function of this file, except barriers_step and barriers_release. For
 * BARRIER_RECALL it must call none. `marker` is 0 for all duties but BARRIER_MARK. */
typedef void barrier_duty_fn(void *arg, enum barrier_duty duty, uint64_t inode, uint64_t marker);
typedef void barrier_done_fn(void *arg);

struct barriers {
    struct map files; /* inode -> struct barrier_file, while it is open for reading and writing */
    struct list running;  /* struct barrier: one for each file, and one for each waiting request */
    uint64_t read_count;  /* of requests that may have a slot, */
    uint64_t reply_count; /* and of their replies */
    struct barrier_streak {
        uint32_t thread, length;
        uint64_t unique, read_count; /* of its first request, and before that */
    } streaks[BARRIER_THREADS];
    uint64_t admitted_count; /* read_count before the latest complete streak */
    uint64_t last_marker;
    uint64_t first_ms; /* no barrier ends earlier: a predecessor's replies are not known */
    barrier_duty_fn *act;
    void *arg;
};

/* `now_ms` must be from a clock that a predecessor has used, too: its markers may still arrive. */
void barriers_init(struct barriers *d, barrier_duty_fn *act, void *arg, uint64_t now_ms);
/* Runs the callbacks of barriers_await. */
void barriers_release(struct barriers *d);

/* A handle for reading and writing was opened, or released. */
void barriers_on_open(struct barriers *d, uint64_t inode);
void barriers_on_release(struct barriers *d, uint64_t inode);
/* Each request as it is read from the device, and then its reply. */
void barriers_on_request(struct barriers *d, const struct barrier_request *request,
                         uint64_t now_ms);
void barriers_on_reply(struct barriers *d, const struct barrier_request *request, uint64_t now_ms);
/* Call it if the kernel may get the reply before barriers_on_reply is called. */
void barriers_before_reply(struct barriers *d, const struct barrier_request *request);
/* The invalidation of a return begins or ends. It writes dirty pages back, and waits for those. */
void barriers_on_invalidation(struct barriers *d, uint64_t inode, bool is_running);
/* The marker was read from the device. `slots` is the connection's max_background. */
void barriers_on_marker(struct barriers *d, uint64_t inode, uint64_t marker, unsigned slots,
                        uint64_t now_ms);

/* Begins the barrier for the return of a delegation, in place of an earlier one. The file must have
 * no page that a program can change. False: it needs no barrier, and BARRIER_DONE will not come. */
bool barriers_begin(struct barriers *d, uint64_t inode, uint64_t now_ms);
/* True if the file is open for reading and writing. Inode 0 stands for any file. */
bool barriers_have_file(const struct barriers *d, uint64_t inode);
/* Calls `done`, perhaps at once, when the write-backs that the kernel holds now have their replies.
 * It does not wait for later ones. Inode 0 stands for all files. */
void barriers_await(struct barriers *d, uint64_t inode, barrier_done_fn *done, void *arg);

/* True while barriers_step must be called, every BARRIER_STEP_MS. */
bool barriers_are_running(const struct barriers *d);
void barriers_step(struct barriers *d, uint64_t now_ms);

#endif
