/* The settings that travel with a mirror: quotas, schedules, and the names and rights of clients.
 * They are records in a file, and wait there for a failover. One thread; the functions block. */
#ifndef CAIRN_TOOLS_MIRROR_SETTINGS_H
#define CAIRN_TOOLS_MIRROR_SETTINGS_H

#include "tools/mirror/site.h"

/* Fetches them, and replaces the file in the standby's directory `cluster`. */
int settings_save(struct site *source, const char *cluster, struct err_text *why);
/* Prints each setting of the file, and with `applies` sets it. A schedule never keeps less than
 * before. Returns how many have failed; a missing file counts as one. */
unsigned settings_apply(struct site *standby, bool applies);

#endif
