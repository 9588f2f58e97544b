/* The space of files: how many of their blocks have data, and where they begin while a disk is
 * full. */
#include "common/ring/ring.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/cluster.h"

#define ROOT caller_of(&m, 0, 0)

static uint64_t blocks_of_file(uint64_t inode)
{
    struct wire_attr a;
    CU_ASSERT_EQUAL_FATAL(fs_get_attr(m.view, inode, &a), 0);
    return a.blocks;
}

/* `is_new`: the slot is named as one that was made, else as one that was written to. */
static int tell(uint64_t inode, uint64_t size, bool is_new, struct rec_chunk_slot slot)
{
    struct wire_list list = {.count = 1, .items = &slot}, none = {0};
    return APPLY(&m, meta_commit, ROOT, inode, size, 5, .added = is_new ? list : none,
                 .touched = is_new ? none : list);
}

static int cut(uint64_t inode, uint64_t size)
{
    return APPLY(&m, meta_setattr, ROOT, inode, .valid = SETATTR_SIZE, .size = size);
}

/* Absolute numbers: told twice they count once, and the last word is right. */
static void writers_tell(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t f = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    uint32_t generation = 1;
    CU_ASSERT_EQUAL(cut(f, 10ull * CHUNK_SIZE), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 0);
    struct rec_chunk_slot first = {.index = 0, .generation = generation, .blocks = 3};
    struct rec_chunk_slot third = {
        .index = 2, .generation = generation, .blocks = CHUNK_BLOCK_COUNT};
    CU_ASSERT_EQUAL(tell(f, 0, true, first), 0);
    CU_ASSERT_EQUAL(tell(f, 0, true, third), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 3 + CHUNK_BLOCK_COUNT);
    CU_ASSERT_EQUAL(tell(f, 0, false, first), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 3 + CHUNK_BLOCK_COUNT);
    first.blocks = 1;
    third.blocks = 7;
    CU_ASSERT_EQUAL(tell(f, 0, false, first), 0);
    CU_ASSERT_EQUAL(tell(f, 0, false, third), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 8);
    third.generation++; /* of a chunk that is none of the file's */
    CU_ASSERT_EQUAL(tell(f, 0, false, third), 0);
    struct rec_chunk_slot unknown = {.index = 5, .generation = generation, .blocks = 100};
    CU_ASSERT_EQUAL(tell(f, 0, false, unknown), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 8);
    machine_check(&m);
    machine_stop(&m);
}

static uint32_t length_of(uint64_t inode, uint32_t index)
{
    struct inode i;
    struct rec_chunk_slot slot = {0};
    CU_ASSERT_EQUAL_FATAL(inode_get(m.view, inode, &i), 0);
    CU_ASSERT_EQUAL(chunk_get(m.view, &i, index, &slot), 0);
    return slot.length;
}

/* D8: commits raise the length of a chunk, within the size. Only a truncate lowers it. */
static void lengths_are_kept(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    for (uint32_t index = 0; index < 2; index++) {
        uint64_t f = machine_make(&m, ROOT, ROOT_INODE, index ? "g" : "f", S_IFREG | 0644);
        uint64_t start = (uint64_t)index * CHUNK_SIZE;
        struct rec_chunk_slot slot = {.index = index, .generation = 1, .blocks = 2, .length = 6000};
        CU_ASSERT_EQUAL(tell(f, start + 5000, true, slot), 0);
        CU_ASSERT_EQUAL(length_of(f, index), 5000);
        CU_ASSERT_EQUAL(tell(f, start + 7000, false, slot), 0);
        slot.length = 10;
        CU_ASSERT_EQUAL(tell(f, 0, false, slot), 0);
        CU_ASSERT_EQUAL(length_of(f, index), 6000);
        CU_ASSERT_EQUAL(cut(f, start + 5500), 0);
        CU_ASSERT_EQUAL(cut(f, start + 8000), 0);
        CU_ASSERT_EQUAL(length_of(f, index), 5500);
    }
    machine_check(&m);
    machine_stop(&m);
}

/* Chunks that are dropped count no more, and of the last one no more than lies before the end. What
 * is reserved behind the end later counts. */
static void cuts_count(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    uint64_t f = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    struct rec_chunk_slot slot = {.generation = 1, .blocks = CHUNK_BLOCK_COUNT};
    for (slot.index = 0; slot.index < 3; slot.index++)
        CU_ASSERT_EQUAL(tell(f, (slot.index + 1ull) * CHUNK_SIZE, true, slot), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 3 * CHUNK_BLOCK_COUNT);
    CU_ASSERT_EQUAL(cut(f, CHUNK_SIZE + 5000), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), CHUNK_BLOCK_COUNT + 2);
    machine_check(&m);
    CU_ASSERT_EQUAL(cut(f, 5 * (uint64_t)CHUNK_SIZE), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), CHUNK_BLOCK_COUNT + 2);
    CU_ASSERT_EQUAL(cut(f, 9000), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 3);
    slot.index = 0;
    CU_ASSERT_EQUAL(tell(f, 0, false, slot), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), CHUNK_BLOCK_COUNT);
    machine_check(&m);
    CU_ASSERT_EQUAL(cut(f, 0), 0);
    CU_ASSERT_EQUAL(blocks_of_file(f), 0);
    machine_check(&m);
    machine_stop(&m);
}

static int mark(uint32_t target, bool is_full)
{
    struct rec_target_weight w = {.target = target, .weight = 1000, .full = is_full};
    return APPLY(&m, target_weights, {.count = 1, .items = &w});
}

static uint32_t home_of(uint64_t inode, uint32_t index)
{
    return shard_table_shard(fs_shard_table(m.fs), 1, ring_shard_of_chunk(inode, index, SHARDS))
        ->slot[0]
        .target;
}

static uint64_t make(unsigned number)
{
    char name[16];
    snprintf(name, sizeof name, "f%u", number);
    return machine_make(&m, ROOT, ROOT_INODE, name, S_IFREG | 0644);
}

/* D21: one full disk refuses no new file while others have room; when all are full, or none, no
 * number is passed over. */
static void files_begin_where_there_is_room(void)
{
    machine_start(&m, kv_mem_create());
    form(1);
    uint32_t full = home_of(make(0) + 1, 0);
    unsigned there = 0;
    for (unsigned i = 1; i <= 50; i++)
        there += home_of(make(i), 0) == full;
    CU_ASSERT_TRUE(there > 0);
    CU_ASSERT_EQUAL(mark(full, true), 0);
    for (unsigned i = 51; i <= 150; i++) {
        uint64_t f = make(i);
        for (uint32_t index = 0; index < 4; index++) /* a larger file as well */
            CU_ASSERT_NOT_EQUAL(home_of(f, index), full);
    }
    for (uint32_t id = 1; id <= TARGETS; id++)
        CU_ASSERT_EQUAL(mark(id, true), 0);
    uint64_t before = make(151);
    CU_ASSERT_EQUAL(make(152), before + 1);
    for (uint32_t id = 1; id <= TARGETS; id++)
        CU_ASSERT_EQUAL(mark(id, false), 0);
    for (unsigned i = 153; i <= 200; i++)
        CU_ASSERT_EQUAL(make(i), before + i - 151);
    machine_check(&m);
    machine_stop(&m);
}

CU_TestInfo block_tests[] = {{"writers_tell", writers_tell},
                             {"lengths_are_kept", lengths_are_kept},
                             {"cuts_count", cuts_count},
                             {"files_begin_where_there_is_room", files_begin_where_there_is_room},
                             CU_TEST_INFO_NULL};
