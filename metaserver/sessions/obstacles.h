/* The clients in the way of a scheduled snapshot (F24): those that do not vote, keep losing
 * sessions, or commit ends that are lost. The leader remembers them for a while. It acts only when
 * a snapshot is long overdue. This module also limits how long unattended work waits for the silent
 * mounts of a key (F34). Only on a ready leader; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_OBSTACLES_H
#define CAIRN_METASERVER_SESSIONS_OBSTACLES_H

#include "metaserver/node/metaserver.h"

/* Ends the sessions that were in the way, if they may write in the directory's export. Their keys
 * get no new session for a while. A key that is in the way again loses all its sessions. A server's
 * key is never held. A mount that has been silent is spared within its limits. */
void obstacles_remove(struct metaserver *m, uint64_t dir);
/* The overdue snapshot is taken. All keys get sessions again. */
void obstacles_forgive(struct metaserver *m);
/* True if a client has been in the way lately. */
bool obstacles_exist(const struct metaserver *m);
/* Shards are unavailable, so the delay up to now is not the fault of any client that is heard. */
void obstacles_excuse(struct metaserver *m);
bool obstacles_hold_key(const struct metaserver *m, const struct uuid *owner);

#endif
