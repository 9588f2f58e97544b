/* R21, R22: what metaservers short of room refuse, and what they must not. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/unit/metaserver/daemon_fixture.h"

enum { INODES = 1 << 30 };

static struct client_session one;

/* Starts all daemons again with a reserve of so many times what is free. */
static void restart_with_reserve(unsigned times)
{
    daemons_set_reserve(times * disk_free_bytes(daemons_host(0)->system));
    for (unsigned i = 0; i < METAS; i++)
        daemons_kill(i, SIGTERM);
    for (unsigned i = 0; i < METAS; i++)
        daemons_start(i);
    (void)daemons_leader();
}

static int make(uint64_t sequence, const char *name, struct msg_meta_entry_r *ret)
{
    struct bytes body = {0};
    ENCODE(meta_mknod, &body,
           .caller = {.session = one.id,
                      .sequence = sequence,
                      .lowest_unanswered = 1,
                      .groups = slice_of("", 0)},
           .parent = ROOT_INODE, .name = slice_str(name), .mode = 0100644);
    struct answer *a = ask(MSG_meta_mknod, &body);
    return a->status != 0 ? a->status : DECODE(meta_entry_r, a, ret);
}

static int change_mode(uint64_t inode)
{
    struct bytes body = {0};
    ENCODE(meta_setattr, &body, .caller = caller_of(&one, true), .inode = inode,
           .valid = SETATTR_MODE, .mode = 0600);
    return ask(MSG_meta_setattr, &body)->status;
}

/* New names until they are refused: the disk is looked at twice a second. */
static int make_until_refused(void)
{
    struct msg_meta_entry_r entry;
    int status = 0;
    for (unsigned i = 0; i < 100 && status == 0; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "new%llu", (unsigned long long)++one.sequence);
        status = make(one.sequence, name, &entry);
        pause_ms(status == 0 ? 100 : 0);
    }
    return status;
}

/* All three are `level`, as the leader heard them, and so is the cluster. */
static bool all_are(uint8_t level)
{
    struct rec_meta_status row;
    struct msg_status_r s;
    if (status_get(&s) != 0 || s.space_level != level)
        return false;
    unsigned count = 0;
    for (struct slice cursor = s.metas.raw; rec_meta_status_next(&cursor, &row);)
        count += row.space_level == level && row.space_free > 0 && row.space_place.size > 0;
    return count == METAS;
}

static void expect_all(uint8_t level)
{
    for (unsigned i = 0; i < 200 && !all_are(level); i++)
        pause_ms(100);
    CU_ASSERT_TRUE(all_are(level));
}

static void refuses_what_grows(void)
{
    struct msg_meta_entry_r first = {.index = 0}, again = {.index = 0};
    session_begin(&one);
    uint64_t sequence = ++one.sequence;
    CU_ASSERT_EQUAL_FATAL(make(sequence, "first", &first), 0);
    CU_ASSERT_EQUAL(make(++one.sequence, "second", &again), 0);
    restart_with_reserve(2);
    CU_ASSERT_EQUAL(make_until_refused(), -ERR_NO_SPACE);
    expect_all(SPACE_LOW);
    CU_ASSERT_EQUAL(make(sequence, "first", &again), 0); /* R22: it was done */
    CU_ASSERT_EQUAL(again.index, first.index);
    CU_ASSERT_EQUAL(again.attr.inode, first.attr.inode);
    CU_ASSERT_EQUAL(make(++one.sequence, "first", &again), -ERR_EXISTS);
    CU_ASSERT_EQUAL(change_mode(first.attr.inode), 0);
    CU_ASSERT_EQUAL(file_unlink(&one, "second"), 0);
    restart_with_reserve(8);
    CU_ASSERT_EQUAL(make_until_refused(), -ERR_NO_SPACE);
    expect_all(SPACE_SHORT);
    CU_ASSERT_EQUAL(change_mode(first.attr.inode), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(file_stat(first.attr.inode), 0);
    CU_ASSERT_EQUAL(file_unlink(&one, "first"), 0);
    restart_with_reserve(0);
    CU_ASSERT_EQUAL(make(++one.sequence, "third", &again), 0);
    expect_all(SPACE_OK);
}

/* Whether clients are told so within ten seconds, while a chunkserver is there with a disk of this
 * size, and so many free inodes. */
static bool becomes_ample(bool wanted, uint32_t target, uint64_t bytes_total, uint64_t inodes_free)
{
    struct msg_session_alive_r r = {.is_ample = !wanted};
    for (uint64_t end = loop_now_ms() + 10000; loop_now_ms() < end; pause_ms(100)) {
        struct bytes body = {0};
        ENCODE(heartbeat, &body, .target = target, .incarnation = 1,
               .figures = {
                   .bytes_total = bytes_total, .inodes_total = INODES, .inodes_free = inodes_free});
        (void)ask_as_chunkserver(MSG_heartbeat, &body);
        ENCODE(session_alive, &body, .session = one.id);
        struct answer *a = ask(MSG_session_alive, &body);
        if (a->status == 0 && DECODE(session_alive_r, a, &r) == 0 && (r.is_ample != 0) == wanted)
            return true;
    }
    return false;
}

/* With a reserve that their disks do not have. */
static void restart_followers(void)
{
    unsigned leader = daemons_leader();
    daemons_set_reserve(2 * daemons_host(0)->system->bytes);
    for (unsigned i = 0; i < METAS; i++)
        if (i != leader) {
            daemons_kill(i, SIGTERM);
            daemons_start(i);
            daemons_wait_all_up();
        }
    daemons_set_reserve(0);
    CU_ASSERT_EQUAL(daemons_leader(), leader);
}

/* L8: clients answer nothing first that could be refused: because a chunkserver has no room for
 * what all of them may write behind closes, or most metaservers none for what they tell. */
static void ample(void)
{
    struct bytes body = {0};
    struct msg_target_register_r t;
    struct msg_status_r now;
    struct client_session more = {.keeps = 1};
    if (one.id == 0) /* another one could end meanwhile, and is counted */
        session_begin(&one);
    ENCODE(target_register, &body, .uuid = {{1}}, .incarnation = 1, .name = slice_str("c"),
           .address = slice_str("127.0.0.1:1"), .host = slice_str("h"));
    struct answer *a = ask_as_chunkserver(MSG_target_register, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(target_register_r, a, &t) == 0);
    CU_ASSERT_EQUAL_FATAL(status_get(&now), 0);
    uint64_t enough = (1ull << 30) + now.session_count * (16ull << 20);
    CU_ASSERT_TRUE(becomes_ample(true, t.target, enough, INODES));
    CU_ASSERT_TRUE(becomes_ample(false, t.target, enough, 100)); /* D21 */
    CU_ASSERT_TRUE(becomes_ample(true, t.target, enough, INODES));
    session_begin(&more);
    CU_ASSERT_TRUE(becomes_ample(false, t.target, enough, INODES));
    ENCODE(session_close, &body, .session = more.id);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
    CU_ASSERT_TRUE(becomes_ample(true, t.target, enough, INODES));
    restart_followers();
    CU_ASSERT_TRUE(becomes_ample(false, t.target, enough, INODES));
}

/* D68: df waits until the space is known. */
static void unknown_space_is_unavailable(void)
{
    struct bytes body = {0};
    struct msg_meta_statfs_r space;
    (void)unlink(ALONE_DATA "/disks.figures");
    alone_start();
    session_begin(&one);
    for (const char *name = "ab"; *name; name++) { /* they never send a heartbeat */
        ENCODE(target_register, &body, .uuid = {{(uint8_t)*name}}, .incarnation = 1,
               .name = slice_str(name), .address = slice_str("127.0.0.1:1"),
               .host = slice_str(name), .bytes_total = 1000);
        CU_ASSERT_EQUAL_FATAL(ask_as_chunkserver(MSG_target_register, &body)->status, 0);
    }
    pause_ms(6000);
    ENCODE(meta_statfs, &body, .inode = ROOT_INODE);
    CU_ASSERT_EQUAL(ask(MSG_meta_statfs, &body)->status, -ERR_UNAVAILABLE);
    struct answer *answer = ask(MSG_meta_statfs, &(struct bytes){0}); /* as a reservation does */
    CU_ASSERT_FATAL(answer->status == 0 && DECODE(meta_statfs_r, answer, &space) == 0);
    CU_ASSERT(space.rooms.size > 0 && load_u64(space.rooms.data) == ROOM_UNKNOWN);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, CALL_MS), 0);
}

static int refuse_writes(void *arg, const struct disk_call *call)
{
    (void)arg;
    return call->kind == DISK_WRITE || call->kind == DISK_RESIZE ? ENOSPC : 0;
}

/* R21: on a full btrfs or ZFS, even an overwrite fails. All three work again when space is back.
 * One is stopped meanwhile. */
static void outlives_a_full_disk_that_copies_on_write(void)
{
    static struct answer answer;
    struct client_session user = {0};
    struct bytes body = {0};
    uint64_t before, after;
    session_begin(&user);
    CU_ASSERT_EQUAL_FATAL(file_create(&user, "before the full disk", &before), 0);
    unsigned leader = daemons_leader();
    for (unsigned i = 0; i < METAS; i++)
        daemons_host(i)->system->fault = refuse_writes;
    ENCODE(meta_mkdir, &body, .caller = caller_of(&user, true), .parent = ROOT_INODE,
           .name = slice_str("on the full disk"));
    ask_async(MSG_meta_mkdir, &body, &answer);
    pause_ms(15000);
    wait_answer(&answer);
    CU_ASSERT_NOT_EQUAL(answer.status, 0);
    bytes_release(&answer.body);
    CU_ASSERT(daemons_has_said(leader, "meta.disk_failed"));
    for (unsigned i = 0; i < METAS; i++)
        CU_ASSERT_EQUAL_FATAL(daemons_end(i, 1), PROCESS_RUNS);
    daemons_signal(leader, SIGTERM);
    CU_ASSERT_EQUAL_FATAL(daemons_end(leader, 5000), 0);
    CU_ASSERT(daemons_has_said(leader, "restarting until you free some space"));
    for (unsigned i = 0; i < METAS; i++)
        daemons_host(i)->system->fault = NULL;
    daemons_start(leader);
    daemons_wait_all_up();
    CU_ASSERT_EQUAL(file_stat(before), 0);
    CU_ASSERT_EQUAL(file_create(&user, "after the full disk", &after), 0);
    for (unsigned i = 0; i < METAS; i++)
        CU_ASSERT(i == leader || daemons_has_said(i, "restarting until you free some space"));
}

CU_TestInfo daemon_space_tests[] = {
    {"outlives_a_full_disk_that_copies_on_write", outlives_a_full_disk_that_copies_on_write},
    {"refuses_what_grows", refuses_what_grows},
    {"ample", ample},
    {"unknown_space_is_unavailable", unknown_space_is_unavailable},
    CU_TEST_INFO_NULL};
