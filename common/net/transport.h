/* The byte stream under a connection: a plain socket, or TLS on one (tls.h). */
#ifndef CAIRN_NET_TRANSPORT_H
#define CAIRN_NET_TRANSPORT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/base/checksum.h"

struct transport;

struct transport_ops {
    /* Bytes moved (> 0), 0 at the end of the stream (readv) or when only earlier bytes have left
     * (writev), or -1 with errno; EAGAIN means wait until the descriptor is ready again. Never
     * raises SIGPIPE. */
    ssize_t (*readv)(struct transport *t, const struct iovec *parts, int count);
    ssize_t (*writev)(struct transport *t, const struct iovec *parts, int count);
    /* True if readv has buffered bytes. They raise no socket event, and would else stay unread
     * (S3). */
    bool (*has_more)(const struct transport *t);
    /* True if writing waits only for room in the socket. has_data: the caller has bytes to
     * write. */
    bool (*wants_room)(const struct transport *t, bool has_data);
    /* The first message each way has arrived. in_clear: what follows is not encrypted, but for the
     * next `queued` bytes to be written. NULL: there is nothing to change. */
    void (*settle)(struct transport *t, bool in_clear, uint64_t queued);
    void (*close)(struct transport *t); /* frees the state, and closes the descriptor */
};

/* Held by value in its connection. */
struct transport {
    const struct transport_ops *ops;
    int fd;
    void *state;        /* the implementation's */
    const char *why;    /* after -1: what went wrong, for people; NULL = errno says it */
    struct uuid client; /* whose key the other end has; all zero: a server's */
};

/* Takes the descriptor: a connected non-blocking stream socket. */
struct transport transport_plain(int take_fd);
/* Writes to a socket without raising SIGPIPE. Used by both transports. */
ssize_t transport_send(int fd, const struct iovec *parts, int count);

#endif
