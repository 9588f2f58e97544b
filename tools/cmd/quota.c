/* cairn quota set, remove, ls: limits for the bytes and files of a directory, a user or a group.
 * `ls DIRECTORY` asks through a mount, and needs no key. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/conf.h"
#include "common/base/escape.h"
#include "common/base/xalloc.h"
#include "services/alert/settings.h"
#include "admin/text/json.h"
#include "admin/requests/path.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/quota_harm.h"
#include "admin/report/owners.h"
#include "admin/report/quotas.h"
#include "tools/trash/limits.h"

/* ---- set, remove ---- */

static void print_usage(const char *subject, struct quota_amount used, struct quota_amount limit)
{
    if (limit.bytes || limit.files)
        text_print_line(stdout, "%s: %s", subject, limits_usage_text(used, limit));
    else
        text_print_line(stdout, "%s: no quota", subject);
}

static void print_directory_usage(struct blocking_client *b, const char *path, uint64_t dir)
{
    struct msg_quota_list_r page;
    struct rec_quota_info q;
    struct err_text why = {""};
    if (ASK(b, &page, &why, quota_list, .after = dir - 1) != 0)
        text_print_line(stdout, "%s: the quota was changed", path);
    else if (!rec_quota_info_next(&page.quotas.raw, &q) || q.dir != dir)
        text_print_line(stdout, "%s: no quota", path);
    else
        print_usage(path, (struct quota_amount){q.bytes, q.files},
                    (struct quota_amount){q.bytes_max, q.files_max});
}

/* An owner without files and without a quota of its own is in no list. */
static void print_owner_usage(struct blocking_client *b, const char *subject, uint64_t owner)
{
    struct msg_owner_list_r page;
    struct rec_owner_info o;
    struct err_text why = {""};
    if (ASK(b, &page, &why, owner_list, .from = owner) != 0 ||
        !rec_owner_info_next(&page.owners.raw, &o) || o.owner != owner ||
        owner_id(owner) == OWNER_DEFAULT)
        text_print_line(stdout, "%s: the quota was changed", subject);
    else
        print_usage(subject, (struct quota_amount){o.bytes, o.files},
                    (struct quota_amount){o.bytes_max, o.files_max});
}

/* Changes one quota, and prints its usage. `subject` is the path, or "user bob". */
static void send_change(const char *cluster, const char *subject, const struct msg_quota_set *set)
{
    size_t mark = scratch_mark();
    struct blocking_client *b = open_admin(cluster);
    struct err_text why = {""};
    int status = admin_ask_paused(b, MESSAGE_OF(quota_set, set), MSG_done_r, scratch_bytes(), &why);
    if (status == -ERR_LOCKED)
        die(EXIT_REFUSED,
            "%s: the quota was not changed; %s\n"
            "  make sure that this client is running and connected; see: cairn client ls",
            subject, why.text);
    if (status != 0)
        die(exit_of(status), "%s: %s", subject, why.text);
    command_note_change();
    if (set->owner != 0)
        print_owner_usage(b, subject, set->owner);
    else
        print_directory_usage(b, subject, set->dir);
    scratch_release_to(mark);
}

static bool names_owner(const struct arguments *a)
{
    return option_given(a, "user") || option_given(a, "group");
}

/* Finds the cluster, and returns the export that --export names, or 0 without that option. */
static uint16_t find_export(const struct arguments *a, char ret_cluster[CLUSTER_TEXT_MAX])
{
    const char *word = option_text(a, "export");
    if (!word) {
        exit_if_failed(cluster_of(a, ret_cluster));
        return 0;
    }
    struct arguments only_export = *a;
    struct place *place;
    uint64_t dir = 0;
    only_export.words = &word;
    only_export.word_count = 1;
    exit_if_failed(places_parse(&only_export, 0, &place, ret_cluster));
    scratch_defer(free, place);
    if (place->is_remote)
        exit_if_failed(place_live_dir(ret_cluster, place->path, &dir));
    if (export_of(dir) == 0)
        die(EXIT_USAGE,
            "%s is not an export\n  write cairn:/PATH, with a path that cairn client ls shows",
            word);
    return export_of(dir);
}

static int change_owner(const struct arguments *a, struct msg_quota_set set)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    enum owner_kind kind = option_given(a, "user") ? OWNER_USER : OWNER_GROUP;
    const char *option = kind == OWNER_USER ? "user" : "group", *name = option_text(a, option);
    struct err_text why = {""};
    struct owner_names names = {.count = 0};
    if (a->word_count > 0 || (option_given(a, "user") && option_given(a, "group")))
        die(EXIT_USAGE,
            "a quota belongs to one directory, one user or one group; specify only one of them");
    uint16_t export_id = find_export(a, cluster);
    struct blocking_client *b = open_admin(cluster);
    int fetched = owner_names_fetch(b, SIZE_MAX, &names, &why);
    int parsed = fetched == 0 ? owner_parse(&names, export_id, kind, name, &set.owner, &why) : 0;
    owner_names_release(&names);
    die_if_error(fetched, &why);
    if (parsed != 0)
        die(EXIT_USAGE, "--%s: %s", option, why.text);
    if (owner_id(set.owner) == 0)
        die(EXIT_USAGE, "the %s root cannot have a quota", option);
    const char *subject = fmt("%s %.64s", option, name);
    confirm_harm(consent_of(a), quota_harm(b, subject, &set));
    send_change(cluster, subject, &set);
    return EXIT_GOOD;
}

/* Resolves all directories before it changes the first one. */
static int change_directories(const struct arguments *a, struct msg_quota_set set)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    struct place *places;
    if (a->word_count == 0 || option_given(a, "export"))
        die(EXIT_USAGE, "specify a directory, or --user or --group\n  see: cairn quota %s --help",
            a->command->name);
    exit_if_failed(places_parse(a, 0, &places, cluster));
    scratch_defer(free, places);
    uint64_t *dirs = scratch(a->word_count * sizeof *dirs);
    for (unsigned i = 0; i < a->word_count; i++) {
        if (!places[i].is_remote)
            die(EXIT_USAGE, "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
                a->words[i]);
        exit_if_failed(place_live_dir(cluster, places[i].path, &dirs[i]));
    }
    struct blocking_client *b = open_admin(cluster);
    const char *harm = NULL;
    for (unsigned i = 0; i < a->word_count; i++) {
        set.dir = dirs[i];
        harm = harm_join(harm, quota_harm(b, places[i].path, &set));
    }
    confirm_harm(consent_of(a), harm);
    for (unsigned i = 0; i < a->word_count; i++) {
        const char *path = places[i].path;
        size_t size = strlen(path);
        set.path = slice_str(path + (size > QUOTA_PATH_MAX ? size - QUOTA_PATH_MAX : 0));
        set.dir = dirs[i];
        send_change(cluster, path, &set);
    }
    return EXIT_GOOD;
}

/* "1500", "10k", "1M": powers of 1,000. */
/* A count is a size with decimal units, so "1.5M" is parsed as "1.5MB". */
static int parse_count(const char *text, uint64_t *ret_count, struct err_text *why)
{
    bool has_unit = *text && strchr("kKM", text[strlen(text) - 1]);
    int status = has_unit ? conf_parse_size(fmt("%sB", text), ret_count, NULL)
                          : conf_parse_number(text, ret_count, NULL);
    if (status != 0)
        return err_set(ERR_CONFIG, why, "'%.40s' is not a number such as 5000, 10k or 1M", text);
    return 0;
}

/* A limit of 0 means none for a directory, but the default for a user or a group. */
static uint64_t parse_limit(const struct arguments *a, const char *name)
{
    const char *text = option_text(a, name);
    struct err_text why = {""};
    uint64_t limit = 0;
    if (!text)
        return QUOTA_UNCHANGED;
    if (names_owner(a) && strcmp(text, "default") == 0)
        return 0;
    if (text_is_off(text))
        return names_owner(a) ? QUOTA_UNLIMITED : 0;
    int status = strcmp(name, "size") == 0 ? conf_parse_size(text, &limit, &why)
                                           : parse_count(text, &limit, &why);
    if (status != 0)
        die(EXIT_USAGE, "--%s: %s", name, why.text);
    if (limit == 0 || limit > INT64_MAX)
        die(EXIT_USAGE, "--%s: the limit must be between 1 and 2^63 - 1, or off", name);
    return limit;
}

static struct slice parse_mail(const struct arguments *a)
{
    const char *text = option_text(a, "mail");
    struct alert_settings settings;
    struct err_text why = {""};
    if (!text || text_is_off(text))
        return slice_of(NULL, 0);
    if (settings_make(text, NULL, ALERT_AFTER_DEFAULT_MS, &settings, &why) != 0)
        die(EXIT_USAGE, "%s", why.text);
    if (strlen(text) > QUOTA_MAIL_MAX)
        die(EXIT_USAGE, "--mail takes at most %d characters", QUOTA_MAIL_MAX);
    if (text[0] == '@' && !names_owner(a))
        die(EXIT_USAGE, "--mail needs a whole address for a directory");
    return slice_str(text);
}

#define OPTIONS_OWNER                                                                         \
    {"user", 0, OPTION_VALUE, "NAME", "a user's name or uid; or default, for all others"},    \
        {"group", 0, OPTION_VALUE, "NAME", "a group's name or gid; or default"},              \
    {                                                                                         \
        "export", 0, OPTION_VALUE, "DIRECTORY", "with --user or --group: only in this export" \
    }

static int run_quota_set(const struct arguments *a)
{
    struct msg_quota_set set = {.sets_mail = option_given(a, "mail")};
    if (!option_given(a, "size") && !option_given(a, "files") && !set.sets_mail)
        die(EXIT_USAGE,
            "specify a limit with --size or --files\n  try: cairn quota set %s --size 200G",
            a->word_count > 0 ? a->words[0] : "--user default");
    set.bytes = parse_limit(a, "size");
    set.files = parse_limit(a, "files");
    set.mail = parse_mail(a);
    return names_owner(a) ? change_owner(a, set) : change_directories(a, set);
}

const struct command command_quota_set = {
    .name = "set",
    .run = run_quota_set,
    .usage = "DIRECTORY...|--user NAME|--group NAME [--size SIZE] [--files N]",
    .summary = "set the quota of a directory, user or group; omitted limits stay unchanged",
    .harm = "stop users from writing",
    .examples = "sudo cairn quota set cairn:/home/bob --size 200G --files 1M\n"
                "sudo cairn quota set --user default --size 500G --mail @example.org\n",
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                {"size", 0, OPTION_VALUE, "SIZE", "sum of the sizes of files, e.g. 200G; or off"},
                {"files", 0, OPTION_VALUE, "N", "files and directories, e.g. 1M; or off"},
                {"mail", 0, OPTION_VALUE, "ADDRESS",
                 "gets one mail at 90 %; @DOMAIN means NAME@DOMAIN; or off"},
                OPTIONS_OWNER,
                OPTIONS_HARM},
};

static int run_quota_rm(const struct arguments *a)
{
    struct msg_quota_set set = {.bytes = 0, .files = 0, .sets_mail = names_owner(a)};
    return names_owner(a) ? change_owner(a, set) : change_directories(a, set);
}

const struct command command_quota_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_quota_rm,
    .usage = "DIRECTORY...|--user NAME|--group NAME",
    .summary = "remove the quota of a directory; or return a user or group to the default",
    .harm = "stop a user or group that is above the default",
    .examples = "sudo cairn quota remove cairn:/home/bob\n",
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER, OPTIONS_OWNER, OPTIONS_HARM},
};

/* ---- ls ---- */

/* The path comes last, so that it is never cut. */
static void print_quota(const struct rec_quota_info *q)
{
    char bytes[TEXT_SIZE], bytes_max[TEXT_SIZE], files[TEXT_SIZE], files_max[TEXT_SIZE];
    char path[4 * QUOTA_PATH_MAX + 1];
    (void)escape_text(q->path, path, sizeof path);
    unsigned percent = quota_percent((struct quota_amount){q->bytes, q->files},
                                     (struct quota_amount){q->bytes_max, q->files_max});
    (void)printf("%10s  %10s  %11s  %11s  %3u%%  %s\n", text_bytes(q->bytes, bytes),
                 q->bytes_max ? text_bytes(q->bytes_max, bytes_max) : "-",
                 text_count(q->files, files),
                 q->files_max ? text_count(q->files_max, files_max) : "-", percent, path);
}

static void release_owners(void *owners)
{
    owners_release(owners);
}

/* Asks the leader for the quotas of all directories, users and groups. */
static void fetch_all(const struct arguments *a, struct bytes *rows, struct owner_list *owners)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *b;
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &b);
    if (code != EXIT_GOOD)
        die((enum exit_code)code,
            "if you have no key, specify a directory in a mount: cairn quota ls DIRECTORY");
    die_if_error(quotas_fetch(scratch_client(b), rows, &why), &why);
    int status = owners_fetch(b, SIZE_MAX, owners, &why);
    /* A key without names may not see this list. */
    if (option_given(a, "users") || option_given(a, "groups"))
        die_if_error(status, &why);
    else if (status != 0 && !a->is_json)
        (void)complain_text(EXIT_GOOD, "the quotas of users and groups are not listed: %s",
                            why.text);
}

static void release_limits(void *limits)
{
    limits_release(limits);
}

/* Asks a mount for the limits that apply to the caller in one of its directories. */
static void fetch_in_mount(const char *word, struct limits *limits, struct owner_list *owners)
{
    struct trash_top top;
    int status = trash_top_in_mount(word, &top);
    if (status == -ERR_CROSS_DEVICE)
        die(EXIT_USAGE, "%s is not in a mount\n  to list all quotas: cairn quota ls", word);
    if (status != 0)
        die_of(status, "%s", word);
    if (inode_is_snapped(top.inode))
        exit_if_failed(place_refuse_snapped(word));
    status = limits_fetch(&top, limits);
    trash_top_close(&top);
    if (status != 0)
        die_of(status, "%s", word);
    struct slice at = bytes_slice(&limits->owners);
    owners->names.is_for_own_mount = true;
    owners->items = xcalloc(limits->owner_count + 1, sizeof *owners->items);
    while (rec_owner_info_next(&at, &owners->items[owners->count]))
        owners->count++;
    if (limits->has_outer_quota)
        (void)complain_text(
            EXIT_GOOD,
            "a quota above this export also applies; ask your administrator for its limit");
    if (limits->lacks_groups)
        (void)complain_text(EXIT_GOOD, "you are in too many groups to list the quotas of all");
}

static bool is_limited(const struct rec_owner_info *o)
{
    return owner_has_own_quota(o) || (owner_is_used(o) && (o->bytes_max || o->files_max));
}

static bool has_limit(const struct rec_owner_info *o)
{
    return o->bytes_max || o->files_max;
}

static json_t *directories_json(const struct limits *limits)
{
    json_t *list = quotas_json(bytes_slice(&limits->dirs));
    if (limits->space != 0)
        (void)json_array_append_new(list,
                                    json_pack("{s:n s:b s:o s:o}", "path", "is_export_space", true,
                                              "bytes", json_of_number(limits->space_used),
                                              "bytes_max", json_of_number(limits->space)));
    return list;
}

static void print_space(const struct limits *limits)
{
    struct quota_amount used = {.bytes = limits->space_used}, limit = {.bytes = limits->space};
    if (limit.bytes != 0)
        (void)printf(
            "\nThis export uses %s of %s (%u%%), including replicas, trash and snapshots.\n",
            fmt_bytes(used.bytes), fmt_bytes(limit.bytes), quota_percent(used, limit));
}

/* The directories, the users and the groups if any are shown, and the export's space. */
static void print_all(const struct limits *limits, const struct owner_list *owners,
                      bool (*is_shown)(const struct rec_owner_info *o))
{
    struct slice rows = bytes_slice(&limits->dirs);
    struct rec_quota_info q;
    (void)printf("%10s  %10s  %11s  %11s  %4s  %s\n", "SIZE", "LIMIT", "FILES", "LIMIT", "USED",
                 "PATH");
    while (rec_quota_info_next(&rows, &q))
        print_quota(&q);
    for (enum owner_kind kind = 0; kind < OWNER_KINDS; kind++) {
        bool has_any = false;
        for (size_t i = 0; i < owners->count; i++)
            has_any |= owner_kind(owners->items[i].owner) == kind && is_shown(&owners->items[i]);
        if (has_any) {
            (void)putchar('\n');
            owners_print(owners, kind, is_shown, false);
        }
    }
    print_space(limits);
}

static int run_quota_ls(const struct arguments *a)
{
    struct limits *limits = scratch(sizeof *limits);
    struct owner_list *owners = scratch(sizeof *owners);
    bool of_users = option_given(a, "users"), of_groups = option_given(a, "groups");
    /* A user sees a default limit even before they have any files. */
    bool (*is_shown)(const struct rec_owner_info *o) = a->word_count > 0 ? has_limit : is_limited;
    if (of_users && of_groups)
        die(EXIT_USAGE, "specify only one of --users and --groups");
    scratch_defer(release_limits, limits);
    scratch_defer(release_owners, owners);
    if (a->word_count > 0)
        fetch_in_mount(a->words[0], limits, owners);
    else
        fetch_all(a, &limits->dirs, owners);
    if (of_users || of_groups)
        owners_print(owners, of_users ? OWNER_USER : OWNER_GROUP, is_shown, a->is_json);
    else if (a->is_json)
        json_print(directories_json(limits));
    else
        print_all(limits, owners, is_shown);
    return EXIT_GOOD;
}

const struct command command_quota_ls = {
    .name = "ls",
    .run = run_quota_ls,
    .usage = "[DIRECTORY] [--users|--groups] [-o json]",
    .summary = "list all quotas and their usage, or those that apply to you in a directory",
    .examples = "cairn quota ls\n"
                "cairn quota ls /mnt/cairn/home/bob   # needs no key\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"users", 0, OPTION_SWITCH, NULL, "list only the quotas of users"},
                {"groups", 0, OPTION_SWITCH, NULL, "list only the quotas of groups"}},
};
