/* The scheduler of a copy: queues jobs, runs them in tasks, and notices when a directory is
 * complete (copy.h).
 *
 * A *job* is the work on one name. It copies the name, or removes it if from.mode is 0. A
 * removal may have a *successor*: the job that needs the name afterwards. A *task* is a
 * coroutine that runs jobs until it can take none. c->over is the error that has stopped the
 * run, or 0.
 *
 * Directories and files wait in separate queues. Directories come first, because they find more
 * work, but not while over half of WAITING_MAX files wait. At WAITING_MAX, a task that is
 * listing a directory pauses, too.
 *
 * A struct pair is a source directory with its counterpart at the destination. Its `pending`
 * counts the unfinished jobs and subdirectories in it. At 0 the directory gets its attributes,
 * or is removed, and its parent's count falls in turn. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* Files that wait for their turn: enough for all tasks, and no more of a large tree in memory. */
enum { WAITING_MAX = 4096 };

/* Creates a job, which `in` counts as pending until job_end. `target` is the name at the
 * destination. */
struct copy_job *job_new(struct pair *in, const char *name, const char *target,
                         const struct entry *from, const struct entry *to)
{
    size_t size = strlen(name) + 1, target_size = strcmp(name, target) ? strlen(target) + 1 : 0;
    struct copy_job *j = xcalloc(1, sizeof *j + size + target_size);
    memcpy(j->name, name, size);
    j->target = target_size ? memcpy(j->name + size, target, target_size) : j->name;
    j->in = in;
    j->from = *from;
    j->to = *to;
    list_init(&j->node);
    in->pending++;
    return j;
}

static bool is_dir(const struct copy_job *j)
{
    return S_ISDIR(j->from.mode ? j->from.mode : j->to.mode);
}

/* ---- taking ---- */

static struct copy_job *take_first(struct list *list)
{
    struct copy_job *j = CONTAINER_OF(list->next, struct copy_job, node);
    list_remove(&j->node);
    return j;
}

static struct copy_job *take_dir(struct bulk_copy *c)
{
    if (list_empty(&c->dirs) || c->dirs_running >= c->dirs_max ||
        (c->files_waiting > WAITING_MAX / 2 && !c->over))
        return NULL;
    return take_first(&c->dirs);
}

static struct copy_job *take_file(struct bulk_copy *c)
{
    if (list_empty(&c->files))
        return NULL;
    if (--c->files_waiting == WAITING_MAX / 2)
        task_line_call(&c->room);
    return take_first(&c->files);
}

/* The body of a task: runs jobs until it can take none. */
static void work(void *arg)
{
    struct bulk_copy *c = arg;
    for (;;) {
        struct copy_job *dir = take_dir(c), *file = dir ? NULL : take_file(c);
        if (!dir && !file)
            break;
        if (c->over) {
            job_end(c, dir ? dir : file, c->over);
        } else if (dir) {
            c->dirs_running++;
            copy_dir(c, dir);
            c->dirs_running--;
        } else {
            copy_name(c, file);
        }
        settle_resume(c);
    }
    c->running--;
    settle_resume(c);
    if (c->running == 0 && c->main)
        task_wake(c->main);
}

void job_add(struct bulk_copy *c, struct copy_job *take_job)
{
    CHECK(list_empty(&take_job->node)); /* it waits in no other queue */
    if (is_dir(take_job)) {             /* depth first, so that few directories are open at once */
        list_prepend(&c->dirs, &take_job->node);
    } else {
        list_append(&c->files, &take_job->node);
        c->files_waiting++;
    }
    if (c->running < c->running_max) {
        c->running++;
        task_start(c->tasks, work, c);
    }
}

void jobs_wait_room(struct bulk_copy *c)
{
    while (c->files_waiting >= WAITING_MAX && !c->over)
        task_line_wait(c->tasks, &c->room);
}

/* Waits until no task runs, and no complete file waits for its sync (settle.c). */
void jobs_wait(struct bulk_copy *c)
{
    while (c->running > 0 || c->finished_count > 0 || c->is_settling) {
        settle_resume(c);
        task_wait(c->tasks);
    }
    CHECK(list_empty(&c->dirs) && c->dirs_running == 0);
    CHECK(list_empty(&c->files) && c->files_waiting == 0);
}

/* ---- ending ---- */

static void pair_free(struct pair *p)
{
    if (p->from)
        dir_drop(p->from);
    if (p->to)
        dir_drop(p->to);
    free(p->mark);
    free(p->path);
    free(p);
}

void pair_leave(struct bulk_copy *c, struct pair *p)
{
    while (p && --p->pending == 0) { /* no recursion: a tree may be deep */
        struct pair *parent = p->parent;
        resume_end(c, p);
        if (p->is_top || p->is_unopened || !p->to)
            ; /* nothing was done to it */
        else if (p->from)
            copy_dir_end(c, p);
        else
            remove_dir_end(c, p);
        if (parent && p->has_failed)
            parent->has_failed = true;
        pair_free(p);
        p = parent;
    }
}

/* After a removal with the result `status`: queues or fails its successor, which may be NULL. */
void job_follow(struct bulk_copy *c, struct copy_job *take_successor, int status)
{
    if (take_successor && status == 0)
        job_add(c, take_successor);
    else if (take_successor)
        job_end(c, take_successor, status);
}

/* Frees the job, and records its failure if `status` is not 0. */
void job_end(struct bulk_copy *c, struct copy_job *take_job, int status)
{
    struct pair *in = take_job->in;
    bool is_source = take_job->from.mode != 0;
    CHECK(list_empty(&take_job->node) && in->pending > 0);
    CHECK(!is_source || !take_job->successor);
    job_follow(c, take_job->successor, status);
    if (is_source && !is_dir(take_job))
        c->counts.files_done++;
    if (status != 0) {
        in->has_failed = true;
        if (!c->over)
            copy_fail(c, is_source ? in->from : in->to, take_job->name, status);
    }
    free(take_job->mark);
    free(take_job);
    pair_leave(c, in);
}
