/* Metaservers on disks and with clocks that misbehave, and leaders that lose their followers. */
#include <errno.h>
#include <stdio.h>

#include "tests/unit/metaserver/daemon_fixture.h"
#include "tests/world/files.h"

enum {
    ELECTION_MS = 500, /* the option's value; a follower stands after twice this at most */
    LONG_MS = 30000,   /* nothing takes so long */
};

static struct client_session one;

struct reign {
    unsigned leader;
    uint64_t term;
};

static struct reign reign_now(void)
{
    struct msg_status_r r = {.leader = 0};
    CU_ASSERT_EQUAL_FATAL(status_get(&r), 0);
    return (struct reign){r.leader - 1, r.term};
}

static bool is_still(struct reign before)
{
    struct reign now = reign_now();
    return now.leader == before.leader && now.term == before.term;
}

static int make_file(uint64_t sequence, const char *name, struct msg_meta_entry_r *ret)
{
    struct bytes body = {0};
    ENCODE(meta_mknod, &body,
           .caller = {.session = one.id,
                      .sequence = sequence,
                      .lowest_unanswered = sequence,
                      .groups = slice_of("", 0)},
           .parent = ROOT_INODE, .name = slice_str(name), .mode = 0100644);
    struct answer *a = ask(MSG_meta_mknod, &body);
    return a->status != 0 ? a->status : DECODE(meta_entry_r, a, ret);
}

static int make(const char *prefix, struct msg_meta_entry_r *ret)
{
    char name[32];
    uint64_t sequence = ++one.sequence;
    (void)snprintf(name, sizeof name, "%s%llu", prefix, (unsigned long long)sequence);
    return make_file(sequence, name, ret);
}

/* `lowest`: the first number whose answer is not known. */
static void make_async(const char *prefix, uint64_t lowest, struct answer *answer)
{
    struct bytes body = {0};
    char name[32];
    struct wire_caller caller = caller_of(&one, true);
    caller.lowest_unanswered = lowest;
    (void)snprintf(name, sizeof name, "%s%llu", prefix, (unsigned long long)one.sequence);
    ENCODE(meta_mknod, &body, .caller = caller, .parent = ROOT_INODE, .name = slice_str(name),
           .mode = 0100644);
    *answer = (struct answer){.is_done = false};
    ask_async(MSG_meta_mknod, &body, answer);
}

static void begin(void)
{
    struct msg_meta_entry_r entry;
    if (one.id == 0)
        session_begin(&one);
    CU_ASSERT_EQUAL(make("begin", &entry), 0);
}

/* ---- a fault of one disk ---- */

static struct fault {
    struct disk *disk;
    enum disk_call_kind kind; /* of the calls that it hits, */
    const char *part;         /* if their paths contain this */
    int error;                /* of the first one; 0 = all of them hang */
    unsigned hit_count;
} fault;

static int on_disk_call(void *arg, const struct disk_call *call)
{
    (void)arg;
    if (call->kind != fault.kind || !strstr(call->path, fault.part))
        return 0;
    if (fault.hit_count++ == 0 && fault.error != 0)
        return fault.error;
    while (fault.error == 0 && call->disk->fault)
        world_sleep_us(5 * MS);
    return 0;
}

static void fault_begin(unsigned which, enum disk_call_kind kind, const char *part, int error)
{
    fault = (struct fault){daemons_host(which)->system, kind, part, error, 0};
    fault.disk->fault = on_disk_call;
}

static void fault_end(void)
{
    fault.disk->fault = NULL;
}

/* ---- R24 ---- */

/* R24: heartbeats and answers go on while a checkpoint is written, however long it takes. */
static void slow_checkpoint(void)
{
    static struct answer written;
    struct msg_meta_entry_r entry;
    begin();
    struct reign before = reign_now();
    fault_begin(before.leader, DISK_WRITE, "/checkpoint-", 0);
    ask_async(MSG_meta_checkpoint, &(struct bytes){0}, &written);
    for (uint64_t end = loop_now_ms() + LONG_MS; fault.hit_count == 0 && loop_now_ms() < end;)
        pause_ms(10);
    CU_ASSERT_TRUE(fault.hit_count > 0);
    for (uint64_t end = loop_now_ms() + 4 * ELECTION_MS; loop_now_ms() < end; pause_ms(10)) {
        CU_ASSERT_EQUAL(make("during", &entry), 0);
        CU_ASSERT_EQUAL(file_stat(entry.attr.inode), 0);
    }
    CU_ASSERT_TRUE(is_still(before));
    CU_ASSERT_FALSE(written.is_done);
    fault_end();
    wait_answer(&written);
    CU_ASSERT_EQUAL(written.status, 0);
    bytes_release(&written.body);
}

/* ---- R25 ---- */

static void shift_wall(unsigned which, int64_t hours)
{
    daemons_host(which)->wall_offset_us = hours * (int64_t)HOUR;
}

static void shift_walls(int64_t hours)
{
    for (unsigned i = 0; i < METAS; i++)
        shift_wall(i, hours);
}

/* R25: no metaserver stands, and no session ends, when wall clocks jump. */
static void wall_clock_moves_no_timeout(void)
{
    begin();
    struct reign before = reign_now();
    shift_walls(2);
    pause_ms(4 * ELECTION_MS);
    CU_ASSERT_TRUE(is_still(before));
    shift_wall(before.leader, 1);
    pause_ms(4 * ELECTION_MS);
    CU_ASSERT_TRUE(is_still(before));
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
    shift_walls(0);
}

static int change_mode(uint64_t inode, struct msg_meta_entry_r *ret)
{
    struct bytes body = {0};
    ENCODE(meta_setattr, &body, .caller = caller_of(&one, true), .inode = inode,
           .valid = SETATTR_MODE, .mode = 0600);
    struct answer *a = ask(MSG_meta_setattr, &body);
    return a->status != 0 ? a->status : DECODE(meta_entry_r, a, ret);
}

static void shift_walls_s(int64_t seconds)
{
    for (unsigned i = 0; i < METAS; i++)
        daemons_host(i)->wall_offset_us = seconds * (int64_t)SECOND;
}

/* R25: the times of files do not follow a small step back. */
static void times_never_run_backwards(void)
{
    struct msg_meta_entry_r first = {.index = 0}, second = {.index = 0};
    begin();
    shift_walls_s(3);
    pause_ms(2000);
    CU_ASSERT_EQUAL(make("early", &first), 0);
    shift_walls_s(0);
    CU_ASSERT_EQUAL(make("late", &second), 0);
    CU_ASSERT_TRUE(second.attr.ctime_ns > first.attr.ctime_ns);
    CU_ASSERT_EQUAL(change_mode(first.attr.inode, &first), 0);
    CU_ASSERT_TRUE(first.attr.ctime_ns > second.attr.ctime_ns);
}

/* ---- R23 ---- */

/* R23: what a leader had proposed when it lost its followers is open. It tells nobody that it
 * failed; asked again with the same number, it happened once. */
static void open_proposals_are_not_failed(void)
{
    enum { COUNT = 20 };
    static struct answer open[COUNT];
    struct msg_status_r before, after;
    begin();
    uint64_t lowest = one.sequence + 1;
    CU_ASSERT_EQUAL_FATAL(status_get(&before), 0);
    for (unsigned i = 0; i < METAS; i++)
        if (i != before.leader - 1)
            daemons_signal(i, SIGSTOP);
    for (unsigned i = 0; i < COUNT; i++)
        make_async("open", lowest, &open[i]);
    pause_ms(5 * ELECTION_MS); /* the leader makes room after twice this */
    for (unsigned i = 0; i < METAS; i++)
        if (i != before.leader - 1)
            daemons_signal(i, SIGCONT);
    for (unsigned i = 0; i < COUNT; i++) {
        wait_answer(&open[i]);
        CU_ASSERT_EQUAL(open[i].status, 0);
        bytes_release(&open[i].body);
    }
    CU_ASSERT_EQUAL_FATAL(status_get(&after), 0);
    CU_ASSERT_EQUAL(after.file_count, before.file_count + COUNT);
    CU_ASSERT_NOT_EQUAL(after.term, before.term); /* it did step down */
}

/* ---- R19, R20 ---- */

/* R19: a leader's first failed sync ends it at once, and it syncs nothing any more; the others go
 * on, and started again it is one of them. */
static void failed_sync_ends_it(void)
{
    static struct answer made;
    struct msg_meta_entry_r entry;
    begin();
    unsigned leader = daemons_leader();
    fault_begin(leader, DISK_FLUSH, "/log/", EIO);
    make_async("failed", one.sequence + 1, &made);
    CU_ASSERT_EQUAL(daemons_end(leader, CALL_MS), 3);
    CU_ASSERT_EQUAL(fault.hit_count, 1);
    fault_end();
    wait_answer(&made);
    CU_ASSERT_EQUAL(made.status, 0);
    bytes_release(&made.body);
    CU_ASSERT_EQUAL(make("after", &entry), 0);
    daemons_kill(leader, SIGKILL); /* if it is there all the same */
    daemons_start(leader);
    (void)daemons_leader();
}

static void remove_segment(void *host, const char *path)
{
    if (strstr(path, "/log/log-"))
        files_remove(host, path);
}

static void empty_segment(void *host, const char *path)
{
    if (strstr(path, "/log/log-"))
        files_write(host, path, slice_str(""));
}

static void remove_identity(void *host, const char *path)
{
    if (strstr(path, "/log/identity"))
        files_remove(host, path);
}

static void move_segment(void *host, const char *path)
{
    if (strstr(path, "/log/log-"))
        files_move(host, path, DAEMON_DATA "/moved");
}

/* The open file keeps a name, as it does when a copy of the directory is mounted over it. */
static void swap_vote(void *host, const char *path)
{
    if (!strstr(path, "/log/vote"))
        return;
    files_move(host, path, DAEMON_DATA "/moved");
    files_copy(host, DAEMON_DATA "/moved", host, path);
}

static void add_path(void *paths, const char *path)
{
    bytes_append(paths, path, strlen(path) + 1);
}

/* Like files_walk, for a function that removes files. */
static void harm_each(struct host *host, const char *top, files_fn *harm)
{
    struct bytes paths = {0};
    files_walk(host, top, add_path, &paths);
    for (size_t at = 0; at < paths.size; at += strlen((char *)paths.data + at) + 1)
        harm(host, (char *)paths.data + at);
    bytes_release(&paths);
}

static void expect_end_by(files_fn *harm)
{
    struct msg_meta_entry_r entry;
    begin();
    unsigned leader = daemons_leader();
    struct host *host = daemons_host(leader);
    harm_each(host, DAEMON_DATA "/log", harm);
    CU_ASSERT_EQUAL(daemons_end(leader, CALL_MS), 3);
    CU_ASSERT_TRUE(daemons_has_said(leader, "a file of the log was deleted"));
    CU_ASSERT_EQUAL(make("after", &entry), 0);
    daemons_kill(leader, SIGKILL); /* if it is there all the same */
    files_remove(host, DAEMON_DATA);
    daemons_start(leader);
    daemons_wait_all_up();
}

/* R19: a metaserver whose log was deleted under it ends, even while nothing is written. */
static void removed_log_ends_it(void)
{
    expect_end_by(remove_segment);
    expect_end_by(empty_segment);
    expect_end_by(remove_identity);
    expect_end_by(move_segment);
    expect_end_by(swap_vote);
}

static void count_file(void *count, const char *path)
{
    *(unsigned *)count += strstr(path, ".ckpt") != NULL;
}

static void remove_checkpoint(void *host, const char *path)
{
    if (strstr(path, ".ckpt"))
        files_remove(host, path);
}

static void removed_files_are_written_again(void)
{
    unsigned count = 0;
    begin();
    CU_ASSERT_EQUAL(ask(MSG_meta_checkpoint, &(struct bytes){0})->status, 0);
    struct host *host = daemons_host(daemons_leader());
    files_remove(host, DAEMON_DATA "/member");
    harm_each(host, DAEMON_DATA "/checkpoints", remove_checkpoint);
    pause_ms(3000);
    files_walk(host, DAEMON_DATA "/checkpoints", count_file, &count);
    CU_ASSERT_TRUE(count > 0);
    CU_ASSERT_TRUE(files_size(host, DAEMON_DATA "/member") > 0);
}

/* R20: a leader whose disk hangs makes room, though it could still send heartbeats. */
static void hung_disk_makes_room(void)
{
    static struct answer made;
    begin();
    struct reign before = reign_now();
    fault_begin(before.leader, DISK_FLUSH, "/log/", 0);
    make_async("hung", one.sequence + 1, &made);
    wait_answer(&made);
    CU_ASSERT_EQUAL(made.status, 0);
    bytes_release(&made.body);
    CU_ASSERT_NOT_EQUAL(reign_now().leader, before.leader);
    fault_end();
    begin();
}

CU_TestInfo daemon_fault_tests[] = {
    {"slow_checkpoint", slow_checkpoint},
    {"wall_clock_moves_no_timeout", wall_clock_moves_no_timeout},
    {"times_never_run_backwards", times_never_run_backwards},
    {"open_proposals_are_not_failed", open_proposals_are_not_failed},
    {"failed_sync_ends_it", failed_sync_ends_it},
    {"hung_disk_makes_room", hung_disk_makes_room},
    {"removed_log_ends_it", removed_log_ends_it},
    {"removed_files_are_written_again", removed_files_are_written_again},
    CU_TEST_INFO_NULL};

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {
        {"metaserver/faults", daemons_setup, daemons_teardown, NULL, NULL, daemon_fault_tests},
        {"metaserver/state", daemons_setup, daemons_teardown, NULL, NULL, daemon_state_tests},
        {"metaserver/damage", daemons_setup, daemons_teardown, NULL, NULL, daemon_damage_tests},
        {"metaserver/checkpoints", daemon_checkpoint_setup, daemons_teardown, NULL, NULL,
         daemon_checkpoint_tests},
        {"metaserver/walks", daemon_checkpoint_setup, daemons_teardown, NULL, NULL,
         daemon_walk_tests},
        CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
