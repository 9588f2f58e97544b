/* The drills in which background work could leave data worse off (docs/internals/rewrites.md). Most
 * only stage the situation, and the oracle of rewrites.h judges it. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drills_bundles.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum { FILES = 32, SIZE = 5 * BLOCK_SIZE + 100, PARTS = 6, MANY = 96 };

static void remove_each(const struct sample *all, unsigned count, unsigned stride)
{
    for (unsigned i = 0; i < count; i += stride)
        remove_files(all, i, i + 1);
    purge_trash();
}

static void make_export(const char *name)
{
    insist(GOOD, "client add %s --only /%s --print-key", name, name);
    world_sleep_us(SECOND);
}

/* Returns a file that cannot grow. */
static struct sample fill_disks(const char *path)
{
    struct sample s = sample_create(path, 0);
    crowd(CLASS_DEFAULT, 0);
    world_sleep_us(10 * SECOND);
    return s;
}

/* ---- E42 ---- */

/* A bundle and its table of contents have different shards, and an outage hits only some shards.
 * rewrites.c judges the replicas of each bundle that is committed. */
static void packing_avoids_degraded_shards(void)
{
    char directory[NAME_SIZE];
    unsigned packed = 0;
    insist(GOOD, "server maintenance s2");
    server_leaves(site.servers[1]);
    for (unsigned round = 0; round < 12; round++) {
        (void)snprintf(directory, sizeof directory, "r%u", round);
        make_directory(directory);
        struct sample *f = make_files_in(directory, 2 * FILES, 100);
        insist(GOOD, "config set pack_after 1s");
        world_sleep_us(15 * SECOND);
        insist(GOOD, "config set pack_after forever");
        for (unsigned i = 0; i < 2 * FILES; i++)
            packed += replicas_of(f[i].inode).count == 0;
    }
    EXPECT(packed > 0);
    server_returns(site.servers[1]);
}

/* The other tenant is refused by a full disk, and its own files are compacted. */
static void an_outage_stops_rewrites(void)
{
    make_export("tenant");
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    uint64_t first = home_of(&f[0]);
    struct sample *loose = make_files_in("tenant", FILES, SIZE), more = fill_disks("tenant/more");
    server_leaves(site.servers[1]);
    remove_files(f, 1, FILES);
    purge_trash();
    insist(GOOD, "config set pack_after 1s");
    for (unsigned i = 0; i < 8; i++, world_sleep_us(3 * SECOND))
        EXPECT(sample_try_store(&more, 0, MIB) == -ERR_NO_SPACE);
    site_make_room();
    world_sleep_us(2 * MINUTE);
    EXPECT(home_of(&f[0]) == first && home_of(&loose[0]) == loose[0].inode);
    server_returns(site.servers[1]);
    AWAIT(replicas_of(first).count == 0);
    await_packed(loose, FILES);
    check_files(f, 0, 1);
}

/* The server leaves while the chunks are copied, or before. */
static void an_outage_stops_a_move(void)
{
    struct sample s = sample_put("d/f", 4 * MIB);
    insist(GOOD, "replicas set 3 cairn:/");
    (void)sample_put("g", 1);
    struct places old = replicas_of(s.inode);
    unsigned other = 0;
    while (site.servers[other] == old.at[0].drive->machine ||
           site.servers[other] == old.at[1].drive->machine)
        other++;
    insist(GOOD, "replicas set 3 cairn:/d -r --bwlimit 256K");
    server_leaves(site.servers[other]);
    world_sleep_us(2 * MINUTE);
    EXPECT(files_size(old.at[0].drive->machine->host, old.at[0].path) > 0);
    server_returns(site.servers[other]);
    AWAIT(files_size(old.at[0].drive->machine->host, old.at[0].path) < 0);
    sample_check(&s);
}

/* E37: the exception. The first write to each degraded shard raises its epoch. */
static void removal_frees_space_in_an_outage(void)
{
    struct sample *f = make_files(MANY, MIB / 4);
    pack_files(f, MANY);
    struct sample more = fill_disks("d/more");
    server_leaves(site.servers[1]);
    world_sleep_us(10 * SECOND);
    remove_each(f, MANY, 3);
    for (unsigned tries = 0; sample_try_store(&more, 0, MIB) != 0; world_sleep_us(3 * SECOND))
        EXPECT(++tries < 4);
    EXPECT(!daemon_has_logged(chunkserver(0), "error=ERR_STALE"));
    check_files(f, 1, 3);
}

/* The disks refuse writes until the trash is purged. */
static void only_a_full_cluster_degrades(void)
{
    struct sample *f = make_files(MANY, SIZE);
    pack_files(f, MANY);
    uint64_t first = home_of(&f[1]);
    remove_each(f, 1, 1);
    crowd(CLASS_DEFAULT, 12 * MIB);
    server_leaves(site.servers[1]);
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < 24; i++, world_sleep_us(SECOND / 2)) {
        (void)sample_create("big", MIB);
        must_call(CALL(unlink, .inode = ROOT_INODE, .name = "big"));
    }
    world_sleep_us(10 * SECOND);
    EXPECT(home_of(&f[1]) == first);
}

/* ---- E41 ---- */

static void expect_both_versions(const struct places *replicas)
{
    for (unsigned i = 0; i < replicas->count; i++)
        EXPECT(files_size(replicas->at[i].drive->machine->host, replicas->at[i].path) > 0);
    AWAIT(health_says("REPLICAS_DIFFER"));
}

/* The second file also has a bad block, in another place. */
static void differing_replicas_meet_the_packer(void)
{
    struct sample *f = make_files(FILES, SIZE);
    struct places first = replicas_of(f[0].inode), second = replicas_of(f[1].inode);
    change_with_equal_crc(&first.at[world_below(2)]);
    change_with_equal_crc(&second.at[0]);
    spoil_block(&second.at[1], 3);
    pack_files(f + 2, FILES - 2);
    expect_both_versions(&first);
    expect_both_versions(&second);
    EXPECT(is_listed_as_damaged(f[0].path) && is_listed_as_damaged(f[1].path));
}

/* The second file is reported, and its replicas are equal again, as after a rebuild. */
static void differing_replicas_meet_the_jobs(void)
{
    struct sample a = sample_put("d/a", 2 * MIB), b = sample_put("d/b", 2 * MIB);
    struct places first = replicas_of(a.inode), second = replicas_of(b.inode);
    change_with_equal_crc(&second.at[0]);
    insist(EXITS(EXIT_ERROR), "scrub --wait");
    change_with_equal_crc(&second.at[1]);
    change_with_equal_crc(&first.at[world_below(2)]);
    EXPECT(run_on(site.admin, 30 * MINUTE,
                  world_one_in(2) ? "cairn replicas set 3 cairn:/d -r --wait"
                                  : "cairn storage set cairn:/d --cold 4+2 --after 0 --wait")
               .status == EXIT_PARTIAL);
    world_sleep_us(MINUTE);
    expect_both_versions(&first);
    expect_both_versions(&second);
}

/* The packer leaves the chunks sealed, so each append is a copy-on-write: the first by clone, and
 * the second by a copy of one replica. The first may then be written again, and resynced. */
static void differing_replicas_meet_an_append(void)
{
    struct sample *f = make_files(FILES, SIZE);
    struct places old[] = {replicas_of(f[0].inode), replicas_of(f[1].inode)};
    for (unsigned i = 0; i < 2; i++)
        change_with_equal_crc(&old[i].at[world_below(2)]);
    pack_files(f + 2, FILES - 2);
    AWAIT(is_listed_as_damaged(f[0].path) && is_listed_as_damaged(f[1].path));
    sample_store(&f[0], SIZE, 5);
    server_leaves(site.servers[1]);
    if (world_one_in(2))
        sample_store(&f[0], 0, 5);
    sample_store(&f[1], SIZE, 5);
    server_returns(site.servers[1]);
    for (unsigned i = 0; i < 4; i++) {
        const struct place *p = &old[i / 2].at[i % 2];
        AWAIT(files_size(p->drive->machine->host, p->path) < 0);
    }
    world_sleep_us(MINUTE);
    EXPECT(health_says("REPLICAS_DIFFER"));
    EXPECT(is_listed_as_damaged(f[0].path) && is_listed_as_damaged(f[1].path));
    remove_files(f, 0, 2);
    purge_trash();
    AWAIT(!health_says("REPLICAS_DIFFER"));
}

/* Each file has a bad block on one replica, which nobody has noticed. */
static void rot_meets_the_packer(void)
{
    struct sample *f = make_files(FILES, SIZE);
    for (unsigned i = 0; i < FILES; i++) {
        struct places replicas = replicas_of(f[i].inode);
        spoil_block(&replicas.at[i % 2], i % 5);
    }
    pack_files(f, FILES);
    remount();
    check_files(f, 0, FILES);
}

/* The leader knows nothing of an overwrite until its commit. Only the pin tells it of the writer.
 */
static void a_writer_meets_the_packer(void)
{
    struct sample *f = make_files(FILES, SIZE);
    world_sleep_us(MINUTE);
    struct handle handle = sample_open(&f[0], OPEN_WRITE);
    insist(GOOD, "config set pack_after 1s");
    for (uint64_t at = 0; replicas_of(f[1].inode).count > 0; at++) {
        EXPECT(sample_write(&f[0], handle, at * 7 % SIZE, 1) == 0);
        world_sleep_us(world_below(20 * MS));
    }
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    remount();
    check_files(f, 0, FILES);
}

/* ---- E43 ---- */

static void a_tight_export_compacts_little(void)
{
    make_export("tenant");
    struct sample *f = make_files_in("tenant", MANY, SIZE);
    pack_files(f, MANY);
    uint64_t first = home_of(&f[0]), used = 2 * (uint64_t)MANY * member_blocks(SIZE) * BLOCK_SIZE;
    world_sleep_us(10 * SECOND);
    insist(GOOD, "client add limited --only /tenant --space %" PRIu64 " --print-key --yes",
           used * 5 / 4);
    for (unsigned i = 1; i <= MANY / 8; i++, world_sleep_us(10 * SECOND)) {
        EXPECT(home_of(&f[0]) == first);
        remove_each(f + i, 1, 1);
    }
    AWAIT(home_of(&f[0]) != first);
}

static void a_full_export_compacts_for_a_writer(void)
{
    make_export("tenant");
    struct sample *f = make_files_in("tenant", MANY, SIZE), more = sample_create("tenant/more", 0);
    pack_files(f, MANY);
    uint64_t first = home_of(&f[0]);
    insist(GOOD, "client add limited --only /tenant --space 1M --print-key --yes");
    remove_each(f + 1, 1, 1);
    world_sleep_us(2 * MINUTE);
    EXPECT(home_of(&f[0]) == first && sample_try_store(&more, 0, MIB) == -ERR_NO_SPACE);
    world_sleep_us(MINUTE);
    EXPECT(home_of(&f[0]) != first);
}

/* Far less than an eighth is dead. The writer must not notice. */
static void a_writer_waits_for_compaction(void)
{
    struct sample *f = make_files(MANY, MIB / 4);
    pack_files(f, MANY);
    struct sample more = fill_disks("d/more");
    uint64_t first = home_of(&f[1]);
    remove_each(f, MANY, 16);
    world_sleep_us(MINUTE);
    EXPECT(home_of(&f[1]) == first);
    sample_store(&more, 0, MIB / 2);
}

static void removed_bytes_go_within_30_days(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    uint64_t first = home_of(&f[1]);
    remove_each(f, 1, 1);
    for (unsigned days = 0; replicas_of(first).count > 0; days += 6) {
        EXPECT(days < 30);
        times_pass(6 * DAY);
        world_sleep_us(90 * SECOND);
        EXPECT(days >= 24 || replicas_of(first).count > 0);
    }
    check_files(f, 1, FILES);
}

/* No file has the lost block, so no removal could end the error. */
static void a_lost_table_of_contents_is_replaced(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    uint64_t first = home_of(&f[0]);
    struct places all = replicas_of(first), bundle = bundle_replicas(first);
    spoil_block(&all.at[strcmp(all.at[0].path, bundle.at[0].path) == 0], 0);
    (void)CAIRN("scrub --wait");
    AWAIT(replicas_of(first).count == 0);
    AWAIT(!health_says("LOST"));
    check_files(f, 0, FILES);
}

/* The sparse cold bundles cannot be compacted, so only the trash can yield. */
static void the_trash_yields_in_an_outage(void)
{
    struct sample *f = make_files(MANY, MIB / 8);
    insist(GOOD, "storage set cairn:/d --cold 2+1 --after 0 --force --wait");
    insist(GOOD, "config set hold_deletes 1");
    server_leaves(site.servers[2]);
    remove_each(f, MANY, 4);
    insist(GOOD, "config set hold_deletes 0");
    crowd(CLASS_DEFAULT, 12 * MIB);
    world_sleep_us(10 * SECOND);
    for (unsigned i = 0; i < 48; i++, world_sleep_us(SECOND / 10)) {
        uint64_t begun_us = world_now_us();
        (void)sample_create("big", MIB);
        EXPECT(world_now_us() < begun_us + 45 * SECOND);
        must_call(CALL(unlink, .inode = ROOT_INODE, .name = "big"));
    }
}

/* ---- E44, E45, E46 ---- */

static void cold_members_keep_their_code(void)
{
    struct sample *f = make_files(FILES, SIZE);
    cool_all();
    uint64_t first = home_of(&f[0]);
    struct call *create = CALL(create, .inode = ROOT_INODE, .name = "clone", .flags = OPEN_WRITE);
    struct handle source = sample_open(&f[0], OPEN_READ);
    must_call(create);
    EXPECT(mount_call(site.clients[0], CALL(clone, .handle = create->handle, .source = source,
                                            .size = SIZE)) == -ERR_NOT_SUPPORTED);
    struct outcome o =
        run_on(site.admin, 10 * MINUTE, "cairn replicas set %u cairn:/d -r --wait --yes",
               world_one_in(2) ? 1 : 3);
    EXPECT(o.status == EXIT_GOOD && strstr(o.text, "32 small cold files are not affected"));
    EXPECT(!strstr(o.text, "\\x0a"));
    EXPECT(home_of(&f[0]) == first && parts_of(0).count == PARTS);
    check_files(f, 0, FILES);
}

static void overwrite_all(struct sample *f, struct sample *more)
{
    EXPECT(sample_try_store(more, 0, 4 * MIB) == -ERR_NO_SPACE);
    insist(GOOD, "snapshot create cairn:/ s"); /* so no member dies, and frees space */
    for (unsigned i = 0; i < FILES; i++)
        sample_store(&f[i], BLOCK_SIZE, 100);
    remount();
    check_files(f, 0, FILES);
}

static void packed_files_change_on_full_disks(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    struct sample more = fill_disks("d/more");
    overwrite_all(f, &more);
}

/* Its chunk keeps the number of the removed file, so it cannot change in place. */
static void a_lone_clone_changes_on_full_disks(void)
{
    insist(GOOD, "trash off cairn:/");
    struct sample original = sample_create("d/original", MIB);
    struct sample clone = sample_clone(&original, "clone");
    struct sample other = sample_create("d/other", MIB), twin = sample_clone(&other, "twin");
    insist(GOOD, "rm cairn:/d/original");
    (void)fill_disks("d/more");
    sample_store(&clone, BLOCK_SIZE, 100);
    EXPECT(sample_try_store(&twin, BLOCK_SIZE, 100) == -ERR_NO_SPACE);
    remount();
    sample_check(&clone);
    sample_check(&other);
}

/* A copy in the reserve would not fit on the disk that returns. */
static void unpacking_leaves_room_for_a_resync(void)
{
    struct sample *f = make_files(FILES, SIZE);
    pack_files(f, FILES);
    (void)fill_disks("d/more");
    insist(GOOD, "snapshot create cairn:/ s");
    server_leaves(site.servers[1]);
    world_sleep_us(10 * SECOND);
    EXPECT(sample_try_store(&f[0], BLOCK_SIZE, 100) == -ERR_NO_SPACE);
    server_returns(site.servers[1]);
    AWAIT(!health_says("LAST_COPY"));
}

static void packed_files_change_in_a_full_export(void)
{
    make_export("tenant");
    struct sample *f = make_files_in("tenant", FILES, SIZE), more = sample_create("tenant/more", 0);
    pack_files(f, FILES);
    insist(GOOD, "client add limited --only /tenant --space 1M --print-key --yes");
    world_sleep_us(10 * SECOND);
    overwrite_all(f, &more);
}

/* Another program leaves the metaserver's disk so little that it is tight, but not short. */
static void packing_spares_the_metaservers(void)
{
    struct sample *f = make_files(FILES, SIZE);
    struct disk *system = site.servers[0]->system.disk;
    system->foreign_bytes += disk_free_bytes(system) - 200 * MIB;
    world_sleep_us(10 * SECOND);
    insist(GOOD, "config set pack_after 1s");
    world_sleep_us(MINUTE);
    (void)CAIRN("storage set cairn:/d --cold 2+1 --after 0 --force --wait");
    EXPECT(home_of(&f[0]) == f[0].inode && health_says("PACKING_STOPPED"));
    system->foreign_bytes = 0;
    insist(GOOD, "storage set cairn:/d --cold 2+1 --after 0 --force");
    await_packed(f, FILES);
    EXPECT(!health_says("PACKING_STOPPED"));
}

/* The database's file passes half of its limit, and keeps that size when the rows are removed. */
static void packing_resumes_after_a_cleanup(void)
{
    static uint8_t target[4000];
    char database[TEXT_SIZE], name[NAME_SIZE];
    struct sample *f = make_files(FILES, SIZE);
    unsigned count = 0;
    memset(target, 'x', sizeof target);
    (void)snprintf(database, sizeof database, "/var/lib/cairn/m%u/database/data.mdb",
                   site.servers[0]->meta_id);
    while (files_size(site.servers[0]->host, database) < 17 * (int64_t)MIB) {
        (void)snprintf(name, sizeof name, "%u", count++);
        must_call(CALL(symlink, .inode = ROOT_INODE, .name = name, .size = sizeof target,
                       .data = target));
    }
    while (count > 0) {
        (void)snprintf(name, sizeof name, "%u", --count);
        must_call(CALL(unlink, .inode = ROOT_INODE, .name = name));
    }
    must_call(CALL(sync, .inode = ROOT_INODE));
    purge_trash();
    pack_files(f, FILES);
}

const struct drill rewrite_drills[] = {
    DRILL(an_outage_stops_rewrites, 2, 1, 2),
    DRILL(packing_avoids_degraded_shards, 5, 1, 2),
    DRILL(an_outage_stops_a_move, 3, 1, 2),
    DRILL(removal_frees_space_in_an_outage, 2, 1, 2),
    DRILL(only_a_full_cluster_degrades, 2, 1, 2),
    DRILL(differing_replicas_meet_the_packer, 3, 1, 2),
    DRILL(differing_replicas_meet_the_jobs, 6, 1, 2),
    DRILL(differing_replicas_meet_an_append, 2, 1, 2),
    DRILL(rot_meets_the_packer, 3, 1, 2),
    DRILL(a_writer_meets_the_packer, 3, 1, 2),
    DRILL(a_tight_export_compacts_little, 2, 1, 2),
    DRILL(a_full_export_compacts_for_a_writer, 2, 1, 2),
    DRILL(a_writer_waits_for_compaction, 2, 1, 2),
    DRILL(removed_bytes_go_within_30_days, 2, 1, 2),
    DRILL(a_lost_table_of_contents_is_replaced, 2, 1, 1),
    DRILL(the_trash_yields_in_an_outage, 3, 1, 2),
    DRILL(cold_members_keep_their_code, 6, 1, 2),
    DRILL(packed_files_change_on_full_disks, 2, 1, 2),
    DRILL(a_lone_clone_changes_on_full_disks, 2, 1, 2),
    DRILL(unpacking_leaves_room_for_a_resync, 2, 1, 2),
    DRILL(packed_files_change_in_a_full_export, 2, 1, 2),
    DRILL(packing_spares_the_metaservers, 3, 1, 2),
    DRILL(packing_resumes_after_a_cleanup, 2, 1, 2, .database_mib = 32),
    {NULL, NULL, {0}},
};
