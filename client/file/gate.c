/* The gate of a file: calls pass it in order, and wait there for a delegation or an exclusive
 * operation. */
#include "client/file/data.h"

#include <stdlib.h>

#include "client/file/credit.h"
#include "client/file/deleg_driver.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"

#include "common/base/banned.h"

enum { OVER_MS = 500 }; /* a delegation request may end this early (client/pure/op.c) */

bool gate_must_wait(const struct file_data *fd, enum call_kind kind)
{
    if (fd->gate_closed || !list_empty(&fd->waiting))
        return true;
    return fd->flushes_of_data != 0 && (kind == CALL_WRITE || kind == CALL_RESIZE);
}

void gate_refuse(const struct data_call *call, int status)
{
    if (call->kind == CALL_READ)
        call->read_done(call->arg, status, NULL, 0, 0);
    else if (call->kind == CALL_RESIZE)
        resize_refuse(call->resize, status);
    else
        call->done(call->arg, status);
    buf_unref(call->buf);
}

/* A truncate needs no credit: the leader checks it before the program hears of it. */
static bool pay_for_resize(const struct data_call *call)
{
    struct resize *r = call->resize;
    uint64_t size = file_size(call->f);
    if (r->kind != RESIZE_GROW && r->reserve_end > size)
        return credit_allow_space(call);
    r->growth = r->kind == RESIZE_GROW && r->size > size ? r->size - size : 0;
    return credit_pay_growth(call, r->growth);
}

/* L39: the program may have lost a lock while its call waited. */
static bool must_ask_again(const struct data_call *call)
{
    return (call->kind == CALL_READ || call->kind == CALL_WRITE || call->kind == CALL_RESIZE) &&
           call->lock_losses != call->f->c->lock_losses;
}

static void run_call(struct data_call *call)
{
    struct file_data *fd = file_data_get(call->f);
    if (must_ask_again(call)) {
        gate_refuse(call, -ERR_ASK_AGAIN);
        return;
    }
    delegs_ran(call);
    if (call->has_waited) /* for others: its own time begins now */
        call->deadline_ms = client_deadline(call->f->c);
    if (resize_renews(fd, call))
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
        if (delegs_was_lost(call->f->c, call->f->inode)) {
            resize_refuse(call->resize, -ERR_IO);
            return;
        }
        if (!pay_for_resize(call))
            return;
        gate_close(fd);
        resize_start(call->resize, call->deadline_ms);
        return;
    case CALL_SIZE:
    case CALL_OPEN:
        call->done(call->arg, 0);
        return;
    }
    UNREACHABLE("call %d", call->kind);
}

static bool overtakes(const struct file_data *fd, const struct data_call *call)
{
    return !fd->gate_closed && fd->flushes_of_data == 0 && delegs_overtakes(call);
}

void gate_submit(struct data_call *call)
{
    struct file_data *fd = file_data_get(call->f);
    struct client *c = call->f->c;
    uint64_t inode = call->f->inode;
    call->lock_losses = c->lock_losses;
    bool is_next = !gate_must_wait(fd, call->kind) || overtakes(fd, call);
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
    delegs_check(c, inode);
}

static void run_waiting(struct data_call *call)
{
    struct client_file *f = call->f;
    list_remove(&call->node);
    run_call(call);
    file_drop(f);
    free(call);
}

static bool is_held_up(const struct file_data *fd, const struct data_call *call)
{
    return fd->gate_closed ||
           (fd->flushes_of_data != 0 && (call->kind == CALL_WRITE || call->kind == CALL_RESIZE));
}

/* Calls run in order, except those that may overtake (delegs_overtakes). */
static struct data_call *next_call(const struct file_data *fd)
{
    bool is_first = true;
    LIST_EACH_OF(struct data_call, call, &fd->waiting, node) {
        if (!is_held_up(fd, call) && (is_first || delegs_overtakes(call)) && delegs_may_run(call))
            return call;
        is_first = false;
    }
    return NULL;
}

void gate_check(struct file_data *fd)
{
    struct client_file *f = file_hold(fd->f);
    for (struct data_call *call; (call = next_call(fd)) != NULL;)
        run_waiting(call);
    file_drop(f);
}

void gate_run(struct file_data *fd, uint8_t hold)
{
    struct client_file *f = file_hold(fd->f);
    struct list all;
    list_take_all(&all, &fd->waiting);
    while (!list_empty(&all)) {
        struct data_call *call = CONTAINER_OF(all.next, struct data_call, node);
        bool writes = call->kind != CALL_READ && call->kind != CALL_SIZE;
        if (is_held_up(fd, call) || (writes && hold != DELEG_MODE_WRITE)) {
            list_remove(&call->node);
            list_append(&fd->waiting, &call->node);
        } else {
            run_waiting(call);
        }
    }
    file_drop(f);
}

void gate_close(struct file_data *fd)
{
    CHECK(!fd->gate_closed);
    fd->gate_closed = true;
}

void gate_put_back(const struct data_call *call)
{
    struct data_call *again = xmalloc(sizeof *again);
    *again = *call;
    file_hold(again->f);
    list_prepend(&again->f->data->waiting, &again->node);
    gate_close(again->f->data);
}

void gate_open(struct file_data *fd)
{
    struct client_file *f = file_hold(fd->f);
    fd->gate_closed = false;
    gate_check(fd);
    delegs_check(f->c, f->inode);
    file_drop(f);
}

void gate_end_call(struct data_call *call, int status)
{
    gate_refuse(call, status);
    file_drop(call->f);
    free(call);
}

void gate_fail(struct file_data *fd, int status)
{
    struct client_file *f = file_hold(fd->f);
    bool may_pass = err_retry(status) != RETRY_NEVER;
    uint64_t over_ms = loop_now_ms() + OVER_MS;
    struct list all;
    list_init(&all);
    LIST_EACH(node, &fd->waiting) {
        const struct data_call *call = CONTAINER_OF(node, struct data_call, node);
        if (call->kind == CALL_FLUSH || (may_pass && call->deadline_ms > over_ms))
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
