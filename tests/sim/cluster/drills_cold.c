/* The drills in which cold chunks meet the other mechanisms (docs/internals/hazards.md, "Cold
 * chunks"). Most use 4+2. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/net.h"

enum { PARTS = 6 };

static struct sample put_numbered(const char *directory, unsigned number, uint64_t size)
{
    char path[NAME_SIZE];
    (void)snprintf(path, sizeof path, "%s/f%u", directory, number);
    return sample_put(path, size);
}

/* E4: the file has stayed open, and its only replica's server is down. */
static void old_map_of_a_down_shard(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct machine *server = replicas_of(s.inode).at[0].drive->machine;
    insist(GOOD, "snapshot create cairn:/d s");
    (void)sample_clone(&s, "d/frozen");
    struct handle handle = sample_open(&s, OPEN_READ);
    EXPECT(sample_read(&s, handle, 0, BLOCK_SIZE) == 0);
    cool_all();
    server_leaves(server);
    EXPECT(sample_read(&s, handle, MIB, BLOCK_SIZE) == 0);
}

struct waiting_read {
    struct sample sample;
    struct handle handle;
    bool has_ended;
};

static void read_beside(void *arg)
{
    struct waiting_read *read = arg;
    EXPECT(sample_read(&read->sample, read->handle, 0, BLOCK_SIZE) == 0);
    read->has_ended = true;
}

/* E4: the read has fetched the map while its shard was down, and found no change. The chunk cools
 * before the read reaches its server again. */
static void cooling_while_a_read_waits(void)
{
    (void)sample_put("d/first", 2 * MIB);
    cool_all(); /* now there is a cold table */
    insist(GOOD, "config set hold_deletes 1");
    struct waiting_read read = {.sample = sample_put("d/f", 2 * MIB)};
    struct machine *server = replicas_of(read.sample.inode).at[0].drive->machine;
    world_sleep_us(5 * MINUTE); /* until the replica is flushed */
    read.handle = sample_open(&read.sample, OPEN_READ);
    server_leaves(server);
    net_cut(site.clients[0]->host, server->host);
    world_sleep_us(10 * SECOND);
    world_spawn(read_beside, &read);
    world_sleep_us(2 * SECOND);
    server_returns(server);
    insist(GOOD, "config set hold_deletes 0");
    cool_all();
    EXPECT(replicas_of(read.sample.inode).count == 0);
    net_repair(site.clients[0]->host, server->host);
    AWAIT(read.has_ended);
}

/* E10: a file, its snapshot, and a clone of that share a chunk. Only the clone's job runs. */
static void shared_chunks_cool(void)
{
    make_directory("e");
    insist(GOOD, "storage set cairn:/e --cold 4+2 --after 30d --wait");
    struct sample file = sample_put("e/f", 2 * MIB);
    insist(GOOD, "snapshot create cairn:/e s");
    world_sleep_us(10 * SECOND);
    struct sample snapped = sample_at(&file, "e/.snap/s/f"), clone = sample_clone(&snapped, "d/f");
    cool_all();
    EXPECT(replicas_of(0).count == 0 && parts_of(0).count == PARTS);
    sample_check(&file);
    sample_check(&snapped);
    expect_sound();

    server_leaves(site.servers[1]); /* a disk that returns must not be blamed for the replicas */
    world_sleep_us(5 * SECOND);
    server_returns(site.servers[1]);
    insist(GOOD, "snapshot rm cairn:/e s --yes");
    expect_sound();
    struct handle handle = sample_open(&file, OPEN_WRITE);
    EXPECT(sample_write(&file, handle, 1, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
    sample_close(handle);
    sample_check(&file);
    sample_check(&clone);

    insist(GOOD, "rm -r cairn:/d cairn:/e");
    insist(GOOD, "trash purge cairn:/ --yes");
    world_sleep_us(MINUTE);
    EXPECT(replicas_of(0).count == 0 && parts_of(0).count == 0 && check_metadata());
}

void crowd(uint8_t disk_class, uint64_t left)
{
    for (unsigned i = 0; i < site.server_count; i++)
        for (struct drive *d = site.servers[i]->drives; d < site.servers[i]->drives + DRIVES_MAX;
             d++)
            if (d->disk && d->disk_class == disk_class) {
                d->disk->foreign_bytes = 0;
                d->disk->foreign_bytes = disk_free_bytes(d->disk) - d->disk->bytes / 20 - left;
            }
}

/* E18: a removed cold file yields when the disks of its parts are full, not those of its
 * replicas. */
static void trash_of_two_classes(void)
{
    insist(GOOD, "storage set cairn:/d --disks %s", disk_class_name(site.second_class));
    struct sample s = sample_put("d/f", 8 * MIB);
    cool_all();
    insist(GOOD, "rm cairn:/d/f");
    crowd(site.second_class, 0);
    world_sleep_us(10 * SECOND);
    EXPECT(CAIRN("cp /tmp/source cairn:/d/g") != EXIT_GOOD);
    EXPECT(parts_of(s.inode).count == PARTS);
    crowd(CLASS_DEFAULT, 0);
    world_sleep_us(10 * SECOND);
    (void)sample_put("g", MIB / 2);
    EXPECT(parts_of(s.inode).count == 0);
}

/* T20: the writes come before the leader knows that their class is short, so they must wait. */
static void trash_beside_a_full_class(void)
{
    enum { REMOVED = 100, NEW = 25 }; /* each disk has more trash than it gets new bytes */
    insist(GOOD, "storage set cairn:/d --disks %s", disk_class_name(site.second_class));
    (void)sample_put("f", 2 * MIB);
    for (unsigned i = 0; i < REMOVED; i++) {
        insist(GOOD, "rm cairn:/f");
        insist(GOOD, "cp /tmp/source cairn:/f");
    }
    crowd(site.second_class, 0);
    world_sleep_us(10 * SECOND);
    EXPECT(CAIRN("cp /tmp/source cairn:/d/g") != EXIT_GOOD);
    crowd(CLASS_DEFAULT, 0);
    for (unsigned i = 0; i < NEW; i++)
        EXPECT(CAIRN("cp /tmp/source cairn:/g%u", i) == EXIT_GOOD);
}

static void check_reserve(struct drive *drive, const struct disk_call *call)
{
    EXPECT(drive->number == 0 || disk_free_bytes(call->disk) + MIB / 2 >= call->disk->bytes / 160);
}

/* E19: the disks have room for few parts, so the job must wait for its own deletes. */
static void cooling_when_nearly_full(void)
{
    enum { FILES = 24 };
    struct sample s[FILES];
    for (unsigned i = 0; i < FILES; i++)
        s[i] = put_numbered("d", i, 2 * MIB);
    crowd(CLASS_DEFAULT, 7 * MIB); /* for 13 chunks */
    world_sleep_us(10 * SECOND);
    site.on_disk_call = check_reserve;
    insist(GOOD, "storage set cairn:/d --cold 4+2 --after 0 --force");
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(0).count <
           2 * (FILES - 14)); /* a disk with few replicas may stop it later */
    site_make_room();
    world_sleep_us(MINUTE);
    EXPECT(replicas_of(0).count == 0);
    for (unsigned i = 0; i < FILES; i++)
        sample_check(&s[i]);
}

/* Leaves one in `of_reserve` of each disk's reserve free, and `more` bytes. */
static void leave_free(unsigned of_reserve, uint64_t more)
{
    for (unsigned i = 0; i < site.server_count; i++)
        for (struct drive *d = site.servers[i]->drives; d < site.servers[i]->drives + DRIVES_MAX;
             d++)
            if (d->disk)
                d->disk->foreign_bytes +=
                    disk_free_bytes(d->disk) - d->disk->bytes / 20 / of_reserve - more;
}

/* E19: no part takes the last eighth of the reserve. E30: then each disk can take three parts. One
 * that has no replica of those chunks is full after them. */
static void cooling_relieves_the_fullest_disk(void)
{
    enum { FILES = 36 };
    struct sample s[FILES];
    for (unsigned i = 0; i < FILES; i++)
        s[i] = put_numbered("d", i, 2 * MIB);
    leave_free(8, 0);
    world_sleep_us(10 * SECOND);
    insist(GOOD, "storage set cairn:/d --cold 4+2 --after 0 --force");
    world_sleep_us(20 * SECOND);
    EXPECT(replicas_of(0).count == 2 * FILES);
    leave_free(2, 2 * MIB);
    site.on_disk_call = check_reserve;
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(0).count <= FILES); /* a disk with few replicas may stop it later */
    site_make_room();
    AWAIT(replicas_of(0).count == 0);
    for (unsigned i = 0; i < FILES; i++)
        sample_check(&s[i]);
}

/* Each chunk is smaller than a target's burst. */
static void small_chunks_keep_the_rate(void)
{
    enum { FILES = 20, RATE_KIB = 200 };
    for (unsigned i = 0; i < FILES; i++)
        (void)put_numbered("d", i, 2 * MIB);
    uint64_t begun_us = world_now_us();
    EXPECT(run_on(site.admin, HOUR,
                  "cairn storage set cairn:/d --cold 4+2 --after 0 --force --wait --bwlimit %uKiB",
                  RATE_KIB)
               .status == EXIT_GOOD);
    uint64_t rate_kib = FILES * 3 * 1024 * SECOND / (world_now_us() - begun_us); /* of parts */
    if (rate_kib > RATE_KIB * 3 / 2 || rate_kib < RATE_KIB / 2)
        world_fail("the job has written %" PRIu64 " KiB a second", rate_kib);
}

/* The second command joins the job of the first, which has all chunks in hand by then. */
static void new_code_during_a_job(void)
{
    enum { FILES = 8 };
    struct sample s[FILES];
    for (unsigned i = 0; i < FILES; i++)
        s[i] = put_numbered("d", i, 2 * MIB);
    insist(GOOD, "storage set cairn:/d --cold 4+2 --after 0 --force --bwlimit 100KiB");
    AWAIT(replicas_of(0).count < 2 * FILES);
    EXPECT(run_on(site.admin, HOUR,
                  "cairn storage set cairn:/d --cold 2+2 --after 0 --force --bwlimit 0 --wait")
               .status == EXIT_GOOD);
    AWAIT(replicas_of(0).count == 0 && parts_of(0).count == 4 * FILES);
    for (unsigned i = 0; i < FILES; i++)
        sample_check(&s[i]);
}

static int rule_status(const char *options)
{
    return run_on(site.admin, HOUR, "cairn storage set cairn:/d --wait --cold %s", options).status;
}

/* A file has more replicas than its directory. Only a forced rule may make it less durable. */
static void rules_that_leave_a_file(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    EXPECT(run_on(site.admin, HOUR, "cairn replicas set 3 cairn:/d/f --wait").status == EXIT_GOOD);
    EXPECT(rule_status("2+1 --after 0") == EXIT_PARTIAL && parts_of(s.inode).count == 0);
    EXPECT(rule_status("2+1 --after 0 --force") == EXIT_GOOD && parts_of(s.inode).count == 3);
    EXPECT(rule_status("4+2") == EXIT_GOOD);
    EXPECT(rule_status("2+1") == EXIT_REFUSED);
    AWAIT(parts_of(s.inode).count == PARTS);
    sample_check(&s);
}

/* The job has the chunk in hand, with two replicas, and may not begin. */
static void more_replicas_during_a_job(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    insist(GOOD, "config set hold_deletes 1");
    insist(GOOD, "storage set cairn:/d --cold 2+1 --after 0");
    EXPECT(run_on(site.admin, HOUR, "cairn replicas set 3 cairn:/d/f --wait").status == EXIT_GOOD);
    world_sleep_us(5 * MINUTE); /* until the new replicas are flushed */
    insist(GOOD, "config set hold_deletes 0");
    EXPECT(rule_status("2+1 --after 0") == EXIT_PARTIAL && parts_of(s.inode).count == 0);
    sample_check(&s);
}

/* The leader dies while a try has made some parts of the file. The directory `e` keeps
 * the table in use, and the absent server keeps the next leader from trying again. */
static void interrupt_a_try(const struct sample *s)
{
    make_directory("e");
    (void)sample_put("e/f", 2 * MIB);
    insist(GOOD, "storage set cairn:/e --cold 4+2 --after 0 --wait");
    insist(GOOD, "config set hold_deletes 1");
    insist(GOOD, "storage set cairn:/d --cold 4+2 --after 0");
    insist(GOOD, "config set hold_deletes 0");
    while (parts_of(s->inode).count == 0)
        world_sleep_us(MS);
    daemon_kill(metaserver(0));
    world_sleep_us(2 * SECOND);
    daemon_kill(chunkserver(2));
    daemon_start(metaserver(0));
    insist(GOOD, "storage set cairn:/d --cold inherit");
    world_sleep_us(20 * SECOND);
    daemon_start(chunkserver(2));
    world_sleep_us(MINUTE);
    EXPECT(replicas_of(s->inode).count == 2);
}

/* E9 */
static void parts_of_a_former_leader_go(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    interrupt_a_try(&s);
    world_sleep_us(20 * MINUTE); /* inventories */
    EXPECT(parts_of(s.inode).count == 0 && replicas_of(s.inode).count == 2);
    sample_check(&s);
    cool_all();
    sample_check(&s);
    expect_sound();
}

/* E19: the code takes twice the space of these files, so their parts must leave the reserve. */
static void small_files_spare_the_reserve(void)
{
    enum { FILES = 48 };
    for (unsigned i = 0; i < FILES; i++)
        (void)put_numbered("d", i, MIB / 2);
    crowd(CLASS_DEFAULT, MIB);
    world_sleep_us(10 * SECOND);
    insist(GOOD, "storage set cairn:/d --cold 2+2 --after 0 --force");
    world_sleep_us(5 * MINUTE);
    (void)CAIRN("job cancel r-1");
    world_sleep_us(MINUTE);
    for (unsigned i = 0; i < site.server_count; i++) {
        const struct disk *disk = site.servers[i]->drives[0].disk;
        EXPECT(disk_free_bytes(disk) + MIB / 2 >= disk->bytes / 20);
    }
}

/* No file has three replicas, so the plan must say what does. */
static void a_drain_names_the_indexes(void)
{
    (void)sample_put("d/f", MIB / 2);
    insist(GOOD, "storage set cairn:/d --cold 2+2 --after 0 --wait");
    struct outcome o =
        run_on(site.admin, MINUTE, "cairn server drain %s --dry-run", site.servers[2]->host->name);
    EXPECT(o.status == EXIT_REFUSED && strstr(o.text, "indexes of small cold files"));
}

/* F23: the server that had the file's only replica is down. The parts need no flush. */
static void a_snapshot_passes_a_former_shard(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct machine *server = replicas_of(s.inode).at[0].drive->machine;
    cool_all();
    server_leaves(server);
    world_sleep_us(MINUTE);
    EXPECT(CAIRN("snapshot create cairn:/d s") == EXIT_GOOD);
}

static bool has_snapshot(const char *name)
{
    return strstr(run_on(site.admin, MINUTE, "cairn snapshot ls").text, name) != NULL;
}

/* F23: only the first snapshot needs the server, so its power cut removes only that one. */
static void a_snapshot_passes_a_stuck_one(void)
{
    struct sample s = sample_put("d/f", MIB / 2);
    struct machine *server = replicas_of(s.inode).at[0].drive->machine;
    insist(GOOD, "mkdir cairn:/other");
    server_leaves(server);
    world_sleep_us(20 * SECOND);
    EXPECT(CAIRN("snapshot create cairn:/d stuck") != EXIT_GOOD && has_snapshot("stuck"));
    EXPECT(CAIRN("snapshot create cairn:/other later") == EXIT_GOOD);
    world_sleep_us(MINUTE);
    insist(GOOD, "snapshot schedule cairn:/other --hourly 2");
    world_sleep_us(20 * SECOND);
    EXPECT(has_snapshot("auto-") && !health_says("SNAPSHOT_LATE"));
    machine_cut_power(server);
    machine_return_power(server);
    server_returns(server);
    AWAIT(sample_try(site.clients[0], &s) == 0);
    EXPECT(!has_snapshot("stuck") && has_snapshot("later") && has_snapshot("auto-"));
}

const struct drill cold_drills[] = {
    DRILL(a_snapshot_passes_a_stuck_one, 3, 1, 1, .metaservers = 3),
    DRILL(old_map_of_a_down_shard, 3, 2, 1),
    DRILL(cooling_while_a_read_waits, 4, 2, 1),
    DRILL(shared_chunks_cool, 3, 2, 2),
    DRILL(trash_of_two_classes, 3, 3, 2, .second_class = CLASS_DEFAULT + 1),
    DRILL(trash_beside_a_full_class, 3, 3, 2, .second_class = CLASS_SSD),
    DRILL(cooling_when_nearly_full, 3, 2, 2),
    DRILL(cooling_relieves_the_fullest_disk, 3, 2, 2),
    DRILL(small_chunks_keep_the_rate, 3, 2, 2),
    DRILL(new_code_during_a_job, 3, 2, 2),
    DRILL(rules_that_leave_a_file, 3, 2, 2),
    DRILL(more_replicas_during_a_job, 3, 2, 2),
    DRILL(parts_of_a_former_leader_go, 3, 2, 2),
    DRILL(small_files_spare_the_reserve, 4, 1, 1),
    DRILL(a_snapshot_passes_a_former_shard, 3, 2, 1),
    DRILL(a_drain_names_the_indexes, 3, 2, 2),
    {NULL, NULL, {0}},
};
