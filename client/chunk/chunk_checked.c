/* Takes or drops the bytes of a read's reply, once their CRCs are checked. */
#include "client/chunk/chunk_checked.h"

#include "client/chunk/chunk_shard.h"
#include "client/core/table.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

/* Tells the replica of its bad block. Its scrub would find it too: this only hastens the repair. */
static void report_bad_block(const struct chunk_io *io, uint32_t block)
{
    struct chunk_peer *peer = chunk_peer_find(io->c, io->target);
    if (!peer) /* it has left the table while a worker checked its reply */
        return;
    struct bytes body = {0};
    const struct shard_table *table = client_shard_table(io->c);
    uint32_t shard = shard_of(io);
    struct chain_view chain = shard_table_chain(table, warm_table_of(io), shard);
    encode_chunk_suspect(
        &body, &(struct msg_chunk_suspect){
                   .id = chunk_io_stored(io),
                   .shard = {.layout = warm_table_of(io), .shard = shard, .epoch = chain.epoch},
                   .block = block,
                   .session = io->session});
    (void)rpc_peer_send(peer->rpc, &(struct rpc_call_options){.code = MSG_chunk_suspect,
                                                              .body = bytes_slice(&body)});
    bytes_release(&body);
}

void chunk_checked_take(struct chunk_io *io, int status, uint32_t bad_block)
{
    struct net_slice checked = io->unchecked;
    io->unchecked = (struct net_slice){0};
    io->c->counters.crc_errors += status == -ERR_CORRUPT;
    if (status == -ERR_CORRUPT && io->cold.layout == 0)
        report_bad_block(io, bad_block);
    if (status != 0) {
        buf_unref(checked.buf);
        return;
    }
    io->data = checked.buf;
    io->data_size = checked.size;
    /* The last block of a packed chunk is padded in its bundle. */
    if (io->packed.bundle != 0 && io->offset + io->data_size > io->chunk_length)
        io->data_size = io->chunk_length > io->offset ? io->chunk_length - io->offset : 0;
    io->c->counters.bytes_read += io->data_size;
}
