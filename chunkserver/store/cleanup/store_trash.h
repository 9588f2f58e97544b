/* Removes quarantined copies from trash/ before their time. Files that are kept for the operator
 * stay, and so do drafts. The rules of store.h apply. */
#ifndef CAIRN_CHUNKSERVER_STORE_CLEANUP_STORE_TRASH_H
#define CAIRN_CHUNKSERVER_STORE_CLEANUP_STORE_TRASH_H

#include "chunkserver/store/store.h"

/* True if store_trash_yield would remove a file. */
bool store_trash_has_copies(struct store *s);
/* Removes copies of any age, at most STORE_PURGE_MAX. Returns their number. */
uint32_t store_trash_yield(struct store *s);
/* Removes the copies of chunks that the caller may delete permanently. Of each entry only the id,
 * the layout and the shard count. A chunk that the store still has is passed over, so that ordinary
 * deletes do not read trash/. */
void store_trash_forget(struct store *s, const struct store_entry *deleted, uint32_t count);

#endif
