/* Handles the frames that an rpc server receives, and sends its replies (rpc_server.h). A
 * *session* is the server's state for one connection. The path of a frame:
 *
 * 1. `admit` sees its header. The first frame must be a hello. Later, a limit on requests,
 *    memory (the session's *budget*, rpc_budget.c) or time (its *turns*, rpc_turns.c) may pause
 *    the connection. An admitted frame counts in the budget.
 * 2. on_message handles hello, ping, reach (relay.h) and take_keys itself. The hello says who
 *    the caller is, and settles whether the connection stays encrypted.
 * 3. on_request makes any other frame a request, and hands it to the dispatch function.
 * 4. The handler replies, now or later. Each request ends in rpc_request_drop, which returns its
 *    bytes to the budget, and keeps its struct for reuse.
 *
 * A session outlives its connection (`conn` is then NULL) until its last request has ended. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/net/key.h"
#include "common/net/relay.h"
#include "common/net/rpc_server_internal.h"
#include "common/net/tls.h"
#include "common/wire/codec.h"
#include "common/base/banned.h"

enum {
    HELLO_BODY_MAX = 4096,
    FREE_REQUESTS_MAX = 4096, /* about 3 MiB with their body space */
    BODY_SPACE_MIN = 512,     /* most metadata requests */
    BODY_SPACE_KEPT = 4096,   /* larger ones are given back */
    REQUEST_BYTES = 1024,     /* what a request takes beside its frame */
    PING_MAX = 65 << 10,      /* a race of routes sends 64 KiB */
    PROGRESS_MS = 500,        /* far below all time limits of callers */
};

/* ---- sending ---- */

static void send_frame(struct rpc_session *session, struct frame_header header, struct slice body,
                       const struct net_slice *payload, unsigned payload_count)
{
    const struct rpc_server_options *o = &session->server->options;
    header.table_version = o->table_version ? o->table_version(o->arg) : 0;
    conn_send(session->conn, &header, body, payload, payload_count);
    rpc_turns_charge_reply(session, body.size);
    rpc_session_count_queued(session, conn_queued_bytes(session->conn));
}

/* The caller sets request_id, is_leased and deleg_mode in `header`. */
static void send_error(struct rpc_session *session, struct frame_header header, int status,
                       const char *detail, const char *leader_hint)
{
    struct bytes *out = &session->server->scratch;
    struct msg_error_r error = {.detail = slice_str(detail ? detail : ""),
                                .leader = slice_str(leader_hint ? leader_hint : "")};
    bytes_clear(out);
    encode_error_r(out, &error);
    header.code = MSG_error_r;
    header.status = (uint16_t)(status < 0 ? -status : status);
    send_frame(session, header, bytes_slice(out), NULL, 0);
}

/* ---- hello and ping ---- */

/* Returns why the caller's cluster is not accepted, or NULL. An all-zero UUID means that this
 * end does not know its cluster yet. */
static const char *refuse_hello(const struct rpc_identity *mine, const struct msg_hello *hello)
{
    if (uuid_is_zero(&mine->cluster))
        return NULL;
    bool may_learn = hello->role == ROLE_CLIENT || hello->role == ROLE_ADMIN;
    if (uuid_is_zero(&hello->cluster))
        return may_learn ? NULL : "a server must send the UUID of its cluster";
    if (memcmp(&hello->cluster, &mine->cluster, sizeof mine->cluster) == 0)
        return NULL;
    return "the caller belongs to another cluster";
}

/* Returns why a join line with this end is not valid now, or NULL (S14). A server that has not
 * heard the other clocks may be years behind. All old lines then seem to end far in the future, so
 * such an end is refused, too. */
static const char *refuse_line(uint64_t end_s)
{
    enum { AHEAD_MAX_S = 2 * 24 * 3600 }; /* a line lasts one day */
    uint64_t now_s = (uint64_t)(wall_cluster_ns() / 1000000000);
    if (end_s <= now_s)
        return "the join line has expired by the cluster's clock; for a new one, run on a server: "
               "sudo cairn token";
    if (end_s - now_s > AHEAD_MAX_S)
        return "the join line was made in the future by the cluster's clock; correct the clocks of "
               "the servers, and make a new one";
    return NULL;
}

/* Returns why the caller's key does not allow this role, or NULL. `client` is the id in the key
 * of a client or a join line; it is zero for the cluster key, which allows all roles. A client's
 * rights are checked later: by its row on the metaservers, by its session on chunkservers. */
static const char *refuse_role(const struct uuid *client, unsigned role)
{
    struct uuid joins_as;
    uint64_t end_s;
    if (uuid_is_zero(client))
        return NULL;
    if (!key_is_joiner(client, &joins_as, &end_s))
        return role == ROLE_CLIENT || role == ROLE_ADMIN
                   ? NULL
                   : "this is a client key, not the cluster key";
    if (role != ROLE_ADMIN)
        return "a join line is valid only for cairn join";
    return refuse_line(end_s);
}

/* Counts a client's connection; false if there are too many. All clients together must leave a
 * tenth of the connections to servers and operators (S21). */
static bool take_client_place(struct rpc_session *session)
{
    struct rpc_server *server = session->server;
    unsigned most = server->options.connections_max - server->options.connections_max / 10;
    if (session->remote.identity.role != ROLE_CLIENT && !session->remote.has_client_key)
        return true;
    session->is_client = server->client_count < most;
    server->client_count += session->is_client;
    return session->is_client;
}

/* Closes the older connections of the same rpc peer. Otherwise an old write could arrive after a
 * newer one (B1). In a hello, `caller` is the peer's random id, and `number` counts its
 * connections from 1. False if this connection is itself the older one: its hello was late.
 * A caller chooses its id, so it may end only connections of its own key (P8). */
static bool end_older(const struct rpc_session *session)
{
    LIST_EACH_OF(struct rpc_session, other, &session->server->sessions, node) {
        if (!other->has_hello || session->number == 0 || other->caller != session->caller ||
            memcmp(conn_client(other->conn), conn_client(session->conn), UUID_SIZE) != 0)
            continue;
        if (other->number > session->number)
            return false;
        conn_close(other->conn, 0, "replaced by a newer connection");
    }
    return true;
}

/* True if encryption ends after the hellos. By default it ends only within one machine, where
 * TLS protects nothing. A tunnel looks like loopback too, so both ends must have computed the
 * same `meeting`, a hash of the boot id and both addresses (S17). */
static bool is_in_clear(const struct rpc_session *session, const struct msg_hello *hello)
{
    const struct rpc_server_options *o = &session->server->options;
    if (o->encrypt != ENCRYPT_YES)
        return o->encrypt == ENCRYPT_NO && hello->role != ROLE_ADMIN; /* a tool may send a key */
    return !uuid_is_zero(&session->meeting) &&
           memcmp(&session->meeting, &hello->meeting, sizeof session->meeting) == 0;
}

/* Checks the caller's cluster, role and release, and the limits on connections. A metaserver's
 * release is not checked: if it cannot run at the level, it finds that in the log, and ends. */
static int admit_hello(struct rpc_session *session, const struct msg_hello *hello,
                       struct err_text *why)
{
    const struct rpc_identity *mine = session->server->options.identity;
    const struct program_info *caller = &session->remote.program;
    const char *refusal = refuse_hello(mine, hello);
    if (!refusal)
        refusal = refuse_role(conn_client(session->conn), hello->role);
    if (refusal)
        return err_set(ERR_WRONG_CLUSTER, why, "%s", refusal);
    int status = hello->role == ROLE_CHUNK ? program_runs_at(caller, mine->level, why) : 0;
    if (status == 0 && hello->role != ROLE_META)
        status = program_may_call(caller, &this_program, mine->level, why);
    if (status == 0 && hello->role == ROLE_CLIENT)
        status = program_may_mount(caller, mine->client_level, why);
    if (status == 0 && !rpc_session_take_budget(session))
        status = err_set(ERR_LIMIT, why, "this client has too many connections to this server");
    if (status == 0 && !take_client_place(session))
        status = err_set(ERR_LIMIT, why,
                         "this server has too many clients; unmount some, or raise the server's "
                         "limit on open files");
    return status;
}

static void on_hello(struct rpc_session *session, const struct conn_message *message)
{
    struct rpc_server *server = session->server;
    const struct rpc_identity *mine = server->options.identity;
    struct msg_hello hello;
    if (session->has_hello || decode_hello(message->body, &hello) != 0 ||
        hello.role < ROLE_CLIENT || hello.role > ROLE_CHUNK) {
        conn_close(session->conn, -ERR_PROTOCOL, "sent a malformed handshake");
        return;
    }
    rpc_session_describe(session, &hello);
    struct err_text why = {""};
    int status = admit_hello(session, &hello, &why);
    if (status) {
        rpc_session_error(session, message->header.request_id, status, why.text);
        conn_close_after_flush(session->conn, status, why.text);
        return;
    }
    session->caller = hello.caller;
    session->number = hello.number;
    if (!end_older(session)) {
        conn_close(session->conn, 0, "replaced by a newer connection");
        return;
    }
    session->has_hello = true;
    list_remove(&session->waiting);
    server->helloed_count++;
    loop_timer_stop(&session->hello_timer);
    struct msg_hello_r answer = {.cluster = mine->cluster,
                                 .role = mine->role,
                                 .node = mine->node,
                                 .instance = mine->instance,
                                 .in_clear = is_in_clear(session, &hello)};
    if (mine->tls)
        answer.only_key = tls_only_mark(mine->tls);
    bytes_clear(&server->scratch);
    encode_hello_r(&server->scratch, &answer);
    send_frame(session,
               (struct frame_header){.code = MSG_hello_r, .request_id = message->header.request_id},
               bytes_slice(&server->scratch), NULL, 0);
    conn_settle(session->conn, answer.in_clear);
    if (server->options.event)
        server->options.event(server->options.arg, RPC_SERVER_CONNECTED, &session->remote, 0, "");
}

static void send_done(struct rpc_session *session, uint64_t request_id,
                      const struct net_slice *payload)
{
    struct bytes *out = &session->server->scratch;
    bytes_clear(out);
    encode_done_r(out, &(struct msg_done_r){.index = 0});
    if (request_id)
        send_frame(session, (struct frame_header){.code = MSG_done_r, .request_id = request_id},
                   bytes_slice(out), payload, payload != NULL);
}

/* Replies at once, without a disk or a queue. Else a busy server would look unreachable (B3). */
static void on_ping(struct rpc_session *session, const struct conn_message *message)
{
    struct net_slice back = {.buf = message->payload, .size = message->header.payload_size};
    send_done(session, message->header.request_id, message->payload ? &back : NULL);
}

void rpc_session_error(struct rpc_session *session, uint64_t request_id, int status,
                       const char *detail)
{
    send_error(session, (struct frame_header){.request_id = request_id}, status, detail, NULL);
}

void rpc_session_done(struct rpc_session *session, uint64_t request_id)
{
    send_done(session, request_id, NULL);
}

/* ---- admission ---- */

/* Decides whether a frame is read: 0 for yes, -ERR_BUSY to pause the connection, or another
 * error to close it. Each pause is recorded where the end of its cause will find it. */
static int admit(void *arg, const struct frame_header *header)
{
    struct rpc_session *session = arg;
    uint64_t size = (uint64_t)header->body_size + header->payload_size;
    struct rpc_budget *full;
    if (!session->has_hello) {
        if (header->code != MSG_hello || header->body_size > HELLO_BODY_MAX ||
            header->payload_size > 0)
            return -ERR_PROTOCOL;
    } else if (header->code == MSG_ping && size > PING_MAX) {
        return -ERR_PROTOCOL;
    } else if (session->request_count >= session->budget->requests_per_connection) {
        session->is_full = true;
        return -ERR_BUSY;
    } else if ((full = rpc_session_find_full(session, size)) != NULL) {
        list_remove(&session->waiting);
        list_append(&full->waiting, &session->waiting);
        return -ERR_BUSY;
    } else if (!rpc_turns_admit(session, header)) {
        return -ERR_BUSY;
    }
    rpc_session_reserve(session, size);
    return 0;
}

/* ---- requests ---- */

static struct rpc_request_memory *take_memory(struct rpc_server *server)
{
    struct rpc_request_memory *request = server->free_requests;
    if (request) {
        server->free_requests = request->next_free;
        server->free_count--;
        return request;
    }
    request = xmalloc(sizeof *request);
    request->space = NULL;
    request->space_size = 0;
    return request;
}

static void give_back_memory(struct rpc_server *server, struct rpc_request_memory *request)
{
    request->magic = 0;
    if (server->free_count >= FREE_REQUESTS_MAX) {
        free(request->space);
        free(request);
        return;
    }
    if (request->space_size > BODY_SPACE_KEPT) {
        free(request->space);
        request->space = NULL;
        request->space_size = 0;
    }
    request->next_free = server->free_requests;
    server->free_requests = request;
    server->free_count++;
}

/* Keeps the body for the request's life: takes its block, or copies it out of the receive
 * buffer. */
static struct slice keep_body(struct rpc_request_memory *request, struct conn_message *message)
{
    struct slice body = message->body;
    request->body_owner = message->body_owner;
    message->body_owner = NULL;
    if (request->body_owner || body.size == 0)
        return body;
    if (request->space_size < body.size) {
        free(request->space);
        request->space_size = body.size < BODY_SPACE_MIN ? BODY_SPACE_MIN : (uint32_t)body.size;
        request->space = xmalloc(request->space_size);
    }
    memcpy(request->space, body.data, body.size);
    return slice_of(request->space, body.size);
}

/* Checks the sender's role against messages.tbl, so that a client cannot act as a server (S8).
 * Unknown codes are left to the dispatch function. */
static bool may_ask(const struct rpc_session *session, uint16_t code)
{
    return !msg_is_known(code) || msg_may_send(code, session->remote.identity.role);
}

static void refuse_request(struct rpc_request *take_request)
{
    char why[120];
    (void)snprintf(why, sizeof why, "a %s is not allowed to request %s",
                   wire_role_name(take_request->remote->identity.role),
                   msg_name(take_request->code));
    rpc_reply_error(take_request, -ERR_REFUSED, why, NULL);
}

/* Takes new keys from a tool with a server's key. Only clients that are connected now may get
 * theirs. Else a thief of the old key could connect later and fetch the new one (S15). */
static void on_take_keys(struct rpc_session *session, const struct conn_message *message)
{
    const struct rpc_server *server = session->server;
    struct tls *tls = server->options.identity->tls;
    struct msg_take_keys ask;
    struct err_text why = {""};
    int status = decode_take_keys(message->body, &ask);
    if (!tls || session->remote.has_client_key || !may_ask(session, MSG_take_keys))
        status = err_set(ERR_REFUSED, &why,
                         "the key can only be changed on a server: sudo cairn key change");
    if (status == 0)
        status = tls_take(tls, ask.keys, &why);
    /* -ERR_BUSY means that the keys are being written, and the tool will ask again. */
    bool is_given = (status == 0 || status == -ERR_BUSY) && ask.is_first;
    LIST_EACH_OF(struct rpc_session, other, &server->sessions, node) {
        other->remote.gets_new_key = other->remote.gets_new_key || is_given;
    }
    if (status != -ERR_BUSY && server->options.event)
        server->options.event(server->options.arg, RPC_SERVER_KEYS, &session->remote, status,
                              why.text);
    if (status == 0)
        rpc_session_done(session, message->header.request_id);
    else
        rpc_session_error(session, message->header.request_id, status, why.text);
}

/* The handler may end the request and the connection. The extra count keeps the session. */
static void dispatch(struct rpc_request_memory *request)
{
    struct rpc_session *session = request->session;
    const struct rpc_server_options *o = &session->server->options;
    /* Only a request whose client has a share of time has an estimate, and is charged. */
    uint64_t began_us = request->estimate_us != 0 ? request->read_us : 0;
    session->request_count++;
    o->dispatch(o->arg, &request->public);
    session->request_count--;
    if (began_us != 0)
        rpc_turns_charge(session, loop_now_us() - began_us);
    rpc_session_release(session);
}

static void on_request(struct rpc_session *session, struct conn_message *message)
{
    struct rpc_server *server = session->server;
    const struct frame_header *header = &message->header;
    struct rpc_request_memory *request = take_memory(server);
    request->magic = RPC_REQUEST_MAGIC;
    request->session = session;
    request->request_id = header->request_id;
    request->bytes = (uint64_t)header->body_size + header->payload_size;
    struct slice body = keep_body(request, message);
    request->public = (struct rpc_request){.code = header->code,
                                           .is_oneway = header->request_id == 0,
                                           .table_version = header->table_version,
                                           .body = body,
                                           .payload = message->payload,
                                           .payload_size = header->payload_size,
                                           .received_ms = loop_tick_ms(server->loop),
                                           .remote = &session->remote};
    message->payload = NULL;
    request->reply_bytes = 0;
    request->ended = NULL;
    request->told_ms = request->public.received_ms;
    rpc_request_expect(&request->public, 0);
    session->request_count++;
    server->request_count++;
    session->budget->request_count++;
    rpc_turns_begin(request);
    if (may_ask(session, header->code))
        dispatch(request);
    else
        refuse_request(&request->public);
}

static void on_message(void *arg, struct conn_message *message)
{
    struct rpc_session *session = arg;
    uint64_t bytes = (uint64_t)message->header.body_size + message->header.payload_size;
    if (session->is_dismissed) {
        rpc_session_return(session, bytes);
        return;
    }
    if (session->has_hello && message->header.code != MSG_hello &&
        message->header.code != MSG_ping && message->header.code != MSG_reach &&
        message->header.code != MSG_take_keys) {
        on_request(session, message); /* its bytes count until it is answered */
        return;
    }
    rpc_session_return(session, bytes); /* first, because the handlers below may free the session */
    if (message->header.code == MSG_ping)
        on_ping(session, message);
    else if (message->header.code == MSG_reach)
        relay_begin(session, message);
    else if (message->header.code == MSG_take_keys)
        on_take_keys(session, message);
    else
        on_hello(session, message);
}

static bool is_busy(void *arg)
{
    const struct rpc_session *session = arg;
    return session->request_count > 0;
}

static void on_sent(void *arg)
{
    struct rpc_session *session = arg;
    rpc_session_count_queued(session, conn_queued_bytes(session->conn));
}

const struct conn_owner rpc_session_owner = {admit, on_message, rpc_session_on_closed, is_busy,
                                             on_sent};

/* ---- answers ---- */

static struct rpc_request_memory *memory_of(struct rpc_request *request)
{
    struct rpc_request_memory *memory = CONTAINER_OF(request, struct rpc_request_memory, public);
    CHECK_OBJ(memory, RPC_REQUEST_MAGIC);
    CHECK(loop_is_here(memory->session->server->loop));
    return memory;
}

void rpc_request_expect(const struct rpc_request *request, uint32_t reply_bytes)
{
    struct rpc_request_memory *memory = memory_of((struct rpc_request *)(uintptr_t)request);
    rpc_session_count_replies(memory->session, memory->reply_bytes, REQUEST_BYTES + reply_bytes);
    memory->reply_bytes = REQUEST_BYTES + reply_bytes;
}

unsigned rpc_request_siblings(const struct rpc_request *request)
{
    const struct rpc_budget *budget =
        memory_of((struct rpc_request *)(uintptr_t)request)->session->budget;
    return budget->is_per_client ? budget->request_count - 1 : 0;
}

void rpc_request_progress(struct rpc_request *request)
{
    struct rpc_request_memory *memory = memory_of(request);
    struct rpc_session *session = memory->session;
    struct frame_header header = {.code = MSG_progress_r, .request_id = memory->request_id};
    uint64_t now_ms = loop_tick_ms(session->server->loop);
    if (!session->conn || request->is_oneway || now_ms < memory->told_ms + PROGRESS_MS)
        return;
    memory->told_ms = now_ms;
    send_frame(session, header, slice_of(NULL, 0), NULL, 0);
}

void rpc_request_watch(struct rpc_request *request, rpc_ended_fn *ended, void *arg)
{
    struct rpc_request_memory *memory = memory_of(request);
    CHECK(!memory->ended);
    memory->ended = ended;
    memory->ended_arg = arg;
}

static void end_request(struct rpc_request *take_request, int status)
{
    struct rpc_request_memory *request = memory_of(take_request);
    struct rpc_session *session = request->session;
    struct rpc_server *server = session->server;
    uint64_t bytes = request->bytes;
    if (request->ended)
        request->ended(request->ended_arg, take_request, status);
    rpc_session_count_replies(session, request->reply_bytes, 0);
    rpc_turns_end(request);
    buf_unref(request->public.payload);
    buf_unref(request->body_owner);
    give_back_memory(server, request);

    session->request_count--;
    server->request_count--;
    session->budget->request_count--;
    /* Resume a full session only at half of its limit, because each pause costs a copy of the
     * bytes that were already received. */
    if (session->is_full &&
        session->request_count <= session->budget->requests_per_connection / 2) {
        session->is_full = false;
        if (session->conn && !server->is_quiet)
            conn_resume(session->conn);
    }
    rpc_session_return(session, bytes);
    rpc_session_release(session);
}

void rpc_request_drop(struct rpc_request *take_request)
{
    end_request(take_request, -ERR_CANCELLED);
}

static struct frame_header header_of(const struct rpc_request_memory *request)
{
    return (struct frame_header){.request_id = request->request_id,
                                 .is_leased = request->public.is_leased,
                                 .deleg_mode = request->public.deleg_mode};
}

void rpc_reply(struct rpc_request *take_request, uint16_t code, struct slice body,
               const struct net_slice *payload, unsigned payload_count)
{
    struct rpc_request_memory *request = memory_of(take_request);
    struct frame_header header = header_of(request);
    header.code = code;
    if (request->session->conn && request->request_id)
        send_frame(request->session, header, body, payload, payload_count);
    end_request(take_request, 0);
}

void rpc_reply_error(struct rpc_request *take_request, int status, const char *detail,
                     const char *leader_hint)
{
    struct rpc_request_memory *request = memory_of(take_request);
    CHECK(status != 0);
    if (request->session->conn && request->request_id)
        send_error(request->session, header_of(request), status, detail, leader_hint);
    end_request(take_request, status < 0 ? status : -status);
}
