/* The erasure code: any k good blocks of a row give each other one (common/base/stripe.h).
 *
 * It is the Reed-Solomon code of ISA-L's Cauchy matrix (Blömer et al., ICSI TR-95-048), and ISA-L
 * does all arithmetic. The matrix is part of the format on disk. Pure; any thread. */
#ifndef CAIRN_CHUNKSERVER_CODE_CODE_H
#define CAIRN_CHUNKSERVER_CODE_CODE_H

#include "common/base/stripe.h"

enum { WINDOW_BLOCKS = 256 }; /* rows that are read, decoded or stored at a time */

/* The same rows of several parts. Each row has its own sources, so bad blocks in different places
 * do no harm (E7). */
struct window {
    uint8_t layout;
    unsigned wanted;              /* the part to make */
    uint32_t count;               /* rows */
    uint8_t *data[SLOTS_MAX];     /* by part: `count` blocks, or NULL. The caller owns them */
    uint16_t good[WINDOW_BLOCKS]; /* by row: a bit for each part whose block is right */
};

static inline bool window_has(const struct window *w, uint32_t row)
{
    return w->good[row] >> w->wanted & 1;
}

/* How many further parts the worst row needs; 0 = window_solve completes the wanted part. */
unsigned window_lacks(const struct window *w);

/* Computes each block of the wanted part that its row gives, into data[wanted], and marks it good.
 * No reader checks parity, so a source is first decoded from it again (E6). -ERR_CORRUPT: that has
 * failed, which only bad memory or a defect can cause. */
int window_solve(struct window *w);

#endif
