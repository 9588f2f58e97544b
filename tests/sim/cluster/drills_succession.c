/* Drills on a mount that outlives its process (docs/internals/succession.md). They stand for the
 * kernel, which keeps the numbers of the open files. The part in fuse/ needs a real kernel. */
#include "config.h"

#include <unistd.h>

#include "client/api/succession.h"
#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/probe.h"
#include "tests/world/files.h"

enum { FILE_BYTES = 4 * BLOCK_SIZE };

static bool has_ledger;

bool probe_has_ledger(void)
{
    return has_ledger && process_host(process_self()) == site.clients[0]->host;
}

static int call_first(struct call *call)
{
    return mount_call(site.clients[0], call);
}

static void mount_with_ledger(void)
{
    uint8_t empty[BLOCK_SIZE];
    int fd = ledger_make(SUCCESSION_FORMAT);
    ssize_t size = pread(fd, empty, sizeof empty, 0);
    EXPECT(size > 0 && close(fd) == 0);
    files_write(site.clients[0]->host, LEDGER_PATH, slice_of(empty, (size_t)size));
    daemon_stop(&site.clients[0]->daemons[MOUNT]);
    has_ledger = true;
    daemon_start(&site.clients[0]->daemons[MOUNT]);
    AWAIT(mount_is_up(site.clients[0]));
}

/* Returns the number by which a successor finds the handle. */
static uint64_t keep(struct handle handle)
{
    struct call *call = CALL(keep, .handle = handle);
    EXPECT(call_first(call) == 0);
    return call->other;
}

static struct handle inherit(uint64_t number)
{
    struct call *call = CALL(inherit, .other = number);
    EXPECT(call_first(call) == 0);
    return call->handle;
}

static void crash(void)
{
    struct daemon *d = &site.clients[0]->daemons[MOUNT];
    d->kills++;
    daemon_settle(d);
    d->kills--;
    AWAIT(mount_is_up(site.clients[0]));
}

static int lock(struct machine *client, struct handle handle)
{
    return mount_call(client, CALL(lock, .handle = handle, .flags = LOCK_EXCLUSIVE, .tag = 1));
}

static bool is_locked_for_others(const struct sample *s)
{
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_READ | OPEN_WRITE);
    EXPECT(mount_call(site.clients[1], open) == 0);
    bool is_locked = lock(site.clients[1], open->handle) != 0;
    EXPECT(mount_call(site.clients[1], CALL(release, .handle = open->handle)) == 0);
    return is_locked;
}

static uint64_t make_directory_in(uint64_t parent, const char *name)
{
    struct call *call = CALL(mkdir, .inode = parent, .name = name);
    EXPECT(call_first(call) == 0);
    return call->attr.inode;
}

/* The successor has the unsynced write, the lock, the orphan and the queued change. Its own changes
 * continue the session's sequence numbers, and its block of inode numbers. */
static void a_handover_loses_nothing(void)
{
    struct sample file = sample_put("d/file", FILE_BYTES);
    struct sample orphan = sample_put("d/orphan", FILE_BYTES);
    mount_with_ledger();
    struct handle handle = sample_open(&file, OPEN_READ | OPEN_WRITE);
    uint64_t file_number = keep(handle), orphan_number = keep(sample_open(&orphan, OPEN_READ));
    insist(GOOD, "rm cairn:/d/orphan");
    insist(GOOD, "trash purge cairn:/d --yes");
    EXPECT(lock(site.clients[0], handle) == 0);
    uint64_t parent = make_directory_in(ROOT_INODE, "private");
    EXPECT(sample_write(&file, handle, BLOCK_SIZE, BLOCK_SIZE) == 0);
    (void)make_directory_in(parent, "before");

    EXPECT(call_first(CALL(hand_over, .inode = ROOT_INODE)) == 0);
    handle = inherit(file_number);
    (void)make_directory_in(parent, "after");
    EXPECT(sample_sync(handle) == 0 && call_first(CALL(sync, .inode = ROOT_INODE)) == 0);
    world_sleep_us(2 * MINUTE); /* an abandoned session would have ended by now */
    insist(GOOD, "stat cairn:/private/before cairn:/private/after");
    EXPECT(is_locked_for_others(&file));
    EXPECT(sample_read(&file, handle, 0, FILE_BYTES) == 0);
    EXPECT(sample_read(&orphan, inherit(orphan_number), 0, FILE_BYTES) == 0);
    expect_sound();
}

/* Each loss is reported, also if the first successor dies before it can do so. */
static void a_crash_reports_its_losses(void)
{
    struct sample dirty = sample_put("d/dirty", FILE_BYTES);
    struct sample clean = sample_put("d/clean", FILE_BYTES);
    mount_with_ledger();
    struct handle handle = sample_open(&dirty, OPEN_READ | OPEN_WRITE);
    uint64_t dirty_number = keep(handle), clean_number = keep(sample_open(&clean, OPEN_READ));
    uint64_t parent = make_directory_in(ROOT_INODE, "private");
    EXPECT(lock(site.clients[0], handle) == 0);
    EXPECT(call_first(CALL(sync, .inode = ROOT_INODE)) == 0);
    EXPECT(sample_write(&dirty, handle, FILE_BYTES - BLOCK_SIZE, BLOCK_SIZE) == 0);
    (void)make_directory_in(parent, "queued");

    for (uint64_t count = world_between(1, 2); count > 0; count--)
        crash();
    EXPECT(sample_sync(inherit(dirty_number)) == -ERR_IO);
    EXPECT(call_first(CALL(sync, .inode = ROOT_INODE)) == -ERR_IO);
    handle = inherit(clean_number);
    EXPECT(sample_sync(handle) == 0 && sample_read(&clean, handle, 0, FILE_BYTES) == 0);
    AWAIT(!is_locked_for_others(&dirty));

    /* A mapping may write after the last close, so the directory must report its loss. */
    handle = sample_open(&clean, OPEN_READ | OPEN_WRITE);
    (void)keep(handle);
    sample_store(&clean, 0, BLOCK_SIZE);
    EXPECT(call_first(CALL(sync, .inode = ROOT_INODE)) == 0);
    EXPECT(call_first(CALL(write, .handle = handle, .size = BLOCK_SIZE, .data = clean.data,
                           .flags = 1)) == 0);
    crash();
    EXPECT(call_first(CALL(sync, .inode = ROOT_INODE)) == -ERR_IO);
    expect_sound();
}

const struct drill succession_drills[] = {
    DRILL(a_handover_loses_nothing, 3, 1, 2),
    DRILL(a_crash_reports_its_losses, 3, 1, 2),
    {NULL, NULL, {0}},
};
