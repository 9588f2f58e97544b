/* Copies from or to a stream, one piece at a time, and prints the list of -v (stream.h).
 *
 * A stream may block for any time. So its I/O runs on a worker thread (task_block), in calls
 * that return when the stream has been silent for LOOK_MS. The calling task then checks c->over,
 * which is the error that has stopped the run, such as a signal.
 *
 * Many tasks add lines to the list of -v. The first one becomes the writer, and also writes the
 * lines that others add meanwhile. Those wait only if more than LINES_MAX bytes are queued. */
#include "transfer/stream.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "admin/text/text.h"
#include "transfer/report.h"
#include "transfer/transfer.h"

#include "common/base/banned.h"

enum {
    LOOK_MS = 200,       /* longest poll, so that a signal is noticed */
    LINES_MAX = 1 << 16, /* bytes that wait for their reader */
};

struct stream {
    int fd;
    uint8_t *data;
    size_t size, moved;
    bool is_end; /* the other side has closed it */
};

static int read_some(void *arg)
{
    struct stream *s = arg;
    struct pollfd wait = {.fd = s->fd, .events = POLLIN};
    while (s->moved < s->size) {
        if (poll(&wait, 1, LOOK_MS) == 0)
            return 0;
        ssize_t n = read(s->fd, s->data + s->moved, s->size - s->moved);
        if (n < 0 && errno != EINTR && errno != EAGAIN)
            return err_from_errno(errno);
        if (n == 0) {
            s->is_end = true;
            return 0;
        }
        s->moved += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static int write_some(void *arg)
{
    struct stream *s = arg;
    struct pollfd wait = {.fd = s->fd, .events = POLLOUT};
    while (s->moved < s->size) {
        /* A descriptor that cannot be written never gets ready, but an empty write fails. */
        size_t size = poll(&wait, 1, LOOK_MS) == 0 ? 0 : s->size - s->moved;
        ssize_t n = write(s->fd, s->data + s->moved, size);
        s->is_end = n < 0 && errno == EPIPE;
        /* End by SIGPIPE, like any filter. This thread blocks signals, so send it to the
         * process. */
        if (s->is_end)
            (void)kill(getpid(), SIGPIPE);
        if (n < 0 && errno != EINTR && errno != EAGAIN)
            return err_from_errno(errno);
        if (size == 0)
            return 0;
        s->moved += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

/* Writes whole lines, and no more at once than a pipe that is ready takes without blocking. */
static void write_lines(struct bulk_copy *c, const struct bytes *lines)
{
    struct stream s = {.fd = c->options.is_json ? STDERR_FILENO : STDOUT_FILENO,
                       .data = lines->data};
    while (s.moved < lines->size && !c->list.is_closed) {
        size_t end = lines->size - s.moved > PIPE_BUF ? s.moved + PIPE_BUF : lines->size;
        for (s.size = end; s.size > s.moved && s.data[s.size - 1] != '\n';)
            s.size--;
        s.size = s.size > s.moved ? s.size : end;
        report_show("");
        int status = task_block(c->tasks, write_some, &s);
        c->list.status = s.is_end ? 0 : status;
        c->list.is_closed = status != 0 || (c->over && s.moved < s.size);
    }
}

void stream_line(struct bulk_copy *c, const char *what, const char *path)
{
    char *line = NULL;
    size_t size = 0;
    FILE *text = open_memstream(&line, &size);
    CHECK(text);
    text_print_line(text, "%s %s", what, path);
    CHECK(fclose(text) == 0);
    bytes_append(&c->list.lines, line, size);
    free(line);
    while (c->list.is_writing && c->list.lines.size > LINES_MAX)
        task_line_wait(c->tasks, &c->list.room);
    if (c->list.is_writing)
        return;
    c->list.is_writing = true;
    while (c->list.lines.size > 0) {
        struct bytes lines = c->list.lines;
        c->list.lines = (struct bytes){0};
        task_line_call(&c->list.room);
        write_lines(c, &lines);
        bytes_release(&lines);
    }
    c->list.is_writing = false;
}

static int receive(struct bulk_copy *c, int fd, struct side_file *file)
{
    uint64_t at = 0;
    int status = 0;
    for (bool is_end = false; !is_end && status == 0;) {
        struct buf *block = buf_create(SIDE_PIECE);
        struct stream s = {.fd = fd, .data = block->data, .size = SIDE_PIECE};
        while (status == 0 && !s.is_end && s.moved < s.size)
            status = c->over ? c->over : task_block(c->tasks, read_some, &s);
        is_end = s.is_end;
        if (status != 0 || s.moved == 0) {
            buf_unref(block);
            break;
        }
        status = file->side->ops->write(file, at, block, s.moved);
        at += s.moved;
        c->counts.bytes_done = c->counts.bytes_found = c->counts.copied_bytes = at;
        copy_pace(c, s.moved);
    }
    return status == 0 ? file->side->ops->finish(file, at) : status;
}

/* The mode of a file that a program creates with 0666 in `d`: a default ACL replaces the umask. An
 * ACL is a u32 version and entries of u16 tag, u16 permissions and u32 id, sorted by tag. */
static int find_new_mode(struct dir *d, uint32_t *ret_mode)
{
    enum { HEAD = 4, ENTRY = 8, OWNER = 0x01, GROUP = 0x04, MASK = 0x10, OTHERS = 0x20 };
    struct xattrs all = {0};
    mode_t mask = umask(0);
    (void)umask(mask);
    uint32_t mode = ~mask;
    int status = d->side->ops->xattrs(&(struct node){.dir = d}, &all);
    const struct xattr *acl = xattrs_find(&all, XATTR_DEFAULT_ACL);
    for (size_t at = HEAD; acl && at + ENTRY <= acl->value.size; at += ENTRY) {
        unsigned tag = acl->value.data[at], shift = tag == OWNER ? 6 : tag == OTHERS ? 0 : 3;
        if (tag == OWNER || tag == GROUP || tag == MASK || tag == OTHERS)
            mode = (mode & ~(7u << shift)) | (acl->value.data[at + 2] & 7u) << shift;
    }
    xattrs_release(&all);
    *ret_mode = S_IFREG | (0666 & mode);
    return status;
}

/* Gives the new file the owner, mode, ACL and other extended attributes of the one that it
 * replaces. Set-id bits and capabilities were given to other contents. */
static int take_over(struct bulk_copy *c, struct node old, struct node *node)
{
    old.entry.mode &= ~(uint32_t)(S_ISUID | S_ISGID);
    old.entry.mtime_ns = node->entry.mtime_ns; /* so that the times are not set */
    int status = copy_attributes(c, &old, node);
    if (status == 0 && old.entry.may_have_xattrs && node->dir->side->is_root)
        status = node->dir->side->ops->set_xattr(node, XATTR_CAPABILITY, slice_of(NULL, 0));
    return status == -ERR_NO_DATA ? 0 : status;
}

int stream_in(struct bulk_copy *c, int fd, struct dir *to, const char *name)
{
    struct new_file n;
    struct entry old = {0}, like = {0};
    const struct side_ops *ops = to->side->ops;
    int status = ops->look(to, name, &old);
    bool is_new = status == -ERR_NO_ENTRY;
    if (is_new)
        status = find_new_mode(to, &like.mode);
    if (status != 0)
        return status;
    if (!is_new && !S_ISREG(old.mode))
        return S_ISDIR(old.mode) ? -ERR_IS_DIR : -ERR_EXISTS;
    status = new_file_begin(c, to, &old, UINT64_MAX, &n);
    if (status != 0)
        return status;
    struct node node = {.dir = to, .name = n.temporary, .file = n.file, .entry = n.made};
    /* The rights come first: the old file may go meanwhile, and a stream cannot be read again. */
    status = is_new ? ops->set(&node, &like, ENTRY_MODE)
                    : take_over(c, (struct node){.dir = to, .name = name, .entry = old}, &node);
    if (status == 0)
        status = receive(c, fd, n.file);
    /* A signal for the whole pipeline also ends the stream, before the timer has noticed it. */
    if (status == 0 && run_is_interrupted()) {
        status = -ERR_INTERRUPTED;
        copy_stop(c, status);
    }
    status = new_file_end(&n, name, status);
    if (status == 0)
        copy_tell_class(c, &n, name, &old);
    c->counts.copied += status == 0;
    return status;
}

int stream_out(struct bulk_copy *c, struct dir *from, const char *name, int fd)
{
    struct entry entry;
    struct side_file *file;
    const struct side_ops *ops = from->side->ops;
    int status = ops->look(from, name, &entry);
    if (status == 0)
        status = S_ISREG(entry.mode) ? ops->open(from, name, &entry, &file, &entry) : -ERR_INVALID;
    if (status != 0)
        return status;
    struct buf *block = buf_create(SIDE_PIECE);
    size_t size = 1;
    c->counts.bytes_found = entry.size;
    for (uint64_t at = 0; status == 0 && size > 0; at += size) {
        status = ops->read(file, at, SIDE_PIECE, block, &size);
        struct stream s = {.fd = fd, .data = block->data, .size = size};
        while (status == 0 && s.moved < s.size)
            status = c->over ? c->over : task_block(c->tasks, write_some, &s);
        c->counts.copied_bytes = c->counts.bytes_done = at + size;
        copy_pace(c, size);
    }
    buf_unref(block);
    ops->close(file);
    c->counts.copied += status == 0;
    return status;
}
