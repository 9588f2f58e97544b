/* The port of `cairn web`: connections, their limits, and the token.
 *
 * libevent 2.1 limits neither the number of connections nor their whole time. So each connection
 * has a place in a table, and carries one request.
 *
 * A connection's life: on_accept gives it a place and REQUEST_MS. on_request checks the token,
 * and replies; with the token, the connection gets REPLY_MS to take the reply. It ends when
 * libevent closes it (on_close), or through place_end: at its deadline, or when a new connection
 * needs its place. */
#include "services/web/http.h"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <zlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    /* Twice the backlog, so that one round of accepts ends none of its own. When all places are
     * taken, the oldest connection without a reply is closed: slow senders cannot lock other
     * clients out. */
    PLACES = 256,
    BACKLOG = PLACES / 2,
    HEADERS_MAX = 16 << 10, /* the cookies of other programs on this host name come along */
    INPUT_MAX = 2 * HEADERS_MAX,
    REQUEST_MS = 10000, /* to send a request */
    REPLY_MS = 60000,   /* to take the reply: a megabyte over a bad mobile link */
    GZIP_MIN = 1400,    /* one packet */
};

struct place {
    struct bufferevent *stream; /* with a reference of ours; NULL = free */
    struct loop_timer deadline;
    uint64_t serial;
    bool is_served; /* it has shown the token */
};

struct http {
    struct place places[PLACES];
    uint64_t serial;
    const struct key *key;
    http_fn *fn;
    void *arg;
};

/* ---- connections ---- */

static void place_release(struct place *p)
{
    loop_timer_stop(&p->deadline);
    (void)bufferevent_decref(p->stream);
    p->stream = NULL;
}

/* Makes libevent close a connection, by reporting a time-out. That works in any state of the
 * connection. */
static void stream_end(struct bufferevent *stream)
{
    (void)bufferevent_disable(stream, EV_READ); /* else it goes on while we have a reference */
    bufferevent_trigger_event(stream, BEV_EVENT_READING | BEV_EVENT_TIMEOUT,
                              BEV_TRIG_DEFER_CALLBACKS);
}

/* Ends a connection that has sent too much. libevent's own limits miss the first line of an HTTP
 * chunk, and what arrives while it sends a reply. A high watermark is no cure: libevent then
 * calls its parser without end, and no timer runs. */
static void on_input(struct evbuffer *input, const struct evbuffer_cb_info *change, void *stream)
{
    if (change->n_added > 0 && evbuffer_get_length(input) > INPUT_MAX)
        stream_end(stream);
}

static void place_end(void *arg)
{
    struct place *p = arg;
    stream_end(p->stream);
    place_release(p);
}

static struct place *place_of(struct http *h, struct evhttp_connection *connection)
{
    const struct bufferevent *stream = evhttp_connection_get_bufferevent(connection);
    for (unsigned i = 0; i < PLACES; i++)
        if (h->places[i].stream == stream)
            return &h->places[i];
    return NULL;
}

/* Returns a free place. If there is none, it ends the oldest connection, and prefers one that
 * has not shown the token. */
static struct place *place_make(struct http *h)
{
    struct place *worst = &h->places[0];
    for (struct place *p = h->places; p < h->places + PLACES; p++) {
        if (!p->stream)
            return p;
        if (p->is_served != worst->is_served ? worst->is_served : p->serial < worst->serial)
            worst = p;
    }
    place_end(worst);
    return worst;
}

static struct bufferevent *on_accept(struct event_base *base, void *arg)
{
    struct http *h = arg;
    struct place *p = place_make(h);
    p->stream = bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE);
    CHECK(p->stream != NULL);
    bufferevent_incref(p->stream);
    CHECK(evbuffer_add_cb(bufferevent_get_input(p->stream), on_input, p->stream) != NULL);
    p->serial = h->serial++;
    p->is_served = false;
    loop_timer_start_ms(&p->deadline, REQUEST_MS);
    return p->stream;
}

static void on_close(struct evhttp_connection *connection, void *arg)
{
    struct place *p = place_of(arg, connection);
    if (p)
        place_release(p);
}

/* ---- the token ---- */

void http_token_of(const struct key *key, char ret_token[HTTP_TOKEN_SIZE])
{
    uint8_t bytes[KEY_SIZE];
    key_derive(key, "web token", bytes);
    for (size_t i = 0; i < HTTP_TOKEN_SIZE / 2; i++)
        (void)snprintf(ret_token + 2 * i, 3, "%02x", bytes[i]);
}

static bool is_token(const struct http *h, const char *text)
{
    char token[HTTP_TOKEN_SIZE];
    http_token_of(h->key, token);
    return strlen(text) == HTTP_TOKEN_SIZE - 1 &&
           CRYPTO_memcmp(text, token, HTTP_TOKEN_SIZE - 1) == 0;
}

/* "Bearer TOKEN", or "Basic" with any user and the token as the password. */
static bool has_token(const struct http *h, const char *authorization)
{
    unsigned char plain[256] = "";
    if (!authorization || strlen(authorization) >= sizeof plain)
        return false;
    if (strncasecmp(authorization, "Bearer ", 7) == 0)
        return is_token(h, authorization + 7);
    if (strncasecmp(authorization, "Basic ", 6) != 0)
        return false;
    const char *coded = authorization + 6;
    if (EVP_DecodeBlock(plain, (const unsigned char *)coded, (int)strlen(coded)) < 0)
        return false;
    const char *colon = strchr((const char *)plain, ':');
    return colon && is_token(h, colon + 1);
}

/* ---- requests ---- */

static void gzip(struct bytes *body)
{
    enum { WITH_GZIP_HEADER = 16, MEMORY_LEVEL = 8 };
    struct bytes packed = {0};
    z_stream z = {.next_in = body->data, .avail_in = (uInt)body->size};
    CHECK(deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, MAX_WBITS + WITH_GZIP_HEADER, MEMORY_LEVEL,
                       Z_DEFAULT_STRATEGY) == Z_OK);
    bytes_reserve(&packed, deflateBound(&z, body->size));
    z.next_out = packed.data;
    z.avail_out = (uInt)packed.capacity;
    CHECK(deflate(&z, Z_FINISH) == Z_STREAM_END);
    packed.size = z.total_out;
    (void)deflateEnd(&z);
    bytes_release(body);
    *body = packed;
}

static void send_reply(struct evhttp_request *request, struct http_reply *take_reply)
{
    /* The browser shall load nothing from elsewhere, and never make markup of a string. */
    static const char *const always[][2] = {
        {"Content-Security-Policy",
         "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src "
         "data:; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"},
        {"X-Content-Type-Options", "nosniff"},
        {"Cache-Control", "no-store"},
        {"Connection", "close"},
    };
    struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
    struct bytes *body = &take_reply->body;
    const char *encodings =
        evhttp_find_header(evhttp_request_get_input_headers(request), "Accept-Encoding");
    for (size_t i = 0; i < sizeof always / sizeof always[0]; i++)
        (void)evhttp_add_header(headers, always[i][0], always[i][1]);
    (void)evhttp_add_header(headers, "Content-Type", take_reply->type);
    if (body->size >= GZIP_MIN && encodings && strstr(encodings, "gzip")) {
        gzip(body);
        (void)evhttp_add_header(headers, "Content-Encoding", "gzip");
    }
    if (evhttp_request_get_command(request) != EVHTTP_REQ_HEAD)
        (void)evbuffer_add(evhttp_request_get_output_buffer(request), body->data, body->size);
    bytes_release(body);
    evhttp_send_reply(request, take_reply->code, NULL, NULL);
}

static void refuse(struct evhttp_request *request, struct http_reply *ret_reply)
{
    static const char text[] = "A token is required. To get it, run: cairn web --print-url\n";
    (void)evhttp_add_header(evhttp_request_get_output_headers(request), "WWW-Authenticate",
                            "Basic realm=\"Cairn\"");
    *ret_reply = (struct http_reply){.code = 401, .type = "text/plain"};
    bytes_append(&ret_reply->body, text, sizeof text - 1);
}

static void on_request(struct evhttp_request *request, void *arg)
{
    struct http *h = arg;
    struct http_reply reply = {0};
    struct evhttp_connection *connection = evhttp_request_get_connection(request);
    const struct evhttp_uri *uri = evhttp_request_get_evhttp_uri(request);
    const char *path = evhttp_uri_get_path(uri), *query = evhttp_uri_get_query(uri);
    bool is_known = has_token(
        h, evhttp_find_header(evhttp_request_get_input_headers(request), "Authorization"));
    struct place *p = place_of(h, connection);
    evhttp_connection_set_closecb(connection, on_close, h);
    if (p && is_known) {
        p->is_served = true;
        loop_timer_start_ms(&p->deadline, REPLY_MS);
    }
    if (path && (is_known || strcmp(path, HTTP_OPEN_PATH) == 0))
        h->fn(h->arg, path, query ? query : "", &reply);
    else
        refuse(request, &reply);
    send_reply(request, &reply);
}

/* Drops libevent's lines below errors. Clients without the token cause them, and could fill the
 * log. */
static void drop_log_line(int severity, const char *text)
{
    if (severity == EVENT_LOG_ERR)
        (void)fprintf(stderr, "libevent: %s\n", text);
}

void http_serve(struct loop *loop, int take_fd, const struct key *key, http_fn *fn, void *arg)
{
    struct http *h = xcalloc(1, sizeof *h);
    struct evhttp *server = evhttp_new(loop_event_base(loop));
    CHECK(server != NULL);
    h->key = key;
    h->fn = fn;
    h->arg = arg;
    for (struct place *p = h->places; p < h->places + PLACES; p++)
        loop_timer_init(&p->deadline, loop, place_end, p);
    event_set_log_callback(drop_log_line);
    evhttp_set_allowed_methods(server, EVHTTP_REQ_GET | EVHTTP_REQ_HEAD);
    evhttp_set_max_headers_size(server, HEADERS_MAX);
    evhttp_set_max_body_size(server, 0);
    evhttp_set_bevcb(server, on_accept, h);
    evhttp_set_gencb(server, on_request, h);
    (void)listen(take_fd, BACKLOG);
    CHECK(evhttp_accept_socket(server, take_fd) == 0);
}
