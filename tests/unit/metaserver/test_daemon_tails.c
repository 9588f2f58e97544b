/* What the leader promises when disks have flushed: the end of an unflushed tail, and the clean
 * index for mounts (D33, H12; docs/internals/power-cuts.md). */
#include "common/ring/ring.h"
#include "tests/unit/metaserver/daemon_servers.h"

enum { LAYOUT = 2, TAIL_BYTES = 100 };

static struct client_session user;

static struct msg_meta_open_r open_file(uint64_t inode)
{
    struct bytes body = {};
    struct msg_meta_open_r opened = {};
    ENCODE(meta_open, &body, .caller = caller_of(&user, false), .inode = inode,
           .flags = OPEN_WRITE);
    struct answer *answer = ask(MSG_meta_open, &body);
    CU_ASSERT_FATAL(answer->status == 0 && DECODE(meta_open_r, answer, &opened) == 0);
    return opened;
}

static void commit_tail(uint64_t inode, uint64_t epoch)
{
    struct bytes body = {};
    struct rec_chunk_slot slot = {.generation = open_file(inode).attr.chunk_generation,
                                  .length = TAIL_BYTES};
    struct rec_growth growth = {.epoch = epoch};
    ENCODE(meta_commit, &body, .caller = caller_of(&user, true), .inode = inode,
           .size_min = TAIL_BYTES, .mtime_ns = INT64_MIN, .added = {.count = 1, .items = &slot},
           .unsynced = {.count = 1, .items = &growth});
    CU_ASSERT_EQUAL_FATAL(ask(MSG_meta_commit, &body)->status, 0);
}

/* All servers but `away` beat for some rounds of the leader. */
static void beat_without(uint32_t away)
{
    for (unsigned i = 0; i < 20; i++) {
        learn_table();
        for (struct server *s = servers; s < servers + TARGETS; s++)
            if (s->id != away)
                beat(s);
        CU_ASSERT_EQUAL(session_alive(&user, false, nullptr, 0, nullptr), 0);
        pause_ms(200);
    }
}

static unsigned count_complete_shards(void)
{
    unsigned count = 0;
    for (uint32_t n = 0; n < SHARDS; n++)
        count += shard_proof(&table.shards[LAYOUT][n]).has_complete;
    return count;
}

/* H12: a replica that has missed the flush may come back with a torn copy, and must not win. */
static void a_tail_ends_the_mark_of_its_shard(void)
{
    uint64_t inode = 0;
    for (struct server *s = servers; s < servers + TARGETS; s++)
        enroll(s);
    session_begin(&user);
    beat_without(0);
    CU_ASSERT_FATAL(table.shards[LAYOUT] && file_create(&user, "log", &inode) == 0);
    uint32_t shard = ring_shard_of_chunk(inode, 0, SHARDS);
    uint32_t away = table.shards[LAYOUT][shard].slot[0].target;
    uint64_t index_before = servers[0].index;
    commit_tail(inode, table.shards[LAYOUT][shard].epoch);

    /* The mark stays while the other replica has not flushed. */
    for (unsigned i = 0; i < 5 && count_complete_shards() == 0; i++)
        beat_without(away);
    beat_without(away);
    CU_ASSERT(open_file(inode).is_unflushed && count_complete_shards() == slots_of(away));

    for (struct server *s = servers; s < servers + TARGETS; s++)
        s->clean_index = s->index;
    beat_without(away);
    CU_ASSERT_FALSE(open_file(inode).is_unflushed);
    CU_ASSERT_FALSE(shard_proof(&table.shards[LAYOUT][shard]).has_complete);
    /* Idle shards keep their marks (H11), so mounts may not rely on the flush. */
    CU_ASSERT_EQUAL(count_complete_shards(), slots_of(away) - 1);
    CU_ASSERT(user.clean_index <= index_before);
}

/* D33: mounts hear how far the slowest disk has flushed. That stays when the shards go down. */
static void clean_index_is_the_least(void)
{
    come_to_rest();
    uint64_t least = servers[0].index - 1;
    for (struct server *s = servers; s < servers + TARGETS; s++)
        s->clean_index = s == servers ? least : least + 1;
    beat_without(0);
    pause_ms(6000);
    session_begin(&user);
    CU_ASSERT(session_alive(&user, false, nullptr, 0, nullptr) == 0 && user.clean_index == least);
    shard_table_release(&table);
    table = (struct shard_table){};
}

CU_TestInfo daemon_tail_tests[] = {
    {"a_tail_ends_the_mark_of_its_shard", a_tail_ends_the_mark_of_its_shard},
    {"clean_index_is_the_least", clean_index_is_the_least},
    CU_TEST_INFO_NULL};
