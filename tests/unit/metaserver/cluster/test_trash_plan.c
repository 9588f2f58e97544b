/* How much of the trash goes when space is short: enough, and not the same shortage twice (T8,
 * T12). It goes only where that helps (T17), and from the largest accounts (T18). */
#include "metaserver/cluster/trash_plan.h"
#include "metaserver/fs/fs.h"
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

#define GIB ((uint64_t)1 << 30)

/* One disk, whose deletes take their time. */
static struct world {
    struct trash_plan plan;
    struct trash_sight sight;
    uint64_t live, deleting, foreign, size; /* bytes */
    uint64_t delete_rate;                   /* a second */
    uint64_t meta_needs;                    /* free bytes, on the same disk */
    uint64_t evicted;
    bool has_refused, is_walk_slow;
} w;

static void begin(uint64_t live, uint64_t trash)
{
    w = (struct world){.live = live, .size = 1000 * GIB, .delete_rate = GIB, .sight.bytes = trash};
}

/* The trash is in files of at most 1 GiB. Returns the bytes that go. */
static uint64_t walk(void)
{
    uint64_t purged = 0;
    while (w.plan.phase == TRASH_TALLYING || w.plan.phase == TRASH_CHOOSING) {
        for (uint64_t left = w.sight.bytes, size; left > 0; left -= size) {
            size = left < GIB ? left : GIB;
            struct trash_candidate file = {0, &(struct trash_cost){1, (double)size, 1}, 1};
            if (w.plan.phase == TRASH_TALLYING)
                trash_round_tally(&w.plan.round, &file);
            else if (trash_round_choose(&w.plan.round, &file))
                purged += size;
        }
        trash_plan_walked(&w.plan, w.sight.now_ms);
    }
    return purged;
}

static void run(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        struct trash_sight s = w.sight;
        uint64_t ours = w.live + w.deleting + s.bytes;
        struct trash_disk disk = {
            1,
            {.bytes_total = w.size, .bytes_used = ours + w.foreign, .chunk_bytes = ours},
            w.has_refused};
        trash_disk_spare_meta(&disk, w.meta_needs);
        s.disks = &disk;
        s.disk_count = 1;
        trash_plan_step(&w.plan, &s);
        uint64_t purged = w.is_walk_slow ? 0 : walk();
        uint64_t deleted = w.deleting < w.delete_rate ? w.deleting : w.delete_rate;
        w.deleting += purged - deleted;
        w.evicted += purged;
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

static void a_disk_that_others_fill_costs_no_trash(void)
{
    begin(10 * GIB, 20 * GIB);
    w.foreign = 969 * GIB;
    run(100);
    CU_ASSERT_EQUAL(w.sight.bytes, 20 * GIB);
    w.foreign += 30 * GIB; /* far into the reserve */
    w.has_refused = true;
    run(100);
    CU_ASSERT(w.sight.bytes == 20 * GIB && !w.plan.frees_space);
}

/* T19. Another target has half of the disk. */
static void a_metaserver_on_the_disk_gets_its_room(void)
{
    begin(0, 400 * GIB);
    w.foreign = 550 * GIB;
    w.meta_needs = 40 * GIB; /* so it is on another disk */
    run(100);
    CU_ASSERT_EQUAL(w.sight.bytes, 400 * GIB);
    w.meta_needs = 100 * GIB;
    run(1000);
    CU_ASSERT(w.sight.bytes <= 350 * GIB && w.sight.bytes >= 300 * GIB);
    begin(0, 20 * GIB);
    w.foreign = 970 * GIB;
    w.meta_needs = 100 * GIB; /* the trash cannot give that */
    run(100);
    CU_ASSERT_EQUAL(w.sight.bytes, 20 * GIB);
}

static void slow_deletes_cost_no_more_trash(void)
{
    begin(170 * GIB, 800 * GIB);
    run(1000);
    CU_ASSERT(w.deleting == 0 && w.sight.bytes >= 699 * GIB && w.sight.bytes <= 700 * GIB);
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
    CU_ASSERT(w.deleting == 0 && w.sight.bytes >= 699 * GIB && w.sight.bytes <= 700 * GIB);
}

/* Not by a round: by an operator, or by age. */
static void purge(uint64_t bytes)
{
    w.sight.bytes -= bytes;
    w.sight.garbage_made += bytes;
    w.deleting += bytes;
}

/* T8: the disk is full until the deletes of the purge are done. */
static void a_purge_costs_no_other_trash(void)
{
    for (unsigned refuses = 0; refuses < 2; refuses++) {
        begin(80 * GIB, 800 * GIB);
        run(1);
        w.live += 90 * GIB;
        w.has_refused = refuses;
        purge(300 * GIB);
        run(5);
        CU_ASSERT(w.plan.frees_space);
        w.has_refused = false;
        run(1000);
        CU_ASSERT(w.deleting == 0 && w.sight.bytes == 500 * GIB);
    }
}

/* T8: the purge outlasts several waits. Its deletes fall behind, or it frees space slowly. */
static void a_long_purge_costs_no_other_trash(void)
{
    for (unsigned refuses = 0; refuses < 2; refuses++) {
        uint64_t step = refuses ? 5 * GIB : GIB / 2;
        begin(80 * GIB, 800 * GIB);
        run(1);
        w.live += 90 * GIB;
        w.has_refused = refuses;
        while (w.sight.bytes > 500 * GIB) {
            purge(step);
            run(1);
        }
        w.has_refused = false;
        run(1000);
        CU_ASSERT(w.deleting == 0 && w.sight.bytes == 500 * GIB && w.evicted == 0);
    }
}

static void a_purge_during_the_tally_costs_no_other_trash(void)
{
    begin(170 * GIB, 800 * GIB);
    w.is_walk_slow = true;
    run(1);
    CU_ASSERT_EQUAL(w.plan.phase, TRASH_TALLYING);
    purge(300 * GIB);
    w.is_walk_slow = false;
    run(1000);
    CU_ASSERT(w.deleting == 0 && w.sight.bytes == 500 * GIB);
}

/* Writers take the space as fast as it is freed, or one of them waits for more. */
static void steady_purges_do_not_stop_the_rounds(void)
{
    for (unsigned refuses = 0; refuses < 2; refuses++) {
        begin(80 * GIB, 800 * GIB);
        run(1);
        w.live += 90 * GIB;
        w.has_refused = refuses;
        for (unsigned i = 0; i < 10; i++) {
            purge(GIB / 2);
            w.live += refuses ? 0 : GIB / 2;
            run(1);
        }
        CU_ASSERT(w.evicted >= 90 * GIB);
    }
}

/* A user who restores and removes a large file in turn frees nothing. */
static void restores_do_not_stop_the_rounds(void)
{
    begin(80 * GIB, 800 * GIB);
    run(1);
    w.live += 90 * GIB;
    for (unsigned i = 0; i < 10; i++) {
        w.sight.bytes -= 100 * GIB;
        w.live += 100 * GIB;
        run(1);
        w.sight.bytes += 100 * GIB;
        w.live -= 100 * GIB;
        run(1);
    }
    CU_ASSERT(w.evicted >= 90 * GIB);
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
    w.has_refused = true;
    run(1);
    CU_ASSERT(w.sight.bytes <= 400 * GIB && w.sight.bytes >= 399 * GIB && w.plan.frees_space);
}

/* Else steady removals would turn each ENOSPC into a time-out. */
static void writers_hear_when_the_trash_is_not_enough(void)
{
    begin(990 * GIB, GIB);
    run(10);
    CU_ASSERT_EQUAL(w.sight.bytes, GIB); /* no writer waits for it */
    w.has_refused = true;
    run(4);
    CU_ASSERT(w.sight.bytes == 0 && w.plan.frees_space);
    for (int i = 0; i < 20; i++) {
        w.sight.bytes += 1 << 20;
        run(1);
    }
    CU_ASSERT_FALSE(w.plan.frees_space);
    w.has_refused = false;
    w.live -= 500 * GIB;
    w.sight.bytes += 500 * GIB;
    run(10);
    CU_ASSERT(w.plan.frees_space && w.sight.bytes >= 370 * GIB);
}

/* 900 small files on target 1. The oldest 50 are of account 1. Ten others lie on target 2 instead.
 * Counts those that go: of account 1, on target 2, and the rest. */
static void choose_among_900(struct trash_round *r, unsigned ret_gone[3])
{
    for (unsigned i = 0; i < 2 * 900; i++) {
        unsigned kind = i % 900 < 50 ? 0 : i % 900 < 60 ? 1 : 2;
        struct trash_candidate file = {kind == 0, &(struct trash_cost){kind == 1 ? 2 : 1, 1, 1}, 1};
        if (i == 900)
            CU_ASSERT_EQUAL(trash_round_decide(r, false), TRASH_CHOOSE);
        if (i < 900)
            trash_round_tally(r, &file);
        else
            ret_gone[kind] += trash_round_choose(r, &file);
    }
    trash_round_release(r);
}

static void inodes_count_too(void)
{
    struct trash_round r = {.helps = false};
    unsigned gone[3] = {0};
    struct trash_disk disk = {.target = 1, .figures = {.inodes_total = 1000, .chunks = 1000}};
    CU_ASSERT(trash_round_add_disk(&r, &disk, false));
    choose_among_900(&r, gone);
    CU_ASSERT(gone[0] == 0 && gone[1] == 0 && gone[2] >= 130 && gone[2] < 140);
}

/* Of names, here. */
static void the_largest_account_gives_way(void)
{
    struct trash_round r = {.helps = false};
    struct trash_candidate small = {.account = 1}, large = {.account = 2};
    CU_ASSERT_FALSE(trash_round_add_names(&r, TRASH_NAMES_MAX / 2));
    CU_ASSERT(trash_round_add_names(&r, TRASH_NAMES_MAX));
    for (unsigned i = 0; i < TRASH_NAMES_MAX / 50; i++)
        trash_round_tally(&r, i < 1000 ? &small : &large);
    CU_ASSERT_EQUAL(trash_round_decide(&r, false), TRASH_CHOOSE);
    CU_ASSERT(!trash_round_choose(&r, &small) && trash_round_choose(&r, &large));
    trash_round_release(&r);
}

/* S51: each of the tenant's accounts is smaller than that of the other user. */
static void many_uids_gain_nothing(void)
{
    struct trash_round r = {.helps = false};
    struct trash_candidate other = {.account = 1};
    struct trash_candidate tenant = {.account = UINT64_C(1) << TRASH_ACCOUNT_EXPORT_SHIFT};
    CU_ASSERT(trash_round_add_names(&r, TRASH_NAMES_MAX));
    for (unsigned i = 0; i < 1000; i++)
        trash_round_tally(&r, &other);
    for (unsigned i = 0; i < TRASH_NAMES_MAX / 50; i++)
        trash_round_tally(&r, &(struct trash_candidate){.account = tenant.account + i / 100});
    CU_ASSERT_EQUAL(trash_round_decide(&r, false), TRASH_CHOOSE);
    CU_ASSERT(!trash_round_choose(&r, &other) && trash_round_choose(&r, &tenant));
    trash_round_release(&r);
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

#define TESTS(T)                                     \
    T(trash_stays_while_there_is_room)               \
    T(a_disk_that_others_fill_costs_no_trash)        \
    T(the_largest_account_gives_way)                 \
    T(many_uids_gain_nothing)                        \
    T(slow_deletes_cost_no_more_trash)               \
    T(slow_sweeps_cost_no_more_trash)                \
    T(a_purge_costs_no_other_trash)                  \
    T(a_long_purge_costs_no_other_trash)             \
    T(a_purge_during_the_tally_costs_no_other_trash) \
    T(restores_do_not_stop_the_rounds)               \
    T(steady_purges_do_not_stop_the_rounds)          \
    T(stuck_deletes_do_not_stop_the_rounds)          \
    T(a_refused_write_frees_space)                   \
    T(writers_hear_when_the_trash_is_not_enough)     \
    T(a_metaserver_on_the_disk_gets_its_room)        \
    T(inodes_count_too)                              \
    T(names_go_only_for_a_database_that_grows)
#define T(name) {#name, name},
static CU_TestInfo tests[] = {TESTS(T) CU_TEST_INFO_NULL};
CU_SuiteInfo suite_trash_plan = {"cluster/trash_plan", NULL, NULL, NULL, NULL, tests};
