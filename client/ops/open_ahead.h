/* Read-ahead from file to file. tar, grep -r and cp -r read the files of a directory that they have
 * just listed, and each file costs two round trips: the open, and the read. So when a program opens
 * several listed files in a row, the mount opens the next small ones and fetches them
 * (read_ahead.c). On the client's loop. */
#ifndef CAIRN_CLIENT_OPS_OPEN_AHEAD_H
#define CAIRN_CLIENT_OPS_OPEN_AHEAD_H

#include "client/core/state.h"

void open_ahead_init(struct client *c);
/* The client is closing: its calls have ended, its files are still there. */
void open_ahead_release(struct client *c);
/* A program gets these entries of the directory. They are borrowed. */
void open_ahead_listed(struct client *c, uint64_t directory, const struct client_dirent *entries,
                       unsigned count);
/* A program has begun to open the file, with these enum open_flags. */
void open_ahead_opened(struct client *c, uint64_t inode, uint32_t flags);

#endif
