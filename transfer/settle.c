/* *Settles* complete local files: makes them durable, and then renames them from their temporary
 * names (copy.h). A file that was renamed before its sync could be empty after a power cut.
 *
 * Each sync waits for the disk, so the files are collected in c->finished, and one task (a
 * coroutine) syncs them in batches. A batch starts when the queue is full, when it is WAIT_MS
 * old, or when no job runs any more.
 *
 * The new names must become durable, too. After a small batch, each file's directory is synced
 * at once. Otherwise the file system is noted in c->devices, and settle_end syncs it at the end
 * of the run. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

enum {
    WAIT_MS = 1000, /* a batch collects files for this long */
    FEW = 8,        /* up to so many files, each one's directory is synced at once */
};

struct finished {
    struct list node;
    struct copy_job *job;
    struct side_file *file;
    struct entry made;
    char temporary[TEMPORARY_SIZE];
};

/* A file system with new names that may not be durable yet. */
struct settled_device {
    struct list node;
    struct dir *dir; /* held */
};

void settle_names_later(struct bulk_copy *c, struct dir *d)
{
    LIST_EACH(node, &c->devices)
        if (CONTAINER_OF(node, struct settled_device, node)->dir->device == d->device)
            return;
    struct settled_device *device = xcalloc(1, sizeof *device);
    device->dir = dir_hold(d);
    list_append(&c->devices, &device->node);
}

/* Renames one file of a batch, and ends its job. `status` is the result of the sync. */
static void give_name(struct bulk_copy *c, struct finished *f, int status, bool is_few)
{
    struct dir *to = f->job->in->to;
    const struct side_ops *ops = to->side->ops;
    CHECK(copy_may_change(c));
    CHECK(c->is_settling); /* jobs_wait must not return before the file has its name */
    /* A name that was not listed is first tried as a new one, because it may be a SIDE_ALIAS. */
    if (status == 0)
        status = ops->rename(to, f->temporary, f->job->target, f->job->to.mode != 0);
    if (status == -ERR_EXISTS && !c->options.ignore_existing)
        status = ops->rename(to, f->temporary, f->job->target, true);
    if (status != 0)
        copy_discard(to, f->temporary, status);
    else if (is_few)
        status = ops->settle_names(to, false);
    else
        settle_names_later(c, to);
    ops->close(f->file);
    if (status == 0)
        copy_name_made(c, f->job);
    copy_name_end(c, f->job, &f->made, status);
    free(f);
}

static void settle(void *arg)
{
    struct bulk_copy *c = arg;
    while (c->finished_count > 0) {
        struct list batch;
        unsigned count = 0;
        struct side_file **files = xcalloc(c->finished_count, sizeof *files);
        list_init(&batch);
        while (!list_empty(&c->finished)) {
            struct finished *f = CONTAINER_OF(c->finished.next, struct finished, node);
            list_remove(&f->node);
            list_append(&batch, &f->node);
            files[count++] = f->file;
        }
        CHECK(count == c->finished_count);
        c->finished_count = 0;
        task_line_call(&c->settled);
        CHECK(files[0] != NULL);
        int status = files[0]->side->ops->settle(files, count);
        free(files);
        while (!list_empty(&batch)) {
            struct finished *f = CONTAINER_OF(batch.next, struct finished, node);
            list_remove(&f->node);
            give_name(c, f, status, count <= FEW);
        }
        if (c->finished_count < c->finished_max && c->running > 0)
            break; /* let the next batch grow */
    }
    c->is_settling = false;
    if (c->main)
        task_wake(c->main);
}

/* Starts a batch if one is due. */
void settle_resume(struct bulk_copy *c)
{
    if (c->finished_count == 0 || c->is_settling)
        return;
    if (c->running > 0 && c->finished_count < c->finished_max &&
        loop_now_ms() < c->finished_since_ms + WAIT_MS)
        return;
    c->is_settling = true;
    task_start(c->tasks, settle, c);
}

/* Queues a complete file. Waits while the queue is full. */
void settle_add(struct bulk_copy *c, struct copy_job *take_job, struct side_file *take_file,
                const char *temporary, const struct entry *made)
{
    struct finished *f = xcalloc(1, sizeof *f);
    CHECK(temporary_is(temporary));
    CHECK(take_file->side == take_job->in->to->side && take_file->side->is_settling);
    *f = (struct finished){.job = take_job, .file = take_file, .made = *made};
    memcpy(f->temporary, temporary, TEMPORARY_SIZE);
    while (c->finished_count >= c->finished_max) { /* each has a descriptor */
        settle_resume(c);
        task_line_wait(c->tasks, &c->settled);
    }
    if (c->finished_count++ == 0)
        c->finished_since_ms = loop_now_ms();
    list_append(&c->finished, &f->node);
}

int settle_end(struct bulk_copy *c)
{
    int status = 0;
    while (!list_empty(&c->devices)) {
        struct settled_device *device = CONTAINER_OF(c->devices.next, struct settled_device, node);
        struct dir *d = device->dir;
        int worse = d->side->ops->settle_names(d, true);
        status = status != 0 ? status : worse;
        list_remove(&device->node);
        dir_drop(d);
        free(device);
    }
    return status;
}
