/* Translates an operation on a packed chunk into one on its bundle (chunk_io.h). The chunk is a
 * member of the bundle: it begins at block `packed.block`, and has `packed.length` bytes. A chunk
 * that is not packed has `packed.bundle` 0, and needs no translation.
 *
 * A read never goes beyond the member's last block, where another file's data begins. Example: a
 * member of 5,000 bytes at block 10 has two blocks. A read of 16 KiB at offset 4,096 becomes a read
 * of 4,096 bytes at block 11 of the bundle. */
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

/* The chunk that has the bytes. */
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

/* The length of the chunk, if the stored chunk has `stored` bytes. It is too short if the bundle
 * has lost its end. */
uint32_t chunk_io_length_in(const struct chunk_io *io, uint32_t stored)
{
    uint32_t base = io->packed.block * BLOCK_SIZE;
    return io->packed.bundle != 0 ? smaller(stored - smaller(stored, base), io->packed.length)
                                  : stored;
}
