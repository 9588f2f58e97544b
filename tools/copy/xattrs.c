/* A set of extended attributes. */
#include "tools/copy/xattrs.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

static bool has_prefix(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

static bool is_kept(const char *name, bool is_root)
{
    if (has_prefix(name, "user.cairn."))
        return false;
    if (has_prefix(name, "system."))
        return strcmp(name, XATTR_ACL) == 0 || strcmp(name, XATTR_DEFAULT_ACL) == 0;
    return is_root || has_prefix(name, "user.");
}

void xattrs_add(struct xattrs *x, const char *name, struct slice value, bool is_root)
{
    if (!is_kept(name, is_root))
        return;
    if (x->count == x->capacity) {
        x->capacity = x->capacity ? 2 * x->capacity : 4;
        x->items = xrealloc(x->items, x->capacity * sizeof *x->items);
    }
    size_t size = strlen(name) + 1;
    char *block = xmalloc(size + value.size);
    memcpy(block, name, size);
    if (value.size)
        memcpy(block + size, value.data, value.size);
    x->items[x->count++] = (struct xattr){block, slice_of(block + size, value.size)};
}

const struct xattr *xattrs_find(const struct xattrs *x, const char *name)
{
    for (unsigned i = 0; i < x->count; i++)
        if (strcmp(x->items[i].name, name) == 0)
            return &x->items[i];
    return NULL;
}

void xattrs_release(struct xattrs *x)
{
    for (unsigned i = 0; i < x->count; i++)
        free(x->items[i].name);
    free(x->items);
    *x = (struct xattrs){0};
}
