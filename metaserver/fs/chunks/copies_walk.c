/* Walks a tree for a job that changes replicas; see copies_walk.h. */
#include "metaserver/fs/chunks/copies_walk.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

void copies_walk_begin(struct copies_walk *w, const struct job_copies *wanted)
{
    struct copies_level *levels = w->levels;
    unsigned capacity = w->capacity;
    *w = (struct copies_walk){.wanted = *wanted, .levels = levels, .capacity = capacity};
}

void copies_walk_release(struct copies_walk *w)
{
    free(w->levels);
    *w = (struct copies_walk){.levels = NULL};
}

static void push(struct copies_walk *w, uint64_t directory)
{
    if (w->depth == w->capacity) {
        w->capacity = w->capacity ? 2 * w->capacity : 16;
        w->levels = xrealloc(w->levels, w->capacity * sizeof *w->levels);
    }
    w->levels[w->depth++] = (struct copies_level){.inode = directory};
}

static struct copies_item item_of(const struct inode *i)
{
    return (struct copies_item){.attr = inode_attr(i), .chunk_total = i->chunk_total};
}

int copies_look(struct fs_view *view, uint64_t inode, struct copies_item *ret)
{
    struct inode i;
    int status = inode_get(view, inode, &i);
    if (status == 0)
        *ret = item_of(&i);
    return status;
}

bool copies_is_needed(struct fs_view *view, const struct job_copies *wanted, uint64_t inode,
                      uint8_t layout)
{
    return wanted->goal == GOAL_WARM ? fs_has_cold(view, inode)
                                     : !layout_wish_is_met(wanted->wish, layout);
}

/* A directory with a cold rule cools by its own walk, and would cool again what a job has warmed.
 */
static bool stays_out(struct copies_walk *w, struct fs_view *view, uint64_t directory)
{
    if (w->wanted.goal == GOAL_LAYOUT || !fs_has_cold_rule(view, directory))
        return false;
    if (w->wanted.goal == GOAL_WARM && fs_cold_rule_of(view, directory).layout == 0)
        return false;
    w->refused++;
    return true;
}

/* True if the inode needs the change. A recursive job also enters a directory that needs none,
 * unless it is another user's. */
static bool look_at(struct copies_walk *w, struct fs_view *view, const struct inode *i,
                    struct copies_item *ret)
{
    bool is_directory = S_ISDIR(i->mode);
    if (!is_directory && !S_ISREG(i->mode))
        return false;
    if (is_directory && w->depth > 0 && stays_out(w, view, i->number))
        return false;
    bool is_right = w->wanted.goal == GOAL_COOL
                        ? is_directory || i->size < COLD_BYTES_MIN
                        : !copies_is_needed(view, &w->wanted, i->number, i->layout);
    if (w->wanted.uid != 0 && w->wanted.uid != i->uid) {
        w->refused += is_directory || !is_right;
        return false;
    }
    if (is_directory && w->wanted.is_recursive)
        push(w, i->number);
    *ret = item_of(i);
    return !is_right;
}

/* True if the current directory is still in the parent from which the walk entered it. */
static bool is_in_place(const struct copies_walk *w, struct fs_view *view)
{
    struct inode i;
    const struct copies_level *top = &w->levels[w->depth - 1];
    if (inode_get(view, top->inode, &i) != 0 || !S_ISDIR(i.mode))
        return false;
    return w->depth == 1 || i.parent == top[-1].inode;
}

/* The entry behind the last one; -ERR_NO_ENTRY at the end. */
static int next_entry(struct copies_level *top, struct fs_view *view, struct inode *ret)
{
    struct slice key, value;
    struct dentry d;
    if (top->cookie == UINT64_MAX)
        return -ERR_NO_ENTRY;
    int status = row_seek(view, key_of_pair('D', top->inode, top->cookie + 1), 9, &key, &value);
    if (status == 0)
        status = dentry_unpack(key, value, &d);
    if (status)
        return status;
    top->cookie = d.cookie;
    status = inode_get(view, d.inode, ret);
    return status == -ERR_NO_ENTRY ? -ERR_CORRUPT : status;
}

static int begin(struct copies_walk *w, struct fs_view *view, struct copies_item *ret)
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

int copies_walk_next(struct copies_walk *w, struct fs_view *view, unsigned *looks,
                     struct copies_item *ret)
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
