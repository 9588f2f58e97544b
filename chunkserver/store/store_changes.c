/* Pending changes of the index. A checkpoint commits them, thousands per transaction, so that a
 * page of the tree is written once and not for each chunk. The intent log names the same chunks, so
 * the next start can repair the index after an unclean stop.
 *
 * Each chunk has at most one pending change: its latest entry, or that it is no longer `present`. A
 * change is found by the chunk's id, and through a list for its shard. Changes are numbered, so
 * that a commit can work on a copy without cache.lock, and afterwards drop only those that were not
 * replaced meanwhile. The listing of a shard merges the index with that shard's changes. */
#include <stdlib.h>
#include <string.h>

#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    /* A listing merges a shard's pending changes. Beyond this many it commits them first. */
    LISTING_CHANGES_MAX = 512,
    /* LMDB holds all pages that a transaction changes in memory, two or three for each of these. */
    TRANSACTION_CHANGES_MAX = 4096,
};

struct change {
    struct list of_shard;
    struct index_change it;
};

struct shard_changes {
    struct list all;
    uint32_t count;
};

void changes_init(struct store_changes *m)
{
    map_init(&m->by_id, random_u64());
    map_init(&m->by_shard, random_u64());
}

void changes_release(struct store_changes *m)
{
    MAP_EACH(e, &m->by_id)
        free(e->value);
    MAP_EACH(e, &m->by_shard)
        free(e->value);
    map_release(&m->by_id);
    map_release(&m->by_shard);
}

static struct slice key_of(const struct chunk_id *id)
{
    return slice_of(id, sizeof *id);
}

static uint64_t shard_key(uint8_t layout, uint32_t shard)
{
    return (uint64_t)layout << 32 | shard;
}

/* ---- all of these under cache.lock ---- */

static void join_shard(struct store_changes *m, struct change *c)
{
    uint64_t key = shard_key(c->it.entry.layout, c->it.entry.shard);
    struct shard_changes *of = map_get(&m->by_shard, key);
    if (!of) {
        of = xcalloc(1, sizeof *of);
        list_init(&of->all);
        (void)map_put(&m->by_shard, key, of);
    }
    list_append(&of->all, &c->of_shard);
    of->count++;
}

static void leave_shard(struct store_changes *m, struct change *c)
{
    uint64_t key = shard_key(c->it.entry.layout, c->it.entry.shard);
    struct shard_changes *of = map_get(&m->by_shard, key);
    CHECK(of != NULL && of->count > 0);
    list_remove(&c->of_shard);
    if (--of->count == 0)
        free(map_remove(&m->by_shard, key));
}

void store_changes_note(struct store_changes *m, const struct store_entry *e, bool present)
{
    struct change *c = map_get_bytes(&m->by_id, key_of(&e->id));
    bool stays = c && c->it.entry.shard == e->shard && c->it.entry.layout == e->layout;
    if (c && !stays) {
        leave_shard(m, c);
    } else if (!c) {
        c = xcalloc(1, sizeof *c);
        list_init(&c->of_shard);
        (void)map_put_bytes(&m->by_id, key_of(&e->id), c);
        (void)atomic_fetch_add(&m->count, 1);
    }
    c->it = (struct index_change){*e, present, ++m->number};
    if (!stays)
        join_shard(m, c);
}

const struct index_change *changes_find(const struct store_changes *m, const struct chunk_id *id)
{
    const struct change *c = map_get_bytes(&m->by_id, key_of(id));
    return c ? &c->it : NULL;
}

void changes_assert_invariants(const struct store_changes *m, bool is_thorough)
{
    enum { FEW = 64 }; /* a walk of more after each call would make large tests quadratic */
    size_t total = 0;
    CHECK(atomic_load(&m->count) == m->by_id.count);
    if (!is_thorough && m->by_id.count > FEW)
        return;
    MAP_EACH(e, &m->by_shard) {
        const struct shard_changes *of = e->value;
        uint32_t count = 0;
        LIST_EACH_OF(const struct change, c, &of->all, of_shard) {
            CHECK(e->key == shard_key(c->it.entry.layout, c->it.entry.shard));
            CHECK(changes_find(m, &c->it.entry.id) == &c->it);
            CHECK(c->it.number <= m->number);
            count++;
        }
        CHECK(count > 0 && count == of->count);
        total += count;
    }
    CHECK(total == m->by_id.count);
}

/* ---- the way into the index ---- */

static int compare_changes(const void *a, const void *b)
{
    const struct index_change *x = a, *y = b;
    return chunk_id_compare(&x->entry.id, &y->entry.id);
}

static struct index_change *copy_all(struct store *s, uint32_t *ret_count)
{
    uint32_t count = 0;
    lock_mutex(&s->cache.lock);
    struct index_change *all = xcalloc(s->cache.changes.by_id.count + 1, sizeof *all);
    MAP_EACH(e, &s->cache.changes.by_id)
        all[count++] = ((const struct change *)e->value)->it;
    unlock_mutex(&s->cache.lock);
    qsort(all, count, sizeof *all, compare_changes);
    *ret_count = count;
    return all;
}

/* Drops the committed changes, except for chunks that have changed again meanwhile. */
static void drop_committed(struct store *s, const struct index_change *committed, uint32_t count)
{
    struct store_changes *m = &s->cache.changes;
    lock_mutex(&s->cache.lock);
    for (uint32_t i = 0; i < count; i++) {
        struct change *c = map_get_bytes(&m->by_id, key_of(&committed[i].entry.id));
        CHECK(!c || c->it.number >= committed[i].number);
        if (!c || c->it.number != committed[i].number)
            continue;
        leave_shard(m, c);
        free(map_remove_bytes(&m->by_id, key_of(&committed[i].entry.id)));
        (void)atomic_fetch_sub(&m->count, 1);
    }
    unlock_mutex(&s->cache.lock);
}

int index_commit(struct store *s)
{
    uint32_t count;
    lock_mutex(&s->index.lock);
    struct index_change *all = copy_all(s, &count);
    /* The index may now get entries whose files are not flushed. After a power cut only the intent
     * log leads a start to those files, so it must be durable first (D62). */
    int status = count > 0 ? intent_flush(s) : 0;
    for (uint32_t at = 0, some; at < count && status == 0; at += some) {
        some = count - at < TRANSACTION_CHANGES_MAX ? count - at : TRANSACTION_CHANGES_MAX;
        status = index_put_batch(s, all + at, some);
        if (status == 0)
            drop_committed(s, all + at, some);
    }
    unlock_mutex(&s->index.lock);
    free(all);
    return status;
}

uint32_t changes_count(struct store *s)
{
    return atomic_load(&s->cache.changes.count);
}

/* ---- listing a shard: the index, merged with the pending changes ---- */

static uint32_t changes_of(struct store *s, uint8_t layout, uint32_t shard)
{
    lock_mutex(&s->cache.lock);
    const struct shard_changes *of = map_get(&s->cache.changes.by_shard, shard_key(layout, shard));
    uint32_t count = of ? of->count : 0;
    unlock_mutex(&s->cache.lock);
    return count;
}

/* Copies the shard's changed chunks that exist, sorted, above `after` unless that is NULL. */
static struct index_change *copy_shard(struct store *s, uint8_t layout, uint32_t shard,
                                       const struct chunk_id *after, uint32_t *ret_count)
{
    uint32_t count = 0;
    lock_mutex(&s->cache.lock);
    struct shard_changes *of = map_get(&s->cache.changes.by_shard, shard_key(layout, shard));
    struct index_change *some = xcalloc((of ? of->count : 0) + 1, sizeof *some);
    if (of)
        LIST_EACH_OF(const struct change, c, &of->all, of_shard) {
            if (c->it.present && (!after || chunk_id_compare(&c->it.entry.id, after) > 0))
                some[count++] = c->it;
        }
    unlock_mutex(&s->cache.lock);
    qsort(some, count, sizeof *some, compare_changes);
    *ret_count = count;
    return some;
}

static uint32_t drop_changed(struct store *s, struct store_entry *entries, uint32_t count)
{
    uint32_t kept = 0;
    lock_mutex(&s->cache.lock);
    for (uint32_t i = 0; i < count; i++)
        if (!changes_find(&s->cache.changes, &entries[i].id))
            entries[kept++] = entries[i];
    unlock_mutex(&s->cache.lock);
    return kept;
}

/* Lists the chunks of the index that have no pending change. The caller holds index.lock, so that
 * no change moves into the index meanwhile. */
static int list_unchanged(struct store *s, struct store_cursor at, uint8_t layout, uint32_t shard,
                          struct store_entry *ret_entries, uint32_t capacity, uint32_t *ret_count)
{
    uint32_t filled = 0, found = 1;
    int status = 0;
    while (status == 0 && found > 0 && filled < capacity) {
        status = index_list(s, false, &at, shard, layout, ret_entries + filled, capacity - filled,
                            &found);
        if (status == 0)
            filled += drop_changed(s, ret_entries + filled, found);
    }
    *ret_count = filled;
    return status;
}

/* Merges the changed chunks into `entries`; both are sorted. What does not fit comes with the next
 * call. */
static uint32_t merge(struct store_entry *entries, uint32_t count, uint32_t capacity,
                      const struct index_change *changed, uint32_t changed_count)
{
    uint32_t total = 0, from = 0, of_changed = 0;
    struct store_entry *old = xcalloc(count + 1, sizeof *old);
    memcpy(old, entries, count * sizeof *old);
    while (total < capacity && (from < count || of_changed < changed_count)) {
        int order; /* a list that has ended sorts last */
        if (from == count)
            order = 1;
        else if (of_changed == changed_count)
            order = -1;
        else
            order = chunk_id_compare(&old[from].id, &changed[of_changed].entry.id);
        entries[total++] = order < 0 ? old[from] : changed[of_changed].entry;
        from += order <= 0;
        of_changed += order >= 0; /* in both: it has changed since the index was asked */
    }
    free(old);
    return total;
}

int changes_list(struct store *s, struct store_cursor *cursor, uint8_t layout, uint32_t shard,
                 struct store_entry *ret_entries, uint32_t capacity, uint32_t *ret_count)
{
    uint32_t count, changed_count;
    int status = changes_of(s, layout, shard) > LISTING_CHANGES_MAX ? index_commit(s) : 0;
    if (status != 0 && status != -ERR_NO_SPACE)
        return status;
    lock_mutex(&s->index.lock);
    status = list_unchanged(s, *cursor, layout, shard, ret_entries, capacity, &count);
    /* Read the changes second, or a chunk that changes meanwhile could be in neither list. */
    struct index_change *changed =
        copy_shard(s, layout, shard, cursor->started ? &cursor->last : NULL, &changed_count);
    unlock_mutex(&s->index.lock);
    if (status == 0 && changed_count > 0)
        count = merge(ret_entries, count, capacity, changed, changed_count);
    free(changed);
    if (status != 0)
        return status;
    if (count > 0)
        *cursor = (struct store_cursor){ret_entries[count - 1].id, shard, layout, true};
    *ret_count = count;
    return 0;
}
