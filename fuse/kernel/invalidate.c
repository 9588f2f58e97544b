/* Invalidations of the kernel's caches, on their way to the notifier and back. */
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
#include "fuse/kernel/notifier.h"

#include "common/base/banned.h"

enum {
    RESTART_MS = 100,  /* between two starts of the notifier, at least */
    RESTARTS_MAX = 50, /* that fail in a row; it must stay far below the 30 s of a recall */
};

struct pending {
    struct list node; /* of invalidations: unsent or sent */
    struct notice notice;
    loop_fn *done; /* or NULL */
    void *arg;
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
};

static void send_unsent(void *arg)
{
    struct invalidations *n = arg;
    if (n->socket < 0)
        return;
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
        list_remove(&p->node);
        if (p->done)
            p->done(p->arg);
        free(p);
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
    log_warn("notifier.ended", "path=%s: the mount starts another one", n->options.mount_point);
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
    n->socket = notifier_start(n->options.device, n->options.mount_point);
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
    log_error("notifier.failed", "path=%s error=\"%s\": the mount writes its data out, and crashes",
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
    loop_timer_init(&n->restart, loop, on_restart, n);
    int error = start(n);
    if (error != 0 && options->is_patient) {
        loop_timer_start_ms(&n->restart, RESTART_MS);
    } else if (error != 0) {
        free(n);
        return err_set(
            ERR_IO, why,
            "cannot start the notifier of %s: %s; check the limits on processes and descriptors",
            options->mount_point, strerror(error));
    }
    *ret = n;
    return 0;
}

void invalidations_destroy(struct invalidations *n)
{
    loop_timer_stop(&n->restart);
    disconnect(n);
    LIST_EACH(node, &n->unsent)
        free(CONTAINER_OF(node, struct pending, node));
    free(n);
}

static struct notice *add(struct invalidations *n, enum notice_kind kind, uint64_t inode,
                          loop_fn *done, void *arg)
{
    struct pending *p = xcalloc(1, sizeof *p);
    p->notice.id = ++n->last_id;
    p->notice.kind = kind;
    p->notice.inode = inode;
    p->done = done;
    p->arg = arg;
    list_append(&n->unsent, &p->node);
    return &p->notice;
}

void invalidate_ranges(struct invalidations *n, uint64_t inode, const struct deleg_range *ranges,
                       unsigned count, loop_fn *done, void *arg)
{
    if (count == 0)
        add(n, NOTICE_PAGES, inode, done, arg)->offset = -1;
    for (unsigned i = 0; i < count; i++) {
        struct notice *notice = add(n, NOTICE_PAGES, inode, i + 1 == count ? done : NULL, arg);
        notice->offset = (off_t)ranges[i].from;
        notice->size = (off_t)(ranges[i].end - ranges[i].from);
    }
    send_unsent(n);
}

void invalidate_size(struct invalidations *n, uint64_t inode, uint64_t size, loop_fn *done,
                     void *arg)
{
    CHECK(size > 0);
    add(n, NOTICE_SIZE, inode, done, arg)->offset = (off_t)size - 1;
    send_unsent(n);
}

void invalidate_name(struct invalidations *n, uint64_t inode, uint64_t parent, const char *name,
                     loop_fn *done, void *arg)
{
    struct notice *notice = add(n, NOTICE_NAME, inode, done, arg);
    notice->parent = parent;
    (void)snprintf(notice->name, sizeof notice->name, "%s", name);
    send_unsent(n);
}

void invalidate_inode(struct invalidations *n, uint64_t inode)
{
    add(n, NOTICE_PAGES, inode, NULL, NULL)->may_merge = true;
    send_unsent(n);
}
