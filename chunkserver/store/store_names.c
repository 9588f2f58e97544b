/* Chunk files by their names.
 *
 * When the inode of a file is bad (a sector of the disk, or its checksum), it can be neither opened
 * nor renamed nor removed, only a check of the file system can do that; and its name is taken. Then
 * all others of its directory move into a new one of the same name, and the old one, with the bad
 * name in it, goes to trash/ as bad.SECONDS.DIRECTORY.CHUNK. While they move the old one is called
 * DIRECTORY~; a start goes on with that. Other bad inodes of that directory leave a file that says
 * nothing but that there was a chunk.
 *
 * A block of trash/ itself may be bad: then it takes no names, or not all. That is as if it had no
 * free space, and no reason to move anything. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/banned.h"

enum {
    DIR_SIZE = 6,
    MARK_SIZE = 1,
    ASIDE_NAME_SIZE = DIR_SIZE + 2,
    MOVE_FILES = 64,      /* free ones that a move wants: the directory, and marks */
    MOVE_BYTES = 2 << 20, /* beside the directory's own size */
};

static void lock_shared(struct store *s)
{
    CHECK(pthread_rwlock_rdlock(&s->names) == 0);
}

static void unlock(struct store *s)
{
    CHECK(pthread_rwlock_unlock(&s->names) == 0);
}

bool names_is_bad_inode(struct store *s, int error)
{
    return (error == EIO || error == EUCLEAN || error == EBADMSG) && store_disk_answers(s);
}

bool names_is_bad_file(struct store *s, int error)
{
    return error == EISDIR || error == ELOOP || names_is_bad_inode(s, error);
}

/* Without its name a scan would take the chunk for one that was never there (D8). One byte is no
 * header, and so a damaged chunk; none would be one that was never born. */
static int leave_mark(int to, const char *name)
{
    struct stat st;
    int fd = openat(to, name, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return errno;
    int error = fstat(fd, &st) == 0 ? 0 : errno;
    if (error == 0 && st.st_size == 0)
        error = io_write(fd, "", MARK_SIZE, 0);
    if (error == 0 && fdatasync(fd) != 0)
        error = errno;
    (void)close(fd);
    return error;
}

/* Until a look finds nothing that can be moved. `wanted`: the name that shall be free then. */
static int move_all(int from, int to, const char *wanted)
{
    DIR *dir = fdopendir(from);
    int error = dir ? 0 : errno;
    if (!dir) {
        (void)close(from);
        return error;
    }
    for (bool has_moved = true; has_moved && error == 0;) {
        struct dirent *d;
        struct chunk_id id;
        has_moved = false;
        rewinddir(dir);
        while (error == 0 && (errno = 0, d = readdir(dir)) != NULL) {
            if (chunk_id_parse(d->d_name, &id) != 0)
                continue;
            if (renameat(dirfd(dir), d->d_name, to, d->d_name) == 0)
                has_moved = true;
            else if (errno != EIO && errno != EUCLEAN && errno != EBADMSG)
                error = errno;
            else if (strcmp(d->d_name, wanted) != 0)
                error = leave_mark(to, d->d_name);
        }
        if (error == 0)
            error = errno;
    }
    (void)closedir(dir);
    return error;
}

/* Where trash/ does not take it, it stays beside it. */
static int put_aside(struct store *s, const char *aside, const char *gone)
{
    if (renameat(s->root, aside, s->trash, gone) == 0 ||
        renameat(s->root, aside, s->root, gone) == 0)
        return 0;
    return errno;
}

/* From DIRECTORY~ on. `name`: of the chunk that it is about, for people. */
static int finish_move(struct store *s, const char *aside, const char *name, const char *wanted)
{
    char dir[DIR_SIZE + 1], gone[TRASH_NAME_SIZE];
    memcpy(dir, aside, DIR_SIZE);
    dir[DIR_SIZE] = '\0';
    store_trash_name("bad.", name, gone);
    if (mkdirat(s->root, dir, 0700) != 0 && errno != EEXIST)
        return errno;
    int to = openat(s->root, dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int from = to < 0 ? -1 : openat(s->root, aside, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = from < 0 ? errno : move_all(from, to, wanted);
    if (error == 0 && fsync(to) != 0)
        error = errno;
    if (error == 0)
        error = put_aside(s, aside, gone);
    if (error == 0 && fsync(s->root) != 0)
        error = errno;
    if (to >= 0)
        (void)close(to);
    return error;
}

/* A move that ends halfway for lack of space takes the target out. */
static bool has_room(struct store *s, const char *dir)
{
    struct statvfs disk;
    struct stat st;
    if (fstatvfs(s->root, &disk) != 0 || fstatat(s->root, dir, &st, 0) != 0)
        return false;
    return (disk.f_files == 0 || disk.f_favail >= MOVE_FILES) &&
           disk.f_bavail * disk.f_frsize >= (uint64_t)st.st_size + MOVE_BYTES;
}

/* Whether another move has been here meanwhile, which has left a mark, or nothing. */
static bool is_moved(struct store *s, const char *name)
{
    struct stat st;
    if (fstatat(s->root, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT;
    return st.st_size == MARK_SIZE;
}

/* After `error` of a call for the name: 0 when the name is free now, or `marked` as damaged; else
 * the error. */
static int free_name(struct store *s, const char *name, bool marked, int error)
{
    char dir[DIR_SIZE + 1], aside[ASIDE_NAME_SIZE];
    if (!names_is_bad_inode(s, error))
        return error;
    memcpy(dir, name, DIR_SIZE);
    dir[DIR_SIZE] = '\0';
    (void)snprintf(aside, sizeof aside, "%s~", dir);
    CHECK(pthread_rwlock_wrlock(&s->names) == 0);
    if (is_moved(s, name)) {
        error = marked || unlinkat(s->root, name, 0) == 0 || errno == ENOENT ? 0 : errno;
    } else if (!has_room(s, dir)) {
        error = ENOSPC;
    } else if (renameat(s->root, dir, s->root, aside) == 0) {
        error = finish_move(s, aside, name, marked ? "" : name + DIR_SIZE + 1);
        if (error != 0) /* half of the shard is out of reach: the next start goes on */
            (void)store_fail(s, "moving chunks away from a bad inode", error);
    }
    unlock(s);
    return error;
}

/* "2-03ff~", not somebody's "backup~". */
static bool is_aside(const char *name)
{
    static const char digits[] = "0123456789abcdef";
    return strlen(name) == DIR_SIZE + 1 && name[1] == '-' && name[DIR_SIZE] == '~' &&
           strspn(name, digits) == 1 && strspn(name + 2, digits) == DIR_SIZE - 2;
}

int names_resume(struct store *s)
{
    int fd = openat(s->root, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), error = 0;
    DIR *root = fd < 0 ? NULL : fdopendir(fd);
    if (!root) {
        error = errno;
        if (fd >= 0)
            (void)close(fd);
        return error;
    }
    for (struct dirent *d; error == 0 && (errno = 0, d = readdir(root)) != NULL;)
        if (is_aside(d->d_name)) {
            char name[ASIDE_NAME_SIZE + 8];
            (void)snprintf(name, sizeof name, "%.6s/unknown", d->d_name);
            error = finish_move(s, d->d_name, name, "");
        }
    if (error == 0)
        error = errno; /* of readdir: what comes behind it is not known */
    (void)closedir(root);
    return error;
}

static int open_once(struct store *s, const char *name, int flags, int *ret_fd)
{
    lock_shared(s);
    *ret_fd = openat(s->root, name, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
    int error = *ret_fd >= 0 ? 0 : errno;
    unlock(s);
    return error;
}

int names_open(struct store *s, const char *name, int flags, int *ret_fd)
{
    int error = open_once(s, name, flags, ret_fd);
    if (error == 0 || !(flags & O_CREAT))
        return error;
    error = free_name(s, name, false, error);
    return error == 0 ? open_once(s, name, flags, ret_fd) : error;
}

static int rename_once(struct store *s, int from, const char *name, int to, const char *new_name)
{
    lock_shared(s);
    int error = renameat(from, name, to, new_name) == 0 ? 0 : errno;
    if (error == EISDIR && unlinkat(to, new_name, AT_REMOVEDIR) == 0) /* see names_is_bad_file */
        error = renameat(from, name, to, new_name) == 0 ? 0 : errno;
    unlock(s);
    return error;
}

bool names_is_bad_trash(struct store *s, const char *name, int error)
{
    int fd;
    if (!names_is_bad_inode(s, error) || open_once(s, name, O_RDONLY, &fd) != 0)
        return false;
    (void)close(fd);
    return true;
}

int names_to_trash(struct store *s, const char *name, const char *kept)
{
    int error = rename_once(s, s->root, name, s->trash, kept);
    if (error == 0 || error == ENOENT)
        return 0;
    if (names_is_bad_trash(s, name, error))
        return ENOSPC;
    return free_name(s, name, false, error);
}

int names_from_trash(struct store *s, const char *kept, const char *name)
{
    int error = rename_once(s, s->trash, kept, s->root, name);
    if (error == 0 || error == ENOENT)
        return error;
    if (names_is_bad_trash(s, name, error))
        return ENOSPC;
    error = free_name(s, name, true, error);
    if (error != 0)
        return error;
    error = rename_once(s, s->trash, kept, s->root, name);
    return names_is_bad_inode(s, error) ? ENOSPC : error; /* not that of the name any more */
}

int names_remove(struct store *s, const char *name)
{
    lock_shared(s);
    int error = unlinkat(s->root, name, 0) == 0 || errno == ENOENT ? 0 : errno;
    if (error == EISDIR && unlinkat(s->root, name, AT_REMOVEDIR) == 0)
        error = 0;
    unlock(s);
    return error == 0 ? 0 : free_name(s, name, false, error);
}
