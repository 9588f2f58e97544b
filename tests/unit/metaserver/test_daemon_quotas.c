/* Q7: a removed file that is restored under its writer does not pass a quota. */
#include <sys/stat.h>

#include "tests/unit/metaserver/daemon_fixture.h"

static struct client_session user;
static struct bytes body;
static uint64_t dir, file; /* /NAME/file */

#define CALL(name, ...) \
    (encode_##name(&body, &(struct msg_##name){__VA_ARGS__}), ask(MSG_##name, &body))
#define CALLER .caller = caller_of(&user, true)

static void begin(void)
{
    session_begin(&user);
    CU_ASSERT_EQUAL(session_alive(&user, true, NULL, 0, NULL), 0);
}

static void leave(void)
{
    CU_ASSERT_EQUAL(CALL(session_close, .session = user.id)->status, 0);
}

static uint64_t inode_of(const struct answer *a)
{
    CU_ASSERT_EQUAL_FATAL(a->status, 0);
    return load_u64(a->body.data);
}

static void make_tree(const char *name)
{
    dir = inode_of(CALL(meta_mkdir, CALLER, .parent = ROOT_INODE, .name = slice_str(name)));
    file = inode_of(
        CALL(meta_mknod, CALLER, .parent = dir, .name = slice_str("file"), .mode = S_IFREG));
}

static struct answer *set_quota(void)
{
    return CALL(quota_set, .dir = dir, .bytes = 1000, .path = slice_str("/dir"));
}

static int open_file(uint32_t flags)
{
    return CALL(meta_open, .caller = caller_of(&user, false), .inode = file, .flags = flags)
        ->status;
}

static int restore_file(void)
{
    struct msg_trash_list_r list;
    struct rec_trash_entry entry;
    const struct answer *a = CALL(trash_list, .caller = caller_of(&user, false), .top = dir);
    CU_ASSERT_EQUAL_FATAL(DECODE(trash_list_r, a, &list), 0);
    CU_ASSERT_TRUE_FATAL(rec_trash_entry_next(&list.entries.raw, &entry));
    return CALL(trash_restore, CALLER, .top = dir, .inode = file, .parent = dir,
                .name = slice_str("file"), .row = entry.row)
        ->status;
}

static void a_restore_waits_for_the_writer(void)
{
    CU_ASSERT_EQUAL(daemons_set_policy("trash_keep", "1h"), 0);
    begin();
    make_tree("open");
    leave();
    CU_ASSERT_EQUAL(set_quota()->status, 0);
    begin();
    CU_ASSERT_EQUAL(open_file(OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(CALL(meta_unlink, CALLER, .parent = dir, .name = slice_str("file"))->status, 0);
    CU_ASSERT_EQUAL_FATAL(restore_file(), -ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(file_release(&user, file), 0);
    CU_ASSERT_EQUAL(restore_file(), 0);
    leave();
}

CU_TestInfo daemon_quota_tests[] = {
    {"a_restore_waits_for_the_writer", a_restore_waits_for_the_writer}, CU_TEST_INFO_NULL};
