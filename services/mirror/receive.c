/* Runs one round for one *tree*, which is a mirrored directory or an export below it
 * (receive.h).
 *
 * The *base* is the source's snapshot of the last finished round, and the *pending* snapshot is
 * the one to copy now. A variable named `source` is a live inode number of the source. A pair's
 * `as_of` is the snapshot as of which the copy is complete; 0 means incomplete. It names the
 * pending snapshot only when the copy is synced, so a later run may skip that copy.
 *
 * receive_whole walks the whole tree (names.c). receive_changes visits only the changes since
 * the base. That is enough, because the tree equals the base, apart from an interrupted run of
 * this round, and each of its inodes has a pair. Each step runs many jobs at once, and waits for
 * all:
 *
 * 1. Each name that may have changed is *parked*: moved into a work directory. All names that
 *    remain in the tree are then correct.
 * 2. The changed names are *placed*: they get their inodes, but only in directories that are in
 *    the tree. So nothing is read of a directory that has left the source's tree, and no move
 *    makes a cycle. An inode without a pair is copied, with all below it.
 * 3. What is still parked has left the tree, and is removed (work_dir.c). Its pairs go with it.
 * 4. The inodes that remain get their changed chunks and attributes.
 *
 * An error that concerns only one name does not end the round. Its inode becomes a *retry*,
 * which the next round compares in full. */
#include "admin/requests/admin.h"
#include "services/mirror/receive_private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/escape.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { PATH_SHOWN_MAX = 16 }; /* names */

/* ---- pairs and errors ---- */

/* Finds the copy of a source inode. ret->entry.mode is 0 if there is none. */
int pair_find(struct receiver *x, uint64_t source, struct pairing *ret)
{
    struct bytes reply = {0};
    struct msg_mirror_find_r r = {.as_of = 0};
    int status = side_cluster_call(
        x->to, MESSAGE(mirror_find, .tree = x->r->tree.dir, .source = source), &reply);
    status = status ? status : decode_mirror_find_r(bytes_slice(&reply), &r);
    cluster_entry(&r.attr, &ret->entry);
    ret->as_of = r.as_of;
    bytes_release(&reply);
    return status;
}

int pair_store(struct receiver *x, uint64_t source, uint64_t local, uint64_t as_of)
{
    CHECK(as_of == 0 || as_of == x->r->tree.pending);
    return side_cluster_call(x->to,
                             MESSAGE(mirror_pair, .session = x->r->session, .epoch = x->r->epoch,
                                     .tree = x->r->tree.dir, .source = source, .inode = local,
                                     .as_of = as_of),
                             NULL);
}

static bool concerns_one_name(int status)
{
    return status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK || status == -ERR_NO_DATA ||
           status == -ERR_INVALID || status == -ERR_NAME_TOO_LONG || status == -ERR_RANGE ||
           status == -ERR_TOO_MANY_LINKS || status == -ERR_FILE_TOO_BIG || status == -ERR_LOOP ||
           status == -ERR_NOT_SUPPORTED || status == -ERR_PERMISSION || status == -ERR_EXISTS;
}

static const char *reason_of(int status)
{
    switch (-status) {
    case ERR_CORRUPT:
    case ERR_LOST_CHUNK:
    case ERR_NO_DATA:
        return "damaged at the source; run there: cairn damage ls";
    case ERR_NO_SPACE:
        return "this cluster is full; add disks, or remove snapshots";
    case ERR_FILE_TOO_BIG:
        return "too large for the free space of this cluster; add disks, or remove snapshots";
    case ERR_RANGE:
        return "over a limit; an export needs one of the few directories with snapshots";
    default:
        return err_text(status);
    }
}

/* Appends the path of a local directory. That lists each parent, so it is only for an error. */
static void append_path(struct receiver *x, uint64_t dir, unsigned depth, struct bytes *path)
{
    struct entry parent;
    struct names all = {0};
    if (dir == ROOT_INODE || depth == PATH_SHOWN_MAX || inodes_look(x->to, dir, "..", &parent) != 0)
        return;
    append_path(x, parent.inode, depth + 1, path);
    (void)inodes_list(x->to, parent.inode, &all);
    for (const struct listed *one = all.items; one < all.items + all.count; one++)
        if (one->entry.inode == dir) {
            bytes_append(path, "/", 1);
            bytes_append(path, one->name, strlen(one->name));
        }
    names_release(&all);
}

static void describe(struct receiver *x, const struct open_dir *in, const char *name,
                     uint64_t source, int status, struct err_text *ret)
{
    char dir[80], file[64];
    struct bytes path = {0};
    const char *what = reason_of(status);
    if (name && !may_come_back(status))
        append_path(x, in->local, 0, &path);
    if (name)
        (void)err_set(ERR_IO, ret, "%s/%s: %s", escape_text(bytes_slice(&path), dir, sizeof dir),
                      escape_text(slice_str(name), file, sizeof file), what);
    else
        (void)err_set(ERR_IO, ret, "inode %llu of the source: %s", (unsigned long long)source,
                      what);
    bytes_release(&path);
}

/* Counts an export that could not be placed. The first one replaces a failed file in r->failure. */
void receiver_miss_export(struct receiver *x, int status, const struct open_dir *in,
                          const char *name)
{
    if (concerns_one_name(status) && x->r->missing++ == 0)
        describe(x, in, name, 0, status, &x->r->failure);
}

/* Handles the result of one job, and returns true if `status` is 0. An error that concerns only
 * one name is counted, and the source inode `retry` is recorded for the next round. Any other
 * error stops the pool. `in` and `name` are for the message, and may be NULL. */
bool receiver_judge(struct receiver *x, int status, uint64_t retry, const struct open_dir *in,
                    const char *name)
{
    struct receipt *r = x->r;
    if (status == 0 || task_pool_stopped_by(x->pool))
        return status == 0;
    if (!concerns_one_name(status)) {
        copy_stop(x->pool->copy, status);
        describe(x, in, name, retry, status, &x->pool->why);
        return false;
    }
    if (r->failed++ == 0 && r->missing == 0)
        describe(x, in, name, retry, status, &r->failure);
    x->pool->counts->failed++;
    bool is_known = false;
    for (size_t at = 0; at < r->retries.size && !is_known; at += sizeof retry)
        is_known = load_u64(r->retries.data + at) == retry;
    if (!is_known && r->retries.size < MIRROR_RETRIES_MAX * sizeof retry)
        put_u64(&r->retries, retry);
    return false;
}

/* ---- the changes, by inode ---- */

struct changed_inode {
    struct task_pool_job job;
    struct receiver *x;
    uint64_t source;
    struct entry entry; /* mode 0: only its names have changed, or it is a retry */
    struct bytes chunks;
    bool is_whole;      /* all its chunks or names must be compared */
    struct names names; /* each with what it leads to; sorted */
    uint64_t local;     /* of a directory with such names; 0 = it has no pair, or they are placed */
    bool is_in_tree;
};

static struct changed_inode *changed_find_or_add(struct receiver *x, struct map *all,
                                                 uint64_t source)
{
    struct changed_inode *one = map_get(all, source);
    if (!one) {
        one = xcalloc(1, sizeof *one);
        *one = (struct changed_inode){.x = x, .source = source};
        (void)map_put(all, source, one);
    }
    return one;
}

static void drop_repeats(struct names *n)
{
    size_t kept = 0;
    names_sort(n);
    for (size_t i = 0; i < n->count; i++)
        if (kept > 0 && strcmp(n->items[kept - 1].name, n->items[i].name) == 0)
            free(n->items[i].name);
        else
            n->items[kept++] = n->items[i];
    n->count = kept;
}

/* Groups the source's changes, the retries and the standby's damaged files by source inode. */
static void gather(struct receiver *x, struct map *all)
{
    struct rec_changed c;
    struct entry entry;
    for (struct slice at = x->r->changes; rec_changed_next(&at, &c);) {
        struct changed_inode *one = changed_find_or_add(x, all, c.inode);
        cluster_entry(&c.attr, &entry);
        if (c.kind == CHANGED_NAME) {
            names_add(&one->names, (const char *)c.name.data, c.name.size, &entry);
            continue;
        }
        one->entry = entry;
        one->is_whole |= c.kind == CHANGED_CHUNKS;
        if (c.kind == CHANGED_CHUNK)
            put_u32(&one->chunks, c.index);
    }
    for (size_t at = 0; at + sizeof(uint64_t) <= x->r->tree.retries.size; at += sizeof(uint64_t))
        changed_find_or_add(x, all, load_u64(x->r->tree.retries.data + at))->is_whole = true;
    MAP_EACH(e, &x->damaged)
        changed_find_or_add(x, all, e->key)->is_whole = true;
    MAP_EACH(e, all)
        drop_repeats(&((struct changed_inode *)e->value)->names);
}

/* Runs a job for each changed inode that `applies` selects, and waits for all jobs. */
static int run_for_each(struct receiver *x, struct map *all,
                        bool (*applies)(const struct changed_inode *one),
                        void (*run)(struct task_pool *c, struct task_pool_job *job))
{
    MAP_EACH(e, all) {
        struct changed_inode *one = e->value;
        one->job.run = run;
        if (applies(one))
            task_pool_add(x->pool, &one->job);
    }
    return task_pool_wait(x->pool);
}

/* ---- 1. parking ---- */

struct parking {
    struct task_pool_job job;
    const struct changed_inode *dir;
    const char *name;
};

static void park(struct task_pool *c, struct task_pool_job *take_job)
{
    struct parking *p = CONTAINER_OF(take_job, struct parking, job);
    struct receiver *x = p->dir->x;
    struct entry had = {.mode = 0};
    int status = 0;
    if (!task_pool_stopped_by(c) && name_is_safe(p->name))
        status = name_look(x, p->dir->local, p->name, &had);
    if (status == 0 && had.mode != 0)
        status = name_park(x, p->dir->local, p->name, &had);
    (void)receiver_judge(x, status, p->dir->source, NULL, NULL);
    free(p);
}

static bool has_names(const struct changed_inode *one)
{
    return one->names.count > 0;
}

static void park_names(struct task_pool *c, struct task_pool_job *job)
{
    struct changed_inode *dir = CONTAINER_OF(job, struct changed_inode, job);
    struct pairing pair;
    if (task_pool_stopped_by(c) ||
        !receiver_judge(dir->x, pair_find(dir->x, dir->source, &pair), dir->source, NULL, NULL) ||
        !S_ISDIR(pair.entry.mode))
        return;
    dir->local = pair.entry.inode;
    for (size_t i = 0; i < dir->names.count; i++) {
        struct parking *p = xmalloc(sizeof *p);
        *p = (struct parking){.job.run = park, .dir = dir, .name = dir->names.items[i].name};
        task_pool_add(c, &p->job);
    }
}

/* ---- 2. placing ---- */

/* Follows ".." to learn whether a local directory is below the top of the tree, and not parked. */
static int is_in_tree(struct receiver *x, uint64_t dir, bool *ret_is)
{
    struct entry at = {.inode = dir};
    int status = 0;
    while (status == 0 && at.inode != x->r->tree.dir && at.inode != x->work_dir &&
           at.inode != ROOT_INODE)
        status = inodes_look(x->to, at.inode, "..", &at);
    *ret_is = status == 0 && at.inode == x->r->tree.dir;
    return status;
}

static bool awaits_names(const struct changed_inode *one)
{
    return one->local != 0;
}

/* No name moves while these jobs run, so each result is still true when all have ended. */
static void mark_if_in_tree(struct task_pool *c, struct task_pool_job *job)
{
    struct changed_inode *dir = CONTAINER_OF(job, struct changed_inode, job);
    if (!task_pool_stopped_by(c))
        (void)receiver_judge(dir->x, is_in_tree(dir->x, dir->local, &dir->is_in_tree), dir->source,
                             NULL, NULL);
}

static void place_names(struct receiver *x, struct changed_inode *dir)
{
    CHECK(dir->is_in_tree && has_names(dir));
    struct open_dir *f =
        open_dir_new(NULL, "", dir->local, &(struct entry){.inode = snapped(x, dir->source)});
    for (const struct listed *one = dir->names.items; one < dir->names.items + dir->names.count;
         one++)
        if (one->entry.mode != 0)
            open_dir_place(x, f, one->name, &one->entry, NULL);
    dir->local = 0;
    open_dir_leave(x, f);
}

/* Works in waves: it finds the changed directories that are in the tree, and places their names.
 * That may move parked directories back into the tree, which the next wave then finds. */
static int place_all(struct receiver *x, struct map *all)
{
    int status = 0;
    for (bool has_placed = true; has_placed && status == 0; status = task_pool_wait(x->pool)) {
        has_placed = false;
        if (run_for_each(x, all, awaits_names, mark_if_in_tree) != 0)
            break;
        MAP_EACH(e, all) {
            struct changed_inode *dir = e->value;
            if (dir->local == 0 || !dir->is_in_tree)
                continue;
            place_names(x, dir);
            has_placed = true;
        }
    }
    return task_pool_stopped_by(x->pool);
}

static int walk(struct receiver *x, uint64_t source, uint64_t local)
{
    struct entry like;
    if (receiver_judge(x, inodes_stat(x->from, snapped(x, source), &like), source, NULL, NULL))
        open_dir_walk(x, open_dir_new(NULL, "", local, &like), false);
    return task_pool_wait(x->pool);
}

/* Walks each directory that must be compared in full. They may be nested, so one at a time. */
static int retry_directories(struct receiver *x, struct map *all)
{
    MAP_EACH(e, all) {
        const struct changed_inode *one = e->value;
        struct pairing pair = {.as_of = 0};
        bool is_there = false;
        int status =
            one->is_whole && !task_pool_stopped_by(x->pool) ? pair_find(x, one->source, &pair) : 0;
        if (status == 0 && S_ISDIR(pair.entry.mode))
            status = is_in_tree(x, pair.entry.inode, &is_there);
        if (receiver_judge(x, status, one->source, NULL, NULL) && is_there)
            (void)walk(x, one->source, pair.entry.inode);
    }
    return task_pool_stopped_by(x->pool);
}

/* ---- 4. updating ---- */

static bool has_changed(const struct changed_inode *one)
{
    return one->entry.mode != 0 || one->is_whole || has_names(one);
}

/* Skips a file that an interrupted run has already completed. A directory is never skipped,
 * because step 1 may have changed its mtime again. */
static int update_inode(struct receiver *x, struct changed_inode *one)
{
    struct pairing pair;
    uint64_t pending = x->r->tree.pending;
    CHECK(x->work_dir == 0); /* what has left the tree has lost its pair in step 3 */
    int status = pair_find(x, one->source, &pair);
    if (status != 0 || pair.entry.mode == 0 || (pair.as_of == pending && !S_ISDIR(pair.entry.mode)))
        return status;
    if (one->entry.mode == 0)
        status = inodes_stat(x->from, snapped(x, one->source), &one->entry);
    if (status != 0 || (one->entry.mode & S_IFMT) != (pair.entry.mode & S_IFMT))
        return status ? status : -ERR_INVALID;
    bool is_whole = one->is_whole || pair.as_of == 0;
    uint64_t bytes = is_whole ? UINT64_MAX : one->chunks.size / sizeof(uint32_t) * CHUNK_SIZE;
    x->pool->counts->bytes_found += bytes < one->entry.size ? bytes : one->entry.size;
    status = file_update(x, &one->entry, &pair.entry, is_whole ? NULL : &one->chunks);
    /* The pair is updated only where a repeat would have to compare data. */
    bool is_costly = S_ISREG(pair.entry.mode) && bytes > 0;
    return status == 0 && is_costly ? pair_store(x, one->source, pair.entry.inode, pending)
                                    : status;
}

static void update(struct task_pool *c, struct task_pool_job *job)
{
    struct changed_inode *one = CONTAINER_OF(job, struct changed_inode, job);
    if (!task_pool_stopped_by(c))
        (void)receiver_judge(one->x, update_inode(one->x, one), one->source, NULL, NULL);
}

/* ---- the round ---- */

/* For a step that the whole tree needs. A retry would not make up for the changes that it skips, so
 * any error ends the round. */
static bool require(struct receiver *x, int status)
{
    if (status != 0 && !task_pool_stopped_by(x->pool)) {
        describe(x, NULL, NULL, x->r->tree.source_dir, status, &x->pool->why);
        copy_stop(x->pool->copy, status);
    }
    return status == 0;
}

static void receive_changes(struct receiver *x)
{
    struct map all;
    map_init(&all, random_u64());
    CHECK(x->r->tree.retries.size < MIRROR_RETRIES_MAX * sizeof(uint64_t)); /* none was dropped */
    gather(x, &all);
    x->pool->counts->is_listing = true;
    int status = run_for_each(x, &all, has_names, park_names);
    if (status == 0)
        status = place_all(x, &all);
    if (status == 0)
        status = retry_directories(x, &all);
    if (status == 0)
        status = work_dir_remove(x);
    x->pool->counts->is_listing = false;
    if (status == 0)
        (void)run_for_each(x, &all, has_changed, update);
    MAP_EACH(e, &all) {
        bytes_release(&((struct changed_inode *)e->value)->chunks);
        names_release(&((struct changed_inode *)e->value)->names);
    }
    map_release_and_free(&all);
}

static void receive_whole(struct receiver *x)
{
    const struct rec_mirror_tree *t = &x->r->tree;
    struct client_usage total = side_cluster_usage(x->from, t->source_dir);
    x->pool->counts->bytes_found = total.bytes;
    x->pool->counts->files_found = total.files;
    if (require(x, pair_store(x, t->source_dir, t->dir, 0)) && walk(x, t->source_dir, t->dir) == 0)
        (void)work_dir_remove(x);
}

/* Sets the attributes of the top directory last, because the work directory has changed its
 * mtime. */
static int finish_top(struct receiver *x)
{
    struct entry like;
    int status = inodes_stat(x->from, snapped(x, x->r->tree.source_dir), &like);
    return status ? status : inode_set_attributes(x, x->from, &like, x->r->tree.dir, NULL);
}

static void receive(struct task_pool *c)
{
    struct receiver x = {
        .r = CONTAINER_OF(c, struct receipt, pool), .pool = c, .from = &c->from, .to = &c->to};
    uint64_t top = x.r->tree.source_dir;
    map_init(&x.busy, random_u64());
    map_init(&x.replaced, random_u64());
    map_init(&x.damaged, random_u64());
    for (size_t at = 0; at < x.r->damaged.size; at += sizeof(struct damaged_copy)) {
        struct damaged_copy *one = (void *)(uintptr_t)(x.r->damaged.data + at);
        (void)map_put(&x.damaged, one->source, one);
    }
    task_line_init(&x.line);
    models_begin(&x);
    if (require(&x, work_dir_find(&x)))
        (x.r->tree.method == ROUND_CHANGES ? receive_changes : receive_whole)(&x);
    if (task_pool_wait(c) == 0)
        (void)receiver_judge(&x, finish_top(&x), top, NULL, NULL);
    CHECK(x.busy.count == 0); /* each directory that was walked has been finished */
    CHECK((x.r->failed == 0) == (x.r->retries.size == 0)); /* the next round sees a failure */
    map_release(&x.busy);
    map_release(&x.replaced);
    map_release(&x.damaged);
    models_end(&x);
}

int receive_tree(struct receipt *r, struct blocking_client *receiver)
{
    CHECK(r->prefix >= PREFIX_SNAPSHOTS && r->prefix < PREFIX_SNAP_DIRS); /* no live source */
    r->pool.main = receive;
    return task_pool_run(&r->pool, receiver);
}
