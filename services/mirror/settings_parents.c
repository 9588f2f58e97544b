/* The owners and permissions of the *parents*, which are the directories above the mirrored ones.
 * They decide who can reach the mirrored files, but a round writes nothing outside its trees (M4).
 * So they are saved with the settings, and a failover applies them (settings.h).
 *
 * A parent is *shared* if it also leads to something that is not mirrored. The source knows nothing
 * of that, and must not open it. So a shared parent only loses permissions. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "services/mirror/settings_private.h"

#include "common/base/banned.h"

static const struct client_caller root = {.uid = 0};

/* ---- records ---- */

struct parent {
    struct slice path;
    uint32_t uid, gid, mode;
    struct slice acl; /* empty = none */
};

static void parent_put(struct bytes *out, const struct parent *p)
{
    put_blob(out, p->path);
    put_u32(out, p->uid);
    put_u32(out, p->gid);
    put_u32(out, p->mode);
    put_blob(out, p->acl);
}

static bool parent_next(struct wire_in *in, struct parent *ret)
{
    return get_blob(in, &ret->path) && get_u32(in, &ret->uid) && get_u32(in, &ret->gid) &&
           get_u32(in, &ret->mode) && get_blob(in, &ret->acl);
}

static bool parent_find(struct slice all, struct slice path, struct parent *ret)
{
    for (struct wire_in in = wire_in_of(all); parent_next(&in, ret);)
        if (slice_equal(ret->path, path))
            return true;
    return false;
}

static bool has_same_group(const struct parent *a, const struct parent *b)
{
    return a->gid == b->gid && slice_equal(a->acl, b->acl);
}

static bool is_same_parent(const struct parent *a, const struct parent *b)
{
    return a->uid == b->uid && a->mode == b->mode && has_same_group(a, b);
}

/* ---- ACLs ---- */

struct acl_call {
    uint64_t dir;
    struct bytes *got; /* NULL: it sets `value` */
    struct slice value;
    struct blocking_call *call;
};

static void on_xattrs(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    struct acl_call *a = arg;
    for (unsigned i = 0; status == 0 && i < count; i++)
        if (slice_equal(list[i].name, slice_str(XATTR_ACL)))
            bytes_append(a->got, list[i].value.data, list[i].value.size);
    blocking_done(a->call, status);
}

static void on_acl_set(void *call, int status)
{
    blocking_done(call, status);
}

static void start_acl_call(struct blocking_call *call, struct client *c, void *arg)
{
    struct acl_call *a = arg;
    a->call = call;
    if (a->got)
        client_xattrs(c, &root, a->dir, on_xattrs, a);
    else
        client_set_xattr(c, &root, a->dir, slice_str(XATTR_ACL), a->value,
                         a->value.size > 0 ? 0 : XATTR_REMOVE, on_acl_set, call);
}

/* ---- fetching ---- */

static int resolve(struct blocking_client *files, struct slice path, struct wire_attr *ret)
{
    char text[PATH_MAX];
    (void)snprintf(text, sizeof text, "%.*s", TEXT_OF(path));
    return blocking_resolve(files, &root, text, ret);
}

/* Appends the record of a directory. */
static int parent_fetch(struct blocking_client *files, struct slice path, struct bytes *out)
{
    struct wire_attr attr;
    struct bytes acl = {0};
    int status = resolve(files, path, &attr);
    if (status == 0 && (attr.extras & ATTR_HAS_ACL))
        status =
            blocking_run(files, start_acl_call, &(struct acl_call){.dir = attr.inode, .got = &acl});
    if (status == 0)
        parent_put(
            out, &(struct parent){path, attr.uid, attr.gid, attr.mode & 07777, bytes_slice(&acl)});
    bytes_release(&acl);
    return status;
}

/* -ERR_NO_ENTRY or -ERR_NOT_DIR if the source has moved the tree away from its path. */
static int check_in_place(struct blocking_client *files, const struct site *standby,
                          struct slice path)
{
    struct wire_attr attr;
    struct rec_mirror_tree t;
    int status = resolve(files, path, &attr);
    for (struct slice at = standby->state.trees.raw; status == 0 && rec_mirror_tree_next(&at, &t);)
        if (slice_equal(t.path, path) && t.source_dir != attr.inode)
            status = -ERR_NO_ENTRY;
    return status;
}

/* The directories that have taken the place of a moved tree's parents say nothing about its files,
 * so those parents keep their old records. */
static int fetch_above(struct blocking_client *files, const struct site *standby, struct slice path,
                       struct slice old, struct bytes *out)
{
    struct parent known;
    int status = check_in_place(files, standby, path);
    bool has_moved = status == -ERR_NO_ENTRY || status == -ERR_NOT_DIR;
    status = has_moved ? 0 : status;
    for (size_t end = 0; status == 0 && end + 1 < path.size; end++) {
        struct slice above = slice_of(path.data, end > 0 ? end : 1);
        if (path.data[end] != '/' || parent_find(bytes_slice(out), above, &known))
            continue;
        if (!has_moved)
            status = parent_fetch(files, above, out);
        else if (parent_find(old, above, &known))
            parent_put(out, &known);
    }
    return status;
}

int parents_fetch(const struct site *source, const struct site *standby, struct slice old,
                  struct bytes *out, struct err_text *why)
{
    struct blocking_client *files;
    struct slice path;
    if (slice_equal(standby->role.paths, slice_str("/\n")))
        return 0;
    int status = site_start_session(source, (struct client_options){.no_cache = true}, &files, why);
    if (status != 0)
        return status;
    for (struct slice at = standby->role.paths; status == 0 && mirror_next_path(&at, &path);)
        status = fetch_above(files, standby, path, old, out);
    (void)blocking_stop(files);
    return status ? err_set((enum err) - status, why,
                            "cannot read the parents of the mirrored directories: %s",
                            err_text(status))
                  : 0;
}

int parents_list_closed(const struct site *source, const struct site *standby,
                        struct blocking_client *files, struct bytes *out, struct err_text *why)
{
    struct bytes theirs = {0}, ours = {0};
    struct parent p, own;
    int status = parents_fetch(source, standby, slice_of(NULL, 0), &theirs, why);
    for (struct wire_in in = wire_in_of(bytes_slice(&theirs)); parent_next(&in, &p);) {
        if ((p.mode & 0111) == 0111 && p.acl.size == 0)
            continue;
        if (parent_fetch(files, p.path, &ours) == 0 &&
            parent_find(bytes_slice(&ours), p.path, &own) && is_same_parent(&own, &p))
            continue;
        bytes_append(out, p.path.data, p.path.size);
        put_u8(out, '\n');
    }
    bytes_release(&theirs);
    bytes_release(&ours);
    return status;
}

/* ---- applying ---- */

struct foreign_search {
    const struct applying *a;
    bool is_found;
};

static void on_entry(void *arg, const struct client_dirent *entry)
{
    struct foreign_search *s = arg;
    s->is_found |=
        !map_get(&s->a->named, entry->attr.inode) && !map_get(&s->a->above, entry->attr.inode);
}

/* Puts the shared parents into `shared`. */
static int find_shared(struct applying *a, struct map *shared)
{
    int status = 0;
    MAP_EACH(e, &a->above) {
        struct foreign_search s = {.a = a};
        struct wire_attr at = {.inode = e->key};
        uint64_t cursor = 0;
        for (bool is_end = false; status == 0 && !is_end && !s.is_found;)
            status = blocking_readdir(a->files, &root, e->key, &cursor, on_entry, &s, &is_end);
        while (status == 0 && s.is_found && !map_put(shared, at.inode, a) && at.inode != ROOT_INODE)
            status = blocking_lookup(a->files, &root, at.inode, slice_str(".."), &at);
    }
    return status;
}

/* The mode of `own` without the permissions that its group and the others lack in `wanted`. */
static uint32_t narrowed_mode(const struct parent *own, const struct parent *wanted)
{
    uint32_t others = wanted->mode & S_IRWXO;
    uint32_t group = has_same_group(own, wanted) ? wanted->mode & S_IRWXG : others << 3;
    uint32_t owner = own->uid == wanted->uid ? wanted->mode & S_IRWXU : S_IRWXU;
    return (own->mode & (S_ISUID | S_ISGID | S_ISVTX | owner | group | others)) |
           (wanted->mode & S_ISVTX);
}

/* The directory is closed while it has a mix of both. */
static int set_parent(struct applying *a, uint64_t dir, const struct parent *own,
                      const struct parent *p)
{
    struct client_setattr closed = {.valid = SETATTR_MODE | SETATTR_UID | SETATTR_GID,
                                    .uid = p->uid,
                                    .gid = p->gid},
                          mode = {.valid = SETATTR_MODE, .mode = p->mode};
    int status = 0;
    if (!a->applies)
        return 0;
    if (own->uid != p->uid || !has_same_group(own, p))
        status = blocking_setattr(a->files, &root, dir, NULL, &closed, NULL);
    if (status == 0 && !slice_equal(own->acl, p->acl))
        status =
            blocking_run(a->files, start_acl_call, &(struct acl_call){.dir = dir, .value = p->acl});
    return status ? status : blocking_setattr(a->files, &root, dir, NULL, &mode, NULL);
}

static void apply_parent(struct applying *a, uint64_t dir, const struct parent *wanted,
                         bool is_shared)
{
    struct bytes record = {0};
    struct parent own;
    int status = parent_fetch(a->files, wanted->path, &record);
    bool differs = status == 0 && parent_find(bytes_slice(&record), wanted->path, &own) &&
                   !is_same_parent(&own, wanted);
    if (differs) {
        struct parent allowed = is_shared ? own : *wanted;
        if (is_shared)
            allowed.mode = narrowed_mode(&own, wanted);
        status = set_parent(a, dir, &own, &allowed);
        if (status == 0 && !is_same_parent(&allowed, wanted))
            status = err_set(ERR_REFUSED, &a->why,
                             "it also has files that are not mirrored, so it keeps its owner and "
                             "ACL, with the mode %04o; change it after the failover",
                             allowed.mode);
    }
    if (differs || status != 0)
        applying_tell(a, status, "the owner %u:%u and the mode %04o%s of %.*s", wanted->uid,
                      wanted->gid, wanted->mode, wanted->acl.size > 0 ? " and the ACL" : "",
                      TEXT_OF(wanted->path));
    bytes_release(&record);
}

void parents_apply(struct applying *a, struct map *shared)
{
    struct parent p;
    int status = find_shared(a, shared);
    if (status != 0)
        applying_tell(a, status, "the list of the parents of the mirrored directories");
    for (struct wire_in in = wire_in_of(a->wanted.parents); status == 0 && parent_next(&in, &p);) {
        uint64_t dir = place_resolve(a, p.path);
        if (map_get(&a->above, dir) && place_top(a, dir) == 0)
            apply_parent(a, dir, &p, map_get(shared, dir) != NULL);
    }
}
