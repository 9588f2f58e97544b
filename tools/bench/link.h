/* The part of `cairn bench` that measures the link between this host and a server. It needs only a
 * session, so it works with a client's key. One thread. */
#ifndef CAIRN_TOOLS_BENCH_LINK_H
#define CAIRN_TOOLS_BENCH_LINK_H

#include "client/api/blocking.h"

struct link_figures {
    uint64_t send_rate, receive_rate; /* bytes a second */
    uint32_t round_trip_us;
};

struct link_ends {
    struct blocking_client *client; /* with a session under `key` */
    const struct key *key;
    const char *address; /* of a target, */
    uint32_t target;     /* and its id */
};

/* Measures each direction for about `ms`. Returns 0, or the error of the first call that failed. */
int bench_link(const struct link_ends *ends, uint32_t ms, struct link_figures *ret);

#endif
