/* What the files at the top of the target share: its life, its heartbeats and its requests. On the
 * target's loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_PRIVATE_H
#define CAIRN_CHUNKSERVER_TARGET_PRIVATE_H

#include "chunkserver/target/disk_target.h"
#include "chunkserver/target/copy/copy.h"
#include "chunkserver/target/repair/repair.h"

/* ---- disk_target.c ---- */

/* Stops the heartbeats, and tells the target's owner. Only the first call counts. */
void disk_target_end(struct disk_target *dt, enum disk_target_end end);

/* ---- directory.c ---- */

/* Sets dt->store. Blocks on the disk. Any thread: only starting.c uses `dt` meanwhile. Errors are
 * those of disk_target_create. */
int directory_open_store(struct disk_target *dt, struct err_text *why);
/* Marks the disk as a copy, in the background (H10). The target goes on asking to register, so that
 * health can name it. On the loop. */
void directory_mark_as_copy(struct disk_target *dt);
/* Ends dt->has_new_index, and removes its marker in the background. On the loop. */
void directory_end_new_index(struct disk_target *dt);

/* ---- starting.c ---- */

/* Reports dt->progress now and then, while a worker opens the store. */
struct starting *starting_begin(struct disk_target *dt);
void starting_end(struct starting *take_starting);

/* ---- heartbeat.c; upcalls.h has more ---- */

void heartbeat_start(struct disk_target *dt);
void heartbeat_tick(struct disk_target *dt);
void heartbeat_fail(struct disk_target *dt); /* reports a failed store, then ends the target */
void heartbeat_goodbye(struct disk_target *dt);
void heartbeat_stop(struct disk_target *dt);

#endif
