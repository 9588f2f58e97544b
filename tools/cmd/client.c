/* cairn client: hosts with a key of their own, and the sessions of all clients. */
#include <ctype.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <stdlib.h>

#include "common/base/conf.h"
#include "common/base/escape.h"
#include "common/base/level.h"
#include "common/net/loop.h"
#include "common/wire/mirror.h"
#include "tools/cli/confirm.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "admin/requests/member.h"
#include "admin/requests/path.h"
#include "tools/cmd/commands.h"
#include "tools/host/join_line.h"
#include "tools/mirror/roles.h"
#include "admin/report/clients.h"
#include "admin/report/sessions.h"
#include "admin/report/snapshots.h"

enum { KNOWN_MS = 5000, POLL_US = 50000 };

struct clients {
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *client;
    struct bytes bytes; /* what `list` points into */
    struct msg_client_list_r list;
    struct bytes session_bytes; /* only `ls` and `evict` fetch these */
    struct msg_session_list_r sessions;
};

static int fetch(struct clients *c, struct err_text *why)
{
    int status = admin_ask(c->client, MESSAGE(client_list), MSG_client_list_r, &c->bytes, why);
    return status ? status : decode_client_list_r(bytes_slice(&c->bytes), &c->list);
}

/* Connects, and fetches the clients. The caller calls `end`, also after an error. */
static int begin(const struct arguments *a, struct clients *c)
{
    struct err_text why = {""};
    *c = (struct clients){.client = NULL};
    int code = cluster_of(a, c->cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(c->cluster, &c->client);
    if (code != EXIT_GOOD)
        return code;
    int status = fetch(c, &why);
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : EXIT_GOOD;
}

static int end(struct clients *c, int code)
{
    bytes_release(&c->bytes);
    bytes_release(&c->session_bytes);
    if (c->client)
        (void)blocking_stop(c->client);
    return code;
}

static bool find(const struct clients *c, const char *name, struct rec_client_info *ret)
{
    struct slice cursor = c->list.clients.raw;
    while (rec_client_info_next(&cursor, ret))
        if (slice_equal(ret->name, slice_str(name)))
            return true;
    return false;
}

/* ---- add ---- */

static int print_line(const struct clients *c, const struct msg_client_add_r *r, const char *name,
                      bool prints_key)
{
    struct members all;
    struct err_text why = {""};
    int status = members_fetch(c->cluster, &all, &why);
    struct client_cluster line = {.key = all.key};
    for (unsigned i = 0; status == 0 && i < all.count && i < CLIENT_ADDRESSES_MAX; i++)
        (void)snprintf(line.address[line.count++], CLIENT_ADDRESS_SIZE, "%s", all.items[i].address);
    if (status == 0 && !prints_key) {
        (void)join_line_print(&line, &r->client, name, (r->rights & CLIENT_MIRROR) != 0);
    } else if (status == 0) {
        struct key key = key_of_client(&line.key, &r->client);
        join_line_print_key(&line, &key);
        (void)putchar('\n');
    }
    members_release(&all);
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : EXIT_GOOD;
}

/* Resolves the path of --only: the parent and name of the export, which may not exist yet. */
static int find_dir(const struct clients *c, const char *path, struct msg_client_add *ret)
{
    char above[PATH_MAX];
    size_t size = strlen(path);
    while (size > 1 && path[size - 1] == '/')
        size--;
    size_t at = size;
    while (at > 0 && path[at - 1] != '/')
        at--;
    bool is_plain = !place_is_dots(path); /* no control characters: tables print it (S22) */
    for (size_t i = 0; i < size; i++)
        is_plain = is_plain && (uint8_t)path[i] >= ' ' && path[i] != 0x7f;
    if (path[0] != '/' || at == size || size >= sizeof above || !is_plain)
        return complain_text(EXIT_USAGE,
                             "--only takes a directory of the cluster, such as /backup");
    (void)snprintf(above, sizeof above, "%.*s", (int)at, path);
    ret->path = slice_of(path, size);
    ret->dir = slice_of(path + at, size - at);
    if (slice_equal(ret->dir, slice_str(SNAP_DIR)))
        return place_refuse_snapped(path);
    return place_live_dir(c->cluster, above, &ret->parent);
}

static int complain_add(int status, const char *name, const char *only, const struct err_text *why)
{
    if (status == -ERR_INVALID)
        return complain_text(
            EXIT_USAGE, "invalid client name %s: use only letters, digits, '.', '-' and '_'", name);
    if (status == -ERR_NOT_EMPTY)
        return complain_text(
            EXIT_REFUSED,
            "%s cannot become an export, because it already has files, attributes or snapshots\n"
            "  specify a directory that does not exist yet, then move the files into it",
            only);
    if (only && status == -ERR_REFUSED && strcmp(why->text, err_text(status)) == 0)
        return complain_text(EXIT_REFUSED, "%s is inside the export of another client", only);
    return complain_text((enum exit_code)exit_of(status), "%s", why->text);
}

static int parse_as(const char *text, struct msg_client_add *ret)
{
    char *end = NULL;
    unsigned long long uid = strtoull(text, &end, 10), gid = 0;
    if (isdigit((uint8_t)*text) && end[0] == ':' && isdigit((uint8_t)end[1]))
        gid = strtoull(end + 1, &end, 10);
    if (*end || uid == 0 || gid == 0 || uid >= UINT32_MAX || gid >= UINT32_MAX)
        return complain_text(EXIT_USAGE, "--as takes a nonzero UID and GID, such as 1501:100");
    ret->rights |= CLIENT_AS | CLIENT_SQUASH_ROOT;
    ret->as_uid = (uint32_t)uid;
    ret->as_gid = (uint32_t)gid;
    return EXIT_GOOD;
}

static int parse_rights(const struct arguments *a, struct msg_client_add *ret)
{
    const char *only = option_text(a, "only"), *as = option_text(a, "as"),
               *space = option_text(a, "space");
    struct err_text why = {""};
    ret->rights = (option_given(a, "read-only") ? CLIENT_READ_ONLY : 0) |
                  (option_given(a, "admin") ? CLIENT_ADMIN : 0) |
                  (option_given(a, "squash-root") ? CLIENT_SQUASH_ROOT : 0) |
                  (option_given(a, "watch") ? CLIENT_WATCH : 0);
    if (option_given(a, "mirror") && (ret->rights != 0 || only))
        return complain_text(EXIT_USAGE, "--mirror cannot be combined with other rights");
    ret->rights |= option_given(a, "mirror") ? RIGHTS_OF_STANDBY : 0;
    if (option_given(a, "volumes") && (ret->rights != 0 || !only || as))
        return complain_text(EXIT_USAGE, "--volumes requires --only, and allows no other rights");
    ret->rights |= option_given(a, "volumes") ? CLIENT_VOLUMES : 0;
    if (only && (ret->rights & CLIENT_ADMIN))
        return complain_text(
            EXIT_USAGE,
            "--only and --admin cannot be combined, because an admin has access to all files");
    if ((ret->rights & CLIENT_WATCH) && (only || ret->rights != CLIENT_WATCH))
        return complain_text(EXIT_USAGE, "--watch cannot be combined with other rights, because a "
                                         "monitoring key cannot open files");
    if (option_given(a, "names") && !(ret->rights & CLIENT_WATCH))
        return complain_text(EXIT_USAGE,
                             "--names requires --watch; all other keys can already see file names");
    ret->rights |= option_given(a, "names") ? CLIENT_NAMES : 0;
    if ((as || space) && !only)
        return complain_text(EXIT_USAGE,
                             "--%s requires --only, because the chunkservers enforce it per export",
                             as ? "as" : "space");
    if (space && strcmp(space, "none") == 0)
        ret->space = UINT64_MAX;
    else if (space && (conf_parse_size(space, &ret->space, &why) != 0 || ret->space == 0))
        return complain_text(EXIT_USAGE, "--space takes a size, such as 500G, or none");
    return as ? parse_as(as, ret) : EXIT_GOOD;
}

static void warn_of_schedule(struct clients *c, const char *only)
{
    struct msg_snapshot_list_r list;
    struct rec_snapshot_dir d;
    struct bytes out = {0};
    struct err_text why;
    bool is_below = false;
    if (snapshots_fetch(c->client, &out, &list, &why) == 0)
        while (rec_snapshot_dir_next(&list.dirs.raw, &d))
            is_below =
                is_below || (retention_total(RETENTION_OF(d)) > 0 && d.path.size < strlen(only) &&
                             memcmp(only, d.path.data, d.path.size) == 0 &&
                             (d.path.size == 1 || only[d.path.size] == '/'));
    if (is_below)
        text_print_line(
            stderr,
            "cairn: the scheduled snapshots of the parent directory do not include this export; to "
            "schedule snapshots for it: cairn snapshot schedule cairn:%s --daily 7",
            only);
    bytes_release(&out);
}

static int check_same_rights(const struct msg_client_add *ask, const struct rec_client_info *has,
                             const char *name)
{
    char texts[TABLE_CELL_MAX];
    if ((ask->rights == 0 || (has->rights == ask->rights && has->as_uid == ask->as_uid &&
                              has->as_gid == ask->as_gid)) &&
        (ask->path.size == 0 || slice_equal(has->path, ask->path)))
        return EXIT_GOOD;
    return complain_text(EXIT_REFUSED,
                         "client %s already exists with different rights: %s%s%.*s\n"
                         "  to change the rights, run cairn client rm %s, then repeat this command",
                         name, client_rights_text(has->rights, has->as_uid, has->as_gid, texts),
                         has->path.size ? " in " : "", (int)has->path.size,
                         has->path.size ? (const char *)has->path.data : "", name);
}

static int add(const struct arguments *a, struct clients *c)
{
    const char *name = a->words[0], *only = option_text(a, "only");
    char texts[TABLE_CELL_MAX], path[PATH_MAX]; /* as the cluster has them */
    struct bytes out = {0};
    struct msg_client_add_r r;
    struct msg_client_add ask = {.client = key_client_make(), .name = slice_str(name)};
    struct err_text why = {""};
    struct rec_client_info known;
    bool is_known = find(c, name, &known);
    int code = parse_rights(a, &ask);
    if (code != EXIT_GOOD || (only && (code = find_dir(c, only, &ask)) != EXIT_GOOD))
        return code;
    /* Before the request, which would change the --space of that client. */
    if (is_known && (code = check_same_rights(&ask, &known, name)) != EXIT_GOOD)
        return code;
    if (only && !is_known &&
        (code = exports_check_mirrors(c->client, c->list.clients.raw, ask.path,
                                      option_given(a, "yes"))) != EXIT_GOOD)
        return code;
    int status = admin_ask(c->client, MESSAGE_OF(client_add, &ask), MSG_client_add_r, &out, &why);
    if (status == 0)
        status = decode_client_add_r(bytes_slice(&out), &r);
    if (status == 0) { /* another command may have added it meanwhile */
        known = (struct rec_client_info){
            .rights = r.rights, .as_uid = r.as_uid, .as_gid = r.as_gid, .path = r.path};
        code = check_same_rights(&ask, &known, name);
    }
    if (status == 0 && (ask.space != 0 || (!is_known && code == EXIT_GOOD)))
        command_note_change();
    (void)snprintf(path, sizeof path, "%.*s", status == 0 ? (int)r.path.size : 0,
                   status == 0 ? (const char *)r.path.data : "");
    bytes_release(&out);
    if (status == -ERR_INVALID && (ask.rights & (CLIENT_NAMES | CLIENT_MIRROR | CLIENT_VOLUMES)))
        (void)fputs(
            "cairn: --names, --mirror and --volumes work only after cairn upgrade finish; if the "
            "upgrade is already finished, the cause is:\n",
            stderr);
    if (status != 0)
        return complain_add(status, name, only, &why);
    if (code != EXIT_GOOD)
        return code;
    (void)client_rights_text(r.rights, r.as_uid, r.as_gid, texts);
    if (is_known)
        (void)fprintf(stderr, "Client %s already exists and keeps its rights: %s%s\n", name, texts,
                      ask.space ? "; its --space limit was updated" : "");
    else if (only)
        warn_of_schedule(c, path);
    return print_line(c, &r, name, option_given(a, "print-key"));
}

static int run_client_add(const struct arguments *a)
{
    struct clients c;
    int code = begin(a, &c);
    return end(&c, code == EXIT_GOOD ? add(a, &c) : code);
}

const struct command command_client_add = {
    .name = "add",
    .run = run_client_add,
    .usage = "NAME [--only DIRECTORY [--space SIZE] [--as UID:GID]] [--read-only] [--squash-root] "
             "[--admin] [--watch [--names]] [--mirror] "
             "[--print-key]",
    .summary = "create a key for a client host, and print the command to run there",
    .examples = "sudo cairn client add web1\n"
                "sudo cairn client add nas --only /backup\n"
                "sudo cairn client add ci --read-only --print-key\n"
                "sudo cairn client add monitor --watch --print-key\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"only", 0, OPTION_VALUE, "DIRECTORY",
                 "confine the client to this directory (an export), e.g. /backup"},
                {"space", 0, OPTION_VALUE, "SIZE",
                 "limit the export's raw usage, including replicas, trash and snapshots; or none"},
                {"as", 0, OPTION_VALUE, "UID:GID",
                 "map all users of the client, including root, to these ids"},
                {"read-only", 0, OPTION_SWITCH, NULL, "the client cannot write"},
                {"squash-root", 0, OPTION_SWITCH, NULL,
                 "map the client's root to user and group 65534"},
                {"admin", 0, OPTION_SWITCH, NULL, "the client can also administer the cluster"},
                {"watch", 0, OPTION_SWITCH, NULL, "the client can only monitor the cluster"},
                {"names", 0, OPTION_SWITCH, NULL,
                 "with --watch: it can also see the names and sizes of all files"},
                {"mirror", 0, OPTION_SWITCH, NULL,
                 "the client is a standby cluster, which can read all files"},
                {"volumes", 0, OPTION_SWITCH, NULL,
                 "with --only: the client can make volumes and their snapshots, for cairn-csi"},
                {"print-key", 0, OPTION_SWITCH, NULL,
                 "print only the key, for CAIRN_KEY (e.g. in a container)"},
                {"yes", 'y', OPTION_SWITCH, NULL,
                 "make an export also if the mirror cannot copy it"}},
};

/* ---- rm ---- */

static int take_away(struct clients *c, const char *name)
{
    struct rec_client_info one;
    struct err_text why = {""};
    uint64_t begun_ms = loop_now_ms();
    char took[TEXT_SIZE];
    if (!find(c, name, &one))
        return complain_text(EXIT_NOT_FOUND,
                             "there is no client named %s\n"
                             "  try: cairn client ls",
                             name);
    int status = admin_do(c->client, MESSAGE(client_remove, .client = one.client), &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s: %s", name, why.text);
    command_note_change();
    uint32_t sessions = one.sessions;
    while ((status = fetch(c, &why)) == 0 && c->list.targets_told < c->list.targets &&
           loop_now_ms() < begun_ms + KNOWN_MS)
        (void)usleep(POLL_US);
    if (status != 0)
        return complain_text(
            (enum exit_code)exit_of(status),
            "the key of %s was revoked, but it is unknown whether all disks have been notified: %s",
            name, why.text);
    (void)printf("Revoked the key of %s: %u %s ended, %u of %u %s (took %s)\n", name, sessions,
                 text_plural(sessions, "session", "sessions"), c->list.targets_told,
                 c->list.targets, text_plural(c->list.targets, "disk notified", "disks notified"),
                 text_duration(loop_now_ms() - begun_ms, took));
    return EXIT_GOOD;
}

static int run_client_rm(const struct arguments *a)
{
    struct clients c;
    int code = begin(a, &c);
    for (unsigned i = 0; code == EXIT_GOOD && i < a->word_count; i++)
        code = take_away(&c, a->words[i]);
    return end(&c, code);
}

const struct command command_client_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_client_rm,
    .usage = "NAME...",
    .summary = "revoke the keys of clients and end their mounts",
    .examples = "sudo cairn client remove web1\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER},
};

/* ---- ls ---- */

/* The program of the client's oldest session, which is upgraded last; or else of its last visit.
 * All zero if it is not known. */
static struct program_info program_of_client(const struct clients *c,
                                             const struct rec_client_info *client)
{
    struct rec_session_info one;
    for (struct slice at = c->sessions.sessions.raw; rec_session_info_next(&at, &one);)
        if (memcmp(&one.owner, &client->client, sizeof one.owner) == 0 && one.release.size != 0)
            return program_of(one.release, 0, one.level_max);
    return program_of(client->release, 0, client->level_max);
}

static const char *space_text(const struct rec_client_info *one, char ret_text[TABLE_CELL_MAX])
{
    char used[TEXT_SIZE], limit[TEXT_SIZE];
    (void)snprintf(ret_text, TABLE_CELL_MAX, "%s%.20s%s%.20s", one->is_space_partial ? ">= " : "",
                   text_bytes(one->space_used, used), one->space ? " of " : "",
                   one->space ? text_bytes(one->space, limit) : "");
    return one->path.size ? ret_text : "-";
}

static void print_table(const struct clients *c)
{
    static const char *const head[] = {"NAME", "RIGHTS",  "DIRECTORY", "SESSIONS",
                                       "SEEN", "RELEASE", "SPACE"};
    struct slice cursor = c->list.clients.raw;
    struct rec_client_info one;
    struct text_table table;
    int64_t now_s = (int64_t)time(NULL);
    text_table_init(&table, 7);
    text_table_row(&table, head);
    while (rec_client_info_next(&cursor, &one)) {
        char name[TABLE_CELL_MAX], path[TABLE_CELL_MAX], sessions[TEXT_SIZE];
        char rights[TABLE_CELL_MAX], space[TABLE_CELL_MAX], release[TABLE_CELL_MAX];
        char seen[TEXT_SIZE] = "never";
        int64_t ago_s = now_s - one.seen_ns / 1000000000;
        (void)snprintf(name, sizeof name, "%.*s", (int)(one.name.size % sizeof name),
                       (const char *)one.name.data);
        if (one.sessions > 0)
            (void)snprintf(seen, sizeof seen, "now");
        else if (one.seen_ns != 0)
            (void)text_duration(ago_s > 0 ? (uint64_t)ago_s * 1000 : 0, seen);
        (void)snprintf(path, sizeof path, "%.*s",
                       (int)(one.path.size < sizeof path ? one.path.size : sizeof path - 1),
                       one.path.size ? (const char *)one.path.data : "/");
        struct program_info runs = program_of_client(c, &one);
        (void)snprintf(release, sizeof release, "%s%s", runs.release[0] ? runs.release : "-",
                       one.is_refused ? ", refused" : "");
        const char *row[] = {name,
                             client_rights_text(one.rights, one.as_uid, one.as_gid, rights),
                             one.path.size               ? path
                             : one.rights & CLIENT_WATCH ? "none"
                                                         : "all",
                             text_count(one.sessions, sessions),
                             seen,
                             release,
                             space_text(&one, space)};
        text_table_row(&table, row);
    }
    text_table_print(&table);
    text_table_release(&table);
}

static json_t *as_json(const struct clients *c)
{
    struct slice cursor = c->list.clients.raw;
    struct rec_client_info one;
    json_t *list = json_array();
    while (rec_client_info_next(&cursor, &one)) {
        char id[UUID_TEXT_SIZE];
        struct program_info runs = program_of_client(c, &one);
        uuid_format(&one.client, id);
        json_array_append_new(
            list,
            json_pack(
                "{s:b s:b s:s? s:o s:s s:o s:b s:b s:b s:b s:i s:o s:o s:o s:o s:o s:o}", "names",
                (one.rights & CLIENT_NAMES) != 0, "refused", one.is_refused != 0, "release",
                runs.release[0] ? runs.release : NULL, "name", json_of_slice(one.name), "id", id,
                "only", json_of_slice(one.path), "read_only", (one.rights & CLIENT_READ_ONLY) != 0,
                "admin", (one.rights & CLIENT_ADMIN) != 0, "squash_root",
                (one.rights & CLIENT_SQUASH_ROOT) != 0, "watch", (one.rights & CLIENT_WATCH) != 0,
                "sessions", (int)one.sessions, "added_s",
                json_of_number((uint64_t)one.added_ns / 1000000000), "seen_s",
                json_of_number((uint64_t)one.seen_ns / 1000000000), "as_uid",
                json_of_number(one.as_uid), "as_gid", json_of_number(one.as_gid), "space_bytes",
                one.is_space_partial ? json_null() : json_of_number(one.space_used), "space_limit",
                json_of_number(one.space)));
    }
    return list;
}

static int begin_with_sessions(const struct arguments *a, struct clients *c)
{
    struct err_text why = {""};
    int code = begin(a, c);
    int status =
        code == EXIT_GOOD ? admin_sessions(c->client, &c->session_bytes, &c->sessions, &why) : 0;
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : code;
}

static int run_client_ls(const struct arguments *a)
{
    struct clients c;
    int code = begin_with_sessions(a, &c);
    if (code == EXIT_GOOD && a->is_json) {
        json_t *all = json_pack("{s:o}", "clients", as_json(&c));
        json_object_update_new(all, sessions_json(&c.sessions));
        json_print(all);
    } else if (code == EXIT_GOOD) {
        if (c.list.clients.count > 0) {
            print_table(&c);
            (void)putchar('\n');
        }
        sessions_print(&c.sessions);
    }
    return end(&c, code);
}

const struct command command_client_ls = {
    .name = "ls",
    .run = run_client_ls,
    .usage = "[--cluster X] [-o json]",
    .summary = "list clients with their rights, and all sessions",
    .examples = "sudo cairn client ls\n",
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};

/* ---- evict ---- */

static bool is_called(const struct rec_session_info *s, const char *word)
{
    char label[TABLE_CELL_MAX];
    return strcmp(session_label(s, label), word) == 0 || slice_equal(s->name, slice_str(word)) ||
           (s->mount.size > 0 && slice_equal(s->mount, slice_str(word)));
}

/* Returns how many sessions match `word`. A number never matches a name. A client chooses its name,
 * and could otherwise pass for another session. */
static unsigned find_session(const struct clients *c, const char *word,
                             struct rec_session_info *ret_session)
{
    struct rec_session_info one;
    unsigned count = 0;
    bool is_number = word[strspn(word, "0123456789")] == '\0';
    for (struct slice at = c->sessions.sessions.raw; rec_session_info_next(&at, &one);)
        if (is_number ? one.session == strtoull(word, NULL, 10) : is_called(&one, word)) {
            *ret_session = one;
            count++;
        }
    return count;
}

static int evict(const struct arguments *a, struct clients *c)
{
    const char *word = a->words[0];
    struct rec_session_info one;
    struct err_text why = {""};
    char label[TABLE_CELL_MAX], question[4 * TABLE_CELL_MAX];
    unsigned count = find_session(c, word, &one);
    if (count == 0)
        return complain_text(EXIT_NOT_FOUND,
                             "there is no session named %s\n"
                             "  try: cairn client ls",
                             word);
    if (count > 1)
        return complain_text(EXIT_USAGE,
                             "%u sessions match %s\n"
                             "  specify the session by its number; see: cairn client ls",
                             count, word);
    (void)snprintf(
        question, sizeof question,
        "%s will lose its locks and all changes that it has not synced. End its session?",
        session_label(&one, label));
    int code = confirm_or_refuse(option_given(a, "yes"), question);
    if (code != EXIT_GOOD)
        return code;
    int status = admin_do(c->client, MESSAGE(session_evict, .evicted = one.session), &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s: %s", label, why.text);
    (void)printf(
        "Ended session %llu of %s. If the mount is still running, it will open a new session.\n",
        (unsigned long long)one.session, label);
    if (one.client.size > 0)
        (void)printf("  to revoke the host's access: cairn client remove %s\n",
                     escape_text(one.client, label, sizeof label));
    return EXIT_GOOD;
}

static int run_client_evict(const struct arguments *a)
{
    struct clients c;
    int code = begin_with_sessions(a, &c);
    return end(&c, code == EXIT_GOOD ? evict(a, &c) : code);
}

const struct command command_client_evict = {
    .name = "evict",
    .run = run_client_evict,
    .usage = "NUMBER|NAME|NAME:MOUNT [--yes]",
    .summary = "end a session and release its locks; its unsynced data is lost",
    .examples = "sudo cairn client evict web1:/mnt/cairn\n"
                "sudo cairn client evict 17 --yes\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER, {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};
