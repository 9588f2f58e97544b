/* Requests that wait for file locks. The locks themselves are in the replicated state
 * (fs/clients/op_lock.c). Only this leader knows the waiters: after its term, the clients ask the
 * next one.
 *
 * A client waits for a lock in these steps:
 * 1. It sends meta_lock_find with a wait number. The leader queues a struct lock_wait.
 * 2. check_waiter runs at once, after each unlock of the file, and every LOOK_MS.
 * 3. When no lock conflicts, the leader *wakes* the waiter: it replies, and keeps the struct
 *    without a request. For TURN_MS the range is now reserved, so that no later request
 *    overtakes the waiter.
 * 4. The client sends meta_lock. check_free ends the reservation, and the lock is proposed.
 *
 * A *lock delegation* (LOCK_DELEGATED) lets one mount judge all locks of a file itself. It
 * conflicts with every lock, so a request that meets one recalls it (press_holder). */
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "metaserver/fs/touches.h"
#include "metaserver/sessions/answers.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/locks.h"
#include "metaserver/sessions/state.h"

enum {
    TURN_MS = 1000,          /* a free lock stays reserved this long for the woken waiter */
    LOOK_MS = 1000,          /* between checks: the holder may have fallen silent */
    SLICE_US = 5000,         /* of checks, before the loop serves others (S32) */
    WAITS_MAX = 512,         /* of one session; a mount sends fewer */
    CLIENT_WAITS_MAX = 2048, /* of one client's key: the work grows with the square (S32) */
    CIRCLE_MAX = 10          /* longest deadlock cycle that is found, as in Linux */
};

struct lock_wait {
    struct list node; /* m->sessions->lock_waits, in the order in which they came */
    struct fs_lock wanted;
    struct uuid client;          /* of its key */
    uint64_t number;             /* the client's id of this wait */
    struct rpc_request *request; /* NULL: it was answered, and is about to take the lock */
    bool is_passed;              /* by the walk of the list that is under way */
    uint64_t until_ms;           /* next check, or end of its reservation; 0 = now */
};

struct lock_recall {
    uint64_t session;            /* that has the lock delegation */
    uint64_t since_ms, asked_ms; /* the first recall, and the last */
};

static void drop(struct lock_wait *take_w)
{
    list_remove(&take_w->node);
    free(take_w);
}

static void refuse(struct lock_wait *take_w, int status)
{
    if (take_w->request)
        rpc_reply_error(take_w->request, status, NULL, NULL);
    drop(take_w);
}

void locks_freed(struct metaserver *m, uint64_t inode)
{
    if (inode != 0)
        free(map_remove(&m->sessions->lock_recalls, inode));
    LIST_EACH_OF(struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (w->request && (inode == 0 || w->wanted.inode == inode)) {
            w->until_ms = 0;
            sessions_go_on(m);
        }
    }
}

/* `other` is in the way of `wanted`. Its holder loses its session if it is silent
 * (sessions_want_lock). A lock delegation is also recalled, and its holder loses its session if it
 * does not return the delegation in time (sessions_want with the time of the first recall).
 *
 * Retries repeat the recall, because a new lease number drops recalls. But they do so once per
 * tick at most, or a flood of requests would pile recalls up (S32). */
static void press_holder(struct metaserver *m, const struct fs_lock *wanted,
                         const struct fs_lock *other)
{
    if (other->lock.kind != LOCK_DELEGATED) {
        sessions_want_lock(m, other->session);
        return;
    }
    uint64_t now = loop_now_ms();
    struct lock_recall *r = map_get(&m->sessions->lock_recalls, other->inode);
    if (!r)
        (void)map_put(&m->sessions->lock_recalls, other->inode, r = xcalloc(1, sizeof *r));
    if (r->session != other->session)
        *r = (struct lock_recall){.session = other->session, .since_ms = now};
    if (now < r->asked_ms + META_TICK_MS)
        return;
    r->asked_ms = now;
    if (other->session != wanted->session) /* else the return is on its way */
        leases_recall_contents(m->sessions->leases, other->session, other->inode);
    sessions_go_on(m);
    sessions_want(m, other->session, r->since_ms);
}

void locks_tick(struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->lock_recalls) {
        const struct lock_recall *r = e->value;
        if (loop_now_ms() > r->asked_ms + 2 * LOOK_MS) /* no client wants it any more */
            free(map_remove(&m->sessions->lock_recalls, e->key));
    }
}

/* ---- the order of waiters ---- */

static bool is_same_owner(const struct fs_lock *a, const struct fs_lock *b)
{
    return a->session == b->session && a->lock.kind == b->lock.kind &&
           a->lock.owner == b->lock.owner;
}

/* True if the lock conflicts with the reservation of a woken waiter. */
static bool is_reserved(const struct metaserver *m, const struct fs_lock *wanted)
{
    LIST_EACH_OF(const struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (!w->request && fs_locks_conflict(wanted, &w->wanted))
            return true;
    }
    return false;
}

static const struct lock_wait *find_wait_of(const struct metaserver *m, const struct fs_lock *owner)
{
    LIST_EACH_OF(const struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (w->request && is_same_owner(&w->wanted, owner))
            return w;
    }
    return NULL;
}

/* Detects a deadlock: true if `holder` waits, directly or through others, for the owner of `w`. */
static bool closes_circle(struct metaserver *m, const struct lock_wait *w, struct fs_lock holder)
{
    for (unsigned i = 0; w->wanted.lock.kind == LOCK_FCNTL && i < CIRCLE_MAX; i++) {
        if (is_same_owner(&holder, &w->wanted))
            return true;
        const struct lock_wait *next = find_wait_of(m, &holder);
        if (!next || fs_find_lock(meta_view(m), &next->wanted, &holder) != 0)
            return false;
    }
    return false;
}

/* Replies to the waiter, and begins its reservation. A wait for LOCK_NONE needs no reservation. */
static void wake(struct metaserver *m, struct lock_wait *w)
{
    rpc_answer(w->request, MESSAGE(meta_lock_r));
    w->request = NULL;
    w->until_ms = w->wanted.lock.type == LOCK_NONE ? 0 : loop_now_ms() + TURN_MS;
    sessions_go_on(m);
}

/* Refuses the waiter, wakes it, or leaves it waiting. fs_find_lock returns 0 if it has found a
 * conflicting lock, and -ERR_NO_ENTRY if there is none. */
static void check_waiter(struct metaserver *m, struct lock_wait *w)
{
    struct fs_lock other;
    int status = fs_find_lock(meta_view(m), &w->wanted, &other);
    w->until_ms = loop_now_ms() + LOOK_MS;
    if (status == 0 && closes_circle(m, w, other))
        refuse(w, -ERR_DEADLOCK);
    else if (status == 0)
        press_holder(m, &w->wanted, &other);
    else if (status != -ERR_NO_ENTRY)
        refuse(w, status);
    else if (!is_reserved(m, &w->wanted))
        wake(m, w);
}

/* Checks the waiters that are due, and ends the reservations that have expired. A file can have
 * a million locks, so one check can take long. After SLICE_US the walk stops, and resumes in a
 * later turn of the loop. `is_passed` marks the waiters that this walk has already handled. */
void locks_go_on(struct metaserver *m)
{
    if (list_empty(&m->sessions->lock_waits))
        return;
    uint64_t now = loop_now_ms(), end_us = loop_now_us() + SLICE_US;
    LIST_EACH_OF(struct lock_wait, w, &m->sessions->lock_waits, node) {
        uint64_t inode = w->wanted.inode;
        if (w->is_passed || now < w->until_ms)
            continue;
        if (loop_now_us() > end_us) {
            sessions_go_on(m);
            return;
        }
        w->is_passed = true;
        if (w->request) {
            check_waiter(m, w);
        } else { /* the woken waiter has not taken the lock in time */
            drop(w);
            locks_freed(m, inode);
        }
    }
    LIST_EACH_OF(struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (w->is_passed && w->until_ms == 0) /* its file was unlocked since */
            sessions_go_on(m);
        w->is_passed = false;
    }
}

/* ---- requests ---- */

/* The place in the queue for a wait: that of the request that it replaces, or a new one at the end.
 * NULL: the session or its client has too many. */
static struct lock_wait *place_for(struct metaserver *m, const struct rpc_remote *remote,
                                   uint64_t session, uint64_t number)
{
    const struct uuid *client = &remote->identity.client;
    unsigned count = 0, of_client = 0;
    LIST_EACH_OF(struct lock_wait, w, &m->sessions->lock_waits, node) {
        count += w->wanted.session == session;
        of_client += remote->has_client_key && memcmp(&w->client, client, sizeof *client) == 0;
        if (w->wanted.session != session || w->number != number)
            continue;
        if (w->request)
            rpc_reply_error(w->request, -ERR_CANCELLED, NULL, NULL);
        return w;
    }
    if (count >= WAITS_MAX || of_client >= CLIENT_WAITS_MAX)
        return NULL;
    struct lock_wait *w = xcalloc(1, sizeof *w);
    w->client = *client;
    list_append(&m->sessions->lock_waits, &w->node);
    return w;
}

/* The query fails with -ERR_BUSY while a mount has the lock delegation. */
static void find_now(struct metaserver *m, struct rpc_request *take_request,
                     const struct fs_lock *wanted)
{
    struct fs_lock other;
    if (fs_find_lock(meta_view(m), wanted, &other) != 0 || other.lock.kind != LOCK_DELEGATED) {
        answers_on_query(m, take_request);
        return;
    }
    rpc_reply_error(take_request, -ERR_BUSY, NULL, NULL);
    press_holder(m, wanted, &other);
}

void locks_on_find(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_lock_find ask;
    if (decode_meta_lock_find(take_request->body, &ask) != 0) {
        answers_on_query(m, take_request);
        return;
    }
    if (ask.wait == 0) {
        find_now(m, take_request, &FS_LOCK_OF(&ask));
        return;
    }
    bool is_known = sessions_exists(m, ask.caller.session);
    struct lock_wait *w =
        is_known ? place_for(m, take_request->remote, ask.caller.session, ask.wait) : NULL;
    if (!w) {
        rpc_reply_error(take_request, is_known ? -ERR_LOCKED : -ERR_NO_SESSION, NULL, NULL);
        return;
    }
    w->number = ask.wait;
    w->request = take_request;
    w->wanted = FS_LOCK_OF(&ask);
    check_waiter(m, w);
}

/* Returns 0, -ERR_LOCKED, or -ERR_BUSY while only a mount knows the file's locks. */
static int check_free(struct metaserver *m, const struct fs_lock *wanted)
{
    struct fs_lock other;
    LIST_EACH_OF(struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (!w->request && w->wanted.inode == wanted->inode && is_same_owner(&w->wanted, wanted))
            drop(w); /* the woken waiter takes its lock now */
    }
    if (fs_find_lock(meta_view(m), wanted, &other) != 0)
        return is_reserved(m, wanted) ? -ERR_LOCKED : 0;
    press_holder(m, wanted, &other);
    return other.lock.kind == LOCK_DELEGATED ? -ERR_BUSY : -ERR_LOCKED;
}

/* Mounts cache the list of a file's locks under a lease, which a new lock recalls. No recall
 * reaches a mount that has lost its session, so a new lock waits until that mount's leases have
 * expired (L64). */
static int check_leases(struct metaserver *m, const struct rpc_request *request,
                        uint64_t *ret_pinned, struct err_text *why)
{
    uint64_t key = fs_touches(request->code, request->body).inode;
    (void)ret_pinned, (void)why;
    return key != 0 && delegs_lost_may_cache(m, key) ? -ERR_BUSY : 0;
}

static const struct change_steps lock_steps = {.check = check_leases};

void locks_on_lock(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_lock ask;
    int refusal =
        decode_meta_lock(take_request->body, &ask) == 0 ? check_free(m, &FS_LOCK_OF(&ask)) : 0;
    if (refusal != 0)
        changes_refuse(m, take_request, refusal, "");
    else
        changes_submit(m, take_request, &lock_steps);
}

static bool is_awaited(const struct metaserver *m, uint64_t inode)
{
    LIST_EACH_OF(const struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (w->wanted.inode == inode)
            return true;
    }
    return false;
}

void locks_on_take(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_lock_take ask;
    if (decode_meta_lock_take(take_request->body, &ask) == 0 && is_awaited(m, ask.inode))
        changes_refuse(m, take_request, -ERR_LOCKED, "");
    else
        changes_submit(m, take_request, &lock_steps);
}

/* ---- sessions and terms ---- */

void locks_session_ended(struct metaserver *m, uint64_t session)
{
    LIST_EACH_OF(struct lock_wait, w, &m->sessions->lock_waits, node) {
        if (w->wanted.session == session)
            refuse(w, -ERR_NO_SESSION);
    }
    locks_freed(m, 0);
}

void locks_stop(struct metaserver *m, struct sessions *ended)
{
    map_release_and_free(&ended->lock_recalls);
    LIST_EACH_OF(struct lock_wait, w, &ended->lock_waits, node) {
        if (w->request)
            meta_refuse(m, w->request);
        drop(w);
    }
}
