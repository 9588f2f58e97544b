/* Which calls of a file may run under its delegation. The gate (gate.c) asks before each call, and
 * reports each call that runs. This file translates the call for the state machine in
 * client/pure/deleg.h, and adds what that cannot know: a mount that the leader has not heard lately
 * (`was_silent`, delegs_are_sure) may have lost its delegations.
 *
 * A *write-back* is the kernel's write of a page that a program has changed through a mapping. The
 * return of a delegation waits for write-backs, so they must not wait for the return. */
#include "client/file/deleg_private.h"

#include <unistd.h>

#include "client/file/resend.h"

#include "common/base/banned.h"

static struct deleg_call deleg_call_of(const struct data_call *call)
{
    struct deleg_call t = {
        .needs = DELEG_MODE_WRITE, .offset = call->offset, .end = call->offset + call->size};
    switch (call->kind) {
    case CALL_READ:
        t.kind = call->is_direct ? DELEG_READ_DIRECT : DELEG_READ;
        t.needs = DELEG_MODE_READ;
        break;
    case CALL_SIZE:
        t.kind = DELEG_SIZE;
        t.needs = DELEG_MODE_READ;
        break;
    case CALL_WRITE:
        if (call->is_writeback)
            t.kind = DELEG_WRITEBACK;
        else if (call->is_direct)
            t.kind = DELEG_CHANGE;
        else
            t.kind = DELEG_WRITE;
        break;
    default:
        t.kind = DELEG_CHANGE;
    }
    return t;
}

/* A flush needs no delegation, and tools take none. */
static bool needs_none(const struct data_call *call)
{
    return call->kind == CALL_FLUSH || !client_is_mount(call->f->c);
}

/* True for a read of one page beyond the end of a file that another mount has truncated. It runs
 * even during a return. Its thread may hold the pages before it, and would return their stale zeros
 * if the file grew while it waited (L67). */
static bool is_awaited_end_read(const struct data_call *call)
{
    if (!delegs_fills_pages(call) || call->offset < file_size(call->f) ||
        call->size > (size_t)sysconf(_SC_PAGESIZE))
        return false;
    const struct file_deleg *t = file_deleg_find(call->f->c, call->f->inode);
    struct deleg_call asked = deleg_call_of(call);
    return t && deleg_awaits_end_read(&t->deleg, &asked, loop_now_ms());
}

/* True if the call may run now. A write-back may run even if the mount is silent, because the
 * leader revokes WRITE only by ending the session. */
bool delegs_may_run(const struct data_call *call)
{
    const struct client *c = call->f->c;
    if (needs_none(call))
        return true;
    const struct file_deleg *t = file_deleg_find(c, call->f->inode);
    struct deleg_call asked = deleg_call_of(call);
    bool is_writeback = asked.kind == DELEG_WRITEBACK;
    /* The call has waited for a precondition at the gate, such as a copy-on-write, and has delayed
     * any return meanwhile. It runs now, because another mount could undo that precondition. */
    if (call->progress.step && t && t->deleg.mode == DELEG_MODE_WRITE)
        return true;
    return t && (is_writeback || (!t->was_silent && delegs_are_sure(c))) &&
           (deleg_may_run(&t->deleg, &asked) || is_awaited_end_read(call));
}

/* True for a write-back of a page from an earlier delegation, which must fail (L66). While a write
 * waits, programs can change its pages, so no write-back counts as late then. */
bool delegs_is_late(const struct data_call *call)
{
    const struct file_deleg *t =
        call->is_writeback ? file_deleg_find(call->f->c, call->f->inode) : NULL;
    struct deleg_call asked = deleg_call_of(call);
    if (!t || !deleg_is_late(&t->deleg, &asked))
        return false;
    LIST_EACH_OF(const struct data_call, held, &file_data_get(call->f)->waiting, node)
        if (deleg_call_of(held).kind == DELEG_WRITE)
            return false;
    return true;
}

/* True if the call may pass those that wait before it. */
bool delegs_overtakes(const struct data_call *call)
{
    return !needs_none(call) &&
           (call->kind == CALL_SIZE || call->is_writeback || is_awaited_end_read(call));
}

/* True for a read into the kernel's page cache. */
bool delegs_fills_pages(const struct data_call *call)
{
    return !needs_none(call) && call->kind == CALL_READ && !call->is_direct;
}

void delegs_ran(const struct data_call *call)
{
    struct file_deleg *t = needs_none(call) ? NULL : file_deleg_find(call->f->c, call->f->inode);
    struct deleg_call asked = deleg_call_of(call);
    if (!t)
        return;
    page_cache_note_call(t, call);
    deleg_ran(&t->deleg, &asked, loop_now_ms());
}

/* The highest mode that a waiting call needs. A mount that has the file open for writing needs
 * WRITE even to read, because a mapping can make any cached page dirty. */
uint8_t delegs_mode_needed(const struct client_file *f)
{
    uint8_t most = DELEG_MODE_NONE;
    if (!f || !f->data)
        return DELEG_MODE_NONE;
    if (file_is_stranded(f))
        return DELEG_MODE_WRITE;
    LIST_EACH_OF(const struct data_call, call, &f->data->waiting, node) {
        uint8_t mode = needs_none(call) ? DELEG_MODE_NONE : deleg_call_of(call).needs;
        most = mode > most ? mode : most;
    }
    return most == DELEG_MODE_READ && file_has_writer(f) ? DELEG_MODE_WRITE : most;
}
