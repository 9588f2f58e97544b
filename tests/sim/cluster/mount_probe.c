/* In the image of the mount: shows each operation on a chunk to uses.c. */
#include "client/chunk/chunk_io.h"
#include "tests/sim/cluster/probe.h"

typeof(chunk_io_start) __real_chunk_io_start, __wrap_chunk_io_start;

void __wrap_chunk_io_start(struct chunk_io *io)
{
    struct chunk_id stored = chunk_io_stored(io);
    bool changes = io->kind != CHUNK_IO_READ;
    probe_chunk_used(io->inode, &stored, io->cold.layout ? io->cold.layout : io->layout, changes);
    if (io->kind == CHUNK_IO_COW)
        probe_chunk_used(io->inode, &(struct chunk_id){io->inode, io->id.index, 0}, io->layout,
                         true);
    __real_chunk_io_start(io);
}
