/* This mount's turn with the contents of one file (docs/internals/coherence.md, "Contents"): when
 * calls may run, when the turn is asked for, and how it is given back. Pure: the time is an
 * argument. One thread.
 *
 * The owner tells what happens, then calls deleg_next until it says DELEG_NOTHING. The order of
 * giving back is fixed here:
 *   1. Calls run on for a little, so that a turn does much work (L6).
 *   2. They wait for a moment: programs stand still, each in a call whose pages the kernel has
 * locked.
 *   3. The kernel drops what it has read or written since the last time, but for those pages.
 *      Somebody who came later may have locked one that is still to be dropped: then all that waits
 *      runs, for the turn is still ours, and 2 follows again (L4, L24).
 *   4. What is not written yet is written out. Nothing new can come. */
#ifndef CAIRN_CLIENT_PURE_DELEG_H
#define CAIRN_CLIENT_PURE_DELEG_H

#include <stdbool.h>
#include <stdint.h>

#include "client/api/range.h"
#include "common/wire/types.h"

enum {
    /* The clock has whole ms: 2 may be 1.001. */
    DELEG_QUIET_MS = 2, /* a program that goes on does so within this time */
    DELEG_MOST_MS = 20, /* but others wait */
    DELEG_PAUSE_MS = 2,
    DELEG_CUT_MS = 100, /* a busy machine */
    DELEG_BLOCKED_MS = 2,
    DELEG_PAGE = 4096, /* where pages are larger, more is dropped than must be */
    DELEG_RANGES = 8,
};

enum deleg_phase {
    DELEG_STEADY,
    DELEG_CLAIMING,
    DELEG_LINGERING,
    DELEG_PAUSING,
    DELEG_INVALIDATING,
    DELEG_WRITING,
};

enum deleg_duty {
    DELEG_NOTHING,
    DELEG_CLAIM, /* ask the leader for `mode_claimed`; with DELEG_MODE_NONE this only gives back */
    DELEG_INVAL, /* have the kernel drop deleg_ranges; then deleg_invalidated */
    DELEG_RUN,   /* run all calls that wait and need no more than `hold` */
    DELEG_WRITE_OUT, /* until nothing is dirty; then deleg_written */
};

struct deleg {
    uint8_t hold, mode_claimed; /* enum deleg_mode */
    uint8_t phase;
    bool is_asked_back, has_ended;
    bool is_told;       /* the kernel goes by attributes for some ms: set by the owner */
    uint64_t since_ms;  /* of the phase */
    uint64_t asked_ms;  /* since when we want to give it back */
    uint64_t served_ms; /* the last call that ran */
    uint64_t cut_ms;    /* somebody was told that the file is shorter; or 0 */
    /* What the kernel may believe since the last invalidation began: whole pages. */
    struct deleg_range cached[DELEG_RANGES];
    unsigned cached_count;
};

enum deleg_kind {
    DELEG_READ,        /* into the kernel's pages, which it has locked */
    DELEG_READ_DIRECT, /* not into them */
    DELEG_SIZE,        /* where the file ends, for a read or seek there */
    DELEG_WRITE,       /* the kernel has locked the last page, if it does not know the rest of it */
    DELEG_WRITEBACK,   /* of a page that was changed through a mapping: an invalidation waits for it
                          (L5) */
    DELEG_CHANGE,      /* truncate, fallocate, a write past the kernel's pages; an open for writing
                         of what we hold for reading */
};

struct deleg_call {
    enum deleg_kind kind;
    uint8_t needs; /* enum deleg_mode */
    uint64_t offset, end;
};

/* May it run now? Otherwise it waits, in order, for a grant or for DELEG_RUN. */
bool deleg_may_run(const struct deleg *t, const struct deleg_call *call);
/* The kernel may have a page of it that it has read in this turn. */
bool deleg_may_be_cached(const struct deleg *t, uint64_t from, uint64_t end);
/* It runs. */
void deleg_ran(struct deleg *t, const struct deleg_call *call, uint64_t now_ms);

/* The leader has answered the claim: `hold` is what we have now. */
void deleg_granted(struct deleg *t, uint8_t hold, uint64_t now_ms);
/* The kernel is told that another mount has cut the file. It throws that away when an invalidation
 * begins before the caller has it, and may have to ask once more. So calls run on for DELEG_CUT_MS.
 */
void deleg_shortened(struct deleg *t, uint64_t now_ms);
/* An open says what the leader has given besides. While we give back or claim, that is void. */
void deleg_opened(struct deleg *t, uint8_t hold);
/* Another mount waits; or we cannot know any more whether one does. */
void deleg_asked_back(struct deleg *t);
void deleg_invalidated(struct deleg *t);
void deleg_written(struct deleg *t);

/* `needs`: the most that a call which waits needs; DELEG_MODE_NONE when none waits. Each duty is
 * said once. */
enum deleg_duty deleg_next(struct deleg *t, uint8_t needs, uint64_t now_ms);
/* When to call it again though nothing happens; 0 = not at all. */
uint64_t deleg_wake_ms(const struct deleg *t);

/* What an invalidation drops, besides attributes: what may be cached, but for pages that `waiting`
 * reads have locked, which are sorted by their offset. Returns how many ranges it has written: at
 * most DELEG_RANGES and `count`. The ranges are forgotten: what runs from now on counts for the
 * next invalidation. */
unsigned deleg_ranges(struct deleg *t, const struct deleg_range *waiting, unsigned count,
                      struct deleg_range *ret_ranges);

#endif
