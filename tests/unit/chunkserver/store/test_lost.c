/* Losses: what nobody has any more is an error to read, through restarts, until it is written anew;
 * never zeros (D8), never an older content (D2, D9). */
#include "tests/unit/chunkserver/store/suites.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { BLOCKS = 1000, LENGTH = BLOCKS * 4096 };
static uint8_t data[LENGTH], back[LENGTH];

static uint64_t lost_count(void)
{
    return store_shard_size(f.store, COPIES, SHARD).lost;
}

static bool is_lost(uint64_t inode, uint32_t block)
{
    struct store_read r;
    return get(inode, block * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL) == -ERR_CORRUPT;
}

/* The scrub does not blame the disk for it. */
static bool was_lost(uint64_t inode, uint32_t block)
{
    struct store_read r;
    struct store_fault fault;
    return get(inode, block * BLOCK_SIZE, BLOCK_SIZE, back, &r, &fault) == -ERR_CORRUPT &&
           fault.was_lost;
}

static bool is_block(uint64_t inode, uint32_t block, const void *wanted)
{
    struct store_read r;
    return get(inode, block * BLOCK_SIZE, BLOCK_SIZE, back, &r, NULL) == 0 &&
           memcmp(back, wanted, BLOCK_SIZE) == 0;
}

/* A chunk of BLOCKS - 1 blocks and 100 bytes whose file is gone, or whose header is bad. */
static void lose_file(uint64_t inode, bool header_only)
{
    char path[400];
    fill(data, LENGTH, inode);
    CU_ASSERT_EQUAL_FATAL(put_sync(inode, 0, data, LENGTH - BLOCK_SIZE + 100, 7), 0);
    reopen_clean();
    file_of(inode, path);
    if (header_only)
        damage(inode, 20, 1);
    else {
        CU_ASSERT_EQUAL_FATAL(unlink(path), 0);
        *strrchr(path, '/') = '\0';
        (void)rmdir(path); /* its directory, too, when there was nothing else */
    }
}

/* D8: a chunk that was given up stays one of the same version and length, of which nothing can be
 * read, after a clean end, a kill and a power cut with an index made anew. */
static void given_up_for_good(void)
{
    for (uint64_t inode = 1; inode <= 2; inode++) {
        struct chunk_id id = id_of(inode);
        struct store_entry e;
        bool given_up = false;
        lose_file(inode, inode == 2);
        CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
        CU_ASSERT(given_up);
        void (*const reopen[])(void) = {reopen_killed, reopen_after_cut, reopen_clean};
        for (unsigned i = 0; i < 3; i++) {
            reopen[i]();
            CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), 0);
            CU_ASSERT_EQUAL(e.version.seq, 7);
            CU_ASSERT_EQUAL(e.length, LENGTH - BLOCK_SIZE + 100);
            CU_ASSERT_EQUAL(e.flags & ~STORE_ENTRY_SUSPECT, STORE_ENTRY_LOST);
            CU_ASSERT(was_lost(inode, 0) && is_lost(inode, 500) && is_lost(inode, BLOCKS - 1));
            CU_ASSERT_EQUAL(lost_count(), inode);
        }
        CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
        CU_ASSERT_FALSE(given_up);
    }
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* Without an index nothing tells how long the chunk was: it is as long as can be, or its end would
 * read as zeros. */
static void unknown_length_is_the_longest(void)
{
    struct chunk_id id = id_of(3);
    struct chunk_version version;
    bool given_up, lost;
    lose_file(3, true);
    reopen_scanned();
    CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
    CU_ASSERT(is_lost(3, 0) && is_lost(3, BLOCKS) && is_lost(3, CHUNK_BLOCK_COUNT - 1));
    CU_ASSERT_EQUAL(store_lost_block(f.store, &id, 0, &lost), 0);
    CU_ASSERT_EQUAL(store_lost_version(f.store, &id, &version), 0);
    CU_ASSERT(lost);
    CU_ASSERT_EQUAL(version.epoch, 0);
}

/* P1: zeros at the end of a torn block may have been synced, as those of a padded record. */
static void torn_append_keeps_synced_zeros(void)
{
    enum { RECORD = 500, SYNCED = 10 * RECORD };
    static const uint8_t zeros[RECORD];
    struct chunk_id id = id_of(1);
    struct store_read r;
    memset(data, 0, SYNCED + RECORD);
    for (unsigned at = 0; at <= SYNCED; at += RECORD)
        data[at] = 'x';
    CU_ASSERT_EQUAL(put_sync(1, 0, data, SYNCED, 1), 0);
    CU_ASSERT_EQUAL(put(1, SYNCED, data, RECORD, 2), 0);
    overwrite(1, BLOCK_SIZE + SYNCED, zeros, RECORD);
    reopen_after_cut();
    CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 1), 0);
    CU_ASSERT_EQUAL(get(1, 0, 2 * BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT(r.length >= SYNCED && memcmp(back, data, SYNCED) == 0);
}

/* D5, D8: after an unclean stop lost blocks are not taken for torn ones. */
static void lost_is_not_accepted(void)
{
    struct chunk_id id = id_of(4);
    bool given_up;
    for (unsigned is_cut = 0; is_cut < 2; is_cut++) { /* a power cut excuses any block of zeros */
        lose_file(4, false);
        CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
        (is_cut ? reopen_after_cut : reopen_killed)();
        CU_ASSERT_EQUAL(suspect_count(), 1);
        CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 5), -ERR_REFUSED);
        CU_ASSERT(is_lost(4, 5));
        CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    }
}

/* What is written over a loss is good again, the rest stays lost; truncate and delete end it. */
static void written_anew(void)
{
    struct store_read r;
    struct chunk_id id = id_of(5);
    bool given_up;
    lose_file(5, false);
    CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
    CU_ASSERT_EQUAL(put(5, 3 * BLOCK_SIZE, data, BLOCK_SIZE, 8), 0);
    CU_ASSERT(is_block(5, 3, data) && is_lost(5, 2) && is_lost(5, 4));
    CU_ASSERT_EQUAL(store_merge_check(f.store, &id, 4 * BLOCK_SIZE + 1, 10), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(store_merge_check(f.store, &id, 3 * BLOCK_SIZE + 1, 10), 0);
    CU_ASSERT_EQUAL(store_merge_check(f.store, &id, 4 * BLOCK_SIZE, BLOCK_SIZE), 0);
    CU_ASSERT_EQUAL(put(5, 4 * BLOCK_SIZE + 1, "x", 1, 9), -ERR_CORRUPT);
    CU_ASSERT_EQUAL(lost_count(), 1);
    uint32_t length = LENGTH - BLOCK_SIZE + 100; /* its last block is written to the chunk's end */
    for (uint32_t at = 0; at < length; at += 10 * BLOCK_SIZE)
        CU_ASSERT_EQUAL(put(5, at, data + at, length - at < 40960 ? length - at : 40960, 10), 0);
    CU_ASSERT_EQUAL(lost_count(), 0);
    CU_ASSERT_EQUAL(get(5, 0, LENGTH, back, &r, NULL), 0);
    CU_ASSERT(memcmp(back, data, length) == 0);
    lose_file(5, false);
    CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
    CU_ASSERT_EQUAL(store_truncate(f.store, &id, (struct chunk_version){1, 11}, 0, NULL), 0);
    CU_ASSERT_EQUAL(lost_count(), 0);
    CU_ASSERT_EQUAL(check_faults(true), 0);
}

/* D34: a truncate or punch through a lost block is refused, so its proofs stay. */
static void cut_through_a_loss(void)
{
    const struct chunk_version next = {1, 8};
    const uint32_t within = 2 * BLOCK_SIZE + 9;
    struct chunk_id id = id_of(6);
    struct chunk_version version;
    bool given_up;
    lose_file(6, false);
    CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
    CU_ASSERT_EQUAL(store_clear_check(f.store, &id, within, 1), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(store_truncate(f.store, &id, next, within, NULL), -ERR_CORRUPT);
    CU_ASSERT_EQUAL(store_zero(f.store, &id, next, 0, within, NULL), -ERR_CORRUPT);
    CU_ASSERT_EQUAL(store_clear_check(f.store, &id, BLOCK_SIZE, BLOCK_SIZE), 0);
    CU_ASSERT_EQUAL(store_zero(f.store, &id, next, BLOCK_SIZE, BLOCK_SIZE, NULL), 0);
    CU_ASSERT(is_lost(6, 0) && !is_lost(6, 1) && is_lost(6, 2));
    CU_ASSERT_EQUAL(store_lost_version(f.store, &id, &version), 0);
    CU_ASSERT(version.epoch == 1 && version.seq == 7);
    CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
    CU_ASSERT_EQUAL(lost_count(), 0);
}

/* D34: a truncate or punch behind the end changes no byte, so the proofs of a loss stay. */
static void behind_a_lost_end(void)
{
    const uint32_t end = LENGTH - BLOCK_SIZE + 100;
    struct chunk_id id = id_of(9);
    struct chunk_version version;
    bool given_up;
    lose_file(9, false);
    CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
    CU_ASSERT_EQUAL(store_truncate(f.store, &id, (struct chunk_version){1, 8}, end, NULL), 0);
    CU_ASSERT_EQUAL(store_clear_check(f.store, &id, end, 10), 0);
    CU_ASSERT_EQUAL(store_zero(f.store, &id, (struct chunk_version){1, 9}, end, 10, NULL), 0);
    CU_ASSERT_EQUAL(store_truncate(f.store, &id, (struct chunk_version){1, 10}, end + 1, NULL), 0);
    CU_ASSERT_EQUAL(store_lost_version(f.store, &id, &version), 0);
    CU_ASSERT(version.epoch == 1 && version.seq == 7);
    CU_ASSERT(is_lost(9, BLOCKS - 1));
    CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
}

/* The last block rots after the resync has compared it. It stays bad until it is repaired. */
static void copy_ends_at_a_rotted_block(void)
{
    const uint32_t end = BLOCK_SIZE + 100;
    struct chunk_id id = id_of(9);
    struct store_entry e;
    fill(data, end, 9);
    CU_ASSERT_EQUAL(put(9, 0, data, end, 1), 0);
    damage(9, 4096 + BLOCK_SIZE + 5, 1);
    CU_ASSERT_EQUAL(store_end_copy(f.store, &id, end + 100, (struct chunk_version){0}, NULL), 0);
    CU_ASSERT_EQUAL(store_set_version(f.store, &id, (struct chunk_version){1, 2}), 0);
    CU_ASSERT(store_stat(f.store, &id, &e) == 0 && e.length == end + 100);
    CU_ASSERT(is_block(9, 0, data) && is_lost(9, 1));
    damage(9, 4096 + BLOCK_SIZE + 5, 1); /* undoes it: the block has kept its CRC */
    memset(data + end, 0, 2 * BLOCK_SIZE - end);
    CU_ASSERT(is_block(9, 1, data + BLOCK_SIZE));
    CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
}

/* D2: a block that was fetched for the content of before does not cover a newer one that a resync
 * has brought meanwhile, be it by its CRC or, where that is lost, by the version. */
static void late_repair_is_refused(void)
{
    struct chunk_id id = id_of(9);
    struct chunk_version version;
    uint32_t count, old_crc, *crcs = calloc(CHUNK_BLOCK_COUNT, sizeof *crcs);
    CU_ASSERT_PTR_NOT_NULL_FATAL(crcs);
    fill(data, 2 * BLOCK_SIZE, 9);
    chunk_block_crcs(&id, 0, data, 1, &old_crc);
    CU_ASSERT_EQUAL(put(9, 0, data, BLOCK_SIZE, 1), 0);
    damage(9, 4096 + 5, 1);
    CU_ASSERT_EQUAL(store_crcs(f.store, &id, crcs, &count, &version), 0);
    const struct store_seen seen = {version, crcs};
    CU_ASSERT_EQUAL(put(9, 0, data + BLOCK_SIZE, BLOCK_SIZE, 1), 0);
    CU_ASSERT_EQUAL(store_repair_blocks(f.store, &id, 0, 1, data, &old_crc, &seen), -ERR_BUSY);
    CU_ASSERT(is_block(9, 0, data + BLOCK_SIZE));

    CU_ASSERT_EQUAL(store_crcs(f.store, &id, crcs, &count, &version), 0);
    CU_ASSERT_EQUAL(store_set_version(f.store, &id, (struct chunk_version){2, 1}), 0);
    CU_ASSERT_EQUAL(store_repair_blocks(f.store, &id, 0, 1, data, &old_crc, &seen), -ERR_BUSY);
    CU_ASSERT(is_block(9, 0, data + BLOCK_SIZE));
    CU_ASSERT_EQUAL(store_crcs(f.store, &id, crcs, &count, &version), 0);
    const struct store_seen now = {version, crcs};
    CU_ASSERT_EQUAL(store_repair_blocks(f.store, &id, 0, 1, data, &old_crc, &now), 0);
    CU_ASSERT(is_block(9, 0, data));
    free(crcs);
}

static unsigned kept_count(void)
{
    char pattern[400];
    glob_t found;
    (void)snprintf(pattern, sizeof pattern, "%s/trash/kept.*.2-03ff.*", f.path);
    unsigned count = glob(pattern, 0, NULL, &found) == 0 ? (unsigned)found.gl_pathc : 0;
    globfree(&found);
    return count;
}

/* D4, D19: what had to make room for a loss may be the last there is of the chunk: no purge takes
 * it, neither the file whose header is bad nor another member's copy. */
static void what_a_loss_has_put_away_stays(void)
{
    struct chunk_id bad = id_of(10), other = id_of(11), deleted = id_of(12);
    bool given_up;
    uint32_t count;
    lose_file(10, true);
    CU_ASSERT_EQUAL(store_give_up(f.store, &bad, &given_up), 0);
    CU_ASSERT_EQUAL(put(11, 0, "a", 1, 1) | put(12, 0, "b", 1, 1), 0);
    CU_ASSERT_EQUAL(store_put_away(f.store, &other), 0);
    CU_ASSERT_EQUAL(store_put_away(f.store, &other), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(store_delete(f.store, &deleted, true), 0);
    CU_ASSERT_EQUAL(store_trash_purge(f.store, UINT64_MAX, &count), 0);
    CU_ASSERT_EQUAL(count, 1);
    CU_ASSERT_EQUAL(kept_count(), 2);
}

/* Single blocks: noticed here, or taken over from another member with their CRCs. */
static void single_blocks(void)
{
    uint32_t count, crcs[4];
    struct chunk_id here = id_of(7), copy = id_of(8);
    fill(data, 8 * BLOCK_SIZE, 7);
    CU_ASSERT_EQUAL(put(7, 0, data, 8 * BLOCK_SIZE, 1), 0);
    damage(7, 4096 + 2 * BLOCK_SIZE, 1);
    CU_ASSERT_EQUAL(store_lose_blocks(f.store, &here, 0, 4, NULL, &count), 0);
    CU_ASSERT_EQUAL(count, 1);
    CU_ASSERT_EQUAL(store_lose_blocks(f.store, &here, 0, 4, NULL, &count), 0);
    CU_ASSERT_EQUAL(count, 0);
    CU_ASSERT(is_lost(7, 2) && is_block(7, 3, data + 3 * BLOCK_SIZE));
    chunk_block_crcs(&here, 2, data + 2 * BLOCK_SIZE, 1, crcs);
    CU_ASSERT_EQUAL(store_repair_blocks(f.store, &here, 2, 1, data + 2 * BLOCK_SIZE, crcs, NULL),
                    0);
    CU_ASSERT(is_block(7, 2, data + 2 * BLOCK_SIZE));
    CU_ASSERT_EQUAL(lost_count(), 0);

    CU_ASSERT_EQUAL(put(8, 0, data, 2 * BLOCK_SIZE, 1), 0);
    chunk_block_crcs(&copy, 0, data, 4, crcs);
    CU_ASSERT_EQUAL(store_lose_blocks(f.store, &copy, 1, 3, crcs + 1, &count), -ERR_REFUSED);
    CU_ASSERT(is_block(8, 1, data + BLOCK_SIZE)); /* an equal CRC does not make it the lost one */
    CU_ASSERT_EQUAL(store_lose_blocks(f.store, &copy, 2, 2, crcs + 2, &count), 0);
    CU_ASSERT(is_lost(8, 2) && is_lost(8, 3));
    crcs[0] ^= 1;
    CU_ASSERT_EQUAL(store_lose_blocks(f.store, &copy, 0, 1, crcs, &count), -ERR_REFUSED);
    CU_ASSERT(is_block(8, 0, data));
    reopen_after_cut();
    CU_ASSERT(is_lost(8, 2) && is_block(8, 1, data + BLOCK_SIZE));
    CU_ASSERT_EQUAL(lost_count(), 1);
}

/* ---- a second power cut, while the bytes of a lost append are cleared ---- */

enum { HEADER = 4096, SECTOR = 512, KEPT = 100, FILE_BYTES = HEADER + BLOCK_SIZE, PIECES = 4 };

static void read_file(uint64_t inode, uint8_t ret_bytes[FILE_BYTES])
{
    char path[400];
    file_of(inode, path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    CU_ASSERT_EQUAL(pread(fd, ret_bytes, FILE_BYTES, 0), FILE_BYTES);
    (void)close(fd);
}

/* What a repair does that has no peer, up to the end of the suspicion. */
static void accept_torn_block(uint64_t inode)
{
    struct chunk_id id = id_of(inode);
    if (is_lost(inode, 0))
        CU_ASSERT_EQUAL(store_accept_block(f.store, &id, 0), 0);
    CU_ASSERT_EQUAL(store_sync(f.store, &id), 0);
}

/* `missed` has a bit for each piece of the file that the second cut leaves as it was. */
static void cut_twice(uint64_t inode, unsigned missed)
{
    static const uint32_t starts[PIECES + 1] = {0, SECTOR, HEADER, HEADER + SECTOR, FILE_BYTES};
    static const uint8_t zeros[BLOCK_SIZE];
    uint8_t before[FILE_BYTES];
    struct chunk_id id = id_of(inode);
    struct store_read r;
    CU_ASSERT_EQUAL(put_sync(inode, 0, data, KEPT - 1, 1), 0);
    CU_ASSERT_EQUAL(put(inode, KEPT - 1, data + KEPT - 1, 1, 2), 0);
    overwrite(inode, HEADER + KEPT, data + KEPT, BLOCK_SIZE - KEPT);
    reopen_after_cut();
    accept_torn_block(inode);
    reopen_clean(); /* the intent log forgets the append, so only the clearing can cover the block
                     */
    read_file(inode, before);
    CU_ASSERT_EQUAL(store_clear_suspect(f.store, &id), 0);
    for (unsigned i = 0; i < PIECES; i++)
        if (missed & 1u << i)
            overwrite(inode, starts[i], before + starts[i], starts[i + 1] - starts[i]);
    reopen_after_cut();
    CU_ASSERT_EQUAL(suspect_count(), 1);
    accept_torn_block(inode);
    CU_ASSERT_EQUAL(store_clear_suspect(f.store, &id), 0);
    CU_ASSERT_EQUAL(put(inode, BLOCK_SIZE, data, 1, 3), 0);
    CU_ASSERT_EQUAL(get(inode, 0, BLOCK_SIZE, back, &r, NULL), 0);
    CU_ASSERT(memcmp(back, data, KEPT) == 0);
    CU_ASSERT(memcmp(back + KEPT, zeros, BLOCK_SIZE - KEPT) == 0);
    CU_ASSERT_EQUAL(store_delete(f.store, &id, false), 0);
}

/* P11: the clearing overwrites a block that has synced bytes. Any of header, CRCs and the sectors
 * of the block may miss the disk. The synced bytes stay readable, and the lost ones do not return.
 */
static void clearing_survives_a_power_cut(void)
{
    fill(data, BLOCK_SIZE, 1);
    for (unsigned missed = 0; missed < 1u << PIECES; missed++)
        cut_twice(1 + missed, missed);
}

#define TESTS(T)                      \
    T(given_up_for_good)              \
    T(unknown_length_is_the_longest)  \
    T(torn_append_keeps_synced_zeros) \
    T(lost_is_not_accepted)           \
    T(written_anew)                   \
    T(cut_through_a_loss)             \
    T(behind_a_lost_end)              \
    T(copy_ends_at_a_rotted_block)    \
    T(late_repair_is_refused)         \
    T(what_a_loss_has_put_away_stays) \
    T(clearing_survives_a_power_cut)  \
    T(single_blocks)
CU_TestInfo store_lost_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
