/* Targets by name, servers with several disks, and jobs as people read them: whole texts. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/ring/shard_table.h"
#include "tests/unit/tools/test_tools.h"
#include "admin/requests/admin.h"
#include "admin/report/job_text.h"
#include "admin/report/server_text.h"

#include "common/base/banned.h"

/* c1, c2, c3.1 and c3.2 (one server), c30; through the codec, as it comes from the leader. */
static struct bytes status_bytes, other_bytes;
static struct msg_status_r status;

static void take_status(const struct rec_target_status *targets, unsigned count)
{
    struct msg_status_r s = {.targets = {.count = count, .items = targets}};
    bytes_clear(&status_bytes);
    encode_status_r(&status_bytes, &s);
    CU_ASSERT_EQUAL_FATAL(decode_status_r(bytes_slice(&status_bytes), &status), 0);
}

static void setup(void)
{
    static const char *const names[] = {"c1", "c2", "c3.1", "c3.2", "c30"};
    static const char *const addresses[] = {"h1:7101", "h2:7101", "h3:7101", "h3:7101", "h4:7101"};
    static const char *const hosts[] = {"a/r1/h1", "a/r1/h2", "b/r1/h3", "b/r1/h3", "h4"};
    struct rec_target_status targets[5] = {{0}};
    for (unsigned i = 0; i < 5; i++)
        targets[i] = (struct rec_target_status){.target = i + 1,
                                                .name = slice_str(names[i]),
                                                .address = slice_str(addresses[i]),
                                                .host = slice_str(hosts[i]),
                                                .state = TARGET_UP,
                                                .slots = 10,
                                                .figures.bytes_total = 1000,
                                                .figures.bytes_used = 100 * i,
                                                .heard_ms = 100 * i,
                                                .weight = 1000};
    take_status(targets, 5);
}

static void finish(void)
{
    bytes_release(&status_bytes);
    bytes_release(&other_bytes);
}

/* ---- targets ---- */

static struct target_set set;
static struct err_text why;

static int choose(bool exact, const char *const *names, unsigned count)
{
    return targets_choose(&status, names, count, exact, &set, &why);
}
#define CHOOSE(exact, ...)                            \
    choose(exact, (const char *const[]){__VA_ARGS__}, \
           sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *))

/* A server's name means all its disks, and not the server whose name begins alike. */
static void names_mean_all_disks(void)
{
    setup();
    CU_ASSERT_EQUAL(CHOOSE(false, "c3"), 0);
    CU_ASSERT_EQUAL(set.count, 2);
    CU_ASSERT_EQUAL(set.refs[0].target, 3);
    CU_ASSERT_EQUAL(set.refs[1].target, 4);
    CU_ASSERT_TRUE(set.is_whole);
    CU_ASSERT_EQUAL(CHOOSE(false, "c3.2", "c1", "c1"), 0);
    CU_ASSERT_EQUAL(set.count, 2);
    CU_ASSERT_EQUAL(set.refs[0].target, 1);
    CU_ASSERT_FALSE(set.is_whole);
    CU_ASSERT_STRING_EQUAL(set.text, "c3.2 c1 c1");
    CU_ASSERT_EQUAL(CHOOSE(true, "c3"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(CHOOSE(true, "c3.1", "c3.2"), 0);
    CU_ASSERT_TRUE(set.is_whole);
    CU_ASSERT_EQUAL(CHOOSE(false, "c22"), -ERR_NO_ENTRY);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "did you mean: c2"));
    finish();
}

/* A dead disk and the one that took its place have one name: forgetting means the dead one. A
 * server of which one disk of two is dead is still there. */
static void the_dead_namesake_is_meant(void)
{
    static const char *const names[] = {"c1", "c2", "c1", "c3.1", "c3.2"};
    struct rec_target_status targets[5] = {{0}};
    for (unsigned i = 0; i < 5; i++)
        targets[i] =
            (struct rec_target_status){.target = i + 1,
                                       .name = slice_str(names[i]),
                                       .state = i == 0 || i == 3 ? TARGET_DOWN : TARGET_UP};
    take_status(targets, 5);
    char said[GONE_TEXT_MAX];
    CU_ASSERT_EQUAL(CHOOSE(false, "c1", "c2"), 0);
    CU_ASSERT_EQUAL(set.count, 3);
    CU_ASSERT_EQUAL(targets_drop_successors(&status, &set), 1);
    CU_ASSERT_EQUAL(set.count, 2);
    CU_ASSERT_STRING_EQUAL(gone_text(&set, 1, "removed", said),
                           "c1 c2: disks removed: 2; disks that took the place of one of them and "
                           "stay in use: 1");
    CU_ASSERT_EQUAL(set.refs[0].target, 1);
    CU_ASSERT_EQUAL(set.refs[1].target, 2);
    CU_ASSERT_EQUAL(CHOOSE(false, "c3"), 0);
    CU_ASSERT_EQUAL(targets_drop_successors(&status, &set), 0);
    CU_ASSERT_EQUAL(set.count, 2);
    CU_ASSERT_STRING_EQUAL(gone_text(&set, 0, "removed", said), "c3 is removed");
    finish();
}

/* A server "db" and a server "db.old"; and one that was removed, whose name a new server has while
 * shards still know it. */
static void others_are_not_meant(void)
{
    static const char *const names[] = {"db", "db.2", "db.old", "db.old.1", "c4", "c4", "c5"};
    struct rec_target_status targets[7] = {{0}};
    for (unsigned i = 0; i < 7; i++)
        targets[i] = (struct rec_target_status){.target = i + 1,
                                                .name = slice_str(names[i]),
                                                .host = slice_str(i == 4 || i == 5 ? "h4" : "h"),
                                                .state = i == 4 || i == 6 ? TARGET_OUT : TARGET_UP};
    take_status(targets, 7);
    CU_ASSERT_EQUAL(CHOOSE(false, "db"), 0);
    CU_ASSERT_EQUAL(set.count, 2);
    CU_ASSERT_EQUAL(set.refs[1].target, 2);
    CU_ASSERT_EQUAL(CHOOSE(false, "db.old"), 0);
    CU_ASSERT_EQUAL(set.count, 2);
    CU_ASSERT_EQUAL(CHOOSE(false, "c4"), 0);
    CU_ASSERT_EQUAL(set.count, 1);
    CU_ASSERT_EQUAL(set.refs[0].target, 6);
    CU_ASSERT_TRUE(set.is_whole);
    CU_ASSERT_EQUAL(CHOOSE(true, "c4"), 0);
    CU_ASSERT_EQUAL(set.refs[0].target, 6);
    CU_ASSERT_EQUAL(CHOOSE(false, "c5"), 0); /* nothing else has the name */
    CU_ASSERT_EQUAL(set.refs[0].target, 7);
    finish();
}

static unsigned look_again(const struct msg_status_r *s, const struct target_words *words,
                           bool *ret_is_whole)
{
    struct msg_status_r now;
    bytes_clear(&other_bytes);
    encode_status_r(&other_bytes, s);
    CU_ASSERT_EQUAL_FATAL(decode_status_r(bytes_slice(&other_bytes), &now), 0);
    return targets_in_use(&status, &set, words, &now, ret_is_whole);
}

/* When a drain ended, its names are looked up again: the disks may be others now. */
static void names_are_looked_up_again(void)
{
    static const char *const names[] = {"c3.1", "c3.2", "c3.3"};
    static const char *const given[] = {"c3", "c3.1", "c3.2"};
    struct target_words words = {.items = given, .count = 1};
    struct rec_target_status targets[3] = {{0}};
    struct msg_status_r s = {.targets = {.count = 2, .items = targets}};
    bool is_whole;
    for (unsigned i = 0; i < 3; i++)
        targets[i] = (struct rec_target_status){.target = i + 3,
                                                .name = slice_str(names[i]),
                                                .host = slice_str("b/r1/h3"),
                                                .state = TARGET_UP,
                                                .admin = TARGET_DRAINING};
    setup();
    CU_ASSERT_EQUAL(CHOOSE(false, "c3"), 0);
    CU_ASSERT_EQUAL(look_again(&s, &words, &is_whole), 0);
    CU_ASSERT_TRUE(is_whole);
    targets[2].admin = TARGET_ACTIVE; /* it joined: empty, but not for long */
    s.targets.count = 3;
    CU_ASSERT_EQUAL(look_again(&s, &words, &is_whole), 1);
    targets[2].state = TARGET_OUT; /* it was forgotten, and its slots are not given away yet */
    targets[2].slots = 5;
    CU_ASSERT_EQUAL(look_again(&s, &words, &is_whole), 0);
    CU_ASSERT_TRUE(is_whole);
    targets[2].state = TARGET_UP;
    CU_ASSERT_EQUAL(CHOOSE(true, "c3.1", "c3.2"), 0);
    words = (struct target_words){.items = &given[1], .count = 2, .is_exact = true};
    CU_ASSERT_EQUAL(look_again(&s, &words, &is_whole), 0);
    CU_ASSERT_FALSE(is_whole);
    s.targets.items = &targets[2]; /* the drained ones are not even in the list any more */
    s.targets.count = 1;
    CU_ASSERT_EQUAL(look_again(&s, &words, &is_whole), 0);
    CU_ASSERT_FALSE(is_whole);
    finish();
}

/* The two disks of one server are one row; its numbers are their sums. */
static void disks_are_summed(void)
{
    unsigned count;
    setup();
    struct server_row *rows = servers_of(&status, &count);
    CU_ASSERT_EQUAL_FATAL(count, 4);
    CU_ASSERT_STRING_EQUAL(rows[0].zone, "a");
    CU_ASSERT_STRING_EQUAL(rows[2].name, "c3");
    CU_ASSERT_STRING_EQUAL(rows[2].zone, "b");
    CU_ASSERT_EQUAL(rows[2].targets, 2);
    CU_ASSERT_EQUAL(rows[2].sum.figures.bytes_used, 500);
    CU_ASSERT_EQUAL(rows[2].sum.heard_ms, 300);
    CU_ASSERT_STRING_EQUAL(rows[2].condition, "active");
    CU_ASSERT_STRING_EQUAL(rows[3].name, "c30");
    CU_ASSERT_STRING_EQUAL(rows[3].zone, "-");
    free(rows);
    finish();
}

/* The longest name that the metaservers take is whole in the lists, and so is its number. */
static void long_names_are_whole(void)
{
    char name[TARGET_TEXT_MAX], got[TARGET_NAME_MAX];
    memset(name, 'n', sizeof name);
    memcpy(name + sizeof name - 3, ".2", 3);
    struct rec_target_status target = {.target = 1, .name = slice_str(name)};
    take_status(&target, 1);
    CU_ASSERT_STRING_EQUAL(target_name(&status, 1, got), name);
    finish();
}

/* What an operator wants stands before what the network says, but for a failed disk. */
static void conditions_have_an_order(void)
{
    struct rec_target_status t = {.state = TARGET_UP, .slots = 5};
    CU_ASSERT_STRING_EQUAL(target_condition(&t), "active");
    t.admin = TARGET_DRAINING;
    CU_ASSERT_STRING_EQUAL(target_condition(&t), "draining");
    t.state = TARGET_DOWN;
    CU_ASSERT_STRING_EQUAL(target_condition(&t), "down");
    t.slots = 0;
    CU_ASSERT_STRING_EQUAL(target_condition(&t), "drained");
    t.admin = TARGET_MAINTENANCE;
    CU_ASSERT_STRING_EQUAL(target_condition(&t), "maintenance");
    t.state = TARGET_FAILED;
    CU_ASSERT_STRING_EQUAL(target_condition(&t), "failed");
}

/* ---- jobs ---- */

static void words_are_parsed(void)
{
    char name[JOB_NAME_MAX];
    uint64_t rate = 1;
    CU_ASSERT_EQUAL(job_parse("d-17"), 17);
    CU_ASSERT_EQUAL(job_parse("17"), 17);
    CU_ASSERT_EQUAL(job_parse("d-"), 0);
    CU_ASSERT_EQUAL(job_parse("17x"), 0);
    CU_ASSERT_EQUAL(job_parse("-17"), 0);
    CU_ASSERT_EQUAL(job_parse("99999999999"), 0);
    CU_ASSERT_STRING_EQUAL(job_name(JOB_DRAIN, 17, name), "d-17");
    CU_ASSERT_EQUAL(rate_parse("150M", &rate, &why), 0);
    CU_ASSERT_EQUAL(rate, 150ull << 20);
    CU_ASSERT_EQUAL(rate_parse("2MiB/s", &rate, &why), 0);
    CU_ASSERT_EQUAL(rate, 2ull << 20);
    CU_ASSERT_EQUAL(rate_parse("0", &rate, &why), 0);
    CU_ASSERT_EQUAL(rate, 0);
    CU_ASSERT_EQUAL(rate_parse("fast", &rate, &why), -ERR_CONFIG);
    CU_ASSERT_EQUAL(rate_parse("-1", &rate, &why), -ERR_CONFIG);
}

/* What was written to `out`, which is closed; freed by the caller. */
static char *text;
static size_t text_size;
static FILE *open_text(void)
{
    text = NULL;
    return open_memstream(&text, &text_size);
}
static void expect(FILE *out, const char *wanted)
{
    (void)fclose(out);
    if (strcmp(text, wanted) != 0)
        (void)printf("# got:\n%s# wanted:\n%s", text, wanted);
    CU_ASSERT_STRING_EQUAL(text, wanted);
    free(text);
}

static struct msg_job_plan_r plan_of(const struct rec_job_check *checks, unsigned count)
{
    struct msg_job_plan_r decoded, plan = {.slots = 20,
                                           .chunks = 30190,
                                           .bytes = 1800ull << 30,
                                           .is_good = 1,
                                           .checks = {.count = count, .items = checks}};
    for (unsigned i = 0; i < count; i++)
        plan.is_good &= checks[i].is_good;
    bytes_clear(&other_bytes);
    encode_job_plan_r(&other_bytes, &plan);
    CU_ASSERT_EQUAL_FATAL(decode_job_plan_r(bytes_slice(&other_bytes), &decoded), 0);
    return decoded;
}

/* The arithmetic is shown, good or bad, and each cross says what to do. */
static void plan_shows_its_arithmetic(void)
{
    static const struct rec_job_check checks[] = {
        {.check = JOB_CHECK_SPACE, .is_good = 1, .need = 1800ull << 30, .have = 8500ull << 30},
        {.check = JOB_CHECK_SERVERS, .is_good = 1, .need = 3, .have = 4},
        {.check = JOB_CHECK_COPIES, .is_good = 0, .need = 5, .have = 4, .layout = 5},
        {.check = JOB_CHECK_ZONES, .is_good = 0, .need = 2, .have = 1},
        {.check = JOB_CHECK_FULLEST, .is_good = 1, .need = 583, .have = 950, .target = 5},
        {.check = JOB_CHECK_LAST_COPY, .is_good = 1, .need = 0, .have = 0},
    };
    setup();
    struct msg_job_plan_r plan = plan_of(checks, 6);
    CU_ASSERT_EQUAL(CHOOSE(false, "c2"), 0);
    FILE *out = open_text();
    plan_print(out, &status, &set, &plan);
    expect(
        out,
        "plan: drain c2 (zone a)   1.7 TiB in 30,190 chunks, 20 shards\n"
        " \xe2\x9c\x93 space      needs 1.7 TiB, and the other disks have 8.3 TiB free\n"
        " \xe2\x9c\x93 servers    new files have 3 replicas, 4 servers remain\n"
        " \xe2\x9c\x97 replicas   files with 5 replicas: the 4 remaining servers cannot hold them\n"
        "   fix: add 1 server first, or drain fewer servers\n"
        " \xe2\x9c\x97 zones      copies are in 2 zones, afterwards in 1\n"
        "   fix: add a server in the same zone first, or use --accept-degraded to lower the fault "
        "tolerance\n"
        " \xe2\x9c\x93 fullest    c30 will be 58.3 % full; the limit is 95.0 %\n"
        " \xe2\x9c\x93 last-copy  all data has a readable copy\n");
    finish();
}

/* The other crosses; several targets are one plan. */
static void refused_plan_names_what_lacks(void)
{
    static const struct rec_job_check checks[] = {
        {.check = JOB_CHECK_SPACE,
         .is_good = 0,
         .need = 100ull << 30,
         .have = 60ull << 30,
         .target = 5},
        {.check = JOB_CHECK_SERVERS, .is_good = 0, .need = 2, .have = 1},
        {.check = JOB_CHECK_LAST_COPY, .is_good = 0, .need = 1, .have = 0},
    };
    setup();
    struct msg_job_plan_r plan = plan_of(checks, 3);
    CU_ASSERT_EQUAL(CHOOSE(false, "c3"), 0);
    FILE *out = open_text();
    plan_print(out, &status, &set, &plan);
    expect(out,
           "plan: drain c3 (2 disks)   1.7 TiB in 30,190 chunks, 20 shards\n"
           " \xe2\x9c\x97 space      needs 100.0 GiB, but the other disks have only 60.0 GiB free\n"
           "   fix: wait for c30, which is in maintenance, or add a server or delete files: 40.0 "
           "GiB more space is needed\n"
           " \xe2\x9c\x97 servers    new files have 2 replicas: the 1 remaining server cannot hold "
           "them\n"
           "   fix: add 1 server first, or drain fewer servers\n"
           " \xe2\x9c\x97 last-copy  1 shard: the only good copy is on a disk to be drained, which "
           "is down\n"
           "   fix: start that server again, because no other server has its data\n");
    finish();
}

static const uint8_t drained[] = {3, 0, 0, 0, 4, 0, 0, 0};
static struct rec_job_info infos[1];
static struct msg_job_list_r jobs;

static void make_jobs(void)
{
    static const struct rec_job_blocked blocked[] = {
        {.job = 17, .reason = JOB_NO_SOURCE, .slots = 2, .target = 1},
        {.job = 16, .reason = JOB_NO_ROOM, .slots = 9},
    };
    infos[0] = (struct rec_job_info){.job = 17,
                                     .kind = JOB_DRAIN,
                                     .state = JOB_RUNNING,
                                     .targets = slice_of(drained, sizeof drained),
                                     .by = slice_str("alice"),
                                     .slots_done = 43,
                                     .chunks_done = 12982,
                                     .bytes_done = 792ull << 30,
                                     .slots_left = 55,
                                     .chunks_left = 17208,
                                     .bytes_left = 1008ull << 30,
                                     .slots_moving = 32,
                                     .slots_blocked = 2,
                                     .rate = 412ull << 20};
    struct msg_job_list_r list = {.jobs = {.count = 1, .items = infos},
                                  .blocked = {.count = 2, .items = blocked}};
    bytes_clear(&other_bytes);
    encode_job_list_r(&other_bytes, &list);
    CU_ASSERT_EQUAL_FATAL(decode_job_list_r(bytes_slice(&other_bytes), &jobs), 0);
}

/* One block for a terminal, no wider than it; one line for a log. The reason is there. */
static void progress_is_drawn(void)
{
    struct rec_job_info job;
    setup();
    make_jobs();
    CU_ASSERT_TRUE_FATAL(job_find(&jobs, 17, &job));
    struct progress p = progress_of(&job);
    struct job_view v = {&status, &jobs, &job, &p};
    FILE *out = open_text();
    CU_ASSERT_EQUAL(progress_block(out, &v, 100), 3);
    expect(out, " 43%  "
                "\xe2\x96\x88\xe2\x96\x88\xe2\x96\x88\xe2\x96\x88\xe2\x96\x88\xe2\x96\x88\xe2\x96"
                "\x88\xe2\x96\x88\xe2\x96\x88\xe2\x96\x88\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2"
                "\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91"
                "\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91  12,982/30,190 chunks  792.0 "
                "GiB/1.7 TiB  412.0 MiB/s  ETA 41m45s\n"
                " in flight 32   shards left 55   blocked 2\n"
                " blocked: 2 shards: no good copy of them is online, waiting for c1\n");
    out = open_text();
    CU_ASSERT_EQUAL(progress_block(out, &v, 20), 3);
    expect(out, " 43%  \xe2\x96\x88\xe2\x96\x88\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91\xe2\x96\x91  "
                "12,982\n"
                " in flight 32   shar\n"
                " blocked: 2 shards: \n");
    out = open_text();
    progress_line(out, &v);
    expect(out, "d-17 drain c3  43%  12,982/30,190 chunks  792.0 GiB/1.7 TiB  412.0 MiB/s  ETA "
                "41m45s  in flight 32   shards left 55   blocked 2; blocked: 2 shards: no good "
                "copy of them is online, waiting for c1\n");
    out = open_text();
    blocked_print(out, &v);
    expect(out, "blocked: 2 shards: no good copy of them is online, waiting for c1\n"
                "         start the servers that are down\n");
    finish();
}

/* A change of copies is about files, and is called by its directory. */
static void copies_are_about_files(void)
{
    struct rec_job_info job, info = {.job = 5,
                                     .kind = JOB_COPIES,
                                     .state = JOB_RUNNING,
                                     .copies = 3,
                                     .path = slice_str("/db"),
                                     .slots_done = 5,
                                     .chunks_done = 5,
                                     .bytes_done = 10 << 20,
                                     .slots_left = 5,
                                     .chunks_left = 5,
                                     .bytes_left = 10 << 20,
                                     .slots_moving = 1,
                                     .slots_blocked = 1};
    struct rec_job_blocked blocked = {.job = 5, .reason = JOB_FILE_OPEN, .slots = 1};
    struct msg_job_list_r list = {.jobs = {.count = 1, .items = &info},
                                  .blocked = {.count = 1, .items = &blocked}};
    setup();
    encode_job_list_r(&other_bytes, &list);
    CU_ASSERT_EQUAL_FATAL(decode_job_list_r(bytes_slice(&other_bytes), &jobs), 0);
    CU_ASSERT_TRUE_FATAL(job_find(&jobs, 5, &job));
    struct progress p = progress_of(&job);
    struct job_view v = {&status, &jobs, &job, &p};
    FILE *out = open_text();
    progress_line(out, &v);
    expect(out, "r-5 replicas 3 /db  50%  5/10 chunks  10.0 MiB/20.0 MiB  -  ETA -  in flight 1   "
                "files left 5   blocked 1; waiting: 1 file: being written\n");
    job.is_counting = 1;
    p = progress_of(&job);
    out = open_text();
    progress_line(out, &v);
    expect(out,
           "r-5 replicas 3 /db  0%  5/? chunks  10.0 MiB/?  -  ETA -  in flight 1   files left ?"
           "   blocked 1; waiting: 1 file: being written\n");
    json_t *value = progress_json(&v);
    CU_ASSERT_TRUE(json_is_null(json_object_get(value, "chunks_left")) &&
                   json_is_null(json_object_get(value, "bytes_left")) &&
                   json_is_null(json_object_get(value, "shards_left")));
    json_decref(value);
    finish();
}

/* Scripts rely on these names; a new key may come, none goes. */
static void events_have_fixed_keys(void)
{
    struct rec_job_info job;
    setup();
    make_jobs();
    CU_ASSERT_TRUE_FATAL(job_find(&jobs, 17, &job));
    struct progress p = progress_of(&job);
    struct job_view v = {&status, &jobs, &job, &p};
    json_t *value = progress_json(&v);
    char *line = json_dumps(value, JSON_COMPACT | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(6));
    CU_ASSERT_STRING_EQUAL(
        line, "{\"job\":\"d-17\",\"state\":\"running\",\"percent\":43.8,\"chunks_done\":12982,"
              "\"chunks_left\":17208,\"bytes_done\":850403524608,\"bytes_left\":1082331758592,"
              "\"shards_done\":43,\"shards_left\":55,\"shards_moving\":32,\"shards_blocked\":2,"
              "\"rate\":432013312,\"eta_ms\":2505320}");
    free(line);
    json_decref(value);
    value = job_json(&status, &jobs, &job);
    line = json_dumps(json_object_get(value, "targets"), JSON_COMPACT);
    CU_ASSERT_PTR_NOT_NULL_FATAL(line);
    CU_ASSERT_STRING_EQUAL(line, "[\"c3.1\",\"c3.2\"]");
    free(line);
    json_decref(value);
    value = blocked_json(&status, &jobs, 17);
    line = json_dumps(value, JSON_COMPACT | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(6));
    CU_ASSERT_STRING_EQUAL(line, "[{\"reason\":\"no_source\",\"why\":\"no good copy of them is "
                                 "online\",\"shards\":2,\"target\":\"c1\"}]");
    free(line);
    json_decref(value);
    finish();
}

#define TESTS(T)                     \
    T(names_mean_all_disks)          \
    T(the_dead_namesake_is_meant)    \
    T(others_are_not_meant)          \
    T(names_are_looked_up_again)     \
    T(disks_are_summed)              \
    T(long_names_are_whole)          \
    T(conditions_have_an_order)      \
    T(words_are_parsed)              \
    T(plan_shows_its_arithmetic)     \
    T(refused_plan_names_what_lacks) \
    T(progress_is_drawn)             \
    T(copies_are_about_files)        \
    T(events_have_fixed_keys)
CU_TestInfo tests_job_text[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
