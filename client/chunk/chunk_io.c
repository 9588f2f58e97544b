/* One operation on one chunk, retried until it has a reply or its deadline has passed (chunk_io.h).
 * After chunk_io_start it goes round this loop:
 *
 * 1. attempt looks up the chunk's shard, and chooses a target: the head for a write or change, and
 *    a *reader*, a member that may serve reads, for a read or a copy-on-write.
 * 2. call sends the request. The state is CALLING, and the operation is in `peers->calling`.
 * 3. on_reply checks the reply, and ends the operation on success or a final error. A read that
 *    another reader may serve returns to step 1 at once.
 * 4. Otherwise pause_io waits for a newer shard table or a short time. The state is WAITING, and
 *    step 1 follows.
 *
 * A request in flight is also cancelled and returns to step 1 if a new table or a silent server
 * makes its target the wrong one, or if its session was reverted (reroute_calls). A session is
 * *reverted* if the client's virtual machine was set back to a snapshot; its requests must not be
 * sent.
 *
 * A worker computes the CRCs of a large write before step 1, and checks those of a large read in
 * step 3. To all other code, that is only a slower network. Later writes to the chunk take the same
 * way, whatever their size, so that they leave in order.
 *
 * The callback never runs from within chunk_io_start. That is why some checks apply only in states
 * other than IDLE.
 *
 * A read remembers the readers that had a `bad` block or have `lost` the chunk, and fails when none
 * is left. -ERR_LOST_CHUNK also makes the caller fetch a new chunk map, so it is the result, too,
 * if the chunk may have moved. */
#include "client/chunk/chunk_io.h"

#include <stdlib.h>
#include <string.h>

#include "client/chunk/chunk_checked.h"
#include "client/chunk/chunk_shard.h"
#include "client/core/load.h"
#include "common/base/span.h"
#include "common/net/bulk.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"
#include "common/wire/details.h"

#include "client/core/clock.h"
#include "client/core/inode.h"
#include "client/core/table.h"
#include "client/core/upcalls.h"

#include "common/base/banned.h"

enum {
    PAUSE_FIRST_MS = 50,
    PAUSE_MAX_MS = 500,
    AVOID_MS = 2000,     /* a replica that failed is asked last for so long */
    LOOK_MS = 500,       /* a request is late after that: its server may be down in a newer table */
    READ_LATE_MS = 5000, /* without progress: the disk may hang, so another replica is asked */
};

/* A wait for a newer table. It cannot be cancelled, so it may outlive its operation. */
struct table_wait {
    struct chunk_io *io; /* NULL when cancelled */
};

static void attempt(struct chunk_io *io);
static chunk_crc_fn on_checked;

static bool goes_to_reader(const struct chunk_io *io)
{
    return io->kind == CHUNK_IO_READ || io->kind == CHUNK_IO_COW;
}

/* The bytes of data that the operation moves. A read with flags gets only CRCs or hashes. */
static uint64_t load_bytes(const struct chunk_io *io)
{
    bool has_data = io->kind == CHUNK_IO_WRITE || (io->kind == CHUNK_IO_READ && io->flags == 0);
    return has_data ? io->length : 0;
}

/* Maps a status to one for the program, which cannot act on a request to retry. */
static int final_status(int status)
{
    enum err_retry retry = err_retry(status);
    if (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK || status == -ERR_TIMEOUT)
        return status;
    return retry == RETRY_NEVER ? status : -ERR_UNAVAILABLE;
}

static void end(struct chunk_io *io, int status)
{
    struct client_call call = {.inode = io->inode};
    if (status == 0 && io->kind == CHUNK_IO_WRITE)
        call.write_bytes = io->length;
    else if (status == 0 && load_bytes(io) > 0)
        call.read_bytes = io->data_size;
    client_load_request(io->c, call, io->began_us, status);
    io->state = CHUNK_IO_ENDED;
    bytes_release(&io->crcs);
    io->done(io, status);
}

static void on_table(void *arg, int status)
{
    struct table_wait *wait = arg;
    struct chunk_io *io = wait->io;
    free(wait);
    if (!io)
        return;
    io->wait = NULL;
    if (status == -ERR_CANCELLED)
        end(io, status);
    else
        attempt(io);
}

/* Waits for a newer table, or for a random time that doubles with each try. At the deadline it ends
 * the operation with `status`, the reason for the wait. */
static void pause_io(struct chunk_io *io, int status)
{
    struct client *c = io->c;
    uint64_t now_ms = loop_now_ms();
    io->last_status = status;
    if (now_ms >= io->deadline_ms && io->state != CHUNK_IO_IDLE) { /* never from chunk_io_start */
        end(io, final_status(status));
        return;
    }
    uint64_t pause_ms = io->pause_ms / 2 + prng_below(&c->prng, io->pause_ms);
    io->pause_ms = io->pause_ms * 2 < PAUSE_MAX_MS ? io->pause_ms * 2 : PAUSE_MAX_MS;
    io->state = CHUNK_IO_WAITING;
    if (c->closing)
        return; /* the table is gone; its file is abandoned next */
    struct table_wait *wait = calloc(1, sizeof *wait);
    CHECK(wait);
    wait->io = io;
    io->wait = wait;
    uint64_t until_ms = now_ms + pause_ms;
    client_newer_table(c, io->table_version,
                       until_ms < io->deadline_ms ? until_ms : io->deadline_ms, on_table, wait);
}

/* ---- replies ---- */

/* Takes the reply to a read of CRCs or hashes. `io->data` stays NULL if it has none. */
static int take_crcs(struct chunk_io *io, struct slice crcs)
{
    size_t count = crcs.size / sizeof(uint32_t);
    bool are_crcs = crcs.size % sizeof(uint32_t) == 0 && count <= io->length / BLOCK_SIZE;
    if (io->flags & CHUNK_READ_HASHES ? crcs.size != sizeof(struct span_hashes) : !are_crcs)
        return -ERR_PROTOCOL;
    if (count == 0)
        return 0;
    io->data = buf_create(crcs.size);
    io->data_size = (uint32_t)crcs.size;
    memcpy(io->data->data, crcs.data, crcs.size);
    return 0;
}

/* With 0, a worker may still be checking the bytes: io->crc_job. */
static int take_read(struct chunk_io *io, struct rpc_reply *reply)
{
    struct msg_chunk_read_r r;
    if (reply->code != MSG_chunk_read_r)
        return -ERR_PROTOCOL;
    int status = decode_chunk_read_r(reply->body, &r);
    if (status != 0 || reply->payload_size > chunk_io_size(io))
        return -ERR_PROTOCOL;
    r.chunk_length = chunk_io_length_in(io, r.chunk_length);
    /* The copy is shorter than an acknowledged write has made the chunk, and the read needs the
     * missing part. That must not read as zeros. */
    if (r.chunk_length < io->known_length &&
        r.chunk_length < io->offset + io->length - io->unwanted)
        return -ERR_LOST_CHUNK; /* D8: a power cut has taken its end */
    io->version = (struct chunk_version){r.version_epoch, r.version_seq};
    io->chunk_length = r.chunk_length;
    if (io->flags & (CHUNK_READ_CRCS | CHUNK_READ_HASHES))
        return take_crcs(io, r.crcs);
    if (!reply->payload)
        return 0;
    io->unchecked = (struct net_slice){.buf = reply->payload, .size = reply->payload_size};
    reply->payload = NULL;
    if (bulk_is_worth(io->c->loop, BULK_CRC, io->unchecked.size)) {
        chunk_crc_start_read(io, r.crcs, on_checked);
        return 0;
    }
    struct chunk_id id = chunk_io_stored(io);
    uint32_t bad_block = 0;
    status = chunk_crc_check(&id, chunk_io_offset(io) / BLOCK_SIZE, io->unchecked.buf->data,
                             io->unchecked.size, r.crcs, &bad_block);
    chunk_checked_take(io, status, bad_block);
    return status;
}

/* A reservation that lacks space is repeated as a new operation if the server is about to free
 * some, and there is time left. */
static int take_write(struct chunk_io *io, const struct rpc_reply *reply)
{
    struct msg_chunk_write_r r;
    if (reply->code != MSG_chunk_write_r || decode_chunk_write_r(reply->body, &r) != 0)
        return -ERR_PROTOCOL;
    if (io->kind == CHUNK_IO_WRITE)
        io->c->counters.bytes_written += io->length;
    io->version_epoch = r.version_epoch;
    io->version_seq = r.version_seq;
    io->blocks = r.blocks;
    io->reserved = r.reserved != 0;
    bool lacks_space = io->reserve_end > io->reserve_first && !io->reserved;
    if (!lacks_space || !r.frees_space || loop_now_ms() + 2 * PAUSE_MAX_MS >= io->deadline_ms)
        return 0;
    io->op = ++io->c->peers->next_op; /* the chain would only repeat its reply */
    return -ERR_BUSY;
}

/* True if a sync has succeeded, but the writes that it is for may be lost: the shard has had a
 * power cut (`forgot_epoch`) since the oldest of them. The head replies in the epoch of the
 * request, so the table of that request is the one to check. */
static bool is_forgotten(const struct chunk_io *io)
{
    return io->since_epoch != 0 && io->since_epoch < io->forgot_epoch;
}

static void remember(uint32_t *ids, unsigned *count, uint32_t id)
{
    for (unsigned i = 0; i < *count; i++)
        if (ids[i] == id)
            return;
    if (*count < COPIES_MAX)
        ids[(*count)++] = id;
}

/* `is_remote`: the status is the server's own, not that of the connection or of this client's
 * checks. */
static void failed_read(struct chunk_io *io, int status, bool is_remote)
{
    struct chunk_peer *peer = chunk_peer_find(io->c, io->target);
    if (status == -ERR_CORRUPT)
        remember(io->bad, &io->bad_count, io->target);
    else if (status == -ERR_LOST_CHUNK)
        remember(io->lost, &io->lost_count, io->target);
    else if (peer)
        peer->avoid_until_ms = loop_now_ms() + AVOID_MS;
    bool is_final = is_remote && err_retry(status) == RETRY_NEVER && status != -ERR_IO;
    if (is_final)
        end(io, status);
    else if (err_retry(status) == RETRY_LATER && status != -ERR_TIMEOUT)
        pause_io(io, status);
    else {
        io->last_status = status;
        attempt(io);
    }
}

static void succeed(struct chunk_io *io)
{
    struct chunk_peer *peer = chunk_peer_find(io->c, io->target);
    CHECK(!io->crc_job && !io->unchecked.buf);
    if (peer)
        peer->avoid_until_ms = 0;
    end(io, is_forgotten(io) ? -ERR_FORGOTTEN : 0);
}

static void on_checked(struct chunk_io *io, int status, uint32_t bad_block)
{
    chunk_checked_take(io, status, bad_block);
    if (status == 0)
        succeed(io);
    else
        failed_read(io, status, false);
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct chunk_io *io = arg;
    struct client *c = io->c;
    list_remove(&io->node);
    struct chunk_peer *peer = chunk_peer_find(io->c, io->target);
    int status = reply->status;
    io->rpc_id = 0;
    if (peer)
        peer->flying_bytes -= load_bytes(io);
    if (reply->table_version != 0)
        client_heard_table(c, reply->table_version);
    bool answered = status == 0;
    if (answered && io->kind != CHUNK_IO_COW)
        status = io->kind == CHUNK_IO_READ ? take_read(io, reply) : take_write(io, reply);
    if (io->crc_job)
        return; /* on_checked continues */
    if (reply->is_remote && status == -ERR_NO_SESSION) {
        /* The leader says whether the session has ended, and session_lost then cancels the write.
         * If it failed now, a program would start again in the same dead session. A change
         * waits for that verdict, too, so that its resize can tell the cause, and start again. */
        session_want_reclaim(c);
        bool awaits_verdict = io->kind == CHUNK_IO_CHANGE && io->session == c->session.id;
        if (io->kind == CHUNK_IO_READ || io->kind == CHUNK_IO_WRITE || io->outlives_session ||
            awaits_verdict)
            pause_io(io, -ERR_UNAVAILABLE);
        else
            end(io, -ERR_IO);
    } else if (status == 0) {
        succeed(io);
    } else if (io->kind == CHUNK_IO_READ) {
        failed_read(io, status, reply->is_remote && !answered);
    } else if (io->kind == CHUNK_IO_COW || (reply->is_remote && (err_retry(status) == RETRY_NEVER ||
                                                                 status == -ERR_LOST_CHUNK))) {
        end(io, status);
    } else if (reply->status == -ERR_BUSY && strcmp(reply->detail, DETAIL_AWAITS_SPACE) == 0) {
        pause_io(io, -ERR_NO_SPACE); /* which is the result if the wait is in vain */
    } else {
        /* B36: a change that has timed out may still be in the connection's buffers. It would
         * arrive when the path recovers, and overwrite what another mount has written since. A
         * reset discards it. That comes last, because its callbacks may free the operation. */
        bool is_sync = io->kind == CHUNK_IO_CHANGE && io->change == CHANGE_SYNC;
        struct rpc_peer *stuck = status == -ERR_TIMEOUT && !is_sync && peer ? peer->rpc : NULL;
        pause_io(io, status);
        if (stuck && rpc_peer_is_up(stuck))
            rpc_peer_reset(stuck, "did not answer a write in time");
    }
}

/* ---- requests ---- */

static void encode(struct chunk_io *io, struct wire_shardref shard, struct bytes *body,
                   struct rpc_call_options *options)
{
    switch (io->kind) {
    case CHUNK_IO_WRITE:
        options->code = MSG_chunk_write;
        options->payload = io->slices;
        options->payload_count = io->slice_count;
        encode_chunk_write(body, &(struct msg_chunk_write){.id = io->id,
                                                           .shard = shard,
                                                           .session = io->session,
                                                           .op = io->op,
                                                           .offset = io->offset,
                                                           .length = io->length,
                                                           .flags = io->flags,
                                                           .crcs = bytes_slice(&io->crcs),
                                                           .known_length = io->known_length});
        return;
    case CHUNK_IO_READ:
        if (io->cold.layout != 0) {
            options->code = MSG_cold_read;
            shard.layout = io->cold.layout;
            encode_cold_read(body, &(struct msg_cold_read){.id = chunk_io_stored(io),
                                                           .shard = shard,
                                                           .cold = io->cold,
                                                           .offset = chunk_io_offset(io),
                                                           .length = chunk_io_size(io),
                                                           .flags = (uint8_t)io->flags,
                                                           .session = io->session});
            return;
        }
        options->code = MSG_chunk_read;
        encode_chunk_read(body, &(struct msg_chunk_read){.id = chunk_io_stored(io),
                                                         .shard = shard,
                                                         .offset = chunk_io_offset(io),
                                                         .length = chunk_io_size(io),
                                                         .flags = (uint8_t)io->flags,
                                                         .session = io->session});
        return;
    case CHUNK_IO_CHANGE:
        options->code = MSG_chunk_change;
        encode_chunk_change(body, &(struct msg_chunk_change){.id = io->id,
                                                             .shard = shard,
                                                             .session = io->session,
                                                             .op = io->op,
                                                             .kind = (uint8_t)io->change,
                                                             .offset = io->offset,
                                                             .length = io->length,
                                                             .if_epoch = io->version.epoch,
                                                             .if_seq = io->version.seq});
        return;
    case CHUNK_IO_COW:
        options->code = MSG_chunk_cow;
        bool is_single = packed_is_single(&io->packed);
        encode_chunk_cow(body, &(struct msg_chunk_cow){.id = chunk_io_stored(io),
                                                       .shard = shard,
                                                       .session = io->session,
                                                       .new_inode = io->inode,
                                                       .new_generation = io->new_generation,
                                                       .length = io->length,
                                                       .known_length = io->known_length,
                                                       .keeps_damage = io->keeps_damage,
                                                       .cold = io->cold,
                                                       .base = io->packed.block * BLOCK_SIZE,
                                                       .packed_length = io->packed.length,
                                                       .new_index = is_single ? io->id.index : 0,
                                                       .new_layout = is_single ? io->layout : 0,
                                                       .frees_source = io->frees_source});
        return;
    }
    UNREACHABLE("chunk io %d", io->kind);
}

/* Time in which data moves does not count towards the deadline, or a slow link would carry
 * everything twice (B21). That holds only for the first tries, so that every operation ends
 * (P6). */
static void on_progress(void *arg)
{
    struct chunk_io *io = arg;
    uint64_t now_ms = loop_now_ms();
    if (io->tries <= COPIES_MAX)
        io->deadline_ms += now_ms - io->moved_ms;
    io->moved_ms = now_ms;
    if (io->progress)
        io->progress(io);
}

/* A read gives up on one reader after READ_LATE_MS without progress. For a cold chunk each try gets
 * longer, because its reader may be waiting for a silent member. */
static uint64_t deadline_of_try(const struct chunk_io *io)
{
    uint64_t late_ms = loop_now_ms() + READ_LATE_MS * (io->cold.layout != 0 ? io->tries + 1ul : 1);
    return io->kind == CHUNK_IO_READ && late_ms < io->deadline_ms ? late_ms : io->deadline_ms;
}

static void call(struct chunk_io *io, struct chunk_peer *peer, struct wire_shardref shard)
{
    struct bytes body = {0};
    struct rpc_call_options options = {.deadline_ms = deadline_of_try(io),
                                       .is_patient = true,
                                       .progress = on_progress,
                                       .bulk_bytes = (uint32_t)load_bytes(io),
                                       .needs_admission = io->kind != CHUNK_IO_READ};
    const struct client_file *f = file_find(io->c, io->inode);
    /* Read again for each try: more may have been acknowledged, and lost, since the last one. */
    io->known_length = f ? chunk_map_length(file_map(f), io->id.index, io->id.generation) : 0;
    encode(io, shard, &body, &options);
    options.body = bytes_slice(&body);
    if (io->tries++ > 0)
        io->c->counters.data_repeats++;
    io->state = CHUNK_IO_CALLING;
    io->target = peer->target;
    io->epoch = shard.epoch;
    peer->flying_bytes += load_bytes(io);
    io->rpc_id = rpc_call(peer->rpc, &options, on_reply, io);
    io->called_ms = io->moved_ms = loop_now_ms();
    list_append(&io->c->peers->calling, &io->node);
    if (!loop_timer_is_running(&io->c->peers->timer))
        loop_timer_start_ms(&io->c->peers->timer, LOOK_MS);
    bytes_release(&body);
}

/* True if a read names a layout that has no shards any more: its file has moved since the chunk map
 * was fetched. The client's table must be current, because the layout's shards may have been formed
 * in a newer one. */
static bool has_moved_away(const struct chunk_io *io)
{
    const struct client_table *t = &io->c->table;
    return io->kind == CHUNK_IO_READ && t->heard <= t->version &&
           shard_table_is_gone(t->table, table_of(io));
}

/* True if the caller should fetch a new chunk map instead of waiting: the replicas or parts are out
 * of reach, and a newer map may name other parts, or a bundle (E4). */
static bool may_have_moved(const struct chunk_io *io, const struct chain_view *chain)
{
    const struct shard_table *t = client_shard_table(io->c);
    if (!io->map_may_be_stale || io->cold.layout != 0)
        return io->map_may_be_stale && chain->reader_count == 0;
    return chain->reader_count == 0 ||
           shard_table_target(t, chain->reader[0])->state != TARGET_UP ||
           shard_proof(shard_table_shard(t, warm_table_of(io), shard_of(io))).waits;
}

static void attempt(struct chunk_io *io)
{
    struct client *c = io->c;
    io->table_version = c->table.version;
    /* A copy-on-write is sent only once. Its caller retries with a new generation. */
    if (io->kind == CHUNK_IO_COW && io->tries > 0) {
        end(io, -ERR_UNAVAILABLE);
        return;
    }
    /* A read goes by whatever session there is; a write that began in one must not outlive it. */
    if (io->kind == CHUNK_IO_READ || io->outlives_session || io->session == 0)
        io->session = c->session.id;
    if (io->session == 0) {
        if (c->session.over && io->state != CHUNK_IO_IDLE) /* there will be none */
            end(io, -ERR_UNAVAILABLE);
        else
            pause_io(io, -ERR_UNAVAILABLE);
        return;
    }
    if (io->session == c->session.reverted) {
        end(io, -ERR_IO);
        return;
    }
    if (c->closing || loop_now_ms() >= io->deadline_ms) {
        pause_io(io, io->last_status);
        return;
    }
    const struct shard_table *table = client_shard_table(c);
    struct wire_shardref shard = {.layout = warm_table_of(io)};
    struct chain_view chain = {0};
    if (table->version != 0) {
        shard.shard = shard_of(io);
        chain = chain_of(io);
        shard.epoch = chain.epoch;
        io->forgot_epoch = chain.forgot_epoch;
        io->first_epoch = io->first_epoch != 0 ? io->first_epoch : chain.epoch;
    }
    /* Never from chunk_io_start. */
    if (io->state == CHUNK_IO_WAITING && (has_moved_away(io) || may_have_moved(io, &chain))) {
        end(io, -ERR_LOST_CHUNK);
        return;
    }
    if (chain.insync_count == 0) {
        pause_io(io, -ERR_UNAVAILABLE);
        return;
    }
    if (io->kind == CHUNK_IO_READ && chunk_peer_is_none_left(io, &chain)) {
        end(io, io->bad_count ? -ERR_CORRUPT : -ERR_LOST_CHUNK);
        return;
    }
    uint32_t target = chain.member[0];
    if (io->kind == CHUNK_IO_READ)
        target = chunk_peer_choose(c, chain.reader, chain.reader_count, io);
    if (io->kind == CHUNK_IO_COW && chain.reader_count > 0)
        target = chain.reader[io->turn % chain.reader_count];
    struct chunk_peer *peer = chunk_peer_get(c, target);
    bool is_avoided = peer && peer->avoid_until_ms > loop_now_ms();
    /* If a read has just failed and the best reader left has failed recently, too, pause first. */
    if (!peer || (is_avoided && io->kind == CHUNK_IO_READ && io->state == CHUNK_IO_CALLING))
        pause_io(io, io->last_status);
    else
        call(io, peer, shard);
}

static void on_summed(struct chunk_io *io, int status, uint32_t bad_block)
{
    (void)status, (void)bad_block;
    attempt(io);
}

/* A reservation sends its map of blocks in the place of the CRCs. */
void chunk_io_start(struct chunk_io *io)
{
    io->began_us = loop_now_us();
    struct client *c = io->c;
    CHECK(io->state == CHUNK_IO_IDLE && io->length <= CHUNK_SIZE &&
          io->offset <= CHUNK_SIZE - io->length);
    io->session = c->session.id;
    io->op = ++c->peers->next_op;
    if (io->deadline_ms == 0)
        io->deadline_ms = client_deadline(c);
    io->pause_ms = PAUSE_FIRST_MS;
    list_init(&io->node);
    io->last_status = -ERR_UNAVAILABLE;
    bool has_data = io->kind == CHUNK_IO_WRITE && io->slice_count > 0;
    if (has_data && chunk_crc_needs_job(io)) {
        CHECK(io->reserve_end <= io->reserve_first);
        io->state = CHUNK_IO_WAITING;
        chunk_crc_start_write(io, on_summed);
        return;
    }
    if (io->kind == CHUNK_IO_WRITE)
        chunk_crc_of_slices(&io->id, io->offset, io->slices, io->slice_count, &io->crcs);
    if (io->reserve_end > io->reserve_first) {
        struct block_map map = {0};
        block_map_set(&map, io->reserve_first, io->reserve_end, true);
        bytes_append(&io->crcs, &map, sizeof map);
    }
    attempt(io);
}

static void cancel_request(struct chunk_io *io)
{
    struct chunk_peer *peer = chunk_peer_find(io->c, io->target);
    (void)rpc_cancel(peer->rpc, io->rpc_id);
    peer->flying_bytes -= load_bytes(io);
    io->rpc_id = 0;
    list_remove(&io->node);
}

/* True if the request's server is still the right one. */
static bool may_answer(const struct chunk_io *io, uint64_t unused)
{
    (void)unused;
    const struct shard_table *table = client_shard_table(io->c);
    struct chain_view chain = chain_of(io);
    const struct target *target = shard_table_target(table, io->target);
    if (!target || target->state != TARGET_UP)
        return false;
    if (io->kind == CHUNK_IO_WRITE && io->epoch != chain.epoch &&
        rpc_call_is_held(chunk_peer_find(io->c, io->target)->rpc, io->rpc_id))
        return false; /* its data would travel only to be refused */
    if (!goes_to_reader(io))
        return chain.insync_count > 0 && chain.member[0] == io->target;
    for (unsigned i = 0; i < chain.reader_count; i++)
        if (chain.reader[i] == io->target)
            return true;
    return false;
}

typedef bool may_stay_fn(const struct chunk_io *io, uint64_t key);

/* Cancels each request in flight for which `may_stay` is false, and attempts its operation again.
 * It works through a separate list, because a callback may cancel or add others. */
static void reroute_calls(struct client *c, may_stay_fn *may_stay, uint64_t key)
{
    struct list *calling = &c->peers->calling, round;
    list_init(&round);
    while (!list_empty(calling)) {
        struct list *node = calling->next;
        list_remove(node);
        list_append(&round, node);
    }
    while (!list_empty(&round)) {
        struct chunk_io *io = CONTAINER_OF(round.next, struct chunk_io, node);
        list_remove(&io->node);
        list_append(calling, &io->node);
        if (may_stay(io, key))
            continue;
        cancel_request(io);
        io->last_status = -ERR_UNAVAILABLE;
        if (io->kind == CHUNK_IO_READ)
            chunk_peer_find(c, io->target)->avoid_until_ms = loop_now_ms() + AVOID_MS;
        attempt(io);
    }
}

static bool is_elsewhere(const struct chunk_io *io, uint64_t target)
{
    return !goes_to_reader(io) || io->target != target;
}

void chunk_io_silent(struct client *c, uint32_t target)
{
    reroute_calls(c, is_elsewhere, target);
}

static bool is_of_other_session(const struct chunk_io *io, uint64_t session)
{
    return io->session != session;
}

void chunk_io_drop_reverted(struct client *c)
{
    reroute_calls(c, is_of_other_session, c->session.reverted);
}

/* Resending is safe: a write that arrives late at the former head has an older epoch, and is
 * refused there. */
void chunk_io_table_changed(struct client *c)
{
    reroute_calls(c, may_answer, 0);
    chunk_peers_drop_removed(c);
}

/* Reports late requests to the leader. A client that waits for a dead server would not hear of a
 * newer table otherwise. The leader also checks whether one of the servers is slow. */
void chunk_io_look(void *arg)
{
    struct client *c = arg;
    const struct list *calling = &c->peers->calling;
    if (list_empty(calling) || c->closing)
        return;
    uint64_t now_ms = loop_now_ms();
    loop_timer_start_ms(&c->peers->timer, LOOK_MS);
    const struct chunk_io *oldest = CONTAINER_OF(calling->next, struct chunk_io, node);
    if (now_ms >= oldest->called_ms + LOOK_MS)
        client_tell_late(c, table_of(oldest), shard_of(oldest));
}

void chunk_io_cancel(struct chunk_io *io)
{
    if (io->state == CHUNK_IO_CALLING && io->rpc_id != 0)
        cancel_request(io);
    chunk_crc_cancel(io);
    buf_unref(io->unchecked.buf);
    io->unchecked = (struct net_slice){0};
    if (io->wait)
        io->wait->io = NULL;
    io->wait = NULL;
    io->state = CHUNK_IO_ENDED;
    bytes_release(&io->crcs);
}
