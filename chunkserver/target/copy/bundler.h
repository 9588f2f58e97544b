/* Makes bundles of small chunks for the leader (docs/internals/bundles.md). */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_BUNDLER_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_BUNDLER_H

#include "chunkserver/target/copy/copy.h"

bool bundler_is_valid(const struct rec_copy_task *ask);
/* Runs a valid task with `members`, in a coroutine. 0: all replicas of the bundle and of its table
 * of contents are synced, and `ret_contents` has the latter. It is empty at first, and after an
 * error. If no member can be read, nothing is written. Errors are those of a write, and of
 * co_status. `bucket` limits the rate. */
int bundler_run(struct co *co, const struct rec_copy_task *ask, struct bucket *bucket,
                struct bytes *ret_contents, uint64_t *ret_bytes);
/* Writes, syncs and finishes the table of contents of a finished bundle. `contents`: records of the
 * kind member. Errors as of draft_write. */
int bundler_write_contents(struct co *co, uint64_t bundle, uint8_t layout, struct slice contents);

#endif
