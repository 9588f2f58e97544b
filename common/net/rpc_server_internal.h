/* The inside of the rpc server, shared by its files and by relay.c. */
#ifndef CAIRN_NET_RPC_SERVER_INTERNAL_H
#define CAIRN_NET_RPC_SERVER_INTERNAL_H

#include "common/base/bytes.h"
#include "common/net/conn.h"
#include "common/net/rpc_server.h"
#include "common/net/sock.h"

enum {
    RPC_SERVER_MAGIC = 0x72707373,
    RPC_SESSION_MAGIC = 0x72706378,
    RPC_REQUEST_MAGIC = 0x72707172,
};

/* One client's share of the server's time (rpc_turns.c). */
struct rpc_turns {
    int64_t balance_us;
    uint64_t refilled_us;
    uint64_t window_us, spent_us; /* when the present window began, and what it has cost since */
    uint64_t stayed_us;           /* by its requests, in that window */
    uint64_t flooded_us;          /* the end of its last window with a flood; 0 = forgotten */
    uint64_t held_us, resumed_us; /* when it last had to wait, and when its last turn began */
    bool has_turn;
    uint64_t quiet_until_us; /* then RPC_SERVER_THROTTLED may be told again */
    uint64_t average_us;     /* of its last requests */
    struct list held; /* sessions that are paused until it has time again, the oldest first */
    struct list node; /* of server->held_keys */
};

/* The memory limit for all requests of one kind of caller, or of one client. rpc_budget.c explains
 * the hierarchy. */
struct rpc_budget {
    uint64_t bytes; /* of admitted frames and unanswered requests */
    uint64_t bytes_max;
    unsigned requests_per_connection;
    struct list waiting;       /* sessions that are paused until there is room */
    struct rpc_budget *parent; /* the budget that this one is a part of; NULL at the top */
    bool is_per_client;
    /* Only in a per-client budget: */
    struct list node; /* of server->clients */
    struct uuid client;
    unsigned session_count; /* with 0, it stays while rpc_turns_matter */
    unsigned request_count; /* without a reply */
    uint64_t reply_bytes;   /* expected or queued */
    bool is_known;          /* the cached result of options.knows */
    uint64_t known_ms;      /* when it was cached */
    struct rpc_turns turns;
};

/* One connection. Outlives its conn while requests of it are with the handlers. */
struct rpc_session {
    uint32_t magic;
    struct rpc_server *server;
    struct conn *conn;         /* NULL once closed */
    struct list node;          /* of server->sessions while conn is set */
    struct rpc_budget *budget; /* final after the hello */
    /* In server->half_open before the hello. Later in a budget's `waiting`, while that budget is
     * full, or in its `turns.held`. */
    struct list waiting;
    struct rpc_remote remote;
    uint64_t caller, number; /* as its hello says */
    struct uuid meeting;     /* sock_meeting at this end, to compare with the hello */
    struct loop_timer hello_timer;
    struct loop_defer disconnect; /* rpc_server_disconnect */
    bool is_dismissed;            /* by that function, so no further frame of it is served */
    struct relay *relay;          /* while a relay is being set up for this connection */
    bool has_hello, is_reported;
    bool is_client; /* counted in client_count */
    bool is_full;   /* paused for its number of requests */
    unsigned request_count;
    uint64_t queued_bytes; /* of its replies, as the budget has counted them */
};

struct rpc_request_memory {
    struct rpc_request public; /* first: handlers hold a pointer to it */
    uint32_t magic;
    struct rpc_session *session;
    uint64_t request_id, bytes;
    uint32_t reply_bytes;          /* rpc_request_expect */
    uint64_t told_ms;              /* when it came, or its progress was last reported */
    uint64_t read_us;              /* when it was read, if it has an estimate */
    uint64_t estimate_us, cost_us; /* what it has paid in advance; rpc_request_charge */
    rpc_ended_fn *ended;           /* rpc_request_watch; NULL = none */
    void *ended_arg;
    struct buf *body_owner;
    struct rpc_request_memory *next_free;
    uint8_t *space; /* for a body that came without a block of its own; kept for the next */
    uint32_t space_size;
};

struct rpc_server {
    uint32_t magic;
    struct loop *loop;
    struct rpc_server_options options; /* with the defaults filled in; address unset */
    char address[SOCK_TEXT_SIZE];
    int listen_fd;
    struct loop_watch listen_watch;
    struct loop_timer accept_timer; /* accepts again after descriptors ran out */
    struct list sessions;
    struct list half_open; /* those that have not said hello, the oldest first */
    struct rpc_budget chunkservers, general;
    struct list clients;   /* the budgets of connected clients with their own keys */
    struct list held_keys; /* those of them that wait for their turn */
    /* The last two budgets whose clients have worked, the latest first. `key` is only compared. */
    struct rpc_worker {
        const struct rpc_budget *key;
        uint64_t until_us; /* floods yield to it until then */
    } workers[2];
    struct loop_timer resume_timer;
    struct loop_defer resume_defer;
    struct list relays;
    unsigned relay_count;
    uint64_t connection_last;
    uint64_t rejected_until_ms; /* limits REJECTED events, so that a flood cannot fill the log */
    unsigned rejected_told, rejected_untold;
    unsigned session_count, helloed_count, client_count;
    unsigned request_count;
    bool is_quiet;
    struct rpc_request_memory *free_requests;
    unsigned free_count;
    struct bytes scratch; /* to encode replies made here */
};

extern const struct conn_owner rpc_session_owner;

/* Frees the session when nothing refers to it any more. */
void rpc_session_release(struct rpc_session *session);
/* Assigns the session its budget. Each client key has its own, so that one client cannot take all
 * connections or all memory (S21). False if the client has too many connections. */
bool rpc_session_take_budget(struct rpc_session *session);
/* Frees the budgets of clients without a session: all, or those whose turns do not matter. */
void rpc_budgets_forget(struct rpc_server *server, bool is_all);
/* The budget that has no room for `size` bytes: the client's or the shared one. NULL = none. */
struct rpc_budget *rpc_session_find_full(const struct rpc_session *session, uint64_t size);
/* Counts the bytes of an admitted frame in the budgets, until rpc_session_return. */
void rpc_session_reserve(const struct rpc_session *session, uint64_t bytes);
/* Updates the budget: replies that took `before` bytes take `now` bytes from now on. */
void rpc_session_count_replies(const struct rpc_session *session, uint64_t before, uint64_t now);
/* Returns the bytes of a frame or request to the budgets, and resumes sessions that wait for
 * room. */
void rpc_session_return(const struct rpc_session *session, uint64_t bytes);
/* False for a client's key that options.knows denies. */
bool rpc_budget_is_known(const struct rpc_server *server, struct rpc_budget *budget);
/* Updates the budget: the connection now has `bytes` of replies queued. */
void rpc_session_count_queued(struct rpc_session *session, uint64_t bytes);
/* Replies to the requests that the rpc server handles itself, such as hello and reach. */
void rpc_session_error(struct rpc_session *session, uint64_t request_id, int status,
                       const char *detail);
void rpc_session_done(struct rpc_session *session, uint64_t request_id);
/* Reports a REJECTED event, once. */
void rpc_session_reject(struct rpc_session *session, int status, const char *why);
/* Calls options.event. */
void rpc_session_event(struct rpc_session *session, enum rpc_server_event what, int status,
                       const char *why);
/* conn_owner.closed: the end of a session's life. */
void rpc_session_on_closed(void *arg, int status, const char *why);

/* ---- rpc_turns.c. These do nothing without options.shares_time ---- */

void rpc_turns_init(struct rpc_server *server);
void rpc_turns_release(struct rpc_server *server);
void rpc_turns_init_key(struct rpc_budget *key);
/* False if a new key would be treated the same, so that this one can be forgotten. */
bool rpc_turns_matter(const struct rpc_server *server, struct rpc_budget *key);
/* False: the frame must wait. The caller pauses the connection, and rpc_turns.c resumes it. */
bool rpc_turns_admit(struct rpc_session *session, const struct frame_header *header);
/* These three charge the session's key: for its handshake, for measured time, and for a reply. */
void rpc_turns_connected(const struct rpc_session *session);
void rpc_turns_charge(const struct rpc_session *session, uint64_t us);
void rpc_turns_charge_reply(const struct rpc_session *session, uint64_t bytes);
/* Call them before a request is dispatched, and when it ends. */
void rpc_turns_begin(struct rpc_request_memory *request);
void rpc_turns_end(const struct rpc_request_memory *request);

/* Fills session->remote from the caller's hello and its key. */
struct msg_hello;
void rpc_session_describe(struct rpc_session *session, const struct msg_hello *hello);

#endif
