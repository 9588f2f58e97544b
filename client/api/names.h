/* How a mount tells the cluster what its host calls users and groups. On the loop. */
#ifndef CAIRN_CLIENT_API_NAMES_H
#define CAIRN_CLIENT_API_NAMES_H

#include "client/api/client.h"
#include "common/wire/owners.h"

struct client_name {
    uint32_t id;                /* not 0 */
    char name[OWNER_NAME_SIZE]; /* owner_name_is_valid */
};

/* False if the key or the cluster's level rules a report out. */
bool client_may_report_names(const struct client *c);
/* Sends at most OWNER_REPORT_MAX names. No call waits for that, and a failure is ignored. */
void client_report_names(struct client *c, enum owner_kind kind, const struct client_name *names,
                         unsigned count);

#endif
