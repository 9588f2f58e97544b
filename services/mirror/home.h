/* The directory `mirror` in the cluster directory of a standby's host.
 *
 * The service talks to a cluster that may be hostile, so root must not trust what it can write. It
 * owns the subdirectories, but not the directory itself. So it can replace a file by a link, but no
 * directory, and root follows no link in the last name. One thread. */
#ifndef CAIRN_SERVICES_MIRROR_HOME_H
#define CAIRN_SERVICES_MIRROR_HOME_H

#include <limits.h>

#include "client/api/client.h"

/* The subdirectories. The first three are cluster directories themselves, each with a key. */
#define MIRROR_SOURCE     "source"
#define MIRROR_RECEIVER   "receiver"
#define MIRROR_NEW_SOURCE "new-source" /* until the source has been checked */
#define MIRROR_SETTINGS   "settings.d"

/* Writes the path of a name in it; "" is the directory itself. Returns `ret_path`. */
const char *mirror_path(const char *cluster, const char *name, char ret_path[PATH_MAX]);
/* Makes the directory and its subdirectories, and repairs what the service of 0.8 could change.
 * Call it before any other use. It does nothing unless the caller is root or owns `cluster`.
 * -ERR_IO. */
int mirror_home_prepare(const char *cluster, struct err_text *why);
/* Writes the addresses and the key of `other` into a subdirectory. -ERR_IO. */
int mirror_home_put(const char *cluster, const char *name, const struct client_cluster *other,
                    struct err_text *why);
void mirror_home_remove(const char *cluster, const char *name);

#endif
