/* Quotas and credit, inside the state machine (docs/internals/quotas.md). A quota is named by its
 * directory. A row that cannot be read becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_QUOTAS_QUOTA_H
#define CAIRN_METASERVER_FS_QUOTAS_QUOTA_H

#include "metaserver/fs/fs.h"

struct op;
struct inode;

/* A QUOTAS row. */
struct quota_row {
    struct quota_amount limit;    /* 0 = none */
    struct quota_amount reserved; /* all credit of this quota, and of those inside it */
    char path[QUOTA_PATH_MAX + 1];
};

/* ---- quota.c ---- */

int quota_unpack(struct slice value, struct quota_row *ret); /* -ERR_CORRUPT */
struct quota_row quota_get(struct fs_view *v, uint64_t quota);
void quota_put(struct fs *fs, uint64_t quota, const struct quota_row *row);
/* The nearest quota at or above the directory; 0 = none, also for directory 0. */
uint64_t quota_at(struct fs_view *v, uint64_t dir);
/* The same for one of many changes. Q5: the walk ends where the last one began. */
uint64_t quota_to_pay(struct op *o, uint64_t dir);
/* The quota around this one; 0 = none. */
uint64_t quota_above(struct fs_view *v, uint64_t quota);
/* inode_attr, with the inode's quota and the epoch. */
struct wire_attr quota_attr(struct fs_view *v, const struct inode *i);

/* Whether `need` fits into the quota and all around it. -ERR_QUOTA; -ERR_QUOTA_HELD if only credit
 * or orphans are in the way, and then the result names the quota. `*ret_left` gets what would
 * remain. */
int quota_judge(struct op *o, uint64_t quota, struct quota_amount need,
                struct quota_amount *ret_left);
/* The last check of a change that adds `need` in `dir`; errors of quota_judge. One of many changes
 * was acknowledged already, so it is paid from credit instead. */
int quota_admit(struct op *o, uint64_t dir, struct quota_amount need);
/* The same for a name of an inode that exists. Its first name must fit, and a further one must not
 * cross a border. */
int quota_admit_name(struct op *o, const struct inode *i, uint64_t dir);
/* -ERR_CROSS_DEVICE if the two directories have different quotas. */
int quota_check_border(struct fs_view *v, uint64_t dir, uint64_t other);
/* An empty directory is about to lose its name. Its quota, if it has one, waits in a TRASHED_QUOTAS
 * row until the directory is restored or freed. */
void quota_dir_removed(struct op *o, uint64_t dir);
/* The quota that waits for `dir` is in force for `heir`, which is empty. It may be `dir` itself. */
void quota_dir_restored(struct op *o, uint64_t dir, uint64_t heir);
void quota_dir_freed(struct op *o, uint64_t dir);

/* ---- credit.c ---- */

int credit_unpack(struct slice value, struct quota_amount *ret); /* -ERR_CORRUPT */
/* Takes `spent` from the credit that the entry's session has for `dir`, as far as it goes. Q4: it
 * cannot fail, because the client has acknowledged the change. */
void credit_pay(struct op *o, uint64_t dir, struct quota_amount spent);
void credits_end_of_session(struct op *o, uint64_t session);
void credits_end_of_quota(struct op *o, uint64_t quota);
void credits_end_below(struct op *o, uint64_t dir); /* of its own quota, too */

#endif
