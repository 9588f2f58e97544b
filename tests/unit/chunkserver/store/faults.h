/* Disks that hang, or have sectors that cannot be read. Calls of libc, in front of it for the whole
 * program: by default they do what they always do. A file is meant when its path contains `part`,
 * a directory's when it ends with a slash. */
#ifndef CAIRN_TESTS_UNIT_CHUNKSERVER_STORE_FAULTS_H
#define CAIRN_TESTS_UNIT_CHUNKSERVER_STORE_FAULTS_H

#include <stdint.h>

/* Writes and flushes there wait, until disk_let_go. */
void disk_hold(const char *part);
void disk_let_go(void);
bool disk_holds_somebody(void);

/* So many flushes of files, wherever they are, fail from now on. */
void disk_fail_flushes(unsigned count);
void disk_fail_flush_after(unsigned good_count); /* one does, after so many others */
unsigned disk_write_outs_awaited(void);          /* so far */
void disk_fail_write_out(void);                  /* the next write-out of a chunk does */

/* These bytes cannot be read (EIO) before all of them have been written. */
void disk_spoil(const char *part, uint64_t at, uint64_t size);
/* Without O_DIRECT, all of the 256 KiB around those bytes cannot be read. */
void disk_use_large_folios(void);
/* Nothing there can be read or written. */
void disk_kill(const char *part);
/* The file there can be neither opened nor renamed nor removed any more. False: there is none, or
 * there are four already. */
bool disk_lose_inode(const char *path);
/* Those files are well again after so many calls have failed. */
void disk_find_inodes_after(unsigned refusals);
/* A directory there takes no names and gives none away (EIO); its files are well. */
void disk_make_immutable(const char *part);
void disk_hide_shm(void); /* openat(2) finds no /dev/shm */
void disk_fill(void);     /* file systems say that nothing is free */
void disk_repair(void);   /* ends all of these */

#endif
