/* Runs the job of one directory (copy.h). Here the *target* is the destination of the copy.
 *
 * 1. copy_dir opens the source directory, opens or creates its counterpart, and joins both in a
 *    struct pair. An existing counterpart at once loses the rights that its source lacks. A job
 *    without a source (from.mode 0) removes the directory instead.
 * 2. It lists both sides, and drops the temporary names of this and other runs.
 * 3. copy_meet decides for each source name whether it needs a job. With --delete, a name that
 *    only the target has becomes a *victim*, which remove.c removes at the end of the run.
 * 4. When all jobs in the directory have ended, copy_dir_end gives it its attributes.
 *
 * A new directory that the command line names has a *mark* in it until it is complete. By the
 * mark, a repeated command recognizes its own partial copy.
 *
 * `sync` runs this code in two more modes, which change nothing: the *survey* (c->is_surveying)
 * checks the target before the copy, and c->is_counting counts the victims. c->source_failed
 * records that part of the source was unreadable, which forbids all removals. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* ---- the directory at the target ---- */

/* Creates a directory with its mark, under a temporary name first. Otherwise a run that dies in
 * between would leave a directory that the next run does not recognize as its copy. The mark is a
 * symbolic link whose text explains it. */
static int make_marked(struct bulk_copy *c, const struct copy_job *j, struct entry *ret_made)
{
    char temporary[TEMPORARY_SIZE];
    const struct slice text =
        slice_str("this copy is incomplete; run the same command again to resume");
    struct entry like = {.mode = S_IFLNK}, mark;
    struct dir *to = j->in->to, *made = NULL;
    const struct side_ops *ops = to->side->ops;
    CHECK(temporary_is_mark(j->mark));
    copy_temporary(c, temporary);
    int status = ops->make(to, temporary, &j->from, slice_of(NULL, 0), ret_made);
    if (status == 0)
        status = ops->enter(to, temporary, ret_made, &made);
    if (status == 0)
        (void)ops->make(made, j->mark, &like, text, &mark); /* some file systems have no links */
    if (status == 0)
        status = ops->rename(to, temporary, j->target, false);
    if (made && (status == -ERR_EXISTS || status == -ERR_NOT_EMPTY)) { /* another run was faster */
        (void)ops->remove(made, j->mark, false);
        (void)ops->remove(to, temporary, true);
    }
    if (made)
        dir_drop(made);
    return status;
}

/* Gives the owner full access to an existing directory, so that it can be filled. Root needs no
 * such change. copy_dir_end sets the final mode. */
static int open_for_owner(struct dir *to, const char *name, struct entry *now)
{
    struct node node = {.dir = to, .name = name, .entry = *now};
    struct entry open = *now;
    open.mode |= 0700;
    if (to->side->is_root || open.mode == now->mode)
        return 0;
    int status = to->side->ops->set(&node, &open, ENTRY_MODE);
    *now = node.entry;
    return status;
}

/* Creates the target directory. After a lost session (-ERR_IO) the outcome is unknown, so this
 * looks before it retries. A directory that another process has just created is as good. */
static int make_dir(struct bulk_copy *c, struct copy_job *j, bool *ret_new)
{
    struct dir *to = j->in->to;
    const struct side_ops *ops = to->side->ops;
    CHECK(copy_may_change(c));
    int status = -ERR_IO;
    for (unsigned tries = 0; tries < 2 && status == -ERR_IO; tries++) {
        status = j->mark ? make_marked(c, j, &j->to)
                         : ops->make(to, j->target, &j->from, slice_of(NULL, 0), &j->to);
        *ret_new = status == 0;
        if ((status == -ERR_IO || status == -ERR_EXISTS || status == -ERR_NOT_EMPTY) &&
            ops->look(to, j->target, &j->to) == 0 && S_ISDIR(j->to.mode))
            status = 0;
    }
    if (status == 0 && to->side->is_settling)
        settle_names_later(c, to);
    return status;
}

/* Sets p->to and p->now. In a dry run, p->to stays NULL if the directory does not exist. */
static int open_target(struct bulk_copy *c, struct copy_job *j, struct pair *p)
{
    struct dir *to = j->in->to;
    const struct side_ops *ops = to ? to->side->ops : NULL;
    int status = 0;
    if (!to)
        return 0;
    if (!*j->target) { /* the top itself */
        p->to = dir_hold(to);
        return to->side->ops->look(to, ".", &p->now);
    }
    if (S_ISDIR(j->from.mode) && !S_ISDIR(j->to.mode)) {
        if (j->to.mode != 0) { /* --delete; not before the source could be opened */
            CHECK(c->options.deletes && !c->is_surveying);
            CHECK(p->from != NULL);
            copy_tell_name(c, "remove", to, j->target);
            status = c->options.dry_run ? 0 : ops->remove(to, j->target, false);
            c->replaced += status == 0;
        }
        if (status != 0 || c->options.dry_run)
            return status;
        status = make_dir(c, j, &p->is_new);
        j->in->is_changed = p->is_changed = true;
    } else if (!c->options.dry_run) {
        status = open_for_owner(to, j->target, &j->to);
    }
    p->now = j->to;
    return status == 0 ? ops->enter(to, j->target, &p->now, &p->to) : status;
}

/* True for an export at the target, below a directory whose source is in a snapshot. A snapshot
 * never includes an export, so `sync` must not conclude that the export's files were removed. */
static bool is_beyond_snapshot(const struct copy_job *j)
{
    const struct pair *p = j->in;
    if (!p->parent || !p->to || !p->to->side->client || client_is_bound(p->to->side->client) ||
        !S_ISDIR(j->to.mode) || export_of(j->to.inode) == export_of(p->to->inode))
        return false;
    while (p && !p->from)
        p = p->parent;
    return p && p->from->side->client && inode_is_snapped(p->from->inode);
}

static void note_export(struct bulk_copy *c, struct pair *p, const char *name)
{
    if (!c->is_counting || c->options.dry_run)
        copy_note(c, p->to, name,
                  "is an export, which the snapshot does not include; left unchanged");
}

/* `sync --delete` does not enter a Cairn mount below a local target, which may even show its own
 * source. It fails if the source has something to put there. */
static int spare_mount(struct bulk_copy *c, const struct copy_job *j, const struct pair *p)
{
    if (!c->options.deletes || !p->to || j->in->is_top || !side_is_in_mount(p->to))
        return 0;
    if (p->from)
        return COPY_INTO_MOUNT;
    if (!c->is_counting || c->options.dry_run)
        copy_note(c, p->to, NULL, "is inside a Cairn mount; skipped");
    j->in->has_excluded = true;
    return -ERR_CANCELLED;
}

/* -ERR_CANCELLED: the directory is skipped, which is no failure. */
static int open_both(struct bulk_copy *c, struct copy_job *j, struct pair *p)
{
    struct dir *from = j->in->from;
    int status = 0;
    if (c->options.is_sync && is_beyond_snapshot(j)) {
        note_export(c, j->in, j->target);
        j->in->has_excluded = true;
        return -ERR_CANCELLED;
    }
    if (from && j->from.mode != 0)
        status = *j->name ? from->side->ops->enter(from, j->name, &p->like, &p->from) : 0;
    if (status != 0)
        c->source_failed = true;
    if (status != 0 && c->is_surveying)
        survey_unread(c, j->in, &(struct listed){j->target, j->to, 0});
    if (from && !*j->name)
        p->from = dir_hold(from);
    if (status == 0 && p->from && side_is_in_mount(p->from)) {
        copy_note(c, p->from, NULL, "is inside a Cairn mount; skipped");
        return j->in->is_top ? -ERR_CROSS_DEVICE : -ERR_CANCELLED; /* the command has named it */
    }
    if (status == 0)
        status = open_target(c, j, p);
    return status == 0 ? spare_mount(c, j, p) : status;
}

/* ---- what is in it ---- */

static char *path_below(const struct pair *p, const char *name)
{
    size_t size = strlen(p->path), more = strlen(name);
    char *path = xmalloc(size + more + 2);
    memcpy(path, p->path, size);
    if (size)
        path[size++] = '/';
    memcpy(path + size, name, more + 1);
    return path;
}

/* A name whose entry could not be read may be a directory, so it is tried as both. */
static bool passes_filter(const struct bulk_copy *c, const struct pair *p, const struct listed *one)
{
    if (!p->path)
        return true;
    char *path = path_below(p, one->name);
    bool is_taken = filter_takes(&c->options.filter, path, S_ISDIR(one->entry.mode)) ||
                    (one->status != 0 && filter_takes(&c->options.filter, path, true));
    free(path);
    return is_taken;
}

/* True if the two entries alone show that the file needs no work. */
static bool is_same(const struct bulk_copy *c, const struct pair *p, const struct entry *from,
                    const struct entry *to)
{
    return S_ISREG(from->mode) && from->nlink == 1 && to->nlink == 1 && !c->options.checksum &&
           entry_same_contents(from, to) && !from->may_have_xattrs && !to->may_have_xattrs &&
           entry_differences(from, to, p->to->side->who) == 0;
}

/* Without --delete, only a name of the same type, a regular file or a symbolic link is replaced. */
static bool may_replace(const struct entry *from, const struct entry *to)
{
    return (from->mode & S_IFMT) == (to->mode & S_IFMT) || S_ISREG(to->mode) || S_ISLNK(to->mode);
}

static void meet_dir(struct bulk_copy *c, struct copy_job *j)
{
    if (j->to.mode == 0 || S_ISDIR(j->to.mode)) {
        job_add(c, j);
        return;
    }
    /* Never follow a symbolic link at the target: the copy could land outside the tree. */
    if (c->options.deletes)
        job_add(c, j); /* which replaces it */
    else
        job_end(c, j, -ERR_NOT_DIR);
}

/* Compares a source name with the target's name, and ends its job at once or queues it. */
void copy_meet(struct bulk_copy *c, struct pair *p, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    struct entry *from = &j->from, *to = &j->to;
    if (c->is_surveying) {
        survey_meet(c, p, j);
        return;
    }
    if (from->mode == 0) { /* from a faulty server; such a job would be taken for a removal */
        c->source_failed = true;
        job_end(c, j, -ERR_PROTOCOL);
        return;
    }
    if (S_ISDIR(from->mode)) {
        meet_dir(c, j);
        return;
    }
    c->counts.files_found++;
    if (c->is_merging && copy_has_met(c, p->to, j->target)) {
        job_end(c, j, COPY_TWICE);
    } else if (S_ISDIR(to->mode) && c->options.deletes) {
        /* A directory has the file's name. The job waits until that victim has been removed. */
        struct listed old = {j->target, *to, 0};
        c->counts.bytes_found += from->size;
        *to = (struct entry){0};
        remove_later(c, p, &old, j);
    } else if (to->mode != 0 &&
               (S_ISDIR(to->mode) || (!c->options.deletes && !may_replace(from, to)))) {
        job_end(c, j, S_ISDIR(to->mode) ? -ERR_IS_DIR : -ERR_EXISTS);
    } else if (to->mode != 0 &&
               (c->options.ignore_existing ||
                (c->options.update && to->mtime_ns > from->mtime_ns) || is_same(c, p, from, to))) {
        c->counts.unchanged++;
        job_end(c, j, 0);
    } else {
        if (!copy_may_keep(j))
            c->counts.bytes_found += from->size;
        job_add(c, j);
    }
}

/* A snapshot does not list an export, but tells of it when it is looked up. */
static bool is_hidden_export(struct pair *p, const struct listed *one)
{
    struct entry found;
    return S_ISDIR(one->entry.mode) &&
           (!p->from->side->client || inode_is_snapped(p->from->inode)) &&
           p->from->side->ops->look(p->from, one->name, &found) == -ERR_CROSS_DEVICE;
}

/* A name that only the target has. */
static void meet_target_only(struct bulk_copy *c, struct pair *p, const struct listed *one)
{
    if (!c->options.is_sync || !(c->options.delete_excluded || passes_filter(c, p, one)))
        return;
    if (!c->options.deletes)
        c->counts.kept++;
    else if (is_hidden_export(p, one))
        note_export(c, p, one->name);
    else
        remove_later(c, p, one, NULL);
}

/* Drops temporary names and marks from the listing. At the target, which has `sources`, it also
 * removes the temporary names of dead runs that cannot be resumed. `sync` removes all marks, too,
 * because it completes the directory, but COPY_FOREIGN_MARK only with --delete. */
static void take_temporaries_off(struct bulk_copy *c, struct pair *p, const struct names *sources,
                                 struct names *n)
{
    struct dir *d = p->to;
    size_t kept = 0;
    int64_t now_ns = d ? resume_now_ns(d->side) : 0; /* a dry run may have no directory */
    for (size_t i = 0; i < n->count; i++) {
        struct listed *one = &n->items[i];
        if (!temporary_is(one->name)) {
            n->items[kept++] = *one;
            continue;
        }
        bool is_foreign_mark = sources && strcmp(one->name, COPY_FOREIGN_MARK) == 0;
        c->has_met_mark |= is_foreign_mark;
        bool is_left = (is_foreign_mark && c->options.deletes) ||
                       (c->options.is_sync && temporary_is_mark(one->name)) ||
                       temporary_is_left(one->name, &c->run, temporary_is_running,
                                         one->entry.ctime_ns, now_ns);
        CHECK(!is_left || c->options.is_sync || !temporary_is_mark(one->name));
        if (d && sources && !c->options.dry_run && is_left && !resume_note(p, one, sources) &&
            d->side->ops->remove(d, one->name, S_ISDIR(one->entry.mode)) == 0)
            p->is_changed = true;
        free(one->name);
    }
    n->count = kept;
}

/* A network file system may list a name twice. At the target, the second would be a victim. */
static void drop_repeats(struct names *n)
{
    size_t kept = 0;
    for (size_t i = 0; i < n->count; i++) {
        if (kept > 0 && strcmp(n->items[kept - 1].name, n->items[i].name) == 0)
            free(n->items[i].name);
        else
            n->items[kept++] = n->items[i];
    }
    n->count = kept;
}

/* A name of the source whose entry could not be read. `same` is the target's, or NULL. */
static void fail_unread(struct bulk_copy *c, struct pair *p, const struct listed *one,
                        const struct listed *same)
{
    p->has_failed = c->source_failed = true;
    copy_fail(c, p->from, one->name, one->status);
    if (c->is_surveying && same)
        survey_unread(c, p, same);
}

/* Walks through both sorted listings at once. */
static void compare(struct bulk_copy *c, struct pair *p, const struct names *from,
                    const struct names *to)
{
    static const struct entry nothing;
    size_t there = 0;
    CHECK(names_are_sorted(from) && names_are_sorted(to)); /* else shared names become victims */
    for (size_t i = 0; i < from->count && !c->over; i++) {
        const struct listed *one = &from->items[i];
        int order = 1;
        while (there < to->count && (order = strcmp(to->items[there].name, one->name)) < 0)
            meet_target_only(c, p, &to->items[there++]);
        const struct listed *same = there < to->count && order == 0 ? &to->items[there++] : NULL;
        if (one->status != 0 && passes_filter(c, p, one))
            fail_unread(c, p, one, same);
        else if (passes_filter(c, p, one))
            copy_meet(
                c, p,
                job_new(p, one->name, one->name, &one->entry, same ? &same->entry : &nothing));
        else if (same && c->options.deletes && c->options.delete_excluded)
            remove_later(c, p, same, NULL);
        jobs_wait_room(c);
    }
    while (there < to->count && !c->over)
        meet_target_only(c, p, &to->items[there++]);
}

static void remove_what_is_in(struct bulk_copy *c, struct pair *p, const struct names *to)
{
    static const struct entry nothing;
    CHECK(p->like.mode == 0 && !p->is_top); /* the source has no such directory */
    for (size_t i = 0; i < to->count && !c->over; i++) {
        const struct listed *one = &to->items[i];
        if (!c->options.delete_excluded && !temporary_is(one->name) && !passes_filter(c, p, one)) {
            p->has_excluded = true;
            continue;
        }
        job_add(c, job_new(p, one->name, one->name, &nothing, &one->entry));
        jobs_wait_room(c);
    }
}

/* False if it has failed. Nothing may replace or remove a name that could not be examined. */
static bool list_target(struct bulk_copy *c, struct pair *p, struct names *ret_names)
{
    const char *name = NULL;
    int status = p->to && !p->is_new ? p->to->side->ops->list(p->to, ret_names) : 0;
    for (size_t i = 0; i < ret_names->count && status == 0; i++)
        if ((status = ret_names->items[i].status) != 0)
            name = ret_names->items[i].name;
    if (status != 0)
        copy_fail(c, p->to, name, status);
    drop_repeats(ret_names);
    return status == 0;
}

static void list_and_queue(struct bulk_copy *c, struct pair *p)
{
    struct names from = {0}, to = {0};
    int status = p->from ? p->from->side->ops->list(p->from, &from) : 0;
    if (status != 0) { /* what was listed is copied, and nothing is removed */
        p->has_failed = c->source_failed = true;
        copy_fail(c, p->from, NULL, status);
    }
    if (!list_target(c, p, &to)) {
        p->has_failed = true;
    } else if (p->from) {
        drop_repeats(&from);
        take_temporaries_off(c, p, NULL, &from);
        take_temporaries_off(c, p, &from, &to);
        c->target_count += to.count;
        if (c->is_surveying && !c->over && p->parent->is_top)
            survey_top(c, p, &from, &to);
        if (c->leaves_mark && p->parent->is_top)
            survey_leave_mark(c, p);
        compare(c, p, &from, &to); /* to the survey, a name that was not listed is missing */
    } else {
        remove_what_is_in(c, p, &to);
    }
    names_release(&from);
    names_release(&to);
}

void copy_dir(struct bulk_copy *c, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    struct pair *p = xcalloc(1, sizeof *p);
    *p = (struct pair){.parent = j->in, .like = j->from, .pending = 1, .budget = j->in->budget};
    if (c->options.filter.rule_count || c->options.filter.has_names)
        p->path = j->in->path ? path_below(j->in, j->name) : strdup("");
    int status = open_both(c, j, p);
    if (status == -ERR_QUOTA && j->to.mode == 0 && over_quota_add(c, j)) {
        /* A quota has refused the directory. The job is retried later, so only the pair is
         * dropped. */
        p->parent = NULL;
        p->is_unopened = true;
        pair_leave(c, p);
        return;
    }
    j->in->pending++; /* the pair's; the job ends here */
    p->mark = j->mark;
    j->mark = NULL;
    p->is_unopened = status != 0;
    if (!p->is_unopened) { /* else `successor` fails with the job */
        p->successor = j->successor;
        j->successor = NULL;
        if (p->from && !p->is_new && copy_may_change(c) && survey_may_lock_out(p))
            copy_restrict_dir(c, p);
        list_and_queue(c, p);
    }
    job_end(c, j, status == -ERR_CANCELLED ? 0 : status);
    if (status == -ERR_NO_SPACE) /* not even for a directory */
        copy_stop(c, status);
    pair_leave(c, p);
}

void copy_dir_end(struct bulk_copy *c, struct pair *p)
{
    struct node from = {.dir = p->from, .entry = p->like}, to = {.dir = p->to, .entry = p->now};
    int status = 0;
    if (c->options.dry_run || c->over)
        return;
    CHECK(copy_may_change(c));
    CHECK(p->pending == 0); /* without its mark, the directory counts as complete */
    if (p->mark && !p->has_failed) {
        CHECK(temporary_is_mark(p->mark));
        status = p->to->side->ops->remove(p->to, p->mark, false);
        status = status == -ERR_NO_ENTRY ? 0 : status;
        p->is_changed = true;
    }
    if (p->is_changed)
        to.entry.mtime_ns = INT64_MIN; /* the copy changed its mtime: force an update */
    if (status == 0)
        status = copy_attributes(c, &from, &to);
    if (status == -ERR_IO) /* as in make_dir */
        status = copy_attributes(c, &from, &to);
    if (status != 0) {
        p->has_failed = true;
        c->harmless_failures += !c->over;
        copy_fail(c, p->to, NULL, status);
    }
}
