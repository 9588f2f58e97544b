/* Retries the copies that a quota at the target has refused.
 *
 * A run copies hundreds of files at once, and each new version exists beside the old one until it
 * is complete. So a run can exceed a quota although its result would fit. The refused jobs are
 * therefore collected, and retried one at a time, in the order that needs the least free quota.
 *
 * This file also tells remove.c whether `sync` must remove its victims before that retry. A victim
 * may be the only copy of a renamed file at the target. So the answer is yes only if a simulation
 * shows that all refused jobs will then fit, and all their source files can be read.
 *
 * Here the *target* is the destination of the copy. A *victim* is a name that only the target
 * has, and that `sync --delete` removes. A victim's *successor* is the job that needs its name.
 * A job's `from` is the source's entry, and `to` the old entry at the target, with mode 0 if
 * there is none.
 *
 * For example, 10 GiB are free. File A replaces 9 GiB by 8 GiB, and the new file B has 11 GiB.
 * If A comes first, it fits beside its old version and leaves 11 GiB free, so B fits, too. */
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* After so many new files have failed in one quota, its other jobs fail without a retry. New files
 * are tried by rising size, so the later ones would not fit either. */
enum { FAILURES_MAX = 16 };
enum { MEASURED_DEPTH_MAX = 64 }; /* a task's stack is small */

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

/* One quota of the target. */
struct quota_budget {
    struct quota_amount room;    /* free now */
    struct quota_amount victims; /* what the removals would free */
    struct quota_amount untried; /* needed by successors, and by refused directories' contents */
    struct quota_amount left;    /* free at the current step of the simulation in all_fit */
    unsigned failures;           /* of new files, in their last try */
};

/* Takes a job that a quota has refused. Returns false after its last try, or if the run has
 * stopped. */
bool over_quota_add(struct bulk_copy *c, struct copy_job *j)
{
    if (j->is_last_try || c->over)
        return false;
    CHECK(j->from.mode != 0 && list_empty(&j->node)); /* a copy, and in no other queue */
    list_append(&c->over_quota, &j->node);
    return true;
}

/* The bytes that become free when the job replaces the old file at the target. */
static uint64_t freed_by(const struct copy_job *j)
{
    return j->to.nlink == 1 ? j->to.size : 0;
}

/* Files that do not grow come first, the smallest first. The others follow, beginning with those
 * whose old version frees the most. This order minimizes the peak usage. It is Johnson's rule
 * (Optimal two- and three-stage production schedules, 1954). */
static int compare_retry_order(const void *left, const void *right)
{
    const struct copy_job *a = *(struct copy_job *const *)left,
                          *b = *(struct copy_job *const *)right;
    bool a_grows = a->to.mode == 0 || a->from.size > freed_by(a);
    bool b_grows = b->to.mode == 0 || b->from.size > freed_by(b);
    if (a_grows != b_grows)
        return ORDER(a_grows, b_grows);
    return a_grows && freed_by(a) != freed_by(b) ? ORDER(freed_by(b), freed_by(a))
                                                 : ORDER(a->from.size, b->from.size);
}

/* Returns the refused jobs in retry order. The caller frees the array, which ends with NULL. */
static struct copy_job **sorted_jobs(struct bulk_copy *c)
{
    size_t count = 0;
    for (struct list *node = c->over_quota.next; node != &c->over_quota; node = node->next)
        count++;
    struct copy_job **jobs = xcalloc(count + 1, sizeof(struct copy_job *)), **next = jobs;
    for (struct list *node = c->over_quota.next; node != &c->over_quota; node = node->next)
        *next++ = CONTAINER_OF(node, struct copy_job, node);
    qsort(jobs, count, sizeof(struct copy_job *), compare_retry_order);
    return jobs;
}

/* Looks up the quota of each job's target directory, unless that is known. Stops at an error. */
static void find_budgets(struct bulk_copy *c, struct list *jobs)
{
    LIST_EACH(node, jobs) {
        struct pair *p = CONTAINER_OF(node, struct copy_job, node)->in;
        struct side_room room;
        if (p->budget)
            continue;
        if (c->over || !p->to->side->ops->room || p->to->side->ops->room(p->to, &room) != 0)
            return;
        p->budget = map_get(&c->budgets, room.quota);
        if (!p->budget)
            (void)map_put(&c->budgets, room.quota, p->budget = xcalloc(1, sizeof *p->budget));
        p->budget->room = (struct quota_amount){room.bytes, room.files};
    }
}

/* Adds the bytes and names below a source directory to *sum, including excluded names. Returns
 * false if the tree could not be listed completely. */
static bool add_tree_size(struct dir *in, const char *name, struct entry entry, unsigned depth,
                          struct quota_amount *sum)
{
    struct names names = {0};
    struct dir *d;
    if (depth == MEASURED_DEPTH_MAX || in->side->ops->enter(in, name, &entry, &d) != 0)
        return false;
    bool is_known = !side_is_in_mount(d) && d->side->ops->list(d, &names) == 0;
    for (size_t i = 0; is_known && i < names.count; i++) {
        const struct listed *one = &names.items[i];
        sum->bytes += S_ISREG(one->entry.mode) ? one->entry.size : 0;
        sum->files++;
        is_known = one->status == 0 && (!S_ISDIR(one->entry.mode) ||
                                        add_tree_size(d, one->name, one->entry, depth + 1, sum));
    }
    names_release(&names);
    dir_drop(d);
    return is_known;
}

/* Prepares the simulation: finds the quotas, and adds up what has not been tried yet. */
void over_quota_look(struct bulk_copy *c)
{
    find_budgets(c, &c->over_quota);
    if (!list_empty(&c->over_quota))
        find_budgets(c, &c->victims);
    LIST_EACH_OF(const struct copy_job, j, &c->victims, node) {
        if (!j->successor || !j->in->budget)
            continue;
        j->in->budget->untried.bytes += j->successor->from.size;
        j->in->budget->untried.files++;
    }
    LIST_EACH_OF(const struct copy_job, j, &c->over_quota, node) {
        struct quota_budget *b = j->in->budget;
        if (b && S_ISDIR(j->from.mode) &&
            !add_tree_size(j->in->from, j->name, j->from, 0, &b->untried))
            b->untried.files = INT64_MAX; /* a tree of unknown size never fits */
    }
}

void over_quota_count_victim(struct bulk_copy *c, const struct pair *in, const struct entry *victim)
{
    if (!in->budget)
        return;
    /* A file with hard links frees its quota only when all its names are victims. */
    uintptr_t names = (uintptr_t)map_remove(&c->victim_links, victim->inode) + 1;
    if (!S_ISDIR(victim->mode) && names < victim->nlink) {
        (void)map_put(&c->victim_links, victim->inode, (void *)names);
        return;
    }
    in->budget->victims.bytes += victim->size;
    in->budget->victims.files++;
}

/* Simulates one job, and returns false if it does not fit. `copied` holds the hard-linked files
 * that are charged already, because their further names are free. */
static bool charge_job(const struct copy_job *j, struct map *copied)
{
    const uint64_t file[] = {j->from.device, j->from.inode};
    struct quota_amount *left = j->in->budget ? &j->in->budget->left : NULL;
    if (j->from.nlink > 1 && map_put_bytes(copied, slice_of(file, sizeof file), copied))
        return true;
    if (!left || j->from.size > left->bytes || left->files == 0)
        return false;
    left->bytes += freed_by(j) - j->from.size;
    left->files -= j->to.nlink != 1;
    return true;
}

/* True if all jobs fit when they run one at a time in this order: either now, or after the victims
 * have been removed. */
static bool all_fit(struct bulk_copy *c, struct copy_job *const *jobs, bool after_removals)
{
    struct map copied = {0};
    MAP_EACH(e, &c->budgets) {
        struct quota_budget *b = e->value;
        b->left.bytes = b->room.bytes + (after_removals ? b->victims.bytes : 0);
        b->left.files = b->room.files + (after_removals ? b->victims.files : 0);
        if (b->untried.bytes > b->left.bytes || b->untried.files > b->left.files)
            return false;
        b->left.bytes -= b->untried.bytes;
        b->left.files -= b->untried.files;
    }
    while (*jobs && charge_job(*jobs, &copied))
        jobs++;
    map_release(&copied);
    return *jobs == NULL;
}

/* Reads a whole file, by comparing it with itself. Returns the first error. */
static int read_file(struct bulk_copy *c, struct dir *in, const char *name, struct entry entry)
{
    struct side_file *file;
    struct entry now;
    int status = in->side->ops->open(in, name, &entry, &file, &now);
    if (status != 0)
        return status;
    status = copy_compare(c, file, file, now.size);
    in->side->ops->close(file);
    return status;
}

/* True if a source file, or each file of a source tree, can be read completely. */
static bool is_readable(struct bulk_copy *c, struct dir *in, const char *name, struct entry entry,
                        unsigned depth)
{
    struct names names = {0};
    struct dir *d;
    if (S_ISREG(entry.mode) && read_file(c, in, name, entry) != 0) {
        copy_note(c, in, name, "cannot be read, so no old files are removed to free space for it");
        return false;
    }
    if (!S_ISDIR(entry.mode))
        return true;
    if (depth == MEASURED_DEPTH_MAX || in->side->ops->enter(in, name, &entry, &d) != 0)
        return false;
    bool is_good = d->side->ops->list(d, &names) == 0;
    for (size_t i = 0; is_good && i < names.count; i++)
        is_good = names.items[i].status == 0 &&
                  is_readable(c, d, names.items[i].name, names.items[i].entry, depth + 1);
    names_release(&names);
    dir_drop(d);
    return is_good;
}

/* True if the victims must be removed before the retry, by the rule at the top of this file. */
bool over_quota_needs_victims(struct bulk_copy *c)
{
    struct copy_job **jobs = sorted_jobs(c);
    bool needs = !all_fit(c, jobs, false) && all_fit(c, jobs, true);
    for (struct copy_job **j = jobs; needs && *j; j++)
        needs = is_readable(c, (*j)->in->from, (*j)->name, (*j)->from, 0);
    free(jobs);
    return needs;
}

/* Retries all refused jobs at once, which is faster. Does nothing if any job replaces a file,
 * because new files could use up the quota that the replacement needs temporarily. */
static void retry_in_parallel(struct bulk_copy *c)
{
    LIST_EACH(node, &c->over_quota) {
        if (CONTAINER_OF(node, struct copy_job, node)->to.mode != 0)
            return;
    }
    LIST_EACH(node, &c->over_quota) {
        list_remove(node);
        job_add(c, CONTAINER_OF(node, struct copy_job, node));
    }
    jobs_wait(c);
}

/* Gives each refused job its last try. */
static void retry_one_by_one(struct bulk_copy *c)
{
    struct quota_budget unknown = {.failures = 0};

    find_budgets(c, &c->over_quota);
    struct copy_job **jobs = sorted_jobs(c);
    for (struct copy_job **j = jobs; *j; j++) {
        uint64_t failed = c->counts.failed;
        bool is_new = (*j)->to.mode == 0;
        struct quota_budget *budget = (*j)->in->budget ? (*j)->in->budget : &unknown;
        list_remove(&(*j)->node);
        CHECK(!(*j)->is_last_try); /* else over_quota_again would not end */
        (*j)->is_last_try = true;
        if (budget->failures == FAILURES_MAX) {
            job_end(c, *j, -ERR_QUOTA);
            continue;
        }
        job_add(c, *j);
        jobs_wait(c);
        budget->failures += is_new && c->counts.failed != failed;
    }
    free(jobs);
}

/* Retries the refused jobs until each has ended. `has_more_room`: victims have been removed. */
void over_quota_again(struct bulk_copy *c, bool has_more_room)
{
    if (has_more_room)
        retry_in_parallel(c);
    while (!list_empty(&c->over_quota) || !list_empty(&c->full)) { /* a directory brings new jobs */
        retry_one_by_one(c);
        copy_full_again(c);
    }
}

void over_quota_release(struct bulk_copy *c)
{
    map_release_and_free(&c->budgets);
    map_release(&c->victim_links);
}
