/* Small files of listed directories are opened and read before a program asks for them. */
#include "client/ops/open_ahead.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

enum {
    SMALL_BYTES = 256 << 10, /* a larger file is a stream by itself */
    RECENT_S = 3,            /* its writer may go on, and would have to wait for us */
    NOTES_MAX = 8192,        /* P6: the oldest go */
    STREAK = 3,              /* so many opens in a row, */
    HOLD_MS = 1000,          /* each so soon after the last; and so long a file is kept open */
    WINDOW = 32,             /* files of one directory */
    HELD_MAX = 256,          /* of all: a walk leaves a window open in each directory above it */
    TRIES_MAX = 2,           /* a walk comes back from a subdirectory when they are closed again */
};

/* A small file that was listed, and not opened since. */
struct note {
    struct list node; /* c->ahead.order */
    uint64_t inode, directory;
    unsigned tries;
};

struct held {
    struct client *c;
    uint64_t inode;
    struct client_handle *handle; /* NULL while it is being opened */
    bool is_busy;                 /* a callback is to come */
    bool is_unwanted;
    struct loop_timer timer;
};

/* ---- files that are kept open ---- */

static void let_go(void *arg)
{
    struct held *h = arg;
    h->is_unwanted = true;
    if (h->is_busy)
        return;
    loop_timer_stop(&h->timer);
    CHECK(map_remove(&h->c->ahead.held, h->inode) == h);
    if (h->handle)
        client_release(h->handle);
    free(h);
}

static void on_deleg(void *arg, int status)
{
    struct held *h = arg;
    h->is_busy = false;
    if (status != 0 || h->is_unwanted) {
        let_go(h);
        return;
    }
    struct client_file *f = h->handle->file;
    loop_timer_start_ms(&h->timer, HOLD_MS);
    if (!f->dirty && file_size(f) <= SMALL_BYTES) /* a fetch would miss what is buffered */
        read_ahead_run(file_data_get(f), 0, file_size(f));
}

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    struct held *h = arg;
    h->handle = status == 0 ? opened->handle : NULL;
    if (status == 0 && !h->is_unwanted && !h->c->closing)
        client_await_size(h->c, h->inode, on_deleg, h);
    else
        on_deleg(h, status != 0 ? status : -ERR_CANCELLED);
}

/* Not a file that is in use here, or was: the kernel has its pages, most likely. */
static void hold(struct client *c, struct note *n)
{
    if (n->tries == TRIES_MAX || c->ahead.held.count == HELD_MAX || file_find(c, n->inode) ||
        map_get(&c->ahead.held, n->inode) || (n->tries == 0 && client_has_deleg(c, n->inode)))
        return;
    struct held *h = xmalloc(sizeof *h);
    *h = (struct held){.c = c, .inode = n->inode, .is_busy = true};
    loop_timer_init(&h->timer, c->loop, let_go, h);
    (void)map_put(&c->ahead.held, h->inode, h);
    n->tries++;
    /* A program gets the bytes only through its own open. */
    file_open(c, &(struct client_caller){.flags = CALLER_CHECKED}, h->inode, OPEN_READ, on_opened,
              h);
}

/* ---- notes ---- */

static void note_drop(struct client *c, struct note *take_note)
{
    CHECK(map_remove(&c->ahead.notes, take_note->inode) == take_note);
    list_remove(&take_note->node);
    free(take_note);
}

static struct note *note_at(struct client *c, struct list *node, uint64_t directory)
{
    struct note *n = node == &c->ahead.order ? NULL : CONTAINER_OF(node, struct note, node);
    return n && n->directory == directory ? n : NULL;
}

/* The files from `after` on, and then those up to `before`: a program may go by another order. */
static void hold_around(struct client *c, uint64_t directory, struct list *before,
                        struct list *after)
{
    unsigned count = 0;
    for (struct note *n; count < WINDOW && (n = note_at(c, after, directory)); count++) {
        hold(c, n);
        after = after->next;
    }
    for (struct note *n; count < WINDOW && (n = note_at(c, before, directory)); count++) {
        hold(c, n);
        before = before->previous;
    }
}

static bool is_in_streak(const struct client *c)
{
    return c->ahead.streak >= STREAK && loop_now_ms() < c->ahead.opened_ms + HOLD_MS;
}

void open_ahead_listed(struct client *c, uint64_t directory, const struct client_dirent *entries,
                       unsigned count)
{
    struct client_ahead *a = &c->ahead;
    struct note *first = NULL;
    if (!client_is_mount(c) || client_is_squashed(c))
        return;
    int64_t old_ns = client_time_ns(c) - (int64_t)RECENT_S * 1000000000;
    for (unsigned i = 0; i < count && i < NOTES_MAX; i++) {
        const struct wire_attr *attr = &entries[i].attr;
        if (!S_ISREG(attr->mode) || attr->size > SMALL_BYTES || attr->ctime_ns > old_ns)
            continue;
        struct note *n = map_get(&a->notes, attr->inode);
        if (n && n == first)
            continue; /* a second link */
        if (n || a->notes.count == NOTES_MAX)
            note_drop(c, n ? n : CONTAINER_OF(a->order.next, struct note, node));
        n = xmalloc(sizeof *n);
        *n = (struct note){.inode = attr->inode, .directory = directory};
        list_append(&a->order, &n->node);
        (void)map_put(&a->notes, n->inode, n);
        first = first ? first : n;
    }
    if (first && is_in_streak(c))
        hold_around(c, directory, &a->order, &first->node);
}

void open_ahead_opened(struct client *c, uint64_t inode, uint32_t flags)
{
    struct client_ahead *a = &c->ahead;
    struct note *n = map_get(&a->notes, inode);
    struct held *h = map_get(&a->held, inode);
    if (h)
        let_go(h);
    if (!n || flags != OPEN_READ)
        return;
    a->streak = loop_now_ms() < a->opened_ms + HOLD_MS ? a->streak + (a->streak < STREAK) : 1;
    a->opened_ms = loop_now_ms();
    if (is_in_streak(c))
        hold_around(c, n->directory, n->node.previous, n->node.next);
    note_drop(c, n);
}

void open_ahead_init(struct client *c)
{
    map_init(&c->ahead.notes, prng_next(&c->prng));
    map_init(&c->ahead.held, prng_next(&c->prng));
    list_init(&c->ahead.order);
}

void open_ahead_release(struct client *c)
{
    MAP_EACH(e, &c->ahead.held) {
        struct held *h = e->value;
        if (h->is_busy && h->handle) /* it waits for the delegation: this ends it */
            file_data_abandon(h->handle->file, -ERR_CANCELLED);
        else
            let_go(h);
    }
    while (!list_empty(&c->ahead.order))
        note_drop(c, CONTAINER_OF(c->ahead.order.next, struct note, node));
    map_release(&c->ahead.notes);
    map_release(&c->ahead.held);
}
