/* snapshot_diff: compares a directory in a snapshot (*old*) with a live directory, from the
 * metadata alone. It does not descend into subdirectories.
 *
 * The first pass visits the names of the old directory. The second pass (`is_second`) visits the
 * live directory, and reports the names that only it has. One reply does a bounded amount of work,
 * and the client continues with its `cookie`.
 *
 * Size and times cannot prove that two files are equal (F26). They must also refer to the same
 * chunks. That is enough, because a chunk in a snapshot never changes.
 *
 * Link counts are not compared. The tool finds the names that were joined or parted. */
#include "common/wire/mirror.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* One reply examines at most NAMES_MAX names, and returns at most ENTRIES_MAX. */
enum { NAMES_MAX = 4096, ENTRIES_MAX = 256 };

struct diff {
    struct fs_view *old, live;
    struct fs_snapshot snapshot;
    const struct msg_snapshot_diff *m;
    bool has_same_names; /* the live directory is the old one, and has not changed */
    bool is_stale;       /* an inode is missing: the snapshot does not have that directory */
    struct msg_snapshot_diff_r reply;
    struct bytes list;
};

/* ---- two inodes ---- */

static bool has_same_row(struct diff *d, enum table table, const struct inode *old,
                         const struct inode *live)
{
    struct slice then, now;
    return row_get(d->old, key_of_u64(table, old->number), &then) == 0 &&
           row_get(&d->live, key_of_u64(table, live->number), &now) == 0 && slice_equal(then, now);
}

static bool has_same_but_layout(struct diff *d, const struct inode *old, const struct inode *live)
{
    return old->mode == live->mode && old->uid == live->uid && old->gid == live->gid &&
           old->rdev == live->rdev && old->trash.setting == live->trash.setting &&
           old->extras == live->extras &&
           (!old->extras || has_same_row(d, TABLE_XATTRS, old, live));
}

static bool has_same_attributes(struct diff *d, const struct inode *old, const struct inode *live)
{
    return (old->layout == live->layout || !inode_needs_table(old->mode)) &&
           has_same_but_layout(d, old, live);
}

/* Returns the file's first chunk slot at or after `index`, or all zeros if there is none. */
static struct rec_chunk_slot next_chunk(struct fs_view *v, const struct inode *i, uint32_t index)
{
    struct rec_chunk_slot slot;
    for (; slot_from(v, i, index, &slot) == 0; index = slot.index + 1)
        if (slot.generation != 0)
            return slot;
    return (struct rec_chunk_slot){0};
}

static bool has_same_chunks(struct diff *d, const struct inode *old, const struct inode *live)
{
    for (uint32_t index = 0;;) {
        struct rec_chunk_slot a = next_chunk(d->old, old, index),
                              b = next_chunk(&d->live, live, index);
        if (a.index != b.index || a.generation != b.generation || a.origin != b.origin ||
            a.length != b.length)
            return false;
        if (a.generation == 0)
            return true;
        index = a.index + 1;
    }
}

static bool is_same_file(struct diff *d, const struct inode *old, const struct inode *live)
{
    if (old->number == live->number && live->version <= d->snapshot.number)
        return true;
    return old->size == live->size && old->mtime_ns == live->mtime_ns &&
           has_same_attributes(d, old, live) &&
           (!S_ISLNK(old->mode) || has_same_row(d, TABLE_LINKS, old, live)) &&
           (!S_ISREG(old->mode) || has_same_chunks(d, old, live));
}

/* True if the file has changed only because the leader has copied its chunks, as for another
 * layout. That does not prove equal bytes: a copy is not frozen, so a client may have written to it
 * without a commit (F26). So such a file is still reported as different. */
static bool is_only_copied(struct diff *d, const struct inode *old, const struct inode *live)
{
    return S_ISREG(old->mode) && old->number == live->number && old->size == live->size &&
           old->mtime_ns == live->mtime_ns && inode_contents_version(live) <= d->snapshot.number &&
           has_same_but_layout(d, old, live);
}

static bool has_same_rule(struct diff *d, const struct inode *old, const struct inode *live)
{
    struct fs_cold_rule then = fs_cold_rule_at(d->old, old->number),
                        now = fs_cold_rule_at(&d->live, live->number);
    return cold_rules_agree(&then, &now);
}

/* Sets the DIFFERS_ flags of one name, and the quota that the old directory had. An inode with mode
 * 0 stands for a side that lacks the name. */
static void compare(struct diff *d, const struct inode *old, const struct inode *live,
                    struct rec_difference *ret)
{
    struct quota_amount had = {0}, has = {0};
    if (S_ISDIR(old->mode))
        had = quota_get(d->old, old->number).limit;
    if (S_ISDIR(old->mode) && S_ISDIR(live->mode)) {
        has = quota_get(&d->live, live->number).limit;
        ret->what |= has_same_attributes(d, old, live) ? 0 : DIFFERS_ATTRIBUTES;
        ret->what |= has_same_rule(d, old, live) ? 0 : DIFFERS_ATTRIBUTES | DIFFERS_RULE;
        ret->what |= old->mtime_ns == live->mtime_ns ? 0 : DIFFERS_TIME;
    } else if (old->mode != live->mode || !is_same_file(d, old, live)) {
        ret->what |= DIFFERS_INODE | (is_only_copied(d, old, live) ? DIFFERS_STORAGE : 0);
    }
    /* A snapshot that a mirror has received lacks the quotas of its source, so they cannot
     * differ. */
    if (d->snapshot.token == SNAPSHOT_RECEIVED)
        had = has;
    ret->what |= had.bytes != has.bytes || had.files != has.files ? DIFFERS_QUOTA : 0;
    ret->what |= S_ISDIR(live->mode) && lane_of(&d->live, live->number) >= 0 ? DIFFERS_HAS_LANE : 0;
    ret->quota_bytes = had.bytes;
    ret->quota_files = had.files;
}

/* Compares the two inodes of one name; a number is 0 if that side lacks the name. Adds an entry to
 * the reply if they differ. Directories, hard-linked files and a name that the request asks for are
 * always added. The root of another export is not compared, because the snapshot has only its
 * name. */
static void report_if_different(struct diff *d, struct slice name, uint64_t old_number,
                                uint64_t live_number)
{
    const uint16_t export = export_of(d->snapshot.dir);
    struct inode old = {.number = old_number}, live = {.number = live_number};
    struct rec_difference entry = {.name = name};
    if ((old_number && export_of(old_number) != export) ||
        (live_number && export_of(live_number) != export))
        entry.what = DIFFERS_EXPORT;
    else if ((old_number && inode_get(d->old, old_number, &old) != 0) ||
             (live_number && inode_get(&d->live, live_number, &live) != 0))
        d->is_stale = true;
    else
        compare(d, &old, &live, &entry);
    if (entry.what == 0 && !S_ISDIR(old.mode) && old.nlink == 1 && live.nlink == 1 &&
        d->m->name.size == 0)
        return;
    entry.old = inode_attr(&old);
    entry.live = inode_attr(&live);
    put_rec_difference(&d->list, &entry);
    d->reply.entries.count++;
}

/* ---- two directories ---- */

/* Returns the inode of a name in `dir`, or 0 if there is none. */
static uint64_t find_inode(struct fs_view *v, uint64_t dir, struct slice name)
{
    uint64_t inode = 0;
    if (slice_equal(name, slice_str(".")))
        return dir;
    return dir != 0 && view_fail(v, fs_find_name(v, dir, name, &inode)) == 0 ? inode : 0;
}

static void compare_name(struct diff *d, const struct dentry *e)
{
    if (!d->reply.is_second)
        report_if_different(d, e->name, e->inode,
                            d->has_same_names ? e->inode
                                              : find_inode(&d->live, d->m->live, e->name));
    else if (find_inode(d->old, d->m->old, e->name) == 0)
        report_if_different(d, e->name, 0, e->inode);
}

/* Compares the name that follows the reply's cookie. Returns false at the end of this pass. */
static bool compare_next_name(struct diff *d)
{
    struct fs_view *v = d->reply.is_second ? &d->live : d->old;
    uint64_t dir = d->reply.is_second ? d->m->live : d->m->old;
    struct slice key, value;
    struct dentry e;
    if (dir == 0 || row_seek_of(v, TABLE_NAMES, dir, d->reply.cookie + 1, &key, &value) != 0)
        return false;
    d->reply.cookie = key_u64(key, 9);
    if (!row_is_absent(v, value) && view_fail(v, dentry_unpack(key, value, &e)) == 0)
        compare_name(d, &e);
    return true;
}

static void compare_directories(struct diff *d)
{
    struct msg_snapshot_diff_r *r = &d->reply;
    for (unsigned n = 0; n < NAMES_MAX && r->entries.count < ENTRIES_MAX && !r->end; n++) {
        if (compare_next_name(d))
            continue;
        r->end = r->is_second || d->has_same_names;
        r->is_second = 1;
        r->cookie = 0;
    }
}

static int open_directories(struct diff *d)
{
    const struct msg_snapshot_diff *m = d->m;
    struct inode dir = {0};
    if (snapshot_get(d->old, m->snapshot, &d->snapshot) != 0)
        return -ERR_STALE_HANDLE;
    if (m->name.size > NAME_LENGTH_MAX)
        return -ERR_NAME_TOO_LONG;
    int status = m->old ? snapshot_enter(d->old, &d->snapshot, m->old, &dir) : 0;
    if (status == 0 && m->old && dir.number != m->old)
        status = -ERR_CROSS_DEVICE;
    if (status == 0 && m->live)
        status = directory_get(&d->live, m->live, &dir);
    d->has_same_names = m->old == m->live && dir.version <= m->snapshot;
    return status;
}

int query_snapshot_diff(struct query *q, const struct msg_snapshot_diff *m)
{
    struct diff d = {.old = q->view,
                     .live = view_beside(q->view),
                     .m = m,
                     .reply = {.is_second = m->is_second != 0, .cookie = m->cookie}};
    int status = open_directories(&d);
    if (status == 0 && m->name.size == 0) {
        compare_directories(&d);
    } else if (status == 0) {
        report_if_different(&d, m->name, find_inode(d.old, m->old, m->name),
                            find_inode(&d.live, m->live, m->name));
        d.reply.end = 1;
    }
    if (view_rejoin(q->view, &d.live) != 0 || q->view->failure != 0)
        status = q->view->failure;
    else if (d.is_stale)
        status = -ERR_STALE_HANDLE;
    d.reply.entries.raw = bytes_slice(&d.list);
    if (status == 0)
        encode_snapshot_diff_r(q->out, &d.reply);
    bytes_release(&d.list);
    return status;
}
