#include "config.h"
#include "tests/world/files.h"

#include <stdio.h>

#include "common/base/check.h"
#include "tests/world/path.h"

static struct inode *make(struct inode *dir, const char *name, mode_t mode)
{
    struct inode *i = inode_create(dir->disk, mode);
    directory_set(dir, name, i);
    directory_flush(dir);
    inode_unref(i);
    return i;
}

/* Makes the directories above the path. */
static struct place prepare(struct host *h, const char *path)
{
    char above[PATH_MAX];
    struct place place;
    if (path_resolve(h, NULL, path, &place) == 0)
        return place;
    (void)snprintf(above, sizeof above, "%.*s", (int)(strrchr(path, '/') - path), path);
    files_make_directory(h, above);
    CHECK(path_resolve(h, NULL, path, &place) == 0);
    return place;
}

void files_make_directory(struct host *h, const char *path)
{
    struct place place = prepare(h, path);
    if (!place.inode)
        (void)make(place.dir, place.name, S_IFDIR | 0755);
}

static void write_anyway(struct inode *i, uint64_t offset, const void *data, size_t size)
{
    uint64_t bytes = i->disk->bytes;
    i->disk->bytes = UINT64_MAX;
    CHECK(inode_write(i, offset, data, size) == size);
    i->disk->bytes = bytes;
}

void files_write(struct host *h, const char *path, struct slice contents)
{
    struct place place = prepare(h, path);
    struct inode *i = make(place.dir, place.name, S_IFREG | 0600);
    i->born_us = i->changed_us = host_wall_us(h);
    write_anyway(i, 0, contents.data, contents.size);
    inode_flush(i);
}

void files_set_group(struct host *h, const char *path, uint32_t gid)
{
    path_find(h, path)->gid = gid;
}

void files_overwrite(struct host *h, const char *path, uint64_t offset, struct slice contents)
{
    struct inode *i = path_find(h, path);
    CHECK(i != NULL);
    write_anyway(i, offset, contents.data, contents.size);
    inode_flush(i);
}

static void remove_entry(struct inode *dir, const char *name)
{
    struct inode *i = directory_get(dir, name);
    MAP_EACH(entry, &i->entries) {
        char child[NAME_MAX + 1];
        (void)snprintf(child, sizeof child, "%.*s", (int)entry->key, entry->bytes);
        remove_entry(i, child);
    }
    directory_set(dir, name, NULL);
}

void files_remove(struct host *h, const char *path)
{
    struct place place;
    if (path_resolve(h, NULL, path, &place) != 0 || !place.inode)
        return;
    remove_entry(place.dir, place.name);
    directory_flush(place.dir);
}

static void copy(const struct inode *from, struct inode *dir, const char *name)
{
    struct inode *to = make(dir, name, from->mode);
    for (uint64_t at = 0; (at = inode_seek(from, at, true)) < from->size; at += DISK_PAGE) {
        uint8_t page[DISK_PAGE];
        write_anyway(to, at, page, inode_read(from, at, page, sizeof page));
    }
    inode_resize(to, from->size);
    inode_flush(to);
    MAP_EACH(entry, &from->entries) {
        char child[NAME_MAX + 1];
        (void)snprintf(child, sizeof child, "%.*s", (int)entry->key, entry->bytes);
        copy(entry->value, to, child);
    }
}

void files_move(struct host *h, const char *from, const char *to)
{
    struct place source = prepare(h, from), place = prepare(h, to);
    CHECK(source.inode && !place.inode && source.inode->disk == place.dir->disk);
    directory_move(source.dir, source.name, place.dir, place.name);
    directory_flush(source.dir);
    directory_flush(place.dir);
}

void files_copy(struct host *from_host, const char *from, struct host *to_host, const char *to)
{
    const struct inode *source = path_find(from_host, from);
    struct place place = prepare(to_host, to);
    CHECK(source && !place.inode);
    copy(source, place.dir, place.name);
}

bool files_flip(struct host *h, const char *path, uint64_t offset, uint8_t bits)
{
    struct inode *i = path_find(h, path);
    return i && inode_flip(i, offset, bits);
}

int64_t files_size(struct host *h, const char *path)
{
    const struct inode *i = path_find(h, path);
    return i ? (int64_t)i->size : -1;
}

size_t files_read(struct host *h, const char *path, uint64_t offset, void *into, size_t size)
{
    const struct inode *i = path_find(h, path);
    return i ? inode_read(i, offset, into, size) : 0;
}

bool files_is_dirty(struct host *h, const char *path)
{
    const struct inode *i = path_find(h, path);
    return i && !list_empty(&i->dirty_node);
}

bool files_has_hint(struct host *h, const char *path)
{
    const struct inode *i = path_find(h, path);
    return i && i->write_hint != 0;
}

void files_evict(struct host *h, const char *path)
{
    struct inode *i = path_find(h, path);
    i->write_hint = 0;
    inode_evict(i);
}

void files_fail_write_out(struct host *h, const char *path)
{
    inode_fail_flush(path_find(h, path));
}

static void walk(const struct inode *i, char path[PATH_MAX], files_fn *each, void *arg)
{
    size_t size = strlen(path);
    if (!S_ISDIR(i->mode))
        each(arg, path);
    MAP_EACH(entry, &i->entries) {
        const struct inode *child = entry->value;
        (void)snprintf(path + size, PATH_MAX - size, "/%.*s", (int)entry->key, entry->bytes);
        walk(child->mounted ? child->mounted->root : child, path, each, arg);
    }
}

void files_walk(struct host *h, const char *path, files_fn *each, void *arg)
{
    char current[PATH_MAX];
    const struct inode *top = path_find(h, path);
    (void)snprintf(current, sizeof current, "%s", path);
    if (top)
        walk(top, current, each, arg);
}
