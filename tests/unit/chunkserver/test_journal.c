/* The journal of a store, on a disk of the world: what a commit costs, and what a start does with a
 * damaged journal (D81) or a wrong chunk file (D82). test_journal_model.c has the random stops. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "chunkserver/store/store_journal_format.h"
#include "common/base/check.h"
#include "common/base/level.h"
#include "tests/unit/chunkserver/suites.h"
#include "tests/world/process.h"
#include "common/base/banned.h"

#define TARGET  "/mnt/journal"
#define JOURNAL TARGET "/" JOURNAL_FILE
#define SAVED   "/tmp/saved"
enum { LAYOUT = 2, COLD_LAYOUT = 0x12, EPOCH = 7, DISK_BYTES = 64 << 20, MINUTE_MS = 61000 };

static struct {
    struct disk *disk;
    struct store *store;
    struct store_info info;
    struct err_text why;
    unsigned boot_count, flush_count;
    uint64_t now_ms, seq;
    uint64_t bad_page; /* of the journal: it cannot be read; UINT64_MAX = none */
    int chunk_write_error, journal_write_error, journal_flush_error; /* each an errno */
} t;

static int on_call(void *arg, const struct disk_call *call)
{
    uint64_t bad_at = t.bad_page * JOURNAL_PAGE;
    (void)arg;
    t.flush_count += call->kind == DISK_FLUSH;
    if (call->kind == DISK_WRITE && strstr(call->path, "/2-"))
        return t.chunk_write_error;
    if (strcmp(call->path, JOURNAL) != 0)
        return 0;
    if (call->kind == DISK_WRITE)
        return t.journal_write_error;
    if (call->kind == DISK_FLUSH)
        return t.journal_flush_error;
    bool is_bad = call->offset <= bad_at && bad_at < call->offset + call->size;
    return call->kind == DISK_READ && is_bad ? EIO : 0;
}

static int start(void)
{
    char boot_id[32];
    (void)snprintf(boot_id, sizeof boot_id, "%u", t.boot_count);
    struct store_options options = {.init = t.boot_count++ == 0, .boot_id = boot_id};
    t.store = NULL;
    return store_open(TARGET, &options, &t.store, &t.info, &t.why);
}

static void cut_power(void)
{
    store_abandon(t.store);
    t.store = NULL;
    disk_lose_power(t.disk);
}

static void pass_a_minute(void)
{
    CHECK(store_sync_some(t.store, t.now_ms += MINUTE_MS) == 0);
}

static void set_up(void)
{
    memset(&t, 0, sizeof t);
    t.bad_page = UINT64_MAX;
    t.seq = chunk_seq_at(100);
    t.disk = disk_create(DISK_BYTES);
    t.disk->fault = on_call;
    host_mount(fixture_host(), TARGET, t.disk);
    CHECK(start() == 0);
}

static void set_up_with_journal(void)
{
    set_up();
    CHECK(store_raise_level(t.store, this_program.level_min) == 0);
    pass_a_minute();
}

static void tear_down(void)
{
    CU_ASSERT_EQUAL(store_close(t.store), 0);
    host_unmount(fixture_host(), t.disk);
    files_remove(fixture_host(), SAVED);
}

static struct chunk_id id_of(unsigned chunk)
{
    return (struct chunk_id){chunk, 0, 1};
}

/* A synced write of blocks that are full of `byte`. Returns the number of flushes. */
static unsigned put(unsigned chunk, uint32_t block, uint32_t count, uint8_t byte)
{
    static uint8_t data[(RECORD_BLOCKS_MAX + 1) * BLOCK_SIZE];
    unsigned before = t.flush_count;
    memset(data, byte, sizeof data);
    struct store_write w = {.id = id_of(chunk),
                            .shard = chunk,
                            .layout = LAYOUT,
                            .flags = STORE_WRITE_CREATE | STORE_WRITE_SYNC,
                            .version = {EPOCH, ++t.seq},
                            .offset = block * BLOCK_SIZE,
                            .data = slice_of(data, (size_t)count * BLOCK_SIZE)};
    CHECK(store_write(t.store, &w, NULL) == 0);
    return t.flush_count - before;
}

static bool has(unsigned chunk, uint32_t block, uint8_t byte)
{
    uint8_t data[BLOCK_SIZE] = {0};
    struct chunk_id id = id_of(chunk);
    struct store_read read;
    uint32_t crc;
    int status = store_read(t.store, &id, block * BLOCK_SIZE, BLOCK_SIZE, STORE_READ_VERIFY, data,
                            &crc, &read, NULL);
    return status == 0 && data[0] == byte;
}

/* Zeroed if the chunk is absent. */
static struct store_entry entry_of(unsigned chunk)
{
    struct chunk_id id = id_of(chunk);
    struct store_entry e = {.length = 0};
    (void)store_stat(t.store, &id, &e);
    return e;
}

static const char *path_of(unsigned chunk)
{
    static char path[100];
    char name[CHUNK_ID_TEXT_SIZE];
    struct chunk_id id = id_of(chunk);
    chunk_id_format(&id, name);
    (void)snprintf(path, sizeof path, TARGET "/%u-%04x/%s", LAYOUT, chunk, name);
    return path;
}

/* ---- costs, and the life of the file ---- */

static void small_commit_takes_one_flush(void)
{
    set_up_with_journal();
    CU_ASSERT_EQUAL(put(1, 0, 1, 'a'), 1);    /* a new file in a new shard */
    CU_ASSERT_EQUAL(put(1, 1, 1, 'a'), 1);    /* an append */
    CU_ASSERT_EQUAL(put(1, 9000, 1, 'a'), 1); /* with a page of CRCs */
    uint64_t record_count = store_counters(t.store).journal_records;
    (void)put(2, 0, RECORD_BLOCKS_MAX + 1, 'a');
    CU_ASSERT_EQUAL(store_counters(t.store).journal_records, record_count);
    pass_a_minute();
    CU_ASSERT_EQUAL(put(1, 0, 2, 'b'), 1); /* scattered overwrites, in a new generation */
    CU_ASSERT_EQUAL(put(1, 9000, 1, 'b'), 1);
    cut_power();
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(has(1, 1, 'b') && has(1, 9000, 'b'));
    tear_down();
}

static void journal_needs_level_and_space(void)
{
    set_up();
    CU_ASSERT_EQUAL(store_raise_level(t.store, this_program.level_min - 1), 0);
    pass_a_minute();
    CU_ASSERT_EQUAL(files_size(fixture_host(), JOURNAL), -1);
    CU_ASSERT_EQUAL(store_raise_level(t.store, this_program.level_min), 0);
    t.disk->foreign_bytes = disk_free_bytes(t.disk) - (4 << 20); /* only the reserve is free */
    pass_a_minute();
    CU_ASSERT_EQUAL(files_size(fixture_host(), JOURNAL), -1);
    t.disk->foreign_bytes = 0;
    t.journal_write_error = ENOSPC; /* a short file would take commits that no start replays */
    pass_a_minute();
    CU_ASSERT_EQUAL(files_size(fixture_host(), JOURNAL), -1);
    t.journal_write_error = 0;
    pass_a_minute();
    CU_ASSERT_EQUAL(put(1, 0, 1, 'a'), 1);
    /* After a clean stop it holds nothing, so a bad one is replaced. */
    CU_ASSERT_EQUAL(store_close(t.store), 0);
    files_write(fixture_host(), JOURNAL, slice_str("short"));
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(put(2, 0, 1, 'b') > 1);
    pass_a_minute();
    CU_ASSERT_EQUAL(put(3, 0, 1, 'c'), 1);
    cut_power();
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(has(1, 0, 'a') && has(2, 0, 'b') && has(3, 0, 'c') && !t.info.has_lost_journal);
    tear_down();
}

static void full_journal_asks_for_a_checkpoint(void)
{
    set_up_with_journal();
    unsigned chunk = 1;
    while (!store_is_sync_urgent(t.store))
        CU_ASSERT_EQUAL_FATAL(put(chunk++, 0, 1, 'a'), 1);
    while (store_counters(t.store).journal_full == 0)
        (void)put(chunk++, 0, 1, 'a');
    CU_ASSERT_EQUAL(store_sync_some(t.store, t.now_ms), 0);
    CU_ASSERT_FALSE(store_is_sync_urgent(t.store));
    CU_ASSERT_EQUAL(put(chunk, 0, 1, 'a'), 1);
    tear_down();
}

/* The new files have survived, so their replay needs no further space. */
static void full_disk_replays_its_journal(void)
{
    enum { FILE_COUNT = 8 };
    set_up_with_journal();
    for (unsigned chunk = 1; chunk <= FILE_COUNT; chunk++)
        CU_ASSERT_EQUAL(put(chunk, 0, 8, 'a'), 1);
    disk_flush(t.disk);
    cut_power();
    t.disk->foreign_bytes = disk_free_bytes(t.disk) - (64 << 10); /* for the index */
    CU_ASSERT_EQUAL(start(), 0);
    for (unsigned chunk = 1; t.store && chunk <= FILE_COUNT; chunk++)
        CU_ASSERT_TRUE(has(chunk, 7, 'a'));
    tear_down();
}

/* ---- damage ---- */

/* The pages of an area after `write_entries`. */
enum {
    OLD_RECORD = 0,   /* void, and below the oldest live record */
    LIVE_RECORD = 4,  /* a void lies before it */
    VOID_RECORD = 7,  /* void, but behind a live record */
    ITS_VOID = 10,    /* without it, the old record would overwrite a synced block */
    LAST_RECORD = 11, /* nothing proves that it was durable */
    ENTRIES_END = 14,
};

/* The first page of the area that is being filled. */
static uint64_t current_area(void)
{
    uint64_t generation = store_counters(t.store).checkpoints + t.boot_count;
    return journal_area_at(&(struct journal_shape){.area_pages = JOURNAL_AREA_PAGES_MIN},
                           generation);
}

/* Returns the first page of their area. */
static uint64_t write_entries(void)
{
    struct chunk_id first = id_of(1);
    uint64_t area = current_area();
    (void)put(1, 0, 1, 'a');
    CHECK(store_sync(t.store, &first) == 0);
    (void)put(2, 0, 1, 'b');
    (void)put(3, 0, 1, 'c');
    (void)put(3, 0, RECORD_BLOCKS_MAX + 1, 'd');
    (void)put(4, 0, 1, 'e');
    return area;
}

/* Each hits the first sector of a page. A misplaced one is a good sector of the other area. */
enum harm { HARM_BIT, HARM_UNREADABLE, HARM_ZEROS, HARM_MISPLACED, HARM_COUNT };

static void spoil(uint64_t page, enum harm harm)
{
    uint8_t sector[512] = {0};
    uint64_t other = 1 + (page + JOURNAL_AREA_PAGES_MIN - 1) % (2 * JOURNAL_AREA_PAGES_MIN);
    if (harm == HARM_MISPLACED)
        (void)files_read(fixture_host(), JOURNAL, other * JOURNAL_PAGE, sector, sizeof sector);
    if (harm == HARM_UNREADABLE)
        t.bad_page = page;
    else if (harm == HARM_BIT)
        CHECK(files_flip(fixture_host(), JOURNAL, page * JOURNAL_PAGE + 20, 1));
    else
        files_overwrite(fixture_host(), JOURNAL, page * JOURNAL_PAGE,
                        slice_of(sector, sizeof sector));
}

static void only_damage_to_live_entries_refuses_the_start(void)
{
    for (unsigned i = 0; i < HARM_COUNT * (ENTRIES_END + 2); i++) {
        unsigned page = i / HARM_COUNT;
        enum harm harm = i % HARM_COUNT;
        set_up_with_journal();
        uint64_t area = write_entries();
        cut_power();
        spoil(page > ENTRIES_END ? 0 : area + page, harm);
        bool is_claimed = (page >= LIVE_RECORD && page <= VOID_RECORD) || page == ITS_VOID;
        bool may_hide_entry = page >= LAST_RECORD && page <= ENTRIES_END;
        CU_ASSERT_EQUAL(start(), is_claimed || may_hide_entry ? -ERR_REFUSED : 0);
        if (t.store)
            CU_ASSERT_TRUE(has(1, 0, 'a') && has(2, 0, 'b') && has(3, 0, 'd') && has(4, 0, 'e'));
        tear_down();
    }
}

/* The world tears only whole pages, but a real disk may miss any sector of a record. */
static void record_with_one_old_sector_is_torn(void)
{
    enum { SECTOR = 512, RECORD_BYTES = 3 * JOURNAL_PAGE };
    for (uint64_t at = 0; at < RECORD_BYTES; at += SECTOR) {
        uint8_t old[SECTOR];
        set_up_with_journal();
        uint64_t offset = current_area() * JOURNAL_PAGE + RECORD_BYTES + at;
        (void)put(1, 0, 1, 'a');
        (void)files_read(fixture_host(), JOURNAL, offset, old, sizeof old);
        (void)put(2, 0, 1, 'b');
        cut_power();
        files_overwrite(fixture_host(), JOURNAL, offset, slice_of(old, sizeof old));
        CU_ASSERT_TRUE(start() == 0 && t.info.replayed_count == 1 && has(1, 0, 'a'));
        tear_down();
    }
}

/* D81: the disk has dropped a write. The page looks unused, and only a later claim tells. */
static void missing_durable_entry_refuses_the_start(void)
{
    enum { RECORD_PAGES = 3 };
    uint8_t old[JOURNAL_PAGE];
    set_up_with_journal();
    uint64_t offset = (current_area() + RECORD_PAGES) * JOURNAL_PAGE;
    (void)put(1, 0, 1, 'a');
    (void)files_read(fixture_host(), JOURNAL, offset, old, sizeof old);
    (void)put(2, 0, 1, 'b');
    (void)put(3, 0, 1, 'c');
    cut_power();
    files_overwrite(fixture_host(), JOURNAL, offset, slice_of(old, sizeof old));
    CU_ASSERT_EQUAL(start(), -ERR_REFUSED);
    tear_down();
}

/* Without the void, the record of the file's creation would replace the flushed file. */
static void damaged_last_void_refuses_the_start(void)
{
    enum { VOID_PAGE = 3, UNREADABLE = 1000 };
    static const unsigned offsets[] = {0, 15, 16, 32, 60, 300, 511, UNREADABLE};
    for (size_t i = 0; i < sizeof offsets / sizeof offsets[0]; i++) {
        set_up_with_journal();
        uint64_t page = current_area() + VOID_PAGE;
        (void)put(1, 0, 1, 'a');
        (void)put(1, 1, RECORD_BLOCKS_MAX + 1, 'b');
        cut_power();
        if (offsets[i] == UNREADABLE)
            t.bad_page = page;
        else
            CHECK(files_flip(fixture_host(), JOURNAL, page * JOURNAL_PAGE + offsets[i], 1));
        CU_ASSERT_EQUAL(start(), -ERR_REFUSED);
        files_remove(fixture_host(), JOURNAL);
        CU_ASSERT_TRUE((t.store || start() == 0) && has(1, 1, 'b'));
        tear_down();
    }
}

/* No entry of its own generation leads to it. */
static void damaged_first_entry_of_an_area_refuses_the_start(void)
{
    set_up_with_journal();
    uint64_t area = current_area();
    (void)put(1, 0, 1, 'a');
    cut_power();
    spoil(area, HARM_BIT);
    CU_ASSERT_EQUAL(start(), -ERR_REFUSED);
    tear_down();
}

static void idle_disk_needs_no_entry(void)
{
    set_up_with_journal();
    (void)put(1, 0, 1, 'a');
    (void)put(2, 0, 1, 'a');
    while (!store_is_sync_urgent(t.store))
        (void)put(1, 0, 1, 'b');
    CU_ASSERT_EQUAL(store_sync_some(t.store, t.now_ms), 0); /* the voids go to the next area */
    pass_a_minute();
    cut_power();
    for (uint64_t area = 0; area < 2; area++)
        spoil(1 + area * JOURNAL_AREA_PAGES_MIN + 1, HARM_BIT);
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(has(1, 0, 'b') && t.info.replayed_count == 0 && !t.info.had_torn_journal);
    tear_down();
}

static void zeroed_or_short_journal_refuses_the_start(void)
{
    static uint8_t zeros[(1 + 2 * JOURNAL_AREA_PAGES_MIN) * JOURNAL_PAGE];
    set_up_with_journal();
    (void)put(1, 0, 1, 'a');
    cut_power();
    files_write(fixture_host(), JOURNAL, slice_of(zeros, sizeof zeros));
    CU_ASSERT_EQUAL(start(), -ERR_REFUSED);
    files_write(fixture_host(), JOURNAL, slice_of(zeros, 0));
    CU_ASSERT_EQUAL(start(), -ERR_REFUSED);
    tear_down();
}

/* After a failed flush, only the page cache has the record. If a power cut interrupted its replay,
 * nothing could restore the synced block that it overwrites. */
static void record_that_the_disk_lacks_is_not_replayed(void)
{
    set_up_with_journal();
    (void)put(1, 0, 1, 'a');
    pass_a_minute();
    struct store_write w = {.id = id_of(1),
                            .layout = LAYOUT,
                            .flags = STORE_WRITE_SYNC,
                            .version = {EPOCH, ++t.seq},
                            .data = slice_str("failed")};
    t.journal_flush_error = EIO;
    CU_ASSERT_EQUAL(store_write(t.store, &w, NULL), -ERR_TARGET_FAILED);
    t.journal_flush_error = 0;
    store_abandon(t.store);
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(t.info.replayed_count == 0 && has(1, 0, 'a'));
    tear_down();
}

/* D47: a kill, after which the kernel may forget a file and any error of its write-out. Returns
 * whether the next start counts the kill as proven. */
static bool is_kill_proven(const char *path, bool has_write_out_failed, bool is_evicted)
{
    uint64_t memory_since = t.info.memory_since;
    store_abandon(t.store);
    if (has_write_out_failed)
        files_fail_write_out(fixture_host(), path);
    if (is_evicted)
        files_evict(fixture_host(), path);
    struct store_options options = {.boot_id = "0"};
    CHECK(store_open(TARGET, &options, &t.store, &t.info, &t.why) == 0);
    return t.info.memory_since == memory_since;
}

static void hidden_write_error_costs_no_commit(void)
{
    set_up_with_journal();
    (void)put(1, 0, 2, 'a');
    pass_a_minute();
    (void)put(1, 0, 2, 'b');
    CU_ASSERT_FALSE(is_kill_proven(path_of(1), true, true));
    CU_ASSERT_TRUE(has(1, 0, 'b') && has(1, 1, 'b'));
    tear_down();
    set_up_with_journal();
    (void)put(1, 0, 1, 'a');
    CU_ASSERT_FALSE(is_kill_proven(TARGET "/intents", true, true));
    CU_ASSERT_TRUE(entry_of(1).length == BLOCK_SIZE && has(1, 0, 'a'));
    tear_down();
}

static void kill_with_live_records_can_be_proven(void)
{
    set_up_with_journal();
    (void)put(1, 0, 2, 'a');
    (void)put(1, 1, 1, 'b');
    CU_ASSERT_TRUE(is_kill_proven(path_of(1), false, true)); /* by the disk */
    (void)put(1, 0, 1, 'c');
    struct store_write w = {.id = id_of(1),
                            .shard = 1,
                            .layout = LAYOUT,
                            .version = {EPOCH, ++t.seq},
                            .data = slice_str("unsynced")};
    CU_ASSERT_EQUAL(store_write(t.store, &w, NULL), 0);
    CU_ASSERT_TRUE(is_kill_proven(path_of(1), false, false)); /* by the mark */
    CU_ASSERT_TRUE(has(1, 0, 'u') && has(1, 1, 'b'));
    tear_down();
}

static void put_empty(unsigned chunk, uint8_t layout, uint64_t seq)
{
    struct store_write w = {
        .id = id_of(chunk), .layout = layout, .flags = STORE_WRITE_CREATE, .version = {EPOCH, seq}};
    CHECK(store_write(t.store, &w, NULL) == 0 && store_sync(t.store, &w.id) == 0);
}

/* The way out of a refused start. The first start without the journal fails, too. */
static void lost_journal_lowers_recent_versions(void)
{
    CHECK(layout_is_cold(COLD_LAYOUT));
    set_up_with_journal();
    (void)put(1, 0, 1, 'a');
    (void)put(2, 0, 1, 'a');
    pass_a_minute();
    struct store_entry old = entry_of(1);
    (void)put(2, 0, 1, 'b');
    put_empty(3, LAYOUT, 5); /* a draft */
    put_empty(4, COLD_LAYOUT, t.seq);
    disk_flush(t.disk);
    cut_power();
    t.chunk_write_error = ENOSPC;
    CU_ASSERT_EQUAL(start(), -ERR_NO_SPACE);
    t.chunk_write_error = EIO;
    CU_ASSERT_EQUAL(start(), -ERR_REFUSED);
    files_copy(fixture_host(), JOURNAL, fixture_host(), SAVED);
    files_remove(fixture_host(), JOURNAL);
    CU_ASSERT_NOT_EQUAL(start(), 0);
    files_copy(fixture_host(), SAVED, fixture_host(), JOURNAL);
    t.chunk_write_error = 0;
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(t.info.has_lost_journal && t.info.start == STORE_START_SCANNED);
    CU_ASSERT_EQUAL(entry_of(1).version.seq, old.version.seq);
    CU_ASSERT_TRUE(entry_of(2).version.epoch == EPOCH && entry_of(2).flags == STORE_ENTRY_SUSPECT);
    CU_ASSERT_EQUAL(entry_of(2).version.seq, chunk_seq_at(1));
    CU_ASSERT_EQUAL(entry_of(3).version.seq, 1);
    CU_ASSERT_EQUAL(entry_of(4).version.seq, t.seq);
    pass_a_minute();
    CU_ASSERT_EQUAL(put(5, 0, 1, 'c'), 1);
    cut_power();
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_TRUE(!t.info.has_lost_journal && has(5, 0, 'c'));
    tear_down();
}

/* Chunk 1 is put back from an older copy, 2 is emptied, and 3 is removed. */
static void wrong_file_gets_no_current_header(void)
{
    set_up_with_journal();
    for (unsigned chunk = 1; chunk <= 3; chunk++)
        (void)put(chunk, 0, 2, 'a');
    pass_a_minute();
    struct store_entry old = entry_of(1);
    files_copy(fixture_host(), path_of(1), fixture_host(), SAVED);
    (void)put(1, 1, 1, 'b');
    pass_a_minute();
    for (unsigned chunk = 1; chunk <= 3; chunk++)
        (void)put(chunk, 0, 1, 'c');
    cut_power();
    files_remove(fixture_host(), path_of(1));
    files_copy(fixture_host(), SAVED, fixture_host(), path_of(1));
    files_write(fixture_host(), path_of(2), slice_str(""));
    files_remove(fixture_host(), path_of(3));
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_EQUAL(entry_of(1).version.seq, old.version.seq);
    CU_ASSERT_TRUE(entry_of(2).length == 0 && entry_of(3).length == 0);
    tear_down();
}

/* D35: a replay takes back the header of an unsynced write, but not its page of CRCs. */
static void resolved_suspect_has_no_stale_crcs(void)
{
    enum { FAR_BLOCK = 900, TAIL_OFFSET = JOURNAL_PAGE + CHUNK_SIZE };
    static const uint8_t zeros[JOURNAL_PAGE];
    uint8_t page[JOURNAL_PAGE] = {0};
    struct store_write w = {.id = id_of(1),
                            .layout = LAYOUT,
                            .version = {EPOCH, UINT32_MAX},
                            .offset = FAR_BLOCK * BLOCK_SIZE,
                            .data = slice_str("unsynced")};
    set_up_with_journal();
    (void)put(1, 0, 1, 'a');
    pass_a_minute();
    (void)put(1, 0, 1, 'b');
    CU_ASSERT_EQUAL(store_write(t.store, &w, NULL), 0);
    disk_flush(t.disk);
    cut_power();
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    CU_ASSERT_EQUAL(entry_of(1).length, BLOCK_SIZE);
    CU_ASSERT_EQUAL(store_clear_suspect(t.store, &w.id), 0);
    (void)files_read(fixture_host(), path_of(1), TAIL_OFFSET, page, sizeof page);
    CU_ASSERT_EQUAL(memcmp(page, zeros, sizeof page), 0);
    tear_down();
}

/* R19: a flush of a deleted file succeeds. */
static void deleted_journal_fails_the_target(void)
{
    set_up_with_journal();
    CU_ASSERT_EQUAL(store_probe(t.store, false), 0);
    files_remove(fixture_host(), JOURNAL);
    CU_ASSERT_EQUAL(store_probe(t.store, false), -ERR_TARGET_FAILED);
    cut_power();
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    tear_down();
}

static void moved_journal_fails_the_target(void)
{
    set_up_with_journal();
    files_move(fixture_host(), JOURNAL, JOURNAL ".old");
    CU_ASSERT_EQUAL(store_probe(t.store, false), -ERR_TARGET_FAILED);
    cut_power();
    files_move(fixture_host(), JOURNAL ".old", JOURNAL);
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    tear_down();
}

static void covering_copy_fails_the_target(void)
{
    struct disk *other = disk_create(DISK_BYTES);
    set_up_with_journal();
    files_copy(fixture_host(), TARGET "/label", fixture_host(), SAVED);
    host_unmount(fixture_host(), t.disk);
    host_mount(fixture_host(), TARGET, other);
    CU_ASSERT_EQUAL(store_probe(t.store, false), 0);
    files_copy(fixture_host(), SAVED, fixture_host(), TARGET "/label");
    CU_ASSERT_EQUAL(store_probe(t.store, false), -ERR_TARGET_FAILED);
    host_unmount(fixture_host(), other);
    host_mount(fixture_host(), TARGET, t.disk);
    cut_power();
    CU_ASSERT_EQUAL_FATAL(start(), 0);
    tear_down();
}

CU_TestInfo journal_tests[] = {
    {"covering_copy_fails_the_target", covering_copy_fails_the_target},
    {"moved_journal_fails_the_target", moved_journal_fails_the_target},
    {"deleted_journal_fails_the_target", deleted_journal_fails_the_target},
    {"resolved_suspect_has_no_stale_crcs", resolved_suspect_has_no_stale_crcs},
    {"small_commit_takes_one_flush", small_commit_takes_one_flush},
    {"journal_needs_level_and_space", journal_needs_level_and_space},
    {"full_journal_asks_for_a_checkpoint", full_journal_asks_for_a_checkpoint},
    {"full_disk_replays_its_journal", full_disk_replays_its_journal},
    {"only_damage_to_live_entries_refuses_the_start",
     only_damage_to_live_entries_refuses_the_start},
    {"record_with_one_old_sector_is_torn", record_with_one_old_sector_is_torn},
    {"missing_durable_entry_refuses_the_start", missing_durable_entry_refuses_the_start},
    {"damaged_last_void_refuses_the_start", damaged_last_void_refuses_the_start},
    {"damaged_first_entry_of_an_area_refuses_the_start",
     damaged_first_entry_of_an_area_refuses_the_start},
    {"idle_disk_needs_no_entry", idle_disk_needs_no_entry},
    {"zeroed_or_short_journal_refuses_the_start", zeroed_or_short_journal_refuses_the_start},
    {"record_that_the_disk_lacks_is_not_replayed", record_that_the_disk_lacks_is_not_replayed},
    {"hidden_write_error_costs_no_commit", hidden_write_error_costs_no_commit},
    {"kill_with_live_records_can_be_proven", kill_with_live_records_can_be_proven},
    {"lost_journal_lowers_recent_versions", lost_journal_lowers_recent_versions},
    {"wrong_file_gets_no_current_header", wrong_file_gets_no_current_header},
    CU_TEST_INFO_NULL};
