/* Sessions, exactly-once answers, and files that are removed while they are open. */
#include "tests/unit/metaserver/daemon_fixture.h"

#include <stdio.h>

static struct client_session one, two;

/* A request is answered; the status names three members and no session problem. */
static void answers(void)
{
    struct msg_status_r status;
    uint64_t inode = 0;
    session_begin(&one);
    session_begin(&two);
    CU_ASSERT_EQUAL(file_create(&one, "first", &inode), 0);
    CU_ASSERT_EQUAL(file_stat(inode), 0);
    CU_ASSERT_EQUAL(file_release(&one, inode), 0);
    CU_ASSERT_EQUAL_FATAL(status_get(&status), 0);
    CU_ASSERT_EQUAL(status.metas.count, METAS);
    CU_ASSERT_EQUAL(status.session_count, 2);
    CU_ASSERT_EQUAL(status.file_count, 1);
    CU_ASSERT_TRUE(status.applied_index > 0 && status.applied_index <= status.commit_index);
}

static struct bytes lookup_of(const char *name)
{
    struct bytes body = {0};
    ENCODE(meta_lookup, &body, .caller = caller_of(&one, false), .parent = ROOT_INODE,
           .name = slice_str(name));
    return body;
}

static bool is_listed(const char *name)
{
    struct bytes body = {0};
    struct msg_meta_readdir_r r;
    struct rec_dirent entry;
    ENCODE(meta_readdir, &body, .caller = caller_of(&two, false), .inode = ROOT_INODE,
           .bytes_max = 1 << 20);
    struct answer *a = ask_elsewhere(MSG_meta_readdir, &body);
    if (a->status != 0 || DECODE(meta_readdir_r, a, &r) != 0)
        return false;
    while (rec_dirent_next(&r.entries.raw, &entry))
        if (slice_equal(entry.name, slice_str(name)))
            return true;
    return false;
}

/* R15: what was answered is seen by every later look-up and listing on another connection, with the
 * commit of the database behind the answer and helpers busy with hundreds of queries. */
static void seen_at_once(void)
{
    enum { ROUNDS = 40, FLOOD = 300 };
    static struct answer flood[FLOOD];
    uint64_t inode;
    for (unsigned i = 0; i < ROUNDS; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "seen%u", i);
        for (unsigned k = 0; k < FLOOD; k++) {
            struct bytes body = lookup_of("first");
            flood[k] = (struct answer){.is_done = false};
            ask_async(MSG_meta_lookup, &body, &flood[k]);
        }
        CU_ASSERT_EQUAL(file_create(&one, name, &inode), 0);
        struct bytes body = lookup_of(name);
        CU_ASSERT_EQUAL(ask_elsewhere(MSG_meta_lookup, &body)->status, 0);
        CU_ASSERT_TRUE(is_listed(name));
        CU_ASSERT_EQUAL(file_release(&one, inode), 0);
        CU_ASSERT_EQUAL(file_unlink(&one, name), 0);
        body = lookup_of(name);
        CU_ASSERT_EQUAL(ask_elsewhere(MSG_meta_lookup, &body)->status, -ERR_NO_ENTRY);
        CU_ASSERT_FALSE(is_listed(name));
        for (unsigned k = 0; k < FLOOD; k++) {
            wait_answer(&flood[k]);
            CU_ASSERT_EQUAL(flood[k].status, 0);
            bytes_release(&flood[k].body);
        }
    }
}

static int mkdir_as(uint64_t session, uint64_t sequence, struct msg_meta_entry_r *ret)
{
    struct bytes body = {0};
    ENCODE(meta_mknod, &body,
           .caller = {.session = session,
                      .sequence = sequence,
                      .lowest_unanswered = sequence,
                      .groups = slice_of("", 0)},
           .parent = ROOT_INODE, .name = slice_str("once"), .mode = 0040755);
    struct answer *a = ask(MSG_meta_mknod, &body);
    return a->status != 0 ? a->status : DECODE(meta_entry_r, a, ret);
}

/* R22: the same request after two changes of leader gets its first answer; a new one EEXIST. */
static void exactly_once(void)
{
    struct msg_meta_entry_r first = {.index = 0}, again = {.index = 0};
    uint64_t sequence = ++one.sequence;
    CU_ASSERT_EQUAL(mkdir_as(one.id, sequence, &first), 0);
    for (unsigned i = 0; i < 2; i++) {
        daemons_change_leader();
        CU_ASSERT_EQUAL(mkdir_as(one.id, sequence, &again), 0);
        CU_ASSERT_EQUAL(again.attr.inode, first.attr.inode);
        CU_ASSERT_EQUAL(again.index, first.index);
    }
    CU_ASSERT_EQUAL(mkdir_as(one.id, ++one.sequence, &again), -ERR_EXISTS);
}

/* R22, R23: requests under way while the leader is killed are each carried out once. */
static void once_under_way(void)
{
    enum { COUNT = 200 };
    static struct answer answers_of[COUNT];
    struct msg_status_r before, after;
    unsigned good = 0;
    CU_ASSERT_EQUAL_FATAL(status_get(&before), 0);
    uint64_t lowest = one.sequence + 1;
    for (unsigned i = 0; i < COUNT; i++) {
        struct bytes body = {0};
        char name[16];
        struct wire_caller caller = caller_of(&one, true);
        caller.lowest_unanswered = lowest;
        (void)snprintf(name, sizeof name, "under%u", i);
        ENCODE(meta_mknod, &body, .caller = caller, .parent = ROOT_INODE, .name = slice_str(name),
               .mode = 0100644);
        ask_async(MSG_meta_mknod, &body, &answers_of[i]);
        if (i == COUNT / 2)
            wait_answer(&answers_of[0]);
    }
    daemons_kill(before.leader - 1, SIGKILL);
    for (unsigned i = 0; i < COUNT; i++) {
        wait_answer(&answers_of[i]);
        good += answers_of[i].status == 0;
        bytes_release(&answers_of[i].body);
    }
    CU_ASSERT_EQUAL(good, COUNT);
    daemons_start(before.leader - 1);
    CU_ASSERT_EQUAL_FATAL(status_get(&after), 0);
    CU_ASSERT_EQUAL(after.file_count, before.file_count + COUNT);
}

/* A file that is removed while it is open stays until it is released. */
static void orphan(void)
{
    uint64_t inode = 0;
    CU_ASSERT_EQUAL(session_alive(&one, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&two, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(file_create(&one, "open", &inode), 0);
    CU_ASSERT_EQUAL(file_unlink(&two, "open"), 0);
    CU_ASSERT_FALSE(file_becomes(inode, false, 500));
    CU_ASSERT_EQUAL(file_release(&one, inode), 0);
    CU_ASSERT_TRUE(file_becomes(inode, false, 3000));
}

/* A create opens a file that is there, and the unlink right behind it does not free it. */
static void create_then_unlink(void)
{
    for (unsigned round = 0; round < 20; round++) {
        static struct answer created, removed;
        struct bytes create = {0}, unlink = {0};
        struct msg_meta_open_r r;
        uint64_t inode = 0;
        CU_ASSERT_EQUAL(file_create(&two, "race", &inode), 0);
        CU_ASSERT_EQUAL(file_release(&two, inode), 0);
        ENCODE(meta_create, &create, .caller = caller_of(&one, true), .parent = ROOT_INODE,
               .name = slice_str("race"), .mode = 0644, .flags = OPEN_READ);
        ENCODE(meta_unlink, &unlink, .caller = caller_of(&two, true), .parent = ROOT_INODE,
               .name = slice_str("race"));
        ask_async(MSG_meta_create, &create, &created);
        ask_async(MSG_meta_unlink, &unlink, &removed);
        wait_answer(&created);
        wait_answer(&removed);
        CU_ASSERT_EQUAL(created.status, 0);
        CU_ASSERT_EQUAL_FATAL(DECODE(meta_open_r, &created, &r), 0);
        CU_ASSERT_EQUAL(removed.status, 0);
        CU_ASSERT_EQUAL(r.attr.inode, inode);
        CU_ASSERT_EQUAL(file_stat(inode), 0);
        CU_ASSERT_EQUAL(file_release(&one, inode), 0);
        CU_ASSERT_TRUE(file_becomes(inode, false, 3000));
        bytes_release(&created.body);
        bytes_release(&removed.body);
        created.body = removed.body = (struct bytes){0};
    }
}

/* A new leader frees nothing before every session has said what it holds; then what none holds. */
static void orphan_over_leader_change(void)
{
    uint64_t held = 0, unheld = 0;
    bool wanted = false;
    CU_ASSERT_EQUAL(file_create(&one, "held", &held), 0);
    CU_ASSERT_EQUAL(file_create(&one, "unheld", &unheld), 0);
    CU_ASSERT_EQUAL(file_release(&one, unheld), 0);
    daemons_change_leader();
    CU_ASSERT_EQUAL(file_unlink(&two, "held"), 0);
    CU_ASSERT_EQUAL(file_unlink(&two, "unheld"), 0);
    CU_ASSERT_FALSE(file_becomes(unheld, false, 500));
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, &wanted), 0);
    CU_ASSERT_TRUE(wanted);
    struct rec_inode_ref set = {.inode = held};
    CU_ASSERT_EQUAL(session_alive(&one, true, &set, 1, &wanted), 0);
    CU_ASSERT_FALSE(wanted);
    CU_ASSERT_FALSE(file_becomes(unheld, false, 300)); /* the other may hold it */
    CU_ASSERT_EQUAL(session_alive(&two, true, NULL, 0, &wanted), 0);
    CU_ASSERT_TRUE(file_becomes(unheld, false, 3000));
    CU_ASSERT_EQUAL(file_stat(held), 0);
    CU_ASSERT_EQUAL(file_release(&one, held), 0);
    CU_ASSERT_TRUE(file_becomes(held, false, 3000));
}

/* A set made before the answer to an open had arrived does not take the open back. Nor does a later
 * set close what an earlier one said: the client says it of each file. */
static void sets(void)
{
    uint64_t fresh = 0, stale = 0;
    CU_ASSERT_EQUAL(file_create(&one, "fresh", &fresh), 0);
    CU_ASSERT_EQUAL(session_alive(&one, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(file_unlink(&two, "fresh"), 0);
    CU_ASSERT_FALSE(file_becomes(fresh, false, 500));
    CU_ASSERT_EQUAL(file_release(&one, fresh), 0);
    CU_ASSERT_TRUE(file_becomes(fresh, false, 3000));
    CU_ASSERT_EQUAL(file_create(&one, "stale", &stale), 0);
    CU_ASSERT_EQUAL(file_release(&one, stale), 0);
    struct rec_inode_ref set = {.inode = stale};
    CU_ASSERT_EQUAL(session_alive(&one, true, &set, 1, NULL), 0);
    CU_ASSERT_EQUAL(file_unlink(&two, "stale"), 0);
    CU_ASSERT_FALSE(file_becomes(stale, false, 500));
    CU_ASSERT_EQUAL(session_alive(&one, true, NULL, 0, NULL), 0);
    CU_ASSERT_FALSE(file_becomes(stale, false, 500));
    CU_ASSERT_EQUAL(file_release(&one, stale), 0);
    CU_ASSERT_TRUE(file_becomes(stale, false, 3000));
}

/* D4: who was told of an entry that this log does not hold knows a state that is gone; who was told
 * of one that it does hold goes on, over a change of leader, too. */
static void other_history(void)
{
    struct client_session newer = one;
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
    CU_ASSERT_TRUE(one.term_seen != 0 && one.index_seen != 0);
    newer.term_seen = one.term_seen;
    newer.index_seen = one.index_seen + 1000;
    CU_ASSERT_EQUAL(session_alive(&newer, false, NULL, 0, NULL), -ERR_OTHER_HISTORY);
    newer.term_seen = one.term_seen + 1;
    newer.index_seen = one.index_seen;
    CU_ASSERT_EQUAL(session_alive(&newer, false, NULL, 0, NULL), -ERR_OTHER_HISTORY);
    daemons_change_leader();
    CU_ASSERT_EQUAL(session_alive(&newer, false, NULL, 0, NULL), -ERR_OTHER_HISTORY);
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
}

/* SIGTERM hands leadership over first: another one answers before a follower would have stood for
 * election. As in a rolling upgrade, a follower has just started, and the other one may not have
 * connected to it again. */
static void handing_over(void)
{
    enum { ELECTION_MS = 500, ROUNDS = 6 };
    for (unsigned round = 0; round < ROUNDS; round++) {
        char name[16];
        uint64_t inode;
        daemons_wait_all_up();
        unsigned old = daemons_leader(), restarted = (old + 1 + round % 2) % METAS;
        daemons_kill(restarted, SIGTERM);
        pause_ms(3000 + 170 * round); /* the pauses between attempts to connect grow */
        daemons_start(restarted);
        daemons_wait_all_up();
        (void)snprintf(name, sizeof name, "after%u", round);
        uint64_t begun = loop_now_ms();
        daemons_kill(old, SIGTERM);
        CU_ASSERT_EQUAL(file_create(&two, name, &inode), 0);
        CU_ASSERT_TRUE(loop_now_ms() - begun < ELECTION_MS);
        daemons_start(old);
    }
}

/* ---- what is leased (docs/internals/coherence.md) ---- */

static struct client_session keeper;
static uint64_t leased, contents_asked; /* the last file that it was to give back */
static uint32_t recalls_done;

static void send_alive(struct answer *answer)
{
    struct bytes body = {0};
    ENCODE(session_alive, &body, .session = keeper.id, .leased = leased,
           .recalls_done = recalls_done, .reclaim = 1);
    ask_async(MSG_session_alive, &body, answer);
}

/* The first inode that is asked back, 0 = none. */
static uint64_t take_alive(struct answer *answer)
{
    struct msg_session_alive_r r;
    struct rec_recall recall = {0}, more;
    wait_answer(answer);
    CU_ASSERT_TRUE_FATAL(answer->status == 0 && DECODE(session_alive_r, answer, &r) == 0);
    leased = r.leased;
    recalls_done = r.recall_count;
    for (unsigned i = 0; rec_recall_next(&r.recalls.raw, &more); i++) {
        recall = i == 0 ? more : recall;
        contents_asked = more.contents ? more.inode : contents_asked;
    }
    return recall.inode;
}

static struct answer *keeper_looks_up(const char *name)
{
    struct bytes body = {0};
    ENCODE(meta_lookup, &body, .caller = caller_of(&keeper, false), .parent = ROOT_INODE,
           .name = slice_str(name));
    return ask(MSG_meta_lookup, &body);
}

static void send_mkdir(struct client_session *s, const char *name, struct answer *answer)
{
    struct bytes body = {0};
    ENCODE(meta_mkdir, &body, .caller = caller_of(s, true), .parent = ROOT_INODE,
           .name = slice_str(name), .mode = 0755);
    ask_async(MSG_meta_mkdir, &body, answer);
}

/* A change waits until the client that keeps the directory has forgotten it, or was silent for 5 s.
 */
static void leased_and_recalled(void)
{
    static struct answer alive, made;
    leased = recalls_done = 0;
    keeper.keeps = 1;
    session_begin(&keeper);
    send_alive(&alive);
    CU_ASSERT_EQUAL(take_alive(&alive), 0);
    CU_ASSERT_FALSE(keeper_looks_up("nothing")->is_leased); /* it has not said its number */
    send_alive(&alive);
    CU_ASSERT_EQUAL(take_alive(&alive), 0); /* the leader wants a second set */
    send_alive(&alive);
    struct answer *a = keeper_looks_up("nothing");
    CU_ASSERT_TRUE(a->status == -ERR_NO_ENTRY && a->is_leased);
    CU_ASSERT_TRUE(keeper_looks_up("first")->is_leased);
    CU_ASSERT_FALSE(alive.is_done);
    send_mkdir(&two, "nothing", &made);
    CU_ASSERT_EQUAL(take_alive(&alive), ROOT_INODE);
    CU_ASSERT_EQUAL(keeper_looks_up("nothing")->status, -ERR_NO_ENTRY);
    CU_ASSERT_FALSE(made.is_done || keeper_looks_up("nothing")->is_leased);
    send_alive(&alive);
    wait_answer(&made);
    CU_ASSERT_TRUE(made.status == 0 && !made.is_leased);
    send_mkdir(&keeper, "own", &made);
    wait_answer(&made);
    CU_ASSERT_TRUE(made.status == 0 && made.is_leased);
    CU_ASSERT_EQUAL(take_alive(&alive), 0); /* after a second */
    uint64_t begun = loop_now_ms();
    send_mkdir(&two, "silent", &made);
    wait_answer(&made);
    CU_ASSERT_EQUAL(made.status, 0);
    CU_ASSERT_TRUE(loop_now_ms() - begun > 3000 && loop_now_ms() - begun < 8000);
    bytes_release(&alive.body);
    bytes_release(&made.body);
}

static int keeper_removes(const char *name, uint64_t closed)
{
    struct bytes body = {0};
    ENCODE(meta_unlink, &body, .caller = caller_of(&keeper, true), .parent = ROOT_INODE,
           .name = slice_str(name), .closed = closed);
    return ask(MSG_meta_unlink, &body)->status;
}

static bool keeper_gets_delegation(void)
{
    struct bytes body = {0};
    ENCODE(meta_create, &body, .caller = caller_of(&keeper, true), .parent = ROOT_INODE,
           .name = slice_str("delegated"), .mode = 0644, .flags = OPEN_READ | OPEN_WRITE);
    return ask(MSG_meta_create, &body)->deleg_mode != 0;
}

/* L25: a mount closes a file and tells nobody, for it still holds it. When another one removes the
 * file, it stays until the mount has said that it is closed; its own removal says so itself. */
static void removed_while_held(void)
{
    static struct answer alive, removed;
    struct bytes body = {0};
    uint64_t inode = 0;
    keeper.keeps = 1;
    session_begin(&keeper);
    send_alive(&alive);
    for (unsigned i = 0; !keeper_gets_delegation(); i++) { /* a new leader grants none at first */
        CU_ASSERT_TRUE_FATAL(i < 20);
        (void)take_alive(&alive);
        send_alive(&alive);
    }
    CU_ASSERT_EQUAL(file_create(&keeper, "own closed", &inode), 0);
    CU_ASSERT_EQUAL(keeper_removes("own closed", inode), 0);
    CU_ASSERT_EQUAL(file_stat(inode), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(file_create(&keeper, "own open", &inode), 0);
    CU_ASSERT_EQUAL(keeper_removes("own open", 0), 0);
    CU_ASSERT_FALSE(file_becomes(inode, false, 500));
    CU_ASSERT_EQUAL(file_release(&keeper, inode), 0);
    CU_ASSERT_TRUE(file_becomes(inode, false, 3000));
    CU_ASSERT_EQUAL(file_create(&keeper, "closed", &inode), 0);
    ENCODE(meta_unlink, &body, .caller = caller_of(&two, true), .parent = ROOT_INODE,
           .name = slice_str("closed"));
    ask_async(MSG_meta_unlink, &body, &removed);
    for (unsigned i = 0; contents_asked != inode && i < 10; i++) { /* attributes come first */
        (void)take_alive(&alive);
        send_alive(&alive);
    }
    wait_answer(&removed);
    CU_ASSERT_TRUE(removed.status == 0 && contents_asked == inode);
    CU_ASSERT_FALSE(file_becomes(inode, false, 500));
    CU_ASSERT_EQUAL(file_release(&keeper, inode), 0);
    CU_ASSERT_TRUE(file_becomes(inode, false, 3000));
    ENCODE(session_close, &body, .session = keeper.id);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
    wait_answer(&alive);
    bytes_release(&alive.body);
    bytes_release(&removed.body);
}

/* L2: what the last leader leased is unknown, so others' changes wait; its own do not. */
static void leased_by_another_leader(void)
{
    static struct answer alive, made;
    send_alive(&alive);
    (void)take_alive(&alive);
    send_alive(&alive);
    while (!keeper_looks_up("first")->is_leased) /* L6: not for some ms after a recall */
        pause_ms(10);
    daemons_change_leader();
    send_mkdir(&keeper, "its own", &made);
    wait_answer(&made);
    CU_ASSERT_EQUAL(made.status, 0);
    uint64_t before = leased;
    send_mkdir(&two, "later", &made);
    while (leased == before) { /* the one that was under way is sent again */
        (void)take_alive(&alive);
        CU_ASSERT_FALSE(made.is_done);
        send_alive(&alive);
    }
    wait_answer(&made);
    CU_ASSERT_EQUAL(made.status, 0);
    (void)take_alive(&alive);
    bytes_release(&alive.body);
    bytes_release(&made.body);
}

/* Who leads does not say that it does not because it has something to apply: its client would look
 * for another leader, and hold up all its calls until then. */
static void leads_while_busy(void)
{
    enum { CHANGES = 300 };
    static struct answer alive, made, claimed;
    unsigned questions = 0, good = 0;
    char name[16];
    uint64_t inode = 0;
    session_begin(&one);
    CU_ASSERT_EQUAL(file_create(&one, "busy", &inode), 0);
    leased = recalls_done = 0;
    keeper.keeps = 1;
    session_begin(&keeper);
    send_alive(&alive);
    (void)take_alive(&alive);
    send_alive(&alive);
    unsigned before = daemons_leaders_lost;
    for (unsigned i = 0; i < CHANGES; i++) {
        (void)snprintf(name, sizeof name, "busy%u", i);
        send_mkdir(&one, name, &made);
        for (; !made.is_done; questions++) {
            struct bytes body = {0};
            ENCODE(meta_claim, &body, .caller = caller_of(&keeper, false), .inode = inode,
                   .deleg_mode = DELEG_MODE_READ);
            ask_async(MSG_meta_claim, &body, &claimed);
            wait_answer(&claimed);
            good += claimed.status == 0;
            if (alive.is_done) { /* the loop may outlast a lease */
                (void)take_alive(&alive);
                send_alive(&alive);
            }
        }
    }
    CU_ASSERT_EQUAL(good, questions);
    CU_ASSERT_EQUAL(daemons_leaders_lost, before);
    (void)take_alive(&alive);
    bytes_release(&alive.body);
    bytes_release(&made.body);
    bytes_release(&claimed.body);
}

/* S9: a client cannot renew, close or list another client's session, ask for its replies, or open a
 * session in that client's name. It gets the same reply as for a session that does not exist. */
static void sessions_have_owners(void)
{
    struct bytes body = {0};
    uint64_t inode = 0;
    CU_ASSERT_EQUAL(file_create(&one, "mine", &inode), 0);
    ENCODE(meta_create, &body, .caller = caller_of(&one, false), .parent = ROOT_INODE,
           .name = slice_str("mine"), .flags = OPEN_READ);
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_meta_create, &body)->status, -ERR_NO_SESSION);
    ENCODE(meta_readdir, &body, .caller = caller_of(&one, false), .inode = ROOT_INODE,
           .bytes_max = 1 << 20);
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_meta_readdir, &body)->status, -ERR_NO_SESSION);
    ENCODE(meta_claim, &body, .caller = caller_of(&one, false), .inode = inode);
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_meta_claim, &body)->status, -ERR_NO_SESSION);
    ENCODE(session_alive, &body, .session = one.id, .reclaim = 1);
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_session_alive, &body)->status, -ERR_NO_SESSION);
    ENCODE(session_close, &body, .session = one.id);
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_session_close, &body)->status, -ERR_NO_SESSION);
    ENCODE(session_open, &body, .client = {{1}}, .name = slice_str("thief"),
           .mount = slice_str("/mnt"), .owner = {{2}});
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_session_open, &body)->status, -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
    daemons_change_leader(); /* the next one knows the owners, too */
    ENCODE(session_close, &body, .session = one.id);
    CU_ASSERT_EQUAL(ask_as_stranger(MSG_session_close, &body)->status, -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(file_release(&one, inode), 0);
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
}

/* It leads at once, while it starts. */
static void alone(void)
{
    CU_ASSERT_TRUE(daemons_alone_answers());
}

/* What the tools ask the leader for: the check finds nothing and counts; a dump that the leader
 * does not keep is told; nobody unknown takes over. */
static void asked_by_tools(void)
{
    struct bytes body = {0};
    struct msg_fsck_r checked;
    struct msg_meta_dump_r piece;
    ENCODE(fsck, &body, .findings_max = 10);
    struct answer *a = ask(MSG_fsck, &body);
    CU_ASSERT_EQUAL_FATAL(a->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(fsck_r, a, &checked), 0);
    CU_ASSERT_EQUAL(checked.findings.count, 0);
    CU_ASSERT_TRUE(checked.files > 0 && checked.names >= checked.files);
    ENCODE(meta_dump, &body, .after = slice_of("", 0));
    a = ask(MSG_meta_dump, &body);
    CU_ASSERT_EQUAL_FATAL(a->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(meta_dump_r, a, &piece), 0);
    CU_ASSERT_EQUAL(piece.names.count, checked.names);
    ENCODE(meta_dump, &body, .dump = piece.dump + 1, .after = slice_of("", 0));
    CU_ASSERT_EQUAL(ask(MSG_meta_dump, &body)->status, -ERR_STALE_HANDLE);
    ENCODE(meta_transfer, &body, .node = 99);
    CU_ASSERT_EQUAL(ask(MSG_meta_transfer, &body)->status, -ERR_NO_ENTRY);
}

/* Only a chunkserver may speak as one, only a metaserver as a metaserver. */
static void roles(void)
{
    struct bytes body = {0};
    ENCODE(target_goodbye, &body, .target = 1, .incarnation = 13);
    CU_ASSERT_EQUAL(ask(MSG_target_goodbye, &body)->status, -ERR_REFUSED);
    body = (struct bytes){0};
    ENCODE(snapshot_fetch, &body, .node = 1, .length = 1);
    CU_ASSERT_EQUAL(ask_as_chunkserver(MSG_snapshot_fetch, &body)->status, -ERR_REFUSED);
    body = (struct bytes){0};
    ENCODE(session_expire, &body, .session = 1);
    CU_ASSERT_EQUAL(ask(MSG_session_expire, &body)->status, -ERR_REFUSED);
}

/* D4: a chunkserver of another history shows a rollback. The cluster then stays read-only, so no
 * later test can change a file. */
static void rolled_back(void)
{
    struct bytes body = {0};
    uint64_t inode;
    session_begin(&one);
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
    ENCODE(heartbeat, &body, .term_seen = one.term_seen + 1, .index_seen = one.index_seen);
    CU_ASSERT_EQUAL(ask_as_chunkserver(MSG_heartbeat, &body)->status, -ERR_OTHER_HISTORY);
    CU_ASSERT_EQUAL(file_create(&one, "rolled-back", &inode), -ERR_READ_ONLY);
}

CU_TestInfo daemon_client_tests[] = {{"answers", answers},
                                     {"seen_at_once", seen_at_once},
                                     {"exactly_once", exactly_once},
                                     {"once_under_way", once_under_way},
                                     {"orphan", orphan},
                                     {"removed_while_held", removed_while_held},
                                     {"create_then_unlink", create_then_unlink},
                                     {"orphan_over_leader_change", orphan_over_leader_change},
                                     {"sets", sets},
                                     {"other_history", other_history},
                                     {"asked_by_tools", asked_by_tools},
                                     {"sessions_have_owners", sessions_have_owners},
                                     {"handing_over", handing_over},
                                     {"leased_and_recalled", leased_and_recalled},
                                     {"leased_by_another_leader", leased_by_another_leader},
                                     {"leads_while_busy", leads_while_busy},
                                     {"roles", roles},
                                     {"rolled_back", rolled_back},
                                     {"alone", alone},
                                     CU_TEST_INFO_NULL};

/* A session that is silent for its time ends: what it held goes, and it is told so. L30: not that
 * of a mount whose connection is still there. */
static void session_expires(void)
{
    struct client_session killed = {.keeps = 1}, asleep = {.keeps = 1};
    session_begin(&killed);
    CU_ASSERT_EQUAL(session_alive(&killed, true, NULL, 0, NULL), 0);
    daemons_reconnect();
    pause_ms(1000); /* so that it ends before `one` does */
    session_begin(&asleep);
    CU_ASSERT_EQUAL(session_alive(&asleep, true, NULL, 0, NULL), 0);
    uint64_t inode = 0, begun = loop_now_ms();
    session_begin(&one);
    session_begin(&two);
    CU_ASSERT_EQUAL(file_create(&one, "silent", &inode), 0);
    CU_ASSERT_EQUAL(file_unlink(&two, "silent"), 0);
    while (loop_now_ms() - begun < 29000) {
        CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), 0);
        pause_ms(5000);
    }
    CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), 0);
    CU_ASSERT_TRUE(file_becomes(inode, false, 5000));
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&killed, false, NULL, 0, NULL), -ERR_NO_SESSION);
    CU_ASSERT_EQUAL(session_alive(&asleep, false, NULL, 0, NULL), 0);
}

CU_TestInfo daemon_expiry_tests[] = {{"stall_begins", stall_begins},
                                     {"session_expires", session_expires},
                                     {"stall_is_no_silence", stall_is_no_silence},
                                     CU_TEST_INFO_NULL};
