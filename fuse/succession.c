/* The mount's side of succession. client/succession.c has the client's.
 *
 * A handover takes these steps, which a timer checks every LOOK_MS:
 *   1. `cairn-mount --replace` sends an ioctl (on_replace).
 *   2. A child process runs the installed program as a *trial* (trial.h).
 *   3. The mount stops reading requests, and waits until it is *at rest*: nothing is dirty, and
 *      only waits for locks and the ioctl lack a reply.
 *   4. hand_over writes these requests and some caches to the ledger, and executes the program.
 *   5. The successor rebuilds its state, and runs the saved requests again (succession_restore).
 *      That answers the ioctl.
 * If one of steps 2 to 4 fails or times out, give_up fails the ioctl, and this process continues.
 *
 * After a crash, the successor gets the connection from the *anchor*, a socket in which a clone of
 * /dev/fuse waits. It then takes only step 5, without saved requests. */
#include "fuse/succession.h"

#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "common/net/bulk.h"
#include "fuse/kernel/side_replies.h"
#include "fuse/kernel/moved.h"
#include "fuse/ops/lock_filter.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/removers.h"

#include "common/base/banned.h"

enum {
    LOOK_MS = 2,
    STEP_MS = 20000, /* for the trial; and for coming to rest, while programs wait */
};

struct handover {
    struct mount *m;
    struct inheritance *inheritance;
    fuse_req_t req;    /* the ioctl; NULL = no handover is under way */
    pid_t trial;       /* 0 = it has ended */
    uint64_t until_ms; /* the deadline of step 2 or 3 */
    struct loop_timer look;
    bool was_invalidating, is_reading; /* since the last look */
    bool is_restoring;                 /* step 5 runs the saved requests */
};

/* ---- the connection ---- */

/* The anchor gets a clone that no process reads. So the death of a process closes the descriptor
 * that it has served, which fails the requests that it has read. */
int succession_anchor(const struct mount *m, const struct inheritance *inheritance)
{
    int clone_fd = protocol_clone_device(fuse_session_fd(m->session));
    if (clone_fd < 0)
        return clone_fd;
    int status = anchor_put(&inheritance->anchor, clone_fd);
    close(clone_fd);
    return status;
}

int succession_device(const struct inheritance *inheritance)
{
    if (inheritance->served >= 0)
        return inheritance->served;
    struct pollfd device = {.fd = anchor_get(&inheritance->anchor)};
    if (device.fd < 0)
        return -EBADF;
    int served = protocol_clone_device(device.fd);
    if (served < 0 && poll(&device, 1, 0) != 0)
        served = -ENODEV;
    close(device.fd);
    return served;
}

/* ---- the predecessor ---- */

/* Drops the records that are valid only for one handover. */
static void void_handover(struct ledger *ledger)
{
    client_void_handover(ledger);
    ledger_drop_all(ledger, KEPT_REQUEST);
    ledger_drop_all(ledger, KEPT_NAME);
    ledger_drop_all(ledger, KEPT_HINTS);
}

static void give_up(struct handover *h, int error, const char *why)
{
    log_warn("mount.not_replaced", "path=%s program=%s: %s", h->m->mount_point,
             h->inheritance->process.program, why);
    if (h->trial > 0)
        (void)kill(h->trial, SIGKILL);
    loop_timer_stop(&h->look);
    if (!h->m->ended)
        loop_watch_read(&h->m->watch, true);
    respond_error(h->req, error);
    h->req = NULL;
}

/* Step 4. It returns only if the exec fails. */
static void hand_over(struct handover *h)
{
    struct mount *m = h->m;
    bulk_await_all(m->loop); /* the exec would end a worker in the middle of a reply (L79) */
    lock_filter_hand_over(m->lock_filter);
    MAP_EACH(e, &m->names) {
        const struct moved_name *n = e->value;
        ledger_put(m->ledger, KEPT_NAME, e->key, slice_of(&n->parent, sizeof n->parent),
                   slice_of(n->name, strlen(n->name) + 1));
    }
    ledger_put(m->ledger, KEPT_HINTS, HINTS_FORMAT, slice_of(&m->estale, sizeof m->estale),
               slice_of(m->removers, removers_size()));
    client_hand_over(m->client);
    h->inheritance->process.was_replaced = true;
    inheritance_keep(h->inheritance);
    int error = inheritance_exec(h->inheritance, fuse_session_fd(m->session));
    void_handover(m->ledger);
    give_up(h, ENOEXEC, strerror(error));
}

static void look_at_trial(struct handover *h)
{
    int status = 1;
    if (waitpid(h->trial, &status, WNOHANG) == 0)
        return;
    h->trial = 0;
    h->until_ms = loop_now_ms() + STEP_MS;
    if (status != 0)
        give_up(h, ENOEXEC, "the program is missing, or failed its test run");
    /* The trial has sent a request to this mount, so the successor would wait for itself. */
    else if (h->m->watched == 0)
        give_up(h, EDEADLK, "the program uses files on this mount");
}

/* Step 3. The mount resumes reading in two cases: if an invalidation lasts for two looks, because
 * it may wait for the page of an unread request, and for a regular break.
 *
 * It hands over only after an interval without reading. The kernel sends an interrupt only once,
 * and the mount acts on it from a timer, which must have run before the exec. */
static void look_for_rest(struct handover *h)
{
    enum { STILL_MS = 3000, BREAK_MS = 500 };
    struct mount *m = h->m;
    bool is_at_rest = client_come_to_rest(m->client) && lock_filter_is_at_rest(m->lock_filter);
    bool is_invalidating = invalidations_are_pending(m->invalidations) ||
                           barriers_are_running(&m->barriers) ||
                           side_replies_are_pending(m->side_replies);
    if (is_at_rest && !is_invalidating && !h->is_reading) {
        hand_over(h);
        return;
    }
    /* A break of BREAK_MS follows each STILL_MS, so that one file on a stuck chunkserver does not
     * stop all other calls for the whole STEP_MS. */
    bool is_break = (loop_now_ms() + STEP_MS - h->until_ms) % (STILL_MS + BREAK_MS) >= STILL_MS;
    h->is_reading = is_break || (is_invalidating && h->was_invalidating);
    h->was_invalidating = is_invalidating;
    loop_watch_read(&m->watch, h->is_reading);
}

static void on_look(void *arg)
{
    struct handover *h = arg;
    loop_timer_start_ms(&h->look, LOOK_MS);
    if (loop_now_ms() >= h->until_ms)
        give_up(h, h->trial ? ENOEXEC : EBUSY,
                h->trial ? "the test run of the program timed out"
                         : "pending operations or writes did not finish in time");
    else if (h->trial)
        look_at_trial(h);
    else
        look_for_rest(h);
}

static void on_replace(struct handover *h, fuse_req_t req)
{
    uid_t uid = fuse_req_ctx(req)->uid;
    bool may_ask = uid == 0 || uid == geteuid();
    if (h->is_restoring) {
        respond_ioctl(req, NULL, 0);
        return;
    }
    if (!may_ask || h->req) {
        respond_error(req, may_ask ? EALREADY : EPERM);
        return;
    }
    if (h->trial > 0)
        (void)waitpid(h->trial, NULL, WNOHANG); /* give_up has killed it */
    h->req = req;
    h->is_reading = true;
    h->until_ms = loop_now_ms() + STEP_MS;
    h->trial = h->m->watched = inheritance_start_trial(h->inheritance);
    if (h->trial < 0)
        give_up(h, errno, "cannot start a process");
    else
        loop_timer_start_ms(&h->look, LOOK_MS);
}

void succession_start(struct mount *m, struct inheritance *inheritance)
{
    struct handover *h = xcalloc(1, sizeof *h);
    h->m = m;
    h->inheritance = inheritance;
    loop_timer_init(&h->look, m->loop, on_look, h);
    m->handover = h;
    m->on_replace = on_replace;
}

void succession_stop(struct mount *m)
{
    if (m->handover && m->handover->req)
        give_up(m->handover, ENOTCONN, "the mount is shutting down");
    free(m->handover);
    m->handover = NULL;
    m->on_replace = NULL;
}

/* ---- the successor ---- */

static void restore_file(void *arg, uint64_t number, struct client_handle *handle)
{
    struct mount *m = arg;
    struct kept_file kept;
    CHECK(ledger_get(m->ledger, KEPT_FILE, number, &kept, sizeof kept));
    (void)ops_add_file(m, number, handle, &kept);
}

static void restore_directory(void *arg, const struct ledger_record *record)
{
    struct kept_directory kept;
    ledger_head(record, &kept, sizeof kept);
    (void)ops_add_directory(arg, record->key, &kept);
}

static void restore_name(void *arg, const struct ledger_record *record)
{
    struct mount *m = arg;
    uint64_t parent;
    ledger_head(record, &parent, sizeof parent);
    moved_put(&m->names, record->key, parent, (const char *)record->tail.data);
}

/* *Hints* are the tables of estale.h and removers.h. A successor does without them if their format
 * has changed. */
static void restore_hints(struct mount *m)
{
    struct ledger_record hints;
    if (ledger_find(m->ledger, KEPT_HINTS, HINTS_FORMAT, &hints) &&
        hints.head.size == sizeof m->estale && hints.tail.size == removers_size()) {
        memcpy(&m->estale, hints.head.data, hints.head.size);
        memcpy(m->removers, hints.tail.data, hints.tail.size);
    }
}

static void replay(void *arg, const struct ledger_record *record)
{
    mount_replay(arg, record->tail);
}

static void on_unlocked(void *arg, int status)
{
    (void)arg, (void)status; /* the lock has ended with its session */
}

/* Completes a close that the predecessor had read, but perhaps not handled, when it died. The start
 * of its last request is in the ledger's scratch area. The kernel never repeats a close, so a lock
 * would otherwise stay lost, and block its process for ever (L48). */
static void finish_close(struct mount *m)
{
    struct {
        struct fuse_in_header header;
        struct fuse_flush_in in; /* a release begins with the handle, too */
    } last;
    static_assert(sizeof last <= LEDGER_SCRATCH_BYTES, "handle_one keeps no more");
    memcpy(&last, ledger_scratch(m->ledger), sizeof last);
    void *open = map_get(&m->handles, last.in.fh);
    if (open && last.header.opcode == FUSE_FLUSH)
        client_unlock(((struct open_file *)open)->handle, LOCK_FCNTL, last.in.lock_owner,
                      on_unlocked, NULL);
    else if (open && last.header.opcode == FUSE_RELEASE)
        ops_close_file(m, open);
    else if (open && last.header.opcode == FUSE_RELEASEDIR)
        ops_close_directory(m, open);
}

void succession_restore(struct mount *m)
{
    struct handover *h = m->handover;
    if (h->inheritance->served < 0) /* a crash: the records of a handover may be old by now */
        void_handover(m->ledger);
    /* First, because what an open file needs depends on the kernel's traits. */
    CHECK(ledger_get(m->ledger, KEPT_INIT, 0, m->device, sizeof m->device));
    ledger_each(m->ledger, KEPT_INIT, replay, m);
    client_restore(m->client, restore_file, m);
    ledger_each(m->ledger, KEPT_DIRECTORY, restore_directory, m);
    ledger_each(m->ledger, KEPT_NAME, restore_name, m);
    restore_hints(m);
    finish_close(m);
    h->is_restoring = true;
    ledger_each(m->ledger, KEPT_REQUEST, replay, m);
    h->is_restoring = false;
    void_handover(m->ledger);
}
