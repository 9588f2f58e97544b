/* Invalidations of the kernel's caches, on their way to the notifier and back.
 *
 * Each is a *notice* in a struct pending. It is in the list `unsent` until the socket takes it, and
 * then in `sent` until the notifier returns its id. The caller's callback runs then, or earlier at
 * its time limit.
 *
 * If the notifier dies, this file starts a new one, and sends all unfinished notices again. After
 * RESTARTS_MAX failed starts in a row, it calls on_failure. */
#include "fuse/kernel/invalidate.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/bulk.h"
#include "fuse/kernel/bulk_replies.h"
#include "fuse/kernel/notifier.h"

#include "common/base/banned.h"

enum {
    RESTART_MS = 100,  /* between two starts of the notifier, at least */
    RESTARTS_MAX = 50, /* that fail in a row; it must stay far below the 30 s of a recall */
};

struct pending {
    struct list node; /* of invalidations: unsent or sent */
    struct notice notice;
    struct invalidate_wait wait; /* done is NULL once it has run */
    struct loop_timer limit;
    struct list name_node; /* in invalidations.names, or in no list */
    pid_t thread;          /* of a NOTICE_NAME */
};

struct invalidations {
    struct loop *loop;
    struct invalidations_options options;
    int socket; /* negative: no notifier runs */
    uint64_t started_ms, last_id;
    unsigned failures; /* of starts, in a row */
    struct loop_watch watch;
    struct loop_timer restart;
    struct list unsent, sent;
    /* The notices of names that invalidate_await_name may still find. Each lookup searches this
     * list. The other two are too long for that: they can have an entry for each delegation
     * (L37). */
    struct list names;
};

static void wait_begin(struct pending *p, struct invalidate_wait wait)
{
    CHECK(!p->wait.done);
    p->wait = wait;
    if (wait.limit_ms != 0)
        loop_timer_start_ms(&p->limit, wait.limit_ms);
}

static void wait_end(struct pending *p, int status)
{
    struct invalidate_wait wait = p->wait;
    p->wait.done = NULL;
    loop_timer_stop(&p->limit);
    if (wait.done)
        wait.done(wait.arg, p->notice.inode, status);
}

static void on_limit(void *arg)
{
    wait_end(arg, -ERR_TIMEOUT);
}

static void pending_end(struct pending *take_pending, int status)
{
    list_remove(&take_pending->node);
    list_remove(&take_pending->name_node);
    wait_end(take_pending, status);
    free(take_pending);
}

static void send_unsent(void *arg)
{
    struct invalidations *n = arg;
    if (n->socket < 0)
        return;
    bulk_replies_await(n->loop);
    LIST_EACH(node, &n->unsent) {
        const struct notice *notice = &CONTAINER_OF(node, struct pending, node)->notice;
        if (send(n->socket, notice, sizeof *notice, MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
            break;
        list_remove(node);
        list_append(&n->sent, node);
    }
    loop_watch_write(&n->watch, !list_empty(&n->unsent));
}

static void finish(struct invalidations *n, uint64_t id)
{
    LIST_EACH_OF(struct pending, p, &n->sent, node) {
        if (p->notice.id != id)
            continue;
        pending_end(p, 0);
        return;
    }
}

/* The next notifier gets all unfinished notices again, in their order. */
static void disconnect(struct invalidations *n)
{
    loop_watch_release(&n->watch);
    if (n->socket >= 0)
        close(n->socket);
    n->socket = -1;
    while (!list_empty(&n->sent)) {
        struct list *newest = n->sent.previous;
        list_remove(newest);
        list_prepend(&n->unsent, newest);
    }
}

static void on_ended(struct invalidations *n)
{
    log_warn("notifier.ended", "path=%s: starting a new notifier process", n->options.mount_point);
    disconnect(n);
    loop_timer_start_at_ms(&n->restart, n->started_ms + RESTART_MS);
}

static void on_readable(void *arg)
{
    struct invalidations *n = arg;
    uint64_t id;
    ssize_t size;
    while ((size = recv(n->socket, &id, sizeof id, MSG_DONTWAIT)) == sizeof id)
        finish(n, id);
    if (size >= 0 || (errno != EAGAIN && errno != EINTR))
        on_ended(n);
}

/* Returns an errno value. */
static int start(struct invalidations *n)
{
    n->started_ms = loop_now_ms();
    bulk_await_all(n->loop); /* the child must inherit no lock that a job holds */
    n->socket = notifier_start(n->options.device, n->options.lifeline, n->options.mount_point);
    if (n->socket < 0)
        return -n->socket;
    loop_watch_init(&n->watch, n->loop, n->socket, on_readable, send_unsent, n);
    loop_watch_read(&n->watch, true);
    send_unsent(n);
    return 0;
}

static void on_restart(void *arg)
{
    struct invalidations *n = arg;
    int error = start(n);
    n->failures = error == 0 ? 0 : n->failures + 1;
    if (error == 0)
        return;
    if (n->failures < RESTARTS_MAX) {
        loop_timer_start_ms(&n->restart, RESTART_MS);
        return;
    }
    log_error("notifier.failed",
              "path=%s error=\"%s\": the mount will flush its data and then abort",
              n->options.mount_point, strerror(error));
    n->options.on_failure(n->options.arg);
}

int invalidations_create(struct loop *loop, const struct invalidations_options *options,
                         struct invalidations **ret, struct err_text *why)
{
    struct invalidations *n = xcalloc(1, sizeof *n);
    n->loop = loop;
    n->options = *options;
    list_init(&n->unsent);
    list_init(&n->sent);
    list_init(&n->names);
    loop_timer_init(&n->restart, loop, on_restart, n);
    int error = start(n);
    if (error != 0 && options->is_patient) {
        loop_timer_start_ms(&n->restart, RESTART_MS);
    } else if (error != 0) {
        free(n);
        return err_set(ERR_IO, why,
                       "cannot start the notifier process for %s: %s; check the limits on "
                       "processes and open files",
                       options->mount_point, strerror(error));
    }
    *ret = n;
    return 0;
}

void invalidations_destroy(struct invalidations *n)
{
    loop_timer_stop(&n->restart);
    if (n->socket >= 0)
        notifier_dismiss(n->socket);
    disconnect(n);
    LIST_EACH_OF(struct pending, p, &n->unsent, node)
        pending_end(p, -ERR_CANCELLED);
    CHECK(list_empty(&n->unsent)); /* a cancelled caller starts no other one */
    free(n);
}

bool invalidations_are_pending(const struct invalidations *n)
{
    return !list_empty(&n->unsent) || !list_empty(&n->sent);
}

static struct pending *add(struct invalidations *n, enum notice_kind kind, uint64_t inode)
{
    struct pending *p = xcalloc(1, sizeof *p);
    p->notice.id = ++n->last_id;
    p->notice.kind = kind;
    p->notice.inode = inode;
    loop_timer_init(&p->limit, n->loop, on_limit, p);
    list_init(&p->name_node);
    list_append(&n->unsent, &p->node);
    return p;
}

void invalidate_ranges(struct invalidations *n, uint64_t inode, const struct deleg_range *ranges,
                       unsigned count, struct invalidate_wait wait)
{
    struct pending *p = add(n, NOTICE_PAGES, inode);
    p->notice.offset = -1; /* without a range, no page */
    for (unsigned i = 0; i < count; i++) {
        if (i > 0)
            p = add(n, NOTICE_PAGES, inode);
        p->notice.offset = (off_t)ranges[i].from;
        p->notice.size = (off_t)(ranges[i].end - ranges[i].from);
    }
    wait_begin(p, wait); /* the notices of one inode end in order */
    send_unsent(n);
}

void invalidate_inode(struct invalidations *n, uint64_t inode)
{
    add(n, NOTICE_PAGES, inode)->notice.may_merge = true;
    send_unsent(n);
}

void invalidate_attributes(struct invalidations *n, uint64_t inode, struct invalidate_wait wait)
{
    struct pending *p = add(n, NOTICE_ATTR, inode);
    p->notice.is_urgent = true;
    wait_begin(p, wait);
    send_unsent(n);
}

static struct pending *add_size(struct invalidations *n, uint64_t inode, uint64_t size)
{
    CHECK(size > 0);
    struct pending *p = add(n, NOTICE_SIZE, inode);
    struct deleg_range range = range_of_size_push(size, (uint64_t)sysconf(_SC_PAGESIZE));
    p->notice.offset = (off_t)range.from;
    p->notice.size = (off_t)(range.end - range.from);
    return p;
}

void invalidate_size(struct invalidations *n, uint64_t inode, uint64_t size,
                     struct invalidate_wait wait)
{
    wait_begin(add_size(n, inode, size), wait);
    send_unsent(n);
}

void invalidate_size_at_once(struct invalidations *n, uint64_t inode, uint64_t size,
                             struct invalidate_wait wait)
{
    struct pending *p = add_size(n, inode, size);
    p->notice.is_urgent = true;
    wait_begin(p, wait);
    send_unsent(n);
}

void invalidate_end_sizes(struct invalidations *n, uint64_t inode, uint64_t size,
                          struct invalidate_wait wait)
{
    struct pending *p = add(n, NOTICE_END_SIZES, inode);
    p->notice.size = (off_t)size;
    p->notice.is_urgent = true;
    wait_begin(p, wait);
    send_unsent(n);
}

void invalidate_mark(struct invalidations *n, uint64_t inode, uint64_t marker)
{
    struct pending *p = add(n, NOTICE_MARK, inode);
    p->notice.marker = marker;
    p->notice.is_urgent = true;
    send_unsent(n);
}

void invalidate_name(struct invalidations *n, uint64_t inode, uint64_t parent, const char *name,
                     pid_t thread, struct invalidate_wait wait)
{
    struct pending *p = add(n, NOTICE_NAME, inode);
    p->notice.parent = parent;
    (void)snprintf(p->notice.name, sizeof p->notice.name, "%s", name);
    p->thread = thread;
    list_append(&n->names, &p->name_node);
    wait_begin(p, wait);
    send_unsent(n);
}

bool invalidate_await_name(struct invalidations *n, pid_t thread, struct invalidate_wait wait)
{
    LIST_EACH_OF(struct pending, p, &n->names, name_node) {
        if (p->wait.done || p->thread != thread)
            continue;
        list_remove(&p->name_node);
        wait_begin(p, wait);
        return true;
    }
    return false;
}
