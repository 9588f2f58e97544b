/* Lists the quotas, with the paths that their directories have now. Each query does a bounded
 * amount of work, and says where to continue.
 *
 * A quota's row has the path under which it was set, but the directory may have moved since. So
 * that path is tested first. If it fails, the path is searched upwards, which is slow, because no
 * row leads from a directory to its name. If the search takes too long, the inode number is shown.
 *
 * quota_list is for an admin, and has all quotas with absolute paths. quota_near is for any user of
 * a mount, who names a directory `top`. It has the quotas above `top`, with paths such as "/../..",
 * and those below that the user may write to, with paths relative to `top`. It checks the way down
 * from `top` as the trash does, with a struct trash_scope. Its first reply also has the limits of
 * the caller's own user and groups, and of no other user. */
#include "metaserver/fs/trash/trash.h"

#include <stdio.h>

#include "common/base/banned.h"

enum {
    READS_MAX = 16384, /* for one reply, and for the search of one path: a few ms */
    LIST_BYTES_MAX = TRASH_MESSAGE_MAX - 512, /* then the longest entry still fits an ioctl */
    GROUPS_READ_MAX = 1024,                   /* of a caller; each takes five reads */
    OWNER_BYTES_MAX = LIST_BYTES_MAX / 2,     /* about 100 groups that have a limit */
};

/* ---- paths ---- */

/* True if the path leads to `dir`, and that is not the root. Adds the names that it reads to
 * *reads. */
static bool leads_to(struct fs_view *v, const char *path, uint64_t dir, unsigned *reads)
{
    uint64_t at = ROOT_INODE;
    for (; *path == '/'; ++*reads) {
        struct slice name = slice_of(path + 1, strcspn(path + 1, "/"));
        if (name_check(name) != 0 || fs_find_name(v, at, name, &at) != 0)
            return false;
        path += 1 + name.size;
    }
    return at == dir && at != ROOT_INODE;
}

/* Builds q->path from the end, by finding each directory's name in its parent. False if the budget
 * runs out, or the path is too long. */
static bool search_path(struct fs_view *v, struct fs_quota *q, unsigned *budget)
{
    char path[QUOTA_PATH_MAX + 1] = "";
    size_t first = QUOTA_PATH_MAX;
    struct inode dir;
    struct dentry d;
    for (uint64_t at = q->dir; at != ROOT_INODE; at = dir.parent) {
        if (inode_get(v, at, &dir) != 0 || dentry_of_directory(v, &dir, 0, budget, &d) != 0 ||
            d.name.size >= first)
            return false;
        first -= d.name.size + 1;
        path[first] = '/';
        memcpy(path + first + 1, d.name.data, d.name.size);
    }
    (void)snprintf(q->path, sizeof q->path, "%s", path[first] ? path + first : "/");
    return true;
}

#define BY_NUMBER " (inode "

/* Keeps the first `kept` bytes of the path, and appends the directory's inode number. */
static void name_by_number(struct fs_quota *q, size_t kept)
{
    (void)snprintf(q->path + kept, sizeof q->path - kept, BY_NUMBER "%llu)",
                   (unsigned long long)q->dir);
}

/* Brings q->path up to date. False if that has failed; the old path then ends with the inode
 * number. */
bool fs_quota_find_path(struct fs_view *v, struct fs_quota *q, unsigned *reads)
{
    unsigned budget = READS_MAX;
    bool is_found = leads_to(v, q->path, q->dir, reads) || search_path(v, q, &budget);
    *reads += READS_MAX - budget;
    if (!is_found)
        name_by_number(q, strnlen(q->path, QUOTA_PATH_MAX - 32));
    return is_found;
}

/* True if a path that fs_quota_find_path has found no longer leads to the directory. */
bool fs_path_is_stale(struct fs_view *v, const char *path, uint64_t dir)
{
    return dir != ROOT_INODE && path[0] == '/' && !strstr(path, BY_NUMBER) &&
           !leads_to(v, path, dir, &(unsigned){0});
}

/* ---- as seen from a directory ---- */

/* The way up from `top`, as far as a path can tell it. */
struct surroundings {
    struct trash_scope scope;
    uint64_t above[QUOTA_PATH_MAX / 3]; /* the first is `top` itself */
    unsigned count;
    /* As in quota_list_r: */
    struct bytes owners;
    uint32_t owner_count;
    bool lacks_groups;
};

/* True if the quota is at or above `top`. Its path then becomes one "/.." for each level, so that
 * the caller learns no name above `top`. The leader hides those outside the export of the caller's
 * key (sessions/answers.c). */
static bool name_if_above(const struct surroundings *s, struct fs_quota *q)
{
    unsigned levels = 0;
    while (levels < s->count && s->above[levels] != q->dir)
        levels++;
    if (levels == s->count)
        return false;
    memset(q->path, 0, sizeof q->path);
    while (levels-- > 0)
        memcpy(q->path + 3 * levels, "/..", 3);
    return true;
}

/* True if the caller may learn the path of scope->dir: it owns that directory, or may read each
 * directory on the way down from `top`. */
static bool may_learn_path(const struct trash_scope *scope)
{
    struct inode at = scope->dir;
    while (!caller_owns(&scope->caller, &scope->dir) && at.number != scope->top.number)
        if (inode_get(scope->view, at.parent, &at) != 0 ||
            inode_access(scope->view, &at, &scope->caller, MAY_READ) != 0)
            return false;
    return true;
}

/* True if the quota is below `top`, and the caller may write to its directory. Its path then loses
 * the part up to `top`. If the path is unknown or secret, the inode number takes its place. */
static bool name_if_below(struct surroundings *s, struct fs_quota *q)
{
    struct trash_scope *scope = &s->scope;
    if (trash_scope_enter(scope, q->dir) != 0 ||
        directory_writable(scope->view, &scope->dir, &scope->caller) != 0)
        return false;
    bool is_known = s->above[s->count - 1] == ROOT_INODE && may_learn_path(scope) &&
                    fs_quota_find_path(scope->view, q, &scope->reads);
    const char *rest = is_known ? q->path : NULL;
    for (unsigned n = 1; rest && n < s->count; n++)
        rest = strchr(rest + 1, '/');
    if (rest)
        memmove(q->path, rest, strlen(rest) + 1);
    else
        name_by_number(q, 0);
    return true;
}

/* Lists a user or a group of the export of `top`, if it has a limit. */
static void add_owner(struct surroundings *s, enum owner_kind kind, uint32_t id)
{
    uint64_t owner = owner_of(export_of(s->scope.top.number), kind, id);
    struct quota_amount limit = owner_limit_in_force(s->scope.view, owner).limit;
    if (limit.bytes == 0 && limit.files == 0)
        return;
    struct owner_usage usage = owner_usage_get(s->scope.view, owner);
    struct quota_amount used = quota_used(usage.total);
    put_rec_owner_info(&s->owners,
                       &(struct rec_owner_info){.owner = owner,
                                                .bytes = used.bytes,
                                                .files = used.files,
                                                .stored_bytes = usage.total.stored_bytes,
                                                .trash_bytes = usage.trash_bytes,
                                                .bytes_max = limit.bytes,
                                                .files_max = limit.files});
    s->owner_count++;
}

/* The group of a set-gid `top` is listed only for a caller who may create files there. It comes
 * before the supplementary groups, which may not all fit. */
static void add_owners(struct surroundings *s)
{
    const struct wire_caller *c = &s->scope.caller;
    bool may_create = directory_writable(s->scope.view, &s->scope.top, c) == 0;
    uint32_t new_gid = may_create ? group_in(&s->scope.top, c->gid) : c->gid;
    add_owner(s, OWNER_USER, c->uid);
    add_owner(s, OWNER_GROUP, new_gid);
    if (c->gid != new_gid)
        add_owner(s, OWNER_GROUP, c->gid);
    for (size_t n = 0; n < c->groups.size / 4 && !s->lacks_groups; n++) {
        uint32_t gid = load_u32(c->groups.data + 4 * n);
        if (n == GROUPS_READ_MAX || s->owners.size >= OWNER_BYTES_MAX)
            s->lacks_groups = true;
        else if (gid != c->gid && gid != new_gid)
            add_owner(s, OWNER_GROUP, gid);
    }
}

/* ---- the queries ---- */

/* `near` NULL: all quotas. */
static int list_quotas(struct query *q, uint64_t after, struct surroundings *near)
{
    struct fs_quota one = {.dir = after};
    struct bytes rows = {0};
    struct msg_quota_list_r reply = {.has_sums = true};
    unsigned own_reads = 0, *reads = near ? &near->scope.reads : &own_reads;
    int status = 0;
    if (near) {
        reply.owners.count = near->owner_count;
        reply.owners.raw = bytes_slice(&near->owners);
        reply.lacks_groups = near->lacks_groups;
    }
    while (reply.owners.raw.size + rows.size < LIST_BYTES_MAX && *reads < READS_MAX &&
           (status = fs_next_quota(q->view, one.dir, &one)) == 0) {
        if (!near)
            (void)fs_quota_find_path(q->view, &one, reads);
        else if (!name_if_above(near, &one) && !name_if_below(near, &one))
            continue;
        put_rec_quota_info(&rows,
                           &(struct rec_quota_info){.dir = one.dir,
                                                    .path = slice_str(one.path),
                                                    .bytes = one.used.bytes,
                                                    .files = one.used.files,
                                                    .bytes_max = one.limit.bytes,
                                                    .files_max = one.limit.files,
                                                    .mail = slice_str(near ? "" : one.mail)});
        reply.quotas.count++;
    }
    reply.quotas.raw = bytes_slice(&rows);
    reply.end = status == -ERR_NO_ENTRY;
    reply.last = near && !reply.end ? one.dir : 0;
    if (status == 0 || reply.end)
        encode_quota_list_r(q->out, &reply);
    bytes_release(&rows);
    return reply.end ? 0 : status;
}

int query_quota_list(struct query *q, const struct msg_quota_list *m)
{
    return list_quotas(q, m->after, NULL);
}

int query_quota_near(struct query *q, const struct msg_quota_near *m)
{
    struct surroundings s = {.count = 0};
    int status = trash_scope_init(&s.scope, q->view, &m->caller, m->top);
    if (status != 0)
        return status;
    for (uint64_t at = m->top; at != 0 && s.count < sizeof s.above / sizeof *s.above;
         at = sums_get(q->view, at).parent)
        s.above[s.count++] = at;
    if (m->after == 0 && fs_limits_owners(q->fs))
        add_owners(&s);
    status = q->view->failure ? q->view->failure : list_quotas(q, m->after, &s);
    bytes_release(&s.owners);
    return status;
}
