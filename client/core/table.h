/* The shard table of this client: fetch, refresh, and waits for a newer one. */
#ifndef CAIRN_CLIENT_CORE_TABLE_H
#define CAIRN_CLIENT_CORE_TABLE_H

#include "client/core/state.h"
#include "common/wire/codec.h"

void table_init(struct client *c);
/* Waiters end with -ERR_CANCELLED. */
void table_stop(struct client *c);
void table_release(struct client *c);

/* Version 0 while none is formed. Valid until the next callback. */
const struct shard_table *client_shard_table(const struct client *c);
/* Call it for every reply of every server: a newer version starts a fetch. */
void client_heard_table(struct client *c, uint64_t version);
/* Reports that a reply from this chain is late. The leader checks whether a server is slow, and
 * replies with its table version. Does nothing if no leader is known. */
void client_tell_late(struct client *c, unsigned layout, uint32_t shard);
/* `done` runs when a table newer than `than_version` has arrived, or with -ERR_TIMEOUT at
 * deadline_ms (by loop_now_ms). After a STALE reply, pass the version that was used. */
void client_newer_table(struct client *c, uint64_t than_version, uint64_t deadline_ms,
                        client_done_fn *done, void *arg);
/* The version of our table, for frame headers; arg = the client. */
uint64_t client_table_version(void *arg);

#endif
