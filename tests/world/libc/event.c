/* The part of libevent that common/net/loop.c uses. */
#include "tests/world/libc/sys.h"

#include <event2/event.h>

enum { ITERATION_US_MAX = 10, TIMER_LATE_US_MAX = 100 };

struct event_base {
    struct resource resource;
    struct list candidates; /* events that may be ready */
    struct list active;     /* events whose callbacks run in this iteration */
    struct list waiter;
};

struct event {
    struct resource resource;
    struct event_base *base;
    struct list node; /* in one of the lists of its base, or in none */
    int fd;
    short what;
    event_callback_fn fn;
    void *arg;
    struct description_watcher watcher;
    struct world_timer timer;
};

/* ---- the base ---- */

SYS(event_config_new);
struct event_config *sys_event_config_new(void)
{
    static long config;
    return (struct event_config *)&config;
}

SYS_DOES_NOTHING(event_config_set_flag)
SYS_DOES_NOTHING(event_config_free)

static void destroy_base(struct resource *r)
{
    list_remove(&r->node);
    free(r);
}

SYS(event_base_new_with_config);
struct event_base *sys_event_base_new_with_config(const struct event_config *config)
{
    struct event_base *base = xcalloc(1, sizeof *base);
    (void)config;
    list_init(&base->candidates);
    list_init(&base->active);
    sys_own(&base->resource, destroy_base);
    return base;
}

SYS(event_base_free);
void sys_event_base_free(struct event_base *base)
{
    destroy_base(&base->resource);
}

/* ---- events ---- */

static void on_news(void *arg)
{
    struct event *e = arg;
    if (list_empty(&e->node))
        list_append(&e->base->candidates, &e->node);
    world_wake_one(&e->base->waiter);
}

static bool is_ready(const struct event *e)
{
    const struct description *d = e->watcher.of;
    return e->fd < 0 || (d && (e->what & EV_ET || d->ops->is_ready(d, e->what & EV_WRITE)));
}

static void on_description(struct description_watcher *watcher)
{
    struct event *e = CONTAINER_OF(watcher, struct event, watcher);
    if (is_ready(e))
        on_news(e);
}

SYS(event_del);
int sys_event_del(struct event *e)
{
    list_remove(&e->node);
    list_remove(&e->watcher.node);
    world_timer_stop(&e->timer);
    return 0;
}

SYS(event_add);
int sys_event_add(struct event *e, const struct timeval *wait)
{
    (void)sys_event_del(e);
    CHECK((e->fd < 0) == (wait != NULL));
    if (wait) {
        uint64_t wait_us = (uint64_t)wait->tv_sec * SECOND + (uint64_t)wait->tv_usec;
        world_timer_start(&e->timer, world_now_us() + wait_us + world_below(TIMER_LATE_US_MAX));
        return 0;
    }
    e->watcher.of = process_description(sys_process(), e->fd);
    CHECK(e->watcher.of != NULL);
    list_append(&e->watcher.of->watchers, &e->watcher.node);
    if (!(e->what & EV_ET))
        on_description(&e->watcher);
    return 0;
}

static void destroy_event(struct resource *r)
{
    (void)sys_event_del((struct event *)r);
    list_remove(&r->node);
    free(r);
}

SYS(event_new);
struct event *sys_event_new(struct event_base *base, evutil_socket_t fd, short what,
                            event_callback_fn fn, void *arg)
{
    struct event *e = xmalloc(sizeof *e);
    CHECK(fd < 0 || what & EV_PERSIST);
    *e = (struct event){.base = base,
                        .fd = fd,
                        .what = what,
                        .fn = fn,
                        .arg = arg,
                        .watcher.notify = on_description,
                        .timer = {.fn = on_news, .arg = e}};
    list_init(&e->node);
    list_init(&e->watcher.node);
    sys_own(&e->resource, destroy_event);
    return e;
}

SYS(event_free);
void sys_event_free(struct event *e)
{
    destroy_event(&e->resource);
}

/* ---- one iteration ---- */

static bool has_ready(struct event_base *base)
{
    LIST_EACH_OF(struct event, e, &base->candidates, node)
        if (!is_ready(e))
            list_remove(&e->node);
    return !list_empty(&base->candidates);
}

/* After a stall, epoll may report descriptors in any order, and before or after the timers. But
 * libevent keeps the timers in the order of their times, so the draw of any timer means the first.
 */
static struct event *next_active(const struct event_base *base)
{
    uint64_t count = 0;
    struct event *first_timer = NULL;
    if (!world_is_harsh())
        return CONTAINER_OF(base->active.next, struct event, node);
    LIST_EACH(node, &base->active)
        count++;
    uint64_t skipped = world_below(count);
    LIST_EACH_OF(struct event, e, &base->active, node) {
        if (e->fd < 0 && !first_timer)
            first_timer = e;
        if (skipped-- == 0)
            return e->fd < 0 ? first_timer : e;
    }
    UNREACHABLE("the draw is beyond the list");
}

/* It always yields, so that a busy loop cannot stop the clock. */
SYS(event_base_loop);
int sys_event_base_loop(struct event_base *base, int flags)
{
    CHECK(flags & EVLOOP_ONCE);
    if (flags & EVLOOP_NONBLOCK || has_ready(base))
        world_sleep_us(world_between(1, ITERATION_US_MAX));
    while (!has_ready(base) && !(flags & EVLOOP_NONBLOCK))
        (void)world_wait(&base->waiter, NEVER);
    list_take_all(&base->active, &base->candidates);
    while (!list_empty(&base->active)) {
        struct event *e = next_active(base);
        list_remove(&e->node);
        if (e->fd >= 0 && !(e->what & EV_ET))
            list_append(&base->candidates, &e->node); /* level-triggered */
        e->fn(e->fd, e->what, e->arg);
    }
    return 0;
}
