/* Runs a copy on the loop of a blocking client: signals, progress, and the summary. */
#ifndef CAIRN_TRANSFER_RUN_H
#define CAIRN_TRANSFER_RUN_H

#include "admin/requests/path.h"
#include "transfer/copy.h"

/* A name in a directory; "" = the directory itself. */
struct end {
    bool is_remote;
    char dir[PATH_MAX];
    uint64_t inode; /* of the directory, in a cluster */
    char name[NAME_LENGTH_MAX + 1];
    uint32_t mode; /* 0 = there is nothing */
    uint32_t uid;
    uint64_t there; /* the inode of what is there, in a cluster */
};

/* One name of the command; marks and streams as in copy_top and stream.h. */
struct run_top {
    struct end from, to;
    char mark[TEMPORARY_SIZE]; /* "" = none */
};

struct run {
    struct copy_options options;
    struct run_top *tops;
    size_t count;
    const char *source_cluster;      /* if it is not that of the destination; else NULL */
    const char *from_word, *to_word; /* of `sync`, as the user wrote them */
    int stream_from, stream_to;      /* descriptors; -1 = none */
    bool removes;                    /* `cairn rm`: remove each top's `to`; there is no source */
};

/* Call it before connecting, which needs descriptors, too. Says so if their limit is too low for
 * any copy, and returns the exit code. run_copy checks again when the cluster's size is known. */
int run_check_limit(void);
/* Runs the copy, prints progress and failures, and returns the exit code. A signal ends it early;
 * incomplete files are then removed, unless they can be resumed. */
int run_copy(struct blocking_client *b, const struct run *run);
/* From now on SIGINT, SIGTERM and SIGHUP only make run_is_interrupted true, once each. */
void run_catch_signals(void);
bool run_is_interrupted(void);
/* Ends the process by the signal that ended run_copy, if one did, so that a script ends, too. */
void run_end_by_signal(void);

#endif
