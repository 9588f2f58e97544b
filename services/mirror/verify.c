/* Compares the *bases* of each tree: the last snapshot that both sites have (verify.h).
 *
 * Neither snapshot changes, so a difference is always real. But a round may replace both, and then
 * reads fail. So after an error the comparison resumes at the same inodes, in the newest bases. It
 * reports an error only if that occurs again in the same bases. */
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

enum { STOP_AND_LOOK = -ERR_ASK_AGAIN, TRIES_MAX = 5 };

struct verifier {
    struct crew crew;
    struct verdict_of_mirror *verdict;
    struct rec_mirror_tree tree;
    struct slice trees; /* the records of all */
    uint16_t source_prefix, local_prefix;
    struct list left;             /* of struct check */
    struct map copies, originals; /* of files with several names */
    uint64_t bytes_done;          /* before the crew's last start */
};

/* One inode, with its names or its contents. */
struct check {
    struct crew_job job;
    struct entry wanted, had;
    uint64_t base;      /* of which these entries are */
    uint64_t failed_in; /* the base of its last error */
    uint64_t reached;   /* the contents are equal up to here */
    char path[];
};

static void run(struct crew *c, struct crew_job *take_job);

static struct check *check_new(const char *dir, const char *name)
{
    size_t size = strlen(dir) + strlen(name) + 2;
    struct check *k = xcalloc(1, sizeof *k + size);
    k->job.run = run;
    (void)snprintf(k->path, size, "%s%s%s", dir, *name && strcmp(dir, "/") != 0 ? "/" : "", name);
    return k;
}

static void differs(struct verifier *v, const struct check *k, const char *how)
{
    v->verdict->differing++;
    report_item("differs: %s: %s", k->path, how);
}

/* ---- one inode ---- */

static int check_xattrs(struct verifier *v, const struct check *k)
{
    struct side *from = &v->crew.from, *to = &v->crew.to;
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
    struct side *from = &v->crew.from, *to = &v->crew.to;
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

static int check_contents(struct verifier *v, struct check *k)
{
    struct side *from = &v->crew.from, *to = &v->crew.to;
    struct patch p = {
        .c = v->crew.copy, .size = k->wanted.size, .only_compares = true, .reached = k->reached};
    bool is_damaged = false; /* twice, because a round may have removed the snapshot */
    CHECK(S_ISREG(k->had.mode) && k->had.size == p.size); /* else a longer copy would pass */
    int status = inodes_open(from, k->wanted.inode, &p.from);
    if (status != 0)
        return status;
    status = inodes_open(to, k->had.inode, &p.to);
    if (status == 0) {
        status = patch_range(&p, k->reached, p.size);
        is_damaged = (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK) && !p.from->is_unread &&
                     k->failed_in == v->tree.base;
        inodes_close(p.to);
    }
    inodes_close(p.from);
    k->reached = p.reached / CHUNK_SIZE * CHUNK_SIZE;
    if (status != COPY_DIFFERS && !is_damaged)
        return status;
    differs(v, k, is_damaged ? "damaged here" : "contents");
    return 0;
}

/* The link counts may differ: the source counts names outside the tree, too. */
static void check_hard_links(struct verifier *v, const struct check *k)
{
    if (S_ISDIR(k->had.mode) || (k->wanted.nlink == 1 && k->had.nlink == 1))
        return;
    uint64_t copy =
        (uintptr_t)map_put(&v->copies, k->wanted.inode, (void *)(uintptr_t)k->had.inode);
    uint64_t original =
        (uintptr_t)map_put(&v->originals, k->had.inode, (void *)(uintptr_t)k->wanted.inode);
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

/* A snapshot here hides the roots of exports, and the source shows them. */
static void check_name(struct verifier *v, const struct check *dir, const char *name,
                       const struct listed *wanted, const struct listed *had)
{
    struct check *k = check_new(dir->path, name);
    bool is_top = number_of_inode(dir->had.inode) == number_of_inode(v->tree.dir);
    if (wanted && had) {
        k->wanted = wanted->entry;
        k->had = had->entry;
        k->base = dir->base;
        crew_add(&v->crew, &k->job);
        return;
    }
    uint64_t local = had ? inode_with_prefix(had->entry.inode, export_of(v->tree.dir)) : 0;
    if (wanted ? inode_is_snapped(wanted->entry.inode) || !has_tree_of(v, wanted->entry.inode)
               : !is_top || !receive_has_kept(name, local))
        differs(v, k, wanted ? "missing here" : "missing at the source");
    free(k);
}

static int check_names(struct verifier *v, const struct check *k)
{
    struct side *from = &v->crew.from, *to = &v->crew.to;
    struct names wanted = {0}, had = {0};
    int status = inodes_list(from, k->wanted.inode, &wanted);
    if (status == 0)
        status = inodes_list(to, k->had.inode, &had);
    CHECK(names_are_sorted(&wanted) && names_are_sorted(&had));
    for (size_t w = 0, h = 0; status == 0 && (w < wanted.count || h < had.count);) {
        int order = w == wanted.count ? 1
                    : h == had.count  ? -1
                                      : strcmp(wanted.items[w].name, had.items[h].name);
        check_name(v, k, order <= 0 ? wanted.items[w].name : had.items[h].name,
                   order <= 0 ? &wanted.items[w] : NULL, order >= 0 ? &had.items[h] : NULL);
        w += order <= 0;
        h += order >= 0;
    }
    names_release(&wanted);
    names_release(&had);
    return status;
}

/* ---- a job ---- */

/* Returns 1 if the inode has left the tree since the last base. */
static int follow_base(struct verifier *v, struct check *k)
{
    struct entry had, wanted;
    if (k->base == v->tree.base)
        return 0;
    int status = inodes_stat(&v->crew.to, inode_with_prefix(k->had.inode, v->local_prefix), &had);
    if (status == -ERR_NO_ENTRY &&
        inodes_stat(&v->crew.to, inode_with_prefix(v->tree.dir, v->local_prefix), &had) == 0)
        return 1;
    if (status == 0)
        status = inodes_stat(&v->crew.from, inode_with_prefix(k->wanted.inode, v->source_prefix),
                             &wanted);
    if (status == 0) {
        k->wanted = wanted;
        k->had = had;
        k->base = v->tree.base;
    }
    return status;
}

static int check_inode(struct verifier *v, struct check *k)
{
    const struct entry *a = &k->wanted, *b = &k->had;
    int status = follow_base(v, k);
    if (status != 0)
        return status < 0 ? status : 0;
    if ((a->mode & S_IFMT) != (b->mode & S_IFMT) || a->size != b->size) {
        differs(v, k, "type or size");
        return 0;
    }
    status = check_xattrs(v, k);
    if (status == 0)
        status = S_ISDIR(a->mode)              ? check_names(v, k)
                 : S_ISLNK(a->mode)            ? check_link_target(v, k)
                 : S_ISREG(a->mode) && a->size ? check_contents(v, k)
                                               : 0;
    if (status != 0)
        return status;
    if (a->mode != b->mode || a->uid != b->uid || a->gid != b->gid || a->rdev != b->rdev ||
        a->mtime_ns != b->mtime_ns)
        differs(v, k, "owner, mode or time");
    check_hard_links(v, k);
    v->verdict->files += !S_ISDIR(a->mode);
    v->verdict->bytes += a->size;
    v->crew.counts->files_done = v->verdict->files;
    return 0;
}

static void run(struct crew *c, struct crew_job *take_job)
{
    struct verifier *v = CONTAINER_OF(c, struct verifier, crew);
    struct check *k = CONTAINER_OF(take_job, struct check, job);
    int status = crew_stopped_by(c) ? crew_stopped_by(c) : check_inode(v, k);
    bool is_own = status != 0 && status != crew_stopped_by(c);
    bool is_final = is_own && k->failed_in == v->tree.base && !may_come_back(status);
    if (is_final) {
        v->verdict->unread++;
        report_line("cannot compare: %s: %s", k->path, err_text(status));
    }
    if (status == 0 || is_final) {
        free(k);
        return;
    }
    k->failed_in = is_own ? v->tree.base : k->failed_in;
    list_append(&v->left, &k->job.node);
    copy_stop(c->copy, may_come_back(status) ? status : STOP_AND_LOOK);
}

static void resume(struct crew *c)
{
    struct verifier *v = CONTAINER_OF(c, struct verifier, crew);
    struct client_usage total = side_cluster_usage(&c->to, v->tree.dir);
    *c->counts = (struct copy_counts){
        .bytes_found = total.bytes, .files_found = total.files, .bytes_done = v->bytes_done};
    while (!list_empty(&v->left)) {
        struct crew_job *job = CONTAINER_OF(v->left.next, struct crew_job, node);
        list_remove(&job->node);
        crew_add(c, job);
    }
    (void)crew_wait(c);
    v->bytes_done = c->counts->bytes_done;
}

/* ---- the trees ---- */

static bool find_tree(const struct site *s, uint64_t from_dir, struct rec_mirror_tree *ret)
{
    for (struct slice at = s->state.trees.raw; rec_mirror_tree_next(&at, ret);)
        if (ret->dir >= from_dir)
            return true;
    return false;
}

/* -ERR_NO_ENTRY: a round is replacing them, or there are none. */
static int find_bases(struct verifier *v, struct mirror *m, uint64_t dir, struct err_text *why)
{
    struct rec_snapshot_info theirs, ours;
    int status = site_fetch(&m->standby, why);
    if (status == 0 && (status = site_fetch_snapshots(&m->standby, why)) == 0)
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

static int verify_tree(struct verifier *v, struct mirror *m, struct blocking_client *files,
                       const struct rec_mirror_tree *t, struct err_text *why)
{
    char path[PATH_MAX];
    struct check *top = check_new(site_path_of(&m->standby, t->dir, path), "");
    uint64_t dir = top->had.inode = t->dir;
    int status = 0;
    top->wanted.inode = t->source_dir;
    list_append(&v->left, &top->job.node);
    v->bytes_done = 0;
    for (unsigned tries = 0;
         !list_empty(&v->left) && tries < TRIES_MAX && status != -ERR_INTERRUPTED;) {
        uint64_t before = v->verdict->files + v->verdict->unread + v->bytes_done;
        status = find_bases(v, m, dir, why);
        if (status == 0 && (status = crew_run(&v->crew, files)) != 0)
            (void)err_set((enum err) - status, why, "%s",
                          *v->crew.why.text ? v->crew.why.text : err_text(status));
        tries = v->verdict->files + v->verdict->unread + v->bytes_done > before ? 0 : tries + 1;
    }
    while (!list_empty(&v->left)) {
        struct check *k = CONTAINER_OF(v->left.next, struct check, job.node);
        list_remove(&k->job.node);
        free(k);
    }
    return status;
}

int mirror_verify(struct mirror *m, struct site *own, struct verdict_of_mirror *ret,
                  struct err_text *why)
{
    struct blocking_client *files;
    struct client_options options = {.no_cache = true, .read_ahead_bytes = 1};
    int status = site_fetch_snapshots(&m->standby, why);
    if (status != 0 || (status = site_start_session(own, options, &files, why)) != 0)
        return status;
    struct verifier *v = xcalloc(1, sizeof *v);
    *v = (struct verifier){.crew = {.source = m->source.cluster,
                                    .rate_max = own->role.rate_max,
                                    .shows_progress = m->shows_progress,
                                    .main = resume},
                           .verdict = ret};
    list_init(&v->left);
    map_init(&v->copies, random_u64());
    map_init(&v->originals, random_u64());
    struct rec_mirror_tree t = {.dir = 0};
    if (own->state.trees.count == 0)
        status =
            err_set(ERR_NO_ENTRY, why, "the first round has not begun; see: cairn mirror status");
    while (status != -ERR_INTERRUPTED && find_tree(own, t.dir + 1, &t)) {
        struct err_text its = {""};
        int result = verify_tree(v, m, files, &t, &its);
        if (result != 0 && (status == 0 || result == -ERR_INTERRUPTED))
            status = err_set((enum err) - result, why, "%s", its.text);
    }
    (void)blocking_stop(files);
    map_release(&v->copies);
    map_release(&v->originals);
    free(v);
    return status;
}
