/* The chunks a file has: slots (index -> generation), and the garbage table of dropped ones. */
#include "metaserver/fs/leftover.h"

#include "common/base/banned.h"

enum { CHUNK_PREFIX = 9, SLOT_FULL_SIZE = 4, SLOT_SIZE = 10 };

uint64_t blocks_of(uint64_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE;
}

uint32_t chunk_part(const struct inode *i, uint32_t index)
{
    uint64_t start = (uint64_t)index * CHUNK_SIZE, rest = i->size > start ? i->size - start : 0;
    return rest < CHUNK_SIZE ? (uint32_t)rest : CHUNK_SIZE;
}

int slot_unpack(struct slice value, struct rec_chunk_slot *ret)
{
    if (value.size != SLOT_FULL_SIZE && value.size != SLOT_SIZE)
        return -ERR_CORRUPT;
    ret->generation = load_u32(value.data);
    ret->blocks = value.size == SLOT_SIZE ? load_u16(value.data + 4) : CHUNK_BLOCK_COUNT;
    ret->length = value.size == SLOT_SIZE ? load_u32(value.data + 6) : CHUNK_SIZE;
    return 0;
}

void slot_put(struct fs *fs, uint64_t inode, const struct rec_chunk_slot *slot)
{
    uint8_t value[SLOT_SIZE];
    store_u32(value, slot->generation);
    store_u16(value + 4, (uint16_t)slot->blocks);
    store_u32(value + 6, slot->length);
    bool is_full = slot->blocks >= CHUNK_BLOCK_COUNT && slot->length == CHUNK_SIZE;
    size_t size = is_full ? SLOT_FULL_SIZE : SLOT_SIZE;
    row_put(fs, key_of_chunk(inode, slot->index), slice_of(value, size));
}

int slot_seek(struct fs_view *v, uint64_t inode, uint32_t from, struct rec_chunk_slot *ret)
{
    struct slice key, value;
    int status = row_seek(v, key_of_chunk(inode, from), CHUNK_PREFIX, &key, &value);
    if (status == 0)
        status = slot_unpack(value, ret);
    view_fail(v, status);
    if (status == 0)
        ret->index = (uint32_t)key_u64(key, 5);
    return status;
}

int chunk_get(struct fs_view *v, const struct inode *i, uint32_t index, struct rec_chunk_slot *ret)
{
    struct slice value;
    struct rec_chunk_slot slot = {.index = index,
                                  .generation = i->first_generation,
                                  .blocks = i->first_blocks,
                                  .length = i->first_length};
    int status = i->first_generation ? 0 : -ERR_NO_ENTRY;
    if (index != 0)
        status = row_get(v, key_of_chunk(i->number, index), &value);
    if (status == 0 && index != 0)
        status = index < fence_index(v, i->number) ? slot_unpack(value, &slot) : -ERR_NO_ENTRY;
    if (status == 0)
        *ret = slot;
    return status;
}

static void chunk_put(struct op *o, struct inode *i, const struct rec_chunk_slot *slot)
{
    if (slot->index != 0) {
        slot_put(o->fs, i->number, slot);
        return;
    }
    i->first_generation = slot->generation;
    i->first_blocks = slot->blocks;
    i->first_length = slot->length;
}

void chunk_commit_slot(struct op *o, struct inode *i, const struct rec_chunk_slot *slot,
                       bool may_add)
{
    struct rec_chunk_slot now, old = {0};
    int status = chunk_get(o->view, i, slot->index, &old);
    bool is_new = status == -ERR_NO_ENTRY;
    if ((status != 0 && !is_new) || (is_new && !may_add) || slot->index == UINT32_MAX ||
        slot->generation != (is_new ? i->chunk_generation : old.generation))
        return;
    now = *slot;
    now.blocks = slot->blocks < CHUNK_BLOCK_COUNT ? slot->blocks : CHUNK_BLOCK_COUNT;
    /* Only a truncate lowers the length. It stops at the file's end, because a move copies no bytes
     * beyond that. */
    uint32_t part = chunk_part(i, slot->index);
    now.length = slot->length > old.length ? slot->length : old.length;
    now.length = now.length < part ? now.length : part;
    if (!is_new && now.blocks == old.blocks && now.length == old.length)
        return;
    i->chunk_total += is_new;
    i->blocks += now.blocks;
    i->blocks -= old.blocks;
    chunk_put(o, i, &now);
}

static void garbage_add(struct op *o, const struct inode *i, uint8_t copies, uint32_t index,
                        uint32_t generation)
{
    struct fs_state *s = &o->fs->state;
    uint8_t value[GARBAGE_SIZE];
    store_u64(value, i->number);
    store_u32(value + 8, index);
    store_u32(value + 12, generation);
    value[16] = copies;
    row_put(o->fs, key_of_u64('G', s->garbage_next++), slice_of(value, sizeof value));
    s->garbage_count++;
    copies_count_garbage(o->fs, copies, 1);
}

void slot_discard(struct op *o, const struct inode *i, const struct rec_chunk_slot *slot)
{
    row_remove(o->fs, key_of_chunk(i->number, slot->index));
    garbage_add(o, i, i->copies, slot->index, slot->generation);
}

bool chunks_drop(struct op *o, struct inode *i, uint32_t first)
{
    bool drops_first = first == 0 && i->first_generation;
    if (drops_first) {
        garbage_add(o, i, i->copies, 0, i->first_generation);
        i->blocks -= i->first_blocks;
        i->first_generation = i->first_blocks = i->first_length = 0;
        i->chunk_total--;
    }
    return fence_drop(o, i, first) || drops_first;
}

void chunks_replace(struct op *o, struct inode *i, uint32_t generation)
{
    uint32_t left = i->chunk_total;
    if (i->first_generation) {
        garbage_add(o, i, i->copies, 0, i->first_generation);
        i->first_generation = generation;
        left--;
    }
    struct rec_chunk_slot slot;
    for (uint32_t next = 1; left > 0 && slot_seek(o->view, i->number, next, &slot) == 0; left--) {
        garbage_add(o, i, i->copies, slot.index, slot.generation);
        slot.generation = generation;
        slot_put(o->fs, i->number, &slot);
        next = slot.index + 1;
    }
}

void chunks_forget(struct op *o, const struct inode *i, uint32_t end, uint8_t copies,
                   uint32_t generation)
{
    struct rec_chunk_slot slot = {.index = 0};
    if (i->first_generation && i->first_generation != generation && end > 0)
        garbage_add(o, i, copies, 0, generation);
    while (slot_seek(o->view, i->number, slot.index + 1, &slot) == 0 && slot.index < end &&
           leftover_spend(o, LEFTOVER_COMMIT_ROWS))
        if (slot.generation != generation)
            garbage_add(o, i, copies, slot.index, generation);
}

int chunks_list(struct fs_view *v, const struct inode *i, uint32_t first, uint32_t count_max,
                struct bytes *list, uint32_t *ret_count, bool *ret_end)
{
    uint32_t count = 0;
    *ret_end = true;
    if (first == 0 && i->first_generation && count_max > 0) {
        put_rec_chunk_slot(list, &(struct rec_chunk_slot){.generation = i->first_generation,
                                                          .blocks = i->first_blocks,
                                                          .length = i->first_length});
        count++;
    }
    struct slice key, value;
    struct row_key from = key_of_chunk(i->number, first);
    /* chunk_total saves the search for a file that has only chunk 0. */
    int status = i->chunk_total > count && i->chunk_total > (i->first_generation ? 1u : 0u)
                     ? row_seek(v, from, CHUNK_PREFIX, &key, &value)
                     : -ERR_NO_ENTRY;
    uint32_t fence = status == 0 ? fence_index(v, i->number) : 0;
    for (; status == 0; status = row_next(v, from, CHUNK_PREFIX, &key, &value)) {
        struct rec_chunk_slot slot = {.index = (uint32_t)key_u64(key, 5)};
        if (slot.index >= fence)
            break;
        if (slot_unpack(value, &slot) != 0)
            return -ERR_CORRUPT;
        if (count == count_max) {
            *ret_end = false;
            break;
        }
        put_rec_chunk_slot(list, &slot);
        count++;
    }
    *ret_count = count;
    return status == -ERR_NO_ENTRY ? 0 : status;
}

int fs_get_extent(struct fs_view *view, uint64_t inode, struct fs_extent *ret)
{
    struct inode i;
    int status = inode_get(view, inode, &i);
    if (status == 0)
        *ret = (struct fs_extent){i.size, i.chunk_total, fence_index(view, inode) != UINT32_MAX};
    return status;
}

int fs_next_chunk(struct fs_view *view, uint64_t inode, uint32_t from, struct chunk_id *ret)
{
    struct inode i;
    struct bytes list = {0};
    struct rec_chunk_slot slot;
    uint32_t count = 0;
    bool end;
    int status = inode_get(view, inode, &i);
    if (status == 0)
        status = chunks_list(view, &i, from, 1, &list, &count, &end);
    struct slice cursor = bytes_slice(&list);
    if (status == 0 && (count == 0 || !rec_chunk_slot_next(&cursor, &slot)))
        status = -ERR_NO_ENTRY;
    if (status == 0)
        *ret =
            (struct chunk_id){.inode = inode, .index = slot.index, .generation = slot.generation};
    bytes_release(&list);
    return status;
}

static uint32_t chunks_of(uint64_t size)
{
    return (uint32_t)((size + CHUNK_SIZE - 1) / CHUNK_SIZE);
}

void file_resize(struct op *o, struct inode *i, uint64_t size)
{
    bool is_cut = size <= i->size;
    if (size < i->size || i->chunk_total > 0)
        is_cut |= chunks_drop(o, i, chunks_of(size));
    /* The new generation keeps out late writes to dropped chunks (D12), and new chunks that a
     * writer never committed. A client also knows by it that an older chunk may have bytes beyond
     * the file's end (D9). */
    if (is_cut)
        i->chunk_generation++;
    inode_set_size(o, i, size);
    struct rec_chunk_slot last;
    uint32_t left = (uint32_t)blocks_of(size % CHUNK_SIZE);
    if (is_cut && left > 0 && chunk_get(o->view, i, (uint32_t)(size / CHUNK_SIZE), &last) == 0) {
        last.blocks = last.blocks < left ? last.blocks : left;
        chunk_commit_slot(o, i, &last, false);
    }
}
