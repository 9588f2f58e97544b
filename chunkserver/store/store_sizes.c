/* The totals of chunks and bytes for each shard, each export and the whole target. They are counted
 * once from the index at the start, and then follow each change of an entry in the cache. Writers
 * hold cache.lock; readers take no lock.
 *
 * `newest` is a filter that saves the lookup in the index for most chunks of new files. Inode
 * numbers mostly rise. For each hash of an inode number, the filter has the highest low half of a
 * number that has had a chunk here. A chunk with a higher one is certainly absent. */
#include <stdlib.h>

#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

static struct shard_size *size_of(const struct store *s, const struct store_entry *e)
{
    if (e->shard > STORE_SHARD_MAX)
        return NULL; /* an index that is damaged, but can be read */
    struct shard_size *table = atomic_load(&s->sizes.by_layout[e->layout]);
    return table ? &table[e->shard] : NULL;
}

static atomic_uint *newest_of(struct store *s, const struct chunk_id *id)
{
    return &s->sizes.newest[id->inode * 0x9e3779b97f4a7c15u >> (64 - NEWEST_BITS)];
}

bool store_is_new(struct store *s, const struct chunk_id *id)
{
    return !atomic_load(&s->failed) && (uint32_t)id->inode > atomic_load(newest_of(s, id));
}

static uint64_t entry_losses(const struct store_entry *e)
{
    return (e->flags & STORE_ENTRY_LOST) != 0;
}

static void count_export(struct store *s, const struct store_entry *e, int sign)
{
    uint16_t export_id = export_of(e->id.inode);
    if (export_id == 0 || export_id >= EXPORTS_END)
        return;
    if (atomic_load(&s->sizes.export_end) <= export_id)
        atomic_store(&s->sizes.export_end, export_id + 1u);
    (void)atomic_fetch_add(&s->sizes.by_export[export_id],
                           (uint64_t)sign * (entry_bytes(e) + BLOCK_SIZE));
}

uint64_t store_export_bytes(struct store *s, uint16_t export_id)
{
    return export_id < EXPORTS_END ? atomic_load(&s->sizes.by_export[export_id]) : 0;
}

unsigned store_export_end(struct store *s)
{
    return atomic_load(&s->sizes.export_end);
}

void sizes_add(struct store *s, const struct store_entry *e)
{
    count_export(s, e, 1);
    (void)atomic_fetch_add(&s->sizes.bytes, entry_bytes(e));
    if ((uint32_t)e->id.inode > atomic_load(newest_of(s, &e->id)))
        atomic_store(newest_of(s, &e->id), (uint32_t)e->id.inode);
    if (!atomic_load(&s->sizes.by_layout[e->layout])) {
        struct shard_size *table = xcalloc(STORE_SHARD_MAX + 1, sizeof *table);
        atomic_store(&s->sizes.by_layout[e->layout], table);
    }
    struct shard_size *size = size_of(s, e);
    if (!size)
        return;
    if (atomic_load(&s->sizes.end[e->layout]) <= e->shard)
        atomic_store(&s->sizes.end[e->layout], e->shard + 1);
    (void)atomic_fetch_add(&s->sizes.chunks, 1);
    (void)atomic_fetch_add(&size->chunks, 1);
    (void)atomic_fetch_add(&size->bytes, entry_bytes(e));
    (void)atomic_fetch_add(&size->lost, entry_losses(e));
}

static void sizes_take(struct store *s, const struct store_entry *e)
{
    struct shard_size *size = size_of(s, e);
    count_export(s, e, -1);
    (void)atomic_fetch_sub(&s->sizes.bytes, entry_bytes(e));
    if (!size)
        return;
    (void)atomic_fetch_sub(&s->sizes.chunks, 1);
    CHECK(atomic_fetch_sub(&size->chunks, 1) > 0);
    CHECK(atomic_fetch_sub(&size->bytes, entry_bytes(e)) >= entry_bytes(e));
    CHECK(atomic_fetch_sub(&size->lost, entry_losses(e)) >= entry_losses(e));
}

static void total_replace(atomic_uint_fast64_t *total, uint64_t before, uint64_t after)
{
    CHECK(atomic_fetch_add(total, after - before) >= before);
}

/* An entry has changed; NULL means absent. Within one shard, each total changes in one step, so
 * that a reader without the lock never misses the chunk or its loss (D31). */
void sizes_replace(struct store *s, const struct store_entry *before,
                   const struct store_entry *after)
{
    struct shard_size *size = before ? size_of(s, before) : NULL;
    if (size && after && size == size_of(s, after)) {
        count_export(s, after, 1);
        count_export(s, before, -1);
        total_replace(&s->sizes.bytes, entry_bytes(before), entry_bytes(after));
        total_replace(&size->bytes, entry_bytes(before), entry_bytes(after));
        total_replace(&size->lost, entry_losses(before), entry_losses(after));
        return;
    }
    if (before)
        sizes_take(s, before);
    if (after)
        sizes_add(s, after);
}

void sizes_release(struct store *s)
{
    for (unsigned layout = 0; layout < LAYOUT_END; layout++)
        free(atomic_load(&s->sizes.by_layout[layout]));
}

struct store_size store_shard_size(struct store *s, uint8_t layout, uint32_t shard)
{
    struct store_entry of = {.layout = layout, .shard = shard};
    const struct shard_size *size = size_of(s, &of);
    if (!size)
        return (struct store_size){0};
    return (struct store_size){atomic_load(&size->chunks), atomic_load(&size->bytes),
                               atomic_load(&size->lost)};
}

bool store_next_shard(struct store *s, struct store_shard *at)
{
    uint32_t shard = at->layout ? at->shard + 1 : 0;
    for (unsigned layout = at->layout ? at->layout : 1; layout < LAYOUT_END; layout++) {
        for (uint32_t end = atomic_load(&s->sizes.end[layout]); shard < end; shard++) {
            struct store_size size = store_shard_size(s, (uint8_t)layout, shard);
            if (size.chunks == 0)
                continue;
            *at = (struct store_shard){(uint8_t)layout, shard, size};
            return true;
        }
        shard = 0;
    }
    return false;
}

void sizes_assert_invariants(const struct store_sizes *sizes)
{
    uint64_t total = 0;
    for (unsigned layout = 0; layout < LAYOUT_END; layout++) {
        const struct shard_size *table = atomic_load(&sizes->by_layout[layout]);
        uint32_t end = atomic_load(&sizes->end[layout]);
        CHECK(end == 0 || (table && end <= STORE_SHARD_MAX + 1));
        for (uint32_t shard = 0; shard < end; shard++) {
            uint64_t chunks = atomic_load(&table[shard].chunks);
            CHECK(atomic_load(&table[shard].lost) <= chunks);
            CHECK(chunks > 0 || atomic_load(&table[shard].bytes) == 0);
            total += chunks;
        }
    }
    CHECK(total == atomic_load(&sizes->chunks)); /* so none lies behind `end` */
}
