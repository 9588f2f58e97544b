/* Keeps the kernel's size of a file fresh for a descriptor with FOPEN_DIRECT_IO (L42).
 *
 * Through such a descriptor the kernel ends an asynchronous read at its cached size, and asks
 * nothing. So the mount looks every SIZE_WATCH_MS whether the file has changed, and pushes the
 * size. A look costs no rpc while the mount has the metadata lease. It takes no delegation from a
 * writer, and so finds the size of that one's last commit. On the loop. */
#ifndef CAIRN_FUSE_OPS_SIZE_WATCH_H
#define CAIRN_FUSE_OPS_SIZE_WATCH_H

#include "fuse/ops/state.h"

enum { SIZE_WATCH_MS = 100 };

struct size_watch *size_watch_create(struct mount *m, uint64_t inode);
/* A look that is under way ends by itself. Accepts NULL. */
void size_watch_destroy(struct size_watch *w);

#endif
