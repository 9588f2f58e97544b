/* A server is away, and its slot is given to another. The copy that stays turns out to be damaged.
 * The server returns with a stray: the members take from it what is proved to be their content, and
 * nothing else, and the stray stays as long as they have lost blocks (D31). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/private.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum { BLOCKS = 5, SIZE = BLOCKS * BLOCK_SIZE, SHARD = 3, IN_HEADER = SIZE + BLOCK_SIZE - 20 };
static const struct chunk_id id = {700, 0, 1};
static uint8_t data[SIZE];
static unsigned stayer, holder, taker;
static uint32_t holder_target;

static const struct shard *the_shard(void)
{
    return shard_table_shard(&f.leader.table, f.leader.copies, SHARD);
}

static struct store_size held_by(unsigned server)
{
    return store_shard_size(disk_target_store(f.servers[server]), (uint8_t)f.leader.copies, SHARD);
}

static void send_block(uint32_t block)
{
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, block * BLOCK_SIZE,
                                 data + (size_t)block * BLOCK_SIZE, BLOCK_SIZE,
                                 CHUNK_WRITE_CREATE | CHUNK_WRITE_SYNC),
                    0);
}

static void write_block(uint32_t block, uint8_t seed)
{
    memset(data + (size_t)block * BLOCK_SIZE, seed, BLOCK_SIZE);
    send_block(block);
}

/* D59: adding the polynomial of CRC-32 anywhere in a block keeps its CRC. */
static const uint8_t polynomial[] = {0x41, 0x06, 0x71, 0xdb, 0x01};

static void rewrite_with_same_crc(uint32_t block)
{
    uint8_t *at = data + (size_t)block * BLOCK_SIZE;
    uint32_t crc = chunk_block_crc(&id, block, at);
    for (size_t i = 0; i < sizeof polynomial; i++)
        at[100 + i] ^= polynomial[i];
    CU_ASSERT_EQUAL_FATAL(chunk_block_crc(&id, block, at), crc);
    send_block(block);
}

/* As a client judges it: by the checksum, or by the error after a repair that has failed. What
 * passes must be the last content. */
static unsigned good_blocks(unsigned server)
{
    unsigned good = 0;
    for (uint32_t i = 0; i < BLOCKS; i++) {
        struct answer a;
        int status = client_read(server, &id, SHARD, i * BLOCK_SIZE, BLOCK_SIZE, &a);
        CU_ASSERT_FATAL(status == 0 || status == -ERR_CORRUPT);
        if (status != 0)
            continue;
        if (chunk_block_crc(&id, i, a.bytes) == a.crcs[0]) {
            CU_ASSERT_EQUAL(memcmp(a.bytes, data + (size_t)i * BLOCK_SIZE, BLOCK_SIZE), 0);
            good++;
        }
        free(a.bytes);
    }
    return good;
}

static bool all_know_the_table(void)
{
    for (unsigned i = 0; i < SERVERS_MAX; i++)
        if (f.servers[i] && f.servers[i]->table.version != f.leader.table.version)
            return false;
    return all_have_lease();
}

static bool holder_is_out(void)
{
    return !shard_has_in_sync(the_shard(), f.leader.copies, holder_target) && all_know_the_table();
}

static bool taker_is_alone(void)
{
    struct chain_view chain = shard_table_chain(&f.leader.table, 2, SHARD);
    return chain.insync_count == 1 && all_know_the_table();
}

static bool shard_is_whole(void)
{
    return all_know_the_table() && table_shard_is_whole(f.servers[stayer], the_shard(), 2);
}

static void holder_leaves_a_chunk_of(uint32_t size, void (*leave)(unsigned))
{
    f.stray_grace_ms = 1;
    cluster_start(3, 2);
    memset(data, 1, size);
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, 0, data, size,
                                 CHUNK_WRITE_CREATE | CHUNK_WRITE_SYNC),
                    0);
    stayer = member_at(SHARD, 0);
    holder = member_at(SHARD, 1);
    taker = 3 - stayer - holder;
    holder_target = disk_target_number(f.servers[holder]);
    leave(holder);
    CU_ASSERT_TRUE_FATAL(run_until(holder_is_out, 20000));
}

static void holder_leaves(void (*leave)(unsigned))
{
    holder_leaves_a_chunk_of(SIZE, leave);
}

static void damage(long before_end)
{
    struct store *store = disk_target_store(f.servers[stayer]);
    struct store_entry e;
    CU_ASSERT_EQUAL_FATAL(store_stat(store, &id, &e), 0);
    store_forget(store, &e);
    CU_ASSERT_EQUAL_FATAL(chunk_file_flip(stayer, &id, before_end), 0);
}

static void rot(uint32_t block)
{
    damage((long)(BLOCKS - block) * BLOCK_SIZE - 1);
}

/* So much that the other bytes prove no copy. */
static void rot_badly(uint32_t block)
{
    rot(block);
    damage((long)(BLOCKS - block) * BLOCK_SIZE - 2000);
}

static void slot_is_given_away(void)
{
    struct shard_table *t = &f.leader.table;
    CU_ASSERT_TRUE_FATAL(shard_table_replace(t, t->version + 1, 2, SHARD, the_shard()->epoch,
                                             holder_target, disk_target_number(f.servers[taker])));
    CU_ASSERT_TRUE_FATAL(run_until(shard_is_whole, 20000));
}

static void holder_returns_to_a_loss(void)
{
    slot_is_given_away();
    CU_ASSERT_TRUE(held_by(stayer).lost == 1 && held_by(taker).lost == 1);
    server_start(holder);
}

static bool stray_is_gone(void)
{
    return held_by(holder).chunks == 0;
}

static bool stray_is_needed(void)
{
    return f.leader.last[holder_target].stray_worth == STRAYS_NEEDED;
}

static void all_is_repaired(void)
{
    CU_ASSERT_TRUE_FATAL(run_until(stray_is_gone, 20000));
    CU_ASSERT_TRUE(good_blocks(stayer) == BLOCKS && good_blocks(taker) == BLOCKS);
    CU_ASSERT_TRUE(held_by(stayer).lost == 0 && held_by(taker).lost == 0);
}

static void stray_stays(void)
{
    CU_ASSERT_TRUE_FATAL(run_until(stray_is_needed, 20000));
    for (unsigned i = 0; i < 2; i++) /* it has had its chances to go */
        for (uint64_t due_ms = f.servers[holder]->repair->stray.look_due_ms;
             f.servers[holder]->repair->stray.look_due_ms == due_ms;)
            run_ms(TICK_MS);
    CU_ASSERT_EQUAL(held_by(holder).chunks, 1);
}

/* The stray is of an older version, and a suspect. The surviving bytes prove its block. */
static void stray_repairs_a_lost_block(void)
{
    holder_leaves(server_kill);
    write_block(0, 2);
    rot(3);
    holder_returns_to_a_loss();
    all_is_repaired();
}

static int change(enum chunk_change_kind kind, uint32_t offset, uint32_t length)
{
    static uint64_t op = UINT32_MAX; /* beyond those of the fixture's writes */
    struct bytes body = {0};
    struct answer a;
    encode_chunk_change(&body, &(struct msg_chunk_change){.id = id,
                                                          .shard = shardref(SHARD),
                                                          .session = ALLOWLIST_MAX,
                                                          .op = ++op,
                                                          .kind = (uint8_t)kind,
                                                          .offset = offset,
                                                          .length = length});
    client_call(member_at(SHARD, 0), MSG_chunk_change, &body, NULL, 0, &a);
    bytes_release(&body);
    return a.status;
}

/* D34: no member could compute the new CRC, and without one no copy could restore the rest. */
static void no_change_cuts_a_lost_block(void)
{
    holder_leaves(server_stop);
    rot(3);
    slot_is_given_away();
    uint64_t epoch = the_shard()->epoch;
    CU_ASSERT_EQUAL(change(CHANGE_ZERO, 3 * BLOCK_SIZE + 9, BLOCK_SIZE), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(change(CHANGE_ZERO, 2 * BLOCK_SIZE, BLOCK_SIZE + 9), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(change(CHANGE_TRUNCATE, 0, 3 * BLOCK_SIZE + 9), -ERR_LOST_CHUNK);
    memset(data + 9, 0, BLOCK_SIZE);
    CU_ASSERT_EQUAL(change(CHANGE_ZERO, 9, BLOCK_SIZE), 0);
    CU_ASSERT_EQUAL(the_shard()->epoch, epoch);
    server_start(holder);
    all_is_repaired();
}

static bool two_offers_have_ended(void)
{
    const struct stray_shard *ls =
        map_get(&f.servers[holder]->repair->stray.shards, shard_key(2, SHARD));
    return ls && ls->pause_ms >= 1000;
}

/* The holder is the first to know that it is up again. Its early offers must not be its last. */
static void offer_comes_before_the_table(void)
{
    holder_leaves(server_stop);
    rot(3);
    holder_returns_to_a_loss();
    f.servers[stayer]->table_fetch.fetching = f.servers[taker]->table_fetch.fetching = true;
    CU_ASSERT_TRUE_FATAL(run_until(two_offers_have_ended, 20000));
    f.servers[stayer]->table_fetch.fetching = f.servers[taker]->table_fetch.fetching = false;
    all_is_repaired();
}

/* With the header the CRCs are gone. The version that was lost proves the stray. */
static void stray_repairs_a_lost_header(void)
{
    holder_leaves(server_stop);
    damage(IN_HEADER);
    holder_returns_to_a_loss();
    all_is_repaired();
}

/* The member that has found the loss goes, too. Only the copy of its copy is left in sync. */
static void only_the_taker_meets_the_holder(void)
{
    slot_is_given_away();
    uint32_t stayer_target = disk_target_number(f.servers[stayer]);
    server_stop(stayer);
    stayer = taker;
    CU_ASSERT_TRUE_FATAL(run_until(taker_is_alone, 20000));
    server_start(holder);
    CU_ASSERT_TRUE_FATAL(run_until(all_know_the_table, 20000));
    struct shard_table *t = &f.leader.table;
    CU_ASSERT_TRUE_FATAL(shard_table_replace(t, t->version + 1, 2, SHARD, the_shard()->epoch,
                                             stayer_target, holder_target));
    CU_ASSERT_TRUE_FATAL(run_until(shard_is_whole, 20000));
    CU_ASSERT_TRUE(held_by(taker).lost == 0 && held_by(holder).lost == 0);
}

/* D34: the last block is seldom a whole one. */
static void copy_of_a_loss_keeps_the_crc(void)
{
    holder_leaves_a_chunk_of(SIZE - 100, server_stop);
    rot(BLOCKS - 1);
    only_the_taker_meets_the_holder();
}

static void copy_of_a_loss_keeps_the_version(void)
{
    holder_leaves(server_stop);
    damage(IN_HEADER);
    only_the_taker_meets_the_holder();
    CU_ASSERT_TRUE(good_blocks(taker) == BLOCKS && good_blocks(holder) == BLOCKS);
}

/* D2: one lost block was written since, and one was not. The stray goes when the loss ends. */
static void stale_stray_is_kept_and_not_taken(void)
{
    holder_leaves(server_stop);
    write_block(1, 2);
    rot(1);
    rot(3);
    holder_returns_to_a_loss();
    stray_stays();
    CU_ASSERT_TRUE(good_blocks(stayer) == BLOCKS - 1 && good_blocks(taker) == BLOCKS - 1);
    write_block(1, 3);
    all_is_repaired();
}

/* The kernel has kept all that the process wrote, so no block is older than the header. */
static void killed_stray_repairs_a_lost_header(void)
{
    holder_leaves(server_kill);
    damage(IN_HEADER);
    holder_returns_to_a_loss();
    all_is_repaired();
}

static bool holder_has_checkpoint(void)
{
    return store_counters(disk_target_store(f.servers[holder])).checkpoints > 0;
}

/* The first write brings a checkpoint. Only what is written after it is sure to be suspect. */
static void server_loses_power(unsigned server)
{
    char path[128];
    struct store *store;
    struct store_options options = {.cluster = f.cluster, .boot_id = "another boot"};
    CU_ASSERT_TRUE_FATAL(run_until(holder_has_checkpoint, 20000));
    write_block(0, 1);
    server_kill(server);
    (void)snprintf(path, sizeof path, "%s/c%u", f.dir, server + 1);
    for (unsigned start = 0; start < 2; start++) { /* the second follows a mere kill */
        struct store_entry e;
        CU_ASSERT_EQUAL_FATAL(store_open(path, &options, &store, NULL, NULL), 0);
        CU_ASSERT_EQUAL_FATAL(store_stat(store, &id, &e), 0);
        CU_ASSERT_EQUAL(store_set_version(store, &id, e.version), 0); /* it is in the intent log */
        store_abandon(store);
    }
}

/* After a power cut its header may be newer than the blocks that were being written. */
static void suspect_stray_proves_no_version(void)
{
    holder_leaves(server_loses_power);
    damage(IN_HEADER);
    holder_returns_to_a_loss();
    stray_stays();
    CU_ASSERT_TRUE(good_blocks(stayer) < BLOCKS && good_blocks(taker) < BLOCKS);
}

static void holder_returns_in_time(void)
{
    server_start(holder);
    CU_ASSERT_TRUE_FATAL(run_until(shard_is_whole, 20000));
}

static void resync_copies_a_block_with_the_same_crc(void)
{
    holder_leaves(server_stop);
    rewrite_with_same_crc(1);
    holder_returns_in_time();
    CU_ASSERT_EQUAL(good_blocks(holder), BLOCKS);
}

static void older_stray_with_the_same_crc_is_not_taken(void)
{
    holder_leaves(server_stop);
    rewrite_with_same_crc(1);
    rot(1);
    holder_returns_to_a_loss();
    stray_stays();
    CU_ASSERT_TRUE(good_blocks(stayer) == BLOCKS - 1 && good_blocks(taker) == BLOCKS - 1);
}

/* It neither gives its block nor keeps it. The operator finds it in trash/. */
static void older_member_with_the_same_crc_is_put_away(void)
{
    holder_leaves(server_stop);
    rewrite_with_same_crc(1);
    rot(1);
    holder_returns_in_time();
    CU_ASSERT_TRUE(good_blocks(stayer) == BLOCKS - 1 && good_blocks(holder) == BLOCKS - 1);
    CU_ASSERT_EQUAL(trash_count(holder), 1);
}

/* The resync must ask for the block before it erases the member's version. */
static void killed_member_of_the_same_version_repairs(void)
{
    holder_leaves(server_kill);
    rot_badly(BLOCKS - 1);
    holder_returns_in_time();
    CU_ASSERT_TRUE(good_blocks(stayer) == BLOCKS && good_blocks(holder) == BLOCKS);
}

/* The power cut has kept the new header, and the old bytes with the same CRC. */
static void version_over_an_old_block_proves_nothing(void)
{
    char path[PATH_SIZE];
    holder_leaves(server_loses_power);
    CU_ASSERT_TRUE_FATAL(chunk_file_find(holder, &id, path));
    for (size_t i = 0; i < sizeof polynomial; i++)
        CU_ASSERT_TRUE(files_flip(fixture_host(), path, BLOCK_SIZE + 100 + i, polynomial[i]));
    rot_badly(0);
    holder_returns_in_time();
    CU_ASSERT_TRUE(good_blocks(stayer) == BLOCKS - 1 && good_blocks(holder) == BLOCKS - 1);
}

/* A loss travels as zeros under the block's CRC. */
static void loss_with_the_crc_of_zeros_stays_a_loss(void)
{
    holder_leaves(server_stop);
    write_block(1, 0);
    rewrite_with_same_crc(1);
    rot(1);
    slot_is_given_away();
    CU_ASSERT_EQUAL(good_blocks(taker), BLOCKS - 1);
}

/* The offer can come before the table in which the holder is up. Until then repairs skip it. */
static bool stray_is_offered(void)
{
    const struct disk_target *dt = f.servers[stayer];
    return losses_holders(dt, 2, SHARD).targets[0] == holder_target &&
           shard_table_target(&dt->table, holder_target)->state == TARGET_UP;
}

/* Damage that is found while the stray is there is never a loss. */
static void repair_asks_the_stray(void)
{
    holder_leaves(server_stop);
    slot_is_given_away();
    f.leader.holds_deletes = true;
    server_start(holder);
    CU_ASSERT_TRUE_FATAL(run_until(stray_is_offered, 20000));
    rot(2);
    CU_ASSERT_EQUAL(chunk_file_flip(taker, &id, 3 * BLOCK_SIZE - 1), 0);
    CU_ASSERT_EQUAL(client_suspect(stayer, &id, SHARD, 2), 0);
    CU_ASSERT_EQUAL(good_blocks(stayer), BLOCKS);
}

static bool nothing_is_lost(void)
{
    return held_by(0).lost + held_by(1).lost + held_by(2).lost == 0;
}

/* A member returns in time. The source of its resync takes the block, and then the head does. */
static void all_members_get_what_one_brings(void)
{
    uint32_t new_count;
    cluster_start(3, 3);
    for (uint32_t block = 0; block < BLOCKS; block++)
        write_block(block, 1);
    holder = member_at(SHARD, 2);
    holder_target = disk_target_number(f.servers[holder]);
    server_stop(holder);
    CU_ASSERT_TRUE_FATAL(run_until(holder_is_out, 20000));
    for (unsigned i = 0; i < 2; i++) {
        stayer = member_at(SHARD, i);
        rot(2);
        CU_ASSERT_EQUAL(
            store_lose_blocks(disk_target_store(f.servers[stayer]), &id, 2, 1, NULL, &new_count),
            0);
    }
    CU_ASSERT_EQUAL(held_by(member_at(SHARD, 0)).lost, 1);
    server_start(holder);
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 20000));
    CU_ASSERT_TRUE(run_until(nothing_is_lost, 10000));
    run_ms(100); /* the walk ends, so that the teardown checks the count of walks */
}

static bool holder_has_offered_in_vain(void)
{
    const struct shard_table *t = &f.leader.table;
    uint32_t last = shard_table_chain(t, 2, SHARD).member[0];
    const struct stray_shard *ls =
        map_get(&f.servers[holder]->repair->stray.shards, shard_key(2, SHARD));
    return shard_table_target(t, last)->state != TARGET_UP && all_know_the_table() && ls &&
           !ls->offer && ls->offer_epoch == the_shard()->epoch;
}

/* D32: the leader lets the operator remove a target whose strays are spare. */
static void stray_is_needed_while_all_are_down(void)
{
    holder_leaves(server_stop);
    write_block(1, 2);
    rot(1);
    holder_returns_to_a_loss();
    stray_stays();
    server_stop(stayer);
    server_stop(taker);
    CU_ASSERT_TRUE_FATAL(run_until(holder_has_offered_in_vain, 20000));
    CU_ASSERT_EQUAL_FATAL(stray_held(f.servers[holder]).worth, STRAYS_NEEDED);
    stray_stays();
}

#define TESTS(T)                                  \
    T(stray_repairs_a_lost_block)                 \
    T(offer_comes_before_the_table)               \
    T(stray_repairs_a_lost_header)                \
    T(copy_of_a_loss_keeps_the_crc)               \
    T(copy_of_a_loss_keeps_the_version)           \
    T(no_change_cuts_a_lost_block)                \
    T(stale_stray_is_kept_and_not_taken)          \
    T(killed_stray_repairs_a_lost_header)         \
    T(suspect_stray_proves_no_version)            \
    T(stray_is_needed_while_all_are_down)         \
    T(resync_copies_a_block_with_the_same_crc)    \
    T(older_stray_with_the_same_crc_is_not_taken) \
    T(older_member_with_the_same_crc_is_put_away) \
    T(killed_member_of_the_same_version_repairs)  \
    T(version_over_an_old_block_proves_nothing)   \
    T(loss_with_the_crc_of_zeros_stays_a_loss)    \
    T(repair_asks_the_stray)                      \
    T(all_members_get_what_one_brings)
CU_TestInfo loss_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
