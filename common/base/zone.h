/* The zone of a machine (docs/guide/zones.md). Any thread. */
#ifndef CAIRN_BASE_ZONE_H
#define CAIRN_BASE_ZONE_H

#include "common/base/slice.h"

enum { ZONE_NAME_SIZE = 25 }; /* so that zone/rack/host fits into the shard table */

/* True for a name that a zone or a rack may get: letters, digits, '-', '_' and '.'. */
bool zone_is_name(const char *name);
/* The first part of "zone/rack/host"; empty for "rack/host" and "host". Points into `host`. */
struct slice zone_of_host(struct slice host);
/* Reads the file `zone` in the directory of the key file. "" if there is none, or it has no valid
 * name. It may block. */
void zone_read(const char *key_file, char ret_name[ZONE_NAME_SIZE]);

#endif
