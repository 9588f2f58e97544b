/* The drills about ways to lose cold data (docs/internals/hazards.md, "Cold chunks"). All use 4+2.
 */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define COOL_SOON "storage set cairn:/d --cold 4+2 --after 0 --force"
enum { PARTS = 6, PARITY = 2 };

static bool is_cold(const struct sample *s)
{
    return parts_of(s->inode).count == PARTS && replicas_of(s->inode).count == 0;
}

/* ---- E3 ---- */

/* The last part builder waits before its flush, until the copy-on-write writes its first bytes.
 * Then that waits. */
static struct {
    unsigned flushes;
    bool is_in_cow;
} race;

static void order_calls(struct drive *drive, const struct disk_call *call)
{
    uint8_t layout = watch_layout_of(call->path);
    if (drive->number != 0 && call->kind == DISK_FLUSH && strstr(call->path, "/trash/") &&
        call->path[strlen(call->path) - 1] != '/' && ++race.flushes == PARTS)
        while (!race.is_in_cow)
            world_sleep_us(10 * MS);
    if (layout != 0 && !layout_is_cold(layout) && call->kind == DISK_WRITE &&
        call->size > MIB / 4 && !race.is_in_cow) {
        race.is_in_cow = true;
        world_sleep_us(3 * SECOND);
    }
}

/* The replicas rot when the parts are made. A write begins to copy them with their loss, and then
 * the chunk becomes cold. */
static void cow_beside_commit(void)
{
    struct sample s = sample_put("d/f", 4 * MIB);
    world_sleep_us(3 * MINUTE); /* so that rot does not pass for a torn write */
    site.on_disk_call = order_calls;
    insist(GOOD, COOL_SOON);
    AWAIT(race.flushes == PARTS);
    struct places replicas = replicas_of(s.inode);
    for (unsigned i = 0; i < replicas.count; i++)
        spoil_block(&replicas.at[i], 0);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    EXPECT(sample_write(&s, handle, 3 * MIB, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
    EXPECT(race.is_in_cow);
    sample_close(handle);
    sample_check(&s);
}

/* ---- E5 ---- */

static struct handle overwrite_without_sync(struct sample *s)
{
    struct handle handle = sample_open(s, OPEN_WRITE);
    EXPECT(sample_write(s, handle, 0, MIB) == 0);
    await_sending();
    return handle;
}

/* One file is written before a blackout, and one after it. Both cool, and then get their fsync. */
static void fsync_after_cooling(void)
{
    struct sample early = sample_put("d/early", 2 * MIB), late = sample_put("d/late", 2 * MIB);
    struct handle of_early = overwrite_without_sync(&early);
    cut_all_power();
    must_call(CALL(release, .handle = of_early));
    verdict_heals(false);
    must_call(CALL(release, .handle = overwrite_without_sync(&late)));
    cool_all();
    EXPECT(is_cold(&early) && is_cold(&late));
    EXPECT(sample_sync(sample_open(&early, OPEN_WRITE)) == 0);
    EXPECT(sample_sync(sample_open(&late, OPEN_WRITE)) == 0);
    EXPECT(sample_try(site.clients[1], &early) == 0 && sample_try(site.clients[1], &late) == 0);
}

/* ---- F3 ---- */

/* Another mount has overwritten the source, and still has it open. It dies in the blackout. */
static void clone_of_unsynced_writes(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct machine *writer = site.clients[1];
    struct call *open = CALL(open, .inode = s.inode, .flags = OPEN_WRITE);
    memset(s.data, 'n', MIB);
    EXPECT(mount_call(writer, open) == 0);
    EXPECT(mount_call(writer, CALL(write, .handle = open->handle, .size = MIB, .data = s.data)) ==
           0);
    await_sending();
    struct sample clone = sample_clone(&s, "d/clone");
    daemon_kill(&writer->daemons[MOUNT]);
    cut_all_power();
    sample_check(&clone);
}

/* ---- E6, E7 ---- */

/* Each row may lose m blocks. One that loses more gives an error, and takes no other row along. */
static void rot_in_all_parts(void)
{
    struct sample s = sample_put("d/f", 2 * MIB), lost = sample_put("d/lost", 2 * MIB);
    cool_all();
    struct places parts = parts_of(s.inode);
    for (unsigned i = 0; i < PARTS * PARITY; i++)
        spoil_block(&parts.at[i % PARTS], i / PARITY);
    sample_check(&s);
    expect_sound();

    parts = parts_of(lost.inode);
    for (unsigned i = 0; i <= PARITY; i++)
        spoil_block(&parts.at[i], 0);
    struct handle handle = sample_open(&lost, OPEN_READ);
    for (uint64_t end = MIB / 2; end <= lost.size; end += MIB / 2) {
        EXPECT((sample_read(&lost, handle, end - BLOCK_SIZE, BLOCK_SIZE) == 0) ==
               (end == lost.size));
        EXPECT(sample_read(&lost, handle, end - MIB / 2, MIB / 2 - BLOCK_SIZE) == 0);
    }
    AWAIT(health_says("LOST"));
    insist(GOOD, "snapshot create cairn:/d first");
    json_t *damage = ask("damage ls");
    EXPECT(is_damaged(damage, lost.inode));
    char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "d/.snap/first/%.40s", lost.path + strlen("d/"));
    EXPECT(is_damaged(damage, inode_of(path)) && !strstr(json_dumps(damage, 0), "\"inode\": -"));
}

/* Only written zeros are lost. The reader, `damage ls` and a copy-on-write must all call that a
 * loss. */
static void rot_in_zeros(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    uint64_t last = MIB / 2 - BLOCK_SIZE; /* of the first piece */
    memset(s.data + last, 0, BLOCK_SIZE);
    EXPECT(mount_call(site.clients[0], CALL(write, .handle = handle, .offset = last,
                                            .size = BLOCK_SIZE, .data = s.data + last)) == 0);
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    cool_all();
    struct places parts = parts_of(s.inode);
    spoil_block(&parts.at[0], 0);
    for (unsigned i = PARTS - PARITY; i < PARTS; i++)
        spoil_block(&parts.at[i], 0);
    handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    EXPECT(sample_read(&s, handle, last, BLOCK_SIZE) != 0);
    AWAIT(health_says("LOST"));
    EXPECT(is_damaged(ask("damage ls"), s.inode));
    EXPECT(sample_write(&s, handle, MIB, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
    EXPECT(sample_read(&s, handle, last, BLOCK_SIZE) != 0);
}

/* ---- E8, E23 ---- */

static bool is_whole(const struct place *p)
{
    unsigned parts;
    return shard_cold_is_whole(watch_shard_of(p->path, &parts), watch_layout_of(p->path));
}

/* The server of the first part leaves, and others make its parts. Returns the members' parts. */
static struct places replace_server(const struct sample *s, struct machine **ret_server)
{
    struct places all = parts_of(s->inode), members = {0};
    server_leaves(*ret_server = all.at[0].drive->machine);
    world_sleep_us(10 * SECOND);
    AWAIT(is_whole(&all.at[0]));
    all = parts_of(s->inode);
    for (unsigned i = 0; i < all.count; i++)
        if (all.at[i].drive->machine != *ret_server)
            members.at[members.count++] = all.at[i];
    EXPECT(members.count == PARTS);
    return members;
}

/* It is drained, so it gets no slot back. */
static void return_with_strays(const struct sample *s, struct machine *server)
{
    insist(GOOD, "server drain %s --yes --accept-degraded", server->host->name);
    server_returns(server);
    world_sleep_us(5 * MINUTE);
    EXPECT(parts_of(s->inode).count == PARTS);
    sample_check(s);
}

/* A server is replaced, m + 1 more disks die, and the server returns. */
static void strays_heal_dead_disks(void)
{
    struct machine *server;
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places members = replace_server(&s, &server);
    for (unsigned i = 0; i <= PARITY; i++)
        lose_drive(members.at[i].drive);
    for (unsigned i = 0; i <= PARITY; i++)
        (void)site_add_drive(members.at[i].drive->machine);
    AWAIT(is_whole(&members.at[0]) && health_says("LOST"));
    return_with_strays(&s, server);
    expect_sound();
}

/* The same, but the parts are deleted behind their servers, which notice nothing. */
static void strays_heal_deleted_parts(void)
{
    struct machine *server;
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places members = replace_server(&s, &server);
    for (unsigned i = 0; i <= PARITY; i++)
        files_remove(members.at[i].drive->machine->host, members.at[i].path);
    site.has_rotted = true;
    return_with_strays(&s, server);
}

/* The first server that has m parts. */
static struct machine *server_with_m_parts(const struct places *all)
{
    for (unsigned i = 0; i < all->count; i++) {
        unsigned count = 0;
        for (unsigned j = 0; j < all->count; j++)
            count += all->at[j].drive->machine == all->at[i].drive->machine;
        if (count == PARITY)
            return all->at[i].drive->machine;
    }
    world_fail("no server has %d parts", PARITY);
}

/* F6: a block rots, and a server with m parts is replaced. A write to another block must not make
 * the loss final, because that server returns. */
static void cow_while_strays_are_away(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places all = parts_of(s.inode);
    struct machine *server = server_with_m_parts(&all);
    const struct place *rotten = all.at;
    while (rotten->drive->machine == server)
        rotten++;
    spoil_block(rotten, 0);
    server_leaves(server);
    world_sleep_us(10 * SECOND);
    AWAIT(is_whole(rotten) && health_says("LOST"));

    struct sample written = s;
    written.data = memcpy(xmalloc(s.size), s.data, s.size);
    int status = sample_try_store(&written, 0, BLOCK_SIZE);
    server_returns(server);
    world_sleep_us(10 * SECOND);
    sample_check(status == 0 ? &written : &s);
    sample_store(&s, 0, BLOCK_SIZE);
    sample_check(&s);
}

/* As strays_heal_deleted_parts, for all replicas of a warm chunk. */
static void strays_heal_deleted_replicas(void)
{
    struct sample s = sample_put("d/f", MIB);
    struct machine *server = replicas_of(s.inode).at[0].drive->machine;
    world_sleep_us(2 * MINUTE);
    server_leaves(server);
    world_sleep_us(2 * MINUTE);
    struct places all = replicas_of(s.inode);
    EXPECT(all.count == site.replicas + 1);
    for (const struct place *p = all.at; p < all.at + all.count; p++)
        if (p->drive->machine != server)
            files_remove(p->drive->machine->host, p->path);
    insist(GOOD, "server drain %s --yes", server->host->name);
    server_returns(server);
    world_sleep_us(5 * MINUTE);
    EXPECT(replicas_of(s.inode).count == site.replicas);
    sample_check(&s);
}

/* No read meets a part of parity. */
static void part_deleted_while_stopped(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct place p = parts_of(s.inode).at[PARTS - 1];
    daemon_stop(&p.drive->machine->daemons[CHUNKSERVER]);
    files_remove(p.drive->machine->host, p.path);
    daemon_start(&p.drive->machine->daemons[CHUNKSERVER]);
    world_sleep_us(30 * SECOND);
    EXPECT(parts_of(s.inode).count == PARTS && health_says("ROTTING"));
}

/* Its fill cannot make the part while the disk is full. copies.c judges each report of a fill. */
static void part_deleted_from_a_full_disk(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct place p = parts_of(s.inode).at[PARTS - 1];
    daemon_stop(&p.drive->machine->daemons[CHUNKSERVER]);
    files_remove(p.drive->machine->host, p.path);
    p.drive->disk->foreign_bytes = disk_free_bytes(p.drive->disk) - BLOCK_SIZE;
    daemon_start(&p.drive->machine->daemons[CHUNKSERVER]);
    world_sleep_us(30 * SECOND);
    site_make_room();
    AWAIT(parts_of(s.inode).count == PARTS);
    sample_check(&s);
}

/* ---- E9 ---- */

/* The server without a replica hangs, and the others make their k parts. The leader dies before it
 * can discard them, and then the job is cancelled. Held deletes keep the parts. */
static void fail_try(const struct sample *s)
{
    struct daemon *idle = chunkserver(3 - server_in_chain(s, 0) - server_in_chain(s, 1));
    insist(GOOD, "config set hold_deletes 1");
    insist(GOOD, COOL_SOON);
    world_sleep_us(MINUTE); /* until the replicas are flushed */
    idle->pauses++;
    daemon_settle(idle);
    insist(GOOD, "config set hold_deletes 0");
    for (uint64_t end_us = world_now_us() + MINUTE; parts_of(s->inode).count < PARTS - PARITY;
         world_sleep_us(10 * MS))
        EXPECT(world_now_us() < end_us);
    metaserver(0)->kills++;
    daemon_settle(metaserver(0));
    world_sleep_us(MINUTE); /* until the leases have ended */
    chunkservers_kill(0, site.server_count);
    idle->pauses--;
    metaserver(0)->kills--;
    daemon_settle(metaserver(0));
    insist(GOOD, "job cancel r-1");
    insist(GOOD, "config set hold_deletes 1");
    chunkservers_start(0, site.server_count);
    world_sleep_us(MINUTE);
    EXPECT(parts_of(s->inode).count == PARTS - PARITY);
}

/* One disk lags, and then gets a low rate. So the other parts wait through two inventories. */
static void inventories_during_a_try(void)
{
    struct sample s = sample_put("d/f", 32 * MIB);
    unsigned idle = 3 - server_in_chain(&s, 0) - server_in_chain(&s, 1);
    struct drive *slow = &site.servers[idle]->drives[0];
    slow->trouble = (struct trouble){.is_active = true, .slow_us = 800 * MS};
    insist(GOOD, COOL_SOON);
    for (uint64_t end_us = world_now_us() + 5 * MINUTE; parts_of(s.inode).count < PARTS - 1;
         world_sleep_us(10 * MS))
        EXPECT(world_now_us() < end_us);
    insist(GOOD, "job set r-1 --bwlimit 1KiB");
    world_sleep_us(2 * SECOND);
    slow->trouble = (struct trouble){.is_active = false};
    world_sleep_us(13 * MINUTE);
    EXPECT(replicas_of(s.inode).count > 0 && parts_of(s.inode).count == PARTS - 1);
    insist(GOOD, "job set r-1 --bwlimit 0");
    AWAIT(replicas_of(s.inode).count == 0);
    sample_check(&s);
}

/* Cools the sample. Then its replicas are back, as if they had missed their delete. */
static void cool_and_keep_replicas(const struct sample *s)
{
    char path[TEXT_SIZE];
    struct places all = replicas_of(s->inode);
    files_copy(all.at[0].drive->machine->host, all.at[0].path, site.admin, "/tmp/replica");
    cool_all();
    for (const struct place *p = all.at; p < all.at + all.count; p++) {
        struct machine *server = p->drive->machine;
        daemon_stop(&server->daemons[CHUNKSERVER]);
        files_copy(site.admin, "/tmp/replica", server->host, p->path);
        (void)snprintf(path, sizeof path, "/mnt/d%u/cairn/index", p->drive->number);
        files_remove(server->host, path);
    }
    for (const struct place *p = all.at; p < all.at + all.count; p++)
        daemon_start(&p->drive->machine->daemons[CHUNKSERVER]);
    world_sleep_us(10 * SECOND);
    EXPECT(replicas_of(s->inode).count == all.count);
}

static void inventories_after_a_job(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_and_keep_replicas(&s);
    AWAIT(is_cold(&s));
    sample_check(&s);
}

/* ---- E11 ---- */

static void write_block(struct sample *s, uint64_t offset)
{
    struct handle handle = sample_open(s, OPEN_WRITE);
    EXPECT(sample_write(s, handle, offset, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
    sample_close(handle);
}

/* The backup has the chunk cold. A write has deleted its parts since, but not its old replicas. */
static void restore_beside_old_replicas(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_and_keep_replicas(&s);
    EXPECT(take_backup());
    write_block(&s, 0);
    AWAIT(parts_of(s.inode).count == 0);
    world_sleep_us(10 * SECOND);
    disaster_restore(era.backups);
    verdict_heals(true);
    EXPECT(sample_read(&s, sample_open(&s, OPEN_READ), MIB, MIB) == 0); /* of either age */
}

/* The backup knows more of the chunk than has cooled. */
static void restore_of_a_longer_file(void)
{
    struct sample s = sample_put("d/f", 3 * MIB);
    EXPECT(take_backup());
    struct handle handle = sample_open(&s, OPEN_WRITE);
    EXPECT(mount_call(site.clients[0], CALL(truncate, .handle = handle, .offset = 2 * MIB)) == 0);
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    cool_all();
    disaster_restore(era.backups);
    verdict_heals(true);
    handle = sample_open(&s, OPEN_READ);
    EXPECT(sample_read(&s, handle, 0, 2 * MIB) == 0 && sample_read(&s, handle, 2 * MIB, MIB) != 0);
    EXPECT(is_damaged(ask("damage ls"), s.inode));
}

/* Exactly k parts are left of a try, and one has rotted. All replicas are there. */
static void restore_beside_a_failed_try(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    EXPECT(take_backup());
    fail_try(&s);
    spoil_block(&parts_of(s.inode).at[0], 0);
    disaster_restore(era.backups);
    verdict_heals(true);
    sample_check(&s);
}

/* The chunk has cooled since the backup. A server is gone for ever, with a member of its warm
 * shard, and one of the last k parts has lost a block. */
static void restore_with_a_silent_server(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct places replicas = replicas_of(s.inode);
    struct machine *gone = replicas.at[replicas.at[0].drive->machine->meta_id != 0].drive->machine;
    EXPECT(take_backup());
    cool_all();
    struct places parts = parts_of(s.inode);
    for (unsigned i = 0; i <= PARITY; i++)
        spoil_block(&parts.at[i], 0);
    insist(GOOD, "scrub");
    AWAIT(health_says("LOST"));
    daemon_stop(&site.servers[0]->daemons[METASERVER]); /* so the member stays in sync */
    site_drop_server(gone);
    disaster_restore(era.backups);
    (void)CAIRN("server forget %s --data-loss --yes", gone->host->name);
    world_sleep_us(MINUTE);
    EXPECT(sample_read(&s, sample_open(&s, OPEN_READ), 0, BLOCK_SIZE) == 0);
}

/* ---- E13 ---- */

/* The operator restores an old backup, and pulls each disk whose drain ends. Then a newer backup
 * turns up, with a cold file that the old one does not know. */
static void drains_between_two_restores(void)
{
    (void)sample_put("d/old", 2 * MIB);
    cool_all();
    EXPECT(take_backup());
    struct sample s = sample_put("d/new", 2 * MIB);
    cool_all();
    EXPECT(take_backup());
    disaster_restore(era.backups->older);
    verdict_heals(true);
    struct places parts = parts_of(s.inode);
    for (const struct place *p = parts.at; p <= parts.at + PARITY; p++) {
        const char *name = p->drive->machine->host->name;
        if (CAIRN("disk drain %s.%u --yes --wait", name, p->drive->number) == EXIT_GOOD) {
            site_drop_drive(p->drive);
            (void)CAIRN("disk remove %s.%u", name, p->drive->number);
        } else {
            activate_server(name);
        }
    }
    disaster_restore(era.backups);
    verdict_heals(true);
    sample_check(&s);
}

/* ---- F8 ---- */

/* The disks record the log's index only in a new term. So the first restore steps from below the
 * newer backup. A copy-on-write then copies the older bytes. */
static void cow_between_two_restores(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    insist(GOOD, "snapshot create cairn:/d s");
    EXPECT(take_backup());
    write_block(&s, 0);
    for (unsigned i = 0; i < 500; i++) /* more entries than the first restore's leader will add */
        insist(GOOD, "config set background_bandwidth 0");
    EXPECT(take_backup());
    world_sleep_us(10 * SECOND);
    write_block(&s, MIB); /* the file is not intact */
    disaster_restore(era.backups->older);
    verdict_heals(true);
    write_block(&s, MIB);
    disaster_restore(era.backups);
    verdict_heals(true);
    EXPECT(sample_read(&s, sample_open(&s, OPEN_READ), 0, MIB) == 0);
}

/* ---- E14, E15 ---- */

/* The operator stops each server whose maintenance is granted. Three replicas would allow two. */
static void maintenance_of_all(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    unsigned stopped = 0;
    cool_all();
    for (unsigned i = site.server_count; i-- > 1;)
        if (CAIRN("server maintenance %s --for 1h", site.servers[i]->host->name) == EXIT_GOOD) {
            daemon_stop(&site.servers[i]->daemons[CHUNKSERVER]);
            stopped++;
            sample_check(&s);
        }
    EXPECT(stopped == 1);
}

/* Its parts must not go to the other two, though they have free disks. */
static void one_of_three_is_away(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    EXPECT(CAIRN("server drain s3 --yes") == EXIT_REFUSED);
    server_leaves(site.servers[2]);
    world_sleep_us(10 * MINUTE);
    server_returns(site.servers[2]);
    for (unsigned i = 0; i < site.server_count; i++) {
        world_sleep_us(10 * SECOND);
        server_leaves(site.servers[i]);
        sample_check(&s);
        server_returns(site.servers[i]);
    }
}

/* No disk is left for the forgotten slots. Damage is named, and a write makes it final. */
static void three_disks_are_forgotten(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    cool_all();
    struct places parts = parts_of(s.inode);
    struct drive *lost[] = {&site.servers[0]->drives[0], &site.servers[1]->drives[0],
                            &site.servers[2]->drives[0]};
    for (unsigned i = 0; i <= PARITY; i++)
        lose_drive(lost[i]);
    AWAIT(health_says("were forgotten"));
    EXPECT(is_damaged(ask("damage ls"), s.inode));
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    EXPECT(sample_write(&s, handle, 0, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
    for (unsigned i = 0; i < PARTS - PARITY; i++)
        EXPECT((sample_read(&s, handle, i * MIB / 2 + BLOCK_SIZE, BLOCK_SIZE) == 0) ==
               (parts.at[i].drive->disk != NULL));
    insist(GOOD, "snapshot create cairn:/d s"); /* the warm chunk is copied with its losses, too */
    EXPECT(sample_write(&s, handle, 0, BLOCK_SIZE) == 0 && sample_sync(handle) == 0);
}

const struct drill loss_drills[] = {
    DRILL(cow_beside_commit, 3, 2, 2),
    DRILL(fsync_after_cooling, 3, 2, 2),
    DRILL(clone_of_unsynced_writes, 3, 2, 2),
    DRILL(rot_in_all_parts, 3, 2, 2),
    DRILL(rot_in_zeros, 3, 2, 2),
    DRILL(strays_heal_dead_disks, 4, 2, 2),
    DRILL(strays_heal_deleted_parts, 4, 2, 2),
    DRILL(cow_while_strays_are_away, 4, 2, 2),
    DRILL(strays_heal_deleted_replicas, 4, 1, 2),
    DRILL(part_deleted_while_stopped, 3, 2, 2),
    DRILL(part_deleted_from_a_full_disk, 3, 2, 2),
    DRILL(inventories_during_a_try, 3, 2, 2),
    DRILL(inventories_after_a_job, 3, 2, 2),
    DRILL(restore_beside_old_replicas, 3, 2, 2),
    DRILL(restore_of_a_longer_file, 3, 2, 2),
    DRILL(restore_beside_a_failed_try, 3, 2, 2),
    DRILL(restore_with_a_silent_server, 3, 2, 2),
    DRILL(drains_between_two_restores, 5, 3, 2),
    DRILL(cow_between_two_restores, 3, 2, 2),
    DRILL(maintenance_of_all, 3, 2, 3),
    DRILL(one_of_three_is_away, 3, 3, 2),
    DRILL(three_disks_are_forgotten, 3, 2, 2),
    {NULL, NULL, {0}},
};
