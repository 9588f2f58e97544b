/* cairn client add, remove: give a host a key of its own, and revoke it. cairn client ls: lists
 * these hosts, and the sessions of all clients. cairn client evict: ends a session. */
#include <ctype.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "admin/report/clients.h"
#include "admin/report/sessions.h"
#include "admin/report/snapshots.h"
#include "admin/text/json.h"
#include "common/base/conf.h"
#include "common/base/escape.h"
#include "common/base/level.h"
#include "common/net/loop.h"
#include "common/wire/mirror.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"
#include "tools/host/join_line.h"
#include "tools/mirror/roles.h"

enum {
    NOTIFY_WAIT_MS = 5000, /* until all disks know that a key is revoked */
    POLL_US = 50000,
};

struct clients {
    const char *cluster;
    struct blocking_client *admin;
    struct bytes *bytes; /* what `list` points into */
    struct msg_client_list_r list;
    struct msg_session_list_r sessions; /* only after open_with_sessions */
};

static int fetch_clients(struct clients *c, struct err_text *why)
{
    int status = admin_ask(c->admin, MESSAGE(client_list), MSG_client_list_r, c->bytes, why);
    return status ? status : decode_client_list_r(bytes_slice(c->bytes), &c->list);
}

/* Connects, and fetches the clients. */
static struct clients *open_clients(const struct arguments *a)
{
    struct clients *c = scratch(sizeof *c);
    struct err_text why = {""};
    c->cluster = command_cluster(a);
    c->admin = open_admin(c->cluster);
    c->bytes = scratch_bytes();
    die_if_error(fetch_clients(c, &why), &why);
    return c;
}

static struct clients *open_with_sessions(const struct arguments *a)
{
    struct clients *c = open_clients(a);
    struct err_text why = {""};
    die_if_error(admin_sessions(c->admin, scratch_bytes(), &c->sessions, &why), &why);
    return c;
}

static bool find_client(const struct clients *c, const char *name, struct rec_client_info *ret)
{
    struct slice cursor = c->list.clients.raw;
    while (rec_client_info_next(&cursor, ret))
        if (slice_equal(ret->name, slice_str(name)))
            return true;
    return false;
}

/* ---- add ---- */

/* Prints the client's join line, or with `prints_key` the value for its CAIRN_KEY. */
static void print_line(const struct clients *c, const struct msg_client_add_r *r, const char *name,
                       bool prints_key)
{
    struct client_cluster line;
    struct err_text why = {""};
    die_if_error(cluster_fetch_addresses(c->cluster, &line, &why), &why);
    if (prints_key) {
        struct key key = key_of_client(&line.key, &r->client);
        join_line_print_key(&line, &key);
        (void)putchar('\n');
    } else {
        (void)join_line_print(&line, &r->client, name, (r->rights & CLIENT_MIRROR) != 0);
    }
}

/* Resolves the path of --only: the parent and name of the export, which may not exist yet. */
static void find_export(const struct clients *c, const char *path, struct msg_client_add *ret)
{
    size_t size = strlen(path);
    while (size > 1 && path[size - 1] == '/')
        size--;
    size_t at = size;
    while (at > 0 && path[at - 1] != '/')
        at--;
    bool is_plain = !place_is_dots(path); /* no control characters: tables print it (S22) */
    for (size_t i = 0; i < size; i++)
        is_plain = is_plain && (uint8_t)path[i] >= ' ' && path[i] != 0x7f;
    if (path[0] != '/' || at == size || size >= PATH_MAX || !is_plain)
        die(EXIT_USAGE, "--only takes a directory of the cluster, such as cairn:/backup");
    ret->path = slice_of(path, size);
    ret->dir = slice_of(path + at, size - at);
    if (slice_equal(ret->dir, slice_str(SNAP_DIR)))
        exit_if_failed(place_refuse_snapped(path));
    exit_if_failed(place_live_dir(c->cluster, fmt_slice(slice_of(path, at)), &ret->parent));
}

static struct msg_client_add_r request_key(const struct clients *c,
                                           const struct msg_client_add *ask, const char *only)
{
    struct bytes *answer = scratch_bytes();
    struct msg_client_add_r r;
    struct err_text why = {""};
    int status = admin_ask(c->admin, MESSAGE_OF(client_add, ask), MSG_client_add_r, answer, &why);
    if (status == -ERR_INVALID && (ask->rights & (CLIENT_NAMES | CLIENT_MIRROR | CLIENT_VOLUMES)))
        (void)fputs(
            "cairn: --names, --mirror and --volumes work only after cairn upgrade finish; if the "
            "upgrade is already finished, the cause is:\n",
            stderr);
    if (status == -ERR_INVALID)
        die(EXIT_USAGE, "invalid client name %s: use only letters, digits, '.', '-' and '_'",
            fmt_slice(ask->name));
    if (status == -ERR_NOT_EMPTY)
        die(EXIT_REFUSED,
            "%s cannot become an export, because it already has files, attributes or snapshots\n"
            "  specify a directory that does not exist yet, then move the files into it",
            only);
    if (only && status == -ERR_REFUSED && strcmp(why.text, err_text(status)) == 0)
        die(EXIT_REFUSED, "%s is inside the export of another client", only);
    die_if_error(status, &why);
    die_if_error(decode_client_add_r(bytes_slice(answer), &r), &why);
    return r;
}

static void parse_as(const char *text, struct msg_client_add *ret)
{
    char *end = NULL;
    unsigned long long uid = strtoull(text, &end, 10), gid = 0;
    if (isdigit((uint8_t)*text) && end[0] == ':' && isdigit((uint8_t)end[1]))
        gid = strtoull(end + 1, &end, 10);
    if (*end || uid == 0 || gid == 0 || uid >= UINT32_MAX || gid >= UINT32_MAX)
        die(EXIT_USAGE, "--as takes a nonzero UID and GID, such as 1501:100");
    ret->rights |= CLIENT_AS | CLIENT_SQUASH_ROOT;
    ret->as_uid = (uint32_t)uid;
    ret->as_gid = (uint32_t)gid;
}

static void parse_rights(const struct arguments *a, struct msg_client_add *ret)
{
    const char *only = option_text(a, "only"), *as = option_text(a, "as"),
               *space = option_text(a, "space");
    struct err_text why = {""};
    ret->rights = (option_given(a, "read-only") ? CLIENT_READ_ONLY : 0) |
                  (option_given(a, "admin") ? CLIENT_ADMIN : 0) |
                  (option_given(a, "squash-root") ? CLIENT_SQUASH_ROOT : 0) |
                  (option_given(a, "watch") ? CLIENT_WATCH : 0);
    if (option_given(a, "mirror") && (ret->rights != 0 || only))
        die(EXIT_USAGE, "--mirror cannot be combined with other rights");
    ret->rights |= option_given(a, "mirror") ? RIGHTS_OF_STANDBY : 0;
    if (option_given(a, "volumes") && (ret->rights != 0 || !only || as))
        die(EXIT_USAGE, "--volumes requires --only, and allows no other rights");
    ret->rights |= option_given(a, "volumes") ? CLIENT_VOLUMES : 0;
    if (only && (ret->rights & CLIENT_ADMIN))
        die(EXIT_USAGE,
            "--only and --admin cannot be combined, because an admin has access to all files");
    if ((ret->rights & CLIENT_WATCH) && (only || ret->rights != CLIENT_WATCH))
        die(EXIT_USAGE, "--watch cannot be combined with other rights, because a "
                        "monitoring key cannot open files");
    if (option_given(a, "names") && !(ret->rights & CLIENT_WATCH))
        die(EXIT_USAGE, "--names requires --watch; all other keys can already see file names");
    ret->rights |= option_given(a, "names") ? CLIENT_NAMES : 0;
    if ((as || space) && !only)
        die(EXIT_USAGE, "--%s requires --only, because the chunkservers enforce it per export",
            as ? "as" : "space");
    if (space && text_is_off(space))
        ret->space = UINT64_MAX;
    else if (space && (conf_parse_size(space, &ret->space, &why) != 0 || ret->space == 0))
        die(EXIT_USAGE, "--space takes a size, such as 500G, or off");
    if (as)
        parse_as(as, ret);
}

static bool is_below(const char *path, struct slice dir)
{
    return dir.size < strlen(path) && memcmp(path, dir.data, dir.size) == 0 &&
           (dir.size == 1 || path[dir.size] == '/');
}

static void warn_of_schedule(const struct clients *c, const char *export)
{
    struct msg_snapshot_list_r list;
    struct rec_snapshot_dir d;
    struct err_text why;
    bool has_schedule = false;
    if (snapshots_fetch(c->admin, scratch_bytes(), &list, &why) != 0)
        return;
    while (rec_snapshot_dir_next(&list.dirs.raw, &d))
        has_schedule |= retention_total(RETENTION_OF(d)) > 0 && is_below(export, d.path);
    if (has_schedule)
        text_print_line(
            stderr,
            "cairn: the scheduled snapshots of the parent directory do not include this export; to "
            "schedule snapshots for it: cairn snapshot schedule cairn:%s --daily 7",
            export);
}

static const char *rights_text(const struct rec_client_info *client)
{
    return client_rights_text(client->rights, client->as_uid, client->as_gid,
                              scratch(TABLE_CELL_MAX));
}

/* Rights or a directory that the command does not name are taken to be the same. */
static void check_same_rights(const struct msg_client_add *ask, const struct rec_client_info *has,
                              const char *name)
{
    bool has_rights =
        has->rights == ask->rights && has->as_uid == ask->as_uid && has->as_gid == ask->as_gid;
    if ((ask->rights != 0 && !has_rights) ||
        (ask->path.size != 0 && !slice_equal(has->path, ask->path)))
        die(EXIT_REFUSED,
            "client %s already exists with different rights: %s%s%s\n"
            "  to change the rights, run cairn client rm %s, then repeat this command",
            name, rights_text(has), has->path.size ? " in " : "", fmt_slice(has->path), name);
}

/* The lowest --space of an export's clients holds, so a new client can lower it, too. */
static const char *space_harm(const struct clients *c, const struct msg_client_add *ask)
{
    struct rec_client_info one, of_export = {.root = 0};
    if (ask->space == 0 || ask->space == UINT64_MAX)
        return NULL;
    for (struct slice at = c->list.clients.raw; rec_client_info_next(&at, &one);) {
        if (!slice_equal(one.path, ask->path))
            continue;
        if (one.space != 0 && one.space <= ask->space)
            return NULL;
        of_export = one;
    }
    if (of_export.space_used >= ask->space)
        return fmt("The export %s uses %s. With a limit of %s, all writes to it would fail.",
                   fmt_slice(ask->path), fmt_bytes(of_export.space_used), fmt_bytes(ask->space));
    if (of_export.is_space_partial)
        return fmt("The export %s uses at least %s, and not all disks have reported. With a limit "
                   "of %s, all writes to it might fail.",
                   fmt_slice(ask->path), fmt_bytes(of_export.space_used), fmt_bytes(ask->space));
    return NULL;
}

static int run_client_add(const struct arguments *a)
{
    const char *name = a->words[0], *only = option_text(a, "only");
    if (only)
        only = place_without_prefix(only);
    const struct clients *c = open_clients(a);
    struct msg_client_add ask = {.client = key_client_make(), .name = slice_str(name)};
    struct rec_client_info known;
    bool is_known = find_client(c, name, &known);
    parse_rights(a, &ask);
    if (only)
        find_export(c, only, &ask);
    /* Before the request, which would change the --space of that client. */
    if (is_known)
        check_same_rights(&ask, &known, name);
    bool makes_export = only && !is_known;
    const char *mirror_harm =
        makes_export ? exports_mirror_harm(c->admin, c->list.clients.raw, ask.path) : NULL;
    confirm_harm(consent_of(a), harm_join(mirror_harm, space_harm(c, &ask)));

    struct msg_client_add_r r = request_key(c, &ask, only);
    struct rec_client_info stored = {
        .rights = r.rights, .as_uid = r.as_uid, .as_gid = r.as_gid, .path = r.path};
    if (ask.space != 0)
        command_note_change();
    check_same_rights(&ask, &stored, name); /* another command may have added it meanwhile */
    if (is_known) {
        (void)fprintf(stderr, "Client %s already exists and keeps its rights: %s%s\n", name,
                      rights_text(&stored), ask.space ? "; its --space limit was updated" : "");
    } else {
        command_note_change();
        if (only) /* with the path as the cluster has it */
            warn_of_schedule(c, fmt_slice(stored.path));
        else if (ask.rights == 0) /* as when a removed tenant is added by its name alone */
            (void)fprintf(stderr, "Client %s is new, and can access all files\n", name);
    }
    print_line(c, &r, name, option_given(a, "print-key"));
    return EXIT_GOOD;
}

const struct command command_client_add = {
    .name = "add",
    .run = run_client_add,
    .usage = "NAME [--only DIRECTORY [--space SIZE] [--as UID:GID]] [--read-only] [--squash-root] "
             "[--admin] [--watch [--names]] [--mirror] "
             "[--print-key]",
    .summary = "create a key for a client host, and print the command to run there",
    .harm = "stop the writes to an export, or make one that the mirror cannot copy",
    .examples = "sudo cairn client add web1\n"
                "sudo cairn client add nas --only cairn:/backup\n"
                "sudo cairn client add ci --read-only --print-key\n"
                "sudo cairn client add monitor --watch --print-key\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                {"only", 0, OPTION_VALUE, "DIRECTORY",
                 "confine the client to this directory (an export), e.g. /backup"},
                {"space", 0, OPTION_VALUE, "SIZE",
                 "limit the export's raw usage, including replicas, trash and snapshots; or off"},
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
                OPTIONS_HARM},
};

/* ---- remove ---- */

static struct rec_client_info client_or_die(const struct clients *c, const char *name)
{
    struct rec_client_info one;
    if (!find_client(c, name, &one))
        die(EXIT_NOT_FOUND, "there is no client named %s\n  try: cairn client ls", name);
    return one;
}

static const char *removal_harm(const struct clients *c, const char *name)
{
    struct rec_client_info client = client_or_die(c, name);
    struct rec_session_info one;
    unsigned mounts = 0;
    if ((client.rights & CLIENT_MIRROR) && client.seen_ns != 0)
        return fmt("%s is the key of a mirror, whose standby would get no more changes.", name);
    for (struct slice at = c->sessions.sessions.raw; rec_session_info_next(&at, &one);)
        mounts += one.mount.size > 0 && slice_equal(one.client, client.name);
    if (mounts == 0)
        return NULL;
    return fmt(
        "%s has %u active %s. Programs there would fail, and lose what they have not synced.", name,
        mounts, text_plural(mounts, "mount", "mounts"));
}

static void revoke_key(struct clients *c, const char *name)
{
    struct rec_client_info one = client_or_die(c, name);
    struct err_text why = {""};
    uint64_t begun_ms = loop_now_ms();
    bool is_plain = one.rights == 0 && one.root == 0;
    const char *rights =
        fmt("%s%s%s", rights_text(&one), one.path.size ? " in " : "", fmt_slice(one.path));
    int status = admin_do(c->admin, MESSAGE(client_remove, .client = one.client), &why);
    if (status != 0)
        die_saying(status, "%s: %s", name, why.text);
    command_note_change();
    uint32_t sessions = one.sessions;
    while ((status = fetch_clients(c, &why)) == 0 && c->list.targets_told < c->list.targets &&
           loop_now_ms() < begun_ms + NOTIFY_WAIT_MS)
        (void)usleep(POLL_US);
    if (status != 0)
        die_saying(
            status,
            "the key of %s was revoked, but it is unknown whether all disks have been notified: %s",
            name, why.text);
    (void)printf("Revoked the key of %s: %u %s ended, %u of %u %s (took %s)\n", name, sessions,
                 text_plural(sessions, "session", "sessions"), c->list.targets_told,
                 c->list.targets, text_plural(c->list.targets, "disk notified", "disks notified"),
                 fmt_duration(loop_now_ms() - begun_ms));
    if (!is_plain)
        text_print_line(stdout, "  its rights were: %s; name them if you add it again", rights);
}

static int run_client_rm(const struct arguments *a)
{
    struct clients *c = open_with_sessions(a);
    const char *harm = NULL;
    for (unsigned i = 0; i < a->word_count; i++)
        harm = harm_join(harm, removal_harm(c, a->words[i]));
    confirm_harm(consent_of(a), harm);
    for (unsigned i = 0; i < a->word_count; i++)
        revoke_key(c, a->words[i]);
    return EXIT_GOOD;
}

const struct command command_client_rm = {
    .name = "remove",
    .alias = "rm",
    .run = run_client_rm,
    .usage = "NAME...",
    .summary = "revoke the keys of clients and end their mounts",
    .harm = "end mounts or a mirror",
    .examples = "sudo cairn client remove web1\n",
    .words_min = 1,
    .words_max = 64,
    .options = {OPTION_CLUSTER, OPTIONS_HARM},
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

static const char *directory_text(const struct rec_client_info *one)
{
    if (one->path.size > 0)
        return fmt_slice(one->path);
    return one->rights & CLIENT_WATCH ? "none" : "all";
}

static const char *seen_text(const struct rec_client_info *one)
{
    int64_t ago_s = (int64_t)time(NULL) - one->seen_ns / 1000000000;
    if (one->sessions > 0)
        return "now";
    if (one->seen_ns == 0)
        return "never";
    return fmt_duration(ago_s > 0 ? (uint64_t)ago_s * 1000 : 0);
}

static const char *space_text(const struct rec_client_info *one)
{
    if (one->path.size == 0)
        return "-";
    const char *used = fmt("%s%s", one->is_space_partial ? ">= " : "", fmt_bytes(one->space_used));
    return one->space ? fmt("%s of %s", used, fmt_bytes(one->space)) : used;
}

static void print_table(const struct clients *c)
{
    struct text_table *table = scratch_table(NULL);
    struct rec_client_info one;
    for (struct slice at = c->list.clients.raw; rec_client_info_next(&at, &one);) {
        struct program_info runs = program_of_client(c, &one);
        const char *name = fmt_slice(one.name);
        const char *release = runs.release[0] ? runs.release : "-";
        TABLE_ROW(table, {"NAME", name}, {"RIGHTS", rights_text(&one)},
                  {"DIRECTORY", directory_text(&one)}, {"SESSIONS", fmt_count(one.sessions)},
                  {"SEEN", seen_text(&one)},
                  {"RELEASE", fmt("%s%s", release, one.is_refused ? ", refused" : "")},
                  {"SPACE", space_text(&one)});
    }
    text_table_print(table);
}

static json_t *clients_json(const struct clients *c)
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

static int run_client_ls(const struct arguments *a)
{
    const struct clients *c = open_with_sessions(a);
    if (a->is_json) {
        json_t *all = json_pack("{s:o}", "clients", clients_json(c));
        json_object_update_new(all, sessions_json(&c->sessions));
        json_print(all);
        return EXIT_GOOD;
    }
    if (c->list.clients.count > 0) {
        print_table(c);
        (void)putchar('\n');
    }
    sessions_print(&c->sessions);
    return EXIT_GOOD;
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

static int run_client_evict(const struct arguments *a)
{
    const struct clients *c = open_with_sessions(a);
    const char *word = a->words[0];
    struct rec_session_info one;
    struct err_text why = {""};
    char label[TABLE_CELL_MAX];
    unsigned count = find_session(c, word, &one);
    if (count == 0)
        die(EXIT_NOT_FOUND, "there is no session named %s\n  try: cairn client ls", word);
    if (count > 1)
        die(EXIT_USAGE,
            "%u sessions match %s\n  specify the session by its number; see: cairn client ls",
            count, word);
    confirm_harm(consent_of(a),
                 fmt("%s would lose its locks, and can lose changes that it has not synced.",
                     session_label(&one, label)));
    int status = admin_do(c->admin, MESSAGE(session_evict, .evicted = one.session), &why);
    if (status != 0)
        die_saying(status, "%s: %s", label, why.text);
    (void)printf(
        "Ended session %llu of %s. If the mount is still running, it will open a new session.\n",
        (unsigned long long)one.session, label);
    if (one.client.size > 0)
        (void)printf("  to revoke the host's access: cairn client remove %s\n",
                     escape_text(one.client, label, sizeof label));
    return EXIT_GOOD;
}

const struct command command_client_evict = {
    .name = "evict",
    .run = run_client_evict,
    .usage = "NUMBER|NAME|NAME:MOUNT [--yes]",
    .summary = "end a session and release its locks; its unsynced changes can be lost",
    .harm = "discard unsynced changes",
    .examples = "sudo cairn client evict web1:/mnt/cairn\n"
                "sudo cairn client evict 17 --yes\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER, OPTIONS_HARM},
};
