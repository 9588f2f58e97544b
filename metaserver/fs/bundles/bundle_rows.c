/* The rows of bundles and of their members (bundles.h).
 *
 * Invariant: a bundle's counts are those of the sealed rows that name it. It is garbage only after
 * the last of them is gone, so no packed chunk loses its bytes. fsck recounts them. */
#include "metaserver/fs/bundles/bundles.h"

#include "common/base/check.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

enum { BUNDLE_SIZE = 24, MEMBER_SIZE = 12 };

static struct row_key key_of_bundle(const struct chunk_id *id)
{
    return key_of_u64(TABLE_BUNDLES, id->inode);
}

/* The class of a code has enough failure domains for these replicas. */
uint8_t bundle_contents_layout(uint8_t layout, uint8_t code)
{
    return layout_copies(layout) > layout_parity(code)
               ? layout
               : layout_of(layout_class(code), layout_parity(code) + 1u);
}

/* ---- reading ---- */

int bundle_unpack(struct slice key, struct slice value, struct bundle *ret)
{
    const uint8_t *p = value.data;
    if (key.size != 9 || value.size != BUNDLE_SIZE || !layout_is_valid(p[21]) ||
        (p[23] != 0 && !layout_is_valid(p[23])))
        return -ERR_CORRUPT;
    *ret = (struct bundle){.id = {key_u64(key, 1), p[20], 0},
                           .since = load_u64(p),
                           .members = load_u32(p + 8),
                           .blocks = load_u32(p + 12),
                           .live_blocks = load_u32(p + 16),
                           .layout = p[21],
                           .code = p[22],
                           .contents_layout = p[23]};
    return ret->code == 0 || layout_is_cold(ret->code) ? 0 : -ERR_CORRUPT;
}

bool fs_bundle(struct fs_view *v, const struct chunk_id *id, struct bundle *ret)
{
    struct row_key key = key_of_bundle(id);
    struct slice value;
    *ret = (struct bundle){.members = 0};
    return chunk_id_is_bundle(id) && row_get(v, key, &value) == 0 &&
           view_fail(v, bundle_unpack(key_slice(&key), value, ret)) == 0 &&
           ret->id.index == (id->index == BUNDLE_CONTENTS ? BUNDLE_OF_SERVER : id->index);
}

bool bundle_exists(struct fs_view *v, const struct chunk_id *id)
{
    return fs_bundle(v, id, &(struct bundle){.members = 0}) || v->failure != 0;
}

int fs_next_bundle(struct fs_view *v, uint64_t from, struct bundle *ret)
{
    struct slice key, value;
    int status = row_seek(v, key_of_u64(TABLE_BUNDLES, from), 1, &key, &value);
    return status != 0 ? status : view_fail(v, bundle_unpack(key, value, ret));
}

int fs_next_member(struct fs_view *v, uint64_t bundle, uint32_t block, struct sealed *ret)
{
    struct slice key, value;
    int status = row_seek_of(v, TABLE_MEMBERS, bundle, block, &key, &value);
    if (status != 0)
        return status;
    if (value.size != MEMBER_SIZE)
        return -ERR_CORRUPT;
    struct chunk_id id = {load_u64(value.data), 0, load_u32(value.data + 8)};
    uint64_t first = key_u64(key, 9);
    return fs_sealed(v, &id, ret) && ret->packed.bundle == bundle && ret->packed.block == first
               ? 0
               : -ERR_CORRUPT;
}

uint64_t fs_members_dropped(const struct fs *fs)
{
    return fs->members_dropped;
}

bool fs_stored(struct fs_view *v, const struct chunk_id *id, struct sealed *ret)
{
    struct sealed whole;
    bool is_sealed = fs_sealed(v, id, ret);
    struct chunk_id bundle = packed_bundle(&ret->packed);
    if (ret->packed.bundle == 0 || !fs_sealed(v, &bundle, &whole) || whole.cold.layout == 0)
        return is_sealed;
    uint64_t blocks = member_blocks(ret->packed.length), all = cold_blocks(&whole.cold);
    ret->cold = whole.cold;
    ret->compresses = whole.compresses;
    ret->data_blocks = (uint32_t)blocks;
    ret->stored_blocks =
        (uint32_t)((blocks_of(sealed_part_bytes(&whole)) * blocks + all / 2) / all);
    ret->stored_blocks += ret->stored_blocks == 0;
    return true;
}

bool fs_is_in_cold_bundle(struct fs_view *v, uint64_t inode)
{
    struct inode i;
    struct sealed s;
    if (inode_get(v, inode, &i) != 0 || i.chunk_total != 1 || i.first.generation == 0)
        return false;
    struct chunk_id id = slot_chunk(inode, &i.first);
    return fs_stored(v, &id, &s) && s.packed.bundle != 0 && s.cold.layout != 0;
}

void slot_find_place(struct fs_view *v, const struct inode *i, struct rec_chunk_slot *slot)
{
    struct chunk_id id = slot_chunk(i->number, slot);
    struct sealed s = {.id = id};
    if (slot->generation != 0)
        (void)fs_stored(v, &id, &s);
    slot->cold = s.cold;
    slot->bundle = s.packed.bundle;
    slot->bundle_index = s.packed.index;
    slot->bundle_block = s.packed.block;
    slot->packed_length = s.packed.length;
}

void fs_find_source(struct fs_view *v, const struct chunk_id *id, struct rec_copy_task *task)
{
    struct sealed s;
    (void)fs_stored(v, id, &s);
    task->id = s.packed.bundle != 0 ? packed_bundle(&s.packed) : *id;
    task->cold = s.cold;
    task->base = s.packed.block * BLOCK_SIZE;
    task->packed_length = s.packed.length;
}

void member_put_source(struct bytes *members, const struct sealed *s, uint32_t length)
{
    put_rec_member(members,
                   &(struct rec_member){.id = s->id,
                                        .length = s->packed.bundle ? s->packed.length : length,
                                        .seq = s->seq,
                                        .bundle = s->packed.bundle,
                                        .bundle_index = s->packed.index,
                                        .bundle_block = s->packed.block,
                                        .cold = s->cold});
}

/* ---- files ---- */

bool slot_may_pack(const struct rec_chunk_slot *slot)
{
    return slot->index == 0 && slot->generation != 0 && slot->length != 0 &&
           slot->length <= MEMBER_BYTES_MAX && 2 * slot->blocks >= member_blocks(slot->length) &&
           slot->blocks <= member_blocks(slot->length); /* more: it has reserved space */
}

static bool describe(const struct inode *i, struct small_file *ret)
{
    *ret = (struct small_file){.inode = i->number,
                               .data_version = i->data_version,
                               .chunk = slot_chunk(i->number, &i->first),
                               .length = i->first.length,
                               .layout = i->layout,
                               .is_frozen = slot_is_frozen(i, &i->first)};
    return S_ISREG(i->mode) && i->size < COLD_BYTES_MIN && slot_may_pack(&i->first);
}

bool fs_small_file(struct fs_view *v, uint64_t inode, struct small_file *ret)
{
    struct inode i;
    return inode_get(v, inode, &i) == 0 && describe(&i, ret);
}

static bool needs_packer(struct fs_view *v, const struct inode *i, int64_t before_ns,
                         struct small_file *ret)
{
    struct sealed s;
    bool is_due = describe(i, ret) && i->ctime_ns < before_ns;
    if (!fs_sealed(v, &ret->chunk, &s))
        return is_due;
    ret->has_tail = member_has_tail(&s.packed, chunk_part(i, 0));
    return ret->has_tail || (is_due && s.packed.bundle == 0 && s.cold.layout == 0);
}

int fs_next_file_to_tend(struct fs_view *v, uint64_t *inode, int64_t before_ns, int64_t *looks,
                         struct small_file *ret)
{
    struct row_key from = key_of_u64(TABLE_INODES, *inode);
    struct slice key, value;
    struct inode i;
    int status = row_seek(v, from, 1, &key, &value);
    for (; status == 0; status = row_next(v, from, 1, &key, &value)) {
        *inode = key_u64(key, 1) + 1;
        bool is_small = inode_unpack(*inode - 1, value, &i) == 0 && i.nlink > 0 &&
                        S_ISREG(i.mode) && i.size < COLD_BYTES_MIN && i.first.generation != 0;
        *looks -= 1 + is_small;
        if (is_small && needs_packer(v, &i, before_ns, ret))
            return 1;
        if (*looks <= 0)
            return 0;
    }
    return status;
}

/* ---- dead blocks ---- */

/* Adds the bundle's dead blocks to fs_freed (`by` is 1), or subtracts them (-1). */
static void count_dead(struct fs *fs, struct fs_view *v, const struct bundle *b, int by)
{
    struct sealed whole;
    if (b->blocks <= b->live_blocks)
        return;
    uint64_t blocks = b->blocks - b->live_blocks;
    bool is_cold = fs_sealed(v, &b->id, &whole) && whole.cold.layout != 0;
    uint64_t bytes = is_cold ? sealed_part_bytes(&whole) * blocks / b->blocks
                             : blocks * BLOCK_SIZE * layout_copies(b->layout);
    uint64_t *dead = &fs->freed.dead[layout_class(is_cold ? whole.cold.layout : b->layout)];
    *dead = by > 0 ? *dead + bytes : *dead - (bytes < *dead ? bytes : *dead);
}

void bundles_count_dead(struct fs *fs)
{
    struct fs_view *v;
    if (fs_view_begin(fs, &v) != 0)
        return;
    for (struct bundle b = {.members = 0}; fs_next_bundle(v, b.id.inode + 1, &b) == 0;)
        count_dead(fs, v, &b, 1);
    fs_view_end(v);
}

/* ---- changing ---- */

/* F5: a bundle keeps its tables. */
static void count(struct fs *fs, const struct bundle *b, int by)
{
    layout_count_garbage(fs, b->layout, by);
    if (b->code != 0)
        layout_count_garbage(fs, b->code, by);
    if (b->contents_layout != 0)
        layout_count_garbage(fs, b->contents_layout, by);
}

void bundle_put(struct fs *fs, const struct bundle *b)
{
    struct bundle old;
    uint8_t row[BUNDLE_SIZE];
    bool exists = fs_bundle(&fs->writer, &b->id, &old);
    store_u64(row, b->since);
    store_u32(row + 8, b->members);
    store_u32(row + 12, b->blocks);
    store_u32(row + 16, b->live_blocks);
    row[20] = (uint8_t)b->id.index;
    row[21] = b->layout;
    row[22] = b->code;
    row[23] = b->contents_layout;
    row_put(fs, key_of_bundle(&b->id), slice_of(row, sizeof row));
    if (exists)
        count_dead(fs, &fs->writer, &old, -1);
    count_dead(fs, &fs->writer, b, 1);
    if (exists && old.code == b->code && old.contents_layout == b->contents_layout)
        return;
    count(fs, b, 1);
    if (exists)
        count(fs, &old, -1);
}

void bundle_discard(struct fs *fs, const struct bundle *b)
{
    struct bundle old;
    CHECK(b->members == 0 && chunk_id_is_bundle(&b->id));
    if (fs_bundle(&fs->writer, &b->id, &old))
        count_dead(fs, &fs->writer, &old, -1);
    row_remove(fs, key_of_bundle(&b->id));
    garbage_add_removed(fs, b->id, b->layout, b->blocks);
    if (b->code != 0)
        garbage_put(fs, b->id, b->code);
    if (b->contents_layout != 0)
        garbage_put(fs, bundle_contents_id(b->id.inode), b->contents_layout);
    count(fs, b, -1);
}

static void leave_bundle(struct fs *fs, const struct packed *place)
{
    struct chunk_id id = packed_bundle(place);
    struct bundle b;
    if (!fs_bundle(&fs->writer, &id, &b) || b.members == 0) {
        view_fail(&fs->writer, -ERR_CORRUPT);
        return;
    }
    row_remove(fs, key_of_pair(TABLE_MEMBERS, place->bundle, place->block));
    b.members--;
    b.live_blocks -= member_blocks(place->length);
    fs->members_dropped += b.members > 0;
    if (b.members > 0)
        bundle_put(fs, &b);
    else
        bundle_discard(fs, &b);
}

void member_add(struct fs *fs, struct bundle *b, const struct sealed *member)
{
    struct sealed old;
    uint8_t row[MEMBER_SIZE];
    CHECK(packed_is_valid(&member->packed) && member->packed.bundle == b->id.inode &&
          member->id.index == 0);
    (void)fs_sealed(&fs->writer, &member->id, &old);
    CHECK(old.packed.bundle != b->id.inode && old.cold.layout == 0);
    sealed_put(fs, member);
    store_u64(row, member->id.inode);
    store_u32(row + 8, member->id.generation);
    row_put(fs, key_of_pair(TABLE_MEMBERS, b->id.inode, member->packed.block),
            slice_of(row, sizeof row));
    b->members++;
    b->live_blocks += member_blocks(member->packed.length);
    if (old.packed.bundle != 0)
        leave_bundle(fs, &old.packed);
}

bool member_forget(struct fs *fs, const struct chunk_id *id)
{
    struct sealed s;
    if (!fs_sealed(&fs->writer, id, &s) || s.packed.bundle == 0)
        return false;
    (void)chunk_forget_cold(fs, id);
    leave_bundle(fs, &s.packed);
    return true;
}
