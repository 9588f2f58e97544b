/* A cache of descriptors of local directories. A tree may have more directories than a process may
 * open. */
#ifndef CAIRN_TRANSFER_LOCAL_DIRS_H
#define CAIRN_TRANSFER_LOCAL_DIRS_H

#include "transfer/side.h"

/* Returns the directory's descriptor, reopened if necessary, or a negated err. It is valid until
 * the next call of this function or the next wait of the task. */
int local_fd(struct dir *d);
/* Caches the descriptor of `d`. A full cache closes the least recently used one. */
void local_keep(struct dir *d, int take_fd);
void local_leave(struct dir *d);

#endif
