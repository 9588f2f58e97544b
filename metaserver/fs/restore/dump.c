/* Turns the rows of the namespace into the records of a dump. dump.h says what a dump has.
 *
 * It has two kinds of callers. One reads the rows itself, from a checkpoint, and passes each to
 * fs_dump_add_row. The other has a view of the database, and calls fs_dump_next for one *piece*
 * after another. A piece is a bounded run of rows in the order of their keys, so that the leader's
 * loop is never blocked for long. rows.tbl marks the tables that are dumped.
 *
 * Each add_ function returns 1 if it has added the row, 0 if the dump leaves the row out, or
 * -ERR_CORRUPT. A key begins with the byte of its table. So a key of 9 bytes has one inode number,
 * and a key of 13 bytes also a chunk index, which is the low half of the u64 at offset 5. */
#include "metaserver/fs/restore/dump.h"

#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/places/cold.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

enum { PIECE_ROWS = 4096, PIECE_BYTES = 1 << 20 };

void fs_dump_rows_clear(struct fs_dump_rows *rows)
{
    bytes_clear(&rows->names);
    bytes_clear(&rows->xattrs);
    bytes_clear(&rows->chunks);
    bytes_clear(&rows->links);
    bytes_clear(&rows->inodes);
    rows->name_count = rows->xattr_count = rows->chunk_count = 0;
    rows->link_count = rows->inode_count = 0;
}

void fs_dump_rows_release(struct fs_dump_rows *rows)
{
    bytes_release(&rows->names);
    bytes_release(&rows->xattrs);
    bytes_release(&rows->chunks);
    bytes_release(&rows->links);
    bytes_release(&rows->inodes);
    *rows = (struct fs_dump_rows){0};
}

static void fill_head(const struct fs_state *s, struct fs_dump_head *ret)
{
    *ret = (struct fs_dump_head){.cluster = s->cluster,
                                 .index = s->applied_index,
                                 .term = s->applied_term,
                                 .inode_next = s->inode_next,
                                 .copies = layout_copies(s->layout)};
}

int fs_dump_get_head(struct fs_view *view, struct fs_dump_head *ret)
{
    struct fs_state s;
    int status = state_read(view, &s);
    if (status == 0)
        fill_head(&s, ret);
    return status;
}

int fs_dump_read_head(struct slice value, struct fs_dump_head *ret)
{
    struct fs_state s;
    int status = state_unpack(value, &s);
    if (status == 0)
        fill_head(&s, ret);
    return status;
}

/* ---- rows ---- */

static int add_name(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    struct dentry d;
    if (dentry_unpack(key, value, &d) != 0 || name_check(d.name) != 0)
        return -ERR_CORRUPT;
    struct rec_dump_name r = {.parent = key_u64(key, 1),
                              .cookie = d.cookie,
                              .inode = d.inode,
                              .type = d.type,
                              .name = d.name};
    put_rec_dump_name(&rows->names, &r);
    rows->name_count++;
    return 1;
}

static int add_xattrs(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    struct rec_xattr x;
    if (key.size != 9 || !xattrs_are_sane(value))
        return -ERR_CORRUPT;
    while (rec_xattr_next(&value, &x)) {
        struct rec_dump_xattr r = {.inode = key_u64(key, 1), .name = x.name, .value = x.value};
        put_rec_dump_xattr(&rows->xattrs, &r);
        rows->xattr_count++;
    }
    return 1;
}

/* The chunk's place in a bundle. It is all zero if the chunk is not packed, and also in a dump
 * without the trash or without a view. */
static struct packed place_of(const struct fs_dump_rows *rows, uint64_t inode,
                              const struct rec_chunk_slot *slot)
{
    struct chunk_id id = slot_chunk(inode, slot);
    struct sealed s = {.id = id};
    if (rows->with_trash && rows->view && slot->generation != 0)
        (void)fs_stored(rows->view, &id, &s);
    return s.packed;
}

/* `saved_layout` is 0 for a live slot. For a slot that a snapshot has saved, it is the layout that
 * the file had then. */
static int add_slot(uint64_t inode, const struct rec_chunk_slot *slot, uint8_t saved_layout,
                    struct fs_dump_rows *rows)
{
    struct packed packed = place_of(rows, inode, slot);
    struct rec_dump_chunk r = {.inode = inode,
                               .index = slot->index,
                               .generation = slot->generation,
                               .blocks = slot->blocks,
                               .length = slot->length,
                               .origin = slot->origin,
                               .saved_layout = saved_layout,
                               .bundle = packed_bundle(&packed),
                               .bundle_base = packed.block * BLOCK_SIZE,
                               .bundle_length = packed.length,
                               .bundle_layout = packed.layout};
    put_rec_dump_chunk(&rows->chunks, &r);
    rows->chunk_count++;
    return 1;
}

static int add_chunk(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    struct rec_chunk_slot slot = {.index = (uint32_t)key_u64(key, 5)};
    if (key.size != 13 || slot_unpack(value, &slot) != 0)
        return -ERR_CORRUPT;
    return add_slot(key_u64(key, 1), &slot, 0, rows);
}

static int add_saved(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    struct rec_chunk_slot slot;
    struct saved s;
    if (saved_unpack(key, value, &s) != 0)
        return -ERR_CORRUPT;
    return saved_slot(key, &s, &slot) ? add_slot(saved_inode(key), &slot, s.layout, rows) : 0;
}

static int add_link(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    if (key.size != 9 || value.size > LINK_TARGET_MAX)
        return -ERR_CORRUPT;
    struct rec_dump_link r = {.inode = key_u64(key, 1), .link_target = value};
    put_rec_dump_link(&rows->links, &r);
    rows->link_count++;
    return 1;
}

static bool is_dumped(const struct inode *i, const struct fs_dump_rows *rows)
{
    return i->nlink > 0 || (rows->with_trash && i->trash.names > 0);
}

static int add_inode(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    struct inode i;
    if (key.size != 9 || inode_unpack(key_u64(key, 1), value, &i) != 0)
        return -ERR_CORRUPT;
    if (!is_dumped(&i, rows))
        return 0;
    struct packed packed = place_of(rows, i.number, &i.first);
    struct rec_dump_inode r = {.number = i.number,
                               .mode = i.mode,
                               .layout = i.layout,
                               .nlink = i.nlink,
                               .uid = i.uid,
                               .gid = i.gid,
                               .size = i.size,
                               .atime_ns = i.atime_ns,
                               .mtime_ns = i.mtime_ns,
                               .ctime_ns = i.ctime_ns,
                               .parent = i.parent,
                               .rdev = i.rdev,
                               .chunk_generation = i.chunk_generation,
                               .chunk_total = i.chunk_total,
                               .first_generation = i.first.generation,
                               .blocks = i.blocks,
                               .first_blocks = i.first.blocks,
                               .first_length = i.first.length,
                               .first_origin = i.first.origin,
                               .trash_setting = i.trash.setting,
                               .first_bundle = packed_bundle(&packed),
                               .first_bundle_base = packed.block * BLOCK_SIZE,
                               .first_bundle_length = packed.length,
                               .first_bundle_layout = packed.layout};
    put_rec_dump_inode(&rows->inodes, &r);
    rows->inode_count++;
    return 1;
}

int fs_dump_add_row(struct slice key, struct slice value, struct fs_dump_rows *rows)
{
    switch (key.size ? key.data[0] : 0) {
    case TABLE_SAVED:
        return rows->with_trash ? add_saved(key, value, rows) : 0;
    case TABLE_NAMES:
        return add_name(key, value, rows);
    case TABLE_XATTRS:
        return add_xattrs(key, value, rows);
    case TABLE_CHUNKS:
        return add_chunk(key, value, rows);
    case TABLE_LINKS:
        return add_link(key, value, rows);
    case TABLE_INODES:
        return add_inode(key, value, rows);
    default:
        return 0;
    }
}

uint64_t fs_dump_owner(struct slice key)
{
    return key.size && table_info(key.data[0])->dump == TABLE_WITH_INODE ? key_u64(key, 1) : 0;
}

uint32_t fs_dump_cutoff(struct slice key, struct slice value, uint64_t *ret_inode)
{
    struct cutoff f;
    if (key.size != 9 || key.data[0] != TABLE_CUTOFFS || cutoff_unpack(value, &f) != 0)
        return 0;
    *ret_inode = key_u64(key, 1);
    return f.first;
}

uint32_t fs_dump_chunk_index(struct slice key)
{
    return key.size == 13 && key.data[0] == TABLE_CHUNKS ? (uint32_t)key_u64(key, 5) : 0;
}

/* ---- pieces of a snapshot ---- */

/* True if the dump leaves out this inode, because it has no name. A missing inode gives false, so
 * that the dump shows its other rows, and does not hide the damage. */
static bool is_orphan(struct fs_view *v, uint64_t number, const struct fs_dump_rows *rows)
{
    struct inode i;
    return inode_get(v, number, &i) == 0 && !is_dumped(&i, rows);
}

/* True for a row of an orphan, and for a chunk slot behind its file's cutoff. The same then holds
 * for the inode's later rows in that table, so the caller may skip them all. */
static bool is_left_out(struct fs_view *v, struct slice key, const struct fs_dump_rows *rows)
{
    uint64_t owner = fs_dump_owner(key);
    uint32_t index = fs_dump_chunk_index(key);
    return key.data[0] != TABLE_INODES && owner != 0 && owner != UINT64_MAX &&
           (is_orphan(v, owner, rows) || (index != 0 && index >= cutoff_index(v, owner)));
}

/* Adds a name in the trash. If its file was evicted, which means freed for space, the record has
 * inode 0. */
static int add_removed(struct fs_view *v, struct slice key, struct slice value,
                       struct fs_dump_rows *rows)
{
    struct trash_row row;
    struct inode i = {.mode = S_IFREG};
    if (trash_unpack(key, value, &row) != 0 ||
        (!(row.flags & TRASH_EVICTED) && inode_get(v, row.inode, &i) != 0))
        return -ERR_CORRUPT;
    struct rec_dump_name r = {.parent = row.dir,
                              .cookie = row.number,
                              .inode = i.number,
                              .type = (uint8_t)inode_type(i.mode),
                              .name = row.name,
                              .is_removed = 1};
    put_rec_dump_name(&rows->names, &r);
    rows->name_count++;
    return 1;
}

static bool is_full(const struct fs_dump_rows *r)
{
    return r->name_count + r->xattr_count + r->chunk_count + r->link_count + r->inode_count >=
               PIECE_ROWS ||
           r->names.size + r->xattrs.size + r->links.size >= PIECE_BYTES;
}

/* From the key on to the end of its table, or until the piece is full; then *ret_last is set. */
static int walk_table(struct fs_view *v, struct row_key from, struct fs_dump_rows *rows,
                      struct bytes *ret_last)
{
    struct slice key, value;
    bool is_trash = from.bytes[0] == TABLE_TRASH;
    if ((is_trash || from.bytes[0] == TABLE_SAVED) && !rows->with_trash)
        return 0;
    int status = row_seek(v, from, 1, &key, &value);
    for (unsigned seen = 1; status == 0; seen++) {
        bool is_skipped = is_left_out(v, key, rows);
        int added = 0;
        if (!is_skipped)
            added = is_trash ? add_removed(v, key, value, rows) : fs_dump_add_row(key, value, rows);
        if (added < 0)
            return added;
        /* Rows that are left out count, too. A full trash would else block the leader's loop. */
        if (is_full(rows) || seen == PIECE_ROWS) {
            bytes_append(ret_last, key.data, key.size);
            return 0;
        }
        if (is_skipped) /* a removed file may have millions of rows */
            status = row_seek(v, key_of_u64(key.data[0], fs_dump_owner(key) + 1), 1, &key, &value);
        else
            status = row_next(v, from, 1, &key, &value);
    }
    return status == -ERR_NO_ENTRY ? 0 : status;
}

int fs_dump_next(struct fs_view *view, struct slice after, struct fs_dump_rows *rows,
                 struct bytes *ret_last, bool *ret_end)
{
    struct row_key from = key_of_table(0);
    if (after.size >= ROW_KEY_MAX)
        return -ERR_INVALID;
    if (after.size > 0) { /* the first key above it */
        if (table_info(after.data[0])->dump == TABLE_NO_DUMP)
            return -ERR_INVALID;
        memcpy(from.bytes, after.data, after.size);
        from.bytes[after.size] = 0;
        from.size = after.size + 1;
    }
    bytes_clear(ret_last);
    for (; from.bytes[0] <= TABLE_INODES && ret_last->size == 0;
         from = key_of_table(from.bytes[0] + 1)) {
        if (table_info(from.bytes[0])->dump == TABLE_NO_DUMP)
            continue;
        rows->view = view;
        int status = walk_table(view, from, rows, ret_last);
        rows->view = NULL;
        if (status)
            return status;
    }
    *ret_end = ret_last->size == 0;
    return 0;
}
