/* Opens, renames and removes chunk files, and works around bad inodes.
 *
 * A file with a bad inode cannot be opened, renamed or removed until fsck runs, and it blocks its
 * name. To free the name, the store renames the directory to DIRECTORY~, and moves all other files
 * into a new DIRECTORY. The old one goes to trash/ as bad.SECONDS.DIRECTORY.CHUNK. The next start
 * resumes an interrupted move. Other bad inodes of the directory leave a one-byte *mark*, which
 * shows that there was a chunk.
 *
 * trash/ itself may have a bad block, and refuse names. That counts as lack of space, and causes no
 * move.
 *
 * Each operation holds the lock `names` for reading, and a move holds it for writing. An operation
 * that fails calls free_name, and is repeated once if that succeeds. Functions that return an int
 * return 0 or an errno. */
#define _GNU_SOURCE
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

    MARK_SIZE = 1,
    ASIDE_NAME_SIZE = DIR_NAME_SIZE + 1,
    MOVE_FILES = 64,      /* free inodes that a move needs, for the directory and marks */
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

/* True if this errno means a bad inode, and not a missing disk. */
bool names_is_bad_inode(struct store *s, int error)
{
    return (error == EIO || error == EUCLEAN || error == EBADMSG) && store_disk_answers(s);
}

/* The same, or the inode has turned into a directory or a symbolic link. */
bool names_is_bad_file(struct store *s, int error)
{
    return error == EISDIR || error == ELOOP || names_is_bad_inode(s, error);
}

/* Without a mark, a scan would forget that the chunk existed (D8). A one-byte file counts as a
 * damaged chunk. An empty one would count as an unfinished creation. */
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

/* Moves chunk files until a pass moves none, and closes `from`. Each file with a bad inode gets a
 * mark in `to`, except for the one called `unmarked`, whose name must become free. */
static int move_all(int from, int to, const char *unmarked)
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
            // NOLINTNEXTLINE(*.StdCLibraryFunctions) a descriptor that fails gives EBADF
            if (renameat(dirfd(dir), d->d_name, to, d->d_name) == 0)
                has_moved = true;
            else if (errno != EIO && errno != EUCLEAN && errno != EBADMSG)
                error = errno;
            else if (strcmp(d->d_name, unmarked) != 0)
                error = leave_mark(to, d->d_name);
        }
        if (error == 0)
            error = errno;
    }
    (void)closedir(dir);
    return error;
}

/* Moves the old directory into trash/. If that fails, it stays in the root under its new name. */
static int put_aside(struct store *s, const char *aside, const char *gone)
{
    if (renameat(s->root, aside, s->trash, gone) == 0 ||
        renameat(s->root, aside, s->root, gone) == 0)
        return 0;
    return errno;
}

/* Completes a move after the rename to DIRECTORY~. `name` only labels the old directory in
 * trash/. */
static int finish_move(struct store *s, const char *aside, const char *name, const char *unmarked)
{
    char dir[DIR_NAME_SIZE], gone[TRASH_NAME_SIZE];
    (void)store_split_name(aside, dir);
    store_trash_name("bad.", name, gone);
    if (mkdirat(s->root, dir, 0700) != 0 && errno != EEXIST)
        return errno;
    int to = openat(s->root, dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int from = to < 0 ? -1 : openat(s->root, aside, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = from < 0 ? errno : move_all(from, to, unmarked);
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

/* True if the disk has space for a move. A move that stops halfway would fail the target. */
static bool has_room(struct store *s, const char *dir)
{
    struct statvfs disk;
    struct stat st;
    if (fstatvfs(s->root, &disk) != 0 || fstatat(s->root, dir, &st, 0) != 0)
        return false;
    return (disk.f_files == 0 || disk.f_favail >= MOVE_FILES) &&
           disk.f_bavail * disk.f_frsize >= (uint64_t)st.st_size + MOVE_BYTES;
}

/* True if `name` is gone or is a mark, as it is after another thread has moved the directory. */
static bool is_moved(struct store *s, const char *name)
{
    struct stat st;
    if (fstatat(s->root, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT;
    return st.st_size == MARK_SIZE;
}

/* A call on `name` has failed with `error`. If its inode is bad, frees the name; or with `marked`,
 * leaves a mark there. Returns 0 then, and an errno otherwise. After 0 the caller repeats its call:
 * if the error has passed, the file has moved with the others. */
static int free_name(struct store *s, const char *name, bool marked, int error)
{
    char dir[DIR_NAME_SIZE], aside[ASIDE_NAME_SIZE];
    if (!names_is_bad_inode(s, error))
        return error;
    const char *file = store_split_name(name, dir);
    (void)snprintf(aside, sizeof aside, "%s~", dir);
    CHECK(pthread_rwlock_wrlock(&s->names) == 0);
    if (is_moved(s, name)) {
        error = marked || unlinkat(s->root, name, 0) == 0 || errno == ENOENT ? 0 : errno;
    } else if (!has_room(s, dir)) {
        error = ENOSPC;
    } else if (renameat(s->root, dir, s->root, aside) == 0) {
        error = finish_move(s, aside, name, marked ? "" : file);
        if (error != 0) /* half of the shard is out of reach: the next start goes on */
            (void)store_fail(s, "moving chunks away from a bad inode", error);
    }
    unlock(s);
    return error;
}

/* At a start: completes the moves that the last process left unfinished. It matches "2-03ff~", but
 * not an operator's "backup~". */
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
        if (store_parse_dir(d->d_name, "~", &(struct store_entry){0})) {
            char dir[DIR_NAME_SIZE], name[FILE_NAME_SIZE];
            (void)store_split_name(d->d_name, dir);
            (void)snprintf(name, sizeof name, "%s/unknown", dir);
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

/* After a failed rename or link between `name` and trash/: true if trash/ is the damaged side,
 * because `name` itself can be opened. */
bool names_is_bad_trash(struct store *s, const char *name, int error)
{
    int fd;
    if (!names_is_bad_inode(s, error) || open_once(s, name, O_RDONLY, &fd) != 0)
        return false;
    (void)close(fd);
    return true;
}

/* A deleted directory refuses each new name with ENOENT. The new one takes over the descriptor's
 * number, because other threads use that without a lock. */
bool names_ensure_trash(struct store *s)
{
    struct stat st;
    if (fstat(s->trash, &st) != 0 || st.st_nlink > 0)
        return true;
    (void)mkdirat(s->root, "trash", 0700); /* another thread may have made it */
    int fd = openat(s->root, "trash", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_made = dup3(fd, s->trash, O_CLOEXEC) >= 0;
    if (fsync(s->root) != 0)
        (void)store_fail(s, "flush of the new trash/", errno);
    (void)close(fd);
    return is_made;
}

/* Renames a chunk file to `kept` in trash/. A missing file is a success. */
int names_to_trash(struct store *s, const char *name, const char *kept)
{
    if (!names_ensure_trash(s))
        return ENOSPC;
    int error = rename_once(s, s->root, name, s->trash, kept);
    if (error == 0 || error == ENOENT)
        return 0;
    if (names_is_bad_trash(s, name, error))
        return ENOSPC;
    error = free_name(s, name, false, error);
    if (error != 0)
        return error;
    error = rename_once(s, s->root, name, s->trash, kept);
    lock_shared(s);
    if (error == ENOENT || (error != 0 && is_moved(s, name))) /* a bad trash/ hides ENOENT */
        error = 0;
    unlock(s);
    return names_is_bad_trash(s, name, error) ? ENOSPC : error;
}

/* Renames the file `kept` in trash/ over a chunk file. If that has a bad inode, a mark holds its
 * name until the rename, so that a crash in between does not forget the chunk. */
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
    return names_is_bad_inode(s, error) ? ENOSPC : error; /* now only trash/ can be bad */
}

static int remove_once(struct store *s, const char *name)
{
    lock_shared(s);
    int error = unlinkat(s->root, name, 0) == 0 || errno == ENOENT ? 0 : errno;
    if (error == EISDIR && unlinkat(s->root, name, AT_REMOVEDIR) == 0)
        error = 0;
    unlock(s);
    return error;
}

int names_remove(struct store *s, const char *name)
{
    int error = remove_once(s, name);
    if (error == 0)
        return 0;
    error = free_name(s, name, false, error);
    return error == 0 ? remove_once(s, name) : error;
}
