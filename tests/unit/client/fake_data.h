/* A data path for the tests of the metadata side: contents in memory, shared by all clients of the
 * process, "acknowledged" at once; what is dirty is committed by flush. */
#ifndef CAIRN_TESTS_FAKE_DATA_H
#define CAIRN_TESTS_FAKE_DATA_H

#include <stdint.h>

void fake_data_reset(void);
/* Another client has written `text` at the start of a file that is already long enough. */
void fake_data_put(uint64_t inode, const char *text);
/* The next write fails with this status, and changes nothing. Any thread. */
void fake_data_fail_write(int status);

#endif
