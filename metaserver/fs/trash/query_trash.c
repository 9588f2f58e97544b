/* The queries that read the trash (docs/internals/trash.md). Each does a bounded amount of work,
 * and says where to continue.
 *
 * A removed name is a *row*, which has only the number of its directory, and no path. No index
 * leads from a directory to its rows. So trash_list reads all rows in order, and returns those that
 * the caller may see below the directory `top`. The client then builds their paths with trash_dir,
 * which returns the name and the parent of one directory.
 *
 * A struct trash_scope makes the permission checks. When it *enters* a directory, it climbs from
 * there to `top`, and remembers the *branch*: the entry of `top` that leads to that directory. */
#include "metaserver/fs/trash/trash.h"

#include "common/base/banned.h"

enum {
    READS_MAX = 2048,  /* of rows and inodes for one listing: about a millisecond */
    NAMES_MAX = 16384, /* searched for one directory: the same */
    LIST_BYTES_MAX = TRASH_MESSAGE_MAX - 512, /* then the longest entry still fits */
};

/* ---- the entries ---- */

struct listing {
    const struct msg_trash_list *ask;
    struct trash_scope scope;
    struct inode named; /* what ask->name means now, if it is a directory; else `top` */
    struct bytes entries;
    uint32_t count;
    uint64_t last_removal; /* of the last entry */
    uint32_t last_uid;
};

/* A request with a name asks only for what has or had that name in `top`, and all below it. The
 * scope must have entered the row's directory. There are three cases: the row is directly in `top`,
 * its branch is a live directory, or its branch is in the trash, where a row has its name. */
static bool is_under_asked_name(struct listing *l, const struct trash_row *row)
{
    const struct inode *branch = &l->scope.branch;
    struct trash_row its;
    if (l->ask->name.size == 0)
        return true;
    if (branch->number == 0)
        return slice_equal(row->name, l->ask->name);
    if (branch->nlink > 0)
        return branch->number == l->named.number;
    return trash_get(l->scope.view, branch->trash.row, &its) == 0 &&
           slice_equal(its.name, l->ask->name);
}

/* A *guarded* directory had an ACL or a quota, so its names must not be restored into a new
 * directory that lacks them. */
static uint8_t flags_of_directory(struct fs_view *v, const struct inode *dir)
{
    struct slice quota;
    bool is_guarded = (dir->extras & ATTR_HAS_ACL) ||
                      row_get(v, key_of_u64(TABLE_TRASHED_QUOTAS, dir->number), &quota) == 0;
    return (uint8_t)((is_guarded ? TRASH_GUARDED : 0) |
                     (dir->trash.setting == TRASH_OFF ? TRASH_WAS_OFF : 0));
}

static int add_entry(struct listing *l, const struct trash_row *row)
{
    struct inode i;
    int status = trash_scope_see(&l->scope, row, &i);
    if (status || !is_under_asked_name(l, row))
        return status == -ERR_NO_ENTRY ? 0 : status;
    /* Only the first of consecutive entries of one removal describes it. The removal 0 is all
     * zero. */
    bool is_described = row->removal == l->last_removal && row->uid == l->last_uid;
    struct removal removal = removal_get(l->scope.view, is_described ? 0 : row->removal, row->uid);
    l->last_removal = row->removal;
    l->last_uid = row->uid;
    uint8_t flags = row->flags | (S_ISDIR(i.mode) ? flags_of_directory(l->scope.view, &i) : 0);
    put_rec_trash_entry(&l->entries,
                        &(struct rec_trash_entry){.row = row->number,
                                                  .time_ns = row->time_ns,
                                                  .removed_by = row->uid,
                                                  .dir = row->dir,
                                                  .name = row->name,
                                                  .inode = i.number,
                                                  .mode = i.mode,
                                                  .uid = i.uid,
                                                  .size = i.size,
                                                  .removal = row->removal,
                                                  .flags = flags,
                                                  .gid = i.gid,
                                                  .names = removal.names,
                                                  .gone = removal.gone,
                                                  .program = slice_str(removal.program),
                                                  .host = slice_str(removal.host)});
    l->count++;
    return 0;
}

/* *last becomes 0 at the end. */
static int list_rows(struct listing *l, uint64_t *last)
{
    struct trash_row row;
    while (l->scope.reads++ < READS_MAX && l->entries.size < LIST_BYTES_MAX) {
        int status = trash_next(l->scope.view, *last, &row);
        *last = status ? 0 : row.number;
        if (status)
            return status == -ERR_NO_ENTRY ? 0 : status;
        status = row.time_ns >= l->ask->since_ns ? add_entry(l, &row) : 0;
        if (status)
            return status;
    }
    return 0;
}

int query_trash_list(struct query *q, const struct msg_trash_list *m)
{
    struct listing l = {.ask = m};
    struct msg_trash_list_r reply = {.top = m->top, .last = m->after};
    struct dentry d;
    int status = trash_scope_init(&l.scope, q->view, &m->caller, m->top);
    if (status)
        return status;
    if (name_check(m->name) != 0 || dentry_find(q->view, m->top, m->name, &d) != 0 ||
        directory_get(q->view, d.inode, &l.named) != 0)
        l.named = l.scope.top;
    status = list_rows(&l, &reply.last);
    if (status == 0) {
        reply.is_off = reply.last == 0 && !trash_is_on(q->fs, q->view, &l.named);
        reply.entries = (struct wire_list){.count = l.count, .raw = bytes_slice(&l.entries)};
        encode_trash_list_r(q->out, &reply);
    }
    bytes_release(&l.entries);
    return status;
}

/* ---- their paths ---- */

/* Searches the parent for the name of a live directory. If the parent is too large for one reply,
 * reply->cookie says where to continue. */
static int find_name(struct fs_view *v, const struct inode *dir, uint64_t after,
                     struct msg_trash_dir_r *reply)
{
    struct dentry d = {.cookie = 0};
    unsigned budget = NAMES_MAX;
    int status = dentry_of_directory(v, dir, after, &budget, &d);
    if (status == 0)
        reply->name = d.name;
    if (status == -ERR_LIMIT)
        reply->cookie = d.cookie;
    return status == -ERR_LIMIT || status == -ERR_NO_ENTRY ? 0 : status; /* renamed meanwhile */
}

/* The name of the directory that the scope has entered. It stays empty if the caller may not read
 * the parent. */
static int get_name(struct trash_scope *s, uint64_t after, struct msg_trash_dir_r *reply)
{
    struct inode parent;
    struct trash_row row;
    int status = inode_get(s->view, s->dir.parent, &parent);
    if (status == 0)
        status = inode_access(s->view, &parent, &s->caller, MAY_READ);
    if (status)
        return status == -ERR_ACCESS ? 0 : status;
    if (s->dir.nlink > 0)
        return find_name(s->view, &s->dir, after, reply);
    status = trash_get(s->view, s->dir.trash.row, &row);
    if (status == 0)
        reply->name = row.name;
    return status;
}

int query_trash_dir(struct query *q, const struct msg_trash_dir *m)
{
    struct trash_scope s;
    struct msg_trash_dir_r reply = {.parent = 0};
    int status =
        m->dir == m->top ? -ERR_INVALID : trash_scope_init(&s, q->view, &m->caller, m->top);
    if (status == 0)
        status = trash_scope_enter(&s, m->dir);
    if (status == 0)
        status = get_name(&s, m->cookie, &reply);
    if (status)
        return status;
    reply.parent = s.dir.parent;
    encode_trash_dir_r(q->out, &reply);
    return 0;
}
