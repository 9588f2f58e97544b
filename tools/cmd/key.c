/* cairn key change: all hosts get another key while they run. The servers are told from here; each
 * client gets its own with an answer of the leader (docs/guide/security.md). */
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/escape.h"
#include "common/net/loop.h"
#include "tools/cli/confirm.h"
#include "admin/text/text.h"
#include "admin/requests/admin.h"
#include "admin/requests/connect.h"
#include "admin/requests/member.h"
#include "tools/cmd/commands.h"
#include "admin/report/sessions.h"

enum {
    WRITE_MS = 10000,
    CLIENTS_MS = 40000, /* the session of a killed client ends after 30 s */
    POLL_US = 50000,
};

#define GOES_ON                                       \
    "both keys are valid, so no host is locked out\n" \
    "  run the same command again to continue"

struct change {
    struct client_cluster cluster;
    struct keys keys; /* the new one, and the one before */
    bool is_resumed;  /* an earlier run has made the new one */
    bool has_clients; /* those that are connected get theirs */
    struct blocking_client *client;
    struct bytes bytes; /* what `status` points into */
    struct msg_status_r status;
};

/* ---- the servers ---- */

struct server {
    char name[64], address[CLIENT_ADDRESS_SIZE];
    uint8_t role;
    bool is_up;
};

/* The metaservers, then the disks; `metas` and `targets` begin as the lists of the status. */
static bool next_server(struct slice *metas, struct slice *targets, struct server *ret)
{
    struct rec_meta_status m;
    struct rec_target_status t;
    struct slice address;
    if (rec_meta_status_next(metas, &m)) {
        *ret = (struct server){.role = ROLE_META, .is_up = m.up};
        (void)snprintf(ret->name, sizeof ret->name, "m%u", m.node);
        address = m.address;
    } else if (rec_target_status_next(targets, &t)) {
        *ret = (struct server){.role = ROLE_CHUNK, .is_up = t.state == TARGET_UP};
        (void)snprintf(ret->name, sizeof ret->name, "%.*s", (int)t.name.size,
                       (const char *)t.name.data);
        address = t.address;
    } else {
        return false;
    }
    (void)snprintf(ret->address, sizeof ret->address, "%.*s", (int)address.size,
                   (const char *)address.data);
    return true;
}

/* Yields only servers that are up. An absent or forgotten one may be stolen and still answer at its
 * address. It must not get the new key (S47). */
static bool next_connected(struct slice *metas, struct slice *targets, struct server *ret)
{
    while (next_server(metas, targets, ret))
        if (ret->is_up)
            return true;
    return false;
}

/* Sends the keys until the server has stored them. `is_first`: as in the message take_keys. */
static int give(const struct server *s, const struct keys *keys, bool is_first,
                struct err_text *why)
{
    char text[KEYS_TEXT_SIZE];
    bool has_two = !uuid_is_zero(&keys->second.mark);
    const struct key *by = has_two ? &keys->second : &keys->first;
    uint64_t end_ms = loop_now_ms() + WRITE_MS;
    int status;
    keys_format(keys, text);
    do {
        status = server_take_keys(by, s->address, s->role, text, is_first, why);
        if (status == -ERR_WRONG_CLUSTER && by != &keys->first) { /* the change has ended there */
            by = &keys->first;
            status = -ERR_BUSY;
        } else if (status == -ERR_BUSY) {
            is_first = false;
            (void)usleep(POLL_US);
        }
    } while (status == -ERR_BUSY && loop_now_ms() < end_ms);
    OPENSSL_cleanse(text, sizeof text);
    return status;
}

/* The client states its host and mount point. The leader has seen its key and its address. */
static int show_clients(const struct change *c)
{
    char name[TABLE_CELL_MAX], address[TABLE_CELL_MAX], label[TABLE_CELL_MAX];
    struct bytes bytes = {0};
    struct msg_session_list_r list = {.term = 0};
    struct rec_session_info s;
    struct err_text why = {""};
    int status = admin_sessions(c->client, &bytes, &list, &why);
    while (status == 0 && rec_session_info_next(&list.sessions.raw, &s))
        if (s.client.size > 0)
            (void)printf("  %-8s %s  client, on %s\n", escape_text(s.client, name, sizeof name),
                         s.address.size ? escape_text(s.address, address, sizeof address)
                                        : "(address unknown)",
                         session_label(&s, label));
    bytes_release(&bytes);
    return status == 0 ? EXIT_GOOD : complain(status, "cannot list the clients (%s)", why.text);
}

static int show_hosts(const struct change *c)
{
    struct slice metas = c->status.metas.raw, targets = c->status.targets.raw;
    struct server s;
    unsigned disks = 0, away = 0;
    (void)printf("These hosts are connected and will get the new key:\n");
    while (next_server(&metas, &targets, &s)) {
        disks += s.role == ROLE_CHUNK;
        away += s.role == ROLE_CHUNK && !s.is_up;
        if (s.is_up)
            (void)printf("  %-8s %s\n", s.name, s.address);
    }
    int code = c->has_clients ? show_clients(c) : EXIT_GOOD;
    if (code != EXIT_GOOD)
        return code;
    if (!c->has_clients)
        (void)printf("No client will get the new key. Each client must join again (sudo cairn "
                     "client add NAME).\n");
    metas = c->status.metas.raw;
    targets = c->status.targets.raw;
    while (next_server(&metas, &targets, &s))
        if (!s.is_up)
            (void)printf("Away (not connected), so it must join again (sudo cairn token): %s %s\n",
                         s.name, s.address);
    (void)fflush(stdout);
    return away * 2 > disks
               ? complain_text(EXIT_REFUSED, "nothing was changed: most disks are down, and their "
                                             "servers would be locked out\n"
                                             "  start these servers first")
               : EXIT_GOOD;
}

/* Sends both keys to each server that was listed as connected. */
static int begin(const struct change *c)
{
    struct slice metas = c->status.metas.raw, targets = c->status.targets.raw;
    struct server s;
    struct key own;
    while (next_connected(&metas, &targets, &s)) {
        struct err_text why = {""};
        int status = give(&s, &c->keys, c->has_clients, &why);
        if (status != 0)
            return complain_text((enum exit_code)exit_of(status),
                                 "%s (%s) did not accept the new key: %s\n"
                                 "  " GOES_ON,
                                 s.name, s.address, why.text[0] ? why.text : err_text(status));
        command_note_change();
    }
    if (key_read(c->cluster.key_file, &own, NULL) != 0 ||
        memcmp(&own, &c->keys.first, sizeof own) != 0)
        return complain_text(
            EXIT_PARTIAL,
            "%s was not updated, because no running server on this machine uses that key file\n"
            "  " GOES_ON ", on a machine that runs a server",
            c->cluster.key_file);
    return EXIT_GOOD;
}

/* Ends the old key. A server that does not answer learns it from the next server that it calls. */
static int end(const struct change *c)
{
    const struct keys keys = {.first = c->keys.first};
    struct slice metas = c->status.metas.raw, targets = c->status.targets.raw;
    struct server s;
    while (next_connected(&metas, &targets, &s)) {
        struct err_text why = {""};
        if (give(&s, &keys, false, &why) != 0)
            (void)fprintf(
                stderr, "%s (%s) does not respond; it will revoke the old key when it reconnects\n",
                s.name, s.address);
    }
    return EXIT_GOOD;
}

/* ---- the clients ---- */

/* Waits until the clients have their new keys. One that was not connected at the start gets its key
 * in the next run. Only the operator may decide to continue without it. */
static int wait_for_clients(struct change *c, bool asks)
{
    uint64_t end_ms = loop_now_ms() + CLIENTS_MS;
    struct bytes bytes = {0};
    struct msg_status_r now;
    struct err_text why = {""};
    char question[200];
    int status;
    do {
        (void)usleep(POLL_US);
        bytes_clear(&bytes);
        status = status_fetch(c->client, &bytes, &now, &why);
    } while (status == 0 && now.term == c->status.term && now.clients_behind > 0 &&
             loop_now_ms() < end_ms);
    bytes_release(&bytes);
    if (status != 0)
        return complain(status, "no leader responds (%s); " GOES_ON, why.text);
    if (now.term != c->status.term)
        return complain_text(
            EXIT_NO_LEADER,
            "the leader changed while the clients were getting their keys; " GOES_ON);
    if (now.clients_behind == 0)
        return EXIT_GOOD;
    const char *lack = text_plural(now.clients_behind, "client mount or tool has not received its",
                                   "client mounts or tools have not received their");
    (void)snprintf(question, sizeof question,
                   "%u %s new key, and would have to join again. Revoke the old key anyway?",
                   now.clients_behind, lack);
    return asks && confirm_on_terminal(question)
               ? EXIT_GOOD
               : complain_text(EXIT_PARTIAL, "%u %s new key; " GOES_ON, now.clients_behind, lack);
}

/* ---- the command ---- */

/* Makes the new key, or takes that of an unfinished earlier run. */
static int find_keys(struct change *c, const char *cluster)
{
    struct err_text why = {""};
    int status = client_cluster_parse(cluster, &c->cluster, &why);
    if (status == 0)
        status = keys_read(c->cluster.key_file, &c->keys, &why);
    if (status == 0 && !key_is_server(&c->keys.first))
        status = err_set(ERR_REFUSED, &why, "only a server can change the key");
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    c->is_resumed = !uuid_is_zero(&c->keys.second.mark);
    if (!c->is_resumed)
        c->keys = (struct keys){.first = key_make_next(&c->keys.first), .second = c->keys.first};
    return EXIT_GOOD;
}

static int change(struct change *c, bool is_sure)
{
    struct err_text why = {""};
    char took[TEXT_SIZE];
    int status = status_fetch(c->client, &c->bytes, &c->status, &why);
    if (status != 0)
        return complain(status, "cannot get the cluster status (%s)", why.text);
    int code = show_hosts(c);
    if (code == EXIT_GOOD)
        code = confirm_or_refuse(
            is_sure, "Each of these hosts will get the new key. Do you trust all of them?");
    uint64_t begun_ms = loop_now_ms();
    if (code == EXIT_GOOD)
        code = begin(c);
    if (code == EXIT_GOOD && c->has_clients)
        code = wait_for_clients(c, !is_sure);
    if (code == EXIT_GOOD)
        code = end(c);
    if (code == EXIT_GOOD)
        (void)printf("The key was changed, and the old key is no longer valid (took %s).\n",
                     text_duration(loop_now_ms() - begun_ms, took));
    if (code == EXIT_GOOD && c->is_resumed)
        (void)printf("This run completed an earlier key change. Hosts that got the key in that run "
                     "still have it.\n"
                     "  to lock one of them out, run the command again\n");
    return code;
}

static int run_key_change(const struct arguments *a)
{
    struct change c = {.has_clients = !option_given(a, "no-clients")};
    char cluster[CLUSTER_TEXT_MAX];
    int code = cluster_of(a, cluster);
    if (code == EXIT_GOOD)
        code = find_keys(&c, cluster);
    if (code == EXIT_GOOD)
        code = connect_admin(cluster, &c.client);
    if (code == EXIT_GOOD)
        code = change(&c, option_given(a, "yes"));
    bytes_release(&c.bytes);
    if (c.client)
        (void)blocking_stop(c.client);
    OPENSSL_cleanse(&c.keys, sizeof c.keys);
    return code;
}

const struct command command_key_change = {
    .name = "change",
    .run = run_key_change,
    .usage = "[--no-clients] [--yes]",
    .summary = "replace the key on all servers and clients while the cluster runs",
    .examples = "sudo cairn key change\n"
                "sudo cairn key change --no-clients   # after the theft of a server\n",
    .options = {OPTION_CLUSTER,
                {"no-clients", 0, OPTION_SWITCH, NULL,
                 "do not give clients the new key; all of them must join again"},
                {"yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"}},
};
