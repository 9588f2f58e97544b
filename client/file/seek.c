/* Finds data and holes (SEEK_DATA, SEEK_HOLE), and gets the hashes of a span of a file.
 *
 * The file is flushed first, so that the chunkservers have all its data. search then skips the
 * chunks that the map lacks, which are holes. For any other chunk it reads only the CRCs, because a
 * block has a CRC other than 0 exactly if it has data. on_crcs either finds the block, or
 * continues the search after the range that it has read.
 *
 * A request for hashes (`hashed` is set) takes the same path, but asks only once, and the
 * chunkserver computes the hashes.
 *
 * As for a read, a missing chunk may have moved. So the chunk map is fetched again, and the chunk
 * is lost only if a map from after the miss still names it. */
#include <stdlib.h>
#include <string.h>

#include "client/file/data.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"

#include "common/base/banned.h"

/* The span of the first query, and its growth. A short reply is enough where data and holes
 * alternate closely. Elsewhere a few long queries should do. */
enum { SPAN_FIRST = 1 << 20, SPAN_GROWTH = 8 };

struct seek {
    struct list node;      /* fd->seeks */
    struct client_file *f; /* a reference */
    enum client_seek what;
    uint64_t offset; /* the search has found nothing before it */
    uint32_t span;
    uint64_t abandons; /* of the file's data, at the start */
    bool refreshed, refreshing, abandoned;
    struct chunk_misses misses;
    uint64_t deadline_ms;
    struct chunk_io io;
    client_seek_fn *done;
    client_hashes_fn *hashed; /* in place of `done` and `what` */
    void *arg;
};

static void seek_free(struct seek *seek)
{
    struct client_file *f = seek->f;
    list_remove(&seek->node);
    free(seek);
    file_drop(f);
}

static void call_back(const struct seek *seek, int status, uint64_t offset)
{
    static const struct span_hashes hole;
    if (seek->hashed)
        seek->hashed(seek->arg, status, &hole, offset);
    else
        seek->done(seek->arg, status, offset);
}

static void finish(struct seek *seek, int status, uint64_t offset)
{
    call_back(seek, status, offset);
    seek_free(seek);
}

static void search(struct seek *seek);

static void on_refreshed(void *arg, int status)
{
    struct seek *seek = arg;
    seek->refreshing = false;
    if (seek->abandoned)
        seek_free(seek);
    else if (status != 0)
        finish(seek, status, 0);
    else
        search(seek);
}

/* The chunks may have moved to another table, or are not known yet. */
static void refresh(struct seek *seek)
{
    seek->refreshed = seek->refreshing = true;
    file_refresh(seek->f, seek->deadline_ms, on_refreshed, seek);
}

/* Returns the index of the first block in the requested range that is data, or a hole, as wanted.
 * Returns the number of blocks if there is none. The blocks beyond the chunk's end are holes. */
static uint32_t find_block(const struct seek *seek)
{
    const struct chunk_io *io = &seek->io;
    uint32_t count = io->length / BLOCK_SIZE, known = io->data_size / (uint32_t)sizeof(uint32_t);
    bool wants_data = seek->what == CLIENT_SEEK_DATA;
    for (uint32_t i = 0; i < known; i++) {
        const uint8_t *crc = io->data->data + (size_t)i * sizeof(uint32_t);
        if (((crc[0] | crc[1] | crc[2] | crc[3]) != 0) == wants_data)
            return i;
    }
    return wants_data ? count : known;
}

static void finish_hashes(struct seek *seek)
{
    struct span_hashes hashes;
    memcpy(&hashes, seek->io.data->data, sizeof hashes);
    buf_unref(seek->io.data);
    seek->hashed(seek->arg, 0, &hashes, seek->offset + SPAN_BYTES);
    seek_free(seek);
}

static void on_crcs(struct chunk_io *io, int status)
{
    struct seek *seek = CONTAINER_OF(io, struct seek, io);
    uint64_t from = (uint64_t)io->id.index * CHUNK_SIZE + io->offset;
    if (status == -ERR_LOST_CHUNK && !(seek->refreshed && chunk_misses_add(&seek->misses))) {
        refresh(seek);
        return;
    }
    if (status != 0) {
        finish(seek, status, 0);
        return;
    }
    if (seek->hashed) {
        finish_hashes(seek);
        return;
    }
    uint32_t block = find_block(seek);
    uint64_t at = from + (uint64_t)block * BLOCK_SIZE;
    buf_unref(io->data);
    if (at > seek->offset)
        seek->offset = at;
    if (block < io->length / BLOCK_SIZE && seek->offset < file_size(seek->f))
        finish(seek, 0, seek->offset);
    else
        search(seek);
}

static void ask_chunk(struct seek *seek)
{
    struct client_file *f = seek->f;
    struct chunk_place place = file_locate(f, seek->offset / BLOCK_SIZE * BLOCK_SIZE);
    seek->io = (struct chunk_io){
        .c = f->c,
        .kind = CHUNK_IO_READ,
        .flags = seek->hashed ? CHUNK_READ_HASHES : CHUNK_READ_CRCS,
        .inode = f->inode,
        .id = place.id,
        .layout = place.layout,
        .cold = place.cold,
        .packed = place.packed,
        .offset = place.offset,
        .length = place.length < seek->span ? place.length : seek->span,
        .map_may_be_stale = !seek->refreshed,
        .deadline_ms = seek->deadline_ms,
        .done = on_crcs,
    };
    if (seek->refreshed)
        chunk_misses_try(&seek->misses, file_map(f));
    if (seek->span < CHUNK_SIZE && !seek->hashed)
        seek->span *= SPAN_GROWTH;
    chunk_io_start(&seek->io);
}

/* Continues from `seek->offset`: ends the seek if the map is enough, or else asks a chunkserver. */
static void search(struct seek *seek)
{
    struct client_file *f = seek->f;
    uint64_t size = file_size(f);
    bool wants_data = seek->what == CLIENT_SEEK_DATA;
    if (file_map_is_old(f) && !seek->refreshed) {
        refresh(seek);
        return;
    }
    if (seek->hashed && file_locate(f, seek->offset).exists) {
        ask_chunk(seek);
        return;
    }
    if (!seek->hashed && seek->offset < size &&
        f->attr.blocks >= (size + BLOCK_SIZE - 1) / BLOCK_SIZE) {
        finish(seek, 0, wants_data ? seek->offset : size); /* it has no holes */
        return;
    }
    /* No slot: a hole of a whole chunk. */
    while (seek->offset < size && wants_data && !file_locate(f, seek->offset).exists)
        seek->offset += file_locate(f, seek->offset).length;
    if (seek->hashed)
        finish(seek, 0, seek->offset);
    else if (seek->offset >= size)
        finish(seek, wants_data ? -ERR_NO_ADDRESS : 0, size);
    else if (!file_locate(f, seek->offset).exists)
        finish(seek, 0, seek->offset);
    else
        ask_chunk(seek);
}

/* An error of the flush is kept with the file. It ends the seek only if data is still under way,
 * because that would look like a hole. */
static void on_flushed(void *arg, int status)
{
    struct seek *seek = arg;
    struct file_data *fd = seek->f->data;
    if (fd->abandons != seek->abandons || (status != 0 && fd->piece_count != 0)) {
        finish(seek, status, 0);
        return;
    }
    list_append(&fd->seeks, &seek->node);
    if (seek->offset >= file_size(seek->f))
        finish(seek, -ERR_NO_ADDRESS, 0);
    else
        search(seek);
}

static void begin(struct client_handle *h, struct seek like)
{
    CHECK_OBJ(h, CLIENT_HANDLE_MAGIC);
    struct seek *seek = xmalloc(sizeof *seek);
    *seek = like;
    seek->f = file_hold(h->file);
    seek->abandons = file_data_get(h->file)->abandons;
    seek->deadline_ms = client_deadline(h->file->c);
    list_init(&seek->node);
    file_data_flush(seek->f, FLUSH_CLOSE, seek->deadline_ms, on_flushed, seek);
}

void client_seek(struct client_handle *h, uint64_t offset, enum client_seek what,
                 client_seek_fn *done, void *arg)
{
    begin(h, (struct seek){
                 .what = what, .offset = offset, .span = SPAN_FIRST, .done = done, .arg = arg});
}

void client_hashes(struct client_handle *h, uint64_t offset, client_hashes_fn *done, void *arg)
{
    CHECK(offset % SPAN_BYTES == 0);
    begin(h, (struct seek){.what = CLIENT_SEEK_DATA,
                           .offset = offset,
                           .span = SPAN_BYTES,
                           .hashed = done,
                           .arg = arg});
}

/* Returns the inode under which a shared chunk of this file is stored, as after a clone; 0 if its
 * first chunks have none. */
uint64_t client_chunk_origin(const struct client_handle *h)
{
    enum { LOOKED_AT = 64 };
    for (uint64_t at = 0; at < h->file->attr.size && at < LOOKED_AT * (uint64_t)CHUNK_SIZE;
         at += CHUNK_SIZE) {
        struct chunk_place place = file_locate(h->file, at);
        if (place.exists && place.has_origin)
            return place.id.inode;
    }
    return 0;
}

void seek_abandon(struct file_data *fd, int status)
{
    while (!list_empty(&fd->seeks)) {
        struct seek *seek = CONTAINER_OF(fd->seeks.next, struct seek, node);
        list_remove(&seek->node);
        call_back(seek, status, 0);
        seek->abandoned = true; /* freed at the leader's reply, or now */
        if (seek->refreshing)
            continue;
        chunk_io_cancel(&seek->io);
        seek_free(seek);
    }
}
