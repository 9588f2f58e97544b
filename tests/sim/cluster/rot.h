/* Bits that flip in the files of chunks. Another disk always has a good copy. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_ROT_H
#define CAIRN_TESTS_SIM_CLUSTER_ROT_H

#include <stdbool.h>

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
/* Spoils the header of one copy of each chunk whose other copies are good. */
void rot_headers(void);

/* True for the file of a chunk that has been cold for some minutes. */
bool is_old_chunk(const char *path);

struct content;
/* True if a replica of the file has rotted, or of a file that it is a clone of. */
bool rot_has_hit(const struct content *c);

#endif
