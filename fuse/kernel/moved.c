/* The entries by which the kernel knows directories. */
#include "fuse/kernel/moved.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static bool is_called(const struct moved_name *n, uint64_t parent, const char *name)
{
    return n && n->parent == parent && strcmp(n->name, name) == 0;
}

void moved_put(struct map *names, uint64_t inode, uint64_t parent, const char *name)
{
    if (is_called(map_get(names, inode), parent, name))
        return;
    size_t size = strlen(name) + 1;
    struct moved_name *n = xmalloc(sizeof *n + size);
    n->parent = parent;
    memcpy(n->name, name, size);
    free(map_put(names, inode, n));
}

void moved_forget(struct map *names, uint64_t inode)
{
    free(map_remove(names, inode));
}

const struct moved_name *moved_from(const struct map *names, uint64_t inode, uint64_t parent)
{
    const struct moved_name *n = map_get(names, inode);
    return n && n->parent != parent ? n : NULL;
}

uint64_t moved_find(const struct map *names, uint64_t parent, const char *name)
{
    MAP_EACH(e, names)
        if (is_called(e->value, parent, name))
            return e->key;
    return 0;
}

void moved_release(struct map *names)
{
    MAP_EACH(e, names)
        free(e->value);
    map_release(names);
}
