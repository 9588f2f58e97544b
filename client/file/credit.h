/* Quotas in the client (docs/internals/quotas.md). The client acknowledges a larger size or a new
 * inode before the leader knows of it, so it pays for them first, from credit. This module gets and
 * returns credit. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_CREDIT_H
#define CAIRN_CLIENT_FILE_CREDIT_H

#include "client/core/state.h"

void credits_init(struct client *c);
void credits_release(struct client *c);

/* ---- paying ---- */

/* Pays for a call at the gate that is about to grow the file by `bytes`. Returns 0, or GATE_WAIT
 * while the client asks the leader. The leader's refusal arrives through gate_retry_all. */
int credit_pay_growth(struct client_file *f, uint64_t bytes);
/* The same for a call that reserves `bytes` beyond the end of its file. A quota counts only sizes.
 * So it fails with -ERR_NOT_SUPPORTED if the file is below a directory's quota, or may get there.
 * Under the limit of an owner it succeeds if the bytes would fit now, but must reserve nothing:
 * `*ret_is_hint`. */
int credit_allow_space(struct client_file *f, uint64_t bytes, bool *ret_is_hint);
/* Pays for a new inode in the directory, for write-behind. False: the leader must create it.
 * Credit is then requested for the next ones. */
bool credit_pay_inode(struct client *c, const struct client_caller *who,
                      const struct wire_attr *dir);
/* True if the two inodes surely have the same quota, or none. */
bool credit_is_same_quota(const struct client *c, const struct wire_attr *a,
                          const struct wire_attr *b);

/* This client has closed an orphan. The leader will soon release it, so calls wait for a
 * full quota again, although the last ones have waited in vain. */
void credits_expect_space(struct client *c);

/* ---- the session ---- */

/* A session has begun or is lost. All credit is gone. */
void credits_reset(struct client *c);
/* The client returns what it has not spent, and commits the rest. Then the leader can tell whether
 * the quota is really used up. `owner`: only of this user or group, so that the other users of a
 * gateway notice nothing; 0 = of all. */
void credits_recalled(struct client *c, uint64_t owner);
/* True if a keep-alive should always wait at the leader, to bring a recall. */
bool credits_expect_recall(const struct client *c);
/* True if the leader has no credit in the name of this session. */
bool credits_hold_nothing(const struct client *c);

#endif
