/* Notifies the service manager that a daemon is ready, and that its loop still runs.
 *
 * This is sd_notify(3) of systemd without its library. `cairn dev` listens the same way. Nothing is
 * sent without NOTIFY_SOCKET. On the loop's thread. */
#ifndef CAIRN_NET_SERVICE_H
#define CAIRN_NET_SERVICE_H

#include "common/net/loop.h"

/* Zeroed by the owner before the first call. */
struct service {
    struct loop_timer sign; /* runs when a watchdog wants signs of life */
    uint64_t every_ms;
    bool is_ready;
};

/* Reports that the daemon is ready, and starts the watchdog's timer. Further calls do nothing. */
void service_ready(struct service *s, struct loop *loop);
/* A stream into the journal of systemd, each line under `name`; -1 when there is no journal. */
int service_journal(const char *name);
/* Stops that timer. Call it before the loop is destroyed. */
void service_stop(struct service *s);

#endif
