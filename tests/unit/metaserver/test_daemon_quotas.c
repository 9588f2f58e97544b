/* Q7: a removed file that is restored under its writer does not pass a quota. F23, F24: what a
 * pause does with a client that does not vote. */
#include <sys/stat.h>

#include "common/net/key.h"
#include "common/wire/keeps.h"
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
    struct client_session unreported = {0};
    session_begin(&unreported);
    daemons_change_leader();
    CU_ASSERT_EQUAL(
        session_alive(&user, true, &(struct rec_inode_ref){.inode = file, .writers = 1}, 1, NULL),
        0);
    CU_ASSERT_EQUAL(restore_file(), -ERR_BUSY); /* the quota is not what it waits for */
    CU_ASSERT_EQUAL(CALL(session_close, .session = unreported.id)->status, 0);
    CU_ASSERT_EQUAL(file_release(&user, file), 0);
    CU_ASSERT_EQUAL(restore_file(), 0);
    leave();
}

static uint32_t count_snapshots(void)
{
    struct msg_snapshot_list_r list;
    const struct answer *a = ask(MSG_snapshot_list, &body);
    CU_ASSERT_EQUAL_FATAL(DECODE(snapshot_list_r, a, &list), 0);
    return list.snapshots.count;
}

/* Sends keep-alives until there is one more snapshot, for ten minutes at most. Each vote leaves out
 * the inode `unsent`. Returns the status of the last one. */
static int hang_on(uint64_t unsent)
{
    struct msg_session_alive_r r = {0};
    struct rec_inode_ref ref = {.inode = unsent};
    uint32_t before = count_snapshots();
    int status = 0;
    CU_ASSERT_EQUAL(
        CALL(snapshot_schedule, .dir = dir, .path = slice_str("/dir"), .daily = 1)->status, 0);
    for (uint64_t end_ms = loop_now_ms() + 600000; count_snapshots() == before; pause_ms(200)) {
        CU_ASSERT_FATAL(loop_now_ms() < end_ms);
        const struct answer *a = CALL(session_alive, .session = user.id, .pause = r.pause,
                                      .vote_but = r.phase, .unsent = {.count = 1, .items = &ref});
        status = a->status ? a->status : DECODE(session_alive_r, a, &r);
    }
    return status;
}

static void no_client_stops_a_schedule(void)
{
    begin();
    make_tree("elsewhere");
    uint64_t elsewhere = file, begun_ms = loop_now_ms();
    make_tree("first");
    CU_ASSERT_EQUAL(hang_on(elsewhere), 0);
    CU_ASSERT(loop_now_ms() < begun_ms + 30000);
    make_tree("second");
    CU_ASSERT_EQUAL(hang_on(file), -ERR_NO_SESSION);
    CU_ASSERT(loop_now_ms() > begun_ms + 240000);
}

/* F34: it claims the longest timeout, and never votes. It sends a keep-alive every 100 s, so that
 * it is never silent for five minutes. After the election the leader must assume that it writes
 * everywhere. */
static void no_patient_mount_stops_a_schedule(void)
{
    struct client_session patient = {.keeps = keeps_of_timeout(UINT32_MAX)};
    begin();
    make_tree("third");
    session_begin(&patient);
    leave();
    daemons_change_leader();
    uint32_t before = count_snapshots();
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_EQUAL(
        CALL(snapshot_schedule, .dir = dir, .path = slice_str("/dir"), .daily = 1)->status, 0);
    for (unsigned n = 0; count_snapshots() == before; n++, pause_ms(5000)) {
        CU_ASSERT_FATAL(loop_now_ms() < begun_ms + 420000);
        if (n % 20 == 0)
            (void)CALL(session_alive, .session = patient.id);
    }
    CU_ASSERT(loop_now_ms() > begun_ms + 300000);
}

/* An export with a quota on /NAME/a and on /NAME/b, and with the directory /NAME/a/d. Returns the
 * rename that moves it. */
static struct msg_meta_rename make_export(const char *name)
{
    struct slice own = slice_str(name), d = slice_str("d");
    CU_ASSERT_EQUAL(CALL(client_add, .client = key_client_make(), .name = own, .path = own,
                         .parent = ROOT_INODE, .dir = own)
                        ->status,
                    0);
    begin();
    uint64_t root = inode_of(
        CALL(meta_lookup, .caller = caller_of(&user, false), .parent = ROOT_INODE, .name = own));
    uint64_t a = inode_of(CALL(meta_mkdir, CALLER, .parent = root, .name = slice_str("a")));
    uint64_t b = inode_of(CALL(meta_mkdir, CALLER, .parent = root, .name = slice_str("b")));
    (void)inode_of(CALL(meta_mkdir, CALLER, .parent = a, .name = d));
    leave();
    dir = a;
    CU_ASSERT_EQUAL(set_quota()->status, 0);
    dir = b;
    CU_ASSERT_EQUAL(set_quota()->status, 0);
    return (struct msg_meta_rename){.parent = a, .name = d, .new_parent = b, .new_name = d};
}

static int move(struct msg_meta_rename rename, bool votes)
{
    struct msg_session_alive_r r = {0};
    struct answer moved = {0};
    rename.caller = caller_of(&user, true);
    encode_meta_rename(&body, &rename);
    for (ask_async(MSG_meta_rename, &body, &moved); !moved.is_done; pause_ms(50)) {
        const struct answer *a =
            CALL(session_alive, .session = user.id, .pause = r.pause, .vote = votes ? r.phase : 0);
        CU_ASSERT_EQUAL_FATAL(DECODE(session_alive_r, a, &r), 0);
    }
    bytes_release(&moved.body);
    return moved.status;
}

/* P8: a pause that fails for lack of a vote holds no writer, but it keeps all other pauses out. */
static void no_export_keeps_the_pause(void)
{
    struct msg_meta_rename hog = make_export("hog"), other = make_export("other");
    begin();
    CU_ASSERT_EQUAL(move(hog, false), -ERR_FILE_OPEN);
    pause_ms(3000);
    CU_ASSERT_EQUAL(move(hog, false), -ERR_BUSY);
    CU_ASSERT_EQUAL(move(other, true), 0);
    pause_ms(5000);
    CU_ASSERT_EQUAL(move(hog, true), 0);
    leave();
}

CU_TestInfo daemon_quota_tests[] = {
    {"no_export_keeps_the_pause", no_export_keeps_the_pause},
    {"a_restore_waits_for_the_writer", a_restore_waits_for_the_writer},
    {"no_client_stops_a_schedule", no_client_stops_a_schedule},
    {"no_patient_mount_stops_a_schedule", no_patient_mount_stops_a_schedule},
    CU_TEST_INFO_NULL};
