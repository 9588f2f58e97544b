/* Clients at the door of a chunkserver: new sessions, and those that have ended. */
#include <stdlib.h>

#include "chunkserver/target/private.h"
#include "common/ring/ring.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

static const struct chunk_id id = {900, 0, 1};
static uint8_t page[BLOCK_SIZE] = {7};

static int write_some(void)
{
    return client_write(0, &id, 1, 0, page, sizeof page, CHUNK_WRITE_CREATE);
}

static int read_some(void)
{
    struct answer a;
    int status = client_read(0, &id, 1, 0, BLOCK_SIZE, &a);
    free(a.bytes);
    return status;
}

/* The leader has another list, of an entry behind what was seen. */
static void change_list(uint32_t count, uint64_t end)
{
    struct leader *l = &f.leader;
    l->allowed_count = count;
    l->allowlist_end = end;
    l->index_ahead += 10;
    l->allowlist_index = l->table.version + l->index_ahead;
}

static bool has_list(void)
{
    return f.servers[0]->allowlist.index >= f.leader.allowlist_index;
}

/* S12: the session began a moment ago. Its first request waits for the next list, which is asked
 * for at once, and not for the next heartbeat. */
static void new_sessions_are_served_at_once(void)
{
    cluster_start(1, 1);
    change_list(0, 1);
    CU_ASSERT_TRUE(run_until(has_list, 5000));
    change_list(ALLOWLIST_MAX, ALLOWLIST_MAX + 1);
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_EQUAL(write_some(), 0);
    CU_ASSERT_EQUAL(read_some(), 0);
    CU_ASSERT_TRUE(loop_now_ms() - begun_ms < 400 && has_list());
}

/* A number that nobody was given yet, as a stranger would try: an answer, and no flood of
 * questions. */
static void unknown_sessions_wait_for_nothing(void)
{
    cluster_start(1, 1);
    change_list(0, 1);
    CU_ASSERT_TRUE(run_until(has_list, 5000));
    unsigned before = f.leader.heartbeats;
    uint64_t begun_ms = loop_now_ms();
    for (unsigned i = 0; i < 50; i++)
        CU_ASSERT_EQUAL(read_some(), -ERR_BUSY);
    CU_ASSERT_TRUE(f.leader.heartbeats - before <= (loop_now_ms() - begun_ms) / 20 + 2);
}

static void ended_sessions_are_refused(void)
{
    cluster_start(1, 1);
    change_list(0, ALLOWLIST_MAX + 1);
    CU_ASSERT_TRUE(run_until(has_list, 5000));
    CU_ASSERT_EQUAL(write_some(), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(read_some(), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(client_suspect(0, &id, 1, 0), -ERR_NO_SESSION);
}

/* Without a leader there is no list and no lease: who waits is told so. */
static bool has_no_lease(void)
{
    return !disk_target_has_lease(f.servers[0]);
}

static void nobody_waits_without_a_leader(void)
{
    cluster_start(1, 1);
    change_list(0, 1);
    CU_ASSERT_TRUE(run_until(has_list, 5000));
    f.leader.mute = true;
    int status = read_some();
    CU_ASSERT_TRUE(status == -ERR_BUSY || status == -ERR_NO_LEASE);
    CU_ASSERT_TRUE(run_until(has_no_lease, 5000));
    CU_ASSERT_EQUAL(read_some(), -ERR_NO_LEASE);
    leader_unmute();
}

/* S28: a chunk in another shard than its own could force a member out of its chain. */
static void a_chunk_goes_only_to_its_shard(void)
{
    uint32_t own = ring_shard_of_chunk(id.inode, id.index, SHARDS);
    cluster_start(1, 1);
    f.servers[0]->config.takes_any_shard = false;
    CU_ASSERT_EQUAL(
        client_write(0, &id, (own + 1) % SHARDS, 0, page, sizeof page, CHUNK_WRITE_CREATE),
        -ERR_INVALID);
    CU_ASSERT_EQUAL(client_write(0, &id, own, 0, page, sizeof page, CHUNK_WRITE_CREATE), 0);
}

CU_TestInfo allowlist_tests[] = {
    {"a_chunk_goes_only_to_its_shard", a_chunk_goes_only_to_its_shard},
    {"new_sessions_are_served_at_once", new_sessions_are_served_at_once},
    {"unknown_sessions_wait_for_nothing", unknown_sessions_wait_for_nothing},
    {"ended_sessions_are_refused", ended_sessions_are_refused},
    {"nobody_waits_without_a_leader", nobody_waits_without_a_leader},
    CU_TEST_INFO_NULL};
