/* A copy-on-write gives each member of the new chain an exact copy of a frozen chunk. It copies a
 * loss only if no server can undo it (F6), leaves no write behind (F1), and obeys the client's
 * limits. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "common/base/prng.h"
#include "common/base/stripe.h"
#include "common/ring/ring.h"
#include "tests/unit/chunkserver/faults.h"
#include "tests/unit/chunkserver/hold.h"
#include "tests/unit/chunkserver/suites.h"
#include "common/base/banned.h"

enum {
    COPIES = 2,
    LAST = 257, /* a partial block, in the second piece */
    SIZE = LAST * BLOCK_SIZE + 1000,
    HONEST = ALLOWLIST_MAX, /* sessions; this one is the last of the list */
    READER = 1,
    TENANT = 2,
    OTHER = 3,
};

static const struct chunk_id old_id = {700, 0, 1};
static uint8_t data[(LAST + 1) * BLOCK_SIZE];
static uint32_t old_shard, new_shard;
static unsigned source;
static struct msg_chunk_cow ask;
static struct uuid other_client;

static struct chunk_id new_id(void)
{
    return (struct chunk_id){ask.new_inode, 0, ask.new_generation};
}

static struct store *store_at(uint32_t shard, unsigned at)
{
    return disk_target_store(f.servers[member_at(shard, at)]);
}

/* Three servers, a chunk whose first block is a hole, and a request for another shard. */
static void begin(void)
{
    struct prng p;
    other_client = uuid_make();
    f.leader.allowlist[READER - 1].rights = CLIENT_READ_ONLY;
    f.leader.allowlist[TENANT - 1].export_id = 1;
    f.leader.allowlist[OTHER - 1].owner = other_client;
    cluster_start(3, COPIES);
    old_shard = new_shard = ring_shard_of_chunk(old_id.inode, 0, SHARDS);
    source = member_at(old_shard, 1);
    prng_init(&p, 1);
    for (uint32_t i = BLOCK_SIZE; i < SIZE; i++)
        data[i] = (uint8_t)prng_next(&p);
    CU_ASSERT_EQUAL_FATAL(client_write(member_at(old_shard, 0), &old_id, old_shard, BLOCK_SIZE,
                                       data + BLOCK_SIZE, SIZE - BLOCK_SIZE, CHUNK_WRITE_CREATE),
                          0);
    ask = (struct msg_chunk_cow){.id = old_id,
                                 .shard = shardref(old_shard),
                                 .session = HONEST,
                                 .new_inode = old_id.inode,
                                 .new_generation = 2,
                                 .length = SIZE,
                                 .known_length = SIZE};
    while (new_shard == old_shard)
        new_shard = ring_shard_of_chunk(++ask.new_inode, 0, SHARDS);
}

static void send_cow(struct answer *a)
{
    struct bytes body = {0};
    encode_chunk_cow(&body, &ask);
    client_call_begin(source, MSG_chunk_cow, &body, NULL, 0, a);
    bytes_release(&body);
}

/* With a new generation, as a client does it. */
static int cow(void)
{
    static struct answer a;
    ask.new_generation++;
    send_cow(&a);
    client_await(&a);
    return a.status;
}

/* Each replica has this length and so many lost blocks. All other blocks have the old bytes. */
static void expect_copies(uint32_t length, unsigned lost_count)
{
    const struct chunk_id id = new_id();
    for (unsigned at = 0; at < COPIES; at++) {
        struct store *store = store_at(new_shard, at);
        struct store_entry e;
        unsigned bad_count = 0;
        CU_ASSERT_EQUAL_FATAL(store_stat(store, &id, &e), 0);
        CU_ASSERT_EQUAL(e.length, length);
        CU_ASSERT_EQUAL(e.shard, new_shard);
        CU_ASSERT_FALSE(chunk_seq_is_draft(e.version.seq));
        for (uint32_t offset = 0; offset < length; offset += BLOCK_SIZE) {
            uint8_t got[BLOCK_SIZE];
            uint32_t crc = 0;
            struct store_read read;
            int status = store_read(store, &id, offset, BLOCK_SIZE, STORE_READ_VERIFY, got, &crc,
                                    &read, NULL);
            bad_count += status == -ERR_CORRUPT;
            CU_ASSERT(status == -ERR_CORRUPT ||
                      (status == 0 && memcmp(got, data + offset, BLOCK_SIZE) == 0));
            CU_ASSERT_EQUAL(crc == 0, offset == 0);
        }
        CU_ASSERT_EQUAL(bad_count, lost_count);
        CU_ASSERT_EQUAL(store_shard_size(store, COPIES, new_shard).lost, lost_count > 0);
    }
}

/* The rate of copy tasks does not count. */
static void cow_copies_to_another_shard(void)
{
    begin();
    f.leader.copier = disk_target_number(f.servers[source]);
    f.leader.copy_rate = 1;
    bucket_set(&f.servers[source]->copying->tasks.bucket, 1, (int64_t)loop_now_ms());
    CU_ASSERT_EQUAL(cow(), 0);
    expect_copies(SIZE, 0);
}

static struct store_entry first_copy;

static bool has_first_copy(void)
{
    const struct chunk_id id = new_id();
    return store_stat(store_at(new_shard, 0), &id, &first_copy) == 0 && first_copy.length > 0;
}

/* F7: a restore takes no draft. */
static void unfinished_copy_is_a_draft(void)
{
    static struct answer a;
    begin();
    fault_slow("/", 50000);
    send_cow(&a);
    CU_ASSERT_TRUE(run_until(has_first_copy, 10000));
    CU_ASSERT_TRUE(chunk_seq_is_draft(first_copy.version.seq));
    fault_let_go();
    client_await(&a);
    CU_ASSERT_EQUAL(a.status, 0);
    expect_copies(SIZE, 0);
}

/* ---- damage ---- */

static void rot(unsigned server, uint32_t block)
{
    CU_ASSERT_EQUAL_FATAL(
        chunk_file_flip(server, &old_id, (long)(LAST + 1 - block) * BLOCK_SIZE - 1), 0);
}

static void lose(uint32_t block)
{
    for (unsigned at = 0; at < COPIES; at++)
        rot(member_at(old_shard, at), block);
    CU_ASSERT_EQUAL(client_suspect(source, &old_id, old_shard, block), -ERR_CORRUPT);
}

static int rewrite(uint32_t block, uint32_t size)
{
    const struct chunk_id id = new_id();
    uint32_t offset = block * BLOCK_SIZE;
    return client_write(member_at(new_shard, 0), &id, new_shard, offset, data + offset, size, 0);
}

/* F6. Block 10 shares the mark of block 9, but the other member still has it. */
static void cow_keeps_lost_blocks(void)
{
    begin();
    lose(9);
    lose(LAST);
    rot(source, 10);
    CU_ASSERT_EQUAL(cow(), -ERR_LOST_CHUNK);
    ask.keeps_damage = 1;
    CU_ASSERT_EQUAL(cow(), 0);
    expect_copies(SIZE, 2);
    CU_ASSERT_EQUAL(rewrite(8, 100), 0);
    CU_ASSERT_EQUAL(rewrite(9, 100), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(rewrite(9, BLOCK_SIZE), 0);
    CU_ASSERT_EQUAL(rewrite(LAST, SIZE % BLOCK_SIZE), 0);
    expect_copies(SIZE, 0);
}

static bool is_repaired(void)
{
    return copies_equal(member_at(old_shard, 0), source, &old_id);
}

static void cow_copies_no_rot(void)
{
    begin();
    rot(source, 9);
    ask.keeps_damage = 1;
    CU_ASSERT_EQUAL(cow(), -ERR_CORRUPT);
    CU_ASSERT_TRUE(run_until(is_repaired, 10000));
    CU_ASSERT_EQUAL(cow(), 0);
    expect_copies(SIZE, 0);
}

/* D8 */
static void cow_keeps_a_lost_end(void)
{
    begin();
    ask.length = ask.known_length = SIZE + 1;
    CU_ASSERT_EQUAL(cow(), -ERR_LOST_CHUNK);
    ask.keeps_damage = 1;
    CU_ASSERT_EQUAL(cow(), 0);
    expect_copies(SIZE, 0);
}

static void cow_prefers_a_longer_copy(void)
{
    begin();
    CU_ASSERT_EQUAL(store_delete(store_at(old_shard, 1), &old_id, false), 0);
    ask.keeps_damage = 1;
    CU_ASSERT_EQUAL(cow(), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(store_delete(store_at(old_shard, 0), &old_id, false), 0);
    CU_ASSERT_EQUAL(cow(), 0);
    expect_copies(0, 0);
    ask.keeps_damage = 0;
    CU_ASSERT_EQUAL(cow(), -ERR_LOST_CHUNK);
}

static bool source_knows_the_table(void)
{
    return f.servers[source]->table.version == f.leader.table.version;
}

/* D31: the absent server is no member, but it may hold a stray. */
static void cow_waits_for_absent_servers(void)
{
    begin();
    lose(9);
    server_stop(3 - source - member_at(old_shard, 0));
    CU_ASSERT_TRUE_FATAL(run_until(source_knows_the_table, 10000));
    ask.new_inode = old_id.inode;
    ask.keeps_damage = 1;
    CU_ASSERT_EQUAL(cow(), -ERR_UNAVAILABLE);
    ask.length = 9 * BLOCK_SIZE;
    CU_ASSERT_EQUAL(cow(), 0);
    ask.id.generation = 99; /* no member has it */
    CU_ASSERT_EQUAL(cow(), -ERR_UNAVAILABLE);
}

/* D31: a server that has just returned is up before it has offered its strays. */
static void cow_asks_a_silent_holder(void)
{
    uint32_t crc;
    begin();
    lose(9);
    struct disk_target *holder = f.servers[3 - source - member_at(old_shard, 0)];
    holder->repair->stray.look_due_ms = UINT64_MAX; /* so no offer starts */
    chunk_block_crcs(&old_id, 9, data + 9 * BLOCK_SIZE, 1, &crc);
    struct store_write stray = {.id = old_id,
                                .shard = old_shard,
                                .layout = COPIES,
                                .flags = STORE_WRITE_CREATE,
                                .version = {1, 1},
                                .offset = 9 * BLOCK_SIZE,
                                .data = slice_of(data + 9 * BLOCK_SIZE, BLOCK_SIZE),
                                .crcs = &crc};
    CU_ASSERT_EQUAL_FATAL(store_write(holder->store, &stray, NULL), 0);
    ask.keeps_damage = 1;
    CU_ASSERT_EQUAL(cow(), 0);
    expect_copies(SIZE, 0);
}

/* ---- copy-on-write operations that the new head holds up ---- */

static void *hold_new_chunk(void)
{
    const struct chunk_id id = new_id();
    return chunk_hold(store_at(new_shard, 0), &id);
}

/* F1: the copier cannot know that the first write has arrived. */
static void cow_repeats_no_unanswered_write(void)
{
    static struct answer a;
    begin();
    void *held = hold_new_chunk();
    send_cow(&a);
    server_cut_writer(member_at(new_shard, 0));
    chunk_release(store_at(new_shard, 0), held);
    client_await(&a);
    CU_ASSERT_EQUAL(a.status, -ERR_UNAVAILABLE);
}

static int cow_as_another_client(void)
{
    struct rpc_identity other = f.client;
    struct rpc_peer *own = f.peers[source];
    other.client = other_client;
    f.peers[source] = rpc_peer_create(
        f.loop, &(struct rpc_peer_options){.address = disk_target_address(f.servers[source]),
                                           .identity = &other});
    ask.session = OTHER;
    int status = cow();
    rpc_peer_destroy(f.peers[source]);
    f.peers[source] = own;
    return status;
}

static bool source_knows_the_list(void)
{
    return f.servers[source]->allowlist.index >= f.leader.allowlist_index;
}

/* One client fills its share, and another is served. Then the first one's session ends (S12). */
static void cow_requests_are_limited(void)
{
    enum { SHARE = 8 + 64 };
    static struct answer answers[SHARE + 1];
    struct leader *l = &f.leader;
    begin();
    ask.length = 2 * BLOCK_SIZE;
    void *held = hold_new_chunk();
    for (unsigned i = 0; i <= SHARE; i++)
        send_cow(&answers[i]);
    client_await(&answers[SHARE]);
    CU_ASSERT_EQUAL(answers[SHARE].status, -ERR_BUSY);
    CU_ASSERT_EQUAL(cow_as_another_client(), 0);
    l->allowed_count--;
    l->index_ahead += 10;
    l->allowlist_index = l->table.version + l->index_ahead;
    CU_ASSERT_TRUE(run_until(source_knows_the_list, 10000));
    chunk_release(store_at(new_shard, 0), held);
    for (unsigned i = 0; i < SHARE; i++) {
        client_await(&answers[i]);
        CU_ASSERT_EQUAL(answers[i].status, -ERR_NO_SESSION);
    }
}

/* ---- copy-on-write by clone ---- */

static void begin_in_shard(void)
{
    begin();
    ask.new_inode = old_id.inode;
    new_shard = old_shard;
}

/* Expects success. True if bytes were sent to the head. */
static bool cow_sends_bytes(void)
{
    const struct disk_target *head = f.servers[member_at(old_shard, 0)];
    uint64_t before = atomic_load(&head->metrics.write_bytes);
    CU_ASSERT_EQUAL(cow(), 0);
    return atomic_load(&head->metrics.write_bytes) > before;
}

static void cow_clones_within_a_shard(void)
{
    struct block_map wanted = {0}, got;
    begin_in_shard();
    block_map_set(&wanted, 300, 310, true);
    CU_ASSERT_EQUAL(store_reserve(store_at(old_shard, 0), &old_id, &wanted), 0);
    CU_ASSERT_FALSE(cow_sends_bytes());
    expect_copies(SIZE, 0);
    const struct chunk_id id = new_id();
    CU_ASSERT(store_reserved(store_at(old_shard, 0), &id, &got) && block_map_has(&got, 309));
    ask.length = 9 * BLOCK_SIZE;
    CU_ASSERT_FALSE(cow_sends_bytes());
    expect_copies(9 * BLOCK_SIZE, 0);
    ask.length = ask.known_length = SIZE + 1;
    CU_ASSERT_EQUAL(cow(), -ERR_LOST_CHUNK); /* D8 */
}

/* F28: the head's copy is of another version. */
static void cow_copies_if_a_member_cannot_clone(void)
{
    struct store_entry e;
    begin_in_shard();
    CU_ASSERT_EQUAL_FATAL(store_stat(store_at(old_shard, 0), &old_id, &e), 0);
    e.version.seq++;
    CU_ASSERT_EQUAL(store_zero(store_at(old_shard, 0), &old_id, e.version, 0, 9000, NULL), 0);
    CU_ASSERT_TRUE(cow_sends_bytes());
    expect_copies(SIZE, 0);
    CU_ASSERT_TRUE(all_insync());
}

/* F29: the head has cloned, and the copier then fails. */
static void failed_clone_leaves_equal_copies(void)
{
    begin_in_shard();
    rot(source, 9);
    CU_ASSERT_EQUAL(cow(), -ERR_CORRUPT);
    const struct chunk_id id = new_id();
    CU_ASSERT_TRUE(copies_equal(member_at(old_shard, 0), source, &id));
}

/* F29 */
static void clone_needs_one_whole_epoch(void)
{
    static struct answer a;
    begin_in_shard();
    unsigned other = source;
    source = member_at(old_shard, 0);
    void *held = hold_new_chunk();
    send_cow(&a);
    run_ms(100);
    server_stop(other);
    CU_ASSERT_TRUE(run_until(source_knows_the_table, 10000));
    chunk_release(store_at(new_shard, 0), held);
    client_await(&a);
    CU_ASSERT_EQUAL(a.status, -ERR_UNAVAILABLE);
    CU_ASSERT_TRUE(cow_sends_bytes());
}

/* ---- hostile requests ---- */

/* The honest request, after these assignments. */
#define EXPECT_REFUSED(error, ...)               \
    do {                                         \
        const struct msg_chunk_cow honest = ask; \
        __VA_ARGS__;                             \
        CU_ASSERT_EQUAL(cow(), -(error));        \
        ask = honest;                            \
    } while (0)

static void odd_cow_requests_are_refused(void)
{
    const uint64_t exported = inode_with_prefix(old_id.inode, 1);
    begin();
    EXPECT_REFUSED(ERR_READ_ONLY, ask.session = READER);
    EXPECT_REFUSED(ERR_NO_SESSION, ask.session = OTHER);
    EXPECT_REFUSED(ERR_NO_SESSION, ask.session = ALLOWLIST_SERVERS);
    EXPECT_REFUSED(ERR_REFUSED, ask.session = TENANT, ask.new_inode = exported);
    EXPECT_REFUSED(ERR_REFUSED, ask.session = TENANT, ask.id.inode = exported);
    EXPECT_REFUSED(ERR_INVALID, ask.new_inode = old_id.inode, ask.new_generation = 0);
    EXPECT_REFUSED(ERR_INVALID, ask.new_inode = inode_with_prefix(5, PREFIX_SNAPSHOTS));
    EXPECT_REFUSED(ERR_INVALID, ask.length = CHUNK_SIZE + 1);
    EXPECT_REFUSED(ERR_STALE, ask.shard.layout = 3);
    EXPECT_REFUSED(ERR_STALE, ask.shard.layout = 200);
    f.servers[source]->config.takes_any_shard = false;
    EXPECT_REFUSED(ERR_INVALID, ask.shard.shard = new_shard);
    CU_ASSERT_EQUAL(cow(), 0);
}

static void clients_mark_no_loss(void)
{
    struct bytes body = {0};
    struct answer a;
    begin();
    encode_chunk_change(&body, &(struct msg_chunk_change){.id = old_id,
                                                          .shard = ask.shard,
                                                          .session = HONEST,
                                                          .op = 1,
                                                          .kind = CHANGE_LOSE,
                                                          .length = SIZE});
    client_call(member_at(old_shard, 0), MSG_chunk_change, &body, NULL, 0, &a);
    CU_ASSERT_EQUAL(a.status, -ERR_INVALID);
    bytes_release(&body);
}

/* E17. The made-up chunk is on no disk, and its copy-on-write must not store it as lost. */
static void clients_forge_nothing_cold(void)
{
    const uint8_t code = layout_of_code(CLASS_DEFAULT, 2, 1);
    const struct chunk_id part = part_id(&old_id, code, 0), other = {old_id.inode, 0, 99};
    struct bytes body = {0};
    struct answer a;
    begin();
    CHECK(shard_table_form(&f.leader.table, f.leader.table.version + 1, code) == 0);
    run_ms(3000);
    CU_ASSERT_EQUAL(client_write(member_at(old_shard, 0), &part, old_shard, 0, data, BLOCK_SIZE,
                                 CHUNK_WRITE_CREATE),
                    -ERR_INVALID);
    encode_chunk_write(&body,
                       &(struct msg_chunk_write){
                           .id = other,
                           .shard = {code, old_shard, f.leader.table.shards[code][old_shard].epoch},
                           .session = HONEST,
                           .op = 1,
                           .flags = CHUNK_WRITE_CREATE});
    for (unsigned i = 0; i < 3; i++) {
        client_call(i, MSG_chunk_write, &body, NULL, 0, &a);
        CU_ASSERT_NOT_EQUAL(a.status, 0);
    }
    bytes_release(&body);
    ask.cold = (struct cold){code, COPIES, SIZE, 1, 1};
    ask.keeps_damage = true;
    CU_ASSERT_EQUAL(cow(), -ERR_LOST_CHUNK);
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(store_shard_size(disk_target_store(f.servers[i]), COPIES, new_shard).chunks,
                        0);
        CU_ASSERT_EQUAL(store_shard_size(disk_target_store(f.servers[i]), code, old_shard).chunks,
                        0);
    }
}

static void clients_send_no_clone(void)
{
    const struct chunk_clone piece = {.generation = old_id.generation, .end = SIZE};
    struct bytes body = {0};
    struct answer a;
    begin_in_shard();
    encode_chunk_write(&body,
                       &(struct msg_chunk_write){.id = new_id(),
                                                 .shard = ask.shard,
                                                 .session = HONEST,
                                                 .op = 1,
                                                 .flags = CHUNK_WRITE_CREATE | CHUNK_WRITE_CLONE,
                                                 .crcs = slice_of(&piece, sizeof piece)});
    client_call(member_at(old_shard, 0), MSG_chunk_write, &body, NULL, 0, &a);
    CU_ASSERT_EQUAL(a.status, -ERR_INVALID);
    bytes_release(&body);
}

CU_TestInfo cow_tests[] = {
    {"cow_copies_to_another_shard", cow_copies_to_another_shard},
    {"unfinished_copy_is_a_draft", unfinished_copy_is_a_draft},
    {"cow_keeps_lost_blocks", cow_keeps_lost_blocks},
    {"cow_copies_no_rot", cow_copies_no_rot},
    {"cow_keeps_a_lost_end", cow_keeps_a_lost_end},
    {"cow_prefers_a_longer_copy", cow_prefers_a_longer_copy},
    {"cow_waits_for_absent_servers", cow_waits_for_absent_servers},
    {"cow_asks_a_silent_holder", cow_asks_a_silent_holder},
    {"cow_repeats_no_unanswered_write", cow_repeats_no_unanswered_write},
    {"cow_requests_are_limited", cow_requests_are_limited},
    {"cow_clones_within_a_shard", cow_clones_within_a_shard},
    {"cow_copies_if_a_member_cannot_clone", cow_copies_if_a_member_cannot_clone},
    {"failed_clone_leaves_equal_copies", failed_clone_leaves_equal_copies},
    {"clone_needs_one_whole_epoch", clone_needs_one_whole_epoch},
    {"clients_forge_nothing_cold", clients_forge_nothing_cold},
    {"clients_send_no_clone", clients_send_no_clone},
    {"odd_cow_requests_are_refused", odd_cow_requests_are_refused},
    {"clients_mark_no_loss", clients_mark_no_loss},
    CU_TEST_INFO_NULL};
