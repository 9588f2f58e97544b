/* Drills on calls that need no log entry: an fsync of a marked file (D70, D71), a small fallocate
 * (D72), and a write that carries the sync of its chunk (D73). */
#include "config.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/disasters.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/watch.h"

enum { FILE_BYTES = 16 * BLOCK_SIZE };

/* ---- marks ---- */

struct database {
    struct sample file;
    struct handle handle;
    struct sighting before; /* its last write */
};

static void overwrite(struct database *db)
{
    EXPECT(sample_write(&db->file, db->handle, world_below(16) * BLOCK_SIZE, BLOCK_SIZE) == 0);
    EXPECT(sample_sync(db->handle) == 0);
}

static int fdatasync_of(struct handle handle)
{
    return mount_call(site.clients[0], CALL(fsync, .handle = handle, .flags = 1));
}

/* Returns just after an fsync that has deferred its commit. */
static struct database open_marked(const char *path)
{
    struct database db = {.file = sample_put(path, FILE_BYTES)};
    db.handle = sample_open(&db.file, OPEN_READ | OPEN_WRITE);
    for (unsigned i = 0;; i++) {
        EXPECT(i < 20);
        db.before = times_look(site.clients[0], db.file.inode);
        overwrite(&db);
        if (times_look_alike(&db.before))
            return db;
    }
}

static void kill_writer(void)
{
    daemon_kill(&site.clients[0]->daemons[MOUNT]);
}

static void expect_noticed(const struct database *db)
{
    AWAIT(times_judge_synced(&db->before));
    EXPECT(sample_try(site.clients[1], &db->file) == 0);
    remount();
}

static void a_killed_mount_leaves_new_times(void)
{
    struct database db = open_marked("d/killed");
    kill_writer();
    expect_noticed(&db);
    /* D40: the stamp must not hide that the writer has died. */
    EXPECT(times_look(site.clients[0], db.file.inode).attr.data_version ==
           db.before.attr.data_version);

    db = open_marked("d/evicted");
    uint64_t session = mount_on_eviction(site.clients[0]);
    kill_writer();
    insist(GOOD, "client evict %" PRIu64 " --yes", session);
    world_sleep_us(SECOND);
    EXPECT(times_look_alike(&db.before)); /* D71: the session is not fenced yet */
    make_leader(site.servers[watch.leader == site.servers[0]]);
    EXPECT(times_look_alike(&db.before));
    expect_noticed(&db);
    expect_sound();
}

static void a_restore_keeps_the_marks(void)
{
    struct database db = open_marked("d/file");
    kill_writer();
    const struct backup *b = make_backup();
    EXPECT(times_look_alike(&db.before));
    disaster_lose_metaservers(NULL);
    restore_backup(b, false);
    expect_noticed(&db);
    finish_restore();
}

/* Most fsyncs need no entry, and the time of the last one follows soon. */
static void a_series_of_fsyncs_spares_the_log(void)
{
    enum { COUNT = 200 };
    struct database db = open_marked("d/file");
    uint64_t index = watch.index, begun_us = world_now_us();
    for (unsigned i = 0; i < COUNT; i++)
        overwrite(&db);
    uint64_t periods = (world_now_us() - begun_us) / (100 * MS);
    EXPECT(watch.index - index <= periods + 5 && watch.index - index >= periods / 3);
    db.before = times_look(site.clients[0], db.file.inode);
    overwrite(&db);
    world_sleep_us(SECOND);
    EXPECT(!times_look_alike(&db.before));

    /* Nothing is lost with the session, so the next fsync reports nothing. */
    db = open_marked("d/evicted");
    insist(GOOD, "client evict %" PRIu64 " --yes", mount_on_eviction(site.clients[0]));
    AWAIT(times_judge_synced(&db.before));
    EXPECT(sample_sync(db.handle) == 0);
}

/* P1: the file's timer always finds an fdatasync under way, and the times must still follow. */
static void a_series_of_fdatasyncs_commits_its_times(void)
{
    struct sample s = sample_put("d/file", FILE_BYTES);
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    for (unsigned round = 0; round < 3; round++) {
        struct sighting before = times_look(site.clients[0], s.inode);
        for (uint64_t end_us = world_now_us() + 6 * SECOND; world_now_us() < end_us;)
            EXPECT(sample_write(&s, handle, 0, BLOCK_SIZE) == 0 && fdatasync_of(handle) == 0);
        EXPECT(!times_look_alike(&before));
    }
}

/* Each of these removes the mark, so the mount's death changes no time. */
static void a_mark_ends_with_its_series(void)
{
    struct database db[4];
    db[0] = open_marked("d/idle");
    world_sleep_us(10 * SECOND);
    db[1] = open_marked("d/in_snapshot");
    insist(GOOD, "snapshot create cairn:/d marked");
    db[2] = open_marked("d/closed");
    sample_close(db[2].handle);
    db[3] = open_marked("d/dated");
    must_call(
        CALL(setattr, .inode = db[3].file.inode, .set = {.valid = SETATTR_MTIME, .mtime_ns = 1}));
    kill_writer();
    for (unsigned i = 0; i < 4; i++) {
        EXPECT(!times_look_alike(&db[i].before));
        db[i].before = times_look(site.clients[0], db[i].file.inode);
    }
    for (unsigned i = 0; i < 4; i++) {
        AWAIT(sample_try(site.clients[1], &db[i].file) == 0);
        EXPECT(times_look_alike(&db[i].before));
    }
    EXPECT(db[3].before.attr.mtime_ns == 1);
}

static void a_marked_new_file_closes_at_once(void)
{
    make_directory("new");
    struct call *create = CALL(create, .inode = inode_of("new"), .name = "file",
                               .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    must_call(create);
    struct database db = {.handle = create->handle, .file.data = xmalloc(1)};
    EXPECT(sample_write(&db.file, db.handle, 0, FILE_BYTES) == 0);
    for (unsigned i = 0; i < 12; i++) /* a look from another mount would end its privacy */
        overwrite(&db);
    world_sleep_us(500 * MS);
    uint64_t begun_us = world_now_us();
    sample_close(db.handle);
    must_call(CALL(sync, .inode = create->inode));
    EXPECT(world_now_us() - begun_us < 5 * SECOND);
}

static void a_marked_file_shows_the_time_of_another_host(void)
{
    struct database db = open_marked("d/file");
    world_sleep_us(500 * MS);
    struct call *set =
        CALL(setattr, .inode = db.file.inode, .set = {.valid = SETATTR_MTIME, .mtime_ns = 1});
    EXPECT(mount_call(site.clients[1], set) == 0);
    EXPECT(times_look(site.clients[1], db.file.inode).attr.mtime_ns == 1); /* P3 */
}

/* ---- fallocate ---- */

static int allocate(struct handle handle, enum client_fallocate_mode mode, uint64_t offset,
                    uint64_t size)
{
    return mount_call(site.clients[0], CALL(allocate, .handle = handle, .flags = mode,
                                            .offset = offset, .size = size));
}

static void append_zeros(struct sample *s, struct handle handle, uint64_t size)
{
    EXPECT(allocate(handle, CLIENT_ZERO_RANGE, s->size, size) == 0);
    s->data = xrealloc(s->data, s->size + size);
    memset(s->data + s->size, 0, size);
    s->size += size;
}

static void zeros_beyond_the_end_need_no_entry(void)
{
    struct sample s = sample_create("d/image", FILE_BYTES);
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    uint64_t index = watch.index;
    for (unsigned i = 0; i < 40; i++) {
        append_zeros(&s, handle, FILE_BYTES);
        EXPECT(sample_write(&s, handle, s.size - FILE_BYTES / 2, BLOCK_SIZE) == 0);
    }
    EXPECT(watch.index < index + 10);
    EXPECT(sample_try(site.clients[1], &s) == 0);
    s.size = 100; /* the rest of its block stays in the chunk */
    must_call(CALL(truncate, .handle = handle, .offset = s.size));
    append_zeros(&s, handle, FILE_BYTES);
    EXPECT(sample_try(site.clients[1], &s) == 0);
}

static void a_small_reservation_needs_no_entry(void)
{
    enum { COUNT = 40 };
    struct sample s = sample_create("d/file", BLOCK_SIZE);
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    uint64_t index = watch.index;
    for (unsigned i = 0; i < COUNT; i++) {
        EXPECT(allocate(handle, CLIENT_ALLOCATE_KEEP_SIZE, s.size, FILE_BYTES) == 0);
        EXPECT(sample_write(&s, handle, s.size, BLOCK_SIZE) == 0);
    }
    EXPECT(allocate(handle, CLIENT_ALLOCATE_KEEP_SIZE, s.size, MIB) == 0);
    EXPECT(watch.index < index + COUNT / 4);
    crowd(CLASS_DEFAULT, 0);
    world_sleep_us(15 * SECOND);
    EXPECT(allocate(handle, CLIENT_ALLOCATE, s.size + MIB, MIB) == -ERR_NO_SPACE);
    EXPECT(sample_write(&s, handle, s.size, MIB) == 0 && sample_sync(handle) == 0);
    EXPECT(times_look(site.clients[0], s.inode).attr.size == s.size);
    EXPECT(sample_try(site.clients[1], &s) == 0);
}

static void a_sync_commits_a_small_reservation(void)
{
    struct database db = open_marked("d/file");
    for (unsigned i = 1; i <= 2; i++) {
        EXPECT(allocate(db.handle, CLIENT_ALLOCATE_KEEP_SIZE, i * FILE_BYTES, FILE_BYTES) == 0);
        EXPECT((i == 1 ? sample_sync(db.handle) : fdatasync_of(db.handle)) == 0);
        EXPECT(times_look(site.clients[0], db.file.inode).attr.blocks ==
               (i + 1) * FILE_BYTES / BLOCK_SIZE);
    }
}

static void other_hosts_see_the_size_of_a_reservation(void)
{
    struct sample s = sample_create("d/file", BLOCK_SIZE);
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    EXPECT(allocate(handle, CLIENT_ALLOCATE, 0, FILE_BYTES) == 0);
    EXPECT(times_look(site.clients[0], s.inode).attr.size == FILE_BYTES); /* P3 */
}

/* ---- a sync on the last write ---- */

static void the_last_write_syncs_its_chunk(void)
{
    struct sample s = sample_create("d/file", FILE_BYTES);
    struct handle handle = sample_open(&s, OPEN_READ | OPEN_WRITE);
    for (uint64_t offset = 0; offset < 2 * FILE_BYTES; offset += 4 * BLOCK_SIZE)
        EXPECT(sample_write(&s, handle, offset, BLOCK_SIZE) == 0);
    EXPECT(fdatasync_of(handle) == 0);
    cut_all_power();
    AWAIT(sample_try(site.clients[1], &s) == 0);

    /* It does not count for an earlier write that a power cut has taken, which is sent again. */
    EXPECT(sample_write(&s, handle, 0, FILE_BYTES) == 0);
    await_sending();
    cut_all_power();
    EXPECT(sample_write(&s, handle, FILE_BYTES, BLOCK_SIZE) == 0);
    EXPECT(fdatasync_of(handle) == 0);
    kill_writer();
    AWAIT(sample_try(site.clients[1], &s) == 0);
}

const struct drill mark_drills[] = {
    DRILL(a_killed_mount_leaves_new_times, 3, 1, 2, .metaservers = 3),
    DRILL(a_restore_keeps_the_marks, 3, 1, 2),
    DRILL(a_series_of_fsyncs_spares_the_log, 3, 1, 2),
    DRILL(a_series_of_fdatasyncs_commits_its_times, 3, 1, 2),
    DRILL(a_mark_ends_with_its_series, 3, 1, 2),
    DRILL(a_marked_new_file_closes_at_once, 3, 1, 2),
    DRILL(a_marked_file_shows_the_time_of_another_host, 3, 1, 2),
    DRILL(zeros_beyond_the_end_need_no_entry, 3, 1, 2),
    DRILL(a_small_reservation_needs_no_entry, 3, 1, 2),
    DRILL(a_sync_commits_a_small_reservation, 3, 1, 2),
    DRILL(other_hosts_see_the_size_of_a_reservation, 3, 1, 2),
    DRILL(the_last_write_syncs_its_chunk, 3, 1, 2),
    {NULL, NULL, {0}},
};
