/* What dev.c shares with the other commands that work on a cluster of `cairn dev`. These functions
 * die after an error (scratch.h). */
#ifndef CAIRN_TOOLS_CMD_DEV_H
#define CAIRN_TOOLS_CMD_DEV_H

#include "tools/cli/command.h"
#include "tools/host/dev_cluster.h"

/* The cluster that --dir or CAIRN_DEV names, in scratch memory. */
struct dev_cluster *dev_cluster_of(const struct arguments *a);
/* The server with this name, which must be of this kind: DEV_META or DEV_CHUNK. */
struct dev_daemon dev_server_named(const struct dev_cluster *c, enum dev_kind kind,
                                   const char *name);

#endif
