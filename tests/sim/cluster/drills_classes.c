/* The drills for classes of disks, in the states that a storm avoids: a class that is given up,
 * that is on too few servers, or that has died (docs/guide/classes.md). Each of three servers
 * begins with one disk of the default class, and one SSD. */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

enum { SERVERS = 3, REPLICAS = 2 };

static struct drive *ssd_of(unsigned server)
{
    return &site.servers[server]->drives[1];
}

static bool lies_on(const struct sample *s, uint8_t disk_class)
{
    struct places p = replicas_of(s->inode);
    for (unsigned i = 0; i < p.count; i++)
        if (p.at[i].drive->disk_class != disk_class)
            return false;
    return p.count == REPLICAS;
}

static struct sample put_on_ssds(void)
{
    insist(GOOD, "storage set cairn:/d --disks ssd");
    struct sample s = sample_put("d/f", MIB);
    EXPECT(lies_on(&s, CLASS_SSD));
    return s;
}

static void move_to_default(void)
{
    EXPECT(run_on(site.admin, 10 * MINUTE, "cairn storage set cairn:/d --disks default -r --wait")
               .status == EXIT_GOOD);
}

static uint64_t deletes_pending(void)
{
    json_t *status = ask("status");
    uint64_t count = number_of(status, "deletes_pending");
    json_decref(status);
    return count;
}

static void retire(struct drive *drive)
{
    const char *server = drive->machine->host->name;
    insist(GOOD, "disk drain %s.%u --yes --wait", server, drive->number);
    site_drop_drive(drive);
    insist(GOOD, "disk remove %s.%u", server, drive->number);
}

/* The backup has a file and a deleted chunk in a table that is gone, with all its disks. The file
 * must follow its move, and the delete must end although it has no disk to go to. */
static void restore_of_a_class_that_was_given_up(void)
{
    struct sample s = put_on_ssds();
    (void)sample_put("d/removed", MIB);
    insist(GOOD, "config set hold_deletes 1");
    insist(GOOD, "rm cairn:/d/removed");
    insist(GOOD, "trash purge cairn:/ --yes");
    AWAIT(deletes_pending() > 0);
    EXPECT(take_backup());
    insist(GOOD, "config set hold_deletes 0");
    move_to_default();
    for (unsigned i = 0; i < SERVERS; i++)
        retire(ssd_of(i));
    EXPECT(!watch.table.shards[layout_of(CLASS_SSD, REPLICAS)]);
    world_sleep_us(10 * SECOND); /* until the disks have that table */

    disaster_restore(era.backups);
    EXPECT(deletes_pending() > 0);
    AWAIT(health_says("TOO_FEW_SERVERS")); /* the directory has its old class again */
    move_to_default();
    EXPECT(!health_says("TOO_FEW_SERVERS"));
    insist(GOOD, "meta restore --finish");
    AWAIT(deletes_pending() == 0);
    expect_sound();
    EXPECT(lies_on(&s, CLASS_DEFAULT));
    sample_check(&s);
}

/* The backup has a file that was removed with its class. No disk is left to ask for it. */
static void restore_lists_the_files_of_a_removed_class(void)
{
    (void)put_on_ssds();
    EXPECT(take_backup());
    insist(GOOD, "rm cairn:/d/f");
    insist(GOOD, "trash purge cairn:/ --yes");
    move_to_default();
    for (unsigned i = 0; i < SERVERS; i++)
        retire(ssd_of(i));
    world_sleep_us(10 * SECOND); /* until the disks have that table */

    disaster_lose_metaservers(NULL);
    restore_backup(era.backups, false);
    AWAIT(is_listed_as_damaged("d/f"));
    insist(GOOD, "rm cairn:/d/f");
    insist(GOOD, "trash purge cairn:/ --yes");
    move_to_default();
    finish_restore();
    expect_sound();
}

/* All disks of a class die. They can be removed once nothing but deleted chunks is left in it. */
static void a_dead_class_is_removed(void)
{
    struct sample other = sample_put("other", MIB);
    unsigned numbers[SERVERS];
    (void)put_on_ssds();
    for (unsigned i = 0; i < SERVERS; i++) {
        numbers[i] = ssd_of(i)->number;
        site_drop_drive(ssd_of(i));
    }
    world_sleep_us(2 * MINUTE);
    char names[TEXT_SIZE];
    (void)snprintf(names, sizeof names, "%s.%u %s.%u %s.%u", site.servers[0]->host->name,
                   numbers[0], site.servers[1]->host->name, numbers[1], site.servers[2]->host->name,
                   numbers[2]);
    insist(GOOD, "storage set cairn:/d --disks default");
    world_sleep_us(10 * SECOND);
    EXPECT(CAIRN("disk forget %s --data-loss --yes", names) == EXIT_REFUSED);
    insist(GOOD, "rm cairn:/d/f");
    insist(GOOD, "trash purge cairn:/ --yes");
    AWAIT(!watch.table.shards[layout_of(CLASS_SSD, REPLICAS)]);
    insist(GOOD, "disk remove %s", names);
    expect_sound();
    sample_check(&other);
}

/* D54: one SSD is left for two replicas. The repair must wait for another, and take no other
 * class. */
static void repair_waits_for_its_class(void)
{
    struct sample s = put_on_ssds();
    lose_drive(ssd_of(1));
    AWAIT(watch_is_whole());
    lose_drive(ssd_of(2));
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(0).count == 1 && health_says("LAST_COPY"));
    sample_check(&s);
    (void)site_add_drive_of(site.servers[2], CLASS_SSD);
    expect_sound();
    EXPECT(lies_on(&s, CLASS_SSD));
    sample_check(&s);
}

static struct {
    struct sample sample;
    bool must_stop, has_stopped;
} writer;

static void write_without_a_pause(void *arg)
{
    struct handle handle = sample_open(&writer.sample, OPEN_WRITE);
    for ((void)arg; !writer.must_stop;)
        EXPECT(sample_write(&writer.sample, handle, 0, BLOCK_SIZE) == 0 &&
               sample_sync(handle) == 0);
    sample_close(handle);
    writer.has_stopped = true;
}

/* D57: only a bar lets the job end. */
static void busy_file_changes_its_class(void)
{
    writer.sample = put_on_ssds();
    world_spawn(write_without_a_pause, NULL);
    EXPECT(run_on(site.admin, 2 * MINUTE, "cairn storage set cairn:/d --disks default -r --wait")
               .status == EXIT_GOOD);
    writer.must_stop = true;
    AWAIT(writer.has_stopped && lies_on(&writer.sample, CLASS_DEFAULT));
    sample_check(&writer.sample);
}

/* The key of a plain client may not choose disks. */
static void cp_tells_of_a_changed_class(void)
{
    struct machine *tenant = site.clients[1];
    (void)put_on_ssds();
    insist(GOOD, "storage set cairn:/d --disks default");
    daemon_stop(&tenant->daemons[MOUNT]);
    struct outcome o = run_on(site.admin, MINUTE, "cairn client add plain --print-key");
    const char *key = strstr(o.text, "cairn1-");
    EXPECT(o.status == EXIT_GOOD && key);
    files_write(tenant->host, "/etc/cairn/key", slice_of(key, strcspn(key, "\n")));
    files_write(tenant->host, "/tmp/f", slice_str("new"));
    o = run_on(tenant->host, MINUTE, "cairn cp /tmp/f cairn:/d/f");
    EXPECT(o.status == EXIT_GOOD && strstr(o.text, "could not keep ssd"));
}

static int try_maintenance(const struct machine *server)
{
    return run_on(site.admin, MINUTE, "cairn server maintenance %s --for 2m", server->host->name)
        .status;
}

/* A table of one replica counts only while a file has it. */
static void empty_directory_with_one_replica(void)
{
    struct machine *server = site.servers[SERVERS - 1];
    insist(GOOD, "storage set cairn:/d --replicas 1");
    (void)sample_put("d/f", MIB);
    EXPECT(try_maintenance(server) != EXIT_GOOD);
    server_leaves(server);
    AWAIT(health_says("UNAVAILABLE"));
    server_returns(server);
    AWAIT(watch_is_whole());
    insist(GOOD, "rm cairn:/d/f");
    EXPECT(try_maintenance(server) != EXIT_GOOD); /* the trash has it */
    insist(GOOD, "trash purge cairn:/ --yes");
    world_sleep_us(10 * SECOND);
    AWAIT(deletes_pending() == 0);
    server_leaves(server);
    world_sleep_us(10 * SECOND);
    EXPECT(!health_says("UNAVAILABLE"));
    server_returns(server);
    AWAIT(watch_is_whole());
    EXPECT(try_maintenance(server) == EXIT_GOOD);
    insist(GOOD, "server maintenance %s --off", server->host->name);
    expect_sound();
}

static unsigned count_on_ssds(const struct sample *s)
{
    struct places p = replicas_of(s->inode);
    unsigned count = 0;
    for (unsigned i = 0; i < p.count; i++)
        count += p.at[i].drive->disk_class == CLASS_SSD;
    return count;
}

/* Each chunk is warmed for its first file, on the SSDs. That file goes, and two clones of the
 * default class remain. The second chunk has more replicas than they ask for, and keeps them. */
static void warmed_clones_leave_a_class(void)
{
    char path[NAME_SIZE];
    insist(GOOD, "storage set cairn:/d --disks ssd");
    struct sample files[] = {sample_put("d/two", MIB), sample_put("d/three", MIB)}, clones[4];
    for (unsigned i = 0; i < 4; i++) {
        (void)snprintf(path, sizeof path, "d/%u", i);
        clones[i] = sample_clone(&files[i % 2], path);
    }
    insist(GOOD, "storage set cairn:/d --cold 2+1 --after 0 --force --wait");
    insist(GOOD, "storage set cairn:/d/three --replicas 3 --wait");
    for (unsigned i = 0; i < 4; i++)
        insist(GOOD, "storage set cairn:/d/%u --disks default --wait", i);
    (void)run_on(site.admin, HOUR, "cairn storage set cairn:/d --cold none --wait");
    insist(GOOD, "config set pack_after 1m"); /* a pass each minute */
    world_sleep_us(4 * MINUTE);
    EXPECT(count_on_ssds(&files[0]) == 2 && count_on_ssds(&files[1]) == 3);
    insist(GOOD, "rm cairn:/d/two cairn:/d/three");
    insist(GOOD, "trash purge cairn:/ --yes");
    insist(GOOD, "storage set cairn:/d --cold inherit");
    world_sleep_us(4 * MINUTE);
    for (unsigned i = 0; i < 2; i++)
        EXPECT(count_on_ssds(&files[i]) == 0 && replicas_of(files[i].inode).count == 2 + i);
    for (unsigned i = 0; i < 4; i++)
        sample_check(&clones[i]);
    expect_sound();
}

#define CLASS_DRILL(name) DRILL(name, SERVERS, 2, REPLICAS, .second_class = CLASS_SSD)
const struct drill class_drills[] = {
    CLASS_DRILL(restore_of_a_class_that_was_given_up),
    CLASS_DRILL(restore_lists_the_files_of_a_removed_class),
    CLASS_DRILL(repair_waits_for_its_class),
    CLASS_DRILL(a_dead_class_is_removed),
    CLASS_DRILL(busy_file_changes_its_class),
    CLASS_DRILL(cp_tells_of_a_changed_class),
    CLASS_DRILL(empty_directory_with_one_replica),
    CLASS_DRILL(warmed_clones_leave_a_class),
    {NULL, NULL, {0}},
};
