/* A bit for each inode whose next fsync must report a loss, or may have to (D52). They hold
 * what the table of inodes has no room for, and the directories that have lost a change. A bit is
 * never dropped for lack of room: 64 neighbours share one record. The ledger has them, too.
 * On the client's loop. No function fails. */
#ifndef CAIRN_CLIENT_CORE_LOSS_BITS_H
#define CAIRN_CLIENT_CORE_LOSS_BITS_H

#include "client/core/state.h"

void loss_bits_init(struct client *c);
void loss_bits_release(struct client *c);
/* Takes over those of a predecessor. */
void loss_bits_restore(struct client *c);

/* The inode has lost data or a change. */
void loss_bits_lose(struct client *c, uint64_t inode);
bool loss_bits_is_lost(const struct client *c, uint64_t inode);
/* The same, and forgets that loss. */
bool loss_bits_take(struct client *c, uint64_t inode);

/* The inode has unsynced writes in the shard table for `layout`. Their shard is no longer known,
 * so a loss in any shard of that table counts as theirs. */
void loss_bits_set_maybe_lost(struct client *c, uint64_t inode, uint8_t layout, uint64_t round);
bool loss_bits_is_maybe_lost(const struct client *c, uint64_t inode);
/* `each` must not change the bits. */
void loss_bits_each_maybe_lost(const struct client *c, void (*each)(void *arg, uint64_t inode),
                               void *arg);
/* True if the inode or a neighbour has a maybe-lost mark in another table than that for
 * `layout`. */
bool loss_bits_may_have_moved(const struct client *c, uint64_t inode, uint8_t layout);
/* A sync of the file has succeeded, or it is empty. */
void loss_bits_clear_maybe_lost(struct client *c, uint64_t inode);
/* Turns each maybe-lost mark into a loss if its shard table has lost writes since. Ends the others
 * of rounds below `flushed_round` (client/file/sync/unsynced.c). Visits all records. */
void loss_bits_settle(struct client *c, uint64_t flushed_round);

#endif
