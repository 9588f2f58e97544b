/* The commands that change a cluster's role: follow, switchover and failover
 * (docs/internals/mirror.md, "Roles"). Each can be killed at any point, and repeated. One thread.
 * They print what they do, and return an exit code or die (tools/cli/scratch.h). */
#ifndef CAIRN_TOOLS_MIRROR_ROLES_H
#define CAIRN_TOOLS_MIRROR_ROLES_H

#include "common/base/retention.h"
#include "services/mirror/round.h"
#include "tools/cli/confirm.h"

enum { COUNT_NOT_GIVEN = UINT16_MAX };

struct follow_order {
    const char *line;   /* NULL: the source that this host has the key of */
    struct slice paths; /* as in the record site; empty = not given */
    uint32_t every_s;   /* 0 = not given */
    bool has_rate;
    uint64_t rate_max;
    struct retention retention; /* COUNT_NOT_GIVEN, where it is not */
    bool adopts;
    enum consent consent;
};
/* `own` is open with a server's key, in each of these. */
int mirror_follow(struct site *own, const struct follow_order *order);

/* `name`: of the standby's key; NULL if there is only one. */
int mirror_switchover(struct site *own, const char *name, enum consent consent);
int mirror_undo_switchover(struct site *own, bool is_forced, enum consent consent);
/* After a failover: the former primary will not come back as a standby. */
int mirror_end(struct site *own);
/* For `cairn client add`: the harm if a standby could not copy a new export at this path, or NULL.
 * `clients`: the records client_info. */
const char *exports_mirror_harm(struct blocking_client *admin, struct slice clients,
                                struct slice path);

struct failover_order {
    const char *snapshot; /* NULL = the newest */
    bool is_forced;
    enum consent consent;
};
int mirror_failover(struct site *own, const struct failover_order *order);

/* ---- exports.c, for follow ---- */

struct export_pairs {
    struct bytes *trees; /* records mirror_tree, in scratch memory */
    const char *harm;    /* NULL, unless an export with snapshots is paired only by its path */
};
/* Pairs the exports in `paths` with the source's, and prints those that are in doubt. It changes
 * nothing. `own` must have fetched its snapshots. `adopts`: the operator has given --adopt. */
int exports_match(struct site *own, struct site *source, struct slice paths, bool adopts,
                  struct export_pairs *ret, struct err_text *why);
/* Stores the records, in the role SITE_DEMOTING. */
int exports_record(struct site *own, const struct export_pairs *pairs, struct err_text *why);

/* ---- shared by them ---- */

struct rollback {
    uint64_t dir, snapshot;
    const char *prefix;         /* of the snapshot that keeps the present state, if that differs */
    uint64_t token;             /* of that one */
    bool keeps;                 /* takes that snapshot even if nothing differs */
    bool lists;                 /* prints the differences */
    uint64_t differing, failed; /* results: names */
    uint64_t weakened;          /* those that have fewer replicas now */
};
/* Makes a live tree equal to one of its snapshots. No session may write. */
int roll_back(struct site *own, struct rollback *r, struct err_text *why);
/* Takes a tree back to its base as a failover does, in the role SITE_DEMOTING. `own` must have
 * fetched its snapshots. Adds what stays incomplete to *failed. */
int undo_unfinished_round(struct site *own, const struct rec_mirror_tree *t, uint64_t *failed,
                          struct err_text *why);
/* Exchanges the mode of a tree's top directory with *mode, in the role SITE_PROMOTING or
 * SITE_DEMOTING. A round sets the permissions of a directory after its contents. So a snapshot that
 * may have half a round gets the mode 0 at its top, which admits only root (M17). */
int exchange_top_mode(const struct site *own, uint64_t dir, uint32_t *mode, struct err_text *why);
/* After a failover has gone back to `base`: starts the jobs that give the files their newer
 * replicas and disks again. Prints each, and adds those that have failed to *failed. */
int storage_convert_again(struct site *own, const struct rec_snapshot_info *base, uint64_t *failed,
                          struct err_text *why);
/* Prints the mounts, and with `all` the other sessions, too, each on an indented line of standard
 * error. Returns their number. */
unsigned print_sessions(struct site *own, bool all);
/* Prints "WHAT: WHY", and that the command can be repeated. Returns the exit code of the status. */
int complain_and_repeat(int status, const char *what, const struct err_text *why);
/* Dies with that message, unless the status is 0. */
void die_if_step_failed(int status, const char *what, const struct err_text *why);

#endif
