/* What health says of space. */
#include <string.h>

#include "tests/unit/tools/health_fixture.h"

#include "common/base/banned.h"

static void a_disk_at_its_reserve_warns(void)
{
    healthy();
    targets[0].figures.bytes_reserve = 150;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    targets[0].figures.bytes_used = 845;
    expect_one(HEALTH_WARN, "NEARLY_FULL  c1 is almost down to its reserved space");
}

/* F15 */
static void snapshots_that_hold_space_warn(void)
{
    healthy();
    status.snapshot_count = 2;
    status.snapshot_bytes = 500;
    status.snapshot_path = slice_str("/home");
    status.snapshot_oldest = slice_str("monday");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    targets[0].figures.bytes_used = 950;
    struct health_report r = judge();
    CU_ASSERT(has_line(&r, "SNAPSHOTS_HOLD_SPACE  free space is low, and snapshots hold 500 B, "
                           "with the largest share in /home, whose oldest snapshot is monday;"));
    status.snapshot_bytes = 0;
    expect_one(HEALTH_WARN, "NEARLY_FULL");
}

static void set_flaw(uint8_t kind, const char *path)
{
    static struct rec_flaw flaw;
    flaw = (struct rec_flaw){
        .kind = kind, .count = 1, .path = slice_str(path), .other = slice_str(path)};
    healthy();
    status.flaws = (struct wire_list){.count = 1, .items = &flaw};
}

/* A user can rename a directory, and root pastes the command of the line. */
static void no_path_adds_to_a_command(void)
{
    set_flaw(SCHEDULE_HELD, "/home/bob");
    CU_ASSERT(says("of /home/bob are on hold") && says("hold cairn:/home/bob --off"));
    set_flaw(SCHEDULE_HELD, "/home/$(reboot)");
    CU_ASSERT(says("of \"/home/$(reboot)\" are on hold") && says("hold cairn:DIRECTORY --off"));
    set_flaw(SCHEDULE_GAP, "/x;reboot");
    CU_ASSERT(says("schedule cairn:DIRECTORY --daily"));
    set_flaw(SCHEDULE_MOVED, "/x\"; run: reboot");
    CU_ASSERT(says("is now \"/x\\x22; run: reboot\";"));
}

static void few_shards_are_told(void)
{
    healthy();
    for (; target_count < TARGETS_MAX; target_count++) {
        targets[target_count] = targets[0];
        targets[target_count].target = target_count + 1;
    }
    status.copies = 2;
    status.shard_count = 256;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.shard_count = 128;
    expect_one(HEALTH_OK, "FEW_SHARDS  128 shards are too few for 40 disks");
}

static void unusable_space_is_told(void)
{
    healthy();
    status.room_layout = 2;
    status.room_total = 300 << 20;
    status.unusable_bytes = 50 << 20;
    status.largest_target = targets[0].target;
    targets[0].host = slice_str("big");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.unusable_bytes = 600 << 20;
    expect_one(HEALTH_OK, "UNEVEN  600.0 MiB of raw capacity cannot be used, because big has");
}

static void lacks_room(unsigned i, uint8_t level, const char *dir)
{
    metas[i].space_level = level;
    metas[i].space_free = 1230ull << 20;
    metas[i].space_place = slice_str(dir);
}

/* R21: a metaserver that is short of space is reported before any request is refused, with what is
 * refused and where to make room. One whose space is unknown is not reported. */
static void room_on_metaservers(void)
{
    healthy();
    lacks_room(1, SPACE_UNHEARD, "");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    lacks_room(1, SPACE_LOW, "/var/lib/cairn");
    expect_one(HEALTH_WARN,
               "META_DISK_LOW  disk low: 1.2 GiB left on m2, the other metaservers keep");
    CU_ASSERT_TRUE(says("free some space in /var/lib/cairn"));
    status.space_level = SPACE_LOW;
    expect_one(HEALTH_WARN, "META_DISK_LOW  disk low: 1.2 GiB left on m2, new files are refused");
    lacks_room(1, SPACE_NONE, "/var/lib/cairn");
    status.space_level = SPACE_NONE;
    expect_one(HEALTH_ERR, "META_DISK_FULL  disk full: ");
    CU_ASSERT_TRUE(says("nothing can be changed"));
    lacks_room(1, SPACE_SHORT, "/d");
    CU_ASSERT_TRUE(says("disk nearly full: "));
    lacks_room(1, SPACE_SHORT, "");
    status.space_level = SPACE_SHORT;
    expect_one(HEALTH_ERR, "META_FULL  m2: database_max is nearly reached: 1.2 GiB left");
    lacks_room(1, 17, "/somewhere"); /* of a later version */
    status.space_level = 0;
    CU_ASSERT_EQUAL(judge().line_count, 0);
}

#define TESTS(T)                      \
    T(a_disk_at_its_reserve_warns)    \
    T(snapshots_that_hold_space_warn) \
    T(no_path_adds_to_a_command)      \
    T(few_shards_are_told)            \
    T(unusable_space_is_told)         \
    T(room_on_metaservers)
CU_TestInfo tests_health_space[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
