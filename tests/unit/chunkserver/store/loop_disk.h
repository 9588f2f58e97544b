/* The fixture's target on an ext4 in a loop file. test_disk.c has the code. */
#ifndef CAIRN_TESTS_UNIT_STORE_LOOP_DISK_H
#define CAIRN_TESTS_UNIT_STORE_LOOP_DISK_H

#include <stdbool.h>
#include <stdint.h>

#define EXT4_SHUTDOWN        0x8004587d
#define EXT4_SHUTDOWN_NO_LOG 2u /* what the journal has not written is gone */

bool disk_setup(const char *size); /* false: the test is skipped */
void disk_teardown(void);
void disk_mount_again(void); /* the store must be closed */
void fill_disk(uint64_t keep);

#endif
