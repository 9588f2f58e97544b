/* The test's own hand on the files of a host, which may be off. These calls take no time and meet
 * no fault, and what they change is durable. Paths are absolute. The rules of world.h apply. */
#ifndef CAIRN_TESTS_WORLD_FILES_H
#define CAIRN_TESTS_WORLD_FILES_H

#include "common/base/slice.h"
#include "tests/world/host.h"

/* Also makes the directories above it. */
void files_make_directory(struct host *h, const char *path);
/* Makes or replaces a file with the mode 0600, and the directories above it, also on a full disk.
 */
void files_write(struct host *h, const char *path, struct slice contents);
void files_set_group(struct host *h, const char *path, uint32_t gid);
/* Writes into a file that exists, also on a full disk. The file keeps its inode. */
void files_overwrite(struct host *h, const char *path, uint64_t offset, struct slice contents);
/* Removes a file or a tree, if it is there. */
void files_remove(struct host *h, const char *path);
/* Copies a file or a tree, with its holes. `to` must not exist. */
void files_copy(struct host *from_host, const char *from, struct host *to_host, const char *to);
/* Renames a file within its disk. `to` must not exist. */
void files_move(struct host *h, const char *from, const char *to);
/* Changes bits of one byte, as rot does. False if the file has no data there. */
bool files_flip(struct host *h, const char *path, uint64_t offset, uint8_t bits);
/* A write-out of the file fails, and no later call reports that. */
void files_fail_write_out(struct host *h, const char *path);
/* The file loses its write hint, and the cached pages of a failed write-out. */
void files_evict(struct host *h, const char *path);

/* The length of a file, or -1 if the path leads nowhere. */
int64_t files_size(struct host *h, const char *path);
/* Returns the bytes that were read; 0 if the file is missing. */
size_t files_read(struct host *h, const char *path, uint64_t offset, void *into, size_t size);
/* True if a power cut could change the file. */
bool files_is_dirty(struct host *h, const char *path);
/* True if the file has a write hint (F_SET_RW_HINT). */
bool files_has_hint(struct host *h, const char *path);

/* Calls `each` with the path of each file at or below `path`. It must not wait, nor change a
 * name. */
typedef void files_fn(void *arg, const char *path);
void files_walk(struct host *h, const char *path, files_fn *each, void *arg);

#endif
