/* The allowlist: the sessions that may read and write on this target. */
#include "chunkserver/chain/allowlist.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/wire/mirror.h"

#include "common/base/banned.h"

void allowlist_release(struct allowlist *g)
{
    map_release_and_free(&g->by_session);
}

/* A reply without a list has allowlist_end 0. A partial list has only the sessions that have begun
 * or ended. It may repeat events of an earlier reply, which does no harm, because the last event of
 * each session counts. */
void allowlist_take(struct allowlist *g, const struct msg_heartbeat_r *m)
{
    struct slice cursor = m->allowlist.raw;
    struct rec_allowed row;
    if (m->allowlist_end == 0 || m->term < g->term || (m->term == g->term && m->index < g->index))
        return;
    if (!m->is_partial) {
        allowlist_release(g);
        map_init(&g->by_session, m->index);
    }
    while (rec_allowed_next(&cursor, &row)) {
        free(map_remove(&g->by_session, row.session));
        if (row.has_ended)
            continue;
        struct rec_allowed *kept = xmalloc(sizeof *kept);
        *kept = row;
        (void)map_put(&g->by_session, row.session, kept);
    }
    g->term = m->term;
    g->index = m->index;
    g->end = m->allowlist_end;
}

bool allowlist_have(const struct allowlist *g, uint64_t session)
{
    return session >= ALLOWLIST_SERVERS || map_get(&g->by_session, session) != NULL;
}

bool allowlist_has_client(const struct allowlist *g, const struct uuid *client)
{
    MAP_EACH(e, &g->by_session)
        if (memcmp(&((const struct rec_allowed *)e->value)->owner, client, sizeof *client) == 0)
            return true;
    return false;
}

bool allowlist_has_receiver(const struct allowlist *g, const struct uuid *client)
{
    MAP_EACH(e, &g->by_session) {
        const struct rec_allowed *one = e->value;
        if (one->rights == RIGHTS_OF_RECEIVER && memcmp(&one->owner, client, sizeof *client) == 0)
            return true;
    }
    return false;
}

int allowlist_check_session(const struct allowlist *g, uint64_t session, const struct uuid *client)
{
    const struct rec_allowed *allowed = map_get(&g->by_session, session);
    if (!allowed)
        return session >= g->end && session < ALLOWLIST_SERVERS ? -ERR_BUSY : -ERR_NO_SESSION;
    if (memcmp(&allowed->owner, client, sizeof *client) != 0)
        return -ERR_NO_SESSION;
    return 0;
}

int allowlist_check(const struct allowlist *g, uint64_t session, const struct uuid *client,
                    uint64_t inode, bool writes)
{
    int status = allowlist_check_session(g, session, client);
    if (status != 0)
        return status;
    const struct rec_allowed *allowed = map_get(&g->by_session, session);
    if (allowed->export_id && allowed->export_id != export_of(inode))
        return -ERR_REFUSED;
    return writes && (allowed->rights & CLIENT_READ_ONLY) ? -ERR_READ_ONLY : 0;
}
