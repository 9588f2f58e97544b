/* This target's part in `cairn bench`: it measures its disk, and its link to another target.
 *
 * The test file has no name while it is used, so not even a crash leaves its bytes behind. It takes
 * a quarter of the free space at most. Its errors are only reported: the store has its own checks.
 *
 * Each measurement is a coroutine, and lasts as long as the request says. The disk gets three in
 * turn: sequential writes, sequential reads, and flushes. The link gets empty calls for its round
 * trip, and then large calls for its rate. The other target only acknowledges these
 * (bench_sink). A client measures its own link in the same way (bench_client). */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/target/serve/co.h"
#include "common/base/latency.h"
#include "common/base/prng.h"
#include "common/base/write_out.h"
#include "common/base/banned.h"

#define FILE_NAME "bench"

enum {
    PIECE_BYTES = 4 << 20,
    FILE_BYTES_MAX = 1 << 30,
    MS_MAX = 5000, /* of one measurement; a stop of the target waits that long */
    PINGS = 20,
};

/* Random bytes, which no disk or link can compress. */
static struct buf *make_piece(void)
{
    struct buf *piece = buf_create(PIECE_BYTES);
    struct prng random;
    prng_init(&random, random_u64());
    prng_fill(&random, piece->data, PIECE_BYTES);
    return piece;
}

static uint64_t rate_since(uint64_t bytes, uint64_t began_us)
{
    return bytes * 1000000 / (loop_now_us() - began_us + 1);
}

/* ---- the disk; each step runs on a worker ---- */

struct disk_bench {
    int dir, fd;
    uint64_t limit_us, bytes_max, bytes;
    struct buf *piece;
    struct msg_bench_disk_r reply;
};

static int io_status(bool is_good)
{
    return is_good ? 0 : err_from_errno(errno);
}

static int write_at(const struct disk_bench *b, size_t size, uint64_t at)
{
    errno = ENOSPC; /* of a short write */
    return io_status(pwrite(b->fd, b->piece->data, size, (off_t)at) == (ssize_t)size);
}

static int open_file(void *arg)
{
    struct disk_bench *b = arg;
    b->piece = make_piece();
    b->fd = openat(b->dir, FILE_NAME, O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    return io_status(b->fd >= 0 && unlinkat(b->dir, FILE_NAME, 0) == 0);
}

/* Keeps two pieces on their way to the disk, or the page cache would take them all. */
static int measure_writes(void *arg)
{
    struct disk_bench *b = arg;
    uint64_t began_us = loop_now_us();
    do {
        int status = write_at(b, PIECE_BYTES, b->bytes);
        int error = status == 0 ? write_out(b->fd, b->bytes, PIECE_BYTES, false) : 0;
        if (status == 0 && error == 0 && b->bytes > 0)
            error = write_out(b->fd, b->bytes - PIECE_BYTES, PIECE_BYTES, true);
        if (status != 0 || error != 0)
            return status != 0 ? status : err_from_errno(error);
        b->bytes += PIECE_BYTES;
    } while (b->bytes + PIECE_BYTES <= b->bytes_max && loop_now_us() - began_us < b->limit_us);
    int status = io_status(fdatasync(b->fd) == 0);
    b->reply.write_rate = rate_since(b->bytes, began_us);
    return status;
}

static int measure_reads(void *arg)
{
    struct disk_bench *b = arg;
    (void)posix_fadvise(b->fd, 0, 0, POSIX_FADV_DONTNEED);
    uint64_t began_us = loop_now_us(), at = 0;
    do {
        errno = EIO; /* of a short read */
        if (pread(b->fd, b->piece->data, PIECE_BYTES, (off_t)at) != PIECE_BYTES)
            return io_status(false);
        at += PIECE_BYTES;
    } while (at < b->bytes && loop_now_us() - began_us < b->limit_us);
    b->reply.read_rate = rate_since(at, began_us);
    (void)posix_fadvise(b->fd, 0, 0, POSIX_FADV_DONTNEED); /* large folios slow small writes down */
    return 0;
}

/* Overwrites one block and flushes it, as a database does at each commit. */
static int measure_flushes(void *arg)
{
    struct disk_bench *b = arg;
    struct latencies all = {.count = 0};
    int status = 0;
    for (uint64_t end_us = loop_now_us() + b->limit_us, began_us;
         status == 0 && (began_us = loop_now_us()) < end_us && all.count < LATENCIES_MAX;) {
        status = write_at(b, BLOCK_SIZE, random_u64() % (b->bytes / BLOCK_SIZE) * BLOCK_SIZE);
        status = status != 0 ? status : io_status(fdatasync(b->fd) == 0);
        latencies_add(&all, loop_now_us() - began_us);
    }
    b->reply.flush_us = latencies_percentile(&all, 50);
    b->reply.flush_p99_us = latencies_percentile(&all, 99);
    return status;
}

static int close_file(void *arg)
{
    struct disk_bench *b = arg;
    (void)close(b->fd);
    b->fd = -1;
    return 0;
}

static int measure_disk(struct co *co, struct disk_bench *b)
{
    static task_block_fn *const steps[] = {open_file, measure_writes, measure_reads,
                                           measure_flushes};
    int status = 0;
    for (size_t i = 0; status == 0 && i < sizeof steps / sizeof *steps; i++)
        status = co_work(co, co->dt->behind, steps[i], b);
    if (b->fd >= 0)
        (void)co_work(co, co->dt->behind, close_file, b);
    if (b->fd >= 0) /* the target is closing */
        (void)close_file(b);
    buf_unref(b->piece);
    return status;
}

static bool is_duration(uint32_t ms)
{
    return ms > 0 && ms <= MS_MAX;
}

static void run_disk(struct co *co, void *arg)
{
    struct rpc_request *request = arg;
    struct msg_bench_disk ask = {0};
    int status = co_result(co, decode_bench_disk(request->body, &ask));
    uint64_t share = co->dt->housekeeping.space.bytes_free / 4;
    struct disk_bench b = {.dir = co->dt->data_fd,
                           .fd = -1,
                           .limit_us = (uint64_t)ask.ms * 1000,
                           .bytes_max = share < FILE_BYTES_MAX ? share : FILE_BYTES_MAX};
    if (status == 0 && !is_duration(ask.ms))
        status = -ERR_INVALID;
    if (status == 0 && b.bytes_max < PIECE_BYTES)
        status = -ERR_NO_SPACE;
    if (status == 0)
        status = measure_disk(co, &b);
    co_reply(co, request, status, MESSAGE_OF(bench_disk_r, &b.reply));
}

/* ---- the link ---- */

static int measure_link(struct co *co, const struct msg_bench_link *ask,
                        struct msg_bench_link_r *reply)
{
    struct latencies all = {.count = 0};
    int status = co_call(co, ask->target, MESSAGE(bench_sink)); /* it may have to connect */
    while (status == 0 && all.count < PINGS) {
        uint64_t began_us = loop_now_us();
        status = co_call(co, ask->target, MESSAGE(bench_sink));
        latencies_add(&all, loop_now_us() - began_us);
    }
    reply->round_trip_us = latencies_percentile(&all, 50);
    struct net_slice piece = {make_piece(), 0, PIECE_BYTES};
    struct rpc_call_options options = {
        .payload = &piece, .payload_count = 1, .bulk_bytes = PIECE_BYTES};
    uint64_t began_us = loop_now_us(), bytes = 0;
    for (; status == 0 && loop_now_us() - began_us < (uint64_t)ask->ms * 1000; bytes += PIECE_BYTES)
        status = co_call_with(co, ask->target, MESSAGE(bench_sink), options);
    reply->rate = rate_since(bytes, began_us);
    buf_unref(piece.buf);
    return status;
}

/* The tool puts this target's name before an error, so the error must name the other end. */
static void reply_link_error(const struct co *co, struct rpc_request *take_request, int status,
                             uint32_t target)
{
    const struct target *far = shard_table_target(&co->dt->table, target);
    struct err_text why = {""};
    (void)err_set(ERR_UNREACHABLE, &why, "cannot send to %.100s: %s",
                  far ? far->name : "the other disk", err_text(status));
    rpc_reply_error(take_request, status, why.text, NULL);
}

static void run_link(struct co *co, void *arg)
{
    struct rpc_request *request = arg;
    struct msg_bench_link ask;
    struct msg_bench_link_r reply = {0};
    int status = co_result(co, decode_bench_link(request->body, &ask));
    if (status == 0 && (!is_duration(ask.ms) || ask.target == co->dt->target))
        status = -ERR_INVALID;
    if (status == 0 && (status = measure_link(co, &ask, &reply)) != 0 && !co->dt->closing)
        reply_link_error(co, request, status, ask.target);
    else
        co_reply(co, request, status, MESSAGE_OF(bench_link_r, &reply));
}

/* ---- requests. One measurement runs at a time ---- */

void bench_on_disk(struct disk_target *dt, struct rpc_request *take_request)
{
    co_start_queued(dt, &dt->cos.benches, run_disk, take_request);
}

void bench_on_link(struct disk_target *dt, struct rpc_request *take_request)
{
    co_start_queued(dt, &dt->cos.benches, run_link, take_request);
}

void bench_on_sink(struct disk_target *dt, struct rpc_request *take_request)
{
    (void)dt;
    rpc_answer(take_request, MESSAGE(done_r));
}

/* It costs no more than a read of the same size, so it need not wait for other measurements. */
void bench_on_client(struct disk_target *dt, struct rpc_request *take_request)
{
    struct msg_bench_client ask;
    (void)dt;
    /* Only a reply counts against the sender's budget, so a request without one is refused. */
    if (take_request->is_oneway || decode_bench_client(take_request->body, &ask) != 0 ||
        ask.reply_bytes > READ_SIZE_MAX) {
        rpc_reply_error(take_request, -ERR_INVALID, NULL, NULL);
        return;
    }
    struct bytes body = {0};
    struct net_slice zeros = {buf_create(ask.reply_bytes + 1), 0, ask.reply_bytes};
    memset(zeros.buf->data, 0, ask.reply_bytes);
    message_encode(&body, MESSAGE(done_r));
    rpc_request_expect(take_request, ask.reply_bytes);
    rpc_reply(take_request, MSG_done_r, bytes_slice(&body), &zeros, ask.reply_bytes > 0 ? 1 : 0);
    bytes_release(&body);
    buf_unref(zeros.buf);
}
