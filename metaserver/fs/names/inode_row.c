/* Packs and unpacks a struct inode, the value of an INODES row. No other file knows this format.
 *
 * A row has 64 bytes that all inodes share, then the fields of its type, then optional parts.
 * Each part is a u8 tag, a u8 length and a value, by rising tag.
 *
 * An *untagged* row has the same values in the same order. Two flags and the row's length say which
 * are there. Levels 1 and 2 wrote such rows. They are read for ever, because only a change
 * converts a row.
 *
 * A new part needs a tag, and a case in each switch over the tags. Operations must leave its fields
 * zero below the level that brings it. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    SHARED_SIZE = 64,
    FLAGS_AT = 63,
    FILE_FIELDS_SIZE = 12, /* no type has more */
    PART_HEAD_SIZE = 2,
};

/* These share the byte at FLAGS_AT with enum attr_extras. The last two say which parts an untagged
 * row has. */
enum row_flags {
    ROW_TAGGED = 0x20,
    UNTAGGED_TRASH = 0x40,
    UNTAGGED_COUNTED_IN = 0x80,
    ROW_FLAGS = ROW_TAGGED | UNTAGGED_TRASH | UNTAGGED_COUNTED_IN,
};

/* These numbers are on disk: only append. */
enum part_tag {
    PART_MOVED = 1,
    PART_SPARSE,
    PART_TRASH,
    PART_COUNTED_IN,
    PART_BORN,
    PART_STAMP,
    PART_FROZEN,
    PART_CUT,
    PART_FORGOT,
    PART_ENTERED,
    PART_CLOSED,
    PART_CLASS,
    PART_COPIED,
    PART_TRASH_APART,
    PART_CHARGED,
    PART_COLD,
    PART_AUDITED,
};
enum {
    PART_LAST = PART_AUDITED,
    ROW_SIZE_MAX = SHARED_SIZE + FILE_FIELDS_SIZE + PART_LAST * (PART_HEAD_SIZE + UINT8_MAX),
};

/* ---- the fields of a type ---- */

static size_t fields_size(uint32_t mode)
{
    switch (inode_type(mode)) {
    case INODE_FILE:
        return FILE_FIELDS_SIZE;
    case INODE_DIRECTORY:
        return 8;
    case INODE_CHARACTER:
    case INODE_BLOCK:
        return 4;
    default:
        return 0;
    }
}

static void fields_pack(const struct inode *i, uint8_t *p)
{
    if (S_ISREG(i->mode)) {
        store_u32(p, i->chunk_generation);
        store_u32(p + 4, i->chunk_total);
        store_u32(p + 8, i->first.generation);
    } else if (S_ISDIR(i->mode)) {
        store_u64(p, i->parent);
    } else if (S_ISCHR(i->mode) || S_ISBLK(i->mode)) {
        store_u32(p, i->rdev);
    }
}

static void fields_unpack(struct inode *i, const uint8_t *p)
{
    if (S_ISREG(i->mode)) {
        i->chunk_generation = load_u32(p);
        i->chunk_total = load_u32(p + 4);
        i->first.generation = load_u32(p + 8);
        /* Most files have no holes, so their size implies these three. Others have PART_SPARSE. */
        i->blocks = blocks_of(i->size);
        i->first.length = chunk_part(i, 0);
        i->first.blocks = (uint32_t)blocks_of(i->first.length);
    } else if (S_ISDIR(i->mode)) {
        i->parent = load_u64(p);
    } else if (S_ISCHR(i->mode) || S_ISBLK(i->mode)) {
        i->rdev = load_u32(p);
    }
}

/* ---- the optional parts ---- */

/* The size of the value. 0: the tag is unknown, or this type has no such part. */
static size_t part_size(enum part_tag tag, uint32_t mode)
{
    switch (tag) {
    case PART_MOVED:
    case PART_CUT:
    case PART_AUDITED:
        return S_ISREG(mode) ? 4 : 0;
    case PART_SPARSE:
        return S_ISREG(mode) ? 14 : 0;
    case PART_TRASH:
        return S_ISDIR(mode) ? 25 : 16;
    case PART_COUNTED_IN:
        return S_ISDIR(mode) ? 0 : 8;
    case PART_BORN:
        return 8;
    case PART_STAMP:
    case PART_ENTERED:
        return 16;
    case PART_FROZEN:
        return S_ISREG(mode) ? 21 : 0;
    case PART_FORGOT:
        return S_ISREG(mode) ? 8 : 0;
    case PART_COPIED:
    case PART_COLD:
        return S_ISREG(mode) ? 16 : 0;
    case PART_TRASH_APART:
        return S_ISREG(mode) ? 9 : 0;
    case PART_CLASS:
    case PART_CHARGED:
        return 1;
    case PART_CLOSED:
        return S_ISDIR(mode) ? 6 : 0;
    }
    return 0;
}

static bool trash_part_pack(const struct inode *i, uint8_t *p)
{
    const struct inode_trash *t = &i->trash;
    store_u32(p, t->names);
    store_u32(p + 4, t->restores);
    store_u64(p + 8, S_ISDIR(i->mode) ? t->entries : t->bytes);
    if (S_ISDIR(i->mode)) {
        store_u64(p + 16, t->row);
        p[24] = t->setting;
    }
    return t->names || t->restores || t->entries || t->setting;
}

static void trash_part_unpack(struct inode *i, const uint8_t *p)
{
    i->trash.names = load_u32(p);
    i->trash.restores = load_u32(p + 4);
    if (S_ISDIR(i->mode)) {
        i->trash.entries = load_u64(p + 8);
        i->trash.row = load_u64(p + 16);
        i->trash.setting = p[24];
    } else {
        i->trash.bytes = load_u64(p + 8);
    }
}

/* Writes the value. False if the row can leave it out. */
static bool part_pack(enum part_tag tag, const struct inode *i, uint8_t *p)
{
    const struct inode_trash *t = &i->trash;
    switch (tag) {
    case PART_MOVED:
        store_u32(p, i->moved_generation);
        return i->moved_generation != 0;
    case PART_SPARSE:
        store_u64(p, i->blocks);
        store_u16(p + 8, (uint16_t)i->first.blocks);
        store_u32(p + 10, i->first.length);
        return i->blocks != blocks_of(i->size) || i->first.length != chunk_part(i, 0) ||
               i->first.blocks != blocks_of(i->first.length);
    case PART_TRASH:
        return trash_part_pack(i, p);
    case PART_COUNTED_IN:
        store_u64(p, i->counted_in);
        return i->counted_in != 0;
    case PART_BORN:
        store_u64(p, i->history.born);
        return i->history.born != 0;
    case PART_STAMP:
        store_u64(p, i->history.stamp.lanes);
        store_u64(p + 8, i->history.stamp.newest);
        return i->history.stamp.lanes || i->history.stamp.newest;
    case PART_FROZEN:
        store_u64(p, i->history.frozen_at);
        store_u32(p + 8, i->history.frozen_below);
        store_u64(p + 12, i->first.origin);
        p[20] = t->is_shared;
        return i->history.frozen_at || i->first.origin || t->is_shared;
    case PART_CUT:
        store_u32(p, i->cut_generation);
        return i->cut_generation != 0;
    case PART_FORGOT:
        store_u64(p, i->forgot_epoch);
        return i->forgot_epoch != 0;
    case PART_ENTERED:
        store_u64(p, i->history.entered);
        store_u64(p + 8, i->history.stamp.since);
        return i->history.entered || i->history.stamp.since;
    case PART_CLASS:
        p[0] = (uint8_t)(layout_class(i->layout) | layout_class(i->moving_layout) << 4);
        return p[0] != 0;
    case PART_CLOSED:
        store_u16(p, i->history.closed);
        store_u32(p + 2, i->history.closed_gid);
        return i->history.closed || i->history.closed_gid;
    case PART_COPIED:
        store_u64(p, i->history.copied_at);
        store_u64(p + 8, i->history.written_at);
        return i->history.copied_at != 0 && i->history.copied_at == i->data_version;
    case PART_TRASH_APART:
        store_u64(p, t->apart_bytes);
        p[8] = t->apart_class;
        return t->apart_bytes != 0;
    case PART_CHARGED:
        p[0] = i->is_charged;
        return i->is_charged;
    case PART_COLD:
        store_u64(p, i->cold.data_blocks);
        store_u64(p + 8, i->cold.part_blocks);
        return i->cold.data_blocks != 0;
    case PART_AUDITED:
        store_u32(p, i->audited_writer);
        return i->audited_writer != 0;
    }
    return false;
}

/* Takes the value off the front of `rest`. False: it is cut short, or this type has no such part.
 */
static bool part_unpack(enum part_tag tag, struct inode *i, struct slice *rest)
{
    const uint8_t *p = rest->data;
    size_t size = part_size(tag, i->mode);
    if (size == 0 || size > rest->size)
        return false;
    *rest = slice_of(p + size, rest->size - size);
    switch (tag) {
    case PART_MOVED:
        i->moved_generation = load_u32(p);
        break;
    case PART_SPARSE:
        i->blocks = load_u64(p);
        i->first.blocks = load_u16(p + 8);
        i->first.length = load_u32(p + 10);
        break;
    case PART_TRASH:
        trash_part_unpack(i, p);
        break;
    case PART_COUNTED_IN:
        i->counted_in = load_u64(p);
        break;
    case PART_BORN:
        i->history.born = load_u64(p);
        break;
    case PART_STAMP:
        i->history.stamp = (struct cover){load_u64(p), load_u64(p + 8), 0};
        break;
    case PART_FROZEN:
        i->history.frozen_at = load_u64(p);
        i->history.frozen_below = load_u32(p + 8);
        i->first.origin = load_u64(p + 12);
        i->trash.is_shared = p[20] != 0;
        break;
    case PART_CUT:
        i->cut_generation = load_u32(p);
        break;
    case PART_FORGOT:
        i->forgot_epoch = load_u64(p);
        break;
    case PART_ENTERED:
        i->history.entered = load_u64(p);
        i->history.stamp.since = load_u64(p + 8);
        break;
    case PART_CLASS:
        /* The shared bytes have only the numbers of replicas. This adds the classes of disks. */
        i->layout = layout_of(p[0] & 0xfu, i->layout);
        i->moving_layout = layout_of(p[0] >> 4, i->moving_layout);
        break;
    case PART_CLOSED:
        i->history.closed = load_u16(p);
        i->history.closed_gid = load_u32(p + 2);
        break;
    case PART_COPIED:
        i->history.copied_at = load_u64(p);
        i->history.written_at = load_u64(p + 8);
        break;
    case PART_TRASH_APART:
        i->trash.apart_bytes = load_u64(p);
        i->trash.apart_class = p[8];
        return p[8] < CLASS_COUNT;
    case PART_CHARGED:
        i->is_charged = p[0] != 0;
        break;
    case PART_COLD:
        i->cold.data_blocks = load_u64(p);
        i->cold.part_blocks = load_u64(p + 8);
        break;
    case PART_AUDITED:
        i->audited_writer = load_u32(p);
        break;
    }
    return true;
}

/* Refuses an unknown tag. A metaserver that skipped the part would lose it at the next change. */
static bool unpack_tagged(struct inode *i, unsigned flags, struct slice rest)
{
    unsigned previous = 0;
    while (rest.size >= PART_HEAD_SIZE) {
        unsigned tag = rest.data[0], length = rest.data[1];
        rest = slice_of(rest.data + PART_HEAD_SIZE, rest.size - PART_HEAD_SIZE);
        if (tag <= previous || length != part_size(tag, i->mode) || !part_unpack(tag, i, &rest))
            return false;
        previous = tag;
    }
    return rest.size == 0 && flags == ROW_TAGGED;
}

/* An untagged row can have only the first four parts. The flags tell of two. The other two show in
 * the length that remains, because PART_SPARSE is longer than PART_MOVED. */
static bool unpack_untagged(struct inode *i, unsigned flags, struct slice rest)
{
    bool has[PART_LAST + 1] = {[PART_TRASH] = (flags & UNTAGGED_TRASH) != 0,
                               [PART_COUNTED_IN] = (flags & UNTAGGED_COUNTED_IN) != 0};
    size_t known = has[PART_TRASH] * part_size(PART_TRASH, i->mode) +
                   has[PART_COUNTED_IN] * part_size(PART_COUNTED_IN, i->mode);
    size_t sparse = part_size(PART_SPARSE, S_IFREG);
    has[PART_SPARSE] = rest.size >= known + sparse;
    has[PART_MOVED] = rest.size > known + has[PART_SPARSE] * sparse;
    for (unsigned tag = 1; tag <= PART_LAST; tag++)
        if (has[tag] && !part_unpack(tag, i, &rest))
            return false;
    return rest.size == 0;
}

/* Appends the parts to a row of `size` bytes, and sets its flags. Returns the new size. */
static size_t pack_parts(const struct inode *i, uint8_t *row, size_t size)
{
    for (unsigned tag = 1; tag <= PART_LAST; tag++) {
        size_t length = part_size(tag, i->mode);
        if (length == 0 || !part_pack(tag, i, row + size + PART_HEAD_SIZE))
            continue;
        row[size] = (uint8_t)tag;
        row[size + 1] = (uint8_t)length;
        row[FLAGS_AT] |= ROW_TAGGED;
        size += PART_HEAD_SIZE + length;
    }
    return size;
}

/* ---- the row ---- */

int inode_unpack(uint64_t number, struct slice value, struct inode *ret)
{
    const uint8_t *p = value.data;
    if (value.size < SHARED_SIZE)
        return -ERR_CORRUPT;
    struct inode i = {
        .number = number,
        .mode = load_u16(p),
        .layout = p[2] & 0xf,
        .moving_layout = p[2] >> 4,
        .nlink = load_u32(p + 3),
        .uid = load_u32(p + 7),
        .gid = load_u32(p + 11),
        .size = load_u64(p + 15),
        .atime_ns = (int64_t)load_u64(p + 23),
        .mtime_ns = (int64_t)load_u64(p + 31),
        .ctime_ns = (int64_t)load_u64(p + 39),
        .version = load_u64(p + 47),
        .data_version = load_u64(p + 55),
        .extras = p[FLAGS_AT] & (uint8_t)~ROW_FLAGS,
    };
    size_t parts_at = SHARED_SIZE + fields_size(i.mode);
    if (inode_type(i.mode) == 0 || i.moving_layout > COPIES_MAX || value.size < parts_at)
        return -ERR_CORRUPT;
    fields_unpack(&i, p + SHARED_SIZE);
    struct slice parts = slice_of(p + parts_at, value.size - parts_at);
    unsigned flags = p[FLAGS_AT] & ROW_FLAGS;
    if (!(flags & ROW_TAGGED ? unpack_tagged(&i, flags, parts) : unpack_untagged(&i, flags, parts)))
        return -ERR_CORRUPT;
    *ret = i;
    return 0;
}

int inode_get(struct fs_view *v, uint64_t number, struct inode *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64(TABLE_INODES, number), &value);
    return status ? status : inode_unpack(number, value, ret);
}

uint64_t fs_next_inode(struct fs_view *v, uint64_t from)
{
    struct slice key, value;
    return row_seek(v, key_of_u64(TABLE_INODES, from), 1, &key, &value) == 0 ? key_u64(key, 1) : 0;
}

/* Stores the inode, after saving its old row if a snapshot needs that. */
void inode_put(struct fs *fs, const struct inode *i)
{
    struct row_key key = key_of_u64(TABLE_INODES, i->number);
    history_keep(fs, &key);
    inode_put_unsaved(fs, i);
}

/* For a change that snapshots need not show. Each write of an inode passes here, so this also
 * updates the usage of its user and group. */
void inode_put_unsaved(struct fs *fs, const struct inode *i)
{
    uint8_t b[ROW_SIZE_MAX];
    owners_follow(fs, i->number, i);
    store_u16(b, (uint16_t)i->mode);
    b[2] = (uint8_t)(layout_copies(i->layout) | layout_copies(i->moving_layout) << 4);
    store_u32(b + 3, i->nlink);
    store_u32(b + 7, i->uid);
    store_u32(b + 11, i->gid);
    store_u64(b + 15, i->size);
    store_u64(b + 23, (uint64_t)i->atime_ns);
    store_u64(b + 31, (uint64_t)i->mtime_ns);
    store_u64(b + 39, (uint64_t)i->ctime_ns);
    store_u64(b + 47, i->version);
    store_u64(b + 55, i->data_version);
    b[FLAGS_AT] = i->extras;
    fields_pack(i, b + SHARED_SIZE);
    size_t size = pack_parts(i, b, SHARED_SIZE + fields_size(i->mode));
    row_put_unsaved(fs, key_of_u64(TABLE_INODES, i->number), slice_of(b, size));
}
