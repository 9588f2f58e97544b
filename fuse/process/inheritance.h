/* The inheritance: what the process of a mount leaves to its successor, and how that is started
 * (docs/internals/succession.md). One thread. */
#ifndef CAIRN_FUSE_PROCESS_INHERITANCE_H
#define CAIRN_FUSE_PROCESS_INHERITANCE_H

#include <sys/types.h>

#include "client/api/succession.h"
#include "fuse/process/anchor.h"
#include "fuse/process/options.h"

/* The arguments of a trial: cairn-mount --can-follow FORMAT ORIGIN CLUSTER. The previous release
 * passes them, too. */
#define INHERITANCE_TRIAL "--can-follow"

/* KEPT_PROCESS, key 0. The paths are absolute: a successor has another working directory, and must
 * not look at its own mount. */
struct kept_process {
    uint64_t flags;        /* MS_RDONLY and so on, as of the last remount */
    uint64_t origin;       /* client_origin */
    uint64_t was_replaced; /* the supervisor's own code may be older than the ledger */
    char program[OPTIONS_PATH_SIZE], cluster[OPTIONS_PATH_SIZE];
    char mount_point[OPTIONS_PATH_SIZE], log_file[OPTIONS_PATH_SIZE]; /* "" = no file */
};

struct inheritance {
    int argc;
    char **argv; /* of the first process; borrowed */
    int ledger_fd;
    struct anchor anchor;
    int served;            /* after a handover: the predecessor's clone of /dev/fuse; else -1 */
    int watched;           /* in a new supervisor: a pidfd of the running mount; else -1 */
    struct ledger *ledger; /* from inheritance_open on */
    struct kept_process process;
};

/* Takes the arguments of main. True if inheritance_exec or inheritance_start_supervisor has started
 * this process; its last argument is then removed. */
bool inheritance_init(struct inheritance *e, int argc, char **argv);
/* For the first process: makes ledger and anchor, and finds the program's path. 0 or -errno. */
int inheritance_create(struct inheritance *e);
/* Maps the ledger, and reads `process` if it is there. False if this release cannot read it. */
bool inheritance_open(struct inheritance *e);
/* Writes `process`. */
void inheritance_keep(const struct inheritance *e);
/* Drops all other records except the key, for a new connection. */
void inheritance_clear(const struct inheritance *e);

/* Starts the installed program on trial. It exits with 0 if it could be the successor, and else
 * says why in the log. Returns its process id, or -1. */
pid_t inheritance_start_trial(const struct inheritance *e);
/* In a trial: the mount's addresses and key, from standard input; or NULL. */
struct ledger *inheritance_trial_ledger(void);
/* The argv that the successor will get, from that ledger. The caller frees the words and the array.
 * NULL if a mount of release 0.9 asks. */
char **inheritance_trial_arguments(struct ledger *ledger, int *ret_count);
/* Becomes the installed program, which gets `served`. Returns only an errno value. */
int inheritance_exec(const struct inheritance *e, int served);
/* Starts this very program as a child, to supervise the caller. Returns its process id, or -1. */
pid_t inheritance_start_supervisor(const struct inheritance *e);

#endif
