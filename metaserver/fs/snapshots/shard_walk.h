/* Finds the shards in which the unflushed snapshots have chunks, some rows at a time. For the
 * leader, when it cannot ask all disks whether they have flushed. One thread. */
#ifndef CAIRN_METASERVER_FS_SNAPSHOTS_SHARD_WALK_H
#define CAIRN_METASERVER_FS_SNAPSHOTS_SHARD_WALK_H

#include "common/base/map.h"
#include "metaserver/fs/fs.h"

/* All zero at the start. */
struct shard_walk {
    uint64_t oldest;   /* the number of the first snapshot that it has read; 0 = none yet */
    uint64_t newest;   /* of the snapshot that it is reading, or has read last */
    struct bytes todo; /* a stack of inodes, each with its position */
    struct map shards; /* the result, a set of layout << 32 | shard */
};
void shard_walk_release(struct shard_walk *w); /* it can be used again */

/* Reads about so many rows. True if all unflushed snapshots are done. An unreadable row becomes the
 * view's failure, and the walk begins again. */
bool shard_walk_on(struct shard_walk *w, const struct fs *fs, struct fs_view *v, unsigned rows);
bool shard_walk_has(const struct shard_walk *w, unsigned layout, uint32_t shard);

#endif
