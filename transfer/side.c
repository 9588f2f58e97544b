/* What the local side and the cluster side of a copy share (side.h): lists of names, and
 * directories. A struct dir has a reference count, and holds a reference to its parent. */
#include "transfer/side.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

void names_add(struct names *n, const char *name, size_t size, const struct entry *entry)
{
    if (n->count == n->capacity) {
        n->capacity = n->capacity ? 2 * n->capacity : 32;
        n->items = xrealloc(n->items, n->capacity * sizeof *n->items);
    }
    n->items[n->count] = (struct listed){strndup(name, size), *entry, 0};
    CHECK(n->items[n->count++].name);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct listed *)a)->name, ((const struct listed *)b)->name);
}

void names_sort(struct names *n)
{
    if (n->count > 1)
        qsort(n->items, n->count, sizeof *n->items, compare_names);
}

bool names_are_sorted(const struct names *n)
{
    for (size_t i = 1; i < n->count; i++)
        if (strcmp(n->items[i - 1].name, n->items[i].name) > 0)
            return false;
    return true;
}

void names_release(struct names *n)
{
    for (size_t i = 0; i < n->count; i++)
        free(n->items[i].name);
    free(n->items);
    *n = (struct names){0};
}

struct dir *dir_new(struct side *side, struct dir *parent, const char *name)
{
    struct dir *d = xcalloc(1, sizeof *d);
    d->side = side;
    d->references = 1;
    d->parent = parent ? dir_hold(parent) : NULL;
    d->name = xstrdup(name);
    d->fd = -1;
    list_init(&d->node);
    return d;
}

struct dir *dir_hold(struct dir *d)
{
    CHECK(d->references > 0);
    d->references++;
    return d;
}

void dir_drop(struct dir *d)
{
    while (d && --d->references == 0) { /* no recursion: a tree may be deep */
        struct dir *parent = d->parent;
        d->side->ops->leave(d);
        free(d->name);
        free(d);
        d = parent;
    }
}

void dir_path(const struct dir *d, const char *name, struct bytes *path)
{
    size_t count = 0;
    for (const struct dir *at = d; at; at = at->parent)
        count++;
    const char **parts = xcalloc(count + 1, sizeof *parts);
    size_t at = count;
    for (; d; d = d->parent)
        parts[--at] = d->name;
    parts[count] = name;
    for (size_t i = 0; i < count + (name != NULL); i++) {
        if (path->size > 0 && path->data[path->size - 1] != '/' && *parts[i])
            bytes_append(path, "/", 1);
        bytes_append(path, parts[i], strlen(parts[i]));
    }
    free(parts);
}
