/* When an alert is due, what it says, and what health says of the senders. From made-up reports. */
#include <string.h>

#include "tests/unit/tools/test_tools.h"
#include "admin/report/owners.h"
#include "services/alert/message.h"
#include "services/alert/settings.h"
#include "admin/report/senders.h"

#include "common/base/banned.h"

#define DOWN      "SERVER_DOWN  n3 is down; start the server"
#define NO_LEADER "NO_LEADER  no quorum; start the others"
#define LAST_COPY "LAST_COPY  one copy left; do not stop n1"

enum { STEP_S = 5, MINUTE_S = 60, HOUR_S = 3600 };

static struct problems problems;
static struct health_report report;
static struct msg_status_r status;
static bool has_status, can_send;
static uint64_t now_ms;
static struct message last;

static void begin(unsigned rank)
{
    problems_release(&problems);
    problems = (struct problems){.machine = "n1", .after_ms = ALERT_AFTER_DEFAULT_MS, .rank = rank};
    status = (struct msg_status_r){.shards_under = 0};
    has_status = can_send = true;
}

static void end(void)
{
    problems_release(&problems);
    message_release(&last);
}

/* The cluster has this one line for so long; with NULL none. Returns the number of alerts. */
static unsigned lasts(unsigned seconds, enum health health, const char *text)
{
    unsigned sent = 0;
    if (text)
        health_insert(&report, 0, strncmp(text, "ALERT_", 6) == 0 ? "n1" : "", health, text);
    for (unsigned passed = 0; passed < seconds; passed += STEP_S) {
        problems_see(&problems, &report, has_status ? &status : NULL, now_ms += STEP_S * 1000);
        if (!can_send || !problems_are_due(&problems))
            continue;
        message_release(&last);
        last = message_make(&problems, &(struct uuid){{0}}, false);
        problems_mark_told(&problems);
        sent++;
    }
    health_release(&report);
    return sent;
}

static unsigned is_well(unsigned seconds)
{
    return lasts(seconds, HEALTH_OK, NULL);
}

static bool says(const char *subject, const char *text)
{
    return last.text && strstr(last.subject, subject) && strstr(last.text, text);
}

static void each_change_gives_one_alert(void)
{
    begin(0);
    CU_ASSERT_EQUAL(is_well(HOUR_S), 0);
    CU_ASSERT_EQUAL(lasts(30, HEALTH_WARN, DOWN), 0);
    CU_ASSERT_EQUAL(lasts(STEP_S, HEALTH_WARN, DOWN), 1);
    CU_ASSERT_TRUE(says("] WARNING: n3 is down", "New:\n  " DOWN));
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_WARN, DOWN "; other words"), 0);
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_ERR, DOWN), 1);
    CU_ASSERT_TRUE(says("] ERROR: n3 is down", "HEALTH_ERR"));
    CU_ASSERT_EQUAL(is_well(MINUTE_S), 1);
    CU_ASSERT_TRUE(says("The cluster is healthy again", "Resolved:\n"
                                                        "  SERVER_DOWN  n3 is down\n"));
    CU_ASSERT_EQUAL(is_well(2 * HOUR_S), 0);
    CU_ASSERT_EQUAL(problems.count, 0);
    end();
}

static void notes_and_blips_give_none(void)
{
    begin(0);
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_OK, "QUOTA  /home/ann is at 100 %"), 0);
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_WARN, "ALERT_FAILED  n1 could not send"), 0);
    for (unsigned i = 0; i < 10; i++)
        CU_ASSERT_EQUAL(lasts(20, HEALTH_WARN, DOWN) + is_well(2 * MINUTE_S), 0);
    end();
}

static void flapping_gives_a_few(void)
{
    unsigned sent = 0;
    begin(0);
    for (unsigned i = 0; i < 100; i++) /* no spell is long enough by itself */
        sent += lasts(20, HEALTH_WARN, DOWN) + is_well(20);
    CU_ASSERT_EQUAL(sent, 1);
    for (unsigned i = 0; i < 100; i++)
        sent += lasts(MINUTE_S, HEALTH_WARN, DOWN) + is_well(3 * MINUTE_S);
    CU_ASSERT_EQUAL(sent, 7);
    CU_ASSERT_TRUE(says("WARNING", DOWN));
    CU_ASSERT_EQUAL(is_well(HOUR_S), 1);
    end();
}

static void only_a_status_ends_a_problem(void)
{
    begin(0);
    CU_ASSERT_EQUAL(lasts(MINUTE_S, HEALTH_WARN, DOWN), 1);
    has_status = false;
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_ERR, NO_LEADER), 1);
    CU_ASSERT_TRUE(says("ERROR: no quorum", NO_LEADER) && !says("", "Resolved"));
    has_status = true;
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_WARN, DOWN), 1);
    CU_ASSERT_TRUE(says("Still WARNING: n3 is down", "Resolved:\n"
                                                     "  NO_LEADER"));
    end();
}

static void a_line_within_its_cause_has_not_ended(void)
{
    begin(0);
    status.shards_under = 1;
    CU_ASSERT_EQUAL(lasts(MINUTE_S, HEALTH_WARN, LAST_COPY), 1);
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_WARN, DOWN), 1);
    CU_ASSERT_FALSE(says("", "Resolved"));
    status.shards_under = 0;
    CU_ASSERT_EQUAL(is_well(MINUTE_S), 1);
    CU_ASSERT_TRUE(says("is healthy", "LAST_COPY"));
    end();
}

static void a_second_sender_waits_for_the_first(void)
{
    begin(1);
    CU_ASSERT_EQUAL(lasts(MINUTE_S, HEALTH_WARN, DOWN), 0);
    CU_ASSERT_EQUAL(lasts(STEP_S, HEALTH_WARN, DOWN), 1);
    CU_ASSERT_EQUAL(is_well(MINUTE_S), 0);
    CU_ASSERT_EQUAL(is_well(STEP_S), 1);
    end();
}

static void restart(void)
{
    json_t *saved = problems_save(&problems);
    begin(0);
    problems_load(&problems, saved, now_ms);
    json_decref(saved);
}

static void a_restart_neither_repeats_nor_forgets(void)
{
    begin(0);
    CU_ASSERT_EQUAL(lasts(MINUTE_S, HEALTH_WARN, DOWN), 1);
    restart();
    CU_ASSERT_EQUAL(lasts(HOUR_S, HEALTH_WARN, DOWN), 0);
    restart();
    CU_ASSERT_EQUAL(is_well(HOUR_S), 1);
    can_send = false;
    (void)lasts(MINUTE_S, HEALTH_WARN, DOWN);
    (void)is_well(2 * HOUR_S);
    restart();
    CU_ASSERT_EQUAL(is_well(HOUR_S), 1);
    CU_ASSERT_TRUE(says("is healthy", "before an alert could be sent:\n  SERVER_DOWN"));
    end();
}

static void no_name_adds_a_header(void)
{
    struct alert_settings s;
    struct err_text why;
    begin(0);
    CU_ASSERT_EQUAL(lasts(MINUTE_S, HEALTH_WARN, "SLOW  x\nBcc: eve\r\n.\n is slow"), 1);
    CU_ASSERT_TRUE(!strpbrk(last.subject, "\r\n") && !says("", "\nBcc"));
    CU_ASSERT_EQUAL(settings_make("ann\nBcc:eve", NULL, 1000, &s, &why), -ERR_CONFIG);
    CU_ASSERT_EQUAL(settings_make(NULL, "file:///etc/shadow", 1000, &s, &why), -ERR_CONFIG);
    end();
}

static void a_url_is_shown_without_its_secret(void)
{
    static const char *const urls[] = {"https://chat:8/hooks/secret", "https://chat:8?secret",
                                       "https://secret:se@cret@chat:8/a@b"};
    struct alert_settings s;
    struct err_text why;
    char text[DESTINATION_TEXT_SIZE];
    for (unsigned i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(settings_make(NULL, urls[i], 1000, &s, &why), 0);
        CU_ASSERT_STRING_EQUAL(settings_destination(&s, text), "https://chat:8/...");
    }
}

/* Whether health has this line about one sender; with NULL, whether it has none. */
static bool judges_sender(enum sender_state state, int64_t age_hours, const char *begin_of_line)
{
    struct bytes bytes = {0};
    struct rec_note note = {.kind = NOTE_SENDER + 1, .count = state, .machine = slice_str("n2")};
    struct msg_status_r s = {.notes = {.count = 1, .items = &note},
                             .time_ns = age_hours * HOUR_S * 1000000000};
    encode_status_r(&bytes, &s);
    CU_ASSERT_EQUAL(decode_status_r(bytes_slice(&bytes), &s), 0);
    health_judge_senders(&s, &report);
    bool is_so = !begin_of_line
                     ? report.line_count == 0
                     : report.health == HEALTH_WARN && strstr(report.lines[0].text, begin_of_line);
    health_release(&report);
    bytes_release(&bytes);
    return is_so;
}

static void health_misses_a_sender(void)
{
    CU_ASSERT_TRUE(judges_sender(SENDER_WORKS, 2, NULL));
    CU_ASSERT_TRUE(judges_sender(SENDER_WORKS, 4, "ALERT_SILENT  n2 "));
    CU_ASSERT_TRUE(judges_sender(SENDER_FAILS, 0, "ALERT_FAILED  n2 "));
    CU_ASSERT_TRUE(judges_sender(SENDER_OFF, 4, NULL));
}

/* Another sender told of the same problem an hour ago, and was switched off before it ended. */
static void an_old_alert_does_not_cover_a_new_problem(void)
{
    begin(1);
    CU_ASSERT_EQUAL(is_well(HOUR_S), 0);
    CU_ASSERT_EQUAL(lasts(40, HEALTH_WARN, DOWN), 0);
    CU_ASSERT_FALSE(problems_may_be_told(&problems, HOUR_S * 1000));
    CU_ASSERT_TRUE(problems_may_be_told(&problems, 5000));
    CU_ASSERT_TRUE(problems_may_be_told(&problems, 45000)); /* the other sender saw it first */
    end();
}

static void a_tenant_chooses_no_mailbox_outside(void)
{
    char name[OWNER_NAME_SIZE];
    struct rec_owner_name stated = {.owner = owner_of(1, OWNER_USER, 71611),
                                    .name = slice_str("ceo")};
    struct rec_owner_info owners[] = {{.owner = stated.owner, .mail = slice_str("@office.example")},
                                      {.owner = owner_of(1, OWNER_USER, OWNER_DEFAULT),
                                       .own_mail = slice_str("@office.example")}};
    struct owner_list list = {.items = owners, .count = 2, .names = {.items = &stated, .count = 1}};
    CU_ASSERT_PTR_NULL(owner_find_mailbox(&list, &owners[0], name));
    owners[0].mail = slice_str("@example.org"); /* as set for this uid in the whole cluster */
    CU_ASSERT_PTR_NOT_NULL(owner_find_mailbox(&list, &owners[0], name));
    stated.owner = owner_of(0, OWNER_USER, 71611);
    CU_ASSERT_PTR_NOT_NULL(strstr(owner_find_mailbox(&list, &owners[0], name), "not bound"));
}

static void a_name_moves_to_its_new_uid(void)
{
    const int64_t hour_ns = INT64_C(3600000000000);
    uint64_t owner = 0;
    struct err_text why;
    struct rec_owner_name rows[] = {
        {.owner = owner_of(1, OWNER_USER, 71511), .name = slice_str("ann"), .seen_ns = hour_ns},
        {.owner = owner_of(1, OWNER_USER, 71711),
         .name = slice_str("ann"),
         .seen_ns = 30 * hour_ns}};
    struct owner_names names = {.items = rows, .count = 2};
    CU_ASSERT_EQUAL(owner_parse(&names, 1, OWNER_USER, "ann", &owner, &why), -ERR_CONFIG);
    rows[1].seen_ns += 2 * hour_ns;
    CU_ASSERT_EQUAL(owner_parse(&names, 1, OWNER_USER, "ann", &owner, &why), 0);
    CU_ASSERT_EQUAL(owner, rows[1].owner);
}

#define TESTS(T)                                 \
    T(a_name_moves_to_its_new_uid)               \
    T(a_tenant_chooses_no_mailbox_outside)       \
    T(an_old_alert_does_not_cover_a_new_problem) \
    T(each_change_gives_one_alert)               \
    T(notes_and_blips_give_none)                 \
    T(flapping_gives_a_few)                      \
    T(only_a_status_ends_a_problem)              \
    T(a_line_within_its_cause_has_not_ended)     \
    T(a_second_sender_waits_for_the_first)       \
    T(a_restart_neither_repeats_nor_forgets)     \
    T(no_name_adds_a_header)                     \
    T(a_url_is_shown_without_its_secret)         \
    T(health_misses_a_sender)
CU_TestInfo tests_alert[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
