/* Restores the chosen names of a listing (restore.h). An *item* is one name in the trash. Its
 * `above` is the item of its directory, if that was removed too. A *step* restores one item.
 *
 * 1. `plan` selects the items. Of several with the same directory and name, only the newest is
 *    planned. The older ones stay in the trash, with all below them.
 * 2. The steps are sorted into *waves*, two for each depth, so that a directory is back before
 *    its contents. The second wave has the one item of each directory that also restores the
 *    directory's mtime.
 * 3. restore_wave finds the new parent of each step, and sends the requests from many threads. A
 *    dry run only looks at the places (`pretend`).
 * 4. If a directory's name is taken by a new directory, `merge` lets that one take the contents.
 *
 * An item's `back_as` is the inode into which its contents go. It stays 0 if the item was not
 * restored, and the steps below it are then skipped. */
#include "tools/trash/restore.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* Each name is one log entry. So many in flight share the flushes of the log, and leave room for
 * the mount's other programs. */
enum { THREADS = 32 };

#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

struct step {
    struct trash_item *item;
    uint64_t parent; /* where it goes; 0 = it is not asked for */
    int status;
};

/* ---- the plan ---- */

/* Makes a step for each chosen item. Without `to`, a name returns to its old place, so the
 * removed directories above it are chosen too. */
static size_t gather(struct trash_listing *l, const struct trash_top *to, struct step *steps)
{
    size_t count = 0;
    for (size_t i = 0; i < l->count; i++) {
        struct trash_item *item = &l->items[i];
        if (!item->is_chosen)
            continue;
        if (item->above && !to)
            item->above->is_chosen = true; /* it comes later in the listing */
        if (item->above && !item->above->is_chosen)
            item->above = NULL;
        steps[count++].item = item;
    }
    return count;
}

static int by_place(const struct trash_item *a, const struct trash_item *b)
{
    struct slice x = a->entry.name, y = b->entry.name;
    if (a->entry.dir != b->entry.dir || x.size != y.size)
        return a->entry.dir != b->entry.dir ? ORDER(a->entry.dir, b->entry.dir)
                                            : ORDER(x.size, y.size);
    return memcmp(x.data, y.data, x.size);
}

static int by_place_newest_first(const void *left, const void *right)
{
    const struct trash_item *a = ((const struct step *)left)->item;
    const struct trash_item *b = ((const struct step *)right)->item;
    int order = by_place(a, b);
    return order ? order : ORDER(b->entry.row, a->entry.row);
}

/* A directory gets its old mtime with the name that was removed first, after all others. */
static bool sets_mtime(const struct trash_item *item)
{
    return item->above && item->above->oldest == item;
}

/* The steps of one wave may run in any order. */
static unsigned wave_of(const struct step *step)
{
    return 2 * step->item->depth + sets_mtime(step->item);
}

static int by_wave(const void *left, const void *right)
{
    const struct step *a = left, *b = right;
    return wave_of(a) != wave_of(b) ? ORDER(wave_of(a), wave_of(b))
                                    : ORDER(b->item->entry.row, a->item->entry.row);
}

static size_t plan(struct trash_listing *l, struct trash_restore *r, struct step *steps)
{
    size_t chosen = gather(l, r->to, steps), count = 0;
    qsort(steps, chosen, sizeof *steps, by_place_newest_first);
    for (size_t i = 0; i < chosen; i++)
        steps[i].item->is_planned = i == 0 || by_place(steps[i - 1].item, steps[i].item) != 0;
    for (size_t i = l->count; i-- > 0;) {
        struct trash_item *item = &l->items[i], *above = item->above;
        r->in_older_dirs += item->is_planned && above && !above->is_planned;
        item->is_planned = item->is_planned && (!above || above->is_planned);
        if (!item->is_planned)
            continue;
        if (above) {
            item->depth = above->depth + 1;
            above->oldest = item->entry.flags & TRASH_EVICTED ? above->oldest : item;
        }
        steps[count++].item = item;
    }
    qsort(steps, count, sizeof *steps, by_wave);
    r->older = chosen - count;
    return count;
}

/* ---- carrying it out ---- */

struct wave {
    const struct trash_top *through;
    struct step *steps;
    size_t count;
    atomic_size_t next;
    atomic_int failure;
};

/* True for an error that concerns only one name, so that the restore continues with the others. */
static bool is_about_the_name(int status)
{
    return status == -ERR_EXISTS || status == -ERR_NO_ENTRY || status == -ERR_ACCESS ||
           status == -ERR_PERMISSION || status == -ERR_CROSS_DEVICE ||
           status == -ERR_TOO_MANY_LINKS || status == -ERR_QUOTA || status == -ERR_NAME_TOO_LONG ||
           status == -ERR_NOT_DIR;
}

static void *work(void *arg)
{
    struct wave *w = arg;
    struct bytes out = {0};
    for (size_t i; w->failure == 0 && (i = w->next++) < w->count;) {
        struct trash_item *item = w->steps[i].item;
        if (w->steps[i].parent == 0)
            continue;
        int status =
            trash_ask(w->through,
                      MESSAGE(trash_restore, .top = w->through->inode, .inode = item->entry.inode,
                              .parent = w->steps[i].parent, .name = item->entry.name,
                              .row = item->entry.row, .sets_mtime = sets_mtime(item)),
                      &out);
        item->back_as = status == 0 ? item->entry.inode : 0;
        if (is_about_the_name(status))
            w->steps[i].status = status;
        else if (status != 0)
            w->failure = status;
    }
    bytes_release(&out);
    return NULL;
}

static int run_wave(const struct trash_top *through, struct step *steps, size_t count)
{
    struct wave w = {.through = through, .steps = steps, .count = count};
    pthread_t threads[THREADS - 1];
    size_t started = 0;
    while (started < THREADS - 1 && started + 1 < count &&
           pthread_create(&threads[started], NULL, work, &w) == 0)
        started++;
    (void)work(&w);
    while (started > 0)
        (void)pthread_join(threads[--started], NULL);
    return w.failure;
}

/* ---- where the names go ---- */

/* The item's new path: below `to`, without the directories that lead to the last name of the
 * command's path, or else below the listing's top. Valid until the next path of the listing. */
static const char *new_path(struct trash_listing *l, const struct trash_restore *r,
                            const struct trash_item *item)
{
    const char *path = trash_listing_path(l, item);
    for (const char *at = l->top->rest; r->to && (at = strchr(at, '/')) && strchr(path + 1, '/');
         at++)
        path = strchr(path + 1, '/');
    return path;
}

/* Sets step->parent. With `to`, it creates the directories on the way. `made` maps an old
 * directory to the inode of its counterpart below `to`. */
static int find_parent(struct trash_listing *l, const struct trash_restore *r, struct map *made,
                       struct step *step)
{
    const struct trash_item *item = step->item;
    struct wire_attr dir;
    if (item->entry.flags & TRASH_EVICTED)
        return -ERR_NO_DATA;
    if (item->above || !r->to || r->is_dry) {
        step->parent = item->above ? item->above->back_as : item->entry.dir;
        return 0;
    }
    if (!map_get(made, item->entry.dir)) {
        const char *path = new_path(l, r, item);
        int status = trash_top_descend(r->to, slice_of(path, (size_t)(strrchr(path, '/') - path)),
                                       true, &dir);
        if (status != 0)
            return status;
        (void)map_put(made, item->entry.dir, (void *)(uintptr_t)dir.inode);
    }
    step->parent = (uintptr_t)map_get(made, item->entry.dir);
    return 0;
}

/* True if the existing directory `now` gives no user more access than the removed one did.
 * TRASH_GUARDED means that the removed one had an ACL or a quota. */
static bool protects_as_well(const struct wire_attr *now, const struct rec_trash_entry *old)
{
    bool group_matters = (now->mode >> 3 & ~old->mode & 07) != 0;
    return now->uid == old->uid && (now->gid == old->gid || !group_matters) &&
           (now->mode & ~old->mode & 077) == 0 && (old->mode & ~now->mode & S_ISVTX) == 0 &&
           !(old->flags & TRASH_GUARDED);
}

/* What has the item's new name now. -ERR_NOT_DIR: something else than a directory. */
static int look_at_place(struct trash_listing *l, const struct trash_restore *r,
                         const struct trash_item *item, struct wire_attr *ret_dir)
{
    return trash_top_descend(r->to ? r->to : l->top, slice_str(new_path(l, r, item)), false,
                             ret_dir);
}

static void pretend(struct trash_listing *l, const struct trash_restore *r, struct step *step)
{
    struct trash_item *item = step->item;
    struct wire_attr now;
    bool is_in_old_dir = item->above && item->above->back_as == item->above->entry.inode;
    int status = is_in_old_dir ? -ERR_NO_ENTRY : look_at_place(l, r, item, &now);
    if (status == 0 || status == -ERR_NOT_DIR)
        step->status = -ERR_EXISTS;
    else
        item->back_as = item->entry.inode;
}

/* A program has created a removed directory again. The new directory takes the old one's
 * contents, unless more users could reach them there, or they would leave a quota. */
static void merge(struct trash_listing *l, const struct trash_restore *r, struct step *step)
{
    struct wire_attr now;
    if (look_at_place(l, r, step->item, &now) != 0 ||
        (step->item->oldest && !protects_as_well(&now, &step->item->entry)))
        return;
    step->item->back_as = now.inode;
    step->status = 0;
}

static int restore_wave(struct trash_listing *l, const struct trash_restore *r, struct step *steps,
                        size_t count)
{
    struct map made = {0};
    int status = 0;
    for (struct step *s = steps; s < steps + count && status == 0; s++) {
        s->status = find_parent(l, r, &made, s);
        if (s->status != -ERR_NO_DATA && !is_about_the_name(s->status))
            status = s->status;
        if (r->is_dry && s->parent != 0)
            pretend(l, r, s);
    }
    map_release(&made);
    if (status == 0 && !r->is_dry)
        status = run_wave(r->through, steps, count);
    for (struct step *s = steps; s < steps + count && status == 0; s++)
        if (s->status == -ERR_EXISTS && S_ISDIR(s->item->entry.mode))
            merge(l, r, s);
    return status;
}

int trash_restore(struct trash_listing *l, struct trash_restore *r)
{
    struct step *steps = xcalloc(l->count + 1, sizeof *steps);
    size_t count = plan(l, r, steps);
    int status = 0;
    for (size_t first = 0, end = 0; status == 0 && first < count; first = end) {
        while (end < count && wave_of(&steps[end]) == wave_of(&steps[first]))
            end++;
        status = restore_wave(l, r, steps + first, end - first);
    }
    for (const struct step *s = steps; s < steps + count; s++) {
        r->restored += s->item->back_as != 0;
        r->evicted += s->status == -ERR_NO_DATA;
        if (s->status != 0 || s->item->back_as != 0)
            r->tell(r->arg, s->item, s->status);
    }
    r->left = count - r->restored - r->evicted;
    free(steps);
    return status;
}
