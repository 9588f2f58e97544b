/* Paths on a host, for the world and libc/. There are no symbolic links, and each process works in
 * the root directory. */
#ifndef CAIRN_TESTS_WORLD_PATH_H
#define CAIRN_TESTS_WORLD_PATH_H

#include <limits.h>

#include "tests/world/host.h"
#include "tests/world/inode.h"

/* Where a path leads. The inodes are borrowed until a thread waits. */
struct place {
    struct inode *dir;   /* that has the entry, or would have it */
    struct inode *inode; /* NULL if there is no such entry */
    char name[NAME_MAX + 1];
};

/* Follows `path` from `start`, or from the root if it begins with "/". Returns 0 if at least the
 * directory exists, else a negated errno. */
int path_resolve(const struct host *h, struct inode *start, const char *path,
                 struct place *ret_place);
/* The inode of an absolute path, or NULL. */
struct inode *path_find(const struct host *h, const char *path);
/* Writes the absolute path of the inode's last name, and returns its length. That of the root is
 * empty. */
size_t path_of(const struct inode *i, char ret_path[PATH_MAX]);

#endif
