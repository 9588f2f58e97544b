/* The bundles that a restore finds on the disks, and the chunks that were packed since the backup
 * (docs/internals/mover.md, "Restore"). For restore_chunks.c. On the loop. */
#ifndef CAIRN_METASERVER_BACKUP_RESTORE_BUNDLES_H
#define CAIRN_METASERVER_BACKUP_RESTORE_BUNDLES_H

#include "common/net/rpc_client.h"
#include "metaserver/backup/backup.h"

/* All zero but for the first two fields at the start. */
struct bundle_search {
    struct metaserver *m;
    uint32_t shard_count;
    struct bytes bundles; /* struct fs_found_bundle */
    struct bytes holders; /* struct bundle_holder */
    struct bytes members; /* struct found_member */
    uint32_t generation;  /* the highest of a member */
};

/* A chunk in the best of the new bundles that have it. */
struct found_member {
    struct fs_found_packed chunk;
    const struct fs_found_bundle *bundle;
    uint32_t shard; /* of the chunk's own id */
};

/* A disk that can say what a bundle holds. */
struct bundle_holder {
    uint64_t bundle;
    struct rpc_peer *peer; /* it must live until the read is over */
    uint8_t layout;        /* of the table of contents; or 0, and then it has this part: */
    struct chunk_id part;
    struct cold cold;
};

/* These two collect what a listing finds, in any order. */
void bundle_search_add(struct bundle_search *s, const struct fs_found_bundle *b);
void bundle_search_add_holder(struct bundle_search *s, const struct bundle_holder *holder);
/* Sorts s->bundles, and reads the table of contents of each new one. Runs the loop. Prints a
 * warning if no holder can read one. */
void bundle_search_read(struct bundle_search *s);
/* After that: the members with this shard number, each once, ordered by id. They belong to `s`. */
const struct found_member *bundle_search_members(const struct bundle_search *s, uint32_t shard,
                                                 size_t *ret_count);
/* Frees all but s->bundles. */
void bundle_search_release(struct bundle_search *s);

#endif
