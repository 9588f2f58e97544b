/* The drills of free space: what programs hear of it while disks are down (D68), after packed files
 * are removed, and while one disk fills up (D21). */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

struct df {
    uint64_t total, free, inodes;
};

static struct df df(void)
{
    struct call *statfs = CALL(statfs, .inode = ROOT_INODE);
    must_call(statfs);
    return (struct df){statfs->offset, statfs->size, statfs->other};
}

static void expect_about(const char *what, uint64_t said, uint64_t wanted, unsigned percent)
{
    uint64_t margin = wanted / 100 * percent;
    if (said > wanted + margin || said < wanted - margin)
        world_fail("%s: %llu instead of %llu", what, (unsigned long long)said,
                   (unsigned long long)wanted);
}

/* Also in the seconds before the leader has noticed a change. */
static void expect_df_stays(struct df before)
{
    for (unsigned i = 0; i < 15; i++, world_sleep_us(SECOND)) {
        struct df now = df();
        expect_about("the size", now.total, before.total, 2);
        expect_about("the free bytes", now.free, before.free, 2);
        expect_about("the free inodes", now.inodes, before.inodes, 2);
    }
}

static void make_files(unsigned count, uint64_t size)
{
    char path[NAME_SIZE];
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "d/%u", i);
        (void)sample_create(path, size);
    }
    world_sleep_us(15 * SECOND);
}

static void remove_file(unsigned number)
{
    char name[NAME_SIZE];
    (void)snprintf(name, sizeof name, "%u", number);
    must_call(CALL(unlink, .inode = inode_of("d"), .name = name));
    must_call(CALL(sync, .inode = inode_of("d")));
}

static void df_outlives_disks_and_leaders(void)
{
    make_files(2, MIB);
    struct df before = df();
    chunkservers_kill(0, 1);
    expect_df_stays(before);
    chunkservers_stop(1, 3);
    expect_df_stays(before);
    make_leader(site.servers[watch.leader == site.servers[0]]);
    expect_df_stays(before);
    for (unsigned i = 0; i < 3; i++)
        machine_cut_power(site.servers[i]);
    for (unsigned i = 0; i < 3; i++)
        machine_return_power(site.servers[i]);
    expect_df_stays(before);
    chunkservers_start(0, 3);
    expect_df_stays(before);
}

/* A metaserver misses some writes, and then the stop of all disks. It leads as soon as it can. */
static void df_outlives_a_leader_that_was_away(void)
{
    make_files(1, MIB);
    make_leader(site.servers[0]);
    crowd(CLASS_DEFAULT, 40 * MIB);
    world_sleep_us(15 * SECOND);
    for (unsigned round = 0; round < 2; round++) {
        daemon_stop(metaserver(2));
        if (round == 1)
            files_remove(site.servers[2]->host, "/var/lib/cairn/m3");
        crowd(CLASS_DEFAULT, (30 - 10 * round) * MIB);
        world_sleep_us(15 * SECOND);
        chunkservers_stop(0, 3);
        struct df before = df();
        daemon_start(metaserver(2));
        while (watch.leader != site.servers[2] && CAIRN("meta transfer m3") != EXIT_GOOD)
            world_sleep_us(100 * MS);
        expect_df_stays(before);
        make_leader(site.servers[0]);
        chunkservers_start(0, 3);
        world_sleep_us(15 * SECOND);
    }
}

/* The rebuild makes the cluster smaller. */
static void df_drops_a_disk_that_was_replaced(void)
{
    make_files(2, MIB);
    uint64_t of_one_disk = site.servers[0]->drives[0].disk->bytes;
    EXPECT(df().free > of_one_disk);
    insist(GOOD, "config set down_out 30s");
    chunkservers_kill(2, 3);
    world_sleep_us(5 * MINUTE);
    expect_about("the free bytes", df().free, of_one_disk / 100 * 95, 2); /* without the reserve */
    chunkservers_start(2, 3);
}

/* A recorder removes its oldest files until enough is free. */
static void removals_free_space_in_an_outage(void)
{
    insist(GOOD, "trash off cairn:/d");
    make_files(12, MIB);
    crowd(CLASS_DEFAULT, 20 * MIB);
    for (unsigned down = 1, next = 0; down <= 2; down++) {
        world_sleep_us(15 * SECOND);
        chunkservers_kill(down - 1, down);
        world_sleep_us(15 * SECOND);
        uint64_t before = df().free;
        for (unsigned i = 0; i < 4; i++)
            remove_file(next++);
        world_sleep_us(5 * SECOND);
        expect_about("the freed bytes", df().free - before, 4 * MIB, 10);
    }
    chunkservers_start(0, 2);
}

/* D14: a disk returns with too little space for its resync, until files are removed. The second
 * server has most of them, too. None of their replicas may stay, not even in trash/. */
static void removals_free_space_for_a_resync(void)
{
    enum { OLD = 24, NEW = 8 };
    struct sample kept[NEW];
    char path[NAME_SIZE];
    insist(GOOD, "trash off cairn:/d");
    make_files(OLD, MIB);
    server_leaves(site.servers[1]);
    for (unsigned i = 0; i < NEW; i++) {
        (void)snprintf(path, sizeof path, "d/new%u", i);
        kept[i] = sample_create(path, MIB);
    }
    crowd(CLASS_DEFAULT, MIB / 2);
    struct disk *small = site.servers[1]->drives[0].disk;
    server_returns(site.servers[1]);
    world_sleep_us(MINUTE);
    EXPECT(!watch_is_whole());
    uint64_t free_bytes = disk_free_bytes(small);
    for (unsigned i = 0; i < OLD; i++)
        remove_file(i);
    world_sleep_us(MINUTE);
    EXPECT(watch_is_whole() && replicas_of(0).count == 2 * NEW);
    EXPECT(disk_free_bytes(small) > free_bytes + (OLD - NEW - 2) * MIB);
    for (unsigned i = 0; i < NEW; i++)
        sample_check(&kept[i]);
}

/* One disk fills up, falls out of sync, and tries to resync until the file is removed. Its resync
 * then races with the leader's deletes. It gets other space back at the same time, as from further
 * chunks of the file, so its trash/ need not yield. */
static void a_removed_hog_gives_all_space_back(void)
{
    const struct disk *source = site.servers[0]->drives[0].disk;
    struct disk *small = site.servers[1]->drives[0].disk;
    insist(GOOD, "trash off cairn:/d");
    small->bytes = 64 * MIB;
    small->foreign_bytes = 0;
    uint64_t before = disk_free_bytes(small);
    for (unsigned round = 0; round < 2; round++) {
        small->foreign_bytes = disk_free_bytes(small) - small->bytes / 20 - 12 * MIB;
        world_sleep_us(15 * SECOND);
        struct sample hog = sample_create("d/0", MIB);
        (void)sample_try_store(&hog, MIB, 16 * MIB);
        world_sleep_us(15 * SECOND + world_below(SECOND));
        uint64_t with_hog = disk_free_bytes(source);
        remove_file(0);
        for (unsigned i = 0; i < 10000 && disk_free_bytes(source) < with_hog + MIB; i++)
            world_sleep_us(MS);
        small->foreign_bytes = 0;
        world_sleep_us(15 * SECOND);
        expect_about("the disk's free bytes", disk_free_bytes(small), before, 5);
    }
}

/* A disk has lost its slot just before the removal, as a full one does. */
static void a_removal_reaches_strays(void)
{
    insist(GOOD, "trash off cairn:/d");
    struct sample hog = sample_create("d/0", 4 * MIB);
    struct machine *former = site.servers[server_in_chain(&hog, 1)];
    server_leaves(former);
    world_sleep_us(2 * MINUTE); /* beyond down_out */
    server_returns(former);
    crowd(CLASS_DEFAULT, 100 * MIB);
    former->drives[0].disk->bytes = 200 * MIB; /* so it is not crowded, and keeps its grace */
    former->drives[0].disk->foreign_bytes = 0;
    world_sleep_us(5 * SECOND);
    EXPECT(replicas_of(hog.inode).count == 3);
    remove_file(0);
    world_sleep_us(15 * SECOND);
    EXPECT(replicas_of(hog.inode).count == 0);
}

/* The resync of the second server moves these removed files to its trash/. */
static void fill_trash_by_an_outage(unsigned mib)
{
    insist(GOOD, "trash off cairn:/d");
    make_files(mib, MIB);
    server_leaves(site.servers[1]);
    for (unsigned i = 0; i < mib; i++)
        remove_file(i);
    world_sleep_us(15 * SECOND);
    server_returns(site.servers[1]);
    AWAIT(watch_is_whole());
}

static void writers_get_the_space_freed_in_an_outage(void)
{
    fill_trash_by_an_outage(12);
    struct disk *disk = site.servers[1]->drives[0].disk;
    disk->foreign_bytes += disk_free_bytes(disk) - disk->bytes / 20 - 2 * MIB;
    (void)sample_create("d/promised", 10 * MIB);
    world_sleep_us(15 * SECOND);
    EXPECT(watch_is_whole());
}

/* D31: a copy there may be the last one. */
static void a_full_disk_keeps_its_trash_while_deletes_are_held(void)
{
    fill_trash_by_an_outage(4);
    insist(GOOD, "config set hold_deletes 1");
    world_sleep_us(5 * SECOND);
    crowd(CLASS_DEFAULT, 0);
    const struct disk *disk = site.servers[1]->drives[0].disk;
    uint64_t before = disk_free_bytes(disk);
    world_sleep_us(15 * SECOND);
    EXPECT(disk_free_bytes(disk) < before + MIB);
    insist(GOOD, "config set hold_deletes 0 --yes");
    AWAIT(disk_free_bytes(disk) > before + 3 * MIB);
}

static void start_first(void *count)
{
    chunkservers_start(0, *(unsigned *)count);
}

/* The disks still have the removed files when they return. Afterwards their own figures count. */
static void freed_space_stays_free_after_an_outage(void)
{
    insist(GOOD, "trash off cairn:/d");
    make_files(12, MIB);
    crowd(CLASS_DEFAULT, 20 * MIB);
    for (unsigned down = 1, next = 0; down <= 2; down++) {
        world_sleep_us(15 * SECOND);
        chunkservers_stop(0, down);
        world_sleep_us(15 * SECOND);
        for (unsigned i = 0; i < 4; i++)
            remove_file(next++);
        world_sleep_us(5 * SECOND);
        uint64_t before = df().free;
        world_spawn(start_first, &down);
        for (unsigned i = 0; i < 600; i++, world_sleep_us(SECOND / 4))
            expect_about("the free bytes", df().free, before, 5);
    }
    times_pass(2 * HOUR); /* the disks empty their trash/ */
    world_sleep_us(2 * MINUTE);
    crowd(CLASS_DEFAULT, 40 * MIB);
    world_sleep_us(15 * SECOND);
    expect_about("the free bytes at the end", df().free, 40 * MIB, 5);
}

/* D21: the data might not fit when the disks are back. */
static void full_disks_that_are_down_are_not_ample(void)
{
    uint8_t data[100] = {0};
    crowd(CLASS_DEFAULT, 20 * MIB);
    world_sleep_us(15 * SECOND);
    chunkservers_stop(0, 2);
    world_sleep_us(15 * SECOND);
    make_directory("e");
    struct call *create =
        CALL(create, .inode = inode_of("e"), .name = "f", .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    must_call(create);
    must_call(CALL(write, .handle = create->handle, .size = sizeof data, .data = data));
    EXPECT(mount_call(site.clients[0], CALL(flush, .handle = create->handle)) != 0);
    (void)mount_call(site.clients[0], CALL(release, .handle = create->handle));
    chunkservers_start(0, 2);
}

static void return_soon(void *arg)
{
    (void)arg;
    world_sleep_us(15 * SECOND);
    chunkservers_start(0, site.server_count);
}

static void restart_without_figures(void)
{
    char path[TEXT_SIZE];
    daemon_stop(metaserver(0));
    (void)snprintf(path, sizeof path, "/var/lib/cairn/m%u/disks.figures", site.servers[0]->meta_id);
    files_write(site.servers[0]->host, path, slice_str("damaged"));
    daemon_start(metaserver(0));
}

static void a_reservation_waits_for_the_disks(void)
{
    for (unsigned is_known = 0; is_known < 2; is_known++) {
        struct sample s = sample_create(is_known ? "d/a" : "d/b", 0);
        struct handle handle = sample_open(&s, OPEN_WRITE);
        world_sleep_us(15 * SECOND);
        chunkservers_stop(0, 2);
        if (!is_known)
            restart_without_figures();
        world_sleep_us(10 * SECOND);
        world_spawn(return_soon, NULL);
        must_call(
            CALL(allocate, .handle = handle, .size = CHUNK_SIZE + MIB, .flags = CLIENT_ALLOCATE));
        sample_close(handle);
    }
}

static void make_hard(const struct host *host, struct client_options *options)
{
    (void)host;
    options->deadline_ms = CLIENT_FOREVER_MS;
}

static void wait_in_df(void *waiting)
{
    EXPECT(df().free > 0);
    --*(unsigned *)waiting;
}

static bool status_knows_space(void)
{
    json_t *status = ask("status");
    bool is_known = !json_is_null(json_object_get(json_object_get(status, "room"), "free_bytes"));
    json_decref(status);
    return is_known;
}

/* More programs wait than the mount has places for such requests. Its keep-alives must pass. */
static void unknown_space_is_not_guessed(void)
{
    site.tune_mount = make_hard;
    remount();
    make_files(2, MIB);
    struct df before = df();
    unsigned waiting = 200;
    chunkservers_stop(0, 3);
    restart_without_figures();
    world_sleep_us(10 * SECOND);
    EXPECT(!status_knows_space());
    for (unsigned i = 0; i < 200; i++)
        world_spawn(wait_in_df, &waiting);
    world_sleep_us(MINUTE);
    struct call *again = CALL(getattr, .inode = ROOT_INODE);
    must_call(CALL(getattr, .inode = ROOT_INODE));
    must_call(again);
    EXPECT(waiting == 200 && again->was_local); /* only keep-alives renew the lease */
    chunkservers_start(0, 3);
    AWAIT(waiting == 0);
    expect_df_stays(before);
    EXPECT(status_knows_space());

    chunkservers_stop(2, 3); /* P5: all files can be used, so df must not wait */
    restart_without_figures();
    expect_df_stays(before);
    chunkservers_start(2, 3);
}

static void reserve_in(const char *path)
{
    struct sample s = sample_create(path, 0);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    must_call(CALL(allocate, .handle = handle, .size = CHUNK_SIZE + MIB, .flags = CLIENT_ALLOCATE));
    sample_close(handle);
}

static uint64_t unknown_directory;

static void wait_in_unknown_df(void *waiting)
{
    must_call(CALL(statfs, .inode = unknown_directory));
    --*(unsigned *)waiting;
}

/* A disk without figures has the only replicas of one directory. However many programs wait there,
 * the others do not. */
static void unknown_space_holds_up_no_other_layout(void)
{
    unsigned waiting = 200;
    site.tune_mount = make_hard;
    remount();
    make_directory("scratch");
    insist(GOOD, "replicas set 1 cairn:/scratch");
    (void)sample_create("scratch/f", MIB);
    unknown_directory = inode_of("scratch");
    chunkservers_stop(2, 3);
    restart_without_figures();
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < 200; i++)
        world_spawn(wait_in_unknown_df, &waiting);
    world_sleep_us(10 * SECOND);
    uint64_t began_us = world_now_us();
    EXPECT(df().free > 0 && world_now_us() < began_us + SECOND);
    reserve_in("d/f");
    EXPECT(waiting == 200);
    chunkservers_start(2, 3);
    AWAIT(waiting == 0);
}

static void an_unused_class_holds_up_no_reservation(void)
{
    (void)site_add_drive_of(site.servers[2], CLASS_SSD);
    world_sleep_us(15 * SECOND);
    chunkservers_stop(2, 3);
    restart_without_figures();
    world_sleep_us(10 * SECOND);
    reserve_in("d/f");
    chunkservers_start(2, 3);
}

static void warming_needs_known_space(void)
{
    (void)sample_put("d/f", 2 * MIB);
    cool_all();
    chunkservers_stop(0, 3);
    restart_without_figures();
    struct outcome o = run_on(site.admin, HOUR, "cairn storage set cairn:/d --cold none");
    EXPECT(o.status != EXIT_GOOD && strstr(o.text, "cannot check the free space"));
    chunkservers_start(0, 3);
}

static bool client_space_is_known(void)
{
    json_t *said = ask("client ls");
    const json_t *rows = json_is_array(said) ? said : json_object_get(said, "clients");
    const json_t *space = json_object_get(json_array_get(rows, 0), "space_bytes");
    EXPECT(space);
    bool is_known = !json_is_null(space);
    json_decref(said);
    return is_known;
}

static void an_export_does_not_seem_to_shrink(void)
{
    EXPECT(run_on(site.admin, MINUTE, "cairn client add tenant --only /d --print-key").status ==
           EXIT_GOOD);
    AWAIT(client_space_is_known());
    chunkservers_stop(1, 2);
    EXPECT(!client_space_is_known());
    chunkservers_start(1, 2);
    AWAIT(client_space_is_known());
}

/* Too few are removed for a compaction, until a writer needs their space. */
static void dead_blocks_are_free(void)
{
    enum { FILES = 40, SIZE = 100 << 10 };
    make_files(FILES, SIZE);
    insist(GOOD, "config set pack_after 1s");
    AWAIT(replicas_of(0).count < FILES);
    insist(GOOD, "config set pack_after forever");
    world_sleep_us(MINUTE);
    struct df before = df();
    for (unsigned i = 0; i < 4; i++)
        remove_file(i);
    insist(GOOD, "trash purge cairn:/ --yes");
    world_sleep_us(SECOND);
    expect_about("the freed bytes", (before.total - before.free) - (df().total - df().free),
                 4 * SIZE, 10);
    daemon_stop(metaserver(0));
    daemon_start(metaserver(0));
    expect_about("the freed bytes after a restart",
                 (before.total - before.free) - (df().total - df().free), 4 * SIZE, 10);
    for (unsigned i = 8; i < FILES; i += 4)
        remove_file(i);
    insist(GOOD, "trash purge cairn:/ --yes");
    world_sleep_us(5 * SECOND);
    crowd(CLASS_DEFAULT, 0); /* faster than a heartbeat */
    (void)sample_create("d/promised", 6 * SIZE);
    crowd(CLASS_DEFAULT, 100 * MIB);
    must_call(CALL(unlink, .inode = inode_of("d"), .name = "promised"));
    for (unsigned i = 4; i < FILES; i++)
        if (i < 8 || i % 4 != 0)
            remove_file(i);
    insist(GOOD, "trash purge cairn:/ --yes");
    world_sleep_us(MINUTE);
    make_files(1, MIB);
    expect_about("the used bytes", df().total - df().free, MIB, 10);
}

/* The disks refuse it although they are not nearly full. */
static void a_reservation_gets_the_dead_blocks(void)
{
    enum { FILES = 40, SIZE = 400 << 10 };
    make_files(FILES, SIZE);
    insist(GOOD, "config set pack_after 1s");
    AWAIT(replicas_of(0).count < FILES);
    insist(GOOD, "config set pack_after forever");
    world_sleep_us(MINUTE);
    for (unsigned i = 0; i < FILES; i += 3)
        remove_file(i);
    insist(GOOD, "trash purge cairn:/ --yes");
    uint64_t wanted = CHUNK_SIZE, size = 600 * MIB;
    site.servers[0]->drives[0].disk->bytes = site.servers[1]->drives[0].disk->bytes = size;
    crowd(CLASS_DEFAULT, wanted + size / 20 - 2 * MIB); /* it must leave a second reserve */
    world_sleep_us(5 * SECOND);
    struct sample s = sample_create("d/big", 0);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    must_call(CALL(allocate, .handle = handle, .size = wanted, .flags = CLIENT_ALLOCATE));
    sample_close(handle);
}

static struct {
    uint64_t directory;
    unsigned files_left, writers;
} rush;

static void write_small_files(void *arg)
{
    (void)arg;
    while (rush.files_left > 0) {
        uint8_t data[NAME_SIZE] = {0};
        (void)snprintf((char *)data, sizeof data, "%u", rush.files_left--);
        struct call *create = CALL(create, .inode = rush.directory, .name = (char *)data,
                                   .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
        must_call(create);
        must_call(CALL(write, .handle = create->handle, .size = sizeof data, .data = data));
        must_call(CALL(flush, .handle = create->handle));
        must_call(CALL(release, .handle = create->handle));
    }
    rush.writers--;
}

/* The files come so fast that the disk would be full before the leader has marked it. No disk may
 * be reported for the wait. */
static void use_up_inodes(uint64_t inodes, uint64_t left, unsigned writers, unsigned files)
{
    enum { RESERVE = 64 };
    struct disk *d = site.servers[0]->drives[0].disk;
    d->inodes = inodes;
    d->foreign_inodes = d->inodes - d->used_inodes - RESERVE - left;
    world_sleep_us(15 * SECOND);
    rush.directory = inode_of("d");
    rush.files_left = files;
    for (rush.writers = 0; rush.writers < writers; rush.writers++)
        world_spawn(write_small_files, NULL);
    AWAIT(rush.writers == 0);
    AWAIT(daemon_has_logged(metaserver(0), "full: new files are placed on other disks"));
    for (unsigned i = 0; i < site.server_count; i++)
        EXPECT(!daemon_has_logged(chunkserver(i), "member.silent"));
}

static void one_disk_runs_out_of_inodes(void)
{
    use_up_inodes(600, 40, 1, 200);
}

/* Many of these writers reach the disk only as a later member of their chains. */
static void many_writers_use_up_one_disk(void)
{
    use_up_inodes(800, 80, 32, 400);
}

const struct drill space_drills[] = {
    DRILL(df_outlives_disks_and_leaders, 3, 1, 2, .metaservers = 3),
    DRILL(df_outlives_a_leader_that_was_away, 3, 1, 2, .metaservers = 3),
    DRILL(df_drops_a_disk_that_was_replaced, 3, 1, 2),
    DRILL(removals_free_space_in_an_outage, 2, 1, 2),
    DRILL(removals_free_space_for_a_resync, 2, 1, 2, .shards = 1),
    DRILL(a_removed_hog_gives_all_space_back, 2, 1, 2, .shards = 1),
    DRILL(a_removal_reaches_strays, 3, 1, 2, .shards = 1),
    DRILL(writers_get_the_space_freed_in_an_outage, 2, 1, 2),
    DRILL(a_full_disk_keeps_its_trash_while_deletes_are_held, 2, 1, 2),
    DRILL(freed_space_stays_free_after_an_outage, 2, 1, 2),
    DRILL(full_disks_that_are_down_are_not_ample, 2, 1, 2),
    DRILL(a_reservation_waits_for_the_disks, 2, 1, 2),
    DRILL(unknown_space_is_not_guessed, 3, 1, 2),
    DRILL(unknown_space_holds_up_no_other_layout, 3, 1, 2),
    DRILL(an_unused_class_holds_up_no_reservation, 3, 1, 2),
    DRILL(warming_needs_known_space, 3, 2, 2),
    DRILL(an_export_does_not_seem_to_shrink, 2, 1, 2),
    DRILL(dead_blocks_are_free, 2, 1, 2),
    DRILL(a_reservation_gets_the_dead_blocks, 2, 1, 2),
    DRILL(one_disk_runs_out_of_inodes, 3, 1, 2),
    DRILL(many_writers_use_up_one_disk, 3, 1, 2),
    {NULL, NULL, {0}},
};
