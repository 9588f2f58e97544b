/* The byte stream under a connection: a plain socket, or TLS on one (tls.h). */
#ifndef CAIRN_NET_TRANSPORT_H
#define CAIRN_NET_TRANSPORT_H

#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/base/checksum.h"

struct transport;

struct transport_ops {
    /* Bytes moved (> 0), 0 at the end of the stream (readv) or when only earlier bytes have left
     * (writev), or -1 with errno; EAGAIN means wait until the descriptor is ready again, unless
     * has_more. A read does a bounded amount of work. Never raises SIGPIPE. */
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
    /* Prepares for calls of readv and writev on another thread, which then touch nothing that
     * other connections share. `block` is borrowed until take_back, and has LOOP_CIPHER_SIZE bytes.
     * NULL: there is nothing to prepare. */
    void (*hand_off)(struct transport *t, uint8_t *block);
    /* Ends that. 0, or -1 with errno if the stream has lost its right to go on meanwhile. */
    int (*take_back)(struct transport *t);
    /* True if a worker would skip a check that readv and writev must make first. May be NULL. */
    bool (*must_stay)(const struct transport *t);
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

/* What a run of reads or writes has achieved. */
struct transport_moved {
    size_t bytes;
    int error;     /* the errno that has ended the stream after these bytes, or 0 */
    bool is_ended; /* a read has met the end of the stream */
};

/* Reads until `place` is full or the socket is empty, but only a few times: bytes may remain in the
 * socket and in the transport. Any thread that has the transport. */
struct transport_moved transport_fill(struct transport *t, struct iovec place);
/* Writes as much of `parts` as the socket takes. Any thread that has the transport. */
struct transport_moved transport_drain(struct transport *t, const struct iovec *parts, int count);

/* Takes the descriptor: a connected non-blocking stream socket. */
struct transport transport_plain(int take_fd);
/* Writes to a socket without raising SIGPIPE. Used by both transports. */
ssize_t transport_send(int fd, const struct iovec *parts, int count);

#endif
