/* The target lease. A heartbeat reply grants it for one version of the shard table. The grant
 * counts only once the target has that table. With an older table, it could serve old data of a
 * shard in which it is no longer in sync (D2, D13). Pure; one thread at a time. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_LEASE_H
#define CAIRN_CHUNKSERVER_CHAIN_LEASE_H

#include <stdint.h>

struct lease_offer {
    int64_t expires_ms; /* 0: none */
    uint64_t version;
};

struct lease {
    int64_t expires_ms; /* by the holder's monotonic clock; what the core is told */
    /* The oldest and the latest grant that wait for their table. With only the latest, a table that
     * keeps changing would starve the lease. */
    struct lease_offer first, last;
};

/* Record a grant, or a new table. `table_version` is that of the table held here. Both return true
 * if expires_ms has grown. */
bool lease_offered(struct lease *l, struct lease_offer offer, uint64_t table_version);
bool lease_table_taken(struct lease *l, uint64_t table_version);

#endif
