/* Finds the client key behind a connection or a request, and what follows from that key. rights.c
 * decides what the key may do. */
#include "metaserver/access/clients.h"

#include "common/base/log.h"
#include "metaserver/access/request_edit.h"
#include "metaserver/fs/quotas/owner_names.h"
#include "metaserver/sessions/changes.h"

#include "common/base/banned.h"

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

struct fs_client clients_key_of(struct metaserver *m, const struct rpc_request *request)
{
    const struct rpc_remote *remote = request->remote;
    struct fs_client key;
    if (remote->has_client_key && fs_find_client(meta_view(m), &remote->identity.client, &key) == 0)
        return key;
    return (struct fs_client){.rights = 0};
}

static uint32_t squashed(uint32_t id)
{
    return id == 0 ? ID_NOBODY : id;
}

uint64_t clients_ownership(struct metaserver *m, const struct rpc_request *request,
                           uint64_t claimed)
{
    struct fs_client key = clients_key_of(m, request);
    if (key.rights & CLIENT_AS)
        return ownership_of(key.as_uid, key.as_gid);
    if (key.rights & CLIENT_SQUASH_ROOT)
        return ownership_of(squashed(ownership_id(claimed, OWNER_USER)),
                            squashed(ownership_id(claimed, OWNER_GROUP)));
    return claimed;
}

int clients_key(struct metaserver *m, const struct rpc_request *request, const struct key *server,
                struct key *ret_key, struct err_text *why)
{
    struct fs_client client;
    struct uuid joins_as;
    uint64_t end_s;
    *ret_key = *server;
    /* A join line for a client contains that client's id. Any other sender that may join gets the
     * key of the servers. */
    if (!request->remote->has_client_key ||
        !key_is_joiner(&request->remote->identity.client, &joins_as, &end_s) ||
        !uuid_is_custom(&joins_as))
        return 0;
    if (fs_find_client(meta_view(m), &joins_as, &client) != 0)
        return err_set(ERR_REFUSED, why,
                       "this client was removed from the cluster; " CLIENTS_NEW_KEY_HINT);
    *ret_key = key_of_client(server, &joins_as);
    return 0;
}

/* The first field is the root of the export, which the sender must not choose. */
void clients_on_volume_set(struct metaserver *m, struct rpc_request *take_request)
{
    struct fs_client key = clients_key_of(m, take_request);
    if (key.rights != CLIENT_VOLUMES || take_request->body.size < sizeof key.root) {
        rpc_reply_error(take_request, -ERR_REFUSED,
                        "this needs a key from: cairn client add NAME --only DIR --volumes", NULL);
        return;
    }
    request_edit_first_u64(take_request, key.root);
    changes_on_request(m, take_request);
}

void clients_on_names(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_owner_names_report report;
    struct fs_client key = clients_key_of(m, take_request);
    if (key.rights & (CLIENT_AS | CLIENT_MIRROR))
        rpc_reply_error(take_request, -ERR_PERMISSION, "this key cannot name users", NULL);
    else if (decode_owner_names_report(take_request->body, &report) != 0 ||
             !owner_names_are_valid(&report, export_of(key.root)))
        rpc_reply_error(take_request, -ERR_INVALID, NULL, NULL);
    else if (owner_names_have_news(meta_view(m), &report, meta_time_ns(m)))
        changes_on_request(m, take_request);
    else
        rpc_answer(take_request, MESSAGE(done_r));
}
