/* The shard table of this client: fetch, refresh, those who wait for a newer one. */
#ifndef CAIRN_CLIENT_CORE_TABLE_H
#define CAIRN_CLIENT_CORE_TABLE_H

#include "client/core/state.h"
#include "common/wire/codec.h"

void table_init(struct client *c);
/* Waiters end with -ERR_CANCELLED. */
void table_release(struct client *c);

#endif
