/* Extended attributes as they are stored. One row has all attributes of an inode, as a sequence of
 * records, and an empty slice stands for no row. The inode's byte `extras` says whether there is a
 * row, and whether it has ACLs or capabilities, so that most operations need not read it. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

static uint8_t extra_of(struct slice name)
{
    if (slice_equal(name, slice_str(XATTR_CAPABILITY)))
        return ATTR_HAS_CAPABILITY;
    if (slice_equal(name, slice_str(XATTR_ACL)))
        return ATTR_HAS_ACL;
    if (slice_equal(name, slice_str(XATTR_DEFAULT_ACL)))
        return ATTR_HAS_DEFAULT_ACL;
    return 0;
}

/* ---- a row ---- */

uint8_t xattrs_extras(struct slice row)
{
    struct rec_xattr x;
    uint8_t extras = 0;
    while (rec_xattr_next(&row, &x))
        extras |= (uint8_t)(ATTR_HAS_XATTRS | extra_of(x.name));
    return extras;
}

static bool is_within_limits(struct slice row)
{
    struct rec_xattr x;
    size_t names = 0, all = 0;
    while (rec_xattr_next(&row, &x)) {
        if (x.name.size == 0 || x.name.size > XATTR_NAME_LENGTH_MAX ||
            memchr(x.name.data, 0, x.name.size) || x.value.size > XATTR_VALUE_MAX ||
            !acl_is_sane(extra_of(x.name), x.value))
            return false;
        names += x.name.size + 1;
        all += x.name.size + x.value.size;
    }
    return row.size == 0 && names <= XATTR_NAMES_MAX && all <= XATTR_ALL_MAX;
}

bool xattrs_are_sane(struct slice row)
{
    return row.size > 0 && is_within_limits(row);
}

bool xattr_find(struct slice row, struct slice name, struct slice *ret_value)
{
    struct rec_xattr x;
    while (rec_xattr_next(&row, &x))
        if (slice_equal(x.name, name)) {
            *ret_value = x.value;
            return true;
        }
    return false;
}

/* Builds a row with one attribute set, or removed if `value` is NULL. False: it exceeds the
 * limits. */
bool xattrs_change(struct slice row, struct slice name, const struct slice *value,
                   struct bytes *ret_row)
{
    struct rec_xattr x;
    bytes_clear(ret_row);
    while (rec_xattr_next(&row, &x))
        if (!slice_equal(x.name, name))
            put_rec_xattr(ret_row, &x);
    if (value)
        put_rec_xattr(ret_row, &(struct rec_xattr){.name = name, .value = *value});
    return is_within_limits(bytes_slice(ret_row));
}

/* ---- of an inode ---- */

int xattrs_get(struct fs_view *v, const struct inode *i, struct slice *ret_row)
{
    *ret_row = slice_of(NULL, 0);
    int status = i->extras ? row_get(v, key_of_u64(TABLE_XATTRS, i->number), ret_row) : 0;
    return status == -ERR_NO_ENTRY ? -ERR_CORRUPT : status;
}

/* Writes or removes the row, and sets i->extras. The caller then stores the inode. */
void xattrs_put(struct fs *fs, struct inode *i, struct slice row)
{
    if (row.size > 0)
        row_put(fs, key_of_u64(TABLE_XATTRS, i->number), row);
    else if (i->extras)
        row_remove(fs, key_of_u64(TABLE_XATTRS, i->number));
    i->extras = xattrs_extras(row);
}

void capability_drop(struct op *o, struct inode *i)
{
    struct slice row;
    struct bytes left = {0};
    if (!(i->extras & ATTR_HAS_CAPABILITY) || xattrs_get(o->view, i, &row) != 0)
        return;
    (void)xattrs_change(row, slice_str(XATTR_CAPABILITY), NULL, &left);
    xattrs_put(o->fs, i, bytes_slice(&left));
    bytes_release(&left);
}
