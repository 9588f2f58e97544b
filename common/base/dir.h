/* Helpers for local directories, files and mount points. Any thread; they may block. */
#ifndef CAIRN_BASE_DIR_H
#define CAIRN_BASE_DIR_H

#include <stddef.h>
#include <sys/types.h>

#include "common/base/err.h"

/* True if the directory has no entries. An unreadable one counts as empty: the caller gets the
 * error when it uses the directory. */
bool dir_is_empty(const char *path);

/* True if the path exists, or at least its parent. */
bool dir_has_place(const char *path);

/* The same for the option `key` of a daemon: 0, or -ERR_CONFIG. */
int dir_check_place(const char *key, const char *path, struct err_text *why);

/* True if `path` is `top`, or below it. It compares the texts, which must be absolute. */
bool dir_is_within(const char *path, const char *top);

/* The line of the daemons' units that hides this path from them, or makes it read-only; or NULL. */
const char *dir_hidden_by(const char *path);

/* True if the file's directory belongs to neither root nor the caller. */
bool dir_is_foreign(const char *path);
/* Opens a file for reading, with these further flags. In such a directory it follows no link in the
 * last name, and waits for no pipe. -1 with errno. */
int dir_open_file(const char *path, int flags);
/* Flushes the file's directory, so that a new name survives a power cut. False with errno. */
bool dir_sync_name(const char *path);
/* Creates or replaces a file with mode 0644. This is atomic, and durable on return. -ERR_IO with a
 * reason. */
int dir_put_file(const char *path, const char *text, struct err_text *why);
/* The same with mode 0600. */
int dir_put_secret(const char *path, const char *text, struct err_text *why);

/* The type of the file system that is mounted exactly there ("ext4", "fuse.cairn"): of the last
 * one, when there are several. False when none is. Does not ask that file system anything, so it
 * works for one whose server is dead. */
bool dir_mount_type(const char *path, char *ret_type, size_t size);
/* True if Cairn is mounted at the path, even if the mount's process is dead. */
bool dir_has_cairn(const char *path);
/* True if an open file is in a mount of the type fuse.cairn. `ret_owner` gets the user that mounted
 * it. The caller must check that user, because any user can give a FUSE mount this type. */
bool dir_is_in_cairn(int fd, uid_t *ret_owner);

/* True if a word means a directory, and not a network address. With a "/" it does. Else a directory
 * of that name must exist, and belong to root or the caller. Otherwise another user could create
 * it, and lead the command to a false cluster (S40). */
bool dir_is_meant(const char *word);

/* A file of this name in a data directory lets a retired disk, or a copy, rejoin. The chunkserver
 * removes the file when it opens the disk. */
#define REJOIN_FILE "rejoin"
/* In a data directory: it is a copy of a disk that another server serves, and stays out. */
#define COPY_FILE "is-a-copy"

#endif
