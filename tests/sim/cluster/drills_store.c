/* The drills that aim a power cut or a kill at one call of a store. With one replica no other disk
 * can hide what that store has lost or kept. */
#include "config.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* ---- D18: a delete that moves its directory ---- */

static struct {
    struct place victim;
    enum { REFUSING, MOVING, MOVED, STRUCK } stage;
    unsigned calls_left;
    bool has_hit_the_delete;
    struct list waiter;
} move;

/* The victim's inode seems bad until the store begins to move its directory. So the file moves with
 * the others, and the store must repeat the delete. From the start of the move on, the calls are
 * counted down to the power cut. */
static int on_call_of_move(void *arg, const struct disk_call *call)
{
    bool is_victim = strcmp(call->path, move.victim.path) == 0;
    (void)arg;
    if (move.stage == REFUSING && call->kind == DISK_NAME && ends_with(call->path, "~"))
        move.stage = MOVING;
    if (move.stage == REFUSING)
        return is_victim ? EIO : 0;
    bool is_delete = move.stage == MOVED && is_victim;
    if (move.stage == STRUCK || !(call->kind == DISK_NAME || call->kind == DISK_FLUSH || is_delete))
        return 0;
    if (call->kind == DISK_FLUSH && ends_with(call->path, "/cairn/"))
        move.stage = MOVED;
    if (--move.calls_left > 0 && !is_delete)
        return 0;
    move.stage = STRUCK;
    move.has_hit_the_delete = is_delete;
    world_wake_all(&move.waiter);
    world_sleep_us(MS);
    return 0;
}

static void delete_with_a_power_cut(const struct sample *s, unsigned call_number)
{
    move.victim = replicas_of(s->inode).at[0];
    move.stage = REFUSING;
    move.calls_left = call_number;
    struct disk *disk = move.victim.drive->disk;
    disk_fault_fn *usual = disk->fault;
    insist(GOOD, "config set hold_deletes 1");
    insist(GOOD, "rm cairn:/%s", s->path);
    insist(GOOD, "trash purge cairn:/ --yes");
    disk->fault = on_call_of_move;
    insist(GOOD, "config set hold_deletes 0");
    EXPECT(move.stage != STRUCK && world_wait(&move.waiter, world_now_us() + MINUTE));
    machine_cut_power(move.victim.drive->machine);
    disk->fault = usual;
    machine_return_power(move.victim.drive->machine);
}

/* The power fails at each call of the move in turn, and last just before the repeated delete. Each
 * time the chunk must go in the end, and its neighbours must stay. */
static void power_cuts_in_a_directory_move(void)
{
    enum { FILES = 48, VICTIMS_MAX = 24 };
    struct sample s[FILES];
    unsigned gone = 0;
    for (unsigned i = 0; i < FILES; i++) {
        char path[NAME_SIZE];
        (void)snprintf(path, sizeof path, "d/f%u", i);
        s[i] = sample_put(path, 2 * BLOCK_SIZE);
    }
    world_sleep_us(10 * SECOND); /* until the chunks are flushed: a failed flush ends the target */
    for (; !move.has_hit_the_delete; gone++) {
        EXPECT(gone < VICTIMS_MAX);
        delete_with_a_power_cut(&s[gone], gone + 1);
        /* The cut may also undo the last delete. An inventory then finds that chunk. */
        AWAIT(replicas_of(s[gone].inode).count == 0 && replicas_of(0).count == FILES - gone - 1);
    }
    for (unsigned i = gone; i < FILES; i++)
        sample_check(&s[i]);
    expect_sound();
}

/* ---- D47: a kill inside a syncfs ---- */

static struct {
    struct machine *hit;
    struct list waiter;
} ambush;

static void await_syncfs(struct drive *drive, const struct disk_call *call)
{
    if (call->kind != DISK_FLUSH || !ends_with(call->path, "/cairn/") ||
        !machine_is_in_syncfs(drive->machine))
        return;
    site.on_disk_call = NULL;
    ambush.hit = drive->machine;
    world_wake_all(&ambush.waiter);
    world_sleep_us(MS);
}

/* A mount stalls before it syncs many small files, so the background flush uses syncfs. No other
 * flush runs beside it. Each file then still has its mark, which proves that the kill has lost
 * nothing. */
static void kill_in_a_syncfs(void)
{
    enum { FILES = 160 }; /* each of two disks gets more than SYNCFS_FROM */
    struct sample s[FILES];
    struct handle handles[FILES];
    struct daemon *mount = &site.clients[0]->daemons[MOUNT];
    char path[NAME_SIZE];
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        s[i] = sample_create(path, 0);
        handles[i] = sample_open(&s[i], OPEN_WRITE);
    }
    for (unsigned i = 0; i < FILES; i++)
        EXPECT(sample_write(&s[i], handles[i], 0, 100) == 0);
    await_sending();
    mount->pauses++;
    daemon_settle(mount);
    site.on_disk_call = await_syncfs;
    EXPECT(world_wait(&ambush.waiter, world_now_us() + MINUTE));
    server_leaves(ambush.hit);
    server_returns(ambush.hit);
    mount->pauses--;
    daemon_settle(mount);
    expect_sound();
    EXPECT(watch.forgot_us == 0);
    for (unsigned i = 0; i < FILES; i++)
        EXPECT(sample_try(site.clients[1], &s[i]) == 0);
}

/* ---- a scan that outlasts down_out ---- */

/* A chunk file takes 2 s to open, so a few dozen stand for millions on a hard disk. */
static int open_slowly(void *arg, const struct disk_call *call)
{
    (void)arg;
    if (call->kind == DISK_OPEN && strstr(call->path, "/cairn/2-") && !ends_with(call->path, "/"))
        world_sleep_us(2 * SECOND);
    return 0;
}

/* Health shows the scan, SIGTERM ends it, and no copy is rebuilt meanwhile. */
static void scan_outlasts_down_out(void)
{
    enum { FILES = 90, DOWN_OUT_S = 20 };
    struct sample s[FILES];
    for (unsigned i = 0; i < FILES; i++) {
        char path[NAME_SIZE];
        (void)snprintf(path, sizeof path, "d/f%u", i);
        s[i] = sample_put(path, BLOCK_SIZE);
    }
    insist(GOOD, "config set down_out %us", DOWN_OUT_S);
    daemon_stop(chunkserver(1));
    files_remove(site.servers[1]->host, TARGET_DIRECTORY "/index");
    struct disk *disk = site.servers[1]->drives[0].disk;
    disk_fault_fn *usual = disk->fault;
    disk->fault = open_slowly;
    daemon_start(chunkserver(1));
    AWAIT(health_says("is rebuilding its index"));
    EXPECT(daemon_has_logged(chunkserver(1), "store.scan"));
    uint64_t begun_us = world_now_us();
    daemon_stop(chunkserver(1));
    EXPECT(world_now_us() < begun_us + 5 * SECOND);
    daemon_start(chunkserver(1));
    AWAIT(daemon_has_logged(chunkserver(1), "start=scanned"));
    disk->fault = usual;
    EXPECT(world_now_us() > begun_us + 2 * DOWN_OUT_S * SECOND);
    EXPECT(replicas_of(0).count == 2 * FILES);
    expect_sound();
    for (unsigned i = 0; i < FILES; i++)
        sample_check(&s[i]);
}

/* ---- a file system check removes a chunk file from a disk that was stopped cleanly ---- */

static void check_file_system(const struct place *replica)
{
    struct machine *server = site.servers[1];
    daemon_stop(chunkserver(1));
    host_unmount(server->host, replica->drive->disk);
    host_mount(server->host, "/mnt/d1", replica->drive->disk);
    files_remove(server->host, replica->path);
    daemon_start(chunkserver(1));
}

/* Nobody reads the files. The second time, a restart comes before the search. */
static void a_new_mount_finds_missing_files(void)
{
    struct sample s = sample_put("d/f", MIB);
    for (unsigned restarts = 0; restarts < 2; restarts++) {
        world_sleep_us(5 * MINUTE);
        struct places replicas = replicas_of(s.inode);
        check_file_system(&replicas.at[1]);
        if (restarts) {
            world_sleep_us(3 * SECOND);
            daemon_stop(chunkserver(1));
            daemon_start(chunkserver(1));
        }
        world_sleep_us(2 * MINUTE);
        EXPECT(replicas_of(s.inode).count == 2);
    }
    sample_check(&s);
}

/* ---- chunks are deleted after a scrub has listed them ---- */

static void a_scrub_passes_deleted_chunks(void)
{
    enum { FILES = 96 };
    char path[NAME_SIZE];
    insist(GOOD, "trash off cairn:/d");
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/%u", i);
        (void)sample_put(path, MIB / 4);
    }
    insist(GOOD, "config set scrub_every 10m");
    world_sleep_us(13 * MINUTE);
    insist(GOOD, "rm -r cairn:/d");
    AWAIT(replicas_of(0).count == 0);
    EXPECT(run_on(site.admin, 10 * MINUTE, "cairn scrub --wait").status == EXIT_GOOD);
}

/* D31: both members have given up a chunk, and their disks are full. The last copy returns as a
 * stray, over a long path. A read does not fail while the repair is on its way to that block. */
static void reads_wait_for_a_returning_stray(void)
{
    struct sample s = sample_put("d/f", 16 * MIB);
    struct machine *server = replicas_of(s.inode).at[0].drive->machine;
    world_sleep_us(2 * MINUTE);
    server_leaves(server);
    world_sleep_us(2 * MINUTE);
    struct places all = replicas_of(s.inode);
    for (const struct place *p = all.at; p < all.at + all.count; p++)
        if (p->drive->machine != server)
            files_remove(p->drive->machine->host, p->path);
    insist(GOOD, "scrub");
    insist(GOOD, "server drain %s --yes", server->host->name);
    AWAIT(health_says("LOST"));
    world_sleep_us(MINUTE);
    crowd(CLASS_DEFAULT, 0);
    server->host->delay_us = 50 * MS;
    server_returns(server);
    world_sleep_us(5 * SECOND);
    EXPECT(health_says("LOST"));
    struct handle handle = sample_open(&s, OPEN_READ);
    EXPECT(sample_read(&s, handle, s.size - BLOCK_SIZE, BLOCK_SIZE) == 0);
    world_sleep_us(MINUTE); /* a round trip for each block would take seven */
    EXPECT(!health_says("LOST"));
    sample_check(&s);
}

/* Most shards have a file, and some a cold one. One round trip for each list would take 50 s. */
static void damage_is_listed_from_afar(void)
{
    char path[NAME_SIZE];
    for (unsigned i = 0; i < 8; i++) {
        (void)snprintf(path, sizeof path, "d/%u", i);
        (void)sample_create(path, MIB);
    }
    cool_all();
    struct sample lost;
    for (unsigned i = 0; i < 200; i++) {
        (void)snprintf(path, sizeof path, "%u", i);
        lost = sample_create(path, 100);
    }
    site.admin->delay_us = 50 * MS;
    uint64_t begun_us = world_now_us();
    insist(GOOD, "damage ls");
    EXPECT(world_now_us() < begun_us + 5 * SECOND);
    struct places all = replicas_of(lost.inode);
    for (const struct place *p = all.at; p < all.at + all.count; p++)
        spoil_block(p, 0);
    EXPECT(sample_try(site.clients[1], &lost) != 0);
    AWAIT(health_says("LOST"));
    EXPECT(is_listed_as_damaged("199"));
}

/* All replicas of a chunk are damaged whose writer has died before its commit. Health soon stops
 * calling that a loss, but it still reports the loss of a file in the same shard. */
static void a_dead_chunk_is_no_loss(void)
{
    struct sample kept = sample_put("d/kept", MIB), s = sample_create("d/f", 0);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    EXPECT(sample_write(&s, handle, 0, MIB) == 0);
    while (replicas_of(s.inode).count < site.replicas ||
           files_size(site.servers[0]->host, replicas_of(s.inode).at[0].path) < (int64_t)MIB)
        world_sleep_us(MS);
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
    world_sleep_us(3 * MINUTE); /* so that rot does not pass for a torn write */
    for (unsigned round = 0; round < 2; round++) {
        struct places all = replicas_of(round == 0 ? s.inode : kept.inode);
        for (const struct place *p = all.at; p < all.at + all.count; p++)
            spoil_block(p, 0);
        (void)CAIRN("scrub --wait");
        world_sleep_us(MINUTE);
        EXPECT(daemon_has_logged(chunkserver(0), " chunk.lost "));
        EXPECT(health_says("LOST") == (round == 1));
    }
}

const struct drill store_drills[] = {
    DRILL(a_dead_chunk_is_no_loss, 1, 1, 1, .shards = 1),
    DRILL(damage_is_listed_from_afar, 3, 2, 2, .shards = 256),
    DRILL(reads_wait_for_a_returning_stray, 4, 1, 2),
    DRILL(a_scrub_passes_deleted_chunks, 2, 1, 2),
    DRILL(scan_outlasts_down_out, 3, 1, 2),
    DRILL(power_cuts_in_a_directory_move, 2, 1, 1),
    DRILL(kill_in_a_syncfs, 2, 1, 1),
    DRILL(a_new_mount_finds_missing_files, 2, 1, 2),
    {NULL, NULL, {0}},
};
