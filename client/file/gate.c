/* The gate of a file: every call on its data passes here, and waits in `fd->waiting` if it cannot
 * run yet. A call waits while:
 * - the mount lacks the delegation that the call needs, or is returning it (deleg_calls.c);
 * - the gate is *closed*, because a resize runs or the first call waits for a precondition;
 * - an earlier call waits. Only size queries, write-backs of mapped pages and some reads at the
 *   file's end may overtake, because the return of a delegation can depend on them;
 * - for a write or resize: a flush still waits for the replies to earlier writes.
 *
 * A *resize* (resize.c) is any operation that needs the file for itself: a truncate, a fallocate, a
 * clone, or the work for a precondition.
 *
 * When its turn has come, a write or resize must meet the preconditions in `steps`. At the first
 * one that fails, the gate closes with the call first in line. Either the step starts a resize that
 * makes the precondition true, or the gate retries every RETRY_MS until the deadline. When the gate
 * opens, the call checks the steps again from the first.
 *
 * Example: a write to a chunk that a snapshot shares fails check_frozen. Its step copies the chunk
 * while later calls wait. The write then passes all steps, and enters the buffer.
 *
 * A file is *unclean* if its chunks may have bytes beyond its end. A delegation was *lost* if its
 * session has ended. The steps then start no renewal, copy or zeroing, and neither do they for a
 * stranded file. A write only enters the buffer, and resend.c prepares the chunks for all of it. A
 * resize waits for that, or fails under a lost delegation. */
#include "client/file/data.h"

#include <stdlib.h>

#include "client/core/tail.h"
#include "client/file/credit.h"
#include "client/file/deleg_driver.h"
#include "client/file/resend.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"

#include "common/base/banned.h"

enum {
    OVER_MS = 500, /* a delegation request may end this early (client/pure/op.c) */
    RETRY_MS = 10, /* as often as credit.c may ask the leader */
};

/* The flushes of a stranded file hold no write, because the return of its delegation may wait for
 * one, and they wait for that return. */
static bool is_held_up(const struct file_data *fd, enum call_kind kind)
{
    if (fd->gate_closed)
        return true;
    if (file_is_stranded(fd->f))
        return kind == CALL_RESIZE && fd->f->resend == RESEND_DUE;
    return fd->flushes_of_data != 0 && (kind == CALL_WRITE || kind == CALL_RESIZE);
}

/* True if a new call of this kind would wait for other calls. */
bool gate_must_wait(const struct file_data *fd, enum call_kind kind)
{
    return !list_empty(&fd->waiting) || is_held_up(fd, kind);
}

/* Ends the call with an error, through the callback of its kind. */
static void refuse(const struct data_call *call, int status)
{
    if (call->kind == CALL_READ && call->f->data)
        status = read_note_failure(call->f->data, call->is_retry, status);
    if (call->kind == CALL_READ)
        call->read_done(call->arg, status, NULL, 0, 0);
    else if (call->kind == CALL_RESIZE)
        resize_refuse(call->resize, status);
    else
        call->done(call->arg, status);
    buf_unref(call->buf);
}

static void close_gate(struct file_data *fd)
{
    CHECK(!fd->gate_closed);
    fd->gate_closed = true;
}

/* ---- the preconditions of a write or resize ---- */

/* Gives the result of a step to the call that has waited for it. That call is the first in line,
 * unless it has failed meanwhile. */
static void on_step_ended(void *arg, int status)
{
    const struct file_data *fd = arg;
    if (list_empty(&fd->waiting))
        return;
    struct data_call *call = CONTAINER_OF(fd->waiting.next, struct data_call, node);
    bool is_late = status != 0 && err_retry(status) == RETRY_LATER;
    bool starts_again = (status == -ERR_ASK_AGAIN && call->kind == CALL_WRITE) ||
                        (is_late && call->is_writeback); /* which no program would repeat */
    if (call->progress.step && starts_again)
        call->progress = (struct gate_progress){0};
    else if (call->progress.step)
        call->progress.status = status;
}

/* True if the steps may change the file for this call. */
static bool may_prepare(const struct client_file *f)
{
    return !delegs_was_lost(f->c, f->inode) && !file_is_stranded(f);
}

static void start_resize_for(const struct data_call *call, struct resize *take_resize)
{
    take_resize->done_plain = on_step_ended;
    take_resize->arg = take_resize->fd;
    resize_start(take_resize, call->deadline_ms);
}

static bool is_truncate(const struct data_call *call)
{
    return call->kind == CALL_RESIZE && call->resize->kind == RESIZE_TRUNCATE;
}

/* An unclean file needs a new chunk generation before it changes. That marks its chunks as old, so
 * the bytes that a dead writer has left beyond the end are zeroed before they can show (D9). A
 * truncate that does not grow the file raises the generation by itself. But only a renewal comes
 * before check_map, and so settles a request without a reply. */
static int check_generation(const struct data_call *call)
{
    const struct client_file *f = call->f;
    if (is_truncate(call) && call->resize->size <= file_size(f) && !f->may_lack_slots)
        return 0;
    return delegs_is_unclean(f->c, f->inode) && may_prepare(f) ? GATE_WAIT : 0;
}

static void renew_generation(const struct data_call *call)
{
    struct client_caller writer = {.uid = call->uid, .gid = call->gid, .flags = call->marks};
    const struct client_caller *who = call->kind == CALL_RESIZE ? &call->resize->who : &writer;
    struct resize *renewal = resize_new(call->f->data, RESIZE_RENEW, who);
    renewal->by_handle = !is_truncate(call) || call->resize->by_handle;
    start_resize_for(call, renewal);
}

/* A tool that will get no further session must not buffer data, or wait for one. A mount has lost
 * its delegations then, so check_loss fails its calls. */
static int check_session(const struct data_call *call)
{
    return client_is_mount(call->f->c) ? 0 : call->f->c->session.over;
}

/* Changes wait during the pause for a snapshot, so that none lands in it (F12). But a call that has
 * already run a step continues until this client has voted for the file. Otherwise frequent
 * snapshots could keep it from ever finishing. */
static int check_snapshot(const struct data_call *call)
{
    const struct participant *p = &call->f->c->pause;
    bool has_voted = p->voted == PAUSE_PREPARE || (p->has_voted_but && !call->f->is_left_out);
    bool has_begun = call->progress.steps_done > 0 && !has_voted;
    if (!client_is_mount(call->f->c) && call->f->may_lack_slots && call->f->c->session.id == 0)
        return GATE_WAIT; /* a tool learns the epoch with its next session */
    return participant_holds_writes(p) && !has_begun ? GATE_WAIT : 0;
}

/* After a snapshot, the leader must freeze the file's chunks before their next change. It does so
 * when it renews the generation, truncates or clones. `writable_epoch` is the last snapshot epoch
 * for which that is settled. A truncate to 0 needs no renewal. Any other may grow the file, and
 * would then zero its gap before the leader hears of it. */
static int check_epoch(const struct data_call *call)
{
    const struct client_file *f = call->f;
    if (is_truncate(call) && call->resize->size == 0)
        return 0;
    return f->owner->writable_epoch < f->c->pause.snapshot_epoch && may_prepare(f) ? GATE_WAIT : 0;
}

/* The chunk map must be complete. A truncate by name has no map yet. After a truncate, clone or
 * copy-on-write without a reply the map may be out of date. The renewal above has settled the
 * outcome of that request, so a new map is right. */
static int check_map(const struct data_call *call)
{
    const struct client_file *f = call->f;
    bool is_known = chunk_map_is_loaded(file_map(f)) && !f->may_lack_slots;
    return is_known || file_is_stranded(f) ? 0 : GATE_WAIT;
}

static void load_map(const struct data_call *call)
{
    start_resize_for(call, resize_new(call->f->data, RESIZE_MAP, &(struct client_caller){0}));
}

static bool has_frozen(const struct client_file *f, uint64_t from, uint64_t end,
                       uint32_t *ret_index)
{
    return chunk_map_find_frozen(file_map(f), f->attr.frozen_below, from, end, ret_index);
}

/* Finds a frozen chunk that the call would change, also by zeroing a gap. */
static bool meets_frozen(const struct data_call *call, uint32_t *ret_index)
{
    const struct client_file *f = call->f;
    const struct resize *r = call->resize;
    uint64_t size = file_size(f), offset = call->append ? size : call->offset;
    if (call->kind == CALL_WRITE)
        return has_frozen(f, offset < size ? offset : size, offset + call->size, ret_index);
    return has_frozen(f, r->zero_from, r->zero_end, ret_index) ||
           has_frozen(f, r->reserve_from, r->reserve_end, ret_index) ||
           has_frozen(f, size, r->size, ret_index);
}

static int check_frozen(const struct data_call *call)
{
    uint32_t index;
    return meets_frozen(call, &index) && may_prepare(call->f) ? GATE_WAIT : 0;
}

static void start_cow(const struct data_call *call)
{
    struct resize *r = resize_new(call->f->data, RESIZE_COW, &(struct client_caller){0});
    (void)meets_frozen(call, &r->cow.index);
    if (r->cow.index == call->progress.cow_index) /* P6: a yield gives it no more time */
        r->cow.deadline_ms = call->progress.cow_deadline_ms;
    start_resize_for(call, r);
}

/* Asks whether the copy-on-write `r` shall end unfinished, because only it delays the return of the
 * delegation (F33). If so, its call starts its steps again under the next delegation. A write-back
 * cannot yield: its page must be stored before the delegation is returned. */
bool gate_yield(const struct resize *r)
{
    if (!delegs_awaits_gate(r->f->c, r->f->inode) || list_empty(&r->fd->waiting))
        return false;
    struct data_call *call = CONTAINER_OF(r->fd->waiting.next, struct data_call, node);
    if (!call->progress.step || call->is_writeback)
        return false;
    call->progress =
        (struct gate_progress){.cow_index = r->cow.index, .cow_deadline_ms = r->deadline_ms};
    call->has_waited = true;
    return true;
}

/* A write beyond the end would expose what an old chunk has in the gap. A resize zeroes its gap by
 * itself. */
static int check_gap(const struct data_call *call)
{
    const struct client_file *f = call->f;
    if (call->kind != CALL_WRITE || call->append || call->is_writeback)
        return 0;
    return may_prepare(f) && resize_meets_old_bytes(f, call->offset) ? GATE_WAIT : 0;
}

static void zero_gap(const struct data_call *call)
{
    struct resize *gap = resize_new(call->f->data, RESIZE_GAP, &(struct client_caller){0});
    gap->size = call->offset;
    start_resize_for(call, gap);
}

/* True for a write beyond the end by a handle that has an unreported error. The file may have lost
 * its end, and the program continues at its old offset. The lost bytes would become a hole, which
 * reads as zeros. */
static bool hides_loss(const struct data_call *call)
{
    return call->kind == CALL_WRITE && call->errors_told != call->f->error_count && !call->append &&
           call->offset > file_size(call->f);
}

/* A change fails if its delegation was lost, because other mounts may have written newer data since
 * (L16), unless it is a write that can wait for the proof that none has. It also fails if it would
 * hide a loss. */
static int check_loss(const struct data_call *call)
{
    const struct client_file *f = call->f;
    if (delegs_was_lost(f->c, f->inode) && !(call->kind == CALL_WRITE && resend_has_base(f)))
        return -ERR_IO;
    if (hides_loss(call))
        return f->error;
    return 0;
}

/* The bytes by which the client will raise the size on its own. A truncate has none: the leader
 * checks it before the program hears of it. */
static uint64_t growth_by(const struct data_call *call)
{
    uint64_t size = file_size(call->f), end = 0;
    if (call->kind == CALL_WRITE && !call->is_writeback)
        end = (call->append ? size : call->offset) + call->size;
    else if (call->kind == CALL_RESIZE && call->resize->kind == RESIZE_GROW)
        end = call->resize->size;
    return end > size ? end - size : 0;
}

static bool reserves_beyond_end(const struct data_call *call)
{
    return call->kind == CALL_RESIZE && call->resize->kind != RESIZE_GROW &&
           call->resize->reserve_end > file_size(call->f);
}

/* In the prepare phase of a pause for a quota, no file may grow: the leader relies on the sizes
 * that it has (Q1). check_snapshot handles the pause for a snapshot. */
static int check_pause(const struct data_call *call)
{
    if (!participant_is_blocked(&call->f->c->pause) || call->f->c->pause.holds_writes)
        return 0;
    return growth_by(call) != 0 || reserves_beyond_end(call) ? GATE_WAIT : 0;
}

/* Pays for the call's growth from the credit of its quota. Under the limit of a user or group, a
 * reservation beyond the end is only a hint, and that part of it is dropped. */
static int check_credit(const struct data_call *call)
{
    if (!reserves_beyond_end(call))
        return credit_pay_growth(call->f, growth_by(call));
    struct resize *r = call->resize;
    uint64_t size = file_size(call->f);
    bool is_hint = false;
    int status = credit_allow_space(call->f, r->reserve_end - size, &is_hint);
    if (is_hint && r->reserve_from < size)
        r->reserve_end = size;
    else if (is_hint)
        r->reserve_from = r->reserve_end = 0;
    return status;
}

struct gate_step {
    int (*check)(const struct data_call *call); /* 0, GATE_WAIT or an error */
    /* Starts the work that makes the precondition true, and that ends with on_step_ended and
     * gate_open. NULL: the gate only retries. Either way the earlier steps are checked again,
     * because a flush may fail meanwhile, or a snapshot may come. */
    void (*start)(const struct data_call *call);
    bool is_once;      /* not checked again after it, or a later step, has run */
    bool prefers_loss; /* if the wait fails after a loss, the call reports that loss */
};

/* The generation decides which chunks are frozen or old, so it comes before copy-on-write and gaps.
 * Credit is last, because its check spends it. */
static const struct gate_step steps[] = {
    {.check = check_session},
    {.check = check_snapshot, .prefers_loss = true},
    {.check = check_generation, .start = renew_generation, .is_once = true},
    {.check = check_epoch, .start = renew_generation},
    {.check = check_map, .start = load_map},
    {.check = check_frozen, .start = start_cow},
    {.check = check_gap, .start = zero_gap, .is_once = true, .prefers_loss = true},
    {.check = check_loss},
    {.check = check_pause, .prefers_loss = true},
    {.check = check_credit, .prefers_loss = true},
};

/* Closes the gate, with a copy of the call first in line. Returns GATE_WAIT or -ERR_TIMEOUT. */
static int wait_for(const struct data_call *call, const struct gate_step *step)
{
    struct file_data *fd = call->f->data;
    struct client *c = call->f->c;
    uint64_t give_up_ms = call->progress.give_up_ms;
    if (!step->start && !call->is_writeback && give_up_ms != 0 && loop_now_ms() >= give_up_ms)
        return -ERR_TIMEOUT;
    struct data_call *copy = xmalloc(sizeof *copy);
    *copy = *call;
    copy->progress.step = step;
    file_hold(copy->f);
    list_prepend(&fd->waiting, &copy->node);
    close_gate(fd);
    if (step->start) {
        copy->progress.steps_done = (unsigned)(step - steps) + 1;
        copy->progress.give_up_ms = 0;
        step->start(call); /* may end at once, and run the copy */
        return GATE_WAIT;
    }
    if (give_up_ms == 0)
        copy->progress.give_up_ms = client_deadline(c);
    list_append(&c->data->retrying, &fd->retry_node);
    if (!loop_timer_is_running(&c->data->retry_timer))
        loop_timer_start_ms(&c->data->retry_timer, RETRY_MS);
    return GATE_WAIT;
}

/* Returns 0 if the call runs now, GATE_WAIT if a copy of it waits, or its error. */
static int pass_steps(const struct data_call *call)
{
    const struct gate_progress *progress = &call->progress;
    if (progress->status != 0) {
        int loss = progress->step->prefers_loss ? check_loss(call) : 0;
        return loss != 0 ? loss : progress->status;
    }
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        int status = i < progress->steps_done && steps[i].is_once ? 0 : steps[i].check(call);
        if (status != 0)
            return status == GATE_WAIT ? wait_for(call, &steps[i]) : status;
    }
    return 0;
}

/* Checks the preconditions again for all files whose first call waits for a retry. If `status` is
 * an error, the call of this inode fails with it. */
void gate_retry_all(struct client *c, uint64_t inode, int status)
{
    struct list all;
    if (c->closing)
        return;
    list_take_all(&all, &c->data->retrying);
    while (!list_empty(&all)) {
        struct file_data *fd = CONTAINER_OF(all.next, struct file_data, retry_node);
        list_remove(&fd->retry_node);
        if (fd->f->inode == inode)
            on_step_ended(fd, status);
        gate_open(fd);
    }
}

/* ---- the order of calls ---- */

/* True if the client has lost a file lock while the call waited. The call must not run without its
 * program's lock, so it ends with ERR_ASK_AGAIN, and is checked anew (L39). */
static bool may_have_lost_lock(const struct data_call *call)
{
    return (call->kind == CALL_READ || call->kind == CALL_WRITE || call->kind == CALL_RESIZE) &&
           call->lock_losses != call->f->c->lock_losses;
}

/* After a wait for the delegation, a change gets a full timeout again. A read keeps its deadline,
 * but gets at least READ_GRACE_MS. */
static uint64_t deadline_after_wait(const struct data_call *call)
{
    uint64_t least_ms = loop_now_ms() + READ_GRACE_MS;
    if (call->kind != CALL_READ)
        return client_deadline(call->f->c);
    return call->deadline_ms > least_ms ? call->deadline_ms : least_ms;
}

/* The call's turn has come. Checks its preconditions, and passes it to the code for its kind. */
static void run_call(struct data_call *call)
{
    struct file_data *fd = file_data_get(call->f);
    if (may_have_lost_lock(call)) {
        refuse(call, -ERR_ASK_AGAIN);
        return;
    }
    delegs_ran(call);
    if (call->has_waited)
        call->deadline_ms = deadline_after_wait(call);
    int status = call->kind == CALL_WRITE || call->kind == CALL_RESIZE ? pass_steps(call) : 0;
    if (status < 0 && call->is_writeback)
        file_fail_write_back(call->f, status);
    if (status < 0)
        refuse(call, status);
    if (status != 0)
        return;
    switch (call->kind) {
    case CALL_READ:
        if (delegs_must_read_again(call))
            call->read_done(call->arg, -ERR_IO, NULL, 0, 0);
        else
            read_start(call);
        return;
    case CALL_WRITE:
        write_run(call);
        return;
    case CALL_FLUSH:
        flush_start(fd, call->flush, call->deadline_ms, call->done, call->arg);
        return;
    case CALL_RESIZE:
        tail_drop(call->f->c, call->f->inode);
        if (resize_try_locally(call->resize))
            return;
        call->resize->growth = growth_by(call);
        close_gate(fd);
        resize_start(call->resize, call->deadline_ms);
        return;
    case CALL_SIZE:
    case CALL_OPEN:
        call->done(call->arg, 0);
        return;
    }
    UNREACHABLE("call %d", call->kind);
}

static bool may_overtake(const struct file_data *fd, const struct data_call *call)
{
    return !is_held_up(fd, CALL_WRITE) && delegs_overtakes(call);
}

/* These calls change nothing, so they can simply time out while they wait. */
static bool has_timer(const struct data_call *call)
{
    return call->kind == CALL_READ || call->kind == CALL_SIZE || call->kind == CALL_OPEN;
}

/* A waiting call needs a timer of its own, because the request that it waits for may have a later
 * deadline (P6). */
static void on_call_late(void *arg)
{
    struct data_call *call = arg;
    struct client_file *f = file_hold(call->f);
    list_remove(&call->node);
    gate_end_call(call, -ERR_TIMEOUT);
    gate_resume(f->data);
    delegs_resume(f->c, f->inode);
    file_drop(f);
}

static void stop_timer(struct data_call *call)
{
    if (has_timer(call))
        loop_timer_stop(&call->timer);
}

/* Runs the call at once, or queues a copy of it. */
void gate_submit(struct data_call *call)
{
    struct file_data *fd = file_data_get(call->f);
    struct client *c = call->f->c;
    uint64_t inode = call->f->inode;
    call->lock_losses = c->lock_losses;
    bool is_next = !gate_must_wait(fd, call->kind) || may_overtake(fd, call);
    if (is_next && delegs_may_run(call)) {
        file_hold(call->f);
        run_call(call);
        file_drop(call->f);
        return;
    }
    struct data_call *copy = xmalloc(sizeof *copy);
    *copy = *call;
    copy->has_waited = !delegs_may_run(call);
    file_hold(copy->f);
    list_append(&fd->waiting, &copy->node);
    if (!list_empty(&fd->closer_node))
        close_behind_hurry(c);
    /* The timer is a little late, so that a delegation request that fails now gives the reason. */
    if (has_timer(copy)) {
        loop_timer_init(&copy->timer, c->loop, on_call_late, copy);
        loop_timer_start_at_ms(&copy->timer, copy->deadline_ms + OVER_MS);
    }
    delegs_resume(c, inode);
}

static void run_waiting(struct data_call *call)
{
    struct client_file *f = call->f;
    list_remove(&call->node);
    stop_timer(call);
    run_call(call);
    file_drop(f);
    free(call);
}

/* Calls run in order, except those that may overtake (delegs_overtakes). */
static struct data_call *next_call(const struct file_data *fd)
{
    bool is_first = true;
    LIST_EACH_OF(struct data_call, call, &fd->waiting, node) {
        if (!is_held_up(fd, call->kind) && (is_first || delegs_overtakes(call)) &&
            delegs_may_run(call))
            return call;
        is_first = false;
    }
    return NULL;
}

/* Runs all waiting calls that may run now. */
void gate_resume(struct file_data *fd)
{
    struct client_file *f = file_hold(fd->f);
    resend_resume(fd);
    for (struct data_call *call; (call = next_call(fd)) != NULL;)
        run_waiting(call);
    file_drop(f);
}

/* Runs the waiting calls that the delegation `mode` allows, although it is being returned. The
 * kernel's invalidation may be waiting for a page that one of them has locked. */
void gate_run(struct file_data *fd, uint8_t mode)
{
    struct client_file *f = file_hold(fd->f);
    struct list all;
    list_take_all(&all, &fd->waiting);
    while (!list_empty(&all)) {
        struct data_call *call = CONTAINER_OF(all.next, struct data_call, node);
        bool writes = call->kind != CALL_READ && call->kind != CALL_SIZE;
        if (is_held_up(fd, call->kind) || (writes && mode != DELEG_MODE_WRITE)) {
            list_remove(&call->node);
            list_append(&fd->waiting, &call->node);
        } else {
            run_waiting(call);
        }
    }
    file_drop(f);
}

/* The same for the first waiting truncate alone. */
void gate_run_truncate(struct file_data *fd)
{
    LIST_EACH_OF(struct data_call, call, &fd->waiting, node) {
        if (!is_truncate(call) || is_held_up(fd, call->kind))
            continue;
        struct client_file *f = file_hold(fd->f);
        run_waiting(call);
        file_drop(f);
        return;
    }
}

/* The operation that had closed the gate has ended. */
void gate_open(struct file_data *fd)
{
    struct client_file *f = file_hold(fd->f);
    fd->gate_closed = false;
    gate_resume(fd);
    delegs_resume(f->c, f->inode);
    file_drop(f);
}

/* Fails and frees a call that was taken out of `fd->waiting`. The kernel does not repeat a
 * write-back, so its page is lost. */
void gate_end_call(struct data_call *call, int status)
{
    stop_timer(call);
    if (call->is_writeback && !call->f->c->closing)
        file_fail_write_back(call->f, status);
    refuse(call, status);
    file_drop(call->f);
    free(call);
}

/* Fails the waiting calls. If the error is temporary, those with time left keep waiting, and
 * so do write-backs. */
static void fail_waiting(struct file_data *fd, int status, bool with_flushes)
{
    struct client_file *f = file_hold(fd->f);
    bool is_temporary = err_retry(status) != RETRY_NEVER;
    uint64_t over_ms = loop_now_ms() + OVER_MS;
    struct list all;
    list_init(&all);
    LIST_EACH(node, &fd->waiting) {
        const struct data_call *call = CONTAINER_OF(node, struct data_call, node);
        if ((call->kind == CALL_FLUSH && !with_flushes) ||
            (is_temporary && (call->is_writeback || call->deadline_ms > over_ms)))
            continue;
        list_remove(node);
        list_append(&all, node);
    }
    while (!list_empty(&all)) {
        struct data_call *call = CONTAINER_OF(all.next, struct data_call, node);
        list_remove(&call->node);
        gate_end_call(call, status);
    }
    file_drop(f);
}

/* The delegation was not granted. Flushes need none, so they stay. */
void gate_fail(struct file_data *fd, int status)
{
    fail_waiting(fd, status, false);
}

/* ---- a predecessor's file ---- */

/* Repeats the request after a temporary error. After any other error, the file's handles fail. */
static void on_loaded(void *arg, int status)
{
    struct client_file *f = arg;
    struct client *c = f->c;
    if (status != 0)
        fail_waiting(f->data, status == -ERR_STALE_HANDLE ? -ERR_IO : status, true);
    if (status != 0 && err_retry(status) != RETRY_NEVER && !c->closing && !c->session.over) {
        file_refresh(f, client_deadline(f->c), on_loaded, f);
        return;
    }
    f->is_gone = status != 0;
    gate_open(f->data);
}

/* Closes the gate of a file that a successor has inherited, until its size and chunk map are
 * loaded. Otherwise a read would find an empty file, and an append would land at offset 0 (L47). */
void gate_await_map(struct client_file *f)
{
    close_gate(file_data_get(f));
    file_refresh(f, client_deadline(f->c), on_loaded, f);
}
