/* Drills in which the directories of metaservers come back from a copy (D4), or in which a leader
 * cannot know yet whether they have. */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/batch.h"
#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum { METASERVERS = 3 }; /* on the first servers */

static const char *directory_of(unsigned server)
{
    static char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "/var/lib/cairn/m%u", site.servers[server]->meta_id);
    return path;
}

static void each_metaserver(void (*fn)(struct daemon *d))
{
    for (unsigned i = 0; i < METASERVERS; i++)
        fn(metaserver(i));
}

/* Two old ones may outvote the third, which then exits, and is refilled. Returns whether the old
 * state has won. */
static bool start_with_old_metaservers(unsigned count)
{
    struct daemon *newer = metaserver(2);
    site.has_gone_back = true;
    mount_on_disaster();
    watch.index = 0;
    watch.leader = NULL;
    each_metaserver(daemon_start);
    newer->may_exit = count == 2;
    AWAIT(watch.leader != NULL);
    if (count == 3)
        return true;
    while (daemon_runs(newer) && !daemon_has_logged(newer, " leader.ready ") && count == 2)
        world_sleep_us(MS);
    if (daemon_runs(newer))
        return false;
    EXPECT(daemon_has_logged(newer, " meta.other_history "));
    daemon_kill(newer);
    files_remove(site.servers[2]->host, directory_of(2));
    daemon_start(newer);
    return true;
}

static void copy_all_metaservers(void)
{
    each_metaserver(daemon_stop);
    for (unsigned i = 0; i < METASERVERS; i++)
        directory_save(i, directory_of(i));
    each_metaserver(daemon_start);
}

static void roll_all_metaservers_back(void)
{
    each_metaserver(daemon_stop);
    for (unsigned i = 0; i < METASERVERS; i++)
        directory_put_back(i, directory_of(i));
    (void)start_with_old_metaservers(METASERVERS);
}

static int try_mkdir(void)
{
    return mount_call(site.clients[1], CALL(mkdir, .inode = ROOT_INODE, .name = "new"));
}

/* Only a recovery keeps the old state, because it skips the numbers of the lost history. */
static void keep_old_state(void)
{
    struct machine *survivor = watch.leader;
    insist(EXITS(EXIT_REFUSED), "config set hold_deletes 0 --yes");
    insist(EXITS(EXIT_REFUSED), "config set hold_deletes --default --yes");
    disaster_lose_metaservers(survivor);
    site.meta_count = 1;
    AWAIT(disaster_try_revival(survivor, NULL, false).status == 0);
    daemon_start(&survivor->daemons[METASERVER]);
    remount();
    expect_healing();
    EXPECT(!health_says("ROLLED_BACK"));
    finish_restore();
}

/* The names are those of the copy, and newer chunks stay. An inode number that is given out again
 * must not find the chunks of the file that had it. */
static void put_back_metaservers(unsigned count)
{
    batch_prepare_site();
    struct batch b = batch_create();
    each_metaserver(daemon_stop);
    for (unsigned i = 0; i < count; i++)
        directory_save(i, directory_of(i));
    each_metaserver(daemon_start);
    batch_rewrite(&b);
    struct batch later = batch_create();
    batch_check(&later);     /* both mounts know of them */
    chunkservers_stop(0, 1); /* and the chunkservers have a newer table */
    chunkservers_start(0, 1);
    expect_healing();

    unsigned lives[] = {mount_life(site.clients[0]), mount_life(site.clients[1])};
    each_metaserver(daemon_stop);
    for (unsigned i = 0; i < count; i++)
        directory_put_back(i, directory_of(i));
    bool is_older = start_with_old_metaservers(count);
    for (unsigned i = 0; i < 2 && is_older; i++)
        AWAIT(mount_life(site.clients[i]) > lives[i] && mount_is_up(site.clients[i]));
    batch_check(&b);
    if (!is_older)
        batch_check(&later);
    for (unsigned i = 0; i < BATCH_FILES && is_older; i++)
        EXPECT(mount_call(site.clients[1], CALL(lookup, .inode = inode_of("d"),
                                                .name = later.files[i].path + strlen("d/"))) ==
               -ERR_NO_ENTRY);
    world_sleep_us(2 * MINUTE); /* two inventories */
    EXPECT(batch_replica_count(&later) == BATCH_FILES * site.replicas);
    EXPECT(!health_says("DELETES_HELD") && health_says("ROLLED_BACK") == is_older);
    if (is_older)
        keep_old_state();
    EXPECT(check_metadata());

    struct batch fresh = batch_create_of(2 * BATCH_FILES, 1);
    for (unsigned i = 0; i < fresh.count; i++) /* every second one has a hole */
        sample_store(&fresh.files[i], i % 2 * 50000, 1000);
    expect_healing();
    batch_check(&fresh);
}

static void one_metaserver_from_a_copy(void)
{
    put_back_metaservers(1);
}

static void two_metaservers_from_a_copy(void)
{
    put_back_metaservers(2);
}

static void all_metaservers_from_a_copy(void)
{
    put_back_metaservers(3);
}

/* The rolled-back metaservers run for a while, and change their leader. */
static void restore_after_a_rollback(void)
{
    batch_prepare_site();
    struct batch b = batch_create();
    copy_all_metaservers();
    for (unsigned i = 0; i < 4; i++)
        batch_rewrite(&b);
    struct batch later = batch_create();
    chunkservers_stop(0, site.server_count); /* which writes their labels */
    chunkservers_start(0, site.server_count);
    expect_healing();
    const struct backup *right = make_backup();

    roll_all_metaservers_back();
    AWAIT(health_says("ROLLED_BACK"));
    expect_healing();
    for (unsigned i = 0; i < 2; i++) {
        make_leader(site.servers[i]);
        world_sleep_us(10 * SECOND);
        EXPECT(health_says("before the rollback") && !health_says("--finish"));
        insist(EXITS(EXIT_REFUSED), "meta backup /var/lib/cairn/backups");
        insist(EXITS(EXIT_REFUSED), "meta restore --finish");
    }
    chunkservers_stop(0, site.server_count);
    chunkservers_start(0, site.server_count);
    expect_healing();

    disaster_lose_metaservers(NULL);
    restore_backup(right, false);
    world_sleep_us(MINUTE);
    EXPECT(!health_says("WENT_BACK") && !health_says("ROLLED_BACK"));
    batch_check(&b);
    batch_check(&later);
    finish_restore();
}

/* Each command of an operator takes a log entry. */
static void overtake(uint64_t lost_index)
{
    for (unsigned i = 0; watch.index <= lost_index; i++)
        insist(GOOD, "config set clients_first %u", i % 2);
}

/* Returns the last index of the lost history. The chunkservers stay down. */
static uint64_t roll_back_without_disks(void)
{
    batch_prepare_site();
    struct batch b = batch_create();
    copy_all_metaservers();
    for (unsigned i = 0; i < 4; i++)
        batch_rewrite(&b);
    world_sleep_us(10 * SECOND);
    chunkservers_stop(0, site.server_count); /* which writes their labels */
    uint64_t lost_index = watch.index;

    roll_all_metaservers_back();
    return lost_index;
}

/* First no disk is there to show the rollback. Later the log has overtaken all disks. */
static void no_backup_after_a_rollback(void)
{
    uint64_t lost_index = roll_back_without_disks();
    world_sleep_us(10 * SECOND);
    EXPECT(CAIRN("meta backup /var/lib/cairn/backups") == EXIT_REFUSED);

    chunkservers_start(0, site.server_count);
    AWAIT(health_says("ROLLED_BACK"));
    expect_healing();
    overtake(lost_index);
    make_leader(site.servers[watch.leader == site.servers[0]]);
    world_sleep_us(10 * SECOND);
    EXPECT(health_says("ROLLED_BACK"));
    EXPECT(CAIRN("meta backup /var/lib/cairn/backups") == EXIT_REFUSED);

    keep_old_state();
    insist(GOOD, "config set hold_deletes 1");
    EXPECT(!health_says("ROLLED_BACK") && CAIRN("meta backup /var/lib/cairn/backups") == EXIT_GOOD);
}

/* The leader that meets them has begun its term after that. */
static void the_log_overtakes_disks_that_are_down(void)
{
    uint64_t lost_index = roll_back_without_disks();
    world_sleep_us(10 * SECOND);
    overtake(lost_index);
    each_metaserver(daemon_stop);
    each_metaserver(daemon_start);
    world_sleep_us(10 * SECOND);
    chunkservers_start(0, site.server_count);
    world_sleep_us(20 * SECOND);
    EXPECT(health_says("ROLLED_BACK"));
    keep_old_state();
}

/* A write would go to chunks that the right backup has, too. This one begins before any disk has
 * shown the rollback. */
static void no_write_after_a_rollback(void)
{
    uint8_t bytes[100] = {1};
    batch_prepare_site();
    struct batch b = batch_create();
    copy_all_metaservers();
    for (unsigned i = 0; i < 4; i++)
        batch_rewrite(&b);
    overtake(watch.index + 100);
    const struct backup *right = make_backup();
    world_sleep_us(10 * SECOND);
    chunkservers_stop(0, site.server_count);

    roll_all_metaservers_back();
    remount();
    struct call *open = CALL(open, .inode = b.files[0].inode, .flags = OPEN_WRITE);
    AWAIT(mount_call(site.clients[0], open) == 0);
    must_call(CALL(write, .handle = open->handle, .size = sizeof bytes, .data = bytes));
    world_sleep_us(10 * SECOND);
    chunkservers_start(0, site.server_count);
    AWAIT(health_says("ROLLED_BACK"));
    expect_healing();
    world_sleep_us(MINUTE);
    EXPECT(try_mkdir() == -ERR_READ_ONLY);

    disaster_lose_metaservers(NULL);
    restore_backup(right, false);
    batch_check(&b);
    finish_restore();
}

/* Files move into new shard tables and bundles, which only the disks know after the rollback. The
 * old state then issues the numbers of those bundles again, and its table gets the higher version.
 */
static void moves_before_a_rollback(bool has_backup)
{
    struct sample files[] = {sample_put("d/large", 2 * MIB), sample_put("d/a", 9000),
                             sample_put("d/b", 9000)};
    const struct backup *right = make_backup();
    copy_all_metaservers();
    cool_all();
    overtake(watch.index + 100);
    world_sleep_us(10 * SECOND);
    chunkservers_stop(0, site.server_count);
    uint64_t lost_index = watch.index;

    roll_all_metaservers_back();
    remount();
    (void)sample_create("empty", 0);
    chunkservers_start(0, site.server_count);
    AWAIT(health_says("ROLLED_BACK"));
    overtake(lost_index);
    chunkservers_stop(0, 1);
    chunkservers_start(0, 1);
    expect_healing();
    world_sleep_us(10 * SECOND);

    if (has_backup) {
        disaster_lose_metaservers(NULL);
        restore_backup(right, false);
        finish_restore();
    } else {
        keep_old_state();
    }
    expect_healing();
    for (unsigned i = 0; i < sizeof files / sizeof *files; i++)
        sample_check(&files[i]);
}

static void restore_finds_moves_after_a_rollback(void)
{
    moves_before_a_rollback(true);
}

static void recovery_finds_moves_after_a_rollback(void)
{
    moves_before_a_rollback(false);
}

/* In the old table only the first server is in sync. By now it alone has outdated replicas. */
static void no_resync_after_a_rollback(void)
{
    batch_prepare_site();
    struct batch b = batch_create();
    chunkservers_stop(1, site.server_count);
    batch_rewrite(&b);
    copy_all_metaservers();
    chunkservers_start(1, site.server_count);
    expect_healing();
    chunkservers_stop(0, 1);
    batch_rewrite(&b);
    overtake(watch.index + 100);
    const struct backup *right = make_backup();

    roll_all_metaservers_back();
    chunkservers_start(0, 1);
    AWAIT(health_says("ROLLED_BACK"));
    world_sleep_us(MINUTE);
    disaster_lose_metaservers(NULL);
    restore_backup(right, false);
    expect_healing();
    batch_check(&b);
    finish_restore();
}

/* A job runs in the old state, and has ended since. Another try of it would give up the chunks that
 * the first one has made. The disks return late, so the leader cannot know of the rollback. Only
 * the first `away` servers are early, and they have missed the lost history. */
static void job_before_a_rollback(const char *command, uint64_t file_size, unsigned away)
{
    struct batch b = batch_create_of(BATCH_FILES, file_size);
    insist(GOOD, "config set down_out 3m");
    chunkservers_stop(0, away);
    insist(GOOD, "%s --bwlimit 10K", command);
    world_sleep_us(5 * SECOND);
    for (unsigned i = 0; i < METASERVERS; i++) /* a restart would begin a new try */
        directory_save(i, directory_of(i));
    insist(GOOD, "job set r-1 --bwlimit 0");
    AWAIT(strstr(run_on(site.admin, MINUTE, "cairn job ls").text, " done "));
    overtake(watch.index + 100);
    world_sleep_us(10 * SECOND);
    chunkservers_stop(away, site.server_count);

    roll_all_metaservers_back();
    chunkservers_start(0, away);
    world_sleep_us(2 * MINUTE);
    make_leader(site.servers[watch.leader == site.servers[0]]);
    world_sleep_us(4 * MINUTE); /* beyond down_out */
    chunkservers_start(away, site.server_count);
    AWAIT(health_says("ROLLED_BACK"));
    world_sleep_us(2 * MINUTE);
    keep_old_state();
    batch_check(&b);
}

static void no_change_of_layout_after_a_rollback(void)
{
    job_before_a_rollback("replicas set 3 -r cairn:/d", 2 * MIB, 0);
}

static void no_cooling_after_a_rollback(void)
{
    job_before_a_rollback("storage set cairn:/d --cold 2+1 --after 0", MIB / 2, 1);
}

/* An election rolls nothing back, but a start of all metaservers may. */
static void jobs_await_a_dead_disk_only_after_a_start(void)
{
    struct batch b = batch_create();
    chunkservers_stop(3, 4);
    make_leader(site.servers[watch.leader == site.servers[0]]);
    insist(GOOD, "replicas set 3 -r cairn:/d");
    AWAIT(strstr(run_on(site.admin, MINUTE, "cairn job ls").text, " done "));

    chunkservers_start(3, 4); /* its slots have gone to others, so it would not be awaited */
    insist(GOOD, "config set down_out 10m");
    chunkservers_stop(2, 3);
    each_metaserver(daemon_stop);
    each_metaserver(daemon_start);
    insist(GOOD, "replicas set 2 -r cairn:/d --yes");
    world_sleep_us(MINUTE);
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn job show r-2").text, "down since the meta"));
    insist(GOOD, "server drain s3 --yes");
    AWAIT(strstr(run_on(site.admin, MINUTE, "cairn job show r-2").text, "done"));
    chunkservers_start(2, 3);
    batch_check(&b);
}

/* Packs small files, and removes three quarters of them after the `outage`. A writer must then get
 * their space, which df shows as free. */
static void expect_compaction_after(void (*outage)(void))
{
    enum { FILES = 40, SIZE = 100 << 10 };
    struct sample files[FILES];
    char path[NAME_SIZE];
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/%u", i);
        files[i] = sample_create(path, SIZE);
    }
    insist(GOOD, "config set pack_after 1s");
    AWAIT(replicas_of(0).count < FILES);
    insist(GOOD, "config set pack_after forever");
    world_sleep_us(MINUTE);

    outage();
    for (unsigned i = 0; i < FILES; i++)
        if (i % 4 != 0)
            insist(GOOD, "rm cairn:/d/%u", i);
    insist(GOOD, "trash purge cairn:/ --yes");
    world_sleep_us(5 * SECOND);
    crowd(CLASS_DEFAULT, 0);
    (void)sample_create("d/promised", FILES / 4 * SIZE);
    site_make_room();
    for (unsigned i = 0; i < FILES; i += 4)
        sample_check(&files[i]);
}

static void restart_without_a_server(void)
{
    chunkservers_kill(0, 1);
    daemon_stop(metaserver(0));
    daemon_start(metaserver(0));
    world_sleep_us(2 * MINUTE); /* beyond down_out */
}

static void restart_after_a_rebuild(void)
{
    chunkservers_kill(0, 1);
    world_sleep_us(2 * MINUTE);
    insist(GOOD, "config set down_out 7d");
    daemon_stop(metaserver(0));
    daemon_start(metaserver(0));
    world_sleep_us(10 * SECOND);
}

/* No other server can take the slots of the dead disk. */
static void compaction_outlasts_a_dead_disk(void)
{
    expect_compaction_after(restart_without_a_server);
    chunkservers_start(0, 1);
}

static void compaction_outlasts_most_disks(void)
{
    (void)site_add_drive(site.servers[0]);
    compaction_outlasts_a_dead_disk();
}

static void compaction_ignores_a_rebuilt_disk(void)
{
    expect_compaction_after(restart_after_a_rebuild);
    chunkservers_start(0, 1);
}

const struct drill rollback_drills[] = {
    DRILL(one_metaserver_from_a_copy, 3, 1, 3, .metaservers = 3),
    DRILL(two_metaservers_from_a_copy, 3, 1, 3, .metaservers = 3),
    DRILL(all_metaservers_from_a_copy, 3, 1, 3, .metaservers = 3),
    DRILL(restore_after_a_rollback, 3, 1, 3, .metaservers = 3),
    DRILL(no_backup_after_a_rollback, 3, 1, 3, .metaservers = 3),
    DRILL(the_log_overtakes_disks_that_are_down, 3, 1, 3, .metaservers = 3),
    DRILL(no_write_after_a_rollback, 3, 1, 3, .metaservers = 3),
    DRILL(restore_finds_moves_after_a_rollback, 3, 2, 2, .metaservers = 3),
    DRILL(recovery_finds_moves_after_a_rollback, 3, 2, 2, .metaservers = 3),
    DRILL(no_resync_after_a_rollback, 3, 1, 3, .metaservers = 3),
    DRILL(no_change_of_layout_after_a_rollback, 3, 1, 2, .metaservers = 3),
    DRILL(no_cooling_after_a_rollback, 4, 1, 2, .metaservers = 3),
    DRILL(jobs_await_a_dead_disk_only_after_a_start, 4, 1, 2, .metaservers = 3),
    DRILL(compaction_outlasts_a_dead_disk, 3, 1, 3),
    DRILL(compaction_outlasts_most_disks, 2, 1, 2),
    DRILL(compaction_ignores_a_rebuilt_disk, 3, 1, 2),
    {NULL, NULL, {0}},
};
