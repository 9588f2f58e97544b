/* The coroutines of a target. Each background job is one function, which waits for a peer, a worker
 * or a timer by calling a co_ function. The loop serves others meanwhile. Everything here runs on
 * the target's loop, except the functions that co_work is given.
 *
 * Three rules keep this safe:
 *   - Any state of the target may change during a wait. In particular, a pointer into the shard
 *     table is invalid afterwards: look the shard up again. Under AddressSanitizer each update
 *     moves the table (table.c), so that a test finds such a pointer.
 *   - No coroutine is killed. After co_cancel, and while the target closes, each wait fails. So the
 *     function runs to its end, and cleans up there. A wait for a worker or a call that is under
 *     way is never cut short, because these use the coroutine's stack.
 *   - Each coroutine costs a stack, so each kind of job limits its number. Jobs that cannot be
 *     refused wait in a struct co_queue, where they have no stack yet.
 *
 * A coroutine never runs inside a step of the chain core, so it may always send the core events. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_CO_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_CO_H

#include "chunkserver/target/serve/serve.h"

enum {
    /* Adoptions and repairs for the core. Background resyncs cause up to 64 at a time
     * (chain_driver.c), and those for clients should not wait behind them. */
    CO_CORE_JOBS_MAX = 128,
    CO_CHECKS_MAX = 32,      /* checks of a chunk for a tool, and hashes for a peer */
    CO_COMPARISONS_MAX = 16, /* for resyncs */
    CO_LATE_ACKS_MAX = 16,   /* as many as there are workers to measure the space */
};

struct co;
typedef void co_fn(struct co *co, void *arg);

struct co {
    struct disk_target *dt;
    /* The reply to the last call, without its texts. It stays valid until the next call. To keep
     * the payload for longer, take the pointer and set it to NULL. */
    struct rpc_reply reply;
    /* While a job sets this, it does not notice a cancel. It still notices the target's closing. */
    bool defers_cancel;
    /* The rest belongs to co.c. */
    struct list node;       /* coroutines.running, or queue->waiting */
    struct co_queue *queue; /* may be NULL */
    struct task *task;      /* NULL until it begins */
    co_fn *fn;
    void *arg;
    int cancel_status;
    bool is_answered;
    struct bytes body; /* of `reply` */
};

/* ---- life ---- */

void cos_create(struct disk_target *dt);
void cos_trim(struct disk_target *dt);  /* frees spare stacks */
void cos_close(struct disk_target *dt); /* wakes all, after dt->closing was set */
/* Runs all coroutines to their end. Call it after cos_close, when no call or work is under way. */
void cos_destroy(struct disk_target *dt);
void cos_assert(const struct disk_target *dt); /* part of disk_target_assert */

/* Begins fn(co, arg) at the end of this iteration of the loop. `fn` always runs, also if it is
 * cancelled first. The result is valid until `fn` returns. */
struct co *co_start(struct disk_target *dt, co_fn *fn, void *arg);
/* The same, but only when the queue has a free place. First come, first served. */
void co_start_queued(struct disk_target *dt, struct co_queue *queue, co_fn *fn, void *arg);
/* The coroutine's waits fail with the error `status` from now on. The first cancel counts. */
void co_cancel(struct co *co, int status);
/* -ERR_CLOSED while the target closes; else the status of a cancel; else 0. */
int co_status(const struct co *co);
/* co_status if that is an error; else `status`. */
int co_result(const struct co *co, int status);

/* ---- waits. Only `co` itself may call them. Each returns co_result of what it has waited for. It
 * starts nothing if co_status is an error already. ---- */

int co_sleep_ms(struct co *co, uint64_t ms);
/* Waits until the bucket allows a piece, and charges `bytes`. A NULL bucket is no limit. */
int co_throttle(struct co *co, struct bucket *bucket, uint32_t bytes);

/* Runs fn(arg) on a worker of `pool`. If it returns -ERR_TARGET_FAILED, the target ends. */
int co_work(struct co *co, struct work_pool *pool, task_block_fn *fn, void *arg);
/* The same on dt->pool, while no client's change of this chunk runs. */
int co_work_on_chunk(struct co *co, const struct chunk_id *id, task_block_fn *fn, void *arg);
/* Gives up an import, also after a cancel. Accepts NULL. */
void co_abort_import(struct co *co, struct work_pool *pool, struct store_import *take_import);

/* Calls another target as peers_call does, and sets co->reply. -ERR_UNREACHABLE without
 * reply.is_remote: the request was not sent. */
int co_call(struct co *co, uint32_t target, struct wire_message m);
/* The same with a payload or bulk_bytes. Code and body are taken from `m`. */
int co_call_with(struct co *co, uint32_t target, struct wire_message m,
                 struct rpc_call_options options);
/* The same without a time limit: the call ends at the latest when the table shows `target` down. */
int co_call_untimed(struct co *co, uint32_t target, struct wire_message m);
/* Calls the leader, and sets co->reply. `options` gives deadline_ms and is_patient. */
int co_call_leader(struct co *co, struct wire_message m, struct rpc_call_options options);

/* The result of a read. It is set also after an error. */
struct co_read {
    struct co *co;
    int status;
    bool has_result; /* the fields below are set; that is so after some errors, too */
    struct store_read read;
    struct store_fault fault;
    struct buf *data; /* NULL if only CRCs were read */
    uint32_t *crcs;   /* one for each block of read.size */
};
/* Reads through the core, as a client would. The caller releases `got`. */
int co_read(struct co *co, const struct msg_chunk_read *m, struct co_read *got);
void co_read_release(struct co_read *got);
/* Has the core load a chunk and read its header. `got` may be NULL, and needs no release. */
int co_look(struct co *co, const struct chunk_id *id, const struct wire_shardref *shard,
            struct co_read *got);

/* Deletes a replica through the core, permanently. An absent one is no error. */
int co_delete(struct co *co, const struct rec_chunk_ref *chunk);

/* ---- for further waits ---- */

/* Waits for one co_answer, which must be sure to come, also while the target closes. */
int co_wait(struct co *co);
void co_answer(struct co *co);
pending_fn co_on_read; /* fills the struct co_read at `arg`, and answers its `co` */

/* Replies to a request with `reply`, or with the error `status`. A closing target drops it. */
void co_reply(const struct co *co, struct rpc_request *take_request, int status,
              struct wire_message reply);

#endif
