/* Replaces the files of a data directory by those of a complete new one, and keeps the old ones.
 * The data directory may be a mount point, so all of it happens inside. Any thread; it blocks. */
#ifndef CAIRN_METASERVER_BACKUP_EXCHANGE_H
#define CAIRN_METASERVER_BACKUP_EXCHANGE_H

#include "common/base/err.h"

#define EXCHANGE_NEW  "migration.new"    /* where the caller builds the new directory */
#define EXCHANGE_KEPT "before-migration" /* with ".1", ".2", ...: the old files */

/* The new directory must be durable and closed. After a crash or an error, either the old files are
 * in place, or exchange_resume completes the exchange. */
[[nodiscard]] int exchange_commit(const char *data, struct err_text *why);
/* Completes an exchange that was interrupted, if there is one. Call it before meta_open. */
[[nodiscard]] int exchange_resume(const char *data, struct err_text *why);

/* Removes the new directory. No exchange may have begun, or it might be the only complete one. */
void exchange_abandon(const char *data);
/* Removes a directory with all that is below it, as far as it can. */
void exchange_remove_tree(const char *path);

#endif
