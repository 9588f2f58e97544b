/* Chunk maps of files: fetched whole, kept with the file. */
#ifndef CAIRN_CLIENT_FILE_CHUNK_MAP_H
#define CAIRN_CLIENT_FILE_CHUNK_MAP_H

#include "client/core/state.h"

/* The list is the whole map at data_version. Slots made here and not committed stay. -ERR_PROTOCOL
 * for an index beyond the largest file. */
int chunk_map_install(struct client_file *f, const struct wire_list *slots,
                      const struct wire_attr *attr);
/* Fetches the map in pieces. The old map stays in use until the new one is complete. Keeps a
 * reference to the file. */
void chunk_map_load(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg);

/* What is kept of a file that is closed, so that it can be opened again without asking. */
struct kept_chunks;
/* NULL when it is long or not certain. To be freed with free(). */
struct kept_chunks *chunk_map_keep(const struct client_file *f);
/* False when the file has changed since: these are its attributes now. */
bool chunk_map_restore(struct client_file *f, const struct kept_chunks *kept,
                       const struct wire_attr *attr);

#endif
