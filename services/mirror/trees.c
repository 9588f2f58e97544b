/* Creates and stores the records of the trees that a standby receives (round_private.h).
 *
 * A *tree* is a directory that the operator has *named* for the mirror, or an export that a
 * round has found below one. Only a named tree has a path in its record. r->receiver is the
 * session with which the round writes at the standby. AT_SOURCE and AT_STANDBY put the cluster's
 * name in front of the text of an error. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/escape.h"
#include "services/mirror/receive.h"
#include "services/mirror/round_private.h"

#include "common/base/banned.h"

static const struct client_caller root = {.uid = 0};

/* Writes the next version of the record. */
int tree_store(struct round *r, struct rec_mirror_tree *t)
{
    t->version++;
    int status =
        admin_do(r->m->standby.admin,
                 MESSAGE(mirror_tree, .session = r->session, .epoch = r->m->standby.role.epoch,
                         .tree = {.count = 1, .items = t}),
                 r->why);
    if (status == -ERR_RANGE)
        (void)err_set(ERR_RANGE, r->why, "at most %d directories can have snapshots",
                      SNAPSHOT_LANES);
    return AT_STANDBY(status, r->why);
}

/* Creates one directory of a named path, with the owner and mode that it has at the source. */
static int make_parent(struct round *r, uint64_t parent, const char *name,
                       const struct wire_attr *like)
{
    struct wire_attr made;
    struct client_setattr set = {.valid = SETATTR_UID | SETATTR_GID | SETATTR_MODE,
                                 .uid = like->uid,
                                 .gid = like->gid,
                                 .mode = like->mode & 07777};
    int status = blocking_mkdir(r->receiver, &root, parent, slice_str(name), 0700, &made);
    return status ? status : blocking_setattr(r->receiver, &root, made.inode, NULL, &set, &made);
}

/* Renames an export that has this name and has snapshots, and closes it to all users but root.
 * `follow` has not paired it with the source's, so it may be that of another tenant (M19). */
static int set_stranger_aside(struct round *r, uint64_t parent, const char *name)
{
    char kept[KEPT_NAME_SIZE];
    struct client_setattr set = {.valid = SETATTR_UID | SETATTR_GID | SETATTR_MODE, .mode = 0700};
    struct wire_attr had;
    int status = blocking_lookup(r->receiver, &root, parent, slice_str(name), &had);
    if (status != 0 || export_of(had.inode) == export_of(parent))
        return status == -ERR_NO_ENTRY ? 0 : status;
    status = site_fetch_snapshots(&r->m->standby, r->why);
    if (status != 0 || !receive_has_history(r->m->standby.snapshots.snapshots.raw, had.inode))
        return status;
    status = blocking_setattr(r->receiver, &root, had.inode, NULL, &set, NULL);
    return status ? status
                  : blocking_rename(r->receiver, &root, parent, slice_str(name), parent,
                                    slice_str(receive_kept_name(had.inode, kept)),
                                    RENAME_FLAG_NOREPLACE, NULL);
}

static int make_export(struct round *r, uint64_t parent, const char *name)
{
    int status = set_stranger_aside(r, parent, name);
    return status ? status
                  : admin_do(r->m->standby.admin,
                             MESSAGE(mirror_export, .session = r->session,
                                     .epoch = r->m->standby.role.epoch, .parent = parent,
                                     .name = slice_str(name)),
                             r->why);
}

/* Walks a named path at both sites, and makes its directories here. The last one is an export if
 * the source's is. Sets the two directories of `t`. */
static int make_path(struct round *r, struct blocking_client *source, char *path,
                     struct rec_mirror_tree *t)
{
    struct wire_attr theirs = {.inode = ROOT_INODE}, ours = {.inode = ROOT_INODE, .mode = S_IFDIR};
    char *state, *name = strtok_r(path, "/", &state);
    int status = 0;
    for (char *next; status == 0 && name; name = next) {
        uint64_t parent = ours.inode, their_parent = theirs.inode;
        next = strtok_r(NULL, "/", &state);
        status = blocking_lookup(source, &root, their_parent, slice_str(name), &theirs);
        if (status != 0 || inode_is_snapped(theirs.inode))
            return status ? status : -ERR_INVALID;
        if (!next && export_of(theirs.inode) != export_of(their_parent))
            status = make_export(r, parent, name);
        else
            status = make_parent(r, parent, name, &theirs);
        if (status == 0 || status == -ERR_EXISTS)
            status = blocking_lookup(r->receiver, &root, parent, slice_str(name), &ours);
    }
    t->source_dir = theirs.inode;
    t->dir = ours.inode;
    return status == 0 && !S_ISDIR(ours.mode) ? -ERR_NOT_DIR : status;
}

/* Creates the directory and the record of a named path, unless it has a record. */
int tree_add_named(struct round *r, struct slice named)
{
    char path[PATH_MAX];
    struct rec_mirror_tree t;
    struct blocking_client *source;
    struct client_options options = {.no_cache = true};
    for (struct slice all = r->m->standby.state.trees.raw; rec_mirror_tree_next(&all, &t);)
        if (slice_equal(t.path, named))
            return 0;
    t = (struct rec_mirror_tree){.path = named};
    (void)snprintf(path, sizeof path, "%.*s", (int)named.size, (const char *)named.data);
    int status = AT_SOURCE(site_start_session(&r->m->source, options, &source, r->why), r->why);
    if (status != 0)
        return status;
    status = make_path(r, source, path, &t);
    (void)blocking_stop(source);
    if (status != 0)
        return err_set((enum err) - status, r->why, "cannot mirror the directory %.*s: %s",
                       (int)(named.size < 100 ? named.size : 100), (const char *)named.data,
                       err_text(status));
    return tree_store(r, &t);
}

/* Puts the tree's path in front of the text of the error in r->why. */
void tree_name_error(struct round *r, const struct rec_mirror_tree *t)
{
    char text[100];
    struct bytes exports = {0};
    struct rec_snapshot_dir d;
    struct slice path = t->path;
    struct err_text inner = *r->why;
    if (path.size == 0)
        (void)site_list_exports(&r->m->standby, ROOT_INODE, &exports, r->why);
    for (struct slice at = bytes_slice(&exports); rec_snapshot_dir_next(&at, &d);)
        path = d.dir == t->dir ? d.path : path;
    (void)err_set(ERR_IO, r->why, "%s: %.200s",
                  path.size ? escape_text(path, text, sizeof text) : "an export", inner.text);
    bytes_release(&exports);
}

/* Returns the share of the source's bytes that the named trees have, from 1 to MIRROR_SHARE_ALL;
 * 0 would mean unknown. After an error it returns the recorded share. */
uint32_t trees_share(struct round *r)
{
    struct blocking_client *source;
    struct client_usage all, one;
    struct rec_mirror_tree t;
    double bytes = 0;
    if (slice_equal(r->m->standby.role.paths, slice_str("/\n")))
        return MIRROR_SHARE_ALL;
    if (site_start_session(&r->m->source, (struct client_options){.no_cache = true}, &source,
                           &(struct err_text){""}) != 0)
        return r->m->standby.role.share;
    int status = blocking_usage(source, &root, ROOT_INODE, &all);
    for (struct slice at = r->m->standby.state.trees.raw; rec_mirror_tree_next(&at, &t);)
        if (status == 0 && t.path.size > 0 &&
            blocking_usage(source, &root, t.source_dir, &one) == 0)
            bytes += (double)one.bytes;
    (void)blocking_stop(source);
    if (status != 0)
        return r->m->standby.role.share;
    return bytes >= (double)all.bytes
               ? MIRROR_SHARE_ALL
               : 1 + (uint32_t)(bytes / (double)all.bytes * (MIRROR_SHARE_ALL - 1));
}
