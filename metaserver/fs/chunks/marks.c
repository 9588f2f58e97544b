/* Sets and removes marks (marks.h).
 *
 * Why no synced write keeps an old mtime: a mount omits the commit of an fsync only after a reply
 * has confirmed its mark, and a mark ends in only two ways. The mount removes it when it has
 * committed all writes, or asks for a stamp if that commit was refused. Or the session has ended,
 * and the leader stamps the file. Nothing else removes a mark: not the end of the session, not a
 * restore, and not a time that another client sets. */
#include "metaserver/fs/chunks/marks.h"

#include "metaserver/fs/state.h"

#include "common/base/banned.h"

static struct row_key key_of(uint64_t session, uint64_t inode)
{
    return key_of_pair(TABLE_MARKS, session, inode);
}

/* Finds the sequence number of the commit that has set the mark. False if there is no mark. */
static bool mark_get(struct fs_view *v, uint64_t session, uint64_t inode, uint64_t *ret_sequence)
{
    struct slice value;
    if (row_get(v, key_of(session, inode), &value) != 0)
        return false;
    *ret_sequence = value.size == sizeof(uint64_t) ? load_u64(value.data) : 0;
    return true;
}

unsigned fs_marked_files(struct fs_view *v, uint64_t session, struct rec_inode_ref ret[MARKS_MAX])
{
    struct slice key, value;
    unsigned count = 0;
    uint64_t from = 0;
    while (count < MARKS_MAX && row_seek_of(v, TABLE_MARKS, session, from, &key, &value) == 0) {
        ret[count++] = (struct rec_inode_ref){.inode = key_u64(key, 9)};
        from = key_u64(key, 9) + 1;
    }
    return count;
}

int fs_next_ended_marker(struct fs_view *v, uint64_t after, uint64_t *ret_session)
{
    struct slice key, value;
    do {
        int status = row_seek(v, key_of(after + 1, 0), 1, &key, &value);
        if (status != 0)
            return status;
        after = key_u64(key, 1);
    } while (session_exists(v, after));
    *ret_session = after;
    return 0;
}

bool mark_put(struct op *o, const struct wire_caller *caller, uint64_t inode)
{
    struct rec_inode_ref others[MARKS_MAX];
    uint64_t sequence = 0;
    uint8_t row[sizeof sequence];
    if (!mark_get(o->view, caller->session, inode, &sequence) &&
        fs_marked_files(o->view, caller->session, others) == MARKS_MAX)
        return false;
    store_u64(row, caller->sequence > sequence ? caller->sequence : sequence);
    row_put(o->fs, key_of(caller->session, inode), slice_of(row, sizeof row));
    return true;
}

/* data_version stays: the next writer compares it with the last expiry of a session, to learn that
 * a dead writer may have left bytes beyond the end (D40). The writer's key is not known any more,
 * so the set-id bits go, as in the commit of a key with --as (S38). */
static void stamp(struct op *o, struct inode *i)
{
    inode_changed(o, i);
    i->mtime_ns = i->ctime_ns;
    i->mode &= ~set_id_rights(i, &(struct wire_caller){.uid = 0});
    capability_drop(o, i);
    inode_put(o->fs, i);
}

/* A request that has timed out can arrive after the commit that sets the next mark, and must leave
 * that one alone. */
int op_meta_unmark(struct op *o, const struct msg_meta_unmark *m)
{
    struct inode i;
    uint64_t sequence;
    if (o->check_only)
        return 0;
    bool is_marked = mark_get(o->view, m->caller.session, m->inode, &sequence);
    if (is_marked && sequence < m->caller.sequence)
        row_remove(o->fs, key_of(m->caller.session, m->inode));
    int status = inode_get(o->view, m->inode, &i);
    if (status != 0)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (is_marked && m->stamps)
        stamp(o, &i);
    return reply_entry(o, &i);
}

int op_marks_stamp(struct op *o, const struct msg_marks_stamp *m)
{
    struct rec_inode_ref ref;
    struct inode i;
    uint64_t sequence;
    if (session_exists(o->view, m->ended))
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    for (struct slice at = m->inodes.raw; rec_inode_ref_next(&at, &ref);) {
        if (!mark_get(o->view, m->ended, ref.inode, &sequence))
            continue;
        if (inode_get(o->view, ref.inode, &i) == 0)
            stamp(o, &i);
        row_remove(o->fs, key_of(m->ended, ref.inode));
    }
    return reply_done(o);
}
