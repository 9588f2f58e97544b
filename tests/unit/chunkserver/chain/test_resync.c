/* Resync, seen from the source and from the target. */
#include "tests/unit/chunkserver/chain/fixture.h"
#include "tests/lib/tap.h"

#include "common/base/banned.h"

/* We are the only in-sync member, 3 is to be brought in sync; both inventories are asked for. */
static void begin(struct chain_work *ret_own, struct chain_work *ret_peer)
{
    view(1, 1, CHAIN_OF(2, 3));
    *ret_own = work_at(CHAIN_WORK_STORE_LIST, 0);
    *ret_peer = work_at(CHAIN_WORK_RESYNC_INVENTORY, 0);
    CU_ASSERT_EQUAL(ret_peer->target, 3);
}

/* Chunk a has a hole and a block, and is about to be copied. */
static struct chain_work begin_copy(void)
{
    static const uint32_t own_crcs[] = {0, 12}, peer_crcs[] = {0, 0, 13};
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 0}, theirs = {chunk_a, {1, 2}, false, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &mine, 1);
    listed(peer.id, &theirs, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
    own = work_at(CHAIN_WORK_STORE_CRCS, 0);
    peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0);
    crcs_known(own.id, own_crcs, 2);
    crcs_known(peer.id, peer_crcs, 3);
    return work_at(CHAIN_WORK_RESYNC_COPY, 0);
}

static void finish_and_flush(void)
{
    done(work_at(CHAIN_WORK_RESYNC_FINISH, 0).id, 0);
    done(work_at(CHAIN_WORK_RESYNC_FLUSH, 0).id, 0);
}

/* Equal versions are skipped; then the target flushes and is reported for this epoch. */
static void equal_chunks_are_skipped(void)
{
    struct chain_inventory entry = {chunk_a, {1, 4}, false, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &entry, 1);
    listed(peer.id, &entry, 1);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LOAD), 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FLUSH), 1);
    done(work_at(CHAIN_WORK_RESYNC_FLUSH, 0).id, 0);
    struct chain_work report = work_at(CHAIN_WORK_REPORT, 0);
    CU_ASSERT_EQUAL(report.report, REPORT_SYNCED);
    CU_ASSERT_EQUAL(report.target, 3);
    CU_ASSERT_EQUAL(report.epoch, 1);
    CU_ASSERT_EQUAL(chain_counters(core).resync_chunks_skipped, 1);
}

/* A version that an unclean stop made doubtful proves nothing: the blocks are compared. */
static void suspect_chunk_is_compared(void)
{
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 0}, theirs = {chunk_a, {1, 4}, true, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &mine, 1);
    listed(peer.id, &theirs, 1);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LOAD), 1);
}

/* What the target does not have, and is short, goes in one message with its version; when it has
 * grown since it was listed, or is bad, it is compared like any other. */
static void new_short_chunks_go_as_a_whole(void)
{
    static const int refused[] = {-ERR_LIMIT, -ERR_CORRUPT, 0};
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 5000};
    struct chain_work own, peer;
    for (unsigned i = 0; i < 3; i++) {
        if (i > 0) {
            core_stop();
            core_start();
        }
        begin(&own, &peer);
        listed(own.id, &mine, 1);
        listed(peer.id, NULL, 0);
        loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_CRCS), 0);
        struct chain_work copy = work_at(CHAIN_WORK_RESYNC_COPY, 0);
        CU_ASSERT(copy.version.epoch == 1 && copy.version.seq == 4 && copy.offset == 0);
        done(copy.id, refused[i]);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FINISH), 0);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FLUSH), refused[i] == 0);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_CRCS), refused[i] != 0);
    }
}

/* Only written blocks are copied, those behind our end included; then length and version. */
static void written_blocks_are_copied(void)
{
    struct chain_work copy = begin_copy();
    CU_ASSERT_EQUAL(copy.offset, BLOCK_SIZE);
    CU_ASSERT_EQUAL(copy.length, 2 * BLOCK_SIZE);
    done(copy.id, 0);
    struct chain_work finish = work_at(CHAIN_WORK_RESYNC_FINISH, 0);
    CU_ASSERT_EQUAL(finish.version.seq, 4);
    CU_ASSERT_FALSE(finish.absent);
    finish_and_flush();
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_REPORT, 0).report, REPORT_SYNCED);
}

/* D59: other bytes may have the same CRC. */
static void equal_crcs_prove_nothing(void)
{
    static const uint32_t crcs[] = {11, 12, 13};
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 0}, theirs = {chunk_a, {1, 4}, true, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &mine, 1);
    listed(peer.id, &theirs, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
    own = work_at(CHAIN_WORK_STORE_CRCS, 0);
    peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0);
    crcs_known(own.id, crcs, 3);
    crcs_known(peer.id, crcs, 3);
    done(work_at(CHAIN_WORK_RESYNC_COMPARE, 0).id, 0); /* no block is equal */
    struct chain_work copy = work_at(CHAIN_WORK_RESYNC_COPY, 0);
    CU_ASSERT_EQUAL(copy.offset, 0);
    CU_ASSERT_EQUAL(copy.length, 3 * BLOCK_SIZE);
}

/* What the source does not have goes. */
static void extra_chunk_is_deleted(void)
{
    struct chain_inventory theirs = {chunk_a, {1, 2}, false, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, NULL, 0);
    listed(peer.id, &theirs, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, false, 0, 0, false);
    CU_ASSERT_TRUE(work_at(CHAIN_WORK_RESYNC_FINISH, 0).absent);
}

static void loaded_damaged(uint64_t id, uint64_t seq)
{
    struct chain_event e = {
        .kind = CHAIN_EVENT_DONE,
        .u.done = {.id = id, .exists = true, .damaged = true, .version = {1, seq}}};
    step(&e);
}

/* D20: a run with bad blocks is first asked for; what nobody has goes as lost, and the resync goes
 * on. */
static void blocks_that_nobody_has_go_as_lost(void)
{
    struct chain_work copy = begin_copy();
    CU_ASSERT_FALSE(copy.lost);
    done(copy.id, -ERR_CORRUPT);
    struct chain_work repair = work_at(CHAIN_WORK_STORE_REPAIR, 0);
    CU_ASSERT_EQUAL(repair.offset, copy.offset);
    CU_ASSERT_EQUAL(repair.target, 3);
    done(repair.id, -ERR_CORRUPT);
    copy = work_at(CHAIN_WORK_RESYNC_COPY, 0);
    CU_ASSERT_TRUE(copy.lost);
    done(copy.id, 0);
    finish_and_flush();
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_REPORT, 0).report, REPORT_SYNCED);
}

/* D8, D20: the only one in sync gives a damaged chunk up, as a version of its own, and looks for
 * its blocks at the member that is filled before anything is copied over them. */
static void damaged_chunk_is_given_up(void)
{
    struct chain_inventory mine = {chunk_a, {1, 4}, true, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &mine, 1);
    listed(peer.id, NULL, 0);
    loaded_damaged(work_at(CHAIN_WORK_STORE_LOAD, 0).id, 4);
    struct chain_work resolve = work_at(CHAIN_WORK_STORE_RESOLVE, 0);
    CU_ASSERT_EQUAL(resolve.version.seq, 5);
    struct chain_event e = {.kind = CHAIN_EVENT_DONE, .u.done = {.id = resolve.id, .lost = true}};
    step(&e);
    own = work_at(CHAIN_WORK_STORE_CRCS, 0);
    peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0);
    crcs_known(own.id, NULL, 0);
    crcs_known(peer.id, NULL, 0);
    struct chain_work heal = work_at(CHAIN_WORK_STORE_REPAIR, 0);
    CU_ASSERT_EQUAL(heal.length, CHUNK_SIZE);
    done(heal.id, -ERR_CORRUPT);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_CRCS), 1);
}

static void partial_copy_gets_a_version(void)
{
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &(struct chain_inventory){.id = chunk_a, .length = 5000}, 1);
    listed(peer.id, NULL, 0);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 0, 0, false);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_STORE_RESOLVE, 0).version.epoch, 1);
}

/* The only one in sync finds its file gone. The member that is filled may have the chunk, so the
 * reader is told to come again, and then waits for the repair. */
static void reader_waits_for_a_repair(void)
{
    struct chain_work own, peer;
    begin(&own, &peer);
    client_read(11, 1);
    struct chain_event e = {.kind = CHAIN_EVENT_DONE,
                            .u.done = {.id = work_at(CHAIN_WORK_STORE_READ, 0).id,
                                       .status = -ERR_LOST_CHUNK,
                                       .damaged = true}};
    step(&e);
    CU_ASSERT_EQUAL(reply_of(11), -ERR_UNAVAILABLE);
    loaded_damaged(work_at(CHAIN_WORK_STORE_LOAD, 0).id, 4);
    struct chain_work resolve = work_at(CHAIN_WORK_STORE_RESOLVE, 0);
    client_read(12, 1);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_READ), 0);
    done(resolve.id, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_READ), 1);
}

/* With another one in sync it is this copy that is wrong: nothing is given up. */
static void damaged_copy_is_made_anew(void)
{
    view(1, 2, CHAIN_OF(SELF, 3));
    client_write(10, 1, 1, 0);
    loaded_damaged(work_at(CHAIN_WORK_STORE_LOAD, 0).id, 4);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_RESOLVE), 0);
    struct chain_work report = work_at(CHAIN_WORK_REPORT, 0);
    CU_ASSERT_EQUAL(report.report, REPORT_OUT_OF_SYNC);
    CU_ASSERT_EQUAL(report.target, SELF);
    CU_ASSERT_EQUAL(reply_of(10), -ERR_CORRUPT);
}

/* A write during the last copy waits, for a bounded time; a chunk that is done gets it forwarded.
 */
static void write_waits_for_the_lock_only(void)
{
    struct chain_work copy = begin_copy();
    client_write(10, 1, 1, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), 0);
    tick(150);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), 1);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_FORWARD), 0);
    struct chain_work rest = work_at(CHAIN_WORK_RESYNC_COPY, 0); /* only what was written */
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 0);
    done(copy.id, 0);
    CU_ASSERT(rest.offset == 0 && rest.length == BLOCK_SIZE);
    done(rest.id, 0);
    done(work_at(CHAIN_WORK_RESYNC_COPY, 0).id, 0); /* it was read before the write was stored */
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FINISH), 0);
    tick(300);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_RESYNC_FINISH, 0).version.seq, 5);
}

/* A write has passed a slow finish. The target then has an old version, and is not done. */
static void slow_finish_is_repeated(void)
{
    done(begin_copy().id, 0);
    struct chain_work finish = work_at(CHAIN_WORK_RESYNC_FINISH, 0);
    client_write(10, 1, 1, 0);
    tick(150);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    done(finish.id, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FLUSH), 0);
    done(work_at(CHAIN_WORK_RESYNC_COPY, 0).id, 0);
    tick(300);
    finish = work_at(CHAIN_WORK_RESYNC_FINISH, 0);
    CU_ASSERT_EQUAL(finish.version.seq, 5);
    client_write(11, 1, 2, 0); /* the second lock may last longer */
    tick(150);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), 0);
    done(finish.id, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_FLUSH), 1);
}

/* The target's version proves its blocks only until the first run arrives. */
static void source_is_checked_while_the_version_proves(void)
{
    static const uint32_t crcs[] = {11};
    struct chain_inventory mine = {chunk_a, {1, 4}, false, 0}, theirs = {chunk_a, {1, 4}, true, 0};
    struct chain_work own, peer;
    begin(&own, &peer);
    listed(own.id, &mine, 1);
    listed(peer.id, &theirs, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
    peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0);
    crcs_known(work_at(CHAIN_WORK_STORE_CRCS, 0).id, crcs, 1);
    step(&(struct chain_event){
        .kind = CHAIN_EVENT_DONE,
        .u.done = {.id = peer.id, .version = {1, 4}, .crcs = crcs, .crc_count = 1}});
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 0);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_STORE_REPAIR, 0).length, CHUNK_SIZE);
}

/* From "complete" on its acks are waited for, until the next epoch decides. */
static void complete_member_is_waited_for(void)
{
    done(begin_copy().id, 0);
    finish_and_flush();
    client_write(10, 1, 1, 0);
    struct chain_work forward = work_at(CHAIN_WORK_FORWARD, 0);
    CU_ASSERT_EQUAL(forward.target, 3);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 1);
    done(forward.id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 0);
}

/* Before that an error of the target delays nobody: the chunk is copied again. */
static void failing_target_delays_nobody(void)
{
    struct chain_inventory mine[2] = {{chunk_a, {1, 4}, false, 0}, {chunk_b, {1, 1}, false, 0}};
    struct chain_work own, peer;
    struct chain_options options;
    core_options(&options);
    options.resync_chunks_max = 1;
    core_start_with(&options);
    begin(&own, &peer);
    listed(own.id, mine, 2);
    listed(peer.id, NULL, 0);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
    own = work_at(CHAIN_WORK_STORE_CRCS, 0);
    peer = work_at(CHAIN_WORK_RESYNC_CRCS, 0);
    crcs_known(own.id, NULL, 0);
    crcs_known(peer.id, NULL, 0);
    done(work_at(CHAIN_WORK_RESYNC_FINISH, 0).id, 0); /* a is done, b is not */
    client_write(10, 1, 1, 0);
    struct chain_work forward = work_at(CHAIN_WORK_FORWARD, 0);
    CU_ASSERT_EQUAL(forward.target, 3);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    CU_ASSERT_EQUAL(reply_of(10), 0);
    done(forward.id, -ERR_IO);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_REPORT), 0);
    client_write(11, 1, 2, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_FORWARD), 0);
}

/* A bad block of the source is fetched from the target, then copied on (D20). */
static void own_bad_block_is_repaired(void)
{
    done(begin_copy().id, -ERR_CORRUPT);
    struct chain_work repair = work_at(CHAIN_WORK_STORE_REPAIR, 0);
    CU_ASSERT_EQUAL(repair.target, 3);
    CU_ASSERT_EQUAL(repair.offset, BLOCK_SIZE);
    done(repair.id, 0);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), 1);
    CU_ASSERT_EQUAL(chain_counters(core).blocks_repaired, 1);
}

/* The authority gives a chunk that was being written a version of its own before it serves it. */
static void authority_resolves_suspects(void)
{
    view(8, 1, CHAIN_OF(2, 3));
    client_write(10, 8, 1, CHUNK_WRITE_CREATE);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 7, 4, true);
    struct chain_work resolve = work_at(CHAIN_WORK_STORE_RESOLVE, 0);
    CU_ASSERT_EQUAL(resolve.version.epoch, 8);
    CU_ASSERT_EQUAL(resolve.version.seq, 5);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), 0);
    done(resolve.id, 0);
    CU_ASSERT_EQUAL(work_at(CHAIN_WORK_STORE_WRITE, 0).previous.seq, 5);
}

static void resync_write_version(uint64_t request, uint32_t sender, uint64_t seq)
{
    struct msg_resync_write m = {.id = chunk_a,
                                 .shard = {COPIES, SHARD, 1},
                                 .sender = sender,
                                 .length = BLOCK_SIZE,
                                 .chunk_length = seq ? 100 : 0,
                                 .version_epoch = seq ? 1 : 0,
                                 .version_seq = seq};
    struct chain_event event = {.kind = CHAIN_EVENT_RESYNC_WRITE, .request = request};
    event.u.resync_write = &m;
    step(&event);
}

static void resync_write(uint64_t request, uint32_t sender)
{
    resync_write_version(request, sender, 0);
}

/* What replaces all of a chunk does not ask what it was. Where that fails, the target has to look
 * at the chunk before the next operation; where it does not, the next one follows. */
static void whole_chunk_asks_nothing(void)
{
    static const int outcomes[] = {0, -ERR_IO};
    for (unsigned i = 0; i < 2; i++) {
        int status = outcomes[i];
        core_stop();
        core_start();
        view(1, 1, CHAIN_OF(1, 2));
        resync_write_version(10, 1, 4);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LOAD), 0);
        done(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).id, status);
        CU_ASSERT_EQUAL(reply_of(10), status);
        peer_op(11, 1, 1, CHAIN_WRITE, 5, 4);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LOAD), status != 0);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_WRITE), status == 0);
    }
}

/* A move spares the receiver's disk only if clients use it. */
static void idle_receiver_is_not_gentle(void)
{
    view(1, 3, CHAIN_OF(4, 5, 1, SELF));
    resync_write_version(10, 1, 4);
    CU_ASSERT_FALSE(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).gently);
    done(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).id, 0);
    peer_op(11, 1, 1, CHAIN_WRITE, 5, 4);
    done(work_at(CHAIN_WORK_STORE_WRITE, 0).id, 0);
    resync_write_version(12, 1, 6);
    CU_ASSERT_TRUE(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).gently);
    done(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).id, 0);
    step(&(struct chain_event){.kind = CHAIN_EVENT_PACE, .u.pace.hurry = true});
    resync_write_version(13, 1, 7);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_RESYNC_WRITE), 1);
    CU_ASSERT_FALSE(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).gently);
}

/* The target obeys the source of its epoch only, and only while it is not in sync. */
static void target_obeys_its_source(void)
{
    view(1, 1, CHAIN_OF(1, 2, 3));
    resync_write(10, 3);
    CU_ASSERT_EQUAL(reply_of(10), -ERR_STALE);
    resync_write(11, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 1, false);
    done(work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0).id, 0);
    CU_ASSERT_EQUAL(reply_of(11), 0);
    peer_op(12, 1, 1, CHAIN_WRITE, 1, 0); /* incomplete: follows nothing */
    CU_ASSERT_EQUAL(reply_of(12), -ERR_GAP);
    view(2, 2, CHAIN_OF(1, 2));
    resync_write(13, 1);
    CU_ASSERT_EQUAL(reply_of(13), -ERR_STALE);
}

/* A listing waits until changes that an earlier source began are through. */
static void listing_waits_for_leftovers(void)
{
    view(1, 1, CHAIN_OF(1, 2));
    resync_write(10, 1);
    loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 1, false);
    struct chain_work write = work_at(CHAIN_WORK_STORE_RESYNC_WRITE, 0);
    struct msg_resync_inventory m = {.shard = {COPIES, SHARD, 2}, .sender = 3, .count_max = 10};
    struct chain_event event = {.kind = CHAIN_EVENT_RESYNC_INVENTORY, .request = 11};
    event.u.inventory = &m;
    view(2, 1, CHAIN_OF(3, 2));
    step(&event);
    CU_ASSERT_EQUAL(reply_of(11), -ERR_BUSY);
    done(write.id, 0);
    event.request = 12;
    step(&event);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LIST), 1);
}

/* What was sent for an earlier resync may be of a chunk that is deleted by now. */
static void first_listing_waits_for_writes(void)
{
    struct msg_resync_inventory m = {
        .shard = {COPIES, SHARD, 1}, .sender = 1, .job = 1, .count_max = 10};
    struct chain_event event = {.kind = CHAIN_EVENT_RESYNC_INVENTORY, .request = 11};
    event.u.inventory = &m;
    view(1, 1, CHAIN_OF(1, 2));
    peer_op(10, 1, 1, CHAIN_WRITE, 1, 0);
    uint64_t load = work_at(CHAIN_WORK_STORE_LOAD, 0).id;
    step(&event);
    CU_ASSERT_EQUAL(reply_of(11), -ERR_BUSY);
    loaded(load, false, 0, 0, false);
    uint64_t write = work_at(CHAIN_WORK_STORE_WRITE, 0).id;
    step(&event);
    CU_ASSERT_EQUAL(reply_of(11), -ERR_BUSY);
    done(write, 0);
    step(&event);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LIST), 1);
}

/* D25: while clients ask, a slot that moves is copied chunk by chunk; a copy that is missing is not
 * kept waiting. */
static void moves_give_way_to_clients(void)
{
    static const struct {
        bool is_missing, is_used;
        unsigned at_once;
    } cases[] = {{false, true, 1}, {false, false, 2}, {true, true, 2}};
    struct chain_inventory mine[2] = {{chunk_a, {1, 4}, false, 5000},
                                      {chunk_b, {1, 4}, false, 5000}};
    for (unsigned i = 0; i < 3; i++) {
        core_stop();
        core_start();
        if (cases[i].is_used)
            client_read(10, 1);
        if (cases[i].is_missing)
            view(1, 2, CHAIN_OF(1, 2, 3));
        else
            view(1, 3, CHAIN_OF(4, 1, 2, 3));
        struct chain_work own = work_at(CHAIN_WORK_STORE_LIST, 0);
        struct chain_work peer = work_at(CHAIN_WORK_RESYNC_INVENTORY, 0);
        listed(own.id, mine, 2);
        listed(peer.id, NULL, 0);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LOAD), cases[i].at_once);
    }
}

/* A new chunk goes as a whole when the runs that clients wait for do not get longer by it. */
static void whole_chunks_are_short_beside_clients(void)
{
    static const struct {
        uint32_t blocks;
        bool is_used, is_whole;
    } cases[] = {{64, true, true}, {65, true, false}, {256, false, true}, {257, false, false}};
    for (unsigned i = 0; i < 4; i++) {
        struct chain_inventory mine = {chunk_a, {1, 4}, false, cases[i].blocks * BLOCK_SIZE};
        core_stop();
        core_start();
        if (cases[i].is_used)
            client_read(10, 1);
        view(1, 3, CHAIN_OF(4, 1, 2, 3));
        struct chain_work own = work_at(CHAIN_WORK_STORE_LIST, 0);
        struct chain_work peer = work_at(CHAIN_WORK_RESYNC_INVENTORY, 0);
        listed(own.id, &mine, 1);
        listed(peer.id, NULL, 0);
        CU_ASSERT_TRUE(work_at(CHAIN_WORK_STORE_LOAD, 0).listed);
        loaded(work_at(CHAIN_WORK_STORE_LOAD, 0).id, true, 1, 4, false);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_COPY), cases[i].is_whole);
        CU_ASSERT_EQUAL(work_count(CHAIN_WORK_RESYNC_CRCS), !cases[i].is_whole);
    }
}

static void ask_for_list(uint64_t request, uint64_t job)
{
    struct msg_resync_inventory m = {
        .shard = {COPIES, SHARD, 1}, .sender = 1, .count_max = 10, .job = job};
    struct chain_event event = {.kind = CHAIN_EVENT_RESYNC_INVENTORY, .request = request};
    event.u.inventory = &m;
    step(&event);
}

/* D12: blocks that were read for a resync which the source has begun anew since are refused. */
static void older_jobs_are_over(void)
{
    view(1, 1, CHAIN_OF(1, 2));
    ask_for_list(10, 7);
    CU_ASSERT_EQUAL(work_count(CHAIN_WORK_STORE_LIST), 1);
    resync_write(11, 1); /* job 0 */
    CU_ASSERT_EQUAL(reply_of(11), -ERR_STALE);
    ask_for_list(12, 6);
    CU_ASSERT_EQUAL(reply_of(12), -ERR_STALE);
}

#define TESTS(T)                                  \
    T(moves_give_way_to_clients)                  \
    T(whole_chunk_asks_nothing)                   \
    T(whole_chunks_are_short_beside_clients)      \
    T(older_jobs_are_over)                        \
    T(equal_chunks_are_skipped)                   \
    T(suspect_chunk_is_compared)                  \
    T(new_short_chunks_go_as_a_whole)             \
    T(written_blocks_are_copied)                  \
    T(equal_crcs_prove_nothing)                   \
    T(blocks_that_nobody_has_go_as_lost)          \
    T(damaged_chunk_is_given_up)                  \
    T(reader_waits_for_a_repair)                  \
    T(partial_copy_gets_a_version)                \
    T(damaged_copy_is_made_anew)                  \
    T(extra_chunk_is_deleted)                     \
    T(slow_finish_is_repeated)                    \
    T(source_is_checked_while_the_version_proves) \
    T(write_waits_for_the_lock_only)              \
    T(complete_member_is_waited_for)              \
    T(failing_target_delays_nobody)               \
    T(own_bad_block_is_repaired)                  \
    T(authority_resolves_suspects)                \
    T(idle_receiver_is_not_gentle)                \
    T(target_obeys_its_source)                    \
    T(listing_waits_for_leftovers)                \
    T(first_listing_waits_for_writes)

static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

extern CU_TestInfo allowlist_tests[], batch_tests[], order_tests[], own_store_tests[], pace_tests[],
    proof_tests[];

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {
        {"chunkserver/chain/allowlist", NULL, NULL, core_start, core_stop, allowlist_tests},
        {"chunkserver/chain/batch", NULL, NULL, core_start, core_stop, batch_tests},
        {"chunkserver/chain/order", NULL, NULL, core_start, core_stop, order_tests},
        {"chunkserver/chain/own_store", NULL, NULL, core_start, core_stop, own_store_tests},
        {"chunkserver/chain/resync", NULL, NULL, core_start, core_stop, tests},
        {"chunkserver/chain/pace", NULL, NULL, core_start, core_stop, pace_tests},
        {"chunkserver/chain/proof", NULL, NULL, core_start, core_stop, proof_tests},
        CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
