/* Serves the driver's sockets (server.h). The path of a call: `receive` feeds bytes to gRPC,
 * which calls on_call for each request. A method that does not block is answered at once. Any
 * other runs on a thread, which posts on_ended to the loop. A closed connection keeps its struct
 * until its last call has ended. */
#include "config.h"
#include "services/csi/server.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "services/csi/methods.h"

#include "common/base/banned.h"

enum { CONNECTIONS_MAX = 256, CALLS_MAX = 512, STACK_SIZE = 512 << 10 };

struct listener {
    struct loop_watch watch;
    const struct driver *driver;
    bool is_for_kubelet;
};

struct connection {
    const struct listener *listener;
    struct loop_watch watch;
    struct grpc *grpc; /* NULL = closed */
    struct bytes output;
    unsigned calls; /* that run on threads, and keep this struct alive */
};

struct running {
    struct connection *connection;
    int32_t stream;
    const struct method *method;
    struct bytes request;
    struct call call;
};

static unsigned connection_count, call_count;
static bool has_failed;

/* ---- connections ---- */

static void close_connection(struct connection *c)
{
    int fd = c->watch.fd;
    loop_watch_release(&c->watch);
    (void)close(fd);
    grpc_destroy(c->grpc);
    c->grpc = NULL;
    bytes_release(&c->output);
    connection_count--;
    if (c->calls == 0)
        free(c);
}

/* Sends what gRPC has produced. The connection is not read while output waits, so the output
 * cannot grow without a limit. */
static void send_output(void *arg)
{
    struct connection *c = arg;
    bool is_open = grpc_take_output(c->grpc, &c->output);
    ssize_t sent =
        c->output.size ? send(c->watch.fd, c->output.data, c->output.size, MSG_NOSIGNAL) : 0;
    if (sent > 0)
        memmove(c->output.data, c->output.data + sent, c->output.size -= (size_t)sent);
    if (!is_open || (sent < 0 && errno != EAGAIN)) {
        close_connection(c);
        return;
    }
    loop_watch_write(&c->watch, c->output.size > 0);
    loop_watch_read(&c->watch, c->output.size == 0);
}

static void receive(void *arg)
{
    struct connection *c = arg;
    uint8_t bytes[16 << 10];
    ssize_t size = recv(c->watch.fd, bytes, sizeof bytes, 0);
    if (size > 0 ? grpc_receive(c->grpc, slice_of(bytes, (size_t)size))
                 : size < 0 && errno == EAGAIN)
        send_output(c);
    else
        close_connection(c);
}

/* ---- calls ---- */

static void answer(struct running *take_call)
{
    struct running *r = take_call;
    if (r->connection->grpc)
        grpc_reply(r->connection->grpc, r->stream, r->call.code, r->call.text,
                   bytes_slice(&r->call.reply));
    if (r->call.ends_driver) {
        has_failed = true;
        loop_stop(r->connection->listener->watch.loop);
    }
    bytes_release(&r->request);
    bytes_release(&r->call.reply);
    free(r);
}

static void on_ended(void *arg)
{
    struct connection *c = ((struct running *)arg)->connection;
    answer(arg);
    call_count--;
    c->calls--;
    if (c->grpc)
        send_output(c);
    else if (c->calls == 0)
        free(c);
}

static void *run(void *arg)
{
    struct running *r = arg;
    method_run(r->method, &r->call, bytes_slice(&r->request));
    loop_post(r->connection->listener->watch.loop, on_ended, r);
    return NULL;
}

static bool start_thread(struct running *r)
{
    pthread_attr_t attributes;
    pthread_t thread;
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, STACK_SIZE);
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    bool is_started = call_count < CALLS_MAX && pthread_create(&thread, &attributes, run, r) == 0;
    (void)pthread_attr_destroy(&attributes);
    return is_started;
}

static void on_call(void *arg, int32_t stream, const char *path, struct slice message)
{
    struct connection *c = arg;
    struct running *r = xmalloc(sizeof *r);
    *r = (struct running){c, stream, method_find(path, c->listener->is_for_kubelet),
                          .call.driver = c->listener->driver};
    bytes_append(&r->request, message.data, message.size);
    if (!r->method) {
        (void)call_fail(&r->call, GRPC_UNIMPLEMENTED,
                        "the driver has no such method on this socket");
    } else if (!r->method->blocks) {
        method_run(r->method, &r->call, message);
    } else if (!start_thread(r)) {
        (void)call_fail(&r->call, GRPC_UNAVAILABLE, "too many calls are running");
    } else {
        call_count++;
        c->calls++;
        return;
    }
    answer(r);
}

/* ---- sockets ---- */

static void on_connect(void *arg)
{
    struct listener *l = arg;
    int fd = accept4(l->watch.fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0 && connection_count == CONNECTIONS_MAX)
        (void)close(fd);
    if (fd < 0 || connection_count == CONNECTIONS_MAX)
        return;
    struct connection *c = xcalloc(1, sizeof *c);
    connection_count++;
    c->listener = l;
    c->grpc = grpc_create(on_call, c);
    loop_watch_init(&c->watch, l->watch.loop, fd, receive, send_output, c);
    send_output(c);
}

int server_listen(struct loop *loop, const struct driver *driver, bool is_for_kubelet,
                  struct err_text *why)
{
    const char *path = is_for_kubelet ? driver->node_socket : driver->socket;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat old;
    if (strlen(path) >= sizeof address.sun_path)
        return err_set(ERR_CONFIG, why, "the path %.150s is too long for a socket", path);
    memcpy(address.sun_path, path, strlen(path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return err_set(ERR_IO, why, "cannot create a socket: %s", strerror(errno));
    if (connect(fd, (const struct sockaddr *)&address, sizeof address) == 0 || errno == EAGAIN) {
        (void)close(fd);
        return err_set(ERR_CONFIG, why, "another driver is serving %s", path);
    }
    if (lstat(path, &old) == 0 && S_ISSOCK(old.st_mode))
        (void)unlink(path);
    mode_t mask = umask(0177);
    int error = bind(fd, (const struct sockaddr *)&address, sizeof address) != 0 ||
                        listen(fd, SOMAXCONN) != 0
                    ? errno
                    : 0;
    (void)umask(mask);
    if (error != 0) {
        (void)close(fd);
        return err_set(ERR_CONFIG, why, "cannot listen at %s: %s", path, strerror(error));
    }
    struct listener *l = xmalloc(sizeof *l);
    l->driver = driver;
    l->is_for_kubelet = is_for_kubelet;
    loop_watch_init(&l->watch, loop, fd, on_connect, NULL, l);
    loop_watch_read(&l->watch, true);
    return 0;
}

bool server_has_failed(void)
{
    return has_failed;
}
