/* The zone and the rack of this machine, as `cluster init` and `join` take them. One thread. The
 * checks die (tools/cli/scratch.h). The other functions print, and return exit codes. */
#ifndef CAIRN_TOOLS_HOST_HOST_ZONE_H
#define CAIRN_TOOLS_HOST_HOST_ZONE_H

#include "common/base/zone.h"
#include "common/wire/codec.h"
#include "tools/cli/command.h"

struct zone_choice {
    bool is_named;                                   /* by an option */
    char zone[ZONE_NAME_SIZE], rack[ZONE_NAME_SIZE]; /* "" = none */
};

#define OPTION_ZONE                                                                     \
    {                                                                                   \
        "zone", 0, OPTION_VALUE, "NAME", "the room or building that this machine is in" \
    }
#define OPTION_RACK                                                        \
    {                                                                      \
        "rack", 0, OPTION_VALUE, "NAME", "the rack that this server is in" \
    }

enum { ZONE_HOST_SIZE = 80 }; /* of a failure domain in the shard table */

/* Reads the two options. Without --zone, the machine keeps the zone that it has. */
int zone_choose(const struct arguments *a, struct zone_choice *ret_choice);
/* "zone/rack/server", "rack/server", or "" if there is neither. False if it does not fit. */
bool zone_host_text(const struct zone_choice *choice, const char *server,
                    char ret_text[ZONE_HOST_SIZE]);
/* `server` is the name of this machine's chunkserver. If that `is_configured`, it refuses options
 * that contradict the configuration. */
void zone_check(const struct zone_choice *choice, const char *server, bool is_configured);
/* Writes /etc/cairn/zone. */
int zone_store(const struct zone_choice *choice);
/* For a new chunkserver. Refuses one without a zone if the cluster has zones, because it would
 * count as a zone of its own. The same holds for a rack, if all servers have one. */
void zone_check_new(const struct zone_choice *choice, const struct msg_status_r *s);

#endif
