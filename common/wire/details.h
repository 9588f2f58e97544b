/* Details of error replies that a program compares. A peer that does not know one acts on the error
 * alone, so these need no level, but their text must never change. */
#ifndef CAIRN_COMMON_WIRE_DETAILS_H
#define CAIRN_COMMON_WIRE_DETAILS_H

/* With ERR_BUSY, for a write: the disk is full, and the leader is freeing space (T9). */
#define DETAIL_AWAITS_SPACE "the disk is full; space is being freed"

#endif
