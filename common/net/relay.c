/* Relays connections to other servers (relay.h). A relay has two *ends*, the sockets of the
 * caller and of the wanted server. The steps:
 *
 * 1. relay_begin checks the `reach` request, and pauses the caller's session.
 * 2. on_resolved connects to the wanted server. After an error or CONNECT_MS, `refuse` answers
 *    the request, and resumes the session.
 * 3. take_over answers the request, and takes the socket from the session.
 * 4. `copy` moves bytes in both directions, until one end closes. An end is not read while its
 *    buffer holds bytes that the other end has not taken. */
#include "common/net/relay.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/resolve.h"
#include "common/net/rpc_server_internal.h"
#include "common/wire/codec.h"
#include "common/base/banned.h"

enum {
    BUFFER_SIZE = 64 << 10,
    CONNECT_MS = 1000, /* the peer compares routes: a slow one is useless */
    ROUNDS_MAX = 8,    /* per event: then others get their turn */
    TOLD_MS = 3000,    /* a younger relay may be a probe, and is not reported */
};

enum { CALLER, SERVER, ENDS };

struct end {
    struct relay *relay;
    int fd;
    struct loop_watch watch;
    uint32_t at, size; /* of `data`: read here, not yet written to the other end */
    uint8_t data[BUFFER_SIZE];
};

struct relay {
    struct list node; /* server->relays */
    struct rpc_server *server;
    struct rpc_session *session; /* NULL after the reply to `reach` */
    struct rpc_identity caller;
    char from[64]; /* the caller's address */
    uint32_t to;
    uint64_t began_ms;
    uint64_t request_id;
    struct resolve *resolving;
    struct loop_timer timer;
    struct end ends[ENDS];
};

static void destroy(struct relay *relay)
{
    loop_timer_stop(&relay->timer);
    if (relay->resolving)
        resolve_cancel(relay->resolving);
    if (relay->session)
        relay->session->relay = NULL;
    for (unsigned i = 0; i < ENDS; i++) {
        loop_watch_release(&relay->ends[i].watch);
        if (relay->ends[i].fd >= 0)
            (void)close(relay->ends[i].fd);
    }
    list_remove(&relay->node);
    relay->server->relay_count--;
    free(relay);
}

/* Aborts both connections. Else the kernel could deliver an old write after a newer one (B1). */
static void give_up(struct relay *relay)
{
    for (unsigned i = 0; i < ENDS; i++)
        if (relay->ends[i].fd >= 0)
            sock_abort(relay->ends[i].fd);
    destroy(relay);
}

/* ---- copying ---- */

static struct end *other_of(struct end *end)
{
    return &end->relay->ends[end == &end->relay->ends[CALLER] ? SERVER : CALLER];
}

/* Copies up to one buffer. True if all of it was sent, so that the caller may copy more. */
static bool copy_some(struct end *from, struct end *to, bool *ret_is_over)
{
    if (from->size == 0) {
        ssize_t size = recv(from->fd, from->data, BUFFER_SIZE, 0);
        *ret_is_over = size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR);
        if (size <= 0)
            return false;
        from->at = 0;
        from->size = (uint32_t)size;
    }
    ssize_t size = send(to->fd, from->data + from->at, from->size, MSG_NOSIGNAL);
    *ret_is_over = size < 0 && errno != EAGAIN && errno != EINTR;
    if (size <= 0)
        return false;
    from->at += (uint32_t)size;
    from->size -= (uint32_t)size;
    return from->size == 0;
}

/* From this end to the other one. */
static void copy(struct end *from)
{
    struct end *to = other_of(from);
    bool is_over = false;
    for (int i = 0; i < ROUNDS_MAX && copy_some(from, to, &is_over); i++)
        ;
    if (is_over && from == &from->relay->ends[SERVER] && from->size == 0) {
        destroy(from->relay); /* no abort: the server's last bytes still reach the caller */
    } else if (is_over) {
        give_up(from->relay);
    } else {
        loop_watch_read(&from->watch, from->size == 0);
        loop_watch_write(&to->watch, from->size != 0);
    }
}

static void on_readable(void *arg)
{
    copy(arg);
}

static void on_writable(void *arg)
{
    copy(other_of(arg));
}

/* ---- connecting to the far end ---- */

static void refuse(struct relay *relay, int status, const char *why)
{
    struct rpc_session *session = relay->session;
    uint64_t request_id = relay->request_id;
    destroy(relay);
    rpc_session_error(session, request_id, status, why);
    conn_resume(session->conn);
}

/* Replies to `reach`, takes the caller's socket from its session, and starts copying. */
static void take_over(struct relay *relay)
{
    struct rpc_session *session = relay->session;
    int fd = conn_duplicate(session->conn);
    if (fd < 0) {
        refuse(relay, -ERR_LIMIT, "out of file descriptors");
        return;
    }
    loop_timer_stop(&relay->timer);
    relay->session = NULL;
    session->relay = NULL;
    rpc_session_done(session, relay->request_id);
    conn_close_after_flush(session->conn, 0, "the connection is relayed to another server");
    relay->ends[CALLER].fd = fd;
    for (unsigned i = 0; i < ENDS; i++) {
        struct end *end = &relay->ends[i];
        loop_watch_release(&end->watch);
        loop_watch_init(&end->watch, relay->server->loop, end->fd, on_readable, on_writable, end);
        loop_watch_read(&end->watch, true);
    }
}

static void on_connected(void *arg)
{
    struct relay *relay = ((struct end *)arg)->relay;
    struct err_text why;
    int status = sock_connect_result(relay->ends[SERVER].fd, &why);
    if (status)
        refuse(relay, status, why.text);
    else
        take_over(relay);
}

static void on_late(void *arg)
{
    refuse(arg, -ERR_UNREACHABLE, "the relay cannot reach the server either");
}

static void on_resolved(void *arg, int status, const struct sock_address *address, const char *why)
{
    struct relay *relay = arg;
    struct end *end = &relay->ends[SERVER];
    struct err_text reason = {""};
    relay->resolving = NULL;
    if (status == 0) {
        status = sock_connect(address, NULL, &end->fd, &reason);
        why = reason.text;
    }
    if (status) {
        end->fd = -1;
        refuse(relay, status, why);
        return;
    }
    loop_watch_init(&end->watch, relay->server->loop, end->fd, NULL, on_connected, end);
    loop_watch_write(&end->watch, true);
}

static struct relay *create(struct rpc_session *session, uint64_t request_id, uint32_t to)
{
    struct rpc_server *server = session->server;
    struct relay *relay = xcalloc(1, sizeof *relay);
    relay->server = server;
    relay->session = session;
    relay->caller = session->remote.identity;
    memcpy(relay->from, session->remote.address, sizeof relay->from);
    relay->to = to;
    relay->began_ms = loop_now_ms();
    relay->request_id = request_id;
    for (unsigned i = 0; i < ENDS; i++) {
        relay->ends[i].relay = relay;
        relay->ends[i].fd = -1;
    }
    list_append(&server->relays, &relay->node);
    server->relay_count++;
    session->relay = relay;
    loop_timer_init(&relay->timer, server->loop, on_late, relay);
    loop_timer_start_ms(&relay->timer, CONNECT_MS);
    return relay;
}

/* True if this caller, or the server as a whole, has reached its limit of relays. */
static bool has_too_many(struct rpc_session *session)
{
    const struct rpc_identity *who = &session->remote.identity;
    unsigned count = 0;
    LIST_EACH(node, &session->server->relays) {
        const struct rpc_identity *other = &CONTAINER_OF(node, struct relay, node)->caller;
        /* Clients are told apart by their keys alone, because a client could state a new node
         * number each time. Servers share one key, so their role and number count. */
        bool is_alike = session->remote.has_client_key ||
                        (other->role == who->role && other->node == who->node);
        count += is_alike && memcmp(&other->client, &who->client, sizeof who->client) == 0;
    }
    return count >= RELAYS_EACH_MAX || session->server->relay_count >= RELAYS_MAX;
}

void relay_begin(struct rpc_session *session, const struct conn_message *message)
{
    const struct rpc_server_options *o = &session->server->options;
    uint64_t request_id = message->header.request_id;
    struct msg_reach m;
    char text[SOCK_TEXT_SIZE] = "";
    struct sock_address address;
    int status = decode_reach(message->body, &m);
    if (status == 0)
        status = o->find ? o->find(o->arg, m.node, text) : -ERR_NO_ENTRY;
    if (status == 0 && !rpc_budget_is_known(session->server, session->budget))
        status = -ERR_REFUSED; /* a removed client gets no relay (P9) */
    if (status == 0 && has_too_many(session))
        status = -ERR_LIMIT;
    if (status != 0 || session->relay || session->request_count > 0) {
        rpc_session_error(session, request_id, status ? status : -ERR_INVALID,
                          "the server cannot relay this connection to that address");
        return;
    }
    conn_pause(session->conn);
    struct relay *relay = create(session, request_id, m.node);
    if (sock_parse_numeric(text, &address, NULL) == 0)
        on_resolved(relay, 0, &address, "");
    else if (!(relay->resolving = resolve_start(session->server->loop, text, on_resolved, relay)))
        refuse(relay, -ERR_LIMIT, "cannot resolve the host name");
}

void rpc_server_relays(struct rpc_server *server, char *ret_text, size_t size)
{
    size_t used = 0;
    ret_text[0] = '\0';
    LIST_EACH_OF(const struct relay, relay, &server->relays, node) {
        const char *port = strrchr(relay->from, ':');
        char one[96];
        int length = snprintf(one, sizeof one, "%.*s %u ", port ? (int)(port - relay->from) : 0,
                              relay->from, relay->to);
        bool is_new = relay->session == NULL && loop_now_ms() >= relay->began_ms + TOLD_MS &&
                      !strstr(ret_text, one);
        if (is_new && used + (size_t)length < size) {
            memcpy(ret_text + used, one, (size_t)length + 1);
            used += (size_t)length;
        }
    }
}

void relay_forget(struct relay *relay)
{
    if (relay)
        destroy(relay);
}

void relays_end(struct rpc_server *server)
{
    LIST_EACH(node, &server->relays)
        give_up(CONTAINER_OF(node, struct relay, node));
}
