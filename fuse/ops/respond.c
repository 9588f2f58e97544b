/* Ends the kernel's requests: first the replies that the mount writes, then those of libfuse. */
#include "fuse/ops/respond.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>

#include "client/api/page_cache.h"
#include "common/base/check.h"
#include "fuse/kernel/timing.h"
#include "fuse/ops/lock_filter.h"
#include "fuse/ops/trace.h"

#include "common/base/banned.h"

struct mount *respond_claim(fuse_req_t req)
{
    struct mount *m = fuse_req_userdata(req);
    if (m->unclaimed) {
        (void)map_put(&m->claimed, (uintptr_t)req, m->unclaimed);
        m->unclaimed = nullptr;
    }
    return m;
}

static struct timed_call *release_claim(struct mount *m, fuse_req_t req)
{
    struct timed_call *call = map_remove(&m->claimed, (uintptr_t)req);
    CHECK(call);
    return call;
}

void respond_count(void *arg, void *take_call)
{
    struct mount *m = arg;
    struct timed_call *call = take_call;
    if (!m->ended) { /* else the client may be gone */
        barriers_on_reply(&m->barriers, &call->barrier, loop_now_ms());
        client_count_call(m->client, &call->call);
        if (m->trace)
            trace_add(m, call);
    }
    free(call);
}

/* ---- written by the mount ---- */

struct message {
    struct timed_call *call;
    struct fuse_out_header header;
    struct iovec parts[1 + CLIENT_READ_PIECES_MAX];
    int count;
};

/* Ends the call, and makes its reply. */
static void message_init(struct message *out, struct mount *m, struct timed_call *call, int error,
                         const struct slice *pieces, unsigned count)
{
    size_t size = 0;
    CHECK(count <= CLIENT_READ_PIECES_MAX);
    for (unsigned i = 0; i < count; i++) {
        out->parts[1 + i] = (struct iovec){(void *)(uintptr_t)pieces[i].data, pieces[i].size};
        size += pieces[i].size;
    }
    out->call = call;
    out->header = (struct fuse_out_header){.len = (uint32_t)(sizeof out->header + size),
                                           .error = -error,
                                           .unique = call->barrier.unique};
    out->parts[0] = (struct iovec){&out->header, sizeof out->header};
    out->count = 1 + (int)count;
    timing_end(&m->calls, call, error, size);
}

/* The buffer of a direct read may be a mapped file of this mount. Writing the reply can then block
 * on a page lock that only the loop releases, so a worker writes it (L71). */
static bool may_block(const struct mount *m, const struct timed_call *call)
{
    return call->is_direct_read && m->mappable_count > 0;
}

/* The write fails only if the request or the connection is gone. */
static void send_now(struct mount *m, const struct message *out)
{
    respond_count(m, out->call);
    (void)!writev(fuse_session_fd(m->session), out->parts, out->count);
}

static void send_in_order(struct mount *m, const struct message *out)
{
    bulk_replies_await(m->loop);
    if (may_block(m, out->call)) {
        barriers_before_reply(&m->barriers, &out->call->barrier);
        side_replies_send(m->side_replies, out->parts, out->count, out->call);
    } else {
        send_now(m, out);
    }
}

void respond_refuse(struct mount *m, struct timed_call *call, int error)
{
    struct message out;
    if (lock_filter_takes_reply(m->lock_filter, call->barrier.unique, error))
        return;
    message_init(&out, m, call, error, nullptr, 0);
    send_in_order(m, &out);
}

void respond_error(fuse_req_t req, int error)
{
    struct mount *m = respond_claim(req);
    respond_refuse(m, release_claim(m, req), error);
    fuse_reply_none(req);
}

/* Takes the call of a request that has succeeded, and so does not begin again. */
static struct timed_call *take_success(struct mount *m, fuse_req_t req)
{
    struct timed_call *call = release_claim(m, req);
    (void)lock_filter_takes_reply(m->lock_filter, call->barrier.unique, 0);
    return call;
}

void respond_pieces(fuse_req_t req, const struct slice *pieces, unsigned count)
{
    struct mount *m = respond_claim(req);
    struct message out;
    message_init(&out, m, take_success(m, req), 0, pieces, count);
    send_in_order(m, &out);
    fuse_reply_none(req);
}

void respond_data(fuse_req_t req, const void *data, size_t size)
{
    respond_pieces(req, &(struct slice){data, size}, 1);
}

void respond_full_read(fuse_req_t req, const struct slice *pieces, unsigned count)
{
    struct mount *m = respond_claim(req);
    struct message out;
    message_init(&out, m, take_success(m, req), 0, pieces, count);
    if (may_block(m, out.call))
        send_in_order(m, &out);
    else if (bulk_replies_take(&m->bulk_replies, out.parts, out.count, out.call))
        barriers_before_reply(&m->barriers, &out.call->barrier);
    else
        send_now(m, &out);
    fuse_reply_none(req);
}

/* ---- written by libfuse ---- */

/* `counted_error` and `bytes` are for the statistics. */
static void end_call(fuse_req_t req, int counted_error, size_t bytes)
{
    struct mount *m = respond_claim(req);
    struct timed_call *call = take_success(m, req);
    timing_end(&m->calls, call, counted_error, bytes);
    bulk_replies_await(m->loop);
    respond_count(m, call);
}

int respond_open(fuse_req_t req, const struct fuse_file_info *info)
{
    end_call(req, 0, 0);
    return fuse_reply_open(req, info);
}

int respond_create(fuse_req_t req, const struct fuse_entry_param *entry,
                   const struct fuse_file_info *info)
{
    end_call(req, 0, 0);
    return fuse_reply_create(req, entry, info);
}

void respond_entry(fuse_req_t req, const struct fuse_entry_param *entry)
{
    bool is_negative = entry->ino == 0; /* the kernel may cache that the name is absent */
    end_call(req, is_negative ? ENOENT : 0, 0);
    (void)fuse_reply_entry(req, entry);
}

void respond_attr(fuse_req_t req, const struct stat *st, double valid_s)
{
    end_call(req, 0, 0);
    (void)fuse_reply_attr(req, st, valid_s);
}

void respond_write(fuse_req_t req, size_t size)
{
    end_call(req, 0, size);
    (void)fuse_reply_write(req, size);
}

void respond_statfs(fuse_req_t req, const struct statvfs *st)
{
    end_call(req, 0, 0);
    (void)fuse_reply_statfs(req, st);
}

void respond_xattr(fuse_req_t req, size_t size)
{
    end_call(req, 0, 0);
    (void)fuse_reply_xattr(req, size);
}

void respond_lock(fuse_req_t req, const struct flock *lock)
{
    end_call(req, 0, 0);
    (void)fuse_reply_lock(req, lock);
}

void respond_lseek(fuse_req_t req, off_t offset)
{
    end_call(req, 0, 0);
    (void)fuse_reply_lseek(req, offset);
}

void respond_ioctl(fuse_req_t req, const void *data, size_t size)
{
    end_call(req, 0, 0);
    (void)fuse_reply_ioctl(req, 0, data, size);
}
