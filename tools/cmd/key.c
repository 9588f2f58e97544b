/* cairn key change: all hosts get another key while they run. The servers are told from here; each
 * client gets its own with an answer of the leader (docs/guide/security.md). */
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/report/sessions.h"
#include "common/base/escape.h"
#include "common/net/loop.h"
#include "tools/cli/ask.h"
#include "tools/cli/confirm.h"
#include "tools/cmd/commands.h"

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
    const struct msg_status_r *status;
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
static int give_keys(const struct server *s, const struct keys *keys, bool is_first,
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
static void show_clients(const struct change *c)
{
    char name[TABLE_CELL_MAX], address[TABLE_CELL_MAX], label[TABLE_CELL_MAX];
    struct msg_session_list_r list;
    struct rec_session_info s;
    struct err_text why = {""};
    int status = admin_sessions(c->client, scratch_bytes(), &list, &why);
    if (status != 0)
        die_of(status, "cannot list the clients (%s)", why.text);
    while (rec_session_info_next(&list.sessions.raw, &s))
        if (s.client.size > 0)
            (void)printf("  %-8s %s  client, on %s\n", escape_text(s.client, name, sizeof name),
                         s.address.size ? escape_text(s.address, address, sizeof address)
                                        : "(address unknown)",
                         session_label(&s, label));
}

/* Lists who will get the new key and who will not. Refuses if most disks would not. */
static void review_hosts(const struct change *c)
{
    struct slice metas = c->status->metas.raw, targets = c->status->targets.raw;
    struct server s;
    unsigned disks = 0, away = 0;
    (void)printf("These hosts are connected and will get the new key:\n");
    while (next_server(&metas, &targets, &s)) {
        disks += s.role == ROLE_CHUNK;
        away += s.role == ROLE_CHUNK && !s.is_up;
        if (s.is_up)
            (void)printf("  %-8s %s\n", s.name, s.address);
    }
    if (c->has_clients)
        show_clients(c);
    else
        (void)printf("No client will get the new key. Each client must join again (sudo cairn "
                     "client add NAME).\n");
    metas = c->status->metas.raw;
    targets = c->status->targets.raw;
    while (next_server(&metas, &targets, &s))
        if (!s.is_up)
            (void)printf("Away (not connected), so it must join again (sudo cairn token): %s %s\n",
                         s.name, s.address);
    (void)fflush(stdout);
    if (away * 2 > disks)
        die(EXIT_REFUSED,
            "nothing was changed: most disks are down, and their servers would be locked out\n"
            "  start these servers first");
}

/* Sends both keys to each server that was listed as connected. */
static void spread_new_key(const struct change *c)
{
    struct slice metas = c->status->metas.raw, targets = c->status->targets.raw;
    struct server s;
    struct key own;
    while (next_connected(&metas, &targets, &s)) {
        struct err_text why = {""};
        int status = give_keys(&s, &c->keys, c->has_clients, &why);
        if (status != 0)
            die_saying(status, "%s (%s) did not accept the new key: %s\n  " GOES_ON, s.name,
                       s.address, why.text[0] ? why.text : err_text(status));
        command_note_change();
    }
    if (key_read(c->cluster.key_file, &own, NULL) != 0 ||
        memcmp(&own, &c->keys.first, sizeof own) != 0)
        die(EXIT_PARTIAL,
            "%s was not updated, because no running server on this machine uses that key file\n"
            "  " GOES_ON ", on a machine that runs a server",
            c->cluster.key_file);
}

/* A server that does not answer learns of the revocation from the next server that it calls. */
static void revoke_old_key(const struct change *c)
{
    const struct keys keys = {.first = c->keys.first};
    struct slice metas = c->status->metas.raw, targets = c->status->targets.raw;
    struct server s;
    while (next_connected(&metas, &targets, &s)) {
        struct err_text why = {""};
        if (give_keys(&s, &keys, false, &why) != 0)
            (void)fprintf(
                stderr, "%s (%s) does not respond; it will revoke the old key when it reconnects\n",
                s.name, s.address);
    }
}

/* ---- the clients ---- */

/* Waits until the clients have their new keys. One that was not connected at the start gets its key
 * in the next run. Only the operator may decide to continue without it. */
static void wait_for_clients(const struct change *c, bool asks)
{
    uint64_t end_ms = loop_now_ms() + CLIENTS_MS;
    struct bytes *bytes = scratch_bytes();
    struct msg_status_r now;
    struct err_text why = {""};
    do {
        (void)usleep(POLL_US);
        bytes_clear(bytes);
        int status = status_fetch(c->client, bytes, &now, &why);
        if (status != 0)
            die_of(status, "no leader responds (%s); " GOES_ON, why.text);
        if (now.term != c->status->term)
            die(EXIT_NO_LEADER,
                "the leader changed while the clients were getting their keys; " GOES_ON);
        if (now.clients_behind == 0)
            return;
    } while (loop_now_ms() < end_ms);
    const char *behind =
        fmt("%u %s new key", now.clients_behind,
            text_plural(now.clients_behind, "client mount or tool has not received its",
                        "client mounts or tools have not received their"));
    if (!asks || !confirm_on_terminal(
                     fmt("%s, and would have to join again. Revoke the old key anyway?", behind)))
        die(EXIT_PARTIAL,
            "%s; " GOES_ON "\n"
            "  to continue without a silent client, see cairn client ls and cairn client evict",
            behind);
}

/* ---- the command ---- */

static void wipe_keys(void *keys)
{
    OPENSSL_cleanse(keys, sizeof(struct keys));
}

/* Makes the new key, or takes that of an unfinished earlier run. */
static void find_keys(struct change *c, const char *cluster)
{
    struct err_text why = {""};
    scratch_defer(wipe_keys, &c->keys);
    die_if_error(client_cluster_parse(cluster, &c->cluster, &why), &why);
    die_if_error(keys_read(c->cluster.key_file, &c->keys, &why), &why);
    if (!key_is_server(&c->keys.first))
        die(EXIT_NOT_ALLOWED, "only a server can change the key");
    c->is_resumed = !uuid_is_zero(&c->keys.second.mark);
    if (!c->is_resumed)
        c->keys = (struct keys){.first = key_make_next(&c->keys.first), .second = c->keys.first};
}

static int run_key_change(const struct arguments *a)
{
    const char *cluster = command_cluster(a);
    struct change *c = scratch(sizeof *c);
    c->has_clients = !option_given(a, "no-clients");
    find_keys(c, cluster);
    c->client = open_admin(cluster);
    c->status = status_or_die(c->client);
    review_hosts(c);
    confirm_harm(consent_of(a), "Each of these hosts will get the new key, so continue only if you "
                                "trust all of them. Any other host must join again.");

    uint64_t begun_ms = loop_now_ms();
    spread_new_key(c);
    if (c->has_clients)
        wait_for_clients(c, consent_of(a) == CONSENT_ASK);
    revoke_old_key(c);
    (void)printf("The key was changed, and the old key is no longer valid (took %s).\n",
                 fmt_duration(loop_now_ms() - begun_ms));
    if (c->is_resumed)
        (void)printf("This run completed an earlier key change. Hosts that got the key in that run "
                     "still have it.\n"
                     "  to lock one of them out, run the command again\n");
    return EXIT_GOOD;
}

const struct command command_key_change = {
    .name = "change",
    .run = run_key_change,
    .usage = "[--no-clients] [--yes]",
    .summary = "replace the key on all servers and clients while the cluster runs",
    .harm = "lock hosts out",
    .examples = "sudo cairn key change\n"
                "sudo cairn key change --no-clients   # after the theft of a server\n",
    .options = {OPTION_CLUSTER,
                {"no-clients", 0, OPTION_SWITCH, NULL,
                 "do not give clients the new key; all of them must join again"},
                OPTIONS_HARM},
};
