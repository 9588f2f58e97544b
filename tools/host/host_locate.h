/* Keeps updatedb, which indexes a host's files for locate(1) each night, out of the cluster. */
#ifndef CAIRN_TOOLS_HOST_HOST_LOCATE_H
#define CAIRN_TOOLS_HOST_HOST_LOCATE_H

/* Adds Cairn's type to PRUNEFS in /etc/updatedb.conf, if that file exists and lacks it. Prints the
 * change, or why it has failed. */
void host_locate_skip_mounts(void);
/* The same for PRUNEPATHS and the data directories of this machine's chunkserver. */
void host_locate_skip_disks(void);

#endif
