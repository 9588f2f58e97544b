/* A mount that lives loses no write: not in a power cut of the servers, an outage or a lost
 * session. Only a file that another host has changed meanwhile fails (L90). The drills play "When a
 * mount drops data" of docs/reference/semantics.md. The first mount writes, and the second checks
 * what the servers have. */
#include "config.h"
#include "tests/sim/cluster/drills_resends.h"

#include <stdio.h>

#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/watch.h"

constexpr uint64_t FILE_BYTES = (uint64_t)16 * BLOCK_SIZE;

/* ---- open files ---- */

/* Before the fault, each file has a write that is sent, but not synced. */
enum { OVERWRITTEN, APPENDED, FILLED, OPEN_FILES };

struct open_file {
    struct sample sample;
    struct handle handle;
};

static struct open_file open_new(const char *path, uint64_t size)
{
    struct open_file f = {.sample = size > 0 ? sample_put(path, size) : sample_create(path, 0)};
    f.handle = sample_open(&f.sample, OPEN_READ | OPEN_WRITE);
    return f;
}

static void write_at(struct open_file *f, uint64_t offset, uint64_t size)
{
    EXPECT(sample_write(&f->sample, f->handle, offset, size) == 0);
}

static void change_all(struct open_file files[OPEN_FILES], uint64_t overwritten_at)
{
    write_at(&files[OVERWRITTEN], overwritten_at, FILE_BYTES / 2);
    write_at(&files[APPENDED], files[APPENDED].sample.size, FILE_BYTES + 1);
    write_at(&files[FILLED], files[FILLED].sample.size, FILE_BYTES + 1);
}

static void begin_writing(struct open_file ret_files[OPEN_FILES])
{
    ret_files[OVERWRITTEN] = open_new("d/overwritten", FILE_BYTES);
    ret_files[APPENDED] = open_new("d/appended", FILE_BYTES + 1);
    ret_files[FILLED] = open_new("d/filled", 0);
    change_all(ret_files, 0);
    await_sending();
}

/* Adds a write to each file that stays in the mount's buffer. */
static void write_on(struct open_file files[OPEN_FILES])
{
    change_all(files, FILE_BYTES / 2);
}

static void expect_stored(const struct sample *s)
{
    struct call *look = CALL(getattr, .inode = s->inode);
    EXPECT(sample_try(site.clients[1], s) == 0);
    EXPECT(mount_call(site.clients[1], look) == 0 && look->attr.size == s->size);
}

static void expect_kept(const struct open_file *f)
{
    EXPECT(sample_sync(f->handle) == 0);
    expect_stored(&f->sample);
}

static void expect_all_kept(const struct open_file files[OPEN_FILES])
{
    for (unsigned i = 0; i < OPEN_FILES; i++)
        expect_kept(&files[i]);
}

/* ---- power cuts ---- */

/* The mount needs no call of a program to send the writes again, so it may die afterwards. */
static void open_files_outlive_a_power_cut()
{
    struct open_file files[OPEN_FILES];
    begin_writing(files);
    cut_all_power();
    world_sleep_us(MINUTE);
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
    for (unsigned i = 0; i < OPEN_FILES; i++)
        expect_stored(&files[i].sample);
}

static void return_all_power_soon(void *)
{
    world_sleep_us(5 * SECOND);
    for (unsigned i = 0; i < site.server_count; i++)
        machine_return_power(site.servers[i]);
}

/* The fsync begins in the blackout. */
static void fsync_across_a_cut()
{
    struct open_file files[OPEN_FILES];
    begin_writing(files);
    write_on(files);
    for (unsigned i = 0; i < site.server_count; i++)
        machine_cut_power(site.servers[i]);
    world_spawn(return_all_power_soon, nullptr);
    expect_all_kept(files);
}

static void hang_in_flushes(struct drive *drive, const struct disk_call *call)
{
    if (drive->number != 0 && call->kind == DISK_FLUSH)
        world_sleep_us(HOUR);
}

/* Returns a directory in which the first mount's closes and renames do not wait. */
static uint64_t make_private_directory()
{
    struct call *made = CALL(mkdir, .inode = inode_of("d"), .name = "own", .is_roots = true);
    world_sleep_us(3 * SECOND); /* until the mount has heard that space is ample */
    must_call(CALL(mkdir, .inode = inode_of("d"), .name = "first"));
    must_call(made);
    return made->attr.inode;
}

/* As after `mv`, the mount has the only copy of each file. The later ones reach no disk before the
 * cut, and the last one replaces the first. */
static void moved_files_outlive_a_power_cut()
{
    enum { FILES = 20, LAST = FILES - 1 };
    struct sample files[FILES];
    char path[NAME_SIZE];
    uint64_t dir = make_private_directory();
    uint64_t begun_us = world_now_us();
    for (unsigned i = 0; i < FILES; i++) {
        if (i == FILES / 2) {
            world_sleep_us(world_below(100 * MS));
            site.on_disk_call = hang_in_flushes;
        }
        (void)snprintf(path, sizeof path, "d/own/%u", i);
        files[i] = sample_write_new(path, i == FILES / 2 ? MIB : world_between(1, FILE_BYTES));
    }
    (void)snprintf(path, sizeof path, "%u", (unsigned)LAST);
    struct call *rename = CALL(rename, .inode = dir, .name = path, .other = dir, .other_name = "0");
    must_call(rename);
    EXPECT(rename->was_local);
    world_sleep_us(world_between(20 * MS, 2 * SECOND));
    site.on_disk_call = nullptr;
    cut_all_power();

    must_call(CALL(sync, .inode = ROOT_INODE));
    EXPECT(!mount_has_lost_since(site.clients[0], begun_us));
    remount();
    EXPECT(inode_of("d/own/0") == files[LAST].inode);
    EXPECT(mount_call(site.clients[1], CALL(lookup, .inode = dir, .name = path)) == -ERR_NO_ENTRY);
    for (unsigned i = 1; i < FILES; i++)
        expect_stored(&files[i]);
    expect_sound();
}

/* ---- lost sessions ---- */

/* A mount that is cut off has written to all files, and `wanted` has no other write than an unsent
 * one. Returns what the servers have of that file. */
static struct sample leave_while_writing(struct open_file ret_files[OPEN_FILES],
                                         struct open_file *ret_wanted)
{
    *ret_wanted = open_new("d/wanted", FILE_BYTES);
    struct sample stored = sample_at(&ret_wanted->sample, ret_wanted->sample.path);
    begin_writing(ret_files);
    write_on(ret_files);
    write_at(ret_wanted, 0, 2 * (uint64_t)BLOCK_SIZE);
    client_leaves(site.clients[0]);
    return stored;
}

static void return_without_session(uint64_t left_us)
{
    EXPECT(mount_has_lost_since(site.clients[0], left_us));
    world_sleep_us(world_below(MINUTE));
    client_returns(site.clients[0]);
}

static void a_reader_costs_a_silent_mount_no_write()
{
    struct open_file files[OPEN_FILES];
    struct open_file wanted;
    struct sample stored = leave_while_writing(files, &wanted);
    uint64_t left_us = world_now_us();
    expect_stored(&stored);
    return_without_session(left_us);
    expect_all_kept(files);
    expect_kept(&wanted);
    EXPECT(mount_last_dropped_us(site.clients[0]) == 0);
}

/* Its write covers only half of the silent mount's, and leaves the size alone. After an fdatasync,
 * the file also still has its old mtime. */
static void overwrite_on_second(struct sample *s, bool dies_after_fdatasync)
{
    struct machine *client = site.clients[1];
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_WRITE);
    s->data[0]++;
    EXPECT(mount_call(client, open) == 0);
    EXPECT(mount_call(client, CALL(write, .handle = open->handle, .size = BLOCK_SIZE,
                                   .data = s->data)) == 0);
    EXPECT(mount_call(client, CALL(fsync, .handle = open->handle, .flags = dies_after_fdatasync)) ==
           0);
    if (!dies_after_fdatasync) {
        EXPECT(mount_call(client, CALL(release, .handle = open->handle)) == 0);
        return;
    }
    daemon_kill(&client->daemons[MOUNT]);
    daemon_start(&client->daemons[MOUNT]);
    AWAIT(mount_is_up(client));
}

static void lose_one_file(bool dies_after_fdatasync)
{
    struct open_file files[OPEN_FILES];
    struct open_file wanted;
    struct sample newer = leave_while_writing(files, &wanted);
    uint64_t left_us = world_now_us();
    overwrite_on_second(&newer, dies_after_fdatasync);
    return_without_session(left_us);
    EXPECT(sample_sync(wanted.handle) == -ERR_IO);
    expect_all_kept(files);
    EXPECT(sample_read(&newer, wanted.handle, 0, newer.size) == 0);
    remount();
    expect_stored(&newer);
}

static void a_writer_costs_a_silent_mount_one_file()
{
    lose_one_file(false);
}

static void a_dead_writer_costs_a_silent_mount_one_file()
{
    lose_one_file(true);
}

/* F2: the snapshot ends the session, and freezes the chunks that the kept writes are meant for. */
static void a_resend_changes_no_snapshot()
{
    struct open_file overwritten = open_new("d/overwritten", FILE_BYTES);
    struct open_file appended = open_new("d/appended", FILE_BYTES + 1);
    struct sample old_overwritten = sample_at(&overwritten.sample, overwritten.sample.path);
    struct sample old_appended = sample_at(&appended.sample, appended.sample.path);
    write_at(&overwritten, 1, FILE_BYTES / 2);
    write_at(&appended, appended.sample.size, FILE_BYTES);
    client_leaves(site.clients[0]);
    uint64_t left_us = world_now_us();
    EXPECT(CAIRN("snapshot create cairn:/d taken") == EXIT_GOOD);
    return_without_session(left_us);
    expect_kept(&overwritten);
    expect_kept(&appended);

    remount();
    old_overwritten = sample_at(&old_overwritten, "d/.snap/taken/overwritten");
    old_appended = sample_at(&old_appended, "d/.snap/taken/appended");
    expect_stored(&old_overwritten);
    expect_stored(&old_appended);
    expect_sound();
}

/* ---- outages ---- */

static void make_hard(const struct host *, struct client_options *options)
{
    options->deadline_ms = CLIENT_FOREVER_MS;
}

static void return_server_late(void *server)
{
    world_sleep_us(2 * MINUTE);
    server_returns(server);
}

/* L18: the holder cannot return the file before the only replica has synced it. */
static void a_recall_in_an_outage_costs_no_session()
{
    site.tune_mount = make_hard;
    remount();
    struct open_file f = open_new("d/f", FILE_BYTES);
    struct machine *server = site.servers[server_in_chain(&f.sample, 0)];
    uint64_t left_us = world_now_us();
    write_at(&f, f.sample.size, FILE_BYTES);
    await_sending();
    server_leaves(server);
    world_spawn(return_server_late, server);
    expect_stored(&f.sample);
    EXPECT(world_now_us() > left_us + 2 * MINUTE);
    EXPECT(sample_sync(f.handle) == 0 && !mount_has_lost_since(site.clients[0], left_us));
}

const struct drill resend_drills[] = {
    DRILL(open_files_outlive_a_power_cut, 3, 2, 1, .clients = 2),
    DRILL(fsync_across_a_cut, 3, 1, 2, .clients = 2),
    DRILL(moved_files_outlive_a_power_cut, 3, 1, 2, .clients = 2),
    DRILL(a_reader_costs_a_silent_mount_no_write, 3, 1, 2, .clients = 2),
    DRILL(a_writer_costs_a_silent_mount_one_file, 3, 1, 2, .clients = 2),
    DRILL(a_dead_writer_costs_a_silent_mount_one_file, 3, 1, 2, .clients = 2),
    DRILL(a_resend_changes_no_snapshot, 3, 1, 2, .clients = 2),
    DRILL(a_recall_in_an_outage_costs_no_session, 3, 1, 1, .clients = 2),
    {nullptr, nullptr, {}},
};
