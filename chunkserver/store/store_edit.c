/* Changes to a chunk other than writes: truncating and zeroing, setting the version, clearing a
 * suspect, repairing blocks, and deleting.
 *
 * A change lies between edit_begin and edit_end. edit_begin locks the chunk, and names it durably
 * in the *intent log*, so that a start after a crash knows that it may be torn. Before a truncate
 * or a zeroing changes bytes, the log also names their blocks (intent_cover_overwrite).
 *
 * A block whose CRC is 0 is a *hole*, and reads as zeros whatever the file holds. So zeroing a
 * whole block only clears its CRC. An *edge* is a block that a range covers only in part. It is
 * read, checked and written again, and a bad edge refuses the change, because new CRCs must not
 * cover damage. A *lost* block is one whose bytes no member has any more. A *reserved* block has
 * disk space, and may lie beyond the chunk's length. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/wall.h"
#include "chunkserver/store/store_blocks.h"
#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { REMOVE_BATCH = 64 };

int edit_begin(struct store *s, const struct chunk_id *id, struct chunk **ret_chunk,
               struct store_fault *ret_fault)
{
    struct chunk *c;
    CHECK_OBJ(s, STORE_MAGIC);
    int status = store_intent_room(s);
    if (status == 0)
        status = chunk_acquire(s, id, CHUNK_WRITE, &c);
    if (status != 0)
        return status;
    status = chunk_usable(c, ret_fault);
    if (status == 0)
        status = intent_cover(s, c, true); /* durable before the first byte changes */
    if (status != 0)
        chunk_let_go(s, c, false);
    else
        *ret_chunk = c;
    return status;
}

int edit_end(struct store *s, struct chunk *c, int status)
{
    chunk_let_go(s, c, true);
    return status;
}

/* A block that becomes zeros in part: checked, merged, written; its CRC goes into memory. */
static int zero_edge(struct store *s, struct chunk *c, uint32_t from, uint32_t to,
                     struct store_fault *ret_fault)
{
    uint8_t data[BLOCK_SIZE];
    uint32_t block = from / BLOCK_SIZE;
    if (from == to || chunk_crc(c, block) == 0)
        return 0;
    int status = chunk_read_block(s, c, block, data, ret_fault);
    if (status != 0)
        return status;
    CHECK(from < to && (to - 1) / BLOCK_SIZE == block);
    intent_assert_overwrite(c, (struct block_range){block, block});
    memset(data + from % BLOCK_SIZE, 0, to - from);
    struct block_source source = {.first = block, .last = block, .head = data};
    status = source_write(s, c, &source);
    if (status != 0)
        return status;
    uint32_t crc = chunk_block_crc(&c->id, block, data);
    chunk_set_crcs(c, block, 1, &crc);
    return 0;
}

/* Checks the CRC of an edge, and changes nothing. */
static int check_edge(struct store *s, struct chunk *c, uint32_t from, uint32_t to,
                      struct store_fault *ret_fault)
{
    uint8_t data[BLOCK_SIZE];
    uint32_t block = from / BLOCK_SIZE;
    if (from == to || chunk_crc(c, block) == 0)
        return 0;
    return chunk_read_block(s, c, block, data, ret_fault);
}

/* Makes [from, to) zeros. The range has up to three parts: the edge [from, head_end), the whole
 * blocks [whole_first, whole_end), and the edge [tail_from, to). The second edge is checked before
 * the first is changed, so that a refusal changes nothing. The space is freed after the header is
 * written: a stop in between leaves holes with bytes under them, which no read returns. */
static int zero_range(struct store *s, struct chunk *c, uint32_t from, uint32_t to,
                      struct store_fault *ret_fault)
{
    static const uint32_t none[64];
    uint32_t whole_first = (from + BLOCK_SIZE - 1) / BLOCK_SIZE, whole_end = to / BLOCK_SIZE;
    uint32_t head_end = whole_first * BLOCK_SIZE < to ? whole_first * BLOCK_SIZE : to;
    uint32_t tail_from = whole_end >= whole_first ? whole_end * BLOCK_SIZE : to;
    struct block_range blocks = {from / BLOCK_SIZE, (to - 1) / BLOCK_SIZE};
    CHECK(from <= to && to <= CHUNK_SIZE);
    int status = check_edge(s, c, tail_from, to, ret_fault);
    if (status == 0)
        status = chunk_check_shared_edges(s, c, from, to, RESERVE_QUARTER);
    if (status == 0 && from < to)
        status = intent_cover_overwrite(s, c, blocks);
    if (status == 0)
        status = zero_edge(s, c, from, head_end, ret_fault);
    if (status == 0)
        status = zero_edge(s, c, tail_from, to, ret_fault);
    if (status == 0)
        status = reserved_drop(s, c, whole_first, whole_end);
    if (status != 0)
        return status;
    for (uint32_t block = whole_first; block < whole_end;) {
        uint32_t count = whole_end - block < 64 ? whole_end - block : 64;
        chunk_set_crcs(c, block, count, none);
        block += count;
    }
    /* The header is written even for an empty range, and needs a valid range of blocks. */
    struct block_range changed = {from / BLOCK_SIZE,
                                  to > from ? (to - 1) / BLOCK_SIZE : from / BLOCK_SIZE};
    if (changed.last >= CHUNK_BLOCK_COUNT)
        changed.first = changed.last = CHUNK_BLOCK_COUNT - 1;
    status = chunk_write_header(s, c, changed);
    if (status == 0 && whole_end > whole_first) {
        CHECK(!chunk_has_place(c, whole_first) && !chunk_has_place(c, whole_end - 1));
        intent_assert_overwrite(c, (struct block_range){whole_first, whole_end - 1});
        blocks_punch(c, whole_first, whole_end - 1);
    }
    return status;
}

static uint32_t block_end(uint32_t length)
{
    return (length + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

/* Where zeroing from `from` on must begin. The bytes behind the end are zeros already, so a lost
 * last block need not be read for them. */
static uint32_t skip_lost_end(const struct chunk *c, uint32_t from)
{
    bool is_lost = from < CHUNK_SIZE && header_is_lost(&c->header, from / BLOCK_SIZE);
    return is_lost && from >= c->header.length ? block_end(from) : from;
}

/* Sets the version and the length, and zeroes the bytes from `from`, which is not below `length`,
 * to the old end. A chunk that shrinks also loses all reservations behind its new end. */
static int resize(struct store *s, struct chunk *c, struct chunk_version version, uint32_t length,
                  uint32_t from, struct store_fault *ret_fault)
{
    struct chunk_header before = c->header;
    uint32_t end = c->reserved && length < before.length ? CHUNK_SIZE : block_end(before.length);
    CHECK(from >= length);
    c->header.version = version;
    c->header.length = length;
    int status = zero_range(s, c, from, from < end ? end : from, ret_fault);
    if (status != 0) {
        c->header.version = before.version;
        c->header.length = before.length;
    }
    return status;
}

int store_truncate(struct store *s, const struct chunk_id *id, struct chunk_version version,
                   uint32_t length, struct store_fault *ret_fault)
{
    struct chunk *c;
    if (length > CHUNK_SIZE)
        return -ERR_INVALID;
    int status = edit_begin(s, id, &c, ret_fault);
    if (status != 0)
        return status;
    return edit_end(s, c, resize(s, c, version, length, skip_lost_end(c, length), ret_fault));
}

int store_end_copy(struct store *s, const struct chunk_id *id, uint32_t length,
                   struct chunk_version lost_version, struct store_fault *ret_fault)
{
    struct chunk *c;
    if (length > CHUNK_SIZE)
        return -ERR_INVALID;
    int status = edit_begin(s, id, &c, ret_fault);
    if (status != 0)
        return status;
    struct chunk_version none = {0};
    c->header.lost_version = lost_version;
    if (c->header.length != length)
        status = resize(s, c, none, length, length, ret_fault);
    /* If the last block is lost or has rotted here, leave its bytes alone. It keeps the source's
     * CRC, against which a later repair checks a good copy (D34). */
    if (status == -ERR_CORRUPT)
        status = resize(s, c, none, length, block_end(length), ret_fault);
    return edit_end(s, c, status);
}

int store_zero(struct store *s, const struct chunk_id *id, struct chunk_version version,
               uint32_t offset, uint32_t size, struct store_fault *ret_fault)
{
    struct chunk *c;
    if (offset > CHUNK_SIZE || size > CHUNK_SIZE - offset)
        return -ERR_INVALID;
    int status = edit_begin(s, id, &c, ret_fault);
    if (status != 0)
        return status;
    struct chunk_version before = c->header.version;
    uint32_t to = offset + size, end = block_end(c->header.length);
    /* The bytes behind the length are zeros already. So the range ends with the last block, unless
     * it has reservations to free beyond that. */
    if (to >= c->header.length)
        to = c->reserved && to > end ? to : end;
    offset = skip_lost_end(c, offset);
    c->header.version = version;
    status = zero_range(s, c, offset < to ? offset : to, to, ret_fault);
    if (status != 0)
        c->header.version = before;
    return edit_end(s, c, status);
}

int store_set_version(struct store *s, const struct chunk_id *id, struct chunk_version version)
{
    struct chunk *c;
    int status = store_sync(s, id);
    if (status == 0)
        status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    c->header.version = version;
    status = edit_end(s, c, chunk_write_header(s, c, (struct block_range){0, 0}));
    return status == 0 ? store_sync(s, id) : status;
}

/* The last block may have bytes of an append whose length a power cut has taken. They would appear
 * in place of zeros when the chunk grows, and only on this copy. A bad block stays as it is. */
static int clear_behind_length(struct store *s, struct chunk *c)
{
    static const uint8_t zeros[BLOCK_SIZE];
    uint8_t data[BLOCK_SIZE];
    uint32_t length = c->header.length, used = length % BLOCK_SIZE;
    size_t size = 0;
    if (used == 0 || chunk_crc(c, length / BLOCK_SIZE) == 0)
        return 0;
    int status = store_read_place(s, c->fd, data, BLOCK_SIZE, DATA_AT + length - used, &size);
    if (status == 0 && size > used && memcmp(data + used, zeros, size - used) != 0)
        status = zero_range(s, c, length, block_end(length), NULL);
    return status == -ERR_CORRUPT ? 0 : status;
}

/* A page of CRCs may have reached the disk without the header that brings it into use. When it
 * comes into use again, a power cut could leave those CRCs, and a new block would be taken for rot
 * (D35). It is zeroed, not punched, because a reservation may count on its space. */
static int clear_unused_tail(struct store *s, const struct chunk *c)
{
    static const uint8_t zeros[HEADER_SIZE];
    for (unsigned page = 0; page < TAIL_PAGE_COUNT; page++) {
        uint8_t data[HEADER_SIZE];
        uint64_t at = TAIL_AT + (uint64_t)page * HEADER_SIZE;
        size_t size = 0;
        if (c->header.tail_pages & 1u << page)
            continue;
        if (io_read(c->fd, data, sizeof data, at, &size) != 0 || memcmp(data, zeros, size) == 0)
            continue;
        int error = io_write(c->fd, zeros, sizeof zeros, at);
        if (error != 0)
            return store_write_error(s, "write of block CRCs", error);
    }
    return 0;
}

int store_clear_suspect(struct store *s, const struct chunk_id *id)
{
    struct chunk *c;
    int status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    if (c->header.flags & HEADER_SUSPECT)
        status = clear_behind_length(s, c);
    if (status == 0 && (c->header.flags & HEADER_SUSPECT))
        status = clear_unused_tail(s, c);
    if (status != 0)
        return edit_end(s, c, status);
    /* A write whose CRCs did not reach the disk may have left its bytes. The next torn write there
     * must find zeros, or it would be taken for rot (D35). */
    if (c->header.flags & HEADER_SUSPECT)
        chunk_punch_holes(c);
    c->header.flags &= ~(uint32_t)HEADER_SUSPECT;
    /* Writes the whole CRC table, so that stale CRCs beyond the length leave the disk, too. */
    struct block_range all = {0, CHUNK_BLOCK_COUNT - 1};
    if (c->tail)
        header_checksum(&c->id, c->page, c->tail, all.first, all.last);
    else
        header_checksum(&c->id, c->page, NULL, 0, HEADER_CRC_COUNT - 1);
    return edit_end(s, c, chunk_write_header(s, c, all));
}

int store_accept_block(struct store *s, const struct chunk_id *id, uint32_t block)
{
    struct chunk *c;
    uint8_t data[BLOCK_SIZE];
    int status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    /* Only a suspect's block may be accepted, and never one that is known to be lost. */
    bool allowed = (c->header.flags & HEADER_SUSPECT) != 0;
    allowed = allowed && (block >= CHUNK_BLOCK_COUNT || !header_is_lost(&c->header, block));
    if (!allowed || block >= CHUNK_BLOCK_COUNT || chunk_crc(c, block) == 0) {
        status = allowed ? -ERR_INVALID : -ERR_REFUSED;
        chunk_let_go(s, c, false);
        return status;
    }
    status = chunk_read_place(s, c, block, data);
    if (status == 0)
        status = chunk_may_be_torn(s, c, block, data) ? 0 : -ERR_CORRUPT;
    if (status != 0) {
        chunk_let_go(s, c, false);
        return status == -ERR_CORRUPT ? -ERR_REFUSED : status;
    }
    CHECK((c->header.flags & HEADER_SUSPECT) && !header_is_lost(&c->header, block));
    uint32_t crc = chunk_block_crc(id, block, data);
    chunk_set_crcs(c, block, 1, &crc);
    COUNT(s, blocks_accepted);
    return edit_end(s, c, chunk_write_header(s, c, (struct block_range){block, block}));
}

/* Writes a run of good blocks, or punches a run of holes; crcs[0] says which. */
static int repair_run(struct store *s, struct chunk *c, uint32_t first, uint32_t count,
                      const uint8_t *data, const uint32_t *crcs)
{
    int status = 0;
    CHECK(count > 0 && (first + count - 1) * BLOCK_SIZE < c->header.length);
    if (crcs[0] != 0) {
        struct block_source source = {
            .first = first, .last = first + count - 1, .middle_first = first, .middle = data};
        /* These bytes were accepted long ago, and cannot be read until they are back. */
        const struct store_write as_write = {.flags = STORE_WRITE_USES_RESERVE};
        status = store_take_space_for(s, &as_write, (uint64_t)count * BLOCK_SIZE);
        if (status == 0)
            status = chunk_check_shared(s, c, (struct block_range){source.first, source.last},
                                        RESERVE_QUARTER);
        if (status == 0)
            status = chunk_want_tail(s, c, (struct block_range){source.first, source.last});
        if (status == 0)
            status = source_write(s, c, &source);
    } else {
        status = reserved_drop(s, c, first, first + count);
        blocks_punch(c, first, first + count - 1);
    }
    if (status == 0)
        chunk_set_crcs(c, first, count, crcs);
    return status;
}

/* A resync may change the chunk during a repair. Blocks fetched for the old content must not
 * overwrite the new (D2). */
static bool is_as_seen(const struct chunk *c, uint32_t first, uint32_t count,
                       const struct store_seen *seen)
{
    if (!seen)
        return true;
    for (uint32_t i = 0; i < count; i++)
        if (chunk_crc(c, first + i) != seen->crcs[i])
            return false;
    return chunk_version_compare(&c->header.version, &seen->version) == 0;
}

int store_repair_blocks(struct store *s, const struct chunk_id *id, uint32_t first_block,
                        uint32_t count, const void *data, const uint32_t *crcs,
                        const struct store_seen *seen)
{
    struct chunk *c;
    const uint8_t *blocks = data;
    if (count == 0 || first_block >= CHUNK_BLOCK_COUNT || count > CHUNK_BLOCK_COUNT - first_block)
        return -ERR_INVALID;
    for (uint32_t i = 0; i < count; i++)
        if (crcs[i] != 0 &&
            chunk_block_crc(id, first_block + i, blocks + (size_t)i * BLOCK_SIZE) != crcs[i])
            return -ERR_CORRUPT;
    int status = edit_begin(s, id, &c, NULL);
    if (status != 0)
        return status;
    if (!is_as_seen(c, first_block, count, seen))
        status = -ERR_BUSY;
    else if ((uint64_t)(first_block + count) * BLOCK_SIZE > block_end(c->header.length))
        status = -ERR_INVALID;
    if (status != 0) {
        chunk_let_go(s, c, false);
        return status;
    }
    for (uint32_t i = 0, next; i < count && status == 0; i = next) {
        for (next = i + 1; next < count && (crcs[next] == 0) == (crcs[i] == 0);)
            next++;
        status =
            repair_run(s, c, first_block + i, next - i, blocks + (size_t)i * BLOCK_SIZE, crcs + i);
    }
    struct block_range all = {first_block, first_block + count - 1};
    int written = chunk_write_header(s, c, all);
    if (status == 0)
        status = written;
    if (status == 0)
        (void)atomic_fetch_add(&s->counters.blocks_repaired, count);
    return edit_end(s, c, status);
}

/* The name of a chunk file in trash/: the prefix, the time in seconds, the directory and the id. */
void store_trash_name(const char *prefix, const char *name, char ret_name[TRASH_NAME_SIZE])
{
    char dir[DIR_NAME_SIZE];
    const char *file = store_split_name(name, dir);
    (void)snprintf(ret_name, TRASH_NAME_SIZE, "%.8s%llu.%s.%s", prefix,
                   (unsigned long long)(wall_cluster_ns() / 1000000000), dir, file);
}

int store_move_to_trash(struct store *s, const char *prefix, const char *name)
{
    char kept[TRASH_NAME_SIZE];
    store_trash_name(prefix, name, kept);
    /* On a full disk the name may find no place in trash/; deletes work all the same. */
    int error = names_to_trash(s, name, kept);
    if (error == ENOSPC || error == EDQUOT)
        return -ERR_NO_SPACE;
    return error == 0 ? 0 : store_write_error(s, "rename to trash", error);
}

/* FINAL unlinks the file. QUARANTINE moves it to trash/ for a while. KEPT leaves it there until the
 * operator removes it, because it may be the last copy. */
enum removal { REMOVAL_FINAL, REMOVAL_QUARANTINE, REMOVAL_KEPT };

static int remove_file(struct store *s, const struct chunk *c, enum removal how)
{
    struct store_entry e = {.id = c->id, .shard = c->header.shard, .layout = c->header.layout};
    char name[FILE_NAME_SIZE];
    CHECK(c->entry_present && c->entry.layout == e.layout && c->entry.shard == e.shard);
    /* After a power cut, the log must lead the start to the index entry of this file (D62). */
    intent_assert_covered(s, c);
    CHECK(journal_is_settled(s, c));
    store_file_name(&e, name);
    int status = -ERR_NO_SPACE; /* a final removal skips the trash, as if that were full */
    if (how != REMOVAL_FINAL)
        status = store_move_to_trash(s, how == REMOVAL_KEPT ? TRASH_KEPT : "", name);
    if (status != -ERR_NO_SPACE || how == REMOVAL_KEPT)
        return status;
    int error = names_remove(s, name);
    return error == 0 ? 0 : store_write_error(s, "delete of a chunk", error);
}

static bool is_elsewhere(const struct chunk *c, const struct store_entry *place)
{
    return place && (c->header.layout != place->layout || c->header.shard != place->shard);
}

/* With `place`, deletes the chunk only if it is in that layout and shard. */
static int delete_chunk(struct store *s, const struct chunk_id *id, const struct store_entry *place,
                        enum removal how)
{
    struct chunk *c;
    CHECK_OBJ(s, STORE_MAGIC);
    int status = store_intent_room(s);
    if (status == 0)
        status = chunk_acquire(s, id, CHUNK_REMOVE, &c);
    if (status != 0)
        return status;
    status = chunk_settle(s, c);
    if (status == 0 && (c->state == CHUNK_ABSENT || is_elsewhere(c, place)))
        status = -ERR_LOST_CHUNK;
    if (status == 0)
        status = intent_cover_delete(s, c);
    if (status == 0)
        status = remove_file(s, c, how);
    if (status != 0) {
        chunk_let_go(s, c, false);
        return status;
    }
    chunk_forget_file(c);
    c->state = CHUNK_ABSENT;
    chunk_publish_gone(s, c);
    chunk_let_go(s, c, false);
    return 0;
}

int store_delete(struct store *s, const struct chunk_id *id, bool quarantine)
{
    return delete_chunk(s, id, NULL, quarantine ? REMOVAL_QUARANTINE : REMOVAL_FINAL);
}

/* Takes the flushes that the deletes of these chunks would take one by one. */
static int prepare_deletes(struct store *s, const struct store_entry *entries, uint32_t count)
{
    int status = intent_announce(s, entries, count);
    return status == 0 ? store_settle_all(s, entries, count) : status;
}

int store_announce_deletes(struct store *s, const struct chunk_id *ids, uint32_t count)
{
    struct store_entry *entries = xcalloc(count + 1, sizeof *entries);
    uint32_t found = 0;
    CHECK_OBJ(s, STORE_MAGIC);
    for (uint32_t i = 0; i < count; i++)
        found += store_stat(s, &ids[i], &entries[found]) == 0;
    int status = prepare_deletes(s, entries, found);
    free(entries);
    return status;
}

int store_put_away(struct store *s, const struct chunk_id *id)
{
    return delete_chunk(s, id, NULL, REMOVAL_KEPT);
}

int store_remove_some(struct store *s, uint8_t layout, uint32_t shard, uint32_t count_max,
                      const atomic_bool *stop, uint32_t *ret_count)
{
    struct store_cursor cursor = {.started = false};
    struct store_entry batch[REMOVE_BATCH];
    uint32_t removed = 0, found = 1;
    int first_error = 0, status = 0;
    while (status == 0 && found > 0 && removed < count_max && !atomic_load(stop)) {
        uint32_t wanted = count_max - removed < REMOVE_BATCH ? count_max - removed : REMOVE_BATCH;
        status = store_list(s, layout, shard, &cursor, batch, wanted, &found);
        if (status == 0)
            status = prepare_deletes(s, batch, found);
        for (uint32_t i = 0; status == 0 && i < found && !atomic_load(stop); i++) {
            int error = delete_chunk(s, &batch[i].id, &batch[i], REMOVAL_QUARANTINE);
            removed += error == 0;
            if (error != 0 && error != -ERR_LOST_CHUNK && first_error == 0)
                first_error = error;
            status = error == -ERR_TARGET_FAILED ? error : 0;
        }
    }
    *ret_count = removed;
    return status != 0 ? status : first_error;
}
