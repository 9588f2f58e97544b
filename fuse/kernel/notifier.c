/* The process that invalidates the kernel's caches.
 *
 * Its main thread receives notices and queues them. *Workers* pass them to the kernel, where each
 * may block for long. So a timer starts one more worker whenever no worker has taken a notice for
 * STUCK_MS, although one could run. Workers end while more than IDLE_MAX are idle.
 *
 * An *urgent* notice goes to the front of the queue, and does not wait for other notices of its
 * inode. Its id goes back as soon as its worker sleeps in the kernel, which /proc shows.
 *
 * When the socket closes, the mount has ended or died. The notifier then exits as soon as no worker
 * is in the kernel. If no successor can come, it refuses the kernel's requests meanwhile, because a
 * worker may wait for a lock that one of them holds. */
#define _GNU_SOURCE /* close_range, closefrom, gettid */
#include "fuse/kernel/notifier.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/list.h"
#include "common/base/xalloc.h"
#include "common/net/loop.h"
#include "fuse/kernel/protocol.h"
#include "fuse/process/title.h"

#include "common/base/banned.h"

#define NOTIFIER_NAME "cairn-notifier"

enum {
    SOCKET_FD = STDIN_FILENO,
    DEVICE_FD = STDOUT_FILENO,
    LIFELINE_FD = STDERR_FILENO + 1,
    IDLE_MAX = 2,
    STACK_BYTES = 256 << 10,
    STUCK_MS = 2,
    REFUSE_WAIT_MS = 10,
};

/* ---- the workers ---- */

struct queued {
    struct list node; /* notifier.queue */
    struct notice notice;
};

/* One thread at a time sends the notices of an inode, in order. Notices of other inodes never wait
 * for them. Otherwise two mounts could deadlock, each with a page of one file locked until the
 * other has returned the delegation of another file. */
struct worker {
    struct list node; /* notifier.workers */
    struct notifier *n;
    pid_t thread;
    uint64_t inode;     /* of its notice; 0 = none */
    bool pushes_size;   /* that is a NOTICE_SIZE */
    uint64_t urgent_id; /* of its notice, if that is urgent and the mount has not been told */
};

struct notifier {
    struct loop *loop;
    struct loop_watch watch;
    struct loop_timer look;
    bool is_dismissed;    /* the mount has said that it gets no successor */
    uint64_t seen;        /* `taken` at the last look */
    pthread_mutex_t lock; /* of the fields below */
    pthread_cond_t changed;
    struct list queue, workers;
    unsigned idle;
    uint64_t taken; /* notices so far */
    bool stop;
};

static bool is_in_work(const struct notifier *n, uint64_t inode)
{
    LIST_EACH(node, &n->workers)
        if (CONTAINER_OF(node, struct worker, node)->inode == inode)
            return true;
    return false;
}

static bool is_asleep(pid_t thread);

/* True if a worker has a NOTICE_SIZE of this inode that may not have taken effect. The kernel takes
 * the size before the thread can sleep. */
static bool is_pushing_size(const struct notifier *n, uint64_t inode)
{
    LIST_EACH_OF(const struct worker, w, &n->workers, node)
        if (w->inode == inode && w->pushes_size && !is_asleep(w->thread))
            return true;
    return false;
}

/* The first notice that may run now, or NULL. NOTICE_END_SIZES waits while a worker may still be
 * about to give the kernel a size of that file. */
static struct queued *next_notice(const struct notifier *n)
{
    LIST_EACH_OF(struct queued, q, &n->queue, node) {
        if (q->notice.kind == NOTICE_END_SIZES && is_pushing_size(n, q->notice.inode))
            continue;
        if (q->notice.is_urgent || !is_in_work(n, q->notice.inode))
            return q;
    }
    return NULL;
}

static void *run_worker(void *arg);

/* Where the system has no thread left, on_look tries again. */
static void start_worker(struct notifier *n)
{
    pthread_t thread;
    pthread_attr_t small;
    struct worker *w = xcalloc(1, sizeof *w);
    w->n = n;
    list_append(&n->workers, &w->node);
    CHECK(pthread_attr_init(&small) == 0 && pthread_attr_setstacksize(&small, STACK_BYTES) == 0 &&
          pthread_attr_setdetachstate(&small, PTHREAD_CREATE_DETACHED) == 0);
    if (pthread_create(&thread, &small, run_worker, w) != 0) {
        list_remove(&w->node);
        free(w);
    }
    (void)pthread_attr_destroy(&small);
}

/* Starts a worker only if there is none. Most notices take microseconds, so one worker does
 * thousands of them. */
static void wake_worker(struct notifier *n)
{
    if (list_empty(&n->queue))
        return;
    if (n->idle > 0)
        CHECK(pthread_cond_signal(&n->changed) == 0);
    else if (list_empty(&n->workers))
        start_worker(n);
}

/* Returns a notice's id to the mount. Does nothing if the mount has ended. */
static void tell_mount(uint64_t id)
{
    while (send(SOCKET_FD, &id, sizeof id, MSG_NOSIGNAL) < 0 &&
           (errno == EINTR || errno == ENOMEM || errno == ENOBUFS))
        ;
}

/* True if the worker sleeps in the kernel (state D or S). True also if /proc does not say, because
 * a read of the mount would otherwise wait for ever. */
static bool is_asleep(pid_t thread)
{
    char text[128];
    (void)snprintf(text, sizeof text, "/proc/self/task/%d/stat", (int)thread);
    int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return true;
    // NOLINTNEXTLINE(*.BlockInCriticalSection) a file of /proc, which needs no disk
    ssize_t size = read(fd, text, sizeof text - 1);
    close(fd);
    text[size < 0 ? 0 : size] = '\0';
    const char *state = strstr(text, NOTIFIER_NAME ") ");
    return !state || strchr("DS", state[strlen(NOTIFIER_NAME ") ")]);
}

/* Returns the ids of the urgent notices whose workers sleep. True if another urgent notice is still
 * on its way into the kernel. */
static bool tell_of_sleepers(struct notifier *n)
{
    bool has_more = false;
    LIST_EACH_OF(struct worker, w, &n->workers, node) {
        if (w->urgent_id != 0 && is_asleep(w->thread)) {
            tell_mount(w->urgent_id);
            w->urgent_id = 0;
        }
        has_more = has_more || w->urgent_id != 0;
    }
    return has_more;
}

/* The timer. If all workers are stuck, starts another one for the notices of other files. */
static void on_look(void *arg)
{
    struct notifier *n = arg;
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    if (n->idle == 0 && n->taken == n->seen && next_notice(n))
        start_worker(n);
    else if (n->idle > 0)
        wake_worker(n);
    n->seen = n->taken;
    if (tell_of_sleepers(n) || !list_empty(&n->queue))
        loop_timer_start_ms(&n->look, STUCK_MS);
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
}

/* Waits for the worker's next notice. NULL = the worker ends. */
static struct queued *take(struct worker *w)
{
    struct notifier *n = w->n;
    struct queued *q = NULL;
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    w->inode = w->urgent_id = 0;
    n->idle++;
    while (!n->stop && (q = next_notice(n)) == NULL && n->idle <= IDLE_MAX)
        CHECK(pthread_cond_wait(&n->changed, &n->lock) == 0);
    n->idle--;
    if (q) {
        list_remove(&q->node);
        n->taken++;
        w->inode = q->notice.inode;
        w->pushes_size = q->notice.kind == NOTICE_SIZE;
        bool may_return_early = q->notice.is_urgent && q->notice.kind != NOTICE_ATTR;
        w->urgent_id = may_return_early ? q->notice.id : 0;
        wake_worker(n);
    } else {
        list_remove(&w->node);
    }
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    return q;
}

static void tell_kernel(const struct notice *notice)
{
    switch (notice->kind) {
    case NOTICE_PAGES:
        protocol_inval_inode(DEVICE_FD, notice->inode, notice->offset, notice->size);
        return;
    case NOTICE_SIZE:
        protocol_store_nothing(DEVICE_FD, notice->inode, (uint64_t)notice->offset,
                               (uint32_t)notice->size);
        return;
    case NOTICE_NAME:
        protocol_inval_entry(DEVICE_FD, notice->parent, notice->name);
        return;
    case NOTICE_END_SIZES:
        return;
    case NOTICE_ATTR:
        protocol_inval_inode(DEVICE_FD, notice->inode, -1, 0);
        return;
    case NOTICE_MARK:
        protocol_mark(DEVICE_FD, notice->inode, notice->marker);
        return;
    }
}

static void on_told(void *take_queued)
{
    struct queued *q = take_queued;
    tell_mount(q->notice.id);
    free(q);
}

static void *run_worker(void *take_worker)
{
    struct worker *w = take_worker;
    w->thread = gettid();
    /* A worker that waits in the kernel survives SIGKILL, and must not keep the socket open then.
     * So it takes a private table of descriptors, without the socket and the lifeline. */
    if (close_range(SOCKET_FD, SOCKET_FD, CLOSE_RANGE_UNSHARE) == 0)
        close(LIFELINE_FD);
    for (struct queued *q; (q = take(w)) != NULL;) {
        tell_kernel(&q->notice);
        loop_post(w->n->loop, on_told, q);
    }
    free(w);
    return NULL;
}

/* ---- the main thread ---- */

/* For a NOTICE_END_SIZES: ends the queued pushes of a larger size, without passing them on. */
static void cancel_sizes(struct notifier *n, const struct notice *end)
{
    LIST_EACH_OF(struct queued, q, &n->queue, node) {
        if (q->notice.inode != end->inode || q->notice.kind != NOTICE_SIZE ||
            q->notice.offset + q->notice.size <= end->size)
            continue;
        list_remove(&q->node);
        loop_post(n->loop, on_told, q);
    }
}

/* Queues a notice. False if it is dropped, because the last notice in the queue does the same. */
static bool add(struct notifier *n, const struct notice *notice)
{
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    if (notice->kind == NOTICE_END_SIZES)
        cancel_sizes(n, notice);
    const struct notice *last = list_empty(&n->queue)
                                    ? NULL
                                    : &CONTAINER_OF(n->queue.previous, struct queued, node)->notice;
    bool merges = last && last->inode == notice->inode && last->may_merge && notice->may_merge;
    if (!merges) {
        struct queued *q = xmalloc(sizeof *q);
        q->notice = *notice;
        (notice->is_urgent ? list_prepend : list_append)(&n->queue, &q->node);
        wake_worker(n);
    }
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    if (!loop_timer_is_running(&n->look))
        loop_timer_start_ms(&n->look, STUCK_MS);
    return !merges;
}

static void on_readable(void *arg)
{
    struct notifier *n = arg;
    struct notice notice;
    ssize_t size = recv(SOCKET_FD, &notice, sizeof notice, MSG_DONTWAIT);
    if (size == sizeof notice) {
        if (!add(n, &notice))
            tell_mount(notice.id);
    } else if (size >= 0 || (errno != EAGAIN && errno != EINTR)) {
        n->is_dismissed = size > 0;
        loop_stop(n->loop);
    }
}

/* No worker takes another notice. True while one of them is in the kernel. */
static bool stop_workers(struct notifier *n)
{
    CHECK(pthread_mutex_lock(&n->lock) == 0);
    n->stop = true;
    bool is_busy = false;
    LIST_EACH(node, &n->workers)
        is_busy |= CONTAINER_OF(node, struct worker, node)->inode != 0;
    CHECK(pthread_mutex_unlock(&n->lock) == 0);
    return is_busy;
}

static void refuse_requests(struct notifier *n)
{
    uint8_t *request = xmalloc(MOUNT_BLOCK_SIZE);
    while (stop_workers(n)) {
        struct pollfd lifeline = {.fd = LIFELINE_FD};
        if (!n->is_dismissed && poll(&lifeline, 1, REFUSE_WAIT_MS) <= 0)
            continue; /* a successor will reply */
        struct pollfd device = {.fd = DEVICE_FD, .events = POLLIN};
        ssize_t size =
            poll(&device, 1, REFUSE_WAIT_MS) > 0 ? read(DEVICE_FD, request, MOUNT_BLOCK_SIZE) : 0;
        if (size > 0)
            protocol_refuse(DEVICE_FD, request, (size_t)size, ENOTCONN);
    }
    free(request);
}

/* Its first message says whether it is ready: 0, or an errno value. */
[[noreturn]] static void serve(void)
{
    struct notifier n = {.loop = loop_create(),
                         .lock = PTHREAD_MUTEX_INITIALIZER,
                         .changed = PTHREAD_COND_INITIALIZER};
    list_init(&n.queue);
    list_init(&n.workers);
    CHECK(pthread_mutex_lock(&n.lock) == 0);
    start_worker(&n);
    tell_mount(list_empty(&n.workers) ? EAGAIN : 0);
    CHECK(pthread_mutex_unlock(&n.lock) == 0);
    loop_timer_init(&n.look, n.loop, on_look, &n);
    loop_watch_init(&n.watch, n.loop, SOCKET_FD, on_readable, NULL, &n);
    loop_watch_read(&n.watch, true);
    loop_run(n.loop);
    refuse_requests(&n);
    _exit(0);
}

/* ---- the start ---- */

/* The first child only forks, so the mount never waits for a notifier's exit. Its exit status is an
 * errno value. The notifier inherits the blocked SIGTERM, SIGINT and SIGHUP. Its own session keeps
 * it from a kill of the mount's process group. */
[[noreturn]] static void detach(int socket_fd, int device, int lifeline, const char *mount_point)
{
    title_set(NOTIFIER_NAME, mount_point);
    (void)prctl(PR_SET_NAME, NOTIFIER_NAME);
    CHECK(dup2(socket_fd, SOCKET_FD) >= 0 && dup2(device, DEVICE_FD) >= 0);
    CHECK(dup2(lifeline >= 0 ? lifeline : SOCKET_FD, LIFELINE_FD) >= 0);
    closefrom(LIFELINE_FD + 1);
    close(STDERR_FILENO);
    CHECK(open("/dev/null", O_WRONLY) == STDERR_FILENO && chdir("/") == 0 && setsid() >= 0);
    int clone_fd = protocol_clone_device(DEVICE_FD);
    if (clone_fd < 0)
        _exit(-clone_fd);
    CHECK(dup2(clone_fd, DEVICE_FD) >= 0);
    close(clone_fd);
    pid_t child = fork();
    if (child == 0)
        serve();
    _exit(child < 0 ? errno : 0);
}

/* Returns an errno value. */
static int await_ready(pid_t child, int socket_fd)
{
    int status = 0;
    uint64_t error = ESRCH;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR)
        ;
    if (WIFEXITED(status) && WEXITSTATUS(status) != 0)
        return WEXITSTATUS(status);
    while (recv(socket_fd, &error, sizeof error, 0) < 0 && errno == EINTR)
        ;
    return (int)error;
}

/* It runs no new program: the libraries of that might be gone, or lie in this very mount. */
int notifier_start(int device, int lifeline, const char *mount_point)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return -errno;
    pid_t child = fork();
    if (child == 0)
        detach(ends[1], device, lifeline, mount_point);
    int error = child < 0 ? errno : 0;
    close(ends[1]);
    if (error == 0)
        error = await_ready(child, ends[0]);
    if (error == 0)
        return ends[0];
    close(ends[0]);
    return -error;
}

void notifier_dismiss(int socket_fd)
{
    (void)send(socket_fd, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}
