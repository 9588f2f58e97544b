/* Waiting for a job, in a process of its own, against a leader that answers by a script: it goes on
 * through silence, tells each thing once, and its exit code is what scripts rely on. */
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "common/base/check.h"
#include "common/net/loop.h"
#include "tests/unit/tools/fake_leader.h"
#include "tests/unit/tools/test_tools.h"
#include "admin/report/job_wait.h"

#include "common/base/banned.h"

/* What the leader says when it is asked for the n-th time; the last one for ever. */
struct answer {
    int error;       /* instead of the rest, */
    unsigned for_ms; /* for so long */
    bool is_gone;    /* the list has other jobs only */
    uint8_t state;
    uint32_t done, left, blocked, lost;
};

static struct leader {
    const struct answer *script;
    unsigned count, asked;
    uint64_t refusing_until_ms;
    int interrupt_after;  /* answers, then SIGINT; 0 = never */
    bool is_replaced;     /* a new disk took the drained one's place */
    bool is_silent;       /* it does not tell its status */
    bool is_new;          /* its first status is from before the heartbeats */
    uint64_t lost_chunks; /* that the heartbeats report */
    uint32_t damaged;     /* files that the last check has found */
    bool json;            /* is wanted of the command, */
    bool is_exact;        /* which is `cairn disk drain`, */
    unsigned patience_ms; /* or `cairn replicas set` when this is not 0 */
} leader;

static const uint8_t target[] = {3, 0, 0, 0};

static void answer_jobs(struct rpc_request *take_request)
{
    unsigned n = leader.asked < leader.count ? leader.asked : leader.count - 1;
    const struct answer *a = &leader.script[n];
    if (a->error && leader.refusing_until_ms == 0)
        leader.refusing_until_ms = loop_now_ms() + a->for_ms;
    if (!a->error || loop_now_ms() >= leader.refusing_until_ms)
        leader.asked++;
    if (a->error) {
        rpc_reply_error(take_request, a->error, "an election", NULL);
        return;
    }
    struct rec_job_info job = {.job = a->is_gone ? 99 : 17,
                               .kind = JOB_DRAIN,
                               .state = a->state,
                               .targets = slice_of(target, sizeof target),
                               .slots_done = a->done,
                               .chunks_done = 10ull * a->done,
                               .bytes_done = 1000ull * a->done,
                               .slots_left = a->left,
                               .chunks_left = 10ull * a->left,
                               .bytes_left = 1000ull * a->left,
                               .slots_blocked = a->blocked,
                               .lost = a->lost,
                               .age_ms = 90000};
    struct rec_job_blocked blocked = {.job = 17, .reason = JOB_NO_ROOM, .slots = a->blocked};
    struct msg_job_list_r list = {.jobs = {.count = 1, .items = &job},
                                  .blocked = {.count = a->blocked > 0, .items = &blocked}};
    struct bytes out = {0};
    encode_job_list_r(&out, &list);
    rpc_reply(take_request, MSG_job_list_r, bytes_slice(&out), NULL, 0);
    bytes_release(&out);
}

/* What the servers are like when the job has ended. */
static void answer_status(struct rpc_request *take_request)
{
    struct rec_target_status targets[] = {
        {.target = 3, .name = slice_str("c3"), .state = TARGET_UP, .admin = TARGET_DRAINING},
        {.target = 9, .name = slice_str("c3"), .state = TARGET_UP, .slots = 5}};
    struct rec_note check = {
        .kind = NOTE_FILES_CHECKED, .table_version = 1, .count = leader.damaged};
    struct msg_status_r status = {
        .notes = {.count = 1, .items = &check},
        .targets = {.count = leader.is_replaced ? 2 : 1, .items = targets}};
    struct bytes out = {0};
    if (leader.is_replaced)
        targets[0].state = TARGET_OUT;
    targets[0].may_have_lost = leader.is_new || leader.lost_chunks > 0;
    targets[0].figures.lost_chunks = leader.is_new ? 0 : leader.lost_chunks;
    leader.is_new = false;
    encode_status_r(&out, &status);
    rpc_reply(take_request, MSG_status_r, bytes_slice(&out), NULL, 0);
    bytes_release(&out);
}

static void answer(struct rpc_request *take_request)
{
    if (take_request->code == MSG_job_list)
        answer_jobs(take_request);
    else if (take_request->code == MSG_status && !leader.is_silent)
        answer_status(take_request);
    else
        rpc_reply_error(take_request, -ERR_NOT_SUPPORTED, "not here", NULL);
}

static bool shall_interrupt(void)
{
    return leader.interrupt_after && leader.asked >= (unsigned)leader.interrupt_after;
}

static int follow(const char *address)
{
    struct client_options options = {
        .cluster = address, .no_session = true, .no_cache = true, .deadline_ms = 3000};
    static const char *const names[] = {"c3"};
    struct rec_target_status one = {
        .target = 3, .name = slice_str("c3"), .address = slice_str("h3:1")};
    struct msg_status_r status, s = {.targets = {.count = 1, .items = &one}};
    struct target_set set;
    struct bytes bytes = {0};
    struct job_wait wait = {.status = &status,
                            .set = &set,
                            .words = {names, 1, leader.is_exact},
                            .job = 17,
                            .kind = JOB_DRAIN,
                            .json = leader.json};
    struct job_wait copies = {.job = 17,
                              .kind = JOB_COPIES,
                              .path = "/db",
                              .request = {.copies = 3},
                              .patience_ms = leader.patience_ms};
    char why[BLOCKING_WHY_SIZE];
    encode_status_r(&bytes, &s);
    CHECK(decode_status_r(bytes_slice(&bytes), &status) == 0);
    CHECK(targets_choose(&status, names, 1, false, &set, NULL) == 0);
    if (blocking_start(&options, &wait.client, why) != 0)
        return 99;
    copies.client = wait.client;
    return job_wait(leader.patience_ms ? &copies : &wait);
}

/* Runs it to its end against `how`; its status as of waitpid. */
static int run_with(struct leader how, bool json)
{
    leader = how;
    leader.json = json;
    return fake_leader_run(&(struct fake_leader){answer, follow, shall_interrupt});
}

static int run(const struct answer *script, unsigned count, bool json, int interrupt_after)
{
    return run_with(
        (struct leader){.script = script, .count = count, .interrupt_after = interrupt_after},
        json);
}

static unsigned count_of(const char *text, const char *what)
{
    unsigned count = 0;
    for (const char *at = text; (at = strstr(at, what)) != NULL; at += strlen(what))
        count++;
    return count;
}

/* An election and a leader that knows less make it wait, not end; exit 0 is said to be
 * safe. */
static void done_is_safe(void)
{
    static const struct answer script[] = {
        {.state = JOB_RUNNING, .done = 10, .left = 90},
        {.error = -ERR_BUSY, .for_ms = 7000},
        {.state = JOB_RUNNING, .done = 9, .left = 91},
        {.state = JOB_DONE, .done = 100},
    };
    int status = run(script, sizeof script / sizeof script[0], false, 0);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    CU_ASSERT_STRING_EQUAL(
        fake_out, "done: 1,000 chunks (97.6 KiB) moved and verified in 1m30s.  c3 holds no needed "
                  "data: SAFE TO POWER OFF\nnext: cairn server remove c3\n");
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "d-17 drain c3  10%"));
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "d-17 drain c3  100%"));
    CU_ASSERT_EQUAL(count_of(fake_err, "does not respond"), 1);
    CU_ASSERT_EQUAL(count_of(fake_err, "responds again"), 1);
}

/* Scripts read the targets of the plan and of the end in one way. */
static void done_names_its_targets(void)
{
    static const struct answer script[] = {{.state = JOB_DONE, .done = 100}};
    int status = run(script, 1, true, 0);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_GOOD);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_out, "\"targets\":[\"c3\"],\"safe_to_power_off\":true"));
}

/* A disk that took the place of the drained one holds data: nobody may switch that server off.
 * What cannot be looked at is not called safe. */
static void replaced_disk_is_not_safe(void)
{
    static const struct answer script[] = {{.state = JOB_DONE, .done = 100}};
    struct leader replaced = {.script = script, .count = 1, .is_replaced = true};
    int status = run_with(replaced, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_PARTIAL);
    CU_ASSERT_EQUAL(count_of(fake_out, "SAFE TO"), 0);
    CU_ASSERT_EQUAL(count_of(fake_out, "server remove"), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "c3 is NOT safe to power off"));
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cairn server drain c3 --wait"));
    status = run_with(replaced, true);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_PARTIAL);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_out, "\"safe_to_power_off\":false"));
    status = run_with((struct leader){.script = script, .count = 1, .is_silent = true}, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_ERROR);
    CU_ASSERT_EQUAL(count_of(fake_out, "SAFE TO"), 0);
}

/* D32: a new leader cannot tell whether chunks are lost. The verdict waits until it can. */
static void new_leader_is_asked_again(void)
{
    static const struct answer script[] = {{.state = JOB_DONE, .done = 100}};
    struct leader how = {.script = script, .count = 1, .is_new = true};
    int status = run_with(how, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_GOOD);
    CU_ASSERT_EQUAL(count_of(fake_out, "SAFE TO POWER OFF"), 1);
    how.lost_chunks = 1;
    status = run_with(how, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_PARTIAL);
    CU_ASSERT_EQUAL(count_of(fake_out, "SAFE TO"), 0);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_out, "the cluster has 1 lost chunk"));
}

/* D32: no target reports a chunk whose file and index entry are both gone. */
static void damage_forbids_erasing(void)
{
    static const struct answer script[] = {{.state = JOB_DONE, .done = 100}};
    int status = run_with((struct leader){.script = script, .count = 1, .damaged = 1}, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_GOOD);
    CU_ASSERT_EQUAL(count_of(fake_out, "no needed data"), 0);
    CU_ASSERT_EQUAL(count_of(fake_out, "server remove"), 0);
    CU_ASSERT_EQUAL(count_of(fake_out, "do not erase"), 1);
}

/* Events for scripts; what is blocked is told when it changes, and once. */
static void events_are_lines(void)
{
    static const struct answer script[] = {
        {.state = JOB_RUNNING, .done = 40, .left = 60, .blocked = 2},
        {.state = JOB_PAUSED, .done = 30, .left = 200, .blocked = 2},
        {.state = JOB_RUNNING, .done = 50, .left = 50},
        {.state = JOB_CANCELLED, .done = 50},
    };
    int status = run(script, sizeof script / sizeof script[0], true, 0);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_CANCELLED);
    CU_ASSERT_EQUAL(count_of(fake_out, "\"event\":\"progress\""), 3);
    CU_ASSERT_EQUAL(count_of(fake_out, "\"percent\":40.0"), 2);
    CU_ASSERT_EQUAL(count_of(fake_out, "\"percent\":50.0"), 1);
    CU_ASSERT_EQUAL(count_of(fake_out, "\"reason\":\"no_room\""), 1);
    CU_ASSERT_EQUAL(count_of(fake_out, "are full\",\"shards\":2"), 1);
    CU_ASSERT_PTR_NOT_NULL(
        strstr(fake_out, "{\"event\":\"done\",\"job\":\"d-17\",\"state\":\"cancelled\"}\n"));
    CU_ASSERT_STRING_EQUAL(fake_err, "");
}

/* Others cancelled it. What its servers are now is asked; without an answer nothing is said of it.
 */
static void cancelled_says_what_is(void)
{
    static const struct answer script[] = {{.state = JOB_CANCELLED, .done = 5}};
    int status = run(script, 1, false, 0);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_CANCELLED);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "d-17 was cancelled: c3 stays drained; 50 chunks"));
    status = run_with((struct leader){.script = script, .count = 1, .is_silent = true}, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_CANCELLED);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "d-17 was cancelled: 50 chunks"));
}

/* A job that is not in the list any more is not called done; nor is one of a leader that does not
 * know jobs. */
static void unknown_is_not_done(void)
{
    static const struct answer gone[] = {{.state = JOB_RUNNING, .done = 1, .left = 9},
                                         {.state = JOB_DONE, .is_gone = true}};
    static const struct answer unknown[] = {{.error = -ERR_NOT_SUPPORTED}};
    int status = run(gone, 2, false, 0);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_ERROR);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "d-17 is no longer in the job list"));
    CU_ASSERT_STRING_EQUAL(fake_out, "");
    status = run(unknown, 1, false, 0);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_ERROR);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cannot get the progress of d-17"));
    CU_ASSERT_STRING_EQUAL(fake_out, "");
}

/* Ctrl-C ends the command at once, as scripts expect it, and says how to go on. */
static void interrupt_leaves_the_job(void)
{
    static const struct answer script[] = {{.state = JOB_RUNNING, .done = 40, .left = 60}};
    int status = run(script, 1, false, 2);
    CU_ASSERT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGINT);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "d-17 continues without this command"));
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cairn server drain c3 --wait"));
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cairn job cancel d-17"));
}

/* A drain of one disk is gone on with as that: the name of a server's first disk is the server's,
 * too. */
static void a_disk_is_followed_as_one(void)
{
    static const struct answer running[] = {{.state = JOB_RUNNING, .done = 40, .left = 60}};
    static const struct answer gone[] = {{.state = JOB_DONE, .is_gone = true}};
    static const struct answer done[] = {{.state = JOB_DONE, .done = 100}};
    (void)run_with(
        (struct leader){.script = running, .count = 1, .interrupt_after = 2, .is_exact = true},
        false);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cairn disk drain c3 --wait"));
    (void)run_with((struct leader){.script = gone, .count = 1, .is_exact = true}, false);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cairn disk drain"));
    CU_ASSERT_PTR_NULL(strstr(fake_err, "power off"));
    (void)run_with((struct leader){.script = done, .count = 1, .is_exact = true}, false);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_out, "next: cairn disk remove c3\n"));
}

/* `cairn replicas set` has patience for 3 s, also with a cluster that does not answer. */
static void patience_ends(void)
{
    static const struct answer silent[] = {{.error = -ERR_BUSY, .for_ms = 15000},
                                           {.state = JOB_RUNNING, .done = 1, .left = 9}};
    static const struct answer gone[] = {{.state = JOB_DONE, .is_gone = true}};
    uint64_t begun_ms = loop_now_ms();
    int status =
        run_with((struct leader){.script = silent, .count = 2, .patience_ms = 1000}, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_GOOD);
    CU_ASSERT_TRUE(loop_now_ms() - begun_ms < 12000);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_out, "job r-17 converts existing files in the background"));
    (void)run_with((struct leader){.script = gone, .count = 1, .patience_ms = 1000}, false);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_err, "cairn replicas get cairn:/db"));
}

/* Scripts hear that not all files have what was asked for. */
static void lost_files_are_told(void)
{
    static const struct answer script[] = {{.state = JOB_DONE, .done = 7, .lost = 2}};
    int status =
        run_with((struct leader){.script = script, .count = 1, .patience_ms = 1000}, false);
    CU_ASSERT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_PARTIAL);
    CU_ASSERT_PTR_NOT_NULL(strstr(fake_out, "/db: 7 existing files got 3 replicas"));
    CU_ASSERT_PTR_NOT_NULL(
        strstr(fake_err, "/db: 2 files were left unchanged, because no server has all"));
}

#define TESTS(T)                 \
    T(done_is_safe)              \
    T(done_names_its_targets)    \
    T(replaced_disk_is_not_safe) \
    T(new_leader_is_asked_again) \
    T(damage_forbids_erasing)    \
    T(events_are_lines)          \
    T(cancelled_says_what_is)    \
    T(unknown_is_not_done)       \
    T(a_disk_is_followed_as_one) \
    T(patience_ends)             \
    T(lost_files_are_told)       \
    T(interrupt_leaves_the_job)
CU_TestInfo tests_job_wait[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
