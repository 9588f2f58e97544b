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
#include "admin/requests/admin.h"

#include "common/base/banned.h"

enum {
    CALL_MS = 30000,     /* a busy disk reads a whole chunk in this time */
    PATIENCE_MS = 15000, /* a lease, an election and a short resync */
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
