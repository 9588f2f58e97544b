/* The client's session at the metaservers. On the client's loop. */
#ifndef CAIRN_CLIENT_SESSION_H
#define CAIRN_CLIENT_SESSION_H

#include "client/core/state.h"

/* Opens a session and calls client_progress. Retries until client_close. */
void session_start(struct client *c);
void session_stop(struct client *c);
/* The leader's connection came or went: rpc_leader's `changed`. */
void session_leader_changed(struct client *c, bool is_up);

/* ---- client.c, for session.c ---- */

/* It was refused: client_create ends with this, a moment later. */
void client_fail_start(struct client *c, int status, const char *why);

#endif
