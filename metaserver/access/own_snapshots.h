/* Confines the keys of mirrors and volumes to their own snapshots (P10). On the loop, and only on
 * a ready leader. */
#ifndef CAIRN_METASERVER_ACCESS_OWN_SNAPSHOTS_H
#define CAIRN_METASERVER_ACCESS_OWN_SNAPSHOTS_H

#include "metaserver/node/metaserver.h"

/* Handle snapshot_create and snapshot_remove, for all kinds of keys. */
meta_request_fn own_snapshots_on_create, own_snapshots_on_remove;

#endif
