/* Writing the page cache of a file out to the disk before a flush has to. */
#ifndef CAIRN_BASE_WRITE_OUT_H
#define CAIRN_BASE_WRITE_OUT_H

#include <stdint.h>

/* Begins to write out what is dirty in the range (size 0: to the end of the file), and with `wait`
 * waits until it is written. Nothing is durable before a flush; but the flush then has little left
 * to do, and does not delay other flushes of the same disk.
 *
 * Any thread. 0 or the errno of a failed write, which the flush may not report again. A system that
 * lacks the call counts as success. */
int write_out(int fd, uint64_t offset, uint64_t size, bool wait);

#endif
