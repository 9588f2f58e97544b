/* cairn upgrade: which programs can run at the next level, and the step to it. */
#include "config.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/escape.h"
#include "common/base/level.h"
#include "common/base/xalloc.h"
#include "tools/cli/confirm.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "tools/cmd/commands.h"
#include "admin/report/sessions.h"

enum { NAMED_MAX = 20 }; /* programs in one line */

struct running {
    char name[2 * TABLE_CELL_MAX];
    char machine[CLIENT_ADDRESS_SIZE]; /* of a server; "" = it counts by itself */
    bool is_server;
    struct program_info program; /* all zero: the leader does not hear it */
};

struct survey {
    unsigned level, client_level, count;
    struct running *all;
    int64_t time_ns;           /* the leader's */
    struct bytes client_bytes; /* what `clients` points into */
    struct slice clients;      /* rec_client_info */
};

/* A mount has no address. */
static void add(struct survey *s, const char *name, struct slice address, struct slice release,
                uint16_t level_max)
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
        char name[2 * TABLE_CELL_MAX], machine[TARGET_NAME_MAX];
        (void)meta_machine_name(status, &m, machine);
        (void)snprintf(name, sizeof name, "m%u%s%s", m.node, machine[0] ? " on " : "", machine);
        add(s, name, m.address, m.release, m.up ? m.level_max : 0);
    }
    for (unsigned i = 0; i < count; i++)
        add(s, rows[i].name, rows[i].sum.address, rows[i].sum.release,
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
            add(s, session_label(&one, label), slice_str(""), one.release, one.level_max);
    }
}

/* `ret` is all zero at first. The caller releases it, also after an error. */
static int take_survey(struct blocking_client *client, struct survey *ret, struct err_text *why)
{
    struct bytes status_bytes = {0}, session_bytes = {0};
    struct msg_status_r status;
    struct msg_session_list_r list;
    struct msg_client_list_r known;
    int result = status_fetch(client, &status_bytes, &status, why);
    if (result == 0)
        result = admin_sessions(client, &session_bytes, &list, why);
    if (result == 0)
        result =
            admin_ask(client, MESSAGE(client_list), MSG_client_list_r, &ret->client_bytes, why);
    if (result == 0)
        result = decode_client_list_r(bytes_slice(&ret->client_bytes), &known);
    if (result == 0) {
        size_t most = status.metas.count + status.targets.count + list.sessions.count;
        ret->level = status.level;
        ret->client_level = status.client_level;
        ret->all = xcalloc(most + 1, sizeof *ret->all);
        ret->time_ns = status.time_ns;
        ret->clients = known.clients.raw;
        add_servers(ret, &status);
        add_mounts(ret, list.sessions.raw);
    }
    bytes_release(&status_bytes);
    bytes_release(&session_bytes);
    return result;
}

/* The highest level that some server knows; with `of_all`, that all heard servers know. */
static unsigned level_of_servers(const struct survey *s, bool of_all)
{
    unsigned level = 0;
    for (unsigned i = 0; i < s->count; i++) {
        unsigned its = s->all[i].is_server ? s->all[i].program.level_max : 0;
        if (its != 0 && (level == 0 || (of_all ? its < level : its > level)))
            level = its;
    }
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
    static const char *const first[] = {[5] = "0.6.0", [7] = "0.8.0"};
    return client_level < sizeof first / sizeof *first ? first[client_level]
                                                       : oldest_running(s, client_level);
}

/* Prints "3 of 4 servers". The daemons of one machine are one server. Returns how many do not know
 * the level. */
static unsigned print_count(const struct survey *s, bool of_servers, unsigned level)
{
    unsigned all = 0, ready = 0;
    for (const struct running *r = s->all; r < s->all + s->count; r++) {
        bool counts = r->is_server == of_servers, knows = r->program.level_max >= level;
        for (unsigned k = 0; counts && r->machine[0] && k < s->count; k++)
            if (strcmp(s->all[k].machine, r->machine) == 0) {
                counts = &s->all[k] >= r;
                knows = knows && s->all[k].program.level_max >= level;
            }
        all += counts;
        ready += counts && knows;
    }
    (void)printf("%u of %u %s", ready, all,
                 of_servers ? text_plural(all, "server", "servers")
                            : text_plural(all, "mount", "mounts"));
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
        char name[TABLE_CELL_MAX], ago[TEXT_SIZE];
        if (fate_of(s, &c, level) != fate)
            continue;
        if (is_first)
            (void)puts(fate == FATE_REFUSED ? "These clients are refused, unless they have been "
                                              "upgraded since they last connected:"
                                            : "Finishing the upgrade will lock out these clients, "
                                              "unless you upgrade them first:");
        is_first = false;
        (void)text_duration(
            s->time_ns > c.seen_ns ? (uint64_t)(s->time_ns - c.seen_ns) / 1000000 : 0, ago);
        (void)printf("  %s (%s, %s %s ago)\n", escape_text(c.name, name, sizeof name),
                     c.level_max ? program_of(c.release, 0, 0).release : "unknown release",
                     c.is_refused ? "refused" : "seen", ago);
    }
}

static json_t *clients_json(const struct survey *s)
{
    struct rec_client_info c;
    json_t *list = json_array();
    unsigned level = level_of_servers(s, false);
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
    unsigned level = level_of_servers(s, false);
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

static int confirm_finish(const struct survey *s, unsigned level, bool is_confirmed)
{
    char question[300];
    print_clients(s, level, FATE_SHUT_OUT);
    (void)fflush(stdout);
    if (level == s->level)
        (void)snprintf(question, sizeof question,
                       "Refuse mounts and tools older than %s from now on?",
                       oldest_admitted(s, level_for_clients(level)));
    else
        (void)snprintf(
            question, sizeof question,
            "You cannot downgrade the servers after this step.%s Finish the upgrade to %s?",
            admits_old_clients(s, level)
                ? " Older clients will be refused, unless one of them is connected now."
                : "",
            oldest_running(s, level));
    return confirm_or_refuse(is_confirmed, question);
}

/* F19: the leader refuses it while an older client has a session. The level of the servers has
 * risen all the same, so the operator must not take the failure for "nothing has changed". */
static int raise_client_level(struct blocking_client *client, const struct survey *s,
                              unsigned level)
{
    struct err_text why = {""};
    struct msg_level_raise raise = {.level = (uint16_t)level,
                                    .client_level = (uint16_t)level_for_clients(level)};
    (void)fflush(stdout);
    if (admin_do(client, MESSAGE_OF(level_raise, &raise), &why) == 0) {
        (void)printf("Clients older than %s are refused from now on.\n",
                     oldest_admitted(s, raise.client_level));
        return EXIT_GOOD;
    }
    print_behind(s, raise.client_level);
    (void)fflush(stdout);
    return complain_text(
        EXIT_PARTIAL,
        "the servers are upgraded and can no longer be downgraded, but some "
        "features stay off until all clients are upgraded: %s\n"
        "  upgrade and remount the old clients, or unmount them; then repeat: cairn upgrade finish",
        why.text);
}

static int finish(struct blocking_client *client, const struct survey *s, bool is_confirmed)
{
    unsigned level = level_of_servers(s, true);
    struct err_text why = {""};
    bool rises = level > s->level;
    if (!rises && level_of_servers(s, false) > level) {
        print_behind(s, level + 1);
        return complain_text(EXIT_REFUSED, "cannot finish the upgrade: upgrade all servers first");
    }
    int code =
        rises || admits_old_clients(s, level) ? confirm_finish(s, level, is_confirmed) : EXIT_GOOD;
    if (code != EXIT_GOOD)
        return code;
    int status = rises ? admin_do(client, MESSAGE(level_raise, .level = (uint16_t)level), &why) : 0;
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "cannot finish the upgrade: %s",
                             why.text);
    if (rises)
        (void)printf(
            "The servers use the formats of %s from now on. They can no longer be downgraded.\n",
            oldest_running(s, level));
    else
        (void)printf("The servers already use the formats of %s.\n", oldest_running(s, level));
    if (admits_old_clients(s, level))
        return raise_client_level(client, s, level);
    print_behind(s, level); /* they keep working, but lack the fixes of this release */
    return EXIT_GOOD;
}

static int run_upgrade(const struct arguments *a)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct blocking_client *client;
    struct survey s = {0};
    struct err_text why = {""};
    if (a->word_count == 1 && strcmp(a->words[0], "finish") != 0)
        return complain_text(EXIT_USAGE,
                             "unknown argument '%.40s'\n"
                             "  try: cairn upgrade finish",
                             a->words[0]);
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = take_survey(client, &s, &why);
    if (status != 0)
        code = complain(status, "cannot get the status of %s (%s)", cluster, why.text);
    else if (a->word_count == 1)
        code = finish(client, &s, option_given(a, "yes"));
    else if (a->is_json)
        json_print(survey_json(&s));
    else
        print_survey(&s);
    free(s.all);
    bytes_release(&s.client_bytes);
    (void)blocking_stop(client);
    return code;
}

const struct command command_upgrade = {
    .name = "upgrade",
    .run = run_upgrade,
    .usage = "[finish [--yes]] [-o json]",
    .summary = "show the progress of an upgrade; finish: switch to the new formats permanently",
    .examples = "cairn upgrade\ncairn upgrade finish\n",
    .words_max = 1,
    .options = {OPTION_CLUSTER,
                OPTION_OUTPUT,
                {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};
