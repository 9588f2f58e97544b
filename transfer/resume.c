/* Resumes the copy of a large file (copy.h). An interrupted run leaves its temporary file, whose
 * name identifies that run and, by a hash, the final name. Such a file is a *leftover* here.
 *
 * 1. resume_note and resume_look collect the leftovers of dead runs in p->leftovers. The pair
 *    `p` is a source directory (`from`) with its counterpart at the destination (`to`).
 * 2. resume_take takes a leftover by a rename, so no two runs share one.
 * 3. resume_fill completes it. Nothing in it is trusted: patch.c compares all of it with the
 *    source.
 * 4. resume_keep keeps the file as a leftover again, if a signal or the connection ends the
 *    attempt.
 * 5. resume_end removes the unused leftovers of a directory that is complete. */
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "client/api/cluster_time.h"
#include "common/base/check.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* True if an interrupted copy of this file is worth keeping. Within one cluster, a copy is a
 * clone. */
bool resume_suits(const struct side *from, const struct side *to, const struct entry *source)
{
    return S_ISREG(source->mode) && source->size >= RESUME_BYTES_MIN && from->client != to->client;
}

/* True if no other user can have written to the leftover, or hold it open (S44). */
static bool is_own(const struct side *side, const struct entry *e)
{
    return e->mode == (S_IFREG | 0600) && e->nlink == 1 && e->uid == side->who->uid;
}

/* Records the temporary file `left` if it belongs to one of `sources`. Otherwise returns false. */
bool resume_note(struct pair *p, const struct listed *left, const struct names *sources)
{
    if (!temporary_is_for(left->name, NULL) || !is_own(p->to->side, &left->entry))
        return false;
    for (const struct listed *one = sources->items; one < sources->items + sources->count; one++)
        if (resume_suits(p->from->side, p->to->side, &one->entry) &&
            temporary_is_for(left->name, one->name)) {
            names_add(&p->leftovers, left->name, strlen(left->name), &left->entry);
            return true;
        }
    return false;
}

int64_t resume_now_ns(const struct side *side)
{
    return side->client ? client_cluster_ns(side->client) : (int64_t)time(NULL) * 1000000000;
}

/* Finds the leftovers for a name of the command line, whose directory is not listed otherwise. */
void resume_look(struct bulk_copy *c, struct pair *p, const struct copy_job *j)
{
    struct listed source = {j->target, j->from, 0};
    struct names all = {0};
    int64_t now_ns = resume_now_ns(p->to->side);
    if (!c->options.dry_run && resume_suits(p->from->side, p->to->side, &j->from))
        (void)p->to->side->ops->list(p->to, &all);
    for (const struct listed *one = all.items; one < all.items + all.count; one++)
        if (temporary_is_left(one->name, &c->run, temporary_is_running, one->entry.ctime_ns,
                              now_ns))
            (void)resume_note(p, one, &(struct names){&source, 1, 1});
    names_release(&all);
}

/* Opens the job's leftover as `n`, under this run's temporary name. False if there is none. */
bool resume_take(struct copy_job *j, struct new_file *n)
{
    const struct side_ops *ops = n->to->side->ops;
    struct names *all = &j->in->leftovers;
    size_t at = 0;
    while (at < all->count && !temporary_is_for(all->items[at].name, j->target))
        at++;
    if (at == all->count)
        return false;
    char name[TEMPORARY_SIZE];
    struct entry left = all->items[at].entry;
    CHECK(strlen(all->items[at].name) < sizeof name);
    memcpy(name, all->items[at].name, strlen(all->items[at].name) + 1);
    *all->items[at].name = '\0'; /* marks it as taken */
    if (ops->rename(n->to, name, n->temporary, false) != 0)
        return false;
    int status = ops->edit(n->to, n->temporary, &left, &n->file, &n->made);
    if (status == 0 && is_own(n->to->side, &n->made))
        return true;
    if (status == 0)
        ops->close(n->file);
    copy_discard(n->to, n->temporary, status);
    return false;
}

int resume_fill(struct bulk_copy *c, struct side_file *from, struct side_file *to,
                const struct entry *entry)
{
    struct patch p = {.c = c,
                      .from = from,
                      .to = to,
                      .size = entry->size,
                      .is_dense = entry->stored >= entry->size};
    (void)to->side->ops->finish(to, 0); /* consumes a write error of the last attempt */
    int status = to->side->ops->resize(to, entry->size);
    return status != 0 ? status : patch_range(&p, 0, entry->size);
}

bool resume_keep(struct copy_job *j, struct new_file *n, int status)
{
    bool is_connection_error = status == -ERR_TIMEOUT || status == -ERR_UNREACHABLE ||
                               status == -ERR_CLOSED || status == -ERR_NO_SESSION ||
                               status == -ERR_UNAVAILABLE || (status == -ERR_IO && !j->is_unread);
    if (status != -ERR_INTERRUPTED && !is_connection_error)
        return false;
    CHECK(temporary_is_for(n->temporary, j->target)); /* resume_end may remove this name */
    /* Commit what has arrived, unless the destination has failed: that would only time out
     * again. */
    if (status == -ERR_INTERRUPTED || j->is_unread)
        (void)n->to->side->ops->finish(n->file, 0);
    n->to->side->ops->close(n->file);
    names_add(&j->in->leftovers, n->temporary, strlen(n->temporary), &n->made);
    return true;
}

void resume_end(struct bulk_copy *c, struct pair *p)
{
    CHECK(p->leftovers.count == 0 || copy_may_change(c));
    CHECK(p->pending == 0); /* no job can still take a leftover */
    for (size_t i = 0; i < p->leftovers.count && !c->over && !p->has_failed; i++)
        if (*p->leftovers.items[i].name &&
            p->to->side->ops->remove(p->to, p->leftovers.items[i].name, false) == 0)
            p->is_changed = true;
    names_release(&p->leftovers);
}
