/* Faults of the test's disk, by its hook (tests/world/disk.h). A file is meant if its path contains
 * `part`. The path of a directory ends with a slash. */
#ifndef CAIRN_TESTS_UNIT_CHUNKSERVER_FAULTS_H
#define CAIRN_TESTS_UNIT_CHUNKSERVER_FAULTS_H

#include <stdint.h>

void fault_hold(const char *part);              /* writes and flushes wait */
void fault_hold_reads(const char *part);        /* reads wait */
void fault_slow(const char *part, uint64_t us); /* each write and flush takes so long */
void fault_kill(const char *part);              /* reads, writes and flushes fail */
void fault_let_go(void);                        /* ends the first three */
bool fault_holds_a_call(void);

/* These bytes cannot be read until one write has covered them all. */
void fault_spoil(const char *part, uint64_t at, uint64_t size);
/* The file cannot be opened, renamed or removed. False if it is missing. */
bool fault_lose_inode(const char *path);
void fault_fill(void);  /* the disk has no free page */
void fault_clear(void); /* ends all faults */

#endif
