#include "config.h"
#include "tests/sim/cluster/chunk_file.h"

#include <string.h>

#include "chunkserver/store/store_header.h"
#include "tests/world/files.h"

struct loaded {
    const struct chunk_file *file;
    struct chunk_header header;
    uint8_t page[HEADER_SIZE], tail[TAIL_SIZE];
};

static void load_header(const struct chunk_file *f, uint8_t *page, struct chunk_header *ret)
{
    if (files_read(f->host, f->path, 0, page, HEADER_SIZE) != HEADER_SIZE ||
        header_unpack(page, ret) != 0)
        world_fail("%s on %s is missing, or has no header", f->path, f->host->name);
}

struct chunk_version chunk_file_version(const struct chunk_file *f)
{
    uint8_t page[HEADER_SIZE];
    struct chunk_header header;
    load_header(f, page, &header);
    return header.version;
}

void chunk_file_raise_version(const struct chunk_file *f, uint64_t by)
{
    uint8_t page[HEADER_SIZE];
    struct chunk_header header;
    load_header(f, page, &header);
    header.version.seq += by;
    header_pack(&header, page);
    files_overwrite(f->host, f->path, 0, slice_of(page, HEADER_SIZE));
}

static void load(const struct chunk_file *f, struct loaded *ret)
{
    ret->file = f;
    load_header(f, ret->page, &ret->header);
    memset(ret->tail, 0, TAIL_SIZE);
    (void)files_read(f->host, f->path, TAIL_AT, ret->tail, TAIL_SIZE);
    (void)header_check_crcs(&ret->header, ret->page, ret->tail);
}

/* False for a hole, whatever bytes the file has under it. */
static bool read_block(const struct loaded *l, uint32_t block, uint8_t into[BLOCK_SIZE])
{
    if (header_crc(l->page, l->tail, block) == 0)
        return false;
    size_t size = files_read(l->file->host, l->file->path, DATA_AT + (uint64_t)block * BLOCK_SIZE,
                             into, BLOCK_SIZE);
    memset(into + size, 0, BLOCK_SIZE - size);
    return true;
}

void chunk_file_compare(const struct chunk_file *a, const struct chunk_file *b)
{
    static struct loaded first, second;
    uint8_t ours[BLOCK_SIZE], theirs[BLOCK_SIZE];
    load(a, &first);
    load(b, &second);
    if (first.header.length != second.header.length ||
        chunk_version_compare(&first.header.version, &second.header.version) != 0)
        world_fail("%s on %s has another version or length than on %s", a->path, a->host->name,
                   b->host->name);
    for (uint32_t block = 0; (uint64_t)block * BLOCK_SIZE < first.header.length; block++) {
        bool is_written = read_block(&first, block, ours);
        if (read_block(&second, block, theirs) != is_written ||
            (is_written && memcmp(ours, theirs, BLOCK_SIZE) != 0))
            world_fail("block %u of %s on %s differs from the replica on %s", block, a->path,
                       a->host->name, b->host->name);
    }
}

static bool has_header(const struct chunk_file *f)
{
    uint8_t page[HEADER_SIZE];
    struct chunk_header header;
    return files_size(f->host, f->path) >= HEADER_SIZE &&
           files_read(f->host, f->path, 0, page, HEADER_SIZE) == HEADER_SIZE &&
           header_unpack(page, &header) == 0;
}

static bool read_good_block(const struct loaded *l, const struct chunk_id *id, uint32_t block,
                            uint8_t into[BLOCK_SIZE])
{
    return read_block(l, block, into) &&
           chunk_block_crc(id, block, into) == header_crc(l->page, l->tail, block);
}

bool chunk_files_differ(const struct chunk_file *a, const struct chunk_file *b,
                        const struct chunk_id *id, uint32_t offset, uint32_t length)
{
    static struct loaded first, second;
    uint8_t ours[BLOCK_SIZE], theirs[BLOCK_SIZE];
    if (!has_header(a) || !has_header(b))
        return false;
    load(a, &first);
    load(b, &second);
    if (chunk_version_compare(&first.header.version, &second.header.version) != 0)
        return false;
    for (uint32_t at = offset; at - offset < length && at < first.header.length; at += BLOCK_SIZE)
        if (read_good_block(&first, id, at / BLOCK_SIZE, ours) &&
            read_good_block(&second, id, at / BLOCK_SIZE, theirs) &&
            memcmp(ours, theirs, BLOCK_SIZE) != 0)
            return true;
    return false;
}
