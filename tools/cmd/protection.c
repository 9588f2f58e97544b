/* cairn protection: prints the protection report (admin/report/protection.h). The table is made
 * from the report's JSON, as the dashboard's panel is, so the three cannot disagree. */
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "admin/report/protection.h"
#include "admin/report/quotas.h"
#include "admin/report/snapshots.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

/* NULL for null. */
static const char *text_at(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

/* 0 for null. */
static uint64_t number_at(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static const char *with_remark(const char *text, const json_t *object)
{
    const char *remark = text_at(object, "remark");
    return remark ? fmt("%s (%s)", text, remark) : text;
}

static const char *copy_cell(const json_t *row, const char *kind)
{
    const json_t *copy = json_object_get(row, kind);
    if (json_is_integer(json_object_get(copy, "age_ms")))
        return with_remark(fmt("%s ago", fmt_duration(number_at(copy, "age_ms"))), copy);
    return strcmp(text_at(copy, "state"), "none") == 0 ? with_remark("NONE", copy)
                                                       : text_at(copy, "remark");
}

static const char *quota_cell(const json_t *quota)
{
    if (json_is_null(quota))
        return "none";
    uint64_t bytes = number_at(quota, "bytes_max");
    return fmt("%s%s",
               bytes ? fmt_bytes(bytes) : fmt("%s files", fmt_count(number_at(quota, "files_max"))),
               json_is_true(json_object_get(quota, "is_shared")) ? " (shared)" : "");
}

static void print_table(const json_t *rows)
{
    struct text_table *table = scratch_table("STORAGE");
    const json_t *row;
    size_t i;
    json_array_foreach(rows, i, row) TABLE_ROW(
        table, {"DIRECTORY", with_remark(text_at(row, "path"), row)},
        {"SIZE", fmt_bytes(number_at(row, "bytes"))}, {"STORAGE", text_at(row, "storage")},
        {"SURVIVES", text_at(json_object_get(row, "survives"), "text")},
        {"SNAPSHOT", copy_cell(row, "snapshot")}, {"MIRROR", copy_cell(row, "mirror")},
        {"OFF-SITE", copy_cell(row, "offsite")},
        {"QUOTA", quota_cell(json_object_get(row, "quota"))});
    text_table_print(table);
}

/* Says how much has no current copy of this kind, if anything. */
static void print_gap(const json_t *report, const char *kind, const char *name)
{
    const json_t *states = json_object_get(json_object_get(report, "totals"), kind);
    const json_t *none = json_object_get(states, "none"),
                 *limited = json_object_get(states, "limited");
    uint64_t lacking = number_at(none, "directories") + number_at(limited, "directories");
    size_t all = json_array_size(json_object_get(report, "directories"));
    if (lacking > 0)
        (void)printf("Not fully protected by %s: %s of %s %s, with %s\n", name, fmt_count(lacking),
                     fmt_count(all), text_plural(all, "directory", "directories"),
                     fmt_bytes(number_at(none, "bytes") + number_at(limited, "bytes")));
}

static void print_report(const json_t *report)
{
    const json_t *note;
    size_t i;
    print_table(json_object_get(report, "directories"));
    (void)putchar('\n');
    print_gap(report, "snapshot", "scheduled snapshots");
    print_gap(report, "mirror", "a mirror");
    print_gap(report, "offsite", "an off-site backup");
    json_array_foreach(json_object_get(report, "notes"), i, note)(void)
        puts(json_string_value(note));
}

static void release_summaries(void *all)
{
    bytes_release(&((struct dir_summaries *)all)->rows);
}

static int run_protection(const struct arguments *a)
{
    struct blocking_client *b = command_admin(a);
    struct dir_summaries *all = scratch(sizeof *all);
    struct bytes *quotas = scratch_bytes();
    struct msg_snapshot_list_r snapshots;
    struct err_text why = {""};
    scratch_defer(release_summaries, all);
    die_if_error(protection_fetch(b, UINT_MAX, all, &why), &why);
    die_if_error(quotas_fetch(b, quotas, &why), &why);
    die_if_error(snapshots_fetch(b, scratch_bytes(), &snapshots, &why), &why);
    json_t *report = protection_json(all, status_or_die(b), &snapshots, bytes_slice(quotas));
    if (a->is_json) {
        json_print(report);
        return EXIT_GOOD;
    }
    print_report(report);
    json_decref(report);
    return EXIT_GOOD;
}

const struct command command_protection = {
    .name = "protection",
    .run = run_protection,
    .usage = "[-o json]",
    .summary = "show what protects each top-level directory, and what does not",
    .examples = "sudo cairn protection\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
