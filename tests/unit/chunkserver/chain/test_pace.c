/* The limit of what resyncs send (D25). */
#include "tests/unit/chunkserver/chain/fixture.h"
#include <stdlib.h>

#include "tests/lib/tap.h"

#include "common/base/banned.h"

enum { RUN = 64 * BLOCK_SIZE, LARGE = 4096, SMALL = 65, SECOND = 20 /* ticks */ };
static uint32_t own_crcs[LARGE];
static const uint32_t peer_crcs[LARGE]; /* holes, so all is sent without a comparison */
static uint64_t sent;                   /* bytes of copies, since the last time it was set to 0 */
static uint64_t sent_of_b;
static unsigned alone; /* runs beside which there was no other */
static bool is_hurried;
static unsigned run_ms; /* how long a copy takes */

static bool is_strained = true; /* the receiver */

static void answer(uint64_t id)
{
    step(&(struct chain_event){.kind = CHAIN_EVENT_DONE,
                               .u.done = {.id = id, .is_strained = is_strained}});
}

static void rate(uint64_t bytes)
{
    struct chain_event event = {.kind = CHAIN_EVENT_PACE, .u.pace.rate = bytes};
    step(&event);
}

/* Ends every copy that was sent, at once, and those sent thereupon. */
static void answer_copies(void)
{
    while (work_count(CHAIN_WORK_RESYNC_COPY) > 0) {
        struct chain_work copies[64];
        unsigned count = work_count(CHAIN_WORK_RESYNC_COPY);
        CU_ASSERT_TRUE_FATAL(count <= 64);
        alone += count == 1;
        for (unsigned i = 0; i < count; i++)
            copies[i] = work_at(CHAIN_WORK_RESYNC_COPY, i);
        struct chain_work_list later = {0};
        for (unsigned i = 0; i < count; i++) {
            sent += copies[i].length;
            sent_of_b += chunk_id_equal(&copies[i].chunk, &chunk_b) ? copies[i].length : 0;
            now_ms += run_ms;
            answer(copies[i].id);
            for (size_t n = 0; n < work.count; n++) {
                later.items = realloc(later.items, (later.count + 1) * sizeof *later.items);
                later.items[later.count++] = work.items[n];
            }
        }
        work.count = 0;
        for (size_t n = 0; n < later.count; n++) {
            struct chain_work_list *list = &work;
            if (list->count == list->capacity) {
                list->capacity = list->capacity * 2 + 16;
                list->items = realloc(list->items, list->capacity * sizeof *list->items);
            }
            list->items[list->count++] = later.items[n];
        }
        free(later.items);
    }
}

static void pass(unsigned ticks)
{
    for (unsigned i = 0; i < ticks; i++) {
        tick(1000 / SECOND);
        answer_copies();
    }
}

static void start(void)
{
    struct chain_options options;
    core_options(&options);
    options.resync_burst = RUN;
    core_start_with(&options);
    step(&(struct chain_event){.kind = CHAIN_EVENT_PACE, .u.pace.hurry = is_hurried});
    sent = sent_of_b = alone = 0;
    for (unsigned i = 0; i < LARGE; i++)
        own_crcs[i] = 1;
}

/* After a view with a member to fill: chunk a with so many blocks to copy, and b when it has any.
 */
static void fill(uint32_t blocks_a, uint32_t blocks_b)
{
    struct chain_inventory mine[2] = {{chunk_a, {1, 4}, false, 0}, {chunk_b, {1, 4}, false, 0}};
    struct chain_inventory theirs[2] = {{chunk_a, {1, 2}, false, 0}, {chunk_b, {1, 2}, false, 0}};
    const uint32_t blocks[2] = {blocks_a, blocks_b};
    unsigned count = blocks_b ? 2 : 1;
    uint64_t own = work_at(CHAIN_WORK_STORE_LIST, 0).id;
    uint64_t peer = work_at(CHAIN_WORK_RESYNC_INVENTORY, 0).id, loads[2], crcs[2][2];
    listed(own, mine, count);
    listed(peer, theirs, count);
    for (unsigned i = 0; i < count; i++)
        loads[i] = work_at(CHAIN_WORK_STORE_LOAD, i).id;
    for (unsigned i = 0; i < count; i++) {
        loaded(loads[i], true, 1, 4, false);
        crcs[i][0] = work_at(CHAIN_WORK_STORE_CRCS, 0).id;
        crcs[i][1] = work_at(CHAIN_WORK_RESYNC_CRCS, 0).id;
    }
    for (unsigned i = 0; i < count; i++) {
        crcs_known(crcs[i][0], own_crcs, blocks[i]);
        crcs_known(crcs[i][1], peer_crcs, blocks[i]);
        answer_copies();
    }
}

static void begin(uint32_t blocks_a, uint32_t blocks_b)
{
    view(1, 1, CHAIN_OF(SELF, 3));
    fill(blocks_a, blocks_b);
}

/* Not more than the rate and the burst, and not much less; without a limit everything at once. */
static void bytes_keep_the_rate(void)
{
    start();
    rate(4 * RUN);
    begin(LARGE, 0);
    CU_ASSERT_EQUAL(sent, RUN);
    pass(10 * SECOND);
    CU_ASSERT_TRUE(sent >= 39ul * RUN);
    CU_ASSERT_TRUE(sent <= 42ul * RUN);
    rate(0);
    answer_copies();
    CU_ASSERT_EQUAL(sent, (uint64_t)LARGE * BLOCK_SIZE);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FINISH), 1);
}

/* Whatever was owed under the old rate, the new one holds within a second. */
static void change_takes_effect(void)
{
    start();
    rate(10);
    begin(LARGE, 0);
    pass(5 * SECOND);
    CU_ASSERT_EQUAL(sent, 2 * RUN); /* the next in seven hours */
    rate(4 * RUN);
    pass(2 * SECOND);
    CU_ASSERT_TRUE(sent >= 4ul * RUN);
    rate(1 << 30);
    sent = 0;
    pass(1);
    CU_ASSERT_TRUE(sent > 4ul * RUN);
}

/* A shard that holds nothing, or nothing new, goes through without a token. */
static void empty_shard_is_not_slowed(void)
{
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 0};
    start();
    rate(1);
    begin(LARGE, 0);
    pass(1);
    view(2, 1, CHAIN_OF(2, 3));
    uint64_t own = work_at(CHAIN_WORK_STORE_LIST, 0).id;
    uint64_t peer = work_at(CHAIN_WORK_RESYNC_INVENTORY, 0).id;
    listed(own, &mine, 1);
    listed(peer, NULL, 0);
    if (work_count(CHAIN_WORK_STORE_LOAD) > 0)
        loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
    own = work_at(CHAIN_WORK_STORE_CRCS, 0).id;
    peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0).id;
    crcs_known(own, NULL, 0); /* a chunk without a block */
    crcs_known(peer, NULL, 0);
    CU_ASSERT_EQUAL_FATAL(work_count(CHAIN_WORK_RESYNC_FINISH), 1);
    done(work_at(CHAIN_WORK_RESYNC_FINISH, 0).id, 0);
    CU_ASSERT_EQUAL_FATAL(work_count(CHAIN_WORK_RESYNC_FLUSH), 1);
    done(work_at(CHAIN_WORK_RESYNC_FLUSH, 0).id, 0);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_REPORT, 0).report, REPORT_SYNCED);
}

/* A write never waits for tokens: while a chunk waits for them it is not locked, and what is
 * locked is sent as a whole, beyond the rate. */
static void write_waits_for_no_token(void)
{
    start();
    rate(10);
    begin(LARGE, SMALL); /* a takes what there is */
    CU_ASSERT_EQUAL(sent, RUN);
    client_write(10, 1, 1, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), 1);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 0);
    start();
    rate(10);
    begin(SMALL, 0); /* two runs, under the lock */
    CU_ASSERT_EQUAL(sent, (uint64_t)SMALL * BLOCK_SIZE);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FINISH), 1);
}

/* Those who wait take turns: the small chunk is through long before the large one. */
static void small_chunk_gets_its_turn(void)
{
    start();
    rate(4 * RUN);
    begin(LARGE, SMALL);
    pass(2 * SECOND);
    CU_ASSERT_EQUAL(sent_of_b, (uint64_t)SMALL * BLOCK_SIZE);
    CU_ASSERT_TRUE(sent < (uint64_t)LARGE * BLOCK_SIZE / 4);
}

/* All three copies are there, and a fourth server takes over from one. */
static void begin_move(bool is_used)
{
    struct chain_work lists[2];
    start();
    view(1, 3, CHAIN_OF(1, 4, SELF, 3));
    lists[0] = work_at(CHAIN_WORK_STORE_LIST, 0);
    lists[1] = work_at(CHAIN_WORK_RESYNC_INVENTORY, 0);
    if (is_used)
        client_read(10, 1);
    work.count = 0;
    work.items[work.count++] = lists[0];
    work.items[work.count++] = lists[1];
    fill(LARGE, 0);
}

/* Beside clients that wait, what nobody needs goes one run at a time, also under
 * the chunk's lock; what is missing as fast as it can, and all when the operator wants it so. */
static void clients_go_first(void)
{
    begin_move(true);
    CU_ASSERT_TRUE(alone == LARGE / 64);
    CU_ASSERT_EQUAL(sent, (uint64_t)LARGE * BLOCK_SIZE);
    begin_move(false);
    CU_ASSERT_TRUE(alone < 8);
    is_hurried = true;
    begin_move(true);
    is_hurried = false;
    CU_ASSERT_TRUE(alone < 8);
    start();
    client_read(10, 1);
    begin(LARGE, 0);
    CU_ASSERT_TRUE(alone < 8);
}

/* After each run the disk has as long for clients alone. */
static void copies_rest_beside_clients(void)
{
    run_ms = 10;
    begin_move(true);
    CU_ASSERT_EQUAL(sent, RUN);
    CU_ASSERT_EQUAL(chain_rests_until_ms(core), now_ms + run_ms);
    tick(run_ms - 1);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 0);
    now_ms++;
    step(&(struct chain_event){.kind = CHAIN_EVENT_RESTED});
    CU_ASSERT_EQUAL_FATAL(work_count(CHAIN_WORK_RESYNC_COPY), 1);
    CU_ASSERT_EQUAL(chain_rests_until_ms(core), 0);
    now_ms += 5000; /* a server that is nearly drained is seldom asked, those it fills are */
    answer(work_at(CHAIN_WORK_RESYNC_COPY, 0).id);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 0);
    begin_move(false);
    CU_ASSERT_EQUAL(chain_rests_until_ms(core), 0);
    run_ms = 0;
}

/* The final flush of one shard: its target flushes each file that was copied. Others wait, and
 * rest. */
static void copies_wait_for_a_flush(void)
{
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 0}, theirs = {chunk_a, {1, 2}, false, 0};
    struct chain_work lists[4];
    start();
    view(1, 3, CHAIN_OF(1, 4, SELF, 3, 5)); /* 3 gets nothing, 5 a large chunk */
    for (unsigned i = 0; i < 4; i++)
        lists[i] = work_at(i % 2 ? CHAIN_WORK_RESYNC_INVENTORY : CHAIN_WORK_STORE_LIST, i / 2);
    client_read(10, 1);
    listed(lists[2].id, &mine, 1);
    listed(lists[3].id, &theirs, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
    uint64_t own = work_at(CHAIN_WORK_STORE_CRCS, 0).id;
    uint64_t peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0).id;
    crcs_known(own, own_crcs, LARGE);
    crcs_known(peer, peer_crcs, LARGE);
    uint64_t copy = work_at(CHAIN_WORK_RESYNC_COPY, 0).id;
    listed(lists[0].id, NULL, 0);
    listed(lists[1].id, NULL, 0);
    uint64_t flush = work_at(CHAIN_WORK_RESYNC_FLUSH, 0).id;
    CU_ASSERT_TRUE_FATAL(copy != 0 && flush != 0);
    answer(copy);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 0);
    now_ms += 30;
    answer(flush);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 0);
    CU_ASSERT_EQUAL(chain_rests_until_ms(core), now_ms + 30);
    now_ms += 30;
    step(&(struct chain_event){.kind = CHAIN_EVENT_RESTED});
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 1);
}

static uint64_t flying[LARGE];
static unsigned oldest, newest;

static void note_runs(void)
{
    for (unsigned i = 0; i < work_count(CHAIN_WORK_RESYNC_COPY); i++)
        flying[newest++] = work_at(CHAIN_WORK_RESYNC_COPY, i).id;
}

/* Ends so many runs. Returns how many are then in flight. */
static unsigned end_runs(unsigned count)
{
    while (count-- > 0 && oldest < newest) {
        answer(flying[oldest++]);
        note_runs();
    }
    return newest - oldest;
}

static void reads_take(unsigned count, unsigned ms)
{
    while (count-- > 0) {
        client_read(11, 1);
        uint64_t id = work_at(CHAIN_WORK_STORE_READ, 0).id;
        now_ms += ms;
        done(id, 0);
    }
}

/* Lets the window grow by so many steps. */
static unsigned widen(unsigned steps)
{
    unsigned count = 0;
    while (steps-- > 0) {
        now_ms += 200;
        count = end_runs(1);
    }
    return count;
}

/* One chunk has at most four runs in flight. */
static void window_follows_clients(void)
{
    run_ms = 10;
    begin_move(true);
    tick(run_ms);
    run_ms = 0;
    note_runs();
    is_strained = false;
    CU_ASSERT_EQUAL(end_runs(4), 1); /* not so soon after strain */
    CU_ASSERT_EQUAL(widen(1), 2);
    CU_ASSERT_EQUAL(end_runs(8), 2); /* nor faster than clients can show it */
    CU_ASSERT_EQUAL(widen(2), 4);
    is_strained = true;
    CU_ASSERT(end_runs(4) <= 1);
    tick(100);
    note_runs();
    is_strained = false;
    reads_take(8, 10);
    reads_take(8, 19);
    CU_ASSERT_EQUAL(widen(2), 3);
    reads_take(200, 25); /* this does not become usual */
    CU_ASSERT(end_runs(8) <= 1);
    CU_ASSERT_TRUE(chain_is_strained(core));
    tick(500);
    note_runs();
    CU_ASSERT_EQUAL(widen(3), 4);
    is_strained = true;
}

/* Writes keep two runs dirty. The copy still ends. */
static void busy_chunk_gets_its_lock(void)
{
    struct msg_chain_op m = {.id = chunk_a,
                             .shard = {COPIES, SHARD, 1},
                             .sender = 4,
                             .kind = CHAIN_WRITE,
                             .version_epoch = 1,
                             .previous_epoch = 1,
                             .offset = LARGE * BLOCK_SIZE - 2 * RUN, /* these blocks go last */
                             .length = 2 * RUN};
    run_ms = 10;
    begin_move(true);
    tick(run_ms);
    run_ms = 0;
    oldest = newest = 0;
    note_runs();
    for (m.previous_seq = 4; m.previous_seq < 200; m.previous_seq++) {
        m.version_seq = m.previous_seq + 1;
        step(&(struct chain_event){.kind = CHAIN_EVENT_CHAIN_OP, .request = 20, .u.chain_op = &m});
        if (work_count(CHAIN_WORK_STORE_WRITE) == 0)
            break;
        done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
        note_runs();
        (void)end_runs(1);
    }
    CU_ASSERT(m.previous_seq < 200);
    CU_ASSERT_EQUAL(reply_of(20), 1); /* it waits for the lock */
}

#define TESTS(T)                  \
    T(bytes_keep_the_rate)        \
    T(change_takes_effect)        \
    T(empty_shard_is_not_slowed)  \
    T(write_waits_for_no_token)   \
    T(small_chunk_gets_its_turn)  \
    T(clients_go_first)           \
    T(copies_rest_beside_clients) \
    T(window_follows_clients)     \
    T(busy_chunk_gets_its_lock)   \
    T(copies_wait_for_a_flush)
CU_TestInfo pace_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
