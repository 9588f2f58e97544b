/* Guesses which small files a program will open next (open_order.h).
 *
 * It keeps the small files of recently listed directories in two orders: that of the listing, and
 * by name. An open *follows* an order if its file comes shortly after the last one opened in its
 * directory. `run` counts such opens, and any other open divides it by 4. There are two guesses:
 * - From a run of RUN_MIN on, the next `run * WINDOW_STEP` files in that order, the *window*.
 *   Example: after opens of files 1, 2 and 3 of a listing, it fetches files 4 to 15.
 * - At the second open in a small directory, all its files.
 *
 * Each fetch costs one credit. An open that a fetch has served earns CREDIT_OF_HIT, and
 * MISSES_FOR_CREDIT other opens earn one, so that guessing can resume. */
#include "client/pure/open_order.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    GAP_MAX = 8,       /* a program skips files, and its locale may sort differently */
    RUN_MIN = 3,       /* opens in order, before the first guess */
    RUN_MAX = 16,      /* the window grows with the run */
    WINDOW_STEP = 4,   /* files */
    PAUSE_MS = 2000,   /* ends a run. A directory that is listed after such a pause begins anew */
    AGAIN_MS = 10000,  /* until a file that was opened or fetched is guessed again */
    WHOLE_FILES = 128, /* a directory up to these limits is fetched whole at its second open */
    WHOLE_BYTES = 4 << 20,
    CREDIT_FIRST = 128,
    CREDIT_MAX = 512,
    CREDIT_OF_HIT = 2,
    MISSES_FOR_CREDIT = 8,
};

enum order { BY_LISTING, BY_NAME, ORDERS };

struct listed_file {
    struct listed_dir *dir;
    uint64_t inode, done_until_ms;
    uint32_t position[ORDERS];
    char name[];
};

struct listed_dir {
    struct list node; /* open_order.used */
    uint64_t inode, bytes, listed_ms;
    struct listed_file **files[ORDERS]; /* BY_NAME has only the first `sorted` */
    uint32_t count, capacity, sorted;
    uint32_t next[ORDERS]; /* the position behind the last open */
    unsigned opens;
};

/* ---- directories ---- */

static void forget(struct open_order *o, struct listed_dir *take_dir)
{
    for (uint32_t i = 0; i < take_dir->count; i++)
        free(map_remove(&o->files, take_dir->files[BY_LISTING][i]->inode));
    CHECK(map_remove(&o->dirs, take_dir->inode) == take_dir);
    list_remove(&take_dir->node);
    for (enum order order = 0; order < ORDERS; order++)
        free(take_dir->files[order]);
    free(take_dir);
}

static void use(struct open_order *o, struct listed_dir *d)
{
    list_remove(&d->node);
    list_append(&o->used, &d->node);
}

static struct listed_dir *dir_get(struct open_order *o, uint64_t inode, uint64_t now_ms)
{
    struct listed_dir *d = map_get(&o->dirs, inode);
    if (d && now_ms >= d->listed_ms + PAUSE_MS) {
        forget(o, d);
        d = NULL;
    }
    if (!d) {
        d = xcalloc(1, sizeof *d);
        d->inode = inode;
        list_init(&d->node);
        (void)map_put(&o->dirs, inode, d);
    }
    d->listed_ms = now_ms;
    use(o, d);
    return d;
}

/* A directory that alone exceeds the limit keeps its first files. */
static bool make_room(struct open_order *o, const struct listed_dir *d)
{
    while (o->files.count == OPEN_ORDER_FILES_MAX && o->used.next != &d->node)
        forget(o, CONTAINER_OF(o->used.next, struct listed_dir, node));
    return o->files.count < OPEN_ORDER_FILES_MAX;
}

void open_order_add(struct open_order *o, uint64_t dir, uint64_t inode, struct slice name,
                    uint64_t size, uint64_t now_ms)
{
    const struct listed_file *known = map_get(&o->files, inode);
    if (known && known->dir->inode != dir)
        return; /* a second link */
    struct listed_dir *d = dir_get(o, dir, now_ms);
    if (map_get(&o->files, inode) || !make_room(o, d))
        return;
    if (d->count == d->capacity) {
        d->capacity = 2 * d->capacity + 8;
        for (enum order order = 0; order < ORDERS; order++)
            d->files[order] = xrealloc(d->files[order], d->capacity * sizeof(struct listed_file *));
    }
    struct listed_file *f = xcalloc(1, sizeof *f + name.size + 1);
    f->dir = d;
    f->inode = inode;
    f->position[BY_LISTING] = d->count;
    memcpy(f->name, name.data, name.size);
    d->files[BY_LISTING][d->count] = d->files[BY_NAME][d->count] = f;
    d->count++;
    d->bytes += size;
    (void)map_put(&o->files, inode, f);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp((*(struct listed_file *const *)a)->name, (*(struct listed_file *const *)b)->name);
}

static void sort(struct listed_dir *d)
{
    if (d->sorted == d->count)
        return;
    qsort(d->files[BY_NAME], d->count, sizeof(struct listed_file *), compare_names);
    for (d->sorted = 0; d->sorted < d->count; d->sorted++)
        d->files[BY_NAME][d->sorted]->position[BY_NAME] = d->sorted;
}

/* ---- guesses ---- */

/* Fetches the `count` files from position `from` on, except those opened or fetched lately. */
static void guess(struct open_order *o, struct listed_dir *d, uint32_t count, uint32_t from,
                  uint64_t now_ms)
{
    struct listed_file **files = d->files[o->goes_by_name ? BY_NAME : BY_LISTING];
    for (uint32_t at = from; at < d->count && at - from < count && o->credit > 0; at++) {
        if (now_ms < files[at]->done_until_ms)
            continue;
        files[at]->done_until_ms = now_ms + AGAIN_MS;
        o->credit -= o->fetch(o->arg, files[at]->inode);
    }
}

static void guess_window(struct open_order *o, struct listed_dir *d, uint64_t now_ms)
{
    if (o->run < RUN_MIN || now_ms >= o->opened_ms + PAUSE_MS)
        return;
    sort(d);
    guess(o, d, o->run * WINDOW_STEP, d->next[o->goes_by_name ? BY_NAME : BY_LISTING], now_ms);
}

/* A run continues into a newly listed directory, before its first open. */
void open_order_listed(struct open_order *o, uint64_t dir, uint64_t now_ms)
{
    struct listed_dir *d = map_get(&o->dirs, dir);
    if (d && d->opens == 0)
        guess_window(o, d, now_ms);
}

static void earn(struct open_order *o, bool is_hit)
{
    o->credit += is_hit ? CREDIT_OF_HIT : ++o->misses % MISSES_FOR_CREDIT == 0;
    o->credit = o->credit < CREDIT_MAX ? o->credit : CREDIT_MAX;
}

/* Notes the open, and returns whether it follows the last one of its directory in that order. */
static bool follows(const struct listed_file *f, enum order order)
{
    uint32_t at = f->position[order], next = f->dir->next[order];
    f->dir->next[order] = at + 1;
    return at >= next && at - next < GAP_MAX;
}

void open_order_opened(struct open_order *o, uint64_t inode, bool is_hit, uint64_t now_ms)
{
    struct listed_file *f = map_get(&o->files, inode);
    if (!f)
        return;
    struct listed_dir *d = f->dir;
    sort(d);
    if (d->next[BY_LISTING] == f->position[BY_LISTING] + 1)
        return; /* the same file again */
    bool is_next = follows(f, BY_LISTING), is_next_name = follows(f, BY_NAME);
    if (is_next != is_next_name)
        o->goes_by_name = is_next_name;
    if (now_ms >= o->opened_ms + PAUSE_MS)
        o->run = 0;
    o->run = is_next || is_next_name ? o->run + (o->run < RUN_MAX) : o->run / 4;
    o->opened_ms = now_ms;
    f->done_until_ms = now_ms + AGAIN_MS;
    use(o, d);
    earn(o, is_hit);
    if (is_next || is_next_name)
        guess_window(o, d, now_ms);
    if (++d->opens == 2 && d->count <= WHOLE_FILES && d->bytes <= WHOLE_BYTES)
        guess(o, d, d->count, 0, now_ms);
}

void open_order_init(struct open_order *o, uint64_t seed, open_order_fetch_fn *fetch, void *arg)
{
    *o = (struct open_order){.credit = CREDIT_FIRST, .fetch = fetch, .arg = arg};
    map_init(&o->files, seed);
    map_init(&o->dirs, seed);
    list_init(&o->used);
}

void open_order_release(struct open_order *o)
{
    while (!list_empty(&o->used))
        forget(o, CONTAINER_OF(o->used.next, struct listed_dir, node));
    map_release(&o->files);
    map_release(&o->dirs);
}
