/* The rows of removals (removal.h). A removal's row counts its names that are in the trash, and
 * those that are `gone`: expired or purged. So a restore can tell the user whether it is complete.
 *
 * The row usually ends with its last name. But a purge may take all names of a command that still
 * runs, whose later names must not pass for the whole removal (T14). So a row that a purge has
 * emptied stays for a while, if the removal is recent. A *ring* of REMOVAL_RING_SLOTS bounds the
 * number of such rows. Its slots are in the same table, under the removal id 0. */
#include "metaserver/fs/trash/removal.h"

#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

/* `text` is all zero, and has room for one more byte than size_max. */
static void keep_text(char *text, size_t size_max, struct slice from)
{
    if (from.size > 0)
        memcpy(text, from.data, from.size < size_max ? from.size : size_max);
}

int removal_unpack(struct slice value, struct removal *ret)
{
    struct wire_in in = wire_in_of(value);
    struct removal r = {.names = 0};
    struct slice program, host;
    if (!get_u64(&in, &r.names) || !get_u64(&in, &r.gone) || !get_str(&in, &program) ||
        !get_str(&in, &host) || (r.names == 0 && r.gone == 0))
        return -ERR_CORRUPT;
    keep_text(r.program, REMOVAL_PROGRAM_MAX, program);
    keep_text(r.host, REMOVAL_HOST_MAX, host);
    *ret = r;
    return 0;
}

struct removal removal_get(struct fs_view *v, uint64_t id, uint32_t uid)
{
    struct removal r = {.names = 0};
    struct slice value;
    if (id != 0 && row_get(v, key_of_pair(TABLE_REMOVALS, id, uid), &value) == 0)
        view_fail(v, removal_unpack(value, &r));
    return r;
}

static void put(struct fs *fs, uint64_t id, uint32_t uid, const struct removal *r)
{
    struct bytes row = {0};
    put_u64(&row, r->names);
    put_u64(&row, r->gone);
    put_str(&row, slice_str(r->program));
    put_str(&row, slice_str(r->host));
    row_put(fs, key_of_pair(TABLE_REMOVALS, id, uid), bytes_slice(&row));
    bytes_release(&row);
}

void removal_add_name(struct op *o, const struct remover *by)
{
    struct fs_session session;
    if (by->removal == 0)
        return;
    struct removal r = removal_get(o->view, by->removal, by->uid);
    /* The first name records the program, and the host of the entry's session. */
    if (r.names++ == 0 && fs_next_session(o->view, o->result->session - 1, &session) == 0) {
        keep_text(r.program, REMOVAL_PROGRAM_MAX, by->program);
        keep_text(r.host, REMOVAL_HOST_MAX, slice_str(session.name));
    }
    put(o->fs, by->removal, by->uid, &r);
}

/* Keeps the emptied row, and gives it a slot in the ring. The row that had this slot is removed,
 * unless its command has removed further names since. */
static void keep_emptied(struct fs *fs, const struct trash_row *last, const struct removal *r)
{
    struct row_key slot = key_of_pair(TABLE_REMOVALS, 0, last->number % REMOVAL_RING_SLOTS);
    struct slice old;
    uint8_t value[REMOVAL_SLOT_SIZE];
    if (row_get(&fs->writer, slot, &old) == 0 && old.size == sizeof value) {
        uint64_t id = load_u64(old.data), gone = load_u64(old.data + 12);
        uint32_t uid = load_u32(old.data + 8);
        struct removal other = removal_get(&fs->writer, id, uid);
        if (other.names == 0 && other.gone == gone)
            row_remove(fs, key_of_pair(TABLE_REMOVALS, id, uid));
    }
    store_u64(value, last->removal);
    store_u32(value + 8, last->uid);
    store_u64(value + 12, r->gone);
    row_put(fs, slot, slice_of(value, sizeof value));
    put(fs, last->removal, last->uid, r);
}

void removal_drop_name(struct fs *fs, const struct trash_row *row, bool is_restored)
{
    struct removal r = removal_get(&fs->writer, row->removal, row->uid);
    if (r.names == 0)
        return;
    r.gone += !is_restored;
    if (--r.names > 0)
        put(fs, row->removal, row->uid, &r);
    else if (!is_restored && fs->state.trash.last_row - row->number < REMOVAL_RING_SLOTS)
        keep_emptied(fs, row, &r);
    else
        row_remove(fs, key_of_pair(TABLE_REMOVALS, row->removal, row->uid));
}
