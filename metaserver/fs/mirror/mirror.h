/* What the state machine keeps for mirrors (docs/internals/mirror.md): the cluster's role, the
 * standbys that follow it, and the trees that it receives. Texts and blobs in a result are borrowed
 * from the view. An unreadable row becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_MIRROR_MIRROR_H
#define CAIRN_METASERVER_FS_MIRROR_MIRROR_H

#include "common/wire/mirror.h"
#include "common/base/retention.h"
#include "metaserver/fs/fs.h"

struct op;
struct fs_lane;
struct fs_snapshot;

/* ---- site.c ---- */

/* All zero, but for its promotion, if the cluster has never had another role than primary. */
struct rec_site fs_site(struct fs_view *v);
/* True if the live files may show half a round, or half a rollback. */
bool fs_site_may_have_half_round(struct fs_view *v);
/* The rights of a session that opens now with a key that has these. */
uint8_t site_session_rights(struct fs_view *v, uint8_t key_rights);
/* True for the session in which `cairn mirror failover` moves exports and restricts SNAP_DIRs. */
bool site_admits_failover(struct op *o, const struct msg_session_open *m);
/* The retention of the received snapshots of a lane: the site's, or more if its schedule says so.
 */
struct retention fs_mirror_retention(struct fs_view *v, const struct fs_lane *l);
/* True if the leader must not remove the snapshot, because a round may start from it. */
bool fs_mirror_needs(struct fs_view *v, const struct fs_snapshot *s);
/* True if not even an operator may remove it, because a failover would go back to it. */
bool fs_mirror_is_base(struct fs_view *v, const struct fs_snapshot *s);
/* True for a snapshot that a standby has taken here, and that nobody will use again. */
bool fs_mirror_has_left(struct fs_view *v, const struct fs_snapshot *s);
/* True if the standby with this key has a snapshot of the directory, or may take a first one. */
bool fs_mirror_may_add(struct fs_view *v, const struct uuid *client, uint64_t dir);
/* The lanes of a snapshot_create without a directory, a bit for each: those in which the standby of
 * this token has a snapshot, and may take another. None if the token has been used. */
uint64_t fs_mirror_lanes(struct fs_view *v, uint64_t token);
/* True if the report tells of a failover that this cluster has still to obey. */
bool fs_mirror_would_obey(struct fs_view *v, const struct msg_standby_report *m);
/* True if a standby that has not failed over has no report after this log index. */
bool fs_mirror_lacks_report(struct fs_view *v, uint64_t index);
/* Appends the records site and standby, as a status shows them. Returns the number of the latter.
 */
uint32_t fs_mirror_describe(struct fs_view *v, struct bytes *site, struct bytes *standbys);
void mirror_forget_standby(struct op *o, const struct uuid *client);
/* A step of cluster_init. */
void mirror_founded(struct op *o);
/* A step of a restore. */
void mirror_restored(struct op *o);

/* ---- trees.c ---- */

/* The first tree whose directory has a number above `after`. False if there is none. */
bool fs_next_mirror_tree(struct fs_view *v, uint64_t after, struct rec_mirror_tree *ret);
/* The same, but also a tree that the source has removed. */
bool fs_next_tree_record(struct fs_view *v, uint64_t after, struct rec_mirror_tree *ret);
bool mirror_tree_get(struct fs_view *v, uint64_t dir, struct rec_mirror_tree *ret); /* the same */
void mirror_forget_trees(struct op *o);
/* The inode is being freed. */
void mirror_forget_pair(struct op *o, uint64_t inode);

#endif
