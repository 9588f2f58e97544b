/* What is at a directory of this machine. Any thread. */
#ifndef CAIRN_BASE_DIR_H
#define CAIRN_BASE_DIR_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "common/base/err.h"

/* Whether nothing is in it. One that cannot be read counts as empty: whoever uses it finds out. */
bool dir_is_empty(const char *path);

/* Whether a file or directory is there, or the one above it, in which it can be made. */
bool dir_has_place(const char *path);

/* Replaces a file, or makes it, for everybody to read: whole or not at all, also when the power
 * goes. -ERR_IO with a reason. */
int dir_put_file(const char *path, const char *text, struct err_text *why);

/* The type of the file system that is mounted exactly there ("ext4", "fuse.cairn"): of the last
 * one, when there are several. False when none is. Does not ask that file system anything, so it
 * works for one whose server is dead. */
bool dir_mount_type(const char *path, char *ret_type, size_t size);
/* Whether a mount of ours is there, dead or alive. */
bool dir_has_cairn(const char *path);
/* Whether an open file lies in a mount of that type, and who has mounted it. Any user can give a
 * FUSE mount of his own that type. */
bool dir_is_in_cairn(int fd, uid_t *ret_owner);

/* Whether a word that may also be a network address means a directory. With a "/" it does. Else the
 * name in the working directory must be root's or the caller's: other users may write there (S40).
 */
bool dir_is_meant(const char *word);

#endif
