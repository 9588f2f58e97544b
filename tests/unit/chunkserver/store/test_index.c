/* Sectors of an index that read as zeros or noise, without an error. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum {
    CHUNKS = 160,
    SUSPECTS = 20,
    SECTOR = 512,
    PAGE = 4096,
    LISTED = 64,
    ENDED_BY_FAULT = 3,
    CRASHED = 4
};

static char path[400];
static uint8_t *image; /* of the index as it was written */
static size_t image_size;

static void take_image(void)
{
    struct stat st;
    (void)snprintf(path, sizeof path, "%s/index/data.mdb", f.path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    CHECK(fd >= 0 && fstat(fd, &st) == 0);
    image_size = (size_t)st.st_size;
    image = malloc(image_size);
    CHECK(image != NULL && pread(fd, image, image_size, 0) == st.st_size);
    (void)close(fd);
}

static void write_index(const void *data, size_t size, size_t at)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    CHECK(fd >= 0 && pwrite(fd, data, size, (off_t)at) == (ssize_t)size);
    (void)close(fd);
}

static uint32_t count_listed(bool of_shard)
{
    struct store_cursor cursor = {.started = false};
    struct store_entry entries[LISTED];
    uint32_t total = 0, count = 1;
    while (count > 0) {
        int status = of_shard ? store_list(f.store, COPIES, SHARD, &cursor, entries, LISTED, &count)
                              : store_list_all(f.store, &cursor, entries, LISTED, &count);
        if (status != 0)
            return 0;
        total += count;
    }
    return total;
}

static bool has_all(void)
{
    struct store_entry e;
    for (uint64_t i = 1; i <= CHUNKS; i++) {
        struct chunk_id id = id_of(i);
        if (store_stat(f.store, &id, &e) != 0)
            return false;
    }
    return count_listed(true) == CHUNKS && count_listed(false) == CHUNKS &&
           suspect_count() == SUSPECTS;
}

static void end_by_fault(void)
{
    _exit(ENDED_BY_FAULT);
}

static void on_crash(int signal_number)
{
    (void)signal_number;
    _exit(CRASHED);
}

/* In a process of its own, which ends as if it was killed; its exit status. `at`: where a sector
 * becomes `bad` while it runs. */
static int use_index(const uint8_t *bad, const size_t *at)
{
    int status = -1;
    pid_t child = fork();
    if (child == 0) {
        struct chunk_id more = id_of(CHUNKS + 1);
        (void)signal(SIGSEGV, on_crash); /* for a crash that the store does not take as its own */
        store_catch_faults(end_by_fault);
        if (open_again() != 0)
            _exit(99);
        if (at)
            write_index(bad, SECTOR, *at);
        (void)store_delete(f.store, &more, false); /* left by one that was ended */
        bool good = has_all() && put(CHUNKS + 1, 0, "x", 1, 1) == 0 &&
                    count_listed(true) == CHUNKS + 1 && store_delete(f.store, &more, false) == 0 &&
                    has_all();
        _exit(good ? 0 : 1);
    }
    CU_ASSERT_EQUAL(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void make_index(void)
{
    for (uint64_t i = 1; i <= CHUNKS; i++) {
        if (i == CHUNKS - SUSPECTS + 1)
            reopen_clean();
        CU_ASSERT_EQUAL_FATAL(put(i, 0, &i, sizeof i, 1), 0);
    }
    reopen_killed();
    CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
    f.store = NULL;
    take_image();
}

/* D8: whatever sector it is, no chunk is taken for one that was never there: the others would throw
 * their copies away. */
static void spoil_each_sector(bool is_running, bool with_noise)
{
    static const uint8_t zeros[SECTOR];
    uint8_t bad[SECTOR] = {0};
    unsigned spoilt = 0, ended = 0;
    make_index();
    for (size_t at = 0; at < image_size; at += SECTOR) {
        if (memcmp(image + at, zeros, SECTOR) == 0 || !tap_is_sampled(at / SECTOR))
            continue;
        if (with_noise && at % PAGE == 0) /* it could lead to an older state, which is whole */
            continue;
        if (with_noise)
            fill(bad, SECTOR, at);
        write_index(image, image_size, 0);
        if (!is_running)
            write_index(bad, SECTOR, at);
        int status = use_index(bad, is_running ? &at : NULL);
        /* After a crash in use the next start may crash, too, but not the one after it. */
        for (int i = 0; i < 2 && (status == ENDED_BY_FAULT || (with_noise && status == CRASHED));
             i++) {
            /* A start sees it by itself; but LMDB stops at a page that does not say what it is. */
            CU_ASSERT(is_running || with_noise || at % PAGE == 0);
            ended++;
            status = use_index(NULL, NULL);
        }
        if (status != 0)
            printf("# sector %zu: %d\n", at / SECTOR, status);
        CU_ASSERT_EQUAL(status, 0);
        spoilt++;
    }
    printf("# %u sectors, %u of them ended the process\n", spoilt, ended);
    CU_ASSERT(spoilt > tap_scaled(CHUNKS / 10));
    free(image);
}

static void zeroed_index_is_made_anew(void)
{
    spoil_each_sector(false, false);
}

static void zeroed_index_is_noticed_in_use(void)
{
    spoil_each_sector(true, false);
}

/* LMDB may crash of it; the next start gets on. */
static void noise_ends_no_start_for_ever(void)
{
    spoil_each_sector(false, true);
}

static void noise_is_noticed_in_use(void)
{
    spoil_each_sector(true, true);
}

static void exit_by_fault(void)
{
    _exit(ENDED_BY_FAULT);
}

/* A failed assertion of ours must not cost a scan. */
static void another_crash_keeps_the_index(void)
{
    int status = 0;
    CU_ASSERT_EQUAL_FATAL(store_close(f.store), 0);
    pid_t child = fork();
    if (child == 0) {
        store_catch_faults(exit_by_fault);
        if (open_again() == 0 && put(1, 0, "a", 1, 1) == 0 && store_sync_some(f.store, 100000) == 0)
            abort();
        _exit(0);
    }
    CU_ASSERT(waitpid(child, &status, 0) == child && WTERMSIG(status) == SIGABRT);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(f.info.start, STORE_START_REPAIRED);
}

#define TESTS(T)                      \
    T(zeroed_index_is_made_anew)      \
    T(zeroed_index_is_noticed_in_use) \
    T(another_crash_keeps_the_index)  \
    T(noise_ends_no_start_for_ever)   \
    T(noise_is_noticed_in_use)
CU_TestInfo store_index_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
