/* The allowlist: who may read and write. */
#include "chunkserver/chain/allowlist.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

void allowlist_release(struct allowlist *g)
{
    map_release(&g->by_session);
    free(g->rows);
    g->rows = NULL;
}

void allowlist_take(struct allowlist *g, const struct msg_heartbeat_r *m)
{
    struct slice cursor = m->allowlist.raw;
    uint32_t count = 0;
    if (m->allowlist_end == 0 || m->term < g->term || (m->term == g->term && m->index < g->index))
        return;
    allowlist_release(g);
    g->rows = xcalloc((size_t)m->allowlist.count + 1, sizeof *g->rows);
    map_init(&g->by_session, m->index);
    while (count < m->allowlist.count && rec_allowed_next(&cursor, &g->rows[count])) {
        (void)map_put(&g->by_session, g->rows[count].session, &g->rows[count]);
        count++;
    }
    g->term = m->term;
    g->index = m->index;
    g->end = m->allowlist_end;
}

bool allowlist_have(const struct allowlist *g, uint64_t session)
{
    return session >= ALLOWLIST_SERVERS || map_get(&g->by_session, session) != NULL;
}

int allowlist_check(const struct allowlist *g, uint64_t session, const struct uuid *client,
                    uint64_t inode, bool writes)
{
    const struct rec_allowed *allowed = map_get(&g->by_session, session);
    if (!allowed)
        return session >= g->end && session < ALLOWLIST_SERVERS ? -ERR_BUSY : -ERR_NO_SESSION;
    if (memcmp(&allowed->owner, client, sizeof *client) != 0)
        return -ERR_NO_SESSION;
    if (allowed->export_id && allowed->export_id != export_of(inode))
        return -ERR_REFUSED;
    return writes && (allowed->rights & CLIENT_READ_ONLY) ? -ERR_READ_ONLY : 0;
}
