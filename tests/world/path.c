#include "config.h"
#include "tests/world/path.h"

#include <errno.h>

#include "common/base/check.h"

static struct inode *step(struct inode *dir, const char *name)
{
    if (strcmp(name, ".") == 0)
        return dir;
    if (strcmp(name, "..") == 0) {
        if (!dir->parent && dir->disk->mount_point)
            dir = dir->disk->mount_point;
        return dir->parent ? dir->parent : dir;
    }
    struct inode *i = directory_get(dir, name);
    return i && i->mounted ? i->mounted->root : i;
}

int path_resolve(const struct host *h, struct inode *start, const char *path,
                 struct place *ret_place)
{
    struct inode *first = path[0] == '/' || !start ? h->system->root : start;
    struct place place = {.dir = first, .inode = first, .name = "."};
    while (*(path += strspn(path, "/")) != '\0') {
        size_t size = strcspn(path, "/");
        if (!place.inode || place.inode->links == 0)
            return -ENOENT;
        if (!S_ISDIR(place.inode->mode))
            return -ENOTDIR;
        if (size > NAME_MAX)
            return -ENAMETOOLONG;
        memcpy(place.name, path, size);
        place.name[size] = '\0';
        place.dir = place.inode;
        place.inode = step(place.dir, place.name);
        path += size;
    }
    *ret_place = place;
    return 0;
}

struct inode *path_find(const struct host *h, const char *path)
{
    struct place place;
    return path_resolve(h, NULL, path, &place) == 0 ? place.inode : NULL;
}

size_t path_of(const struct inode *i, char ret_path[PATH_MAX])
{
    ret_path[0] = '\0';
    if (!i->parent)
        return i->disk->mount_point ? path_of(i->disk->mount_point, ret_path) : 0;
    size_t at = path_of(i->parent, ret_path), size = strlen(i->name);
    CHECK(at + size + 3 < PATH_MAX);
    ret_path[at] = '/';
    memcpy(ret_path + at + 1, i->name, size + 1);
    return at + 1 + size;
}
