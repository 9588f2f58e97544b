/* The planner heeds capacities and zones. */
#include "common/ring/ring.h"
#include "tests/unit/metaserver/cluster/balance_fixture.h"

enum { SHARDS = WORLD_SHARDS };

/* ---- capacities ---- */

static uint32_t weight_of(uint32_t target)
{
    return shard_table_target(&world.l.f.table, target)->weight;
}

/* Equal disks weigh exactly the mean, nearly equal ones are left alone; one of twice the size gets
 * twice the load, and the others keep their weights. */
static void weights_follow_capacities(void)
{
    world_start(5, SHARDS, 2);
    for (uint32_t id = 1; id <= 5; id++)
        world_set_space(id, 4000, 30);
    world_settle(NULL);
    world_set_space(2, 3700, 30);
    world_set_space(3, 4300, 30);
    world_settle(NULL);
    CU_ASSERT_EQUAL(world.moves, 0);
    for (uint32_t id = 1; id <= 5; id++)
        CU_ASSERT_EQUAL(weight_of(id), RING_WEIGHT_MEAN);
    world_set_space(4, 8000, 30);
    world_settle(NULL);
    CU_ASSERT_TRUE(weight_of(4) >= 1900 && weight_of(4) <= 2100);
    CU_ASSERT_TRUE(weight_of(1) == RING_WEIGHT_MEAN && weight_of(3) == RING_WEIGHT_MEAN);
    world_expect_little((double)world_bytes() * (1.0 / 3 - 1.0 / 5));
    world_expect_balance();
    world_set_space(4, 4000, 30);
    world_settle(NULL);
    CU_ASSERT_TRUE(weight_of(4) >= 900 && weight_of(4) <= 1100);
    world_expect_balance();
    CU_ASSERT_EQUAL(world.not_full, 0);
    world_finish();
}

/* A table is formed by the capacities; what is unknown counts as the mean. */
static void forms_by_capacities(void)
{
    world_start(4, 64, 0);
    world.l.options.layouts_wanted = (struct layout_set){{1u << 1}};
    world.copies = 1;
    world_set_space(1, 1000, 5);
    world_set_space(2, 1000, 5);
    world_set_space(3, 3000, 5);
    world_pass(3, NULL);
    CU_ASSERT_TRUE(slots_of(&world.l.f.table, 3).slots > 2 * slots_of(&world.l.f.table, 1).slots);
    world_settle(NULL);
    CU_ASSERT_EQUAL(world.moves, 0);
    world_finish();
}

/* Weights have bounds; disks that differ by more are as far apart as these, and that is that. */
static void one_disk_is_very_large(void)
{
    world_start(3, 64, 0);
    world.l.options.layouts_wanted = (struct layout_set){{1u << 2}};
    world.copies = 2;
    world_set_space(1, 16, 5);
    world_set_space(2, 16, 5);
    world_set_space(3, 16000, 5);
    world_pass(10, NULL);
    CU_ASSERT_TRUE_FATAL(world.l.f.table.shards[2] != NULL);
    CU_ASSERT_EQUAL(world.l.plan->weight_count, 0);
    world_settle(NULL);
    world_finish();
}

/* When disks of another generation have taken over, the mean is the mean again. */
static void weights_do_not_drift(void)
{
    world_start(6, 64, 2);
    for (uint32_t id = 1; id <= 6; id++)
        world_set_space(id, id <= 2 ? 1000 : 20000, 10);
    world_settle(NULL);
    uint64_t sum = 0;
    for (uint32_t id = 1; id <= 6; id++)
        sum += weight_of(id);
    CU_ASSERT_TRUE(sum / 6 >= RING_WEIGHT_MEAN / 2 && sum / 6 <= 2 * RING_WEIGHT_MEAN);
    CU_ASSERT_TRUE(weight_of(3) / weight_of(1) >= 18);
    world_expect_balance();
    world_finish();
}

/* A disk that is nearly full receives nothing, however much it lacks of its share. */
static void full_disks_receive_nothing(void)
{
    world_start(4, 64, 2);
    for (uint32_t id = 1; id <= 5; id++)
        world_set_space(id, 4000, id == 5 ? 91 : 50);
    world_pass(30, NULL);
    world_join(5, 1);
    world_pass(60, NULL);
    CU_ASSERT_EQUAL(world.moves, 0);
    world_set_space(5, 4000, 20);
    world_settle(NULL);
    CU_ASSERT_TRUE(slots_of(&world.l.f.table, 5).slots >= 64 * 2 / 5);
    world_finish();
}

/* One that is all but full gives slots away by parts, never more than half of its share; nothing
 * goes to one that is full. */
static void an_overfull_disk_gives_away(void)
{
    world_start(5, SHARDS, 2);
    for (uint32_t id = 1; id <= 5; id++)
        world_set_space(id, 4000, id == 2 ? 97 : id == 3 ? 92 : 60);
    uint32_t before = slots_of(&world.l.f.table, 2).slots;
    uint32_t full = slots_of(&world.l.f.table, 3).slots;
    world_pass(50, NULL);
    CU_ASSERT_TRUE(slots_of(&world.l.f.table, 2).slots < before);
    CU_ASSERT_TRUE(slots_of(&world.l.f.table, 3).slots <= full);
    world_pass(2000, NULL); /* it does not help: there is something else on that disk */
    uint32_t after = slots_of(&world.l.f.table, 2).slots;
    CU_ASSERT_TRUE(after * 2 + 4 >= SHARDS * 2 / 5 && after < before);
    uint32_t moves = world.moves;
    world_pass(100, NULL);
    CU_ASSERT_EQUAL(world.moves, moves);
    world.l.views[1].figures.stray_bytes =
        world.l.views[1].figures.bytes_total / 20; /* what has left goes by and by */
    world_pass(50, NULL);
    CU_ASSERT_EQUAL(world.moves, moves);
    CU_ASSERT_EQUAL(world.not_full, 0);
    world_finish();
}

static bool is_full(uint32_t target)
{
    return shard_table_target(&world.l.f.table, target)->full;
}

/* D21: new files shall begin elsewhere before a disk refuses them, and not by turns. The mark goes
 * only when there is room again, also with a weight that changes at the same time. */
static void full_disks_are_marked(void)
{
    world_start(4, 32, 2);
    for (uint32_t id = 1; id <= 4; id++)
        world_set_space(id, 4000, 60);
    world_set_space(2, 4000, 94);
    world_pass(3, NULL);
    CU_ASSERT_FALSE(is_full(2));
    world_set_space(2, 4000, 97);
    world_pass(3, NULL);
    CU_ASSERT_TRUE(is_full(2) && !is_full(1) && !is_full(3));
    world_set_space(2, 4000, 92);
    world_pass(3, NULL);
    CU_ASSERT_TRUE(is_full(2));
    world_set_space(2, 8000, 92);
    world_pass(30, NULL);
    CU_ASSERT_TRUE(is_full(2) && weight_of(2) > RING_WEIGHT_MEAN);
    world_set_space(2, 8000, 80);
    world_pass(3, NULL);
    CU_ASSERT_FALSE(is_full(2));
    world.l.views[2].figures.inodes_total = 1000; /* its inodes count as its bytes do */
    world.l.views[2].figures.inodes_free = 40;
    world_pass(3, NULL);
    CU_ASSERT_TRUE(is_full(3));
    world.l.views[2].figures.inodes_free = 200;
    world_pass(3, NULL);
    CU_ASSERT_FALSE(is_full(3));
    world_finish();
}

/* All disks are full: nothing moves, nothing hangs. */
static void all_disks_are_full(void)
{
    world_start(4, 32, 2);
    for (uint32_t id = 1; id <= 4; id++)
        world_set_space(id, 4000, 98);
    world_pass(200, NULL);
    CU_ASSERT_EQUAL(world.moves, 0);
    world_finish();
}

/* ---- room ---- */

enum { GIB = 1 << 30, ROOM_TARGETS = 5 };

/* Disks of 100 GiB, slots of 1 GiB: what is told grows with what has arrived. */
static void tell_sizes(const uint32_t *slots_before, unsigned used_gib)
{
    for (uint32_t id = 1; id <= ROOM_TARGETS; id++) {
        struct target_view *v = &world.l.views[id - 1];
        struct slot_counts now = slots_of(&world.l.f.table, id);
        v->figures.bytes_total = 100ull * GIB;
        v->figures.chunk_bytes = (uint64_t)now.slots * GIB;
        v->figures.bytes_used = (used_gib + now.in_sync - slots_before[id]) * (uint64_t)GIB;
        v->figures.bytes_reserve = 5ull * GIB;
        CU_ASSERT_TRUE(id == 1 || v->figures.bytes_used <= 95ull * GIB);
    }
}

/* Each of the others has room for three slots of those that the first one had. */
static void fill_up(const uint32_t *silent)
{
    uint32_t before[ROOM_TARGETS + 1];
    for (uint32_t id = 1; id <= ROOM_TARGETS; id++)
        before[id] = slots_of(&world.l.f.table, id).slots;
    uint32_t left = before[1] - 3 * (ROOM_TARGETS - 1);
    for (unsigned i = 0; i < 100; i++) {
        tell_sizes(before, 92);
        world_pass(1, silent);
    }
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, left);
    CU_ASSERT_EQUAL(leader_blocked(&world.l, 1, JOB_NO_ROOM, NULL), left);
    for (unsigned i = 0; i < 100; i++) { /* files were deleted */
        tell_sizes(before, 40);
        world_pass(1, silent);
    }
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, 0);
    CU_ASSERT_EQUAL(world.l.plan->blocked_count, 0);
}

/* D21: neither what is lost nor what is drained fills a disk above 95 %, several at a time either.
 * When nobody has room it waits, and says so. */
static void repairs_leave_the_reserve(void)
{
    world_start(ROOM_TARGETS, 64, 2);
    world.l.options.down_out_ms = 1000;
    fill_up(SILENT(1));
    world_finish();
}

static void drains_leave_the_reserve(void)
{
    world_start(ROOM_TARGETS, 64, 2);
    world_set_admin(1, TARGET_DRAINING);
    fill_up(NULL);
    world_finish();
}

/* A lost copy avoids full disks as long as one has room, though it may stand nearer to the others
 * there. */
static void repairs_avoid_full_disks(void)
{
    world_start(ROOM_TARGETS, 64, 2);
    world.l.options.down_out_ms = 1000;
    for (uint32_t id = 1; id <= ROOM_TARGETS; id++)
        world_set_space(id, 4000, id == 5 ? 50 : 100);
    uint32_t before = slots_of(&world.l.f.table, 5).slots;
    uint32_t lost = slots_of(&world.l.f.table, 1).slots;
    world_pass(100, SILENT(1));
    uint32_t waiting =
        leader_blocked(&world.l, 1, JOB_NO_ROOM, NULL); /* those that 5 has already */
    CU_ASSERT_TRUE(waiting < lost);
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, waiting);
    CU_ASSERT_TRUE(slots_of(&world.l.f.table, 5).slots >= before + lost - waiting);
    world_finish();
}

/* What clients write does not fit on the disk of a follower any more: its copy drops out. */
static unsigned drop_out(uint32_t target)
{
    unsigned count = 0;
    for (uint32_t shard = 0; shard < world.l.f.table.shard_count; shard++) {
        struct chain_view chain = shard_table_chain(&world.l.f.table, world.copies, shard);
        if (chain.insync_count > 1 && chain.member[chain.insync_count - 1] == target)
            count += fixture_out_of_sync(&world.l.f, world.copies, shard, target, chain.member[0]);
    }
    return count;
}

/* D21: a full disk cannot be filled again. Its copies are made elsewhere, and neither repairs nor
 * drains nor a new server wait for it. */
static void a_full_disk_holds_nobody_up(void)
{
    world_start(5, 64, 2);
    world.l.options.down_out_ms = 1000;
    for (uint32_t id = 1; id <= 6; id++)
        world_set_space(id, 4000, id == 3 ? 100 : 40);
    world.full = 3;
    CU_ASSERT_TRUE(drop_out(3) > 8);
    world_pass(100, NULL);
    CU_ASSERT_EQUAL(
        cluster_summarize(world.l.census, &world.l.f.table, (struct layout_set){0}).full, 64);
    world_set_admin(1, TARGET_DRAINING);
    world_pass(200, NULL);
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, 0);
    world_join(6, 1);
    world_pass(400, NULL);
    CU_ASSERT_TRUE(slots_of(&world.l.f.table, 6).slots >= 20);
    world_finish();
}

/* A server that returns needs no room for what it still has: it is given time to say so. */
static void a_full_disk_may_return(void)
{
    world_start(5, 64, 2);
    for (uint32_t id = 1; id <= 5; id++)
        world_set_space(id, 4000, id == 3 ? 100 : 40);
    uint32_t before = slots_of(&world.l.f.table, 3).slots;
    CU_ASSERT_TRUE(drop_out(3) > 8);
    world.full = 3;
    world_pass(20, NULL);
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 3).slots, before);
    world.full = 0;
    world_pass(20, NULL);
    CU_ASSERT_EQUAL(
        cluster_summarize(world.l.census, &world.l.f.table, (struct layout_set){0}).full, 64);
    world_finish();
}

/* The same while the disk is being filled: the moves are given up, and go elsewhere. */
static void a_disk_fills_up_meanwhile(void)
{
    world_start(5, 64, 2);
    for (uint32_t id = 1; id <= 5; id++)
        world_set_space(id, 4000, 40);
    world_pass(20, NULL);
    world.ends_per_mille = 0;
    world_set_admin(1, TARGET_DRAINING);
    world_pass(20, NULL);
    world_set_space(3, 4000, 100);
    world.full = 3;
    world.ends_per_mille = 1000;
    world_pass(200, NULL);
    CU_ASSERT_EQUAL(slots_of(&world.l.f.table, 1).slots, 0);
    CU_ASSERT_EQUAL(
        cluster_summarize(world.l.census, &world.l.f.table, (struct layout_set){0}).full, 64);
    world_finish();
}

static unsigned moves_to(uint32_t target)
{
    unsigned count = 0;
    for (uint32_t shard = 0; shard < world.l.f.table.shard_count; shard++)
        count += world.l.f.table.shards[world.copies][shard].move.incoming == target;
    return count;
}

/* D21: a disk is full before its first move has ended. It has no slot, and all others are well. */
static void a_new_disk_fills_up(void)
{
    world_start(5, 64, 2);
    world_pass(30, NULL);
    world_join(6, 1);
    for (uint32_t id = 1; id <= 6; id++)
        world_set_space(id, 4000, 40);
    world.full = 6;
    world_pass(200, NULL);
    CU_ASSERT_TRUE(moves_to(6) > 0);
    world_set_space(6, 4000, 100);
    world_pass(200, NULL);
    CU_ASSERT_EQUAL(moves_to(6), 0);
    world_finish();
}

/* ---- zones ---- */

static unsigned shards_in_one_zone(unsigned zones)
{
    unsigned count = 0;
    for (uint32_t shard = 0; shard < world.l.f.table.shard_count; shard++) {
        const struct slot *slots = world.l.f.table.shards[world.copies][shard].slot;
        bool same = false;
        for (unsigned i = 1; i < world.copies; i++)
            for (unsigned j = 0; j < i; j++)
                same = same || slots[i].target % zones == slots[j].target % zones;
        count += same;
    }
    return count;
}

/* Targets are told their zones later, by a restart with another name: the copies are parted. A
 * drain and a loss keep them apart. */
static void zones_are_kept_apart(void)
{
    world_start(9, 64, 3);
    world.l.options.down_out_ms = 20000;
    CU_ASSERT_TRUE(shards_in_one_zone(3) > 0);
    world_name_zones(9, 3);
    world_settle(NULL);
    CU_ASSERT_EQUAL(shards_in_one_zone(3), 0);
    world_set_admin(4, TARGET_DRAINING);
    world_settle(NULL);
    CU_ASSERT_EQUAL(shards_in_one_zone(3), 0);
    world_settle(SILENT(5));
    CU_ASSERT_EQUAL(shards_in_one_zone(3), 0);
    world_set_admin(4, TARGET_ACTIVE);
    world_settle(SILENT(5));
    CU_ASSERT_EQUAL(shards_in_one_zone(3), 0);
    world_finish();
}

#define TESTS(T)                   \
    T(weights_follow_capacities)   \
    T(forms_by_capacities)         \
    T(one_disk_is_very_large)      \
    T(weights_do_not_drift)        \
    T(full_disks_receive_nothing)  \
    T(an_overfull_disk_gives_away) \
    T(full_disks_are_marked)       \
    T(all_disks_are_full)          \
    T(repairs_leave_the_reserve)   \
    T(drains_leave_the_reserve)    \
    T(repairs_avoid_full_disks)    \
    T(a_full_disk_holds_nobody_up) \
    T(a_full_disk_may_return)      \
    T(a_disk_fills_up_meanwhile)   \
    T(a_new_disk_fills_up)         \
    T(zones_are_kept_apart)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_capacity = {"cluster/capacity", NULL, NULL, NULL, NULL, tests};
