/* The census of the shard table (census.h).
 *
 * Invariant: the counts are the sums over the stable shards of what `places` records. So a shard
 * that has changed is first taken out by that record, and then put in as it is now. Whether a shard
 * is stable depends only on the shard and on the states of the targets, and a change of either is
 * seen. */
#include "metaserver/cluster/census.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

struct table_census {
    uint8_t *is_stable;     /* by shard; NULL = the table is not formed */
    uint16_t *places;       /* [shard * copies + slot], of stable shards */
    uint32_t *stable_slots; /* by place */
    uint32_t stable_shards;
};

struct census {
    uint64_t version;
    uint32_t shard_count;
    unsigned target_count;
    struct {
        uint32_t id;
        bool is_up;
    } targets[TARGET_COUNT_MAX];
    struct table_census tables[LAYOUT_END];
};

static void forget(struct table_census *t)
{
    free(t->is_stable);
    free(t->places);
    free(t->stable_slots);
    *t = (struct table_census){.stable_shards = 0};
}

struct census *census_create(void)
{
    return xcalloc(1, sizeof(struct census));
}

void census_destroy(struct census *c)
{
    if (!c)
        return;
    TABLE_EACH(layout)
        forget(&c->tables[layout]);
    free(c);
}

/* Records the targets. False if they are not those of the last update. */
static bool note_targets(struct census *c, const struct shard_table *table)
{
    bool is_same = c->target_count == table->target_count;
    CHECK(table->target_count <= TARGET_COUNT_MAX);
    c->target_count = table->target_count;
    for (unsigned i = 0; i < table->target_count; i++) {
        const struct target *t = &table->targets[i];
        bool is_up = t->state == TARGET_UP;
        is_same = is_same && c->targets[i].id == t->id && c->targets[i].is_up == is_up;
        c->targets[i].id = t->id;
        c->targets[i].is_up = is_up;
    }
    return is_same;
}

/* True if the shard is stable. `ret_places` then has the index in the table of each slot's
 * target. */
static bool find_places(const struct shard_table *table, const struct shard *s, unsigned copies,
                        uint16_t *ret_places)
{
    if (s->epoch == 0 || s->move.incoming)
        return false;
    for (unsigned i = 0; i < copies; i++) {
        const struct slot *slot = &s->slot[i];
        const struct target *t = shard_table_target(table, slot->target);
        if (slot->state != SLOT_INSYNC || slot->marks || slot->instead_of || !t ||
            t->state != TARGET_UP)
            return false;
        ret_places[i] = (uint16_t)(t - table->targets);
    }
    return true;
}

/* Takes the shard out of the counts if it was stable, and puts it in if it is stable now. */
static void recount(struct table_census *t, const struct shard_table *table, unsigned layout,
                    uint32_t shard)
{
    unsigned copies = layout_copies(layout);
    uint16_t *places = &t->places[(size_t)shard * copies];
    t->stable_shards -= t->is_stable[shard];
    for (unsigned i = 0; t->is_stable[shard] && i < copies; i++)
        t->stable_slots[places[i]]--;
    t->is_stable[shard] = find_places(table, &table->shards[layout][shard], copies, places);
    t->stable_shards += t->is_stable[shard];
    for (unsigned i = 0; t->is_stable[shard] && i < copies; i++)
        t->stable_slots[places[i]]++;
}

static void count_all(struct table_census *t, const struct shard_table *table, unsigned layout)
{
    t->is_stable = xcalloc(table->shard_count + 1, sizeof *t->is_stable);
    t->places = xcalloc((size_t)table->shard_count * layout_copies(layout) + 1, sizeof *t->places);
    t->stable_slots = xcalloc(table->target_count + 1, sizeof *t->stable_slots);
    for (uint32_t n = 0; n < table->shard_count; n++)
        recount(t, table, layout, n);
}

void census_update(struct census *c, const struct shard_table *table)
{
    /* The version goes back when a transaction is rolled back for lack of space. */
    bool follows = note_targets(c, table) && table->version >= c->version &&
                   table->shard_count == c->shard_count;
    TABLE_EACH(layout) {
        struct table_census *t = &c->tables[layout];
        if (t->is_stable && (!follows || !table->shards[layout]))
            forget(t);
        if (t->is_stable)
            SHARD_EACH_CHANGED(n, table, layout, c->version)
                recount(t, table, layout, n);
        else if (table->shards[layout])
            count_all(t, table, layout);
    }
    c->version = table->version;
    c->shard_count = table->shard_count;
}

uint32_t census_stable_shards(const struct census *c, unsigned layout)
{
    return c->tables[layout].stable_shards;
}

uint32_t census_stable_slots(const struct census *c, unsigned layout, unsigned place)
{
    CHECK(place < c->target_count);
    return c->tables[layout].is_stable ? c->tables[layout].stable_slots[place] : 0;
}

uint32_t census_next_busy(const struct census *c, unsigned layout, uint32_t from)
{
    const uint8_t *is_stable = c->tables[layout].is_stable;
    const uint8_t *found = is_stable ? memchr(is_stable + from, 0, c->shard_count - from) : NULL;
    return found ? (uint32_t)(found - is_stable) : UINT32_MAX;
}

bool census_is_busy(const struct census *c, unsigned layout, uint32_t shard)
{
    return !c->tables[layout].is_stable[shard];
}

bool census_has_any(const struct census *c, unsigned layout, uint32_t shard, const bool *is_wanted)
{
    const struct table_census *t = &c->tables[layout];
    unsigned copies = layout_copies(layout);
    for (unsigned i = 0; t->is_stable[shard] && i < copies; i++)
        if (is_wanted[t->places[(size_t)shard * copies + i]])
            return true;
    return false;
}
