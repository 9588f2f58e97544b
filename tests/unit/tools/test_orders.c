/* Orders of an operator, run as commands against a made-up leader: what is asked of it, and what
 * they advise. Whoever follows an advice must not do more than was meant. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "common/base/check.h"
#include "common/wire/codec.h"
#include "tests/unit/tools/fake_leader.h"
#include "tests/unit/tools/test_tools.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

enum { TARGETS = 8, JOBS = 3, WORDS = 16, ASKED_MAX = 512 };

/* c1 has the disks c1, c1.2 and c1.3; c2 and c3 have one. */
static struct rec_target_status targets[TARGETS];
static struct rec_job_info infos[JOBS];
static unsigned target_count, job_count;
static char asked[ASKED_MAX]; /* "remove 3;admin 0 1 2;" */
static int refusal;           /* the answer to what changes something */

static void setup(void)
{
    static const char *const names[] = {"c1", "c1.2", "c1.3", "c2", "c3"};
    static const char *const hosts[] = {"h1", "h1", "h1", "h2", "h3"};
    target_count = 5;
    job_count = 0;
    refusal = 0;
    memset(targets, 0, sizeof targets);
    memset(infos, 0, sizeof infos);
    for (unsigned i = 0; i < target_count; i++)
        targets[i] = (struct rec_target_status){.target = i + 1,
                                                .name = slice_str(names[i]),
                                                .address = slice_str(hosts[i]),
                                                .host = slice_str(hosts[i]),
                                                .state = TARGET_UP,
                                                .slots = 10};
}

/* A drain of the targets first to last; each of them a digit. */
static void add_job(uint32_t number, uint8_t state, unsigned first, unsigned last)
{
    static uint8_t lists[JOBS][4 * TARGETS];
    uint8_t *list = lists[job_count];
    memset(list, 0, sizeof lists[0]);
    for (unsigned i = first; i <= last; i++)
        list[4 * (i - first)] = (uint8_t)i;
    infos[job_count++] =
        (struct rec_job_info){.job = number,
                              .kind = JOB_DRAIN,
                              .state = state,
                              .targets = slice_of(list, 4 * (size_t)(last - first + 1))};
}

/* ---- the leader ---- */

static void __attribute__((format(printf, 1, 2))) note(const char *format, ...)
{
    size_t at = strlen(asked);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(asked + at, sizeof asked - at, format, args);
    va_end(args);
}

static void note_targets(const struct wire_list *list)
{
    struct rec_target_ref ref;
    struct slice cursor = list->raw;
    while (rec_target_ref_next(&cursor, &ref))
        note(" %u", ref.target);
    note(";");
}

/* Notes what is to be changed; false when it is something else. */
static bool take_order(const struct rpc_request *request)
{
    struct msg_target_remove gone;
    struct msg_target_admin admin;
    struct msg_job_set set;
    struct slice body = request->body;
    if (request->code == MSG_target_remove && decode_target_remove(body, &gone) == 0) {
        note("%s", gone.data_loss ? "forget" : "remove");
        note_targets(&gone.targets);
    } else if (request->code == MSG_target_admin && decode_target_admin(body, &admin) == 0) {
        note("admin %u:", admin.admin);
        note_targets(&admin.targets);
    } else if (request->code == MSG_job_set && decode_job_set(body, &set) == 0) {
        note("job %u %u;", set.job, set.action);
        for (unsigned i = 0; i < job_count; i++)
            if (infos[i].job == set.job)
                refusal = infos[i].state == JOB_DONE ? -ERR_REFUSED : 0;
    } else {
        return false;
    }
    return true;
}

static void answer(struct rpc_request *take_request)
{
    struct bytes out = {0};
    uint16_t code = MSG_done_r;
    if (take_request->code == MSG_status) {
        code = MSG_status_r;
        encode_status_r(
            &out, &(struct msg_status_r){.targets = {.count = target_count, .items = targets}});
    } else if (take_request->code == MSG_job_list) {
        code = MSG_job_list_r;
        encode_job_list_r(&out,
                          &(struct msg_job_list_r){.jobs = {.count = job_count, .items = infos}});
    } else if (take_request->code == MSG_job_plan) {
        code = MSG_job_plan_r;
        encode_job_plan_r(&out, &(struct msg_job_plan_r){.is_good = 1});
    } else if (take_request->code == MSG_job_start) {
        code = MSG_job_start_r;
        note("start;");
        encode_job_start_r(&out, &(struct msg_job_start_r){.job = 99});
    } else if (!take_order(take_request)) {
        rpc_reply_error(take_request, -ERR_NOT_SUPPORTED, "not here", NULL);
        return;
    } else if (refusal) {
        rpc_reply_error(take_request, refusal, "it does not like to", NULL);
        return;
    } else {
        encode_done_r(&out, &(struct msg_done_r){0});
    }
    rpc_reply(take_request, code, bytes_slice(&out), NULL, 0);
    bytes_release(&out);
}

/* ---- the command ---- */

static struct {
    command_fn *run;
    const char *const *words;
} order;

/* The options of all of them: the real tables are in main.c. */
static const struct command any = {.harm = "do harm",
                                   .name = "any",
                                   .words_max = WORDS,
                                   .options = {OPTION_CLUSTER,
                                               OPTION_OUTPUT,
                                               {"wait", 'w', OPTION_SWITCH, NULL, ""},
                                               {"dry-run", 'n', OPTION_SWITCH, NULL, ""},
                                               {"bwlimit", 0, OPTION_VALUE, "", ""},
                                               {"accept-degraded", 0, OPTION_SWITCH, NULL, ""},
                                               {"yes", 'y', OPTION_SWITCH, NULL, ""},
                                               {"for", 0, OPTION_VALUE, "", ""},
                                               {"off", 0, OPTION_SWITCH, NULL, ""},
                                               {"data-loss", 0, OPTION_SWITCH, NULL, ""}}};

static int command(const char *address)
{
    static char texts[WORDS][64];
    const char *words[WORDS + 1];
    char *argv[WORDS + 1] = {texts[0], texts[1], texts[2]};
    int argc = 3;
    struct arguments a;
    bool help;
    (void)snprintf(texts[1], sizeof texts[1], "--cluster");
    (void)snprintf(texts[2], sizeof texts[2], "%s", address);
    for (; order.words[argc - 3] && argc < WORDS; argc++) {
        (void)snprintf(texts[argc], sizeof texts[argc], "%s", order.words[argc - 3]);
        argv[argc] = texts[argc];
    }
    CHECK(arguments_parse(&any, argc, argv, words, &a, &help, NULL) == 0);
    return order.run(&a);
}

/* Its exit code; -1 when a signal ended it. */
static int give(command_fn *run, const char *const *words)
{
    order.run = run;
    order.words = words;
    asked[0] = '\0';
    int status = fake_leader_run(&(struct fake_leader){answer, command, NULL});
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}
#define GIVE(run, ...) give(run, (const char *const[]){__VA_ARGS__, NULL})

static bool says(const char *text)
{
    return strstr(fake_out, text) != NULL || strstr(fake_err, text) != NULL;
}

/* The name of a server's first disk is the server's, too. */
static void a_disk_stays_a_disk(void)
{
    setup();
    add_job(17, JOB_RUNNING, 1, 1);
    CU_ASSERT_EQUAL(GIVE(command_target_drain.run, "c1"), EXIT_GOOD);
    CU_ASSERT_TRUE(says("(already running)"));
    CU_ASSERT_TRUE(says("cairn disk drain c1 --wait"));
    CU_ASSERT_FALSE(says("cairn server"));
}

/* Of a dead disk in a server that is up the last copies can be given up, and of no other. */
static void a_dead_disk_is_forgotten(void)
{
    setup();
    CU_ASSERT_EQUAL(GIVE(command_target_forget.run, "c1", "--data-loss", "--yes"), EXIT_REFUSED);
    CU_ASSERT_TRUE(says("cairn disk drain c1"));
    targets[0].state = TARGET_DOWN;
    CU_ASSERT_EQUAL(GIVE(command_target_forget.run, "c1"), EXIT_USAGE);
    CU_ASSERT_TRUE(says("cairn disk forget c1 --data-loss"));
    CU_ASSERT_FALSE(says("cairn server"));
    CU_ASSERT_STRING_EQUAL(asked, "");
    CU_ASSERT_EQUAL(GIVE(command_target_forget.run, "c1", "--data-loss", "--yes"), EXIT_GOOD);
    CU_ASSERT_STRING_EQUAL(asked, "forget 1;");
    CU_ASSERT_EQUAL(GIVE(command_server_forget.run, "c1", "--data-loss", "--yes"), EXIT_REFUSED);
    CU_ASSERT_TRUE(says("cairn disk forget c1 --data-loss"));
    refusal = -ERR_REFUSED;
    CU_ASSERT_EQUAL(GIVE(command_target_remove.run, "c1"), EXIT_REFUSED);
    CU_ASSERT_TRUE(says("cairn disk drain c1"));
    CU_ASSERT_TRUE(says("cairn disk forget c1 --data-loss"));
    CU_ASSERT_FALSE(says("cairn server"));
}

static int run_by_table(const struct arguments *a)
{
    char *argv[] = {(char[]){"cairn"},
                    (char[]){"pause"},
                    (char[]){"-C"},
                    (char *)(uintptr_t)option_text(a, "cluster"),
                    (char *)(uintptr_t)a->words[0],
                    (char *)(uintptr_t)a->words[1]};
    return command_run((const struct command *const[]){&command_job_pause, NULL}, "cairn", 6, argv);
}

/* "Refused" means that nothing has changed, in whichever order the words come. */
static void a_change_is_no_refusal(void)
{
    setup();
    add_job(17, JOB_RUNNING, 1, 1);
    add_job(18, JOB_DONE, 4, 4);
    CU_ASSERT_EQUAL(GIVE(run_by_table, "d-18", "d-18"), EXIT_REFUSED);
    CU_ASSERT_FALSE(says("in part"));
    CU_ASSERT_EQUAL(GIVE(run_by_table, "d-17", "d-18"), EXIT_PARTIAL);
    CU_ASSERT_EQUAL(GIVE(run_by_table, "d-18", "d-17"), EXIT_PARTIAL);
    CU_ASSERT_TRUE(says("in part"));
}

/* A server that is empty before its job has ended is waited for: cancelled or forgotten it would
 * undo the drain. */
static void a_drain_is_not_undone(void)
{
    setup();
    refusal = -ERR_REFUSED;
    targets[4].slots = 0;
    add_job(17, JOB_RUNNING, 4, 5);
    CU_ASSERT_EQUAL(GIVE(command_server_remove.run, "c3"), EXIT_REFUSED);
    CU_ASSERT_TRUE(says("d-17"));
    CU_ASSERT_FALSE(says("server drain c3"));
    CU_ASSERT_FALSE(says("forget"));
    infos[0].state = JOB_PAUSED;
    CU_ASSERT_EQUAL(GIVE(command_server_remove.run, "c3"), EXIT_REFUSED);
    CU_ASSERT_TRUE(says("cairn job resume d-17"));
    CU_ASSERT_FALSE(says("wait until"));
    job_count = 0; /* what it held is being made anew */
    CU_ASSERT_EQUAL(GIVE(command_server_remove.run, "c3"), EXIT_REFUSED);
    CU_ASSERT_TRUE(says("it does not like to"));
    CU_ASSERT_FALSE(says("forget"));
}

/* What runs already is followed, also when the server got a disk since; a paused one is called so,
 * and a drain of other servers is another one. */
static void a_running_drain_is_found(void)
{
    setup();
    add_job(17, JOB_PAUSED, 1, 2);
    CU_ASSERT_EQUAL(GIVE(command_server_drain.run, "c1"), EXIT_GOOD);
    CU_ASSERT_STRING_EQUAL(asked, "");
    CU_ASSERT_TRUE(says("d-17 (paused"));
    CU_ASSERT_TRUE(says("cairn job resume d-17"));
    CU_ASSERT_FALSE(says("already running"));
    CU_ASSERT_TRUE(says("1 disk"));
    CU_ASSERT_EQUAL(GIVE(command_server_drain.run, "c1", "c2"), EXIT_GOOD);
    CU_ASSERT_STRING_EQUAL(asked, "start;");
    CU_ASSERT_EQUAL(GIVE(command_target_drain.run, "c1", "c1.2", "c1.3"), EXIT_GOOD);
    CU_ASSERT_STRING_EQUAL(asked, "start;");
    CU_ASSERT_EQUAL(GIVE(command_server_drain.run, "c1.2"), EXIT_GOOD);
    CU_ASSERT_STRING_EQUAL(asked, "start;");
}

/* A disk that is being drained stays so when its server is back. */
static void maintenance_ends_where_it_was(void)
{
    setup();
    targets[0].admin = targets[1].admin = TARGET_MAINTENANCE;
    targets[2].admin = TARGET_DRAINING;
    CU_ASSERT_EQUAL(GIVE(command_server_maintenance.run, "c1", "c2", "--off"), EXIT_GOOD);
    CU_ASSERT_STRING_EQUAL(asked, "admin 0: 1 2;");
    CU_ASSERT_EQUAL(GIVE(command_server_maintenance.run, "c2", "--off"), EXIT_NOTHING);
    CU_ASSERT_STRING_EQUAL(asked, "");
}

/* One that cannot be changed does not hold up the others. */
static void each_job_is_changed(void)
{
    setup();
    add_job(17, JOB_RUNNING, 4, 4);
    CU_ASSERT_EQUAL(GIVE(command_job_pause.run, "d-9", "d-17"), EXIT_NOT_FOUND);
    CU_ASSERT_STRING_EQUAL(asked, "job 17 2;");
}

/* Whom a job drained that was cancelled long ago may be drained by another one now. */
static void a_job_is_cancelled_once(void)
{
    setup();
    add_job(18, JOB_RUNNING, 4, 4);
    add_job(17, JOB_CANCELLED, 4, 4);
    CU_ASSERT_EQUAL(GIVE(command_job_cancel.run, "d-17"), EXIT_NOTHING);
    CU_ASSERT_FALSE(says("active again"));
    CU_ASSERT_EQUAL(GIVE(command_job_cancel.run, "d-18"), EXIT_GOOD);
    CU_ASSERT_TRUE(says("c2 is active again"));
    CU_ASSERT_STRING_EQUAL(asked, "job 18 4;");
}

/* A disk that was drained before is not called active, also when all of its server were in the job.
 */
static void a_drained_disk_stays_so(void)
{
    setup();
    targets[2].admin = TARGET_DRAINING;
    add_job(18, JOB_RUNNING, 1, 3);
    CU_ASSERT_EQUAL(GIVE(command_job_cancel.run, "d-18"), EXIT_GOOD);
    CU_ASSERT_TRUE(says("d-18: c1 c1.2 are active again; c1.3 stays drained; 0 chunks"));
    targets[2].admin = TARGET_ACTIVE;
    CU_ASSERT_EQUAL(GIVE(command_job_cancel.run, "d-18"), EXIT_GOOD);
    CU_ASSERT_TRUE(says("d-18: c1 is active again; 0 chunks"));
}

#define TESTS(T)                     \
    T(a_disk_stays_a_disk)           \
    T(a_dead_disk_is_forgotten)      \
    T(a_change_is_no_refusal)        \
    T(a_drain_is_not_undone)         \
    T(a_running_drain_is_found)      \
    T(maintenance_ends_where_it_was) \
    T(each_job_is_changed)           \
    T(a_job_is_cancelled_once)       \
    T(a_drained_disk_stays_so)
CU_TestInfo tests_orders[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
