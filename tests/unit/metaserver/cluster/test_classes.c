/* The planner with two classes of disks: no slot ever crosses between them. */
#include "metaserver/cluster/drain_plan.h"
#include "metaserver/cluster/room.h"
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

enum {
    SHARDS = 16,
    PLAIN = 4,
    COPIES = 2,
    FAST = CLASS_SSD << LAYOUT_CLASS_SHIFT | COPIES,
    GIB = 1 << 30
};

static struct leader l;

static void add_ssd(void)
{
    uint32_t id = l.f.table.target_count + 1;
    l.f.disk_class = CLASS_SSD;
    CU_ASSERT_EQUAL(fixture_register(&l.f, id, 1), 0);
    l.views[id - 1].figures = (struct wire_figures){.bytes_total = GIB};
    leader_heard(&l, id);
}

static void pass(unsigned steps, const uint32_t *silent)
{
    while (steps-- > 0)
        leader_step(&l, silent, FAST, l.f.table.shards[FAST] ? SHARDS : 0);
}

/* Targets 1 to 4 have 100 GiB each, and the SSDs after them 1 GiB. */
static void start(unsigned ssds)
{
    leader_init(&l, PLAIN, SHARDS, COPIES);
    for (unsigned i = 0; i < PLAIN; i++)
        l.views[i].figures = (struct wire_figures){.bytes_total = 100ull * GIB};
    while (ssds-- > 0)
        add_ssd();
    layout_set_add(&l.options.layouts_wanted, FAST);
    pass(60, NULL);
}

/* No shard of the default class has changed. */
static void finish(void)
{
    for (uint32_t i = 0; i < SHARDS; i++)
        CU_ASSERT_EQUAL(l.f.table.shards[COPIES][i].changed_version, PLAIN + 1);
    CU_ASSERT_TRUE(fixture_sound(&l.f));
    leader_release(&l);
}

static struct cluster_view view(void)
{
    return (struct cluster_view){.table = &l.f.table,
                                 .census = l.census,
                                 .targets = l.views,
                                 .target_count = LEADER_TARGETS_MAX,
                                 .now_ms = l.now_ms,
                                 .leader_since_ms = l.since_ms};
}

static void a_table_waits_for_its_class(void)
{
    start(1);
    CU_ASSERT_PTR_NULL(l.f.table.shards[FAST]);
    add_ssd();
    pass(60, NULL);
    CU_ASSERT_EQUAL(slots_of(&l.f.table, PLAIN + 1).slots, SHARDS);
    finish();
}

static void a_new_disk_relieves_its_class(void)
{
    start(3);
    add_ssd();
    pass(200, NULL);
    CU_ASSERT_TRUE(slots_of(&l.f.table, PLAIN + 4).slots >= SHARDS * COPIES / 4 - 1);
    finish();
}

static void a_repair_waits_for_its_class(void)
{
    static const uint32_t dead[] = {PLAIN + 1, 0};
    start(2);
    CU_ASSERT_TRUE(shard_table_failed(&l.f.table, ++l.f.version, dead[0]));
    pass(20, dead);
    CU_ASSERT_EQUAL(leader_blocked(&l, dead[0], JOB_NO_TARGET, NULL), SHARDS);
    struct rec_slot_change c = {.layout = FAST,
                                .epoch = l.f.table.shards[FAST][0].epoch,
                                .old_target = dead[0],
                                .new_target = 1};
    CU_ASSERT_FALSE(shard_table_change(&l.f.table, ++l.f.version, &c));
    add_ssd();
    pass(200, dead);
    CU_ASSERT_EQUAL(slots_of(&l.f.table, PLAIN + 3).slots, SHARDS);
    finish();
}

static void the_last_necessary_disk_stays(void)
{
    static struct drain_plan plan;
    const uint32_t both[] = {1, PLAIN + 1};
    start(2);
    struct cluster_view v = view();
    drain_plan_make(&v, both, 1, COPIES, &plan);
    CU_ASSERT_TRUE(plan.is_good);
    drain_plan_make(&v, both, 2, COPIES, &plan);
    CU_ASSERT_FALSE(plan.is_good);
    for (const struct rec_job_check *c = plan.checks; c < plan.checks + plan.check_count; c++)
        CU_ASSERT_TRUE(c->is_good || c->disk_class == CLASS_SSD);
    finish();
}

static void a_class_on_one_host_is_too_near(void)
{
    start(2);
    CU_ASSERT_FALSE(shard_table_class_lacks_hosts(&l.f.table, FAST));
    memcpy(l.f.table.targets[PLAIN].host, l.f.table.targets[PLAIN + 1].host, TARGET_TEXT_MAX);
    pass(2, NULL);
    CU_ASSERT_TRUE(shard_table_class_lacks_hosts(&l.f.table, FAST));
    CU_ASSERT_EQUAL(l.plan->too_near, SHARDS);
    finish();
}

static void each_class_has_its_room(void)
{
    start(2);
    struct cluster_view v = view();
    CU_ASSERT_EQUAL(room_of(&v, FAST, (struct room_trash){0}).bytes[COPIES], GIB);
    CU_ASSERT_TRUE(room_of(&v, COPIES, (struct room_trash){0}).bytes[COPIES] > 150ull * GIB);
    finish();
}

static void tables_fit_into_a_reply(void)
{
    struct layout_set all = {0}, one_class = {0};
    LAYOUT_EACH(layout)
        layout_set_add(&all, layout);
    LAYOUT_EACH_OF(CLASS_NVME, layout)
        layout_set_add(&one_class, layout);
    CU_ASSERT_TRUE(
        shard_table_fits(&(struct shard_table){.shard_count = SHARD_COUNT_MAX}, one_class));
    CU_ASSERT_FALSE(shard_table_fits(&(struct shard_table){.shard_count = SHARD_COUNT_MAX}, all));
    CU_ASSERT_TRUE(
        shard_table_fits(&(struct shard_table){.shard_count = SHARD_COUNT_MAX / CLASS_COUNT}, all));
}

#define TESTS(T)                       \
    T(a_table_waits_for_its_class)     \
    T(a_new_disk_relieves_its_class)   \
    T(a_repair_waits_for_its_class)    \
    T(the_last_necessary_disk_stays)   \
    T(a_class_on_one_host_is_too_near) \
    T(each_class_has_its_room)         \
    T(tables_fit_into_a_reply)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_classes = {"cluster/classes", NULL, NULL, NULL, NULL, tests};
