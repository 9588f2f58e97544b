/* The client's part in a pause (docs/internals/quotas.md). This driver connects
 * client/pure/participant.h, the keep-alives and the data path.  The gate, the write buffer and the
 * write-behind queue read c->pause, and hold back new work by themselves. On the client's loop. No
 * function fails. */
#ifndef CAIRN_CLIENT_FILE_PAUSE_DRIVER_H
#define CAIRN_CLIENT_FILE_PAUSE_DRIVER_H

#include "client/core/state.h"

/* A session has begun in this epoch; or with 0, it is lost. The client is in no pause. */
void pause_driver_reset(struct client *c, uint64_t epoch);
/* Handles the reply to a keep-alive. May start commits, and run calls that have waited. */
void pause_driver_hear(struct client *c, const struct msg_session_alive_r *r);
/* Returns the last phase in which the client votes without exceptions. */
struct pause_word pause_driver_vote(struct client *c);
/* Puts the votes into a keep-alive, which then borrows `list`. The caller releases that. */
void pause_driver_fill(struct client *c, struct msg_session_alive *alive, struct bytes *list);

#endif
