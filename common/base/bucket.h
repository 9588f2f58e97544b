/* A token bucket, which limits a transfer to a rate in bytes a second. Pure; one thread at a time.
 *
 * The caller refills the bucket, asks bucket_allows, and then charges a whole piece of any size
 * with bucket_take. The tokens may go below zero. So a bucket need not be as large as a piece. */
#ifndef CAIRN_BASE_BUCKET_H
#define CAIRN_BASE_BUCKET_H

#include <stdint.h>

struct bucket {
    uint64_t burst; /* set by the owner, in bytes: the bucket holds max(burst, rate / 4) */
    uint64_t rate;  /* bytes a second; 0 = no limit */
    int64_t tokens; /* thousandths of a byte; negative = debt */
    int64_t refilled_ms;
};

/* Sets the rate, and refills. A bucket that had no limit starts full. A debt is cut to one second
 * at the new rate, so that a lower rate does not stall the transfer. */
void bucket_set(struct bucket *b, uint64_t rate, int64_t now_ms);
/* Adds the tokens for the time since the last refill, at most 10 s. `now_ms` is monotonic. */
void bucket_refill(struct bucket *b, int64_t now_ms);
/* True if the caller may send a piece of any size: tokens are left, or there is no limit. Does not
 * refill. */
bool bucket_allows(const struct bucket *b);
/* Charges `bytes`. A negative number refunds a piece that was not sent. */
void bucket_take(struct bucket *b, int64_t bytes);

#endif
