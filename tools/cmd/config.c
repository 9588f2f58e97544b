/* cairn config get, set, show: the policy of the whole cluster, which the metaservers keep. */
#include <stdio.h>
#include <string.h>

#include "admin/text/json.h"
#include "common/base/conf.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"

enum {
    ENTRIES_MAX = 128,
    SOON_MS = 3600 * 1000, /* a purge within this time comes before anyone notices a mistake */
};

struct policy {
    struct blocking_client *client;
    unsigned count;
    struct rec_config_entry entries[ENTRIES_MAX];
};

/* Prints any error, and returns an exit code. */
static int fetch_policy(struct policy *p)
{
    struct msg_config_get_r reply;
    struct err_text why = {""};
    int status = ASK(p->client, &reply, &why, config_get);
    if (status != 0)
        return complain(status, "cannot read the cluster settings (%s)", why.text);
    p->count = 0;
    while (p->count < ENTRIES_MAX &&
           rec_config_entry_next(&reply.entries.raw, &p->entries[p->count]))
        p->count++;
    return EXIT_GOOD;
}

/* Connects, and fetches the policy. */
static struct policy *open_policy(const struct arguments *a)
{
    struct policy *p = scratch(sizeof *p);
    p->client = command_admin(a);
    exit_if_failed(fetch_policy(p));
    return p;
}

/* NULL if no setting has this name. */
static const struct rec_config_entry *find_entry(const struct policy *p, const char *name)
{
    for (unsigned i = 0; i < p->count; i++)
        if (slice_equal(p->entries[i].name, slice_str(name)))
            return &p->entries[i];
    return NULL;
}

static const struct rec_config_entry *entry_or_die(const struct policy *p, const char *name)
{
    const struct rec_config_entry *e = find_entry(p, name);
    const char *known[ENTRIES_MAX];
    if (e)
        return e;
    for (unsigned i = 0; i < p->count; i++)
        known[i] = fmt_slice(p->entries[i].name);
    const char *near = conf_nearest(name, known, p->count);
    die(EXIT_NOT_FOUND, "there is no setting named '%.40s'%s\n  try: cairn config ls", name,
        near ? fmt("; did you mean: %s", near) : "");
}

static void print_json(const struct policy *p)
{
    json_t *list = json_array();
    for (const struct rec_config_entry *e = p->entries; e < p->entries + p->count; e++)
        json_array_append_new(list,
                              json_pack("{s:o s:o s:o s:o}", "name", json_of_slice(e->name),
                                        "value", json_of_slice(e->value), "default",
                                        json_of_slice(e->initial), "help", json_of_slice(e->help)));
    json_print(list);
}

static void print_table(const struct policy *p)
{
    struct text_table *table = scratch_table(NULL);
    for (const struct rec_config_entry *e = p->entries; e < p->entries + p->count; e++)
        TABLE_ROW(table, {"NAME", fmt_slice(e->name)}, {"VALUE", fmt_slice(e->value)},
                  {"DEFAULT", fmt_slice(e->initial)});
    text_table_print(table);
    (void)putchar('\n');
    for (const struct rec_config_entry *e = p->entries; e < p->entries + p->count; e++)
        (void)printf("%s: %s\n", fmt_slice(e->name), fmt_slice(e->help));
}

static int run_config_show(const struct arguments *a)
{
    (a->is_json ? print_json : print_table)(open_policy(a));
    return EXIT_GOOD;
}

const struct command command_config_show = {
    .name = "ls",
    .run = run_config_show,
    .usage = "[-o json]",
    .summary = "list all settings with their values and defaults",
    .examples = "cairn config ls\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

static int run_config_get(const struct arguments *a)
{
    const struct rec_config_entry *e = entry_or_die(open_policy(a), a->words[0]);
    (void)puts(fmt_slice(e->value));
    return EXIT_GOOD;
}

const struct command command_config_get = {
    .name = "get",
    .run = run_config_get,
    .usage = "NAME",
    .summary = "print the value of a setting",
    .examples = "cairn config get background_bandwidth\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER},
};

/* ---- the harm of a new value. The leader refuses a value that these cannot parse. ---- */

/* A log that is off keeps its events. */
static const char *audit_restart_harm(struct blocking_client *b, uint64_t size)
{
    struct msg_audit_list_r log = {0};
    struct err_text why = {""};
    die_if_error(ASK(b, &log, &why, audit_list, .from = 0), &why);
    if (log.events.count == 0 || log.bytes <= size)
        return NULL;
    return fmt("The audit log has kept %s events while it was off. The oldest ones beyond %s would "
               "be deleted permanently.",
               fmt_count(log.end - log.first), fmt_bytes(size));
}

static const char *audit_size_harm(struct blocking_client *b, const char *old, const char *value)
{
    struct err_text why = {""};
    uint64_t old_size, size;
    if (conf_parse_size(old, &old_size, &why) != 0 || conf_parse_size(value, &size, &why) != 0 ||
        size == 0)
        return NULL;
    if (old_size == 0)
        return audit_restart_harm(b, size);
    if (size >= old_size)
        return NULL;
    return fmt("The audit log would shrink from %s to %s. Its oldest events beyond that size would "
               "be deleted permanently.",
               fmt_bytes(old_size), fmt_bytes(size));
}

static const char *trash_keep_harm(struct blocking_client *b, const char *value)
{
    struct err_text why = {""};
    uint64_t keep_ms = 0;
    if (strcmp(value, "0") != 0 && conf_parse_time(value, &keep_ms, &why) != 0)
        return NULL;
    const struct msg_status_r *s = status_or_die(b);
    if (s->trash_names == 0 || keep_ms >= s->trash_keep_ms)
        return NULL;
    int64_t age_ns = s->time_ns - s->trash_oldest_ns;
    uint64_t age_ms = age_ns > 0 ? (uint64_t)age_ns / 1000000 : 0;
    if (keep_ms > age_ms + SOON_MS)
        return NULL;
    return fmt("With a retention of %s, up to %s %s in the trash (%s on the disks) would be purged "
               "permanently, now or within an hour. The oldest was removed %s ago.",
               fmt_duration(keep_ms), fmt_count(s->trash_names),
               text_plural(s->trash_names, "entry", "entries"), fmt_bytes(s->trash_bytes),
               fmt_duration(age_ms));
}

/* `value` is empty for --default. */
static const char *setting_harm(const struct policy *p, const char *name, const char *value)
{
    const struct rec_config_entry *e = entry_or_die(p, name);
    const char *next = *value ? value : fmt_slice(e->initial);
    if (strcmp(name, "audit_size") == 0)
        return audit_size_harm(p->client, fmt_slice(e->value), next);
    if (strcmp(name, "trash_keep") == 0)
        return trash_keep_harm(p->client, next);
    return NULL;
}

/* The value that a setting stores for "off". Any other word is returned as it is. */
static const char *stored_value(const char *name, const char *word)
{
    static const struct {
        const char *name, *off;
    } settings[] = {
        {"background_bandwidth", "0"}, {"clients_first", "0"}, {"scrub_every", "forever"},
        {"hold_deletes", "0"},         {"trash_keep", "0s"},   {"audit_size", "0"},
        {"pack_after", "forever"},
    };
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++)
        if (text_is_off(word) && strcmp(settings[i].name, name) == 0)
            return settings[i].off;
    return word;
}

static int run_config_set(const struct arguments *a)
{
    struct err_text why = {""};
    const char *name = a->words[0],
               *value = a->word_count > 1 ? stored_value(name, a->words[1]) : "";
    if (option_given(a, "default") != (a->word_count == 1))
        die(EXIT_USAGE,
            "specify either a value or --default\n"
            "  try: cairn config set %s VALUE, or cairn config set %s --default",
            name, name);
    struct policy *p = open_policy(a);
    confirm_harm(consent_of(a), setting_harm(p, name, value));
    int status = admin_do(
        p->client, MESSAGE(config_set, .name = slice_str(name), .value = slice_str(value)), &why);
    if (status == -ERR_CONFIG && strcmp(why.text, err_text(status)) == 0)
        (void)err_set(
            ERR_CONFIG, &why,
            "until cairn upgrade finish, give a whole number and one unit, such as 14d or 512MiB");
    if (status == -ERR_INVALID || status == -ERR_RANGE)
        status = -ERR_CONFIG; /* a bad value is a usage error */
    if (status != 0)
        die_saying(status, "%s cannot be set: %s\n  try: cairn config ls", name, why.text);
    /* The command has succeeded, even if the new value cannot be read back. */
    const struct rec_config_entry *e = fetch_policy(p) == EXIT_GOOD ? find_entry(p, name) : NULL;
    if (e)
        (void)printf("%s = %s\n", name, fmt_slice(e->value));
    return EXIT_GOOD;
}

const struct command command_config_set = {
    .name = "set",
    .run = run_config_set,
    .usage = "NAME VALUE | NAME --default",
    .summary = "change a setting for all servers at once",
    .harm = "purge the trash or the audit log",
    .examples = "cairn config set background_bandwidth 200MiB\n",
    .words_min = 1,
    .words_max = 2,
    .options = {OPTION_CLUSTER,
                {"default", 0, OPTION_SWITCH, NULL, "reset the setting to its default"},
                OPTIONS_HARM},
};
