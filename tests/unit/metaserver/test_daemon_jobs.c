/* Drains, maintenance and rates as tools and chunkservers see them: the leader's own answers, over
 * real rpc. */
#include "tests/unit/metaserver/daemon_servers.h"

#include <signal.h>
#include <stdio.h>

enum { SLOW = SLOT_BYTES / 20 }; /* a drain at this rate moves one slot at a time */

/* ---- what tools ask ---- */

static struct answer *ask_about(uint16_t code, const struct rec_target_ref *refs, unsigned count,
                                bool force)
{
    struct bytes body = {0};
    struct wire_list targets = {.count = count, .items = refs};
    if (code == MSG_job_plan)
        ENCODE(job_plan, &body, .kind = JOB_DRAIN, .targets = targets);
    else if (code == MSG_job_start)
        ENCODE(job_start, &body, .kind = JOB_DRAIN, .targets = targets, .force = force,
               .by = slice_str("alice"));
    else
        ENCODE(target_remove, &body, .targets = targets, .data_loss = force);
    return ask(code, &body);
}

static struct answer *start_slowly(uint32_t target)
{
    struct bytes body = {0};
    struct rec_target_ref one = {.target = target};
    ENCODE(job_start, &body, .kind = JOB_DRAIN, .targets = {.count = 1, .items = &one},
           .rate_max = SLOW, .by = slice_str("alice"));
    return ask(MSG_job_start, &body);
}

static int set_job(uint32_t job, enum job_action action, uint64_t rate)
{
    struct bytes body = {0};
    ENCODE(job_set, &body, .job = job, .action = (uint8_t)action, .rate_max = rate);
    return ask(MSG_job_set, &body)->status;
}

struct listed {
    struct rec_job_info newest; /* its texts are those of the last answer */
    unsigned count;
    uint32_t blocked_slots, waits_for; /* of the newest */
    uint8_t reason;
};

static struct listed list_jobs(void)
{
    struct bytes body = {0};
    struct msg_job_list_r r;
    struct rec_job_blocked row;
    struct listed l = {.count = 0};
    struct answer *answer = ask(MSG_job_list, &body);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(job_list_r, answer, &r), 0);
    struct slice jobs = r.jobs.raw, blocked = r.blocked.raw;
    l.count = r.jobs.count;
    if (!rec_job_info_next(&jobs, &l.newest))
        return l;
    while (rec_job_blocked_next(&blocked, &row))
        if (row.job == l.newest.job) {
            l.blocked_slots += row.slots;
            l.reason = row.reason;
            l.waits_for = row.target;
        }
    CU_ASSERT_EQUAL(l.newest.slots_blocked, l.blocked_slots);
    return l;
}

static struct rec_target_status target_now(uint32_t target)
{
    struct msg_status_r r;
    struct rec_target_status t = {.target = 0};
    CU_ASSERT_EQUAL_FATAL(status_get(&r), 0);
    struct slice cursor = r.targets.raw;
    while (rec_target_status_next(&cursor, &t))
        if (t.target == target)
            return t;
    CU_FAIL("no such target in the status");
    return t;
}

/* ---- the tests ---- */

/* What a drain would be, by the figures of the heartbeats; asking changes nothing. */
static void plan(void)
{
    struct msg_job_plan_r r;
    struct rec_job_check check;
    uint64_t begun = loop_now_ms();
    for (unsigned i = 0; i < TARGETS; i++)
        enroll(&servers[i]);
    while (slots_of(servers[0].id) == 0 && loop_now_ms() - begun < WAIT_MS)
        beat_all();
    beat_all();
    uint32_t slots = slots_of(servers[0].id);
    struct rec_target_ref one = {.target = servers[0].id};
    struct answer *answer = ask_about(MSG_job_plan, &one, 1, false);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(job_plan_r, answer, &r), 0);
    CU_ASSERT_TRUE(slots > 0 && r.slots == slots);
    CU_ASSERT_EQUAL(r.bytes, slots * SLOT_BYTES);
    CU_ASSERT_EQUAL(r.chunks, slots * SLOT_CHUNKS);
    CU_ASSERT_EQUAL(r.is_good, 1);
    struct slice checks = r.checks.raw;
    unsigned seen = 0;
    while (rec_job_check_next(&checks, &check)) {
        seen |= 1u << check.check;
        if (check.check == JOB_CHECK_SPACE)
            CU_ASSERT_TRUE(check.need == r.bytes &&
                           check.have == 2 * 95000 - (2 * SHARDS - slots) * SLOT_BYTES);
        if (check.check == JOB_CHECK_SERVERS)
            CU_ASSERT_TRUE(check.need == 2 && check.have == 2);
    }
    CU_ASSERT_EQUAL(seen, 1u << JOB_CHECK_SPACE | 1u << JOB_CHECK_SERVERS | 1u << JOB_CHECK_COPIES |
                              1u << JOB_CHECK_FULLEST | 1u << JOB_CHECK_LAST_COPY);
    CU_ASSERT_EQUAL(target_now(one.target).admin, TARGET_ACTIVE);
    CU_ASSERT_EQUAL(list_jobs().count, 0);
    struct rec_target_status t = target_now(one.target);
    CU_ASSERT_TRUE(t.figures.chunk_bytes == r.bytes && t.figures.stray_bytes == 77 &&
                   t.weight == 1000);
    one.target = 4711;
    CU_ASSERT_EQUAL(ask_about(MSG_job_plan, &one, 1, false)->status, -ERR_NO_ENTRY);
}

/* Refused with what is short, in words; forced it begins, says what blocks it, and is cancelled. */
static void refused_and_forced(void)
{
    struct rec_target_ref two[2] = {{.target = servers[1].id}, {.target = servers[0].id}};
    uint64_t begun = loop_now_ms();
    struct answer *answer = ask_about(MSG_job_start, two, 2, false);
    CU_ASSERT_EQUAL(answer->status, -ERR_REFUSED);
    CU_ASSERT_STRING_EQUAL(
        answer->detail,
        "new files with 2 replicas need as many servers, but 1 would remain: add a server");
    CU_ASSERT_EQUAL(target_now(servers[0].id).admin, TARGET_ACTIVE);
    CU_ASSERT_EQUAL(ask_about(MSG_job_start, two, 2, true)->status, 0);
    struct listed l = list_jobs();
    CU_ASSERT_TRUE(l.count == 1 && l.newest.state == JOB_RUNNING);
    /* Slots that the third one has already, or that have nowhere to go. */
    while (l.blocked_slots == 0 && loop_now_ms() - begun < WAIT_MS) {
        beat_all();
        (void)work(SHARDS);
        pause_ms(50);
        l = list_jobs();
    }
    CU_ASSERT_EQUAL(l.reason, JOB_NO_TARGET);
    CU_ASSERT_EQUAL(target_now(servers[1].id).admin, TARGET_DRAINING);
    CU_ASSERT_EQUAL(set_job(l.newest.job, JOB_CANCEL, 0), 0);
    l = list_jobs();
    CU_ASSERT_TRUE(l.newest.state == JOB_CANCELLED && l.blocked_slots == 0 &&
                   l.newest.slots_left == 0);
    CU_ASSERT_EQUAL(target_now(servers[1].id).admin, TARGET_ACTIVE);
    come_to_rest();
}

/* The target with the fewest slots is no drain worth looking at. */
static struct server *fullest(void)
{
    struct server *most = &servers[0];
    learn_table();
    for (unsigned i = 1; i < TARGETS; i++)
        if (slots_of(servers[i].id) > slots_of(most->id))
            most = &servers[i];
    return most;
}

static struct server *drained;
static uint32_t job;

/* Two who start the same get one job. Paused nothing begins; what a client sees of it is the sum of
 * what was reported, and what is left. Slowly, or all has begun when the pause comes late. */
static void progress(void)
{
    struct msg_job_start_r started;
    drained = fullest();
    beat_all();
    uint32_t slots = slots_of(drained->id);
    struct answer *answer = start_slowly(drained->id);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(job_start_r, answer, &started), 0);
    CU_ASSERT_EQUAL(started.is_new, 1);
    job = started.job;
    CU_ASSERT_EQUAL(set_job(job, JOB_PAUSE, 0), 0);
    answer = start_slowly(drained->id);
    CU_ASSERT_TRUE(DECODE(job_start_r, answer, &started) == 0 && started.job == job &&
                   !started.is_new);
    come_to_rest(); /* what began before the pause ends */
    struct listed l = list_jobs();
    CU_ASSERT_TRUE(l.newest.job == job && l.newest.state == JOB_PAUSED && l.blocked_slots == 0);
    CU_ASSERT_EQUAL(l.newest.slots_left, slots_of(drained->id));
    CU_ASSERT_EQUAL(l.newest.slots_done + l.newest.slots_left, slots);
    CU_ASSERT_EQUAL(l.newest.bytes_left, l.newest.slots_left * SLOT_BYTES);
    CU_ASSERT_EQUAL(l.newest.chunks_left, l.newest.slots_left * SLOT_CHUNKS);
    CU_ASSERT_EQUAL(l.newest.bytes_done, l.newest.slots_done * SLOT_BYTES);
    CU_ASSERT_TRUE(l.newest.targets.size == 4 && load_u32(l.newest.targets.data) == drained->id);
    CU_ASSERT_TRUE(slice_equal(l.newest.by, slice_str("alice")));
    CU_ASSERT_TRUE(l.newest.slots_left > 0 && l.newest.rate_max == SLOW);
    CU_ASSERT_EQUAL(set_job(job, JOB_RATE, SLOW / 2), 0);
    CU_ASSERT_EQUAL(list_jobs().newest.rate_max, SLOW / 2);
    CU_ASSERT_EQUAL(set_job(job, JOB_RESUME, 0), 0);
}

static bool is_backwards(const struct rec_job_info *before, const struct rec_job_info *after)
{
    return after->slots_done < before->slots_done || after->chunks_done < before->chunks_done ||
           after->bytes_done < before->bytes_done;
}

/* Whoever leads, what was done is never less than a client has seen; it ends by itself when
 * nothing is left, and only then may the target go. */
static void never_backwards(void)
{
    struct rec_target_ref one = {.target = drained->id};
    struct listed before = list_jobs(), now = before;
    uint64_t begun = loop_now_ms(), rate = 0;
    bool is_changed = false;
    struct answer *answer = ask_about(MSG_target_remove, &one, 1, false);
    CU_ASSERT_EQUAL(answer->status, -ERR_REFUSED);
    CU_ASSERT_PTR_NOT_NULL(strstr(answer->detail, "still holds data of"));
    while (now.newest.state != JOB_DONE && loop_now_ms() - begun < 3 * WAIT_MS) {
        beat_all();
        (void)work(1);
        pause_ms(30);
        now = list_jobs();
        CU_ASSERT_FALSE(is_backwards(&before.newest, &now.newest));
        rate = now.newest.rate > rate ? now.newest.rate : rate;
        if (!is_changed && now.newest.slots_done > before.newest.slots_done) {
            daemons_change_leader();
            is_changed = true;
        }
        before = now;
    }
    CU_ASSERT_TRUE(is_changed);
    CU_ASSERT_TRUE(rate > 0); /* of what the sources said they sent */
    CU_ASSERT_EQUAL(now.newest.state, JOB_DONE);
    CU_ASSERT_TRUE(now.newest.slots_left == 0 && now.newest.bytes_left == 0 &&
                   now.newest.rate == 0);
    learn_table();
    CU_ASSERT_EQUAL(slots_of(drained->id), 0);
    CU_ASSERT_EQUAL(target_now(drained->id).admin, TARGET_DRAINING);
    CU_ASSERT_EQUAL(now.newest.bytes_done, now.newest.slots_done * SLOT_BYTES);
}

/* A maintenance ends by itself, counted by who leads. */
static void maintenance_ends(void)
{
    struct bytes body = {0};
    struct server *s = drained == &servers[0] ? &servers[1] : &servers[0];
    struct rec_target_ref one = {.target = s->id};
    uint64_t begun = loop_now_ms();
    ENCODE(target_admin, &body, .targets = {.count = 1, .items = &one}, .admin = TARGET_MAINTENANCE,
           .for_ms = 1500);
    CU_ASSERT_EQUAL(ask(MSG_target_admin, &body)->status, 0);
    struct rec_target_status t = target_now(s->id);
    CU_ASSERT_EQUAL(t.admin, TARGET_MAINTENANCE);
    CU_ASSERT_TRUE(t.admin_left_ms > 0 && t.admin_left_ms <= 1500);
    while (t.admin == TARGET_MAINTENANCE && loop_now_ms() - begun < WAIT_MS) {
        beat_all();
        pause_ms(50);
        t = target_now(s->id);
    }
    CU_ASSERT_EQUAL(t.admin, TARGET_ACTIVE);
    CU_ASSERT_EQUAL(t.admin_left_ms, 0);
    CU_ASSERT_TRUE(loop_now_ms() - begun >= 1500);
}

/* Both servers that are left ask before the leader has applied either request. */
static void one_maintenance_of_two(void)
{
    struct answer answers[2] = {{0}};
    struct rec_target_ref refs[2];
    struct bytes body = {0};
    struct msg_status_r status;
    unsigned count = 0, leader = daemons_leader();
    beat_all();
    for (unsigned i = 1; i < METAS; i++)
        daemons_signal((leader + i) % METAS, SIGSTOP);
    for (struct server *s = servers; s < servers + TARGETS; s++) {
        if (s == drained)
            continue;
        refs[count].target = s->id;
        ENCODE(target_admin, &body, .targets = {.count = 1, .items = &refs[count]},
               .admin = TARGET_MAINTENANCE);
        ask_async(MSG_target_admin, &body, &answers[count++]);
    }
    (void)status_get(&status); /* behind both on the connection */
    for (unsigned i = 1; i < METAS; i++)
        daemons_signal((leader + i) % METAS, SIGCONT);
    for (unsigned i = 0; i < 2; i++)
        wait_answer(&answers[i]);
    CU_ASSERT_TRUE((answers[0].status == 0) != (answers[1].status == 0));
    bytes_release(&answers[0].body), bytes_release(&answers[1].body);
    ENCODE(target_admin, &body, .targets = {.count = 2, .items = refs}, .admin = TARGET_ACTIVE);
    CU_ASSERT_EQUAL(ask(MSG_target_admin, &body)->status, 0);
}

static int configure(const char *name, const char *value)
{
    struct bytes body = {0};
    ENCODE(config_set, &body, .name = slice_str(name), .value = slice_str(value));
    return ask(MSG_config_set, &body)->status;
}

static bool rate_becomes(const struct server *s, uint64_t rate)
{
    uint64_t begun = loop_now_ms();
    do {
        beat_all();
        pause_ms(20);
    } while (s->background_rate != rate && loop_now_ms() - begun < WAIT_MS);
    return s->background_rate == rate;
}

static bool hurry_becomes(const struct server *s, bool hurry)
{
    uint64_t begun = loop_now_ms();
    do {
        beat_all();
        pause_ms(20);
    } while (s->hurry != hurry && loop_now_ms() - begun < WAIT_MS);
    return s->hurry == hurry;
}

/* What a server may send is in the answers to its heartbeats, and follows a change. */
static void background_rate(void)
{
    CU_ASSERT_EQUAL(configure("clients_first", "0"), 0);
    CU_ASSERT_TRUE(hurry_becomes(&servers[0], true));
    CU_ASSERT_EQUAL(configure("clients_first", ""), 0);
    CU_ASSERT_TRUE(hurry_becomes(&servers[0], false));
    CU_ASSERT_TRUE(rate_becomes(&servers[0], 0));
    CU_ASSERT_EQUAL(configure("background_bandwidth", "1MiB"), 0);
    CU_ASSERT_TRUE(rate_becomes(&servers[0], 1 << 20));
    CU_ASSERT_EQUAL(configure("background_bandwidth", ""), 0);
    CU_ASSERT_TRUE(rate_becomes(&servers[0], 0));
    /* Back to what it was, and a drain whose rate its only source has alone. */
    struct bytes body = {0};
    struct rec_target_ref one = {.target = drained->id};
    uint64_t begun = loop_now_ms();
    uint32_t source = 0;
    ENCODE(target_admin, &body, .targets = {.count = 1, .items = &one}, .admin = TARGET_ACTIVE);
    CU_ASSERT_EQUAL(ask(MSG_target_admin, &body)->status, 0);
    beat_all();
    CU_ASSERT_EQUAL_FATAL(start_slowly(fullest()->id)->status, 0);
    while (source == 0 && loop_now_ms() - begun < WAIT_MS) {
        beat_all();
        for (uint32_t n = 0; n < SHARDS; n++) {
            struct chain_view chain = shard_table_chain(&table, 2, n);
            if (chain.member_count > chain.insync_count)
                source = chain.member[chain.insync_count - 1];
        }
        pause_ms(20);
    }
    for (unsigned i = 0; i < TARGETS; i++)
        if (servers[i].id == source)
            CU_ASSERT_TRUE(rate_becomes(&servers[i], SLOW));
    CU_ASSERT_EQUAL(set_job(list_jobs().newest.job, JOB_CANCEL, 0), 0);
}

/* Large shards go so many at a time as the policy says now (D25). */
static void limits(void)
{
    uint32_t most = 0, slots;
    scale = 1 << 30;
    CU_ASSERT_EQUAL(configure("receptions_max", "1"), 0);
    CU_ASSERT_EQUAL(configure("sends_max", "16"), 0);
    come_to_rest();
    struct rec_target_ref one = {.target = fullest()->id};
    slots = slots_of(one.target);
    CU_ASSERT_TRUE(slots > TARGETS - 1);
    CU_ASSERT_EQUAL_FATAL(ask_about(MSG_job_start, &one, 1, false)->status, 0);
    for (unsigned i = 0; i < 20; i++) {
        beat_all();
        pause_ms(50);
        uint32_t moving = list_jobs().newest.slots_moving;
        most = moving > most ? moving : most;
    }
    CU_ASSERT_TRUE(most >= 1 && most <= TARGETS - 1); /* one each */
    CU_ASSERT_EQUAL(configure("receptions_max", "16"), 0);
    uint64_t begun = loop_now_ms();
    while (list_jobs().newest.slots_moving < slots && loop_now_ms() - begun < WAIT_MS) {
        beat_all();
        pause_ms(50);
    }
    CU_ASSERT_EQUAL(list_jobs().newest.slots_moving, slots);
    CU_ASSERT_EQUAL(ask_about(MSG_target_remove, &one, 1, true)->status, -ERR_REFUSED); /* up */
}

static bool is_moving(void)
{
    return list_jobs().newest.slots_left > 0;
}

static bool is_not_over(void)
{
    return list_jobs().newest.state != JOB_DONE;
}

static void work_while(bool (*goes_on)(void), uint64_t most_ms)
{
    uint64_t begun = loop_now_ms();
    while (goes_on() && loop_now_ms() - begun < most_ms) {
        beat_all();
        (void)work(SHARDS);
        pause_ms(50);
    }
}

/* Over is a drain when the figures of all servers are by the table without it: what is lost would
 * be missing in what the tool says then. */
static void ends_when_all_know(void)
{
    behind = &servers[0];
    work_while(is_moving, WAIT_MS);
    CU_ASSERT_FALSE(is_moving());
    work_while(is_not_over, 1500);
    CU_ASSERT_EQUAL(list_jobs().newest.state, JOB_RUNNING);
    behind = NULL;
    work_while(is_not_over, WAIT_MS);
    CU_ASSERT_EQUAL(list_jobs().newest.state, JOB_DONE);
}

/* D32: a drained target stays while it may have lost bytes. A new leader that has heard no
 * heartbeat yet must not conclude that nothing is lost. */
static void new_leader_keeps_needed_strays(void)
{
    struct rec_target_ref one = {.target = load_u32(list_jobs().newest.targets.data)};
    has_losses = true;
    beat_all();
    CU_ASSERT_EQUAL(ask_about(MSG_target_remove, &one, 1, false)->status, -ERR_REFUSED);
    daemons_change_leader();
    CU_ASSERT_EQUAL(ask_about(MSG_target_remove, &one, 1, false)->status, -ERR_BUSY);
    CU_ASSERT_TRUE(target_now(one.target).may_have_lost);
    beat_all();
    CU_ASSERT_EQUAL(ask_about(MSG_target_remove, &one, 1, false)->status, -ERR_REFUSED);
    has_losses = false;
    beat_all();
    CU_ASSERT_FALSE(target_now(one.target).may_have_lost);
}

/* With its drain over a target may go, and asking again is no error. */
static void removed(void)
{
    struct rec_target_ref one = {.target = load_u32(list_jobs().newest.targets.data)};
    CU_ASSERT_EQUAL(ask_about(MSG_target_remove, &one, 1, false)->status, 0);
    CU_ASSERT_EQUAL(ask_about(MSG_target_remove, &one, 1, false)->status, 0);
    CU_ASSERT_EQUAL(ask_about(MSG_job_plan, &one, 1, false)->status, -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(list_jobs().newest.state, JOB_DONE);
    shard_table_release(&table);
    table = (struct shard_table){0};
}

CU_TestInfo daemon_job_tests[] = {
    {"plan", plan},
    {"refused_and_forced", refused_and_forced},
    {"progress", progress},
    {"never_backwards", never_backwards},
    {"maintenance_ends", maintenance_ends},
    {"one_maintenance_of_two", one_maintenance_of_two},
    {"background_rate", background_rate},
    {"limits", limits},
    {"ends_when_all_know", ends_when_all_know},
    {"new_leader_keeps_needed_strays", new_leader_keeps_needed_strays},
    {"removed", removed},
    CU_TEST_INFO_NULL};
