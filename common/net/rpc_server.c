/* The serving end of rpc: listening, accepting, the life of connections. Frames are in rpc_serve.c.
 *
 * A *session* is the server's state for one connection. It is *half open* until its hello, which
 * must come within a time limit. When the connection closes, `detach` takes the session off the
 * server's lists, but the struct stays until the handlers have ended its last request. A
 * *budget* limits the memory of a group of sessions (rpc_budget.c). A *quiet* server is shutting
 * down, and reads nothing more. */
#include "common/net/rpc_server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/relay.h"
#include "common/net/rpc_server_internal.h"
#include "common/net/tls.h"
#include "common/wire/codec.h"
#include "common/base/banned.h"

enum {
    ACCEPTS_PER_EVENT = 64,
    ACCEPT_PAUSE_MS = 100, /* after running out of descriptors */
    REJECTED_MAX = 8,      /* events reported per REJECTED_MS */
    REJECTED_MS = 10000,
};

/* ---- sessions ---- */

void rpc_session_event(struct rpc_session *session, enum rpc_server_event what, int status,
                       const char *why)
{
    struct rpc_server *server = session->server;
    if (server->options.event)
        server->options.event(server->options.arg, what, &session->remote, status, why);
}

/* Reports a rejected connection, at most once for each session. Beyond REJECTED_MAX in a period,
 * rejections are only counted, so that a flood cannot fill the log. */
void rpc_session_reject(struct rpc_session *session, int status, const char *why)
{
    if (session->is_reported)
        return;
    session->is_reported = true;
    struct rpc_server *server = session->server;
    char text[160];
    uint64_t now_ms = loop_now_ms();
    if (now_ms >= server->rejected_until_ms) {
        server->rejected_until_ms = now_ms + REJECTED_MS;
        server->rejected_told = 0;
    }
    if (server->rejected_told == REJECTED_MAX) {
        server->rejected_untold++;
        return;
    }
    server->rejected_told++;
    (void)snprintf(text, sizeof text, "%s; %u more were not logged", why, server->rejected_untold);
    rpc_session_event(session, RPC_SERVER_REJECTED, status, server->rejected_untold ? text : why);
    server->rejected_untold = 0;
}

/* Frees the session if it has neither a connection nor a request. */
void rpc_session_release(struct rpc_session *session)
{
    CHECK_OBJ(session, RPC_SESSION_MAGIC);
    if (session->conn || session->request_count > 0)
        return;
    if (session->budget->is_per_client)
        session->budget->session_count--;
    session->magic = 0;
    free(session);
}

static void detach(struct rpc_session *session)
{
    struct rpc_server *server = session->server;
    relay_forget(session->relay);
    rpc_session_return(session, conn_admitted(session->conn));
    rpc_session_count_queued(session, 0);
    loop_timer_stop(&session->hello_timer);
    loop_defer_cancel(&session->disconnect);
    list_remove(&session->node);
    list_remove(&session->waiting);
    server->session_count--;
    server->helloed_count -= session->has_hello;
    server->client_count -= session->is_client;
    conn_destroy(session->conn);
    session->conn = NULL;
}

void rpc_session_on_closed(void *arg, int status, const char *why)
{
    struct rpc_session *session = arg;
    if (session->has_hello && conn_is_cut_off(session->conn))
        status = -ERR_TIMEOUT;
    detach(session);
    /* A peer that closes the connection before its hello is not reported. */
    if (!session->has_hello && status != 0 && status != -ERR_CLOSED)
        rpc_session_reject(session, status, why);
    else if (session->has_hello && status == -ERR_PROTOCOL)
        rpc_session_reject(session, status, why);
    if (session->has_hello)
        rpc_session_event(session, RPC_SERVER_DISCONNECTED, status, why);
    rpc_session_release(session);
}

static void on_hello_late(void *arg)
{
    struct rpc_session *session = arg;
    conn_close(session->conn, -ERR_TIMEOUT, "did not complete the handshake in time");
}

static void on_disconnect(void *arg)
{
    struct rpc_session *session = arg;
    conn_close(session->conn, -ERR_CLOSED, "disconnected by the server");
}

/* Above a limit, closes the oldest connection that has not said hello. So silent connections of an
 * attacker displace each other. An honest peer says hello before it is the oldest (S7). */
static void make_room(struct rpc_server *server)
{
    const struct rpc_server_options *o = &server->options;
    unsigned half_open = server->session_count - server->helloed_count;
    if (half_open == 0 ||
        (server->session_count <= o->connections_max && half_open <= o->connections_unhelloed_max))
        return;
    struct rpc_session *oldest = CONTAINER_OF(server->half_open.next, struct rpc_session, waiting);
    conn_close(oldest->conn, -ERR_LIMIT,
               server->session_count > o->connections_max
                   ? "too many connections"
                   : "too many connections have not completed the handshake");
}

static void start_session(struct rpc_server *server, int take_fd, const struct sock_address *from)
{
    char address[SOCK_TEXT_SIZE];
    sock_format(from, address);
    struct rpc_session *session = xcalloc(1, sizeof *session);
    session->magic = RPC_SESSION_MAGIC;
    session->server = server;
    session->budget = &server->general;
    session->remote.connection = ++server->connection_last;
    (void)snprintf(session->remote.address, sizeof session->remote.address, "%.63s", address);
    list_append(&server->half_open, &session->waiting);
    list_append(&server->sessions, &session->node);
    server->session_count++;
    loop_timer_init(&session->hello_timer, server->loop, on_hello_late, session);
    loop_defer_init(&session->disconnect, server->loop, on_disconnect, session);
    struct conn_options options = {.owner = &rpc_session_owner,
                                   .arg = session,
                                   .queue_bytes_high = server->options.reply_bytes_high,
                                   .idle_timeout_ms = server->options.idle_timeout_ms,
                                   .stall_timeout_ms = server->options.stall_timeout_ms};
    session->meeting = sock_meeting(take_fd, true);
    session->conn = conn_create(
        server->loop,
        transport_of(server->options.identity->tls, server->loop, take_fd, TLS_SERVES), &options);
    loop_timer_start_ms(&session->hello_timer, server->options.hello_timeout_ms);
    make_room(server);
}

/* ---- accepting ---- */

static void on_accept(void *arg)
{
    struct rpc_server *server = arg;
    for (int i = 0; i < ACCEPTS_PER_EVENT; i++) {
        struct sock_address from;
        int fd;
        int status = sock_accept(server->listen_fd, &fd, &from);
        if (status == -ERR_BUSY)
            return;
        if (status == -ERR_LIMIT) { /* the backlog holds them while descriptors come free */
            loop_watch_read(&server->listen_watch, false);
            loop_timer_start_ms(&server->accept_timer, ACCEPT_PAUSE_MS);
            return;
        }
        if (status == 0)
            start_session(server, fd, &from);
    }
}

static void on_accept_again(void *arg)
{
    struct rpc_server *server = arg;
    loop_watch_read(&server->listen_watch, !server->is_quiet);
}

static void fill_defaults(struct rpc_server_options *o)
{
    if (!o->connections_max)
        o->connections_max = 4096;
    if (!o->connections_unhelloed_max)
        o->connections_unhelloed_max = 256;
    if (!o->requests_per_connection)
        o->requests_per_connection = 1024;
    if (!o->request_bytes_max)
        o->request_bytes_max = RPC_REQUEST_BYTES;
    if (!o->reply_bytes_high)
        o->reply_bytes_high = 8 << 20;
    if (!o->hello_timeout_ms)
        o->hello_timeout_ms = 5000;
    if (!o->idle_timeout_ms)
        o->idle_timeout_ms = 600000;
    if (!o->stall_timeout_ms)
        o->stall_timeout_ms = 30000;
}

/* Chunkservers forward each client's write to up to COPIES_MAX - 1 further members. So their budget
 * is that many times the clients', which suffices when all servers are full. */
static void budgets_init(struct rpc_server *server)
{
    const struct rpc_server_options *o = &server->options;
    server->general = (struct rpc_budget){.bytes_max = o->request_bytes_max,
                                          .requests_per_connection = o->requests_per_connection};
    server->chunkservers = (struct rpc_budget){.bytes_max = (COPIES_MAX - 1) * o->request_bytes_max,
                                               .requests_per_connection = RPC_CALLS_MAX};
    list_init(&server->clients);
    list_init(&server->general.waiting);
    list_init(&server->chunkservers.waiting);
}

bool net_encrypt_parse(const char *text, enum net_encrypt *ret_encrypt)
{
    static const char *const words[] = {
        [ENCRYPT_YES] = "yes", [ENCRYPT_ALWAYS] = "always", [ENCRYPT_NO] = "no"};
    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++)
        if (strcmp(text, words[i]) == 0) {
            *ret_encrypt = (enum net_encrypt)i;
            return true;
        }
    return false;
}

int rpc_server_create(struct loop *loop, const struct rpc_server_options *options,
                      struct rpc_server **ret_server, struct err_text *why)
{
    struct sock_address address;
    int fd;
    CHECK(loop_is_here(loop) && options->dispatch && options->identity);
    int status = sock_parse(options->address, &address, why);
    if (status == 0 && !options->identity->tls && !sock_is_loopback(&address))
        status = err_set(ERR_REFUSED, why, "without a key, only loopback addresses are allowed");
    if (status == 0)
        status = sock_listen(&address, &fd, why);
    if (status)
        return status;
    struct rpc_server *server = xcalloc(1, sizeof *server);
    server->magic = RPC_SERVER_MAGIC;
    server->loop = loop;
    server->options = *options;
    server->options.address = NULL;
    fill_defaults(&server->options);
    if (sock_local(fd, &address) == 0)
        sock_format(&address, server->address);
    list_init(&server->sessions);
    list_init(&server->half_open);
    list_init(&server->relays);
    budgets_init(server);
    rpc_turns_init(server);
    server->listen_fd = fd;
    loop_timer_init(&server->accept_timer, loop, on_accept_again, server);
    loop_watch_init(&server->listen_watch, loop, fd, on_accept, NULL, server);
    loop_watch_read(&server->listen_watch, true);
    *ret_server = server;
    return 0;
}

static void stop_listening(struct rpc_server *server)
{
    if (server->listen_fd < 0)
        return;
    loop_timer_stop(&server->accept_timer);
    loop_watch_release(&server->listen_watch);
    (void)close(server->listen_fd);
    server->listen_fd = -1;
}

void rpc_server_destroy(struct rpc_server *server)
{
    CHECK_OBJ(server, RPC_SERVER_MAGIC);
    CHECK(loop_is_here(server->loop));
    CHECK(server->request_count == 0);
    stop_listening(server);
    relays_end(server);
    LIST_EACH_OF(struct rpc_session, session, &server->sessions, node) {
        detach(session);
        rpc_session_release(session);
    }
    rpc_budgets_forget(server, true);
    rpc_turns_release(server);
    while (server->free_requests) {
        struct rpc_request_memory *request = server->free_requests;
        server->free_requests = request->next_free;
        free(request->space);
        free(request);
    }
    bytes_release(&server->scratch);
    server->magic = 0;
    free(server);
}

void rpc_server_quiesce(struct rpc_server *server)
{
    CHECK_OBJ(server, RPC_SERVER_MAGIC);
    server->is_quiet = true;
    stop_listening(server);
    LIST_EACH(node, &server->sessions)
        conn_pause(CONTAINER_OF(node, struct rpc_session, node)->conn);
}

void rpc_server_close(struct rpc_server *server)
{
    rpc_server_quiesce(server);
    LIST_EACH(node, &server->sessions)
        loop_defer_schedule(&CONTAINER_OF(node, struct rpc_session, node)->disconnect);
}

const char *rpc_server_address(const struct rpc_server *server)
{
    return server->address;
}

unsigned rpc_server_request_count(const struct rpc_server *server)
{
    return server->request_count;
}

void rpc_server_disconnect(struct rpc_server *server, uint64_t connection)
{
    CHECK_OBJ(server, RPC_SERVER_MAGIC);
    LIST_EACH_OF(struct rpc_session, session, &server->sessions, node) {
        if (session->remote.connection != connection)
            continue;
        session->is_dismissed = true;
        loop_defer_schedule(&session->disconnect);
    }
}

/* `to` is all zero. */
static void copy_text(char *to, size_t size, struct slice text)
{
    if (text.size > 0)
        memcpy(to, text.data, text.size < size ? text.size : size - 1);
}

/* Fills session->remote from the caller's hello. The id that a client's key proves overrides the
 * id in the hello. */
void rpc_session_describe(struct rpc_session *session, const struct msg_hello *hello)
{
    session->remote.identity = (struct rpc_identity){.cluster = hello->cluster,
                                                     .role = hello->role,
                                                     .node = hello->node,
                                                     .instance = hello->instance,
                                                     .client = hello->client};
    const struct uuid *client = conn_client(session->conn);
    if (!uuid_is_zero(client))
        session->remote.identity.client = *client; /* whatever the hello says */
    session->remote.has_client_key = !uuid_is_zero(client);
    session->remote.program = program_of(hello->release, hello->level_min, hello->level_max);
    copy_text(session->remote.user, RPC_USER_SIZE, hello->user);
    copy_text(session->remote.command, RPC_COMMAND_SIZE, hello->command);
}
