/* Removes names at the target: the *victims* of `cairn sync --delete`, which the source does not
 * have, and the names given to `cairn rm`. `rm` queues its removal jobs directly. `sync` only
 * records its victims while it copies, and calls remove_all at the end.
 *
 * A file that was renamed at the source looks like one new name and one victim. Until the new name
 * has been copied, the victim is the only copy of that data at the target. So the victims stay if
 * part of the source was unreadable, or if the copy of any contents has failed. They also stay if
 * they exceed --max-delete. The survey (survey.c) has checked that, but the trees may have changed.
 *
 * Two kinds of victim must go before a copy: a directory whose name a file needs (that file's job
 * is the victim's *successor*), and victims whose quota the new files need (over_quota.c).
 *
 * The removal jobs of `sync` run twice. In the first pass c->is_counting is set, and they only
 * count. A dry run prints the names in that pass, and omits the second. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "admin/text/text.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* Only `rm` and `sync --delete` remove names. A struct pair joins a directory of the source
 * (`from`) with one of the target (`to`), which is the destination. The pairs of `rm` have no
 * source. */
static bool may_remove_in(const struct bulk_copy *c, const struct pair *in)
{
    return copy_may_change(c) && (c->options.deletes || !in->from);
}

/* Records a victim. `take_successor` may be NULL. */
void remove_later(struct bulk_copy *c, struct pair *in, const struct listed *name,
                  struct copy_job *take_successor)
{
    static const struct entry nothing;
    CHECK(c->options.is_sync && c->options.deletes);
    CHECK(!take_successor || (S_ISDIR(name->entry.mode) && take_successor->to.mode == 0));
    CHECK(!take_successor || strcmp(take_successor->target, name->name) == 0);
    struct copy_job *j = job_new(in, name->name, name->name, &nothing, &name->entry);
    j->successor = take_successor;
    list_append(&c->victims, &j->node);
}

/* Runs the removal job of a name that is not a directory. */
void remove_name(struct bulk_copy *c, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    struct dir *to = j->in->to;
    int status = 0;
    if (c->is_counting)
        over_quota_count_victim(c, j->in, &j->to);
    if (!c->is_counting || c->options.dry_run)
        copy_tell(c, "remove", j);
    if (!c->is_counting) {
        CHECK(may_remove_in(c, j->in));
        CHECK(!S_ISDIR(j->to.mode));
        status = to->side->ops->remove(to, j->target, false);
        j->in->is_changed = true;
    }
    if (status == -ERR_NO_ENTRY)
        status = 0;
    c->counts.removed += status == 0;
    job_end(c, j, status);
}

/* True if the directory is in a cluster and has snapshots, which make rmdir fail. */
static bool has_snapshots(struct dir *d)
{
    struct entry found;
    return d->side->client && d->side->ops->look(d, SNAP_DIR, &found) == 0 &&
           inode_is_snap_dir(found.inode) && found.size != 0;
}

/* Removes a directory after the jobs of its contents have ended. */
void remove_dir_end(struct bulk_copy *c, struct pair *p)
{
    struct dir *parent = p->parent->to;
    int status = p->has_failed || p->has_excluded ? -ERR_NOT_EMPTY : 0;
    if (c->is_counting && status == 0)
        over_quota_count_victim(c, p->parent, &p->now);
    if (status == 0 && (!c->is_counting || c->options.dry_run))
        copy_tell_name(c, "remove", p->to, NULL);
    if (!c->is_counting && status == 0) {
        CHECK(may_remove_in(c, p->parent));
        CHECK(p->pending == 0 && p->to->parent == parent);
        status = parent->side->ops->remove(parent, p->to->name, true);
        p->parent->is_changed = true;
        if (status == -ERR_NOT_EMPTY && has_snapshots(p->to))
            status = COPY_HAS_SNAPSHOTS;
        if (status != 0)
            copy_fail(c, p->to, NULL, status);
    }
    c->counts.removed += status == 0;
    /* A directory that stays for its excluded names keeps its parent too, but is no failure. */
    if (p->has_excluded)
        p->parent->has_excluded = true;
    else if (status != 0)
        p->has_failed = true;
    job_follow(c, p->successor, status);
}

/* The counting pass. Returns the number of names that would be removed, including the contents of
 * directories. *ret_names is the number of all names at the target. */
static uint64_t count_removals(struct bulk_copy *c, uint64_t *ret_names)
{
    static const struct entry nothing;
    uint64_t victim_count = 0;
    CHECK(c->running == 0); /* is_counting changes what each removal job does */
    CHECK(c->counts.removed == 0);
    c->is_counting = true;
    LIST_EACH_OF(struct copy_job, j, &c->victims, node) {
        job_add(c, job_new(j->in, j->name, j->name, &nothing, &j->to));
        victim_count++;
    }
    jobs_wait(c);
    c->is_counting = false;
    /* target_count includes the victims, but not the contents of those that are directories. */
    *ret_names = c->target_count + c->counts.removed - victim_count;
    return c->counts.removed;
}

static bool are_too_many(const struct bulk_copy *c, uint64_t count, uint64_t names)
{
    return count > (c->options.max_delete == COPY_HALF ? names / 2 : c->options.max_delete);
}

/* Tells the user that the remaining victims stay because a copy has failed. */
static int cancel_removals(void)
{
    (void)fprintf(
        stderr,
        "cairn: old files were not removed, because some new files could not be copied\n"
        "  if the destination is full, remove some old files first; to list them: --dry-run -v\n");
    return -ERR_CANCELLED;
}

/* Returns 0 if the victims may be removed. Otherwise prints the reason, unless the run is stopping.
 * The counts are those of count_removals. */
static int check_removals(struct bulk_copy *c, uint64_t count, uint64_t names)
{
    CHECK(c->harmless_failures <= c->counts.failed); /* else they would hide a harmful one */
    if (c->over)
        return c->over;
    if (c->source_failed) {
        (void)fprintf(stderr,
                      "cairn: nothing was removed, because part of the source could not be read\n");
        return -ERR_CANCELLED;
    }
    if (c->counts.failed > c->harmless_failures)
        return cancel_removals();
    if (!are_too_many(c, count, names) || c->refusal.kind != REFUSAL_NONE)
        return 0;
    (void)fprintf(
        stderr,
        "cairn: the files were copied, but nothing was removed: the source or the destination has "
        "changed during the run, and now %llu of %llu %s would be removed\n"
        "  before you run the command again, list them with --dry-run -v\n",
        (unsigned long long)count, (unsigned long long)names, text_plural(names, "name", "names"));
    return -ERR_LIMIT;
}

/* Removes either the victims that have a successor or those that have none, and waits for the jobs.
 * If `status` is not 0, those victims stay, and their successors fail with that status. */
static void remove_victims(struct bulk_copy *c, bool with_successor, int status)
{
    struct list *next;
    /* Each copy that has begun has a result: none is under way, unsynced, or waiting for space. */
    CHECK(c->running == 0 && c->finished_count == 0 && list_empty(&c->full));
    for (struct list *node = c->victims.next; node != &c->victims; node = next) {
        struct copy_job *j = CONTAINER_OF(node, struct copy_job, node);
        next = node->next;
        if ((j->successor != NULL) != with_successor)
            continue;
        list_remove(node);
        if (status == 0 && !c->options.dry_run) {
            CHECK(copy_may_change(c));
            CHECK(c->counts.failed <= c->harmless_failures);
            CHECK(!c->source_failed || c->over); /* a stopped run ends the job without a removal */
            job_add(c, j);
            continue;
        }
        job_follow(c, j->successor, status); /* a dry run, too, says what would be copied */
        j->successor = NULL;
        job_end(c, j, 0);
    }
    jobs_wait(c);
    copy_full_again(c);
}

/* For the dry run that precedes a `sync`: sets c->refusal if the victims are too many, and
 * forgets them. */
void remove_survey(struct bulk_copy *c)
{
    uint64_t names, count = count_removals(c, &names);
    if (!c->over && are_too_many(c, count, names))
        c->refusal = (struct refusal){REFUSAL_TOO_MANY, count, names};
    else if (!c->over && count > 0 && c->has_met_mark && c->options.max_delete == COPY_HALF)
        c->refusal = (struct refusal){REFUSAL_MARKED, count, names};
    remove_victims(c, false, -ERR_CANCELLED);
}

/* Removes the victims if that is allowed. -ERR_CANCELLED: they are too many. */
int remove_all(struct bulk_copy *c)
{
    uint64_t names, count;
    if (list_empty(&c->victims))
        return 0;
    /* 1. Count the names, and the quota that their removal would free. */
    over_quota_look(c);
    count = count_removals(c, &names);
    /* 2. Retry the copies that a quota has refused, so that step 3 sees their failures. But if they
     *    fit only after the removals, and then all fit, copy_run retries them afterwards. */
    bool must_remove_first = over_quota_needs_victims(c);
    if (!must_remove_first)
        over_quota_again(c, false);
    /* 3. Decide whether anything may be removed. */
    CHECK(must_remove_first || list_empty(&c->over_quota));
    int status = check_removals(c, count, names);
    if (!c->options.dry_run)
        c->counts.removed = 0;
    /* 4. Remove the victims that block a name, and copy their successors. */
    remove_victims(c, true, status);
    if (!must_remove_first)
        over_quota_again(c, false);
    /* 5. Remove the other victims, unless step 4 has failed. */
    if (status == 0 && c->counts.failed > c->harmless_failures && !list_empty(&c->victims))
        status = cancel_removals();
    remove_victims(c, false, status);
    CHECK(list_empty(&c->victims));
    return status == -ERR_LIMIT ? -ERR_CANCELLED : 0;
}
