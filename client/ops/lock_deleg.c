/* Takes and returns a file's lock delegation, and judges locks under it.
 *
 * A *question* is a lock, an unlock, or a query for a conflict. Normally the leader judges it.
 * After TAKE_AFTER changes in a file that no other mount uses, the mount *takes* the delegation,
 * and receives the file's locks as one *row*. It then judges questions by that row, without a
 * message. It *returns* the delegation with the changed row when lock_deleg_return asks for that,
 * or when it is no longer sure to be the file's only user. A take or a return is a *move*.
 *
 * The locks have one judge at a time: the mount takes the delegation only while no question is at
 * the leader, and questions are *pending* while it moves. */
#include "client/ops/lock_deleg.h"

#include <stdlib.h>

#include "client/core/clock.h"
#include "client/core/meta_op.h"
#include "client/core/queue.h"
#include "client/file/deleg_driver.h"
#include "client/file/file.h"
#include "common/base/xalloc.h"
#include "common/wire/lock_row.h"

#include "common/base/banned.h"

enum {
    TAKE_AFTER = 8,    /* changes at the leader. Fewer do not pay for a take and a return */
    BACKOFF_MS = 3000, /* no take after a refusal or a return: others use the file */
    AGAIN_MS = 1000,   /* between the tries of a return to a leader without room */
};

struct lock_deleg {
    struct client_file *f;   /* a reference */
    struct meta_op *moving;  /* the take or the return in flight; NULL = the mount is the judge */
    bool is_wanted;          /* it is to be returned */
    bool awaits_queue;       /* a queue_wait is under way */
    struct bytes row;        /* common/wire/lock_row.h */
    struct list pending;     /* in order; at most one for each call and each background unlock */
    struct loop_defer go_on; /* calls run_steps outside the caller's stack frames */
    struct loop_timer again; /* runs after a refused return */
};

struct pending {
    struct list node;
    struct client_file *f;
    struct lock_question question;
    uint64_t after;             /* it waits until so many queued changes have a reply */
    struct loop_timer deadline; /* while it is in lock_deleg.pending */
};

static void stop_waiting(struct pending *p)
{
    list_remove(&p->node);
    loop_timer_stop(&p->deadline);
}

static void conclude(struct pending *take_p, const struct lock_verdict *verdict)
{
    struct lock_question question = take_p->question;
    stop_waiting(take_p);
    free(take_p);
    question.done(question.arg, verdict);
}

/* ---- the leader as the judge ---- */

/* True if the leader itself has refused the request with an error that allows no retry. */
static bool is_refusal(int status, const struct rpc_reply *reply)
{
    return reply && reply->is_remote && reply->status == status && status != 0 &&
           err_retry(status) == RETRY_NEVER;
}

static int decode_locks(const struct rpc_reply *reply, struct msg_meta_lock_r *ret)
{
    return reply->code == MSG_meta_lock_r ? decode_meta_lock_r(reply->body, ret) : -ERR_PROTOCOL;
}

static void finish_question(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct pending *p = op->arg;
    struct msg_done_r done = {0};
    struct msg_meta_lock_r found = {0};
    if (status == 0)
        status =
            p->question.is_query ? decode_locks(reply, &found) : decode_done_r(reply->body, &done);
    struct lock_verdict verdict = {.status = status,
                                   .is_final = is_refusal(status, reply),
                                   .session = op->call.session,
                                   .index = done.index};
    if (status == 0 && found.locks.count > 0)
        (void)rec_lock_next(&found.locks.raw, &verdict.found);
    if (status == 0 && found.has_all && op->leased_at != 0)
        attr_cache_locks_put(&op->c->cache, p->f->inode, found.all.raw);
    p->f->lock_rpcs--;
    conclude(p, &verdict);
}

struct msg_meta_lock_find lock_find_message(const struct client_file *f,
                                            const struct rec_lock *lock)
{
    return (struct msg_meta_lock_find){.inode = f->inode,
                                       .owner = lock->owner,
                                       .kind = lock->kind,
                                       .type = lock->type,
                                       .first = lock->first,
                                       .last = lock->last};
}

static void ask_leader(struct pending *take_p)
{
    struct client_file *f = take_p->f;
    const struct rec_lock *l = &take_p->question.lock;
    struct meta_op *op = meta_op_new(f->c, finish_question, take_p);
    stop_waiting(take_p);
    op->call.deadline_ms = take_p->question.deadline_ms;
    f->lock_rpcs++;
    if (take_p->question.is_query) {
        struct msg_meta_lock_find m = lock_find_message(f, l);
        m.wants_lease = l->kind == LOCK_FCNTL;
        encode_meta_lock_find(&op->call.body, &m);
        meta_op_start(op, META_READ, MSG_meta_lock_find);
        return;
    }
    f->lock_changes++;
    encode_meta_lock(&op->call.body, &(struct msg_meta_lock){.inode = f->inode,
                                                             .owner = l->owner,
                                                             .kind = l->kind,
                                                             .type = l->type,
                                                             .first = l->first,
                                                             .last = l->last,
                                                             .pid = l->pid});
    meta_op_start(op, META_CHANGE, MSG_meta_lock);
}

/* ---- the mount as the judge ---- */

static int change_row(struct lock_deleg *d, const struct rec_lock *lock)
{
    struct bytes row = {0};
    int status = lock_row_replace(bytes_slice(&d->row), lock, &row);
    bytes_release(status == 0 ? &d->row : &row);
    if (status == 0)
        d->row = row;
    return status;
}

static void judge_here(struct lock_deleg *d, struct pending *take_p)
{
    const struct lock_question *q = &take_p->question;
    struct lock_verdict verdict = {.is_final = true, .session = d->f->c->session.id};
    bool conflicts = lock_row_find(bytes_slice(&d->row), &q->lock, true, &verdict.found);
    if (!lock_is_sane(&q->lock))
        verdict.status = -ERR_INVALID;
    else if (!q->is_query)
        verdict.status = conflicts ? -ERR_LOCKED : change_row(d, &q->lock);
    conclude(take_p, &verdict);
}

/* ---- the delegation moves ---- */

void lock_deleg_forget(struct client_file *f)
{
    struct lock_deleg *d = f->lock_deleg;
    if (!d)
        return;
    f->lock_deleg = NULL;
    f->lock_backoff_ms = loop_now_ms() + BACKOFF_MS;
    if (d->moving)
        d->moving->arg = NULL; /* finish_move ignores the reply */
    while (!list_empty(&d->pending))
        ask_leader(CONTAINER_OF(d->pending.next, struct pending, node));
    loop_defer_cancel(&d->go_on);
    loop_timer_stop(&d->again);
    bytes_release(&d->row);
    free(d);
    file_drop(f);
}

/* A move has four outcomes:
 *   - A take succeeds. The mount is the judge.
 *   - A return succeeds, or a take is refused. The leader is the judge.
 *   - A return is refused. The mount tries again, and judges nothing meanwhile, because a late copy
 *     of the request may still take effect. The next try then gets -ERR_INVALID, which counts as
 *     success.
 *   - The outcome is unknown, although a move has no deadline. Then the judge is unknown, too, and
 *     only the end of the session settles that. */
static void finish_move(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct lock_deleg *d = op->arg;
    struct msg_meta_lock_r taken = {0};
    bool is_take = op->call.code == MSG_meta_lock_take;
    if (!d)
        return;
    d->moving = NULL;
    if (is_take && status == 0)
        status = decode_locks(reply, &taken);
    if (is_take && status == 0) {
        bytes_append(&d->row, taken.locks.raw.data, taken.locks.raw.size);
        loop_defer_schedule(&d->go_on);
    } else if (status == 0 || (is_refusal(status, reply) && (is_take || status == -ERR_INVALID))) {
        lock_deleg_forget(d->f);
    } else if (is_refusal(status, reply)) {
        loop_timer_start_ms(&d->again, AGAIN_MS);
    } else {
        session_lost(op->c, op->c->session.id);
    }
}

static void move(struct lock_deleg *d, struct wire_message message)
{
    d->moving = meta_op_new(d->f->c, finish_move, d);
    d->moving->call.deadline_ms = queue_deadline();
    d->moving->call.ends_with_session = true;
    message_encode(&d->moving->call.body, message);
    meta_op_start(d->moving, META_CHANGE, message.code);
}

static void on_queue_sent(void *take_file, int status)
{
    struct client_file *f = take_file;
    (void)status; /* a lock does not depend on lost changes */
    if (f->lock_deleg) {
        f->lock_deleg->awaits_queue = false;
        loop_defer_schedule(&f->lock_deleg->go_on);
    }
    file_drop(f);
}

/* True if the question must wait for the write-behind queue. What a program has changed under a
 * lock must be in the log before the lock is free, whoever judges. */
static bool waits_for_queue(struct lock_deleg *d, const struct pending *p)
{
    if (p->after <= d->f->c->queue.answered)
        return false;
    if (!d->awaits_queue) {
        d->awaits_queue = true;
        queue_wait(d->f->c, 0, on_queue_sent, file_hold(d->f));
    }
    return true;
}

/* Starts the return if it is due, or else judges the first pending question. True if it should be
 * called again. A mount that the leader has not heard lately must not judge: it may have lost its
 * session, and another mount may have the lock (L49). */
static bool step(struct lock_deleg *d)
{
    if (d->moving)
        return false;
    bool is_sure = delegs_are_sure(d->f->c);
    d->is_wanted = d->is_wanted || !is_sure || !delegs_is_alone(d->f->c, d->f->inode);
    if (d->is_wanted && !loop_timer_is_running(&d->again)) {
        struct slice row = bytes_slice(&d->row);
        struct wire_list locks = {.count = lock_row_count(row), .raw = row};
        move(d, MESSAGE(meta_lock_return, .inode = d->f->inode, .locks = locks));
        return false;
    }
    if (d->is_wanted || list_empty(&d->pending))
        return false;
    struct pending *first = CONTAINER_OF(d->pending.next, struct pending, node);
    if (waits_for_queue(d, first))
        return false;
    judge_here(d, first);
    return true;
}

static void run_steps(void *arg)
{
    struct client_file *f = file_hold(arg);
    while (f->lock_deleg && step(f->lock_deleg))
        ;
    file_drop(f);
}

void lock_deleg_return(struct client_file *f)
{
    f->lock_backoff_ms = loop_now_ms() + BACKOFF_MS;
    if (!f->lock_deleg)
        return;
    f->lock_deleg->is_wanted = true;
    loop_defer_schedule(&f->lock_deleg->go_on);
}

/* A mount judges only while it has the write delegation of the file's contents (delegs_is_alone).
 * An evicted mount loses its locks at once, but that delegation only later, and another mount's
 * lock call waits for it (L53). The write delegation also shows that no other mount uses the
 * file. */
static bool should_take(const struct client_file *f)
{
    const struct client *c = f->c;
    return !f->lock_deleg && f->lock_rpcs == 0 && f->lock_changes >= TAKE_AFTER &&
           loop_now_ms() >= f->lock_backoff_ms && !list_empty(&f->handles) &&
           c->session.state == SESSION_UP && delegs_is_alone(c, f->inode);
}

static void take(struct client_file *f)
{
    struct lock_deleg *d = xcalloc(1, sizeof *d);
    d->f = file_hold(f);
    list_init(&d->pending);
    loop_defer_init(&d->go_on, f->c->loop, run_steps, f);
    loop_timer_init(&d->again, f->c->loop, run_steps, f);
    f->lock_deleg = d;
    f->lock_changes = 0;
    move(d, MESSAGE(meta_lock_take, .inode = f->inode));
}

/* ---- questions ---- */

/* An unlock that was not judged is not final: its caller must send it again. */
static void on_deadline(void *take_p)
{
    const struct pending *p = take_p;
    conclude(take_p, &(struct lock_verdict){.status = -ERR_TIMEOUT,
                                            .is_final = p->question.lock.type != LOCK_NONE});
}

void lock_judge(struct client_file *f, struct lock_question question)
{
    struct pending *p = xmalloc(sizeof *p);
    *p = (struct pending){
        .f = f, .question = question, .after = question.is_query ? 0 : f->c->queue.added};
    list_init(&p->node);
    loop_timer_init(&p->deadline, f->c->loop, on_deadline, p);
    if (question.lock.type != LOCK_NONE && should_take(f))
        take(f);
    if (!f->lock_deleg) {
        ask_leader(p);
        return;
    }
    list_append(&f->lock_deleg->pending, &p->node);
    loop_timer_start_at_ms(&p->deadline, question.deadline_ms);
    loop_defer_schedule(&f->lock_deleg->go_on);
}
