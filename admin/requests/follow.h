/* Paths of the command line, which may lead through directories of other users (S42).
 *
 * Root follows another user's symbolic link only to something that belongs to this user. Else the
 * user would choose what root reads, replaces or removes. A client in an export chooses the owners
 * of its links, so root follows those only within the export. The same holds for a snapshot, whose
 * inode numbers do not show the export. Other callers follow all links. The first refusal is
 * explained on standard error. One thread at a time. */
#ifndef CAIRN_ADMIN_REQUESTS_FOLLOW_H
#define CAIRN_ADMIN_REQUESTS_FOLLOW_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

enum { FD_PATH_SIZE = 32, LINKS_MAX = 40 /* in one path, as in the kernel */ };

/* Applies the rule of owners to one link: 0 or -ERR_ACCESS. `path` is for the message. */
int follow_check(const char *path, uint32_t link_uid, uint32_t target_uid);
/* The same for the rule of exports, by inode numbers. `target` 0: it is in another file system. */
int follow_check_export(const char *path, uint64_t link, uint64_t target);

/* open(2) by that rule, without O_CREAT. Returns a descriptor for the caller, or a negated err. */
int follow_open(const char *path, int flags);
/* realpath(3) by that rule. -ERR_NO_ENTRY also for what has no path, such as a pipe.
 * -ERR_STALE_HANDLE: the path that the kernel knows no longer leads to the file. */
int follow_real(const char *path, char ret_real[PATH_MAX]);

/* True if the working directory still exists, but another one has its path `here`. */
bool follow_is_displaced(const char *here);

/* "/proc/self/fd/N", for calls that take no O_PATH descriptor. A call that follows this path
 * reaches the open file, and goes no further if that is a symbolic link. Any thread. */
const char *fd_path(int fd, char ret_path[FD_PATH_SIZE]);
/* Finds Cairn's inode number of an open file in a mount. st_ino lacks the prefix of most exports,
 * but FUSE's file handle begins with the whole number. */
int fd_inode(int fd, uint64_t *ret_inode);

#endif
