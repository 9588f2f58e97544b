/* Calls on any descriptor; eventfd and signalfd. */
#include "tests/world/libc/sys.h"

#include <stdarg.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>

SYS(readv);
ssize_t sys_readv(int fd, const struct iovec *parts, int count)
{
    struct description *d = process_description(sys_process(), fd);
    return sys_result(d && d->ops->read ? d->ops->read(d, parts, count) : -EBADF);
}

SYS(writev);
ssize_t sys_writev(int fd, const struct iovec *parts, int count)
{
    struct description *d = process_description(sys_process(), fd);
    return sys_result(d && d->ops->write ? d->ops->write(d, parts, count) : -EBADF);
}

ssize_t sys_read(int fd, void *into, size_t size)
{
    return sys_readv(fd, &(struct iovec){into, size}, 1);
}

ssize_t sys_write(int fd, const void *data, size_t size)
{
    return sys_writev(fd, &(struct iovec){(void *)(uintptr_t)data, size}, 1);
}

int sys_close(int fd)
{
    struct description *d = process_description(sys_process(), fd);
    if (!d)
        return sys_status(-EBADF);
    sys_process()->descriptors[fd] = NULL;
    description_unref(d);
    return 0;
}

SYS(dup);
int sys_dup(int fd)
{
    struct description *d = process_description(sys_process(), fd);
    if (!d)
        return sys_status(-EBADF);
    d->references++;
    return process_install(sys_process(), d);
}

SYS(dup3);
int sys_dup3(int fd, int to, int flags)
{
    struct process *p = sys_process();
    struct description *d = process_description(p, fd), *old = process_description(p, to);
    (void)flags;
    if (!d)
        return sys_status(-EBADF);
    if (!old)
        image_lacks("dup3 to a free descriptor");
    d->references++;
    p->descriptors[to] = d;
    description_unref(old);
    return to;
}

/* Only LMDB takes record locks. It gets them all, as a flock keeps other processes away. */
SYS(fcntl);
int sys_fcntl(int fd, int command, ...)
{
    const struct open_file *file = sys_description(fd, &open_file_ops);
    if (command == F_DUPFD_CLOEXEC || !process_description(sys_process(), fd))
        return sys_dup(fd);
    if (command == F_GETFL)
        return file ? file->flags : O_RDWR | O_NONBLOCK;
    if (file && (command == F_GET_RW_HINT || command == F_SET_RW_HINT)) {
        va_list more;
        va_start(more, command);
        uint64_t *hint = va_arg(more, uint64_t *);
        va_end(more);
        if (command == F_SET_RW_HINT)
            file->inode->write_hint = *hint;
        *hint = file->inode->write_hint;
        return 0;
    }
    if (command != F_GETFD && command != F_SETFD && command != F_SETLK && command != F_SETLKW)
        image_lacks("such fcntl");
    return 0;
}

SYS_DOES_NOTHING(isatty)

/* ---- eventfd: for a watcher that is edge-triggered, and never reads ---- */

static ssize_t ring(struct description *d, const struct iovec *parts, int count)
{
    description_notify(d);
    return (ssize_t)parts_size(parts, count);
}

static void close_eventfd(struct description *d)
{
    free(d);
}

SYS(eventfd);
int sys_eventfd(unsigned count, int flags)
{
    static const struct description_ops ops = {.write = ring, .close = close_eventfd};
    struct description *d = xmalloc(sizeof *d);
    (void)count, (void)flags;
    description_init(d, &ops);
    return process_install(sys_process(), d);
}

/* ---- signalfd ---- */

struct signal_fd {
    struct description description;
    struct process *process;
};

static bool has_signal(const struct description *d, bool for_write)
{
    return !for_write && ((const struct signal_fd *)d)->process->pending_signals != 0;
}

static ssize_t read_signal(struct description *d, const struct iovec *parts, int count)
{
    uint64_t *pending = &sys_process()->pending_signals;
    if (!has_signal(d, false))
        return -EAGAIN;
    struct signalfd_siginfo info = {.ssi_signo = (uint32_t)__builtin_ctzll(*pending)};
    CHECK(count == 1 && parts->iov_len >= sizeof info);
    memcpy(parts->iov_base, &info, sizeof info);
    *pending &= *pending - 1;
    return sizeof info;
}

static void close_signalfd(struct description *d)
{
    ((struct signal_fd *)d)->process->signal_fd = NULL;
    free(d);
}

SYS(signalfd);
int sys_signalfd(int fd, const sigset_t *signals, int flags)
{
    static const struct description_ops ops = {
        .read = read_signal, .is_ready = has_signal, .close = close_signalfd};
    struct signal_fd *s = xmalloc(sizeof *s);
    (void)signals, (void)flags;
    CHECK(fd == -1 && !sys_process()->signal_fd);
    description_init(&s->description, &ops);
    s->process = sys_process();
    s->process->signal_fd = &s->description;
    return process_install(s->process, &s->description);
}
