/* Makes this machine's daemons part of the cluster in /etc/cairn. A daemon counts as joined only
 * when another server has connected to it: a firewall may block incoming connections (S25). One
 * thread. The functions print, and return exit codes. Those that only check, and enter_no_chunks,
 * may also die (tools/cli/scratch.h), because they leave nothing to undo. */
#ifndef CAIRN_TOOLS_HOST_HOST_ENTER_H
#define CAIRN_TOOLS_HOST_HOST_ENTER_H

#include "client/api/blocking.h"
#include "tools/host/host.h"

/* Prints a finished step: a check mark, `what`, and the text. */
void enter_say(const char *what, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Adds and starts a metaserver here, if the cluster has fewer than three, or the machine is
 * metadata-only. */
int enter_metadata(const struct host *h, const struct key *key);
/* The same however many there are; waits until it votes. */
int enter_voter(const struct host *h, const struct key *key);
/* Refuses a machine with the name of another one that is up, a metadata-only one that has disks in
 * the cluster, one whose system disk is far too small for its share of the data, and one that
 * lacks a zone or a disk class. */
int enter_check(const struct host *h);
/* The same before this machine has the key of the `cluster`. Its present configuration and disks do
 * not count if they `will_go` (host_set_aside). */
int enter_check_new(const struct host *h, const struct client_cluster *cluster, bool will_go);
/* The checks that need no cluster. */
int enter_check_alone(const struct host *h, bool will_go);
/* The last step of a metadata-only machine. */
int enter_no_chunks(const struct host *h);
/* Configures and starts the chunkserver, and waits until its targets are up. */
int enter_chunks(const struct host *h, const struct key *key);
/* Waits until the running chunkserver serves the target of this name. *target becomes its id or 0,
 * also on a failure. */
int enter_disk(struct blocking_client *client, const struct host *h, const struct key *key,
               const char *name, uint32_t *target);

#endif
