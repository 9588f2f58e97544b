/* The chunk map: it equals a plain array under random changes, refuses bad replies, keeps this
 * client's work over a reload, and outlives a close only while it is true. */
#include <stdio.h>
#include <stdlib.h>

#include "client/pure/chunk_map.h"
#include "common/base/err.h"
#include "common/base/prng.h"
#include "tests/unit/client/test_client.h"

enum { INODE = 7, CHUNKS = 24, STEPS = 5000 };

static const struct wire_attr attr = {.data_version = 5, .chunk_generation = 1, .layout = 2};

static int add(struct chunk_map *map, uint32_t index, uint32_t length)
{
    struct rec_chunk_slot slot = {.index = index, .generation = 1, .length = length};
    struct msg_meta_chunks_r reply = {.chunks = {.count = 1, .items = &slot}};
    struct bytes body = {0};
    encode_meta_chunks_r(&body, &reply);
    CU_ASSERT_EQUAL(decode_meta_chunks_r(bytes_slice(&body), &reply), 0);
    int status = chunk_map_add(map, &reply.chunks);
    bytes_release(&body);
    chunk_map_assert(map);
    return status;
}

/* The leader has so many chunks of 100 bytes, and sends the last one first. */
static void load(struct chunk_map *map, uint32_t count, bool is_dirty)
{
    struct chunk_map whole = {0};
    for (uint32_t i = count; i > 0; i--)
        CU_ASSERT_EQUAL(add(&whole, i - 1, 100), 0);
    chunk_map_replace(map, &whole, &attr, is_dirty);
    chunk_map_assert(map);
}

/* In the model, generation 0 is a hole. */
static void change(struct chunk_map *map, struct chunk_slot *model, struct prng *p)
{
    uint32_t index = (uint32_t)prng_below(p, CHUNKS), length = (uint32_t)prng_below(p, 4);
    uint32_t generation = 1 + (uint32_t)prng_below(p, 2);
    uint64_t lot = prng_below(p, 30);
    struct chunk_slot *m = &model[index];
    if (lot < 8) {
        chunk_map_make(map, index, generation);
        *m = (struct chunk_slot){.generation = generation, .is_made = true};
    } else if (lot < 12) {
        chunk_map_unmake(map, index);
        *m = m->is_made ? (struct chunk_slot){0} : *m;
    } else if (lot < 18) {
        chunk_map_commit(map, index, generation);
        m->is_made = m->is_made && m->generation != generation;
    } else if (lot < 29) {
        chunk_map_extend(map, index, generation, length);
        m->length = m->generation == generation && length > m->length ? length : m->length;
    } else {
        chunk_map_cut(map, (uint64_t)index * CHUNK_SIZE + length);
        m->length = length < m->length ? length : m->length;
        for (uint32_t i = index + (length != 0); i < CHUNKS; i++)
            model[i] = (struct chunk_slot){0};
    }
}

static bool matches(const struct chunk_map *map, const struct chunk_slot *model)
{
    for (uint32_t i = 0; i < CHUNKS; i++) {
        struct chunk_place p = chunk_map_locate(map, INODE, (uint64_t)i * CHUNK_SIZE + 9);
        if (p.exists != (model[i].generation != 0) || p.id.generation != model[i].generation ||
            p.id.inode != INODE || p.id.index != i || p.layout != attr.layout || p.offset != 9 ||
            p.length != CHUNK_SIZE - 9 ||
            chunk_map_length(map, i, p.id.generation) != model[i].length)
            return false;
    }
    return true;
}

static void slots_match_the_model(void)
{
    struct chunk_slot model[CHUNKS] = {0};
    struct chunk_map map = {0};
    struct prng p;
    prng_init(&p, random_u64());
    load(&map, 0, false);
    for (unsigned step = 0; step < STEPS && matches(&map, model); step++) {
        change(&map, model, &p);
        chunk_map_assert(&map);
    }
    CU_ASSERT(matches(&map, model));
    chunk_map_release(&map);
}

static void bad_slots_are_errors(void)
{
    struct chunk_map map = {0};
    CU_ASSERT_EQUAL(add(&map, FILE_CHUNKS_MAX, 0), -ERR_FILE_TOO_BIG);
    CU_ASSERT_EQUAL(add(&map, 0, CHUNK_SIZE + 1), -ERR_PROTOCOL);
    CU_ASSERT_EQUAL(add(&map, FILE_CHUNKS_MAX - 1, CHUNK_SIZE), 0);
    chunk_map_release(&map);
}

static void a_reload_keeps_own_work(void)
{
    struct chunk_map map = {0};
    load(&map, 2, false);
    map.may_be_unsynced = true;
    chunk_map_make(&map, 5, 1);
    chunk_map_extend(&map, 5, 1, 50);
    chunk_map_extend(&map, 0, 1, 200);
    load(&map, 1, true);
    CU_ASSERT(map.count == 2 && map.may_be_unsynced);
    CU_ASSERT(chunk_map_length(&map, 0, 1) == 200 && chunk_map_length(&map, 5, 1) == 50);
    load(&map, 1, false);
    CU_ASSERT(chunk_map_length(&map, 0, 1) == 100 && chunk_map_length(&map, 5, 1) == 50);
    chunk_map_release(&map);
}

static bool outlives_close(struct chunk_map *map, const struct wire_attr *at_open)
{
    chunk_map_park(map, &attr);
    chunk_map_assert(map);
    return chunk_map_resume(map, at_open);
}

static void a_parked_map_needs_the_same_file(void)
{
    struct chunk_map map = {0};
    struct wire_attr changed[] = {attr, attr, attr};
    changed[0].data_version++;
    changed[1].chunk_generation++;
    changed[2].layout++;
    for (unsigned i = 0; i < 3; i++) {
        load(&map, 1, false);
        CU_ASSERT_FALSE(outlives_close(&map, &changed[i]));
    }
    CU_ASSERT_FALSE(outlives_close(&map, &attr)); /* it was never resumed */
    load(&map, CHUNK_MAP_PARKED_MAX + 1, false);
    CU_ASSERT_FALSE(outlives_close(&map, &attr));
    load(&map, CHUNK_MAP_PARKED_MAX + 1, false);
    chunk_map_cut(&map, (uint64_t)CHUNK_MAP_PARKED_MAX * CHUNK_SIZE);
    CU_ASSERT_TRUE(outlives_close(&map, &attr));
    chunk_map_make(&map, 0, 2);
    CU_ASSERT_FALSE(outlives_close(&map, &attr));
}

#define TESTS(T)               \
    T(slots_match_the_model)   \
    T(bad_slots_are_errors)    \
    T(a_reload_keeps_own_work) \
    T(a_parked_map_needs_the_same_file)

CU_TestInfo tests_chunk_map[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
