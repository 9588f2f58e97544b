/* All servers went down; the first to return is the authority, and cannot read the header of a
 * chunk, of which it knows nothing else, because its index went, too. What the others have of it
 * counts when they were in sync until then, and never when they had left before (D2, D19). */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/target/private.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum { SIZE = 50000, SHARD = 3, HOLE = 3 * BLOCK_SIZE };
enum {
    CHECKPOINT_MS = 1500
}; /* a new process has made its first by then; the next takes a minute */
static const struct chunk_id id = {600, 0, 1};
static uint8_t data[SIZE];

/* With a hole in front, so that not only written blocks have to come back. */
static void write_chunk(uint8_t seed)
{
    for (uint32_t i = HOLE; i < SIZE; i++)
        data[i] = (uint8_t)(i % 251 + seed);
    CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, HOLE, data + HOLE, SIZE - HOLE,
                                 CHUNK_WRITE_CREATE),
                    0);
}

static bool is_readable(unsigned server)
{
    struct answer a;
    uint32_t blocks = (SIZE + BLOCK_SIZE - 1) / BLOCK_SIZE;
    if (client_read(server, &id, SHARD, 0, blocks * BLOCK_SIZE, &a) != 0)
        return false;
    bool good = a.size == blocks * BLOCK_SIZE && memcmp(a.bytes, data, SIZE) == 0;
    for (uint32_t i = 0; good && i < blocks; i++)
        good = a.crcs[i] == 0 ||
               chunk_block_crc(&id, i, a.bytes + (size_t)i * BLOCK_SIZE) == a.crcs[i];
    free(a.bytes);
    return good;
}

/* Each block is an error, or a hole that was never written. */
static bool is_lost(unsigned server)
{
    struct answer a;
    bool lost = true;
    if (client_read(server, &id, SHARD, 0, SIZE / BLOCK_SIZE * BLOCK_SIZE, &a) != 0)
        return false;
    for (uint32_t i = 0; i < a.crc_count; i++)
        lost = lost && a.crcs[i] != 0 &&
               chunk_block_crc(&id, i, a.bytes + (size_t)i * BLOCK_SIZE) != a.crcs[i];
    free(a.bytes);
    return lost;
}

struct search {
    const char *pattern;
    bool damages;
    unsigned count;
};

static void match_file(void *arg, const char *path)
{
    struct search *search = arg;
    if (fnmatch(search->pattern, path + strlen(f.dir) + 1, FNM_PATHNAME | FNM_PERIOD) != 0)
        return;
    search->count++;
    if (search->damages)
        files_overwrite(fixture_host(), path, 20, slice_str("bad"));
}

static unsigned count_files(const char *pattern, bool damages)
{
    struct search search = {pattern, damages, 0};
    files_walk(fixture_host(), f.dir, match_file, &search);
    return search.count;
}

/* Its index is gone, and with it all that was known of the chunk but its name. */
static void lose_header(unsigned server)
{
    char text[CHUNK_ID_TEXT_SIZE], path[200];
    chunk_id_format(&id, text);
    (void)snprintf(path, sizeof path, "c%u/*-%04x/%s", server + 1, (unsigned)SHARD, text);
    CU_ASSERT_EQUAL(count_files(path, true), 1);
    (void)snprintf(path, sizeof path, "%s/c%u/index/data.mdb", f.dir, server + 1);
    CU_ASSERT_EQUAL(unlink(path), 0);
}

/* At once, as the planner has it: those that are left all stay in sync. */
static void all_go_down(void)
{
    struct shard_table *t = &f.leader.table;
    uint32_t targets[SERVERS_MAX];
    uint64_t incarnations[SERVERS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < SERVERS_MAX; i++)
        if (f.servers[i]) {
            targets[count] = disk_target_number(f.servers[i]);
            incarnations[count] = f.servers[i]->info.incarnation;
            f.leader.heard_ms[targets[count++]] = 0;
            server_kill(i);
        }
    CU_ASSERT_TRUE(shard_table_offline(t, t->version + 1, targets, incarnations, count));
}

static bool first_is_alone(void)
{
    struct chain_view chain = shard_table_chain(&f.leader.table, f.leader.copies, SHARD);
    return all_have_lease() && chain.member_count == 1;
}

static void start_alone(unsigned server)
{
    server_start(server);
    CU_ASSERT_TRUE_FATAL(run_until(first_is_alone, 5000));
}

/* D20: the others were in sync until all went down, so each of them has all that was acknowledged.
 * Whether the chunk was asked for before they are back, or a restart came between, is the same.
 */
static void good_copy_outlives_a_bad_header(void)
{
    struct answer a;
    cluster_start(2, 2);
    for (unsigned round = 0; round < 3; round++) {
        write_chunk((uint8_t)round);
        unsigned first = member_at(SHARD, round % 2), second = 1 - first;
        all_go_down();
        lose_header(first);
        start_alone(first);
        if (round > 0)
            CU_ASSERT_EQUAL(client_read(first, &id, SHARD, 0, BLOCK_SIZE, &a), -ERR_CORRUPT);
        if (round > 1) {
            server_kill(first);
            start_alone(first);
        }
        server_start(second);
        CU_ASSERT_TRUE_FATAL(run_until(all_insync, 60000));
        CU_ASSERT_TRUE(is_readable(first) && is_readable(second));
        CU_ASSERT_TRUE(copies_equal(first, second, &id));
        CU_ASSERT_EQUAL(store_shard_size(disk_target_store(f.servers[first]), 2, SHARD).lost, 0);
        struct store_entry e = {0};
        CU_ASSERT_EQUAL(store_stat(disk_target_store(f.servers[first]), &id, &e), 0);
        CU_ASSERT_EQUAL(e.length, SIZE);
    }
}

static unsigned registered;
static bool next_has_registered(void)
{
    return f.leader.registrations > registered;
}

/* The same when all register at once, as after a power cut of everything: the first one does not
 * see a table before the others have changed it. */
static void all_return_at_once(void)
{
    cluster_start(3, 3);
    write_chunk(7);
    unsigned first = member_at(SHARD, 1);
    all_go_down();
    lose_header(first);
    f.leader.table_mute = true;
    for (unsigned i = 0; i < 3; i++) {
        registered = f.leader.registrations;
        server_start((first + i) % 3);
        CU_ASSERT_TRUE_FATAL(run_until(next_has_registered, 5000));
    }
    f.leader.table_mute = false;
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 60000));
    CU_ASSERT_TRUE(is_readable(0) && is_readable(1) && is_readable(2));
    CU_ASSERT_EQUAL(count_files("c*/trash/*", false), 1); /* the bad file itself */
}

/* D6, D23: all were writing when they went down. What has rotted at the first to return would be
 * taken for a torn write, and go to the others; they are waited for, because they start then, too.
 */
static void others_are_waited_for(void)
{
    struct answer a;
    f.return_ms = 60000;
    cluster_start(2, 2);
    for (unsigned round = 0; round < 2; round++) {
        write_chunk((uint8_t)round);
        run_ms(CHECKPOINT_MS);
        write_chunk((uint8_t)round); /* it is being written, as their logs have it */
        unsigned first = member_at(SHARD, 0), second = 1 - first;
        all_go_down();
        if (round == 1)
            lose_header(first);
        else if (chunk_file_flip(first, &id, 1000) != 0)
            CU_FAIL_FATAL("no such file");
        start_alone(first);
        CU_ASSERT_EQUAL(client_read(first, &id, SHARD, 0, BLOCK_SIZE, &a), -ERR_UNAVAILABLE);
        server_start(second);
        CU_ASSERT_TRUE_FATAL(run_until(all_insync, 60000));
        CU_ASSERT_TRUE(is_readable(first) && is_readable(second));
        CU_ASSERT_EQUAL(store_counters(disk_target_store(f.servers[first])).blocks_accepted, 0);
    }
    f.return_ms = 0;
}

static uint32_t away;
static bool one_has_left(void)
{
    enum slot_state state;
    const struct shard *s = shard_table_shard(&f.leader.table, f.leader.copies, SHARD);
    for (unsigned i = 0; i < SERVERS_MAX; i++)
        if (f.servers[i] && f.servers[i]->table.version != f.leader.table.version)
            return false;
    return shard_has_member(s, f.leader.copies, away, &state) && state == SLOT_OFFLINE;
}

/* D2, D19: a copy that had left before may be older than what was acknowledged. It is not taken,
 * and not destroyed. */
static void older_copy_is_not_taken(void)
{
    cluster_start(2, 2);
    write_chunk(1);
    unsigned first = member_at(SHARD, 0), second = 1 - first;
    away = disk_target_number(f.servers[second]);
    server_kill(second);
    CU_ASSERT_TRUE_FATAL(run_until(one_has_left, 5000));
    write_chunk(2);
    all_go_down();
    lose_header(first);
    start_alone(first);
    server_start(second);
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 300000)); /* 16,384 lost blocks: 12 s of CPU */
    CU_ASSERT_TRUE(is_lost(first) && is_lost(second));
    CU_ASSERT_EQUAL(count_files("c*/trash/kept.*", false), 2);
}

/* ---- the holes of an adopted chunk ---- */

static enum { WITNESS_HONEST, WITNESS_WRONG } witness;
static uint32_t exported_bytes;

typeof(adopt_export) __real_adopt_export, __wrap_adopt_export;

int __wrap_adopt_export(struct store_action *a)
{
    int status = __real_adopt_export(a);
    exported_bytes += a->read.size;
    if (witness == WITNESS_WRONG)
        a->hole_count += CHUNK_BLOCK_COUNT;
    return status;
}

enum { SPARSE_SIZE = 5 << 20, SPARSE_WRITES = 4 };

/* The chunk begins with a long hole, has short and long ones, and ends in one. Only the second
 * server keeps it, and the first returns as the authority. */
static void lose_sparse_chunk(void)
{
    static const uint32_t blocks[SPARSE_WRITES] = {300, 320, 555, 1024};
    cluster_start(2, 2);
    memset(data, 7, SIZE);
    for (unsigned i = 0; i < SPARSE_WRITES; i++)
        CU_ASSERT_EQUAL(client_write(member_at(SHARD, 0), &id, SHARD, blocks[i] * BLOCK_SIZE, data,
                                     SIZE, CHUNK_WRITE_CREATE),
                        0);
    struct store_entry e;
    struct store *store = f.servers[1]->store;
    CU_ASSERT_TRUE_FATAL(store_stat(store, &id, &e) == 0 &&
                         store_truncate(store, &id, e.version, SPARSE_SIZE, NULL) == 0 &&
                         store_delete(f.servers[0]->store, &id, false) == 0);
    all_go_down();
    start_alone(0);
    exported_bytes = 0;
    server_start(1);
}

/* The resync after the adoption would make any two copies equal, so this looks at the blocks. */
static void expect_sparse_chunk(void)
{
    static uint32_t crcs[CHUNK_BLOCK_COUNT];
    struct chunk_version version;
    uint32_t count = 0, written = 0;
    CU_ASSERT_TRUE_FATAL(run_until(all_insync, 20000));
    CU_ASSERT_TRUE(copies_equal(0, 1, &id));
    CU_ASSERT_EQUAL(store_crcs(f.servers[0]->store, &id, crcs, &count, &version), 0);
    for (uint32_t i = 0; i < count; i++)
        written += crcs[i] != 0;
    CU_ASSERT_EQUAL(count * BLOCK_SIZE, SPARSE_SIZE);
    CU_ASSERT_EQUAL(written, SPARSE_WRITES * (SIZE / BLOCK_SIZE + 1));
}

static void adoption_skips_holes(void)
{
    lose_sparse_chunk();
    expect_sparse_chunk();
    CU_ASSERT_TRUE(exported_bytes < 2 * SPARSE_WRITES * SIZE);
}

static void holes_behind_the_end_are_refused(void)
{
    struct store_entry e;
    witness = WITNESS_WRONG;
    lose_sparse_chunk();
    run_ms(3000);
    CU_ASSERT_EQUAL(store_stat(f.servers[0]->store, &id, &e), -ERR_LOST_CHUNK);
    witness = WITNESS_HONEST;
    expect_sparse_chunk();
}

#define TESTS(T)                       \
    T(good_copy_outlives_a_bad_header) \
    T(all_return_at_once)              \
    T(others_are_waited_for)           \
    T(older_copy_is_not_taken)         \
    T(adoption_skips_holes)            \
    T(holes_behind_the_end_are_refused)
CU_TestInfo return_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
