/* Fetches a peer's blocks for a repair, in runs (peer_run.h). */
#include "chunkserver/target/repair/peer_run.h"

#include "common/base/check.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

void peer_run_release(struct peer_run *run)
{
    buf_unref(run->data);
    *run = (struct peer_run){.target = 0};
}

/* Asks the peer for `count` blocks, and makes its reply the run. A malformed reply leaves none. */
static int fetch(struct co *co, struct peer_run *run, const struct wanted_block *w, uint32_t count)
{
    struct msg_repair_read ask = {.id = w->id,
                                  .shard = w->shard,
                                  .sender = co->dt->target,
                                  .offset = w->block * BLOCK_SIZE,
                                  .length = count * BLOCK_SIZE,
                                  .is_last_chance = w->is_last_chance};
    struct rpc_reply *reply = &co->reply;
    struct msg_chunk_read_r m;
    struct rpc_call_options options = {.bulk_bytes = count > 1 ? ask.length : 0};
    int status = co_call_with(co, w->target, MESSAGE_OF(repair_read, &ask), options);
    if (status != 0)
        return status;
    peer_run_release(run);
    uint32_t sent_count = reply->payload ? reply->payload_size / BLOCK_SIZE : 0;
    if (reply->code != MSG_chunk_read_r || decode_chunk_read_r(reply->body, &m) != 0 ||
        sent_count > count || reply->payload_size != sent_count * BLOCK_SIZE ||
        m.crcs.size != sent_count * sizeof *run->crcs)
        return 0;
    *run = (struct peer_run){.target = w->target,
                             .first = w->block,
                             .count = count,
                             .data = reply->payload,
                             .sent_count = sent_count,
                             .chunk_length = m.chunk_length,
                             .version = {m.version_epoch, m.version_seq},
                             .found_version = w->found_version};
    reply->payload = NULL;
    for (uint32_t i = 0; i < sent_count; i++)
        run->crcs[i] = load_u32(m.crcs.data + i * sizeof *run->crcs);
    return 0;
}

/* True if the run has this peer's answer for the block. After a write to the chunk it has not: the
 * peer would seem to be behind, although it has got that write since. */
static bool has_block(const struct peer_run *run, const struct wanted_block *w)
{
    return run->target == w->target && w->block >= run->first &&
           w->block < run->first + run->count &&
           chunk_version_compare(&run->found_version, &w->found_version) == 0;
}

/* A run is twice as long as the last one if that was used up, so that little is fetched in vain. */
static uint32_t next_count(const struct peer_run *last, const struct wanted_block *w)
{
    CHECK(w->count_max > 0);
    if (last->target != w->target || last->first + last->count != w->block ||
        last->version.epoch == 0)
        return 1;
    uint32_t count = 2 * last->count < RUN_BLOCKS_MAX ? 2 * last->count : RUN_BLOCKS_MAX;
    return count < w->count_max ? count : w->count_max;
}

/* A block beyond the end of the peer's copy is a hole. */
static struct peer_block block_of(const struct peer_run *run, uint32_t block)
{
    static const uint8_t zeros[BLOCK_SIZE];
    uint32_t i = block - run->first;
    CHECK(block >= run->first && i < run->count);
    if (i < run->sent_count)
        return (struct peer_block){run->data->data + (size_t)i * BLOCK_SIZE, run->crcs[i],
                                   run->version};
    bool is_hole = run->chunk_length <= block * BLOCK_SIZE;
    return (struct peer_block){is_hole ? zeros : NULL, 0, run->version};
}

/* One block that is bad at the peer, or may be old there, spoils a whole run. The peer is then
 * asked again, for the wanted block alone. */
int peer_run_get(struct co *co, struct peer_run *run, const struct wanted_block *w,
                 struct peer_block *ret_block)
{
    int status = 0;
    if (!has_block(run, w)) {
        uint32_t count = next_count(run, w);
        status = fetch(co, run, w, count);
        if (count > 1 && (status == -ERR_CORRUPT || (status == 0 && run->version.epoch == 0)))
            status = fetch(co, run, w, 1);
    }
    if (status == 0)
        *ret_block = has_block(run, w) ? block_of(run, w->block) : (struct peer_block){0};
    return status;
}
