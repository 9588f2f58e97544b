/* Walks a tree for a job that changes layouts, and yields the inodes that need the change
 * (layout_job_walk.h). The job's *goal* is a layout (GOAL_LAYOUT), or that the cold chunks of the
 * files get replicas again (GOAL_WARM).
 *
 * `levels` is the stack of directories from the top of the job down to the present one. Each has
 * the *cookie* of the entry that was visited last, which stays valid while entries come and go. So
 * the walk can stop after any entry, and continue when the tree has changed. */
#include "metaserver/fs/chunks/layout_job_walk.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

void layout_job_walk_begin(struct layout_job_walk *w, const struct job_copies *wanted)
{
    struct layout_job_level *levels = w->levels;
    unsigned capacity = w->capacity;
    *w = (struct layout_job_walk){.wanted = *wanted, .levels = levels, .capacity = capacity};
}

void layout_job_walk_release(struct layout_job_walk *w)
{
    free(w->levels);
    *w = (struct layout_job_walk){.levels = NULL};
}

static void push(struct layout_job_walk *w, uint64_t directory)
{
    if (w->depth == w->capacity) {
        w->capacity = w->capacity ? 2 * w->capacity : 16;
        w->levels = xrealloc(w->levels, w->capacity * sizeof *w->levels);
    }
    w->levels[w->depth++] = (struct layout_job_level){.inode = directory};
}

static struct layout_job_item item_of(const struct inode *i)
{
    return (struct layout_job_item){.attr = inode_attr(i), .chunk_total = i->chunk_total};
}

int layout_job_look(struct fs_view *view, uint64_t inode, struct layout_job_item *ret)
{
    struct inode i;
    int status = inode_get(view, inode, &i);
    if (status == 0)
        *ret = item_of(&i);
    return status;
}

bool layout_job_is_needed(struct fs_view *view, const struct job_copies *wanted, uint64_t inode,
                          uint8_t layout)
{
    return wanted->goal == GOAL_WARM ? fs_has_cold(view, inode)
                                     : !layout_request_is_met(wanted->request, layout);
}

bool layout_job_would_warm(struct fs_view *view, const struct job_copies *wanted, uint64_t inode)
{
    return wanted->goal == GOAL_LAYOUT && fs_is_in_cold_bundle(view, inode);
}

/* True if a job that warms must skip this directory, because its own rule names an erasure code.
 * That rule would encode again what the job has warmed. */
static bool stays_out(struct layout_job_walk *w, struct fs_view *view, uint64_t directory)
{
    if (w->wanted.goal != GOAL_WARM || fs_cold_rule_at(view, directory).layout == 0)
        return false;
    w->refused++;
    return true;
}

/* True if the inode needs the change. A recursive job also enters a directory that needs none,
 * unless it is another user's. */
static bool look_at(struct layout_job_walk *w, struct fs_view *view, const struct inode *i,
                    struct layout_job_item *ret)
{
    bool is_directory = S_ISDIR(i->mode);
    if (!is_directory && !S_ISREG(i->mode))
        return false;
    if (is_directory && w->depth > 0 && stays_out(w, view, i->number))
        return false;
    bool is_right = !layout_job_is_needed(view, &w->wanted, i->number, i->layout);
    if (w->wanted.uid != 0 && w->wanted.uid != i->uid) {
        w->refused += is_directory || !is_right;
        return false;
    }
    if (!is_right && !is_directory && layout_job_would_warm(view, &w->wanted, i->number)) {
        w->refused++;
        return false;
    }
    if (is_directory && w->wanted.is_recursive)
        push(w, i->number);
    *ret = item_of(i);
    return !is_right;
}

/* True if the current directory is still in the parent from which the walk entered it. */
static bool is_in_place(const struct layout_job_walk *w, struct fs_view *view)
{
    struct inode i;
    const struct layout_job_level *top = &w->levels[w->depth - 1];
    if (inode_get(view, top->inode, &i) != 0 || !S_ISDIR(i.mode))
        return false;
    return w->depth == 1 || i.parent == top[-1].inode;
}

/* The entry behind the last one; -ERR_NO_ENTRY at the end. */
static int next_entry(struct layout_job_level *top, struct fs_view *view, struct inode *ret)
{
    struct slice key, value;
    struct dentry d;
    if (top->cookie == UINT64_MAX)
        return -ERR_NO_ENTRY;
    int status = row_seek_of(view, TABLE_NAMES, top->inode, top->cookie + 1, &key, &value);
    if (status == 0)
        status = dentry_unpack(key, value, &d);
    if (status)
        return status;
    top->cookie = d.cookie;
    status = inode_get(view, d.inode, ret);
    return status == -ERR_NO_ENTRY ? -ERR_CORRUPT : status;
}

static int begin(struct layout_job_walk *w, struct fs_view *view, struct layout_job_item *ret)
{
    struct inode root;
    int status = inode_get(view, w->wanted.inode, &root);
    w->is_begun = true;
    if (status)
        return status == -ERR_NO_ENTRY ? 0 : status; /* it was removed: nothing is left to do */
    if (root.nlink == 0)
        return 0; /* an orphan, or in the trash */
    return look_at(w, view, &root, ret);
}

int layout_job_walk_next(struct layout_job_walk *w, struct fs_view *view, unsigned *looks,
                         struct layout_job_item *ret)
{
    struct inode i;
    int status = 0;
    if (!w->is_begun)
        status = begin(w, view, ret);
    while (status == 0 && w->depth > 0 && *looks > 0) {
        (*looks)--;
        /* A directory that was moved may lie outside the job's tree now. */
        if (!is_in_place(w, view)) {
            w->is_disturbed = true;
            w->depth--;
            continue;
        }
        status = next_entry(&w->levels[w->depth - 1], view, &i);
        if (status == -ERR_NO_ENTRY) {
            w->depth--;
            status = 0;
        } else if (status == 0) {
            status = look_at(w, view, &i, ret);
            if (w->wanted.goal == GOAL_WARM && S_ISREG(i.mode)) /* it has read the slots */
                *looks -= i.chunk_total < *looks ? i.chunk_total : *looks;
        }
    }
    w->is_over = w->depth == 0;
    w->is_disturbed = w->is_disturbed || status < 0;
    return status;
}
