/* The head's own disk hangs (D22), or fails. No member waits for its ack. */
#include "tests/unit/chunkserver/chain/fixture.h"
#include "chunkserver/chain/allowlist.h"
#include "tests/lib/tap.h"

#include "common/base/banned.h"

enum { CREATE = CHUNK_WRITE_CREATE, TICK_MS = 50, OTHER_SHARD = SHARD + 1 };

static unsigned reports[5]; /* out of sync, by target */
static unsigned of_other_shard;

static void run_for(int64_t ms)
{
    for (; ms > 0; ms -= TICK_MS) {
        tick(TICK_MS);
        for (unsigned i = 0; i < work_count(CHAIN_WORK_REPORT); i++) {
            struct chain_work report = work_at(CHAIN_WORK_REPORT, i);
            CU_ASSERT_EQUAL(report.report,
                            report.target == SELF ? REPORT_OUT_OF_SYNC : REPORT_SILENT);
            reports[report.target]++;
            of_other_shard += report.shard == OTHER_SHARD;
        }
    }
}

static void forget_reports(void)
{
    for (unsigned i = 0; i < 5; i++)
        reports[i] = 0;
    of_other_shard = 0;
}

/* We are the head of three, the others have the write `op` and we are storing it. */
static struct chain_work write_here(uint64_t op)
{
    client_write(10 + op, 1, op, CREATE);
    if (work_count(CHAIN_WORK_STORE_LOAD))
        loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, false, 0, 0, false);
    struct chain_work store = work_at(CHAIN_WORK_STORE_WRITE, 0);
    CU_ASSERT_NOT_EQUAL(store.id, 0);
    done(work_at(CHAIN_WORK_FORWARD, 0).id, 0);
    return store;
}

static void view_other_shard(void)
{
    struct chain_event event = {
        .kind = CHAIN_EVENT_VIEW,
        .u.view = {.layout = COPIES,
                   .shard = OTHER_SHARD,
                   .epoch = 1,
                   .incarnation = 5,
                   .member_count = 2,
                   .members = {{SELF, SLOT_INSYNC, false}, {4, SLOT_INSYNC, false}}}};
    step(&event);
}

static void ask_for_list(uint64_t request)
{
    struct msg_resync_inventory m = {.shard = {COPIES, SHARD, 2}, .sender = 4, .count_max = 10};
    struct chain_event event = {.kind = CHAIN_EVENT_RESYNC_INVENTORY, .request = request};
    event.u.inventory = &m;
    step(&event);
}

/* It says so itself, of all its shards, later than a successor would be accused; it is filled again
 * only when its disk answers. */
static void hanging_head_gives_way(void)
{
    forget_reports();
    view(1, 3, CHAIN_OF(2, 3, 4));
    view_other_shard();
    struct chain_work store = write_here(1);
    run_for(7900);
    CU_ASSERT_EQUAL(reports[SELF], 0);
    run_for(1000); /* two members: 2 x 4 s */
    CU_ASSERT(reports[SELF] > 0 && reports[SELF] == of_other_shard);
    run_for(4000);
    CU_ASSERT_TRUE(reports[SELF] > of_other_shard);
    CU_ASSERT(reports[3] == 0 && reports[4] == 0);
    view(2, 2, CHAIN_OF(3, 4, 2));
    CU_ASSERT_EQUAL(reply_of(11), -ERR_STALE);
    client_read(20, 2);
    CU_ASSERT_EQUAL(reply_of(20), -ERR_NOT_SYNCED);
    ask_for_list(21);
    CU_ASSERT_EQUAL(reply_of(21), -ERR_BUSY);
    done(store.id, 0);
    ask_for_list(22);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LIST), 1);
}

/* What hangs may be a flush, of which nothing is left here once the place is lost. */
static void hanging_flush_is_not_in_sync_again(void)
{
    forget_reports();
    view(1, 3, CHAIN_OF(2, 3, 4));
    done(write_here(1).id, 0);
    client_change(12, 1, 2, CHANGE_SYNC);
    struct chain_work sync = work_at(CHAIN_WORK_STORE_SYNC, 0);
    done(work_at(CHAIN_WORK_FORWARD, 0).id, 0);
    run_for(12500);
    CU_ASSERT_TRUE(reports[SELF] > 0);
    view(2, 2, CHAIN_OF(3, 4, 2));
    ask_for_list(21);
    CU_ASSERT_EQUAL(reply_of(21), -ERR_BUSY);
    done(sync.id, 0);
    ask_for_list(22);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LIST), 1);
}

/* A disk that needs seconds for each write, as under load, is none that hangs. */
static void slow_disk_stays(void)
{
    forget_reports();
    view(1, 3, CHAIN_OF(2, 3, 4));
    struct chain_work store = write_here(1);
    for (uint64_t op = 2; op < 12; op++) {
        client_write(10 + op, 1, op, CREATE);
        done(work_at(CHAIN_WORK_FORWARD, 0).id, 0);
        run_for(7000);
        done(store.id, 0);
        store = work_at(CHAIN_WORK_STORE_WRITE, 0);
    }
    CU_ASSERT_EQUAL(reports[SELF], 0);
}

/* A queue behind a successor that is slow says nothing about our disk. */
static void queue_behind_a_successor_is_not_ours(void)
{
    forget_reports();
    view(1, 3, CHAIN_OF(2, 3, 4));
    client_write(11, 1, 1, CREATE);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, false, 0, 0, false);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    run_for(20000);
    CU_ASSERT(reports[SELF] == 0 && reports[3] > 0);
}

/* A process that was stopped has yet to hear what its disk did meanwhile. */
static void pause_is_no_hang(void)
{
    forget_reports();
    view(1, 3, CHAIN_OF(2, 3, 4));
    run_for(1000);
    struct chain_work store = write_here(1);
    run_for(1000);
    now_ms += 30000;
    run_for(50);
    done(store.id, 0);
    run_for(1000);
    CU_ASSERT_EQUAL(reports[SELF], 0);
}

/* Who is the only one in sync has nobody to yield to. */
static void last_one_stays(void)
{
    forget_reports();
    view(1, 1, CHAIN_OF(2, 3));
    client_write(11, 1, 1, CREATE);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, false, 0, 0, false);
    run_for(20000);
    CU_ASSERT_EQUAL(reports[SELF], 0);
}

/* The only member fails to store a write of this session. Returns the write's seq. `old_seq`: of
 * the chunk; 0 = it is new. */
static uint64_t seq_of_failed_write(uint64_t session, uint64_t op, uint64_t old_seq)
{
    struct msg_chunk_write m = {.id = chunk_a,
                                .shard = {COPIES, SHARD, 1},
                                .session = session,
                                .op = op,
                                .length = BLOCK_SIZE,
                                .flags = CREATE};
    step(&(struct chain_event){
        .kind = CHAIN_EVENT_WRITE, .request = op, .space_ok = true, .u.write = &m});
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, old_seq != 0, old_seq != 0, old_seq, false);
    struct chain_work store = work_at(CHAIN_WORK_STORE_WRITE, 0);
    done(store.id, -ERR_NO_SPACE);
    return store.version.seq;
}

/* F7: a client's failed write stamps no draft. Neither reuses a version. */
static void drafts_count_apart(void)
{
    view(1, 1, CHAIN_OF(2));
    step(&(struct chain_event){.kind = CHAIN_EVENT_LEASE,
                               .u.lease = {.expires_ms = now_ms + 1000, .index = 5}});
    for (uint64_t n = 1; n <= 2; n++) {
        CU_ASSERT_EQUAL(seq_of_failed_write(9, n, 0), chunk_seq_at(5) + n);
        CU_ASSERT_EQUAL(seq_of_failed_write(ALLOWLIST_DRAFTS, n, 0), n);
    }
    CU_ASSERT_EQUAL(seq_of_failed_write(ALLOWLIST_DRAFTS, 3, chunk_seq_at(1) - 2),
                    chunk_seq_at(1) - 1);
    CU_ASSERT_TRUE(chunk_seq_is_draft(seq_of_failed_write(ALLOWLIST_DRAFTS, 4, 0)));
}

#define TESTS(T)                            \
    T(hanging_head_gives_way)               \
    T(hanging_flush_is_not_in_sync_again)   \
    T(slow_disk_stays)                      \
    T(queue_behind_a_successor_is_not_ours) \
    T(pause_is_no_hang)                     \
    T(last_one_stays)                       \
    T(drafts_count_apart)

extern CU_TestInfo own_store_tests[];
CU_TestInfo own_store_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
