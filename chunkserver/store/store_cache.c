/* The cache of open chunks: their locks, headers and descriptors. Evicts the least recently used
 * chunk first, and never one with unflushed writes.
 *
 * An operation calls chunk_acquire, which references the chunk, locks it, and loads its header if
 * needed. It ends with chunk_let_go. cache.lock guards the map, the references, the counts of
 * writes and the entries. Each chunk's own lock guards its state, file and header.
 *
 *   - A chunk is unflushed while `write_count` is ahead of `synced_count`. It is *idle*, and may be
 *     evicted, if it is flushed and has no reference.
 *   - Absent chunks are cached, too (CHUNK_ABSENT). CHUNK_DAMAGED has a file without a usable
 *     header, and CHUNK_LOST is in the index without a file. CHUNK_INDEXED is only known from the
 *     index, which is enough for a removal.
 *   - A chunk's *entry* is the summary of its header that listings and the index use. To *publish*
 *     a change is to update that entry, the totals of the shard, and the pending changes of the
 *     index. Other threads can thus read the entry without the chunk's lock. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_blocks.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* Past this multiple of the limit, when nothing can be let go, new chunks are refused. */
enum { OVERFLOW_FACTOR = 4 };

void cache_init(struct cache *cache, uint32_t count_max)
{
    CHECK(pthread_mutex_init(&cache->lock, NULL) == 0);
    map_init(&cache->chunks, random_u64());
    list_init(&cache->idle);
    changes_init(&cache->changes);
    cache->count_max = count_max ? count_max : OPEN_CHUNKS_DEFAULT;
}

void chunk_forget_file(struct chunk *c)
{
    if (c->fd >= 0)
        (void)close(c->fd);
    c->fd = -1;
    free(c->tail);
    c->tail = NULL;
    free(c->reserved);
    c->reserved = NULL;
    free(c->pieces);
    c->pieces = NULL;
}

static void chunk_destroy(struct chunk *c)
{
    CHECK_OBJ(c, CHUNK_MAGIC);
    chunk_forget_file(c);
    CHECK(pthread_rwlock_destroy(&c->lock) == 0);
    CHECK(pthread_mutex_destroy(&c->flushing) == 0);
    c->magic = 0;
    free(c);
}

void cache_release(struct cache *cache)
{
    MAP_EACH(e, &cache->chunks) {
        struct chunk *c = e->value;
        CHECK(c->references == 0);
        chunk_destroy(c);
    }
    map_release(&cache->chunks);
    changes_release(&cache->changes);
    CHECK(pthread_mutex_destroy(&cache->lock) == 0);
}

static struct slice key_of(const struct chunk_id *id)
{
    static_assert(sizeof *id == 16, "the id is its own key: it must not have padding");
    return slice_of(id, sizeof *id);
}

/* Under cache.lock, after anything that may have changed whether the chunk can be let go. */
static void update_idle_list(struct store *s, struct chunk *c)
{
    list_remove(&c->node);
    if (c->references > 0 || c->write_count != c->synced_count)
        return;
    if (c->entry_known && !c->entry_present) /* an absent chunk is evicted first */
        list_prepend(&s->cache.idle, &c->node);
    else
        list_append(&s->cache.idle, &c->node);
}

static struct chunk *chunk_create(const struct chunk_id *id)
{
    struct chunk *c = xcalloc(1, sizeof *c);
    c->magic = CHUNK_MAGIC;
    CHECK(pthread_mutex_init(&c->flushing, NULL) == 0);
    c->id = *id;
    c->fd = -1;
    list_init(&c->node);
    list_init(&c->live_node);
    /* A stream of readers must not keep a writer waiting for ever. */
    c->lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    return c;
}

static struct chunk *find_and_ref(struct store *s, const struct chunk_id *id)
{
    struct chunk *c = map_get_bytes(&s->cache.chunks, key_of(id));
    if (c) {
        c->references++;
        list_remove(&c->node);
    }
    return c;
}

/* Under cache.lock. An fsync would miss what is unflushed of a chunk that has left the cache. */
static void take_out(struct store *s, struct chunk *c)
{
    CHECK(c->references == 0);
    CHECK(c->synced_count == c->write_count && c->name_synced_count >= c->created_count);
    CHECK(!c->has_records);
    list_remove(&c->node);
    (void)map_remove_bytes(&s->cache.chunks, key_of(&c->id));
}

/* Under cache.lock: takes one idle chunk out, for the caller to destroy without the lock. */
static struct chunk *evict(struct store *s)
{
    if (s->cache.chunks.count < s->cache.count_max || list_empty(&s->cache.idle))
        return NULL;
    struct chunk *victim = CONTAINER_OF(s->cache.idle.next, struct chunk, node);
    take_out(s, victim);
    return victim;
}

/* The process has run out of descriptors: closes all idle chunks. Ordinary eviction may never free
 * a descriptor, because it takes absent chunks first, and each failed create leaves one. Returns
 * -ERR_LIMIT, upon which callers try again. */
int cache_shed_descriptors(struct store *s)
{
    struct list victims;
    list_init(&victims);
    lock_mutex(&s->cache.lock);
    LIST_EACH_OF(struct chunk, c, &s->cache.idle, node) {
        take_out(s, c);
        list_append(&victims, &c->node);
    }
    unlock_mutex(&s->cache.lock);
    LIST_EACH_OF(struct chunk, c, &victims, node)
        chunk_destroy(c);
    return -ERR_LIMIT;
}

static bool is_unflushed(struct store *s, const struct chunk_id *id)
{
    lock_mutex(&s->cache.lock);
    const struct chunk *c = map_get_bytes(&s->cache.chunks, key_of(id));
    bool is = c && c->write_count != c->synced_count;
    unlock_mutex(&s->cache.lock);
    return is;
}

void store_forget(struct store *s, const struct store_entry *entry)
{
    char name[FILE_NAME_SIZE];
    int fd;
    if (is_unflushed(s, &entry->id))
        (void)store_sync(s, &entry->id); /* a failure ends the store, which the next read says */
    lock_mutex(&s->cache.lock);
    struct chunk *c = map_get_bytes(&s->cache.chunks, key_of(&entry->id));
    bool is_idle = c && c->references == 0 && c->write_count == c->synced_count;
    if (is_idle)
        take_out(s, c);
    unlock_mutex(&s->cache.lock);
    if (is_idle)
        chunk_destroy(c);
    store_file_name(entry, name);
    if (names_open(s, name, O_RDONLY, &fd) != 0)
        return;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(fd);
}

/* Everything is in use or unflushed: the operation that needs a place pays for a flush
 * of all (one syncfs), which is what holds fast writers back. */
static int make_room(struct store *s)
{
    lock_mutex(&s->chores);
    lock_mutex(&s->cache.lock);
    bool wanted = list_empty(&s->cache.idle);
    unlock_mutex(&s->cache.lock);
    int status = wanted ? flush_all(s) : 0;
    unlock_mutex(&s->chores);
    return status;
}

/* Returns the chunk with a reference. If the cache is full and nothing is idle, flushes it once. If
 * that does not help, the cache may grow to OVERFLOW_FACTOR times its limit. */
static int find_or_add(struct store *s, const struct chunk_id *id, struct chunk **ret_chunk)
{
    bool room_made = false;
    for (;;) {
        struct chunk *victim = NULL, *c;
        lock_mutex(&s->cache.lock);
        c = find_and_ref(s, id);
        size_t count = s->cache.chunks.count;
        bool full = count >= s->cache.count_max && list_empty(&s->cache.idle);
        if (!c && (!full || (room_made && count < (size_t)s->cache.count_max * OVERFLOW_FACTOR))) {
            victim = evict(s);
            c = chunk_create(id);
            c->references = 1;
            (void)map_put_bytes(&s->cache.chunks, key_of(id), c);
        }
        unlock_mutex(&s->cache.lock);
        if (victim)
            chunk_destroy(victim);
        if (c) {
            *ret_chunk = c;
            return 0;
        }
        if (room_made)
            return -ERR_LIMIT;
        int status = make_room(s);
        if (status != 0)
            return status;
        room_made = true;
    }
}

void chunk_unref(struct store *s, struct chunk *c)
{
    lock_mutex(&s->cache.lock);
    CHECK(c->references > 0);
    c->references--;
    update_idle_list(s, c);
    unlock_mutex(&s->cache.lock);
}

void chunk_unlock(struct chunk *c)
{
    CHECK(pthread_rwlock_unlock(&c->lock) == 0);
}

/* The blocks that the file takes: its header, its map of reservations, its pages of CRCs, the
 * pieces of an uncommitted clone, and its written or reserved blocks. */
static uint16_t blocks_of(const struct chunk *c)
{
    uint32_t pages =
        1u + c->header.has_reserved + (uint32_t)__builtin_popcount(c->header.tail_pages);
    pages += c->pieces ? c->pieces->block_count : 0;
    return (uint16_t)(pages + c->placed_blocks);
}

static struct store_entry entry_of(const struct chunk *c)
{
    struct store_entry e = {.id = c->id,
                            .version = c->header.version,
                            .length = c->header.length,
                            .shard = c->header.shard,
                            .blocks = blocks_of(c),
                            .layout = c->header.layout};
    if (c->header.flags & HEADER_SUSPECT)
        e.flags |= STORE_ENTRY_SUSPECT;
    if (c->state != CHUNK_PRESENT)
        e.flags |= STORE_ENTRY_DAMAGED;
    if (header_has_losses(&c->header))
        e.flags |= STORE_ENTRY_LOST;
    return e;
}

/* Under cache.lock. `for_index`: the index must learn the new entry, too. */
static void update_entry(struct store *s, struct chunk *c, bool for_index)
{
    struct store_entry now = entry_of(c);
    bool was_present = c->entry_known && c->entry_present;
    c->entry_known = true;
    c->entry_present = c->state != CHUNK_ABSENT;
    sizes_replace(s, was_present ? &c->entry : NULL, c->entry_present ? &now : NULL);
    c->entry = now;
    if (for_index)
        store_changes_note(&s->cache.changes, &c->entry, c->entry_present);
}

/* Under both locks: something was written, so the chunk is unflushed. */
static void count_change(struct store *s, struct chunk *c)
{
    if (c->write_count == c->synced_count) {
        c->dirty_since_ms = atomic_load(&s->now_ms);
        c->dirty_index = atomic_load(&s->log_index);
        c->noted.count = 0;
    }
    c->write_count++;
}

/* Under both locks: only a flush can make the last change durable. */
static void forbid_records(struct chunk *c)
{
    c->unrecordable_count = c->write_count;
    c->noted.count = 0;
}

/* Under the chunk's write lock. `changed`: something was written, so the chunk is unflushed. */
void chunk_publish(struct store *s, struct chunk *c, bool changed)
{
    intent_end_overwrite(s, c);
    lock_mutex(&s->cache.lock);
    if (changed) {
        count_change(s, c);
        forbid_records(c);
    }
    update_entry(s, c, changed);
    unlock_mutex(&s->cache.lock);
}

void chunk_publish_write(struct store *s, struct chunk *c, uint32_t first, uint32_t count)
{
    intent_end_overwrite(s, c);
    lock_mutex(&s->cache.lock);
    count_change(s, c);
    if (count > RECORD_BLOCKS_MAX || !noted_add(&c->noted, first, count))
        forbid_records(c);
    update_entry(s, c, true);
    unlock_mutex(&s->cache.lock);
}

bool chunk_is_dirty(struct store *s, const struct chunk *c)
{
    lock_mutex(&s->cache.lock);
    bool is_dirty = c->write_count != c->synced_count;
    unlock_mutex(&s->cache.lock);
    return is_dirty;
}

/* The chunk was deleted, so it has nothing left to flush. */
void chunk_publish_gone(struct store *s, struct chunk *c)
{
    CHECK(c->state == CHUNK_ABSENT && c->fd < 0);
    lock_mutex(&s->cache.lock);
    atomic_store(&s->has_deleted, true);
    c->synced_count = c->name_synced_count = c->write_count;
    update_entry(s, c, true);
    unlock_mutex(&s->cache.lock);
}

void chunk_let_go(struct store *s, struct chunk *c, bool changed)
{
    if (changed)
        chunk_publish(s, c, true);
    CHECK(c->inflight == 0);         /* each overwrite is published */
    if (c->state == CHUNK_INDEXED) { /* it was not removed after all */
        c->state = CHUNK_UNKNOWN;
        lock_mutex(&s->cache.lock);
        c->entry_known = c->entry_present = false;
        unlock_mutex(&s->cache.lock);
    }
    chunk_unlock(c);
    chunk_unref(s, c);
}

/* For a chunk whose own header is unread or unusable. */
static void take_header_from_index(struct chunk *c, const struct store_entry *e)
{
    c->header = (struct chunk_header){.id = e->id,
                                      .version = e->version,
                                      .shard = e->shard,
                                      .layout = e->layout,
                                      .flags = e->flags & STORE_ENTRY_SUSPECT ? HEADER_SUSPECT : 0u,
                                      .length = e->length};
    c->placed_blocks = e->blocks > 0 ? e->blocks - 1u : 0;
}

/* Under the write lock: looks the chunk up and reads its header. */
static int load(struct store *s, struct chunk *c, enum chunk_access access)
{
    struct store_entry e;
    int status = store_is_new(s, &c->id) ? -ERR_LOST_CHUNK : index_get(s, &c->id, &e);
    if (status == -ERR_LOST_CHUNK) {
        c->state = CHUNK_ABSENT;
        chunk_publish(s, c, false);
        return 0;
    }
    if (status != 0)
        return status;
    if (access == CHUNK_REMOVE) {
        c->state = CHUNK_INDEXED;
        take_header_from_index(c, &e);
        lock_mutex(&s->cache.lock);
        c->entry = e;
        c->entry_known = c->entry_present = true;
        unlock_mutex(&s->cache.lock);
        return 0;
    }
    status = load_header(s, &e, access == CHUNK_READ, &c->fd, &c->header, c->page, &c->tail);
    /* The index is written after the header, and repaired before its next use. So an older header
     * means that an old file was restored. It must not be served (D2). */
    if (status == 0 && chunk_version_compare(&c->header.version, &e.version) < 0) {
        chunk_forget_file(c);
        status = -ERR_CORRUPT;
    }
    if (status == 0) {
        c->state = CHUNK_PRESENT;
        c->intent_generation = c->header.generation;
        reserved_load(c);
        chunk_count_blocks(c, c->reserved ? CHUNK_BLOCK_COUNT
                                          : (c->header.length + BLOCK_SIZE - 1) / BLOCK_SIZE);
        /* If an empty chunk is larger in the index, it has pieces of a clone that was never
         * committed. Free their space (F32). */
        if (c->header.length == 0 && e.blocks > blocks_of(c))
            chunk_punch_holes(c);
    } else if (status == -ERR_LOST_CHUNK || status == -ERR_CORRUPT || status == -ERR_VERSION) {
        c->state = status == -ERR_LOST_CHUNK ? CHUNK_LOST : CHUNK_DAMAGED;
        /* Keep the index's version and length: another member may have that version. */
        take_header_from_index(c, &e);
    } else {
        return status;
    }
    struct store_entry now = entry_of(c);
    lock_mutex(&s->cache.lock);
    c->flushed_version = c->header.version;
    c->entry = e; /* the shard's totals have counted this entry so far */
    c->entry_known = c->entry_present = true;
    update_entry(s, c,
                 now.flags != e.flags || now.length != e.length || now.blocks != e.blocks ||
                     chunk_version_compare(&now.version, &e.version) != 0);
    unlock_mutex(&s->cache.lock);
    return 0;
}

int chunk_acquire(struct store *s, const struct chunk_id *id, enum chunk_access access,
                  struct chunk **ret_chunk)
{
    struct chunk *c;
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    int status = find_or_add(s, id, &c);
    if (status != 0)
        return status;
    if (access == CHUNK_READ) {
        CHECK(pthread_rwlock_rdlock(&c->lock) == 0);
        if (c->state != CHUNK_UNKNOWN) {
            COUNT(s, cache_hits);
            *ret_chunk = c;
            return 0;
        }
        chunk_unlock(c);
    }
    CHECK(pthread_rwlock_wrlock(&c->lock) == 0);
    if (c->state == CHUNK_UNKNOWN) {
        COUNT(s, cache_misses);
        status = load(s, c, access);
    } else {
        COUNT(s, cache_hits);
    }
    /* A reader that had to load the chunk keeps the write lock for this one read. */
    if (status != 0)
        chunk_let_go(s, c, false);
    else
        *ret_chunk = c;
    return status;
}

struct chunk *cache_find(struct store *s, const struct chunk_id *id)
{
    lock_mutex(&s->cache.lock);
    struct chunk *c = find_and_ref(s, id);
    unlock_mutex(&s->cache.lock);
    return c;
}

/* As chunk_acquire for reading, but -ERR_BUSY instead of any wait or load. */
int chunk_try_acquire(struct store *s, const struct chunk_id *id, struct chunk **ret_chunk)
{
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    struct chunk *c = cache_find(s, id);
    if (!c)
        return -ERR_BUSY;
    if (pthread_rwlock_tryrdlock(&c->lock) == 0) {
        if (c->state != CHUNK_UNKNOWN) {
            *ret_chunk = c;
            return 0;
        }
        chunk_unlock(c);
    }
    chunk_unref(s, c);
    return -ERR_BUSY;
}

bool cache_peek(struct store *s, const struct chunk_id *id, bool *ret_present,
                struct store_entry *ret_entry)
{
    lock_mutex(&s->cache.lock);
    struct chunk *c = map_get_bytes(&s->cache.chunks, key_of(id));
    bool known = c && c->entry_known;
    if (known) {
        *ret_present = c->entry_present;
        *ret_entry = c->entry;
    }
    unlock_mutex(&s->cache.lock);
    return known;
}

/* The cached chunks, each with a reference. The caller unrefs them, and frees the array. */
struct chunk **cache_all(struct store *s, bool dirty_only, uint32_t *ret_count)
{
    lock_mutex(&s->cache.lock);
    struct chunk **all = xcalloc(s->cache.chunks.count + 1, sizeof(struct chunk *));
    uint32_t count = 0;
    MAP_EACH(e, &s->cache.chunks) {
        struct chunk *c = e->value;
        if (dirty_only && c->write_count == c->synced_count)
            continue;
        c->references++;
        list_remove(&c->node);
        all[count++] = c;
    }
    unlock_mutex(&s->cache.lock);
    *ret_count = count;
    return all;
}

int chunk_usable(const struct chunk *c, struct store_fault *ret_fault)
{
    switch (c->state) {
    case CHUNK_PRESENT:
        return 0;
    case CHUNK_DAMAGED:
        if (ret_fault)
            *ret_fault = (struct store_fault){.suspect = (c->header.flags & HEADER_SUSPECT) != 0,
                                              .header = true};
        return -ERR_CORRUPT;
    case CHUNK_LOST:
        if (ret_fault)
            *ret_fault = (struct store_fault){.header = true};
        return -ERR_LOST_CHUNK;
    case CHUNK_ABSENT:
        return -ERR_LOST_CHUNK;
    case CHUNK_UNKNOWN:
    case CHUNK_INDEXED:
        break;
    }
    UNREACHABLE("chunk state %d", (int)c->state);
}

/* ---- invariants ---- */

static bool is_same_entry(const struct store_entry *a, const struct store_entry *b)
{
    return chunk_version_compare(&a->version, &b->version) == 0 && a->length == b->length &&
           a->shard == b->shard && a->layout == b->layout && a->blocks == b->blocks &&
           a->flags == b->flags;
}

/* Listings and sizes go by the entry and by the pending change, and never look at the header. */
static void assert_published(const struct cache *cache, const struct chunk *c)
{
    const struct index_change *change = changes_find(&cache->changes, &c->id);
    CHECK(!change || change->present == c->entry_present);
    if (!c->entry_present)
        return;
    struct store_entry now = entry_of(c);
    CHECK(is_same_entry(&c->entry, &now));
    CHECK(!change || is_same_entry(&change->entry, &now));
}

static void assert_placed_blocks(const struct chunk *c)
{
    uint32_t placed = 0, end = c->tail || c->reserved ? CHUNK_BLOCK_COUNT : HEADER_CRC_COUNT;
    for (uint32_t block = 0; block < end; block++)
        placed += chunk_has_place(c, block);
    CHECK(placed == c->placed_blocks);
}

/* A thread needs a reference to lock a chunk. So cache.lock guards all of an unreferenced one. */
static void assert_unreferenced(const struct cache *cache, const struct chunk *c, bool is_thorough)
{
    CHECK((c->fd >= 0) == (c->state == CHUNK_PRESENT));
    CHECK(c->entry_known == (c->state != CHUNK_UNKNOWN));
    CHECK(c->entry_present == (c->entry_known && c->state != CHUNK_ABSENT));
    CHECK(c->overwritten.first <= c->overwritten.last && c->overwritten.last < CHUNK_BLOCK_COUNT);
    CHECK(c->bar_count == 0);
    CHECK(!c->has_records || (c->state == CHUNK_PRESENT && c->write_count != c->synced_count));
    if (is_thorough && c->entry_known)
        assert_published(cache, c);
    if (c->state != CHUNK_PRESENT) {
        CHECK(!c->tail && !c->reserved);
        return;
    }
    CHECK(c->created_count <= c->write_count);
    CHECK(c->tail || c->header.tail_pages == 0);
    CHECK((c->reserved != NULL) == c->header.has_reserved);
    if (is_thorough)
        assert_placed_blocks(c);
}

void cache_assert_invariants(const struct cache *cache, const struct chunk_id *id)
{
    size_t idle = 0;
    CHECK(cache->chunks.count <= (size_t)cache->count_max * OVERFLOW_FACTOR);
    MAP_EACH(e, &cache->chunks) {
        const struct chunk *c = e->value;
        CHECK_OBJ(c, CHUNK_MAGIC);
        CHECK(c->synced_count <= c->write_count && c->name_synced_count <= c->write_count);
        /* An fsync would miss the writes of a chunk that was evicted before its flush. */
        bool is_idle = c->references == 0 && c->write_count == c->synced_count;
        CHECK(is_idle == !list_empty(&c->node));
        idle += is_idle;
        if (c->references == 0)
            assert_unreferenced(cache, c, !id || chunk_id_compare(id, &c->id) == 0);
    }
    LIST_EACH(node, &cache->idle)
        idle--;
    CHECK(idle == 0);
}
