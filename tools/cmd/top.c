/* cairn top: which clients cause the load. A rate comes from two samples of a session's figures,
 * over the time that its own clock gives (docs/internals/figures.md). */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/escape.h"
#include "common/base/xalloc.h"
#include "common/wire/load.h"
#include "admin/text/json.h"
#include "admin/requests/admin.h"
#include "tools/cmd/commands.h"
#include "admin/report/clocks.h"
#include "admin/report/sessions.h"

#include "common/base/banned.h"

enum {
    EVERY_S = 2,     /* keep-alives come once a second, so each interval has one */
    OTHER_LINES = 6, /* of a screen: all that is no session */
};

struct sample {
    struct bytes bytes; /* what `list` points into */
    struct msg_session_list_r list;
};

struct row {
    struct rec_session_info session;
    uint64_t interval_ms;  /* 0 = the session has told nothing new, and has no rates */
    struct wire_load more; /* in that interval */
};

/* ---- rates ---- */

static double per_second(const struct row *r, uint64_t amount)
{
    return r->interval_ms ? (double)amount * 1000 / (double)r->interval_ms : 0;
}

static int busiest_first(const void *one, const void *other)
{
    const struct row *a = one, *b = other;
    double of_a = per_second(a, load_weight(&a->more)), of_b = per_second(b, load_weight(&b->more));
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
        r.more = load_since(&now->load, &before->load);
    }
    return r;
}

/* One for each session of `now`; the caller frees them. Both lists ascend by session. */
static struct row *rows_of(const struct sample *now, const struct sample *before, unsigned every_s)
{
    struct row *rows = xcalloc(now->list.sessions.count + 1, sizeof *rows);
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
    uint64_t calls = latency_count(&r->more.latency);
    uint64_t p99_us = latency_limit_us(latency_percentile_bucket(&r->more.latency, 99));
    if (r->interval_ms == 0)
        return json_null();
    return json_pack("{s:o s:f s:f s:f s:f s:o}", "interval_ms", json_of_number(r->interval_ms),
                     "read_bytes_per_s", per_second(r, r->more.read_bytes), "write_bytes_per_s",
                     per_second(r, r->more.write_bytes), "calls_per_s", per_second(r, calls),
                     "errors_per_s", per_second(r, r->more.errors), "p99_limit_us",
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
static const char *p99_text(const struct wire_latency *l, char ret_text[TEXT_SIZE])
{
    unsigned bucket = latency_percentile_bucket(l, 99);
    bool is_last = bucket == LATENCY_BUCKETS - 1;
    double ms = (double)latency_limit_us(is_last ? bucket - 1 : bucket) / 1000;
    (void)snprintf(ret_text, TEXT_SIZE, "%c%g %s", is_last ? '>' : '<', ms < 1000 ? ms : ms / 1000,
                   ms < 1000 ? "ms" : "s");
    return latency_count(l) > 0 ? ret_text : "-";
}

static const char *busiest_text(const struct row *r, char ret_text[TABLE_CELL_MAX])
{
    const struct rec_session_info *s = &r->session;
    char silent[TEXT_SIZE];
    if (s->heard_ms == UINT32_MAX)
        return "(no report yet)";
    if (r->interval_ms == 0 && s->heard_ms >= EVERY_S * 1000) {
        (void)snprintf(ret_text, TABLE_CELL_MAX, "(silent for %s)",
                       text_duration(s->heard_ms, silent));
        return ret_text;
    }
    if (s->busiest_uid == UINT32_MAX || latency_count(&r->more.latency) == 0)
        return "-";
    int used = snprintf(ret_text, TABLE_CELL_MAX, s->busiest_file.size ? "uid %u  " : "uid %u",
                        s->busiest_uid);
    (void)escape_text(s->busiest_file, ret_text + used, TABLE_CELL_MAX - (size_t)used);
    return ret_text;
}

static void add_row(struct text_table *table, const struct row *r)
{
    char label[TABLE_CELL_MAX], read[TEXT_SIZE], write[TEXT_SIZE], calls[TEXT_SIZE];
    char errors[TEXT_SIZE], p99[TEXT_SIZE], clock[TEXT_SIZE], busiest[TABLE_CELL_MAX];
    uint64_t call_rate =
        r->interval_ms ? latency_count(&r->more.latency) * 1000 / r->interval_ms : 0;
    const char *row[] = {session_label(&r->session, label),
                         text_rate(r->more.read_bytes, r->interval_ms, read),
                         text_rate(r->more.write_bytes, r->interval_ms, write),
                         r->interval_ms ? text_count(call_rate, calls) : "-",
                         r->interval_ms ? text_count(r->more.errors, errors) : "-",
                         p99_text(&r->more.latency, p99),
                         r->session.heard_ms != UINT32_MAX ? skew_text(r->session.skew_ms, clock)
                                                           : "-",
                         busiest_text(r, busiest)};
    text_table_row(table, row);
}

static void print_table(const struct row *rows, unsigned count)
{
    static const char *const head[] = {"MOUNT",  "READ", "WRITE", "OPS/S",
                                       "ERRORS", "p99",  "CLOCK", "BUSIEST"};
    unsigned height = text_terminal_height(STDOUT_FILENO), shown = count;
    struct text_table table;
    if (height > OTHER_LINES && count > height - OTHER_LINES)
        shown = height - OTHER_LINES;
    text_table_init(&table, sizeof head / sizeof head[0]);
    table.spare = "CLOCK ERRORS p99";
    text_table_row(&table, head);
    for (unsigned i = 0; i < shown; i++)
        add_row(&table, &rows[i]);
    text_table_print(&table);
    text_table_release(&table);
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

static void print(const struct top *t)
{
    struct row *rows = rows_of(&t->now, &t->before, t->every_s);
    if (t->is_json)
        (t->repeats ? json_print_line : json_print)(as_json(&t->now.list, rows));
    else
        print_table(rows, t->now.list.sessions.count);
    free(rows);
}

/* A failure leaves no sample, so the old figures do not pass for new ones. */
static int take_sample(struct top *t, struct err_text *why)
{
    bytes_release(&t->before.bytes);
    t->before = t->now;
    t->now = (struct sample){0};
    return admin_sessions(t->client, &t->now.bytes, &t->now.list, why);
}

/* Samples and prints. When it repeats, it continues through a time without a leader. */
static int follow(struct top *t)
{
    struct err_text why = {""};
    int status = take_sample(t, &why);
    if (status == 0 && t->is_screen)
        (void)printf("measuring for %u s; press Ctrl-C to stop\n", t->every_s);
    for (bool goes_on = status == 0; goes_on;) {
        (void)sleep(t->every_s);
        status = take_sample(t, &why);
        goes_on = t->repeats && (status == 0 || may_come_back(status));
        if (t->is_screen)
            (void)printf("\033[H\033[2J");
        if (status == 0)
            print(t);
        goes_on = fflush(stdout) == 0 && goes_on;
        if (status != 0 && goes_on)
            (void)complain_text(EXIT_NO_LEADER, "cannot get the statistics, retrying: %s",
                                why.text);
    }
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : EXIT_GOOD;
}

static int run_top(const struct arguments *a)
{
    struct top t = {.is_json = a->is_json, .is_screen = !a->is_json && isatty(STDOUT_FILENO)};
    struct err_text why = {""};
    char cluster[CLUSTER_TEXT_MAX];
    t.repeats = t.is_screen || option_given(a, "watch");
    if (option_number(a, "watch", EVERY_S, EVERY_S, 3600, &t.every_s, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &t.client);
    if (code != EXIT_GOOD)
        return code;
    code = follow(&t);
    bytes_release(&t.now.bytes);
    bytes_release(&t.before.bytes);
    (void)blocking_stop(t.client);
    return code;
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
