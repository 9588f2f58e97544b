/* What the source does not have: goes when all is copied, and only if it is not too much. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "tools/cli/text.h"
#include "tools/copy/copy.h"

#include "common/base/banned.h"

void remove_later(struct bulk_copy *c, struct pair *in, const struct listed *name,
                  struct copy_job *take_successor)
{
    static const struct entry nothing;
    struct copy_job *j = job_new(in, name->name, name->name, &nothing, &name->entry);
    j->successor = take_successor;
    list_append(&c->victims, &j->node);
}

void remove_name(struct bulk_copy *c, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    struct dir *to = j->in->to;
    int status = 0;
    c->counts.removed++;
    if (c->is_counting)
        over_quota_count_victim(c, j->in, &j->to);
    if (!c->is_counting || c->options.dry_run)
        copy_tell(c, "remove", j);
    if (!c->is_counting) {
        status = to->side->ops->remove(to, j->target, false);
        j->in->is_changed = true;
    }
    job_end(c, j, status == -ERR_NO_ENTRY ? 0 : status);
}

static bool has_snapshots(struct dir *d)
{
    struct entry found;
    return d->side->client && d->side->ops->look(d, SNAP_DIR, &found) == 0 &&
           inode_is_snap_dir(found.inode) && found.size != 0;
}

void remove_dir_end(struct bulk_copy *c, struct pair *p)
{
    struct dir *above = p->parent->to;
    int status = p->has_failed || p->has_excluded ? -ERR_NOT_EMPTY : 0;
    c->counts.removed += status == 0;
    if (c->is_counting && status == 0)
        over_quota_count_victim(c, p->parent, &p->now);
    if (status == 0 && (!c->is_counting || c->options.dry_run))
        copy_tell_name(c, "remove", p->to, NULL);
    if (!c->is_counting && status == 0) {
        status = above->side->ops->remove(above, p->to->name, true);
        p->parent->is_changed = true;
        if (status == -ERR_NOT_EMPTY && has_snapshots(p->to))
            status = COPY_HAS_SNAPSHOTS;
        if (status != 0)
            copy_fail(c, p->to, NULL, status);
    }
    if (p->has_excluded)
        p->parent->has_excluded = true;
    else if (status != 0)
        p->has_failed = true;
    job_follow(c, p->successor, status);
}

/* How many names would go, with all that is in directories. */
static uint64_t count_victims(struct bulk_copy *c, uint64_t *ret_tops)
{
    static const struct entry nothing;
    *ret_tops = 0;
    c->is_counting = true;
    LIST_EACH_OF(struct copy_job, j, &c->victims, node) {
        job_add(c, job_new(j->in, j->name, j->name, &nothing, &j->to));
        ++*ret_tops;
    }
    jobs_wait(c);
    c->is_counting = false;
    return c->counts.removed;
}

/* A file that has not arrived may have been renamed at the source. Then its old name, which can be
 * anywhere, is its only copy at the target. */
static int keep_all(void)
{
    (void)fprintf(stderr,
                  "cairn: old names stay, because not all new ones could be copied\n"
                  "  if the target is full, remove some first; to see them: --dry-run -v\n");
    return -ERR_CANCELLED;
}

static int judge(struct bulk_copy *c, uint64_t count, uint64_t tops)
{
    uint64_t all = c->target_count + count - tops;
    if (c->over)
        return c->over;
    if (c->source_failed) {
        (void)fprintf(stderr, "cairn: nothing is removed, because not all of the source could be "
                              "read\n");
        return -ERR_CANCELLED;
    }
    if (c->counts.failed > c->harmless_failures)
        return keep_all();
    if (c->options.max_delete == COPY_HALF ? count <= all / 2 : count <= c->options.max_delete)
        return 0;
    (void)fprintf(stderr,
                  "cairn: refusing to remove %llu of the %llu %s at the target\n"
                  "  to see them: --dry-run -v; to remove them: --max-delete %llu\n",
                  (unsigned long long)count, (unsigned long long)all,
                  text_plural(all, "name", "names"), (unsigned long long)count);
    return -ERR_REFUSED;
}

/* Removes the names whose place another one takes, or the rest. With a `status` they stay. */
static void remove_some(struct bulk_copy *c, bool are_replaced, int status)
{
    struct list *next;
    for (struct list *node = c->victims.next; node != &c->victims; node = next) {
        struct copy_job *j = CONTAINER_OF(node, struct copy_job, node);
        next = node->next;
        if ((j->successor != NULL) != are_replaced)
            continue;
        list_remove(node);
        if (status == 0 && !c->options.dry_run) {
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

int remove_all(struct bulk_copy *c)
{
    uint64_t tops, count;
    if (list_empty(&c->victims))
        return 0;
    over_quota_look(c);
    count = count_victims(c, &tops);
    /* Old names go before new ones have arrived only if that makes room for all of them. */
    bool makes_room = over_quota_needs_victims(c);
    if (!makes_room)
        over_quota_again(c, false);
    int status = judge(c, count, tops);
    if (!c->options.dry_run)
        c->counts.removed = 0;
    remove_some(c, true, status);
    if (!makes_room)
        over_quota_again(c, false);
    if (status == 0 && c->counts.failed > c->harmless_failures && !list_empty(&c->victims))
        status = keep_all();
    remove_some(c, false, status);
    return status == -ERR_REFUSED ? status : 0;
}
