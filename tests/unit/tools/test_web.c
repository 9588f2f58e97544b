/* What `cairn web` makes of looks at a cluster, from made-up ones. */
#include <stdlib.h>
#include <string.h>

#include "tests/unit/tools/test_tools.h"
#include "admin/requests/voter_plan.h"
#include "services/web/archive.h"
#include "services/web/exposition.h"
#include "services/web/replies.h"

#include "common/base/banned.h"
#include "admin/requests/targets.h"

static struct watch watch;
static struct look look;
static struct rec_target_status disks[2];

/* One server with two disks, which are drained. */
static void drained(void)
{
    for (unsigned i = 0; i < 2; i++)
        disks[i] = (struct rec_target_status){.target = i + 1,
                                              .name = slice_str(i ? "c1.2" : "c1.1"),
                                              .state = TARGET_UP,
                                              .admin = TARGET_DRAINING};
    look = (struct look){.at_ms = loop_now_ms(), .disks = disks, .disk_count = 2};
    memset(&watch, 0, sizeof watch);
    watch.last = &look;
}

static bool says_safe(void)
{
    struct bytes bytes = {0};
    encode_status_r(&bytes, &(struct msg_status_r){.targets = {.count = 2, .items = disks}});
    CU_ASSERT_EQUAL(decode_status_r(bytes_slice(&bytes), &look.survey.status), 0);
    json_t *all = overview_json(&watch, HISTORY_MS);
    int is_safe = 0;
    CU_ASSERT_EQUAL(
        json_unpack(all, "{s:{s:[{s:b}]}}", "last", "servers", "safe_to_power_off", &is_safe), 0);
    json_decref(all);
    bytes_release(&bytes);
    return is_safe;
}

static void power_off_is_safe_only_when_true(void)
{
    drained();
    CU_ASSERT_TRUE(says_safe());
    disks[1].slots = 1;
    CU_ASSERT_FALSE(says_safe());
    drained();
    disks[1].admin = TARGET_ACTIVE; /* it is filled within seconds */
    CU_ASSERT_FALSE(says_safe());
    drained();
    look.at_ms -= 60000;
    CU_ASSERT_FALSE(says_safe());
}

static struct rec_meta_status metas[3];
static struct rec_target_status servers[3];

/* Three machines with a metaserver and a disk each. The third is drained. */
static void three_machines(void)
{
    static const char *const addresses[] = {"10.0.0.1:7001", "10.0.0.2:7001", "10.0.0.3:7001"};
    for (unsigned i = 0; i < 3; i++) {
        struct slice address = slice_str(addresses[i]);
        metas[i] = (struct rec_meta_status){.node = i + 1, .address = address, .up = 1, .voter = 1};
        servers[i] = (struct rec_target_status){.address = address, .state = TARGET_UP};
    }
    servers[2].admin = TARGET_DRAINING;
}

static uint32_t needed_at(const char *address)
{
    struct bytes bytes = {0};
    struct msg_status_r s = {.metas = {.count = 3, .items = metas},
                             .targets = {.count = 3, .items = servers}};
    encode_status_r(&bytes, &s);
    CU_ASSERT_EQUAL(decode_status_r(bytes_slice(&bytes), &s), 0);
    uint32_t node = metaserver_needed_at(&s, slice_str(address));
    bytes_release(&bytes);
    return node;
}

/* The verdict counts all that is down, or may be switched off. */
static void a_needed_metaserver_forbids_it(void)
{
    three_machines();
    CU_ASSERT_EQUAL(needed_at("10.0.0.3:7101"), 0);
    metas[1].up = 0;
    CU_ASSERT_EQUAL(needed_at("10.0.0.3:7101"), 3);
    CU_ASSERT_EQUAL(needed_at("10.0.0.33:7101"), 0);
    three_machines();
    metas[1].in_maintenance = 1;
    CU_ASSERT_EQUAL(needed_at("10.0.0.3:7101"), 3);
    three_machines();
    servers[1].admin = TARGET_DRAINING;
    CU_ASSERT_EQUAL(needed_at("10.0.0.3:7101"), 3);
    CU_ASSERT_EQUAL(needed_at("10.0.0.2:7101"), 2);
    servers[1].slots = 1; /* its own verdict comes later */
    CU_ASSERT_EQUAL(needed_at("10.0.0.3:7101"), 0);
    servers[1].address = slice_str("10.0.0.4:7101"); /* the second was removed, and still runs */
    CU_ASSERT_EQUAL(needed_at("10.0.0.3:7101"), 3);
}

static void old_figures_are_not_current(void)
{
    drained();
    CU_ASSERT_EQUAL(watch_health(&watch)->health, HEALTH_OK);
    health_insert(&watch.outage, 0, "", HEALTH_ERR, "NO_LEADER  none");
    CU_ASSERT_PTR_NULL(watch_current(&watch));
    CU_ASSERT_EQUAL(watch_health(&watch)->health, HEALTH_ERR);
    health_release(&watch.outage);
    look.at_ms -= 60000; /* the next attempt hangs */
    CU_ASSERT_PTR_NULL(watch_current(&watch));
    CU_ASSERT_EQUAL(watch_health(&watch)->health, HEALTH_ERR);
}

static void names_stay_in_their_labels(void)
{
    struct bytes labels = {0};
    label_add(&labels, "a", slice_str("\"} 1\n\\"));
    label_add(&labels, "b", slice_str("\xff"));
    CU_ASSERT_TRUE(
        slice_equal(bytes_slice(&labels), slice_str("a=\"\\\"} 1\\n\\\\\",b=\"\\\\xff\"")));
    bytes_release(&labels);
}

/* Two hours of 1,000 bytes a second, and a new leader shortly before the end. */
static void history_keeps_an_hour(void)
{
    struct look before = {.at_ms = 0}, now = before;
    drained();
    for (unsigned i = 1; i <= 2 * HISTORY_MS / HISTORY_STEP_MS; i++, before = now) {
        now.at_ms += HISTORY_STEP_MS;
        now.session_list.total.read_bytes += HISTORY_STEP_MS;
        if (i == 3500)
            now.session_list = (struct msg_session_list_r){.term = 1};
        history_add(&watch.history, &now, &before);
    }
    json_t *points = history_json(&watch.history, now.at_ms, HISTORY_MS);
    size_t count = json_array_size(points);
    CU_ASSERT_TRUE(count > 100 && count <= 150);
    for (size_t i = 0; i < count; i++)
        CU_ASSERT_DOUBLE_EQUAL(json_real_value(json_object_get(json_array_get(points, i), "read")),
                               1000, 0.01);
    json_int_t oldest_ms = json_integer_value(json_object_get(json_array_get(points, 0), "age_ms"));
    CU_ASSERT_TRUE(oldest_ms > HISTORY_MS - 60000 && oldest_ms <= HISTORY_MS);
    json_decref(points);
}

/* 20 days without growth, 30 with 1,000 bytes an hour, and then one in which copies are missing. */
static void growth_is_that_of_30_days(void)
{
    static struct history h;
    struct rec_target_status disk = {.state = TARGET_UP};
    struct look now = {.disks = &disk, .disk_count = 1};
    for (unsigned hour = 0; hour < 51 * 24; hour++) {
        now.at_ms += 3600000;
        now.survey.status.shards_under = hour >= 50 * 24;
        disk.figures.chunk_bytes = hour < 20 * 24 || hour >= 50 * 24 ? 0 : (hour - 20 * 24) * 1000;
        history_add(&h, &now, NULL);
        if (hour == 23)
            CU_ASSERT_TRUE(json_is_null(history_growth_json(&h)));
    }
    json_t *growth = history_growth_json(&h);
    CU_ASSERT_DOUBLE_EQUAL(json_real_value(json_object_get(growth, "bytes_a_day")), 24000, 1);
    json_decref(growth);
}

static const uint64_t day_ms = 86400000;

static uint64_t number_at(const json_t *points, size_t i, const char *name)
{
    return (uint64_t)json_number_value(json_object_get(json_array_get(points, i), name));
}

/* Until now, 1,000 bytes a second are written, and each day takes one more byte. */
static void live_for(unsigned days)
{
    enum { STEP_MS = 300000 };
    struct rec_target_status disk = {.state = TARGET_UP, .figures.bytes_total = 1000};
    struct look before = {.at_ms = loop_now_ms() - days * day_ms, .disks = &disk, .disk_count = 1};
    drained();
    for (uint64_t ms = STEP_MS; ms <= days * day_ms; ms += STEP_MS) {
        struct look now = before;
        now.at_ms += STEP_MS;
        now.session_list.total.write_bytes += STEP_MS;
        disk.figures.bytes_used = ms / day_ms;
        history_add(&watch.history, &now, &before);
        before = now;
    }
}

static int restart_after(int64_t pause_ms, struct uuid cluster)
{
    const int64_t wall_ms = INT64_C(1800000000000);
    char *text = archive_text(&watch, wall_ms);
    json_t *file = json_loads(text, 0, NULL);
    drained();
    watch.key.cluster = cluster;
    int status = archive_take(&watch, file, wall_ms + pause_ms);
    json_decref(file);
    free(text);
    return status;
}

static void a_year_outlives_a_restart(void)
{
    live_for(400);
    changes_note(&watch.changes, HEALTH_WARN, "n3 is down");
    CU_ASSERT_EQUAL(restart_after((int64_t)day_ms, (struct uuid){{0}}), 0);
    json_t *space = history_space_json(&watch.history, loop_now_ms());
    size_t last = json_array_size(space) - 1;
    CU_ASSERT_TRUE(last > 100 && number_at(space, 0, "age_ms") > 360 * day_ms);
    CU_ASSERT_EQUAL(number_at(space, last, "age_ms"), day_ms);
    for (size_t i = 0; i <= last; i++)
        CU_ASSERT_EQUAL(number_at(space, i, "used"),
                        (401 * day_ms - number_at(space, i, "age_ms")) / day_ms);
    json_t *week = history_json(&watch.history, loop_now_ms(), 7 * day_ms);
    CU_ASSERT_EQUAL(json_array_size(week), 6 * 24 + 1);
    CU_ASSERT_EQUAL(number_at(week, 0, "write"), 1000);
    json_t *changes = changes_json(&watch.changes, loop_now_ms());
    CU_ASSERT_EQUAL(number_at(changes, 1, "age_ms"), day_ms);
    CU_ASSERT_EQUAL(watch.changes.items[0].health, HEALTH_WARN);
    json_decref(changes);
    json_decref(week);
    json_decref(space);
}

static void history_is_neither_foreign_nor_future(void)
{
    live_for(2);
    CU_ASSERT_EQUAL(restart_after(-(int64_t)day_ms, (struct uuid){{0}}), 0);
    json_t *space = history_space_json(&watch.history, loop_now_ms());
    CU_ASSERT_EQUAL(json_array_size(space), 48);
    CU_ASSERT_EQUAL(number_at(space, 47, "age_ms"), 0);
    json_decref(space);
    CU_ASSERT_EQUAL(restart_after(0, (struct uuid){{1}}), -ERR_WRONG_CLUSTER);
    CU_ASSERT_EQUAL(watch.history.ranges[0].count, 0);
    CU_ASSERT_EQUAL(archive_take(&watch, NULL, 0), -ERR_CORRUPT);
}

static void elections_do_not_flood_the_history(void)
{
    struct look looks[2] = {{.at_ms = 0}};
    drained();
    changes_note(&watch.changes, HEALTH_WARN, "n3 is down");
    for (unsigned term = 1; term <= 3 * CHANGES_MAX; term++) {
        struct look *now = &looks[term % 2];
        now->survey.status = (struct msg_status_r){.term = term, .leader = term % 3 + 1};
        changes_compare(&watch.changes, now, &looks[1 - term % 2]);
    }
    CU_ASSERT_EQUAL(restart_after(0, (struct uuid){{0}}), 0);
    CU_ASSERT_EQUAL(watch.changes.count, 1 + 3 + 1);
    CU_ASSERT_STRING_EQUAL(watch.changes.items[0].text, "n3 is down");
    CU_ASSERT_EQUAL(watch.changes.items[1].times, CHANGES_MAX);
}

static void see_degraded(uint32_t shards)
{
    look.at_ms += 10000;
    look.survey.status.shards_under = shards;
    rebuild_see(&watch.rebuild, &look, NULL);
}

static void a_rebuild_has_progress_and_an_end(void)
{
    drained();
    disks[0] = (struct rec_target_status){.state = TARGET_DOWN, .rebuild_in_ms = 1000};
    see_degraded(100);
    CU_ASSERT_TRUE(json_is_null(rebuild_json(&watch.rebuild, &look)));
    disks[0] = (struct rec_target_status){.state = TARGET_FAILED, .name = slice_str("c1.1")};
    see_degraded(100);
    see_degraded(75);
    json_t *shown = rebuild_json(&watch.rebuild, &look);
    CU_ASSERT_EQUAL((int)json_number_value(json_object_get(shown, "percent")), 25);
    CU_ASSERT_EQUAL(json_integer_value(json_object_get(shown, "eta_ms")), 30000);
    json_decref(shown);
    see_degraded(0);
    CU_ASSERT_TRUE(json_is_null(rebuild_json(&watch.rebuild, &look)));
}

/* Two commands have each added a voter to three, and a sixth machine could take another. */
static void two_retirements_keep_three_voters(void)
{
    static const char *const addresses[] = {"a:1", "b:1", "c:1", "d:1", "e:1", "f:1"};
    struct rec_meta_status voters[5];
    struct rec_target_status machines[6];
    struct bytes bytes = {0};
    for (unsigned i = 0; i < 6; i++)
        machines[i] = (struct rec_target_status){.target = i + 1,
                                                 .name = slice_str(addresses[i]),
                                                 .address = slice_str(addresses[i]),
                                                 .state = TARGET_UP};
    for (unsigned i = 0; i < 5; i++)
        voters[i] = (struct rec_meta_status){
            .node = i + 1, .address = machines[i].address, .up = 1, .voter = 1};
    struct msg_status_r s = {.metas = {.count = 5, .items = voters},
                             .targets = {.count = 6, .items = machines}};
    struct target_set leaving = {.count = 1, .refs = {{.target = 1}}};
    encode_status_r(&bytes, &s);
    CU_ASSERT_EQUAL(decode_status_r(bytes_slice(&bytes), &s), 0);
    CU_ASSERT_EQUAL(voter_plan_of(&s, &leaving, 0).wanted, 5);
    struct voter_plan plan = voter_plan_of(&s, &leaving, 3);
    CU_ASSERT(plan.wanted == 3 && plan.next == 1 && plan.may_remove);
    bytes_release(&bytes);
}

#define TESTS(T)                             \
    T(elections_do_not_flood_the_history)    \
    T(a_rebuild_has_progress_and_an_end)     \
    T(two_retirements_keep_three_voters)     \
    T(power_off_is_safe_only_when_true)      \
    T(a_needed_metaserver_forbids_it)        \
    T(old_figures_are_not_current)           \
    T(names_stay_in_their_labels)            \
    T(growth_is_that_of_30_days)             \
    T(a_year_outlives_a_restart)             \
    T(history_is_neither_foreign_nor_future) \
    T(history_keeps_an_hour)
CU_TestInfo tests_web[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
