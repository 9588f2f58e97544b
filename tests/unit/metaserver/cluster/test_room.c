/* How much more fits (metaserver/cluster/room.h). FILL=1 of sim-cluster compares it with the truth.
 */
#include "metaserver/cluster/room.h"
#include "tests/unit/metaserver/cluster/balance_fixture.h"

#define GIB ((uint64_t)1 << 30)

/* Empty disks, and a table of two copies. The list of hosts ends with NULL. */
static void start(const char *const *hosts, const uint64_t *gibibytes)
{
    world_start(0, WORLD_SHARDS, 0);
    world.copies = 2;
    world.l.options.layouts_wanted = (struct layout_set){{1u << 2}};
    for (uint32_t id = 1; hosts[id - 1]; id++) {
        world_stand_in(id, hosts[id - 1]);
        world_set_space(id, gibibytes[id - 1], 0);
        world.l.views[id - 1].up_since_ms = world.l.now_ms;
        leader_heard(&world.l, id);
    }
    world_settle(NULL);
    for (uint32_t id = 1; hosts[id - 1]; id++)
        world.l.views[id - 1].figures.chunk_bytes = 0;
}

static struct room room(uint64_t trash_bytes)
{
    struct cluster_view view = {.table = &world.l.f.table,
                                .census = world.l.census,
                                .targets = world.l.views,
                                .target_count = LEADER_TARGETS_MAX};
    return room_of(&view, 2, (struct room_trash){.bytes = trash_bytes});
}

/* At most that, and no more than a tenth less. */
static bool is_about(uint64_t bytes, uint64_t gibibytes)
{
    return bytes <= gibibytes * GIB && bytes >= gibibytes * GIB / 100 * 89;
}

static void a_large_server_has_unusable_space(void)
{
    start((const char *[]){"a", "a", "b", "c", NULL}, (uint64_t[]){450, 450, 200, 100});
    struct room r = room(0);
    CU_ASSERT(is_about(r.bytes[1], 1200) && is_about(r.bytes[2], 300) && is_about(r.bytes[3], 100));
    CU_ASSERT(r.unusable_bytes == 600 * GIB && r.largest == 1 && r.smallest == 4);
    world_finish();
}

/* Each server has one RAID of 300 TiB. */
static void a_large_disk_counts_in_full(void)
{
    start((const char *[]){"a", "b", "c", NULL}, (uint64_t[]){307200, 307200, 307200});
    CU_ASSERT(is_about(room(0).bytes[2], 460800));
    world_finish();
}

static void a_small_zone_bounds_the_room(void)
{
    start((const char *[]){"x/r/a", "x/r/b", "x/r/c", "y/r/d", NULL},
          (uint64_t[]){100, 100, 100, 150});
    struct room r = room(0);
    CU_ASSERT(is_about(r.bytes[2], 150) && r.unusable_bytes == 150 * GIB && r.smallest == 4);
    world_finish();
}

static void the_trash_is_free_and_a_drained_disk_is_not(void)
{
    start((const char *[]){"a", "b", "c", NULL}, (uint64_t[]){100, 100, 100});
    for (uint32_t id = 1; id <= 3; id++) {
        world_set_space(id, 100, 20);
        world.l.views[id - 1].figures.chunk_bytes = 20 * GIB;
    }
    CU_ASSERT(is_about(room(0).bytes[2], 121) && room(0).unusable_bytes == 0);
    CU_ASSERT(is_about(room(60 * GIB).bytes[2], 151) && room(60 * GIB).used_bytes == 0);
    world_set_admin(3, TARGET_DRAINING);
    CU_ASSERT(is_about(room(0).bytes[2], 71));
    world_finish();
}

static void a_server_that_is_away_frees_nothing(void)
{
    start((const char *[]){"a", "b", NULL}, (uint64_t[]){100, 100});
    world_pass(60, SILENT(2));
    CU_ASSERT_EQUAL(shard_table_target(&world.l.f.table, 2)->state, TARGET_DOWN);
    world.l.views[0].figures.chunk_bytes = 20 * GIB;
    CU_ASSERT_EQUAL(room(0).used_bytes, 20 * GIB);
    CU_ASSERT_EQUAL(room(10 * GIB).used_bytes, 15 * GIB);
    world_finish();
}

#define TESTS(T)                           \
    T(a_server_that_is_away_frees_nothing) \
    T(a_large_server_has_unusable_space)   \
    T(a_large_disk_counts_in_full)         \
    T(a_small_zone_bounds_the_room)        \
    T(the_trash_is_free_and_a_drained_disk_is_not)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_room = {"cluster/room", NULL, NULL, NULL, NULL, tests};
