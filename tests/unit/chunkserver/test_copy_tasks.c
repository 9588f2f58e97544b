/* Chunks that the leader wants in the table of another number of copies: each copy of the new chain
 * has them, whole; a task is carried out once, and whatever cannot be done is told. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "common/base/prng.h"
#include "common/ring/ring.h"
#include "tests/unit/chunkserver/hold.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum { OLD = 2, NEW = 3, MIB = 1 << 20, HOLE_END = 2 * MIB, SIZE = 3 * MIB + 5000 };

static const struct chunk_id old_id = {700, 0, 1}, new_id = {700, 0, 2};
static uint8_t data[SIZE];
static uint32_t shard;
static unsigned source; /* the server that is given the tasks */
static uint8_t wanted;  /* copies */

/* Three servers, a table with two copies and one with three, and a chunk with a hole. */
static void begin(void)
{
    struct leader *l = &f.leader;
    struct prng p;
    cluster_start(3, OLD);
    CHECK(shard_table_form(&l->table, l->table.version + 1, NEW) == 0);
    shard = ring_shard_of_chunk(old_id.inode, old_id.index, SHARDS);
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 10000));
    prng_init(&p, 1);
    for (uint32_t i = 0; i < SIZE; i++)
        data[i] = i >= MIB && i < HOLE_END ? 0 : (uint8_t)prng_next(&p);
    unsigned head = member_at(shard, 0);
    CU_ASSERT_EQUAL(client_write(head, &old_id, shard, 0, data, MIB, CHUNK_WRITE_CREATE), 0);
    CU_ASSERT_EQUAL(client_write(head, &old_id, shard, HOLE_END, data + HOLE_END, MIB, 0), 0);
    CU_ASSERT_EQUAL(client_write(head, &old_id, shard, HOLE_END + MIB, data + HOLE_END + MIB,
                                 SIZE - HOLE_END - MIB, 0),
                    0);
    wanted = NEW;
    source = member_at(shard, 1);
    l->copier = disk_target_number(f.servers[source]);
}

static void give(uint64_t task, const struct chunk_id *id, uint32_t length)
{
    f.leader.copy_tasks[f.leader.copy_count++] = (struct rec_copy_task){.task = task,
                                                                        .id = *id,
                                                                        .layout = OLD,
                                                                        .new_layout = wanted,
                                                                        .new_generation = 2,
                                                                        .length = length};
}

static bool all_have_ended(void)
{
    return f.leader.copy_count == 0 && list_empty(&f.servers[source]->copying->tasks.tasks);
}

/* How the last one ended; negated. */
static int ended(void)
{
    CU_ASSERT_TRUE_FATAL(run_until(all_have_ended, 40000));
    return -(int)f.leader.copied[(f.leader.copied_count - 1) % COPY_TASKS_GIVEN].error;
}

static uint32_t length_at(unsigned server)
{
    struct store_entry e;
    return store_stat(disk_target_store(f.servers[server]), &new_id, &e) == 0 ? e.length : 0;
}

/* With the bytes up to `length`; holes are holes there, too. */
static void expect_copy(unsigned server, uint32_t length)
{
    uint8_t *got = malloc(MIB);
    uint32_t crcs[MIB / BLOCK_SIZE];
    struct store_read read;
    CU_ASSERT_EQUAL(length_at(server), length);
    for (uint32_t at = 0; at < length; at += MIB) {
        uint32_t size = length - at < MIB ? length - at : MIB;
        CU_ASSERT_EQUAL(store_read(disk_target_store(f.servers[server]), &new_id, at, MIB,
                                   STORE_READ_VERIFY, got, crcs, &read, NULL),
                        0);
        CU_ASSERT_EQUAL(memcmp(got, data + at, size), 0);
        if (at >= MIB && at < HOLE_END)
            CU_ASSERT_EQUAL(crcs[0], 0);
    }
    free(got);
}

static void expect_copies(uint32_t length)
{
    for (unsigned i = 0; i < 3; i++)
        expect_copy(i, length);
}

/* On each copy, what belongs to the file of it, with a partial block at the end. */
static void copied_to_every_server(void)
{
    begin();
    give(5, &old_id, SIZE - 1000);
    CU_ASSERT_EQUAL(ended(), 0);
    CU_ASSERT_EQUAL(f.leader.copied[0].bytes, SIZE - 1000 - (HOLE_END - MIB));
    expect_copies(SIZE - 1000);
}

/* D8: a copy that has lost its end is not filled up with zeros, and one that ends in a hole does
 * not become shorter. */
static void length_is_copied(void)
{
    begin();
    give(5, &old_id, SIZE + MIB);
    CU_ASSERT_EQUAL(ended(), 0);
    expect_copies(SIZE);
}

static void hole_at_the_end_is_copied(void)
{
    begin();
    give(5, &old_id, HOLE_END - 1000);
    CU_ASSERT_EQUAL(ended(), 0);
    expect_copies(HOLE_END - 1000);
}

/* Also the holes between the blocks of one piece. */
static void small_holes_stay(void)
{
    static const uint32_t blocks[] = {1, 3, 4, 255};
    begin();
    for (unsigned i = 0; i < 4; i++) {
        uint32_t at = MIB + blocks[i] * BLOCK_SIZE;
        memset(data + at, 'a' + (int)i, BLOCK_SIZE);
        CU_ASSERT_EQUAL(
            client_write(member_at(shard, 0), &old_id, shard, at, data + at, BLOCK_SIZE, 0), 0);
    }
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), 0);
    expect_copies(SIZE);
    for (unsigned i = 0; i < 3; i++)
        CU_ASSERT_EQUAL(store_placed_blocks(disk_target_store(f.servers[i]), &new_id),
                        store_placed_blocks(disk_target_store(f.servers[source]), &old_id));
}

/* D8: one of which nothing belongs to the file exists all the same. */
static void empty_chunks_exist(void)
{
    begin();
    give(5, &old_id, 0);
    CU_ASSERT_EQUAL(ended(), 0);
    for (unsigned i = 0; i < 3; i++) {
        struct store_entry e;
        CU_ASSERT_EQUAL(store_stat(disk_target_store(f.servers[i]), &new_id, &e), 0);
        CU_ASSERT_EQUAL(e.length, 0);
    }
}

/* Room that a program was promised is there whatever the number of copies. */
static void reservations_are_copied(void)
{
    begin();
    struct block_map map = {0};
    block_map_set(&map, 5000, 5003, true);
    block_map_set(&map, 9000, 9100, true);
    for (unsigned i = 0; i < 3; i++) /* at those that have it */
        (void)store_reserve(disk_target_store(f.servers[i]), &old_id, &map);
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), 0);
    expect_copies(SIZE);
    for (unsigned i = 0; i < 3; i++) {
        struct block_map copied = {0};
        CU_ASSERT_TRUE(store_reserved(disk_target_store(f.servers[i]), &new_id, &copied));
        CU_ASSERT(memcmp(&copied, &map, sizeof map) == 0);
    }
}

/* D12: the file may have been switched to the new chunk, and written, when an old answer names the
 * task again. */
static void old_answers_copy_nothing(void)
{
    begin();
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), 0);
    f.leader.copies = NEW;
    memcpy(data, "written since", 13);
    CU_ASSERT_EQUAL(client_write(member_at(shard, 0), &new_id, shard, 0, data, 13, 0), 0);
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), -ERR_CANCELLED);
    expect_copies(SIZE);
    give(4, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), -ERR_CANCELLED);
    expect_copies(SIZE);
}

/* D12: the first write could arrive after the file has switched to the new chunk. */
static void task_repeats_no_unanswered_write(void)
{
    begin();
    f.leader.copies = NEW;
    unsigned head = member_at(shard, 0);
    void *held = chunk_hold(disk_target_store(f.servers[head]), &new_id);
    give(5, &old_id, SIZE);
    server_cut_writer(head);
    chunk_release(disk_target_store(f.servers[head]), held);
    CU_ASSERT_EQUAL(ended(), -ERR_CLOSED);
}

static bool is_under_way(void)
{
    return length_at(source) > 0;
}

/* What is not named any more is given up, in the middle, and the next one begins. */
static void given_up(void)
{
    begin();
    f.leader.copy_rate = MIB;
    give(5, &old_id, SIZE);
    CU_ASSERT_TRUE(run_until(is_under_way, 10000));
    f.leader.copy_count = 0;
    CU_ASSERT_TRUE(run_until(all_have_ended, 10000));
    CU_ASSERT_EQUAL(f.leader.copied_count, 0);
    CU_ASSERT_TRUE(length_at(source) < SIZE);
    CU_ASSERT_EQUAL(f.servers[source]->copying->tasks.running, 0);
}

static bool is_repaired(void)
{
    return copies_equal(member_at(shard, 0), source, &old_id);
}

/* D23: a bad block is not copied; it is repaired, and the next try finds it good. */
static void rot_is_not_copied(void)
{
    begin();
    CU_ASSERT_EQUAL_FATAL(chunk_file_flip(source, &old_id, 100), 0);
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), -ERR_CORRUPT);
    CU_ASSERT_TRUE(run_until(is_repaired, 10000));
    give(6, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), 0);
    expect_copies(SIZE);
}

static bool loss_is_known(void)
{
    return store_shard_size(disk_target_store(f.servers[source]), OLD, shard).lost == 1;
}

/* D18: what nobody has is told as that, or its job would wait for ever. */
static void lost_block_is_told(void)
{
    begin();
    for (unsigned at = 0; at < OLD; at++)
        CU_ASSERT_EQUAL_FATAL(chunk_file_flip(member_at(shard, at), &old_id, 100), 0);
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), -ERR_CORRUPT);
    CU_ASSERT_TRUE(run_until(loss_is_known, 10000));
    give(6, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), -ERR_LOST_CHUNK);
}

/* A chunk that is not there is an error, never zeros. */
static void lost_chunk_is_told(void)
{
    struct chunk_id none = {701, 0, 1};
    begin();
    while (ring_shard_of_chunk(none.inode, none.index, SHARDS) != shard)
        none.inode++;
    give(5, &none, SIZE);
    CU_ASSERT_EQUAL(ended(), -ERR_LOST_CHUNK);
}

/* The head of the new chain dies: the task waits until it has another. */
static void dead_head_is_waited_for(void)
{
    begin();
    f.leader.copies = NEW;
    unsigned head = member_at(shard, 0) != source ? member_at(shard, 0) : member_at(shard, 1);
    server_kill(head);
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), 0);
    for (unsigned i = 0; i < 3; i++)
        if (i != head)
            CU_ASSERT_EQUAL(length_at(i), SIZE);
}

static unsigned holder;

/* The second piece is acknowledged, too, and the third waits for the rate: no write is in flight.
 */
static bool holder_has_acknowledged(void)
{
    return length_at(holder) > MIB && list_empty(&f.servers[holder]->pendings);
}

/* It comes back at another port. That cancels a write to the old one, and so the task. */
static bool source_knows_holder(void)
{
    const struct disk_target *dt = f.servers[holder];
    return all_have_lease() &&
           strcmp(shard_table_target(&f.servers[source]->table, dt->target)->address,
                  disk_target_address(dt)) == 0;
}

/* P1: the only server of the new chain has a power cut in the middle, and comes back without what
 * was not synced: all of it is written again, so that the sync is worth something. */
static void unsynced_is_written_again(void)
{
    struct shard_table *t = &f.leader.table;
    char path[PATH_SIZE];
    begin();
    CU_ASSERT_EQUAL_FATAL(shard_table_form(t, t->version + 1, 1), 0);
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 10000));
    wanted = 1;
    uint32_t target = shard_table_chain(t, 1, shard).member[0];
    for (holder = 0; disk_target_number(f.servers[holder]) != target;)
        holder++;
    if (holder == source)
        source = member_at(shard, 0);
    f.leader.copier = disk_target_number(f.servers[source]);
    f.leader.copy_rate = 1000;
    give(5, &old_id, SIZE);
    CU_ASSERT_TRUE_FATAL(run_until(holder_has_acknowledged, 10000));
    server_kill(holder);
    CU_ASSERT_TRUE_FATAL(chunk_file_find(holder, &new_id, path));
    files_remove(fixture_host(), path);
    server_start(holder);
    CU_ASSERT_TRUE_FATAL(run_until(source_knows_holder, 10000));
    f.leader.copy_rate = 0;
    CU_ASSERT_EQUAL(ended(), 0);
    expect_copy(holder, SIZE);
}

/* D25: not faster than the leader allows; what is a hole costs nothing. */
static void rate_is_kept(void)
{
    begin();
    f.leader.copy_rate = MIB;
    uint64_t from_ms = loop_now_ms();
    give(5, &old_id, SIZE);
    CU_ASSERT_EQUAL(ended(), 0);
    CU_ASSERT_TRUE(loop_now_ms() - from_ms >= 700); /* two MiB and a bit; the first goes at once */
    expect_copies(SIZE);
}

/* E24: the slot that cools is short, and so is the source. A snapshot may need the rest. */
static void parts_come_from_a_longest_copy(void)
{
    struct store_entry e;
    begin();
    wanted = layout_of_code(CLASS_DEFAULT, 2, 1);
    for (unsigned at = 0; at < OLD; at++) { /* the rest is a hole, so no block differs (E41) */
        struct store *store = disk_target_store(f.servers[member_at(shard, at)]);
        CHECK(store_stat(store, &old_id, &e) == 0 &&
              store_truncate(store, &old_id, e.version, MIB, NULL) == 0);
        if (member_at(shard, at) != source)
            CHECK(store_truncate(store, &old_id, e.version, 2 * MIB, NULL) == 0);
    }
    for (unsigned at = 0; at < OLD; at++) {
        give(1 + at, &old_id, MIB);
        f.leader.copy_tasks[0].replica = disk_target_number(f.servers[member_at(shard, at)]);
        CU_ASSERT_EQUAL(ended(), member_at(shard, at) == source ? -ERR_LOST_CHUNK : 0);
    }
}

CU_TestInfo copy_task_tests[] = {
    {"copied_to_every_server", copied_to_every_server},
    {"length_is_copied", length_is_copied},
    {"hole_at_the_end_is_copied", hole_at_the_end_is_copied},
    {"small_holes_stay", small_holes_stay},
    {"empty_chunks_exist", empty_chunks_exist},
    {"reservations_are_copied", reservations_are_copied},
    {"old_answers_copy_nothing", old_answers_copy_nothing},
    {"task_repeats_no_unanswered_write", task_repeats_no_unanswered_write},
    {"given_up", given_up},
    {"rot_is_not_copied", rot_is_not_copied},
    {"lost_block_is_told", lost_block_is_told},
    {"lost_chunk_is_told", lost_chunk_is_told},
    {"dead_head_is_waited_for", dead_head_is_waited_for},
    {"unsynced_is_written_again", unsynced_is_written_again},
    {"parts_come_from_a_longest_copy", parts_come_from_a_longest_copy},
    {"rate_is_kept", rate_is_kept},
    CU_TEST_INFO_NULL};
