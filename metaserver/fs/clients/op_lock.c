/* Locks of files: flock and fcntl. A session's locks in one file are one LOCKS row, and they end
 * with the session. The rows of an ended session may remain until a sweep, so each search ignores
 * them. A lock of the type LOCK_NONE is an unlock.
 *
 * Two mechanisms save a mount the messages:
 * - A *lock delegation* lets one session judge all locks of a file by itself. meta_lock_take hands
 *   it its locks, and meta_lock_return brings back those that it has by then. In between, its row
 *   holds one record in their place. That conflicts with every lock, so no new leader and no older
 *   mount can get past it.
 * - With `wants_lease`, meta_lock_find also lists all fcntl locks of the file, so that the mount
 *   can answer F_GETLK from its cache. */
#include "common/wire/lock_row.h"
#include "metaserver/fs/state.h"
#include "metaserver/fs/snapshots/snapshots.h"

#include "common/base/banned.h"

/* The reply to a take carries the session's locks, and is stored for a repeat. */
enum { TAKEN_LOCKS_MAX = 16 };

static bool is_delegation(struct slice row)
{
    struct rec_lock l;
    return rec_lock_next(&row, &l) && l.kind == LOCK_DELEGATED && row.size == 0;
}

bool locks_are_sane(struct slice row)
{
    return is_delegation(row) || (row.size > 0 && lock_row_is_sane(row));
}

/* ---- conflicts ---- */

/* Files in a snapshot have locks, too: a database takes them to read. */
static int check_file(struct fs_view *v, const struct fs_lock *wanted)
{
    struct inode i;
    int status =
        wanted->lock.type == LOCK_NONE ? 0 : view_enter(v, wanted->session, wanted->inode, &i);
    view_leave(v);
    return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
}

/* Finds the conflicting lock with the lowest offset, which may be a delegation. -ERR_NO_ENTRY:
 * there is none. */
int fs_find_lock(struct fs_view *v, const struct fs_lock *wanted, struct fs_lock *ret)
{
    struct slice key, value;
    struct row_key from = key_of_u64(TABLE_LOCKS, wanted->inode);
    if (wanted->lock.type == LOCK_NONE)
        return -ERR_NO_ENTRY;
    /* The snapshot may be of another export, whose locks the session must not see (F18). */
    if (inode_is_snapped(wanted->inode) && check_file(v, wanted) != 0)
        return -ERR_STALE_HANDLE;
    int status = row_seek(v, from, from.size, &key, &value);
    bool is_found = false;
    for (; status == 0; status = row_next(v, from, from.size, &key, &value)) {
        struct fs_lock other = {.session = key_u64(key, 9), .inode = wanted->inode};
        if (other.session != wanted->session && !session_exists(v, other.session))
            continue; /* a leftover */
        if (lock_row_find(value, &wanted->lock, other.session == wanted->session, &other.lock) &&
            (!is_found || other.lock.first < ret->lock.first)) {
            *ret = other;
            is_found = true;
        }
    }
    return is_found && status == -ERR_NO_ENTRY ? 0 : status;
}

bool fs_locks_conflict(const struct fs_lock *wanted, const struct fs_lock *other)
{
    return wanted->inode == other->inode &&
           lock_conflicts(&wanted->lock, &other->lock, wanted->session == other->session);
}

/* Adds a lock to a list with room for LOCKS_LEASED_MAX. When that is full, its last record grows to
 * conflict with all that this lock conflicts with. */
static void add_or_widen(struct rec_lock *all, uint32_t *count, struct rec_lock lock)
{
    struct rec_lock *rest = &all[LOCKS_LEASED_MAX - 1];
    if (*count < LOCKS_LEASED_MAX)
        all[(*count)++] = lock;
    else
        *rest = (struct rec_lock){.kind = LOCK_FCNTL,
                                  .type = LOCK_EXCLUSIVE,
                                  .first = lock.first < rest->first ? lock.first : rest->first,
                                  .last = lock.last > rest->last ? lock.last : rest->last};
}

/* Lists the fcntl locks in the file of `wanted`. It hides the process ids, and the owners of other
 * sessions. */
static int list_locks(struct fs_view *v, const struct fs_lock *wanted, struct rec_lock *all,
                      uint32_t *count)
{
    struct slice key, value;
    struct row_key from = key_of_u64(TABLE_LOCKS, wanted->inode);
    int status = row_seek(v, from, from.size, &key, &value);
    for (; status == 0; status = row_next(v, from, from.size, &key, &value)) {
        bool is_own = key_u64(key, 9) == wanted->session;
        if (!is_own && !session_exists(v, key_u64(key, 9)))
            continue; /* its locks have ended with it */
        for (struct rec_lock l; rec_lock_next(&value, &l);) {
            l.owner = is_own ? l.owner : 0;
            l.pid = 0;
            if (l.kind != LOCK_FLOCK)
                add_or_widen(all, count, l);
        }
    }
    return status == -ERR_NO_ENTRY ? 0 : status;
}

int query_meta_lock_find(struct query *q, const struct msg_meta_lock_find *m)
{
    struct fs_lock other, wanted = FS_LOCK_OF(m);
    struct rec_lock all[LOCKS_LEASED_MAX];
    int status = lock_is_sane(&wanted.lock) ? fs_find_lock(q->view, &wanted, &other) : -ERR_INVALID;
    if (status && status != -ERR_NO_ENTRY)
        return status;
    if (status == 0 && other.lock.kind == LOCK_DELEGATED)
        return -ERR_BUSY;
    if (status == 0 && other.session != wanted.session)
        other.lock.owner = other.lock.pid = 0;
    struct msg_meta_lock_r reply = {.locks = {.count = status == 0, .items = &other.lock},
                                    .all.items = all};
    reply.has_all = m->wants_lease && m->type != LOCK_NONE;
    status = reply.has_all ? list_locks(q->view, &wanted, all, &reply.all.count) : 0;
    if (status == 0)
        encode_meta_lock_r(q->out, &reply);
    return status;
}

/* ---- changes ---- */

void locks_drop(struct op *o, uint64_t session, uint64_t inode)
{
    row_remove(o->fs, key_of_pair(TABLE_LOCKS, inode, session));
    row_remove(o->fs, key_of_pair(TABLE_LOCKED_FILES, session, inode));
}

static void put_locks(struct op *o, uint64_t session, uint64_t inode, bool is_new, struct slice row)
{
    if (row.size > 0)
        row_put(o->fs, key_of_pair(TABLE_LOCKS, inode, session), row);
    if (row.size > 0 && is_new)
        row_put(o->fs, key_of_pair(TABLE_LOCKED_FILES, session, inode), slice_of(NULL, 0));
    if (row.size == 0 && !is_new)
        locks_drop(o, session, inode);
}

int op_meta_lock(struct op *o, const struct msg_meta_lock *m)
{
    struct fs_lock other, wanted = FS_LOCK_OF(m);
    struct slice old = {NULL, 0};
    wanted.lock.pid = m->pid;
    if (!lock_is_sane(&wanted.lock))
        return -ERR_INVALID;
    int status = check_file(o->view, &wanted);
    if (status)
        return status;
    status = fs_find_lock(o->view, &wanted, &other);
    if (status == 0) /* the client retries after -ERR_BUSY, and the leader recalls the delegation */
        return other.lock.kind == LOCK_DELEGATED ? -ERR_BUSY : -ERR_LOCKED;
    if (status != -ERR_NO_ENTRY)
        return status;
    status = row_get(o->view, key_of_pair(TABLE_LOCKS, m->inode, wanted.session), &old);
    if (status && status != -ERR_NO_ENTRY)
        return status;
    if (is_delegation(old))
        return -ERR_BUSY;
    struct bytes row = {0};
    status = lock_row_replace(old, &wanted.lock, &row);
    if (status == 0 && !o->check_only) {
        put_locks(o, wanted.session, m->inode, old.size == 0, bytes_slice(&row));
        /* An unlock or a shared lock may have released something that others wait for. */
        o->result->unlocked_inode = wanted.lock.type == LOCK_EXCLUSIVE ? 0 : m->inode;
    }
    bytes_release(&row);
    return status ? status : reply_done(o);
}

/* ---- the lock delegation ---- */

/* Finds the session's row, which may be empty. -ERR_LOCKED if another live session has one. */
static int find_only_row(struct fs_view *v, uint64_t session, uint64_t inode, struct bytes *out)
{
    struct slice key, value;
    struct row_key from = key_of_u64(TABLE_LOCKS, inode);
    int status = row_seek(v, from, from.size, &key, &value);
    for (; status == 0; status = row_next(v, from, from.size, &key, &value)) {
        if (key_u64(key, 9) == session)
            bytes_append(out, value.data, value.size);
        else if (session_exists(v, key_u64(key, 9)))
            return -ERR_LOCKED;
    }
    return status == -ERR_NO_ENTRY ? 0 : status;
}

/* Grants the lock delegation, if no other session has a lock in the file. */
int op_meta_lock_take(struct op *o, const struct msg_meta_lock_take *m)
{
    const struct rec_lock all = {.kind = LOCK_DELEGATED, .type = LOCK_EXCLUSIVE, .last = LOCK_END};
    struct bytes old = {0}, row = {0};
    struct inode i;
    int status = inode_get(o->view, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    status = find_only_row(o->view, m->caller.session, m->inode, &old);
    struct wire_list locks = {.count = lock_row_count(bytes_slice(&old)), .raw = bytes_slice(&old)};
    if (status == 0 && (locks.count > TAKEN_LOCKS_MAX || is_delegation(locks.raw)))
        status = -ERR_LOCKED;
    if (status == 0 && !o->check_only) {
        put_rec_lock(&row, &all);
        put_locks(o, m->caller.session, m->inode, old.size == 0, bytes_slice(&row));
        encode_meta_lock_r(o->reply, &(struct msg_meta_lock_r){.locks = locks});
    }
    bytes_release(&old);
    bytes_release(&row);
    return status;
}

/* Ends the lock delegation. No other session has a lock in the file, so the returned ones conflict
 * with none. */
int op_meta_lock_return(struct op *o, const struct msg_meta_lock_return *m)
{
    struct slice old, rest = m->locks.raw;
    struct bytes row = {0};
    int status = row_get(o->view, key_of_pair(TABLE_LOCKS, m->inode, m->caller.session), &old);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_INVALID : status;
    if (!is_delegation(old) || m->locks.count > LOCK_ROW_MAX || !lock_row_is_sane(rest))
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    for (struct rec_lock l; rec_lock_next(&rest, &l);) /* without the sender's unknown fields */
        put_rec_lock(&row, &l);
    put_locks(o, m->caller.session, m->inode, false, bytes_slice(&row));
    bytes_release(&row);
    o->result->unlocked_inode = m->inode;
    return reply_done(o);
}
