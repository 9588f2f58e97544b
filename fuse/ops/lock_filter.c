/* The lock filter refuses requests of processes that have lost a lock. A *holder* is a process that
 * believes that it has such a lock.
 *
 * A request takes these steps:
 *   1. locks_against finds the lost locks that matter to it. If there is none, it passes.
 *   2. It joins the list `waiting`. For one request at a time, a worker thread makes an *inquiry*:
 *      it finds out from /proc whether the request's thread is a holder.
 *   3. on_inquired refuses the request, or lets it pass. If another lock was lost meanwhile, the
 *      inquiry is repeated. If an inquiry takes longer than PATIENCE_MS, all waiting requests are
 *      refused.
 *   4. The request is kept in the map `running` until its reply. The reply -ERR_ASK_AGAIN sends it
 *      back to step 2. A handover also takes the unanswered requests from that map.
 *
 * The client resends the writes of a lost session only if no holder has made them. Its *question*
 * about a writer takes steps 2 and 3, as if that thread wanted to change the file again. */
#include "fuse/ops/lock_filter.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>

#include "client/api/trash_ioctl.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "fuse/ops/holder.h"
#include "fuse/kernel/protocol.h"
#include "fuse/ops/request.h"
#include "fuse/process/replace.h"

#include "common/base/banned.h"

enum {
    /* The limit of an inquiry, which normally takes less than a millisecond. It breaks a deadlock:
     * the worker may wait for a process in exec, and that exec for a request which waits here. */
    PATIENCE_MS = 10000,
    CLEARED_MAX = 256, /* see struct cleared; a new thread displaces another */
};

/* Lost locks, as the worker sees them. */
struct lock_set {
    unsigned references, count;
    struct holder_lock *locks;
    uint64_t losses; /* client_lock_losses when it was made */
};

/* A request that waits or runs. The kernel bounds their number. */
struct kept {
    struct list node; /* lock_filter.waiting */
    struct buf *block;
    const uint8_t *request; /* in the block */
    size_t size;
    bool is_interrupted; /* the kernel has said so, and does not say it again */
    /* Not NULL for a question of the client, whose request is only a header. These are the locks of
     * that moment, because a holder may release its lock before the question has its turn. */
    struct lock_set *question;
};

/* All that the worker sees. */
struct inquiry {
    struct work work;
    pid_t thread;
    struct lock_set *set;
    uint32_t device[2];
    bool is_all; /* the set has all lost locks */
    bool holds;
    /* Threads that were no holders of any lock at this count of losses. */
    struct cleared {
        pid_t thread;
        uint64_t started_ms, losses;
    } cleared[CLEARED_MAX];
};

struct lock_filter {
    struct mount *m;
    lock_filter_fn *process, *fail;
    struct map running;  /* the kernel's number of a request -> struct kept */
    struct list waiting; /* in order of arrival */
    struct kept *asked;  /* the request that the worker looks at; NULL if that took too long */
    bool is_working;
    struct work_pool *pool; /* NULL until a lock is lost */
    struct inquiry inquiry;
    struct loop_defer advance;
    struct loop_timer patience;
};

static struct fuse_in_header header_of(const uint8_t *request)
{
    struct fuse_in_header header;
    memcpy(&header, request, sizeof header);
    return header;
}

static void lock_set_drop(struct lock_set *set)
{
    if (!set || --set->references > 0)
        return;
    /* Neighbouring locks of one file share their array of openers. */
    for (unsigned i = 0; i < set->count; i++)
        if (i + 1 == set->count || set->locks[i + 1].inode != set->locks[i].inode)
            free(set->locks[i].openers);
    free(set->locks);
    free(set);
}

static struct lock_set *lock_set_hold(struct lock_set *set)
{
    set->references++;
    return set;
}

static struct kept *kept_create(struct buf *block, const uint8_t *request, size_t size)
{
    struct kept *k = xmalloc(sizeof *k);
    *k = (struct kept){
        .block = block ? buf_ref(block) : buf_create(size), .request = request, .size = size};
    if (!block)
        k->request = memcpy(k->block->data, request, size);
    list_init(&k->node);
    return k;
}

static void kept_destroy(struct kept *k)
{
    if (!k)
        return;
    list_remove(&k->node);
    buf_unref(k->block);
    lock_set_drop(k->question);
    free(k);
}

/* ---- which requests a holder may not make ---- */

enum harm {
    HARM_NONE,
    HARM_READ,   /* it matters only to the holder of a lock in this file */
    HARM_LOCK,   /* the same, and to the processes that such a holder has started */
    HARM_CHANGE, /* it matters to the holder of any lock */
};

/* A read through a writable descriptor may be the fault of a page that is about to be changed. The
 * kernel names no process for the write-back of that page, so this is the best chance. */
static enum harm harm_of(const uint8_t *request, size_t size)
{
    switch (header_of(request).opcode) {
    case FUSE_READ:
        return (protocol_open_flags(request, size) & O_ACCMODE) == O_RDONLY ? HARM_READ
                                                                            : HARM_CHANGE;
    case FUSE_OPEN:
        return protocol_open_flags(request, size) & O_TRUNC ? HARM_CHANGE : HARM_NONE;
    case FUSE_WRITE:
        return protocol_is_write_back(request, size) ? HARM_NONE : HARM_CHANGE;
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return HARM_LOCK;
    case FUSE_IOCTL:
        return protocol_ioctl(request, size) == TRASH_IOCTL ? HARM_CHANGE : HARM_NONE;
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_SETATTR:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
    case FUSE_FALLOCATE:
    case FUSE_COPY_FILE_RANGE:
        return HARM_CHANGE;
    default:
        return HARM_NONE;
    }
}

/* True for a lock request that needs no inquiry: an unlock, or a request by the owner of a lost
 * lock. The client itself decides whether that owner may take the lock again. */
static bool is_for_client(const uint8_t *request, size_t size, const struct client_lost_lock *lost,
                          unsigned count)
{
    uint64_t owner;
    bool is_flock;
    if (!protocol_takes_lock(request, size, &owner, &is_flock))
        return true;
    for (unsigned i = 0; i < count; i++)
        if (lost[i].owner == owner && (lost[i].kind == LOCK_FLOCK) == is_flock)
            return true;
    return false;
}

/* Returns the number of lost locks that matter to the request. `ret_locks` gets an array that the
 * caller frees. */
static unsigned locks_against(const struct lock_filter *f, const uint8_t *request, size_t size,
                              struct client_lost_lock **ret_locks)
{
    enum harm harm = harm_of(request, size);
    *ret_locks = NULL;
    if (harm == HARM_NONE)
        return 0;
    unsigned count = client_lost_locks(
        f->m->client, harm == HARM_CHANGE ? 0 : header_of(request).nodeid, ret_locks);
    return harm == HARM_LOCK && is_for_client(request, size, *ret_locks, count) ? 0 : count;
}

/* ---- the worker ---- */

/* Runs on the worker. A cleared thread needs only a quick test: until the next loss, it can become
 * a holder only by getting a descriptor of a locked file. */
static void inquire(struct work *work)
{
    struct inquiry *q = CONTAINER_OF(work, struct inquiry, work);
    struct cleared *known = &q->cleared[(unsigned)q->thread % CLEARED_MAX];
    const struct lock_set *set = q->set;
    struct cleared now = {q->thread, holder_started_ms(q->thread), set->losses};
    q->holds = false;
    if (known->thread == now.thread && known->started_ms == now.started_ms &&
        known->losses == now.losses && !set->locks->counts_children &&
        !holder_has_open(q->thread, set->locks, set->count, q->device))
        return;
    q->holds = holder_holds(q->thread, set->locks, set->count, q->device);
    if (!q->holds && q->is_all)
        *known = now;
}

static void answer(const struct lock_filter *f, struct kept *take_k, bool holds)
{
    uint64_t inode = header_of(take_k->request).nodeid;
    kept_destroy(take_k);
    client_judge_writers(f->m->client, inode, holds);
}

static void refuse(struct lock_filter *f, struct kept *take_k)
{
    if (take_k->question) {
        answer(f, take_k, true);
        return;
    }
    f->fail(f->m, take_k->block, take_k->request, take_k->size);
    kept_destroy(take_k);
}

struct interrupt {
    struct fuse_in_header header;
    struct fuse_interrupt_in in;
};

/* Records an interrupt of the running request with this number. False if there is none. */
static bool note_interrupt(struct lock_filter *f, uint64_t unique)
{
    struct kept *k = map_get(&f->running, unique);
    if (k)
        k->is_interrupted = true;
    return k != NULL;
}

/* A request that runs again gets its interrupt again, or its caller could not be killed. */
static void pass(struct lock_filter *f, struct kept *take_k)
{
    if (take_k->question) {
        answer(f, take_k, false);
        return;
    }
    uint64_t unique = header_of(take_k->request).unique;
    const struct interrupt again = {{.len = sizeof again, .opcode = FUSE_INTERRUPT}, {unique}};
    f->process(f->m, take_k->block, take_k->request, take_k->size);
    if (take_k->is_interrupted && note_interrupt(f, unique))
        f->process(f->m, NULL, (const uint8_t *)&again, sizeof again);
    kept_destroy(take_k);
}

static void on_inquired(struct work *work)
{
    struct lock_filter *f = CONTAINER_OF(work, struct lock_filter, inquiry.work);
    struct inquiry *q = &f->inquiry;
    struct kept *k = f->asked;
    uint64_t losses = q->set->losses;
    lock_set_drop(q->set);
    f->is_working = false;
    f->asked = NULL;
    loop_timer_stop(&f->patience);
    loop_defer_schedule(&f->advance);
    if (!k || f->m->ended)
        return;
    if (q->holds)
        refuse(f, k);
    else if (k->question || losses == client_lock_losses(f->m->client)) /* else it is asked again */
        pass(f, k);
}

static struct holder_thread opener_of(const struct client_handle *h)
{
    const struct open_file *file = client_handle_user(h);
    return file ? file->opener : (struct holder_thread){0};
}

/* `before`: the lock before it, or NULL. Locks of one file share their openers, because thousands
 * of descriptors may each have a lock. */
static struct holder_lock describe(const struct mount *m, const struct client_lost_lock *lost,
                                   const struct holder_lock *before)
{
    const struct client_handle *h = lost->handle;
    struct holder_lock lock = {.inode = client_handle_inode(h),
                               .is_flock = lost->kind == LOCK_FLOCK,
                               .locker = {(pid_t)lost->pid, lost->taken_ms},
                               .opener = opener_of(h)};
    lock.shown_inode = request_shown_inode(m, lock.inode);
    if (before && before->inode == lock.inode) {
        lock.openers = before->openers;
        lock.opener_count = before->opener_count;
        return lock;
    }
    do {
        lock.openers = xrealloc(lock.openers, (lock.opener_count + 1) * sizeof *lock.openers);
        lock.openers[lock.opener_count++] = opener_of(h);
    } while ((h = client_handle_next(h)) != lost->handle);
    return lock;
}

/* False if no thread can be started (B27). */
static bool ensure_pool(struct lock_filter *f)
{
    if (!f->pool)
        f->pool = work_pool_try_create(f->m->loop, 1, 2); /* one may be ending */
    return f->pool != NULL;
}

static struct lock_set *lock_set_create(const struct mount *m, const struct client_lost_lock *lost,
                                        unsigned count, enum harm harm)
{
    struct lock_set *set = xmalloc(sizeof *set);
    *set = (struct lock_set){.references = 1,
                             .count = count,
                             .locks = xcalloc(count, sizeof *set->locks),
                             .losses = client_lock_losses(m->client)};
    for (unsigned i = 0; i < count; i++) {
        set->locks[i] = describe(m, &lost[i], i > 0 ? &set->locks[i - 1] : NULL);
        set->locks[i].counts_children = harm == HARM_LOCK;
    }
    return set;
}

/* The lost locks that matter to the request now; NULL if there are none. */
static struct lock_set *lock_set_of(const struct lock_filter *f, const struct kept *k)
{
    struct client_lost_lock *lost;
    unsigned count = locks_against(f, k->request, k->size, &lost);
    struct lock_set *set =
        count > 0 ? lock_set_create(f->m, lost, count, harm_of(k->request, k->size)) : NULL;
    free(lost);
    return set;
}

static void ask(struct lock_filter *f, struct kept *k, struct lock_set *set)
{
    struct inquiry *q = &f->inquiry;
    q->work = (struct work){.run = inquire, .done = on_inquired};
    q->thread = (pid_t)header_of(k->request).pid;
    q->set = lock_set_hold(set);
    memcpy(q->device, f->m->device, sizeof q->device);
    q->is_all = harm_of(k->request, k->size) == HARM_CHANGE;
    CHECK(work_submit(f->pool, &q->work) == 0);
    f->is_working = true;
    f->asked = k;
}

static void on_advance(void *arg)
{
    struct lock_filter *f = arg;
    while (!f->is_working && !list_empty(&f->waiting) && !f->m->ended) {
        struct kept *k = CONTAINER_OF(f->waiting.next, struct kept, node);
        struct lock_set *set = k->question ? lock_set_hold(k->question) : lock_set_of(f, k);
        if (!set)
            pass(f, k);
        else if (ensure_pool(f))
            ask(f, k, set);
        else
            refuse(f, k); /* as when the answer does not come */
        lock_set_drop(set);
    }
    if (f->is_working && !loop_timer_is_running(&f->patience))
        loop_timer_start_ms(&f->patience, PATIENCE_MS);
}

static void on_impatient(void *arg)
{
    struct lock_filter *f = arg;
    f->asked = NULL;
    if (f->m->ended)
        return;
    LIST_EACH(node, &f->waiting)
        refuse(f, CONTAINER_OF(node, struct kept, node));
}

static void hold(struct lock_filter *f, struct kept *take_k)
{
    list_append(&f->waiting, &take_k->node);
    loop_defer_schedule(&f->advance);
}

/* The questions of one loss come in a row, and share their set. */
static void on_question(void *arg, const struct client_handle *h)
{
    struct lock_filter *f = arg;
    struct lock_set *last = list_empty(&f->waiting)
                                ? NULL
                                : CONTAINER_OF(f->waiting.previous, struct kept, node)->question;
    const struct open_file *file = client_handle_user(h);
    const struct fuse_in_header header = {
        .len = sizeof header,
        .opcode = FUSE_FALLOCATE,
        .nodeid = client_handle_inode(h),
        .pid = (uint32_t)(file && file->writer != 0 ? file->writer : opener_of(h).id)};
    struct kept *k = kept_create(NULL, (const uint8_t *)&header, sizeof header);
    bool is_same_loss = last && last->losses == client_lock_losses(f->m->client);
    k->question = is_same_loss ? lock_set_hold(last) : lock_set_of(f, k);
    CHECK(k->question != NULL); /* the client asks only if it has lost locks */
    hold(f, k);
}

/* ---- for the mount ---- */

bool lock_filter_lets_pass(struct lock_filter *f, const uint8_t *request, size_t size)
{
    struct client_lost_lock *lost;
    if (size < sizeof(struct fuse_in_header))
        return true;
    if (header_of(request).opcode == FUSE_INTERRUPT && size >= sizeof(struct interrupt)) {
        struct interrupt first;
        memcpy(&first, request, sizeof first);
        (void)note_interrupt(f, first.in.unique);
    }
    unsigned count = locks_against(f, request, size, &lost);
    free(lost);
    if (count > 0)
        hold(f, kept_create(NULL, request, size));
    return count == 0;
}

bool lock_filter_refuses_write_back(const struct lock_filter *f, const struct client_handle *h)
{
    struct client_lost_lock *lost;
    unsigned count = client_lost_locks(f->m->client, 0, &lost);
    pid_t opener = opener_of(h).id;
    bool holds = false;
    for (unsigned i = 0; i < count && !holds; i++)
        holds = opener == (pid_t)lost[i].pid || opener == opener_of(lost[i].handle).id;
    free(lost);
    return holds;
}

void lock_filter_keep(struct lock_filter *f, struct buf *block, const uint8_t *request, size_t size)
{
    kept_destroy(
        map_put(&f->running, header_of(request).unique, kept_create(block, request, size)));
}

bool lock_filter_takes_reply(struct lock_filter *f, uint64_t unique, int error)
{
    struct kept *k = map_remove(&f->running, unique);
    bool is_again = k && error == err_errno(-ERR_ASK_AGAIN);
    if (is_again)
        hold(f, k);
    else
        kept_destroy(k);
    return is_again;
}

bool lock_filter_is_at_rest(const struct lock_filter *f)
{
    MAP_EACH(e, &f->running) {
        const struct kept *k = e->value;
        if (header_of(k->request).opcode != FUSE_SETLKW &&
            protocol_ioctl(k->request, k->size) != REPLACE_IOCTL)
            return false;
    }
    return list_empty(&f->waiting) && !f->is_working;
}

void lock_filter_hand_over(const struct lock_filter *f)
{
    MAP_EACH(e, &f->running) {
        const struct kept *k = e->value;
        ledger_put(f->m->ledger, KEPT_REQUEST, e->key, slice_of(NULL, 0),
                   slice_of(k->request, k->size));
    }
}

struct lock_filter *lock_filter_create(struct mount *m, lock_filter_fn *process,
                                       lock_filter_fn *fail)
{
    struct lock_filter *f = xcalloc(1, sizeof *f);
    f->m = m;
    f->process = process;
    f->fail = fail;
    map_init(&f->running, 0);
    list_init(&f->waiting);
    loop_defer_init(&f->advance, m->loop, on_advance, f);
    loop_timer_init(&f->patience, m->loop, on_impatient, f);
    client_on_writers(m->client, on_question, f);
    return f;
}

void lock_filter_stop(struct lock_filter *f)
{
    client_on_writers(f->m->client, NULL, NULL);
    f->asked = NULL;
    LIST_EACH_OF(struct kept, k, &f->waiting, node)
        if (k->question)
            refuse(f, k);
}

void lock_filter_destroy(struct lock_filter *f)
{
    if (f->pool)
        work_pool_destroy(f->pool);
    loop_defer_cancel(&f->advance);
    loop_timer_stop(&f->patience);
    LIST_EACH(node, &f->waiting)
        kept_destroy(CONTAINER_OF(node, struct kept, node));
    MAP_EACH(e, &f->running)
        kept_destroy(e->value);
    map_release(&f->running);
    free(f);
}
