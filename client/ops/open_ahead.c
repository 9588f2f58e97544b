/* Opens and reads small files of listed directories before a program asks for them.
 *
 * Listings and the opens of programs are reported to client/pure/open_order.c, which predicts the
 * next files and calls `hold` for each. A *held* file is opened, waits for its delegation, and is
 * then fetched. The mount lets it go when a program opens it. After HOLD_MS without such an open,
 * the mount closes it, and keeps only its bytes in a cache (client/core/tail.h). */
#include "client/ops/open_ahead.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"
#include "client/core/tail.h"
#include "client/ops/ops.h"

#include "common/base/banned.h"

enum {
    RECENT_S = 3, /* skips files changed so recently: their writer would have to wait for us */
    HOLD_MS = 1000,
    HELD_MAX = 512,
};

struct held {
    struct client *c;
    uint64_t inode;
    struct client_handle *handle; /* NULL while it is being opened */
    bool is_busy;                 /* a callback is to come */
    bool is_unwanted; /* let_go was called while it was busy, so the callback frees it */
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

static void on_expired(void *arg)
{
    const struct held *h = arg;
    read_ahead_keep(h->handle->file);
    let_go(arg);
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
    if (!f->dirty && file_size(f) <= SMALL_FILE_BYTES) /* a fetch would miss what is buffered */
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

/* Starts to open and fetch a file. False if it is skipped. A file that is in use here, or still has
 * its delegation, is skipped because the kernel most likely has its pages. */
static bool hold(void *arg, uint64_t inode)
{
    struct client *c = arg;
    if (c->ahead.held.count == HELD_MAX || file_find(c, inode) || map_get(&c->ahead.held, inode) ||
        client_has_deleg(c, inode))
        return false;
    struct held *h = xmalloc(sizeof *h);
    *h = (struct held){.c = c, .inode = inode, .is_busy = true};
    loop_timer_init(&h->timer, c->loop, on_expired, h);
    (void)map_put(&c->ahead.held, h->inode, h);
    /* This open needs no permission check: a program gets the bytes only through its own open. */
    file_open(c, &(struct client_caller){.flags = CALLER_CHECKED}, h->inode, OPEN_READ, on_opened,
              h);
    return true;
}

/* ---- what programs do ---- */

void open_ahead_note(struct client *c, uint64_t directory, const struct client_dirent *entries,
                     unsigned count)
{
    if (!client_is_mount(c) || client_is_squashed(c))
        return;
    int64_t old_ns = client_time_ns(c) - (int64_t)RECENT_S * 1000000000;
    for (unsigned i = 0; i < count; i++) {
        const struct wire_attr *attr = &entries[i].attr;
        if (S_ISREG(attr->mode) && attr->size <= SMALL_FILE_BYTES && attr->ctime_ns <= old_ns)
            open_order_add(&c->ahead.order, directory, attr->inode, entries[i].name, attr->size,
                           loop_now_ms());
    }
}

void open_ahead_listed(struct client *c, uint64_t directory, const struct client_dirent *entries,
                       unsigned count)
{
    open_ahead_note(c, directory, entries, count);
    open_order_listed(&c->ahead.order, directory, loop_now_ms());
}

void open_ahead_opened(struct client *c, uint64_t inode, uint32_t flags)
{
    struct held *h = map_get(&c->ahead.held, inode);
    bool is_hit = h || tail_is_fetched(c, inode);
    if (h)
        let_go(h);
    if (flags == OPEN_READ)
        open_order_opened(&c->ahead.order, inode, is_hit, loop_now_ms());
}

void open_ahead_init(struct client *c)
{
    open_order_init(&c->ahead.order, prng_next(&c->prng), hold, c);
    map_init(&c->ahead.held, prng_next(&c->prng));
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
    open_order_release(&c->ahead.order);
    map_release(&c->ahead.held);
}
