/* Finds the shards in which an unflushed snapshot has chunks, some rows at a time. For the
 * leader, when it cannot ask all disks whether they have flushed. One thread. */
#ifndef CAIRN_METASERVER_FS_SNAPSHOTS_SHARD_WALK_H
#define CAIRN_METASERVER_FS_SNAPSHOTS_SHARD_WALK_H

#include "common/base/map.h"
#include "metaserver/fs/fs.h"

struct fs_snapshot;

/* All zero at the start. */
struct shard_walk {
    uint64_t snapshot; /* the number of the snapshot that it reads; 0 = none yet */
    struct bytes todo; /* a stack of inodes, each with its position */
    struct map shards; /* the result, a set of layout << 32 | shard */
};
void shard_walk_release(struct shard_walk *w); /* it can be used again */

/* Reads about so many rows of the snapshot. True if it is done. The walk begins again if the last
 * call had another snapshot, or has met an unreadable row, which becomes the view's failure. */
bool shard_walk_on(struct shard_walk *w, const struct fs *fs, struct fs_view *v,
                   const struct fs_snapshot *s, unsigned rows);
bool shard_walk_has(const struct shard_walk *w, unsigned layout, uint32_t shard);

#endif
