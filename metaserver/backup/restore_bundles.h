/* The bundles that a restore finds on the disks, and the chunks that were packed since the backup
 * (docs/internals/bundles.md, "Restore"). For restore_chunks.c. On the loop. */
#ifndef CAIRN_METASERVER_BACKUP_RESTORE_BUNDLES_H
#define CAIRN_METASERVER_BACKUP_RESTORE_BUNDLES_H

#include "common/net/rpc_client.h"
#include "metaserver/backup/backup.h"

/* All zero but for the first two fields at the start. */
struct bundle_search {
    struct metaserver *m;
    uint32_t shard_count;
    struct bytes bundles; /* struct fs_found_bundle */
    struct bytes holders; /* of tables of contents */
    struct bytes members; /* struct found_member */
    uint32_t generation;  /* the highest of a member */
};

/* A chunk in the best of the new bundles that have it. */
struct found_member {
    struct fs_found_packed chunk;
    const struct fs_found_bundle *bundle;
    uint32_t shard; /* of the chunk's own id */
};

/* These two collect what a listing finds, in any order. `peer` must live until the read is over. */
void bundle_search_add(struct bundle_search *s, const struct fs_found_bundle *b);
void bundle_search_add_holder(struct bundle_search *s, uint64_t bundle, uint8_t layout,
                              struct rpc_peer *peer);
/* Sorts s->bundles, and reads the table of contents of each new one. Runs the loop. Prints a
 * warning if no holder can read one. */
void bundle_search_read(struct bundle_search *s);
/* After that: the members with this shard number, each once, ordered by id. They belong to `s`. */
const struct found_member *bundle_search_members(const struct bundle_search *s, uint32_t shard,
                                                 size_t *ret_count);
/* Frees all but s->bundles. */
void bundle_search_release(struct bundle_search *s);

#endif
