/* What the files at the top of the target share: its life, its heartbeats and its requests. On the
 * target's loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_PRIVATE_H
#define CAIRN_CHUNKSERVER_TARGET_PRIVATE_H

#include "chunkserver/target/chunkserver.h"
#include "chunkserver/target/copy/copy.h"
#include "chunkserver/target/mend/mend.h"

/* ---- chunkserver.c ---- */

/* Stops the heartbeats, and tells the target's owner. Only the first call counts. */
void chunkserver_end(struct chunkserver *cs, enum chunkserver_end end);

/* ---- directory.c ---- */

/* Sets cs->store. Blocks on the disk. Any thread: no other code uses `cs` yet. Errors are those of
 * chunkserver_create. */
int directory_open_store(struct chunkserver *cs, struct err_text *why);

/* ---- heartbeat.c; upcalls.h has more ---- */

void heartbeat_start(struct chunkserver *cs);
void heartbeat_tick(struct chunkserver *cs);
void heartbeat_fail(struct chunkserver *cs); /* reports a failed store, then ends the target */
void heartbeat_goodbye(struct chunkserver *cs);
void heartbeat_stop(struct chunkserver *cs);

#endif
