/* Servers whose disks hang or cannot read some of what they hold, while others have it. */
#include <stdio.h>
#include <stdlib.h>

#include "chunkserver/target/private.h"
#include "tests/unit/chunkserver/faults.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum { SIZE = 100000, SHARD = 3 };
static uint8_t data[SIZE];
static const struct chunk_id id = {500, 0, 1};

static const char *dir_of(unsigned server)
{
    static char part[96];
    (void)snprintf(part, sizeof part, "%s/c%u/", f.dir, server + 1);
    return part;
}

static bool table_is_known(void)
{
    for (unsigned i = 0; i < SERVERS_MAX; i++)
        if (f.servers[i] && f.servers[i]->table.version != f.leader.table.version)
            return false;
    return true;
}

/* D22: nobody waits for the head's disk but its clients. It yields by itself, in all its shards,
 * and is called in sync again when its disk has answered, not before. */
static void hanging_head_gives_way(void)
{
    cluster_start(3, 2);
    unsigned head = member_at(SHARD, 0);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    fault_hold(dir_of(head));
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, "abc", 3, 0), -ERR_STALE);
    CU_ASSERT_TRUE(run_until(table_is_known, 2000));
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        CU_ASSERT_NOT_EQUAL(member_at(shard, 0), head);
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, 0, "def", 3, 0), 0);
    uint64_t version = f.leader.table.version;
    run_ms(3000);
    CU_ASSERT_EQUAL(f.leader.table.version, version);
    fault_let_go();
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    CU_ASSERT_TRUE(copies_equal(member_at(SHARD, 0), member_at(SHARD, 1), &id));
}

static uint32_t hanging;
static bool hanging_is_down(void)
{
    return shard_table_target(&f.leader.table, hanging)->state != TARGET_UP;
}

/* D22: one that goes on hanging is as good as dead, so that its copies are made anew elsewhere;
 * when its disk answers it is back. */
static void hanging_disk_is_down(void)
{
    f.hang_ms = 3000;
    cluster_start(3, 2);
    f.hang_ms = 0;
    unsigned head = member_at(SHARD, 0);
    hanging = disk_target_number(f.servers[head]);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    fault_hold(dir_of(head));
    CU_ASSERT_NOT_EQUAL(client_write(head, &id, SHARD, 0, "abc", 3, 0), 0);
    CU_ASSERT_TRUE(run_until(hanging_is_down, 20000));
    fault_let_go();
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    CU_ASSERT_FALSE(hanging_is_down());
}

static bool one_has_failed(void)
{
    return f.ended[1] && f.ends[1] == DISK_TARGET_FAILED;
}

/* D22: nobody writes, and a disk dies: its copies must not count for ever. */
static void dead_disk_is_noticed_without_writes(void)
{
    f.probe_ms = 200;
    cluster_start(2, 2);
    run_ms(5000); /* a new target has writes of its own, such as its journal */
    fault_kill(dir_of(1));
    CU_ASSERT_TRUE(run_until(one_has_failed, 8000));
    fault_clear();
    CU_ASSERT_FALSE(f.ended[0]);
}

/* D22: after a failed write of its first pages, LMDB refuses each transaction. Such a target can
 * neither find nor list its chunks, so its copies must not count. */
static void dead_index_fails_the_target(void)
{
    char index[128];
    f.probe_ms = 200;
    cluster_start(2, 2);
    (void)snprintf(index, sizeof index, "%sindex/data.mdb", dir_of(1));
    fault_spoil(index, 0, 512);
    for (uint32_t i = 0; i < 3; i++) { /* commits use the two pages in turn */
        struct chunk_id next = {500, i, 1};
        struct store_cursor cursor = {.started = false};
        struct store_entry entry;
        uint32_t count;
        (void)client_write(member_at(SHARD, 0), &next, SHARD, 0, "abc", 3, CHUNK_WRITE_CREATE);
        if (!one_has_failed())
            (void)store_list_all(f.servers[1]->store, &cursor, &entry, 1, &count);
    }
    CU_ASSERT_TRUE(run_until(one_has_failed, 8000));
    fault_clear();
    CU_ASSERT_FALSE(f.ended[0]);
}

/* One that hangs is as good as dead (see above), also when nobody wants anything of it. */
static void hanging_disk_is_noticed_without_writes(void)
{
    f.probe_ms = 200;
    f.hang_ms = 1000;
    cluster_start(2, 2);
    hanging = disk_target_number(f.servers[1]);
    run_ms(1000);
    fault_hold_reads(dir_of(1));
    CU_ASSERT_TRUE(run_until(hanging_is_down, 20000));
    fault_let_go();
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
}

/* D25: a slow disk with a long queue ends something now and then, and is not given up. */
static void slow_disk_does_not_hang(void)
{
    enum { MANY = 300, SLOW_US = 50000 };
    static struct answer answers[MANY];
    f.probe_ms = 200;
    f.hang_ms = 1000;
    cluster_start(2, 2);
    unsigned head = member_at(SHARD, 0);
    hanging = disk_target_number(f.servers[head]);
    fault_slow(dir_of(head), SLOW_US);
    for (uint32_t i = 0; i < MANY; i++) {
        struct chunk_id other = {1000 + i, 0, 1};
        client_write_begin(head, &other, SHARD, 0, data, BLOCK_SIZE, CHUNK_WRITE_CREATE,
                           &answers[i]);
    }
    CU_ASSERT_FALSE(run_until(hanging_is_down, 6000));
    CU_ASSERT_FALSE(answers[MANY - 1].done); /* or the queue was too short */
    fault_let_go();
    run_ms(3000);
}

static int closed_status;
static bool is_closed;

static void on_closed(void *arg, int status)
{
    (void)arg;
    closed_status = status;
    is_closed = true;
}

static bool stop_is_over(void)
{
    return f.ended[0];
}

static bool close_is_over(void)
{
    return is_closed;
}

/* R19: a flush that was under way at the stop fails after the goodbye. */
static void failed_flush_at_the_end_is_told(void)
{
    is_closed = false;
    cluster_start(1, 1);
    CU_ASSERT_EQUAL(client_write(0, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    fault_hold(dir_of(0));
    CU_ASSERT_TRUE(run_until(fault_holds_a_call, 10000));
    disk_target_stop(f.servers[0]);
    CU_ASSERT_TRUE(run_until(stop_is_over, 5000));
    CU_ASSERT_EQUAL(f.ends[0], DISK_TARGET_STOPPED);
    disk_target_close(f.servers[0], on_closed);
    f.servers[0] = NULL;
    fault_kill(dir_of(0));
    fault_let_go();
    CU_ASSERT_TRUE(run_until(close_is_over, 10000));
    fault_clear();
    CU_ASSERT_EQUAL(closed_status, -ERR_TARGET_FAILED);
}

static bool one_is_away(void)
{
    struct chain_view chain = shard_table_chain(&f.leader.table, f.leader.copies, SHARD);
    return chain.insync_count + 1 == f.leader.copies && table_is_known();
}

/* The last of `copies` members is away while the chunk is written; a sector of its block 2 cannot
 * be read where the one that returns is filled from. That server is the answer. */
static unsigned spoil_source(unsigned copies)
{
    char part[160], chunk[CHUNK_ID_TEXT_SIZE];
    cluster_start(copies, copies);
    unsigned away = member_at(SHARD, copies - 1);
    server_kill(away);
    CU_ASSERT_TRUE_FATAL(run_until(one_is_away, 5000));
    for (uint32_t i = 0; i < SIZE; i++)
        data[i] = (uint8_t)(i % 251);
    CU_ASSERT_EQUAL(
        client_write(member_at(SHARD, 0), &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    unsigned source = member_at(SHARD, copies - 2);
    chunk_id_format(&id, chunk);
    (void)snprintf(part, sizeof part, "%s%x-%04x/%s", dir_of(source), copies, (unsigned)SHARD,
                   chunk);
    fault_spoil(part, 3 * BLOCK_SIZE, 512);
    server_start(away);
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    return source;
}

/* D23: a resync whose source meets a bad sector takes that block from another copy, and puts it in
 * its place. */
static void bad_sector_at_a_source_is_repaired(void)
{
    unsigned source = spoil_source(3);
    CU_ASSERT_TRUE(copies_equal(0, 1, &id) && copies_equal(1, 2, &id));
    CU_ASSERT_EQUAL(store_counters(disk_target_store(f.servers[source])).blocks_repaired, 1);
}

/* D20, D23: when nobody else has it, the resync ends all the same: one block is lost. */
static void bad_sector_of_the_only_copy_is_lost(void)
{
    struct answer a;
    unsigned copy = 1 - spoil_source(2);
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT_EQUAL(store_shard_size(disk_target_store(f.servers[i]), 2, SHARD).lost, 1);
    CU_ASSERT_EQUAL(client_read(copy, &id, SHARD, 0, SIZE / BLOCK_SIZE * BLOCK_SIZE, &a), 0);
    for (uint32_t block = 0; block < a.crc_count; block++) {
        const uint8_t *bytes = a.bytes + (size_t)block * BLOCK_SIZE;
        CU_ASSERT_EQUAL(chunk_block_crc(&id, block, bytes) == a.crcs[block], block != 2);
    }
    free(a.bytes);
    fault_clear();
    CU_ASSERT_EQUAL(client_suspect(copy, &id, SHARD, 2), 0); /* it can be read again */
    CU_ASSERT_TRUE(copies_equal(0, 1, &id));
}

/* D23: nothing is lost because the disk of the other copy is gone for a moment. */
static void disk_of_the_other_copy_is_waited_for(void)
{
    cluster_start(2, 2);
    unsigned head = member_at(SHARD, 0), other = member_at(SHARD, 1);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL_FATAL(chunk_file_flip(head, &id, 1000), 0);
    fault_spoil(dir_of(other), 0, 1ul << 40); /* all of it; a flush that fails would be the end */
    CU_ASSERT_EQUAL(client_suspect(head, &id, SHARD, SIZE / BLOCK_SIZE), -ERR_UNREACHABLE);
    fault_clear();
    CU_ASSERT_EQUAL(client_suspect(head, &id, SHARD, SIZE / BLOCK_SIZE), 0);
    CU_ASSERT_TRUE(copies_equal(0, 1, &id));
}

static int write_a_byte(void)
{
    return client_write(member_at(SHARD, 0), &id, SHARD, SIZE - 1000, "x", 1, 0);
}

/* D18: a copy whose file cannot be opened, or removed, is made anew on the same disk. */
static void bad_inode_heals(void)
{
    char path[200], chunk[CHUNK_ID_TEXT_SIZE];
    cluster_start(3, 2);
    unsigned head = member_at(SHARD, 0), tail = member_at(SHARD, 1);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    server_stop(tail);
    chunk_id_format(&id, chunk);
    (void)snprintf(path, sizeof path, "%s2-%04x/%s", dir_of(tail), (unsigned)SHARD, chunk);
    CU_ASSERT_TRUE_FATAL(fault_lose_inode(path));
    server_start(tail);
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, 0, "abc", 3, 0), 0);
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    CU_ASSERT_TRUE(copies_equal(head, tail, &id));
    fault_clear();
}

static bool loss_is_known(void)
{
    return store_shard_size(disk_target_store(f.servers[0]), 1, SHARD).lost == 1;
}

/* D23: a write into a part of a block that is bad in the only copy is not tried for ever: the block
 * is looked for, and then known to be lost. */
static void write_into_a_bad_block_ends(void)
{
    cluster_start(1, 1);
    CU_ASSERT_EQUAL(client_write(0, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL_FATAL(chunk_file_flip(0, &id, 1000), 0);
    CU_ASSERT_EQUAL(write_a_byte(), -ERR_CORRUPT);
    CU_ASSERT_TRUE(run_until(loss_is_known, 2000));
    CU_ASSERT_EQUAL(write_a_byte(), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(
        client_write(0, &id, SHARD, SIZE / BLOCK_SIZE * BLOCK_SIZE, data, SIZE % BLOCK_SIZE, 0), 0);
    CU_ASSERT_EQUAL(write_a_byte(), 0);
}

/* The same where another copy is good: the write goes on at once, and the bad one is filled again.
 */
static void write_into_a_bad_block_of_one_copy(void)
{
    cluster_start(2, 2);
    unsigned tail = member_at(SHARD, 1);
    CU_ASSERT_EQUAL(
        client_write(member_at(SHARD, 0), &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL_FATAL(chunk_file_flip(tail, &id, 1000), 0);
    CU_ASSERT_EQUAL(write_a_byte(), 0);
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    CU_ASSERT_TRUE(copies_equal(0, 1, &id));
    CU_ASSERT_EQUAL(write_a_byte(), 0);
}

/* Zeros change the length and no CRC. The resync must end although the last block is bad. */
static void zeros_into_a_bad_last_block(void)
{
    static const uint8_t zeros[100];
    cluster_start(2, 2);
    unsigned head = member_at(SHARD, 0), tail = member_at(SHARD, 1);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL_FATAL(chunk_file_flip(tail, &id, 1000), 0);
    server_stop(tail);
    CU_ASSERT_TRUE_FATAL(run_until(one_is_away, 5000));
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, SIZE, zeros, sizeof zeros, 0), 0);
    server_start(tail);
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 20000));
    CU_ASSERT_EQUAL(client_suspect(tail, &id, SHARD, SIZE / BLOCK_SIZE), 0);
    CU_ASSERT_TRUE(copies_equal(0, 1, &id));
}

static bool fullness_is_known(void)
{
    return f.servers[0]->housekeeping.space.bytes_free == 0 &&
           f.servers[1]->housekeeping.space.bytes_free == 0;
}

/* D21: what lies on a full disk can be written over, a little and a lot, as on any local one; only
 * what needs room is refused, and nobody leaves the chain for either. */
static void full_disk_takes_overwrites(void)
{
    static uint8_t other[256 << 10];
    const uint32_t end = (SIZE + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    const struct chunk_id large = {501, 0, 1}, absent = {502, 0, 1};
    cluster_start(2, 2);
    unsigned head = member_at(SHARD, 0);
    uint64_t version = f.leader.table.version;
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL(client_write(head, &large, SHARD, 0, other, sizeof other, CHUNK_WRITE_CREATE),
                    0);
    fault_fill();
    CU_ASSERT_TRUE_FATAL(run_until(fullness_is_known, 10000));
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, 5000, data, 10, 0), 0);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, SIZE, data, end - SIZE, 0), 0);
    CU_ASSERT_EQUAL(client_write(head, &large, SHARD, 0, other, sizeof other, 0), 0);
    CU_ASSERT_EQUAL(client_write(head, &id, SHARD, end - 1, data, 2, 0), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(client_write(head, &absent, SHARD, 0, data, 10, CHUNK_WRITE_CREATE),
                    -ERR_NO_SPACE);
    f.leader.frees_space = true; /* T9: the trash yields, so the client must try again */
    run_ms(3000);
    CU_ASSERT_EQUAL(client_write(head, &absent, SHARD, 0, data, 10, CHUNK_WRITE_CREATE), -ERR_BUSY);
    CU_ASSERT_EQUAL(f.leader.table.version, version);
    CU_ASSERT_TRUE(copies_equal(0, 1, &id) && copies_equal(0, 1, &large));
    fault_clear();
}

static bool reserve(uint32_t end)
{
    struct bytes body = {0};
    struct answer a;
    static uint64_t op = 1000000;
    struct block_map map = {0};
    block_map_set(&map, 0, (end + BLOCK_SIZE - 1) / BLOCK_SIZE, true);
    struct msg_chunk_write m = {.id = id,
                                .shard = shardref(SHARD),
                                .session = 1,
                                .op = op++,
                                .crcs = slice_of(&map, sizeof map),
                                .flags = CHUNK_WRITE_CREATE | CHUNK_WRITE_RESERVE};
    encode_chunk_write(&body, &m);
    client_call(member_at(SHARD, 0), MSG_chunk_write, &body, NULL, 0, &a);
    bytes_release(&body);
    CU_ASSERT_EQUAL(a.status, 0);
    return a.reserved;
}

static uint32_t reserved_at(unsigned server)
{
    struct block_map map = {0};
    uint32_t first, end;
    (void)store_reserved(disk_target_store(f.servers[server]), &id, &map);
    return block_map_next_run(&map, 0, &first, &end) ? end * BLOCK_SIZE : 0;
}

/* A reservation is on all copies, on one that is made anew, too; without room it is refused, and
 * nobody leaves the chain for it. */
static void reservations_are_on_all_copies(void)
{
    cluster_start(2, 2);
    CU_ASSERT_TRUE(reserve(2 * SIZE));
    uint32_t end = (2 * SIZE + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    CU_ASSERT_TRUE(reserved_at(0) == end && reserved_at(1) == end);
    uint64_t version = f.leader.table.version;
    fault_fill();
    CU_ASSERT_FALSE(reserve(CHUNK_SIZE));
    CU_ASSERT_TRUE(reserve(SIZE)); /* is there */
    fault_clear();
    CU_ASSERT_TRUE(reserved_at(0) == end && reserved_at(1) == end);
    CU_ASSERT_EQUAL(f.leader.table.version, version);
    unsigned away = member_at(SHARD, 1);
    server_kill(away);
    CU_ASSERT_TRUE_FATAL(run_until(one_is_away, 5000));
    CU_ASSERT_TRUE(reserve(CHUNK_SIZE));
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, SIZE, data, 10, 0), 0);
    server_start(away);
    CU_ASSERT_TRUE(run_until(all_insync, 20000));
    CU_ASSERT_TRUE(reserved_at(0) == CHUNK_SIZE && reserved_at(1) == CHUNK_SIZE);
    CU_ASSERT_TRUE(copies_equal(0, 1, &id));
}

static int trim(struct chunk_version version)
{
    struct bytes body = {0};
    struct answer a;
    static uint64_t op = 2000000;
    encode_chunk_change(&body, &(struct msg_chunk_change){.id = id,
                                                          .shard = shardref(SHARD),
                                                          .session = 1,
                                                          .op = op++,
                                                          .kind = CHANGE_TRUNCATE,
                                                          .length = BLOCK_SIZE,
                                                          .if_epoch = version.epoch,
                                                          .if_seq = version.seq});
    client_call(member_at(SHARD, 0), MSG_chunk_change, &body, NULL, 0, &a);
    bytes_release(&body);
    return a.status;
}

static struct store_entry stored(void)
{
    struct store_entry e = {0};
    CU_ASSERT_EQUAL(store_stat(disk_target_store(f.servers[member_at(SHARD, 1)]), &id, &e), 0);
    return e;
}

/* D9: its sender has given it up, and has written more since. */
static void late_trim_is_refused(void)
{
    cluster_start(2, 2);
    CU_ASSERT_EQUAL(
        client_write(member_at(SHARD, 0), &id, SHARD, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
    struct chunk_version before = stored().version;
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, SIZE, data, 10, 0), 0);
    CU_ASSERT_EQUAL(trim(before), -ERR_REFUSED);
    CU_ASSERT_EQUAL(stored().length, SIZE + 10);
    CU_ASSERT_EQUAL(trim(stored().version), 0);
    CU_ASSERT_EQUAL(stored().length, BLOCK_SIZE);
}

/* Reserves the first two blocks of a chunk in export 1, or releases them. */
static void reserve_in_export(uint32_t index, bool releases, struct answer *a)
{
    static uint64_t op = 2000000;
    struct block_map map = {0};
    struct bytes body = {0};
    block_map_set(&map, 0, 2, true);
    struct msg_chunk_write m = {.id = {inode_with_prefix(7, 1), index, 1},
                                .shard = shardref(SHARD),
                                .session = 1,
                                .op = op++,
                                .crcs = slice_of(&map, releases ? 0 : sizeof map),
                                .flags = CHUNK_WRITE_RESERVE | (releases ? 0 : CHUNK_WRITE_CREATE)};
    encode_chunk_write(&body, &m);
    client_call_begin(member_at(SHARD, 0), MSG_chunk_write, &body, NULL, 0, a);
    bytes_release(&body);
}

/* P8: a small request can reserve a whole chunk, so many at once must not all pass the ceiling. */
static void reservations_share_the_ceiling(void)
{
    enum { COUNT = 4 };
    static struct answer answers[COUNT];
    unsigned accepted = 0;
    f.leader.room = (struct rec_export_bytes){.export_id = 1, .bytes = BLOCK_SIZE};
    cluster_start(2, 2);
    for (uint32_t i = 0; i < COUNT; i++)
        reserve_in_export(i, false, &answers[i]);
    for (unsigned i = 0; i < COUNT; i++) {
        client_await(&answers[i]);
        CU_ASSERT(answers[i].status == 0 || answers[i].status == -ERR_BUSY);
        accepted += answers[i].status == 0;
    }
    CU_ASSERT_EQUAL(accepted, 1);
}

/* No file has the chunks of a failed fallocate, so their release alone can free the export. */
static void a_full_export_releases_reservations(void)
{
    struct answer a;
    cluster_start(2, 2);
    reserve_in_export(0, false, &a);
    client_await(&a);
    uint64_t before = store_export_bytes(disk_target_store(f.servers[0]), 1);
    f.leader.room = (struct rec_export_bytes){.export_id = 1, .bytes = 0};
    run_ms(2000);
    reserve_in_export(1, false, &a);
    client_await(&a);
    CU_ASSERT_EQUAL(a.status, -ERR_NO_SPACE);
    reserve_in_export(0, true, &a);
    client_await(&a);
    CU_ASSERT_EQUAL(a.status, 0);
    CU_ASSERT(store_export_bytes(disk_target_store(f.servers[0]), 1) + 2 * BLOCK_SIZE <= before);
}

#define TESTS(T)                              \
    T(hanging_head_gives_way)                 \
    T(hanging_disk_is_down)                   \
    T(dead_disk_is_noticed_without_writes)    \
    T(dead_index_fails_the_target)            \
    T(hanging_disk_is_noticed_without_writes) \
    T(slow_disk_does_not_hang)                \
    T(failed_flush_at_the_end_is_told)        \
    T(bad_sector_at_a_source_is_repaired)     \
    T(bad_sector_of_the_only_copy_is_lost)    \
    T(disk_of_the_other_copy_is_waited_for)   \
    T(bad_inode_heals)                        \
    T(write_into_a_bad_block_ends)            \
    T(write_into_a_bad_block_of_one_copy)     \
    T(zeros_into_a_bad_last_block)            \
    T(full_disk_takes_overwrites)             \
    T(late_trim_is_refused)                   \
    T(reservations_share_the_ceiling)         \
    T(a_full_export_releases_reservations)    \
    T(reservations_are_on_all_copies)
CU_TestInfo bad_disk_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
