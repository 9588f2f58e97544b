/* D62: a store on a disk of the world, whose power is cut before a random call, also within a
 * start. The index must then agree with the files without a scan, and no synced chunk may be
 * missing. */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "chunkserver/store/cleanup/store_orphans.h"
#include "common/base/check.h"
#include "tests/unit/chunkserver/suites.h"
#include "tests/world/process.h"
#include "common/base/banned.h"

#define TARGET "/mnt/cut"
enum { CHUNK_COUNT = 8, SHARD_COUNT = 2, LAYOUT = 2, SIZE = 2 * BLOCK_SIZE, ROUNDS = 1500 };
enum { CALLS_MAX = 120, START_CALLS_MAX = 60, CHECKPOINT_MS = 61000 };

static struct {
    struct disk *disk;
    struct store *store;
    unsigned boot_count, calls_left; /* until the power is cut; 0 = never */
    bool is_off;
    uint64_t version, now_ms;
    uint64_t written[CHUNK_COUNT]; /* the version of the last write; 0 = absent */
    uint64_t synced[CHUNK_COUNT]; /* the chunk must have this version at least; 0 = may be absent */
} t;

static int on_call(void *arg, const struct disk_call *call)
{
    (void)arg;
    if (t.calls_left > 0 && --t.calls_left == 0) {
        disk_lose_power(call->disk);
        t.is_off = true;
    }
    return t.is_off ? EIO : 0;
}

static struct chunk_id id_of(unsigned chunk)
{
    return (struct chunk_id){chunk + 1, 0, 1};
}

/* Boots until a start has ended before the power did. */
static enum store_start start(bool is_new, bool may_be_cut)
{
    for (;;) {
        char boot_id[32];
        struct store_info info;
        t.boot_count += t.is_off;
        t.is_off = false;
        t.calls_left =
            may_be_cut && world_one_in(3) ? 1 + (unsigned)world_below(START_CALLS_MAX) : 0;
        (void)snprintf(boot_id, sizeof boot_id, "%u", t.boot_count);
        struct store_options options = {.init = is_new, .boot_id = boot_id};
        int status = store_open(TARGET, &options, &t.store, &info, NULL);
        CHECK(status == 0 || t.is_off);
        t.calls_left = 0;
        if (!t.is_off)
            return info.start;
        if (status == 0)
            store_abandon(t.store);
    }
}

/* ---- the work ---- */

static void write_chunk(unsigned chunk)
{
    static uint8_t data[SIZE];
    memset(data, (int)(++t.version % 255 + 1), sizeof data);
    struct store_write w = {.id = id_of(chunk),
                            .shard = chunk % SHARD_COUNT,
                            .layout = LAYOUT,
                            .flags = STORE_WRITE_CREATE,
                            .version = {1, t.version},
                            .data = slice_of(data, sizeof data)};
    if (store_write(t.store, &w, NULL) == 0)
        t.written[chunk] = t.version;
}

static void sync_chunk(unsigned chunk)
{
    struct chunk_id id = id_of(chunk);
    if (store_sync(t.store, &id) == 0)
        t.synced[chunk] = t.written[chunk];
}

static void delete_chunk(unsigned chunk)
{
    struct chunk_id id = id_of(chunk);
    t.written[chunk] = t.synced[chunk] = 0;
    (void)store_delete(t.store, &id, false);
}

static void take_step(void)
{
    unsigned chunk = (unsigned)world_below(CHUNK_COUNT), kind = (unsigned)world_below(12);
    struct chunk_id id = id_of(chunk);
    struct store_entry entry;
    uint32_t count;
    if (kind < 4) {
        write_chunk(chunk);
        if (kind == 0)
            sync_chunk(chunk);
    } else if (kind < 6) {
        sync_chunk(chunk);
    } else if (kind < 8) {
        if (world_one_in(2))
            (void)store_announce_deletes(t.store, &id, 1);
        delete_chunk(chunk);
    } else if (kind < 10) { /* it commits the index */
        (void)store_list_all(t.store, &(struct store_cursor){0}, &entry, 1, &count);
    } else if (store_sync_some(t.store, t.now_ms += CHECKPOINT_MS) == 0) {
        memcpy(t.synced, t.written, sizeof t.synced);
    }
}

/* ---- the verdict ---- */

/* Deletes a suspect, as a resync would replace it. */
static bool is_chunk_right(unsigned chunk)
{
    static uint8_t data[SIZE], wanted[SIZE];
    uint32_t crcs[SIZE / BLOCK_SIZE];
    struct chunk_id id = id_of(chunk);
    struct store_entry e;
    struct store_read read;
    t.written[chunk] = 0;
    if (store_stat(t.store, &id, &e) != 0)
        return t.synced[chunk] == 0;
    if (e.version.seq < t.synced[chunk])
        return false;
    if (e.flags & STORE_ENTRY_SUSPECT) {
        delete_chunk(chunk);
        return true;
    }
    t.written[chunk] = t.synced[chunk] = e.version.seq;
    memset(wanted, (int)(e.version.seq % 255 + 1), sizeof wanted);
    return store_read(t.store, &id, 0, SIZE, STORE_READ_VERIFY, data, crcs, &read, NULL) == 0 &&
           read.version.seq == e.version.seq && memcmp(data, wanted, SIZE) == 0;
}

static unsigned count_kept_files(void)
{
    unsigned count = 0;
    DIR *dir = opendir(TARGET "/trash");
    CHECK(dir != NULL);
    for (const struct dirent *d; (d = readdir(dir));)
        count += strncmp(d->d_name, "kept.", strlen("kept.")) == 0;
    (void)closedir(dir);
    return count;
}

/* NULL if all is right. Only the last power cut explains an orphan, so after several in a row some
 * may be kept. */
static const char *find_fault(unsigned cut_count, uint32_t *orphan_count)
{
    unsigned kept_before = count_kept_files();
    struct store_report report;
    uint32_t count, before = *orphan_count;
    for (uint32_t shard = 0; shard < SHARD_COUNT; shard++) {
        (void)store_put_away_orphans(t.store, LAYOUT, shard, &count);
        *orphan_count += count;
    }
    if (*orphan_count > before) /* its flush would hide a missing one of the start */
        CHECK(store_end_sweep(t.store) == 0);
    if (cut_count == 1 && count_kept_files() > kept_before)
        return "an orphan that the power cut does not explain";
    for (unsigned chunk = 0; chunk < CHUNK_COUNT; chunk++)
        if (!is_chunk_right(chunk))
            return "a chunk is missing, old or torn";
    if (store_check(t.store, true, NULL, NULL, &report) != 0 || report.fault_count > 0)
        return "the index and the files differ";
    return NULL;
}

static void cut_at_any_call(void)
{
    const char *fault = NULL;
    uint32_t orphan_count = 0;
    unsigned round = 0;
    t.disk = disk_create(1 << 30);
    t.disk->fault = on_call;
    host_mount(fixture_host(), TARGET, t.disk);
    (void)start(true, false);
    for (; !fault && round < tap_scaled(ROUNDS); round++) {
        t.calls_left = 1 + (unsigned)world_below(world_one_in(2) ? CALLS_MAX : CALLS_MAX / 10);
        while (!t.is_off)
            take_step();
        store_abandon(t.store);
        unsigned boots_before = t.boot_count;
        bool loses_index = world_one_in(10);
        if (loses_index)
            files_remove(fixture_host(), TARGET "/index/data.mdb");
        bool has_scanned = start(false, true) == STORE_START_SCANNED;
        fault = has_scanned && !loses_index
                    ? "a needless scan"
                    : find_fault(t.boot_count - boots_before, &orphan_count);
    }
    printf("# %u power cuts left %" PRIu32 " orphans; fault: %s\n", t.boot_count, orphan_count,
           fault ? fault : "none");
    CU_ASSERT_PTR_NULL(fault);
    CU_ASSERT_EQUAL(store_close(t.store), 0);
    host_unmount(fixture_host(), t.disk);
}

CU_TestInfo power_cut_tests[] = {{"cut_at_any_call", cut_at_any_call}, CU_TEST_INFO_NULL};
