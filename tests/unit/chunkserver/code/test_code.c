/* The erasure code, and the groups of a part. */
#include <string.h>
#include <zlib.h>

#include "chunkserver/code/code.h"
#include "chunkserver/code/group.h"
#include "tests/lib/tap.h"

enum { ROWS = 3, SIZE = ROWS * BLOCK_SIZE, GROUP_SIZE = GROUP_BLOCKS * BLOCK_SIZE };

static uint8_t parts[SLOTS_MAX][SIZE], found[SLOTS_MAX][SIZE];

static void fill(uint8_t *into, size_t size, uint32_t seed, unsigned values)
{
    for (size_t i = 0; i < size; i++)
        into[i] = (uint8_t)(((seed = seed * 1664525 + 1013904223) >> 24) % values);
}

/* Blocks that are not in `good` are spoilt. True if the wanted part comes out whole and right. */
static bool solves(uint8_t layout, unsigned wanted, const uint16_t good[ROWS])
{
    struct window w = {.layout = layout, .wanted = wanted, .count = ROWS};
    for (unsigned part = 0; part < SLOTS_MAX; part++) {
        w.data[part] = memcpy(found[part], parts[part], SIZE);
        for (size_t row = 0; row < ROWS; row++)
            found[part][row * BLOCK_SIZE] ^= (uint8_t)(1 - (good[row] >> part & 1));
    }
    memcpy(w.good, good, ROWS * sizeof *good);
    bool is_possible = window_lacks(&w) == 0;
    CU_ASSERT_EQUAL(window_solve(&w), 0);
    CU_ASSERT_EQUAL(window_has(&w, 0) && window_has(&w, 1) && window_has(&w, 2), is_possible);
    return is_possible && memcmp(found[wanted], parts[wanted], SIZE) == 0;
}

static uint8_t encode(unsigned k, unsigned m)
{
    uint8_t layout = layout_of_code(CLASS_DEFAULT, k, m);
    uint16_t data = (uint16_t)((1u << k) - 1);
    for (unsigned part = 0; part < k; part++)
        fill(parts[part], SIZE, part, 256);
    for (unsigned part = k; part < k + m; part++) {
        (void)solves(layout, part, (uint16_t[]){data, data, data});
        memcpy(parts[part], found[part], SIZE);
    }
    return layout;
}

static void any_k_parts_give_all(void)
{
    unsigned failures = 0;
    for (unsigned k = DATA_PARTS_MIN; k <= DATA_PARTS_MAX; k++)
        for (unsigned m = 1; m <= PARITY_MAX; m++) {
            uint8_t layout = encode(k, m);
            for (uint16_t good = 0; good < 1u << (k + m); good++)
                for (unsigned part = 0; __builtin_popcount(good) == (int)k && part < k + m; part++)
                    failures += !solves(layout, part, (uint16_t[]){good, good, good});
        }
    CU_ASSERT_EQUAL(failures, 0);
}

/* The matrix is a format on disk. */
static void parity_stays_the_same(void)
{
    (void)encode(DATA_PARTS_MAX, PARITY_MAX);
    CU_ASSERT_EQUAL(crc32(0, parts[DATA_PARTS_MAX], PARITY_MAX * SIZE), 0x6bc9cbe0);
}

static void each_row_has_its_own_sources(void)
{
    uint8_t layout = encode(4, 2);
    for (unsigned part = 0; part < 6; part++)
        CU_ASSERT_TRUE(solves(layout, part, (uint16_t[]){0x3c, 0x33, 0x0f}));
    CU_ASSERT_FALSE(solves(layout, 0, (uint16_t[]){0x3c, 0x38, 0x0f}));
    CU_ASSERT_EQUAL(memcmp(found[0], parts[0], BLOCK_SIZE), 0);
}

/* ---- groups ---- */

static uint8_t plain[GROUP_SIZE], stored[GROUP_SIZE];
static uint32_t crcs[GROUP_BLOCKS];
static bool good[GROUP_BLOCKS];
static const struct part_blocks group = {
    {1, 1 << PART_SHIFT, 1}, 1, GROUP_BLOCKS, stored, crcs, good};

static enum group_form pack(bool compresses)
{
    memcpy(stored, plain, sizeof stored);
    memset(good, true, sizeof good);
    group_pack(&group, compresses);
    return group_form_of(crcs, GROUP_BLOCKS);
}

static void text_is_packed(void)
{
    fill(plain, sizeof plain, 1, 8);
    CU_ASSERT_EQUAL(pack(false), GROUP_PLAIN);
    CU_ASSERT_EQUAL(pack(true), GROUP_PACKED);
    CU_ASSERT_EQUAL(crcs[GROUP_BLOCKS / 2], 0);
    group_unpack(&group);
    CU_ASSERT_TRUE(blocks_verify(&group) == 0 && memcmp(stored, plain, sizeof plain) == 0);
    (void)pack(true);
    stored[5000] ^= 1;
    group_unpack(&group);
    CU_ASSERT_EQUAL(blocks_verify(&group), GROUP_BLOCKS);
}

static void zeros_at_the_end_do_not_look_packed(void)
{
    fill(plain, sizeof plain, 1, 256);
    CU_ASSERT_EQUAL(pack(true), GROUP_PLAIN);
    memset(plain + GROUP_SIZE / 2, 0, GROUP_SIZE / 2);
    CU_ASSERT_EQUAL(pack(false), GROUP_PLAIN);
    CU_ASSERT_TRUE(crcs[GROUP_BLOCKS / 2] == 0 && blocks_verify(&group) == 0);
}

static void a_lost_block_stays_bad(void)
{
    memset(stored, 0, sizeof stored);
    memset(good, true, sizeof good);
    good[7] = false;
    group_pack(&group, true);
    CU_ASSERT_EQUAL(group_form_of(crcs, GROUP_BLOCKS), GROUP_PLAIN);
    CU_ASSERT_TRUE(blocks_verify(&group) == 1 && !good[7]);
}

#define TESTS(T)                           \
    T(any_k_parts_give_all)                \
    T(parity_stays_the_same)               \
    T(each_row_has_its_own_sources)        \
    T(text_is_packed)                      \
    T(zeros_at_the_end_do_not_look_packed) \
    T(a_lost_block_stays_bad)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"chunkserver/code", NULL, NULL, NULL, NULL, tests},
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
