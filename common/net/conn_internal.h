/* The inside of struct conn, shared by conn.c, conn_offload.c and conn_receive.c only. */
#ifndef CAIRN_NET_CONN_INTERNAL_H
#define CAIRN_NET_CONN_INTERNAL_H

#include "common/net/bulk.h"
#include "common/net/conn.h"
#include "common/net/send_queue.h"

enum {
    CONN_MAGIC = 0x636f6e6e,
    /* Bodies up to this size need no block of their own while a frame comes in pieces: the usual
     * chunk request with its block crcs fits. */
    BODY_INLINE_SIZE = 2048,
};

/* The frame being received, once its header is complete and admitted. */
struct incoming {
    bool is_active;
    struct frame_header header;
    struct buf *body_owner; /* NULL: the body is inline */
    struct buf *payload;
    uint32_t body_have, payload_have;
};

struct offload;

struct conn {
    uint32_t magic;
    unsigned depth; /* callbacks on the stack: the struct is freed by the last one */
    bool is_open, is_doomed, is_closing;
    bool aborts;
    bool is_paused;      /* by the owner */
    bool is_output_full; /* above queue_bytes_high */
    bool expects_bulk;   /* the last frame had a large payload: so may the next */
    struct loop *loop;
    struct transport transport; /* while a worker has it, only its `fd` and `client` may be used */
    struct offload *offload;    /* NULL unless a worker has the transport */
    bool is_settled, is_encrypted; /* by conn_settle */
    const struct conn_owner *owner;
    void *arg;
    uint64_t queue_bytes_high;
    unsigned idle_timeout_ms, stall_timeout_ms;

    struct loop_watch watch;
    struct loop_defer flush, resume;
    struct loop_timer watchdog;
    bool is_reprieved; /* the watchdog has found it overdue during a job, and looks once more */
    uint64_t heard_ms, sent_ms;

    struct send_queue queue;
    uint64_t written_bytes; /* that have left it */
    int close_status;
    char close_why[120];

    struct incoming in;
    uint64_t frame_started_ms; /* when its first bytes came */
    bool is_cut_off;           /* see conn_is_cut_off */
    uint64_t closing_admitted; /* conn_admitted at the moment of closing */
    /* Received and not yet looked at: part of a header, or frames behind a pause. */
    uint8_t *carry;
    uint32_t carry_size;
    uint8_t body_inline[BODY_INLINE_SIZE];
};

/* Brackets around anything that calls the owner. conn_leave frees a doomed connection; true when
 * it is still open. */
void conn_enter(struct conn *conn);
bool conn_leave(struct conn *conn);

/* Closes the connection after a read or write that returned -1. */
void conn_fail(struct conn *conn);
/* Call it after reading. Schedules a flush if the end of the TLS handshake has unblocked the
 * queue. */
void conn_write_on(struct conn *conn);
void conn_on_readable(void *arg);
void conn_on_resume(void *arg);
void conn_receive_release(struct conn *conn);
/* True if a frame is partly received. Yields when it began, and its admitted size. */
bool conn_receive_partial(const struct conn *conn, uint64_t *ret_started_ms, uint64_t *ret_size);

/* ---- conn_offload.c, and what it calls when the transport is back ---- */

/* Each returns true if a worker now has the transport for the next write, or for the next read. */
bool conn_offload_write(struct conn *conn);
bool conn_offload_read(struct conn *conn);
/* Notes that the socket is readable while a worker has the transport. */
void conn_offload_note_readable(struct conn *conn);
/* Takes the transport back at once, for closing it. What its job has moved is lost. */
void conn_offload_cancel(struct conn *conn);

/* Restarts the watchdog if it has waited for the job. */
void conn_watch_on(struct conn *conn);
/* Removes written bytes from the queue. */
void conn_count_written(struct conn *conn, uint64_t bytes);
/* Ends a run of writes: tells the owner, and waits for the socket if bytes are left. */
void conn_end_flush(struct conn *conn);
/* Writes now, unless nothing waits or the socket is known to be full. */
void conn_flush_waiting(struct conn *conn);
/* Continues to receive. `is_readable`: the socket is known to have bytes. */
void conn_receive_on(struct conn *conn, bool is_readable);
/* Closes the connection because a read has met the end of the stream. */
void conn_receive_end(struct conn *conn);

#endif
