/* Quotas and credit, inside the state machine (docs/internals/quotas.md). A quota is named by its
 * directory. A row that cannot be read becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_QUOTAS_QUOTA_H
#define CAIRN_METASERVER_FS_QUOTAS_QUOTA_H

#include "metaserver/fs/quotas/sums.h"

struct op;
struct inode;

/* A QUOTAS row. */
struct quota_row {
    struct quota_amount limit;    /* 0 = none */
    struct quota_amount reserved; /* all credit of this quota, and of those inside it */
    char path[QUOTA_PATH_MAX + 1];
    char mail[QUOTA_MAIL_MAX + 1];
};

/* The user and the group that a change counts for (common/wire/owners.h). All zero: for none. */
struct owners {
    uint16_t export_id;
    uint64_t ownership;
};

/* All that a credit is reserved in: a quota with those around it, a user and a group. */
struct payer {
    uint64_t quota; /* 0 = none */
    struct owners owners;
};

static inline struct owners owners_in(uint64_t inode, uint64_t ownership)
{
    return (struct owners){ownership != 0 ? export_of(inode) : 0, ownership};
}

/* 0 for root, who has no limit. */
static inline uint64_t owners_get(struct owners owners, enum owner_kind kind)
{
    uint32_t id = ownership_id(owners.ownership, kind);
    return id != 0 ? owner_of(owners.export_id, kind, id) : 0;
}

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

/* What counts against a limit: names, and orphans that are charged. */
struct quota_amount quota_used(struct totals t);
struct owners owners_of_inode(const struct inode *i);
/* Of an inode that the caller makes in the directory. */
struct owners owners_of_new(const struct inode *dir, const struct wire_caller *c);

/* Whether `need` fits into all limits of the payer. -ERR_QUOTA; -ERR_QUOTA_HELD if only credit or
 * orphans are in the way, and then the result names those limits. `*ret_left` gets what would
 * remain; UINT64_MAX without a limit. */
int quota_judge(struct op *o, struct payer payer, struct quota_amount need,
                struct quota_amount *ret_left);
/* The same for `need` that moves between two directories. It must fit into the quotas around `to`
 * that are not around `from`. Its owners count it already. `freed` leaves `to` in the same step. */
int quota_judge_move(struct op *o, uint64_t from, uint64_t to, struct quota_amount need,
                     struct totals freed);
/* The last check of a change that adds `need` in `dir`; errors of quota_judge. One of many changes
 * was acknowledged already, so it is paid from credit instead. */
int quota_admit(struct op *o, uint64_t dir, struct owners owners, struct quota_amount need);
/* Q10: the size of an orphan that no session is charged for; else 0. A mount that has lost its
 * session can ask for growth before it has listed its open files. This size must then fit, too. */
uint64_t quota_uncharged_bytes(struct op *o, const struct inode *i);
/* quota_admit for a file that grows by `bytes`. */
int quota_admit_growth(struct op *o, const struct inode *i, uint64_t bytes);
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
/* For volumes. They leave a quarter of FS_QUOTAS_MAX to the operator. */
bool quota_has_room_for_volume(struct fs_view *v);
/* -ERR_QUOTA if the quota that waits for `dir` in an export would exceed that share. */
int quota_check_restored(struct op *o, uint64_t dir);
/* Gives a limit to a directory that this command has made. */
void quota_dir_made(struct op *o, uint64_t dir, uint64_t bytes);
/* Raises the limit to at least `bytes`, unless o->check_only. -ERR_EXISTS: `dir` has no limit. */
int quota_raise(struct op *o, uint64_t dir, uint64_t bytes, uint64_t *ret_bytes);
void quota_dir_freed(struct op *o, uint64_t dir);
/* Changes the limit and the address as the command asks. -ERR_INVALID for a bad address. */
int quota_take_change(const struct msg_quota_change *m, struct quota_amount *limit,
                      char mail[QUOTA_MAIL_MAX + 1]);
/* True if all sessions that may write below the directory are prepared for the command. */
bool quota_is_paused(struct op *o, const struct msg_quota_change *m, uint64_t dir);
/* Ends a pause: no client has anything left to pay below the directory. Each forgets all its credit
 * when it hears the epoch, and then returns that of other quotas. */
void quota_begin_epoch(struct op *o, uint64_t dir);

/* ---- border.c ---- */

/* The last check of a rename that takes `moved` to a directory with another quota. `replaced` is
 * the inode that has the new name, or NULL. Errors of quota_judge; -ERR_BUSY if the leader has not
 * settled the inode; -ERR_CROSS_DEVICE if the rename would separate the names of a file. */
int border_check_rename(struct op *o, const struct msg_meta_rename *m, const struct inode *moved,
                        const struct inode *replaced);

/* ---- credit.c ---- */

/* A CREDITS row. */
struct credit {
    uint64_t session;
    struct payer payer;
    struct quota_amount amount;
};
int credit_unpack(struct slice key, struct slice value, struct credit *ret); /* -ERR_CORRUPT */
/* Takes `spent` from the credit that the entry's session has for `dir` and these owners, as far as
 * it goes. Q4: it cannot fail, because the client has acknowledged the change. */
void credit_pay(struct op *o, uint64_t dir, struct owners owners, struct quota_amount spent);
void credits_end_of_session(struct op *o, uint64_t session);
void credits_end_of_quota(struct op *o, uint64_t quota);
void credits_end_below(struct op *o, uint64_t dir); /* of its own quota, too */

#endif
