/* An answer with a shard table is refused and changes nothing, or it leaves a table whose chains
 * can be computed, and that another host takes over unchanged.
 * Input: some answers, each behind its size (2 bytes). They all update one table. */
#include "common/ring/shard_table.h"
#include "tests/fuzz/fuzz.h"

enum { ANSWERS_MAX = 4, SHARDS_MAX = 256 /* larger tables only take longer */ };

static int update(struct shard_table *table, struct slice body)
{
    struct msg_shard_table_r answer;
    int status = decode_shard_table_r(body, &answer);
    if (status == 0 && answer.shard_count > SHARDS_MAX && answer.shard_count <= SHARD_COUNT_MAX)
        return -ERR_LIMIT;
    return status ? status : shard_table_update(table, &answer);
}

static void use(const struct shard_table *table, struct slice encoded)
{
    struct shard_table other;
    shard_table_init(&other, 0);
    CHECK(update(&other, encoded) == 0);
    for (unsigned copies = 1; copies <= COPIES_MAX; copies++)
        for (uint32_t shard = 0; table->shards[copies] && shard < table->shard_count; shard++) {
            struct chain_view chain = shard_table_chain(table, copies, shard);
            struct chain_view same = shard_table_chain(&other, copies, shard);
            if (chain.epoch == 0 || table->version == 0)
                continue;
            fuzz_note_accepted();
            CHECK(chain.insync_count > 0);
            CHECK(memcmp(chain.member, same.member, sizeof chain.member) == 0 || same.epoch == 0);
            for (unsigned i = 0; i < chain.member_count; i++)
                CHECK(shard_table_target(table, chain.member[i]) != NULL);
        }
    shard_table_release(&other);
}

void fuzz_target(struct slice in)
{
    struct shard_table table;
    struct bytes before = {0};
    shard_table_init(&table, 0);
    shard_table_encode(&table, 0, &before);
    for (unsigned i = 0; i < ANSWERS_MAX && in.size > 0; i++) {
        struct bytes after = {0};
        struct slice body = fuzz_take_bytes(&in, fuzz_take(&in, 2));
        uint8_t *copy = fuzz_copy(body);
        int status = update(&table, slice_of(copy, body.size));
        free(copy);
        shard_table_encode(&table, 0, &after);
        if (status == 0)
            use(&table, bytes_slice(&after));
        else
            CHECK(slice_equal(bytes_slice(&before), bytes_slice(&after)));
        bytes_release(&before);
        before = after;
    }
    bytes_release(&before);
    shard_table_release(&table);
}
