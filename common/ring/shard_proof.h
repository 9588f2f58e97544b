/* A summary of the marks of a shard's slots (shard_table.h, docs/internals/authority.md). It has
 * its own header because the replication core sees no shard table. */
#ifndef CAIRN_RING_SHARD_PROOF_H
#define CAIRN_RING_SHARD_PROOF_H

struct shard_proof {
    unsigned present, away;   /* witnesses that are SYNCING, and that are OFFLINE */
    bool is_early, went_back; /* the authority's marks */
    bool has_complete; /* a slot is SLOT_COMPLETE: acknowledge nothing before REPORT_WRITES */
    bool has_heir;     /* such a slot is offline, and might become the authority (H11) */
    bool waits;        /* for a witness or an operator; no requests or resyncs meanwhile */
};

#endif
