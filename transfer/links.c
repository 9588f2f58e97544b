/* Preserves hard links in a copy. Files are identified by device and inode, so their names may be
 * in any directories.
 *
 * The first name of a source file is copied; the result is the *first copy*. Jobs for its other
 * names wait until that copy has ended, and then link to it. If there is no first copy, or the link
 * fails, the job copies the file instead, and that becomes the first copy. So each name gets the
 * right contents even on a file system without hard links.
 *
 * Names that are linked at the target may be separate files at the source. So only one source file
 * may keep an existing target file as its copy: the first to *claim* it. The others are copied
 * anew. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

/* A source file with several names. */
struct link_group {
    bool is_copying;     /* one job is making the first copy */
    struct dir *dir;     /* held: the directory of the first copy; NULL = none yet */
    char *name;          /* of the first copy, in `dir` */
    struct entry made;   /* the attributes of the first copy */
    uint64_t forgotten;  /* counts the first copies that were given up */
    struct list waiting; /* the jobs that wait for the first copy */
};

/* Identifies the source file that has claimed a target file with several names. */
struct claim {
    uint64_t device, inode;
};

static struct slice key_of(const struct entry *e, uint64_t key[2])
{
    key[0] = e->device;
    key[1] = e->inode;
    return slice_of(key, 2 * sizeof *key);
}

static bool is_same_file(const struct entry *a, const struct entry *b)
{
    return a->device == b->device && a->inode == b->inode;
}

/* A local file system may give the number of a removed file to a new one during the run. So names
 * are of one file there only if their attributes agree, too. */
static struct link_group *find_or_add_group(struct bulk_copy *c, const struct copy_job *j)
{
    const struct entry *e = &j->from;
    uint64_t key[] = {e->device, e->inode, e->size, (uint64_t)e->mtime_ns, e->uid, e->mode};
    struct slice name = j->in->from->side->client ? key_of(e, key) : slice_of(key, sizeof key);
    struct link_group *g = map_get_bytes(&c->groups, name);
    if (g)
        return g;
    g = xcalloc(1, sizeof *g);
    list_init(&g->waiting);
    (void)map_put_bytes(&c->groups, name, g);
    return g;
}

static void forget_first_copy(struct link_group *g)
{
    if (g->dir)
        dir_drop(g->dir);
    free(g->name);
    g->dir = NULL;
    g->name = NULL;
    g->forgotten++;
}

/* Links the job's target name to the first copy. An existing name is replaced atomically, through a
 * temporary name. Other tasks run meanwhile, and may change `g`. */
static int make_link(struct bulk_copy *c, struct copy_job *j, struct link_group *g)
{
    char temporary[TEMPORARY_SIZE];
    struct dir *to = j->in->to;
    const struct side_ops *ops = to->side->ops;
    CHECK(!g->is_copying); /* the first copy is complete */
    if (j->to.mode == 0)
        return ops->link(to, j->target, g->dir, g->name, &g->made);
    copy_temporary(c, temporary);
    int status = ops->link(to, temporary, g->dir, g->name, &g->made);
    if (status == 0 && (status = ops->rename(to, temporary, j->target, true)) != 0)
        (void)ops->remove(to, temporary, false);
    return status;
}

/* Decides about one name. LINK_COPY: the caller must copy it, and then call links_end.
 * LINK_DONE: it is a link to the first copy. LINK_WAITS: links_end will queue the job again. */
enum link_answer links_begin(struct bulk_copy *c, struct copy_job *j)
{
    struct link_group *g = find_or_add_group(c, j);
    if (g->is_copying) {
        list_append(&g->waiting, &j->node);
        return LINK_WAITS;
    }
    if (g->dir && j->to.mode && is_same_file(&j->to, &g->made)) {
        c->counts.unchanged++;
        return LINK_DONE;
    }
    if (g->dir) {
        uint64_t forgotten = g->forgotten;
        int status = make_link(c, j, g);
        if (copy_may_pass(status) && !c->over && g->forgotten == forgotten)
            status = make_link(c, j, g);
        if (status == 0) {
            j->in->is_changed = true;
            c->counts.linked++;
            copy_tell(c, "link", j);
            return LINK_DONE;
        }
        /* If another job has given up this first copy meanwhile, start again with its result. */
        if (g->forgotten != forgotten)
            return links_begin(c, j);
        forget_first_copy(g); /* it has too many links, or the file system supports none */
    }
    g->is_copying = true;
    return LINK_COPY;
}

void links_end(struct bulk_copy *c, const struct copy_job *j, const struct entry *made, int status)
{
    struct link_group *g = find_or_add_group(c, j);
    CHECK(g->is_copying && !g->dir);
    g->is_copying = false;
    if (status == 0 && j->in->to && !j->was_replaced) {
        g->dir = dir_hold(j->in->to);
        g->name = xstrdup(j->target);
        g->made = *made;
    }
    while (!list_empty(&g->waiting)) {
        struct copy_job *other = CONTAINER_OF(g->waiting.next, struct copy_job, node);
        list_remove(&other->node);
        job_add(c, other);
    }
}

/* True if another source file has claimed the job's existing file at the target, which is the
 * destination of the copy. Otherwise this job's source claims it. */
bool links_is_taken(struct bulk_copy *c, const struct copy_job *j)
{
    uint64_t key[2];
    if (j->to.nlink <= 1)
        return false;
    struct claim *claim = map_get_bytes(&c->claims, key_of(&j->to, key));
    if (claim)
        return claim->device != j->from.device || claim->inode != j->from.inode;
    claim = xmalloc(sizeof *claim);
    *claim = (struct claim){j->from.device, j->from.inode};
    (void)map_put_bytes(&c->claims, key_of(&j->to, key), claim);
    return false;
}

void links_release(struct bulk_copy *c)
{
    MAP_EACH(e, &c->groups) {
        const struct link_group *g = e->value;
        CHECK(!g->is_copying && list_empty(&g->waiting)); /* no name was forgotten */
        forget_first_copy(e->value);
        free(e->value);
    }
    MAP_EACH(e, &c->claims)
        free(e->value);
    map_release(&c->groups);
    map_release(&c->claims);
}
