/* The snapshots that exist, and their directories (docs/internals/snapshots.md). The functions
 * that begin with fs_ are for the leader, the others for the state machine. Any of them may move
 * the view's cursor. Errors are -ERR_NO_ENTRY and those of the store. */
#ifndef CAIRN_METASERVER_FS_SNAPSHOTS_SNAPSHOTS_H
#define CAIRN_METASERVER_FS_SNAPSHOTS_SNAPSHOTS_H

#include "common/base/retention.h"
#include "metaserver/fs/fs.h"

struct inode;
struct op;

struct fs_snapshot {
    uint64_t number, dir;
    uint64_t token; /* of its request; 0 = the schedule has taken it */
    uint64_t held_bytes;
    int64_t time_ns;
    uint16_t prefix;
    uint8_t lane;
    uint8_t is_flushed_alone; /* it has reached the disks while an older one was unflushed */
    char name[SNAPSHOT_NAME_MAX + 1];
};

struct fs_lane {
    uint64_t dir;
    uint16_t hourly, daily, weekly;
    char path[QUOTA_PATH_MAX +
              1]; /* where it was when it got its schedule; else its last snapshot */
    /* These are zero in rows that level 3 wrote. */
    uint16_t monthly;
    uint8_t is_held;
    int64_t changed_ns; /* when its SNAP_DIR last gained or lost an entry */
};

static inline bool lane_has_schedule(const struct fs_lane *l)
{
    return retention_total(RETENTION_OF(*l)) > 0;
}

/* ---- snapshots.c ---- */

int fs_get_lane(struct fs_view *v, unsigned lane, struct fs_lane *ret);
/* The lane that the directory has, or would get. If none is free, the last one. */
unsigned fs_lane_for(struct fs_view *v, uint64_t dir);
/* Brings l->path up to date, as fs_quota_find_path does. */
void fs_lane_find_path(struct fs_view *v, struct fs_lane *l);
/* True if l->path has led to the directory, and does so no more. */
bool fs_lane_has_moved(struct fs_view *v, const struct fs_lane *l);
/* The number of the lane's newest snapshot up to `number`; 0 = none. */
uint64_t fs_lane_newest(struct fs_view *v, unsigned lane, uint64_t number);
/* The lane's newest snapshot below that number. */
int fs_lane_older(struct fs_view *v, unsigned lane, uint64_t number, struct fs_snapshot *ret);
/* The first snapshot with number > after. */
int fs_next_snapshot(struct fs_view *v, uint64_t after, struct fs_snapshot *ret);
/* True for the number of an inode in a snapshot that was removed. */
bool fs_snapshot_is_gone(struct fs_view *v, uint64_t inode);

int snapshot_get(struct fs_view *v, uint64_t number, struct fs_snapshot *ret);
int snapshot_by_name(struct fs_view *v, unsigned lane, struct slice name, struct fs_snapshot *ret);
int snapshot_by_prefix(struct fs_view *v, uint16_t prefix, struct fs_snapshot *ret);
void snapshot_put(struct fs *fs, const struct fs_snapshot *s);
/* Adds to the held bytes of the cluster, and to those of the snapshot if it exists. */
void snapshot_count_held(struct fs *fs, uint64_t number, int64_t bytes);
/* The directory's lane, or -1. Leaves the cursor alone. */
int lane_of(struct fs_view *v, uint64_t dir);
void lane_put(struct fs *fs, unsigned lane, const struct fs_lane *l);

/* ---- query_exports.c ---- */

/* Goes on with a search for the exports below `dir`, for a bounded time. *at is 0 at the start and
 * at the end. Returns the root of the next one, or 0. */
uint64_t fs_find_export(struct fs_view *v, uint64_t dir, uint64_t *at);

/* ---- query_sharing.c ---- */

/* Fills in the fields of `with_sharing`. */
void snapshots_tell_sharing(struct fs_view *v, const struct inode *i, struct msg_meta_usage_r *r);

/* ---- snapshot_view.c ---- */

/* inode_get for a number that a client has named. For one in a snapshot, *ret has the live number,
 * and the view stays in that snapshot until view_leave. For a SNAP_DIR it is made up. A session
 * that is bound to an export finds only its snapshots (F18); 0 finds all. */
int view_enter(struct fs_view *v, uint64_t session, uint64_t number, struct inode *ret);
void view_leave(struct fs_view *v);
/* The attributes as a client sees them in the view's snapshot, or else as they are. */
struct wire_attr view_attr(const struct fs_view *v, const struct inode *i);
/* How a mirror sees the root of an export, which the snapshot above it does not include. */
struct wire_attr attr_of_export(uint64_t root);
/* Enters the snapshot at the inode with this live number. */
int snapshot_enter(struct fs_view *v, const struct fs_snapshot *s, uint64_t number,
                   struct inode *ret);

/* ---- snap_dir.c ---- */

/* Makes up the inode of a SNAP_DIR. Leaves the snapshot. */
int snap_dir_get(struct fs_view *v, uint64_t number, struct inode *ret);
/* chmod and chgrp of a SNAP_DIR. */
int snap_dir_setattr(struct op *o, const struct msg_meta_setattr *m);

/* ---- snap_lookup.c ---- */

enum { SNAP_ORDINARY_NAME = 1 };
/* Looks up the names that lead into or out of a SNAP_DIR, and returns SNAP_ORDINARY_NAME for all
 * others. Adds LEASED_NO_NAME to *leased if the client must not cache the name. */
int snap_dir_lookup(struct fs_view *v, const struct inode *dir, struct slice name,
                    struct inode *ret, uint8_t *leased);
/* Calls `add` for the entries behind the cookie, and returns its error, or -ERR_NO_ENTRY at the
 * end. After a bounded time it returns 0, and *ret_resume is where to go on. */
int snap_dir_list(struct fs_view *v, const struct inode *dir, uint64_t cookie,
                  int (*add)(void *arg, const struct rec_dirent *entry), void *arg,
                  uint64_t *ret_resume);

/* ---- op_clone.c ---- */

/* E26: true if the clone would share a member of a cold bundle, whose code its own rule does not
 * ask for. The command cannot refuse that without a new level, so the leader does. */
bool fs_clone_takes_foreign_bundle(struct fs_view *v, const struct msg_meta_clone *m);

#endif
