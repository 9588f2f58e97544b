/* What each export takes of the metadata (export_usage.h).
 *
 * Each change of a row passes row_put or row_remove, which count the difference in size. So no
 * operation can grow an export unnoticed. Rows from before level 7 were never counted, so the
 * sum stops at zero when they are removed.
 *
 * All metaservers write the same rows, because the pending change is empty between log entries. */
#include "metaserver/fs/state.h"
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

enum {
    USAGE_SIZE = 8 * (1 + CLASS_COUNT),
    USAGE_SIZE_MAX = USAGE_SIZE + 8, /* with volume_keys, which is left out if it is 0 */
    ROW_OVERHEAD = 48, /* bytes that the store adds to a key and its value, on average */
};

int export_usage_unpack(struct slice value, struct export_usage *ret)
{
    if (value.size != USAGE_SIZE && value.size != USAGE_SIZE_MAX)
        return -ERR_CORRUPT;
    ret->row_bytes = load_u64(value.data);
    for (size_t i = 0; i < CLASS_COUNT; i++)
        ret->inodes[i] = load_u64(value.data + 8 + 8 * i);
    ret->volume_keys = value.size == USAGE_SIZE_MAX ? load_u64(value.data + USAGE_SIZE) : 0;
    return 0;
}

/* Returns the size of the row, or 0 if all is zero. */
static size_t pack(const struct export_usage *u, uint8_t row[USAGE_SIZE_MAX])
{
    uint64_t any = u->row_bytes;
    store_u64(row, u->row_bytes);
    for (size_t i = 0; i < CLASS_COUNT; i++) {
        store_u64(row + 8 + 8 * i, u->inodes[i]);
        any |= u->inodes[i];
    }
    store_u64(row + USAGE_SIZE, u->volume_keys);
    if (u->volume_keys != 0)
        return USAGE_SIZE_MAX;
    return any != 0 ? USAGE_SIZE : 0;
}

struct export_usage export_usage_get(struct fs_view *v, uint16_t export_id)
{
    struct export_usage usage = {.row_bytes = 0};
    struct slice value;
    if (row_get(v, key_of_u64(TABLE_EXPORTS, export_id), &value) == 0)
        view_fail(v, export_usage_unpack(value, &usage));
    return usage;
}

uint64_t fs_export_row_bytes(struct fs_view *view, uint16_t export_id)
{
    return export_usage_get(view, export_id).row_bytes;
}

/* ---- counting ---- */

static void add(struct export_usage *sum, const struct export_usage *by)
{
    sum->row_bytes += by->row_bytes;
    for (size_t i = 0; i < CLASS_COUNT; i++)
        sum->inodes[i] += by->inodes[i];
    sum->volume_keys += by->volume_keys;
}

void export_usage_settle(struct fs *fs)
{
    struct export_change change = fs->export_change;
    uint8_t row[USAGE_SIZE_MAX];
    fs->export_change = (struct export_change){.export_id = 0};
    if (change.export_id == 0 || pack(&change.by, row) == 0)
        return;
    struct row_key key = key_of_u64(TABLE_EXPORTS, change.export_id);
    struct export_usage usage = export_usage_get(&fs->writer, change.export_id);
    bool exists = pack(&usage, row) != 0;
    add(&usage, &change.by);
    if ((int64_t)usage.row_bytes < 0)
        usage.row_bytes = 0;
    size_t size = pack(&usage, row);
    if (size != 0)
        row_put(fs, key, slice_of(row, size));
    else if (exists)
        row_remove(fs, key);
}

/* Gathers the changes of one export in memory, so that an entry usually writes its row only
 * once. */
void export_usage_add(struct fs *fs, struct export_change change)
{
    if (change.export_id == 0)
        return;
    if (change.export_id != fs->export_change.export_id)
        export_usage_settle(fs);
    fs->export_change.export_id = change.export_id;
    add(&fs->export_change.by, &change.by);
}

/* The export to which a row belongs, by the inode number in its key; 0 = none. The offset is 1 if
 * the key begins with that inode, and 9 if a session comes first. The keys of SAVED and READERS
 * contain the key of another row. The tables that are left out are limited for each client, or are
 * emptied all the time. `value` matters only for the trash. */
static uint16_t export_of_row(struct slice key, struct slice value)
{
    struct trash_row trashed;
    switch (key.data[0]) {
    case TABLE_SAVED:
        return export_of(key_u64(key, 2));
    case TABLE_READERS:
        return export_of(key_u64(key, 10));
    case TABLE_TRASH:
        return trash_unpack(key, value, &trashed) == 0 ? export_of(trashed.dir) : 0;
    case TABLE_OWNERS:
        return owner_export(key_u64(key, 1));
    case TABLE_HOLDS:
    case TABLE_LOCKED_FILES:
    case TABLE_MARKS:
    case TABLE_TAKEN:
        return export_of(key_u64(key, 9));
    case TABLE_CHARGES:
    case TABLE_LOCKS:
    case TABLE_ORPHANS:
    case TABLE_SHARED:
    case TABLE_SPARE_NAMES:
    case TABLE_SUMS:
    case TABLE_UNFLUSHED:
        return export_of(key_u64(key, 1));
    default:
        return table_info(key.data[0])->is_saved ? export_of(key_u64(key, 1)) : 0;
    }
}

struct export_change export_usage_of_row(struct fs *fs, const struct row_key *key,
                                         const struct slice *value)
{
    struct export_change change = {.export_id = 0};
    struct slice old = {NULL, 0};
    if (fs->state.export_next <= 1)
        return change;
    uint16_t export_id = export_of_row(key_slice(key), value ? *value : old);
    /* The export of a TRASH row is in its value, so a removal must first read the row. */
    if (export_id == 0 && (value || key->bytes[0] != TABLE_TRASH))
        return change;
    bool exists = row_get_live(&fs->writer, *key, &old) == 0;
    if (exists && !value)
        export_id = export_of_row(key_slice(key), old);
    change.export_id = export_id < PREFIX_SNAPSHOTS ? export_id : 0;
    change.by.row_bytes = (value ? ROW_OVERHEAD + key->size + value->size : 0) -
                          (exists ? ROW_OVERHEAD + key->size + old.size : 0);
    return change;
}
