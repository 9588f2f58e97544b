/* How much of the trash goes when space is short: enough, and not the same shortage twice (T8,
 * T12). */
#include "metaserver/cluster/trash_plan.h"
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

#define GIB ((uint64_t)1 << 30)

/* One disk, whose deletes take their time. */
static struct world {
    struct trash_plan plan;
    struct trash_sight sight;
    uint64_t live, deleting, foreign, size; /* bytes */
    uint64_t delete_rate;                   /* a second */
} w;

static void begin(uint64_t live, uint64_t trash)
{
    w = (struct world){.live = live, .size = 1000 * GIB, .delete_rate = GIB, .sight.bytes = trash};
}

static void run(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        struct trash_sight s = w.sight;
        uint64_t ours = w.live + w.deleting + s.bytes;
        trash_sight_add(&s, &(struct wire_figures){.bytes_total = w.size,
                                                   .bytes_used = ours + w.foreign,
                                                   .chunk_bytes = ours});
        trash_plan_step(&w.plan, &s);
        uint64_t purged = s.bytes > w.plan.bytes_max ? s.bytes - w.plan.bytes_max : 0;
        uint64_t deleted = w.deleting < w.delete_rate ? w.deleting : w.delete_rate;
        w.deleting += purged - deleted;
        w.sight.bytes -= purged;
        w.sight.garbage_made += purged;
        w.sight.garbage_done += deleted;
        w.sight.now_ms += 1000;
    }
}

static void trash_stays_while_there_is_room(void)
{
    begin(80 * GIB, 800 * GIB);
    run(100);
    CU_ASSERT(w.sight.bytes == 800 * GIB && w.plan.frees_space);
    CU_ASSERT_EQUAL(w.plan.names_max, TRASH_NAMES_MAX);
    begin(GIB, GIB);
    w.foreign = 950 * GIB; /* no purge would change that */
    run(100);
    CU_ASSERT_EQUAL(w.sight.bytes, GIB);
}

/* As after its drain. */
static void a_full_disk_without_chunks_costs_no_trash(void)
{
    begin(100 * GIB, 100 * GIB);
    trash_sight_add(&w.sight, &(struct wire_figures){
                                  .bytes_total = GIB, .bytes_used = GIB, .inodes_total = 1000});
    run(100);
    CU_ASSERT_EQUAL(w.sight.bytes, 100 * GIB);
}

static void slow_deletes_cost_no_more_trash(void)
{
    begin(170 * GIB, 800 * GIB);
    run(1000);
    CU_ASSERT(w.deleting == 0 && w.sight.bytes > 699 * GIB && w.sight.bytes <= 700 * GIB);
}

/* S35: the purge of a huge file makes few deleted chunks at first. */
static void slow_sweeps_cost_no_more_trash(void)
{
    begin(170 * GIB, 800 * GIB);
    run(1);
    uint64_t unswept = w.sight.garbage_made;
    w.sight.garbage_made = 0;
    w.sight.has_leftovers = true;
    run(20);
    w.sight.garbage_made += unswept;
    w.sight.has_leftovers = false;
    run(1000);
    CU_ASSERT(w.deleting == 0 && w.sight.bytes > 699 * GIB && w.sight.bytes <= 700 * GIB);
}

static void stuck_deletes_do_not_stop_the_rounds(void)
{
    begin(170 * GIB, 800 * GIB);
    w.delete_rate = 0;
    run(20);
    CU_ASSERT(w.sight.bytes < 690 * GIB);
}

static void a_refused_write_frees_space(void)
{
    begin(100 * GIB, 500 * GIB);
    w.sight.is_refused = true;
    run(1);
    CU_ASSERT(w.sight.bytes <= 400 * GIB && w.sight.bytes > 399 * GIB && w.plan.frees_space);
}

/* Else steady removals would turn each ENOSPC into a time-out. */
static void writers_hear_when_the_trash_is_not_enough(void)
{
    begin(990 * GIB, GIB);
    run(1);
    CU_ASSERT(w.sight.bytes == 0 && w.plan.frees_space);
    for (int i = 0; i < 20; i++) {
        w.sight.bytes += 1 << 20;
        run(1);
    }
    CU_ASSERT_FALSE(w.plan.frees_space);
    w.live -= 500 * GIB;
    w.sight.bytes += 500 * GIB;
    run(10);
    CU_ASSERT(w.plan.frees_space && w.sight.bytes > 370 * GIB);
}

static void inodes_count_too(void)
{
    struct trash_plan plan = {.phase = TRASH_IDLE};
    struct trash_sight s = {.names = 900, .bytes = GIB};
    trash_sight_add(&s, &(struct wire_figures){.inodes_total = 1000, .chunks = 1000});
    trash_plan_step(&plan, &s);
    CU_ASSERT(plan.names_max < 771 && plan.names_max > 760 && plan.bytes_max == UINT64_MAX);
}

static uint64_t names_max_after(uint64_t ms, uint64_t growth)
{
    w.sight.now_ms += ms;
    w.sight.meta_bytes += growth;
    trash_plan_step(&w.plan, &w.sight);
    return w.plan.names_max;
}

static void names_go_only_for_a_database_that_grows(void)
{
    w = (struct world){.sight = {.names = 1000, .meta_bytes = GIB, .is_meta_tight = true}};
    CU_ASSERT_EQUAL(names_max_after(100, 0), TRASH_NAMES_MAX);
    CU_ASSERT_EQUAL(names_max_after(60000, 0), TRASH_NAMES_MAX); /* others have filled the disk */
    CU_ASSERT_EQUAL(names_max_after(100, 4096), 900);
    CU_ASSERT_EQUAL(names_max_after(100, 4096), 900); /* by the purge itself */
    CU_ASSERT_EQUAL(names_max_after(60000, 0), 900);
    CU_ASSERT_EQUAL(names_max_after(100, 4096), 810);
    w.sight.is_meta_tight = false;
    CU_ASSERT_EQUAL(names_max_after(60000, 4096), TRASH_NAMES_MAX);
}

#define TESTS(T)                                 \
    T(trash_stays_while_there_is_room)           \
    T(a_full_disk_without_chunks_costs_no_trash) \
    T(slow_deletes_cost_no_more_trash)           \
    T(slow_sweeps_cost_no_more_trash)            \
    T(stuck_deletes_do_not_stop_the_rounds)      \
    T(a_refused_write_frees_space)               \
    T(writers_hear_when_the_trash_is_not_enough) \
    T(inodes_count_too)                          \
    T(names_go_only_for_a_database_that_grows)
#define T(name) {#name, name},
static CU_TestInfo tests[] = {TESTS(T) CU_TEST_INFO_NULL};
CU_SuiteInfo suite_trash_plan = {"cluster/trash_plan", NULL, NULL, NULL, NULL, tests};
