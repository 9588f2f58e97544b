/* Rates of jobs, measured and allowed, and refusals in words: what the leader works out from the
 * state, without a daemon. */
#include "common/ring/ring.h"
#include "metaserver/mover/copy_tasks.h"
#include "metaserver/mover/job_rates.h"
#include "metaserver/jobs/jobs_text.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { TARGETS = 6, SHARDS = 8, COPIES = 2 };

static struct machine m;
static struct pace pace;

static const struct shard *shard_of(uint32_t shard)
{
    return shard_table_shard(fs_shard_table(m.fs), COPIES, shard);
}

static uint32_t source_of(uint32_t shard)
{
    struct chain_view c = shard_table_chain(fs_shard_table(m.fs), COPIES, shard);
    return c.member[c.insync_count - 1];
}

/* Six targets with a table; 5 and 6 are one server. */
static void start(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    for (uint8_t i = 1; i <= TARGETS; i++) {
        char name[8];
        CHECK(snprintf(name, sizeof name, "c%u", i) > 0);
        CU_ASSERT_EQUAL(
            APPLY(&m, target_register, .uuid = {{i}}, .incarnation = 1, .name = slice_str(name),
                  .address = i < 5 ? slice_str(name) : S("both"), .host = slice_str(name)),
            0);
    }
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = COPIES), 0);
    pace = (struct pace){.sources = NULL};
}

static void stop(void)
{
    pace_release(&pace);
    machine_stop(&m);
}

static void drain(uint32_t target, uint64_t rate_max)
{
    struct rec_target_ref ref = {.target = target};
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_DRAIN, .rate_max = rate_max,
                          .targets = {.count = 1, .items = &ref}),
                    0);
}

static void move(uint32_t shard, uint32_t from, uint32_t to)
{
    struct rec_slot_change c = {COPIES, shard, shard_of(shard)->epoch, from, to};
    CU_ASSERT_EQUAL(APPLY(&m, shard_change, {.count = 1, .items = &c}), 0);
}

/* A target that is no member. */
static uint32_t stranger(uint32_t shard)
{
    enum slot_state state;
    uint32_t id = 1;
    while (shard_has_member(shard_of(shard), COPIES, id, &state))
        id++;
    return id;
}

/* The n-th shard of which it has a slot. */
static uint32_t held(uint32_t target, unsigned n)
{
    enum slot_state state;
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        if (shard_has_member(shard_of(shard), COPIES, target, &state) && n-- == 0)
            return shard;
    CU_FAIL_FATAL("it has fewer slots");
    return 0;
}

/* Bytes over the time that was seen, over 30 s at most, and nothing for a job that has ended. */
static void windowed_rate(void)
{
    start();
    drain(1, 0);
    uint32_t shard = held(1, 0);
    move(shard, 1, stranger(shard));
    uint32_t source = source_of(shard);
    for (uint64_t ms = 0; ms <= 10000; ms += 500) {
        pace_look(&pace, m.fs, 100000 + ms);
        if (ms == 0)
            CU_ASSERT_EQUAL(pace_rate(&pace, 1, 100000), 0);
        pace_sent(&pace, source, 500);
        pace_sent(&pace, 4711, 99999); /* nobody */
    }
    /* The last 500 are newer than the last look, and count. */
    CU_ASSERT_EQUAL(pace_rate(&pace, 1, 110000), 21 * 500 / 10);
    for (uint64_t ms = 10500; ms <= 60000; ms += 500)
        pace_look(&pace, m.fs, 100000 + ms); /* nothing is sent any more */
    CU_ASSERT_EQUAL(pace_rate(&pace, 1, 160000), 0);
    pace_sent(&pace, source, 3000);
    CU_ASSERT_EQUAL(pace_rate(&pace, 1, 160000), 3000 / 30);
    CU_ASSERT_EQUAL(pace_rate(&pace, 2, 160000), 0);
    CU_ASSERT_EQUAL(APPLY(&m, job_set, .job = 1, .action = JOB_CANCEL), 0);
    pace_look(&pace, m.fs, 160100);
    CU_ASSERT_EQUAL(pace_rate(&pace, 1, 160100), 0);
    stop();
}

static void offline(uint32_t target)
{
    struct rec_target_life life = {.target = target, .incarnation = 1};
    CU_ASSERT_EQUAL(APPLY(&m, target_offline, {.count = 1, .items = &life}), 0);
}

/* A job's rate is shared by its sources; one that repairs is held to no job's rate, and what it
 * sends counts for the job by the number of shards. */
static void shared_rate(void)
{
    start();
    drain(1, 1000);
    uint32_t first = held(1, 0), second = held(1, 1);
    move(first, 1, stranger(first));
    pace_look(&pace, m.fs, 1000);
    uint32_t a = source_of(first);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, a), 1000);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, a == 2 ? 3 : 2), 500); /* should it begin to send */
    move(second, 1, stranger(second));
    pace_look(&pace, m.fs, 1100);
    uint32_t b = source_of(second);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, a), a == b ? 1000 : 500);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, b), a == b ? 1000 : 500);
    CU_ASSERT_EQUAL(APPLY(&m, job_set, .job = 1, .action = JOB_RATE, .rate_max = 200), 0);
    pace_look(&pace, m.fs, 1200);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, b), a == b ? 200 : 100);
    stop();
}

static void repairs_are_not_held(void)
{
    start();
    drain(1, 1000);
    /* A shard of 1 to move, and one of its source's with another target that comes back. */
    uint32_t shard = held(1, 0), source = source_of(shard), other = 0;
    move(shard, 1, stranger(shard));
    for (uint32_t n = 0; n < SHARDS && !other; n++) {
        const struct shard *s = shard_of(n);
        bool has_source = s->slot[0].target == source || s->slot[1].target == source;
        uint32_t partner = s->slot[s->slot[0].target == source].target;
        if (n != shard && has_source && partner != shard_of(shard)->move.incoming &&
            !shard_has_in_sync(shard_of(shard), COPIES, partner))
            other = partner;
    }
    CU_ASSERT_NOT_EQUAL_FATAL(other, 0);
    offline(other);
    CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{(uint8_t)other}}, .incarnation = 2,
                          .name = S("x"), .address = S("x"), .host = S("x")),
                    0);
    pace_look(&pace, m.fs, 1000);
    CU_ASSERT_NOT_EQUAL(shard_of(shard)->move.incoming, 0);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, source), 0);
    uint32_t sends = 0;
    for (uint32_t n = 0; n < SHARDS; n++) {
        struct chain_view c = shard_table_chain(fs_shard_table(m.fs), COPIES, n);
        sends += c.member_count > c.insync_count && source_of(n) == source;
    }
    CU_ASSERT_TRUE(sends >= 2);
    pace_sent(&pace, source, sends * 700);
    CU_ASSERT_EQUAL(pace_rate(&pace, 1, 2000), 700);
    stop();
}

static int configure(const char *value)
{
    return APPLY(&m, config_set, .name = S("background_bandwidth"), .value = slice_str(value));
}

/* The policy is per server: targets of one process share it, and the lower limit counts. */
static void policy(void)
{
    start();
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, 1), 0);
    CU_ASSERT_EQUAL(configure("1000"), 0);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, 1), 1000);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, 5), 500);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, 6), 500);
    drain(1, 3000);
    uint32_t shard = held(1, 0);
    move(shard, 1, stranger(shard));
    pace_look(&pace, m.fs, 1000);
    uint32_t source = source_of(shard);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, source), source < 5 ? 1000 : 500);
    CU_ASSERT_EQUAL(configure("100000"), 0);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, source), 3000);
    offline(6);
    CU_ASSERT_EQUAL(APPLY(&m, job_set, .job = 1, .action = JOB_RATE), 0); /* no limit */
    pace_look(&pace, m.fs, 1100);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, 5 == source ? 4 : 5), 100000);
    stop();
}

static const char *explained(struct drain_plan plan)
{
    static struct err_text why;
    while (plan.checks[plan.check_count].check != 0)
        plan.check_count++;
    jobs_explain(fs_shard_table(m.fs), &plan, &why);
    return why.text;
}

/* What is short, of how much, what to do; good checks are not spoken of. */
static void explanations(void)
{
    start();
    CU_ASSERT_STRING_EQUAL(explained((struct drain_plan){
                               .checks = {{JOB_CHECK_SPACE, false, 1979120929996u, 1024, 0, 0},
                                          {JOB_CHECK_SERVERS, true, 2, 3, 0, 0}}}),
                           "1.7 TiB must move, but the other disks can take only 1.0 KiB: add a "
                           "server or drain fewer disks at a time");
    CU_ASSERT_STRING_EQUAL(
        explained((struct drain_plan){.checks = {{JOB_CHECK_SPACE, false, 2048, 1024, 0, 4}}}),
        "2.0 KiB must move, but the other disks can take only 1.0 KiB: wait for c4, which is in "
        "maintenance, "
        "or add a server or drain fewer disks at a time");
    CU_ASSERT_STRING_EQUAL(
        explained((struct drain_plan){.checks = {{JOB_CHECK_SERVERS, false, 3, 2, 0, 0},
                                                 {JOB_CHECK_COPIES, false, 3, 2, 3, 0},
                                                 {JOB_CHECK_COPIES, false, 5, 2, 5, 0}}}),
        "new files with 3 replicas need as many servers, but 2 would remain: add a server; "
        "files with 5 replicas need as many servers, but 2 would remain: add a "
        "server");
    CU_ASSERT_STRING_EQUAL(
        explained((struct drain_plan){.checks = {{JOB_CHECK_ZONES, false, 3, 2, 0, 0},
                                                 {JOB_CHECK_FULLEST, false, 973, 950, 0, 4}}}),
        "the data spans 3 zones, but 2 would remain: add a server in another zone; c4 would be "
        "97.3 "
        "% full: add a server");
    CU_ASSERT_STRING_EQUAL(
        explained((struct drain_plan){.checks = {{JOB_CHECK_LAST_COPY, false, 7, 0, 0, 0}}}),
        "the only up-to-date replica of 7 shards is on a server that is down: start it");
    stop();
}

/* A target may be removed when no shard has it, not even on its way. */
static void removal(void)
{
    struct err_text why = {""};
    char expected[200];
    enum slot_state state;
    unsigned count = 0;
    start();
    for (uint32_t n = 0; n < SHARDS; n++)
        count += shard_has_member(shard_of(n), COPIES, 1, &state);
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), 1, false, &why), -ERR_REFUSED);
    (void)snprintf(expected, sizeof expected,
                   "c1 still holds data of %u shards: drain it first; if it is permanently lost, "
                   "forget it with --data-loss",
                   count);
    CU_ASSERT_STRING_EQUAL(why.text, expected);
    uint32_t shard = held(1, 0);
    uint32_t gone = shard_of(shard)->slot[shard_of(shard)->slot[0].target == 1].target;
    offline(gone);
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), 1, false, &why), -ERR_REFUSED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "including the only up-to-date replica"));
    CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{77}}, .incarnation = 1, .name = S("new"),
                          .address = S("new"), .host = S("new")),
                    0);
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), 7, false, &why), 0);
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), 1, true, &why), -ERR_REFUSED);
    CU_ASSERT_STRING_EQUAL(why.text,
                           "c1 is up, so its data is not lost; drain it, or stop it first");
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), gone, true, &why), 0);
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), 4711, false, &why), 0);
    move(shard = held(1, 0), 1, 7); /* on its way to it */
    CU_ASSERT_EQUAL(jobs_may_remove(fs_shard_table(m.fs), 7, false, &why), -ERR_REFUSED);
    stop();
}

/* ---- what targets copy for jobs of copies ---- */

static struct copy_tasks tasks;

/* Who got it; 0 = nobody, for the reason *ret. */
static uint32_t give(uint64_t file, uint32_t index, uint32_t length, uint64_t rate, int *ret)
{
    struct copy_task task = {.ask = {.id = {file, index, 1},
                                     .layout = COPIES,
                                     .new_layout = 3,
                                     .new_generation = 2,
                                     .length = length},
                             .run = (unsigned)(file % 2),
                             .file = file};
    *ret = copy_tasks_give(&tasks, fs_shard_table(m.fs), &task, rate);
    for (uint32_t id = 1; *ret == 0 && id <= TARGETS; id++) {
        const struct copier *c = copy_tasks_of(&tasks, id, 1);
        if (c && c->tasks[c->count - 1].ask.task == tasks.last)
            return id;
    }
    return 0;
}

static bool is_held_by(uint32_t target, uint64_t file, uint32_t index)
{
    return shard_has_in_sync(shard_of(ring_shard_of_chunk(file, index, SHARDS)), COPIES, target);
}

/* By those that have the chunk and are up, in even shares, until they have enough. */
static void copying_is_shared(void)
{
    int status;
    unsigned given = 0, most = 0, least = COPY_TASKS_MAX;
    start();
    copy_tasks_begin(&tasks, 7);
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 3), 0);
    for (uint32_t i = 0; i < 100; i++) {
        uint32_t target = give(1, i, 100, 0, &status);
        CU_ASSERT_TRUE(target != 0 && is_held_by(target, 1, i));
    }
    CU_ASSERT_EQUAL(tasks.last, ((uint64_t)7 << 32) + 100);
    for (uint32_t id = 1; id <= TARGETS; id++) {
        unsigned count = copy_tasks_of(&tasks, id, 1) ? copy_tasks_of(&tasks, id, 1)->count : 0;
        most = count > most ? count : most;
        least = count < least ? count : least;
    }
    CU_ASSERT_TRUE(least >= 4 && most <= 40);
    while (give(2, 0, 100, 0, &status) != 0)
        given++;
    CU_ASSERT_TRUE(status == -ERR_BUSY && given > COPY_TASKS_MAX / 2);
    copy_tasks_drop(&tasks, 2);
    copy_tasks_drop(&tasks, 1);
    CU_ASSERT_EQUAL(tasks.copiers.count, 0);
    copy_tasks_release(&tasks);
    stop();
}

/* Large chunks go a few at a time, under a low rate one by one; a job's rate is shared by those
 * that copy for it. */
static void copying_is_paced(void)
{
    int status;
    uint64_t rates[RUNS_END] = {1000, 0};
    unsigned given = 0;
    start();
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 3), 0);
    copy_tasks_begin(&tasks, 1);
    uint32_t a = give(2, 0, CHUNK_SIZE, 1000, &status), b = give(2, 0, CHUNK_SIZE, 1000, &status);
    CU_ASSERT_TRUE(a != 0 && b != 0 && a != b);
    CU_ASSERT_EQUAL(give(2, 0, 1, 1000, &status), 0);
    CU_ASSERT_EQUAL(status, -ERR_BUSY);
    CU_ASSERT_EQUAL(copy_tasks_rate(&tasks, a, rates), 500);
    while (give(2, 0, CHUNK_SIZE, 0, &status) != 0)
        given++;
    CU_ASSERT_EQUAL(given, 2); /* two for each */
    CU_ASSERT_EQUAL(configure("1000"), 0);
    pace_look(&pace, m.fs, 1000);
    CU_ASSERT_EQUAL(pace_allowed_copies(&pace, m.fs, 1, true, 500), 500);
    CU_ASSERT_EQUAL(pace_allowed_copies(&pace, m.fs, 1, true, 0), 1000);
    copy_tasks_release(&tasks);
    stop();
}

/* Resyncs and copying have half of the cluster's limit each, while a target does both. */
static void limit_is_halved(void)
{
    start();
    drain(1, 0);
    uint32_t shard = held(1, 0);
    move(shard, 1, stranger(shard));
    uint32_t source = source_of(shard);
    CU_ASSERT_EQUAL(configure("8000"), 0);
    pace_look(&pace, m.fs, 1000);
    uint64_t all = pace_allowed(&pace, m.fs, source);
    CU_ASSERT_EQUAL(pace_allowed_copies(&pace, m.fs, source, true, 0), all / 2);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, source), all / 2);
    (void)pace_allowed_copies(&pace, m.fs, source, false, 0);
    CU_ASSERT_EQUAL(pace_allowed(&pace, m.fs, source), all);
    pace_copied(&pace, 1, 5000);
    CU_ASSERT_EQUAL(pace_rate(&pace, 1, 2000), 5000);
    stop();
}

/* D12: a task has one process, which does it once; whoever is gone, or came anew, has lost its own.
 */
static void lost_copiers_are_found(void)
{
    int status;
    struct copy_task task;
    start();
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 3), 0);
    copy_tasks_begin(&tasks, 1);
    uint32_t target = give(5, 0, 100, 0, &status);
    CU_ASSERT_EQUAL(copy_tasks_find_lost(&tasks, fs_shard_table(m.fs)), 0);
    CU_ASSERT_FALSE(copy_tasks_take(&tasks, target % TARGETS + 1, 1, tasks.last, &task));
    offline(target);
    CU_ASSERT_EQUAL(copy_tasks_find_lost(&tasks, fs_shard_table(m.fs)), 5);
    CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{(uint8_t)target}}, .incarnation = 2,
                          .name = S("x"), .address = S("x"), .host = S("x")),
                    0);
    CU_ASSERT_EQUAL(copy_tasks_find_lost(&tasks, fs_shard_table(m.fs)), 5);
    CU_ASSERT_TRUE(copy_tasks_of(&tasks, target, 1) && !copy_tasks_of(&tasks, target, 2));
    CU_ASSERT_FALSE(copy_tasks_take(&tasks, target, 2, tasks.last, &task));
    CU_ASSERT_TRUE(copy_tasks_take(&tasks, target, 1, tasks.last, &task));
    CU_ASSERT_TRUE(task.file == 5 && task.ask.length == 100);
    CU_ASSERT_FALSE(copy_tasks_take(&tasks, target, 1, tasks.last, &task));
    CU_ASSERT_EQUAL(copy_tasks_find_lost(&tasks, fs_shard_table(m.fs)), 0);
    copy_tasks_release(&tasks);
    stop();
}

/* E22: the member that is away may have newer bytes. */
static void no_parts_beside_a_witness(void)
{
    const uint8_t code = layout_of_code(CLASS_DEFAULT, 2, 1);
    struct copy_task task = {.ask = {.id = {1, 0, 1}, .layout = COPIES, .new_layout = code}};
    start();
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = code), 0);
    const struct shard_table *t = fs_shard_table(m.fs);
    struct slot *late = &t->shards[COPIES][ring_shard_of_chunk(1, 0, SHARDS)].slot[1], was = *late;
    copy_tasks_begin(&tasks, 7);
    late->state = SLOT_OFFLINE;
    CU_ASSERT_EQUAL(copy_tasks_give_parts(&tasks, t, &task, 0, 0), 0);
    late->marks = SLOT_WITNESS;
    CU_ASSERT_EQUAL(copy_tasks_give_parts(&tasks, t, &task, 0, 0), -ERR_UNAVAILABLE);
    *late = was;
    copy_tasks_release(&tasks);
    stop();
}

/* Each try of a file has a generation that is FS_MOVE_STEP higher. */
static void retries_read_each_copy(void)
{
    start();
    for (uint8_t copies = COPIES + 1; copies <= COPIES_MAX; copies++)
        CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = copies), 0);
    for (uint8_t copies = COPIES; copies <= COPIES_MAX; copies++) {
        struct copy_task task = {.ask = {.id = {1, 0, 1}, .layout = copies, .new_layout = COPIES}};
        unsigned sources = 0;
        for (unsigned tries = 0; tries < copies; tries++) {
            copy_tasks_begin(&tasks, 7);
            task.ask.new_generation += FS_MOVE_STEP;
            CU_ASSERT_EQUAL(copy_tasks_give(&tasks, fs_shard_table(m.fs), &task, 0), 0);
            for (uint32_t id = 1; id <= TARGETS; id++)
                sources |= copy_tasks_of(&tasks, id, 1) ? 1u << id : 0;
        }
        CU_ASSERT_EQUAL(__builtin_popcount(sources), copies);
    }
    copy_tasks_release(&tasks);
    stop();
}

int main(int argc, char **argv)
{
    CU_TestInfo tests[] = {{"windowed_rate", windowed_rate},
                           {"shared_rate", shared_rate},
                           {"repairs_are_not_held", repairs_are_not_held},
                           {"policy", policy},
                           {"explanations", explanations},
                           {"removal", removal},
                           {"copying_is_shared", copying_is_shared},
                           {"copying_is_paced", copying_is_paced},
                           {"retries_read_each_copy", retries_read_each_copy},
                           {"no_parts_beside_a_witness", no_parts_beside_a_witness},
                           {"limit_is_halved", limit_is_halved},
                           {"lost_copiers_are_found", lost_copiers_are_found},
                           CU_TEST_INFO_NULL};
    CU_SuiteInfo suites[] = {{"metaserver/jobs_pace", NULL, NULL, NULL, NULL, tests},
                             CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
