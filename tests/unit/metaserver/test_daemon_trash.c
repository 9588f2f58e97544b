/* T7: a purge frees no file that a session has open, however the leader has learnt of that. Nor
 * does a removal with the trash off. */
#include "tests/unit/metaserver/daemon_fixture.h"

static struct client_session user, remover;

/* A file that nobody has open, and that is in the trash. */
static uint64_t removed_file(void)
{
    uint64_t inode = 0;
    CU_ASSERT_EQUAL(daemons_set_policy("trash_keep", "1h"), 0);
    session_begin(&user);
    session_begin(&remover);
    CU_ASSERT_EQUAL(session_alive(&user, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&remover, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(file_create(&remover, "file", &inode), 0);
    CU_ASSERT_EQUAL(file_release(&remover, inode), 0);
    CU_ASSERT_EQUAL(file_unlink(&remover, "file"), 0);
    return inode;
}

static void purge_the_only_name(void)
{
    struct bytes body = {0};
    struct msg_trash_list_r list;
    struct msg_trash_purge_r done;
    struct rec_trash_entry entry;
    ENCODE(trash_list, &body, .caller = caller_of(&remover, false), .top = ROOT_INODE);
    CU_ASSERT_EQUAL_FATAL(DECODE(trash_list_r, ask(MSG_trash_list, &body), &list), 0);
    CU_ASSERT_TRUE_FATAL(rec_trash_entry_next(&list.entries.raw, &entry));
    ENCODE(trash_purge, &body, .caller = caller_of(&remover, true), .top = ROOT_INODE,
           .rows = {.count = 1, .items = &(struct rec_trash_ref){.row = entry.row}});
    CU_ASSERT_EQUAL_FATAL(DECODE(trash_purge_r, ask(MSG_trash_purge, &body), &done), 0);
    CU_ASSERT_EQUAL(done.purged, 1);
}

static void outlives_the_purge_until_it_is_closed(uint64_t inode)
{
    purge_the_only_name();
    CU_ASSERT_FALSE(file_becomes(inode, false, 300));
    CU_ASSERT_EQUAL(file_release(&user, inode), 0);
    CU_ASSERT_TRUE(file_becomes(inode, false, 3000));
}

/* As a mount does that has found the name just before the removal. */
static void opened_after_the_removal(void)
{
    uint64_t inode = removed_file();
    int status = -ERR_BUSY;
    for (unsigned i = 0; i < 100 && status == -ERR_BUSY; i++) {
        struct bytes body = {0};
        pause_ms(10 * i);
        ENCODE(meta_open, &body, .caller = caller_of(&user, false), .inode = inode,
               .flags = OPEN_READ | OPEN_TRASHED);
        status = ask(MSG_meta_open, &body)->status;
    }
    CU_ASSERT_EQUAL(status, 0);
    outlives_the_purge_until_it_is_closed(inode);
}

/* As a mount does that was cut off when its open file was removed. */
static void told_after_the_removal(void)
{
    struct rec_inode_ref set = {.inode = removed_file()};
    CU_ASSERT_EQUAL(session_alive(&user, true, &set, 1, NULL), 0);
    outlives_the_purge_until_it_is_closed(set.inode);
}

/* Sends a set that lists `inode`, or nothing for 0. Returns whether the leader wants another. */
static bool tell_set(struct client_session *s, uint64_t inode, uint64_t *lease_number)
{
    struct bytes body = {0};
    struct msg_session_alive_r r;
    ENCODE(session_alive, &body, .session = s->id, .leased = *lease_number, .reclaim = 1,
           .open = {.count = inode != 0, .items = &(struct rec_inode_ref){.inode = inode}});
    CU_ASSERT_EQUAL_FATAL(DECODE(session_alive_r, ask(MSG_session_alive, &body), &r), 0);
    *lease_number = r.leased;
    return r.want_reclaim != 0;
}

/* The mount makes its set, and its create overtakes that. */
static void opened_during_a_reconnect(void)
{
    struct client_session mount = {.keeps = 1};
    uint64_t inode = 0, lease_number = 0;
    CU_ASSERT_EQUAL(daemons_set_policy("trash_keep", "0s"), 0);
    session_begin(&mount);
    session_begin(&remover);
    (void)tell_set(&mount, 0, &lease_number); /* it gets its first number */
    (void)tell_set(&mount, 0, &lease_number);
    CU_ASSERT_FALSE(tell_set(&mount, 0, &lease_number));
    daemons_reconnect();
    CU_ASSERT_TRUE(tell_set(&mount, 0, &lease_number)); /* it gets a new number */
    CU_ASSERT_EQUAL(file_create(&mount, "file", &inode), 0);
    CU_ASSERT_TRUE(tell_set(&mount, 0, &lease_number));
    CU_ASSERT_EQUAL(file_unlink(&remover, "file"), 0);
    CU_ASSERT_FALSE(tell_set(&mount, inode, &lease_number));
    CU_ASSERT_FALSE(file_becomes(inode, false, 300));
    CU_ASSERT_EQUAL(file_release(&mount, inode), 0);
    CU_ASSERT_TRUE(file_becomes(inode, false, 3000));
}

CU_TestInfo daemon_trash_tests[] = {{"opened_after_the_removal", opened_after_the_removal},
                                    {"told_after_the_removal", told_after_the_removal},
                                    {"opened_during_a_reconnect", opened_during_a_reconnect},
                                    CU_TEST_INFO_NULL};
