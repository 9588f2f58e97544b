/* Compares the *bases* of each tree: the last snapshot that both sites have (verify.h).
 *
 * Neither snapshot changes, so a difference is always real. An error need not be, because a
 * round may replace both snapshots at any time, and then reads fail. So a tree is compared in
 * *passes*:
 *
 * 1. A pass finds the newest bases, and runs the postponed checks in them. A check compares one
 *    inode. At first only the top directory has a check, and each directory adds those of its
 *    names.
 * 2. The first error stops the pass. The check that has failed and all unfinished ones are
 *    postponed.
 * 3. If a check fails again in the same bases, no round has caused its error. The error is then
 *    reported, and the pass continues. An unreachable cluster never counts as a check's own
 *    error.
 *
 * The tree is given up after PASSES_WITHOUT_PROGRESS_MAX passes in a row that have achieved
 * nothing.
 *
 * For example, /a fails in base 7, which a round has just removed. The second pass finds base 8,
 * and continues with the same inode in it. If /a fails there, too, a third pass begins. If that
 * finds base 8 again and /a still fails, it prints "cannot compare: /a".
 *
 * A *tree* is a mirrored directory, or an export below it. "Here" is the standby. `wanted` is an
 * entry of the source, and `had` is the standby's. An inode has the same number in each
 * snapshot, except for a prefix that identifies the snapshot. */
#include "services/mirror/verify.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "services/mirror/receive.h"

#include "common/base/banned.h"

enum {
    PASS_STOPPED = -ERR_ASK_AGAIN, /* by an error that may be due to a round */
    PASSES_WITHOUT_PROGRESS_MAX = 5,
};

struct verifier {
    struct task_pool pool;
    struct verdict_of_mirror *verdict;
    struct map copies, originals; /* of files with several names: source -> copy, and the reverse */

    /* Of the present pass. */
    struct rec_mirror_tree tree;
    struct slice trees;                   /* the records of all */
    uint16_t source_prefix, local_prefix; /* of the inode numbers in the two bases */

    /* Of the present tree. */
    struct list postponed; /* of struct check */
    uint64_t bytes_done;   /* in the passes that have ended */
};

/* One inode, with its names or its contents. */
struct check {
    struct task_pool_job job;
    struct entry wanted, had; /* at the source, and here */
    uint64_t base;            /* of which these entries are; 0 = only their inodes are known */
    uint64_t failed_in;       /* the base of its last error; 0 = none */
    uint64_t reached;         /* the contents are equal up to here */
    char path[];
};

static void run_check(struct task_pool *c, struct task_pool_job *take_job);

static struct check *check_new(const char *dir, const char *name)
{
    size_t size = strlen(dir) + strlen(name) + 2;
    struct check *k = xcalloc(1, sizeof *k + size);
    bool needs_slash = *name && strcmp(dir, "/") != 0;
    k->job.run = run_check;
    (void)snprintf(k->path, size, "%s%s%s", dir, needs_slash ? "/" : "", name);
    return k;
}

static void differs(struct verifier *v, const struct check *k, const char *how)
{
    v->verdict->differing++;
    report_item("differs: %s: %s", k->path, how);
}

/* True if the check has already failed in these bases, so that no round explains another error. */
static bool has_failed_before(const struct verifier *v, const struct check *k)
{
    return k->failed_in == v->tree.base;
}

/* ---- the parts of an inode. A difference is printed, and is no error ---- */

static int check_xattrs(struct verifier *v, const struct check *k)
{
    struct side *from = &v->pool.from, *to = &v->pool.to;
    struct xattrs wanted = {0}, had = {0};
    int status = k->wanted.may_have_xattrs ? inodes_xattrs(from, k->wanted.inode, &wanted) : 0;
    if (status == 0 && k->had.may_have_xattrs)
        status = inodes_xattrs(to, k->had.inode, &had);
    bool is_equal = wanted.count == had.count;
    for (unsigned i = 0; is_equal && i < wanted.count; i++) {
        const struct xattr *same = xattrs_find(&had, wanted.items[i].name);
        is_equal = same && slice_equal(same->value, wanted.items[i].value);
    }
    if (status == 0 && !is_equal)
        differs(v, k, "extended attributes or ACLs");
    xattrs_release(&wanted);
    xattrs_release(&had);
    return status;
}

static int check_link_target(struct verifier *v, const struct check *k)
{
    struct side *from = &v->pool.from, *to = &v->pool.to;
    struct bytes wanted = {0}, had = {0};
    int status = inodes_read_link(from, k->wanted.inode, &wanted);
    if (status == 0)
        status = inodes_read_link(to, k->had.inode, &had);
    if (status == 0 && !slice_equal(bytes_slice(&wanted), bytes_slice(&had)))
        differs(v, k, "the target of the link");
    bytes_release(&wanted);
    bytes_release(&had);
    return status;
}

/* Continues at k->reached, and advances it, so that the next pass need not start over. */
static int check_contents(struct verifier *v, struct check *k)
{
    struct patch p = {
        .c = v->pool.copy, .size = k->wanted.size, .only_compares = true, .reached = k->reached};
    bool is_damaged_here = false;
    CHECK(S_ISREG(k->had.mode) && k->had.size == p.size); /* else a longer copy would pass */
    int status = inodes_open(&v->pool.from, k->wanted.inode, &p.from);
    if (status != 0)
        return status;
    status = inodes_open(&v->pool.to, k->had.inode, &p.to);
    if (status == 0) {
        status = patch_range(&p, k->reached, p.size);
        is_damaged_here =
            (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK) && !p.from->is_unread;
        inodes_close(p.to);
    }
    inodes_close(p.from);
    k->reached = p.reached / CHUNK_SIZE * CHUNK_SIZE;
    if (status == COPY_DIFFERS) {
        differs(v, k, "contents");
        return 0;
    }
    /* The chunks of a snapshot that a round has removed look lost, too. */
    if (is_damaged_here && has_failed_before(v, k)) {
        differs(v, k, "damaged here");
        return 0;
    }
    return status;
}

/* Returns the inode that `key` was mapped to before, or 0. */
static uint64_t remember_inode(struct map *inodes, uint64_t key, uint64_t inode)
{
    return (uintptr_t)map_put(inodes, key, (void *)(uintptr_t)inode);
}

/* Two names must share an inode at both sites, or at neither. The link counts may differ, because
 * the source counts names outside the tree, too. */
static void check_hard_links(struct verifier *v, const struct check *k)
{
    if (S_ISDIR(k->had.mode) || (k->wanted.nlink == 1 && k->had.nlink == 1))
        return;
    uint64_t copy = remember_inode(&v->copies, k->wanted.inode, k->had.inode);
    uint64_t original = remember_inode(&v->originals, k->had.inode, k->wanted.inode);
    if ((copy != 0 && copy != k->had.inode) || (original != 0 && original != k->wanted.inode))
        differs(v, k, "hard links");
}

/* ---- a directory ---- */

static bool has_tree_of(const struct verifier *v, uint64_t source_dir)
{
    struct rec_mirror_tree t;
    for (struct slice at = v->trees; rec_mirror_tree_next(&at, &t);)
        if (t.source_dir == source_dir)
            return true;
    return false;
}

static void name_differs(struct verifier *v, const struct check *dir, const char *name,
                         const char *how)
{
    struct check *k = check_new(dir->path, name);
    differs(v, k, how);
    free(k);
}

/* The root of an export may be missing here: a snapshot here hides it, but the source shows it,
 * with its live inode number. It is compared as a tree of its own. */
static void meet_source_name(struct verifier *v, const struct check *dir,
                             const struct listed *wanted)
{
    bool is_export = !inode_is_snapped(wanted->entry.inode) && has_tree_of(v, wanted->entry.inode);
    if (!is_export)
        name_differs(v, dir, wanted->name, "missing here");
}

/* The top of a tree here may keep a directory that the source has removed (receive_kept_name). */
static void meet_local_name(struct verifier *v, const struct check *dir, const struct listed *had)
{
    bool is_top = number_of_inode(dir->had.inode) == number_of_inode(v->tree.dir);
    uint64_t live = inode_with_prefix(had->entry.inode, export_of(v->tree.dir));
    bool is_kept = is_top && receive_has_kept(had->name, live);
    if (!is_kept)
        name_differs(v, dir, had->name, "missing at the source");
}

static void meet_common_name(struct verifier *v, const struct check *dir,
                             const struct listed *wanted, const struct listed *had)
{
    struct check *k = check_new(dir->path, wanted->name);
    k->wanted = wanted->entry;
    k->had = had->entry;
    k->base = dir->base;
    task_pool_add(&v->pool, &k->job);
}

/* Walks through both sorted listings at once. */
static void meet_names(struct verifier *v, const struct check *dir, const struct names *wanted,
                       const struct names *had)
{
    size_t w = 0, h = 0;
    CHECK(names_are_sorted(wanted) && names_are_sorted(had));
    while (w < wanted->count && h < had->count) {
        int order = strcmp(wanted->items[w].name, had->items[h].name);
        if (order < 0)
            meet_source_name(v, dir, &wanted->items[w++]);
        else if (order > 0)
            meet_local_name(v, dir, &had->items[h++]);
        else
            meet_common_name(v, dir, &wanted->items[w++], &had->items[h++]);
    }
    while (w < wanted->count)
        meet_source_name(v, dir, &wanted->items[w++]);
    while (h < had->count)
        meet_local_name(v, dir, &had->items[h++]);
}

static int check_names(struct verifier *v, const struct check *k)
{
    struct names wanted = {0}, had = {0};
    int status = inodes_list(&v->pool.from, k->wanted.inode, &wanted);
    if (status == 0)
        status = inodes_list(&v->pool.to, k->had.inode, &had);
    if (status == 0)
        meet_names(v, k, &wanted, &had);
    names_release(&wanted);
    names_release(&had);
    return status;
}

/* ---- one check ---- */

/* A missing inode has left the tree only if the base itself is still there. */
static bool local_base_exists(struct verifier *v)
{
    struct entry top;
    return inodes_stat(&v->pool.to, inode_with_prefix(v->tree.dir, v->local_prefix), &top) == 0;
}

/* Replaces the check's entries by those of the same inodes in the bases of this pass. Sets
 * *ret_is_gone instead, if the inode has left the tree since the earlier bases. */
static int move_to_new_bases(struct verifier *v, struct check *k, bool *ret_is_gone)
{
    struct entry had, wanted;
    int status = inodes_stat(&v->pool.to, inode_with_prefix(k->had.inode, v->local_prefix), &had);
    if (status == -ERR_NO_ENTRY && local_base_exists(v)) {
        *ret_is_gone = true;
        return 0;
    }
    if (status == 0)
        status = inodes_stat(&v->pool.from, inode_with_prefix(k->wanted.inode, v->source_prefix),
                             &wanted);
    if (status != 0)
        return status;
    k->wanted = wanted;
    k->had = had;
    k->base = v->tree.base;
    return 0;
}

static int check_by_type(struct verifier *v, struct check *k)
{
    if (S_ISDIR(k->wanted.mode))
        return check_names(v, k);
    if (S_ISLNK(k->wanted.mode))
        return check_link_target(v, k);
    if (S_ISREG(k->wanted.mode) && k->wanted.size > 0)
        return check_contents(v, k);
    return 0;
}

static int check_inode(struct verifier *v, struct check *k)
{
    const struct entry *a = &k->wanted, *b = &k->had;
    bool is_gone = false;
    int status = k->base == v->tree.base ? 0 : move_to_new_bases(v, k, &is_gone);
    if (status != 0 || is_gone)
        return status;
    if ((a->mode & S_IFMT) != (b->mode & S_IFMT) || a->size != b->size) {
        differs(v, k, "type or size");
        return 0;
    }
    status = check_xattrs(v, k);
    if (status == 0)
        status = check_by_type(v, k);
    if (status != 0)
        return status;
    if (a->mode != b->mode || a->uid != b->uid || a->gid != b->gid || a->rdev != b->rdev ||
        a->mtime_ns != b->mtime_ns)
        differs(v, k, "owner, mode or time");
    check_hard_links(v, k);
    v->verdict->files += !S_ISDIR(a->mode);
    v->verdict->bytes += a->size;
    v->pool.counts->files_done = v->verdict->files;
    return 0;
}

static void postpone(struct verifier *v, struct check *take_check)
{
    list_append(&v->postponed, &take_check->job.node);
}

/* The caller becomes the owner of the check. NULL = none is left. */
static struct check *take_postponed(struct verifier *v)
{
    if (list_empty(&v->postponed))
        return NULL;
    struct check *k = CONTAINER_OF(v->postponed.next, struct check, job.node);
    list_remove(&k->job.node);
    return k;
}

/* Applies steps 2 and 3 of the rule at the top of this file. */
static void run_check(struct task_pool *c, struct task_pool_job *take_job)
{
    struct verifier *v = CONTAINER_OF(c, struct verifier, pool);
    struct check *k = CONTAINER_OF(take_job, struct check, job);
    int status = task_pool_stopped_by(c);
    if (status == 0)
        status = check_inode(v, k);
    if (status == 0) {
        free(k);
    } else if (status ==
               task_pool_stopped_by(c)) { /* another check, or a signal, has stopped the pass */
        postpone(v, k);
    } else if (has_failed_before(v, k) && !may_come_back(status)) {
        v->verdict->unread++;
        report_line("cannot compare: %s: %s", k->path, err_text(status));
        free(k);
    } else {
        k->failed_in = v->tree.base;
        postpone(v, k);
        copy_stop(c->copy, may_come_back(status) ? status : PASS_STOPPED);
    }
}

/* ---- a pass ---- */

/* The pool's main task. */
static void run_postponed(struct task_pool *c)
{
    struct verifier *v = CONTAINER_OF(c, struct verifier, pool);
    struct client_usage total = side_cluster_usage(&c->to, v->tree.dir);
    *c->counts = (struct copy_counts){
        .bytes_found = total.bytes, .files_found = total.files, .bytes_done = v->bytes_done};
    for (struct check *k = take_postponed(v); k; k = take_postponed(v))
        task_pool_add(c, &k->job);
    (void)task_pool_wait(c);
    v->bytes_done = c->counts->bytes_done;
}

/* Finds the first tree whose directory has at least this number. */
static bool find_tree(const struct site *s, uint64_t from_dir, struct rec_mirror_tree *ret)
{
    for (struct slice at = s->state.trees.raw; rec_mirror_tree_next(&at, ret);)
        if (ret->dir >= from_dir)
            return true;
    return false;
}

/* Fills the fields of the present pass. -ERR_NO_ENTRY: a round is replacing the bases, or there are
 * none. */
static int find_bases(struct verifier *v, struct mirror *m, uint64_t dir, struct err_text *why)
{
    struct rec_snapshot_info theirs, ours;
    int status = site_fetch(&m->standby, why);
    if (status == 0)
        status = site_fetch_snapshots(&m->standby, why);
    if (status == 0)
        status = site_fetch_snapshots(&m->source, why);
    if (status != 0)
        return status;
    if (!find_tree(&m->standby, dir, &v->tree) || v->tree.dir != dir ||
        !site_find_snapshot(&m->source, v->tree.source_dir, v->tree.base, &theirs) ||
        !site_find_snapshot(&m->standby, dir, v->tree.local_base, &ours))
        return err_set(ERR_NO_ENTRY, why,
                       "the clusters have no common snapshot yet; see: cairn mirror status");
    v->trees = m->standby.state.trees.raw;
    if (v->verdict->oldest_ns == 0 || v->tree.base_ns < v->verdict->oldest_ns)
        v->verdict->oldest_ns = v->tree.base_ns;
    v->source_prefix = theirs.prefix;
    v->local_prefix = ours.prefix;
    return 0;
}

static int run_pass(struct verifier *v, struct mirror *m, struct blocking_client *files,
                    uint64_t dir, struct err_text *why)
{
    int status = find_bases(v, m, dir, why);
    if (status != 0)
        return status;
    status = task_pool_run(&v->pool, files);
    if (status == 0)
        return 0;
    const char *detail = v->pool.why.text;
    return err_set((enum err) - status, why, "%s", *detail ? detail : err_text(status));
}

/* ---- the trees ---- */

struct achieved {
    uint64_t files, unread, bytes;
};

static struct achieved achieved_so_far(const struct verifier *v)
{
    return (struct achieved){v->verdict->files, v->verdict->unread, v->bytes_done};
}

static bool has_progressed(struct achieved before, struct achieved now)
{
    return now.files > before.files || now.unread > before.unread || now.bytes > before.bytes;
}

/* Runs passes until no check is postponed. Returns the result of the last pass. */
static int verify_tree(struct verifier *v, struct mirror *m, struct blocking_client *files,
                       const struct rec_mirror_tree *t, struct err_text *why)
{
    char path[PATH_MAX];
    struct check *top = check_new(site_path_of(&m->standby, t->dir, path), "");
    top->wanted.inode = t->source_dir;
    top->had.inode = t->dir;
    postpone(v, top);
    v->bytes_done = 0;

    int status = 0;
    unsigned without_progress = 0;
    while (!list_empty(&v->postponed) && without_progress < PASSES_WITHOUT_PROGRESS_MAX) {
        struct achieved before = achieved_so_far(v);
        status = run_pass(v, m, files, t->dir, why);
        if (status == -ERR_INTERRUPTED)
            break;
        without_progress = has_progressed(before, achieved_so_far(v)) ? 0 : without_progress + 1;
    }
    CHECK(status != 0 || list_empty(&v->postponed)); /* else a part that was skipped would pass */
    for (struct check *k = take_postponed(v); k; k = take_postponed(v))
        free(k);
    return status;
}

/* One tree's error does not stop the others. Returns the first error, unless a signal comes. */
static int verify_trees(struct verifier *v, struct mirror *m, const struct site *own,
                        struct blocking_client *files, struct err_text *why)
{
    struct rec_mirror_tree t = {.dir = 0};
    int first_error = 0;
    if (own->state.trees.count == 0)
        return err_set(ERR_NO_ENTRY, why,
                       "the first round has not begun; see: cairn mirror status");
    while (find_tree(own, t.dir + 1, &t)) {
        struct err_text tree_why = {""};
        int status = verify_tree(v, m, files, &t, &tree_why);
        if (status == -ERR_INTERRUPTED)
            return err_set(ERR_INTERRUPTED, why, "%s", tree_why.text);
        if (status != 0 && first_error == 0)
            first_error = err_set((enum err) - status, why, "%s", tree_why.text);
    }
    return first_error;
}

int mirror_verify(struct mirror *m, struct site *own, struct verdict_of_mirror *ret,
                  struct err_text *why)
{
    struct blocking_client *files;
    struct client_options options = {.no_cache = true, .read_ahead_bytes = 1};
    int status = site_fetch_snapshots(&m->standby, why);
    if (status == 0)
        status = site_start_session(own, options, &files, why);
    if (status != 0)
        return status;
    struct verifier *v = xcalloc(1, sizeof *v);
    *v = (struct verifier){.pool = {.source = m->source.cluster,
                                    .rate_max = own->role.rate_max,
                                    .shows_progress = m->shows_progress,
                                    .main = run_postponed},
                           .verdict = ret};
    list_init(&v->postponed);
    map_init(&v->copies, random_u64());
    map_init(&v->originals, random_u64());
    status = verify_trees(v, m, own, files, why);
    (void)blocking_stop(files);
    map_release(&v->copies);
    map_release(&v->originals);
    free(v);
    return status;
}
