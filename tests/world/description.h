/* An open file description, as POSIX calls it: what one or more descriptors refer to. Files,
 * sockets and the like embed one as their first member. */
#ifndef CAIRN_TESTS_WORLD_DESCRIPTION_H
#define CAIRN_TESTS_WORLD_DESCRIPTION_H

#include <sys/types.h>
#include <sys/uio.h>

#include "common/base/list.h"

struct description;

/* `read` and `write` return a count of bytes, or a negated errno. Each of the first three may be
 * NULL. */
struct description_ops {
    ssize_t (*read)(struct description *d, const struct iovec *parts, int count);
    ssize_t (*write)(struct description *d, const struct iovec *parts, int count);
    bool (*is_ready)(const struct description *d, bool for_write);
    void (*close)(struct description *d); /* the last reference is gone */
};

struct description {
    const struct description_ops *ops;
    unsigned references;
    struct list watchers;
};

/* Hears when a description may have become ready. `of` becomes NULL when that is closed. */
struct description_watcher {
    struct list node;
    struct description *of;
    void (*notify)(struct description_watcher *watcher);
};

/* It begins with one reference. */
void description_init(struct description *d, const struct description_ops *ops);
void description_unref(struct description *d);
void description_notify(struct description *d);
size_t parts_size(const struct iovec *parts, int count);

#endif
