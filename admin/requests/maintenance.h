/* Puts targets into maintenance, and waits for their return or their drain. One thread. While they
 * wait, the functions say on standard error for what. They wait without a limit, also through a
 * change of the leader. */
#ifndef CAIRN_ADMIN_REQUESTS_MAINTENANCE_H
#define CAIRN_ADMIN_REQUESTS_MAINTENANCE_H

#include "admin/requests/admin.h"

struct maintenance_order {
    const struct target_set *set;
    uint64_t for_ms; /* 0 = no end */
    bool force, waits;
};

/* Asks the leader for the maintenance. -ERR_LOCKED: other servers are away, and the order does not
 * wait. -ERR_REFUSED: it is never safe. `why` has the leader's reason. */
int maintenance_begin(struct blocking_client *b, const struct maintenance_order *order,
                      struct err_text *why);
/* Waits until these targets are up and in sync, and the metaservers of their machines take part.
 * Targets that have failed, or hold nothing any more, are left out. */
int maintenance_await_return(struct blocking_client *b, const struct target_set *set,
                             struct err_text *why);

/* Waits until these draining targets hold nothing, and the majority can do without their machines.
 * -ERR_REFUSED: a target is active again. */
int maintenance_await_drained(struct blocking_client *b, const struct target_set *set,
                              struct err_text *why);

#endif
