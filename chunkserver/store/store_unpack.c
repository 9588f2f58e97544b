/* A packed chunk gets a file of its own. That is built in trash/, and gets its name when it is on
 * the disk (H6). Only then is the record erased. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_pack.h"
#include "common/base/banned.h"

/* Stands for what cannot be read. Zeros would pass for a write that the disk has missed (D35). */
enum { UNREADABLE = 0xbd };

static int copy_blocks(struct store *s, const struct chunk *c, int from, int to)
{
    static const uint8_t zeros[BLOCK_SIZE];
    uint8_t data[BLOCK_SIZE];
    for (uint32_t block = 0; block < c->placed_blocks; block++) {
        size_t size = 0;
        int status = store_read_place(s, from, data, sizeof data, block_at(c->place, block), &size);
        if (status == -ERR_IO)
            return status;
        memset(data + size, status == 0 ? 0 : UNREADABLE, sizeof data - size);
        if (memcmp(data, zeros, sizeof data) == 0 &&
            chunk_block_crc(&c->id, block, data) != chunk_crc(c, block))
            continue; /* store_accept_block looks whether it was ever written */
        int error = io_write(to, data, sizeof data, block_at(0, block));
        if (error != 0)
            return store_write_error(s, "write of a chunk", error);
    }
    return 0;
}

/* The blocks of a record without a head may be all that is left of the chunk. */
static int copy_remains(struct store *s, const struct chunk *c, int to)
{
    int from, status = pack_open(s, place_pack(c->place), &from);
    if (status != 0)
        return status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT ? 0 : status;
    status = copy_blocks(s, c, from, to);
    (void)close(from);
    return status;
}

static void abandon(struct store *s, struct unpacking *u)
{
    (void)unlinkat(s->trash, u->made, 0);
    chunk_forget_file(&u->chunk);
}

int unpack_begin(struct store *s, struct chunk *c, struct unpacking *ret_unpacking)
{
    struct store_entry e = {.id = c->id, .shard = c->header.shard, .copies = c->header.copies};
    struct unpacking *u = ret_unpacking;
    char draft[FILE_NAME_SIZE];
    /* The intent need not be durable: the file's header has the generation. */
    int status = store_has_spare(s) ? intent_cover(s, c, false) : -ERR_NO_SPACE;
    if (status != 0)
        return status;
    u->chunk = (struct chunk){.id = c->id,
                              .state = c->state,
                              .header = c->header,
                              .intent_generation = c->intent_generation,
                              .placed_blocks = c->placed_blocks};
    memcpy(u->chunk.page, c->page, sizeof c->page);
    header_seal(&c->id, u->chunk.page, NULL, 0, HEADER_CRC_COUNT - 1);
    store_file_name(&e, u->name);
    store_file_name(&(struct store_entry){.id = c->id}, draft); /* an import may have one, too */
    status = store_open_draft(s, draft, u->made, &u->chunk.fd);
    if (status != 0)
        return status;
    status = c->state == CHUNK_PRESENT ? copy_blocks(s, c, c->fd, u->chunk.fd)
                                       : copy_remains(s, c, u->chunk.fd);
    if (status != 0)
        abandon(s, u);
    return status;
}

static int write_header(struct store *s, struct chunk *made)
{
    if (made->state == CHUNK_PRESENT)
        return chunk_write_header(s, made, (struct block_range){0, CHUNK_BLOCK_COUNT - 1});
    memset(made->page, UNREADABLE, sizeof made->page);
    int error = io_write(made->fd, made->page, HEADER_SIZE, 0);
    return error == 0 ? 0 : store_write_error(s, "write of a header", error);
}

/* A start prefers the higher version. Only without one must the erase be durable now. */
static int retire_record(struct store *s, const struct chunk *c, const struct unpacking *u)
{
    bool is_newer = chunk_version_compare(&u->chunk.header.version, &c->header.version) > 0;
    int status = store_sync_dir(s, c->header.copies, c->header.shard);
    if (status == 0)
        status = record_erase(s, c->place, !is_newer);
    if (status != 0 && status != -ERR_TARGET_FAILED) /* then the record is whole */
        (void)names_remove(s, u->name);
    return status;
}

int unpack_end(struct store *s, struct chunk *c, struct unpacking *u, int status)
{
    struct chunk *made = &u->chunk;
    if (status == 0)
        status = write_header(s, made);
    if (status == 0)
        status = store_take_name(s, made->fd, u->made, u->name, "");
    if (status == 0)
        status = retire_record(s, c, u);
    if (status != 0) {
        abandon(s, u);
        return status;
    }
    chunk_take_file(c, made);
    if (c->state != CHUNK_PRESENT)
        chunk_forget_file(c);
    chunk_publish(s, c, true);
    return 0;
}

int chunk_unpack(struct store *s, struct chunk *c)
{
    struct unpacking u;
    if (c->place == 0)
        return 0;
    int status = unpack_begin(s, c, &u);
    return status == 0 ? unpack_end(s, c, &u, 0) : status;
}

int record_copy_to_trash(struct store *s, struct chunk *c)
{
    struct unpacking u;
    char kept[TRASH_NAME_SIZE];
    int status = unpack_begin(s, c, &u);
    if (status != 0)
        return status;
    store_trash_name("", u.name, kept);
    status = write_header(s, &u.chunk);
    if (status == 0 && renameat(s->trash, u.made, s->trash, kept) != 0)
        status = -ERR_NO_SPACE; /* as for any name that trash/ refuses */
    abandon(s, &u);
    return status;
}
