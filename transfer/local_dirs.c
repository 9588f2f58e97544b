/* The cache of descriptors of local directories (local_dirs.h). side->open_dirs has the open
 * ones, the least recently used first. A closed directory has fd -1.
 *
 * A closed directory is reopened name by name from its nearest open ancestor. A directory
 * without a parent is a top of the copy, and its name is a path. The device and inode show
 * whether the result is still the same directory. */
#include "transfer/local_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "transfer/local.h"

#include "common/base/banned.h"

static void close_dir(struct dir *d)
{
    if (d->fd < 0)
        return;
    (void)close(d->fd);
    d->fd = -1;
    list_remove(&d->node);
    d->side->open_count--;
}

void local_keep(struct dir *d, int take_fd)
{
    struct side *side = d->side;
    d->fd = take_fd;
    side->open_count++;
    list_append(&side->open_dirs, &d->node);
    if (side->open_count > side->open_max)
        close_dir(CONTAINER_OF(side->open_dirs.next, struct dir, node));
}

/* Reopens `d` as `name` in `at`. -ERR_STALE_HANDLE: that is another directory now. */
static int open_again(struct dir *d, int at, const char *name)
{
    struct stat st;
    int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC | (d->parent ? O_NOFOLLOW : 0);
    int fd = openat(at, *name ? name : ".", flags);
    if (fd < 0)
        return local_error(errno);
    if (fstat(fd, &st) != 0 || st.st_ino != d->inode || st.st_dev != d->device) {
        (void)close(fd);
        return -ERR_STALE_HANDLE;
    }
    local_keep(d, fd);
    return 0;
}

int local_fd(struct dir *d)
{
    if (d->fd >= 0) {
        list_remove(&d->node);
        list_append(&d->side->open_dirs, &d->node);
        return d->fd;
    }
    size_t count = 0;
    for (const struct dir *at = d; at && at->fd < 0; at = at->parent)
        count++;
    struct dir **closed = xcalloc(count, sizeof *closed);
    size_t i = count;
    for (struct dir *at = d; at && at->fd < 0; at = at->parent)
        closed[--i] = at;
    int status = 0;
    for (; i < count && status == 0; i++) {
        const struct dir *parent = closed[i]->parent;
        status = open_again(closed[i], parent ? parent->fd : AT_FDCWD, closed[i]->name);
    }
    free(closed);
    return status == 0 ? d->fd : status;
}

/* Closes a directory that is no longer needed. If its parent is closed but still in use, the
 * parent is first reopened through "..", which saves the walk from above. */
void local_leave(struct dir *d)
{
    if (d->fd >= 0 && d->parent && d->parent->fd < 0 && d->parent->references > 1)
        (void)open_again(d->parent, d->fd, ".."); /* else it is found from above */
    close_dir(d);
}
