/* Which copy counts after a full restart: the marks of docs/internals/authority.md, rule by
 * rule. */
#include "tests/unit/common/ring/shard_fixture.h"

static struct fixture f;
static unsigned copies;

static void start(unsigned targets, unsigned of_copies)
{
    copies = of_copies;
    fixture_init(&f, targets, 1, copies);
    fixture_order(&f, copies, 0);
}

static void stop(void)
{
    CU_ASSERT_TRUE(fixture_sound(&f));
    fixture_release(&f);
}

static struct shard_proof proof(void)
{
    return shard_proof(shard_table_shard(&f.table, copies, 0));
}

static bool report(enum shard_report_kind kind, uint32_t target, uint32_t reporter)
{
    return fixture_report(&f, copies, 0, fixture_epoch(&f, copies, 0), target, kind, reporter);
}

static bool end_wait(uint32_t id)
{
    return shard_table_end_wait(&f.table, ++f.version, id,
                                shard_table_target(&f.table, id)->incarnation);
}

static void flush(uint32_t id, uint64_t index)
{
    struct rec_disk_news news = {.target = id,
                                 .incarnation = shard_table_target(&f.table, id)->incarnation,
                                 .flushed_index = index};
    f.version += index;
    CU_ASSERT_TRUE(shard_table_note_disk(&f.table, &news));
}

/* Nobody is filled from the first to return before it has compared the others, in whatever order
 * they stopped. */
static void witnesses_are_compared_first(void)
{
    for (unsigned together = 0; together < 2; together++) {
        start(2, 2);
        fixture_offline(&f, 2, together ? 1 : 0, 0);
        fixture_offline(&f, 1, 0, 0);
        fixture_register(&f, 1, 2);
        CU_ASSERT(proof().waits && proof().away == 1);
        CU_ASSERT_FALSE(report(REPORT_WRITES, 1, 1));
        fixture_register(&f, 2, 2);
        CU_ASSERT(!proof().waits && proof().present == 1);
        CU_ASSERT_FALSE(report(REPORT_SYNCED, 2, 1));
        CU_ASSERT_TRUE(report(REPORT_COMPARED, 2, 1));
        CU_ASSERT(proof().present == 0 && !proof().is_early && proof().has_complete);
        CU_ASSERT_TRUE(report(REPORT_SYNCED, 2, 1));
        CU_ASSERT_FALSE(proof().has_complete);
        stop();
    }
}

/* H3: what has missed a write is neither waited for nor asked. */
static void only_complete_slots_are_witnesses(void)
{
    start(2, 2);
    fixture_offline(&f, 2, 0, 0);
    CU_ASSERT_TRUE(proof().has_complete && report(REPORT_WRITES, 1, 1));
    fixture_register(&f, 1, 2);
    fixture_register(&f, 2, 2);
    CU_ASSERT(!proof().waits && proof().present == 0);
    stop();
}

/* After return_wait the shard goes on, and still asks a witness that comes late. Not so after
 * another start, if it was written meanwhile (H3). */
static void late_witness(void)
{
    for (unsigned restarts = 0; restarts < 2; restarts++) {
        start(2, 2);
        fixture_offline(&f, 1, 2, 0);
        fixture_register(&f, 1, 2);
        CU_ASSERT_FALSE(shard_table_end_wait(&f.table, ++f.version, 1, 1));
        CU_ASSERT_TRUE(end_wait(1) && !proof().waits && report(REPORT_WRITES, 1, 1));
        fixture_register(&f, 1, 2 + restarts);
        fixture_register(&f, 2, 2);
        CU_ASSERT_EQUAL(proof().present, 1 - restarts);
        stop();
    }
}

/* H5: a drain, or a repair, has given the slot of a complete target away. */
static void slot_is_given_back(void)
{
    start(3, 2);
    CU_ASSERT_TRUE(fixture_move(&f, 2, 0, 2, 3));
    fixture_offline(&f, 2, 0, 0);
    EXPECT_SLOTS(&f, 2, 0, "1I 3S");
    fixture_register(&f, 1, 2);
    EXPECT_SLOTS(&f, 2, 0, "1I 2O");
    CU_ASSERT_TRUE(proof().waits);
    CU_ASSERT_FALSE(fixture_replace(&f, 2, 0, 2, 3));
    CU_ASSERT_TRUE(end_wait(1) && fixture_replace(&f, 2, 0, 2, 3));
    CU_ASSERT_EQUAL(proof().away, 0);
    stop();
}

/* H8: a virtual machine that was put back with its memory is the same process. */
static void same_process_is_not_believed(void)
{
    start(2, 2);
    fixture_offline(&f, 1, 2, 0);
    fixture_register(&f, 1, 1);
    CU_ASSERT_TRUE(proof().waits);
    stop();
}

/* No time ends the wait of a disk that went back; a witness does. */
static void disk_went_back(void)
{
    start(2, 2);
    flush(1, 50);
    fixture_offline(&f, 1, 2, 0);
    fixture_register(&f, 1, 2);
    CU_ASSERT_EQUAL(shard_table_target(&f.table, 1)->faults, DISK_WENT_BACK);
    CU_ASSERT_TRUE(end_wait(1) && proof().waits);
    fixture_register(&f, 1, 3); /* nor does a restart */
    CU_ASSERT_TRUE(end_wait(1) && proof().waits && shard_table_has_went_back(&f.table, 1));
    fixture_register(&f, 2, 2);
    CU_ASSERT_TRUE(!proof().waits && report(REPORT_COMPARED, 2, 1));
    CU_ASSERT_FALSE(proof().waits || shard_table_has_went_back(&f.table, 1));
    stop();
}

/* The right disk ends the wait. The wrong one does not, although its label catches up. */
static void right_disk_is_put_back(void)
{
    start(1, 1);
    flush(1, 50);
    fixture_register(&f, 1, 2);
    f.flushed_index = ++f.version;
    fixture_register(&f, 1, 3);
    CU_ASSERT_TRUE(proof().waits);
    f.flushed_index = 51;
    fixture_register(&f, 1, 4);
    CU_ASSERT_FALSE(proof().waits);
    fixture_register(&f, 1, 5);
    CU_ASSERT_FALSE(proof().waits);
    f.flushed_index = 0;
    stop();
}

/* A disk that had failed may be mounted again, and a slow one has its bytes like any other. */
static void failed_and_slow_disks_are_witnesses(void)
{
    start(3, 3);
    shard_table_failed(&f.table, ++f.version, 2);
    fixture_aside(&f, 3, 0, true);
    fixture_register(&f, 1, 2);
    EXPECT_SLOTS(&f, 3, 0, "1I 2O 3S");
    CU_ASSERT_TRUE(proof().waits && fixture_sound(&f));
    fixture_register(&f, 2, 2);
    CU_ASSERT_TRUE(proof().present == 2 && report(REPORT_COMPARED, 2, 1));
    EXPECT_SLOTS(&f, 3, 0, "1I 2S 3O");
    stop();
}

/* It is no witness either, and leaves the chain although its process is the same. */
static void disk_that_went_back_is_not_complete(void)
{
    start(2, 2);
    flush(2, 50);
    fixture_register(&f, 2, 1);
    EXPECT_SLOTS(&f, 2, 0, "1I 2S");
    CU_ASSERT_FALSE(proof().has_complete);
    stop();
}

/* D19: without a complete copy the operator decides. Then the newest of what is left wins. */
static void operator_accepts_the_loss(void)
{
    start(2, 2);
    flush(1, 50);
    fixture_offline(&f, 2, 0, 0);
    report(REPORT_WRITES, 1, 1);
    fixture_register(&f, 1, 2);
    fixture_register(&f, 2, 2);
    CU_ASSERT_TRUE(proof().waits);
    CU_ASSERT_FALSE(report(REPORT_SYNCED, 2, 1) || report(REPORT_COMPARED, 2, 1));
    CU_ASSERT_TRUE(shard_table_accept(&f.table, ++f.version, 1));
    CU_ASSERT(!proof().waits && proof().present == 1);
    CU_ASSERT_EQUAL(shard_table_shard(&f.table, 2, 0)->forgot_epoch, fixture_epoch(&f, 2, 0));
    CU_ASSERT_FALSE(shard_table_accept(&f.table, ++f.version, 1));
    stop();
}

/* Not even with return_wait = forever. */
static void removed_witness_is_not_awaited(void)
{
    start(3, 2);
    fixture_offline(&f, 1, 2, 0);
    fixture_register(&f, 1, 2);
    CU_ASSERT_EQUAL(fixture_remove(&f, 2, 0, true), 0);
    CU_ASSERT_FALSE(proof().waits);
    stop();
}

static CU_TestInfo tests[] = {
#define T(name)     \
    {               \
#name, name \
    }
    T(witnesses_are_compared_first),
    T(only_complete_slots_are_witnesses),
    T(late_witness),
    T(slot_is_given_back),
    T(same_process_is_not_believed),
    T(disk_went_back),
    T(right_disk_is_put_back),
    T(failed_and_slow_disks_are_witnesses),
    T(disk_that_went_back_is_not_complete),
    T(operator_accepts_the_loss),
    T(removed_witness_is_not_awaited),
    CU_TEST_INFO_NULL,
};
CU_SuiteInfo suite_return = {.pName = "ring/return", .pTests = tests};
