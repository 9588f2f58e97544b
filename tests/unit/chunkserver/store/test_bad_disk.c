/* Disks that hang or cannot read some of what they hold. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <pthread.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { WAIT_US = 2000, WAITS_MAX = 5000, BLOCKS = 64, DATA_AT = 4096 };
static uint8_t data[BLOCKS * BLOCK_SIZE], back[BLOCKS * BLOCK_SIZE];

static void *see_position(void *arg)
{
    const struct store_position *p = arg;
    return store_see_position(f.store, *p) == 0 ? arg : NULL;
}

static void *ask_position(void *arg)
{
    struct store_position *ret_position = arg;
    *ret_position = store_position(f.store);
    return arg;
}

static bool ends_soon(pthread_t thread)
{
    struct timespec until;
    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += 2;
    return pthread_clockjoin_np(thread, NULL, CLOCK_REALTIME, &until) == 0;
}

/* D22, D4: the loop asks for the position while the label is flushed, and is told what is durable
 * at once; whoever sees a higher one waits. */
static void position_is_told_during_a_flush(void)
{
    struct store_position low = {3, 70}, high = {4, 80}, told = {0};
    pthread_t seeing, asking;
    void *seen;
    CU_ASSERT_EQUAL(store_see_position(f.store, low), 0);
    disk_hold("/label/");
    CHECK(pthread_create(&seeing, NULL, see_position, &high) == 0);
    for (unsigned i = 0; !disk_holds_somebody() && i < WAITS_MAX; i++)
        (void)usleep(WAIT_US);
    CU_ASSERT_TRUE(disk_holds_somebody());
    CHECK(pthread_create(&asking, NULL, ask_position, &told) == 0);
    bool at_once = ends_soon(asking);
    CU_ASSERT_TRUE(at_once);
    CU_ASSERT(told.term == 3 && told.index == 70);
    disk_let_go();
    CHECK(pthread_join(seeing, &seen) == 0 && (at_once || pthread_join(asking, NULL) == 0));
    CU_ASSERT_PTR_NOT_NULL(seen);
    CU_ASSERT(store_position(f.store).term == 4 && store_position(f.store).index == 80);
}

/* The first sector of a block, or of the header (-1), cannot be read. */
static void spoil(uint64_t inode, int block)
{
    char path[400];
    file_of(inode, path);
    disk_spoil(path + strlen(f.path), (uint64_t)(DATA_AT + block * BLOCK_SIZE), 512);
}

static bool is_equal(uint32_t first, uint32_t count)
{
    size_t at = (size_t)first * BLOCK_SIZE;
    return memcmp(back + at, data + at, (size_t)count * BLOCK_SIZE) == 0;
}

/* D23: one bad sector is one bad block, which a repair writes anew; the others are as good as
 * before, and a reader who checks sees which one it is. */
static void bad_sector_is_a_bad_block(void)
{
    struct chunk_id id = id_of(1);
    struct store_read r;
    struct store_fault fault;
    uint32_t crcs[BLOCKS];
    fill(data, sizeof data, 1);
    CU_ASSERT_EQUAL_FATAL(put(1, 0, data, sizeof data, 1), 0);
    spoil(1, 5);
    CU_ASSERT_EQUAL(get(1, 0, sizeof back, back, &r, &fault), -ERR_CORRUPT);
    CU_ASSERT(fault.block == 5 && !fault.header);
    CU_ASSERT_EQUAL(get(1, 6 * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(store_read(f.store, &id, 0, sizeof back, 0, back, crcs, &r, NULL), 0);
    CU_ASSERT(is_equal(0, 5) && is_equal(6, BLOCKS - 6));
    CU_ASSERT_NOT_EQUAL(chunk_block_crc(&id, 5, back + 5 * BLOCK_SIZE), crcs[5]);
    CU_ASSERT_EQUAL(put(1, 5 * BLOCK_SIZE + 9, "x", 1, 2), -ERR_CORRUPT);
    damage(1, DATA_AT + 2 * BLOCK_SIZE, 1); /* the first bad one is told */
    CU_ASSERT_EQUAL(get(1, 0, sizeof back, back, &r, &fault), -ERR_CORRUPT);
    CU_ASSERT_EQUAL(fault.block, 2);
    for (uint32_t block = 2; block <= 5; block += 3)
        CU_ASSERT_EQUAL(store_repair_blocks(f.store, &id, block, 1, data + block * BLOCK_SIZE,
                                            crcs + block, NULL),
                        0);
    CU_ASSERT_EQUAL(get(1, 0, sizeof back, back, &r, NULL), 0);
    CU_ASSERT(is_equal(0, BLOCKS));
}

/* D23: the bad sector shares its folio with the header and with most blocks, and costs none. */
static void bad_sector_spares_its_folio(void)
{
    struct chunk_id id = id_of(1);
    struct store_read r;
    struct store_fault fault;
    uint32_t crcs[BLOCKS];
    fill(data, sizeof data, 1);
    CU_ASSERT_EQUAL_FATAL(put_sync(1, 0, data, sizeof data, 1), 0);
    reopen_clean();
    spoil(1, 5);
    disk_use_large_folios();
    CU_ASSERT_EQUAL(get(1, 0, sizeof back, back, &r, &fault), -ERR_CORRUPT);
    CU_ASSERT(fault.block == 5 && !fault.header);
    CU_ASSERT_EQUAL(get(1, 6 * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(store_read(f.store, &id, 0, sizeof back, 0, back, crcs, &r, NULL), 0);
    CU_ASSERT(is_equal(0, 5) && is_equal(6, BLOCKS - 6));
    disk_repair();
}

/* D5, D23: after an unclean stop, what cannot be read is not taken as it is; it is lost, until it
 * can be read. */
static void unreadable_is_not_accepted(void)
{
    struct chunk_id id = id_of(2);
    struct store_read r;
    uint32_t count = 0;
    fill(data, sizeof data, 2);
    CU_ASSERT_EQUAL_FATAL(put(2, 0, data, sizeof data, 1), 0);
    reopen_killed();
    spoil(2, 7);
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 7), -ERR_REFUSED);
    CU_ASSERT_EQUAL(store_lose_blocks(f.store, &id, 7, 1, NULL, &count), 0);
    CU_ASSERT_EQUAL(count, 1);
    CU_ASSERT_EQUAL(get(2, 0, sizeof back, back, &r, NULL), -ERR_CORRUPT);
    disk_repair();
    CU_ASSERT_EQUAL(get(2, 0, sizeof back, back, &r, NULL), 0);
    CU_ASSERT(is_equal(0, BLOCKS));
}

/* A header that cannot be read is a bad one. D14: a dead chunk goes all the same, or it would hold
 * up all other deletes of the cluster. */
static void bad_header_sector_is_damage(void)
{
    struct chunk_id id = id_of(3);
    struct store_entry e;
    struct store_read r;
    struct store_fault fault;
    CU_ASSERT_EQUAL_FATAL(put_sync(3, 0, data, sizeof data, 1), 0);
    reopen_clean();
    spoil(3, -1);
    CU_ASSERT_EQUAL(get(3, 0, sizeof back, back, &r, &fault), -ERR_CORRUPT);
    CU_ASSERT_TRUE(fault.header);
    CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), 0);
    CU_ASSERT_TRUE(e.flags & STORE_ENTRY_DAMAGED);
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
    CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), -ERR_LOST_CHUNK);
    disk_repair();
}

/* D23: a disk that is gone for a moment has no bad blocks and no damaged chunks. */
static void disk_that_is_gone_loses_nothing(void)
{
    struct chunk_id id = id_of(4), closed = id_of(5);
    struct store_read r;
    struct store_entry e;
    fill(data, sizeof data, 4);
    CU_ASSERT_EQUAL_FATAL(put_sync(5, 0, data, sizeof data, 1), 0);
    reopen_clean();
    CU_ASSERT_EQUAL_FATAL(put(4, 0, data, sizeof data, 1), 0);
    disk_kill(f.path);
    CU_ASSERT_EQUAL(get(4, 0, sizeof back, back, &r, NULL), -ERR_IO);
    CU_ASSERT_EQUAL(get(5, 0, sizeof back, back, &r, NULL), -ERR_IO);
    disk_repair();
    CU_ASSERT(store_stat(f.store, &id, &e) == 0 && e.flags == 0);
    CU_ASSERT(store_stat(f.store, &closed, &e) == 0 && e.flags == 0);
    CU_ASSERT_EQUAL(get(4, 0, sizeof back, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(get(5, 0, sizeof back, back, &r, NULL), 0);
}

/* D22: asked twice, for it may come back; then it is given up. */
static void probes_find_a_dead_disk(void)
{
    CU_ASSERT_EQUAL(store_probe(f.store, false), 0);
    disk_kill(f.path);
    CU_ASSERT_EQUAL(store_probe(f.store, false), -ERR_IO);
    disk_repair();
    CU_ASSERT_EQUAL(store_probe(f.store, true), 0);
    disk_kill(f.path);
    CU_ASSERT_EQUAL(store_probe(f.store, true), -ERR_TARGET_FAILED);
    disk_repair();
    CU_ASSERT_EQUAL(store_probe(f.store, false), -ERR_TARGET_FAILED);
}

static void delete_label(void)
{
    char path[400];
    (void)snprintf(path, sizeof path, "%s/label", f.path);
    CU_ASSERT_EQUAL(unlink(path), 0);
}

static void a_probe_finds_a_deleted_target(void)
{
    delete_label();
    CU_ASSERT_EQUAL(store_probe(f.store, false), -ERR_TARGET_FAILED);
}

static void a_deleted_target_ends_no_resync(void)
{
    delete_label();
    CU_ASSERT_EQUAL(store_sync_shard(f.store, 2, 0), -ERR_TARGET_FAILED);
}

/* The open descriptor of a chunk that was just written must not answer for the disk. */
static void forgetting_finds_a_removed_file(void)
{
    char path[400], bytes[BLOCK_SIZE] = "written";
    struct chunk_id id = id_of(1);
    struct store_entry entry;
    struct store_read read;
    struct store_fault fault = {0};
    CU_ASSERT_EQUAL_FATAL(put(1, 0, bytes, sizeof bytes, 1), 0);
    CU_ASSERT_EQUAL_FATAL(store_stat(f.store, &id, &entry), 0);
    file_of(1, path);
    CU_ASSERT_EQUAL_FATAL(unlink(path), 0);
    store_forget(f.store, &entry);
    CU_ASSERT_NOT_EQUAL(get(1, 0, sizeof bytes, bytes, &read, &fault), 0);
    CU_ASSERT_TRUE(fault.header);
}

#define TESTS(T)                       \
    T(bad_sector_is_a_bad_block)       \
    T(bad_sector_spares_its_folio)     \
    T(unreadable_is_not_accepted)      \
    T(bad_header_sector_is_damage)     \
    T(disk_that_is_gone_loses_nothing) \
    T(forgetting_finds_a_removed_file) \
    T(a_probe_finds_a_deleted_target)  \
    T(a_deleted_target_ends_no_resync) \
    T(probes_find_a_dead_disk)
CU_TestInfo store_bad_disk_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

CU_TestInfo store_bad_disk_timed_tests[] = {
    {"position_is_told_during_a_flush", position_is_told_during_a_flush},
    CU_TEST_INFO_NULL,
};
