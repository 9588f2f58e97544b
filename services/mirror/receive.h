/* Makes one live tree of the standby equal to a snapshot of the source (docs/internals/mirror.md,
 * "A round"). Each step compares states, and replays no operation. So a round that was interrupted
 * at any point can run again. */
#ifndef CAIRN_SERVICES_MIRROR_RECEIVE_H
#define CAIRN_SERVICES_MIRROR_RECEIVE_H

#include "common/wire/mirror.h"
#include "services/mirror/task_pool.h"

enum round_method {
    ROUND_CHANGES, /* visits only what has changed since the base */
    ROUND_COMPARE, /* walks the whole tree, and compares the hashes of all files */
    ROUND_PAIR,    /* walks a tree that is known to be equal, and only makes the pairs */
};

/* A file of the standby that has lost bytes, or whose replicas differ. */
struct damaged_copy {
    uint64_t source;
    bool differs;
};

struct receipt {
    struct task_pool pool; /* with the caller's fields, but for `main` */
    uint64_t session, epoch, work;
    struct rec_mirror_tree tree; /* with the pending snapshot and the method */
    struct slice trees;          /* the records of all */
    struct slice snapshots;      /* the standby's records snapshot_info */
    uint16_t prefix;             /* of the pending snapshot */
    uint16_t local_prefix;       /* of the local base; 0 = there is none */
    struct slice changes;        /* records changed; for ROUND_CHANGES */
    struct slice damaged;        /* struct damaged_copy */

    /* Results. The caller releases `retries`. */
    uint64_t failed;
    uint32_t missing; /* exports among them */
    struct bytes retries;
    struct err_text failure; /* the first name, and its error */
};

/* Blocks. Returns 0 also if single names have failed, because the source cannot read them or they
 * are not valid here. Any other error ends the round, with a text in r->pool.why. */
int receive_tree(struct receipt *r, struct blocking_client *receiver);
enum { KEPT_NAME_SIZE = 48 };
/* The name that a live directory gets at the top of its tree, if the source has removed it but it
 * still has snapshots here. Returns `ret_name`. */
const char *receive_kept_name(uint64_t dir, char ret_name[KEPT_NAME_SIZE]);
bool receive_has_kept(const char *name, uint64_t dir);
/* True if one of these records snapshot_info is of a directory in the export of `root`. */
bool receive_has_history(struct slice snapshots, uint64_t root);

#endif
