/* A whole copy of a chunk goes from one target to another as it is, torn blocks included. It is
 * built in trash/, and gets its name when it is on the disk: a crash leaves the old copy or the new
 * one, never a part that would read as holes (H6).
 *
 * The source calls store_export, which classifies each block as good, *torn* (it fails its CRC, and
 * an interrupted write explains that) or bad. The last two are *flawed*. A block whose CRC is 0 is
 * a hole. The receiver calls store_import_begin, store_import_put for each range, and
 * store_import_end. `made` is the name of the new file in trash/, and `name` is its final name. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_blocks.h"
#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

struct store_import {
    struct store *store;
    struct chunk chunk; /* in no cache, and without locks */
    char name[FILE_NAME_SIZE], made[TRASH_NAME_SIZE];
};

static uint32_t blocks_of(uint32_t length)
{
    return (length + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

/* ---- export ---- */

static int export_block(struct store *s, struct chunk *c, uint32_t block, uint8_t *into,
                        uint8_t *ret_state)
{
    uint32_t crc = chunk_crc(c, block);
    int status = crc == 0 ? 0 : chunk_read_place(s, c, block, into);
    if (status != 0 && status != -ERR_CORRUPT)
        return status;
    if (crc == 0)
        memset(into, 0, BLOCK_SIZE);
    if (status == 0 && (crc == 0 || chunk_block_crc(&c->id, block, into) == crc))
        *ret_state = STORE_BLOCK_GOOD;
    else if (status == 0 && chunk_may_be_torn(s, c, block, into))
        *ret_state = STORE_BLOCK_TORN;
    else
        *ret_state = STORE_BLOCK_BAD;
    return 0;
}

int store_export(struct store *s, const struct chunk_id *id, struct store_blocks *blocks,
                 struct store_copy *ret_copy)
{
    struct chunk *c;
    CHECK_OBJ(s, STORE_MAGIC);
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    const struct chunk_header *h = &c->header;
    uint32_t end = c->state == CHUNK_PRESENT ? blocks_of(h->length) : 0, count = 0;
    for (; status == 0 && count < blocks->count && blocks->first + count < end; count++) {
        blocks->crcs[count] = chunk_crc(c, blocks->first + count);
        status = export_block(s, c, blocks->first + count,
                              blocks->data + (size_t)count * BLOCK_SIZE, &blocks->states[count]);
    }
    blocks->count = count;
    if (c->state == CHUNK_ABSENT)
        status = -ERR_LOST_CHUNK;
    if (status == 0)
        *ret_copy = (struct store_copy){.version = h->version,
                                        .length = h->length,
                                        .shard = h->shard,
                                        .layout = h->layout,
                                        .damaged = c->state != CHUNK_PRESENT,
                                        .suspect = (h->flags & HEADER_SUSPECT) != 0,
                                        .has_lost = header_has_losses(h)};
    chunk_let_go(s, c, false);
    return status;
}

/* ---- import ---- */

int store_import_begin(struct store *s, const struct chunk_id *id, const struct store_copy *copy,
                       struct store_import **ret_import)
{
    struct store_entry e = {.id = *id, .shard = copy->shard, .layout = copy->layout};
    if (copy->length > CHUNK_SIZE || copy->layout == 0 || copy->shard > STORE_SHARD_MAX)
        return -ERR_INVALID;
    struct store_import *im = xcalloc(1, sizeof *im);
    struct chunk *c = &im->chunk;
    im->store = s;
    store_file_name(&e, im->name);
    int status = store_open_draft(s, im->name, im->made, &c->fd);
    if (status != 0) {
        free(im);
        return status;
    }
    c->id = *id;
    c->header = (struct chunk_header){.id = *id,
                                      .version = copy->version,
                                      .shard = copy->shard,
                                      .layout = copy->layout,
                                      .flags = copy->suspect ? HEADER_SUSPECT : 0u,
                                      .length = copy->length,
                                      .label = copy->label};
    /* Blocks may turn out to be lost during the import. lost_version is the version from which a
     * peer may restore them. It is known only if the source is no suspect, and has no older
     * losses. */
    if (!copy->suspect && !copy->has_lost)
        c->header.lost_version = copy->version;
    header_checksum(id, c->page, NULL, 0, HEADER_CRC_COUNT - 1);
    *ret_import = im;
    return 0;
}

/* Reads the old local copy of a block that is flawed at the source (H7). True if it is the same
 * block. An equal CRC does not prove that (D59), so the version must be equal, too, or the flawed
 * bytes must be nearly the same. */
static bool read_own_if_same(struct store_import *im, uint32_t block, uint32_t crc,
                             const uint8_t *flawed, uint8_t *into)
{
    struct store_read read;
    uint32_t own = 0;
    int status = store_read(im->store, &im->chunk.id, block * BLOCK_SIZE, BLOCK_SIZE,
                            STORE_READ_VERIFY, into, &own, &read, NULL);
    if (status != 0 || own != crc)
        return false;
    bool has_version = chunk_version_compare(&read.version, &im->chunk.header.version) == 0;
    return (has_version && !read.may_be_old) || chunk_block_corrects(into, flawed);
}

/* The good blocks from `from` on, up to the next hole or flaw. */
static uint32_t count_good(const struct store_blocks *b, uint32_t from)
{
    uint32_t end = from;
    while (end < b->count && b->crcs[end] != 0 && b->states[end] == STORE_BLOCK_GOOD)
        end++;
    return end - from;
}

/* Checks the good blocks [from, end) of `b`, and writes them with one call. */
static int put_good_run(struct store_import *im, const struct store_blocks *b, uint32_t from,
                        uint32_t end)
{
    struct chunk *c = &im->chunk;
    uint32_t first = b->first + from;
    for (uint32_t i = from; i < end; i++)
        if (chunk_block_crc(&c->id, b->first + i, b->data + (size_t)i * BLOCK_SIZE) != b->crcs[i])
            return -ERR_CORRUPT;
    int status = chunk_want_tail(im->store, c, (struct block_range){first, b->first + end - 1});
    if (status != 0)
        return status;
    chunk_set_crcs(c, first, end - from, &b->crcs[from]);
    int error = io_write(c->fd, b->data + (size_t)from * BLOCK_SIZE,
                         (size_t)(end - from) * BLOCK_SIZE, DATA_AT + (uint64_t)first * BLOCK_SIZE);
    return error == 0 ? 0 : store_write_error(im->store, "write of a chunk", error);
}

/* Takes the block from the old local copy if that is the same. Otherwise a torn block is stored as
 * it is, and a bad one is recorded as lost. */
static int put_flawed_block(struct store_import *im, const struct store_blocks *b, uint32_t i)
{
    struct chunk *c = &im->chunk;
    static const uint8_t zeros[BLOCK_SIZE];
    uint8_t own[BLOCK_SIZE];
    uint32_t block = b->first + i;
    const uint8_t *data = b->data + (size_t)i * BLOCK_SIZE;
    int status = chunk_want_tail(im->store, c, (struct block_range){block, block});
    if (status != 0)
        return status;
    chunk_set_crcs(c, block, 1, &b->crcs[i]);
    if (read_own_if_same(im, block, b->crcs[i], data, own)) {
        data = own;
    } else if (b->states[i] != STORE_BLOCK_TORN) {
        uint32_t crc = chunk_block_crc_of_loss(&c->id, block, b->crcs[i]);
        chunk_set_crcs(c, block, 1, &crc);
        header_set_lost(&c->header, block, true);
        return 0;
    }
    /* A torn block of zeros is a write that never reached the source's disk, so it stays unwritten
     * here, too. */
    if (data != own && memcmp(data, zeros, BLOCK_SIZE) == 0)
        return 0;
    int error = io_write(c->fd, data, BLOCK_SIZE, DATA_AT + (uint64_t)block * BLOCK_SIZE);
    return error == 0 ? 0 : store_write_error(im->store, "write of a chunk", error);
}

int store_import_put(struct store_import *im, const struct store_blocks *blocks)
{
    uint32_t end = blocks_of(im->chunk.header.length);
    int status = blocks->first <= end && blocks->count <= end - blocks->first ? 0 : -ERR_INVALID;
    for (uint32_t at = 0; status == 0 && at < blocks->count;) {
        uint32_t good_count = count_good(blocks, at);
        if (good_count > 0)
            status = put_good_run(im, blocks, at, at + good_count);
        else if (blocks->crcs[at] != 0)
            status = put_flawed_block(im, blocks, at);
        at += good_count > 0 ? good_count : 1;
    }
    return status;
}

void store_import_abort(struct store_import *take_import)
{
    if (take_import)
        (void)unlinkat(take_import->store->trash, take_import->made, 0);
    store_import_drop(take_import);
}

void store_import_drop(struct store_import *take_import)
{
    if (!take_import)
        return;
    chunk_forget_file(&take_import->chunk);
    free(take_import);
}

/* Gives the imported file its name, and moves its state into `c`, the locked chunk in the cache. If
 * the new copy has losses, the old file stays in trash/ until the operator removes it. */
static int replace_chunk(struct store *s, struct chunk *c, struct store_import *im)
{
    struct chunk *made = &im->chunk;
    CHECK(chunk_id_equal(&c->id, &made->id) && made->fd >= 0);
    int status = chunk_settle(s, c);
    if (status != 0)
        return status;
    CHECK(journal_is_settled(s, c));
    if (c->state == CHUNK_ABSENT) /* the intent names its directory */
        c->header = (struct chunk_header){
            .id = c->id, .shard = made->header.shard, .layout = made->header.layout};
    /* Force a new entry in the intent log. */
    c->intent_generation = 0;
    status = intent_cover(s, c, true);
    if (status == 0)
        status = chunk_write_header(s, made, (struct block_range){0, CHUNK_BLOCK_COUNT - 1});
    if (status == 0)
        status = store_take_name(s, made->fd, im->made, im->name,
                                 header_has_losses(&made->header) ? TRASH_KEPT : "");
    if (status != 0)
        return status;
    chunk_forget_file(c);
    c->state = CHUNK_PRESENT;
    c->fd = made->fd;
    c->tail = made->tail;
    c->header = made->header;
    c->placed_blocks = made->placed_blocks;
    memcpy(c->page, made->page, sizeof c->page);
    made->fd = -1;
    made->tail = NULL;
    return 0;
}

int store_import_end(struct store_import *take_import)
{
    struct store *s = take_import->store;
    const struct chunk_header *h = &take_import->chunk.header;
    struct store_entry e;
    struct chunk *c;
    int status = store_intent_room(s);
    /* What lies in another shard's directory is not this chunk (D14). */
    if (status == 0 && store_stat(s, &h->id, &e) == 0 &&
        (e.shard != h->shard || e.layout != h->layout))
        status = store_delete(s, &h->id, true);
    if (status == 0)
        status = chunk_acquire(s, &h->id, CHUNK_WRITE, &c);
    if (status == 0)
        status = chunk_end_renamed(s, c, replace_chunk(s, c, take_import));
    store_import_abort(take_import);
    return status;
}
