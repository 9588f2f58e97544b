/* The shard of an operation on a chunk, by the client's present table. For chunk_io.c. */
#ifndef CAIRN_CLIENT_CHUNK_CHUNK_SHARD_H
#define CAIRN_CLIENT_CHUNK_CHUNK_SHARD_H

#include "client/chunk/chunk_io.h"
#include "client/core/table.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"

static inline uint32_t shard_of(const struct chunk_io *io)
{
    struct chunk_id id = chunk_io_stored(io);
    return ring_shard_of_chunk(id.inode, id.index, client_shard_table(io->c)->shard_count);
}

static inline uint8_t warm_table_of(const struct chunk_io *io)
{
    return io->packed.layout != 0 ? io->packed.layout : io->layout;
}

static inline uint8_t table_of(const struct chunk_io *io)
{
    return io->cold.layout != 0 ? io->cold.layout : warm_table_of(io);
}

static inline struct chain_view chain_of(const struct chunk_io *io)
{
    return io->cold.layout != 0
               ? chunk_peer_cold_readers(io, shard_of(io))
               : shard_table_chain(client_shard_table(io->c), warm_table_of(io), shard_of(io));
}

#endif
