/* Who may ask for what: each kind of message to a running cluster, with each kind of key. Prints a
 * table; one that differs from what is expected is the test's failure (t0045-who-may-what.sh).
 *
 * who-may DIRECTORY-OF-CLUSTER CHUNKSERVER. A body of zeros is a message without contents: an
 * admitted caller learns what is wrong with it, any other only why it is refused. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/wire/owners.h"
#include "common/base/check.h"
#include "client/api/client.h"
#include "common/net/loop.h"
#include "common/net/rpc_client.h"
#include "common/net/tls.h"
#include "common/wire/codec.h"
#include "common/wire/mirror.h"
#include "common/wire/volumes.h"

enum { BODY_SIZE = 512, CALL_MS = 5000, LINE_S = 3600, ALIVE_MS = 5000 };

static struct client_cluster cluster;
static const char *chunkserver;

/* ---- one question ---- */

struct answer {
    struct loop *loop;
    int status;
    uint16_t code;
    char detail[240];
    struct bytes body;
};

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct answer *a = arg;
    a->status = reply->status;
    a->code = reply->code;
    (void)snprintf(a->detail, sizeof a->detail, "%s", reply->status ? reply->detail : "");
    bytes_clear(&a->body);
    bytes_append(&a->body, reply->body.data, reply->body.size);
    loop_stop(a->loop);
}

static void ask_at(const char *address, const struct key *key, uint8_t role, uint16_t code,
                   struct slice body, struct answer *a)
{
    struct rpc_identity who = {.role = role, .tls = key ? tls_create(key) : NULL};
    struct rpc_peer_options options = {.address = address, .identity = &who};
    a->loop = loop_create();
    struct rpc_peer *peer = rpc_peer_create(a->loop, &options);
    struct rpc_call_options call = {
        .code = code, .body = body, .deadline_ms = loop_now_ms() + CALL_MS};
    (void)rpc_call(peer, &call, on_reply, a);
    loop_run(a->loop);
    rpc_peer_destroy(peer);
    tls_destroy(who.tls);
    loop_destroy(a->loop);
}

/* The metaserver that leads, or the chunkserver. */
static void ask(const struct key *key, uint8_t role, uint16_t code, struct slice body,
                struct answer *a)
{
    if (msg_served_by(code) == SERVED_BY_CHUNK) {
        ask_at(chunkserver, key, role, code, body, a);
        return;
    }
    for (unsigned i = 0; i < cluster.count; i++) {
        ask_at(cluster.address[i], key, role, code, body, a);
        if (a->status != -ERR_NOT_LEADER)
            return;
    }
}

/* ---- the clients ---- */

#define DO(a, key, role, name, ...)                                                            \
    do {                                                                                       \
        struct bytes body_ = {0};                                                              \
        encode_##name(&body_, &(struct msg_##name){__VA_ARGS__});                              \
        ask((key), (role), MSG_##name, bytes_slice(&body_), (a));                              \
        bytes_release(&body_);                                                                 \
        if ((a)->status != 0)                                                                  \
            (void)fprintf(stderr, "# %s: %s %s\n", #name, err_name((a)->status), (a)->detail); \
    } while (0)

/* `dir`: of the root; "" = all. */
static struct key add_client(const char *name, uint8_t rights, const char *dir)
{
    struct answer a = {0};
    struct uuid id = key_client_make();
    DO(&a, &cluster.key, ROLE_ADMIN, client_add, .client = id, .name = slice_str(name),
       .rights = rights, .path = slice_str(dir), .parent = ROOT_INODE, .dir = slice_str(dir));
    CHECK(a.status == 0);
    bytes_release(&a.body);
    return key_of_client(&cluster.key, &id);
}

static uint64_t open_session(const struct key *key)
{
    struct answer a = {0};
    struct msg_session_open_r r;
    DO(&a, key, ROLE_CLIENT, session_open, .client = uuid_make(), .name = slice_str("who-may"),
       .mount = slice_str(""), .owner = key->client);
    CHECK(a.status == 0 && decode_session_open_r(bytes_slice(&a.body), &r) == 0);
    bytes_release(&a.body);
    return r.session;
}

/* ---- the table ---- */

struct who {
    const char *name;
    struct key key;
    uint64_t session; /* that it names */
    bool is_own;      /* and that ends with a session_close */
};

static void encode(const struct who *who, uint16_t code, struct bytes *out)
{
    static const uint8_t zeros[BODY_SIZE];
    uint8_t session[8];
    bytes_clear(out);
    if (code == MSG_session_open)
        encode_session_open(out, &(struct msg_session_open){.client = uuid_make(),
                                                            .name = slice_str("who-may"),
                                                            .mount = slice_str(""),
                                                            .owner = who->key.client});
    else if (code == MSG_chunk_write)
        encode_chunk_write(out, &(struct msg_chunk_write){.session = who->session});
    else if (code == MSG_chunk_read)
        encode_chunk_read(out, &(struct msg_chunk_read){.session = who->session});
    else if (code == MSG_cold_read)
        encode_cold_read(out, &(struct msg_cold_read){.session = who->session});
    else if (code == MSG_chunk_change)
        encode_chunk_change(out, &(struct msg_chunk_change){.session = who->session});
    else if (code == MSG_chunk_suspect)
        encode_chunk_suspect(out, &(struct msg_chunk_suspect){.session = who->session});
    else if (code == MSG_chunk_cow)
        encode_chunk_cow(out, &(struct msg_chunk_cow){.session = who->session});
    else if (msg_names_session(code)) {
        store_u64(session, who->session);
        bytes_append(out, session, sizeof session);
    }
    while (msg_level(code, bytes_slice(out)) < 0 && out->size < BODY_SIZE)
        bytes_append(out, zeros, 1); /* zeros are an empty text, an empty list, inode 0 */
    CHECK(out->size < BODY_SIZE);
}

/* 'y': it is served, in one of the roles that it may claim. '-': it is told why not. '!': it is
 * told more, or nothing. */
static char try(struct who *who, uint16_t code)
{
    struct answer a = {0};
    struct bytes body = {0};
    struct msg_error_r error;
    char result = '-';
    for (uint8_t role = ROLE_CLIENT; result == '-' && role <= ROLE_CHUNK; role++) {
        encode(who, code, &body);
        ask(&who->key, role, code, bytes_slice(&body), &a);
        bool lacks_right = a.status == -ERR_PERMISSION && strstr(a.detail, "key");
        bool is_refused = lacks_right || a.status == -ERR_REFUSED ||
                          a.status == -ERR_WRONG_CLUSTER || a.status == -ERR_NO_SESSION ||
                          a.status == -ERR_READ_ONLY;
        if (!is_refused)
            result = 'y';
        else if (a.detail[0] == '\0' ||
                 (a.body.size > 0 &&
                  (decode_error_r(bytes_slice(&a.body), &error) != 0 || error.leader.size > 0)))
            result = '!';
    }
    if (code == MSG_session_close && who->is_own && result == 'y')
        who->session = open_session(&who->key);
    bytes_release(&body);
    bytes_release(&a.body);
    return result;
}

/* On a busy machine the table takes longer than a silent session lives. */
static void stay_alive(struct who *all, unsigned count, uint64_t *heard_ms)
{
    if (loop_now_ms() < *heard_ms + ALIVE_MS)
        return;
    for (unsigned i = 0; i < count; i++)
        if (all[i].is_own)
            (void)try(&all[i], MSG_session_alive);
    *heard_ms = loop_now_ms();
}

static void print_table(struct who *all, unsigned count)
{
    uint64_t heard_ms = 0;
    (void)printf("\n%-18s", "");
    for (unsigned i = 0; i < count; i++)
        (void)printf("%11s", all[i].name);
    (void)putchar('\n');
    for (uint16_t code = msg_next_code(0); code != 0; code = msg_next_code(code)) {
        bool is_request =
            msg_served_by(code) != SERVED_BY_REPLY && msg_served_by(code) != SERVED_BY_LOG;
        if (!is_request || code == MSG_hello || code == MSG_ping || code == MSG_reach)
            continue; /* these end or begin a connection */
        stay_alive(all, count, &heard_ms);
        (void)printf("%-18s", msg_name(code));
        for (unsigned i = 0; i < count; i++)
            (void)printf("%11c", try(&all[i], code));
        (void)putchar('\n');
        (void)fflush(stdout);
    }
}

/* A caller without a valid key is refused before anything else, whatever role it claims. */
static void print_strangers(void)
{
    uint64_t now_s = (uint64_t)time(NULL);
    struct uuid old_line = key_joiner(NULL, now_s - 1), line = key_joiner(NULL, now_s + LINE_S);
    struct key other = key_make(), old = key_of_client(&cluster.key, &old_line),
               changed = key_of_client(&cluster.key, &line);
    changed.client = key_joiner(NULL, now_s + 100 * LINE_S);
    const struct {
        const char *name;
        const struct key *key;
    } all[] = {{"no key", NULL},
               {"another cluster's key", &other},
               {"a line that has ended", &old},
               {"a line with another end", &changed}};
    for (unsigned i = 0; i < sizeof all / sizeof all[0]; i++) {
        struct answer a = {0};
        unsigned served = 0;
        for (unsigned try = 0; try < 8; try++) {
            ask_at(try % 2 ? chunkserver : cluster.address[0], all[i].key,
                   (uint8_t)(ROLE_CLIENT + try / 2), MSG_shard_table, slice_of(NULL, 0), &a);
            served += a.status == 0;
        }
        (void)printf("%-25s%s\n", all[i].name, served ? "SERVED" : err_name(a.status));
        bytes_release(&a.body);
    }
}

/* Each of many changes in one message is looked at. */
static void print_hidden(const struct who *who)
{
    struct answer a = {0};
    struct bytes hidden = {0}, body = {0};
    encode_meta_setattr(&hidden, &(struct msg_meta_setattr){.inode = ROOT_INODE});
    struct rec_change change = {.code = MSG_meta_setattr, .body = bytes_slice(&hidden)};
    encode_meta_many(&body, &(struct msg_meta_many){.caller = {.session = who->session},
                                                    .changes = {.count = 1, .items = &change}});
    ask(&who->key, ROLE_CLIENT, MSG_meta_many, bytes_slice(&body), &a);
    (void)printf("%-25s%s\n", "outside, among many", a.status ? err_name(a.status) : "SERVED");
    bytes_release(&hidden);
    bytes_release(&body);
    struct rec_owner_name name = {.owner = owner_of(0, OWNER_USER, 1501), .name = slice_str("eve")};
    encode_owner_names_report(
        &body, &(struct msg_owner_names_report){.names = {.count = 1, .items = &name}});
    ask(&who->key, ROLE_CLIENT, MSG_owner_names_report, bytes_slice(&body), &a);
    (void)printf("%-25s%s\n", "outside, a user's name", a.status ? err_name(a.status) : "SERVED");
    bytes_release(&body);
    bytes_release(&a.body);
}

static void print_snapshot(const char *title, const struct key *key, uint64_t dir, const char *name,
                           uint64_t token)
{
    struct answer made = {0}, listed = {0};
    DO(&made, key, ROLE_CLIENT, snapshot_create, .dir = dir, .name = slice_str(name),
       .token = token);
    DO(&listed, key, ROLE_CLIENT, snapshot_list, .dir = dir);
    (void)printf("%-25s%s, list %s\n", title, made.status ? err_name(made.status) : "SERVED",
                 listed.status ? err_name(listed.status) : "SERVED");
    bytes_release(&made.body);
    bytes_release(&listed.body);
}

static uint64_t make_volume(const struct key *key)
{
    struct answer a = {0};
    struct msg_volume_set_r r = {.dir = 0};
    DO(&a, key, ROLE_CLIENT, volume_set, .root = ROOT_INODE, .name = slice_str("v"), .bytes = 1,
       .creates = 1);
    (void)decode_volume_set_r(bytes_slice(&a.body), &r);
    bytes_release(&a.body);
    return r.dir;
}

/* The snapshots that a --volumes key asks for. */
static void print_volumes(const struct key *key)
{
    struct key other = add_client("other-volumes", CLIENT_VOLUMES, "other");
    uint64_t own = make_volume(key);
    print_snapshot("outside all exports", key, ROOT_INODE, "csi-a", SNAPSHOT_VOLUME);
    print_snapshot("of another export", key, make_volume(&other), "csi-a", SNAPSHOT_VOLUME);
    print_snapshot("with a schedule's name", key, own, "auto-a", SNAPSHOT_VOLUME);
    print_snapshot("with a schedule's token", key, own, "csi-a", 0);
}

/* M14: the snapshots that the keys of a mirror ask for at a primary. */
static void print_mirror(const struct key *standby, const struct key *receiver)
{
    uint64_t own = mirror_token(&standby->client, 1);
    print_snapshot("standby: schedule's name", standby, ROOT_INODE, "auto-a", own);
    print_snapshot("standby: volume's name", standby, ROOT_INODE, "csi-a", own);
    print_snapshot("standby: token 0", standby, ROOT_INODE, "mirror-a", 0);
    print_snapshot("standby: another's token", standby, ROOT_INODE, "mirror-a",
                   mirror_token(&receiver->client, 1));
    print_snapshot("receiver at a primary", receiver, ROOT_INODE, "auto-a", SNAPSHOT_RECEIVED);
}

int main(int argc, char **argv)
{
    struct err_text why = {""};
    struct answer a = {0};
    if (argc != 3 || client_cluster_parse(argv[1], &cluster, &why) != 0)
        return fprintf(stderr, "who-may: %s\n", why.text), 2;
    chunkserver = argv[2];
    uint64_t now_s = (uint64_t)time(NULL);
    struct uuid line = key_joiner(NULL, now_s + LINE_S);
    struct who all[] = {
        {.name = "line", .key = key_of_client(&cluster.key, &line)},
        {.name = "gone", .key = add_client("gone", CLIENT_ADMIN, "")},
        {.name = "foreign", .key = add_client("foreign", 0, "")},
        {.name = "export", .key = add_client("export", 0, "one")},
        {.name = "read-only", .key = add_client("read-only", CLIENT_READ_ONLY, "")},
        {.name = "client", .key = add_client("client", 0, "")},
        {.name = "admin", .key = add_client("admin", CLIENT_ADMIN, "")},
        {.name = "watch", .key = add_client("watch", CLIENT_WATCH, "")},
        {.name = "standby", .key = add_client("standby", RIGHTS_OF_STANDBY, "")},
        {.name = "volumes", .key = add_client("volumes", CLIENT_VOLUMES, "k8s")},
        {.name = "names", .key = add_client("names", CLIENT_WATCH | CLIENT_NAMES, "")},
        {.name = "receiver", .key = add_client("receiver", RIGHTS_OF_RECEIVER, "")}};
    for (unsigned i = 1; i < sizeof all / sizeof *all; i++) {
        if (i == 7 || i == 10) /* "watch" and "names" get no session */
            continue;
        all[i].session = open_session(&all[i].key);
        all[i].is_own = i > 2; /* not "foreign" */
    }
    all[0].session = all[2].session = all[5].session; /* another's */
    all[7].session = all[10].session = all[6].session;
    DO(&a, &cluster.key, ROLE_ADMIN, client_remove, .client = all[1].key.client);
    bytes_release(&a.body);
    print_strangers();
    print_hidden(&all[3]);
    print_volumes(&all[9].key);
    print_mirror(&all[8].key, &all[11].key);
    print_table(all, sizeof all / sizeof all[0]);
    return 0;
}
