/* The authority after a full restart (docs/internals/authority.md). sim-chain has most of it. */
#include "tests/lib/tap.h"
#include "tests/unit/chunkserver/chain/fixture.h"

#include "common/base/banned.h"

/* The authority of epoch 5 syncs a chunk of version 1/3. Its witness is away. */
static struct chain_work sync_without_witness(void)
{
    struct chain_event event = {.kind = CHAIN_EVENT_VIEW,
                                .u.view = {.layout = COPIES,
                                           .shard = SHARD,
                                           .epoch = 5,
                                           .incarnation = 5,
                                           .member_count = 1,
                                           .members = {{.target = SELF, .state = SLOT_INSYNC}},
                                           .proof.away = 1}};
    step(&event);
    client_change(10, 5, 1, CHANGE_SYNC);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 3, false);
    return work_at(CHAIN_WORK_STORE_WRITE, 0);
}

/* D37: the witness may lose power, and keep a header of 1/3 or 1/4 over older blocks. */
static void synced_copy_beats_a_late_witness(void)
{
    struct chain_work store = sync_without_witness();
    CU_ASSERT_FATAL(store.sync && store.length == 0 && !store.create);
    CU_ASSERT_EQUAL(reply_of(10), 1);
    done(store.id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 0);
    struct chain_copy ours = {.exists = true, .version = store.version};
    struct chain_copy theirs = {.exists = true, .suspect = true, .version = {1, 4}};
    CU_ASSERT_FALSE(chain_copy_is_better(&theirs, &ours));
    ours.damaged = true;
    theirs.version.seq = 3;
    CU_ASSERT_FALSE(chain_copy_is_better(&theirs, &ours));
    client_change(11, 5, 2, CHANGE_SYNC); /* once is enough */
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_SYNC), 1);
}

extern CU_TestInfo proof_tests[];
CU_TestInfo proof_tests[] = {{"synced_copy_beats_a_late_witness", synced_copy_beats_a_late_witness},
                             CU_TEST_INFO_NULL};
