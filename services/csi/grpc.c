/* gRPC on nghttp2 (grpc.h). A call is one HTTP/2 stream. Its message has a prefix of five bytes: a
 * flag for compression, and the size. The status is in the trailers. */
#include "services/csi/grpc.h"

#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { PREFIX_SIZE = 5, PATH_SIZE = 96, TEXT_SIZE = 1024 };

struct grpc {
    nghttp2_session *session;
    struct list streams; /* nghttp2 does not close them when the session is deleted */
    grpc_call_fn *on_call;
    void *arg;
};

struct stream {
    struct list node;
    char path[PATH_SIZE]; /* "" if it is too long */
    struct bytes body;    /* of the request, and then of the reply */
    size_t sent;
    bool is_too_large, is_called, is_answered;
};

static struct stream *stream_of(struct grpc *g, int32_t id)
{
    return nghttp2_session_get_stream_user_data(g->session, id);
}

static void stream_free(struct stream *s)
{
    list_remove(&s->node);
    bytes_release(&s->body);
    free(s);
}

/* ---- replies ---- */

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                        strlen(value), NGHTTP2_NV_FLAG_NONE};
}

static ssize_t read_body(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t size,
                         uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    struct stream *s = source->ptr;
    nghttp2_nv trailer = header("grpc-status", "0");
    (void)arg;
    size = size < s->body.size - s->sent ? size : s->body.size - s->sent;
    memcpy(buffer, s->body.data + s->sent, size);
    s->sent += size;
    if (s->sent < s->body.size)
        return (ssize_t)size;
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return nghttp2_submit_trailer(session, id, &trailer, 1) == 0 ? (ssize_t)size
                                                                 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static const char *percent_encode(const char *text, char ret_text[TEXT_SIZE])
{
    size_t size = 0;
    for (const uint8_t *c = (const uint8_t *)text; *c && size + 4 <= TEXT_SIZE; c++)
        if (*c >= ' ' && *c <= '~' && *c != '%')
            ret_text[size++] = (char)*c;
        else
            size += (size_t)snprintf(ret_text + size, 4, "%%%02X", *c);
    while (size > 0 && ret_text[size - 1] == ' ') /* which no header may end with */
        size--;
    ret_text[size] = '\0';
    return ret_text;
}

void grpc_reply(struct grpc *g, int32_t stream, enum grpc_code code, const char *text,
                struct slice message)
{
    char number[4], encoded[TEXT_SIZE];
    struct stream *s = stream_of(g, stream);
    if (!s || s->is_answered)
        return;
    s->is_answered = true;
    (void)snprintf(number, sizeof number, "%u", (unsigned)code % 100);
    const nghttp2_nv headers[] = {
        header(":status", "200"), header("content-type", "application/grpc"),
        header("grpc-status", number), header("grpc-message", percent_encode(text, encoded))};
    if (code != GRPC_OK) {
        (void)nghttp2_submit_response(g->session, stream, headers, 4, NULL);
        return;
    }
    uint32_t size = htonl((uint32_t)message.size);
    struct bytes body = {0}; /* `message` may point into the old one */
    bytes_append(&body, "", 1);
    bytes_append(&body, &size, sizeof size);
    bytes_append(&body, message.data, message.size);
    bytes_release(&s->body);
    s->body = body;
    (void)nghttp2_submit_response(
        g->session, stream, headers, 2,
        &(nghttp2_data_provider){.source.ptr = s, .read_callback = read_body});
}

/* ---- requests ---- */

static int on_begin(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct grpc *g = arg;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    struct stream *s = xcalloc(1, sizeof *s);
    list_append(&g->streams, &s->node);
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, s) == 0
               ? 0
               : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t size, uint8_t flags, void *arg)
{
    struct stream *s = stream_of(arg, frame->hd.stream_id);
    (void)session, (void)flags;
    if (s && slice_equal(slice_of(name, name_size), slice_str(":path")) && size < PATH_SIZE) {
        memcpy(s->path, value, size);
        s->path[size] = '\0';
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t size, void *arg)
{
    struct stream *s = stream_of(arg, id);
    (void)session, (void)flags;
    if (s && !s->is_called && !(s->is_too_large |= s->body.size + size > GRPC_REQUEST_MAX))
        bytes_append(&s->body, data, size);
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    static const struct slice nothing;
    struct grpc *g = arg;
    int32_t id = frame->hd.stream_id;
    struct stream *s = stream_of(g, id);
    uint32_t size = 0;
    (void)session;
    if (!s || s->is_called || !(frame->hd.flags & NGHTTP2_FLAG_END_STREAM) ||
        (frame->hd.type != NGHTTP2_DATA && frame->hd.type != NGHTTP2_HEADERS))
        return 0;
    s->is_called = true;
    if (s->body.size >= PREFIX_SIZE)
        memcpy(&size, s->body.data + 1, sizeof size);
    if (s->is_too_large)
        grpc_reply(g, id, GRPC_RESOURCE_EXHAUSTED, "the request is too large", nothing);
    else if (s->body.size != PREFIX_SIZE + (size_t)ntohl(size))
        grpc_reply(g, id, GRPC_INTERNAL, "a call must have exactly one message", nothing);
    else if (s->body.data[0] != 0)
        grpc_reply(g, id, GRPC_UNIMPLEMENTED, "compression is not supported", nothing);
    else
        g->on_call(g->arg, id, s->path, slice_of(s->body.data + PREFIX_SIZE, ntohl(size)));
    return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t error, void *arg)
{
    struct stream *s = stream_of(arg, id);
    (void)error;
    if (s) {
        (void)nghttp2_session_set_stream_user_data(session, id, NULL);
        stream_free(s);
    }
    return 0;
}

/* ---- the connection ---- */

struct grpc *grpc_create(grpc_call_fn *on_call, void *arg)
{
    const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
                                          GRPC_STREAMS_MAX};
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    struct grpc *g = xmalloc(sizeof *g);
    *g = (struct grpc){.on_call = on_call, .arg = arg};
    list_init(&g->streams);
    CHECK(nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&option) == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    /* Some kubelets send the path of the socket as :authority, which HTTP forbids. */
    nghttp2_option_set_no_http_messaging(option, 1);
    nghttp2_option_set_no_closed_streams(option, 1);
    CHECK(nghttp2_session_server_new2(&g->session, callbacks, g, option) == 0);
    CHECK(nghttp2_submit_settings(g->session, NGHTTP2_FLAG_NONE, &limit, 1) == 0);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    return g;
}

void grpc_destroy(struct grpc *g)
{
    nghttp2_session_del(g->session);
    while (!list_empty(&g->streams))
        stream_free(CONTAINER_OF(g->streams.next, struct stream, node));
    free(g);
}

bool grpc_receive(struct grpc *g, struct slice bytes)
{
    return nghttp2_session_mem_recv(g->session, bytes.data, bytes.size) >= 0;
}

bool grpc_take_output(struct grpc *g, struct bytes *out)
{
    const uint8_t *data;
    ssize_t size;
    while ((size = nghttp2_session_mem_send(g->session, &data)) > 0)
        bytes_append(out, data, (size_t)size);
    return size == 0 &&
           (nghttp2_session_want_read(g->session) || nghttp2_session_want_write(g->session));
}
