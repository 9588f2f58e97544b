/* Inode records: packing, attributes, permissions, links. */
#include "metaserver/fs/state.h"

#include "common/base/check.h"
#include "common/ring/ring.h"
#include "metaserver/fs/trash.h"

#include "common/base/banned.h"

enum {
    INODE_FIXED_SIZE = 64,
    NUMBERS_TRIED = 64, /* for a new file, while disks are full, */
    CHUNKS_AHEAD = 8,   /* until so many of its chunks fit */
    FILE_TAIL_SIZE = 12,
    MOVED_SIZE = 4,        /* behind the tail of a file that was moved, */
    SPARSE_SIZE = 14,      /* and then of one with holes */
    HAS_TRASH = 0x40,      /* beside the extras: the record ends with struct inode_trash */
    HAS_COUNTED_IN = 0x80, /* the same, and behind that stands counted_in */
    TRASH_SIZE = 16,
    TRASH_DIRECTORY_SIZE = 25,
    INODE_SIZE_MAX =
        INODE_FIXED_SIZE + FILE_TAIL_SIZE + MOVED_SIZE + SPARSE_SIZE + TRASH_DIRECTORY_SIZE + 8,
};

enum inode_type inode_type(uint32_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
        return INODE_FILE;
    case S_IFDIR:
        return INODE_DIRECTORY;
    case S_IFLNK:
        return INODE_SYMLINK;
    case S_IFIFO:
        return INODE_FIFO;
    case S_IFSOCK:
        return INODE_SOCKET;
    case S_IFCHR:
        return INODE_CHARACTER;
    case S_IFBLK:
        return INODE_BLOCK;
    default:
        return 0;
    }
}

static size_t tail_size(uint32_t mode)
{
    switch (inode_type(mode)) {
    case INODE_FILE:
        return FILE_TAIL_SIZE;
    case INODE_DIRECTORY:
        return 8;
    case INODE_CHARACTER:
    case INODE_BLOCK:
        return 4;
    default:
        return 0;
    }
}

/* Of a file without holes; the record leaves them out. */
static uint64_t solid_blocks(const struct inode *i, uint32_t *ret_first)
{
    uint64_t all = blocks_of(i->size);
    *ret_first = all < CHUNK_BLOCK_COUNT ? (uint32_t)all : CHUNK_BLOCK_COUNT;
    return all;
}

/* False: the record is longer or shorter than any. */
static bool unpack_file(struct inode *i, struct slice tail)
{
    const uint8_t *p = tail.data;
    bool is_sparse = tail.size >= FILE_TAIL_SIZE + SPARSE_SIZE;
    bool was_moved = (tail.size - (is_sparse ? SPARSE_SIZE : 0)) == FILE_TAIL_SIZE + MOVED_SIZE;
    if (tail.size !=
        (size_t)FILE_TAIL_SIZE + (is_sparse ? SPARSE_SIZE : 0) + (was_moved ? MOVED_SIZE : 0))
        return false;
    i->chunk_generation = load_u32(p);
    i->chunk_total = load_u32(p + 4);
    i->first_generation = load_u32(p + 8);
    i->moved_generation = was_moved ? load_u32(p + 12) : 0;
    i->blocks = solid_blocks(i, &i->first_blocks);
    i->first_length = chunk_part(i, 0);
    if (is_sparse) {
        p = tail.data + tail.size - SPARSE_SIZE;
        i->blocks = load_u64(p);
        i->first_blocks = load_u16(p + 8);
        i->first_length = load_u32(p + 10);
    }
    return true;
}

static size_t pack_file(const struct inode *i, uint8_t *tail)
{
    uint32_t first;
    size_t size = FILE_TAIL_SIZE;
    store_u32(tail, i->chunk_generation);
    store_u32(tail + 4, i->chunk_total);
    store_u32(tail + 8, i->first_generation);
    if (i->moved_generation) {
        store_u32(tail + size, i->moved_generation);
        size += MOVED_SIZE;
    }
    if (i->blocks != solid_blocks(i, &first) || i->first_blocks != first ||
        i->first_length != chunk_part(i, 0)) {
        store_u64(tail + size, i->blocks);
        store_u16(tail + size + 8, (uint16_t)i->first_blocks);
        store_u32(tail + size + 10, i->first_length);
        size += SPARSE_SIZE;
    }
    return size;
}

static size_t trash_size(uint32_t mode)
{
    return S_ISDIR(mode) ? TRASH_DIRECTORY_SIZE : TRASH_SIZE;
}

static void unpack_trash(struct inode *i, const uint8_t *p)
{
    i->trash.names = load_u32(p);
    i->trash.restores = load_u32(p + 4);
    if (!S_ISDIR(i->mode)) {
        i->trash.bytes = load_u64(p + 8);
        return;
    }
    i->trash.entries = load_u64(p + 8);
    i->trash.row = load_u64(p + 16);
    i->trash.setting = p[24];
}

/* Returns the size; 0 = the record needs no such part. */
static size_t pack_trash(const struct inode *i, uint8_t *p)
{
    const struct inode_trash *t = &i->trash;
    store_u32(p, t->names);
    store_u32(p + 4, t->restores);
    store_u64(p + 8, S_ISDIR(i->mode) ? t->entries : t->bytes);
    store_u64(p + 16, t->row);
    p[24] = t->setting;
    return t->names || t->restores || t->entries || t->setting ? trash_size(i->mode) : 0;
}

int inode_unpack(uint64_t number, struct slice value, struct inode *ret)
{
    const uint8_t *p = value.data;
    if (value.size < INODE_FIXED_SIZE)
        return -ERR_CORRUPT;
    struct inode i = {
        .number = number,
        .mode = load_u16(p),
        .copies = p[2] & 0xf,
        .moving_copies = p[2] >> 4,
        .nlink = load_u32(p + 3),
        .uid = load_u32(p + 7),
        .gid = load_u32(p + 11),
        .size = load_u64(p + 15),
        .atime_ns = (int64_t)load_u64(p + 23),
        .mtime_ns = (int64_t)load_u64(p + 31),
        .ctime_ns = (int64_t)load_u64(p + 39),
        .version = load_u64(p + 47),
        .data_version = load_u64(p + 55),
        .extras = p[63] & (uint8_t) ~(HAS_TRASH | HAS_COUNTED_IN),
    };
    if (p[63] & HAS_COUNTED_IN) {
        if (value.size < INODE_FIXED_SIZE + 8 || S_ISDIR(i.mode))
            return -ERR_CORRUPT;
        value.size -= 8;
        i.counted_in = load_u64(p + value.size);
    }
    size_t tail = value.size - INODE_FIXED_SIZE;
    if (p[63] & HAS_TRASH) {
        if (tail < trash_size(i.mode))
            return -ERR_CORRUPT;
        tail -= trash_size(i.mode);
        unpack_trash(&i, p + INODE_FIXED_SIZE + tail);
    }
    if (inode_type(i.mode) == 0 || i.moving_copies > COPIES_MAX || tail < tail_size(i.mode) ||
        (!S_ISREG(i.mode) && tail != tail_size(i.mode)))
        return -ERR_CORRUPT;
    p += INODE_FIXED_SIZE;
    if (S_ISREG(i.mode)) {
        if (!unpack_file(&i, slice_of(p, tail)))
            return -ERR_CORRUPT;
    } else if (S_ISDIR(i.mode)) {
        i.parent = load_u64(p);
    } else if (S_ISCHR(i.mode) || S_ISBLK(i.mode)) {
        i.rdev = load_u32(p);
    }
    *ret = i;
    return 0;
}

int inode_get(struct fs_view *v, uint64_t number, struct inode *ret)
{
    struct slice value;
    int status = row_get(v, key_of_u64('i', number), &value);
    return status ? status : inode_unpack(number, value, ret);
}

uint64_t fs_next_inode(struct fs_view *v, uint64_t from)
{
    struct slice key, value;
    return row_seek(v, key_of_u64('i', from), 1, &key, &value) == 0 ? key_u64(key, 1) : 0;
}

void inode_put(struct fs *fs, const struct inode *i)
{
    uint8_t b[INODE_SIZE_MAX], *tail = b + INODE_FIXED_SIZE;
    store_u16(b, (uint16_t)i->mode);
    b[2] = (uint8_t)(i->copies | i->moving_copies << 4);
    store_u32(b + 3, i->nlink);
    store_u32(b + 7, i->uid);
    store_u32(b + 11, i->gid);
    store_u64(b + 15, i->size);
    store_u64(b + 23, (uint64_t)i->atime_ns);
    store_u64(b + 31, (uint64_t)i->mtime_ns);
    store_u64(b + 39, (uint64_t)i->ctime_ns);
    store_u64(b + 47, i->version);
    store_u64(b + 55, i->data_version);
    size_t size = INODE_FIXED_SIZE + tail_size(i->mode);
    if (S_ISREG(i->mode)) {
        size = INODE_FIXED_SIZE + pack_file(i, tail);
    } else if (S_ISDIR(i->mode)) {
        store_u64(tail, i->parent);
    } else if (S_ISCHR(i->mode) || S_ISBLK(i->mode)) {
        store_u32(tail, i->rdev);
    }
    size_t trash = pack_trash(i, b + size);
    b[63] = (uint8_t)(i->extras | (trash ? HAS_TRASH : 0));
    size += trash;
    if (i->counted_in != 0) {
        b[63] |= HAS_COUNTED_IN;
        store_u64(b + size, i->counted_in);
        size += 8;
    }
    row_put(fs, key_of_u64('i', i->number), slice_of(b, size));
}

struct wire_attr inode_attr(const struct inode *i)
{
    return (struct wire_attr){
        .inode = i->number,
        .mode = i->mode,
        .nlink = i->nlink,
        .uid = i->uid,
        .gid = i->gid,
        .rdev = i->rdev,
        .size = i->size,
        .blocks = i->blocks,
        .atime_ns = i->atime_ns,
        .mtime_ns = i->mtime_ns,
        .ctime_ns = i->ctime_ns,
        .version = i->version,
        .data_version = i->data_version,
        .chunk_generation = i->chunk_generation,
        .copies = i->copies,
        .extras = i->extras,
        .restores = i->trash.restores,
    };
}

/* Generations start at the current time in seconds. Metadata that went back to an older state
 * issues inode numbers again, while the disks still have chunks with these numbers. With a fixed
 * start, a new file would show their bytes where it has not written. */
uint32_t first_generation(const struct op *o)
{
    int64_t now_s = o->now_ns / 1000000000;
    return now_s < 1 ? 1 : now_s > UINT32_MAX / 2 ? UINT32_MAX / 2 : (uint32_t)now_s;
}

static bool is_full(const struct shard_table *t, uint32_t target)
{
    const struct target *known = target ? shard_table_target(t, target) : NULL;
    return known && known->full;
}

static bool meets_full_disk(const struct shard_table *t, uint8_t copies, uint64_t number,
                            uint32_t index)
{
    const struct shard *s =
        shard_table_shard(t, copies, ring_shard_of_chunk(number, index, t->shard_count));
    for (unsigned i = 0; s && i < copies; i++)
        if (is_full(t, s->slot[i].target))
            return true;
    return s && is_full(t, s->move.incoming);
}

/* Picks an inode number. It decides where the file's chunks lie, so this takes, of the next few,
 * the one that lets the file grow furthest before it meets a full disk. If no first chunk fits, it
 * takes the next number, and the chunkserver refuses the write. */
static uint64_t take_number(struct op *o, const struct inode *parent, uint32_t mode)
{
    struct fs_state *s = &o->fs->state;
    uint16_t export_id = o->new_export ? o->new_export : export_of(parent->number);
    uint64_t first = (uint64_t)export_id << EXPORT_SHIFT | s->inode_next, number = first;
    uint32_t most = 0;
    for (unsigned i = 0; S_ISREG(mode) && i < NUMBERS_TRIED && most < CHUNKS_AHEAD; i++) {
        uint32_t chunks = 0;
        while (chunks < CHUNKS_AHEAD &&
               !meets_full_disk(&o->fs->table, parent->copies, first + i, chunks))
            chunks++;
        if (chunks > most) {
            most = chunks;
            number = first + i;
        }
    }
    s->inode_next += number - first + 1;
    return number;
}

bool inode_was_given(const struct fs_state *s, uint64_t number)
{
    return (number & (((uint64_t)1 << EXPORT_SHIFT) - 1)) < s->inode_next &&
           export_of(number) < s->export_next;
}

struct inode inode_make(struct op *o, const struct inode *parent, uint32_t mode, uint32_t umask,
                        const struct wire_caller *caller)
{
    struct fs_state *s = &o->fs->state;
    struct inode i = {
        .number = o->number ? o->number : take_number(o, parent, mode),
        .mode = mode,
        .copies = parent->copies,
        .nlink = S_ISDIR(mode) ? 2 : 1,
        .uid = caller->uid,
        .gid = caller->gid,
        .atime_ns = o->now_ns,
        .mtime_ns = o->now_ns,
        .ctime_ns = o->now_ns,
        .version = o->index,
        .data_version = o->index,
        .parent = S_ISDIR(mode) ? parent->number : 0,
        .chunk_generation = !S_ISREG(mode) ? 0
                            : o->number    ? o->generation
                                           : first_generation(o),
    };
    acl_inherit(o, parent, &i, umask);
    if (parent->mode & S_ISGID) {
        i.gid = parent->gid;
        if (S_ISDIR(mode))
            i.mode |= S_ISGID;
    }
    /* A caller outside the group must not create a program that runs with the group's rights. */
    if (!S_ISDIR(mode) && (i.mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP) &&
        !caller_keeps_sgid(caller, &i))
        i.mode &= ~(uint32_t)S_ISGID;
    if (S_ISDIR(mode))
        s->directory_count++;
    else
        s->file_count++;
    copies_count_inode(o->fs, &i, 1);
    return i;
}

int64_t inode_stamp(const struct op *o, const struct inode *i)
{
    return o->now_ns > i->ctime_ns ? o->now_ns : i->ctime_ns;
}

void inode_changed(struct op *o, struct inode *i)
{
    i->ctime_ns = inode_stamp(o, i);
    i->version = o->index;
}

void inode_relocated(struct op *o, struct inode *i)
{
    inode_changed(o, i);
    i->data_version = o->index; /* clients refetch their cached chunk maps */
    i->moved_generation = ++i->chunk_generation;
    i->moving_copies = 0;
}

void inode_contents_changed(struct op *o, struct inode *i)
{
    i->moving_copies = 0; /* cancels a move: its copies are stale */
    inode_changed(o, i);
    i->mtime_ns = i->ctime_ns;
    i->data_version = o->index;
    if (S_ISREG(i->mode)) /* a writer must not gain the program's capabilities */
        capability_drop(o, i);
}

void inode_set_size(struct op *o, struct inode *i, uint64_t size)
{
    uint64_t old_size = i->size;
    sums_charge(o, i, o->result->session);
    o->fs->state.file_bytes += size - old_size;
    i->size = size;
    sums_resized(o, i, old_size);
}

void inode_free(struct op *o, struct inode *i)
{
    struct fs_state *s = &o->fs->state;
    if (S_ISREG(i->mode)) {
        chunks_drop(o, i, 0);
        s->file_bytes -= i->size;
    }
    if (S_ISLNK(i->mode))
        row_remove(o->fs, key_of_u64('L', i->number));
    if (i->extras)
        row_remove(o->fs, key_of_u64('E', i->number));
    if (S_ISDIR(i->mode))
        quota_dir_freed(o, i->number);
    if (S_ISDIR(i->mode))
        s->directory_count--;
    else
        s->file_count--;
    copies_count_inode(o->fs, i, -1);
    row_remove(o->fs, key_of_u64('i', i->number));
    o->result->freed_count++;
    o->result->freed_inode = i->number;
}

int inode_check_victim(const struct op *o, const struct inode *i)
{
    bool is_last = !S_ISDIR(i->mode) && i->nlink == 1;
    return is_last && !o->check_only && o->victim != 0 && o->victim != i->number ? -ERR_BUSY : 0;
}

/* Gives each live session in o->holders a hold. True if there is any. */
static bool put_holds(struct op *o, const struct inode *i)
{
    unsigned holds = 0;
    for (size_t at = 0; at < o->holders.size; at += 8) {
        uint64_t session = load_u64(o->holders.data + at);
        if (session_exists(o->view, session)) {
            hold_put(o->fs, session, i->number, false);
            holds++;
        }
    }
    return holds > 0;
}

void inode_drop_link(struct op *o, struct inode *i)
{
    CHECK(i->nlink > 0);
    i->nlink = S_ISDIR(i->mode) ? 0 : i->nlink - 1;
    inode_changed(o, i);
    trash_count(o->fs, i);
    if (i->nlink > 0) {
        inode_put(o->fs, i);
    } else if (!S_ISDIR(i->mode) && put_holds(o, i)) {
        o->fs->state.orphan_count++;
        o->result->orphan_inode = i->number;
        sums_charge(o, i, o->result->session); /* the other holders are asked first */
        inode_put(o->fs, i);
    } else if (i->trash.names > 0) {
        o->result->freed_inode = i->number;
        inode_put(o->fs, i);
    } else {
        inode_free(o, i);
    }
}

static bool has_sorted(struct slice numbers, uint32_t wanted)
{
    size_t low = 0, high = numbers.size / 4;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        uint32_t found = load_u32(numbers.data + 4 * middle);
        if (found == wanted)
            return true;
        if (found < wanted)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

/* One command can ask this for each entry of each ACL on a path. So the leader sorts the groups
 * before it proposes (S34). Older log entries may have any order. */
bool caller_in_group(const struct wire_caller *c, uint32_t gid)
{
    if (c->gid == gid)
        return true;
    if (c->groups_ascend)
        return has_sorted(c->groups, gid);
    for (size_t at = 0; at + 4 <= c->groups.size; at += 4)
        if (load_u32(c->groups.data + at) == gid)
            return true;
    return false;
}

bool caller_keeps_sgid(const struct wire_caller *c, const struct inode *i)
{
    return c->uid == 0 || caller_in_group(c, i->gid) || (S_ISDIR(i->mode) && caller_is_allowed(c));
}

uint32_t set_id_rights(const struct inode *i, const struct wire_caller *c)
{
    bool takes_group = (i->mode & S_IXGRP) || (c->uid != 0 && !caller_in_group(c, i->gid));
    return S_ISDIR(i->mode) ? 0 : i->mode & (S_ISUID | (takes_group ? S_ISGID : 0));
}

int inode_access(struct fs_view *v, const struct inode *i, const struct wire_caller *c,
                 unsigned want)
{
    if (c->flags & CALLER_CHECKED)
        return 0;
    if (c->uid == 0) /* root may do all but execute a file that has no execute bit */
        return (want & MAY_EXECUTE) && !S_ISDIR(i->mode) && !(i->mode & 0111) ? -ERR_ACCESS : 0;
    /* Where the group has no right at all, the kernel looks at no ACL either. */
    if (c->uid != i->uid && (i->extras & ATTR_HAS_ACL) && (i->mode & 0070))
        return acl_access(v, i, c, want);
    unsigned shift = c->uid == i->uid ? 6 : caller_in_group(c, i->gid) ? 3 : 0;
    return (i->mode >> shift & want) == want ? 0 : -ERR_ACCESS;
}

int directory_get(struct fs_view *v, uint64_t number, struct inode *ret)
{
    int status = inode_get(v, number, ret);
    if (status)
        return status;
    if (!S_ISDIR(ret->mode))
        return -ERR_NOT_DIR;
    return ret->nlink == 0 ? -ERR_NO_ENTRY : 0; /* T1: a program may still have its number */
}

int directory_writable(struct fs_view *v, const struct inode *dir, const struct wire_caller *c)
{
    return inode_access(v, dir, c, MAY_WRITE | MAY_EXECUTE);
}

int sticky_check(const struct inode *dir, const struct inode *i, const struct wire_caller *c,
                 enum caller_flags seen)
{
    if (!(dir->mode & S_ISVTX) || c->uid == 0 || c->uid == i->uid || c->uid == dir->uid ||
        (c->flags & seen))
        return 0;
    return c->flags & CALLER_CHECKED ? -ERR_STALE_HANDLE : -ERR_PERMISSION;
}
