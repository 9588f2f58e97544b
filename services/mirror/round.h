/* The rounds of a standby (docs/internals/mirror.md). One thread; the functions block. */
#ifndef CAIRN_SERVICES_MIRROR_ROUND_H
#define CAIRN_SERVICES_MIRROR_ROUND_H

#include "services/mirror/site.h"

#define INCOMPLETE_PREFIX "incomplete-" /* of a snapshot here that lacks files */

/* Both clusters, with the keys of the mirror. All zero but for the first two fields at first. */
struct mirror {
    const char *cluster; /* the standby's directory */
    bool shows_progress;
    struct site standby, source;
    struct uuid key; /* the id of the standby's key at the source */
    /* Not 0: the round is a retry, and skips the trees that have been copied since this time of the
     * standby. */
    int64_t fresh_from_ns;

    /* Of the last round. */
    struct err_text failure; /* the first name that it could not copy */
    uint64_t bytes;          /* that it has compared or copied */
};

/* Connects to the standby. -ERR_NO_ENTRY: this host has no keys of a mirror. Call mirror_close also
 * after an error. */
int mirror_open(struct mirror *m, struct err_text *why);
/* Then connects to the source, and checks that it is the one that was followed. */
int mirror_open_source(struct mirror *m, struct err_text *why);
void mirror_close(struct mirror *m);

/* Brings each tree up to a new snapshot of the source, after the round that was interrupted. Tells
 * both clusters the result; m->standby.status then has it, too. One tree's error does not stop the
 * others. -ERR_LOCKED: another process is in a round. */
int mirror_round(struct mirror *m, struct err_text *why);
/* The same after mirror_open alone: it checks the role, and connects to the source. */
int mirror_try_round(struct mirror *m, struct err_text *why);
/* Records an error of the service at the standby, for `cairn mirror status` and health. */
void mirror_tell_error(struct mirror *m, const struct err_text *error);
/* Fetches the standby's state and status. */
int mirror_fetch(struct mirror *m, struct err_text *why);
/* From these, in a form that the source's level takes. The texts point into that status. */
struct msg_standby_report mirror_make_report(const struct site *standby);
/* Tells the source how old the standby's copy is, or that it has become primary. */
int mirror_report(struct mirror *m, struct err_text *why);

#endif
