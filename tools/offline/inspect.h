/* What the files of cairn-inspect share. Everything is opened for reading only; nothing here
 * writes, syncs, locks for long or removes. One thread. */
#ifndef CAIRN_TOOLS_OFFLINE_INSPECT_H
#define CAIRN_TOOLS_OFFLINE_INSPECT_H

#include "metaserver/fs/check/fs_check.h"
#include "metaserver/store/checkpoint_store.h"
#include "tools/cli/scratch.h"

/* Exit codes: EXIT_GOOD for sound, EXIT_ERROR for findings, EXIT_USAGE for all else. */

command_fn command_log, command_checkpoint, command_db, command_dump;

enum { INSPECT_PATH_MAX = 4096 };

/* `dir` itself when it holds `mark`, otherwise its directory `inner` (so that a metaserver's data
 * directory will do). Dies when neither does. */
const char *inspect_dir(const char *dir, const char *mark, const char *inner);
/* The process that holds the lock of the log's directory; 0 = none. By /proc/locks, so that a
 * daemon which starts at this moment is not disturbed. */
int inspect_owner(int dir_fd);

/* Reads all of a checkpoint into a store. -ERR_CORRUPT and others with `why`. */
int inspect_load(int fd, struct kv *kv, struct checkpoint_facts *ret_facts, struct err_text *why);
/* Checks a state and prints counts and findings. */
int inspect_check(struct fs_view *view, bool json, unsigned *ret_findings);

#endif
