/* Block checksums of write requests and of read replies. Each block has a CRC that is seeded with
 * the chunk's id and the block's number. A partial block is padded with zeros for it. In a reply,
 * the CRC 0 marks a block that was never written.
 *
 * A *job* does the same on a worker. It borrows the bytes from its operation, which cancels the job
 * before it lets go of them. */
#include <stdlib.h>
#include <string.h>

#include "client/chunk/chunk_io.h"
#include "common/base/xalloc.h"
#include "common/net/bulk.h"
#include "common/wire/prim.h"

#include "common/base/banned.h"

static void append_crc(struct bytes *out, uint32_t crc)
{
    uint8_t packed[4] = {(uint8_t)crc, (uint8_t)(crc >> 8), (uint8_t)(crc >> 16),
                         (uint8_t)(crc >> 24)};
    bytes_append(out, packed, sizeof packed);
}

/* Gathers a block that is partial or lies in several slices. */
struct partial {
    uint8_t block[BLOCK_SIZE];
    bool open;
};

static void partial_close(struct partial *p, const struct chunk_id *id, uint32_t block,
                          struct bytes *out)
{
    if (p->open)
        append_crc(out, chunk_block_crc(id, block, p->block));
    p->open = false;
}

static void partial_add(struct partial *p, uint32_t at, const uint8_t *data, uint32_t size)
{
    if (!p->open)
        memset(p->block, 0, sizeof p->block);
    p->open = true;
    memcpy(p->block + at, data, size);
}

/* Appends one CRC for each block that the slices touch. They are adjacent, and begin at `offset` of
 * the chunk. */
void chunk_crc_of_slices(const struct chunk_id *id, uint32_t offset, const struct net_slice *slices,
                         unsigned slice_count, struct bytes *ret_crcs)
{
    struct partial partial;
    partial.open = false;
    uint32_t at = offset;
    for (unsigned i = 0; i < slice_count; i++) {
        const uint8_t *data = slices[i].buf->data + slices[i].offset;
        uint32_t left = slices[i].size;
        while (left > 0) {
            uint32_t inside = at % BLOCK_SIZE;
            uint32_t piece = BLOCK_SIZE - inside < left ? BLOCK_SIZE - inside : left;
            if (inside == 0)
                partial_close(&partial, id, at / BLOCK_SIZE - 1, ret_crcs);
            if (piece == BLOCK_SIZE)
                append_crc(ret_crcs, chunk_block_crc(id, at / BLOCK_SIZE, data));
            else
                partial_add(&partial, inside, data, piece);
            at += piece;
            data += piece;
            left -= piece;
        }
    }
    partial_close(&partial, id, (at - 1) / BLOCK_SIZE, ret_crcs);
}

/* Checks the data of a reply, and zeroes its unwritten blocks. With -ERR_CORRUPT, `*ret_block` is
 * the first bad block. */
int chunk_crc_check(const struct chunk_id *id, uint32_t first_block, uint8_t *data, uint32_t size,
                    struct slice crcs, uint32_t *ret_block)
{
    uint32_t count = (size + BLOCK_SIZE - 1) / BLOCK_SIZE;
    if (crcs.size / 4 < count)
        return -ERR_PROTOCOL;
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *packed = crcs.data + (size_t)4 * i;
        uint32_t want = (uint32_t)packed[0] | (uint32_t)packed[1] << 8 | (uint32_t)packed[2] << 16 |
                        (uint32_t)packed[3] << 24;
        uint8_t *block = data + (size_t)i * BLOCK_SIZE;
        uint32_t inside = size - i * BLOCK_SIZE < BLOCK_SIZE ? size - i * BLOCK_SIZE : BLOCK_SIZE;
        if (want == 0) {
            memset(block, 0, inside); /* never written */
            continue;
        }
        uint32_t crc = inside == BLOCK_SIZE
                           ? chunk_block_crc(id, first_block + i, block)
                           : chunk_block_crc_padded(id, first_block + i, block, inside);
        if (crc != want) {
            *ret_block = first_block + i;
            return -ERR_CORRUPT;
        }
    }
    return 0;
}

/* ---- on a worker ---- */

struct crc_job {
    struct bulk_job job;
    struct chunk_io *io; /* for the loop, like the next one */
    chunk_crc_fn *done;
    struct chunk_id id;
    uint32_t offset;
    const struct net_slice *slices;
    unsigned slice_count;
    struct bytes crcs;
    int status;
    uint32_t bad_block;
};

static void run_write(struct bulk_job *job)
{
    struct crc_job *j = CONTAINER_OF(job, struct crc_job, job);
    chunk_crc_of_slices(&j->id, j->offset, j->slices, j->slice_count, &j->crcs);
}

static void run_read(struct bulk_job *job)
{
    struct crc_job *j = CONTAINER_OF(job, struct crc_job, job);
    j->status = chunk_crc_check(&j->id, j->offset / BLOCK_SIZE, j->slices->buf->data,
                                j->slices->size, bytes_slice(&j->crcs), &j->bad_block);
}

static void on_job_done(struct bulk_job *job)
{
    struct crc_job *ended = CONTAINER_OF(job, struct crc_job, job), j = *ended;
    free(ended);
    j.io->crc_job = NULL;
    if (j.io->kind == CHUNK_IO_WRITE) {
        list_remove(&j.io->node);
        j.io->crcs = j.crcs;
    } else {
        bytes_release(&j.crcs);
    }
    j.done(j.io, j.status, j.bad_block);
}

static void start_job(struct chunk_io *io, struct crc_job job)
{
    CHECK(!io->crc_job && io->crcs.size == 0);
    job.job.kind = BULK_CRC;
    job.job.done = on_job_done;
    job.io = io;
    io->crc_job = xmalloc(sizeof job);
    *io->crc_job = job;
    bulk_start(io->c->loop, &io->crc_job->job);
}

/* If a short last write with SYNC overtook an earlier one, the chunk would need a second flush. */
bool chunk_crc_needs_job(const struct chunk_io *io)
{
    LIST_EACH_OF(struct chunk_io, earlier, &io->c->peers->summing, node)
        if (chunk_id_equal(&earlier->id, &io->id))
            return true;
    return bulk_is_worth(io->c->loop, BULK_CRC, io->length);
}

void chunk_crc_start_write(struct chunk_io *io, chunk_crc_fn *done)
{
    list_append(&io->c->peers->summing, &io->node);
    start_job(io, (struct crc_job){.job.run = run_write,
                                   .done = done,
                                   .id = io->id,
                                   .offset = io->offset,
                                   .slices = io->slices,
                                   .slice_count = io->slice_count});
}

void chunk_crc_start_read(struct chunk_io *io, struct slice crcs, chunk_crc_fn *done)
{
    struct crc_job job = {.job.run = run_read,
                          .done = done,
                          .id = chunk_io_stored(io),
                          .offset = chunk_io_offset(io),
                          .slices = &io->unchecked};
    bytes_append(&job.crcs, crcs.data, crcs.size);
    start_job(io, job);
}

void chunk_crc_cancel(struct chunk_io *io)
{
    if (!io->crc_job)
        return;
    bulk_cancel(&io->crc_job->job);
    if (io->kind == CHUNK_IO_WRITE)
        list_remove(&io->node);
    bytes_release(&io->crc_job->crcs);
    free(io->crc_job);
    io->crc_job = NULL;
}
