/* snapshot_changes: what has changed since a snapshot, from the saved rows alone.
 *
 * Why nothing is missed: the first change of a row after snapshot m saves it, if m may show its
 * inode (history.c). That saved row stays as long as m does. So a row of an inode in m differs in a
 * later snapshot n only if it has a saved version with an index in (m, n]. Inodes that m does not
 * show may have no saved rows. But each of them hangs below a name that has changed.
 *
 * It also reports rows that have changed back, and inodes that have left the tree. As of n, the
 * rows of these may be those of any later time.
 *
 * The query has two forms. With a later snapshot `to`, it reports each changed name, inode and
 * chunk, with its attributes in `to`; a mirror uses that. With `to` 0, it compares with the
 * present, and reports only the live directories that lead to a change.
 *
 * The key of a saved row is TABLE_SAVED, the key of the live row, and the log index of the change.
 * A live key is the byte of its table, an inode number, and perhaps more. */
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/wire/mirror.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* One reply looks at no more than ROWS_MAX rows, and takes no further row once it has RECORDS_MAX
 * records. RECENT_DIRS is the size of a cache of the directories that it has reported. */
enum { ROWS_MAX = 16384, RECORDS_MAX = 1024, RECENT_DIRS = 256 };

struct changes {
    struct fs_view view; /* beside the one that scans */
    struct fs_snapshot from, to;
    struct msg_snapshot_changes_r reply;
    struct bytes list;
    uint64_t recent_dirs[RECENT_DIRS];
};

static void add(struct changes *c, struct rec_changed one)
{
    put_rec_changed(&c->list, &one);
    c->reply.changes.count++;
}

/* ---- up to a later snapshot ---- */

/* The attributes of what the name means in the view's snapshot. The inode is 0 if the name is free.
 * The root of another export has only its live number. */
static struct wire_attr find_name(struct changes *c, uint64_t dir, struct slice name)
{
    struct inode i;
    uint64_t number;
    if (fs_find_name(&c->view, dir, name, &number) != 0)
        return (struct wire_attr){.inode = 0};
    if (export_of(number) != export_of(dir))
        return attr_of_export(number);
    return inode_get(&c->view, number, &i) == 0 ? view_attr(&c->view, &i)
                                                : (struct wire_attr){.inode = 0};
}

/* If snapshot `s` has this NAMES row, reports its name, with what that name means in `to`. The key
 * has only a hash of the name, so the row may hold different names in the two snapshots. */
static void add_name(struct changes *c, struct slice key, const struct fs_snapshot *s)
{
    uint8_t name[NAME_LENGTH_MAX];
    struct slice value;
    struct dentry e;
    c->view.as_of = s->number;
    if (row_get(&c->view, key_of_slice(key), &value) != 0 || dentry_unpack(key, value, &e) != 0 ||
        e.name.size > sizeof name)
        return;
    struct rec_changed one = {.kind = CHANGED_NAME,
                              .inode = key_u64(key, 1),
                              .name =
                                  slice_of(memcpy(name, e.name.data, e.name.size), e.name.size)};
    c->view.as_of = c->to.number;
    c->view.prefix = c->to.prefix;
    one.attr = find_name(c, one.inode, one.name);
    add(c, one);
}

static bool is_same_slot(const struct rec_chunk_slot *a, const struct rec_chunk_slot *b)
{
    return a->generation == b->generation && a->origin == b->origin && a->length == b->length;
}

/* Reports the change of the live row `key`. `old` is the row's inode in `from`. A changed cutoff
 * means that a truncate has dropped any number of chunks. The slot of chunk 0 is in the inode. */
static void add_row(struct changes *c, struct slice key, const struct inode *old)
{
    struct inode now;
    if (key.data[0] == TABLE_NAMES) {
        add_name(c, key, &c->from);
        add_name(c, key, &c->to);
        return;
    }
    if (snapshot_enter(&c->view, &c->to, old->number, &now) != 0)
        return;
    struct rec_changed one = {
        .kind = CHANGED_INODE, .inode = old->number, .attr = view_attr(&c->view, &now)};
    if (key.data[0] == TABLE_CUTOFFS) {
        one.kind = CHANGED_CHUNKS;
    } else if (key.data[0] == TABLE_CHUNKS) {
        one.kind = CHANGED_CHUNK;
        one.index = (uint32_t)key_u64(key, 5);
    } else if (key.data[0] == TABLE_INODES && !is_same_slot(&old->first, &now.first)) {
        one.kind = CHANGED_CHUNK;
    }
    add(c, one);
}

/* ---- up to now: only the directories that lead to a change ---- */

/* Reports the live directories from the changed inode up to the snapshot's directory. The walk ends
 * early at a directory that is in the cache, because its ancestors were reported with it. It
 * follows only one name of a file, so `has_links` tells the caller that other paths may exist. */
static void add_dirs(struct changes *c, const struct inode *old)
{
    struct inode i = {.nlink = 0};
    view_leave(&c->view);
    bool lives = inode_get(&c->view, old->number, &i) == 0 && i.nlink > 0;
    c->reply.has_links |= !S_ISDIR(old->mode) && (old->nlink > 1 || i.nlink > 1);
    uint64_t dir = 0;
    if (lives)
        dir = S_ISDIR(i.mode) ? i.number : i.counted_in;
    while (dir != 0 && c->recent_dirs[dir % RECENT_DIRS] != dir &&
           inode_get(&c->view, dir, &i) == 0) {
        c->recent_dirs[dir % RECENT_DIRS] = dir;
        add(c, (struct rec_changed){.kind = CHANGED_INODE, .inode = dir});
        dir = dir == c->from.dir || dir == ROOT_INODE ? 0 : i.parent;
    }
}

/* ---- the scan ---- */

/* Returns the key at which the scan continues after a saved row of another export. That is the
 * start of the wanted export in the same table, or in the next table if the scan is beyond it. */
static struct row_key skip_export(struct slice key, uint16_t export_id)
{
    struct row_key next = key_of_table(TABLE_SAVED);
    uint8_t table = (uint8_t)(key.data[1] + (export_of(saved_inode(key)) > export_id));
    key_add(&next, slice_of(&table, 1));
    key_add_u64(&next, inode_with_prefix(0, export_id));
    return next;
}

/* Reports a saved row if it records a change in the wanted period and lane, of an inode that `from`
 * has. *last is the live key of the previous such row, so that several versions count once. */
static void report_saved_row(struct changes *c, struct slice key, struct slice value,
                             struct row_key *last)
{
    struct saved s;
    struct inode old;
    if (view_fail(&c->view, saved_unpack(key, value, &s)) != 0)
        return;
    uint64_t index = key_u64(key, key.size - sizeof index);
    struct slice live = slice_of(key.data + 1, key.size - 1 - sizeof index);
    bool is_in_period = index > c->from.number && (c->to.number == 0 || index <= c->to.number);
    bool is_in_lane = s.cover.lanes >> c->from.lane & 1;
    if (!is_in_period || !is_in_lane || slice_equal(live, key_slice(last)))
        return;
    *last = key_of_slice(live);
    if (snapshot_enter(&c->view, &c->from, key_u64(live, 1), &old) != 0)
        return;
    if (c->to.number != 0)
        add_row(c, key_slice(last), &old);
    else
        add_dirs(c, &old);
}

int query_snapshot_changes(struct query *q, const struct msg_snapshot_changes *m)
{
    struct changes c = {.view = view_beside(q->view)};
    struct row_key table = key_of_table(TABLE_SAVED), last = {.size = 0};
    struct slice key, value;
    if (m->next.size > ROW_KEY_MAX || (m->next.size > 0 && m->next.data[0] != TABLE_SAVED))
        return -ERR_INVALID;
    if (snapshot_get(q->view, m->from, &c.from) != 0 ||
        (m->to != 0 && (snapshot_get(q->view, m->to, &c.to) != 0 || c.from.dir != c.to.dir)))
        return -ERR_STALE_HANDLE;
    uint16_t export_id = export_of(c.from.dir);
    int status = row_seek(q->view, m->next.size ? key_of_slice(m->next) : table, 1, &key, &value);
    for (unsigned rows = 0; status == 0 && rows < ROWS_MAX && c.reply.changes.count < RECORDS_MAX;
         rows++) {
        if (key.size > 2 && export_of(saved_inode(key)) != export_id) {
            status = row_seek(q->view, skip_export(key, export_id), 1, &key, &value);
            continue;
        }
        report_saved_row(&c, key, value, &last);
        status = row_next(q->view, table, 1, &key, &value);
    }
    c.reply.next = status == 0 ? key : slice_of(NULL, 0);
    c.reply.changes.raw = bytes_slice(&c.list);
    encode_snapshot_changes_r(q->out, &c.reply);
    bytes_release(&c.list);
    (void)view_rejoin(q->view, &c.view);
    return q->view->failure;
}
