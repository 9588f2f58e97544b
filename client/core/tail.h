/* The tail of a file: its last, partial block, as this mount has written it. The kernel does not
 * cache a partly written page, so a read of a new small file would go to a chunkserver. The tail
 * stands in for that page until the kernel reads it. A small file that was fetched ahead is kept in
 * the same way, as one long tail. A tail is true only under the file's delegation. All tails
 * together take read_ahead_bytes at most; the oldest go. On the client's loop. */
#ifndef CAIRN_CLIENT_CORE_TAIL_H
#define CAIRN_CLIENT_CORE_TAIL_H

#include "client/core/inode.h"

struct tail {
    struct list node; /* in inodes.tails */
    struct client_inode *owner;
    uint64_t offset, end; /* in the file; `offset` begins a block */
    struct buf *buf;      /* never changes: reads refer to it */
    bool is_fetched;
};

/* Call it for each write. `size` is that of the file before the write. Copies what it keeps. */
void tail_write(struct client_file *f, uint64_t size, uint64_t offset, struct slice data);
/* `data` is all of the file, as it was fetched under its present delegation. It is copied. */
void tail_fetched(struct client_file *f, struct slice data);
bool tail_is_fetched(const struct client *c, uint64_t inode);
/* Call it when the file's bytes may change in any other way, or are lost (L50). */
void tail_drop(struct client *c, uint64_t inode);

#endif
