/* One kernel request from its arrival to its answer. */
#include "fuse/request.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "fuse/caller.h"
#include "fuse/notify.h"

#include "common/base/banned.h"

static void on_interrupt_timer(void *arg)
{
    struct request *r = arg;
    if (!r->req)
        return;
    if (!caller_is_dying(fuse_req_ctx(r->req)->pid)) {
        loop_timer_start_ms(&r->timer,
                            REQUEST_INTERRUPT_MS); /* the kernel tells of one signal only */
        return;
    }
    if (r->append.is_placed) { /* it waits for room; what goes wrong now a flush tells */
        fuse_reply_write(r->req, r->size);
    } else {
        r->append.is_unwanted = true;
        fuse_reply_err(r->req, EINTR);
    }
    r->req = NULL;
}

static void on_interrupt(fuse_req_t req, void *arg)
{
    struct request *r = arg;
    (void)req;
    if (!loop_timer_is_running(&r->timer))
        loop_timer_start_ms(&r->timer, REQUEST_INTERRUPT_MS);
}

struct request *request_new(fuse_req_t req)
{
    struct request *r = calloc(1, sizeof *r);
    CHECK(r);
    r->m = request_mount(req);
    r->req = req;
    loop_timer_init(&r->timer, r->m->loop, on_interrupt_timer, r);
    fuse_req_interrupt_func(req, on_interrupt, r);
    return r;
}

fuse_req_t request_end(struct request *r)
{
    fuse_req_t req = r->req;
    loop_timer_stop(&r->timer);
    if (req)
        fuse_req_interrupt_func(req, NULL, NULL);
    free(r);
    return req;
}

void request_end_status(struct request *r, int status)
{
    fuse_req_t req = request_end(r);
    if (req)
        fuse_reply_err(req, err_errno(status));
}

void request_note_refusal(struct request *r)
{
    if (r->req)
        refusals_add(&r->m->refusals, fuse_req_ctx(r->req)->pid, r->inode);
}

static void on_size_told(void *arg)
{
    struct request *r = arg;
    r->m->sizes_under_way--;
    if (!r->m->ended)
        client_size_told(r->m->client, r->inode, r->offset);
    r->then(r);
}

/* An answer is not enough: the kernel throws its size away when it has dropped pages since it
 * asked. */
void request_tell_size(struct request *r, loop_fn *then)
{
    if (r->m->ended || !client_size_is_news(r->m->client, r->inode, &r->offset)) {
        then(r);
        return;
    }
    r->then = then;
    r->m->sizes_under_way++;
    notify_size(r->m->notify, r->inode, r->offset, on_size_told, r);
}

void request_on_done(void *arg, int status)
{
    request_end_status(arg, status);
}

void request_on_attr_done(void *arg, int status, const struct wire_attr *attr)
{
    (void)attr;
    request_end_status(arg, status);
}

static int read_groups(void *arg, uint32_t *ret_groups, unsigned count_max)
{
    _Static_assert(sizeof(gid_t) == sizeof(uint32_t), "groups are sent as 32 bits");
    return fuse_req_getgroups(arg, (int)count_max, ret_groups);
}

struct client_caller request_caller(fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    struct client_caller who = {.uid = ctx->uid, .gid = ctx->gid, .umask = ctx->umask};
    if (ctx->uid == 0 || ctx->pid == 0)
        return who; /* root needs none; the kernel itself has none */
    const struct group_entry *e = group_cache_get(&request_mount(req)->groups, ctx->pid, ctx->uid,
                                                  ctx->gid, loop_now_ms(), read_groups, req);
    who.groups = e->groups;
    who.group_count = e->count;
    return who;
}
