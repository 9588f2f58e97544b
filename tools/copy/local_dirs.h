/* Descriptors of the directories of this machine, of which a tree may have more than a process. */
#ifndef CAIRN_TOOLS_COPY_LOCAL_DIRS_H
#define CAIRN_TOOLS_COPY_LOCAL_DIRS_H

#include "tools/copy/side.h"

/* The descriptor, opened again if it was closed to make room; a negated err. It is good until the
 * next call of this function or the next wait of the task. */
int local_fd(struct dir *d);
/* Takes the descriptor. */
void local_keep(struct dir *d, int take_fd);
void local_leave(struct dir *d);

#endif
