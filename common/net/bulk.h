/* Bulk jobs: a loop's workers encrypt, copy and checksum large buffers, and the loop keeps all
 * state (docs/internals/data-path.md, "More than one core").
 *
 * A job never blocks, and takes about a millisecond at most. So unlike other work (work.h), the
 * loop may wait for a job: that costs it about as much as doing the job itself. The pool is not
 * shared with other work, so a disk that hangs cannot stop the network. Its threads start with the
 * first job, which comes after a daemon has forked, and end in loop_destroy.
 *
 * All functions are for the loop's thread. */
#ifndef CAIRN_NET_BULK_H
#define CAIRN_NET_BULK_H

#include <stdint.h>

#include "common/net/loop.h"

enum bulk_kind {
    BULK_CIPHER, /* moves the bytes of an encrypted connection */
    BULK_SOCKET, /* of a connection in clear */
    BULK_CRC,    /* these run, and are done, in the order of their start */
    BULK_REPLY,  /* copies bytes to the kernel */
    BULK_KINDS
};

struct bulk_ticket;

/* Embedded in the caller's struct, which stays where it is until `done` is called, or until
 * bulk_cancel has returned. The caller sets the first three fields. */
struct bulk_job {
    enum bulk_kind kind;
    void (*run)(struct bulk_job *job);  /* on any thread: touches only its own job */
    void (*done)(struct bulk_job *job); /* on the loop; may free the job, or start it again */
    struct bulk_ticket *ticket;         /* NULL unless it is under way */
};

/* True if a job for so many bytes saves more than its hand-off costs, and the workers keep up.
 * It starts the first worker, and is false if that fails. The caller then does the work itself. */
bool bulk_is_worth(struct loop *loop, enum bulk_kind kind, uint64_t bytes);
/* Call it directly after bulk_is_worth has agreed, or to stay behind a job that is under way.
 * `done` never runs from inside. */
void bulk_start(struct loop *loop, struct bulk_job *job);
/* When it returns, `run` has ended or will never begin, and `done` will not come. Harmless if the
 * job is not under way. */
void bulk_cancel(struct bulk_job *job);
/* When it returns, all jobs of this kind have run. Their `done` comes later, as usual. */
void bulk_await(struct loop *loop, enum bulk_kind kind);
/* The same for all kinds: before an exec, or a fork whose child executes no other program. */
void bulk_await_all(struct loop *loop);

#endif
