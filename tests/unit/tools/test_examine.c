/* D8: which bytes of a file are lost, and which files may be cut, from made-up reports of copies.
 */
#include "tests/unit/tools/test_tools.h"
#include "admin/check/examine.h"

#include "common/base/banned.h"

enum { TAIL = 10000 };

static struct chunk_report chunk_of(uint32_t index, uint32_t part)
{
    struct chunk_report c = {.id = {1, index, 1},
                             .offset = (uint64_t)index * CHUNK_SIZE,
                             .length = part,
                             .part = part,
                             .copy_count = 2};
    c.copy[0] = c.copy[1] = (struct copy_report){.presence = COPY_PRESENT, .length = part};
    return c;
}

static struct chunk_report cut_to(struct chunk_report c, uint32_t length)
{
    for (unsigned i = 0; i < 2; i++) {
        c.copy[i].length = length;
        c.copy[i].presence = length > 0 ? COPY_PRESENT : COPY_ABSENT;
    }
    return c;
}

static struct file_report sum(uint64_t size, const struct chunk_report *chunks, unsigned count,
                              bool is_settled)
{
    struct file_report f = {.size = size, .first_lost = size, .good_size = size};
    for (unsigned i = 0; i < count; i++)
        file_report_add(&f, &chunks[i], is_settled);
    return f;
}

static void a_byte_is_lost_if_no_copy_has_it(void)
{
    struct chunk_report c = chunk_of(0, TAIL);
    block_map_set(&c.copy[0].bad, 0, 1, true);
    block_map_set(&c.copy[1].bad, 1, 2, true);
    CU_ASSERT_EQUAL(sum(TAIL, &c, 1, true).lost_bytes, 0);
    c.copy[0].length = 5000;
    struct file_report f = sum(TAIL, &c, 1, true);
    CU_ASSERT_TRUE(f.first_lost == 5000 && f.lost_bytes == 2 * BLOCK_SIZE - 5000);
    c = cut_to(chunk_of(0, TAIL), 100);
    c.length = 100; /* a hole follows */
    CU_ASSERT_EQUAL(sum(TAIL, &c, 1, true).lost_bytes, 0);
    c.copy_count = 0;
    f = sum(TAIL, &c, 1, false);
    CU_ASSERT_TRUE(f.is_unchecked && f.lost_bytes == 0);
}

static void only_a_final_lost_end_is_cut(void)
{
    const uint64_t size = CHUNK_SIZE + TAIL;
    struct chunk_report two[] = {cut_to(chunk_of(0, CHUNK_SIZE), 7), cut_to(chunk_of(1, TAIL), 0)};
    struct file_report f = sum(size, two, 2, true);
    CU_ASSERT_TRUE(f.good_size == 7 && !file_cut_obstacle(&f));
    f = sum(size, two, 2, false);
    CU_ASSERT_PTR_NOT_NULL(file_cut_obstacle(&f));
    f = sum(size, two, 1, true); /* a hole follows */
    CU_ASSERT_TRUE(f.good_size == size && file_cut_obstacle(&f));
    two[1] = cut_to(two[1], 1);
    f = sum(size, two, 2, true);
    CU_ASSERT_TRUE(f.good_size == CHUNK_SIZE + 1 && file_cut_obstacle(&f));
    two[1] = chunk_of(1, TAIL);
    f = sum(size, two, 2, true);
    CU_ASSERT_TRUE(f.good_size == size && file_cut_obstacle(&f));
}

CU_TestInfo tests_examine[] = {
    {"a_byte_is_lost_if_no_copy_has_it", a_byte_is_lost_if_no_copy_has_it},
    {"only_a_final_lost_end_is_cut", only_a_final_lost_end_is_cut},
    CU_TEST_INFO_NULL};
