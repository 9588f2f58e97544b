/* The chunk map of one file: which chunks exist, and how long each must be. It has the committed
 * slots, and those that this client has made and not committed yet. A chunk without a slot is a
 * hole, and reads as zeros without a request. client/file/map_load.h gets maps from the leader.
 *
 * Pure. One thread. The caller owns the struct; all zero is an unknown map. */
#ifndef CAIRN_CLIENT_PURE_CHUNK_MAP_H
#define CAIRN_CLIENT_PURE_CHUNK_MAP_H

#include <stdint.h>

#include "common/base/chunk.h"
#include "common/wire/codec.h"

enum { CHUNK_MAP_PARKED_MAX = 64 }; /* slots, 3 KiB; a longer map is dropped at close */

struct chunk_slot {
    uint32_t index, generation;
    uint32_t length; /* the end of the last acknowledged write; a shorter copy has lost bytes */
    bool is_made;    /* by this client, and the leader does not know it yet */
    uint64_t origin; /* as in rec_chunk_slot */
    struct cold cold;
    struct packed packed;
};

enum chunk_map_state {
    CHUNK_MAP_UNKNOWN, /* or still being filled by chunk_map_add */
    CHUNK_MAP_LOADED,
    CHUNK_MAP_PARKED, /* the file was closed; no call may use the map before chunk_map_resume */
};

/* The invariants, which chunk_map_assert checks:
 *   - The slots are sorted by index, and no index occurs twice.
 *   - Each index is below FILE_CHUNKS_MAX, and each length at most CHUNK_SIZE.
 *   - Only a loaded map has slots that are not committed.
 *   - A parked map has room for CHUNK_MAP_PARKED_MAX slots at most.
 * It is an array because a mount parks 65,536 maps, most of them with one slot. */
struct chunk_map {
    struct chunk_slot *slots;
    uint32_t count, capacity;
    uint64_t data_version;       /* of the file, when the map was loaded or parked */
    uint32_t generation;         /* the file's chunk_generation when the map was loaded, */
    uint32_t parked_generation;  /* and when it was parked */
    uint32_t updated_generation; /* and at the last chunk_map_update */
    /* Names the shard table of these chunks. The file's attributes may know of a later move. */
    uint8_t layout;
    uint8_t state;        /* enum chunk_map_state */
    bool may_be_unsynced; /* another client may have written shortly before the map was loaded */
    /* Not 0: the leader may have unflushed tails of the file. It rises with each report of one. */
    uint32_t unflushed_news;
    uint64_t forgot_sum;   /* of the shard table, when the map was loaded */
    uint32_t made_commits; /* counts the new chunks that were committed; an older map lacks them */
};

/* Frees the slots. The map is unknown again. */
void chunk_map_release(struct chunk_map *map);
/* Ends the process if an invariant is broken. */
void chunk_map_assert(const struct chunk_map *map);

static inline bool chunk_map_is_loaded(const struct chunk_map *map)
{
    return map->state == CHUNK_MAP_LOADED;
}

/* ---- queries ---- */

/* Where a range of a file is stored. */
struct chunk_place {
    bool exists; /* false: a hole. A writer that creates the chunk sets id.generation */
    bool has_origin;
    struct chunk_id id;
    uint8_t layout;
    struct cold cold;        /* readers go there if it is not zero */
    struct packed packed;    /* the same; `cold` is then that of the bundle */
    uint32_t offset, length; /* in the chunk: where the range begins, and how long it can be */
};
/* True if its replicas are gone: it is cold or packed. All its writes were flushed before. */
static inline bool chunk_place_is_sealed(const struct chunk_place *place)
{
    return place->cold.layout != 0 || place->packed.bundle != 0;
}
/* The chunk that has its bytes. */
static inline struct chunk_id chunk_place_stored(const struct chunk_place *place)
{
    return place->packed.bundle != 0 ? packed_bundle(&place->packed) : place->id;
}
/* The table of its replicas, if it has any. */
static inline uint8_t chunk_place_table(const struct chunk_place *place)
{
    return place->packed.layout != 0 ? place->packed.layout : place->layout;
}
/* Says which chunk to ask for the bytes from `offset` on. The map must be loaded. */
struct chunk_place chunk_map_locate(const struct chunk_map *map, uint64_t inode, uint64_t offset);

/* E4: tells a lost chunk from one that has moved since the map was fetched. A miss proves a loss
 * only if a map that was fetched after it still names the same chunks. Zero it for each call. */
struct chunk_misses {
    uint64_t map_news; /* identifies the map of the last attempt */
    unsigned count;    /* attempts with that map that have found no chunk */
};
/* An attempt begins with a freshly fetched map, and will not give up for a shard that is down. */
void chunk_misses_try(struct chunk_misses *misses, const struct chunk_map *map);
/* That attempt has found no chunk. True if the chunk is lost; else fetch the map, and try again. */
bool chunk_misses_add(struct chunk_misses *misses);

/* How long each copy of the chunk must be. 0 for a chunk that the map does not have. */
uint32_t chunk_map_length(const struct chunk_map *map, uint32_t index, uint32_t generation);

/* Finds the first frozen chunk with a byte of [from, end). */
bool chunk_map_find_frozen(const struct chunk_map *map, uint32_t frozen_below, uint64_t from,
                           uint64_t end, uint32_t *ret_index);

/* ---- what this client does ---- */

/* The client has created an empty chunk. */
void chunk_map_make(struct chunk_map *map, uint32_t index, uint32_t generation);
/* The client gives up a chunk that it has made. No effect on a committed one. */
void chunk_map_unmake(struct chunk_map *map, uint32_t index);
/* The leader knows the chunk now. No effect on a hole, or on another generation. */
void chunk_map_commit(struct chunk_map *map, uint32_t index, uint32_t generation);
/* A write up to `length` was acknowledged. No effect on a hole, or on another generation. */
void chunk_map_extend(struct chunk_map *map, uint32_t index, uint32_t generation, uint32_t length);
/* The bytes beyond `length` are lost, and the leader has not heard of them. */
void chunk_map_shorten(struct chunk_map *map, uint32_t index, uint32_t length);
/* The client has truncated the file to `size`. */
void chunk_map_cut(struct chunk_map *map, uint64_t size);

/* ---- what the leader says ---- */

/* Adds the slots of a reply to an unknown map. -ERR_PROTOCOL if one is malformed, and
 * -ERR_FILE_TOO_BIG if it lies beyond the largest file; the caller then releases the map. */
int chunk_map_add(struct chunk_map *map, const struct wire_list *slots);
/* Takes the slots that a copy-on-write or a clone has set, and the file's generation after it.
 * Errors are those of chunk_map_add. */
int chunk_map_update(struct chunk_map *map, const struct wire_list *slots, uint32_t generation);
/* F2: true if slots that the leader has read at this generation may lack a copy-on-write that the
 * map has. */
static inline bool chunk_map_is_newer(const struct chunk_map *map, uint32_t generation)
{
    return chunk_map_is_loaded(map) &&
           (map->updated_generation > generation || map->generation > generation);
}
/* Loads `map` with `take_whole`, all slots of the file at the attributes `as_of`. Uncommitted slots
 * stay. So do larger lengths if the file `is_dirty`: the leader has not heard of all writes. */
void chunk_map_replace(struct chunk_map *map, struct chunk_map *take_whole,
                       const struct wire_attr *as_of, bool is_dirty);

/* ---- over a close ---- */

/* The file is closed with these attributes. Releases a map that is long or of another layout. */
void chunk_map_park(struct chunk_map *map, const struct wire_attr *attr);
/* True if an open can use the map for a file with these attributes. A parked map is then loaded.
 * The caller must have held the delegation all the time. */
bool chunk_map_resume(struct chunk_map *map, const struct wire_attr *attr);

#endif
