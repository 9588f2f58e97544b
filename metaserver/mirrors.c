/* The leader's checks for mirrors (docs/internals/mirror.md): what the cluster's role forbids, and
 * which kind of mirror key may report what. */
#include "metaserver/daemon.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sessions.h"

#include "common/base/banned.h"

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
    if (clients_key_of(m, take_request).rights != RIGHTS_OF_STANDBY ||
        take_request->body.size < UUID_SIZE) {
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
    if (clients_key_of(m, take_request).rights == RIGHTS_OF_RECEIVER)
        changes_on_request(m, take_request);
    else
        rpc_reply_error(take_request, -ERR_REFUSED, "only the mirror service reports this", NULL);
}
