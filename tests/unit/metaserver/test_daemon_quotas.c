/* What the leader keeps from passing a quota: clients of level 1 (Q8), and a removed file that is
 * restored under its writer (Q7). */
#include <sys/stat.h>

#include "common/base/level.h"
#include "tests/unit/metaserver/daemon_fixture.h"

/* The linker makes this what new connections say of their program. */
struct program_info greeting __asm__("__wrap_this_program");
extern const struct program_info real_program __asm__("__real_this_program");

__attribute__((constructor)) static void greet_truly(void)
{
    greeting = real_program;
}

static struct client_session user;
static struct bytes body;
static uint64_t dir, file; /* /NAME/file */

#define CALL(name, ...) \
    (encode_##name(&body, &(struct msg_##name){__VA_ARGS__}), ask(MSG_##name, &body))
#define CALLER .caller = caller_of(&user, true)

static void begin_as(uint16_t level)
{
    greeting.level_max = level;
    daemons_reconnect();
    session_begin(&user);
    CU_ASSERT_EQUAL(session_alive(&user, true, NULL, 0, NULL), 0);
}

static void leave(void)
{
    CU_ASSERT_EQUAL(CALL(session_close, .session = user.id)->status, 0);
    greeting = real_program;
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

static void old_clients_add_nothing(void)
{
    struct slice name = slice_str("new");
    begin_as(1);
    make_tree("old");
    const struct answer *a = set_quota();
    CU_ASSERT(a->status == -ERR_REFUSED && strstr(a->detail, "too old for quotas: test:/mnt"));
    leave();
    CU_ASSERT_EQUAL(set_quota()->status, 0);
    begin_as(1);
    int refused[] = {
        CALL(meta_create, CALLER, .parent = dir, .name = name)->status,
        CALL(meta_mkdir, CALLER, .parent = dir, .name = name)->status,
        CALL(meta_setattr, CALLER, .inode = file, .valid = SETATTR_SIZE, .size = 1)->status,
        CALL(meta_commit, CALLER, .inode = file, .size_min = 1)->status,
        CALL(meta_claim, CALLER, .inode = file, .hold = DELEG_MODE_WRITE)->status,
        open_file(OPEN_WRITE),
    };
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        CU_ASSERT_EQUAL(refused[i], -ERR_READ_ONLY);
    CU_ASSERT_EQUAL(open_file(OPEN_READ), 0);
    CU_ASSERT_EQUAL(CALL(meta_unlink, CALLER, .parent = dir, .name = slice_str("file"))->status, 0);
    CU_ASSERT_EQUAL(CALL(meta_create, CALLER, .parent = ROOT_INODE, .name = name)->status, 0);
    leave();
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
    begin_as(real_program.level_max);
    make_tree("open");
    leave();
    CU_ASSERT_EQUAL(set_quota()->status, 0);
    begin_as(real_program.level_max);
    CU_ASSERT_EQUAL(open_file(OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(CALL(meta_unlink, CALLER, .parent = dir, .name = slice_str("file"))->status, 0);
    CU_ASSERT_EQUAL_FATAL(restore_file(), -ERR_QUOTA_HELD);
    CU_ASSERT_EQUAL(file_release(&user, file), 0);
    CU_ASSERT_EQUAL(restore_file(), 0);
    leave();
}

CU_TestInfo daemon_old_client_tests[] = {{"old_clients_add_nothing", old_clients_add_nothing},
                                         CU_TEST_INFO_NULL};

CU_TestInfo daemon_quota_tests[] = {
    {"a_restore_waits_for_the_writer", a_restore_waits_for_the_writer}, CU_TEST_INFO_NULL};
