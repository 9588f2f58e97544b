/* The leader's checks for mirrors (docs/internals/mirror.md): what the cluster's role forbids, and
 * what the two kinds of mirror keys may do with snapshots. */
#include "metaserver/daemon.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/freezing.h"
#include "metaserver/sessions/sessions.h"

#include "common/base/banned.h"

/* The rights of the sender's key; 0 for a server's. */
static uint8_t key_rights(struct metaserver *m, const struct rpc_request *request)
{
    struct fs_client key;
    return request->remote->has_client_key &&
                   fs_find_client(meta_view(m), &request->remote->identity.client, &key) == 0
               ? key.rights
               : 0;
}

/* ---- the role ---- */

/* Half a round must not pass for a backup. Tools without a cache still check and locate files. */
static int check_open(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    struct msg_meta_open ask;
    struct fs_session s;
    if (decode_meta_open(request->body, &ask) != 0 || inode_is_snapped(ask.inode) ||
        fs_site(meta_view(m)).role != SITE_STANDBY ||
        fs_next_session(meta_view(m), ask.caller.session - 1, &s) != 0 || !s.keeps)
        return 0;
    return err_set(ERR_ACCESS, why, "this cluster is a standby; read its files below " SNAP_DIR);
}

/* A standby's admin still chooses its replicas and disks. */
int mirrors_check_session(struct metaserver *m, const struct rpc_request *request,
                          const struct request_needs *needs, struct err_text *why)
{
    uint8_t rights;
    uint64_t root;
    if (!msg_names_session(request->code) || !sessions_rights(m, request, &rights, &root) ||
        !(rights & CLIENT_READ_ONLY))
        return 0;
    if ((needs->rights & RIGHT_WRITE) && request->code != MSG_meta_set_copies)
        return err_set(ERR_READ_ONLY, why,
                       "this cluster is not a primary; see: cairn mirror status");
    return request->code == MSG_meta_open ? check_open(m, request, why) : 0;
}

/* ---- mirror keys ---- */

/* The field is the first one, and the request owns its body. */
void mirrors_on_standby(struct metaserver *m, struct rpc_request *take_request)
{
    if (key_rights(m, take_request) != RIGHTS_OF_STANDBY || take_request->body.size < UUID_SIZE) {
        rpc_reply_error(take_request, -ERR_REFUSED,
                        "this needs a key from: cairn client add NAME --mirror", NULL);
        return;
    }
    memcpy((void *)(uintptr_t)take_request->body.data, take_request->remote->identity.client.bytes,
           UUID_SIZE);
    changes_on_request(m, take_request);
}

void mirrors_on_progress(struct metaserver *m, struct rpc_request *take_request)
{
    if (key_rights(m, take_request) == RIGHTS_OF_RECEIVER)
        changes_on_request(m, take_request);
    else
        rpc_reply_error(take_request, -ERR_REFUSED, "only the mirror service reports this", NULL);
}

/* A standby takes snapshots with its own tokens. The receiver takes those of the schedule. */
static bool may_take(struct metaserver *m, const struct rpc_request *request,
                     const struct msg_snapshot_create *ask)
{
    switch (key_rights(m, request)) {
    case RIGHTS_OF_STANDBY:
        return token_is_of(ask->token, &request->remote->identity.client);
    case RIGHTS_OF_RECEIVER:
        return ask->token == 0 && fs_site(meta_view(m)).role == SITE_STANDBY;
    default:
        return !token_is_mirrors(ask->token);
    }
}

void mirrors_on_snapshot_create(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_snapshot_create ask;
    if (decode_snapshot_create(take_request->body, &ask) == 0 && !may_take(m, take_request, &ask))
        rpc_reply_error(take_request, -ERR_REFUSED, "this key cannot take such a snapshot", NULL);
    else
        freezing_on_snapshot(m, take_request);
}

void mirrors_on_snapshot_remove(struct metaserver *m, struct rpc_request *take_request)
{
    const struct rpc_remote *remote = take_request->remote;
    struct msg_snapshot_remove ask = {.number = 0};
    struct fs_snapshot s;
    (void)decode_snapshot_remove(take_request->body, &ask);
    if (!remote->has_client_key)
        changes_on_request(m, take_request);
    else if (key_rights(m, take_request) == RIGHTS_OF_STANDBY &&
             snapshot_get(meta_view(m), ask.number, &s) != 0) /* it may be taken later */
        rpc_answer(take_request, MESSAGE(done_r));
    else if (key_rights(m, take_request) == RIGHTS_OF_STANDBY &&
             token_is_of(s.token, &remote->identity.client))
        changes_on_request(m, take_request);
    else
        rpc_reply_error(take_request, -ERR_REFUSED, "this key cannot remove that snapshot", NULL);
}
