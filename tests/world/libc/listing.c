/* Listings of directories. A listing has the entries of the moment at which it was begun. */
#include "tests/world/libc/sys.h"

#include <dirent.h>
#include <ftw.h>
#include <stdio.h>

struct listing {
    struct resource resource;
    int fd;
    struct dirent *entries;
    size_t count, next;
};

static void add(struct listing *l, struct slice name, const struct inode *i)
{
    struct dirent *entry = &l->entries[l->count++];
    *entry = (struct dirent){.d_ino = i->number, .d_type = S_ISDIR(i->mode) ? DT_DIR : DT_REG};
    memcpy(entry->d_name, name.data, name.size);
}

SYS(rewinddir);
void sys_rewinddir(DIR *dir)
{
    struct listing *l = (struct listing *)(void *)dir;
    const struct open_file *f = sys_description(l->fd, &open_file_ops);
    CHECK(f != NULL);
    l->entries = xrealloc(l->entries, (f->inode->entries.count + 2) * sizeof *l->entries);
    l->count = l->next = 0;
    add(l, slice_str("."), f->inode);
    add(l, slice_str(".."), f->inode);
    MAP_EACH(entry, &f->inode->entries)
        add(l, slice_of(entry->bytes, entry->key), entry->value);
}

static void destroy(struct resource *r)
{
    struct listing *l = (struct listing *)r;
    list_remove(&r->node);
    free(l->entries);
    free(l);
}

SYS(fdopendir);
DIR *sys_fdopendir(int fd)
{
    if (!sys_description(fd, &open_file_ops))
        return NULL;
    struct listing *l = xcalloc(1, sizeof *l);
    l->fd = fd;
    sys_own(&l->resource, destroy);
    sys_rewinddir((DIR *)(void *)l);
    return (DIR *)(void *)l;
}

SYS(opendir);
DIR *sys_opendir(const char *path)
{
    return sys_fdopendir(sys_open(path, O_RDONLY | O_DIRECTORY));
}

SYS(readdir);
struct dirent *sys_readdir(DIR *dir)
{
    struct listing *l = (struct listing *)(void *)dir;
    const struct open_file *f = sys_description(l->fd, &open_file_ops);
    CHECK(f != NULL);
    if (sys_status(sys_reach_disk(DISK_QUERY, f->inode, NULL, 0, 0)) != 0)
        return NULL;
    return l->next < l->count ? &l->entries[l->next++] : NULL;
}

SYS(dirfd);
int sys_dirfd(DIR *dir)
{
    return ((struct listing *)(void *)dir)->fd;
}

SYS(closedir);
int sys_closedir(DIR *dir)
{
    int fd = sys_dirfd(dir);
    destroy((struct resource *)(void *)dir);
    return sys_close(fd);
}

SYS(scandir);
int sys_scandir(const char *path, struct dirent ***ret_entries, int (*keeps)(const struct dirent *),
                int (*compare)(const struct dirent **, const struct dirent **))
{
    DIR *dir = sys_opendir(path);
    if (!dir)
        return -1;
    const struct listing *l = (struct listing *)(void *)dir;
    struct dirent **entries = xcalloc(l->count, sizeof *entries);
    size_t count = 0;
    for (const struct dirent *entry; (entry = sys_readdir(dir)) != NULL;)
        if (!keeps || keeps(entry))
            entries[count++] = memcpy(xmalloc(sizeof *entry), entry, sizeof *entry);
    qsort(entries, count, sizeof *entries, (int (*)(const void *, const void *))compare);
    (void)sys_closedir(dir);
    *ret_entries = entries;
    return (int)count;
}

SYS(stat);
SYS(nftw);
int sys_nftw(const char *path, int (*each)(const char *, const struct stat *, int, struct FTW *),
             int descriptors, int flags)
{
    struct stat st;
    struct FTW where = {.base = (int)(strrchr(path, '/') + 1 - path)};
    CHECK(flags & FTW_DEPTH);
    int result = sys_stat(path, &st);
    DIR *dir = result == 0 && S_ISDIR(st.st_mode) ? sys_opendir(path) : NULL;
    for (const struct dirent *entry; dir && result == 0 && (entry = sys_readdir(dir)) != NULL;) {
        char below[PATH_MAX];
        (void)snprintf(below, sizeof below, "%s/%s", path, entry->d_name);
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            result = sys_nftw(below, each, descriptors, flags);
    }
    if (dir)
        (void)sys_closedir(dir);
    return result != 0 ? result : each(path, &st, dir ? FTW_DP : FTW_F, &where);
}
