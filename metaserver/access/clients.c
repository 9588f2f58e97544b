/* Clients, the hosts with a key of their own: checks their requests against their rights, and lists
 * them and their sessions. */
#include "metaserver/access/clients.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/key.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/visits.h"
#include "metaserver/targets/exports.h"
#include "metaserver/targets/last_figures.h"
#include "metaserver/targets/targets.h"

#define ON_A_SERVER "to get a new key, run on a server: sudo cairn client add NAME"

/* ---- rights ---- */

/* The sender's rights and export root. -ERR_NO_SESSION. -ERR_REFUSED: its key is revoked.
 * -ERR_NOT_LEADER: this node may not have applied the client's entry yet. */
static int find_rights(struct metaserver *m, const struct rpc_request *request, uint8_t *ret_rights,
                       uint64_t *ret_root, struct err_text *why)
{
    struct fs_client client;
    if (msg_names_session(request->code)) /* any node but a ready leader refuses these later */
        return !meta_is_ready(m) || sessions_rights(m, request, ret_rights, ret_root)
                   ? 0
                   : -ERR_NO_SESSION;
    int status = fs_find_client(meta_view(m), &request->remote->identity.client, &client);
    if (status == -ERR_NO_ENTRY && !meta_is_ready(m))
        return -ERR_NOT_LEADER;
    if (status == -ERR_NO_ENTRY)
        return err_set(ERR_REFUSED, why, "the key of this host was revoked; " ON_A_SERVER);
    if (status == 0) {
        *ret_rights = client.rights;
        *ret_root = client.root;
    }
    return status;
}

/* The state machine knows the export of a snapshot (view_enter). */
static bool is_within(void *arg, uint64_t *inode)
{
    return inode_is_snapped(*inode) || export_of(*inode) == *(const uint16_t *)arg;
}

/* Confines a client to its export (S23). */
static int check_dir(const struct rpc_request *request, const struct request_needs *needs,
                     uint64_t root)
{
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    uint16_t export_id = export_of(root);
    if ((needs->rights & RIGHT_ALL_EXPORTS) || needs->leaves == root)
        return -ERR_REFUSED;
    if (needs->names_no_inode)
        return 0;
    int status = msg_each_inode(request->code, request->body, is_within, &export_id, NULL);
    while (status == 0 && rec_change_next(&changes, &change))
        status = msg_each_inode(change.code, change.body, is_within, &export_id, NULL);
    return status;
}

static int check_watcher(const struct request_needs *needs, uint8_t rights, struct err_text *why)
{
    if ((needs->rights & RIGHT_NAMES) && !(rights & CLIENT_NAMES))
        return err_set(
            ERR_REFUSED, why,
            "this key is not allowed to see file names, because it was created without --names");
    if (needs->rights & RIGHT_OR_WATCH)
        return 0;
    return err_set(ERR_REFUSED, why,
                   "this key is for monitoring only (--watch); run the command on a server");
}

/* Maps root to the user `nobody` (S20). This must run before any code reads the caller. */
static int squash_root(const struct rpc_request *request, const struct request_needs *needs,
                       struct err_text *why)
{
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    if (msg_has_caller(request->code)) /* in place: the request owns its body */
        caller_squash_root((uint8_t *)(uintptr_t)request->body.data, request->body.size);
    while (rec_change_next(&changes, &change))
        caller_squash_root((uint8_t *)(uintptr_t)change.body.data, change.body.size);
    if (needs->rights & RIGHT_ROOT)
        return err_set(ERR_PERMISSION, why,
                       "root on this host is mapped to nobody (--squash-root)");
    return 0;
}

static bool sets_id(struct metaserver *m, const struct request_needs *needs)
{
    struct wire_attr attr;
    return (needs->mode & (S_ISUID | S_ISGID)) &&
           !(needs->mode_of && fs_get_attr(meta_view(m), needs->mode_of, &attr) == 0 &&
             S_ISDIR(attr.mode));
}

/* Makes each caller the key's one user (S38). The leader tells such a mount to queue no changes. */
static int act_as(struct metaserver *m, const struct rpc_request *request,
                  const struct request_needs *needs, struct err_text *why)
{
    struct fs_client c;
    if (fs_find_client(meta_view(m), &request->remote->identity.client, &c) != 0)
        return -ERR_NO_SESSION;
    if (msg_has_caller(request->code))
        caller_become((uint8_t *)(uintptr_t)request->body.data, request->body.size, c.as_uid,
                      c.as_gid);
    if (request->code == MSG_meta_many || sets_id(m, needs) ||
        (needs->job_uid != 0 && needs->job_uid != c.as_uid))
        return err_set(ERR_PERMISSION, why, "this host can act only as user %u (--as)", c.as_uid);
    return 0;
}

struct fs_client clients_key_of(struct metaserver *m, const struct rpc_request *request)
{
    struct fs_client key;
    return request->remote->has_client_key &&
                   fs_find_client(meta_view(m), &request->remote->identity.client, &key) == 0
               ? key
               : (struct fs_client){.rights = 0};
}

/* True if the request is one of the few that a special key may send beyond its other rights. */
static bool is_excepted(struct metaserver *m, const struct rpc_request *request,
                        const struct request_needs *needs)
{
    if (!(needs->rights & (RIGHT_OR_MIRROR | RIGHT_OR_VOLUMES | RIGHT_OR_RECEIVER)))
        return false;
    struct fs_client key = clients_key_of(m, request);
    if (key.rights == RIGHTS_OF_RECEIVER && (needs->rights & RIGHT_OR_RECEIVER))
        return fs_site(meta_view(m)).role == SITE_STANDBY;
    if (key.rights & CLIENT_MIRROR)
        return (needs->rights & RIGHT_OR_MIRROR) &&
               !((key.rights & CLIENT_READ_ONLY) && (needs->rights & RIGHT_WRITE));
    return (key.rights & CLIENT_VOLUMES) && (needs->rights & RIGHT_OR_VOLUMES) &&
           check_dir(request, needs, key.root) == 0 &&
           (needs->disks == 0 ||
            fs_export_has_class(meta_view(m), export_of(key.root), needs->disks - 1u)) &&
           (needs->volume == 0 ||
            (export_of(needs->volume) == export_of(key.root) && needs->volume != key.root));
}

static int judge(struct metaserver *m, const struct rpc_request *request,
                 const struct request_needs *needs, struct err_text *why)
{
    struct uuid joins_as;
    uint64_t end_s, root = 0;
    uint8_t rights = 0;
    bool is_joiner = key_is_joiner(&request->remote->identity.client, &joins_as, &end_s);
    if (is_joiner != ((needs->rights & RIGHT_JOIN) != 0))
        return err_set(ERR_REFUSED, why,
                       is_joiner ? "a join line is valid only for cairn join"
                                 : "this host is a client; to make it a server, run on an existing "
                                   "server: sudo cairn token");
    if (is_joiner || is_excepted(m, request, needs))
        return 0;
    if (needs->rights & RIGHT_SERVER)
        return err_set(ERR_REFUSED, why,
                       "only a server can create keys, copy the metadata, or discard snapshots and "
                       "data; run this on a server");
    int status = find_rights(m, request, &rights, &root, why);
    if (status == 0 && (rights & CLIENT_WATCH))
        return check_watcher(needs, rights, why);
    if (status == 0 && !(rights & CLIENT_ADMIN) && (needs->rights & RIGHT_ADMIN))
        return err_set(ERR_REFUSED, why,
                       "this host's key has no admin rights: run the command on a server, or on a "
                       "host that was added with --admin");
    if (status == 0 && (rights & CLIENT_READ_ONLY) && (needs->rights & RIGHT_WRITE))
        return err_set(ERR_READ_ONLY, why, "%s",
                       fs_site(meta_view(m)).role == SITE_PRIMARY
                           ? "this host's key is read-only"
                           : "this cluster is not a primary");
    if (status == 0 && root != 0)
        status = check_dir(request, needs, root);
    if (status == 0 && (rights & CLIENT_SQUASH_ROOT))
        status = squash_root(request, needs, why);
    if (status == 0 && (rights & CLIENT_AS))
        status = act_as(m, request, needs, why);
    if (status == -ERR_REFUSED && why->text[0] == '\0')
        (void)err_set(
            ERR_REFUSED, why,
            "this host's key is restricted to an export, and this request is outside that export");
    return status;
}

bool clients_know(void *arg, const struct uuid *client)
{
    struct metaserver *m = arg;
    struct fs_client row;
    return m->driver && fs_find_client(meta_view(m), client, &row) == 0;
}

void clients_on_throttled(struct metaserver *m, const struct rpc_remote *remote)
{
    struct fs_client row;
    if (m->driver && fs_find_client(meta_view(m), &remote->identity.client, &row) == 0)
        log_warn(
            "client.throttled",
            "client=%s peer=%s: it sends so many requests that it must yield to other clients; "
            "run fewer jobs in parallel with this key",
            row.name, remote->address);
}

bool clients_admit(struct metaserver *m, struct rpc_request *request,
                   const struct request_needs *needs)
{
    struct err_text why = {""};
    int status = judge(m, request, needs, &why);
    if (status == -ERR_NOT_LEADER)
        meta_refuse(m, request);
    else if (status != 0)
        rpc_reply_error(request, status, why.text, NULL);
    return status == 0;
}

uint64_t clients_ownership(struct metaserver *m, const struct rpc_request *request,
                           uint64_t claimed)
{
    struct fs_client c;
    uint32_t uid = ownership_id(claimed, OWNER_USER), gid = ownership_id(claimed, OWNER_GROUP);
    if (!request->remote->has_client_key ||
        fs_find_client(meta_view(m), &request->remote->identity.client, &c) != 0)
        return claimed;
    if (c.rights & CLIENT_AS)
        return ownership_of(c.as_uid, c.as_gid);
    return c.rights & CLIENT_SQUASH_ROOT
               ? ownership_of(uid ? uid : ID_NOBODY, gid ? gid : ID_NOBODY)
               : claimed;
}

int clients_key(struct metaserver *m, const struct rpc_request *request, const struct key *server,
                struct key *ret_key, struct err_text *why)
{
    struct fs_client client;
    struct uuid joins_as;
    uint64_t end_s;
    *ret_key = *server;
    if (!request->remote->has_client_key ||
        !key_is_joiner(&request->remote->identity.client, &joins_as, &end_s) ||
        !uuid_is_custom(&joins_as))
        return 0;
    if (fs_find_client(meta_view(m), &joins_as, &client) != 0)
        return err_set(ERR_REFUSED, why, "this client was removed from the cluster; " ON_A_SERVER);
    *ret_key = key_of_client(server, &joins_as);
    return 0;
}

/* The root is the first field, and the request owns its body. */
void clients_on_volume_set(struct metaserver *m, struct rpc_request *take_request)
{
    struct fs_client key = clients_key_of(m, take_request);
    if (key.rights != CLIENT_VOLUMES || take_request->body.size < sizeof key.root) {
        rpc_reply_error(take_request, -ERR_REFUSED,
                        "this needs a key from: cairn client add NAME --only DIR --volumes", NULL);
        return;
    }
    store_u64((uint8_t *)(uintptr_t)take_request->body.data, key.root);
    changes_on_request(m, take_request);
}

/* ---- lists ---- */

void clients_on_list(struct metaserver *m, struct rpc_request *take_request)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct msg_client_list_r r = {.targets = 0};
    struct fs_client row;
    struct bytes rows = {0}; /* rows: struct fs_client each */
    unsigned count = 0;
    for (; fs_next_client(meta_view(m), count ? &row.id : NULL, &row) == 0; count++) {
        visits_update(m, &row);
        bytes_append(&rows, &row, sizeof row);
    }
    bool is_partial = last_figures_any_is_away(m);
    struct rec_client_info *items = xcalloc(count + 1, sizeof *items);
    for (unsigned i = 0; i < count; i++) {
        const struct fs_client *c = (const struct fs_client *)(const void *)rows.data + i;
        items[i] = (struct rec_client_info){.client = c->id,
                                            .name = slice_str(c->name),
                                            .rights = c->rights,
                                            .path = slice_str(c->path),
                                            .sessions = c->sessions,
                                            .added_ns = c->added_ns,
                                            .seen_ns = c->seen_ns,
                                            .as_uid = c->as_uid,
                                            .as_gid = c->as_gid,
                                            .release = slice_str(c->program.release),
                                            .level_max = c->program.level_max,
                                            .is_refused = c->is_refused,
                                            .root = c->root,
                                            .space = c->space,
                                            .space_used = exports_used(m, export_of(c->root)),
                                            .is_space_partial = is_partial && c->root != 0};
    }
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target_report *h = targets_report(m, t->targets[i].id);
        bool is_up = t->targets[i].state == TARGET_UP;
        r.targets += is_up;
        r.targets_told += is_up && h && h->index_seen >= m->allowlist_index;
    }
    r.clients = (struct wire_list){.count = count, .items = items};
    rpc_answer(take_request, MESSAGE_OF(client_list_r, &r));
    bytes_release(&rows);
    free(items);
}

void clients_on_sessions(struct metaserver *m, struct rpc_request *take_request)
{
    struct fs_session row = {.id = 0};
    struct bytes rows = {0};
    uint32_t count = 0;
    for (; fs_next_session(meta_view(m), row.id, &row) == 0; count++) {
        struct fs_client client;
        bool has_key = fs_find_client(meta_view(m), &row.owner, &client) == 0;
        struct rec_session_info info = {.session = row.id,
                                        .owner = row.owner,
                                        .name = slice_str(row.name),
                                        .mount = slice_str(row.mount),
                                        .client = slice_str(has_key ? client.name : ""),
                                        .heard_ms = UINT32_MAX};
        sessions_describe(m, &info);
        put_rec_session_info(&rows, &info);
    }
    rpc_answer(take_request,
               MESSAGE(session_list_r, .sessions = {.count = count, .raw = bytes_slice(&rows)},
                       .term = m->leader_term, .total = sessions_load(m)));
    bytes_release(&rows);
}
