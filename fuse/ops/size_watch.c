/* Keeps the kernel's size of a file fresh. Each *look* finds the size in one of two ways: from the
 * client if the mount has the file's delegation, and else from the attributes. If the size may be
 * new, the look *pushes* it: the notifier raises the kernel's size. */
#include "fuse/ops/size_watch.h"

#include <stdlib.h>

#include "client/api/page_cache.h"
#include "common/base/xalloc.h"
#include "fuse/kernel/invalidate.h"

#include "common/base/banned.h"

struct size_watch {
    struct mount *m;
    uint64_t inode;
    uint64_t version;   /* of the attributes whose size was pushed last */
    uint64_t told_size; /* not 0: it is being pushed under a delegation */
    bool is_looking, is_destroyed;
    struct loop_timer timer;
};

static void end_look(struct size_watch *w)
{
    w->is_looking = false;
    if (w->is_destroyed)
        free(w);
    else if (!w->m->ended)
        loop_timer_start_ms(&w->timer, SIZE_WATCH_MS);
}

static void on_pushed(void *arg, uint64_t inode, int status)
{
    struct size_watch *w = arg;
    w->m->sizes_under_way--;
    if (status == 0 && w->told_size != 0 && !w->m->ended)
        client_size_told(w->m->client, inode, w->told_size);
    w->told_size = 0;
    end_look(w);
}

static void push(struct size_watch *w, uint64_t size)
{
    w->m->sizes_under_way++;
    invalidate_size(w->m->invalidations, w->inode, size,
                    (struct invalidate_wait){.done = on_pushed, .arg = w});
}

static void on_size(void *arg, int status)
{
    struct size_watch *w = arg;
    if (status == 0 && !w->m->ended && client_size_is_news(w->m->client, w->inode, &w->told_size))
        push(w, w->told_size);
    else
        end_look(w);
}

/* Pushes the size if the attributes have a new version. The push has the same effect on waiting
 * reads as the reply to a lookup, so the client is told of it. */
static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    struct size_watch *w = arg;
    if (status != 0 || w->m->ended || attr->version == w->version || attr->size == 0 ||
        client_has_deleg(w->m->client, w->inode)) {
        end_look(w);
        return;
    }
    w->version = attr->version;
    client_attr_replaced(w->m->client, w->inode);
    push(w, attr->size);
}

static void look(void *arg)
{
    struct size_watch *w = arg;
    if (w->m->ended)
        return;
    w->is_looking = true;
    if (client_has_deleg(w->m->client, w->inode)) /* a direct call gets it without a push */
        client_await_size(w->m->client, w->inode, on_size, w);
    else
        client_getattr(w->m->client, &(struct client_caller){0}, w->inode, on_attr, w);
}

struct size_watch *size_watch_create(struct mount *m, uint64_t inode)
{
    struct size_watch *w = xcalloc(1, sizeof *w);
    w->m = m;
    w->inode = inode;
    loop_timer_init(&w->timer, m->loop, look, w);
    loop_timer_start_ms(&w->timer, SIZE_WATCH_MS);
    return w;
}

void size_watch_destroy(struct size_watch *w)
{
    if (!w)
        return;
    loop_timer_stop(&w->timer);
    w->is_destroyed = true;
    if (!w->is_looking)
        free(w);
}
