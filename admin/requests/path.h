/* Decides where a path of the command line lies: in a cluster or on this machine. The tools reach a
 * path in a cluster directly, not through the mount. */
#ifndef CAIRN_ADMIN_REQUESTS_PATH_H
#define CAIRN_ADMIN_REQUESTS_PATH_H

#include <limits.h>

#include "admin/requests/connect.h"

struct place {
    bool is_remote;
    bool is_read_only;   /* it was named by its path in a read-only mount of the cluster */
    char path[PATH_MAX]; /* remote: from the root of the cluster, "/a/b"; local: as it was given */
    char cluster[CLUSTER_TEXT_MAX]; /* of the mount that it lies in; "" for "cairn:/a/b" */
};

/* True if the word, as the user has typed it, names a local mount point. */
bool place_is_mount_point(const char *word);

/* For an option that can only mean a path in the cluster: "/a/b" for "cairn:/a/b" and for "/a/b".
 */
const char *place_without_prefix(const char *word);
/* "cairn:/a/b" is remote; so is a path inside a mount of Cairn; everything else is local. Symbolic
 * links in the directories of a path are followed as follow.h says. -ERR_CROSS_DEVICE: a
 * subdirectory of the cluster is mounted there, and it has been moved, or the caller has no key to
 * check that. -ERR_STALE_HANDLE: its directory in a mount has no known path. One thread. */
int place_parse(const char *text, struct place *ret_place);
/* Whether the last name of a word is "." or "..": no entry that could be made, moved or removed. */
bool place_is_dots(const char *word);
/* Whether it ends in "/": then only a directory can be meant. */
bool place_wants_dir(const char *word);
/* Splits the last name off a remote path. "/" has none, nor have "/a/." and "/a/..": -ERR_INVALID.
 */
int place_split(const char *path, char ret_dir[PATH_MAX], const char **ret_name);
/* Appends "/name"; -ERR_NAME_TOO_LONG. */
int place_join(const char *dir, const char *name, char ret_path[PATH_MAX]);
/* Resolves a path in the cluster, and follows symbolic links at its end. An absolute link is
 * followed where it leads into a mount of this cluster; else -ERR_CROSS_DEVICE. -ERR_ACCESS: see
 * follow.h. */
int place_follow(struct blocking_client *b, const char *cluster, const char *path,
                 char ret_path[PATH_MAX], struct wire_attr *ret_attr);
/* Says that the command does not work in SNAP_DIR. Returns the exit code. */
int place_refuse_snapped(const char *path);
/* Returns EXIT_GOOD, or says that the place `word` is read-only, and returns that exit code. */
int place_check_writable(const struct place *place, const char *word);
/* Resolves a directory outside snapshots, with a session that ends at once. Prints any error, and
 * returns an exit code. */
int place_live_dir(const char *cluster, const char *path, uint64_t *ret_dir);
/* The credentials of this process, for all its requests. */
const struct client_caller *caller_self(void);

#endif
