/* A whole copy takes the place of another: all of it or nothing (H6), with its bad blocks as what
 * they are (H7). And what else decides after a full restart (docs/internals/authority.md). */
#include "tests/unit/chunkserver/store/suites.h"

#include <string.h>

#include "tests/unit/chunkserver/store/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { BLOCKS = 1000, LENGTH = BLOCKS * 4096 - 100, HEADER = 4096, HOLE = 5 };
static uint8_t old[BLOCKS * 4096], fresh[BLOCKS * 4096], back[BLOCKS * 4096], moved[BLOCKS * 4096];
static uint32_t crcs[BLOCKS];
static uint8_t states[BLOCKS];
static struct store_copy copy;

static struct store_blocks piece(uint32_t first, uint32_t count)
{
    return (struct store_blocks){first, count, moved + (size_t)first * BLOCK_SIZE, crcs + first,
                                 states + first};
}

/* Version 9, with a hole. */
static void write_new(void)
{
    struct chunk_id id = id_of(1);
    fill(fresh, LENGTH, 2);
    memset(fresh + HOLE * BLOCK_SIZE, 0, BLOCK_SIZE);
    CU_ASSERT_EQUAL(put(1, 0, fresh, LENGTH, 8), 0);
    CU_ASSERT_EQUAL(
        store_zero(f.store, &id, (struct chunk_version){1, 9}, HOLE * BLOCK_SIZE, BLOCK_SIZE, NULL),
        0);
}

/* What is there is exported. Version 3 takes its place; only its block 1 is the same. */
static void export_and_go_back(void)
{
    struct chunk_id id = id_of(1);
    struct store_blocks all = piece(0, BLOCKS);
    CU_ASSERT_EQUAL_FATAL(store_export(f.store, &id, &all, &copy), 0);
    CU_ASSERT_EQUAL(all.count, BLOCKS);
    CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    fill(old, LENGTH, 1);
    memcpy(old + BLOCK_SIZE, fresh + BLOCK_SIZE, BLOCK_SIZE);
    CU_ASSERT_EQUAL(put_sync(1, 0, old, LENGTH, 3), 0);
    reopen_clean();
}

static struct store_import *import(uint32_t count)
{
    struct chunk_id id = id_of(1);
    struct store_import *im;
    struct store_blocks blocks = piece(0, count);
    CU_ASSERT_EQUAL_FATAL(store_import_begin(f.store, &id, &copy, &im), 0);
    CU_ASSERT_EQUAL(store_import_put(im, &blocks), 0);
    return im;
}

static bool is_chunk(const uint8_t *wanted, uint64_t seq)
{
    struct store_read r;
    return get(1, 0, sizeof back, back, &r, NULL) == 0 && r.version.seq == seq &&
           r.length == LENGTH && memcmp(back, wanted, LENGTH) == 0;
}

static int read_block(uint32_t block)
{
    struct store_read r;
    return get(1, block * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL);
}

/* Over an older copy, and where there is none. */
static void import_is_the_same_copy(void)
{
    struct chunk_id id = id_of(1);
    void (*const reopen[])(void) = {reopen_killed, reopen_after_cut, reopen_clean};
    write_new();
    export_and_go_back();
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(store_import_end(import(BLOCKS)), 0);
        CU_ASSERT(is_chunk(fresh, 9));
        CU_ASSERT_EQUAL(store_placed_blocks(f.store, &id), BLOCKS - 1);
        reopen[i]();
        CU_ASSERT(is_chunk(fresh, 9));
        CU_ASSERT_EQUAL(check_faults(true), 0);
        CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    }
}

/* H6: nothing shows before the end, and the end does not come before the disk has it all. */
static void import_is_all_or_nothing(void)
{
    write_new();
    export_and_go_back();
    struct store_import *im = import(BLOCKS / 2);
    CU_ASSERT(is_chunk(old, 3));
    store_import_abort(im);
    reopen_after_cut();
    CU_ASSERT(is_chunk(old, 3));
    for (unsigned flushes = 0; flushes < 2; flushes++) { /* of the intent, and of the new file */
        im = import(BLOCKS);
        disk_fail_flush_after(flushes);
        CU_ASSERT_EQUAL(store_import_end(im), -ERR_TARGET_FAILED);
        reopen_after_cut();
        CU_ASSERT(is_chunk(old, 3));
    }
}

/* H7: a block that has rotted at the winner is ours if we have those bytes. Else it is lost, and
 * neither zeros nor our older one. */
static void bad_block_of_the_winner(void)
{
    struct chunk_id id = id_of(1);
    write_new();
    reopen_clean();
    damage(1, HEADER + BLOCK_SIZE, 1);
    damage(1, HEADER + 100 * BLOCK_SIZE, 1);
    export_and_go_back();
    CU_ASSERT(states[0] == STORE_BLOCK_GOOD && states[100] == STORE_BLOCK_BAD);
    CU_ASSERT_EQUAL(store_import_end(import(BLOCKS)), 0);
    CU_ASSERT(read_block(1) == 0 && memcmp(back, fresh + BLOCK_SIZE, BLOCK_SIZE) == 0);
    reopen_killed();
    CU_ASSERT_EQUAL(read_block(100), -ERR_CORRUPT);
    bool is_lost = false;
    CU_ASSERT(store_lost_block(f.store, &id, 100, &is_lost) == 0 && is_lost);
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 100), -ERR_REFUSED);
}

/* H7, D59: adding the polynomial of CRC-32 keeps the CRC, so that alone proves no older block. */
static void equal_crc_proves_no_own_block(void)
{
    static const uint8_t polynomial[] = {0x41, 0x06, 0x71, 0xdb, 0x01};
    struct chunk_id id = id_of(1);
    uint8_t *twin = old + 2 * BLOCK_SIZE;
    write_new();
    reopen_clean();
    damage(1, HEADER + 2 * BLOCK_SIZE, 1);
    export_and_go_back();
    memcpy(twin, fresh + 2 * BLOCK_SIZE, BLOCK_SIZE);
    for (size_t i = 0; i < sizeof polynomial; i++)
        twin[100 + i] ^= polynomial[i];
    CU_ASSERT_EQUAL(chunk_block_crc(&id, 2, twin), crcs[2]);
    CU_ASSERT_EQUAL(put_sync(1, 2 * BLOCK_SIZE, twin, BLOCK_SIZE, 4), 0);
    CU_ASSERT_EQUAL(store_import_end(import(BLOCKS)), 0);
    CU_ASSERT_EQUAL(read_block(2), -ERR_CORRUPT);
}

/* A torn block stays one, and its chunk a suspect: as if the winner had returned first. */
static void torn_block_of_the_winner(void)
{
    struct chunk_id id = id_of(1);
    write_new();
    CU_ASSERT_EQUAL(put(1, 100 * BLOCK_SIZE, fresh + 100 * BLOCK_SIZE, BLOCK_SIZE, 9), 0);
    reopen_after_cut();
    damage(1, HEADER + 100 * BLOCK_SIZE, 1);
    export_and_go_back();
    CU_ASSERT(copy.suspect && states[100] == STORE_BLOCK_TORN);
    CU_ASSERT_EQUAL(store_import_end(import(BLOCKS)), 0);
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 100), 0);
    fresh[100 * BLOCK_SIZE] ^= 1;
    CU_ASSERT(is_chunk(fresh, 9));
}

/* D23: what was damaged on its way is refused. */
static void import_checks_its_blocks(void)
{
    struct store_blocks second = piece(1, 1);
    write_new();
    export_and_go_back();
    struct store_import *im = import(1);
    second.data[7] ^= 1;
    CU_ASSERT_EQUAL(store_import_put(im, &second), -ERR_CORRUPT);
    store_import_abort(im);

    /* A draft that was purged meanwhile fails its import, and not the target. */
    uint32_t purged;
    im = import(1);
    CU_ASSERT_EQUAL(store_trash_purge(f.store, UINT64_MAX, &purged), 0);
    CU_ASSERT_EQUAL(store_import_end(im), -ERR_BUSY);
    CU_ASSERT_EQUAL(store_failed(f.store, NULL), 0);
}

/* H2: a version is not written before its blocks are on the disk. */
static void version_follows_its_blocks(void)
{
    struct chunk_id id = id_of(1);
    struct store_entry e;
    CU_ASSERT_EQUAL(put_sync(1, 0, "a", 1, 1), 0);
    CU_ASSERT_EQUAL(store_set_version(f.store, &id, (struct chunk_version){1, 2}), 0);
    CU_ASSERT_EQUAL(put(1, 0, "b", 1, 3), 0);
    disk_fail_flushes(1);
    CU_ASSERT_EQUAL(store_set_version(f.store, &id, (struct chunk_version){7, 7}),
                    -ERR_TARGET_FAILED);
    disk_fail_flushes(0);
    reopen_after_cut();
    CU_ASSERT(store_stat(f.store, &id, &e) == 0 && e.version.epoch == 1);
}

/* The label tells an index only after a checkpoint, and keeps it while it hears of none. */
static void label_tells_what_is_flushed(void)
{
    store_hear_index(f.store, 40);
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    CU_ASSERT_EQUAL(store_flushed_index(f.store), 0);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 100000), 0);
    CU_ASSERT_EQUAL(store_flushed_index(f.store), 40);
    CU_ASSERT_EQUAL(store_set_number(f.store, 7), 0);
    reopen_clean();
    reopen_clean();
    CU_ASSERT(store_flushed_index(f.store) == 40 && f.info.number == 7);
}

#define TESTS(T)                     \
    T(import_is_the_same_copy)       \
    T(import_is_all_or_nothing)      \
    T(bad_block_of_the_winner)       \
    T(equal_crc_proves_no_own_block) \
    T(torn_block_of_the_winner)      \
    T(import_checks_its_blocks)      \
    T(version_follows_its_blocks)    \
    T(label_tells_what_is_flushed)
CU_TestInfo store_import_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
