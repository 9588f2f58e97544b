/* Chunkservers that only say what real ones would (daemon_servers.h). */
#include "tests/unit/metaserver/daemon_servers.h"

struct server servers[TARGETS] = {{.name = "a"}, {.name = "b"}, {.name = "c"}};
struct shard_table table;
uint64_t scale = 1;
const struct server *behind;
bool has_losses;

void enroll(struct server *s)
{
    struct bytes body = {0};
    struct msg_target_register_r r;
    struct answer *answer;
    uint64_t begun = loop_now_ms();
    const char *name = s->name;
    s->uuid = (struct uuid){{(uint8_t)name[0]}};
    s->incarnation = 1 + s->power_cuts;
    do { /* a brand-new cluster is not there until its first entry is applied */
        pause_ms(20);
        body = (struct bytes){0};
        ENCODE(target_register, &body, .uuid = s->uuid, .incarnation = s->incarnation,
               .memory_since = s->power_cuts ? s->incarnation : 0, .name = slice_str(name),
               .address = slice_str(name), .host = slice_str(name), .bytes_total = 100000);
        answer = ask_as_chunkserver(MSG_target_register, &body);
    } while ((answer->status == -ERR_UNAVAILABLE || answer->status == -ERR_BUSY) &&
             loop_now_ms() - begun < WAIT_MS);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(target_register_r, answer, &r), 0);
    s->id = r.target;
}

void learn_table(void)
{
    struct bytes body = {0};
    struct msg_shard_table_r r;
    if (table.shard_count == 0)
        shard_table_init(&table, SHARDS);
    ENCODE(shard_table, &body, .since = table.version);
    struct answer *answer = ask_as_chunkserver(MSG_shard_table, &body);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(shard_table_r, answer, &r), 0);
    CU_ASSERT_EQUAL_FATAL(shard_table_update(&table, &r), 0);
}

uint32_t slots_of(uint32_t target)
{
    uint32_t count = 0;
    enum slot_state state;
    for (uint32_t n = 0; table.shards[2] && n < SHARDS; n++)
        count += shard_has_member(&table.shards[2][n], 2, target, &state);
    return count;
}

void beat(struct server *s)
{
    struct bytes body = {0};
    struct msg_heartbeat_r r;
    uint64_t slots = slots_of(s->id);
    ENCODE(heartbeat, &body, .target = s->id, .incarnation = s->incarnation,
           .figures = {.bytes_total = 100000 * scale,
                       .bytes_used = slots * SLOT_BYTES * scale,
                       .bytes_reserve = 5000 * scale,
                       .chunks = slots * SLOT_CHUNKS,
                       .stray_chunks = 7,
                       .stray_bytes = 77,
                       .chunk_bytes = slots * SLOT_BYTES * scale,
                       .lost_chunks = has_losses,
                       .resync_bytes = s->sent},
           .index_seen = s->clean_index, .clean_index = s->clean_index,
           .stray_worth = has_losses ? STRAYS_NEEDED : STRAYS_SPARE,
           .table_version = s == behind ? 1 : table.version);
    struct answer *answer = ask_as_chunkserver(MSG_heartbeat, &body);
    if (answer->status != 0)
        return; /* a new leader */
    CU_ASSERT_EQUAL_FATAL(DECODE(heartbeat_r, answer, &r), 0);
    s->background_rate = r.background_rate;
    s->index = r.index;
    s->hurry = r.hurry != 0;
    if (r.lease_ms == 0) /* it was silent for too long */
        enroll(s);
}

void beat_all(void)
{
    learn_table();
    for (unsigned i = 0; i < TARGETS; i++)
        beat(&servers[i]);
}

static void report(uint32_t n, uint32_t target, enum shard_report_kind kind, uint32_t reporter)
{
    struct bytes body = {0};
    struct rec_shard_report row = {.layout = 2,
                                   .shard = n,
                                   .epoch = table.shards[2][n].epoch,
                                   .target = target,
                                   .kind = (uint8_t)kind,
                                   .reporter = reporter,
                                   .chunks = SLOT_CHUNKS,
                                   .bytes = SLOT_BYTES};
    ENCODE(shard_reports, &body, .reports = {.count = 1, .items = &row});
    (void)ask_as_chunkserver(MSG_shard_reports, &body);
}

unsigned work(unsigned most)
{
    unsigned done = 0;
    for (uint32_t n = 0; table.shards[2] && n < SHARDS && done < most; n++) {
        struct chain_view chain = shard_table_chain(&table, 2, n);
        uint32_t source = chain.insync_count ? chain.member[chain.insync_count - 1] : 0;
        if (chain.leaving) {
            report(n, chain.leaving, REPORT_LEFT, chain.leaving);
        } else if (chain.member_count > chain.insync_count) {
            for (unsigned i = 0; i < TARGETS; i++)
                servers[i].sent += servers[i].id == source ? SLOT_BYTES : 0;
            report(n, chain.member[chain.insync_count], REPORT_SYNCED, source);
        } else {
            continue;
        }
        done++;
    }
    return done;
}

void come_to_rest(void)
{
    uint64_t begun = loop_now_ms();
    unsigned at_rest = 0;
    while (at_rest < 5 && loop_now_ms() - begun < WAIT_MS) {
        beat_all();
        at_rest = work(SHARDS) == 0 ? at_rest + 1 : 0;
        pause_ms(50);
    }
    CU_ASSERT_EQUAL(at_rest, 5);
}
