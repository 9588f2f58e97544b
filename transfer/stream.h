/* Copies between a file and a stream of unknown length: standard input, standard output, a pipe or
 * a device. All functions run in a task, and borrow `fd`. */
#ifndef CAIRN_TRANSFER_STREAM_H
#define CAIRN_TRANSFER_STREAM_H

#include "transfer/copy.h"

/* The file gets its name when all has arrived. */
int stream_in(struct bulk_copy *c, int fd, struct dir *to, const char *name);
/* Writes the file to `fd`. -ERR_INVALID: it is not a regular file. */
int stream_out(struct bulk_copy *c, struct dir *from, const char *name, int fd);
/* Prints a line of the list of -v. A slow reader makes tasks wait, but never the loop, which has to
 * keep the session alive. */
void stream_line(struct bulk_copy *c, const char *what, const char *path);

#endif
