/* P10 for the keys that take snapshots without being an admin's: those of a mirror, and those that
 * make volumes. Such a key marks its snapshots with its own token, and removes no others. */
#include <string.h>

#include "common/wire/volumes.h"
#include "metaserver/daemon.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/freezing.h"

#include "common/base/banned.h"

/* The receiver of a standby takes the snapshots of the schedule. */
static bool may_take(struct metaserver *m, const struct fs_client *key,
                     const struct msg_snapshot_create *ask)
{
    bool is_primary = fs_site(meta_view(m)).role == SITE_PRIMARY;
    size_t size = strlen(VOLUME_SNAPSHOT_PREFIX); /* so that it takes no name of the schedule */
    switch (key->rights) {
    case RIGHTS_OF_STANDBY:
        return token_is_of(ask->token, &key->id);
    case RIGHTS_OF_RECEIVER:
        return ask->token == 0 && fs_site(meta_view(m)).role == SITE_STANDBY;
    case CLIENT_VOLUMES:
        return ask->token == SNAPSHOT_VOLUME && is_primary && ask->name.size > size &&
               memcmp(ask->name.data, VOLUME_SNAPSHOT_PREFIX, size) == 0;
    default:
        return !token_is_mirrors(ask->token) && ask->token != SNAPSHOT_VOLUME;
    }
}

void own_snapshots_on_create(struct metaserver *m, struct rpc_request *take_request)
{
    struct fs_client key = clients_key_of(m, take_request);
    struct msg_snapshot_create ask;
    if (decode_snapshot_create(take_request->body, &ask) == 0 && !may_take(m, &key, &ask))
        rpc_reply_error(take_request, -ERR_REFUSED, "this key cannot take such a snapshot", NULL);
    else if (key.rights != RIGHTS_OF_RECEIVER && fs_site(meta_view(m)).role == SITE_STANDBY)
        rpc_reply_error(take_request, -ERR_REFUSED, /* M2 */
                        "this cluster is a standby, and a new snapshot could show half a round; "
                        "use one of its snapshots, or take one at the primary",
                        NULL);
    else if (key.rights == CLIENT_VOLUMES && !pausing_admit_tenant(m))
        rpc_reply_error(take_request, -ERR_BUSY, "other snapshots and quotas come first", NULL);
    else
        freezing_on_snapshot(m, take_request);
}

static bool may_remove(struct metaserver *m, const struct fs_client *key,
                       const struct fs_snapshot *s)
{
    struct fs_lane l;
    if (key->rights == RIGHTS_OF_STANDBY)
        return token_is_of(s->token, &key->id);
    return key->rights == CLIENT_VOLUMES && s->token == SNAPSHOT_VOLUME &&
           export_of(s->dir) == export_of(key->root) &&
           fs_get_lane(meta_view(m), s->lane, &l) == 0 && !l.is_held;
}

void own_snapshots_on_remove(struct metaserver *m, struct rpc_request *take_request)
{
    struct fs_client key = clients_key_of(m, take_request);
    struct msg_snapshot_remove ask = {.number = 0};
    struct fs_snapshot s;
    (void)decode_snapshot_remove(take_request->body, &ask);
    bool is_server = !take_request->remote->has_client_key;
    if (!is_server && snapshot_get(meta_view(m), ask.number, &s) != 0) /* it may be taken later */
        rpc_answer(take_request, MESSAGE(done_r));
    else if (is_server || may_remove(m, &key, &s))
        changes_on_request(m, take_request);
    else
        rpc_reply_error(take_request, -ERR_REFUSED,
                        "this key cannot remove that snapshot: it is another's, or on hold", NULL);
}
