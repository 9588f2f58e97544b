/* Read-ahead from file to file. Each small file costs two round trips: the open, and the read. So
 * the mount opens and fetches the files that a program will probably read next
 * (client/pure/open_order.h). On the client's loop. */
#ifndef CAIRN_CLIENT_OPS_OPEN_AHEAD_H
#define CAIRN_CLIENT_OPS_OPEN_AHEAD_H

#include "client/core/state.h"

void open_ahead_init(struct client *c);
/* The client is closing: its calls have ended, its files are still there. */
void open_ahead_release(struct client *c);
/* The mount has prefetched these entries of the directory. They are borrowed. */
void open_ahead_note(struct client *c, uint64_t directory, const struct client_dirent *entries,
                     unsigned count);
/* The same for entries that a program gets. */
void open_ahead_listed(struct client *c, uint64_t directory, const struct client_dirent *entries,
                       unsigned count);
/* A program has begun to open the file, with these enum open_flags. */
void open_ahead_opened(struct client *c, uint64_t inode, uint32_t flags);

#endif
