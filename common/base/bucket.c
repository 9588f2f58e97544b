/* The token bucket of bucket.h. Tokens are thousandths of a byte, so that a millisecond adds
 * exactly `rate` of them. */
#include "common/base/bucket.h"

#include "common/base/banned.h"

enum { REFILL_MS_MAX = 10000 };
#define RATE_MAX ((uint64_t)1 << 40) /* higher rates mean no limit, so no product overflows */

static int64_t capacity(const struct bucket *b)
{
    return (int64_t)(b->rate / 4 > b->burst ? b->rate / 4 : b->burst) * 1000;
}

void bucket_refill(struct bucket *b, int64_t now_ms)
{
    int64_t passed_ms = now_ms - b->refilled_ms;
    b->refilled_ms = now_ms;
    b->tokens += (int64_t)b->rate * (passed_ms < REFILL_MS_MAX ? passed_ms : REFILL_MS_MAX);
    if (b->tokens > capacity(b))
        b->tokens = capacity(b);
}

void bucket_set(struct bucket *b, uint64_t rate, int64_t now_ms)
{
    bool was_limited = b->rate != 0;
    b->rate = rate < RATE_MAX ? rate : 0;
    if (b->rate == 0)
        return;
    if (!was_limited) {
        b->tokens = capacity(b);
        b->refilled_ms = now_ms;
    }
    bucket_refill(b, now_ms);
    if (b->tokens < -(int64_t)b->rate * 1000)
        b->tokens = -(int64_t)b->rate * 1000;
}

bool bucket_allows(const struct bucket *b)
{
    return b->rate == 0 || b->tokens > 0;
}

void bucket_take(struct bucket *b, int64_t bytes)
{
    if (b->rate != 0)
        b->tokens -= bytes * 1000;
}
