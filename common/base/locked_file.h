/* Keeps the beginning of a growing file in memory, so that streams through the page cache do not
 * evict it. It uses a mapping of its own. One thread at a time. */
#ifndef CAIRN_BASE_LOCKED_FILE_H
#define CAIRN_BASE_LOCKED_FILE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* Begin with a zeroed one, and set size_max. */
struct locked_file {
    size_t size_max; /* bytes; 0 = nothing is locked */
    size_t size;     /* bytes that are locked */
    uint8_t *mapping;
    ino_t inode;
};

/* Locks up to `step` more bytes of the file, and reads them if needed. If `fd` is another file than
 * before, it begins anew. False: nothing more could be locked, because of the file's end, size_max,
 * RLIMIT_MEMLOCK, or an error. */
bool locked_file_extend(struct locked_file *l, int fd, size_t step);
/* Unlocks all. It may be extended again. */
void locked_file_release(struct locked_file *l);

#endif
