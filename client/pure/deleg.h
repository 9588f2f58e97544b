/* This mount's delegation of one file (docs/internals/coherence.md, "Delegations"). The state
 * machine decides when calls may run, and when to request and return the delegation. Pure: the time
 * is an argument. One thread.
 *
 * The driver reports events, then calls deleg_next until it returns DELEG_NOTHING. A return has
 * four steps:
 *   1. Calls continue briefly, so that each grant does useful work (L6).
 *   2. Calls wait briefly. Programs stop, each in a call whose pages the kernel has locked.
 *   3. The kernel invalidates the pages read or written since the last invalidation, except those
 *      locked pages. A later call may have locked a page that must go. Then all waiting calls run
 *      under the old delegation, and step 2 follows again (L4, L24). At the end a barrier waits for
 *      the write-backs that the kernel had begun before, and for which it has not waited (L66).
 *   4. The driver writes out the dirty data. No new data can arrive. */
#ifndef CAIRN_CLIENT_PURE_DELEG_H
#define CAIRN_CLIENT_PURE_DELEG_H

#include <stdint.h>

#include "client/api/range.h"
#include "common/wire/types.h"

enum {
    /* The clock counts whole ms, so 2 ms may be only 1.001 ms. */
    DELEG_QUIET_MS = 2, /* step 1 ends after this long without a call */
    DELEG_MOST_MS = 20, /* or after this long in all, because other mounts wait */
    DELEG_PAUSE_MS = 2,
    DELEG_TRUNCATE_MS = 100,   /* see deleg_shortened; enough for a busy machine */
    DELEG_END_READS_MS = 1000, /* see deleg_awaits_end_read; the kernel makes 30 of 10 ms at most */
    DELEG_BLOCKED_MS = 2,
    /* An invalidation that writes pages back is not blocked, and held page faults would only bring
     * more dirty pages (L68). But the write-backs may be another thread's, so that has a limit. */
    DELEG_WRITING_BACK_MS = 10,
    DELEG_WRITING_BACK_MOST_MS = 4000,
    DELEG_PAGE = 4096, /* with larger pages, more is invalidated than necessary */
    DELEG_RANGES = 8,
    DELEG_DROPS = 8,      /* see deleg_begin_clearing */
    DELEG_DOUBLINGS = 12, /* of that number, at most */
};

enum deleg_phase {
    DELEG_STEADY,
    DELEG_REQUESTING,
    DELEG_LINGERING,
    DELEG_PAUSING,
    DELEG_INVALIDATING,
    DELEG_AT_BARRIER,
    DELEG_WRITING,
};

enum deleg_duty {
    DELEG_NOTHING,
    DELEG_REQUEST,   /* request `mode_requested`; DELEG_MODE_NONE only returns the delegation */
    DELEG_INVAL,     /* invalidate deleg_ranges, then call deleg_invalidated */
    DELEG_BARRIER,   /* wait for the kernel's write-backs, then call deleg_passed_barrier */
    DELEG_RUN,       /* run all waiting calls that the mode `mode` allows */
    DELEG_WRITE_OUT, /* write all dirty data, then call deleg_written */
};

enum deleg_barrier {
    DELEG_BARRIER_NONE,
    DELEG_BARRIER_DUE, /* a program may have changed a page since the last barrier began */
    DELEG_BARRIER_RUNNING,
};

struct deleg {
    uint8_t mode, mode_requested; /* enum deleg_mode: the current and the requested one */
    uint8_t phase;
    uint8_t barrier; /* enum deleg_barrier */
    bool is_recalled, has_ended;
    bool may_lag;             /* a write-back may have missed the last barrier: deleg_is_late */
    bool is_told;             /* the kernel has cached the attributes; the driver sets it */
    bool is_closed;           /* no descriptor and no mapping is left; the driver sets it */
    uint64_t since_ms;        /* when the phase began */
    uint64_t asked_ms;        /* when the return began */
    uint64_t served_ms;       /* when the last call ran */
    uint64_t written_back_ms; /* when a write-back last ran or waited; 0 = never */
    uint64_t truncated_ms;    /* when the kernel was told of a truncate; 0 = never */
    /* The whole pages that the kernel may have cached since the last invalidation began. */
    struct deleg_range cached[DELEG_RANGES];
    unsigned cached_count;
    unsigned drop_count; /* direct writes that have invalidated pages since one was last cached */
    unsigned clearings;  /* so far, up to DELEG_DOUBLINGS */
    bool is_clearing;    /* between deleg_begin_clearing and deleg_cleared */
    bool is_refilled;    /* a page may have been cached since that began */
};

enum deleg_kind {
    DELEG_READ,        /* a read into the page cache; the kernel has locked the pages */
    DELEG_READ_DIRECT, /* a read that bypasses the page cache */
    DELEG_SIZE,        /* a size query, for a read or seek at the end */
    DELEG_SIZE_PUSH,   /* locks a page, as a read does, but leaves no bytes in it */
    DELEG_WRITE,       /* the kernel has locked the last page if it is partial and uncached */
    DELEG_WRITEBACK,   /* a write of a dirty mapped page; an invalidation waits for it (L5) */
    DELEG_CHANGE,      /* truncate, fallocate, direct write, or an open for writing under READ */
};

struct deleg_call {
    enum deleg_kind kind;
    uint8_t needs; /* enum deleg_mode */
    uint64_t offset, end;
};

/* True if the call may run now. Otherwise it waits, in order, for a grant or for DELEG_RUN. */
bool deleg_may_run(const struct deleg *t, const struct deleg_call *call);
/* For a read of one page beyond the end of the file. True if it must run in step 2 (L67). */
bool deleg_awaits_end_read(const struct deleg *t, const struct deleg_call *call, uint64_t now_ms);
/* True if the kernel may have cached a page of [from, end) under this delegation. */
bool deleg_may_be_cached(const struct deleg *t, uint64_t from, uint64_t end);
/* True if a write-back that arrives now has a page of an earlier delegation, so that it could
 * overwrite another mount's data. Do not ask while a write waits: programs can change its pages. */
bool deleg_is_late(const struct deleg *t, const struct deleg_call *call);
/* Records that a direct write must invalidate `range`. After DELEG_DROPS of them with no page
 * cached in between, it widens the range to all cached pages and returns true: a *clearing*. The
 * caller then calls deleg_cleared when that invalidation has ended. Each clearing doubles the
 * number, because programs may use cached pages without any call. */
bool deleg_begin_clearing(struct deleg *t, struct deleg_range *range);
/* Forgets the cached ranges, unless a page may have been cached meanwhile. Until then they count,
 * so other direct writes and a return wait for an invalidation of their own (D49). */
void deleg_cleared(struct deleg *t);
/* Records that the call runs. */
void deleg_ran(struct deleg *t, const struct deleg_call *call, uint64_t now_ms);

/* Records the leader's reply to the request. `mode` is the granted mode. */
void deleg_granted(struct deleg *t, uint8_t mode, uint64_t now_ms);
/* Records that the kernel is told of another mount's truncate. The kernel discards the new size if
 * an invalidation begins before the program has it, and may have to ask again. So calls continue
 * for DELEG_TRUNCATE_MS. */
void deleg_shortened(struct deleg *t, uint64_t now_ms);
/* Records the mode that the reply to an open has granted. Ignored during a request, and from step 2
 * of a return on. */
void deleg_opened(struct deleg *t, uint8_t mode);
/* Starts the return: another mount waits, or the client can no longer know whether one does. */
void deleg_recalled(struct deleg *t);
/* Records that the write buffer is full, so that the reply to a write-back may be waiting. */
void deleg_buffer_is_full(struct deleg *t, uint64_t now_ms);
void deleg_invalidated(struct deleg *t);
/* `may_lag`: the kernel is one that holds write-backs, and the file could be mapped for writing. */
void deleg_passed_barrier(struct deleg *t, bool may_lag);
void deleg_written(struct deleg *t);

/* Returns the next duty, each one once. `needs` is the highest mode that a waiting call needs, or
 * DELEG_MODE_NONE if no call waits. */
enum deleg_duty deleg_next(struct deleg *t, uint8_t needs, uint64_t now_ms);
/* Returns when to call deleg_next again if no event or call comes; 0 = never. */
uint64_t deleg_wake_ms(const struct deleg *t, uint8_t needs);

/* Computes the ranges to invalidate, besides the attributes: all that may be cached, except the
 * pages that the `waiting` reads have locked. `waiting` is sorted by offset. Returns the number of
 * ranges, at most DELEG_RANGES + `count`. Forgets the cached ranges, so later calls count for the
 * next invalidation. */
unsigned deleg_ranges(struct deleg *t, const struct deleg_range *waiting, unsigned count,
                      struct deleg_range *ret_ranges);

#endif
