/* cairn audit: prints who has changed what, as text or JSON, and warns of gaps in the audit log.
 *
 * The number of events has no limit, so printing an event takes no scratch memory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "admin/report/audit_log.h"
#include "admin/report/owners.h"
#include "admin/report/snapshots.h"
#include "admin/text/json.h"
#include "common/base/conf.h"
#include "common/base/escape.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

#define NS_PER_S 1000000000

enum { FOLLOW_S = 1 };

static const char *const kind_names[AUDIT_KINDS] = {
    [AUDIT_ADMIN] = "admin",   [AUDIT_CREATE] = "create", [AUDIT_LINK] = "link",
    [AUDIT_RENAME] = "rename", [AUDIT_REMOVE] = "remove", [AUDIT_RESTORE] = "restore",
    [AUDIT_PURGE] = "purge",   [AUDIT_CHMOD] = "chmod",   [AUDIT_CHOWN] = "chown",
    [AUDIT_XATTR] = "xattr",   [AUDIT_WRITE] = "write",
};

struct printer {
    bool is_json;
    uint32_t uid;     /* only this user's events; OWNER_DEFAULT = all */
    struct map names; /* uid -> text */
    uint64_t count;
};

/* ---- one event ---- */

static const char *user_name(struct printer *p, uint32_t uid)
{
    char *name = map_get(&p->names, uid);
    if (!name) {
        (void)map_put(&p->names, uid, name = xmalloc(OWNER_NAME_SIZE));
        (void)owner_name(owner_of(0, OWNER_USER, uid), name);
    }
    return name;
}

/* The event of a command names its user by a text, which is a name or a uid. */
static struct slice user_of(struct printer *p, const struct rec_audit_event *e)
{
    char text[TEXT_SIZE] = "";
    uint64_t uid;
    if (e->kind != AUDIT_ADMIN)
        return slice_str(user_name(p, e->uid));
    if (e->user.size > 0 && e->user.size < sizeof text)
        memcpy(text, e->user.data, e->user.size);
    if (conf_parse_number(text, &uid, &(struct err_text){""}) != 0 || uid > UINT32_MAX)
        return e->user;
    return slice_str(user_name(p, (uint32_t)uid));
}

static const char *type_name(uint32_t mode)
{
    if (S_ISDIR(mode))
        return "directory";
    if (S_ISREG(mode))
        return "file";
    return S_ISLNK(mode) ? "symlink" : "special";
}

static const char *kind_name(const struct rec_audit_event *e)
{
    return e->kind < AUDIT_KINDS ? kind_names[e->kind] : "other";
}

static void set_text(json_t *line, const char *name, struct slice text)
{
    if (text.size > 0)
        (void)json_object_set_new(line, name, json_of_slice(text));
}

static void set_change(json_t *line, const struct audit_entry *entry)
{
    const struct rec_audit_event *e = &entry->event;
    char mode[8], inode[24];
    (void)snprintf(mode, sizeof mode, "%04o", e->mode & 07777);
    (void)snprintf(inode, sizeof inode, "%llu", (unsigned long long)e->inode);
    set_text(line, "path", slice_str(entry->path));
    set_text(line, "new_path", slice_str(entry->new_path ? entry->new_path : ""));
    (void)json_object_update_new(
        line, json_pack("{s:o s:s s:s s:s s:o s:o}", "uid", json_of_number(e->uid), "inode", inode,
                        "type", type_name(e->mode), "mode", mode, "owner_uid",
                        json_of_number(ownership_id(e->ownership, OWNER_USER)), "owner_gid",
                        json_of_number(ownership_id(e->ownership, OWNER_GROUP))));
    set_text(line, e->kind == AUDIT_XATTR ? "attribute" : "program", e->text);
}

static void print_json(struct printer *p, const struct audit_entry *entry)
{
    const struct rec_audit_event *e = &entry->event;
    char seconds[TEXT_SIZE] = "", when[2 * TEXT_SIZE];
    struct tm tm;
    if (gmtime_r(&(time_t){e->time_ns / NS_PER_S}, &tm))
        (void)strftime(seconds, sizeof seconds, "%Y-%m-%dT%H:%M:%S", &tm);
    (void)snprintf(when, sizeof when, "%s.%03dZ", seconds, abs((int)(e->time_ns / 1000000 % 1000)));
    json_t *line = json_pack("{s:o s:s s:s}", "number", json_of_number(entry->number), "time", when,
                             "action", kind_name(e));
    set_text(line, "user", user_of(p, e));
    set_text(line, "host", e->host);
    set_text(line, "key", e->key);
    if (e->kind == AUDIT_ADMIN) {
        set_text(line, "command", e->text);
        set_text(line, "request", e->name);
    } else {
        set_change(line, entry);
    }
    json_print_line(line);
}

/* The client chooses its user and host. With a space they could imitate the fields behind them. */
static const char *escape_word(struct slice text, char *ret_text, size_t size)
{
    char plain[2 * AUDIT_TEXT_MAX];
    size_t used = 0;
    for (const char *c = escape_text(text, plain, sizeof plain); *c && used + 5 <= size; c++)
        if (*c == ' ' || (unsigned char)*c > '~') /* Unicode has more spaces */
            used += (size_t)snprintf(ret_text + used, 5, "\\x%02x", (unsigned char)*c);
        else
            ret_text[used++] = *c;
    ret_text[used] = '\0';
    return ret_text;
}

static void print_text(struct printer *p, const struct audit_entry *entry)
{
    const struct rec_audit_event *e = &entry->event;
    char when[TEXT_SIZE] = "", user[2 * OWNER_NAME_SIZE], host[2 * AUDIT_TEXT_MAX];
    char key[2 * OWNER_NAME_SIZE], text[4 * AUDIT_TEXT_MAX + 1], detail[sizeof text + 8] = "";
    struct tm tm;
    if (localtime_r(&(time_t){e->time_ns / NS_PER_S}, &tm))
        (void)strftime(when, sizeof when, "%Y-%m-%d %H:%M:%S", &tm);
    (void)escape_text(e->text, text, sizeof text);
    if (e->kind == AUDIT_CHMOD)
        (void)snprintf(detail, sizeof detail, " (%04o)", e->mode & 07777);
    else if (e->kind == AUDIT_CHOWN)
        (void)snprintf(detail, sizeof detail, " (%u:%u)", ownership_id(e->ownership, OWNER_USER),
                       ownership_id(e->ownership, OWNER_GROUP));
    else if (e->kind == AUDIT_ADMIN)
        (void)snprintf(detail, sizeof detail, " (%s)", escape_text(e->name, key, sizeof key));
    else if (*text)
        (void)snprintf(detail, sizeof detail, " (%s)", text);
    (void)escape_word(user_of(p, e), user, sizeof user);
    (void)printf("%s  %s on %s%s%s%s  %s  ", when, *user ? user : "?",
                 e->host.size ? escape_word(e->host, host, sizeof host) : "a server",
                 e->key.size ? " (key " : "", escape_text(e->key, key, sizeof key),
                 e->key.size ? ")" : "", kind_name(e));
    (void)text_print_name(stdout, entry->path ? entry->path : text);
    if (entry->new_path) {
        (void)fputs(" -> ", stdout);
        (void)text_print_name(stdout, entry->new_path);
    }
    (void)puts(detail);
}

static void print_entry(void *arg, const struct audit_entry *entry)
{
    struct printer *p = arg;
    const struct rec_audit_event *e = &entry->event;
    if (p->uid != OWNER_DEFAULT && !slice_equal(user_of(p, e), slice_str(user_name(p, p->uid))))
        return;
    p->count++;
    (p->is_json ? print_json : print_text)(p, entry);
}

/* ---- the command ---- */

static void parse_options(const struct arguments *a, struct audit_filter *f, struct printer *p)
{
    const char *since = option_text(a, "since"), *from = option_text(a, "from");
    const char *user = option_text(a, "user");
    struct err_text why = {""};
    uint64_t age_ms = 0;
    if (since && conf_parse_time(since, &age_ms, &why) != 0)
        die(EXIT_USAGE, "--since: %s", why.text);
    if (from && conf_parse_number(from, &f->from, &why) != 0)
        die(EXIT_USAGE, "--from: %s", why.text);
    if (user && owner_parse(OWNER_USER, user, &p->uid, &why) != 0)
        die(EXIT_USAGE, "--user: %s", why.text);
    if (since && age_ms < (uint64_t)wall_now_ns() / 1000000)
        f->since_ns = wall_now_ns() - (int64_t)age_ms * 1000000;
}

/* Drops repeated and final slashes, as the paths of events lack them. */
static void drop_extra_slashes(char *path)
{
    size_t size = 0;
    for (const char *at = path; *at; at++)
        if (*at != '/' || (at[1] != '/' && at[1] != '\0'))
            path[size++] = *at;
    if (size == 0)
        path[size++] = '/';
    path[size] = '\0';
}

/* Adds the directories on the way to `above`. A path that does not exist is no error, and leaves
 * *ret_inode alone. */
static int resolve(struct blocking_client *b, const char *path, uint64_t *ret_inode,
                   struct map *above)
{
    struct wire_attr attr = {.inode = ROOT_INODE};
    for (size_t size; *path == '/' && (size = strcspn(path + 1, "/")) > 0; path += 1 + size) {
        (void)map_put(above, attr.inode, above);
        int status = blocking_lookup(b, caller_self(), attr.inode, slice_of(path + 1, size), &attr);
        if (status != 0)
            return err_retry(status) == RETRY_NEVER && status != -ERR_IO ? 0 : status;
    }
    *ret_inode = attr.inode;
    return 0;
}

/* Limits the filter to the command's path, which need not exist any more. Returns its cluster. */
static const char *filter_by_path(const struct arguments *a, struct audit_filter *f,
                                  struct map *above)
{
    const char *cluster;
    struct place *place = command_places(a, &cluster);
    if (!place->is_remote)
        die(EXIT_USAGE,
            "%s is not in a cluster, or its directory does not exist\n"
            "  write cairn:/PATH or a path inside a mount",
            a->words[0]);
    drop_extra_slashes(place->path);
    f->path = place->path;
    size_t mark = scratch_mark();
    int status = resolve(open_session(cluster), f->path, &f->inode, above);
    scratch_release_to(mark); /* ends the session */
    if (status != 0)
        die_of(status, "%s", a->words[0]);
    return cluster;
}

/* Says what the reader would otherwise take for "nothing has happened". Returns an exit code. */
static int report_gaps(const struct audit_log *log, uint64_t from, bool is_continued, bool is_first)
{
    int code = EXIT_GOOD;
    if (is_continued && log->first > from)
        code = complain_text(EXIT_PARTIAL,
                             "events %llu to %llu were removed before they were read; raise the "
                             "size of the log: cairn config set audit_size SIZE",
                             (unsigned long long)from, (unsigned long long)log->first - 1);
    if (is_continued && log->end < from)
        code = complain_text(EXIT_PARTIAL,
                             "the audit log ends before event %llu, so the metadata was restored "
                             "from a backup, or this is another cluster",
                             (unsigned long long)from);
    if (!is_first)
        return code;
    if (!log->is_on)
        (void)complain_text(EXIT_GOOD, "the audit log is off, so changes are not being recorded\n"
                                       "  to turn it on: cairn config set audit_size 256MiB\n"
                                       "  (after an upgrade, first run: cairn upgrade finish)");
    else if (log->is_capped)
        (void)complain_text(EXIT_GOOD, "the audit log is shorter than its configured size, because "
                                       "the metaservers are short of disk space");
    return !log->is_on && log->end == 0 ? EXIT_NOTHING : code;
}

static int read_log(const struct arguments *a, struct blocking_client *b, struct audit_filter *f,
                    struct printer *p)
{
    bool follows = option_given(a, "follow");
    int code = EXIT_GOOD;
    for (bool is_first = true;; is_first = false) {
        struct audit_log log;
        struct err_text why = {""};
        int status = audit_log_read(b, f, print_entry, p, &log, &why);
        if (status == -ERR_NOT_SUPPORTED)
            die(EXIT_REFUSED,
                "the audit log needs release 0.8.0 on the servers; see: cairn upgrade");
        if (!follows || !may_come_back(status))
            die_if_error(status, &why);
        if (status == 0) {
            bool is_continued = !is_first || (option_given(a, "from") && f->since_ns == 0);
            code = report_gaps(&log, f->from, is_continued, is_first);
            if (log.end < f->from) /* the same numbers now mean other events */
                return code;
            f->from = log.first + log.read_count;
        }
        if (!follows || fflush(stdout) != 0)
            return code;
        (void)sleep(FOLLOW_S);
    }
}

/* Any user can push old events out of the log, so their absence proves nothing. */
static int report_start(struct blocking_client *b, const struct audit_filter *f,
                        const struct printer *p)
{
    char when[TEXT_SIZE];
    struct err_text why = {""};
    int64_t start_ns;
    die_if_error(audit_log_find_start(b, &start_ns, &why), &why);
    if (start_ns == 0 || start_ns <= f->since_ns)
        return EXIT_GOOD;
    bool is_missed = f->since_ns != 0 || p->count == 0;
    return complain_text(is_missed ? EXIT_PARTIAL : EXIT_GOOD,
                         "the audit log begins at %s, because older events were removed\n  to keep "
                         "more: cairn config set audit_size SIZE",
                         snapshots_time_text(start_ns, when));
}

static int run_audit(const struct arguments *a)
{
    struct map above = {0};
    struct audit_filter filter = {.above = &above};
    struct printer p = {.is_json = a->is_json, .uid = OWNER_DEFAULT};
    parse_options(a, &filter, &p);
    const char *cluster =
        a->word_count > 0 ? filter_by_path(a, &filter, &above) : command_cluster(a);
    struct blocking_client *b = open_admin(cluster);
    int code = read_log(a, b, &filter, &p);
    (void)fflush(stdout);
    if (code == EXIT_GOOD && !option_given(a, "from") && !option_given(a, "follow"))
        code = report_start(b, &filter, &p);
    map_release(&above);
    map_release_and_free(&p.names);
    if (code == EXIT_GOOD && p.count == 0 && !a->is_json)
        (void)complain_text(EXIT_GOOD, "the audit log has no such event");
    return code;
}

const struct command command_audit = {
    .name = "audit",
    .run = run_audit,
    .usage = "[PATH] [--user USER] [--since TIME] [--follow] [-o json]",
    .summary = "show who has created, changed, moved or removed files, and who ran commands",
    .examples = "sudo cairn audit cairn:/projects/plans --since 7d\n"
                "sudo cairn audit --follow -o json >> /var/log/cairn-audit.json\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"user", 'u', OPTION_VALUE, "USER", "only events of this user name or uid"},
                {"since", 's', OPTION_VALUE, "TIME", "only events in this time, e.g. 1h"},
                {"from", 0, OPTION_VALUE, "NUMBER", "begin with the event that has this number"},
                {"follow", 'f', OPTION_SWITCH, NULL, "keep running, and print new events"}},
};
