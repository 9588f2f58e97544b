/* The queries that read the namespace: lookup, getattr, readlink, readdir and statfs.
 *
 * An inode number may be that of a live inode, of an inode in a snapshot, or of a virtual .snap
 * directory. view_enter resolves all three. For a snapshot it sets v->as_of, so that all later
 * reads of the query see the rows as they were. A scan there also yields names that were created
 * later, as *absent* rows, which a listing must skip.
 *
 * A snapshot does not include the exports below its directory, so their roots are *hidden* in it.
 * An inode that a client names, and that no longer exists, is -ERR_STALE_HANDLE. */
#include "metaserver/fs/state.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/base/banned.h"

/* One reply skips at most so many absent names, which bounds its time (S32). */
enum { SKIPPED_MAX = 4096 };

static int stale(int status)
{
    return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
}

/* `leased` has flags that restrict what the client may cache of the reply. */
static int answer_entry(struct query *q, const struct inode *i, uint8_t leased)
{
    struct msg_meta_entry_r reply = {
        .attr = quota_attr(q->view, i), .index = i->version, .leased = leased};
    encode_meta_entry_r(q->out, &reply);
    return 0;
}

int fs_find_name(struct fs_view *v, uint64_t parent, struct slice name, uint64_t *ret_inode)
{
    struct dentry d;
    int status = dentry_find(v, parent, name, &d);
    if (status == 0)
        *ret_inode = d.inode;
    return status;
}

/* Looks up "." of any inode, and checks no rights. A file server reopens a handle this way, without
 * naming the user. */
static int lookup_itself(struct query *q, const struct msg_meta_lookup *m)
{
    struct inode i;
    int status = view_enter(q->view, m->caller.session, m->parent, &i);
    if (status == 0 && i.nlink == 0 && !hold_exists(q->view, m->caller.session, i.number))
        status = -ERR_NO_ENTRY;
    return status ? status : answer_entry(q, &i, 0);
}

static int enter_directory(struct fs_view *v, uint64_t session, uint64_t number, struct inode *ret)
{
    if (!inode_is_snapped(number))
        return directory_get(v, number, ret);
    int status = view_enter(v, session, number, ret);
    /* Not ENOENT: a backup of a snapshot that is removed meanwhile must fail. */
    return status == 0 && !S_ISDIR(ret->mode) ? -ERR_NOT_DIR : stale(status);
}

/* A snapshot ends at the border of an export. */
static bool is_hidden(const struct fs_view *v, uint64_t dir, uint64_t inode)
{
    return v->as_of != 0 && export_of(inode) != export_of(dir);
}

static int lookup_in(struct fs_view *v, const struct inode *dir, struct slice name,
                     struct inode *ret, uint8_t *leased)
{
    uint64_t number = dir->parent;
    int status = snap_dir_lookup(v, dir, name, ret, leased);
    if (status != SNAP_ORDINARY_NAME)
        return status;
    status = slice_equal(name, slice_str("..")) ? 0 : fs_find_name(v, dir->number, name, &number);
    if (status == 0 && is_hidden(v, dir->number, number))
        status = -ERR_CROSS_DEVICE; /* not ENOENT: a mirror must not take it for removed */
    return status ? status : inode_get(v, number, ret);
}

int query_meta_lookup(struct query *q, const struct msg_meta_lookup *m)
{
    struct inode dir, i;
    uint8_t leased = 0;
    if (m->name.size > NAME_LENGTH_MAX)
        return -ERR_NAME_TOO_LONG;
    if (slice_equal(m->name, slice_str(".")))
        return lookup_itself(q, m);
    int status = enter_directory(q->view, m->caller.session, m->parent, &dir);
    if (status == 0)
        status = inode_access(q->view, &dir, &m->caller, MAY_EXECUTE);
    if (status == 0)
        status = lookup_in(q->view, &dir, m->name, &i, &leased);
    return status ? status : answer_entry(q, &i, leased);
}

int fs_get_attr(struct fs_view *v, uint64_t inode, struct wire_attr *ret_attr)
{
    struct inode i;
    int status = view_enter(v, 0, inode, &i);
    if (status == 0)
        *ret_attr = view_attr(v, &i);
    view_leave(v);
    return status;
}

int query_meta_getattr(struct query *q, const struct msg_meta_getattr *m)
{
    struct inode i;
    int status = view_enter(q->view, m->caller.session, m->inode, &i);
    return status ? stale(status) : answer_entry(q, &i, 0);
}

int query_meta_readlink(struct query *q, const struct msg_meta_readlink *m)
{
    struct inode i;
    struct msg_meta_readlink_r reply = {0};
    int status = view_enter(q->view, m->caller.session, m->inode, &i);
    if (status)
        return stale(status);
    if (!S_ISLNK(i.mode))
        return -ERR_INVALID;
    status = row_get(q->view, key_of_u64(TABLE_LINKS, i.number), &reply.link_target);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_CORRUPT : status;
    if (reply.link_target.size > LINK_TARGET_MAX)
        return -ERR_CORRUPT;
    encode_meta_readlink_r(q->out, &reply);
    return 0;
}

struct listing {
    struct msg_meta_readdir_r reply;
    struct bytes list;
    size_t bytes_max;
    uint64_t session;
};

/* -ERR_RANGE when it does not fit. */
static int add_entry(void *listing, const struct rec_dirent *entry)
{
    struct listing *l = listing;
    size_t before = l->list.size;
    put_rec_dirent(&l->list, entry);
    if (l->list.size > l->bytes_max) {
        l->list.size = before;
        return -ERR_RANGE;
    }
    l->reply.entries.count++;
    return 0;
}

/* Adds one name to the listing. The hidden root of an export is left out, except for a mirror,
 * which must find the exports. */
static int add_row(struct fs_view *v, struct slice key, struct slice value, struct listing *l)
{
    struct dentry d;
    struct inode i;
    int status = dentry_unpack(key, value, &d);
    if (status != 0)
        return status;
    if (is_hidden(v, key_u64(key, 1), d.inode)) {
        struct fs_session s;
        struct rec_dirent root = {
            .cookie = d.cookie, .name = d.name, .attr = attr_of_export(d.inode)};
        l->reply.has_hidden = 1;
        return session_get(v, l->session, &s) == 0 && (s.rights & CLIENT_MIRROR)
                   ? add_entry(l, &root)
                   : 0;
    }
    status = inode_get(v, d.inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_CORRUPT : status;
    return add_entry(
        l, &(struct rec_dirent){.cookie = d.cookie, .name = d.name, .attr = view_attr(v, &i)});
}

/* This and the next return -ERR_NO_ENTRY at the end of the directory. */
static int list_entries(struct fs_view *v, uint64_t dir, uint64_t cookie, struct listing *l)
{
    struct slice key, value;
    struct row_key from = key_of_pair(TABLE_NAMES, dir, cookie + 1);
    unsigned skipped = 0;
    int status =
        cookie == UINT64_MAX ? -ERR_NO_ENTRY : row_seek(v, from, OWNER_PREFIX, &key, &value);
    while (status == 0) {
        if (!row_is_absent(v, value)) {
            status = add_row(v, key, value, l);
        } else if (++skipped == SKIPPED_MAX) {
            /* The client continues behind its last entry. Without one, it needs `resume`. */
            l->reply.resume = l->reply.entries.count == 0 ? key_u64(key, 9) : 0;
            return 0;
        }
        if (status == 0)
            status = row_next(v, from, OWNER_PREFIX, &key, &value);
    }
    return status;
}

static int list_snapshots(struct fs_view *v, const struct inode *dir, uint64_t cookie,
                          struct listing *l)
{
    int status = snap_dir_list(v, dir, cookie, add_entry, l, &cookie);
    l->reply.resume = status == 0 && l->reply.entries.count == 0 ? cookie : 0;
    return status;
}

int query_meta_readdir(struct query *q, const struct msg_meta_readdir *m)
{
    struct inode dir;
    struct listing l = {.session = m->caller.session,
                        .bytes_max = m->bytes_max < FS_READDIR_BYTES_MAX ? m->bytes_max
                                                                         : FS_READDIR_BYTES_MAX};
    /* The right to read was checked at open. A removed directory gives ENOENT, not ESTALE: programs
     * that walk a tree tolerate only that. */
    int status = enter_directory(q->view, m->caller.session, m->inode, &dir);
    if (status != 0)
        return status;
    status = inode_is_snap_dir(m->inode) ? list_snapshots(q->view, &dir, m->cookie, &l)
                                         : list_entries(q->view, dir.number, m->cookie, &l);
    l.reply.end = status == -ERR_NO_ENTRY;
    if (l.reply.end || (status == -ERR_RANGE && l.reply.entries.count > 0))
        status = 0;
    l.reply.entries.raw = bytes_slice(&l.list);
    if (status == 0)
        encode_meta_readdir_r(q->out, &l.reply);
    bytes_release(&l.list);
    return status;
}

int query_meta_statfs(struct query *q, const struct msg_meta_statfs *m)
{
    struct fs_state s;
    (void)m;
    int status = state_read(q->view, &s);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_UNAVAILABLE : status;
    struct msg_meta_statfs_r reply = {
        .file_count = s.file_count + s.directory_count - s.trash.files - s.trash.directories,
        .files_free = UINT64_MAX / 4 - s.file_count, /* no table of inodes to run out of */
    };
    encode_meta_statfs_r(q->out, &reply);
    return 0;
}
