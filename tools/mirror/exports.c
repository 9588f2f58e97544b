/* Decides for `cairn mirror follow` which export here is the copy of which export of the source
 * (roles.h).
 *
 * The clients of an export can read its snapshots, and a path can pass to a new tenant. So a round
 * never takes over an export with snapshots unless it has the record of a tree (M19). It keeps such
 * an export under another name, and copies the source's anew. `follow` drops all records, and so
 * must write those of the exports again. If it is killed in between, that only costs a new copy.
 *
 * An export's *origin* is the directory that it has copied, in the cluster that its site has
 * followed last. Two sites are *related* if their records can show a common origin. Otherwise only
 * the operator knows whether equal paths mean equal exports, and is asked. */
#include "tools/cli/scratch.h"
#include "admin/text/text.h"
#include "admin/requests/path.h"
#include "tools/mirror/roles.h"

#include "common/base/banned.h"

struct matching {
    struct site *own, *source;
    struct blocking_client *own_files, *source_files;
    bool trusts_paths;
    struct export_pairs *pairs;
    struct err_text *why;
};

/* 0 if it has none. */
static uint64_t origin_of(const struct site *s, uint64_t dir)
{
    struct rec_mirror_tree t;
    for (struct slice at = s->state.trees.raw; rec_mirror_tree_next(&at, &t);)
        if (t.dir == dir)
            return t.source_dir;
    return 0;
}

/* 0 if it has none. */
static uint64_t copy_of(const struct site *s, uint64_t origin)
{
    struct rec_mirror_tree t;
    for (struct slice at = s->state.trees.raw; rec_mirror_tree_next(&at, &t);)
        if (t.source_dir == origin)
            return t.dir;
    return 0;
}

static bool has_followed(const struct site *s, const struct uuid *cluster)
{
    return s->state.trees.count > 0 && is_same_id(&s->role.source, cluster);
}

static bool are_siblings(const struct site *own, const struct site *source)
{
    return own->state.trees.count > 0 && has_followed(source, &own->role.source);
}

/* A standby of this source is related even if an interrupted `follow` has dropped its records. */
static bool are_related(const struct site *own, const struct site *source)
{
    bool follows = is_same_id(&own->role.source, &source->state.cluster) &&
                   own->role.role != SITE_PRIMARY && own->role.role != SITE_RELEASED;
    return follows || has_followed(own, &source->state.cluster) ||
           has_followed(source, &own->state.cluster) || are_siblings(own, source);
}

/* The source's directory that the records pair with this one, or 0. */
static uint64_t find_by_records(const struct matching *x, uint64_t ours)
{
    uint64_t origin = origin_of(x->own, ours), theirs = 0;
    if (has_followed(x->source, &x->own->state.cluster))
        theirs = copy_of(x->source, ours);
    if (theirs == 0 && has_followed(x->own, &x->source->state.cluster))
        theirs = origin;
    if (theirs == 0 && are_siblings(x->own, x->source))
        theirs = copy_of(x->source, origin);
    return theirs;
}

/* *ret_dir is 0 if the path leads to nothing. */
static int resolve(struct blocking_client *files, struct slice path, uint64_t *ret_dir,
                   bool *ret_is_export, struct err_text *why)
{
    struct wire_attr attr, parent;
    int status = path.data[0] == '/' ? 0 : -ERR_NO_ENTRY; /* a long path has lost its beginning */
    if (status == 0)
        status = blocking_resolve(files, caller_self(), fmt_slice(path), &attr);
    if (status == 0)
        status = blocking_lookup(files, caller_self(), attr.inode, slice_str(".."), &parent);
    if (status != 0 && status != -ERR_NO_ENTRY && status != -ERR_NOT_DIR && status != -ERR_LOOP)
        return err_set((enum err) - status, why, "%.150s: %s", fmt_slice(path), err_text(status));
    *ret_dir = status == 0 && !inode_is_snapped(attr.inode) ? attr.inode : 0;
    *ret_is_export = *ret_dir != 0 && export_of(parent.inode) != export_of(attr.inode);
    return 0;
}

/* A round moves an export to the path that it has at the source, unless the operator has named it.
 */
static int match_export(struct matching *x, uint64_t ours, struct slice path, bool is_named)
{
    char lane_path[PATH_MAX];
    uint64_t at_path = 0;
    bool is_export = false;
    int status = resolve(x->source_files, path, &at_path, &is_export, x->why);
    if (status != 0)
        return status;
    bool has_history = *site_path_of(x->own, ours, lane_path) != '\0';
    bool is_guess = x->trusts_paths && is_export;
    uint64_t theirs = is_guess ? at_path : find_by_records(x, ours);
    if (theirs != 0 && (!is_named || theirs == at_path))
        put_rec_mirror_tree(x->pairs->trees,
                            &(struct rec_mirror_tree){.dir = ours,
                                                      .source_dir = theirs,
                                                      .path = is_named ? path : slice_str("")});
    if (is_guess && has_history) {
        text_print_line(stderr, "%s has snapshots here, and is an export at both sites",
                        fmt_slice(path));
        x->pairs->harm = "Cairn cannot tell whether the exports above belong to the same clients "
                         "at both sites. After a failover, the source's clients can read their "
                         "snapshots.";
    }
    if (is_export && theirs != at_path)
        text_print_line(stderr,
                        "%s may be another export at the source than here, so the rounds will not "
                        "use its files and snapshots for that one",
                        fmt_slice(path));
    return 0;
}

static int match_path(struct matching *x, struct slice path)
{
    struct bytes *below = scratch_bytes();
    struct rec_snapshot_dir d;
    uint64_t top = 0;
    bool is_export = false;
    int status = resolve(x->own_files, path, &top, &is_export, x->why);
    if (status != 0 || top == 0)
        return status;
    if (is_export)
        return match_export(x, top, path, true);
    status = site_list_exports(x->own, top, below, x->why);
    for (struct slice at = bytes_slice(below); status == 0 && rec_snapshot_dir_next(&at, &d);)
        status = match_export(x, d.dir, d.path, false);
    return status;
}

int exports_match(struct site *own, struct site *source, struct slice paths, bool adopts,
                  struct export_pairs *ret, struct err_text *why)
{
    struct client_options options = {.no_cache = true};
    struct export_pairs pairs = {.trees = scratch_bytes()};
    struct matching x = {.own = own,
                         .source = source,
                         .trusts_paths = adopts && !are_related(own, source),
                         .pairs = &pairs,
                         .why = why};
    int status = site_start_session(own, options, &x.own_files, why);
    if (status == 0)
        status = site_start_session(source, options, &x.source_files, why);
    for (struct slice path; status == 0 && mirror_next_path(&paths, &path);)
        status = match_path(&x, path);
    if (x.own_files)
        (void)blocking_stop(x.own_files);
    if (x.source_files)
        (void)blocking_stop(x.source_files);
    if (status == 0)
        *ret = pairs;
    return status;
}

/* The records have the version 0, so that a failback can replace them with its own. */
int exports_record(struct site *own, const struct export_pairs *pairs, struct err_text *why)
{
    struct rec_mirror_tree t;
    int status = 0;
    for (struct slice at = bytes_slice(pairs->trees); status == 0 && rec_mirror_tree_next(&at, &t);)
        status = admin_do(
            own->admin,
            MESSAGE(mirror_tree, .epoch = own->role.epoch, .tree = {.count = 1, .items = &t}), why);
    return status;
}
