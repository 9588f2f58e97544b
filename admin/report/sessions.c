/* The sessions of a cluster with their figures, as text and JSON (sessions.h). A `heard_ms` of
 * UINT32_MAX means that this leader has not heard the session yet, and so has no figures of it. */
#include "admin/report/sessions.h"

#include <string.h>

#include "common/base/escape.h"
#include "common/wire/load.h"
#include "admin/text/json.h"
#include "admin/report/clocks.h"

#include "common/base/banned.h"

const char *session_label(const struct rec_session_info *s, char ret_text[TABLE_CELL_MAX])
{
    if (s->mount.size == 0)
        return escape_text(s->name, ret_text, TABLE_CELL_MAX);
    size_t used = strlen(escape_text(s->name, ret_text, TABLE_CELL_MAX * 2 / 3));
    ret_text[used++] = ':';
    (void)escape_text(s->mount, ret_text + used, TABLE_CELL_MAX - used);
    return ret_text;
}

static void add_row(struct text_table *table, const struct rec_session_info *s)
{
    char number[TEXT_SIZE], label[TABLE_CELL_MAX], key[TABLE_CELL_MAX], release[TEXT_SIZE];
    char age[TEXT_SIZE], read[TEXT_SIZE], written[TEXT_SIZE], clock[TEXT_SIZE], heard[TEXT_SIZE];
    char options[TABLE_CELL_MAX];
    bool is_heard = s->heard_ms != UINT32_MAX;
    (void)snprintf(number, sizeof number, "%llu", (unsigned long long)s->session);
    TABLE_ROW(
        table, {"SESSION", number}, {"MOUNT", session_label(s, label)},
        {"KEY", s->client.size ? escape_text(s->client, key, sizeof key) : "(server)"},
        {"AGE", is_heard ? text_duration(s->age_ms, age) : "-"},
        {"READ", is_heard ? text_bytes(s->load.read_bytes, read) : "-"},
        {"WRITTEN", is_heard ? text_bytes(s->load.write_bytes, written) : "-"},
        {"CLOCK", is_heard ? skew_text(s->skew_ms, clock) : "-"},
        {"RELEASE", s->release.size ? escape_text(s->release, release, sizeof release) : "-"},
        {"HEARD", is_heard ? text_duration(s->heard_ms, heard) : "never"},
        {"OPTIONS", s->options.size ? escape_text(s->options, options, sizeof options) : "-"});
}

void sessions_print(const struct msg_session_list_r *list)
{
    struct text_table table = {.spare = "RELEASE READ WRITTEN AGE"};
    struct rec_session_info one = {0};
    add_row(&table, &one);
    text_table_keep_heads(&table);
    for (struct slice at = list->sessions.raw; rec_session_info_next(&at, &one);)
        add_row(&table, &one);
    text_table_print(&table);
    text_table_release(&table);
}

json_t *latency_json(const struct wire_latency *l)
{
    json_t *buckets = json_array();
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++) {
        json_t *limit = i + 1 < LATENCY_BUCKETS ? json_of_number(latency_limit_us(i)) : json_null();
        json_array_append_new(buckets, json_pack("{s:o s:o}", "limit_us", limit, "count",
                                                 json_of_number(l->counts[i])));
    }
    return json_pack("{s:o s:o s:o}", "count", json_of_number(latency_count(l)), "sum_us",
                     json_of_number(l->sum_us), "buckets", buckets);
}

json_t *load_json(const struct wire_load *l)
{
    json_t *row = json_object();
    json_object_set_new(row, "read_bytes", json_of_number(l->read_bytes));
    json_object_set_new(row, "write_bytes", json_of_number(l->write_bytes));
    json_object_set_new(row, "calls", json_of_number(latency_count(&l->latency)));
    json_object_set_new(row, "errors", json_of_number(l->errors));
    json_object_set_new(row, "latency", latency_json(&l->latency));
    return row;
}

static json_t *text_or_null(struct slice text)
{
    return text.size ? json_of_slice(text) : json_null();
}

json_t *session_json(const struct rec_session_info *s)
{
    bool is_heard = s->heard_ms != UINT32_MAX, has_user = is_heard && s->busiest_uid != UINT32_MAX;
    json_t *row = json_object();
    json_object_set_new(row, "session", json_of_number(s->session));
    json_object_set_new(row, "name", json_of_slice(s->name));
    json_object_set_new(row, "mount", text_or_null(s->mount));
    json_object_set_new(row, "options", text_or_null(s->options));
    json_object_set_new(row, "client", text_or_null(s->client));
    json_object_set_new(row, "release", text_or_null(s->release));
    json_object_set_new(row, "heard_ms", is_heard ? json_of_number(s->heard_ms) : json_null());
    json_object_set_new(row, "age_ms", is_heard ? json_of_number(s->age_ms) : json_null());
    json_object_set_new(row, "skew_ms", is_heard ? json_integer(s->skew_ms) : json_null());
    json_object_set_new(row, "busiest_uid", has_user ? json_integer(s->busiest_uid) : json_null());
    json_object_set_new(row, "busiest_file", text_or_null(s->busiest_file));
    json_object_set_new(row, "load", is_heard ? load_json(&s->load) : json_null());
    return row;
}

json_t *sessions_json(const struct msg_session_list_r *list)
{
    json_t *rows = json_array();
    struct rec_session_info one;
    for (struct slice at = list->sessions.raw; rec_session_info_next(&at, &one);)
        json_array_append_new(rows, session_json(&one));
    return json_pack("{s:o s:o s:o}", "term", json_of_number(list->term), "total",
                     load_json(&list->total), "sessions", rows);
}
