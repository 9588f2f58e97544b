/* What a long walk of the metadata costs the database, and how it gets that space back. */
#include <stdio.h>

#include "tests/unit/metaserver/daemon_fixture.h"

enum { WITHIN_MS = 30000, MIB = 1 << 20, VALUE_BYTES = 32 << 10 };

static struct client_session one;

static uint64_t database_bytes(void)
{
    struct msg_status_r s;
    CU_ASSERT_EQUAL_FATAL(status_get(&s), 0);
    return s.metadata_bytes;
}

/* Begins a dump if *dump is 0. The leader keeps its snapshot for half a minute after each piece. */
static int fetch_piece(uint64_t *dump)
{
    struct bytes body = {0};
    struct msg_meta_dump_r r;
    ENCODE(meta_dump, &body, .dump = *dump, .after = slice_of("", 0));
    struct answer *a = ask(MSG_meta_dump, &body);
    if (a->status == 0 && DECODE(meta_dump_r, a, &r) == 0)
        *dump = r.dump;
    return a->status;
}

static uint64_t make_file(const char *prefix, unsigned number)
{
    char name[32];
    uint64_t inode = 0;
    (void)snprintf(name, sizeof name, "%s%u", prefix, number);
    CU_ASSERT_EQUAL_FATAL(file_create(&one, name, &inode), 0);
    return inode;
}

static void set_value(uint64_t inode, size_t size)
{
    static const uint8_t value[VALUE_BYTES];
    struct bytes body = {0};
    ENCODE(meta_set_xattr, &body, .caller = caller_of(&one, true), .inode = inode,
           .name = slice_str("user.large"), .value = slice_of(value, size));
    CU_ASSERT_EQUAL_FATAL(ask(MSG_meta_set_xattr, &body)->status, 0);
}

/* Each of these changes once cost about 40 KiB. They are all visible at once, and survive a kill.
 */
static void changes_beside_a_walk_take_little_space(void)
{
    uint64_t dump = 0, inode = 0;
    alone_start();
    session_begin(&one);
    CU_ASSERT_EQUAL(fetch_piece(&dump), 0);
    uint64_t before = database_bytes();
    for (unsigned i = 0; i < 1000; i++) {
        inode = make_file("beside", i);
        CU_ASSERT_EQUAL_FATAL(file_stat(inode), 0);
    }
    CU_ASSERT_TRUE(database_bytes() < before + 2 * MIB);
    CU_ASSERT_EQUAL(fetch_piece(&dump), 0);
    CU_ASSERT_EQUAL(alone_end(SIGKILL, WITHIN_MS), PROCESS_SIGNALED + SIGKILL);
    alone_start();
    CU_ASSERT_EQUAL(file_stat(inode), 0);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

static void a_costly_walk_ends_and_a_start_compacts(void)
{
    struct disk *disk = process_host(process_self())->system;
    uint64_t dump = 0, inodes[1200];
    alone_start();
    session_begin(&one);
    disk->foreign_bytes = disk_free_bytes(disk) - 180 * MIB;
    CU_ASSERT_EQUAL(fetch_piece(&dump), 0);
    for (unsigned i = 0; i < 1200; i++) {
        set_value(inodes[i] = make_file("large", i), VALUE_BYTES);
        if (i == 100)
            CU_ASSERT_EQUAL(fetch_piece(&dump), 0);
    }
    pause_ms(1000);
    CU_ASSERT_EQUAL(fetch_piece(&dump), -ERR_STALE_HANDLE);
    disk->foreign_bytes = 0;
    for (unsigned i = 0; i < 1200; i++)
        set_value(inodes[i], 1);
    CU_ASSERT_TRUE(database_bytes() > 40 * MIB);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
    alone_start();
    CU_ASSERT_TRUE(database_bytes() < 4 * MIB);
    CU_ASSERT_EQUAL(file_stat(inodes[1199]), 0);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

CU_TestInfo daemon_walk_tests[] = {
    {"changes_beside_a_walk_take_little_space", changes_beside_a_walk_take_little_space},
    {"a_costly_walk_ends_and_a_start_compacts", a_costly_walk_ends_and_a_start_compacts},
    CU_TEST_INFO_NULL};
