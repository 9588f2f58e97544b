/* Locks of files: flock and fcntl. A session's locks in one file are one row; they end with it. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

/* Of one session in one file: the row is rewritten with each change. */
enum { LOCKS_MAX = 1024 };

static bool is_sane(const struct rec_lock *l)
{
    return (l->kind == LOCK_FLOCK || l->kind == LOCK_FCNTL) && l->type <= LOCK_EXCLUSIVE &&
           l->first <= l->last && l->last <= LOCK_END;
}

static bool is_same_owner(const struct rec_lock *a, const struct rec_lock *b)
{
    return a->kind == b->kind && a->owner == b->owner;
}

bool locks_are_sane(struct slice row)
{
    struct rec_lock l;
    if (row.size == 0)
        return false;
    while (row.size > 0)
        if (!rec_lock_next(&row, &l) || !is_sane(&l) || l.type == LOCK_NONE)
            return false;
    return true;
}

/* ---- conflicts ---- */

static bool is_in_the_way(const struct fs_lock *wanted, uint64_t session, const struct rec_lock *l)
{
    const struct rec_lock *w = &wanted->lock;
    return w->kind == l->kind && w->first <= l->last && l->first <= w->last &&
           (w->type == LOCK_EXCLUSIVE || l->type == LOCK_EXCLUSIVE) &&
           (wanted->session != session || w->owner != l->owner);
}

int fs_find_lock(struct fs_view *v, const struct fs_lock *wanted, struct fs_lock *ret)
{
    struct slice key, value;
    struct row_key from = key_of_u64('F', wanted->inode);
    if (wanted->lock.type == LOCK_NONE)
        return -ERR_NO_ENTRY;
    int status = row_seek(v, from, from.size, &key, &value);
    bool is_found = false;
    for (; status == 0; status = row_next(v, from, from.size, &key, &value)) {
        struct fs_lock other = {.session = key_u64(key, 9), .inode = wanted->inode};
        if (other.session != wanted->session && !session_exists(v, other.session))
            continue; /* a leftover */
        while (rec_lock_next(&value, &other.lock))
            if (is_in_the_way(wanted, other.session, &other.lock) &&
                (!is_found || other.lock.first < ret->lock.first)) {
                *ret = other;
                is_found = true;
            }
    }
    return is_found && status == -ERR_NO_ENTRY ? 0 : status;
}

bool fs_locks_conflict(const struct fs_lock *wanted, const struct fs_lock *other)
{
    return wanted->inode == other->inode && wanted->lock.type != LOCK_NONE &&
           other->lock.type != LOCK_NONE && is_in_the_way(wanted, other->session, &other->lock);
}

int query_meta_lock_find(struct query *q, const struct msg_meta_lock_find *m)
{
    struct fs_lock other, wanted = FS_LOCK_OF(m);
    int status = is_sane(&wanted.lock) ? fs_find_lock(q->view, &wanted, &other) : -ERR_INVALID;
    if (status && status != -ERR_NO_ENTRY)
        return status;
    if (status == 0 && other.session != wanted.session)
        other.lock.owner = other.lock.pid = 0;
    encode_meta_lock_r(
        q->out, &(struct msg_meta_lock_r){.locks = {.count = status == 0, .items = &other.lock}});
    return 0;
}

/* ---- changes ---- */

static void put_part(struct bytes *row, struct rec_lock l, uint64_t first, uint64_t last)
{
    l.first = first;
    l.last = last;
    put_rec_lock(row, &l);
}

/* Builds the row in which `taken` replaces its owner's locks in that range. Adjacent locks of the
 * same owner and type are merged. Returns the number of locks. */
static unsigned replace(struct slice row, const struct rec_lock *taken, struct bytes *ret_row)
{
    struct rec_lock l, whole = *taken;
    while (rec_lock_next(&row, &l)) {
        bool is_apart = l.last < taken->first || taken->last < l.first;
        bool touches = l.last + 1 >= taken->first && taken->last + 1 >= l.first;
        if (is_same_owner(&l, taken) && l.type == taken->type && touches) {
            whole.first = l.first < whole.first ? l.first : whole.first;
            whole.last = l.last > whole.last ? l.last : whole.last;
        } else if (is_apart || !is_same_owner(&l, taken)) {
            put_rec_lock(ret_row, &l);
        } else {
            if (l.first < taken->first)
                put_part(ret_row, l, l.first, taken->first - 1);
            if (l.last > taken->last)
                put_part(ret_row, l, taken->last + 1, l.last);
        }
    }
    if (whole.type != LOCK_NONE)
        put_rec_lock(ret_row, &whole);
    struct slice all = bytes_slice(ret_row);
    unsigned count = 0;
    while (rec_lock_next(&all, &l))
        count++;
    return count;
}

void locks_drop(struct op *o, uint64_t session, uint64_t inode)
{
    row_remove(o->fs, key_of_pair('F', inode, session));
    row_remove(o->fs, key_of_pair('Q', session, inode));
}

static void put_locks(struct op *o, uint64_t session, uint64_t inode, bool is_new, struct slice row)
{
    if (row.size > 0)
        row_put(o->fs, key_of_pair('F', inode, session), row);
    if (row.size > 0 && is_new)
        row_put(o->fs, key_of_pair('Q', session, inode), slice_of(NULL, 0));
    if (row.size == 0 && !is_new)
        locks_drop(o, session, inode);
}

int op_meta_lock(struct op *o, const struct msg_meta_lock *m)
{
    struct fs_lock other, wanted = FS_LOCK_OF(m);
    struct slice old = {NULL, 0};
    struct inode i;
    wanted.lock.pid = m->pid;
    if (!is_sane(&wanted.lock))
        return -ERR_INVALID;
    int status = wanted.lock.type == LOCK_NONE ? 0 : inode_get(o->view, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    status = fs_find_lock(o->view, &wanted, &other);
    if (status != -ERR_NO_ENTRY)
        return status ? status : -ERR_LOCKED;
    status = row_get(o->view, key_of_pair('F', m->inode, wanted.session), &old);
    if (status && status != -ERR_NO_ENTRY)
        return status;
    struct bytes row = {0};
    bool is_too_many = replace(old, &wanted.lock, &row) > LOCKS_MAX;
    if (!is_too_many && !o->check_only) {
        put_locks(o, wanted.session, m->inode, status == -ERR_NO_ENTRY, bytes_slice(&row));
        o->result->unlocked_inode = wanted.lock.type == LOCK_EXCLUSIVE ? 0 : m->inode;
    }
    bytes_release(&row);
    return is_too_many ? -ERR_NO_LOCKS : reply_done(o);
}
