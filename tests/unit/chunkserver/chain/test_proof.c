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

/* Whether the authority, with these marks, keeps a usable copy against a witness's newer one. */
static bool keeps_own_copy(uint64_t epoch, struct shard_proof proof)
{
    proof.present = 1;
    step(&(struct chain_event){
        .kind = CHAIN_EVENT_VIEW,
        .u.view = {.layout = COPIES,
                   .shard = SHARD,
                   .epoch = epoch,
                   .incarnation = 5,
                   .member_count = 2,
                   .members = {{.target = SELF, .state = SLOT_INSYNC},
                               {.target = SELF + 1, .state = SLOT_SYNCING, .is_witness = true}},
                   .proof = proof}});
    client_change(epoch, epoch, epoch, CHANGE_SYNC);
    struct chain_work adopt = work_at(CHAIN_WORK_STORE_ADOPT, 0);
    done(adopt.id, -ERR_UNREACHABLE);
    struct chain_copy theirs = {.exists = true, .suspect = true, .version = {1, 4}};
    struct chain_copy ours = {
        .exists = true, .damaged = true, .is_relied_on = adopt.is_relied_on, .version = {1, 3}};
    CU_ASSERT_TRUE(chain_copy_is_better(&theirs, &ours));
    ours.damaged = false;
    return !chain_copy_is_better(&theirs, &ours);
}

/* H12: the newer copy may be torn. It still wins against a disk that went back, also after the
 * operator has accepted that disk. */
static void late_witness_replaces_no_usable_copy(void)
{
    CU_ASSERT_FALSE(keeps_own_copy(5, (struct shard_proof){.has_complete = true}));
    CU_ASSERT_TRUE(keeps_own_copy(6, (struct shard_proof){0}));
    CU_ASSERT_FALSE(keeps_own_copy(7, (struct shard_proof){.went_back = true}));
    CU_ASSERT_FALSE(keeps_own_copy(8, (struct shard_proof){0}));
}

extern CU_TestInfo proof_tests[];
CU_TestInfo proof_tests[] = {
    {"synced_copy_beats_a_late_witness", synced_copy_beats_a_late_witness},
    {"late_witness_replaces_no_usable_copy", late_witness_replaces_no_usable_copy},
    CU_TEST_INFO_NULL};
