/* Packed chunks, rule by rule (docs/internals/packed-chunks.md). EVERY=1 flips more bits. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <fcntl.h>
#include <glob.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_head.h"
#include "common/base/check.h"
#include "tests/unit/chunkserver/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { SIZE = 6000, SPAN = 2 * BLOCK_SIZE, FIRST_AT = TABLE_BLOCKS * BLOCK_SIZE };
static const uint8_t zeros[FIRST_AT];

static int make(uint64_t inode, uint64_t seq)
{
    uint8_t data[SIZE];
    fill(data, SIZE, inode);
    return put(inode, 0, data, SIZE, seq);
}

static void make_packed(uint64_t count)
{
    CHECK(store_raise_level(f.store, 3) == 0);
    for (uint64_t inode = 1; inode <= count; inode++)
        CHECK(make(inode, 1) == 0);
}

/* The status of a read. Wrong bytes end the test. */
static int verify(uint64_t inode)
{
    uint8_t data[SIZE], back[SPAN];
    uint32_t crcs[2];
    struct store_read r;
    struct chunk_id id = id_of(inode);
    int status = store_read(f.store, &id, 0, SPAN, STORE_READ_VERIFY, back, crcs, &r, NULL);
    fill(data, SIZE, inode);
    CHECK(status != 0 || (r.length >= SIZE && memcmp(data, back, SIZE) == 0));
    return status;
}

/* Zeroed if there is none. */
static struct store_entry entry(uint64_t inode)
{
    struct store_entry e;
    struct chunk_id id = id_of(inode);
    return store_stat(f.store, &id, &e) == 0 ? e : (struct store_entry){0};
}

static int scrub(uint64_t inode)
{
    struct store_entry e = entry(inode);
    store_forget(f.store, &e);
    return verify(inode);
}

static int drop(uint64_t inode, bool quarantine)
{
    struct chunk_id id = id_of(inode);
    return store_delete(f.store, &id, quarantine);
}

static const char *path_of(const char *name)
{
    static char path[400];
    (void)snprintf(path, sizeof path, "%s/%s", f.path, name);
    return path;
}

static size_t count_files(const char *pattern)
{
    glob_t found;
    size_t count = glob(path_of(pattern), 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return count;
}

static void peek(off_t at, void *into, size_t size)
{
    int fd = open(path_of("packed/00000001"), O_RDONLY);
    CHECK(pread(fd, into, size, at) == (ssize_t)size && close(fd) == 0);
}

static void poke(off_t at, const void *data, size_t size)
{
    int fd = open(path_of("packed/00000001"), O_WRONLY);
    CHECK(pwrite(fd, data, size, at) == (ssize_t)size && close(fd) == 0);
}

static void flip(off_t at)
{
    uint8_t byte;
    peek(at, &byte, 1);
    byte ^= (uint8_t)(1 << at % 8);
    poke(at, &byte, 1);
}

/* An older release must be able to take the disk back. */
static void packing_needs_level_3(void)
{
    CU_ASSERT_EQUAL(store_raise_level(f.store, 2), 0);
    CU_ASSERT_EQUAL(make(8, 1), 0);
    reopen_clean();
    CU_ASSERT_EQUAL(make(9, 1), 0);
    CU_ASSERT_EQUAL(count_files("packed"), 0);
    make_packed(1);
    reopen_killed();
    CU_ASSERT_EQUAL(put(2, 0, zeros, PACKED_SIZE_MAX, 1), 0);
    CU_ASSERT_EQUAL(put(3, 0, zeros, PACKED_SIZE_MAX + 1, 1), 0);
    CU_ASSERT_EQUAL(count_files("2-03ff/*"), 3);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

static void records_outlive_each_stop(void)
{
    void (*const stops[])(void) = {reopen_killed, reopen_scanned, reopen_clean, reopen_killed};
    enum { COUNT = PACK_RECORDS + 10 };
    make_packed(COUNT);
    CU_ASSERT_EQUAL(count_files("packed/*"), 2);
    CU_ASSERT_EQUAL(store_counters(f.store).disk_syncs, 0);
    for (unsigned i = 1; i <= 4; i++) {
        CU_ASSERT_EQUAL(drop(i, false), 0);
        stops[i - 1]();
        CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
        for (unsigned inode = 1; inode <= COUNT; inode++)
            CU_ASSERT_EQUAL(verify(inode), inode <= i ? -ERR_LOST_CHUNK : 0);
        CU_ASSERT_EQUAL(suspect_count(), 0);
        CU_ASSERT_EQUAL(store_shard_size(f.store, COPIES, SHARD).bytes, (COUNT - i) * SPAN);
    }
}

static void changes_unpack(void)
{
    struct chunk_id id = id_of(2), kept = id_of(4), imported = id_of(5);
    struct store_copy copy = {.version = {1, 9}, .shard = SHARD, .copies = COPIES};
    struct store_import *im;
    atomic_bool stop = false;
    uint32_t count;
    make_packed(6);
    CU_ASSERT_EQUAL(put(1, 1 << 20, "x", 1, 2), 0);
    CU_ASSERT_EQUAL(store_truncate(f.store, &id, (struct chunk_version){0}, SPAN, NULL), 0);
    CU_ASSERT_EQUAL(drop(3, true), 0);
    CU_ASSERT_EQUAL(store_put_away(f.store, &kept), 0);
    CU_ASSERT_EQUAL_FATAL(store_import_begin(f.store, &imported, &copy, &im), 0);
    CU_ASSERT_EQUAL(store_import_end(im), 0);
    reopen_scanned();
    CU_ASSERT(verify(1) == 0 && verify(2) == 0 && verify(6) == 0);
    CU_ASSERT(entry(2).length == SPAN && entry(5).version.seq == 9);
    CU_ASSERT(count_files("trash/*") == 3 && count_files("trash/kept.*") == 1);
    CU_ASSERT_EQUAL(check_faults(true), 0);
    CU_ASSERT_EQUAL(store_remove_some(f.store, COPIES, SHARD, 9, &stop, &count), 0);
    CU_ASSERT(count == 4 && count_files("trash/*.6.1.2") == 1);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    CU_ASSERT_EQUAL(count_files("packed/*"), 0);
}

/* P1: the record is erased only behind the flush of the file. */
static void record_outlives_a_failed_unpacking(void)
{
    make_packed(1);
    disk_fail_flushes(1);
    CU_ASSERT_EQUAL(put(1, SPAN, "x", 1, 2), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(count_files("2-03ff/*"), 0);
    reopen_scanned();
    CU_ASSERT_EQUAL(verify(1), 0);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* D2: erased heads come back, beside a newer file and a newer record. */
static void old_record_loses(void)
{
    uint8_t table[FIRST_AT];
    make_packed(2);
    reopen_clean();
    peek(0, table, sizeof table);
    CU_ASSERT(put(1, SPAN, "x", 1, 2) == 0 && drop(2, false) == 0 && make(2, 2) == 0);
    poke(0, table, sizeof table);
    reopen_scanned();
    CU_ASSERT(entry(1).version.seq == 2 && entry(2).version.seq == 2);
    CU_ASSERT(drop(1, false) == 0 && drop(2, false) == 0);
    reopen_scanned();
    CU_ASSERT_EQUAL(store_shard_size(f.store, COPIES, SHARD).chunks, 0);
}

/* D5, D8, D35: a block that never reached the disk is cut off, and one that has rotted is not. */
static void torn_record_is_suspect(void)
{
    struct chunk_id torn = id_of(1), rotten = id_of(2);
    make_packed(3);
    poke(FIRST_AT + BLOCK_SIZE, zeros, BLOCK_SIZE);
    flip(FIRST_AT + SPAN);
    reopen_scanned();
    CU_ASSERT_EQUAL(suspect_count(), 2);
    CU_ASSERT_EQUAL(store_accept_block(f.store, &rotten, 0), -ERR_REFUSED);
    reopen_scanned();
    CU_ASSERT_EQUAL(store_accept_block(f.store, &torn, 1), 0);
    CU_ASSERT_EQUAL(entry(1).length, BLOCK_SIZE);
}

/* P4: each flip in a head is counted and mended. None in an erased head brings a chunk back. */
static void flipped_heads_are_mended(void)
{
    uint8_t before[FIRST_AT], after[FIRST_AT];
    uint64_t flips = 0;
    make_packed(2);
    CU_ASSERT_EQUAL(drop(2, false), 0);
    peek(0, before, sizeof before);
    for (off_t at = 0; at < 2 * HEAD_SIZE; at += getenv("EVERY") ? 1 : 3) {
        flip(at / HEAD_SIZE * FIRST_AT / 2 + at % HEAD_SIZE);
        CU_ASSERT_EQUAL(scrub(1), 0);
        CU_ASSERT_EQUAL(store_counters(f.store).bad_heads, ++flips);
        peek(0, after, sizeof after);
        CU_ASSERT(memcmp(before, after, sizeof after) == 0);
    }
    flip(0);
    flip(HEAD_SIZE + 56);
    reopen_scanned();
    CU_ASSERT(verify(1) == 0 && verify(2) == -ERR_LOST_CHUNK);
}

/* D23, D8 */
static void bad_sectors_of_a_pack(void)
{
    make_packed(3);
    disk_spoil("/packed/", 0, 512);
    CU_ASSERT(scrub(1) == 0 && scrub(2) == 0);
    CU_ASSERT_EQUAL(store_counters(f.store).bad_heads, 1);
    disk_spoil("/packed/", FIRST_AT, 512);
    CU_ASSERT(scrub(1) == -ERR_CORRUPT && scrub(2) == 0);
    CU_ASSERT(put(1, SPAN, "x", 1, 2) == 0 && verify(1) == -ERR_CORRUPT);
    store_abandon(f.store);
    disk_spoil("/packed/", 0, FIRST_AT);
    CU_ASSERT_EQUAL_FATAL(open_again(), -ERR_IO);
    disk_mend();
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(verify(3), 0);
}

/* P4: the blocks may be the last copy. */
static void cleaning_spares_a_damaged_record(void)
{
    uint8_t table[FIRST_AT];
    struct chunk_id id = id_of(2);
    bool given_up = false;
    make_packed(2);
    reopen_clean();
    peek(0, table, sizeof table);
    poke(0, zeros, sizeof table);
    CU_ASSERT_EQUAL(scrub(1), -ERR_CORRUPT);
    CU_ASSERT(store_give_up(f.store, &id, &given_up) == 0 && given_up);
    CU_ASSERT(count_files("trash/kept.*") == 1 && entry(2).length == SIZE);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    poke(0, table, sizeof table);
    CU_ASSERT_EQUAL(scrub(1), 0);
}

/* D8: the index still names its chunks. Its number is not used again. */
static void lost_pack_is_damage(void)
{
    make_packed(2);
    CU_ASSERT_EQUAL(unlink(path_of("packed/00000001")), 0);
    CU_ASSERT(scrub(1) == -ERR_LOST_CHUNK && entry(1).flags == STORE_ENTRY_DAMAGED);
    reopen_clean();
    CU_ASSERT(make(3, 1) == 0 && make(4, 1) == 0);
    CU_ASSERT(verify(2) == -ERR_LOST_CHUNK && drop(1, true) == 0 && drop(2, false) == 0);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    CU_ASSERT(scrub(3) == 0 && scrub(4) == 0);
    CU_ASSERT_EQUAL(unlink(path_of("packed/00000002")), 0);
    CU_ASSERT(store_sync_some(f.store, 2) == 0 && make(5, 1) == 0 && scrub(5) == 0);
}

/* A rebuilt index cannot name the chunk. Its blocks stay all the same, and the damage is counted.
 */
static void nameless_record_is_spared(void)
{
    make_packed(1);
    for (unsigned round = 0; round < 2; round++) {
        flip(0);
        flip(FIRST_AT / 2);
        reopen_scanned();
        CU_ASSERT_EQUAL(store_counters(f.store).bad_heads, 1 - round);
        CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    }
    CU_ASSERT_EQUAL(verify(1), 0);
}

/* P5: a kill does not make the start read an old pack. Once it hides nothing, no start minds it. */
static void bad_inode_of_a_pack(void)
{
    make_packed(1);
    reopen_clean();
    CU_ASSERT(make(2, 1) == 0 && store_sync_some(f.store, 61000) == 0);
    CU_ASSERT_TRUE(disk_lose_inode(path_of("packed/00000001")));
    reopen_killed();
    CU_ASSERT(verify(1) == -ERR_CORRUPT && drop(1, true) == 0 && make(1, 1) == 0);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 1), 0);
    reopen_scanned();
    CU_ASSERT(verify(1) == 0 && verify(2) == 0);
    disk_mend();
}

/* The log names a chunk of an old pack, but the change has not happened. */
static void kill_keeps_a_named_record(void)
{
    make_packed(1);
    reopen_clean();
    CU_ASSERT(make(2, 1) == 0 && store_sync_some(f.store, 61000) == 0);
    disk_seal("/trash/");
    CU_ASSERT_EQUAL(put(1, 0, "x", 1, 2), -ERR_NO_SPACE);
    disk_mend();
    reopen_killed();
    CU_ASSERT_EQUAL(verify(1), 0);
}

/* D14 */
static void seal_flushes_erases(void)
{
    make_packed(1);
    CU_ASSERT_EQUAL(drop(1, false), 0);
    disk_fail_flushes(1);
    CU_ASSERT_EQUAL(store_sync_shard(f.store, COPIES, SHARD), -ERR_TARGET_FAILED);
    disk_fail_flushes(0);
}

static void full_pack_is_flushed(void)
{
    f.open_chunks_max = 600;
    reopen_clean();
    make_packed(PACK_RECORDS);
    disk_fail_flushes(1);
    CU_ASSERT_EQUAL(make(PACK_RECORDS + 1, 1), -ERR_TARGET_FAILED);
    disk_fail_flushes(0);
}

static void make_second(void)
{
    CHECK(make(2, 1) == 0);
}

/* P1 */
static void flush_counts_for_earlier_records(void)
{
    struct chunk_id first = id_of(1), second = id_of(2);
    make_packed(1);
    disk_call_at_change(1, make_second);
    CU_ASSERT(store_sync(f.store, &first) == 0 && store_sync(f.store, &second) == 0);
    CU_ASSERT_EQUAL(store_counters(f.store).flushes, 2);
}

enum { THREADS = 4, EACH = 400 };
static atomic_uint begun_count, ended_count;

static void *churn(void *arg)
{
    for (uint64_t i = 0, first = 1 + atomic_fetch_add(&begun_count, 1) * EACH; i < EACH; i++) {
        struct chunk_id id = id_of(first + i);
        CHECK(make(id.inode, 1) == 0 && verify(id.inode) == 0);
        CHECK(i % 16 != 0 || store_sync(f.store, &id) == 0);
        CHECK(i % 50 != 0 || put(id.inode, SPAN, "x", 1, 2) == 0);
        CHECK(id.inode % 3 != 0 || drop(id.inode, false) == 0);
    }
    (void)atomic_fetch_add(&ended_count, 1);
    return arg;
}

static void cleaning_beside_writers(void)
{
    pthread_t threads[THREADS];
    make_packed(0);
    for (unsigned i = 0; i < THREADS; i++)
        CHECK(pthread_create(&threads[i], NULL, churn, NULL) == 0);
    while (atomic_load(&ended_count) < THREADS)
        CHECK(store_sync_some(f.store, 1) == 0);
    for (unsigned i = 0; i < THREADS; i++)
        CHECK(pthread_join(threads[i], NULL) == 0);
    reopen_scanned();
    for (unsigned inode = 1; inode <= THREADS * EACH; inode++)
        CU_ASSERT_EQUAL(verify(inode), inode % 3 ? 0 : -ERR_LOST_CHUNK);
}

#define TESTS(T)                          \
    T(packing_needs_level_3)              \
    T(records_outlive_each_stop)          \
    T(changes_unpack)                     \
    T(record_outlives_a_failed_unpacking) \
    T(old_record_loses)                   \
    T(torn_record_is_suspect)             \
    T(flipped_heads_are_mended)           \
    T(bad_sectors_of_a_pack)              \
    T(cleaning_spares_a_damaged_record)   \
    T(lost_pack_is_damage)                \
    T(nameless_record_is_spared)          \
    T(bad_inode_of_a_pack)                \
    T(kill_keeps_a_named_record)          \
    T(seal_flushes_erases)                \
    T(full_pack_is_flushed)               \
    T(flush_counts_for_earlier_records)   \
    T(cleaning_beside_writers)
CU_TestInfo store_pack_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
