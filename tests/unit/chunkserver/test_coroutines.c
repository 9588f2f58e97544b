/* The three hazards of coroutines (serve/co.h): a stack that is freed while a worker or a call uses
 * it, stacks without a limit (P6), and a pointer into the shard table that outlives a wait. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/target/private.h"
#include "common/base/asan.h"
#include "common/base/check.h"
#include "common/ring/ring.h"
#include "tests/unit/chunkserver/faults.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum { COPIES = 2, SIZE = (1 << 20) + 2 * BLOCK_SIZE }; /* two pieces */

static const struct chunk_id id = {700, 0, 1};
static uint8_t data[SIZE];
static uint32_t shard;
static unsigned victim, other; /* servers; the victim runs the job */
static struct answer answer;

static struct {
    unsigned count, stop_at; /* of the victim's waits; 0 = never */
} waits;

typeof(task_wait) __real_task_wait, __wrap_task_wait;

void __wrap_task_wait(struct tasks *tasks)
{
    const struct disk_target *dt = f.servers[victim];
    if (waits.stop_at != 0 && dt && tasks == dt->cos.tasks && ++waits.count == waits.stop_at)
        loop_stop(f.loop);
    __real_task_wait(tasks);
}

static void begin(void)
{
    cluster_start(COPIES, COPIES);
    shard = ring_shard_of_chunk(id.inode, 0, SHARDS);
    victim = member_at(shard, 1);
    other = 1 - victim;
    for (uint32_t i = 0; i < SIZE; i++)
        data[i] = (uint8_t)(i % 251);
    CU_ASSERT_EQUAL_FATAL(client_write(other, &id, shard, 0, data, SIZE, CHUNK_WRITE_CREATE), 0);
}

static void send_to_victim(struct wire_message m, struct answer *a)
{
    struct bytes body = {0};
    message_encode(&body, m);
    client_call_begin(victim, m.code, &body, NULL, 0, a);
    bytes_release(&body);
}

static bool victim_is_alone(void)
{
    return all_have_lease() && shard_table_chain(&f.leader.table, COPIES, shard).member_count == 1;
}

/* All go down. The victim returns first, so it is the authority. */
static void full_restart(void)
{
    struct shard_table *t = &f.leader.table;
    uint32_t targets[COPIES];
    uint64_t incarnations[COPIES];
    for (unsigned i = 0; i < COPIES; i++) {
        targets[i] = disk_target_number(f.servers[i]);
        incarnations[i] = f.servers[i]->info.incarnation;
        f.leader.heard_ms[targets[i]] = 0;
        server_kill(i);
    }
    CU_ASSERT_TRUE(shard_table_offline(t, t->version + 1, targets, incarnations, COPIES));
    server_start(victim);
    CU_ASSERT_TRUE_FATAL(run_until(victim_is_alone, 5000));
    server_start(other);
}

/* ---- the jobs ---- */

static void start_cow(uint64_t new_inode)
{
    send_to_victim(MESSAGE(chunk_cow, .id = id, .shard = shardref(shard), .session = 77,
                           .new_inode = new_inode, .new_generation = 2, .length = SIZE),
                   &answer);
}

static void start_copy(void)
{
    start_cow(id.inode + 1);
}

static void start_clone(void)
{
    start_cow(id.inode);
}

static void start_repair(void)
{
    CHECK(chunk_file_flip(victim, &id, 1) == 0);
    send_to_victim(MESSAGE(chunk_suspect, .id = id, .shard = shardref(shard), .session = 77,
                           .block = SIZE / BLOCK_SIZE - 1),
                   &answer);
}

static void start_check(void)
{
    f.client.role = ROLE_ADMIN;
    send_to_victim(MESSAGE(chunk_check, .id = id, .shard = shardref(shard), .verify = 1), &answer);
}

static bool has_succeeded(void)
{
    return answer.done && answer.status == 0;
}

static void start_cooling(void)
{
    f.leader.copier = disk_target_number(f.servers[victim]);
    struct bucket *bucket = &f.servers[victim]->copying->tasks.bucket;
    f.leader.copy_rate = 1 << 20;
    bucket_set(bucket, f.leader.copy_rate, (int64_t)loop_now_ms());
    bucket_take(bucket, 1 << 20); /* so that it also sleeps */
    f.leader.copy_tasks[f.leader.copy_count++] =
        (struct rec_copy_task){.task = 1,
                               .id = id,
                               .layout = COPIES,
                               .new_layout = layout_of_code(CLASS_DEFAULT, 2, 1),
                               .length = SIZE,
                               .replica = f.leader.copier};
}

static bool has_cooled(void)
{
    return f.leader.copied_count == 1 && f.leader.copied[0].error == 0;
}

static void start_scrub(void)
{
    CHECK(chunk_file_flip(victim, &id, 1) == 0);
    f.client.role = ROLE_ADMIN;
    f.leader.scrub_every_ms = 3600000;
    send_to_victim(MESSAGE(scrub, .action = SCRUB_START), &answer);
}

static bool has_repaired(void)
{
    return store_counters(f.servers[victim]->store).blocks_repaired > 0 &&
           list_empty(&f.servers[victim]->cos.running);
}

static void start_adoption(void)
{
    CHECK(store_delete(f.servers[victim]->store, &id, false) == 0);
    full_restart();
}

/* ---- closing ---- */

static bool is_closed;

static void on_closed(void *arg, int status)
{
    (void)arg;
    CU_ASSERT_EQUAL(status, 0);
    is_closed = true;
}

static bool has_closed(void)
{
    return is_closed;
}

/* The two ways to close differ: in one the loop runs the coroutines, in the other it does not. */
static void close_victim(bool with_loop)
{
    struct disk_target *dt = f.servers[victim];
    disk_target_assert(dt);
    f.servers[victim] = NULL;
    is_closed = !with_loop;
    if (with_loop)
        disk_target_close(dt, on_closed);
    else
        CU_ASSERT_EQUAL(disk_target_destroy(dt), 0);
    CU_ASSERT_TRUE_FATAL(run_until(has_closed, 5000));
    run_ms(TICK_MS); /* a late callback would meet a stack that is unmapped */
}

/* Runs the job again and again, and closes its target at the first wait, at the second, and so on,
 * until the job has no further wait and succeeds. The world finds what is leaked. */
static void close_at_each_wait(void (*start)(void), condition_fn *is_done, unsigned waits_min)
{
    for (unsigned round = 0;; round++) {
        begin();
        start();
        waits.count = 0;
        waits.stop_at = round / 2 + 1;
        bool has_ended = run_until(is_done, 20000);
        bool has_stopped = waits.count >= waits.stop_at;
        waits.stop_at = 0;
        if (!has_stopped) {
            CU_ASSERT_TRUE(has_ended && waits.count >= waits_min);
            return;
        }
        close_victim(round % 2 == 0);
        fixture_teardown();
        fixture_setup();
    }
}

static void close_during_a_copy(void)
{
    close_at_each_wait(start_copy, has_succeeded, 7);
}

static void close_during_a_clone(void)
{
    close_at_each_wait(start_clone, has_succeeded, 4);
}

static void close_during_a_repair(void)
{
    close_at_each_wait(start_repair, has_succeeded, 4);
}

static void close_during_a_check(void)
{
    close_at_each_wait(start_check, has_succeeded, 1);
}

static void close_during_cooling(void)
{
    close_at_each_wait(start_cooling, has_cooled, 8);
}

static void close_during_a_scrub(void)
{
    close_at_each_wait(start_scrub, has_repaired, 5);
}

static void close_during_an_adoption(void)
{
    close_at_each_wait(start_adoption, all_insync, 6);
}

/* ---- the number of stacks ---- */

enum { CHUNKS = 2 * CO_CORE_JOBS_MAX };
static struct answer reads[CHUNKS];

static struct chunk_id small_id(unsigned i)
{
    return (struct chunk_id){800 + i, 0, 1};
}

static void write_small_chunks(void)
{
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct chunk_id small = small_id(i);
        CHECK(client_write(member_at(shard, 0), &small, shard, 0, data + i, BLOCK_SIZE,
                           CHUNK_WRITE_CREATE) == 0);
    }
}

static bool has_no_job(void)
{
    return list_empty(&f.servers[victim]->cos.running);
}

/* Each read causes a job, and a disk that is held keeps all of them from ending. */
static void read_all_and_count_stacks(void)
{
    const struct coroutines *cos = &f.servers[victim]->cos;
    for (unsigned i = 0; i < CHUNKS; i++)
        send_to_victim(MESSAGE(chunk_read, .id = small_id(i), .shard = shardref(shard),
                               .length = BLOCK_SIZE, .session = 77),
                       &reads[i]);
    run_ms(500);
    CU_ASSERT_EQUAL(tasks_stack_count(cos->tasks), CO_CORE_JOBS_MAX);
    CU_ASSERT_FALSE(list_empty(&cos->core_jobs.waiting));
    disk_target_assert(f.servers[victim]);
    fault_let_go();
    for (unsigned i = 0; i < CHUNKS; i++)
        client_await(&reads[i]);
    CU_ASSERT_TRUE(run_until(has_no_job, 10000));
    run_ms(2000);
    CU_ASSERT_TRUE(tasks_stack_count(cos->tasks) < CO_CORE_JOBS_MAX / 4);
}

static bool victim_has_a_witness(void)
{
    const struct disk_target *dt = f.servers[victim];
    return dt->table.version == f.leader.table.version &&
           shard_proof(shard_table_shard(&dt->table, COPIES, shard)).present > 0;
}

static void adoptions_take_turns(void)
{
    begin();
    write_small_chunks();
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct chunk_id small = small_id(i);
        CHECK(store_delete(f.servers[victim]->store, &small, false) == 0);
    }
    full_restart();
    fault_hold_reads(other == 0 ? "/c1/2-" : "/c2/2-");
    CU_ASSERT_TRUE_FATAL(run_until(victim_has_a_witness, 5000));
    read_all_and_count_stacks();
    for (unsigned i = 0; i < CHUNKS; i++) {
        CU_ASSERT_TRUE(reads[i].status == 0 && memcmp(reads[i].bytes, data + i, BLOCK_SIZE) == 0);
        free(reads[i].bytes);
    }
}

/* The only replica of each chunk has lost its file, so the core has each chunk resolved. */
static void repairs_take_turns(void)
{
    char path[PATH_SIZE];
    victim = 0;
    shard = 1;
    cluster_start(1, 1);
    write_small_chunks();
    server_stop(victim);
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct chunk_id small = small_id(i);
        CHECK(chunk_file_find(victim, &small, path) && unlink(path) == 0);
    }
    server_start(victim);
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 5000));
    fault_hold("/c1/trash/");
    read_all_and_count_stacks();
    CU_ASSERT_EQUAL(store_shard_size(f.servers[victim]->store, 1, shard).lost, CHUNKS);
    for (unsigned i = 0; i < CHUNKS; i++)
        free(reads[i].bytes);
}

/* ---- the table ---- */

/* Other builds must not pay for the copy. */
static void update_moves_the_table_under_asan(void)
{
    struct bytes body = {0};
    struct msg_shard_table_r m;
    cluster_start(1, 1);
    struct disk_target *dt = f.servers[0];
    uintptr_t before = (uintptr_t)shard_table_shard(&dt->table, 1, 0);
    shard_table_encode(&f.leader.table, dt->table.version, &body);
    CHECK(decode_shard_table_r(bytes_slice(&body), &m) == 0 && target_table_take(dt, &m) == 0);
    CU_ASSERT_EQUAL((uintptr_t)shard_table_shard(&dt->table, 1, 0) != before, HAS_ASAN);
    CU_ASSERT_TRUE(shard_has_in_sync(shard_table_shard(&dt->table, 1, SHARDS - 1), 1, dt->target));
    bytes_release(&body);
}

#define TESTS(T)                \
    T(close_during_a_copy)      \
    T(close_during_a_clone)     \
    T(close_during_a_repair)    \
    T(close_during_a_check)     \
    T(close_during_cooling)     \
    T(close_during_a_scrub)     \
    T(close_during_an_adoption) \
    T(adoptions_take_turns)     \
    T(repairs_take_turns)       \
    T(update_moves_the_table_under_asan)
CU_TestInfo coroutine_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
