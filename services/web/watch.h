/* Asks the cluster every two seconds, and keeps what it learns. All replies of `cairn web` are made
 * of this, so no request waits for the cluster. Only usage.h causes work there.
 *
 * On the loop's thread; a worker does the asking. It lasts as long as the process. */
#ifndef CAIRN_SERVICES_WEB_WATCH_H
#define CAIRN_SERVICES_WEB_WATCH_H

#include "admin/report/probe.h"
#include "services/web/changes.h"
#include "services/web/history.h"
#include "services/web/rebuild.h"
#include "services/web/usage.h"

/* Only watch.c changes it, and archive.c at the start. */
struct watch {
    struct look *last, *before;  /* the last two that succeeded; NULL = none yet */
    struct probe_metas metas;    /* of the last attempt, also without a leader */
    struct health_report outage; /* why the last attempt failed; no lines if it did not */
    struct key key;              /* as its file has it now */
    struct history history;
    struct changes changes;
    struct rebuild rebuild;
    struct usage *usage;
};

/* Begins to ask. `named` is what client_cluster_parse made of `cluster`. Copies both. */
struct watch *watch_start(struct loop *loop, const char *cluster,
                          const struct client_cluster *named);

/* The last look, if it tells how the cluster is now; else NULL. */
const struct look *watch_current(const struct watch *w);
/* The health of the current look. Without one it is HEALTH_ERR, and says why. Borrowed until the
 * loop goes on. */
const struct health_report *watch_health(const struct watch *w);

#endif
