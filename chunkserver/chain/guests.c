/* The guest list: who may read and write. */
#include "chunkserver/chain/guests.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

void guests_release(struct guests *g)
{
    map_release(&g->by_session);
    free(g->rows);
    g->rows = NULL;
}

void guests_take(struct guests *g, const struct msg_heartbeat_r *m)
{
    struct slice cursor = m->guests.raw;
    uint32_t count = 0;
    if (m->guests_end == 0 || m->term < g->term || (m->term == g->term && m->index < g->index))
        return;
    guests_release(g);
    g->rows = xcalloc((size_t)m->guests.count + 1, sizeof *g->rows);
    map_init(&g->by_session, m->index);
    while (count < m->guests.count && rec_guest_next(&cursor, &g->rows[count])) {
        (void)map_put(&g->by_session, g->rows[count].session, &g->rows[count]);
        count++;
    }
    g->term = m->term;
    g->index = m->index;
    g->end = m->guests_end;
}

bool guests_have(const struct guests *g, uint64_t session)
{
    return session >= GUESTS_SERVERS || map_get(&g->by_session, session) != NULL;
}

int guests_check(const struct guests *g, uint64_t session, const struct uuid *client,
                 uint64_t inode, bool writes)
{
    const struct rec_guest *guest = map_get(&g->by_session, session);
    if (!guest)
        return session >= g->end && session < GUESTS_SERVERS ? -ERR_BUSY : -ERR_NO_SESSION;
    if (memcmp(&guest->owner, client, sizeof *client) != 0)
        return -ERR_NO_SESSION;
    if (guest->export_id && guest->export_id != export_of(inode))
        return -ERR_REFUSED;
    return writes && (guest->rights & CLIENT_READ_ONLY) ? -ERR_READ_ONLY : 0;
}
