/* The only calls from a lower room of the client to a higher one. Each reports an event that the
 * lower room sees first, or asks one fact about a file. Do not add to them: move the code. */
#ifndef CAIRN_CLIENT_CORE_UPCALLS_H
#define CAIRN_CLIENT_CORE_UPCALLS_H

#include "client/core/state.h"

/* ---- to client.c, session.c and revert.c ---- */

/* Session or table came up during client_create. */
void client_progress(struct client *c);
/* A server said ERR_NO_SESSION to a request of this session: replaces it once. */
void session_lost(struct client *c, uint64_t session);
/* See client_on_over. */
void session_end_for_good(struct client *c, int status, const char *why);
/* A connection to a chunkserver has come up. Returns the number of the check that admits it. */
uint64_t revert_want_check(struct client *c);

/* ---- to ops/ ---- */

/* A reply has come: opens that waited for the removal or the close of their file continue. */
void opens_resume(struct client *c);

/* ---- to file/ ---- */

/* Returns a reference; the last one frees the file. */
void file_drop(struct client_file *f);
/* Records the loss of acknowledged data or changes of the file. Every handle reports it until its
 * next sync. If none of them syncs, the file's next sync reports it. */
void file_lost(struct client *c, uint64_t inode, int status);
/* A newer table is here: files whose unsynced writes it shows as lost send them again. */
void resend_table_changed(struct client *c);
/* A caller waits, perhaps for closed files that have not sent their bytes yet. */
void close_behind_hurry(struct client *c);
/* The leader recalls the delegation of this file. */
void delegs_recalled(struct client *c, uint64_t inode);

/* ---- to chunk/ ---- */

/* A newer table is here: what is under way to a server that is down there, or no longer the one to
 * ask, is taken back and sent again at once. */
void chunk_io_table_changed(struct client *c);

#endif
