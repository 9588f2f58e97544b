/* Workers move the bytes of large frames, and whatever the loop does meanwhile is safe (B25, S3,
 * S15). *Blockers* occupy all workers, so that the jobs behind them wait. In the world only. */
#include <pthread.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/net/bulk.h"
#include "common/net/conn.h"
#include "common/net/sock.h"
#include "common/net/tls_internal.h"
#include "tests/unit/common/net/fixture.h"

enum { BLOCKERS = 8, MIB = 1 << 20 };

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;
static struct bulk_job blockers[BLOCKERS];
static unsigned done_count, begun_count, ended_count;

static void count_done(struct bulk_job *job)
{
    (void)job;
    done_count++;
}

static void pass_gate(struct bulk_job *job)
{
    (void)job;
    CHECK(pthread_mutex_lock(&gate) == 0 && pthread_mutex_unlock(&gate) == 0);
}

static void block_workers(void)
{
    CHECK(bulk_is_worth(f.loop, BULK_CIPHER, MIB) && pthread_mutex_lock(&gate) == 0);
    done_count = 0;
    for (unsigned i = 0; i < BLOCKERS; i++) {
        blockers[i] = (struct bulk_job){.kind = BULK_SOCKET, .run = pass_gate, .done = count_done};
        bulk_start(f.loop, &blockers[i]);
    }
}

static void free_workers(void)
{
    CHECK(pthread_mutex_unlock(&gate) == 0);
    CU_ASSERT(wait_for(&done_count, BLOCKERS));
    run_for_ms(50);
}

static struct rpc_peer *connected_peer(void)
{
    struct outcome o = {0};
    fixture_serve(NULL);
    struct rpc_peer *peer = fixture_peer();
    (void)call(peer, CODE_SINK, "", 5000, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    f.served = 0;
    return peer;
}

static uint64_t send_bulk(struct rpc_peer *peer, uint16_t code, struct buf *data, struct outcome *o)
{
    struct net_slice payload = {data, 0, MIB};
    struct rpc_call_options options = {.code = code, .payload = &payload, .payload_count = 1};
    return rpc_call(peer, &options, on_outcome, o);
}

/* Lets the write of a request pass, and holds up the server's read of it. */
static void hold_read(struct rpc_peer *peer, struct outcome *o)
{
    (void)send_bulk(peer, CODE_ECHO, f.bulk, o);
    loop_stop(f.loop);
    loop_run(f.loop);
    block_workers();
    run_for_ms(50);
    CU_ASSERT_EQUAL(rpc_peer_queued_bytes(peer), 0);
    CU_ASSERT_EQUAL(f.served, 0);
}

/* ---- jobs ---- */

static void run_slowly(struct bulk_job *job)
{
    (void)job;
    begun_count++;
    (void)usleep(20000);
    ended_count++;
}

static void cancel_and_await_leave_nothing_running(void)
{
    struct bulk_job job = {.kind = BULK_REPLY, .run = run_slowly, .done = count_done};
    begun_count = ended_count = done_count = 0;
    CU_ASSERT_FATAL(bulk_is_worth(f.loop, BULK_CIPHER, MIB));
    bulk_start(f.loop, &job);
    run_for_ms(5);
    bulk_cancel(&job); /* it is running */
    CU_ASSERT(begun_count == 1 && ended_count == 1);
    block_workers();
    bulk_start(f.loop, &job);
    bulk_cancel(&job); /* it is queued */
    bulk_start(f.loop, &job);
    bulk_await(f.loop, BULK_REPLY);
    CU_ASSERT(ended_count == 2 && done_count == 0);
    free_workers();
    CU_ASSERT(begun_count == 2 && done_count == BLOCKERS + 1);
}

/* ---- connections ---- */

static void small_frames_need_no_worker(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    block_workers();
    (void)call(peer, CODE_ECHO, "small", 5000, &o);
    CU_ASSERT(wait_for(&o.good, 1));
    free_workers();
    rpc_peer_destroy(peer);
}

/* B25: nothing leaves a connection after it was given up. */
static void closing_ends_the_job(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    block_workers();
    (void)send_bulk(peer, CODE_SINK, f.bulk, &o);
    run_for_ms(50);
    CU_ASSERT(rpc_peer_queued_bytes(peer) > MIB);
    rpc_peer_reset(peer, "given up");
    (void)call(peer, CODE_ECHO, "newer", 5000, &o); /* it gets the same descriptor */
    CU_ASSERT(wait_for(&o.good, 1));
    free_workers();
    CU_ASSERT(f.served == 1 && f.rejected == 0 && rpc_peer_is_up(peer));
    rpc_peer_destroy(peer);
}

static void cancelled_call_keeps_its_bytes(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    struct buf *data = buf_create(MIB);
    memcpy(data->data, f.bulk->data, MIB);
    block_workers();
    uint64_t id = send_bulk(peer, CODE_HOLD, data, &o);
    run_for_ms(50);
    CU_ASSERT(rpc_cancel(peer, id));
    buf_unref(data);
    data = buf_create(MIB); /* the same block, if that has returned to the pool */
    memset(data->data, 0, MIB);
    free_workers();
    CU_ASSERT_FATAL(f.held_count == 1);
    CU_ASSERT(memcmp(f.held[0]->payload->data, f.bulk->data, MIB) == 0);
    buf_unref(data);
    rpc_peer_destroy(peer);
}

/* S3: TLS has read the small request with the end of the large one, so no event shows it. */
static void bytes_behind_a_job_are_read(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    (void)send_bulk(peer, CODE_HOLD, f.bulk, &o);
    (void)call(peer, CODE_ECHO, "small", 5000, &o);
    loop_stop(f.loop);
    loop_run(f.loop);
    block_workers();
    run_for_ms(50); /* so that one job reads all the rest */
    free_workers();
    CU_ASSERT_EQUAL(o.good, 1); /* before a ping could wake the connection */
    CU_ASSERT_EQUAL(f.held_count, 1);
    rpc_peer_destroy(peer);
}

/* The server stops reading, because replies pile up while a worker has its transport. */
static void frame_waits_for_the_end_of_a_pause(void)
{
    enum { HELD = 12 };
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    for (unsigned i = 0; i < HELD; i++)
        (void)call(peer, CODE_HOLD, "", 20000, &o);
    CU_ASSERT(wait_for(&f.held_count, HELD));
    f.served = 0;
    hold_read(peer, &o);
    for (; f.held_count > 0; f.held_count--)
        rpc_reply(f.held[f.held_count - 1], CODE_HOLD, slice_str(""),
                  &(struct net_slice){f.bulk, 0, MIB}, 1);
    free_workers();
    CU_ASSERT(wait_for(&o.good, HELD + 1));
    rpc_peer_destroy(peer);
}

/* S15 */
static void key_is_checked_after_a_job(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    hold_read(peer, &o);
    tls_set_keys(f.tls, &(struct keys){.first = key_make_next(tls_key(f.tls))});
    free_workers();
    CU_ASSERT(f.served == 0 && o.count == 1 && o.good == 0);
    rpc_peer_destroy(peer);
}

static void key_is_checked_before_a_job(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    tls_set_keys(f.tls, &(struct keys){.first = key_make_next(tls_key(f.tls))});
    (void)send_bulk(peer, CODE_SINK, f.bulk, &o);
    CU_ASSERT(wait_for(&o.count, 1));
    CU_ASSERT_PTR_NOT_NULL(strstr(o.detail, "has since been changed"));
    rpc_peer_destroy(peer);
}

/* B27 */
static void the_loop_works_without_threads(void)
{
    struct outcome o = {0};
    struct rpc_peer *peer = connected_peer();
    CHECK(setrlimit(RLIMIT_NPROC, &(struct rlimit){0, RLIM_INFINITY}) == 0);
    (void)send_bulk(peer, CODE_ECHO, f.bulk, &o);
    CU_ASSERT(wait_for(&o.good, 1) && o.payload_size == MIB);
    CU_ASSERT_FALSE(bulk_is_worth(f.loop, BULK_CIPHER, MIB));
    CHECK(setrlimit(RLIMIT_NPROC, &(struct rlimit){RLIM_INFINITY, RLIM_INFINITY}) == 0);
    run_for_ms(1100);
    CU_ASSERT(bulk_is_worth(f.loop, BULK_CIPHER, MIB));
    rpc_peer_destroy(peer);
}

/* ---- records that yield little or nothing (B28) ---- */

enum { FLOOD = 2000 };

struct pair {
    struct transport hostile, victim;
};

static void send_singly(struct transport *t, uint8_t *data, size_t size)
{
    for (size_t i = 0; i < size; i++)
        CHECK(transport_drain(t, &(struct iovec){data + i, 1}, 1).bytes == 1);
}

/* They leave with the next data. */
static void update_keys(struct transport *t)
{
    SSL *ssl = *(SSL **)t->state; /* the first member of a TLS stream */
    for (unsigned i = 0; i < FLOOD; i++)
        CHECK(SSL_key_update(ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1 && SSL_do_handshake(ssl) == 1);
}

static void connect_sockets(int ret_fds[2])
{
    struct sock_address at;
    int listen_fd;
    CHECK(sock_parse("127.0.0.1:0", &at, NULL) == 0 && sock_listen(&at, &listen_fd, NULL) == 0);
    CHECK(sock_local(listen_fd, &at) == 0 && sock_connect(&at, NULL, &ret_fds[0], NULL) == 0);
    run_for_ms(10);
    CHECK(sock_accept(listen_fd, &ret_fds[1], &at) == 0 && close(listen_fd) == 0);
}

static struct pair pair_open(void)
{
    int fds[2];
    uint8_t byte = 0;
    struct iovec one = {&byte, 1};
    connect_sockets(fds);
    struct pair p = {transport_tls(f.tls, f.loop, fds[0], TLS_CALLS),
                     transport_tls(f.tls, f.loop, fds[1], TLS_SERVES)};
    for (int round = 0; round < 3; round++) {
        CHECK(transport_fill(&p.hostile, one).error == 0);
        run_for_ms(5);
        CHECK(transport_fill(&p.victim, one).error == 0);
        run_for_ms(5);
    }
    p.hostile.ops->settle(&p.hostile, false, 0);
    p.victim.ops->settle(&p.victim, false, 0);
    return p;
}

/* Returns how many runs of reads it takes to get `size` bytes, and closes the pair. */
static unsigned count_fills(struct pair *p, size_t size)
{
    uint8_t data[FLOOD];
    unsigned count = 0;
    run_for_ms(50);
    for (; size > 0 && count < FLOOD; count++)
        size -= transport_fill(&p->victim, (struct iovec){data, size}).bytes;
    CU_ASSERT_EQUAL(size, 0);
    p->hostile.ops->close(&p->hostile);
    p->victim.ops->close(&p->victim);
    return count;
}

static void tiny_records_end_a_job(void)
{
    struct pair p = pair_open();
    send_singly(&p.hostile, f.bulk->data, FLOOD);
    CU_ASSERT(count_fills(&p, FLOOD) > 1);
}

static void key_updates_end_a_read(void)
{
    struct pair p = pair_open();
    update_keys(&p.hostile);
    send_singly(&p.hostile, f.bulk->data, 1);
    CU_ASSERT(count_fills(&p, 1) > FLOOD / 100);
}

static void count_message(void *arg, struct conn_message *message)
{
    (void)message;
    ++*(unsigned *)arg;
}

static void fail_on_close(void *arg, int status, const char *why)
{
    (void)arg, (void)status, (void)why;
    CU_FAIL("closed");
}

/* The first read empties the socket, so no event shows the frame behind the flood. */
static void a_spent_budget_loses_no_wake_up(void)
{
    static const struct conn_owner owner = {.message = count_message, .closed = fail_on_close};
    unsigned count = 0;
    struct pair p = pair_open();
    struct bytes frame = raw_frame(CODE_SINK, 1, slice_str("behind"), 0);
    update_keys(&p.hostile);
    send_singly(&p.hostile, frame.data, frame.size);
    run_for_ms(50);
    struct conn *conn =
        conn_create(f.loop, p.victim, &(struct conn_options){.owner = &owner, .arg = &count});
    CU_ASSERT(wait_for(&count, 1));
    conn_destroy(conn);
    p.hostile.ops->close(&p.hostile);
    bytes_release(&frame);
}

/* ---- time-outs ---- */

/* B29 */
static void a_late_job_is_no_stall_of_the_peer(void)
{
    struct outcome o = {0};
    fixture_serve(&(struct rpc_server_options){.stall_timeout_ms = 200});
    struct rpc_peer *peer = fixture_peer();
    block_workers();
    (void)call(peer, CODE_BULK, "", 5000, &o);
    run_for_ms(600);
    CU_ASSERT(f.served == 1 && o.count == 0);
    free_workers();
    run_for_ms(600);
    CU_ASSERT(o.good == 1 && f.disconnected == 0);
    rpc_peer_destroy(peer);
}

#define TESTS(T)                              \
    T(cancel_and_await_leave_nothing_running) \
    T(small_frames_need_no_worker)            \
    T(closing_ends_the_job)                   \
    T(cancelled_call_keeps_its_bytes)         \
    T(bytes_behind_a_job_are_read)            \
    T(frame_waits_for_the_end_of_a_pause)     \
    T(the_loop_works_without_threads)         \
    T(tiny_records_end_a_job)                 \
    T(key_updates_end_a_read)                 \
    T(a_spent_budget_loses_no_wake_up)        \
    T(a_late_job_is_no_stall_of_the_peer)     \
    T(key_is_checked_after_a_job)             \
    T(key_is_checked_before_a_job)

static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

CU_SuiteInfo suite_offload = {"net/offload", NULL, NULL, fixture_setup, fixture_teardown, tests};
