/* File locks (flock and fcntl), as the mount's programs see them. The *judge* grants or refuses
 * each lock. It is the leader, or this mount while it has the file's lock delegation
 * (lock_deleg.h).
 *
 * A call (struct lock_call) takes these steps:
 *   1. `start` waits for this mount's pending unlocks in the file, and then asks the judge.
 *   2. on_taken records a granted lock in the owner's struct locker.
 *   3. If the lock is refused and the call may wait, `wait` asks the leader to reply when the lock
 *      is free, and the call goes back to step 1. That reply grants nothing. So a waiter can always
 *      be interrupted, and never has a lock without knowing it.
 *
 * A close unlocks through a struct unlocking. If that fails, it continues in the background,
 * because other hosts may wait for the lock.
 *
 * An owner's locks are *lost* when the session ends, or when the outcome of a change is unknown.
 * The program still believes that it has them. So its handle fails with -ERR_IO, as do its further
 * locks in the file, until it gives the lost bytes up: by unlocking all of them, or by locking all
 * of them again through another handle. */
#include <stdlib.h>

#include "client/core/kept.h"
#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/file/file.h"
#include "client/ops/lock_deleg.h"
#include "client/ops/ops.h"
#include "client/pure/byte_set.h"

#include "common/base/banned.h"

enum {
    PAUSE_MS = 100,         /* between the tries of a waiter that the leader does not notify */
    PATIENCE_MS = 86400000, /* the leader may be away: a background unlock is tried for a day */
    WAIT_MS = 86400000,     /* a waiter asks the leader again after a day */
};

/* An owner that has, or may have, a lock in a file. */
struct locker {
    struct list node; /* f->lockers */
    enum lock_kind kind;
    uint64_t owner;
    struct client_handle *handle; /* through which it has last taken a lock */
    uint64_t index;               /* the log index of that change */
    uint32_t pid;                 /* of the process that made it */
    uint64_t taken_ms;            /* when that call began, by client_lease_ms */
    struct byte_set bytes;        /* that it has locked; never empty */
    struct list lost_node;        /* in c->lost_lockers while its locks are lost */
    uint64_t kept;                /* the key of its record in the ledger; or 0 */
};

struct lock_call {
    struct list node;        /* c->lock_calls */
    struct client_handle *h; /* a reference */
    struct client_lock lock;
    uint64_t began_ms;    /* by client_lease_ms */
    uint64_t lock_losses; /* the client's count of lost locks at that time */
    bool waits, is_interrupted;
    bool is_behind;    /* it waits for pending unlocks in this file */
    bool is_overtaken; /* an unlock of its owner has followed it to the judge (locks_release) */
    /* the request that the leader answers when the lock is free; or NULL */
    struct meta_op *question;
    uint64_t number; /* identifies that request at the leader */
    struct loop_timer pause;
    client_done_fn *done;
    client_lock_fn *found; /* for F_GETLK, in place of `done` */
    void *arg;
};

static struct rec_lock record_of(const struct client_lock *l)
{
    return (struct rec_lock){.owner = l->owner,
                             .kind = (uint8_t)l->kind,
                             .type = (uint8_t)l->type,
                             .first = l->first,
                             .last = l->last,
                             .pid = l->pid};
}

static struct msg_meta_lock_find find_message(const struct client_file *f,
                                              const struct client_lock *l)
{
    struct rec_lock lock = record_of(l);
    return lock_find_message(f, &lock);
}

/* ---- lock owners ---- */

static struct locker *find_locker(const struct client_file *f, enum lock_kind kind, uint64_t owner)
{
    LIST_EACH_OF(struct locker, l, &f->lockers, node) {
        if (l->kind == kind && l->owner == owner)
            return l;
    }
    return NULL;
}

static struct byte_range range_of(const struct client_lock *lock)
{
    return (struct byte_range){lock->first, lock->last};
}

static bool is_lost(const struct locker *l)
{
    return l && !list_empty(&l->lost_node);
}

static struct locker *add_locker(struct client_file *f, enum lock_kind kind, uint64_t owner)
{
    struct locker *l = xcalloc(1, sizeof *l);
    l->kind = kind;
    l->owner = owner;
    list_init(&l->lost_node);
    list_append(&f->lockers, &l->node);
    return l;
}

static void keep_locker(struct locker *l)
{
    struct ledger *ledger = l->handle->file->c->ledger;
    const struct kept_locker kept = {l->handle->number, l->owner,  l->taken_ms, l->pid,
                                     (uint16_t)l->kind, is_lost(l)};
    if (!ledger)
        return;
    if (l->kept == 0)
        l->kept = ledger_new_key(ledger);
    ledger_put(ledger, KEPT_LOCKER, l->kept, slice_of(&kept, sizeof kept),
               slice_of(l->bytes.ranges, l->bytes.count * sizeof *l->bytes.ranges));
}

static void drop_locker(struct locker *take_l)
{
    keep_no_more(take_l->handle->file->c, KEPT_LOCKER, take_l->kept);
    take_l->handle->lost_locks -= is_lost(take_l);
    list_remove(&take_l->lost_node);
    list_remove(&take_l->node);
    byte_set_release(&take_l->bytes);
    free(take_l);
}

/* Records a successful lock or unlock in the owner's bytes. Replies may arrive out of log order, so
 * an unlock counts only if its log index is above that of the owner's last lock. Index 0 is a
 * verdict of this mount, which follows all earlier ones. */
static void record_verdict(const struct lock_call *call, uint64_t index)
{
    struct client_file *f = call->h->file;
    struct locker *l = find_locker(f, call->lock.kind, call->lock.owner);
    if (call->lock.type == LOCK_NONE) {
        if (l && (index == 0 || index > l->index))
            byte_set_remove(&l->bytes, range_of(&call->lock));
        if (l && l->bytes.count == 0)
            drop_locker(l);
        else if (l)
            keep_locker(l);
        return;
    }
    if (is_lost(l)) { /* this lock covers all lost bytes (see builds_on_lost) */
        drop_locker(l);
        l = NULL;
    }
    if (!l)
        l = add_locker(f, call->lock.kind, call->lock.owner);
    byte_set_add(&l->bytes, range_of(&call->lock));
    l->handle = call->h;
    l->pid = call->lock.pid;
    l->taken_ms = call->began_ms;
    l->index = index > l->index ? index : l->index;
    keep_locker(l);
}

/* ---- lost locks ---- */

static void lose(struct client *c, struct locker *l)
{
    if (is_lost(l))
        return;
    list_append(&c->lost_lockers, &l->lost_node);
    l->handle->lost_locks++;
    c->lock_losses++;
    keep_locker(l);
}

/* The session has ended, so all locks of the file are lost. */
void locks_lost(struct client_file *f)
{
    LIST_EACH(node, &f->lockers)
        lose(f->c, CONTAINER_OF(node, struct locker, node));
    lock_deleg_forget(f);
}

/* Rebuilds a predecessor's lock owner from the ledger. Without its session, the locks are lost. */
void locks_restore(struct client_handle *h, const struct ledger_record *record, bool has_session)
{
    struct kept_locker kept;
    ledger_head(record, &kept, sizeof kept);
    struct locker *l = add_locker(h->file, (enum lock_kind)kept.kind, kept.owner);
    const struct byte_range *ranges = (const void *)record->tail.data;
    for (size_t i = 0; i < record->tail.size / sizeof *ranges; i++)
        byte_set_add(&l->bytes, ranges[i]);
    l->handle = h;
    l->pid = kept.pid;
    l->taken_ms = kept.taken_ms;
    l->kept = record->key;
    if (kept.is_lost || !has_session)
        lose(h->file->c, l);
}

/* True if the call would add to a lock that its owner wrongly believes to have. Only a lock through
 * another handle, which covers all lost bytes, is a fresh start. */
static bool builds_on_lost(const struct lock_call *call)
{
    const struct locker *l = find_locker(call->h->file, call->lock.kind, call->lock.owner);
    return call->lock.type != LOCK_NONE && is_lost(l) &&
           (l->handle == call->h || !byte_set_is_within(&l->bytes, range_of(&call->lock)));
}

/* True if another owner may have lost a lock in the file while the call was under way. The calling
 * process may be a holder of that lock, so the mount must check it again (L39). */
static bool has_met_loss(const struct lock_call *call)
{
    const struct client_file *f = call->h->file;
    if (call->lock_losses == f->c->lock_losses || find_locker(f, call->lock.kind, call->lock.owner))
        return false;
    LIST_EACH_OF(const struct locker, l, &f->lockers, node) {
        if (is_lost(l))
            return true;
    }
    return false;
}

/* Lists the lost locks of one file, or with inode 0 of all files. The caller frees the array. */
unsigned client_lost_locks(const struct client *c, uint64_t inode,
                           struct client_lost_lock **ret_locks)
{
    unsigned count = 0;
    *ret_locks = NULL;
    for (struct list *node = c->lost_lockers.next; node != &c->lost_lockers; node = node->next) {
        const struct locker *l = CONTAINER_OF(node, struct locker, lost_node);
        if (inode != 0 && l->handle->file->inode != inode)
            continue;
        *ret_locks = xrealloc(*ret_locks, (count + 1) * sizeof **ret_locks);
        (*ret_locks)[count++] =
            (struct client_lost_lock){l->handle, l->kind, l->owner, l->pid, l->taken_ms};
    }
    return count;
}

uint64_t client_lock_losses(const struct client *c)
{
    return c->lock_losses;
}

/* ---- unlocks that continue in the background ---- */

struct unlocking {
    struct client_file *f;   /* a reference */
    struct client_handle *h; /* a reference for `done`, or NULL */
    struct client_lock lock;
    client_done_fn *done;
    void *arg;
};

static void start(struct lock_call *call);

/* The file's last pending unlock lets the calls start that have waited for it. */
static void finish_unlocking(struct unlocking *take_u)
{
    struct client_file *f = take_u->f;
    free(take_u);
    if (--f->unlocks == 0) {
        LIST_EACH_OF(struct lock_call, call, &f->c->lock_calls, node) {
            if (call->is_behind && call->h->file == f)
                start(call);
        }
    }
    file_drop(f);
}

static void send_unlock(struct unlocking *u);

static void on_unlocked(void *arg, const struct lock_verdict *verdict)
{
    struct unlocking *u = arg;
    struct client_handle *h = u->h;
    if (!h) {
        finish_unlocking(u);
        return;
    }
    u->done(u->arg, verdict->status);
    u->h = NULL;
    if (verdict->status != 0 && !u->f->c->closing)
        send_unlock(u); /* the caller no longer waits, but others wait for the lock */
    else
        finish_unlocking(u);
    file_handle_drop(h);
}

static void send_unlock(struct unlocking *u)
{
    uint64_t deadline_ms = u->h ? client_deadline(u->f->c) : loop_now_ms() + PATIENCE_MS;
    lock_judge(u->f, (struct lock_question){.lock = record_of(&u->lock),
                                            .deadline_ms = deadline_ms,
                                            .done = on_unlocked,
                                            .arg = u});
}

static void unlock(struct client_file *f, const struct client_lock *lock, struct client_handle *h,
                   client_done_fn *done, void *arg)
{
    struct unlocking *u = xmalloc(sizeof *u);
    *u = (struct unlocking){.f = file_hold(f), .h = h, .lock = *lock, .done = done, .arg = arg};
    u->lock.type = LOCK_NONE;
    f->unlocks++;
    if (h)
        file_handle_hold(h);
    send_unlock(u);
}

static void unlock_all(struct client_file *f, struct locker *take_l, struct client_handle *h,
                       client_done_fn *done, void *arg)
{
    struct client_lock all = {.kind = take_l->kind, .owner = take_l->owner, .last = LOCK_END};
    drop_locker(take_l);
    unlock(f, &all, h, done, arg);
}

/* Drops the owner's record from the ledger before a close unlocks. If the process dies in between,
 * the lock does not count as lost, because that close would not come again to give it up. */
void client_will_unlock(const struct client_handle *h, enum lock_kind kind, uint64_t owner)
{
    const struct locker *l = find_locker(h->file, kind, owner);
    if (l)
        keep_no_more(h->file->c, KEPT_LOCKER, l->kept);
}

/* Releases all locks of this owner in the file, as a close does. */
void client_unlock(struct client_handle *h, enum lock_kind kind, uint64_t owner,
                   client_done_fn *done, void *arg)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    struct locker *l = find_locker(h->file, kind, owner);
    if (l)
        unlock_all(h->file, l, h, done, arg);
    else
        done(arg, 0);
}

/* The kernel gives a closed file's owner id to a new one, whose lock may reach the judge before the
 * release of the old handle. The unlock then takes that lock away, so the call must be repeated. */
static void overtake_calls(const struct client_file *f, const struct locker *l)
{
    LIST_EACH_OF(struct lock_call, call, &f->c->lock_calls, node) {
        if (call->h->file == f && call->lock.kind == l->kind && call->lock.owner == l->owner)
            call->is_overtaken = true;
    }
}

/* A handle is released: unlocks for each owner that has last locked through it. */
void locks_release(const struct client_handle *h)
{
    struct client_file *f = h->file;
    LIST_EACH_OF(struct locker, l, &f->lockers, node) {
        if (f->c->closing) {
            drop_locker(l); /* the session has ended, or is about to */
        } else if (l->handle == h) {
            overtake_calls(f, l);
            unlock_all(f, l, NULL, NULL, NULL);
        }
    }
    if (list_empty(&f->handles))
        lock_deleg_return(f);
}

/* ---- locking ---- */

/* `other` is the conflicting lock, for a call with `found`. */
static void end_with(struct lock_call *take_call, int status, const struct client_lock *other)
{
    struct lock_call call = *take_call;
    loop_timer_stop(&take_call->pause);
    list_remove(&take_call->node);
    free(take_call);
    if (call.found)
        call.found(call.arg, status, other);
    else
        call.done(call.arg, status);
    file_handle_drop(call.h);
}

static void end(struct lock_call *take_call, int status)
{
    end_with(take_call, status, &(struct client_lock){.type = LOCK_NONE});
}

/* The timer is the deadline of a call that does not wait, and else the pause before the next
 * try. */
static void on_pause(void *arg)
{
    struct lock_call *call = arg;
    if (!call->waits)
        end(call, -ERR_TIMEOUT);
    else
        start(call);
}

/* The wait at the leader has ended. With status 0, the lock was free. */
static void on_free(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct lock_call *call = op->arg;
    (void)reply;
    call->question = NULL;
    call->h->file->lock_rpcs--;
    if (call->is_interrupted || op->c->closing)
        end(call, call->is_interrupted ? -ERR_INTERRUPTED : -ERR_CANCELLED);
    else if (status == 0)
        start(call);
    else if (status == -ERR_DEADLOCK)
        end(call, status);
    else
        loop_timer_start_ms(&call->pause, PAUSE_MS);
}

/* Step 3. Only the leader orders waiters and finds deadlocks, so the mount first returns its lock
 * delegation. Waiters have a limit of their own, so that they do not use up the capacity for other
 * calls. Those beyond the limit poll. */
static void wait(struct lock_call *call)
{
    struct client_file *f = call->h->file;
    struct client *c = f->c;
    lock_deleg_return(f);
    if (c->calls.count[META_WAIT] >= CLIENT_WAITS_MAX) {
        loop_timer_start_ms(&call->pause, PAUSE_MS);
        return;
    }
    struct msg_meta_lock_find m = find_message(f, &call->lock);
    m.wait = call->number = ++c->lock_waits;
    call->question = meta_op_new(f->c, on_free, call);
    f->lock_rpcs++;
    encode_meta_lock_find(&call->question->call.body, &m);
    call->question->call.deadline_ms = loop_now_ms() + WAIT_MS;
    meta_op_start(call->question, META_WAIT, MSG_meta_lock_find);
}

static void on_refused(struct lock_call *call)
{
    struct client_file *f = call->h->file;
    struct locker *l = find_locker(f, call->lock.kind, call->lock.owner);
    /* A refused flock conversion drops the owner's old lock, as on a local file system. Otherwise
     * two owners that both upgrade a shared lock would wait for ever. */
    bool gives_up = l && call->lock.kind == LOCK_FLOCK;
    if (gives_up)
        unlock_all(f, l, NULL, NULL, NULL);
    if (!call->waits || call->is_interrupted)
        end(call, call->waits ? -ERR_INTERRUPTED : -ERR_LOCKED);
    else if (gives_up)
        start(call);
    else
        wait(call);
}

/* The outcome of a lock change is unknown, or the lock must not stand. So its range is unlocked in
 * the background. That may include bytes that the owner had locked before, so after a failed lock,
 * its earlier locks count as lost. */
static void give_up(const struct lock_call *call)
{
    struct client_file *f = call->h->file;
    struct locker *l = find_locker(f, call->lock.kind, call->lock.owner);
    if (call->lock.type == LOCK_NONE)
        record_verdict(call, UINT64_MAX);
    else if (l)
        lose(f->c, l);
    unlock(f, &call->lock, NULL, NULL, NULL);
}

/* If the call unlocks a lost lock, ends it and returns true. Only the unlock of the last lost byte
 * reports -ERR_IO, because SQLite would not unlock the rest after an error. That unlock also goes
 * to the judge, which may still have the lock if only the outcome of a change was unknown. */
static bool end_if_unlock_of_lost(struct lock_call *call)
{
    struct client_file *f = call->h->file;
    struct locker *l = find_locker(f, call->lock.kind, call->lock.owner);
    if (call->lock.type != LOCK_NONE || call->found || !is_lost(l) || f->c->closing)
        return false;
    byte_set_remove(&l->bytes, range_of(&call->lock));
    bool is_all = l->bytes.count == 0;
    if (is_all)
        unlock_all(f, l, NULL, NULL, NULL);
    else
        keep_locker(l);
    end(call, is_all ? -ERR_IO : 0);
    return true;
}

static void on_taken(void *arg, const struct lock_verdict *verdict)
{
    struct lock_call *call = arg;
    const struct client *c = call->h->file->c;
    int status = verdict->status;
    if (end_if_unlock_of_lost(call))
        return;
    if (status == -ERR_LOCKED) {
        on_refused(call);
        return;
    }
    /* A granted lock is taken back if its session has ended, or if a lock was lost meanwhile. An
     * error that is not final means that the judge may have the lock. */
    bool is_final = verdict->is_final;
    bool has_ended = verdict->session != c->session.id; /* the reply came late */
    bool must_repeat = call->is_overtaken || has_met_loss(call);
    if (status == 0 && call->lock.type != LOCK_NONE && (has_ended || builds_on_lost(call))) {
        status = -ERR_IO;
        is_final = false;
    } else if (status == 0 && call->lock.type != LOCK_NONE && must_repeat) {
        status = call->is_interrupted ? -ERR_INTERRUPTED : -ERR_ASK_AGAIN;
        is_final = false;
    }
    if (status == 0)
        record_verdict(call, verdict->index);
    else if (!is_final && !c->closing)
        give_up(call);
    if (call->h->released)
        locks_release(call->h);
    end(call, status);
}

static void on_found(void *arg, const struct lock_verdict *verdict)
{
    const struct rec_lock *l = &verdict->found;
    end_with(
        arg, verdict->status,
        &(struct client_lock){
            .type = (enum lock_type)l->type, .first = l->first, .last = l->last, .pid = l->pid});
}

/* Step 1. This host's pending unlocks of the file go first, or they would conflict with the new
 * lock. A query needs no judge if the leased list of the file's locks shows no conflict. */
static void start(struct lock_call *call)
{
    struct client_file *f = call->h->file;
    call->is_behind = f->unlocks > 0 && call->lock.type != LOCK_NONE;
    if (end_if_unlock_of_lost(call))
        return;
    if (builds_on_lost(call)) {
        end(call, -ERR_IO);
        return;
    }
    if (call->is_behind)
        return;
    struct rec_lock lock = record_of(&call->lock);
    if (call->found && attr_cache_lock_is_free(&f->c->cache, f->inode, &lock, client_lease_ms())) {
        end(call, 0);
        return;
    }
    loop_timer_stop(&call->pause);
    call->is_overtaken = false;
    lock_judge(f, (struct lock_question){.lock = lock,
                                         .is_query = call->found != NULL,
                                         .deadline_ms = client_deadline(f->c),
                                         .done = call->found ? on_found : on_taken,
                                         .arg = call});
}

static void begin(struct lock_call as)
{
    CHECK_OBJ(as.h, CLIENT_HANDLE_MAGIC);
    struct client *c = as.h->file->c;
    struct lock_call *call = xmalloc(sizeof *call);
    *call = as;
    call->began_ms = client_lease_ms();
    call->lock_losses = c->lock_losses;
    loop_timer_init(&call->pause, c->loop, on_pause, call);
    list_append(&c->lock_calls, &call->node);
    file_handle_hold(call->h);
    /* A call that does not wait gets a deadline for step 1. */
    if (!call->waits) /* an unlock before it may be tried for a day */
        loop_timer_start_ms(&call->pause, c->deadline_ms);
    start(call);
}

void client_lock(struct client_handle *h, const struct client_lock *lock, bool waits,
                 client_done_fn *done, void *arg)
{
    begin((struct lock_call){.h = h, .lock = *lock, .waits = waits, .done = done, .arg = arg});
}

void client_lock_find(struct client_handle *h, const struct client_lock *lock, client_lock_fn *done,
                      void *arg)
{
    begin((struct lock_call){.h = h, .lock = *lock, .found = done, .arg = arg});
}

/* ---- interrupts ---- */

static void on_left(struct meta_op *op, int status, struct rpc_reply *reply)
{
    (void)op, (void)status, (void)reply;
}

/* Tells the leader that the waiter has left. Otherwise the leader would reserve the free lock for
 * it for a second, and delay other waiters. */
static void leave(const struct client_file *f, const struct client_lock *lock, uint64_t number)
{
    struct meta_op *op = meta_op_new(f->c, on_left, NULL);
    struct msg_meta_lock_find m = find_message(f, lock);
    m.type = LOCK_NONE;
    m.wait = number;
    encode_meta_lock_find(&op->call.body, &m);
    meta_op_start(op, META_READ, MSG_meta_lock_find);
}

/* A call that is at the judge does not end here, because it may be granted. on_taken ends it. */
static void interrupt(struct lock_call *call)
{
    call->is_interrupted = true;
    if (call->question) {
        leave(call->h->file, &call->lock, call->number);
        meta_call_cancel(&call->question->call);
    } else if (call->is_behind || loop_timer_is_running(&call->pause)) {
        end(call, -ERR_INTERRUPTED);
    }
}

/* Interrupts the call that was started with this callback argument, if it still runs. */
void client_lock_interrupt(struct client *c, const void *arg)
{
    LIST_EACH_OF(struct lock_call, call, &c->lock_calls, node) {
        if (call->arg == arg) {
            interrupt(call);
            return;
        }
    }
}

void client_locks_cancel(struct client *c)
{
    while (!list_empty(&c->lock_calls))
        end(CONTAINER_OF(c->lock_calls.next, struct lock_call, node), -ERR_CANCELLED);
}
