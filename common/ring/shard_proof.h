/* What the marks of a shard's slots add up to (shard_table.h, docs/internals/authority.md). By
 * itself, for the replication core, which sees no table. */
#ifndef CAIRN_RING_SHARD_PROOF_H
#define CAIRN_RING_SHARD_PROOF_H

#include <stdbool.h>

struct shard_proof {
    unsigned present, away;   /* witnesses that are SYNCING, and that are OFFLINE */
    bool is_early, went_back; /* the authority's marks */
    bool has_complete;        /* nothing may be acknowledged before REPORT_WRITES has ended that */
    bool waits;               /* for a witness or an operator: the shard serves and fills nobody */
};

#endif
