/* What the files of metaserver/migrate share. */
#ifndef CAIRN_METASERVER_MIGRATE_REPLAY_H
#define CAIRN_METASERVER_MIGRATE_REPLAY_H

#include "metaserver/fs/state.h"

/* ---- steps.c ---- */

/* True if a snapshot of this directory without a token is one that a standby has received. */
bool migration_is_received(struct fs_view *v, uint64_t dir);

/* ---- retired_commands.c ---- */

int replay_cold_seal(struct op *o, const struct msg_cold_seal *m);
int replay_cold_commit(struct op *o, const struct msg_cold_commit *m);
int replay_cold_abort(struct op *o, const struct msg_cold_abort *m);
int replay_chunk_copy_begin(struct op *o, const struct msg_chunk_copy_begin *m);
int replay_chunk_copy_end(struct op *o, const struct msg_chunk_copy_end *m);
int replay_chunk_copy_abort(struct op *o, const struct msg_chunk_copy_abort *m);

#endif
