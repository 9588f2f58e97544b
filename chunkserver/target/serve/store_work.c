/* What each *store action* does to the store. The *core*, the replication state machine in
 * chunkserver/chain, asks for these actions. a->item is its order, and a->action.done the result
 * for it. An action usually runs on a worker, so it must not read the target's shard table or other
 * state of the loop; store_actions.c copies what it needs. store_work_run lists all actions.
 *
 * Half of this file serves the resync, in which an in-sync *source* copies a shard to a *receiver*:
 *   1. Both list their chunks (run_list).
 *   2. For a chunk that may differ, both say which of its blocks are written (run_crcs).
 *   3. The source reads a range of blocks (run_copy_read), and the receiver stores it
 *      (run_resync_write).
 *   4. The receiver sets the chunk's length and version (finish_copy).
 *
 * A short chunk goes *whole*: one message has all blocks and the version, and so includes step 4.
 * In an array of CRCs, 0 stands for a hole. A *lost* block is one of which no good copy was found,
 * and it is copied as lost. A *damaged* chunk has lost its file or its header.
 *
 * Two rules protect data here. A chunk that a resync writes in several steps has the version zero,
 * "incomplete", until the last one, so a crash in between leaves no replica that seems current. And
 * whatever a resync deletes or puts aside goes to the disk's directory trash/, because that
 * decision may rest on old metadata (D4). */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "common/base/banned.h"

/* A resync treats a run of at least STREAM_FROM bytes as part of a stream: it reads ahead, and may
 * wait for the disk to take its writes. A shorter run mostly repeats a client's write while the
 * source has locked the chunk, and that lock is too short for a seek for each run. */
enum { LIST_MAX = 1024, STREAM_FROM = 64 << 10 };

/* The blocks to reserve, or NULL. An action without bytes carries that map in its field for
 * CRCs. */
static const struct block_map *map_of(const struct store_action *a)
{
    bool has_map = a->crc_count * sizeof *a->crcs == sizeof(struct block_map);
    return has_map ? (const struct block_map *)a->crcs : NULL;
}

/* Stores a write. A write without bytes may instead carry, in its field for CRCs, a map of blocks
 * to reserve, or a struct chunk_clone. The latter is a step of a copy-on-write: it takes a piece
 * from the old chunk, or commits all pieces.
 *
 * A reservation or a piece that fails changes no content, so it does not fail the action.
 * done.reserved says whether it has succeeded. */
static int run_write(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    struct slice data = slice_of(w->payload ? w->payload->data : NULL, w->length);
    int status =
        a->checked ? 0 : write_crcs_check(&w->chunk, w->offset, data, a->crcs, a->crc_count);
    if (status != 0)
        return status;
    const struct chunk_clone *clone = w->flags & CHUNK_WRITE_CLONE ? (void *)a->crcs : NULL;
    CHECK(!(w->flags & CHUNK_WRITE_CLONE) ||
          (w->length == 0 && a->crc_count * sizeof *a->crcs == sizeof *clone));
    if (clone && clone->is_commit)
        return store_commit_clone(a->dt->store, &w->chunk, w->version, clone,
                                  &a->action.done.reserved);
    /* The message has a CRC for each block that it touches, but the store takes them from the first
     * whole block on. */
    uint32_t first = w->offset / BLOCK_SIZE;
    uint32_t whole_first = (w->offset + BLOCK_SIZE - 1) / BLOCK_SIZE;
    struct store_write write = {
        .id = w->chunk,
        .shard = w->shard,
        .layout = w->layout,
        .flags = STORE_WRITE_CRCS_CHECKED | (w->create ? STORE_WRITE_CREATE : 0u) |
                 (w->sync ? STORE_WRITE_SYNC : 0u) |
                 (w->flags & CHUNK_WRITE_UNPACKS ? STORE_WRITE_USES_RESERVE : 0u),
        .version = w->version,
        .offset = w->offset,
        .data = data,
        .crcs = a->crcs ? a->crcs + (whole_first - first) : NULL,
    };
    status = store_write(a->dt->store, &write, &a->fault);
    if (status != 0 || !(w->flags & (CHUNK_WRITE_RESERVE | CHUNK_WRITE_CLONE)) || w->length > 0)
        return status;
    status = clone ? store_clone(a->dt->store, &w->chunk, clone)
                   : store_reserve(a->dt->store, &w->chunk, map_of(a));
    a->action.done.reserved = status == 0;
    a->lacks_space = status == -ERR_NO_SPACE;
    return status == -ERR_TARGET_FAILED ? status : 0;
}

/* The store knows a chunk by its id alone. One in another shard or table is not this one (S29). */
static int stat_here(const struct store_action *a, struct store_entry *ret_entry)
{
    const struct chain_work *w = &a->item;
    int status = store_stat(a->dt->store, &w->chunk, ret_entry);
    bool is_elsewhere =
        status == 0 && (ret_entry->layout != w->layout || ret_entry->shard != w->shard);
    return is_elsewhere ? -ERR_LOST_CHUNK : status;
}

/* Tells the core what the index has of the chunk. is_taken: a chunk of another layout has its
 * id. */
static int run_load(struct store_action *a)
{
    struct store_entry e = {.layout = a->item.layout};
    int status = stat_here(a, &e);
    a->action.done.is_taken = status == -ERR_LOST_CHUNK && e.layout != a->item.layout;
    if (status == -ERR_LOST_CHUNK)
        return 0;
    if (status != 0)
        return status;
    a->action.done.damaged = (e.flags & STORE_ENTRY_DAMAGED) != 0;
    a->action.done.lost = (e.flags & STORE_ENTRY_LOST) != 0;
    a->action.done.exists = true;
    a->action.done.suspect = (e.flags & STORE_ENTRY_SUSPECT) != 0;
    a->action.done.version = e.version;
    return 0;
}

static int run_read(struct store_action *a, unsigned flags)
{
    const struct chain_work *w = &a->item;
    if (!a->read_crcs) {
        a->data = w->crcs_only ? NULL : buf_create(w->length);
        a->read_crcs = xmalloc((w->length / BLOCK_SIZE + 1) * sizeof *a->read_crcs);
    }
    int status = store_read(a->dt->store, &w->chunk, w->offset, w->length, flags,
                            a->data ? a->data->data : NULL, a->read_crcs, &a->read, &a->fault);
    a->action.done.version = a->read.version;
    return status;
}

/* Reads for a client, or, with `verify`, for a member that repairs its copy. That member gets
 * -ERR_LOST_CHUNK for a damaged chunk, so that it asks for no further blocks.
 *
 * After a power cut a block may be older than the chunk's version (may_be_old). The member then
 * gets version 0, which proves nothing. But if all members have lost their page caches since that
 * version (forgot_epoch), the shard has given up such writes, and the version is sent. */
static int run_read_request(struct store_action *a)
{
    int status = run_read(a, a->item.verify ? STORE_READ_VERIFY : 0);
    if (status == 0 && a->read.may_be_old && a->read.version.epoch >= a->forgot_epoch)
        a->read.version = (struct chunk_version){0};
    return a->item.verify && a->fault.header ? -ERR_LOST_CHUNK : status;
}

/* A lost block is sent as zeros with its old CRC. */
static void clear_bad_blocks(struct store_action *a)
{
    for (uint32_t i = 0; i < a->read.size / BLOCK_SIZE; i++) {
        uint8_t *data = a->data->data + (size_t)i * BLOCK_SIZE;
        uint32_t block = a->item.offset / BLOCK_SIZE + i;
        if (a->read_crcs[i] == 0 || chunk_block_crc(&a->item.chunk, block, data) == a->read_crcs[i])
            continue;
        memset(data, 0, BLOCK_SIZE);
        a->read_crcs[i] = chunk_block_crc_of_loss(&a->item.chunk, block, a->read_crcs[i]);
    }
}

/* True if the action covers a whole chunk. Only such an action has a version. */
static bool is_whole(const struct chain_work *w)
{
    return w->version.epoch != 0;
}

/* Shortens the action to the blocks that the chunk has. -ERR_LIMIT: the chunk cannot go whole.
 * -ERR_BUSY: it has changed since the core has looked. */
static int fit_to_whole_chunk(struct store_action *a)
{
    struct chain_work *w = &a->item;
    if (a->read.length > w->length)
        return -ERR_LIMIT;
    if (store_reserved(a->dt->store, &w->chunk, NULL))
        return -ERR_LIMIT; /* only resync_finish carries reservations */
    if (chunk_version_compare(&a->read.version, &w->version) != 0)
        return -ERR_BUSY;
    w->chunk_length = a->read.length;
    w->length = (a->read.length + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    CHECK(w->length == a->read.size); /* or the copy would end in zeros */
    return 0;
}

/* Reads blocks at the source of a resync. Those beyond the chunk's end are sent as holes. A bad
 * block fails the read, unless the core expects lost blocks (item.lost). */
static int run_copy_read(struct store_action *a)
{
    unsigned ahead = a->item.length >= STREAM_FROM ? STORE_READ_AHEAD : 0u;
    int status = run_read(a, a->item.lost ? 0 : STORE_READ_VERIFY | ahead);
    if (status != 0)
        return status;
    CHECK(a->data != NULL); /* a copy never asks for the CRCs alone */
    if (a->item.lost)
        clear_bad_blocks(a);
    if (is_whole(&a->item))
        return fit_to_whole_chunk(a); /* nothing lies behind its end */
    for (uint32_t block = a->read.size / BLOCK_SIZE; block < a->item.length / BLOCK_SIZE; block++)
        a->read_crcs[block] = 0;
    memset(a->data->data + a->read.size, 0, a->item.length - a->read.size);
    return 0;
}

/* Lists the chunks of the shard behind the id `after`. The zero id means from the start. */
static int run_list(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    uint32_t max = w->count_max < LIST_MAX ? w->count_max : LIST_MAX, filled = 0, count = 1;
    struct store_cursor cursor = {
        .last = w->after, .shard = w->shard, .layout = w->layout, .started = true};
    if (w->after.inode == 0 && w->after.index == 0 && w->after.generation == 0)
        cursor = (struct store_cursor){0};
    struct store_entry *rows = xcalloc(max + 1, sizeof *rows);
    int status = 0;
    while (status == 0 && filled < max && count > 0) {
        status = store_list(a->dt->store, w->layout, w->shard, &cursor, rows + filled, max - filled,
                            &count);
        /* A resync skips chunks that a client put into the wrong shard under an earlier release
         * (S28). */
        for (uint32_t i = filled, end = filled + count; status == 0 && i < end; i++)
            if (!session_check_is_misplaced(a->dt, a->shard_count, &rows[i].id, w->shard))
                rows[filled++] = rows[i];
    }
    a->entries = xcalloc(filled + 1, sizeof *a->entries); /* thousands may wait for the loop */
    for (uint32_t i = 0; i < filled; i++) {
        a->entries[i] = (struct chain_inventory){.id = rows[i].id,
                                                 .version = rows[i].version,
                                                 .suspect = rows[i].flags != 0,
                                                 .length = rows[i].length};
    }
    free(rows);
    a->action.done.entries = a->entries;
    a->action.done.entry_count = filled;
    a->action.done.end = count == 0;
    return status;
}

/* Gives the chunk's version, and for each block 0 for a hole or else CHAIN_CRC_WRITTEN. The true
 * CRCs are withheld, because equal CRCs do not prove equal bytes (D59).
 *
 * w->keep is set at the receiver, which answers the source. There an unusable copy goes to trash/
 * and counts as absent, so that the source sends it again. */
static int run_crcs(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    struct store_entry e;
    int status = stat_here(a, &e);
    if (status == 0 && (e.flags & STORE_ENTRY_DAMAGED) && w->keep) {
        a->was_damaged = true;
        a->was_suspect = (e.flags & STORE_ENTRY_SUSPECT) != 0;
        status = store_delete(a->dt->store, &w->chunk, true);
        return status == -ERR_LOST_CHUNK ? 0 : status;
    }
    if (status == -ERR_LOST_CHUNK)
        return 0;
    if (status != 0)
        return status;
    uint32_t count = 0;
    a->read_crcs = xmalloc(CHUNK_BLOCK_COUNT * sizeof *a->read_crcs);
    status = store_crcs(a->dt->store, &w->chunk, a->read_crcs, &count, &a->action.done.version);
    if ((status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT) && w->keep) {
        a->was_damaged = true;
        status = store_delete(a->dt->store, &w->chunk, true);
        return status == -ERR_LOST_CHUNK ? 0 : status;
    }
    /* The index has it, the disk has not: that is a loss, not an empty chunk (D8). */
    if (status == -ERR_LOST_CHUNK)
        status = -ERR_CORRUPT;
    if (status != 0)
        return status;
    for (uint32_t i = 0; i < count; i++)
        a->read_crcs[i] = a->read_crcs[i] != 0 ? CHAIN_CRC_WRITTEN : 0;
    a->read.length = e.length;
    a->action.done.exists = true;
    a->action.done.crcs = a->read_crcs;
    a->action.done.crc_count = count;
    return 0;
}

static int run_delete(struct store_action *a)
{
    /* With item.absent the file goes to trash/. That is set for the deletes of a resync and of dead
     * chunks, since they may rest on old metadata (D4). Other deletes are final. */
    struct store_entry e;
    int status = stat_here(a, &e);
    if (status == 0)
        status = store_delete(a->dt->store, &a->item.chunk, a->item.absent);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* What the receiver does with a block. Neighbours of one kind form a *run*, which is one store
 * call. */
enum run_kind { RUN_DATA, RUN_HOLE, RUN_LOST, RUN_PRESENT };

/* A lost block arrives as zeros that do not match their CRC. */
static enum run_kind kind_of(const struct store_action *a, uint32_t i)
{
    static const uint8_t zeros[BLOCK_SIZE];
    const struct chain_work *w = &a->item;
    const uint8_t *data = w->payload->data + (size_t)i * BLOCK_SIZE;
    if (a->crcs[i] == 0)
        return RUN_HOLE;
    bool lost = w->lost && memcmp(data, zeros, BLOCK_SIZE) == 0 &&
                chunk_block_crc(&w->chunk, w->offset / BLOCK_SIZE + i, data) != a->crcs[i];
    return lost ? RUN_LOST : RUN_DATA;
}

/* Turns RUN_DATA into RUN_PRESENT for each block that is already here, byte for byte. Writing it
 * again would count as an overwrite, and after a power cut its corruption would then pass for a
 * torn write (D35). The CRCs only decide whether a comparison is worthwhile (D59). After a failed
 * read, all blocks are written. */
static void find_present(struct store_action *a, enum run_kind *kinds)
{
    const struct chain_work *w = &a->item;
    struct store *store = a->dt->store;
    struct store_read read;
    uint32_t *crcs = xcalloc(a->crc_count + 1, sizeof *crcs);
    bool may_be_present = false;
    if (store_read(store, &w->chunk, w->offset, w->length, 0, NULL, crcs, &read, NULL) == 0)
        for (uint32_t i = 0; i < read.size / BLOCK_SIZE; i++)
            may_be_present = may_be_present || (kinds[i] == RUN_DATA && crcs[i] == a->crcs[i]);
    uint8_t *own = may_be_present ? xmalloc(w->length) : NULL;
    if (own && store_read(store, &w->chunk, w->offset, w->length, 0, own, crcs, &read, NULL) == 0)
        for (size_t i = 0, at = 0; at < read.size; i++, at += BLOCK_SIZE)
            if (kinds[i] == RUN_DATA && crcs[i] == a->crcs[i] &&
                memcmp(own + at, w->payload->data + at, BLOCK_SIZE) == 0)
                kinds[i] = RUN_PRESENT;
    free(own);
    free(crcs);
}

static int write_run(struct store_action *a, enum run_kind kind, uint32_t first, uint32_t count)
{
    const struct chain_work *w = &a->item;
    struct store *store = a->dt->store;
    uint32_t offset = w->offset + first * BLOCK_SIZE, size = count * BLOCK_SIZE, new_count;
    uint32_t gently = w->gently && size >= STREAM_FROM ? STORE_WRITE_GENTLY | STORE_WRITE_MORE : 0u;
    struct store_write write = {.id = w->chunk,
                                .shard = w->shard,
                                .layout = w->layout,
                                .flags = STORE_WRITE_CREATE | gently,
                                .offset = offset,
                                .data =
                                    slice_of(w->payload->data + (size_t)first * BLOCK_SIZE, size),
                                .crcs = a->crcs + first};
    CHECK(count > 0 && first + count <= a->crc_count);
    CHECK((kind == RUN_HOLE) == (a->crcs[first] == 0));
    if (kind == RUN_PRESENT)
        return 0;
    if (kind == RUN_HOLE)
        return store_zero(store, &w->chunk, (struct chunk_version){0}, offset, size, &a->fault);
    if (kind == RUN_DATA)
        return store_write(store, &write, &a->fault);
    int status = store_lose_blocks(store, &w->chunk, offset / BLOCK_SIZE, count, a->crcs + first,
                                   &new_count);
    /* The store refuses to mark a good block as lost. */
    if (status != -ERR_REFUSED)
        return status;
    /* The local blocks may be of another version, and must not be read as this one (D2). But they
     * may be all that is left, so keep them in trash/. The source then starts again. */
    status = store_put_away(store, &w->chunk);
    a->put_away = status == 0;
    return status == 0 ? -ERR_BUSY : status;
}

/* Sets length and version of a resynced chunk. Flushes it now, so that the final flush has little
 * to do. */
static int finish_copy(struct store_action *a, uint32_t length)
{
    const struct chain_work *w = &a->item;
    struct store_write create = {
        .id = w->chunk, .shard = w->shard, .layout = w->layout, .flags = STORE_WRITE_CREATE};
    struct store_entry e;
    CHECK(w->version.epoch != 0 || w->version.seq != 0); /* zero means incomplete */
    int status = stat_here(a, &e);
    if (status == -ERR_LOST_CHUNK)
        status = store_write(a->dt->store, &create, &a->fault);
    if (status == 0)
        status = store_end_copy(a->dt->store, &w->chunk, length, w->lost_version, &a->fault);
    /* Without free space, a copy that lacks the reservation is better than none. */
    if (status == 0 && map_of(a) &&
        store_reserve(a->dt->store, &w->chunk, map_of(a)) == -ERR_TARGET_FAILED)
        status = -ERR_TARGET_FAILED;
    if (status == 0)
        status = store_set_version(a->dt->store, &w->chunk, w->version);
    if (status == 0)
        status = store_clear_suspect(a->dt->store, &w->chunk);
    return status;
}

/* Stores a new chunk without holes in one write; the final flush makes it durable. Checks the CRCs
 * first: the store computes its own for a partial last block, and would hide damage there (D23). */
static int write_whole(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    struct store_write write = {.id = w->chunk,
                                .shard = w->shard,
                                .layout = w->layout,
                                .flags = STORE_WRITE_CREATE | STORE_WRITE_CRCS_CHECKED |
                                         (w->gently ? STORE_WRITE_GENTLY : 0u),
                                .version = w->version,
                                .data = slice_of(w->payload->data, w->chunk_length),
                                .crcs = a->crcs};
    CHECK(w->offset == 0 && w->chunk_length <= w->payload_size);
    int status = write_crcs_check(&w->chunk, 0, write.data, a->crcs, a->crc_count);
    return status == 0 ? store_write(a->dt->store, &write, &a->fault) : status;
}

/* True if the chunk is absent here, and the message has no hole and no lost block. */
static bool is_new_and_solid(const struct store_action *a)
{
    struct store_entry e;
    for (uint32_t i = 0; i < a->crc_count; i++)
        if (kind_of(a, i) != RUN_DATA)
            return false;
    return a->crc_count > 0 && store_stat(a->dt->store, &a->item.chunk, &e) == -ERR_LOST_CHUNK;
}

/* Stores the blocks of one message at the receiver, run by run. The first, empty write creates the
 * chunk, and sets its version to zero. */
static int run_resync_write(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    struct store_write create = {
        .id = w->chunk, .shard = w->shard, .layout = w->layout, .flags = STORE_WRITE_CREATE};
    if (a->crc_count != w->length / BLOCK_SIZE || w->payload_size != w->length)
        return -ERR_INVALID;
    if (is_whole(w) && is_new_and_solid(a))
        return write_whole(a);
    int status = store_write(a->dt->store, &create, &a->fault);
    enum run_kind *kinds = xcalloc(a->crc_count + 1, sizeof *kinds);
    for (uint32_t i = 0; i < a->crc_count; i++)
        kinds[i] = kind_of(a, i);
    if (status == 0)
        find_present(a, kinds);
    for (uint32_t i = 0, next; i < a->crc_count && status == 0; i = next) {
        for (next = i + 1; next < a->crc_count && kinds[next] == kinds[i];)
            next++;
        status = write_run(a, kinds[i], i, next - i);
    }
    free(kinds);
    return status == 0 && is_whole(w) ? finish_copy(a, w->chunk_length) : status;
}

int store_work_run(struct store_action *a)
{
    const struct chain_work *w = &a->item;
    switch (w->kind) {
    case CHAIN_WORK_STORE_WRITE:
        return run_write(a);
    case CHAIN_WORK_STORE_TRUNCATE:
        return store_truncate(a->dt->store, &w->chunk, w->version, w->length, &a->fault);
    case CHAIN_WORK_STORE_ZERO:
        if (w->flags & CHAIN_ZERO_LOSES)
            return store_lose_range(a->dt->store, &w->chunk, w->version, w->offset, w->length);
        return store_zero(a->dt->store, &w->chunk, w->version, w->offset, w->length, &a->fault);
    case CHAIN_WORK_STORE_SYNC:
        return store_commit(a->dt->store, &w->chunk);
    case CHAIN_WORK_STORE_DELETE:
        return run_delete(a);
    case CHAIN_WORK_STORE_LOAD:
        return run_load(a);
    case CHAIN_WORK_STORE_READ:
        return run_read_request(a);
    case CHAIN_WORK_STORE_EXPORT:
        return adopt_export(a);
    case CHAIN_WORK_STORE_LIST:
        return run_list(a);
    case CHAIN_WORK_STORE_CRCS:
        return run_crcs(a);
    case CHAIN_WORK_STORE_SYNC_SHARD:
        return store_sync_shard(a->dt->store, w->layout, w->shard);
    case CHAIN_WORK_STORE_RESYNC_WRITE:
        return run_resync_write(a);
    case CHAIN_WORK_STORE_RESYNC_FINISH:
        return finish_copy(a, w->length);
    case CHAIN_WORK_RESYNC_COPY:
        return run_copy_read(a);
    default:
        UNREACHABLE("store action %d", (int)w->kind);
    }
}

int store_work_try_read(struct store_action *a)
{
    return run_read(a, STORE_READ_NOWAIT);
}
