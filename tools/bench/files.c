/* Measures large files, small files and fsync (files.h). */
#include "tools/bench/files.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/latency.h"
#include "common/base/prng.h"
#include "common/base/xalloc.h"
#include "common/net/loop.h"
#include "admin/requests/path.h"
#include "common/base/banned.h"

enum { PIECE_BYTES = 1 << 20, SMALL_EACH_MAX = 250 };

struct bench {
    struct blocking_client *client;
    uint64_t dir, limit_us;
    uint64_t bytes_max, files_max;
    struct buf *piece; /* random bytes, which never change */
};

/* ---- blocking calls ---- */

struct call {
    const struct bench *bench;
    struct blocking_call *waiting;
    struct client_handle *handle;
    uint64_t offset;
    size_t size;
    struct client_statfs statfs;
};

static void on_done(void *arg, int status)
{
    blocking_done(arg, status);
}

static void on_statfs(void *arg, int status, const struct client_statfs *statfs)
{
    struct call *c = arg;
    if (status == 0)
        c->statfs = *statfs;
    blocking_done(c->waiting, status);
}

static void start_statfs(struct blocking_call *waiting, struct client *client, void *arg)
{
    struct call *c = arg;
    c->waiting = waiting;
    client_statfs(client, caller_self(), c->bench->dir, on_statfs, c);
}

static void on_created(void *arg, int status, const struct client_opened *opened)
{
    struct call *c = arg;
    c->handle = status == 0 ? opened->handle : NULL;
    blocking_done(c->waiting, status);
}

static void start_create(struct blocking_call *waiting, struct client *client, void *arg)
{
    struct call *c = arg;
    c->waiting = waiting;
    client_create_file(client, caller_self(), c->bench->dir, slice_str(""), 0600,
                       OPEN_READ | OPEN_WRITE | OPEN_NAMELESS, on_created, c);
}

static void start_write(struct blocking_call *waiting, struct client *client, void *arg)
{
    const struct call *c = arg;
    (void)client;
    client_write(c->handle, c->offset, buf_ref(c->bench->piece), 0, c->size, on_done, waiting);
}

static void start_sync(struct blocking_call *waiting, struct client *client, void *handle)
{
    (void)client;
    client_fdatasync(handle, on_done, waiting);
}

/* Sets *ret_handle also after an error: to NULL. */
static int create(const struct bench *b, struct client_handle **ret_handle)
{
    struct call c = {.bench = b};
    int status = blocking_run(b->client, start_create, &c);
    *ret_handle = c.handle;
    return status;
}

static int put(const struct bench *b, struct client_handle *h, uint64_t offset, size_t size)
{
    struct call c = {.bench = b, .handle = h, .offset = offset, .size = size};
    return blocking_run(b->client, start_write, &c);
}

static int put_durably(const struct bench *b, struct client_handle *h)
{
    int status = put(b, h, 0, BENCH_SMALL_BYTES);
    return status != 0 ? status : blocking_run(b->client, start_sync, h);
}

static void release(const struct bench *b, struct client_handle *h)
{
    if (h)
        (void)blocking_release(b->client, h);
}

/* ---- the measurements ---- */

static uint64_t per_second(uint64_t amount, uint64_t began_us)
{
    return amount * 1000000 / (loop_now_us() - began_us + 1);
}

static int measure_large(const struct bench *b, struct file_figures *f)
{
    struct client_handle *h;
    uint64_t began_us = loop_now_us(), at = 0;
    int status = create(b, &h);
    for (; status == 0 && at < b->bytes_max && loop_now_us() - began_us < b->limit_us;
         at += PIECE_BYTES)
        status = put(b, h, at, PIECE_BYTES);
    if (status == 0)
        status = blocking_run(b->client, start_sync, h);
    f->large_bytes = at;
    f->write_rate = per_second(at, began_us);
    void *data = xmalloc(PIECE_BYTES);
    size_t size;
    began_us = loop_now_us();
    for (at = 0; status == 0 && at < f->large_bytes && loop_now_us() - began_us < b->limit_us;
         at += PIECE_BYTES)
        status = blocking_read(b->client, h, at, data, PIECE_BYTES, &size);
    f->read_rate = per_second(at, began_us);
    free(data);
    release(b, h);
    return status;
}

/* Its files stay open, so that their removal is not measured. */
struct small_writer {
    const struct bench *bench;
    pthread_t thread;
    struct client_handle *handles[SMALL_EACH_MAX];
    unsigned count;
    int status;
};

static void *write_small(void *arg)
{
    struct small_writer *w = arg;
    const struct bench *b = w->bench;
    uint64_t end_us = loop_now_us() + b->limit_us;
    do {
        struct client_handle **h = &w->handles[w->count++];
        w->status = create(b, h);
        if (w->status == 0)
            w->status = put_durably(b, *h);
    } while (w->status == 0 && w->count < SMALL_EACH_MAX &&
             w->count < b->files_max / BENCH_SMALL_AT_ONCE && loop_now_us() < end_us);
    return NULL;
}

static int measure_small(const struct bench *b, struct file_figures *f)
{
    struct small_writer *writers = xcalloc(BENCH_SMALL_AT_ONCE, sizeof *writers);
    struct small_writer *end = writers + BENCH_SMALL_AT_ONCE;
    uint64_t began_us = loop_now_us(), count = 0;
    int status = 0;
    for (struct small_writer *w = writers; w < end; w++) {
        w->bench = b;
        CHECK(pthread_create(&w->thread, NULL, write_small, w) == 0);
    }
    for (struct small_writer *w = writers; w < end; w++) {
        CHECK(pthread_join(w->thread, NULL) == 0);
        count += w->count;
        status = status != 0 ? status : w->status;
    }
    f->small_per_s = per_second(count, began_us);
    for (const struct small_writer *w = writers; w < end; w++)
        for (unsigned i = 0; i < w->count; i++)
            release(b, w->handles[i]);
    free(writers);
    return status;
}

static int measure_fsync(const struct bench *b, struct file_figures *f)
{
    struct client_handle *h;
    struct latencies all = {.count = 0};
    int status = create(b, &h);
    if (status == 0)
        status = put_durably(b, h); /* this one makes the chunk */
    for (uint64_t end_us = loop_now_us() + b->limit_us, began_us;
         status == 0 && (began_us = loop_now_us()) < end_us && all.count < LATENCIES_MAX;) {
        status = put_durably(b, h);
        latencies_add(&all, loop_now_us() - began_us);
    }
    f->fsync_us = latencies_percentile(&all, 50);
    f->fsync_p99_us = latencies_percentile(&all, 99);
    release(b, h);
    return status;
}

/* Each measurement leaves deletes behind, so the most sensitive comes first. */
int bench_files(struct blocking_client *client, uint64_t dir, uint32_t ms, struct file_figures *ret)
{
    struct bench b = {.client = client, .dir = dir, .limit_us = (uint64_t)ms * 1000};
    struct call room = {.bench = &b};
    struct prng random;
    int status = blocking_run(client, start_statfs, &room);
    if (status != 0 || room.statfs.bytes_free / 4 < PIECE_BYTES)
        return status != 0 ? status : -ERR_NO_SPACE;
    b.bytes_max = room.statfs.bytes_free / 4;
    b.files_max = room.statfs.files_free < b.bytes_max / BENCH_SMALL_BYTES
                      ? room.statfs.files_free / 4
                      : b.bytes_max / BENCH_SMALL_BYTES / 4;
    b.piece = buf_create(PIECE_BYTES);
    prng_init(&random, random_u64());
    prng_fill(&random, b.piece->data, PIECE_BYTES);
    (void)caller_self(); /* before the threads: it is made at its first call */
    status = measure_fsync(&b, ret);
    if (status == 0)
        status = measure_large(&b, ret);
    if (status == 0)
        status = measure_small(&b, ret);
    buf_unref(b.piece);
    return status;
}
