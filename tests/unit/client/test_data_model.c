/* Random operations, many at once, against an array of bytes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/client/data_fixture.h"

enum { MODEL_SIZE = 6 << 20, ROUNDS = 60, BATCH = 12 };

/* The model is a view on the middle of the file, across a chunk's end. */
static const uint64_t base = CHUNK_SIZE - (2 << 20) - 777;
static uint8_t model[MODEL_SIZE];
static uint64_t model_end; /* size of the file, relative to base */
static const struct client_caller root;
static unsigned reads_under_way;

/* Faults that take a mount's unsynced writes. */
static struct {
    bool are_on, end_sessions;
    struct prng prng;
    struct loop_timer timer;
} losses;

struct expected {
    uint64_t offset;
    size_t size;
    uint8_t *data;
};

static void on_read(void *arg, int status, const struct slice *pieces, unsigned count, size_t size)
{
    struct expected *e = arg;
    size_t at = 0;
    bool same = status == 0 && size == e->size && count <= CLIENT_READ_PIECES_MAX;
    for (unsigned i = 0; same && i < count; i++) {
        for (size_t k = 0; same && k < pieces[i].size; k++)
            if (pieces[i].data[k] != e->data[at + k]) {
                printf("# byte %zu of read at %llu size %zu\n", at + k,
                       (unsigned long long)e->offset, e->size);
                same = false;
            }
        at += pieces[i].size;
    }
    if (!same)
        printf("# read at %llu of %zu: status %d size %zu\n", (unsigned long long)e->offset,
               e->size, status, size);
    CU_ASSERT(same);
    free(e->data);
    free(e);
    reads_under_way--;
    data_on_done(NULL, status);
}

/* A read may also see a change that is asked for before the read has ended. */
static void let_reads_end(void)
{
    if (reads_under_way != 0)
        data_wait();
}

static void model_read(uint64_t at, size_t size)
{
    reads_under_way++;
    struct expected *e = malloc(sizeof *e);
    e->offset = at;
    e->size = at >= model_end ? 0 : size < model_end - at ? size : (size_t)(model_end - at);
    e->data = malloc(e->size + 1);
    memcpy(e->data, model + at, e->size);
    data_begin();
    client_read_direct(df.handle, base + at, size, on_read, e);
}

static void model_write(struct prng *p, uint64_t at, size_t size)
{
    struct buf *block = data_pattern(size, prng_next(p));
    let_reads_end();
    memcpy(model + at, block->data, size);
    if (at + size > model_end)
        model_end = at + size;
    data_begin();
    client_write(df.handle, base + at, block, 0, size, data_on_done, NULL);
}

/* A resize that meets a resend ends with -ERR_ASK_AGAIN, and a mount then repeats it. One that is
 * under way when its session ends may fail (L40). That leaves no error for the next fsync. */
static bool is_interrupted(int status)
{
    bool has_lost_session = status == -ERR_IO && df.cluster->ended_session != 0;
    return losses.are_on && (status == -ERR_ASK_AGAIN || has_lost_session);
}

static void on_resized(void *ret_status, int status)
{
    *(int *)ret_status = status;
    data_on_done(NULL, is_interrupted(status) ? 0 : status);
}

static void on_truncated(void *ret_status, int status, const struct wire_attr *)
{
    on_resized(ret_status, status);
}

/* With losses no later call may begin before the resize has succeeded. */
static bool must_repeat(const int *status)
{
    if (losses.are_on)
        data_wait();
    return is_interrupted(*status);
}

static void model_zero(uint64_t at, size_t size, enum client_fallocate_mode mode)
{
    let_reads_end();
    memset(model + at, 0, size);
    if (mode == CLIENT_ZERO_RANGE && at + size > model_end)
        model_end = at + size;
    static int status;
    do {
        data_begin();
        client_fallocate(df.handle, &root, mode, base + at, size, on_resized, &status);
    } while (must_repeat(&status));
}

static void model_truncate(uint64_t size)
{
    let_reads_end();
    if (size < model_end)
        memset(model + size, 0, MODEL_SIZE - size);
    model_end = size;
    static int status;
    do {
        data_begin();
        client_truncate(df.handle, &root, base + size, on_truncated, &status);
    } while (must_repeat(&status));
}

static size_t random_size(struct prng *p)
{
    static const size_t limits[] = {20, 5000, 5000, 70000, 400000, 1300000};
    return 1 + prng_below(p, limits[prng_below(p, 6)]);
}

static void random_step(struct prng *p)
{
    size_t size = random_size(p);
    uint64_t at = prng_below(p, MODEL_SIZE - size);
    if (prng_chance(p, 300))
        at = at / BLOCK_SIZE * BLOCK_SIZE;
    switch (prng_below(p, 20)) {
    case 0:
        model_truncate(at);
        break;
    case 1:
        model_zero(at, size, prng_chance(p, 500) ? CLIENT_PUNCH_HOLE : CLIENT_ZERO_RANGE);
        break;
    case 2:
        data_begin();
        client_flush(df.handle, data_on_done, NULL);
        break;
    case 3:
        data_begin();
        client_fsync(df.handle, data_on_done, NULL);
        break;
    case 4:
    case 5:
    case 6:
    case 7:
    case 8:
    case 9:
        model_read(at, size);
        break;
    default:
        model_write(p, at, size);
    }
}

static void on_loss_time(void *)
{
    if (losses.end_sessions && prng_chance(&losses.prng, 500))
        fake_cluster_end_session(df.cluster);
    else
        fake_cluster_blackout(df.cluster, (enum fake_loss)prng_below(&losses.prng, 3));
}

static void expect_model_on_disks(void)
{
    static uint8_t stored[MODEL_SIZE];
    CU_ASSERT(fake_cluster_read_disks(df.cluster, 2, base, model_end, stored));
    CU_ASSERT(memcmp(stored, model, model_end) == 0);
}

static void run_model(unsigned rounds)
{
    struct prng p;
    prng_init(&p, random_u64());
    memset(model, 0, sizeof model);
    model_end = 0;
    data_create("a");
    CU_ASSERT_EQUAL(data_truncate(base), 0);
    for (unsigned round = 0; round < rounds && df.worst == 0; round++) {
        if (losses.are_on && !loop_timer_is_running(&losses.timer) && prng_chance(&p, 600))
            loop_timer_start_ms(&losses.timer, prng_below(&p, 40));
        for (unsigned i = 0; i < BATCH; i++)
            random_step(&p);
        if (prng_chance(&p, 700))
            data_wait();
        if (prng_chance(&p, 100)) { /* another client's eyes: nothing is buffered any more */
            data_wait();
            CU_ASSERT_EQUAL(data_flush(), 0);
            expect_model_on_disks();
            for (uint64_t at = 0; at < MODEL_SIZE; at += 1 << 20)
                model_read(at, 1 << 20);
            data_wait();
        }
    }
    data_wait();
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.worst, 0);
    CU_ASSERT_EQUAL(df.cluster->files[2].size, base + model_end);
    expect_model_on_disks();
    for (uint64_t at = 0; at < MODEL_SIZE; at += 1 << 20)
        model_read(at, 1 << 20);
    data_wait();
    client_release(df.handle);
}

/* Whatever is asked for in whatever order, reads see what was written before them. */
static void contents_match_the_model(void)
{
    df.cluster->delay_ms = 3;
    run_model(ROUNDS);
}

/* The same while servers cut connections and answer with passing errors. */
static void contents_match_the_model_under_faults(void)
{
    df.cluster->delay_ms = 3;
    df.cluster->fault_per_mille = 40;
    run_model(ROUNDS / 2);
}

static void run_model_with_losses(bool end_sessions)
{
    data_be_mount();
    df.cluster->delay_ms = 3;
    df.cluster->numbers_writes = true;
    losses = (typeof(losses)){.are_on = true, .end_sessions = end_sessions};
    prng_init(&losses.prng, random_u64());
    loop_timer_init(&losses.timer, df.loop, on_loss_time, NULL);
    run_model(ROUNDS / 2);
    loop_timer_stop(&losses.timer);
    losses.are_on = false;
}

/* P11: the same for a mount, while all chunkservers lose power at any moment. No call fails. */
static void contents_outlast_power_cuts(void)
{
    run_model_with_losses(false);
}

static void contents_outlast_lost_sessions(void)
{
    run_model_with_losses(true);
}

#define TESTS(T)                      \
    T(contents_match_the_model)       \
    T(contents_outlast_power_cuts)    \
    T(contents_outlast_lost_sessions) \
    T(contents_match_the_model_under_faults)

CU_TestInfo tests_data_model[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
