/* The safeguards of `cairn sync` against a wrong source or target. They are judged in a *survey*: a
 * dry run before the first change. So a refused run has changed nothing, and the same command meets
 * the same trees again, and is refused again.
 *
 * A survey opens no file, and enters no directory that only the source has. Without --delete, it
 * lists only the two top directories.
 *
 * The *target* is the destination. A *victim* is a name that only the target has, and that
 * --delete would remove. There are four reasons for a refusal:
 * - REFUSAL_LOCKS_OUT: at least half of the names that stay in the top directory are not shared
 *   with the source, and the source's owner or permissions could lock their users out.
 * - REFUSAL_UNRELATED: the top directory has more directories of its own than shared names.
 * - REFUSAL_TOO_MANY (remove.c): the victims exceed --max-delete. Its default, COPY_HALF, allows
 *   half of the target's names.
 * - REFUSAL_MARKED (remove.c): there are victims, --max-delete is not given, and the target has the
 *   *foreign mark*. The copies of a run without --delete raise that half. So a second survey first
 *   asks whether the run would be refused with --delete. If so, it leaves the mark before its first
 *   copy. The next run with --delete that is accepted removes the mark.
 *
 * For example, `cairn sync /home/a /backup` is refused if /backup has only the directories a and
 * b, and /home/a has neither name. The user has probably meant /backup/a. */
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "transfer/copy.h"
#include "transfer/xattrs.h"

#include "common/base/banned.h"

/* Handles one source name in the survey: enters a shared directory, and counts a name as a
 * victim if it is a directory on one side only. */
void survey_meet(struct bulk_copy *c, struct pair *p, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    c->has_met_new |= j->to.mode == 0;
    if (S_ISDIR(j->to.mode) && S_ISDIR(j->from.mode) && (p->is_top || c->options.deletes)) {
        job_add(c, j);
        return;
    }
    if (j->to.mode != 0 && S_ISDIR(j->to.mode) != S_ISDIR(j->from.mode) && c->options.deletes)
        remove_later(c, p, &(struct listed){j->target, j->to, 0}, NULL);
    job_end(c, j, 0);
}

/* Counts the target's directory as a victim, because its source cannot be read. This run will
 * remove nothing. But its copies would enlarge the target, and so raise the limit of one half
 * for the next run. */
void survey_unread(struct bulk_copy *c, struct pair *p, const struct listed *to)
{
    if (c->options.deletes && c->options.max_delete == COPY_HALF && !p->is_top &&
        S_ISDIR(to->entry.mode))
        remove_later(c, p, to, NULL);
}

/* True if a name that only the target has may still be there after the run. A directory stays for
 * any excluded name in it. */
static bool may_stay(const struct copy_options *o, const struct listed *one)
{
    bool is_dir = S_ISDIR(one->entry.mode),
         has_filter = o->filter.rule_count || o->filter.has_names;
    if (!o->deletes)
        return true;
    return has_filter && !o->delete_excluded &&
           (is_dir || !filter_takes(&o->filter, one->name, false));
}

/* For a name that only the target has: true if it is a directory, unless the user has shown to
 * know of it, by excluding it or by giving --max-delete. */
static bool is_foreign(const struct copy_options *o, const struct listed *one)
{
    return S_ISDIR(one->entry.mode) && o->max_delete == COPY_HALF &&
           (o->filter.has_names || filter_takes(&o->filter, one->name, true));
}

/* Also true if that is not known. */
static bool acls_differ(const struct pair *p)
{
    const struct node from = {.dir = p->from, .entry = p->like},
                      to = {.dir = p->to, .entry = p->now};
    struct xattrs want = {0}, have = {0};
    bool is_known = (!p->like.may_have_xattrs || p->from->side->ops->xattrs(&from, &want) == 0) &&
                    (!p->now.may_have_xattrs || p->to->side->ops->xattrs(&to, &have) == 0);
    bool differ = !is_known || !xattrs_have_same_acl(&want, &have);
    xattrs_release(&want);
    xattrs_release(&have);
    return differ;
}

bool survey_may_lock_out(const struct pair *p)
{
    return (entry_differences(&p->like, &p->now, p->to->side->who) & ENTRY_OWNER) ||
           (p->now.mode & ~p->like.mode & 01777) || acls_differ(p);
}

/* Judges the listings of the two top directories. Files that only the target has are normal,
 * such as old dumps or logs. Directories suggest that the target is the parent of the copy. With
 * --delete, and if any name is shared, --max-delete judges those instead. */
void survey_top(struct bulk_copy *c, const struct pair *p, const struct names *from,
                const struct names *to)
{
    size_t shared = 0, staying = 0, foreign = 0, at = 0;
    CHECK(names_are_sorted(from) && names_are_sorted(to));
    c->has_judged_top = true;
    for (const struct listed *one = to->items; one < to->items + to->count; one++) {
        while (at < from->count && strcmp(from->items[at].name, one->name) < 0)
            at++;
        if (strcmp(one->name, "lost+found") == 0)
            continue;
        c->has_met_old = true;
        if (at < from->count && strcmp(from->items[at].name, one->name) == 0) {
            shared++;
        } else if (may_stay(&c->options, one)) {
            staying++;
            foreign += is_foreign(&c->options, one);
        }
    }
    if (staying > 0 && staying >= shared && survey_may_lock_out(p))
        c->refusal.kind = REFUSAL_LOCKS_OUT;
    else if (foreign > shared && (shared == 0 || !c->options.deletes))
        c->refusal.kind = REFUSAL_UNRELATED;
}

/* The mark is a symbolic link whose text explains it, if the file system has links. */
void survey_leave_mark(struct bulk_copy *c, struct pair *p)
{
    const struct slice text = slice_str(
        "most names here were not from the source; cairn sync --delete needs --max-delete once");
    const struct side_ops *ops = p->to->side->ops;
    struct entry made;
    CHECK(copy_may_change(c) && !c->options.deletes);
    int status = ops->make(p->to, COPY_FOREIGN_MARK, &(struct entry){.mode = S_IFLNK}, text, &made);
    if (status != 0 && status != -ERR_EXISTS)
        status = ops->make(p->to, COPY_FOREIGN_MARK, &(struct entry){.mode = S_IFDIR},
                           slice_of(NULL, 0), &made);
    p->is_changed = true;
    if (status != 0 && status != -ERR_EXISTS)
        copy_note(c, p->to, NULL,
                  "has many names that the source lacks, and cannot be marked; check with "
                  "--dry-run -v before you add --delete");
}

void survey_begin(struct bulk_copy *c)
{
    c->is_surveying = true;
    c->options.dry_run = c->options.quiet = true;
    c->options.verbose = false;
}

void survey_end(struct bulk_copy *c, const struct copy_options *options)
{
    CHECK(c->running == 0 && list_empty(&c->victims)); /* no job outlives the dry run */
    CHECK(c->serial == 0 && c->counts.copied == 0 && c->replaced == 0);
    c->is_surveying = false;
    c->options = *options;
    c->counts = (struct copy_counts){.failed = c->failure_count};
    c->target_count = 0;
    c->source_failed = false;
}
