#include "tests/world/description.h"

void description_init(struct description *d, const struct description_ops *ops)
{
    *d = (struct description){.ops = ops, .references = 1};
    list_init(&d->watchers);
}

void description_unref(struct description *d)
{
    if (--d->references > 0)
        return;
    LIST_EACH_OF(struct description_watcher, watcher, &d->watchers, node) {
        list_remove(&watcher->node);
        watcher->of = NULL;
    }
    d->ops->close(d);
}

void description_notify(struct description *d)
{
    LIST_EACH_OF(struct description_watcher, watcher, &d->watchers, node)
        watcher->notify(watcher);
}

size_t parts_size(const struct iovec *parts, int count)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += parts[i].iov_len;
    return size;
}
