/* The settings that travel with a mirror: quotas, limits of users and groups, schedules, who may
 * enter each SNAP_DIR and the parents of the mirrored directories, and the names and rights of
 * clients. They wait in files for a failover. One thread; the functions block. */
#ifndef CAIRN_SERVICES_MIRROR_SETTINGS_H
#define CAIRN_SERVICES_MIRROR_SETTINGS_H

#include "services/mirror/site.h"

/* A snap_mode of 0 means that the source has not reported it. */
static inline bool snap_dir_is_restricted(const struct rec_snapshot_dir *d)
{
    return d->snap_mode != 0 && (d->snap_mode & 0777) != SNAP_DIR_OPEN;
}

/* ---- settings_file.c. `cluster` is the standby's directory ---- */

/* Records, with the source's inode numbers. The lists point into `all`. */
struct settings {
    struct slice quotas, owners, dirs,
        clients;          /* quota_info, owner_info, snapshot_dir, client_info */
    struct slice parents; /* the records of settings_parents.c */
    bool is_later;        /* than the snapshot that was asked for */
    uint64_t newest;      /* the first snapshot that the last round of this host can have taken */
    struct bytes all;
};

/* Fetches the source's settings. They count from the standby's next snapshot on. Both sites must
 * have fetched their snapshots. */
int settings_save(struct site *source, const struct site *standby, const char *cluster,
                  struct err_text *why);
/* Reads those of a snapshot of the standby, or else the oldest. False if there are none. The caller
 * releases ret->all in any case. */
bool settings_load(const char *cluster, uint64_t snapshot, struct settings *ret);
void settings_forget_all(const char *cluster);

/* ---- settings_apply.c ---- */

/* Makes the settings in the mirrored directories equal to those of a snapshot; 0 means the newest
 * base. It prints each one, and without `applies` does no more. It adds the number of those that
 * have failed to *failed; missing settings count as one. After an error it must be repeated. */
int settings_apply(struct site *standby, uint64_t snapshot, bool applies, uint64_t *failed,
                   struct err_text *why);

/* ---- settings_parents.c ---- */

/* Appends the path of each parent that some user cannot pass at the source, and that has other
 * permissions at the standby, with a newline behind it. `files`: a session at the standby. */
int parents_list_closed(const struct site *source, const struct site *standby,
                        struct blocking_client *files, struct bytes *out, struct err_text *why);

/* ---- settings_places.c ---- */

/* Before a failover rolls a tree back. `wanted` has records snapshot_dir: each path is cleared, and
 * gets the export `dir` unless that is 0. `until` is as `snapshot` above. It prints each move. A
 * move that fails is no error, because the rollback then reports that name. */
int settings_move_exports(struct site *standby, struct slice wanted, uint64_t until,
                          struct err_text *why);

/* ---- settings_clients.c ---- */

/* Gives each client that can read a mirrored directory a new key, which no host has. So a key that
 * is revoked at the other site is useless here, too. Prints each. */
int settings_revoke_keys(struct site *own, struct err_text *why);

#endif
