/* Sends requests directly to the targets of a cluster (disks.h). It keeps a copy of the shard
 * table, and a connection to each target that it has asked. A request runs a private event loop
 * until the reply has come.
 *
 * disks_persist repeats an attempt with newer tables, for PATIENCE_MS. Once that has been in
 * vain, `is_impatient` stays set. Later attempts then get only two tries, and a target whose
 * last call got no answer is not asked again. So a dead server delays a check of all files only
 * once. */
#include "admin/check/disks.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "common/net/tls.h"
#include "common/wire/prim.h"
#include "admin/requests/admin.h"
#include "admin/text/wait_notice.h"

#include "common/base/banned.h"

enum {
    CALL_MS = 30000,     /* a busy disk reads a whole chunk in this time */
    PATIENCE_MS = 15000, /* a lease, an election and a short resync */
    PLANNED_MS = 5000,   /* a dead server must not cost CALL_MS twice */
    PAUSE_MS = 50,
};

struct peer {
    struct rpc_peer *rpc;
    uint64_t incarnation; /* of the process at that address */
    bool is_silent;       /* the last call got no answer */
};

int disks_refresh(struct disks *d)
{
    struct bytes answer = {0};
    struct msg_shard_table_r r;
    int status = admin_ask(d->admin, MESSAGE(shard_table, .since = d->table.version),
                           MSG_shard_table_r, &answer, &d->why);
    if (status == 0 && (decode_shard_table_r(bytes_slice(&answer), &r) != 0 ||
                        shard_table_update(&d->table, &r) != 0))
        status = err_set(ERR_PROTOCOL, &d->why, "cannot read the shard table");
    bytes_release(&answer);
    return status;
}

int disks_borrow(const char *cluster, struct blocking_client *admin, struct blocking_client *files,
                 struct disks *d)
{
    struct client_cluster named;
    *d = (struct disks){.admin = admin, .files = files, .identity = {.role = ROLE_ADMIN}};
    (void)snprintf(d->cluster, sizeof d->cluster, "%s", cluster);
    d->loop = loop_create();
    map_init(&d->peers, 0);
    shard_table_init(&d->table, 0);
    int status = client_cluster_parse(cluster, &named, &d->why);
    if (status != 0)
        return status;
    d->identity.tls = tls_create(&named.key);
    OPENSSL_cleanse(&named.key, sizeof named.key);
    return disks_refresh(d);
}

int disks_open(const char *cluster, struct disks *d)
{
    struct blocking_client *admin;
    int code = connect_admin(cluster, &admin);
    int status = code == EXIT_GOOD ? disks_borrow(cluster, admin, NULL, d) : 0;
    if (status == 0)
        return code;
    disks_close(d);
    return complain(status, "cannot get the shard table from %s (%s)", cluster, d->why.text);
}

static void peer_destroy(struct peer *p)
{
    rpc_peer_destroy(p->rpc);
    free(p);
}

void disks_release(struct disks *d)
{
    MAP_EACH(e, &d->peers)
        peer_destroy(e->value);
    map_release(&d->peers);
    disks_drop_planned(d);
    tls_destroy(d->identity.tls);
    loop_destroy(d->loop);
    shard_table_release(&d->table);
}

void disks_close(struct disks *d)
{
    disks_release(d);
    if (d->files)
        (void)blocking_stop(d->files);
    (void)blocking_stop(d->admin);
}

int disks_files(struct disks *d)
{
    if (d->files || connect_to(d->cluster, &d->files) == EXIT_GOOD)
        return 0;
    return err_set(ERR_NO_SESSION, &d->why, "no session");
}

/* ---- calls ---- */

/* Returns the connection to a target. A target whose process has restarted gets a new one. */
static struct peer *peer_of(struct disks *d, const struct target *t)
{
    struct peer *p = map_get(&d->peers, t->id);
    if (p && p->incarnation == t->incarnation)
        return p;
    if (p)
        peer_destroy(p);
    struct rpc_peer_options options = {
        .address = t->address, .identity = &d->identity, .role = ROLE_CHUNK, .node = t->id};
    p = xcalloc(1, sizeof *p);
    p->rpc = rpc_peer_create(d->loop, &options);
    p->incarnation = t->incarnation;
    (void)map_put(&d->peers, t->id, p);
    return p;
}

/* ---- planned requests ---- */

struct planned {
    bool is_sent;
    struct flight *flight; /* valid while it is under way */
    uint32_t target;
    uint16_t code, answer_code; /* answer_code 0 = it has no answer */
    struct bytes body, answer;
};

/* The planned requests that are under way, either to targets or to the leader. Those to the leader
 * end on the thread of d->admin, while the owner of `d` waits. */
struct flight {
    struct disks *d;
    struct blocking_call *call; /* NULL for targets */
    unsigned count;
};

static struct bytes key_of(uint32_t target, struct wire_message message)
{
    struct bytes key = {0};
    put_u32(&key, target);
    put_u32(&key, message.code);
    message_encode(&key, message);
    return key;
}

static struct planned *find_planned(const struct disks *d, uint32_t target,
                                    struct wire_message message)
{
    struct bytes key = key_of(target, message);
    struct planned *p = map_get_bytes(&d->planned, bytes_slice(&key));
    bytes_release(&key);
    return p;
}

void disks_plan(struct disks *d, uint32_t target, struct wire_message message)
{
    if (find_planned(d, target, message))
        return;
    struct planned *p = xmalloc(sizeof *p);
    struct bytes key = key_of(target, message);
    *p = (struct planned){.target = target, .code = message.code};
    message_encode(&p->body, message);
    (void)map_put_bytes(&d->planned, bytes_slice(&key), p);
    bytes_release(&key);
}

static void flight_count_down(struct flight *f)
{
    if (--f->count > 0)
        return;
    if (f->call)
        blocking_done(f->call, 0);
    else
        loop_stop(f->d->loop);
}

static void on_planned_answer(void *arg, int status, uint16_t code, struct slice body,
                              const char *detail)
{
    struct planned *p = arg;
    (void)detail;
    if (status == 0) {
        p->answer_code = code;
        bytes_append(&p->answer, body.data, body.size);
    }
    flight_count_down(p->flight);
}

static void on_planned_reply(void *arg, struct rpc_reply *reply)
{
    on_planned_answer(arg, reply->status, reply->code, reply->body, "");
}

static void send_to_leader(struct blocking_call *call, struct client *c, void *arg)
{
    struct flight *f = arg;
    f->call = call;
    f->count = 1; /* of this function, since a call may end at once */
    MAP_EACH(e, &f->d->planned) {
        struct planned *p = e->value;
        if (p->is_sent || p->target != DISKS_LEADER)
            continue;
        p->is_sent = true;
        p->flight = f;
        f->count++;
        client_leader_call(c, p->code, bytes_slice(&p->body), on_planned_answer, p);
    }
    flight_count_down(f);
}

/* It skips a silent target, so that only disks_persist waits for that one. */
void disks_send_planned(struct disks *d)
{
    struct flight f = {.d = d};
    bool asks_leader = false;
    MAP_EACH(e, &d->planned) {
        struct planned *p = e->value;
        const struct target *t = shard_table_target(&d->table, p->target);
        asks_leader = asks_leader || (p->target == DISKS_LEADER && !p->is_sent);
        if (p->is_sent || !t || t->state != TARGET_UP || peer_of(d, t)->is_silent)
            continue;
        struct rpc_call_options call = {.code = p->code,
                                        .body = bytes_slice(&p->body),
                                        .deadline_ms = loop_now_ms() + PLANNED_MS};
        p->is_sent = true;
        p->flight = &f;
        f.count++;
        (void)rpc_call(peer_of(d, t)->rpc, &call, on_planned_reply, p);
    }
    if (f.count > 0)
        loop_run(d->loop);
    if (!asks_leader)
        return;
    wait_notice_begin();
    (void)blocking_run(d->admin, send_to_leader, &f);
    wait_notice_end();
}

const struct bytes *disks_peek(const struct disks *d, uint32_t target, struct wire_message message)
{
    const struct planned *p = find_planned(d, target, message);
    return p && p->answer_code != 0 ? &p->answer : NULL;
}

/* Moves a stored answer to `out`, and returns its code; 0 = there is none. A second attempt so gets
 * a new answer. */
static uint16_t take_planned(struct disks *d, uint32_t target, struct wire_message message,
                             struct bytes *out)
{
    struct planned *p = find_planned(d, target, message);
    uint16_t code = p ? p->answer_code : 0;
    if (code == 0)
        return 0;
    bytes_release(out);
    *out = p->answer;
    p->answer = (struct bytes){0};
    p->answer_code = 0;
    return code;
}

void disks_drop_planned(struct disks *d)
{
    MAP_EACH(e, &d->planned) {
        struct planned *p = e->value;
        bytes_release(&p->body);
        bytes_release(&p->answer);
    }
    map_release_and_free(&d->planned);
}

/* ---- single requests ---- */

struct call {
    struct disks *d;
    const struct target *target;
    struct peer *peer;
    struct bytes *out;
    int status;
};

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct call *c = arg;
    /* A refusal normally means that the key is not a server's. But a target also refuses the key
     * of a mirror's round until it has heard of the session, and that is worth a retry. */
    bool is_refused = reply->is_remote && reply->status == -ERR_REFUSED && !c->d->is_of_receiver;
    c->peer->is_silent = reply->status != 0 && !reply->is_remote;
    if (reply->status == 0)
        bytes_append(c->out, reply->body.data, reply->body.size);
    else
        c->status =
            err_set(is_refused ? ERR_PERMISSION : ERR_UNAVAILABLE, &c->d->why, "%s: %s",
                    c->target->name, reply->detail[0] ? reply->detail : err_text(reply->status));
    loop_stop(c->d->loop);
}

int disks_ask(struct disks *d, uint32_t target, struct wire_message message, struct bytes *out)
{
    struct call c = {.d = d, .target = shard_table_target(&d->table, target), .out = out};
    struct bytes body = {0};
    if (take_planned(d, target, message, out) != 0)
        return 0;
    message_encode(&body, message);
    c.peer = c.target && c.target->state == TARGET_UP ? peer_of(d, c.target) : NULL;
    bytes_clear(out);
    if (!c.peer || (c.peer->is_silent && d->is_impatient)) {
        c.status = err_set(ERR_UNAVAILABLE, &d->why, "%s does not answer", disks_name(d, target));
    } else {
        struct rpc_call_options call = {.code = message.code,
                                        .body = bytes_slice(&body),
                                        .deadline_ms = loop_now_ms() + CALL_MS};
        (void)rpc_call(c.peer->rpc, &call, on_reply, &c);
        loop_run(d->loop);
    }
    bytes_release(&body);
    return c.status;
}

int disks_ask_leader(struct disks *d, struct wire_message message, uint16_t wanted,
                     struct bytes *out)
{
    if (take_planned(d, DISKS_LEADER, message, out) == wanted)
        return 0;
    return admin_ask(d->admin, message, wanted, out, &d->why);
}

int disks_persist(struct disks *d, disks_attempt_fn *attempt, void *arg)
{
    uint64_t end_ms = loop_now_ms() + PATIENCE_MS;
    for (unsigned tries = 1;; tries++) {
        int status = attempt(d, arg);
        if (status != -ERR_UNAVAILABLE)
            return status;
        d->is_impatient = d->is_impatient || loop_now_ms() >= end_ms;
        if (tries > 1 && d->is_impatient)
            return status;
        if (tries > 1)
            (void)usleep(PAUSE_MS * 1000);
        status = disks_refresh(d);
        if (status != 0)
            return status;
    }
}

/* ---- the table ---- */

bool disks_chain(const struct disks *d, uint8_t layout, uint32_t shard,
                 struct chain_view *ret_chain)
{
    *ret_chain = shard_table_chain(&d->table, layout, shard);
    const struct target *first =
        ret_chain->reader_count > 0 ? shard_table_target(&d->table, ret_chain->reader[0]) : NULL;
    return first && first->state == TARGET_UP; /* all in-sync targets are up, or none */
}

bool disks_is_whole(const struct disks *d, uint8_t layout, uint32_t shard)
{
    struct chain_view chain;
    if (layout_is_cold(layout))
        return shard_cold_is_whole(shard_table_shard(&d->table, layout, shard), layout);
    return disks_chain(d, layout, shard, &chain) && chain.reader_count >= layout_copies(layout);
}

const char *disks_name(const struct disks *d, uint32_t target)
{
    const struct target *t = shard_table_target(&d->table, target);
    return t ? t->name : "a removed disk";
}
