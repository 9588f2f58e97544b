/* Full disks and power cuts, on a small ext4 or XFS in a loop file. Needs root; says so when it is
 * not. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "tests/unit/chunkserver/store/loop_disk.h"
#include "common/base/banned.h"

enum { BLOCKS = 1000, LENGTH = BLOCKS * 4096, CHUNKS = 6 };
static uint8_t data[LENGTH], back[LENGTH], synced[CHUNKS][LENGTH];

/* Takes all space but `keep` bytes with a file that is not the store's. */
static void fill_disk(uint64_t keep)
{
    char path[400];
    (void)snprintf(path, sizeof path, "%s/ballast", mounted);
    int fd = open(path, O_RDWR | O_CREAT, 0600);
    CHECK(fd >= 0);
    uint64_t size = 0;
    for (uint64_t piece = 1 << 20; piece >= 4096; piece /= 2)
        while (posix_fallocate(fd, (off_t)size, (off_t)piece) == 0)
            size += piece;
    CHECK(size > keep && ftruncate(fd, (off_t)(size - keep)) == 0);
    CHECK(fsync(fd) == 0 && close(fd) == 0);
}

static void free_disk(void)
{
    char path[400];
    (void)snprintf(path, sizeof path, "%s/ballast", mounted);
    CHECK(unlink(path) == 0);
    sync();
}

/* D21: below the reserve writes that allocate are refused and overwrites go on; on a disk that is
 * full to the last block a write leaves its chunk as it was, deletes work, and so do the index and
 * a reopen; with space back writes work again. */
static void full_disk(void)
{
    struct store_read r;
    struct chunk_id id = id_of(1);
    if (!disk_setup("96M"))
        return;
    fill(data, LENGTH, 1);
    for (uint64_t i = 1; i <= 4; i++)
        CU_ASSERT_EQUAL(put_sync(i, 0, data, LENGTH, 1), 0);
    fill_disk(3 << 20);
    int status = 0;
    for (uint64_t i = 100; i < 200 && status == 0; i++)
        status = put(i, 0, data, LENGTH, 1);
    CU_ASSERT_EQUAL(status, -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(put(1, 4096, data, 8192, 2), 0);
    CU_ASSERT_TRUE(store_has_place(f.store, &id, 1, LENGTH - 1));
    CU_ASSERT_FALSE(store_has_place(f.store, &id, LENGTH - 1, 4097));
    CU_ASSERT_EQUAL(
        store_truncate(f.store, &id, (struct chunk_version){1, 3}, LENGTH - 100 * 4096, NULL), 0);
    fill_disk(0); /* whatever credit is left, the disk itself refuses now */
    memcpy(back, data, LENGTH);
    CU_ASSERT_EQUAL(put(1, LENGTH - 110 * 4096, data, 110 * 4096, 4), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(get(1, 0, LENGTH, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(r.version.seq, 3);
    CU_ASSERT_EQUAL(r.length, LENGTH - 100 * 4096);
    memcpy(data + 4096, back + 4096, 8192);
    CU_ASSERT(memcmp(back, data, LENGTH - 100 * 4096) == 0);
    CU_ASSERT_EQUAL(check_faults(true), 0);
    id = id_of(2);
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
    id = id_of(3);
    CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 100000), 0);
    fill_disk(0);
    reopen_clean();
    CU_ASSERT_EQUAL(f.info.start, STORE_START_CLEAN);
    CU_ASSERT_EQUAL(check_faults(true), 0);
    free_disk();
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 9), 0);
    CU_ASSERT_EQUAL(store_failed(f.store, NULL), 0);
    disk_teardown();
}

static uint64_t disk_free(void)
{
    struct store_space space;
    CU_ASSERT_EQUAL(store_space(f.store, &space), 0);
    return space.bytes_free;
}

static int reserve(const struct chunk_id *id, uint32_t from, uint32_t end)
{
    struct block_map map = {0};
    block_map_set(&map, from / BLOCK_SIZE, (end + BLOCK_SIZE - 1) / BLOCK_SIZE, true);
    return store_reserve(f.store, id, &map);
}

/* Just the blocks that were asked for, until a hole or a truncate takes them. */
static void reservations_are_exact(void)
{
    enum { APART = 1 << 20, COUNT = 60 };
    struct chunk_id id = id_of(1);
    struct chunk_version next = {1, 2};
    if (!disk_setup("96M"))
        return;
    CU_ASSERT_EQUAL(put_sync(1, 0, data, 2 * BLOCK_SIZE, 1), 0);
    uint64_t before = disk_free();
    for (uint32_t i = 1; i <= COUNT; i++)
        CU_ASSERT_EQUAL(reserve(&id, i * APART, i * APART + 1), 0);
    CU_ASSERT_TRUE(disk_free() + APART >= before);
    CU_ASSERT_EQUAL(store_zero(f.store, &id, next, 2 * APART, BLOCK_SIZE, NULL), 0);
    reopen_clean();
    CU_ASSERT_EQUAL(store_placed_blocks(f.store, &id), 2 + COUNT - 1);
    for (uint32_t i = 1; i <= COUNT; i++) {
        CU_ASSERT_EQUAL(store_has_place(f.store, &id, i * APART, BLOCK_SIZE), i != 2);
        CU_ASSERT_FALSE(store_has_place(f.store, &id, i * APART, BLOCK_SIZE + 1));
    }
    CU_ASSERT_EQUAL(store_truncate(f.store, &id, next, BLOCK_SIZE, NULL), 0);
    CU_ASSERT_EQUAL(store_placed_blocks(f.store, &id), 1);
    disk_teardown();
}

/* What is reserved is zeros, and can be written on a disk that is full to the last block; what does
 * not fit is refused and takes nothing, and a hole gives all of it back. */
static void reservations(void)
{
    struct store_read r;
    struct chunk_id id = id_of(1), large = id_of(2);
    if (!disk_setup("96M"))
        return;
    fill(data, LENGTH, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, 100, 1), 0);
    CU_ASSERT_EQUAL(put_sync(2, 0, data, 100, 1), 0);
    uint64_t before = disk_free();
    CU_ASSERT_EQUAL(reserve(&large, 0, CHUNK_SIZE), 0);
    CU_ASSERT_EQUAL(store_placed_blocks(f.store, &large), CHUNK_BLOCK_COUNT);
    CU_ASSERT_TRUE(disk_free() + CHUNK_SIZE - 65536 <= before);
    CU_ASSERT_EQUAL(reserve(&id, 0, CHUNK_SIZE), -ERR_NO_SPACE);
    CU_ASSERT_FALSE(store_reserved(f.store, &id, NULL));
    CU_ASSERT_EQUAL(store_zero(f.store, &large, (struct chunk_version){1, 2}, 0, CHUNK_SIZE, NULL),
                    0);
    CU_ASSERT_FALSE(store_reserved(f.store, &large, NULL));

    CU_ASSERT_TRUE(disk_free() + 262144 >= before);
    CU_ASSERT_EQUAL(reserve(&large, 0, CHUNK_SIZE), 0);
    CU_ASSERT_EQUAL(put(2, 8192, data, 4096, 5), 0);
    CU_ASSERT_EQUAL(store_reserve(f.store, &large, NULL), 0);
    CU_ASSERT_FALSE(store_reserved(f.store, &large, NULL));
    CU_ASSERT_TRUE(disk_free() + 262144 >= before);
    CU_ASSERT_EQUAL(get(2, 8192, 4096, back, &r, NULL), 0);
    CU_ASSERT(memcmp(back, data, 4096) == 0);
    CU_ASSERT_EQUAL(reserve(&id, 0, LENGTH), 0);
    struct store_space space;
    CU_ASSERT_EQUAL(store_space(f.store, &space), 0);
    fill_disk(space.bytes_reserve + (1 << 20));
    CU_ASSERT_EQUAL(reserve(&large, 0, 1 << 20), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(reserve(&large, 0, 100000), 0); /* little is granted longer */
    free_disk();
    CU_ASSERT_EQUAL(store_placed_blocks(f.store, &id), LENGTH / BLOCK_SIZE);
    CU_ASSERT_EQUAL(get(1, 0, 4096, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(r.length, 100);
    fill_disk(0);
    CU_ASSERT_TRUE(store_has_place(f.store, &id, 0, LENGTH));
    CU_ASSERT_EQUAL(put(1, 0, data, LENGTH, 3), 0);
    CU_ASSERT_EQUAL(put(1, LENGTH, data, 4096, 4), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(get(1, 0, LENGTH, back, &r, NULL), 0);
    CU_ASSERT(memcmp(back, data, LENGTH) == 0);
    reopen_clean();
    CU_ASSERT_TRUE(store_reserved(f.store, &id, NULL));
    CU_ASSERT_EQUAL(check_faults(true), 0);
    free_disk();
    disk_teardown();
}

static void cut_power(void)
{
    unsigned how = EXT4_SHUTDOWN_NO_LOG;
    int fd = open(mounted, O_RDONLY | O_DIRECTORY);
    CHECK(fd >= 0 && ioctl(fd, EXT4_SHUTDOWN, &how) == 0);
    (void)close(fd);
    store_abandon(f.store);
    CHECK(run("umount '%s'", mounted));
    attach();
}

/* What the disk may show of one block after the cut. */
struct promise {
    bool exists;           /* the chunk was synced once */
    uint8_t dirty[BLOCKS]; /* written since: may be old, new or torn */
    uint32_t length;       /* when last synced */
    bool truncated;
};

static void is_durable(struct promise *m, unsigned i, const uint8_t *now)
{
    memcpy(synced[i], now, LENGTH);
    memset(m->dirty, 0, sizeof m->dirty);
    m->exists = true;
}

static void workload_step(struct prng *p, struct promise *m, unsigned i, uint8_t *now, uint64_t seq)
{
    uint32_t at = (uint32_t)prng_below(p, LENGTH - 8);
    uint32_t size = (uint32_t)prng_between(p, 1, LENGTH - at < 200000 ? LENGTH - at : 200000);
    fill(now + at, size, prng_next(p));
    CU_ASSERT_EQUAL(put(i, at, now + at, size, seq), 0);
    for (uint32_t b = at / 4096; b <= (at + size - 1) / 4096; b++)
        m->dirty[b] = 1;
    if (at + size > m->length)
        m->length = at + size;
    struct chunk_id id = id_of(i);
    if (!prng_chance(p, 300))
        return;
    CU_ASSERT_EQUAL(store_sync(f.store, &id), 0);
    is_durable(m, i, now);
}

/* All at once, as at the end of a resync. */
static void sync_shard(struct promise *promises, uint8_t (*now)[LENGTH])
{
    CU_ASSERT_EQUAL(store_sync_shard(f.store, COPIES, SHARD), 0);
    for (unsigned i = 0; i < CHUNKS; i++)
        if (promises[i].length > 0)
            is_durable(&promises[i], i, now[i]);
}

/* The kernel writes some pages back on its own, in an order of its own. */
static void write_back_some(struct prng *p, unsigned i)
{
    char path[400];
    file_of(i, path);
    int fd = open(path, O_RDWR);
    for (int n = 0; fd >= 0 && n < 3; n++)
        (void)sync_file_range(fd, (off_t)(n == 0 ? 0 : prng_below(p, BLOCKS + 1)) * 4096,
                              (off_t)prng_between(p, 1, 50) * 4096,
                              SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    if (fd >= 0)
        (void)close(fd);
}

static unsigned blocks_torn;

/* Every block not written since the last sync is there, byte for byte; a block that is not readable
 * was being written, in a chunk reported as suspect, and can be accepted. */
static bool kept(const struct promise *m, unsigned i)
{
    struct chunk_id id = id_of(i);
    for (uint32_t b = 0; m->exists && b < BLOCKS; b++) {
        struct store_read r = {.size = 0};
        struct store_fault fault = {.suspect = false};
        int status = get(i, b * 4096, 4096, back, &r, &fault);
        if (status == 0 && r.size == 0)
            memset(back, 0, 4096);
        if (status == 0 && (m->dirty[b] || memcmp(back, synced[i] + b * 4096, 4096) == 0))
            continue;
        if (status == -ERR_CORRUPT && m->dirty[b] && fault.suspect &&
            store_accept_block(f.store, &id, b) == 0) {
            blocks_torn++;
            continue;
        }
        printf("# chunk %u block %u: %s, dirty %d, suspect %d\n", i, b, err_name(status),
               m->dirty[b], fault.suspect);
        return false;
    }
    return true;
}

/* D5, D29: after a power cut in the middle of random work, everything synced is intact, and blocks
 * that were in flight are reported as such and can be taken up again. */
static void power_cut(void)
{
    struct prng p;
    struct promise *promises = calloc(CHUNKS, sizeof *promises);
    uint8_t(*now)[LENGTH] = calloc(CHUNKS, LENGTH);
    uint64_t seed = test_seed();
    CHECK(promises != NULL && now != NULL);
    prng_init(&p, seed);
    if (!disk_setup("160M"))
        goto out;
    unsigned rounds = tap_scaled(30);
    for (unsigned round = 0; round < rounds; round++) {
        (void)snprintf(f.boot_id, sizeof f.boot_id, "cut-%u", round);
        unsigned steps = (unsigned)prng_between(&p, 1, 60);
        for (uint64_t step = 1; step <= steps; step++) {
            unsigned i = (unsigned)prng_below(&p, CHUNKS);
            workload_step(&p, &promises[i], i, now[i], (uint64_t)round * 1000 + step);
            if (prng_chance(&p, 500))
                write_back_some(&p, i);
            if (prng_chance(&p, 50))
                sync_shard(promises, now);
            if (prng_chance(&p, 30))
                CU_ASSERT_EQUAL(store_sync_some(f.store, (round * 100 + step) * 40000), 0);
        }
        cut_power();
        (void)snprintf(f.boot_id, sizeof f.boot_id, "cut-%u", round + 1);
        int status = open_again();
        if (status != 0)
            printf("# round %u: not opened: %s: %s\n", round, err_name(status), f.why.text);
        CU_ASSERT_EQUAL_FATAL(status, 0);
        CU_ASSERT_EQUAL(f.info.start, STORE_START_REPAIRED);
        for (unsigned i = 0; i < CHUNKS; i++) {
            struct chunk_id id = id_of(i);
            if (!kept(&promises[i], i)) {
                printf("# seed=%" PRIu64 " round %u\n", seed, round);
                CU_FAIL("a synced block is gone");
            }
            (void)store_delete(f.store, &id, false);
            promises[i] = (struct promise){.exists = false};
            memset(now[i], 0, LENGTH);
        }
        reopen_clean();
    }
    printf("# %u power cuts, %u torn blocks accepted\n", rounds, blocks_torn);
    disk_teardown();
out:
    free(promises);
    free(now);
}

/* ---- clones of chunk 1 ---- */

static struct chunk_id clone_id(uint32_t number)
{
    struct chunk_id id = id_of(1);
    id.generation += number;
    return id;
}

static int put_clone(uint32_t number, uint32_t offset, uint32_t size)
{
    struct store_write w = {.id = clone_id(number),
                            .shard = SHARD,
                            .layout = COPIES,
                            .flags = STORE_WRITE_CREATE,
                            .version = {1, 1},
                            .offset = offset,
                            .data = slice_of(data + offset, size)};
    return store_write(f.store, &w, NULL);
}

static int make_clone(uint32_t number, uint64_t seq, uint32_t end)
{
    const struct chunk_id id = clone_id(number);
    struct chunk_clone ask = {.version = {1, seq}, .generation = id_of(1).generation, .end = end};
    CU_ASSERT_EQUAL(put_clone(number, 0, 0), 0);
    int status = store_clone(f.store, &id, &ask);
    bool is_done = false;
    ask.after_seq = 1;
    if (status == 0)
        status = store_commit_clone(f.store, &id, (struct chunk_version){1, 1}, &ask, &is_done);
    CU_ASSERT_EQUAL(is_done, status == 0);
    return status;
}

/* Changes the end of a block of `data`, so that its CRC in this chunk is 0 before it is stored. */
static void forge_zero_crc(struct chunk_id id, uint32_t block)
{
    uint8_t *bytes = data + (size_t)block * 4096;
    uint32_t change = chunk_block_crc(&id, block, bytes);
    for (unsigned bit = 0; bit < 32; bit++)
        change = change >> 31 ? (change ^ 0xedb88320) << 1 | 1 : change << 1;
    for (unsigned i = 0; i < 4; i++)
        bytes[4092 + i] ^= (uint8_t)(change >> 8 * i);
    CU_ASSERT_EQUAL(chunk_block_crc(&id, block, bytes), 1);
}

/* F28 */
static void clones_on(const char *mkfs)
{
    enum { END = LENGTH - 5000 };
    static uint32_t crcs[BLOCKS];
    const struct chunk_id source = id_of(1), id = clone_id(1);
    struct store_read r;
    if (!disk_setup_by(mkfs, "300M"))
        return;
    fill(data, LENGTH, 1);
    forge_zero_crc(source, 3);
    forge_zero_crc(id, 4);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 1), 0);
    CU_ASSERT_EQUAL(store_zero(f.store, &source, (struct chunk_version){1, 2}, 8192, 4096, NULL),
                    0);
    CU_ASSERT_EQUAL(make_clone(1, 1, END), -ERR_REFUSED);
    CU_ASSERT_EQUAL(make_clone(1, 2, LENGTH + 1), -ERR_REFUSED);
    CU_ASSERT_EQUAL(make_clone(1, 2, END), 0);
    CU_ASSERT_EQUAL(make_clone(1, 2, END), -ERR_REFUSED);
    reopen_clean();
    CU_ASSERT_EQUAL(store_read(f.store, &id, 0, LENGTH, STORE_READ_VERIFY, back, crcs, &r, NULL),
                    0);
    memset(data + 8192, 0, 4096);
    memset(data + END, 0, LENGTH - END);
    CU_ASSERT(r.length == END && crcs[2] == 0 && memcmp(back, data, r.size) == 0);
    CU_ASSERT_EQUAL(check_faults(true), 0);
    CU_ASSERT_EQUAL(put(1, 0, data, 4096, 3), 0);
    reopen_killed();
    CU_ASSERT_EQUAL(make_clone(2, 3, END), -ERR_REFUSED); /* a suspect */
    CU_ASSERT_EQUAL(store_clear_suspect(f.store, &source), 0);
    CU_ASSERT_EQUAL(make_clone(2, 3, END), 0);
    CU_ASSERT_EQUAL(store_lose_range(f.store, &source, (struct chunk_version){1, 4}, 0, 1), 0);
    CU_ASSERT_EQUAL(make_clone(3, 4, END), -ERR_REFUSED);
    disk_teardown();
}

static void clones_are_exact(void)
{
    clones_on("mkfs.ext4 -q -F -m 0");
    clones_on("mkfs.xfs -q");
}

/* F29: equal versions have equal content, whatever came between the pieces and the commit. */
static void pieces_count_from_their_commit(void)
{
    struct chunk_clone ask = {.version = {1, 1}, .after_seq = 1, .end = 8192};
    struct store_entry e;
    bool is_done;
    ask.generation = id_of(1).generation;
    fixture_setup();
    fill(data, LENGTH, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 1), 0);
    for (uint32_t number = 1; number <= 2; number++) {
        const struct chunk_id id = clone_id(number);
        CU_ASSERT(put_clone(number, 0, 0) == 0 && store_clone(f.store, &id, &ask) == 0);
        CU_ASSERT(store_stat(f.store, &id, &e) == 0 && e.length == 0);
        CU_ASSERT(number != 1 ||
                  store_truncate(f.store, &id, (struct chunk_version){1, 2}, 0, NULL) == 0);
        if (number == 2)
            reopen_clean();
        int status = store_commit_clone(f.store, &id, (struct chunk_version){1, 3}, &ask, &is_done);
        CU_ASSERT(number == 1 ? status == 0 && !is_done : status == -ERR_REFUSED);
        CU_ASSERT(store_stat(f.store, &id, &e) == 0 && e.length == 0);
        CU_ASSERT_EQUAL(e.version.seq, number == 1 ? 3 : 1);
    }
    fixture_teardown();
}

/* True if the store counts at least the bytes that the clone's file takes on the disk. */
static bool is_counted(uint32_t number)
{
    const struct chunk_id id = clone_id(number);
    char path[400], name[CHUNK_ID_TEXT_SIZE];
    struct store_entry e = {0};
    struct stat st = {0};
    chunk_id_format(&id, name);
    (void)snprintf(path, sizeof path, "%s/%u-%04x/%s", f.path, COPIES, SHARD, name);
    CU_ASSERT_FATAL(stat(path, &st) == 0 && store_stat(f.store, &id, &e) == 0);
    return (uint64_t)st.st_blocks * 512 <= (e.blocks + 32u) * (uint64_t)4096;
}

/* F32: no commit comes. A copier takes over and writes less, or nobody does. */
static void pieces_hide_no_space(void)
{
    struct chunk_clone ask = {.version = {1, 1}, .generation = id_of(1).generation, .end = LENGTH};
    const struct chunk_id written = clone_id(1), left = clone_id(2);
    struct store_entry e;
    fixture_setup();
    fill(data, LENGTH, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 1), 0);
    CU_ASSERT(put_clone(1, 0, 0) == 0 && store_clone(f.store, &written, &ask) == 0);
    CU_ASSERT(put_clone(2, 0, 0) == 0 && store_clone(f.store, &left, &ask) == 0);
    CU_ASSERT_EQUAL(put_clone(1, 0, 100), 0);
    CU_ASSERT(is_counted(1) && store_stat(f.store, &written, &e) == 0 && e.blocks == 2);
    CU_ASSERT_TRUE(is_counted(2));
    reopen_clean();
    CU_ASSERT_EQUAL(store_placed_blocks(f.store, &left), 0);
    CU_ASSERT_TRUE(is_counted(2));
    fixture_teardown();
}

/* F30, F31 */
static void shared_blocks_need_space(void)
{
    const struct chunk_id id = clone_id(1);
    struct store_space space;
    uint32_t count = 0;
    if (!disk_setup_by("mkfs.xfs -q", "300M"))
        return;
    fill(data, LENGTH, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 1), 0);
    while (count < 100 && make_clone(count + 1, 1, LENGTH) == 0)
        count++;
    CU_ASSERT(store_space(f.store, &space) == 0 && space.bytes_unused > space.bytes_total / 2);
    CU_ASSERT(count > 30 && (uint64_t)count * LENGTH < space.bytes_total);
    CU_ASSERT_EQUAL(put_clone(1, 0, 8192), 0);
    CU_ASSERT_EQUAL(store_sync(f.store, &id), 0);
    fill_disk(0);
    CU_ASSERT_TRUE(store_has_place(f.store, &id, 0, 8192));
    CU_ASSERT_FALSE(store_has_place(f.store, &id, 0, 8193));
    CU_ASSERT_FALSE(store_has_room_to_clear(f.store, &id, 100, 8192));
    CU_ASSERT_EQUAL(put_clone(1, 0, 8192), 0);
    CU_ASSERT_EQUAL(put_clone(1, 0, LENGTH), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(put_clone(0, 0, LENGTH), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(store_zero(f.store, &id, (struct chunk_version){1, 2}, 100, 1 << 20, NULL),
                    -ERR_NO_SPACE);
    free_disk();
    CU_ASSERT_EQUAL(put_clone(1, 0, LENGTH), 0);
    CU_ASSERT_EQUAL(store_failed(f.store, NULL), 0);
    disk_teardown();
}

#define TESTS(T)                      \
    T(clones_are_exact)               \
    T(pieces_count_from_their_commit) \
    T(pieces_hide_no_space)           \
    T(shared_blocks_need_space)       \
    T(full_disk)                      \
    T(reservations)                   \
    T(reservations_are_exact)         \
    T(power_cut)
CU_TestInfo store_disk_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
