/* A bit for each inode whose next fsync must report a loss (D52). They hold what the table of
 * inodes has no room for, and the directories that have lost a change. A bit is never dropped for
 * lack of room: 64 neighbours share one record. The ledger has them, too.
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

#endif
