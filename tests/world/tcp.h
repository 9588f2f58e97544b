/* TCP as a program sees it, for libc/: order, a window, retransmission, resets and time-outs. The
 * time-outs are those that common/net/sock.c sets. Every socket is non-blocking. A function that
 * returns int gives 0 or a negated errno. */
#ifndef CAIRN_TESTS_WORLD_TCP_H
#define CAIRN_TESTS_WORLD_TCP_H

#include <netinet/in.h>

#include "tests/world/description.h"
#include "tests/world/host.h"

enum tcp_state { TCP_IS_NEW, TCP_LISTENS, TCP_CONNECTS, TCP_IS_OPEN, TCP_HAS_FAILED };

struct tcp {
    struct description description;
    struct list node; /* in its host */
    struct host *host, *far_host;
    enum tcp_state state;
    int error; /* of TCP_HAS_FAILED */
    struct sockaddr_in here, there;
    struct tcp *peer;    /* NULL when that is gone */
    struct list backlog; /* of a listener; else its node there */

    struct list sending, received; /* segments */
    size_t sending_bytes, received_bytes;
    uint64_t delivered_bytes, acked_bytes;
    bool has_end;   /* the peer has closed */
    bool is_closed; /* by its program; it lives until it has sent the rest */
    bool aborts;    /* SO_LINGER with no time: the close drops what is not sent */
    unsigned retransmits, failed_probes;
    uint64_t stuck_since_us;
    struct world_timer transmit, keepalive;
};

extern const struct description_ops tcp_ops;

/* The caller owns the reference of its description. */
struct tcp *tcp_create(struct host *h);
/* Port 0 takes a free one. */
int tcp_bind(struct tcp *s, struct sockaddr_in address);
/* The socket becomes ready for writing when this has succeeded or failed. */
void tcp_connect(struct tcp *s, struct sockaddr_in address);
/* NULL if none waits. The caller owns the reference. */
struct tcp *tcp_accept(struct tcp *listener);
/* Drops the host's sockets, after their processes have ended. Their peers hear nothing. */
void tcp_lose_power(struct host *h);
/* Each open connection of the host fails with ECONNRESET. The peers hear nothing. */
void tcp_reset_all(struct host *h);

#endif
