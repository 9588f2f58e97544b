/* Brings the metadata of any earlier release to this release's lowest level
 * (docs/internals/upgrades.md). Pure; one thread.
 *
 * migration_begin converts the rows, by the table in steps.c. migration_replay then applies the
 * entries that the old log has behind that state. No other room knows an earlier level.
 *
 * The store is of no use after an error or a crash, so give it a copy. */
#ifndef CAIRN_METASERVER_MIGRATE_MIGRATE_H
#define CAIRN_METASERVER_MIGRATE_MIGRATE_H

#include "metaserver/fs/fs.h"

struct migration {
    struct fs *fs;
    uint16_t level, client_level; /* at which the old cluster has applied the next entry */
};

/* The store may be empty, or need no step. Call migration_end after a success. The errors are those
 * of fs_open and of the store. */
[[nodiscard]] int migration_begin(struct kv *take_kv, struct migration *ret);

/* Applies the next entry with the effect that it had at its level. `command` is empty for an entry
 * of Raft itself. -ERR_REFUSED: this release cannot give it that effect. */
[[nodiscard]] int migration_replay(struct migration *g, uint64_t index, uint64_t term,
                                   struct slice command);

/* Commits what is replayed, and closes the state and the store. Call it after an error, too. */
[[nodiscard]] int migration_end(struct migration *g);

#endif
