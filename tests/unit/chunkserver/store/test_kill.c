/* A process killed in the middle of its work. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/level.h"

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { CHUNKS = 5, BLOCKS = 1100, LENGTH = BLOCKS * 4096, OPERATIONS = 20000, ROUNDS = 25 };

/* Each operation fills its range with one byte; begun before the call, done after it. */
struct diary {
    atomic_uint begun, done;
    struct {
        uint32_t chunk, offset, size;
    } operations[OPERATIONS];
};
static uint8_t model[CHUNKS][LENGTH], data[LENGTH], back[4096];

static void child(struct diary *d, uint64_t seed)
{
    struct prng p;
    prng_init(&p, seed);
    if (open_again() != 0)
        _exit(1);
    for (uint32_t i = 0; i < OPERATIONS; i++) {
        uint32_t most = prng_chance(&p, 200) ? 600000 : 9000;
        uint32_t offset = (uint32_t)prng_below(&p, LENGTH - 1);
        uint32_t size =
            (uint32_t)prng_between(&p, 1, LENGTH - offset < most ? LENGTH - offset : most);
        uint32_t chunk = (uint32_t)prng_below(&p, CHUNKS);
        d->operations[i].chunk = chunk;
        d->operations[i].offset = offset;
        d->operations[i].size = size;
        atomic_store(&d->begun, i + 1);
        memset(data, (int)(i % 255 + 1), size);
        if (put(chunk, offset, data, size, i + 1) != 0)
            _exit(1);
        atomic_store(&d->done, i + 1);
        if (prng_chance(&p, 20) && store_sync_some(f.store, (uint64_t)i * 2000) != 0)
            _exit(1);
    }
    for (;;)
        pause();
}

static bool in_flight(const struct diary *d, uint32_t chunk, uint32_t block)
{
    unsigned begun = atomic_load(&d->begun), last = begun - 1;
    return begun > atomic_load(&d->done) && d->operations[last].chunk == chunk &&
           block >= d->operations[last].offset / 4096 &&
           block <= (d->operations[last].offset + d->operations[last].size - 1) / 4096;
}

/* The number of blocks that are neither as acknowledged nor excused by the write in flight. */
static unsigned wrong_blocks(const struct diary *d, unsigned *torn)
{
    unsigned wrong = 0;
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++)
        for (uint32_t b = 0; b < BLOCKS; b++) {
            struct store_read r = {.size = 0};
            struct store_fault fault = {.suspect = false};
            const uint8_t *want = model[chunk] + (size_t)b * 4096;
            int status = get(chunk, b * 4096, 4096, back, &r, &fault);
            if (status == -ERR_LOST_CHUNK || (status == 0 && r.size == 0)) {
                memset(back, 0, sizeof back);
                status = 0;
            }
            bool flying = in_flight(d, chunk, b);
            struct chunk_id id = id_of(chunk);
            if (status == -ERR_CORRUPT && flying && fault.suspect &&
                store_accept_block(f.store, &id, b) == 0)
                *torn += 1;
            else if (status != 0 || (!flying && memcmp(back, want, 4096) != 0))
                wrong++;
        }
    return wrong;
}

/* D5: kill -9 at a random moment. All acknowledged writes are there (the page cache survives), the
 * index agrees with the files, and only the blocks of the one write in flight may fail their CRC,
 * in a chunk that is reported as suspect. */
static void killed_in_the_middle(void)
{
    uint64_t seed = test_seed();
    struct prng p;
    unsigned torn = 0, in_the_middle = 0;
    uint64_t writes = 0;
    struct diary *d =
        mmap(NULL, sizeof *d, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(d != MAP_FAILED);
    prng_init(&p, seed);
    int rounds = (int)tap_scaled(ROUNDS);
    for (int round = 0; round < rounds; round++) {
        CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
        atomic_store(&d->begun, 0);
        atomic_store(&d->done, 0);
        memset(model, 0, sizeof model);
        uint64_t child_seed = prng_next(&p);
        pid_t pid = fork();
        if (pid == 0)
            child(d, child_seed);
        CHECK(pid > 0);
        (void)usleep((useconds_t)prng_between(&p, 3000, 60000));
        CHECK(kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) == pid);
        CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        for (unsigned i = 0; i < atomic_load(&d->done); i++)
            memset(model[d->operations[i].chunk] + d->operations[i].offset, (int)(i % 255 + 1),
                   d->operations[i].size);
        writes += atomic_load(&d->done);
        in_the_middle += atomic_load(&d->begun) > atomic_load(&d->done);
        unsigned wrong = wrong_blocks(d, &torn);
        if (wrong > 0)
            printf("# seed=%" PRIu64 " round %d: %u blocks wrong after %u writes\n", seed, round,
                   wrong, atomic_load(&d->done));
        CU_ASSERT_EQUAL(wrong, 0);
        CU_ASSERT_EQUAL(check_faults(false), 0);
        for (uint64_t i = 0; i < CHUNKS; i++) {
            struct chunk_id id = id_of(i);
            (void)store_delete(f.store, &id, false);
        }
    }
    printf("# %d kills after %" PRIu64 " writes, %u within a write, %u torn blocks reported\n",
           rounds, writes, in_the_middle, torn);
    (void)munmap(d, sizeof *d);
}

static void *overwrite_block_2(void *arg)
{
    (void)put(1, 2 * BLOCK_SIZE, data, BLOCK_SIZE, 4);
    return arg;
}

/* Overwrites blocks 1 and 3, and ends within the overwrite of block 2. */
[[noreturn]] static void end_within_a_write(void)
{
    char path[400];
    pthread_t thread;
    CHECK(open_again() == 0 && put(1, BLOCK_SIZE, data, BLOCK_SIZE, 2) == 0 &&
          put(1, 3 * BLOCK_SIZE, data, BLOCK_SIZE, 3) == 0);
    file_of(1, path);
    disk_hold(path);
    CHECK(pthread_create(&thread, NULL, overwrite_block_2, NULL) == 0);
    while (!disk_holds_somebody())
        (void)usleep(1000);
    _exit(0);
}

static void reopen_killed_within_a_write(void)
{
    int status = -1;
    fill(data, 4 * BLOCK_SIZE, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, 4 * BLOCK_SIZE, 1), 0);
    CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
    pid_t pid = fork();
    if (pid == 0)
        end_within_a_write();
    CU_ASSERT(waitpid(pid, &status, 0) == pid && status == 0);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
}

/* D35. The header keeps that over a second start. */
static void kill_tears_only_the_write_under_way(void)
{
    struct chunk_id id = id_of(1);
    reopen_killed_within_a_write();
    for (uint32_t block = 0; block < 4; block++) {
        if (block == 1) {
            CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
            CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        }
        damage(1, (1 + block) * BLOCK_SIZE, 1);
        CU_ASSERT_EQUAL(store_accept_block(f.store, &id, block), block == 2 ? 0 : -ERR_REFUSED);
    }
}

/* D31: a block that may be torn, but passes its CRC, is as new as the chunk's version. */
static void kill_leaves_no_old_block(void)
{
    struct store_read r;
    reopen_killed_within_a_write();
    CU_ASSERT_EQUAL(suspect_count(), 1);
    CU_ASSERT_EQUAL_FATAL(get(1, 2 * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT_FALSE(r.may_be_old);
}

/* D35: a second stop adds its own blocks to what may be torn, and no others. */
static void second_stop_excuses_no_rot(void)
{
    const struct chunk_id id = id_of(1);
    fill(data, 4 * BLOCK_SIZE, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, 4 * BLOCK_SIZE, 1), 0);
    CU_ASSERT_EQUAL(put(1, 5 * BLOCK_SIZE, data, 2 * BLOCK_SIZE, 2), 0);
    CU_ASSERT_EQUAL(put(1, 2 * BLOCK_SIZE, data, 1, 3), 0);
    reopen_after_cut();
    CU_ASSERT_EQUAL(put(1, 4 * BLOCK_SIZE, data, BLOCK_SIZE, 4), 0); /* into a hole */
    for (uint32_t block = 0; block < 7; block++)
        damage(1, (1 + block) * BLOCK_SIZE + 7, 1);
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 0), -ERR_REFUSED);
    reopen_after_cut();
    for (uint32_t block = 0; block < 7; block++)
        CU_ASSERT_EQUAL(store_accept_block(f.store, &id, block),
                        block >= 2 && block <= 4 ? 0 : -ERR_REFUSED);
}

#define TESTS(T)                  \
    T(killed_in_the_middle)       \
    T(kill_leaves_no_old_block)   \
    T(second_stop_excuses_no_rot) \
    T(kill_tears_only_the_write_under_way)
CU_TestInfo store_kill_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
