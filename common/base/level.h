/* Releases and levels (docs/internals/upgrades.md). Pure; any thread.
 *
 * A level is one generation of all formats: messages, log entries, rows and the files of a target.
 * A cluster is at one level. A release of Cairn can run at a range of levels. */
#ifndef CAIRN_BASE_LEVEL_H
#define CAIRN_BASE_LEVEL_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/base/slice.h"

enum { RELEASE_SIZE = 32 };

/* What the code compares a level with. */
enum {
    /* Brought frozen chunks. Each cluster has it, but its client level may still be 0, and a target
     * may not have heard the level yet. */
    LEVEL_FROZEN = 3,
    /* Brought unflushed tails, which need that client level too, and unflushed snapshots
     * (docs/internals/power-cuts.md). Also write permits, the restore of a snapshot, and
     * copy-on-write by clone. */
    LEVEL_YOUNG = 4,
    /* Brought classes of disks, and cold chunks. Their shard tables need that client level too
     * (docs/internals/replicas.md, docs/internals/cold.md). */
    LEVEL_CLASSES = 5,
};

/* The client level that turns on all that a cluster's level has brought. */
static inline unsigned level_for_clients(unsigned level)
{
    return level < LEVEL_CLASSES ? level : LEVEL_CLASSES;
}

struct program_info {
    char release[RELEASE_SIZE];    /* "0.4.0"; "" = not known */
    uint16_t level_min, level_max; /* 0 = not known */
};

extern const struct program_info this_program;

/* Builds the description of a peer from the fields that it sent. Makes `release` safe to print. */
struct program_info program_of(struct slice release, uint16_t level_min, uint16_t level_max);

/* 0 if the program can be a server at this level, or open data of it. Level 0 means "not known yet"
 * and suits all. Else -ERR_VERSION, and `why` (may be NULL) says what to do. */
int program_runs_at(const struct program_info *p, unsigned level, struct err_text *why);

/* The same for a mount or a tool that calls `server`. It may be older than the level, as long as
 * the server still knows its formats. */
int program_may_call(const struct program_info *p, const struct program_info *server,
                     unsigned level, struct err_text *why);

/* The same for a mount or a tool that works on files, and the cluster's client level. */
int program_may_mount(const struct program_info *p, unsigned client_level, struct err_text *why);

#endif
