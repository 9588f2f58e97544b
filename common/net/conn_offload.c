/* Gives the transport of a connection to a worker, for one bulk read or write (bulk.h).
 *
 * An *offload* has a copy of struct transport, and pointers to the bytes. The worker sees nothing
 * else, and the loop does not call the transport until the offload has ended. That is correct
 * because:
 *
 * - The bytes stay. Those of a write belong to the send queue, which keeps its references whatever
 *   happens to their calls, and only grows at its end meanwhile. Those of a read belong to the
 *   frame in progress, which no one else has seen yet. A job never reads beyond that frame.
 * - Closing cancels the job first, and so waits if it runs. No byte moves after conn_close, and a
 *   newer connection cannot be overtaken (B1, B25).
 * - Nothing is offloaded before the hellos. The key is checked before a job, and again before its
 *   bytes count (S15).
 * - Events that come meanwhile are made up for at the end, where the transport is also asked for
 *   bytes that it has buffered (S3). The other direction then goes first, so neither can starve.
 *
 * A slow link would make many small jobs. So a read is offloaded only if its bytes are already in
 * the socket (B26). Otherwise the loop reads them, and sees each bit of progress (B21). Writes need
 * no such rule: a full socket becomes writable only when a third of it is free. */
#include <errno.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/conn_internal.h"
#include "common/base/banned.h"

enum {
    JOB_BYTES_MAX = 2 << 20
}; /* a millisecond of encryption: the loop may have to wait so long */

struct offload {
    struct bulk_job job;
    struct conn *conn; /* for the loop, like the next one */
    bool is_readable;  /* the socket has become so meanwhile */
    struct transport transport;
    struct buf *block; /* for encrypted bytes, in the place of the loop's; or NULL */
    struct iovec parts[SEND_PARTS_MAX];
    int count;
    size_t bytes; /* of all parts */
    struct transport_moved moved;
};

static enum bulk_kind kind_of(const struct conn *conn)
{
    return conn->is_encrypted ? BULK_CIPHER : BULK_SOCKET;
}

static bool is_worth(const struct conn *conn, uint64_t bytes)
{
    const struct transport *t = &conn->transport;
    CHECK(!conn->offload);
    if (!conn->is_settled || !bulk_is_worth(conn->loop, kind_of(conn), bytes))
        return false;
    return !t->ops->must_stay || !t->ops->must_stay(t);
}

/* ---- the life of an offload ---- */

static struct offload *offload_create(struct conn *conn)
{
    struct offload *offload = xcalloc(1, sizeof *offload);
    offload->job.kind = kind_of(conn);
    offload->conn = conn;
    offload->transport = conn->transport;
    if (conn->transport.ops->hand_off) {
        offload->block = buf_create(LOOP_CIPHER_SIZE);
        conn->transport.ops->hand_off(&conn->transport, offload->block->data);
    }
    conn->offload = offload;
    return offload;
}

/* Ends the offload, whose job must not be under way. Returns what it has moved. */
static struct transport_moved take_back(struct conn *conn)
{
    struct offload *offload = conn->offload;
    struct transport *t = &conn->transport;
    struct transport_moved moved = offload->moved;
    CHECK(!offload->job.ticket);
    if (t->ops->take_back && t->ops->take_back(t) != 0)
        moved = (struct transport_moved){.error = errno};
    else
        t->why = offload->transport.why;
    conn->offload = NULL;
    buf_unref(offload->block);
    free(offload);
    conn_watch_on(conn);
    return moved;
}

static void fail_with(struct conn *conn, int error)
{
    errno = error;
    conn_fail(conn);
}

void conn_offload_cancel(struct conn *conn)
{
    if (!conn->offload)
        return;
    bulk_cancel(&conn->offload->job);
    (void)take_back(conn);
}

void conn_offload_note_readable(struct conn *conn)
{
    conn->offload->is_readable = true;
    loop_watch_read(&conn->watch, false);
}

/* ---- writing ---- */

static void run_write(struct bulk_job *job)
{
    struct offload *offload = CONTAINER_OF(job, struct offload, job);
    offload->moved = transport_drain(&offload->transport, offload->parts, offload->count);
}

static void on_written(struct bulk_job *job)
{
    const struct offload *offload = CONTAINER_OF(job, struct offload, job);
    struct conn *conn = offload->conn;
    bool is_readable = offload->is_readable;
    struct transport_moved moved = take_back(conn);
    if (moved.error != 0) {
        fail_with(conn, moved.error);
        return;
    }
    conn_enter(conn);
    if (moved.bytes > 0)
        conn_count_written(conn, moved.bytes);
    conn_end_flush(conn);
    conn_receive_on(conn, is_readable);
    (void)conn_leave(conn);
}

/* Takes the front of the queue, up to JOB_BYTES_MAX. */
static void take_parts(struct offload *offload, const struct send_queue *queue)
{
    int count = send_queue_parts(queue, offload->parts);
    while (offload->count < count && offload->bytes < JOB_BYTES_MAX) {
        struct iovec *part = &offload->parts[offload->count++];
        if (part->iov_len > JOB_BYTES_MAX - offload->bytes)
            part->iov_len = JOB_BYTES_MAX - offload->bytes;
        offload->bytes += part->iov_len;
    }
}

bool conn_offload_write(struct conn *conn)
{
    if (!is_worth(conn, conn->queue.bytes))
        return false;
    struct offload *offload = offload_create(conn);
    offload->job.run = run_write;
    offload->job.done = on_written;
    take_parts(offload, &conn->queue);
    loop_watch_write(&conn->watch, false);
    bulk_start(conn->loop, &offload->job);
    return true;
}

/* ---- reading ---- */

static void run_read(struct bulk_job *job)
{
    struct offload *offload = CONTAINER_OF(job, struct offload, job);
    offload->moved = transport_fill(&offload->transport, offload->parts[0]);
}

static void on_read(struct bulk_job *job)
{
    struct conn *conn = CONTAINER_OF(job, struct offload, job)->conn;
    struct transport_moved moved = take_back(conn);
    if (moved.error != 0) {
        fail_with(conn, moved.error);
        return;
    }
    if (moved.is_ended) {
        conn_receive_end(conn);
        return;
    }
    conn_enter(conn);
    CHECK(conn->in.is_active &&
          moved.bytes <= conn->in.header.payload_size - conn->in.payload_have);
    conn->in.payload_have += (uint32_t)moved.bytes;
    if (moved.bytes > 0)
        conn->heard_ms = loop_tick_ms(conn->loop);
    conn_flush_waiting(conn);
    conn_receive_on(conn, false);
    (void)conn_leave(conn);
}

/* 0 after an error, which the loop's own read then meets. */
static uint64_t received_bytes(const struct conn *conn)
{
    int waiting = 0;
    return ioctl(conn->transport.fd, FIONREAD, &waiting) == 0 && waiting > 0 ? (uint64_t)waiting
                                                                             : 0;
}

bool conn_offload_read(struct conn *conn)
{
    const struct incoming *in = &conn->in;
    bool is_in_payload = in->is_active && in->body_have == in->header.body_size;
    if (!is_in_payload)
        return false;
    uint32_t missing = in->header.payload_size - in->payload_have;
    if (!is_worth(conn, missing) || !is_worth(conn, received_bytes(conn)))
        return false;
    CHECK(conn->carry_size == 0); /* else the job would skip these bytes */
    struct offload *offload = offload_create(conn);
    offload->job.run = run_read;
    offload->job.done = on_read;
    offload->parts[0] = (struct iovec){in->payload->data + in->payload_have,
                                       missing < JOB_BYTES_MAX ? missing : JOB_BYTES_MAX};
    loop_watch_read(&conn->watch, false);
    bulk_start(conn->loop, &offload->job);
    return true;
}
