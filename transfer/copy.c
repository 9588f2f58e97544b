/* Drives one run of the engine (copy.h) through its phases, and records its failures. Here the
 * *target* is the destination of the copy, and a *top* is one name of the command line.
 *
 * 1. For `sync`, a dry run (the *survey*) checks that the target looks like a copy of the
 *    source.
 * 2. Each top becomes a job, and the jobs of directories add more, until all have ended.
 * 3. The files that found no space are tried again.
 * 4. `sync --delete` removes its *victims*: the names that only the target has (remove.c).
 * 5. The files that a quota has refused are tried again (over_quota.c).
 * 6. The new names on local disks are made durable (settle.c).
 *
 * A name that fails is recorded, and the run continues. An error that would hit all names stops
 * the run: it is stored in c->over, and the remaining jobs end without work.
 *
 * The mirror uses none of these phases. With copy_create it gets only the rate limit and the
 * counts. */
#include "transfer/copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/report.h"
#include "transfer/stream.h"

#include "common/base/banned.h"

enum { FINISHED_MAX = 1000, DIRS_AT_ONCE = 16 };

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

void copy_init(struct bulk_copy *c, struct tasks *tasks, const struct copy_options *options,
               const struct shares *shares)
{
    *c = (struct bulk_copy){.tasks = tasks, .options = *options, .run = temporary_self()};
    c->finished_max = smaller(FINISHED_MAX, shares->finished);
    /* Never all tasks: one that lists a directory may wait for those that copy its files. */
    c->dirs_max = smaller(DIRS_AT_ONCE, shares->tasks / 2);
    c->running_max = smaller(options->at_once + c->dirs_max, shares->tasks);
    list_init(&c->dirs);
    list_init(&c->files);
    list_init(&c->finished);
    list_init(&c->devices);
    list_init(&c->victims);
    list_init(&c->full);
    list_init(&c->over_quota);
    task_line_init(&c->room);
    task_line_init(&c->settled);
    task_line_init(&c->list.room);
    task_line_init(&c->window.line);
    map_init(&c->groups, random_u64());
    map_init(&c->claims, random_u64());
    map_init(&c->met, random_u64());
}

void copy_release(struct bulk_copy *c)
{
    CHECK(c->running == 0 && c->finished_count == 0 && !c->is_settling);
    CHECK(c->window.flying == 0);
    links_release(c);
    over_quota_release(c);
    map_release(&c->met);
    for (size_t i = 0; i < c->failure_count; i++)
        free(c->failures[i].path);
    free(c->failures);
}

struct bulk_copy *copy_create(struct tasks *tasks, uint64_t bytes_per_second)
{
    struct bulk_copy *c = xmalloc(sizeof *c);
    struct copy_options options = {.quiet = true, .bytes_per_second = bytes_per_second};
    struct shares least = {.dirs = 2, .tasks = 2, .finished = 1}; /* it opens no local file */
    copy_init(c, tasks, &options, &least);
    return c;
}

void copy_destroy(struct bulk_copy *c)
{
    if (!c)
        return;
    copy_release(c);
    free(c);
}

struct copy_counts *copy_progress(struct bulk_copy *c)
{
    return &c->counts;
}

/* ---- failures and notices ---- */

static char *path_text(const struct dir *dir, const char *name)
{
    struct bytes path = {0};
    dir_path(dir, name, &path);
    bytes_append(&path, "", 1);
    return (char *)path.data;
}

/* After one of these every other file would fail, too. */
static bool ends_all(int status)
{
    return status == -ERR_TIMEOUT || status == -ERR_UNREACHABLE || status == -ERR_CLOSED ||
           status == -ERR_NO_SESSION || status == -ERR_OTHER_HISTORY || status == -ERR_READ_ONLY;
}

void copy_discard(struct dir *d, const char *temporary, int status)
{
    if (!ends_all(status)) /* else it would only wait once more; the next run removes it */
        (void)d->side->ops->remove(d, temporary, false);
}

void copy_stop(struct bulk_copy *c, int status)
{
    if (c->over)
        return;
    c->over = status;
    task_line_call(&c->room);
}

int copy_stopped_by(const struct bulk_copy *c)
{
    return c->over;
}

void copy_fail(struct bulk_copy *c, const struct dir *dir, const char *name, int status)
{
    if (c->over) /* a result of the stop */
        return;
    bool stops = ends_all(status) || (c->is_surveying && !c->has_judged_top);
    if (c->is_surveying && !stops) /* the real run will meet this error again */
        return;
    if ((c->failure_count & (c->failure_count - 1)) == 0) { /* full: it doubles */
        size_t capacity = c->failure_count ? 2 * c->failure_count : 1;
        c->failures = xrealloc(c->failures, capacity * sizeof *c->failures);
    }
    c->failures[c->failure_count++] = (struct failure){path_text(dir, name), status};
    c->counts.failed++;
    c->counts.differ += status == COPY_DIFFERS;
    if (stops)
        copy_stop(c, status);
}

void copy_say(const struct bulk_copy *c, const char *text)
{
    if (!c->options.quiet)
        report_line("%s", text);
}

void copy_note(struct bulk_copy *c, const struct dir *dir, const char *name, const char *text)
{
    char *path = path_text(dir, name);
    if (!c->options.quiet)
        report_line("%s %s", path, text);
    free(path);
}

void copy_tell_name(struct bulk_copy *c, const char *what, const struct dir *dir, const char *name)
{
    if (!c->options.verbose)
        return;
    char *path = path_text(dir, name);
    stream_line(c, what, path);
    free(path);
}

void copy_tell(struct bulk_copy *c, const char *what, const struct copy_job *j)
{
    copy_tell_name(c, what, j->from.mode ? j->in->from : j->in->to, j->name);
}

/* ---- the run ---- */

/* Looks up both ends of a top, and starts its job in the pair `p`. */
static int begin_top(struct bulk_copy *c, const struct copy_top *top, struct pair *p)
{
    static const struct entry nothing;
    struct entry from = nothing, to;
    int status =
        !top->from ? 0 : top->from->side->ops->look(top->from, *top->name ? top->name : ".", &from);
    if (status != 0) {
        copy_fail(c, top->from, top->name, status);
        return status;
    }
    status = top->to->side->ops->look(top->to, *top->target ? top->target : ".", &to);
    if (status == -ERR_NO_ENTRY)
        to = nothing;
    else if (status != 0) {
        copy_fail(c, top->to, top->target, status);
        return status;
    }
    uint32_t mode = top->from ? from.mode : to.mode;
    if (top->mode != 0 && mode != 0 && S_ISDIR(mode) != S_ISDIR(top->mode)) {
        /* The type has changed since the command checked it. An `rm` without -r must not take a
         * tree. */
        copy_fail(c, top->from ? top->from : top->to, top->from ? top->name : top->target,
                  -ERR_STALE_HANDLE);
        return -ERR_STALE_HANDLE;
    }
    struct copy_job *j = job_new(p, top->from ? top->name : top->target, top->target, &from, &to);
    if (top->mark) { /* by it a repeated command finds the half-copied directory */
        j->mark = xstrdup(top->mark);
    }
    if (!top->from) {
        CHECK(!c->options.is_sync); /* only `rm` removes without the safeguards of remove_all */
        job_add(c, j);
        return 0;
    }
    resume_look(c, p, j);
    copy_meet(c, p, j);
    return 0;
}

static int compare_sizes(const void *a, const void *b)
{
    uint64_t x = (*(struct copy_job *const *)a)->from.size,
             y = (*(struct copy_job *const *)b)->from.size;
    return x < y ? -1 : x > y;
}

/* Retries the files that found no space, one at a time, the smallest first. After the first
 * failure, the larger files fail without a try. */
void copy_full_again(struct bulk_copy *c)
{
    struct copy_job **jobs = calloc(c->full_count + 1, sizeof *jobs);
    unsigned count = 0, i = 0;
    CHECK(jobs);
    while (!list_empty(&c->full)) {
        jobs[count++] = CONTAINER_OF(c->full.next, struct copy_job, node);
        list_remove(&jobs[count - 1]->node);
    }
    CHECK(count == c->full_count);
    c->full_count = 0;
    if (count > 1)
        qsort(jobs, count, sizeof *jobs, compare_sizes);
    for (uint64_t failed = c->counts.failed; i < count && c->counts.failed == failed; i++) {
        job_add(c, jobs[i]);
        jobs_wait(c);
    }
    for (; i < count; i++)
        job_end(c, jobs[i], c->over ? c->over : -ERR_NO_SPACE);
    free(jobs);
}

bool copy_has_met(struct bulk_copy *c, const struct dir *to, const char *name)
{
    struct bytes key = {0};
    if (!to) /* a dry run, and the directory is not there */
        return false;
    bytes_append(&key, &to->device, sizeof to->device);
    bytes_append(&key, &to->inode, sizeof to->inode);
    bytes_append(&key, name, strlen(name));
    bool has_met = map_put_bytes(&c->met, bytes_slice(&key), c) != NULL;
    bytes_release(&key);
    return has_met;
}

/* True if source `i` may merge with an earlier one: both have the same target name, or one is
 * written as "DIRECTORY/.", which gives it another target directory than the rest. */
static bool may_merge_with_earlier(const struct copy_top *tops, size_t i)
{
    for (size_t other = 0; other < i; other++)
        if (tops[other].to->inode != tops[i].to->inode ||
            strcmp(tops[other].target, tops[i].target) == 0)
            return true;
    return false;
}

/* Reports listed names that the source lacks. A typing error in the list must not look like
 * success. */
static void tell_missing(struct bulk_copy *c, const struct copy_top *top)
{
    size_t cursor = 0;
    for (const char *name; (name = filter_missing(&c->options.filter, &cursor)) != NULL;) {
        struct bytes path = {0};
        bytes_append(&path, top->name, strlen(top->name));
        bytes_append(&path, "/", *top->name ? 1 : 0);
        bytes_append(&path, name, strlen(name) + 1);
        copy_fail(c, top->from, (const char *)path.data, -ERR_NO_ENTRY);
        bytes_release(&path);
    }
}

static struct pair *top_pair(const struct copy_top *top)
{
    struct pair *p = xcalloc(1, sizeof *p);
    *p = (struct pair){.from = top->from ? dir_hold(top->from) : NULL,
                       .to = dir_hold(top->to),
                       .pending = 1,
                       .is_top = true};
    return p;
}

static void survey(struct bulk_copy *c, const struct copy_top *top, bool deletes)
{
    const struct copy_options options = c->options;
    struct pair *p = top_pair(top);
    survey_begin(c);
    c->options.deletes = deletes;
    (void)begin_top(c, top, p);
    jobs_wait(c);
    remove_survey(c);
    pair_leave(c, p);
    survey_end(c, &options);
}

/* Sets c->refusal, and c->leaves_mark (survey.c). */
static void judge_sync(struct bulk_copy *c, const struct copy_top *top)
{
    survey(c, top, c->options.deletes);
    if (c->options.deletes || !copy_may_change(c) || c->over || c->has_met_mark || !c->has_met_old)
        return;
    survey(c, top, true);
    c->leaves_mark = c->refusal.kind != REFUSAL_NONE && c->has_met_new;
    c->refusal = (struct refusal){.kind = REFUSAL_NONE};
}

/* Phases 2 to 6. Sources that merge into one directory are copied one after the other. */
static int copy_all(struct bulk_copy *c, const struct copy_top *tops, size_t count)
{
    struct pair **pairs = xcalloc(count + 1, sizeof *pairs);
    for (size_t i = 0; i < count && tops->from; i++)
        c->is_merging |= may_merge_with_earlier(tops, i);
    for (size_t i = 0; i < count; i++) {
        pairs[i] = top_pair(&tops[i]);
        if (c->is_merging)
            jobs_wait(c);
        if (begin_top(c, &tops[i], pairs[i]) != 0)
            c->source_failed = true;
    }
    jobs_wait(c);
    copy_full_again(c);
    int status = remove_all(c);
    over_quota_again(c, c->counts.removed > 0);
    c->counts.removed += c->replaced;
    if (!c->source_failed)
        tell_missing(c, tops);
    CHECK(c->finished_count == 0 && !c->is_settling); /* no file gets its name later */
    int worse = settle_end(c);                        /* makes the last files and names durable */
    if (worse != 0 && count > 0)
        copy_fail(c, tops[0].to, NULL, worse);
    for (size_t i = 0; i < count; i++)
        pair_leave(c, pairs[i]);
    free(pairs);
    return status;
}

int copy_run(struct bulk_copy *c, const struct copy_top *tops, size_t count)
{
    int status = 0;
    CHECK(c->options.is_sync ? count == 1 : !c->options.deletes); /* the survey judges one top */
    CHECK(c->options.deletes || !c->options.delete_excluded);
    c->main = task_self(c->tasks);
    if (c->options.is_sync)
        judge_sync(c, tops);
    /* A dry run continues, so that the user can see what was refused. */
    if (!c->over && (c->refusal.kind == REFUSAL_NONE || c->options.dry_run))
        status = copy_all(c, tops, count);
    c->main = NULL;
    return c->refusal.kind == REFUSAL_NONE ? status : -ERR_REFUSED;
}
