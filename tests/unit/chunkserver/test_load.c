/* Servers that die and stop under a load of writes: nothing acknowledged is lost, all copies end
 * equal. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/private.h"
#include "common/base/prng.h"
#include "tests/unit/chunkserver/faults.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum {
    WRITERS = 8,
    SERVERS = 3,
    PIECE = 3000 /* not whole blocks: merges too */,
    PIECES_MAX = CHUNK_SIZE / PIECE - 2,
    RETRY_MS = 20,
    DISK_US = 3000, /* of each write to the disk; it sets the pace, and keeps writes in flight */
    SIZE_READ = 1 << 20
};

/* Writes piece after piece to a chunk of its own; each again with the same id until it is
 * acknowledged, wherever the head is by then. */
struct writer {
    struct chunk_id id;
    uint32_t shard, acknowledged;
    uint64_t repeated;
    struct loop_timer timer;
    bool busy;
};
static struct writer writers[WRITERS];
static bool stopping;

static uint8_t pattern(const struct writer *w, uint32_t at)
{
    return (uint8_t)((at / PIECE) * 7 + w->shard * 31 + at % PIECE);
}

static unsigned head_of(uint32_t shard)
{
    struct chain_view view = shard_table_chain(&f.leader.table, f.leader.copies, shard);
    for (unsigned i = 0; i < SERVERS_MAX; i++)
        if (f.servers[i] && view.insync_count && disk_target_number(f.servers[i]) == view.member[0])
            return i;
    return SERVERS_MAX;
}

static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct writer *w = arg;
    w->busy = false;
    if (reply->status == 0)
        w->acknowledged++;
    else
        w->repeated++;
    if (!stopping && w->acknowledged < PIECES_MAX)
        loop_timer_start_ms(&w->timer, reply->status == 0 ? 0 : RETRY_MS);
}

static void piece_write(struct writer *w, unsigned head)
{
    struct buf *buf = buf_create(PIECE);
    uint32_t offset = w->acknowledged * PIECE, count = 0, crcs[3];
    for (uint32_t i = 0; i < PIECE; i++)
        buf->data[i] = pattern(w, w->acknowledged * PIECE + i);
    for (uint32_t at = offset; at < offset + PIECE;) {
        uint8_t page[BLOCK_SIZE] = {0};
        uint32_t start = at / BLOCK_SIZE * BLOCK_SIZE;
        uint32_t to = start + BLOCK_SIZE < offset + PIECE ? start + BLOCK_SIZE : offset + PIECE;
        memcpy(page + (at - start), buf->data + (at - offset), to - at);
        crcs[count++] = chunk_block_crc(&w->id, at / BLOCK_SIZE, page);
        at = to;
    }
    struct msg_chunk_write m = {.id = w->id,
                                .shard = shardref(w->shard),
                                .session = 9,
                                .op = w->id.inode * 1000000 + w->acknowledged + 1,
                                .offset = offset,
                                .length = PIECE,
                                .flags = CHUNK_WRITE_CREATE,
                                .crcs = slice_of(crcs, count * 4ul)};
    struct bytes body = {0};
    struct net_slice part = {buf, 0, PIECE};
    encode_chunk_write(&body, &m);
    struct rpc_call_options options = {.code = MSG_chunk_write,
                                       .body = bytes_slice(&body),
                                       .payload = &part,
                                       .payload_count = 1,
                                       .deadline_ms = loop_now_ms() + 3000};
    w->busy = true;
    (void)rpc_call(f.peers[head], &options, on_answer, w);
    bytes_release(&body);
    buf_unref(buf);
}

static void on_timer(void *arg)
{
    struct writer *w = arg;
    unsigned head = head_of(w->shard);
    if (head < SERVERS_MAX)
        piece_write(w, head);
    else
        loop_timer_start_ms(&w->timer, RETRY_MS);
}

static void writers_start(void)
{
    stopping = false;
    for (uint32_t i = 0; i < WRITERS; i++) {
        writers[i] = (struct writer){.id = {900 + i, 0, 1}, .shard = i % SHARDS};
        loop_timer_init(&writers[i].timer, f.loop, on_timer, &writers[i]);
        loop_timer_start_ms(&writers[i].timer, 0);
    }
}

static bool writers_are_idle(void)
{
    for (unsigned i = 0; i < WRITERS; i++)
        if (writers[i].busy)
            return false;
    return true;
}

static void writers_stop(void)
{
    stopping = true;
    CU_ASSERT_TRUE(run_until(writers_are_idle, 10000));
    for (unsigned i = 0; i < WRITERS; i++)
        loop_timer_stop(&writers[i].timer);
}

static const char *compare_piece(const struct writer *w, unsigned server, uint32_t from,
                                 uint32_t end)
{
    struct answer a;
    const char *wrong = NULL;
    if (client_read(server, &w->id, w->shard, from, SIZE_READ, &a) != 0)
        wrong = "cannot be read";
    for (uint32_t i = 0; !wrong && i < SIZE_READ && from + i < end; i++)
        if (i >= a.size || a.bytes[i] != pattern(w, from + i))
            wrong = "lacks what was acknowledged";
    free(a.bytes);
    return wrong;
}

/* Everything acknowledged is there, on every copy; or what is wrong. */
static const char *compare_writer(const struct writer *w)
{
    uint32_t end = w->acknowledged * PIECE;
    const char *wrong = NULL;
    for (unsigned at = 0; !wrong && at < f.leader.copies; at++)
        for (uint32_t from = 0; !wrong && from < end; from += SIZE_READ)
            wrong = compare_piece(w, member_at(w->shard, at), from, end);
    if (!wrong && !copies_equal(member_at(w->shard, 0), member_at(w->shard, 1), &w->id))
        wrong = "copies differ";
    return wrong;
}

static uint32_t acknowledged_at;
static bool writers_moved(void)
{
    uint32_t sum = 0;
    bool full = true;
    for (unsigned i = 0; i < WRITERS; i++) {
        sum += writers[i].acknowledged;
        full = full && writers[i].acknowledged == PIECES_MAX;
    }
    return full || sum > acknowledged_at + 50;
}

static bool all_moved(unsigned ms)
{
    acknowledged_at = 0;
    for (unsigned i = 0; i < WRITERS; i++)
        acknowledged_at += writers[i].acknowledged;
    return run_until(writers_moved, ms);
}

static void rounds(bool kill)
{
    struct prng random;
    prng_init(&random, random_u64());
    cluster_start(SERVERS, 2);
    fault_slow(f.dir, DISK_US);
    writers_start();
    for (unsigned round = 0; round < 3; round++) {
        unsigned victim = (unsigned)(prng_next(&random) % SERVERS);
        run_ms(100 + (unsigned)(prng_next(&random) % 200));
        if (kill)
            server_kill(victim);
        else
            server_stop(victim);
        CU_ASSERT_TRUE(all_moved(6000)); /* the others go on */
        run_ms((unsigned)(prng_next(&random) % 1500));
        server_start(victim);
        CU_ASSERT_TRUE_FATAL(run_until(all_insync, 30000)); /* under load */
    }
    writers_stop();
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    for (unsigned i = 0; i < WRITERS; i++) {
        const char *wrong = compare_writer(&writers[i]);
        CU_ASSERT_PTR_NULL(wrong);
        if (wrong)
            (void)fprintf(stderr, "writer %u, %u pieces: %s\n", i, writers[i].acknowledged, wrong);
    }
}

/* D1, D2, D13: kill -9. */
static void kills_under_load(void)
{
    rounds(true);
}

/* SIGTERM: the leader hears it at once. */
static void stops_under_load(void)
{
    rounds(false);
}

/* ---- more writes than the servers take at a time ---- */

enum { BURST = 32, BURST_SIZE = 256 << 10 };

static struct answer burst[SERVERS][BURST];
static bool burst_is_over(void)
{
    for (unsigned i = 0; i < SERVERS * BURST; i++)
        if (f.servers[i / BURST] && !burst[i / BURST][i % BURST].done)
            return false;
    return true;
}

static bool each_is_a_head(unsigned count)
{
    unsigned heads = 0;
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        heads |= 1u << head_of(shard);
    return heads == (1u << count) - 1;
}

/* Each server is given twice the writes that it takes at a time, to chunks it is the head of. */
static void burst_ends(unsigned count, unsigned copies)
{
    static const uint8_t data[BURST_SIZE] = {1};
    uint32_t shard = 0;
    f.request_bytes_max = 4 << 20;
    cluster_start(count, copies);
    while (!each_is_a_head(count)) { /* with so few shards, chance may leave one out */
        fixture_teardown();
        fixture_setup();
        f.request_bytes_max = 4 << 20;
        cluster_start(count, copies);
    }
    unsigned reports = f.leader.reports;
    for (unsigned server = 0; server < count; server++)
        for (uint32_t i = 0; i < BURST; i++) {
            struct chunk_id id = {2000 + server, i, 1};
            do
                shard = (shard + 1) % SHARDS;
            while (head_of(shard) != server);
            client_write_begin(server, &id, shard, 0, data, BURST_SIZE, CHUNK_WRITE_CREATE,
                               &burst[server][i]);
        }
    CU_ASSERT_TRUE_FATAL(run_until(burst_is_over, 12000));
    unsigned good = 0;
    for (unsigned i = 0; i < count * BURST; i++)
        good += burst[i / BURST][i % BURST].status == 0;
    CU_ASSERT_EQUAL(good, count * BURST);
    CU_ASSERT_EQUAL(f.leader.reports, reports); /* nobody is called out of sync */
}

/* Servers that are full of clients' writes still take what the others pass on, or all would wait
 * for each other. */
static void full_servers_go_on(void)
{
    burst_ends(2, 2);
}

/* The same where who is in the middle of a chain waits for the next one. */
static void full_chains_go_on(void)
{
    burst_ends(3, 3);
}

enum { SCATTERED = 40, FAILING = 20 };
static struct answer scattered[SCATTERED];

static bool all_are_answered(void)
{
    for (unsigned i = 0; i < SCATTERED; i++)
        if (!scattered[i].done)
            return false;
    return true;
}

/* D48: writes queue up behind a slow one, and one of them covers part of a bad block. Exactly those
 * before it are acknowledged and stored. */
static void batch_stops_at_a_failure(void)
{
    static uint8_t old[SCATTERED * BLOCK_SIZE], new[BLOCK_SIZE];
    struct chunk_id id = {3000, 0, 1};
    struct answer got;
    memset(old, 1, sizeof old);
    memset(new, 2, sizeof new);
    cluster_start(1, 1);
    CU_ASSERT_EQUAL_FATAL(client_write(0, &id, 0, 0, old, sizeof old, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL(chunk_file_flip(0, &id, (SCATTERED - FAILING) * BLOCK_SIZE - 100), 0);
    fault_hold(f.dir);
    for (unsigned i = 0; i < SCATTERED; i++)
        client_write_begin(0, &id, 0, i * BLOCK_SIZE, new, i == FAILING ? 10 : BLOCK_SIZE, 0,
                           &scattered[i]);
    run_ms(100);
    fault_let_go();
    CU_ASSERT_TRUE_FATAL(run_until(all_are_answered, 5000));
    for (unsigned i = 0; i < SCATTERED; i++) {
        CU_ASSERT_EQUAL(scattered[i].status == 0, i < FAILING);
        if (i == FAILING)
            continue;
        CU_ASSERT_EQUAL_FATAL(client_read(0, &id, 0, i * BLOCK_SIZE, BLOCK_SIZE, &got), 0);
        CU_ASSERT_EQUAL(got.bytes[0], i < FAILING ? 2 : 1);
        free(got.bytes);
    }
}

#define TESTS(T)                \
    T(batch_stops_at_a_failure) \
    T(kills_under_load)         \
    T(stops_under_load)         \
    T(full_servers_go_on)       \
    T(full_chains_go_on)
CU_TestInfo load_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
