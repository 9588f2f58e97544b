/* cairn quota set, rm, ls: limits for the bytes and files of a directory, a user or a group. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/conf.h"
#include "common/base/escape.h"
#include "services/alert/settings.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "admin/requests/path.h"
#include "common/base/xalloc.h"
#include "tools/cmd/commands.h"
#include "admin/report/owners.h"
#include "admin/report/quotas.h"
#include "tools/trash/top.h"

/* ---- set, rm ---- */

static void say_use(const char *subject, struct quota_amount used, struct quota_amount limit)
{
    char a[TEXT_SIZE], b[TEXT_SIZE], size[3 * TEXT_SIZE] = "", files[3 * TEXT_SIZE] = "";
    if (limit.bytes)
        (void)snprintf(size, sizeof size, "%s of %s", text_bytes(used.bytes, a),
                       text_bytes(limit.bytes, b));
    if (limit.files)
        (void)snprintf(files, sizeof files, "%s of %s files", text_count(used.files, a),
                       text_count(limit.files, b));
    text_print_line(stdout, "%s: %s%s%s", subject, *size || *files ? size : "no quota",
                    *size && *files ? ", " : "", files);
}

static void say_directory(struct blocking_client *b, const char *path, uint64_t dir)
{
    struct bytes out = {0};
    struct msg_quota_list_r page;
    struct rec_quota_info q;
    struct err_text why = {""};
    if (admin_ask(b, MESSAGE(quota_list, .after = dir - 1), MSG_quota_list_r, &out, &why) != 0 ||
        decode_quota_list_r(bytes_slice(&out), &page) != 0)
        text_print_line(stdout, "%s: the quota was changed", path);
    else if (!rec_quota_info_next(&page.quotas.raw, &q) || q.dir != dir)
        text_print_line(stdout, "%s: no quota", path);
    else
        say_use(path, (struct quota_amount){q.bytes, q.files},
                (struct quota_amount){q.bytes_max, q.files_max});
    bytes_release(&out);
}

/* An owner without files and without a quota of its own is in no list. */
static void say_owner(struct blocking_client *b, const char *subject, uint64_t owner)
{
    struct bytes out = {0};
    struct msg_owner_list_r page;
    struct rec_owner_info o;
    struct err_text why = {""};
    if (admin_ask(b, MESSAGE(owner_list, .from = owner), MSG_owner_list_r, &out, &why) != 0 ||
        decode_owner_list_r(bytes_slice(&out), &page) != 0 ||
        !rec_owner_info_next(&page.owners.raw, &o) || o.owner != owner ||
        owner_id(owner) == OWNER_DEFAULT)
        text_print_line(stdout, "%s: the quota was changed", subject);
    else
        say_use(subject, (struct quota_amount){o.bytes, o.files},
                (struct quota_amount){o.bytes_max, o.files_max});
    bytes_release(&out);
}

/* `subject`: the path, or "user bob". */
static int send_change(const char *cluster, const char *subject, const struct msg_quota_set *set)
{
    struct blocking_client *b;
    struct bytes out = {0};
    struct err_text why = {""};
    int code = connect_admin(cluster, &b);
    if (code != EXIT_GOOD)
        return code;
    int status = admin_ask_paused(b, MESSAGE_OF(quota_set, set), MSG_done_r, &out, &why);
    bytes_release(&out);
    if (status == 0)
        command_note_change();
    if (status == 0 && set->owner != 0)
        say_owner(b, subject, set->owner);
    else if (status == 0)
        say_directory(b, subject, set->dir);
    (void)blocking_stop(b);
    if (status == -ERR_LOCKED)
        return complain_text(
            EXIT_REFUSED,
            "%s: the quota was not changed; %s\n"
            "  make sure that this client is running and connected; see: cairn client ls",
            subject, why.text);
    return status == 0
               ? EXIT_GOOD
               : complain_text((enum exit_code)exit_of(status), "%s: %s", subject, why.text);
}

static int change_at(const char *cluster, const char *path, uint64_t dir, struct msg_quota_set set)
{
    size_t size = strlen(path);
    set.path = slice_str(path + (size > QUOTA_PATH_MAX ? size - QUOTA_PATH_MAX : 0));
    set.dir = dir;
    return send_change(cluster, path, &set);
}

static bool names_owner(const struct arguments *a)
{
    return option_given(a, "user") || option_given(a, "group");
}

static int find_export(const struct arguments *a, char ret_cluster[CLUSTER_TEXT_MAX],
                       uint16_t *ret_export)
{
    const char *word = option_text(a, "export");
    struct arguments one = *a;
    struct place *places;
    uint64_t dir = 0;
    *ret_export = 0;
    if (!word)
        return cluster_of(a, ret_cluster);
    one.words = &word;
    one.word_count = 1;
    int code = places_parse(&one, 0, &places, ret_cluster);
    if (code != EXIT_GOOD)
        return code;
    if (places[0].is_remote)
        code = place_live_dir(ret_cluster, places[0].path, &dir);
    free(places);
    *ret_export = export_of(dir);
    if (code == EXIT_GOOD && *ret_export == 0)
        return complain_text(EXIT_USAGE,
                             "%s is not an export\n  write cairn:/PATH, with a path "
                             "that cairn client ls shows",
                             word);
    return code;
}

static int change_owner(const struct arguments *a, struct msg_quota_set set)
{
    char cluster[CLUSTER_TEXT_MAX] = "", subject[2 * OWNER_NAME_SIZE];
    enum owner_kind kind = option_given(a, "user") ? OWNER_USER : OWNER_GROUP;
    const char *option = kind == OWNER_USER ? "user" : "group", *name = option_text(a, option);
    struct err_text why = {""};
    uint16_t export_id;
    uint32_t id;
    if (a->word_count > 0 || (option_given(a, "user") && option_given(a, "group")))
        return complain_text(EXIT_USAGE, "a quota belongs to one directory, one user or one group; "
                                         "specify only one of them");
    if (owner_parse(kind, name, &id, &why) != 0)
        return complain_text(EXIT_USAGE, "--%s: %s", option, why.text);
    if (id == 0)
        return complain_text(EXIT_USAGE, "the %s root cannot have a quota", option);
    int code = find_export(a, cluster, &export_id);
    set.owner = owner_of(export_id, kind, id);
    (void)snprintf(subject, sizeof subject, "%s %.64s", option, name);
    return code == EXIT_GOOD ? send_change(cluster, subject, &set) : code;
}

static int change(const struct arguments *a, struct msg_quota_set set)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    struct place *places;
    if (names_owner(a))
        return change_owner(a, set);
    if (a->word_count == 0 || option_given(a, "export"))
        return complain_text(EXIT_USAGE,
                             "specify a directory, or --user or --group\n"
                             "  see: cairn quota %s --help",
                             a->command->name);
    int code = places_parse(a, 0, &places, cluster);
    if (code != EXIT_GOOD)
        return code;
    uint64_t *dirs = xcalloc(a->word_count, sizeof *dirs);
    for (unsigned i = 0; code == EXIT_GOOD && i < a->word_count; i++)
        code = places[i].is_remote
                   ? place_live_dir(cluster, places[i].path, &dirs[i])
                   : complain_text(
                         EXIT_USAGE,
                         "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
                         a->words[i]);
    for (unsigned i = 0; code == EXIT_GOOD && i < a->word_count; i++)
        code = change_at(cluster, places[i].path, dirs[i], set);
    free(dirs);
    free(places);
    return code;
}

/* "1500", "10k", "1M": powers of 1,000. */
static int parse_count(const char *text, uint64_t *ret_count, struct err_text *why)
{
    char *end;
    uint64_t count = strtoull(text, &end, 10);
    uint64_t unit = strcmp(end, "") == 0        ? 1
                    : strcasecmp(end, "k") == 0 ? 1000
                    : strcmp(end, "M") == 0     ? 1000000
                                                : 0;
    if (*text < '0' || *text > '9' || unit == 0 || count > INT64_MAX / unit)
        return err_set(ERR_CONFIG, why, "'%.40s' is not a number such as 5000, 10k or 1M", text);
    *ret_count = count * unit;
    return 0;
}

static int parse_limit(const struct arguments *a, const char *name, uint64_t *ret_limit)
{
    const char *text = option_text(a, name);
    struct err_text why = {""};
    *ret_limit = text ? 0 : QUOTA_UNCHANGED;
    if (!text || (names_owner(a) && strcmp(text, "default") == 0))
        return EXIT_GOOD;
    if (strcmp(text, "none") == 0) {
        *ret_limit = names_owner(a) ? QUOTA_UNLIMITED : 0;
        return EXIT_GOOD;
    }
    int status = strcmp(name, "size") == 0 ? conf_parse_size(text, ret_limit, &why)
                                           : parse_count(text, ret_limit, &why);
    if (status == 0 && (*ret_limit == 0 || *ret_limit > INT64_MAX))
        status = err_set(ERR_CONFIG, &why, "the limit must be between 1 and 2^63 - 1, or none");
    return status == 0 ? EXIT_GOOD : complain_text(EXIT_USAGE, "--%s: %s", name, why.text);
}

static int parse_mail(const struct arguments *a, struct msg_quota_set *set)
{
    const char *text = option_text(a, "mail");
    struct alert_settings settings;
    struct err_text why = {""};
    set->sets_mail = text != NULL;
    if (!text || strcmp(text, "none") == 0)
        return EXIT_GOOD;
    if (settings_make(text, NULL, ALERT_AFTER_DEFAULT_MS, &settings, &why) != 0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    if (strlen(text) > QUOTA_MAIL_MAX)
        return complain_text(EXIT_USAGE, "--mail takes at most %d characters", QUOTA_MAIL_MAX);
    if (text[0] == '@' && !names_owner(a))
        return complain_text(EXIT_USAGE, "--mail needs a whole address for a directory");
    set->mail = slice_str(text);
    return EXIT_GOOD;
}

#define OPTIONS_OWNER                                                                        \
    {"user", 0, OPTION_ONCE, "NAME", "a user's name or uid; or default, for all others"},    \
        {"group", 0, OPTION_ONCE, "NAME", "a group's name or gid; or default"},              \
    {                                                                                        \
        "export", 0, OPTION_ONCE, "DIRECTORY", "with --user or --group: only in this export" \
    }

static int run_quota_set(const struct arguments *a)
{
    struct msg_quota_set set = {.dir = 0};
    if (!option_given(a, "size") && !option_given(a, "files") && !option_given(a, "mail"))
        return complain_text(EXIT_USAGE,
                             "specify a limit with --size or --files\n"
                             "  try: cairn quota set %s --size 200G",
                             a->word_count > 0 ? a->words[0] : "--user default");
    int code = parse_limit(a, "size", &set.bytes);
    if (code == EXIT_GOOD)
        code = parse_limit(a, "files", &set.files);
    if (code == EXIT_GOOD)
        code = parse_mail(a, &set);
    return code == EXIT_GOOD ? change(a, set) : code;
}

const struct command command_quota_set = {
    .name = "set",
    .run = run_quota_set,
    .usage = "DIRECTORY...|--user NAME|--group NAME [--size SIZE] [--files N]",
    .summary = "set the quota of a directory, user or group; omitted limits stay unchanged",
    .examples = "sudo cairn quota set cairn:/home/bob --size 200G --files 1M\n"
                "sudo cairn quota set --user default --size 500G --mail @example.org\n",
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER,
                {"size", 0, OPTION_VALUE, "SIZE", "sum of the sizes of files, e.g. 200G; or none"},
                {"files", 0, OPTION_VALUE, "N", "files and directories, e.g. 1M; or none"},
                {"mail", 0, OPTION_VALUE, "ADDRESS",
                 "gets one mail at 90 %; @DOMAIN means NAME@DOMAIN; or none"},
                OPTIONS_OWNER},
};

static int run_quota_rm(const struct arguments *a)
{
    return change(a, (struct msg_quota_set){.bytes = 0, .files = 0, .sets_mail = names_owner(a)});
}

const struct command command_quota_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_quota_rm,
    .usage = "DIRECTORY...|--user NAME|--group NAME",
    .summary = "remove the quota of a directory; or return a user or group to the default",
    .examples = "sudo cairn quota remove cairn:/home/bob\n",
    .words_max = UINT_MAX,
    .options = {OPTION_CLUSTER, OPTIONS_OWNER},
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

static int fetch_all(const struct arguments *a, struct bytes *rows, struct owner_list *owners)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *b;
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &b);
    if (code != EXIT_GOOD)
        return complain_text(
            (enum exit_code)code,
            "if you have no key, specify a directory in a mount: cairn quota ls DIRECTORY");
    int status = quotas_fetch(b, rows, &why);
    int owner_status = status == 0 ? owners_fetch(b, SIZE_MAX, owners, &why) : 0;
    if (status == 0 && (option_given(a, "users") || option_given(a, "groups")))
        status = owner_status; /* else an older release, or a key without names, may refuse it */
    (void)blocking_stop(b);
    return status == 0 ? EXIT_GOOD : complain_text((enum exit_code)exit_of(status), "%s", why.text);
}

/* The way up may leave a bind mount. Then the dots stay. */
static void add_near(const struct trash_top *top, struct rec_quota_info q, struct bytes *rows)
{
    char path[PATH_MAX + QUOTA_PATH_MAX], real[PATH_MAX];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s%.*s", top->path, (int)q.path.size,
                   q.path.size ? (const char *)q.path.data : "");
    q.path = slice_str(realpath(path, real) && stat(real, &st) == 0 &&
                               number_of_inode(st.st_ino) == number_of_inode(q.dir)
                           ? real
                           : path);
    put_rec_quota_info(rows, &q);
}

static int fetch_near(const struct trash_top *top, struct bytes *rows)
{
    struct bytes out = {0};
    struct msg_quota_list_r page = {.end = 0};
    struct rec_quota_info q;
    int status = 0;
    while (status == 0 && !page.end) {
        status = trash_ask(top, MESSAGE(quota_near, .top = top->inode, .after = page.last), &out);
        if (status == 0)
            status = decode_quota_list_r(bytes_slice(&out), &page);
        while (status == 0 && rec_quota_info_next(&page.quotas.raw, &q))
            add_near(top, q, rows);
    }
    bytes_release(&out);
    return status;
}

static int fetch_in_mount(const char *word, struct bytes *rows)
{
    struct trash_top top;
    int status = trash_top_in_mount(word, &top);
    if (status == -ERR_CROSS_DEVICE)
        return complain_text(EXIT_USAGE,
                             "%s is not in a mount\n  to list all quotas: cairn quota ls", word);
    if (status == 0 && inode_is_snapped(top.inode)) {
        trash_top_close(&top);
        return place_refuse_snapped(word);
    }
    if (status == 0) {
        status = fetch_near(&top, rows);
        trash_top_close(&top);
    }
    return status ? complain(status, "%s", word) : EXIT_GOOD;
}

static bool is_limited(const struct rec_owner_info *o)
{
    return owner_has_own_quota(o) || (owner_is_used(o) && (o->bytes_max || o->files_max));
}

/* The directories, and then the users and the groups if any have a quota. */
static void print_all(struct slice rows, const struct owner_list *owners)
{
    struct rec_quota_info q;
    (void)printf("%10s  %10s  %11s  %11s  %4s  %s\n", "SIZE", "LIMIT", "FILES", "LIMIT", "USED",
                 "PATH");
    while (rec_quota_info_next(&rows, &q))
        print_quota(&q);
    for (enum owner_kind kind = 0; kind < OWNER_KINDS; kind++) {
        bool has_any = false;
        for (size_t i = 0; i < owners->count; i++)
            has_any |= owner_kind(owners->items[i].owner) == kind && is_limited(&owners->items[i]);
        if (has_any) {
            (void)putchar('\n');
            owners_print(owners, kind, is_limited, false);
        }
    }
}

static int run_quota_ls(const struct arguments *a)
{
    struct bytes rows = {0};
    struct owner_list owners = {.count = 0};
    bool of_users = option_given(a, "users"), of_groups = option_given(a, "groups");
    if (of_users + of_groups + a->word_count > 1)
        return complain_text(EXIT_USAGE, "specify only one of a directory, --users and --groups");
    int code = a->word_count ? fetch_in_mount(a->words[0], &rows) : fetch_all(a, &rows, &owners);
    if (code == EXIT_GOOD && (of_users || of_groups))
        owners_print(&owners, of_users ? OWNER_USER : OWNER_GROUP, is_limited, a->is_json);
    else if (code == EXIT_GOOD && a->is_json)
        json_print(quotas_json(bytes_slice(&rows)));
    else if (code == EXIT_GOOD)
        print_all(bytes_slice(&rows), &owners);
    bytes_release(&rows);
    owners_release(&owners);
    return code;
}

const struct command command_quota_ls = {
    .name = "ls",
    .run = run_quota_ls,
    .usage = "[DIRECTORY|--users|--groups] [-o json]",
    .summary = "list all quotas and their usage, or those that apply to a directory",
    .examples = "cairn quota ls\n"
                "cairn quota ls /mnt/cairn/home/bob   # needs no key\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"users", 0, OPTION_SWITCH, NULL, "list only the quotas of users"},
                {"groups", 0, OPTION_SWITCH, NULL, "list only the quotas of groups"}},
};
