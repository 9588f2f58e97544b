/* A mount's file on the fake cluster, and a copy of what it must contain. The *view* is a range of
 * the file with the border of two chunks in its middle, and all offsets count from its start. */
#ifndef CAIRN_TESTS_VIEW_H
#define CAIRN_TESTS_VIEW_H

#include "tests/unit/client/data_fixture.h"

constexpr uint32_t VIEW_SIZE = 65536;
constexpr uint32_t VIEW_BORDER = VIEW_SIZE / 2;
constexpr uint64_t VIEW_START = CHUNK_SIZE - VIEW_BORDER;

struct view {
    struct client_handle *handle;
    uint64_t inode;
    uint32_t size;
    uint8_t data[VIEW_SIZE];
};

extern struct view view;

/* Runs the loop until the condition holds. The test fails after 10 s. */
#define AWAIT(condition)                                                                  \
    do {                                                                                  \
        for (unsigned ms = 0; ms < 10000 && !(condition); ms++)                           \
            data_sleep_ms(1);                                                             \
        CU_assertImplementation(condition, __LINE__, #condition, __FILE__, "", CU_FALSE); \
    } while (0)

/* For data_pattern: each write has other bytes. */
uint64_t view_next_seed(void);
/* The view is on a new file from now on. */
void view_create(void);
/* The same, with so many durable bytes. */
void view_create_with(uint32_t size);
/* Changes only the copy. The caller gets the new bytes. */
struct buf *view_note_write(uint32_t offset, uint32_t size);
void view_truncate(uint32_t size);

/* These two do not wait for other calls that are pending. */
void view_write(uint32_t offset, uint32_t size);
void view_expect_readable(void);

/* The leader and the disks have all of it. */
void view_expect_on_disks(void);
/* No call has failed, and a close makes all durable. Releases the handle. */
void view_expect_saved(void);
/* Returns before the mount has asked for any file again. */
void view_lose_session(void);

#endif
