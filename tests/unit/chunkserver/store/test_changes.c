/* What the index is told of only with a checkpoint: listings and look-ups know it all the same. */
#include "tests/unit/chunkserver/store/suites.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { CHUNKS = 900, STEPS = 400, CHANGES_PER_STEP = 20, SHARDS = 2 };

static uint32_t lengths[CHUNKS]; /* 0: not there */
static uint8_t data[100];

static uint32_t shard_of(uint64_t inode)
{
    return SHARD + (uint32_t)(inode % SHARDS);
}

static int write_one(uint64_t inode, uint32_t length)
{
    struct store_write w = {.id = id_of(inode),
                            .shard = shard_of(inode),
                            .layout = COPIES,
                            .flags = STORE_WRITE_CREATE,
                            .version = {1, 1},
                            .data = slice_of(data, length)};
    return store_write(f.store, &w, NULL);
}

static void change_one(struct prng *p)
{
    uint64_t inode = prng_below(p, CHUNKS);
    struct chunk_id id = id_of(inode);
    if (lengths[inode] > 0 && prng_chance(p, 500)) {
        CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
        lengths[inode] = 0;
    } else {
        uint32_t length = (uint32_t)prng_between(p, 1, sizeof data);
        CU_ASSERT_EQUAL(write_one(inode, length), 0);
        lengths[inode] = length > lengths[inode] ? length : lengths[inode];
    }
}

/* In order, from a random place on, in pages of random size. */
static bool listing_is_right(struct prng *p)
{
    struct store_entry entries[64];
    uint64_t next = prng_below(p, CHUNKS);
    uint32_t shard = shard_of(next), count = 1;
    struct store_cursor cursor = {
        .last = id_of(next), .shard = shard, .layout = COPIES, .started = true};
    next += SHARDS;
    while (count > 0) {
        CHECK(store_list(f.store, COPIES, shard, &cursor, entries, (uint32_t)prng_between(p, 1, 64),
                         &count) == 0);
        for (uint32_t i = 0; i < count; i++, next += SHARDS) {
            while (next < CHUNKS && lengths[next] == 0)
                next += SHARDS;
            if (entries[i].id.inode != next || entries[i].length != lengths[next]) {
                printf("# chunk %llu of %u bytes instead of %llu\n",
                       (unsigned long long)entries[i].id.inode, entries[i].length,
                       (unsigned long long)next);
                return false;
            }
        }
    }
    while (next < CHUNKS && lengths[next] == 0)
        next += SHARDS;
    return next >= CHUNKS;
}

static bool look_up_is_right(uint64_t inode)
{
    struct store_entry e = {.length = 0};
    struct chunk_id id = id_of(inode);
    int status = store_stat(f.store, &id, &e);
    return lengths[inode] == 0 ? status == -ERR_LOST_CHUNK
                               : status == 0 && e.length == lengths[inode];
}

/* More chunks than the cache holds; now and then a checkpoint, a kill, an orderly restart. */
static void listings_follow_every_change(void)
{
    struct prng p;
    prng_init(&p, test_seed());
    for (uint64_t i = 0; i < CHUNKS; i++)
        lengths[i] = 0;
    for (uint64_t step = 1; step <= tap_scaled(STEPS); step++) {
        for (unsigned i = 0; i < CHANGES_PER_STEP; i++)
            change_one(&p);
        CU_ASSERT_TRUE(listing_is_right(&p));
        CU_ASSERT_TRUE(look_up_is_right(prng_below(&p, CHUNKS)));
        if (prng_chance(&p, 100))
            CU_ASSERT_EQUAL(store_sync_some(f.store, step * 100000), 0);
        if (prng_chance(&p, 20))
            reopen_killed();
        else if (prng_chance(&p, 20))
            reopen_clean();
    }
    for (uint64_t i = 0; i < CHUNKS; i++)
        CU_ASSERT_TRUE(look_up_is_right(i));
}

/* A tree that changes all over costs a page for each chunk, if it is told of each. */
static void index_is_told_with_checkpoints(void)
{
    uint64_t now_ms = 1000000;
    CU_ASSERT_EQUAL(write_one(0, 10), 0);
    CU_ASSERT_EQUAL(store_sync_some(f.store, now_ms), 0);
    uint64_t before = store_counters(f.store).index_commits;
    for (uint64_t i = 0; i < 500; i++) {
        CU_ASSERT_EQUAL(write_one(i, 10), 0);
        if (i % 10 == 9)
            CU_ASSERT_EQUAL(store_sync_some(f.store, now_ms += 1000), 0);
    }
    CU_ASSERT_EQUAL(store_counters(f.store).index_commits, before);
    CU_ASSERT_EQUAL(store_sync_some(f.store, now_ms += 20000), 0);
    CU_ASSERT_EQUAL(store_counters(f.store).index_commits, before + 1);
}

/* Whoever empties a large shard lists it again and again: what the index does not know yet to be
 * gone must not pile up there. */
static void a_shard_is_emptied(void)
{
    atomic_bool stop = false;
    uint32_t removed = 0, count = 1;
    for (uint64_t i = 0; i < 5000; i++)
        CU_ASSERT_EQUAL(write_one(i * SHARDS, 10), 0);
    uint64_t before = store_counters(f.store).index_commits;
    while (count > 0) {
        CU_ASSERT_EQUAL(store_remove_some(f.store, COPIES, shard_of(0), 16, &stop, &count), 0);
        removed += count;
    }
    CU_ASSERT_EQUAL(removed, 5000);
    uint64_t commits = store_counters(f.store).index_commits - before;
    CU_ASSERT_TRUE(commits >= 5 && commits <= 14);
}

static atomic_bool finished;

static void *change_all(void *argument)
{
    (void)argument;
    for (uint64_t round = 2; !atomic_load(&finished); round++)
        for (uint64_t i = 0; i < 200; i++) {
            struct chunk_id id = id_of(i * SHARDS);
            CHECK(store_set_version(f.store, &id, (struct chunk_version){1, round}) == 0);
            if (i % 50 == 0)
                CHECK(store_sync_some(f.store, round * 100000 + i) == 0);
        }
    return NULL;
}

/* D8: one that a listing misses is one that was never there, for whoever copies the shard. */
static void none_is_missed_while_it_changes(void)
{
    pthread_t thread;
    struct store_entry entries[64];
    for (uint64_t i = 0; i < 200; i++)
        CU_ASSERT_EQUAL(write_one(i * SHARDS, 10), 0);
    atomic_store(&finished, false);
    CHECK(pthread_create(&thread, NULL, change_all, NULL) == 0);
    uint32_t wrong = 0;
    for (unsigned round = 0; round < 2000; round++) {
        struct store_cursor cursor = {.started = false};
        uint32_t count = 1, total = 0;
        while (count > 0) {
            /* Not the macro of steps.h: its check would hold up the other thread. */
            CHECK((store_list)(f.store, COPIES, shard_of(0), &cursor, entries, 64, &count) == 0);
            for (uint32_t i = 0; i < count; i++)
                wrong += entries[i].id.inode != (uint64_t)total++ * SHARDS;
        }
        wrong += total != 200;
    }
    atomic_store(&finished, true);
    CHECK(pthread_join(thread, NULL) == 0);
    CU_ASSERT_EQUAL(wrong, 0);
}

/* Each flush and each header would cost a hard disk a seek. */
static void announced_deletes_share_a_flush(void)
{
    enum { COUNT = 10 };
    struct chunk_id ids[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        ids[i] = id_of(i + 1);
        CU_ASSERT_EQUAL(put(i + 1, 0, "a", 1, 1), 0);
    }
    reopen_clean();
    CU_ASSERT_EQUAL(store_announce_deletes(f.store, ids, COUNT - 1), 0);
    for (unsigned i = 0; i < COUNT; i++) {
        CU_ASSERT_EQUAL(store_counters(f.store).intent_syncs, 1);
        CU_ASSERT_EQUAL(store_delete(f.store, &ids[i], false), 0);
    }
    CU_ASSERT_EQUAL(store_counters(f.store).intent_syncs, 2);
    reopen_after_cut();
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

#define TESTS(T)                       \
    T(announced_deletes_share_a_flush) \
    T(listings_follow_every_change)    \
    T(index_is_told_with_checkpoints)  \
    T(a_shard_is_emptied)              \
    T(none_is_missed_while_it_changes)
CU_TestInfo store_change_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
