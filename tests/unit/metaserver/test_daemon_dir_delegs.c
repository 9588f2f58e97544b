/* Mounts take old inodes (docs/internals/coherence.md, "Directory delegations"), at a real
 * leader. */
#include <stdio.h>
#include <sys/stat.h>

#include "metaserver/leases/leases.h"
#include "tests/unit/metaserver/daemon_mounts.h"

static uint64_t make(uint64_t parent, const char *name, uint32_t type)
{
    struct bytes body = {0};
    struct msg_meta_entry_r r = {0};
    ENCODE(meta_mknod, &body, .caller = caller_of(&other, true), .parent = parent,
           .name = slice_str(name), .mode = type | 0755);
    struct answer *a = ask(MSG_meta_mknod, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(meta_entry_r, a, &r) == 0);
    return r.attr.inode;
}

/* A directory with one file "f", both made by the tool. */
struct old {
    uint64_t dir, file;
    char name[16];
};

static struct old make_old(void)
{
    static unsigned last;
    struct old old;
    (void)snprintf(old.name, sizeof old.name, "old%u", ++last);
    old.dir = make(ROOT_INODE, old.name, S_IFDIR);
    old.file = make(old.dir, "f", S_IFREG);
    CU_ASSERT_EQUAL(session_alive(&other, true, NULL, 0, &(bool){false}), 0);
    pause_ms(100); /* the mounts have echoed their lease numbers */
    return old;
}

static void take_async(struct mount *m, struct old old, struct answer *answer)
{
    struct bytes body = {0};
    struct rec_inode_ref refs[] = {{.inode = old.dir}, {.inode = old.file}};
    ENCODE(meta_dir_deleg, &body, .session = m->s.id, .private_from = m->from,
           .inodes = {.count = 2, .items = refs});
    ask_async(MSG_meta_dir_deleg, &body, answer);
}

/* Waits, and returns the number of inodes in the reply, or an error. */
static int taken_by(struct answer *answer)
{
    struct msg_meta_dir_deleg_r r = {0};
    wait_answer(answer);
    int status = answer->status ? answer->status : DECODE(meta_dir_deleg_r, answer, &r);
    bytes_release(&answer->body);
    return status ? status : (int)r.inodes.count;
}

static int take(struct mount *m, struct old old)
{
    struct answer answer = {.is_done = false};
    take_async(m, old, &answer);
    return taken_by(&answer);
}

static int tell_chmod(struct mount *m, uint64_t inode)
{
    struct bytes body = {0};
    ENCODE(meta_setattr, &body, .inode = inode, .valid = SETATTR_MODE, .mode = 0700);
    return tell_one(m, MSG_meta_setattr, &body);
}

/* The request, already sent, waits until the mount gives up what it has taken. */
static void expect_recall(struct mount *m, struct answer *answer)
{
    CU_ASSERT_TRUE(is_asked(m));
    CU_ASSERT_FALSE(answer->is_done);
    give_up(m, m->from + 1);
    wait_answer(answer);
    CU_ASSERT_EQUAL(answer->status, 0);
    bytes_release(&answer->body);
}

static void expect_stat_recalls(struct mount *m, uint64_t inode)
{
    struct answer seen = {.is_done = false};
    struct bytes body = {0};
    ENCODE(meta_getattr, &body, .caller = caller_of(&other, false), .inode = inode);
    ask_async_elsewhere(MSG_meta_getattr, &body, &seen);
    expect_recall(m, &seen);
}

static void private_until_recalled(void)
{
    struct old old = make_old();
    CU_ASSERT_EQUAL(take(&one, old), 2);
    CU_ASSERT_EQUAL(take(&two, old), -ERR_REFUSED);
    CU_ASSERT_EQUAL(tell_chmod(&one, old.file), 0);
    CU_ASSERT_EQUAL(tell_create(&one, old.dir, "g", OPEN_EXCLUSIVE, one.first + 1), 0);
    expect_stat_recalls(&one, old.dir);
    CU_ASSERT_EQUAL(take(&one, old), -ERR_REFUSED); /* it was wanted just now */
    pause_ms(LEASES_WANTED_MS);
    CU_ASSERT_EQUAL(take(&one, old), 2);
    give_up(&one, one.first + 2);
    CU_ASSERT_EQUAL(tell_chmod(&one, old.file), -ERR_REFUSED);
}

static void leaves_what_others_use(void)
{
    struct old opened = make_old(), linked = make_old();
    struct bytes body = {0};
    ENCODE(meta_open, &body, .caller = caller_of(&other, false), .inode = opened.file,
           .flags = OPEN_READ);
    CU_ASSERT_EQUAL(ask(MSG_meta_open, &body)->status, 0);
    ENCODE(meta_link, &body, .caller = caller_of(&other, true), .inode = linked.file,
           .parent = opened.dir, .name = slice_str("link"));
    CU_ASSERT_EQUAL(ask(MSG_meta_link, &body)->status, 0);
    CU_ASSERT_EQUAL(take(&one, opened), 1);
    CU_ASSERT_EQUAL(take(&one, linked), 1);
    CU_ASSERT_EQUAL(take(&one, (struct old){.dir = ROOT_INODE, .file = linked.dir}), -ERR_REFUSED);
    CU_ASSERT_EQUAL(tell_chmod(&one, opened.file), -ERR_REFUSED);
}

static void lease_both(struct mount *m, struct old old)
{
    struct bytes body = {0};
    ENCODE(meta_lookup, &body, .caller = caller_of(&m->s, false), .parent = old.dir,
           .name = slice_str("f"));
    CU_ASSERT_TRUE(ask(MSG_meta_lookup, &body)->is_leased);
}

static void recalls_leases(void)
{
    struct old old = make_old();
    lease_both(&two, old);
    CU_ASSERT_EQUAL(take(&one, old), 2);
    CU_ASSERT_EQUAL(two.leases_recalled, 2);
}

/* Of a directory that has just changed, a lookup leases only the rights. */
static void recalls_rights(void)
{
    struct old old = make_old();
    struct msg_meta_entry_r r = {0};
    struct bytes body = {0};
    lease_both(&two, old);
    old.file = make(old.dir, "g", S_IFREG);
    ENCODE(meta_lookup, &body, .caller = caller_of(&two.s, false), .parent = ROOT_INODE,
           .name = slice_str(old.name));
    struct answer *a = ask(MSG_meta_lookup, &body);
    CU_ASSERT_TRUE(DECODE(meta_entry_r, a, &r) == 0 && (r.leased & LEASED_RIGHTS));
    two.leases_recalled = 0;
    CU_ASSERT_EQUAL(take(&one, old), 2);
    CU_ASSERT_EQUAL(two.leases_recalled, 1);
}

/* The other change has found the directory public, and waits for a silent mount's lease. */
static void not_before_a_change(void)
{
    struct old old = make_old();
    struct answer made = {.is_done = false};
    struct bytes body = {0};
    lease_both(&two, old);
    fall_silent(&two);
    ENCODE(meta_mkdir, &body, .caller = caller_of(&other, true), .parent = old.dir,
           .name = slice_str("d"));
    ask_async(MSG_meta_mkdir, &body, &made);
    CU_ASSERT_EQUAL(take(&one, old), -ERR_REFUSED);
    resume(&two);
    wait_answer(&made);
    bytes_release(&made.body);
}

static void given_up_during_the_recall(void)
{
    struct old old = make_old();
    struct answer asked = {.is_done = false};
    lease_both(&two, old);
    fall_silent(&two);
    take_async(&one, old, &asked);
    give_up(&one, one.from + 1);
    resume(&two);
    CU_ASSERT_EQUAL(taken_by(&asked), -ERR_REFUSED);
}

static void claims_wait(void)
{
    struct old old = make_old();
    struct answer claimed = {.is_done = false};
    struct bytes body = {0};
    CU_ASSERT_EQUAL(take(&one, old), 2);
    ENCODE(meta_claim, &body, .caller = caller_of(&two.s, false), .inode = old.file,
           .deleg_mode = DELEG_MODE_WRITE);
    ask_async(MSG_meta_claim, &body, &claimed);
    expect_recall(&one, &claimed);
}

static void trash_above_waits(void)
{
    struct old old = make_old(), beside = make_old();
    struct answer listed = {.is_done = false};
    struct bytes body = {0};
    CU_ASSERT_EQUAL(take(&one, old), 2);
    ENCODE(trash_list, &body, .caller = caller_of(&other, false), .top = beside.dir);
    CU_ASSERT_TRUE(ask(MSG_trash_list, &body)->status == 0 && !one.is_asked);
    ENCODE(trash_list, &body, .caller = caller_of(&other, false), .top = ROOT_INODE);
    ask_async(MSG_trash_list, &body, &listed);
    expect_recall(&one, &listed);
}

/* The rows of `one` come first, and are newer. `two` then claims that it has given up nothing. */
static void new_leader_knows_the_last_holder(void)
{
    struct old old = make_old();
    CU_ASSERT_EQUAL(take(&two, old), 2);
    give_up(&two, two.first + 1);
    pause_ms(100);
    CU_ASSERT_EQUAL(take(&one, old), 2);
    two.from = two.first;
    pause_ms(2000);
    daemons_change_leader();
    pause_ms(2000);
    CU_ASSERT_EQUAL(tell_chmod(&two, old.file), -ERR_REFUSED);
    CU_ASSERT_EQUAL(tell_chmod(&one, old.file), 0);
    expect_stat_recalls(&one, old.file);
}

/* A mount that sleeps with a taken directory may have changes that a quota must count. */
static void sleeper_has_a_stake(void)
{
    struct old old = make_old();
    struct bytes body = {0};
    CU_ASSERT_EQUAL(take(&one, old), 2);
    fall_silent(&two);
    CU_ASSERT_EQUAL(session_alive(&other, true, NULL, 0, &(bool){false}), 0);
    fall_silent(&one);
    pause_ms(6000);
    ENCODE(quota_set, &body, .dir = old.dir, .files = 100, .path = slice_str("/old"));
    CU_ASSERT_EQUAL(ask(MSG_quota_set, &body)->status, -ERR_LOCKED);
    uint64_t failed_ms = loop_now_ms(); /* F34: while the leader waits for it, no pause begins */
    ENCODE(quota_set, &body, .dir = old.dir, .files = 100, .path = slice_str("/old"));
    CU_ASSERT_EQUAL(ask(MSG_quota_set, &body)->status, -ERR_LOCKED);
    CU_ASSERT(loop_now_ms() < failed_ms + 1000);
    CU_ASSERT_EQUAL(tell_chmod(&one, old.file), 0);
    resume(&one);
    resume(&two);
}

CU_TestInfo daemon_dir_deleg_tests[] = {
    {"private until recalled", private_until_recalled},
    {"leaves what others use", leaves_what_others_use},
    {"recalls leases", recalls_leases},
    {"recalls rights", recalls_rights},
    {"not before a change", not_before_a_change},
    {"given up during the recall", given_up_during_the_recall},
    {"claims wait", claims_wait},
    {"trash above waits", trash_above_waits},
    {"new leader knows the last holder", new_leader_knows_the_last_holder},
    {"sleeper has a stake", sleeper_has_a_stake},
    CU_TEST_INFO_NULL,
};
