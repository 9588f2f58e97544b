/* The chunk map of one file, as a sorted array of slots. */
#include "client/pure/chunk_map.h"

#include "common/base/err.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* The position of the first slot with this index or a higher one. */
static uint32_t position_of(const struct chunk_map *map, uint32_t index)
{
    uint32_t low = 0, high = map->count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (map->slots[middle].index < index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct chunk_slot *find(const struct chunk_map *map, uint32_t index)
{
    uint32_t at = position_of(map, index);
    return at < map->count && map->slots[at].index == index ? &map->slots[at] : NULL;
}

static void set_capacity(struct chunk_map *map, uint32_t capacity)
{
    map->slots = xrealloc(map->slots, capacity * sizeof *map->slots);
    map->capacity = capacity;
}

static void put(struct chunk_map *map, struct chunk_slot slot)
{
    uint32_t at = position_of(map, slot.index);
    if (at == map->count || map->slots[at].index != slot.index) {
        if (map->count == map->capacity)
            set_capacity(map, map->capacity != 0 ? 2 * map->capacity : 1);
        memmove(map->slots + at + 1, map->slots + at, (map->count - at) * sizeof slot);
        map->count++;
    }
    map->slots[at] = slot;
}

static bool has_made(const struct chunk_map *map)
{
    for (uint32_t i = 0; i < map->count; i++)
        if (map->slots[i].is_made)
            return true;
    return false;
}

void chunk_map_release(struct chunk_map *map)
{
    free(map->slots);
    *map = (struct chunk_map){0};
}

void chunk_map_assert(const struct chunk_map *map)
{
    CHECK(map->count <= map->capacity);
    for (uint32_t i = 0; i < map->count; i++) {
        CHECK(i == 0 || map->slots[i - 1].index < map->slots[i].index);
        CHECK(map->slots[i].index < FILE_CHUNKS_MAX);
        CHECK(map->slots[i].length <= CHUNK_SIZE);
    }
    CHECK(chunk_map_is_loaded(map) || !has_made(map));
    CHECK(map->state != CHUNK_MAP_PARKED || map->capacity <= CHUNK_MAP_PARKED_MAX);
}

/* ---- queries ---- */

struct chunk_place chunk_map_locate(const struct chunk_map *map, uint64_t inode, uint64_t offset)
{
    CHECK(chunk_map_is_loaded(map)); /* or data would read as a hole */
    uint32_t index = (uint32_t)(offset / CHUNK_SIZE), within = (uint32_t)(offset % CHUNK_SIZE);
    const struct chunk_slot *slot = find(map, index);
    return (struct chunk_place){
        .exists = slot != NULL,
        .has_origin = slot && slot->origin != 0,
        .id = {.inode = slot && slot->origin != 0 ? slot->origin : inode,
               .index = index,
               .generation = slot ? slot->generation : 0},
        .layout = map->layout,
        .cold = slot ? slot->cold : (struct cold){0},
        .packed = slot ? slot->packed : (struct packed){0},
        .offset = within,
        .length = CHUNK_SIZE - within,
    };
}

/* A fingerprint of where the file's chunks are stored. data_version changes with the chunks
 * themselves, but not when the mover packs or encodes one. So the code and the bundle of each slot
 * are mixed in. */
static uint64_t news_of(const struct chunk_map *map)
{
    uint64_t news = map->data_version * FILE_CHUNKS_MAX * LAYOUT_END;
    for (uint32_t i = 0; i < map->count; i++)
        news += map->slots[i].cold.layout + map->slots[i].packed.bundle * 0x9e3779b97f4a7c15u;
    return news;
}

void chunk_misses_try(struct chunk_misses *misses, const struct chunk_map *map)
{
    uint64_t news = news_of(map);
    if (news != misses->map_news)
        *misses = (struct chunk_misses){.map_news = news};
}

/* The first miss with a map proves nothing, because the chunk may have moved just after that map
 * was fetched. A second one does: the map was fetched again in between, and was the same. */
bool chunk_misses_add(struct chunk_misses *misses)
{
    return ++misses->count > 1;
}

uint32_t chunk_map_length(const struct chunk_map *map, uint32_t index, uint32_t generation)
{
    const struct chunk_slot *slot = find(map, index);
    return slot && slot->generation == generation ? slot->length : 0;
}

bool chunk_map_find_frozen(const struct chunk_map *map, uint32_t frozen_below, uint64_t from,
                           uint64_t end, uint32_t *ret_index)
{
    for (uint32_t at = position_of(map, (uint32_t)(from / CHUNK_SIZE));
         from < end && at < map->count && (uint64_t)map->slots[at].index * CHUNK_SIZE < end; at++) {
        *ret_index = map->slots[at].index;
        /* Frozen: stored under another inode, sealed, or older than the file's last freeze. */
        if (map->slots[at].origin != 0 || map->slots[at].cold.layout != 0 ||
            map->slots[at].packed.bundle != 0 || map->slots[at].generation < frozen_below)
            return true;
    }
    return false;
}

/* ---- what this client does ---- */

void chunk_map_make(struct chunk_map *map, uint32_t index, uint32_t generation)
{
    CHECK(chunk_map_is_loaded(map) && index < FILE_CHUNKS_MAX);
    put(map, (struct chunk_slot){.index = index, .generation = generation, .is_made = true});
}

void chunk_map_unmake(struct chunk_map *map, uint32_t index)
{
    struct chunk_slot *slot = find(map, index);
    if (!slot || !slot->is_made)
        return;
    map->count--;
    memmove(slot, slot + 1, (size_t)(map->slots + map->count - slot) * sizeof *slot);
}

void chunk_map_commit(struct chunk_map *map, uint32_t index, uint32_t generation)
{
    struct chunk_slot *slot = find(map, index);
    if (!slot || slot->generation != generation)
        return;
    map->made_commits += slot->is_made;
    slot->is_made = false;
}

void chunk_map_extend(struct chunk_map *map, uint32_t index, uint32_t generation, uint32_t length)
{
    struct chunk_slot *slot = find(map, index);
    if (slot && slot->generation == generation && slot->length < length)
        slot->length = length;
}

void chunk_map_shorten(struct chunk_map *map, uint32_t index, uint32_t length)
{
    struct chunk_slot *slot = find(map, index);
    if (slot && slot->length > length)
        slot->length = length;
}

void chunk_map_cut(struct chunk_map *map, uint64_t size)
{
    while (map->count > 0 && (uint64_t)map->slots[map->count - 1].index * CHUNK_SIZE >= size)
        map->count--;
    if (size / CHUNK_SIZE < FILE_CHUNKS_MAX)
        chunk_map_shorten(map, (uint32_t)(size / CHUNK_SIZE), (uint32_t)(size % CHUNK_SIZE));
}

/* ---- what the leader says ---- */

static int put_all(struct chunk_map *map, const struct wire_list *slots)
{
    struct slice cursor = slots->raw;
    struct rec_chunk_slot r;

    for (unsigned i = 0; i < slots->count; i++) {
        if (!rec_chunk_slot_next(&cursor, &r) || r.length > CHUNK_SIZE ||
            (r.cold.layout != 0 && !cold_is_valid(&r.cold)))
            return -ERR_PROTOCOL;
        if (r.index >= FILE_CHUNKS_MAX) /* only a forged commit to an old leader can cause this */
            return -ERR_FILE_TOO_BIG;
        struct packed packed = slot_packed(&r);
        if (packed.bundle != 0 && !packed_is_valid(&packed))
            return -ERR_PROTOCOL;
        put(map, (struct chunk_slot){.index = r.index,
                                     .generation = r.generation,
                                     .length = r.length,
                                     .origin = r.origin,
                                     .cold = r.cold,
                                     .packed = packed});
    }
    return 0;
}

int chunk_map_add(struct chunk_map *map, const struct wire_list *slots)
{
    CHECK(map->state == CHUNK_MAP_UNKNOWN);
    return put_all(map, slots);
}

int chunk_map_update(struct chunk_map *map, const struct wire_list *slots, uint32_t generation)
{
    CHECK(chunk_map_is_loaded(map));
    map->updated_generation = generation;
    return put_all(map, slots);
}

void chunk_map_replace(struct chunk_map *map, struct chunk_map *take_whole,
                       const struct wire_attr *as_of, bool is_dirty)
{
    if (!chunk_map_is_loaded(map))
        chunk_map_release(map);
    for (uint32_t i = 0; i < map->count; i++) {
        const struct chunk_slot *old = &map->slots[i];
        if (old->is_made && !find(take_whole, old->index))
            put(take_whole, *old);
        else if (is_dirty)
            chunk_map_extend(take_whole, old->index, old->generation, old->length);
    }
    /* These fields are the client's own knowledge, which no reply replaces. */
    take_whole->may_be_unsynced = map->may_be_unsynced;
    take_whole->unflushed_news = map->unflushed_news;
    take_whole->made_commits = map->made_commits;
    take_whole->updated_generation = map->updated_generation;
    chunk_map_release(map);
    *map = *take_whole;
    map->data_version = as_of->data_version;
    map->generation = as_of->chunk_generation;
    map->layout = as_of->layout;
    map->state = CHUNK_MAP_LOADED;
}

/* ---- over a close ---- */

void chunk_map_park(struct chunk_map *map, const struct wire_attr *attr)
{
    if (!chunk_map_is_loaded(map) || map->layout != attr->layout ||
        map->count > CHUNK_MAP_PARKED_MAX || has_made(map)) {
        chunk_map_release(map);
        return;
    }
    if (map->capacity > map->count)
        set_capacity(map, map->count != 0 ? map->count : 1);
    map->data_version = attr->data_version;
    map->parked_generation = attr->chunk_generation;
    map->state = CHUNK_MAP_PARKED;
}

bool chunk_map_resume(struct chunk_map *map, const struct wire_attr *attr)
{
    if (map->state == CHUNK_MAP_UNKNOWN || map->layout != attr->layout)
        return false;
    if (chunk_map_is_loaded(map))
        return true;
    /* 0: this client has created or written the file in a batch, whose reply has no version. */
    bool is_same = map->data_version == 0 || map->data_version == attr->data_version;
    if (!is_same || map->parked_generation != attr->chunk_generation)
        return false;
    map->data_version = attr->data_version;
    map->state = CHUNK_MAP_LOADED;
    return true;
}
