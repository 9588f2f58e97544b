/* Calls that go to the metadata leader, wherever it is. Everything happens on the loop's thread.
 *
 * Holds one peer per metaserver address. Follows the hint of ERR_NOT_LEADER; when a server is
 * unreachable, closes the connection or falls silent, goes on to the next address, with pauses of
 * 10 ms growing to 200 ms (with jitter) between rounds. A call that did not reach a verdict is
 * sent again with the same bytes, so with the same session and sequence, until its deadline, if
 * msg_may_repeat(code); one that may not be repeated is sent again only when it surely did not
 * run (ERR_NOT_LEADER, no connection). While no leader is known, one call at a time looks
 * for it; when it is found all waiting calls leave at once, in the order they were made.
 *
 * A leader that is silent (route.h) is left, so that a paused one does not use up the whole
 * deadline. Where only the route to it is broken, another metaserver relays the connection. When a
 * server is left, for whatever reason, all calls that may be repeated leave it. */
#ifndef CAIRN_NET_RPC_LEADER_H
#define CAIRN_NET_RPC_LEADER_H

#include <stdint.h>

#include "common/net/loop.h"
#include "common/net/rpc_client.h"
#include "common/net/rpc_types.h"

struct rpc_leader;

enum { RPC_LEADER_ADDRESSES_MAX = 16 };

struct rpc_leader_options {
    const char *const *addresses; /* "host:port" each; copied; 1 .. RPC_LEADER_ADDRESSES_MAX */
    unsigned address_count;
    const struct rpc_identity *identity; /* ours; borrowed for the object's life */
    rpc_table_version_fn *table_version; /* may be NULL: 0 */
    /* The leader's connection was found (its address) or lost (NULL); may be NULL. On the loop. For
     * callers that must report their state to a new leader (open files, sessions). */
    void (*changed)(void *arg, const char *address);
    /* The leader is silent, or another metaserver relays a connection; may be NULL. */
    void (*route)(void *arg, struct rpc_peer *peer, enum rpc_route_event event, const char *via);
    /* `list_file` could not be read or written; may be NULL. */
    void (*bad_list)(void *arg, const char *why);
    void *arg; /* of these functions */
    /* Fetch the list of metaservers from each new leader and every few seconds, and use it. A list
     * is ignored unless it has the address under which the leader was reached. */
    bool follow;
    /* With `follow`: the file that `addresses` came from. While no leader is known, it is read
     * again every few seconds, and new addresses are tried, too. Borrowed for the object's life;
     * may be NULL. */
    const char *list_file;
    bool keeps_list;    /* a list that differs is written to that file, for the next start */
    unsigned calls_max; /* 0 = 65,536 unanswered; more is -ERR_LIMIT */
    uint64_t bytes_max; /* 0 = 64 MiB of request bodies held; more is -ERR_LIMIT */
    uint64_t seed;      /* of the jitter */
};

struct rpc_leader *rpc_leader_create(struct loop *loop, const struct rpc_leader_options *options);
/* Calls still unanswered end with -ERR_CANCELLED from inside this function. */
void rpc_leader_destroy(struct rpc_leader *leader);

/* As rpc_call; payloads, `progress` and bulk_bytes are not supported, and deadline_ms is required.
 * The callback gets status 0, the leader's own error (is_remote), -ERR_TIMEOUT with a detail that
 * lists every address and its last problem ("127.0.0.1:7001 connection refused; ..."), -ERR_CLOSED
 * for a call that may not be repeated and whose fate is unknown, -ERR_LIMIT, or -ERR_CANCELLED. */
uint64_t rpc_leader_call(struct rpc_leader *leader, const struct rpc_call_options *options,
                         rpc_reply_fn *fn, void *arg);
/* As rpc_cancel. */
bool rpc_leader_cancel(struct rpc_leader *leader, uint64_t call_id);
/* Resets the connections to all metaservers, which discards what their sockets have not delivered.
 * Calls on their way are sent again as after a close. */
void rpc_leader_reset(struct rpc_leader *leader, const char *why);
/* From now on only calls with this code are sent, and the others wait for their deadlines. The code
 * 0 ends that. It may be called from `changed`. */
void rpc_leader_send_only(struct rpc_leader *leader, uint16_t code);

/* The address of the leader, NULL while none is known. Valid until the next iteration. */
const char *rpc_leader_address(const struct rpc_leader *leader);
/* Its connection's peer, NULL while none is known: for one-way frames. Borrowed for this moment. */
struct rpc_peer *rpc_leader_peer(const struct rpc_leader *leader);
/* Replaces the list (after a change of the metaservers). Addresses that stay keep their
 * connections; calls on their way to one that goes are sent again as after a close. */
void rpc_leader_set_addresses(struct rpc_leader *leader, const char *const *addresses,
                              unsigned address_count);
/* The address at `index` of the present list, NULL behind its end. Valid until the next iteration.
 */
const char *rpc_leader_listed(const struct rpc_leader *leader, unsigned index);
/* What is known about each address, as in the detail of a time-out. */
void rpc_leader_describe(const struct rpc_leader *leader, char *ret_text, size_t size);

#endif
