/* Chunk maps of files: fetched whole, kept with the file, extended by what this client made. */
#include "client/file/chunk_map.h"

#include <stdlib.h>

#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/file/file.h"

#include "common/base/banned.h"

enum { PAGE_SLOTS = 65536, INDEX_END = 1 << 20 /* CLIENT_FILE_SIZE_MAX / CHUNK_SIZE */ };

/* A slot in the map's pointer: the generation, the length, a mark while the metadata does not know
 * it, and a bit by which it is never NULL. */
enum { LENGTH_SHIFT = 32, LENGTH_MASK = 2 * CHUNK_SIZE - 1 };
#define SLOT_MADE  ((uintptr_t)1 << 60)
#define SLOT_THERE ((uintptr_t)1 << 61)

static void *slot_pack(uint32_t generation, uint32_t length, uintptr_t made)
{
    return (void *)(generation | (uintptr_t)length << LENGTH_SHIFT | made | SLOT_THERE);
}

static uint32_t slot_generation(const void *slot)
{
    return (uint32_t)(uintptr_t)slot;
}

static uint32_t slot_length(const void *slot)
{
    return (uint32_t)((uintptr_t)slot >> LENGTH_SHIFT) & LENGTH_MASK;
}

static void *slot_with_length(const void *slot, uint32_t length)
{
    return slot_pack(slot_generation(slot), length, (uintptr_t)slot & SLOT_MADE);
}

/* No effect on a hole, or on a chunk of another generation. */
static void raise_length(struct map *map, uint32_t index, uint32_t generation, uint32_t length)
{
    const void *slot = map_get(map, index);
    if (slot && slot_generation(slot) == generation && slot_length(slot) < length)
        map_put(map, index, slot_with_length(slot, length));
}

bool file_chunk(const struct client_file *f, uint32_t index, uint32_t *ret_generation)
{
    CHECK(f->chunks_loaded);
    const void *slot = map_get(&f->chunks, index);
    if (!slot)
        return false;
    *ret_generation = slot_generation(slot);
    return true;
}

uint32_t file_chunk_length(const struct client_file *f, uint32_t index, uint32_t generation)
{
    const void *slot = map_get(&f->chunks, index);
    return slot && slot_generation(slot) == generation ? slot_length(slot) : 0;
}

void file_chunk_written(struct client_file *f, uint32_t index, uint32_t generation, uint32_t end)
{
    f->dirty_has_grown = f->dirty_has_grown || end > file_chunk_length(f, index, generation);
    raise_length(&f->chunks, index, generation, end);
}

void file_chunk_shortened(struct client_file *f, uint32_t index, uint32_t length)
{
    const void *slot = map_get(&f->chunks, index);
    if (slot && slot_length(slot) > length)
        map_put(&f->chunks, index, slot_with_length(slot, length));
}

bool file_map_is_old(const struct client_file *f)
{
    return !client_is_mount(f->c) && f->chunks_version != f->attr.data_version;
}

bool file_chunk_was_cut(const struct client_file *f, uint32_t index)
{
    uint32_t generation;
    return file_chunk(f, index, &generation) && generation != f->attr.chunk_generation;
}

void file_chunk_made(struct client_file *f, uint32_t index, uint32_t generation)
{
    CHECK(index < INDEX_END);
    map_put(&f->chunks, index, slot_pack(generation, 0, SLOT_MADE));
}

void file_chunk_committed(struct client_file *f, uint32_t index, uint32_t generation)
{
    const void *slot = map_get(&f->chunks, index);
    if (slot && slot_generation(slot) == generation)
        map_put(&f->chunks, index, slot_pack(generation, slot_length(slot), 0));
}

void file_chunk_unmade(struct client_file *f, uint32_t index)
{
    if (((uintptr_t)map_get(&f->chunks, index) & SLOT_MADE) != 0)
        map_remove(&f->chunks, index);
}

void file_chunks_cut(struct client_file *f, uint64_t size)
{
    MAP_EACH(e, &f->chunks) {
        uint64_t start = e->key * CHUNK_SIZE;
        if (start >= size)
            map_remove(&f->chunks, e->key);
        else if (start + slot_length(e->value) > size)
            e->value = slot_with_length(e->value, (uint32_t)(size - start));
    }
}

/* `take_map` becomes the file's map, together with the slots made here. The attributes are those of
 * its moment, as far as they matter to it. */
static void replace(struct client_file *f, struct map *take_map, const struct wire_attr *as_of)
{
    MAP_EACH(e, &f->chunks)
        if (((uintptr_t)e->value & SLOT_MADE) != 0 && !map_get(take_map, e->key))
            map_put(take_map, e->key, e->value);
        else if (f->dirty) /* the leader has not heard of all writes */
            raise_length(take_map, (uint32_t)e->key, slot_generation(e->value),
                         slot_length(e->value));
    map_release(&f->chunks);
    f->chunks = *take_map;
    f->chunks_version = as_of->data_version;
    f->chunks_copies = as_of->copies;
    f->chunks_generation = as_of->chunk_generation;
    f->chunks_loaded = true;
    f->chunks_doubtful = false;
}

/* The map has come from the leader. */
static void note_unsynced(struct client_file *f, int64_t ctime_ns)
{
    bool is_recent = client_time_ns(f->c) - ctime_ns < (int64_t)CLIENT_UNSYNCED_MS * 1000000;
    if (is_recent && f->chunks.count > 0 && !client_is_read_only(f->c))
        f->chunks_unsynced = true;
}

static int add_slots(struct map *map, const struct wire_list *slots, uint32_t *ret_next)
{
    struct slice cursor = slots->raw;
    struct rec_chunk_slot slot;
    for (unsigned i = 0; i < slots->count; i++) {
        if (!rec_chunk_slot_next(&cursor, &slot) || slot.index >= INDEX_END ||
            slot.length > CHUNK_SIZE)
            return -ERR_PROTOCOL;
        map_put(map, slot.index, slot_pack(slot.generation, slot.length, 0));
        *ret_next = slot.index + 1;
    }
    return 0;
}

int chunk_map_install(struct client_file *f, const struct wire_list *slots,
                      const struct wire_attr *attr)
{
    struct map map;
    uint32_t next = 0;
    map_init(&map, prng_next(&f->c->prng));
    int status = add_slots(&map, slots, &next);
    if (status != 0) {
        map_release(&map);
        return status;
    }
    replace(f, &map, attr);
    note_unsynced(f, attr->ctime_ns);
    return 0;
}

/* ---- over a close ---- */

enum { KEPT_MAX = 64 };

struct kept_chunks {
    uint64_t data_version; /* these are of the attributes, */
    uint32_t chunk_generation;
    uint8_t copies;
    uint32_t generation, count; /* and the rest of the map */
    bool is_unsynced;
    struct {
        uint32_t index, generation, length;
    } slots[];
};

struct kept_chunks *chunk_map_keep(const struct client_file *f)
{
    size_t cursor = 0, count = f->chunks.count;
    if (!f->chunks_loaded || f->chunks_doubtful || count > KEPT_MAX ||
        f->chunks_copies != f->attr.copies)
        return NULL;
    struct kept_chunks *k = xmalloc(sizeof *k + count * sizeof k->slots[0]);
    *k = (struct kept_chunks){.data_version = f->attr.data_version,
                              .chunk_generation = f->attr.chunk_generation,
                              .copies = f->chunks_copies,
                              .generation = f->chunks_generation,
                              .is_unsynced = f->chunks_unsynced};
    for (const struct map_entry *e; (e = map_next(&f->chunks, &cursor)) != NULL; k->count++) {
        if (((uintptr_t)e->value & SLOT_MADE) != 0) {
            free(k);
            return NULL;
        }
        k->slots[k->count].index = (uint32_t)e->key;
        k->slots[k->count].generation = slot_generation(e->value);
        k->slots[k->count].length = slot_length(e->value);
    }
    return k;
}

bool chunk_map_restore(struct client_file *f, const struct kept_chunks *kept,
                       const struct wire_attr *attr)
{
    struct wire_attr as_of = *attr;
    struct map map;
    /* 0: created or written here under the same delegation, and the leader's reply had no
     * version. */
    bool is_same = kept->data_version == 0 || kept->data_version == attr->data_version;
    if (!is_same || kept->copies != attr->copies ||
        kept->chunk_generation != attr->chunk_generation)
        return false;
    map_init(&map, prng_next(&f->c->prng));
    for (unsigned i = 0; i < kept->count; i++)
        map_put(&map, kept->slots[i].index,
                slot_pack(kept->slots[i].generation, kept->slots[i].length, 0));
    as_of.chunk_generation = kept->generation;
    f->chunks_unsynced = kept->is_unsynced;
    replace(f, &map, &as_of);
    return true;
}

/* ---- loading in pieces ---- */

struct map_load {
    struct client_file *file; /* a reference */
    struct map map;
    uint32_t next;
    struct wire_attr as_of; /* data_version: when it began, what came later is found by the next
                               open; copies and chunk_generation: of the first piece */
    uint64_t deadline_ms;
    client_done_fn *done;
    void *arg;
};

static void load_piece(struct map_load *load);

static void load_end(struct map_load *load, int status)
{
    if (status == 0) {
        replace(load->file, &load->map, &load->as_of);
        note_unsynced(load->file, load->file->attr.ctime_ns);
    } else {
        map_release(&load->map);
    }
    load->done(load->arg, status);
    file_drop(load->file);
    free(load);
}

static void finish_piece(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct map_load *load = op->arg;
    struct msg_meta_chunks_r r = {0};
    uint32_t next = load->next;
    if (status == 0 && reply->code != MSG_meta_chunks_r)
        status = -ERR_PROTOCOL;
    if (status == 0)
        status = decode_meta_chunks_r(reply->body, &r);
    if (status == 0 && (r.copies == 0 || r.copies > COPIES_MAX))
        status = -ERR_PROTOCOL;
    if (status == 0 && load->next == 0) {
        load->as_of.copies = r.copies;
        load->as_of.chunk_generation = r.generation;
    } else if (status == 0 && load->as_of.copies != r.copies) { /* it moved in between */
        map_release(&load->map);
        load->next = 0;
        load_piece(load);
        return;
    }
    if (status == 0)
        status = add_slots(&load->map, &r.chunks, &next);
    if (status == 0 && !r.end && next <= load->next)
        status = -ERR_PROTOCOL; /* no progress */
    load->next = next;
    if (status == 0 && !r.end)
        load_piece(load);
    else
        load_end(load, status);
}

/* Runs in the name of the mount: a caller that may open a file may also see its map. */
static void load_piece(struct map_load *load)
{
    struct meta_op *op = meta_op_new(load->file->c, finish_piece, load);
    encode_meta_chunks(&op->call.body, &(struct msg_meta_chunks){.inode = load->file->inode,
                                                                 .first_index = load->next,
                                                                 .count_max = PAGE_SLOTS});
    op->call.deadline_ms = load->deadline_ms;
    meta_op_start(op, META_READ, MSG_meta_chunks);
}

void chunk_map_load(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct map_load *load = xcalloc(1, sizeof *load);
    load->file = file_hold(f);
    map_init(&load->map, prng_next(&f->c->prng));
    load->as_of.data_version = f->attr.data_version;
    load->deadline_ms = deadline_ms;
    load->done = done;
    load->arg = arg;
    load_piece(load);
}

/* ---- refresh: attributes, then the map ---- */

struct refresh {
    struct client_file *file; /* a reference */
    uint64_t deadline_ms;
    client_done_fn *done;
    void *arg;
};

static void finish_refresh(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct refresh *refresh = op->arg;
    struct msg_meta_entry_r entry;
    status = meta_entry(reply, status, &entry);
    if (status == 0) {
        file_absorb(op->c, &entry.attr, op->leased_at);
        chunk_map_load(refresh->file, refresh->deadline_ms, refresh->done, refresh->arg);
    } else {
        refresh->done(refresh->arg, status);
    }
    file_drop(refresh->file);
    free(refresh);
}

void file_refresh(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg)
{
    struct refresh *refresh = xcalloc(1, sizeof *refresh);
    *refresh = (struct refresh){
        .file = file_hold(f), .deadline_ms = deadline_ms, .done = done, .arg = arg};
    struct meta_op *op = meta_op_new(f->c, finish_refresh, refresh);
    encode_meta_getattr(&op->call.body, &(struct msg_meta_getattr){.inode = f->inode});
    op->call.deadline_ms = deadline_ms;
    meta_op_start(op, META_READ, MSG_meta_getattr);
}
