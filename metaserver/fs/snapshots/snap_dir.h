/* What snap_dir.c shares with snap_lookup.c. snapshots.h declares the functions for other files. */
#ifndef CAIRN_METASERVER_FS_SNAPSHOTS_SNAP_DIR_H
#define CAIRN_METASERVER_FS_SNAPSHOTS_SNAP_DIR_H

#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/fs/state.h"

/* The live path above a .snap, and the snapshotted directories on it. The nearest come first. */
struct snap_path {
    unsigned dir_count, lane_count;
    uint64_t dirs[ENTRANCE_DEPTH_MAX + 1]; /* dirs[0] is the directory that has the .snap */
    uint8_t lanes[SNAPSHOT_LANES];         /* those whose snapshots the .snap lists */
    struct inode nearest;                  /* the directory of lanes[0] */
    int64_t changed_ns; /* when one of the lanes last gained or lost a snapshot */
};

static inline bool is_export_root(const struct inode *dir)
{
    return dir->number == ROOT_INODE || export_of(dir->parent) != export_of(dir->number);
}

/* Walks up the live tree from `dir`. The view leaves its snapshot, if it is in one. Returns
 * -ERR_NO_ENTRY if no directory on the way has a lane, which means that `dir` has no .snap. */
int snap_path_collect(struct fs_view *v, uint64_t dir, struct snap_path *ret);
/* Computes the inode of the .snap in the live directory `dir`. It leaves the snapshot and fails as
 * snap_path_collect does. */
int snap_dir_make_inode(struct fs_view *v, uint64_t dir, struct inode *ret);

#endif
