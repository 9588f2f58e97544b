/* Drills with wrong clocks (docs/internals/time.md). */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/batch.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define DECADES_US ((int64_t)(30 * YEAR))

static void remove_file(const char *name)
{
    must_call(CALL(unlink, .inode = inode_of("d"), .name = name));
    must_call(CALL(sync, .inode = ROOT_INODE));
}

static bool is_in_trash(const char *name)
{
    return strstr(run_on(site.admin, MINUTE, "cairn trash ls cairn:/d/%s", name).text, " ago ") !=
           NULL;
}

static void the_leader_has_a_wrong_clock(void)
{
    struct sample s = sample_create("d/file", 100);
    (void)sample_create("d/early", 100);
    remove_file("early");
    for (int64_t error_us = -DECADES_US; error_us <= DECADES_US; error_us += 2 * DECADES_US) {
        struct host *h = watch.leader->host;
        times_set(h, error_us);
        world_sleep_us(5 * SECOND);
        EXPECT(sample_touch(&s));
        (void)sample_create("d/meanwhile", 100);
        remove_file("meanwhile");
        EXPECT(health_says("CLOCK_SKEW"));
        times_set(h, -error_us);
        world_sleep_us(MINUTE);
        EXPECT(sample_touch(&s) && is_in_trash("early") && is_in_trash("meanwhile"));
    }
    EXPECT(!health_says("CLOCK_"));
}

static void start_others_late(void *arg)
{
    (void)arg;
    await_line(metaserver(0), " leader.ready ");
    world_sleep_us(1500 * MS);
    chunkservers_start(1, site.server_count);
}

/* A change reaches the only metaserver before the other clocks do. */
static void a_boot_with_a_wrong_clock(void)
{
    struct machine *server = site.servers[0];
    (void)sample_create("d/early", 100);
    remove_file("early");
    world_sleep_us(5 * SECOND);
    machine_cut_power(server);
    chunkservers_kill(1, site.server_count);
    times_set(server->host, world_one_in(2) ? DECADES_US : -DECADES_US);
    world_sleep_us(10 * SECOND);
    machine_return_power(server);
    world_spawn(start_others_late, NULL);
    struct call *mkdir = CALL(mkdir, .inode = ROOT_INODE, .name = "new");
    must_call(mkdir);
    EXPECT(is_true_time(mkdir->attr.ctime_ns));
    world_sleep_us(MINUTE);
    EXPECT(is_in_trash("early") && !health_says("CLOCK_JUMPED"));
}

/* The heartbeats that have waited for the only metaserver show the time before its suspension. */
static void old_reports_are_no_jump(void)
{
    struct daemon *d = &site.servers[0]->daemons[METASERVER];
    struct sample s = sample_create("d/file", 100);
    d->pauses++;
    daemon_settle(d);
    world_sleep_us(600 * MS);
    times_pass(2 * DAY);
    d->pauses--;
    daemon_settle(d);
    world_sleep_us(10 * SECOND);
    EXPECT(sample_touch(&s) && !health_says("CLOCK_"));
}

/* Returns how many of its snapshots are from the true past. */
static unsigned count_past_snapshots(void)
{
    unsigned count = 0;
    size_t i;
    json_t *listed = ask("snapshot ls"), *entry;
    json_array_foreach(json_object_get(listed, "snapshots"), i, entry) count +=
        strncmp(json_string_value(json_object_get(entry, "time")), "2027-", 5) == 0;
    json_decref(listed);
    return count;
}

static void all_clocks_jump(void)
{
    struct sample s = sample_create("d/file", 100);
    insist(GOOD, "snapshot schedule cairn:/d --monthly 3");
    for (unsigned days = 0; days < 4 * 30; days += 5) {
        times_pass(5 * DAY);
        world_sleep_us(10 * SECOND);
    }
    (void)sample_create("d/early", 100);
    remove_file("early");
    EXPECT(count_past_snapshots() == 3 && !health_says("CLOCK_"));
    for (unsigned jump = 0; jump < 3; jump++) {
        times_set(NULL, (int64_t)YEAR);
        world_sleep_us(20 * SECOND);
        make_leader(site.servers[jump]);
        EXPECT(!sample_touch(&s) && health_says("CLOCK_JUMPED"));
    }
    (void)sample_create("d/future", 100);
    remove_file("future");
    times_set(NULL, -3 * (int64_t)YEAR);
    world_sleep_us(20 * SECOND);
    (void)sample_create("d/late", 100);
    remove_file("late");
    EXPECT(sample_touch(&s));

    insist(GOOD, "cluster accept-time --yes");
    world_sleep_us(20 * SECOND);
    EXPECT(count_past_snapshots() == 3 && !health_says("CLOCK_"));
    EXPECT(is_in_trash("early") && is_in_trash("future") && is_in_trash("late"));
    for (unsigned day = 0; day < 2; day++) {
        times_pass(DAY + HOUR);
        world_sleep_us(20 * SECOND);
    }
    EXPECT(!is_in_trash("future") && !is_in_trash("late"));
}

/* The true time reaches the snapshots that a wrong clock has dated. */
static void a_snapshot_from_the_future_replaces_none(void)
{
    insist(GOOD, "snapshot schedule cairn:/d --hourly 2");
    times_set(NULL, 4 * (int64_t)HOUR);
    for (unsigned hour = 0; hour < 3; hour++) {
        world_sleep_us(20 * SECOND);
        times_pass(HOUR);
    }
    times_set(NULL, -4 * (int64_t)HOUR);
    world_sleep_us(20 * SECOND);
    insist(GOOD, "cluster accept-time --yes");
    for (unsigned hour = 0; hour < 6; hour++) {
        uint64_t index = watch.index;
        struct call *mkdir =
            CALL(mkdir, .inode = inode_of("d"), .name = (char[]){(char)('a' + hour), 0});
        must_call(mkdir);
        times_pass(HOUR);
        world_sleep_us(MINUTE);
        EXPECT(watch.index < index + 40);
        struct outcome o = run_on(site.admin, MINUTE, "cairn snapshot ls cairn:/d/%s", mkdir->name);
        EXPECT(strstr(o.text, "auto-"));
    }
}

static void a_disk_goes_back_to_before_a_wrong_clock(void)
{
    struct batch b = batch_create();
    chunkservers_stop(0, 1);
    directory_save(0, TARGET_DIRECTORY);
    times_set(site.servers[0]->host, DECADES_US);
    chunkservers_start(0, 1);
    expect_healing();
    batch_rewrite(&b);
    chunkservers_stop(0, 1);
    times_set(site.servers[0]->host, -DECADES_US);
    directory_put_back(0, TARGET_DIRECTORY);
    chunkservers_start(0, 1);
    expect_healing();
    chunkservers_stop(1, 2);
    batch_check(&b);
}

/* D2: its incarnations no longer come from the clock. No leader sees the disk leave. */
static void a_disk_goes_back_after_a_wrong_clock(void)
{
    struct batch b = batch_create();
    chunkservers_stop(0, 1);
    times_set(site.servers[0]->host, DECADES_US);
    chunkservers_start(0, 1);
    expect_healing();
    chunkservers_stop(0, 1);
    times_set(site.servers[0]->host, -DECADES_US);
    directory_save(0, TARGET_DIRECTORY);
    chunkservers_start(0, 1);
    expect_healing();
    batch_rewrite(&b);
    daemon_kill(metaserver(0));
    chunkservers_kill(0, 1);
    directory_put_back(0, TARGET_DIRECTORY);
    chunkservers_start(0, 1);
    daemon_start(metaserver(0));
    expect_healing();
    chunkservers_stop(1, 2);
    batch_check(&b);
}

static void restart_with_option(unsigned number, const char *option)
{
    struct machine *server = site.servers[number];
    char text[2048];
    size_t size = files_read(server->host, METASERVER_CONF, 0, text, sizeof text / 2);
    (void)snprintf(text + size, sizeof text - size, "%s", option);
    daemon_stop(metaserver(number));
    files_write(server->host, METASERVER_CONF, slice_str(text));
    daemon_start(metaserver(number));
    expect_healing();
}

/* Only the leader has this option. It is cut off with its chunkserver, whose lease must end before
 * the others go on without it. */
static void expect_lease_of_the_others(const char *option)
{
    struct machine *server = site.servers[1];
    restart_with_option(1, option);
    make_leader(server);
    chunkservers_stop(1, 2);
    chunkservers_start(1, 2);
    expect_healing();
    EXPECT(watch.leader == server && !daemon_has_logged(chunkserver(1), " lease.lost "));

    site.bad_path_count++;
    server->host->loss_percent = 100;
    world_sleep_us(4500 * MS);
    EXPECT(daemon_has_logged(chunkserver(1), " lease.lost "));
    server->host->loss_percent = 0;
    site.bad_path_count--;
    expect_healing();
}

static void one_metaserver_has_a_long_election(void)
{
    expect_lease_of_the_others("[raft]\nelection = 20s\n");
}

static void one_metaserver_has_a_long_lease(void)
{
    expect_lease_of_the_others("[cluster]\nlease = 20s\n");
}

/* A chunkserver with a slow clock counts a long lease seconds longer, so the leader must wait. */
static void a_long_lease_has_a_long_margin(void)
{
    restart_with_option(0, "[cluster]\nlease = 24s\n");
    world_sleep_us(5 * SECOND);
    site.bad_path_count++;
    site.servers[1]->host->loss_percent = 100;
    await_line(chunkserver(1), " lease.lost ");
    uint64_t lost_us = world_now_us();
    await_line(metaserver(0), " target.offline ");
    EXPECT(world_now_us() > lost_us + 3 * SECOND);
    site.servers[1]->host->loss_percent = 0;
    site.bad_path_count--;
    expect_healing();
}

/* Terms start from the clock, and never fall again. From 2106 on they have more than 32 bits. */
static void a_metaserver_boots_in_the_next_century(void)
{
    const int64_t error_us = (int64_t)(90 * YEAR);
    struct batch b = batch_create_of(BATCH_FILES_MAX, 0);
    insist(GOOD, "storage set -r cairn:/d --replicas 3 --wait");
    daemon_stop(metaserver(0));
    times_set(site.servers[0]->host, error_us);
    daemon_start(metaserver(0));
    await_line(metaserver(0), " leader.ready ");
    times_set(site.servers[0]->host, -error_us);
    world_sleep_us(20 * SECOND);
    insist(GOOD, "storage set -r cairn:/d --replicas 2 --wait --yes");
    batch_check(&b);
}

/* The administrator confirms the right date. */
static void the_trash_outlives_a_clock_that_was_behind(void)
{
    times_set(NULL, -DECADES_US);
    world_sleep_us(20 * SECOND);
    (void)sample_create("d/meanwhile", 100);
    remove_file("meanwhile");
    times_set(NULL, DECADES_US);
    world_sleep_us(20 * SECOND);
    insist(GOOD, "cluster accept-time --yes");
    world_sleep_us(20 * SECOND);
    EXPECT(is_in_trash("meanwhile"));
}

static void expect_expiry_of(const char *name)
{
    EXPECT(is_in_trash(name) && !health_says("CLOCK_"));
    times_pass(DAY + HOUR);
    world_sleep_us(20 * SECOND);
    EXPECT(!is_in_trash(name));
}

/* The clocks are corrected at a boot, which passes for an outage. Little is then left of the hold.
 */
static void the_trash_outlives_a_shortened_hold(void)
{
    const int64_t error_us = (int64_t)(7 * DAY - 2 * MINUTE);
    (void)sample_create("d/file", 100);
    remove_file("file");
    times_set(NULL, -error_us);
    world_sleep_us(20 * SECOND);
    daemon_kill(metaserver(0));
    times_set(NULL, error_us);
    daemon_start(metaserver(0));
    world_sleep_us(3 * MINUTE);
    expect_expiry_of("file");
}

/* Two servers boot with dead batteries, so the median is wrong, and no other clock agrees with it.
 * The administrator corrects the clocks at the next boot, so no leader sees the step. */
static void clocks_are_behind_and_disagree(void)
{
    struct sample s = sample_create("d/file", 100);
    insist(GOOD, "snapshot create cairn:/d first");
    sample_store(&s, 0, 100);
    times_set(site.servers[0]->host, -DECADES_US);
    times_set(site.servers[1]->host, -(int64_t)YEAR);
    world_sleep_us(20 * SECOND);
    insist(GOOD, "snapshot restore cairn:/d first --yes");
    remove_file("file");

    for (unsigned i = 0; i < site.server_count; i++)
        daemon_kill(metaserver(i));
    times_set(site.servers[0]->host, DECADES_US);
    times_set(site.servers[1]->host, (int64_t)YEAR);
    for (unsigned i = 0; i < site.server_count; i++)
        daemon_start(metaserver(i));
    world_sleep_us(MINUTE);
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn snapshot ls").text, "before-restore-"));
    expect_expiry_of("file");
}

/* The only metaserver has no battery, and boots with the time of its shutdown. That fits the log,
 * so it serves before it has heard the other clocks. */
static void remove_with_an_old_clock(void)
{
    (void)sample_create("d/file", 100);
    daemon_kill(metaserver(0));
    chunkservers_kill(0, site.server_count);
    times_pass(2 * DAY);
    times_set(site.servers[0]->host, -2 * (int64_t)DAY);
    daemon_start(metaserver(0));
    world_sleep_us(5 * SECOND);
    insist(GOOD, "rm cairn:/d/file");
}

static void a_clock_has_missed_an_outage(void)
{
    remove_with_an_old_clock();
    chunkservers_start(0, site.server_count);
    world_sleep_us(20 * SECOND);
    times_set(site.servers[0]->host, 2 * (int64_t)DAY);
    world_sleep_us(5 * SECOND);
    expect_expiry_of("file");
}

/* The next leader sees only an outage of two days. */
static void a_reboot_corrects_that_clock(void)
{
    remove_with_an_old_clock();
    daemon_kill(metaserver(0));
    times_set(site.servers[0]->host, 2 * (int64_t)DAY);
    daemon_start(metaserver(0));
    chunkservers_start(0, site.server_count);
    world_sleep_us(20 * SECOND);
    expect_expiry_of("file");
}

static int64_t time_of_new_link(struct machine *client, const char *name)
{
    struct call *link =
        CALL(symlink, .inode = inode_of("d"), .name = name, .size = 1, .data = (uint8_t[]){'x'});
    EXPECT(mount_call(client, link) == 0);
    return link->attr.ctime_ns;
}

/* Each leader uses its own clock, because both are within 4 s of the median. The hosts differ by up
 * to a second from the start. */
static void times_ascend_across_a_failover(void)
{
    struct machine *next = site.servers[watch.leader == site.servers[0]];
    struct sample s = sample_create("other", 100);
    times_set(watch.leader->host, 2900 * (int64_t)MS);
    times_set(next->host, -2900 * (int64_t)MS);
    world_sleep_us(5 * SECOND);
    int64_t before_ns = time_of_new_link(site.clients[0], "before");
    must_call(CALL(sync, .inode = ROOT_INODE));
    make_leader(next);
    insist(GOOD, "mv cairn:/other cairn:/moved");
    EXPECT(times_look(site.clients[0], s.inode).attr.ctime_ns > before_ns);
}

static struct wire_attr attributes_of(uint64_t inode)
{
    struct call *getattr = CALL(getattr, .inode = inode);
    must_call(getattr);
    return getattr->attr;
}

/* After a step back, old times lie a few seconds ahead. The mount shows its own changes without
 * asking the leader. */
static void a_mount_changes_times_that_are_just_ahead(void)
{
    struct sample s = sample_create("d/file", 100);
    uint64_t dir = inode_of("d");
    (void)times_look(site.clients[0], dir);
    (void)times_look(site.clients[0], s.inode);
    times_set(NULL, -18 * (int64_t)SECOND);
    world_sleep_us(3 * SECOND);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    world_sleep_us(9 * SECOND);

    struct wire_attr before = attributes_of(dir);
    (void)time_of_new_link(site.clients[0], "link");
    EXPECT(attributes_of(dir).mtime_ns != before.mtime_ns);
    before = attributes_of(s.inode);
    EXPECT(sample_write(&s, handle, 0, 100) == 0);
    EXPECT(attributes_of(s.inode).ctime_ns != before.ctime_ns);
    EXPECT(sample_sync(handle) == 0);
    must_call(CALL(release, .handle = handle));
    times_set(NULL, 18 * (int64_t)SECOND);
}

static void the_trash_expires_without_one_server(void)
{
    (void)sample_create("d/early", 100);
    remove_file("early");
    machine_cut_power(site.servers[2]);
    world_sleep_us(2 * MINUTE);
    times_pass(2 * DAY);
    world_sleep_us(20 * SECOND);
    EXPECT(!is_in_trash("early"));
}

/* Its chunkserver still has the old name. Two clocks are a tie, so nothing may expire. */
static void a_renamed_server_has_one_vote(void)
{
    struct machine *server = site.servers[0];
    char first_letter = server->host->name[0];
    (void)sample_create("d/early", 100);
    remove_file("early");
    world_sleep_us(5 * SECOND);
    machine_cut_power(server);
    server->host->name[0] = 'x';
    times_set(server->host, 3 * (int64_t)DAY);
    machine_return_power(server);
    world_sleep_us(MINUTE);
    server->host->name[0] = first_letter;
    EXPECT(is_in_trash("early"));
}

/* Sets all clocks, and waits until the leader has noticed. */
static void jump_all(int64_t by_us)
{
    times_set(NULL, by_us);
    world_sleep_us(20 * SECOND);
}

static void a_backup_from_the_future_is_not_recent(void)
{
    jump_all((int64_t)YEAR);
    insist(GOOD, "offsite done");
    EXPECT(!health_says("OFFSITE_OLD"));
    jump_all(-(int64_t)YEAR);
    times_pass(4 * DAY);
    world_sleep_us(20 * SECOND);
    EXPECT(health_says("OFFSITE_OLD"));
}

static void a_scrub_from_the_future_is_not_recent(void)
{
    (void)batch_create();
    jump_all((int64_t)YEAR);
    insist(GOOD, "cluster accept-time --yes");
    world_sleep_us(5 * SECOND);
    insist(GOOD, "scrub --wait");
    jump_all(-(int64_t)YEAR);
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn status").text, "the last pass ended 364d"));
}

static void count_moved_copy(void *count, const char *path)
{
    *(unsigned *)count += strstr(path, "/trash/") != NULL;
}

static unsigned count_moved_copies(void)
{
    unsigned count = 0;
    files_walk(site.servers[2]->host, TARGET_DIRECTORY, count_moved_copy, &count);
    return count;
}

/* During a hold the leader tells no time, so a resync dates trash/ by its server's own clock. */
static void moved_copies_outlive_a_clock_that_was_behind(void)
{
    insist(GOOD, "config set trash_keep 0s --yes");
    struct batch b = batch_create_of(BATCH_FILES_MAX, 0);
    expect_healing();
    jump_all(2 * (int64_t)HOUR);
    chunkservers_stop(2, 3);
    for (unsigned i = 0; i < b.count; i++)
        remove_file(b.files[i].path + strlen("d/"));
    world_sleep_us(20 * SECOND); /* the other disks delete the chunks */
    (void)batch_create_of(BATCH_FILES_MAX, 0);
    times_set(site.servers[2]->host, -DECADES_US);
    chunkservers_start(2, 3);
    AWAIT(count_moved_copies() > 0);
    times_set(site.servers[2]->host, DECADES_US);
    insist(GOOD, "cluster accept-time --yes");
    world_sleep_us(70 * SECOND);
    EXPECT(count_moved_copies() > 0);
    times_pass(DAY + HOUR);
    AWAIT(count_moved_copies() == 0);
}

static void a_restore_in_the_future_holds_no_snapshots(void)
{
    struct sample s = sample_create("d/file", 100);
    insist(GOOD, "snapshot create cairn:/d first");
    sample_store(&s, 0, 100);
    jump_all((int64_t)YEAR);
    insist(GOOD, "snapshot restore cairn:/d first --yes");
    jump_all(-(int64_t)YEAR);
    insist(GOOD, "cluster accept-time --yes");
    insist(GOOD, "snapshot schedule cairn:/d --hourly 2");
    for (unsigned hour = 0; hour < 4; hour++) {
        times_pass(HOUR);
        world_sleep_us(20 * SECOND);
    }
    EXPECT(count_past_snapshots() == 1 + 2);
}

static void the_audit_log_is_searched_across_a_jump(void)
{
    insist(GOOD, "config set audit_size 1M");
    insist(GOOD, "mkdir cairn:/d/early");
    jump_all(-(int64_t)YEAR);
    for (unsigned i = 0; i < 10; i++)
        insist(GOOD, "mkdir cairn:/d/meanwhile%u", i);
    jump_all((int64_t)YEAR);
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn audit --since 1h").text, "/d/early"));
}

static void a_copy_with_a_wrong_clock_spares_others(void)
{
    struct sample running = sample_create("d/.cairn-cp-00000001-1-1-0", 100);
    make_directory("source");
    (void)sample_create("source/file", 100);
    times_set(site.admin, 30 * (int64_t)DAY);
    insist(GOOD, "sync cairn:/source cairn:/d");
    EXPECT(sample_try(site.clients[1], &running) == 0 && inode_of(running.path) == running.inode);
}

const struct drill time_drills[] = {
    DRILL(the_leader_has_a_wrong_clock, 3, 1, 2, .metaservers = 3),
    DRILL(a_boot_with_a_wrong_clock, 3, 1, 2),
    DRILL(old_reports_are_no_jump, 3, 1, 2),
    DRILL(all_clocks_jump, 3, 1, 2, .metaservers = 3),
    DRILL(a_snapshot_from_the_future_replaces_none, 3, 1, 2),
    DRILL(a_disk_goes_back_to_before_a_wrong_clock, 3, 1, 2, .metaservers = 3),
    DRILL(a_disk_goes_back_after_a_wrong_clock, 2, 1, 2),
    DRILL(one_metaserver_has_a_long_election, 3, 1, 2, .metaservers = 3),
    DRILL(one_metaserver_has_a_long_lease, 3, 1, 2, .metaservers = 3),
    DRILL(a_long_lease_has_a_long_margin, 3, 1, 2, .metaservers = 1),
    DRILL(a_metaserver_boots_in_the_next_century, 3, 1, 2),
    DRILL(the_trash_outlives_a_clock_that_was_behind, 3, 1, 2),
    DRILL(the_trash_outlives_a_shortened_hold, 2, 1, 2),
    DRILL(clocks_are_behind_and_disagree, 3, 1, 2, .metaservers = 3),
    DRILL(a_clock_has_missed_an_outage, 3, 1, 2),
    DRILL(a_reboot_corrects_that_clock, 3, 1, 2),
    DRILL(times_ascend_across_a_failover, 3, 1, 2, .metaservers = 3),
    DRILL(a_mount_changes_times_that_are_just_ahead, 2, 1, 2),
    DRILL(the_trash_expires_without_one_server, 3, 1, 2, .metaservers = 3),
    DRILL(a_renamed_server_has_one_vote, 2, 1, 2),
    DRILL(a_backup_from_the_future_is_not_recent, 2, 1, 2),
    DRILL(a_scrub_from_the_future_is_not_recent, 2, 1, 2),
    DRILL(moved_copies_outlive_a_clock_that_was_behind, 3, 1, 3),
    DRILL(a_restore_in_the_future_holds_no_snapshots, 2, 1, 2),
    DRILL(the_audit_log_is_searched_across_a_jump, 2, 1, 2),
    DRILL(a_copy_with_a_wrong_clock_spares_others, 2, 1, 2),
    {NULL, NULL, {0}},
};
