/* Helps to apply the source's settings at a standby (settings_private.h). It starts and ends
 * that work, finds the standby's directories for those of the source, and moves exports back to
 * their earlier paths.
 *
 * A *tree* is a directory that the operator has *named* for the mirror (a->named), or an export
 * below one. Its *top* is that directory. a->above has the ancestors of the named directories.
 * If a->until is not 0, the cluster was rolled back to that older snapshot. A function that returns
 * a directory returns 0 for none.
 *
 * The source's paths are only its claims, so each result is checked to lie in a tree, or to be
 * an ancestor of one. An error of the connection is kept in a->broken. The whole work must then
 * be repeated. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "admin/text/text.h"
#include "services/mirror/receive.h"
#include "services/mirror/settings_private.h"

#include "common/base/banned.h"

static const struct client_caller root = {.uid = 0};

/* ---- start and end ---- */

/* True if a lookup has succeeded. Any error but "not found" is kept in a->broken, so that a lost
 * session is not mistaken for a missing directory. */
static bool exists(struct applying *a, int status)
{
    if (status != 0 && status != -ERR_NO_ENTRY && status != -ERR_NOT_DIR &&
        status != -ERR_STALE_HANDLE && status != -ERR_NAME_TOO_LONG && status != -ERR_LOOP &&
        a->broken == 0)
        a->broken = status;
    return status == 0;
}

/* 0 if the path leads to no live directory. */
uint64_t place_resolve(struct applying *a, struct slice path)
{
    char text[PATH_MAX];
    struct wire_attr attr;
    (void)snprintf(text, sizeof text, "%.*s", TEXT_OF(path));
    return *text == '/' && exists(a, blocking_resolve(a->files, &root, text, &attr)) &&
                   S_ISDIR(attr.mode) && !inode_is_snapped(attr.inode)
               ? attr.inode
               : 0;
}

/* 0 for the root. */
static uint64_t parent_of(struct applying *a, uint64_t dir)
{
    struct wire_attr attr;
    return dir != ROOT_INODE &&
                   exists(a, blocking_lookup(a->files, &root, dir, slice_str(".."), &attr))
               ? attr.inode
               : 0;
}

/* Starts a session, and fills a->trees, a->named and a->above. Call applying_end in any case. */
int applying_begin(struct applying *a)
{
    struct client_options options = {.name = a->applies ? MIRROR_FAILOVER_NAME : NULL,
                                     .no_cache = true};
    struct slice path;
    struct rec_mirror_tree t;
    for (struct slice at = a->site->state.removed_trees.raw; rec_mirror_tree_next(&at, &t);)
        if (site_tree_comes_back(&t, a->until))
            put_rec_mirror_tree(&a->trees, &t);
    bytes_append(&a->trees, a->site->state.trees.raw.data, a->site->state.trees.raw.size);
    map_init(&a->named, random_u64());
    map_init(&a->above, random_u64());
    map_init(&a->recreated, random_u64());
    int status = site_fetch_snapshots(a->site, &a->why);
    if (status == 0)
        status = site_start_session(a->site, options, &a->files, &a->why);
    for (struct slice at = a->site->role.paths; status == 0 && mirror_next_path(&at, &path);) {
        uint64_t dir = place_resolve(a, path);
        if (dir != 0)
            (void)map_put(&a->named, dir, a);
        while (dir != 0 && (dir = parent_of(a, dir)) != 0)
            (void)map_put(&a->above, dir, a);
    }
    return status;
}

int applying_end(struct applying *a)
{
    if (a->files)
        (void)blocking_stop(a->files);
    map_release(&a->named);
    map_release(&a->above);
    map_release(&a->recreated);
    bytes_release(&a->trees);
    bytes_release(&a->wanted.all);
    return a->broken ? err_set((enum err) - a->broken, &a->why, "%s", err_text(a->broken)) : 0;
}

/* Prints one setting. If `status` is not 0, prints why it has failed, and counts that. */
void applying_tell(struct applying *a, int status, const char *format, ...)
{
    char text[2 * PATH_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (status != 0 && (may_come_back(status) || status == -ERR_NO_SESSION) && a->broken == 0)
        a->broken = status;
    a->failed += status != 0;
    if (status == 0)
        text_print_line(stdout, "  %s", text);
    else
        text_print_line(stderr, "  %s has failed: %s", text,
                        *a->why.text ? a->why.text : err_text(status));
    a->why.text[0] = '\0';
}

/* ---- finding ---- */

/* Returns the top of the tree that contains a local directory: the nearest export on the way up
 * to a named directory, or else the named directory itself. */
uint64_t place_top(struct applying *a, uint64_t dir)
{
    uint64_t export_root = 0;
    for (uint64_t parent; dir != 0 && !map_get(&a->named, dir); dir = parent) {
        parent = parent_of(a, dir);
        if (export_root == 0 && export_of(parent) != export_of(dir))
            export_root = dir;
    }
    return dir != 0 && export_root != 0 ? export_root : dir;
}

static uint64_t find_top(struct applying *a, uint64_t source)
{
    struct rec_mirror_tree t;
    for (struct slice at = bytes_slice(&a->trees); rec_mirror_tree_next(&at, &t);)
        if (t.source_dir == source)
            return t.dir;
    return 0;
}

static uint64_t find_pair(struct applying *a, uint64_t source)
{
    struct bytes reply = {0};
    struct msg_mirror_find_r r = {.as_of = 0};
    struct rec_mirror_tree t;
    for (struct slice at = a->site->state.trees.raw;
         r.attr.inode == 0 && rec_mirror_tree_next(&at, &t);)
        if (export_of(t.source_dir) == export_of(source) &&
            exists(a,
                   admin_ask(a->site->admin, MESSAGE(mirror_find, .tree = t.dir, .source = source),
                             MSG_mirror_find_r, &reply, &a->why)))
            (void)decode_mirror_find_r(bytes_slice(&reply), &r);
    bytes_release(&reply);
    return S_ISDIR(r.attr.mode) ? r.attr.inode : 0;
}

static void note_place(struct applying *a, const struct rec_mirror_tree *t, uint64_t source,
                       struct slice path)
{
    uint64_t dir = export_of(source) == export_of(t->source_dir) ? place_resolve(a, path) : 0;
    if (dir != 0 && place_top(a, dir) == t->dir)
        (void)map_put(&a->recreated, source, (void *)(uintptr_t)dir);
}

/* A rollback restores names, and not inodes. So a directory that it has renamed back has no pair,
 * or that of another one. Only its path identifies it, as of the snapshot of its own tree, which
 * can be older than a->wanted. */
void places_note_rollbacks(struct applying *a)
{
    struct rec_mirror_tree t;
    struct rec_snapshot_info s;
    struct rec_quota_info q;
    struct rec_snapshot_dir d;
    for (struct slice at = bytes_slice(&a->trees); rec_mirror_tree_next(&at, &t);) {
        struct settings then;
        if ((a->until == 0 && t.pending == 0) || !site_choose_snapshot(a->site, &t, a->until, &s))
            continue;
        if (settings_load(a->site->cluster, s.number, &then)) {
            while (rec_quota_info_next(&then.quotas, &q))
                note_place(a, &t, q.dir, q.path);
            while (rec_snapshot_dir_next(&then.dirs, &d))
                note_place(a, &t, d.dir, d.path);
        }
        bytes_release(&then.all);
    }
}

/* Returns the local directory for the source's inode `source`, whose path there is `path`.
 * Normally the pair is more reliable than the path. After a rollback the path comes first. */
uint64_t place_find(struct applying *a, uint64_t source, struct slice path)
{
    uint64_t dir = find_top(a, source);
    if (dir == 0)
        dir = (uintptr_t)map_get(&a->recreated, source);
    if (dir == 0 && a->until == 0)
        dir = find_pair(a, source);
    if (dir == 0)
        dir = place_resolve(a, path);
    if (dir == 0 && a->until != 0)
        dir = find_pair(a, source);
    return dir != 0 && (map_get(&a->above, dir) || place_top(a, dir) != 0) ? dir : 0;
}

/* Returns the local export for one of the source. It uses no path, because a client's path is as
 * old as the client, and may lead to another export by now. */
uint64_t place_find_export(struct applying *a, uint64_t source)
{
    uint64_t dir = find_top(a, source);
    return dir != 0 && place_top(a, dir) == dir && export_of(parent_of(a, dir)) != export_of(dir)
               ? dir
               : 0;
}

/* True if the local directory exists, is not the root, and is not mirrored. */
bool place_is_outside(struct applying *a, uint64_t dir)
{
    return parent_of(a, dir) != 0 && place_top(a, dir) == 0;
}

bool place_is_below(struct applying *a, uint64_t dir, uint64_t ancestor)
{
    while (dir != 0 && dir != ancestor && export_of(dir) == export_of(ancestor))
        dir = parent_of(a, dir);
    return dir == ancestor;
}

struct search {
    uint64_t inode;
    char *name;
};

static void on_entry(void *arg, const struct client_dirent *entry)
{
    struct search *s = arg;
    if (entry->attr.inode == s->inode)
        (void)snprintf(s->name, NAME_LENGTH_MAX + 1, "%.*s", (int)entry->name.size,
                       (const char *)entry->name.data);
}

/* Finds the parent and the name of a local directory. */
int place_locate(struct applying *a, uint64_t dir, uint64_t *ret_parent,
                 char ret_name[NAME_LENGTH_MAX + 1])
{
    uint64_t cursor = 0;
    bool is_end = false;
    *ret_name = '\0';
    *ret_parent = parent_of(a, dir);
    int status = *ret_parent != 0 ? 0 : -ERR_NO_ENTRY;
    while (status == 0 && !*ret_name && !is_end)
        status = blocking_readdir(a->files, &root, *ret_parent, &cursor, on_entry,
                                  &(struct search){dir, ret_name}, &is_end);
    return status == 0 && !*ret_name ? -ERR_NO_ENTRY : status;
}

/* ---- moving exports ---- */

static int move(struct applying *a, uint64_t dir, uint64_t new_parent, const char *new_name)
{
    char name[NAME_LENGTH_MAX + 1];
    uint64_t parent;
    int status = place_locate(a, dir, &parent, name);
    return status ? status
                  : blocking_rename(a->files, &root, parent, slice_str(name), new_parent,
                                    slice_str(new_name), RENAME_FLAG_NOREPLACE, NULL);
}

/* Renames what is in the way. It keeps its parent, which may restrict the access to it. An export
 * stays under that name. The rollback saves anything else in its snapshot, and removes it. */
static int move_aside(struct applying *a, uint64_t parent, const char *name, uint64_t inode)
{
    char kept[KEPT_NAME_SIZE];
    return blocking_rename(a->files, &root, parent, slice_str(name), parent,
                           slice_str(receive_kept_name(inode, kept)), RENAME_FLAG_NOREPLACE, NULL);
}

/* Frees the last name of the path, and gives it to the export `dir`, unless that is 0. The
 * directories on the way are created if necessary; the rollback gives them their attributes. */
static int move_to_path(struct applying *a, uint64_t dir, char *path)
{
    struct wire_attr attr = {.inode = ROOT_INODE};
    char *state, *name = strtok_r(path, "/", &state);
    int status = 0;
    for (char *next; status == 0 && name; name = next) {
        uint64_t parent = attr.inode;
        next = strtok_r(NULL, "/", &state);
        status = blocking_lookup(a->files, &root, parent, slice_str(name), &attr);
        bool is_plain_dir = status == 0 && S_ISDIR(attr.mode) && export_of(attr.inode) == 0;
        if (next && is_plain_dir)
            continue;
        if (status == 0)
            status = move_aside(a, parent, name, attr.inode);
        else if (status == -ERR_NO_ENTRY)
            status = 0;
        if (status == 0 && next)
            status = blocking_mkdir(a->files, &root, parent, slice_str(name), 0700, &attr);
        else if (status == 0 && dir != 0)
            status = move(a, dir, parent, name);
    }
    return status;
}

/* True for an export that the source has removed, and that this failover does not roll back. */
static bool stays_removed(const struct applying *a, uint64_t dir)
{
    struct rec_mirror_tree t;
    for (struct slice at = a->site->state.removed_trees.raw; rec_mirror_tree_next(&at, &t);)
        if (t.dir == dir)
            return !site_tree_comes_back(&t, a->until);
    return false;
}

int settings_move_exports(struct site *standby, struct slice wanted, uint64_t until,
                          struct err_text *why)
{
    char path[PATH_MAX];
    struct applying a = {.site = standby, .applies = true, .until = until};
    int status = applying_begin(&a);
    for (struct rec_snapshot_dir d; status == 0 && rec_snapshot_dir_next(&wanted, &d);) {
        if (a.broken != 0 || d.path.size >= sizeof path || stays_removed(&a, d.dir))
            continue;
        (void)snprintf(path, sizeof path, "%.*s", TEXT_OF(d.path));
        applying_tell(&a, move_to_path(&a, d.dir, path), "the move of an export %s %.*s",
                      d.dir != 0 ? "back to" : "away from", TEXT_OF(d.path));
    }
    int last = applying_end(&a);
    *why = a.why;
    return status ? status : last;
}
