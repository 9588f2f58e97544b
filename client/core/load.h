/* The figures that a client tells the leader with each keep-alive (docs/internals/figures.md). On
 * the client's loop. */
#ifndef CAIRN_CLIENT_CORE_LOAD_H
#define CAIRN_CLIENT_CORE_LOAD_H

#include "client/core/state.h"
#include "common/wire/codec.h"

/* A session has begun: all figures start from zero. */
void client_load_begin(struct client *c);
/* A request to a server has ended. It is a call if the client is a tool. `call` lacks uid, duration
 * and error. */
void client_load_request(struct client *c, struct client_call call, uint64_t began_us, int status);
/* Fills in the figures. The path is valid until the next call. */
void client_load_tell(struct client *c, struct msg_session_alive *alive);

#endif
