/* The cluster's default number of replicas (docs/internals/replicas.md, "The default").
 *
 * A founder that has chosen no number logs cluster_init with REPLICAS_AT_FIRST, and with
 * INITIAL_TARGETS_UNCHOSEN, which no option can give. All releases of this level apply that entry
 * alike. */
#ifndef CAIRN_METASERVER_FS_SERVERS_DEFAULT_REPLICAS_H
#define CAIRN_METASERVER_FS_SERVERS_DEFAULT_REPLICAS_H

#include "metaserver/fs/fs.h"

enum { REPLICAS_AT_FIRST = 2, REPLICAS_DEFAULT = 3, INITIAL_TARGETS_UNCHOSEN = 0 };

/* The founder's number, or else that of the root directory. Only replies may depend on it, because
 * a metaserver of an earlier release always takes the founder's. */
uint8_t fs_default_replicas(const struct fs *fs, struct fs_view *view);
/* True if neither the founder nor a job has named a number of replicas yet. */
bool fs_replicas_are_unchosen(const struct fs *fs);

#endif
