/* Unclean stops and damage: what is reported, what is never believed. */
#define _GNU_SOURCE
#include "tests/unit/chunkserver/store/suites.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/chunkserver/store/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { BLOCKS = 1200, LENGTH = BLOCKS * 4096, HEADER = 4096 };
static uint8_t data[LENGTH], back[LENGTH];

/* R19: the first failed flush fails the target permanently; a second one, which the kernel would
 * let succeed, is never asked for; the target is not left as clean. */
static void failed_flush_is_final(void)
{
    struct store_read r;
    struct store_entry e;
    struct chunk_id id = id_of(1);
    CU_ASSERT_EQUAL(put_sync(1, 0, "a", 1, 1), 0);
    disk_fail_flushes(1);
    CU_ASSERT_EQUAL(put_sync(1, BLOCK_SIZE, "b", 1, 2), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(store_sync(f.store, &id), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(put(1, 0, "c", 1, 3), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(get(1, 0, BLOCK_SIZE, back, &r, NULL), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 99999), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL(store_failed(f.store, &f.why), -ERR_TARGET_FAILED);
    CU_ASSERT(strstr(f.why.text, "flush") != NULL);
    CU_ASSERT_EQUAL(store_close(f.store), -ERR_TARGET_FAILED);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(f.info.start, STORE_START_REPAIRED);
    CU_ASSERT_EQUAL(suspect_count(), 1);
}

/* P1, R19: what was in memory only may be gone after a failed flush. The next process knows it, or
 * a client's fsync would meet a sound chunk and succeed. */
static void failed_flush_is_told(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    reopen_killed();
    uint64_t first = f.info.memory_since;
    CU_ASSERT(first < f.info.incarnation);
    disk_fail_flushes(1);
    CU_ASSERT_EQUAL(put_sync(1, 0, "b", 1, 2), -ERR_TARGET_FAILED);
    store_abandon(f.store);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(f.info.memory_since, f.info.incarnation);
    reopen_killed();
    CU_ASSERT(f.info.memory_since < f.info.incarnation);
}

static void *sync_one(void *ret_status)
{
    struct chunk_id id = id_of(1);
    *(int *)ret_status = store_sync(f.store, &id);
    return NULL;
}

/* P1, R19: the kernel tells one of two that wait for a flush at the same time that it has failed.
 */
static void failed_flush_is_told_to_both(void)
{
    enum { BOTH = 2 };
    pthread_t threads[BOTH];
    int status[BOTH];
    CU_ASSERT(put_sync(1, 0, "a", 1, 1) == 0 && put(1, 0, "b", 1, 2) == 0); /* one flush is due */
    disk_hold(f.path);
    for (unsigned i = 0; i < BOTH; i++)
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, sync_one, &status[i]), 0);
    while (!disk_holds_somebody())
        (void)usleep(1000);
    (void)usleep(100000); /* the other one, too, if it goes there */
    disk_fail_flushes(1);
    disk_let_go();
    for (unsigned i = 0; i < BOTH; i++) {
        CU_ASSERT_EQUAL_FATAL(pthread_join(threads[i], NULL), 0);
        CU_ASSERT_EQUAL(status[i], -ERR_TARGET_FAILED);
    }
}

/* In a process of its own; its exit status. */
static int in_a_child(int (*run)(void))
{
    int status = -1;
    store_abandon(f.store);
    f.store = NULL;
    pid_t child = fork();
    if (child == 0)
        _exit(open_again() == 0 ? run() : 99);
    CU_ASSERT_EQUAL(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int fail_a_flush(void)
{
    disk_fail_flushes(1);
    return put_sync(1, BLOCK_SIZE, "b", 1, 2) == -ERR_TARGET_FAILED ? 0 : 1;
}

/* As failed_flush_is_told, but the process is killed before it can let go of the target. */
static void failed_flush_is_told_by_the_killed(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    CU_ASSERT_EQUAL(in_a_child(fail_a_flush), 0);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(f.info.memory_since, f.info.incarnation);
}

/* A sector of the intent log cannot be read: the chunks are as good as they were. */
static void bad_intent_log_is_made_anew(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    CU_ASSERT_EQUAL(store_close(f.store), 0);
    disk_spoil("/intents", 8192, 512);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(suspect_count(), 0);
    disk_repair();
}

static void end_by_fault(void)
{
    _exit(3);
}

/* Pages behind the end of a mapped file are as those that the disk does not give. */
static int read_a_bad_page(void)
{
    char path[400];
    struct store_entry entries[8];
    struct store_cursor cursor = {.started = false};
    uint32_t count;
    (void)snprintf(path, sizeof path, "%s/index/data.mdb", f.path);
    store_catch_faults(end_by_fault);
    return truncate(path, 8192) == 0 ? store_list_all(f.store, &cursor, entries, 8, &count) : 1;
}

/* A bad page of the index ends the process, and the next one makes the index anew. */
static void bad_index_is_made_anew(void)
{
    struct store_entry e;
    struct chunk_id id = id_of(1);
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    CU_ASSERT_EQUAL(in_a_child(read_a_bad_page), 3);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    CU_ASSERT_EQUAL(f.info.start, STORE_START_SCANNED);
    CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), 0);
}

/* The others meet the page meanwhile. */
static void end_by_fault_later(void)
{
    usleep(100000);
    _exit(3);
}

static pthread_barrier_t together;

static void *look(void *arg)
{
    struct chunk_id id = id_of(1);
    struct store_entry e;
    (void)pthread_barrier_wait(&together);
    (void)store_stat(f.store, &id, &e);
    return arg;
}

static int read_it_together(void)
{
    pthread_t threads[4];
    char path[400];
    (void)snprintf(path, sizeof path, "%s/index/data.mdb", f.path);
    store_catch_faults(end_by_fault_later);
    CHECK(pthread_barrier_init(&together, NULL, 4) == 0 && truncate(path, 8192) == 0);
    for (int i = 0; i < 4; i++)
        CHECK(pthread_create(&threads[i], NULL, look, NULL) == 0);
    for (int i = 0; i < 4; i++)
        CHECK(pthread_join(threads[i], NULL) == 0);
    return 1;
}

/* The second one to meet the page does not end the process before the first one has. */
static void bad_index_is_met_by_several(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    for (int round = 0; round < 10; round++) {
        CU_ASSERT_EQUAL(in_a_child(read_it_together), 3);
        CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        CU_ASSERT_EQUAL(f.info.start, STORE_START_SCANNED);
    }
}

/* One of the label's two places is bad: what is written there next gets another sector. */
static void bad_label_page_is_written_anew(void)
{
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    for (uint64_t at = 0; at < 8192; at += 4096) {
        disk_spoil("/label", at, 512);
        CU_ASSERT_EQUAL(store_probe(f.store, true), 0);
        reopen_clean();
        reopen_clean();
        disk_repair();
    }
}

/* A process killed between the data and the header of a new chunk: there is no chunk yet. A header
 * that is zeros although nothing was under way is damage. */
static void half_made_chunk_is_none(void)
{
    struct store_entry e;
    struct chunk_id id = id_of(1);
    static const uint8_t zeros[HEADER];
    for (int round = 0; round < 2; round++) {
        fill(data, 2 * BLOCK_SIZE, 1);
        CU_ASSERT_EQUAL(put(1, BLOCK_SIZE, data, 2 * BLOCK_SIZE, 1), 0);
        if (round == 1)
            reopen_clean();
        overwrite(1, 0, zeros, sizeof zeros);
        (round == 0 ? reopen_after_cut : reopen_scanned)();
        CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), round == 0 ? -ERR_LOST_CHUNK : 0);
    }
    CU_ASSERT(e.flags & STORE_ENTRY_DAMAGED);
}

/* D5: a data block that landed without its CRC makes its chunk suspect after a kill and after a
 * power cut; its other blocks stay readable; it can be accepted or repaired, and the mark cleared.
 */
static void torn_write_is_suspect(void)
{
    struct chunk_id id = id_of(1);
    for (int round = 0; round < 2; round++) {
        struct store_read r;
        struct store_fault fault = {.block = 0};
        uint8_t torn[BLOCK_SIZE];
        fill(data, 8 * BLOCK_SIZE, 1);
        CU_ASSERT_EQUAL(put_sync(1, 0, data, 8 * BLOCK_SIZE, 1), 0);
        reopen_clean();
        CU_ASSERT_EQUAL(suspect_count(), 0);
        CU_ASSERT_EQUAL(put(1, 3 * BLOCK_SIZE, data + 3 * BLOCK_SIZE, BLOCK_SIZE, 2), 0);
        fill(torn, BLOCK_SIZE, 99);
        overwrite(1, HEADER + 3 * BLOCK_SIZE, torn, BLOCK_SIZE);
        if (round == 0)
            reopen_killed();
        else
            reopen_after_cut();
        CU_ASSERT_EQUAL(f.info.start, STORE_START_REPAIRED);
        CU_ASSERT_EQUAL(suspect_count(), 1);
        CU_ASSERT_EQUAL(get(1, 0, 3 * BLOCK_SIZE, back, &r, NULL), 0);
        CU_ASSERT(memcmp(back, data, 3 * BLOCK_SIZE) == 0);
        CU_ASSERT_EQUAL(get(1, 3 * BLOCK_SIZE, BLOCK_SIZE, back, &r, &fault), -ERR_CORRUPT);
        CU_ASSERT(fault.suspect && fault.block == 3);
        reopen_clean(); /* the mark is not forgotten */
        CU_ASSERT_EQUAL(suspect_count(), 1);
        /* D35: a kill between two writes tears nothing, so only a peer can help. */
        CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 3), round == 0 ? -ERR_REFUSED : 0);
        uint32_t crc = chunk_block_crc(&id, 3, torn);
        if (round == 0)
            CU_ASSERT_EQUAL(store_repair_blocks(f.store, &id, 3, 1, torn, &crc, NULL), 0);
        CU_ASSERT_EQUAL(get(1, 3 * BLOCK_SIZE, BLOCK_SIZE, back, &r, &fault), 0);
        CU_ASSERT(memcmp(back, torn, BLOCK_SIZE) == 0);
        CU_ASSERT_EQUAL(store_clear_suspect(f.store, &id), 0);
        CU_ASSERT_EQUAL(suspect_count(), 0);
        CU_ASSERT_EQUAL(check_faults(true), 0);
        CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    }
}

/* D35: a chunk that was only appended to, one that was overwritten once, one that was
 * twice, and a truncated one. Only a block that a write can have torn is taken as it is. After a
 * kill between writes that is none. */
static void rot_is_no_torn_write(void)
{
    enum { CHUNKS = 4 };
    static const uint8_t torn[CHUNKS] = {0x00, 0x20, 0x3f, 0xc0}; /* a bit for each block */
    static const uint8_t zeros[BLOCK_SIZE];
    fill(data, 8 * BLOCK_SIZE, 1);
    for (uint64_t round = 0; round < 2; round++) {
        uint64_t first = 1 + round * CHUNKS;
        struct chunk_id appended = id_of(first), truncated = id_of(first + 3);
        for (uint64_t i = first; i < first + CHUNKS; i++) {
            CU_ASSERT_EQUAL(put_sync(i, 0, data, 4 * BLOCK_SIZE, 1), 0);
            CU_ASSERT_EQUAL(put(i, 4 * BLOCK_SIZE, data, 4 * BLOCK_SIZE, 2), 0);
        }
        CU_ASSERT_EQUAL(put(first + 1, 5 * BLOCK_SIZE + 1, data, 1, 3), 0);
        CU_ASSERT_EQUAL(put(first + 2, 5 * BLOCK_SIZE, data, 1, 3), 0);
        CU_ASSERT_EQUAL(put(first + 2, 4 * BLOCK_SIZE, data, 1, 4), 0);
        CU_ASSERT_EQUAL(
            store_truncate(f.store, &truncated, (struct chunk_version){1, 3}, 6 * BLOCK_SIZE, NULL),
            0);
        CU_ASSERT_EQUAL(put(first + 3, 6 * BLOCK_SIZE, data, 2 * BLOCK_SIZE, 4), 0);
        for (uint64_t i = 0; i < CHUNKS * 8; i++)
            damage(first + i / 8, HEADER + i % 8 * BLOCK_SIZE + 7, 1);
        (round == 0 ? reopen_killed : reopen_after_cut)();
        for (uint32_t i = 0; i < CHUNKS * 8; i++) {
            struct chunk_id id = id_of(first + i / 8);
            CU_ASSERT_EQUAL(store_accept_block(f.store, &id, i % 8),
                            round == 1 && torn[i / 8] >> i % 8 & 1 ? 0 : -ERR_REFUSED);
        }
        overwrite(first, HEADER + 5 * BLOCK_SIZE, zeros, BLOCK_SIZE); /* the disk has missed it */
        CU_ASSERT_EQUAL(store_accept_block(f.store, &appended, 5), round == 1 ? 0 : -ERR_REFUSED);
    }
}

/* An append has reached the disk, but its header has not. The chunk then grows past it. */
static void lost_append_stays_lost(void)
{
    enum { KEPT = BLOCK_SIZE + 100 };
    static const uint8_t zeros[BLOCK_SIZE];
    struct chunk_id id = id_of(1);
    struct store_read r;
    fill(data, 2 * BLOCK_SIZE, 1);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, KEPT - 1, 1), 0);
    CU_ASSERT_EQUAL(put(1, KEPT - 1, data + KEPT - 1, 1, 2), 0);
    overwrite(1, HEADER + KEPT, data + KEPT, 2 * BLOCK_SIZE - KEPT);
    reopen_after_cut();
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 1), 0);
    CU_ASSERT_EQUAL(store_clear_suspect(f.store, &id), 0);
    CU_ASSERT_EQUAL(put(1, 2 * BLOCK_SIZE, data, 1, 3), 0);
    CU_ASSERT_EQUAL(get(1, 0, 2 * BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT(memcmp(back, data, KEPT) == 0);
    CU_ASSERT(memcmp(back + KEPT, zeros, 2 * BLOCK_SIZE - KEPT) == 0);
}

/* D35: bytes that reached the disk without their CRC would make the next torn write look like rot.
 */
static void resolved_suspect_has_real_holes(void)
{
    struct chunk_id id = id_of(1);
    struct stat before, after;
    char path[400];
    fill(data, 8 * BLOCK_SIZE, 1);
    CU_ASSERT_EQUAL(put(1, 9 * BLOCK_SIZE, data, BLOCK_SIZE, 1), 0);
    overwrite(1, HEADER, data, 8 * BLOCK_SIZE);
    reopen_after_cut();
    file_of(1, path);
    CU_ASSERT_EQUAL_FATAL(stat(path, &before), 0);
    CU_ASSERT_EQUAL(store_clear_suspect(f.store, &id), 0);
    CU_ASSERT(stat(path, &after) == 0 &&
              before.st_blocks - after.st_blocks == 8 * BLOCK_SIZE / 512);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* Only what was written since the last checkpoint is suspect after a stop, not all there is. */
static void suspects_are_few(void)
{
    for (uint64_t i = 1; i <= 40; i++)
        CU_ASSERT_EQUAL(put(i, 0, "abc", 3, 1), 0);
    CU_ASSERT_EQUAL(store_sync_some(f.store, 100000), 0);
    CU_ASSERT_EQUAL(put(41, 0, "abc", 3, 1), 0);
    CU_ASSERT_EQUAL(put(7, 1, "x", 1, 2), 0);
    reopen_killed();
    CU_ASSERT_EQUAL(suspect_count(), 2);
    CU_ASSERT_EQUAL(put(9, 1, "x", 1, 2), 0);
    reopen_after_cut();
    CU_ASSERT_EQUAL(suspect_count(), 3);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* Every byte of the header page and of the CRC table in use, damaged one at a time, is noticed or
 * harmless: no wrong data, no data turned to zeros, no wrong length (D23, D8). */
static void damage_of_header_bytes(void)
{
    struct store_read r;
    unsigned tried = 0, noticed = 0, harmless = 0;
    fill(data, LENGTH, 2);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 5), 0);
    CU_ASSERT_EQUAL(store_close(f.store), 0);
    unsigned step = getenv("EVERY") ? 1 : 13;
    for (uint32_t i = 0; i < HEADER + 3 * 512; i += step) {
        if (!tap_is_sampled(i / step))
            continue;
        tried++;
        uint64_t at = i < HEADER ? i : HEADER + (uint64_t)CHUNK_SIZE + (i - HEADER);
        damage(1, at, 0xff);
        CU_ASSERT_EQUAL_FATAL(open_again(), 0);
        int status = get(1, 0, LENGTH, back, &r, NULL);
        if (status == 0 && r.size == LENGTH && r.length == LENGTH && r.version.seq == 5 &&
            memcmp(back, data, LENGTH) == 0)
            harmless++;
        else if (status == -ERR_CORRUPT)
            noticed++;
        else
            printf("# byte %u: %s\n", i, err_name(status));
        CU_ASSERT_EQUAL(store_close(f.store), 0);
        damage(1, at, 0xff);
    }
    CU_ASSERT_EQUAL(noticed + harmless, tried);
    CU_ASSERT_EQUAL(harmless, 0);
    CU_ASSERT_EQUAL(open_again(), 0);
}

/* The last sectors of the tail hold no block's CRC. Damage there ends with the next write of their
 * page, as in any other sector (D23). */
static void unused_crc_sector_is_repaired(void)
{
    enum { LAST_SECTOR_IN_TAIL = 65536 - 512 }; /* docs/reference/disk-formats.md */
    CU_ASSERT_EQUAL(put_sync(1, CHUNK_SIZE - 3, "abc", 3, 1), 0);
    damage(1, HEADER + (uint64_t)CHUNK_SIZE + LAST_SECTOR_IN_TAIL, 1);
    reopen_clean();
    CU_ASSERT_EQUAL(check_faults(true), 1);
    CU_ASSERT_EQUAL(put_sync(1, CHUNK_SIZE - 3, "def", 3, 2), 0);
    reopen_clean();
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* A CRC sector overwritten by zeros does not turn its blocks into holes. */
static void zeroed_crc_sector_is_not_a_hole(void)
{
    struct store_read r;
    static const uint8_t zeros[4096];
    fill(data, LENGTH, 3);
    CU_ASSERT_EQUAL(put_sync(1, 0, data, LENGTH, 5), 0);
    CU_ASSERT_EQUAL(store_close(f.store), 0);
    overwrite(1, 512, zeros, 512);
    overwrite(1, HEADER + (uint64_t)CHUNK_SIZE, zeros, 4096);
    CU_ASSERT_EQUAL(open_again(), 0);
    CU_ASSERT_EQUAL(get(1, 0, BLOCK_SIZE, back, &r, NULL), -ERR_CORRUPT);
    CU_ASSERT_EQUAL(get(1, 127 * BLOCK_SIZE, 762 * BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT_EQUAL(get(1, 889 * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL), -ERR_CORRUPT);
    struct chunk_id id = id_of(1);
    static uint32_t crcs[BLOCKS];
    chunk_block_crcs(&id, 0, data, BLOCKS, crcs);
    CU_ASSERT_EQUAL(store_repair_blocks(f.store, &id, 0, BLOCKS, data, crcs, NULL), 0);
    CU_ASSERT_EQUAL(get(1, 0, LENGTH, back, &r, NULL), 0);
    CU_ASSERT(memcmp(back, data, LENGTH) == 0);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* One bit of the data, anywhere, fails the read of its block and no other; so does a block in
 * another block's place (D24). */
static void bit_flips_in_data(void)
{
    struct prng p;
    prng_init(&p, test_seed());
    fill(data, 64 * BLOCK_SIZE, 4);
    CU_ASSERT_EQUAL(put(1, 0, data, 64 * BLOCK_SIZE, 1), 0);
    for (int i = 0; i < 500; i++) {
        struct store_read r;
        struct store_fault fault = {.block = 0};
        uint64_t at = prng_below(&p, 64 * BLOCK_SIZE);
        uint8_t mask = (uint8_t)(1u << prng_below(&p, 8));
        damage(1, HEADER + at, mask);
        CU_ASSERT_EQUAL(get(1, 0, 64 * BLOCK_SIZE, back, &r, &fault), -ERR_CORRUPT);
        CU_ASSERT_EQUAL(fault.block, at / BLOCK_SIZE);
        damage(1, HEADER + at, mask);
    }
    struct store_read r;
    overwrite(1, HEADER + 5 * BLOCK_SIZE, data + 6 * BLOCK_SIZE, BLOCK_SIZE);
    CU_ASSERT_EQUAL(get(1, 5 * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL), -ERR_CORRUPT);
}

/* What the model knows of one chunk. */
struct model {
    uint8_t *bytes;
    uint32_t length;
    uint64_t seq;
    bool present;
};
enum { MODELS = 4, MODEL_SIZE = LENGTH };

static void random_step(struct prng *p, struct model *m, uint64_t inode, uint64_t seq)
{
    struct chunk_id id = id_of(inode);
    struct chunk_version v = {1, seq};
    uint32_t at = (uint32_t)prng_below(p, MODEL_SIZE);
    uint32_t most = prng_chance(p, 500) ? 300 : prng_chance(p, 500) ? 20000 : 2000000;
    uint32_t size = (uint32_t)prng_below(p, MODEL_SIZE - at < most ? MODEL_SIZE - at : most);
    unsigned what = (unsigned)prng_below(p, 100);
    if (what < 60) {
        fill(data, size, prng_next(p));
        CU_ASSERT_EQUAL(put(inode, at, data, size, seq), 0);
        memcpy(m->bytes + at, data, size);
        if (size > 0 && at + size > m->length)
            m->length = at + size;
        m->present = true;
    } else if (what < 95) {
        bool truncate = what < 75;
        int status = truncate ? store_truncate(f.store, &id, v, at, NULL)
                              : store_zero(f.store, &id, v, at, size, NULL);
        CU_ASSERT_EQUAL(status, m->present ? 0 : -ERR_LOST_CHUNK);
        if (!m->present)
            return;
        if (truncate) {
            memset(m->bytes + at, 0, MODEL_SIZE - at);
            m->length = at;
        } else {
            memset(m->bytes + at, 0, size);
        }
    } else if (what < 97) {
        CU_ASSERT_EQUAL(store_delete(f.store, &id, false), m->present ? 0 : -ERR_LOST_CHUNK);
        memset(m->bytes, 0, MODEL_SIZE);
        *m = (struct model){.bytes = m->bytes};
        return;
    } else {
        CU_ASSERT_EQUAL(store_sync(f.store, &id), m->present ? 0 : -ERR_LOST_CHUNK);
        return;
    }
    m->seq = seq;
}

static bool same(const struct model *m, uint64_t inode)
{
    struct store_read r;
    int status = get(inode, 0, MODEL_SIZE, back, &r, NULL);
    if (!m->present)
        return status == -ERR_LOST_CHUNK;
    return status == 0 && r.length == m->length && r.version.seq == m->seq &&
           memcmp(back, m->bytes, r.size) == 0 &&
           r.size == (m->length + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

/* Random changes equal a model in memory, through each kind of restart. */
static void random_operations_equal_a_model(void)
{
    struct prng p;
    struct model models[MODELS];
    uint64_t seed = test_seed(), seq = 0;
    prng_init(&p, seed);
    for (int i = 0; i < MODELS; i++)
        models[i] = (struct model){.bytes = calloc(1, MODEL_SIZE)};
    for (int step = 0; step < (int)tap_scaled(1500); step++) {
        unsigned i = (unsigned)prng_below(&p, MODELS);
        random_step(&p, &models[i], i, ++seq);
        if (prng_chance(&p, 20))
            CU_ASSERT_EQUAL(store_sync_some(f.store, seq * 1000), 0);
        if (!prng_chance(&p, 15))
            continue;
        static void (*const reopens[])(void) = {reopen_clean, reopen_killed, reopen_after_cut,
                                                reopen_scanned};
        unsigned how = (unsigned)prng_below(&p, sizeof reopens / sizeof reopens[0]);
        reopens[how]();
        for (unsigned k = 0; k < MODELS; k++)
            if (!same(&models[k], k)) {
                CU_FAIL("differs from the model");
                printf("# seed=%" PRIu64 " step %d chunk %u reopen %u\n", seed, step, k, how);
                step = 1 << 20;
            }
        CU_ASSERT_EQUAL(check_faults(false), 0);
    }
    CU_ASSERT_EQUAL(check_faults(true), 0);
    for (int i = 0; i < MODELS; i++)
        free(models[i].bytes);
}

/* D31: a kill loses no write, so the suspect's header is not ahead of its blocks. */
static void killed_suspect_keeps_its_version(void)
{
    struct store_entry e;
    struct chunk_id id = id_of(1);
    CU_ASSERT_EQUAL(put(1, 0, "a", 1, 1), 0);
    reopen_killed();
    CU_ASSERT_EQUAL_FATAL(store_stat(f.store, &id, &e), 0);
    CU_ASSERT(e.flags & STORE_ENTRY_SUSPECT);
    uint8_t block[BLOCK_SIZE];
    uint32_t crc;
    struct store_read read;
    CU_ASSERT_EQUAL_FATAL(
        store_read(f.store, &id, 0, BLOCK_SIZE, STORE_READ_VERIFY, block, &crc, &read, NULL), 0);
    CU_ASSERT_FALSE(read.may_be_old);
}

#define TESTS(T)                          \
    T(failed_flush_is_final)              \
    T(failed_flush_is_told)               \
    T(failed_flush_is_told_by_the_killed) \
    T(bad_intent_log_is_made_anew)        \
    T(bad_index_is_made_anew)             \
    T(bad_label_page_is_written_anew)     \
    T(half_made_chunk_is_none)            \
    T(torn_write_is_suspect)              \
    T(resolved_suspect_has_real_holes)    \
    T(killed_suspect_keeps_its_version)   \
    T(lost_append_stays_lost)             \
    T(rot_is_no_torn_write)               \
    T(suspects_are_few)                   \
    T(damage_of_header_bytes)             \
    T(zeroed_crc_sector_is_not_a_hole)    \
    T(unused_crc_sector_is_repaired)      \
    T(bit_flips_in_data)                  \
    T(random_operations_equal_a_model)
CU_TestInfo store_crash_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

CU_TestInfo store_crash_timed_tests[] = {
    {"failed_flush_is_told_to_both", failed_flush_is_told_to_both},
    {"bad_index_is_met_by_several", bad_index_is_met_by_several},
    CU_TEST_INFO_NULL,
};
