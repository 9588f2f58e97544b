/* Notices that this machine has gone back in time with its memory, as a virtual machine does when
 * it is reverted to a snapshot (L76). Its session then ends before it can change anything. On the
 * client's loop. client/core/upcalls.h has revert_want_check. */
#ifndef CAIRN_CLIENT_REVERT_H
#define CAIRN_CLIENT_REVERT_H

#include "client/core/state.h"

void revert_start(struct client *c);
void revert_stop(struct client *c);
/* The connection to the leader has ended. Nothing is sent on the next one before a check. */
void revert_leader_lost(struct client *c);
/* A session has begun, so a check that has waited for one can be made. */
void revert_session_up(struct client *c);

#endif
