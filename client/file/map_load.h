/* Gets a file's chunk map (client/pure/chunk_map.h) from the leader. Slots that this client has
 * made and not committed stay. After an error the old map stays; -ERR_PROTOCOL means a malformed
 * reply. On the client's loop. */
#ifndef CAIRN_CLIENT_FILE_MAP_LOAD_H
#define CAIRN_CLIENT_FILE_MAP_LOAD_H

#include "client/core/state.h"

/* A reply has brought the whole map. It is borrowed. */
int file_map_install(struct client_file *f, const struct msg_meta_open_r *reply);
/* Fetches the map in pieces. The old map stays in use until the new one is complete. Keeps a
 * reference to the file until `done`. */
void file_map_load(struct client_file *f, uint64_t deadline_ms, client_done_fn *done, void *arg);

#endif
