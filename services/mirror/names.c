/* *Places* names during a round: makes a name at the standby lead to the copy of the inode that
 * it has in the source's pending snapshot (receive_private.h).
 *
 * Each name is one job (struct placing), and many jobs run at once as tasks. `wanted` is the
 * source's entry, and `had` is what has the name here now; mode 0 means none. A job does this:
 *
 * 1. It looks up the pair of the wanted inode. If there is none, it may *adopt* the inode that
 *    has the name, by pairing the two.
 * 2. If another inode has the name, it *parks* that inode: it moves the name into the round's
 *    work directory, where a later job can still find it.
 * 3. It gives the name to the paired inode, or creates a new inode.
 * 4. Unless the pair says that the copy is complete, it updates the file, or *walks* the
 *    directory: it compares both listings, and queues a job for each name.
 *
 * A pair's `as_of` is the snapshot as of which the copy is complete; 0 means incomplete. A
 * struct open_dir counts the unfinished jobs in a directory. When the last one ends, a walked
 * directory gets its attributes, and its pair becomes complete. A *tree* is a mirrored
 * directory, or an export below it. So for the root of an export, a job only creates or moves
 * the directory.
 *
 * Nothing that the source says is trusted: a name must be a plain one, an inode keeps its type,
 * and a directory has one place. After an error, `retry` is the source inode that the next round
 * must compare: the file if its copy exists, and otherwise its directory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "services/mirror/receive_private.h"

#include "common/base/banned.h"

enum {
    CLONE_FROM_BYTES = 4 << 20, /* a parked file of this size is a model for its successor */
    MOVE_TRIES = 3,
};

struct placing {
    struct task_pool_job job;
    struct receiver *x;
    struct open_dir *in;
    struct entry wanted, had;
    bool knows_had; /* `had` comes from a listing; else it must be looked up */
    char name[];
};

/* ---- local names ---- */

bool name_is_safe(const char *name)
{
    return *name && strlen(name) <= NAME_LENGTH_MAX && !strchr(name, '/') &&
           strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}

/* The mode is 0 if the name is free. A name that leads into a snapshot counts as free. */
int name_look(struct receiver *x, uint64_t dir, const char *name, struct entry *ret_entry)
{
    int status = inodes_look(x->to, dir, name, ret_entry);
    if (status == -ERR_NO_ENTRY || (status == 0 && inode_is_snapped(ret_entry->inode)))
        *ret_entry = (struct entry){.mode = 0};
    return status == -ERR_NO_ENTRY ? 0 : status;
}

static const char *parked_name(uint64_t inode, char ret_name[WORK_NAME_SIZE])
{
    (void)snprintf(ret_name, WORK_NAME_SIZE, "%llu", (unsigned long long)inode);
    return ret_name;
}

/* Moves a name into the work directory, under its inode number. A large file is noted in
 * x->replaced, so that a new file with this name can start as its clone (models.c). */
int name_park(struct receiver *x, uint64_t dir, const char *name, const struct entry *entry)
{
    char parked[WORK_NAME_SIZE];
    struct bytes key = {0};
    CHECK(name_is_safe(name) && entry->mode != 0);
    int status = work_dir_make(x);
    if (status == 0)
        status = inodes_rename(x->to, dir, name, x->work_dir, parked_name(entry->inode, parked),
                               RENAME_FLAG_NOREPLACE);
    if (status == -ERR_EXISTS && !S_ISDIR(entry->mode)) /* another of its names is parked */
        status = inodes_remove(x->to, dir, name, false);
    if (status == -ERR_NO_ENTRY && S_ISDIR(entry->mode)) /* another task has moved it */
        return 0;
    if (status == 0 && entry->size >= CLONE_FROM_BYTES) {
        put_u64(&key, dir);
        bytes_append(&key, name, strlen(name));
        (void)map_put_bytes(&x->replaced, bytes_slice(&key), (void *)(uintptr_t)entry->inode);
        bytes_release(&key);
    }
    return status;
}

/* For a directory that no task has parked yet. */
static int move_from_parent(struct receiver *x, uint64_t dir, const struct placing *p)
{
    struct entry parent;
    struct names all = {0};
    int status = inodes_look(x->to, dir, "..", &parent);
    if (status == 0)
        status = inodes_list(x->to, parent.inode, &all);
    size_t at = 0;
    while (at < all.count && all.items[at].entry.inode != dir)
        at++;
    if (status == 0)
        status = at == all.count ? -ERR_NO_ENTRY
                                 : inodes_rename(x->to, parent.inode, all.items[at].name,
                                                 p->in->local, p->name, RENAME_FLAG_NOREPLACE);
    names_release(&all);
    return status;
}

/* Gives the job's name to the local inode `known`: a file gets a hard link, and a directory is
 * moved. Another task may park the directory at any moment, so the tries alternate between the
 * work directory and the directory's present parent. */
static int attach(struct receiver *x, const struct placing *p, const struct entry *known)
{
    char parked[WORK_NAME_SIZE];
    CHECK(name_is_safe(p->name) && known->mode != 0);
    if (!S_ISDIR(known->mode))
        return inodes_link(x->to, p->in->local, p->name, known->inode);
    if (known->inode == x->r->tree.dir)
        return -ERR_LOOP;
    int status = -ERR_NO_ENTRY;
    for (unsigned tries = 0; status == -ERR_NO_ENTRY && tries < MOVE_TRIES; tries++)
        status = x->work_dir != 0 && tries % 2 == 0
                     ? inodes_rename(x->to, x->work_dir, parked_name(known->inode, parked),
                                     p->in->local, p->name, RENAME_FLAG_NOREPLACE)
                     : move_from_parent(x, known->inode, p);
    return status;
}

/* ---- directories ---- */

struct open_dir *open_dir_new(struct open_dir *parent, const char *name, uint64_t local,
                              const struct entry *like)
{
    struct open_dir *f = xmalloc(sizeof *f + strlen(name) + 1);
    *f = (struct open_dir){.parent = parent, .local = local, .like = *like, .pending = 1};
    memcpy(f->name, name, strlen(name) + 1);
    if (parent)
        parent->pending++;
    return f;
}

/* Sets the attributes of a directory whose jobs have all ended, and records it as complete if
 * none has failed. The top of the tree is never recorded so, because it still has the work
 * directory. Returns false after an error. */
static bool finish_walked_dir(struct receiver *x, const struct open_dir *f)
{
    uint64_t source = source_of(x, f->like.inode);
    CHECK(f->pending == 0); /* a later run skips all below a complete directory */
    int status = task_pool_stopped_by(x->pool);
    if (status == 0)
        status = inode_set_attributes(x, x->from, &f->like, f->local, NULL);
    if (status == 0 && !f->has_failed && f->local != x->r->tree.dir)
        status = pair_store(x, source, f->local, x->r->tree.pending);
    (void)map_remove(&x->busy, source);
    return receiver_judge(x, status, source, NULL, NULL);
}

/* Lowers the directory's pending count. At 0 it finishes the directory, and leaves the parent. */
void open_dir_leave(struct receiver *x, struct open_dir *take_dir)
{
    for (struct open_dir *f = take_dir, *parent; f && --f->pending == 0; f = parent) {
        parent = f->parent;
        bool is_good = (!f->is_walked || finish_walked_dir(x, f)) && !f->has_failed;
        if (parent && !is_good)
            parent->has_failed = true;
        free(f->past);
        free(f);
    }
}

/* True for the directories that the mirror itself keeps at the top of a tree: the work
 * directory, and a removed directory that still has snapshots. */
static bool is_own_name(const struct receiver *x, const struct open_dir *f,
                        const struct listed *one)
{
    return f->local == x->r->tree.dir && S_ISDIR(one->entry.mode) &&
           (one->entry.inode == x->work_dir || receive_has_kept(one->name, one->entry.inode));
}

/* Queues a job for each name of the two sorted listings. A name that only the standby has gets a
 * job with nothing wanted, which parks it. A name that the source lists twice gets one job. The
 * pool runs the newest job first, so the listings are read backwards. */
static void merge(struct receiver *x, struct open_dir *f, const struct names *wanted,
                  const struct names *had)
{
    static const struct entry nothing;
    CHECK(names_are_sorted(wanted) && names_are_sorted(had)); /* else wanted names are parked */
    for (size_t w = wanted->count, h = had->count; w > 0 || h > 0;) {
        const struct listed *want = w ? &wanted->items[w - 1] : NULL,
                            *have = h ? &had->items[h - 1] : NULL;
        int order = !want ? -1 : !have ? 1 : strcmp(want->name, have->name);
        bool is_repeat = order >= 0 && w > 1 && strcmp(want->name, want[-1].name) == 0;
        if (order >= 0 && !is_repeat)
            open_dir_place(x, f, want->name, &want->entry, order == 0 ? &have->entry : &nothing);
        else if (order < 0 && have && !is_own_name(x, f, have))
            open_dir_place(x, f, have->name, &nothing, &have->entry);
        w -= order >= 0;
        h -= order <= 0 && !is_repeat;
    }
}

/* `is_empty`: the local directory has just been created, so it need not be listed. */
void open_dir_walk(struct receiver *x, struct open_dir *take_dir, bool is_empty)
{
    struct open_dir *f = take_dir;
    struct names wanted = {0}, had = {0};
    uint64_t source = source_of(x, f->like.inode);
    CHECK(!f->is_walked && f->pending == 1);
    f->is_walked = true;
    f->is_new = is_empty;
    (void)map_put(&x->busy, source, f);
    int status = inodes_list(x->from, f->like.inode, &wanted);
    if (status == 0 && !is_empty)
        status = inodes_list(x->to, f->local, &had);
    if (receiver_judge(x, status, source, NULL, NULL))
        merge(x, f, &wanted, &had);
    else
        f->has_failed = true;
    names_release(&wanted);
    names_release(&had);
    open_dir_leave(x, f);
}

/* ---- the root of an export: another tree ---- */

/* Finds the tree that has this top directory at the source, or here. Pass 0 for the other one. */
static bool find_tree(const struct receiver *x, uint64_t source_dir, uint64_t dir,
                      struct rec_mirror_tree *ret)
{
    for (struct slice at = x->r->trees; rec_mirror_tree_next(&at, ret);)
        if (ret->source_dir == source_dir || ret->dir == dir)
            return true;
    return false;
}

/* Makes the job's name an export here, and records it as a new tree. */
static int add_tree(struct receiver *x, struct placing *p)
{
    CHECK(export_of(p->in->local) == 0 && !inode_is_snapped(p->wanted.inode));
    struct rec_mirror_tree t = {.version = 1, .source_dir = p->wanted.inode};
    int status =
        side_cluster_call(x->to,
                          MESSAGE(mirror_export, .session = x->r->session, .epoch = x->r->epoch,
                                  .parent = p->in->local, .name = slice_str(p->name)),
                          NULL);
    if (status == 0)
        status = name_look(x, p->in->local, p->name, &p->had);
    t.dir = p->had.inode;
    return status
               ? status
               : side_cluster_call(x->to,
                                   MESSAGE(mirror_tree, .session = x->r->session,
                                           .epoch = x->r->epoch, .tree = {.count = 1, .items = &t}),
                                   NULL);
}

static bool had_is_export(const struct placing *p)
{
    return p->had.mode != 0 && export_of(p->had.inode) != export_of(p->in->local);
}

/* True if the export that has the name can become the copy of a new tree. Its snapshots may be
 * those of another tenant (M19), unless both sites have had it at this place in their common
 * snapshot. */
static bool may_adopt_export(const struct receiver *x, const struct placing *p)
{
    struct rec_mirror_tree other;
    return had_is_export(p) && !find_tree(x, 0, p->had.inode, &other) &&
           (x->r->tree.method == ROUND_PAIR || !receive_has_history(x->r->snapshots, p->had.inode));
}

/* Places the root of an export. A known tree is moved to this name, and an unknown one is added.
 * Exports cannot be nested. */
static int place_export(struct receiver *x, struct placing *p)
{
    struct rec_mirror_tree t;
    if (export_of(p->in->local) != 0 || export_of(p->wanted.inode) == 0 || !S_ISDIR(p->wanted.mode))
        return -ERR_INVALID;
    bool is_known = find_tree(x, p->wanted.inode, 0, &t);
    /* A tree with a path was named by the operator, and must stay in its place. */
    if (is_known && (t.path.size != 0 || t.dir == p->had.inode))
        return t.path.size != 0 ? -ERR_INVALID : 0;
    bool may_adopt = !is_known && may_adopt_export(x, p);
    int status = p->had.mode != 0 && !may_adopt ? name_park(x, p->in->local, p->name, &p->had) : 0;
    if (status != 0)
        return status;
    return is_known ? attach(x, p, &(struct entry){.mode = S_IFDIR, .inode = t.dir})
                    : add_tree(x, p);
}

/* ---- one name ---- */

static bool is_same_type(const struct entry *a, const struct entry *b)
{
    return (a->mode & S_IFMT) == (b->mode & S_IFMT);
}

/* True if the file here may have a hard link outside the tree. Such a file must not be adopted
 * (M15): a copy must disappear with its last name in the tree, because the source reports no
 * further changes of it.
 *
 * No hard link leaves an export. In a failback (ROUND_PAIR), the source's snapshot is one that
 * the source has received, so its link count includes only the names in the tree. */
static bool may_have_outside_name(const struct receiver *x, const struct placing *p)
{
    const struct rec_mirror_tree *t = &x->r->tree;
    bool is_whole_export = t->dir == ROOT_INODE || t->path.size == 0;
    if (S_ISDIR(p->had.mode) || p->had.nlink == 1 || is_whole_export)
        return false;
    return t->method != ROUND_PAIR || p->had.nlink != p->wanted.nlink;
}

/* Pairs the inode that has the name with the wanted one, if it is suitable, and then fills
 * *pair. It may be from an interrupted run, or from a copy that came on a disk. The pair is
 * incomplete, except in a failback (ROUND_PAIR), where equal size and mtime suffice. -ERR_EXISTS
 * from pair_store means that the inode is already the copy of another one. */
static int adopt(struct receiver *x, const struct placing *p, struct pairing *pair)
{
    bool is_equal = x->r->tree.method == ROUND_PAIR && !S_ISDIR(p->had.mode) &&
                    p->had.size == p->wanted.size && p->had.mtime_ns == p->wanted.mtime_ns;
    if (!is_same_type(&p->had, &p->wanted) || had_is_export(p) || p->had.inode == x->work_dir ||
        !(is_equal || S_ISREG(p->had.mode) || S_ISDIR(p->had.mode)) || may_have_outside_name(x, p))
        return 0;
    CHECK(pair->entry.mode == 0); /* the new pair would replace the old one */
    uint64_t as_of = is_equal ? x->r->tree.pending : 0;
    int status = pair_store(x, source_of(x, p->wanted.inode), p->had.inode, as_of);
    if (status == 0)
        *pair = (struct pairing){p->had, as_of};
    return status == -ERR_EXISTS ? 0 : status;
}

/* Creates a directory, a symbolic link or a special file, with an incomplete pair. */
static int make_non_regular(struct receiver *x, const struct placing *p, struct pairing *ret_pair)
{
    struct bytes text = {0};
    int status = S_ISLNK(p->wanted.mode) ? inodes_read_link(x->from, p->wanted.inode, &text) : 0;
    if (status == 0)
        status = inodes_make(x->to, p->in->local, p->name, &p->wanted, bytes_slice(&text),
                             &ret_pair->entry);
    bytes_release(&text);
    return status ? status : pair_store(x, source_of(x, p->wanted.inode), ret_pair->entry.inode, 0);
}

/* Steps 1 to 3, except for the creation. Afterwards the name leads to the paired inode, or it is
 * free and ret_pair->entry.mode is 0. */
static int attach_pair_or_free_name(struct receiver *x, struct placing *p, struct pairing *ret_pair)
{
    bool is_surely_new =
        x->r->tree.base == 0 && p->had.mode == 0 && S_ISREG(p->wanted.mode) && p->wanted.nlink == 1;
    int status = is_surely_new ? 0 : pair_find(x, source_of(x, p->wanted.inode), ret_pair);
    if (status == 0 && ret_pair->entry.mode != 0 && !is_same_type(&ret_pair->entry, &p->wanted))
        return -ERR_INVALID;
    if (status == 0 && ret_pair->entry.mode == 0 && p->had.mode != 0)
        status = adopt(x, p, ret_pair);
    if (status != 0 || (p->had.mode != 0 && p->had.inode == ret_pair->entry.inode))
        return status;
    if (p->had.mode != 0)
        status = name_park(x, p->in->local, p->name, &p->had);
    return status == 0 && ret_pair->entry.mode != 0 ? attach(x, p, &ret_pair->entry) : status;
}

/* Adds a copy that is already complete to the progress. */
static void count_skipped(struct receiver *x, const struct entry *local)
{
    struct copy_counts *n = x->pool->counts;
    struct client_usage usage = {.bytes = local->size, .files = 1};
    if (x->r->tree.method == ROUND_CHANGES)
        return;
    if (S_ISDIR(local->mode))
        usage = side_cluster_usage(x->to, local->inode);
    n->bytes_done += usage.bytes;
    n->files_done += usage.files;
}

/* Steps 1 to 4. A round that takes only the changes skips each copy that is complete as of any
 * snapshot, because its last step updates the changed inodes (receive.c). Other rounds skip only
 * what is complete as of the pending snapshot. */
static int place_inode(struct receiver *x, struct placing *p, uint64_t *retry)
{
    struct copy_counts *n = x->pool->counts;
    struct pairing pair = {.as_of = 0};
    bool takes_changes = x->r->tree.method == ROUND_CHANGES;
    CHECK(export_of(p->wanted.inode) == x->r->prefix); /* it is in the pending snapshot */
    CHECK(map_get(&x->busy, source_of(x, p->wanted.inode)) == x);
    int status = attach_pair_or_free_name(x, p, &pair);
    bool is_new = pair.entry.mode == 0;
    if (status == 0 && (takes_changes ? pair.as_of != 0 : pair.as_of == x->r->tree.pending)) {
        count_skipped(x, &pair.entry);
        return 0;
    }
    n->bytes_found += takes_changes ? p->wanted.size : 0;
    n->files_found += takes_changes && !S_ISDIR(p->wanted.mode);
    if (status == 0 && is_new)
        status = S_ISREG(p->wanted.mode) ? file_make(x, p->in, p->name, &p->wanted)
                                         : make_non_regular(x, p, &pair);
    if (status == 0 && S_ISDIR(p->wanted.mode)) {
        open_dir_walk(x, open_dir_new(p->in, p->name, pair.entry.inode, &p->wanted), is_new);
        return 0;
    }
    if (status == 0 && pair.entry.mode != 0) {
        status = file_update(x, &p->wanted, &pair.entry, NULL);
        *retry = status != -ERR_NO_DATA ? source_of(x, p->wanted.inode) : *retry;
        if (status == 0)
            status = pair_store(x, *retry, pair.entry.inode, x->r->tree.pending);
    }
    n->files_done++;
    if (status != -ERR_NO_DATA)
        return status;
    /* The source's file is damaged, and there is no older version of it, so the name goes. */
    CHECK(name_is_safe(p->name));
    status = inodes_remove(x->to, p->in->local, p->name, false);
    return status == 0 || status == -ERR_NO_ENTRY ? -ERR_NO_DATA : status;
}

/* Runs place_inode while no other job works on the same source inode. x->busy maps that inode to
 * `x` during a job, and to the open_dir while a directory is walked. The names of one file take
 * turns. A directory that is busy already has a second name at the source, which is refused. */
static int place_alone(struct receiver *x, struct placing *p, uint64_t *retry)
{
    uint64_t source = source_of(x, p->wanted.inode);
    void *holder;
    while ((holder = map_get(&x->busy, source)) == x && !S_ISDIR(p->wanted.mode))
        task_line_wait(x->to->tasks, &x->line);
    if (holder)
        return -ERR_LOOP;
    (void)map_put(&x->busy, source, x);
    int status = place_inode(x, p, retry);
    if (map_get(&x->busy, source) == x)
        (void)map_remove(&x->busy, source);
    task_line_call(&x->line);
    return status;
}

static int place_name(struct receiver *x, struct placing *p, uint64_t *retry)
{
    /* Another task may have moved a directory since the listing, so its name is looked up again. */
    bool is_sure = p->knows_had && !S_ISDIR(p->had.mode);
    int status = !name_is_safe(p->name) ? -ERR_INVALID
                 : is_sure              ? 0
                                        : name_look(x, p->in->local, p->name, &p->had);
    if (status != 0)
        return status;
    if (p->wanted.mode == 0)
        return p->had.mode != 0 ? name_park(x, p->in->local, p->name, &p->had) : 0;
    /* In a snapshot, only the root of an export has a live inode number. All other inode numbers
     * have the snapshot's prefix in the place of the export's. */
    if (!inode_is_snapped(p->wanted.inode))
        return place_export(x, p);
    return export_of(p->wanted.inode) == x->r->prefix ? place_alone(x, p, retry) : -ERR_INVALID;
}

static void place(struct task_pool *c, struct task_pool_job *take_job)
{
    struct placing *p = CONTAINER_OF(take_job, struct placing, job);
    uint64_t retry = source_of(p->x, p->in->like.inode);
    int status = task_pool_stopped_by(c) ? task_pool_stopped_by(c) : place_name(p->x, p, &retry);
    if (status != 0 && S_ISDIR(p->wanted.mode) && !inode_is_snapped(p->wanted.inode))
        receiver_miss_export(p->x, status, p->in, p->name);
    if (!receiver_judge(p->x, status, retry, p->in, p->name))
        p->in->has_failed = true;
    open_dir_leave(p->x, p->in);
    free(p);
}

/* Queues the job for one name. `had` is NULL if the job must look it up. */
void open_dir_place(struct receiver *x, struct open_dir *in, const char *name,
                    const struct entry *wanted, const struct entry *had)
{
    struct placing *p = xmalloc(sizeof *p + strlen(name) + 1);
    *p = (struct placing){
        .job.run = place, .x = x, .in = in, .wanted = *wanted, .knows_had = had != NULL};
    if (had)
        p->had = *had;
    memcpy(p->name, name, strlen(name) + 1);
    CHECK(in->pending > 0); /* it has not been recorded as complete */
    in->pending++;
    task_pool_add(x->pool, &p->job);
}
