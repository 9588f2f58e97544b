/* The safeguards of `cairn sync` against a wrong source or target. They are judged in a *survey*: a
 * dry run before the first change. So a refused run has changed nothing, and the same command meets
 * the same trees again, and is refused again.
 *
 * A survey opens no file, and enters no directory that only the source has. If the run deletes
 * nothing, it lists only the two top directories. */
#include <string.h>
#include <sys/stat.h>

#include "tools/copy/copy.h"

#include "common/base/banned.h"

void survey_meet(struct bulk_copy *c, struct pair *p, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    if (S_ISDIR(j->to.mode) && S_ISDIR(j->from.mode) && (p->is_top || c->options.deletes)) {
        job_add(c, j);
        return;
    }
    if (S_ISDIR(j->to.mode) && c->options.deletes)
        remove_later(c, p, &(struct listed){j->target, j->to, 0}, NULL);
    job_end(c, j, 0);
}

/* Its contents count as victims. This run will remove nothing, but its copies would make the half
 * larger for the next one. */
void survey_unread(struct bulk_copy *c, struct pair *p, const struct listed *to)
{
    if (c->options.deletes && c->options.max_delete == COPY_HALF && !p->is_top &&
        S_ISDIR(to->entry.mode))
        remove_later(c, p, to, NULL);
}

/* True for a name that only the target has, if it would stay without the user having said so. */
static bool is_foreign(const struct bulk_copy *c, const struct listed *one)
{
    const struct filter *f = &c->options.filter;
    if (strcmp(one->name, "lost+found") == 0)
        return false;
    return f->has_names ||
           (!c->options.deletes && filter_takes(f, one->name, S_ISDIR(one->entry.mode)));
}

/* True if the attributes of the source could take the directory away from its present users. */
static bool may_lock_out(const struct pair *p)
{
    return (entry_differences(&p->like, &p->now, p->to->side->who) & ENTRY_OWNER) ||
           (p->now.mode & ~p->like.mode & 0777);
}

void survey_top(struct bulk_copy *c, const struct pair *p, const struct names *from,
                const struct names *to)
{
    size_t shared = 0, foreign = 0, at = 0;
    c->has_judged_top = true;
    for (const struct listed *one = to->items; one < to->items + to->count; one++) {
        while (at < from->count && strcmp(from->items[at].name, one->name) < 0)
            at++;
        if (at == from->count || strcmp(from->items[at].name, one->name) != 0)
            foreign += is_foreign(c, one);
        else
            shared += strcmp(one->name, "lost+found") != 0;
    }
    if (foreign > 0 && shared == 0)
        c->refusal.kind = REFUSAL_UNRELATED;
    else if (foreign > 0 && foreign >= shared && may_lock_out(p))
        c->refusal.kind = REFUSAL_LOCKS_OUT;
}

void survey_begin(struct bulk_copy *c)
{
    c->is_surveying = true;
    c->options.dry_run = c->options.quiet = true;
    c->options.verbose = false;
}

void survey_end(struct bulk_copy *c, const struct copy_options *options)
{
    c->is_surveying = false;
    c->options = *options;
    c->counts = (struct copy_counts){.failed = c->failure_count};
    c->target_count = 0;
    c->source_failed = false;
}
