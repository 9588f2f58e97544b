/* Private inodes of a mount that other clients ask for (docs/internals/coherence.md, "Metadata
 * write-behind"), at a real leader. */
#include <stdio.h>

#include "common/base/check.h"
#include "metaserver/leases/deleg_table.h"
#include "tests/unit/metaserver/daemon_mounts.h"

/* Who lists a directory with things of two mounts waits once, not for one after the other. */
static void asked_at_once(void)
{
    static struct answer list;
    CU_ASSERT_EQUAL(make_dir(&one, "of one", one.first), 0);
    CU_ASSERT_EQUAL(make_dir(&two, "of two", two.first), 0);
    list_async(&list);
    CU_ASSERT_TRUE(is_asked(&one));
    CU_ASSERT_TRUE(is_asked(&two));
    CU_ASSERT_FALSE(list.is_done);
    give_up(&one, one.first + 1);
    give_up(&two, two.first + 1);
    wait_answer(&list);
    CU_ASSERT_EQUAL(list.status, 0);
    bytes_release(&list.body);
}

/* Many changes may touch what is the session's own now, not what it has given up. */
static void only_its_own(void)
{
    CU_ASSERT_EQUAL(make_dir(&one, "given", one.first), 0);
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "f", OPEN_EXCLUSIVE, one.first + 1), 0);
    give_up(&one, one.first + 2);
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "g", OPEN_EXCLUSIVE, one.first + 2), -ERR_REFUSED);
}

/* A mount gives up a private inode while a change of it is under way. A client that asks then does
 * not get the old state, which it could cache. */
static void given_too_early(void)
{
    static struct answer told, said, seen;
    struct msg_meta_entry_r r = {0};
    struct bytes body = {0};
    CU_ASSERT_EQUAL(make_dir(&one, "early", one.first), 0);
    ENCODE(meta_setattr, &body, .inode = one.first, .valid = SETATTR_MODE, .mode = 0700);
    tell_async(&one, MSG_meta_setattr, &body, &told);
    one.from = one.first + 1;
    say(&one, &said);
    ENCODE(meta_getattr, &body, .caller = caller_of(&other, false), .inode = one.first);
    ask_async(MSG_meta_getattr, &body, &seen);
    wait_answer(&seen);
    CU_ASSERT_TRUE(told.is_done && told.status == 0);
    CU_ASSERT_TRUE(DECODE(meta_entry_r, &seen, &r) == 0 && (r.attr.mode & 07777) == 0700);
    wait_answer(&said);
    bytes_release(&told.body);
    bytes_release(&said.body);
    bytes_release(&seen.body);
}

/* L61: a file handle can name an inode that is still in a queue. A hostile client can name a number
 * that is never used, and must not end its owner's session with it. */
static void unused_number(void)
{
    struct bytes body = {0};
    ENCODE(meta_getattr, &body, .caller = caller_of(&two.s, false), .inode = one.first + 9);
    CU_ASSERT_EQUAL(ask(MSG_meta_getattr, &body)->status, -ERR_BUSY);
    CU_ASSERT_TRUE(is_asked(&one));
    ENCODE(meta_open, &body, .caller = caller_of(&two.s, false), .inode = one.first + 9);
    CU_ASSERT_EQUAL(ask(MSG_meta_open, &body)->status, -ERR_BUSY);
    ENCODE(meta_lookup, &body, .caller = caller_of(&two.s, false), .parent = one.first + 9,
           .name = slice_str("x"));
    CU_ASSERT_EQUAL(ask(MSG_meta_lookup, &body)->status, -ERR_BUSY);
    /* Any local user chooses these numbers. A retry would occupy the user's mount for ever. */
    ENCODE(trash_dir, &body, .caller = caller_of(&two.s, false), .top = ROOT_INODE,
           .dir = one.first + 9);
    CU_ASSERT_EQUAL(ask(MSG_trash_dir, &body)->status, -ERR_NO_ENTRY);
    ENCODE(trash_restore, &body, .caller = caller_of(&two.s, true), .top = ROOT_INODE,
           .inode = one.first + 9, .parent = ROOT_INODE, .name = slice_str("x"));
    CU_ASSERT_EQUAL(ask(MSG_trash_restore, &body)->status, -ERR_NO_ENTRY);
    for (unsigned second = 0; second < 40; second++) {
        ENCODE(meta_setattr, &body, .caller = caller_of(&two.s, true), .inode = one.first + 9,
               .valid = SETATTR_MODE, .mode = 0700);
        CU_ASSERT_EQUAL(ask(MSG_meta_setattr, &body)->status, -ERR_BUSY);
        pause_ms(1000);
    }
    CU_ASSERT_TRUE(one.is_up);
}

/* A refusal ends the session: others do not wait for what was its own. */
static void refused(void)
{
    static struct answer list;
    CU_ASSERT_EQUAL(make_dir(&one, "refused", one.first), 0);
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "f", OPEN_EXCLUSIVE, 0), -ERR_INVALID);
    uint64_t begun = loop_now_ms();
    list_async(&list);
    wait_answer(&list);
    CU_ASSERT(list.status == 0 && loop_now_ms() < begun + 1000);
    CU_ASSERT_FALSE(one.is_asked);
    bytes_release(&list.body);
}

/* A new leader does not know what its mounts have given up. Until it has heard that, it takes no
 * changes of what is own: others may remember it. */
static void new_leader(void)
{
    CU_ASSERT_EQUAL(make_dir(&one, "led", one.first), 0);
    give_up(&one, one.first + 1);
    fall_silent(&one);
    daemons_change_leader();
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "f", OPEN_EXCLUSIVE, one.first + 1), -ERR_BUSY);
    resume(&one);
    CU_ASSERT_EQUAL(make_dir(&one, "next", one.first + 1), 0);
    CU_ASSERT_EQUAL(tell_create(&one, one.first + 1, "f", OPEN_EXCLUSIVE, one.first + 2), 0);
}

static bool claim(struct mount *m, uint64_t inode, struct answer *answer, unsigned within_ms)
{
    uint64_t end = loop_now_ms() + within_ms;
    do {
        struct bytes body = {0};
        ENCODE(meta_claim, &body, .caller = caller_of(&m->s, false), .inode = inode,
               .deleg_mode = DELEG_MODE_READ, .is_open = 1);
        ask_async(MSG_meta_claim, &body, answer);
        while (!answer->is_done && loop_now_ms() < end)
            pause_ms(1);
    } while (answer->is_done && answer->status == -ERR_BUSY && loop_now_ms() < end);
    return answer->is_done;
}

/* L18: a mount that has got another number writes out all that it has, over a slow line. Who lists
 * a directory does not wait for that; only who wants a file that it has, also one that it has made
 * since. */
static void at_work(void)
{
    static struct answer list, read;
    uint64_t file = one.first + 1;
    CU_ASSERT_EQUAL(make_dir(&one, "slow", one.first), 0);
    fall_silent(&one);
    fall_silent(&two);
    daemons_reconnect();
    one.is_slow = true;
    resume(&one);
    resume(&two);
    pause_ms(1000);
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "f", OPEN_EXCLUSIVE, file), 0);
    CU_ASSERT_EQUAL(one.deleg_mode, DELEG_MODE_NONE);
    list_async(&list);
    CU_ASSERT_TRUE(is_asked(&one));
    give_up(&one, file + 1);
    pause_ms(1000);
    CU_ASSERT_TRUE(list.is_done && list.status == 0);
    CU_ASSERT_FALSE(claim(&two, file, &read, 3000));
    one.is_slow = false;
    wait_answer(&read);
    CU_ASSERT_EQUAL(read.status, 0);
    wait_answer(&list);
    bytes_release(&list.body);
    bytes_release(&read.body);
}

/* Another mount has claimed a number before its file was there: its mount hears that it does not
 * hold all that it has made, whatever comes behind. */
static void claimed_before(void)
{
    static struct answer taken;
    struct bytes bodies[2] = {{0}}, body = {0};
    struct rec_change changes[2];
    CU_ASSERT_EQUAL(make_dir(&one, "claimed", one.first), 0);
    CU_ASSERT_TRUE(claim(&two, one.first + 1, &taken, 3000));
    for (unsigned i = 0; i < 2; i++) {
        ENCODE(meta_create, &bodies[i], .parent = one.first, .name = slice_str(i ? "b" : "a"),
               .mode = 0644, .flags = OPEN_EXCLUSIVE, .number = one.first + 1 + i);
        changes[i] = (struct rec_change){.code = MSG_meta_create, .body = bytes_slice(&bodies[i])};
    }
    ENCODE(meta_many, &body, .caller = caller_of(&one.s, true),
           .changes = {.count = 2, .items = changes});
    const struct answer *a = ask(MSG_meta_many, &body);
    CU_ASSERT_TRUE(a->status == 0 && a->deleg_mode == DELEG_MODE_NONE);
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "c", OPEN_EXCLUSIVE, one.first + 3), 0);
    CU_ASSERT_EQUAL(one.deleg_mode, DELEG_MODE_WRITE);
    bytes_release(&bodies[0]);
    bytes_release(&bodies[1]);
    bytes_release(&taken.body);
}

/* S35: the last batches take several log entries each, and get one reply. */
static void deep_batches(void)
{
    struct bytes bodies[MANY_MAX] = {{0}};
    struct rec_change changes[MANY_MAX];
    uint64_t dir = one.first;
    CU_ASSERT_EQUAL(make_dir(&one, "deep", dir), 0);
    for (unsigned batch = 0; batch < 4; batch++) {
        struct bytes body = {0};
        for (unsigned i = 0; i < MANY_MAX; i++, dir++) {
            ENCODE(meta_mkdir, &bodies[i], .parent = dir, .name = slice_str("d"), .mode = 0755,
                   .number = dir + 1);
            changes[i] =
                (struct rec_change){.code = MSG_meta_mkdir, .body = bytes_slice(&bodies[i])};
        }
        ENCODE(meta_many, &body, .caller = caller_of(&one.s, true),
               .changes = {.count = MANY_MAX, .items = changes});
        CU_ASSERT_EQUAL(ask(MSG_meta_many, &body)->status, 0);
        for (unsigned i = 0; i < MANY_MAX; i++)
            bytes_release(&bodies[i]);
    }
    CU_ASSERT_EQUAL(tell_create(&one, dir, "f", OPEN_EXCLUSIVE, dir + 1), 0);
}

/* An open with O_CREAT of a file that is another mount's own: its mode may be changed there. */
static void opened_by_create(void)
{
    static struct answer opened;
    struct bytes body = {0};
    ENCODE(meta_create, &body, .caller = caller_of(&one.s, true), .parent = ROOT_INODE,
           .name = slice_str("log"), .mode = 0644, .flags = OPEN_WRITE, .number = one.first);
    CU_ASSERT_EQUAL(ask(MSG_meta_create, &body)->status, 0);
    ENCODE(meta_create, &body, .caller = caller_of(&other, true), .parent = ROOT_INODE,
           .name = slice_str("log"), .mode = 0644, .flags = OPEN_READ);
    ask_async(MSG_meta_create, &body, &opened);
    CU_ASSERT_TRUE(is_asked(&one));
    CU_ASSERT_FALSE(opened.is_done);
    give_up(&one, one.first + 1);
    wait_answer(&opened);
    CU_ASSERT_EQUAL(opened.status, 0);
    bytes_release(&opened.body);
}

/* A directory that is empty in the log is closed, which makes another one of it: not before its
 * mount has told what is in it. */
static void closed_for_a_client(void)
{
    static struct answer added;
    struct bytes body = {0};
    CU_ASSERT_EQUAL(make_dir(&one, "data", one.first), 0);
    ENCODE(client_add, &body, .client = {{0, 0, 0, 0, 0, 0, 0x80, 0, 0x80, 2, 1}},
           .name = slice_str("nas"), .path = slice_str("/data"), .parent = ROOT_INODE,
           .dir = slice_str("data"));
    ask_async(MSG_client_add, &body, &added);
    CU_ASSERT_TRUE(is_asked(&one));
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "f", OPEN_EXCLUSIVE, one.first + 1), 0);
    give_up(&one, one.first + 2);
    wait_answer(&added);
    CU_ASSERT_EQUAL(added.status, -ERR_NOT_EMPTY);
    bytes_release(&added.body);
}

static bool is_gone(uint64_t inode)
{
    return file_becomes(inode, false, 3000) && file_stat(inode) == -ERR_STALE_HANDLE;
}

/* What a mount says of files that are not its own: that it has made them, so that they stay; and
 * that it has removed them, so that they go under those who have them open. */
static void says_of_others(void)
{
    struct bytes body = {0};
    uint64_t kept = 0, removed = 0;
    CU_ASSERT_EQUAL(make_dir(&one, "says", one.first), 0);
    CU_ASSERT_EQUAL(tell_create(&one, one.first, "f", OPEN_EXCLUSIVE, one.first + 1), 0);
    CU_ASSERT_EQUAL(file_create(&two.s, "kept", &kept), 0);
    CU_ASSERT_EQUAL(file_create(&two.s, "removed", &removed), 0);
    (void)tell_create(&one, one.first, "f", OPEN_READ, removed);
    ENCODE(meta_unlink, &body, .parent = one.first, .name = slice_str("f"), .closed = kept);
    CU_ASSERT_EQUAL(tell_one(&one, MSG_meta_unlink, &body), 0);
    ENCODE(meta_unlink, &body, .caller = caller_of(&two.s, true), .parent = ROOT_INODE,
           .name = slice_str("removed"), .closed = removed);
    CU_ASSERT_EQUAL(ask(MSG_meta_unlink, &body)->status, 0);
    CU_ASSERT_TRUE(is_gone(removed));
    ENCODE(meta_unlink, &body, .caller = caller_of(&two.s, true), .parent = ROOT_INODE,
           .name = slice_str("kept"));
    CU_ASSERT_EQUAL(ask(MSG_meta_unlink, &body)->status, 0);
    CU_ASSERT_EQUAL(file_stat(kept), 0);
    CU_ASSERT_EQUAL(file_release(&two.s, kept), 0);
    CU_ASSERT_TRUE(is_gone(kept));
}

/* Numbers, what is made with them, and the end of the session in one batch: no inode stays private,
 * and no client waits. */
static void gone_at_once(void)
{
    static struct answer numbers, made, closed, list;
    struct client_session s = {.keeps = 1};
    struct msg_meta_entry_r r;
    struct bytes body = {0};
    uint64_t next = two.first + (1u << NUMBERS_SHIFT);
    session_begin(&s);
    ENCODE(meta_numbers, &body, .caller = caller_of(&s, true));
    ask_async(MSG_meta_numbers, &body, &numbers);
    ENCODE(meta_mkdir, &body, .caller = caller_of(&s, true), .parent = ROOT_INODE,
           .name = slice_str("gone"), .number = next);
    ask_async(MSG_meta_mkdir, &body, &made);
    ENCODE(session_close, &body, .session = s.id);
    ask_async(MSG_session_close, &body, &closed);
    wait_answer(&closed);
    CU_ASSERT_TRUE(made.is_done && DECODE(meta_entry_r, &made, &r) == 0 && r.attr.inode == next);
    list_async(&list);
    wait_answer(&list);
    CU_ASSERT_EQUAL(list.status, 0);
    bytes_release(&numbers.body);
    bytes_release(&made.body);
    bytes_release(&closed.body);
    bytes_release(&list.body);
}

/* P6: who gives up one thing after the other, and so seems to be at work, holds others up for half
 * a minute, not for ever. */
static void stubborn(void)
{
    enum { FILES = 100, PATIENCE_MS = 45000 };
    static struct answer list;
    char name[16];
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "stubborn%u", i);
        CU_ASSERT_EQUAL(make_dir(&two, name, two.first + i), 0);
    }
    uint64_t end = loop_now_ms() + PATIENCE_MS;
    for (list_async(&list); two.is_up && loop_now_ms() < end; pause_ms(700)) {
        if (list.is_done) /* its caller has no more patience, and asks again */
            list_async(&list);
        two.from++;
    }
    CU_ASSERT_FALSE(two.is_up);
    wait_answer(&list);
    list_async(&list);
    wait_answer(&list);
    CU_ASSERT_EQUAL(list.status, 0);
    bytes_release(&list.body);
}

/* Makes a file with its write delegation, which the mount never returns. A new leader grants none
 * in its first seconds. */
static uint64_t hold_file(struct mount *m, const char *name)
{
    uint64_t file = 0;
    pause_ms(HOLDER_SILENT_MS + 1000);
    m->is_slow = true;
    pause_ms(100);
    CU_ASSERT_EQUAL(file_create(&m->s, name, &file), 0);
    return file;
}

/* L53: a mount that does not hear of its eviction trusts its delegations until its leases end. */
static void evict(bool changes_leader)
{
    static struct answer read;
    struct bytes body = {0};
    uint64_t file = hold_file(&two, changes_leader ? "before an election" : "evicted");
    fall_silent(&two);
    uint64_t heard_ms = loop_now_ms();
    say(&two, &two.alive);
    pause_ms(100);
    ENCODE(session_evict, &body, .evicted = two.s.id);
    CU_ASSERT_EQUAL(ask(MSG_session_evict, &body)->status, 0);
    if (changes_leader)
        daemons_change_leader();
    CU_ASSERT_TRUE(claim(&one, file, &read, CALL_MS) && read.status == 0);
    CU_ASSERT_TRUE(loop_now_ms() >= heard_ms + HOLDER_SILENT_MS);
    bytes_release(&read.body);
}

static void evicted(void)
{
    evict(false);
}

static void evicted_before_an_election(void)
{
    evict(true);
}

/* A leader without peers stays the leader, however long it stalls. */
static void begin_alone(void)
{
    daemon_private_end();
    alone_start();
    daemon_private_begin();
}

static void end_alone(void)
{
    daemon_private_end();
    CU_ASSERT_EQUAL(alone_end(SIGTERM, CALL_MS), 0);
    daemon_private_begin();
}

static void stop_leader(void)
{
    fall_silent(&one);
    fall_silent(&two);
    alone_signal(SIGSTOP);
}

/* The mounts are heard only a second later. */
static void continue_leader(unsigned after_ms)
{
    pause_ms(after_ms);
    alone_signal(SIGCONT);
    pause_ms(1000);
    resume(&one);
    resume(&two);
    pause_ms(2000);
}

/* A leader that has stalled serves a request before its tick, and before the mount's keep-alive. */
static void stalled_before_a_recall(void)
{
    static struct answer changed;
    struct bytes body = {0};
    begin_alone();
    list_async(&changed); /* this opens the connection */
    wait_answer(&changed);
    CU_ASSERT_EQUAL(make_dir(&two, "stalled", two.first), 0);
    stop_leader();
    ENCODE(meta_setattr, &body, .caller = caller_of(&other, true), .inode = two.first,
           .valid = SETATTR_MODE, .mode = 0700);
    ask_async_elsewhere(MSG_meta_setattr, &body, &changed);
    continue_leader(HOLDER_SILENT_MS + 1000);
    CU_ASSERT_TRUE(two.is_up && is_asked(&two));
    two.from++;
    wait_answer(&changed);
    bytes_release(&changed.body);
    end_alone();
}

/* It stalls while a recall is open, for longer than a mount may take. */
static void stalled_during_a_recall(void)
{
    static struct answer read;
    begin_alone();
    CU_ASSERT_FALSE(claim(&one, hold_file(&two, "held"), &read, 1000));
    stop_leader();
    continue_leader(HOLDER_SLOW_MS + 10000);
    CU_ASSERT_TRUE(two.is_up);
    wait_answer(&read);
    bytes_release(&read.body);
    end_alone();
}

CU_TestInfo daemon_private_tests[] = {
    {"asked at once", asked_at_once},
    {"only its own", only_its_own},
    {"given too early", given_too_early},
    {"unused number", unused_number},
    {"refused", refused},
    {"new leader", new_leader},
    {"at work", at_work},
    {"claimed before", claimed_before},
    {"deep batches", deep_batches},
    {"opened by create", opened_by_create},
    {"closed for a client", closed_for_a_client},
    {"says of others", says_of_others},
    {"gone at once", gone_at_once},
    {"stubborn", stubborn},
    {"an evicted mount", evicted},
    {"evicted before an election", evicted_before_an_election},
    {"stalled before a recall", stalled_before_a_recall},
    {"stalled during a recall", stalled_during_a_recall},
    CU_TEST_INFO_NULL,
};
