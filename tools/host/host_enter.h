/* The daemons of this machine become a part of the cluster in /etc/cairn. Nothing is called good
 * before another server has reached it (S25). One thread; prints and returns exit codes. */
#ifndef CAIRN_TOOLS_HOST_HOST_ENTER_H
#define CAIRN_TOOLS_HOST_HOST_ENTER_H

#include "tools/host/host.h"

/* A mark, what, and the rest of the line. */
void enter_say(const char *what, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* A metaserver here, if there are fewer than three. */
int enter_metadata(const struct host *h, const struct key *key);
/* No other server that is up may have this machine's name, by which people drain and remove it. */
int enter_check_name(const struct host *h);
/* The chunkserver, with a configuration that is there. */
int enter_chunks(const struct host *h, const struct key *key);

#endif
