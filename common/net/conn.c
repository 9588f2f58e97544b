/* A framed connection: life, sending, time-outs. Receiving is in conn_receive.c,
 * and conn_offload.c has a worker move the bytes of large frames.
 *
 * The owner may destroy a connection from inside a callback. So conn_enter and conn_leave
 * surround all code that calls the owner, and count in `depth`. conn_destroy only marks the
 * struct as *doomed*, and the last conn_leave frees it.
 *
 * A connection is *closing* after conn_close_after_flush: it reads nothing, takes no new frames,
 * and closes when its queue is empty. A queue above queue_bytes_high also stops the reading, so
 * that a peer that reads no replies cannot send more requests. */
#include "common/net/conn.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/clamp.h"
#include "common/base/xalloc.h"
#include "common/net/conn_internal.h"
#include "common/net/sock.h"
#include "common/base/banned.h"

enum {
    /* Slower than that, a frame is not worth its memory. It is the share of one of 300 connections
     * on 10 Mbit/s. */
    MIN_BYTES_PER_MS = 4,
    FLUSH_CALLS_MAX = 4, /* then other connections get their turn */
};

void conn_enter(struct conn *conn)
{
    conn->depth++;
}

/* Returns true if the connection is still open. Otherwise the struct may have been freed. */
bool conn_leave(struct conn *conn)
{
    CHECK(conn->depth > 0);
    if (--conn->depth > 0 || !conn->is_doomed)
        return conn->is_open;
    conn->magic = 0;
    free(conn);
    return false;
}

/* Releases everything but the struct itself. */
static void shut(struct conn *conn)
{
    if (!conn->is_open)
        return;
    conn->is_open = false;
    conn_offload_cancel(conn);
    loop_watch_release(&conn->watch);
    loop_defer_cancel(&conn->flush);
    loop_defer_cancel(&conn->resume);
    loop_timer_stop(&conn->watchdog);
    send_queue_release(&conn->queue);
    conn_receive_release(conn);
    if (conn->aborts)
        sock_abort(conn->transport.fd);
    conn->transport.ops->close(&conn->transport);
}

void conn_destroy(struct conn *conn)
{
    if (!conn)
        return;
    CHECK_OBJ(conn, CONN_MAGIC);
    CHECK(!conn->is_doomed);
    shut(conn);
    conn->is_doomed = true;
    conn_enter(conn);
    (void)conn_leave(conn);
}

void conn_close(struct conn *conn, int status, const char *why)
{
    CHECK_OBJ(conn, CONN_MAGIC);
    if (!conn->is_open)
        return;
    conn_enter(conn);
    conn->closing_admitted = conn_admitted(conn);
    shut(conn);
    conn->owner->closed(conn->arg, status, why);
    (void)conn_leave(conn);
}

/* Closes the connection after a read or write that returned -1. EKEYREJECTED is a failed TLS
 * handshake. */
void conn_fail(struct conn *conn)
{
    const char *why = conn->transport.why;
    conn->is_cut_off = errno == ETIMEDOUT || errno == EHOSTUNREACH || errno == ENETUNREACH;
    conn_close(conn, errno == EKEYREJECTED ? -ERR_WRONG_CLUSTER : -ERR_CLOSED,
               why ? why : strerror(errno));
}

bool conn_is_cut_off(const struct conn *conn)
{
    return conn->is_cut_off;
}

void conn_close_after_flush(struct conn *conn, int status, const char *why)
{
    CHECK_OBJ(conn, CONN_MAGIC);
    if (!conn->is_open || conn->is_closing)
        return;
    conn->is_closing = true;
    conn->close_status = status;
    (void)snprintf(conn->close_why, sizeof conn->close_why, "%s", why);
    loop_watch_read(&conn->watch, false);
    loop_defer_schedule(&conn->flush);
}

int conn_duplicate(const struct conn *conn)
{
    return fcntl(conn->transport.fd, F_DUPFD_CLOEXEC, 0);
}

int conn_fd(const struct conn *conn)
{
    return conn->is_open ? conn->transport.fd : -1;
}

bool conn_is_open(const struct conn *conn)
{
    return conn->is_open && !conn->is_closing;
}

/* ---- sending ---- */

static void update_output_pressure(struct conn *conn)
{
    if (conn->queue_bytes_high == 0)
        return;
    if (!conn->is_output_full && conn->queue.bytes > conn->queue_bytes_high) {
        conn->is_output_full = true;
        loop_watch_read(&conn->watch, false);
    } else if (conn->is_output_full && conn->queue.bytes <= conn->queue_bytes_high / 2) {
        conn->is_output_full = false;
        loop_defer_schedule(&conn->resume);
    }
}

void conn_send(struct conn *conn, const struct frame_header *header, struct slice body,
               const struct net_slice *payload, unsigned payload_count)
{
    CHECK_OBJ(conn, CONN_MAGIC);
    CHECK(loop_is_here(conn->loop));
    if (!conn_is_open(conn))
        return;
    if (conn->queue.bytes == 0)
        conn->sent_ms = loop_tick_ms(conn->loop);
    send_queue_add(&conn->queue, *header, body, payload, payload_count);
    if (!conn->watch.writing)
        loop_defer_schedule(&conn->flush);
    update_output_pressure(conn);
}

/* True if the transport has bytes to write, and needs only space in the socket. During the TLS
 * handshake the queued frames (`has_data`) do not count, because they cannot be sent yet. */
static bool transport_waits_for_socket(const struct conn *conn, bool has_data)
{
    return conn->transport.ops->wants_room(&conn->transport, has_data);
}

/* True if bytes wait to be sent, in the queue or in the transport unless a worker has that. */
static bool has_output(const struct conn *conn)
{
    return conn->queue.bytes > 0 || (!conn->offload && transport_waits_for_socket(conn, false));
}

void conn_count_written(struct conn *conn, uint64_t bytes)
{
    send_queue_advance(&conn->queue, bytes);
    conn->written_bytes += bytes;
    conn->sent_ms = loop_tick_ms(conn->loop);
}

/* False when the connection is gone. */
static bool write_some(struct conn *conn)
{
    struct iovec parts[SEND_PARTS_MAX];
    for (int call = 0; call < FLUSH_CALLS_MAX && has_output(conn); call++) {
        uint64_t asked = 0;
        int count = send_queue_parts(&conn->queue, parts);
        for (int i = 0; i < count; i++)
            asked += parts[i].iov_len;
        ssize_t size = conn->transport.ops->writev(&conn->transport, parts, count);
        if (size < 0 && errno == EINTR)
            continue;
        if (size < 0 && errno != EAGAIN) {
            conn_fail(conn);
            return false;
        }
        if (size < 0)
            break;
        conn_count_written(conn, (uint64_t)size);
        if ((uint64_t)size < asked)
            break; /* the socket is full: the next try would only return EAGAIN */
    }
    return true;
}

void conn_end_flush(struct conn *conn)
{
    loop_watch_write(&conn->watch, transport_waits_for_socket(conn, conn->queue.bytes > 0));
    update_output_pressure(conn);
    if (conn->owner->sent)
        conn->owner->sent(conn->arg);
    if (conn->is_closing && !has_output(conn))
        conn_close(conn, conn->close_status, conn->close_why);
}

static void flush(struct conn *conn)
{
    if (conn->offload) { /* its end continues the writing */
        loop_watch_write(&conn->watch, false);
        return;
    }
    if (!conn_offload_write(conn) && write_some(conn))
        conn_end_flush(conn);
}

void conn_flush_waiting(struct conn *conn)
{
    if (!conn->watch.writing && (has_output(conn) || conn->is_closing))
        flush(conn);
}

static void on_flush(void *arg)
{
    struct conn *conn = arg;
    conn_enter(conn);
    flush(conn);
    (void)conn_leave(conn);
}

/* Called after each read. Schedules a flush if the end of the TLS handshake has unblocked the
 * queue. */
void conn_write_on(struct conn *conn)
{
    if (conn->is_open && !conn->offload && !conn->watch.writing &&
        transport_waits_for_socket(conn, conn->queue.bytes > 0))
        loop_defer_schedule(&conn->flush);
}

void conn_settle(struct conn *conn, bool in_clear)
{
    CHECK_OBJ(conn, CONN_MAGIC);
    CHECK(!conn->offload);
    conn->is_settled = true;
    conn->is_encrypted = conn->transport.ops->settle && !in_clear;
    if (conn->is_open && conn->transport.ops->settle)
        conn->transport.ops->settle(&conn->transport, in_clear, conn->queue.bytes);
}

const struct uuid *conn_client(const struct conn *conn)
{
    return &conn->transport.client;
}

uint64_t conn_queued_bytes(const struct conn *conn)
{
    return conn->queue.bytes;
}

uint64_t conn_total_bytes(const struct conn *conn)
{
    return conn->written_bytes + conn->queue.bytes;
}

uint64_t conn_taken_bytes(const struct conn *conn)
{
    uint64_t waiting = sock_unacked_bytes(conn_fd(conn)); /* with the overhead of TLS */
    return conn->written_bytes > waiting ? conn->written_bytes - waiting : 0;
}

/* ---- time-outs: one lazy timer per connection, so the hot path only notes the time ---- */

/* Returns the reason to close the connection, or NULL if no time limit has passed. */
static const char *overdue(struct conn *conn, uint64_t now_ms)
{
    if (conn->stall_timeout_ms) {
        uint64_t started_ms, size;
        if (has_output(conn) && now_ms > conn->sent_ms + conn->stall_timeout_ms)
            return "is not reading the data sent to it";
        if (conn_receive_partial(conn, &started_ms, &size)) {
            uint64_t due_ms = started_ms + size / MIN_BYTES_PER_MS;
            if (now_ms > clamp_u64(conn->heard_ms, started_ms, due_ms) + conn->stall_timeout_ms)
                return "stopped sending in the middle of a message";
        }
    }
    if (conn->idle_timeout_ms && conn->queue.bytes == 0 &&
        now_ms > conn->heard_ms + conn->idle_timeout_ms &&
        now_ms > conn->sent_ms + conn->idle_timeout_ms &&
        !(conn->owner->is_busy && conn->owner->is_busy(conn->arg)))
        return "idle";
    return NULL;
}

static unsigned watch_period_ms(const struct conn *conn)
{
    unsigned period_ms = UINT32_MAX;
    if (conn->idle_timeout_ms)
        period_ms = conn->idle_timeout_ms;
    if (conn->stall_timeout_ms && conn->stall_timeout_ms < period_ms)
        period_ms = conn->stall_timeout_ms;
    return period_ms / 4 + 1;
}

void conn_watch_on(struct conn *conn)
{
    if (conn->is_reprieved && !loop_timer_is_running(&conn->watchdog))
        loop_timer_start_ms(&conn->watchdog, watch_period_ms(conn));
}

/* After a stall of this process, the progress may be in a job, and not counted yet. So the verdict
 * waits for that job, but only once, because a slow peer could always have one (B29). */
static void on_watchdog(void *arg)
{
    struct conn *conn = arg;
    const char *why = overdue(conn, loop_now_ms());
    conn->is_reprieved = why && conn->offload && !conn->is_reprieved;
    if (conn->is_reprieved)
        return; /* conn_watch_on continues */
    if (why)
        conn_close(conn, -ERR_TIMEOUT, why);
    else
        loop_timer_start_ms(&conn->watchdog, watch_period_ms(conn));
}

/* ---- life ---- */

struct conn *conn_create(struct loop *loop, struct transport take_transport,
                         const struct conn_options *options)
{
    CHECK(loop_is_here(loop) && options->owner && options->owner->message &&
          options->owner->closed);
    struct conn *conn = xcalloc(1, sizeof *conn);
    conn->magic = CONN_MAGIC;
    conn->loop = loop;
    conn->transport = take_transport;
    conn->owner = options->owner;
    conn->arg = options->arg;
    conn->queue_bytes_high = options->queue_bytes_high;
    conn->idle_timeout_ms = options->idle_timeout_ms;
    conn->stall_timeout_ms = options->stall_timeout_ms;
    conn->aborts = options->aborts;
    conn->is_open = true;
    conn->heard_ms = conn->sent_ms = loop_tick_ms(loop);
    send_queue_init(&conn->queue);
    loop_defer_init(&conn->flush, loop, on_flush, conn);
    loop_defer_init(&conn->resume, loop, conn_on_resume, conn);
    loop_timer_init(&conn->watchdog, loop, on_watchdog, conn);
    loop_watch_init(&conn->watch, loop, take_transport.fd, conn_on_readable, on_flush, conn);
    loop_watch_read(&conn->watch, true);
    if (conn->idle_timeout_ms || conn->stall_timeout_ms)
        loop_timer_start_ms(&conn->watchdog, watch_period_ms(conn));
    return conn;
}

uint64_t conn_heard_ms(const struct conn *conn)
{
    return conn->heard_ms;
}
