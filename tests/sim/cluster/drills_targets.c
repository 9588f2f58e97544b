/* Drills about whole disks, and about changes of which server holds what (D2 to D4, D14, D16 to
 * D19). Most hit the first server, then the first two, then all three. Each server has one disk. */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/wire/prim.h"
#include "tests/sim/cluster/batch.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define LABEL TARGET_DIRECTORY "/label"

/* ---- a disk that is not what it was ---- */

static void add_to_listing(void *digest, const char *path)
{
    *(uint64_t *)digest += checksum_crc32(0, path, strlen(path));
}

static uint64_t listing_of_disks(unsigned count)
{
    uint64_t digest = 0;
    for (unsigned i = 0; i < count; i++)
        files_walk(site.servers[i]->host, TARGET_DIRECTORY, add_to_listing, &digest);
    return digest;
}

/* Its server refuses it, and touches nothing. With the right label it is as before. */
static void refuse_labels(void (*spoil)(struct host *host), const char *reason)
{
    batch_prepare_site();
    for (unsigned count = 1; count <= 3; count++) {
        struct batch b = batch_create();
        chunkservers_stop(0, count);
        uint64_t listing = listing_of_disks(count);
        for (unsigned i = 0; i < count; i++) {
            directory_save(i, LABEL);
            spoil(site.servers[i]->host);
        }
        chunkservers_start(0, count);
        for (unsigned i = 0; i < count; i++)
            chunkserver(i)->may_exit = true;
        for (unsigned i = 0; i < count; i++)
            AWAIT(daemon_has_logged(chunkserver(i), reason));
        batch_check_if(count < 3, &b);
        chunkservers_kill(0, count);
        for (unsigned i = 0; i < count; i++)
            directory_put_back(i, LABEL);
        EXPECT(listing_of_disks(count) == listing);
        chunkservers_start(0, count);
        expect_healing();
        batch_check(&b);
    }
    batch_judge_disks();
}

static void remove_label(struct host *host)
{
    files_remove(host, LABEL);
}

/* docs/reference/disk-formats.md, "Label" */
static void change_cluster(struct host *host)
{
    enum { CLUSTER_AT = 24, CRC_AT = 508 };
    uint8_t slot[CRC_AT + 4];
    for (uint64_t at = 0; at <= BLOCK_SIZE; at += BLOCK_SIZE) {
        EXPECT(files_read(host, LABEL, at, slot, sizeof slot) == sizeof slot);
        slot[CLUSTER_AT] ^= 0xff;
        store_u32(slot + CRC_AT, checksum_crc32(0, slot, CRC_AT));
        files_overwrite(host, LABEL, at, slice_of(slot, sizeof slot));
    }
}

static void disk_without_a_label(void)
{
    refuse_labels(remove_label, "has no label");
}

static void disk_of_another_cluster(void)
{
    refuse_labels(change_cluster, "belongs to cluster");
}

static void replace_disks(unsigned count)
{
    chunkservers_kill(0, count);
    for (unsigned i = 0; i < count; i++) {
        files_remove(site.servers[i]->host, TARGET_DIRECTORY);
        site.servers[i]->cache_doubt_us = world_now_us();
    }
    chunkservers_start(0, count);
}

/* A new disk under the old name is a new target. One missing disk is replaced after a while. If
 * several are missing, the operator must say that they will not return (D26). */
static void disk_is_empty(void)
{
    batch_prepare_site();
    for (unsigned count = 1; count <= 3; count++) {
        struct batch b = batch_create();
        replace_disks(count);
        batch_check_if(count < 3, &b);
        AWAIT(count > 1 || batch_replica_count(&b) == BATCH_FILES * site.replicas);
        for (unsigned i = 0; i < count; i++) {
            site.servers[i]->cache_doubt_us = world_now_us(); /* the leader learns of it now */
            insist(GOOD, "server forget %s --data-loss --yes", site.servers[i]->host->name);
        }
        expect_healing();
        batch_check_if(count < 3, &b);
    }
}

static bool have_flushed_beyond(uint64_t index)
{
    bool have_all = true;
    json_t *targets = ask("disk ls");
    for (size_t i = 0; i < json_array_size(targets); i++)
        have_all &= number_of(json_array_get(targets, i), "flushed_index") > index;
    json_decref(targets);
    return have_all;
}

/* The server is back within its lease. If all disks went back, the operator must accept that. */
static void disk_from_a_backup(void)
{
    batch_prepare_site();
    for (unsigned count = 1; count <= 3; count++) {
        struct batch b = batch_create(), old = b;
        for (unsigned i = 0; i < BATCH_FILES; i++)
            old.files[i] = sample_at(&b.files[i], b.files[i].path);
        chunkservers_stop(0, count);
        for (unsigned i = 0; i < count; i++)
            directory_save(i, TARGET_DIRECTORY);
        uint64_t index = watch.index;
        chunkservers_start(0, count);
        expect_healing();
        batch_rewrite(&b);
        AWAIT(have_flushed_beyond(index));

        chunkservers_kill(0, count);
        for (unsigned i = 0; i < count; i++)
            directory_put_back(i, TARGET_DIRECTORY);
        chunkservers_start(0, count);
        batch_check_if(count < 3, &b);
        if (count == 3) {
            AWAIT(servers_with_problem("WENT_BACK") == 7);
            insist(GOOD, "disk accept s1.1 s2.1 s3.1 --data-loss --yes");
        }
        expect_healing();
        chunkservers_stop(count, 3);
        batch_check(count < 3 ? &b : &old);
        chunkservers_start(count, 3);
        expect_healing();
    }
    batch_judge_disks();
}

/* On the operator's host, with the backup of that server's disk. */
static struct process *start_twin(unsigned server)
{
    char name[NAME_SIZE], listen[TEXT_SIZE];
    (void)snprintf(name, sizeof name, "twin%u", server);
    (void)snprintf(listen, sizeof listen, "%s:%u", site.admin->address, 7201 + server);
    const char *const argv[] = {"chunkserver",
                                "--name",
                                name,
                                "--data",
                                directory_copy_of(server),
                                "--listen",
                                listen,
                                "--metaservers",
                                "/etc/cairn/metaservers",
                                NULL};
    return process_start(site.admin, &(struct process_options){.argv = argv});
}

/* One target, and two processes. The second has an older copy of the disk. */
static void disk_in_two_servers(void)
{
    struct process *twins[3];
    batch_prepare_site();
    for (unsigned count = 1; count <= 3; count++) {
        struct batch b = batch_create();
        chunkservers_stop(0, count);
        for (unsigned i = 0; i < count; i++)
            directory_save(i, TARGET_DIRECTORY);
        chunkservers_start(0, count);
        expect_healing();
        batch_rewrite(&b);

        for (unsigned i = 0; i < count; i++)
            twins[i] = start_twin(i);
        for (unsigned i = 0; i < 4; i++) {
            world_sleep_us(SECOND);
            batch_check(&b);
        }
        batch_rewrite(&b);
        batch_check(&b);
        for (unsigned i = 0; i < count; i++) {
            EXPECT(strstr(process_output(twins[i]), " register."));
            process_destroy(twins[i]);
        }
        chunkservers_kill(0, count);
        chunkservers_start(0, count);
        expect_healing();
        batch_check(&b);
    }
    batch_judge_disks();
}

/* ---- servers that were away ---- */

/* D19: only stale replicas are up. Status names the servers that are missing. */
static void disk_is_stale(void)
{
    char name[NAME_SIZE];
    batch_prepare_site();
    for (unsigned count = 1; count <= 2; count++) {
        struct batch b = batch_create();
        chunkservers_stop(0, count);
        batch_rewrite(&b);
        chunkservers_kill(count, site.server_count);
        chunkservers_start(0, count);
        world_sleep_us(5 * SECOND);
        batch_expect_errors(&b);
        const char *status = strstr(run_on(site.admin, MINUTE, "cairn status").text, "UNAVAILABLE");
        for (unsigned i = count; i < site.server_count; i++) {
            (void)snprintf(name, sizeof name, "s%u.1 (", i + 1);
            EXPECT(status && strstr(status, name));
        }
        chunkservers_start(count, site.server_count);
        expect_healing();
        batch_check(&b);
    }
    batch_judge_disks();
}

/* It has missed many versions, and some removals. What it then serves alone is right. */
static void disk_was_away_for_long(void)
{
    batch_prepare_site();
    for (unsigned count = 1; count <= 2; count++) {
        struct batch b = batch_create(), removed = batch_create();
        chunkservers_kill(0, count);
        for (unsigned i = 0; i < 12; i++)
            batch_rewrite(&b);
        batch_purge(&removed);
        chunkservers_start(0, count);
        expect_healing();
        chunkservers_stop(count, site.server_count);
        batch_check(&b);
        chunkservers_start(count, site.server_count);
        expect_healing();
        EXPECT(batch_replica_count(&removed) == 0);
    }
    batch_judge_disks();
}

/* ---- servers that die while others change their place ---- */

static bool has_running_job(void)
{
    json_t *jobs = ask("job ls");
    bool is_running = is_running_job(json_array_get(jobs, 0));
    json_decref(jobs);
    return is_running;
}

static bool has_slots(const struct machine *server)
{
    for (uint32_t i = 0; i < watch.table.shard_count; i++)
        for (unsigned k = 0; k < site.replicas; k++) {
            uint32_t target = watch.table.shards[site.replicas][i].slot[k].target;
            if (watch_drive_of(shard_table_target(&watch.table, target))->machine == server)
                return true;
        }
    return false;
}

/* D18: the drain ends only when all is there again that it has moved, or that has died meanwhile.
 * There is so much to move that the leader hears of the death first. */
static void die_in_a_drain(bool dies_itself)
{
    batch_prepare_site();
    struct batch b = batch_create();
    (void)batch_create_of(16, MIB);
    struct machine *leaving = replicas_of(b.files[0].inode).at[0].drive->machine;
    struct machine *victim = dies_itself ? leaving : site.servers[leaving == site.servers[0]];
    insist(GOOD, "server drain %s --yes --bwlimit 200K", leaving->host->name);
    AWAIT(daemon_has_logged(metaserver(0), " slots.replace "));
    daemon_kill(&victim->daemons[CHUNKSERVER]);
    await_line(metaserver(0), " target.offline ");
    EXPECT(has_running_job());
    insist(GOOD, "job set d-1 --bwlimit 0");
    AWAIT(!has_running_job());
    EXPECT(!has_slots(leaving));
    json_t *replicas = json_object_get(ask("status"), "replicas");
    EXPECT(number_of(replicas, "under") == 0 && number_of(replicas, "unavailable") == 0);

    daemon_kill(&leaving->daemons[CHUNKSERVER]);
    batch_check(&b);
    insist(GOOD, "server remove %s", leaving->host->name);
    files_remove(leaving->host, TARGET_DIRECTORY);
    chunkservers_start(0, site.server_count);
    batch_judge_disks();
}

static void other_server_dies_in_a_drain(void)
{
    die_in_a_drain(false);
}

static void draining_server_dies(void)
{
    die_in_a_drain(true);
}

static bool is_on_first_servers(const struct batch *b, unsigned count)
{
    for (unsigned i = 0; i < b->count; i++)
        for (unsigned k = 0; k < count; k++)
            if (replicas_of(b->files[i].inode).at[0].drive == &site.servers[k]->drives[0])
                return true;
    return false;
}

/* D14: files are removed while their replicas are rebuilt on new disks. None comes back. */
static void removal_during_a_rebuild(void)
{
    batch_prepare_site();
    for (unsigned count = 1; count <= 2; count++) {
        struct batch b = batch_create(), removed = batch_create_of(BATCH_FILES_MAX, 0);
        insist(GOOD, "config set background_bandwidth 300K");
        replace_disks(count);
        for (uint64_t begun_us = world_now_us(); !is_on_first_servers(&removed, count);
             world_sleep_us(50 * MS))
            EXPECT(world_now_us() - begun_us < HEALING_US);
        batch_purge(&removed);
        insist(GOOD, "config set background_bandwidth --default");
        expect_healing();
        batch_check(&b);
        AWAIT(batch_replica_count(&removed) == 0);
    }
    batch_judge_disks();
}

/* ---- D3: a change of the shard table is interrupted ---- */

static struct {
    struct batch files;
    bool must_stop, has_stopped;
} writer;

static void write_on(void *arg)
{
    for ((void)arg; !writer.must_stop; world_sleep_us(50 * MS))
        batch_rewrite(&writer.files);
    writer.has_stopped = true;
}

static struct daemon *chain_member(unsigned position)
{
    return chunkserver(server_in_chain(&writer.files.files[0], position));
}

/* One chunkserver changes its state, and at that moment another daemon is killed: the head, the
 * middle, the tail, and then the leader. No write may fail. */
static void interrupt(void (*change)(struct daemon *d))
{
    batch_prepare_site();
    for (unsigned position = 0; position <= 3; position++) {
        make_leader(site.servers[1]); /* the first may give its leadership away */
        writer.files = batch_create_of(BATCH_FILES, 20000);
        writer.must_stop = writer.has_stopped = false;
        struct daemon *victim =
            position < 3 ? chain_member(position) : &watch.leader->daemons[METASERVER];
        struct daemon *other = chain_member(position == 1 ? 2 : 1);
        world_spawn(write_on, NULL);
        world_sleep_us(300 * MS);
        change(other);
        daemon_kill(victim);
        world_sleep_us(SECOND / 2);
        daemon_start(victim);
        daemon_start(other);
        world_sleep_us(5 * SECOND);
        writer.must_stop = true;
        AWAIT(writer.has_stopped);
        expect_healing();
        batch_check(&writer.files);
    }
    batch_judge_disks();
}

static void until_declared_dead(struct daemon *d)
{
    daemon_kill(d);
    await_line(&watch.leader->daemons[METASERVER], " target.offline ");
}

static void until_registered(struct daemon *d)
{
    daemon_stop(d);
    world_sleep_us(SECOND / 2);
    daemon_start(d);
    await_line(d, " register.done ");
}

static void until_in_sync(struct daemon *d)
{
    until_registered(d);
    await_line(d, " syncing=0 ");
}

static void kill_as_a_server_dies(void)
{
    interrupt(until_declared_dead);
}

static void kill_as_a_server_returns(void)
{
    interrupt(until_registered);
}

static void kill_as_a_resync_ends(void)
{
    interrupt(until_in_sync);
}

/* D31: the last replica is gone with the index, as if a file system check had dropped both. */
static void forget_a_chunk(bool cuts_power)
{
    struct sample s = sample_put("d/f", MIB);
    struct places all = replicas_of(s.inode);
    struct machine *late = all.at[0].drive->machine, *last = all.at[1].drive->machine;
    world_sleep_us(2 * MINUTE);
    server_leaves(late);
    files_remove(last->host, all.at[1].path);
    world_sleep_us(10 * SECOND);
    if (cuts_power)
        machine_cut_power(last);
    else
        daemon_stop(&last->daemons[CHUNKSERVER]);
    files_remove(last->host, TARGET_DIRECTORY "/index");
    if (cuts_power)
        machine_return_power(last);
    else
        daemon_start(&last->daemons[CHUNKSERVER]);
    world_sleep_us(3 * MINUTE);
    insist(GOOD, "server drain %s --yes", late->host->name);
    server_returns(late);
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(s.inode).count == 1 && health_says("CHECK_DUE"));
    EXPECT(is_damaged(ask("damage ls"), s.inode));
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(s.inode).count == 1 && health_says("DAMAGED"));
    insist(GOOD, "rm cairn:/d/f");
    insist(GOOD, "config set trash_keep 0s --yes");
    world_sleep_us(MINUTE);
    insist(GOOD, "damage ls");
    AWAIT(replicas_of(s.inode).count == 0);
}

static void strays_outlive_a_forgotten_chunk(void)
{
    forget_a_chunk(true);
}

static void strays_outlive_a_rebuilt_index(void)
{
    forget_a_chunk(false);
}

/* D31: the index survives, so only the power cut of the last replica can make a check due. */
static void strays_outlive_a_power_cut(void)
{
    struct sample s = sample_put("d/f", MIB);
    struct places all = replicas_of(s.inode);
    struct machine *late = all.at[0].drive->machine, *last = all.at[1].drive->machine;
    world_sleep_us(2 * MINUTE);
    EXPECT(!health_says("CHECK_DUE"));
    server_leaves(late);
    world_sleep_us(10 * SECOND);
    machine_cut_power(last);
    machine_return_power(last);
    world_sleep_us(3 * MINUTE);
    insist(GOOD, "server drain %s --yes", late->host->name);
    server_returns(late);
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(s.inode).count == site.replicas + 1 && health_says("CHECK_DUE"));
    insist(GOOD, "damage ls");
    AWAIT(replicas_of(s.inode).count == site.replicas);
    sample_check(&s);
}

const struct drill target_drills[] = {
    DRILL(disk_without_a_label, 3, 1, 3),
    DRILL(disk_of_another_cluster, 3, 1, 3),
    DRILL(disk_is_empty, 3, 1, 3),
    DRILL(disk_from_a_backup, 3, 1, 3),
    DRILL(disk_in_two_servers, 3, 1, 3),
    DRILL(disk_is_stale, 4, 1, 4),
    DRILL(disk_was_away_for_long, 4, 1, 4),
    DRILL(other_server_dies_in_a_drain, 5, 1, 3),
    DRILL(draining_server_dies, 5, 1, 3),
    DRILL(removal_during_a_rebuild, 5, 1, 3),
    DRILL(kill_as_a_server_dies, 3, 1, 3, .metaservers = 3),
    DRILL(kill_as_a_server_returns, 3, 1, 3, .metaservers = 3),
    DRILL(kill_as_a_resync_ends, 3, 1, 3, .metaservers = 3),
    DRILL(strays_outlive_a_forgotten_chunk, 4, 1, 2),
    DRILL(strays_outlive_a_rebuilt_index, 4, 1, 2),
    DRILL(strays_outlive_a_power_cut, 4, 1, 2),
    {NULL, NULL, {0}},
};
