/* Bits that flip in the files of chunks. Another disk always has a good copy. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_ROT_H
#define CAIRN_TESTS_SIM_CLUSTER_ROT_H

#include <stdint.h>

#include "tests/world/host.h"

/* A row of the faults: one block rots. Returns when it is repaired. */
bool rot(void);
/* The same in a chunk that the leader has just sealed, before it is copied into a bundle. */
bool rot_when_sealed(void);
/* The same in a part of a cold chunk. */
bool rot_part(void);
/* A row of the faults. The servers of the other copies are away, so a block or a whole chunk is
 * lost until they return (D31, D34). Meanwhile the operator makes room, and drains them and the
 * disk that rots. */
bool rot_alone(void);
/* A row of the faults. A chunk that was just written rots, and all its servers are killed. Its own
 * returns first, and must not take the block for a torn one (P11). */
bool rot_and_kill(void);
/* Spoils the oldest live record or the last entry of the journal at `path`. The host is off.
 * False if there is no such record. */
bool rot_journal(struct host *host, const char *path);
/* Spoils the header of one copy of each chunk whose other copies are good. */
void rot_headers(void);

/* True for the file of a chunk that has been cold for some minutes. */
bool is_old_chunk(const char *path);

/* True if a replica of a chunk has rotted that a mount has used for this file. */
bool rot_has_hit(uint64_t inode);
/* True while the good copies of such a chunk are kept offline, even if they have left its shard. */
bool rot_is_alone(uint64_t inode);
/* True if a part of such a chunk has rotted, and m other parts were out of reach since then, in or
 * out of their shard. Fewer than k good ones are then left. */
bool rot_has_left_few_parts(uint64_t inode, uint64_t since_us);
/* True if such a chunk is lost, although it has a good copy (KNOWN_loss_without_proof). `inode` may
 * also be that of the chunk. */
bool rot_has_ruined(uint64_t inode);
bool rot_has_ruined_any(void);

#endif
