/* cairn top: which clients cause the load. A rate comes from two samples of a session's figures,
 * over the time that its own clock gives (docs/internals/figures.md). */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/escape.h"
#include "common/wire/load.h"
#include "admin/text/json.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "admin/report/audit_users.h"
#include "admin/report/clocks.h"
#include "admin/report/sessions.h"

#include "common/base/banned.h"

enum {
    EVERY_S = 2,     /* keep-alives come once a second, so each interval has one */
    OTHER_LINES = 6, /* of a screen: all that is no session */
};

struct sample {
    struct bytes *bytes; /* what `list` points into */
    struct msg_session_list_r list;
};

struct row {
    struct rec_session_info session;
    uint64_t interval_ms;   /* 0 = the session has told nothing new, and has no rates */
    struct wire_load added; /* in that interval */
    const char *user_name;  /* as mounts have reported it for the busiest uid; or NULL */
};

/* ---- rates ---- */

static double per_second(const struct row *r, uint64_t amount)
{
    return r->interval_ms ? (double)amount * 1000 / (double)r->interval_ms : 0;
}

static int busiest_first(const void *one, const void *other)
{
    const struct row *a = one, *b = other;
    double of_a = per_second(a, load_weight(&a->added));
    double of_b = per_second(b, load_weight(&b->added));
    if (of_a < of_b || of_a > of_b)
        return of_a > of_b ? -1 : 1;
    return a->session.session < b->session.session ? -1 : 1;
}

/* `before` is NULL if it had told nothing. A young session began at zero. For an old one, which a
 * new leader has just heard, the mean of its whole life would mislead. */
static struct row row_of(const struct rec_session_info *now, const struct rec_session_info *before,
                         unsigned every_s)
{
    static const struct rec_session_info zero;
    struct row r = {.session = *now};
    if (!before && now->age_ms <= (every_s + EVERY_S) * UINT64_C(1000))
        before = &zero;
    if (before && now->age_ms > before->age_ms) {
        r.interval_ms = now->age_ms - before->age_ms;
        r.added = load_since(&now->load, &before->load);
    }
    return r;
}

/* One for each session of `now`, the busiest first. Both lists ascend by session. */
static struct row *rows_of(const struct sample *now, const struct sample *before, unsigned every_s)
{
    struct row *rows = scratch((now->list.sessions.count + 1) * sizeof *rows);
    struct slice old_at = before->list.sessions.raw;
    struct rec_session_info one, old;
    bool has_old = rec_session_info_next(&old_at, &old);
    unsigned count = 0;
    for (struct slice at = now->list.sessions.raw; rec_session_info_next(&at, &one);) {
        while (has_old && old.session < one.session)
            has_old = rec_session_info_next(&old_at, &old);
        bool was_heard = has_old && old.session == one.session && old.heard_ms != UINT32_MAX;
        rows[count++] = row_of(&one, was_heard ? &old : NULL, every_s);
    }
    qsort(rows, count, sizeof *rows, busiest_first);
    return rows;
}

/* ---- JSON ---- */

static json_t *rates_json(const struct row *r)
{
    uint64_t calls = latency_count(&r->added.latency);
    uint64_t p99_us = latency_limit_us(latency_percentile_bucket(&r->added.latency, 99));
    if (r->interval_ms == 0)
        return json_null();
    return json_pack("{s:o s:f s:f s:f s:f s:o}", "interval_ms", json_of_number(r->interval_ms),
                     "read_bytes_per_s", per_second(r, r->added.read_bytes), "write_bytes_per_s",
                     per_second(r, r->added.write_bytes), "calls_per_s", per_second(r, calls),
                     "errors_per_s", per_second(r, r->added.errors), "p99_limit_us",
                     calls > 0 && p99_us != UINT64_MAX ? json_of_number(p99_us) : json_null());
}

static json_t *as_json(const struct msg_session_list_r *list, const struct row *rows)
{
    json_t *sessions = json_array();
    for (unsigned i = 0; i < list->sessions.count; i++) {
        json_t *one = session_json(&rows[i].session);
        json_object_set_new(one, "rates", rates_json(&rows[i]));
        json_array_append_new(sessions, one);
    }
    return json_pack("{s:o s:o s:o}", "term", json_of_number(list->term), "total",
                     load_json(&list->total), "sessions", sessions);
}

/* ---- text ---- */

/* The histogram gives only a bound: "<3 ms", ">10 s". */
static const char *p99_text(const struct wire_latency *l)
{
    if (latency_count(l) == 0)
        return "-";
    unsigned bucket = latency_percentile_bucket(l, 99);
    bool is_last = bucket == LATENCY_BUCKETS - 1;
    char sign = is_last ? '>' : '<';
    double ms = (double)latency_limit_us(is_last ? bucket - 1 : bucket) / 1000;
    return ms < 1000 ? fmt("%c%g ms", sign, ms) : fmt("%c%g s", sign, ms / 1000);
}

static const char *busiest_text(const struct row *r)
{
    const struct rec_session_info *s = &r->session;
    if (s->heard_ms == UINT32_MAX)
        return "(no report yet)";
    if (r->interval_ms == 0 && s->heard_ms >= EVERY_S * 1000)
        return fmt("(silent for %s)", fmt_duration(s->heard_ms));
    if (s->busiest_uid == UINT32_MAX || latency_count(&r->added.latency) == 0)
        return "-";
    char *text = scratch(TABLE_CELL_MAX);
    const char *name = r->user_name ? fmt(" (%.32s)", r->user_name) : "";
    int used = snprintf(text, TABLE_CELL_MAX, "uid %u%s%s", s->busiest_uid, name,
                        s->busiest_file.size ? "  " : "");
    (void)escape_text(s->busiest_file, text + used, TABLE_CELL_MAX - (size_t)used);
    return text;
}

static void add_row(struct text_table *table, const struct row *r)
{
    char label[TABLE_CELL_MAX], clock[TEXT_SIZE];
    uint64_t calls = latency_count(&r->added.latency);
    bool is_heard = r->session.heard_ms != UINT32_MAX;
    const char *row[] = {session_label(&r->session, label),
                         fmt_rate(r->added.read_bytes, r->interval_ms),
                         fmt_rate(r->added.write_bytes, r->interval_ms),
                         r->interval_ms ? fmt_count(calls * 1000 / r->interval_ms) : "-",
                         r->interval_ms ? fmt_count(r->added.errors) : "-",
                         p99_text(&r->added.latency),
                         is_heard ? skew_text(r->session.skew_ms, clock) : "-",
                         busiest_text(r)};
    text_table_row(table, row);
}

/* Prints as many rows as fit on the screen. The heads appear even without any. */
static void print_table(const struct row *rows, unsigned count)
{
    static const char *const heads[] = {"MOUNT",  "READ", "WRITE", "OPS/S",
                                        "ERRORS", "p99",  "CLOCK", "BUSIEST"};
    unsigned height = text_terminal_height(STDOUT_FILENO), shown = count;
    struct text_table *table = scratch_table("CLOCK ERRORS p99");
    if (height > OTHER_LINES && count > height - OTHER_LINES)
        shown = height - OTHER_LINES;
    table->columns = sizeof heads / sizeof *heads;
    text_table_row(table, heads);
    for (unsigned i = 0; i < shown; i++)
        add_row(table, &rows[i]);
    text_table_print(table);
    if (shown < count)
        (void)printf("(and %u with less load)\n", count - shown);
}

/* ---- the command ---- */

struct top {
    struct blocking_client *client;
    unsigned every_s;
    bool is_json, is_screen, repeats;
    struct sample now, before;
};

/* A key that may not see names leaves the rows with their uids. */
static void name_users(struct blocking_client *b, struct row *rows, unsigned count)
{
    struct audit_users users = {.names = {.count = 0}};
    if (audit_users_fetch(b, &users, &(struct err_text){""}) != 0)
        return;
    for (struct row *r = rows; r < rows + count; r++) {
        struct audit_user user =
            audit_user_on_host(&users, r->session.client, r->session.busiest_uid);
        if (user.source == NAME_REPORTED || user.source == NAME_AGREED)
            r->user_name = fmt("%s", user.name);
    }
    audit_users_release(&users);
}

static void print_rates(const struct top *t)
{
    size_t mark = scratch_mark();
    struct row *rows = rows_of(&t->now, &t->before, t->every_s);
    if (!t->is_json) {
        name_users(t->client, rows, t->now.list.sessions.count);
        print_table(rows, t->now.list.sessions.count);
    } else if (t->repeats) {
        json_print_line(as_json(&t->now.list, rows));
    } else {
        json_print(as_json(&t->now.list, rows));
    }
    scratch_release_to(mark);
}

/* A failure leaves no sample, so the old figures do not pass for new ones. */
static int take_sample(struct top *t, struct err_text *why)
{
    struct bytes *reused = t->before.bytes;
    t->before = t->now;
    t->now = (struct sample){.bytes = reused};
    return admin_sessions(t->client, reused, &t->now.list, why);
}

/* Samples and prints. When it repeats, it continues through a time without a leader. */
static void follow(struct top *t)
{
    struct err_text why = {""};
    die_if_error(take_sample(t, &why), &why);
    if (t->is_screen)
        (void)printf("measuring for %u s; press Ctrl-C to stop\n", t->every_s);
    for (bool repeats = true; repeats;) {
        (void)sleep(t->every_s);
        int status = take_sample(t, &why);
        if (t->is_screen)
            (void)printf("\033[H\033[2J");
        if (status == 0)
            print_rates(t);
        repeats = fflush(stdout) == 0 && t->repeats;
        if (repeats && may_come_back(status))
            (void)complain_text(EXIT_NO_LEADER, "cannot get the statistics, retrying: %s",
                                why.text);
        else
            die_if_error(status, &why);
    }
}

static int run_top(const struct arguments *a)
{
    struct top t = {.is_json = a->is_json,
                    .is_screen = !a->is_json && isatty(STDOUT_FILENO),
                    .now.bytes = scratch_bytes(),
                    .before.bytes = scratch_bytes()};
    struct err_text why = {""};
    t.repeats = t.is_screen || option_given(a, "watch");
    die_if_error(option_number(a, "watch", EVERY_S, EVERY_S, 3600, &t.every_s, &why), &why);
    t.client = command_admin(a);
    follow(&t);
    return EXIT_GOOD;
}

const struct command command_top = {
    .name = "top",
    .run = run_top,
    .usage = "[--cluster X] [-o json] [-w [SECONDS]]",
    .summary = "show the load of each client, the busiest first",
    .examples = "sudo cairn top\n"
                "sudo cairn top -o json -w 10\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT, WATCH_OPTION},
};
