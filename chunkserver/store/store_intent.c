/* The intent log: names each chunk before its first change in a *generation*, which is the time
 * between two checkpoints. After an unclean stop it thus tells which chunks may hold a torn write
 * (hazard D5), and in which the index and the files may differ (store_recover.c). To *cover* a
 * change is to make sure that the log has its entries. There are three kinds:
 *   - A plain entry names a chunk and its directory. chunk.intent_generation is the last generation
 *     that has one. intent_announce writes many at once, so that a batch of deletes needs one
 *     flush.
 *   - An *overwrite* entry names blocks whose existing bytes change. Without it a bad block has
 *     rotted, and must not be taken as it is (D35).
 *   - An *in-flight record* names an overwrite only while that is under way. A kill tears no other
 *     blocks. The records fill the file's last page, and no write waits for their flush, so they
 *     count only after a kill.
 *
 * The log is a preallocated file of two areas; generation g writes into area g % 2. A checkpoint
 * starts generation g + 1, flushes everything changed in g, then notes in the label that g is
 * clean, which frees g's area. Entries are 32 bytes, never across a 512-byte sector, so each is
 * whole or absent. The seed of an entry's CRC tells its kind.
 *
 * Keeping the old and the new CRC of each block would not do: that survives one overwrite in
 * flight, but the kernel may write pages back in any order over many overwrites. The log allows any
 * mixture, for few chunks and a bounded time, and costs no flush per write. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    AREA_SIZE = INTENT_AREA_COUNT * INTENT_SIZE,
    INFLIGHT_SIZE = INFLIGHT_COUNT * INTENT_SIZE,
    INFLIGHT_AT = 2 * AREA_SIZE - INFLIGHT_SIZE,
    INTENT_CRC_AT = INTENT_SIZE - 4,
    SHARD_BITS = 16,
    LAYOUT_BITS = 8,
    BLOCK_BITS = 16,
    LOG_SEED = 0x494e544c,       /* a zeroed entry is not a valid one */
    OVERWRITE_SEED = 0x4f564552, /* to release 0.3.0 such an entry is not a valid one */
    INFLIGHT_SEED = 0x534c4f54,  /* nor is this to 0.4.0 */
};

static void pack(const struct intent *e, uint32_t seed, uint8_t at[INTENT_SIZE])
{
    put_u64(at, e->id.inode);
    put_u32(at + 8, e->id.index);
    put_u32(at + 12, e->id.generation);
    put_u64(at + 16, e->generation);
    put_u32(at + 24, e->is_overwrite ? e->blocks.first | e->blocks.last << BLOCK_BITS
                                     : e->shard | (uint32_t)e->layout << SHARD_BITS);
    put_u32(at + INTENT_CRC_AT, checksum_crc32(seed, at, INTENT_CRC_AT));
}

static bool unpack(const uint8_t at[INTENT_SIZE], uint32_t overwrite_seed,
                   struct intent *ret_intent)
{
    uint32_t place = get_u32(at + 24), crc = get_u32(at + INTENT_CRC_AT);
    struct intent e = {.id = {get_u64(at), get_u32(at + 8), get_u32(at + 12)},
                       .generation = get_u64(at + 16)};
    if (crc == checksum_crc32(LOG_SEED, at, INTENT_CRC_AT) &&
        place >> (SHARD_BITS + LAYOUT_BITS) == 0) {
        e.shard = place & ((1u << SHARD_BITS) - 1);
        e.layout = (uint8_t)(place >> SHARD_BITS);
    } else if (e.generation != 0 && crc == checksum_crc32(overwrite_seed, at, INTENT_CRC_AT)) {
        e.is_overwrite = true;
        e.blocks = (struct block_range){place & ((1u << BLOCK_BITS) - 1), place >> BLOCK_BITS};
    } else {
        return false;
    }
    *ret_intent = e;
    return true;
}

int intent_create(int root)
{
    int fd = openat(root, "intents", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    uint8_t *zeros = xcalloc(1, AREA_SIZE);
    /* Written, not only allocated: a flush then needs no journal commit (84 against 134 us). */
    int error = io_write(fd, zeros, AREA_SIZE, 0);
    if (error == 0)
        error = io_write(fd, zeros, AREA_SIZE, AREA_SIZE);
    if (error == 0 && fsync(fd) != 0)
        error = errno;
    free(zeros);
    (void)close(fd);
    return error;
}

int intent_open(int root, struct intent_log *log)
{
    log->file.fd = openat(root, "intents", O_RDWR | O_CLOEXEC);
    if (log->file.fd < 0)
        return errno == ENOENT ? -ERR_CORRUPT : err_from_errno(errno);
    if (lseek(log->file.fd, 0, SEEK_END) != 2 * (off_t)AREA_SIZE) {
        group_file_close(&log->file);
        return -ERR_CORRUPT;
    }
    return 0;
}

void intent_release(struct intent_log *log)
{
    group_file_close(&log->file);
    map_release(&log->announced);
}

int intent_read(struct intent_log *log, uint64_t generation_clean, struct intent_list *ret_list)
{
    static const uint8_t unused[INTENT_SIZE];
    uint8_t *raw = xmalloc(INFLIGHT_AT);
    size_t size;
    int error = io_read(log->file.fd, raw, INFLIGHT_AT, 0, &size);
    if (error != 0) {
        free(raw);
        return err_from_errno(error);
    }
    struct intent_list list = {.items = xcalloc(INFLIGHT_AT / INTENT_SIZE, sizeof *list.items)};
    for (size_t at = 0; at + INTENT_SIZE <= size; at += INTENT_SIZE) {
        if (memcmp(raw + at, unused, INTENT_SIZE) == 0)
            continue;
        if (!unpack(raw + at, OVERWRITE_SEED, &list.items[list.count]))
            list.has_damage = true;
        else if (list.items[list.count].generation > generation_clean)
            list.count++;
    }
    free(raw);
    *ret_list = list;
    return 0;
}

void intent_next_generation(struct intent_log *log, uint64_t generation)
{
    lock_mutex(&log->file.lock);
    atomic_store(&log->used, 0);
    atomic_store(&log->generation, generation);
    map_release(&log->announced);
    unlock_mutex(&log->file.lock);
}

int intent_flush(struct store *s)
{
    lock_mutex(&s->intents.file.lock);
    int status = group_file_wait(s, &s->intents.file, s->intents.file.written);
    unlock_mutex(&s->intents.file.lock);
    return status;
}

/* Under the log's lock. */
static int append(struct store *s, const struct intent *e)
{
    struct intent_log *log = &s->intents;
    uint32_t used = atomic_load(&log->used);
    uint8_t raw[INTENT_SIZE];
    CHECK(e->generation == atomic_load(&log->generation)); /* `used` counts in its area */
    if (used == INTENT_CAPACITY)
        return -ERR_BUSY;
    pack(e, e->is_overwrite ? OVERWRITE_SEED : LOG_SEED, raw);
    int error = io_write(log->file.fd, raw, sizeof raw,
                         e->generation % 2 * AREA_SIZE + (uint64_t)used * INTENT_SIZE);
    if (error != 0)
        return store_fail(s, "write to the intent log", error);
    atomic_store(&log->used, used + 1);
    log->file.written++;
    return 0;
}

/* Names the chunk unless this generation has, and adds `overwrite` unless it is NULL. */
static int cover(struct store *s, struct chunk *c, struct intent *overwrite, bool durable)
{
    struct intent_log *log = &s->intents;
    lock_mutex(&log->file.lock);
    uint64_t generation = atomic_load(&log->generation);
    struct intent change = {.id = c->id,
                            .generation = generation,
                            .shard = c->header.shard,
                            .layout = c->header.layout};
    int status = c->intent_generation == generation ? 0 : append(s, &change);
    if (status == 0 && overwrite) {
        overwrite->generation = generation;
        status = append(s, overwrite);
    }
    if (status == 0 && durable)
        status = group_file_wait(s, &log->file, log->file.written);
    unlock_mutex(&log->file.lock);
    if (status == 0)
        c->intent_generation = generation;
    return status;
}

/* Names the chunk in this generation, unless that is done. It then returns at once, even with
 * `durable`, although the entry of a chunk that was created in this generation may not be durable
 * yet. That is safe: the log is flushed before such a chunk counts as flushed, and before the index
 * gets it. */
int intent_cover(struct store *s, struct chunk *c, bool durable)
{
    bool is_covered = c->intent_generation == atomic_load(&s->intents.generation);
    return is_covered ? 0 : cover(s, c, NULL, durable);
}

/* Durably names chunks that are about to be deleted, and remembers them in `announced`. Stops when
 * the log is half full, because the rest is for clients. */
int intent_announce(struct store *s, const struct store_entry *entries, uint32_t count)
{
    struct intent_log *log = &s->intents;
    uint32_t named = 0;
    int status = 0;
    lock_mutex(&log->file.lock);
    uint64_t generation = atomic_load(&log->generation);
    while (status == 0 && named < count && atomic_load(&log->used) < INTENT_CAPACITY / 2) {
        const struct store_entry *e = &entries[named++];
        status = append(
            s, &(struct intent){
                   .id = e->id, .generation = generation, .shard = e->shard, .layout = e->layout});
    }
    /* The wait releases the lock, so a checkpoint may begin meanwhile. */
    if (status == 0 && named > 0)
        status = group_file_wait(s, &log->file, log->file.written);
    if (status == 0 && generation == atomic_load(&log->generation))
        for (const struct store_entry *e = entries; e < entries + named; e++)
            (void)map_put_bytes(&log->announced, slice_of(&e->id, sizeof e->id), log);
    unlock_mutex(&log->file.lock);
    return status;
}

int intent_cover_delete(struct store *s, struct chunk *c)
{
    struct intent_log *log = &s->intents;
    lock_mutex(&log->file.lock);
    if (map_remove_bytes(&log->announced, slice_of(&c->id, sizeof c->id)))
        c->intent_generation = atomic_load(&log->generation);
    unlock_mutex(&log->file.lock);
    return intent_cover(s, c, true);
}

/* The range for a further overwrite entry of a chunk. Each entry costs a flush, so the range grows
 * by twice its length in the direction in which the writes have moved. After blocks 0 to 9, a write
 * to block 10 logs 0 to 32. */
static struct block_range widened(struct block_range old, struct block_range blocks)
{
    struct block_range r = range_around(old, blocks);
    uint32_t more = 2 * (r.last - r.first + 1);
    if (r.first < old.first)
        r.first = r.first > more ? r.first - more : 0;
    if (r.last > old.last)
        r.last = r.last + more < CHUNK_BLOCK_COUNT ? r.last + more : CHUNK_BLOCK_COUNT - 1;
    return r;
}

static int log_overwrite(struct store *s, struct chunk *c, struct block_range blocks)
{
    bool has_entry = c->overwrite_generation == atomic_load(&s->intents.generation);
    if (has_entry && blocks.first >= c->overwritten.first && blocks.last <= c->overwritten.last)
        return intent_cover(s, c, true);
    struct intent e = {.id = c->id,
                       .is_overwrite = true,
                       .blocks = has_entry ? widened(c->overwritten, blocks) : blocks};
    int status = cover(s, c, &e, true);
    if (status == 0) {
        c->overwrite_generation = e.generation;
        c->overwritten = e.blocks;
    }
    return status;
}

/* ---- in-flight records ---- */

/* Empties the in-flight records. Record 0 is the *signature*: its generation is the incarnation of
 * the process, so that a start can tell whose records it reads. */
int intent_reset_inflight(const struct intent_log *log, uint64_t incarnation)
{
    uint8_t raw[INFLIGHT_SIZE] = {0};
    pack(&(struct intent){.generation = incarnation, .is_overwrite = true}, INFLIGHT_SEED, raw);
    return io_write(log->file.fd, raw, sizeof raw, INFLIGHT_AT);
}

/* The overwrites that the process `incarnation` had under way. False if the records are not its
 * own. */
bool intent_read_inflight(const struct intent_log *log, uint64_t incarnation,
                          struct intent ret_intents[INFLIGHT_COUNT], uint32_t *ret_count)
{
    uint8_t raw[INFLIGHT_SIZE];
    struct intent signature;
    size_t size;
    if (io_read(log->file.fd, raw, sizeof raw, INFLIGHT_AT, &size) != 0 || size != sizeof raw ||
        !unpack(raw, INFLIGHT_SEED, &signature) || signature.generation != incarnation)
        return false;
    *ret_count = 0;
    for (size_t at = INTENT_SIZE; at < sizeof raw; at += INTENT_SIZE)
        *ret_count += unpack(raw + at, INFLIGHT_SEED, &ret_intents[*ret_count]);
    return true;
}

static int write_inflight(struct store *s, unsigned record, const uint8_t raw[INTENT_SIZE])
{
    CHECK(record > 0 && record < INFLIGHT_COUNT);
    CHECK(atomic_load(&s->intents.is_inflight_used[record]));
    int error = io_write(s->intents.file.fd, raw, INTENT_SIZE,
                         INFLIGHT_AT + (uint64_t)record * INTENT_SIZE);
    return error == 0 ? 0 : store_fail(s, "write to the intent log", error);
}

/* Writes an in-flight record. chunk.inflight is the number of that record; 0 = none. -ERR_BUSY: all
 * records are in use. */
int intent_begin_overwrite(struct store *s, struct chunk *c, struct block_range blocks)
{
    uint8_t raw[INTENT_SIZE];
    for (unsigned i = 1; c->inflight == 0 && i < INFLIGHT_COUNT; i++)
        c->inflight = atomic_exchange(&s->intents.is_inflight_used[i], true) ? 0 : i;
    if (c->inflight == 0)
        return -ERR_BUSY;
    struct intent e = {
        .id = c->id, .generation = c->intent_generation, .is_overwrite = true, .blocks = blocks};
    pack(&e, INFLIGHT_SEED, raw);
    return write_inflight(s, c->inflight, raw);
}

int intent_cover_overwrite(struct store *s, struct chunk *c, struct block_range blocks)
{
    CHECK(blocks.first <= blocks.last && blocks.last < CHUNK_BLOCK_COUNT);
    int status = log_overwrite(s, c, blocks);
    return status == 0 ? intent_begin_overwrite(s, c, blocks) : status;
}

/* Frees the chunk's in-flight record. If the target has failed, the change may be half done, so the
 * record stays. */
void intent_end_overwrite(struct store *s, struct chunk *c)
{
    static const uint8_t empty[INTENT_SIZE];
    if (c->inflight != 0 && !atomic_load(&s->failed) && write_inflight(s, c->inflight, empty) == 0)
        atomic_store(&s->intents.is_inflight_used[c->inflight], false);
    c->inflight = 0;
}

/* The chunk must be named in this generation, or in the one before: a checkpoint may have begun a
 * new one meanwhile, and then waits for the chunk's lock. */
void intent_assert_covered(const struct store *s, const struct chunk *c)
{
    CHECK(atomic_load(&s->intents.generation) - c->intent_generation <= 1);
}

void intent_assert_overwrite(const struct chunk *c, struct block_range blocks)
{
    CHECK(c->inflight != 0);
    CHECK(c->overwritten.first <= blocks.first && blocks.last <= c->overwritten.last);
}

void intent_assert_invariants(struct intent_log *log)
{
    lock_mutex(&log->file.lock);
    CHECK(atomic_load(&log->used) <= INTENT_CAPACITY);
    CHECK(atomic_load(&log->used) <= log->file.written);
    CHECK(log->file.durable <= log->file.written);
    unlock_mutex(&log->file.lock);
}
