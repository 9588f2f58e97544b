/* Translates an operation on a packed chunk into one on its bundle (chunk_io.h). */
#include "client/chunk/chunk_io.h"

#include "common/base/banned.h"

static uint32_t smaller(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

static uint32_t member_end(const struct chunk_io *io)
{
    return member_blocks(io->packed.length) * BLOCK_SIZE;
}

struct chunk_id chunk_io_stored(const struct chunk_io *io)
{
    return io->packed.bundle != 0 ? packed_bundle(&io->packed) : io->id;
}

uint32_t chunk_io_offset(const struct chunk_io *io)
{
    return io->packed.bundle != 0
               ? io->packed.block * BLOCK_SIZE + smaller(io->offset, member_end(io))
               : io->offset;
}

uint32_t chunk_io_size(const struct chunk_io *io)
{
    return io->packed.bundle != 0
               ? smaller(io->length, member_end(io) - smaller(io->offset, member_end(io)))
               : io->length;
}

uint32_t chunk_io_length_in(const struct chunk_io *io, uint32_t stored)
{
    uint32_t base = io->packed.block * BLOCK_SIZE;
    return io->packed.bundle != 0 ? smaller(stored - smaller(stored, base), io->packed.length)
                                  : stored;
}
