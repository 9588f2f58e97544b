/* The plain socket transport, and what works on any transport. */
#include "common/net/transport.h"

#include <errno.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/banned.h"

/* Twice what the largest job needs. A peer decides how little one read yields (B28). */
enum { FILL_CALLS_MAX = 16 };

static ssize_t plain_readv(struct transport *t, const struct iovec *parts, int count)
{
    return readv(t->fd, parts, count);
}

/* sendmsg rather than writev: only it can ask for EPIPE without the signal. */
ssize_t transport_send(int fd, const struct iovec *parts, int count)
{
    struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)parts,
                             .msg_iovlen = (size_t)count};
    return sendmsg(fd, &message, MSG_NOSIGNAL);
}

static ssize_t plain_writev(struct transport *t, const struct iovec *parts, int count)
{
    return transport_send(t->fd, parts, count);
}

static bool plain_has_more(const struct transport *t)
{
    (void)t;
    return false;
}

static bool plain_wants_room(const struct transport *t, bool has_data)
{
    (void)t;
    return has_data;
}

static void plain_close(struct transport *t)
{
    (void)close(t->fd);
    t->fd = -1;
}

static const struct transport_ops plain_ops = {.readv = plain_readv,
                                               .writev = plain_writev,
                                               .has_more = plain_has_more,
                                               .wants_room = plain_wants_room,
                                               .close = plain_close};

struct transport transport_plain(int take_fd)
{
    return (struct transport){.ops = &plain_ops, .fd = take_fd};
}

/* After a call that has returned -1: 0 if it is only to be repeated. */
static int lasting_error(void)
{
    return errno == EAGAIN || errno == EINTR ? 0 : errno;
}

struct transport_moved transport_fill(struct transport *t, struct iovec place)
{
    size_t total = 0;
    for (int call = 0; call < FILL_CALLS_MAX && total < place.iov_len; call++) {
        struct iovec rest = {(uint8_t *)place.iov_base + total, place.iov_len - total};
        ssize_t size = t->ops->readv(t, &rest, 1);
        if (size < 0)
            return (struct transport_moved){.bytes = total, .error = lasting_error()};
        if (size == 0)
            return (struct transport_moved){.bytes = total, .is_ended = true};
        total += (size_t)size;
    }
    return (struct transport_moved){.bytes = total};
}

struct transport_moved transport_drain(struct transport *t, const struct iovec *parts, int count)
{
    ssize_t size = t->ops->writev(t, parts, count);
    if (size < 0)
        return (struct transport_moved){.error = lasting_error()};
    return (struct transport_moved){.bytes = (size_t)size};
}
