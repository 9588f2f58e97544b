/* The fixture's target on a small file system in a loop file. */
#ifndef CAIRN_TESTS_STORE_LOOP_DISK_H
#define CAIRN_TESTS_STORE_LOOP_DISK_H

#define EXT4_SHUTDOWN        0x8004587d
#define EXT4_SHUTDOWN_NO_LOG 2u /* what the journal has not written is gone */

extern char image[300], mounted[300];

/* Runs a shell command. True if it has succeeded. */
__attribute__((format(printf, 1, 2))) bool run(const char *format, ...);
/* A target on a file system of `size`; false (with the reason) where that cannot be had. */
bool disk_setup_by(const char *mkfs, const char *size);
bool disk_setup(const char *size); /* ext4 */
void attach(void);                 /* mounts it again */
void disk_teardown(void);

#endif
