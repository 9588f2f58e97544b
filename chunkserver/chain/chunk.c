/* The chunks that have state in memory. Their number is limited, and the idle ones are dropped
 * oldest first. That is safe because an idle chunk has no request under way, and its version can be
 * loaded from the store again.
 *
 * Two further memories here are limited, too. The last operation ids of a chunk let the head
 * recognize a client's retry; they go with the chunk's state. A *tombstone* makes a late write to a
 * deleted chunk fail, where it would otherwise create the chunk again; it expires after
 * tombstone_ms. */
#include "chunkserver/chain/chain_internal.h"
#include "common/base/xalloc.h"

#include <stdlib.h>

#include "common/base/banned.h"

static struct slice key_of(const struct table_id *id)
{
    return slice_of(id, sizeof *id);
}

struct chain_chunk *chunk_find(const struct chain *c, uint8_t layout, const struct chunk_id *id)
{
    return map_get_bytes(&c->chunks, key_of(&(struct table_id){*id, layout}));
}

bool chunk_is_idle(const struct chain_chunk *k)
{
    return list_empty(&k->pending) && list_empty(&k->syncs) && list_empty(&k->arrivals) &&
           list_empty(&k->reads) && list_empty(&k->parked) && list_empty(&k->copies) &&
           !k->exclusive && k->actions == 0 && k->pins == 0;
}

void chunk_free(struct chain *c, struct chain_chunk *k)
{
    CHECK_OBJ(k, CHUNK_MAGIC);
    (void)map_remove_bytes(&c->chunks, key_of(&(struct table_id){k->id, k->shard->layout}));
    list_remove(&k->shard_node);
    list_remove(&k->lru_node);
    list_remove(&k->rerun_node);
    free(k->memory);
    k->magic = 0;
    free(k);
}

static void evict(struct chain *c, struct chain_chunk *k)
{
    CHECK(chunk_is_idle(k));
    CHECK(!k->store_busy && k->locked == 0 && k->late_sends == 0);
    chunk_free(c, k);
}

/* Puts the chunk at the end of the list for eviction if it is idle, and takes it off otherwise. */
void chunk_note_idle(struct chain *c, struct chain_chunk *k)
{
    list_remove(&k->lru_node);
    if (chunk_is_idle(k))
        list_append(&c->idle, &k->lru_node);
}

/* Finds the chunk's state, or creates it without loading it. NULL if all states are busy, or if the
 * id is busy in another shard. */
struct chain_chunk *chain_chunk_get(struct chain *c, struct chain_shard *s,
                                    const struct chunk_id *id)
{
    struct chain_chunk *k = chunk_find(c, s->layout, id);
    if (k && (k->shard == s || !chunk_is_idle(k)))
        return k->shard == s ? k : NULL;
    /* The id has an idle state in another shard. A chunk belongs to only one shard, so one of the
     * two requests has named a wrong one (S28). */
    if (k)
        evict(c, k);
    if (c->chunks.count >= c->options.chunks_max) {
        if (list_empty(&c->idle))
            return NULL;
        evict(c, CONTAINER_OF(c->idle.next, struct chain_chunk, lru_node));
    }
    k = xcalloc(1, sizeof *k);
    k->magic = CHUNK_MAGIC;
    k->id = *id;
    k->shard = s;
    list_append(&s->chunks, &k->shard_node);
    list_init(&k->lru_node);
    list_init(&k->rerun_node);
    list_init(&k->pending);
    list_init(&k->syncs);
    list_init(&k->arrivals);
    list_init(&k->reads);
    list_init(&k->parked);
    list_init(&k->copies);
    /* A syncing member gets the chunk's changes if its resync has already passed this id. */
    for (unsigned i = 0; i < s->member_count; i++)
        if (s->members[i].job && resync_covers(s->members[i].job, id))
            k->forwards_to |= member_bit(i);
    (void)map_put_bytes(&c->chunks, key_of(&(struct table_id){*id, s->layout}), k);
    return k;
}

/* The memory of operation ids is a ring. Its unused entries have version 0. */
const struct op_id *memory_find(const struct chain_chunk *k, uint64_t session, uint64_t op)
{
    for (unsigned i = 0; k->memory && i < CHAIN_OP_MEMORY; i++)
        if (k->memory[i].session == session && k->memory[i].op == op &&
            !version_is_zero(k->memory[i].version))
            return &k->memory[i];
    return NULL;
}

void memory_add(struct chain_chunk *k, const struct chain_op *op)
{
    if (!k->memory) {
        k->memory = xcalloc(CHAIN_OP_MEMORY, sizeof *k->memory);
    }
    k->memory[k->memory_next] = (struct op_id){op->session, op->op, op->version};
    k->memory_next = (k->memory_next + 1) % CHAIN_OP_MEMORY;
}

void memory_forget(struct chain_chunk *k)
{
    free(k->memory);
    k->memory = NULL;
    k->memory_next = 0;
}

static void tombstone_drop(struct chain *c, struct tombstone *t)
{
    (void)map_remove_bytes(&c->tombstones, key_of(&t->id));
    list_remove(&t->node);
    free(t);
}

void tombstone_add(struct chain *c, uint8_t layout, const struct chunk_id *id)
{
    const struct table_id key = {*id, layout};
    struct tombstone *t = map_get_bytes(&c->tombstones, key_of(&key));
    if (t)
        tombstone_drop(c, t);
    while (c->tombstones.count >= c->options.tombstones_max)
        tombstone_drop(c, CONTAINER_OF(c->dead.next, struct tombstone, node));
    t = xcalloc(1, sizeof *t);
    t->id = key;
    t->expires_ms = c->now_ms + c->options.tombstone_ms;
    list_append(&c->dead, &t->node);
    (void)map_put_bytes(&c->tombstones, key_of(&key), t);
}

bool tombstone_has(struct chain *c, const struct chain_chunk *k)
{
    return map_get_bytes(&c->tombstones, key_of(&(struct table_id){k->id, k->shard->layout})) !=
           NULL;
}

void tombstones_expire(struct chain *c)
{
    while (!list_empty(&c->dead)) {
        struct tombstone *t = CONTAINER_OF(c->dead.next, struct tombstone, node);
        if (t->expires_ms > c->now_ms)
            return;
        tombstone_drop(c, t);
    }
}

void tombstones_release(struct chain *c)
{
    while (!list_empty(&c->dead))
        tombstone_drop(c, CONTAINER_OF(c->dead.next, struct tombstone, node));
}
