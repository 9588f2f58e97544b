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

/* What the code compares a level with. A feature of the highest level gets its constant here. */
enum {
    /* The last level that has brought something that each mount and tool must know. */
    LEVEL_OF_CLIENTS = 8,
    LEVEL_STAMPS = 8,     /* each change alters a ctime, also one that lies in the future */
    LEVEL_TIME_JUMPS = 8, /* a jump of the cluster time holds all expiry */
    LEVEL_OUTCOMES = 8,   /* audit events have an outcome, a removal, and a mark for NFS users */
    LEVEL_COPIES = 8,     /* a copy of a disk is marked, and stays out */
    LEVEL_GOODBYES = 8,   /* a replica that stopped cleanly can become the authority */
    LEVEL_READERS = 8,    /* the saved rows are listed by snapshot */
    LEVEL_FAILOVERS = 8,  /* a failover stops the old primary; received snapshots have a token */
    LEVEL_GATEWAY_EXPORTS = 8, /* a gateway's note names its export; it has spare files */
    LEVEL_SPELLINGS = 8,       /* a setting may be spelled 1.5T or 2w */
    LEVEL_EXPORT_RULES = 8,    /* a directory keeps its cold rule when it becomes an export */
    LEVEL_SINGLES = 8, /* a large chunk moves into a bundle of its own; clients must know it, too */
    LEVEL_DENIALS = 8, /* a client expects ERR_PERMISSION if its key lacks a right */
    LEVEL_MARKS = 8,   /* a commit can mark a file, so that later fsyncs need no commit */
    LEVEL_STOPS = 8,   /* each daemon stops on request */
    LEVEL_QUOTA_MOVES = 8, /* a rename may cross the border of a quota */
    LEVEL_POD_USERS = 8,   /* the cluster's limits of owners do not apply in an export of volumes */
    LEVEL_OWNER_NAMES = 8, /* mounts report the names of users and groups */
    LEVEL_ROLLBACKS = 8,   /* a note records that the metadata was rolled back */
    LEVEL_REVERTS = 8,     /* the log has the progress of sessions, and a note of a reverted one */
    LEVEL_WRITE_LISTS = 8, /* the log says which files an idle or silent hard mount may write */
    LEVEL_HELD_FILES = 8,  /* a mount may list its open files while it still returns delegations */
    LEVEL_JOURNALS = 8,    /* each disk has a journal */
    LEVEL_TORN_WRITES = 8, /* accepted torn blocks are a fault of their disk */
    LEVEL_LAST_COPIES = 8, /* a copy-on-write that frees its source may use the reserve */
    LEVEL_FLUSHED_ALONE = 8, /* a snapshot can count as flushed before an older one */
};

/* The client level that turns on all that a cluster's level has brought. */
static inline unsigned level_for_clients(unsigned level)
{
    return level < LEVEL_OF_CLIENTS ? level : LEVEL_OF_CLIENTS;
}

struct program_info {
    char release[RELEASE_SIZE];    /* "0.8.1"; "" = not known */
    uint16_t level_min, level_max; /* 0 = not known */
};

extern const struct program_info this_program;

/* Builds the description of a peer from the fields that it sent. Makes `release` safe to print. */
struct program_info program_of(struct slice release, uint16_t level_min, uint16_t level_max);

/* 0 if the program can be a server at this level, or open data of it. Level 0 means "not known yet"
 * and suits all. Else -ERR_VERSION, and `why` (may be NULL) says what to do. */
int program_runs_at(const struct program_info *p, unsigned level, struct err_text *why);

/* The same for a server and the cluster's client level, which must turn on all that the program's
 * lowest level has brought. Call it only for a cluster that has a level. */
int program_runs_at_client_level(const struct program_info *p, unsigned client_level,
                                 struct err_text *why);

/* The same for a mount or a tool that calls `server`. It may be older than the level, as long as
 * the server still knows its formats. */
int program_may_call(const struct program_info *p, const struct program_info *server,
                     unsigned level, struct err_text *why);

/* The same for a mount or a tool that works on files, and the cluster's client level. */
int program_may_mount(const struct program_info *p, unsigned client_level, struct err_text *why);

#endif
