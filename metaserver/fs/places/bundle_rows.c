/* The rows of bundles and of their members (bundles.h). Three kinds of rows describe a bundle:
 * - Its BUNDLES row counts its members and their blocks.
 * - Each member has a *sealed row* with its place: the bundle, the first block and the length. A
 *   cold bundle has a sealed row of its own, with its code.
 * - MEMBERS lists the members of each bundle by their first block, for compaction.
 *
 * A member that leaves frees nothing on the disks. Its blocks stay in the bundle as *dead blocks*,
 * until the last member has left. Each metaserver adds them up in memory, so that `df` can show
 * them as free. For example, a bundle has three members of 10 blocks. When one is removed, `blocks`
 * is still 30, and `live_blocks` is 20.
 *
 * Invariant: a bundle's counts are those of the sealed rows that name it. It is garbage only after
 * the last of them is gone, so no packed chunk loses its bytes. fsck recounts them. */
#include "metaserver/fs/places/bundles.h"

#include "common/base/check.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

enum { BUNDLE_SIZE = 24, MEMBER_SIZE = 12, INDEXED_MEMBER_SIZE = 16 };

static struct row_key key_of_bundle(const struct chunk_id *id)
{
    return key_of_u64(TABLE_BUNDLES, id->inode);
}

/* The table of contents needs one replica more than the code has parity parts. If the bundle's own
 * layout has too few, it gets them in the class of the code, which has enough failure domains. */
uint8_t bundle_contents_layout(uint8_t layout, uint8_t code)
{
    return layout_copies(layout) > layout_parity(code)
               ? layout
               : layout_of(layout_class(code), layout_parity(code) + 1u);
}

/* The *form* says what kind of bundle a chunk needs: its replicas, its code, and whether it is a
 * single. This returns the form that keeps the chunk as it is. `s` comes from fs_stored. */
struct bundle_form bundle_form_of(const struct sealed *s, uint8_t layout)
{
    struct bundle_form form = {layout, s->cold.layout, s->compresses, sealed_is_alone(s), 0};
    if (form.is_single && s->cold.layout != 0)
        form.layout = s->cold.warm_layout;
    else if (s->packed.layout != 0)
        form.layout = s->packed.layout;
    return form;
}

/* ---- reading ---- */

/* Byte 20 is the index of the bundle's id, which tells its kind. Bytes 21 to 23 are three layouts.
 * Only a single may have no replicas, and so the layout 0. */
int bundle_unpack(struct slice key, struct slice value, struct bundle *ret)
{
    const uint8_t *p = value.data;
    if (key.size != 9 || value.size != BUNDLE_SIZE ||
        (!layout_is_valid(p[21]) && !(p[21] == 0 && p[20] == BUNDLE_SINGLE)) ||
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

/* The row is found by the inode number alone. So the index of the id must be that of the row's kind
 * of bundle, or that of a table of contents that the bundle has. */
bool fs_bundle(struct fs_view *v, const struct chunk_id *id, struct bundle *ret)
{
    struct row_key key = key_of_bundle(id);
    struct slice value;
    *ret = (struct bundle){.members = 0};
    return chunk_id_is_bundle(id) && row_get(v, key, &value) == 0 &&
           view_fail(v, bundle_unpack(key_slice(&key), value, ret)) == 0 &&
           (id->index == BUNDLE_CONTENTS ? ret->contents_layout != 0 : ret->id.index == id->index);
}

/* Also true after a read error, so that an error never deletes a chunk. */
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

/* A MEMBERS row is the member's id. It leaves the chunk index out if that is 0. */
static int member_unpack(struct slice value, struct chunk_id *ret)
{
    if (value.size != MEMBER_SIZE && value.size != INDEXED_MEMBER_SIZE)
        return -ERR_CORRUPT;
    uint32_t index = value.size == MEMBER_SIZE ? 0 : load_u32(value.data + MEMBER_SIZE);
    *ret = (struct chunk_id){load_u64(value.data), index, load_u32(value.data + 8)};
    return 0;
}

int fs_single_member(struct fs_view *v, uint64_t bundle, struct chunk_id *ret)
{
    struct slice value;
    int status = row_get(v, key_of_pair(TABLE_MEMBERS, bundle, 0), &value);
    return status != 0 ? status : member_unpack(value, ret);
}

/* Reads the sealed row of the member that begins at this block or behind it. */
int fs_next_member(struct fs_view *v, uint64_t bundle, uint32_t block, struct sealed *ret)
{
    struct slice key, value;
    struct chunk_id id;
    int status = row_seek_of(v, TABLE_MEMBERS, bundle, block, &key, &value);
    if (status != 0)
        return status;
    if (member_unpack(value, &id) != 0)
        return -ERR_CORRUPT;
    uint64_t first = key_u64(key, 9);
    return fs_sealed(v, &id, ret) && ret->packed.bundle == bundle && ret->packed.block == first
               ? 0
               : -ERR_CORRUPT;
}

uint64_t fs_members_dropped(const struct fs *fs)
{
    return fs->members_dropped;
}

/* Gives a member the code of its cold bundle, `whole`. The member of a single gets the bundle's
 * sizes. Any other gets its share of the parts, by its length, and at least one block. */
static void take_code(struct sealed *member, const struct sealed *whole)
{
    uint64_t blocks = member_blocks(member->packed.length), all = cold_blocks(&whole->cold);
    uint64_t share = (blocks_of(sealed_part_bytes(whole)) * blocks + all / 2) / all;
    bool is_single = packed_is_single(&member->packed);
    member->cold = whole->cold;
    member->compresses = whole->compresses;
    member->data_blocks = is_single ? whole->data_blocks : (uint32_t)blocks;
    member->stored_blocks = is_single ? whole->stored_blocks : (uint32_t)(share + (share == 0));
}

/* Reads the chunk's sealed row, and adds what a packed chunk gets from its bundle: the code, or the
 * layout of a warm single. False if the chunk is not sealed. */
bool fs_stored(struct fs_view *v, const struct chunk_id *id, struct sealed *ret)
{
    struct sealed whole;
    struct bundle b;
    bool is_sealed = fs_sealed(v, id, ret);
    struct chunk_id bundle = packed_bundle(&ret->packed);
    if (ret->packed.bundle == 0)
        return is_sealed;
    if (fs_sealed(v, &bundle, &whole) && whole.cold.layout != 0)
        take_code(ret, &whole);
    else if (packed_is_single(&ret->packed) && fs_bundle(v, &bundle, &b))
        ret->packed.layout = b.layout;
    return true;
}

/* True if the file has only one chunk, and that is in a cold bundle with others. */
bool fs_is_in_cold_bundle(struct fs_view *v, uint64_t inode)
{
    struct inode i;
    struct sealed s;
    if (inode_get(v, inode, &i) != 0 || i.chunk_total != 1 || i.first.generation == 0)
        return false;
    struct chunk_id id = slot_chunk(inode, &i.first);
    return fs_stored(v, &id, &s) && !sealed_is_alone(&s) && s.cold.layout != 0;
}

/* Adds the chunk's code and place to its slot, for a reply to a client. */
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
    slot->bundle_layout = s.packed.layout;
}

/* Tells a task that copies the chunk where to read it. */
void fs_find_source(struct fs_view *v, const struct chunk_id *id, struct rec_copy_task *task)
{
    struct sealed s;
    (void)fs_stored(v, id, &s);
    task->id = s.packed.bundle != 0 ? packed_bundle(&s.packed) : *id;
    task->cold = s.cold;
    task->base = s.packed.block * BLOCK_SIZE;
    task->packed_length = s.packed.length;
    task->new_index = s.packed.bundle != 0 ? id->index : 0;
    if (s.packed.layout != 0)
        task->layout = s.packed.layout;
}

void member_put_source(struct bytes *members, const struct sealed *s, uint32_t length)
{
    put_rec_member(members, &(struct rec_member){.id = s->id,
                                                 .length = length,
                                                 .seq = s->seq,
                                                 .bundle = s->packed.bundle,
                                                 .bundle_index = s->packed.index,
                                                 .bundle_block = s->packed.block,
                                                 .cold = s->cold});
}

/* ---- files ---- */

/* The chunk must be the file's first, be small, and have data in at least half of its blocks. */
bool slot_may_pack(const struct rec_chunk_slot *slot)
{
    return slot->index == 0 && slot->generation != 0 && slot->length != 0 &&
           slot->length <= MEMBER_BYTES_MAX && 2 * slot->blocks >= member_blocks(slot->length) &&
           slot->blocks <= member_blocks(slot->length); /* more: it has reserved space */
}

/* The blocks behind the file's end can go only if nothing can show them: no clone or saved row may
 * have the chunk, and no snapshot an older size of the file. Without a saved row of the inode, each
 * snapshot that has the file shows its present size. */
uint32_t member_needed_length(struct fs_view *v, const struct inode *i,
                              const struct rec_chunk_slot *slot, const struct packed *place)
{
    struct shared z;
    uint32_t in_file = chunk_part(i, slot->index);
    uint32_t blocks = member_blocks(slot->length > in_file ? slot->length : in_file);
    if (blocks == 0 || blocks >= member_blocks(place->length))
        return place->length;
    bool has_others =
        shared_get(v, slot_chunk(i->number, slot), &z) && (z.slots > 1 || z.saved > 0);
    if (has_others || history_has_saved(v, key_of_u64(TABLE_INODES, i->number)) || v->failure != 0)
        return place->length;
    return blocks * BLOCK_SIZE;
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

/* Counts the bundle as a user of each of its shard tables (`by` is 1), or ends that (-1). A table
 * with users is not removed (F5). */
static void count_table_users(struct fs *fs, const struct bundle *b, int by)
{
    if (b->layout != 0)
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
    count_table_users(fs, b, 1);
    if (exists)
        count_table_users(fs, &old, -1);
}

/* Removes a bundle without members, and queues its replicas, parts and table of contents for
 * deletion. `code` is set only in a draft, whose parts no sealed row names yet. */
void bundle_discard(struct fs *fs, const struct bundle *b)
{
    struct bundle old;
    CHECK(b->members == 0 && chunk_id_is_bundle(&b->id));
    if (fs_bundle(&fs->writer, &b->id, &old))
        count_dead(fs, &fs->writer, &old, -1);
    row_remove(fs, key_of_bundle(&b->id));
    if (b->layout != 0 || b->code == 0) /* the draft of a cold single has only parts */
        garbage_add_removed(fs, b->id, b->layout, b->blocks);
    if (b->code != 0)
        garbage_put(fs, b->id, b->code);
    if (b->contents_layout != 0)
        garbage_put(fs, bundle_contents_id(b->id.inode), b->contents_layout);
    count_table_users(fs, b, -1);
}

/* Removes the member at this place from its bundle, and discards the bundle after its last
 * member. */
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

/* Makes a chunk a member of *b, whose row the caller then puts. The chunk leaves its former bundle.
 * If it had replicas of its own, the caller must delete them. */
void member_add(struct fs *fs, struct bundle *b, const struct sealed *member)
{
    struct sealed old;
    uint8_t row[INDEXED_MEMBER_SIZE];
    CHECK(packed_is_valid(&member->packed) && member->packed.bundle == b->id.inode);
    CHECK(packed_is_single(&member->packed) ? b->members == 0 : member->id.index == 0);
    (void)fs_sealed(&fs->writer, &member->id, &old);
    CHECK(old.packed.bundle != b->id.inode);
    sealed_put(fs, member);
    store_u64(row, member->id.inode);
    store_u32(row + 8, member->id.generation);
    store_u32(row + MEMBER_SIZE, member->id.index);
    row_put(fs, key_of_pair(TABLE_MEMBERS, b->id.inode, member->packed.block),
            slice_of(row, member->id.index == 0 ? MEMBER_SIZE : INDEXED_MEMBER_SIZE));
    b->members++;
    b->live_blocks += member_blocks(member->packed.length);
    if (old.packed.bundle != 0)
        leave_bundle(fs, &old.packed);
}

/* Removes the rows of a packed chunk that nothing refers to any more. False if it is not packed. */
bool member_forget(struct fs *fs, const struct chunk_id *id)
{
    struct sealed s;
    if (!fs_sealed(&fs->writer, id, &s) || s.packed.bundle == 0)
        return false;
    (void)chunk_forget_cold(fs, id);
    leave_bundle(fs, &s.packed);
    return true;
}
