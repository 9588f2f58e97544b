/* The migration of an outdated data directory or backup (docs/internals/upgrades.md).
 * metaserver/migrate converts the state; these functions do the I/O around it.
 *
 * Unless a comment says otherwise, meta_open has found `m` outdated, and any thread may call. */
#ifndef CAIRN_METASERVER_BACKUP_MIGRATION_H
#define CAIRN_METASERVER_BACKUP_MIGRATION_H

#include "common/net/service.h"
#include "metaserver/node/metaserver.h"

/* ---- migration.c ---- */

/* Builds a new directory with the converted state at the end of m's log, and lets `finish` give it
 * a log. Only then do the old files make way, and they are kept. */
typedef int migration_finish_fn(struct metaserver *next, struct err_text *why);
[[nodiscard]] int migration_replace(const struct metaserver *m, migration_finish_fn *finish,
                                    struct err_text *why);
/* The same, for the metaserver with the newest log of all. It becomes the only voter, in a term
 * above this one. The other members become learners. */
[[nodiscard]] int migration_lead(const struct metaserver *m, uint64_t term, struct err_text *why);
/* For any other metaserver: it keeps its old files, and joins with an empty directory. */
[[nodiscard]] int migration_follow(const struct metaserver *m, struct err_text *why);
/* Converts the database that meta_fill_database has made in any directory, if it is outdated. */
[[nodiscard]] int migration_convert_filled(const struct metaserver *m, struct err_text *why);

/* ---- migration_wait.c ---- */

/* Runs the loop, and serves `cairn upgrade finish` until a migration has ended, well or
 * badly. The caller then opens the directory again. `why` comes with the refusal of meta_open.
 * `on_member_state` answers a member with a new directory. -ERR_CANCELLED: the loop was stopped
 * before. */
[[nodiscard]] int migration_await(struct metaserver *m, struct service *service,
                                  meta_request_fn *on_member_state, struct err_text *why);

#endif
