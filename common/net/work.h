/* Worker pool: slow work is run on a worker and done on the loop.
 *
 * Module state belongs to the loop thread; a worker sees only its struct work and what hangs on it.
 * A hand-off costs a futex wake (4 to 20 us), so only fsync, uncached disk reads, name look-ups and
 * the like come here. */
#ifndef CAIRN_NET_WORK_H
#define CAIRN_NET_WORK_H

#include <signal.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/list.h"
#include "common/net/loop.h"

/* Embedded in the caller's struct, which stays where it is until `done` is called; `done` may free
 * or submit it again. The caller sets run and done (both required). */
struct work {
    void (*run)(struct work *work);  /* on a worker: may block, touches only its own work */
    void (*done)(struct work *work); /* on the loop: may touch module state */
    int status;                      /* run's result for done, 0 or a negated err */
    struct list node;                /* the pool's */
    uint32_t strand;                 /* the pool's */
};

/* Blocks signals, which the loop handles. Call it before starting a thread, which inherits the
 * mask, and then restore `ret_before`. Faults such as SIGSEGV stay unblocked; else they would
 * bypass their handlers. */
void work_block_signals(sigset_t *ret_before);

struct work_pool;

/* The threads are started as they are needed, and then stay: a process may have many pools, one for
 * each disk, most of them at rest. queue_limit counts what is submitted and not yet done. Owner
 * thread of the loop, as all functions here. Aborts when not even one thread can be started. */
struct work_pool *work_pool_create(struct loop *loop, unsigned thread_count, unsigned queue_limit);
/* The same for background work: its threads have a lower priority (nice 10). */
struct work_pool *work_pool_create_behind(struct loop *loop, unsigned thread_count,
                                          unsigned queue_limit);
/* As work_pool_create, but NULL if no thread can be started. For a pool that is created on demand,
 * when the process may have reached its limit of threads (B27). */
struct work_pool *work_pool_try_create(struct loop *loop, unsigned thread_count,
                                       unsigned queue_limit);
/* Blocks until everything submitted has run on the workers, and calls its done here. The pool keeps
 * its threads, which a process at its limit could not start again (B27). No `done` may submit to
 * the pool meanwhile, and none of them may be the caller. */
void work_pool_drain(struct work_pool *pool);
/* The same, and then ends the threads and frees the pool. */
void work_pool_destroy(struct work_pool *pool);

/* 0, or -ERR_LIMIT when queue_limit works are under way: then the work is untouched, and the caller
 * refuses its request or stops reading further requests. */
int work_submit(struct work_pool *pool, struct work *work);
/* The same, but works with the same key are run one after another in the order of submission, and
 * their done calls come in that order. Keys are hashed to 1,024 strands: two keys on one
 * strand get more order than they asked for, never less. A work must not wait for another one. */
int work_submit_ordered(struct work_pool *pool, uint64_t strand_key, struct work *work);
/* Submitted and not yet done. */
unsigned work_pool_pending(const struct work_pool *pool);
/* How long work has been pending without any completing; 0 = none is pending. A long queue that
 * moves is not silent. */
uint64_t work_pool_silent_ms(const struct work_pool *pool);

#endif
