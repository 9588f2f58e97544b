/* What a status means: the rules of HEALTH_OK, WARN and ERR, from made-up answers. */
#include <stdio.h>
#include <string.h>

#include "common/wire/mirror.h"
#include "tests/unit/tools/health_fixture.h"

#include "common/base/banned.h"

/* Nothing wrong: OK, no line, and the sums over the targets. */
static void all_well_is_ok(void)
{
    healthy();
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.health, HEALTH_OK);
    CU_ASSERT_EQUAL(r.line_count, 0);
    CU_ASSERT_EQUAL(r.metas_up, 3);
    CU_ASSERT_EQUAL(r.targets_up, 2);
    CU_ASSERT_EQUAL(r.figures.bytes_used, 200);
    CU_ASSERT_EQUAL(r.figures.crc_errors, 4);
}

/* Two disks are one server, which is up when one of them is. Then it is the disk that is away, not
 * the server: nobody shall look for a dead machine. */
static void disks_are_no_servers(void)
{
    healthy();
    targets[0].name = slice_str("c1.1");
    targets[1].name = slice_str("c1.2");
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.servers, 1);
    CU_ASSERT_EQUAL(r.servers_up, 1);
    CU_ASSERT_EQUAL(r.targets, 2);
    targets[1].state = TARGET_DOWN;
    CU_ASSERT_EQUAL(judge().servers_up, 1);
    expect_one(HEALTH_WARN, "DISK_DOWN  c1.2 ");
    targets[0].state = TARGET_DOWN;
    r = judge();
    CU_ASSERT_EQUAL(r.servers_up, 0);
    CU_ASSERT_EQUAL(r.servers, 1);
    expect_one(HEALTH_WARN, "SERVER_DOWN  c1 (");
}

/* What is wrong with the whole cluster is told whatever else is: many dead disks do not hide it,
 * nor what is found out later. */
static void the_worst_is_not_hidden(void)
{
    static char names[TARGETS_MAX][8];
    struct rec_job_info info = {.job = 2, .kind = JOB_DRAIN, .state = JOB_RUNNING};
    struct msg_job_list_r jobs, list = {.jobs = {.count = 1, .items = &info}};
    struct bytes bytes = {0};
    healthy();
    target_count = TARGETS_MAX;
    for (unsigned i = 0; i < TARGETS_MAX; i++) {
        (void)snprintf(names[i], sizeof names[i], i < 16 ? "c1.%u" : "c%u", i + 1);
        targets[i] = (struct rec_target_status){.target = i + 1,
                                                .name = slice_str(names[i]),
                                                .state = TARGET_DOWN,
                                                .figures.lost_chunks = 1};
    }
    targets[TARGETS_MAX - 1].state = TARGET_UP;
    status.vanished = 39;
    status.shards_unavailable = status.slots_no_room = 1;
    (void)judge();
    info.slots_blocked = 4;
    encode_job_list_r(&bytes, &list);
    CU_ASSERT_EQUAL(decode_job_list_r(bytes_slice(&bytes), &jobs), 0);
    health_judge_jobs(&status, &jobs, &judged);
    struct health_report r = judged;
    bytes_release(&bytes);
    CU_ASSERT_TRUE(has_line(&r, "STORM  "));
    CU_ASSERT_TRUE(has_line(&r, "LOST  "));
    CU_ASSERT_TRUE(has_line(&r, "UNAVAILABLE  "));
    CU_ASSERT_TRUE(has_line(&r, "NO_ROOM  "));
    CU_ASSERT_TRUE(has_line(&r, "JOB_BLOCKED  "));
    CU_ASSERT_TRUE(has_line(&r, "SERVER_DOWN  c1 ("));
    CU_ASSERT_FALSE(has_line(&r, "SERVER_DOWN  c1.2"));
    /* 5 lines of the cluster and 24 servers, of which 11 have a line */
    char printed[(HEALTH_PRINTED_MAX + 1) * HEALTH_LINE_MAX] = "";
    FILE *out = fmemopen(printed, sizeof printed, "w");
    health_print(out, &r, "", "");
    (void)fclose(out);
    CU_ASSERT_PTR_NOT_NULL(strstr(printed, "\nJOB_BLOCKED  "));
    CU_ASSERT_PTR_NOT_NULL(strstr(printed, "\nand 13 more"));
    CU_ASSERT_EQUAL(r.line_count, 29);
    CU_ASSERT_STRING_EQUAL(r.lines[4].server, "");
    CU_ASSERT_STRING_EQUAL(r.lines[5].server, "c1");
    CU_ASSERT_STRING_EQUAL(r.lines[28].server, "c39");
    status.vanished = 0;
}

/* A dead server of either kind, a failed or full disk: WARN, named. */
static void dead_servers_warn(void)
{
    healthy();
    metas[1].up = 0;
    expect_one(HEALTH_WARN, "META_DOWN  m2");
    metas[1].address = slice_str("10.0.0.12:7001");
    expect_one(
        HEALTH_WARN,
        "META_DOWN  m2 (10.0.0.12:7001) does not respond; run on that server: sudo systemctl start "
        "cairn-metaserver; or, if it will never return: cairn meta remove m2");
    metas[1].in_maintenance = 1;
    expect_one(HEALTH_OK, "MAINTENANCE  m2");
    healthy();
    targets[0].state = TARGET_DOWN;
    expect_one(HEALTH_WARN, "SERVER_DOWN  c1");
    healthy();
    targets[1].state = TARGET_FAILED;
    expect_one(HEALTH_WARN, "DISK_FAILED  c2");
    CU_ASSERT_PTR_NOT_NULL(strstr(judge().lines[0].text, "cairn disk replace c2 DIRECTORY"));
    targets[1].directory = slice_str("/mnt/d2/cairn");
    targets[1].device = slice_str("sdb, serial Z1");
    targets[1].faults = DISK_ROTTED;
    expect_one(HEALTH_WARN, "DISK_FAILED  c2 (/mnt/d2 on sdb, serial Z1) has failed;");
    CU_ASSERT_PTR_NOT_NULL(strstr(judge().lines[0].text, "cairn disk replace c2 /mnt/d2"));
    healthy();
    targets[1].figures.bytes_used = 910;
    expect_one(HEALTH_WARN, "NEARLY_FULL  c2");
    healthy();
    targets[1].figures.inodes_total = 1000;
    targets[1].figures.inodes_free = 90;
    expect_one(HEALTH_WARN, "NEARLY_FULL  c2 has less than 10 % of its inodes free");
    healthy();
    targets[0].differing_chunks = 1;
    targets[1].differing_chunks = 2;
    expect_one(
        HEALTH_ERR,
        "REPLICAS_DIFFER  the scrub has found replicas with different bytes in at least 2 chunks,");
    targets[0].differing_chunks = targets[1].differing_chunks = 0;
    targets[0].index_unlocked_bytes = 1 << 20;
    targets[1].index_unlocked_bytes = 1 << 30;
    expect_one(HEALTH_WARN, "INDEX_MEMORY  1.0 GiB of the index of c2 ");
    healthy();
    targets[1].pace = PACE_ASIDE;
    expect_one(HEALTH_WARN, "SLOW  c2");
    healthy();
    targets[1].relays = slice_str("10.9.9.9 1 ");
    expect_one(HEALTH_WARN,
               "BROKEN_PATH  10.9.9.9 cannot reach c1, so its traffic is relayed by c2;");
}

static void a_dead_machine_is_one_warning(void)
{
    healthy();
    metas[2].up = 0;
    metas[2].address = slice_str("10.0.0.3:7001");
    targets[1].address = slice_str("10.0.0.3:7101");
    targets[1].state = TARGET_DOWN;
    targets[1].figures.bytes_used = 950;
    targets[1].heard_ms = 60000;
    targets[1].rebuild_in_ms = 540000;
    targets[1].slots = status.shards_full = status.shards_under = status.shards_last_copy = 4;
    expect_one(HEALTH_WARN,
               "SERVER_DOWN  c2 (10.0.0.3) is down, with its metaserver m3; 50 % of the data has "
               "one copy left (no redundancy), so do not stop another server; it was last seen "
               "1m00s ago; rebuilding starts in 9m00s; start");
    CU_ASSERT_TRUE(judged.lines[0].is_at_risk);
    metas[2].address = slice_str("10.0.0.4:7001"); /* another machine */
    CU_ASSERT_EQUAL(judge().line_count, 2);
    metas[2].up = 1;
    targets[1].hang_ms = 30000;
    expect_one(HEALTH_WARN, "DISK_HANGS  c2 ");
    targets[1].start_phase = START_SCANNING;
    targets[1].scan_percent = 37;
    expect_one(HEALTH_WARN, "DISK_STARTING  c2 ");
    CU_ASSERT_PTR_NOT_NULL(strstr(judge().lines[0].text, "; 37 % is done;"));
}

/* D26: while too many are away nothing heals by itself, and nobody is told that it does. */
static void storm_is_told(void)
{
    healthy();
    targets[0].state = TARGET_DOWN;
    targets[0].slots = 1;
    CU_ASSERT_PTR_NOT_NULL(strstr(judge().lines[0].text, "rebuilt"));
    status.vanished = 2;
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.line_count, 2);
    CU_ASSERT_PTR_NULL(strstr(r.lines[1].text, "rebuilt"));
    CU_ASSERT_EQUAL(strncmp(r.lines[0].text, "STORM  2 disks", 14), 0);
    CU_ASSERT_PTR_NULL(strstr(r.lines[0].text, "forget")); /* no command that destroys data */
    status.vanished = 0;
}

/* Who has a last copy is named once for all its disks. In a storm nobody makes another: an error.
 */
static void last_copies_are_named(void)
{
    healthy();
    status.shards_full = 1;
    status.shards_under = 7;
    status.shards_last_copy = 5;
    targets[1].slots_last = 5;
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.health, HEALTH_WARN);
    CU_ASSERT_TRUE(has_line(
        &r, "LAST_COPY  63 % of the data has one copy left (no redundancy); do not stop c2;"));
    targets[0].slots_last = 1;
    status.vanished = 2;
    r = judge();
    CU_ASSERT_EQUAL(r.health, HEALTH_ERR);
    CU_ASSERT_TRUE(has_line(
        &r, "LAST_COPY  63 % of the data has one copy left (no redundancy); do not stop c1 c2; "));
    for (unsigned i = 0; i < r.line_count; i++)
        CU_ASSERT_PTR_NULL(strstr(r.lines[i].text, "being rebuilt"));
}

/* A leader that has just begun says that it does not know, and accuses nobody. */
static void new_leader_does_not_know(void)
{
    healthy();
    status.leader = 2;
    targets[0].heard_ms = UINT32_MAX;
    expect_one(HEALTH_WARN, "NEW_LEADER  m2 ");
    targets[0].state = TARGET_DOWN; /* this the table knows */
    expect_one(HEALTH_WARN, "SERVER_DOWN  c1 ");
    healthy();
    status.recent_elections = 5;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.recent_elections = 6;
    expect_one(HEALTH_WARN, "LEADER_UNSTABLE  6 leader elections in 5 minutes");
}

/* Missing copies warn; a shard without any copy and a failed checkpoint are errors. */
static void lost_copies_and_checkpoints(void)
{
    healthy();
    status.shards_full = 7;
    status.shards_under = 1;
    expect_one(HEALTH_WARN, "UNDER_REPLICATED  13 % ");
    healthy();
    status.shards_full = 7;
    status.shards_unavailable = 1;
    expect_one(HEALTH_ERR, "UNAVAILABLE  13 % of the data ");
    healthy();
    status.shards_full = 8;
    status.slots_no_room = 3;
    expect_one(HEALTH_WARN, "NO_ROOM  3 copies");
    healthy();
    targets[0].figures.lost_chunks = 2;
    targets[1].figures.lost_chunks = 1;
    expect_one(HEALTH_ERR, "LOST  3 chunks");
    healthy();
    status.leader = 3;
    status.checkpoint_error = slice_str("no space left");
    expect_one(HEALTH_ERR, "CHECKPOINT_FAILED  m3: no space left; its log grows until a checkpoint "
                           "succeeds; free some space or replace the disk");
}

/* A member's own checkpoint: a failed one is an error with its fix, once for the leader; one that
 * is overdue while entries come is a warning; an idle member and one without any are fine. */
static void checkpoints_of_members(void)
{
    struct msg_meta_member_r said = {.node = 2,
                                     .applied_index = 9,
                                     .checkpoint_index = 5,
                                     .checkpoint_age_ms = 1000,
                                     .checkpoint_every_ms = 600000};
    struct health_report r = {0};
    health_judge_member(&said, false, &r);
    said.checkpoint_age_ms = UINT64_MAX;
    health_judge_member(&said, false, &r);
    said.checkpoint_age_ms = said.checkpoint_lag_ms = 2 * 600000 + 60001;
    said.checkpoint_index = 9;
    health_judge_member(&said, false, &r);
    CU_ASSERT_EQUAL(r.health, HEALTH_OK);
    said.checkpoint_index = 5;
    health_judge_member(&said, false, &r);
    CU_ASSERT_EQUAL(r.health, HEALTH_WARN);
    CU_ASSERT_EQUAL(r.line_count, 1);
    CU_ASSERT_EQUAL(strncmp(r.lines[0].text, "CHECKPOINT_OLD  m2", 18), 0);
    said.checkpoint_error = slice_str("no space left");
    health_judge_member(&said, true, &r);
    CU_ASSERT_EQUAL(r.line_count, 1);
    health_judge_member(&said, false, &r);
    CU_ASSERT_EQUAL(r.health, HEALTH_ERR);
    CU_ASSERT_EQUAL(r.line_count, 2);
    CU_ASSERT_PTR_NOT_NULL(strstr(r.lines[1].text, "no space left"));
    CU_ASSERT_PTR_NOT_NULL(strstr(r.lines[1].text, "cairn meta checkpoint --node m2"));
    CU_ASSERT_STRING_EQUAL(r.lines[1].server, "m2");
    health_release(&r);
}

/* What counts is for how long entries have waited for a checkpoint, not the age of the last one. */
static void a_late_checkpoint_is_judged_by_its_lag(void)
{
    struct msg_meta_member_r said = {.node = 2,
                                     .applied_index = 9,
                                     .checkpoint_age_ms = 86400000,
                                     .checkpoint_every_ms = 600000,
                                     .checkpoint_lag_ms = 1000};
    struct health_report r = {0};
    health_judge_member(&said, false, &r);
    CU_ASSERT_EQUAL(r.line_count, 0);
    said.checkpoint_age_ms = UINT64_MAX;
    said.checkpoint_lag_ms = 86400000;
    health_judge_member(&said, false, &r);
    CU_ASSERT_EQUAL_FATAL(r.line_count, 1);
    CU_ASSERT_EQUAL(strncmp(r.lines[0].text, "CHECKPOINT_OLD  m2", 18), 0);
    health_release(&r);
}

static void a_late_schedule_warns(void)
{
    healthy();
    status.schedules_late = 1;
    status.late_path = slice_str("/home");
    status.late_why = slice_str("web1 is silent");
    expect_one(HEALTH_WARN,
               "SNAPSHOT_LATE  the scheduled snapshot of /home was not taken: web1 is silent;");
}

static void one_voter_on_three_machines_is_an_alarm(void)
{
    healthy();
    metas[1].voter = metas[2].voter = 0;
    expect_one(HEALTH_WARN, "FEW_METASERVERS  only 1 of 3");
    meta_count = 2;
    targets[2] = targets[1];
    targets[2].name = slice_str("c3");
    target_count = 3;
    CU_ASSERT_EQUAL(judge().line_count, 0); /* cairn dev */
    targets[0].address = slice_str("10.0.0.1:7101");
    targets[1].address = slice_str("10.0.0.2:7101");
    targets[2].address = slice_str("10.0.0.2:7102");
    CU_ASSERT_EQUAL(judge().line_count, 0);
    targets[2].address = slice_str("10.0.0.3:7101");
    expect_one(HEALTH_WARN, "FEW_METASERVERS  only 1 metaserver votes");
    meta_count = 3;
    metas[1].voter = metas[2].voter = 1;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    healthy(); /* two servers whose small third machine was removed */
    metas[0].address = slice_str("10.0.0.1:7001");
    metas[1].address = slice_str("10.0.0.2:7001");
    metas[2].voter = 0;
    expect_one(HEALTH_WARN, "FEW_METASERVERS  only 2 metaservers vote");
}

/* What an operator asked for is no alarm: it is told, and the state stays OK. Another server that
 * is away at the same time is one. */
static void orders_are_no_alarm(void)
{
    healthy();
    targets[0].state = TARGET_DOWN;
    targets[0].admin = TARGET_MAINTENANCE;
    targets[0].slots = 5;
    targets[0].admin_left_ms = 27 * 60000;
    status.shards_full = 7;
    status.shards_under = 1;
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.health, HEALTH_OK);
    CU_ASSERT_EQUAL(r.line_count, 1);
    CU_ASSERT_PTR_NOT_NULL(strstr(r.lines[0].text, "MAINTENANCE  c1 is offline for maintenance"));
    CU_ASSERT_PTR_NOT_NULL(strstr(r.lines[0].text, "27m00s"));
    targets[1].state = TARGET_DOWN;
    targets[1].admin = TARGET_ACTIVE;
    CU_ASSERT_EQUAL(judge().health, HEALTH_WARN);
    healthy(); /* maintenance without an end is easily forgotten */
    targets[0].name = slice_str("c1.1");
    targets[1].name = slice_str("c1.2");
    targets[0].admin = targets[1].admin = TARGET_MAINTENANCE;
    expect_one(HEALTH_OK, "MAINTENANCE  c1 is up, but");
    targets[1].state = TARGET_DOWN;
    CU_ASSERT_EQUAL(judge().health, HEALTH_OK);
    targets[1].heard_ms = 2 * 3600000;
    CU_ASSERT_EQUAL(judge().health, HEALTH_WARN);
    healthy();
    targets[0].admin = TARGET_DRAINING;
    targets[0].figures.bytes_used = 990;
    CU_ASSERT_EQUAL(judge().health, HEALTH_OK);
    targets[0].slots = 1;
    targets[0].state = TARGET_DOWN;
    expect_one(HEALTH_WARN, "SERVER_DOWN  c1");
    targets[0].slots = 0; /* drained, and switched off */
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.shards_under = status.shards_last_copy = 1; /* it is no excuse for missing copies */
    expect_one(HEALTH_WARN, "LAST_COPY  ");
    targets[1].state = TARGET_DOWN;
    targets[1].admin = TARGET_MAINTENANCE;
    CU_ASSERT_EQUAL(judge().health, HEALTH_OK);
    targets[0] = targets[1];
}

/* D32: a server without slots may have the last copy of a damaged file. */
static void damage_keeps_dead_servers(void)
{
    struct rec_note check = {.kind = NOTE_FILES_CHECKED, .table_version = 1};
    healthy();
    status.notes = (struct wire_list){.count = 1, .items = &check};
    targets[0].state = TARGET_DOWN;
    CU_ASSERT_TRUE(says("cairn server retire"));
    check.count = 1;
    struct health_report r = judge();
    CU_ASSERT_EQUAL_FATAL(r.line_count, 2);
    CU_ASSERT_PTR_NOT_NULL(strstr(r.lines[1].text, "it may hold data that the cluster has lost"));
    CU_ASSERT_PTR_NULL(strstr(r.lines[1].text, "retire"));
}

/* A drain that cannot go on warns, one that does not run does not. */
static void blocked_jobs_warn(void)
{
    struct rec_job_info infos[] = {{.job = 3, .kind = JOB_DRAIN, .state = JOB_PAUSED},
                                   {.job = 2, .kind = JOB_DRAIN, .state = JOB_RUNNING}};
    struct msg_job_list_r jobs, list = {.jobs = {.count = 2, .items = infos}};
    struct health_report report = {0};
    struct bytes bytes = {0};
    healthy();
    for (unsigned i = 0; i < 2; i++)
        infos[i].slots_blocked = 4;
    encode_job_list_r(&bytes, &list);
    CU_ASSERT_EQUAL(decode_job_list_r(bytes_slice(&bytes), &jobs), 0);
    health_judge_jobs(&status, &jobs, &report);
    CU_ASSERT_EQUAL(report.health, HEALTH_WARN);
    CU_ASSERT_EQUAL(report.line_count, 1);
    CU_ASSERT_EQUAL(strncmp(report.lines[0].text, "JOB_BLOCKED  d-2 ", 17), 0);
    health_release(&report);
    struct rec_job_blocked repair = {.job = 2, .reason = JOB_REPAIR, .slots = 4};
    list.blocked = (struct wire_list){.count = 1, .items = &repair};
    bytes_clear(&bytes);
    encode_job_list_r(&bytes, &list);
    CU_ASSERT_EQUAL(decode_job_list_r(bytes_slice(&bytes), &jobs), 0);
    health_judge_jobs(&status, &jobs, &report);
    CU_ASSERT_EQUAL(report.line_count, 0);
    bytes_release(&bytes);
}

/* An error stays an error when warnings follow it. */
static void worst_counts(void)
{
    healthy();
    status.shards_full = 6;
    status.shards_under = status.shards_unavailable = 1;
    targets[0].state = TARGET_DOWN;
    struct health_report r = judge();
    CU_ASSERT_EQUAL(r.health, HEALTH_ERR);
    CU_ASSERT_EQUAL(r.line_count, 2);
}

static void checks_of_files_are_judged(void)
{
    const int64_t day_ns = INT64_C(86400) * 1000000000;
    struct rec_note notes[] = {{.kind = NOTE_FOUNDED, .time_ns = day_ns},
                               {.kind = NOTE_BACKUP, .time_ns = 17 * day_ns},
                               {.kind = NOTE_FILES_CHECKED, .table_version = 7},
                               {.kind = NOTE_FORGOT, .table_version = 7}};
    healthy();
    status.notes = (struct wire_list){.count = 2, .items = notes};
    status.time_ns = 15 * day_ns;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.time_ns = notes[2].time_ns = 17 * day_ns;
    expect_one(HEALTH_WARN, "CHECK_DUE  no complete");
    status.notes.count = 4;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    notes[3].table_version = 8;
    expect_one(HEALTH_WARN, "CHECK_DUE  servers lost power");
    status.notes.count = 3;
    notes[2].count = 2;
    expect_one(HEALTH_ERR, "DAMAGED  2 files");
    notes[2].table_version = 0;
    CU_ASSERT_EQUAL(judge().line_count, 2);
    notes[2].count = 0;
    expect_one(HEALTH_WARN, "CHECK_DUE  servers lost power");
    healthy();
    targets[1].faults = DISK_ROTTED;
    expect_one(HEALTH_WARN, "ROTTING  silent corruption (bit rot) was found on c2");
}

static void a_missed_offsite_copy_warns(void)
{
    const int64_t day_ns = INT64_C(86400) * 1000000000;
    struct rec_note copy = {.kind = NOTE_OFFSITE, .time_ns = day_ns, .count = 1};
    healthy();
    status.notes = (struct wire_list){.count = 1, .items = &copy};
    status.time_ns = 3 * day_ns;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.time_ns = 4 * day_ns;
    expect_one(HEALTH_WARN, "OFFSITE_OLD  the last complete off-site backup is 3 days old");
    copy.count = 0;
    CU_ASSERT_EQUAL(judge().line_count, 0);
}

/* A new cluster has two days for its first backup. */
static void old_backups_warn(void)
{
    const int64_t day_ns = INT64_C(86400) * 1000000000;
    struct rec_note notes[] = {{.kind = NOTE_FOUNDED, .time_ns = day_ns},
                               {.kind = NOTE_BACKUP, .time_ns = 3 * day_ns}};
    healthy();
    status.notes = (struct wire_list){.count = 1, .items = notes};
    status.time_ns = 3 * day_ns;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.time_ns = 4 * day_ns;
    expect_one(HEALTH_WARN, "BACKUP_OLD  the metadata has never been backed up");
    status.notes.count = 2;
    CU_ASSERT_EQUAL(judge().line_count, 0);
    status.holds_deletes = 1;
    expect_one(HEALTH_WARN, "DELETES_HELD  ");
    status.holds_deletes = 0;
    status.shards_too_near = 2;
    expect_one(HEALTH_WARN, "TOO_NEAR  25 % of the data has copies on one server");
    status.holds_deletes = 1;
    status.cold_bytes = 1;
    CU_ASSERT_PTR_NOT_NULL(
        strstr(judge().lines[0].text, "cold files wait for: cairn meta restore"));
    status.holds_deletes = 0;
    status.cold_bytes = 0;
    status.shards_too_near = 0;
    status.trash_early_ns = status.time_ns - day_ns / 25;
    expect_one(HEALTH_WARN, "TRASH_SHORT  ");
    status.time_ns = 6 * day_ns;
    expect_one(HEALTH_WARN, "BACKUP_OLD  the metadata has not been backed up for 3 days");
}

static void a_replacement_is_not_advised_twice(void)
{
    struct rec_job_info drain = {
        .job = 4, .kind = JOB_DRAIN, .state = JOB_RUNNING, .targets = slice_of("\1\0\0\0", 4)};
    healthy();
    job_list.jobs = (struct wire_list){.count = 1, .items = &drain};
    targets[0].name = slice_str("n3.2");
    targets[1].name = slice_str("n3.4");
    targets[0].state = TARGET_FAILED;
    targets[0].directory = targets[1].directory = slice_str("/mnt/d2/cairn");
    expect_one(HEALTH_WARN,
               "DISK_FAILED  n3.2 (/mnt/d2) has failed, and is being replaced by n3.4 (job d-4);");
    CU_ASSERT_FALSE(says("cairn disk replace"));
    targets[1].directory = slice_str("/mnt/d4/cairn");
    drain.state = JOB_PAUSED;
    CU_ASSERT_TRUE(says("is being drained (job d-4);") && says("cairn job resume d-4"));
    drain.state = JOB_CANCELLED;
    CU_ASSERT_TRUE(says("cairn disk replace n3.2 /mnt/d2"));
}

static void the_class_that_lacks_disks_is_named(void)
{
    healthy();
    targets[0].state = TARGET_OUT;
    targets[0].disk_class = CLASS_SSD;
    targets[0].slots_blocked = targets[1].slots_last = status.shards_under =
        status.shards_last_copy = 1;
    expect_one(HEALTH_WARN, "LAST_COPY  ");
    CU_ASSERT_TRUE(says("add a server with a disk of class ssd"));
    healthy();
    status.layout_unformed = layout_of(CLASS_SSD, 2);
    expect_one(HEALTH_ERR, "TOO_FEW_SERVERS  files with ");
}

static struct rec_note gateway_note(unsigned place, const char *name, enum gateway_state state)
{
    return (struct rec_note){.kind = (uint8_t)(NOTE_GATEWAY + place),
                             .count = state,
                             .machine = slice_str(name),
                             .address = slice_str("10.0.0.100")};
}

static void gateways_need_a_standby(void)
{
    const int64_t second_ns = 1000000000;
    struct rec_note notes[] = {gateway_note(0, "g1", GATEWAY_SERVING),
                               gateway_note(5, "g2", GATEWAY_STANDBY)};
    healthy();
    status.time_ns = 60 * second_ns;
    status.notes = (struct wire_list){.count = 1, .items = notes};
    expect_one(HEALTH_WARN, "GATEWAY_ALONE  g1 serves 10.0.0.100 ");
    CU_ASSERT_TRUE(says("has no standby"));
    status.notes.count = 2;
    CU_ASSERT_EQUAL(judge().line_count, 0);

    notes[1].address = slice_str("10.0.0.101"); /* a standby for another address is no help */
    CU_ASSERT_EQUAL(judge().line_count, 2);
    notes[1] = gateway_note(5, "g2", GATEWAY_FAILED);
    CU_ASSERT_TRUE(says("g2 is not ready (failed)"));

    notes[1] = gateway_note(5, "g2", GATEWAY_SERVING); /* g1 has died */
    notes[1].time_ns = 10 * second_ns;
    expect_one(HEALTH_WARN, "GATEWAY_ALONE  g2 serves ");
    CU_ASSERT_TRUE(says("g1 is not ready (silent)"));
    status.time_ns = 80 * second_ns;
    expect_one(HEALTH_WARN, "GATEWAY_DOWN  no gateway serves 10.0.0.100,");

    struct rec_site site = {.role = SITE_STANDBY}; /* the gateways have moved to the other site */
    status.site = (struct wire_list){.count = 1, .items = &site};
    CU_ASSERT_FALSE(says("GATEWAY_DOWN"));
}

#define TESTS(T)                               \
    T(a_replacement_is_not_advised_twice)      \
    T(the_class_that_lacks_disks_is_named)     \
    T(all_well_is_ok)                          \
    T(disks_are_no_servers)                    \
    T(the_worst_is_not_hidden)                 \
    T(dead_servers_warn)                       \
    T(a_dead_machine_is_one_warning)           \
    T(storm_is_told)                           \
    T(last_copies_are_named)                   \
    T(new_leader_does_not_know)                \
    T(lost_copies_and_checkpoints)             \
    T(one_voter_on_three_machines_is_an_alarm) \
    T(orders_are_no_alarm)                     \
    T(damage_keeps_dead_servers)               \
    T(a_late_schedule_warns)                   \
    T(blocked_jobs_warn)                       \
    T(checks_of_files_are_judged)              \
    T(a_missed_offsite_copy_warns)             \
    T(gateways_need_a_standby)                 \
    T(old_backups_warn)                        \
    T(worst_counts)                            \
    T(checkpoints_of_members)                  \
    T(a_late_checkpoint_is_judged_by_its_lag)
CU_TestInfo tests_health[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
