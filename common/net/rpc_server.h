/* The serving end of rpc: accepts connections, checks hello, hands requests to one dispatch
 * function and sends the replies. Everything happens on the loop's thread.
 *
 * hello, ping, garbage, limits and time-outs are dealt with here; the dispatch function sees only
 * whole frames with a good crc from peers that said hello. The body of a request is not
 * decoded yet (codec.h does that); its contents come from outside and are to be checked.
 *
 * Back-pressure: a connection with too many requests under way, or whose replies are not drained,
 * is not read until it has caught up; when all requests together hold too many bytes, no
 * connection is read until some are answered. A client with a key of its own may use a quarter of
 * that, and 128 MiB for its replies; one that the server does not know gets one request at a
 * time. With options.shares_time, it also gets only a share of the server's time. Nothing is
 * dropped and nothing grows without limit.
 *
 * Chunkservers have limits of their own. A client's write is held until the next server of its
 * chain has it; if that one took nothing because it is full of clients' writes, too, both would
 * wait for each other. */
#ifndef CAIRN_NET_RPC_SERVER_H
#define CAIRN_NET_RPC_SERVER_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/net/loop.h"
#include "common/net/rpc_types.h"
#include "common/wire/codec.h"

struct rpc_server;

/* The peer at the other end of a connection. */
struct rpc_remote {
    struct rpc_identity identity; /* as its hello says; cluster may be zero for clients, admins */
    struct program_info program;
    bool has_client_key; /* a client's or join line's key, which proves identity.client */
    bool gets_new_key;   /* was connected when the key change began */
    uint64_t connection; /* never used twice by one server: tells a reconnect apart */
    char address[64];    /* numeric, for logs */
    char user[RPC_USER_SIZE], command[RPC_COMMAND_SIZE]; /* as its hello says; may be cut */
    /* The last request that the audit log has recorded, and its term; 0 = none. */
    uint64_t audited_term;
    uint16_t audited_code;
};

/* The only fields that a handler may change. */
static inline void rpc_remote_set_audited(const struct rpc_remote *remote, uint64_t term,
                                          uint16_t code)
{
    struct rpc_remote *its = (struct rpc_remote *)(uintptr_t)remote;
    its->audited_term = term;
    its->audited_code = code;
}

/* Learns how a request has ended: with 0, with the error of its reply, or with -ERR_CANCELLED if it
 * was dropped. It runs inside the call that ends the request, so it must not call the server. */
struct rpc_request;
typedef void rpc_ended_fn(void *arg, const struct rpc_request *request, int status);

/* One request. Belongs to the handler until it is given to rpc_reply, rpc_reply_error or
 * rpc_request_drop, now or later, on the loop; each request to exactly one of them. Fields are
 * read-only for the handler except `payload`, `user`, `is_leased` and `deleg_mode`. */
struct rpc_request {
    uint16_t code;
    bool is_oneway;         /* no answer is wanted; replying is harmless and sends nothing */
    uint64_t table_version; /* of the sender's shard table, 0 = it has none */
    struct slice body;      /* valid as long as the request */
    struct buf *payload;    /* bytes 0 .. payload_size-1; NULL when there is none. To keep it beyond
                               the request, take it: use the pointer and set it to NULL here */
    uint32_t payload_size;
    uint64_t received_ms;            /* loop clock */
    const struct rpc_remote *remote; /* valid as long as the request, even if its connection died */
    void *user;                      /* the handler's own, NULL at first */
    bool is_leased;                  /* set by the handler: the reply carries a metadata lease */
    uint8_t deleg_mode; /* set by the handler: the client's enum deleg_mode on the file now */
};

/* Called once per request, on the loop; take_request is the handler's now (see above). */
typedef void rpc_dispatch_fn(void *arg, struct rpc_request *take_request);

enum rpc_server_event {
    RPC_SERVER_CONNECTED,    /* said hello */
    RPC_SERVER_DISCONNECTED, /* after CONNECTED; `status` says why: 0 = the peer closed,
 -ERR_TIMEOUT = it is silent, or its host does not answer */
    RPC_SERVER_REJECTED,     /* garbage, slow hello, wrong cluster, too many connections: worth a
                                log line. At most one per connection, and eight in 10 s */
    RPC_SERVER_KEYS,         /* the peer sent new keys; `status` 0 = they were accepted */
    RPC_SERVER_THROTTLED,    /* its key floods the server, and yields to others. Twice a minute */
};
/* `remote` is borrowed for the call; before a hello its identity is all zero. Requests of a
 * DISCONNECTED connection stay valid and are to be answered (into the void) as any other. */
typedef void rpc_server_event_fn(void *arg, enum rpc_server_event event,
                                 const struct rpc_remote *remote, int status, const char *why);

enum { RPC_REQUEST_BYTES = 256 << 20 }; /* default of request_bytes_max */

struct rpc_server_options {
    const char *address;                 /* "host:port", port 0 = the kernel chooses */
    const struct rpc_identity *identity; /* borrowed for the server's life; read at each hello, so
                                            a cluster uuid learnt later counts from then on. While
                                            its cluster is zero every cluster is accepted */
    rpc_dispatch_fn *dispatch;
    rpc_server_event_fn *event;          /* may be NULL */
    rpc_table_version_fn *table_version; /* may be NULL: 0 */
    /* Yields the address of another server of this cluster and kind, to relay a connection to
     * (relay.h). Returns 0 or -ERR_NO_ENTRY. NULL: this server does not relay. */
    int (*find)(void *arg, uint32_t node, char ret_address[SOCK_TEXT_SIZE]);
    /* False for a client that was removed, or of which this server has not heard yet. Asked up to
     * ten times a second for each. NULL: all are known. */
    bool (*knows)(void *arg, const struct uuid *client);
    void *arg; /* of these functions */

    enum net_encrypt encrypt;
    /* Each client's key gets a share of the time (docs/internals/fairness.md). The server measures
     * `dispatch`; handlers report later work with rpc_request_charge. */
    bool shares_time;
    /* Limits; 0 = the default in the comment. Clients get at most nine tenths of the connections.
     * Above either of the first two limits, the oldest connection without a hello is closed. */
    unsigned connections_max;           /* 4096 */
    unsigned connections_unhelloed_max; /* 256 */
    unsigned requests_per_connection;   /* 1024 in flight; of a chunkserver RPC_CALLS_MAX */
    uint64_t request_bytes_max;         /* 256 MiB of bodies and payloads in flight, all together;
                                           what chunkservers ask may hold four times as much */
    uint64_t reply_bytes_high;          /* 8 MiB queued to one peer: stop reading it */
    unsigned hello_timeout_ms;          /* 5,000 */
    unsigned idle_timeout_ms;           /* 600,000 without a frame and without requests in flight */
    unsigned stall_timeout_ms;          /* 30,000 without progress inside a frame or of a reply */
};

/* Listens at once. -ERR_ADDRESS_IN_USE, -ERR_REFUSED (not a loopback address), -ERR_CONFIG with the
 * address in `why`. The strings of the options are copied, the rest see above. */
int rpc_server_create(struct loop *loop, const struct rpc_server_options *options,
                      struct rpc_server **ret_server, struct err_text *why);
/* Stops listening and closes all connections without events. Requests that the handlers still hold
 * must be answered or dropped before this. Not from inside a dispatch or event function. */
void rpc_server_destroy(struct rpc_server *server);
/* Stops accepting connections and reading requests; replies still leave. For a clean shutdown. */
void rpc_server_quiesce(struct rpc_server *server);
/* Stops listening and closes all connections in this iteration. Requests that the handlers still
 * hold stay valid and are to be answered or dropped, into the void; then rpc_server_destroy. */
void rpc_server_close(struct rpc_server *server);
/* "127.0.0.1:7001", with the port the kernel chose. Valid as long as the server. */
const char *rpc_server_address(const struct rpc_server *server);
/* Requests that have no reply yet. */
unsigned rpc_server_request_count(const struct rpc_server *server);
/* Lists the relayed connections by host and destination, as many as fit. "10.0.0.5 3 10.0.0.7 3 "
 * means two hosts that do not reach node 3 directly. */
void rpc_server_relays(struct rpc_server *server, char *ret_text, size_t size);
/* Closes the connection with this remote->connection, if it is still there. No further request of
 * it is dispatched, even one that has arrived. Its event comes later. */
void rpc_server_disconnect(struct rpc_server *server, uint64_t connection);
/* Calls `fn` with remote->connection of each connection that is not read because its client has
 * used up its share of time. `fn` must not call the server. */
void rpc_server_each_held(struct rpc_server *server, void (*fn)(void *arg, uint64_t connection),
                          void *arg);

/* ---- answers ---- */

/* Announces that the reply, or the work for it, may take `reply_bytes`. They count against the
 * client's budget from now on. Else a few small requests could take gigabytes (S21). A later call
 * replaces the number. */
void rpc_request_expect(const struct rpc_request *request, uint32_t reply_bytes);

/* The number of other requests of the same client key that have no reply yet; 0 for a server's key.
 */
unsigned rpc_request_siblings(const struct rpc_request *request);
/* Charges its client for `us` microseconds of work on the request, outside the dispatch function.
 */
void rpc_request_charge(const struct rpc_request *request, uint64_t us);

/* Calls `ended` when the request is answered or dropped. A request has at most one such watcher. */
void rpc_request_watch(struct rpc_request *request, rpc_ended_fn *ended, void *arg);

/* Tells the caller that the work for the request moves, so that its time limit starts again (B21).
 * Call it as often as you like: the caller hears of it twice a second at most. It runs no
 * callback. */
void rpc_request_progress(struct rpc_request *request);

/* Frees the request. `body` is copied; of the payload's parts references are taken (the caller
 * keeps its own). Sent at the end of this iteration, together with all other replies to that peer.
 */
void rpc_reply(struct rpc_request *take_request, uint16_t code, struct slice body,
               const struct net_slice *payload, unsigned payload_count);
/* The same for a reply without a payload that is not encoded yet. */
static inline void rpc_answer(struct rpc_request *take_request, struct wire_message reply)
{
    struct bytes body = {0};
    message_encode(&body, reply);
    rpc_reply(take_request, reply.code, bytes_slice(&body), NULL, 0);
    bytes_release(&body);
}
/* status: a negated (or positive) err. detail and leader_hint ("host:port", with ERR_NOT_LEADER)
 * may be NULL. Frees the request. */
void rpc_reply_error(struct rpc_request *take_request, int status, const char *detail,
                     const char *leader_hint);
/* Frees the request without an answer: for one-way frames. */
void rpc_request_drop(struct rpc_request *take_request);

#endif
