/* The work directory of a round (receive_private.h). It lies at the top of the *tree*, which is
 * the mirrored directory or export that the round is updating.
 *
 * A round *parks* a name that may have changed by moving it into the work directory, and takes
 * the inode out again if the source still has it. So whatever remains at the end was removed at
 * the source. work_dir_remove deletes all of it before the round takes its snapshot. Each name
 * is one job, and a directory is removed when the jobs of its contents have ended.
 *
 * Two kinds of directory are *kept* instead, under the name .cairn-removed-INODE at the top of
 * the tree: one that has snapshots here, and the root of an export, which is a tree of its own. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "services/mirror/receive_private.h"

#include "common/base/banned.h"

/* The users of the source do not know the number x->r->work, so none of their names can collide. */
static const char *work_name(const struct receiver *x, char ret_name[WORK_NAME_SIZE])
{
    (void)snprintf(ret_name, WORK_NAME_SIZE, ".cairn-mirror-%016llx",
                   (unsigned long long)x->r->work);
    return ret_name;
}

/* Sets x->work_dir if an interrupted round has left one, and to 0 otherwise. */
int work_dir_find(struct receiver *x)
{
    char name[WORK_NAME_SIZE];
    struct entry found = {.inode = 0};
    int status = name_look(x, x->r->tree.dir, work_name(x, name), &found);
    x->work_dir = found.inode;
    return status;
}

/* Creates the work directory if there is none. Other tasks wait while one does that. */
int work_dir_make(struct receiver *x)
{
    char name[WORK_NAME_SIZE];
    struct entry made;
    while (x->makes_work_dir)
        task_line_wait(x->to->tasks, &x->line);
    if (x->work_dir != 0)
        return 0;
    x->makes_work_dir = true;
    int status = inodes_make(x->to, x->r->tree.dir, work_name(x, name),
                             &(struct entry){.mode = S_IFDIR}, slice_of(NULL, 0), &made);
    x->work_dir = status == 0 ? made.inode : 0;
    x->makes_work_dir = false;
    task_line_call(&x->line);
    return status;
}

/* ---- removing it ---- */

struct removal {
    struct task_pool_job job;
    struct receiver *x;
    struct removal *parent; /* counts it as pending; or NULL */
    uint64_t dir;           /* that has its name */
    struct entry entry;
    size_t pending; /* unfinished removals in it, plus 1 until its own job has run */
    char name[];
};

const char *receive_kept_name(uint64_t dir, char ret_name[KEPT_NAME_SIZE])
{
    (void)snprintf(ret_name, KEPT_NAME_SIZE, ".cairn-removed-%llu", (unsigned long long)dir);
    return ret_name;
}

bool receive_has_kept(const char *name, uint64_t dir)
{
    char kept[KEPT_NAME_SIZE];
    return strcmp(name, receive_kept_name(dir, kept)) == 0;
}

bool receive_has_history(struct slice snapshots, uint64_t root)
{
    for (struct rec_snapshot_info s; rec_snapshot_info_next(&snapshots, &s);)
        if (export_of(s.dir) == export_of(root))
            return true;
    return false;
}

/* Keeps a removed directory for the sake of its snapshots. It loses its pair, because it is no
 * copy any more. Its former parents no longer restrict the access to it, so only root may enter. */
static int keep(struct receiver *x, const struct removal *r)
{
    char name[KEPT_NAME_SIZE];
    struct entry now = r->entry;
    int status = pair_store(x, 0, r->entry.inode, 0);
    if (status == 0)
        status = inodes_set(x->to, r->entry.inode, &now, &(struct entry){.mode = S_IFDIR | 0700},
                            ENTRY_OWNER | ENTRY_MODE);
    return status ? status
                  : inodes_rename(x->to, r->dir, r->name, x->r->tree.dir,
                                  receive_kept_name(r->entry.inode, name), RENAME_FLAG_NOREPLACE);
}

/* Records that an export is no longer mirrored, which a source_dir of 0 means, and keeps it. */
static int end_tree(struct receiver *x, const struct removal *r)
{
    struct rec_mirror_tree t = {.dir = r->entry.inode, .version = UINT64_MAX};
    int status = side_cluster_call(x->to,
                                   MESSAGE(mirror_tree, .session = x->r->session,
                                           .epoch = x->r->epoch, .tree = {.count = 1, .items = &t}),
                                   NULL);
    return status ? status : keep(x, r);
}

static int remove_or_keep(struct receiver *x, const struct removal *r)
{
    /* Nothing is removed but the work directory, and what is below it. */
    CHECK(r->parent ? r->dir == r->parent->entry.inode : r->entry.inode == x->work_dir);
    CHECK(r->pending == 0); /* else keep would take it for a directory with snapshots */
    if (export_of(r->entry.inode) != export_of(r->dir))
        return end_tree(x, r);
    int status = inodes_remove(x->to, r->dir, r->name, S_ISDIR(r->entry.mode));
    return status == -ERR_NOT_EMPTY ? keep(x, r) : status; /* it has snapshots */
}

/* Any error ends the round, because the snapshot must not have the work directory. */
static void stop_on_error(struct receiver *x, int status)
{
    if (status != 0 && !task_pool_stopped_by(x->pool))
        copy_stop(x->pool->copy,
                  err_set((enum err) - status, &x->pool->why,
                          "cannot remove what the source has removed: %s", err_text(status)));
}

/* Lowers the pending count. At 0 it removes the name, and continues with the parent. */
static void leave(struct removal *take_removal)
{
    for (struct removal *r = take_removal, *parent; r && --r->pending == 0; r = parent) {
        parent = r->parent;
        if (!task_pool_stopped_by(r->x->pool))
            stop_on_error(r->x, remove_or_keep(r->x, r));
        free(r);
    }
}

static void run_removal(struct task_pool *c, struct task_pool_job *take_job);

static void queue_removal(struct receiver *x, struct removal *parent, const char *name,
                          const struct entry *entry)
{
    /* The files of another export belong to another tree. */
    CHECK(!parent || export_of(parent->entry.inode) == export_of(parent->dir));
    CHECK(!parent || parent->pending > 0);
    struct removal *r = xmalloc(sizeof *r + strlen(name) + 1);
    *r = (struct removal){.job.run = run_removal,
                          .x = x,
                          .parent = parent,
                          .dir = parent ? parent->entry.inode : x->r->tree.dir,
                          .entry = *entry,
                          .pending = 1};
    memcpy(r->name, name, strlen(name) + 1);
    if (parent)
        parent->pending++;
    task_pool_add(x->pool, &r->job);
}

static void run_removal(struct task_pool *c, struct task_pool_job *take_job)
{
    struct removal *r = CONTAINER_OF(take_job, struct removal, job);
    struct names all = {0};
    if (!task_pool_stopped_by(c) && S_ISDIR(r->entry.mode) &&
        export_of(r->entry.inode) == export_of(r->dir))
        stop_on_error(r->x, inodes_list(&c->to, r->entry.inode, &all));
    for (const struct listed *one = all.items; one < all.items + all.count; one++)
        queue_removal(r->x, r, one->name, &one->entry);
    names_release(&all);
    leave(r);
}

int work_dir_remove(struct receiver *x)
{
    char name[WORK_NAME_SIZE];
    /* All names are placed. Before that, a parked inode may still be needed. */
    CHECK(task_pool_stopped_by(x->pool) == 0 && x->pool->running == 0);
    CHECK(x->busy.count == 0 && !x->makes_work_dir);
    if (x->work_dir != 0)
        queue_removal(x, NULL, work_name(x, name),
                      &(struct entry){.mode = S_IFDIR, .inode = x->work_dir});
    int status = task_pool_wait(x->pool);
    x->work_dir = 0;
    return status;
}
