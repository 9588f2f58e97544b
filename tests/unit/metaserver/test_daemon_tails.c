/* What the leader promises when disks have flushed: the end of an unflushed tail, and the clean
 * index for mounts (D33, H12; docs/internals/power-cuts.md). And the cut of a lost tail. Only
 * mounts of the previous release make such tails, so no simulator has them. */
#include "common/ring/ring.h"
#include "tests/unit/metaserver/daemon_servers.h"

enum { LAYOUT = 2, TAIL_BYTES = 100, COMMIT_CHUNKS = 500 };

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

/* Makes so many chunks, in the present epochs of their shards. */
static void commit_tails(uint64_t inode, uint32_t first, uint32_t count)
{
    struct bytes body = {};
    struct rec_chunk_slot slots[COMMIT_CHUNKS];
    struct rec_growth growths[COMMIT_CHUNKS];
    uint32_t generation = open_file(inode).attr.chunk_generation;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t shard = ring_shard_of_chunk(inode, first + i, SHARDS);
        slots[i] = (struct rec_chunk_slot){
            .index = first + i, .generation = generation, .length = TAIL_BYTES};
        growths[i] =
            (struct rec_growth){.index = first + i, .epoch = table.shards[LAYOUT][shard].epoch};
    }
    ENCODE(meta_commit, &body, .caller = caller_of(&user, true), .inode = inode,
           .size_min = ((uint64_t)(first + count - 1) * CHUNK_SIZE) + TAIL_BYTES,
           .mtime_ns = INT64_MIN, .added = {.count = count, .items = slots},
           .unsynced = {.count = count, .items = growths});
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
    commit_tails(inode, 0, 1);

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

/* The leader needs several steps to read so many. */
static void many_tails_end()
{
    uint64_t inode = 0;
    come_to_rest();
    CU_ASSERT_EQUAL_FATAL(file_create(&user, "sparse", &inode), 0);
    for (uint32_t i = 0; i < 5; i++)
        commit_tails(inode, i * COMMIT_CHUNKS, COMMIT_CHUNKS);
    beat_without(0);
    CU_ASSERT(open_file(inode).is_unflushed);
    for (struct server *s = servers; s < servers + TARGETS; s++)
        s->clean_index = s->index;
    beat_without(0);
    CU_ASSERT_FALSE(open_file(inode).is_unflushed);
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
}

/* One keep-alive of a mount. True if it is to return the delegation of this file. */
static bool is_recalled(uint64_t inode)
{
    static struct msg_session_alive_r last;
    struct bytes body = {};
    struct rec_recall recall;
    bool is_named = false;
    ENCODE(session_alive, &body, .session = user.id, .leased = last.leased,
           .recalls_done = last.recall_count, .reclaim = 1);
    struct answer *answer = ask(MSG_session_alive, &body);
    CU_ASSERT_FATAL(answer->status == 0 && DECODE(session_alive_r, answer, &last) == 0);
    while (rec_recall_next(&last.recalls.raw, &recall))
        is_named = is_named || (recall.contents && recall.inode == inode);
    return is_named;
}

/* Returns 0 if the file comes without a delegation. */
static uint64_t open_delegated()
{
    struct bytes body = {};
    ENCODE(meta_create, &body, .caller = caller_of(&user, true), .parent = ROOT_INODE,
           .name = slice_str("held"), .mode = 0644, .flags = OPEN_READ | OPEN_WRITE);
    struct answer *answer = ask(MSG_meta_create, &body);
    struct msg_meta_open_r opened = {};
    CU_ASSERT_FATAL(answer->status == 0 && DECODE(meta_open_r, answer, &opened) == 0);
    return answer->deleg_mode == DELEG_MODE_WRITE ? opened.attr.inode : 0;
}

/* P11: the writer still has the file open, and would go on showing the lost end. */
static void a_cut_reaches_the_writer()
{
    enum { TRIES = 20 };
    uint64_t inode = 0;
    beat_all();
    user = (struct client_session){.keeps = 1};
    session_begin(&user);
    for (unsigned i = 0; i < TRIES && inode == 0; i++) {
        (void)is_recalled(0);
        beat_all();
        inode = open_delegated();
    }
    CU_ASSERT_NOT_EQUAL_FATAL(inode, 0);
    commit_tails(inode, 0, 1);
    for (uint64_t end_ms = loop_now_ms() + 6000; loop_now_ms() < end_ms;)
        CU_ASSERT_FALSE(is_recalled(inode));

    for (struct server *s = servers; s < servers + TARGETS; s++) {
        s->power_cuts++;
        enroll(s);
    }
    bool was_recalled = false;
    for (unsigned i = 0; i < TRIES && !was_recalled; i++) {
        beat_all();
        was_recalled = is_recalled(inode);
    }
    CU_ASSERT(was_recalled && file_attr(&user, inode).size == 0);
    shard_table_release(&table);
    table = (struct shard_table){};
}

CU_TestInfo daemon_tail_tests[] = {
    {"a_tail_ends_the_mark_of_its_shard", a_tail_ends_the_mark_of_its_shard},
    {"many_tails_end", many_tails_end},
    {"clean_index_is_the_least", clean_index_is_the_least},
    {"a_cut_reaches_the_writer", a_cut_reaches_the_writer},
    CU_TEST_INFO_NULL};
