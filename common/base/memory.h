/* How much memory this process may use. Any thread. */
#ifndef CAIRN_BASE_MEMORY_H
#define CAIRN_BASE_MEMORY_H

#include <stdint.h>

/* The machine's RAM in bytes, or the lowest limit of the process's cgroup and of those above it, if
 * that is less. 0 = not known. It reads several files. */
uint64_t memory_limit_bytes(void);
/* Returns `most` bytes, or one `divisor`th of that limit if this is less. */
uint64_t memory_share_bytes(unsigned divisor, uint64_t most);

#endif
