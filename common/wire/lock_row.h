/* A lock row: the locks of one session in one file, as a sequence of encoded struct rec_lock. These
 * functions hold the rules of POSIX for conflicts, and for splitting and merging ranges. Pure; any
 * thread. */
#ifndef CAIRN_WIRE_LOCK_ROW_H
#define CAIRN_WIRE_LOCK_ROW_H

#include "common/wire/codec.h"

enum { LOCK_ROW_MAX = 1024 }; /* locks; each change rewrites the row */
/* Records in meta_lock_r.all. An office program takes a few locks, and 32 records need 1 KB. */
enum { LOCKS_LEASED_MAX = 32 };

/* Names the lease on a file's fcntl locks, in the leader's table and in recalls. It is the file's
 * rights_key, which only directories use otherwise. No forged number makes it an inode's key. */
static inline uint64_t locks_key(uint64_t inode)
{
    return inode | rights_key(0);
}

/* True for a lock or an unlock that a program can ask for. */
bool lock_is_sane(const struct rec_lock *lock);
/* True if `held` keeps the owner of `wanted` from taking it. Owners are numbered by session. A lock
 * delegation conflicts with every lock. */
bool lock_conflicts(const struct rec_lock *wanted, const struct rec_lock *held,
                    bool is_same_session);

/* True if the row has only sane locks, and no unlock. An empty row is sane. */
bool lock_row_is_sane(struct slice row);
unsigned lock_row_count(struct slice row);
/* Finds the conflicting lock with the lowest offset. False if there is none. */
bool lock_row_find(struct slice row, const struct rec_lock *wanted, bool is_same_session,
                   struct rec_lock *ret_lock);
/* Writes the row in which `taken` replaces its owner's locks in that range to the empty `out`.
 * Merges adjacent locks of one owner and type. -ERR_NO_LOCKS beyond LOCK_ROW_MAX. The caller
 * releases `out` in any case. */
int lock_row_replace(struct slice row, const struct rec_lock *taken, struct bytes *out);

#endif
