/* cairn upgrade shows which servers, mounts and clients can run at the next level. cairn upgrade
 * finish raises the level of the servers, and then the level that clients must know. Outdated
 * metaservers are left to upgrade_migrate.c. */
#include "config.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/escape.h"
#include "common/base/level.h"
#include "tools/cli/confirm.h"
#include "common/net/loop.h"
#include "admin/text/json.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/upgrade_migrate.h"
#include "admin/report/sessions.h"

enum { NAMED_MAX = 20 };                     /* programs in one line */
constexpr unsigned CONNECT_WAIT_MS = 15'000; /* a chunkserver tries to register every 3 s */
constexpr unsigned PAUSE_US = 200'000;

/* A daemon or a mount. */
struct running {
    char name[2 * TABLE_CELL_MAX];
    char machine[CLIENT_ADDRESS_SIZE]; /* of a server; "" = it counts by itself */
    bool is_server;
    struct program_info program; /* all zero: the leader does not hear it */
};

struct survey {
    unsigned level, client_level, count;
    unsigned voters, learners; /* of the metaservers */
    struct running *all;
    int64_t time_ns;      /* the leader's */
    struct slice clients; /* rec_client_info */
};

/* A mount has no address. `level_max` is 0 for a program that does not respond. */
static void add_running(struct survey *s, const char *name, struct slice address,
                        struct slice release, uint16_t level_max)
{
    struct running *r = &s->all[s->count++];
    (void)snprintf(r->name, sizeof r->name, "%s", name);
    (void)escape_text(machine_of(address), r->machine, sizeof r->machine);
    r->is_server = address.size > 0;
    r->program = program_of(level_max ? release : slice_str(""), 0, level_max);
}

static void add_servers(struct survey *s, const struct msg_status_r *status)
{
    struct rec_meta_status m;
    unsigned count;
    struct server_row *rows = servers_of(status, &count);
    for (struct slice at = status->metas.raw; rec_meta_status_next(&at, &m);) {
        char machine[TARGET_NAME_MAX];
        (void)meta_machine_name(status, &m, machine);
        const char *name = fmt("m%u%s%s", m.node, machine[0] ? " on " : "", machine);
        add_running(s, name, m.address, m.release, m.up ? m.level_max : 0);
        s->voters += m.voter;
        s->learners += !m.voter;
    }
    for (unsigned i = 0; i < count; i++)
        add_running(s, rows[i].name, rows[i].sum.address, rows[i].sum.release,
                    rows[i].targets_up == rows[i].targets ? rows[i].sum.level_max : 0);
    free(rows);
}

/* Tools have no mount point, and end soon. */
static void add_mounts(struct survey *s, struct slice sessions)
{
    struct rec_session_info one;
    while (rec_session_info_next(&sessions, &one)) {
        char label[TABLE_CELL_MAX];
        if (one.mount.size != 0)
            add_running(s, session_label(&one, label), slice_str(""), one.release, one.level_max);
    }
}

static struct survey take_survey(struct blocking_client *client, const char *cluster)
{
    struct msg_status_r s;
    struct msg_session_list_r list;
    struct msg_client_list_r known;
    struct err_text why = {""};
    int status = status_fetch(client, scratch_bytes(), &s, &why);
    if (status == 0)
        status = ASK(client, &list, &why, session_list);
    if (status == 0)
        status = ASK(client, &known, &why, client_list);
    if (status != 0)
        die_of(status, "cannot get the status of %s (%s)", cluster, why.text);
    size_t most = s.metas.count + s.targets.count + list.sessions.count;
    struct survey survey = {.level = s.level,
                            .client_level = s.client_level,
                            .all = scratch((most + 1) * sizeof *survey.all),
                            .time_ns = s.time_ns,
                            .clients = known.clients.raw};
    add_servers(&survey, &s);
    add_mounts(&survey, list.sessions.raw);
    return survey;
}

/* The highest level that some server knows. It is never below the cluster's level. */
static unsigned level_of_any_server(const struct survey *s)
{
    unsigned level = s->level;
    for (const struct running *r = s->all; r < s->all + s->count; r++)
        if (r->is_server && r->program.level_max > level)
            level = r->program.level_max;
    return level;
}

/* The same for the level that all servers know, apart from those that do not respond. */
static unsigned level_of_all_servers(const struct survey *s)
{
    unsigned level = level_of_any_server(s);
    for (const struct running *r = s->all; r < s->all + s->count; r++)
        if (r->is_server && r->program.level_max != 0 && r->program.level_max < level)
            level = r->program.level_max;
    return level > s->level ? level : s->level;
}

/* The oldest release among the servers that know the level. */
static const char *oldest_running(const struct survey *s, unsigned level)
{
    const char *oldest = NULL;
    for (const struct running *r = s->all; r < s->all + s->count; r++)
        if (r->is_server && r->program.level_max >= level &&
            (!oldest || strverscmp(r->program.release, oldest) < 0))
            oldest = r->program.release;
    return oldest ? oldest : "the current release";
}

/* The first release that a client level admits. The servers stand in for a level that is newer than
 * the table, and NULL for one that is older. */
static const char *oldest_admitted(const struct survey *s, unsigned client_level)
{
    static const char *const first[] = {[8] = "0.9.0"};
    return client_level < sizeof first / sizeof *first ? first[client_level]
                                                       : oldest_running(s, client_level);
}

/* The daemons of one machine are one server, for which the first of them stands. */
static bool is_first_of_machine(const struct survey *s, const struct running *r)
{
    for (const struct running *other = s->all; r->machine[0] && other < r; other++)
        if (strcmp(other->machine, r->machine) == 0)
            return false;
    return true;
}

static bool machine_knows(const struct survey *s, const struct running *r, unsigned level)
{
    for (const struct running *other = s->all; r->machine[0] && other < s->all + s->count; other++)
        if (strcmp(other->machine, r->machine) == 0 && other->program.level_max < level)
            return false;
    return r->program.level_max >= level;
}

/* Prints "3 of 4 servers". Returns how many do not know the level. */
static unsigned print_count(const struct survey *s, bool of_servers, unsigned level)
{
    unsigned all = 0, ready = 0;
    for (const struct running *r = s->all; r < s->all + s->count; r++)
        if (r->is_server == of_servers && is_first_of_machine(s, r)) {
            all++;
            ready += machine_knows(s, r, level);
        }
    (void)printf("%u of %u %s%s", ready, all, of_servers ? "server" : "mount",
                 text_plural(all, "", "s"));
    return all - ready;
}

static void print_behind(const struct survey *s, unsigned level)
{
    unsigned named = 0;
    for (unsigned i = 0; i < s->count; i++) {
        const struct running *r = &s->all[i];
        if (r->program.level_max < level && named++ < NAMED_MAX)
            (void)printf("%s %s (%s)", named == 1 ? "Not upgraded yet:" : ",", r->name,
                         r->program.level_max ? r->program.release : "does not respond");
    }
    if (named > NAMED_MAX)
        (void)printf(", and %u more", named - NAMED_MAX);
    if (named != 0)
        (void)putchar('\n');
}

static bool admits_old_clients(const struct survey *s, unsigned level)
{
    return s->client_level < level_for_clients(level);
}

/* ---- clients, also those that are switched off ---- */

enum fate { FATE_FINE, FATE_SHUT_OUT, FATE_REFUSED };
static const char *const fate_names[] = {"fine", "shut_out_by_finish", "refused"};

/* A release that is not known may be old: releases before 0.5.0 noted none. A key that
 * only watches opens no session, and the client level does not concern it. */
static enum fate fate_of(const struct survey *s, const struct rec_client_info *c, unsigned level)
{
    if (c->is_refused)
        return FATE_REFUSED;
    if (c->seen_ns == 0 || (c->rights & CLIENT_WATCH) || c->level_max >= level_for_clients(level))
        return FATE_FINE;
    bool is_too_old = c->level_max != 0 && c->level_max < s->client_level;
    return is_too_old || !admits_old_clients(s, level) ? FATE_REFUSED : FATE_SHUT_OUT;
}

/* Prints nothing if no client has this fate. */
static void print_clients(const struct survey *s, unsigned level, enum fate fate)
{
    struct rec_client_info c;
    bool is_first = true;
    for (struct slice at = s->clients; rec_client_info_next(&at, &c);) {
        char name[TABLE_CELL_MAX];
        if (fate_of(s, &c, level) != fate)
            continue;
        if (is_first)
            (void)puts(fate == FATE_REFUSED ? "These clients are refused, unless they have been "
                                              "upgraded since they last connected:"
                                            : "Finishing the upgrade will lock out these clients, "
                                              "unless you upgrade them first:");
        is_first = false;
        uint64_t age_ms = s->time_ns > c.seen_ns ? (uint64_t)(s->time_ns - c.seen_ns) / 1000000 : 0;
        (void)printf("  %s (%s, %s %s ago)\n", escape_text(c.name, name, sizeof name),
                     c.level_max ? program_of(c.release, 0, 0).release : "unknown release",
                     c.is_refused ? "refused" : "seen", fmt_duration(age_ms));
    }
}

static json_t *clients_json(const struct survey *s)
{
    struct rec_client_info c;
    json_t *list = json_array();
    unsigned level = level_of_any_server(s);
    for (struct slice at = s->clients; rec_client_info_next(&at, &c);)
        json_array_append_new(
            list, json_pack("{s:o s:o s:o s:s}", "name", json_of_slice(c.name), "release",
                            c.level_max ? json_of_slice(c.release) : json_null(), "seen_s",
                            json_of_number((uint64_t)c.seen_ns / 1000000000), "fate",
                            fate_names[fate_of(s, &c, level)]));
    return list;
}

/* ---- the command ---- */

static void print_survey(const struct survey *s)
{
    unsigned level = level_of_any_server(s);
    const char *admitted = oldest_admitted(s, s->client_level);
    unsigned servers_behind = print_count(s, true, level);
    (void)printf(" and ");
    (void)print_count(s, false, level);
    (void)printf(" run %s or a compatible release.\n", oldest_running(s, level));
    print_behind(s, level);
    if (admitted)
        (void)printf("Clients older than %s are refused.\n", admitted);
    print_clients(s, level, FATE_REFUSED);
    print_clients(s, level, FATE_SHUT_OUT);
    if (level == s->level && admits_old_clients(s, level))
        (void)printf("The servers are upgraded and can no longer be downgraded, but some features "
                     "stay off while clients older than %s can connect.\n"
                     "Next: upgrade and remount these clients, then run: cairn upgrade finish\n",
                     oldest_admitted(s, level_for_clients(level)));
    else if (level == s->level && s->voters == 1 && s->learners >= 2)
        (void)printf("Only 1 of %u metaservers votes.\nNext: run: cairn upgrade finish\n",
                     1 + s->learners);
    else if (level == s->level)
        (void)printf("The cluster uses the newest formats that its servers support, so there is "
                     "nothing to finish.\n");
    else if (servers_behind == 0)
        (void)printf("Next: upgrade and remount the clients, then run: cairn upgrade finish\n");
    else
        (void)printf("Next: upgrade the remaining servers, and start any that are down.\n");
}

static json_t *survey_json(const struct survey *s)
{
    json_t *servers = json_array(), *mounts = json_array();
    for (unsigned i = 0; i < s->count; i++) {
        const struct program_info *p = &s->all[i].program;
        json_array_append_new(s->all[i].is_server ? servers : mounts,
                              json_pack("{s:o s:s? s:o}", "name", json_of_text(s->all[i].name),
                                        "release", p->level_max ? p->release : NULL, "level_max",
                                        p->level_max ? json_integer(p->level_max) : json_null()));
    }
    return json_pack("{s:i s:i s:i s:o s:o s:o}", "version", 1, "level", (int)s->level,
                     "client_level", (int)s->client_level, "servers", servers, "mounts", mounts,
                     "clients", clients_json(s));
}

/* Also lists the clients that would be refused. */
static const char *finish_harm(const struct survey *s, unsigned level)
{
    if (level <= s->level && !admits_old_clients(s, level))
        return NULL;
    print_clients(s, level, FATE_SHUT_OUT);
    if (level == s->level)
        return fmt("Mounts and tools older than %s would be refused from now on.",
                   oldest_admitted(s, level_for_clients(level)));
    return fmt(
        "This finishes the upgrade to %s. You cannot downgrade the servers after this step.%s",
        oldest_running(s, level),
        admits_old_clients(s, level)
            ? " Older clients will be refused, unless one of them is connected now."
            : "");
}

static void raise_server_level(struct blocking_client *client, const struct survey *s,
                               unsigned level)
{
    struct err_text why = {""};
    int status = admin_do(client, MESSAGE(level_raise, .level = (uint16_t)level), &why);
    if (status != 0)
        die(exit_of(status), "cannot finish the upgrade: %s", why.text);
    (void)printf(
        "The servers use the formats of %s from now on. They can no longer be downgraded.\n",
        oldest_running(s, level));
}

/* F19: the leader refuses it while an older client has a session. The level of the servers has
 * risen all the same, so the operator must not take the failure for "nothing has changed". */
static void raise_client_level(struct blocking_client *client, const struct survey *s,
                               unsigned level)
{
    struct err_text why = {""};
    struct msg_level_raise raise = {.level = (uint16_t)level,
                                    .client_level = (uint16_t)level_for_clients(level)};
    (void)fflush(stdout);
    if (admin_do(client, MESSAGE_OF(level_raise, &raise), &why) != 0) {
        print_behind(s, raise.client_level);
        (void)fflush(stdout);
        die(EXIT_PARTIAL,
            "the servers are upgraded and can no longer be downgraded, but some "
            "features stay off until all clients are upgraded: %s\n"
            "  upgrade and remount the old clients, or unmount them; then repeat: cairn upgrade "
            "finish",
            why.text);
    }
    (void)printf("Clients older than %s are refused from now on.\n",
                 oldest_admitted(s, raise.client_level));
}

static void finish(struct blocking_client *client, const struct survey *s, enum consent consent)
{
    unsigned level = level_of_all_servers(s);
    bool rises = level > s->level;
    if (!rises && level_of_any_server(s) > level) {
        print_behind(s, level + 1);
        die(EXIT_REFUSED, "cannot finish the upgrade: upgrade all servers first");
    }
    confirm_harm(consent, finish_harm(s, level));
    if (rises)
        raise_server_level(client, s, level);
    else
        (void)printf("The servers already use the formats of %s.\n", oldest_running(s, level));
    if (admits_old_clients(s, level))
        raise_client_level(client, s, level);
    else
        print_behind(s, level); /* they keep working, but lack the fixes of this release */
}

static bool lacks_servers(const struct survey *s)
{
    for (const struct running *r = s->all; r < s->all + s->count; r++)
        if (r->is_server && r->program.level_max < s->level)
            return true;
    return false;
}

/* Before a migration there is no leader that could tell which release the chunkservers run. */
static void require_servers(const char *cluster)
{
    (void)printf("Waiting for all servers to connect.\n");
    (void)fflush(stdout);
    struct blocking_client *client = open_admin(cluster);
    uint64_t end_ms = loop_now_ms() + CONNECT_WAIT_MS;
    struct survey s = take_survey(client, cluster);
    while (lacks_servers(&s) && loop_now_ms() < end_ms) {
        (void)usleep(PAUSE_US);
        s = take_survey(client, cluster);
    }
    if (!lacks_servers(&s))
        return;
    print_behind(&s, s.level);
    (void)fflush(stdout);
    die(EXIT_PARTIAL, "the metadata is migrated, but some servers or disks have not connected, so "
                      "files may be unavailable\n"
                      "  install this release there, and restart them; then see: cairn health");
}

static int finish_upgrade(const char *cluster, enum consent consent)
{
    if (migrate_without_leader(cluster, consent)) {
        int code = migrate_rejoin(cluster);
        require_servers(cluster);
        return code;
    }
    struct blocking_client *client = open_admin(cluster);
    struct survey s = take_survey(client, cluster);
    finish(client, &s, consent);
    return migrate_rejoin(cluster);
}

static int run_upgrade(const struct arguments *a)
{
    if (a->word_count == 1 && strcmp(a->words[0], "finish") != 0)
        die(EXIT_USAGE, "unknown argument '%.40s'\n  try: cairn upgrade finish", a->words[0]);
    const char *cluster = command_cluster(a);
    if (a->word_count == 1)
        return finish_upgrade(cluster, consent_of(a));
    struct survey s = take_survey(open_admin(cluster), cluster);
    if (a->is_json)
        json_print(survey_json(&s));
    else
        print_survey(&s);
    return EXIT_GOOD;
}

const struct command command_upgrade = {
    .name = "upgrade",
    .run = run_upgrade,
    .usage = "[finish [--yes]] [-o json]",
    .summary = "show the progress of an upgrade; finish: switch to the new formats permanently",
    .harm = "rule out a downgrade, and lock old clients out",
    .examples = "cairn upgrade\ncairn upgrade finish\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT, OPTIONS_HARM},
};
