/* Drills on work with many small files: beside an idle host, and saves by rename (D63). */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"

enum { FILES = 300, SIZE = 3000, NEW = OPEN_WRITE | OPEN_EXCLUSIVE };

static void name_of(unsigned number, char ret[NAME_SIZE])
{
    (void)snprintf(ret, NAME_SIZE, "%u", number);
}

static void write_file(struct machine *client, uint64_t dir, const char *name, uint8_t value)
{
    uint8_t data[SIZE];
    struct call *made = CALL(create, .inode = dir, .name = name, .flags = NEW, .is_roots = true);
    memset(data, value, sizeof data);
    EXPECT(mount_call(client, made) == 0);
    EXPECT(mount_call(client, CALL(write, .handle = made->handle, .size = SIZE, .data = data)) ==
           0);
    EXPECT(mount_call(client, CALL(flush, .handle = made->handle)) == 0);
    EXPECT(mount_call(client, CALL(release, .handle = made->handle)) == 0);
}

/* The value of its bytes. `ret_us` gets the time of the read. */
static uint8_t read_file(struct machine *client, uint64_t dir, const char *name, uint64_t *ret_us)
{
    uint8_t data[SIZE];
    struct call *found = CALL(lookup, .inode = dir, .name = name);
    EXPECT(mount_call(client, found) == 0);
    struct call *opened = CALL(open, .inode = found->attr.inode, .flags = OPEN_READ);
    EXPECT(mount_call(client, opened) == 0);
    struct call *read = CALL(read, .handle = opened->handle, .size = SIZE, .data = data);
    uint64_t begun_us = world_now_us();
    EXPECT(mount_call(client, read) == 0 && read->size == SIZE);
    *ret_us = world_now_us() - begun_us;
    EXPECT(mount_call(client, CALL(release, .handle = opened->handle)) == 0);
    EXPECT(memcmp(data, data + 1, SIZE - 1) == 0);
    return data[0];
}

/* ---- beside an idle host ---- */

/* The first client makes the files, and then does nothing. */
static uint64_t leave_files(void)
{
    char name[NAME_SIZE];
    uint64_t d = inode_of("d");
    for (unsigned i = 0; i < FILES; i++) {
        name_of(i, name);
        write_file(site.clients[0], d, name, 1);
    }
    world_sleep_us(15 * SECOND);
    return d;
}

/* Returns how many removals have waited for the leader. */
static unsigned remove_files(uint64_t d, unsigned count)
{
    char name[NAME_SIZE];
    unsigned waits = 0;
    for (unsigned i = 0; i < count; i++) {
        struct call *unlink = CALL(unlink, .inode = d, .name = name);
        name_of(i, name);
        EXPECT(mount_call(site.clients[1], CALL(getattr, .inode = d)) ==
               0); /* as the kernel does */
        EXPECT(mount_call(site.clients[1], CALL(lookup, .inode = d, .name = name)) == 0);
        EXPECT(mount_call(site.clients[1], unlink) == 0);
        waits += !unlink->was_local;
    }
    return waits;
}

static void an_idle_host_gives_way(void)
{
    EXPECT(remove_files(leave_files(), FILES) < FILES / 4);
    EXPECT(mount_call(site.clients[1], CALL(sync, .inode = ROOT_INODE)) == 0);
    expect_sound();
}

static void an_idle_host_returns_neighbours(void)
{
    char name[NAME_SIZE];
    uint64_t d = leave_files(), us;
    unsigned recalls = 0;
    for (unsigned i = 0; i < FILES; i++) {
        name_of(i, name);
        EXPECT(read_file(site.clients[1], d, name, &us) == 1);
        recalls += us > 2000; /* a return pauses for so long */
    }
    EXPECT(recalls < FILES / 4);
}

static void a_sleeping_host_keeps_its_session(void)
{
    struct daemon *sleeper = &site.clients[0]->daemons[MOUNT];
    uint64_t d = leave_files(), begun_us = world_now_us(), us;
    sleeper->pauses++;
    daemon_settle(sleeper);
    (void)remove_files(d, FILES / 10);
    world_sleep_us(MINUTE);
    sleeper->pauses--;
    daemon_settle(sleeper);
    EXPECT(read_file(site.clients[0], d, "299", &us) == 1);
    EXPECT(!mount_has_lost_since(site.clients[0], begun_us));
}

/* ---- saves by rename ---- */

/* True if the rename has not waited. */
static bool save(uint64_t dir, uint8_t value)
{
    struct call *rename =
        CALL(rename, .inode = dir, .name = "new", .other = dir, .other_name = "f");
    write_file(site.clients[0], dir, "new", value);
    EXPECT(mount_call(site.clients[0], rename) == 0);
    return rename->was_local;
}

/* The file "f" has the value 1, and the next save does not wait. */
static uint64_t begin_to_save(void)
{
    struct call *made = CALL(mkdir, .inode = inode_of("d"), .name = "own", .is_roots = true);
    world_sleep_us(3 * SECOND); /* until the mount has heard that space is ample */
    must_call(CALL(mkdir, .inode = inode_of("d"), .name = "first"));
    must_call(made);
    bool was_local = false;
    for (unsigned i = 0; i < 5; i++) {
        was_local = save(made->attr.inode, 1);
        must_call(CALL(sync, .inode = made->attr.inode));
        world_sleep_us(100000);
    }
    EXPECT(was_local);
    return made->attr.inode;
}

static void a_rename_waits_in_the_queue(void)
{
    uint64_t dir = begin_to_save(), us;
    chunkservers_kill(0, 2);
    EXPECT(save(dir, 2));
    world_sleep_us(2 * MINUTE);
    chunkservers_start(0, 2);
    must_call(CALL(sync, .inode = dir));
    EXPECT(read_file(site.clients[1], dir, "f", &us) == 2);
}

static void a_rename_never_overtakes_its_bytes(void)
{
    uint64_t dir = begin_to_save(), us;
    chunkservers_kill(0, 2);
    EXPECT(save(dir, 2));
    world_sleep_us(2 * MINUTE);
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
    chunkservers_start(0, 2);
    EXPECT(read_file(site.clients[1], dir, "f", &us) == 1);
}

/* The disks fill while the mount still believes that space is ample. */
static void a_failed_write_takes_its_rename_along(void)
{
    uint64_t dir = begin_to_save(), begun_us = world_now_us(), us;
    for (unsigned i = 0; i < 2; i++) {
        struct disk *disk = site.servers[i]->drives[0].disk;
        disk->foreign_bytes += disk_free_bytes(disk);
    }
    struct call *later = CALL(mkdir, .inode = dir, .name = "new");
    EXPECT(save(dir, 2));
    must_call(later);
    EXPECT(later->was_local);
    AWAIT(mount_has_lost_since(site.clients[0], begun_us));
    EXPECT(mount_call(site.clients[0], CALL(sync, .inode = dir)) == -ERR_IO);
    EXPECT(read_file(site.clients[0], dir, "f", &us) == 1);
    EXPECT(read_file(site.clients[1], dir, "f", &us) == 1);
    EXPECT(mount_call(site.clients[1], CALL(lookup, .inode = dir, .name = "new")) == 0);
}

#define SMALL_DRILL(name) DRILL(name, 2, 1, 2, .clients = 2)

const struct drill small_drills[] = {
    SMALL_DRILL(an_idle_host_gives_way),
    SMALL_DRILL(an_idle_host_returns_neighbours),
    SMALL_DRILL(a_sleeping_host_keeps_its_session),
    SMALL_DRILL(a_rename_waits_in_the_queue),
    SMALL_DRILL(a_rename_never_overtakes_its_bytes),
    SMALL_DRILL(a_failed_write_takes_its_rename_along),
    {NULL, NULL, {0}},
};
