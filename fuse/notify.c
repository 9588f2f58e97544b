/* The threads that invalidate the kernel's caches. */
#include "fuse/notify.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/xalloc.h"
#include "client/api/page_cache.h"
#include "fuse/raw.h"

#include "common/base/banned.h"

struct notice {
    struct list node;
    uint64_t inode;
    off_t offset, size; /* size 0 = to the end */
    bool is_end;        /* the last byte of the file is at the offset */
    uint64_t parent;    /* not 0: it is about `name` there */
    loop_fn *done;      /* or NULL */
    void *arg;
    char name[NAME_LENGTH_MAX + 1];
};

/* One thread at a time sends the notices of an inode, in order. Notices of other inodes never wait
 * for them. Otherwise two mounts could deadlock, each with a page of one file locked until the
 * other has returned the delegation of another file. */
struct worker {
    struct list node; /* of notify: workers or ended */
    struct notify *n;
    pthread_t thread;
    uint64_t inode; /* that it tells of; 0 = none */
};

enum { IDLE_MAX = 2, STACK_BYTES = 256 << 10, STUCK_MS = 2 };

struct notify {
    struct loop *loop;
    struct fuse_session *session;
    pthread_mutex_t lock; /* of the fields below */
    pthread_cond_t changed;
    struct list queue, workers, ended;
    unsigned idle;
    uint64_t taken; /* notices so far */
    bool stop;
    struct loop_timer look; /* the loop's alone, and */
    uint64_t seen;          /* `taken` at its last time */
};

static bool is_in_work(const struct notify *n, uint64_t inode)
{
    LIST_EACH(node, &n->workers)
    if (CONTAINER_OF(node, struct worker, node)->inode == inode)
        return true;
    return false;
}

static struct notice *next(const struct notify *n)
{
    LIST_EACH(node, &n->queue)
    {
        struct notice *notice = CONTAINER_OF(node, struct notice, node);
        if (!is_in_work(n, notice->inode))
            return notice;
    }
    return NULL;
}

static void *run(void *arg);

/* Where the system has no thread left, on_look tries again. */
static void start_worker(struct notify *n)
{
    pthread_attr_t small;
    struct worker *w = xcalloc(1, sizeof *w);
    w->n = n;
    list_append(&n->workers, &w->node);
    CHECK(pthread_attr_init(&small) == 0 && pthread_attr_setstacksize(&small, STACK_BYTES) == 0);
    if (pthread_create(&w->thread, &small, run, w) != 0) {
        list_remove(&w->node);
        free(w);
    }
    (void)pthread_attr_destroy(&small);
}

/* Most notices take some us, so one worker does thousands of them. */
static void go_on(struct notify *n)
{
    if (n->idle > 0)
        CHECK(pthread_cond_signal(&n->changed) == 0);
    else if (list_empty(&n->workers))
        start_worker(n);
}

/* All workers wait for pages: another one goes on with the other files. */
static void on_look(void *arg)
{
    struct notify *n = arg;
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    if (n->idle == 0 && n->taken == n->seen && next(n))
        start_worker(n);
    n->seen = n->taken;
    if (!list_empty(&n->queue))
        loop_timer_start_ms(&n->look, STUCK_MS);
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
}

/* NULL = the worker ends. */
static struct notice *take(struct worker *w)
{
    struct notify *n = w->n;
    struct notice *notice = NULL;
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    w->inode = 0;
    n->idle++;
    while (!n->stop && (notice = next(n)) == NULL && n->idle <= IDLE_MAX)
        CHECK(pthread_cond_wait(&n->changed, &n->lock) == 0);
    n->idle--;
    if (n->stop)
        notice = NULL;
    if (notice) {
        list_remove(&notice->node);
        n->taken++;
        w->inode = notice->inode;
        go_on(n);
    } else {
        list_remove(&w->node);
        list_append(&n->ended, &w->node);
    }
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    return notice;
}

static void tell(const struct notify *n, struct notice *notice)
{
    /* An inode the kernel does not know is an error that means: nothing to do. */
    if (notice->parent != 0)
        (void)fuse_lowlevel_notify_inval_entry(n->session, notice->parent, notice->name,
                                               strlen(notice->name));
    else if (notice->is_end)
        raw_store_nothing(fuse_session_fd(n->session), notice->inode, (uint64_t)notice->offset);
    else
        (void)fuse_lowlevel_notify_inval_inode(n->session, notice->inode, notice->offset,
                                               notice->size);
}

static void *run(void *arg)
{
    struct worker *w = arg;
    for (struct notice *notice; (notice = take(w)) != NULL; free(notice)) {
        tell(w->n, notice);
        if (notice->done)
            loop_post(w->n->loop, notice->done, notice->arg);
    }
    return NULL;
}

struct notify *notify_create(struct loop *loop, struct fuse_session *session)
{
    struct notify *n = xcalloc(1, sizeof *n);
    n->loop = loop;
    n->session = session;
    list_init(&n->queue);
    list_init(&n->workers);
    list_init(&n->ended);
    loop_timer_init(&n->look, loop, on_look, n);
    CHECK(pthread_mutex_init(&n->lock, NULL) == 0);
    CHECK(pthread_cond_init(&n->changed, NULL) == 0);
    return n;
}

static void join_ended(struct notify *n)
{
    LIST_EACH(node, &n->ended)
    {
        struct worker *w = CONTAINER_OF(node, struct worker, node);
        CHECK(pthread_join(w->thread, NULL) == 0);
        list_remove(node);
        free(w);
    }
}

void notify_destroy(struct notify *n, loop_fn *refuse, void *arg)
{
    loop_timer_stop(&n->look);
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    n->stop = true;
    CHECK(pthread_cond_broadcast(&n->changed) == 0);
    while (!list_empty(&n->workers)) {
        CHECK(pthread_mutex_unlock(&n->lock) == 0);
        refuse(arg);
        CHECK(pthread_mutex_lock(&n->lock) == 0);
    }
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    join_ended(n);
    LIST_EACH(node, &n->queue)
    free(CONTAINER_OF(node, struct notice, node));
    pthread_cond_destroy(&n->changed);
    pthread_mutex_destroy(&n->lock);
    free(n);
}

static void add(struct notify *n, const struct notice *what)
{
    struct notice *notice = xmalloc(sizeof *notice);
    *notice = *what;
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    join_ended(n); /* they wait for nothing but this lock's release */
    list_append(&n->queue, &notice->node);
    go_on(n);
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    if (!loop_timer_is_running(&n->look))
        loop_timer_start_ms(&n->look, STUCK_MS);
}

void notify_inval(struct notify *n, uint64_t inode, const struct deleg_range *ranges,
                  unsigned count, loop_fn *done, void *arg)
{
    if (count == 0)
        add(n, &(struct notice){.inode = inode, .offset = -1, .done = done, .arg = arg});
    for (unsigned i = 0; i < count; i++)
        add(n, &(struct notice){.inode = inode,
                                .offset = (off_t)ranges[i].from,
                                .size = (off_t)(ranges[i].end - ranges[i].from),
                                .done = i + 1 == count ? done : NULL,
                                .arg = arg});
}

void notify_size(struct notify *n, uint64_t inode, uint64_t size, loop_fn *done, void *arg)
{
    CHECK(size > 0);
    add(n,
        &(struct notice){
            .inode = inode, .offset = (off_t)size - 1, .is_end = true, .done = done, .arg = arg});
}

void notify_name(struct notify *n, uint64_t inode, uint64_t parent, const char *name, loop_fn *done,
                 void *arg)
{
    struct notice notice = {.inode = inode, .parent = parent, .done = done, .arg = arg};
    (void)snprintf(notice.name, sizeof notice.name, "%s", name);
    add(n, &notice);
}

void notify_invalidate(struct notify *n, uint64_t inode)
{
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    const struct notice *last = CONTAINER_OF(n->queue.previous, struct notice, node);
    bool is_queued = !list_empty(&n->queue) && last->inode == inode && !last->is_end;
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    if (!is_queued)
        add(n, &(struct notice){.inode = inode});
}
